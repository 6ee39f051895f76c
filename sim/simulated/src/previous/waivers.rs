//! Excuses the known faults of the previous release, and never those of this one.

use std::collections::BTreeSet;

use zipnet_properties::{Subject, Violation};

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
    pub(crate) used: BTreeSet<String>,
}

impl Waivers {
    pub(crate) fn new(known: &'static [Waiver]) -> Self {
        Self { known, ..Self::default() }
    }

    /// Whether a waiver covers the violation at one of the nodes that run the `previous` release. If so, it counts as used.
    pub(crate) fn excuse<'a>(
        &mut self,
        violation: &Violation,
        mut previous: impl Iterator<Item = &'a Subject>,
    ) -> bool {
        let blames = |waiver: &Waiver, Subject { name, peer, .. }: &Subject| {
            let end = waiver.ends_with.replace("{node}", name).replace("{peer}", &peer.short());
            let before = violation.detail.strip_suffix(&end).filter(|_| end != waiver.ends_with);
            // One node's name may end with that of another.
            before.is_some_and(|before| before.is_empty() || before.ends_with(' '))
        };
        let of_property = || self.known.iter().filter(|waiver| waiver.property == violation.property);
        let found =
            previous.find_map(|node| Some((node, of_property().find(|waiver| blames(waiver, node))?)));
        self.used.extend(found.map(|(node, it)| format!("{} at {}: {}", it.property, node.name, it.reason)));
        found.is_some()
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
            is_byzantine: false,
        };
        let mut waivers = Waivers::new(&KNOWN);
        let mut excuse = |property, detail: &str| {
            let violation = Violation { property, detail: detail.to_owned(), rule: String::new() };
            waivers.excuse(&violation, [server(1)].iter())
        };
        assert!(excuse("calm", "server-1 is late") && !excuse("pace", "server-1 is late"));
        for other in ["server-2 is late", "next.server-1 is late", "a server is wrong"] {
            assert!(!excuse("calm", other), "{other}");
        }
        let because_of = |node| format!("server-1 gave up because of {}", server(node).peer.short());
        assert!(!excuse("calm", &because_of(2)) && excuse("calm", &because_of(1)));
        assert_eq!(
            Vec::from_iter(waivers.used),
            ["calm at server-1: it is rude", "calm at server-1: it is slow"]
        );
    }
}
