//! Keeps a member's conversation in its folder, and deletes it from there.
//!
//! No failure here ends the program, because a member who leaves can be identified, and can stall the others.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use zipnet_core::types::time::Time;
use zipnet_facts::formats::CONVERSATION;
use zipnet_reader::conversation::{Journal, Moment, VERSION, Write};
use zipnet_transport::clock::Clock;
use zipnet_transport::folder::{StateFolder, UNFINISHED};
use zipnet_transport::system::wall_clock;

use super::board::SharedBoard;
use super::folder::has_run;
use super::period::Period;

pub(super) const FILE: &str = "conversation";
const _: () = assert!(CONVERSATION.version == VERSION);
/// The most seconds between two sweeps. A sweep that deletes anything writes the whole file.
const SWEEP_S: u64 = 30;
/// No file that the program writes is this large.
const FILE_BYTES_MAX: u64 = 64 << 20;

pub(in crate::tool) struct Memory {
    folder: StateFolder,
    period: Period,
    /// What the folder had at the last look. It differs from `period` until that can be stored.
    stored_period: Option<Period>,
    journal: Journal,
    file: FileState,
    /// The elapsed time at which the next sweep is due.
    sweep_at: u64,
}

#[derive(PartialEq, Eq)]
enum FileState {
    Absent,
    /// It is this conversation's, so its disappearance means that the member has deleted it.
    Present,
    /// It may be intact, so it is not overwritten. With the reason.
    Unreadable(String),
}

impl Memory {
    pub(super) fn new(folder: StateFolder, period: Period) -> Self {
        let stored_period = Period::stored(folder.path());
        Self {
            folder,
            period,
            stored_period,
            journal: Journal::default(),
            file: FileState::Absent,
            sweep_at: 0,
        }
    }

    /// Puts what an earlier process has kept on a new board. Call it before the client starts.
    pub(super) fn load(&mut self, now: Moment, board: &SharedBoard) {
        if self.period.length.is_zero() {
            return;
        }
        let conversation = &mut board.lock().conversation;
        if !self.is_file_gone() {
            let restored = zipnet_input::bytes(&self.path(), FILE_BYTES_MAX).and_then(|bytes| {
                Journal::restore(now, &zipnet_facts::text::salvage(&bytes), conversation)
                    .map_err(io::Error::other)
            });
            self.file = match restored {
                Ok(()) => FileState::Present,
                Err(reason) => FileState::Unreadable(reason.to_string()),
            };
        } else if has_run(self.folder.path()) {
            conversation.delete(now);
        }
    }

    /// Follows the member's changes to the folder, and sweeps and saves if that is due. It blocks.
    pub(super) fn maintain(&mut self, now: Moment, board: &SharedBoard, is_last: bool) -> io::Result<()> {
        self.follow_member(now, board);
        let swept = if now.elapsed >= self.sweep_at || is_last { self.sweep(now, board) } else { Ok(()) };
        let saved = self.save(now, board, is_last);
        if let Err(reason) = &saved {
            board.lock().save_failure = Some(reason.to_string());
        }
        saved.and(swept)
    }

    fn follow_member(&mut self, now: Moment, board: &SharedBoard) {
        let mut is_deleted = false;
        if self.file != FileState::Absent && self.is_file_gone() {
            // The page advises moving an unreadable file away, and lists nothing from it.
            is_deleted = self.file == FileState::Present;
            self.file = FileState::Absent;
        }

        let stored = Period::stored(self.folder.path());
        if let Some(period) = stored
            && stored != self.stored_period
            && period != self.period
        {
            is_deleted |= period.length.is_zero();
            self.period = period;
            self.sweep_at = 0;
        }
        self.stored_period = stored;

        let mut board = board.lock();
        board.period = self.period;
        board.is_period_unclear = self.is_period_unclear();
        if is_deleted {
            board.conversation.delete(now);
            board.save_failure = None;
            self.journal = Journal::default();
            self.file = FileState::Absent;
        }
    }

    /// Deletes whatever has passed the period. The next save takes expired entries out of the file.
    fn sweep(&mut self, now: Moment, board: &SharedBoard) -> io::Result<()> {
        let keep = self.period.length;
        self.sweep_at = now.elapsed + (keep.as_secs() / 10).clamp(1, SWEEP_S);
        if self.stored_period != Some(self.period) && !self.is_period_unclear() {
            // The start has warned of this, and the next sweep tries again.
            drop(self.period.store(self.folder.path()));
        }
        if keep.is_zero() {
            return delete_files(self.folder.path());
        }

        let keep = if self.period.notice_left(now.date).is_some() { Duration::MAX } else { keep };
        board.lock().conversation.sweep(now, keep);
        if matches!(self.file, FileState::Unreadable(_)) && age(&self.path(), now)? > keep {
            remove(&self.path())?;
            self.file = FileState::Absent;
        }
        remove(&unfinished(self.folder.path()))
    }

    fn save(&mut self, now: Moment, board: &SharedBoard, is_last: bool) -> io::Result<()> {
        if let FileState::Unreadable(reason) = &self.file {
            return Err(io::Error::other(format!(
                "the file {FILE} cannot be read, so move it away: {reason}"
            )));
        }
        if self.period.length.is_zero() {
            return Ok(());
        }
        let Some(write) = self.journal.next_write(now, &mut board.lock().conversation, is_last) else {
            return Ok(());
        };

        let written = match &write {
            Write::Replace(text) => self.folder.write(FILE, text),
            Write::Append(text) => append(&self.path(), text),
        };
        if written.is_ok() {
            self.file = FileState::Present;
            board.lock().save_failure = None;
        } else {
            self.journal.failed();
            if self.file == FileState::Present {
                self.erase_in_place(board)?;
            }
        }
        written
    }

    /// Takes deleted entries out of a file that cannot be replaced.
    fn erase_in_place(&mut self, board: &SharedBoard) -> io::Result<()> {
        let stored = zipnet_input::bytes(&self.path(), FILE_BYTES_MAX)?;
        let erased = Journal::erase_deleted(&stored, &board.lock().conversation);
        if erased == stored {
            return Ok(());
        }
        let mut file = self.folder.open_file(FILE)?;
        match file.write_all(&erased).and_then(|()| file.sync_data()) {
            // A copy-on-write file system needs room even for this. The other entries are saved again from memory.
            Err(reason) if matches!(reason.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
                self.file = FileState::Absent;
                remove(&self.path())
            }
            result => result,
        }
    }

    /// The member may have meant a shorter period, so the file stays until it is corrected.
    fn is_period_unclear(&self) -> bool {
        self.stored_period.is_none() && Period::file(self.folder.path()).exists()
    }

    /// The program never leaves it empty.
    fn is_file_gone(&self) -> bool {
        match fs::metadata(self.path()) {
            Ok(file) => file.is_file() && file.len() == 0,
            Err(reason) => reason.kind() == ErrorKind::NotFound,
        }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join(FILE)
    }
}

pub(super) fn now() -> Moment {
    static CLOCK: LazyLock<Clock> = LazyLock::new(Clock::start);
    Moment { date: wall_clock(), elapsed: CLOCK.now().since(Time(0)).as_secs() }
}

/// Removes every file into which the program writes messages.
pub(super) fn delete_files(folder: &Path) -> io::Result<()> {
    remove(&unfinished(folder)).and(remove(&folder.join(FILE)))
}

/// The copy that a crash during a replacement leaves.
fn unfinished(folder: &Path) -> PathBuf {
    folder.join(format!("{FILE}{UNFINISHED}"))
}

fn age(path: &Path, now: Moment) -> io::Result<Duration> {
    let written = fs::metadata(path)?.modified()?.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    Ok(Duration::from_secs(now.date).saturating_sub(written))
}

fn append(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_data()
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(reason) if reason.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests;
