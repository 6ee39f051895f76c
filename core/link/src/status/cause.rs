//! The causes of stalled rounds, with their descriptions and remedies.
//!
//! [`causes`] is a pure function of a [`View`], so status, readiness, metrics and log report the same causes.

use core::fmt;
use std::collections::BTreeMap;

use zipnet_core::server::LATE;
use zipnet_core::types::id::{PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::message::Turnout;

use super::evidence::attribute_to_evidence;
use super::notes::{count, names};
use super::{Awaits, CONNECT_TIMEOUT, OpenRound, View, connect_timeout};
use crate::committee::founding::{MAJORITY_LOST, Step, explain};
use crate::committee::members::{ServerState, majority};

/// Why a node is not ready. Displayed as a sentence that names the cause and, where it is not plain, the next step.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Cause {
    /// A server has no log.
    NotInCommittee {
        /// What it waits for, once it has waited for some time.
        astray: Option<Step>,
        /// Servers that do not admit it, because it is not on their lists.
        unlisted_by: Vec<PeerId>,
    },
    /// Too few voters are reachable to agree on anything.
    NoQuorum {
        /// Whether this node still knows a leader.
        led: bool,
        /// Reachable voters.
        alive: usize,
        /// All voters.
        voters: usize,
        /// The unreachable voters.
        absent: Vec<PeerId>,
        /// Reachable voters that lost the disk holding their vote.
        forgot: Vec<PeerId>,
    },
    /// Enough voters are linked, and none leads.
    Election {
        /// Those of them that answer too late for a leader.
        far: Vec<PeerId>,
    },
    /// Two servers cannot reach each other, and rounds need both. `one` is the lower id.
    LinkCut { one: PeerId, other: PeerId },
    /// A server has a new disk, and its vote is that of the old one.
    VoteOfOldDisk,
    /// A server gets the log and has no vote.
    CatchingUp,
    /// A server has announced that it leaves for good.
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
    /// Fewer `clients` are registered than the `floor` of a round.
    TooFewClients { clients: u32, floor: u32 },
    /// The number of clients without valid evidence, which is too high for this server to take part in rounds.
    UnfitClients(u32),
    /// So many registered `clients` are not on this server's allow-list that it cannot take part in rounds. It may exclude
    /// `quota` clients.
    UnlistedClients { clients: u32, quota: usize },
    /// Fewer servers are registered and present than a server's `ZIPNET_MIN_SERVERS` requires.
    TooFewServers { servers: usize, floor: usize },
    /// A round waits for signatures under its header.
    Unsigned {
        round: Round,
        /// The servers, and whether each is linked.
        missing: Vec<(PeerId, bool)>,
    },
    /// A round waits for envelopes: clients are away, or take no part.
    TooFewEnvelopes {
        /// The fewest that make a round.
        floor: u32,
        /// As the aggregator counts.
        turnout: Turnout,
        /// Servers that are registered and away.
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
    /// A round with one participant names its author. Rounds go on.
    NoAnonymity,
    /// An aggregator without servers.
    NoServer,
    /// An aggregator trusts none of its linked servers.
    StrangersOnly,
    /// An aggregator that too few servers approve of.
    NotApproved {
        /// Servers that have said no, and why.
        refused: Vec<(PeerId, Refused)>,
    },
    /// The aggregator's work is done, and is not in the log.
    AggregateNotApplied {
        round: Round,
        /// Servers that have not confirmed it; on a server, the leader.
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
    /// A client is not registered.
    NotEnrolled,
    /// A client takes no part in the rounds that it is shown.
    Declines {
        reason: Refused,
        /// How many servers the last roster has.
        servers: usize,
        /// How many this client insists on.
        floor: usize,
        /// Those of them that are not in it.
        missing: Vec<PeerId>,
    },
    /// A client does its part, or a reader listens, and no broadcast comes.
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
    /// The log has another aggregator than the operator of this server has named, so it signs no header.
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
}

impl Cause {
    /// All names, in the order of the documentation.
    pub const NAMES: [&'static str; 46] = [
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
        }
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
            | Self::UnfitClients(_)
            | Self::UnlistedClients { .. }
            | Self::TooFewServers { .. }
            | Self::NoRounds
            | Self::NoAnonymity
            | Self::NoServer
            | Self::StrangersOnly
            | Self::UntrustedRoster(_)
            | Self::Diverged(_)
            | Self::NoHeader
            | Self::ConnectTimeout { .. }
            | Self::NoAggregatorKnown
            | Self::Barred
            | Self::NotEnrolled
            | Self::NoBroadcast
            | Self::CoverOnly { .. }
            | Self::NobodyLinked => Vec::new(),
        }
    }
}

/// Why rounds do not finish, as far as this node can see. Empty if it is ready.
#[must_use]
pub fn causes(view: &View) -> Vec<Cause> {
    let mut causes = match view.role {
        Role::Server => of_server(view),
        Role::Aggregator => of_aggregator(view),
        Role::Client if view.reads => of_reader(view),
        Role::Client => of_client(view),
    };
    attribute_to_evidence(view, &mut causes);
    causes
}

fn of_server(view: &View) -> Vec<Cause> {
    if view.servers.get(&view.me) == Some(&ServerState::Retired) {
        // Nothing else concerns it any more.
        return vec![Cause::Retired];
    }
    if let Some(round) = view.diverged_at {
        // Every other cause would be derived from a state that the leader does not share.
        return vec![Cause::Diverged(round)];
    }
    if view.voters.is_empty() {
        // Without a log, no other cause can be determined.
        let unlisted_by = view.unlisted_by.iter().copied().collect();
        return vec![Cause::NotInCommittee { astray: view.astray.clone(), unlisted_by }];
    }
    let mut causes = Vec::new();
    let alive = view.voters.iter().filter(|voter| view.can_vote(voter)).count();
    let led = view.leader.is_some();
    if alive < majority(view.voters.len()) && (!led || view.is_stalled()) {
        let absent = view.voters.iter().filter(|voter| !view.answers(voter)).copied().collect();
        let forgot = view.old_disks.iter().copied().collect();
        causes.push(Cause::NoQuorum { led, alive, voters: view.voters.len(), absent, forgot });
        if view.is_majority_lost() {
            causes.push(Cause::MajorityLost(view.old_disks.iter().copied().collect()));
        }
    } else if !led {
        let far = || view.far.iter().copied().collect();
        causes.push(cut_to(view, view.me).unwrap_or_else(|| Cause::Election { far: far() }));
    }
    let votes = view.voters.contains(&view.me);
    let agrees = causes.is_empty();
    if view.old_disks.contains(&view.me) {
        // Without a majority it will never catch up.
        causes.extend((!view.is_majority_lost()).then_some(Cause::VoteOfOldDisk));
    } else if !votes {
        // In the part of the log that it has so far it may not even be a learner.
        causes.push(Cause::CatchingUp);
    }
    match view.servers.get(&view.me) {
        Some(ServerState::Registered) => {}
        Some(ServerState::Leaving) => causes.push(Cause::Leaving),
        Some(ServerState::Departed | ServerState::Retired) | None => causes.push(Cause::NotRegistered),
    }
    if !votes {
        // Its view of the other nodes may be far out of date.
        return causes;
    }
    let is_missing = |voter: &&PeerId| {
        **voter != view.me && view.linked.contains(*voter) && !view.servers.contains_key(*voter)
    };
    let missing: Vec<PeerId> = view.voters.iter().filter(is_missing).copied().collect();
    if !missing.is_empty() {
        causes.push(Cause::BundlesMissing(missing));
    }
    let is_new = view.finalized.is_none() && view.records.is_empty();
    if is_new && count(view.voters.len()) < view.first_voters {
        causes.push(Cause::FirstVoters { voters: view.voters.len(), wanted: view.first_voters });
    }
    let stalled = view.is_stalled();
    match (view.aggregator, view.appointed) {
        (None, _) => causes.push(Cause::NoAggregator),
        (Some(in_log), Some(named)) if view.declines_aggregator => {
            causes.push(Cause::AggregatorNotNamed { in_log, named });
        }
        (Some(aggregator), _) if stalled && !view.linked.contains(&aggregator) => {
            causes.push(Cause::AggregatorAway(aggregator));
        }
        (Some(_), _) => {}
    }
    if view.clients < view.min_participants {
        causes.push(Cause::TooFewClients { clients: view.clients, floor: view.min_participants });
    }
    let servers = view.servers.values().filter(|state| **state == ServerState::Registered).count();
    if view.open.is_none() && servers > 0 && servers < view.roster_floor {
        causes.push(Cause::TooFewServers { servers, floor: view.roster_floor });
    }
    // Other servers may be finishing rounds without this one.
    let quota = view.refused_max;
    causes.extend(view.unlisted_clients.map(|clients| Cause::UnlistedClients { clients, quota }));
    // Without consensus, no single peer is at fault for a waiting round.
    if stalled && agrees {
        if let Some(clients) = view.unfit_clients {
            causes.push(Cause::UnfitClients(clients));
        } else if let Some(open) = late(view).filter(|_| view.unlisted_clients.is_none()) {
            causes.extend(awaited(view, open.round, &open.awaits));
        } else if causes.is_empty() {
            // Until the next round is late, report what the last one waited for.
            match view.abandoned.as_ref().filter(|abandoned| abandoned.age <= view.patience) {
                Some(abandoned) => causes.extend(awaited(view, abandoned.round, &abandoned.awaits)),
                None if view.open.is_some() || view.unexplained < LATE => {}
                None => causes.push(Cause::NoRounds),
            }
        }
    }
    if view.min_participants < 2 {
        causes.push(Cause::NoAnonymity);
    }
    causes
}

const _: () =
    assert!(LATE.as_secs() < CONNECT_TIMEOUT.as_secs(), "what is late is named before a publisher gives up");

/// The open round, if what it waits for takes longer than it should.
fn late(view: &View) -> Option<&OpenRound> {
    view.open.as_ref().filter(|open| open.age >= LATE)
}

/// What an open round waits for, as a server sees it.
fn awaited(view: &View, round: Round, awaits: &Awaits) -> Vec<Cause> {
    // If the log holds nothing from any reachable server, the log itself is stuck: a majority is gone, which shows only
    // later.
    let is_stuck = |missing: &[PeerId]| {
        missing.len() > 1 && view.voters.iter().all(|voter| missing.contains(voter) || !view.answers(voter))
    };
    let silent_leader = view.leader.filter(|_| view.leader_is_silent);
    // A server that answers is not named while its part cannot reach the log.
    let linked = |missing: &[PeerId]| {
        let spares =
            silent_leader.is_some() || is_stuck(missing) && !missing.iter().all(|peer| view.answers(peer));
        let named = missing.iter().map(|peer| (*peer, view.answers(peer)));
        named
            .filter(|(peer, answers)| !(spares && *answers) || silent_leader == Some(*peer))
            .collect::<Vec<_>>()
    };
    // A server that others reach but this one does not indicates a cut link.
    let cut = |missing: &[PeerId]| missing.iter().find_map(|peer| cut_to(view, *peer));
    let servers = |cause: Cause, missing: &[PeerId]| [cause].into_iter().chain(cut(missing)).collect();
    let of_leader = || vec![cut(silent_leader.as_slice()).unwrap_or(Cause::NoRounds)];
    match awaits {
        Awaits::HeaderSignatures(missing) | Awaits::Partials(missing)
            if silent_leader.is_some() && linked(missing).is_empty() =>
        {
            of_leader()
        }
        Awaits::HeaderSignatures(missing)
            if is_stuck(missing) && missing.iter().all(|peer| view.answers(peer)) =>
        {
            vec![Cause::NoRounds]
        }
        Awaits::HeaderSignatures(missing) => {
            servers(Cause::Unsigned { round, missing: linked(missing) }, missing)
        }
        Awaits::Partials(missing) => {
            servers(Cause::MissingPartial { round, missing: linked(missing) }, missing)
        }
        Awaits::Aggregate => match &view.turnout {
            // Ignore the turnout of an earlier round. After an abandoned round, the next one may already have the same
            // shortfall.
            Some(turnout) if turnout.round >= round => vec![lacking(view, turnout)],
            // An absent aggregator is reported as a separate cause.
            _ if view.aggregator.is_some_and(|aggregator| !view.linked.contains(&aggregator)) => Vec::new(),
            // The round has waited for the link, not for the aggregator.
            _ if view.aggregator_just_linked => Vec::new(),
            // The aggregate may have gone to the leader alone.
            _ if silent_leader.is_some() => of_leader(),
            _ => vec![Cause::NoAggregate { round, aggregator: view.aggregator }],
        },
        Awaits::Servers(missing) => vec![Cause::AggregateNotApplied { round, missing: missing.clone() }],
    }
}

/// A cut link between a server and another voter.
fn cut_to(view: &View, server: PeerId) -> Option<Cause> {
    let (one, other) = *view.cut.iter().find(|(one, other)| *one == server || *other == server)?;
    Some(Cause::LinkCut { one, other })
}

fn lacking(view: &View, turnout: &Turnout) -> Cause {
    let is_away = |(_, state): &(&PeerId, &ServerState)| **state == ServerState::Departed;
    let away = view.servers.iter().filter(is_away).map(|(peer, _)| *peer).collect();
    Cause::TooFewEnvelopes { floor: view.envelopes_needed(turnout.round), turnout: turnout.clone(), away }
}

fn of_aggregator(view: &View) -> Vec<Cause> {
    if let Some(relaying) = &view.relaying {
        let unused = view.aggregator.is_none().then(|| Cause::RelayUnused(relaying.unaccepted_by.clone()));
        return Vec::from_iter(unused.or(view.is_stalled().then_some(Cause::NoBroadcast)));
    }
    // Each of these causes makes the following ones irrelevant.
    let cause = if view.linked.is_empty() {
        Cause::NoServer
    } else if view.strangers_only {
        Cause::StrangersOnly
    } else if view.aggregator.is_none() {
        Cause::NotApproved { refused: view.disapproved.clone() }
    } else if view.clients < view.min_participants && view.stands_by_for().is_none() {
        Cause::TooFewClients { clients: view.clients, floor: view.min_participants }
    } else if !view.is_stalled() {
        return Vec::new();
    } else if let Some(round) = view.untrusted_round {
        Cause::UntrustedRoster(round)
    } else if let Some(OpenRound { round, awaits: Awaits::Servers(missing), .. }) = late(view) {
        Cause::AggregateNotApplied { round: *round, missing: missing.clone() }
    } else if let Some(turnout) = &view.turnout {
        lacking(view, turnout)
    } else {
        Cause::NoHeader
    };
    vec![cause]
}

fn of_client(view: &View) -> Vec<Cause> {
    let mut causes = Vec::new();
    let has_path = view.aggregator.is_some_and(|aggregator| view.reaches(&aggregator));
    if view.unbonded >= CONNECT_TIMEOUT {
        causes.push(Cause::ConnectTimeout { instance: view.instance.clone(), answers: has_path });
    }
    let uncountersigned = view.uncountersigned.clone();
    if view.has_relays && !has_path {
        causes.push(Cause::NoUsableRelay(view.uplinks.clone()));
    }
    match (view.aggregator, &view.declined) {
        // It has had no time to try the aggregator itself.
        _ if view.has_relays && !has_path && !view.has_tried_aggregator => {}
        (None, _) => causes.push(Cause::NoAggregatorKnown),
        (Some(aggregator), _) if !has_path => {
            causes.push(Cause::AggregatorUnreachable(aggregator));
        }
        (Some(_), _) if view.barred => causes.push(Cause::Barred),
        // Its place in the client set is named in other words.
        (Some(_), Some(declined)) if declined.reason != Refused::NotInRegistry => {
            let is_about_servers = matches!(
                declined.reason,
                Refused::RosterTooSmall | Refused::PinMissing | Refused::UnfitServer
            );
            causes.push(Cause::Declines {
                reason: declined.reason,
                servers: declined.servers,
                floor: declined.floor,
                missing: if is_about_servers { declined.missing.clone() } else { Vec::new() },
            });
        }
        (Some(_), _) if !view.enrolled && uncountersigned.is_none() => causes.push(Cause::NotEnrolled),
        (Some(_), _) => {}
    }
    if matches!(causes.last(), Some(Cause::Barred | Cause::Declines { reason: Refused::RefusedClient, .. })) {
        causes.push(Cause::MaybeUnlisted(view.me));
    }
    causes.extend(uncountersigned.map(|(round, missing)| Cause::NotCountersigned { round, missing }));
    if causes.is_empty() && view.is_stalled() {
        causes.push(Cause::NoBroadcast);
    }
    if let Some((floor, round_floor)) = view.client_floors.filter(|(own, of_round)| own > of_round) {
        causes.push(Cause::CoverOnly { floor, round_floor });
    }
    causes
}

fn of_reader(view: &View) -> Vec<Cause> {
    let mut causes = Vec::new();
    if view.unbonded >= CONNECT_TIMEOUT {
        causes.push(Cause::ConnectTimeout { instance: view.instance.clone(), answers: false });
    }
    if view.linked.is_empty() {
        causes.push(Cause::NobodyLinked);
    } else if view.is_stalled() {
        causes.push(Cause::NoBroadcast);
    }
    causes
}

/// Servers that a round waits for: what helps depends on whether they answer.
fn awaited_servers(f: &mut fmt::Formatter<'_>, missing: &[(PeerId, bool)]) -> fmt::Result {
    f.write_str(&names(missing.iter().map(|(peer, _)| peer)))?;
    let gone: Vec<&PeerId> = missing.iter().filter(|(_, linked)| !linked).map(|(peer, _)| peer).collect();
    if gone.is_empty() {
        let which = if missing.len() == 1 {
            "which is linked: see the log of that server"
        } else {
            "which are linked: see their logs"
        };
        return write!(f, ", {which}");
    }
    let which = if gone.len() == missing.len() { String::new() } else { format!(" {}", names(gone)) };
    write!(
        f,
        "; not reachable{which}: start it again, or retire it with zipnet retire --dead if it is \
         permanently down"
    )
}

/// The explanation and remedy for a client's reason to decline, shared by all roles.
pub(super) const fn decline_hint(reason: Refused) -> &'static str {
    match reason {
        Refused::RosterTooSmall => {
            "the roster is smaller than they accept: bring the missing server back or add one, restart the \
             clients, or set ZIPNET_MIN_SERVERS on them"
        }
        Refused::PinMissing => {
            "a server that they pin is not in the roster, or too many operators have resigned"
        }
        Refused::ParamsMismatch => "they use different round parameters",
        Refused::UnfitServer => {
            "a server in the roster has not proved to them that it runs an admitted image"
        }
        Refused::NotInRegistry => "they are waiting to be registered",
        Refused::RefusedClient => {
            "a server does not accept them: they are not in its ZIPNET_ALLOWED_CLIENTS, its operator refuses \
             them, or its log gives the reason"
        }
        Refused::NotAggregator => "they are not linked with the round's aggregator",
        Refused::WrongLog => {
            "they follow a different log: check whether they are configured for two committees"
        }
        _ => "see their status for details",
    }
}

fn envelopes(f: &mut fmt::Formatter<'_>, floor: u32, turnout: &Turnout, away: &[PeerId]) -> fmt::Result {
    let Turnout { round, envelopes, absent, declined, .. } = turnout;
    write!(f, "round {round} is waiting for clients: {envelopes} of {floor} envelopes received")?;
    if *absent > 0 {
        write!(f, "; registered clients not linked with the aggregator: {absent}")?;
    }
    for (reason, clients) in declined {
        write!(f, "; {clients} declined, reason {reason}: {}", decline_hint(*reason))?;
    }
    if !away.is_empty() {
        write!(f, "; servers that are away: {}", names(away))?;
    }
    Ok(())
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotInCommittee { unlisted_by, .. } if !unlisted_by.is_empty() => write!(
                f,
                "not in the committee: this server is not in ZIPNET_ALLOWED_SERVERS of {}; ask their \
                 operators to add its peer id",
                names(unlisted_by)
            ),
            Self::NotInCommittee { astray, .. } => f.write_str(
                &astray
                    .as_ref()
                    .and_then(explain)
                    .unwrap_or_else(|| "not in the committee yet: waiting for a leader to send the log".to_owned()),
            ),
            Self::NoQuorum { led, alive, voters, absent, forgot } => {
                let what = if *led { "no majority" } else { "no leader" };
                let needed = majority(*voters);
                write!(f, "{what}: {alive} of {voters} voters are reachable and {needed} are needed")?;
                if !absent.is_empty() {
                    write!(f, "; not reachable: {}", names(absent))?;
                }
                if !forgot.is_empty() {
                    write!(f, "; lost the disk that holds its vote: {}", names(forgot))?;
                }
                Ok(())
            }
            Self::Election { far } if far.is_empty() => f.write_str("no leader: an election is in progress"),
            Self::Election { far } => write!(
                f,
                "no leader: an election is in progress, and the latency between {} and this server is too \
                 high for either to lead: check the network between them, or move one closer to the others",
                names(far)
            ),
            Self::LinkCut { one, other } => write!(
                f,
                "{} and {} cannot reach each other, although other servers reach both: check the network \
                 between them",
                names([one]),
                names([other])
            ),
            Self::VoteOfOldDisk => f.write_str(
                "this server has a new disk and is catching up; its vote still belongs to the old disk: do \
                 not replace another disk until it votes",
            ),
            Self::CatchingUp => f.write_str("this server has no vote yet: it is catching up with the log"),
            Self::Leaving => f.write_str("this server is leaving permanently"),
            Self::Retired => f.write_str("this server was retired; its identity is barred"),
            Self::NotRegistered => {
                f.write_str("bundles are not replicated: this server's bundle is not in the registry")
            }
            Self::BundlesMissing(missing) => {
                write!(f, "bundles are not replicated: not in the registry: {}", names(missing))
            }
            Self::FirstVoters { voters, wanted } => {
                write!(f, "the first round is waiting for servers: {voters} of {wanted} have a vote")
            }
            Self::NoAggregator => {
                f.write_str("no aggregator is registered: start one; if ZIPNET_AGGREGATOR is set, it must \
                     be the one named there")
            }
            Self::AggregatorAway(aggregator) => write!(
                f,
                "the aggregator {} is not linked with this server: start it again, or if it is permanently \
                 down, start another one and run zipnet approve on every server",
                aggregator.short()
            ),
            Self::TooFewClients { clients, floor } => {
                write!(f, "too few clients: {clients} registered, but ZIPNET_MIN_PARTICIPANTS requires {floor}")
            }
            Self::UnfitClients(clients) => write!(
                f,
                "{clients} registered clients have not proved to this server that they run an admitted \
                 image, and it cannot exclude that many, or too few would remain: run admitted images on \
                 them, set ZIPNET_GATED_CLIENTS on the aggregator as well, and withdraw any client \
                 refusals that are not needed"
            ),
            Self::UnlistedClients { clients, quota } => write!(
                f,
                "this server takes part in no round: {clients} registered clients are not in its \
                 ZIPNET_ALLOWED_CLIENTS or have invalid bundles, and either that exceeds its quota of {quota} \
                 exclusions, refusals included, or too few would remain: add them to this server's list, or \
                 give the aggregator a list without them"
            ),
            Self::TooFewServers { servers, floor } => write!(
                f,
                "too few servers: {servers} take part, and the largest ZIPNET_MIN_SERVERS among them is {floor}"
            ),
            Self::Unsigned { round, missing } => {
                write!(f, "round {round} is waiting for the header signature of ")?;
                awaited_servers(f, missing)
            }
            Self::TooFewEnvelopes { floor, turnout, away } => envelopes(f, *floor, turnout, away),
            Self::NoAggregate { round, aggregator } => match aggregator {
                Some(aggregator) => write!(
                    f,
                    "round {round} is waiting for the aggregate of {}, which is linked: see its status for \
                     the cause",
                    aggregator.short()
                ),
                None => write!(f, "round {round} is waiting for an aggregate"),
            },
            Self::MissingPartial { round, missing } => {
                write!(f, "round {round} is waiting for the partial of ")?;
                awaited_servers(f, missing)
            }
            Self::NoRounds => f.write_str(
                "no round was finalized within the time that this server expects: see the leader's log, \
                 and compare its ZIPNET_ROUND_PERIOD with this server's",
            ),
            Self::NoAnonymity => f.write_str(
                "no anonymity: ZIPNET_MIN_PARTICIPANTS is 1, so a round with one participant reveals its \
                 author",
            ),
            Self::NoServer => f.write_str("no server is linked: check ZIPNET_BOOTSTRAP"),
            Self::StrangersOnly => f.write_str(
                "no trusted server is linked: check ZIPNET_SERVERS; if all servers were replaced, restart \
                 this aggregator with ZIPNET_BOOTSTRAP",
            ),
            Self::UntrustedRoster(round) => write!(
                f,
                "round {round} is not folded, because too few of the servers that this aggregator trusts \
                 take part in it: start the missing servers, or confirm the roster with the servers' \
                 operators and restart this aggregator with it in ZIPNET_SERVERS"
            ),
            Self::NotApproved { refused } => {
                f.write_str("not approved yet: a majority of the servers must approve this aggregator")?;
                for (server, reason) in refused {
                    let hint = match reason {
                        Refused::AggregatorNotConfigured => "its ZIPNET_AGGREGATOR names a different \
                             aggregator",
                        Refused::NotAggregator => "the committee uses a different aggregator",
                        _ => "see its log for details",
                    };
                    write!(f, "; {} reports {reason}: {hint}", names([server]))?;
                }
                if refused.is_empty() {
                    return Ok(());
                }
                f.write_str("; to replace the current aggregator, run zipnet approve on every server")
            }
            Self::AggregateNotApplied { round, missing } => write!(
                f,
                "the aggregate of round {round} was sent but is not in the log: waiting for {}; see the \
                 status of a server",
                names(missing)
            ),
            Self::NoHeader => f.write_str(
                "no round was finalized within the expected time, and no round is waiting for this \
                 aggregator: see the status of a server",
            ),
            Self::ConnectTimeout { instance, answers } => f.write_str(&connect_timeout(instance, *answers)),
            Self::NoAggregatorKnown => {
                f.write_str("no aggregator is known: check ZIPNET_BOOTSTRAP and ZIPNET_INSTANCE")
            }
            Self::AggregatorUnreachable(aggregator) => {
                write!(f, "the aggregator {} is not reachable", aggregator.short())
            }
            Self::Barred => f.write_str(
                "refused: this client is not on the allow-list, or a server's operator has refused it within the last 16 rounds",
            ),
            Self::MaybeUnlisted(client) => write!(
                f,
                "this client may not be on the allow-list: ask the operators to add its peer id {client} to \
                 ZIPNET_ALLOWED_CLIENTS; without ZIPNET_SECRET, the id changes at every start"
            ),
            Self::NotEnrolled => f.write_str("no round has listed this client yet; if this lasts, see the status of a server"),
            Self::Declines { reason: Refused::RosterTooSmall, servers, floor, missing } => write!(
                f,
                "this client declines rounds, reason {}: the roster has {servers} servers, and it requires \
                 {floor}{}; it waits for a larger roster; to accept this one, restart the client or set \
                 ZIPNET_MIN_SERVERS",
                Refused::RosterTooSmall,
                and_missing(missing)
            ),
            Self::Declines { reason: Refused::PinMissing, missing, .. } if missing.is_empty() => write!(
                f,
                "this client declines rounds, reason {}: too many operators have resigned; get a new descriptor",
                Refused::PinMissing
            ),
            Self::Declines { reason: Refused::PinMissing, missing, .. } => write!(
                f,
                "this client declines rounds, reason {}: its descriptor or ZIPNET_SERVERS pins servers that \
                 are not in the roster{}",
                Refused::PinMissing,
                and_missing(missing)
            ),
            Self::Declines { reason: Refused::ParamsMismatch, .. } => write!(
                f,
                "this client declines rounds, reason {}: its round parameters differ from the servers'",
                Refused::ParamsMismatch
            ),
            Self::Declines { reason: Refused::UnfitServer, .. } => write!(
                f,
                "this client declines rounds, reason {}: a server in the roster has not proved that it \
                 runs an admitted image; see this client's log for the server and the reason",
                Refused::UnfitServer
            ),
            Self::Declines { reason: Refused::RefusedClient, .. } => write!(
                f,
                "this client declines rounds, reason {}: a server does not accept it, either because its \
                 operator refuses it or because this client has not proved that it runs an admitted image",
                Refused::RefusedClient
            ),
            Self::Declines { reason, .. } => write!(f, "this client declines rounds, reason {reason}"),
            Self::NoBroadcast => f.write_str(
                "no broadcast was received within the expected time: see the status of a server or of the \
                 aggregator",
            ),
            Self::Diverged(round) => write!(
                f,
                "this server's state has diverged from the leader's since round {round}: a server is \
                 dishonest or has a defect. Stop this server and keep a copy of its state folder and audit \
                 log as evidence; do not wipe it before the operators have found the cause"
            ),
            Self::MajorityLost(_) => f.write_str(MAJORITY_LOST),
            Self::AggregatorNotNamed { in_log, named } => write!(
                f,
                "this server is not signing rounds: the committee's aggregator is {}, but this server's \
                 operator chose {}. If you agreed to that change, run zipnet approve here; if not, the \
                 committee secret may have been stolen",
                in_log.short(),
                named.short()
            ),
            Self::CoverOnly { floor, round_floor } => write!(
                f,
                "this client sends only cover traffic: its ZIPNET_MIN_PARTICIPANTS is {floor}, but the \
                 servers guarantee only {round_floor}; ask their operators to raise theirs, or lower this \
                 one"
            ),
            Self::NotCountersigned { round, missing } => write!(
                f,
                "this client skips rounds because it sets ZIPNET_REQUIRE_COUNTERSIGNATURES: round {round} has \
                 no valid countersignature of {}; check that these servers and the aggregator run a release \
                 that sends them. If they do, a host may be forging its guest's signatures",
                names(missing)
            ),
            Self::RelayUnused(unaccepted_by) => match unaccepted_by.first() {
                None => f.write_str("the aggregator in use is not linked with this relay: check ZIPNET_RELAY_OF"),
                Some(aggregator) => write!(
                    f,
                    "the aggregator {} has not accepted this relay: add the relay to its ZIPNET_RELAYS; if it sets \
                     ZIPNET_GATED_CLIENTS, set that here too",
                    aggregator.short()
                ),
            },
            Self::NoUsableRelay(relays) => write!(
                f,
                "no relay is usable, so this client falls back to the aggregator: see the status of {}",
                Vec::from_iter(relays.iter().map(|relay| format!("relay {}", relay.short()))).join(", ")
            ),
            Self::NobodyLinked => f.write_str(
                "no server and no aggregator is linked: check ZIPNET_BOOTSTRAP and ZIPNET_INSTANCE",
            ),
            Self::EvidenceRefused { refused, by, roles } => {
                let name = |peer: &PeerId| format!("{}-{}", roles.get(peer).unwrap_or(&"server"), peer.short());
                let names = |peers: &[PeerId]| Vec::from_iter(peers.iter().map(name)).join(", ");
                f.write_str("attestation evidence is refused: ")?;
                if !refused.is_empty() {
                    write!(f, "this node refuses the evidence of {}", names(refused))?;
                }
                if !by.is_empty() {
                    let and = if refused.is_empty() { "" } else { "; " };
                    write!(f, "{and}this node's evidence is refused by {}", names(by))?;
                }
                f.write_str("; see the status of the refusing node for the reason and the remedy")
            }
        }
    }
}

fn and_missing(missing: &[PeerId]) -> String {
    if missing.is_empty() { String::new() } else { format!("; missing: {}", names(missing)) }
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
