//! `zipnet deployment set`: the settings that all nodes share.

use std::time::Duration;

use clap::{Arg, ArgMatches, Command};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::server::MaxAbsent;
use zipnet_facts::variable::{
    ALLOWED_CLIENTS, KEY_LIFETIME, MANIFEST, MAX_ABSENT, MIN_PARTICIPANTS, SEND_DELAY,
};
use zipnet_link::config::tuning::{KEY_LIFETIME_MIN, Tuning};
use zipnet_node::config::{PARAMETER_VARIABLES, parse_duration};
use zipnet_node::descriptor::Descriptor;

use super::folder::Deployment;
use super::node::Kind;
use super::steps::EVERY_KIND;
use super::{anonymity, subcommand};
use crate::error::CliError;
use crate::flags;
use crate::tool::descriptor::create::{floor_arguments, set_floors};
use crate::tool::parameters;

pub(super) const ATTESTED: &str = "the descriptor requires attested servers";

pub(super) fn command() -> Command {
    subcommand("set", "Change the round parameters, the floors, the send delay or the key lifetime")
        .after_help(
            "What no flag names stays as it is. Without flags, this gives the nodes a descriptor.json that you have \
             edited with zipnet descriptor create --refresh.",
        )
        .args(parameters::edit_arguments())
        .args(floor_arguments())
        .args([anonymity::max_absent_flag(), anonymity::send_delay_flag(), key_lifetime_flag()])
}

pub(super) fn key_lifetime_flag() -> Arg {
    let parser = |text: &str| {
        let is_valid = |time: &Duration| (KEY_LIFETIME_MIN..=Tuning::default().rekey()).contains(time);
        parse_duration(text)
            .filter(is_valid)
            .map(|_| text.to_owned())
            .ok_or("expected a duration from 2m to 24h")
    };
    flags::option("key-lifetime", "TIME")
        .value_parser(parser)
        .help("Age at which servers and clients replace a round key")
}

pub(super) fn run(
    deployment: &mut Deployment,
    params: RoundParams,
    matches: &ArgMatches,
) -> Result<(), CliError> {
    let (_, floor_before) = deployment.participant_floor()?;
    let is_new_log = params != deployment.descriptor.params || has_other_parameters(deployment, params);
    let mut descriptor = Descriptor { params, ..deployment.descriptor.clone() };
    set_floors(&mut descriptor, matches)?;
    let is_announced = descriptor.fingerprint() != deployment.descriptor.fingerprint();
    deployment.replace_descriptor(descriptor, &EVERY_KIND)?;
    let (floor, clients) = (deployment.descriptor.min_participants, deployment.members(Kind::Client)?.len());
    if floor as usize > clients
        && deployment.nodes.iter().any(|node| node.kind == Kind::Server && node.floor() < floor)
    {
        deployment.risks.push(format!(
            "this stops all rounds: the floor is {floor}, but there are only {clients} clients"
        ));
    }
    // A descriptor that the operator has edited or copied raises the nodes' floors too.
    let flags = flags_outside_descriptor(matches);
    let least = if is_announced || !flags.is_empty() { 0 } else { floor };
    let listed = u32::try_from(clients).unwrap_or(u32::MAX);
    let mut risks = Vec::new();
    for index in 0..deployment.nodes.len() {
        risks.extend(set_node(deployment, index, is_new_log, least, matches));
        risks.extend(set_max_absent(deployment, index, listed, matches));
        risks.extend(set_send_delay(deployment, index, matches));
    }
    // One example is enough for a thousand clients.
    deployment.risks.extend(risks.into_iter().next());

    if matches.contains_id("max-absent") {
        deployment.note_absences("a listed client counts as absent unless it runs")?;
    }
    let lowers_floor = deployment.participant_floor()?.1 < floor_before;
    deployment.steps_to_set(is_new_log, is_announced, lowers_floor, &flags)
}

/// The given flags that the descriptor does not carry to other operators.
fn flags_outside_descriptor(matches: &ArgMatches) -> String {
    let given = |name| Some(format!(" --{name} {}", matches.get_raw(name)?.next()?.to_string_lossy()));
    ["max-absent", "send-delay", "key-lifetime"].into_iter().filter_map(given).collect()
}

/// Whether the servers have other round parameters than the deployment's descriptor, which the operator has then
/// edited.
fn has_other_parameters(deployment: &Deployment, params: RoundParams) -> bool {
    let paths =
        deployment.of_kind(Kind::Server).filter_map(|server| server.file(zipnet_facts::variable::DESCRIPTOR));
    let mut copies = paths.filter_map(|path| Descriptor::parse(&deployment.files.text(&path).ok()??).ok());
    copies.any(|copy| copy.params != params)
}

/// Edits the settings of `nodes[index]`, and returns a reason not to.
fn set_node(
    deployment: &mut Deployment,
    index: usize,
    is_new_log: bool,
    least: u32,
    matches: &ArgMatches,
) -> Option<String> {
    let node = deployment.nodes[index].clone();
    // A setting that contradicts the descriptor prevents a start.
    for variable in PARAMETER_VARIABLES.into_iter().filter(|_| is_new_log) {
        deployment.set(index, variable, "", "removed, because the descriptor supplies it");
    }
    let mut risk = None;
    let is_reader = matches!(node.kind, Kind::Client | Kind::Archive);
    if is_reader && deployment.descriptor.attestation.is_some() && node.settings.get(MANIFEST).is_none() {
        risk = Some(format!("{} cannot start: {ATTESTED}, but it has no {MANIFEST}", node.name));
    }
    if !matches!(node.kind, Kind::Server | Kind::Client) {
        return risk;
    }
    let floor = matches.get_one::<u32>("min-participants").copied().unwrap_or(least.max(node.floor()));
    let mut change = |variable: &str, old: &str, new: &str, weakens: bool| {
        deployment.set(index, variable, new, &format!("{old} -> {new}"));
        if weakens {
            risk = Some(format!("this weakens {}: {variable}: {old} -> {new}", node.name));
        }
    };
    if floor != node.floor() {
        change(MIN_PARTICIPANTS, &node.floor().to_string(), &floor.to_string(), floor < node.floor());
    }
    if let Some(new) = matches.get_one::<String>("key-lifetime") {
        let old = node.settings.get(KEY_LIFETIME).unwrap_or("24h");
        change(KEY_LIFETIME, old, new, parse_duration(new) > parse_duration(old));
    }
    risk
}

/// Like [`set_node`], for `--max-absent` and a list of this length.
fn set_max_absent(
    deployment: &mut Deployment,
    index: usize,
    listed: u32,
    matches: &ArgMatches,
) -> Option<String> {
    let node = &deployment.nodes[index];
    let new = matches.get_one::<MaxAbsent>("max-absent").filter(|_| node.kind == Kind::Server)?;
    let change = format!("{} -> {new}", node.settings.get(MAX_ABSENT).unwrap_or("no limit"));
    let risk = if node.settings.get(ALLOWED_CLIENTS).is_none() {
        Some(format!("{} cannot start: {MAX_ABSENT} needs {ALLOWED_CLIENTS}", node.name))
    } else {
        // A larger share may make no difference until the list grows.
        let allows_more =
            |old: MaxAbsent| [listed, listed.max(100)].into_iter().any(|it| new.of(it) > old.of(it));
        let weakens = node.max_absent().is_some_and(allows_more);
        weakens.then(|| format!("this weakens {}: {MAX_ABSENT}: {change}", node.name))
    };
    note_if_new(deployment, index, MAX_ABSENT);
    deployment.set(index, MAX_ABSENT, &new.to_string(), &change);
    risk
}

/// Like [`set_node`], for `--send-delay`.
fn set_send_delay(deployment: &mut Deployment, index: usize, matches: &ArgMatches) -> Option<String> {
    let node = &mut deployment.nodes[index];
    let old = node.send_delay().and_then(|rounds| rounds.parse().ok()).unwrap_or(0);
    let new = *matches.get_one::<u32>("send-delay").filter(|new| **new != old)?;
    let change = format!("{old} -> {new}");
    let risk = (new < old).then(|| format!("this weakens the clients: {SEND_DELAY}: {change}"));
    match node.kind {
        Kind::Client => {
            note_if_new(deployment, index, SEND_DELAY);
            deployment.set(index, SEND_DELAY, &new.to_string(), &change);
        }
        // Only a comment changes, so the server needs no update.
        Kind::Server => {
            node.set_send_delay(&new.to_string());
            node.is_edited = true;
            deployment.report.changed(&node.name, format!("{SEND_DELAY} of new clients {change}"));
        }
        Kind::Aggregator | Kind::Relay | Kind::Archive => return None,
    }
    risk
}

fn note_if_new(deployment: &mut Deployment, index: usize, variable: &str) {
    let node = &deployment.nodes[index];
    if node.settings.get(variable).is_none() {
        let note = format!("upgrade first, because 0.1.1 does not start with {variable}");
        deployment.report.note(&node.name, &note);
    }
}
