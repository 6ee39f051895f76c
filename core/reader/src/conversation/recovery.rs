//! Lists the messages of a gap that arrive after later ones, and takes the gap's mark away.

use zipnet_core::types::id::Round;

use super::{Arrival, Conversation, Entry, Kind, Moment, Place, contents, wording};
use crate::{Delivered, Gap, OpenGap};

/// What has arrived of the gap that is being fetched.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    has_messages: bool,
    /// The range of the records that lack a signature.
    unconfirmed: Option<Gap>,
}

impl Conversation {
    pub(super) fn mark_open(&mut self, now: Moment, gap: OpenGap) {
        let mark = Entry::new(Arrival::at(now), Kind::Gap, None, wording::gap(gap.rounds));
        self.list.push_once(Entry { missing: Some(gap.rounds), last_missing: Some(gap.last), ..mark });
    }

    pub(super) fn recover(&mut self, now: Moment, delivered: &Delivered) {
        let place = Place::of(delivered);
        if !delivered.confirmed {
            let round = Round(place.round);
            let from = self.recovered.unconfirmed.map_or(round, |earlier| earlier.from.min(round));
            self.recovered.unconfirmed = Some(Gap { log: place.log, from, oldest: round.next() });
            return;
        }

        let contents = contents(delivered);
        if contents.messages.is_empty() || self.list.has(place) {
            return;
        }
        // Without the mark, the member has deleted that part of the list, or its period is over.
        let Some(mark) = self.list.entries().find(|entry| is_open_at(entry, place)) else { return };

        let after = self.date_before(mark.id).filter(|date| *date <= now.date);
        let arrival = Arrival { fetched: true, after, ..Arrival::at(now) };
        for entry in self.messages(arrival, place, &contents) {
            self.message_count += 1;
            self.list.push(entry);
        }
        self.recovered.has_messages = true;
    }

    pub(super) fn shrink_gap(&mut self, now: Moment, rounds: Gap, remaining: Option<OpenGap>) {
        let recovered = core::mem::take(&mut self.recovered);
        let is_mark = |entry: &Entry| entry.open_gap().is_some_and(|gap| gap.rounds == rounds);
        if !self.list.entries().any(is_mark) {
            return;
        }
        self.list.retain(|entry| !is_mark(entry));

        if recovered.has_messages {
            self.note(now, wording::RECOVERED.to_owned());
        }
        if let Some(unconfirmed) = recovered.unconfirmed {
            self.mark(now, Some(unconfirmed), wording::unconfirmed(unconfirmed));
        }
        if let Some(gap) = remaining {
            self.mark_open(now, gap);
        }
    }

    /// The last date at which the member was up to date, as far as the entries before this one show.
    fn date_before(&self, id: u64) -> Option<u64> {
        let mut earlier = self.list.entries().filter(|entry| entry.id < id);
        let arrival = earlier.rfind(|entry| entry.is_message())?.arrival;
        if arrival.fetched { arrival.after } else { Some(arrival.arrived) }
    }
}

fn is_open_at(entry: &Entry, place: Place) -> bool {
    let Some(OpenGap { rounds, .. }) = entry.open_gap() else { return false };
    rounds.log == place.log && (rounds.from..rounds.oldest).contains(&Round(place.round))
}
