//! The list of a simulated member, which it keeps across restarts as `zipnet join` does.

use core::time::Duration;

use zipnet_core::types::id::Round;
use zipnet_core::types::time::Time;
use zipnet_properties::reading::MemberList;
use zipnet_reader::conversation::{Conversation, Journal, Kind, Moment, Write};
use zipnet_reader::{Delivered, Item, MemberStart, Positions};
use zipnet_sim_world::runtime::now;

/// One process of a member, and its file.
#[derive(Debug)]
pub(super) struct Member {
    conversation: Conversation,
    journal: Journal,
    /// Not on the simulated disk, because its size shows the public messages, which differ in a silent run.
    file: String,
    /// The oldest time that the last sweep has kept, and the same for the last sweep that the file has had.
    kept_since: Option<Time>,
    saved_since: Option<Time>,
}

impl Member {
    /// A process that knows only the file of the previous one.
    pub(super) fn after(previous: Option<Self>) -> Self {
        let saved_since = previous.as_ref().and_then(|previous| previous.saved_since);
        let file = previous.map(|previous| previous.file).unwrap_or_default();
        let mut conversation = Conversation::new(str::to_owned);
        Journal::restore(moment(), &file, &mut conversation).expect("this release has written the file");
        Self { conversation, journal: Journal::default(), file, kept_since: saved_since, saved_since }
    }

    pub(super) fn start(&self) -> MemberStart {
        self.conversation.start()
    }

    pub(super) fn positions(&self) -> Positions {
        self.conversation.positions()
    }

    pub(super) fn preview(&mut self, delivered: &Delivered) {
        self.conversation.preview(moment(), delivered);
    }

    /// Saves every position, so that a restart continues at the same one as in a silent run.
    pub(super) fn take(&mut self, item: &Item, has_room: bool) {
        self.conversation.take(moment(), item);
        self.save(has_room);
    }

    /// Does what `zipnet join` does every few seconds.
    pub(super) fn maintain(&mut self, keep: Duration, is_following: bool, has_room: bool) {
        self.conversation.tick(moment(), is_following);
        self.conversation.sweep(moment(), keep);
        let since = now().since(Time(0)).checked_sub(keep);
        self.kept_since = since.map(|since| Time(0).after(since));
        self.save(has_room);
    }

    fn save(&mut self, has_room: bool) {
        if has_room {
            self.saved_since = self.kept_since;
        }
        match self.journal.next_write(moment(), &mut self.conversation, true) {
            Some(_) if !has_room => self.journal.failed(),
            Some(Write::Replace(text)) => self.file = text,
            Some(Write::Append(text)) => self.file.push_str(&text),
            None => {}
        }
    }

    /// What its page would list.
    pub(super) fn list(&self) -> MemberList {
        let mut list = MemberList { kept_since: self.kept_since, ..MemberList::default() };
        let mut marks = Vec::from_iter(self.conversation.unconfirmed().map(|(rounds, _)| rounds));
        for entry in self.conversation.list().entries() {
            marks.extend(entry.missing);
            let bytes = match entry.kind {
                Kind::Message => entry.text.clone().into_bytes(),
                Kind::Binary => hex::decode(&entry.text).expect("a binary message is listed in hexadecimal"),
                Kind::Gap | Kind::Lost { .. } | Kind::Note => continue,
            };
            let place = entry.place.expect("a message comes from a record");
            list.messages.entry((place.log, Round(place.round))).or_default().push(bytes);
        }

        for gap in marks {
            let end = if gap.oldest > gap.from { gap.oldest } else { Round(u64::MAX) };
            list.marks.push((gap.log, gap.from..end));
        }
        list.positions
            .extend(self.positions().iter().map(|at| at.parts()).map(|(log, round, _)| (log, round)));
        list
    }
}

fn moment() -> Moment {
    let elapsed = now().since(Time(0)).as_secs();
    Moment { date: elapsed, elapsed }
}
