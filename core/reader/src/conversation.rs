//! What a member's page lists: the group's messages, and a mark wherever some may be missing.
//!
//! All of it follows from public records and the member's own clocks, so nothing here depends on who wrote. `list` bounds
//! the entries, `presence` dates them, `recovery` closes gaps, `expiry` ends entries, and `file` keeps them across restarts.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::types::id::{LogId, Round};
use zipnet_core::wire::broadcast::{Contents, Verdict};

use self::expiry::Expiry;
pub use self::file::{Journal, NewerFormat, VERSION, Write};
pub use self::list::{Arrival, Entry, Kind, List, Place};
use self::presence::Presence;
use self::recovery::Recovered;
use crate::{Bookmark, Delivered, Gap, Item, MemberStart, Notice, OperatorPins, Position, Positions};

mod expiry;
mod file;
mod list;
mod presence;
mod recovery;
mod wording;

/// A member's list, and where its reading continues.
#[derive(Debug)]
pub struct Conversation {
    list: List,
    ahead: List,
    message_count: u64,
    newest: Option<NewestRound>,
    /// The log of the last preview, until its rounds arrive in their turn.
    previewed_log: Option<LogId>,
    bookmark: Bookmark,
    /// From the last [`Notice::Trusts`].
    trusted: OperatorPins,
    /// The member has deleted its messages, so they must not be fetched again.
    was_deleted: bool,
    presence: Presence,
    recovered: Recovered,
    expiry: Expiry,
    display: fn(&str) -> String,
}

/// A moment by the member's two clocks.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// Seconds since 1970. The calendar may be wrong, and may jump.
    pub date: u64,
    /// Seconds since any fixed moment, including suspensions. They never jump within a process.
    pub elapsed: u64,
}

/// The newest confirmed round.
#[derive(Clone, Copy, Debug)]
pub struct NewestRound {
    log: LogId,
    /// Its number.
    pub round: Round,
    /// How many clients took part.
    pub participants: u32,
    /// The date of its arrival.
    pub arrived: u64,
}

impl Conversation {
    /// The empty list of a newcomer. `display` turns a message into the text that is listed.
    #[must_use]
    pub fn new(display: fn(&str) -> String) -> Self {
        Self {
            list: List::default(),
            ahead: List::default(),
            message_count: 0,
            newest: None,
            previewed_log: None,
            bookmark: Bookmark::default(),
            trusted: OperatorPins::new(),
            was_deleted: false,
            presence: Presence::default(),
            recovered: Recovered::default(),
            expiry: Expiry::default(),
            display,
        }
    }

    /// The entries that have arrived in their turn.
    #[must_use]
    pub const fn list(&self) -> &List {
        &self.list
    }

    /// The newest messages, while earlier rounds are still being fetched. They move to the list in their turn.
    #[must_use]
    pub const fn ahead(&self) -> &List {
        &self.ahead
    }

    /// How many messages have appeared in either list since the process started.
    #[must_use]
    pub const fn message_count(&self) -> u64 {
        self.message_count
    }

    /// The newest confirmed round that this process has seen, in its turn or ahead of it.
    #[must_use]
    pub const fn newest(&self) -> Option<NewestRound> {
        self.newest
    }

    /// The last round of the newest log that has arrived in its turn.
    #[must_use]
    pub fn reached(&self) -> Option<Round> {
        let reached = self.bookmark.reached().current()?;
        (self.newest?.log == reached.log).then_some(reached.round)
    }

    /// Where a later process continues.
    #[must_use]
    pub fn positions(&self) -> Positions {
        self.bookmark.resume_at()
    }

    /// What its catch-up needs besides the positions.
    #[must_use]
    pub fn start(&self) -> MemberStart {
        let has_read = self.positions().current().is_some() || self.list.has_records();
        MemberStart {
            is_newcomer: !has_read && !self.was_deleted,
            trusted: self.trusted.clone(),
            gaps: self.list.entries().filter_map(Entry::open_gap).collect(),
        }
    }

    /// The rounds that may still be confirmed, and the sentence that the page shows for them meanwhile.
    pub fn unconfirmed(&self) -> impl Iterator<Item = (Gap, String)> {
        self.bookmark.awaited().into_iter().map(|rounds| (rounds, wording::unconfirmed(rounds)))
    }

    /// Call this at least every few seconds. `is_following` means that the member is connected, and lacks no record that
    /// it knows of.
    pub fn tick(&mut self, now: Moment, is_following: bool) {
        self.presence.tick(now, is_following);
    }

    /// Takes the next item of a [member's catch-up](crate::CatchUp::for_member).
    pub fn take(&mut self, now: Moment, item: &Item) {
        match item {
            Item::Record(delivered) if delivered.confirmed => self.receive(now, delivered),
            Item::Record(Delivered { record, .. }) => {
                self.bookmark.wait_for(record.log, record.round, record.previous)
            }
            // The `Item::Gap` that follows finds its mark there, and adds none.
            Item::Notice(Notice::GapOpened(gap)) => self.mark_open(now, *gap),
            Item::Notice(Notice::Recovered(delivered)) => self.recover(now, delivered),
            Item::Notice(Notice::GapTried { gap, remaining }) => self.shrink_gap(now, *gap, remaining),
            Item::Gap(gap) => self.mark(now, Some(*gap), wording::gap(*gap)),
            Item::Dropped(_) => self.mark(now, None, wording::BEHIND.to_owned()),
            Item::Notice(Notice::Trusts(pins)) => self.trusted.clone_from(pins),
            Item::Notice(Notice::StartUnknown) => self.mark(now, None, wording::START_UNKNOWN.to_owned()),
            &Item::Notice(Notice::EndUndeclared { log, from }) => {
                self.mark(now, Some(Gap { log, from, oldest: from }), wording::undeclared_end(from));
            }
            Item::Notice(Notice::LogUnread) => self.mark(now, None, wording::LOG_UNREAD.to_owned()),
            // Any peer can cause a doubt, so it must not push messages out of the list.
            Item::Doubt(_) | Item::NewLog { .. } | Item::Notice(Notice::StartsAt { .. }) => {}
        }
    }

    /// Takes a confirmed record ahead of its turn. That may have come meanwhile.
    pub fn preview(&mut self, now: Moment, delivered: &Delivered) {
        let place = Place::of(delivered);
        let is_passed = |at: Position| at.log == place.log && at.round.0 >= place.round;
        if self.bookmark.reached().iter().any(is_passed) || self.ahead.has(place) || self.list.has(place) {
            return;
        }

        self.note_newest(now, delivered);
        self.previewed_log = Some(place.log);
        self.presence.tick(now, false);
        for entry in self.messages(self.presence.arrival(now), place, &contents(delivered)) {
            self.message_count += 1;
            self.ahead.push(entry);
        }
    }

    /// Deletes the entries that are older than `keep`.
    pub fn sweep(&mut self, now: Moment, keep: Duration) {
        let resumed = self.positions().current();
        let comes_again =
            |place: &Place| resumed.is_some_and(|at| at.log == place.log && at.round.0 < place.round);
        let places =
            BTreeSet::from_iter(self.list.entries().filter_map(|entry| entry.place).filter(comes_again));
        let overdue = self.expiry.sweep(now, keep, &mut self.list);

        // A restart reads these rounds again, because an earlier one awaits signatures. Only an entry keeps them out.
        for place in places {
            if !self.list.has(place) {
                self.list.push(Entry::new(
                    Arrival::at(now),
                    Kind::Note,
                    Some(place),
                    wording::expired(place.round),
                ));
            }
        }
        if overdue > 0 {
            self.note(now, wording::overdue(overdue));
        }
    }

    /// A warning, while a jump of the calendar is about to delete messages.
    #[must_use]
    pub fn calendar_warning(&self) -> Option<&'static str> {
        self.expiry.is_postponed().then_some(wording::CALENDAR_JUMPED)
    }

    /// Deletes all entries, at the member's wish. Reading continues after them.
    pub fn delete(&mut self, now: Moment) {
        self.list.retain(|_| false);
        self.ahead.retain(|_| false);
        self.recovered = Recovered::default();
        self.bookmark = Bookmark::new(self.bookmark.reached().clone());
        self.was_deleted = true;
        self.note(now, wording::DELETED.to_owned());
    }

    fn receive(&mut self, now: Moment, delivered: &Delivered) {
        let place = Place::of(delivered);
        self.advance(now, delivered);
        self.presence.note_record(now);

        let preview =
            self.ahead.entries().find(|entry| entry.place == Some(place)).map(|entry| entry.arrival);
        self.ahead.retain(|entry| entry.place != Some(place));
        // After a restart, the rounds since the saved position come again.
        if self.list.has(place) {
            return;
        }

        let contents = contents(delivered);
        let arrival = preview.unwrap_or_else(|| self.presence.arrival(now));
        for mut entry in self.messages(arrival, place, &contents) {
            entry.follows_absence = self.presence.take_mark();
            self.message_count += u64::from(preview.is_none());
            self.list.push(entry);
        }
        self.note_loss(arrival, place, &contents);
    }

    /// Moves on to a confirmed record, and lists what precedes its messages.
    fn advance(&mut self, now: Moment, delivered: &Delivered) {
        let position = delivered.position();
        let before = self.bookmark.reached().current();
        for rounds in self.bookmark.advance(position) {
            self.mark(now, Some(rounds), wording::unconfirmed(rounds));
        }
        match before {
            None if !self.list.has_records() => self.note(now, wording::beginning(position.round)),
            Some(before) if before.log != position.log => self.note(now, wording::NEW_LOG.to_owned()),
            Some(_) | None => {}
        }

        self.previewed_log.take_if(|previewed| *previewed == position.log);
        if self.previewed_log.is_none() {
            self.note_newest(now, delivered);
        }
    }

    fn messages(&self, arrival: Arrival, place: Place, contents: &Contents<'_>) -> Vec<Entry> {
        let entry = |bytes| match str::from_utf8(bytes) {
            Ok(text) => Entry::new(arrival, Kind::Message, Some(place), (self.display)(text)),
            Err(_) => Entry::new(arrival, Kind::Binary, Some(place), hex::encode(bytes)),
        };
        contents.messages.iter().map(|message| entry(message.bytes())).collect()
    }

    fn mark(&mut self, now: Moment, missing: Option<Gap>, text: String) {
        self.list.push_once(Entry { missing, ..Entry::new(Arrival::at(now), Kind::Gap, None, text) });
    }

    fn note(&mut self, now: Moment, text: String) {
        self.list.push_once(Entry::new(Arrival::at(now), Kind::Note, None, text));
    }

    fn note_newest(&mut self, now: Moment, delivered: &Delivered) {
        let Position { log, round, .. } = delivered.position();
        if self.newest.is_none_or(|newest| newest.log != log || newest.round < round) {
            let participants = delivered.record.participants.count_ones();
            self.newest = Some(NewestRound { log, round, participants, arrived: now.date });
        }
    }

    /// Marks a round that has lost messages.
    fn note_loss(&mut self, arrival: Arrival, place: Place, contents: &Contents<'_>) {
        let has_failed =
            contents.garbled > 0 || contents.status.is_some_and(|it| it.verdict != Verdict::Delivered);
        if !has_failed || contents.status.is_some_and(|it| it.continues) {
            return;
        }

        let mut rounds = 1;
        if let Some(&Entry { kind: Kind::Lost { rounds: earlier }, .. }) = self.list.last() {
            self.list.pop();
            rounds = earlier.saturating_add(1);
        }
        self.list.push(Entry::new(
            arrival,
            Kind::Lost { rounds },
            Some(place),
            wording::lost(rounds, place.round),
        ));
    }
}

/// The node and the archives pass on only records that fit the parameters.
fn contents(delivered: &Delivered) -> Contents<'_> {
    Contents::of(&delivered.params, &delivered.record).unwrap_or_default()
}
