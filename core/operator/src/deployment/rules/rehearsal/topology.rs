//! The simulated nodes, which a scenario numbers by role, and their operators.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use zipnet_core::types::id::PeerId;

use super::{State, settings};
use crate::deployment::rules::derive;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::Step;

/// How many unaffected members are simulated. With more, a run would take well over a few seconds.
pub(super) const BYSTANDERS_MAX: u32 = 20;
/// How many of them are absent, if the other absent members can be left out.
const ABSENT_MAX: u32 = 4;
/// `zipnet deployment create` needs so many servers.
const FOUNDERS_MIN: usize = 3;

#[derive(Default)]
pub(super) struct Topology {
    /// Those of both descriptions, in the order of [`Kind::ALL`].
    pub(super) nodes: Vec<Simulated>,
    /// The first position of each peer in `nodes`.
    positions: BTreeMap<PeerId, usize>,
    /// The operators that have servers, and then those that the change adds.
    pub(super) operators: Vec<Operator>,
    /// The servers that only make up the number at the founding, and then leave.
    extra: Vec<PeerId>,
    /// How many members there are at the beginning.
    pub(super) listed: u32,
    /// How many of them are left out.
    pub(super) omitted: u32,
    /// How many of those count as absent. The others count as present.
    pub(super) omitted_absent: u32,
    /// The lower one of the fixed participant floors before and after the change.
    pub(super) lower_floor: u32,
}

pub(super) struct Operator {
    pub(super) key: PeerId,
    /// What its files are called.
    pub(super) name: String,
    /// Those of its first simulated statement.
    pub(super) servers: Vec<PeerId>,
    pub(super) is_founder: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Simulated {
    pub(super) kind: Kind,
    pub(super) number: usize,
    /// An archive has none.
    pub(super) peer: Option<PeerId>,
    /// A node's name, or an archive's URL. It is empty for a member.
    pub(super) label: String,
    /// Whether it gets its updates after the other nodes.
    pub(super) is_late: bool,
    /// Whether it runs `zipnet join`, as a member does whose folder is not here.
    pub(super) joins: bool,
}

impl Topology {
    pub(super) fn new(before: &State, after: &State, steps: &[Step]) -> Self {
        let (old, new) = (&before.description, &after.description);
        let mut this =
            Self { operators: operators(old, new, steps), listed: old.listed(), ..Self::default() };
        this.lower_floor = old.descriptor.min_participants.min(new.descriptor.min_participants);
        this.add_extra_servers();
        for kind in [Kind::Server, Kind::Aggregator, Kind::Relay, Kind::Client] {
            let initial = match kind {
                Kind::Server => {
                    let mut servers = Vec::from_iter(this.founding_servers().into_iter().chain(old.pins()));
                    servers.sort_by_key(|server| place(old, *server));
                    servers
                }
                Kind::Client => [this.bystanders(before, new), old.beyond(new, kind)].concat(),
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

        let late = late_nodes(before, &after.description);
        for node in &mut this.nodes {
            let Some(peer) = node.peer else { continue };
            node.is_late = late.contains(&peer);
            node.joins =
                node.kind == Kind::Client && [before, after].iter().all(|it| !it.local.contains_key(&peer));
        }
        this
    }

    fn add_extra_servers(&mut self) {
        let missing = FOUNDERS_MIN.saturating_sub(self.founding_servers().len());
        self.extra = (0..).take(missing).map(|byte| PeerId([byte; 32])).collect();
        if let Some(first) = self.operators.first_mut() {
            first.servers.extend(&self.extra);
        }
    }

    fn founding_servers(&self) -> Vec<PeerId> {
        let founders = self.operators.iter().filter(|operator| operator.is_founder);
        founders.flat_map(|operator| operator.servers.clone()).collect()
    }

    /// The nodes that the copy of this description begins with.
    pub(super) fn founders(&self, description: &Description) -> Vec<&Simulated> {
        let others = self.select(|node| node.kind != Kind::Server && node.is_in(description));
        [self.find(self.founding_servers()), others].concat()
    }

    pub(super) fn is_extra(&self, server: PeerId) -> bool {
        self.extra.contains(&server)
    }

    /// Chooses among the members that stay, and prefers those with edited settings. No pending member is left out.
    fn bystanders(&mut self, before: &State, after: &Description) -> Vec<PeerId> {
        let common = derive::common(&before.description, Kind::Client);
        let (old, counted) = (&before.description, before.description.counted());
        let (mut staying, pending): (Vec<_>, Vec<_>) =
            (&old.members & &after.members).into_iter().partition(|peer| counted.contains(peer));
        staying.sort_by_cached_key(|peer| {
            let mut names = settings::editable(Kind::Client).map(|variable| variable.name);
            before
                .local
                .get(peer)
                .is_none_or(|own| names.all(|it| own.settings.get(it) == common.settings.get(it)))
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
        let position = peer.map(|peer| *self.positions.entry(peer).or_insert(self.nodes.len()));
        if position.is_none_or(|position| position == self.nodes.len()) {
            self.nodes.push(Simulated { kind, number, peer, label, is_late: false, joins: false });
        }
    }

    pub(super) fn select(&self, is_wanted: impl Fn(&Simulated) -> bool) -> Vec<&Simulated> {
        self.nodes.iter().filter(|node| is_wanted(node)).collect()
    }

    /// Those of these peers that are simulated, in the same order.
    pub(super) fn find(&self, peers: impl IntoIterator<Item = PeerId>) -> Vec<&Simulated> {
        let positions = peers.into_iter().filter_map(|peer| self.positions.get(&peer));
        positions.map(|position| &self.nodes[*position]).collect()
    }

    /// Where an operator runs its commands: on a server that stays in this description, if it has one.
    pub(super) fn machine_of(&self, operator: &Operator, description: &Description) -> &Simulated {
        let servers = self.find(operator.servers.iter().copied());
        let stays = |server: &&&Simulated| server.peer.is_some_and(|peer| description.pins().contains(&peer));
        servers.iter().find(stays).unwrap_or(&servers[0])
    }

    /// A line for each node that has another name in the scenario.
    pub(super) fn renamed(&self) -> Vec<String> {
        let renamed = self.select(|node| !node.label.is_empty() && node.label != node.to_string());
        // A URL may contain a password.
        let line = |node: &Simulated| {
            format!("the simulated {node} stands for {}", node.peer.map_or("an archive", |_| &node.label))
        };
        renamed.into_iter().map(line).collect()
    }
}

/// An unpublished statement counts as published, unless this change publishes or cancels it.
fn operators(before: &Description, after: &Description, steps: &[Step]) -> Vec<Operator> {
    let mut all = Vec::new();
    for statement in before.planned.active() {
        let key = statement.operator;
        let published = before.descriptor.operators.servers_of(&key);
        let is_cancelled = after.planned.servers_of(&key) == published;
        let is_open = steps.contains(&Step::Publish(key))
            || after.descriptor.operators.get(&key) != before.descriptor.operators.get(&key);
        // A removed server lists no newcomer, so its removal must be over before a further statement.
        let has_removal = published.iter().any(|server| before.node(*server).is_none());
        let is_superseded = has_removal && after.planned.get(&key) != Some(statement);
        let keeps_published = !published.is_empty() && (is_cancelled || is_open && !is_superseded);
        let mut servers = if keeps_published { published } else { statement.declares.servers.clone() };

        // A replaced server that this change removes still runs.
        let removed = before.beyond(after, Kind::Server).into_iter().filter_map(|server| before.node(server));
        let replaced =
            removed.filter(|node| node.operator == Some(key) && !before.pins().contains(&node.peer));
        servers.extend(replaced.map(|node| node.peer));
        all.push((key, servers, true));
    }
    let entering =
        after.planned.active().filter(|statement| before.planned.get(&statement.operator).is_none());
    all.extend(entering.map(|statement| (statement.operator, statement.declares.servers.clone(), false)));

    all.sort_by_key(|(_, servers, _)| servers.iter().map(|it| place(before, *it)).min());
    let operator = |((key, servers, is_founder), number): ((_, BTreeSet<_>, _), usize)| {
        let mut servers = Vec::from_iter(servers);
        servers.sort_by_key(|it| place(before, *it));
        Operator { key, name: format!("operator{number}"), servers, is_founder }
    };
    all.into_iter().zip(1..).map(operator).collect()
}

/// The simulated servers get the order of the description, and so mostly the same names.
fn place(description: &Description, server: PeerId) -> usize {
    description.nodes.iter().position(|node| node.peer == server).unwrap_or(usize::MAX)
}

impl Operator {
    pub(super) fn key_flag(&self) -> String {
        format!(" --key {}.key", self.name)
    }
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
    /// The variable with its peer id.
    pub(super) fn id(&self) -> String {
        format!("${}{}", self.kind.role(), self.number)
    }

    /// An archive's simulated URL.
    pub(super) fn url(&self) -> String {
        format!("https://{self}.example/")
    }

    /// The file of its request. A member's name must not look like a node's.
    pub(super) fn request(&self) -> String {
        if self.kind == Kind::Client {
            format!("user{}.request", self.number)
        } else {
            format!("{self}.request")
        }
    }

    pub(super) fn is_in(&self, description: &Description) -> bool {
        match self.peer {
            Some(peer) => description.kind_of(peer) == Some(self.kind),
            None => description.descriptor.archives.contains(&self.label),
        }
    }
}

/// These nodes as a list of peers, with their addresses.
pub(super) fn entries(nodes: &[&Simulated]) -> String {
    Vec::from_iter(nodes.iter().map(|node| format!("{}@{node}.example:443", node.id()))).join(",")
}

/// Its name in the scenario.
impl fmt::Display for Simulated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.kind.role(), self.number)
    }
}
