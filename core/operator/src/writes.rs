//! The files below a folder, with changes that are held in memory until they are written all or not at all.

mod journal;

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

pub(crate) use self::journal::{awaits_completion, is_half_written};
use crate::error::{CliError, bail};
use crate::system::{Host, Mode};

/// By path: the new content, or `None` to delete the file.
type Changes = BTreeMap<PathBuf, Option<(Vec<u8>, Mode)>>;

/// Paths are relative to the root.
#[derive(Debug)]
pub struct Files {
    host: Host,
    root: PathBuf,
    changed: Changes,
    /// The checksum of each file when it was first read, or `None` if it did not exist.
    first_read: RefCell<BTreeMap<PathBuf, Option<u32>>>,
    _lock: Option<Box<dyn Any>>,
}

impl Files {
    /// A folder that is only read, or that no other command knows yet.
    pub(crate) fn new(host: &Host, root: &Path) -> Self {
        Self {
            host: host.clone(),
            root: root.to_owned(),
            changed: BTreeMap::new(),
            first_read: RefCell::default(),
            _lock: None,
        }
    }

    /// Locks a folder against other commands, and completes or undoes an interrupted change.
    pub fn lock(host: &Host, root: &Path) -> Result<Self, CliError> {
        let lock = host.disk().lock(root)?;
        journal::recover(host, root)?;
        Ok(Self { _lock: Some(lock), ..Self::new(host, root) })
    }

    pub(crate) const fn host(&self) -> &Host {
        &self.host
    }

    pub(crate) fn is_folder(&self, path: &Path) -> bool {
        self.host.is_folder(&self.root.join(path))
    }

    pub(crate) fn exists(&self, path: impl AsRef<Path>) -> bool {
        self.changed
            .get(path.as_ref())
            .map_or_else(|| self.host.exists(&self.root.join(path)), Option::is_some)
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// A file's content after the changes so far, or `None` if it does not exist.
    pub(crate) fn read(&self, path: &Path) -> Result<Option<Vec<u8>>, CliError> {
        if let Some(change) = self.changed.get(path) {
            return Ok(change.as_ref().map(|(content, _)| content.clone()));
        }
        let content = self.read_from_disk(path)?;
        self.first_read
            .borrow_mut()
            .entry(path.to_owned())
            .or_insert_with(|| content.as_deref().map(crc32fast::hash));
        Ok(content)
    }

    fn read_from_disk(&self, path: &Path) -> Result<Option<Vec<u8>>, CliError> {
        match self.host.disk().read(&self.root.join(path)) {
            Err(reason) if reason.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|reason| self.unreadable(path, reason)),
        }
    }

    /// Like [`Self::read`], for UTF-8.
    pub(crate) fn text(&self, path: &Path) -> Result<Option<String>, CliError> {
        self.read(path)?
            .map(|bytes| zipnet_facts::text::decode(&bytes).map(String::from))
            .transpose()
            .map_err(|reason| self.unreadable(path, reason))
    }

    pub(crate) fn unreadable(&self, path: &Path, reason: impl Into<CliError>) -> CliError {
        reason.into().context(format!("failed to read {}", self.root.join(path).display()))
    }

    /// The names in a folder on the disk, sorted, without hidden ones. A missing folder has none.
    pub(crate) fn names(&self, folder: &Path) -> Result<Vec<PathBuf>, CliError> {
        let mut names = match self.host.disk().list(&self.root.join(folder)) {
            Err(reason) if reason.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            listed => listed.map_err(|reason| self.unreadable(folder, reason))?,
        };
        names.retain(|name| !name.as_os_str().as_encoded_bytes().starts_with(b"."));
        names.sort();
        Ok(names)
    }

    /// The content of a file, or of each file in a folder, with the path that it has in a copy at `to`. Links are followed.
    pub(crate) fn copies(&self, from: &Path, to: &Path) -> Result<Vec<(PathBuf, Vec<u8>)>, CliError> {
        if !self.is_folder(from) {
            let content =
                self.read(from)?.ok_or_else(|| format!("{} is missing", self.root.join(from).display()))?;
            return Ok(vec![(to.to_owned(), content)]);
        }
        let copies = self.names(from)?.into_iter().map(|name| self.copies(&from.join(&name), &to.join(name)));
        Ok(copies.collect::<Result<Vec<_>, _>>()?.concat())
    }

    pub(crate) fn write(&mut self, path: impl Into<PathBuf>, content: impl Into<Vec<u8>>, mode: Mode) {
        self.changed.insert(path.into(), Some((content.into(), mode)));
    }

    /// Writes a file unless it has this content, and returns whether it did.
    pub(crate) fn update(&mut self, path: impl AsRef<Path>, content: impl AsRef<[u8]>, mode: Mode) -> bool {
        let (path, content) = (path.as_ref(), content.as_ref());
        let differs = !self.read(path).is_ok_and(|old| old.as_deref() == Some(content));
        if differs {
            self.write(path, content, mode);
        }
        differs
    }

    pub(crate) fn delete(&mut self, path: impl Into<PathBuf>) {
        self.changed.insert(path.into(), None);
    }

    /// The new content of this file, or of the files in this folder, each with the rest of its path.
    pub(crate) fn written_below(&self, path: &Path) -> impl Iterator<Item = (&Path, &[u8])> {
        self.changed
            .iter()
            .filter_map(move |(file, it)| Some((file.strip_prefix(path).ok()?, &*it.as_ref()?.0)))
    }

    pub(crate) fn discard(&mut self) {
        self.changed.clear();
    }

    /// Writes the changes. `last` runs just before the commit point, when every new file is on the disk.
    pub(crate) fn commit(&mut self, last: impl FnOnce()) -> Result<(), CliError> {
        if self.changed.is_empty() {
            return Ok(());
        }
        let changes = std::mem::take(&mut self.changed);
        changes.keys().try_for_each(|path| self.check_unedited(path))?;
        self.first_read.get_mut().retain(|path, _| !changes.contains_key(path));
        journal::commit(&self.host, &self.root, &changes, last)
    }

    /// The lock keeps out other commands, but no editor.
    fn check_unedited(&self, path: &Path) -> Result<(), CliError> {
        let Some(&checksum) = self.first_read.borrow().get(path) else { return Ok(()) };
        if self.read_from_disk(path)?.as_deref().map(crc32fast::hash) != checksum {
            bail!(
                "nothing was changed, because {} was edited while this command ran. Run it again",
                self.root.join(path).display()
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::sample;

    #[test]
    fn a_file_that_has_changed_since_it_was_read_is_not_replaced() {
        for (before, meanwhile) in [(Some("old"), Some("edit")), (None, Some("edit")), (Some("old"), None)] {
            let (host, _) = sample::host();
            let path = Path::new("file");
            let set = |content: Option<&str>| match content {
                Some(content) => host.disk().replace(path, content.as_bytes()).unwrap(),
                None => drop(host.disk().remove(path)),
            };
            set(before);
            let mut files = Files::lock(&host, Path::new(".")).unwrap();
            files.read(path).unwrap();

            set(meanwhile);
            files.update(path, "new", Mode::Public);
            files.write("other", "new", Mode::Public);

            assert!(files.commit(|| {}).unwrap_err().to_string().contains("was edited"));
            assert_eq!(host.text(path).ok().as_deref(), meanwhile);
            assert!(!host.exists(Path::new("other")));
        }
    }
}
