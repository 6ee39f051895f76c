//! The flags that put client settings into a descriptor.

use clap::Arg;
use zipnet_facts::Variable;
use zipnet_facts::variable::{ROUND_PERIOD, Weakens};
use zipnet_flags::table::{Table, Values};
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};

use crate::error::CliError;

/// The flag for a descriptor that was made without client settings.
#[derive(Debug, clap::Args)]
pub struct Switch {
    /// Add the settings that clients share to an old descriptor that lacks them.
    #[arg(long, value_name = "true", value_parser = ["true"], hide_possible_values = true)]
    client_settings: Option<String>,
}

impl Switch {
    /// Whether it is given.
    pub const fn is_set(&self) -> bool {
        self.client_settings.is_some()
    }
}

/// Gives the recommended settings to a descriptor that has none.
pub fn add_missing(descriptor: &mut Descriptor) {
    if descriptor.client_settings.is_empty() {
        descriptor.client_settings = ClientSettings::recommended();
    }
}

/// The flags for the values, which [`edit`] reads.
#[derive(Debug)]
pub struct Carried;

impl Table for Carried {
    fn arguments() -> impl Iterator<Item = Arg> {
        ClientSettings::carried().map(|variable| zipnet_flags::argument(variable).help(variable.help))
    }
}

/// Applies the flags to a descriptor, which may be new.
pub fn edit(
    descriptor: &mut Descriptor,
    switch: &Switch,
    values: &Values<Carried>,
    is_new: bool,
) -> Result<(), CliError> {
    if is_new || switch.is_set() || !values.is_empty() {
        add_missing(descriptor);
    }
    if is_new && let Some(period) = Variable::named(ROUND_PERIOD).and_then(Variable::default) {
        descriptor.client_settings.set(ROUND_PERIOD, period)?;
    }
    for (variable, value) in values.iter() {
        descriptor.client_settings.set(variable, value)?;
    }
    Ok(())
}

/// The values that both descriptors carry, and that protect less in `new`.
pub fn risks(old: &Descriptor, new: &Descriptor) -> Vec<String> {
    let weaker = ClientSettings::variables().filter_map(|variable| {
        let (old, new) =
            old.client_settings.get(variable.name).zip(new.client_settings.get(variable.name))?;
        let direction = if variable.amount(new, 0) < variable.amount(old, 0) {
            Weakens::Lowering
        } else {
            Weakens::Raising
        };
        (old != new && direction == variable.policy().weakens)
            .then(|| format!("this weakens the instance: {}: {old} -> {new}", variable.name))
    });
    weaker.collect()
}

/// A variable's flag as the user types it, such as `--send-delay`.
pub fn flag(variable: &Variable) -> String {
    format!("--{}", zipnet_flags::argument(variable).get_long().unwrap_or_default())
}
