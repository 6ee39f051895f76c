//! An attested server has its boot key countersign what it produces, and sends the result to the aggregator.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use super::Server;
use crate::checks::Checks;
use crate::machine::{Effect, Job, Outbox};
use crate::signatures::countersign::{Countersignatures, Exchange, Request};
use crate::types::bitmap::Bitmap;
use crate::types::id::{Digest, PeerId};
use crate::types::refused::Refused;
use crate::wire::message::Record;

/// How many countersignatures are kept for resending: two per round, for as many rounds as a client waits.
const KEPT: usize = 32;

/// Exists only in a process that has a boot key.
#[derive(Debug, Default)]
pub(super) struct Countersigning {
    /// The header and the participants of the last partial that this process began.
    unblinded: Option<(Digest, Bitmap)>,
    /// Oldest first.
    kept: VecDeque<Countersignatures>,
}

impl<C: Checks> Server<C> {
    /// Requests a countersignature, if this process has a boot key.
    pub(super) fn countersign(&self, request: Request, out: &mut Outbox) {
        if self.countersigning.is_some() {
            out.push(Effect::Work(Job::Countersign(request)));
        }
    }

    /// Remembers which participants the partial of the open round covers. The keyring only sees their keys.
    pub(super) fn note_participants(&mut self) {
        if let (Some(state), Some(open)) = (&mut self.countersigning, self.committee.open())
            && let Some(applied) = &open.aggregate
            && state.unblinded.as_ref().is_none_or(|(header, _)| *header != open.digest)
        {
            state.unblinded = Some((open.digest, applied.participants.clone()));
        }
    }

    /// Requests a record's countersignature if it names the participants of this process's partial.
    pub(super) fn countersign_record(&mut self, record: &Arc<Record>, out: &mut Outbox) {
        let unblinded = self.countersigning.as_mut().and_then(|state| state.unblinded.take());
        if unblinded.is_some_and(|(header, own)| header == record.header && own == record.participants) {
            self.countersign(Request::Record(Arc::clone(record)), out);
        }
    }

    /// Keeps a new countersignature, and sends it to the aggregator if that is linked.
    pub(super) fn countersigned(&mut self, own: Countersignatures, out: &mut Outbox) {
        out.exchange(&self.linked_aggregator(), Exchange::Signatures(own.clone()));
        let kept = &mut self.countersigning.get_or_insert_default().kept;
        kept.retain(|earlier| earlier.topic != own.topic);
        if kept.len() == KEPT {
            kept.pop_front();
        }
        kept.push_back(own);
    }

    /// Sends the aggregator the kept countersignatures that match.
    pub(super) fn resend_countersignatures(
        &self,
        is_wanted: impl Fn(&Countersignatures) -> bool,
        out: &mut Outbox,
    ) {
        for own in self.countersigning.iter().flat_map(|state| &state.kept).filter(|own| is_wanted(own)) {
            out.exchange(&self.linked_aggregator(), Exchange::Signatures(own.clone()));
        }
    }

    pub(super) fn exchanged(&self, from: PeerId, exchange: &Exchange, out: &mut Outbox) {
        match exchange {
            Exchange::Wanted(topic) if self.linked_aggregator() == Some(from) => {
                self.resend_countersignatures(|own| own.topic == *topic, out);
            }
            Exchange::Wanted(_) => out.refuse("countersignatures-wanted", Refused::NotAggregator, from),
            Exchange::Signatures(_) | Exchange::RelayWanted | Exchange::RelayOffered { .. } => {
                out.refuse(exchange.name(), Refused::WrongRole, from)
            }
        }
    }
}
