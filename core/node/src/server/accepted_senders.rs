//! Decides which servers' Raft messages are accepted in addition to those of the voters in this server's log.
//!
//! Knowing the committee secret lets a server link, but does not make it a member. A joining server has no log and so
//! knows no members, and the leader that adds it is rarely its bootstrap peer. It therefore trusts the servers that its
//! operator configured, and the voters that those servers report.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{PeerId, RaftId};

/// The settings and state that determine which servers the operator trusts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pointers {
    /// The configured bootstrap peers.
    pub bootstrap: BTreeSet<PeerId>,
    /// The bootstrap peers that have declared a role other than server.
    pub no_servers: BTreeSet<PeerId>,
    /// Whether the server has voters in its log.
    pub has_voters: bool,
    /// The operator's allow-list of servers. If it is set, the other fields are ignored.
    pub allowed: Option<BTreeSet<PeerId>>,
}

impl Pointers {
    /// Whether the operator's settings trust this server, which has proven that it knows the committee secret.
    ///
    /// Without an allow-list, that proof alone suffices if this server has no log and none of its bootstrap peers can
    /// be a server. A bootstrap peer whose role is not known yet counts as a server.
    #[must_use]
    pub(crate) fn points_to(&self, server: &PeerId) -> bool {
        let has_server = !self.bootstrap.is_subset(&self.no_servers);
        let anybody = !has_server && !self.has_voters;
        match &self.allowed {
            Some(allowed) => allowed.contains(server),
            None => anybody || self.bootstrap.contains(server),
        }
    }

    /// The linked servers that the operator's settings trust.
    #[must_use]
    pub(crate) fn pointed(&self, linked: &BTreeSet<RaftId>) -> BTreeSet<RaftId> {
        linked.iter().copied().filter(|id| self.points_to(&id.peer)).collect()
    }
}

/// The voters reported by trusted servers, which are the linked servers in `voters` or `pointed`.
#[must_use]
pub fn named(
    linked: &BTreeMap<RaftId, Option<&BTreeSet<RaftId>>>,
    voters: &BTreeSet<RaftId>,
    pointed: &BTreeSet<RaftId>,
) -> BTreeSet<RaftId> {
    let believed = linked.iter().filter(|(id, _)| voters.contains(id) || pointed.contains(id));
    let mut reports = Vec::from_iter(believed.filter_map(|(_, named)| *named));
    // Most servers report the same voters.
    reports.dedup();
    reports.into_iter().flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::StoreId;

    use super::*;
    use crate::sample::peer;

    fn raft(number: u8) -> RaftId {
        RaftId { peer: peer(number), store: StoreId(1) }
    }

    #[test]
    fn only_a_server_without_voters_or_bootstrap_servers_trusts_any_holder_of_the_secret() {
        let linked: BTreeSet<_> = (1..=3).map(raft).collect();
        let all: &[u8] = &[1, 2, 3];
        // The bootstrap peers, those that are not servers, whether the log has voters, and the trusted servers.
        type Row<'a> = (&'a [u8], &'a [u8], bool, &'a [u8]);
        let table: [Row<'_>; 9] = [
            (&[1], &[], false, &[1]),
            (&[1], &[], true, &[1]),
            (&[1, 2, 8], &[], false, &[1, 2]),
            // The bootstrap peer is not linked, and its role is unknown.
            (&[8], &[], false, &[]),
            // Peer 9 is the aggregator.
            (&[9], &[9], false, all),
            (&[9], &[9], true, &[]),
            (&[9, 1], &[9], false, &[1]),
            (&[], &[], false, all),
            (&[], &[], true, &[]),
        ];
        for (bootstrap, no_servers, has_voters, expected) in table {
            let peers = |numbers: &[u8]| numbers.iter().copied().map(peer).collect();
            let (bootstrap_peers, no_servers_peers) = (peers(bootstrap), peers(no_servers));
            let pointers = Pointers {
                bootstrap: bootstrap_peers,
                no_servers: no_servers_peers,
                has_voters,
                allowed: None,
            };
            let expected: BTreeSet<_> = expected.iter().copied().map(raft).collect();
            assert_eq!(pointers.pointed(&linked), expected, "{bootstrap:?} {no_servers:?} {has_voters}");
            // An allow-list overrides everything else.
            let listed = Pointers { allowed: Some([peer(2), peer(7)].into()), ..pointers };
            assert_eq!(
                listed.pointed(&linked),
                [raft(2)].into(),
                "{bootstrap:?} {no_servers:?} {has_voters}"
            );
        }
    }

    #[test]
    fn voters_are_named_by_voters_and_by_whoever_the_operator_pointed_to() {
        let said: BTreeMap<u8, BTreeSet<_>> =
            (1..=3).map(|number| (number, [raft(number + 10)].into())).collect();
        let mut linked: BTreeMap<_, _> =
            said.iter().map(|(number, said)| (raft(*number), Some(said))).collect();
        linked.insert(raft(4), None);
        let found = named(&linked, &[raft(1), raft(4), raft(5)].into(), &[raft(2)].into());
        assert_eq!(found, [raft(11), raft(12)].into(), "not 13: nobody believes the third");
    }
}
