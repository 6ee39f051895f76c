//! A client's status: its path to the aggregator, and whether it takes part in rounds.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::types::id::{PeerId, Round};
use zipnet_core::types::refused::Refused;

use super::common::CommonView;
use super::round::RecordView;
use crate::connection::frame::{Refusal, Shortage};

/// What a client knows about its part in rounds.
#[derive(Clone, Debug, Default)]
pub struct ClientView {
    /// The part that all roles have.
    pub common: CommonView,
    /// The linked servers, aggregators and relays.
    pub linked: BTreeSet<PeerId>,
    /// `None` without `ZIPNET_RELAYS`.
    pub routing: Option<RoutingView>,
    /// How long the client has been without an aggregator, or unregistered.
    pub disconnected_for: Duration,
    /// Whether the client is in the registry.
    pub is_registered: bool,
    /// Whether servers have refused the client.
    pub is_refused: bool,
    /// Whether the client pins no server.
    pub is_unpinned: bool,
    /// The participant floors, once the client has taken part in a round.
    pub floors: Option<Floors>,
    /// In how many consecutive first rounds the client has taken part. It is 0 after any absence.
    pub rounds_in_a_row: u64,
    /// Whether records have the client among their participants, and why not.
    pub attendance: Attendance,
    /// The client's `ZIPNET_SEND_DELAY`.
    pub send_delay: u32,
    /// The period of the rounds, if the client's descriptor has another.
    pub other_period: Option<Duration>,
    /// The roster of the last round.
    pub roster: Vec<PeerId>,
    /// The last header, if the client has declined it.
    pub declined: Option<Declined>,
    /// The round that the client skips for lack of countersignatures, and the servers whose countersignature it lacks.
    pub uncountersigned: Option<(Round, Vec<PeerId>)>,
    /// The newest finalized rounds, oldest first.
    pub records: Vec<RecordView>,
}

/// What the confirmed records say about a client's part in rounds, and what its peers say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attendance {
    /// Whether any record has had this process among its participants.
    pub was_included: bool,
    /// Whether one of them is of a round that the client has sealed recently. Readiness rests on this.
    pub is_recently_included: bool,
    /// How many records in a row lack the client, although it sealed an envelope for their rounds.
    pub left_out: u32,
    /// Whether records keep arriving for rounds in which the client sealed nothing.
    pub gets_no_headers: bool,
    /// The reasons for which peers that it needs have recently refused it.
    pub refusals: BTreeSet<Refusal>,
    /// The claim of its aggregator or relay that rounds wait for clients.
    pub shortage: Option<Shortage>,
}

/// A client's use of its relays.
#[derive(Clone, Debug, Default)]
pub struct RoutingView {
    /// The relays, in the client's order of preference.
    pub relays: Vec<PeerId>,
    /// The relay that carries the client's envelopes.
    pub in_use: Option<PeerId>,
    /// Whether the client, lacking a relay, has dialed the aggregator for long enough to have reached it.
    pub has_tried_aggregator: bool,
}

/// The smallest anonymity sets that a client and its servers accept.
#[derive(Clone, Copy, Debug)]
pub struct Floors {
    /// The client's `ZIPNET_MIN_PARTICIPANTS`.
    pub own: u32,
    /// The floor of the last round in which the client took part.
    pub round: u32,
}

impl Floors {
    /// Whether rounds guarantee too few participants to carry the client's messages.
    pub(crate) const fn is_cover_only(self) -> bool {
        self.own > self.round
    }
}

/// A header that a client has declined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declined {
    /// The client's reason.
    pub reason: Refused,
    /// The size of the header's roster.
    pub servers: usize,
    /// The smallest roster that the client accepts.
    pub floor: usize,
    /// The servers that the client expects and the roster lacks.
    pub missing: Vec<PeerId>,
}
