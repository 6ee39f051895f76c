//! Compares two configurations of one node: what changes, what is weaker, and whether the node must restart.

use std::collections::BTreeSet;

use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::PeerId;
use zipnet_facts::Variable;
use zipnet_facts::variable::{ALLOWED_CLIENTS, Holds, Policy, Reload, Unset, Weakens};
use zipnet_node::config::parse_duration;
use zipnet_node::descriptor::Descriptor;

use crate::tool::deployment::rules::configuration::{Configuration, lists_of};
use crate::tool::deployment::rules::node::Kind;
use crate::tool::descriptor::changes;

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

    pub(crate) descriptor_risks: Vec<String>,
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
        let listed =
            after.entries(ALLOWED_CLIENTS).map_or(0, |it| u32::try_from(it.len()).unwrap_or(u32::MAX));
        for variable in BTreeSet::from_iter(before.settings.names().chain(after.settings.names())) {
            let (old, new) = (before.settings.get(variable), after.settings.get(variable));
            if old != new {
                let is_inline = |it: &Configuration| it.entries(variable).is_some() && !it.is_file(variable);
                let is_reloaded = match Policy::of(variable).reload {
                    Reload::Restart | Reload::Content => false,
                    Reload::NextStart => true,
                    Reload::ContentOrValue => is_inline(before) && is_inline(after),
                };
                this.needs(if is_reloaded { Effect::Reload } else { Effect::Restart });
                let weakens = weakens(kind, variable, old, new, listed);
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
        if let Some((old, new)) =
            before.descriptor.as_ref().zip(after.descriptor.as_ref()).filter(|(old, new)| old != new)
        {
            this.descriptor_risks = changes::risks(old, new);
            this.needs(effect_of(kind, old, new));
        }
        this
    }

    fn needs(&mut self, effect: Effect) {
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
    if used.fingerprint() != old.fingerprint() {
        Effect::Restart
    } else if new.min_participants != old.min_participants
        || kind == Kind::Client && new.archives != old.archives
    {
        Effect::Reload
    } else {
        Effect::None
    }
}

/// Whether a node with a list of this many clients is less protected by the new value of a setting.
pub(crate) fn weakens(kind: Kind, variable: &str, old: Option<&str>, new: Option<&str>, listed: u32) -> bool {
    let Some(variable) = Variable::named(variable) else { return false };
    let is_on = |value: Option<&str>| match value {
        Some(text) => !["false", "0", "no", "off", "none"].contains(&&*text.to_lowercase()),
        // A flag that follows another one may be on.
        None => variable.holds == Holds::Flag && variable.unset != Unset::Value("false"),
    };
    // A larger share may make no difference until the list grows.
    let is_below = |one, other| {
        [listed, listed.max(100)]
            .into_iter()
            .any(|listed| amount(kind, variable, one, listed) < amount(kind, variable, other, listed))
    };
    let is_dropped = old.is_some() && new.is_none();
    match variable.policy().weakens {
        Weakens::Never => false,
        Weakens::Lowering => is_below(new, old),
        Weakens::Raising => is_below(old, new),
        Weakens::Dropping => is_dropped,
        Weakens::DroppingOnServer => kind == Kind::Server && is_dropped,
        Weakens::Replacing => old.is_some() && old != new,
        Weakens::Disabling => is_on(old) && !is_on(new),
        Weakens::Enabling => !is_on(old) && is_on(new),
    }
}

/// A value as a number that can be compared. An invalid one counts as the weakest.
fn amount(kind: Kind, variable: &Variable, value: Option<&str>, listed: u32) -> u128 {
    let ((Some(text), _) | (None, Unset::Value(text))) = (value, variable.unset) else {
        // Without a number, a server waits for all other servers, and lets all clients be absent.
        return if kind == Kind::Server { u128::MAX } else { 0 };
    };
    let amount = match variable.holds {
        Holds::Time => parse_duration(text).map(|time| time.as_millis()),
        Holds::NumberOrShare => text.parse().ok().map(|share: MaxAbsent| share.of(listed).into()),
        _ => text.parse::<u32>().ok().map(u128::from),
    };
    amount.unwrap_or(if variable.policy().weakens == Weakens::Raising { u128::MAX } else { 0 })
}
