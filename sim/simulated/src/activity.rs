//! Counts what the nodes of each role log, send, compute and report, and how soon, for the comparison with a baseline.
//!
//! A name has no identity, round number or time, so that runs with different seeds have the same names.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::machine::{Effect, Job, Outbox};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Command;
use zipnet_facts::{Change, Fact};
use zipnet_link::connection::transport::Channel;
use zipnet_link::status::{Status, View};
use zipnet_node::kinds::Kinds;
use zipnet_sim_engine::site::cast::{Cast, NodeId};
use zipnet_sim_world::random::Quantiles;
use zipnet_sim_world::util::count;

use self::latencies::Latencies;
use self::phases::{Phase, Phases};
use crate::machines::Machines;

mod latencies;
mod phases;

/// How many words of a warning identify it.
const WARNING_WORDS: usize = 6;

/// A node's role, with relays, readers and archives as roles of their own.
fn role_of(cast: &Cast, node: NodeId) -> &'static str {
    if cast.is_archive(node) {
        "archive"
    } else if cast.reads(node) {
        "reader"
    } else if cast.is_relay(node) {
        "relay"
    } else {
        cast.get(node).role.name()
    }
}

/// The role, the verb, its object, and further words.
type Key = (&'static str, &'static str, &'static str, String);

/// The counts of a run so far.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// By node.
    roles: Vec<&'static str>,
    peers: BTreeMap<PeerId, &'static str>,
    counts: BTreeMap<Key, u64>,
    kinds: Kinds,
    /// The number of messages and their bytes, by the role of the sender, their kind and the role of the recipient.
    sent: BTreeMap<[&'static str; 3], (u64, u64)>,
    latencies: Latencies,
    phases: Option<Phases>,
    /// The causes and notes in each node's latest status.
    shown: BTreeMap<NodeId, BTreeSet<String>>,
}

impl Activity {
    pub(super) fn new(cast: &Cast, latency: &Quantiles) -> Self {
        let roles = Vec::from_iter((0..cast.len()).map(|node| role_of(cast, node)));
        let peers = (0..cast.len()).map(|node| (cast.peer(node), roles[node])).collect();
        Self { roles, peers, phases: Phases::at(latency), ..Self::default() }
    }

    /// A process starts, perhaps with a new identity.
    pub(super) fn started(&mut self, node: NodeId, now: Time, peer: PeerId) {
        self.latencies.started(node, now);
        self.peers.insert(peer, self.roles[node]);
        self.shown.remove(&node);
    }

    pub(super) fn logged(&mut self, node: NodeId, now: Time, fact: &Fact) {
        self.latencies.logged(node, self.roles[node], now, fact);
        if let Some(phases) = &mut self.phases {
            phases.logged(now, fact);
        }
        if let Fact::Stalled { causes } = fact {
            causes.iter().for_each(|it| self.count(node, "logged", fact.name(), it.cause.to_string()));
        } else {
            self.count(node, "logged", fact.name(), self.details(fact));
        }
    }

    pub(super) fn sent(&mut self, node: NodeId, to: &PeerId, channel: Channel, message: &[u8]) {
        let key = [self.roles[node], self.kinds.count(channel, message), self.role(to)];
        let (messages, bytes) = self.sent.entry(key).or_default();
        *messages += 1;
        *bytes += count(message.len());
    }

    /// Counts the jobs that a machine gives its keyring, which take most of a node's processor time.
    pub(super) fn computed(&mut self, node: NodeId, now: Time, effects: &Outbox) {
        for effect in effects.iter() {
            if let (Effect::Propose(Command::OpenRound(header)), Some(phases)) = (effect, &mut self.phases) {
                phases.note(now, header.round, Phase::Proposal);
            }
            if let Effect::Work(job) = effect {
                self.count(node, "computed", job_name(job), String::new());
            }
        }
    }

    /// Counts the causes and notes that the node's previous status did not have.
    pub(super) fn showed(&mut self, node: NodeId, view: &View) {
        let Status { causes, notes, .. } = Status::of(view);
        let names = BTreeSet::from_iter(causes.into_iter().chain(notes).map(|it| it.name.into_owned()));
        let before = self.shown.remove(&node).unwrap_or_default();
        names.difference(&before).for_each(|name| self.count(node, "showed", "status", name.clone()));
        self.shown.insert(node, names);
    }

    fn count(&mut self, node: NodeId, verb: &'static str, object: &'static str, details: String) {
        *self.counts.entry((self.roles[node], verb, object, details)).or_default() += 1;
    }

    fn role(&self, peer: &PeerId) -> &'static str {
        self.peers.get(peer).copied().unwrap_or("stranger")
    }

    /// The fields that say which case of an event it is.
    fn details(&self, fact: &Fact) -> String {
        let word_if = |holds: bool, word: &str| if holds { word.to_owned() } else { String::new() };
        match fact {
            Fact::Linked { peer, .. }
            | Fact::Unlinked { peer, reason: None, .. }
            | Fact::EvidenceAdmitted { peer, .. }
            | Fact::DialFailed { peer: Some(peer), .. }
            | Fact::GossipAlive { peer }
            | Fact::GossipDead { peer } => self.role(peer).to_owned(),
            Fact::Unlinked { peer, reason: Some(reason), .. } => {
                format!("{} {}", self.role(peer), reason.name())
            }
            Fact::PeerRefused { peer, reason } | Fact::RefusedByPeer { peer, reason } => {
                format!("{} {}", self.role(peer), reason.name())
            }
            Fact::EvidenceRejected { peer, reason, .. } => format!("{} {reason}", self.role(peer)),
            Fact::Rejected { kind, reason, from } => format!("{kind} {reason} from {}", self.role(from)),
            Fact::Refused { kind, reason, from } => {
                format!("{kind} {} from {}", reason.name(), from.map_or("log", |from| self.role(&from)))
            }
            Fact::HeaderDeclined { reason, .. } | Fact::HeaderUntrusted { reason, .. } => {
                reason.name().to_owned()
            }
            Fact::RoundAbandoned { reason, .. } => reason.name().to_owned(),
            Fact::RoundDecoded { verdict, .. } => verdict.to_string(),
            Fact::Published { outcome, .. } => outcome.name().to_owned(),
            Fact::MembershipChange { change } => change_name(change).to_owned(),
            Fact::Exiting { code, .. } => code.number().to_string(),
            Fact::Warning { text } => beginning(text),
            Fact::RecordSeen { confirmed, .. } => word_if(*confirmed, "confirmed"),
            Fact::ServerRetired { forced, .. } => word_if(*forced, "forced"),
            Fact::Leader { local, .. } => word_if(*local, "local"),
            _ => String::new(),
        }
    }

    fn named(&mut self) -> BTreeMap<String, u64> {
        let name = |(role, verb, object, details): &Key| format!("{role} {verb} {object} {details}");
        let mut all =
            BTreeMap::from_iter(self.counts.iter().map(|it| (name(it.0).trim_end().to_owned(), *it.1)));
        for ([from, kind, to], (messages, bytes)) in &self.sent {
            all.insert(format!("{from} sent {kind} to {to}"), *messages);
            all.insert(format!("bytes per {kind} from {from} to {to}"), bytes / messages);
        }
        all.extend(self.latencies.medians());
        all.extend(self.phases.iter().flat_map(Phases::medians));
        all
    }
}

impl Machines {
    /// The counts of the nodes' events, and those of their machines.
    pub(super) fn activity_so_far(&self) -> BTreeMap<String, u64> {
        let mut all = self.collector.activity(Activity::named);
        for (node, machine) in self.machines.iter().enumerate() {
            let (role, disk) = (role_of(&self.cast, node), machine.host.platter().counts());
            let counts = [
                ("timers", machine.host.processor().timers()),
                ("writes", disk.writes),
                ("syncs", disk.syncs),
            ];
            for (name, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
                *all.entry(format!("{role} {name}")).or_default() += count;
            }
        }
        all
    }
}

/// The first words of a text, without those that may be an identity, an address or a number.
fn beginning(text: &str) -> String {
    let is_plain = |word: &&str| {
        let is_hexadecimal = word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        !word.is_empty() && !is_hexadecimal && !word.contains(|letter: char| letter.is_ascii_digit())
    };
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    Vec::from_iter(words.filter(is_plain).take(WARNING_WORDS)).join(" ")
}

const fn change_name(change: &Change) -> &'static str {
    match change {
        Change::AddLearner(_) => "add-learner",
        Change::Promote(_) => "promote",
        Change::ReplaceStore { .. } => "replace-store",
        Change::RemoveVoter(_) => "remove-voter",
        Change::RemoveLearner(_) => "remove-learner",
    }
}

const fn job_name(job: &Job) -> &'static str {
    match job {
        Job::MakeBundle { fresh_key: true, .. } | Job::PrepareKey { .. } => "round key",
        Job::ActivateKey { .. } => "key activation",
        Job::SetFloor { .. } => "floor change",
        Job::MakeBundle { .. } => "bundle",
        Job::ForgetKey => "key erasure",
        Job::SignHeader { .. } => "header signature",
        Job::Agree { .. } => "key agreements",
        Job::MakePartial { .. } => "partial",
        Job::SignRecord { .. } => "record signature",
        Job::Disclaim { .. } => "disclaimer",
        Job::Countersign(_) => "countersignatures",
        Job::Announce { .. } => "announcement",
        Job::Testify { .. } => "testimony",
        Job::Approve { .. } => "approval",
        Job::Refuse { .. } => "refusal",
        Job::SignAggregate { .. } => "aggregate signature",
        Job::SignBatch { .. } => "batch signature",
        Job::Delegate { .. } => "delegation",
        Job::Seal { .. } | Job::SealCoded { .. } => "envelope",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_has_the_same_name_in_every_run() {
        let name = |peer, seconds| {
            beginning(&format!("server {peer} (at host-2:7000) was silent for {seconds} s; see"))
        };
        assert_eq!([name("0a1b2c3d", 5), name("deadbeef", 60)], ["server at host was silent for"; 2]);
    }
}
