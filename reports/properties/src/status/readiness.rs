//! Checks, for the `status` property, that a node is ready only if a round has really finished a moment ago, and a client
//! only if it was in that round.

use core::time::Duration;
use std::collections::{BTreeSet, VecDeque};

use litemap::LiteMap;
use zipnet_core::types::id::{LogId, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::config::Part;

use super::progress::{PATIENCE_MAX, PATIENCE_MIN, SLACK};
use super::standing::Envelope;
use super::{Reading, matters};
use crate::cluster::Cluster;
use crate::observation::{Seen, Subject};

/// The time that the manual gives a round, on a node that does not know the servers' deadline.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(15);
/// How long the news of a round may take to reach a node without any fault.
const DELIVERY_MAX: Duration = Duration::from_secs(5);
/// How long an idle reader may take to look at its clocks.
const IDLE_MAX: Duration = Duration::from_secs(8);
const ROUNDS_KEPT: usize = 256;

/// The rounds that have really finished.
#[derive(Debug, Default)]
pub(super) struct FinishedRounds {
    /// Oldest first.
    rounds: VecDeque<FinishedRound>,
    /// The last time at which a fault was active, a server started, ended or rejected another's evidence, or a
    /// Byzantine node acted.
    disturbed_at: Time,
    /// Every round period that a server has had.
    pub(super) periods: BTreeSet<Duration>,
    /// Every server that has started.
    servers: BTreeSet<PeerId>,
    /// The last time at which a server was killed or exited.
    server_ended_at: Option<Time>,
    /// The last round in each node's status, and when the status first had it.
    shown: LiteMap<usize, (Round, Time)>,
}

#[derive(Debug)]
struct FinishedRound {
    log: LogId,
    round: Round,
    /// When the first server applied it.
    at: Time,
}

impl FinishedRounds {
    pub(super) fn period_max(&self) -> Duration {
        self.periods.last().copied().unwrap_or_default()
    }

    pub(super) fn live_log(&self) -> Option<LogId> {
        self.rounds.back().map(|newest| newest.log)
    }

    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) {
        let is_server = subject.role == Role::Server;
        if is_server && seen.begins() {
            self.servers.insert(subject.peer);
        }

        let is_disturbance = match seen {
            Seen::Tampers { .. } => true,
            // A record leaves the committee only once a leader has collected most of its signatures.
            Seen::Killed | Seen::Exited { .. } | Seen::Started(_) => is_server,
            // A manifest can cut the leader off, as a partition would.
            Seen::Fact(Fact::EvidenceRejected { peer, .. }) => is_server && self.servers.contains(peer),
            _ => seen.is_fault_change(),
        };
        if is_disturbance || cluster.has_faulty_node() || subject.liar {
            self.disturbed_at = now;
        }
        if is_server && matches!(seen, Seen::Killed | Seen::Exited { .. }) {
            self.server_ended_at = Some(now);
        }

        if let Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end }) = seen.fact() {
            let newest = self.rounds.iter().rfind(|known| known.log == end.log);
            if newest.is_none_or(|newest| newest.round < end.round) {
                self.rounds.push_back(FinishedRound { log: end.log, round: end.round, at: now });
            }
            if self.rounds.len() > ROUNDS_KEPT {
                self.rounds.pop_front();
            }
        }

        if let Seen::Configured(config) = seen {
            if let Part::Server(part) = &config.part {
                self.periods.insert(part.round_period);
            }
            self.shown.remove(&subject.node);
        } else if let Seen::Status(view) = seen
            && let Some(last) = view.finalized
            && self.shown.get(&subject.node).is_none_or(|(round, _)| *round != last.round)
        {
            self.shown.insert(subject.node, (last.round, now));
        }
    }
}

pub(super) fn check(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { now, view, status, own, .. } = *reading;
    if status.ready && own.progress.is_stalled(now) == Some(true) {
        return Err(format!("is ready, but {}", own.progress.age(now)));
    }
    if let Part::Client(_) = own.part {
        return check_client(reading);
    }
    if status.ready {
        return check_round(reading);
    }

    let has_round = own.progress.last.is_some() && own.progress.is_stalled(now) == Some(false);
    // News that was read just after a freeze may be as old as the freeze.
    let is_doubtful =
        view.finalized.is_some_and(|round| may_have_slept(reading, round.age + DELIVERY_MAX + IDLE_MAX));
    if has_round && !is_doubtful && matters(&status.causes).contains_key("awaiting-round") {
        return Err(format!("awaits a round, but {}", own.progress.age(now)));
    }
    Ok(())
}

/// Checks the round on which the readiness of a node other than a client rests.
fn check_round(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { now, node, view, own, all, .. } = *reading;
    let finished = &all.finished;
    let Some(&(round, shown_at)) = finished.shown.get(&node) else {
        return Err("is ready, but has seen no round".to_owned());
    };

    let age_max = match &own.part {
        Part::Server(part) => part.round_period + part.round_deadline,
        // A reader is shown no header, so it knows only when a record has arrived.
        Part::Reader(_) => return Ok(()),
        Part::Aggregator(_) | Part::Client(_) => view.patience.min(PATIENCE_MAX),
    };
    let Some(newest) = finished.rounds.back() else {
        return Err(format!("is ready because of {round}, but no round has finished"));
    };

    // A leader's last message still reaches some followers after its end, and the others must await an election.
    let has_lost_server = finished.server_ended_at.is_some_and(|at| at.after(DELIVERY_MAX) >= newest.at);

    // A fault can delay the news of a round, but the node must then count from when it got the news.
    let mut known_at = newest.at.after(DELIVERY_MAX);
    if finished.disturbed_at >= newest.at || has_lost_server {
        known_at = known_at.max(shown_at);
    }
    if measured_age(reading, known_at) > age_max + SLACK {
        return Err(format!(
            "is ready, but the last round finished {} s ago",
            now.since(newest.at).as_secs()
        ));
    }
    Ok(())
}

fn check_client(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { now, node, status, all, .. } = *reading;
    let envelopes = all.truth.envelopes(node);
    let newest = envelopes.iter().rposition(Envelope::is_in_record);
    let evidence = &envelopes[..newest.map_or(0, |index| index + 1)];

    let in_a_row = status.rounds_in_a_row.unwrap_or_default();
    if status.ready || in_a_row > 0 {
        let Some(newest) = evidence.last() else {
            return Err("says that it takes part, but no confirmed record has had it".to_owned());
        };
        if measured_age(reading, newest.sealed_at) > recent_for(all.finished.period_max()) + SLACK {
            let age = now.since(newest.sealed_at).as_secs();
            return Err(format!("says that it takes part, but sealed its last confirmed round {age} s ago"));
        }
    }

    let since_left_out = evidence.iter().rev().take_while(|envelope| envelope.is_included != Some(false));
    let confirmed = since_left_out.filter(|envelope| envelope.is_in_record()).count();
    if in_a_row > confirmed as u64 {
        return Err(format!("counts {in_a_row} rounds in a row, but only {confirmed} are confirmed"));
    }

    let causes = matters(&status.causes);
    let lacks_evidence = causes.contains_key("awaiting-inclusion") || causes.contains_key("unconfirmed");
    let has_evidence = evidence.last().is_some_and(|newest| {
        let age = now.since(newest.sealed_at) + SLACK;
        newest.is_included == Some(true) && age < PATIENCE_MIN && !may_have_slept(reading, age)
    });
    if lacks_evidence && has_evidence {
        return Err("waits for a confirmed record that lists it, but has a recent one".to_owned());
    }
    Ok(())
}

/// How long an envelope may count as recent: for a round period and a deadline, or for two periods.
fn recent_for(period: Duration) -> Duration {
    (period + period.max(DEFAULT_DEADLINE)).clamp(PATIENCE_MIN, PATIENCE_MAX)
}

/// Whether something has happened to the node within this time that may have looked like a suspension.
fn may_have_slept(reading: &Reading<'_>, within: Duration) -> bool {
    let Reading { now, node, own, cluster, .. } = *reading;
    own.clock_jumped_at.is_some_and(|at| now.since(at) <= within)
        || cluster.was_faulty_within(node, within, now)
}

/// The time since an event that the node's clock has certainly counted.
fn measured_age(reading: &Reading<'_>, event: Time) -> Duration {
    let drifted_until = reading.cluster.clock_wrong_until(reading.node).unwrap_or_default();
    reading.now.since(event.max(drifted_until))
}
