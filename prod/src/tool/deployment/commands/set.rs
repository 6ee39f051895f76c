//! `zipnet deployment set`: the settings that all nodes share.

use clap::{ArgMatches, Command};
use zipnet_facts::deployment::MESSAGES_PER_DAY;
use zipnet_facts::variable::{MIN_PARTICIPANTS, ROUND_PERIOD};

use super::arguments::{given_settings, subcommand};
use crate::error::CliError;
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::rules::description::file;
use crate::tool::deployment::rules::settings::{SHARED, Shared};
use crate::tool::deployment::rules::traffic::{Group, Rounds, requirements};
use crate::tool::descriptor::client_settings;
use crate::tool::descriptor::create::{audience_arguments, floor_arguments, set_audience, set_floors};
use crate::tool::parameters;

pub(crate) fn command() -> Command {
    subcommand("set", "Change the round parameters, round period, floors, readers, send delay or key lifetime in \
         deployment.toml, update the nodes' files, and print the remaining steps")
        .after_help(
            "What no flag names stays as it is. Without flags, this gives the nodes a descriptor.json that you have \
             edited with zipnet descriptor create --refresh.",
        )
        .args(parameters::edit_arguments())
        .args(floor_arguments()).args(audience_arguments()).arg(client_settings::switch())
        .args(SHARED.iter().map(Shared::argument))
}

pub(crate) fn run(deployment: &mut Deployment, matches: &ArgMatches) -> Result<(), CliError> {
    let Deployment { next, overrides, report, .. } = deployment;
    let former_needs = requirements(next);
    let former_rounds = Rounds::of(next);
    let (mut descriptor, given) = (next.descriptor.clone(), given_settings(matches));
    descriptor.params = parameters::edit(matches, &descriptor.params)?;
    set_floors(&mut descriptor, matches)?;
    let names_audience = set_audience(&mut descriptor, matches);
    client_settings::toggle(&mut descriptor, matches, false);
    overrides.weaker_floors = given.is_empty() && !names_audience && descriptor == next.descriptor;
    overrides.variables.extend(
        given.keys().copied().chain(matches.contains_id("min-participants").then_some(MIN_PARTICIPANTS)),
    );
    let names_period = given.contains_key(ROUND_PERIOD);
    next.settings.extend(given);
    next.set_descriptor(descriptor)?;
    if names_audience {
        next.confirm_audience();
    }
    if names_period {
        next.publish_period()?;
    }

    let needs = requirements(next);
    let changes_rounds = Rounds::of(next) != former_rounds;
    if changes_rounds || needs != former_needs {
        report.note(file::NAME, &needs);
    }
    // Without a shared period, each server has its own, so the traffic is unknown.
    if changes_rounds && next.settings.contains_key(ROUND_PERIOD) {
        let megabytes = Group::of(next, MESSAGES_PER_DAY).megabytes(Rounds::of(next));
        report.note(file::NAME, &format!("each client will transfer about {megabytes:.0} MB per day"));
    }
    Ok(())
}
