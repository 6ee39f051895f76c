//! A deployment folder in memory. The commands edit it, and `Deployment::save` writes all changes or none.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{ADVERTISE, DESCRIPTOR, MAX_ABSENT, SEND_DELAY};
use zipnet_node::config::PeerAddress;
use zipnet_node::descriptor::Descriptor;
use zipnet_node::world::Address;
use zipnet_transport::file_lock::FileLock;

use super::node::{Kind, Node, SETTINGS};
use super::report::Report;
use super::statements;
use super::writes::{Files, Mode};
use crate::error::{CliError, Context as _, bail};
use crate::tool::descriptor::{self, changes};

/// This file marks the folder of a removed node. The folder stays until the operator has wiped the node.
pub(super) const REMOVED: &str = "REMOVED";

/// This file counts the changes to a node's folder, so that its install script can refuse an outdated copy.
const REVISION: &str = "revision";

const INSTALL: &str = include_str!("install.sh");

pub(super) struct Deployment {
    pub(super) files: Files,
    /// It has only published statements, because a node passes on those of its descriptor as soon as it starts.
    pub(super) descriptor: Descriptor,
    /// The newest statements, including those that are not published yet.
    pub(super) planned: Operators,
    /// The nodes whose folders are here, and which were not removed.
    pub(super) nodes: Vec<Node>,
    /// The folders of removed nodes.
    pub(super) removed: Vec<String>,
    /// The reasons to refuse the change unless it is forced.
    pub(super) risks: Vec<String>,
    pub(super) report: Report,
    _lock: Option<FileLock>,
}

impl Deployment {
    /// A deployment without nodes.
    pub(super) fn new(files: Files, descriptor: Descriptor) -> Self {
        let planned = descriptor.operators.clone();
        Self {
            files,
            descriptor,
            planned,
            nodes: Vec::new(),
            removed: Vec::new(),
            risks: Vec::new(),
            report: Report::default(),
            _lock: None,
        }
    }

    /// Reads a folder, and locks it against other commands.
    pub(super) fn open(root: &Path) -> Result<Self, CliError> {
        let folder = File::open(root).path_context("failed to open", root)?;
        let lock = FileLock::exclusive(folder).with_context(|| {
            format!("failed to lock {}, which another command may be changing", root.display())
        })?;
        let descriptor = descriptor::read(&root.join(descriptor::FILE), Descriptor::parse)?;
        let mut this = Self { _lock: Some(lock), ..Self::new(Files::new(root), descriptor) };
        statements::read_planned(&mut this)?;
        let mut names = BTreeMap::new();
        for folder in this.files.names(Path::new(""))? {
            if !root.join(&folder).is_dir() {
                continue;
            } else if root.join(&folder).join(REMOVED).exists() {
                this.removed.push(folder.to_string_lossy().into_owned());
                continue;
            }
            let Some(settings) = this.files.read(&folder.join(SETTINGS))? else { continue };
            let node =
                Node::read(&this.files, &folder.to_string_lossy(), &settings, this.planned.instance())?;
            if let Some(other) = node.peer.and_then(|peer| names.insert(peer, node.name.clone())) {
                bail!("{other} and {} have the same identity: move the copy elsewhere", node.name);
            }
            this.nodes.push(node);
        }
        this.nodes.sort_by_cached_key(|node| (node.kind, node.name.len(), node.name.clone()));
        Ok(this)
    }

    pub(super) fn instance(&self) -> &str {
        self.planned.instance().name()
    }

    pub(super) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.kind == kind)
    }

    pub(super) fn node(&self, peer: PeerId) -> Option<&Node> {
        self.nodes.iter().find(|node| node.peer == Some(peer))
    }

    /// The name of a node's folder, or else the beginning of its peer id.
    pub(super) fn name(&self, peer: PeerId) -> String {
        self.node(peer).map_or_else(|| peer.short(), |node| node.name.clone())
    }

    /// A peer with its address, if its folder or a statement has one.
    pub(super) fn locate(&self, peer: PeerId) -> PeerAddress {
        let stated =
            || self.planned.statements().find_map(|it| it.declares.addresses.get(&peer).map(String::as_str));
        let address = self.node(peer).and_then(|node| node.settings.get(ADVERTISE)).or_else(stated);
        PeerAddress { peer, address: address.map(|address| Address(address.to_owned())) }
    }

    /// Sets a variable of `nodes[index]`, and reports that as `change`.
    pub(super) fn set(&mut self, index: usize, variable: &str, value: &str, change: &str) {
        let node = &mut self.nodes[index];
        if node.settings.get(variable).unwrap_or_default() != value {
            node.settings.set(variable, value);
            node.is_edited = true;
            self.report.node_changed(node, format!("{variable} {change}"));
        }
    }

    /// Replaces the descriptor, and the copies that these kinds of nodes have.
    pub(super) fn replace_descriptor(&mut self, new: Descriptor, kinds: &[Kind]) -> Result<(), CliError> {
        let text = new.text();
        Descriptor::parse(&text)?;
        self.risks.extend(changes::risks(&self.descriptor, &new));
        for change in changes::between(&self.descriptor, &new) {
            self.report.changed(descriptor::FILE, change.text);
            self.files.write(descriptor::FILE, text.clone(), Mode::Public);
        }
        for node in self.nodes.iter().filter(|node| kinds.contains(&node.kind)) {
            let Some(path) = node.file(DESCRIPTOR) else {
                self.report.note(&node.name, "has no descriptor in its folder: give it the new one");
                continue;
            };
            let own = descriptor::read(&self.files.root().join(&path), Descriptor::parse)?;
            if own.fingerprint() == new.fingerprint() {
                continue;
            }
            // An operator may have tightened this copy.
            let risks = changes::risks(&own, &new).into_iter().filter(|risk| !self.risks.contains(risk));
            if let Some(risk) = Vec::from_iter(risks).first() {
                self.risks
                    .push(format!("{} differs from the deployment's descriptor, and {risk}", path.display()));
            }
            self.files.write(path, text.clone(), Mode::Public);
            self.report.node_changed(node, "new descriptor".to_owned());
        }
        self.descriptor = new;
        Ok(())
    }

    /// Writes all changes.
    pub(super) fn save(&mut self) -> Result<(), CliError> {
        for node in &self.nodes {
            let folder = Path::new(&node.name);
            if node.is_edited {
                self.files.write(folder.join(SETTINGS), node.settings.text(), Mode::Public);
            }
            if !node.is_edited && !self.report.has_changed(node) {
                continue;
            }
            let path = folder.join(REVISION);
            let revision = self.files.text(&path)?.map_or(Ok(0), |text| text.trim().parse::<u32>());
            let revision = revision.map_err(|_| self.files.unreadable(&path, "it must contain a number"))?;
            self.files.write(path, format!("{}\n", revision.saturating_add(1)), Mode::Public);
            // The script of release 07d5a64b cannot update an installed node, and that of 0.1.1 does not guard these
            // two settings.
            let is_newer = [MAX_ABSENT, SEND_DELAY].iter().any(|it| node.settings.get(it).is_some());
            let (path, word) = (folder.join("install"), if is_newer { "MAX_ABSENT" } else { ".installed" });
            if !self.files.text(&path)?.is_some_and(|script| script.contains(word)) {
                let script =
                    INSTALL.replace("@ROLE@", node.kind.unit()).replace("@INSTANCE@", self.instance());
                self.files.write(path, script, Mode::Script);
            }
        }
        self.files.commit()
    }
}
