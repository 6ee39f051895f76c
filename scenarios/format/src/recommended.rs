//! The configurations in which nodes get what `zipnet deployment create` writes.

use std::collections::BTreeSet;

use zipnet_core::layout::coded::{PIECES_MAX, TAG_BYTES};
use zipnet_facts::variable::{
    self, MAX_ABSENT, MIN_PARTICIPANTS, MIN_SERVERS, ROUND_PERIOD, SEND_DELAY, Weakens,
};
use zipnet_facts::{VARIABLES, Variable, deployment};

use crate::env::{Env, Setting};
use crate::node::Role;
use crate::params::Params;
use crate::scenario::{Deployment, Floors, Scenario, Schema};
use crate::value::Span;

// What the tables `[recommended]` and `[recommended.metered]` of schema 1 stand for.
const MAJORITY_SEND_DELAY: &str = "3";
const METERED_PERIOD: &str = "7.5s";
const METERED_SEND_DELAY: &str = "1";
/// Six slots stand for coded rows of 3 bytes. A step that changes the slots thus changes the rows too.
const METERED_SLOTS: u64 = 6;

/// How the nodes of a deployment are set up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recommended {
    /// Which rounds and floors they get.
    pub profile: Profile,
    /// The variables whose values in the topology apply even if they are weaker than the recommended ones.
    pub keep: BTreeSet<&'static str>,
    /// If set, clients send like `zipnet join` with this `--within`. A `publish` keeps the arguments that it has.
    pub send_as_join: Option<Span>,
}

/// The rounds and floors of a deployment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Profile {
    /// The table `[recommended]` of schema 1: the rounds of bare nodes, and a majority of the operators.
    #[default]
    Majority,
    /// That table with `metered`: a small coded vector, and slower rounds.
    Metered,
    /// What `zipnet deployment create` writes without flags. `sim/tests/recommended.rs` compares the two.
    Created,
}

/// The round period that a file sets, and the one that its servers get.
struct ReplacedPeriod {
    written_ms: u64,
    deployed_ms: u64,
}

impl Profile {
    /// The round parameters of a deployment with this many clients. Sizes that the file has changed stay as they are.
    pub(crate) fn sized(self, written: Params, clients: u32) -> Params {
        match self {
            Self::Majority => written,
            Self::Metered => {
                let has_default_sizes = written == Params { layout: written.layout, ..Params::DEFAULT };
                if has_default_sizes { Params { num_slots: METERED_SLOTS, ..written } } else { written }
            }
            Self::Created => {
                let longest = written.max_message_bytes.unwrap_or(0) + TAG_BYTES as u64;
                let row_bytes =
                    longest.div_ceil(PIECES_MAX as u64).max(deployment::row_bytes(clients).into());
                Params { row_bytes: written.row_bytes.or(Some(row_bytes)), ..written }
            }
        }
    }
}

impl Scenario {
    /// Selects the recommended configuration. It replaces weaker values, except those of the variables in `keep`.
    pub fn recommend(&mut self, keep: &[&'static str]) {
        self.recommended.get_or_insert_default().keep.extend(keep);
        self.hardened = true;
        self.network.compact_records = true;
    }

    /// Whether nodes get what `zipnet deployment create` writes without flags.
    #[must_use]
    pub fn is_as_created(&self) -> bool {
        self.profile() == Some(Profile::Created)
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

    /// The timeout of a step's wait for rounds. It allows as many periods as the file does, even if the profile
    /// has replaced the file's period.
    #[must_use]
    pub fn timeout_for_rounds(&self, written: Span) -> Span {
        let Some(periods) = self.replaced_period() else { return written };
        let scaled = written.millis().saturating_mul(periods.deployed_ms).checked_div(periods.written_ms);
        scaled.and_then(Span::from_millis).unwrap_or(Span::MAX)
    }

    /// The longest allowed gap between rounds. A gap includes the waits for the round that fails and for the next
    /// one, so it grows by twice as much as a period that the profile has replaced.
    #[must_use]
    pub fn gap_between_rounds(&self, written: Span) -> Span {
        let Some(periods) = self.replaced_period() else { return written };
        let growth_ms = periods.deployed_ms.saturating_sub(periods.written_ms).saturating_mul(2);
        Span::from_millis(written.millis().saturating_add(growth_ms)).unwrap_or(Span::MAX)
    }

    fn replaced_period(&self) -> Option<ReplacedPeriod> {
        let written = match (self.schema, self.profile()?) {
            (Schema::Two, _) | (Schema::One, Profile::Majority) => None,
            (Schema::One, Profile::Metered) => period_of(self.main()),
            (Schema::One, Profile::Created) => period_of(self.main()).or_else(bare_period),
        };
        let deployed = period_of(&self.deployed(self.main()))?;
        Some(ReplacedPeriod { written_ms: written?.millis(), deployed_ms: deployed.millis() })
    }

    fn profile(&self) -> Option<Profile> {
        self.recommended.as_ref().map(|recommended| recommended.profile)
    }

    /// Whether the client with this number is on a recommended deployment's first allow-list.
    #[must_use]
    pub fn lists_client(&self, deployment: &Deployment, number: u32) -> bool {
        let starts = |number| deployment.starts(Role::Client, number);
        let lists_newcomers = match self.schema {
            Schema::One => !self.exact_lists,
            // In a cold start, all clients are founding members.
            Schema::Two => !(1..=deployment.clients).any(starts),
        };
        !deployment.reads(Role::Client, number) && (lists_newcomers || starts(number))
    }

    /// Whether the topology has a value that does not apply, because it is too weak.
    pub(crate) fn replaces_any(&self) -> bool {
        let has_replaced =
            |deployment| Role::ALL.into_iter().any(|role| !self.replaced(deployment, role).is_empty());
        self.deployments.iter().any(has_replaced) || self.deployed_floors() != self.floors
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
        match (self.profile()?, variable.name) {
            (Profile::Majority, ROUND_PERIOD) => return None,
            (Profile::Majority, SEND_DELAY) => return Some(MAJORITY_SEND_DELAY.to_owned()),
            (Profile::Metered, ROUND_PERIOD) => return Some(METERED_PERIOD.to_owned()),
            (Profile::Metered, SEND_DELAY) => return Some(METERED_SEND_DELAY.to_owned()),
            // The command takes any period, and chooses a delay that suits it.
            (Profile::Created, ROUND_PERIOD) if period_of(deployment).is_some() => return None,
            (Profile::Created, SEND_DELAY) => {
                let period = period_of(deployment).map_or_else(deployment::round_period, Span::duration);
                return Some(deployment::send_delay_at(period).to_string());
            }
            _ => {}
        }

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

/// The round period in a deployment's variables, if it has one.
fn period_of(deployment: &Deployment) -> Option<Span> {
    Span::parse(deployment.env_of(Role::Server).get(ROUND_PERIOD)?).ok()
}

/// The period of a server that has no such variable.
fn bare_period() -> Option<Span> {
    Span::parse(Variable::named(ROUND_PERIOD)?.default()?).ok()
}
