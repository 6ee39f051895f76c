//! The file in which a member's conversation survives restarts and crashes.
//!
//! It has a header line, and then one line of JSON for each update. A line has its messages together with the position
//! after them, so a crash loses only updates that the reader will deliver again. Nothing in it depends on who wrote.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use zipnet::Position;
use zipnet_facts::formats::CONVERSATION;
use zipnet_reader::Positions;
use zipnet_transport::folder::StateFolder;

use super::board::{Conversation, Entry, Update};
use crate::error::{CliError, Context as _, bail};

const FILE: &str = "conversation";
const HEADER: &str = "zipnet conversation";
/// How many seconds may pass before a position without new entries is saved, and before expired entries are dropped.
const POSITION_S: u64 = 30;
/// How many bytes are appended before the file is written anew. With the bounds of the list, that bounds the file.
const APPENDED_BYTES_MAX: usize = 1 << 20;
/// No file that the program writes is this large.
const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Serialize, Deserialize)]
struct Line {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    entries: Vec<Entry>,
    positions: Vec<String>,
}

pub(in crate::tool) struct Memory {
    folder: StateFolder,
    pub(super) keep: Duration,
    /// The positions of the last update, and its time.
    saved: (Positions, u64),
    /// `None` if the file has to be written anew, because its last line may be incomplete.
    appended_bytes: Option<usize>,
}

/// A change of the file.
pub(super) struct Write {
    folder: StateFolder,
    text: String,
    is_whole: bool,
}

impl Memory {
    /// Reads what an earlier process has kept. If `keep` is zero, it deletes that instead, and keeps nothing.
    pub(super) fn open(
        folder: StateFolder,
        keep: Duration,
        now: u64,
    ) -> Result<(Option<Self>, Conversation), CliError> {
        let path = folder.path().join(FILE);
        let found = if keep.is_zero() {
            std::fs::remove_file(&path).map(|()| Vec::new())
        } else {
            zipnet_input::bytes(&path, FILE_BYTES_MAX)
        };
        let bytes = match found {
            Err(reason) if reason.kind() == io::ErrorKind::NotFound => Vec::new(),
            found => found.path_context("failed to use", &path)?,
        };
        let Some((mut conversation, is_damaged)) = parse(&String::from_utf8_lossy(&bytes)) else {
            bail!(
                "{} is damaged, not UTF-8, or from a newer release: move it away, or pass --keep 0s to delete it",
                path.display()
            );
        };
        if is_damaged {
            conversation.note_damage(now);
        }
        conversation.expire(now.saturating_sub(keep.as_secs()));
        let memory = Self { folder, keep, saved: Default::default(), appended_bytes: None };
        Ok(((!keep.is_zero()).then_some(memory), conversation))
    }

    /// The write that is due, if any. `is_last` saves even a position that has moved only a little.
    pub(super) fn next_write(
        &mut self,
        now: u64,
        conversation: &mut Conversation,
        is_last: bool,
    ) -> Option<Write> {
        let is_due = is_last || now.abs_diff(self.saved.1) >= POSITION_S;
        let has_expired = is_due && conversation.expire(now.saturating_sub(self.keep.as_secs()));
        let appended = self.appended_bytes.filter(|bytes| *bytes < APPENDED_BYTES_MAX && !has_expired);
        let has_news = conversation.has_changed() || is_due && conversation.positions() != self.saved.0;
        if appended.is_some() && !has_news {
            return None;
        }
        let Update { entries, positions } = conversation.update(appended.is_none());
        let text = match appended {
            Some(_) => line(entries, &positions),
            // With a line for each entry, damage costs only that one.
            None => {
                let lines = entries.into_iter().map(|entry| line(vec![entry], &Positions::default()));
                format!(
                    "{HEADER} {}\n{}{}",
                    CONVERSATION.version,
                    String::from_iter(lines),
                    line(Vec::new(), &positions)
                )
            }
        };
        (self.saved, self.appended_bytes) =
            ((positions, now), Some(appended.map_or(0, |bytes| bytes + text.len())));
        Some(Write { folder: self.folder.clone(), text, is_whole: appended.is_none() })
    }

    /// The last write has failed.
    pub(super) const fn failed(&mut self) {
        self.appended_bytes = None;
    }
}

impl Write {
    /// Blocks until it is durable.
    pub(super) fn run(self) -> io::Result<()> {
        if self.is_whole {
            return self.folder.write(FILE, &self.text);
        }
        let mut file = OpenOptions::new().append(true).open(self.folder.path().join(FILE))?;
        file.write_all(self.text.as_bytes())?;
        file.sync_data()
    }
}

fn line(entries: Vec<Entry>, positions: &Positions) -> String {
    let line = Line { entries, positions: positions.iter().map(|position| position.to_string()).collect() };
    serde_json::to_string(&line).expect("it is plain data") + "\n"
}

/// The conversation, and whether a line is damaged. An incomplete last line is what a crash leaves. `None` if the text
/// has another format.
fn parse(text: &str) -> Option<(Conversation, bool)> {
    let (mut conversation, mut is_damaged) = (Conversation::default(), false);
    let mut lines =
        text.trim_start_matches('\u{feff}').split_inclusive('\n').filter(|line| !line.trim().is_empty());
    if lines.next().is_some_and(|header| header.trim() != format!("{HEADER} {}", CONVERSATION.version)) {
        return None;
    }
    for text in lines {
        let update = serde_json::from_str(text).ok().and_then(|Line { entries, positions }| {
            let positions =
                positions.iter().map(|text| text.parse::<Position>().ok()).collect::<Option<_>>()?;
            Some(Update { entries, positions })
        });
        match update {
            Some(update) => conversation.restore(update),
            None => is_damaged |= text.ends_with('\n'),
        }
    }
    Some((conversation, is_damaged))
}

#[cfg(test)]
mod tests;
