//! Decides whether an archived record of the verified chain is confirmed.
//!
//! The chain alone does not confirm it, because a server that has installed a snapshot signs on top of records that it has
//! never seen. For each operator, the current servers must have signed, or those that its history names for that round.

use std::collections::BTreeSet;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{PeerId, Round};

use super::CatchUp;
use crate::Io;
use crate::layout::history_name;

impl<I: Io, C: Checks> CatchUp<I, C> {
    /// `source` is the archive that has supplied the record.
    pub(super) async fn is_confirmed(&mut self, signed: &SignedRecord, source: usize) -> bool {
        let unsigned = signed.record.servers.iter().filter(|it| !signed.is_signed_by(it));
        let mut missing = BTreeSet::from_iter(unsigned.map(|server| (None, *server)));
        if missing.is_empty() && self.checks.enforce(Check::PinsConfirm) {
            let mut vouching = BTreeSet::new();
            for operator in operators(&self.feed.trust(|trust| trust.missing_signers(signed))) {
                vouching
                    .extend(self.history_vouches(operator, signed, source).await.then_some(Some(operator)));
            }
            // A statement may have arrived during those requests.
            missing = self.feed.trust(|trust| trust.missing_signers(signed));
            missing.retain(|(operator, _)| !vouching.contains(operator));
        }

        if missing.is_empty() {
            self.trust_current_operators().await;
            return true;
        }
        if self.former_operators_confirm(signed, &missing, source).await {
            return true;
        }

        let names = Vec::from_iter(missing.iter().map(|(_, server)| server.short())).join(", ");
        let files = Vec::from_iter(operators(&missing).into_iter().map(history_name)).join(" and ");
        let remedy = if files.is_empty() {
            String::new()
        } else {
            format!(
                ". If other servers were pinned then, an archive needs {files} with those rounds, which the \
                 operator signs with zipnet descriptor history"
            )
        };
        let log = signed.record.log.short();
        let text = format!(
            "some archived records of log {log} stay provisional: they are not signed by {names}{remedy}"
        );
        self.archives.warn("unverified", text);
        false
    }

    /// Whether any archive has a history of this operator whose servers of that time have signed. Only the record's own
    /// archive is awaited, because the history may not exist.
    pub(super) async fn history_vouches(
        &mut self,
        operator: PeerId,
        signed: &SignedRecord,
        supplier: usize,
    ) -> bool {
        let round = if self.checks.enforce(Check::TermsBounded) { signed.record.round } else { Round(1) };
        loop {
            let mut is_answered = false;
            for source in self.archives.order() {
                let Some(history) = self.archives.history(source, operator).await else { continue };
                let term = history.as_ref().and_then(|history| history.term_of(signed.record.log, round));
                if term.is_some_and(|term| term.servers.iter().all(|server| signed.is_signed_by(server))) {
                    return true;
                }
                is_answered |= source == supplier;
            }
            if is_answered || !self.retry().await {
                self.archives.give_up_history(supplier, operator);
                return false;
            }
        }
    }
}

fn operators(missing: &BTreeSet<(Option<PeerId>, PeerId)>) -> BTreeSet<PeerId> {
    missing.iter().filter_map(|(operator, _)| *operator).collect()
}
