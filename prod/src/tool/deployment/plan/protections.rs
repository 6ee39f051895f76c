//! Compares two configurations of one node: what changes, what is weaker, and whether the node must restart.

use std::collections::BTreeSet;

use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{
    AGGREGATOR, ALLOWED_CLIENTS, ALLOWED_SERVERS, ATTESTATION, BOOTSTRAP, DESCRIPTOR, GATED_CLIENTS,
    GATED_READERS, KEY_LIFETIME, MANIFEST, MAX_ABSENT, MESSAGE, MIN_PARTICIPANTS, MIN_SERVERS, NEW_LOG,
    RELEASE_KEY, REQUIRE_COUNTERSIGNATURES, SEND_DELAY, SERVERS,
};
use zipnet_link::config::tuning::Tuning;
use zipnet_node::config::parse_duration;
use zipnet_node::descriptor::Descriptor;

use crate::tool::deployment::configuration::{Configuration, lists_of};
use crate::tool::deployment::node::Kind;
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
                let is_reloaded = variable == BOOTSTRAP
                    || variable == ALLOWED_SERVERS && is_inline(before) && is_inline(after);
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
    let number = |value: Option<&str>, unset| value.map_or(unset, |it| it.parse().unwrap_or(0));
    let is_on = |value: Option<&str>| {
        value.is_some_and(|it| !["false", "0", "no", "off", "none"].contains(&&*it.to_lowercase()))
    };
    match variable {
        // Without it, a server waits for all others.
        MIN_SERVERS if kind == Kind::Server => number(new, u32::MAX) < number(old, u32::MAX),
        MIN_PARTICIPANTS => number(new, 1) < number(old, 1),
        MIN_SERVERS | SEND_DELAY => number(new, 0) < number(old, 0),
        MAX_ABSENT => {
            let absent = |value: Option<&str>, of| {
                value.and_then(|it| it.parse().ok()).map_or(u32::MAX, |it: MaxAbsent| it.of(of))
            };
            // A larger share may make no difference until the list grows.
            [listed, listed.max(100)].into_iter().any(|of| absent(new, of) > absent(old, of))
        }
        KEY_LIFETIME => {
            let time = |value: Option<&str>| {
                value.and_then(parse_duration).unwrap_or_else(|| Tuning::default().rekey())
            };
            time(new) > time(old)
        }
        ALLOWED_SERVERS | ALLOWED_CLIENTS | AGGREGATOR | DESCRIPTOR | MANIFEST | SERVERS => {
            old.is_some() && new.is_none()
        }
        // A server without bootstrap peers starts a second log if it loses its disk.
        BOOTSTRAP => kind == Kind::Server && old.is_some() && new.is_none(),
        ATTESTATION | GATED_CLIENTS | REQUIRE_COUNTERSIGNATURES => is_on(old) && !is_on(new),
        GATED_READERS => (old.is_none() || is_on(old)) && new.is_some() && !is_on(new),
        NEW_LOG | MESSAGE => !is_on(old) && is_on(new),
        RELEASE_KEY => old.is_some() && old != new,
        _ => false,
    }
}
