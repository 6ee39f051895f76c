//! What a simulated node runs with. Only numbers, durations and simulated names are taken, so no secret can be.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::Role;
use zipnet_facts::variable::{
    ALLOWED_CLIENTS, ALLOWED_SERVERS, BOOTSTRAP, Holds, LAYOUT, MAX_ABSENT, MIN_PARTICIPANTS, RELAY_OF,
    RELAYS, SEND_DELAY,
};
use zipnet_facts::{VARIABLES, Variable};
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::{parameter_settings, parse_duration};

use super::State;
use super::toml::{list, quoted};
use super::topology::{BYSTANDERS_MAX, Simulated, Topology};
use crate::deployment::rules::configuration::lists_of;
use crate::deployment::rules::derive;
use crate::deployment::rules::node::Kind;

/// The simulator's final check gives a message 40 rounds, which a longer mean delay would sometimes exceed.
pub(super) const SEND_DELAY_MAX: u32 = 5;

type Env = BTreeMap<&'static str, String>;

#[derive(Clone)]
pub(super) struct Setup<'a> {
    pub(super) env: Env,
    /// The variables that have the old address of a node.
    outdated: BTreeSet<&'static str>,
    clients: Option<BTreeSet<&'a Simulated>>,
    /// Those of `clients` that do not count for the floor.
    pending: BTreeSet<&'a Simulated>,
    operators: BTreeSet<&'a Simulated>,
    servers: Option<BTreeSet<&'a Simulated>>,
    floors: [String; 3],
    parameters: String,
    /// How many statements the scenario had published when the node got its descriptor.
    pub(super) statements: usize,
}

impl<'a> Setup<'a> {
    /// A node without a folder here has the description's settings, and the timing of a local node of its kind.
    pub(super) fn new(topology: &'a Topology, state: &State, node: &Simulated) -> Self {
        let (description, kind) = (&state.description, node.kind);
        let common = derive::common(description, kind);
        let local = node.peer.and_then(|peer| state.local.get(&peer));
        let similar = description.of_kind(kind).find_map(|other| state.local.get(&other.peer));
        let own = local.unwrap_or(&common);
        let descriptor = own.descriptor.as_deref().unwrap_or(&description.descriptor);
        let counted = u32::try_from(description.counted().len()).unwrap_or(u32::MAX);
        let peers = |name: &str| {
            let entries = own.entries(name).or_else(|| common.entries(name))?;
            Some(topology.find(entries.iter().map(|entry| entry.peer)))
        };
        let joined = |nodes: Vec<&Simulated>| Vec::from_iter(nodes.iter().map(ToString::to_string)).join(",");
        let value = |variable: &Variable| {
            let name = variable.name;
            if names_peers(variable) {
                let is_set = own.settings.get(name).is_some() || lists_of(kind).any(|it| it.variable == name);
                return peers(name).filter(|_| is_set).map(joined);
            }
            let is_timing = matches!(variable.holds, Holds::Time)
                && derive::described(description, kind).all(|it| it != name);
            let source = local.or(similar.filter(|_| is_timing)).unwrap_or(&common);
            let carried = descriptor.client_settings.get(name).filter(|_| kind == Kind::Client);
            source.settings.get(name).or(carried).map(|value| scaled(topology, counted, name, value))
        };
        let mut env = Env::from_iter(variables(kind).filter_map(|it| Some((it.name, value(it)?))));
        if matches!(kind, Kind::Server | Kind::Aggregator) {
            let others = topology.select(|it| it.kind == Kind::Server && it.is_in(description) && it != node);
            env.entry(BOOTSTRAP).or_insert_with(|| joined(others));
        }
        let allowed = |name| peers(name).filter(|_| lists_of(kind).any(|it| it.variable == name));
        Self {
            env,
            outdated: BTreeSet::new(),
            clients: allowed(ALLOWED_CLIENTS).map(BTreeSet::from_iter),
            pending: topology
                .find(own.entries(ALLOWED_CLIENTS).map_or(&common, |_| own).pending())
                .into_iter()
                .collect(),
            operators: topology.operators_of(descriptor),
            servers: allowed(ALLOWED_SERVERS).map(BTreeSet::from_iter),
            floors: floors(topology, descriptor),
            parameters: parameters(descriptor),
            statements: 0,
        }
    }

    /// What the tables of the scenario give every node of a role.
    pub(super) fn initial(topology: &'a Topology, before: &State, role: Role) -> Self {
        let description = &before.description;
        let listed =
            |kind| BTreeSet::from_iter(topology.select(|it| it.kind == kind && it.is_in(description)));
        Self {
            env: shared(topology, before, role),
            outdated: BTreeSet::new(),
            clients: Some(listed(Kind::Client)),
            pending: BTreeSet::new(),
            operators: topology.operators_of(&description.descriptor),
            servers: Some(listed(Kind::Server)),
            floors: floors(topology, &description.descriptor),
            parameters: parameters(&description.descriptor),
            statements: 0,
        }
    }

    /// The verbs that turn `old` into this, each with its arguments after `node`.
    pub(super) fn actions(&self, old: &Self) -> Vec<(&'static str, String)> {
        let mut actions = Vec::new();
        let argument = |key: &str, nodes: &BTreeSet<&Simulated>| {
            if nodes.is_empty() { String::new() } else { format!(", {key} = {}", list(nodes)) }
        };
        if let Some(servers) = self.servers.as_ref().filter(|_| self.servers != old.servers) {
            actions.push(("allow-servers", argument("servers", servers)));
        }
        if let Some(clients) = &self.clients
            && (&self.clients, &self.pending) != (&old.clients, &old.pending)
        {
            let counted = argument("clients", &(clients - &self.pending));
            actions.push(("allow-clients", counted + &argument("pending", &self.pending)));
        }
        for name in BTreeSet::from_iter(self.env.keys().chain(old.env.keys())) {
            let value = self.env.get(name);
            if value != old.env.get(name) || old.is_outdated(name) {
                actions.push((
                    "set-env",
                    format!(", env = {{ {name} = {} }}", quoted(value.map_or("", String::as_str))),
                ));
            }
        }
        if (&self.floors, &self.operators, self.statements) != (&old.floors, &old.operators, old.statements) {
            actions.push((
                "set-descriptor",
                format!(", {}{}", self.floors.join(", "), argument("operators", &self.operators)),
            ));
        }
        if self.parameters != old.parameters {
            actions.push(("upgrade", format!(", {}", self.parameters)));
        }
        actions
    }

    /// Notes that the lists which have a node's address must be written again.
    pub(super) fn outdate_address(&mut self, moved: &Simulated) {
        let moved = moved.to_string();
        let lists = self.env.iter().filter(|(name, _)| [BOOTSTRAP, RELAYS, RELAY_OF].contains(*name));
        let outdated = lists.filter(|(_, peers)| peers.split(',').any(|peer| peer == moved));
        self.outdated.extend(outdated.map(|(name, _)| *name));
    }

    pub(super) fn is_outdated(&self, name: &str) -> bool {
        self.outdated.contains(name)
    }

    /// Whether this node lets a member take part, and count for the floor.
    pub(super) fn counts(&self, member: &Simulated) -> bool {
        self.clients.as_ref().is_none_or(|clients| clients.contains(member)) && !self.pending.contains(member)
    }

    /// How many counted members a server requires.
    pub(super) fn participant_floor(&self) -> usize {
        let listed = self
            .clients
            .as_ref()
            .and_then(|clients| u32::try_from((clients - &self.pending).len()).ok())
            .unwrap_or(0);
        let max_absent = self.env.get(MAX_ABSENT).and_then(|it| it.parse::<MaxAbsent>().ok());
        max_absent.map_or(0, |it| it.floor(listed)).max(self.number(MIN_PARTICIPANTS)) as usize
    }

    /// The value of a variable, or 0.
    pub(super) fn number(&self, name: &str) -> u32 {
        self.env.get(name).and_then(|it| it.parse().ok()).unwrap_or(0)
    }

    /// The value of a variable, or its default.
    pub(super) fn time(&self, name: &str) -> Option<Duration> {
        parse_duration(self.env.get(name).map(String::as_str).or_else(|| Variable::named(name)?.default())?)
    }
}

/// The variables that are simulated, apart from the allow-lists.
pub(super) fn variables(kind: Kind) -> impl Iterator<Item = &'static Variable> {
    VARIABLES.iter().filter(move |it| {
        let is_number =
            matches!(it.holds, Holds::Time | Holds::Count { .. } | Holds::Rounds | Holds::NumberOrShare);
        it.roles.contains(&kind.role()) && (is_number || names_peers(it) && it.name != ALLOWED_SERVERS)
    })
}

const fn names_peers(variable: &Variable) -> bool {
    matches!(variable.holds, Holds::Peer | Holds::Peers)
}

/// The numbers and durations on which all nodes of a role agree.
pub(super) fn shared(topology: &Topology, state: &State, role: Role) -> Env {
    let nodes =
        topology.select(|it| it.kind.role() == role && it.peer.is_some() && it.is_in(&state.description));
    let all = Vec::from_iter(nodes.iter().map(|node| Setup::new(topology, state, node).env));
    let mut shared = all.first().cloned().unwrap_or_default();
    shared.retain(|name, value| {
        !Variable::named(name).is_some_and(names_peers) && all.iter().all(|env| env.get(name) == Some(value))
    });
    shared
}

pub(super) fn floors(topology: &Topology, descriptor: &Descriptor) -> [String; 3] {
    [
        format!("min_operators = {}", descriptor.operators.min_operators()),
        format!("min_servers = {}", descriptor.min_servers.unwrap_or(0)),
        format!("min_participants = {}", scaled_floor(topology, descriptor.min_participants)),
    ]
}

/// The round parameters, whose keys are named after their variables.
pub(super) fn parameters(descriptor: &Descriptor) -> String {
    let key = |(name, value): (&str, String)| {
        let value = if name == LAYOUT { quoted(&value) } else { value };
        format!("{} = {value}", name.trim_start_matches("ZIPNET_").to_lowercase())
    };
    Vec::from_iter(parameter_settings(&descriptor.params).into_iter().map(key)).join(", ")
}

/// A floor that needs some of the omitted members to return requires all simulated ones.
fn scaled_floor(topology: &Topology, floor: u32) -> u32 {
    let rest = floor.saturating_sub(topology.omitted - topology.omitted_absent);
    rest.min(floor.saturating_sub(topology.omitted).max(BYSTANDERS_MAX)).max(floor.min(2))
}

/// Adjusts a setting for the omitted members. `counted` includes them.
fn scaled(topology: &Topology, counted: u32, name: &str, value: &str) -> String {
    let number = value.parse::<u32>().ok();
    let adjusted = match name {
        MIN_PARTICIPANTS => number.map(|floor| scaled_floor(topology, floor)),
        MAX_ABSENT if topology.omitted > 0 => {
            value.parse().ok().map(|most: MaxAbsent| most.of(counted).saturating_sub(topology.omitted_absent))
        }
        SEND_DELAY => number.map(|rounds| rounds.min(SEND_DELAY_MAX)),
        _ => None,
    };
    adjusted.map_or_else(|| value.to_owned(), |number| number.to_string())
}
