//! The nodes of the main instance, as the generated steps so far have left them.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_facts::variable::{HISTORY_DAYS, MAX_ABSENT};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Deployment;

use super::features::Threats;

/// With two servers, one outage halts progress.
const SERVERS_MIN: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Node {
    pub(super) role: Role,
    pub(super) number: u32,
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.role, self.number)
    }
}

/// The nodes to which a row applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Any,
    Server,
    /// A server that the instance began with, so that even a client with old statements pins it.
    Founder,
    /// One that is no relay.
    Aggregator,
    Relay,
    /// A client that takes part in rounds.
    Client,
    /// Such a client that the instance began with.
    FoundingClient,
    /// Such a client that also reads, like `zipnet join`.
    Member,
    /// A client that only reads, also an archive.
    Reader,
    Resuming,
    Archive,
    Guest,
}

/// What a row requires of the instance or of the seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Given {
    Descriptor,
    /// The servers have `ZIPNET_MAX_ABSENT`.
    MaxAbsent,
    Relays,
    Standby,
    Byzantine,
    Tampering,
}

#[derive(Debug)]
pub(super) struct Instance {
    /// Whether the nodes start from the files that commands write.
    pub(super) is_operated: bool,
    topology: Deployment,
    threats: Threats,
    has_history: bool,
    /// The nodes that belong to it, whether or not they run.
    nodes: BTreeSet<Node>,
    /// The nodes that have never started.
    spares: BTreeSet<Node>,
    /// The servers that it has ever had. One that is leaving may still lead, so lists keep it.
    listed_servers: Vec<Node>,
    /// The servers of each operator, who is named by its first one. It is empty without a descriptor.
    operators: BTreeMap<Node, BTreeSet<Node>>,
}

impl Instance {
    pub(super) fn new(scenario: &Scenario, threats: Threats) -> Self {
        let topology = scenario.deployed(scenario.main());
        let of_role = |role| (1..=topology.count(role)).map(move |number| Node { role, number });
        let all = Role::ALL.into_iter().flat_map(of_role);
        let (nodes, spares): (BTreeSet<_>, _) = all.partition(|node| topology.starts(node.role, node.number));

        let server = |number: &u32| Node { role: Role::Server, number: *number };
        let mut operators = BTreeMap::new();
        if scenario.hardened {
            for numbers in scenario.servers_by_operator(scenario.main()) {
                operators.insert(server(&numbers[0]), numbers.iter().map(server).collect());
            }
        }
        Self {
            is_operated: scenario.is_operated(),
            has_history: topology.env_of(Role::Aggregator).get(HISTORY_DAYS).is_some_and(|it| !it.is_empty()),
            listed_servers: nodes.iter().copied().filter(|node| node.role == Role::Server).collect(),
            topology,
            threats,
            nodes,
            spares,
            operators,
        }
    }

    pub(super) fn has(&self, given: Given) -> bool {
        match given {
            Given::Descriptor => !self.operators.is_empty(),
            Given::MaxAbsent => !self.max_absent().is_empty(),
            Given::Relays => !self.all(Kind::Relay).is_empty(),
            Given::Standby => self.all(Kind::Aggregator).len() > 1,
            Given::Byzantine => self.threats.byzantine,
            Given::Tampering => self.threats.tampering,
        }
    }

    /// The value that the servers begin with, which may be empty.
    pub(super) fn max_absent(&self) -> String {
        self.topology.env_of(Role::Server).get(MAX_ABSENT).unwrap_or_default().to_owned()
    }

    pub(super) fn is(&self, node: Node, kind: Kind) -> bool {
        let Node { role, number } = node;
        match kind {
            Kind::Any => true,
            Kind::Server => role == Role::Server,
            Kind::Founder => role == Role::Server && self.topology.starts(role, number),
            Kind::Aggregator => role == Role::Aggregator && !self.is(node, Kind::Relay),
            Kind::Relay => self.topology.is_relay(role, number),
            Kind::Client => role == Role::Client && !self.is(node, Kind::Reader),
            Kind::FoundingClient => self.is(node, Kind::Client) && self.topology.starts(role, number),
            Kind::Member => self.has_history && self.is(node, Kind::Client) && number % 2 == 1,
            Kind::Reader => self.topology.reads(role, number),
            Kind::Resuming => self.topology.resumes(role, number),
            Kind::Archive => self.topology.is_archive(role, number),
            Kind::Guest => self.topology.image(role, number).is_some(),
        }
    }

    pub(super) fn all(&self, kind: Kind) -> Vec<Node> {
        self.nodes.iter().copied().filter(|node| self.is(*node, kind)).collect()
    }

    /// The nodes that a placeholder stands for, in a row on `node`.
    pub(super) fn named(&self, placeholder: &str, node: Node) -> Vec<Node> {
        let without_node = |kind| self.all(kind).into_iter().filter(|other| *other != node).collect();
        let if_described = |nodes| if self.has(Given::Descriptor) { nodes } else { Vec::new() };
        let operator = self.operator_of(node);
        match placeholder {
            "node" => vec![node],
            "nodes" => self.all(Kind::Any),
            "servers" => self.all(Kind::Server),
            "other_servers" => without_node(Kind::Server),
            "listed_servers" => if_described(self.listed_servers.clone()),
            "aggregators" => self.all(Kind::Aggregator),
            "relays" => self.all(Kind::Relay),
            "clients" => self.all(Kind::Client),
            "listed_clients" => if_described(self.all(Kind::Client)),
            "other_clients" => without_node(Kind::Client),
            "readers" => [self.all(Kind::Reader), self.all(Kind::Member)].concat(),
            "guests" => self.all(Kind::Guest),
            "keepers" => if_described(self.keepers()),
            "operators" => self.operators.keys().copied().collect(),
            "operator" => Vec::from_iter(operator),
            // What that operator's statement should name.
            "stated" => operator.iter().flat_map(|operator| self.operators[operator].clone()).collect(),
            "spare_server" => Vec::from_iter(self.spare(Kind::Server)),
            _ => panic!("there is no placeholder `{placeholder}`"),
        }
    }

    /// The nodes that have a list of clients.
    pub(super) fn keepers(&self) -> Vec<Node> {
        self.nodes.iter().copied().filter(|it| it.role != Role::Client).collect()
    }

    /// Whether enough servers would remain, and one of the same operator.
    pub(super) fn can_do_without(&self, server: Node) -> bool {
        self.all(Kind::Server).len() > SERVERS_MIN && self.named("stated", server) != [server]
    }

    pub(super) fn spare(&self, kind: Kind) -> Option<Node> {
        self.spares.iter().copied().find(|node| self.is(*node, kind))
    }

    /// Takes a node out of the spares, if there is one.
    pub(super) fn take_spare(&mut self, kind: Kind) -> Option<Node> {
        self.spares.take(&self.spare(kind)?)
    }

    /// Makes a spare node part of the instance, if there is one.
    pub(super) fn add(&mut self, kind: Kind) -> Option<Node> {
        let node = self.take_spare(kind)?;
        self.nodes.insert(node);
        self.listed_servers.extend((kind == Kind::Server).then_some(node));
        Some(node)
    }

    pub(super) fn remove(&mut self, node: Node) {
        self.nodes.remove(&node);
        for servers in self.operators.values_mut() {
            servers.remove(&node);
        }
    }

    /// The operator that names a server.
    pub(super) fn operator_of(&self, server: Node) -> Option<Node> {
        self.operators.iter().find(|(_, servers)| servers.contains(&server)).map(|(operator, _)| *operator)
    }

    /// Gives a server to an operator, who may be new.
    pub(super) fn assign(&mut self, server: Node, operator: Node) {
        self.operators.entry(operator).or_default().insert(server);
    }

    pub(super) fn dismiss(&mut self, operator: Node) {
        self.operators.remove(&operator);
    }

    /// Without statements, a node that is away for more than one removal no longer recognizes the committee.
    pub(super) fn has_lost_an_unstated_server(&self) -> bool {
        !self.has(Given::Descriptor) && self.listed_servers != self.all(Kind::Server)
    }

    pub(super) const fn first_voters(&self) -> usize {
        self.topology.first_voters as usize
    }
}
