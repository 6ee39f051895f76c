//! The path of each client's envelopes in a series: a relay, or the aggregator itself.
//!
//! A sum hides its envelopes, so one that arrived on two paths would be folded twice and cancel itself. A client's
//! first path therefore holds until the series ends.

use alloc::collections::BTreeMap;

use crate::checks::{Check, Checks};
use crate::types::bitmap::Bitmap;
use crate::types::id::{Digest, PeerId};
use crate::wire::message::Header;

/// Clients are named by their places in the series' client set.
#[derive(Debug, Default)]
pub(super) struct Paths {
    /// The digest of the first header.
    series: Digest,
    /// The union of `by_path`.
    assigned: Bitmap,
    by_path: BTreeMap<PeerId, Bitmap>,
}

impl Paths {
    /// Forgets all paths, unless this header continues the series.
    pub(super) fn begin_round(&mut self, header: &Header, digest: Digest) {
        let series = header.repeat.map_or(digest, |repeat| repeat.first);
        if (series, header.clients.count) != (self.series, self.assigned.len()) {
            *self = Self { series, assigned: Bitmap::new(header.clients.count), by_path: BTreeMap::new() };
        }
    }

    /// Gives a client this path unless it has one. Returns whether it has this path now.
    pub(super) fn assign(&mut self, place: u32, path: PeerId, checks: &impl Checks) -> bool {
        let count = self.assigned.len();
        if place < count && !(self.assigned.get(place) && checks.enforce(Check::OnePath)) {
            self.assigned.set(place);
            self.by_path.entry(path).or_insert_with(|| Bitmap::new(count)).set(place);
        }
        self.has(place, &path)
    }

    pub(super) fn has(&self, place: u32, path: &PeerId) -> bool {
        self.by_path.get(path).is_some_and(|clients| clients.get(place))
    }

    pub(super) fn clients_of(&self, path: &PeerId) -> impl Iterator<Item = u32> {
        self.by_path.get(path).into_iter().flat_map(Bitmap::iter_ones)
    }

    pub(super) fn check_state(&self, checks: &impl Checks) {
        let mut union = Bitmap::new(self.assigned.len());
        for clients in self.by_path.values() {
            assert!(
                union.is_disjoint(clients) || !checks.enforce(Check::OnePath),
                "a client is assigned to two paths"
            );
            union.union_with(clients);
        }
        assert_eq!(union, self.assigned, "the assigned clients differ from those that have a path");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Strict;
    use crate::committee::tests::cast::{Stage, Step};
    use crate::layout::coded::LotRange;
    use crate::wire::message::Repeat;

    #[test]
    fn a_path_holds_for_a_whole_series() {
        let live = Stage::at(Step::Live).machine.open().and_then(|open| open.live());
        let first = live.expect("the round is live").header;
        let repeat =
            Header { repeat: Some(Repeat { first: Digest([1; 32]), lots: LotRange::ALL }), ..first.clone() };
        let (mut paths, one, other) = (Paths::default(), PeerId([1; 32]), PeerId([2; 32]));
        paths.begin_round(&first, Digest([1; 32]));
        assert!(paths.assign(0, one, &Strict) && !paths.assign(0, other, &Strict));
        paths.begin_round(&repeat, Digest([2; 32]));
        assert!(!paths.assign(0, other, &Strict) && paths.has(0, &one));
        paths.begin_round(&first, Digest([3; 32]));
        assert!(paths.assign(0, other, &Strict) && !paths.has(0, &one));
    }
}
