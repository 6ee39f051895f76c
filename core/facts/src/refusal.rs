//! The reasons for which a node refuses or closes a connection, with their stable names and messages.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::exit::ExitCode;

/// The reason that a node gives when it closes a connection deliberately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Farewell {
    /// The node stops and is expected back.
    Departing,
    /// The node sets its log aside and starts over.
    Yielding,
    /// Another connection of the same two processes is kept.
    Spare,
    /// A newer process of the same identity took over.
    Replaced,
}

/// Why a connection is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    /// The frame could not be read, or was not a hello.
    Malformed,
    /// The peer belongs to another universe.
    Universe,
    /// The peer belongs to another instance.
    Instance,
    /// The peer uses another wire format.
    WireVersion,
    /// The peer has different round parameters.
    Parameters,
    /// The committee machine applies commands differently.
    MachineSignature,
    /// Nodes of these two roles do not connect, or the peer lacks something that its role requires.
    Role,
    /// A server does not know the committee secret.
    GroupProof,
    /// The peer's attestation evidence is missing or was rejected.
    Attestation,
    /// The identity was retired.
    Retired,
    /// Another running node has this identity.
    DuplicateIdentity,
    /// The node has another log of the same committee.
    TwoLogs,
    /// The node has dialed itself.
    Myself,
    /// The operator does not allow this server.
    NotListed,
    /// The connection limit for unregistered peers is reached, or a relay lacks its aggregator.
    Full,
}

impl Farewell {
    /// Every reason, in declaration order.
    pub const ALL: [Self; 4] = [Self::Departing, Self::Yielding, Self::Spare, Self::Replaced];

    /// The stable name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Departing => "departing",
            Self::Yielding => "yielding",
            Self::Spare => "spare",
            Self::Replaced => "replaced",
        }
    }
}

impl Refusal {
    /// Every reason, in declaration order.
    pub const ALL: [Self; 15] = [
        Self::Malformed,
        Self::Universe,
        Self::Instance,
        Self::WireVersion,
        Self::Parameters,
        Self::MachineSignature,
        Self::Role,
        Self::GroupProof,
        Self::Attestation,
        Self::Retired,
        Self::DuplicateIdentity,
        Self::TwoLogs,
        Self::Myself,
        Self::NotListed,
        Self::Full,
    ];

    /// The stable name used in metrics and scenarios.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::Universe => "universe",
            Self::Instance => "instance",
            Self::WireVersion => "wire-version",
            Self::Parameters => "parameters",
            Self::MachineSignature => "machine-signature",
            Self::Role => "role",
            Self::GroupProof => "group-proof",
            Self::Attestation => "attestation",
            Self::Retired => "retired",
            Self::DuplicateIdentity => "duplicate-identity",
            Self::TwoLogs => "two-logs",
            Self::Myself => "myself",
            Self::NotListed => "not-listed",
            Self::Full => "full",
        }
    }

    /// The exit code of the refused node once the committee has decided so, or `None` if the node keeps running.
    #[must_use]
    pub const fn exit_code(self) -> Option<ExitCode> {
        match self {
            Self::WireVersion
            | Self::Parameters
            | Self::MachineSignature
            | Self::GroupProof
            | Self::Retired
            | Self::DuplicateIdentity => Some(ExitCode::Refused),
            // Not fatal: another network, an accident, this node's own decision, or a refusal that ends once the peer
            // changes a list, its manifest or collateral, or has free capacity.
            Self::Malformed
            | Self::Universe
            | Self::Instance
            | Self::Role
            | Self::Attestation
            | Self::TwoLogs
            | Self::Myself
            | Self::NotListed
            | Self::Full => None,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "it does not speak this protocol",
            Self::Universe => "it belongs to another universe: check ZIPNET_UNIVERSE",
            Self::Instance => "it belongs to another instance: check ZIPNET_INSTANCE",
            Self::WireVersion => "it was built with a different wire format: upgrade the whole instance \
                 together",
            Self::Parameters => {
                "it has different round parameters: check ZIPNET_LAYOUT and its sizes, or ZIPNET_DESCRIPTOR"
            }
            Self::MachineSignature => {
                "it was built with a different machine signature: upgrade the whole instance together"
            }
            Self::Role => {
                "these two roles do not connect to each other, or it uses the identity of a server: give \
                 each node its own ZIPNET_SECRET"
            }
            Self::GroupProof => {
                "it does not know the committee secret of this instance: check ZIPNET_COMMITTEE_SECRET, and whether \
                 another operator uses the same instance name"
            }
            Self::Attestation => "its attestation evidence is missing or not accepted",
            Self::Retired => {
                "its identity was retired: give the server a fresh ZIPNET_SECRET and add it again"
            }
            Self::DuplicateIdentity => {
                "another running node has this identity: ZIPNET_SECRET must be unique to each node"
            }
            Self::TwoLogs => "it has a different log for this committee: two servers were each started as \
                 the first server",
            Self::Myself => "it is this node itself",
            Self::NotListed => "it is not listed in ZIPNET_ALLOWED_SERVERS",
            Self::Full => {
                "it is not registered, and the connection limit for unregistered peers is reached, or it has \
                 dialed a relay that lacks its aggregator: it will try again"
            }
        })
    }
}
