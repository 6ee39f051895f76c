//! Nodes in TDX guests: the mock machines, and the files that describe them to processes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use zipnet_core::types::time::Time;
use zipnet_input::Replacement;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::cast::{Cast, NodeId};
use zipnet_sim_engine::site::platforms::{Files, Platforms};
use zipnet_sim_engine::site::{PlatformChange, Refusal};
use zipnet_sim_world::random::Random;

use crate::stopwatch::wall_clock;

/// The node binary that trusts the mock machines. The production binaries do not.
pub(super) const BINARY: &str = "zipnet-sim-guest";

/// All guests of a run.
#[derive(Debug)]
pub(super) struct Guests {
    platforms: Platforms,
    /// Has a folder for each guest, and the newest quote.
    folder: PathBuf,
}

impl Guests {
    /// Those of a scenario, if it has any.
    pub(super) fn new(scenario: &Scenario, cast: &Cast, random: &Random, folder: &Path) -> Option<Self> {
        let platforms = Platforms::new(scenario, cast, &random.fork("platforms"), wall_clock())?;
        Some(Self { platforms, folder: folder.to_owned() })
    }

    /// Whether a node runs in a guest.
    pub(super) fn has(&self, node: NodeId) -> bool {
        self.platforms.is_guest(node)
    }

    /// The images that a node using this manifest must admit, and whether it attests clients as well. `None` if it was given
    /// a newer one: it polls its files every few seconds.
    pub(super) fn admitted(&self, node: NodeId, manifest: u64) -> Option<(&BTreeSet<String>, bool)> {
        self.platforms.admitted(node).filter(|_| self.platforms.newest_manifest(node) == Some(manifest))
    }

    /// A process begins in this guest. Returns the image that its evidence can prove.
    ///
    /// # Errors
    /// If its files cannot be written.
    pub(super) fn begin(&mut self, node: NodeId, gates_clients: bool) -> io::Result<Option<String>> {
        let begun = self.platforms.begin(node, gates_clients);
        self.furnish(node)?;
        Ok(begun.and_then(|begun| begun.image))
    }

    /// The leading command-line arguments of the binary.
    pub(super) fn arguments(&self, node: NodeId, role: Role) -> [String; 2] {
        [self.path(node, "placement.json").display().to_string(), role.name().to_owned()]
    }

    /// The variables that the documentation tells operators to set.
    pub(super) fn variables(&self, node: NodeId) -> BTreeMap<String, String> {
        let shows = if self.platforms.shows_nothing(node) { "none" } else { "tdx" };
        let all = [
            ("ZIPNET_ATTESTATION", shows.to_owned()),
            ("ZIPNET_MANIFEST", self.path(node, "manifest.json").display().to_string()),
            ("ZIPNET_RELEASE_KEY", self.platforms.release_key().to_string()),
            ("ZIPNET_COLLATERAL", self.path(node, "collateral").display().to_string()),
        ];
        all.map(|(name, value)| (name.to_owned(), value)).into()
    }

    /// Changes the machines or their nodes' attestation policy.
    ///
    /// # Errors
    /// If none of the nodes runs in a guest, or its files cannot be written.
    pub(super) fn change(
        &mut self,
        nodes: &[NodeId],
        change: &PlatformChange,
        now: Time,
    ) -> Result<(), Refusal> {
        self.platforms.change(nodes, change, now)?;
        for node in nodes {
            self.furnish(*node).map_err(|reason| {
                Refusal(format!("failed to write below {}: {reason}", self.folder.display()))
            })?;
        }
        Ok(())
    }

    fn path(&self, node: NodeId, name: &str) -> PathBuf {
        self.folder.join(node.to_string()).join(name)
    }

    /// Writes any missing files that the process on a node reads.
    fn furnish(&self, node: NodeId) -> io::Result<()> {
        let placement = self.platforms.placement(node, &self.folder.join("newest-quote"));
        let (Some(placement), Some(Files { manifest, collateral })) = (placement, self.platforms.files(node))
        else {
            return Ok(());
        };
        fs::create_dir_all(self.path(node, "collateral"))?;
        self.replace(node, "placement.json", &serde_json::to_string(&placement)?)?;
        self.replace(node, "manifest.json", &manifest)?;
        for (name, text) in &collateral {
            self.replace(node, &format!("collateral/{name}"), text)?;
        }
        if collateral.len() < 2 {
            // The early collateral has taken effect, or there never was any.
            match fs::remove_file(self.path(node, "collateral/early.json")) {
                Err(reason) if reason.kind() != io::ErrorKind::NotFound => return Err(reason),
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Replaces a file atomically, because a process may be reading it.
    fn replace(&self, node: NodeId, name: &str, text: &str) -> io::Result<()> {
        let (path, new) = (self.path(node, name), self.path(node, "new"));
        if fs::read_to_string(&path).is_ok_and(|old| old == text) {
            return Ok(());
        }
        Replacement::of(&path).through(&new).write(text.as_bytes())
    }
}
