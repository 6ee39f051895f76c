//! The `fresh-keys` property: every round key is unique, is replaced on time, and is needed to compute its pads.
//!
//! A violation reveals a loss of forward secrecy, which depends on erasing each key when it is replaced or its process
//! ends.

use core::time::Duration;
use std::collections::BTreeMap;

use litemap::LiteMap;
use zipnet_core::checks::Mixed;
use zipnet_core::crypto::key::PublicKey;
use zipnet_core::types::time::Time;

use crate::cluster::Cluster;
use crate::observation::{Fault, Internal, Seen, Subject};
use crate::property::Property;

/// The grace period for work that began before its key expired.
const WORK: Duration = Duration::from_secs(5);

/// Checks the uniqueness and age of round keys. A key that reappears was stored, or derived from a longer-lived secret.
/// A key that is never replaced exposes every round since it was generated.
#[derive(Debug, Default)]
pub(crate) struct FreshKeys {
    /// The node that generated each key, and when.
    drawn: BTreeMap<PublicKey, (String, Time)>,
    /// When each node's newest key was generated, and how long any of its keys may be used.
    ages: LiteMap<usize, (Time, Option<Duration>)>,
    /// The first bytes of each pad in the last vector.
    pads: Vec<[u8; Mixed::HEAD]>,
}

impl Property for FreshKeys {
    fn name(&self) -> &'static str {
        "fresh-keys"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        match seen {
            Seen::Started(start) => {
                self.ages.insert(subject.node, (now, start.key_age_max));
            }
            Seen::Internal(Internal::Drawn(key)) => {
                if let Some((drawn, _)) = self.ages.get_mut(&subject.node) {
                    *drawn = now;
                }
                if let Some((before, _)) = self.drawn.insert(*key, (subject.name.clone(), now)) {
                    let name = &subject.name;
                    return Err(format!(
                        "{name} generated the round key {key}, which {before} had already generated"
                    ));
                }
            }
            Seen::Fault(Fault::PadsGuessed(guess))
                if guess.pads.iter().any(|(_, pad)| self.pads.contains(pad)) =>
            {
                return Err(format!("a pad of {} can be computed without its round key", subject.name));
            }
            Seen::Internal(Internal::Mixed(mixed)) => {
                self.pads = mixed.pads.iter().map(|(_, pad)| *pad).collect();
                // A node may hold two keys, so a newer one does not show that the older one is out of use.
                let used =
                    mixed.key.and_then(|key| self.drawn.get(&key)).filter(|(name, _)| *name == subject.name);
                if let Some((newest, Some(most))) = self.ages.get(&subject.node)
                    && let drawn = used.map_or(newest, |(_, drawn)| drawn)
                    // The node measures the age of its key with its own clock.
                    && cluster.clock_wrong_until(subject.node) <= Some(*drawn)
                    && now.since(*drawn) > *most + WORK
                {
                    let (name, age) = (&subject.name, now.since(*drawn).as_secs());
                    return Err(format!(
                        "{name} has used a round key for {age} s; the limit is {} s",
                        most.as_secs()
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn cases(&self) -> u64 {
        self.drawn.len() as u64
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        self.drawn.is_empty().then_some("the generated round keys are not visible")
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Mixture;

    use super::super::Start;
    use super::super::sample::{Judge, header, peer, started};
    use super::*;

    #[test]
    fn a_key_that_comes_back_is_a_violation_whoever_drew_it() {
        let mut judge = Judge::new(FreshKeys::default());
        assert!(judge.cannot_tell().is_some());
        let [first, second] = [1, 2].map(|byte| PublicKey([byte; 32]));
        judge.see("client-1", Seen::Internal(Internal::Drawn(&first))).expect("the first one");
        judge.see("client-1", Seen::Internal(Internal::Drawn(&second))).expect("the next one");
        assert_eq!(judge.cannot_tell(), None);
        judge.see("client-1", started()).expect("another process");
        judge
            .see("client-1", Seen::Internal(Internal::Drawn(&first)))
            .expect_err("that of the process before");
        judge.see("client-2", Seen::Internal(Internal::Drawn(&second))).expect_err("that of another client");
    }

    #[test]
    fn a_key_that_is_not_replaced_in_time_is_a_violation_once_it_is_used() {
        let mut judge = Judge::new(FreshKeys::default());
        let start = Start { key_age_max: Some(Duration::from_secs(60)), ..Start::default() };
        judge.see("client-1", Seen::Started(start)).expect("a process");
        judge.see("client-1", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).expect("its key");
        let seal = |judge: &mut Judge<FreshKeys>, key| {
            let (header, what) = (&header(1, 1), Mixture::Envelope { payload: None });
            let (peer, key, digest) = (peer("client-1"), Some(PublicKey([key; 32])), header.digest());
            judge.see(
                "client-1",
                Seen::Internal(Internal::Mixed(&Mixed {
                    peer,
                    key,
                    header,
                    digest,
                    what,
                    pads: &[],
                    body: &[],
                })),
            )
        };
        judge.pass(Duration::from_secs(60));
        judge.see("client-1", Seen::Internal(Internal::Drawn(&PublicKey([2; 32])))).expect("its next key");
        seal(&mut judge, 1).expect("at the last moment");
        judge.pass(Duration::from_secs(60));
        seal(&mut judge, 1).expect_err("the next key does not prolong it");
        seal(&mut judge, 2).expect("with the next one");
        judge.pass(Duration::from_secs(60));
        seal(&mut judge, 2).expect_err("its age counts from its creation");
    }
}
