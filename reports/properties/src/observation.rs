//! The input of the properties: what was observed, and at which node.

mod answers;
mod faults;
mod internals;
mod reading;
mod requests;
mod settings;

use core::time::Duration;

use zipnet_core::client;
use zipnet_core::layout::coded::Entry;
use zipnet_core::machine::{self, Done};
use zipnet_core::step::{self, Step};
use zipnet_core::types::id::{Digest, GroupId, PeerId, Role};
use zipnet_facts::Fact;

pub use self::answers::Answer;
pub use self::faults::Fault;
pub use self::internals::{Internal, Stored};
pub use self::reading::{Held, MemberList, Read};
pub use self::requests::Request;
pub use self::settings::Setting;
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
    pub is_byzantine: bool,
}

/// An observation that is passed to the properties.
#[derive(Clone, Copy, Debug)]
pub enum Seen<'a> {
    /// The node reports a fact. This is all that a real process or a journal provides.
    Fact(&'a Fact),
    /// A reader's application has received or done something.
    Read(&'a Read<'a>),
    /// Something that concerns the readers of a private instance.
    Access(Access<'a>),
    /// A step of the node's state machine.
    Step(Step<'a>),
    /// Something passes the node's control channel.
    Traffic(Traffic<'a>),
    /// A process of the node starts. The harness reports this before any fact of that process.
    Started(Start),
    /// The process ended by itself.
    Exited {
        /// Its exit code.
        code: u8,
    },
    /// The process or the whole machine was stopped from outside. Synced data survives.
    Killed,
    /// What a process has started with, or is given while it runs.
    Setting(Setting<'a>),
    /// What an operator or a publisher asks of the node.
    Request(Request<'a>),
    /// What goes wrong at the node, or what the adversary does there.
    Fault(Fault<'a>),
    /// What happens inside the node, and no fact reveals.
    Internal(Internal<'a>),
    /// What the node answers to an operator or a publisher.
    Answer(Answer<'a>),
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

impl<'a> Seen<'a> {
    /// The reported fact, if any, including one that is replayed from before the process took part.
    #[must_use]
    pub fn fact(self) -> Option<&'a Fact> {
        match self {
            Self::Fact(Fact::ReadAgain { again }) => Some(again),
            Self::Fact(fact) => Some(fact),
            _ => None,
        }
    }

    /// The kind of observation: the name of a fact, or a word for what only a simulation shows.
    #[must_use]
    pub fn kind(self) -> &'static str {
        match self {
            Self::Internal(Internal::Mixed(_))
            | Self::Fault(Fault::PadsGuessed(_))
            | Self::Fault(Fault::SlotGuessed { .. }) => "vector",
            Self::Internal(Internal::Drawn(_)) => "round-key",
            Self::Internal(Internal::Sealed { .. }) => "request",
            Self::Internal(Internal::Record(_)) => "record",
            Self::Answer(Answer::Gauge { .. }) | Self::Answer(Answer::Scraped(_)) => "gauge",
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
        matches!(self, Self::Fault(Fault::Changed { .. }) | Self::Fault(Fault::SignaturesDelayed { .. }))
    }

    /// Whether a property receives this observation. Most observations are steps, which few properties need.
    pub(crate) fn is_for(self, follows_steps: bool) -> bool {
        follows_steps
            || matches!(
                self,
                Self::Step(Step::Allows(_) | Step::Pending(_) | Step::AllowsAbsent(_) | Step::Installed(..))
            )
            || !matches!(
                self,
                Self::Step(_)
                    | Self::Traffic(_)
                    | Self::Internal(Internal::Transmits { .. })
                    | Self::Internal(Internal::Acknowledges { .. })
                    | Self::Internal(Internal::Delayed(_))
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
