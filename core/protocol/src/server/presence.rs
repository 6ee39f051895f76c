//! Distinguishes the events in which this process takes part from log history that it only replays.

use crate::committee::Transition;
use crate::types::id::Round;
use crate::types::time::Time;
use crate::wire::message::Record;

#[derive(Debug, Default)]
pub(super) struct Presence {
    /// This process's registration was applied, and no peer's snapshot was installed since. Earlier entries may be
    /// history.
    present: bool,
    /// The open round was opened while this process took part, or by it.
    round_is_news: bool,
    /// See [`Server::followed`](super::Server::followed). No record up to this round is signed.
    followed: Option<Round>,
    /// How many rounds were finalized while this process took part.
    rounds: u64,
    /// The last of them, with its number of participants and the time when it was applied.
    newest: Option<(Round, u32, Time)>,
}

impl Presence {
    pub(super) fn is_present(&self) -> bool {
        self.present
    }

    pub(super) fn followed(&self) -> Option<Round> {
        self.followed
    }

    pub(super) fn follow(&mut self, followed: Option<Round>) {
        self.followed = followed;
    }

    /// This process's registration is applied. Rounds before a store's first registration may be those of an earlier
    /// store.
    pub(super) fn registered(&mut self, opened: Round) {
        self.present = true;
        self.followed.get_or_insert(opened);
    }

    /// A peer's snapshot has replaced the state, up to the round `opened`.
    pub(super) fn installed(&mut self, opened: Round) {
        (self.present, self.round_is_news) = (false, false);
        self.followed = self.followed.map(|followed| followed.max(opened));
    }

    /// Whether a transition happens while this process takes part; for those of a round, whether its opening did. The
    /// identity cannot decide that, because a server that has lost its disk replays its own earlier rounds.
    pub(super) fn is_news(&mut self, transition: &Transition, is_own: bool) -> bool {
        if matches!(transition, Transition::RoundOpened { .. }) {
            self.round_is_news = self.present || is_own;
        }
        let is_of_round = matches!(
            transition,
            Transition::HeaderLive { .. }
                | Transition::AggregateApplied { .. }
                | Transition::PartialApplied { .. }
                | Transition::RoundFinalized { .. }
                | Transition::RoundAbandoned { .. }
        );
        if is_of_round { self.round_is_news } else { self.present || is_own }
    }

    pub(super) fn count_round(&mut self, record: &Record, now: Time) {
        self.rounds = self.rounds.saturating_add(1);
        self.newest = Some((record.round, record.participants.count_ones(), now));
    }

    pub(super) fn rounds(&self) -> (u64, Option<(Round, u32, Time)>) {
        (self.rounds, self.newest)
    }

    /// `finalized` is the last opened round, if it has a record.
    pub(super) fn check_state(&self, finalized: Option<Round>) {
        let counted = self.newest.map(|(round, ..)| round);
        assert!(
            !self.round_is_news || finalized.is_none() || counted == finalized,
            "the last counted round {counted:?} is not the finalized round {finalized:?}"
        );
    }

    pub(super) fn check(&self) {
        assert!(
            !self.present || self.followed.is_some(),
            "the server counts as present, but its last followed round is unknown"
        );
        assert_eq!(
            self.rounds == 0,
            self.newest.is_none(),
            "the count of {} rounds disagrees with whether there is a newest round",
            self.rounds
        );
    }

    #[cfg(test)]
    pub(super) fn corrupt_count(&mut self) {
        self.rounds = 1;
    }
}
