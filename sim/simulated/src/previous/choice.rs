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
    /// Every node that can runs the previous release, which shows whether a failure is its own.
    Previous,
}

/// The release of each machine. A `bool` is true for the previous one.
#[derive(Debug)]
pub(crate) struct Installed {
    releases: Releases,
    random: Random,
    /// The nodes that cannot run the previous release, with the reason.
    kept: BTreeMap<NodeId, String>,
    /// What an `upgrade` has installed.
    next: BTreeMap<NodeId, bool>,
    /// What the latest process of each node ran.
    last: BTreeMap<NodeId, bool>,
    /// How many processes ran this release, and the previous one.
    pub(crate) processes: [u64; 2],
    /// Each node that is not kept, with each release that it has run.
    runs: BTreeSet<(NodeId, bool)>,
}

impl Installed {
    pub(crate) fn new(releases: Releases, kept: BTreeMap<NodeId, String>, random: Random) -> Self {
        let (next, last, runs) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        Self { releases, random, kept, next, last, processes: [0; 2], runs }
    }

    /// Whether a new process runs the previous release. The draw depends only on the node's name and on how often it has
    /// started, so that a shrunk scenario keeps it.
    pub(crate) fn start(&mut self, node: NodeId, name: &str, starts: u64) -> bool {
        let is_previous = !self.kept.contains_key(&node) && {
            let drawn = || self.random.fork(&format!("{name} {starts}")).permille(500);
            let is_previous = match self.releases {
                Releases::Mixed => self.next.remove(&node).unwrap_or_else(drawn),
                Releases::Upgrade | Releases::Rollback | Releases::Previous => self.installed(node),
            };
            self.runs.insert((node, is_previous));
            is_previous
        };
        self.last.insert(node, is_previous);
        self.processes[usize::from(is_previous)] += 1;
        is_previous
    }

    /// Carries out an `upgrade`, which may restore the `original` binary. Returns whether it is only imitated. That
    /// of a kept node is not, because [`Self::reasons`] covers it.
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
        after == before
    }

    /// The nodes that have started and cannot run the previous release, each kind as a phrase.
    pub(crate) fn reasons(&self) -> BTreeSet<String> {
        self.last.keys().filter_map(|node| self.kept.get(node).cloned()).collect()
    }

    /// Whether the node's latest process is of the previous release.
    pub(crate) fn runs_previous(&self, node: NodeId) -> bool {
        self.last.get(&node) == Some(&true)
    }

    /// The nodes whose latest process is of the previous release.
    pub(crate) fn previous_nodes(&self) -> Vec<NodeId> {
        self.last.iter().filter(|(_, is_previous)| **is_previous).map(|(node, _)| *node).collect()
    }

    /// Why the run has not done what its [`Releases`] stand for, if it has not.
    pub(crate) fn why_no_effect(&self) -> Option<&'static str> {
        let has_run = |release| self.runs.iter().any(|(_, is_previous)| *is_previous == release);
        let has_changed = self.runs.iter().any(|(node, release)| self.runs.contains(&(*node, !release)));
        match self.releases {
            Releases::Upgrade | Releases::Rollback => (!has_changed).then_some("no node changed its release"),
            _ if !has_run(true) => Some("no node ran the previous release"),
            Releases::Mixed => (!has_run(false)).then_some("no node drew this release"),
            Releases::Previous => None,
        }
    }

    fn installed(&self, node: NodeId) -> bool {
        let unless_upgraded = match self.releases {
            Releases::Upgrade | Releases::Previous => true,
            Releases::Rollback => false,
            Releases::Mixed => self.runs_previous(node),
        };
        self.next.get(&node).copied().unwrap_or(unless_upgraded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 8 is kept.
    fn installed(releases: Releases) -> Installed {
        Installed::new(releases, [(8, "a reader".into()), (9, "never started".into())].into(), Random::new(0))
    }

    #[test]
    fn an_upgrade_switches_the_release_in_either_direction() {
        for (releases, first) in [(Releases::Upgrade, true), (Releases::Rollback, false)] {
            let mut installed = installed(releases);
            assert_eq!([0, 8].map(|node| installed.start(node, "a", 0)), [first, false]);
            assert!(!installed.upgrade(0, false));
            assert_eq!(installed.why_no_effect(), Some("no node changed its release"));
            assert_eq!([0, 0, 1].map(|node| installed.start(node, "a", 0)), [!first, !first, first]);
            assert_eq!(installed.why_no_effect(), None);
            assert_eq!(installed.previous_nodes(), [usize::from(first)], "only the latest process counts");
            assert!(installed.upgrade(0, false), "there is no third release");
            assert!(!installed.upgrade(0, true));
            assert_eq!(installed.start(0, "a", 0), first);
        }
    }

    #[test]
    fn a_mixed_run_draws_every_start_except_after_an_upgrade() {
        let (mut installed, mut pairs) = (installed(Releases::Mixed), BTreeSet::new());
        for starts in (0..150).step_by(3) {
            let pair = [starts, starts + 1].map(|starts| installed.start(0, "a", starts));
            pairs.insert(pair);
            assert_eq!(installed.start(1, "a", starts), pair[0], "other starts do not matter");
            assert!(!installed.upgrade(0, false));
            assert_ne!(installed.start(0, "a", starts + 2), pair[1]);
        }
        assert_eq!((pairs.len(), installed.why_no_effect()), (4, None));
    }

    #[test]
    fn a_kept_node_never_runs_the_previous_release_and_has_no_effect() {
        for releases in [Releases::Upgrade, Releases::Rollback, Releases::Mixed, Releases::Previous] {
            let mut installed = installed(releases);
            assert!((0..10).all(|starts| !installed.start(8, "a", starts) && !installed.upgrade(8, false)));
            assert_eq!(installed.reasons(), ["a reader".into()].into());
            assert!(installed.why_no_effect().is_some());
        }
    }
}
