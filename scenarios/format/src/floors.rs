//! The floors that a scenario states for a descriptor.

use zipnet_core::wire::SERVERS_MAX;

use crate::body::Body;
use crate::reader::NODES_MAX;
use crate::value::Int;

/// The range of `min_operators`.
pub type MinOperators = Int<1, { SERVERS_MAX as u64 }>;

/// The range of `min_servers`.
pub type MinServers = Int<0, { SERVERS_MAX as u64 }>;

/// The range of `min_participants`.
pub type MinParticipants = Int<1, { NODES_MAX as u64 }>;

/// The floors of a descriptor. `None` stands for the default of the hardened configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Floors {
    /// How many operators must not have resigned.
    pub operators: Option<MinOperators>,
    /// The smallest roster. With 0, the descriptor has no such floor.
    pub servers: Option<MinServers>,
    /// How many participants a round must guarantee before clients publish in it.
    pub participants: Option<MinParticipants>,
}

impl Floors {
    /// These floors, with those of `other` in place of the omitted ones.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            operators: self.operators.or(other.operators),
            servers: self.servers.or(other.servers),
            participants: self.participants.or(other.participants),
        }
    }

    /// Reads them from `[hardened]`. `None` after an error.
    pub(crate) fn read(body: &mut Body<'_, '_, '_>) -> Option<Self> {
        let operators = body.take("min_operators", None);
        let servers = body.take("min_servers", None);
        let participants = body.take("min_participants", None);
        Some(Self { operators: operators?, servers: servers?, participants: participants? })
    }
}
