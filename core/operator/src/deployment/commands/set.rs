//! `zipnet deployment set`: the settings that all nodes share.

use std::path::PathBuf;

use clap::Arg;
use zipnet_facts::deployment::MESSAGES_PER_DAY;
use zipnet_facts::variable::{MIN_PARTICIPANTS, ROUND_PERIOD};
use zipnet_flags::table::{Table, Values};

use super::arguments::{ChangeFlags, given_settings};
use crate::deployment::files::folder::Deployment;
use crate::deployment::rules::description::file;
use crate::deployment::rules::settings::{SHARED, Shared};
use crate::deployment::rules::traffic::{Group, Rounds, requirements};
use crate::descriptor::client_settings::{self, Switch};
use crate::descriptor::settings::{Audience, Floors, set_audience, set_floors};
use crate::error::CliError;
use crate::parameters::{self, NoDefaults};

/// Change the round parameters, round period, floors, readers, send delay or key lifetime in deployment.toml,
/// update the nodes' files, and print the remaining steps.
#[derive(clap::Args)]
#[command(
    after_help = "What no flag names stays as it is. Without flags, this gives the nodes a descriptor.json that \
        you have edited with zipnet descriptor create --refresh."
)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    #[command(flatten)]
    parameters: Values<NoDefaults>,
    #[command(flatten)]
    floors: Floors,
    #[command(flatten)]
    audience: Audience,
    #[command(flatten)]
    switch: Switch,
    #[command(flatten)]
    settings: Values<Shared>,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

impl Table for Shared {
    fn arguments() -> impl Iterator<Item = Arg> {
        SHARED.iter().map(Self::argument)
    }
}

pub(crate) fn run(deployment: &mut Deployment, arguments: &Arguments) -> Result<(), CliError> {
    let Deployment { next, overrides, report, .. } = deployment;
    let former_needs = requirements(next);
    let former_rounds = Rounds::of(next);
    let mut descriptor = next.descriptor.clone();
    let given = given_settings(&arguments.settings);
    descriptor.params = parameters::edit(&arguments.parameters, &descriptor.params)?;
    set_floors(&mut descriptor, &arguments.floors)?;
    let names_audience = set_audience(&mut descriptor, &arguments.audience);
    if arguments.switch.is_set() {
        client_settings::add_missing(&mut descriptor);
    }
    overrides.weaker_floors = given.is_empty() && !names_audience && descriptor == next.descriptor;
    overrides.variables.extend(given.keys().copied());
    if arguments.floors.min_participants.is_some() {
        overrides.variables.insert(MIN_PARTICIPANTS);
    }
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
