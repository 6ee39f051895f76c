//! The flags that put client settings into a descriptor, or leave them out for an older release.

use clap::Arg;
use zipnet_facts::Variable;
use zipnet_facts::variable::{ROUND_PERIOD, Weakens};
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};
use zipnet_process::flags;

use crate::error::{CliError, bail};
use crate::tool::table::{Table, Values};

/// The flag that [`toggle`] reads.
#[derive(clap::Args)]
pub(crate) struct Switch {
    /// Whether the descriptor carries the settings that clients share, as a new one does. Release 0.1.2 cannot read
    /// one that does.
    #[arg(long, value_name = "true|false", hide_possible_values = true)]
    client_settings: Option<bool>,
}

/// Adds the recommended settings or removes all, as the flag says. Without it, they are added if `by_default`.
pub(in crate::tool) fn toggle(descriptor: &mut Descriptor, switch: &Switch, by_default: bool) {
    let settings = &mut descriptor.client_settings;
    match switch.client_settings.or(by_default.then_some(true)) {
        Some(false) => *settings = ClientSettings::default(),
        Some(true) if settings.is_empty() => *settings = ClientSettings::recommended(),
        Some(true) | None => {}
    }
}

/// The flags for the values, which [`edit`] reads.
pub(super) struct Carried;

impl Table for Carried {
    fn arguments() -> impl Iterator<Item = Arg> {
        ClientSettings::carried().map(|variable| flags::argument(variable).help(variable.help))
    }
}

pub(super) fn edit(
    descriptor: &mut Descriptor,
    switch: &Switch,
    values: &Values<Carried>,
    is_new: bool,
) -> Result<(), CliError> {
    toggle(descriptor, switch, !values.is_empty() || is_new);
    let period = Variable::named(ROUND_PERIOD).and_then(Variable::default);
    if let Some(period) = period.filter(|_| is_new && !descriptor.client_settings.is_empty()) {
        descriptor.client_settings.set(ROUND_PERIOD, period)?;
    }
    for variable in ClientSettings::carried() {
        let Some(value) = values.get(variable.name) else { continue };
        if descriptor.client_settings.is_empty() {
            bail!("{} has no effect with --client-settings false", flag(variable));
        }
        descriptor.client_settings.set(variable.name, value)?;
    }
    Ok(())
}

/// The values that both descriptors carry, and that protect less in `new`.
pub(super) fn risks(old: &Descriptor, new: &Descriptor) -> Vec<String> {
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

/// What clients must set themselves, if `new` lacks settings that `old` carries. Values that every client has by
/// default are left out, because `zipnet join` of release 0.1.2 has no flag for the cadence.
pub(super) fn to_pass(old: &Descriptor, new: &Descriptor) -> Option<String> {
    let lost =
        ClientSettings::variables().filter(|variable| new.client_settings.get(variable.name).is_none());
    let rows = String::from_iter(lost.filter_map(|variable| {
        let (name, value) = (variable.name, old.client_settings.get(variable.name)?);
        let is_default = variable.default() == Some(value) && variable.policy().recommended.fixed().is_none();
        (!is_default).then(|| format!("\n  {:<24}{name}={value}", format!("{} {value}", flag(variable))))
    }));
    (!rows.is_empty())
        .then(|| format!("Every client with this descriptor must pass these flags or variables:{rows}"))
}

/// A variable's flag as the user types it, such as `--send-delay`.
pub(in crate::tool) fn flag(variable: &Variable) -> String {
    format!("--{}", flags::argument(variable).get_long().unwrap_or_default())
}
