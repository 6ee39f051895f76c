//! The `keystream-once` property: no pad masks two different vectors, and none enters two partials.
//!
//! A violation reveals keystream reuse: the XOR of the two results would cancel the pad and expose a client's vector.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::digests::{Fingerprint, fingerprint};
use crate::observation::{Internal, Seen, Subject};
use crate::property::Property;
use crate::recent::Recent;

/// Checks that a client seals one vector per header, a server unblinds one aggregate per header, and every opened header has
/// a fresh nonce. That suffices because a pad is a function of client, server and header.
///
/// Facts show how often a process has sealed. Vectors and nonces are checked only where keyrings can be observed.
#[derive(Debug, Default)]
pub(crate) struct KeystreamOnce {
    /// By client: the headers under which its process has sealed.
    sealed: LiteMap<usize, BTreeSet<Digest>>,
    /// By client and header: the hash of the first vector.
    vectors: BTreeMap<Fingerprint, [u8; 32]>,
    /// By server and header: the first aggregate.
    unblinded: Recent<Fingerprint, Digest>,
    /// The headers that servers have opened. An aggregator can invent others, with any nonce.
    opened: BTreeSet<Digest>,
    nonces: BTreeMap<[u8; 32], Digest>,
    cases: u64,
}

impl KeystreamOnce {
    /// Whether the server has unblinded another aggregate under this header.
    fn is_second(&mut self, server: PeerId, header: &Digest, aggregate: &Digest) -> bool {
        self.cases += 1;
        self.unblinded.entry(fingerprint(&[&server.0, &header.0])).or_insert(*aggregate) != aggregate
    }

    fn see_mixed(&mut self, subject: &Subject, mixed: &Mixed<'_>) -> Result<(), String> {
        self.cases += 1;
        let round = mixed.header.round;
        if self.opened.contains(&mixed.digest)
            && *self.nonces.entry(mixed.header.nonce).or_insert(mixed.digest) != mixed.digest
        {
            return Err(format!(
                "{} saw a nonce in two headers, the second under the header of {round}",
                subject.name
            ));
        }
        if !mixed.pads.is_empty() && repeats_itself(mixed.body) {
            return Err(format!(
                "the pads of {} in {round} do not cover the whole vector, or repeat themselves",
                subject.name
            ));
        }
        // Partials are checked through their facts.
        if let Mixture::Envelope { .. } = mixed.what {
            let vector = *blake3::hash(mixed.body).as_bytes();
            if *self.vectors.entry(fingerprint(&[&subject.peer.0, &mixed.digest.0])).or_insert(vector)
                != vector
            {
                return Err(format!("{} sealed two vectors under the header of {round}", subject.name));
            }
        }
        Ok(())
    }
}

/// Whether a cipher block is zero or repeats the first one. Plaintext vectors are mostly zeros, so that indicates a pad
/// that is too short or periodic.
fn repeats_itself(vector: &[u8]) -> bool {
    let (blocks, _) = vector.as_chunks::<16>();
    let mut blocks = blocks.iter().map(|block| u128::from_le_bytes(*block));
    let first = blocks.next();
    blocks.any(|block| block == 0 || Some(block) == first) || vector.ends_with(&[0; 8])
}

impl Property for KeystreamOnce {
    fn name(&self) -> &'static str {
        "keystream-once"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        // Each process has its own round keys.
        if seen.begins() || seen.is_gap() {
            self.sealed.remove(&subject.node);
        }
        if let Some(Fact::RoundOpened { header, .. }) = seen.fact() {
            self.opened.insert(*header);
        }
        if subject.is_byzantine {
            return Ok(());
        }
        if let Seen::Internal(Internal::Mixed(mixed)) = seen {
            return self.see_mixed(subject, mixed);
        }
        match seen.fact() {
            Some(Fact::Sealed { header, round, .. }) => {
                self.cases += 1;
                if !self.sealed.entry(subject.node).or_default().insert(*header) {
                    return Err(format!("{} sealed twice under the header of {round}", subject.name));
                }
            }
            Some(Fact::PartialMade { header, aggregate, round, .. })
                if self.is_second(subject.peer, header, aggregate) =>
            {
                return Err(format!("{} unblinded two aggregates under the header of {round}", subject.name));
            }
            // Other servers' reports count too, because the server's own journal may omit the partial.
            Some(Fact::PartialApplied { header, aggregate, round, server, .. })
                if !cluster.once_byzantine().contains(server) =>
            {
                if !self.is_second(*server, header, aggregate) {
                    return Ok(());
                }
                return Err(format!(
                    "{} applied a partial of {} in {round}, which has unblinded two aggregates under that header",
                    subject.name,
                    server.short()
                ));
            }
            _ => {}
        }
        Ok(())
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn forget(&mut self) {
        self.unblinded.forget();
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no envelope and no partial was reported")
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{Judge, header_digest, lines_lost, made, opened, partial_of, sealed, started};
    use super::*;

    #[test]
    fn a_pad_that_is_too_short_or_begins_again_shows() {
        let pad: Vec<u8> = (1..=48).collect();
        assert!(!repeats_itself(&pad));
        assert!(repeats_itself(&pad.repeat(2)));
        assert!(repeats_itself(&[&pad[..], &[0; 8]].concat()));
    }

    #[test]
    fn the_same_again_holds() {
        let mut judge = Judge::new(KeystreamOnce::default());
        for _ in 0..2 {
            judge.vector("client-1", 1, 7).expect("one vector under one header");
            judge.fact("server-1", made(1, 7, 2, 2)).expect("one aggregate");
        }
        judge.vector("client-2", 1, 8).expect("another client's vector");
        for client in ["client-1", "client-2"] {
            judge.fact(client, sealed(1)).expect("one envelope");
        }
    }

    #[test]
    fn a_second_vector_is_a_violation() {
        let mut judge = Judge::new(KeystreamOnce::default());
        judge.vector("client-1", 1, 7).expect("one vector");
        judge.vector("client-1", 1, 8).expect_err("another vector");
    }

    #[test]
    fn a_process_that_seals_twice_is_a_violation() {
        let mut judge = Judge::new(KeystreamOnce::default());
        judge.fact("client-1", sealed(1)).expect("one envelope");
        judge.fact("client-1", sealed(1)).expect_err("another envelope");
        for begins in [started(), Seen::Fact(&lines_lost())] {
            judge.see("client-1", begins).expect("a start, or it is lost in a gap");
            judge.fact("client-1", sealed(1)).expect("another process has other keys");
        }
    }

    #[test]
    fn a_second_aggregate_is_a_violation() {
        let mut judge = Judge::new(KeystreamOnce::default());
        judge.fact("server-1", made(1, 7, 2, 2)).expect("one aggregate");
        judge.fact("server-1", made(1, 8, 2, 2)).expect_err("another aggregate");
    }

    #[test]
    fn a_nonce_that_returns_is_a_violation() {
        let mut judge = Judge::new(KeystreamOnce::default());
        for round in [1, 2] {
            judge.fact("server-1", opened(round, 1)).expect("a round opens");
        }
        judge.vector("client-1", 1, 7).expect("one header");
        judge.vector("client-3", 3, 7).expect("no server has opened this header");
        judge.vector("client-2", 2, 7).expect_err("its nonce again");
    }

    #[test]
    fn without_an_envelope_and_a_partial_nothing_is_said() {
        for fact in [sealed(1), made(1, 7, 2, 2)] {
            let mut judge = Judge::new(KeystreamOnce::default());
            assert_eq!(judge.cannot_tell(), Some("no envelope and no partial was reported"));
            judge.fact("server-1", fact).expect("one of them");
            assert_eq!(judge.cannot_tell(), None);
        }
    }

    #[test]
    fn a_partial_that_another_server_applied_counts() {
        let applied = |aggregate, server| partial_of(1, header_digest(1, 1), aggregate, server);
        let mut judge = Judge::new(KeystreamOnce::default());
        judge.fact("server-1", made(1, 7, 2, 2)).expect("one aggregate");
        judge.fact("server-2", applied(7, "server-1")).expect("the same one");
        judge.fact("server-2", applied(8, "server-3")).expect("the first one of another server");
        judge.fact("server-2", applied(8, "server-1")).expect_err("a second aggregate");
        judge.lie("server-1", made(1, 8, 2, 2)).expect("it turns Byzantine");
        judge.fact("server-2", applied(8, "server-1")).expect("a Byzantine server is not judged");
    }
}
