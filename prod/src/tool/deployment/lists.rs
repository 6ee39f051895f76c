//! The settings and files in which nodes name other nodes.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{
    AGGREGATOR, ALLOWED_CLIENTS, ALLOWED_SERVERS, BOOTSTRAP, RELAY_OF, RELAYS, SERVERS,
};
use zipnet_node::config::{PeerAddress, is_path, list_lines, parse_allowed_clients, parse_peer_line};

use super::env_file::line_end;
use super::folder::Deployment;
use super::node::{Kind, Node, list_value};
use super::writes::Mode;
use crate::error::{CliError, bail};

/// A setting in which one kind of node names another.
struct List {
    keeper: Kind,
    variable: &'static str,
    members: Kind,
    has_addresses: bool,
    /// Whether an unset list is empty. Otherwise it admits every node, and a first entry would exclude all others.
    starts_empty: bool,
}

const LISTS: [List; 8] = {
    const fn list(keeper: Kind, variable: &'static str, members: Kind) -> List {
        List { keeper, variable, members, has_addresses: false, starts_empty: false }
    }
    [
        list(Kind::Server, ALLOWED_SERVERS, Kind::Server),
        list(Kind::Server, AGGREGATOR, Kind::Aggregator),
        List { has_addresses: true, ..list(Kind::Relay, RELAY_OF, Kind::Aggregator) },
        List { starts_empty: true, ..list(Kind::Aggregator, RELAYS, Kind::Relay) },
        List { starts_empty: true, has_addresses: true, ..list(Kind::Client, RELAYS, Kind::Relay) },
        list(Kind::Server, ALLOWED_CLIENTS, Kind::Client),
        list(Kind::Aggregator, ALLOWED_CLIENTS, Kind::Client),
        list(Kind::Relay, ALLOWED_CLIENTS, Kind::Client),
    ]
};

impl List {
    fn is_file(&self, node: &Node) -> bool {
        self.variable == ALLOWED_CLIENTS || node.settings.get(self.variable).is_some_and(is_path)
    }
}

impl Deployment {
    /// All nodes of a kind that a list, a statement or a folder names, with the addresses that are known.
    pub(super) fn members(&self, kind: Kind) -> Result<Vec<PeerAddress>, CliError> {
        let mut all = Vec::new();
        for (index, list) in self.lists_of(kind) {
            let node = &self.nodes[index];
            if !list.is_file(node) {
                all.extend(node.peers(list.variable)?);
            } else if let Some((_, peers)) = self.read_list(node, list)? {
                all.extend(peers.into_iter().map(|peer| PeerAddress { peer, address: None }));
            }
        }
        let pins = self.planned.pins(&BTreeSet::new()).servers.into_iter().filter(|_| kind == Kind::Server);
        all.extend(
            self.of_kind(kind)
                .filter_map(|node| node.peer)
                .chain(pins)
                .map(|peer| PeerAddress { peer, address: None }),
        );
        let addressed = Vec::from_iter(all.iter().filter(|it| it.address.is_some()).cloned());
        let mut seen = BTreeSet::new();
        all.retain(|member| seen.insert(member.peer));
        for member in all.iter_mut().filter(|_| kind != Kind::Client) {
            let listed = addressed.iter().find(|it| it.peer == member.peer).and_then(|it| it.address.clone());
            member.address = self.locate(member.peer).address.or(listed);
        }
        Ok(all)
    }

    /// The servers that a node can start from: those that a statement names, with an address.
    pub(super) fn bootstrap(&self, except: Option<PeerId>) -> Vec<PeerAddress> {
        let servers =
            self.planned.pins(&BTreeSet::new()).servers.into_iter().filter(|peer| Some(*peer) != except);
        servers.map(|peer| self.locate(peer)).filter(|server| server.address.is_some()).collect()
    }

    /// Adds a node to every list of its kind.
    pub(super) fn enlist(&mut self, kind: Kind, member: &PeerAddress) -> Result<(), CliError> {
        self.edit_lists(kind, member, true)
    }

    /// Removes a node from every list of its kind, and from all bootstrap peers.
    pub(super) fn delist(&mut self, kind: Kind, peer: PeerId) -> Result<(), CliError> {
        self.edit_lists(kind, &PeerAddress { peer, address: None }, false)?;
        let id = peer.to_string();
        for index in 0..self.nodes.len() {
            let node = &self.nodes[index];
            let is_named =
                |value: Option<&str>| value.is_some_and(|value| value.to_lowercase().contains(&id));
            if node.peer == Some(peer) {
                continue;
            }
            if is_named(node.settings.get(SERVERS)) {
                self.report.note(
                    &node.name,
                    &format!("pins {} in {SERVERS}: replace it, and restart", peer.short()),
                );
            }
            let is_enabled = is_named(node.settings.get(BOOTSTRAP));
            if !is_enabled && !is_named(node.settings.disabled(BOOTSTRAP)) {
                continue;
            }
            // A server without bootstrap peers would start a second log, so the other servers take the place of this
            // one.
            let mut peers = node.peers(BOOTSTRAP)?;
            let others = self.bootstrap(node.peer).into_iter();
            peers.extend(Vec::from_iter(others.filter(|other| peers.iter().all(|it| it.peer != other.peer))));
            let value = list_value(peers.iter().filter(|it| it.peer != peer));
            if is_enabled {
                self.set(index, BOOTSTRAP, &value, &format!("- {}", peer.short()));
            } else {
                self.nodes[index].settings.set_disabled(BOOTSTRAP, &value);
                self.nodes[index].is_edited = true;
            }
        }
        Ok(())
    }

    fn edit_lists(&mut self, kind: Kind, member: &PeerAddress, is_added: bool) -> Result<(), CliError> {
        let (peer, sign) = (member.peer, if is_added { '+' } else { '-' });
        let change = format!("{sign} {}", peer.short());
        for (index, list) in self.lists_of(kind) {
            let (node, variable) = (&self.nodes[index], list.variable);
            if node.settings.get(variable).is_none() && !list.starts_empty {
                self.report
                    .note(&node.name, &format!("has no {variable}, and so accepts any {}", kind.name()));
            } else if !list.is_file(node) {
                let mut peers = node.peers(variable)?;
                if peers.iter().any(|it| it.peer == peer) != is_added {
                    peers.retain(|it| it.peer != peer);
                    let address = member.address.clone().filter(|_| list.has_addresses);
                    peers.extend(is_added.then_some(PeerAddress { peer, address }));
                    if peers.is_empty() && !list.starts_empty {
                        bail!(
                            "{variable} of {} would be empty: add another {} first",
                            node.name,
                            kind.name()
                        );
                    }
                    self.set(index, variable, &list_value(&peers), &change);
                }
            } else if let Some((text, peers)) = self.read_list(node, list)? {
                if peers.contains(&peer) != is_added {
                    let path = node.file(variable).expect("the list was read from it");
                    self.files.write(path, edited(&text, peer, is_added), Mode::Public);
                    self.report.node_changed(node, format!("{variable} {change}"));
                }
            } else {
                let verb = if is_added { "add" } else { "remove" };
                self.report
                    .note(&node.name, &format!("has the file of {variable} elsewhere: {verb} {peer} there"));
            }
        }
        Ok(())
    }

    /// The lists that name nodes of this kind, each with the index of the node that keeps it.
    fn lists_of(&self, kind: Kind) -> Vec<(usize, &'static List)> {
        let lists = || LISTS.iter().filter(|list| list.members == kind);
        let kept = |(index, node): (usize, &Node)| {
            let keeper = node.kind;
            lists().filter(move |list| list.keeper == keeper).map(move |list| (index, list))
        };
        self.nodes.iter().enumerate().flat_map(kept).collect()
    }

    /// The text and the entries of a list, if its file is in the node's folder.
    fn read_list(&self, node: &Node, list: &List) -> Result<Option<(String, BTreeSet<PeerId>)>, CliError> {
        let Some(path) = node.file(list.variable) else { return Ok(None) };
        let text =
            self.files.text(&path)?.ok_or_else(|| self.files.unreadable(&path, "it does not exist"))?;
        let peers = parse_allowed_clients(&text).map_err(|reason| self.files.unreadable(&path, reason))?;
        Ok(Some((text, peers)))
    }
}

/// The file of a list with or without a peer. All other lines stay as they are.
fn edited(text: &str, peer: PeerId, is_added: bool) -> String {
    if !is_added {
        return list_lines(text).filter(|line| parse_peer_line(line) != Ok(Some(peer))).collect();
    }
    let end = line_end(text);
    let gap = if text.is_empty() || text.ends_with(['\r', '\n']) { "" } else { end };
    format!("{text}{gap}{peer}{end}")
}
