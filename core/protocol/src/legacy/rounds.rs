//! Rebuilds the records of format 1 from log entries.
//!
//! This does not repeat the checks of headers and aggregates. Servers signed partials only for an aggregate that the
//! committee had accepted, so a full set of valid partials identifies both.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::StoredRecord;
use super::format::{Applied, Command, Header, Partial, Record, State};
use crate::layout::fold::xor_into;
use crate::types::id::{Digest, PeerId};

#[derive(Debug, Default)]
pub(super) struct Rounds {
    /// Unfinished rounds, by the digest of their header.
    open: BTreeMap<Digest, Open>,
    /// Each record, and whether it is certain that the committee finalized it.
    records: Vec<(StoredRecord, bool)>,
}

#[derive(Debug)]
struct Open {
    header: Header,
    /// The proposed aggregates, each with the servers whose partial is included.
    aggregates: Vec<(Applied, BTreeSet<PeerId>)>,
    /// No command since the header could have abandoned the round.
    uninterrupted: bool,
}

impl Rounds {
    pub(super) fn of(state: State) -> Self {
        let open = state.open.map(|open| {
            let aggregates = open.aggregate.map(|applied| (applied, open.partials)).into_iter().collect();
            (open.digest, Open { header: open.header, aggregates, uninterrupted: true })
        });
        let records = state.records.into_iter().map(|(record, digest, signatures)| {
            (StoredRecord { record, digest, signers: signatures.into_keys().collect() }, true)
        });
        Self { open: open.into_iter().collect(), records: records.collect() }
    }

    /// An interrupted round counts only if a server has signed its record.
    pub(super) fn into_records(self) -> Vec<StoredRecord> {
        self.records.into_iter().filter(|(_, certain)| *certain).map(|(stored, _)| stored).collect()
    }

    pub(super) fn apply(&mut self, command: Command) {
        match command {
            Command::OpenRound(header) => {
                self.interrupt();
                let digest = header.digest();
                let open = Open { header, aggregates: Vec::new(), uninterrupted: true };
                self.open.entry(digest).or_insert(open);
            }
            Command::SubmitAggregate(aggregate) => {
                let Some(open) = self.open.get_mut(&aggregate.header) else { return };
                let digest = aggregate.digest();
                if open.aggregates.iter().all(|(known, _)| known.digest != digest) {
                    let applied =
                        Applied { digest, participants: aggregate.participants, body: aggregate.body };
                    open.aggregates.push((applied, BTreeSet::new()));
                }
            }
            Command::SubmitPartial(partial) => self.add_partial(&partial),
            Command::SignRecord(signature) => {
                let found = self.records.iter_mut().rfind(|(stored, _)| stored.digest == signature.record);
                if let Some((stored, certain)) = found
                    && stored.record.servers.contains(&signature.server)
                    && signature.is_signed()
                {
                    stored.signers.insert(signature.server);
                    *certain = true;
                }
            }
            Command::RegisterServer { .. } | Command::DepartServer(_) | Command::TestifyDead(_) => {
                self.interrupt();
            }
            Command::StartLog { .. }
            | Command::SignHeader(_)
            | Command::RetireServer(_)
            | Command::ApproveAggregator(_)
            | Command::ChangeClients(_)
            | Command::RefuseClient(_) => {}
        }
    }

    fn interrupt(&mut self) {
        for open in self.open.values_mut() {
            open.uninterrupted = false;
        }
    }

    fn add_partial(&mut self, partial: &Partial) {
        let Some(open) = self.open.get_mut(&partial.header) else { return };
        let servers: Vec<PeerId> = open.header.servers.iter().map(|(peer, ..)| *peer).collect();
        let found = open.aggregates.iter_mut().find(|(applied, _)| applied.digest == partial.aggregate);
        let Some((applied, included)) = found else { return };
        let fits = servers.contains(&partial.server) && partial.body.len() == applied.body.len();
        if !fits || !partial.is_signed() || !included.insert(partial.server) {
            return;
        }
        xor_into(&mut applied.body, &partial.body);
        if included.len() < servers.len() {
            return;
        }
        let round = open.header.round;
        let record = Record {
            log: open.header.log,
            round,
            header: partial.header,
            participants: applied.participants.clone(),
            servers,
            broadcast: applied.body.clone(),
            previous: open.header.previous.record,
        };
        let stored = StoredRecord { digest: record.digest(), record, signers: BTreeSet::new() };
        self.records.push((stored, open.uninterrupted));
        self.open.retain(|_, open| open.header.round > round);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::super::format::decode;
    use super::*;
    use crate::crypto::key::{Identity, NodeSecret};
    use crate::types::id::{LogId, Round};

    const LOG: LogId = LogId([1; 32]);
    const ROUND: Round = Round(7);

    fn identity(byte: u8) -> Identity {
        Identity::from_secret(&NodeSecret::from_bytes([byte; 32]))
    }

    /// The types of format 1 can only be decoded.
    fn from_fields<T: serde::de::DeserializeOwned>(fields: &impl serde::Serialize) -> T {
        decode(&postcard::to_vec(fields).expect("it is plain data")).expect("the fields fit")
    }

    fn signature(record: Digest, server: PeerId, key: &Identity) -> Command {
        let mut hasher = blake3::Hasher::new_derive_key("zipnet v1 record signature");
        hasher.update(&LOG.0).update(&ROUND.0.to_le_bytes()).update(&record.0).update(&server.0);
        let signature = key.sign(&Digest(hasher.finalize().into()));
        Command::SignRecord(from_fields(&(LOG, ROUND, record, server, signature)))
    }

    #[test]
    fn an_interrupted_round_counts_once_a_server_of_its_roster_has_signed_it() {
        let server = identity(1);
        let stranger = identity(2);
        let record = Record {
            log: LOG,
            round: ROUND,
            header: Digest::default(),
            participants: from_fields(&(2_u32, vec![3_u8])),
            servers: vec![server.peer()],
            broadcast: vec![0; 8],
            previous: Digest::default(),
        };
        let stored = StoredRecord { digest: record.digest(), record, signers: BTreeSet::new() };
        let records_after = |named: &Identity, key: &Identity| {
            let mut rounds = Rounds { open: BTreeMap::new(), records: vec![(stored.clone(), false)] };
            rounds.apply(signature(stored.digest, named.peer(), key));
            rounds.into_records()
        };

        assert_eq!(records_after(&stranger, &stranger), []);
        assert_eq!(records_after(&server, &stranger), []);
        let signed = StoredRecord { signers: BTreeSet::from([server.peer()]), ..stored.clone() };
        assert_eq!(records_after(&server, &server), [signed]);
    }
}
