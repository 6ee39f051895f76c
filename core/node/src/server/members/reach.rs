//! Who of the voters reaches whom, and what follows from it.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{PeerId, RaftId};
pub use zipnet_link::committee::members::cut_links;

use crate::consensus::Members;

/// The voter that should lead in the place of the leader: it is linked with all voters that the leader is linked with, and
/// with more; of these the one with the most. A leader that a voter cannot be reached from gives it no entries, and rounds
/// wait for it.
///
/// What servers say of themselves is taken as it is: whoever lies about it becomes leader or brings about an election,
/// which every voter can.
#[must_use]
pub fn farther_reaching(
    leader: PeerId,
    own: &BTreeSet<PeerId>,
    reach: &BTreeMap<PeerId, BTreeSet<PeerId>>,
    members: &Members,
) -> Option<RaftId> {
    let peers: BTreeSet<PeerId> = members.voters.iter().map(|voter| voter.peer).collect();
    // A candidate is linked with the leader, whatever it says.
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
        // The first and the second do not reach each other, and the third reaches both.
        assert_eq!(better(&[3], &[(3, &[1, 2])], 3), Some(peer(3)));
        assert_eq!(better(&[2, 3], &[(2, &[1, 3]), (3, &[1, 2])], 3), None, "nobody is missed");
        assert_eq!(better(&[3], &[(3, &[1])], 3), None, "a server that is down is reached by nobody");
        assert_eq!(better(&[3], &[(2, &[3]), (3, &[1, 2])], 2), None, "it has no vote");
        assert_eq!(
            better(&[3], &[(3, &[2])], 3),
            Some(peer(3)),
            "it is linked with the leader, whatever it says"
        );
        // Nobody changes places for another gap.
        assert_eq!(better(&[3, 4], &[(3, &[1, 2]), (4, &[1, 3])], 4), None);
        assert_eq!(better(&[3, 4], &[(3, &[1, 2, 4]), (4, &[1, 3, 5])], 5), Some(peer(3)));
        assert_eq!(better(&[3, 4], &[(3, &[1, 2, 4]), (4, &[1, 2, 3, 5])], 5), Some(peer(4)), "the most");
        assert_eq!(better(&[3], &[], 3), None, "it has not said whom it reaches");
    }
}
