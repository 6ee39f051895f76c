//! The folder of a new node. It inherits the settings of an existing one, so that it is as protected as the others.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use zipnet_core::types::id::PeerId;
use zipnet_facts::Variable;
use zipnet_facts::variable::{
    ADVERTISE, AGGREGATOR, ALLOWED_CLIENTS, ALLOWED_SERVERS, ATTESTATION, BOOTSTRAP, COLLATERAL,
    COMMITTEE_SECRET_FILE, DESCRIPTOR, GATED_CLIENTS, INSTANCE, LISTEN, MANIFEST, MAX_ABSENT, MESSAGE,
    METRICS, MIN_SERVERS, NEW_LOG, RELAY_OF, RELAYS, RELEASE_KEY, REQUIRE_COUNTERSIGNATURES, SECRET,
    SECRET_DERIVATION, SECRET_FILE, SEND_DELAY, SERVERS, STATE_DIR,
};
use zipnet_node::config::{PeerAddress, is_path};

use super::env_file::EnvFile;
use super::folder::Deployment;
use super::node::{Kind, Node, list_value};
use super::writes::Mode;
use crate::error::CliError;
use crate::tool::descriptor;
use crate::tool::secret::{fresh_secret, identity};

/// The settings that belong to one node, and are never inherited.
const OWN: [&str; 14] = [
    INSTANCE,
    DESCRIPTOR,
    STATE_DIR,
    SECRET,
    SECRET_FILE,
    SECRET_DERIVATION,
    LISTEN,
    ADVERTISE,
    METRICS,
    BOOTSTRAP,
    RELAYS,
    RELAY_OF,
    NEW_LOG,
    MESSAGE,
];
/// These mean something else on another kind of node.
const OF_KIND: [&str; 3] = [ATTESTATION, MIN_SERVERS, SERVERS];
/// What an archive needs to verify servers.
const OF_ARCHIVE: [&str; 3] = [MANIFEST, RELEASE_KEY, COLLATERAL];
/// The node with the most of these is the best one to inherit from.
const PROTECTIONS: [&str; 10] = [
    MAX_ABSENT,
    SEND_DELAY,
    ALLOWED_SERVERS,
    ALLOWED_CLIENTS,
    AGGREGATOR,
    ATTESTATION,
    MANIFEST,
    GATED_CLIENTS,
    REQUIRE_COUNTERSIGNATURES,
    MIN_SERVERS,
];

/// The flags that the systemd unit passes to an archive.
const OPTIONS: &str = "OPTIONS";

/// A node that is being added.
pub(super) struct NewNode {
    pub(super) kind: Kind,
    pub(super) name: String,
    pub(super) peer: PeerId,
    secret: String,
    /// Its UDP address, or an archive's URL. A client has none.
    pub(super) address: Option<String>,
}

/// The other nodes that a new node's settings name.
pub(super) struct Neighbors {
    pub(super) servers: Vec<PeerAddress>,
    pub(super) aggregators: Vec<PeerAddress>,
    pub(super) relays: Vec<PeerAddress>,
}

impl NewNode {
    /// A node with a fresh secret.
    pub(super) fn new(kind: Kind, number: usize, address: Option<String>) -> Self {
        let secret = fresh_secret();
        let peer = identity(&secret).expect("a fresh secret has 64 hexadecimal digits").peer();
        Self { kind, name: format!("{}-{number}", kind.name()), peer, secret, address }
    }

    pub(super) fn entry(&self) -> PeerAddress {
        PeerAddress { peer: self.peer, address: self.address.clone().map(zipnet_node::world::Address) }
    }
}

impl Deployment {
    /// The most protected node of this kind, or else of any kind that has the settings that this kind needs.
    pub(super) fn template(&self, kind: Kind) -> Option<&Node> {
        let protection = |node: &&Node| {
            (
                PROTECTIONS.iter().filter(|variable| node.settings.get(variable).is_some()).count(),
                node.floor(),
            )
        };
        let kinds = match kind {
            Kind::Server => vec![kind],
            Kind::Aggregator | Kind::Relay => vec![kind, Kind::Aggregator, Kind::Server],
            Kind::Client | Kind::Archive => vec![kind, Kind::Client, Kind::Server],
        };
        // `max_by_key` returns the last of equals, so reversing picks the first node, which operators know best.
        kinds
            .into_iter()
            .find_map(|kind| self.nodes.iter().rev().filter(|it| it.kind == kind).max_by_key(protection))
    }

    /// Writes the folder of a new node, with the settings of `template` and the files that they name.
    pub(super) fn create(
        &mut self,
        new: &NewNode,
        template: &Node,
        neighbors: &Neighbors,
    ) -> Result<(), CliError> {
        let (kind, folder) = (new.kind, Path::new(&new.name));
        let mut settings = self.own_settings(new);
        for variable in template.settings.names().filter(|name| !OWN.contains(name)) {
            let is_read = Variable::named(variable).is_none_or(|known| known.roles.contains(&kind.role()));
            let is_inherited = match kind {
                _ if template.kind == kind => true,
                Kind::Archive => OF_ARCHIVE.contains(&variable),
                _ => is_read && !(OF_KIND.contains(&variable) && template.kind.role() != kind.role()),
            };
            let Some(value) = template.settings.get(variable).filter(|_| is_inherited) else { continue };
            settings.set(variable, value);
            let names_file = [ALLOWED_CLIENTS, COMMITTEE_SECRET_FILE, MANIFEST, COLLATERAL]
                .contains(&variable)
                || variable == ALLOWED_SERVERS && is_path(value);
            if let Some(path) = template.file(variable).filter(|_| names_file) {
                self.inherit_file(
                    variable,
                    &path,
                    &folder.join(path.strip_prefix(&template.name).unwrap_or(&path)),
                )?;
            }
        }
        let others = |all: &[PeerAddress]| {
            list_value(all.iter().filter(|it| it.peer != new.peer && it.address.is_some()))
        };
        match kind {
            Kind::Server => settings.set(BOOTSTRAP, &others(&neighbors.servers)),
            Kind::Aggregator => {
                settings.set(BOOTSTRAP, &others(&neighbors.servers));
                let relays = neighbors.relays.iter().map(|relay| relay.peer.to_string());
                settings.set(RELAYS, &Vec::from_iter(relays).join(","));
            }
            Kind::Relay => settings.set(RELAY_OF, &others(&neighbors.aggregators)),
            Kind::Client => settings.set(RELAYS, &others(&neighbors.relays)),
            Kind::Archive if settings.get(OPTIONS).is_none() => {
                settings.set(OPTIONS, "--metrics=127.0.0.1:9110")
            }
            Kind::Archive => {}
        }
        self.files.write(folder.join(descriptor::FILE), self.descriptor.text(), Mode::Public);
        let peer = (kind != Kind::Archive).then_some(new.peer);
        if peer.is_some() {
            self.files.write(folder.join("secret"), new.secret.clone(), Mode::Secret);
        }
        let mut node = Node { name: new.name.clone(), kind, peer, settings, is_edited: true };
        if let Some(rounds) = template.send_delay() {
            node.set_send_delay(rounds);
        }
        self.nodes.push(node);
        Ok(())
    }

    /// The heading, by which this command and the install script recognize the node, and the settings in [`OWN`].
    fn own_settings(&self, new: &NewNode) -> EnvFile {
        let mut settings = EnvFile::default();
        let (what, id) = match (new.kind, &new.address) {
            (Kind::Archive, Some(url)) => ("served at", url.clone()),
            _ => ("with the peer id", new.peer.to_string()),
        };
        settings.comment(&format!("{} of {}, {what}", new.name, self.instance()));
        settings.comment(&id);
        settings.set(INSTANCE, self.instance());
        settings.set(DESCRIPTOR, &format!("./{}", descriptor::FILE));
        if new.kind == Kind::Archive {
            return settings;
        }
        settings.set(STATE_DIR, "./state");
        settings.set(SECRET_FILE, "./secret");
        if let Some(address) = &new.address {
            let port = address.rsplit(':').next().unwrap_or_default();
            // The advertised address may belong to a NAT, so the node listens on every interface, unless it is private.
            let is_private = address.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
            let local = |host: &str| if is_private { address.clone() } else { format!("{host}:{port}") };
            settings.set(LISTEN, &local("[::]"));
            settings.set(ADVERTISE, address);
            // The number of the UDP port is unique on the machine.
            settings.set(METRICS, &local("127.0.0.1"));
        }
        settings
    }

    /// Copies a file, or the files of a folder.
    fn inherit_file(&mut self, variable: &str, from: &Path, to: &Path) -> Result<(), CliError> {
        if variable == COMMITTEE_SECRET_FILE {
            return self.inherit_committee_secret(from, to);
        }
        let mut copies = vec![(from.to_owned(), to.to_owned())];
        if self.files.root().join(from).is_dir() {
            copies = self.files.names(from)?.iter().map(|name| (from.join(name), to.join(name))).collect();
        }
        for (from, to) in copies {
            let content =
                self.files.read(&from)?.ok_or_else(|| self.files.unreadable(&from, "it does not exist"))?;
            self.files.write(to, content, Mode::Public);
        }
        Ok(())
    }

    /// Copies the committee secret only if all copies here agree. Otherwise some are from before a rotation.
    fn inherit_committee_secret(&mut self, from: &Path, to: &Path) -> Result<(), CliError> {
        let paths = self.of_kind(Kind::Server).filter_map(|server| server.file(COMMITTEE_SECRET_FILE));
        let mut secrets = BTreeSet::new();
        for path in paths.chain([PathBuf::from(from)]) {
            secrets.extend(self.files.text(&path)?.map(|secret| secret.trim().to_owned()));
        }
        if let (Some(secret), true) = (secrets.pop_first(), secrets.is_empty()) {
            self.files.write(to, format!("{secret}\n"), Mode::Secret);
        }
        Ok(())
    }
}
