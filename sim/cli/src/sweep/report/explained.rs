//! Decides how much is said about a failed run, so that each cluster is explained once.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_reports::cluster::Alike;
use zipnet_reports::report::leftovers;
use zipnet_reports_format::RunResult;

/// The most variations of one cluster that are printed for a scenario.
const VARIATIONS_MAX: usize = 3;

/// What a failed run adds to those that were printed before it.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Novelty {
    /// It is the first of its cluster.
    Cluster,
    /// Its cluster was explained with the run that is named. But it is the first in its scenario, or another rule
    /// fails, or other things are left behind. Its cause may thus be another.
    Variation { of: String },
    /// Nothing but its seed.
    Seed,
}

/// The failures that were printed.
#[derive(Debug, Default)]
pub(super) struct Explained {
    /// The name of the first run of each cluster.
    clusters: BTreeMap<Alike, String>,
    /// By task and cluster.
    variations: BTreeMap<(usize, Alike), BTreeSet<Variation>>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Variation {
    rule: String,
    leftovers: Vec<String>,
}

impl Explained {
    /// Notes a failed run of a task. Later runs of its cluster refer to it as `name`.
    pub(super) fn add(&mut self, task: usize, name: &str, result: &RunResult) -> Novelty {
        let Some(alike) = Alike::of(result) else { return Novelty::Cluster };
        let Some(failure) = &result.failure else { return Novelty::Cluster };
        let variation =
            Variation { rule: failure.class.rule.clone(), leftovers: leftovers(failure).cloned().collect() };
        let known = self.variations.entry((task, alike.clone())).or_default();
        if known.len() == VARIATIONS_MAX || !known.insert(variation) {
            return Novelty::Seed;
        }

        if let Some(first) = self.clusters.get(&alike) {
            return Novelty::Variation { of: first.clone() };
        }
        self.clusters.insert(alike, name.to_owned());
        Novelty::Cluster
    }
}

#[cfg(test)]
mod tests {
    use zipnet_reports_format::NOTHING_LEFT_BEHIND;

    use super::*;
    use crate::sweep::tests::failed;

    #[test]
    fn only_another_scenario_or_leftover_adds_to_a_cluster() {
        let leaving = |kind: &str| {
            let mut result = failed(0, NOTHING_LEFT_BEHIND);
            result.failure.as_mut().unwrap().class.causes = [kind.to_owned()].into();
            result
        };
        let variation = || Novelty::Variation { of: "first".to_owned() };
        let mut explained = Explained::default();
        assert_eq!(explained.add(0, "first", &leaving("partition")), Novelty::Cluster);
        assert_eq!(explained.add(0, "", &leaving("partition")), Novelty::Seed);
        assert_eq!(explained.add(0, "", &leaving("stopped-node")), variation());
        assert_eq!(explained.add(1, "", &leaving("partition")), variation());
        assert_eq!(explained.add(1, "", &failed(0, "agreement")), Novelty::Cluster);
    }
}
