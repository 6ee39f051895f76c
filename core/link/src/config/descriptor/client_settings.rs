//! The settings that all clients of an instance must have, because an unusual value can identify an author.

use std::collections::BTreeMap;
use std::time::Duration;

use zipnet_core::types::id::Role;
use zipnet_facts::variable::{Holds, Origin, ROUND_PERIOD, SEND_DELAY, Scope};
use zipnet_facts::{VARIABLES, Variable, deployment, duration};

use super::Unreadable;
use crate::config::reader::Reader;
use crate::config::{ConfigError, Derivations, parse_duration};

/// The client settings in a descriptor, by variable. Each value is valid, and has its canonical spelling.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSettings(BTreeMap<&'static str, String>);

impl ClientSettings {
    /// The variables that it can hold: [those of clients](Self::variables), and the servers' round period.
    pub fn carried() -> impl Iterator<Item = &'static Variable> {
        Self::variables().chain(Variable::named(ROUND_PERIOD))
    }

    /// The variables that clients share, and that no other field of a descriptor supplies.
    pub fn variables() -> impl Iterator<Item = &'static Variable> {
        VARIABLES.iter().filter(|variable| {
            let policy = variable.policy();
            variable.roles.contains(&Role::Client)
                && matches!(
                    (policy.origin, policy.scope),
                    (Origin::Description, Scope::Shared | Scope::Equal) | (Origin::Node, Scope::Equal)
                )
        })
    }

    /// The settings for an instance whose round period is unknown. They are those of a new deployment, except that the
    /// send delay suits a server's default period.
    #[must_use]
    pub fn recommended() -> Self {
        let setting = |variable: &Variable| {
            let value = variable.policy().recommended.fixed().or(variable.default())?;
            Some((variable.name, canonical(variable, value)?))
        };
        let mut settings = BTreeMap::from_iter(Self::variables().filter_map(setting));

        let period = Variable::named(ROUND_PERIOD).and_then(Variable::default).and_then(parse_duration);
        settings.extend(period.map(|period| (SEND_DELAY, deployment::send_delay_at(period).to_string())));
        Self(settings)
    }

    /// A variable's name in a descriptor's file, such as `send_delay`.
    #[must_use]
    pub fn key(variable: &str) -> String {
        variable.trim_start_matches("ZIPNET_").to_ascii_lowercase()
    }

    /// Whether the descriptor leaves all of them to each client, as formats 1 and 2 do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The value of a variable.
    #[must_use]
    pub fn get(&self, variable: &str) -> Option<&str> {
        self.0.get(variable).map(String::as_str)
    }

    /// The round period, which descriptors before format 4 leave to the servers.
    #[must_use]
    pub fn round_period(&self) -> Option<Duration> {
        self.get(ROUND_PERIOD).and_then(parse_duration)
    }

    /// Leaves the round period to the servers.
    pub fn omit_round_period(&mut self) {
        self.0.remove(ROUND_PERIOD);
    }

    /// The variables in alphabetical order, with their values.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter().map(|(variable, value)| (*variable, value.as_str()))
    }

    /// Sets one of the [variables](Self::carried).
    ///
    /// # Errors
    /// If it is another variable, or a client would refuse the value.
    pub fn set(&mut self, variable: &str, value: &str) -> Result<(), Unreadable> {
        self.set_key(&Self::key(variable), value)
    }

    pub(super) fn set_key(&mut self, key: &str, value: &str) -> Result<(), Unreadable> {
        let Some(variable) = Self::carried().find(|variable| Self::key(variable.name) == key) else {
            let known = Vec::from_iter(Self::carried().map(|variable| Self::key(variable.name))).join(", ");
            return Err(Unreadable::ClientSetting(format!("`{key}` is unknown: expected {known}")));
        };
        let env = &BTreeMap::from([(variable.name.to_owned(), value.to_owned())]);
        let (errors, warnings, derivations) = (Vec::new(), Vec::new(), Derivations::default());
        let mut reader = Reader { role: Role::Client, env, errors, warnings, derivations };
        reader.tuning();
        reader.duration(ROUND_PERIOD);
        reader.client(None);
        if let Some(error) = reader.errors.first() {
            return Err(Unreadable::ClientSetting(error.to_string().replacen(variable.name, key, 1)));
        }
        let value = canonical(variable, value).ok_or(Unreadable::Field("a client setting has no value"))?;
        self.0.insert(variable.name, value);
        Ok(())
    }

    /// Updates the values that come from a deployment's description. One that `described` lacks becomes the default.
    ///
    /// # Errors
    /// If a client would refuse a value.
    pub fn follow(&mut self, described: &BTreeMap<&'static str, String>) -> Result<(), Unreadable> {
        if self.is_empty() {
            return Ok(());
        }
        for variable in Self::variables().filter(|variable| variable.policy().origin == Origin::Description) {
            let value = described.get(variable.name).map(String::as_str).or(variable.default());
            self.set(variable.name, value.unwrap_or_default())?;
        }
        if self.0.remove(ROUND_PERIOD).is_some() { self.add_round_period(described) } else { Ok(()) }
    }

    /// Adds the round period of a deployment's description, which changes the fingerprint. Empty settings stay empty.
    ///
    /// # Errors
    /// If a server would refuse it.
    pub fn add_round_period(&mut self, described: &BTreeMap<&'static str, String>) -> Result<(), Unreadable> {
        let period = described.get(ROUND_PERIOD).filter(|_| !self.is_empty());
        period.map_or(Ok(()), |period| self.set(ROUND_PERIOD, period))
    }

    /// The error for a node whose own value differs from the descriptor's. An invalid value has none.
    #[must_use]
    pub fn contradiction(&self, variable: &'static str, value: &str) -> Option<ConfigError> {
        let described = self.get(variable)?;
        (canonical(Variable::named(variable)?, value)? != described).then(|| ConfigError::Invalid {
            variable,
            value: value.to_owned(),
            expected: format!("{described}, as in the descriptor, or leave it unset"),
        })
    }
}

/// A number without a sign or leading zeros, or a duration in the largest unit that divides it.
fn canonical(variable: &Variable, value: &str) -> Option<String> {
    if variable.holds != Holds::Time {
        return value.parse().ok().as_ref().map(u32::to_string);
    }
    parse_duration(value).map(duration::canonical)
}
