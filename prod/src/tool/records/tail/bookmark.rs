//! The files of `--resume`. A position is saved once the consumer of standard output has read its round.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zipnet_operator::error::{CliError, Context as _};
use zipnet_process::terminal;
use zipnet_reader::{Position, Positions};
use zipnet_transport::file_lock::FileLock;

use super::consumer::Consumer;
use crate::files;

/// How often a pipe or socket is checked while it holds a round.
const POLL: Duration = Duration::from_millis(20);
/// How long the end of a run waits for a consumer that reads nothing. Some read only after this process has ended.
const DRAIN: Duration = Duration::from_secs(5);

const UNOBSERVABLE: &str = "warning: the system cannot tell what has been read from this output, so --resume saves each \
    round once it is written. If the consumer dies, the next run skips its unread rounds. To avoid that, write to a file";

/// Without a file, it only prints.
#[derive(Default)]
pub(super) struct Bookmark {
    path: Option<PathBuf>,
    /// The file with the positions in earlier logs.
    earlier: PathBuf,
    _lock: Option<FileLock>,
    pub(super) positions: Positions,
    consumer: Consumer,
    /// A write has begun, and its result was not seen. It continues on its thread if [`Self::print`] is cancelled.
    is_writing: bool,
    /// How many bytes were printed.
    printed: u64,
    /// Unsaved positions, each with the value of `printed` after its round.
    pending: VecDeque<(u64, Position)>,
}

impl Bookmark {
    pub(super) fn open(path: &Path) -> Result<Self, CliError> {
        let failed = "failed to read the position in";
        let target = zipnet_input::link_target(path).path_context(failed, path)?;
        let lock = lock(path, &target)?;
        // All names of a position share this file, unless a link has its own or the target's folder is read-only.
        let [own, shared] = [path, &target].map(|path| path.with_added_extension("logs"));
        let earlier = if own.exists() || lock.is_none() { own } else { shared };
        let read = |path: &Path| match zipnet_input::text(path, zipnet_input::FILE_BYTES_MAX) {
            Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(String::new()),
            text => text.path_context(failed, path),
        };
        let current = read(path)?;
        Positions::parse(&current, "").path_context(failed, path)?;
        let positions = Positions::parse(&current, &read(&earlier)?).path_context(failed, &earlier)?;

        let consumer = Consumer::of_stdout();
        if consumer == Consumer::Unobservable {
            terminal::to_stderr(UNOBSERVABLE);
        }
        Ok(Self { path: Some(path.to_owned()), earlier, _lock: lock, positions, consumer, ..Self::default() })
    }

    /// Prints text, after which reading has reached this position. The text of a skipped round is empty.
    pub(super) async fn print(&mut self, text: String, position: Option<Position>) -> Result<(), CliError> {
        let length = text.len() as u64;
        self.is_writing = true;
        terminal::raw_to_stdout_async(text).await;
        self.is_writing = false;

        if !terminal::is_cut_off() {
            self.printed += length;
            // Skipped rounds never fill the pipe, so their positions would pile up while the consumer reads nothing.
            self.pending.pop_back_if(|(printed, last)| {
                *printed == self.printed
                    && position.is_some_and(|next| next.parts().0 == last.parts().0 && next.follows(last))
            });
            self.pending.extend(position.map(|position| (self.printed, position)));
        }
        self.save()
    }

    /// Saves positions as the consumer reads their rounds. Returns only an error.
    pub(super) async fn keep_saving(&mut self) -> CliError {
        while !self.pending.is_empty() {
            tokio::time::sleep(POLL).await;
            if let Err(reason) = self.save() {
                return reason;
            }
        }
        std::future::pending().await
    }

    /// Waits until the consumer has read everything, has gone, or has stopped reading.
    pub(super) async fn finish(&mut self) -> Result<(), CliError> {
        let mut last_unread = self.consumer.unread_max(self.is_writing);
        let mut last_progress = Instant::now();
        loop {
            let is_gone = terminal::is_cut_off();
            self.save()?;
            if self.pending.is_empty() || is_gone {
                return Ok(());
            }

            let unread = self.consumer.unread_max(self.is_writing);
            if unread != last_unread {
                last_unread = unread;
                last_progress = Instant::now();
            } else if last_progress.elapsed() >= DRAIN {
                terminal::to_stderr("note: the last rounds may be unread, so the next run repeats them");
                return Ok(());
            }
            tokio::time::sleep(POLL).await;
        }
    }

    fn save(&mut self) -> Result<(), CliError> {
        let Some(path) = &self.path else {
            self.pending.clear();
            return Ok(());
        };
        let write = |path: &Path, text: &str| {
            files::replace(path, text.as_bytes()).path_context("failed to save the position in", path)
        };
        let delivered = match self.consumer.unread_max(self.is_writing) {
            Some(unread) => self.printed.saturating_sub(unread),
            // Waiting would never save a position. The user was warned at the start.
            None if self.consumer == Consumer::Unobservable => self.printed,
            None => return Ok(()),
        };

        let mut current = None;
        while let Some((_, position)) = self.pending.pop_front_if(|(printed, _)| *printed <= delivered) {
            let Some(saved) = self.positions.advance(position) else { continue };
            // The position may be the only writable file of its folder.
            if let Some(earlier) = saved.earlier.filter(|text| !text.is_empty() || self.earlier.exists())
                && let Err(reason) = write(&self.earlier, &earlier)
            {
                terminal::to_stderr(&format!("warning: {reason}"));
            }
            current = Some(saved.current);
        }
        current.map_or(Ok(()), |text| write(path, &text))
    }
}

/// Each save replaces the position file, so the lock is a file beside it. A read-only folder has no room for one.
fn lock(path: &Path, target: &Path) -> Result<Option<FileLock>, CliError> {
    if fs::metadata(path).is_ok_and(|there| !there.is_file()) {
        return Ok(None);
    }
    let name = target.with_added_extension("lock");
    // Another user may own the file, and locking it needs no right to write.
    let file = OpenOptions::new().append(true).create(true).open(&name);
    let file = file.or_else(|reason| File::open(&name).map_err(|_| TryLockError::Error(reason)));
    match file.and_then(FileLock::exclusive) {
        Ok(lock) => Ok(Some(lock)),
        Err(TryLockError::WouldBlock) => Err(format!(
            "another reader is using the position in {}; give each one its own file",
            path.display()
        )
        .into()),
        Err(TryLockError::Error(reason)) => {
            terminal::to_stderr(&format!(
                "warning: failed to lock {}: {reason}; nothing keeps another reader from using this position",
                name.display()
            ));
            Ok(None)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn all_names_of_a_position_share_its_lock() {
        let scratch = tempfile::tempdir().unwrap();
        let at = |name| scratch.path().join(name);
        fs::create_dir_all(at("real/inner")).unwrap();
        let links = [
            ("link", "real/at"),
            ("chain", "link"),
            ("folder", "real/inner"),
            ("folder/up", "../at"),
            ("cycle", "cycle"),
        ];
        for (link, target) in links {
            symlink(target, at(link)).unwrap();
        }
        let names = ["real/at", "link", "chain", "folder/up", "folder/../at"];
        let all_are_refused = || {
            names.iter().all(|name| {
                Bookmark::open(&at(name)).is_err_and(|error| error.to_string().contains("another reader"))
            })
        };
        for name in names {
            let first = Bookmark::open(&at(name)).unwrap();
            assert!(all_are_refused(), "{name}");
            files::replace(&at(name), b"").unwrap();
            files::replace(&first.earlier, b"").unwrap();
            assert!(all_are_refused(), "{name}, once it is saved");
            fs::remove_file(at("real/at")).unwrap();
            fs::remove_file(at("real/at.logs")).unwrap();
        }
        assert!(Bookmark::open(&at("cycle")).is_err());
    }
}
