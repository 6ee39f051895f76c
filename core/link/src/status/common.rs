//! The part of a node's status that all roles have. The endpoint supplies most of it.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::attestation::{Clearance, Rejection};
use zipnet_core::types::id::PeerId;

use super::Diagnostic;
use super::round::Progress;
use crate::connection::offer::OfferView;
use crate::connection::route::Path;

/// What a node of any role knows about itself and its links.
#[derive(Clone, Debug, Default)]
pub struct CommonView {
    /// The instance's name.
    pub instance: String,
    /// The instance's round parameters.
    pub params: RoundParams,
    /// This node's peer id.
    pub me: PeerId,
    /// How often this node announces itself.
    pub announce_interval: Duration,
    /// Whether rounds finish in time.
    pub progress: Progress,
    /// The aggregator in use, as far as this node knows.
    pub aggregator: Option<PeerId>,
    /// Whether the link with the aggregator is too recent for any of its messages to be late.
    pub aggregator_just_linked: bool,
    /// Whether this node was frozen or suspended so recently that its peers may not have reached it again.
    pub is_resuming: bool,
    /// How much older than it seems the last round may be, because this node was frozen or has only caught up on it.
    /// [`Duration::MAX`] stands for an unknown age.
    pub hidden_round_age: Duration,
    /// See [`Config::is_test`](crate::config::Config::is_test).
    pub is_test: bool,
    /// This node's attestation results for itself, then for servers.
    pub evidence: Vec<(PeerId, Result<Clearance, Rejection>)>,
    /// The peers that reject this node's attestation evidence.
    pub evidence_rejected_by: BTreeSet<PeerId>,
    /// The peers that refuse this node and claim the aggregator's role in their hello.
    pub refusing_aggregators: BTreeSet<PeerId>,
    /// The servers that refuse this node because it is not on their allow-lists.
    pub unlisted_by: BTreeSet<PeerId>,
    /// The peers whose operators have applied another description.
    pub offers: OfferView,
    /// The path of a client's link with its aggregator or relay. A reader's may be with a server.
    pub path: Option<Path>,
    /// The notes on its ports, its proxy and its connection limits.
    pub link_notes: Vec<Diagnostic>,
    /// Warnings that are already worded.
    pub warnings: Vec<String>,
}
