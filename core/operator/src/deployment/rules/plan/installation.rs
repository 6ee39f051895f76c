//! What an installation changes on a machine, and why it should be refused.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{BOOTSTRAP, DESCRIPTOR, Policy, ROUND_PERIOD, Reload, Scope, Weakens};
use zipnet_link::config::descriptor::ClientSettings;

use super::protections::Changed;
use super::risk::Risk;
use super::{Difference, Effect};
use crate::deployment::rules::configuration::{Configuration, lists_of};
use crate::deployment::rules::derive;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::env_file::EnvFile;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::settings::{is_optional, weakens};
use crate::words::short_ids;

/// A first installation prints only the length of a longer list.
const FIRST_IDS_MAX: usize = 20;

/// What a machine remembers of a node's earlier installations.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct History {
    /// The last change of the folder that was installed.
    change: Option<String>,
    /// The digests of the installed states of the folder, with the current one last.
    states: Vec<String>,
    /// Every peer that an installed list has named.
    listed: BTreeSet<PeerId>,
    /// When an update last needed a restart, in milliseconds since 1970.
    pub(crate) restart_since: Option<u64>,
}

/// The folder that is to be installed.
pub(crate) struct Candidate<'a> {
    pub(crate) kind: Kind,
    pub(crate) revision: u32,
    /// The ids of the changes that this copy has had.
    pub(crate) changes: &'a [String],
    /// Identifies its state, including edits by hand.
    pub(crate) digest: String,
}

/// The description beside a node's folder.
pub(crate) enum Beside {
    Nothing,
    Unreadable(String),
    Unapplied,
    Applied(Box<Description>),
}

/// A node as a machine has it.
#[derive(Default)]
pub(crate) struct Installed {
    pub(crate) node: Configuration,
    /// The folder's settings at the last installation. Release 07d5a64b kept no record of them.
    pub(crate) given: Option<EnvFile>,
    pub(crate) revision: u32,
    pub(crate) history: History,
}

pub(crate) struct Decision {
    pub(crate) settings: EnvFile,
    pub(crate) difference: Difference,
    pub(crate) risks: Vec<Risk>,
    pub(crate) history: History,
    pub(crate) updated_files: Vec<PathBuf>,
    /// The settings that are derived or must be equal, and for which the machine keeps a value of its own.
    kept: BTreeSet<&'static str>,
}

/// The settings that can follow from the description.
fn derived(kind: Kind) -> impl Iterator<Item = &'static str> {
    derive::variables(kind).chain(lists_of(kind).map(|list| list.variable)).chain([DESCRIPTOR, BOOTSTRAP])
}

/// The variables in which a node must agree with its descriptor, as far as that has them.
fn carried(kind: Kind, node: &Configuration) -> Vec<&'static str> {
    let Some(descriptor) = &node.descriptor else { return Vec::new() };
    let read = ClientSettings::carried().filter(|variable| match kind {
        Kind::Server => variable.name == ROUND_PERIOD,
        Kind::Client => variable.name != ROUND_PERIOD,
        _ => false,
    });
    read.map(|variable| variable.name).filter(|name| descriptor.client_settings.get(name).is_some()).collect()
}

/// The settings for a service's file, without those that repeat its descriptor. A power failure may leave one of these two
/// files old and the other new, and the node must then start.
pub(crate) fn without_carried(kind: Kind, node: &Configuration) -> EnvFile {
    let mut settings = node.settings.clone();
    let Some(descriptor) = &node.descriptor else { return settings };
    for name in carried(kind, node) {
        let agrees = |value| descriptor.client_settings.contradiction(name, value).is_none();
        if node.settings.get(name).is_some_and(agrees) {
            settings.set(name, "");
        }
    }
    settings
}

/// Reverses [`without_carried`], with the values that the node was `given`.
pub(crate) fn restore_carried(kind: Kind, node: &mut Configuration, given: &EnvFile) {
    for name in carried(kind, node) {
        if node.settings.get(name).is_none()
            && let Some(value) = given.get(name)
        {
            node.settings.set(name, value);
        }
    }
}

impl Installed {
    /// The machine's settings, with those that have changed in the folder.
    pub(crate) fn merge(&self, kind: Kind, wanted: &EnvFile) -> EnvFile {
        let mut merged = self.node.settings.clone();
        let changed: Vec<&str> = match &self.given {
            Some(given) => {
                wanted.names().chain(given.names()).filter(|it| wanted.get(it) != given.get(it)).collect()
            }
            None => {
                let is_safe = |it: &&str| {
                    wanted.get(it).is_some()
                        && !weakens(kind, it, merged.get(it), wanted.get(it), self.node.size())
                };
                derived(kind).filter(|it| !is_optional(it)).filter(is_safe).collect()
            }
        };
        for variable in changed.into_iter().filter(|it| self.node.settings.get(it) != wanted.get(it)) {
            merged.set(variable, wanted.get(variable).unwrap_or_default());
        }
        merged
    }

    /// `next` is what the node would run with, and `wanted` has the folder's settings.
    pub(crate) fn decide(&self, source: &Candidate<'_>, wanted: &EnvFile, next: Configuration) -> Decision {
        let (kind, state, mut history) = (source.kind, source.digest.clone(), self.history.clone());
        let mut difference = Difference::new(kind, &self.node, &next);
        // A service reloads only the lists that are files.
        if difference
            .settings
            .iter()
            .any(|setting| Policy::of(&setting.variable).reload == Reload::ContentOrValue)
        {
            difference.needs(Effect::Restart);
        }
        let mut risks = Vec::new();
        if self.node != Configuration::default() {
            risks.extend(self.staleness(source, &state).filter(|_| difference.effect != Effect::None));
            risks.extend(difference.settings.iter().filter(|it| it.weakens).map(weakening));
            risks.extend(difference.descriptor_risks.iter().cloned());
        }
        for list in difference
            .lists
            .iter()
            .filter(|it| kind != Kind::Client && self.node.entries(it.variable).is_some())
        {
            let back = &list.admitted & &history.listed;
            risks.extend((!back.is_empty()).then_some(Risk::DroppedBefore(list.kind, back)));
        }
        risks.extend(
            (!difference.uncounted.is_empty()).then(|| Risk::Uncounted(difference.uncounted.clone())),
        );
        history.listed.extend(
            lists_of(kind)
                .flat_map(|it| [&self.node, &next].map(|node| node.peers(it.variable)))
                .flatten()
                .flatten(),
        );
        history.states.retain(|known| *known != state);
        history.states.push(state);
        history.change = source.changes.last().cloned();
        let described = derived(kind).filter(|it| !is_optional(it) || wanted.get(it).is_some());
        let equal = kind.variables().filter(|variable| variable.policy().scope == Scope::Equal);
        let kept = described
            .chain(equal.map(|variable| variable.name))
            .filter(|it| next.settings.get(it) != wanted.get(it))
            .collect();
        Decision { settings: next.settings, difference, risks, history, updated_files: Vec::new(), kept }
    }

    fn staleness(&self, source: &Candidate<'_>, state: &String) -> Option<Risk> {
        let History { change, states, .. } = &self.history;
        // An earlier release recorded no changes, so its last installation must be among the revisions without one.
        let unrecorded = (source.revision as usize).saturating_sub(source.changes.len());
        let has_diverged =
            change.as_ref().map_or(unrecorded < self.revision as usize, |it| !source.changes.contains(it));
        if source.revision < self.revision {
            Some(Risk::OlderFolder)
        } else if has_diverged {
            Some(Risk::DivergedFolder)
        } else {
            let is_earlier = states.contains(state) && states.last() != Some(state);
            is_earlier.then_some(Risk::RepeatedFolder)
        }
    }
}

fn weakening(Changed { variable, old, new, .. }: &Changed) -> Risk {
    let verb = match Policy::of(variable).weakens {
        Weakens::Lowering => "lowers",
        Weakens::Raising => "raises",
        _ => "changes",
    };
    match (old, new) {
        (_, None) => Risk::DroppedSetting(variable.clone()),
        (None, _) => Risk::AddedSetting(variable.clone()),
        (Some(old), Some(new)) => {
            Risk::ChangedSetting { verb, variable: variable.clone(), old: old.clone(), new: new.clone() }
        }
    }
}

impl Decision {
    /// Compares the folder with the description beside it. Its operator has consented to the operators of an applied one.
    pub(crate) fn compare(&mut self, kind: Kind, node: &Configuration, beside: Beside) {
        let description = match beside {
            Beside::Nothing => return,
            Beside::Unreadable(reason) => return self.risks.push(Risk::UnreadableDescription(reason)),
            Beside::Unapplied => return self.risks.push(Risk::UnappliedDescription),
            Beside::Applied(description) => description,
        };
        if node.descriptor.as_deref() == Some(&description.descriptor) {
            self.risks.retain(|risk| !matches!(risk, Risk::Operators(_)));
        }
        for variable in lists_of(kind).map(|list| list.variable) {
            let mut peers = node.peers(variable).unwrap_or_default();
            peers.retain(|peer| description.is_removed(*peer));
            self.risks.extend((!peers.is_empty()).then_some(Risk::StillListed { variable, peers }));
        }
    }

    /// The changes, one per line.
    pub(crate) fn lines(&self, is_update: bool, updated: &str) -> Vec<String> {
        let mut lines = Vec::from_iter(self.kept.iter().map(|it| format!("this machine keeps its own {it}")));
        for list in &self.difference.lists {
            for (verb, peers) in [("admits", &list.admitted), ("drops", &list.dropped)]
                .into_iter()
                .filter(|it| !it.1.is_empty())
            {
                lines.push(format!(
                    "{verb} {} {}{}",
                    peers.len(),
                    list.kind.name(),
                    if peers.len() == 1 { "" } else { "s" }
                ));
                lines.extend(
                    peers
                        .iter()
                        .filter(|_| is_update || peers.len() <= FIRST_IDS_MAX)
                        .map(|it| format!("  {it}")),
                );
            }
        }
        let counted = &self.difference.counted;
        lines.extend((!counted.is_empty()).then(|| format!("counts {}", short_ids(counted))));
        let files = self.updated_files.iter().map(|it| it.display().to_string());
        let changed = files.chain(self.difference.settings.iter().map(|it| it.variable.clone()));
        lines.extend(changed.filter(|_| is_update).map(|name| format!("{updated} {name}")));
        lines
    }
}
