//! A node's metrics, derived from its events and rendered in the Prometheus text format.
//!
//! Operators rely on the names and labels, so the tests pin the whole text. No metric identifies a client, a slot or a
//! payload. All values are integers; durations are stored in milliseconds and rendered in seconds.

use core::fmt::Write as _;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::committee::Transition;
use zipnet_core::machine::Report;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::broadcast::Damage;
use zipnet_link::event::{Decoding, Event, Holds};

use crate::consensus;

/// A metric's Prometheus type and unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Counter,
    Gauge,
    /// A gauge stored in milliseconds and rendered in seconds.
    GaugeSeconds,
    /// A histogram stored in milliseconds and rendered in seconds.
    Histogram,
}

const LEADER_IS_LOCAL: &str = "mosaik_groups_leader_is_local";
const BONDS: &str = "mosaik_groups_bonds";
const COMMITTED_INDEX: &str = "mosaik_groups_committed_index";
const FINALIZED: &str = "zipnet_rounds_finalized_total";
const OPENED: &str = "zipnet_rounds_opened_total";
const ABANDONED: &str = "zipnet_rounds_abandoned_total";
const SATURATED: &str = "zipnet_rounds_saturated_total";
const SPOILED: &str = "zipnet_rounds_spoiled_total";
const PARTIALS: &str = "zipnet_partials_submitted_total";
const CLIENTS: &str = "zipnet_client_registry_size";
const CLIENTS_REFUSED: &str = "zipnet_clients_refused_total";
const TURNED_AWAY: &str = "zipnet_connections_refused_total";
const SERVERS: &str = "zipnet_server_registry_size";
const SERVER_LISTED: &str = "zipnet_server_listed";
const VOTER_UNLISTED: &str = "zipnet_voter_unlisted_total";
const PARTICIPANTS: &str = "zipnet_round_participants";
const MIN_PARTICIPANTS: &str = "zipnet_min_participants";
const ROSTER: &str = "zipnet_roster_servers";
const ROSTER_LIVE: &str = "zipnet_roster_servers_live";
const ROUND_DURATION: &str = "zipnet_round_duration_seconds";
const STALLED: &str = "zipnet_round_stalled_seconds";
const STALL_CAUSE: &str = "zipnet_round_stall_cause";
const ENVELOPES_MISSING: &str = "zipnet_round_envelopes_missing";
const REJECTED: &str = "zipnet_rejected_total";
const ATTESTATION_REJECTED: &str = "zipnet_attestation_rejected_total";
const EVIDENCE_ENDING: &str = "zipnet_evidence_ending";
const AGGREGATES: &str = "zipnet_aggregates_forwarded_total";
const ENVELOPES_FOLDED: &str = "zipnet_envelopes_folded_total";
const ENVELOPES_SEALED: &str = "zipnet_envelopes_sealed_total";
const RELAYED: &str = "zipnet_relayed_envelopes_total";
const CODED_BYTES: &str = "zipnet_coded_message_bytes_total";
const CODED_MESSAGES: &str = "zipnet_coded_messages_total";
const CODED_ROUNDS: &str = "zipnet_coded_rounds_total";
const SERIES_INCOMPLETE: &str = "zipnet_coded_series_incomplete_total";
const VECTOR_BYTES: &str = "zipnet_coded_vector_bytes";
const HISTORY_DAMAGED: &str = "zipnet_history_damaged_files";
const HISTORY_FIRST: &str = "zipnet_history_first_round";
const HISTORY_HOLES: &str = "zipnet_history_holes";
const HISTORY_LAST: &str = "zipnet_history_last_round";
const BUILD_INFO: &str = "zipnet_build_info";

/// Every metric by name, with its help text.
const TABLE: &[(&str, Kind, &str)] = &[
    (BONDS, Kind::Gauge, "Whether this node is linked with a server or the aggregator."),
    (COMMITTED_INDEX, Kind::Gauge, "Index of the last log entry that this server has applied."),
    (
        LEADER_IS_LOCAL,
        Kind::Gauge,
        "Whether this server is the leader. In a healthy committee, exactly one server reports 1.",
    ),
    (AGGREGATES, Kind::Counter, "Rounds that this aggregator has folded and sent to the servers."),
    (ATTESTATION_REJECTED, Kind::Counter, "Peers refused because of their attestation evidence."),
    (BUILD_INFO, Kind::Gauge, "Always 1; the labels describe the build."),
    (CLIENTS, Kind::Gauge, "Clients in the registry."),
    (CLIENTS_REFUSED, Kind::Counter, "Client refusals applied, by server."),
    (CODED_BYTES, Kind::Counter, "Bytes of the messages that coded rounds have delivered."),
    (CODED_MESSAGES, Kind::Counter, "Messages that coded rounds have delivered."),
    (CODED_ROUNDS, Kind::Counter, "Coded rounds finalized, by kind (first or repeat) and verdict."),
    (SERIES_INCOMPLETE, Kind::Counter, "Series that ended early, and may have lost messages."),
    (VECTOR_BYTES, Kind::Gauge, "Size of the vector of a coded round."),
    (TURNED_AWAY, Kind::Counter, "Connections that the limits on handshakes have refused or evicted."),
    (ENVELOPES_FOLDED, Kind::Counter, "Envelopes that this aggregator has folded, including cover traffic."),
    (ENVELOPES_SEALED, Kind::Counter, "Envelopes that this client has sealed, including cover traffic."),
    (
        EVIDENCE_ENDING,
        Kind::Gauge,
        "Nodes whose evidence is accepted today and will soon be refused, by reason.",
    ),
    (HISTORY_DAMAGED, Kind::Gauge, "Files of this aggregator's history that are or were damaged."),
    (HISTORY_FIRST, Kind::Gauge, "First round of the newest log in this aggregator's history, or 0."),
    (HISTORY_HOLES, Kind::Gauge, "Places in this aggregator's history where records are missing."),
    (HISTORY_LAST, Kind::Gauge, "Last round of the newest log in this aggregator's history, or 0."),
    (
        MIN_PARTICIPANTS,
        Kind::Gauge,
        "Minimum number of participants in a round that this server takes part in.",
    ),
    (PARTIALS, Kind::Counter, "Partials from this server that are in the log."),
    (REJECTED, Kind::Counter, "Messages, commands and links refused."),
    (RELAYED, Kind::Counter, "Envelopes that this aggregator has received in sums, by relay."),
    (ROSTER, Kind::Gauge, "Servers in the roster of the last opened round."),
    (
        ROSTER_LIVE,
        Kind::Gauge,
        "Servers in the last opened roster that this server is linked with, including itself.",
    ),
    (ROUND_DURATION, Kind::Histogram, "Time from the opening of a round to its broadcast."),
    (
        ENVELOPES_MISSING,
        Kind::Gauge,
        "Clients missing from the open round, by their reason for declining or as absent; set only when \
         too few take part.",
    ),
    (PARTICIPANTS, Kind::Gauge, "Participants of the last finalized round."),
    (STALL_CAUSE, Kind::Gauge, "Whether this cause, as named by zipnet status, is stalling rounds."),
    (STALLED, Kind::GaugeSeconds, "Time since the last round was finalized, or since this node started."),
    (ABANDONED, Kind::Counter, "Rounds abandoned."),
    (FINALIZED, Kind::Counter, "Rounds finalized."),
    (OPENED, Kind::Counter, "Rounds opened."),
    (SATURATED, Kind::Counter, "Rounds that were too full to deliver much, through overload or noise."),
    (SPOILED, Kind::Counter, "Rounds with noise that no load of honest clients explains."),
    (SERVER_LISTED, Kind::Gauge, "Always 1, for each server on this server's allow-list."),
    (SERVERS, Kind::Gauge, "Registered servers that have not departed."),
    (VOTER_UNLISTED, Kind::Counter, "Gossip cycles in which this voter was not on this server's allow-list."),
];

/// Upper bounds of the histogram in milliseconds, from a LAN's round to the default deadline and beyond.
const BUCKETS_MS: [u64; 12] =
    [100, 250, 500, 1_000, 2_000, 3_000, 5_000, 8_000, 12_000, 15_000, 30_000, 60_000];

const _: () = {
    let mut place = 1;
    while place < BUCKETS_MS.len() {
        assert!(BUCKETS_MS[place - 1] < BUCKETS_MS[place], "the histogram's bounds do not increase");
        place += 1;
    }
};

/// Labels in name order, without `instance_name`, which every metric has.
type Labels = Vec<(&'static str, String)>;

/// The current metrics of one node.
#[derive(Clone, Debug)]
pub struct Metrics {
    instance_name: String,
    own: PeerId,
    values: BTreeMap<(&'static str, Labels), u64>,
    durations: Durations,
    /// The servers of the last opened round.
    roster: BTreeSet<PeerId>,
    /// Linked servers.
    linked: BTreeSet<PeerId>,
    /// When the open round was opened.
    opened: Option<Time>,
    /// When a round was last finalized, or this node started.
    finalized: Time,
    /// Whether the last coded round announced a repeat.
    awaits_repeat: bool,
}

#[derive(Clone, Debug, Default)]
struct Durations {
    /// The number of rounds in each bucket. The counts are not cumulative.
    buckets: [u64; BUCKETS_MS.len()],
    count: u64,
    sum_ms: u64,
}

/// The labels of `zipnet_build_info`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuildInfo {
    /// The package version.
    pub version: String,
    /// The version of the wire format.
    pub wire_version: u8,
    /// The version of the committee's state machine.
    pub machine_version: u32,
    /// The node's role.
    pub role: Role,
}

impl Metrics {
    /// Creates the metrics with all counters at zero. `min_participants` is a server's configured floor.
    #[must_use]
    pub fn new(
        now: Time,
        instance_name: &str,
        own: PeerId,
        build: &BuildInfo,
        min_participants: Option<u32>,
    ) -> Self {
        let mut metrics = Self {
            instance_name: instance_name.to_owned(),
            own,
            values: BTreeMap::new(),
            durations: Durations::default(),
            roster: BTreeSet::new(),
            linked: BTreeSet::new(),
            opened: None,
            finalized: now,
            awaits_repeat: false,
        };
        let labels = vec![
            ("machine_version", build.machine_version.to_string()),
            ("role", build.role.name().to_owned()),
            ("version", build.version.clone()),
            ("wire_version", build.wire_version.to_string()),
        ];
        metrics.values.insert((BUILD_INFO, labels), 1);
        if let Some(floor) = min_participants {
            metrics.set(MIN_PARTICIPANTS, floor.into());
        }
        match build.role {
            Role::Server => {
                for name in [LEADER_IS_LOCAL, COMMITTED_INDEX, FINALIZED, OPENED, PARTIALS, CLIENTS, SERVERS]
                {
                    metrics.set(name, 0);
                }
                for name in [PARTICIPANTS, ROSTER, ROSTER_LIVE, SATURATED, SPOILED] {
                    metrics.set(name, 0);
                }
            }
            Role::Aggregator => {
                for name in [CLIENTS, AGGREGATES, ENVELOPES_FOLDED] {
                    metrics.set(name, 0);
                }
            }
            Role::Client => {}
        }
        metrics
    }

    /// Updates the metrics for one event.
    pub fn observe(&mut self, now: Time, event: &Event) {
        match event {
            Event::Core(report) => self.report(now, report),
            Event::Decoded(decoding) => self.decoded(decoding),
            Event::Damaged(Damage::Spoiled) => self.add(SPOILED, Labels::new()),
            Event::Damaged(Damage::Saturated) => self.add(SATURATED, Labels::new()),
            Event::FloorChanged(floor) => self.set(MIN_PARTICIPANTS, (*floor).into()),
            Event::Consensus(event) => self.consensus(event),
            Event::Restored { index, .. } => self.committed(*index),
            Event::Holds(Holds { servers, clients, roster }) => {
                self.set(SERVERS, (*servers).into());
                self.set(CLIENTS, (*clients).into());
                self.roster = roster.iter().copied().collect();
                self.count_roster();
            }
            Event::PartialSubmitted { .. } => self.add(PARTIALS, Labels::new()),
            Event::Stalled { causes } => {
                self.clear(STALL_CAUSE);
                for cause in causes {
                    self.values.insert((STALL_CAUSE, vec![("cause", cause.name().to_owned())]), 1);
                }
            }
            Event::HistoryChecked(history) => {
                let newest = history.ranges.last().cloned().unwrap_or_default();
                self.set(HISTORY_FIRST, newest.first);
                self.set(HISTORY_LAST, newest.last);
                self.set(HISTORY_HOLES, history.holes.len() as u64);
                self.set(HISTORY_DAMAGED, history.damaged_files.len() as u64);
            }
            Event::GoesOn => self.clear(STALL_CAUSE),
            Event::Linked { peer, role } => self.bond(*peer, *role, true),
            Event::Unlinked { peer, role, .. } => self.bond(*peer, *role, false),
            Event::PeerRefused { reason, .. } => self.reject("hello", reason.name()),
            Event::EvidenceRejected { rejection, .. } => {
                self.add(ATTESTATION_REJECTED, vec![("reason", rejection.reason.to_owned())]);
            }
            Event::EvidenceEnding(nodes) => {
                self.clear(EVIDENCE_ENDING);
                for (reason, nodes) in nodes {
                    self.values.insert((EVIDENCE_ENDING, vec![("reason", (*reason).to_owned())]), *nodes);
                }
            }
            Event::Rejected { kind, reason, peer } => {
                self.reject(kind, reason);
                if *kind == "voter" {
                    self.add(VOTER_UNLISTED, whole_id(peer));
                }
            }
            Event::TurnedAway(connections) => {
                for (reason, count) in [("evicted", connections.evicted), ("full", connections.refused)] {
                    let total =
                        self.values.entry((TURNED_AWAY, vec![("reason", reason.to_owned())])).or_default();
                    *total = total.saturating_add(count);
                }
            }
            Event::Spawning { .. } => self.forget_earlier_run(),
            Event::Up { .. }
            | Event::Booting { .. }
            | Event::Opened { .. }
            | Event::Finished { .. }
            | Event::Past(_)
            | Event::OpeningRound { .. }
            | Event::RefusedByPeer { .. }
            | Event::EvidenceAdmitted { .. }
            | Event::Challenged { .. }
            | Event::Witnessed { .. }
            | Event::DialFailed { .. }
            | Event::GossipAlive { .. }
            | Event::GossipDead { .. }
            | Event::StatementAccepted { .. }
            | Event::MembershipChange(_)
            | Event::Founding { .. }
            | Event::LogYielded { .. }
            | Event::Departing
            | Event::Exiting { .. }
            | Event::Warned(_)
            | Event::FileFailed(_)
            | Event::Fatal(_) => {}
        }
    }

    /// Shows a server's allow-list of servers, in place of any earlier one.
    ///
    /// Alerts take a server that vanishes from here for one that the operator has removed. So pass only the operator's own
    /// list, and nothing that a peer has said.
    pub fn list_servers(&mut self, servers: &BTreeSet<PeerId>) {
        self.values.retain(|(metric, _), _| *metric != SERVER_LISTED);
        for server in servers {
            self.values.insert((SERVER_LISTED, whole_id(server)), 1);
        }
    }

    /// Looks up a value by name and labels, excluding `instance_name`; `None` if it was never set. The histogram
    /// provides `_count`, `_sum` in milliseconds, and `_bucket` with the label `le` in seconds.
    #[must_use]
    pub fn value(&self, name: &str, labels: &[(&str, &str)]) -> Option<u64> {
        if let Some(part) = name.strip_prefix(ROUND_DURATION) {
            return self.durations.value(part, labels);
        }
        let wanted = |(metric, have): &&(&'static str, Labels)| {
            *metric == name
                && have.len() == labels.len()
                && labels.iter().all(|(name, value)| have.iter().any(|(n, v)| n == name && v == value))
        };
        let key = self.values.keys().find(wanted)?;
        self.values.get(key).copied()
    }

    /// The sum of a metric over all its labels.
    #[must_use]
    pub fn total(&self, name: &str) -> u64 {
        let values = self.values.iter().filter(|((metric, _), _)| *metric == name);
        values.map(|(_, value)| value).sum()
    }

    /// How long ago a round was last finalized, or the node started.
    #[must_use]
    pub const fn stalled(&self, now: Time) -> Duration {
        now.since(self.finalized)
    }

    /// Renders the Prometheus text. It is sorted, so equal values give identical output.
    #[must_use]
    pub fn render(&self, now: Time) -> String {
        let mut text = String::new();
        for (name, kind, help) in TABLE {
            let mut lines = String::new();
            match kind {
                Kind::Counter | Kind::Gauge => {
                    for ((_, labels), value) in self.values.iter().filter(|((metric, _), _)| metric == name) {
                        self.line(&mut lines, name, labels, &value.to_string());
                    }
                }
                Kind::GaugeSeconds => {
                    if self.values.contains_key(&(FINALIZED, Labels::new())) {
                        let stalled = u64::try_from(self.stalled(now).as_millis()).unwrap_or(u64::MAX);
                        self.line(&mut lines, name, &[], &seconds(stalled));
                    }
                }
                Kind::Histogram => self.histogram(&mut lines, name),
            }
            if lines.is_empty() {
                continue;
            }
            let kind = match kind {
                Kind::Counter => "counter",
                Kind::Gauge | Kind::GaugeSeconds => "gauge",
                Kind::Histogram => "histogram",
            };
            write!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{lines}").expect(INFALLIBLE);
        }
        text
    }

    fn report(&mut self, now: Time, report: &Report) {
        match report {
            Report::Applied(transition) => self.applied(now, transition),
            Report::TurnoutLow { turnout, .. } => {
                self.clear(ENVELOPES_MISSING);
                let declined = turnout.declined.iter().map(|(reason, clients)| (reason.name(), *clients));
                for (reason, clients) in declined.chain([("absent", turnout.absent)]) {
                    self.values
                        .insert((ENVELOPES_MISSING, vec![("reason", reason.to_owned())]), clients.into());
                }
            }
            Report::AggregateForwarded { participants, .. } => {
                self.clear(ENVELOPES_MISSING);
                self.add(AGGREGATES, Labels::new());
                self.increase(ENVELOPES_FOLDED, (*participants).into());
            }
            Report::SumForwarded { added, .. } => self.increase(ENVELOPES_FOLDED, (*added).into()),
            Report::SumFolded { relay, added, .. } => {
                let value = self.values.entry((RELAYED, vec![("relay", relay.short())])).or_default();
                *value = value.saturating_add((*added).into());
            }
            Report::Sealed { .. } => self.add(ENVELOPES_SEALED, Labels::new()),
            Report::Refused { kind, reason, .. } => self.reject(kind, reason.name()),
            Report::HeaderDeclined { reason, .. } => self.reject("header", reason.name()),
            Report::HeaderUntrusted { reason, .. } => self.reject("live-header", reason.name()),
            Report::RecordsMissing { .. } => self.reject("record", "missing"),
            Report::RecordContradicted { .. } => self.reject("record", "contradicted"),
            Report::HeaderSigned { .. }
            | Report::PartialMade { .. }
            | Report::Disclaimed { .. }
            | Report::RelayDelegated { .. }
            | Report::RepeatMissed { .. }
            | Report::ClientSeen { .. }
            | Report::Enrolled { .. }
            | Report::ServersBelieved { .. }
            | Report::Published { .. }
            | Report::RecordSeen { .. } => {}
        }
    }

    fn applied(&mut self, now: Time, transition: &Transition) {
        match transition {
            Transition::RoundOpened { .. } => {
                self.add(OPENED, Labels::new());
                self.opened = Some(now);
            }
            Transition::RoundFinalized { record, rostered, .. } => {
                self.clear(ENVELOPES_MISSING);
                self.add(FINALIZED, Labels::new());
                self.set(PARTICIPANTS, record.participants.count_ones().into());
                self.finalized = now;
                // Time only the rounds that this process took part in, not those replayed while catching up.
                if let Some(opened) = self.opened.take().filter(|_| *rostered) {
                    self.durations.add(now.since(opened));
                }
            }
            Transition::RoundAbandoned { reason, .. } => {
                self.add(ABANDONED, vec![("reason", reason.name().to_owned())]);
                self.opened = None;
            }
            // This serves the aggregator. A server also reports the count from its replicated state.
            Transition::ClientsChanged { count, .. } => self.set(CLIENTS, (*count).into()),
            Transition::ClientRefused { server, .. } => {
                self.add(CLIENTS_REFUSED, vec![("server", server.short())]);
            }
            Transition::LogStarted { .. }
            | Transition::HeaderLive { .. }
            | Transition::AggregateApplied { .. }
            | Transition::PartialApplied { .. }
            | Transition::RecordConfirmed { .. }
            | Transition::ServerRegistered { .. }
            | Transition::ServerDeparted { .. }
            | Transition::ServerLeaving { .. }
            | Transition::ServerTestified { .. }
            | Transition::ServerRetired { .. }
            | Transition::AggregatorRegistered { .. }
            | Transition::RefusalWithdrawn { .. } => {}
        }
    }

    fn decoded(&mut self, decoding: &Decoding) {
        let Decoding { status, gives_up, messages, bytes, vector_bytes, .. } = *decoding;
        let kind = if status.is_repeat { "repeat" } else { "first" };
        self.add(
            CODED_ROUNDS,
            vec![("kind", kind.to_owned()), ("verdict", status.verdict.name().to_owned())],
        );
        self.increase(CODED_MESSAGES, messages.into());
        self.increase(CODED_BYTES, bytes);
        self.set(VECTOR_BYTES, vector_bytes);
        let previous_was_cut = self.awaits_repeat && !status.is_repeat;
        self.increase(SERIES_INCOMPLETE, u64::from(previous_was_cut) + u64::from(gives_up));
        self.awaits_repeat = status.continues;
    }

    fn consensus(&mut self, event: &consensus::Event) {
        match event {
            consensus::Event::Leader { me, .. } => self.set(LEADER_IS_LOCAL, (*me).into()),
            consensus::Event::Applied { index, .. }
            | consensus::Event::MembersChanged { index, .. }
            | consensus::Event::SnapshotInstalled { index } => self.committed(*index),
            consensus::Event::Failed { .. } => self.set(LEADER_IS_LOCAL, 0),
            consensus::Event::Voted { .. }
            | consensus::Event::VoteSynced { .. }
            | consensus::Event::Appended { .. }
            | consensus::Event::Truncated { .. }
            | consensus::Event::Refused { .. }
            | consensus::Event::SnapshotRefused { .. }
            | consensus::Event::SnapshotTaken { .. } => {}
        }
    }

    /// A server can restart within its process, and then reports no end of its links, stalls or evidence.
    fn forget_earlier_run(&mut self) {
        for gauge in [BONDS, STALL_CAUSE, EVIDENCE_ENDING] {
            self.clear(gauge);
        }

        self.linked.clear();
        self.count_roster();
    }

    /// Records a link's state. Only servers and the aggregator get their own series, because one would identify a
    /// client.
    fn bond(&mut self, peer: PeerId, role: Role, linked: bool) {
        match role {
            Role::Client => return,
            Role::Aggregator => {}
            Role::Server => {
                if linked {
                    self.linked.insert(peer);
                } else {
                    self.linked.remove(&peer);
                }
            }
        }
        self.values.insert((BONDS, vec![("peer", peer.short())]), linked.into());
        self.count_roster();
    }

    fn count_roster(&mut self) {
        if !self.values.contains_key(&(ROSTER, Labels::new())) {
            return;
        }
        let count = |len: usize| u64::try_from(len).unwrap_or(u64::MAX);
        let live = self.roster.iter().filter(|peer| **peer == self.own || self.linked.contains(peer)).count();
        self.set(ROSTER, count(self.roster.len()));
        self.set(ROSTER_LIVE, count(live));
    }

    fn committed(&mut self, index: u64) {
        let value = self.values.entry((COMMITTED_INDEX, Labels::new())).or_default();
        *value = index.max(*value);
    }

    fn reject(&mut self, kind: &str, reason: &str) {
        self.add(REJECTED, vec![("kind", kind.to_owned()), ("reason", reason.to_owned())]);
    }

    fn set(&mut self, name: &'static str, value: u64) {
        self.values.insert((name, Labels::new()), value);
    }

    fn increase(&mut self, name: &'static str, by: u64) {
        self.set(name, self.total(name).saturating_add(by));
    }

    /// Sets every series of a gauge to zero.
    fn clear(&mut self, name: &'static str) {
        let known = self.values.iter_mut().filter(|((metric, _), _)| *metric == name);
        known.for_each(|(_, value)| *value = 0);
    }

    fn add(&mut self, name: &'static str, labels: Labels) {
        let value = self.values.entry((name, labels)).or_default();
        *value = value.saturating_add(1);
    }

    fn line(&self, text: &mut String, name: &str, labels: &[(&'static str, String)], value: &str) {
        write!(text, "{name}{{instance_name=\"{}\"", escaped(&self.instance_name)).expect(INFALLIBLE);
        for (label, content) in labels {
            write!(text, ",{label}=\"{}\"", escaped(content)).expect(INFALLIBLE);
        }
        writeln!(text, "}} {value}").expect(INFALLIBLE);
    }

    fn histogram(&self, text: &mut String, name: &str) {
        if !self.values.contains_key(&(FINALIZED, Labels::new())) {
            return;
        }
        let mut below: u64 = 0;
        let bucket = format!("{name}_bucket");
        for (bound, count) in BUCKETS_MS.iter().zip(self.durations.buckets) {
            below = below.saturating_add(count);
            self.line(text, &bucket, &[("le", seconds(*bound))], &below.to_string());
        }
        let count = self.durations.count.to_string();
        self.line(text, &bucket, &[("le", "+Inf".to_owned())], &count);
        self.line(text, &format!("{name}_sum"), &[], &seconds(self.durations.sum_ms));
        self.line(text, &format!("{name}_count"), &[], &count);
    }
}

impl Durations {
    fn add(&mut self, duration: Duration) {
        let ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        self.count = self.count.saturating_add(1);
        self.sum_ms = self.sum_ms.saturating_add(ms);
        if let Some((_, bucket)) = BUCKETS_MS.iter().zip(&mut self.buckets).find(|(bound, _)| ms <= **bound) {
            *bucket = bucket.saturating_add(1);
        }
        assert!(
            self.buckets.iter().sum::<u64>() <= self.count,
            "a histogram's buckets sum to more than its count of {}",
            self.count
        );
    }

    fn value(&self, part: &str, labels: &[(&str, &str)]) -> Option<u64> {
        match (part, labels) {
            ("_count", []) | ("_bucket", [("le", "+Inf")]) => Some(self.count),
            ("_sum", []) => Some(self.sum_ms),
            ("_bucket", [("le", bound)]) => {
                let last = BUCKETS_MS.iter().position(|ms| seconds(*ms) == *bound)?;
                Some(self.buckets.iter().take(last.saturating_add(1)).sum())
            }
            _ => None,
        }
    }
}

const INFALLIBLE: &str = "writing to a string does not fail";

/// The label for a server that alerts must recognize. An intruder could search for a key with the same short id.
fn whole_id(server: &PeerId) -> Labels {
    vec![("peer_id", server.to_string())]
}

/// Milliseconds as seconds: `1500` is `1.5`.
fn seconds(ms: u64) -> String {
    let text = format!("{}.{:03}", ms / 1000, ms % 1000);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use zipnet_core::committee::Abandonment;
    use zipnet_core::crypto::key::PublicKey;
    use zipnet_core::crypto::tree::Tree;
    use zipnet_core::layout::params::RoundParams;
    use zipnet_core::types::bitmap::Bitmap;
    use zipnet_core::types::id::{Digest, Epoch, GroupId, LogId, RaftId, RegistryVersion, Round, StoreId};
    use zipnet_core::types::refused::Refused;
    use zipnet_core::wire::broadcast::{Status, Verdict};
    use zipnet_core::wire::message::{ClientSet, Header, Previous, Record, RosterServer, Turnout};
    use zipnet_link::connection::admit::evidence::Flaw;
    use zipnet_link::connection::frame::Refusal;
    use zipnet_link::connection::limits::TurnedAway;
    use zipnet_link::status::{Cause, HistoryStatus, RoundRange};

    use super::*;
    use crate::sample::peer;

    const SECOND: u64 = 1_000_000_000;

    fn build(role: Role) -> BuildInfo {
        BuildInfo { version: "0.1.0".to_owned(), wire_version: 1, machine_version: 1, role }
    }

    fn opened(index: u64, round: u64) -> Event {
        let server = |number| RosterServer {
            peer: peer(number),
            epoch: Epoch(1),
            round_key: PublicKey([0; 32]),
            boot: None,
        };
        let header = Header {
            log: LogId([1; 32]),
            round: Round(round),
            nonce: [0; 32],
            group: GroupId([2; 32]),
            params: RoundParams::DEFAULT,
            previous: Previous { round: Round(0), record: Digest([0; 32]), state: Digest([0; 32]) },
            servers: (1..=3).map(server).collect(),
            clients: ClientSet { version: RegistryVersion(1), count: 4, root: Digest([0; 32]) },
            min_participants: 2,
            aggregator: PeerId([9; 32]),
            repeat: None,
        };
        Event::Core(Report::Applied(Transition::RoundOpened {
            index,
            header: Arc::new(header),
            digest: Digest([0; 32]),
        }))
    }

    fn finalized(index: u64, round: u64) -> Event {
        let record = Record {
            log: LogId([1; 32]),
            round: Round(round),
            header: Digest([0; 32]),
            participants: Bitmap::from_ones(4, [0, 2, 3]).expect("within the length"),
            servers: (1..=3).map(peer).collect(),
            broadcast: vec![],
            messages: Tree::default(),
            previous: Digest([0; 32]),
            aggregate: Digest([0; 32]),
            partials: vec![],
            index,
            chain: Digest([0; 32]),
        };
        Event::Core(Report::Applied(Transition::RoundFinalized {
            index,
            record: Arc::new(record),
            digest: Digest([0; 32]),
            signed: vec![],
            partials: vec![],
            rostered: true,
        }))
    }

    fn abandoned(index: u64, round: u64) -> Event {
        Event::Core(Report::Applied(Transition::RoundAbandoned {
            index,
            round: Round(round),
            header: Digest([0; 32]),
            reason: Abandonment::NoAggregate,
            missing: vec![],
        }))
    }

    /// A coded round. If it delivers, it has two messages and completes its series.
    fn decoded(verdict: Verdict, is_repeat: bool, continues: bool) -> Event {
        let completes = verdict == Verdict::Delivered;
        let (messages, bytes) = if completes { (2, 480) } else { (0, 0) };
        let status = Status { verdict, is_repeat, continues };
        Event::Decoded(Decoding {
            round: Round(1),
            status,
            gives_up: !continues && !completes,
            messages,
            bytes,
            dropped: 0,
            vector_bytes: 16_384,
        })
    }

    /// The metrics of a server that has seen a wide range of events.
    fn busy() -> Metrics {
        let mut metrics = Metrics::new(Time(0), "acme.mainnet", peer(1), &build(Role::Server), Some(1));
        let leader = RaftId { peer: peer(1), store: StoreId(1) };
        let events = [
            Event::Restored { index: 5, clients: 3, servers: vec![peer(1), peer(2)] },
            Event::Consensus(consensus::Event::Leader { term: 1, leader: Some(leader), me: true }),
            Event::Linked { peer: peer(2), role: Role::Server },
            Event::Linked { peer: peer(3), role: Role::Server },
            Event::Linked { peer: peer(9), role: Role::Aggregator },
            Event::Linked { peer: peer(0xc1), role: Role::Client },
            Event::Core(Report::Applied(Transition::ServerRegistered { server: peer(3), epoch: Epoch(1) })),
            Event::Holds(Holds { servers: 3, clients: 4, roster: (1..=3).map(peer).collect() }),
            opened(10, 1),
            Event::PartialSubmitted { index: 13 },
            finalized(14, 1),
            opened(15, 2),
            abandoned(16, 2),
            Event::Core(Report::TurnoutLow {
                floor: 2,
                turnout: Turnout {
                    round: Round(2),
                    header: Digest([0; 32]),
                    envelopes: 1,
                    absent: 1,
                    declined: vec![(Refused::RosterTooSmall, 2)],
                },
            }),
            Event::Stalled { causes: vec![Cause::NoRounds] },
            Event::Stalled {
                causes: vec![Cause::NoAggregator, Cause::TooFewClients { clients: 1, floor: 2 }],
            },
            Event::PeerRefused { peer: peer(4), reason: Refusal::GroupProof },
            Event::PeerRefused { peer: peer(4), reason: Refusal::GroupProof },
            Event::EvidenceRejected { peer: peer(5), rejection: Flaw::Missing.into() },
            Event::PeerRefused { peer: peer(5), reason: Refusal::Attestation },
            Event::EvidenceEnding([("release-retired", 2)].into()),
            Event::Core(Report::Refused {
                kind: "partial",
                reason: Refused::WrongRound,
                from: Some(peer(3)),
            }),
            Event::Unlinked { peer: peer(3), role: Role::Server, farewell: None },
            Event::Core(Report::Applied(Transition::ClientRefused { server: peer(2), client: peer(0xc1) })),
            // One series is complete, one misses its repeat, and one is garbled.
            decoded(Verdict::Full, false, true),
            decoded(Verdict::Delivered, true, false),
            decoded(Verdict::Full, false, true),
            decoded(Verdict::Garbled, false, false),
            Event::Damaged(Damage::Saturated),
            Event::Damaged(Damage::Saturated),
            Event::Damaged(Damage::Spoiled),
            Event::FloorChanged(2),
            Event::Consensus(consensus::Event::Applied { index: 16, term: 1, digest: Digest([0; 32]) }),
            Event::Rejected { kind: "voter", reason: Refusal::NotListed.name(), peer: peer(3) },
        ];
        // The operator has removed the third server.
        metrics.list_servers(&(1..=3).map(peer).collect());
        metrics.list_servers(&(1..=2).map(peer).collect());
        for (second, event) in events.iter().enumerate() {
            let now = Time(u64::try_from(second).expect("few") * SECOND);
            metrics.observe(now, event);
        }
        metrics
    }

    #[test]
    fn text_is_an_interface() {
        assert_eq!(busy().render(Time(20 * SECOND + SECOND / 2)), include_str!("metrics/server.txt"));
    }

    #[test]
    fn what_no_longer_stands_in_the_way_counts_no_more() {
        let mut metrics = busy();
        assert_eq!((metrics.total(STALL_CAUSE), metrics.total(ENVELOPES_MISSING)), (2, 3));
        metrics.observe(Time(30 * SECOND), &finalized(20, 3));
        metrics.observe(Time(30 * SECOND), &Event::GoesOn);
        assert_eq!((metrics.total(STALL_CAUSE), metrics.total(ENVELOPES_MISSING)), (0, 0));
        assert_eq!(
            metrics.value(STALL_CAUSE, &[("cause", "no-aggregator")]),
            Some(0),
            "a series does not vanish"
        );
    }

    #[test]
    fn history_counts_for_nothing() {
        let mut metrics = Metrics::new(Time(0), "acme.mainnet", peer(1), &build(Role::Server), None);
        let before = metrics.render(Time(5 * SECOND));
        let refused = Report::Refused { kind: "partial", reason: Refused::WrongRound, from: None };
        let left = Report::Applied(Transition::ClientRefused { server: peer(2), client: peer(0xc1) });
        for event in [opened(10, 1), finalized(14, 1), opened(15, 2), abandoned(16, 2)] {
            let Event::Core(report) = event else { panic!("{event:?}") };
            metrics.observe(Time(SECOND), &Event::Past(report));
        }
        metrics.observe(Time(SECOND), &Event::Past(refused));
        metrics.observe(Time(SECOND), &Event::Past(left));
        assert_eq!(metrics.render(Time(5 * SECOND)), before, "the stall goes on as well");
    }

    #[test]
    fn numbers_of_the_state_are_those_of_the_state() {
        let mut metrics = busy();
        // The server catches up from a snapshot, so no entry reports the changes.
        metrics.observe(
            Time(20 * SECOND),
            &Event::Holds(Holds { servers: 5, clients: 9, roster: vec![peer(2)] }),
        );
        for (name, value) in [(SERVERS, 5), (CLIENTS, 9), (ROSTER, 1), (ROSTER_LIVE, 1)] {
            assert_eq!(metrics.value(name, &[]), Some(value), "{name}");
        }
    }

    #[test]
    fn a_restart_within_the_process_ends_the_links() {
        let mut metrics = busy();
        metrics.observe(Time(99 * SECOND), &Event::Spawning { role: Role::Server, peer: peer(1) });

        assert_eq!(metrics.value(BONDS, &[("peer", "0202020202")]), Some(0));
        assert_eq!(metrics.value(EVIDENCE_ENDING, &[("reason", "release-retired")]), Some(0));
        assert_eq!(metrics.value(ROSTER_LIVE, &[]), Some(1));
    }

    #[test]
    fn values_are_found_by_name_and_labels() {
        let metrics = busy();
        type Row = (&'static str, &'static [(&'static str, &'static str)], Option<u64>);
        let table: &[Row] = &[
            (LEADER_IS_LOCAL, &[], Some(1)),
            (BONDS, &[("peer", "0202020202")], Some(1)),
            (BONDS, &[("peer", "0303030303")], Some(0)),
            (BONDS, &[("peer", "c1c1c1c1c1")], None),
            (COMMITTED_INDEX, &[], Some(16)),
            (FINALIZED, &[], Some(1)),
            (OPENED, &[], Some(2)),
            (ABANDONED, &[("reason", "no-aggregate")], Some(1)),
            (PARTIALS, &[], Some(1)),
            (CLIENTS, &[], Some(4)),
            (SERVERS, &[], Some(3)),
            (PARTICIPANTS, &[], Some(3)),
            (MIN_PARTICIPANTS, &[], Some(2)),
            (ROSTER, &[], Some(3)),
            (ROSTER_LIVE, &[], Some(2)),
            (REJECTED, &[("reason", "group-proof"), ("kind", "hello")], Some(2)),
            (ATTESTATION_REJECTED, &[("reason", "evidence-missing")], Some(1)),
            ("zipnet_round_duration_seconds_count", &[], Some(1)),
            ("zipnet_round_duration_seconds_sum", &[], Some(2000)),
            ("zipnet_round_duration_seconds_bucket", &[("le", "1")], Some(0)),
            ("zipnet_round_duration_seconds_bucket", &[("le", "2")], Some(1)),
            ("zipnet_no_such_thing", &[], None),
        ];
        for (name, labels, value) in table {
            assert_eq!(metrics.value(name, labels), *value, "{name} {labels:?}");
        }
        assert_eq!(metrics.total(REJECTED), 5);
        assert_eq!(metrics.stalled(Time(20 * SECOND)), Duration::from_secs(10));
    }

    #[test]
    fn table_is_sorted_and_documented() {
        assert!(TABLE.is_sorted_by_key(|(name, ..)| *name));
        assert!(TABLE.iter().all(|(_, _, help)| help.ends_with('.')));
        let page = include_str!("../../../docs/reference/metrics.md");
        for (name, ..) in TABLE {
            assert!(page.contains(&format!("`{name}`")) || page.contains(&format!("`{name}{{")), "{name}");
        }
    }

    /// The tests of the alerts and the dashboard take the metrics from these pages.
    #[test]
    fn every_metric_is_on_a_sample_page() {
        let pages = concat!(
            include_str!("metrics/server.txt"),
            include_str!("metrics/aggregator.txt"),
            include_str!("metrics/client.txt")
        );
        for (name, ..) in TABLE {
            assert!(pages.contains(&format!("# TYPE {name} ")), "{name}");
        }
    }

    #[test]
    fn an_aggregator_counts_its_rounds_and_their_envelopes() {
        let mut metrics = Metrics::new(Time(0), "acme", peer(1), &build(Role::Aggregator), None);
        for (round, participants) in [(Round(1), 3), (Round(2), 4)] {
            metrics.observe(Time(0), &Event::Core(Report::AggregateForwarded { round, participants }));
        }
        for (participants, added) in [(2, 2), (3, 1)] {
            let sum = Report::SumFolded { relay: peer(2), round: Round(2), participants, added };
            metrics.observe(Time(0), &Event::Core(sum));
        }
        let range = |first, last| RoundRange { log: String::new(), first, last };
        let ranges = vec![range(70, 90), range(1, 30)];
        let history = HistoryStatus { ranges, holes: vec![range(5, 9)], ..HistoryStatus::default() };
        metrics.observe(Time(0), &Event::HistoryChecked(Box::new(history)));
        for _ in 0..2 {
            metrics.observe(Time(0), &Event::TurnedAway(TurnedAway { refused: 1, evicted: 7 }));
        }
        assert_eq!(metrics.render(Time(0)), include_str!("metrics/aggregator.txt"));
    }

    #[test]
    fn a_client_shows_the_same_whether_it_writes_or_not() {
        use zipnet_core::machine::{Outcome, RequestId};
        for request in [None, Some(RequestId(1))] {
            let mut metrics = Metrics::new(Time(0), "acme", peer(1), &build(Role::Client), None);
            let (log, round, header, envelope) = Default::default();
            let sealed = Report::Sealed { log, round, header, envelope, servers: Vec::new(), request };
            let published =
                request.map(|request| Report::Published { request, outcome: Outcome::Landed, round });
            for report in [sealed].into_iter().chain(published) {
                metrics.observe(Time(0), &Event::Core(report));
            }
            assert_eq!(metrics.render(Time(0)), include_str!("metrics/client.txt"));
        }
    }

    #[test]
    fn a_client_shows_no_committee_numbers() {
        let metrics = Metrics::new(Time(0), "a\"b", peer(1), &build(Role::Client), None);
        assert_eq!(
            metrics.render(Time(0)),
            "# HELP zipnet_build_info Always 1; the labels describe the build.\n# TYPE zipnet_build_info \
             gauge\nzipnet_build_info{instance_name=\"a\\\"b\",machine_version=\"1\",role=\"client\",version=\"0.1.0\",wire_version=\"1\"} \
             1\n"
        );
    }

    #[test]
    fn durations_are_written_without_floats() {
        let table = [
            (0, "0"),
            (100, "0.1"),
            (250, "0.25"),
            (1000, "1"),
            (15_000, "15"),
            (100_000, "100"),
            (1, "0.001"),
        ];
        for (ms, text) in table {
            assert_eq!(seconds(ms), text);
        }
    }
}
