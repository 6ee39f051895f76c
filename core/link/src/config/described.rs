//! The settings that a descriptor supplies. Local settings can only raise its floors and add to its pins.

use std::collections::BTreeMap;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{PeerId, Role, UniqueId};
use zipnet_facts::variable::{
    ATTESTATION, COLLATERAL, DESCRIPTOR, INSTANCE, KEY_LIFETIME, MANIFEST, MIN_PARTICIPANTS, MIN_SERVERS,
    RELEASE_KEY, REQUIRE_COUNTERSIGNATURES, ROUND_PERIOD, UNIVERSE,
};

use super::files::content;
use super::mistake::{ConfigError, Warning};
use super::parameters::{PARAMETER_VARIABLES, parameter_settings};
use super::trust;
use super::value::parse_key;
use crate::config::descriptor::{ClientSettings, Descriptor};

/// Reads the descriptor, if one is set, and writes its values into the variables.
///
/// # Errors
/// If it is unreadable, or if a variable contradicts it.
pub(super) fn apply(
    role: Role,
    env: &mut BTreeMap<String, String>,
    warnings: &mut Vec<Warning>,
) -> Result<Option<Descriptor>, Vec<ConfigError>> {
    let Some((path, text)) = content(env, DESCRIPTOR) else { return Ok(None) };
    let path = path.to_owned();
    let unusable = |why| vec![ConfigError::Unreadable { file: DESCRIPTOR, path: path.clone(), why }];
    let descriptor = Descriptor::parse(text).map_err(|why| unusable(why.to_string()))?;
    let is_test = trust::is_test(env);
    let floor = trust::floor_under(descriptor.min_participants, is_test);
    warnings.extend(Descriptor::warnings(text));
    let mut variables = Variables { env, errors: Vec::new() };
    variables.fix(INSTANCE, descriptor.operators.instance().name(), |one, other| one == other);
    variables.fix(UNIVERSE, &descriptor.universe, |one, other| {
        UniqueId::from_text(one) == UniqueId::from_text(other)
    });
    variables.fix_parameters(&descriptor.params);
    if role == Role::Server {
        warnings.extend(variables.follow_as_server(&descriptor, floor));
        variables.share(ROUND_PERIOD, &descriptor.client_settings);
        variables.default_to(KEY_LIFETIME, &descriptor.client_settings);
        if !is_test {
            variables.default_to(KEY_LIFETIME, &ClientSettings::recommended());
        }
    }
    if role == Role::Client {
        for variable in ClientSettings::variables() {
            variables.share(variable.name, &descriptor.client_settings);
            if !is_test {
                variables.default_to(variable.name, &ClientSettings::recommended());
            }
        }
        variables.raise(MIN_PARTICIPANTS, floor);
        if let Some(floor) = descriptor.min_servers {
            variables.raise(MIN_SERVERS, floor);
        }
        if let Some(required) = descriptor.attestation {
            if variables.get(MANIFEST).is_none() {
                return Err(unusable(format!(
                    "the instance requires attested servers: set {MANIFEST} and {COLLATERAL} as well"
                )));
            }
            let key = PeerId(required.release_key).to_string();
            variables.fix(RELEASE_KEY, &key, |one, other| parse_key(one) == parse_key(other));
            if required.countersignatures {
                variables.fix(REQUIRE_COUNTERSIGNATURES, "true", |set, _| matches!(set, "true" | "1"));
            }
        }
    }
    if variables.errors.is_empty() { Ok(Some(descriptor)) } else { Err(variables.errors) }
}

struct Variables<'a> {
    env: &'a mut BTreeMap<String, String>,
    errors: Vec<ConfigError>,
}

impl Variables<'_> {
    fn get(&self, variable: &str) -> Option<&str> {
        self.env.get(variable).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Sets a variable. A local value must agree with the descriptor's.
    fn fix(&mut self, variable: &'static str, value: &str, agrees: fn(&str, &str) -> bool) {
        match self.get(variable).filter(|set| !agrees(set, value)).map(str::to_owned) {
            Some(set) => {
                let expected = format!("{value}, as in the descriptor, or leave it unset");
                self.errors.push(ConfigError::Invalid { variable, value: set, expected });
            }
            None => drop(self.env.insert(variable.to_owned(), value.to_owned())),
        }
    }

    /// Like [`Self::fix`] for a client setting, if the descriptor has it.
    fn share(&mut self, variable: &'static str, settings: &ClientSettings) {
        match self.get(variable).map(|own| settings.contradiction(variable, own)) {
            Some(error) => self.errors.extend(error),
            None => {
                self.env.extend(settings.get(variable).map(|value| (variable.to_owned(), value.to_owned())))
            }
        }
    }

    /// Takes this value for a variable that is unset.
    fn default_to(&mut self, variable: &str, settings: &ClientSettings) {
        if self.get(variable).is_none() {
            self.env.extend(settings.get(variable).map(|value| (variable.to_owned(), value.to_owned())));
        }
    }

    /// Sets the round parameters. The variables of the other layout must be unset.
    fn fix_parameters(&mut self, params: &RoundParams) {
        let settings = parameter_settings(params);
        for variable in PARAMETER_VARIABLES {
            if let Some((_, value)) = settings.iter().find(|(name, _)| *name == variable) {
                self.fix(variable, value, |set, value| {
                    set.trim_start_matches('0').eq_ignore_ascii_case(value)
                });
            } else if let Some(value) = self.get(variable).map(str::to_owned) {
                let expected = format!("no value, because the descriptor's layout is {}", params.layout());
                self.errors.push(ConfigError::Invalid { variable, value, expected });
            }
        }
    }

    /// Raises a server's floors, because clients decline the rounds below the descriptor's.
    fn follow_as_server(&mut self, descriptor: &Descriptor, participants: u32) -> Vec<Warning> {
        // A server without a server floor requires all running servers, so setting one would let rounds omit some.
        let servers = descriptor.min_servers.filter(|_| self.get(MIN_SERVERS).is_some());
        let mut warnings = Vec::new();
        for (variable, floor) in [(MIN_PARTICIPANTS, Some(participants)), (MIN_SERVERS, servers)] {
            let Some(floor) = floor else { continue };
            if self.get(variable).is_some_and(|set| is_below(set, floor)) {
                warnings.push(Warning::BelowDescriptor { variable, floor });
            }
            self.raise(variable, floor);
        }
        // A descriptor can supply neither a platform nor a manifest.
        let attested =
            self.get(RELEASE_KEY).and_then(parse_key).filter(|_| self.get(ATTESTATION) == Some("tdx"));
        if descriptor.attestation.is_some_and(|required| attested != Some(required.release_key)) {
            warnings.push(Warning::Unattested);
        }
        warnings
    }

    /// Raises a floor. An unparsable value stays, and is reported with the other settings.
    fn raise(&mut self, variable: &'static str, floor: u32) {
        if self.get(variable).is_none_or(|set| is_below(set, floor)) {
            self.env.insert(variable.to_owned(), floor.to_string());
        }
    }
}

fn is_below(value: &str, floor: u32) -> bool {
    value.parse().is_ok_and(|value| (1..floor).contains(&value))
}

#[cfg(test)]
mod tests {
    use zipnet_core::layout::coded::Code;
    use zipnet_facts::variable::{CADENCE, KEY_LIFETIME, LAYOUT, NUM_SLOTS, ROW_BYTES, SEND_DELAY};

    use super::*;
    use crate::config::descriptor::Required;
    use crate::config::descriptor::tests::{descriptor, with_settings};
    use crate::config::{Build, ClientPart, Config, Part, read_files};
    use crate::sample::peer;

    fn client(descriptor: &Descriptor, local: &[(&str, &str)]) -> Result<(Config, ClientPart), String> {
        let variables = [(DESCRIPTOR, "acme.json")].iter().chain(local);
        let mut env = variables.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        read_files(&mut env, |_| Ok(descriptor.text())).map_err(|errors| errors[0].to_string())?;
        let (config, warnings) =
            Config::from_env(Role::Client, &env, Build::CURRENT).map_err(|errors| errors[0].to_string())?;
        assert_eq!(warnings, []);
        let Part::Client(part) = config.part.clone() else { panic!("a client has its part") };
        Ok((config, part))
    }

    #[test]
    fn a_descriptor_is_all_that_a_client_needs() {
        let (config, part) = client(&descriptor(), &[]).unwrap();
        assert_eq!(
            (config.instance.name(), part.min_participants, part.min_servers),
            ("acme.mainnet", 5, Some(2))
        );
        assert_eq!(Vec::from_iter(config.bootstrap.iter().map(|first| first.peer)), [peer(1), peer(2)]);
    }

    #[test]
    fn a_client_follows_the_client_settings() {
        let mut descriptor = with_settings();
        descriptor.client_settings.set(CADENCE, "2").unwrap();
        for local in [&[][..], &[(KEY_LIFETIME, "900s"), (SEND_DELAY, "03"), (CADENCE, "")]] {
            let (config, part) = client(&descriptor, local).unwrap();
            assert_eq!((config.tuning.rekey_s, part.send_delay, part.cadence), (900, 3, 2));
        }
    }

    #[test]
    fn a_descriptor_without_client_settings_gives_every_program_the_same_ones() {
        let mut partial = descriptor();
        partial.client_settings.set(CADENCE, "1").unwrap();
        for descriptor in [descriptor(), partial] {
            let (config, part) = client(&descriptor, &[]).unwrap();
            assert_eq!((config.tuning.rekey_s, part.send_delay), (900, 3));
        }
    }

    #[test]
    fn a_differing_client_setting_is_an_error() {
        for (variable, value, described) in
            [(SEND_DELAY, "0", "3"), (CADENCE, "2", "1"), (KEY_LIFETIME, "1h", "15m")]
        {
            let error = client(&with_settings(), &[(variable, value)]).unwrap_err();
            let expected =
                format!("{variable}={value} is invalid: expected {described}, as in the descriptor");
            assert!(error.starts_with(&expected), "{error}");
        }
    }

    #[test]
    fn a_server_has_the_period_of_its_descriptor() {
        let mut descriptor = with_settings();
        descriptor.client_settings.set(ROUND_PERIOD, "7.5s").unwrap();
        for (own, expected) in [("", Some("7500ms")), ("7.5s", Some("7.5s")), ("1s", None)] {
            let variables = [(DESCRIPTOR, "acme.json"), (ROUND_PERIOD, own)];
            let mut env = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
            read_files(&mut env, |_| Ok(descriptor.text())).unwrap();

            let applied = apply(Role::Server, &mut env, &mut Vec::new());
            assert_eq!(applied.ok().map(|_| env[ROUND_PERIOD].as_str()), expected);
        }
    }

    #[test]
    fn a_misplaced_field_warns() {
        let text = descriptor().text().replace("\"num_slots\"", "\"min_servers\": 3, \"num_slots\"");
        let mut env = BTreeMap::from([(DESCRIPTOR.to_owned(), "acme.json".to_owned())]);
        read_files(&mut env, |_| Ok(text.clone())).unwrap();
        let (_, warnings) = Config::from_env(Role::Client, &env, Build::CURRENT).unwrap();
        assert_eq!(warnings, [Warning::MisplacedField { field: "min_servers".to_owned() }]);
    }

    #[test]
    fn local_settings_only_tighten_a_descriptor() {
        for (local, floors) in [("1", (5, Some(2))), ("9", (9, Some(9)))] {
            let (_, part) =
                client(&descriptor(), &[(MIN_PARTICIPANTS, local), (MIN_SERVERS, local)]).unwrap();
            assert_eq!((part.min_participants, part.min_servers), floors);
        }
        let error = client(&descriptor(), &[(INSTANCE, "acme.testnet")]).unwrap_err();
        assert!(error.contains("expected acme.mainnet, as in the descriptor"), "{error}");

        let attestation = Some(Required { release_key: [7; 32], countersignatures: true });
        let attested = Descriptor { attestation, ..descriptor() };
        assert!(client(&attested, &[]).unwrap_err().contains("set ZIPNET_MANIFEST and ZIPNET_COLLATERAL"));
        let files = [(MANIFEST, "./manifest"), (COLLATERAL, "./collateral")];
        let (config, part) = client(&attested, &files).unwrap();
        assert!(part.requires_countersignatures && config.wanted.gate.unwrap().release_key == [7; 32]);
        for looser in [(REQUIRE_COUNTERSIGNATURES, "false"), (RELEASE_KEY, &"08".repeat(32))] {
            let error = client(&attested, &[files[0], files[1], looser]).unwrap_err();
            assert!(error.starts_with(looser.0) && error.contains("as in the descriptor"), "{error}");
        }
    }

    #[test]
    fn a_descriptor_supplies_the_round_parameters() {
        let coded = RoundParams::coded(Code::new(64, 4096).unwrap());
        for params in [RoundParams::new(32, 512, 16).unwrap(), coded] {
            let (config, _) = client(&Descriptor { params, ..descriptor() }, &[]).unwrap();
            assert_eq!(config.build.params, params);
        }
        let descriptor = Descriptor { params: coded, ..descriptor() };
        assert!(client(&descriptor, &[(LAYOUT, "CODED"), (ROW_BYTES, "64")]).is_ok());
        for (local, expected) in [
            ((LAYOUT, "slots"), "ZIPNET_LAYOUT=slots is invalid: expected coded, as in the descriptor"),
            ((ROW_BYTES, "32"), "ZIPNET_ROW_BYTES=32 is invalid: expected 64, as in the descriptor"),
            ((NUM_SLOTS, "64"), "expected no value, because the descriptor's layout is coded"),
        ] {
            let error = client(&descriptor, &[local]).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
