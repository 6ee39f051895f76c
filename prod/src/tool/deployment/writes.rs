//! The files of a deployment folder, with changes that are held in memory until they are written all or not at all.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use zipnet_input::FILE_BYTES_MAX;

use crate::error::{CliError, Context as _};
use crate::files;

/// The permissions of a new file, before the umask.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Public = 0o666,
    Secret = 0o600,
    Script = 0o700,
}

/// Paths are relative to the deployment folder, or absolute.
pub(super) struct Files {
    root: PathBuf,
    changed: BTreeMap<PathBuf, (Vec<u8>, Mode)>,
}

/// How to take back one step of a commit.
enum Undo {
    RemoveFolder(PathBuf),
    RemoveFile(PathBuf),
    Restore(PathBuf, Vec<u8>),
}

impl Files {
    pub(super) fn new(root: &Path) -> Self {
        Self { root: root.to_owned(), changed: BTreeMap::new() }
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// A file's content after the changes so far, or `None` if it does not exist.
    pub(super) fn read(&self, path: &Path) -> Result<Option<Vec<u8>>, CliError> {
        if let Some((content, _)) = self.changed.get(path) {
            return Ok(Some(content.clone()));
        }
        match zipnet_input::bytes(&self.root.join(path), FILE_BYTES_MAX) {
            Err(reason) if reason.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|reason| self.unreadable(path, reason)),
        }
    }

    /// Like [`Self::read`], for UTF-8.
    pub(super) fn text(&self, path: &Path) -> Result<Option<String>, CliError> {
        self.read(path)?.map(zipnet_input::decode).transpose().map_err(|reason| self.unreadable(path, reason))
    }

    pub(super) fn unreadable(&self, path: &Path, reason: impl Into<CliError>) -> CliError {
        reason.into().context(format!("failed to read {}", self.root.join(path).display()))
    }

    /// The names in a folder on the disk, sorted. A missing folder has none.
    pub(super) fn names(&self, folder: &Path) -> Result<Vec<PathBuf>, CliError> {
        let entries = match fs::read_dir(self.root.join(folder)) {
            Err(reason) if reason.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => {
                entries.and_then(|entries| entries.map(|entry| Ok(entry?.file_name().into())).collect())
            }
        };
        let mut names: Vec<PathBuf> = entries.map_err(|reason| self.unreadable(folder, reason))?;
        names.sort();
        Ok(names)
    }

    /// A file that exists keeps its permissions.
    pub(super) fn write(&mut self, path: impl Into<PathBuf>, content: impl Into<Vec<u8>>, mode: Mode) {
        self.changed.insert(path.into(), (content.into(), mode));
    }

    /// Writes the changes, and takes them back after an error. Absolute paths sort first, so an operator's key has its
    /// copy of a statement before the statement exists anywhere else.
    pub(super) fn commit(&mut self) -> Result<(), CliError> {
        let mut undo = Vec::new();
        for (path, (content, mode)) in std::mem::take(&mut self.changed) {
            let path = self.root.join(path);
            if let Err(reason) = put(&path, &content, mode, &mut undo) {
                let is_undone = undo.into_iter().rev().filter(|step| step.run().is_err()).count() == 0;
                let state =
                    if is_undone { "nothing was changed" } else { "some other files have been changed" };
                return Err(reason).path_context("failed to write", &path).advice(state);
            }
        }
        Ok(())
    }
}

fn put(path: &Path, content: &[u8], mode: Mode, undo: &mut Vec<Undo>) -> io::Result<()> {
    if path.exists() {
        let old = zipnet_input::bytes(path, FILE_BYTES_MAX)?;
        files::replace(path, content)?;
        undo.push(Undo::Restore(path.to_owned(), old));
        return Ok(());
    }
    let missing =
        path.ancestors().skip(1).take_while(|folder| !folder.as_os_str().is_empty() && !folder.exists());
    for folder in Vec::from_iter(missing).into_iter().rev() {
        DirBuilder::new().mode(0o700).create(folder)?;
        undo.push(Undo::RemoveFolder(folder.to_owned()));
    }
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode as u32).open(path)?;
    undo.push(Undo::RemoveFile(path.to_owned()));
    file.write_all(content)?;
    if mode == Mode::Secret { file.sync_all() } else { Ok(()) }
}

impl Undo {
    fn run(&self) -> io::Result<()> {
        match self {
            Self::RemoveFolder(path) => fs::remove_dir(path),
            Self::RemoveFile(path) => fs::remove_file(path),
            Self::Restore(path, content) => files::replace(path, content),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_commit_leaves_the_folder_as_it_was() {
        let scratch = tempfile::tempdir().unwrap();
        fs::write(scratch.path().join("a"), "old").unwrap();
        let mut files = Files::new(scratch.path());
        files.write("a", "new", Mode::Public);
        files.write("b/secret", "new", Mode::Secret);
        files.write("b/secret/below-a-file", "new", Mode::Public);
        assert!(files.commit().unwrap_err().to_string().ends_with("nothing was changed"));
        assert_eq!(files.names(Path::new("")).unwrap(), [Path::new("a")]);
        assert_eq!(files.text(Path::new("a")).unwrap().unwrap(), "old");
    }
}
