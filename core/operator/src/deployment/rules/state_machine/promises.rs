//! The promises of the manual. They are checked on a node's files, with the node's parsers and none of the planner's rules.

use std::collections::BTreeSet;
use std::time::Duration;

use proptest::test_runner::TestCaseResult;
use proptest::{prop_assert, prop_assert_eq};
use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{
    ADVERTISE, AGGREGATOR, ALLOWED_CLIENTS, ALLOWED_SERVERS, BOOTSTRAP, KEY_LIFETIME, LISTEN, MAX_ABSENT,
    MIN_PARTICIPANTS, RELAYS, SEND_DELAY,
};
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::{ClientList, PeerAddress, parse_client_list, parse_duration, parse_peer_addresses};

use super::party::{Flags, Party};
use crate::deployment::rules::node::Kind;

/// The node follows the description, and its operator's key pins it.
pub(super) fn always(party: &Party) -> TestCaseResult {
    let Party { description, peer, kind, request, .. } = party;
    prop_assert_eq!(description.kind_of(*peer), Some(*kind), "the node was removed");
    prop_assert_eq!(party.descriptor(), &description.descriptor);
    if *kind != Kind::Client {
        prop_assert_eq!(&party.listed(), &description.members);
    }
    if let Some(request) = request {
        prop_assert!(
            party.descriptor().operators.servers_of(&request.operator).contains(peer),
            "its key has lost its say"
        );
        prop_assert_eq!(
            party.peers(ALLOWED_SERVERS),
            description.of_kind(Kind::Server).map(|node| node.peer).collect::<BTreeSet<_>>()
        );
    }
    prop_assert_eq!(party.setting(ADVERTISE).map(str::to_owned), party.address(*peer));
    let [advertised, bound] = [ADVERTISE, LISTEN].map(|variable| party.setting(variable)?.rsplit(':').next());
    prop_assert_eq!(advertised, bound, "it listens on another port");
    for PeerAddress { peer, address } in [party.entries(BOOTSTRAP), party.entries(RELAYS)].concat() {
        prop_assert!(
            address.is_none_or(|address| Some(address.0) == party.address(peer)),
            "it dials a former address"
        );
    }
    Ok(())
}

pub(super) fn after_publishing(party: &Party) -> TestCaseResult {
    let own = party.request.iter().filter_map(|request| party.descriptor().operators.get(&request.operator));
    for (peer, stated) in own.flat_map(|statement| &statement.declares.addresses) {
        prop_assert!(
            party.address(*peer).is_none_or(|address| address == *stated),
            "it has signed a former address"
        );
    }
    Ok(())
}

/// What another operator's file cannot do.
pub(super) fn after_applying(old: &Party, new: &Party, flags: Flags) -> TestCaseResult {
    let [before, after] = [old, new].map(|party| party.descriptor().operators.sequences());
    prop_assert!(flags.fingerprint || before.keys().eq(after.keys()), "the operators have changed");
    prop_assert!(
        after.iter().all(|(key, sequence)| before.get(key) <= Some(sequence)),
        "a statement was undone"
    );
    let [before, after] = [old, new].map(Party::clients);
    // Only servers count members.
    prop_assert!(
        old.kind != Kind::Server || after.counted.is_subset(&before.counted),
        "a member has come to count"
    );
    prop_assert!(after.pending.is_disjoint(&before.counted), "a member has ceased to count");
    if !flags.force {
        keeps_protections(old, new)?;
        keeps_peers(old, new)?;
        singles_out_no_member(old, new, flags)?;
    }
    Ok(())
}

fn keeps_protections(old: &Party, new: &Party) -> TestCaseResult {
    let counted = u32::try_from(new.clients().counted.len())?;
    let operators = u32::try_from(new.descriptor().operators.statements().len())?;
    let [before, after] = [old, new].map(|party| {
        let (descriptor, number) = (party.descriptor(), |variable| party.setting(variable)?.parse().ok());
        [
            Some(descriptor.min_participants),
            descriptor.min_servers,
            Some(descriptor.operators.min_operators().min(operators)),
            number(MIN_PARTICIPANTS),
            number(SEND_DELAY),
            party.setting(MAX_ABSENT).map(|most| most.parse::<MaxAbsent>().unwrap().floor(counted)),
        ]
        .map(Option::unwrap_or_default)
    });
    prop_assert!(
        before.iter().zip(&after).all(|(old, new)| old <= new),
        "a protection is weaker: {:?}",
        [before, after]
    );
    let [before, after] = [old, new].map(|party| {
        party.setting(KEY_LIFETIME).and_then(parse_duration).unwrap_or(Duration::from_secs(24 * 3600))
    });
    prop_assert!(before >= after, "keys live longer");
    Ok(())
}

fn keeps_peers(old: &Party, new: &Party) -> TestCaseResult {
    prop_assert_eq!(old.setting(ADVERTISE), new.setting(ADVERTISE), "the node was moved");
    let [before, after] = [old, new].map(|party| party.entries(AGGREGATOR).first().map(|entry| entry.peer));
    prop_assert_eq!(before, after, "the aggregator was replaced");
    for server in &new.peers(ALLOWED_SERVERS) - &old.peers(ALLOWED_SERVERS) {
        let mut statements =
            new.descriptor().operators.statements().chain(new.description.planned.statements());
        prop_assert!(
            statements.any(|statement| statement.declares.servers.contains(&server)),
            "no operator has named a voter"
        );
    }
    let [before, after] = [old, new].map(Party::listed);
    let (admitted, dropped) = (&after - &before, &before - &after);
    prop_assert!(admitted.is_disjoint(&old.known), "a removed member is back");
    prop_assert!(
        admitted.len().max(dropped.len()) <= (before.len() / 5).max(2),
        "too many members have changed"
    );
    Ok(())
}

/// Members compare only the fingerprint, so a client's behavior may change only to what that covers.
fn singles_out_no_member(old: &Party, new: &Party, flags: Flags) -> TestCaseResult {
    let is_same = old.descriptor().fingerprint() == new.descriptor().fingerprint();
    prop_assert!(flags.fingerprint || is_same, "a member can be singled out by its descriptor");
    for variable in [SEND_DELAY, KEY_LIFETIME].into_iter().filter(|_| new.kind == Kind::Client) {
        let default = zipnet_facts::Variable::named(variable).unwrap().default();
        let [before, after] = [old, new].map(|party| party.setting(variable).or(default));
        let is_covered = after == new.descriptor().client_settings.get(variable).or(before);
        prop_assert!(is_covered, "a member can be singled out by {}", variable);
    }
    Ok(())
}

impl Party {
    fn descriptor(&self) -> &Descriptor {
        self.node.descriptor.as_ref().unwrap()
    }

    /// The value that the node runs with, unless that is the default.
    fn setting(&self, variable: &str) -> Option<&str> {
        let carried = self.descriptor().client_settings.get(variable).filter(|_| self.kind == Kind::Client);
        self.node.settings.get(variable).or(carried)
    }

    fn entries(&self, variable: &str) -> Vec<PeerAddress> {
        self.setting(variable).map(|value| parse_peer_addresses(value).unwrap()).unwrap_or_default()
    }

    fn peers(&self, variable: &str) -> BTreeSet<PeerId> {
        self.entries(variable).iter().map(|entry| entry.peer).collect()
    }

    fn clients(&self) -> ClientList {
        parse_client_list(self.node.files.get(ALLOWED_CLIENTS).map_or("", |file| &file.text)).unwrap()
    }

    fn listed(&self) -> BTreeSet<PeerId> {
        let ClientList { counted, pending, .. } = self.clients();
        &counted | &pending
    }
}
