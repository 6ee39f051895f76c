//! The folder of a new node: its secret, its own settings, and the edits that it inherits from its operator's nodes.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;

use zipnet_core::types::id::PeerId;
use zipnet_facts::Variable;
use zipnet_facts::variable::{
    ADVERTISE, AGGREGATOR, ALLOWED_CLIENTS, ALLOWED_SERVERS, ATTESTATION, BOOTSTRAP, COLLATERAL,
    COMMITTEE_SECRET, COMMITTEE_SECRET_FILE, DESCRIPTOR, GATED_CLIENTS, INSTANCE, LISTEN, MANIFEST, MESSAGE,
    METRICS, MIN_SERVERS, NEW_LOG, RELAY_OF, RELAYS, RELEASE_KEY, SECRET, SECRET_DERIVATION, SECRET_FILE,
    SERVERS, STATE_DIR,
};

use super::configuration::Configuration;
use super::folder::Deployment;
use super::node::Kind;
use super::node_folder::{self, NodeFolder};
use super::plan::protections::weakens;
use super::writes::{Files, Mode};
use crate::error::CliError;
use crate::tool::secret::{fresh_secret, identity};

/// The settings that belong to one node or are derived, and are never inherited.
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
const ALLOW_LISTS: [&str; 3] = [ALLOWED_CLIENTS, ALLOWED_SERVERS, AGGREGATOR];
/// These mean something else on another kind of node.
const OF_KIND: [&str; 3] = [ATTESTATION, MIN_SERVERS, SERVERS];
/// What a node needs to take part in an attested instance. Nothing else is inherited from another operator.
const OF_ATTESTATION: [&str; 5] = [MANIFEST, RELEASE_KEY, COLLATERAL, ATTESTATION, GATED_CLIENTS];

/// A fresh secret and its peer id.
pub(super) fn fresh_identity() -> (PeerId, String) {
    let secret = fresh_secret();
    (identity(&secret).expect("a fresh secret has 64 hexadecimal digits").peer(), secret)
}

impl NodeFolder {
    /// A folder with a secret, the heading by which commands recognize the node, and its own settings. `address` is its
    /// UDP address, or an archive's URL.
    pub(super) fn create(
        files: &mut Files,
        name: &str,
        instance: &str,
        address: Option<&str>,
        (peer, secret): (PeerId, String),
    ) -> Self {
        let (kind, mut next) =
            (Kind::named(name).expect("a new name begins with its kind"), Configuration::default());
        let (settings, url) = (&mut next.settings, address.filter(|_| kind == Kind::Archive));
        settings.comment(&format!(
            "{name} of {instance}, {}",
            if url.is_some() { "served at" } else { "with the peer id" }
        ));
        settings.comment(url.unwrap_or(&peer.to_string()));
        settings.set(INSTANCE, instance);
        if url.is_some() {
            // The systemd unit passes these flags.
            settings.set("OPTIONS", "--metrics=127.0.0.1:9110");
        } else {
            settings.set(STATE_DIR, "./state");
            settings.set(SECRET_FILE, "./secret");
            files.write(Path::new(name).join("secret"), secret, Mode::Secret);
        }
        if kind == Kind::Server {
            settings.set(COMMITTEE_SECRET_FILE, "./committee-secret");
        }
        if let Some(address) = address.filter(|_| url.is_none()) {
            let port = address.rsplit(':').next().unwrap_or_default();
            // The advertised address may belong to a NAT, so the node listens on every interface, unless it is private.
            let is_private = address.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
            let local = |host: &str| if is_private { address.to_owned() } else { format!("{host}:{port}") };
            settings.set(LISTEN, &local("[::]"));
            settings.set(ADVERTISE, address);
            // The number of the UDP port is unique on the machine.
            settings.set(METRICS, &local("127.0.0.1"));
        }
        let (peer, stored) = (url.is_none().then_some(peer), Configuration::default());
        Self { name: name.to_owned(), kind, peer, is_removed: false, is_new: true, stored, next }
    }

    /// Makes this the server that starts the log.
    pub(super) fn start_the_log(&mut self) {
        let settings = &mut self.next.settings;
        settings.comment("This server starts the log. Uncomment the next line after the first round,");
        settings.comment("or it would start a second log if it lost its disk.");
        settings.set_disabled(BOOTSTRAP, "");
    }
}

/// The nodes of the nearest kind that are here, with a predecessor first, and whether they are its own operator's.
fn relatives<'a>(
    deployment: &'a Deployment,
    new: &NodeFolder,
    replaced: Option<PeerId>,
) -> (Vec<&'a NodeFolder>, bool) {
    let nearest = if matches!(new.kind, Kind::Client | Kind::Archive) {
        Kind::Client
    } else {
        new.kind.min(Kind::Aggregator)
    };
    let kinds = [new.kind, nearest, Kind::Server].into_iter();
    let mut all = kinds
        .map(|kind| Vec::from_iter(deployment.active(kind)))
        .find(|all| !all.is_empty())
        .unwrap_or_default();
    all.sort_by_key(|it| it.peer != replaced);
    let operator = |folder: &NodeFolder| deployment.next.node(folder.peer?)?.operator;
    let is_own = |it: &&NodeFolder| {
        it.peer == replaced || operator(it).zip(operator(new)).is_none_or(|(one, other)| one == other)
    };
    let own = Vec::from_iter(all.iter().copied().filter(is_own));
    if own.is_empty() { (all, false) } else { (own, true) }
}

/// Gives a new node the settings of its first relative and any stricter ones of the others, with the files that they name.
pub(super) fn inherit(
    deployment: &mut Deployment,
    new: &mut NodeFolder,
    replaced: Option<PeerId>,
) -> Result<(), CliError> {
    let ((relatives, is_own), kind, mut copies) =
        (relatives(deployment, new, replaced), new.kind, Vec::new());
    let mut taken = BTreeSet::new();
    for (index, relative) in relatives.iter().enumerate() {
        let settings = &relative.stored.settings;
        for variable in settings.names().filter(|it| !OWN.contains(it) && !ALLOW_LISTS.contains(it)) {
            let is_read = Variable::named(variable).is_none_or(|known| known.roles.contains(&kind.role()));
            let is_alike = is_read && !(OF_KIND.contains(&variable) && relative.kind.role() != kind.role());
            let is_inherited = match kind {
                Kind::Archive if relative.kind != kind => OF_ATTESTATION[..3].contains(&variable),
                _ => (is_alike || relative.kind == kind) && (is_own || OF_ATTESTATION.contains(&variable)),
            };
            let (value, own) = (settings.get(variable), new.next.settings.get(variable));
            // A manifest, its key and its collateral come from one node.
            let is_better = match OF_ATTESTATION[..3].contains(&variable) {
                true => !taken.contains(variable),
                false => {
                    index == 0
                        || value != own && weakens(kind, variable, value, own, deployment.next.listed())
                }
            };
            let Some(value) = value.filter(|_| is_inherited && is_better) else { continue };
            taken.insert(variable);
            new.next.settings.set(variable, value);
            if [MANIFEST, COLLATERAL].contains(&variable) {
                copies.extend(relative.file(variable).zip(new.file(variable)));
            }
        }
    }
    if taken.contains(COMMITTEE_SECRET) {
        new.next.settings.set(COMMITTEE_SECRET_FILE, "");
    }
    for (from, to) in copies {
        for (path, content) in deployment.files.copies(&from, &to)? {
            deployment.files.write(path, content, Mode::Public);
        }
    }
    // If the copies differ, some are from before a rotation.
    let paths = deployment.active(Kind::Server).filter_map(|server| server.file(COMMITTEE_SECRET_FILE));
    let mut secrets =
        BTreeSet::from_iter(paths.filter_map(|path| node_folder::secret(&deployment.files, &path)));
    if let (Some(path), Some(secret), true) =
        (new.file(COMMITTEE_SECRET_FILE), secrets.pop_first(), secrets.is_empty())
    {
        deployment.files.write(path, format!("{secret}\n"), Mode::Secret);
    }
    Ok(())
}

/// Keeps a new node's allow-lists in line with its operator's other nodes. It omits a client that they have dropped by hand.
/// If they all keep a list elsewhere or have none, the description may not know its entries, so the node does the same.
pub(super) fn follow_lists(deployment: &Deployment, new: &NodeFolder, node: &mut Configuration) {
    let lists = Vec::from_iter(ALLOW_LISTS.into_iter().filter(|it| node.settings.get(it).is_some()));
    let Some((relatives, true)) = (!lists.is_empty()).then(|| relatives(deployment, new, None)) else {
        return;
    };
    for variable in lists {
        let theirs = Vec::from_iter(relatives.iter().filter_map(|it| it.stored.peers(variable)));
        if deployment.active(relatives[0].kind).all(|it| it.stored.entries(variable).is_none()) {
            node.settings.set(variable, relatives[0].stored.settings.get(variable).unwrap_or_default());
            node.files.remove(variable);
        } else if variable == ALLOWED_CLIENTS {
            let mut entries = deployment.next.entries(Kind::Client);
            entries.retain(|it| {
                !deployment.applied.members.contains(&it.peer)
                    || theirs.iter().all(|list| list.contains(&it.peer))
            });
            node.set_entries(variable, &entries);
        }
    }
}
