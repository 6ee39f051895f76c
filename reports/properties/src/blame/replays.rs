//! Finds the clients whose last declined header was a replay. A client cannot know the age of another log's header, so it
//! reports what that header's roster lacks.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::grace;
use crate::observation::{Seen, Subject};

#[derive(Debug, Default)]
pub(super) struct Replays {
    /// Whether any node replays old messages.
    are_possible: bool,
    /// When a round with this number was last opened, in any log.
    opened_at: BTreeMap<Round, Time>,
    misled: BTreeSet<PeerId>,
}

impl Replays {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        match seen {
            Seen::Repeats => self.are_possible = true,
            Seen::Fact(Fact::RoundOpened { round, .. }) => _ = self.opened_at.insert(*round, now),
            Seen::Fact(Fact::HeaderUntrusted { round, .. }) if self.is_replay(*round, now) => {
                self.misled.insert(subject.peer);
            }
            Seen::Started(_) | Seen::Fact(Fact::HeaderUntrusted { .. } | Fact::Sealed { .. }) => {
                self.misled.remove(&subject.peer);
            }
            _ => {}
        }
    }

    pub(super) fn has_misled(&self, client: &PeerId) -> bool {
        self.misled.contains(client)
    }

    fn is_replay(&self, round: Round, now: Time) -> bool {
        self.are_possible && self.opened_at.get(&round).is_some_and(|at| now.since(*at) >= grace::BLAME)
    }
}
