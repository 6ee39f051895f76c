//! Checks, for the `status` property, that a node is ready only if a round has really finished a moment ago, and a client
//! only if it was in that round. Ages are in the simulator's time, whatever has happened to the node or to its clocks.

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::types::id::{LogId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::config::Part;

use super::progress::{PATIENCE_MAX, PATIENCE_MIN, SLACK};
use super::standing::Envelope;
use super::{Reading, matters};
use crate::cluster::Cluster;
use crate::observation::{Seen, Setting, Subject};

/// The time that the manual gives a round, on a node that does not know the servers' deadline.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(15);
/// How long the news of a round may take to reach a node without any fault.
const DELIVERY_MAX: Duration = Duration::from_secs(5);
/// How long a fault can hold up a message without breaking its link. The receiver cannot tell that it has waited.
const HELD_MAX: Duration = Duration::from_secs(10);
/// How much of the time that one clock has missed the other can fail to show, because it counts whole seconds.
const CLOCK_RESOLUTION: Duration = Duration::from_secs(2);
/// How long an idle node may take to look at its clocks.
const IDLE_MAX: Duration = Duration::from_secs(8);

/// The rounds that have really finished.
#[derive(Debug, Default)]
pub(super) struct FinishedRounds {
    /// The newest round of each log.
    rounds: LiteMap<LogId, Round>,
    /// When a server first applied the newest round of all.
    newest_at: Option<Time>,
    /// When a server last did so, or got that round's last signature. The other roles can learn of it only then.
    announced_at: Option<Time>,
    /// The last time at which a fault was active or a server ended.
    disturbed_at: Time,
    /// Every round period that a server has had.
    pub(super) periods: BTreeSet<Duration>,
}

impl FinishedRounds {
    pub(super) fn period_max(&self) -> Duration {
        self.periods.last().copied().unwrap_or_default()
    }

    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) {
        let ends_server = subject.role == Role::Server && matches!(seen, Seen::Killed | Seen::Exited { .. });
        if ends_server || cluster.has_faulty_node() {
            self.disturbed_at = now;
        }

        if let Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end }) = seen.fact() {
            let newest = self.rounds.entry(end.log).or_default();
            if *newest < end.round {
                *newest = end.round;
                self.newest_at = Some(now);
            }
            if *newest == end.round && !matches!(seen, Seen::Fact(Fact::ReadAgain { .. })) {
                self.announced_at = Some(now);
            }
        }
        if let Seen::Fact(Fact::RecordConfirmed { round, .. }) = seen
            && self.rounds.values().any(|newest| newest == round)
        {
            self.announced_at = Some(now);
        }
        if let Seen::Setting(Setting::Config(config)) = seen
            && let Part::Server(part) = &config.part
        {
            self.periods.insert(part.round_period);
        }
    }
}

/// Checks every "yes" of a status.
pub(super) fn check_claims(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { now, status, own, all, cluster, .. } = *reading;
    if status.ready && own.progress.is_stalled(now) == Some(true) {
        return Err(format!("is ready, but {}", own.progress.age(now)));
    }
    match &own.part {
        Part::Client(_) => check_client(reading),
        _ if !status.ready => Ok(()),
        Part::Server(part) => check_round(reading, part.round_period + part.round_deadline),
        // A Byzantine leader can name any period.
        _ if cluster.has_had_byzantine_server() => check_round(reading, PATIENCE_MAX),
        Part::Aggregator(_) | Part::Reader(_) => check_round(reading, recent_for(all.finished.period_max())),
    }
}

/// Checks that a node does not wait for evidence that it has.
pub(super) fn check_doubts(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { now, node, view, status, own, all, .. } = *reading;
    let causes = matters(&status.causes);

    let is_confirmed = !matches!(own.part, Part::Reader(_))
        || own.confirmed_at.is_some_and(|at| now.since(at) + SLACK < PATIENCE_MIN);
    let has_round =
        is_confirmed && own.progress.last.is_some() && own.progress.is_stalled(now) == Some(false);
    // News that was read just after a freeze may be as old as the freeze.
    let is_doubtful = view
        .common()
        .progress
        .finalized
        .is_some_and(|round| may_have_slept(reading, round.age + DELIVERY_MAX + IDLE_MAX));
    // So may a reader's first records, and news that a new link or a new leader brings.
    let is_undated = now.since(own.relinked_at.max(own.doubted_at)) < own.progress.patience + DELIVERY_MAX;
    if has_round && !is_doubtful && !is_undated && causes.contains_key("awaiting-round") {
        return Err(format!("awaits a round, but {}", own.progress.age(now)));
    }

    let lacks_evidence = causes.contains_key("awaiting-inclusion") || causes.contains_key("unconfirmed");
    let newest = all.truth.envelopes(node).iter().rfind(|envelope| envelope.is_in_record());
    let has_evidence = newest.is_some_and(|newest| {
        let age = now.since(newest.sealed_at) + SLACK;
        newest.is_included == Some(true) && age < PATIENCE_MIN && !may_have_slept(reading, age + IDLE_MAX)
    });
    if lacks_evidence && has_evidence {
        return Err("waits for a confirmed record that lists it, but has a recent one".to_owned());
    }
    Ok(())
}

/// Checks that a round has finished within `age_max`, apart from the time that its news can take.
fn check_round(reading: &Reading<'_>, age_max: Duration) -> Result<(), String> {
    let finished = &reading.all.finished;
    let newest_at = match reading.own.part {
        Part::Server(_) => finished.newest_at,
        _ => finished.newest_at.max(finished.announced_at),
    };
    let Some(newest_at) = newest_at else {
        return Err("is ready, but no round has finished".to_owned());
    };

    let may_be_held = finished.disturbed_at.after(DELIVERY_MAX) >= newest_at;
    let delivery = if may_be_held { DELIVERY_MAX + HELD_MAX } else { DELIVERY_MAX };
    let age = reading.now.since(newest_at);
    if age > age_max + delivery + CLOCK_RESOLUTION {
        return Err(format!("is ready, but the last round finished {} s ago", age.as_secs()));
    }
    Ok(())
}

fn check_client(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { now, node, view, status, own, all, .. } = *reading;
    let is_unconfirmed = |digest| !own.confirmed.contains(digest);
    if let Some(record) =
        view.records().iter().find(|record| record.confirmed && is_unconfirmed(&record.digest))
    {
        return Err(format!("shows {} as confirmed, which it has never confirmed", record.round));
    }

    let envelopes = all.truth.envelopes(node);
    let newest = envelopes.iter().rposition(Envelope::is_in_record);
    let evidence = &envelopes[..newest.map_or(0, |index| index + 1)];
    let in_a_row = status.rounds_in_a_row.unwrap_or_default();
    if status.ready || in_a_row > 0 {
        let Some(newest) = evidence.last() else {
            return Err("says that it takes part, but no confirmed record has had it".to_owned());
        };
        let age = now.since(newest.sealed_at);
        if age > recent_for(all.finished.period_max()) + CLOCK_RESOLUTION {
            let age = age.as_secs();
            return Err(format!("says that it takes part, but sealed its last confirmed round {age} s ago"));
        }
    }

    let since_left_out = evidence.iter().rev().take_while(|envelope| envelope.is_included != Some(false));
    let confirmed = since_left_out.filter(|envelope| envelope.is_in_record()).count();
    if in_a_row > confirmed as u64 {
        return Err(format!("counts {in_a_row} rounds in a row, but only {confirmed} are confirmed"));
    }
    Ok(())
}

/// How long a round may count as recent: for a round period and a deadline, or for two periods.
fn recent_for(period: Duration) -> Duration {
    (period + period.max(DEFAULT_DEADLINE)).clamp(PATIENCE_MIN, PATIENCE_MAX)
}

/// Whether something has happened to the node within this time that may have looked like a suspension.
fn may_have_slept(reading: &Reading<'_>, within: Duration) -> bool {
    let Reading { now, node, own, cluster, .. } = *reading;
    own.clock_jumped_at.is_some_and(|at| now.since(at) <= within)
        || cluster.was_faulty_within(node, within, now)
}
