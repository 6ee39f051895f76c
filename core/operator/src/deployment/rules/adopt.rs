//! Takes into the description what the nodes' files say: all of a folder without a description, and later some edits.
//!
//! Where the files disagree, the description gets the strictest reading, and the other nodes are reported.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{ADVERTISE, RELAY_OF, RELAYS, SEND_DELAY};
use zipnet_link::config::descriptor::Descriptor;

use super::configuration::{ids, lists_of};
use super::description::Description;
use super::error::Error;
use super::local::NodeFolder;
use super::node::{self, Kind, Node};
use super::settings::{SHARED, Shared, is_optional};

/// Describes a folder that has only a descriptor and nodes.
pub(crate) fn import(descriptor: &Descriptor, folders: &[NodeFolder]) -> Result<Description, Error> {
    let mut description = Description::new(descriptor.clone());
    // If no server has this descriptor, then it has been edited or copied, and that change is still to be planned.
    let servers =
        active(folders).filter(|it| it.kind == Kind::Server).filter_map(|it| it.stored.descriptor.as_deref());
    let copies =
        Vec::from_iter(servers.map(|it| Descriptor { archives: descriptor.archives.clone(), ..it.clone() }));
    if let Some(copy) =
        copies.first().filter(|_| copies.iter().all(|it| it.fingerprint() != descriptor.fingerprint()))
    {
        description.set_descriptor(copy.clone())?;
    }
    for folder in folders.iter().filter(|it| it.is_removed) {
        folder.peer.into_iter().for_each(|peer| description.remove(peer, &folder.name));
    }
    for kind in [Kind::Server, Kind::Aggregator, Kind::Relay, Kind::Client] {
        // The servers decide who takes part. A relay may list only its own clients.
        let servers = &folders[..folders.partition_point(|it| it.kind == Kind::Server)];
        let listed = Listed::new(servers, kind).or_else(|| Listed::new(folders, kind));
        let is_named = |it: &&NodeFolder| it.kind == kind && (kind != Kind::Client || listed.is_none());
        let here = active(folders).filter(is_named).filter_map(|it| it.peer);
        for peer in listed.iter().flat_map(|it| it.by_all.iter().copied()).chain(here) {
            description.include(described(folders, kind, peer))?;
        }
    }
    for shared in SHARED.iter().filter(|it| !is_optional(it.variable)) {
        let is_weaker = |old: &str, new: &str| shared.weakens(Some(old), Some(new), description.size());
        let recorded = active(folders).filter_map(|it| it.stored.settings.disabled(SEND_DELAY));
        let all = values(folders, shared).flatten().chain(recorded.filter(|_| shared.variable == SEND_DELAY));
        let strictest = all
            .filter_map(|it| (shared.parse)(it).ok())
            .reduce(|one, other| if is_weaker(&other, &one) { other } else { one });
        description.settings.extend(strictest.map(|value| (shared.variable, value)));
    }
    description.pending = &pending(folders) & &description.members;
    description.take_client_settings();
    Ok(description)
}

/// Adopts the edits since `applied`. One operator's edit of its own nodes must not change the others, so lists and settings
/// are adopted only if the folders of all servers are here, and all nodes here agree. A missing entry is never adopted,
/// because the lists may have been restored from a backup.
pub(crate) fn edits(
    applied: &Description,
    next: &mut Description,
    folders: &[NodeFolder],
) -> Result<(), Error> {
    for folder in folders.iter().filter(|it| !it.is_new) {
        let Some(peer) = folder.peer else { continue };
        let address = folder.stored.settings.get(ADVERTISE).and_then(|it| node::address(it).ok());
        if folder.is_removed && applied.kind_of(peer).is_some() {
            next.remove(peer, &folder.name);
        } else if folder.kind == Kind::Server && next.pins().contains(&peer) {
            next.include(described(folders, Kind::Server, peer))?;
        }
        if address.is_some() && applied.node(peer).is_some_and(|it| it.address != address) {
            next.nodes.iter_mut().filter(|it| it.peer == peer).for_each(|it| it.address.clone_from(&address));
        }
    }
    if !next.of_kind(Kind::Server).all(|server| active(folders).any(|it| it.peer == Some(server.peer))) {
        return Ok(());
    }
    let pending = pending(folders);
    for kind in [Kind::Aggregator, Kind::Relay, Kind::Client] {
        let Some(Listed { by_all, .. }) = Listed::new(folders, kind) else { continue };
        for peer in by_all.into_iter().filter(|peer| applied.kind_of(*peer).is_none()) {
            next.include(described(folders, kind, peer))?;
            if pending.contains(&peer) && next.members.contains(&peer) {
                next.pending.insert(peer);
            }
        }
    }
    for shared in SHARED.iter().filter(|it| !is_optional(it.variable)) {
        let (variable, mut all) = (shared.variable, BTreeSet::from_iter(values(folders, shared)));
        let old = applied.settings.get(variable);
        if let (Some(Some(value)), true) = (all.pop_first(), all.is_empty())
            && next.settings.get(variable) == old
            && !shared.weakens(old.map(String::as_str), Some(value), next.size())
        {
            next.settings.extend((shared.parse)(value).map(|value| (variable, value)));
        }
    }
    Ok(())
}

/// The members that are pending on every server here.
fn pending(folders: &[NodeFolder]) -> BTreeSet<PeerId> {
    let servers = active(folders).filter(|folder| folder.kind == Kind::Server);
    servers.map(|server| server.stored.pending()).reduce(|one, other| &one & &other).unwrap_or_default()
}

fn active(folders: &[NodeFolder]) -> impl Iterator<Item = &NodeFolder> {
    folders.iter().filter(|folder| folder.is_active())
}

fn values<'a>(folders: &'a [NodeFolder], shared: &Shared) -> impl Iterator<Item = Option<&'a str>> {
    active(folders).filter(|it| shared.is_for(it.kind)).map(|it| it.stored.settings.get(shared.variable))
}

/// A node with the name and the address that the folders know.
fn described(folders: &[NodeFolder], kind: Kind, peer: PeerId) -> Node {
    let mut node = Node::new(kind, peer, None);
    if kind != Kind::Client {
        let own = folders.iter().find(|it| it.peer == Some(peer) && it.kind == kind);
        let mut entries = active(folders)
            .flat_map(|it| [RELAYS, RELAY_OF].map(|list| it.stored.entries(list)))
            .flatten()
            .flatten();
        let listed = || entries.find_map(|it| Some(it.address.filter(|_| it.peer == peer)?.0));
        node.address =
            own.and_then(|it| node::address(it.stored.settings.get(ADVERTISE)?).ok()).or_else(listed);
        node.name = own.map(|it| it.name.clone()).filter(|name| node::is_plain(name)).unwrap_or(node.name);
    }
    node
}

/// The nodes of one kind that the folders' lists name.
pub(crate) struct Listed {
    /// In the order of the first list.
    by_all: Vec<PeerId>,
    pub(crate) by_any: BTreeSet<PeerId>,
}

impl Listed {
    /// `None` if no such list is here. A client's choice of relays does not count.
    pub(crate) fn new(folders: &[NodeFolder], kind: Kind) -> Option<Self> {
        let keepers = active(folders).filter(|it| it.kind != Kind::Client);
        let mut lists = keepers.filter_map(|it| {
            it.stored.entries(lists_of(it.kind).find(|list| list.members == kind)?.variable)
        });
        let first = lists.next()?;
        let mut this = Self { by_all: first.iter().map(|it| it.peer).collect(), by_any: ids(&first) };
        for mut other in lists.filter(|other| *other != first).map(|other| ids(&other)) {
            this.by_all.retain(|peer| other.contains(peer));
            this.by_any.append(&mut other);
        }
        Some(this)
    }
}
