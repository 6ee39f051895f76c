//! A synthetic relay's checks of the records that it receives.

use std::sync::Arc;

use zipnet_core::checks::Strict;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::wire::broadcast::{Damage, matches_tree};
use zipnet_core::wire::message::{Record, RecordSignature};

pub(super) struct Records {
    params: RoundParams,
    /// One place for each client that can have a message.
    writers: Bitmap,
}

impl Records {
    pub(super) fn new(params: RoundParams, writers: usize) -> Self {
        Self { params, writers: Bitmap::new(u32::try_from(writers).unwrap_or(u32::MAX)).complement() }
    }

    /// A single wrong pad garbles the whole vector, which only about twice as many writers as slots could explain.
    pub(super) fn check(&self, record: Record, signatures: &[RecordSignature]) -> Result<(), String> {
        let mut signed = SignedRecord::new(Arc::new(record.clone()));
        let of_writers = Record { participants: self.writers.clone(), ..record };
        let flaw = if signed.add(signatures, &Strict).is_err() || !signed.provisional() {
            "lacks valid signatures"
        } else if !matches_tree(&self.params, &signed.record) {
            "has other messages than its tree"
        } else if Damage::of(&self.params, &of_writers) == Some(Damage::Spoiled) {
            "has noise, so the pads did not cancel"
        } else {
            return Ok(());
        };
        Err(format!("the record of round {} {flaw}", signed.record.round.0))
    }
}
