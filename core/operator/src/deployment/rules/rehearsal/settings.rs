//! The settings of the simulated copy. Only numbers, durations and fixed words are taken, so no secret can be.

use std::collections::BTreeMap;
use std::time::Duration;

use zipnet_core::server::MaxAbsent;
use zipnet_facts::Variable;
use zipnet_facts::variable::{Holds, MAX_ABSENT, MIN_PARTICIPANTS, Policy, ROUND_PERIOD, SEND_DELAY};
use zipnet_link::config::descriptor::ClientSettings;
use zipnet_link::config::{parameter_settings, parse_duration};

use super::State;
use super::topology::{BYSTANDERS_MAX, Simulated, Topology};
use crate::deployment::rules::derive;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::settings::SHARED;

/// The simulator's final check gives a message 40 rounds, which a longer mean delay would sometimes exceed.
pub(super) const SEND_DELAY_MAX: u32 = 5;

pub(super) const MIN_OPERATORS: &str = "min_operators";
pub(super) const MIN_SERVERS: &str = "min_servers";

/// By variable, or by the name of a floor that has none.
pub(super) type Values = BTreeMap<&'static str, String>;

/// The settings of one state, adjusted for the members that are left out.
#[derive(Clone, Copy)]
pub(super) struct Settings<'a> {
    pub(super) topology: &'a Topology,
    pub(super) state: &'a State,
}

impl Settings<'_> {
    /// What `zipnet deployment set` needs to give a copy this description, apart from the round parameters.
    pub(super) fn shared(self) -> Values {
        let Description { descriptor, settings, planned, .. } = &self.state.description;
        let mut values = Values::from([
            (MIN_PARTICIPANTS, descriptor.min_participants.to_string()),
            (MIN_OPERATORS, planned.min_operators().to_string()),
        ]);
        values.extend(descriptor.min_servers.map(|floor| (MIN_SERVERS, floor.to_string())));
        for shared in &SHARED {
            let name = shared.variable;
            let value = settings.get(name).cloned().or_else(|| self.undescribed(name));
            values.extend(value.map(|value| (name, value)));
        }
        values.into_iter().map(|(name, value)| (name, self.scaled(name, &value))).collect()
    }

    /// What the nodes use if the description lacks a setting.
    fn undescribed(self, name: &str) -> Option<String> {
        if name == MAX_ABSENT {
            return Some(self.state.description.listed().to_string());
        }
        let mut local = self.state.local.values().filter(|_| name == ROUND_PERIOD);
        local.find_map(|node| node.settings.get(name)).or(Variable::named(name)?.default()).map(str::to_owned)
    }

    pub(super) fn parameters(self) -> Values {
        parameter_settings(&self.state.description.descriptor.params).into_iter().collect()
    }

    /// What was edited in a node's folder. A node without a folder here has the timing of a local node of its kind.
    pub(super) fn edits(self, node: &Simulated) -> Values {
        let State { description, local, .. } = self.state;
        let own = node.peer.and_then(|peer| local.get(&peer));
        let similar = description.of_kind(node.kind).find_map(|other| local.get(&other.peer));
        let Some(source) = own.or(similar) else { return Values::new() };

        let common = derive::common(description, node.kind);
        let mut edits = Values::new();
        for Variable { name, holds, .. } in editable(node.kind) {
            let written = common.settings.get(name).or(Policy::of(name).recommended.fixed());
            if let Some(value) = source.settings.get(name)
                && Some(value) != written
                && (own.is_some() || *holds == Holds::Time)
            {
                edits.insert(name, self.scaled(name, &value.split_whitespace().collect::<String>()));
            }
        }
        edits
    }

    /// A node's value of a variable, or the default.
    fn value(self, node: &Simulated, name: &str) -> Option<String> {
        let written = self.edits(node).remove(name).or_else(|| self.shared().remove(name));
        written.or_else(|| Some(Variable::named(name)?.default()?.to_owned()))
    }

    pub(super) fn number(self, node: &Simulated, name: &str) -> u32 {
        self.value(node, name).and_then(|it| it.parse().ok()).unwrap_or(0)
    }

    pub(super) fn time(self, node: &Simulated, name: &str) -> Option<Duration> {
        parse_duration(&self.value(node, name)?)
    }

    /// How many of these counted members a server requires.
    pub(super) fn participant_floor(self, server: &Simulated, counted: usize) -> usize {
        let counted = u32::try_from(counted).unwrap_or(u32::MAX);
        let max_absent = self.value(server, MAX_ABSENT).and_then(|it| it.parse::<MaxAbsent>().ok());
        max_absent.map_or(0, |it| it.floor(counted)).max(self.number(server, MIN_PARTICIPANTS)) as usize
    }

    fn scaled(self, name: &str, value: &str) -> String {
        let Topology { omitted, omitted_absent, .. } = *self.topology;
        let number = value.parse::<u32>().ok();
        let adjusted = match name {
            MIN_PARTICIPANTS => number.map(|floor| scaled_floor(self.topology, floor)),
            MAX_ABSENT if omitted > 0 => {
                let counted = self.state.description.size().counted;
                value.parse().ok().map(|most: MaxAbsent| most.of(counted).saturating_sub(omitted_absent))
            }
            SEND_DELAY => number.map(|rounds| rounds.min(SEND_DELAY_MAX)),
            _ => None,
        };
        adjusted.map_or_else(|| value.to_owned(), |number| number.to_string())
    }
}

/// The variables whose edits are simulated. A node must agree with its descriptor about the others.
pub(super) fn editable(kind: Kind) -> impl Iterator<Item = &'static Variable> {
    kind.variables().filter(|variable| {
        matches!(variable.holds, Holds::Time | Holds::Count { .. } | Holds::Rounds | Holds::NumberOrShare)
            && ClientSettings::carried().all(|carried| carried.name != variable.name)
    })
}

/// These values as flags, each after a space.
pub(super) fn flags(values: &Values) -> String {
    let flag = |name: &str| ClientSettings::key(name).replace('_', "-");
    values.iter().map(|(name, value)| format!(" --{} {value}", flag(name))).collect()
}

/// A floor that needs some of the omitted members to return requires all simulated ones. Otherwise, a higher floor stays
/// higher, so that its change is one.
fn scaled_floor(topology: &Topology, floor: u32) -> u32 {
    let scale = |floor: u32| {
        let rest = floor.saturating_sub(topology.omitted - topology.omitted_absent);
        rest.min(floor.saturating_sub(topology.omitted).max(BYSTANDERS_MAX)).max(floor.min(2))
    };
    let least = if floor > topology.lower_floor { scale(topology.lower_floor) + 1 } else { 0 };
    scale(floor).max(least.min(BYSTANDERS_MAX))
}
