//! The recommended configuration, in which nodes get what `zipnet deployment create` writes when a majority of the
//! operators is required.

use std::collections::BTreeSet;

use zipnet_facts::variable::{
    self, MAX_ABSENT, MIN_PARTICIPANTS, MIN_SERVERS, ROUND_PERIOD, SEND_DELAY, Weakens,
};
use zipnet_facts::{VARIABLES, Variable};

use crate::env::{Env, Setting};
use crate::node::Role;
use crate::params::Params;
use crate::scenario::{Deployment, Floors, Scenario};
use crate::value::Span;
use crate::words::Layout;

// What the start procedure's `--layout coded --metered 60 --send-delay 1` gives a group with three servers.
// `sim/tests/recommended.rs` compares these values with those of the real command.
const METERED_PERIOD: &str = "7.5s";
const METERED_SEND_DELAY: &str = "1";
/// Six slots stand for coded rows of 3 bytes. A step that changes the slots thus changes the rows too.
const METERED_SLOTS: u64 = 6;

/// The table `[recommended]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recommended {
    /// The variables whose values in the topology apply even if they are weaker than the recommended ones.
    pub keep: BTreeSet<&'static str>,
    /// If set, clients send like `zipnet join` with this `--within`. A `publish` keeps the arguments that it has.
    pub send_as_join: Option<Span>,
    /// Whether the instance has the small coded vector, the period and the send delay that are recommended to a group.
    pub metered: bool,
}

/// The round period that a file sets, and the one that its servers get.
struct ReplacedPeriod {
    written_ms: u64,
    deployed_ms: u64,
}

/// The round parameters of a metered deployment. Sizes that the file has changed stay as they are.
pub(crate) fn metered_params(written: Params) -> Params {
    let coded = Params { layout: Layout::Coded, ..written };
    let has_default_sizes = coded == Params { layout: Layout::Coded, ..Params::DEFAULT };
    if has_default_sizes { Params { num_slots: METERED_SLOTS, ..coded } } else { coded }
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

    /// The timeout of a step's wait for rounds. It allows as many periods as the file does, even if `metered` has
    /// replaced the file's period.
    #[must_use]
    pub fn timeout_for_rounds(&self, written: Span) -> Span {
        let Some(periods) = self.replaced_period() else { return written };
        let scaled = written.millis().saturating_mul(periods.deployed_ms).checked_div(periods.written_ms);
        scaled.and_then(Span::from_millis).unwrap_or(Span::MAX)
    }

    /// The longest allowed gap between rounds. A gap includes the waits for the round that fails and for the next
    /// one, so it grows by twice as much as a period that `metered` has replaced.
    #[must_use]
    pub fn gap_between_rounds(&self, written: Span) -> Span {
        let Some(periods) = self.replaced_period() else { return written };
        let growth_ms = periods.deployed_ms.saturating_sub(periods.written_ms).saturating_mul(2);
        Span::from_millis(written.millis().saturating_add(growth_ms)).unwrap_or(Span::MAX)
    }

    fn replaced_period(&self) -> Option<ReplacedPeriod> {
        if !self.is_metered() {
            return None;
        }
        let period_ms = |deployment: &Deployment| {
            let env = deployment.env_of(Role::Server);
            Span::parse(env.get(ROUND_PERIOD)?).ok().map(Span::millis)
        };
        let written_ms = period_ms(self.main())?;
        let deployed_ms = period_ms(&self.deployed(self.main()))?;
        Some(ReplacedPeriod { written_ms, deployed_ms })
    }

    fn is_metered(&self) -> bool {
        self.recommended.as_ref().is_some_and(|recommended| recommended.metered)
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
        match variable.name {
            ROUND_PERIOD if self.is_metered() => return Some(METERED_PERIOD.to_owned()),
            SEND_DELAY if self.is_metered() => return Some(METERED_SEND_DELAY.to_owned()),
            // Stored files keep their period, and the delay that suits a server's default period.
            ROUND_PERIOD => return None,
            SEND_DELAY => return Some("3".to_owned()),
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
