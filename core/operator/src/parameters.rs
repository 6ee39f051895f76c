//! The round parameters of the commands that create or change an instance.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Arg;
use zipnet_core::layout::coded::{Code, ROW_BYTES_MAX};
use zipnet_core::layout::params::RoundParams;
use zipnet_facts::Variable;
use zipnet_facts::deployment::{self, Load};
use zipnet_facts::variable::{LAYOUT, NUM_SLOTS, ROW_BYTES, SLOT_BYTES, TAG_LEN};
use zipnet_flags::table::Table;
use zipnet_link::config::{Build, PARAMETER_VARIABLES, read_parameters};

use crate::error::CliError;

/// The sizes that only the slot layout has.
const SLOT_SIZES: [&str; 3] = [NUM_SLOTS, SLOT_BYTES, TAG_LEN];

/// One flag for each variable, for [`read`].
#[derive(Debug)]
pub struct NodeDefaults;

impl Table for NodeDefaults {
    fn arguments() -> impl Iterator<Item = Arg> {
        variables().map(|variable| argument(variable, node_default(variable)))
    }
}

/// The same flags for [`read_for_deployment`].
#[derive(Debug)]
pub struct DeploymentDefaults;

impl Table for DeploymentDefaults {
    fn arguments() -> impl Iterator<Item = Arg> {
        variables().map(|variable| match variable.name {
            LAYOUT => argument(variable, "coded, or slots if one of their sizes is given"),
            ROW_BYTES => {
                argument(variable, &format!("{}, or more if the messages need it", deployment::row_bytes(0)))
            }
            _ => argument(variable, node_default(variable)),
        })
    }
}

/// The same flags for [`edit`], which reads no variables.
#[derive(Debug)]
pub struct NoDefaults;

impl Table for NoDefaults {
    fn arguments() -> impl Iterator<Item = Arg> {
        variables().map(|it| zipnet_flags::argument(it).help(it.help))
    }
}

/// Reads the flags, and the variables that they leave unset. The defaults are those of a node without a descriptor.
///
/// # Errors
/// If a value is invalid.
pub fn read(
    flags: &BTreeMap<String, String>,
    environment: &BTreeMap<String, String>,
) -> Result<RoundParams, CliError> {
    read_parameters(&given(flags, environment), &Build::CURRENT.params).map_err(CliError::config)
}

/// Like [`read`], with the defaults of a new deployment: the coded layout, with rows for this load and period.
pub fn read_for_deployment(
    flags: &BTreeMap<String, String>,
    environment: &BTreeMap<String, String>,
    messages_per_day: u64,
    period: Duration,
) -> Result<RoundParams, CliError> {
    let given = given(flags, environment);
    let has_slot_size = SLOT_SIZES.iter().any(|size| given.contains_key(*size));
    if has_slot_size && !given.contains_key(LAYOUT) {
        return read(flags, environment);
    }

    // The rows depend on the message limit, so that is read first, with rows that allow any valid one.
    let widest = Code::new(ROW_BYTES_MAX, u32::try_from(Code::DEFAULT.max_message_bytes())?)?;
    let params = read_parameters(&given, &RoundParams::coded(widest)).map_err(CliError::config)?;
    if params.code().is_none() || given.contains_key(ROW_BYTES) {
        return Ok(params);
    }

    let max_message_bytes = params.payload_bytes();
    let row_bytes = Load { messages_per_day, max_message_bytes }.row_bytes(period);
    Ok(RoundParams::coded(Code::new(row_bytes, u32::try_from(max_message_bytes)?)?))
}

/// Like [`read`], for an instance that exists: what no flag names stays as it is.
pub fn edit(flags: &BTreeMap<String, String>, current: &RoundParams) -> Result<RoundParams, CliError> {
    read_parameters(&given(flags, &BTreeMap::new()), current).map_err(CliError::config)
}

/// Whether a flag or variable names a layout, or a size that belongs to one.
pub fn names_layout(flags: &BTreeMap<String, String>, environment: &BTreeMap<String, String>) -> bool {
    !given(flags, environment).is_empty()
}

/// The values of the flags, and of the variables that they leave unset. An empty value counts as none.
fn given(
    flags: &BTreeMap<String, String>,
    environment: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let settings = PARAMETER_VARIABLES.into_iter().filter_map(|variable| {
        let value = flags.get(variable).or_else(|| environment.get(variable))?;
        Some((variable.to_owned(), value.clone()))
    });
    settings.filter(|(_, value)| !value.is_empty()).collect()
}

fn variables() -> impl Iterator<Item = &'static Variable> {
    PARAMETER_VARIABLES.into_iter().filter_map(Variable::named)
}

fn argument(variable: &'static Variable, default: &str) -> Arg {
    let help = format!("{}; the variable is {} [default: {default}]", variable.help, variable.name);
    zipnet_flags::argument(variable).help(help)
}

fn node_default(variable: &Variable) -> &'static str {
    variable.default().expect("every round parameter has a default")
}
