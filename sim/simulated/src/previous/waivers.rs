//! Excuses the known faults of the previous release, and never those of this one.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_properties::{Subject, Violation};
use zipnet_sim_engine::site::cast::NodeId;

/// A known fault of the previous release.
#[derive(Clone, Copy, Debug)]
pub struct Waiver {
    /// The property that finds it.
    pub property: &'static str,
    /// How the text of its violation ends. `{node}` or `{peer}` stands for the name or the short id of the node at fault,
    /// whose latest process must be of the previous release.
    pub ends_with: &'static str,
    /// What the fault is, and why an upgrade is safe in spite of it.
    pub reason: &'static str,
}

/// The waivers of a run.
#[derive(Debug, Default)]
pub(crate) struct Waivers {
    known: &'static [Waiver],
    /// The nodes whose latest process is of the previous release.
    previous: BTreeMap<NodeId, Subject>,
    pub(crate) used: BTreeSet<String>,
}

impl Waivers {
    pub(crate) fn new(known: &'static [Waiver]) -> Self {
        Self { known, ..Self::default() }
    }

    pub(crate) fn started(&mut self, subject: &Subject, is_previous: bool) {
        self.previous.remove(&subject.node);
        self.previous.extend(is_previous.then(|| (subject.node, subject.clone())));
    }

    /// Whether a waiver covers the violation. If so, it counts as used.
    pub(crate) fn excuse(&mut self, violation: &Violation) -> bool {
        let blames = |waiver: &Waiver, Subject { name, peer, .. }: &Subject| {
            let end = waiver.ends_with.replace("{node}", name).replace("{peer}", &peer.short());
            let before = violation.detail.strip_suffix(&end).filter(|_| end != waiver.ends_with);
            // One node's name may end with that of another.
            before.is_some_and(|before| before.is_empty() || before.ends_with(' '))
        };
        let mut of_property = self.known.iter().filter(|waiver| waiver.property == violation.property);
        let waiver = of_property.find(|waiver| self.previous.values().any(|node| blames(waiver, node)));
        self.used.extend(waiver.map(|waiver| format!("{}: {}", waiver.property, waiver.reason)));
        waiver.is_some()
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::{PeerId, Role};

    use super::*;

    const KNOWN: [Waiver; 3] = [
        Waiver { property: "calm", ends_with: "{node} is late", reason: "it is slow" },
        Waiver { property: "calm", ends_with: "because of {peer}", reason: "it is rude" },
        Waiver { property: "calm", ends_with: "a server is wrong", reason: "it names no node" },
    ];

    #[test]
    fn a_waiver_covers_only_its_own_fault_at_a_node_of_the_previous_release() {
        let server = |node: u8| Subject {
            node: node.into(),
            name: format!("server-{node}"),
            peer: PeerId([node; 32]),
            role: Role::Server,
            liar: false,
        };
        let mut waivers = Waivers::new(&KNOWN);
        for (node, is_previous) in [(1, true), (2, false), (3, true), (3, false)] {
            waivers.started(&server(node), is_previous);
        }
        let mut excuse = |property, detail: &str| {
            waivers.excuse(&Violation { property, detail: detail.to_owned(), rule: String::new() })
        };
        assert!(excuse("calm", "server-1 is late") && !excuse("pace", "server-1 is late"));
        for other in ["server-2 is late", "server-3 is late", "next.server-1 is late", "a server is wrong"] {
            assert!(!excuse("calm", other), "{other}");
        }
        let because_of = |node| format!("server-1 gave up because of {}", server(node).peer.short());
        assert!(!excuse("calm", &because_of(2)) && excuse("calm", &because_of(1)));
        assert_eq!(Vec::from_iter(waivers.used), ["calm: it is rude", "calm: it is slow"]);
    }
}
