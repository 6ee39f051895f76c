//! Tracks which servers' attestation evidence a client needs verified, and the results.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::crypto::pad::PadParty;
use crate::types::id::Digest;
use crate::wire::message::{Header, RosterServer};

/// Results are kept for two rosters, so that rosters shown in between do not evict those of the last sealed round.
#[derive(Default)]
pub(super) struct Attestations {
    /// The newest roster that was shown.
    shown: Vec<RosterServer>,
    /// The roster under which the client sealed last.
    sealed: Vec<RosterServer>,
    /// The headers that introduced `shown` and `sealed`.
    headers: [Digest; 2],
    admitted: BTreeMap<PadParty, bool>,
}

impl Attestations {
    /// The servers of both rosters, each once.
    pub(super) fn servers(&self) -> impl Iterator<Item = &RosterServer> {
        let listed = |server: &RosterServer| self.shown.iter().any(|newer| newer.peer == server.peer);
        self.shown.iter().chain(self.sealed.iter().filter(move |server| !listed(server)))
    }

    pub(super) fn unverified(&self) -> Vec<PadParty> {
        self.servers().map(PadParty::from).filter(|server| !self.admitted.contains_key(server)).collect()
    }

    pub(super) const fn headers(&self) -> [Digest; 2] {
        self.headers
    }

    pub(super) fn verified(&mut self, server: PadParty, admitted: bool) {
        if self.servers().any(|listed| PadParty::from(listed) == server) {
            self.admitted.insert(server, admitted);
        }
    }

    /// Whether a header lists a known round key with another boot key. Results are kept by round key, so the other boot
    /// key would inherit a result without having a quote.
    pub(super) fn replaces_boot_key(&self, header: &Header) -> bool {
        let key = |server: &RosterServer| server.boot.map(|boot| boot.key);
        let conflicts = |known: &RosterServer| {
            header
                .servers
                .iter()
                .any(|listed| PadParty::from(listed) == PadParty::from(known) && key(listed) != key(known))
        };
        self.shown.iter().chain(&self.sealed).any(conflicts)
    }

    /// Stores a header's roster, and returns whether all its servers are admitted. `None` if none is rejected but some
    /// results are missing.
    pub(super) fn admit(&mut self, header: &Header, digest: Digest) -> Option<bool> {
        if self.shown != header.servers {
            (self.shown, self.headers[0]) = (header.servers.clone(), digest);
            self.prune();
        }
        let mut results = self.shown.iter().map(|server| self.admitted.get(&PadParty::from(server)).copied());
        if results.clone().any(|result| result == Some(false)) {
            return Some(false);
        }
        results.all(|result| result.is_some()).then_some(true)
    }

    pub(super) fn sealed_under(&mut self, header: &Header, digest: Digest) {
        if self.sealed != header.servers {
            (self.sealed, self.headers[1]) = (header.servers.clone(), digest);
            self.prune();
        }
    }

    fn prune(&mut self) {
        let wanted: BTreeSet<PadParty> = self.servers().map(PadParty::from).collect();
        self.admitted.retain(|server, _| wanted.contains(server));
    }

    pub(super) fn check(&self) {
        assert!(
            self.admitted.len() <= self.servers().count(),
            "{} attestation verdicts are kept for {} servers",
            self.admitted.len(),
            self.servers().count()
        );
    }

    /// `current` is the header of the round that the client takes part in, if its servers had to be admitted.
    pub(super) fn check_state(&self, current: Option<&Header>) {
        assert!(
            current.is_none_or(|header| header.servers == self.sealed),
            "the roster recorded as sealed differs from the current header's"
        );
        let peers: BTreeSet<_> = self.shown.iter().chain(&self.sealed).map(|server| server.peer).collect();
        assert_eq!(
            self.servers().count(),
            peers.len(),
            "the servers to verify contain a duplicate or lack a server"
        );
        let unverified = self.unverified();
        let judged: BTreeSet<_> =
            self.servers().map(PadParty::from).filter(|it| !unverified.contains(it)).collect();
        assert!(
            self.admitted.keys().eq(&judged),
            "the stored attestation verdicts differ from the verified servers"
        );
    }
}
