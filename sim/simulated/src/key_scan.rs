//! Scans for round keys in everything that is or ever was on the disk of a machine.
//!
//! The simulation knows all randomness that a machine drew, so it can derive the private keys of the keys that it announced.
//! It identifies them by matching their public keys, and then searches the disk for each private key and for the
//! randomness that it was derived from.

use std::collections::BTreeSet;

use zipnet_core::crypto::key::{PublicKey, RoundSecret};
use zipnet_core::crypto::random::Random as CoreRandom;
use zipnet_sim_world::Host;

/// The maximum number of draws between a keyring's seed and its first round key, or between two round keys.
const DRAWN_BETWEEN: usize = 8;

/// Checks that no announced round key can be recovered from the machine's disk.
///
/// # Errors
/// How a key can be recovered, or why the scan is inconclusive.
pub(super) fn scan(host: &Host, announced: &BTreeSet<PublicKey>) -> Result<(), String> {
    if announced.is_empty() {
        return Err("announced no round key, so there is nothing to find".to_owned());
    }
    let mut known = BTreeSet::new();
    let platter = host.platter();
    let drawn = host.drawn_entropy();
    for (place, start) in drawn.iter().enumerate() {
        // A process draws its keyring's seed at startup, and fresh randomness for each key soon after.
        let (mut stirred, mut next) = (Vec::new(), place + 1);
        while let Some((at, seed, public)) = (next..drawn.len().min(next + DRAWN_BETWEEN)).find_map(|at| {
            let seed = round_key_seed(*start, &stirred, drawn[at]);
            let public = RoundSecret::from_seed(&seed).public();
            announced.contains(&public).then_some((at, seed, public))
        }) {
            known.insert(public);
            if [&seed, start, &drawn[at]].into_iter().any(|secret| platter.held(secret)) {
                return Err(format!("has had the private half of the round key {public:?} on its disk"));
            }
            stirred.push(drawn[at]);
            next = at + 1;
        }
    }
    let missed = announced.difference(&known).count();
    if missed > 0 {
        return Err(format!(
            "announced {missed} round keys whose origin is not known, so the search proves nothing"
        ));
    }
    Ok(())
}

/// Derives a private round key as a keyring does: `stirred` is the randomness mixed into earlier keys.
fn round_key_seed(start: [u8; 32], stirred: &[[u8; 32]], fresh: [u8; 32]) -> [u8; 32] {
    let mut keys = CoreRandom::new(start).fork("round keys");
    for entropy in stirred {
        keys.stir(entropy);
        keys.fill(&mut [0; 32]);
    }
    keys.stir(&fresh);
    keys.bytes()
}
