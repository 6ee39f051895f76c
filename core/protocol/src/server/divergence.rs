//! Detects that this server's replicated state has diverged from the leader's.
//!
//! A leader builds a header from a prefix of the log, so a committed opening may be stale. If the states agree,
//! however, it is never ahead of this server, and never names another history for the same round.

use crate::checks::Checks;
use crate::committee::Committee;
use crate::types::id::{Digest, PeerId, Round};
use crate::wire::message::{Header, Record};

/// How many openings must contradict this server's state. A single one may be the leader's own mistake.
const CONTRADICTIONS_MIN: u32 = 2;

/// The committed openings that have contradicted this server's state since it last agreed with another server.
#[derive(Debug, Default)]
pub(super) struct Divergence {
    contradictions: u32,
    /// The round that the first of them named.
    first: Round,
    /// The last header since then that had this server's history and listed another server. If its round is finalized,
    /// that server has the same history.
    agreeing: Option<Digest>,
}

impl Divergence {
    /// Compares a committed opening with the state before it is applied.
    pub(super) fn compare<C: Checks>(&mut self, committee: &Committee<C>, header: &Header, me: &PeerId) {
        if committee.log() != Some(header.log) {
            return;
        }
        let own = committee.previous();
        let has_other_past = header.previous.round >= own.round && header.previous != own;
        if has_other_past || header.round > committee.opened().next() {
            if self.contradictions == 0 {
                self.first = header.round;
            }
            self.contradictions = self.contradictions.saturating_add(1);
        } else if self.contradictions > 0
            && (header.round, header.previous) == (committee.opened().next(), own)
            && header.roster().any(|server| server != *me)
        {
            self.agreeing = Some(header.digest());
        }
    }

    pub(super) fn finalized(&mut self, record: &Record) {
        if self.agreeing == Some(record.header) {
            *self = Self::default();
        }
    }

    pub(super) fn check_state(&self) {
        let is_blank = (self.first, self.agreeing) == (Round::default(), None);
        assert!(self.contradictions > 0 || is_blank, "a divergence is tracked without a contradiction");
    }

    /// The round that first showed the divergence, if there is one.
    pub(super) fn since(&self) -> Option<Round> {
        (self.contradictions >= CONTRADICTIONS_MIN).then_some(self.first)
    }
}
