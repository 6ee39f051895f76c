//! A relay's status: the aggregators that it may work for, and the clients that it serves.

use std::collections::BTreeSet;

use zipnet_core::types::id::{LogId, PeerId};

use super::common::CommonView;
use super::round::RecordView;

/// What a relay knows about its aggregators and clients.
#[derive(Clone, Debug, Default)]
pub struct RelayView {
    /// The part that all roles have.
    pub common: CommonView,
    /// The aggregators of `ZIPNET_RELAY_OF`.
    pub aggregators: Vec<PeerId>,
    /// The linked aggregators that have not accepted this relay.
    pub unaccepted_by: Vec<PeerId>,
    /// The number of clients that this relay serves.
    pub served_clients: usize,
    /// The number of clients in the registry.
    pub registered_clients: u32,
    /// The log that this relay serves.
    pub log: Option<LogId>,
    /// The newest finalized rounds, oldest first.
    pub records: Vec<RecordView>,
    /// The known peers that have a client allow-list, if this relay has none.
    pub with_client_list: BTreeSet<PeerId>,
}
