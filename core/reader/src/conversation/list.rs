//! The entries of a conversation, in bounded memory.

use core::ops::Not;
use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use zipnet_core::types::id::{Digest, LogId};

use super::Moment;
use crate::{Delivered, Gap, OpenGap};

/// A list drops its oldest entries beyond either of these.
const ENTRIES_MAX: usize = 10_000;
const TEXT_BYTES_MAX: usize = 4 << 20;

/// Entries with rising ids. Only the newest one can be replaced.
#[derive(Debug, Default)]
pub struct List {
    entries: VecDeque<Entry>,
    /// The place and id of each entry that has a place.
    places: BTreeSet<(Place, u64)>,
    text_bytes: usize,
    next_id: u64,
    pub(super) unsaved: Unsaved,
}

/// How a list differs from its file.
#[derive(Debug, Default)]
pub(super) struct Unsaved {
    /// The id of the first new entry.
    pub(super) added_from: Option<u64>,
    /// Earlier entries were deleted or changed.
    pub(super) needs_rewrite: bool,
    /// The arrival of the first entry that was dropped for lack of room, and that the file still has.
    pub(super) dropped: Option<u64>,
}

/// An item of the page's list, and of the member's file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Unique within its list.
    pub id: u64,
    /// When it reached the member.
    #[serde(flatten)]
    pub arrival: Arrival,
    /// What its text is.
    #[serde(flatten)]
    pub kind: Kind,
    /// The record that it comes from, if any.
    #[serde(flatten)]
    pub place: Option<Place>,
    /// The rounds of a gap, if any are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<Gap>,
    /// The digest of that gap's last record, if the gap is tried again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_missing: Option<Digest>,
    /// It is the first message since the program was stopped, suspended or disconnected.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub follows_absence: bool,
    /// The message, or a sentence for the member.
    pub text: String,
}

/// The dates of an entry, in seconds since 1970 by the member's own calendar.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    /// When it was listed.
    pub arrived: u64,
    /// It may have been published much earlier.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub fetched: bool,
    /// For a fetched one: when the member was last up to date, if ever.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// When `arrived` was found to be in the future. While it is, the entry's age counts from here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) redated: Option<u64>,
}

/// Identifies a confirmed record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    /// Its log.
    pub log: LogId,
    /// The number of its round.
    pub round: u64,
}

/// What the text of an entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Kind {
    /// A message that is UTF-8.
    Message,
    /// Any other message, in hexadecimal.
    Binary,
    /// Messages may be missing.
    Gap,
    /// Messages collided or were garbled. Consecutive losses share an entry, which has the place of the last.
    Lost {
        /// In how many rounds.
        rounds: u64,
    },
    /// Any other sentence.
    Note,
}

impl List {
    /// Oldest first.
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = &Entry> + ExactSizeIterator {
        self.entries.iter()
    }

    /// The entries from this id on.
    pub fn entries_from(&self, id: u64) -> impl Iterator<Item = &Entry> {
        self.entries.range(self.entries.partition_point(|entry| entry.id < id)..)
    }

    /// The id of the oldest entry, or of the next one.
    #[must_use]
    pub fn first_id(&self) -> u64 {
        self.entries.front().map_or(self.next_id, |entry| entry.id)
    }

    pub(super) fn last(&self) -> Option<&Entry> {
        self.entries.back()
    }

    pub(super) fn has(&self, place: Place) -> bool {
        self.places.range((place, 0)..=(place, u64::MAX)).next().is_some()
    }

    pub(super) fn has_records(&self) -> bool {
        !self.places.is_empty()
    }

    pub(super) fn arrivals_mut(&mut self) -> impl Iterator<Item = &mut Arrival> {
        self.entries.iter_mut().map(|entry| &mut entry.arrival)
    }

    /// Gives the entry the next id.
    pub(super) fn push(&mut self, entry: Entry) {
        let id = self.next_id;
        self.next_id = id.saturating_add(1);
        self.unsaved.added_from.get_or_insert(id);
        self.text_bytes += entry.text.len();
        self.places.extend(entry.place.map(|place| (place, id)));
        self.entries.push_back(Entry { id, ..entry });

        while self.entries.len() > ENTRIES_MAX || self.text_bytes > TEXT_BYTES_MAX && self.entries.len() > 1 {
            let oldest = self.entries.pop_front().expect("there are several");
            self.unsaved.dropped.get_or_insert(oldest.arrival.arrived);
            self.forget(&oldest);
        }
    }

    /// Lists a sentence, unless it is the last entry already.
    pub(super) fn push_once(&mut self, entry: Entry) {
        let is_same = |last: &Entry| {
            last.kind == entry.kind && last.missing == entry.missing && last.text == entry.text
        };
        if !self.last().is_some_and(is_same) {
            self.push(entry);
        }
    }

    /// Takes a saved entry, which replaces the last one if their ids are equal.
    pub(super) fn restore(&mut self, entry: Entry) {
        if self.last().is_some_and(|last| last.id == entry.id) {
            self.pop();
        }
        self.next_id = self.next_id.max(entry.id);
        self.push(entry);
    }

    /// Removes the newest entry, whose id the next one gets.
    pub(super) fn pop(&mut self) {
        if let Some(entry) = self.entries.pop_back() {
            self.next_id = entry.id;
            self.forget(&entry);
        }
    }

    /// Visits the entries in their order.
    pub(super) fn retain(&mut self, mut is_kept: impl FnMut(&Entry) -> bool) {
        for entry in core::mem::take(&mut self.entries) {
            if is_kept(&entry) {
                self.entries.push_back(entry);
            } else {
                self.unsaved.needs_rewrite = true;
                self.forget(&entry);
            }
        }
    }

    fn forget(&mut self, entry: &Entry) {
        self.text_bytes -= entry.text.len();
        if let Some(place) = entry.place {
            self.places.remove(&(place, entry.id));
        }
    }
}

impl Entry {
    pub(super) const fn new(arrival: Arrival, kind: Kind, place: Option<Place>, text: String) -> Self {
        Self { id: 0, arrival, kind, place, missing: None, last_missing: None, follows_absence: false, text }
    }

    pub(super) fn open_gap(&self) -> Option<OpenGap> {
        Some(OpenGap { rounds: self.missing?, last: self.last_missing? })
    }

    pub(super) const fn is_message(&self) -> bool {
        matches!(self.kind, Kind::Message | Kind::Binary)
    }
}

impl Arrival {
    pub(super) fn at(now: Moment) -> Self {
        Self { arrived: now.date, ..Self::default() }
    }
}

impl Place {
    pub(super) fn of(delivered: &Delivered) -> Self {
        Self { log: delivered.record.log, round: delivered.record.round.0 }
    }
}
