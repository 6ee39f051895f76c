//! Changes many files with one commit point.
//!
//! The journal lists the files. Each new content is staged beside its file, and then the journal is renamed. The next
//! command deletes the staged files of a journal that has its first name, and moves those of a renamed one into place.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::Changes;
use crate::error::{CliError, Context as _, bail};
use crate::progress::progress;
use crate::system::{Host, Mode, Move, unless_missing};

const BEGUN: &str = ".zipnet-begun";
const COMMITTED: &str = ".zipnet-committed";
/// How the name of a staged file begins.
const STAGED: &str = ".zipnet-staged-";
/// So many files are renamed between two reports of progress.
const BATCH: usize = 4096;

#[derive(Serialize, Deserialize)]
struct Entry {
    path: PathBuf,
    is_deleted: bool,
    /// The checksum of the content that is replaced, which reveals an edit after an interruption.
    replaces: Option<u32>,
}

struct Journal<'a> {
    host: &'a Host,
    root: &'a Path,
    entries: Vec<Entry>,
}

pub(super) fn commit(
    host: &Host,
    root: &Path,
    changes: &Changes,
    last: impl FnOnce(),
) -> Result<(), CliError> {
    let entry = |(path, change): (&PathBuf, &Option<_>)| Entry {
        path: path.clone(),
        is_deleted: change.is_none(),
        replaces: checksum(host, &root.join(path)),
    };
    let journal = Journal { host, root, entries: changes.iter().map(entry).collect() };
    let committed = journal.stage(changes).and_then(|()| {
        host.ignore_interrupts();
        last();
        host.disk().rename_all(&[Move { from: root.join(BEGUN), to: root.join(COMMITTED) }])?;
        host.disk().entry(&root.join(COMMITTED)).map(drop).path_context("failed to write in", root)
    });
    committed.inspect_err(|_| drop(journal.undo())).advice("nothing was changed")?;
    journal.complete().advice("the change is committed, and the next command will complete it")
}

pub(super) fn recover(host: &Host, root: &Path) -> Result<(), CliError> {
    if awaits_completion(host, root) {
        let journal = Journal { host, root, entries: read(host, &root.join(COMMITTED))? };
        journal.keep_edits()?;
        journal.complete()?;
        host.to_stderr("note: an interrupted change has been completed. Its nodes may still need an update");
    } else if host.exists(&root.join(BEGUN)) {
        // Nothing is staged before the journal is whole.
        let entries = read(host, &root.join(BEGUN)).unwrap_or_default();
        Journal { host, root, entries }.undo()?;
    }
    Ok(())
}

/// Whether a change below this root was interrupted after its commit point.
pub(crate) fn awaits_completion(host: &Host, root: &Path) -> bool {
    host.exists(&root.join(COMMITTED))
}

/// Whether a change to the files of this folder is in progress, or was interrupted.
pub(crate) fn is_half_written(host: &Host, folder: &Path) -> bool {
    let names = host.disk().list(folder).unwrap_or_default();
    names.iter().any(|name| name.as_os_str().as_encoded_bytes().starts_with(STAGED.as_bytes()))
}

fn read(host: &Host, journal: &Path) -> Result<Vec<Entry>, CliError> {
    let bytes = host.disk().read(journal).path_context("failed to read", journal)?;
    let entries: Vec<Entry> = serde_json::from_slice(&bytes).path_context("failed to read", journal)?;
    if entries.iter().flat_map(|it| it.path.components()).any(|it| !matches!(it, Component::Normal(_))) {
        bail!("{} names a file outside its folder", journal.display());
    }
    Ok(entries)
}

fn checksum(host: &Host, path: &Path) -> Option<u32> {
    host.disk().read(path).ok().map(|content| crc32fast::hash(&content))
}

impl Journal<'_> {
    /// From a file's staged content to the file. A symbolic link is kept, and its target is replaced.
    fn move_of(&self, path: &Path) -> Move {
        let to = self.host.disk().resolve(&self.root.join(path));
        let from = to.with_file_name(format!("{STAGED}{}", to.file_name().unwrap_or_default().display()));
        Move { from, to }
    }

    fn stage(&self, changes: &Changes) -> Result<(), CliError> {
        let Self { host, root, entries } = self;
        let listed = serde_json::to_vec(entries)?;
        self.create(&root.join(BEGUN), &listed, Mode::Secret, None)
            .path_context("failed to write in", root)?;
        self.sync(vec![BEGUN.into(), PathBuf::new()])?;

        let mut staged = Vec::new();
        for (path, change) in progress(host, "writing files", changes.iter()) {
            let Some((content, mode)) = change else { continue };
            let Move { from, to } = self.move_of(path);
            if host.is_folder(&to) {
                return Err(io::Error::from(ErrorKind::IsADirectory)).path_context("failed to write", &to);
            }
            self.create(&from, content, *mode, Some(&to)).path_context("failed to write", &to)?;
            staged.push(from.strip_prefix(root).unwrap_or(&from).to_owned());
        }
        staged.extend(self.folders());
        self.sync(staged)
    }

    fn create(&self, path: &Path, content: &[u8], mode: Mode, replacing: Option<&Path>) -> io::Result<()> {
        if let Some(folder) = path.parent() {
            self.host.create_folders(folder, mode)?;
        }
        // Several links may lead to one file.
        unless_missing(self.host.disk().remove(path))?;
        self.host.disk().create(path, content, mode, replacing)
    }

    /// Copies the files that were edited since the interruption.
    fn keep_edits(&self) -> Result<(), CliError> {
        let host = self.host;
        for entry in &self.entries {
            let Move { from, to } = self.move_of(&entry.path);
            let Ok(content) = host.disk().read(&to) else { continue };
            if host.exists(&from) && Some(crc32fast::hash(&content)) != entry.replaces {
                let copy = to.with_added_extension("edited");
                self.create(&copy, &content, Mode::Secret, Some(&to))
                    .path_context("failed to write", &copy)?;
                host.to_stderr(&format!(
                    "warning: an interrupted change replaces an edit, which is kept in {}",
                    copy.display()
                ));
            }
        }
        Ok(())
    }

    fn complete(&self) -> Result<(), CliError> {
        let Self { host, root, entries } = self;
        self.sync(vec![PathBuf::new()])?;

        let mut moves = Vec::new();
        for entry in progress(host, "replacing files", entries.iter()) {
            if entry.is_deleted {
                let path = root.join(&entry.path);
                unless_missing(host.disk().remove(&path)).path_context("failed to write", &path)?;
            } else {
                moves.push(self.move_of(&entry.path));
            }
            if moves.len() == BATCH {
                host.disk().rename_all(&std::mem::take(&mut moves))?;
            }
        }
        host.disk().rename_all(&moves)?;

        self.sync(self.folders())?;
        host.disk().remove(&root.join(COMMITTED)).path_context("failed to write in", root)
    }

    fn undo(&self) -> Result<(), CliError> {
        let Self { host, root, entries } = self;
        for entry in entries {
            let staged = self.move_of(&entry.path).from;
            if host.exists(&staged) {
                host.disk().remove(&staged).path_context("failed to delete", &staged)?;
            }
            // This deletes only empty folders.
            let folders = entry.path.ancestors().skip(1).filter(|folder| !folder.as_os_str().is_empty());
            folders.for_each(|folder| drop(host.disk().remove_folder(&root.join(folder))));
        }
        unless_missing(host.disk().remove(&root.join(BEGUN))).path_context("failed to write in", root)
    }

    /// The root, and every folder between it and an entry.
    fn folders(&self) -> Vec<PathBuf> {
        let folders = self.entries.iter().flat_map(|entry| entry.path.ancestors().skip(1));
        BTreeSet::from_iter(folders).into_iter().map(Path::to_owned).collect()
    }

    fn sync(&self, paths: Vec<PathBuf>) -> Result<(), CliError> {
        self.host.disk().sync(self.root, &paths).path_context("failed to sync", self.root)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::{Disk as _, sample};

    const ROOT: &str = "/home";

    fn changes(paths: &[&str]) -> Changes {
        paths.iter().map(|path| (path.into(), Some((b"new".to_vec(), Mode::Public)))).collect()
    }

    fn contents(host: &Host) -> String {
        let text = |name| host.text(Path::new(name)).unwrap_or_else(|_| "-".to_owned());
        ["a", "a.edited", "b/c"].map(text).join(" ")
    }

    #[test]
    fn a_failed_commit_leaves_the_folder_as_it_was() {
        let (host, disk) = sample::host();
        let root = Path::new(ROOT);
        disk.replace(Path::new("a"), b"old").unwrap();
        let failed = commit(&host, root, &changes(&["0/new", "a", "a/below-a-file"]), || unreachable!());
        assert!(failed.unwrap_err().to_string().ends_with("nothing was changed"));
        assert_eq!(contents(&host), "old - -");
        assert_eq!(disk.list(root).unwrap(), ["a"].map(PathBuf::from));
    }

    #[test]
    fn a_power_failure_leaves_the_old_files_or_the_new_ones() {
        let root = Path::new(ROOT);
        let mut outcomes = BTreeSet::new();
        for writes in 0..20 {
            // Each bit decides whether one of the changes that were not synced survives.
            for mut survivors in 0..256_u32 {
                let (host, disk) = sample::host();
                disk.replace(Path::new("a"), b"old").unwrap();
                disk.fail_after(Some(writes));
                let is_done = commit(&host, root, &changes(&["a", "b/c"]), || ()).is_ok();
                disk.restart(|| {
                    survivors = survivors.rotate_right(1);
                    survivors >> 31 == 1
                });

                recover(&host, root).unwrap();
                assert!(!is_half_written(&host, root), "after {writes} writes");
                outcomes.insert((is_done, contents(&host)));
            }
        }
        let expected = [(false, "new - new"), (false, "old - -"), (true, "new - new")];
        assert_eq!(outcomes, expected.map(|(is_done, contents)| (is_done, contents.to_owned())).into());
    }

    #[test]
    fn completing_an_interrupted_change_loses_no_edit() {
        let (host, disk) = sample::host();
        let root = Path::new(ROOT);
        disk.replace(Path::new("a"), b"old").unwrap();
        commit(&host, root, &changes(&["a", "b/c"]), || disk.fail_after(Some(1))).unwrap_err();
        disk.restart(|| true);
        assert!(is_half_written(&host, root));

        disk.replace(Path::new("a"), b"edit").unwrap();
        recover(&host, root).unwrap();
        assert_eq!(contents(&host), "new edit new");
    }
}
