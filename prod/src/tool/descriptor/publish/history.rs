//! Signs an operator's history and gives it to the aggregators, before a statement names a new server. Without it, members
//! who are away cannot confirm the rounds before that server.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use zipnet_core::crypto::key::Identity;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::signatures::history::History;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_link::config::descriptor::{HISTORY_BYTES_MAX, parse_history, statement_text};
use zipnet_node::node::Handle;
use zipnet_reader::layout::{INDEX, history_name};
use zipnet_reader::{Downloader, FetchError, Limits};

use crate::error::{CliError, Context as _};
use crate::tool::deployment::rules::words::fill;
use crate::tool::descriptor::{history, read};
use crate::tool::shell::word;
use crate::{files, terminal};

/// How long the aggregator may take to link and to store the file.
const WAIT: Duration = Duration::from_secs(10);
/// It writes twice a second, and takes one history a second.
const RETRY: Duration = Duration::from_secs(1);

/// A statement that is about to be replaced by one with a new server.
pub(super) struct Replaced<'a> {
    pub(super) statement: &'a Statement,
    /// The newest confirmed round of each log.
    pub(super) until: BTreeMap<LogId, Round>,
}

/// Sends the history that `folder` has of this operator, after adding the replaced statement if there is a key.
pub(super) async fn send(
    node: &Handle,
    folder: &Path,
    (operator, key): (PeerId, Option<&Identity>),
    replaced: Option<Replaced<'_>>,
) -> Result<(), CliError> {
    let path = folder.join(history_name(operator));
    if let Some((key, Replaced { statement, until })) =
        key.zip(replaced.as_ref()).filter(|(_, it)| !it.until.is_empty())
    {
        history::extend(folder, key, statement, |term, _| {
            // An earlier attempt has set an earlier round, which stays.
            until.iter().for_each(|(log, last)| _ = term.end(*log, *last));
            Ok(())
        })?;
        terminal::to_stderr(&format!("signed your history:\n  {}", path.display()));
    }
    let history = path.exists().then(|| read(&path, parse_history)).transpose()?;
    let unsigned = replaced.filter(|it| {
        history.as_ref().is_none_or(|history| !history.terms.contains_key(&it.statement.declares.sequence))
    });
    if history.is_none() && unsigned.is_none() {
        return Ok(());
    }
    match (tokio::time::timeout(WAIT, store(node, history.as_ref())).await, unsigned) {
        (Ok(Stored::NoArchive), _) | (Ok(Stored::Yes), None) => {}
        (_, Some(replaced)) => leave_for_later(folder, &replaced)?,
        (Ok(Stored::TooLarge) | Err(_), None) => warn(
            "the aggregator has not stored your history. Give the file to its operator, for the folder history/history \
             of its state, or repeat zipnet descriptor publish",
        ),
    }
    Ok(())
}

/// Saves the replaced statement, and prints the command that signs its term. Its last rounds are known only now.
fn leave_for_later(folder: &Path, replaced: &Replaced<'_>) -> Result<(), CliError> {
    let path = folder.join(format!("replaced-statement-{}.json", replaced.statement.declares.sequence));
    files::replace(&path, statement_text(replaced.statement).as_bytes())
        .path_context("failed to write", &path)?;
    warn(
        "without --key, your history is not signed, so members who are away now will not see the messages from before the \
         new server. Run this with your key file as KEY, and then zipnet descriptor publish with the new statement:",
    );
    let until =
        String::from_iter(replaced.until.iter().map(|(log, last)| format!(" --until \\\n  {log}:{last}")));
    let [folder, path] = [folder, &path].map(word);
    terminal::to_stderr(&format!(
        "zipnet descriptor history --key KEY --to {folder} \\\n  --previous {path}{until}"
    ));
    Ok(())
}

fn warn(text: &str) {
    terminal::to_stderr(&fill(text, "warning: ", ""));
}

enum Stored {
    Yes,
    NoArchive,
    TooLarge,
}

/// Offers a history until the aggregator serves it, or one that says more.
async fn store(node: &Handle, history: Option<&History>) -> Stored {
    let (mut archive, limits) = (Downloader::new(node.clone()), Limits::patient(HISTORY_BYTES_MAX));
    if let Err(FetchError::NotFound(_)) = archive.fetch(INDEX, limits).await {
        return Stored::NoArchive;
    }
    let Some(history) = history else { return Stored::Yes };
    while node.offer_history(history) {
        tokio::time::sleep(RETRY).await;
        let served = archive.fetch(&history_name(history.operator), limits).await.unwrap_or_default();
        if parse_history(&String::from_utf8_lossy(&served))
            .is_ok_and(|it| it == *history || it.supersedes(history))
        {
            return Stored::Yes;
        }
    }
    Stored::TooLarge
}
