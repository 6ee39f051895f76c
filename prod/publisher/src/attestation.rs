//! Explains attestation refusals. On the wire they have no details.

use std::collections::BTreeSet;
use std::sync::Mutex;

use zipnet_core::types::id::PeerId;
use zipnet_link::config::{Config as NodeConfig, Part};
use zipnet_link::connection::frame::Refusal;
use zipnet_link::event::Event;
use zipnet_link::host::lock;

use crate::warning::Warning;

/// For an error that does not know what this node presented.
pub(crate) const REMEDY: &str = "attestation evidence is missing or not accepted; if the instance gates its clients, \
    run in an admitted TDX image with ZIPNET_ATTESTATION=tdx, or, to read, ask its operators to set \
    ZIPNET_GATED_READERS=false";

const NO_EVIDENCE_TO_PUBLISH: &str = "this publisher presents no attestation evidence; run it in an admitted TDX \
    image with ZIPNET_ATTESTATION=tdx";
const NO_EVIDENCE_TO_READ: &str = "this reader presents no attestation evidence; run it in an admitted TDX image \
    with ZIPNET_ATTESTATION=tdx, or ask the operators to set ZIPNET_GATED_READERS=false";
const NOT_ACCEPTED: &str = "this program has no quote yet, or its quote is not accepted; check that the peer's \
    manifest admits this image and that its collateral covers this machine";

/// Follows the attestation refusals of one node.
#[derive(Debug)]
pub(crate) struct Refusals {
    /// Why a peer would refuse this node.
    cause: &'static str,
    /// The peer that refused this node last, unless it has accepted it since.
    refused_by: Mutex<Option<PeerId>>,
    /// The reasons that were reported. Refusals repeat every few seconds.
    reported: Mutex<BTreeSet<&'static str>>,
}

impl Refusals {
    pub(crate) fn new(config: &NodeConfig) -> Self {
        let cause = match config.part {
            _ if config.wanted.quotes => NOT_ACCEPTED,
            Part::Reader(_) => NO_EVIDENCE_TO_READ,
            _ => NO_EVIDENCE_TO_PUBLISH,
        };
        Self { cause, refused_by: Mutex::default(), reported: Mutex::default() }
    }

    /// Returns a warning for the first refusal with each reason, in either direction.
    pub(crate) fn observe(&self, event: &Event) -> Option<Warning> {
        let (reason, text) = match event {
            Event::RefusedByPeer { peer, reason: Refusal::Attestation } => {
                *lock(&self.refused_by) = Some(*peer);
                (self.cause, format!("refused by {} (attestation): {}", peer.short(), self.cause))
            }
            Event::EvidenceRejected { peer, rejection } => {
                (rejection.reason, format!("the evidence of server {} is refused: {rejection}", peer.short()))
            }
            Event::Linked { peer, .. } => {
                lock(&self.refused_by).take_if(|last| last == peer);
                return None;
            }
            _ => return None,
        };
        lock(&self.reported).insert(reason).then(|| Warning::new("refused", text))
    }

    pub(crate) fn refused_by(&self) -> Option<PeerId> {
        *lock(&self.refused_by)
    }
}
