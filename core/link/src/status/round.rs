//! How rounds appear in a node's status: whether they finish, what the open one waits for, and the finalized ones.

use core::time::Duration;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::wire::broadcast::{self, Contents};
use zipnet_core::wire::message::{Record, Turnout};

/// Whether rounds finish in time. Cheap to compute.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    /// How long the node has been running.
    pub uptime: Duration,
    /// The last round that this process saw finalized while it took part.
    pub finalized: Option<Finalized>,
    /// The number of such rounds.
    pub finalized_count: u64,
    /// How long a round may take. A server adds its round period and deadline; other roles estimate it.
    pub stall_after: Duration,
}

impl Progress {
    /// The default round period and deadline together.
    pub(crate) const STALL_AFTER: Duration = Duration::from_secs(18);

    /// Whether no round was finalized for longer than a round may take.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        self.finalized.map_or(self.uptime, |finalized| finalized.age) > self.stall_after
    }
}

/// The current round, as a server or an aggregator sees it.
#[derive(Clone, Debug, Default)]
pub struct RoundView {
    /// What the round waits for, if one is open.
    pub open: Option<OpenRound>,
    /// The roster of the open round, or of the last one.
    pub roster: Vec<PeerId>,
    /// The number of registered clients.
    pub clients: u32,
    /// The participant floor.
    pub min_participants: u32,
    /// The aggregator's count of the open round's participants, once it has waited for them. Until then, its count for
    /// the last round if that had too few.
    pub turnout: Option<Turnout>,
    /// The result of [`announced_repeat`] for the newest record.
    pub repeat: Option<(Round, u32)>,
}

impl RoundView {
    /// The number of envelopes that a round needs.
    pub(super) fn envelopes_needed(&self, round: Round) -> u32 {
        self.repeat.filter(|(repeat, _)| *repeat == round).map_or(self.min_participants, |(_, all)| all)
    }
}

/// The repeat round that a record announces, with the record's number of participants. The repeat needs all of them.
#[must_use]
pub fn announced_repeat(params: &RoundParams, record: &Record) -> Option<(Round, u32)> {
    let continues = series_status(params, record)?.continues;
    continues.then(|| (Round(record.round.0.saturating_add(1)), record.participants.count_ones()))
}

/// The place of a coded record in its series. `None` for the slot layout.
#[must_use]
pub fn series_status(params: &RoundParams, record: &Record) -> Option<broadcast::Status> {
    params.code().and_then(|_| Contents::of(params, record)?.status)
}

/// A round that is not finalized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenRound {
    /// The round number.
    pub round: Round,
    /// How long the round has been waiting or, if it was abandoned, how long ago that happened.
    pub age: Duration,
    /// What the round lacks.
    pub awaits: Awaits,
}

/// What a round waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaits {
    /// The header signatures of these servers.
    HeaderSignatures(Vec<PeerId>),
    /// The aggregator's aggregate.
    Aggregate,
    /// The partials of these servers.
    Partials(Vec<PeerId>),
    /// These servers have not appended the aggregate to the log. A server lists only the leader.
    Servers(Vec<PeerId>),
    /// The round was abandoned under a deadline that healthy nodes can miss, and every node that it lacked is linked.
    LongerDeadline,
}

/// The last finalized round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finalized {
    /// The round number.
    pub round: Round,
    /// The number of clients that took part.
    pub participants: u32,
    /// The time since this node saw the round finalized.
    pub age: Duration,
}

/// A finalized round, without its broadcast.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordView {
    /// The log that holds the record.
    pub log: LogId,
    /// The round number.
    pub round: Round,
    /// The record's digest.
    pub digest: Digest,
    /// The previous record's digest.
    pub previous: Digest,
    /// The number of clients that took part.
    pub participants: u32,
    /// The round's roster.
    pub servers: Vec<PeerId>,
    /// Whether every server of the roster has signed the record.
    pub confirmed: bool,
    /// The verdict of a coded round, and its place in its series.
    pub status: Option<broadcast::Status>,
}

impl RecordView {
    /// Summarizes a record of either layout.
    #[must_use]
    pub fn with_params(params: &RoundParams, record: &Record, digest: Digest, confirmed: bool) -> Self {
        Self { status: series_status(params, record), ..Self::of(record, digest, confirmed) }
    }

    /// Summarizes a record of the slot layout.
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
