//! What the tests of the rules share.

use std::sync::Arc;

use zipnet_core::attestation::Clearance;
use zipnet_core::checks::{Check, Checks};
use zipnet_core::id::{Digest, LogId, PeerId, RaftId, Role, StoreId, UniqueId};
use zipnet_core::key::CommitteeSecret;
use zipnet_core::params::RoundParams;

use crate::admit::evidence::Flaw;
use crate::admit::hello::{Own, Present};
use crate::frame::Hello;
use crate::world::Address;

pub(crate) fn peer(number: u8) -> PeerId {
    PeerId([number; 32])
}

pub(crate) fn raft(number: u8, store: u64) -> RaftId {
    RaftId { peer: peer(number), store: StoreId(store) }
}

pub(crate) fn clearance() -> Clearance {
    Clearance {
        release: "v1".to_owned(),
        status: "UpToDate".to_owned(),
        until: 1_800_000_000,
        then: Flaw::Missing.into(),
        early: None,
    }
}

/// Lacks one rule.
#[derive(Clone, Debug)]
pub(crate) struct Without(pub(crate) Check);

impl Checks for Without {
    fn enforce(&self, check: Check) -> bool {
        check != self.0
    }
}

pub(crate) const EXPORTER: [u8; 32] = [7; 32];
pub(crate) const A: PeerId = PeerId([1; 32]);
pub(crate) const B: PeerId = PeerId([2; 32]);

pub(crate) fn own(peer: PeerId, role: Role) -> Own {
    let secret = Arc::new(CommitteeSecret::from_bytes([0x5c; 32]));
    Own {
        peer,
        role,
        instance: UniqueId([3; 32]),
        universe: UniqueId([4; 32]),
        wire_version: 1,
        params: RoundParams::DEFAULT,
        machine_signature: Digest([5; 32]),
        committee_secret: (role == Role::Server).then_some(secret),
        incarnation: [peer.0[0]; 16],
        succession: Digest([peer.0[0]; 32]),
    }
}

pub(crate) fn present(role: Role) -> Present {
    match role {
        Role::Server => Present {
            log: Some(LogId([6; 32])),
            has_records: true,
            steadfast: false,
            store: Some(StoreId(9)),
            address: Some(Address("10.0.0.7:4000".to_owned())),
        },
        Role::Aggregator => {
            Present { address: Some(Address("10.0.0.8:4000".to_owned())), ..Present::default() }
        }
        Role::Client => Present::default(),
    }
}

pub(crate) fn hello(role: Role) -> Hello {
    own(B, role).hello(&EXPORTER, &A, present(role))
}
