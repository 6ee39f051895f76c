//! The servers of a committee, as status pages and operator commands see them.

pub mod removal;

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::id::PeerId;

pub use self::removal::{NoRemoval, Removal, WhyNot, may_retire};

/// What the committee machine says about a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServerState {
    /// It takes part.
    Registered,
    /// It left for now and is expected back.
    Departed,
    /// It has announced that it leaves for good; it takes part until it departs or is unreachable.
    Leaving,
    /// It is barred for good.
    Retired,
}

/// The smallest majority of so many voters.
#[must_use]
pub const fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Cut links, each by the lower and the higher of two voters: one of the two misses the other, and another voter reaches both.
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
        one < other && missed && voters.iter().any(is_bridge)
    };
    let pairs = voters.iter().flat_map(|one| voters.iter().map(move |other| (one, other)));
    pairs.filter(is_cut).map(|(one, other)| (*one, *other)).collect()
}
