//! Finds the envelopes whose pads did not cancel in a round, to explain a violation.
//!
//! Pads make vectors random, so the first bytes of an aggregate are the XOR of those of only one set of envelopes.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::wire::message::Aggregate;

/// The first bytes of a vector or a pad.
type Head = [u8; Mixed::HEAD];

/// The vectors that were made under one header.
#[derive(Debug, Default)]
pub(super) struct Pads {
    /// By client: its envelope, and the XOR of its pads.
    envelopes: BTreeMap<PeerId, (Head, Head)>,
    /// By aggregate, then by client and server: the pad in that server's partial.
    partials: LiteMap<Digest, BTreeMap<PeerId, BTreeMap<PeerId, Head>>>,
    aggregates: LiteMap<Digest, Head>,
}

impl Pads {
    pub(super) fn mixed(&mut self, mixed: &Mixed<'_>) {
        match mixed.what {
            Mixture::Envelope { .. } => {
                let pads = mixed.pads.iter().map(|(_, pad)| *pad).fold(Head::default(), xor);
                self.envelopes.entry(mixed.peer).or_insert((head(mixed.body), pads));
            }
            Mixture::Partial { aggregate } => {
                let clients = self.partials.entry(aggregate).or_default();
                for (client, pad) in mixed.pads {
                    clients.entry(*client).or_default().insert(mixed.peer, *pad);
                }
            }
        }
    }

    pub(super) fn folded(&mut self, aggregate: &Aggregate) {
        self.aggregates.insert(aggregate.digest(), head(&aggregate.body));
    }

    /// Whether the partials for an aggregate remove this client's pads. `None` if no partial was observed.
    pub(super) fn includes(&self, aggregate: &Digest, client: &PeerId) -> Option<bool> {
        self.partials.get(aggregate).map(|clients| clients.contains_key(client))
    }

    /// A sentence for each envelope whose pads did not cancel in the record of this aggregate.
    pub(super) fn uncancelled(&self, aggregate: &Digest) -> Vec<String> {
        let Some(removed) = self.partials.get(aggregate) else { return Vec::new() };
        let folded = self.aggregates.get(aggregate).map(|sum| self.summands(*sum));
        let is_folded = |client| folded.as_ref()?.as_ref().map(|clients| clients.contains(client));
        let envelopes = self.envelopes.iter().filter_map(|(client, (_, pads))| {
            let removed = removed.get(client).map(|pads| pads.values().copied().fold(Head::default(), xor));
            let why = match (is_folded(client), removed) {
                (Some(true), None) => "it is in the aggregate, but in no partial",
                (Some(false), Some(_)) => "the aggregate lacks it, or holds it twice",
                (_, Some(removed)) if removed != *pads => "the partials have other pads for it",
                _ => return None,
            };
            Some(format!("the pads of the envelope of {} did not cancel: {why}", client.short()))
        });
        let no_sum = (folded == Some(None)).then(|| "the aggregate is no sum of envelopes".to_owned());
        envelopes.chain(no_sum).collect()
    }

    /// The clients whose envelopes add up to `sum`, by Gaussian elimination.
    fn summands(&self, sum: Head) -> Option<BTreeSet<PeerId>> {
        type Row = (Head, BTreeSet<PeerId>);
        let reduce = |basis: &[Row], mut row: Row| {
            for (vector, clients) in basis {
                if xor(row.0, *vector) < row.0 {
                    row = (xor(row.0, *vector), &row.1 ^ clients);
                }
            }
            row
        };
        let mut basis = Vec::new();
        for (client, (envelope, _)) in &self.envelopes {
            basis.push(reduce(&basis, (*envelope, [*client].into())));
        }
        let (rest, clients) = reduce(&basis, (sum, BTreeSet::new()));
        (rest == Head::default()).then_some(clients)
    }
}

fn head(vector: &[u8]) -> Head {
    core::array::from_fn(|at| vector.get(at).copied().unwrap_or_default())
}

fn xor(one: Head, other: Head) -> Head {
    core::array::from_fn(|at| one[at] ^ other[at])
}
