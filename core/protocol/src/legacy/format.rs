//! The postcard encodings and digests of format 1. Types that have not changed since are reused.
//!
//! The order of fields and variants is the format. Fields that begin with an underscore are only skipped.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::{PublicKey, Signature, verify};
use crate::layout::params::RoundParams;
use crate::types::bitmap::{Bitmap, PLACES_MAX, index};
use crate::types::id::{
    Counter, Digest, Epoch, GroupId, LogId, PeerId, RegistryVersion, Role, Round, UniqueId,
};
use crate::wire::message::{
    AnnouncedState, Announcement, ClientRefusal, ClientSet, Floors, Previous, Testimony,
};

/// The first byte of every command.
const WIRE_VERSION: u8 = 1;

/// Decodes a value that takes up all of the bytes.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(value)
}

/// A bitmap over the clients of a round. Unlike [`Bitmap`], it keeps its trailing zero bytes.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Participants {
    len: u32,
    #[serde(with = "serde_bytes")]
    bytes: Vec<u8>,
}

impl Participants {
    /// How many bits are set.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.bytes.iter().map(|byte| byte.count_ones()).fold(0, u32::saturating_add)
    }

    fn is_whole(&self) -> bool {
        self.len <= PLACES_MAX && self.bytes.len() == index(self.len.div_ceil(8))
    }

    /// Converts to the current type, which is digested the same way.
    fn bitmap(&self) -> Bitmap {
        let len = self.len.min(PLACES_MAX);
        let is_set =
            |place: &u32| self.bytes.get(index(place / 8)).is_some_and(|byte| byte >> (place % 8) & 1 == 1);
        Bitmap::from_ones(len, (0..len).filter(is_set)).unwrap_or_default()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Bundle {
    pub(super) peer: PeerId,
    pub(super) role: Role,
    instance: UniqueId,
    pub(super) epoch: Epoch,
    round_key: PublicKey,
    floors: Option<Floors>,
    signature: Signature,
}

impl Bundle {
    fn digest(&self) -> Digest {
        let mut fields = Fields::new(Context::Bundle);
        fields.bytes(&self.peer.0).byte(self.role.code()).bytes(&self.instance.0);
        fields.u64(self.epoch.0).bytes(&self.round_key.0);
        match self.floors {
            None => fields.byte(0),
            Some(Floors { participants, servers: None }) => fields.byte(1).u32(participants),
            Some(Floors { participants, servers: Some(servers) }) => {
                fields.byte(2).u32(participants).u32(servers)
            }
        };
        fields.digest()
    }

    pub(super) fn is_valid(&self, role: Role) -> bool {
        self.role == role
            && self.floors.is_some() == (role == Role::Server)
            && self.round_key.is_contributory()
            && verify(&self.peer, &self.digest(), &self.signature)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Header {
    pub(super) log: LogId,
    pub(super) round: Round,
    nonce: [u8; 32],
    group: GroupId,
    params: RoundParams,
    pub(super) previous: Previous,
    pub(super) servers: Vec<(PeerId, Epoch, PublicKey)>,
    clients: ClientSet,
    min_participants: u32,
}

impl Header {
    pub(super) fn digest(&self) -> Digest {
        let Self { log, round, nonce, group, params, previous, servers, clients, min_participants } = self;
        let mut fields = Fields::new(Context::Header);
        fields.bytes(&log.0).u64(round.0).bytes(nonce).bytes(&group.0).params(params);
        fields.u64(previous.round.0).bytes(&previous.record.0).bytes(&previous.state.0);
        fields.count(servers.len());
        for (peer, epoch, round_key) in servers {
            fields.bytes(&peer.0).u64(epoch.0).bytes(&round_key.0);
        }
        fields.u64(clients.version.0).u32(clients.count).bytes(&clients.root.0).u32(*min_participants);
        fields.digest()
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct HeaderSignature {
    log: LogId,
    _round: Round,
    _header: Digest,
    _server: PeerId,
    refused: Participants,
    _signature: Signature,
}

#[derive(Debug, Deserialize)]
pub(super) struct Aggregate {
    log: LogId,
    round: Round,
    pub(super) header: Digest,
    pub(super) participants: Participants,
    #[serde(with = "serde_bytes")]
    pub(super) body: Vec<u8>,
    _signature: Signature,
}

impl Aggregate {
    pub(super) fn digest(&self) -> Digest {
        let mut fields = Fields::new(Context::Aggregate);
        fields.place(&self.log, self.round, &self.header).bitmap(&self.participants.bitmap());
        fields.vector(&self.body).digest()
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Partial {
    log: LogId,
    round: Round,
    pub(super) header: Digest,
    pub(super) aggregate: Digest,
    pub(super) server: PeerId,
    #[serde(with = "serde_bytes")]
    pub(super) body: Vec<u8>,
    signature: Signature,
}

impl Partial {
    pub(super) fn is_signed(&self) -> bool {
        let mut fields = Fields::new(Context::Partial);
        fields.place(&self.log, self.round, &self.header).bytes(&self.aggregate.0).bytes(&self.server.0);
        verify(&self.server, &fields.vector(&self.body).digest(), &self.signature)
    }
}

/// A finalized round in format 1.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Record {
    /// The log.
    pub log: LogId,
    /// The round.
    pub round: Round,
    /// The digest of the header.
    pub header: Digest,
    /// The clients whose envelopes are included.
    pub participants: Participants,
    /// The roster.
    pub servers: Vec<PeerId>,
    /// The slots, which [`crate::layout::slot::read_slots`] reads.
    #[serde(with = "serde_bytes")]
    pub broadcast: Vec<u8>,
    /// The digest of the previous record; zero for the first.
    pub previous: Digest,
}

impl Record {
    pub(super) fn digest(&self) -> Digest {
        let mut fields = Fields::new(Context::Record);
        fields.place(&self.log, self.round, &self.header).bitmap(&self.participants.bitmap());
        fields.count(self.servers.len());
        for server in &self.servers {
            fields.bytes(&server.0);
        }
        fields.vector(&self.broadcast).bytes(&self.previous.0).digest()
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct RecordSignature {
    log: LogId,
    round: Round,
    pub(super) record: Digest,
    pub(super) server: PeerId,
    signature: Signature,
}

impl RecordSignature {
    pub(super) fn is_signed(&self) -> bool {
        // The current protocol has no such context.
        let mut hasher = blake3::Hasher::new_derive_key("zipnet v1 record signature");
        hasher.update(&self.log.0).update(&self.round.0.to_le_bytes());
        let digest = hasher.update(&self.record.0).update(&self.server.0).finalize();
        verify(&self.server, &Digest(digest.into()), &self.signature)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Approval {
    log: LogId,
    pub(super) bundle: Bundle,
    pub(super) server: PeerId,
    signature: Signature,
}

impl Approval {
    pub(super) fn is_valid(&self) -> bool {
        let mut fields = Fields::new(Context::Approval);
        let digest = fields.bytes(&self.log.0).bytes(&self.bundle.digest().0).bytes(&self.server.0).digest();
        self.bundle.is_valid(Role::Aggregator) && verify(&self.server, &digest, &self.signature)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct ClientBatch {
    log: LogId,
    _counter: Counter,
    _register: Vec<Bundle>,
    _expire: Vec<(PeerId, Epoch)>,
    _signature: Signature,
}

#[derive(Debug, Deserialize)]
pub(super) enum Command {
    StartLog { log: LogId },
    OpenRound(Header),
    SignHeader(HeaderSignature),
    SubmitAggregate(Aggregate),
    SubmitPartial(Partial),
    SignRecord(RecordSignature),
    RegisterServer { bundle: Bundle, announcement: Announcement },
    DepartServer(Announcement),
    RetireServer(Announcement),
    TestifyDead(Testimony),
    ApproveAggregator(Approval),
    ChangeClients(ClientBatch),
    RefuseClient(ClientRefusal),
}

impl Command {
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes.strip_prefix(&[WIRE_VERSION])?)
    }

    /// The log that the command is meant for.
    pub(super) const fn log(&self) -> LogId {
        match self {
            Self::StartLog { log }
            | Self::OpenRound(Header { log, .. })
            | Self::SignHeader(HeaderSignature { log, .. })
            | Self::SubmitAggregate(Aggregate { log, .. })
            | Self::SubmitPartial(Partial { log, .. })
            | Self::SignRecord(RecordSignature { log, .. })
            | Self::RegisterServer { announcement: Announcement { log, .. }, .. }
            | Self::DepartServer(Announcement { log, .. })
            | Self::RetireServer(Announcement { log, .. })
            | Self::TestifyDead(Testimony { log, .. })
            | Self::ApproveAggregator(Approval { log, .. })
            | Self::ChangeClients(ClientBatch { log, .. })
            | Self::RefuseClient(ClientRefusal { log, .. }) => *log,
        }
    }

    pub(super) fn has_whole_bitmaps(&self) -> bool {
        if let Self::SignHeader(HeaderSignature { refused: bitmap, .. })
        | Self::SubmitAggregate(Aggregate { participants: bitmap, .. }) = self
        {
            return bitmap.is_whole();
        }
        true
    }
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Server {
    pub(super) bundle: Bundle,
    pub(super) counter: Counter,
    pub(super) standing: AnnouncedState,
    pub(super) testimonies: BTreeSet<PeerId>,
    pub(super) _refusal_counter: Counter,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Candidate {
    pub(super) bundle: Bundle,
    pub(super) approvals: BTreeSet<PeerId>,
}

type Registry = (RegistryVersion, Counter, Vec<Bundle>);

#[derive(Debug, Deserialize)]
pub(super) struct OpenRound {
    pub(super) header: Header,
    pub(super) digest: Digest,
    _clients: Registry,
    _signatures: BTreeMap<PeerId, HeaderSignature>,
    _refused: Option<Participants>,
    pub(super) aggregate: Option<Applied>,
    pub(super) partials: BTreeSet<PeerId>,
}

/// An aggregate, XORed with the partials so far.
#[derive(Debug, Deserialize)]
pub(super) struct Applied {
    pub(super) digest: Digest,
    pub(super) participants: Participants,
    #[serde(with = "serde_bytes")]
    pub(super) body: Vec<u8>,
}

/// A snapshot.
#[derive(Debug, Deserialize)]
pub(super) struct State {
    pub(super) log: Option<LogId>,
    pub(super) voters: BTreeSet<PeerId>,
    pub(super) servers: BTreeMap<PeerId, Server>,
    pub(super) retired: BTreeSet<PeerId>,
    _farewells: Vec<Announcement>,
    pub(super) aggregator: Option<Bundle>,
    pub(super) replaced: BTreeMap<PeerId, Bundle>,
    pub(super) candidates: BTreeMap<PeerId, Candidate>,
    _clients: Registry,
    _refusals: Vec<(PeerId, BTreeSet<PeerId>)>,
    _barred: Vec<(PeerId, Round)>,
    _opened: Round,
    pub(super) open: Option<OpenRound>,
    _previous: Previous,
    pub(super) records: Vec<(Record, Digest, BTreeMap<PeerId, RecordSignature>)>,
}
