//! The `status` property: what a node tells its operator is true, and it reports a stall when there is one.
//!
//! Operators and scripts decide by the status whether to take the next step of a procedure. A wrong status breaks no
//! round, so no other property notices.
//!
//! - `process`: what has happened to a process, according to its settings and its facts
//! - `progress`: when it must report a stall, and when it must not
//! - `readiness`: a ready node's evidence is real and recent
//! - `causes`, `notes`: the causes and notes agree with a node's settings and with what has happened to it
//! - `diagnosis`: the causes agree with the true state of the other nodes
//! - `standing`: so does what a member's page says
//!
//! No fault excuses a false "yes". The rules on causes and notes apply only while disturbances do not overlap.

mod causes;
mod diagnosis;
mod notes;
mod process;
mod progress;
mod readiness;
mod standing;
#[cfg(test)]
mod tests;

use core::fmt::Debug;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::{LogId, PeerId, Role, UniqueId};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::config::Part;
use zipnet_link::status::{Diagnostic, Status, View};

use self::process::{Opening, Process};
use self::readiness::FinishedRounds;
use self::standing::Truth;
use crate::cluster::Cluster;
use crate::lite_set::LiteSet;
use crate::observation::{Answer, Fault, Seen, Setting, Subject};
use crate::property::Property;

/// A status is made a moment before it is observed, so it is not checked this soon after a fact of its node.
const IN_FLIGHT: Duration = Duration::from_millis(1);
const CHECKED_EVERY: Duration = Duration::from_secs(1);
/// How long after a change of its links a node may still act on the earlier ones.
const RELINKED: Duration = Duration::from_secs(2);

/// Compares each status and each logged stall with what has happened. Only a simulation knows that.
#[derive(Debug, Default)]
pub(crate) struct Statuses {
    /// The running processes that have never been Byzantine, by node.
    processes: LiteMap<usize, Process>,
    /// The logs that were started or have had a round.
    logs: LiteSet<LogId>,
    /// The newest round of each log.
    openings: LiteMap<LogId, Opening>,
    /// Whether any server has ever set `ZIPNET_MIN_SERVERS`.
    has_roster_floor: bool,
    truth: Truth,
    finished: FinishedRounds,
    checked_at: Time,
    rule: &'static str,
    cases: u64,
}

/// A status, and what is known when it is read.
struct Reading<'a> {
    now: Time,
    node: usize,
    view: &'a View,
    status: &'a Status,
    own: &'a Process,
    all: &'a Statuses,
    cluster: &'a Cluster,
}

impl Statuses {
    /// The running process with this identity, unless there are several.
    fn process_of(&self, peer: &PeerId) -> Option<&Process> {
        let mut found = self.processes.values().filter(|process| process.peer == *peer);
        found.next().filter(|_| found.next().is_none())
    }

    fn read(
        &mut self,
        now: Time,
        node: usize,
        view: &View,
        cluster: &Cluster,
    ) -> Result<(), (&'static str, String)> {
        let Some(own) = self.processes.get(&node).filter(|it| now.since(it.reported_at) >= IN_FLIGHT) else {
            return Ok(());
        };
        self.cases += 1;
        let reading = Reading { now, node, view, status: &Status::of(view), own, all: self, cluster };
        readiness::check_claims(&reading).map_err(|text| ("readiness", text))?;
        standing::check_claim(&reading).map_err(|text| ("standing", text))?;
        if cluster.has_overlap(now) {
            return Ok(());
        }

        readiness::check_doubts(&reading).map_err(|text| ("readiness", text))?;
        causes::check(&reading).map_err(|text| ("causes", text))?;
        diagnosis::check(&reading).map_err(|text| ("diagnosis", text))?;
        notes::check(&reading).map_err(|text| ("notes", text))?;
        standing::check(&reading).map_err(|text| ("standing", text))
    }

    fn follow(
        &mut self,
        now: Time,
        subject: &Subject,
        seen: Seen<'_>,
        cluster: &Cluster,
    ) -> Result<(), (&'static str, String)> {
        match seen {
            Seen::Setting(Setting::Config(config)) if !subject.is_byzantine => {
                self.has_roster_floor |=
                    matches!(&config.part, Part::Server(it) if it.floors.servers.is_some());
                self.processes.insert(subject.node, Process::new(subject, config));
            }
            // A server that changes its log starts again within its process, and a stopping node reports nothing new.
            Seen::Started(_)
            | Seen::Exited { .. }
            | Seen::Killed
            | Seen::Fault(Fault::Deviates)
            | Seen::Fact(Fact::Departing | Fact::LogYielded { .. } | Fact::Founding { .. }) => {
                self.processes.remove(&subject.node);
            }
            Seen::Answer(Answer::Status(view)) => return self.read(now, subject.node, view, cluster),
            Seen::Fact(Fact::LogStarted { log }) if cluster.is_simulated() => _ = self.logs.insert(*log),
            Seen::Fact(fact @ Fact::RoundOpened { log, round, .. })
                if cluster.is_simulated() && self.openings.get(log).is_none_or(|it| it.round < *round) =>
            {
                self.logs.insert(*log);
                if let Some(opening) = Opening::of(fact) {
                    self.openings.insert(*log, opening);
                }
            }
            _ => {}
        }
        let Some(own) = self.processes.get_mut(&subject.node) else { return Ok(()) };
        own.see(now, seen);
        own.noise.see(seen, cluster.has_had_byzantine_node());
        if matches!(
            seen,
            Seen::Setting(Setting::Config(_))
                | Seen::Fault(Fault::Drifts { .. })
                | Seen::Fault(Fault::ClocksStood { .. })
        ) {
            own.progress.drifted_until = cluster.clock_wrong_until(subject.node);
        }
        own.progress.period_max =
            if cluster.has_had_byzantine_node() { Duration::MAX } else { self.finished.period_max() };
        own.progress.see(now, seen).map_err(|text| ("progress", text))?;
        match seen {
            Seen::Fact(Fact::Stalled { causes })
                if subject.role != Role::Server && !cluster.has_overlap(now) =>
            {
                let causes = causes.iter().map(|it| (&*it.cause, BTreeSet::from_iter(it.peers.clone())));
                causes::check_links(own, &causes.collect()).map_err(|text| ("causes", text))
            }
            _ => Ok(()),
        }
    }
}

impl Property for Statuses {
    fn name(&self) -> &'static str {
        "status"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        self.truth.see(now, subject, seen);
        self.finished.see(now, subject, seen, cluster);
        if let Err((rule, text)) = self.follow(now, subject, seen, cluster) {
            self.rule = rule;
            return Err(format!("{} {text}", subject.name));
        }
        if now < self.checked_at.after(CHECKED_EVERY) {
            return Ok(());
        }
        (self.checked_at, self.rule) = (now, "progress");
        let check = |it: &Process| it.progress.check(now).map_err(|text| format!("{} {text}", it.name));
        self.processes.values().try_for_each(check)
    }

    fn needs_internals(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn rule(&self) -> Option<String> {
        Some(self.rule.to_owned())
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no status was compared")
    }
}

/// Causes or notes by their names, with the peers that they concern.
type Matters<'a> = BTreeMap<&'a str, BTreeSet<PeerId>>;

fn matters(diagnostics: &[Diagnostic]) -> Matters<'_> {
    let mut matters = Matters::new();
    for Diagnostic { name, peers, .. } in diagnostics {
        matters.entry(name).or_default().extend(peers.iter().map(|peer| peer_of(peer)));
    }
    matters
}

/// Whether a node has waited for a round for longer than it expects one to take.
fn is_overdue(view: &View) -> bool {
    view.common().progress.finalized.map_or(view.common().progress.uptime, |last| last.age)
        > view.common().progress.stall_after
}

/// Reads the 64 hexadecimal digits of a status.
fn peer_of(digits: &str) -> PeerId {
    PeerId(UniqueId::from_text(digits).0)
}

/// Checks one value of a status.
fn same<T: PartialEq + Debug>(what: &str, shown: &T, truth: &T) -> Result<(), String> {
    if shown == truth { Ok(()) } else { Err(format!("shows {what} as {shown:?}, but it is {truth:?}")) }
}
