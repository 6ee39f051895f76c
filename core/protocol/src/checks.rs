//! Which checks the code makes: all of them.
//!
//! Every rule whose loss the simulator must be able to notice asks its [`Checks`] before it enforces. [`Strict`] is the
//! only implementation in the crates that production is built from; it is a constant, so the question costs nothing.
//! The simulator brings another implementation that skips one rule, to prove that its properties notice.

use core::fmt::Debug;

use crate::crypto::key::{self, PublicKey, Signature};
use crate::layout::coded::{self, Code, Decoded, LotRange};
use crate::types::id::{Digest, PeerId};
use crate::wire::message::Header;

/// A rule that a defective build could lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Check {
    /// A round is finalized only with the partial of every rostered server.
    CompleteRoster,
    /// A record is a function of the log alone, down to the order of its servers.
    CanonicalRecord,
    /// The first valid aggregate of a round wins; a second one changes nothing.
    OneAggregate,
    /// A partial counts only for the header and the aggregate that it names.
    PartialOfRound,
    /// Rounds below the participant floor are neither opened, aggregated nor unblinded.
    ParticipantFloor,
    /// A round's number is the last opened one plus one.
    RoundRises,
    /// The nonce of a header is drawn fresh.
    FreshNonce,
    /// A client seals one envelope per header, and only for rounds above every round it has sealed.
    SealOnce,
    /// A client's envelope is folded once.
    FoldOnce,
    /// A record names the digest of the record before it.
    ChainRecords,
    /// A vote is on disk before it is answered.
    VoteSynced,
    /// Log entries are on disk before they are acknowledged.
    AppendSynced,
    /// A peer proves that it knows the committee secret before it is treated as a server.
    GroupProof,
    /// Two live nodes with one identity: the newcomer is refused.
    UniqueIdentity,
    /// A retired identity stays barred.
    RetiredBarred,
    /// A client refuses rosters below its floor or without its pinned servers.
    ClientFloor,
    /// Two nodes that disagree on the machine's state find out at the next header.
    StateDigest,
    /// A log without records yields to one with records.
    LogYields,
    /// A server with an empty state folder is a new voter, whatever its identity.
    FreshStore,
    /// A voter is removed only after its own announcement or a forced retirement.
    AnnouncedRemoval,
    /// A retirement that would cost the majority is refused.
    MajorityKept,
    /// A server is declared dead only after probes that it did not answer.
    ProbedDead,
    /// One server keeps out no more clients than a share of the registry.
    FewRefused,
    /// Peers of another wire version, machine signature or parameters are refused by name.
    Compatibility,
    /// Entries and snapshots of the log are taken from voters that a server knows.
    KnownLeader,
    /// A pad belongs to the two peers that share it, not to their keys.
    PadEnds,
    /// A round key signs one header per round and gives one partial or one disclaimer under it, whatever the replicated
    /// state says; a snapshot of a peer costs the key.
    PromiseKept,
    /// A server signs the records that it has seen made by the entries of its log, and one per round.
    RecordsApplied,
    /// An aggregator takes the word of servers that it believes, and of no others.
    ServersBelieved,
    /// Only peers that the operator named end a server by refusing it, or make it give up its log.
    NamedJudges,
    /// Only servers speak of a log when they say hello.
    ServersHaveLogs,
    /// An aggregator serves a log once a majority of its voters have approved it.
    MajorityApproves,
    /// Servers whose log was set aside found another one together, by a majority of those who had a vote.
    FoundTogether,
    /// A message has landed only if its slot holds it.
    SlotRead,
    /// A client verifies that the whole roster has signed a header.
    RosterSigned,
    /// Gauges follow every change of the registries.
    GaugesFollow,
    /// A client confirms a record only with the signatures of its whole roster.
    AllConfirm,
    /// A leader gives a round until its deadline, counted from its own election at the earliest.
    DeadlineRestarts,
    /// A client that has nothing to say sends what looks like a message.
    CoverSent,
    /// A client draws the slot of each message.
    SlotDrawn,
    /// A round key is drawn, and follows from nothing.
    KeyDrawn,
    /// Whoever has to show what it runs on and does not is refused.
    EvidenceShown,
    /// Evidence counts for the connection that its boot key has signed, and for no other.
    LinkSigned,
    /// A quote speaks for one peer and one boot key, not for whoever shows it.
    QuoteBound,
    /// A verdict on evidence ends with its time, and with the manifest and collateral that it was given by.
    VerdictsEnd,
    /// A server takes part only with clients that have shown what they run, where its operator asks for that.
    ClientsJudged,
    /// A client that asks servers what they run seals only for rosters of those that have shown it.
    ServersJudged,
    /// Neither a release manifest nor collateral is followed by an older one.
    EditionRises,
    /// A round that lacks clients is said to lack clients, and not to wait for the aggregator.
    TurnoutTold,
    /// A server that was too late for a round is asked again after some finished rounds.
    LateForgiven,
    /// A server whose round key has ended registers another one.
    KeysRenewed,
    /// A leader lets no other server open a round, or fill the log with vectors of another length.
    ProposalsJudged,
    /// A server whose operator has named an aggregator signs no header of another one, whatever the log has approved.
    AggregatorNamed,
    /// A client with a participant floor sends only cover traffic in rounds that allow fewer participants.
    ClientParticipantFloor,
    /// A client that requires countersignatures does not act on signatures of identity keys alone.
    Countersigned,
    /// A repeat is folded and unblinded only over exactly the participants of its first round.
    RepeatClients,
    /// A repeat has the servers, keys and aggregator of its first round.
    RepeatRoster,
    /// What a client seals in a repeat depends only on its first envelope and on the range.
    RepeatContent,
    /// A message that may have been read in its series is never sealed in another one.
    SeriesKept,
    /// A client reports no outcome before it has left the series.
    OutcomeHeld,
    /// A first round takes the oldest queued message, whatever its lot and length.
    NoSelection,
    /// A client sends a relay an envelope only under a delegation that covers the header.
    Delegated,
    /// An aggregator takes a client's envelopes of a series from one path only.
    OnePath,
    /// An aggregator leaves out at most an eighth of the clients for having missed a repeat.
    FewLeftOut,
    /// A node dials an address again after a failure.
    DialsAgain,
    /// An archived record is confirmed only if the pinned servers have signed it.
    PinsConfirm,
    /// A reader does not go back into a log that the operators have declared ended.
    EndedLogsRefused,
    /// A reader delivers the rest of a log, or reports it as missing, before it begins the next one.
    LogsFinished,
    /// A reader retries an archive that is unavailable or lags.
    ArchivesRetried,
    /// Only a confirmed record takes a reader across a gap, or far ahead.
    GapsConfirmed,
    /// A running server uses its newest server allow-list.
    ServersReloaded,
}

/// A vector that a keyring has made, and what it made it of: for whoever judges from outside what a run gives away.
#[derive(Debug)]
pub struct Mixed<'a> {
    /// Whose keyring.
    pub peer: PeerId,
    /// Under which header.
    pub header: &'a Header,
    /// Of the header.
    pub digest: Digest,
    /// What was mixed.
    pub what: Mixture<'a>,
    /// The first bytes of each pad that was XORed into it, and with whom the keyring believes to share it.
    pub pads: &'a [(PeerId, [u8; Mixed::HEAD])],
    /// The vector as it leaves.
    pub body: &'a [u8],
}

impl Mixed<'_> {
    /// How many bytes name a pad; a shorter vector is filled up with zeros.
    pub const HEAD: usize = 32;
}

/// What a vector is.
#[derive(Clone, Copy, Debug)]
pub enum Mixture<'a> {
    /// A client's envelope.
    Envelope {
        /// What it holds under the pads: a padded slot payload, or the exact bytes of a coded message. `None` for cover
        /// traffic.
        payload: Option<&'a [u8]>,
    },
    /// A server's partial.
    Partial {
        /// For which aggregate.
        aggregate: Digest,
    },
}

/// Says which rules are enforced.
pub trait Checks: Clone + Debug + Send + Sync + 'static {
    /// Whether the rule is enforced.
    fn enforce(&self, check: Check) -> bool;

    /// Whether [`Checks::mixed`] is to be called.
    const OBSERVES: bool = false;

    /// A keyring has made a vector.
    fn mixed(&self, _: &Mixed<'_>) {}

    /// A keyring has signed the record with this digest.
    fn signed(&self, _: &Digest) {}

    /// The round key that bundles announce for the present one: itself. Only a liar says something else.
    fn announced(&self, own: PublicKey) -> PublicKey {
        own
    }

    /// A leader is about to propose this header. Only a simulated Byzantine leader changes it.
    fn opening(&self, _: &mut Header) {}

    /// Whether the peer signed the bytes. The answer depends on nothing else, so whoever runs many nodes in one process
    /// may remember it.
    fn verify(&self, peer: &PeerId, signed: &[u8], signature: &Signature) -> bool {
        key::verify_bytes(peer, signed, signature)
    }

    /// Decodes a coded vector. Like [`Checks::verify`], it is a pure function whose results a simulation may share.
    fn decode(&self, code: &Code, header: &Digest, lots: LotRange, vector: &[u8]) -> Decoded {
        coded::decode(code, header, lots, vector)
    }
}

/// Enforces every rule. What production runs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Strict;

impl Checks for Strict {
    #[inline(always)]
    fn enforce(&self, _: Check) -> bool {
        true
    }
}
