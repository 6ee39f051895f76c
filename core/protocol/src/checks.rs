//! Hooks through which the simulator plants defects and observes a node. Production enforces every rule.
//!
//! The code calls [`Checks::enforce`] before it applies a rule whose loss the simulator must detect. [`Strict`] is the
//! only implementation in production crates, and returns a constant, so the calls compile away. The simulator's
//! implementation disables one rule at a time, to show that its properties catch the defect.

use core::fmt::Debug;

use crate::crypto::key::{self, PublicKey, Signature};
use crate::layout::coded::{self, Code, Decoded, LotRange};
use crate::types::id::{Digest, PeerId};
use crate::wire::message::Header;

/// A rule that the simulator can disable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Check {
    /// A round is finalized only with the partial of every rostered server.
    CompleteRoster,
    /// A record depends only on the log, including the order of its servers.
    CanonicalRecord,
    /// The first valid aggregate of a round wins; a second one changes nothing.
    OneAggregate,
    /// A partial counts only for the header and the aggregate that it names.
    PartialOfRound,
    /// Rounds below the participant floor are neither opened, aggregated nor unblinded.
    ParticipantFloor,
    /// A round's number is that of the last opened round plus one.
    RoundRises,
    /// Each header has a fresh random nonce.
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
    /// If two live nodes have the same identity, the later one is refused.
    UniqueIdentity,
    /// A retired identity stays barred.
    RetiredBarred,
    /// A client refuses rosters below its floor or without its pinned servers.
    ClientFloor,
    /// Nodes whose committee states have diverged detect it at the next header.
    StateDigest,
    /// A log without records yields to one with records.
    LogYields,
    /// A server with an empty state folder is a different Raft member, even with a known identity.
    FreshStore,
    /// A voter is removed only after its own announcement or a forced retirement.
    AnnouncedRemoval,
    /// A retirement that would cost the majority is refused.
    MajorityKept,
    /// A server is declared dead only after probes that it did not answer.
    ProbedDead,
    /// A server refuses no more clients than its quota allows.
    FewRefused,
    /// A peer with another wire version, machine signature or parameters is refused with that reason.
    Compatibility,
    /// A server accepts log entries and snapshots only from voters that it knows.
    KnownLeader,
    /// A pad is bound to both parties' peer ids, not only to their round keys.
    PadEnds,
    /// For one round key, a server signs one header per round, and issues one partial or one disclaimer under it,
    /// whatever the replicated state says. Installing a peer's snapshot wipes the key.
    PromiseKept,
    /// A server signs only records that it computed from its own log entries, and one per round.
    RecordsApplied,
    /// An aggregator accepts committee messages only from its trusted servers.
    ServersBelieved,
    /// Only a peer that the operator named can make a server exit by refusing it, or make it give up its log.
    NamedJudges,
    /// Only a server's hello may name a log.
    ServersHaveLogs,
    /// An aggregator serves a log once a majority of its voters have approved it.
    MajorityApproves,
    /// Servers that have archived their log start the next one together, with a majority of the former voters.
    FoundTogether,
    /// A message has landed only if its slot holds it.
    SlotRead,
    /// A client verifies that the whole roster has signed a header.
    RosterSigned,
    /// Gauges follow every change of the registries.
    GaugesFollow,
    /// A client confirms a record only with the signatures of its whole roster.
    AllConfirm,
    /// A leader does not abandon a round before its deadline, which restarts at the leader's election.
    DeadlineRestarts,
    /// A client without a message sends cover traffic.
    CoverSent,
    /// A client picks each message's slot at random.
    SlotDrawn,
    /// A round key is random, not derived from the identity.
    KeyDrawn,
    /// A peer is refused if it must present attestation evidence and does not.
    EvidenceShown,
    /// Evidence is valid only on the connection that its boot key signed.
    LinkSigned,
    /// A quote is valid only for the peer and boot key in its report data.
    QuoteBound,
    /// A cached attestation result expires, and is discarded when the manifest or collateral changes.
    VerdictsEnd,
    /// A server that requires client attestation takes part only with attested clients.
    ClientsJudged,
    /// A client that requires server attestation seals only if the whole roster is attested.
    ServersJudged,
    /// A release manifest or collateral is never replaced by an older one.
    EditionRises,
    /// The status attributes a round with too few envelopes to missing clients, not to the aggregator.
    TurnoutTold,
    /// A server that was omitted for being late is included again after some rounds.
    LateForgiven,
    /// A server whose round key has expired registers another one.
    KeysRenewed,
    /// A leader rejects other servers' proposals that open a round or have a vector of the wrong length.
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
    /// A message that may have been read in its series is not handed back as unread.
    SeriesKept,
    /// A client reports no outcome before it has left the series.
    OutcomeHeld,
    /// A first round takes the message of its time, whatever its lot and length.
    NoSelection,
    /// A client sends a relay an envelope only under a delegation that covers the header.
    Delegated,
    /// An aggregator takes a client's envelopes of a series from one path only.
    OnePath,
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
    /// Only a confirmed record lets a reader cross a gap, or advance far ahead.
    GapsConfirmed,
    /// A running server uses its newest server allow-list.
    ServersReloaded,
    /// A server's participant floor follows its list of clients.
    FloorFollowsList,
    /// A client seals with its old round key until a header lists the new one.
    KeysOverlap,
    /// A server signs with its old round key until the log has the new one.
    ServerKeysOverlap,
    /// A message waits for the send delay that was drawn for it.
    MessagesDelayed,
    /// A message goes only into the round that covers its moment.
    MomentKept,
    /// A server signs first rounds no faster than its own period allows.
    PaceKept,
    /// A node of a private instance sends rounds and history only to listed ids.
    ListedOnly,
    /// A leader takes an approval, or another signed command, only from the server that signed it.
    ApprovalsDirect,
    /// A client takes a refusal of its bundle only from the named aggregator or a listed relay.
    RefusalsNamed,
    /// Only a header with valid signatures replaces one that a client has put aside.
    HeldVerified,
    /// A node exits on refusals only before it was accepted, and only if most of its pinned servers refuse it.
    MostRefuse,
    /// Two statements of an operator under one sequence number are both forwarded and pinned.
    StatementsCompared,
    /// A client that cannot seal asks the servers for addresses again, although it is linked with an aggregator.
    ServersAsked,
    /// A server counts the rounds that noise has spoiled.
    NoiseCounted,
    /// A confirmed record replaces the provisional ones that contradict it.
    ConfirmedPrevails,
    /// A client's size and rate limits do not apply to the servers, aggregators and relays that a node knows.
    BatchesAllowed,
    /// An operator's former servers confirm only the records of their time.
    TermsBounded,
    /// An archive keeps live records on disk while it fetches earlier ones.
    LiveQueued,
    /// An archive still confirms its provisional records after a restart.
    ProvisionalResumed,
    /// A server offers its operator's description only to the peers that it lists.
    OffersListed,
    /// A node takes a description only from a server.
    OffersFromServers,
    /// A client that keeps missing rounds on one route takes the other.
    RouteJudged,
    /// Followers start an election at once when their leader's process has ended.
    EndedLeaderReplaced,
    /// A fold does not wait for clients that have declined for good.
    DeclinesEndFold,
}

/// A vector that a keyring has made, with its inputs. The simulator uses it to check what a run reveals.
#[derive(Debug)]
pub struct Mixed<'a> {
    /// The keyring's node.
    pub peer: PeerId,
    /// The public round key that it used, if the observer is told.
    pub key: Option<PublicKey>,
    /// The round's header.
    pub header: &'a Header,
    /// The header's digest.
    pub digest: Digest,
    /// Whether the vector is an envelope or a partial.
    pub what: Mixture<'a>,
    /// For each pad in the vector, the other party and the pad's first bytes.
    pub pads: &'a [(PeerId, [u8; Mixed::HEAD])],
    /// The vector as it is sent.
    pub body: &'a [u8],
}

impl Mixed<'_> {
    /// The number of leading bytes that identify a pad. A shorter pad is extended with zeros.
    pub const HEAD: usize = 32;
}

/// The kind of a [`Mixed`] vector.
#[derive(Clone, Copy, Debug)]
pub enum Mixture<'a> {
    /// A client's envelope.
    Envelope {
        /// The plaintext: a padded slot payload, or the exact bytes of a coded message. `None` for cover traffic.
        payload: Option<&'a [u8]>,
    },
    /// A server's partial.
    Partial {
        /// The digest of the aggregate that it is for.
        aggregate: Digest,
    },
}

/// Selects the rules that a node enforces, and provides the simulator's other hooks.
pub trait Checks: Clone + Debug + Send + Sync + 'static {
    /// Whether the rule is enforced.
    fn enforce(&self, check: Check) -> bool;

    /// Whether the keyring should call [`Checks::mixed`].
    const OBSERVES: bool = false;

    /// Observes a vector that a keyring has made.
    fn mixed(&self, _: &Mixed<'_>) {}

    /// Observes the digest of a record that a keyring signs.
    fn signed(&self, _: &Digest) {}

    /// The public key to announce for the round key `own`. Only a simulated Byzantine node returns another one.
    fn announced(&self, own: PublicKey) -> PublicKey {
        own
    }

    /// A leader is about to propose this header. Only a simulated Byzantine leader changes it.
    fn opening(&self, _: &mut Header) {}

    /// Whether the peer signed the bytes. It is a pure function, so a simulation may cache results across nodes.
    fn verify(&self, peer: &PeerId, signed: &[u8], signature: &Signature) -> bool {
        key::verify_bytes(peer, signed, signature)
    }

    /// Decodes a coded vector. Like [`Checks::verify`], it is a pure function whose results a simulation may share.
    fn decode(&self, code: &Code, header: &Digest, lots: LotRange, vector: &[u8]) -> Decoded {
        coded::decode(code, header, lots, vector)
    }
}

/// Enforces every rule. Production always uses it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Strict;

impl Checks for Strict {
    #[inline(always)]
    fn enforce(&self, _: Check) -> bool {
        true
    }
}
