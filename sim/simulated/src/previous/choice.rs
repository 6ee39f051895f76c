//! Decides which release each process runs.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::random::Random;

/// Which releases the nodes of a run have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Releases {
    /// Nodes start on the previous release, and `upgrade` installs this one.
    Upgrade,
    /// Nodes start on this release, and `upgrade` installs the previous one.
    Rollback,
    /// The seed draws the release at every start, except that `upgrade` installs the other one.
    Mixed,
    /// All nodes run the previous release, which shows whether a failure is its own.
    Previous,
}

/// The release of each machine. A `bool` is true for the previous one.
#[derive(Debug)]
pub(crate) struct Installed {
    releases: Releases,
    random: Random,
    /// The nodes that cannot run the previous release, with the reason.
    kept: BTreeMap<NodeId, &'static str>,
    /// What an `upgrade` has installed.
    next: BTreeMap<NodeId, bool>,
    /// What the latest process of each node ran.
    last: BTreeMap<NodeId, bool>,
    /// How many processes ran this release, and the previous one.
    pub(crate) processes: [u64; 2],
}

impl Installed {
    pub(crate) const fn new(
        releases: Releases,
        kept: BTreeMap<NodeId, &'static str>,
        random: Random,
    ) -> Self {
        Self { releases, random, kept, next: BTreeMap::new(), last: BTreeMap::new(), processes: [0; 2] }
    }

    /// Whether a new process runs the previous release.
    pub(crate) fn start(&mut self, node: NodeId) -> bool {
        let is_previous = !self.kept.contains_key(&node)
            && match self.releases {
                Releases::Mixed => self.next.remove(&node).unwrap_or_else(|| self.random.permille(500)),
                Releases::Upgrade | Releases::Rollback | Releases::Previous => self.installed(node),
            };
        self.last.insert(node, is_previous);
        self.processes[usize::from(is_previous)] += 1;
        is_previous
    }

    /// Carries out an `upgrade`, which may restore the `original` binary. Returns whether the release changes.
    pub(crate) fn upgrade(&mut self, node: NodeId, is_original: bool) -> bool {
        let before = self.installed(node);
        let after = match self.releases {
            _ if self.kept.contains_key(&node) => return false,
            Releases::Upgrade => is_original,
            Releases::Rollback => !is_original,
            Releases::Mixed => !before,
            Releases::Previous => true,
        };
        self.next.insert(node, after);
        after != before
    }

    /// Why some nodes that have started could not run the previous release.
    pub(crate) fn reasons(&self) -> BTreeSet<&'static str> {
        self.last.keys().filter_map(|node| self.kept.get(node).copied()).collect()
    }

    fn installed(&self, node: NodeId) -> bool {
        let unless_upgraded = match self.releases {
            Releases::Upgrade | Releases::Previous => true,
            Releases::Rollback => false,
            Releases::Mixed => self.last.get(&node) == Some(&true),
        };
        self.next.get(&node).copied().unwrap_or(unless_upgraded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn installed(releases: Releases) -> Installed {
        Installed::new(releases, [(8, "readers"), (9, "never started")].into(), Random::new(0))
    }

    #[test]
    fn an_upgrade_switches_the_release_in_either_direction() {
        for (releases, first) in [(Releases::Upgrade, true), (Releases::Rollback, false)] {
            let mut installed = installed(releases);
            assert_eq!(installed.start(0), first);
            assert!(installed.upgrade(0, false));
            assert_eq!([0, 0, 1].map(|node| installed.start(node)), [!first, !first, first]);
            assert!(!installed.upgrade(0, false), "there is no third release");
            assert!(installed.upgrade(0, true));
            assert_eq!(installed.start(0), first);
        }
    }

    #[test]
    fn a_mixed_run_draws_every_start_except_after_an_upgrade() {
        let (mut installed, mut pairs) = (installed(Releases::Mixed), BTreeSet::new());
        for _ in 0..50 {
            let pair = [installed.start(0), installed.start(0)];
            pairs.insert(pair);
            assert!(installed.upgrade(0, false));
            assert_ne!(installed.start(0), pair[1]);
        }
        assert_eq!((pairs.len(), installed.processes.iter().sum()), (4, 150_u64));
    }

    #[test]
    fn a_kept_node_never_runs_the_previous_release() {
        for releases in [Releases::Upgrade, Releases::Rollback, Releases::Mixed, Releases::Previous] {
            let mut installed = installed(releases);
            assert!((0..10).all(|_| !installed.start(8) && !installed.upgrade(8, false)));
            assert_eq!(installed.reasons(), ["readers"].into());
        }
    }
}
