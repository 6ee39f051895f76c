//! The table `[end]`: what the operator has chosen to leave, and no more.

use std::collections::BTreeSet;

use zipnet_core::types::id::Role;
use zipnet_facts::Variable;
use zipnet_facts::variable::{Holds, MIN_PARTICIPANTS};

use super::State;
use super::settings::{MIN_OPERATORS, MIN_SERVERS, Settings, Values};
use super::toml::{list, quoted};
use super::topology::{Simulated, Topology};
use crate::deployment::rules::configuration::Configuration;
use crate::deployment::rules::derive;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::Difference;
use crate::deployment::rules::settings::SHARED;

pub(super) fn table(topology: &Topology, before: &State, last: &State) -> String {
    let (old, new) = (&before.description, &last.description);
    let has_archive = topology.nodes.iter().any(|node| node.kind == Kind::Archive);
    let kinds = [
        // A fault may cut the power of the only archive.
        ("archive-outage", has_archive),
        ("log-not-ended", has_archive && old.descriptor.params != new.descriptor.params),
        ("few-voters", new.of_kind(Kind::Server).count() < 3),
        ("clients-pending", !old.pending.is_empty() || !last.bots.is_empty()),
    ];
    let applying = kinds.into_iter().filter(|(_, applies)| *applies);
    let mut entries = Vec::from_iter(applying.map(|(kind, _)| entry(kind, "")));

    let settings = Settings { topology, state: last };
    let defaults = Values::from_iter(SHARED.iter().map(|it| (it.variable, it.recommended().to_owned())));
    let has_own_duration = |node: &Simulated| {
        let mut chosen = settings.shared().into_iter().chain(settings.edits(node));
        chosen.any(|(name, value)| {
            Variable::named(name).is_some_and(|it| it.holds == Holds::Time)
                && defaults.get(name) != Some(&value)
        })
    };
    for (kind, nodes) in [
        ("stopped-node", topology.select(|node| node.kind.role() == Role::Client && !node.is_in(new))),
        ("differing-settings", topology.select(|node| node.is_in(new) && !settings.edits(node).is_empty())),
        ("unusual-duration", topology.select(has_own_duration)),
    ] {
        entries.extend((!nodes.is_empty()).then(|| entry(kind, &format!(", node = {}", list(nodes)))));
    }
    for setting in weakened(before, last) {
        entries.push(entry("weaker-setting", &format!(", setting = {}", quoted(&setting))));
    }

    if entries.is_empty() { String::new() } else { format!("[end]\nleaves = [\n{}]\n", entries.concat()) }
}

/// Whether it occurs can depend on the seed.
fn entry(kind: &str, limits: &str) -> String {
    format!("  {{ kind = \"{kind}\"{limits}, optional = true }},\n")
}

/// The variables and floors that the change lowers.
fn weakened(before: &State, after: &State) -> BTreeSet<String> {
    let (old, new) = (&before.description, &after.description);
    let mut names = BTreeSet::new();
    let mut compare = |kind, old: &Configuration, new: &Configuration| {
        let changed = Difference::new(kind, old, new).settings.into_iter();
        names.extend(changed.filter(|it| it.weakens).map(|it| it.variable));
    };
    for kind in Kind::ALL {
        compare(kind, &derive::common(old, kind), &derive::common(new, kind));
    }
    for (peer, node) in &before.local {
        if let Some((kind, changed)) = new.kind_of(*peer).zip(after.local.get(peer)) {
            compare(kind, node, changed);
        }
    }

    if names.contains(MIN_PARTICIPANTS) {
        names.insert("min_participants".to_owned());
    }
    if new.planned.min_operators() < old.planned.min_operators() {
        names.insert(MIN_OPERATORS.to_owned());
    }
    if new.descriptor.min_servers < old.descriptor.min_servers {
        names.insert(MIN_SERVERS.to_owned());
    }
    names
}
