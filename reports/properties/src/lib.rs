//! The safety and liveness properties of zipnet, checked while nodes run.
//!
//! Simulations, runs of real processes and audits of journals all use this set. A property sees the facts that each
//! node reports, in that node's order, and the faults that are injected. It never knows which defect is planted. It
//! relies on facts wherever they suffice, so that it means the same in every setting. What no fact reveals (the vectors
//! that keyrings mix, whole records, which envelope holds a message) is supplied where it can be observed. A property
//! that has seen nothing to check says so, which differs from holding.
//!
//! **Missing facts prove nothing.** Facts can be missing because their reader was too slow or started late, or because
//! a process was killed before its last lines were written. The caller must then supply [`Fact::LinesLost`] in their
//! place, and the gap causes no violation. Facts of level trace may be omitted silently, as long as all facts of a kind
//! are.
//!
//! A [`Watch`] runs all the properties. Each has its own module:
//!
//! | name | file | based on |
//! | --- | --- | --- |
//! | `complete-roster` | [`complete_roster`] | facts |
//! | `participant-floor` | [`participant_floor`] | facts |
//! | `round-numbers` | [`round_numbers`] | facts |
//! | `keystream-once` | [`keystream_once`] | facts; also mixed vectors if available |
//! | `chain` | [`chain_of_records`] | facts |
//! | `agreement` | [`agreement`] | facts |
//! | `validity` | [`validity`] | mixed vectors, and whole records |
//! | `durability` | [`durability`] | facts, also those of level trace |
//! | `one-leader` | [`one_leader`] | facts; also those of level trace if available |
//! | `anonymity` | [`anonymity`] | mixed vectors, facts, settings, lists, and the steps of clients and servers |
//! | `receipts` | [`receipts`] | facts; also mixed vectors, signatures and whole records if available |
//! | `disclaimers` | [`disclaimers`] | facts |
//! | `fresh-keys` | [`fresh_keys`] | the keys that are drawn |
//! | `slots` | [`slots`] | mixed vectors, the lots that are drawn, and whole records |
//! | `votes` | [`votes`] | facts |
//! | `manners` | [`manners`] | facts; also faults and steps if available |
//! | `admitted-images` | [`admitted_images`] | facts, and which images nodes run and admit |
//! | `blame` | [`blame`] | facts, and every fault |
//! | `participation` | [`participation`] | facts, mixed vectors, registries, and every fault |
//! | `calm` | [`calm`] | facts, and every fault |
//! | `consent` | [`consent`] | facts, mixed vectors, and the settings of clients |
//! | `gauges` | [`gauges`] | metrics, facts, and what servers hold |
//! | `status` | [`status`] | statuses, settings, facts, and every fault |
//! | `model` | [`model`] | each step of a machine, and what disks hold |
//! | `pace` | [`pace`] | facts, and every fault |
//! | `links` | [`links`] | facts, each step of a machine, and every fault |
//! | `reading` | [`reading`] | what readers deliver and save, and the operators' statements |
//! | `authenticity` | [`authenticity`] | each step of a machine, control frames, and facts |
//! | `no-mixed-groups` | [`no_mixed_groups`] | facts, and the group of each server |
//! | `never-unblinded` | [`never_unblinded`] | facts |
//!
//! The last two are optional: see [`Named`].
#![forbid(unsafe_code)]

pub mod admitted_images;
pub mod agreement;
pub mod anonymity;
pub mod authenticity;
pub mod blame;
pub mod calm;
pub mod chain_of_records;
pub mod complete_roster;
pub mod consent;
pub mod disclaimers;
pub mod durability;
mod faults;
pub mod fresh_keys;
pub mod gauges;
pub mod history;
pub mod keystream_once;
pub mod links;
pub mod manners;
pub mod model;
pub mod never_unblinded;
pub mod no_mixed_groups;
pub mod one_leader;
pub mod pace;
pub mod participant_floor;
pub mod participation;
pub mod reading;
pub mod receipts;
mod recent;
pub mod remembered;
pub mod round_numbers;
pub mod slots;
pub mod status;
pub mod validity;
pub mod votes;

#[cfg(test)]
mod sample;
#[cfg(test)]
mod tests;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::Mixed;
use zipnet_core::client;
use zipnet_core::crypto::key::PublicKey;
use zipnet_core::layout::coded::Entry;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{self, Done, RequestId};
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::step::{self, Step};
use zipnet_core::types::id::{Digest, GroupId, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::broadcast::Contents;
use zipnet_core::wire::message::Record;
use zipnet_facts::Fact;
use zipnet_link::config::Config;
use zipnet_link::control::{Expiry, Fate};
use zipnet_link::status::View;

/// The node that an observation concerns. It stays the same across restarts, but not across a change of identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// Its index among the observed nodes.
    pub node: usize,
    /// Its name in the scenario, or the name that its operator uses.
    pub name: String,
    /// Its identity.
    pub peer: PeerId,
    /// Its role in the protocol.
    pub role: Role,
    /// Whether it is Byzantine, in which case its reports about itself prove nothing.
    pub liar: bool,
}

/// An observation that is passed to the properties.
#[derive(Clone, Copy, Debug)]
pub enum Seen<'a> {
    /// The node reports a fact. This is all that a real process or a journal provides.
    Fact(&'a Fact),
    /// A node's keyring has made a vector.
    Mixed(&'a Mixed<'a>),
    /// The public half of a round key for which the node's keyring has made a bundle.
    Drawn(&'a PublicKey),
    /// A server's keyring has signed the record with this digest.
    Signed(&'a Digest),
    /// A client has sealed a request of its publisher. No fact reveals whether an envelope holds a message.
    Sealed {
        /// The request whose message is in the envelope.
        request: RequestId,
        /// The digest of the envelope's header.
        header: Digest,
    },
    /// An attacker that has everything of this client but its memory has sealed under the same header, right after it.
    PadsGuessed(&'a Mixed<'a>),
    /// That attacker has drawn a slot, or a lot in this [`slots::section`].
    SlotGuessed {
        /// The digest of the header.
        header: Digest,
        /// The guessed slot or section.
        slot: u32,
    },
    /// The settings with which a client has just started.
    Insists {
        /// The servers that must be in every roster.
        pins: &'a BTreeSet<PeerId>,
        /// Messages go into rounds whose number is a multiple of this.
        cadence: u32,
    },
    /// The descriptor with which a process has just started.
    Described {
        /// The operators' statements in the descriptor.
        operators: &'a Operators,
        /// The servers that the node's own settings pin.
        pins: &'a BTreeSet<PeerId>,
    },
    /// A reader's application has received or done something.
    Read(&'a reading::Read<'a>),
    /// An operator has signed this statement.
    Declared(&'a Statement),
    /// The round timing with which a server has just started, and which it applies as the leader.
    Paces {
        /// The time from one opening to the next.
        period: Duration,
        /// The time from an opening until the round is abandoned.
        deadline: Duration,
    },
    /// A server's operator allows only these servers from now on.
    AllowsServers(&'a BTreeSet<PeerId>),
    /// The operator of a running server or aggregator allows only these clients from now on, besides pending ones.
    AllowsClients(&'a BTreeSet<PeerId>),
    /// The node's `ZIPNET_STRANGERS_MAX` has no room for all nodes of the scenario.
    Cramped,
    /// Byzantine nodes have the identity key of this server, which itself stays honest.
    LeaksKey,
    /// The adversary makes the node send the record with this digest.
    ForgesRecord(Digest),
    /// The node has exceeded this peer's limit on bytes per second.
    Throttled(PeerId),
    /// The send queue to this peer is full, and has refused a message of the node's last step.
    Overflowed(PeerId),
    /// A process that has just started lets peers read without attestation evidence.
    ExemptsReaders,
    /// A publisher gives its client a message.
    Submits {
        /// The message.
        request: RequestId,
        /// When it is to expire.
        expiry: Expiry,
    },
    /// The publisher withdraws this message.
    Expires(RequestId),
    /// The publisher of an accepted message has got its receipt.
    Receipt {
        /// The message.
        request: RequestId,
        /// Its outcome and the number of participants, or `None` if the receipt says that the process has ended.
        got: Option<(Fate, Option<u32>)>,
    },
    /// A step of the node's state machine.
    Step(Step<'a>),
    /// Something passes the node's control channel.
    Traffic(authenticity::Traffic<'a>),
    /// A server grants its vote, or acknowledges a leader.
    Acknowledges {
        /// The Raft term.
        term: u64,
        /// The index of the last log entry that it acknowledges.
        index: Option<u64>,
    },
    /// A server sends its signature of a record.
    Vouches {
        /// The digest of the record.
        record: Digest,
    },
    /// What is on a server's disk at this moment.
    Stored(&'a model::Stored),
    /// A server has opened a log with the store id that it has as one of its founders.
    Founds {
        /// Whether its list of former voters marks this id as used.
        is_recorded: bool,
    },
    /// A server's gauge was read, and its state was queried at the same time.
    Gauge {
        /// The name of the gauge.
        name: &'static str,
        /// The value of the gauge.
        shown: u64,
        /// The value according to the server's state.
        held: u64,
    },
    /// The node's metrics, as Prometheus would get them now.
    Scraped(&'a str),
    /// The node has answered a request for its status.
    Status(&'a View),
    /// The settings with which a process has just started.
    Configured(&'a Config),
    /// A server's operator approves this aggregator.
    Approves(PeerId),
    /// The operator of an [opaque](Start::is_opaque) server changes the clients that it refuses.
    Refuses,
    /// The leader's operator asks it to hand over to another server.
    HandsOver,
    /// The node has given an impossible answer to an operator's query. The text describes it.
    Misreports(&'static str),
    /// The node's monotonic clock changes its speed.
    Drifts {
        /// Whether the clock has returned to its normal speed.
        over: bool,
    },
    /// The [`Seen::Hindered`] that follows concerns a fault which only delays the server's signatures of records.
    SignsLate,
    /// The process is frozen, or runs again.
    Paused {
        /// Whether it runs again.
        over: bool,
    },
    /// The pause that is about to end was a suspension of the machine.
    Wakes {
        /// How long it lasted.
        slept: Duration,
    },
    /// The pause that is about to end was a suspension of a virtual machine, whose monotonic clocks have stood still.
    ClocksStood {
        /// How long it lasted.
        slept: Duration,
    },
    /// The node's wall clock is set forward by this much.
    WallClockJumps(Duration),
    /// A fault that drops, changes or adds messages at the node begins or ends. Several may overlap.
    Tampers {
        /// Whether this one ends.
        over: bool,
    },
    /// How long the network takes without a fault.
    Network {
        /// The 99th percentile of the latency.
        latency: Duration,
        /// The longest latency, plus the retransmissions that one message in 10^8 exceeds.
        delay_max: Duration,
    },
    /// Without a fault, a message from or to the node takes this much longer than the 99th percentile of the latency.
    Delayed(Duration),
    /// The round that a server is about to report as opened is a repeat.
    OpensRepeat(Round),
    /// The full contents of a record that the node holds.
    Record(&'a Record),
    /// The image that a process has just started with.
    Runs {
        /// The name of the image, or `None` if the process runs no image that it could attest.
        image: Option<&'a str>,
    },
    /// The node was given a release manifest. This describes the newest of all that it has been given.
    Admits {
        /// The names of the admitted images.
        images: &'a BTreeSet<String>,
        /// Whether clients must attest too.
        clients: bool,
    },
    /// A process of the node starts. The harness reports this before any fact of that process.
    Started(Start),
    /// From here on, the node is Byzantine.
    Deviates,
    /// From here on, the node also replays old messages or sends unsigned ones. It is otherwise honest.
    Repeats,
    /// The process ended by itself.
    Exited {
        /// Its exit code.
        code: u8,
    },
    /// The process or the whole machine was stopped from outside. Synced data survives.
    Killed,
    /// The node's disk was deliberately wiped or rolled back.
    DiskLost,
    /// A process starts with these stored statements. A full disk may have kept the last one from saving newer ones.
    KeptStatements(&'a [Statement]),
    /// The node has failed to read or write one of its small files.
    FileFailed,
    /// A fault that affects the node, its disk, its clock or its links begins or ends. Only simulations report this.
    Hindered {
        /// Whether the node itself is free of faults from here on.
        over: bool,
    },
}

/// The time that long before `time`, but not before the start.
fn earlier_by(time: Time, span: Duration) -> Time {
    Time(time.0.saturating_sub(Time::default().after(span).0))
}

/// The settings with which a process starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Start {
    /// The group derived from its committee secret; servers only.
    pub group: Option<GroupId>,
    /// How long a round key of this process may be used, if that is known.
    pub key_age_max: Option<Duration>,
    /// The fewest servers for which it seals, if that is configured; clients only.
    pub server_floor: Option<usize>,
    /// Whether it is a reader, which delivers records and takes no part in rounds.
    pub reads: bool,
    /// Whether its steps, status, metrics and disk are hidden, because it runs another release.
    pub is_opaque: bool,
}

impl<'a> Seen<'a> {
    /// The reported fact, if any, including one that is replayed from before the process took part.
    #[must_use]
    pub fn fact(self) -> Option<&'a Fact> {
        match self {
            Self::Fact(Fact::ReadAgain { again }) => Some(again),
            Self::Fact(fact) => Some(fact),
            Self::Mixed(_)
            | Self::Drawn(_)
            | Self::Signed(_)
            | Self::Sealed { .. }
            | Self::PadsGuessed(_)
            | Self::SlotGuessed { .. }
            | Self::Insists { .. }
            | Self::Described { .. }
            | Self::Declared(_)
            | Self::Read(_)
            | Self::Gauge { .. }
            | Self::Scraped(_)
            | Self::Status(_)
            | Self::Configured(_)
            | Self::Approves(_)
            | Self::Receipt { .. }
            | Self::Refuses
            | Self::HandsOver
            | Self::Misreports(_)
            | Self::Drifts { .. }
            | Self::SignsLate
            | Self::Paused { .. }
            | Self::Tampers { .. }
            | Self::Network { .. }
            | Self::Delayed(_)
            | Self::Paces { .. }
            | Self::AllowsServers(_)
            | Self::AllowsClients(_)
            | Self::Cramped
            | Self::LeaksKey
            | Self::ForgesRecord(_)
            | Self::Throttled(_)
            | Self::Overflowed(_)
            | Self::ExemptsReaders
            | Self::Submits { .. }
            | Self::Expires(_)
            | Self::Wakes { .. }
            | Self::ClocksStood { .. }
            | Self::WallClockJumps(_)
            | Self::Step(_)
            | Self::Traffic(_)
            | Self::Acknowledges { .. }
            | Self::Vouches { .. }
            | Self::Stored(_)
            | Self::Founds { .. }
            | Self::OpensRepeat(_)
            | Self::Record(_)
            | Self::Runs { .. }
            | Self::Admits { .. }
            | Self::Started(_)
            | Self::Deviates
            | Self::Repeats
            | Self::Exited { .. }
            | Self::Killed
            | Self::DiskLost
            | Self::FileFailed
            | Self::KeptStatements(_)
            | Self::Hindered { .. } => None,
        }
    }

    /// The kind of observation: the name of a fact, or a word for what only a simulation shows.
    #[must_use]
    pub fn kind(self) -> &'static str {
        match self {
            Self::Mixed(_) | Self::PadsGuessed(_) | Self::SlotGuessed { .. } => "vector",
            Self::Drawn(_) => "round-key",
            Self::Sealed { .. } => "request",
            Self::Record(_) => "record",
            Self::Gauge { .. } | Self::Scraped(_) => "gauge",
            _ => self.fact().map_or("step", Fact::name),
        }
    }

    /// Whether a process starts, according to the harness or to the process itself.
    #[must_use]
    pub const fn begins(self) -> bool {
        matches!(self, Self::Started(_) | Self::Fact(Fact::Spawning { .. }))
    }

    /// Whether a property receives this observation. Most observations are steps, which few properties need.
    fn is_for(self, follows_steps: bool) -> bool {
        follows_steps
            || matches!(self, Self::Step(Step::Allows(_) | Step::Pending(_) | Step::Installed(..)))
            || !matches!(
                self,
                Self::Step(_) | Self::Traffic(_) | Self::Acknowledges { .. } | Self::Delayed(_)
            )
    }

    /// The header and the entry of a coded envelope that a client's keyring has made.
    fn entry(self) -> Option<(Digest, Entry)> {
        let Self::Step(Step::Took { input: step::Input::Client(input), .. }) = self else { return None };
        match input {
            client::Input::Common(machine::Input::Done(Done::SealedCoded { envelope, entry })) => {
                Some((envelope.header, *entry))
            }
            _ => None,
        }
    }

    /// Whether this marks a gap in the node's facts.
    #[must_use]
    pub const fn is_gap(self) -> bool {
        matches!(self, Self::Fact(Fact::LinesLost { .. }))
    }
}

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the property.
    pub property: &'static str,
    /// What was seen, as a sentence fragment that fits behind "violated: ".
    pub detail: String,
    /// Distinguishes the ways in which the property can fail: its [rule](Property::rule), or else the
    /// [kind](Seen::kind) of observation.
    pub rule: String,
}

/// A property that must hold in every run.
pub trait Property: std::fmt::Debug + Send {
    /// The name by which expectations and canaries refer to it.
    fn name(&self) -> &'static str;

    /// The sentence that a report shows.
    fn sentence(&self) -> &'static str;

    /// Checks the next observation.
    ///
    /// # Errors
    /// A description of the violation, if the observation violates the property.
    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), String>;

    /// Whether it needs [`Seen::Step`], [`Seen::Acknowledges`] and [`Seen::Delayed`].
    fn follows_steps(&self) -> bool {
        false
    }

    /// Whether it can say nothing about an [opaque](Start::is_opaque) process.
    fn needs_internals(&self) -> bool {
        false
    }

    /// Why it has not been able to check anything so far, if that is the case.
    fn cannot_tell(&self) -> Option<&'static str>;

    /// How many cases it has checked so far, such as rounds, votes or partials.
    fn cases(&self) -> u64;

    /// The rule that was violated last, if the property has several.
    fn rule(&self) -> Option<String> {
        None
    }

    /// Drops what it knows of the rounds before the previous call. Only an audit calls this, to bound its memory.
    fn forget(&mut self) {}

    /// How many finalized rounds had an anonymity set of each size, if the property measures that.
    fn crowds(&self) -> Option<&BTreeMap<u64, u64>> {
        None
    }
}

/// Identifies a payload by its hash.
fn hash(payload: &[u8]) -> Digest {
    Digest(*blake3::hash(payload).as_bytes())
}

/// Stands for a longer key in what is remembered of every round. A collision takes about 2^64 keys.
type Fingerprint = [u8; 16];

/// The fingerprint of a key whose parts have fixed lengths.
fn fingerprint(parts: &[&[u8]]) -> Fingerprint {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(part);
    }
    *hasher.finalize().as_bytes().first_chunk().expect("a hash has 32 bytes")
}

/// The position of each message of a record, by the hash of its payload.
fn messages(params: &RoundParams, record: &Record) -> BTreeMap<Digest, u32> {
    let messages = Contents::of(params, record).unwrap_or_default().messages;
    messages.iter().map(|message| (hash(message.payload), message.position)).collect()
}

/// Every property that is always enabled, in the order in which they are checked.
#[must_use]
pub fn all() -> Vec<Box<dyn Property>> {
    vec![
        Box::new(complete_roster::CompleteRoster::default()),
        Box::new(participant_floor::ParticipantFloor::default()),
        Box::new(round_numbers::RoundNumbers::default()),
        Box::new(keystream_once::KeystreamOnce::default()),
        Box::new(chain_of_records::ChainOfRecords::default()),
        Box::new(agreement::Agreement::default()),
        Box::new(validity::Validity::default()),
        Box::new(durability::Durability::default()),
        Box::new(one_leader::OneLeader::default()),
        Box::new(anonymity::Anonymity::default()),
        Box::new(receipts::Receipts::default()),
        Box::new(disclaimers::Disclaimers::default()),
        Box::new(fresh_keys::FreshKeys::default()),
        Box::new(slots::Slots::default()),
        Box::new(votes::Votes::default()),
        Box::new(authenticity::Authenticity::default()),
        Box::new(manners::Manners::default()),
        Box::new(admitted_images::AdmittedImages::default()),
        Box::new(blame::Blame::default()),
        Box::new(participation::Participation::default()),
        Box::new(calm::Calm::default()),
        Box::new(consent::Consent::default()),
        Box::new(gauges::Gauges::default()),
        Box::new(model::Model::default()),
        Box::new(pace::Pace::default()),
        Box::new(links::Links::default()),
        Box::new(reading::Reading::default()),
        Box::new(status::Statuses::default()),
    ]
}

/// The optional properties, which a scenario enables by naming them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Named {
    /// Enables `no-mixed-groups`: no record combines contributions from two groups or logs.
    pub no_mixed_groups: bool,
    /// Enables `never-unblinded`: no aggregate with fewer participants than this is unblinded.
    pub never_unblinded_below: Option<u32>,
}

impl Named {
    /// The enabled properties, in the order in which they are checked.
    #[must_use]
    pub fn properties(self) -> Vec<Box<dyn Property>> {
        let mut properties: Vec<Box<dyn Property>> = Vec::new();
        if let Some(below) = self.never_unblinded_below {
            properties.push(Box::new(never_unblinded::NeverUnblinded::new(below)));
        }
        if self.no_mixed_groups {
            properties.push(Box::new(no_mixed_groups::NoMixedGroups::default()));
        }
        properties
    }
}

/// The [sentence](Property::sentence) of the property with this name, if there is one.
#[must_use]
pub fn sentence(name: &str) -> Option<&'static str> {
    let every = Named { no_mixed_groups: true, never_unblinded_below: Some(0) };
    let mut properties = all().into_iter().chain(every.properties());
    properties.find(|property| property.name() == name).map(|property| property.sentence())
}

/// Runs a set of properties over one stream of observations.
#[derive(Debug)]
pub struct Watch {
    properties: Vec<Box<dyn Property>>,
    /// For each of them, whether it [follows steps](Property::follows_steps).
    follow_steps: Vec<bool>,
    /// The properties that have been switched off.
    waived: BTreeSet<&'static str>,
    named: Named,
}

impl Default for Watch {
    fn default() -> Self {
        Self::new(Named::default())
    }
}

impl Watch {
    /// Watches the properties that are always enabled, and the `named` ones.
    #[must_use]
    pub fn new(named: Named) -> Self {
        let properties: Vec<_> = all().into_iter().chain(named.properties()).collect();
        let follow_steps = properties.iter().map(|property| property.follows_steps()).collect();
        Self { properties, follow_steps, waived: BTreeSet::new(), named }
    }

    /// A fresh instance of the watched property with this name.
    #[must_use]
    pub fn fresh(&self, name: &str) -> Option<Box<dyn Property>> {
        Self::new(self.named).properties.into_iter().find(|property| property.name() == name)
    }

    /// How many cases each property has checked, unless it was waived.
    #[must_use]
    pub fn cases(&self) -> BTreeMap<String, u64> {
        self.properties.iter().map(|property| (property.name().to_owned(), property.cases())).collect()
    }

    /// Passes an observation to every property.
    ///
    /// # Errors
    /// The first violation.
    pub fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), Violation> {
        self.see_excusing(now, subject, seen, &mut |_| false)
    }

    /// Like [`Self::see`], but passes over the violations that `is_excused` accepts. Their property stays on.
    ///
    /// # Errors
    /// The first other violation.
    pub fn see_excusing(
        &mut self,
        now: Time,
        subject: &Subject,
        seen: Seen<'_>,
        is_excused: &mut dyn FnMut(&Violation) -> bool,
    ) -> Result<(), Violation> {
        for (property, follows_steps) in self.properties.iter_mut().zip(&self.follow_steps) {
            if seen.is_for(*follows_steps)
                && let Err(detail) = property.see(now, subject, seen)
            {
                let rule = property.rule().unwrap_or_else(|| seen.kind().to_owned());
                let violation = Violation { property: property.name(), detail, rule };
                if !is_excused(&violation) {
                    return Err(violation);
                }
            }
        }
        Ok(())
    }

    /// The properties that say nothing about an [opaque](Start::is_opaque) process, and those that skip some of their rules.
    #[must_use]
    pub fn limited_by_opacity(&self) -> [BTreeSet<String>; 2] {
        let limited = self.properties.iter().filter(|it| it.needs_internals() || it.follows_steps());
        let (wholly, partly): (Vec<_>, Vec<_>) = limited.partition(|it| it.needs_internals());
        [wholly, partly].map(|properties| properties.iter().map(|it| it.name().to_owned()).collect())
    }

    /// Stops checking a property, because the scenario opts out of it or has a Byzantine node against which it is not
    /// guaranteed.
    pub fn waive(&mut self, name: &str) {
        if let Some(place) = self.properties.iter().position(|property| property.name() == name) {
            self.follow_steps.remove(place);
            self.waived.insert(self.properties.remove(place).name());
        }
    }

    /// Why a property has not been able to check anything so far, if that is the case.
    #[must_use]
    pub fn cannot_tell(&self, name: &str) -> Option<&'static str> {
        if self.waived.contains(name) {
            return Some("it is not checked in this run");
        }
        self.properties.iter().find(|property| property.name() == name)?.cannot_tell()
    }

    /// How many finalized rounds had an anonymity set of each size.
    #[must_use]
    pub fn crowds(&self) -> BTreeMap<u64, u64> {
        self.properties.iter().find_map(|property| property.crowds()).cloned().unwrap_or_default()
    }
}
