//! Checks that an operator's own key decides whether clients pin its servers.
//!
//! The first operator assembles the descriptor, and could name the others' servers with keys of its own. The fingerprint
//! does not reveal that, but the signed request in each operator's folder does.

use std::collections::BTreeSet;

use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::PeerId;

use super::risk::Risk;
use crate::deployment::rules::description::Description;

/// What a folder knows about its operator.
#[derive(Default)]
pub(crate) struct Ownership {
    /// The operator's keys, if they are known. They include those of `signed`.
    pub(crate) keys: BTreeSet<PeerId>,
    /// The signed requests. That of a removed server still identifies the operator's key.
    pub(crate) signed: Vec<Statement>,
    /// The requested servers that are not removed.
    pub(crate) servers: BTreeSet<PeerId>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Violation {
    #[error("your key {} is not an operator in the descriptor", .key.short())]
    MissingKey { key: PeerId },
    #[error("the descriptor has another statement of your key {} in place of your request", .key.short())]
    OtherStatement { key: PeerId },
    #[error("your server {} is named by the key {}, and not by yours", .server.short(), .key.short())]
    ForeignKey { server: PeerId, key: PeerId },
}

impl Ownership {
    /// Passes if no key is known. A server that no key names is about to join or to leave.
    pub(crate) fn verify(&self, published: &Operators, planned: &Operators) -> Result<(), Violation> {
        for key in &self.keys {
            let newest = &planned.get(key).ok_or(Violation::MissingKey { key: *key })?.declares;
            let is_displaced = |Statement { operator, declares, .. }: &Statement| {
                operator == key
                    && newest.sequence <= declares.sequence
                    && newest.servers.is_disjoint(&declares.servers)
            };
            if self.signed.iter().any(is_displaced) {
                return Err(Violation::OtherStatement { key: *key });
            }
        }
        for operators in [published, planned] {
            for (server, key) in self.foreign_claims(operators) {
                if !self.names(published, server) && !self.names(operators, server) {
                    return Err(Violation::ForeignKey { server, key });
                }
            }
        }
        Ok(())
    }

    /// The claims of other keys to these servers, except those that were accepted `before`.
    pub(crate) fn risks(&self, before: Option<&Description>, after: &Description) -> Vec<Risk> {
        let known = before.map(|before| self.foreign_claims(&before.planned)).unwrap_or_default();
        let new = self.foreign_claims(&after.planned).into_iter().filter(|claim| !known.contains(claim));
        new.map(|(server, key)| Risk::ForeignClaim { server: after.name(server), key }).collect()
    }

    /// Each pair of one of these servers and another operator's key that names it. There is none unless a key is known.
    pub(crate) fn foreign_claims(&self, operators: &Operators) -> Vec<(PeerId, PeerId)> {
        let others =
            operators.held().filter(|other| !self.keys.is_empty() && !self.keys.contains(&other.operator));
        others
            .flat_map(|other| other.declares.servers.iter().map(|server| (*server, other.operator)))
            .filter(|(server, _)| self.servers.contains(server))
            .collect()
    }

    fn names(&self, operators: &Operators, server: PeerId) -> bool {
        self.keys.iter().any(|key| operators.servers_of(key).contains(&server))
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;
    use zipnet_core::signatures::descriptor::Declaration;
    use zipnet_core::types::instance::Instance;

    use super::*;
    use crate::secret::identity;

    #[test]
    fn only_the_own_key_may_decide() {
        let (request, founder) = (statement(1, 2, &[1]), statement(2, 1, &[9]));
        let (older, rotated, resigned) = (statement(1, 1, &[5]), statement(1, 3, &[2]), statement(1, 3, &[]));
        let (claim, successor_claim) = (statement(2, 2, &[1, 9]), statement(2, 2, &[2, 9]));
        let (key, substitute) = (request.operator, statement(3, 1, &[1]));
        let foreign =
            |server| Err(Violation::ForeignKey { server: PeerId([server; 32]), key: founder.operator });
        let servers = BTreeSet::from([PeerId([1; 32]), PeerId([2; 32])]);
        let unsigned = Ownership { servers: servers.clone(), ..Ownership::default() };
        let own = Ownership { keys: [key].into(), signed: vec![request.clone()], servers };
        for (published, planned, expected) in [
            ([&request, &founder], None, Ok(())),
            ([&request, &founder], Some([&rotated, &founder]), Ok(())),
            ([&rotated, &founder], None, Ok(())),
            ([&resigned, &founder], None, Ok(())),
            ([&request, &claim], Some([&rotated, &claim]), Ok(())),
            ([&substitute, &founder], None, Err(Violation::MissingKey { key })),
            ([&older, &founder], None, Err(Violation::OtherStatement { key })),
            ([&older, &claim], Some([&request, &claim]), foreign(1)),
            ([&resigned, &claim], None, foreign(1)),
            ([&request, &founder], Some([&request, &successor_claim]), foreign(2)),
        ] {
            let [published, planned] = [published, planned.unwrap_or(published)].map(|pair| {
                let statements = pair.map(Clone::clone).into();
                Operators::new(Instance::new("acme.test").unwrap(), statements, Some(1), &Strict).unwrap()
            });
            assert_eq!(own.verify(&published, &planned), expected);
            assert_eq!(unsigned.verify(&published, &planned), Ok(()));
        }
    }

    fn statement(key: u8, sequence: u64, servers: &[u8]) -> Statement {
        let servers = servers.iter().map(|server| PeerId([*server; 32])).collect();
        Declaration { instance: "acme.test".to_owned(), sequence, servers, ..Declaration::default() }
            .sign(&identity(blake3::hash(&[key]).to_hex().as_str()).unwrap())
    }
}
