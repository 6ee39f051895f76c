//! The simulated nodes. A scenario numbers them by role, and each operator's servers must be consecutive.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use zipnet_core::types::id::PeerId;
use zipnet_link::config::descriptor::Descriptor;

use super::{State, setup};
use crate::deployment::rules::derive;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::Step;

/// How many unaffected members are simulated. With more, a run would take well over a few seconds.
pub(super) const BYSTANDERS_MAX: u32 = 20;
/// How many of them are absent, if the other absent members can be left out.
const ABSENT_MAX: u32 = 4;
/// The default of `ZIPNET_FIRST_VOTERS`.
const FIRST_VOTERS_DEFAULT: usize = 3;

#[derive(Default)]
pub(super) struct Topology {
    /// Those of both descriptions, in the order of [`Kind::ALL`].
    pub(super) nodes: Vec<Simulated>,
    /// The first position of each peer in `nodes`.
    positions: BTreeMap<PeerId, usize>,
    /// The operators that have servers at the beginning, with those servers.
    pub(super) operators: Vec<(PeerId, Vec<PeerId>)>,
    /// The operators that the change adds, with their only server.
    entering: Vec<(PeerId, Vec<PeerId>)>,
    /// How many members there are at the beginning.
    pub(super) listed: u32,
    /// How many of them are left out.
    pub(super) omitted: u32,
    /// How many of those count as absent. The others count as present.
    pub(super) omitted_absent: u32,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Simulated {
    pub(super) kind: Kind,
    number: usize,
    /// An archive has none.
    pub(super) peer: Option<PeerId>,
    /// A node's name, or an archive's URL. It is empty for a member.
    pub(super) label: String,
    /// Whether it gets its updates after the other nodes.
    pub(super) is_late: bool,
}

impl Topology {
    pub(super) fn new(before: &State, after: &State, steps: &[Step]) -> Self {
        let (old, new) = (&before.description, &after.description);
        let mut this = Self { operators: operators(old), listed: old.listed(), ..Self::default() };
        for kind in [Kind::Server, Kind::Aggregator, Kind::Relay, Kind::Client] {
            let initial = match kind {
                Kind::Server => this.operators.iter().flat_map(|(_, servers)| servers.clone()).collect(),
                Kind::Client => [this.bystanders(before, new, steps), old.beyond(new, kind)].concat(),
                _ => old.of_kind(kind).map(|node| node.peer).collect(),
            };
            for peer in initial.into_iter().chain(new.beyond(old, kind)) {
                let name = old.node(peer).or_else(|| new.node(peer)).map(|node| node.name.clone());
                this.push(kind, Some(peer), name.unwrap_or_default());
            }
        }
        let (old, new) = (&old.descriptor.archives, &new.descriptor.archives);
        for url in old.iter().chain(new.iter().filter(|url| !old.contains(url))) {
            this.push(Kind::Archive, None, url.clone());
        }
        for statement in after.description.planned.statements() {
            let (key, servers) = (statement.operator, &statement.declares.servers);
            if before.description.planned.get(&key).is_none() && servers.len() == 1 {
                this.entering.push((key, servers.iter().copied().collect()));
            }
        }
        let late = late_nodes(before, &after.description);
        this.nodes
            .iter_mut()
            .for_each(|node| node.is_late = node.peer.is_some_and(|peer| late.contains(&peer)));
        this
    }

    /// Chooses among the members that stay, and prefers one that is rotated, and then those with edited settings.
    /// No pending member is left out.
    fn bystanders(&mut self, before: &State, after: &Description, steps: &[Step]) -> Vec<PeerId> {
        let common = derive::common(&before.description, Kind::Client);
        let (old, counted) = (&before.description, before.description.counted());
        let (mut staying, pending): (Vec<_>, Vec<_>) =
            (&old.members & &after.members).into_iter().partition(|peer| counted.contains(peer));
        staying.sort_by_cached_key(|peer| {
            let mut names = setup::variables(Kind::Client).map(|variable| variable.name);
            let is_plain = before
                .local
                .get(peer)
                .is_none_or(|own| names.all(|it| own.settings.get(it) == common.settings.get(it)));
            (!steps.contains(&Step::Remove(*peer)), is_plain)
        });
        let [candidates, counted] =
            [staying.len(), counted.len()].map(|count| u32::try_from(count).unwrap_or(u32::MAX));
        self.omitted = candidates.saturating_sub(BYSTANDERS_MAX);
        self.omitted_absent =
            counted.saturating_sub(old.floor()).saturating_sub(ABSENT_MAX).min(self.omitted);
        staying.truncate(BYSTANDERS_MAX as usize);
        [staying, pending].concat()
    }

    fn push(&mut self, kind: Kind, peer: Option<PeerId>, label: String) {
        let previous = self.nodes.last().filter(|node| node.kind.role() == kind.role());
        let number = previous.map_or(1, |node| node.number + 1);
        if let Some(peer) = peer {
            self.positions.entry(peer).or_insert(self.nodes.len());
        }
        self.nodes.push(Simulated { kind, number, peer, label, is_late: false });
    }

    pub(super) fn select(&self, is_wanted: impl Fn(&Simulated) -> bool) -> Vec<&Simulated> {
        self.nodes.iter().filter(|node| is_wanted(node)).collect()
    }

    /// Those of these peers that are simulated, in the same order.
    pub(super) fn find(&self, peers: impl IntoIterator<Item = PeerId>) -> Vec<&Simulated> {
        let positions = peers.into_iter().filter_map(|peer| self.positions.get(&peer));
        positions.map(|position| &self.nodes[*position]).collect()
    }

    /// The server by which steps name an operator.
    pub(super) fn first_server(&self, operator: PeerId) -> Option<&Simulated> {
        let (_, servers) = self.operators.iter().chain(&self.entering).find(|(key, _)| *key == operator)?;
        self.find(servers.first().copied()).pop()
    }

    /// The first servers of a descriptor's operators.
    pub(super) fn operators_of(&self, descriptor: &Descriptor) -> BTreeSet<&Simulated> {
        descriptor
            .operators
            .statements()
            .filter_map(|statement| self.first_server(statement.operator))
            .collect()
    }

    /// A committee that has shrunk below the default must still begin its simulated log.
    pub(super) fn first_voters(&self) -> usize {
        FIRST_VOTERS_DEFAULT.min(self.operators.iter().map(|(_, servers)| servers.len()).sum())
    }

    /// A line for each node that has another name in the scenario.
    pub(super) fn renamed(&self) -> Vec<String> {
        let renamed = self.select(|node| node.kind != Kind::Client && node.label != node.to_string());
        // A URL may contain a password.
        let line = |node: &Simulated| {
            format!("the simulated {node} stands for {}", node.peer.map_or("an archive", |_| &node.label))
        };
        renamed.into_iter().map(line).collect()
    }
}

/// A server of unknown ownership begins with the first operator, whose next statement drops it.
fn operators(description: &Description) -> Vec<(PeerId, Vec<PeerId>)> {
    let mut operators = Vec::<(PeerId, Vec<PeerId>)>::new();
    let first = description.planned.active().next().map(|statement| statement.operator);
    for server in description.of_kind(Kind::Server) {
        let operator = server.operator.or(first).unwrap_or_default();
        match operators.iter_mut().find(|(key, _)| *key == operator) {
            Some((_, servers)) => servers.push(server.peer),
            None => operators.push((operator, vec![server.peer])),
        }
    }
    operators
}

/// The nodes of an operator whose server stays, preferably one without a folder here. A sole operator is late with one server.
fn late_nodes(before: &State, after: &Description) -> Vec<PeerId> {
    let (old, pins) = (&before.description, after.pins());
    let staying = old.of_kind(Kind::Server).filter(|server| pins.contains(&server.peer));
    let Some(server) = staying.max_by_key(|server| !before.local.contains_key(&server.peer)) else {
        return Vec::new();
    };
    let operator = server.operator.filter(|_| old.planned.active().count() > 1);
    let own =
        old.nodes.iter().filter(|node| *node == server || operator.is_some() && node.operator == operator);
    own.map(|node| node.peer).collect()
}

impl Simulated {
    pub(super) fn is_in(&self, description: &Description) -> bool {
        match self.peer {
            Some(peer) => description.kind_of(peer) == Some(self.kind),
            None => description.descriptor.archives.contains(&self.label),
        }
    }
}

/// Its name in the scenario.
impl fmt::Display for Simulated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.kind.role(), self.number)
    }
}
