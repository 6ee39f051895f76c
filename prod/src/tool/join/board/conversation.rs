//! The group's messages in the order of their rounds, and where reading continues. All of it follows from public records.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use zipnet::{Broadcast, Decoding, LogId, Position, Round, Verdict};
use zipnet_reader::{Bookmark, Positions};

use super::wording;
use crate::tool::invisible::displayed;

/// A list drops its oldest entries beyond either of these.
const ENTRIES_MAX: usize = 10_000;
const TEXT_BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
pub(in crate::tool::join) struct Conversation {
    pub(super) list: List,
    /// The newest messages, while earlier rounds are still being fetched. They move to `list` in their turn.
    pub(super) ahead: List,
    /// How many messages have appeared in either list since the start.
    pub(super) message_count: u64,
    pub(super) newest: Option<Confirmed>,
    /// The log of the last preview, until its rounds arrive in their turn.
    previewed_log: Option<LogId>,
    bookmark: Bookmark,
    /// The id of the first entry that has changed since [`Self::update`].
    changed_from: Option<u64>,
}

#[derive(Default)]
pub(super) struct List {
    /// Oldest first, with rising ids.
    pub(super) entries: VecDeque<Entry>,
    text_bytes: usize,
    next_id: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::tool::join) struct Entry {
    pub(super) id: u64,
    /// Seconds since 1970 by this machine's clock.
    arrived: u64,
    #[serde(flatten)]
    pub(super) kind: Kind,
    /// The record that it comes from, if any.
    #[serde(flatten)]
    place: Option<Place>,
    pub(super) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Place {
    log: LogId,
    round: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(super) enum Kind {
    Message,
    /// A message that is not UTF-8, in hexadecimal.
    Binary,
    Gap,
    /// Consecutive losses share an entry, which has the place of the last.
    Lost {
        rounds: u64,
    },
    Note,
}

#[derive(Clone, Copy)]
pub(super) struct Confirmed {
    log: LogId,
    pub(super) round: Round,
    pub(super) participants: u32,
    pub(super) arrived: u64,
}

/// New or changed entries, with the positions after them. It is one line of the member's file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::tool::join) struct Update {
    pub(in crate::tool::join) entries: Vec<Entry>,
    pub(in crate::tool::join) positions: Positions,
}

impl Conversation {
    /// Takes an update that an earlier process has saved.
    pub(in crate::tool::join) fn restore(&mut self, update: Update) {
        for entry in update.entries {
            if self.list.entries.back().is_some_and(|last| last.id == entry.id) {
                self.list.pop_back();
            }
            self.list.next_id = self.list.next_id.max(entry.id);
            self.list.push(entry);
        }
        self.bookmark = Bookmark::new(update.positions);
    }

    /// Where a later process continues.
    pub(in crate::tool::join) fn positions(&self) -> Positions {
        self.bookmark.resume_at()
    }

    /// Whether entries have changed since the last update.
    pub(in crate::tool::join) const fn has_changed(&self) -> bool {
        self.changed_from.is_some()
    }

    /// What has changed since the last update or, if `is_whole`, everything.
    pub(in crate::tool::join) fn update(&mut self, is_whole: bool) -> Update {
        let from = self.changed_from.take().unwrap_or(u64::MAX);
        let entries =
            self.list.entries.iter().filter(|entry| is_whole || entry.id >= from).cloned().collect();
        Update { entries, positions: self.positions() }
    }

    /// Drops the entries that have arrived before this time. Returns whether there were any.
    pub(in crate::tool::join) fn expire(&mut self, before: u64) -> bool {
        let count = self.list.entries.len();
        self.list.retain(|entry| entry.arrived >= before);
        self.list.entries.len() < count
    }

    /// The last round of the newest log that has arrived in its turn.
    pub(super) fn reached(&self) -> Option<Round> {
        let (log, round, _) = self.bookmark.reached().current()?.parts();
        self.newest.is_some_and(|newest| newest.log == log).then_some(round)
    }

    /// How many rounds are still provisional, and the first of them.
    pub(super) fn unconfirmed(&self) -> Option<(usize, Round)> {
        self.bookmark.provisional()
    }

    /// Takes a confirmed broadcast ahead of its turn. That may have come meanwhile.
    pub(in crate::tool::join) fn preview(&mut self, now: u64, broadcast: &Broadcast) {
        let is_passed = |at: Position| at.parts().0 == broadcast.log && at.parts().1 >= broadcast.round;
        if !self.bookmark.reached().iter().any(is_passed) && !self.ahead.has(Place::of(broadcast)) {
            self.note_newest(now, broadcast);
            self.previewed_log = Some(broadcast.log);
            for entry in messages(now, broadcast) {
                self.message_count += 1;
                self.ahead.push(entry);
            }
        }
    }

    pub(in crate::tool::join) fn receive(
        &mut self,
        now: u64,
        broadcast: &Broadcast,
        decoding: Option<Decoding>,
    ) {
        let (&Broadcast { log, round, .. }, before) = (broadcast, self.bookmark.reached().current());
        if !broadcast.confirmed {
            return self.bookmark.wait_for(log, round);
        }
        if let Some((count, first)) = self.bookmark.confirm(broadcast.position()) {
            self.note(now, Kind::Gap, wording::unconfirmed(count, first));
        }
        match before {
            None if self.list.entries.is_empty() => self.note(now, Kind::Note, wording::beginning(round)),
            Some(before) if before.parts().0 != log => {
                self.note(now, Kind::Note, wording::NEW_LOG.to_owned())
            }
            Some(_) | None => {}
        }
        self.previewed_log.take_if(|previewed| *previewed == log);
        if self.previewed_log.is_none() {
            self.note_newest(now, broadcast);
        }
        let has_failed = broadcast.garbled > 0 || decoding.is_some_and(|it| it.verdict != Verdict::Delivered);
        let is_loss = has_failed && !decoding.is_some_and(|it| it.continues);
        let place = Place::of(broadcast);
        let previewed =
            self.ahead.entries.iter().find(|entry| entry.place == Some(place)).map(|entry| entry.arrived);
        self.ahead.retain(|entry| entry.place != Some(place));
        // After a restart, the rounds since the saved position come again.
        if broadcast.messages.is_empty() && !is_loss || self.list.has(place) {
            return;
        }
        for entry in messages(previewed.unwrap_or(now), broadcast) {
            self.message_count += u64::from(previewed.is_none());
            self.push(entry);
        }
        if is_loss {
            self.note_loss(now, place);
        }
    }

    /// Marks the place of a line of the member's file that cannot be read.
    pub(in crate::tool::join) fn note_damage(&mut self, now: u64) {
        self.note(now, Kind::Gap, wording::DAMAGED.to_owned());
    }

    /// Lists a sentence, unless it is the last entry already.
    pub(super) fn note(&mut self, arrived: u64, kind: Kind, text: String) {
        if self.list.entries.back().is_none_or(|last| (last.kind, &last.text) != (kind, &text)) {
            self.push(Entry { id: 0, arrived, kind, place: None, text });
        }
    }

    fn note_newest(&mut self, arrived: u64, broadcast: &Broadcast) {
        let Broadcast { log, round, participants, .. } = *broadcast;
        if self.newest.is_none_or(|newest| newest.log != log || newest.round < round) {
            self.newest = Some(Confirmed { log, round, participants, arrived });
        }
    }

    fn note_loss(&mut self, arrived: u64, place: Place) {
        let mut rounds = 1;
        if let Some(&Entry { kind: Kind::Lost { rounds: earlier }, .. }) = self.list.entries.back() {
            self.list.pop_back();
            rounds = earlier.saturating_add(1);
        }
        let text = wording::lost(rounds, Round(place.round));
        self.push(Entry { id: 0, arrived, kind: Kind::Lost { rounds }, place: Some(place), text });
    }

    fn push(&mut self, entry: Entry) {
        self.changed_from = Some(self.changed_from.unwrap_or(u64::MAX).min(self.list.next_id));
        self.list.push(entry);
    }
}

fn messages(arrived: u64, broadcast: &Broadcast) -> impl Iterator<Item = Entry> {
    broadcast.payloads().into_iter().map(move |payload| {
        let (kind, text) = match str::from_utf8(payload) {
            Ok(text) => (Kind::Message, displayed(text)),
            Err(_) => (Kind::Binary, hex::encode(payload)),
        };
        Entry { id: 0, arrived, kind, place: Some(Place::of(broadcast)), text }
    })
}

impl Place {
    const fn of(broadcast: &Broadcast) -> Self {
        Self { log: broadcast.log, round: broadcast.round.0 }
    }
}

impl List {
    /// The id of the oldest entry, or of the next one.
    pub(super) fn first_id(&self) -> u64 {
        self.entries.front().map_or(self.next_id, |entry| entry.id)
    }

    /// Rounds are in order, except for those that were confirmed a little late.
    fn has(&self, place: Place) -> bool {
        let is_near = |it: &Place| {
            it.log == place.log && it.round.saturating_add(Bookmark::SIGNATURES_WAITED) >= place.round
        };
        self.entries.iter().rev().filter_map(|entry| entry.place).take_while(is_near).any(|it| it == place)
    }

    /// Gives the entry the next id.
    fn push(&mut self, entry: Entry) {
        self.text_bytes += entry.text.len();
        self.entries.push_back(Entry { id: self.next_id, ..entry });
        self.next_id = self.next_id.saturating_add(1);
        while self.entries.len() > ENTRIES_MAX || self.text_bytes > TEXT_BYTES_MAX && self.entries.len() > 1 {
            self.text_bytes -= self.entries.pop_front().map_or(0, |entry| entry.text.len());
        }
    }

    /// Removes the newest entry, whose id the next one gets.
    fn pop_back(&mut self) {
        if let Some(entry) = self.entries.pop_back() {
            (self.text_bytes, self.next_id) = (self.text_bytes - entry.text.len(), entry.id);
        }
    }

    fn retain(&mut self, is_kept: impl Fn(&Entry) -> bool) {
        self.entries.retain(is_kept);
        self.text_bytes = self.entries.iter().map(|entry| entry.text.len()).sum();
    }
}
