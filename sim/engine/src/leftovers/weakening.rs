//! Compares each node's protections at the end with those at the start.

use std::collections::BTreeMap;

use zipnet_facts::variable::{GroupSize, Holds};
use zipnet_facts::{VARIABLES, Variable};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Omission;

use super::note::{Note, grouped};
use super::survey::Survey;
use super::usage::DESCRIPTOR_TERMS;
use crate::site::cast::{Cast, NodeId};

/// A setting that protects a node less than before.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Weakening {
    setting: &'static str,
    old: String,
    new: String,
}

pub(super) fn weaker_settings(survey: &Survey<'_>) -> Vec<Note> {
    let mut found = Vec::new();
    for &node in &survey.in_service {
        let weakenings = weaker_variables(survey, node).into_iter().chain(lower_floors(survey, node));
        found.extend(weakenings.map(|weakening| (weakening, node)));
    }

    let mut notes = Vec::new();
    for (Weakening { setting, old, new }, nodes) in grouped(found.into_iter()) {
        let text = format!("{setting} on {} was {old} at the start, and is {new}", survey.cast.names(&nodes));
        let mut note = Note::on(Omission::WeakerSetting, nodes, text);
        // A floor is called "the descriptor's NAME".
        note.setting = setting.rsplit(' ').next();
        notes.push(note);
    }
    notes
}

fn weaker_variables(survey: &Survey<'_>, node: NodeId) -> Vec<Weakening> {
    let cast = survey.cast;
    let role = cast.get(node).role;
    let initial = &survey.machines.initial_setup(node).variables;
    let current = cast.variables_without_addresses(node);

    let mut weakenings = Vec::new();
    for variable in VARIABLES.iter().filter(|variable| variable.roles.contains(&role)) {
        let old = value_in(initial, variable);
        let new = value_in(&current, variable);
        let is_ignored = variable.policy().is_for_publishing && cast.reads(node);
        if old != new && !is_ignored && variable.is_weakened(role, old, new, group_size(cast, node)) {
            let setting = variable.name;
            weakenings.push(Weakening {
                setting,
                old: describe(variable, old),
                new: describe(variable, new),
            });
        }
    }
    weakenings
}

fn lower_floors(survey: &Survey<'_>, node: NodeId) -> Vec<Weakening> {
    let Some(initial) = survey.machines.initial_setup(node).floors else { return Vec::new() };
    let Some((current, _)) = survey.cast.descriptor_terms(node) else { return Vec::new() };

    let floors = DESCRIPTOR_TERMS.into_iter().zip(initial).zip(current);
    let lowered = floors.filter(|((_, old), new)| new < old);
    lowered
        .map(|((setting, old), new)| Weakening { setting, old: old.to_string(), new: new.to_string() })
        .collect()
}

/// An empty text unsets a variable.
fn value_in<'a>(variables: &'a BTreeMap<String, String>, variable: &Variable) -> Option<&'a str> {
    variables.get(variable.name).map(String::as_str).filter(|value| !value.is_empty())
}

fn describe(variable: &Variable, value: Option<&str>) -> String {
    match value {
        None => "unset".to_owned(),
        Some(_) if variable.holds == Holds::Peers => "a list".to_owned(),
        Some(value) => value.to_owned(),
    }
}

fn group_size(cast: &Cast, node: NodeId) -> GroupSize {
    let listed = cast.allow_list(node, Role::Client).map_or(0, |clients| clients.len());
    GroupSize::new(listed, cast.pending_clients(node).len() - cast.accepted_clients(node).len())
}
