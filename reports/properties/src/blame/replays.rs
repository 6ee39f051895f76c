//! Finds the clients whose last declined header was a replay. A client cannot know the age of another log's header, so it
//! reports what that header's roster lacks.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::grace;
use crate::observation::{Fault, Seen, Subject};

#[derive(Debug, Default)]
pub(super) struct Replays {
    /// Whether any node replays old messages.
    are_possible: bool,
    /// When a round with this number was last opened in each log.
    opened_at: BTreeMap<Round, LiteMap<LogId, Time>>,
    /// The log and round for which each client's process has sealed last.
    last_sealed: BTreeMap<PeerId, (LogId, Round)>,
    misled: BTreeSet<PeerId>,
}

impl Replays {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        match seen {
            Seen::Fault(Fault::Replays) => self.are_possible = true,
            Seen::Fact(Fact::RoundOpened { log, round, .. }) => {
                self.opened_at.entry(*round).or_default().insert(*log, now);
            }
            Seen::Fact(Fact::HeaderUntrusted { round, .. }) if self.is_replay(&subject.peer, *round, now) => {
                self.misled.insert(subject.peer);
            }
            Seen::Fact(Fact::HeaderUntrusted { .. }) => _ = self.misled.remove(&subject.peer),
            Seen::Fact(Fact::Sealed { log, round, .. }) => {
                self.misled.remove(&subject.peer);
                self.last_sealed.insert(subject.peer, (*log, *round));
            }
            Seen::Started(_) => {
                self.misled.remove(&subject.peer);
                self.last_sealed.remove(&subject.peer);
            }
            _ => {}
        }
    }

    pub(super) fn has_misled(&self, client: &PeerId) -> bool {
        self.misled.contains(client)
    }

    /// Whether every round with this number is old or behind the client, and one of them is not in the client's own log.
    fn is_replay(&self, client: &PeerId, round: Round, now: Time) -> bool {
        if !self.are_possible {
            return false;
        }
        let Some(openings) = self.opened_at.get(&round) else { return false };

        let last_sealed = self.last_sealed.get(client);
        let is_own = |log: &LogId| last_sealed.is_some_and(|(own, _)| own == log);
        let is_passed = |log: &LogId| is_own(log) && last_sealed.is_some_and(|(_, sealed)| round < *sealed);

        let is_old = openings.iter().all(|(log, at)| is_passed(log) || now.since(*at) >= grace::BLAME);
        let is_foreign = !openings.keys().all(is_own);
        is_old && is_foreign
    }
}
