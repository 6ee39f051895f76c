//! Building and validating hellos.

use std::sync::Arc;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::crypto::key::CommitteeSecret;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, StoreId, UniqueId};
use zipnet_facts::Refusal;

use crate::connection::frame::Hello;
use crate::connection::transport::Address;

/// The fixed values that a node sends in its hello and compares with a peer's.
#[derive(Clone, Debug)]
pub struct Own {
    /// This node.
    pub peer: PeerId,
    /// Its role.
    pub role: Role,
    /// Its instance.
    pub instance: UniqueId,
    /// Its universe.
    pub universe: UniqueId,
    /// The version of its message encoding.
    pub wire_version: u8,
    /// The shape of its rounds.
    pub params: RoundParams,
    /// The digest that distinguishes its committee machine.
    pub machine_signature: Digest,
    /// Servers only.
    pub committee_secret: Option<Arc<CommitteeSecret>>,
    /// Drawn at process start.
    pub incarnation: [u8; 16],
    /// Proves which earlier processes this one succeeds.
    pub succession: Digest,
}

/// The part of a hello that changes while a node runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Present {
    /// The log of this node, if it has one.
    pub log: Option<LogId>,
    /// Whether that log holds a finalized round.
    pub has_records: bool,
    /// Whether this node yields to no other log.
    pub steadfast: bool,
    /// The id of a server's store.
    pub store: Option<StoreId>,
    /// Where this node can be dialled.
    pub address: Option<Address>,
}

impl Own {
    /// Builds the hello for the connection with `peer` that has this exporter.
    #[must_use]
    pub fn hello(&self, exporter: &[u8; 32], peer: &PeerId, present: Present) -> Hello {
        let proof = |secret: &Arc<CommitteeSecret>| secret.group_proof(exporter, self.role, &self.peer, peer);
        Hello {
            wire_version: self.wire_version,
            role: self.role,
            instance: self.instance,
            universe: self.universe,
            group_proof: self.committee_secret.as_ref().map(proof),
            params: self.params,
            machine_signature: self.machine_signature,
            log: present.log,
            has_records: present.has_records,
            steadfast: present.steadfast,
            store: present.store,
            address: present.address,
            incarnation: self.incarnation,
            succession: self.succession,
            attestation: None,
        }
    }
}

/// Validates the `hello` that `peer` sent on the connection with this exporter.
///
/// The order is part of the contract: network, compatibility, then proofs. A configuration mistake is therefore reported as
/// such, although it also breaks every proof. [`crate::connection::admit`] checks retired identities, duplicates and conflicting logs
/// afterwards.
///
/// # Errors
/// The first reason that applies.
pub fn judge_hello(
    own: &Own,
    hello: &Hello,
    exporter: &[u8; 32],
    peer: &PeerId,
    checks: &impl Checks,
) -> Result<(), Refusal> {
    if *peer == own.peer {
        let myself = hello.incarnation == own.incarnation;
        return Err(if myself { Refusal::Myself } else { Refusal::DuplicateIdentity });
    }
    if hello.universe != own.universe {
        return Err(Refusal::Universe);
    }
    if hello.instance != own.instance {
        return Err(Refusal::Instance);
    }
    if checks.enforce(Check::Compatibility) {
        if hello.wire_version != own.wire_version {
            return Err(Refusal::WireVersion);
        }
        if hello.params != own.params {
            return Err(Refusal::Parameters);
        }
        if hello.machine_signature != own.machine_signature {
            return Err(Refusal::MachineSignature);
        }
    }
    let meaningful = match (own.role, hello.role) {
        (Role::Client, Role::Client) => false,
        (Role::Server | Role::Aggregator, _) | (_, Role::Server | Role::Aggregator) => true,
    };
    let complete = match hello.role {
        Role::Server => hello.store.is_some(),
        Role::Aggregator | Role::Client => true,
    };
    if !meaningful || !complete {
        return Err(Refusal::Role);
    }
    if !fits_role(hello) && checks.enforce(Check::ServersHaveLogs) {
        return Err(Refusal::Malformed);
    }
    // Clients and the aggregator lack the secret and cannot verify the proof. They learn the servers from headers that all
    // servers signed.
    if hello.role == Role::Server
        && let Some(secret) = &own.committee_secret
        && checks.enforce(Check::GroupProof)
    {
        let proven = hello
            .group_proof
            .is_some_and(|proof| secret.check_group_proof(exporter, hello.role, peer, &own.peer, &proof));
        if !proven {
            return Err(Refusal::GroupProof);
        }
    }
    Ok(())
}

/// Whether a hello sets only the fields of its role. Only a server has a store, a log and a proof; records require a log; a
/// client has no address.
const fn fits_role(hello: &Hello) -> bool {
    let Hello { log, has_records, steadfast, store, address, group_proof, .. } = hello;
    match hello.role {
        Role::Server => log.is_some() || !*has_records,
        Role::Aggregator | Role::Client => {
            let like_a_server = log.is_some() || *has_records || *steadfast || store.is_some();
            let hidden = matches!(hello.role, Role::Aggregator) || address.is_none();
            !like_a_server && group_proof.is_none() && hidden
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;
    use zipnet_core::layout::coded::Code;

    use super::*;
    use crate::sample::{A, B, EXPORTER, Without, hello, own, present};

    /// Validates B's hello at A, which has the role `me`.
    fn validate(me: Role, hello: &Hello) -> Result<(), Refusal> {
        judge_hello(&own(A, me), hello, &EXPORTER, &B, &Strict)
    }

    #[test]
    fn honest_hellos_are_accepted() {
        for me in [Role::Server, Role::Aggregator, Role::Client] {
            for other in [Role::Server, Role::Aggregator, Role::Client] {
                let result = validate(me, &hello(other));
                let expected =
                    if (me, other) == (Role::Client, Role::Client) { Err(Refusal::Role) } else { Ok(()) };
                assert_eq!(result, expected, "{other:?} says hello to {me:?}");
            }
        }
    }

    #[test]
    fn each_difference_is_refused_by_name() {
        let good = hello(Role::Server);
        let shape = RoundParams::new(32, 256, 16).expect("a valid shape");
        let table = [
            (Hello { universe: UniqueId([9; 32]), ..good.clone() }, Refusal::Universe),
            (Hello { instance: UniqueId([9; 32]), ..good.clone() }, Refusal::Instance),
            (Hello { wire_version: 2, ..good.clone() }, Refusal::WireVersion),
            // Other versions and parameters also change the signature. The refusal names the root cause.
            (
                Hello { wire_version: 2, machine_signature: Digest([9; 32]), ..good.clone() },
                Refusal::WireVersion,
            ),
            (
                Hello {
                    params: shape,
                    machine_signature: Digest([9; 32]),
                    group_proof: None,
                    ..good.clone()
                },
                Refusal::Parameters,
            ),
            (Hello { params: RoundParams::coded(Code::DEFAULT), ..good.clone() }, Refusal::Parameters),
            (Hello { machine_signature: Digest([9; 32]), ..good.clone() }, Refusal::MachineSignature),
            (Hello { store: None, ..good.clone() }, Refusal::Role),
            (Hello { log: None, ..good.clone() }, Refusal::Malformed),
            (Hello { group_proof: None, ..good.clone() }, Refusal::GroupProof),
            (Hello { group_proof: Some([0; 32]), ..good }, Refusal::GroupProof),
        ];
        for (hello, reason) in table {
            assert_eq!(validate(Role::Server, &hello), Err(reason));
        }
    }

    #[test]
    fn only_a_servers_hello_may_describe_a_log() {
        for role in [Role::Client, Role::Aggregator] {
            let good = hello(role);
            let table = [
                Hello { log: Some(LogId([0; 32])), ..good.clone() },
                Hello { log: Some(LogId([0; 32])), has_records: true, ..good.clone() },
                Hello { has_records: true, ..good.clone() },
                Hello { steadfast: true, ..good.clone() },
                Hello { store: Some(StoreId(1)), ..good.clone() },
                Hello { group_proof: Some([0; 32]), ..good.clone() },
            ];
            for me in [Role::Server, Role::Aggregator] {
                assert_eq!(validate(me, &good), Ok(()));
                for hello in table.clone() {
                    assert_eq!(validate(me, &hello), Err(Refusal::Malformed), "{hello:?}");
                }
            }
        }
        let found = Hello { address: Some(Address("10.0.0.9:1".to_owned())), ..hello(Role::Client) };
        assert_eq!(validate(Role::Server, &found), Err(Refusal::Malformed));
    }

    #[test]
    fn proof_is_bound_to_connection_role_and_both_ids() {
        let me = own(A, Role::Server);
        let good = hello(Role::Server);
        let third = PeerId([3; 32]);
        assert_eq!(judge_hello(&me, &good, &[8; 32], &B, &Strict), Err(Refusal::GroupProof), "replayed");
        assert_eq!(judge_hello(&me, &good, &EXPORTER, &third, &Strict), Err(Refusal::GroupProof), "stolen");
        assert_eq!(
            judge_hello(&own(third, Role::Server), &good, &EXPORTER, &B, &Strict),
            Err(Refusal::GroupProof),
            "forwarded"
        );
        let mine = me.hello(&EXPORTER, &B, present(Role::Server));
        assert_eq!(judge_hello(&me, &mine, &EXPORTER, &B, &Strict), Err(Refusal::GroupProof), "reflected");
    }

    #[test]
    fn own_identity_is_told_from_a_second_node_of_it() {
        let me = own(A, Role::Server);
        let mine = me.hello(&EXPORTER, &A, present(Role::Server));
        assert_eq!(judge_hello(&me, &mine, &EXPORTER, &A, &Strict), Err(Refusal::Myself));
        let other = Hello { incarnation: [0; 16], ..mine };
        assert_eq!(judge_hello(&me, &other, &EXPORTER, &A, &Strict), Err(Refusal::DuplicateIdentity));
    }

    #[test]
    fn a_build_without_the_rule_lets_in_whom_it_should_refuse() {
        let me = own(A, Role::Server);
        let unproven = Hello { group_proof: None, ..hello(Role::Server) };
        assert_eq!(judge_hello(&me, &unproven, &EXPORTER, &B, &Without(Check::GroupProof)), Ok(()));
        let old = Hello { wire_version: 9, ..hello(Role::Server) };
        assert_eq!(judge_hello(&me, &old, &EXPORTER, &B, &Without(Check::Compatibility)), Ok(()));
        let claiming = Hello { log: Some(LogId([6; 32])), has_records: true, ..hello(Role::Client) };
        assert_eq!(judge_hello(&me, &claiming, &EXPORTER, &B, &Strict), Err(Refusal::Malformed));
        assert_eq!(judge_hello(&me, &claiming, &EXPORTER, &B, &Without(Check::ServersHaveLogs)), Ok(()));
    }
}
