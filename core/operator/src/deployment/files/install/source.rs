//! A node's folder, as it is to be installed. It may have been copied here alone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{
    ALLOWED_CLIENTS, ALLOWED_SERVERS, COLLATERAL, COMMITTEE_SECRET_FILE, DESCRIPTOR, MANIFEST, SECRET_FILE,
    STATE_DIR,
};
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::connection::offer;

use crate::deployment::files::node_folder::{
    self, APPLIED, CHANGES, REMOVED, REQUEST, REVISION, SETTINGS, named_text,
};
use crate::deployment::files::{own_key, statements};
use crate::deployment::rules::configuration::{Configuration, Parser};
use crate::deployment::rules::description::{Description, file};
use crate::deployment::rules::env_file::EnvFile;
use crate::deployment::rules::local::{inside, url};
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::installation::{Beside, Candidate};
use crate::error::{CliError, Context as _, bail};
use crate::system::Host;
use crate::writes::{Files, is_half_written};

/// The settings that name public files, each with the name that a file from outside the folder gets.
pub(crate) const PUBLIC: [(&str, &str); 5] = [
    (DESCRIPTOR, "descriptor.json"),
    (ALLOWED_CLIENTS, "allowed-clients"),
    (ALLOWED_SERVERS, "allowed-servers"),
    (MANIFEST, "manifest"),
    (COLLATERAL, "collateral"),
];
/// The settings that name secrets, each with the extension of the installed file.
pub(crate) const SECRETS: [(&str, &str); 2] =
    [(SECRET_FILE, "secret"), (COMMITTEE_SECRET_FILE, "committee-secret")];

pub(crate) struct Source {
    files: Files,
    pub(crate) kind: Kind,
    pub(crate) identity: Option<String>,
    pub(crate) node: Configuration,
    pub(crate) revision: u32,
    /// The ids of the changes that this copy has had.
    pub(crate) changes: Vec<String>,
}

/// By variable: the name of its file or folder in the service's public folder, and the files themselves.
pub(crate) type PublicFiles = BTreeMap<&'static str, (PathBuf, Vec<(PathBuf, Vec<u8>)>)>;

/// What a node is recognized by: its peer id, or an archive's URL.
pub(crate) fn identity(peer: Option<PeerId>, settings: &EnvFile) -> Option<String> {
    peer.map(|peer| peer.to_string()).or_else(|| url(settings).map(str::to_owned))
}

impl Source {
    pub(crate) fn read(host: &Host, folder: &Path, kind: Option<Kind>) -> Result<Self, CliError> {
        let files = Files::new(host, folder);
        let path = folder.join(SETTINGS);
        let Some(settings) = node_folder::read_settings(&files, Path::new(SETTINGS))? else {
            bail!("{} is missing: pass the folder of one node", path.display());
        };
        if files.exists(REMOVED) {
            bail!("this node was removed from the deployment");
        } else if is_half_written(host, folder) {
            bail!(
                "a change to this folder is not finished: run zipnet deployment apply on the deployment folder first"
            );
        } else if settings.get(DESCRIPTOR).is_none() && files.exists(REQUEST) {
            bail!(
                "this node is only requested: run zipnet deployment apply with the operators' description first"
            );
        }
        let headed = || Kind::named(settings.comments().next()?.split(' ').next()?);
        let kind = kind.or_else(headed).ok_or("node.env has no heading with the node's name: pass --kind")?;
        // systemd would pass it on, so a folder's sender could set the switch for tests, or `LD_PRELOAD`.
        if let Some(line) = settings.foreign_line(kind) {
            bail!(
                "line {line} of {SETTINGS} sets a variable that is no zipnet setting: remove it, and if it \
                 is your own, add it to the installed file in /etc/zipnet"
            );
        }
        let read = |value: &str| {
            Path::new(value).is_relative().then(|| named_text(&files, Path::new(value))).transpose()
        };
        let node = Parser::default().parse(settings, read)?;
        node_folder::instance(&node).path_context("failed to use", &path)?;
        let peer =
            node_folder::identify(&files, Path::new(""), &node).path_context("failed to use", &path)?;
        let changes = files
            .text(Path::new(CHANGES))?
            .unwrap_or_default()
            .split_whitespace()
            .map(str::to_owned)
            .collect();
        let revision = node_folder::revision(&files, Path::new(REVISION))?;
        Ok(Self { kind, identity: identity(peer, &node.settings), node, revision, changes, files })
    }

    pub(crate) const fn host(&self) -> &Host {
        self.files.host()
    }

    pub(crate) fn folder(&self) -> &Path {
        self.files.root()
    }

    /// Checks its descriptor against its own request, and the key of the deployment folder that it is in.
    pub(crate) fn verify_own_key(&self) -> Result<(), CliError> {
        let (parent, mut folders) =
            (Path::new(".."), Vec::from_iter((self.kind == Kind::Server).then(PathBuf::new)));
        let is_in_deployment = self.files.exists(parent.join(APPLIED));
        if is_in_deployment {
            folders.extend(own_key::server_folders(&self.files, parent)?);
        }
        let mut own = own_key::read(&self.files, &folders)?;
        if is_in_deployment {
            let files = Files::new(self.host(), &self.files.root().join(parent));
            let stored =
                if own.servers.is_empty() { Default::default() } else { statements::stored(&files)? };
            own_key::recall(&mut own, &files, &stored)?;
        }
        let Some(path) = self.node.settings.get(DESCRIPTOR).filter(|_| !own.keys.is_empty()) else {
            return Ok(());
        };
        // The configuration lacks a descriptor that has an absolute path.
        let (shown, text) = named_text(&self.files, Path::new(path))?;
        let operators = Descriptor::parse(&text).context(shown)?.operators;
        own_key::verify(&own, &operators, &operators)
    }

    pub(crate) fn candidate(&self) -> Candidate<'_> {
        Candidate { kind: self.kind, revision: self.revision, changes: &self.changes, digest: self.digest() }
    }

    pub(crate) fn beside(&self) -> Beside {
        let read = |name| self.files.text(&Path::new("..").join(name));
        let (written, applied) = match (read(file::NAME), read(APPLIED)) {
            (Ok(Some(written)), Ok(Some(applied))) => (written, applied),
            (Err(reason), _) | (_, Err(reason)) => return Beside::Unreadable(reason.to_string()),
            (Ok(_), Ok(_)) => return Beside::Nothing,
        };
        let is_applied = |own: &Description| {
            written == applied || Description::parse(&applied).is_ok_and(|other| other == *own)
        };
        Description::parse(&written)
            .ok()
            .filter(is_applied)
            .map(Box::new)
            .map_or(Beside::Unapplied, Beside::Applied)
    }

    /// The secrets that its settings name, by the extension of the installed file.
    pub(crate) fn secrets(&self) -> Result<Vec<(&'static str, String)>, CliError> {
        let named = SECRETS.iter().filter_map(|(variable, extension)| {
            Some((*extension, Path::new(self.node.settings.get(variable)?)))
        });
        let read = |(extension, path): (_, &Path)| {
            let flaw = if self.files.exists(path) { "is not one line with a secret" } else { "is missing" };
            let shown = PathBuf::from_iter(self.files.root().join(path).components());
            let secret = node_folder::secret(&self.files, path)
                .ok_or_else(|| format!("{} {flaw}", shown.display()))?;
            Ok((extension, secret + "\n"))
        };
        named.map(read).collect()
    }

    /// Its settings and files for a service whose public folder is `public`. systemd reads the settings only at a start, so
    /// the server list becomes a file that the node reloads.
    pub(crate) fn for_service(&self, public: &Path) -> Result<(EnvFile, PublicFiles), CliError> {
        let (mut settings, mut files) = (self.node.settings.for_systemd(), PublicFiles::new());
        // The unit provides these.
        [SECRET_FILE, COMMITTEE_SECRET_FILE, STATE_DIR]
            .iter()
            .for_each(|variable| settings.set(variable, ""));
        for variable in self.node.settings.names() {
            if let Some(name) = settings.get(variable).and_then(|value| value.strip_prefix("./")) {
                settings.set(variable, &public.join(name).to_string_lossy());
            }
        }
        for (variable, default) in PUBLIC {
            let Some(value) = self.node.settings.get(variable).filter(|it| Path::new(it).is_relative())
            else {
                continue;
            };
            let servers = self.node.entries(variable).filter(|_| variable == ALLOWED_SERVERS);
            let (name, copies) =
                match servers.map(|all| Vec::from_iter(all.iter().map(|it| it.peer.to_string()))) {
                    Some(ids) if !self.node.is_file(variable) => {
                        (default.into(), vec![(default.into(), (ids.join("\n") + "\n").into())])
                    }
                    Some(_) | None => {
                        let name = inside(value).unwrap_or_else(|| default.into());
                        (name.clone(), self.files.copies(Path::new(value), &name)?)
                    }
                };
            settings.set(variable, &public.join(&name).to_string_lossy());
            files.insert(variable, (name, copies));
        }
        let secrets = Vec::from_iter(
            SECRETS
                .iter()
                .filter_map(|(it, _)| self.files.read(Path::new(self.node.settings.get(it)?)).ok()?),
        );
        if let Some((name, _)) = files
            .values()
            .flat_map(|(_, copies)| copies)
            .find(|(_, it)| !it.is_empty() && secrets.contains(it))
        {
            bail!(
                "{} has a secret of this node, and would be installed for all users to read",
                name.display()
            );
        }
        Ok((settings, files))
    }

    /// The description that the node passes on to its peers, if it has one.
    pub(crate) fn offer(&self) -> Result<Option<String>, CliError> {
        self.files.text(Path::new(offer::FILE))
    }

    /// Identifies this state of the folder, including edits by hand, however its files were saved.
    pub(crate) fn digest(&self) -> String {
        let Configuration { settings, files, descriptor } = &self.node;
        let settings = BTreeMap::from_iter(settings.names().map(|name| (name, settings.get(name))));
        let lists = Vec::from_iter(files.keys().map(|variable| self.node.peers(variable)));
        let state = serde_json::json!([
            self.revision,
            self.changes.last(),
            settings,
            lists,
            descriptor.as_ref().map(|it| it.text())
        ]);
        blake3::hash(state.to_string().as_bytes()).to_string()
    }
}
