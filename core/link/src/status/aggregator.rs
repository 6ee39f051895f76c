//! An aggregator's status: whether servers accept it, and the round that it is folding.

use std::collections::BTreeSet;

use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::refused::Refused;

use super::common::CommonView;
use super::history::HistoryStatus;
use super::round::{RecordView, RoundView};

/// What an aggregator or a standby knows about its servers, relays and clients.
#[derive(Clone, Debug, Default)]
pub struct AggregatorView {
    /// The part that all roles have.
    pub common: CommonView,
    /// The linked servers.
    pub linked: BTreeSet<PeerId>,
    /// Whether servers are linked, but none of them is trusted.
    pub only_untrusted_servers: bool,
    /// The servers that do not approve this aggregator, with their reasons.
    pub disapproved: Vec<(PeerId, Refused)>,
    /// The log that this aggregator serves.
    pub log: Option<LogId>,
    /// The current round.
    pub round: RoundView,
    /// The last round that was rejected for its roster, unless one was accepted since.
    pub untrusted_round: Option<Round>,
    /// How many clients have declined the newest round, by reason.
    pub declines: Vec<(Refused, u32)>,
    /// The listed or registered clients that the last attempt at a round lacked.
    pub absent: Vec<PeerId>,
    /// How many linked clients ask to be registered but are not on its allow-list.
    pub unlisted_applicants: usize,
    /// What an aggregator's history holds, if it keeps one and can read it.
    pub history: Option<HistoryStatus>,
    /// The configured relays, each with its number of clients if it is linked and accepted.
    pub relays: Vec<(PeerId, Option<usize>)>,
    /// The newest finalized rounds, oldest first.
    pub records: Vec<RecordView>,
    /// The known peers that have a client allow-list, if this aggregator has none.
    pub with_client_list: BTreeSet<PeerId>,
}

impl AggregatorView {
    /// The aggregator in use, if this one is a standby.
    pub(super) fn stands_by_for(&self) -> Option<PeerId> {
        self.common.aggregator.filter(|in_use| *in_use != self.common.me)
    }
}
