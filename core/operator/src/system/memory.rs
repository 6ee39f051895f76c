//! A disk in memory, which can lose its power between two writes.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use super::{Disk, Entry, Mode, Move};
use crate::error::{CliError, Context as _};

/// It has neither links nor permissions, and one command at a time.
#[derive(Debug)]
pub struct MemoryDisk {
    /// Where relative paths start.
    home: PathBuf,
    state: RefCell<State>,
}

#[derive(Debug, Default)]
struct State {
    present: Tree,
    /// What is left after any power failure.
    durable: Tree,
    /// The changes between the two, in their order.
    unsynced: Vec<Change>,
    /// How many more changes it takes before the power fails.
    writes_left: Option<u32>,
    has_failed: bool,
}

/// By absolute path: a file, or `None` for a folder.
type Tree = BTreeMap<PathBuf, Option<Rc<File>>>;

#[derive(Debug)]
struct File {
    content: Vec<u8>,
    is_synced: Cell<bool>,
}

/// An atomic change of one folder.
#[derive(Debug)]
struct Change {
    removed: Option<PathBuf>,
    added: Option<(PathBuf, Option<Rc<File>>)>,
}

impl Change {
    fn folder(&self) -> Option<&Path> {
        self.added.as_ref().map(|(path, _)| path).or(self.removed.as_ref())?.parent()
    }

    fn apply(&self, tree: &mut Tree) {
        if let Some(path) = &self.removed {
            tree.remove(path);
        }
        tree.extend(self.added.clone());
    }
}

impl State {
    fn count_write(&mut self) -> io::Result<()> {
        self.has_failed |= self.writes_left == Some(0);
        if self.has_failed {
            return Err(io::Error::other("the power has failed"));
        }
        self.writes_left = self.writes_left.map(|left| left - 1);
        Ok(())
    }

    fn change(&mut self, change: Change) -> io::Result<()> {
        if change.folder().is_some_and(|folder| !matches!(self.present.get(folder), Some(None))) {
            return Err(ErrorKind::NotFound.into());
        }
        self.count_write()?;
        change.apply(&mut self.present);
        self.unsynced.push(change);
        Ok(())
    }

    fn sync(&mut self, path: &Path) {
        if let Some(Some(file)) = self.present.get(path) {
            file.is_synced.set(true);
        }
        for change in self.unsynced.extract_if(.., |change| change.folder() == Some(path)) {
            change.apply(&mut self.durable);
        }
    }

    fn file(&self, path: &Path) -> io::Result<Rc<File>> {
        self.present
            .get(path)
            .ok_or(ErrorKind::NotFound)?
            .clone()
            .ok_or_else(|| ErrorKind::IsADirectory.into())
    }
}

impl MemoryDisk {
    /// An empty disk, apart from these folders. Relative paths start at `home`.
    #[must_use]
    pub fn new(home: &Path, others: &[&Path]) -> Self {
        let folders = [home].into_iter().chain(others.iter().copied()).flat_map(Path::ancestors);
        let present = Tree::from_iter(folders.map(|folder| (folder.to_owned(), None)));
        let state = State { durable: present.clone(), present, ..State::default() };
        Self { home: home.to_owned(), state: RefCell::new(state) }
    }

    /// Lets the power fail after this many more writes, or never. Every later one is an error.
    pub fn fail_after(&self, writes: Option<u32>) {
        self.state.borrow_mut().writes_left = writes;
    }

    /// Whether a write has met that failure.
    pub fn has_failed(&self) -> bool {
        self.state.borrow().has_failed
    }

    /// Starts again after a power failure. `survives` decides about each change and content that was not synced.
    pub fn restart(&self, mut survives: impl FnMut() -> bool) {
        let State { mut durable, unsynced, .. } = self.state.take();
        for change in unsynced {
            if survives() {
                change.apply(&mut durable);
            }
        }

        let mut present = Tree::new();
        for (path, file) in durable {
            if path.parent().is_some_and(|folder| !present.contains_key(folder)) {
                continue;
            }
            let content =
                file.map(
                    |file| {
                        if file.is_synced.get() || survives() { file.content.clone() } else { Vec::new() }
                    },
                );
            present
                .insert(path, content.map(|content| Rc::new(File { content, is_synced: Cell::new(true) })));
        }
        self.state.replace(State { durable: present.clone(), present, ..State::default() });
    }

    /// Writes a file and the folders above it, as another program does: durably, and whatever happens to the power.
    pub fn put(&self, path: &Path, content: &[u8]) {
        let file = Rc::new(File { content: content.to_vec(), is_synced: Cell::new(true) });
        let path = self.absolute(path);
        path.parent().inspect(|folder| self.put_folder(folder));
        let State { present, durable, .. } = &mut *self.state.borrow_mut();
        present.insert(path.clone(), Some(Rc::clone(&file)));
        durable.insert(path, Some(file));
    }

    /// Creates a folder and those above it in the same way.
    pub fn put_folder(&self, folder: &Path) {
        let State { present, durable, .. } = &mut *self.state.borrow_mut();
        for folder in self.absolute(folder).ancestors() {
            present.entry(folder.to_owned()).or_default();
            durable.entry(folder.to_owned()).or_default();
        }
    }

    /// Deletes a file or a whole folder in the same way.
    pub fn delete(&self, path: &Path) {
        let path = self.absolute(path);
        let State { present, durable, unsynced, .. } = &mut *self.state.borrow_mut();
        present.retain(|other, _| !other.starts_with(&path));
        durable.retain(|other, _| !other.starts_with(&path));
        unsynced.retain(|change| change.added.as_ref().is_none_or(|(other, _)| !other.starts_with(&path)));
    }

    /// The path from the root, without `.` and `..`.
    #[must_use]
    pub fn absolute(&self, path: &Path) -> PathBuf {
        let mut absolute = PathBuf::new();
        for component in self.home.join(path).components() {
            if component == Component::ParentDir {
                absolute.pop();
            } else {
                absolute.push(component);
            }
        }
        absolute
    }

    fn add(&self, path: &Path, content: Option<&[u8]>) -> io::Result<()> {
        let file =
            content.map(|content| Rc::new(File { content: content.to_vec(), is_synced: Cell::new(false) }));
        self.state.borrow_mut().change(Change { removed: None, added: Some((self.absolute(path), file)) })
    }

    fn add_new(&self, path: &Path, content: Option<&[u8]>) -> io::Result<()> {
        if self.entry(path).is_ok() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        self.add(path, content)
    }
}

impl Disk for MemoryDisk {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        Ok(self.state.borrow().file(&self.absolute(path))?.content.clone())
    }

    fn entry(&self, path: &Path) -> io::Result<Entry> {
        match self.state.borrow().present.get(&self.absolute(path)).ok_or(ErrorKind::NotFound)? {
            Some(file) => Ok(Entry::File { len: file.content.len() as u64 }),
            None => Ok(Entry::Folder),
        }
    }

    fn resolve(&self, path: &Path) -> PathBuf {
        path.to_owned()
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        if self.entry(folder)? != Entry::Folder {
            return Err(ErrorKind::NotADirectory.into());
        }
        let folder = self.absolute(folder);
        let state = self.state.borrow();
        let below = state.present.range(folder.clone()..).map(|(path, _)| path);
        let inside =
            below.take_while(|path| path.starts_with(&folder)).filter(|path| path.parent() == Some(&folder));
        Ok(inside.filter_map(|path| Some(path.file_name()?.into())).collect())
    }

    fn create_folder(&self, folder: &Path, _: Mode) -> io::Result<()> {
        self.add_new(folder, None)
    }

    fn create(&self, path: &Path, content: &[u8], _: Mode, _: Option<&Path>) -> io::Result<()> {
        self.add_new(path, Some(content))
    }

    fn replace(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.add(path, Some(content))?;
        let path = self.absolute(path);
        path.ancestors().take(2).for_each(|path| self.state.borrow_mut().sync(path));
        Ok(())
    }

    fn rename_all(&self, moves: &[Move]) -> Result<(), CliError> {
        let mut state = self.state.borrow_mut();
        for Move { from, to } in moves {
            let from = self.absolute(from);
            let Ok(file) = state.file(&from) else { continue };
            let change = Change { removed: Some(from), added: Some((self.absolute(to), Some(file))) };
            state.change(change).path_context("failed to write", to)?;
        }
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let path = self.absolute(path);
        let mut state = self.state.borrow_mut();
        state.file(&path)?;
        state.change(Change { removed: Some(path), added: None })
    }

    fn remove_folder(&self, folder: &Path) -> io::Result<()> {
        if !self.list(folder)?.is_empty() {
            return Err(ErrorKind::DirectoryNotEmpty.into());
        }
        self.state.borrow_mut().change(Change { removed: Some(self.absolute(folder)), added: None })
    }

    fn sync(&self, root: &Path, paths: &[PathBuf]) -> io::Result<()> {
        let mut state = self.state.borrow_mut();
        state.count_write()?;
        for path in paths {
            state.sync(&self.absolute(&root.join(path)));
        }
        Ok(())
    }

    fn lock(&self, folder: &Path) -> Result<Box<dyn Any>, CliError> {
        self.entry(folder).path_context("failed to open", folder)?;
        Ok(Box::new(()))
    }

    fn await_lock(&self, _: &Path) -> io::Result<Box<dyn Any>> {
        Ok(Box::new(()))
    }

    fn make_public(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
}
