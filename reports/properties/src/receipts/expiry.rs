//! Checks that a message expires when its publisher has asked for that and at a suspension, by the true time instead
//! of the client's clocks.

use core::time::Duration;
use std::collections::BTreeMap;

use litemap::LiteMap;
use zipnet_core::client;
use zipnet_core::machine::RequestId;
use zipnet_core::step::{Input, Step};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::{Cluster, grace};
use crate::observation::{Fault, Request, Seen, Subject};

/// A client must notice a suspension of this length.
const NOTICEABLE: Duration = Duration::from_secs(1);

/// A client takes a wake-up that is later than this for a suspension.
const LATENESS_MAX: Duration = Duration::from_secs(10);

/// The longest time between two wake-ups of an idle client.
const IDLE_MAX: Duration = Duration::from_secs(8);

/// The resolution of the wall clock.
const WALL_TICK: Duration = Duration::from_secs(1);

/// How long a client without a fault may take to handle a timer or a withdrawal.
const REACTION: Duration = Duration::from_millis(5);

/// The submitted messages that have no outcome yet, by node.
#[derive(Debug, Default)]
pub(super) struct Expiries {
    messages: BTreeMap<(usize, RequestId), Message>,
    /// Since when each frozen node is frozen.
    paused_at: LiteMap<usize, Time>,
}

#[derive(Debug, Default)]
struct Message {
    within: Option<Duration>,
    accepted: Option<Time>,
    withdrawn: Option<Time>,
    /// Whether the client must have noticed a suspension since then, and whether it may have.
    has_slept: bool,
    may_have_slept: bool,
    /// The sum of the freezes and of the wall clock's jumps since then.
    gaps: Duration,
    /// By how much the client's clocks may make the deadline early, and late.
    early_max: Duration,
    late_max: Duration,
}

impl Message {
    fn deadline(&self) -> Option<Time> {
        Some(self.accepted?.after(self.within?))
    }

    fn latest_deadline(&self) -> Option<Time> {
        Some(self.deadline()?.after(self.late_max))
    }

    fn add_gap(&mut self, gap: Duration) {
        self.gaps += gap;
        self.may_have_slept |= self.gaps + WALL_TICK > LATENESS_MAX;
    }
}

impl Expiries {
    /// Fails if a message expires early or late. The error completes a sentence about the client.
    pub(super) fn see(
        &mut self,
        now: Time,
        subject: &Subject,
        seen: Seen<'_>,
        cluster: &Cluster,
        may_have_missed: impl Fn(RequestId) -> bool,
    ) -> Result<(), String> {
        let node = subject.node;
        match seen {
            Seen::Exited { .. } | Seen::Killed => {
                self.messages.retain(|(owner, _), _| *owner != node);
                self.paused_at.remove(&node);
            }
            Seen::Request(Request::Submit { request, within }) => {
                self.messages.insert((node, request), Message { within, ..Message::default() });
            }
            Seen::Request(Request::Withdraw(request)) => {
                self.messages.entry((node, request)).and_modify(|message| message.withdrawn = Some(now));
            }
            Seen::Fault(Fault::Suspended { slept }) => {
                for message in self.accepted_by(node) {
                    message.has_slept |= slept >= NOTICEABLE;
                    message.may_have_slept = true;
                }
            }
            Seen::Fault(Fault::ClocksStood { slept }) => {
                let is_noticeable = slept > LATENESS_MAX + WALL_TICK;
                for message in self.accepted_by(node) {
                    message.has_slept |= is_noticeable;
                    message.early_max += WALL_TICK;
                    message.late_max += if is_noticeable { WALL_TICK } else { slept };
                }
            }
            Seen::Fault(Fault::WallClockJumps(jump)) => {
                for message in self.accepted_by(node) {
                    message.add_gap(jump);
                    message.early_max += jump + WALL_TICK;
                }
            }
            Seen::Fault(Fault::Paused { over: false }) => _ = self.paused_at.insert(node, now),
            Seen::Fault(Fault::Paused { over: true }) => {
                let frozen = now.since(self.paused_at.remove(&node).unwrap_or(now));
                for message in self.accepted_by(node) {
                    message.add_gap(frozen);
                    message.has_slept |= frozen > LATENESS_MAX + IDLE_MAX;
                }
            }
            Seen::Step(Step::Took { input: Input::Client(input), .. }) => match *input {
                client::Input::Publish { request, .. } => {
                    self.messages.entry((node, request)).and_modify(|message| message.accepted = Some(now));
                }
                client::Input::Expire { request } if !may_have_missed(request) => {
                    return self.expires(now, node, request, cluster);
                }
                _ => {}
            },
            Seen::Fact(Fact::Published { request, .. }) => return self.reports(now, node, *request, cluster),
            _ => {}
        }
        Ok(())
    }

    fn accepted_by(&mut self, node: usize) -> impl Iterator<Item = &mut Message> {
        let own = self.messages.range_mut((node, RequestId(0))..=(node, RequestId(u64::MAX)));
        own.map(|(_, message)| message).filter(|message| message.accepted.is_some())
    }

    /// The event after which the client must not seal this message for a first round, if there was one.
    pub(super) fn ended_by(
        &self,
        now: Time,
        node: usize,
        request: RequestId,
        cluster: &Cluster,
    ) -> Option<&'static str> {
        let message = self.messages.get(&(node, request))?;
        if message.latest_deadline().is_some_and(|deadline| deadline < now)
            && !Self::has_drifted(node, message, cluster)
        {
            Some("its deadline")
        } else if message.has_slept {
            Some("a suspension")
        } else {
            message
                .withdrawn
                .filter(|time| Self::is_late(now, node, *time, cluster))
                .map(|_| "its withdrawal")
        }
    }

    fn expires(&self, now: Time, node: usize, request: RequestId, cluster: &Cluster) -> Result<(), String> {
        let Some(message) = self.messages.get(&(node, request)) else { return Ok(()) };
        let is_due = message.deadline().is_some_and(|deadline| deadline <= now.after(message.early_max));
        if is_due
            || message.may_have_slept
            || Self::has_drifted(node, message, cluster)
            || message.withdrawn.is_some()
        {
            return Ok(());
        }
        Err(format!(
            "let message {} expire before its moment, and any deadline, withdrawal or suspension",
            request.0
        ))
    }

    fn reports(
        &mut self,
        now: Time,
        node: usize,
        request: RequestId,
        cluster: &Cluster,
    ) -> Result<(), String> {
        let Some(message) = self.messages.remove(&(node, request)) else { return Ok(()) };
        let deadline = message.latest_deadline().filter(|_| !Self::has_drifted(node, &message, cluster));
        // A client that is still starting gets a message and its withdrawal together.
        let withdrawn = message.withdrawn.map(|at| at.max(message.accepted.unwrap_or(at)));
        match deadline.into_iter().chain(withdrawn).find(|end| Self::is_late(now, node, *end, cluster)) {
            Some(end) => Err(format!(
                "reported the outcome of message {} only {} ms after it had expired",
                request.0,
                now.since(end).as_millis()
            )),
            None => Ok(()),
        }
    }

    /// Whether a client has had the time to react to something that was `due`.
    fn is_late(now: Time, node: usize, due: Time, cluster: &Cluster) -> bool {
        now > due.after(REACTION) && !cluster.was_faulty_within(node, grace::CLIENT_TIMERS, now)
    }

    /// A client can only measure a deadline with its own clock. The wall clock shows a virtual machine's suspension, so
    /// that is no excuse.
    fn has_drifted(node: usize, message: &Message, cluster: &Cluster) -> bool {
        cluster.drifted_until(node) > message.accepted
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::machine::{Outbox, Outcome};
    use zipnet_core::types::id::Round;

    use super::super::Receipts;
    use super::*;
    use crate::observation::Internal;
    use crate::sample::{Judge, header_digest};

    const REQUEST: RequestId = RequestId(1);
    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn an_expired_message_is_not_sealed() {
        let (wakes, resumes) =
            (Seen::Fault(Fault::Suspended { slept: NOTICEABLE }), Seen::Fault(Fault::Paused { over: true }));
        for (event, wait, has_expired) in [
            (resumes, NOTICEABLE, false),
            (wakes, NOTICEABLE, true),
            (resumes, 2 * MINUTE, true),
            (Seen::Request(Request::Withdraw(REQUEST)), NOTICEABLE, true),
        ] {
            let mut judge = accepted();
            judge.see("client-1", event).unwrap();
            judge.pass(wait);
            assert_eq!(seal(&mut judge).is_err(), has_expired, "{event:?}");
            let expires = judge.step("client-1", client::Input::Expire { request: REQUEST }, &Outbox::new());
            assert_eq!(expires.is_ok(), has_expired, "{event:?}");
        }
    }

    #[test]
    fn clocks_that_stand_still_excuse_no_late_message() {
        for (slept, has_expired) in [(MINUTE / 12, false), (MINUTE / 4, true)] {
            let mut judge = accepted();
            judge.pass(slept);
            judge.see("client-1", Seen::Fault(Fault::ClocksStood { slept })).unwrap();
            assert_eq!(seal(&mut judge).is_err(), has_expired, "{slept:?}");
        }
    }

    #[test]
    fn the_outcome_is_due_at_the_deadline() {
        for (wait, holds) in [(MINUTE, true), (2 * MINUTE, false)] {
            let mut judge = accepted();
            judge.pass(wait);
            let dropped = Fact::Published { request: REQUEST, outcome: Outcome::Dropped, round: Round(0) };
            assert_eq!(judge.fact("client-1", dropped).is_ok(), holds);
            assert!(!holds || seal(&mut judge).is_err());
        }
    }

    #[test]
    fn a_withdrawal_is_due_once_the_client_has_accepted_the_message() {
        for (wait, holds) in [(Duration::ZERO, true), (NOTICEABLE, false)] {
            let mut judge = Judge::new(Receipts::default());
            judge.see("client-1", Seen::Request(Request::Submit { request: REQUEST, within: None })).unwrap();
            judge.see("client-1", Seen::Request(Request::Withdraw(REQUEST))).unwrap();
            judge.pass(MINUTE);

            let publish = client::Input::Publish { request: REQUEST, payload: Vec::new() };
            judge.step("client-1", publish, &Outbox::new()).unwrap();
            judge.pass(wait);
            let dropped = Fact::Published { request: REQUEST, outcome: Outcome::Dropped, round: Round(0) };
            assert_eq!(judge.fact("client-1", dropped).is_ok(), holds);
        }
    }

    fn accepted() -> Judge<Receipts> {
        let mut judge = Judge::new(Receipts::default());
        judge
            .see("client-1", Seen::Request(Request::Submit { request: REQUEST, within: Some(MINUTE) }))
            .unwrap();
        let publish = client::Input::Publish { request: REQUEST, payload: Vec::new() };
        judge.step("client-1", publish, &Outbox::new()).unwrap();
        judge
    }

    fn seal(judge: &mut Judge<Receipts>) -> Result<(), String> {
        judge.envelope("client-1", 1, Some(&[5; 240]))?;
        judge.see(
            "client-1",
            Seen::Internal(Internal::Sealed { request: REQUEST, header: header_digest(1, 1) }),
        )
    }
}
