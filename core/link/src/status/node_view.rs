//! The status that a driver builds for its role, and the conversions to and from the flat [`View`] that is published.

use std::collections::BTreeSet;

use zipnet_core::types::id::{PeerId, Role};

use super::aggregator::AggregatorView;
use super::client::{ClientView, Floors, RoutingView};
use super::common::CommonView;
use super::reader::ReaderView;
use super::relay::RelayView;
use super::round::RoundView;
use super::server::{AggregatorChoice, ConsensusView, Exclusions, ServerView};
use super::view::{Relaying, View};

/// The state of a node, typed by its role. Stall causes and notes are derived from it.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "each variant is named after its role")]
pub enum NodeView {
    Server(Box<ServerView>),
    Aggregator(AggregatorView),
    Relay(RelayView),
    Client(ClientView),
    Reader(ReaderView),
}

impl NodeView {
    /// The part that all roles have.
    #[must_use]
    pub const fn common(&self) -> &CommonView {
        match self {
            Self::Server(server) => &server.common,
            Self::Aggregator(AggregatorView { common, .. })
            | Self::Relay(RelayView { common, .. })
            | Self::Client(ClientView { common, .. })
            | Self::Reader(ReaderView { common, .. }) => common,
        }
    }

    /// The linked peers that the status lists. A relay lists none.
    pub(super) const fn linked(&self) -> Option<&BTreeSet<PeerId>> {
        match self {
            Self::Server(server) => Some(&server.linked),
            Self::Aggregator(AggregatorView { linked, .. })
            | Self::Client(ClientView { linked, .. })
            | Self::Reader(ReaderView { linked, .. }) => Some(linked),
            Self::Relay(_) => None,
        }
    }

    /// The current round, for the roles that run rounds.
    pub(super) const fn round(&self) -> Option<&RoundView> {
        match self {
            Self::Server(server) => Some(&server.round),
            Self::Aggregator(aggregator) => Some(&aggregator.round),
            Self::Relay(_) | Self::Client(_) | Self::Reader(_) => None,
        }
    }
}

/// The fields of other roles get the values of [`View::lonely`].
impl From<NodeView> for View {
    fn from(node: NodeView) -> Self {
        match node {
            NodeView::Server(server) => {
                let ServerView { consensus, aggregators, exclusions, .. } = *server;
                Self {
                    linked: server.linked,
                    group: server.group,
                    log: server.log,
                    astray: server.unjoined,
                    new_log: server.new_log,
                    leader: consensus.leader,
                    is_leader_active: consensus.is_leader_active,
                    leader_is_silent: consensus.leader_is_silent,
                    voters_are_outdated: consensus.voters_are_outdated,
                    voters: consensus.voters,
                    learners: consensus.learners,
                    old_disks: consensus.old_disks,
                    members_settled: consensus.is_settled,
                    votes: consensus.has_vote,
                    first_voters: consensus.first_voters,
                    far: consensus.slow_voters,
                    restored: consensus.restored,
                    new_voters: consensus.new_voters,
                    cut: consensus.cut_links,
                    diverged_at: server.diverged_at,
                    servers: server.servers,
                    roster_floor: server.roster_floor,
                    min_servers: server.min_servers,
                    server_floors: server.server_floors,
                    configured: aggregators.configured,
                    listed: aggregators.listed,
                    standbys: aggregators.standbys,
                    appointed: aggregators.appointed,
                    declines_aggregator: aggregators.rejects_current,
                    own_floor: server.own_floor,
                    listed_clients: server.listed_clients,
                    max_absent: server.max_absent,
                    admission: server.admission,
                    refused_max: exclusions.quota,
                    quota_used: exclusions.quota_used,
                    refusals: exclusions.refusals,
                    unrefused: exclusions.pending,
                    unfit_clients: exclusions.unattested,
                    unlisted_clients: exclusions.unlisted,
                    abandoned: server.abandoned,
                    unexplained: server.unexplained_for,
                    missed_clients: server.missed_clients,
                    damage: server.damage,
                    records: server.records,
                    with_server_list: server.with_server_list,
                    with_client_list: server.with_client_list,
                    ..with_round(flatten(server.common, Role::Server), server.round)
                }
            }
            NodeView::Aggregator(aggregator) => Self {
                linked: aggregator.linked,
                strangers_only: aggregator.only_untrusted_servers,
                disapproved: aggregator.disapproved,
                log: aggregator.log,
                untrusted_round: aggregator.untrusted_round,
                declines: aggregator.declines,
                absent: aggregator.absent,
                unlisted_applicants: aggregator.unlisted_applicants,
                history: aggregator.history,
                relays: aggregator.relays,
                records: aggregator.records,
                with_client_list: aggregator.with_client_list,
                ..with_round(flatten(aggregator.common, Role::Aggregator), aggregator.round)
            },
            NodeView::Relay(relay) => Self {
                uplinks: relay.aggregators,
                relaying: Some(Relaying {
                    clients: relay.served_clients,
                    unaccepted_by: relay.unaccepted_by,
                }),
                clients: relay.registered_clients,
                log: relay.log,
                records: relay.records,
                with_client_list: relay.with_client_list,
                ..flatten(relay.common, Role::Aggregator)
            },
            NodeView::Client(client) => Self {
                linked: client.linked,
                has_relays: client.routing.is_some(),
                relay: client.routing.as_ref().and_then(|routing| routing.in_use),
                has_tried_aggregator: client
                    .routing
                    .as_ref()
                    .is_some_and(|routing| routing.has_tried_aggregator),
                uplinks: client.routing.map(|routing| routing.relays).unwrap_or_default(),
                unbonded: client.disconnected_for,
                enrolled: client.is_registered,
                barred: client.is_refused,
                unpinned: client.is_unpinned,
                client_floors: client.floors.map(|floors| (floors.own, floors.round)),
                min_participants: client.floors.map_or(1, |floors| floors.round),
                rounds_in_a_row: client.rounds_in_a_row,
                attendance: client.attendance,
                send_delay: client.send_delay,
                other_period: client.other_period,
                roster: client.roster,
                declined: client.declined,
                uncountersigned: client.uncountersigned,
                records: client.records,
                ..flatten(client.common, Role::Client)
            },
            NodeView::Reader(reader) => Self {
                reads: true,
                linked: reader.linked,
                standbys: reader.standbys,
                unbonded: reader.disconnected_for,
                log: reader.log,
                behind_start: reader.behind_start,
                ..flatten(reader.common, Role::Client)
            },
        }
    }
}

fn flatten(common: CommonView, role: Role) -> View {
    View {
        instance: common.instance,
        params: common.params,
        announce_interval: common.announce_interval,
        uptime: common.progress.uptime,
        finalized: common.progress.finalized,
        finalized_count: common.progress.finalized_count,
        patience: common.progress.stall_after,
        aggregator: common.aggregator,
        aggregator_just_linked: common.aggregator_just_linked,
        is_resuming: common.is_resuming,
        hidden_round_age: common.hidden_round_age,
        is_test: common.is_test,
        offers: common.offers,
        path: common.path,
        link_notes: common.link_notes,
        evidence: common.evidence,
        unfit_for: common.evidence_rejected_by,
        refusing_aggregators: common.refusing_aggregators,
        unlisted_by: common.unlisted_by,
        warnings: common.warnings,
        ..View::lonely("", common.me, role)
    }
}

fn with_round(view: View, round: RoundView) -> View {
    let RoundView { open, roster, clients, min_participants, turnout, repeat } = round;
    View { open, roster, clients, min_participants, turnout, repeat, ..view }
}

/// The fields of other roles are ignored.
impl From<&View> for NodeView {
    fn from(view: &View) -> Self {
        let common = CommonView {
            instance: view.instance.clone(),
            params: view.params,
            me: view.me,
            announce_interval: view.announce_interval,
            progress: view.progress(),
            aggregator: view.aggregator,
            aggregator_just_linked: view.aggregator_just_linked,
            is_resuming: view.is_resuming,
            hidden_round_age: view.hidden_round_age,
            is_test: view.is_test,
            offers: view.offers.clone(),
            path: view.path,
            link_notes: view.link_notes.clone(),
            evidence: view.evidence.clone(),
            evidence_rejected_by: view.unfit_for.clone(),
            refusing_aggregators: view.refusing_aggregators.clone(),
            unlisted_by: view.unlisted_by.clone(),
            warnings: view.warnings.clone(),
        };
        match (view.role, &view.relaying) {
            (Role::Server, _) => Self::Server(Box::new(server_of(view, common))),
            (Role::Aggregator, None) => Self::Aggregator(AggregatorView {
                common,
                linked: view.linked.clone(),
                only_untrusted_servers: view.strangers_only,
                disapproved: view.disapproved.clone(),
                log: view.log,
                round: round_of(view),
                untrusted_round: view.untrusted_round,
                declines: view.declines.clone(),
                absent: view.absent.clone(),
                unlisted_applicants: view.unlisted_applicants,
                history: view.history.clone(),
                relays: view.relays.clone(),
                records: view.records.clone(),
                with_client_list: view.with_client_list.clone(),
            }),
            (Role::Aggregator, Some(relaying)) => Self::Relay(RelayView {
                common,
                aggregators: view.uplinks.clone(),
                unaccepted_by: relaying.unaccepted_by.clone(),
                served_clients: relaying.clients,
                registered_clients: view.clients,
                log: view.log,
                records: view.records.clone(),
                with_client_list: view.with_client_list.clone(),
            }),
            (Role::Client, _) if view.reads => Self::Reader(ReaderView {
                common,
                linked: view.linked.clone(),
                standbys: view.standbys.clone(),
                disconnected_for: view.unbonded,
                log: view.log,
                behind_start: view.behind_start,
            }),
            (Role::Client, _) => Self::Client(ClientView {
                common,
                linked: view.linked.clone(),
                routing: view.has_relays.then(|| RoutingView {
                    relays: view.uplinks.clone(),
                    in_use: view.relay,
                    has_tried_aggregator: view.has_tried_aggregator,
                }),
                disconnected_for: view.unbonded,
                is_registered: view.enrolled,
                is_refused: view.barred,
                is_unpinned: view.unpinned,
                floors: view.client_floors.map(|(own, round)| Floors { own, round }),
                roster: view.roster.clone(),
                rounds_in_a_row: view.rounds_in_a_row,
                attendance: view.attendance.clone(),
                send_delay: view.send_delay,
                other_period: view.other_period,
                declined: view.declined.clone(),
                uncountersigned: view.uncountersigned.clone(),
                records: view.records.clone(),
            }),
        }
    }
}

fn server_of(view: &View, common: CommonView) -> ServerView {
    ServerView {
        common,
        linked: view.linked.clone(),
        group: view.group,
        log: view.log,
        unjoined: view.astray.clone(),
        new_log: view.new_log,
        consensus: ConsensusView {
            leader: view.leader,
            is_leader_active: view.is_leader_active,
            leader_is_silent: view.leader_is_silent,
            voters_are_outdated: view.voters_are_outdated,
            voters: view.voters.clone(),
            learners: view.learners.clone(),
            old_disks: view.old_disks.clone(),
            is_settled: view.members_settled,
            has_vote: view.votes,
            first_voters: view.first_voters,
            slow_voters: view.far.clone(),
            restored: view.restored.clone(),
            new_voters: view.new_voters.clone(),
            cut_links: view.cut.clone(),
        },
        diverged_at: view.diverged_at,
        servers: view.servers.clone(),
        roster_floor: view.roster_floor,
        min_servers: view.min_servers,
        server_floors: view.server_floors.clone(),
        aggregators: AggregatorChoice {
            configured: view.configured,
            listed: view.listed.clone(),
            standbys: view.standbys.clone(),
            appointed: view.appointed,
            rejects_current: view.declines_aggregator,
        },
        own_floor: view.own_floor,
        listed_clients: view.listed_clients,
        max_absent: view.max_absent,
        admission: view.admission.clone(),
        exclusions: Exclusions {
            quota: view.refused_max,
            quota_used: view.quota_used,
            refusals: view.refusals.clone(),
            pending: view.unrefused.clone(),
            unattested: view.unfit_clients,
            unlisted: view.unlisted_clients,
        },
        round: round_of(view),
        abandoned: view.abandoned.clone(),
        unexplained_for: view.unexplained,
        missed_clients: view.missed_clients,
        damage: view.damage,
        records: view.records.clone(),
        with_server_list: view.with_server_list.clone(),
        with_client_list: view.with_client_list.clone(),
    }
}

fn round_of(view: &View) -> RoundView {
    RoundView {
        open: view.open.clone(),
        roster: view.roster.clone(),
        clients: view.clients,
        min_participants: view.min_participants,
        turnout: view.turnout.clone(),
        repeat: view.repeat,
    }
}
