//! A deployment folder in memory. A command edits its next description, and `update` derives everything else from that.

pub(crate) mod inheritance;
pub(crate) mod naming;
mod newcomers;
mod offers;
mod owner;
mod signing;
mod update;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::INSTANCE;
use zipnet_link::config::descriptor::Descriptor;

use super::node_folder::{APPLIED, REMOVED, REQUEST, REVISION, SETTINGS};
use super::report::Report;
use super::upgrade::{is_outdated, upgrade};
use super::{member_names, statements};
use crate::deployment::rules::adopt;
use crate::deployment::rules::configuration::Parser;
use crate::deployment::rules::derive::Overrides;
use crate::deployment::rules::description::{Description, file};
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::newcomers::Newcomers;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::receive::{self, Received};
use crate::deployment::rules::plan::review::Holder;
use crate::deployment::rules::plan::risk::{self, Risk};
use crate::descriptor;
use crate::error::{CliError, Context as _, bail};
use crate::progress::progress;
use crate::system::Host;
use crate::words::names;
use crate::writes::Files;

pub(crate) const DAMAGED: &str = "delete it, so that the nodes' files are imported again";

pub(crate) struct Deployment {
    pub(crate) files: Files,
    pub(crate) applied: Description,
    pub(crate) next: Description,
    /// Whether the folder gets its first description, so that there is no change to plan.
    pub(crate) is_first: bool,
    /// The nodes whose folders are here.
    pub(crate) folders: Vec<NodeFolder>,
    /// The files in `statements/`.
    pub(crate) statements: BTreeMap<PathBuf, Statement>,
    /// What each key has signed, by the path of its copy.
    pub(crate) signed: BTreeMap<PathBuf, Statement>,
    pub(crate) overrides: Overrides,
    /// The decisions that the servers' lists will have.
    pub(crate) newcomers: Newcomers,
    /// The newcomers that the sender of an offer does not count.
    pub(crate) claimed_bots: BTreeSet<PeerId>,
    /// Whether the description's file removes members that count. It may be a copy of another operator's.
    pub(crate) has_edited_removal: bool,
    /// The reasons to refuse the change unless it is forced.
    pub(crate) risks: Vec<Risk>,
    /// The public keys of this folder's operator, once they are verified.
    pub(crate) own_keys: BTreeSet<PeerId>,
    pub(crate) report: Report,
}

impl Deployment {
    /// A folder that gets its first description.
    pub(crate) fn new(files: Files, description: Description, folders: Vec<NodeFolder>) -> Self {
        let (statements, signed, overrides, risks, own_keys, report) = Default::default();
        let (applied, next) = (description.clone(), description);
        // A successor takes over the decisions of a removed server, which may be the only one here.
        let servers = folders.iter().filter(|folder| folder.kind == Kind::Server);
        let has_active = servers.clone().any(NodeFolder::is_active);
        let deciding = servers.filter(|server| server.is_active() || !has_active);
        let newcomers =
            deciding.fold(Newcomers::default(), |all, server| all.join(&server.stored.newcomers()));
        Self {
            newcomers,
            claimed_bots: BTreeSet::new(),
            has_edited_removal: false,
            files,
            applied,
            next,
            is_first: true,
            folders,
            statements,
            signed,
            overrides,
            risks,
            own_keys,
            report,
        }
    }

    /// Reads a folder. The next description has the edits since the last command.
    pub(crate) fn open(mut files: Files) -> Result<Self, CliError> {
        let is_outdated = is_outdated(&files)?;
        let mut folders = read_folders(&files)?;
        if is_outdated {
            upgrade(&mut files, &mut folders)?;
        }
        let parse = |name: &str, text: &Option<String>| {
            let parsed = text.as_deref().map(Description::parse).transpose();
            parsed.map_err(|reason| files.unreadable(Path::new(name), reason))
        };
        let text = files.text(Path::new(file::NAME))?;
        let (written, last) = (parse(file::NAME, &text)?, files.text(Path::new(APPLIED)).advice(DAMAGED)?);
        let applied = if last == text { written.clone() } else { parse(APPLIED, &last).advice(DAMAGED)? };
        let statements = statements::stored(&files)?;
        let path = files.root().join(descriptor::FILE);
        let descriptor_text = files.text(Path::new(descriptor::FILE))?;
        let descriptor = descriptor_text.as_deref().map(Descriptor::parse).transpose();
        let descriptor = descriptor.path_context("failed to read", &path)?;
        let is_first = applied.is_none() && !folders.iter().any(NodeFolder::is_active) && written.is_some();
        let applied = match (applied, &written, &descriptor) {
            (Some(applied), ..) => applied,
            (None, Some(written), _) if is_first || descriptor.is_none() => written.clone(),
            (None, _, Some(descriptor)) => {
                let mut imported = adopt::import(descriptor, &folders)?;
                statements::plan_stored(&mut imported, &statements, &files)?;
                imported.follow_statements()?;
                imported
            }
            (None, ..) => bail!(
                "{} has neither {} nor {}: use zipnet deployment create, or apply with the operators' description",
                files.root().display(),
                file::NAME,
                descriptor::FILE
            ),
        };
        if is_first {
            check_requested_instance(&applied, &folders)?;
        }
        let mut this = Self { is_first, statements, ..Self::new(files, applied, folders) };
        for (name, warnings) in [
            (file::NAME, text.as_deref().map(file::warnings)),
            (descriptor::FILE, descriptor_text.as_deref().map(Descriptor::warnings)),
        ] {
            warnings.iter().flatten().for_each(|warning| this.report.note(name, &warning.to_string()));
        }
        match written {
            Some(written) => {
                this.accept(receive::replace(&this.next, written, &this.holder()).context(file::NAME)?)
            }
            None => this.report.changed(file::NAME, "new, from the files that are here".to_owned()),
        }
        descriptor.map_or(Ok(()), |it| this.adopt_descriptor(it)).path_context("failed to use", &path)?;
        statements::plan_stored(&mut this.next, &this.statements, &this.files)?;
        for name in this.files.names(Path::new(""))? {
            let has = |file| this.files.exists(name.join(file));
            if !has(SETTINGS) && has(REVISION) && !has(REMOVED) {
                this.report.differs(
                    &name.to_string_lossy(),
                    "has lost its node.env, and gets no updates: restore that file",
                );
            }
        }
        this.has_edited_removal = this.is_independent() && this.removes_counted();
        adopt::edits(&this.applied, &mut this.next, &this.folders)?;
        this.next.follow_statements()?;
        Ok(this)
    }

    pub(crate) const fn host(&self) -> &Host {
        self.files.host()
    }

    pub(crate) fn holder(&self) -> Holder {
        let nodes = self
            .folders
            .iter()
            .filter(|folder| folder.is_active())
            .filter_map(|folder| folder.peer)
            .collect();
        Holder {
            nodes,
            is_member: self.is_member(),
            accepted: self.newcomers.accepted.clone(),
            is_central: !self.is_independent() && !self.has_other_folders(),
        }
    }

    pub(crate) fn accept(&mut self, Received { description, risks, notes }: Received) {
        self.next = description;
        risk::collect(&mut self.risks, risks);
        notes.iter().for_each(|note| self.report.note(file::NAME, note));
    }

    /// `zipnet descriptor` refreshes the statements in `descriptor.json`, and can edit its settings.
    fn adopt_descriptor(&mut self, descriptor: Descriptor) -> Result<(), CliError> {
        let known = [&self.applied, &self.next].map(|it| it.descriptor.fingerprint());
        if known.contains(&descriptor.fingerprint()) {
            Ok(self.next.merge_statements(&descriptor.operators, &descriptor.operators)?)
        } else if known[0] == known[1] {
            self.accept(receive::descriptor(&self.next, descriptor, &self.holder())?);
            Ok(())
        } else {
            bail!(
                "both it and [descriptor] in {} were edited: delete this file to keep the other edit",
                file::NAME
            )
        }
    }

    pub(crate) fn folder(&self, peer: PeerId) -> Option<&NodeFolder> {
        self.folders.iter().find(|folder| folder.peer == Some(peer))
    }

    /// Like [`Self::folder`] for each peer that has one, with one pass over the folders.
    pub(crate) fn folders_of(&self, peers: &[PeerId]) -> Vec<&NodeFolder> {
        let folders = self.folders_by_peer();
        peers.iter().filter_map(|peer| folders.get(peer).copied()).collect()
    }

    /// Of a removed folder and another one with the same peer id, this has the first.
    fn folders_by_peer(&self) -> BTreeMap<PeerId, &NodeFolder> {
        let mut folders = BTreeMap::new();
        for folder in &self.folders {
            if let Some(peer) = folder.peer {
                folders.entry(peer).or_insert(folder);
            }
        }
        folders
    }

    pub(crate) fn active(&self, kind: Kind) -> impl Iterator<Item = &NodeFolder> {
        self.folders.iter().filter(move |folder| folder.kind == kind && folder.is_active())
    }

    /// A node's name in the description, or that of its folder, or else the beginning of its peer id.
    pub(crate) fn name(&self, peer: PeerId) -> String {
        self.name_with_folder(peer, self.folder(peer))
    }

    /// Like [`Self::name`] for each peer, with one pass over the folders.
    pub(crate) fn names_of(&self, peers: &[PeerId]) -> Vec<String> {
        let folders = self.folders_by_peer();
        peers.iter().map(|peer| self.name_with_folder(*peer, folders.get(peer).copied())).collect()
    }

    fn name_with_folder(&self, peer: PeerId, folder: Option<&NodeFolder>) -> String {
        let described = self.next.node(peer).or_else(|| self.applied.node(peer)).map(|node| &node.name);
        described.or(folder.map(|it| &it.name)).map_or_else(|| peer.short(), Clone::clone)
    }

    pub(crate) fn names(&self, peers: &[PeerId]) -> String {
        names(&self.labels(peers))
    }

    /// What the output calls each peer. Unlike [`Self::names_of`], this uses the private names of members.
    pub(crate) fn labels(&self, peers: &[PeerId]) -> Vec<String> {
        // Most steps name no member, and the list can be long.
        let undescribed = LazyCell::new(|| {
            let mut names = member_names::all(&self.files).unwrap_or_default();
            names.extend(self.folders.iter().filter_map(|folder| Some((folder.peer?, folder.name.clone()))));
            names
        });
        let name = |peer: &PeerId| match self.next.node(*peer).or_else(|| self.applied.node(*peer)) {
            Some(node) => node.name.clone(),
            None => undescribed.get(peer).map_or_else(|| format!("client {}", peer.short()), Clone::clone),
        };
        peers.iter().map(name).collect()
    }

    /// Whether the folder belongs to a member who runs no other node.
    pub(crate) fn is_member(&self) -> bool {
        self.is_independent() && self.folders.first().is_some_and(|folder| folder.kind == Kind::Client)
    }

    pub(crate) fn has_other_folders(&self) -> bool {
        self.next.nodes.iter().any(|node| self.folder(node.peer).is_none())
    }

    /// Whether the folder belongs to one operator or member, who shares only the description.
    pub(crate) fn is_independent(&self) -> bool {
        self.folders.first().is_none_or(|it| self.files.exists(it.path(REQUEST)))
    }
}

/// The nodes' folders, by kind and number.
pub(crate) fn read_folders(files: &Files) -> Result<Vec<NodeFolder>, CliError> {
    let (mut folders, mut parser, mut names) = (Vec::new(), Parser::default(), BTreeMap::new());
    for name in progress(files.host(), "reading folders", files.names(Path::new(""))?.iter())
        .filter(|it| files.is_folder(it))
    {
        let Some(folder) = NodeFolder::read(files, &name.to_string_lossy(), &mut parser)? else { continue };
        if let Some(other) =
            folder.peer.filter(|_| !folder.is_removed).and_then(|it| names.insert(it, folder.name.clone()))
        {
            bail!("{other} and {} have the same identity: move the copy elsewhere", folder.name);
        }
        folders.push(folder);
    }
    folders.sort_by_key(|folder| (folder.kind, folder.name.len()));
    Ok(folders)
}

pub(crate) fn is_described(files: &Files) -> bool {
    [file::NAME, APPLIED, descriptor::FILE].iter().any(|name| files.exists(name))
}

/// A first description has no earlier one to be compared with, but the user has named the instance in each request.
fn check_requested_instance(first: &Description, folders: &[NodeFolder]) -> Result<(), CliError> {
    let requests = folders.iter().filter(|folder| !folder.is_removed);
    for requested in requests.filter_map(|folder| folder.stored.settings.get(INSTANCE)) {
        if requested != first.instance() {
            bail!(
                "the description is for the instance {:?},\nbut the request in this folder is for {requested:?}",
                first.instance()
            );
        }
    }
    Ok(())
}
