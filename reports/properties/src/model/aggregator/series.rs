//! Models which clients an aggregator waits for in a repeat, and which it reports for having missed one.

use zipnet_core::machine::Report;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::wire::registry::ClientRegistry;

use super::{Fold, Stage};
use crate::model::turn::{Turn, Verdict, need};

impl Fold {
    fn series(&self) -> Digest {
        self.header.repeat.map_or(self.digest, |repeat| repeat.first)
    }

    pub(super) fn eligible(&self) -> impl Iterator<Item = (u32, PeerId)> {
        let clients = self.clients.iter().flat_map(ClientRegistry::iter).map(|(client, _)| *client);
        (0..).zip(clients).filter(|(place, _)| !self.refused.contains(place))
    }

    /// The registry of a repeat, which waits for exactly the participants of the previous round. `None` if this process
    /// has not folded that round: the repeat then takes no envelope.
    pub(super) fn repeat(&mut self, previous: Option<Self>) -> Option<ClientRegistry> {
        let previous = previous.filter(|previous| {
            (previous.series(), previous.header.clients) == (self.series(), self.header.clients)
                && previous.stage != Stage::Folding
                && !previous.heard.is_empty()
        })?;
        self.refused.extend((0..self.header.clients.count).filter(|place| !previous.heard.contains(place)));
        (self.floor, self.paths) = (previous.heard.len(), previous.paths);
        previous.clients
    }

    /// Checks which clients are reported when another round replaces this one.
    pub(super) fn judge_missed_repeat(&self, turn: &Turn<'_>) -> Verdict {
        let is_missed = self.header.repeat.is_some() && self.stage == Stage::Folding && self.is_late;
        let is_silent = |place: &u32| !self.heard.contains(place) && !self.declined.contains_key(place);
        let silent = self.eligible().filter(|(place, _)| is_missed && is_silent(place));
        let named = turn
            .reports()
            .filter_map(|it| if let Report::RepeatMissed { client, .. } = it { Some(*client) } else { None });
        need(
            named.eq(silent.map(|(_, client)| client)),
            "does not report exactly the clients that left a repeat unanswered",
        )
    }
}
