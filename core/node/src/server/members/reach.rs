//! Chooses a better connected leader, from the links that the voters report.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{PeerId, RaftId};

use crate::consensus::Members;

/// The voter that should replace the leader, if any: one that is linked with a strict superset of the voters that the
/// leader is linked with. The voter with the most links wins. A voter that the leader cannot reach receives no entries,
/// and rounds wait for it.
///
/// The reported links are not verified. A false report can only win leadership or cause an election, which any voter
/// can do anyway.
#[must_use]
pub(crate) fn farther_reaching(
    leader: PeerId,
    own: &BTreeSet<PeerId>,
    reach: &BTreeMap<PeerId, BTreeSet<PeerId>>,
    members: &Members,
) -> Option<RaftId> {
    let peers: BTreeSet<PeerId> = members.voters.iter().map(|voter| voter.peer).collect();
    // A candidate is linked with the leader, whether or not it reports that link.
    let with = |peer: PeerId, reach: &BTreeSet<PeerId>| {
        let all = reach.iter().chain([&peer, &leader]).filter(|reached| peers.contains(*reached));
        all.copied().collect::<BTreeSet<PeerId>>()
    };
    let mine = with(leader, own);
    let candidates = members.voters.iter().filter(|voter| own.contains(&voter.peer));
    let better = candidates.filter_map(|voter| {
        let theirs = with(voter.peer, reach.get(&voter.peer)?);
        (theirs.is_superset(&mine) && theirs != mine).then_some((theirs.len(), *voter))
    });
    better.max_by_key(|(len, voter)| (*len, core::cmp::Reverse(*voter))).map(|(_, voter)| voter)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{peer, raft};

    #[test]
    fn a_leader_gives_way_to_whoever_reaches_more() {
        let members = |voters: u8| Members {
            voters: (1..=voters).map(|number| raft(number, 1)).collect(),
            ..Members::default()
        };
        let set = |peers: &[u8]| peers.iter().map(|number| peer(*number)).collect::<BTreeSet<_>>();
        let reach = |all: &[(u8, &[u8])]| {
            all.iter().map(|(who, whom)| (peer(*who), set(whom))).collect::<BTreeMap<_, _>>()
        };
        let better = |own: &[u8], others: &[(u8, &[u8])], voters| {
            farther_reaching(peer(1), &set(own), &reach(others), &members(voters)).map(|voter| voter.peer)
        };
        // Servers 1 and 2 cannot reach each other, and 3 reaches both.
        assert_eq!(better(&[3], &[(3, &[1, 2])], 3), Some(peer(3)));
        assert_eq!(better(&[2, 3], &[(2, &[1, 3]), (3, &[1, 2])], 3), None, "nobody is missed");
        assert_eq!(better(&[3], &[(3, &[1])], 3), None, "a server that is down is reached by nobody");
        assert_eq!(better(&[3], &[(2, &[3]), (3, &[1, 2])], 2), None, "it has no vote");
        assert_eq!(
            better(&[3], &[(3, &[2])], 3),
            Some(peer(3)),
            "it is linked with the leader, whatever it says"
        );
        // Leadership does not move to a server that lacks a different link.
        assert_eq!(better(&[3, 4], &[(3, &[1, 2]), (4, &[1, 3])], 4), None);
        assert_eq!(better(&[3, 4], &[(3, &[1, 2, 4]), (4, &[1, 3, 5])], 5), Some(peer(3)));
        assert_eq!(better(&[3, 4], &[(3, &[1, 2, 4]), (4, &[1, 2, 3, 5])], 5), Some(peer(4)), "the most");
        assert_eq!(better(&[3], &[], 3), None, "it has not said whom it reaches");
    }
}
