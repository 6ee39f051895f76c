//! The `links` property: servers that can reach each other are linked, and a link delivers what is sent.
//!
//! The protocol resends lost messages, so a bug in the link layer often costs only time, and no other property notices.
//!
//! - `dialing`: a server links with every voter
//! - `delivery`: a message arrives unchanged

mod delivery;
mod dialing;

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;

use self::delivery::Delivery;
use self::dialing::Dialing;
use super::faults::Faults;
use super::{Property, Seen, Subject};

/// The time for a link or a delivery. It covers the idle timeout of a dead link, a failed dial and its backoff.
const WITHIN: Duration = Duration::from_secs(30);

const CHECKED_EVERY: Duration = Duration::from_secs(1);

/// Checks dialing and delivery between healthy nodes. Only a simulation can check this, because it sees every fault.
#[derive(Debug, Default)]
pub struct Links {
    faults: Faults,
    processes: Processes,
    dialing: Dialing,
    delivery: Delivery,
    checked_at: Time,
    rule: &'static str,
}

/// The running processes that have never misbehaved, by node.
type Processes = BTreeMap<usize, Process>;

#[derive(Debug)]
struct Process {
    name: String,
    peer: PeerId,
    /// Since when it has run without a fault.
    healthy_since: Time,
}

impl Links {
    fn follow(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        self.faults.see(now, subject, seen);
        let is_affected = self.faults.affected_within(subject.node, Duration::ZERO, now);
        let healthy_since = if is_affected { Time::NEVER } else { now };
        match seen {
            // A reader discards messages until it has the operators' statements.
            Seen::Started(start) if !subject.liar && !start.reads => {
                let process = Process { name: subject.name.clone(), peer: subject.peer, healthy_since };
                self.processes.insert(subject.node, process);
            }
            Seen::Started(_) | Seen::Exited { .. } | Seen::Killed | Seen::Deviates | Seen::Repeats => {
                self.processes.remove(&subject.node);
            }
            Seen::Hindered { .. } => {
                self.processes.entry(subject.node).and_modify(|it| it.healthy_since = healthy_since);
            }
            _ => {}
        }
    }
}

impl Property for Links {
    fn name(&self) -> &'static str {
        "links"
    }

    fn sentence(&self) -> &'static str {
        "Without a fault at either end, a server links with each voter, and a link delivers what is sent."
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), String> {
        self.follow(now, subject, seen);
        self.dialing.see(now, subject, seen);
        self.delivery.see(now, subject, seen);
        if !self.faults.simulated || now < self.checked_at.after(CHECKED_EVERY) {
            return Ok(());
        }
        self.checked_at = now;
        self.dialing.check(now, &self.processes).inspect_err(|_| self.rule = "dialing")?;
        self.delivery.check(now, &self.processes).inspect_err(|_| self.rule = "delivery")
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.delivery.delivered
    }

    fn rule(&self) -> Option<String> {
        Some(self.rule.to_owned())
    }

    fn cannot_tell(&self) -> Option<&'static str> {
        self.faults.cannot_tell()
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::machine::{Effect, Input, Outbox};
    use zipnet_core::step::{self, Step};
    use zipnet_core::types::id::Role;
    use zipnet_facts::{Fact, Refusal};

    use super::super::sample::{Judge, peer, started};
    use super::*;

    const PACES: Seen<'_> = Seen::Paces { period: WITHIN, deadline: WITHIN };

    fn two_servers() -> Judge<Links> {
        let mut judge = Judge::new(Links::default());
        for server in ["server-1", "server-2"] {
            judge.see(server, started()).unwrap();
            judge.see(server, PACES).unwrap();
        }
        judge
    }

    fn holds_later(mut judge: Judge<Links>) -> bool {
        judge.pass(WITHIN);
        judge.see("server-1", PACES).is_ok()
    }

    fn step(judge: &mut Judge<Links>, node: &str, input: Input, sent: Option<&[u8]>) {
        let mut effects = Outbox::default();
        if let Some(bytes) = sent {
            effects.push(Effect::Send { to: peer("server-2"), bytes: bytes.into() });
        }
        let input = &step::Input::Common(input);
        let took = Step::Took { now: Time::default(), input, effects: &effects, wakes: Time::NEVER };
        judge.see(node, Seen::Step(took)).unwrap();
    }

    #[test]
    fn a_server_links_with_a_voter_unless_there_is_a_reason() {
        let holds = |node: &str, seen: Seen<'_>| {
            let mut judge = two_servers();
            let voters = vec![peer("server-1"), peer("server-2")];
            let (stores, learners) = (Vec::new(), Vec::new());
            let members = Fact::MembersChanged { index: 1, voters, stores, learners, joint: false };
            judge.fact("server-1", members).unwrap();
            judge.pass(CHECKED_EVERY);
            judge.see(node, seen).unwrap();
            judge.pass(WITHIN.saturating_sub(CHECKED_EVERY));
            judge.see("server-1", PACES).is_ok()
        };
        assert!(!holds("server-1", PACES));
        assert!(holds("server-1", Seen::Fact(&Fact::Linked { peer: peer("server-2"), role: Role::Server })));
        let refused = Fact::PeerRefused { peer: peer("server-1"), reason: Refusal::GroupProof };
        assert!(holds("server-2", Seen::Fact(&refused)));
        assert!(holds("server-2", Seen::Hindered { over: false }) && holds("server-2", Seen::Killed));
    }

    #[test]
    fn a_message_arrives_unchanged_unless_its_link_ends() {
        let holds = |input: Input| {
            let mut judge = two_servers();
            let linked = |name| Input::Linked { peer: peer(name), role: Role::Server };
            step(&mut judge, "server-2", linked("server-1"), None);
            step(&mut judge, "server-1", linked("server-2"), Some(b"sent"));
            step(&mut judge, "server-2", input, None);
            holds_later(judge)
        };
        let received = |bytes: &'static [u8]| Input::Received { from: peer("server-1"), bytes: bytes.into() };
        assert!(holds(received(b"sent")) && holds(Input::Unlinked { peer: peer("server-1") }));
        assert!(!holds(received(b"other")) && !holds(Input::Tick));
    }
}
