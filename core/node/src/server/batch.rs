//! Batches the leader's proposals. Three phases of a round need a command from every server of the roster: the header
//! signature, the partial and the record signature. The round cannot continue before the last one, so the leader holds
//! the others until then, and each phase costs one append and one disk transaction.

use std::collections::BTreeMap;
use std::time::Duration;

use zipnet_core::checks::Checks;
use zipnet_core::committee::{Abandonment, Committee};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Command;
use zipnet_link::endpoint::RESEND;

/// How long commands wait for the rest of their phase, beyond the round trip that the other servers need. After that, the
/// log shows which servers are missing.
const HOLD_MIN: Duration = Duration::from_millis(200);
/// Neither a slow path nor deliberately late replies make commands wait longer.
const HOLD_MAX: Duration = Duration::from_millis(800);

const _: () = assert!(HOLD_MAX.as_millis() < RESEND.as_millis(), "the leader does not resend what it holds");

/// A phase of a round. The signatures of a record overlap with those of the next header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    HeaderSignatures,
    Partials,
    RecordSignatures,
}

/// One server's part in a phase that the log has not completed.
#[derive(Debug)]
pub(super) struct Share {
    phase: Phase,
    /// The digest of the phase's header or record.
    subject: Digest,
    server: PeerId,
    /// The servers whose commands the log lacks, including `server`.
    awaited: Vec<PeerId>,
}

impl Share {
    /// `None` if no phase waits for this command. It is not verified before it is applied, so a forged command can end
    /// a batch early, but cannot displace the real one.
    pub(super) fn of<C: Checks>(command: &Command, committee: &Committee<C>) -> Option<Self> {
        let open_round = |header: Digest, state: Abandonment| {
            let (reached, awaited) = committee.open().filter(|open| open.digest == header)?.awaited();
            (reached == state).then_some(awaited)
        };
        let (phase, subject, server, awaited) = match command {
            Command::SignHeader(it) => {
                (Phase::HeaderSignatures, it.header, it.server, open_round(it.header, Abandonment::Unsigned)?)
            }
            Command::SubmitPartial(it) => {
                (Phase::Partials, it.header, it.server, open_round(it.header, Abandonment::MissingPartial)?)
            }
            Command::SignRecord(it) => {
                let kept = committee.records().back().filter(|kept| kept.digest == it.record)?;
                let unsigned =
                    kept.record.servers.iter().copied().filter(|server| !kept.is_signed_by(server));
                (Phase::RecordSignatures, it.record, it.server, unsigned.collect())
            }
            _ => return None,
        };
        awaited.contains(&server).then_some(Self { phase, subject, server, awaited })
    }
}

/// The commands that a leader holds, and those that it has seen in the latest instance of each phase.
#[derive(Debug, Default)]
pub(super) struct Batch {
    /// At most one command of each server of a roster in each phase.
    held: Vec<Vec<u8>>,
    /// When the held commands are released, even if some are missing.
    due: Option<Time>,
    /// Each phase's subject, and the hash of each server's first command in it.
    seen: BTreeMap<Phase, (Digest, BTreeMap<PeerId, blake3::Hash>)>,
}

impl Batch {
    /// Takes an encoded command, and returns the commands to propose now, in the order of their arrival.
    ///
    /// A server resends its command until it sees it applied. The copy is dropped while the first is held, or may still
    /// be among the unapplied entries (`has_backlog`). Otherwise a slow round would fill the log with repeated vectors.
    pub(super) fn add(
        &mut self,
        now: Time,
        round_trip: Duration,
        command: Vec<u8>,
        share: Option<Share>,
        has_backlog: impl FnOnce() -> bool,
    ) -> Vec<Vec<u8>> {
        let Some(Share { phase, subject, server, awaited }) = share else {
            return self.release_with(command);
        };
        let mut released = Vec::new();
        if self.seen.get(&phase).is_some_and(|(earlier, _)| *earlier != subject) {
            self.seen.remove(&phase);
            released = self.release();
        }

        let (_, seen) = self.seen.entry(phase).or_insert_with(|| (subject, BTreeMap::new()));
        let hash = blake3::hash(&command);
        match seen.get(&server) {
            Some(first) if *first == hash && (self.held.contains(&command) || has_backlog()) => {}
            Some(_) => released.extend(self.release_with(command)),
            None => {
                seen.insert(server, hash);
                let is_complete = awaited.iter().all(|server| seen.contains_key(server));
                self.held.push(command);
                self.due.get_or_insert(now.after(HOLD_MIN.saturating_add(round_trip).min(HOLD_MAX)));
                if is_complete {
                    released.extend(self.release());
                }
            }
        }
        released
    }

    /// When to call [`Self::release`].
    pub(super) fn deadline(&self) -> Time {
        self.due.unwrap_or(Time::NEVER)
    }

    /// Returns the held commands.
    pub(super) fn release(&mut self) -> Vec<Vec<u8>> {
        self.due = None;
        std::mem::take(&mut self.held)
    }

    pub(super) fn check_state(&self, now: Time, follows: bool) {
        assert_eq!(
            self.due.is_some(),
            !self.held.is_empty(),
            "the batch timer does not match the {} held commands",
            self.held.len()
        );
        assert!(
            self.due.is_none_or(|due| now < due && due <= now.after(HOLD_MAX)),
            "the batch deadline {:?} is out of range at {now:?}",
            self.due
        );
        let seen: usize = self.seen.values().map(|(_, seen)| seen.len()).sum();
        assert!(
            self.held.len() <= seen,
            "the batch holds {} commands, but would recognize duplicates of only {seen}",
            self.held.len()
        );
        assert!(!follows || self.seen.is_empty(), "a follower holds a batch of commands");
    }

    fn release_with(&mut self, command: Vec<u8>) -> Vec<Vec<u8>> {
        self.held.push(command);
        self.release()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::peer;

    const NOTHING: [[u8; 1]; 0] = [];

    /// Adds the partial of one of three servers.
    fn add(batch: &mut Batch, server: u8, command: u8, has_backlog: bool) -> Vec<Vec<u8>> {
        let awaited = (1..=3).map(peer).collect();
        let share =
            Share { phase: Phase::Partials, subject: Digest::default(), server: peer(server), awaited };
        batch.add(Time(u64::from(server)), Duration::ZERO, vec![command], Some(share), || has_backlog)
    }

    #[test]
    fn the_last_command_of_a_phase_releases_all_at_once() {
        let mut batch = Batch::default();
        assert_eq!(add(&mut batch, 2, 20, false), NOTHING);
        assert_eq!(add(&mut batch, 1, 10, false), NOTHING);
        assert_eq!(batch.deadline(), Time(2).after(HOLD_MIN), "later commands do not postpone the first");
        assert_eq!(add(&mut batch, 3, 30, false), [[20], [10], [30]]);
        assert_eq!(batch.deadline(), Time::NEVER);
    }

    #[test]
    fn a_late_server_does_not_wait_again() {
        let mut batch = Batch::default();
        add(&mut batch, 1, 10, false);
        add(&mut batch, 2, 20, false);
        assert_eq!(batch.release(), [[10], [20]]);
        assert_eq!(add(&mut batch, 3, 30, false), [[30]]);
    }

    #[test]
    fn the_wait_follows_the_round_trip_up_to_a_limit() {
        for (round_trip, wait) in [(0, 200), (300, 500), (60_000, 800)] {
            let (mut batch, awaited) = (Batch::default(), vec![peer(1), peer(2)]);
            let share =
                Share { phase: Phase::Partials, subject: Digest::default(), server: peer(1), awaited };
            batch.add(Time(0), Duration::from_millis(round_trip), vec![1], Some(share), || false);
            assert_eq!(batch.deadline(), Time(0).after(Duration::from_millis(wait)));
        }
    }

    #[test]
    fn overlapping_phases_do_not_wait_for_commands_that_were_released() {
        let mut batch = Batch::default();
        let mut add = |phase, server: u8, command| {
            let awaited = vec![peer(1), peer(2)];
            let share = Share { phase, subject: Digest::default(), server: peer(server), awaited };
            batch.add(Time(0), Duration::ZERO, vec![command], Some(share), || true)
        };
        assert_eq!(add(Phase::RecordSignatures, 1, 10), NOTHING);
        assert_eq!(add(Phase::HeaderSignatures, 1, 11), NOTHING);
        assert_eq!(add(Phase::RecordSignatures, 2, 20), [[10], [11], [20]]);
        assert_eq!(add(Phase::HeaderSignatures, 2, 21), [[21]]);
    }

    #[test]
    fn other_commands_do_not_overtake_held_ones() {
        let mut batch = Batch::default();
        add(&mut batch, 1, 10, false);
        assert_eq!(batch.add(Time(5), Duration::ZERO, vec![99], None, || false), [[10], [99]]);
    }

    #[test]
    fn a_copy_is_dropped_only_while_the_first_may_still_be_applied() {
        let mut batch = Batch::default();
        add(&mut batch, 1, 10, false);
        assert_eq!(add(&mut batch, 1, 10, false), NOTHING);
        assert_eq!(batch.release(), [[10]]);
        assert_eq!(add(&mut batch, 1, 10, true), NOTHING);
        assert_eq!(add(&mut batch, 1, 10, false), [[10]]);
    }

    #[test]
    fn a_forged_command_does_not_displace_the_real_one() {
        let mut batch = Batch::default();
        add(&mut batch, 1, 66, true);
        assert_eq!(add(&mut batch, 1, 10, true), [[66], [10]]);
    }
}
