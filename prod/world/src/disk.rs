//! Adds databases to a node's state folder. They are created atomically, and a node sets them aside rather than
//! deleting them.

use std::cmp::Reverse;
use std::fs;
use std::io;
use std::ops::Deref;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use redb::backends::FileBackend;
use zipnet_node::node::DATABASES;
use zipnet_node::world::Disk;
use zipnet_transport::archive::{HISTORY, INDEX};
use zipnet_transport::folder::{FolderError, LEGACY_IDS, LOCK, OWN, PORT, StateFolder, UNFINISHED, sync};

use crate::counted::Counted;

/// The folder that keeps the databases of state format 1 after a migration.
pub const KEPT: &str = "format-1";
/// Folders of this prefix hold state that was set aside.
const ASIDE: &str = "set-aside-";

/// A [`StateFolder`] that also holds databases. Clones share the lock.
#[derive(Clone, Debug)]
pub struct Folder(StateFolder);

impl Deref for Folder {
    type Target = StateFolder;

    fn deref(&self) -> &StateFolder {
        &self.0
    }
}

/// The files that a node creates besides its databases, in removal order. After an interrupted removal, the remaining
/// files still identify the folder's owner.
const FILES: [&str; 14] = [
    zipnet_link::state_files::remembered::FILE,
    zipnet_link::state_files::succession::FILE,
    zipnet_node::server::founding::FILE,
    zipnet_link::connection::admit::edition::FILE,
    zipnet_node::server::kept::FILE,
    zipnet_node::server::newcomers::FILE,
    zipnet_link::config::descriptor::STATEMENTS_FILE,
    LEGACY_IDS,
    PORT,
    "refused-clients",
    "admin.sock",
    zipnet_transport::shared_reading::SOCKET.0,
    OWN,
    LOCK,
];

/// The entries of a state folder, classified by whether a node created them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// The relative paths that a node created. Files come before the folders that contain them.
    pub known: Vec<PathBuf>,
    /// All other entries.
    pub foreign: Vec<PathBuf>,
    /// Whether the folder has a file that only a node creates: a database, or the file with its address.
    is_of_a_node: bool,
}

impl Content {
    /// Lists and classifies the entries of a folder.
    ///
    /// # Errors
    /// If the file system reports an error.
    pub fn of(folder: &Path) -> io::Result<Self> {
        let mut content = Self::default();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let (name, kind) = (entry.file_name(), entry.file_type()?);
            let name = PathBuf::from(name);
            let text = name.to_string_lossy().into_owned();
            if kind.is_dir() && (text.starts_with(ASIDE) || text.starts_with(KEPT)) {
                let mut inside = Vec::new();
                for entry in fs::read_dir(entry.path())? {
                    inside.push(name.join(entry?.file_name()));
                }
                let a_nodes = |path: &&PathBuf| {
                    DATABASES.iter().any(|name| path.ends_with(name))
                        || path.ends_with(zipnet_node::server::founding::FILE)
                };
                let (known, foreign): (Vec<_>, Vec<_>) = inside.iter().partition(a_nodes);
                content.is_of_a_node |= !known.is_empty();
                content.known.extend(known.into_iter().cloned());
                let whole = foreign.is_empty();
                content.foreign.extend(foreign.into_iter().cloned());
                content.known.extend(whole.then_some(name));
                continue;
            }
            if kind.is_dir() && text == HISTORY && entry.path().join(INDEX).exists() {
                content.add_history(folder, name)?;
                continue;
            }
            let finished = text.strip_suffix(UNFINISHED).unwrap_or(&text);
            let database = DATABASES.contains(&finished);
            let is_known = database || FILES.contains(&finished) || text.ends_with(UNFINISHED);
            if kind.is_dir() || kind.is_symlink() || !is_known {
                content.foreign.push(name);
                continue;
            }
            content.is_of_a_node |= database
                || finished == OWN
                    && fs::read_to_string(entry.path())
                        .is_ok_and(|note| zipnet_link::state_files::remembered::entry(&note).is_some());
            content.known.push(name);
        }
        let rank = |path: &PathBuf| FILES.iter().position(|file| path.as_os_str() == *file);
        content.known.sort_by_key(|path| (rank(path), Reverse(path.components().count()), path.clone()));
        content.foreign.sort();
        Ok(content)
    }

    /// Adds a folder of an aggregator's archive with everything in it.
    fn add_history(&mut self, root: &Path, folder: PathBuf) -> io::Result<()> {
        for entry in fs::read_dir(root.join(&folder))? {
            let entry = entry?;
            let path = folder.join(entry.file_name());
            if entry.file_type()?.is_dir() { self.add_history(root, path)? } else { self.known.push(path) }
        }
        self.known.push(folder);
        Ok(())
    }

    /// Whether this is the state folder of a node.
    #[must_use]
    pub fn is_state(&self) -> bool {
        self.is_of_a_node && self.known.iter().any(|path| path.as_os_str() == LOCK)
    }
}

impl Folder {
    /// Removes the files that a node created, and then the folder if it is empty. Returns what is left.
    ///
    /// # Errors
    /// If the file system reports an error.
    pub fn wipe(self) -> io::Result<Content> {
        let path = self.path().to_owned();
        for known in Content::of(&path)?.known {
            let known = path.join(known);
            if fs::symlink_metadata(&known)?.is_dir() {
                fs::remove_dir(&known)?;
            } else {
                fs::remove_file(&known)?;
            }
        }
        let left = Content::of(&path)?;
        if left == Content::default() {
            // A mount point, or a folder whose parent belongs to another user, cannot be removed. Emptying it is
            // enough.
            drop(fs::remove_dir(&path));
        }
        Ok(left)
    }

    /// [`StateFolder::open`], after [`Folder::check_links`].
    pub fn open(path: &Path) -> Result<Self, FolderError> {
        Self::check_links(path)?;
        StateFolder::open(path).map(Self)
    }

    /// Refuses a folder in which a node would write through a symbolic link. Small files are replaced rather than written
    /// into, so they may be links.
    ///
    /// # Errors
    /// Names the link.
    pub fn check_links(path: &Path) -> Result<(), FolderError> {
        let is_written = |name: &str| {
            name == LOCK || DATABASES.contains(&name) || name.starts_with(ASIDE) || name.starts_with(KEPT)
        };
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if is_written(&name) && entry.file_type().is_ok_and(|kind| kind.is_symlink()) {
                let reason = format!(
                    "{name} is a symbolic link, and a node does not write through links: put the file \
                     itself there"
                );
                return Err(FolderError::Unusable {
                    path: path.to_owned(),
                    reason: io::Error::new(io::ErrorKind::InvalidInput, reason),
                });
            }
        }
        Ok(())
    }

    /// See [`StateFolder::check_free`].
    pub fn check_free(path: &Path) -> Result<(), FolderError> {
        StateFolder::check_free(path)
    }

    /// See [`StateFolder::is_in_place`].
    #[must_use]
    pub fn is_in_place(&self) -> bool {
        self.0.is_in_place()
    }

    /// See [`StateFolder::path`].
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// See [`StateFolder::write`].
    pub fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.0.write(name, text)
    }

    /// See [`StateFolder::read`].
    pub fn read(&self, name: &str) -> io::Result<Option<String>> {
        self.0.read(name)
    }
}

impl Disk for Folder {
    type Backend = FileBackend;

    fn open(&self, name: &str) -> io::Result<FileBackend> {
        if !self.exists(name)? {
            // A power failure while redb makes its first pages would leave a file that it cannot read.
            self.0.replace(name, |file| {
                let backend = FileBackend::new(file);
                redb::Builder::new().create_with_backend(backend).map(drop).map_err(io::Error::other)
            })?;
        }
        Ok(FileBackend::new(self.0.open_file(name)?))
    }

    fn open_counted(&self, name: &str) -> io::Result<impl redb::StorageBackend> {
        Disk::open(self, name).map(Counted)
    }

    fn exists(&self, name: &str) -> io::Result<bool> {
        self.path().join(name).try_exists()
    }

    fn set_aside(&self, names: &[&str]) -> io::Result<()> {
        let seconds = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
        let mut aside = self.path().join(format!("{ASIDE}{seconds}"));
        let mut number = 1;
        while aside.try_exists()? {
            number += 1;
            aside = self.path().join(format!("{ASIDE}{seconds}-{number}"));
        }
        let mut exist = Vec::new();
        for name in names {
            if self.exists(name)? {
                exist.push(name);
            }
        }
        if exist.is_empty() {
            return Ok(());
        }
        fs::DirBuilder::new().mode(0o700).create(&aside)?;
        for name in exist {
            fs::rename(self.path().join(name), aside.join(name))?;
            // Each rename is synced before the next, so that a power failure cannot reorder them.
            sync(&aside)?;
            sync(self.path())?;
        }
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (self.path().join(from), self.path().join(to));
        let [source, target] = [&from, &to].map(|file| file.parent().unwrap_or(self.path()));
        fs::DirBuilder::new().recursive(true).mode(0o700).create(target)?;
        fs::rename(&from, &to)?;
        sync(target)?;
        sync(source)?;
        if source != self.path() {
            // It fails as long as the subfolder has more files.
            drop(fs::remove_dir(source));
        }
        Ok(())
    }

    fn read(&self, name: &str) -> io::Result<Option<String>> {
        Self::read(self, name)
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        Self::write(self, name, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_held_by_one_at_a_time_and_is_private() {
        use std::os::unix::fs::PermissionsExt;
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("deep/state");
        let folder = Folder::open(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o700);
        let refused = Folder::open(&path).expect_err("it is held").to_string();
        assert!(refused.contains("another process holds it"), "{refused}");
        drop(folder);
        Folder::open(&path).unwrap();
    }

    #[test]
    fn the_target_of_a_dangling_link_is_created() {
        let scratch = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("private/state", scratch.path().join("link")).unwrap();
        Folder::open(&scratch.path().join("link")).unwrap();
        assert!(scratch.path().join("private/state/lock").is_file());
    }

    #[test]
    fn a_folder_that_can_not_be_written_says_so() {
        let refused = Folder::open(Path::new("/proc/zipnet")).expect_err("not there").to_string();
        assert!(refused.starts_with("use the state folder /proc/zipnet: "), "{refused}");
        assert!(refused.ends_with("or set another ZIPNET_STATE_DIR"), "{refused}");
    }

    #[test]
    fn a_database_appears_whole() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = Folder::open(scratch.path()).unwrap();
        assert!(!folder.exists("log.redb").unwrap());
        let backend = folder.open("log.redb").unwrap();
        assert!(folder.exists("log.redb").unwrap());
        let database = redb::Builder::new().create_with_backend(backend).unwrap();
        drop(database);
        folder.open("log.redb").unwrap();
        let names: Vec<_> =
            fs::read_dir(scratch.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert!(!names.iter().any(|name| name.to_string_lossy().contains(UNFINISHED)), "{names:?}");
    }

    #[test]
    fn what_a_crash_left_unfinished_is_made_anew() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = Folder::open(scratch.path()).unwrap();
        fs::write(scratch.path().join("log.redb.unfinished"), b"half a page").unwrap();
        let backend = folder.open("log.redb").unwrap();
        redb::Builder::new().create_with_backend(backend).unwrap();
    }

    #[test]
    fn nothing_is_written_through_a_link() {
        let scratch = tempfile::tempdir().unwrap();
        let (path, outside) = (scratch.path().join("state"), scratch.path().join("outside"));
        fs::write(&outside, "untouched").unwrap();
        let link = |name: &str| std::os::unix::fs::symlink(&outside, path.join(name)).unwrap();
        let folder = Folder::open(&path).unwrap();
        ["address", "address.unfinished", "node.redb.unfinished", "log.redb"].into_iter().for_each(link);
        fs::hard_link(&outside, path.join("port.unfinished")).unwrap();
        folder.write(OWN, "mine").unwrap();
        folder.write(PORT, "mine").unwrap();
        folder.open("node.redb").unwrap();
        assert!(folder.open("log.redb").is_err());
        drop(folder);
        for name in ["log.redb", LOCK, "set-aside-1", KEPT] {
            fs::remove_dir_all(&path).and_then(|()| fs::create_dir(&path)).unwrap();
            link(name);
            let refused = Folder::open(&path).unwrap_err().to_string();
            assert!(refused.contains(&format!("{name} is a symbolic link")), "{refused}");
        }
        assert_eq!(fs::read_to_string(&outside).unwrap(), "untouched");
    }

    #[test]
    fn what_is_set_aside_is_kept() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = Folder::open(scratch.path()).unwrap();
        for _ in 0..2 {
            drop(folder.open("log.redb").unwrap());
            folder.write("port", "4000").unwrap();
            folder.set_aside(&["log.redb"]).unwrap();
            assert!(!folder.exists("log.redb").unwrap());
        }
        assert_eq!(folder.read("port").unwrap().as_deref(), Some("4000"));
        assert_eq!(folder.read("nothing").unwrap(), None);
        let aside = fs::read_dir(scratch.path()).unwrap().filter_map(Result::ok);
        let aside = aside.filter(|entry| entry.file_name().to_string_lossy().starts_with(ASIDE));
        assert_eq!(aside.filter(|entry| entry.path().join("log.redb").exists()).count(), 2);
    }

    #[test]
    fn only_what_a_node_made_is_removed() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("state");
        let folder = Folder::open(&path).unwrap();
        assert!(!Content::of(&path).unwrap().is_state(), "anybody may have a file called lock");
        folder.write("address", "somewhere\n").unwrap();
        assert!(!Content::of(&path).unwrap().is_state(), "or one called address");
        folder.open("log.redb").unwrap();
        assert!(Content::of(&path).unwrap().is_state());
        folder.set_aside(&["log.redb"]).unwrap();
        folder.open("log.redb").unwrap();
        fs::write(path.join("thesis.txt"), "mine").unwrap();
        fs::write(path.join("cache.redb"), "mine").unwrap();
        fs::create_dir(path.join("photos")).unwrap();
        let outside = scratch.path().join("outside");
        fs::write(&outside, "mine").unwrap();
        std::os::unix::fs::symlink(&outside, path.join("port")).unwrap();
        let left = folder.wipe().unwrap();
        assert!(left.known.is_empty(), "{left:?}");
        assert_eq!(left.foreign, ["cache.redb", "photos", "port", "thesis.txt"].map(PathBuf::from));
        assert!(outside.exists() && path.join("thesis.txt").exists());
        fs::remove_dir_all(&path).unwrap();

        let folder = Folder::open(&path).unwrap();
        folder.open("log.redb").unwrap();
        folder.set_aside(&["log.redb"]).unwrap();
        assert!(Content::of(&path).unwrap().is_state(), "what was set aside is a node's");
        assert_eq!(folder.wipe().unwrap(), Content::default());
        assert!(!path.exists());

        // Like a mount point, a path that ends with a dot cannot be removed.
        fs::create_dir(&path).unwrap();
        let folder = Folder::open(&path.join(".")).unwrap();
        folder.open("log.redb").unwrap();
        assert_eq!((folder.wipe().unwrap(), path.exists()), (Content::default(), true));
    }
}
