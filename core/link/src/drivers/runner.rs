//! Holds a state machine that only the event loop steps, with its effects and its progress. Every role uses this
//! except the server, whose machine is also stepped by consensus.

use std::time::Duration;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Effect, Outbox, Report};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;

use crate::drivers::machine::Machine;
use crate::endpoint::Endpoint;
use crate::host::Host;
use crate::status::news::News;
use crate::status::own_rounds::OwnRounds;
use crate::status::{CommonView, Progress, RecordView};

/// The servers' default. No other role is told the actual one.
const ROUND_DEADLINE: Duration = Duration::from_secs(15);

/// A machine with its pending effects and the rounds in which it took part.
#[derive(Debug)]
pub struct Runner<M> {
    /// The role's state machine.
    pub machine: M,
    /// The effects that have not been carried out yet.
    pub outbox: Outbox,
    /// The rounds in which the node took part.
    pub rounds: OwnRounds,
    /// Dates the other rounds. A client has no use for it.
    pub news: News,
}

impl<M: Machine> Runner<M> {
    /// Wraps a machine that has these round parameters.
    pub fn new(machine: M, params: RoundParams) -> Self {
        Self { machine, outbox: Outbox::new(), rounds: OwnRounds::new(params), news: News::default() }
    }

    /// When the machine needs a tick.
    pub fn deadline(&self) -> Time {
        self.machine.due()
    }

    /// Gives the machine an input.
    pub fn step(&mut self, host: &impl Host, input: impl Into<M::Input>) {
        self.machine.step(host, input, &mut self.outbox);
    }

    /// Notes the newest record that the machine of an aggregator or a relay holds after a step.
    pub fn note_newest_record(&mut self, now: Time, newest: impl FnOnce(&M) -> Option<&Record>) {
        let Some(record) = newest(&self.machine) else { return };
        self.rounds.saw_record(now, record);
        // A server that catches up passes on old rounds, headers included.
        if self.rounds.is_current(record.round) {
            self.news.take_record(now, record);
        }
    }

    /// Removes the oldest effect, and notes what it says about rounds.
    pub fn next_effect(&mut self, host: &impl Host) -> Option<Effect> {
        let effect = self.outbox.pop()?;
        match &effect {
            Effect::Report(Report::RecordSeen { record, digest, confirmed, .. }) => {
                self.rounds.list(RecordView::with_params(&self.rounds.params, record, *digest, *confirmed));
                self.rounds.saw_record(host.now(), record);
            }
            Effect::Report(Report::AggregateForwarded { round, .. } | Report::Sealed { round, .. }) => {
                self.rounds.takes_part(host.now(), *round);
            }
            Effect::Report(Report::HeaderUntrusted { round, .. }) => self.rounds.declines(*round),
            _ => {}
        }
        Some(effect)
    }

    /// The progress of rounds at a node that has been running since `started`.
    pub fn progress_since(&self, started: Time, now: Time) -> Progress {
        Progress {
            uptime: now.since(started),
            finalized: self.rounds.last(now),
            finalized_count: self.rounds.finalized,
            stall_after: self.rounds.patience(Progress::STALL_AFTER),
        }
    }

    /// The common part of the status of an aggregator, a relay or a reader, whose last round may be older than its record.
    pub fn common_view(
        &self,
        endpoint: &Endpoint<impl Host>,
        aggregator: Option<PeerId>,
        now: Time,
    ) -> CommonView {
        let progress = self.progress_since(endpoint.started, now);
        let age_of_record = progress.finalized.map(|round| round.age).unwrap_or_default();
        let true_age = |read_at| now.since(read_at).saturating_add(endpoint.hidden_age(read_at, now));

        let since_deadline =
            self.rounds.last_opened_at().map(|at| true_age(at).saturating_sub(ROUND_DEADLINE));
        let mut age = since_deadline.unwrap_or_default();
        if !self.rounds.took_part_in_last() {
            age = age.max(self.news.last_at().map_or(Duration::MAX, true_age));
        }

        let mut common = endpoint.common_view(progress, aggregator);
        common.hidden_round_age = common.hidden_round_age.max(age.saturating_sub(age_of_record));
        common
    }

    /// Asserts that everything that was due at `ticked` has been done.
    ///
    /// # Panics
    /// If a tick or an effect is outstanding, or the tracked rounds are inconsistent.
    pub fn check(&self, now: Time, ticked: Time) {
        assert!(
            self.deadline() > ticked,
            "the state machine's deadline {:?} is not after its last tick at {ticked:?}",
            self.deadline()
        );
        assert!(self.outbox.is_empty(), "effects remain in the outbox after an event");
        self.rounds.check(now);
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;
    use zipnet_core::machine::Input;
    use zipnet_core::reader::{Config, Reader};
    use zipnet_core::types::id::Role;

    use super::*;
    use crate::endpoint::RESEND;
    use crate::sample::{Offline, broken, peer};

    #[test]
    fn each_invariant_is_checked() {
        let params = RoundParams::DEFAULT;
        let config = Config { pins: [].into(), min_servers: None, from: None, params, resend: RESEND };
        let mut runner = Runner::new(Reader::new(config, Strict), RoundParams::DEFAULT);
        runner.step(&Offline, Input::Linked { peer: peer(9), role: Role::Server });
        assert_eq!(broken(|| runner.check(Time(0), Time(0))), "effects remain in the outbox after an event");
        while runner.next_effect(&Offline).is_some() {}
        assert_eq!(broken(|| runner.check(Time(0), Time(0))), "");
        let due = runner.deadline();
        assert_eq!(
            broken(|| runner.check(Time(0), due)),
            format!("the state machine's deadline {due:?} is not after its last tick at {due:?}")
        );
    }
}
