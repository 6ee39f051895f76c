//! One node of a deployment folder: its kind, its peer id and its settings.

use std::path::{Component, Path, PathBuf};

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::instance::Instance;
use zipnet_facts::variable::{MIN_PARTICIPANTS, SECRET, SECRET_FILE};
use zipnet_node::config::{PeerAddress, parse_peer, parse_peer_address, parse_peer_addresses};

use super::env_file::EnvFile;
use super::writes::Files;
use crate::error::CliError;

/// A node's settings, in its folder.
pub(super) const SETTINGS: &str = "node.env";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Server,
    /// The aggregator or a standby.
    Aggregator,
    Relay,
    Client,
    Archive,
}

impl Kind {
    pub(super) fn named(name: &str) -> Option<Self> {
        [Self::Server, Self::Aggregator, Self::Relay, Self::Client, Self::Archive]
            .into_iter()
            .find(|kind| kind.name() == name)
    }

    /// How the name of its folder begins.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Aggregator => "aggregator",
            Self::Relay => "relay",
            Self::Client => "client",
            Self::Archive => "archive",
        }
    }

    /// The role whose settings it reads.
    pub(super) const fn role(self) -> Role {
        match self {
            Self::Server => Role::Server,
            Self::Aggregator | Self::Relay => Role::Aggregator,
            Self::Client | Self::Archive => Role::Client,
        }
    }

    /// What follows `zipnet-` in the name of its systemd unit.
    pub(super) const fn unit(self) -> &'static str {
        if matches!(self, Self::Archive) { self.name() } else { self.role().name() }
    }
}

#[derive(Clone)]
pub(super) struct Node {
    /// The name of its folder.
    pub(super) name: String,
    pub(super) kind: Kind,
    /// An archive has none, and neither has a client without a secret.
    pub(super) peer: Option<PeerId>,
    pub(super) settings: EnvFile,
    /// Whether `settings` differ from the file.
    pub(super) is_edited: bool,
}

impl Node {
    /// Reads the folder `name`. Its peer id comes from the secret if that is there, and else from the heading of its
    /// settings.
    pub(super) fn read(
        files: &Files,
        name: &str,
        settings: &[u8],
        instance: &Instance,
    ) -> Result<Self, CliError> {
        let path = Path::new(name).join(SETTINGS);
        let kind = name.split_once('-').and_then(|(kind, _)| Kind::named(kind)).ok_or_else(|| {
            files.unreadable(&path, "the name of a node's folder must begin with its kind, as in server-1")
        })?;
        let settings = EnvFile::parse(settings).map_err(|reason| files.unreadable(&path, reason))?;
        let mut node = Self { name: name.to_owned(), kind, peer: None, settings, is_edited: false };
        let stored = node.file(SECRET_FILE).map(|path| files.text(&path)).transpose()?.flatten();
        let secret = node.settings.get(SECRET).or(stored.as_deref()).map(str::trim);
        node.peer = match secret {
            Some(secret) => Some(Identity::from_secret(&NodeSecret::from_text(secret, instance)).peer()),
            None => node.settings.comments().find_map(parse_peer),
        };
        if node.peer.is_none() && kind.role() != Role::Client {
            return Err(
                files.unreadable(&path, "it has no comment with the peer id, and the secret is not here")
            );
        }
        Ok(node)
    }

    /// The file that a setting names, if it is in the node's folder.
    pub(super) fn file(&self, variable: &str) -> Option<PathBuf> {
        let mut path = PathBuf::from(&self.name);
        for component in Path::new(self.settings.get(variable)?).components() {
            match component {
                Component::Normal(name) => path.push(name),
                Component::CurDir => {}
                Component::ParentDir | Component::RootDir | Component::Prefix(_) => return None,
            }
        }
        Some(path)
    }

    /// The peers that a setting lists.
    pub(super) fn peers(&self, variable: &str) -> Result<Vec<PeerAddress>, CliError> {
        let peers = self.settings.get(variable).map_or(Ok(Vec::new()), parse_peer_addresses);
        peers.map_err(|form| format!("{variable} of {} is invalid: expected {form}", self.name).into())
    }

    /// Its participant floor.
    pub(super) fn floor(&self) -> u32 {
        self.settings.get(MIN_PARTICIPANTS).and_then(|floor| floor.parse().ok()).unwrap_or(1)
    }

    /// Where readers find an archive.
    pub(super) fn url(&self) -> Option<&str> {
        self.settings.comments().find(|comment| self.kind == Kind::Archive && comment.starts_with("http"))
    }
}

/// A list of peers as the value of a setting.
pub(super) fn list_value<'a>(peers: impl IntoIterator<Item = &'a PeerAddress>) -> String {
    let entry = |PeerAddress { peer, address }: &PeerAddress| match address {
        Some(address) => format!("{peer}@{address}"),
        None => peer.to_string(),
    };
    Vec::from_iter(peers.into_iter().map(entry)).join(",")
}

/// Checks the address of a node on the command line.
pub(super) fn address(text: &str) -> Result<String, &'static str> {
    let parsed = parse_peer_address(&format!("{}@{}", PeerId::default(), text.trim())).ok();
    let address = parsed.and_then(|peer| peer.address).map(|address| address.0);
    address.ok_or("expected a host and port that other nodes can reach, such as server1.example:4100")
}
