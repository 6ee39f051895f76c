//! The files of this machine.

use std::any::Any;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown,
};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{iter, thread};

use zipnet_input::FILE_BYTES_MAX;
use zipnet_operator::error::{CliError, Context as _};
use zipnet_operator::system::{Disk, Entry, Mode, Move, unless_missing};
use zipnet_transport::file_lock::FileLock;
use zipnet_transport::folder;

use crate::files;

/// For more files and folders, syncing the whole file system once is faster.
const SINGLE_SYNCS_MAX: usize = 400;
/// Some file systems wait for the disk whenever they free a replaced file, and these waits can overlap.
const WORKERS_MAX: usize = 64;
const MOVES_PER_WORKER: usize = 64;

pub(super) struct FileSystem;

impl Disk for FileSystem {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        zipnet_input::bytes(path, FILE_BYTES_MAX)
    }

    fn entry(&self, path: &Path) -> io::Result<Entry> {
        Ok(match fs::metadata(path)? {
            found if found.is_file() => Entry::File { len: found.len() },
            found if found.is_dir() => Entry::Folder,
            _ => Entry::Special,
        })
    }

    fn resolve(&self, path: &Path) -> PathBuf {
        let target = path.is_symlink().then(|| fs::canonicalize(path).ok());
        target.flatten().unwrap_or_else(|| path.to_owned())
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name().into())).collect()
    }

    fn create_folder(&self, folder: &Path, mode: Mode) -> io::Result<()> {
        DirBuilder::new().mode(0o700).create(folder)?;
        if mode == Mode::Service {
            fs::set_permissions(folder, Permissions::from_mode(0o755))?;
        }
        Ok(())
    }

    fn create(&self, path: &Path, content: &[u8], mode: Mode, replacing: Option<&Path>) -> io::Result<()> {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(mode as u32).open(path)?;
        // The write error is the one to report.
        file.write_all(content).inspect_err(|_| drop(fs::remove_file(path)))?;
        match replacing.map(fs::metadata) {
            Some(Ok(earlier)) => {
                // Only root can give a file away.
                drop(fchown(&file, Some(earlier.uid()), Some(earlier.gid())));
                file.set_permissions(earlier.permissions())
            }
            _ if mode == Mode::Service => file.set_permissions(Permissions::from_mode(mode as u32)),
            _ => Ok(()),
        }
    }

    fn replace(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        files::replace(path, content)
    }

    fn rename_all(&self, moves: &[Move]) -> Result<(), CliError> {
        let queue = Mutex::new(moves.iter());
        let rename = |Move { from, to }: &Move| {
            unless_missing(fs::rename(from, to)).path_context("failed to write", to)
        };
        let work = || iter::from_fn(|| queue.lock().expect("no worker panics").next()).try_for_each(rename);
        thread::scope(|scope| {
            let spawn = |_| thread::Builder::new().spawn_scoped(scope, work).ok();
            let workers =
                Vec::from_iter((0..WORKERS_MAX.min(moves.len() / MOVES_PER_WORKER)).map_while(spawn));
            workers.into_iter().fold(work(), |result, it| result.and(it.join().expect("no worker panics")))
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_folder(&self, folder: &Path) -> io::Result<()> {
        fs::remove_dir(folder)
    }

    fn sync(&self, root: &Path, paths: &[PathBuf]) -> io::Result<()> {
        if paths.len() > SINGLE_SYNCS_MAX {
            #[cfg(target_os = "linux")]
            rustix::fs::syncfs(File::open(root)?)?;
            #[cfg(not(target_os = "linux"))]
            rustix::fs::sync();
            return Ok(());
        }
        paths.iter().try_for_each(|path| unless_missing(folder::sync(&root.join(path))))
    }

    fn lock(&self, folder: &Path) -> Result<Box<dyn Any>, CliError> {
        let opened = File::open(folder).path_context("failed to open", folder)?;
        let lock = FileLock::exclusive(opened).with_context(|| {
            format!("failed to lock {}, which another command may be changing", folder.display())
        })?;
        Ok(Box::new(lock))
    }

    fn await_lock(&self, folder: &Path) -> io::Result<Box<dyn Any>> {
        let opened = File::open(folder)?;
        opened.lock()?;
        Ok(Box::new(opened))
    }

    fn make_public(&self, path: &Path) -> io::Result<()> {
        fs::set_permissions(path, Permissions::from_mode(if path.is_dir() { 0o755 } else { 0o644 }))
    }
}
