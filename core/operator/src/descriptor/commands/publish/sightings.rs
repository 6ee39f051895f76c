//! What the command's reader has seen of the instance.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use zipnet_core::machine::Report;
use zipnet_core::types::id::LogId;
use zipnet_core::wire::message::Record;
use zipnet_link::connection::frame::Refusal;
use zipnet_link::event::Event;
use zipnet_link::host::lock;

use super::term_end::SeenRecords;
use crate::tools::Observer;

/// The reader writes it while the command reads it.
#[derive(Default)]
pub(super) struct Sightings(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    has_linked: bool,
    last_refusal: Option<Refusal>,
    /// The newest confirmed record of each log that the nodes serve.
    newest: BTreeMap<LogId, Arc<Record>>,
    records: SeenRecords,
}

impl Sightings {
    pub(super) fn observer(&self) -> Observer {
        let seen = Arc::clone(&self.0);
        Arc::new(move |event| lock(&seen).add(event))
    }

    pub(super) fn has_linked(&self) -> bool {
        lock(&self.0).has_linked
    }

    pub(super) fn last_refusal(&self) -> Option<Refusal> {
        lock(&self.0).last_refusal
    }

    pub(super) fn newest(&self) -> BTreeMap<LogId, Arc<Record>> {
        lock(&self.0).newest.clone()
    }

    pub(super) fn records<T>(&self, read: impl FnOnce(&SeenRecords) -> T) -> T {
        read(&lock(&self.0).records)
    }
}

impl Seen {
    fn add(&mut self, event: &Event) {
        match event {
            Event::Linked { .. } => self.has_linked = true,
            Event::PeerRefused { reason, .. } | Event::RefusedByPeer { reason, .. } => {
                self.last_refusal = Some(*reason);
            }
            Event::Core(Report::RecordSeen { record, digest, confirmed, .. }) => {
                self.records.add(record, *digest, *confirmed);
                if *confirmed {
                    self.newest.insert(record.log, Arc::clone(record));
                }
            }
            _ => {}
        }
    }
}
