//! Derives the nodes' configurations from the description.
//!
//! An existing node gets only what has changed between two descriptions. Whatever else differs was edited by hand, so it
//! is kept and reported.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{
    ADVERTISE, ALLOWED_CLIENTS, BOOTSTRAP, DESCRIPTOR, HISTORY_DAYS, INSTANCE, LISTEN, MIN_PARTICIPANTS,
    Policy, RELAYS, ROUND_DEADLINE, ROUND_PERIOD, SEND_DELAY, SERVERS,
};
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::{PARAMETER_VARIABLES, PeerAddress, parse_duration, parse_peer_addresses, tuning};

use super::configuration::{Configuration, List, ids, lists_of};
use super::description::Description;
use super::error::Error;
use super::local::inside;
use super::node::{Kind, list_value, port, sockets};
use super::settings::{SHARED, is_optional, weakens};
use crate::descriptor::{self, changes};
use crate::words::short_ids;

/// The variables that the description sets on a kind of node, apart from lists.
pub(crate) fn variables(kind: Kind) -> impl Iterator<Item = &'static str> {
    let floor = matches!(kind, Kind::Server | Kind::Client).then_some(MIN_PARTICIPANTS);
    floor.into_iter().chain(SHARED.iter().filter(move |it| it.is_for(kind)).map(|it| it.variable))
}

/// Those of [`variables`] that this description does not leave to the operators.
pub(crate) fn described(description: &Description, kind: Kind) -> impl Iterator<Item = &'static str> {
    variables(kind).filter(|it| !is_optional(it) || description.settings.contains_key(it))
}

/// Raises a server's round deadline to its period, without which it would not start.
fn fit_deadline(node: &mut Configuration) {
    let deadline = node.settings.get(ROUND_DEADLINE).map_or(Some(tuning::ROUND_DEADLINE), parse_duration);
    if let Some(period) =
        node.settings.get(ROUND_PERIOD).filter(|it| parse_duration(it) > deadline).map(str::to_owned)
    {
        node.settings.set(ROUND_DEADLINE, &period);
    }
}

/// A socket follows the address. One that its operator has edited keeps its host, and also a port of its own.
fn relocate(node: &mut Configuration, old: &str, new: &str) {
    node.settings.set(ADVERTISE, new);
    for ((variable, former), (_, wanted)) in sockets(old).into_iter().zip(sockets(new)) {
        let own = node.settings.get(variable).unwrap_or_default();
        if own == former {
            node.settings.set(variable, &wanted);
        } else if own == old && variable == LISTEN && new.parse::<SocketAddr>().is_ok() {
            node.settings.set(variable, new);
        } else if let Some(host) = own.strip_suffix(&format!(":{}", port(&former))) {
            node.settings.set(variable, &format!("{host}:{}", port(&wanted)));
        }
    }
}

/// The configuration that all nodes of a kind have in common.
pub(crate) fn common(description: &Description, kind: Kind) -> Configuration {
    let descriptor = Some(Rc::new(description.descriptor.clone()));
    let mut common = Configuration { descriptor, ..Configuration::default() };
    common.settings.set(INSTANCE, description.instance());
    common.settings.set(DESCRIPTOR, &format!("./{}", descriptor::FILE));
    for variable in variables(kind) {
        let floor =
            (variable == MIN_PARTICIPANTS).then(|| description.descriptor.min_participants.to_string());
        common.settings.set(
            variable,
            &floor.or_else(|| description.settings.get(variable).cloned()).unwrap_or_default(),
        );
    }
    fit_deadline(&mut common);
    for list in lists_of(kind) {
        let mut entries = description.entries(list.members);
        if list.has_addresses {
            entries.retain(|entry| entry.address.is_some());
        } else {
            entries.iter_mut().for_each(|entry| entry.address = None);
        }
        if list.variable == ALLOWED_CLIENTS {
            common.settings.set(ALLOWED_CLIENTS, "./allowed-clients");
        }
        common.set_entries(list.variable, &entries);
    }
    if kind == Kind::Server {
        common.set_pending(&description.pending);
    }
    let mut readers = ids(&description.entries(Kind::Reader));
    if kind == Kind::Aggregator && description.descriptor.is_private {
        // They fill their histories from each other.
        readers.extend(ids(&description.entries(Kind::Aggregator)));
    }
    common.set_readers(readers);
    common
}

/// Whether a setting names a file in the node's folder.
fn is_local(node: &Configuration, variable: &str) -> bool {
    node.settings.get(variable).and_then(inside).is_some()
}

/// What a command has named, and therefore replaces an edit even if the description stays the same.
#[derive(Default)]
pub(crate) struct Overrides {
    pub(crate) variables: BTreeSet<&'static str>,
    pub(crate) peers: BTreeSet<PeerId>,
    /// Whether a participant floor below the descriptor's is raised.
    pub(crate) weaker_floors: bool,
    pub(crate) everything: bool,
}

/// A change of the description, to be applied to each node.
pub(crate) struct Derivation<'a> {
    before: &'a Description,
    after: &'a Description,
    overrides: &'a Overrides,
    /// The common configuration of each kind, before and after.
    common: BTreeMap<Kind, [Configuration; 2]>,
}

impl<'a> Derivation<'a> {
    pub(crate) fn new(before: &'a Description, after: &'a Description, overrides: &'a Overrides) -> Self {
        let common = Kind::ALL.map(|kind| (kind, [common(before, kind), common(after, kind)])).into();
        Self { before, after, overrides, common }
    }

    /// Completes a new node's configuration. It keeps a setting that it has inherited, unless that is weaker.
    pub(crate) fn create(&self, kind: Kind, peer: Option<PeerId>, node: &mut Configuration) {
        let [_, wanted] = &self.common[&kind];
        for variable in wanted.settings.names() {
            let (own, value) = (node.settings.get(variable), wanted.settings.get(variable));
            if own.is_none() || weakens(kind, variable, value, own, self.after.size()) {
                node.settings.set(variable, value.unwrap_or_default());
            }
        }
        if kind == Kind::Aggregator
            && node.settings.get(HISTORY_DAYS).is_none()
            && node.settings.disabled(HISTORY_DAYS).is_none()
        {
            node.settings.set(HISTORY_DAYS, Policy::of(HISTORY_DAYS).recommended.fixed().unwrap_or_default());
        }
        fit_deadline(node);
        node.files.clone_from(&wanted.files);
        node.descriptor.clone_from(&wanted.descriptor);
        if matches!(kind, Kind::Server | Kind::Aggregator) {
            node.settings.set(BOOTSTRAP, &list_value(&self.bootstrap(peer)));
        }
        self.record_send_delay(kind, node);
    }

    pub(crate) fn update(
        &self,
        kind: Kind,
        peer: Option<PeerId>,
        node: &mut Configuration,
    ) -> Result<(), Error> {
        // A node that was removed has missed the changes since then.
        let overwrites = self.overrides.everything || peer.is_some_and(|peer| self.before.is_removed(peer));
        let [former, wanted] = &self.common[&kind];
        for variable in described(self.after, kind) {
            let (own, [old, new]) =
                (node.settings.get(variable), [former, wanted].map(|it| it.settings.get(variable)));
            let is_weaker = |than, value| weakens(kind, variable, than, value, self.after.size());
            let is_named = overwrites || self.overrides.variables.contains(variable);
            let is_raised = self.overrides.weaker_floors && variable == MIN_PARTICIPANTS;
            if own != new && (is_named || own == old || (old != new || is_raised) && !is_weaker(own, new)) {
                node.settings.set(variable, new.unwrap_or_default());
                fit_deadline(node);
            }
        }
        let counted = if kind == Kind::Server { node.counted() } else { BTreeSet::new() };
        lists_of(kind).try_for_each(|list| self.update_list(list, node, overwrites))?;
        if kind == Kind::Server && overwrites {
            node.set_pending(&self.after.pending);
        } else if kind == Kind::Server {
            let edited = &(&node.pending() - &self.before.pending) - &self.overrides.peers;
            node.set_pending(&(&(&self.after.pending - &counted) | &edited));
        }
        let mut edited = &node.readers() - &former.readers();
        edited.retain(|reader| !overwrites && !self.after.is_removed(*reader));
        node.set_readers(&wanted.readers() | &edited);
        self.update_descriptor(node, wanted);
        self.update_bootstrap(peer, node);
        self.record_send_delay(kind, node);
        if let Some((old, new)) = peer.and_then(|peer| self.after.move_since(self.before, peer)) {
            relocate(node, old, new);
        }
        Ok(())
    }

    fn update_list(&self, list: &List, node: &mut Configuration, overwrites: bool) -> Result<(), Error> {
        let (variable, [former, wanted]) = (list.variable, &self.common[&list.keeper]);
        let [old, new] = [former, wanted].map(|it| it.entries(variable).unwrap_or_default());
        let Some(own) = node.entries(variable) else {
            if is_local(node, variable) {
                node.set_entries(variable, &new);
            } else if self.overrides.everything {
                node.settings.set(variable, wanted.settings.get(variable).unwrap_or_default());
                node.set_entries(variable, &new);
            }
            return Ok(());
        };
        let entries = if own == old || overwrites {
            new
        } else {
            let (was, is, has) = (ids(&old), ids(&new), ids(&own));
            let stays = |peer| is.contains(&peer) || !was.contains(&peer) && !self.after.is_removed(peer);
            let comes =
                |peer| !has.contains(&peer) && (!was.contains(&peer) || self.overrides.peers.contains(&peer));
            let kept = own.iter().filter(|it| stays(it.peer)).map(|it| self.moved(it));
            kept.chain(new.into_iter().filter(|it| comes(it.peer))).collect()
        };
        if entries.is_empty() && ![RELAYS, ALLOWED_CLIENTS].contains(&variable) {
            return Err(Error::EmptyList { variable, kind: list.members });
        } else if entries != own {
            node.set_entries(variable, &entries);
        }
        Ok(())
    }

    /// A copy that its operator has tightened stays until the descriptor changes. The planner then names the loss.
    fn update_descriptor(&self, node: &mut Configuration, wanted: &Configuration) {
        let (old, new) = (&self.before.descriptor, &self.after.descriptor);
        let is_replaced = |own: &Rc<Descriptor>| {
            **own == *old
                || self.overrides.everything
                || old.fingerprint() != new.fingerprint()
                || changes::risks(own, new).is_empty()
        };
        // A setting that contradicts the descriptor prevents a start.
        if node.descriptor.as_deref().unwrap_or(old).params != new.params {
            PARAMETER_VARIABLES.into_iter().for_each(|variable| node.settings.set(variable, ""));
        }
        if node.descriptor.as_ref().map_or_else(|| is_local(node, DESCRIPTOR), is_replaced) {
            node.descriptor.clone_from(&wanted.descriptor);
        }
    }

    /// A server without bootstrap peers would start a second log, so the other servers take the place of a removed one.
    fn update_bootstrap(&self, peer: Option<PeerId>, node: &mut Configuration) {
        let Some(Ok(own)) = node.settings.get(BOOTSTRAP).map(parse_peer_addresses) else { return };
        let mut peers =
            Vec::from_iter(own.iter().filter(|it| !self.after.is_removed(it.peer)).map(|it| self.moved(it)));
        if peers.len() < own.len() {
            peers.extend(self.bootstrap(peer).into_iter().filter(|other| !ids(&own).contains(&other.peer)));
        }
        if peers != own {
            node.settings.set(BOOTSTRAP, &list_value(&peers));
        }
    }

    /// A server's folder may be taken to a deployment folder without a description, whose new clients need this delay.
    fn record_send_delay(&self, kind: Kind, node: &mut Configuration) {
        let Some(rounds) = self.after.settings.get(SEND_DELAY).filter(|_| kind == Kind::Server) else {
            return;
        };
        if node.settings.disabled(SEND_DELAY).is_none() {
            node.settings.comment("The next setting is that of the clients. Leave it commented out.");
        }
        if node.settings.disabled(SEND_DELAY) != Some(rounds) {
            node.settings.set_disabled(SEND_DELAY, rounds);
        }
    }

    /// The other servers that a statement names, if they have an address.
    fn bootstrap(&self, own: Option<PeerId>) -> Vec<PeerAddress> {
        let (pins, mut servers) = (self.after.pins(), self.after.entries(Kind::Server));
        servers.retain(|it| pins.contains(&it.peer) && it.address.is_some() && Some(it.peer) != own);
        servers
    }

    fn new_address(&self, peer: PeerId) -> Option<&'a str> {
        self.after.move_since(self.before, peer).map(|(_, new)| new)
    }

    fn moved(&self, entry: &PeerAddress) -> PeerAddress {
        let has_moved = entry.address.is_some() && self.new_address(entry.peer).is_some();
        self.after.node(entry.peer).filter(|_| has_moved).map_or_else(|| entry.clone(), |node| node.entry())
    }

    /// How a node differs from the description. Each text follows the node's name.
    pub(crate) fn differences(&self, kind: Kind, node: &Configuration) -> Vec<String> {
        let ([_, wanted], mut found) = (&self.common[&kind], Vec::new());
        for variable in described(self.after, kind) {
            let [own, new] = [node, wanted].map(|it| it.settings.get(variable).unwrap_or("unset"));
            found.extend((own != new).then(|| format!("{variable} is {own} instead of {new}")));
        }
        for List { variable, members, .. } in lists_of(kind) {
            match (node.settings.get(variable), node.peers(variable)) {
                (None, None) => {
                    found.push(format!("has no {variable}, and so accepts any {}", members.name()))
                }
                (Some(_), None) => {
                    let edits = [
                        ("add", self.after.beyond(self.before, *members)),
                        ("remove", self.before.beyond(self.after, *members)),
                    ];
                    let edits = edits
                        .iter()
                        .flat_map(|(verb, peers)| peers.iter().map(move |it| format!("; {verb} {it} there")));
                    found.push(format!("has the file of {variable} elsewhere{}", String::from_iter(edits)));
                }
                (_, Some(own)) => {
                    let new = wanted.peers(variable).unwrap_or_default();
                    for (verb, peers) in [("also lists", &own - &new), ("lacks", &new - &own)] {
                        found.extend(
                            (!peers.is_empty()).then(|| format!("{variable} {verb} {}", short_ids(&peers))),
                        );
                    }
                }
            }
        }
        for (state, peers) in [
            ("pending", &node.pending() & &wanted.counted()),
            ("counted", &wanted.pending() & &node.counted()),
        ] {
            found.extend(
                (!peers.is_empty())
                    .then(|| format!("{ALLOWED_CLIENTS} has {} as {state}", short_ids(&peers))),
            );
        }
        let further = &node.readers() - &wanted.readers();
        found.extend(
            (!further.is_empty())
                .then(|| format!("{ALLOWED_CLIENTS} also lets {} read", short_ids(&further))),
        );
        match &node.descriptor {
            None => found.push("has no descriptor in its folder: keep its descriptor current".to_owned()),
            Some(own) if **own != self.after.descriptor => {
                let risks = changes::risks(&self.after.descriptor, own);
                found.extend(risks.is_empty().then(|| "has a stricter or newer descriptor".to_owned()));
                found.extend(risks.iter().map(|risk| format!("has another descriptor, and {risk}")));
            }
            Some(_) => {}
        }
        let pins = node.peers(SERVERS).into_iter().flatten().filter(|peer| self.after.is_removed(*peer));
        found.extend(pins.map(|peer| format!("pins {} in {SERVERS}: replace it, and restart", peer.short())));
        found
    }
}
