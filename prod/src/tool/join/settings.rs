//! The settings of a member's client: those of the descriptor, and the flags that add to them or override them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Arg;
use zipnet::Config;
use zipnet_core::types::id::Role;
use zipnet_facts::Variable;
use zipnet_facts::variable::{DESCRIPTOR, Holds, LISTEN, Origin, SECRET, STATE_DIR};
use zipnet_flags::table::{Table, Values};
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};
use zipnet_link::config::{ProxyChoice, content_key};
use zipnet_operator::descriptor::client_settings::flag;
use zipnet_operator::error::CliError;
use zipnet_process::flags;

use super::folder::MemberFolder;
use crate::tool::descriptor::FILE;

/// The values that the member has chosen.
pub(super) struct Settings(Vec<(&'static Variable, String)>);

impl Settings {
    /// Only `ZIPNET_LISTEN` is taken from the environment, because a forgotten variable must not set a member apart.
    pub(super) fn read(flags: &Values<Self>, environment: &BTreeMap<String, String>) -> Self {
        let given = |variable: &'static Variable| {
            let inherited = environment.get(LISTEN).filter(|_| variable.name == LISTEN);
            let value = flags.get(variable.name).or(inherited)?;
            match value.rsplit_once(':') {
                // The variable may be meant for another node on this machine.
                Some((host, _)) if variable.name == LISTEN => Some((variable, format!("{host}:0"))),
                _ => (!value.is_empty()).then(|| (variable, value.clone())),
            }
        };
        Self(variables().filter_map(given).collect())
    }

    /// Finds mistakes before anything is written or stopped. Returns the warnings.
    pub(super) fn check(&self, descriptor: &Descriptor) -> Result<Vec<String>, CliError> {
        let warnings = self.load(descriptor, &[])?.warnings();
        Ok(warnings.iter().map(|warning| with_flags(warning.to_string())).collect())
    }

    pub(super) fn config(
        &self,
        descriptor: &Descriptor,
        folder: &MemberFolder,
        secret: &str,
        proxy: &ProxyChoice,
    ) -> Result<Config, CliError> {
        let path = folder.client();
        let state = path.to_str().ok_or_else(|| format!("the path {} is not UTF-8", path.display()))?;
        Ok(self.load(descriptor, &[(SECRET, secret), (STATE_DIR, state)])?.proxy(&proxy.danger_text())?)
    }

    fn load(&self, descriptor: &Descriptor, own: &[(&str, &str)]) -> Result<Config, CliError> {
        let key = content_key(DESCRIPTOR);
        let text = descriptor.text();
        let mut variables = BTreeMap::from([(DESCRIPTOR, FILE), (key.as_str(), text.as_str())]);
        variables.extend(self.0.iter().map(|(variable, value)| (variable.name, value.as_str())));
        variables.extend(own.iter().copied());
        let variables = variables.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        Config::from_variables(&variables.collect())
            .map_err(|mistakes| CliError::config(with_flags(mistakes.to_string()).lines()))
    }

    /// The flags for a service, with absolute paths.
    pub(super) fn words(&self) -> Result<Vec<PathBuf>, CliError> {
        let mut words = Vec::new();
        for (variable, value) in &self.0 {
            let value =
                if is_path(variable) { std::path::absolute(value)? } else { Path::new(value).to_owned() };
            words.extend([flag(variable).into(), value]);
        }
        Ok(words)
    }
}

impl Table for Settings {
    fn arguments() -> impl Iterator<Item = Arg> {
        let recommended = ClientSettings::recommended();
        variables().map(move |variable| {
        let help = match recommended.get(variable.name) {
            Some(value) => format!("{} [default: the descriptor's, or else {value}]", variable.help),
            None if variable.name == LISTEN => {
                format!(
                    "Local UDP address, such as 10.0.0.7:0. The system always picks the ports [env: {LISTEN}]"
                )
            }
            None => variable.help.to_owned(),
        };
        flags::argument(variable).help(help).help_heading("Settings that most members do not need")
    })
    }
}

/// The settings that have a flag.
fn variables() -> impl Iterator<Item = &'static Variable> {
    flags::variables(Role::Client).filter(|variable| {
        let policy = variable.policy();
        variable.name == LISTEN
            || ClientSettings::variables().any(|shared| shared.name == variable.name)
            || policy.origin == Origin::Membership && policy.scope.is_shared()
            || policy.origin == Origin::Release && is_path(variable)
    })
}

/// Replaces the names of variables in a message by their flags.
pub(super) fn with_flags(text: String) -> String {
    variables().fold(text, |text, variable| text.replace(variable.name, &flag(variable)))
}

const fn is_path(variable: &Variable) -> bool {
    matches!(variable.holds, Holds::File | Holds::Folder)
}
