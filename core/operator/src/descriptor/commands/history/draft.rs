//! An operator's next history, which starts from all copies of the earlier ones.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::descriptor::statements::Key;
use crate::error::{CliError, Context as _, bail};
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::signatures::history::{History, Term};
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_link::config::descriptor::{HISTORY_BYTES_MAX, history_text, parse_history};
use zipnet_reader::layout::{HISTORIES, history_name};

use crate::descriptor::commands::show;
use crate::descriptor::read;
use crate::system::{Host, Mode};

/// The terms that are about to be signed. No other command changes the folder's histories while this exists.
pub(crate) struct HistoryDraft<'a> {
    host: &'a Host,
    key: &'a Key,
    instance: &'a str,
    terms: BTreeMap<u64, Term>,
    /// The file in the folder.
    path: PathBuf,
    /// The file beside the key, unless that belongs to another key or instance.
    key_copy: Option<PathBuf>,
    _lock: Box<dyn Any>,
}

impl<'a> HistoryDraft<'a> {
    /// Starts with the terms of the copies in `folder` and beside the key.
    pub(crate) fn open(
        host: &'a Host,
        folder: &Path,
        key: &'a Key,
        instance: &'a str,
    ) -> Result<Self, CliError> {
        let path = folder.join(history_name(key.identity.peer()));
        let mut draft = Self {
            host,
            key,
            instance,
            terms: BTreeMap::new(),
            path: path.clone(),
            key_copy: None,
            _lock: lock(host, folder)?,
        };
        if let Some(history) = read_if_present(host, &path)? {
            draft.merge(&history).path_context("failed to use", &path)?;
        }

        let key_copy = key.path.with_added_extension("history");
        if let Some(history) = read_if_present(host, &key_copy)? {
            if !draft.is_own(&history) {
                let path = key_copy.display();
                host.to_stderr(&format!("warning: {path} is ignored: it belongs to another key or instance"));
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
        let host = self.host;
        let operator = self.key.identity.peer().short();
        host.to_stderr(&format!("signing the history of operator {operator} for {}", self.instance));
        host.to_stderr(&show::term_rows(&self.terms).join("\n"));

        let history = History::sign(self.instance.to_owned(), self.terms, &self.key.identity);
        let text = history_text(&history);
        if text.len() as u64 > HISTORY_BYTES_MAX {
            bail!("the history would exceed the {HISTORY_BYTES_MAX} bytes that readers fetch");
        }

        host.disk().replace(&self.path, text.as_bytes()).path_context("failed to write", &self.path)?;
        make_public(host, &self.path);
        // The key may come from a pipe, or from read-only storage.
        if let Some(copy) = &self.key_copy
            && let Err(reason) = host.disk().replace(copy, text.as_bytes())
        {
            host.to_stderr(&format!(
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

pub(crate) fn read_if_present(host: &Host, path: &Path) -> Result<Option<History>, CliError> {
    match host.disk().entry(path) {
        Err(reason) if reason.kind() == ErrorKind::NotFound => Ok(None),
        Ok(_) | Err(_) => read(host, path, parse_history).map(Some),
    }
}

/// Creates the subfolder for histories, and waits until no other command is changing it.
fn lock(host: &Host, folder: &Path) -> Result<Box<dyn Any>, CliError> {
    if !host.is_folder(folder) || folder.ends_with(HISTORIES) {
        bail!("--to must be an existing folder, in which `{HISTORIES}` is created");
    }
    let path = folder.join(HISTORIES);
    if !host.exists(&path) {
        host.create_folders(&path, Mode::Public).path_context("failed to write", &path)?;
        make_public(host, &path);
    }
    host.disk().await_lock(&path).path_context("failed to write", &path)
}

/// A web server has to read it, whatever the umask of an operator who is handling a key. A USB drive may have no modes.
fn make_public(host: &Host, path: &Path) {
    if let Err(reason) = host.disk().make_public(path) {
        host.to_stderr(&format!(
            "warning: failed to make {} readable for web servers: {reason}",
            path.display()
        ));
    }
}
