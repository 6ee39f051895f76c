//! The snapshot of a node's state from which its status is derived.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::attestation::{Clearance, Rejection};
use zipnet_core::types::id::{Digest, GroupId, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::broadcast;
use zipnet_core::wire::message::{Record, Turnout};

use crate::committee::founding::{Step, is_majority_lost};
use crate::committee::members::{Removal, ServerState};
use crate::status::own_rounds::series_status;

/// What a node knows of itself and the others.
#[derive(Clone, Debug)]
pub struct View {
    /// The instance's name.
    pub instance: String,
    /// Its round parameters.
    pub params: RoundParams,
    /// This node.
    pub me: PeerId,
    /// Its role.
    pub role: Role,
    /// How long it has been up.
    pub uptime: Duration,
    /// The committee that a server belongs to.
    pub group: Option<GroupId>,
    /// The log of a server's committee.
    pub log: Option<LogId>,
    /// Whether no change of the voters is under way. True on clients and the aggregator.
    pub members_settled: bool,
    /// The leader, as far as this node knows.
    pub leader: Option<PeerId>,
    /// Whether a follower has not heard from it for several heartbeats.
    pub leader_is_silent: bool,
    /// Servers whose vote counts. Empty on clients and the aggregator.
    pub voters: BTreeSet<PeerId>,
    /// Servers that receive the log without a vote.
    pub learners: BTreeSet<PeerId>,
    /// Voters whose vote belongs to a disk that they no longer have. It cannot be cast until it moves to the new disk.
    pub old_disks: BTreeSet<PeerId>,
    /// Whether the disk of this server has a vote, agreed upon, and no other disk of it has one.
    pub votes: bool,
    /// What the committee says about each server it has heard of.
    pub servers: BTreeMap<PeerId, ServerState>,
    /// Servers and aggregator that this node is linked with.
    pub linked: BTreeSet<PeerId>,
    /// How many voters the first round waits for.
    pub first_voters: u32,
    /// What a server that has had no log for some time waits for.
    pub astray: Option<Step>,
    /// The aggregator of the log, or the one that a client uses.
    pub aggregator: Option<PeerId>,
    /// Whether the link with it is too new for it to have delivered anything late.
    pub aggregator_just_linked: bool,
    /// The first entry of a server's `ZIPNET_AGGREGATOR`.
    pub configured: Option<PeerId>,
    /// All entries, if there are several.
    pub listed: Vec<PeerId>,
    /// Those that may take over from the log's aggregator. None while the operator has approved one outside the list.
    pub standbys: Vec<PeerId>,
    /// An aggregator's relays, each with its number of clients if it is linked and accepted.
    pub relays: Vec<(PeerId, Option<usize>)>,
    /// Set on a relay.
    pub relaying: Option<Relaying>,
    /// Whether a client has `ZIPNET_RELAYS`.
    pub has_relays: bool,
    /// The relay that a client uses.
    pub relay: Option<PeerId>,
    /// A client's relays in its order of preference, or the aggregators of a relay.
    pub uplinks: Vec<PeerId>,
    /// Whether a client with relays has dialed the aggregator for long enough to have reached it.
    pub has_tried_aggregator: bool,
    /// The aggregator that a server's operator has named: by `zipnet approve`, or else by `ZIPNET_AGGREGATOR`.
    pub appointed: Option<PeerId>,
    /// A server signs no header of the log's aggregator.
    pub declines_aggregator: bool,
    /// A server was started with `ZIPNET_NEW_LOG`.
    pub new_log: bool,
    /// A client pins no server.
    pub unpinned: bool,
    /// How often this node announces itself.
    pub announce_interval: Duration,
    /// How many clients have declined the newest round at an aggregator, by their reason.
    pub declines: Vec<(Refused, u32)>,
    /// How many registered clients a server has missed in each of the last two records, at least.
    pub missed_clients: u32,
    /// The participant floor of a client, and that of the last round in which it took part.
    pub client_floors: Option<(u32, u32)>,
    /// The round that a client is skipping for lack of countersignatures, and the servers that lack one.
    pub uncountersigned: Option<(Round, Vec<PeerId>)>,
    /// A reader's first round, and the log with its newest round if that is far from reaching it.
    pub behind_start: Option<(Round, LogId, Round)>,
    /// The open round.
    pub open: Option<OpenRound>,
    /// The last round, if it was given up, and how long ago that was. Empty on clients and the aggregator.
    pub abandoned: Option<OpenRound>,
    /// How long rounds have stalled with no cause known to this server.
    pub unexplained: Duration,
    /// The roster of the open round, or of the last one.
    pub roster: Vec<PeerId>,
    /// Clients in the registry.
    pub clients: u32,
    /// The clients that each server refuses; servers that refuse none are left out.
    pub refusals: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// The clients that the operator of this server refuses and that are registered all the same.
    pub unrefused: BTreeSet<PeerId>,
    /// The number of registered clients without valid evidence, if it exceeds what a server may exclude.
    pub unfit_clients: Option<u32>,
    /// The number of registered clients that the allow-list excludes, if they keep this server from rounds.
    pub unlisted_clients: Option<u32>,
    /// The round whose opening first showed that a server's state differs from the leader's.
    pub diverged_at: Option<Round>,
    /// How many clients one server may keep out.
    pub refused_max: usize,
    /// The largest participant floor among the registered servers.
    pub min_participants: u32,
    /// The largest roster floor among the registered servers; `None`: all of them.
    pub min_servers: Option<u32>,
    /// The fewest servers that a roster may have, as the registered servers ask for.
    pub roster_floor: usize,
    /// Voters that answer this server too late for one of the two to lead.
    pub far: BTreeSet<PeerId>,
    /// Links between voters that have been cut for some time, each by the lower and the higher of the two.
    pub cut: BTreeSet<(PeerId, PeerId)>,
    /// How many clients take part in the open round, from the moment on when they were waited for long enough; until then,
    /// how many took part in the last one if too few did.
    pub turnout: Option<Turnout>,
    /// The repeat that the newest record announces, and the number of participants, all of which it needs.
    pub repeat: Option<(Round, u32)>,
    /// Servers that do not approve this aggregator, and why.
    pub disapproved: Vec<(PeerId, Refused)>,
    /// The last header that a client was shown, if it takes no part under it.
    pub declined: Option<Declined>,
    /// The last round that this process saw finalized while it took part, and how long ago that was.
    pub finalized: Option<Finalized>,
    /// How many there were.
    pub finalized_count: u64,
    /// The newest finalized rounds that a server holds, oldest first.
    pub records: Vec<RecordView>,
    /// How long a round may take: a server's period and deadline together; elsewhere their defaults, or longer if rounds
    /// are seen to be rarer.
    pub patience: Duration,
    /// Whether an aggregator is linked with servers, but trusts none of them.
    pub strangers_only: bool,
    /// The last round that an aggregator has rejected for its roster, unless it has accepted one since.
    pub untrusted_round: Option<Round>,
    /// Whether a client is in the registry.
    pub enrolled: bool,
    /// Whether servers have refused this client.
    pub barred: bool,
    /// How long a client has been without an aggregator or unregistered, or a reader without a source.
    pub unbonded: Duration,
    /// Whether a client only reads.
    pub reads: bool,
    /// This node's attestation results for itself, then for servers.
    pub evidence: Vec<(PeerId, Result<Clearance, Rejection>)>,
    /// The peers that reject this node's evidence.
    pub unfit_for: BTreeSet<PeerId>,
    /// The peers that refuse this node and have the aggregator's role in their hello.
    pub refusing_aggregators: BTreeSet<PeerId>,
    /// Servers that do not admit this one, because it is not on their lists.
    pub unlisted_by: BTreeSet<PeerId>,
    /// The known peers that have a server allow-list, if this server has none.
    pub with_server_list: BTreeSet<PeerId>,
    /// The known peers that have a client allow-list, if this node has none.
    pub with_client_list: BTreeSet<PeerId>,
    /// Other warnings.
    pub warnings: Vec<String>,
}

/// The state of a relay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relaying {
    /// How many clients it serves.
    pub clients: usize,
    /// The linked aggregators that have not accepted it.
    pub unaccepted_by: Vec<PeerId>,
}

/// The open round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenRound {
    /// Its number.
    pub round: Round,
    /// How long it has waited for that.
    pub age: Duration,
    /// What it waits for.
    pub awaits: Awaits,
}

/// What a round waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaits {
    /// Signatures under the header.
    HeaderSignatures(Vec<PeerId>),
    /// The aggregate.
    Aggregate,
    /// Partials.
    Partials(Vec<PeerId>),
    /// Servers that have not put the aggregate into the log: on a server, the leader.
    Servers(Vec<PeerId>),
}

/// A header under which a client takes no part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declined {
    /// Why.
    pub reason: Refused,
    /// How many servers its roster has.
    pub servers: usize,
    /// How many the client insists on.
    pub floor: usize,
    /// Those of them that are not in the roster.
    pub missing: Vec<PeerId>,
}

/// The last finalized round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finalized {
    /// Its number.
    pub round: Round,
    /// How many took part.
    pub participants: u32,
    /// How long ago.
    pub age: Duration,
}

/// A finalized round, without its broadcast.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordView {
    /// Of the log.
    pub log: LogId,
    /// Its number.
    pub round: Round,
    /// Of the record.
    pub digest: Digest,
    /// Of the record before it.
    pub previous: Digest,
    /// How many took part.
    pub participants: u32,
    /// The roster.
    pub servers: Vec<PeerId>,
    /// Whether every server of the roster has signed it.
    pub confirmed: bool,
    /// The verdict of a coded round, and its place in its series.
    pub status: Option<broadcast::Status>,
}

impl RecordView {
    /// What is shown of a record of either layout.
    #[must_use]
    pub fn with_params(params: &RoundParams, record: &Record, digest: Digest, confirmed: bool) -> Self {
        Self { status: series_status(params, record), ..Self::of(record, digest, confirmed) }
    }

    /// What is shown of a record of the slot layout.
    #[must_use]
    pub fn of(record: &Record, digest: Digest, confirmed: bool) -> Self {
        Self {
            log: record.log,
            round: record.round,
            digest,
            previous: record.previous,
            participants: record.participants.count_ones(),
            servers: record.servers.clone(),
            confirmed,
            status: None,
        }
    }
}

impl View {
    /// The view of a node that has just started and has no links.
    #[must_use]
    pub fn lonely(instance: &str, me: PeerId, role: Role) -> Self {
        Self {
            instance: instance.to_owned(),
            params: RoundParams::DEFAULT,
            me,
            role,
            uptime: Duration::ZERO,
            group: None,
            log: None,
            members_settled: true,
            leader: None,
            leader_is_silent: false,
            voters: BTreeSet::new(),
            learners: BTreeSet::new(),
            old_disks: BTreeSet::new(),
            votes: false,
            servers: BTreeMap::new(),
            linked: BTreeSet::new(),
            first_voters: 3,
            astray: None,
            aggregator: None,
            aggregator_just_linked: false,
            configured: None,
            listed: Vec::new(),
            standbys: Vec::new(),
            relays: Vec::new(),
            relaying: None,
            has_relays: false,
            relay: None,
            uplinks: Vec::new(),
            has_tried_aggregator: false,
            appointed: None,
            declines_aggregator: false,
            new_log: false,
            unpinned: false,
            announce_interval: Duration::ZERO,
            declines: Vec::new(),
            missed_clients: 0,
            client_floors: None,
            uncountersigned: None,
            behind_start: None,
            open: None,
            abandoned: None,
            unexplained: Duration::ZERO,
            roster: Vec::new(),
            clients: 0,
            refusals: BTreeMap::new(),
            unrefused: BTreeSet::new(),
            unfit_clients: None,
            unlisted_clients: None,
            diverged_at: None,
            refused_max: 0,
            min_participants: 1,
            min_servers: None,
            roster_floor: 0,
            far: BTreeSet::new(),
            cut: BTreeSet::new(),
            turnout: None,
            repeat: None,
            disapproved: Vec::new(),
            declined: None,
            finalized: None,
            finalized_count: 0,
            records: Vec::new(),
            patience: Duration::from_secs(18),
            strangers_only: false,
            untrusted_round: None,
            enrolled: false,
            barred: false,
            unbonded: Duration::ZERO,
            reads: false,
            evidence: Vec::new(),
            unfit_for: BTreeSet::new(),
            refusing_aggregators: BTreeSet::new(),
            unlisted_by: BTreeSet::new(),
            with_server_list: BTreeSet::new(),
            with_client_list: BTreeSet::new(),
            warnings: Vec::new(),
        }
    }
}

impl Default for View {
    /// A server without a name, for tests and for filling in.
    fn default() -> Self {
        Self::lonely("", PeerId::default(), Role::Server)
    }
}

impl View {
    pub(super) fn answers(&self, peer: &PeerId) -> bool {
        *peer == self.me || self.linked.contains(peer)
    }

    /// Whether a client reaches this aggregator, directly or through a relay.
    pub(super) fn reaches(&self, aggregator: &PeerId) -> bool {
        self.linked.contains(aggregator) || self.relay.is_some()
    }

    /// The servers that are not retired, some of them twice: of the log, or on other nodes of the last roster.
    pub fn known_servers(&self) -> impl Iterator<Item = PeerId> {
        let listed = self.servers.iter().filter(|(_, state)| **state != ServerState::Retired);
        let rostered = self.roster.iter().filter(|_| self.role != Role::Server);
        let linked = self.linked.iter().filter(|_| self.role == Role::Aggregator);
        let members = self.voters.iter().chain(&self.learners);
        members.chain(listed.map(|(peer, _)| peer)).chain(rostered).chain(linked).copied()
    }

    /// Whether the voters that still have their disks can never be a majority again.
    pub(super) fn is_majority_lost(&self) -> bool {
        // A server without a vote has no election timeout, so it keeps naming a leader that has stepped down.
        (self.leader.is_none() || self.is_stalled())
            && is_majority_lost(self.voters.len(), self.old_disks.len())
    }

    /// Whether this voter's vote can be cast, as far as this node knows.
    #[must_use]
    pub fn can_vote(&self, voter: &PeerId) -> bool {
        self.answers(voter) && !self.old_disks.contains(voter)
    }

    /// The input for [`crate::committee::members::may_retire`].
    #[must_use]
    pub fn removal(&self, target: PeerId, dead: bool) -> Removal {
        let asked = self.voters.iter().chain([&target]);
        let alive = asked.filter(|peer| self.can_vote(peer) || (**peer == target && self.answers(peer)));
        let alive = alive.copied().collect();
        let listed = self.servers.get(&target).is_some_and(|state| *state != ServerState::Retired);
        Removal { voters: self.voters.clone(), alive, asked: self.me, target, listed, dead }
    }

    /// Notes the repeat that the newest record announces, if any.
    pub fn expect_repeat(&mut self, params: &RoundParams, newest: Option<&Record>) {
        let continued = newest.filter(|record| series_status(params, record).is_some_and(|it| it.continues));
        self.repeat = continued
            .map(|record| (Round(record.round.0.saturating_add(1)), record.participants.count_ones()));
    }

    /// The number of envelopes that a round needs.
    pub(super) fn envelopes_needed(&self, round: Round) -> u32 {
        self.repeat.filter(|(repeat, _)| *repeat == round).map_or(self.min_participants, |(_, all)| all)
    }

    /// The aggregator in use, if this node is a standby.
    #[must_use]
    pub fn stands_by_for(&self) -> Option<PeerId> {
        self.aggregator
            .filter(|in_use| self.role == Role::Aggregator && self.relaying.is_none() && *in_use != self.me)
    }

    /// Whether no round was finalized for longer than a round may take.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        let since = self.finalized.map_or(self.uptime, |finalized| finalized.age);
        since > self.patience
    }
}
