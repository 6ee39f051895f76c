//! What a node was given apart from lists of peers: variables, a descriptor, a binary, a manifest and collateral.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_facts::variable::{Holds, NEW_LOG, Origin};
use zipnet_facts::{VARIABLES, Variable};
use zipnet_reports_format::words::counted;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Image;
use zipnet_scenarios_format::words::Leftover::{DifferingBinaries, DifferingSettings, ManifestMismatch};

use super::input::{Input, Peers};
use crate::leftovers::note::grouped;
use crate::leftovers::survey::Survey;
use crate::site::DESCRIBED;
use crate::site::cast::{Cast, NodeId};
use crate::site::effective::Effective;

/// The terms of a descriptor, in the order of [`Cast::descriptor_terms`].
pub(crate) const DESCRIPTOR_TERMS: [&str; 4] = [
    "the descriptor's min_operators",
    "the descriptor's min_servers",
    "the descriptor's min_participants",
    "the descriptor's list of operators",
];

pub(super) fn of(survey: &Survey<'_>, node: NodeId) -> Vec<Input> {
    let mut inputs = Vec::from_iter(VARIABLES.iter().filter_map(|known| variable(survey.cast, node, known)));
    inputs.extend(binary(survey, node));
    inputs.extend(manifest(survey, node));
    inputs.extend(collateral(survey, node));
    inputs.extend(descriptor_terms(survey.cast, node));
    inputs
}

fn variable(cast: &Cast, node: NodeId, variable: &Variable) -> Option<Input> {
    let name = variable.name;
    let policy = variable.policy();
    let role = cast.get(node).role;

    // `NEW_LOG` is one server's own, but only for one start.
    let is_shared = policy.scope.is_shared() || name == NEW_LOG;
    let is_read = variable.roles.contains(&role) && !(policy.is_for_publishing && cast.reads(node));
    // An archive's folder leaves these to its descriptor.
    let is_described = cast.is_hardened() && cast.is_archive(node) && DESCRIBED.contains(&name);
    if !is_shared || !is_read || is_described || variable.holds == Holds::Peers {
        return None;
    }

    // A role may choose its own floor or timing, but a gate works only if every role enforces it.
    let peers = if policy.origin == Origin::Gating && !policy.is_per_role {
        let initial = cast.deployment(node).env_of(role).get(name).map(|value| (name, value.to_owned()));
        Peers::WithInitialValue(describe(&BTreeMap::from_iter(initial), name))
    } else {
        Peers::with_role_of(cast, node)
    };
    let value = describe(cast.settings(node), name);
    Some(Input::new(name, peers, Some(DifferingSettings), value).in_a_sentence())
}

/// The value of a variable, in the same words for all spellings that mean the same.
fn describe(settings: &BTreeMap<&'static str, String>, name: &'static str) -> String {
    match Effective::of(settings, name) {
        value if value == Effective::of(&BTreeMap::new(), name) => "the default".to_owned(),
        Effective::Time(time) => format!("{time:?}"),
        Effective::Text(_) | Effective::Unset => settings[name].clone(),
    }
}

/// The statements in descriptors may differ, because nodes pass the newest ones on.
fn descriptor_terms(cast: &Cast, node: NodeId) -> Vec<Input> {
    let values = descriptor_values(cast, node);
    let peers = Peers::with_role_of(cast, node);
    DESCRIPTOR_TERMS
        .into_iter()
        .zip(values)
        .map(|(name, value)| Input::new(name, peers.clone(), Some(DifferingSettings), value).in_a_sentence())
        .collect()
}

/// A node's values of [`DESCRIPTOR_TERMS`], or none if it has no descriptor.
pub(crate) fn descriptor_values(cast: &Cast, node: NodeId) -> Vec<String> {
    let Some((floors, operators)) = cast.descriptor_terms(node) else { return Vec::new() };
    floors.map(|floor| floor.to_string()).into_iter().chain([cast.ranges(operators)]).collect()
}

/// Members upgrade their clients at their own pace, and a rolling upgrade may not have reached a node yet.
fn binary(survey: &Survey<'_>, node: NodeId) -> Option<Input> {
    let cast = survey.cast;
    let peers = Peers::with_role_of(cast, node);
    let must_agree = !survey.is_in_loop && cast.get(node).role != Role::Client;
    if let Some(Image(name)) = image(survey, node) {
        return Some(Input::new("image", peers, must_agree.then_some(DifferingBinaries), name.clone()));
    }
    if !must_agree {
        return None;
    }

    let own = survey.machines.of(node).binary;
    let upgrades =
        Vec::from_iter(survey.machines.all().filter_map(|(node, machine)| Some((node, machine.binary?))));
    let value = match upgrades.iter().find(|(_, binary)| Some(*binary) == own) {
        None => "the original".to_owned(),
        Some(_) if upgrades.iter().all(|(_, binary)| Some(*binary) == own) => "the upgrade".to_owned(),
        Some((first, _)) => format!("{}'s upgrade", cast.name(*first)),
    };
    Some(Input::new("the binary", peers, Some(DifferingBinaries), value).in_a_sentence())
}

fn manifest(survey: &Survey<'_>, node: NodeId) -> Option<Input> {
    let cast = survey.cast;
    let initial = core::slice::from_ref(cast.image(node)?);
    let admitted = survey.machines.of(node).manifest.as_deref().unwrap_or(initial);

    let names = Vec::from_iter(BTreeSet::from_iter(admitted.iter().map(|image| image.0.as_str())));
    let outdated = survey.machines.lacks_newest_manifest(node).then(|| "is not the newest".to_owned());
    let mut input = Input::new("manifest", Peers::All, Some(ManifestMismatch), names.join(", "))
        .with_flaw(Some(ManifestMismatch), outdated);

    let guests = survey.in_service.iter().filter(|guest| cast.get(**guest).home == cast.get(node).home);
    let unadmitted = guests.filter_map(|guest| {
        let image = image(survey, *guest)?;
        (!admitted.contains(image)).then_some((&image.0, *guest))
    });
    for (image, guests) in grouped(unadmitted) {
        let flaw = format!("lacks image {image} of {}", cast.ranges(guests));
        input = input.with_flaw(Some(ManifestMismatch), Some(flaw));
    }
    Some(input)
}

/// Every node of a gated deployment verifies evidence, also if it is no guest. Each may fetch on a day of its own, so only
/// a guest that has never fetched is a leftover.
fn collateral(survey: &Survey<'_>, node: NodeId) -> Option<Input> {
    let today = survey.machines.day();
    if today == 0 || survey.cast.deployment(node).gated.is_none() {
        return None;
    }

    let fetched_on = survey.machines.of(node).collateral_day;
    let is_left_out = survey.machines.all().any(|(_, machine)| machine.collateral_day > fetched_on);
    let is_leftover = fetched_on == 0 && survey.cast.image(node).is_some();
    let flaw = is_left_out.then(|| "was left out of the last fetch-collateral".to_owned());
    let age = format!("{} old", counted(today - fetched_on, "day"));
    Some(
        Input::new("collateral", Peers::All, None, age)
            .with_flaw(is_leftover.then_some(DifferingSettings), flaw),
    )
}

/// The image that a guest boots next.
pub(crate) fn image<'r>(survey: &Survey<'r>, node: NodeId) -> Option<&'r Image> {
    survey.machines.of(node).image.as_ref().or_else(|| survey.cast.image(node))
}
