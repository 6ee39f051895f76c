//! Compares two configurations of one node: what changes, what is weaker, and whether the node must restart.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{Policy, Reload};
use zipnet_link::config::READER_PREFIX;
use zipnet_link::config::descriptor::Descriptor;

use super::operators;
use super::risk::Risk;
use crate::deployment::rules::configuration::{Configuration, lists_of};
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::settings::weakens;

/// What a running node needs after a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    #[default]
    None,
    /// It needs the new files, and no restart.
    Reload,
    Restart,
}

#[derive(Default)]
pub(crate) struct Difference {
    pub(crate) settings: Vec<Changed>,
    pub(crate) lists: Vec<Listed>,
    /// The pending members that come to count.
    pub(crate) counted: BTreeSet<PeerId>,
    /// The members that were counted or accepted, and become less.
    pub(crate) uncounted: BTreeSet<PeerId>,
    pub(crate) descriptor_risks: Vec<Risk>,
    pub(crate) effect: Effect,
}

pub(crate) struct Changed {
    pub(crate) variable: String,
    pub(crate) old: Option<String>,
    pub(crate) new: Option<String>,
    pub(crate) weakens: bool,
}

pub(crate) struct Listed {
    pub(crate) variable: &'static str,
    pub(crate) kind: Kind,
    pub(crate) admitted: BTreeSet<PeerId>,
    pub(crate) dropped: BTreeSet<PeerId>,
}

impl Difference {
    pub(crate) fn new(kind: Kind, before: &Configuration, after: &Configuration) -> Self {
        let mut this = Self::default();
        for variable in BTreeSet::from_iter(before.settings.names().chain(after.settings.names())) {
            let (old, new) = (before.settings.get(variable), after.settings.get(variable));
            if old != new {
                let is_inline = |it: &Configuration| it.entries(variable).is_some() && !it.is_file(variable);
                let is_reloaded = match Policy::of(variable).reload {
                    Reload::Restart | Reload::Content => false,
                    Reload::NextStart => true,
                    Reload::ContentOrValue => is_inline(before) && is_inline(after),
                    Reload::Value => old.is_some() && new.is_some(),
                };
                this.needs(if is_reloaded { Effect::Reload } else { Effect::Restart });
                let weakens = weakens(kind, variable, old, new, after.size());
                let [old, new] = [old, new].map(|it| it.map(str::to_owned));
                this.settings.push(Changed { variable: variable.to_owned(), old, new, weakens });
            }
        }
        for list in lists_of(kind) {
            let old = before.peers(list.variable).unwrap_or_default();
            if let Some(new) = after.peers(list.variable).filter(|new| *new != old) {
                this.needs(Effect::Reload);
                this.lists.push(Listed {
                    variable: list.variable,
                    kind: list.members,
                    admitted: &new - &old,
                    dropped: &old - &new,
                });
            }
        }
        let [old, new] = [before, after].map(Configuration::readers);
        if old != new {
            this.needs(Effect::Reload);
            this.lists.push(Listed {
                variable: READER_PREFIX,
                kind: Kind::Reader,
                admitted: &new - &old,
                dropped: &old - &new,
            });
        }
        if before.pending() != after.pending() || before.newcomers() != after.newcomers() {
            this.needs(Effect::Reload);
            this.counted = &before.pending() & &after.counted();
            let unaccepted = &before.newcomers().accepted - &after.newcomers().accepted;
            this.uncounted = &(&before.counted() | &unaccepted) & &after.pending();
        }
        if let Some((old, new)) =
            before.descriptor.as_ref().zip(after.descriptor.as_ref()).filter(|(old, new)| old != new)
        {
            this.descriptor_risks = operators::descriptor_risks(old, new);
            this.needs(effect_of(kind, old, new));
        }
        this
    }

    pub(crate) fn needs(&mut self, effect: Effect) {
        self.effect = self.effect.max(effect);
    }
}

/// A running node gets newer statements from its peers. It must restart only for a field that it uses.
fn effect_of(kind: Kind, old: &Descriptor, new: &Descriptor) -> Effect {
    let mut used = new.clone();
    if kind != Kind::Archive {
        used.archives.clone_from(&old.archives);
    }
    if !matches!(kind, Kind::Server | Kind::Client) {
        used.min_participants = old.min_participants;
    }
    if kind != Kind::Client {
        used.client_settings.clone_from(&old.client_settings);
    }
    let periods = old.client_settings.round_period().zip(new.client_settings.round_period());
    let has_other_period = kind == Kind::Server && periods.is_some_and(|(old, new)| old != new);
    if used.fingerprint() != old.fingerprint() || has_other_period {
        Effect::Restart
    } else if new.min_participants != old.min_participants
        || kind == Kind::Client && new.archives != old.archives
    {
        Effect::Reload
    } else {
        Effect::None
    }
}
