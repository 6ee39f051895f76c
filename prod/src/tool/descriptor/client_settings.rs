//! The flags that put client settings into a descriptor, or leave them out for an older release.

use clap::{Arg, ArgMatches};
use zipnet_facts::Variable;
use zipnet_facts::variable::{ROUND_PERIOD, Weakens};
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};
use zipnet_process::flags;

use crate::error::{CliError, bail};

const SWITCH: &str = "client-settings";

/// The flag that [`toggle`] reads.
pub(in crate::tool) fn switch() -> Arg {
    flags::option(SWITCH, "true|false")
        .value_parser(clap::value_parser!(bool))
        .hide_possible_values(true)
        .help(
            "Whether the descriptor carries the settings that clients share, as a new one does. \
         Release 0.1.2 cannot read one that does",
        )
}

/// Adds the recommended settings or removes all, as the flag says. Without it, they are added if `by_default`.
pub(in crate::tool) fn toggle(descriptor: &mut Descriptor, matches: &ArgMatches, by_default: bool) {
    let settings = &mut descriptor.client_settings;
    match matches.get_one::<bool>(SWITCH).copied().or(by_default.then_some(true)) {
        Some(false) => *settings = ClientSettings::default(),
        Some(true) if settings.is_empty() => *settings = ClientSettings::recommended(),
        Some(true) | None => {}
    }
}

/// The flags that [`edit`] reads.
pub(super) fn arguments() -> impl Iterator<Item = Arg> {
    let values = ClientSettings::carried().map(|variable| flags::argument(variable).help(variable.help));
    [switch()].into_iter().chain(values).map(|argument| argument.help_heading("Client settings"))
}

pub(super) fn edit(descriptor: &mut Descriptor, matches: &ArgMatches) -> Result<(), CliError> {
    let is_new = !matches.contains_id("refresh");
    let is_named = ClientSettings::carried().any(|variable| matches.contains_id(variable.name));
    toggle(descriptor, matches, is_named || is_new);
    let period = Variable::named(ROUND_PERIOD).and_then(Variable::default);
    if let Some(period) = period.filter(|_| is_new && !descriptor.client_settings.is_empty()) {
        descriptor.client_settings.set(ROUND_PERIOD, period)?;
    }
    for variable in ClientSettings::carried() {
        let Some(value) = matches.get_one::<String>(variable.name) else { continue };
        if descriptor.client_settings.is_empty() {
            bail!("{} has no effect with --{SWITCH} false", flag(variable));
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
