//! Why a description cannot be read, edited or merged. Unlike a risk, none of these can be forced.

use zipnet_core::signatures::descriptor::Invalid;
use zipnet_core::types::id::PeerId;
use zipnet_core::wire::SERVERS_MAX;
use zipnet_core::wire::registry::CLIENTS_MAX;
use zipnet_link::config::descriptor::Unreadable;

use super::node::Kind;
use crate::descriptor::adoption;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// `place` is a line, a key or a file.
    #[error("{place}: {reason}")]
    Malformed { place: String, reason: String },
    #[error("{}", .0.join("; "))]
    MalformedSettings(Vec<String>),
    #[error("write each setting on one line")]
    ContinuedSetting,
    #[error("it has format version {0}, which this release cannot read: upgrade zipnet")]
    Version(u32),
    #[error("`{key}` is not a shared setting; expected {}", .known.join(", "))]
    UnknownSetting { key: String, known: Vec<String> },
    #[error("node {} needs a name such as server-1, aggregator-1, standby-1 or relay-1", .0.short())]
    NodeName(PeerId),
    #[error("{0} is listed with two addresses: delete one of its lines")]
    TwoAddresses(String),
    #[error("{} cannot be both {} and {}", .0.short(), .1.name(), .2.name())]
    TwoKinds(PeerId, Kind, Kind),
    #[error("it belongs to the instance {found}, not to {expected}")]
    OtherInstance { found: String, expected: String },
    #[error("there would be {0} servers, but a committee has at most {SERVERS_MAX} servers")]
    TooManyServers(usize),
    #[error("there would be {0} clients, but an instance has at most {CLIENTS_MAX}")]
    TooManyClients(u32),
    #[error("{variable} would be empty: add another {} first", .kind.name())]
    EmptyList { variable: &'static str, kind: Kind },
    #[error("another node has this address: choose another port, or remove that node first")]
    AddressInUse,
    #[error("only a server, an aggregator or a relay has an address")]
    NoAddress,
    #[error("{} is not a member", .0.short())]
    NoMember(PeerId),
    #[error("the key {} is an operator already: request a further server without --key", .0.short())]
    KnownOperator(PeerId),
    #[error("a new operator must name a server, and only ones that the deployment has never had")]
    NoNewServer,
    #[error("statement {sequence} is outdated: the folder has statement {newer} of that operator")]
    OutdatedStatement { sequence: u64, newer: u64 },
    #[error("this key has used its last sequence number")]
    LastSequence,
    #[error(
        "it would replace an edit of {0} in this folder: run zipnet deployment apply without a file first"
    )]
    UnappliedEdit(String),
    #[error(transparent)]
    Operators(#[from] Invalid),
    #[error(transparent)]
    Statement(#[from] adoption::Error),
    #[error(transparent)]
    Descriptor(#[from] Unreadable),
}

impl Error {
    /// Turns a parser's complaint into [`Self::Malformed`].
    pub(crate) fn at<E: ToString>(place: impl Into<String>) -> impl FnOnce(E) -> Self {
        |reason| Self::Malformed { place: place.into(), reason: reason.to_string() }
    }
}
