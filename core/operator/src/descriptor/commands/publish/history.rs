//! Signs an operator's history and gives it to the aggregators, when a statement names a new server. Without it, members
//! who are away cannot confirm the rounds before that server.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use crate::descriptor::statements::Key;
use crate::error::{CliError, Context as _};
use crate::shell::word;
use crate::words::{fill, warn};
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::signatures::history::History;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_link::config::descriptor::{history_text, statement_text};
use zipnet_link::control::Handle;
use zipnet_reader::layout::history_name;

use super::guard::RECORDS;
use super::served_history::{self, ServedHistory, includes};
use super::sightings::Sightings;
use super::{POLL, Publication};
use crate::descriptor::commands::history::draft::{HistoryDraft, read_if_present};
use crate::system::Host;

/// What the publication of one statement does to its operator's history.
pub(super) struct HistoryUpdate<'a> {
    host: &'a Host,
    node: &'a Handle,
    publication: &'a Publication<'a>,
    next: &'a Statement,
    sightings: &'a Sightings,
    served: ServedHistory,
    remaining: RemainingWork,
}

/// What is left to do once the statement is published.
enum RemainingWork {
    Nothing,
    /// To end this statement's term, when the new servers have signed a record.
    EndTerm(Box<Statement>),
    /// To look for a missing term, because an interrupted command or another operator has published the statement.
    CheckTerm,
}

impl<'a> HistoryUpdate<'a> {
    pub(super) const fn new(
        host: &'a Host,
        node: &'a Handle,
        publication: &'a Publication<'a>,
        next: &'a Statement,
        sightings: &'a Sightings,
    ) -> Self {
        Self {
            host,
            node,
            publication,
            next,
            sightings,
            served: ServedHistory::Unknown,
            remaining: RemainingWork::Nothing,
        }
    }

    /// Ends the term of `held`, which the nodes serve, if that is needed and possible. Then sends the history.
    pub(super) async fn before_statement(&mut self, held: &Statement) -> Result<(), CliError> {
        if held == self.next {
            self.remaining = RemainingWork::CheckTerm;
        }
        let new_servers = self.new_servers(held);
        if new_servers.is_empty() && local(self.host, self.publication, self.next)?.is_none() {
            return Ok(());
        }
        self.fetch().await;

        if !new_servers.is_empty() {
            // Otherwise the guard has waited for records.
            if self.publication.is_forced {
                self.host.sleep(RECORDS).await;
            }
            let until = self.sightings.records(|seen| seen.newest_signed_by(&new_servers));
            match self.publication.key {
                Some(key) if !until.is_empty() => self.sign(key, held, until)?,
                _ if self.has_term(held)? => {}
                Some(_) => {
                    self.remaining = RemainingWork::EndTerm(Box::new(held.clone()));
                    return Ok(());
                }
                None => self.leave_for_later(held, &until, "the command has no --key")?,
            }
        }
        self.send().await
    }

    /// Does what had to wait for the statement. `described` is the operator's statement in the descriptor's file.
    pub(super) async fn after_statement(mut self, described: &Statement, within: Duration) {
        let result = match std::mem::replace(&mut self.remaining, RemainingWork::Nothing) {
            RemainingWork::Nothing => Ok(()),
            RemainingWork::EndTerm(replaced) => self.end_term(&replaced, within).await,
            RemainingWork::CheckTerm => self.check_term(described).await,
        };
        // The statement is in force, so the rest of the change must go on.
        if let Err(reason) = result {
            warn(
                self.host,
                &format!("your history is incomplete: {reason}. Sign it with zipnet descriptor history"),
            );
        }
    }

    async fn end_term(&mut self, replaced: &Statement, within: Duration) -> Result<(), CliError> {
        let new_servers = self.new_servers(replaced);
        self.host.to_stderr("the statement is sent; waiting for the new server's first round");
        let is_signed = || self.sightings.records(|seen| !seen.newest_signed_by(&new_servers).is_empty());
        // After a timeout, the records establish no end.
        self.host.timeout(within, self.host.until(POLL, is_signed)).await;

        let until = self.sightings.records(|seen| seen.last_before(&new_servers));
        if matches!(self.served, ServedHistory::Unknown) {
            self.fetch().await;
        }
        match self.publication.key {
            Some(key) if !until.is_empty() => self.sign(key, replaced, until)?,
            _ => self.leave_for_later(replaced, &until, "no record shows where the new server took over")?,
        }
        self.send().await
    }

    async fn check_term(&mut self, described: &Statement) -> Result<(), CliError> {
        if self.new_servers(described).is_empty() || self.has_term(described)? {
            return Ok(());
        }
        self.fetch().await;
        self.leave_for_later(described, &BTreeMap::new(), "the statement was published without it")
    }

    /// Signs the terms of every copy, and that of `replaced`.
    fn sign(
        &self,
        key: &Key,
        replaced: &Statement,
        mut until: BTreeMap<LogId, Round>,
    ) -> Result<(), CliError> {
        let mut draft =
            HistoryDraft::open(self.host, folder(self.publication), key, &self.next.declares.instance)?;
        if let ServedHistory::Found(served) = &self.served {
            draft.merge(served).context("failed to use the aggregator's copy of your history")?;
        }

        let may_lack_terms = draft.terms().is_empty() && replaced.declares.sequence > 1;
        if may_lack_terms && matches!(self.served, ServedHistory::Unknown) {
            return self.leave_for_later(
                replaced,
                &until,
                "no aggregator has said whether it has earlier terms",
            );
        }
        if may_lack_terms {
            let note = "no earlier history was found. If you have one, add it with zipnet descriptor history --merge";
            self.host.to_stderr(&fill(note, "note: ", ""));
        }

        // The new servers sign nothing in an ended log, but the operator itself has declared its last round.
        for (log, (last, _)) in &self.next.declares.ended_logs {
            let is_covered = draft.terms().values().any(|term| term.until.get(log) >= Some(last));
            if !is_covered {
                until.entry(*log).or_insert(*last);
            }
        }

        draft.end_term(replaced, &until)?;
        let path = draft.sign()?;
        self.host.to_stderr(&format!("signed your history:\n  {}", path.display()));
        Ok(())
    }

    /// Gives the folder's history to the aggregators.
    async fn send(&self) -> Result<(), CliError> {
        let Some(local) = local(self.host, self.publication, self.next)? else { return Ok(()) };
        let newest = match &self.served {
            ServedHistory::NoArchive => return Ok(()),
            ServedHistory::Found(served) if includes(served, &local) => served,
            // An aggregator of release 0.1.3 would drop the terms that only its copy has.
            ServedHistory::Found(served) if !includes(&local, served) => {
                let command = self.signing_command()?;
                warn(
                    self.host,
                    "your history was not sent, because it lacks terms of the aggregator's copy. Run this with your key \
                     file as KEY, and then zipnet descriptor publish with your statement:",
                );
                self.host.to_stderr(&command);
                return Ok(());
            }
            ServedHistory::Found(_) | ServedHistory::Missing | ServedHistory::Unknown => &local,
        };
        if served_history::store(self.host, self.node, newest).await {
            self.host.to_stderr("the aggregator has your history");
        } else {
            warn(
                self.host,
                "the aggregator has not stored your history. Give the file to its operator, for the folder \
                 history/history of its state, or repeat zipnet descriptor publish",
            );
        }
        Ok(())
    }

    /// Saves the replaced statement, and prints the command that signs its term. `until` is empty if the end is unknown.
    fn leave_for_later(
        &self,
        replaced: &Statement,
        until: &BTreeMap<LogId, Round>,
        cause: &str,
    ) -> Result<(), CliError> {
        let is_wanted = self.publication.key.is_some() || !matches!(self.served, ServedHistory::NoArchive);
        if !is_wanted || self.has_term(replaced)? {
            return Ok(());
        }
        let name = format!("replaced-statement-{}.json", replaced.declares.sequence);
        let previous = self.save(&name, &statement_text(replaced))?;
        let command = self.signing_command()?;

        let mut ends = Vec::from_iter(until.iter().map(|(log, last)| format!("{log}:{last}")));
        let mut placeholders = "your key file as KEY".to_owned();
        if ends.is_empty() {
            let logs = Vec::from_iter(self.sightings.records(|seen| seen.logs()));
            let log = if let [log] = logs[..] { log.to_string() } else { "LOG".to_owned() };
            ends.push(format!("{log}:ROUND"));
            placeholders += " and the last round before the new server took part as ROUND (until it does, zipnet \
                             status on that server shows it)";
        }

        warn(
            self.host,
            &format!(
                "your history is not signed, because {cause}. Members who are away now will not see the messages from \
             before the new server. Run this with {placeholders}, and then zipnet descriptor publish with the new \
             statement:"
            ),
        );
        let ends = String::from_iter(ends.iter().map(|end| format!(" --until \\\n  {end}")));
        self.host.to_stderr(&format!("{command} \\\n  --previous {previous}{ends}"));
        Ok(())
    }

    /// The start of a command that signs the history offline. The aggregator's copy is saved for it.
    fn signing_command(&self) -> Result<String, CliError> {
        let command = format!("zipnet descriptor history --key KEY --to {}", word(folder(self.publication)));
        let ServedHistory::Found(served) = &self.served else { return Ok(command) };
        let name = format!("served-history-{}.json", served.operator.short());
        let copy = self.save(&name, &history_text(served))?;
        Ok(format!("{command} \\\n  --merge {copy}"))
    }

    /// Writes a file into the folder, and returns its path for a shell.
    fn save(&self, name: &str, text: &str) -> Result<String, CliError> {
        let path = folder(self.publication).join(name);
        self.host.disk().replace(&path, text.as_bytes()).path_context("failed to write", &path)?;
        Ok(word(&path))
    }

    /// Whether a known history has ended the term of this statement, or of a later one.
    fn has_term(&self, statement: &Statement) -> Result<bool, CliError> {
        let has_it = |history: &History| history.terms.range(statement.declares.sequence..).next().is_some();
        let is_served = matches!(&self.served, ServedHistory::Found(served) if has_it(served));
        Ok(is_served || local(self.host, self.publication, self.next)?.as_ref().is_some_and(has_it))
    }

    /// The servers that take over from those of `replaced`.
    fn new_servers(&self, replaced: &Statement) -> BTreeSet<PeerId> {
        if replaced.resigns() {
            return BTreeSet::new();
        }
        &self.next.declares.servers - &replaced.declares.servers
    }

    async fn fetch(&mut self) {
        self.served =
            served_history::fetch(self.host, self.node, self.next.operator, &self.next.declares.instance)
                .await;
    }
}

/// The history of the statement's operator, beside the descriptor.
pub(super) fn local(
    host: &Host,
    publication: &Publication<'_>,
    statement: &Statement,
) -> Result<Option<History>, CliError> {
    read_if_present(host, &folder(publication).join(history_name(statement.operator)))
}

/// The folder of the descriptor.
fn folder<'a>(publication: &Publication<'a>) -> &'a Path {
    let parent = publication.descriptor.parent();
    parent.filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
