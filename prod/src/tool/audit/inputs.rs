//! Finds the audit logs among the files, folders and pipes that `zipnet audit` is given.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use zipnet_reports::audit::Input;
use zipnet_reports_format::audit_log::SUFFIX;
use zipnet_reports_format::input::MIB;
use zipnet_reports_format::words::printable;

/// The most that is read from a pipe, whose content is held in memory. A node rotates its file at 8 MiB.
const PIPED_BYTES_MAX: u64 = 64 * MIB;

/// Everything that was found.
#[derive(Default)]
pub(super) struct Inputs {
    pub(super) logs: Vec<Input>,
    /// Files in folders that have neither the name nor the content of a log.
    pub(super) skipped: Vec<String>,
    /// Paths that may hold logs and cannot be read, with the reason.
    pub(super) unreadable: Vec<String>,
}

impl Inputs {
    pub(super) fn find<'p>(paths: impl Iterator<Item = &'p PathBuf>) -> Self {
        let (mut inputs, mut visited) = (Self::default(), BTreeSet::new());
        paths.for_each(|path| inputs.visit(path, true, &mut visited));
        inputs
    }

    fn visit(&mut self, path: &Path, is_named: bool, visited: &mut BTreeSet<PathBuf>) {
        if let Err(reason) = self.add(path, is_named, visited) {
            self.unreadable.push(printable(&format!("{}: {reason}", path.display())));
        }
    }

    fn add(&mut self, path: &Path, is_named: bool, visited: &mut BTreeSet<PathBuf>) -> io::Result<()> {
        let kind = fs::metadata(path)?.file_type();
        // Symbolic links can form a cycle.
        if !visited.insert(path.canonicalize().unwrap_or_else(|_| path.to_owned())) {
            return Ok(());
        }
        let log = Input { path: path.to_owned(), bytes: None };
        let has_suffix = path.file_name().is_some_and(|name| name.to_string_lossy().contains(SUFFIX));
        if kind.is_dir() {
            let entries =
                fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<BTreeSet<_>>>()?;
            entries.iter().for_each(|entry| self.visit(entry, false, visited));
        } else if kind.is_file() && (is_named || has_suffix || log.is_audit_log()) {
            self.logs.push(log);
        } else if is_named {
            let mut bytes = Vec::new();
            if File::open(path)?.take(PIPED_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > PIPED_BYTES_MAX {
                return Err(io::Error::other(format!(
                    "a pipe may have at most {} MiB",
                    PIPED_BYTES_MAX / MIB
                )));
            }
            self.logs.push(Input { bytes: Some(bytes.into()), ..log });
        } else {
            self.skipped.push(printable(&path.display().to_string()));
        }
        Ok(())
    }
}
