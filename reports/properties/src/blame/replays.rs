//! Finds the clients whose last declined header was a replay. A client cannot know the age of another log's header, so it
//! reports what that header's roster lacks.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::grace;
use crate::observation::{Seen, Subject};

#[derive(Debug, Default)]
pub(super) struct Replays {
    /// Whether any node replays old messages.
    are_possible: bool,
    /// When a round with this number was last opened in each log.
    opened_at: BTreeMap<Round, LiteMap<LogId, Time>>,
    /// The log in which each client's process has sealed last.
    own_logs: BTreeMap<PeerId, LogId>,
    misled: BTreeSet<PeerId>,
}

impl Replays {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        match seen {
            Seen::Repeats => self.are_possible = true,
            Seen::Fact(Fact::RoundOpened { log, round, .. }) => {
                self.opened_at.entry(*round).or_default().insert(*log, now);
            }
            Seen::Fact(Fact::HeaderUntrusted { round, .. }) if self.is_replay(&subject.peer, *round, now) => {
                self.misled.insert(subject.peer);
            }
            Seen::Fact(Fact::HeaderUntrusted { .. }) => _ = self.misled.remove(&subject.peer),
            Seen::Fact(Fact::Sealed { log, .. }) => {
                self.misled.remove(&subject.peer);
                self.own_logs.insert(subject.peer, *log);
            }
            Seen::Started(_) => {
                self.misled.remove(&subject.peer);
                self.own_logs.remove(&subject.peer);
            }
            _ => {}
        }
    }

    pub(super) fn has_misled(&self, client: &PeerId) -> bool {
        self.misled.contains(client)
    }

    /// Whether every round with this number is old, and one of them is not in the client's own log.
    fn is_replay(&self, client: &PeerId, round: Round, now: Time) -> bool {
        if !self.are_possible {
            return false;
        }
        let Some(openings) = self.opened_at.get(&round) else { return false };

        let is_old = openings.values().all(|at| now.since(*at) >= grace::BLAME);
        let is_foreign = openings.keys().any(|log| self.own_logs.get(client) != Some(log));
        is_old && is_foreign
    }
}
