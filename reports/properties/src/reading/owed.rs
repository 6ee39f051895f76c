//! The records that were available to a reader process, and that it must therefore deliver as confirmed.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;
use zipnet_facts::Fact;

use super::nodes::{Links, Nodes};
use super::{Verdict, need};
use crate::cluster::Cluster;

pub(super) type Place = (LogId, Round);

/// What one process could get from the nodes and from archives.
#[derive(Debug, Default)]
pub(super) struct Owed {
    links: Links,
    /// The records that its node has passed on, each with its position in that order.
    reported: BTreeMap<Place, usize>,
    /// The confirmed records that the nodes offered it, each with the number of records that its node had passed on by then.
    offered: BTreeMap<Place, usize>,
    /// The same for all that the nodes kept for it, whether or not it wanted them.
    available: BTreeMap<Place, usize>,
    /// Those of `reported` that it has since reported as missing, because no chain led from them to a confirmed record.
    given_up: BTreeSet<Place>,
    /// Its node has passed on a record of another log, after which the reader may leave the current one.
    is_leaving: bool,
    /// The application was too slow, so the reader may have dropped what the nodes gave it.
    has_overflowed: bool,
    /// When it started, or last delivered a live record. It has asked the archives only since then.
    live_at: Time,
    /// The records that concern its next item, and that an archive has served all that time.
    served: Vec<Place>,
}

impl Owed {
    pub(super) fn new(now: Time) -> Self {
        Self { live_at: now, ..Self::default() }
    }

    /// Follows the reader's node, while the application is in the log `current`.
    pub(super) fn follow(
        &mut self,
        now: Time,
        fact: &Fact,
        current: Option<LogId>,
        nodes: &Nodes,
        cluster: &Cluster,
    ) {
        match *fact {
            Fact::Linked { peer, .. } => _ = self.links.insert(peer, now),
            Fact::Unlinked { peer, .. } => _ = self.links.remove(&peer),
            Fact::RecordsMissing { log, from, oldest } => {
                let offered = nodes.offered(now, log, &self.links, cluster);
                for round in offered.into_iter().filter(|round| (from..oldest).contains(round)) {
                    self.offer((log, round));
                }
            }
            Fact::RecordSeen { log, round, confirmed, .. } => {
                self.is_leaving |= current.is_some_and(|current| current != log);
                for round in nodes.offered(now, log, &self.links, cluster) {
                    if self.was_reported((log, round)) {
                        self.offer((log, round));
                    }
                    if !self.is_leaving && !self.has_overflowed {
                        self.available.entry((log, round)).or_insert(self.reported.len() + 1);
                    }
                }
                let count = self.reported.len();
                self.reported.entry((log, round)).or_insert(count);
                if confirmed && !cluster.has_had_byzantine_node() {
                    self.offer((log, round));
                }
            }
            _ => {}
        }
    }

    /// Whether its node has passed on a record of this round.
    pub(super) fn was_reported(&self, place: Place) -> bool {
        self.reported.contains_key(&place)
    }

    fn offer(&mut self, place: Place) {
        if !self.is_leaving && !self.has_overflowed && !self.given_up.contains(&place) {
            // One more record may be passed on in the same instant, ahead of a confirmation.
            self.offered.entry(place).or_insert(self.reported.len() + 1);
        }
    }

    pub(super) fn overflow(&mut self) {
        self.has_overflowed = true;
        self.offered.clear();
        self.available.clear();
    }

    /// Takes the earlier records that were available before its node passed on this one.
    pub(super) fn take_available(&mut self, place: Place) -> impl Iterator<Item = Place> {
        let position = self.reported.get(&place).copied();
        let earlier = (place.0, Round(0))..place;
        self.available.extract_if(earlier, move |_, due| Some(*due) <= position).map(|(place, _)| place)
    }

    /// A reader without pins has nothing to verify a single archived record with.
    pub(super) fn serve(&mut self, records: &[(Record, Time)], pins: &[PeerId]) {
        let is_usable = |(record, since): &&(Record, Time)| {
            *since <= self.live_at && !pins.is_empty() && pins.iter().all(|pin| record.servers.contains(pin))
        };
        self.served =
            records.iter().filter(is_usable).map(|(record, _)| (record.log, record.round)).collect();
    }

    /// `provisional` are the rounds of the record's log that the application has only as provisional.
    pub(super) fn record(
        &mut self,
        now: Time,
        place: Place,
        confirmed: bool,
        provisional: &BTreeSet<Round>,
    ) -> Verdict {
        let ((log, round), served) = (place, core::mem::take(&mut self.served));
        let Some(&position) = self.reported.get(&place) else {
            return need(confirmed || !served.contains(&place), "confirmation", || {
                format!("delivers {round} as provisional, although an archive serves all its signatures")
            });
        };
        if !self.has_overflowed {
            self.live_at = now;
        }
        let is_overdue =
            |early: &&Round| self.offered.get(&(log, **early)).is_some_and(|due| *due <= position);
        provisional.range(..round).find(is_overdue).map_or(Ok(()), |early| {
            Err((
                "confirmation",
                format!("leaves {early} provisional, although the nodes offered all its signatures"),
            ))
        })
    }

    pub(super) fn gap(&mut self, log: LogId, from: Round, oldest: Round) -> Verdict {
        let is_missing = |place: &&Place| ((log, from)..(log, oldest)).contains(*place);
        self.given_up.extend(self.reported.keys().filter(is_missing));
        let served = core::mem::take(&mut self.served);
        let by_archive = served.iter().find(is_missing).map(|place| (place, "an archive serves"));
        let by_nodes = || self.offered.keys().find(is_missing).map(|place| (place, "the nodes offered"));
        by_archive.or_else(by_nodes).map_or(Ok(()), |((_, round), source)| {
            Err(("gap", format!("reports {round} as missing, although {source} it")))
        })
    }

    /// The reader leaves a log, whose rounds up to `reached` it has delivered or reported.
    pub(super) fn leave(&mut self, reached: Round) -> Verdict {
        self.is_leaving = false;
        core::mem::take(&mut self.served).iter().find(|(_, round)| *round > reached).map_or(
            Ok(()),
            |(_, round)| {
                Err(("gap", format!("leaves a log before {round}, although an archive serves that record")))
            },
        )
    }
}
