//! `zipnet descriptor publish`: sends a statement to a running instance, through a reader with a temporary identity.

mod guard;
mod history;
mod served_history;
mod sightings;
mod term_end;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::Role;
use zipnet_facts::variable::{BOOTSTRAP, DESCRIPTOR, SECRET_FILE};
use zipnet_flags::ProxyFlag;
use zipnet_flags::table::Values;
use zipnet_link::config::descriptor::{Descriptor, address_hints, parse_statement};
use zipnet_link::config::{Build, Config, ConfigError, content_key, read_files};
use zipnet_link::control::Distribution;

use self::guard::Guard;
use self::history::HistoryUpdate;
use self::sightings::Sightings;
use super::lock_folder_of;
use crate::descriptor::adoption::{adopt, adopt_all};
use crate::descriptor::statements::Key;
use crate::descriptor::{changes, read, summary};
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::system::Host;
use crate::tools::{Reader, Tools};

const POLL: Duration = Duration::from_millis(50);
/// How long a peer may take to send a newer statement that it has reported. A report is not signed, and may be false.
const FETCH: Duration = Duration::from_secs(3);

/// Send an operator's statement to the running instance, and wait until an aggregator serves it; needs no operator
/// key or local node.
#[derive(clap::Args)]
#[command(
    after_help = "A statement that names a new server is sent once that server takes part in rounds. If the \
        operator's history is in the folder `history` beside the descriptor, it is sent first.\n\n\
        Exit codes: 0 an aggregator serves the statement, 1 it is invalid, is superseded, would stop all \
        rounds, ends the live log or did not reach an aggregator, 2 invalid arguments, 78 invalid or \
        missing value."
)]
pub(crate) struct Arguments {
    /// File written by zipnet descriptor sign.
    statement: PathBuf,
    /// The instance's descriptor; an older copy will do.
    #[arg(long, value_name = "FILE")]
    descriptor: PathBuf,
    /// Further nodes to contact, as ID@HOST:PORT, separated by commas.
    #[arg(long, value_name = "PEERS")]
    bootstrap: Option<String>,
    /// Secret of one of your nodes, with which the rounds of a private instance are read. It is needed to name a
    /// new server, to end a log, or to send a history.
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    #[command(flatten)]
    proxy: Values<ProxyFlag>,
    /// Afterwards, write the instance's current statements into the descriptor.
    #[arg(long)]
    refresh: bool,
    /// Publish it even if it stops all rounds, or ends the log that the nodes serve.
    #[arg(long)]
    force: bool,
    /// Timeout, such as 500ms, 60s or 2m.
    #[arg(long, value_name = "TIME", value_parser = zipnet_flags::duration, default_value = "30s")]
    within: Duration,
}

/// What to publish, and how. The fields are the command's arguments.
pub(crate) struct Publication<'a> {
    pub(crate) statement: &'a Path,
    pub(crate) descriptor: &'a Path,
    pub(crate) bootstrap: Option<&'a String>,
    /// The file of a listed secret, for a private instance.
    pub(crate) secret_file: Option<PathBuf>,
    /// The values of the flag `--proxy`.
    pub(crate) proxy: &'a BTreeMap<String, String>,
    pub(crate) refreshes: bool,
    pub(crate) is_forced: bool,
    pub(crate) within: Duration,
    /// The operator's key, to sign its history with.
    pub(crate) key: Option<&'a Key>,
}

pub(super) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let publication = Publication {
        statement: &arguments.statement,
        descriptor: &arguments.descriptor,
        bootstrap: arguments.bootstrap.as_ref(),
        proxy: &arguments.proxy,
        secret_file: arguments.secret_file.clone(),
        refreshes: arguments.refresh,
        is_forced: arguments.force,
        within: arguments.within,
        key: None,
    };
    publish(host, tools, &publication).await.map(|()| 0)
}

pub(crate) async fn publish(
    host: &Host,
    tools: &dyn Tools,
    publication: &Publication<'_>,
) -> Result<(), CliError> {
    let proxy =
        tools.choose_proxy(publication.proxy, publication.secret_file.as_deref().and_then(Path::parent))?;
    let statement = read(host, publication.statement, parse_statement)?;
    let path = publication.descriptor;
    let descriptor = read(host, path, Descriptor::parse)?;
    let mut updated = descriptor.clone();
    if let Some(newer) = adopt(&mut updated.operators, &statement)? {
        return Err(superseded(&statement, newer));
    }
    let mut config = reader_config(host, descriptor.clone(), publication)?;
    config.proxy.explicit = Some(proxy);
    let is_blind = descriptor.is_private && config.secret.is_none();
    if is_blind
        && !publication.is_forced
        && (guard::needs_records(&descriptor, &statement)
            || history::local(host, publication, &statement)?.is_some())
    {
        bail!(
            "this instance is private, and the statement or your history must be checked against what its nodes serve: \
             pass the secret of one of your nodes as --secret-file"
        );
    }
    let known = config.bootstrap.clone();
    config
        .bootstrap
        .extend(address_hints(&updated.operators).into_iter().filter(|hint| !known.contains(hint)));
    let sightings = Sightings::default();
    let reader = tools.start_reader(config, sightings.observer())?;
    let handle = reader.handle();
    let mut guard = Guard::new(host, &descriptor, &statement, &*reader, &sightings, publication.is_forced);
    let mut history = HistoryUpdate::new(host, handle, publication, &statement, &sightings);
    let limit = publication.within.saturating_add(guard.delay());
    let mut only_servers = false;
    let publish = async {
        if let Err(refusal) = guard.check_ended_logs().await? {
            return Some(Err(refusal));
        }
        deliver(host, &*reader, &statement, &mut guard, &mut history, &mut only_servers).await
    };

    let deadline = host.now().after(limit);
    let outcome = host.timeout(limit, publish).await;
    if let Some(Some(Ok(_))) = outcome
        && let Some(described) = descriptor.operators.get(&statement.operator)
    {
        history.after_statement(described, deadline.since(host.now())).await;
    }

    let known = handle.statements().await;
    let is_served = known.as_ref().is_some_and(|known| reports(known, &statement).next().is_some());
    handle.stop();
    let exit = reader.exit().await.context("the reader failed")?;
    let line = match outcome {
        Some(Some(outcome)) => outcome?,
        Some(None) => bail!("the reader stopped: {}", exit.reason),
        None if let Some(refusal) = guard.timed_out() => return Err(refusal.into()),
        None if only_servers => {
            bail!(
                "only servers have the statement, so clients may not get it yet: check that an aggregator \
                        is running with ZIPNET_DESCRIPTOR set. It then fetches the statement from them"
            );
        }
        None if is_served => {
            bail!("timed out: no node has confirmed that it stored the statement; check their logs");
        }
        None if sightings.has_linked() => {
            bail!(
                "no node serves this operator's statements: set ZIPNET_DESCRIPTOR to this descriptor on \
                        the servers and aggregators"
            );
        }
        None => match sightings.last_refusal() {
            Some(reason) => bail!("the connection was refused ({}): {reason}", reason.name()),
            None if let Some(failure) = reader.proxy_failure() => bail!("{failure}"),
            None => bail!(
                "timed out: no node answered; if the descriptor's addresses are outdated, pass --bootstrap"
            ),
        },
    };
    host.to_stdout(&format!(
        "{line}: statement {} of operator {}\n",
        statement.declares.sequence,
        statement.operator.short()
    ));
    updated.operators = known.map_or(updated.operators, |known| known.operators);
    if let Some(reason) = changes::stall(&updated) {
        host.to_stderr(&format!("warning: {reason}"));
    }
    if publication.refreshes {
        // Another command may have changed the file meanwhile.
        let _lock = lock_folder_of(host, path)?;
        let mut current = read(host, path, Descriptor::parse)?;
        adopt_all(&mut current.operators, &updated.operators)?;
        host.disk().replace(path, current.text().as_bytes()).path_context("failed to write", path)?;
        host.to_stderr(&format!("refreshed {}\n{}", path.display(), summary::announcement(&current)));
    }
    Ok(())
}

fn reader_config(
    host: &Host,
    descriptor: Descriptor,
    publication: &Publication<'_>,
) -> Result<Config, CliError> {
    // The statement is public and signed, so it needs no attested recipient.
    let descriptor = Descriptor { attestation: None, ..descriptor };
    let explain =
        |mistakes: Vec<ConfigError>| Vec::from_iter(mistakes.iter().map(ToString::to_string)).join("; ");

    let mut variables = BTreeMap::new();
    if descriptor.is_private
        && let Some(path) = &publication.secret_file
    {
        variables.insert(SECRET_FILE.to_owned(), path.display().to_string());
        let read = |path: &str| host.text(path.as_ref()).map_err(|reason| reason.to_string());
        read_files(&mut variables, read).map_err(explain)?;
    }
    variables.insert(DESCRIPTOR.to_owned(), publication.descriptor.display().to_string());
    variables.insert(content_key(DESCRIPTOR), descriptor.text());
    variables.extend(publication.bootstrap.map(|peers| (BOOTSTRAP.to_owned(), peers.clone())));
    let (config, _) = Config::reader_from_env(&variables, Build::CURRENT).map_err(explain)?;
    Ok(config)
}

/// Returns the outcome once an aggregator reports the statement or a conflict is proven. `None` if the reader has
/// stopped.
async fn deliver(
    host: &Host,
    reader: &dyn Reader,
    statement: &Statement,
    guard: &mut Guard<'_>,
    history: &mut HistoryUpdate<'_>,
    only_servers: &mut bool,
) -> Option<Result<&'static str, CliError>> {
    let handle = reader.handle();
    let sequence = statement.declares.sequence;
    let (mut first_report, mut was_missing, mut has_sent_history) = (None, false, false);
    loop {
        let known = handle.statements().await?;
        let held = known.operators.get(&statement.operator)?.declares.sequence;
        match adopt(&mut known.operators.clone(), statement) {
            Ok(None) => {}
            Ok(Some(newer)) => return Some(Err(superseded(statement, newer))),
            Err(conflict) => return Some(Err(conflict.into())),
        }
        // Peers report only numbers, so their statements are fetched first: one may differ and have the same number.
        if let Some(highest) = reports(&known, statement).map(|(_, reported)| reported).max() {
            let since = *first_report.get_or_insert_with(|| host.now());
            if highest <= held || host.now().since(since) >= FETCH {
                if held < sequence
                    && let Err(refusal) = guard.check_rounds(&known.operators).await
                {
                    return Some(Err(refusal));
                }
                if !std::mem::replace(&mut has_sent_history, true) {
                    let held = known.operators.get(&statement.operator)?;
                    if let Err(reason) = history.before_statement(held).await {
                        return Some(Err(reason));
                    }
                }
                was_missing |= reader.offer(statement).await?;
            }
        }
        let has_it = |role| held == sequence && reports(&known, statement).any(|it| it == (role, sequence));
        if has_it(Role::Aggregator) {
            return Some(Ok(if was_missing { "published" } else { "already published" }));
        }
        was_missing |= reports(&known, statement).any(|(_, reported)| reported < sequence);
        *only_servers |= has_it(Role::Server);
        host.sleep(POLL).await;
    }
}

/// The role of each linked peer that serves this operator's statements, and the sequence number that it has.
fn reports(known: &Distribution, statement: &Statement) -> impl Iterator<Item = (Role, u64)> {
    known.peers.values().filter_map(|(role, sequences)| Some((*role, *sequences.get(&statement.operator)?)))
}

fn superseded(statement: &Statement, newer: u64) -> CliError {
    format!(
        "statement {} is superseded by statement {newer} of the same operator; to replace that one, sign again \
         with a --sequence above {newer}", statement.declares.sequence).into()
}
