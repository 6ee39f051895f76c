//! The recommended configuration, in which nodes get what `zipnet deployment create` writes when a majority of the
//! operators is required.

use std::collections::BTreeSet;

use zipnet_facts::variable::{self, MAX_ABSENT, MIN_PARTICIPANTS, MIN_SERVERS, Weakens};
use zipnet_facts::{VARIABLES, Variable};

use crate::env::{Env, Setting};
use crate::node::Role;
use crate::scenario::{Deployment, Floors, Scenario};
use crate::value::Span;

/// The table `[recommended]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recommended {
    /// The variables whose values in the topology apply even if they are weaker than the recommended ones.
    pub keep: BTreeSet<&'static str>,
    /// If set, clients send like `zipnet join` with this `--within`. A `publish` keeps the arguments that it has.
    pub send_as_join: Option<Span>,
}

impl Scenario {
    /// Selects the recommended configuration. It replaces weaker values, except those of the variables in `keep`.
    pub fn recommend(&mut self, keep: &[&'static str]) {
        self.recommended.get_or_insert_default().keep.extend(keep);
        self.hardened = true;
        self.network.compact_records = true;
    }

    /// A deployment with the variables that its nodes get in this scenario's configuration.
    #[must_use]
    pub fn deployed(&self, written: &Deployment) -> Deployment {
        let mut deployed = written.clone();
        if self.recommended.is_none() {
            return deployed;
        }
        for (role, env) in [
            (Role::Server, &mut deployed.server_env),
            (Role::Aggregator, &mut deployed.aggregator_env),
            (Role::Client, &mut deployed.client_env),
        ] {
            *env = written.env_of(role);
            for name in self.replaced(written, role) {
                env.0.remove(name);
                deployed.env.0.remove(name);
            }
            for variable in VARIABLES.iter().filter(|variable| variable.roles.contains(&role)) {
                if let Some(value) = self.recommended_value(written, variable) {
                    env.0.entry(variable.name).or_insert(Setting::Fixed(value));
                }
            }
        }
        deployed
    }

    /// The floors of `[hardened]`, without a participant floor that the recommended one replaces.
    #[must_use]
    pub fn deployed_floors(&self) -> Floors {
        let mut floors = self.floors;
        floors.participants.take_if(|floor| {
            self.replaces(self.main(), Role::Client, MIN_PARTICIPANTS, &floor.get().to_string())
        });
        floors
    }

    /// Whether the client with this number is on a recommended deployment's first allow-list.
    #[must_use]
    pub fn lists_client(&self, deployment: &Deployment, number: u32) -> bool {
        !deployment.reads(Role::Client, number)
            && (!self.has_exact_lists() || deployment.starts(Role::Client, number))
    }

    /// The variables of a role whose values in the topology do not apply, because they are too weak.
    pub(crate) fn replaced(&self, deployment: &Deployment, role: Role) -> Vec<&'static str> {
        let Env(mut env) = deployment.env_of(role);
        env.retain(|name, setting| {
            setting.texts().iter().any(|own| self.replaces(deployment, role, name, own))
        });
        env.into_keys().collect()
    }

    fn replaces(&self, deployment: &Deployment, role: Role, name: &str, own: &str) -> bool {
        let Some(variable) = Variable::named(name).filter(|_| !self.keeps(name)) else { return false };
        let policy = variable.policy();
        let Some(recommended) = self.recommended_value(deployment, variable) else {
            let is_list =
                (policy.recommended, policy.weakens) == (variable::Recommended::Generated, Weakens::Dropping);
            // A server without this floor waits for all others, so every number weakens it.
            return if own.is_empty() { is_list } else { (name, role) == (MIN_SERVERS, Role::Server) };
        };
        let amount = |text| variable.amount(text, self.listed(deployment));
        amount(own).zip(amount(&recommended)).is_none_or(|(own, recommended)| {
            if policy.weakens == Weakens::Raising { own > recommended } else { own < recommended }
        })
    }

    fn keeps(&self, name: &str) -> bool {
        self.recommended.as_ref().is_none_or(|recommended| recommended.keep.contains(name))
    }

    fn recommended_value(&self, deployment: &Deployment, variable: &Variable) -> Option<String> {
        let listed = self.listed(deployment);
        // As with `zipnet deployment create --max-absent`, the fixed floor leaves room for the absent clients.
        if variable.name == MIN_PARTICIPANTS
            && self.keeps(MAX_ABSENT)
            && let Some(Ok(max_absent)) = deployment.env_of(Role::Server).get(MAX_ABSENT).map(str::parse)
        {
            return Some(variable::recommended_floor(listed, max_absent).to_string());
        }
        variable.recommended(listed)
    }

    /// The length of a deployment's first allow-list of clients.
    pub(crate) fn listed(&self, deployment: &Deployment) -> u32 {
        (1..=deployment.clients).map(|number| u32::from(self.lists_client(deployment, number))).sum()
    }
}
