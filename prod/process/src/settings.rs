//! A node's settings, each with its origin. In order of precedence, those are flags, variables, the file of `--config`
//! and systemd credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::ArgMatches;
use clap::parser::ValueSource;
use zipnet_core::types::id::Role;
use zipnet_facts::Variable;
use zipnet_facts::variable::{ALLOWED_SERVERS, DESCRIPTOR, Holds, MAX_ABSENT, PROXY};
use zipnet_link::config::descriptor::ClientSettings;
use zipnet_link::config::{Build, Config, ConfigError, PARAMETER_VARIABLES, Part, is_path, is_plain_value};
use zipnet_transport::settings::{CONFIG, Origin, Sources, UnreadableFile, read_named_files};

use crate::allow_list::{List, Source, Watched};
use crate::flags::variables;

/// Every value that was set.
#[derive(Clone, Debug, Default)]
pub struct Settings(Sources);

impl Settings {
    /// Collects the settings from all sources. `environment` is that of the process.
    ///
    /// # Errors
    /// One message for each reason why the configuration file cannot be read.
    pub fn collect(
        role: Role,
        matches: &ArgMatches,
        environment: &BTreeMap<String, String>,
    ) -> Result<Self, Vec<String>> {
        let unreadable = |UnreadableFile { path, reasons }| -> Vec<String> {
            reasons.iter().map(|reason| format!("{CONFIG}={path} cannot be read: {reason}")).collect()
        };
        let file = matches.get_one::<PathBuf>("config").cloned();
        let mut sources = Sources::collect(role, file, environment).map_err(unreadable)?;
        for Variable { name: variable, .. } in variables(role) {
            if matches.value_source(variable) == Some(ValueSource::CommandLine)
                && let Some(value) = matches.get_one::<String>(variable)
            {
                sources.put(variable, value.clone(), Origin::Flag);
            }
        }
        Ok(Self(sources))
    }

    /// Validates the settings, and returns the configuration with its warnings.
    ///
    /// # Errors
    /// One message for each mistake.
    pub fn config(&self, role: Role) -> Result<(Config, Vec<String>), Vec<String>> {
        let mut values = self.0.variables();
        let (mut config, warnings) = read_named_files(role, &mut values)
            .and_then(|()| Config::from_env(role, &values, Build::CURRENT))
            .map_err(|mistakes| {
                mistakes.into_iter().map(|mistake| self.sentence(mistake)).collect::<Vec<_>>()
            })?;
        config.proxy.clone_from(&self.0.proxy);
        let of_file = self.other_folder().into_iter().chain(self.0.warnings.iter().cloned());
        Ok((config, of_file.chain(warnings.iter().map(ToString::to_string)).collect()))
    }

    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        self.0.variables()
    }

    /// See [`Sources::other_folder`].
    pub(crate) fn other_folder(&self) -> Option<String> {
        self.0.other_folder()
    }

    /// The files that the node reloads.
    pub(crate) fn watched(&self, config: &Config) -> Vec<Watched> {
        let mut all = Vec::new();
        if let Some((path, list)) = config.allowed_clients_file.as_ref().zip(config.client_list()) {
            all.push(Watched { source: Source::Clients(path.into()), first: List::Clients(list) });
        }
        let Part::Server(part) = &config.part else { return all };
        if let Some((source, servers)) = self.server_list().zip(part.allowed.clone()) {
            all.push(Watched { source, first: List::Servers(servers) });
        }
        if let Some((path, most)) = self.file_with(MAX_ABSENT).zip(part.max_absent) {
            all.push(Watched { source: Source::Absences(path), first: List::Absences(most) });
        }
        all
    }

    fn server_list(&self) -> Option<Source> {
        match self.0.values.get(ALLOWED_SERVERS)? {
            (value, _) if is_path(value) => Some(Source::Servers(value.into())),
            _ => self.file_with(ALLOWED_SERVERS).map(Source::Settings),
        }
    }

    /// The configuration file that has a setting. A flag or a variable cannot change while the process runs.
    fn file_with(&self, name: &str) -> Option<PathBuf> {
        match &self.0.values.get(name)?.1 {
            // A pipe can be read only once.
            Origin::File(path, _) => path.is_file().then(|| path.clone()),
            Origin::Credential(_) | Origin::Variable | Origin::Flag => None,
        }
    }

    /// The message for a mistake, with the origin of the setting.
    fn sentence(&self, mistake: ConfigError) -> String {
        match self.0.locate(mistake) {
            (Some(origin), mistake) => format!("{origin}: {mistake}"),
            (None, mistake) => mistake.to_string(),
        }
    }

    /// The variables with invalid values. Those are not shown, because they may be misplaced secrets.
    fn wrong(&self, role: Role) -> BTreeSet<&'static str> {
        // No file is read here, and an unread descriptor would hide all other mistakes.
        let values =
            self.0.values.iter().filter(|(name, _)| !name.ends_with("_FILE") && *name != DESCRIPTOR).map(
                |(name, (value, _))| {
                    // Secrets are never shown anyway, and stretching them is slow.
                    (name.clone(), if is_secret(name) { "0".repeat(64) } else { value.clone() })
                },
            );
        let mistakes = Config::from_env(role, &values.collect(), Build::CURRENT).err().unwrap_or_default();
        let invalid = |mistake: &ConfigError| matches!(mistake, ConfigError::Invalid { .. });
        // Without the descriptor, the layout that a size belongs to is unknown.
        let may_be_right = |variable: &str| {
            self.is_described(variable)
                && self.0.values.get(variable).is_some_and(|(value, _)| value.parse::<u32>().is_ok())
        };
        let wrong = mistakes.iter().filter(|mistake| invalid(mistake)).filter_map(ConfigError::variable);
        wrong.filter(|variable| !may_be_right(variable)).collect()
    }

    /// Whether a variable is a round parameter that a descriptor supplies.
    fn is_described(&self, variable: &str) -> bool {
        PARAMETER_VARIABLES.contains(&variable) && self.has_descriptor()
    }

    fn has_descriptor(&self) -> bool {
        self.0.values.get(DESCRIPTOR).is_some_and(|(path, _)| !path.is_empty())
    }

    /// The output of `config show`, which omits secrets.
    #[must_use]
    pub fn show(&self, role: Role, origins: bool) -> String {
        let mut text = String::new();
        let wrong = self.wrong(role);
        for known in variables(role) {
            let variable = known.name;
            let line = match self.0.values.get(variable) {
                Some((value, origin)) => {
                    // The secret itself may have been given in place of its file.
                    let hidden =
                        known.holds.is_confidential() || known.holds == Holds::SecretFile && !is_path(value);
                    let value = if wrong.contains(variable) {
                        "(invalid)"
                    } else if hidden || !is_plain_value(value) {
                        "(not shown)"
                    } else {
                        value.as_str()
                    };
                    if origins {
                        format!("{variable}={value}  # {origin}")
                    } else {
                        format!("{variable}={value}")
                    }
                }
                None => {
                    let fallback = known.default().unwrap_or("not set");
                    let is_shared =
                        role == Role::Client && ClientSettings::variables().any(|shared| shared == known);
                    let default = if self.is_described(variable) {
                        "as in the descriptor"
                    } else if is_shared && self.has_descriptor() {
                        &format!("as in the descriptor, or else {fallback}")
                    } else {
                        fallback
                    };
                    if origins {
                        format!("# {variable}: {default}  # default")
                    } else {
                        format!("# {variable}: {default}")
                    }
                }
            };
            text.push_str(&line);
            text.push('\n');
        }
        text
    }
}

/// Whether a variable holds a secret.
fn is_secret(name: &str) -> bool {
    Variable::named(name).is_some_and(|variable| variable.holds == Holds::Secret && name != PROXY)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::command;

    fn settings(arguments: &[&str], environment: &[(&str, &str)]) -> Settings {
        let matches = command(Role::Server).get_matches_from([&["zipnet-server"], arguments].concat());
        let environment =
            environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Settings::collect(Role::Server, &matches, &environment).unwrap()
    }

    fn line<'a>(shown: &'a str, name: &str) -> &'a str {
        shown.lines().find(|line| line.starts_with(name)).unwrap_or_default()
    }

    #[test]
    fn flags_win_over_variables_over_files_over_credentials() {
        let scratch = tempfile::tempdir().unwrap();
        let file = scratch.path().join("node.env");
        let text = "# of this node\nZIPNET_ROUND_PERIOD=1s\nZIPNET_ROUND_DEADLINE=\"9s\"\nZIPNET_SECRET=from-file\n\
                    ZIPNET_METRICS='127.0.0.1:9100'\n";
        std::fs::write(&file, text).unwrap();
        std::fs::write(scratch.path().join("zipnet-secret"), "credential\n").unwrap();
        std::fs::write(scratch.path().join("zipnet-committee-secret"), "committee\n").unwrap();
        let folder = scratch.path().to_str().unwrap();
        let set = settings(
            &["--round-period", "3s", "--config", file.to_str().unwrap()],
            &[
                ("ZIPNET_ROUND_PERIOD", "2s"),
                ("ZIPNET_INSTANCE", "acme.mainnet"),
                ("CREDENTIALS_DIRECTORY", folder),
                ("PATH", "/bin"),
            ],
        );
        let shown = set.show(Role::Server, true);
        assert_eq!(line(&shown, "ZIPNET_ROUND_PERIOD="), "ZIPNET_ROUND_PERIOD=3s  # flag");
        assert_eq!(line(&shown, "ZIPNET_INSTANCE="), "ZIPNET_INSTANCE=acme.mainnet  # variable");
        assert!(line(&shown, "ZIPNET_ROUND_DEADLINE=9s").ends_with("node.env, line 3"), "{shown}");
        assert!(line(&shown, "ZIPNET_SECRET=(not shown)").ends_with("node.env, line 4"), "{shown}");
        assert!(line(&shown, "ZIPNET_COMMITTEE_SECRET_FILE=").contains("# credential"), "{shown}");
        assert_eq!(line(&shown, "# ZIPNET_UNIVERSE"), "# ZIPNET_UNIVERSE: mosaik.universe  # default");
        assert!(!shown.contains("from-file") && !shown.contains("PATH"), "{shown}");
        let (config, _) = set.config(Role::Server).expect("complete");
        assert_eq!(config.metrics.unwrap().0, "127.0.0.1:9100");
    }

    #[test]
    fn a_secret_and_its_file_of_one_origin_contradict_each_other() {
        let set = settings(&[], &[("ZIPNET_SECRET", "a"), ("ZIPNET_SECRET_FILE", "/b")]);
        let errors = set.config(Role::Server).expect_err("both are variables");
        assert!(errors[0].contains("are both set"), "{errors:?}");
        let set = settings(&["--secret", "a"], &[("ZIPNET_SECRET_FILE", "/b")]);
        assert!(!set.show(Role::Server, false).contains("/b"));
    }

    #[test]
    fn a_file_that_can_not_be_read_is_named() {
        let matches = command(Role::Server).get_matches_from(["zipnet-server", "--config", "/no/such.env"]);
        let refused = Settings::collect(Role::Server, &matches, &BTreeMap::new()).expect_err("missing");
        assert!(refused[0].starts_with("ZIPNET_CONFIG=/no/such.env cannot be read: "), "{refused:?}");
    }

    #[test]
    fn what_is_wrong_in_a_file_is_named_by_line_and_not_repeated() {
        let scratch = tempfile::tempdir().unwrap();
        let file = scratch.path().join("node.env");
        let text = "ZIPNET_INSTANCE=acme\nSECRET=a\nZIPNET_SECRET=$HOME\nZIPNET_COMMITTEE_SECRET=b\n\
                    ZIPNET_ROUND_PERIOD=zq7\nZIPNET_SECRET_FILE=/b\nzq7=x\n";
        std::fs::write(&file, text).unwrap();
        let place = |line: usize| format!("file {}, line {line}: ", file.display());
        let set = settings(&["--config", file.to_str().unwrap()], &[("HOME", "/home/me")]);
        let refused = set.config(Role::Server).expect_err("two of one secret");
        assert_eq!(
            refused,
            [place(3) + "ZIPNET_SECRET and ZIPNET_SECRET_FILE are both set: set one of them"]
        );
        std::fs::write(&file, text.replace("ZIPNET_SECRET_FILE=/b", "ZIPNET_CADENZ=1")).unwrap();
        let set = settings(&["--config", file.to_str().unwrap()], &[("HOME", "/home/me")]);
        let refused = set.config(Role::Server).expect_err("two mistakes");
        assert_eq!(refused.len(), 2, "{refused:?}");
        assert!(
            refused[0].starts_with(&(place(6) + "ZIPNET_CADENZ is not a zipnet variable")),
            "{refused:?}"
        );
        assert!(refused[1].starts_with(&(place(5) + "ZIPNET_ROUND_PERIOD is invalid")), "{refused:?}");
        std::fs::write(&file, text.replace("=zq7", "=3s").replace("ZIPNET_SECRET_FILE=/b", "")).unwrap();
        let set = settings(&["--config", file.to_str().unwrap()], &[("HOME", "/home/me")]);
        assert_eq!(set.0.values["ZIPNET_SECRET"].0, "$HOME", "nothing is replaced");
        let (_, warnings) = set.config(Role::Server).expect("complete");
        assert!(warnings[0].contains("line 2: SECRET is ignored"), "{warnings:?}");
        assert!(warnings[1].contains("line 7: the variable is ignored"), "{warnings:?}");
    }
}
