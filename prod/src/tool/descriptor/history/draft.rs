//! An operator's next history, which starts from all copies of the earlier ones.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::signatures::history::{History, Term};
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_link::config::descriptor::{HISTORY_BYTES_MAX, history_text, parse_history};
use zipnet_operator::descriptor::statements::Key;
use zipnet_operator::error::{CliError, Context as _, bail};
use zipnet_process::terminal;
use zipnet_reader::layout::{HISTORIES, history_name};

use crate::files;
use crate::tool::descriptor::{read, show};

/// The terms that are about to be signed. No other command changes the folder's histories while this exists.
pub(in crate::tool::descriptor) struct HistoryDraft<'a> {
    key: &'a Key,
    instance: &'a str,
    terms: BTreeMap<u64, Term>,
    /// The file in the folder.
    path: PathBuf,
    /// The file beside the key, unless that belongs to another key or instance.
    key_copy: Option<PathBuf>,
    _lock: File,
}

impl<'a> HistoryDraft<'a> {
    /// Starts with the terms of the copies in `folder` and beside the key.
    pub(crate) fn open(folder: &Path, key: &'a Key, instance: &'a str) -> Result<Self, CliError> {
        let path = folder.join(history_name(key.identity.peer()));
        let mut draft = Self {
            key,
            instance,
            terms: BTreeMap::new(),
            path: path.clone(),
            key_copy: None,
            _lock: lock(folder)?,
        };
        if let Some(history) = read_if_present(&path)? {
            draft.merge(&history).path_context("failed to use", &path)?;
        }

        let key_copy = key.path.with_added_extension("history");
        if let Some(history) = read_if_present(&key_copy)? {
            if !draft.is_own(&history) {
                let path = key_copy.display();
                terminal::to_stderr(&format!(
                    "warning: {path} is ignored: it belongs to another key or instance"
                ));
                return Ok(draft);
            }
            draft.merge(&history).path_context("failed to use", &key_copy)?;
        }
        draft.key_copy = Some(key_copy);
        Ok(draft)
    }

    /// Adds the terms of another copy. Of two ends, the earlier one stays.
    pub(crate) fn merge(&mut self, history: &History) -> Result<(), CliError> {
        if !self.is_own(history) {
            bail!("it belongs to another key or instance");
        }
        for (sequence, term) in &history.terms {
            self.add(*sequence, &term.servers, &term.until)?;
        }
        Ok(())
    }

    /// Ends the term of a statement at these rounds, unless it ends earlier already.
    pub(crate) fn end_term(
        &mut self,
        replaced: &Statement,
        until: &BTreeMap<LogId, Round>,
    ) -> Result<(), CliError> {
        self.add(replaced.declares.sequence, &replaced.declares.servers, until)
    }

    pub(crate) const fn terms(&self) -> &BTreeMap<u64, Term> {
        &self.terms
    }

    /// Prints the terms, signs them, and writes both copies. Returns the path of the one in the folder.
    pub(crate) fn sign(self) -> Result<PathBuf, CliError> {
        let operator = self.key.identity.peer().short();
        terminal::to_stderr(&format!("signing the history of operator {operator} for {}", self.instance));
        terminal::to_stderr(&show::term_rows(&self.terms).join("\n"));

        let history = History::sign(self.instance.to_owned(), self.terms, &self.key.identity);
        let text = history_text(&history);
        if text.len() as u64 > HISTORY_BYTES_MAX {
            bail!("the history would exceed the {HISTORY_BYTES_MAX} bytes that readers fetch");
        }

        files::replace(&self.path, text.as_bytes()).path_context("failed to write", &self.path)?;
        make_public(&self.path, 0o644);
        // The key may come from a pipe, or from read-only storage.
        if let Some(copy) = &self.key_copy
            && let Err(reason) = files::replace(copy, text.as_bytes())
        {
            terminal::to_stderr(&format!(
                "warning: failed to write {}: {reason}; keep a copy of {} with your key",
                copy.display(),
                self.path.display()
            ));
        }
        Ok(self.path)
    }

    fn is_own(&self, history: &History) -> bool {
        history.operator == self.key.identity.peer() && history.instance == self.instance
    }

    fn add(
        &mut self,
        sequence: u64,
        servers: &BTreeSet<PeerId>,
        until: &BTreeMap<LogId, Round>,
    ) -> Result<(), CliError> {
        let term = self
            .terms
            .entry(sequence)
            .or_insert_with(|| Term { servers: servers.clone(), until: BTreeMap::new() });
        if term.servers != *servers {
            bail!("your history has other servers for statement {sequence}");
        }
        for (log, last) in until {
            let known = term.until.entry(*log).or_insert(*last);
            *known = Round::min(*known, *last);
        }
        Ok(())
    }
}

pub(in crate::tool::descriptor) fn read_if_present(path: &Path) -> Result<Option<History>, CliError> {
    if !path.try_exists().path_context("failed to read", path)? {
        return Ok(None);
    }
    read(path, parse_history).map(Some)
}

/// Creates the subfolder for histories, and waits until no other command is changing it.
fn lock(folder: &Path) -> Result<File, CliError> {
    if !folder.is_dir() || folder.ends_with(HISTORIES) {
        bail!("--to must be an existing folder, in which `{HISTORIES}` is created");
    }
    let path = folder.join(HISTORIES);
    let created = match fs::create_dir(&path) {
        Err(reason) if reason.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        created => created.map(|()| make_public(&path, 0o755)),
    };
    let opened = created.and_then(|()| File::open(&path));
    opened.and_then(|file| file.lock().map(|()| file)).path_context("failed to write", &path)
}

/// A web server has to read it, whatever the umask of an operator who is handling a key. A USB drive may have no modes.
fn make_public(path: &Path, mode: u32) {
    if let Err(reason) = fs::set_permissions(path, Permissions::from_mode(mode)) {
        terminal::to_stderr(&format!(
            "warning: failed to make {} readable for web servers: {reason}",
            path.display()
        ));
    }
}
