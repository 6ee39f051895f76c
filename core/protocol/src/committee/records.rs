//! Records: the results of finalized rounds, and the servers' signatures on them.
//!
//! Each record contains the digest of its predecessor and a hash chain over the log's commands since then, so a
//! signature on a record commits the server to the whole history.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::slice;

use super::{Committee, Transition};
use crate::checks::{Check, Checks};
use crate::signatures::signed::SignedRecord;
use crate::types::id::Digest;
use crate::types::refused::Refused;
use crate::wire::broadcast::Contents;
use crate::wire::message::{Previous, Record, RecordSignature};

/// How many finalized records are kept, for late readers and late signatures.
pub const RECORDS_KEPT: usize = 8;

const _: () = assert!(RECORDS_KEPT > 1, "a record can still be signed when the next one is made");

impl<C: Checks> Committee<C> {
    /// The history that the next header must name: the newest record and the state digest after it.
    #[must_use]
    pub fn previous(&self) -> Previous {
        self.state.previous
    }

    /// The newest finalized records, oldest first.
    #[must_use]
    pub fn records(&self) -> &VecDeque<SignedRecord> {
        &self.state.records
    }

    /// Turns the open round, whose partials have stripped the pads, into a record.
    pub(super) fn finalize(&mut self, index: u64, transitions: &mut Vec<Transition>) {
        let mut open = self.state.open.take().expect("a round is finalized, but none is open");
        let applied = open.aggregate.take().expect("a round is finalized without an aggregate");
        let params = open.header.params;
        let broadcast = match params.code() {
            Some(code) => self.decode(&code, &open, &applied),
            None => applied.body,
        };
        let contents = Contents::read(&params, &open.digest, &broadcast)
            .expect("the finalized broadcast does not match the round parameters");
        let previous = if self.checks.enforce(Check::ChainRecords) {
            self.state.previous.record
        } else {
            Digest::default()
        };
        let mut servers: Vec<_> = open.header.roster().collect();
        // `servers` and `partials` are both in peer id order, so their entries correspond.
        let partials = open.partials.values().copied().collect();
        if !self.checks.enforce(Check::CanonicalRecord) {
            servers.reverse();
        }
        let record = Arc::new(Record {
            log: open.header.log,
            round: open.header.round,
            header: open.digest,
            participants: applied.participants,
            servers,
            messages: contents.tree(),
            broadcast,
            previous,
            aggregate: applied.digest,
            partials,
            index,
            chain: self.state.chain,
        });
        let kept = SignedRecord::new(Arc::clone(&record));
        let digest = kept.digest;
        self.state.chain = digest;
        if self.state.records.len() == RECORDS_KEPT {
            self.state.records.pop_front();
        }
        self.state.records.push_back(kept);
        self.state.previous = Previous { round: record.round, record: digest, state: Digest::default() };
        self.state.previous.state = self.digest();
        transitions.push(Transition::RoundFinalized {
            index,
            record,
            digest,
            signed: open.signatures.into_keys().collect(),
            partials: open.partials.into_keys().collect(),
            rostered: false,
        });
    }

    pub(super) fn sign_record(
        &mut self,
        signature: &RecordSignature,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        self.require_log(signature.log)?;
        let kept = self.state.records.iter_mut().find(|kept| kept.digest == signature.record);
        let kept = kept.ok_or(Refused::UnknownRecord)?;
        if kept.record.round != signature.round {
            return Err(Refused::WrongRound);
        }
        if !kept.record.servers.contains(&signature.server) {
            return Err(Refused::NotInRoster);
        }
        if kept.is_signed_by(&signature.server) {
            return Err(Refused::Duplicate);
        }
        kept.add(slice::from_ref(signature), &self.checks)?;
        if kept.confirmed() {
            transitions
                .push(Transition::RecordConfirmed { round: signature.round, record: signature.record });
        }
        Ok(())
    }
}
