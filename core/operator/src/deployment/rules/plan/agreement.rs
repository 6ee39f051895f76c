//! The changes that weaken no setting, but are safe only if all operators and members have agreed on them.
//!
//! An operator can give each receiver another description, and a client whose settings differ from the others' stands out.

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::GroupSize;

use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::{Kind, Node};
use crate::deployment::rules::settings::{SHARED, Shared, weakens};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Change {
    #[error(
        "this changes {key}: {old} -> {new}. A client with another value than the rest can be identified, so ask an \
         operator whom you trust whether all members get it"
    )]
    ClientSetting { key: String, old: String, new: String },
    #[error(
        "this changes the fingerprint. Get the new one from an operator whom you trust, and pass it to zipnet \
         deployment apply as --fingerprint"
    )]
    Fingerprint,
    #[error("the description replaces the aggregator: the first choice is {} instead of {}", .new.short(), .old.short())]
    FirstAggregator { old: PeerId, new: PeerId },
}

impl Change {
    /// A client takes its aggregator from each header.
    pub(crate) const fn concerns_clients(&self) -> bool {
        !matches!(self, Self::FirstAggregator { .. })
    }
}

/// It leaves out a weaker client setting, which is a risk of every plan, and one that the fingerprint covers.
pub(crate) fn changes(before: &Description, after: &Description) -> Vec<Change> {
    let mut changes = Vec::new();
    for shared in &SHARED {
        let [old, new] = [before, after].map(|copy| copy.settings.get(shared.variable).map(String::as_str));
        if after.descriptor.client_settings.is_empty() && is_stricter_for_clients(shared, old, new) {
            let [old, new] = [old, new].map(|value| value.unwrap_or("unset").to_owned());
            changes.push(Change::ClientSetting { key: shared.key(), old, new });
        }
    }
    if before.descriptor.fingerprint() != after.descriptor.fingerprint() {
        changes.push(Change::Fingerprint);
    }
    if let [Some(old), Some(new)] = [before, after].map(|copy| copy.of_kind(Kind::Aggregator).next())
        && old.peer != new.peer
    {
        changes.push(Change::FirstAggregator { old: old.peer, new: new.peer });
    }
    changes
}

/// The changed routes in full, for comparison. They are not refused, because scripts add relays and standbys.
pub(crate) fn routes(before: &Description, after: &Description) -> Vec<String> {
    let shown = |node: &Node| match &node.address {
        Some(address) => format!("{} at {address}", node.peer),
        None => node.peer.to_string(),
    };
    let mut notes = Vec::new();
    for (kind, reason) in [
        (Kind::Relay, "A relay that few members use can single them out"),
        (Kind::Aggregator, "A standby can take over, and then sees who connects and can leave members out"),
        (Kind::Server, "An address that few members get can single them out"),
    ] {
        let [old, new] = [before, after].map(|copy| Vec::from_iter(copy.of_kind(kind).map(shown)));
        // The statements decide which servers there are.
        let has_moved = after.of_kind(kind).any(|node| after.move_since(before, node.peer).is_some());
        if has_moved || kind != Kind::Server && old != new {
            let list = if new.is_empty() { "none".to_owned() } else { new.join(", ") };
            notes.push(format!(
                "the {}s change. {reason}, so compare the whole list with that of an operator whom you trust: {list}",
                kind.name()
            ));
        }
    }
    notes
}

pub(super) fn is_stricter_for_clients(shared: &Shared, old: Option<&str>, new: Option<&str>) -> bool {
    shared.is_for(Kind::Client) && weakens(Kind::Client, shared.variable, new, old, GroupSize::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str =
        include_str!("../../../../../../prod/tests/fixtures/9ac9bf62/independent/bob/deployment.toml");

    #[test]
    fn shared_values_need_agreement() {
        let before = Description::parse(STORED).unwrap();
        let (old, new) = (before.of_kind(Kind::Aggregator).next().unwrap().peer, PeerId([1; 32]));
        let standby = format!("{{ name = 'standby-1', id = '{new}' }},");
        let setting = |key: &str, old: &str, new: &str| {
            Some(Change::ClientSetting { key: key.into(), old: old.into(), new: new.into() })
        };
        for (from, to, expected) in [
            ("send_delay = \"1\"", "send_delay = 9", setting("send_delay", "1", "9")),
            ("10m", "2m", setting("key_lifetime", "10m", "2m")),
            ("10m", "600s", None),
            ("max_absent = \"2\"", "max_absent = 1", None),
            ("min_participants = 2", "min_participants = 3", Some(Change::Fingerprint)),
            ("nodes = [", &format!("nodes = [{standby}"), Some(Change::FirstAggregator { old, new })),
            ("]\n\nmembers", &format!("{standby}]\nmembers"), None),
        ] {
            let after = Description::parse(&STORED.replace(from, to)).unwrap();
            assert_ne!(before, after);
            assert_eq!(changes(&before, &after), Vec::from_iter(expected), "{to}");
        }
    }
}
