//! The input of the properties: what was observed, and at which node.

mod reading;

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::checks::Mixed;
use zipnet_core::client;
use zipnet_core::crypto::key::PublicKey;
use zipnet_core::layout::coded::Entry;
use zipnet_core::machine::{self, Done, RequestId};
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::step::{self, Step};
use zipnet_core::types::id::{Digest, GroupId, PeerId, Role, Round};
use zipnet_core::wire::message::Record;
use zipnet_facts::Fact;
use zipnet_link::config::Config;
use zipnet_link::control::Fate;
use zipnet_link::status::View;

pub use self::reading::{Held, MemberList, Read};
use crate::access::Access;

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
    #[doc(alias = "byzantine")]
    pub liar: bool,
}

/// An observation that is passed to the properties.
#[derive(Clone, Copy, Debug)]
#[doc(alias = "Observation")]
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
    /// That attacker has drawn a slot, or a lot in this [section](crate::slots::section).
    SlotGuessed {
        /// The digest of the header.
        header: Digest,
        /// The guessed slot or section.
        slot: u32,
    },
    /// The settings with which a client has just started.
    #[doc(alias = "ClientConfigured")]
    Insists {
        /// The servers that must be in every roster.
        pins: &'a BTreeSet<PeerId>,
    },
    /// The descriptor with which a process has just started.
    Described {
        /// The operators' statements in the descriptor.
        operators: &'a Operators,
        /// The servers that the node's own settings pin.
        pins: &'a BTreeSet<PeerId>,
    },
    /// A reader's application has received or done something.
    Read(&'a Read<'a>),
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
    #[doc(alias = "PeerLimitTooLow")]
    Cramped,
    /// Byzantine nodes have the identity key of this server, which itself stays honest.
    LeaksKey,
    /// The adversary makes the node send the record with this digest.
    ForgesRecord(Digest),
    /// The node has exceeded this peer's limit on bytes per second.
    Throttled(PeerId),
    /// The node passes a protocol message to its transport.
    Transmits {
        /// The receiver.
        to: PeerId,
        /// The message.
        bytes: &'a [u8],
    },
    /// A process that has just started lets peers read without attestation evidence.
    ExemptsReaders,
    /// A publisher gives its client a message.
    Submits {
        /// The message.
        request: RequestId,
        /// How long it may wait.
        within: Option<Duration>,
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
    /// Something that concerns the readers of a private instance.
    Access(Access<'a>),
    /// A step of the node's state machine.
    Step(Step<'a>),
    /// Something passes the node's control channel.
    Traffic(Traffic<'a>),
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
    Stored(&'a Stored),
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
    /// [`Seen::SignaturesDelayed`] says the same in one observation.
    SignsLate,
    /// Like [`Seen::Hindered`], for a fault which only delays the server's signatures of records.
    SignaturesDelayed {
        /// Whether the node itself is free of all faults from here on.
        over: bool,
    },
    /// The [`Seen::Hindered`] that follows begins a fault which only throttles one of the node's routes.
    RouteThrottled {
        /// The bytes per second that pass in each direction.
        bandwidth: u64,
        /// Whether records reach the node with their empty slots.
        has_full_records: bool,
    },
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
    #[doc(alias = "FaultChanged")]
    Hindered {
        /// Whether the node itself is free of faults from here on.
        over: bool,
    },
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

/// What passes the control channel of a node. It is shown once a node of the run forges.
#[derive(Clone, Copy, Debug)]
pub enum Traffic<'a> {
    /// The node sends this frame.
    Sends(&'a [u8]),
    /// The node tells a peer of a peer entry with this sequence number.
    Announces(u64),
    /// A hello arrives.
    Greeted {
        /// Its sender.
        peer: PeerId,
        /// Whether its proof of the committee secret is forged.
        is_forged: bool,
    },
}

/// What a power failure would leave of a server's log. All fields but `term` are entry indexes.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    /// The term of the stored vote.
    pub term: u64,
    /// The stored entries, in ascending order.
    pub entries: Vec<u64>,
    /// The last entry that is marked as purged.
    pub purged: Option<u64>,
    /// The last entry that is marked as committed.
    pub committed: Option<u64>,
    /// The last entry that the snapshot covers.
    pub snapshot: Option<u64>,
}

impl<'a> Seen<'a> {
    /// The reported fact, if any, including one that is replayed from before the process took part.
    #[must_use]
    pub fn fact(self) -> Option<&'a Fact> {
        match self {
            Self::Fact(Fact::ReadAgain { again }) => Some(again),
            Self::Fact(fact) => Some(fact),
            Self::Mixed(_)
            | Self::Access(_)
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
            | Self::RouteThrottled { .. }
            | Self::SignaturesDelayed { .. }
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
            | Self::Transmits { .. }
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

    /// Whether a fault begins or ends at the node. The record of the cluster says what that leaves.
    pub(crate) const fn is_fault_change(self) -> bool {
        matches!(self, Self::Hindered { .. } | Self::SignaturesDelayed { .. })
    }

    /// Whether a property receives this observation. Most observations are steps, which few properties need.
    pub(crate) fn is_for(self, follows_steps: bool) -> bool {
        follows_steps
            || matches!(self, Self::Step(Step::Allows(_) | Step::Pending(_) | Step::Installed(..)))
            || !matches!(
                self,
                Self::Step(_)
                    | Self::Traffic(_)
                    | Self::Transmits { .. }
                    | Self::Acknowledges { .. }
                    | Self::Delayed(_)
            )
    }

    /// The header and the entry of a coded envelope that a client's keyring has made.
    pub(crate) fn entry(self) -> Option<(Digest, Entry)> {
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
