//! Lists the messages of a gap that arrive after later ones, and takes the gap's mark away.

use zipnet_core::types::id::Round;

use super::{Arrival, Conversation, Entry, Kind, Moment, Place, contents, wording};
use crate::{Delivered, Gap, OpenGap};

/// What has arrived of the gap that is being fetched.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    /// Its messages can push its own mark out of a full list.
    mark: Option<Mark>,
    has_messages: bool,
    /// The range of the records that lack a signature.
    unconfirmed: Option<Gap>,
}

#[derive(Clone, Copy, Debug)]
struct Mark {
    /// The last date at which the member was up to date, as far as the entries before the mark show.
    after: Option<u64>,
}

impl Conversation {
    pub(super) fn mark_open(&mut self, now: Moment, gap: OpenGap) {
        let mark = Entry::new(Arrival::at(now), Kind::Gap, None, wording::gap(gap.rounds));
        self.list.push_once(Entry { missing: Some(gap.rounds), last_missing: Some(gap.last), ..mark });
    }

    pub(super) fn recover(&mut self, now: Moment, delivered: &Delivered) {
        let place = Place::of(delivered);
        // Without the mark, the member has deleted that part of the list, or its period is over.
        self.recovered.mark = self.recovered.mark.or_else(|| self.find_mark(place));
        let Some(mark) = self.recovered.mark else { return };

        if !delivered.confirmed {
            let round = Round(place.round);
            let from = self.recovered.unconfirmed.map_or(round, |earlier| earlier.from.min(round));
            self.recovered.unconfirmed = Some(Gap { log: place.log, from, oldest: round.next() });
            return;
        }
        if self.list.has(place) {
            return;
        }

        let contents = contents(delivered);
        let after = mark.after.filter(|date| *date <= now.date);
        let arrival = Arrival { fetched: true, after, ..Arrival::at(now) };
        for entry in self.messages(arrival, place, &contents) {
            self.message_count += 1;
            self.recovered.has_messages = true;
            self.list.push(entry);
        }
        self.note_loss(arrival, place, &contents);
    }

    pub(super) fn shrink_gap(&mut self, now: Moment, gap: OpenGap, remaining: &[OpenGap]) {
        let recovered = core::mem::take(&mut self.recovered);
        if recovered.has_messages {
            self.note(now, wording::RECOVERED.to_owned());
        }

        let is_mark = |entry: &Entry| entry.open_gap() == Some(gap);
        let is_marked = self.list.entries().any(is_mark);
        let was_marked = is_marked || recovered.mark.is_some();
        // A new mark for the same gap would never expire.
        if !was_marked || is_marked && remaining == [gap] {
            return;
        }

        self.list.retain(|entry| !is_mark(entry));
        if let Some(unconfirmed) = recovered.unconfirmed {
            self.mark(now, Some(unconfirmed), wording::unconfirmed(unconfirmed));
        }
        for part in remaining {
            self.mark_open(now, *part);
        }
    }

    fn find_mark(&self, place: Place) -> Option<Mark> {
        let mut after = None;
        for entry in self.list.entries() {
            if entry.open_gap().is_some_and(|gap| contains(gap.rounds, place)) {
                return Some(Mark { after });
            }
            if entry.is_message() {
                let arrival = entry.arrival;
                after = if arrival.fetched { arrival.after } else { Some(arrival.arrived) };
            }
        }
        None
    }
}

fn contains(rounds: Gap, place: Place) -> bool {
    rounds.log == place.log && (rounds.from..rounds.oldest).contains(&Round(place.round))
}
