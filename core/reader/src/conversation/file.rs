//! The text in which a conversation survives restarts and crashes.
//!
//! It has a header line, and then one line of JSON for each update. A line has its messages together with the position
//! after them, so a crash loses only updates that the reader will deliver again.

use serde::{Deserialize, Serialize};

use super::list::Unsaved;
use super::{Conversation, Entry, Moment, wording};
use crate::{Bookmark, Gap, OperatorPins, Positions};

/// The version that is written. Version 1 only lacks optional fields.
pub const VERSION: u32 = 2;
const HEADER: &str = "zipnet conversation ";
/// How many seconds may pass before a position without new entries is saved.
const POSITION_S: u64 = 30;
/// After how many seconds a failed write is repeated.
const RETRY_S: u64 = 5;
/// How many bytes are appended before the file is written anew. With the bounds of the list, that bounds the file.
const APPENDED_BYTES_MAX: usize = 1 << 20;

/// Reads a conversation's file, and decides what to write to it.
#[derive(Debug, Default)]
pub struct Journal {
    /// What the last write has saved, and its elapsed time.
    positions: Positions,
    trusted: OperatorPins,
    written_at: u64,
    /// `None` if the file has to be written anew, because its last line may be incomplete.
    appended_bytes: Option<usize>,
    has_failed: bool,
}

/// A change of the file.
#[derive(Debug)]
pub enum Write {
    /// Replace it atomically by this text.
    Replace(String),
    /// Add this line.
    Append(String),
}

/// The error for a file that must be left alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is from a newer release")]
pub struct NewerFormat;

#[derive(Default, Serialize, Deserialize)]
struct Line {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    entries: Vec<Entry>,
    positions: Vec<String>,
    /// Provisional rounds before the positions, which will not come again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unconfirmed: Vec<Gap>,
    /// In every line with positions, so that damage cannot bring back former operators.
    #[serde(default, skip_serializing_if = "OperatorPins::is_empty")]
    trusted: OperatorPins,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    read_at: Option<u64>,
}

/// The version in a file's header, if that is intact.
#[must_use]
fn version_of(text: &str) -> Option<u32> {
    lines(text).next()?.trim().strip_prefix(HEADER)?.parse().ok()
}

impl Journal {
    /// Fills a new conversation from its file. Damage is marked, and costs only the lines that it hits.
    ///
    /// # Errors
    /// If a later release has written the file.
    pub fn restore(now: Moment, text: &str, conversation: &mut Conversation) -> Result<(), NewerFormat> {
        let version = version_of(text);
        if version > Some(VERSION) {
            return Err(NewerFormat);
        }

        let mut is_damaged = version.is_none() && !text.is_empty();
        let mut last = Line::default();
        for text in lines(text).skip(usize::from(version.is_some())) {
            let Some((mut line, positions)) = Line::parse(text) else {
                // An incomplete last line is what a crash leaves.
                is_damaged |= text.ends_with('\n');
                continue;
            };
            line.entries.drain(..).for_each(|entry| conversation.list.restore(entry));
            conversation.bookmark = Bookmark::new(positions);
            last = line;
        }
        // A file that was cut off has lost its positions, and perhaps messages.
        is_damaged |= last.positions.is_empty() && conversation.list.has_records();

        let last_live =
            conversation.list.entries().rfind(|entry| entry.is_message() && !entry.arrival.fetched);
        conversation.presence.read_at = last.read_at.or(last_live.map(|entry| entry.arrival.arrived));
        conversation.trusted = last.trusted;
        for rounds in last.unconfirmed {
            conversation.mark(now, Some(rounds), wording::unconfirmed(rounds));
        }
        if is_damaged {
            conversation.mark(now, None, wording::DAMAGED.to_owned());
        }
        Ok(())
    }

    /// The write that is due, if any. `is_last` saves even a position that has moved only a little.
    pub fn next_write(
        &mut self,
        now: Moment,
        conversation: &mut Conversation,
        is_last: bool,
    ) -> Option<Write> {
        let positions = conversation.positions();
        // A file without positions is a newcomer's, who would fetch the deleted messages.
        if conversation.was_deleted && positions.current().is_none() {
            return None;
        }

        let unsaved = &conversation.list.unsaved;
        let appended =
            self.appended_bytes.filter(|bytes| *bytes < APPENDED_BYTES_MAX && !unsaved.needs_rewrite);
        let waited = if is_last { u64::MAX } else { now.elapsed.saturating_sub(self.written_at) };
        let is_due = if self.has_failed {
            unsaved.needs_rewrite || waited >= RETRY_S
        } else {
            let has_news = unsaved.added_from.is_some() || conversation.trusted != self.trusted;
            appended.is_none() || has_news || waited >= POSITION_S && positions != self.positions
        };
        if !is_due {
            return None;
        }

        let mut line = Line::after(conversation);
        self.positions = positions;
        self.trusted.clone_from(&conversation.trusted);
        self.written_at = now.elapsed;
        self.has_failed = false;

        let list = &mut conversation.list;
        if let Some(appended) = appended {
            let from = list.unsaved.added_from.take().unwrap_or(u64::MAX);
            line.entries.extend(list.entries_from(from).cloned());
            let text = line.json() + "\n";
            self.appended_bytes = Some(appended + text.len());
            return Some(Write::Append(text));
        }

        // With a line for each entry, damage costs only that one.
        let lines = list.entries().map(|entry| Line { entries: vec![entry.clone()], ..Line::default() });
        let mut text = format!("{HEADER}{VERSION}\n");
        text.extend(lines.chain([line]).map(|line| line.json() + "\n"));
        list.unsaved = Unsaved::default();
        self.appended_bytes = Some(0);
        Some(Write::Replace(text))
    }

    /// The last write has failed.
    pub const fn failed(&mut self) {
        self.appended_bytes = None;
        self.has_failed = true;
    }

    /// The file without the entries that the conversation has deleted. Every line keeps its place and length, so the
    /// result can overwrite the file on a full disk.
    #[must_use]
    pub fn erase_deleted(file: &[u8], conversation: &Conversation) -> Vec<u8> {
        let is_kept = |entry: &Entry| {
            let is_listed =
                conversation.list.entries_from(entry.id).next().is_some_and(|it| it.id == entry.id);
            // The file lacks the messages that have closed a gap, so the next start must fetch them again.
            is_listed || entry.open_gap().is_some() && !conversation.was_deleted
        };
        let erase = |bytes: &[u8]| {
            let text = String::from_utf8_lossy(bytes);
            let mut kept = match Line::parse(&text) {
                Some((mut line, _)) if !line.entries.iter().all(is_kept) => {
                    line.entries.retain(is_kept);
                    line.json().into_bytes()
                }
                // A damaged line may hold any message. It stays damaged, so that it is marked.
                None if version_of(&text).is_none() && !text.trim().is_empty() => b"?".to_vec(),
                Some(_) | None => bytes.to_vec(),
            };
            kept.resize(bytes.len(), b' ');
            kept
        };
        Vec::from_iter(file.split(|byte| *byte == b'\n').map(erase)).join(&b'\n')
    }
}

impl Line {
    /// The state after all entries.
    fn after(conversation: &Conversation) -> Self {
        Self {
            entries: Vec::new(),
            positions: conversation.positions().iter().map(|position| position.to_string()).collect(),
            unconfirmed: conversation.bookmark.passed(),
            trusted: conversation.trusted.clone(),
            read_at: conversation.presence.read_at,
        }
    }

    fn parse(text: &str) -> Option<(Self, Positions)> {
        let line: Self = serde_json::from_str(text).ok()?;
        let positions = line.positions.iter().map(|text| text.parse().ok()).collect::<Option<_>>()?;
        Some((line, positions))
    }

    fn json(&self) -> String {
        serde_json::to_string(self).expect("it is plain data")
    }
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive('\n').filter(|line| !line.trim().is_empty())
}
