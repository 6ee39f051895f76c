//! Changes many files with one commit point.
//!
//! The journal lists the files. Each new content is staged beside its file, and then the journal is renamed. The next
//! command deletes the staged files of a journal that has its first name, and moves those of a renamed one into place.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown,
};
use std::path::{Component, Path, PathBuf};
use std::sync::Mutex;
use std::{iter, thread};

use serde::{Deserialize, Serialize};
use zipnet_input::FILE_BYTES_MAX;
use zipnet_process::terminal;
use zipnet_transport::folder::sync;

use super::{Changes, Mode};
use crate::error::{CliError, Context as _, bail};
use crate::tool::progress::progress;
use crate::tool::signals;

const BEGUN: &str = ".zipnet-begun";
const COMMITTED: &str = ".zipnet-committed";
/// How the name of a staged file begins.
const STAGED: &str = ".zipnet-staged-";
/// For more files, syncing the whole file system once is faster.
const SINGLE_SYNCS_MAX: usize = 200;
/// Some file systems wait for the disk whenever they free a replaced file, and these waits can overlap.
const WORKERS_MAX: usize = 64;

#[derive(Serialize, Deserialize)]
struct Entry {
    path: PathBuf,
    is_deleted: bool,
    /// The checksum of the content that is replaced, which reveals an edit after an interruption.
    replaces: Option<u32>,
}

pub(super) fn commit(root: &Path, changes: &Changes, last: impl FnOnce()) -> Result<(), CliError> {
    let entry = |(path, change): (&PathBuf, &Option<_>)| Entry {
        path: path.clone(),
        is_deleted: change.is_none(),
        replaces: checksum(&root.join(path)),
    };
    let entries = Vec::from_iter(changes.iter().map(entry));
    let committed = stage(root, changes, &entries).and_then(|()| {
        // From here on, the process ignores these signals.
        drop(signals::termination());
        last();
        fs::rename(root.join(BEGUN), root.join(COMMITTED)).path_context("failed to write in", root)
    });
    committed.inspect_err(|_| drop(undo(root, &entries))).advice("nothing was changed")?;
    complete(root, &entries).advice("the change is committed, and the next command will complete it")
}

pub(super) fn recover(root: &Path) -> Result<(), CliError> {
    if root.join(COMMITTED).exists() {
        let entries = read(&root.join(COMMITTED))?;
        for entry in &entries {
            let (path, staged) = places(root, &entry.path);
            if staged.exists() && checksum(&path).is_some_and(|it| Some(it) != entry.replaces) {
                let copy = path.with_added_extension("edited");
                fs::copy(&path, &copy).path_context("failed to write", &copy)?;
                terminal::to_stderr(&format!(
                    "warning: an interrupted change replaces an edit, which is kept in {}",
                    copy.display()
                ));
            }
        }
        complete(root, &entries)?;
        terminal::to_stderr(
            "note: an interrupted change has been completed. Its nodes may still need an update",
        );
    } else if root.join(BEGUN).exists() {
        // Nothing is staged before the journal is whole.
        undo(root, &read(&root.join(BEGUN)).unwrap_or_default())?;
    }
    Ok(())
}

/// Whether a change to the files of this folder is in progress, or was interrupted.
pub(crate) fn is_half_written(folder: &Path) -> bool {
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().as_encoded_bytes().starts_with(STAGED.as_bytes()))
}

fn read(journal: &Path) -> Result<Vec<Entry>, CliError> {
    let bytes = zipnet_input::bytes(journal, FILE_BYTES_MAX).path_context("failed to read", journal)?;
    let entries: Vec<Entry> = serde_json::from_slice(&bytes).path_context("failed to read", journal)?;
    if entries.iter().flat_map(|it| it.path.components()).any(|it| !matches!(it, Component::Normal(_))) {
        bail!("{} names a file outside its folder", journal.display());
    }
    Ok(entries)
}

fn checksum(path: &Path) -> Option<u32> {
    zipnet_input::bytes(path, FILE_BYTES_MAX).ok().map(|content| crc32fast::hash(&content))
}

/// A file and its staged content. A symbolic link is kept, and its target is replaced.
fn places(root: &Path, path: &Path) -> (PathBuf, PathBuf) {
    let path = root.join(path);
    let path = if path.is_symlink() { fs::canonicalize(&path).unwrap_or(path) } else { path };
    let staged = path.with_file_name(format!("{STAGED}{}", path.file_name().unwrap_or_default().display()));
    (path, staged)
}

fn stage(root: &Path, changes: &Changes, entries: &[Entry]) -> Result<(), CliError> {
    let (journal, listed) = (root.join(BEGUN), serde_json::to_vec(entries)?);
    create(&journal, &listed, Mode::Secret)
        .and_then(|it| it.sync_all())
        .path_context("failed to write in", root)?;
    for (path, change) in progress("writing files", changes.iter()) {
        let Some((content, mode)) = change else { continue };
        let (path, staged) = places(root, path);
        let write = || -> io::Result<()> {
            let file = create(&staged, content, *mode)?;
            match fs::metadata(&path) {
                Ok(earlier) if earlier.is_dir() => return Err(ErrorKind::IsADirectory.into()),
                Ok(earlier) => {
                    // Only root can give a file away.
                    drop(fchown(&file, Some(earlier.uid()), Some(earlier.gid())));
                    file.set_permissions(earlier.permissions())?;
                }
                Err(_) if *mode == Mode::Service => {
                    file.set_permissions(Permissions::from_mode(*mode as u32))?
                }
                Err(_) => {}
            }
            if entries.len() <= SINGLE_SYNCS_MAX { file.sync_all() } else { Ok(()) }
        };
        write().path_context("failed to write", &path)?;
    }
    sync_folders(root, entries)
}

fn create(path: &Path, content: &[u8], mode: Mode) -> io::Result<File> {
    let missing =
        path.ancestors().skip(1).take_while(|folder| !folder.as_os_str().is_empty() && !folder.exists());
    for folder in Vec::from_iter(missing).into_iter().rev() {
        DirBuilder::new().mode(0o700).create(folder)?;
        if mode == Mode::Service {
            fs::set_permissions(folder, Permissions::from_mode(0o755))?;
        }
    }
    // Several links may lead to one file.
    unless_missing(fs::remove_file(path))?;
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode as u32).open(path)?;
    file.write_all(content).map(|()| file)
}

fn complete(root: &Path, entries: &[Entry]) -> Result<(), CliError> {
    sync_folders(root, &[])?;
    let queue = Mutex::new(progress("replacing files", entries.iter()));
    let replace = |entry: &Entry| {
        let (path, staged) = places(root, &entry.path);
        let done = if entry.is_deleted {
            fs::remove_file(root.join(&entry.path))
        } else {
            fs::rename(staged, &path)
        };
        unless_missing(done).path_context("failed to write", &path)
    };
    let work = || iter::from_fn(|| queue.lock().expect("no worker panics").next()).try_for_each(replace);
    thread::scope(|scope| {
        let spawn = |_| thread::Builder::new().spawn_scoped(scope, work).ok();
        let workers = Vec::from_iter((0..WORKERS_MAX.min(entries.len() / SINGLE_SYNCS_MAX)).map_while(spawn));
        workers.into_iter().fold(work(), |result, it| result.and(it.join().expect("no worker panics")))
    })?;
    sync_folders(root, entries)?;
    fs::remove_file(root.join(COMMITTED)).path_context("failed to write in", root)
}

fn undo(root: &Path, entries: &[Entry]) -> Result<(), CliError> {
    for entry in entries {
        let (_, staged) = places(root, &entry.path);
        if staged.exists() {
            fs::remove_file(&staged).path_context("failed to delete", &staged)?;
        }
        // This deletes only empty folders.
        let folders = entry.path.ancestors().skip(1).filter(|folder| !folder.as_os_str().is_empty());
        folders.for_each(|folder| drop(fs::remove_dir(root.join(folder))));
    }
    unless_missing(fs::remove_file(root.join(BEGUN))).path_context("failed to write in", root)
}

fn sync_folders(root: &Path, entries: &[Entry]) -> Result<(), CliError> {
    let sync_each = || -> io::Result<()> {
        if entries.len() > SINGLE_SYNCS_MAX {
            #[cfg(target_os = "linux")]
            rustix::fs::syncfs(File::open(root)?)?;
            #[cfg(not(target_os = "linux"))]
            rustix::fs::sync();
            return Ok(());
        }
        let folders = entries.iter().flat_map(|entry| entry.path.ancestors().skip(1)).chain([Path::new("")]);
        let mut folders = BTreeSet::from_iter(folders).into_iter();
        folders.try_for_each(|folder| unless_missing(sync(&root.join(folder))))
    };
    sync_each().path_context("failed to sync", root)
}

fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|reason| if reason.kind() == ErrorKind::NotFound { Ok(()) } else { Err(reason) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(paths: &[&str]) -> Changes {
        paths.iter().map(|path| (path.into(), Some((b"new".to_vec(), Mode::Public)))).collect()
    }

    fn contents(root: &Path) -> String {
        let text = |name| fs::read_to_string(root.join(name)).unwrap_or_else(|_| "-".to_owned());
        format!("{} in {}", ["a", "a.edited", "b/c"].map(text).join(" "), fs::read_dir(root).unwrap().count())
    }

    #[test]
    fn a_failed_commit_leaves_the_folder_as_it_was() {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path();
        fs::write(root.join("a"), "old").unwrap();
        let failed = commit(root, &changes(&["0/new", "a", "a/below-a-file"]), || unreachable!());
        assert!(failed.unwrap_err().to_string().ends_with("nothing was changed"));
        assert_eq!(contents(root), "old - - in 1");
    }

    #[test]
    fn an_interrupted_change_is_undone_or_completed_and_loses_no_edit() {
        for (journal, meanwhile, expected) in [
            (BEGUN, "old", "old - - in 1"),
            (COMMITTED, "old", "new - new in 2"),
            (COMMITTED, "edit", "new edit new in 3"),
        ] {
            let scratch = tempfile::tempdir().unwrap();
            let (root, paths) = (scratch.path(), ["a", "b/c"]);
            fs::write(root.join("a"), "old").unwrap();
            let entries = paths.map(|it| Entry {
                path: it.into(),
                is_deleted: false,
                replaces: checksum(&root.join(it)),
            });
            stage(root, &changes(&paths), &entries).unwrap();
            assert!(is_half_written(root));
            fs::rename(root.join(BEGUN), root.join(journal)).unwrap();
            fs::write(root.join("a"), meanwhile).unwrap();
            recover(root).unwrap();
            assert_eq!(contents(root), expected);
        }
    }
}
