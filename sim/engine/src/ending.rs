//! The checks that end a run: each instance delivers a new message, and the procedure has left nothing behind.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::machine::{Outcome, RequestId};
use zipnet_facts::variable;
use zipnet_reports_format::{Class, Item, Verdict};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Strict;
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::words::{Leftover, Word as _};

use super::leftover::Note;
use super::story::Causes;
use super::{Found, Going, Run};
use crate::site::cast::NodeId;
use crate::site::effective::Effective;
use crate::site::{Site, Submission};

/// The name of the check that the instance delivers a message.
const DELIVERS: &str = "ends-healthy";
const DELIVERS_SENTENCE: &str =
    "When the procedure and its faults are over, the instance delivers a new message.";
/// The name of the check for what a procedure leaves behind.
pub const NOTHING_LEFT_BEHIND: &str = "nothing-left-behind";
const TIDY_SENTENCE: &str = "The procedure leaves nothing behind that `[strict]` does not declare.";

/// A message has this time to land before another client is given one as well.
const ATTEMPT: Patience = Patience { least: Duration::from_secs(10), periods: 3 };
/// An instance has this time to deliver a message. It covers an election, a failover and the longest pause between dials.
const DELIVERY: Patience = Patience { least: Duration::from_secs(120), periods: 40 };
/// A stall cause lasts if a node reports it throughout this time. A client that missed a repeat may be out for 29 rounds.
const LASTING: Patience = Patience { least: Duration::from_secs(60), periods: 32 };
/// The same where a cause is only a warning, which is not worth tripling the cost of a run.
const LASTING_FOR_WARNING: Patience = Patience { least: Duration::from_secs(10), periods: 4 };

/// Collisions and faults do not explain the loss of this many messages, if none lands.
const LOST_MANY: u64 = 20;

/// How often nodes are asked whether they still report a cause.
const STATUS_INTERVAL: Duration = Duration::from_secs(2);

/// A time that grows with the round period.
#[derive(Clone, Copy)]
struct Patience {
    least: Duration,
    periods: u32,
}

/// A message that has no outcome yet.
struct Probe {
    client: NodeId,
    process: u64,
    request: RequestId,
}

impl<S: Site> Run<'_, S> {
    /// Runs both checks. They fail a strict scenario, and otherwise add warnings.
    pub(super) async fn check_ending(&mut self) -> Going {
        let is_checked = self.site.begin_ending();
        let declared = self.scenario.strict.clone().unwrap_or_default();
        if declared.ends_stalled.is_some() || !is_checked {
            return Ok(());
        }
        self.site.note("final checks");
        let losses = self.losses(&declared);
        let mut is_stalled = false;
        for home in self.instances_in_service() {
            let Err(how) = self.deliver(home).await? else { continue };
            if self.scenario.strict.is_some() {
                let (detail, class) = self.stalled(how, DELIVERS).await;
                let found = Found::new(Verdict::NotConverged, DELIVERS, DELIVERS_SENTENCE, detail);
                return Err(Found { class, ..found }.into());
            }
            let cause = self.main_cause().await.map(|cause| format!("\n{cause}")).unwrap_or_default();
            self.warn(DELIVERS, how + &cause);
            is_stalled = true;
        }
        // Without rounds, nearly every node has a cause.
        let causes = if is_stalled { Causes::new() } else { self.lasting_causes(&declared).await? };
        self.report_leftovers(&declared, losses, &causes)
    }

    /// The messages so far, if many were lost and none has landed.
    fn losses(&self, declared: &Strict) -> Option<Note> {
        let totals = self.witness.totals();
        if totals.landed > 0 || totals.lost < LOST_MANY {
            return None;
        }
        let mut text = format!("{} messages were lost, and none landed", totals.lost);
        if totals.lost - totals.unsent < LOST_MANY {
            if declared.leftovers().iter().any(|it| it.kind == Leftover::ExpiredMessages) {
                return Some(Note::on(Leftover::ExpiredMessages, Vec::new(), text));
            }
            text += &format!("; {} were never sent, which `expired-messages` can declare", totals.unsent);
        }
        Some(Note::on(Leftover::LostMessages, Vec::new(), text))
    }

    /// The instances in which a server and a publisher are running, or else the main one.
    fn instances_in_service(&self) -> Vec<usize> {
        let all = 0..self.site.cast().deployments().len();
        let is_running =
            |home: &usize| !self.servers_up(*home).is_empty() && !self.publishers(*home).is_empty();
        let running: Vec<_> = all.filter(is_running).collect();
        if running.is_empty() { vec![0] } else { running }
    }

    /// The running clients of an instance that are honest and can publish.
    fn publishers(&self, home: usize) -> Vec<NodeId> {
        let mut clients = self.up(home, Role::Client);
        clients.retain(|client| !self.site.cast().reads(*client) && !self.witness.of(*client).is_byzantine());
        clients
    }

    /// Gives messages to the publishers of an instance in turn, until one lands. The inner error says why none did.
    async fn deliver(&mut self, home: usize) -> Going<Result<(), String>> {
        let name = &self.site.cast().deployments()[home].name;
        let instance = if name.is_empty() { "the instance".to_owned() } else { format!("instance {name}") };
        let clients = self.publishers(home);
        if clients.is_empty() {
            return Ok(Err(format!("{instance} cannot deliver a message: no honest client is running")));
        }
        let (attempt, within) = (self.allowed(ATTEMPT), self.allowed(DELIVERY));
        let counts = |run: &Self| {
            [Outcome::Landed, Outcome::Collided]
                .map(|it| clients.iter().map(|client| run.witness.of(*client).count_of(it)).sum::<usize>())
        };
        let (mut next, mut end, [mut landed, mut collided]) =
            (self.now(), self.now().after(within), counts(self));
        let (mut probes, mut turns) = (Vec::<Probe>::new(), clients.iter().copied().cycle());
        while self.now() < end {
            let outcome = |probe: &Probe| self.witness.of(probe.client).outcome(probe.process, probe.request);
            if probes.iter().any(|probe| outcome(probe) == Some(Outcome::Landed)) {
                return Ok(Ok(()));
            }
            let has_failed = probes.last().is_some_and(|probe| outcome(probe).is_some());
            collided += probes.iter().filter(|probe| outcome(probe) == Some(Outcome::Collided)).count();
            probes.retain(|probe| outcome(probe).is_none());
            if has_failed || self.now() >= next {
                next = self.now().after(attempt);
                let is_free = |client: &NodeId| probes.iter().all(|probe| probe.client != *client);
                if let Some(client) = turns.by_ref().take(clients.len()).find(is_free) {
                    probes.extend(self.submit(client).await);
                }
            }
            self.pass_for(S::LOOK).await?;
            // A message waits behind those that workloads have queued, and with few slots all of those may collide. One
            // collision per client does not show a queue.
            if self.now() >= end
                && let later = counts(self)
                && (later[0] > landed || later[1] > collided + clients.len())
            {
                (end, [landed, collided]) = (self.now().after(within), later);
            }
        }
        Ok(Err(format!("{instance} delivered no new message in the {} after the procedure", shown(within))))
    }

    async fn submit(&mut self, client: NodeId) -> Option<Probe> {
        let mut payload = format!("{client} asks at {} ns whether messages land", self.now().0).into_bytes();
        payload.truncate(self.site.payload_bytes(client));
        let request =
            self.site.publish(client, Submission { payload, ..Submission::default() }).await.ok()?;
        Some(Probe { client, process: self.witness.of(client).process(), request })
    }

    /// The undeclared stall causes that a node keeps reporting.
    async fn lasting_causes(&mut self, declared: &Strict) -> Going<Causes> {
        let patience = if self.scenario.strict.is_some() { LASTING } else { LASTING_FOR_WARNING };
        let end = self.now().after(self.allowed(patience));
        let mut lasting = self.status_causes().await;
        // An unused relay gets no broadcast either, which is the same leftover.
        let unused = lasting.get("relay-unused").map(|(relays, _)| relays.clone()).unwrap_or_default();
        lasting.retain(|name, (nodes, _)| {
            nodes.retain(|node| name != "no-broadcast" || !unused.contains(node));
            !nodes.is_empty()
        });
        lasting.retain(|name, _| declared.causes.iter().all(|cause| !cause.names().contains(&name.as_str())));
        while !lasting.is_empty() && self.now() < end {
            self.pass_for(STATUS_INTERVAL).await?;
            let mut current = self.status_causes().await;
            current.retain(|name, (nodes, _)| {
                nodes.retain(|node| lasting.get(name).is_some_and(|(before, _)| before.contains(node)));
                !nodes.is_empty()
            });
            lasting = current;
        }
        Ok(lasting)
    }

    fn report_leftovers(&mut self, declared: &Strict, losses: Option<Note>, causes: &Causes) -> Going {
        let notes = [self.left_undone(), self.inconsistencies(), self.half_done()].into_iter().flatten();
        let mut notes = Vec::from_iter(notes.chain(self.open_partitions()).chain(losses));
        self.note_declarations(declared, &notes);
        notes = notes.into_iter().filter_map(|note| self.undeclared(declared, note)).collect();
        // One path is enough to show a partition.
        notes.dedup_by(|one, other| [one.kind, other.kind] == [Leftover::Partition; 2]);
        let notes = notes.into_iter().map(|note| (note.kind.name().to_owned(), note.text));
        let lasting = causes.len();
        let causes = causes.iter().map(|(name, (nodes, text))| {
            (name.clone(), format!("{}: {}", self.names(nodes), self.named(text)))
        });
        let left: Vec<_> = notes.chain(causes).collect();
        if self.scenario.strict.is_none() {
            left.into_iter().for_each(|(kind, text)| self.warn(&kind, text));
            return Ok(());
        }
        if left.is_empty() {
            return Ok(());
        }
        let mut lines = Vec::from_iter(left.iter().map(|(kind, text)| format!("{kind}: {text}")));
        let keys = [("`leaves`", left.len() > lasting), ("`causes`", lasting > 0)];
        let keys = Vec::from_iter(keys.into_iter().filter_map(|(key, applies)| applies.then_some(key)));
        lines.push(format!("note: if this is intended, name it in {} of `[strict]`", keys.join(" or ")));
        let found = Found::new(
            Verdict::NotConverged,
            NOTHING_LEFT_BEHIND,
            TIDY_SENTENCE,
            lines.join("\n") + &self.timeline(),
        );
        let class = Class {
            causes: left.into_iter().map(|(kind, _)| kind).collect(),
            ..Class::of(NOTHING_LEFT_BEHIND)
        };
        // The procedure is unfinished after its last step.
        let line = self.scenario.steps.last().map_or(found.line, |step| step.place.line);
        Err(Found { line, class, ..found }.into())
    }

    /// The note, unless `leaves` covers it.
    fn undeclared(&self, declared: &Strict, mut note: Note) -> Option<Note> {
        let mut named = BTreeSet::new();
        for entry in declared.leftovers().into_iter().filter(|entry| entry.kind == note.kind) {
            // An entry without nodes covers all.
            named.extend(entry.node?.0.iter().flat_map(|reference| self.site.cast().matching(reference)));
        }
        if !named.is_empty() {
            let others = Some(note.undeclared(&named)).filter(|others| !others.is_empty())?;
            note.text.push_str(&format!(" (not declared for {})", self.names(&others)));
        }
        Some(note)
    }

    /// Records which entries of `leaves` have occurred, so that a sweep can warn of those that never do.
    fn note_declarations(&mut self, declared: &Strict, notes: &[Note]) {
        let Some(place) = declared.place else { return };
        let mut record = |what: &str, has_occurred: bool| {
            let why_not = (!has_occurred).then(|| "it is declared, but was not left behind".to_owned());
            self.items.note(Item { precautionary: true, ..Item::new("leaves", what, place.line, why_not) });
        };
        for entry in declared.leftovers().into_iter().filter(|entry| !entry.optional) {
            let of_kind = || notes.iter().filter(|note| note.kind == entry.kind);
            let Some(nodes) = &entry.node else {
                record(entry.kind.name(), of_kind().next().is_some());
                continue;
            };
            for reference in &nodes.0 {
                let nodes = self.site.cast().matching(reference);
                let has_occurred = of_kind().any(|note| nodes.iter().any(|node| note.concerns(*node)));
                record(&format!("{} on {reference}", entry.kind.name()), has_occurred);
            }
        }
    }

    /// The time that this patience allows, with the longest round period and the slowest cadence of any node.
    fn allowed(&self, Patience { least, periods }: Patience) -> Duration {
        let cast = self.site.cast();
        let values = |name| cast.all().map(move |(node, _)| Effective::of(cast.settings(node), name));
        let period = values(variable::ROUND_PERIOD).filter_map(Effective::time).max().unwrap_or_default();
        let cadence = values(variable::CADENCE).filter_map(Effective::number).max().unwrap_or(1);
        least.max(period.saturating_mul(periods.saturating_add(cadence.saturating_sub(1).saturating_mul(3))))
    }
}

fn shown(time: Duration) -> Span {
    u64::try_from(time.as_millis()).ok().and_then(Span::from_millis).unwrap_or(Span::MAX)
}
