//! The `authenticity` property: an honest node does not adopt or pass on an object that its signer has not signed.
//!
//! The adversary makes its forgeries with the values of this module, so the property recognizes them without verifying
//! anything. Where a node acts on a forgery without repeating it, as a client does when it seals, the `model` notices.
//!
//! Signatures protect nothing if a digest omits a field, or if a server takes a message from the wrong sender. So every
//! run also checks `senders`, and compares the `digests` of some `samples` of its messages with the specification.

mod digests;
mod samples;
mod senders;
mod snapshots;

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use litemap::LiteMap;
use memchr::memmem;
use zipnet_core::crypto::key::{PublicKey, Signature};
use zipnet_core::machine::{self, Effect, Job, Report};
use zipnet_core::signatures::checkpoint::Note;
use zipnet_core::step::{Input, Step};
use zipnet_core::types::id::{Digest, PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Command, Message};
use zipnet_core::{committee, server, wire};
use zipnet_facts::Fact;

use self::samples::Samples;
use self::senders::Senders;
pub use self::snapshots::Unsigned;
use crate::cluster::Cluster;
use crate::lite_set::LiteSet;
use crate::model::common_input;
pub use crate::observation::Traffic;
use crate::observation::{Internal, Seen, Setting, Subject};
use crate::property::Property;

/// The start of every forged signature and handshake.
pub const MARK: [u8; 16] = *b"forged by zipnet";

/// The round key in a bundle or header whose boot signature is forged.
pub const FORGED_KEY: PublicKey = PublicKey(*b"a round key without attestation.");

/// The record of a forged conflicting signature.
pub const FORGED_RECORD: Digest = Digest(*b"a record that no server produced");

/// The epoch or sequence number of a forged successor. No honest node counts that far.
pub const FORGED_NUMBER: u64 = 1 << 62;

/// The epochs that follow from a forged bundle. A Byzantine node that signs an extreme epoch itself takes a higher one.
pub const FORGED_EPOCHS: core::ops::Range<u64> = FORGED_NUMBER..FORGED_NUMBER + (1 << 32);

/// The forgeries that a node may pass on, because only their final receiver verifies them.
const VERIFIED_LATER: [&str; 3] = ["aggregate", "countersignature", "boot signature"];

/// The forgeries that a relay leaves to its clients to verify.
const RELAYED_UNVERIFIED: [&str; 2] = ["disclaimer", "retirement notice"];

/// How long a handshake may take after its hello has arrived.
const HANDSHAKE: Duration = Duration::from_secs(10);

/// An invalid signature that names the kind of object that it is forged for, in at most 48 bytes.
#[must_use]
pub fn forged(what: &str) -> Signature {
    let mut bytes = [0; 64];
    bytes.iter_mut().zip(MARK.iter().chain(what.as_bytes())).for_each(|(to, from)| *to = *from);
    Signature(bytes)
}

/// A violation is described by a phrase that follows the node's name.
type Verdict = Result<(), String>;

fn need(holds: bool, otherwise: &str) -> Verdict {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

/// Looks for forgeries in what honest nodes send, propose, store and report.
#[derive(Debug, Default)]
pub struct Authenticity {
    /// The processes that require attestation, and whether they also require it of clients.
    attesting: LiteMap<usize, bool>,
    /// The processes that are relays.
    relays: LiteSet<usize>,
    /// By node and peer.
    hellos: BTreeMap<(usize, PeerId), Hellos>,
    /// The committee of each server.
    committees: LiteMap<usize, committee::Config>,
    /// By server.
    senders: LiteMap<usize, Senders>,
    /// The forged registrations that each server has received from the servers that they name.
    registrations: LiteMap<usize, Vec<Command>>,
    samples: Samples,
    cases: u64,
}

/// The hellos that a server has got from one peer.
#[derive(Debug, Default)]
struct Hellos {
    is_last_forged: bool,
    /// When the genuine ones arrived that have not led to a link, oldest first.
    unused: VecDeque<Time>,
}

impl Hellos {
    fn forget_expired(&mut self, now: Time) {
        self.unused.retain(|at| now.since(*at) <= HANDSHAKE);
    }

    fn receive(&mut self, now: Time, is_forged: bool) {
        self.forget_expired(now);
        self.is_last_forged = is_forged;
        self.unused.extend((!is_forged).then_some(now));
    }

    /// Returns whether a genuine hello can explain a new link.
    fn link(&mut self, now: Time) -> bool {
        self.forget_expired(now);
        self.unused.pop_front().is_some() || !self.is_last_forged
    }
}

impl Authenticity {
    /// The checks that need no forgery.
    fn conforms(&mut self, node: usize, seen: Seen<'_>) -> Verdict {
        if let Seen::Step(Step::Took { input, effects, .. }) = seen
            && let Some((senders, input)) = self.senders.get_mut(&node).zip(common_input(input))
        {
            senders.see(input, effects)?;
        }
        self.samples.see(seen)
    }

    /// What an honest node has done with a forgery, if anything.
    fn misuse(&self, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Option<String> {
        match seen {
            Seen::Traffic(Traffic::Sends(frame)) => {
                Some(format!("passes on a forged {}", forgery_in(frame)?))
            }
            Seen::Traffic(Traffic::Announces(FORGED_NUMBER..)) => {
                Some("has adopted a forged peer entry".into())
            }
            Seen::Fact(Fact::StatementAccepted { sequence: FORGED_NUMBER.., .. }) => {
                Some("has adopted a forged statement".into())
            }
            Seen::Fact(Fact::Witnessed { checkpoint, .. }) => {
                let note: Note = checkpoint.parse().ok()?;
                Some(format!(
                    "witnesses a forged {}",
                    note.signatures.iter().find_map(|it| forgery_in(&it.1.0))?
                ))
            }
            Seen::Internal(Internal::Mixed(mixed))
                if subject.role == Role::Client && self.attesting.contains_key(&subject.node) =>
            {
                let is_forged = mixed.header.servers.iter().any(|server| server.round_key == FORGED_KEY);
                is_forged.then(|| "seals for a round key that no attested process has signed".into())
            }
            Seen::Step(Step::Installed(snapshot, _)) => {
                let committee = self.committees.get(&subject.node);
                if committee.is_some_and(|it| snapshots::has_misplaced_signature(it, snapshot)) {
                    return Some("has installed a snapshot with a misplaced record signature".into());
                }
                Some(format!("has installed a snapshot with a forged {}", forgery_in(snapshot)?))
            }
            Seen::Step(Step::Serves(_, Some(registry))) => {
                let what = registry.iter().find_map(|(_, bundle)| forgery_in(&bundle.signature.0))?;
                Some(format!("has registered a client by a forged {what}"))
            }
            Seen::Step(Step::Took { input, effects, .. }) => {
                effects.iter().find_map(|effect| self.misuse_by(subject.node, effect, input, cluster))
            }
            _ => None,
        }
    }

    /// The same for one effect of a machine.
    fn misuse_by(&self, node: usize, effect: &Effect, input: &Input, cluster: &Cluster) -> Option<String> {
        let forger = match input {
            Input::Server(server::Input::Common(machine::Input::Received { from, bytes })) => {
                forgery_in(bytes).map(|_| from)
            }
            _ => None,
        };
        match effect {
            Effect::Send { to, bytes } if Some(to) != forger => {
                let what = forgery_in(bytes)?;
                let is_left_to_clients = self.relays.contains(&node) && RELAYED_UNVERIFIED.contains(&what);
                (!is_left_to_clients).then(|| format!("passes on a forged {what}"))
            }
            // A server may enter a peer's proposal into the log, where every server verifies it. It may hold a
            // registration back until the round ends.
            Effect::Propose(command)
                if self.registrations.get(&node).is_some_and(|it| it.contains(command)) =>
            {
                None
            }
            Effect::Propose(command) if forger.is_none() => Some(format!(
                "proposes a forged {}",
                forgery_in(&wire::encode(&Message::Propose(command.clone())))?
            )),
            // A Byzantine node may have signed an extreme epoch itself.
            Effect::Work(Job::MakeBundle { epoch, .. } | Job::PrepareKey { epoch })
                if FORGED_EPOCHS.contains(&epoch.0)
                    || epoch.0 >= FORGED_EPOCHS.end && !cluster.was_ever_byzantine(node) =>
            {
                Some("takes its epoch from a forged bundle in its own name".into())
            }
            Effect::Work(Job::MakePartial { clients, .. }) if self.attesting.get(&node) == Some(&true) => {
                let is_forged = clients.iter().any(|client| client.round_key == FORGED_KEY);
                is_forged
                    .then(|| "counts a participant whose round key no attested process has signed".into())
            }
            Effect::Report(Report::RecordContradicted { other: FORGED_RECORD, .. }) => {
                Some("accuses a server on a forged record signature".into())
            }
            _ => None,
        }
    }
}

/// The forged registration of its own that a peer proposes in this input, if any.
fn forged_registration(input: &server::Input) -> Option<Command> {
    let server::Input::Common(machine::Input::Received { from, bytes }) = input else { return None };
    forgery_in(bytes)?;
    let Ok(Message::Propose(command)) = wire::decode(bytes) else { return None };
    matches!(&command, Command::RegisterServer { bundle, .. } if bundle.peer == *from).then_some(command)
}

/// The kind of the first forgery in these bytes that a node must not pass on.
fn forgery_in(bytes: &[u8]) -> Option<&str> {
    let signatures = memmem::find_iter(bytes, &MARK).filter_map(|at| bytes.get(at + MARK.len()..at + 64));
    let mut kinds = signatures.filter_map(|rest| str::from_utf8(rest.split(|byte| *byte == 0).next()?).ok());
    kinds.find(|kind| !VERIFIED_LATER.contains(kind))
}

impl Property for Authenticity {
    fn name(&self) -> &'static str {
        "authenticity"
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        match seen {
            Seen::Started(_) => {
                self.attesting.remove(&subject.node);
                self.relays.remove(&subject.node);
                self.senders.remove(&subject.node);
                self.registrations.remove(&subject.node);
            }
            Seen::Step(Step::Took { input: Input::Server(input), .. }) if self.cases > 0 => {
                self.registrations.entry(subject.node).or_default().extend(forged_registration(input));
            }
            Seen::Step(Step::Relay(_)) => _ = self.relays.insert(subject.node),
            Seen::Step(Step::Server(config)) => {
                self.committees.insert(subject.node, config.committee.clone());
                self.senders.insert(subject.node, Senders::default());
            }
            Seen::Setting(Setting::Manifest { clients, .. }) => {
                _ = self.attesting.insert(subject.node, clients)
            }
            Seen::Traffic(Traffic::Greeted { peer, is_forged }) => {
                self.hellos.entry((subject.node, peer)).or_default().receive(now, is_forged);
            }
            Seen::Fact(Fact::Linked { peer, role: Role::Server }) if subject.role == Role::Server => {
                let is_explained = self.hellos.entry((subject.node, *peer)).or_default().link(now);
                if !is_explained && !subject.is_byzantine {
                    return Err(format!(
                        "{} has linked with {}, whose proof of the committee secret is forged",
                        subject.name,
                        peer.short()
                    ));
                }
            }
            _ => {}
        }
        let is_genuine_hello = matches!(seen, Seen::Traffic(Traffic::Greeted { is_forged: false, .. }));
        self.cases += u64::from(matches!(seen, Seen::Traffic(_)) && !is_genuine_hello);
        if let Err(what) = self.conforms(subject.node, seen)
            && !subject.is_byzantine
        {
            return Err(format!("{} {what}", subject.name));
        }
        // Runs without forgeries are not searched.
        if self.cases == 0 || subject.is_byzantine {
            return Ok(());
        }
        self.misuse(subject, seen, cluster).map_or(Ok(()), |what| Err(format!("{} {what}", subject.name)))
    }

    fn needs_internals(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no node has forged anything")
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::machine::Outbox;
    use zipnet_core::types::id::Epoch;
    use zipnet_core::wire::message::{AnnouncedState, Announcement};

    use super::super::sample::{Judge, bundle, peer};
    use super::*;

    #[test]
    fn only_a_forgery_that_is_verified_later_may_be_passed_on() {
        let mut judge = Judge::new(Authenticity::default());
        let mut sends = |what| {
            let frame = [&[1, 2, 3][..], &forged(what).0, &[4]].concat();
            judge.see("server-1", Seen::Traffic(Traffic::Sends(&frame)))
        };
        assert_eq!(sends("countersignature"), Ok(()));
        assert_eq!(sends("statement"), Err("server-1 passes on a forged statement".to_owned()));
    }

    #[test]
    fn an_honest_node_takes_no_extreme_epoch() {
        for (epoch, holds) in [(2, true), (FORGED_NUMBER, false), (FORGED_EPOCHS.end, false)] {
            let (mut judge, mut effects) = (Judge::new(Authenticity::default()), Outbox::new());
            judge.see("server-2", Seen::Traffic(Traffic::Announces(1))).unwrap();
            effects.push(Effect::Work(Job::PrepareKey { epoch: Epoch(epoch) }));
            let result = judge.server_step("server-1", machine::Input::Tick.into(), &effects);
            assert_eq!(result.is_ok(), holds, "{epoch}: {result:?}");
        }
    }

    #[test]
    fn a_link_needs_a_genuine_hello() {
        let mut judge = Judge::new(Authenticity::default());
        let greeted = |is_forged| Seen::Traffic(Traffic::Greeted { peer: peer("server-2"), is_forged });
        let linked = || Fact::Linked { peer: peer("server-2"), role: Role::Server };
        for is_forged in [false, true] {
            judge.see("server-1", greeted(is_forged)).expect("a hello proves nothing yet");
        }
        judge.fact("server-1", linked()).expect("the genuine one may still be examined");
        judge.fact("server-1", linked()).expect_err("only the forged one is left");

        for is_forged in [false, true] {
            judge.see("server-1", greeted(is_forged)).unwrap();
        }
        judge.pass(2 * HANDSHAKE);
        judge.fact("server-1", linked()).expect_err("the genuine one has timed out");
    }

    #[test]
    fn a_leader_may_propose_a_forged_registration_later_only_if_its_server_has_sent_it() {
        let (bundle, (log, epoch, counter)) = (bundle("server-2"), Default::default());
        let (standing, signature) = (AnnouncedState::Registered, forged("announcement"));
        let announcement = Announcement { log, server: bundle.peer, epoch, counter, standing, signature };
        let command = Command::RegisterServer { bundle, announcement };
        let mut proposal = Outbox::new();
        proposal.push(Effect::Propose(command.clone()));
        for (sender, holds) in [("server-2", true), ("server-3", false)] {
            let mut judge = Judge::new(Authenticity::default());
            judge.see(sender, Seen::Traffic(Traffic::Announces(1))).unwrap();
            let bytes = wire::encode(&Message::Propose(command.clone())).to_vec().into();
            let received = machine::Input::Received { from: peer(sender), bytes };
            judge.server_step("server-1", received.into(), &Outbox::new()).unwrap();
            let result = judge.server_step("server-1", machine::Input::Tick.into(), &proposal);
            assert_eq!(result.is_ok(), holds, "{sender}: {result:?}");
        }
    }
}
