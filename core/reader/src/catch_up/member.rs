//! What a member's catch-up does beyond that of other readers.
//!
//! A newcomer begins with the oldest record. A member whose operators have changed relies on the former ones for the
//! rounds that it has missed, with two bounds from the current ones. A record must be an ancestor of one that they have
//! signed or declared, and must precede the first one that they confirm to this member.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::archive::Start;
use zipnet_core::checks::Checks;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, PeerId, Round};

use super::{CatchUp, Cursor, OpenGap};
use crate::trust::Trust;
use crate::{Delivered, Io, Item};

/// The servers that each operator names.
pub(crate) type OperatorPins = BTreeMap<PeerId, BTreeSet<PeerId>>;

/// What a member's [conversation](crate::conversation::Conversation::start) tells its catch-up.
#[derive(Clone, Debug, Default)]
pub struct MemberStart {
    pub(crate) is_newcomer: bool,
    /// The operators under which it has last confirmed a record.
    pub(crate) trusted: OperatorPins,
    /// Those of its list, oldest first.
    pub(crate) gaps: Vec<OpenGap>,
}

/// What only a member's catch-up reports.
#[derive(Clone, Debug)]
pub enum Notice {
    /// A newcomer begins here.
    StartsAt {
        /// The oldest log.
        log: LogId,
        /// Its oldest round.
        round: Round,
    },
    /// A newcomer could not ask every archive for older records.
    StartUnknown,
    /// These operators confirm the next record, so no earlier ones count from here on.
    Trusts(OperatorPins),
    /// Nothing proves that the log which the member leaves has no further records.
    EndUndeclared {
        /// That log.
        log: LogId,
        /// The round after its last confirmed record.
        from: Round,
    },
    /// The operators name an ended log that the member has not read, and whose place no archive knows.
    LogUnread,
    /// The gap that the next item reports will be tried again.
    GapOpened(OpenGap),
    /// A record of such a gap. Those of one attempt come in their order.
    Recovered(Box<Delivered>),
    /// An attempt has delivered all that it could get of a gap.
    GapTried {
        /// The gap so far.
        gap: OpenGap,
        /// The parts of it that are still missing.
        remaining: Vec<OpenGap>,
    },
}

impl<I: Io, C: Checks> CatchUp<I, C> {
    /// The catch-up of a member, [with previews](Self::with_previews) and [notices](Notice).
    #[must_use]
    pub fn for_member(mut self, start: MemberStart) -> Self {
        start.gaps.iter().for_each(|gap| self.recovery.add(*gap));
        self.member = Some(start);
        self.with_previews()
    }

    pub(super) fn is_newcomer(&self) -> bool {
        self.member.as_ref().is_some_and(|member| member.is_newcomer)
    }

    /// Starts at the oldest record of the archives, or else at this live one.
    pub(super) async fn start_at_oldest(&mut self, live: LogId, first_live: Round) {
        self.archives.may_be_absent = true;
        let oldest = loop {
            let oldest = self.oldest_listed().await;
            if oldest.is_some() || !self.archives.is_any_down() || !self.retry().await {
                break oldest;
            }
        };
        self.archives.may_be_absent = false;
        if self.archives.is_any_down() {
            self.notify(Notice::StartUnknown).await;
        }

        let is_earlier = |(log, round): &(LogId, Round)| *log != live || *round < first_live;
        let (log, round) = oldest.filter(is_earlier).unwrap_or((live, first_live));
        self.cursors = BTreeMap::from([(log, Cursor::new(Start::From(round)))]);
        self.log = Some(log);
        self.notify(Notice::StartsAt { log, round }).await;
    }

    /// Whether the member's former operators confirm a record of the verified chain, which lacks these signers.
    pub(super) async fn former_operators_confirm(
        &mut self,
        signed: &SignedRecord,
        missing: &BTreeSet<(Option<PeerId>, PeerId)>,
        source: usize,
    ) -> bool {
        let former = self.member.as_ref().map(|member| member.trusted.clone()).unwrap_or_default();
        let has_entered = |operator: PeerId| !former.contains_key(&operator);
        if former.values().all(BTreeSet::is_empty)
            || !missing.iter().all(|(operator, _)| operator.is_some_and(has_entered))
        {
            return false;
        }

        // The operators who stay are not among the missing ones, so they have signed.
        let current = self.feed.trust(Trust::by_operator);
        for (operator, servers) in former {
            let has_signed =
                current.contains_key(&operator) || servers.iter().all(|it| signed.is_signed_by(it));
            if !has_signed && !self.history_vouches(operator, signed, source).await {
                return false;
            }
        }
        true
    }

    /// The current operators confirm the record that is about to be delivered.
    pub(super) async fn trust_current_operators(&mut self) {
        let Some(member) = &mut self.member else { return };
        let current = self.feed.trust(Trust::by_operator);
        if member.trusted != current {
            member.trusted.clone_from(&current);
            self.notify(Notice::Trusts(current)).await;
        }
    }

    pub(super) async fn notify(&mut self, notice: Notice) {
        if self.member.is_some() {
            self.archives.io.deliver(Item::Notice(notice)).await;
        }
    }
}
