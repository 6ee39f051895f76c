//! Selects the authentic records in another aggregator's file, by the same two rules as a reader's catch-up.

use std::collections::BTreeSet;
use std::io;

use zipnet_core::archive::Entry;
use zipnet_core::checks::Strict;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_link::control::WantedFile;

use crate::Catalog;

/// The records that the archive lacks, and that either all `servers` have signed, or an authentic record descends from.
pub(super) fn new_records(
    catalog: &Catalog,
    wanted: &WantedFile,
    bytes: Vec<u8>,
    servers: &[PeerId],
) -> io::Result<Vec<Entry>> {
    let WantedFile { log, number, params, .. } = *wanted;
    let offered = catalog.file_size().parse(bytes, log, number, &params);

    let mut own = catalog.read(log, number)?.0.entries().to_vec();
    if let Some(next) = catalog.numbers(log).into_iter().find(|other| *other > number) {
        own.extend_from_slice(catalog.read(log, next)?.0.entries());
    }
    let confirmed = BTreeSet::from_iter(own.iter().filter(|entry| entry.confirmed).map(|entry| entry.digest));
    let mut ancestors = ancestors(&own);

    let mut accepted = Vec::new();
    for entry in offered.entries().iter().rev().filter(|entry| !confirmed.contains(&entry.digest)) {
        let is_authentic = if ancestors.contains(&entry.digest) {
            entry.open(&params, &Strict).is_ok()
        } else {
            !servers.is_empty() && matches!(entry.open_confirmed(servers, &params, &Strict), Ok(Some(_)))
        };
        if is_authentic {
            ancestors.insert(entry.previous);
            accepted.push(entry.clone());
        }
    }
    Ok(accepted)
}

/// The records that the confirmed ones among these descend from, as far as these show.
fn ancestors(entries: &[Entry]) -> BTreeSet<Digest> {
    let mut ancestors = BTreeSet::new();
    for entry in entries.iter().rev() {
        if entry.confirmed || ancestors.contains(&entry.digest) {
            ancestors.insert(entry.previous);
        }
    }
    ancestors
}
