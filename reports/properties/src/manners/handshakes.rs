//! Checks, for the `manners` property, the outcome of each handshake against what the two nodes really are.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::types::id::{GroupId, PeerId};
use zipnet_facts::{Fact, Refusal};

use crate::lite_set::LiteSet;
use crate::observation::{Seen, Setting, Subject};

/// What each identity has ever been, because a handshake may be reported after a restart.
#[derive(Debug, Default)]
pub(super) struct Handshakes {
    instances: LiteMap<PeerId, LiteSet<(String, String)>>,
    groups: LiteMap<PeerId, LiteSet<GroupId>>,
    nodes: LiteMap<PeerId, LiteSet<usize>>,
    retired: BTreeSet<PeerId>,
    /// The servers that have had an allow-list of servers.
    listing: BTreeSet<PeerId>,
}

impl Handshakes {
    pub(super) fn see(&mut self, subject: &Subject, seen: Seen<'_>) {
        let peer = subject.peer;
        match (seen, seen.fact()) {
            (Seen::Started(start), _) => {
                self.groups.entry(peer).or_default().extend(start.group);
                self.nodes.entry(peer).or_default().insert(subject.node);
            }
            (Seen::Setting(Setting::AllowedServers(_)), _) => _ = self.listing.insert(peer),
            (_, Some(Fact::Up { network, instance, .. })) => {
                self.instances.entry(peer).or_default().insert((network.clone(), instance.clone()));
            }
            (_, Some(Fact::ServerRetired { server, .. })) => _ = self.retired.insert(*server),
            _ => {}
        }
    }

    /// What two nodes have never shared, although a link between them requires it.
    pub(super) fn difference(&self, pair: [&PeerId; 2]) -> Option<&'static str> {
        if are_disjoint(&self.instances, pair) {
            Some("instance")
        } else {
            are_disjoint(&self.groups, pair).then_some("committee")
        }
    }

    /// Whether the first node can have this reason to refuse the second. It is assumed for settings that are unknown here.
    pub(super) fn explain(&self, pair: [&PeerId; 2], reason: Refusal) -> bool {
        let [own, other] = pair;
        match reason {
            Refusal::Malformed => false,
            Refusal::Universe | Refusal::Instance => may_differ(&self.instances, pair),
            Refusal::GroupProof => may_differ(&self.groups, pair),
            Refusal::DuplicateIdentity => self.nodes.get(other).is_none_or(|nodes| nodes.len() > 1),
            Refusal::Retired => self.retired.contains(other),
            Refusal::NotListed => self.has_list(own),
            Refusal::Myself => own == other,
            Refusal::WireVersion
            | Refusal::Parameters
            | Refusal::MachineSignature
            | Refusal::Role
            | Refusal::Attestation
            | Refusal::TwoLogs
            | Refusal::Full => true,
        }
    }

    pub(super) fn has_list(&self, server: &PeerId) -> bool {
        self.listing.contains(server)
    }

    pub(super) fn is_any_retired(&self) -> bool {
        !self.retired.is_empty()
    }
}

fn both<'a, T: Ord>(
    known: &'a LiteMap<PeerId, LiteSet<T>>,
    pair: [&PeerId; 2],
) -> Option<[&'a LiteSet<T>; 2]> {
    let [one, other] = pair.map(|peer| known.get(peer).filter(|all| !all.is_empty()));
    Some([one?, other?])
}

fn are_disjoint<T: Ord>(known: &LiteMap<PeerId, LiteSet<T>>, pair: [&PeerId; 2]) -> bool {
    both(known, pair).is_some_and(|[one, other]| !one.iter().any(|value| other.contains(value)))
}

fn may_differ<T: Ord>(known: &LiteMap<PeerId, LiteSet<T>>, pair: [&PeerId; 2]) -> bool {
    both(known, pair).is_none_or(|[one, other]| one.len() > 1 || one != other)
}
