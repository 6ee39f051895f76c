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

/// A phase of a round, with the digest of its header or record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    HeaderSignatures(Digest),
    Partials(Digest),
    RecordSignatures(Digest),
}

/// One server's part in a phase that the log has not completed.
#[derive(Debug)]
pub(super) struct Share {
    phase: Phase,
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
        let (phase, server, awaited) = match command {
            Command::SignHeader(it) => {
                (Phase::HeaderSignatures(it.header), it.server, open_round(it.header, Abandonment::Unsigned)?)
            }
            Command::SubmitPartial(it) => {
                (Phase::Partials(it.header), it.server, open_round(it.header, Abandonment::MissingPartial)?)
            }
            Command::SignRecord(it) => {
                let kept = committee.records().back().filter(|kept| kept.digest == it.record)?;
                let unsigned =
                    kept.record.servers.iter().copied().filter(|server| !kept.is_signed_by(server));
                (Phase::RecordSignatures(it.record), it.server, unsigned.collect())
            }
            _ => return None,
        };
        awaited.contains(&server).then_some(Self { phase, server, awaited })
    }
}

/// The commands that a leader holds, and those of the current phase that it has seen.
#[derive(Debug, Default)]
pub(super) struct Batch {
    /// At most one command of each server of a roster.
    held: Vec<Vec<u8>>,
    /// When the held commands are released, even if some are missing.
    due: Option<Time>,
    phase: Option<Phase>,
    /// The hash of each server's first command in that phase.
    seen: BTreeMap<PeerId, blake3::Hash>,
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
        let Some(Share { phase, server, awaited }) = share else { return self.release_with(command) };
        let mut released = Vec::new();
        if self.phase.replace(phase) != Some(phase) {
            self.seen.clear();
            released = self.release();
        }
        let hash = blake3::hash(&command);
        match self.seen.get(&server) {
            Some(first) if *first == hash && (self.held.contains(&command) || has_backlog()) => {}
            Some(_) => released.extend(self.release_with(command)),
            None => {
                self.seen.insert(server, hash);
                self.held.push(command);
                self.due.get_or_insert(now.after(HOLD_MIN.saturating_add(round_trip).min(HOLD_MAX)));
                if awaited.iter().all(|server| self.seen.contains_key(server)) {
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
        assert!(
            self.held.len() <= self.seen.len(),
            "the batch holds {} commands, but would recognize duplicates of only {}",
            self.held.len(),
            self.seen.len()
        );
        assert_eq!(
            self.phase.is_some(),
            !self.seen.is_empty(),
            "the batch's phase does not match its {} remembered commands",
            self.seen.len()
        );
        assert!(!follows || self.phase.is_none(), "a follower holds a batch of commands");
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
        let share = Share { phase: Phase::Partials(Digest::default()), server: peer(server), awaited };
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
            let share = Share { phase: Phase::Partials(Digest::default()), server: peer(1), awaited };
            batch.add(Time(0), Duration::from_millis(round_trip), vec![1], Some(share), || false);
            assert_eq!(batch.deadline(), Time(0).after(Duration::from_millis(wait)));
        }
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
