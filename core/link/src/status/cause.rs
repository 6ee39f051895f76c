//! The causes of stalled rounds.
//!
//! Diagnosis is a pure function of a node's state, so status, readiness, metrics and log report the same causes. Each
//! role has a module that diagnoses it, `shared` has the diagnoses that several roles use, and `text` has the wording.

mod aggregator;
mod client;
mod reader;
mod relay;
mod server;
mod shared;
pub(super) mod text;

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::server::Shortfall;
use zipnet_core::types::id::{PeerId, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::message::Turnout;

use super::view::View;
use crate::committee::founding::Step;

/// The faults that this node can see. Finding none does not make it ready.
pub(crate) fn diagnose(view: &View) -> Vec<Cause> {
    let mut causes = match view {
        View::Server(view) => server::causes(view),
        View::Aggregator(view) => Vec::from_iter(aggregator::cause(view)),
        View::Relay(view) => relay::causes(view),
        View::Client(view) => client::causes(view),
        View::Reader(view) => reader::causes(view),
    };
    shared::attribute_to_evidence(view, &mut causes);
    shared::attribute_to_proxy(view, &mut causes);
    if view.common().is_resuming {
        shared::attribute_to_freeze(&mut causes);
    }
    causes
}

/// Why a node is not ready. It is displayed as a sentence that names the problem and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Cause {
    /// A server has no log.
    NotInCommittee {
        /// What it waits for, once it has waited for some time.
        astray: Option<Step>,
        /// The servers that refuse it because it is not on their allow-lists.
        unlisted_by: Vec<PeerId>,
    },
    /// Too few voters are reachable to agree on anything.
    NoQuorum {
        /// Whether this node still knows a leader.
        led: bool,
        /// The number of voters that can vote.
        alive: usize,
        /// The number of voters.
        voters: usize,
        /// The unreachable voters.
        absent: Vec<PeerId>,
        /// Reachable voters that lost the disk holding their vote.
        forgot: Vec<PeerId>,
    },
    /// Enough voters are linked, but none is the leader.
    Election {
        /// The voters whose latency to this server is too high for either of the two to lead.
        far: Vec<PeerId>,
    },
    /// Two servers cannot reach each other, and rounds need both. `one` is the lower id.
    LinkCut { one: PeerId, other: PeerId },
    /// A server has a new disk, and its vote still belongs to the old one.
    VoteOfOldDisk,
    /// A server receives the log, but has no vote yet.
    CatchingUp,
    /// A server has announced its retirement.
    Leaving,
    /// A server was retired.
    Retired,
    /// A server's own bundle is not in the registry.
    NotRegistered,
    /// Bundles of linked voters are not in the registry.
    BundlesMissing(Vec<PeerId>),
    /// The first round waits for `wanted` voters.
    FirstVoters { voters: usize, wanted: u32 },
    /// The log has no aggregator.
    NoAggregator,
    /// The log's aggregator is not linked with this server.
    AggregatorAway(PeerId),
    /// The number of registered `clients` is below the participant `floor`.
    TooFewClients { clients: u32, floor: u32 },
    /// The number of clients without valid evidence, which is too high for this server to take part in rounds.
    UnfitClients(u32),
    /// So many registered `clients` are not on this server's allow-list that it cannot take part in rounds. It may
    /// exclude `quota` clients.
    UnlistedClients { clients: u32, quota: usize },
    /// Fewer servers are registered and present than a server's `ZIPNET_MIN_SERVERS` requires.
    TooFewServers { servers: usize, floor: usize },
    /// A round waits for header signatures.
    Unsigned {
        round: Round,
        /// The servers, and whether each is linked.
        missing: Vec<(PeerId, bool)>,
    },
    /// A round waits for envelopes, because clients are offline or decline it.
    TooFewEnvelopes {
        /// The number of envelopes that the round needs.
        floor: u32,
        /// The aggregator's count of the participants.
        turnout: Turnout,
        /// The servers that have departed and are expected back.
        away: Vec<PeerId>,
    },
    /// A round waits for its aggregator.
    NoAggregate { round: Round, aggregator: Option<PeerId> },
    /// A round waits for partials.
    MissingPartial {
        round: Round,
        /// The servers, and whether each is linked.
        missing: Vec<(PeerId, bool)>,
    },
    /// No round finishes, and this server knows of no cause.
    NoRounds,
    /// The participant floor allows rounds with one participant, which reveal the author. Rounds still finish.
    NoAnonymity,
    /// An aggregator is linked with no server.
    NoServer,
    /// An aggregator trusts none of its linked servers.
    StrangersOnly,
    /// Too few servers approve an aggregator.
    NotApproved {
        /// The servers that have refused it, with their reasons.
        refused: Vec<(PeerId, Refused)>,
    },
    /// The aggregate was sent, but is not in the log.
    AggregateNotApplied {
        round: Round,
        /// The servers that have not confirmed it. A server lists only the leader.
        missing: Vec<PeerId>,
    },
    /// The servers open no round that this aggregator could fold.
    NoHeader,
    /// A client or reader has not joined an instance, whether or not an aggregator `answers`.
    ConnectTimeout { instance: String, answers: bool },
    /// A client has not heard of an aggregator.
    NoAggregatorKnown,
    /// A client is not linked with the aggregator.
    AggregatorUnreachable(PeerId),
    /// Servers refuse a client.
    Barred,
    /// The client with this id is excluded, and the wire does not say whether by an allow-list.
    MaybeUnlisted(PeerId),
    /// A client has seen no header that lists it, or the latest header omits it.
    NotEnrolled,
    /// A client declines the headers that it receives.
    Declines {
        reason: Refused,
        /// How many servers the last roster has.
        servers: usize,
        /// The smallest roster that this client accepts.
        floor: usize,
        /// The servers that this client expects and the roster lacks.
        missing: Vec<PeerId>,
    },
    /// A client, reader or relay receives no broadcast, and knows of no cause.
    NoBroadcast,
    /// A reader is linked with no server or aggregator.
    NobodyLinked,
    /// Nodes that rounds depend on reject each other's evidence.
    EvidenceRefused {
        /// The peers whose evidence this node rejects.
        refused: Vec<PeerId>,
        /// The peers that reject this node's evidence.
        by: Vec<PeerId>,
        /// The roles of those of them that are not servers.
        roles: BTreeMap<PeerId, &'static str>,
    },
    /// Too many voters have lost their disks for a leader ever to be elected.
    MajorityLost(Vec<PeerId>),
    /// The log's aggregator is not the one that this server's operator chose, so the server signs no header.
    AggregatorNotNamed { in_log: PeerId, named: PeerId },
    /// The last round's participant floor is below the `floor` that a client requires for its messages.
    CoverOnly { floor: u32, round_floor: u32 },
    /// A client requires countersignatures, and a header lacks those of the `missing` servers.
    NotCountersigned { round: Round, missing: Vec<PeerId> },
    /// A relay has no aggregator to work for. These are linked, but have not accepted it.
    RelayUnused(Vec<PeerId>),
    /// A client can use none of these relays, and is not linked with the aggregator.
    NoUsableRelay(Vec<PeerId>),
    /// An aggregator has rejected the header of this round, because too few of its trusted servers support it.
    UntrustedRoster(Round),
    /// Since the opening of this round, the log contradicts the state that a server has computed from it.
    Diverged(Round),
    /// Linked nodes have missed a round deadline that is too short to blame them for it.
    DeadlineTooShort,
    /// This node was frozen or suspended a moment ago, which can explain the links or messages that it lacks.
    Resuming { lacks_consensus: bool },
    /// A server withholds its partial, because a round reaches its floor only with pending clients.
    TooFewCounted(Shortfall),
    /// Rounds lack clients while the servers disagree about them.
    ListsDiffer {
        /// The servers that exclude a client that this server counts.
        excluding: Vec<PeerId>,
        /// This server's participant floor.
        floor: u32,
        /// The servers that have another one.
        other_floors: Vec<(PeerId, u32)>,
    },
    /// These servers lack log entries that they have acknowledged to this leader.
    RestoredServer(Vec<PeerId>),
    /// Rounds finish without this client.
    LeftOut {
        /// Whether it has sealed envelopes for them. Otherwise it was shown no header.
        has_sealed: bool,
    },
    /// A node other than a client has seen no recent round, and finds no fault yet.
    AwaitingRound {
        /// The age of the last round, if this process has seen one.
        age: Option<Duration>,
    },
    /// No recent confirmed record lists this client, and it finds no fault yet.
    AwaitingInclusion,
    /// The records that reach this client lack signatures, so it cannot tell whether it takes part.
    Unconfirmed,
    /// A client or reader has reached nobody, and this is its proxy's answer.
    ProxyFailed(String),
}

impl Cause {
    /// All names, in the order of the variants.
    pub const NAMES: &'static [&'static str] = &[
        "not-in-committee",
        "no-quorum",
        "election",
        "link-cut",
        "vote-of-old-disk",
        "catching-up",
        "leaving",
        "retired",
        "not-registered",
        "bundles-missing",
        "first-voters",
        "no-aggregator",
        "aggregator-away",
        "too-few-clients",
        "unfit-clients",
        "unlisted-clients",
        "too-few-servers",
        "unsigned",
        "too-few-envelopes",
        "no-aggregate",
        "missing-partial",
        "no-rounds",
        "no-anonymity",
        "no-server",
        "strangers-only",
        "not-approved",
        "aggregate-not-applied",
        "no-header",
        "connect-timeout",
        "no-aggregator-known",
        "aggregator-unreachable",
        "barred",
        "maybe-unlisted",
        "not-enrolled",
        "declines",
        "no-broadcast",
        "nobody-linked",
        "evidence-refused",
        "majority-lost",
        "aggregator-not-named",
        "cover-only",
        "not-countersigned",
        "relay-unused",
        "no-usable-relay",
        "untrusted-roster",
        "diverged",
        "deadline-too-short",
        "resuming",
        "too-few-counted",
        "lists-differ",
        "restored-server",
        "left-out",
        "awaiting-round",
        "awaiting-inclusion",
        "unconfirmed",
        super::PROXY_FAILED,
    ];

    /// The stable name used in metrics, scripts and scenarios.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::NotInCommittee { .. } => "not-in-committee",
            Self::NoQuorum { .. } => "no-quorum",
            Self::Election { .. } => "election",
            Self::LinkCut { .. } => "link-cut",
            Self::VoteOfOldDisk => "vote-of-old-disk",
            Self::CatchingUp => "catching-up",
            Self::Leaving => "leaving",
            Self::Retired => "retired",
            Self::NotRegistered => "not-registered",
            Self::BundlesMissing(_) => "bundles-missing",
            Self::FirstVoters { .. } => "first-voters",
            Self::NoAggregator => "no-aggregator",
            Self::AggregatorAway(_) => "aggregator-away",
            Self::TooFewClients { .. } => "too-few-clients",
            Self::UnfitClients(_) => "unfit-clients",
            Self::UnlistedClients { .. } => "unlisted-clients",
            Self::TooFewServers { .. } => "too-few-servers",
            Self::Unsigned { .. } => "unsigned",
            Self::TooFewEnvelopes { .. } => "too-few-envelopes",
            Self::NoAggregate { .. } => "no-aggregate",
            Self::MissingPartial { .. } => "missing-partial",
            Self::NoRounds => "no-rounds",
            Self::NoAnonymity => "no-anonymity",
            Self::NoServer => "no-server",
            Self::StrangersOnly => "strangers-only",
            Self::NotApproved { .. } => "not-approved",
            Self::AggregateNotApplied { .. } => "aggregate-not-applied",
            Self::NoHeader => "no-header",
            Self::ConnectTimeout { .. } => "connect-timeout",
            Self::NoAggregatorKnown => "no-aggregator-known",
            Self::AggregatorUnreachable(_) => "aggregator-unreachable",
            Self::Barred => "barred",
            Self::MaybeUnlisted(_) => "maybe-unlisted",
            Self::NotEnrolled => "not-enrolled",
            Self::Declines { .. } => "declines",
            Self::NoBroadcast => "no-broadcast",
            Self::NobodyLinked => "nobody-linked",
            Self::EvidenceRefused { .. } => "evidence-refused",
            Self::MajorityLost(_) => "majority-lost",
            Self::AggregatorNotNamed { .. } => "aggregator-not-named",
            Self::CoverOnly { .. } => "cover-only",
            Self::NotCountersigned { .. } => "not-countersigned",
            Self::RelayUnused(_) => "relay-unused",
            Self::NoUsableRelay(_) => "no-usable-relay",
            Self::UntrustedRoster(_) => "untrusted-roster",
            Self::Diverged(_) => "diverged",
            Self::DeadlineTooShort => "deadline-too-short",
            Self::Resuming { .. } => "resuming",
            Self::TooFewCounted(_) => "too-few-counted",
            Self::ListsDiffer { .. } => "lists-differ",
            Self::RestoredServer(_) => "restored-server",
            Self::LeftOut { .. } => "left-out",
            Self::AwaitingRound { .. } => "awaiting-round",
            Self::AwaitingInclusion => "awaiting-inclusion",
            Self::Unconfirmed => "unconfirmed",
            Self::ProxyFailed(_) => super::PROXY_FAILED,
        }
    }

    /// Whether it says that a client or reader has reached nobody, without knowing why.
    const fn lacks_any_link(&self) -> bool {
        matches!(
            self,
            Self::NoAggregatorKnown | Self::NobodyLinked | Self::ConnectTimeout { answers: false, .. }
        )
    }

    /// Whether it says that a server has no leader or no majority.
    pub(crate) const fn lacks_consensus(&self) -> bool {
        matches!(
            self,
            Self::NoQuorum { .. } | Self::Election { .. } | Self::Resuming { lacks_consensus: true }
        )
    }

    /// The peers concerned.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerId> {
        let of = |pairs: &[(PeerId, bool)]| pairs.iter().map(|(peer, _)| *peer).collect();
        match self {
            Self::NoQuorum { absent, forgot, .. } => absent.iter().chain(forgot).copied().collect(),
            Self::LinkCut { one, other } => vec![*one, *other],
            Self::AggregatorNotNamed { in_log, named } => vec![*in_log, *named],
            Self::BundlesMissing(missing)
            | Self::MajorityLost(missing)
            | Self::RestoredServer(missing)
            | Self::RelayUnused(missing)
            | Self::NoUsableRelay(missing)
            | Self::NotCountersigned { missing, .. }
            | Self::AggregateNotApplied { missing, .. }
            | Self::Declines { missing, .. } => missing.clone(),
            Self::AggregatorAway(aggregator) | Self::AggregatorUnreachable(aggregator) => vec![*aggregator],
            Self::Unsigned { missing, .. } | Self::MissingPartial { missing, .. } => of(missing),
            Self::TooFewEnvelopes { away, .. } => away.clone(),
            Self::NoAggregate { aggregator, .. } => aggregator.iter().copied().collect(),
            Self::EvidenceRefused { refused, by, .. } => refused.iter().chain(by).copied().collect(),
            Self::NotApproved { refused } => refused.iter().map(|(peer, _)| *peer).collect(),
            Self::NotInCommittee { unlisted_by, .. } if !unlisted_by.is_empty() => unlisted_by.clone(),
            Self::NotInCommittee { astray: Some(Step::Follow(peer) | Step::MajorityLost(peer)), .. } => {
                vec![*peer]
            }
            Self::NotInCommittee { astray: Some(Step::Wait { missing, .. }), .. } => missing.clone(),
            Self::ListsDiffer { excluding, other_floors, .. } if excluding.is_empty() => {
                other_floors.iter().map(|(server, _)| *server).collect()
            }
            Self::ListsDiffer { excluding, .. } => excluding.clone(),
            Self::Election { far } => far.clone(),
            Self::MaybeUnlisted(client) => vec![*client],
            Self::NotInCommittee { .. }
            | Self::VoteOfOldDisk
            | Self::CatchingUp
            | Self::Leaving
            | Self::Retired
            | Self::NotRegistered
            | Self::FirstVoters { .. }
            | Self::NoAggregator
            | Self::TooFewClients { .. }
            | Self::TooFewCounted(_)
            | Self::UnfitClients(_)
            | Self::UnlistedClients { .. }
            | Self::TooFewServers { .. }
            | Self::NoRounds
            | Self::NoAnonymity
            | Self::NoServer
            | Self::StrangersOnly
            | Self::UntrustedRoster(_)
            | Self::Diverged(_)
            | Self::DeadlineTooShort
            | Self::Resuming { .. }
            | Self::NoHeader
            | Self::ConnectTimeout { .. }
            | Self::NoAggregatorKnown
            | Self::Barred
            | Self::NotEnrolled
            | Self::NoBroadcast
            | Self::CoverOnly { .. }
            | Self::LeftOut { .. }
            | Self::AwaitingRound { .. }
            | Self::AwaitingInclusion
            | Self::Unconfirmed
            | Self::ProxyFailed(_)
            | Self::NobodyLinked => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Digest;

    use super::*;
    use crate::sample::peer;

    fn every() -> Vec<Cause> {
        let (round, missing) = (Round(7), vec![(peer(3), false), (peer(4), true)]);
        let turnout =
            Turnout { round, header: Digest::default(), envelopes: 1, absent: 0, declined: Vec::new() };
        vec![
            Cause::NotInCommittee { astray: None, unlisted_by: Vec::new() },
            Cause::NoQuorum { led: false, alive: 1, voters: 3, absent: vec![peer(2)], forgot: Vec::new() },
            Cause::Election { far: vec![peer(2)] },
            Cause::LinkCut { one: peer(1), other: peer(2) },
            Cause::VoteOfOldDisk,
            Cause::CatchingUp,
            Cause::Leaving,
            Cause::Retired,
            Cause::NotRegistered,
            Cause::BundlesMissing(vec![peer(2)]),
            Cause::FirstVoters { voters: 1, wanted: 3 },
            Cause::NoAggregator,
            Cause::AggregatorAway(peer(9)),
            Cause::TooFewClients { clients: 1, floor: 2 },
            Cause::UnfitClients(17),
            Cause::UnlistedClients { clients: 17, quota: 16 },
            Cause::TooFewServers { servers: 2, floor: 3 },
            Cause::Unsigned { round, missing: missing.clone() },
            Cause::TooFewEnvelopes { floor: 2, turnout, away: Vec::new() },
            Cause::NoAggregate { round, aggregator: Some(peer(9)) },
            Cause::MissingPartial { round, missing },
            Cause::NoRounds,
            Cause::NoAnonymity,
            Cause::NoServer,
            Cause::StrangersOnly,
            Cause::NotApproved { refused: Vec::new() },
            Cause::AggregateNotApplied { round, missing: vec![peer(2)] },
            Cause::NoHeader,
            Cause::ConnectTimeout { instance: "acme".to_owned(), answers: true },
            Cause::NoAggregatorKnown,
            Cause::AggregatorUnreachable(peer(9)),
            Cause::Barred,
            Cause::MaybeUnlisted(peer(7)),
            Cause::NotEnrolled,
            Cause::Declines { reason: Refused::PinMissing, servers: 2, floor: 3, missing: vec![peer(3)] },
            Cause::NoBroadcast,
            Cause::NobodyLinked,
            Cause::EvidenceRefused { refused: vec![peer(2)], by: vec![peer(3)], roles: BTreeMap::new() },
            Cause::MajorityLost(vec![peer(2), peer(3)]),
            Cause::AggregatorNotNamed { in_log: peer(8), named: peer(9) },
            Cause::CoverOnly { floor: 5, round_floor: 2 },
            Cause::NotCountersigned { round, missing: vec![peer(2)] },
            Cause::RelayUnused(vec![peer(9)]),
            Cause::NoUsableRelay(vec![peer(8)]),
            Cause::UntrustedRoster(round),
            Cause::Diverged(round),
            Cause::DeadlineTooShort,
            Cause::Resuming { lacks_consensus: false },
            Cause::TooFewCounted(Shortfall { round, counted: 3, floor: 4 }),
            Cause::ListsDiffer { excluding: vec![peer(2)], floor: 5, other_floors: vec![(peer(2), 4)] },
            Cause::RestoredServer(vec![peer(2)]),
            Cause::LeftOut { has_sealed: true },
            Cause::AwaitingRound { age: None },
            Cause::AwaitingInclusion,
            Cause::Unconfirmed,
            Cause::ProxyFailed("the proxy refuses".to_owned()),
        ]
    }

    #[test]
    fn each_cause_has_one_name_one_sentence_and_a_row_on_the_page() {
        let (names, sentences): (Vec<_>, Vec<_>) =
            every().iter().map(|cause| (cause.name(), cause.to_string())).unzip();
        assert_eq!(names, Cause::NAMES);
        let page = include_str!("../../../../docs/reference/stall-causes.md");
        for (name, sentence) in names.iter().zip(&sentences) {
            assert!(page.contains(&format!("`{name}`")), "{name} is not documented");
            assert!(!sentence.is_empty() && !sentence.ends_with('.'), "{name}: {sentence}");
        }
        assert_eq!(sentences.iter().collect::<std::collections::BTreeSet<_>>().len(), sentences.len());
    }

    #[test]
    fn an_unlisted_server_names_the_servers_that_omit_it() {
        let cause = Cause::NotInCommittee { astray: None, unlisted_by: vec![peer(2)] };
        let text = cause.to_string();
        assert!(text.contains("is not in ZIPNET_ALLOWED_SERVERS of server-0202020202; "), "{text}");
        assert_eq!(cause.peers(), [peer(2)]);
    }

    #[test]
    fn what_helps_depends_on_who_answers() {
        let missing = |missing: &[(u8, bool)]| Cause::Unsigned {
            round: Round(7),
            missing: missing.iter().map(|(number, linked)| (peer(*number), *linked)).collect(),
        };
        let text = missing(&[(3, false)]).to_string();
        assert!(text.contains("server-0303030303; not reachable: start it again, or retire it"), "{text}");
        let text = missing(&[(3, false), (4, true)]).to_string();
        assert!(text.contains("; not reachable server-0303030303: start it again"), "{text}");
        assert!(missing(&[(4, true)]).to_string().ends_with("see the log of that server"));
    }
}
