//! The round parameters of the commands that create an instance: `local`, `bench`, `init` and `descriptor create`.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches};
use zipnet_core::params::RoundParams;
use zipnet_facts::{ExitCode, Variable};
use zipnet_node::config::{Build, PARAMETER_VARIABLES, read_parameters};

use crate::flags;

/// One flag for each variable.
pub(super) fn arguments() -> impl Iterator<Item = Arg> {
    PARAMETER_VARIABLES.into_iter().filter_map(Variable::named).map(|variable| {
        let default = variable.default().expect("every round parameter has a default");
        let help = format!("{}; the variable is {} [default: {default}]", variable.help, variable.name);
        flags::argument(variable).help(help)
    })
}

/// Reads the flags, and the variables that they leave unset.
///
/// # Errors
/// The exit code, after the mistakes have been printed.
pub(super) fn read(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Result<RoundParams, u8> {
    let settings = PARAMETER_VARIABLES.into_iter().filter_map(|variable| {
        let value = matches.get_one::<String>(variable).or_else(|| environment.get(variable))?;
        Some((variable.to_owned(), value.clone()))
    });
    read_parameters(&settings.collect(), &Build::CURRENT.params).map_err(|mistakes| {
        mistakes.iter().for_each(|mistake| flags::say(&format!("error: {mistake}")));
        ExitCode::Config.number()
    })
}
