//! Checks that the logs of the relays are complete.
//!
//! A relay links with no server, so its log has no witness. The aggregator's log shows which sums the relay must have
//! logged.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{PeerId, Round};
use zipnet_facts::Fact;

use super::files::Files;
use super::scenario::UNWRITTEN_MICROS;

/// The relays that the logs mention.
#[derive(Default)]
pub(super) struct Relays(BTreeMap<PeerId, Relay>);

#[derive(Default)]
struct Relay {
    /// The first round whose sum it has logged.
    first: Option<Round>,
    /// Sums that it has logged, and that no aggregator has folded so far.
    forwarded: BTreeSet<Round>,
    /// Folded sums that it has not logged so far, each with its number among the folds and its time.
    unlogged: BTreeMap<Round, (u64, i64)>,
    folds: u64,
}

impl Relays {
    pub(super) fn see(&mut self, time: i64, node: PeerId, fact: &Fact) {
        match fact {
            Fact::SumForwarded { round, .. } => {
                let relay = self.0.entry(node).or_default();
                relay.first.get_or_insert(*round);
                if relay.unlogged.remove(round).is_none() {
                    relay.forwarded.insert(*round);
                }
            }
            Fact::SumFolded { relay, round, .. } => {
                let relay = self.0.entry(*relay).or_default();
                relay.folds += 1;
                if !relay.forwarded.remove(round) {
                    relay.unlogged.insert(*round, (relay.folds, time));
                }
            }
            _ => {}
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = PeerId> {
        self.0.keys().copied()
    }

    /// A sentence for each relay whose log is here, but lacks more sums than a killed process can lose.
    pub(super) fn incomplete(&self, files: &Files<'_>) -> Vec<String> {
        let lacking = self.0.iter().filter_map(|(peer, relay)| {
            // Nodes delete their oldest files.
            let is_pruned = files.all().find(|file| file.header.node == *peer)?.header.file > 0;
            let since = relay.first.filter(|_| is_pruned).unwrap_or_default();
            let unlogged = Vec::from_iter(relay.unlogged.range(since..));
            let mut stretches = unlogged.chunk_by(|(_, (fold, _)), (_, (next, _))| fold + 1 == *next);
            stretches.find_map(|stretch| {
                let ((first, (_, from)), (last, (_, to))) = (stretch.first()?, stretch.last()?);
                (relay.first.is_none() || to.saturating_sub(*from) > UNWRITTEN_MICROS)
                    .then(|| format!("the log of relay {} lacks its sums of {first} to {last}", peer.short()))
            })
        });
        lacking.collect()
    }
}
