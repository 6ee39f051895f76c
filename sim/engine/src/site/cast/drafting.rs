//! Gets the first files of a hardened deployment from the rules of `zipnet deployment create`.

use std::collections::BTreeMap;

use zipnet_facts::variable::{AGGREGATOR, MAX_ABSENT, MIN_PARTICIPANTS, Policy, SERVERS};
use zipnet_facts::{VARIABLES, Variable};
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};
use zipnet_link::config::parse_peer_addresses;
use zipnet_operator::{Draft, Kind, Node, NodeFiles};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Deployment;

use super::{Cast, NodeId, peer_of};
use crate::site::DESCRIBED;

/// The participant floor of `[hardened]`, unless the scenario sets one on its servers.
pub(super) const FLOOR: u32 = 2;

impl Cast {
    /// The descriptor of a deployment that lists these nodes, and the files of all its nodes.
    pub(super) fn draft(
        &self,
        home: usize,
        descriptor: Descriptor,
        listed: &[NodeId],
    ) -> (Descriptor, Vec<(NodeId, NodeFiles)>) {
        let mut nodes = Vec::from_iter(listed.iter().map(|node| self.described(*node)));
        nodes.extend(self.reader_secret(home).map(|secret| Node::new(Kind::Reader, peer_of(&secret), None)));
        let (settings, own_values) = shared_settings(&self.deployments[home]);

        let all = Vec::from_iter((0..self.len()).filter(|node| self.get(*node).home == home));
        let (mut descriptor, files) = Draft { descriptor, settings, nodes }
            .derive(&Vec::from_iter(all.iter().map(|node| self.described(*node))))
            .expect("the topology was checked when it was read");
        for (name, value) in own_values {
            descriptor.client_settings.set(name, &value).expect("it was tried");
        }
        (descriptor, all.into_iter().zip(files).collect())
    }

    /// A node's entry in the description. Its address is looked up at each start, and no simulated reader uses a URL.
    fn described(&self, node: NodeId) -> Node {
        let name = self.name(node);
        let (kind, address) = match self.get(node).role {
            Role::Server => (Kind::Server, Some(format!("{name}.invalid:443"))),
            Role::Aggregator if self.is_relay(node) => (Kind::Relay, Some(format!("{name}.invalid:443"))),
            Role::Aggregator => (Kind::Aggregator, Some(format!("{name}.invalid:443"))),
            Role::Client if self.is_archive(node) => (Kind::Archive, Some(format!("https://{name}.invalid"))),
            Role::Client => (Kind::Client, None),
        };
        Node::new(kind, self.peer(node), address)
    }

    /// The nodes in one of these variables.
    pub(super) fn listed_by(&self, files: &NodeFiles, variable: &str) -> Vec<NodeId> {
        let entries = files.variables.get(variable).and_then(|value| parse_peer_addresses(value).ok());
        entries.into_iter().flatten().filter_map(|entry| self.node_of(&entry.peer)).collect()
    }

    /// Gives a node those variables of its files that the scenario leaves open.
    pub(super) fn take_variables(&mut self, scenario: &Scenario, node: NodeId, files: &NodeFiles) {
        if scenario.recommended.is_some() {
            self.take_settings(scenario, node, files);
        }
        let aggregators =
            Vec::from_iter(self.listed_by(files, AGGREGATOR).into_iter().map(|it| self.name(it)));
        let aggregators = aggregators.join(",");

        let member = self.get_mut(node);
        match member.role {
            Role::Server => {
                member.env.entry(AGGREGATOR).or_insert(aggregators);
                member.env.entry(MIN_PARTICIPANTS).or_insert_with(|| FLOOR.to_string());
            }
            Role::Client => drop(member.env.remove(SERVERS)),
            Role::Aggregator => {}
        }
    }

    /// A value that the scenario writes, for whichever role, is like an edit of the node's file.
    fn take_settings(&mut self, scenario: &Scenario, node: NodeId, files: &NodeFiles) {
        let written = Role::ALL.map(|role| scenario.deployments[self.get(node).home].env_of(role));
        let is_written = |name| {
            written.iter().any(|env| env.get(name).is_some())
                || name == MIN_PARTICIPANTS && scenario.floors.participants.is_some()
        };
        // The clients' image measures the floor, also for an archive.
        let is_measured = |name| name == MIN_PARTICIPANTS && self.images.is_guest(node);

        let mut env = self.settings(node).clone();
        for Variable { name, .. } in VARIABLES.iter().filter(|variable| variable.recommended(0).is_some()) {
            match files.variables.get(*name) {
                Some(_) if is_written(name) => {}
                Some(value) => drop(env.insert(name, value.clone())),
                None if is_measured(*name) => {}
                None => drop(env.remove(name)),
            }
        }
        if self.reads(node) {
            env.retain(|name, _| !Policy::of(name).is_for_publishing);
        }
        self.get_mut(node).env = env;
    }
}

type Values = BTreeMap<&'static str, String>;

/// The values for the description, and those that only a descriptor carries. The nodes themselves refuse an invalid one.
fn shared_settings(deployment: &Deployment) -> (Values, Values) {
    let [of_clients, of_servers] = [Role::Client, Role::Server].map(|role| deployment.env_of(role));
    let mut values =
        Values::from_iter(of_servers.get(MAX_ABSENT).map(|value| (MAX_ABSENT, value.to_owned())));
    for variable in ClientSettings::carried() {
        let env = if variable.roles.contains(&Role::Client) { &of_clients } else { &of_servers };
        let is_valid = |value: &&str| ClientSettings::default().set(variable.name, value).is_ok();
        let value = env.get(variable.name).filter(is_valid).or(variable.default());
        values.extend(value.map(|value| (variable.name, value.to_owned())));
    }
    values.into_iter().partition(|(name, _)| DESCRIBED.contains(name))
}
