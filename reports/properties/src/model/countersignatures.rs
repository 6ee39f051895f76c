//! Models the countersignatures that a client has received, if it is configured to require them.

use litemap::LiteMap;
use zipnet_core::signatures::countersign::{Countersignatures, Kind, Topic};
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::id::Digest;
use zipnet_core::wire::message::{Disclaimer, Header};

use super::signatures::is_countersigned;

/// How many sets of each kind of sender a client remembers while it does not have what they cover.
const EARLY_KEPT: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Required {
    /// The sets of the peers that the client does not rely on, and those of the others.
    shown: [Vec<Countersignatures>; 2],
    /// By header: disclaimers that identity keys have signed, and the first of `shown` that counts for them.
    disclaimers: LiteMap<Digest, (Vec<Disclaimer>, [usize; 2])>,
}

impl Required {
    pub(super) fn add(&mut self, set: &Countersignatures, is_reliable: bool) {
        self.shown[usize::from(is_reliable)].push(set.clone());
    }

    /// The first of the received sets that a client still has.
    pub(super) fn oldest_kept(&self) -> [usize; 2] {
        self.shown.each_ref().map(|sets| sets.len().saturating_sub(EARLY_KEPT))
    }

    pub(super) fn hold(&mut self, header: Digest, disclaimers: &[Disclaimer]) {
        let first = self.oldest_kept();
        self.disclaimers.entry(header).or_insert_with(|| (disclaimers.to_vec(), first));
    }

    /// Whether the whole roster has disclaimed this header, and countersigned that.
    pub(super) fn is_disclaimed(&self, header: &Header, digest: Digest) -> bool {
        self.disclaimers.get(&digest).is_some_and(|(all, first)| {
            self.confirm_since(*first, Kind::Disclaimer, header, all.iter().map(Signed::signed_digest))
        })
    }

    /// Whether each server of the header has countersigned its digest of `covered`.
    pub(super) fn confirm(&self, kind: Kind, header: &Header, covered: impl Iterator<Item = Digest>) -> bool {
        self.confirm_since([0; 2], kind, header, covered)
    }

    /// Like [`Self::confirm`], without the sets that were received before the `first`.
    pub(super) fn confirm_since(
        &self,
        first: [usize; 2],
        kind: Kind,
        header: &Header,
        covered: impl Iterator<Item = Digest>,
    ) -> bool {
        let topic = Topic { log: header.log, round: header.round, kind };
        header.servers.iter().zip(covered).all(|(server, covered)| {
            let mut sets = self.shown.iter().zip(first).flat_map(|(sets, first)| &sets[first..]).rev();
            sets.any(|set| set.topic == topic && is_countersigned(set, server, &covered))
        })
    }
}
