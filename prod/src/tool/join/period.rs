//! How long a member keeps the group's messages. The choice stays in its folder, and a running program follows it.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use zipnet_facts::duration::{canonical, parse};
use zipnet_link::host::is_disk_full;

use super::{folder, memory};
use crate::files;

const FILE: &str = "keep";
const DEFAULT: Duration = Duration::from_hours(7 * 24);
/// For how many seconds a member is told of the default, before that deletes what was kept under an unknown period.
const NOTICE_S: u64 = DEFAULT.as_secs();

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Period {
    /// Zero if nothing is stored.
    pub(super) length: Duration,
    /// The date before which nothing expires.
    applies_from: Option<u64>,
}

impl Period {
    pub(super) const fn chosen(length: Duration) -> Self {
        Self { length, applies_from: None }
    }

    /// For a folder whose period is missing. Nothing is deleted without notice, or newly stored.
    pub(super) fn assumed(folder: &Path, today: u64) -> Self {
        if folder.join(memory::FILE).exists() {
            Self { length: DEFAULT, applies_from: Some(today.saturating_add(NOTICE_S)) }
        } else if folder::has_run(folder) {
            Self::chosen(Duration::ZERO)
        } else {
            Self::chosen(DEFAULT)
        }
    }

    pub(super) fn file(folder: &Path) -> PathBuf {
        folder.join(FILE)
    }

    /// `None` if the file is absent, damaged or ambiguous.
    pub(super) fn stored(folder: &Path) -> Option<Self> {
        let text = zipnet_input::text(&folder.join(FILE), zipnet_input::MIB).ok()?;
        let mut lines = text.trim().lines().map(str::trim);
        let length = parse(lines.next()?).ok()?;
        let applies_from = lines.next().map(str::parse).transpose().ok()?;
        Some(Self { length, applies_from })
    }

    /// It needs no lock.
    pub(super) fn store(self, folder: &Path) -> io::Result<()> {
        if Self::stored(folder) == Some(self) {
            return Ok(());
        }
        let mut text = format!("{}\n", canonical(self.length));
        text.extend(self.applies_from.map(|date| format!("{date}\n")));

        let path = folder.join(FILE);
        match files::replace_privately(folder, &path, &text) {
            // A shorter period may be what makes room.
            Err(reason) if is_disk_full(&reason) && path.is_file() => overwrite(&path, &text),
            result => result,
        }
    }

    /// Shortens a notice that began while the calendar was ahead.
    pub(super) fn corrected(self, today: u64) -> Self {
        Self { applies_from: self.applies_from.map(|date| date.min(today.saturating_add(NOTICE_S))), ..self }
    }

    /// The seconds until it applies, unless it does already.
    pub(super) fn notice_left(self, today: u64) -> Option<u64> {
        self.applies_from?.checked_sub(today)
    }
}

/// Needs no free space, because the text fits into the block that the file has. A running program may read it meanwhile, so
/// one write covers all of the old text.
fn overwrite(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).open(path)?;
    let width = usize::try_from(file.metadata()?.len()).unwrap_or_default();
    file.write_all(format!("{text:width$}").as_bytes())?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overwriting_leaves_nothing_of_a_longer_text() {
        let folder = tempfile::tempdir().unwrap();
        Period { length: DEFAULT, applies_from: Some(1_800_000_000) }.store(folder.path()).unwrap();

        overwrite(&folder.path().join(FILE), "1h\n").unwrap();

        assert_eq!(Period::stored(folder.path()), Some(Period::chosen(Duration::from_hours(1))));
    }
}
