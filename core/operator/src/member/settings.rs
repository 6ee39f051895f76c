//! The settings of a member's client: those of the descriptor, and the flags that add to them or override them.

use std::collections::BTreeMap;

use clap::Arg;
use zipnet_core::types::id::Role;
use zipnet_facts::Variable;
use zipnet_facts::variable::{DESCRIPTOR, Holds, LISTEN, Origin};
use zipnet_flags::table::{Table, Values};
use zipnet_link::config::content_key;
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};

use crate::descriptor::FILE;
use crate::descriptor::client_settings::flag;

/// The values that the member has chosen.
#[derive(Debug)]
pub struct Settings(Vec<(&'static Variable, String)>);

impl Settings {
    /// Only `ZIPNET_LISTEN` is taken from the environment, because a forgotten variable must not set a member apart.
    pub fn read(flags: &Values<Self>, environment: &BTreeMap<String, String>) -> Self {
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

    /// Each variable with its value.
    pub fn iter(&self) -> impl Iterator<Item = (&'static Variable, &str)> {
        self.0.iter().map(|(variable, value)| (*variable, value.as_str()))
    }

    /// The variables of the client, without its secret and its state folder.
    pub fn with_descriptor(&self, descriptor: &Descriptor) -> BTreeMap<String, String> {
        let mut variables = BTreeMap::from([
            (DESCRIPTOR.to_owned(), FILE.to_owned()),
            (content_key(DESCRIPTOR), descriptor.text()),
        ]);
        variables.extend(self.iter().map(|(variable, value)| (variable.name.to_owned(), value.to_owned())));
        variables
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
        zipnet_flags::argument(variable).help(help).help_heading("Settings that most members do not need")
    })
    }
}

/// The settings that have a flag.
fn variables() -> impl Iterator<Item = &'static Variable> {
    zipnet_flags::variables(Role::Client).filter(|variable| {
        let policy = variable.policy();
        variable.name == LISTEN
            || ClientSettings::variables().any(|shared| shared.name == variable.name)
            || policy.origin == Origin::Membership && policy.scope.is_shared()
            || policy.origin == Origin::Release && is_path(variable)
    })
}

/// Replaces the names of variables in a message by their flags.
pub fn with_flags(text: String) -> String {
    variables().fold(text, |text, variable| text.replace(variable.name, &flag(variable)))
}

/// Whether the value of a setting names a file or a folder.
pub const fn is_path(variable: &Variable) -> bool {
    matches!(variable.holds, Holds::File | Holds::Folder)
}
