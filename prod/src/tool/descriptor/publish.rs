//! Sends a statement to a running instance, through a reader with a temporary identity.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clap::{ArgMatches, Command};
use tokio::sync::mpsc;
use tokio::time::Instant;
use zipnet_core::descriptor::Statement;
use zipnet_core::id::{LogId, Role, Round};
use zipnet_core::machine::Report;
use zipnet_facts::variable::{BOOTSTRAP, DESCRIPTOR};
use zipnet_node::config::{Build, Config, content_key};
use zipnet_node::descriptor::{Descriptor, address_hints, parse_statement};
use zipnet_node::event::Event;
use zipnet_node::node::{Distribution, Handle};
use zipnet_transport::client::Embedded;

use super::create::adopt;
use super::{file_argument, file_option, read, required_path, show};
use crate::flags;
use crate::tool::Outcome;

const POLL: Duration = Duration::from_millis(50);
/// How long a peer may take to send a newer statement that it has reported. A report is not signed, and may be false.
const FETCH: Duration = Duration::from_secs(3);
/// How long a linked reader may take to show the nodes' records.
const RECORDS: Duration = Duration::from_secs(4);

pub(super) fn command() -> Command {
    Command::new("publish")
        .about("Send a statement to the instance, and wait until an aggregator serves it; works from any machine")
        .after_help(
            "Exit codes: 0 an aggregator serves the statement, 1 it is invalid, is superseded, ends the live log or did not \
             reach an aggregator, 2 invalid arguments, 78 invalid value.",
        )
        .arg(file_argument("statement", "STATEMENT").required(true).help("File written by zipnet descriptor sign"))
        .arg(file_option("descriptor").required(true).help("The instance's descriptor; an older copy will do"))
        .arg(flags::option("bootstrap", "PEERS").help("Further nodes to contact, as ID@HOST:PORT, separated by commas"))
        .arg(flags::switch("force").help("Publish it even if it ends the log that the nodes serve"))
        .arg(flags::duration_option("within").default_value("30s").help("Timeout, such as 500ms, 60s or 2m"))
}

pub(super) async fn run(matches: &ArgMatches) -> Outcome {
    let statement = read(required_path(matches, "statement"), parse_statement)?;
    let descriptor = read(required_path(matches, "descriptor"), Descriptor::parse)?;
    let mut updated = descriptor.clone();
    if let Some(newer) = adopt(&mut updated.operators, &statement)? {
        return Err(superseded(&statement, newer));
    }
    let ends_logs = !statement.declares.ended_logs.is_empty() && !matches.get_flag("force");
    let mut config = reader_config(descriptor, matches)?;
    let known = config.bootstrap.clone();
    config
        .bootstrap
        .extend(address_hints(&updated.operators).into_iter().filter(|hint| !known.contains(hint)));
    let node = Embedded::new(config, &BTreeMap::new()).map_err(|reason| reason.to_string())?;
    let (sender, mut contacts) = mpsc::unbounded_channel();
    let observe = move |event| {
        let contact = match event {
            Event::Linked { .. } => Ok(()),
            Event::PeerRefused { reason, .. } | Event::RefusedByPeer { reason, .. } => Err(reason),
            _ => return,
        };
        sender.send(contact).unwrap_or_default();
    };
    let (seen, mut records) = mpsc::unbounded_channel();
    let output = move |report: &Report| {
        if let Report::RecordSeen { record, confirmed: true, .. } = report {
            seen.send((record.log, record.round)).unwrap_or_default();
        }
    };
    let (handle, task) = node.spawn(Arc::new(observe), Box::new(output));
    let within: Duration = *matches.get_one("within").expect("it has a default");
    let mut only_servers = false;
    let publish = async {
        if ends_logs {
            while handle.statements().await?.peers.is_empty() {
                tokio::time::sleep(POLL).await;
            }
            tokio::time::sleep(RECORDS).await;
            if let Some(refusal) =
                ends_live_log(&statement, &std::iter::from_fn(|| records.try_recv().ok()).collect())
            {
                return Some(Err(refusal));
            }
        }
        deliver(&handle, &statement, &mut only_servers).await
    };
    let outcome = tokio::time::timeout(within.saturating_add(RECORDS * u32::from(ends_logs)), publish).await;
    let is_served =
        handle.statements().await.is_some_and(|known| reports(&known, &statement).next().is_some());
    handle.stop();
    let exit = task.await.map_err(|reason| format!("the reader failed: {reason}"))?;
    let contacts: Vec<_> = std::iter::from_fn(|| contacts.try_recv().ok()).collect();
    let line = match outcome {
        Ok(Some(outcome)) => outcome?,
        Ok(None) => return Err(format!("the reader stopped: {}", exit.reason)),
        Err(_) if only_servers => {
            return Err(
                "only servers have the statement, so clients may not get it yet: check that an aggregator \
                        is running with ZIPNET_DESCRIPTOR set. It then fetches the statement from them"
                    .to_owned(),
            );
        }
        Err(_) if is_served => {
            return Err(
                "timed out: no node has confirmed that it stored the statement; check their logs".to_owned()
            );
        }
        Err(_) if contacts.iter().any(Result::is_ok) => {
            return Err(
                "no node serves this operator's statements: set ZIPNET_DESCRIPTOR to this descriptor on \
                        the servers and aggregators"
                    .to_owned(),
            );
        }
        Err(_) => {
            return Err(match contacts.iter().rev().find_map(|contact| contact.err()) {
                Some(reason) => format!("the connection was refused ({}): {reason}", reason.name()),
                None => "timed out: no node answered; if the descriptor's addresses are outdated, pass --bootstrap"
                    .to_owned(),
            });
        }
    };
    flags::print(&format!(
        "{line}: statement {} of operator {}\n",
        statement.declares.sequence,
        statement.operator.short()
    ));
    if let Some(reason) = show::unusable(&updated) {
        flags::say(&format!("warning: {reason}"));
    }
    Ok(0)
}

/// Why a statement must not be published, given the newest round of each log that the nodes serve. An aggregator may still
/// serve an ended log beside the servers' new one.
fn ends_live_log(statement: &Statement, served: &BTreeMap<LogId, Round>) -> Option<String> {
    served.iter().find_map(|(log, newest)| {
        let (end, _) = statement.declares.ended_logs.get(log).filter(|(end, _)| end < newest || served.len() == 1)?;
        Some(format!(
            "the statement ends log {} at {end}, but the nodes still serve it, up to {newest}. Sign again with \
             --remove {log}, and take the ended log's position from zipnet archive --list; --force publishes it anyway",
            log.short()
        ))
    })
}

fn reader_config(descriptor: Descriptor, matches: &ArgMatches) -> Result<Config, String> {
    // The statement is public and signed, so it needs no attested recipient.
    let text = Descriptor { attestation: None, ..descriptor }.text();
    let mut variables = BTreeMap::from([
        (DESCRIPTOR.to_owned(), required_path(matches, "descriptor").display().to_string()),
        (content_key(DESCRIPTOR), text),
    ]);
    variables
        .extend(matches.get_one::<String>("bootstrap").map(|peers| (BOOTSTRAP.to_owned(), peers.clone())));
    let (config, _) = Config::reader_from_env(&variables, Build::CURRENT)
        .map_err(|mistakes| Vec::from_iter(mistakes.iter().map(ToString::to_string)).join("; "))?;
    Ok(config)
}

/// Returns the outcome once an aggregator reports the statement or a conflict is proven. `None` if the reader has stopped.
async fn deliver(
    handle: &Handle,
    statement: &Statement,
    only_servers: &mut bool,
) -> Option<Result<&'static str, String>> {
    let sequence = statement.declares.sequence;
    let (mut first_report, mut was_missing) = (None, false);
    loop {
        let known = handle.statements().await?;
        let held = known.operators.get(&statement.operator)?.declares.sequence;
        match adopt(&mut known.operators.clone(), statement) {
            Ok(None) => {}
            Ok(Some(newer)) => return Some(Err(superseded(statement, newer))),
            Err(conflict) => return Some(Err(conflict)),
        }
        // Peers report only numbers, so their statements are fetched first: one may differ and have the same number.
        if let Some(highest) = reports(&known, statement).map(|(_, reported)| reported).max() {
            let since = *first_report.get_or_insert_with(Instant::now);
            if highest <= held || since.elapsed() >= FETCH {
                was_missing |= handle.offer_statement(statement.clone()).await? == Ok(true);
            }
        }
        let has_it = |role| held == sequence && reports(&known, statement).any(|it| it == (role, sequence));
        if has_it(Role::Aggregator) {
            return Some(Ok(if was_missing { "published" } else { "already published" }));
        }
        was_missing |= reports(&known, statement).any(|(_, reported)| reported < sequence);
        *only_servers |= has_it(Role::Server);
        tokio::time::sleep(POLL).await;
    }
}

/// The role of each linked peer that serves this operator's statements, and the sequence number that it has.
fn reports(known: &Distribution, statement: &Statement) -> impl Iterator<Item = (Role, u64)> {
    known.peers.values().filter_map(|(role, sequences)| Some((*role, *sequences.get(&statement.operator)?)))
}

fn superseded(statement: &Statement, newer: u64) -> String {
    format!(
        "statement {} is superseded by statement {newer} of the same operator; to replace that one, sign again \
         with a --sequence above {newer}",
        statement.declares.sequence
    )
}
