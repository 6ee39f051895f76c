//! The `blame` property: a stall report names another node only if that node had a fault.
//!
//! A violation reveals a wrong diagnosis, which would send an operator to a healthy machine.

mod divergence;
mod votes;

use std::collections::BTreeSet;
use std::time::Duration;

use litemap::LiteMap;
use zipnet_core::types::id::{PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, Refusal};

use self::divergence::Divergence;
use self::votes::Votes;
use super::faults::Faults;
use super::{Property, Seen, Subject};

/// The stall causes that accuse the named peers of being away, late or lacking something. Other causes name a peer only
/// as a source of more information.
const BLAMES: [&str; 10] = [
    "aggregator-away",
    "aggregator-unreachable",
    "bundles-missing",
    "declines",
    "link-cut",
    "missing-partial",
    "no-aggregate",
    "no-quorum",
    "too-few-envelopes",
    "unsigned",
];

/// How long after its start a node may be blamed without a fault.
const SETTLED: Duration = Duration::from_secs(60);

/// How long a node needs after a freeze to process its queued input.
const DAZED: Duration = Duration::from_secs(1);

/// Checks stall reports against the faults that were injected into each node and its links.
///
/// A server whose state has diverged from the others' may blame no node at all.
///
/// Only a simulation can check this, because a real machine may be slow for unknown reasons.
#[derive(Debug, Default)]
pub struct Blame {
    /// When each node first started, or `None` once it has had a fault.
    well: LiteMap<PeerId, Option<Time>>,
    /// Pairs of nodes whose settings have kept them from linking, as the first has reported.
    mismatched: BTreeSet<(PeerId, PeerId)>,
    /// The last round that each server has finalized.
    finalized: LiteMap<PeerId, Round>,
    divergence: Divergence,
    votes: Votes,
    faults: Faults,
    cases: u64,
}

impl Blame {
    /// Whether a fault has left a server behind the others, so that it describes a round that is over.
    fn has_missed_rounds(&self, server: &PeerId) -> bool {
        self.well.get(server) == Some(&None)
            && self.finalized.get(server).is_some_and(|own| self.finalized.values().any(|other| other > own))
    }
}

impl Property for Blame {
    fn name(&self) -> &'static str {
        "blame"
    }

    fn sentence(&self) -> &'static str {
        "A node blames a stall on another node only if that node had a fault."
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), String> {
        self.faults.see(now, subject, seen);
        let is_hindered = self.faults.affected_within(subject.node, DAZED, now);
        if let Some(cause) = self.divergence.see(now, subject, seen)
            && self.faults.simulated
            && !subject.liar
            && !is_hindered
        {
            return Err(format!(
                "{} blames another node for {cause}, but its own state has diverged: it keeps rejecting \
                 openings that another server accepts",
                subject.name
            ));
        }
        seen.fact().inspect(|fact| self.votes.see(subject.peer, fact));
        if let Seen::Fact(Fact::Stalled { causes }) = seen
            && causes.iter().any(|stall| &*stall.cause == "majority-lost")
            && self.faults.are_benign()
            && !self.votes.is_majority_lost()
        {
            return Err(format!(
                "{} advises a new log, but most voters still have their disks",
                subject.name
            ));
        }
        match seen {
            // No cause concerns a client. It is named only if its id was mistaken for a server's, as in a pin.
            Seen::Started(_) if subject.role == Role::Client => {}
            Seen::Started(_) => {
                self.well.entry(subject.peer).or_insert(Some(now));
            }
            Seen::Exited { .. } | Seen::Killed | Seen::DiskLost | Seen::Hindered { .. } => {
                self.well.insert(subject.peer, None);
            }
            // The node waits for a decision of its operator, so others may name it.
            Seen::Fact(Fact::HeaderDeclined { reason: Refused::AggregatorNotConfigured, .. }) => {
                self.well.insert(subject.peer, None);
            }
            Seen::Fact(
                Fact::PeerRefused {
                    peer,
                    reason: Refusal::Universe | Refusal::Instance | Refusal::GroupProof,
                }
                | Fact::RefusedByPeer {
                    peer,
                    reason: Refusal::Universe | Refusal::Instance | Refusal::GroupProof,
                },
            ) => _ = self.mismatched.insert((subject.peer, *peer)),
            Seen::Fact(Fact::RoundFinalized { end } | Fact::RoundApplied { end }) => {
                self.finalized.insert(subject.peer, end.round);
            }
            Seen::Fact(Fact::Stalled { .. }) if self.has_missed_rounds(&subject.peer) => {}
            // A node that has a fault itself may misjudge others.
            Seen::Fact(Fact::Stalled { causes }) if self.faults.are_benign() && !is_hindered => {
                self.cases += 1;
                let blamed = causes.iter().filter(|stall| BLAMES.contains(&&*stall.cause));
                for (cause, peer) in
                    blamed.flat_map(|stall| stall.peers.iter().map(move |peer| (&stall.cause, peer)))
                {
                    let since = self
                        .well
                        .get(peer)
                        .copied()
                        .flatten()
                        .filter(|_| !self.mismatched.contains(&(subject.peer, *peer)));
                    if since.is_some_and(|since| now >= since.after(SETTLED)) {
                        return Err(format!(
                            "{} blames {} for {cause}, but that node never had a fault",
                            subject.name,
                            peer.short()
                        ));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self) -> Option<&'static str> {
        self.faults.cannot_tell()
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::PublicKey;
    use zipnet_core::types::id::{Digest, LogId};
    use zipnet_facts::Stall;

    use super::super::sample::{Judge, peer, started};
    use super::*;

    fn stalled(cause: &'static str, by: &str) -> Fact {
        Fact::Stalled {
            causes: vec![Stall { cause: cause.into(), peers: vec![peer(by)], text: String::new() }],
        }
    }

    /// The property after a simulated server has run for `time`.
    fn judge(time: Duration) -> Judge<Blame> {
        let mut judge = Judge::new(Blame::default());
        judge.see("server-1", Seen::Drawn(&PublicKey([1; 32]))).expect("a key");
        judge.see("server-2", started()).expect("it starts");
        judge.pass(time);
        judge
    }

    #[test]
    fn whoever_is_well_is_not_to_blame() {
        judge(SETTLED).fact("server-1", stalled("unsigned", "server-2")).expect_err("it is well");
        judge(SETTLED / 2)
            .fact("server-1", stalled("unsigned", "server-2"))
            .expect("it has just been started");
        judge(SETTLED)
            .fact("server-1", stalled("no-broadcast", "server-2"))
            .expect("that points, and blames nobody");
        judge(SETTLED).fact("server-1", stalled("unsigned", "server-3")).expect("nobody knows that one");
        judge(SETTLED).lie("server-1", stalled("unsigned", "server-2")).expect("a liar says what it likes");
        let mut real = Judge::new(Blame::default());
        assert!(real.cannot_tell().is_some());
        real.see("server-2", started()).expect("it starts");
        real.pass(SETTLED);
        real.fact("server-1", stalled("unsigned", "server-2")).expect("a real machine may be slow");
    }

    #[test]
    fn a_pin_that_is_the_id_of_a_client_may_be_named() {
        let mut judge = judge(Duration::ZERO);
        judge.see("client-1", started()).expect("it starts");
        judge.pass(SETTLED);
        judge.fact("client-2", stalled("declines", "client-1")).expect("no roster has it");
        judge.fact("client-2", stalled("declines", "server-2")).expect_err("it is well");
    }

    /// Both servers open round 1. Then the first rejects an opening every 3 s, and the second one opens a round or not.
    fn rejects_openings(cause: &'static str, other_accepts: bool) -> Result<(), String> {
        let opened = |round: u8| Fact::RoundOpened {
            log: LogId([1; 32]),
            round: Round(round.into()),
            index: round.into(),
            header: Digest([round; 32]),
            servers: Vec::new(),
            clients: 2,
            min_participants: 2,
            aggregator: peer("aggregator-1"),
        };
        let rejected =
            || Fact::Refused { kind: "open-round".into(), reason: Refused::WrongRound, from: None };
        let mut judge = judge(SETTLED);
        judge.fact("server-1", opened(1))?;
        judge.fact("server-2", opened(1))?;
        judge.fact("server-1", stalled(cause, "aggregator-1"))?;
        for round in 2..10 {
            judge.pass(Duration::from_secs(3));
            judge.fact("server-2", if other_accepts { opened(round) } else { rejected() })?;
            judge.fact("server-1", rejected())?;
        }
        Ok(())
    }

    #[test]
    fn a_diverged_server_may_blame_no_other_node() {
        let error = rejects_openings("no-aggregate", true).expect_err("the aggregator is not the cause");
        assert!(error.contains("its own state has diverged"), "{error}");
        rejects_openings("diverged", true).expect("it says so");
        rejects_openings("no-aggregate", false).expect("all servers reject these openings");
    }

    #[test]
    fn whoever_something_happened_to_may_be_named() {
        for happened in
            [Seen::Killed, Seen::Exited { code: 0 }, Seen::DiskLost, Seen::Hindered { over: true }]
        {
            let mut judge = judge(SETTLED);
            judge.see("server-2", happened).expect("it happens");
            judge.see("server-2", started()).expect("it is back");
            judge.pass(SETTLED);
            judge.fact("server-1", stalled("missing-partial", "server-2")).expect("it may still be slow");
        }
    }
}
