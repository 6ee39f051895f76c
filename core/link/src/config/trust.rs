//! The rules that keep trust from being a default, and the switch that lifts them for tests.

use std::collections::BTreeMap;

use zipnet_facts::variable::{AGGREGATOR, ALLOWED_CLIENTS, ALLOWED_SERVERS, MESSAGE, TEST_SWITCH};

use super::{Config, ConfigError, Part};

/// A message hides among nobody in a smaller round.
const FLOOR_MIN: u32 = 2;

/// Whether these variables set the switch for tests.
#[must_use]
pub fn is_test(env: &BTreeMap<String, String>) -> bool {
    env.get(TEST_SWITCH).is_some_and(|value| value == "true")
}

/// The lowest participant floor of a node whose descriptor has this one.
pub(super) fn floor_under(described: u32, is_test: bool) -> u32 {
    if is_test { described } else { described.max(FLOOR_MIN) }
}

impl Config {
    /// Whether a client may send messages. Without a descriptor, any party can supply its servers.
    #[must_use]
    pub const fn may_write(&self) -> bool {
        self.descriptor.is_some() || self.is_test
    }

    /// Whether the instance serves rounds and history only to listed ids.
    #[must_use]
    pub fn is_private(&self) -> bool {
        self.descriptor.as_ref().is_some_and(|descriptor| descriptor.is_private)
    }

    /// The lowest participant floor that a client may have.
    #[must_use]
    pub fn least_participants(&self) -> u32 {
        self.descriptor.as_ref().map_or(1, |it| floor_under(it.min_participants, self.is_test))
    }

    /// Checks that a reader knows whose signatures confirm a record.
    ///
    /// # Errors
    /// If it has neither a descriptor nor pins.
    pub fn check_reader(&self) -> Result<(), ConfigError> {
        let has_pins = matches!(&self.part, Part::Client(part) if !part.pins.is_empty());
        if has_pins || self.descriptor.is_some() || self.is_test {
            Ok(())
        } else {
            Err(ConfigError::NobodyTrusted)
        }
    }

    /// The settings that leave a node open, although its descriptor makes members rely on it.
    pub(super) fn unsafe_settings(&self) -> Vec<ConfigError> {
        match &self.part {
            Part::Server(_) | Part::Aggregator(_) if self.is_private() && self.allowed_clients.is_none() => {
                vec![ConfigError::Unlisted { variable: ALLOWED_CLIENTS }]
            }
            _ if self.is_test => Vec::new(),
            Part::Server(part) if self.descriptor.is_some() => {
                let is_gated = self.wanted.gate.is_some();
                let lists = [
                    (
                        ALLOWED_CLIENTS,
                        self.allowed_clients.is_some() || is_gated && self.attestation.gates_clients,
                    ),
                    (ALLOWED_SERVERS, part.allowed.is_some() || is_gated),
                    (AGGREGATOR, part.aggregator.is_some()),
                ];
                let missing = lists.into_iter().filter(|(_, is_set)| !is_set);
                missing.map(|(variable, _)| ConfigError::Unlisted { variable }).collect()
            }
            Part::Client(part) if part.message.is_some() => vec![ConfigError::OnlyForTests { what: MESSAGE }],
            Part::Server(_) | Part::Aggregator(_) | Part::Client(_) | Part::Reader(_) => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Role;
    use zipnet_facts::variable::{COMMITTEE_SECRET, DESCRIPTOR, INSTANCE, SECRET, SERVERS};

    use super::*;
    use crate::config::descriptor::Descriptor;
    use crate::config::descriptor::tests::descriptor;
    use crate::config::{Build, read_files};
    use crate::sample::peer;

    const SWITCH: (&str, &str) = (TEST_SWITCH, "true");
    const DESCRIBED: (&str, &str) = (DESCRIPTOR, "acme.json");

    /// The descriptor allows rounds with one participant.
    fn read(role: Role, variables: &[(&str, &str)]) -> Result<Config, Vec<ConfigError>> {
        let secret = "07".repeat(32);
        let mut all = vec![(INSTANCE, "acme.mainnet"), (SECRET, &secret)];
        all.extend((role == Role::Server).then_some((COMMITTEE_SECRET, secret.as_str())));
        let mut env = all
            .iter()
            .chain(variables)
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();

        let described = Descriptor { min_participants: 1, ..descriptor() }.text();
        read_files(&mut env, |path| {
            Ok(if path == "acme.json" { described.clone() } else { peer(5).to_string() })
        })?;
        Ok(Config::from_env(role, &env, Build::CURRENT)?.0)
    }

    #[test]
    fn a_client_writes_only_with_a_descriptor_and_never_alone() {
        let pin = peer(1).to_string();
        for (variables, may_write, floor) in [
            (&[][..], false, 1),
            (&[(SERVERS, pin.as_str())], false, 1),
            (&[(TEST_SWITCH, "false")], false, 1),
            (&[DESCRIBED], true, 2),
            (&[SWITCH], true, 1),
            (&[DESCRIBED, SWITCH], true, 1),
        ] {
            let config = read(Role::Client, variables).unwrap();
            let Part::Client(part) = &config.part else { panic!("a client has its part") };
            assert_eq!((config.may_write(), part.min_participants), (may_write, floor), "{variables:?}");
        }
    }

    #[test]
    fn a_reader_needs_somebody_to_trust() {
        let pin = peer(1).to_string();
        assert_eq!(read(Role::Client, &[]).unwrap().check_reader(), Err(ConfigError::NobodyTrusted));
        for variable in [DESCRIBED, (SERVERS, &pin), SWITCH] {
            assert_eq!(read(Role::Client, &[variable]).unwrap().check_reader(), Ok(()));
        }
    }

    #[test]
    fn a_server_with_a_descriptor_needs_each_list() {
        let id = peer(1).to_string();
        let lists =
            [(ALLOWED_CLIENTS, "./clients"), (ALLOWED_SERVERS, id.as_str()), (AGGREGATOR, id.as_str())];
        assert!(read(Role::Server, &[&lists[..], &[DESCRIBED]].concat()).is_ok());
        assert!(read(Role::Server, &[]).is_ok() && read(Role::Server, &[DESCRIBED, SWITCH]).is_ok());

        for (variable, _) in lists {
            let others = Vec::from_iter(lists.into_iter().filter(|it| it.0 != variable).chain([DESCRIBED]));
            assert_eq!(read(Role::Server, &others).unwrap_err(), [ConfigError::Unlisted { variable }]);
        }
    }

    #[test]
    fn a_message_at_the_start_needs_the_switch() {
        let refused = read(Role::Client, &[DESCRIBED, (MESSAGE, "hi")]).unwrap_err();
        assert_eq!(refused, [ConfigError::OnlyForTests { what: MESSAGE }]);
        assert!(read(Role::Client, &[SWITCH, (MESSAGE, "hi")]).is_ok());
    }
}
