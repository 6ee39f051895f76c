//! Predicates on signed messages that the models share: live headers, delegations, disclaimers and record signatures.

use std::collections::BTreeSet;

use zipnet_core::crypto::tree::Tree;
use zipnet_core::signatures::delegation::Delegation;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::wire::broadcast;
use zipnet_core::wire::message::{
    AnnouncedState, Announcement, Disclaimer, Header, LiveHeader, Message, Record, RecordSignature,
};

use super::signatures::{is_record_signed, is_signed, is_signed_by};
use crate::digests::{Fingerprint, fingerprint};

pub(super) const fn are_most(some: usize, all: usize) -> bool {
    2 * some > all
}

/// The most clients that one server may refuse in a registry of this size.
pub(super) fn refused_max(clients: u32) -> usize {
    (clients as usize / 4).max(16)
}

pub(super) fn roster(header: &Header) -> Vec<PeerId> {
    header.servers.iter().map(|server| server.peer).collect()
}

/// Whether the list is non-empty and strictly ascending.
pub(super) fn is_roster(servers: &[PeerId]) -> bool {
    !servers.is_empty() && servers.is_sorted_by(|one, next| one < next)
}

/// Whether the whole roster has signed the header, which has this digest.
pub(super) fn is_live(LiveHeader { header, signatures }: &LiveHeader, digest: Digest) -> bool {
    is_roster(&roster(header))
        && signatures.iter().map(|one| one.server).eq(roster(header))
        && signatures.iter().all(|one| {
            (one.log, one.round, one.header, one.refused.len())
                == (header.log, header.round, digest, header.clients.count)
                && one.refused.iter_ones().count() <= refused_max(header.clients.count)
                && is_signed(one)
        })
}

pub(super) fn is_farewell(said: &Announcement) -> bool {
    said.standing == AnnouncedState::Leaving && is_signed(said)
}

/// Whether the header's aggregator has signed that this relay may collect its envelopes.
pub(super) fn delegates(delegation: &Delegation, relay: &PeerId, header: &Header) -> bool {
    let Delegation { log, aggregator, first, last, .. } = *delegation;
    (log, aggregator) == (header.log, header.aggregator)
        && (first..=last).contains(&header.round)
        && is_delegation(delegation, relay)
}

/// Whether the named aggregator has signed the delegation for this relay, and for at most 64 rounds.
pub(super) fn is_delegation(delegation: &Delegation, relay: &PeerId) -> bool {
    let Delegation { aggregator, first, last, .. } = *delegation;
    delegation.relay == *relay
        && first <= last
        && last.0 - first.0 < 64
        && is_signed_by(delegation, &aggregator)
}

/// Whether the whole roster of a header disclaims it.
pub(super) fn disclaim(disclaimers: &[Disclaimer], header: &Header, digest: Digest) -> bool {
    disclaimers.iter().map(|one| one.server).eq(roster(header))
        && disclaimers.iter().all(|one| {
            (one.log, one.round, one.header) == (header.log, header.round, digest) && is_signed(one)
        })
}

/// Whether a record is consistent with a header.
pub(super) fn fits(record: &Record, header: &Header, digest: Digest) -> bool {
    (record.log, record.round, record.header, record.previous)
        == (header.log, header.round, digest, header.previous.record)
        && record.servers == roster(header)
        && record.participants.len() == header.clients.count
        && broadcast::fits(&header.params, &record.broadcast)
}

/// Whether a repeat differs from its first header only in the fields that change with every round.
pub(super) fn has_same_parties(repeat: &Header, first: &Header) -> bool {
    let Header { round, nonce, previous, .. } = *first;
    Header { round, nonce, previous, repeat: None, ..repeat.clone() } == *first
}

/// The servers of a record that have a valid signature of it in `signatures`.
pub(super) fn signers(signatures: &[RecordSignature], record: &Record, digest: Digest) -> BTreeSet<PeerId> {
    let counts = |one: &&RecordSignature| {
        (one.log, one.round, one.record, one.messages) == (record.log, record.round, digest, record.messages)
            && record.servers.contains(&one.server)
            && is_record_signed(one)
    };
    signatures.iter().filter(counts).map(|one| one.server).collect()
}

/// The record signatures that a message carries.
pub(super) fn signatures(message: &Message) -> &[RecordSignature] {
    match message {
        Message::Record { signatures, .. } | Message::RecordSigned { signatures } => signatures,
        _ => &[],
    }
}

/// Identifies a signer and everything that its record signature says.
fn statement(server: &PeerId, log: LogId, round: Round, record: Digest, messages: Tree) -> Fingerprint {
    let (round, size) = (round.0.to_le_bytes(), messages.size.to_le_bytes());
    fingerprint(&[&server.0, &log.0, &round, &record.0, &size, &messages.root.0])
}

/// The [`statement`]s of the valid record signatures that a node has received.
#[derive(Debug, Default)]
pub(super) struct Shown(BTreeSet<Fingerprint>);

impl Shown {
    pub(super) fn add(&mut self, message: &Message) {
        for one in signatures(message) {
            let said = statement(&one.server, one.log, one.round, one.record, one.messages);
            if !self.0.contains(&said) && is_record_signed(one) {
                self.0.insert(said);
            }
        }
    }

    /// Whether the signatures suffice: all of the roster for a confirmed record, and a majority for a provisional one.
    pub(super) fn suffice(&self, record: &Record, digest: Digest, confirmed: bool) -> bool {
        let has_signed = |server: &&PeerId| {
            self.0.contains(&statement(server, record.log, record.round, digest, record.messages))
        };
        let signed = record.servers.iter().filter(has_signed).collect::<BTreeSet<_>>().len();
        are_most(signed, record.servers.len()) && (!confirmed || signed == record.servers.len())
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::{Identity, NodeSecret, Signature};

    use super::*;

    #[test]
    fn only_a_valid_signature_of_the_very_record_counts() {
        let [server, stranger] =
            [1, 2].map(|byte| Identity::from_secret(&NodeSecret::from_bytes([byte; 32])));
        let record = Record { servers: vec![server.peer()], ..crate::sample::record(1, Digest::default()).0 };
        let (Record { log, round, messages, .. }, digest) = (record.clone(), record.digest());
        let unsigned = RecordSignature {
            log,
            round,
            record: digest,
            messages,
            server: server.peer(),
            signature: Signature([0; 64]),
        };
        let sign = |by: &Identity, one: RecordSignature| RecordSignature {
            signature: one.checkpoint().sign(by),
            ..one
        };
        let wrong = vec![
            unsigned,
            sign(&stranger, unsigned),
            sign(&stranger, RecordSignature { server: stranger.peer(), ..unsigned }),
            sign(&server, RecordSignature { log: LogId([99; 32]), ..unsigned }),
            sign(&server, RecordSignature { round: Round(2), ..unsigned }),
            sign(&server, RecordSignature { record: Digest([99; 32]), ..unsigned }),
            sign(&server, RecordSignature { messages: Tree { size: 99, ..messages }, ..unsigned }),
            sign(
                &server,
                RecordSignature { messages: Tree { root: Digest([99; 32]), ..messages }, ..unsigned },
            ),
        ];
        let mut shown = Shown::default();
        shown.add(&Message::RecordSigned { signatures: wrong });
        assert!(!shown.suffice(&record, digest, false));
        shown.add(&Message::RecordSigned { signatures: vec![sign(&server, unsigned)] });
        assert!(shown.suffice(&record, digest, true));
    }
}
