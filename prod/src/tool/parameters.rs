//! The round parameters of the commands that create or change an instance.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches};
use zipnet_core::layout::params::RoundParams;
use zipnet_facts::Variable;
use zipnet_node::config::{Build, PARAMETER_VARIABLES, read_parameters};

use crate::error::CliError;
use crate::flags;

/// One flag for each variable.
pub(super) fn arguments() -> impl Iterator<Item = Arg> {
    PARAMETER_VARIABLES.into_iter().filter_map(Variable::named).map(|variable| {
        let default = variable.default().expect("every round parameter has a default");
        let help = format!("{}; the variable is {} [default: {default}]", variable.help, variable.name);
        flags::argument(variable).help(help)
    })
}

/// The same flags for [`edit`], which has no defaults and reads no variables.
pub(super) fn edit_arguments() -> impl Iterator<Item = Arg> {
    PARAMETER_VARIABLES.into_iter().filter_map(Variable::named).map(|it| flags::argument(it).help(it.help))
}

/// Reads the flags, and the variables that they leave unset.
///
/// # Errors
/// If a value is invalid.
pub(super) fn read(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> Result<RoundParams, CliError> {
    read_over(matches, environment, &Build::CURRENT.params)
}

/// Like [`read`], for an instance that exists: what no flag names stays as it is.
pub(super) fn edit(matches: &ArgMatches, current: &RoundParams) -> Result<RoundParams, CliError> {
    read_over(matches, &BTreeMap::new(), current)
}

fn read_over(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
    defaults: &RoundParams,
) -> Result<RoundParams, CliError> {
    let settings = PARAMETER_VARIABLES.into_iter().filter_map(|variable| {
        let value = matches.get_one::<String>(variable).or_else(|| environment.get(variable))?;
        Some((variable.to_owned(), value.clone()))
    });
    read_parameters(&settings.collect(), defaults).map_err(CliError::config)
}
