//! Which aggregators of the logs are relays, and in which order the others folded rounds.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_facts::Fact;

use super::{Process, told};

pub(super) struct Folding {
    pub(super) relays: BTreeSet<PeerId>,
    /// The aggregators that rounds name, in the order of their first rounds.
    pub(super) used: Vec<PeerId>,
}

impl Folding {
    /// `facts` are those of all processes, in the order of time.
    pub(super) fn of(processes: &[Process], facts: &[(i64, &Fact)]) -> Self {
        let forwards =
            |process: &&Process| told(process).any(|(_, it)| matches!(it, Fact::SumForwarded { .. }));
        let mut relays: BTreeSet<_> = processes.iter().filter(forwards).map(|it| it.header.node).collect();
        let (mut used, mut seen) = (Vec::new(), BTreeSet::new());
        for (_, fact) in facts {
            match fact {
                Fact::RelayDelegated { relay, .. } | Fact::SumFolded { relay, .. } => relays.extend([*relay]),
                Fact::RoundOpened { aggregator, .. } if seen.insert(*aggregator) => used.push(*aggregator),
                _ => {}
            }
        }
        relays.retain(|relay| !seen.contains(relay));
        Self { relays, used }
    }

    /// The names of the relays among the scenario's aggregators, and those of the others with the first one in use
    /// first.
    pub(super) fn names(&self, aggregators: &[Option<PeerId>]) -> (Vec<String>, Vec<String>) {
        let numbered = aggregators.iter().copied().zip(1_usize..);
        let (relays, mut others): (Vec<_>, Vec<_>) =
            numbered.partition(|(peer, _)| peer.is_some_and(|peer| self.relays.contains(&peer)));
        others.sort_by_key(|(peer, _)| {
            self.used.iter().position(|used| Some(*used) == *peer).unwrap_or(usize::MAX)
        });
        let names = |all: Vec<(_, usize)>| {
            all.into_iter().map(|(_, number)| format!("aggregator-{number}")).collect()
        };
        (names(relays), names(others))
    }
}
