//! `zipnet descriptor history`: signs up to which rounds an operator's former servers confirm archived records.

pub(super) mod draft;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::descriptor::statements::{Key, last_statement_path, read_key};
use crate::error::{CliError, Context as _, Outcome, bail};
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::{LogId, Round};
use zipnet_flags::digits::round;
use zipnet_link::config::descriptor::{parse_history, parse_statement};
use zipnet_reader::Position;
use zipnet_reader::layout::parse_log;

use self::draft::HistoryDraft;
use super::Document;
use crate::descriptor::read;
use crate::system::Host;

/// Sign a file that tells archive readers until which round to trust former servers; works offline.
#[derive(clap::Args)]
#[command(
    override_usage = "zipnet descriptor history --key <FILE> --previous <FILE>\n         --until <POSITION> --to \
        <FOLDER>\n       zipnet descriptor history --key <FILE> --merge <FILE> --to <FOLDER>",
    after_help = "Run it whenever a statement names a new server, unless zipnet deployment publish has your key. \
        It adds to FOLDER/history/OPERATOR.json, which every archive should serve, and keeps a copy \
        beside the key, as KEY.history. Without that file, readers get the rounds before that server as \
        provisional. An earlier log also needs its end in the operators' statements; see sign \
        --ended-log."
)]
pub(crate) struct Arguments {
    /// The operator's offline key.
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// The statement that is replaced, or a descriptor that contains it.
    #[arg(long, value_name = "FILE", required_unless_present = "merge", requires = "until")]
    previous: Option<PathBuf>,
    /// Its last round in a log: LOG:ROUND, a position, or a file with the output of zipnet archive --list;
    /// repeatable.
    #[arg(long, value_name = "POSITION", requires = "previous")]
    until: Vec<String>,
    /// Let --until replace a later round that was signed by mistake.
    #[arg(long, requires = "until")]
    shorten: bool,
    /// Another history of this key, whose terms are added; repeatable.
    #[arg(long, value_name = "FILE")]
    merge: Vec<PathBuf>,
    /// An archive's folder, or one that is copied into it.
    #[arg(long, value_name = "FOLDER")]
    to: PathBuf,
}

pub(super) fn run(host: &Host, arguments: &Arguments) -> Outcome {
    let key_path = &arguments.key;
    let key = Key { identity: read_key(host, key_path)?, path: key_path.to_owned() };
    let replaced = arguments.previous.as_ref().map(|path| read_replaced(host, path, &key)).transpose()?;
    let until = until(host, arguments)?;
    let mut copies = Vec::new();
    for path in &arguments.merge {
        copies.push((path, read(host, path, parse_history)?));
    }
    let instance = match (&replaced, copies.first()) {
        (Some(statement), _) => &statement.declares.instance,
        (None, Some((_, history))) => &history.instance,
        (None, None) => unreachable!("clap requires --previous or --merge"),
    };

    let mut draft = HistoryDraft::open(host, &arguments.to, &key, instance)?;
    for (path, history) in &copies {
        draft.merge(history).path_context("failed to use", path)?;
    }
    if let Some(replaced) = &replaced {
        check_ends(&draft, replaced.declares.sequence, &until, arguments)?;
        draft.end_term(replaced, &until)?;
    }

    let path = draft.sign()?;
    host.raw_to_stdout(&format!("{}\n", path.display()));
    Ok(0)
}

/// The key's statement in this file, which must not be its newest one.
fn read_replaced(host: &Host, path: &Path, key: &Key) -> Result<Statement, CliError> {
    let operator = key.identity.peer();
    let Some(replaced) = read(host, path, Document::parse)?.statement(&operator) else {
        bail!("{} has no statement of this key, {}", path.display(), operator.short());
    };
    let sequence = replaced.declares.sequence;
    let newest = read(host, &last_statement_path(&key.path), parse_statement);
    if newest.is_ok_and(|newest| newest.declares.sequence == sequence) {
        bail!(
            "no statement has replaced statement {sequence}: pass a descriptor or statement from before the change as \
             --previous, or sign the next statement first"
        );
    }
    Ok(replaced)
}

/// Refuses to change an end that is signed, except to an earlier one with `--shorten`.
fn check_ends(
    draft: &HistoryDraft<'_>,
    sequence: u64,
    until: &BTreeMap<LogId, Round>,
    arguments: &Arguments,
) -> Result<(), CliError> {
    let Some(term) = draft.terms().get(&sequence) else { return Ok(()) };
    for (log, last) in until {
        let Some(known) = term.until.get(log) else { continue };
        let advice = if last > known {
            "A later end could give its servers the rounds of their successors"
        } else if last < known && !arguments.shorten {
            "Pass --shorten to correct that; copies of the earlier file stay valid"
        } else {
            continue;
        };
        bail!("statement {sequence} already ends at {known} of log {}, not at {last}. {advice}", log.short());
    }
    Ok(())
}

/// The last round of each log in `--until`.
fn until(host: &Host, arguments: &Arguments) -> Result<BTreeMap<LogId, Round>, CliError> {
    let mut until = BTreeMap::new();
    for given in &arguments.until {
        for (log, last) in last_rounds(host, given)? {
            if let Some(other) = until.insert(log, last).filter(|other| *other != last) {
                bail!("--until has both {other} and {last} for log {}", log.short());
            }
        }
    }
    Ok(until)
}

/// Reads a round from the argument, or one from each line of the file that it names.
fn last_rounds(host: &Host, given: &str) -> Result<Vec<(LogId, Round)>, CliError> {
    if let Some(last) = last_round(given) {
        return Ok(vec![last]);
    }
    let text = host.text(Path::new(given)).with_context(|| {
        format!("--until {given} is not LOG:ROUND with the log's whole id, a position or a file")
    })?;
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
    let rounds = lines.map(|(line, number): (_, u32)| {
        last_round(line)
            .ok_or_else(|| format!("line {number} of {given} is neither LOG:ROUND nor a position"))
    });
    let rounds = rounds.collect::<Result<Vec<_>, _>>()?;
    if rounds.is_empty() {
        bail!("{given} is empty");
    }
    Ok(rounds)
}

fn last_round(text: &str) -> Option<(LogId, Round)> {
    if let Ok((log, round, _)) = text.parse().map(|position: Position| position.parts()) {
        return Some((log, round));
    }
    let (log, last) = text.trim().split_once(':')?;
    Some((parse_log(log)?, round(last).ok()?))
}
