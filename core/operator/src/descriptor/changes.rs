//! What an edit changes in a descriptor, and which changes weaken or stop an instance.

use std::collections::BTreeSet;

use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_facts::url::redacted;
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};
use zipnet_link::config::parameter_settings;

use super::summary;
use crate::error::CliError;
use crate::system::Host;

/// One difference between two descriptors.
#[derive(Debug)]
pub struct Change {
    /// In words.
    pub text: String,
    /// Whether users have less protection afterwards.
    weakens: bool,
}

/// The flag `--force` of a change.
#[derive(Debug, clap::Args)]
pub struct Force {
    /// Make the change even if it weakens the instance or stops its rounds.
    #[arg(long)]
    pub force: bool,
}

/// Refuses the risks of a change, or warns of them if `--force` is given.
pub fn accept(host: &Host, risks: &[String], Force { force }: &Force) -> Result<(), CliError> {
    if risks.is_empty() || *force {
        risks.iter().for_each(|risk| host.to_stderr(&format!("warning: {risk}")));
        return Ok(());
    }
    Err(format!("{}\nNothing was changed. If this is intended, pass --force.", risks.join("\n")).into())
}

/// The reasons not to replace `old` by `new`.
pub fn risks(old: &Descriptor, new: &Descriptor) -> Vec<String> {
    let weaker = between(old, new).into_iter().filter(|change| change.weakens);
    let weaker = weaker.map(|change| format!("this weakens the instance: {}", change.text));
    // A change is not refused for a stall that it did not cause.
    weaker.chain(stall(new).filter(|_| stall(old).is_none())).collect()
}

/// The reasons not to give a descriptor these statements.
pub fn statement_risks(descriptor: &Descriptor, old: &Operators, new: &Operators) -> Vec<String> {
    let with = |operators: &Operators| Descriptor { operators: operators.clone(), ..descriptor.clone() };
    risks(&with(old), &with(new))
}

/// Why clients would accept no round.
pub fn stall(descriptor: &Descriptor) -> Option<String> {
    let pins = descriptor.operators.pins(&BTreeSet::new()).servers.len();
    let floor = descriptor.min_servers.filter(|floor| *floor as usize > pins);
    summary::unusable(descriptor).or_else(|| {
        floor.map(|floor| format!("clients wait for {floor} servers, but the statements name only {pins}"))
    })
}

/// The differences between two descriptors.
pub fn between(old: &Descriptor, new: &Descriptor) -> Vec<Change> {
    let mut changes = Vec::new();
    let mut compare = |name: &str, show: &dyn Fn(&Descriptor) -> String, weakens: bool| {
        let (old, new) = (show(old), show(new));
        if old != new {
            changes.push(Change { text: format!("{name}: {old} -> {new}"), weakens });
        }
    };
    compare("universe", &|it| it.universe.clone(), false);
    for (variable, _) in parameter_settings(&new.params) {
        let value = |it: &Descriptor| {
            let setting = parameter_settings(&it.params).into_iter().find(|(name, _)| *name == variable);
            setting.map_or_else(|| "none".to_owned(), |(_, value)| value)
        };
        compare(variable, &value, false);
    }
    compare(
        "participant floor",
        &|it| it.min_participants.to_string(),
        new.min_participants < old.min_participants,
    );
    let servers =
        |it: &Descriptor| it.min_servers.map_or_else(|| "the pins".to_owned(), |floor| floor.to_string());
    compare("server floor", &servers, new.min_servers < old.min_servers);
    let operators = |it: &Descriptor| it.operators.min_operators();
    compare("operator floor", &|it| operators(it).to_string(), operators(new) < operators(old));
    compare("readers", &|it| summary::audience(it).to_owned(), !new.is_private);
    let level = |it: &Descriptor| it.attestation.map(|required| required.countersignatures);
    compare("attestation", &|it| summary::attestation(it).to_owned(), level(new) < level(old));
    if old.attestation.is_some() && new.attestation.is_some() {
        let key =
            |it: &Descriptor| String::from_iter(it.attestation.map(|it| PeerId(it.release_key).to_string()));
        compare("release key", &key, true);
    }
    for variable in ClientSettings::carried() {
        let value = |it: &Descriptor| it.client_settings.get(variable.name).unwrap_or("unset").to_owned();
        compare(&format!("members' {}", ClientSettings::key(variable.name)), &value, false);
    }
    for operator in old.operators.statements().map(|statement| statement.operator) {
        let sequence = |it: &Descriptor| it.operators.get(&operator).map(|it| it.declares.sequence);
        let shown =
            |it: &Descriptor| sequence(it).map_or_else(|| "none".to_owned(), |number| number.to_string());
        compare(
            &format!("statement of operator {}", operator.short()),
            &shown,
            sequence(new) < sequence(old),
        );
    }
    // With enough keys of its own, one operator meets the operator floor alone.
    for added in operators_only_in(new, old) {
        changes.push(Change { text: format!("+ operator {}", added.operator.short()), weakens: true });
    }
    for (sign, one, other) in [('-', old, new), ('+', new, old)] {
        let only = one.archives.iter().filter(|url| !other.archives.contains(url));
        changes.extend(
            only.map(|url| Change { text: format!("{sign} archive {}", redacted(url)), weakens: false }),
        );
    }
    changes
}

/// The statements of the operators that `one` has and `other` lacks.
pub fn operators_only_in<'a>(
    one: &'a Descriptor,
    other: &'a Descriptor,
) -> impl Iterator<Item = &'a Statement> {
    one.operators.statements().filter(|statement| other.operators.get(&statement.operator).is_none())
}
