//! The servers of a committee, as status pages and operator commands see them.

pub mod removal;

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;

pub use self::removal::{NoRemoval, Removal, WhyNot, may_retire};

/// A server's state in the committee machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServerState {
    /// It takes part.
    Registered,
    /// It left for now and is expected back.
    Departed,
    /// It has announced its retirement, and takes part until it departs or is unreachable.
    Leaving,
    /// It is permanently barred.
    Retired,
}

impl ServerState {
    /// Whether a roster may list the server.
    #[must_use]
    pub const fn takes_part(self) -> bool {
        matches!(self, Self::Registered | Self::Leaving)
    }
}

/// The smallest majority of `voters`.
#[must_use]
pub const fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// The cut links between voters, as ordered pairs: one of the two cannot reach the other, while a third voter reaches both.
#[must_use]
pub fn cut_links(
    voters: &BTreeSet<PeerId>,
    reach: &BTreeMap<PeerId, BTreeSet<PeerId>>,
) -> BTreeSet<(PeerId, PeerId)> {
    let reaches = |from: &PeerId, to: &PeerId| reach.get(from).map(|reach| reach.contains(to));
    let is_cut = |(one, other): &(&PeerId, &PeerId)| {
        let missed = [reaches(one, other), reaches(other, one)].contains(&Some(false));
        let is_bridge =
            |bridge: &PeerId| reaches(bridge, one) == Some(true) && reaches(bridge, other) == Some(true);
        missed && voters.iter().any(is_bridge)
    };
    let pairs = voters.iter().flat_map(|one| voters.iter().map(move |other| (one, other)));
    pairs.filter(|(one, other)| one < other).filter(is_cut).map(|(one, other)| (*one, *other)).collect()
}
