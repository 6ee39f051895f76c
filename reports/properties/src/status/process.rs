//! What has happened to one process, for the `status` property.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::committee::RECORDS_KEPT;
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, Refusal};
use zipnet_link::config::{Config, Part};

use super::progress::Progress;
use crate::gauges::noise::Noise;
use crate::observation::{Fault, Internal, Request, Seen, Subject};

#[derive(Debug)]
pub(super) struct Process {
    pub(super) name: String,
    pub(super) peer: PeerId,
    pub(super) part: Part,
    pub(super) is_test: bool,
    pub(super) described_period: Option<Duration>,
    pub(super) has_client_list: bool,
    /// The number of clients on a server's current list.
    pub(super) listed_clients: Option<usize>,
    pub(super) pending_clients: usize,
    pub(super) has_had_pending: bool,
    /// The time of its last fact.
    pub(super) reported_at: Time,
    /// Whether a fault has affected it.
    pub(super) was_hindered: bool,
    /// When it last had no room for a connection.
    pub(super) full_at: Option<Time>,
    /// When its wall clock was last set forward.
    pub(super) clock_jumped_at: Option<Time>,
    /// The role of each linked peer.
    pub(super) links: BTreeMap<PeerId, Role>,
    /// When it last made or lost a link with a server or an aggregator.
    pub(super) relinked_at: Time,
    /// The same for each of these peers.
    link_changes: BTreeMap<PeerId, Time>,
    /// When its leader last changed, it last refused a message, or it got its first or an undated record as a reader.
    pub(super) doubted_at: Time,
    /// When it last got a confirmed record as a reader.
    pub(super) confirmed_at: Option<Time>,
    /// The peers whose evidence it has rejected, or that have rejected its own.
    pub(super) unattested: BTreeSet<PeerId>,
    pub(super) progress: Progress,
    /// The aggregator that its operator has last approved.
    pub(super) approved: Option<PeerId>,
    pub(super) applied: Applied,
    /// The last round for which it has sealed an envelope.
    pub(super) contributed: Option<Round>,
    pub(super) noise: Noise,
    /// The records that it has logged as confirmed.
    pub(super) confirmed: BTreeSet<Digest>,
    /// Why a client has declined a header since it last sealed.
    pub(super) declined: Option<Refused>,
    /// Whether a client was told since it last sealed that it is refused.
    pub(super) is_barred: bool,
}

/// What a server has applied since its start or its last snapshot. The log may hold more.
#[derive(Debug, Default)]
pub(super) struct Applied {
    pub(super) aggregator: Option<PeerId>,
    /// The last round that was opened, and those that were abandoned since one was finalized.
    pub(super) round: Option<Opening>,
    pub(super) abandoned: Vec<Opening>,
    /// How many registered clients each record that a server keeps lacks, newest first. `None` for a repeat.
    pub(super) missed: Vec<Option<u32>>,
    /// Whether the next opening is that of a repeat.
    opens_repeat: bool,
}

/// A round, and how far it has come.
#[derive(Clone, Debug)]
pub(super) struct Opening {
    pub(super) round: Round,
    pub(super) roster: Vec<PeerId>,
    /// The number of registered clients. `None` for a repeat, whose header names the registry of its first round.
    pub(super) clients: Option<u32>,
    pub(super) aggregator: PeerId,
    pub(super) stage: Stage,
    pub(super) partials: BTreeSet<PeerId>,
}

/// What a round waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Signatures,
    Aggregate,
    Partials,
    Nothing,
}

impl Opening {
    pub(super) fn of(fact: &Fact) -> Option<Self> {
        let Fact::RoundOpened { round, servers, clients, aggregator, .. } = fact else {
            return None;
        };
        Some(Self {
            round: *round,
            roster: servers.clone(),
            clients: Some(*clients),
            aggregator: *aggregator,
            stage: Stage::Signatures,
            partials: BTreeSet::new(),
        })
    }

    /// The servers of the roster whose partials are not in the log.
    pub(super) fn lacking(&self) -> BTreeSet<PeerId> {
        self.roster.iter().filter(|server| !self.partials.contains(server)).copied().collect()
    }
}

impl Process {
    pub(super) fn new(subject: &Subject, config: &Config) -> Self {
        Self {
            name: subject.name.clone(),
            peer: subject.peer,
            part: config.part.clone(),
            is_test: config.is_test,
            described_period: config.described_period(),
            has_client_list: config.allowed_clients.is_some(),
            pending_clients: config.pending_clients.len(),
            has_had_pending: !config.pending_clients.is_empty(),
            listed_clients: config.allowed_clients.as_ref().map(|list| list.len()),
            reported_at: Time::default(),
            was_hindered: false,
            full_at: None,
            clock_jumped_at: None,
            links: BTreeMap::new(),
            relinked_at: Time::default(),
            link_changes: BTreeMap::new(),
            doubted_at: Time::default(),
            confirmed_at: None,
            unattested: BTreeSet::new(),
            progress: Progress::new(config),
            approved: None,
            applied: Applied::default(),
            contributed: None,
            noise: Noise::new(config.build.params),
            confirmed: BTreeSet::new(),
            declined: None,
            is_barred: false,
        }
    }

    pub(super) fn see(&mut self, now: Time, seen: Seen<'_>) {
        match seen {
            _ if seen.is_fault_change() => self.was_hindered = true,
            Seen::Fault(Fault::WallClockJumps(_)) => self.clock_jumped_at = Some(now),
            Seen::Step(Step::Allows(list)) => {
                (self.listed_clients, self.reported_at) = (Some(list.len()), now)
            }
            Seen::Step(Step::AllowsAbsent(_)) => self.reported_at = now,
            Seen::Step(Step::Pending(list)) => {
                self.pending_clients = list.len();
                self.has_had_pending |= !list.is_empty();
            }
            // The state changes at once, but the server logs the snapshot only when it is on disk.
            Seen::Step(Step::Installed(..)) => self.applied = Applied::default(),
            Seen::Internal(Internal::OpensRepeat(_)) => self.applied.opens_repeat = true,
            Seen::Request(Request::Approve(aggregator)) => {
                (self.approved, self.reported_at) = (Some(aggregator), now)
            }
            _ => {}
        }
        let Some(fact) = seen.fact() else { return };
        self.reported_at = now;
        if let (Fact::RecordSeen { confirmed: true, .. }, Part::Reader(_)) = (fact, &self.part) {
            // Of two records at once, the second has waited for the first, for a time that it does not show.
            if self.confirmed_at.is_none_or(|at| at == now) {
                self.doubted_at = now;
            }
            self.confirmed_at = Some(now);
        }

        match fact {
            Fact::Rejected { kind, reason, .. } if kind == "link" && reason.ends_with("-full") => {
                self.full_at = Some(now);
            }
            Fact::Linked { peer, role } | Fact::Unlinked { peer, role, .. } => {
                self.links.remove(peer);
                self.links.extend(matches!(fact, Fact::Linked { .. }).then_some((*peer, *role)));
                if *role != Role::Client {
                    self.relinked_at = now;
                    self.link_changes.insert(*peer, now);
                }
            }
            Fact::EvidenceRejected { peer, .. }
            | Fact::RefusedByPeer { peer, reason: Refusal::Attestation } => {
                self.unattested.insert(*peer);
            }
            Fact::Sealed { round, .. } => {
                self.contributed = Some(*round);
                self.declined = None;
                self.is_barred = false;
            }
            Fact::RecordSeen { record, confirmed: true, .. } => _ = self.confirmed.insert(*record),
            Fact::HeaderUntrusted { reason, .. } => self.declined = Some(*reason),
            Fact::Leader { .. } | Fact::Refused { .. } => self.doubted_at = now,
            Fact::ClientBarred { .. } => self.is_barred = true,
            _ => self.applied.see(fact),
        }
    }

    pub(super) fn is_relay(&self) -> bool {
        matches!(&self.part, Part::Aggregator(part) if !part.relay_of.is_empty())
    }

    /// The linked peers of a role.
    pub(super) fn linked(&self, role: Role) -> BTreeSet<PeerId> {
        self.links.iter().filter(|(_, linked)| **linked == role).map(|(peer, _)| *peer).collect()
    }

    /// For how long it has had, or has lacked, its link with a server or an aggregator.
    pub(super) fn link_age(&self, peer: &PeerId, now: Time) -> Duration {
        self.link_changes.get(peer).map_or(Duration::MAX, |at| now.since(*at))
    }

    /// Whether a peer is this process, or is linked with it and not a client.
    pub(super) fn reaches(&self, peer: &PeerId) -> bool {
        *peer == self.peer || self.links.get(peer).is_some_and(|role| *role != Role::Client)
    }
}

impl Applied {
    fn see(&mut self, fact: &Fact) {
        match (fact, &mut self.round) {
            (Fact::Restored { .. } | Fact::SnapshotInstalled { .. }, _) => *self = Self::default(),
            (Fact::AggregatorRegistered { aggregator }, _) => self.aggregator = Some(*aggregator),
            (Fact::RoundOpened { aggregator, .. }, round) => {
                let is_repeat = core::mem::take(&mut self.opens_repeat);
                *round =
                    Opening::of(fact).map(|it| Opening { clients: it.clients.filter(|_| !is_repeat), ..it });
                self.aggregator = Some(*aggregator);
            }
            (Fact::RoundLive { .. }, Some(open)) => open.stage = Stage::Aggregate,
            (Fact::AggregateApplied { .. }, Some(open)) => open.stage = Stage::Partials,
            (Fact::PartialApplied { server, .. }, Some(open)) => _ = open.partials.insert(*server),
            (Fact::RoundAbandoned { .. }, Some(open)) => {
                self.abandoned.push(open.clone());
                open.stage = Stage::Nothing;
            }
            (Fact::RoundFinalized { end } | Fact::RoundApplied { end }, Some(open)) => {
                open.stage = Stage::Nothing;
                self.abandoned.clear();
                self.missed.insert(0, open.clients.map(|clients| clients.saturating_sub(end.participants)));
                self.missed.truncate(RECORDS_KEPT);
            }
            _ => {}
        }
    }
}
