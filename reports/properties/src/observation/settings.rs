//! The observations of [`Seen::Setting`](super::Seen::Setting).

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::server::MaxAbsent;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_link::config::Config;

/// What a process has started with, or is given while it runs.
#[derive(Clone, Copy, Debug)]
pub enum Setting<'a> {
    /// The settings with which a client has just started.
    Pins {
        /// The servers that must be in every roster.
        pins: &'a BTreeSet<PeerId>,
    },
    /// The descriptor with which a process has just started.
    Descriptor {
        /// The operators' statements in the descriptor.
        operators: &'a Operators,
        /// The servers that the node's own settings pin.
        pins: &'a BTreeSet<PeerId>,
    },
    /// The round timing with which a server has just started, and which it applies as the leader.
    RoundTiming {
        /// The time from one opening to the next.
        period: Duration,
        /// The time from an opening until the round is abandoned.
        deadline: Duration,
    },
    /// The node's `ZIPNET_STRANGERS_MAX` has no room for all nodes of the scenario.
    PeerLimitTooLow,
    /// A process that has just started lets peers read without attestation evidence.
    ExemptsReaders,
    /// The settings with which a process has just started.
    Config(&'a Config),
    /// The image that a process has just started with.
    Image {
        /// The name of the image, or `None` if the process runs no image that it could attest.
        image: Option<&'a str>,
    },
    /// The node was given a release manifest. This describes the newest of all that it has been given.
    Manifest {
        /// The names of the admitted images.
        images: &'a BTreeSet<String>,
        /// Whether clients must attest too.
        clients: bool,
    },
    /// A process starts with these stored statements. A full disk may have kept the last one from saving newer ones.
    StoredStatements(&'a [Statement]),
    /// A server's operator allows only these servers from now on.
    AllowedServers(&'a BTreeSet<PeerId>),
    /// The operator of a running server or aggregator allows only these clients from now on, besides pending ones.
    AllowedClients(&'a BTreeSet<PeerId>),
    /// That operator has also accepted these pending clients. It follows every [`Setting::AllowedClients`].
    AcceptedClients(&'a BTreeSet<PeerId>),
    /// The operator of a running server allows this many absences from now on.
    MaxAbsent(MaxAbsent),
    /// How long the network takes without a fault.
    Network {
        /// The 99th percentile of the latency.
        latency: Duration,
        /// The longest latency, plus the retransmissions that one message in 10^8 exceeds.
        delay_max: Duration,
    },
}
