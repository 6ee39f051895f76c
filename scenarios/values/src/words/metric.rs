//! The metrics and statistics that a scenario can compare.

use super::{Word, words};

words! {
    /// The metrics that scenarios can refer to. Nodes export those whose names start with `mosaik_` or `zipnet_`.
    Metric {
        /// It is 1 on the leader, and 0 elsewhere.
        LeaderIsLocal = "mosaik_groups_leader_is_local",
        /// It has one value for each server, aggregator or relay that this node has been connected to, which is 1 while
        /// that peer is connected. Its sum is thus the number of connected peers other than clients and readers.
        Bonds = "mosaik_groups_bonds",
        /// It is the index of the last log entry that this server has applied.
        CommittedIndex = "mosaik_groups_committed_index",
        /// It counts the rounds that this server has seen finalized since its process started. It omits the rounds that
        /// the server only replays from the log to catch up, for example after a restart.
        RoundsFinalized = "zipnet_rounds_finalized_total",
        /// It counts the rounds that this server has seen opened, whichever server opened them. Like
        /// `zipnet_rounds_finalized_total`, it omits replayed rounds and restarts from 0 with the process.
        RoundsOpened = "zipnet_rounds_opened_total",
        /// It counts the rounds that this server has seen abandoned. Like `zipnet_rounds_finalized_total`, it omits
        /// replayed rounds and restarts from 0 with the process.
        RoundsAbandoned = "zipnet_rounds_abandoned_total",
        /// It counts the partials that this server has added to the log since its process started.
        PartialsSubmitted = "zipnet_partials_submitted_total",
        /// On a server or the aggregator in use, it is the number of registered clients.
        ClientRegistrySize = "zipnet_client_registry_size",
        /// It counts the refusals of clients, by any server, that this server has seen enter the log since its process
        /// started. It omits those that the server only replays to catch up.
        ClientsRefused = "zipnet_clients_refused_total",
        /// On a server, it is the number of servers that are registered in the log and have neither departed nor been
        /// retired. They need not be reachable.
        ServerRegistrySize = "zipnet_server_registry_size",
        /// It is the number of participants in the last round that `zipnet_rounds_finalized_total` has counted on this
        /// server, or 0 if there is none.
        RoundParticipants = "zipnet_round_participants",
        /// It is this server's own current participant floor. The floor in force is higher if another server requires
        /// more.
        MinParticipants = "zipnet_min_participants",
        /// It is the number of servers in the roster of the last opened round.
        RosterServers = "zipnet_roster_servers",
        /// It is the number of servers in the roster of the last opened round that this server is connected to. The
        /// server counts itself if it is in that roster.
        RosterServersLive = "zipnet_roster_servers_live",
        /// In a scenario, it is the longest time from opening a round to finalizing it that the server has seen in the
        /// run.
        RoundDuration = "zipnet_round_duration_seconds",
        /// It is the time since this server last saw a round finalized or, if it has seen none, since its process
        /// started.
        RoundStalled = "zipnet_round_stalled_seconds",
        /// It has one value for each stall cause, which is 1 while the node reports that cause for a stall. Its sum is
        /// thus the number of those causes.
        RoundStallCause = "zipnet_round_stall_cause",
        /// It is the number of clients that were not connected or had declined when the aggregator last reported that a
        /// round had too few envelopes. A connected client that has not answered does not count. It returns to 0 on the
        /// aggregator when that sends an aggregate, and on a server when a round is finalized.
        RoundEnvelopesMissing = "zipnet_round_envelopes_missing",
        /// It is the number of nodes, among this node and its connected peers, whose attestation this node accepts but
        /// will reject within two weeks, or would reject under the collateral that Intel has published early. A node to
        /// which both apply counts twice.
        EvidenceEnding = "zipnet_evidence_ending",
        /// It counts the spoiled rounds among those in this server's `zipnet_rounds_finalized_total`. A round is
        /// spoiled if its broadcast has noise that no load of honest clients explains.
        RoundsSpoiled = "zipnet_rounds_spoiled_total",
        /// It counts the saturated rounds among those in this server's `zipnet_rounds_finalized_total`. A round is
        /// saturated if it is not spoiled, but was too full to deliver much.
        RoundsSaturated = "zipnet_rounds_saturated_total",
        /// It counts the messages, log commands and connections that this node has rejected. It also rises when the
        /// node declines a header, or reports records as missing or contradicted.
        Rejected = "zipnet_rejected_total",
        /// It counts the aggregates that this aggregator has sent to the servers.
        AggregatesForwarded = "zipnet_aggregates_forwarded_total",
        /// It counts the envelopes, including cover traffic, in the aggregates or sums that this aggregator or relay
        /// has sent.
        EnvelopesFolded = "zipnet_envelopes_folded_total",
        /// It counts the envelopes that the aggregator has received as part of the sums of relays. It has one value for
        /// each relay.
        RelayedEnvelopes = "zipnet_relayed_envelopes_total",
        /// It is always 0, and exists for stored scenarios.
        ClientsLeftOut = "zipnet_clients_left_out_total",
        /// It counts the envelopes that this client has sealed, including cover traffic.
        EnvelopesSealed = "zipnet_envelopes_sealed_total",
        /// It is the number of honest participants of a finalized round. A message that has waited can hide among fewer.
        ///
        /// Only thresholds of simulations can use it.
        Anonymity = "anonymity",
        /// It counts the messages that clients were given in a run.
        ///
        /// Those that were still queued when their client stopped or crashed do not count. Only thresholds of
        /// simulations can use it.
        DeliveryMessages = "delivery_messages",
        /// It is the share of `delivery_messages` that have landed, in parts per million.
        ///
        /// A message that still awaits its outcome at the end of the run counts as not landed. Only thresholds of
        /// simulations can use it.
        DeliveryPpm = "delivery_ppm",
        /// It counts the records that a simulated reader has delivered as provisional.
        ReaderProvisional = "reader_provisional",
        /// It counts the confirmed records that a reader has delivered after a later confirmed one.
        ReaderLateConfirmations = "reader_late_confirmations",
        /// It counts the events that arrived while a reader's queue was full.
        ReaderOverflows = "reader_overflows",
        /// It counts a simulated reader's warnings that its saved position does not match the log.
        ReaderWrongPositions = "reader_wrong_positions",
        /// It counts the files that a simulated member has fetched from the aggregator's history.
        ReaderHistoryFiles = "reader_history_files",
        /// It counts the disk or power failures while a reader saved a record or position.
        ReaderFailedWrites = "reader_failed_writes",
        /// It counts the starts at which an archive's file ended in an incomplete record.
        ArchiveTornStarts = "archive_torn_starts",
        /// It counts the starts of a simulated archive whose newest record was provisional.
        ArchiveProvisionalStarts = "archive_provisional_starts",
        /// It counts the record files that an archive has completed.
        ArchiveFilesSealed = "archive_files_sealed",
        /// It counts the files that an archive has deleted.
        ///
        /// Those that the action `corrupt` had damaged do not count.
        ArchiveFilesDeleted = "archive_files_deleted",
        /// It counts the copies that a simulated archive has kept of damaged files.
        ArchiveDamagedCopies = "archive_damaged_copies",
        /// It counts the answers in which an archive's web server altered or denied a file.
        ///
        /// The behaviors `down`, `throttled` and `stale` add nothing to it.
        ArchiveBadAnswers = "archive_bad_answers",
    }
}

impl Metric {
    /// Whether computing the metric requires the outcome of every message.
    #[must_use]
    pub const fn is_of_delivery(self) -> bool {
        matches!(self, Self::DeliveryMessages | Self::DeliveryPpm)
    }

    /// Whether only simulated readers and archives have the metric.
    #[must_use]
    pub fn is_of_readers(self) -> bool {
        self.name().starts_with("reader_") || self.name().starts_with("archive_")
    }

    /// Whether the metric is a duration.
    #[must_use]
    pub fn is_time(self) -> bool {
        self.name().ends_with("_seconds")
    }
}

words! {
    /// A statistic over the values of all runs.
    Stat {
        /// The minimum.
        Min = "min",
        /// The median.
        P50 = "p50",
        /// The 90th percentile.
        P90 = "p90",
        /// The 99th percentile.
        P99 = "p99",
        /// The maximum.
        Max = "max",
    }
}
