//! The flat form in which a node publishes its state. Drivers build a [`NodeView`](super::NodeView), which is converted
//! to it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::attestation::{Clearance, Rejection};
use zipnet_core::types::id::{GroupId, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::message::{Record, Turnout};

use super::client::{Attendance, Declined};
use super::damage::RecentDamage;
use super::history::HistoryStatus;
use super::round::{Finalized, OpenRound, Progress, RecordView, announced_repeat};
use super::server::Admission;
use crate::committee::founding::Step;
use crate::committee::members::{Removal, ServerState};
use crate::connection::offer::OfferView;
use crate::connection::route::Path;

/// The state of a node of any role. Fields that its role does not have keep the values of [`View::lonely`].
#[derive(Clone, Debug)]
pub struct View {
    /// The instance's name.
    pub instance: String,
    /// The instance's round parameters.
    pub params: RoundParams,
    /// This node's peer id.
    pub me: PeerId,
    /// The role on the wire, where a relay is an aggregator and a reader is a client.
    pub role: Role,
    /// How long this node has been running.
    pub uptime: Duration,
    /// The committee that a server belongs to.
    pub group: Option<GroupId>,
    /// The log that this node follows. A client reports none.
    pub log: Option<LogId>,
    /// Whether no membership change is in progress.
    pub members_settled: bool,
    /// The leader, as far as this node knows.
    pub leader: Option<PeerId>,
    /// Whether a server has just heard from that leader or, if it leads, from a majority.
    pub is_leader_active: bool,
    /// Whether a follower has missed several of the leader's heartbeats.
    pub leader_is_silent: bool,
    /// Whether the leader has named other voters, from an entry that this server has not received yet.
    pub voters_are_outdated: bool,
    /// The servers whose vote counts.
    pub voters: BTreeSet<PeerId>,
    /// The servers that receive the log without a vote.
    pub learners: BTreeSet<PeerId>,
    /// The voters that run on another disk than the one that holds their vote, and so cannot cast it.
    pub old_disks: BTreeSet<PeerId>,
    /// Whether the committed membership gives a vote to this server's disk, and to no other disk of this server.
    pub votes: bool,
    /// The state of every server that a server's log knows.
    pub servers: BTreeMap<PeerId, ServerState>,
    /// The linked peers other than clients. An aggregator lists only servers, and a relay lists none.
    pub linked: BTreeSet<PeerId>,
    /// How many voters the first round waits for.
    pub first_voters: u32,
    /// What a server waits for, once it has been without a log for some time.
    pub astray: Option<Step>,
    /// The aggregator in use, as far as this node knows.
    pub aggregator: Option<PeerId>,
    /// Whether the link with the aggregator is too recent for any of its messages to be late.
    pub aggregator_just_linked: bool,
    /// Whether this node was frozen or suspended so recently that its peers may not have reached it again.
    pub is_resuming: bool,
    /// How much older than it seems the last round may be, because this node was frozen or suspended.
    pub hidden_round_age: Duration,
    /// See [`Config::is_test`](crate::config::Config::is_test).
    pub is_test: bool,
    /// The peers whose operators have applied another description.
    pub offers: OfferView,
    /// See [`CommonView::path`](super::CommonView::path).
    pub path: Option<Path>,
    /// See [`CommonView::link_notes`](super::CommonView::link_notes).
    pub link_notes: Vec<super::Diagnostic>,
    /// The first entry of a server's `ZIPNET_AGGREGATOR`.
    pub configured: Option<PeerId>,
    /// All entries of that variable, if there are several.
    pub listed: Vec<PeerId>,
    /// The entries that may take over. Empty while the operator has approved an aggregator outside the list.
    /// For a reader, the linked aggregators besides the first.
    pub standbys: Vec<PeerId>,
    /// An aggregator's relays, each with its number of clients if it is linked and accepted.
    pub relays: Vec<(PeerId, Option<usize>)>,
    /// Set if this node is a relay.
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
    /// Whether a server signs no header that names the log's aggregator.
    pub declines_aggregator: bool,
    /// Whether a server was started with `ZIPNET_NEW_LOG`.
    pub new_log: bool,
    /// Whether a client pins no server.
    pub unpinned: bool,
    /// How often this node announces itself.
    pub announce_interval: Duration,
    /// How many clients have declined the newest round at an aggregator, by their reason.
    pub declines: Vec<(Refused, u32)>,
    /// The number of registered clients that missed a round: the lower count of a server's last two records.
    pub missed_clients: u32,
    /// The participant floor of a client, and that of the last round in which it took part.
    pub client_floors: Option<(u32, u32)>,
    /// In how many consecutive first rounds a client has taken part. It is 0 after any absence.
    pub rounds_in_a_row: u64,
    /// Whether records have a client among their participants, and why not.
    pub attendance: Attendance,
    /// A client's `ZIPNET_SEND_DELAY`.
    pub send_delay: u32,
    /// The period of the rounds, if the client's descriptor has another.
    pub other_period: Option<Duration>,
    /// The listed or registered clients that an aggregator's last attempt at a round lacked.
    pub absent: Vec<PeerId>,
    /// The participant floor that a server enforces, whatever the others do.
    pub own_floor: u32,
    /// The number of counted clients in a server's `ZIPNET_ALLOWED_CLIENTS`, if that is set.
    pub listed_clients: Option<u32>,
    /// How many listed clients a server's `ZIPNET_MAX_ABSENT` allows to be absent, if that is set.
    pub max_absent: Option<u32>,
    /// The round that a client is skipping for lack of countersignatures, and the servers that lack one.
    pub uncountersigned: Option<(Round, Vec<PeerId>)>,
    /// A reader's first round, and the log with its newest round if that is two or more rounds before it.
    pub behind_start: Option<(Round, LogId, Round)>,
    /// What the current round waits for, if one is open.
    pub open: Option<OpenRound>,
    /// The last round, if a server saw it abandoned.
    pub abandoned: Option<OpenRound>,
    /// How long rounds have stalled with no cause known to this server.
    pub unexplained: Duration,
    /// The roster of the open round, or of the last one.
    pub roster: Vec<PeerId>,
    /// The number of registered clients.
    pub clients: u32,
    /// The clients that each server refuses; servers that refuse none are left out.
    pub refusals: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// The clients that this server's operator refuses and that are still registered.
    pub unrefused: BTreeSet<PeerId>,
    /// The number of registered clients without valid evidence, if it exceeds what a server may exclude.
    pub unfit_clients: Option<u32>,
    /// The number of registered clients that the allow-list excludes, if they keep this server from rounds.
    pub unlisted_clients: Option<u32>,
    /// How many linked clients ask an aggregator to register them but are not on its allow-list.
    pub unlisted_applicants: usize,
    /// What an aggregator's history holds, if it keeps one and can read it.
    pub history: Option<HistoryStatus>,
    /// A server's pending clients, and how the other servers' lists differ.
    pub admission: Admission,
    /// On the leader: the linked servers that lack log entries which they have acknowledged.
    pub restored: BTreeSet<PeerId>,
    /// The round whose opening first showed that a server's state differs from the leader's.
    pub diverged_at: Option<Round>,
    /// How many clients one server may exclude.
    pub refused_max: usize,
    /// How many clients count toward this server's quota.
    pub quota_used: usize,
    /// The participant floor: for a server that of the open or next round, but at least its own; for other roles that of a
    /// header.
    pub min_participants: u32,
    /// The roster floor, if a registered server sets `ZIPNET_MIN_SERVERS`.
    pub min_servers: Option<u32>,
    /// The `ZIPNET_MIN_SERVERS` of each active server that sets it.
    pub server_floors: BTreeMap<PeerId, u32>,
    /// The fewest servers that a roster may have.
    pub roster_floor: usize,
    /// The voters whose latency to this server is too high for either of the two to lead.
    pub far: BTreeSet<PeerId>,
    /// The voters that got their vote a moment ago, and have had no time to register.
    pub new_voters: BTreeSet<PeerId>,
    /// The pairs of voters that have been unable to reach each other for some time, the lower id first.
    pub cut: BTreeSet<(PeerId, PeerId)>,
    /// The aggregator's count of the open round's participants, once it has waited for them. Until then, its count for
    /// the last round if that had too few.
    pub turnout: Option<Turnout>,
    /// The repeat that the newest record announces, and the number of participants, all of which it needs.
    pub repeat: Option<(Round, u32)>,
    /// The servers that do not approve this aggregator, with their reasons.
    pub disapproved: Vec<(PeerId, Refused)>,
    /// A client's last header, if it has declined it.
    pub declined: Option<Declined>,
    /// The last round that this process saw finalized while it took part.
    pub finalized: Option<Finalized>,
    /// The number of such rounds.
    pub finalized_count: u64,
    /// Which of a server's latest rounds were spoiled or saturated.
    pub damage: RecentDamage,
    /// The newest finalized rounds, oldest first.
    pub records: Vec<RecordView>,
    /// How long a round may take. A server adds its round period and deadline; other roles estimate it.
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
    /// Whether this node is a reader.
    pub reads: bool,
    /// This node's attestation results for itself, then for servers.
    pub evidence: Vec<(PeerId, Result<Clearance, Rejection>)>,
    /// The peers that reject this node's evidence.
    pub unfit_for: BTreeSet<PeerId>,
    /// The peers that refuse this node and have the aggregator's role in their hello.
    pub refusing_aggregators: BTreeSet<PeerId>,
    /// The servers that refuse this node because it is not on their allow-lists.
    pub unlisted_by: BTreeSet<PeerId>,
    /// The known peers that have a server allow-list, if this server has none.
    pub with_server_list: BTreeSet<PeerId>,
    /// The known peers that have a client allow-list, if this node has none.
    pub with_client_list: BTreeSet<PeerId>,
    /// Warnings that are already worded.
    pub warnings: Vec<String>,
}

/// The fields that only a relay has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relaying {
    /// The number of clients that the relay serves.
    pub clients: usize,
    /// The linked aggregators that have not accepted the relay.
    pub unaccepted_by: Vec<PeerId>,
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
            is_leader_active: false,
            leader_is_silent: false,
            voters_are_outdated: false,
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
            is_resuming: false,
            hidden_round_age: Duration::ZERO,
            is_test: false,
            offers: OfferView::default(),
            path: None,
            link_notes: Vec::new(),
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
            rounds_in_a_row: 0,
            attendance: Attendance::default(),
            send_delay: 0,
            other_period: None,
            absent: Vec::new(),
            own_floor: 1,
            listed_clients: None,
            max_absent: None,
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
            unlisted_applicants: 0,
            history: None,
            admission: Admission::default(),
            restored: BTreeSet::new(),
            diverged_at: None,
            refused_max: 0,
            quota_used: 0,
            min_participants: 1,
            min_servers: None,
            server_floors: BTreeMap::new(),
            roster_floor: 0,
            far: BTreeSet::new(),
            new_voters: BTreeSet::new(),
            cut: BTreeSet::new(),
            turnout: None,
            repeat: None,
            disapproved: Vec::new(),
            declined: None,
            finalized: None,
            finalized_count: 0,
            damage: RecentDamage::default(),
            records: Vec::new(),
            patience: Progress::STALL_AFTER,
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
    /// A server of an unnamed instance, as a base for struct update syntax.
    fn default() -> Self {
        Self::lonely("", PeerId::default(), Role::Server)
    }
}

impl View {
    pub(super) fn answers(&self, peer: &PeerId) -> bool {
        *peer == self.me || self.linked.contains(peer)
    }

    /// The servers that are not retired, possibly with duplicates. A server takes them from its log, other roles from
    /// the last roster, and an aggregator also from its links.
    pub fn known_servers(&self) -> impl Iterator<Item = PeerId> {
        let listed = self.servers.iter().filter(|(_, state)| **state != ServerState::Retired);
        let rostered = self.roster.iter().filter(|_| self.role != Role::Server);
        let linked = self.linked.iter().filter(|_| self.role == Role::Aggregator);
        let members = self.voters.iter().chain(&self.learners);
        members.chain(listed.map(|(peer, _)| peer)).chain(rostered).chain(linked).copied()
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
        self.repeat = newest.and_then(|record| announced_repeat(params, record));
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
        self.progress().is_stalled()
    }

    pub(crate) const fn progress(&self) -> Progress {
        let Self { uptime, finalized, finalized_count, patience, .. } = *self;
        Progress { uptime, finalized, finalized_count, stall_after: patience }
    }
}
