//! Encodes and signs commands and snapshots as release d345382 did.
//!
//! Postcard encodes a struct like the tuple of its fields, and a map like a list of pairs.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use zipnet_core::checks::Strict;
use zipnet_core::committee::Committee;
use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::crypto::key::Signature;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::wire;
use zipnet_core::wire::message::{Bundle, Command, Floors, Header, Record, RecordSignature};
use zipnet_sim_world::util::identity_of;

/// An empty list or map, or an absent value. It stands for the parts of a snapshot that a migration skips.
const EMPTY: u8 = 0;

/// Translates one server's state, in the order of its log.
pub(super) struct Encoder<'a> {
    secrets: &'a BTreeMap<PeerId, String>,
    /// The digest in format 1 of each header, aggregate and record, by its current digest.
    digests: BTreeMap<Digest, Digest>,
    /// The digest and the signers of each signed record.
    signed: BTreeMap<Round, (Digest, BTreeSet<PeerId>)>,
}

impl<'a> Encoder<'a> {
    pub(super) const fn new(secrets: &'a BTreeMap<PeerId, String>) -> Self {
        Self { secrets, digests: BTreeMap::new(), signed: BTreeMap::new() }
    }

    /// What a migration must find, oldest first.
    pub(super) fn signed_records(self) -> impl Iterator<Item = (Digest, BTreeSet<PeerId>)> {
        self.signed.into_values()
    }

    /// The state without its clients and its open round.
    pub(super) fn snapshot(&mut self, state: &Committee<Strict>) -> Vec<u8> {
        let mut records = Vec::new();
        for signed in state.records() {
            let Record { log, round, header, participants, servers, broadcast, previous, .. } =
                &*signed.record;
            self.digests.insert(signed.digest, signed.digest);
            let signatures = signed.signatures();
            let signatures = signatures.iter().filter_map(|it| Some((it.server, self.record_signature(it)?)));
            let record = (log, round, header, whole(participants), servers, broadcast, previous);
            records.push((record, signed.digest, Vec::from_iter(signatures)));
        }
        let servers = state.servers().iter().map(|(peer, it)| {
            (peer, self.bundle(&it.bundle), it.counter, it.standing, &it.testimonies, it.refusal_counter)
        });
        let candidates = self.secrets.keys().filter_map(|peer| state.candidate(peer)).map(|bundle| {
            let approvals = state.voters().iter().filter(|server| state.approves(server, bundle));
            (bundle.peer, self.bundle(bundle), Vec::from_iter(approvals))
        });
        let members =
            (state.log(), state.voters(), Vec::from_iter(servers), state.retired(), state.farewells());
        let aggregators = (state.aggregator().map(|it| self.bundle(it)), EMPTY, Vec::from_iter(candidates));
        let clients = (state.clients().version(), state.clients().counter(), [EMPTY; 3]);
        encode(&(members, aggregators, clients, state.opened(), EMPTY, state.previous(), records))
    }

    /// A command that has led to `state`. `None` if it belongs to the snapshot's open round.
    pub(super) fn command(&mut self, command: &Command, state: &Committee<Strict>) -> Option<Vec<u8>> {
        let current = wire::encode_command(command);
        let (version_and_kind, unchanged) = current.split_at(2);
        let fields = match command {
            Command::OpenRound(header) => self.header(header),
            Command::SignHeader(it) => encode(&(
                it.log,
                it.round,
                self.old(&it.header)?,
                it.server,
                whole(&it.refused),
                it.signature,
            )),
            Command::SubmitAggregate(it) => {
                let header = self.old(&it.header)?;
                let mut fields = of_round(Context::Aggregate, it.log, it.round, header);
                self.digests.insert(it.digest(), fields.bitmap(&it.participants).vector(&it.body).digest());
                encode(&(it.log, it.round, header, whole(&it.participants), &it.body, it.signature))
            }
            Command::SubmitPartial(it) => {
                let (header, aggregate) = (self.old(&it.header)?, self.old(&it.aggregate)?);
                if let Some(made) = state.records().back().filter(|made| made.record.header == it.header) {
                    self.digests.insert(made.digest, record_digest(&made.record, header));
                }
                let mut fields = of_round(Context::Partial, it.log, it.round, header);
                let digest = fields.bytes(&aggregate.0).bytes(&it.server.0).vector(&it.body).digest();
                encode(&(
                    it.log,
                    it.round,
                    header,
                    aggregate,
                    it.server,
                    &it.body,
                    self.sign(&it.server, digest),
                ))
            }
            Command::SignRecord(it) => encode(&self.record_signature(it)?),
            Command::RegisterServer { bundle, announcement } => encode(&(self.bundle(bundle), announcement)),
            Command::ApproveAggregator(it) => {
                let mut fields = Fields::new(Context::Approval);
                fields.bytes(&it.log.0).bytes(&bundle_digest(&it.bundle).0).bytes(&it.server.0);
                encode(&(it.log, self.bundle(&it.bundle), it.server, self.sign(&it.server, fields.digest())))
            }
            Command::ChangeClients(it) => {
                let register = Vec::from_iter(it.register.iter().map(|bundle| self.bundle(bundle)));
                encode(&(it.log, it.counter, register, &it.expire, it.signature))
            }
            Command::StartLog { .. }
            | Command::DepartServer(_)
            | Command::RetireServer(_)
            | Command::TestifyDead(_)
            | Command::RefuseClient(_) => unchanged.to_vec(),
        };
        Some([version_and_kind, &fields].concat())
    }

    fn header(&mut self, header: &Header) -> Vec<u8> {
        let Header { log, round, nonce, group, params, previous, clients, min_participants, .. } = header;
        let servers = Vec::from_iter(header.servers.iter().map(|it| (it.peer, it.epoch, it.round_key)));
        let mut fields = of_round(Context::Header, *log, *round, Digest(*nonce));
        fields.bytes(&group.0).params(params);
        fields.u64(previous.round.0).bytes(&previous.record.0).bytes(&previous.state.0).count(servers.len());
        for (peer, epoch, key) in &servers {
            fields.bytes(&peer.0).u64(epoch.0).bytes(&key.0);
        }
        fields.u64(clients.version.0).u32(clients.count).bytes(&clients.root.0).u32(*min_participants);
        self.digests.insert(header.digest(), fields.digest());
        encode(&(log, round, nonce, group, params, previous, servers, clients, min_participants))
    }

    fn record_signature(&mut self, signature: &RecordSignature) -> Option<impl Serialize + use<>> {
        let (RecordSignature { log, round, server, .. }, record) = (*signature, self.old(&signature.record)?);
        self.signed.entry(round).or_insert((record, BTreeSet::new())).1.insert(server);
        let signed = [&log.0[..], &round.0.to_le_bytes(), &record.0, &server.0].concat();
        let digest = Digest(blake3::derive_key("zipnet v1 record signature", &signed));
        Some((log, round, record, server, self.sign(&server, digest)))
    }

    fn bundle(&self, it: &Bundle) -> impl Serialize + use<> {
        (
            it.peer,
            it.role,
            it.instance,
            it.epoch,
            it.round_key,
            it.floors,
            self.sign(&it.peer, bundle_digest(it)),
        )
    }

    fn old(&self, current: &Digest) -> Option<Digest> {
        self.digests.get(current).copied()
    }

    /// An identity that an adversary has invented gets an invalid signature.
    pub(super) fn sign(&self, peer: &PeerId, digest: Digest) -> Signature {
        self.secrets.get(peer).map(|secret| identity_of(secret).sign(&digest)).unwrap_or_default()
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("every list has a known length")
}

/// A bitmap with its trailing zero bytes.
fn whole(bitmap: &Bitmap) -> (u32, Vec<u8>) {
    (bitmap.len(), [bitmap.as_bytes(), &vec![0; bitmap.omitted()]].concat())
}

fn of_round(context: Context, log: LogId, round: Round, digest: Digest) -> Fields {
    let mut fields = Fields::new(context);
    fields.bytes(&log.0).u64(round.0).bytes(&digest.0);
    fields
}

fn record_digest(record: &Record, header: Digest) -> Digest {
    let mut fields = of_round(Context::Record, record.log, record.round, header);
    fields.bitmap(&record.participants).count(record.servers.len());
    for server in &record.servers {
        fields.bytes(&server.0);
    }
    fields.vector(&record.broadcast).bytes(&record.previous.0).digest()
}

fn bundle_digest(bundle: &Bundle) -> Digest {
    let mut fields = Fields::new(Context::Bundle);
    fields.bytes(&bundle.peer.0).byte(bundle.role.code()).bytes(&bundle.instance.0);
    fields.u64(bundle.epoch.0).bytes(&bundle.round_key.0);
    match bundle.floors {
        None => fields.byte(0),
        Some(Floors { participants, servers: None }) => fields.byte(1).u32(participants),
        Some(Floors { participants, servers: Some(servers) }) => {
            fields.byte(2).u32(participants).u32(servers)
        }
    }
    .digest()
}
