//! `zipnet descriptor history`: signs up to which rounds an operator's former servers confirm archived records.

pub(super) mod draft;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{ArgAction, ArgMatches, Command};
use zipnet::Position;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::{LogId, Round};
use zipnet_input::{FILE_BYTES_MAX, text as read_text};
use zipnet_link::config::descriptor::{parse_history, parse_statement};
use zipnet_process::{flags, terminal};
use zipnet_reader::layout::parse_log;

use self::draft::HistoryDraft;
use super::sign::{Key, last_statement_path, read_key};
use super::{Document, file_option, read, required_path};
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::tool::records::reader::round;

pub(super) fn command() -> Command {
    Command::new("history")
        .about("Sign a file that tells archive readers until which round to trust former servers; works offline")
        .override_usage("zipnet descriptor history --key <FILE> --previous <FILE>\n         --until <POSITION> --to <FOLDER>\n       \
             zipnet descriptor history --key <FILE> --merge <FILE> --to <FOLDER>")
        .after_help(
            "Run it whenever a statement names a new server, unless zipnet deployment publish has your key. It adds to FOLDER/history/OPERATOR.json, which every \
             archive should serve, and keeps a copy beside the key, as KEY.history. \
             Without that file, readers get the rounds before that server as provisional. \
             An earlier log also needs its end in the operators' statements; see sign --ended-log.",
        )
        .arg(file_option("key").required(true).help("The operator's offline key"))
        .arg(file_option("previous").required_unless_present("merge").requires("until").help("The statement that is replaced, or a descriptor that contains it"))
        .arg(flags::option("until", "POSITION").requires("previous").action(ArgAction::Append).help(
            "Its last round in a log: LOG:ROUND, a position, or a file with the output of zipnet archive --list; repeatable",
        ))
        .arg(flags::switch("shorten").requires("until").help("Let --until replace a later round that was signed by mistake"))
        .arg(file_option("merge").action(ArgAction::Append).help("Another history of this key, whose terms are added; repeatable"))
        .arg(file_option("to").value_name("FOLDER").required(true).help("An archive's folder, or one that is copied into it"))
}

pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let key_path = required_path(matches, "key");
    let key = Key { identity: read_key(key_path)?, path: key_path.to_owned() };
    let replaced =
        matches.get_one::<PathBuf>("previous").map(|path| read_replaced(path, &key)).transpose()?;
    let until = until(matches)?;
    let mut copies = Vec::new();
    for path in matches.get_many::<PathBuf>("merge").into_iter().flatten() {
        copies.push((path, read(path, parse_history)?));
    }
    let instance = match (&replaced, copies.first()) {
        (Some(statement), _) => &statement.declares.instance,
        (None, Some((_, history))) => &history.instance,
        (None, None) => unreachable!("clap requires --previous or --merge"),
    };

    let mut draft = HistoryDraft::open(required_path(matches, "to"), &key, instance)?;
    for (path, history) in &copies {
        draft.merge(history).path_context("failed to use", path)?;
    }
    if let Some(replaced) = &replaced {
        check_ends(&draft, replaced.declares.sequence, &until, matches)?;
        draft.end_term(replaced, &until)?;
    }

    let path = draft.sign()?;
    terminal::raw_to_stdout(&format!("{}\n", path.display()));
    Ok(0)
}

/// The key's statement in this file, which must not be its newest one.
fn read_replaced(path: &Path, key: &Key) -> Result<Statement, CliError> {
    let operator = key.identity.peer();
    let Some(replaced) = read(path, Document::parse)?.statement(&operator) else {
        bail!("{} has no statement of this key, {}", path.display(), operator.short());
    };
    let sequence = replaced.declares.sequence;
    let newest = read(&last_statement_path(&key.path), parse_statement);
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
    matches: &ArgMatches,
) -> Result<(), CliError> {
    let Some(term) = draft.terms().get(&sequence) else { return Ok(()) };
    for (log, last) in until {
        let Some(known) = term.until.get(log) else { continue };
        let advice = if last > known {
            "A later end could give its servers the rounds of their successors"
        } else if last < known && !matches.get_flag("shorten") {
            "Pass --shorten to correct that; copies of the earlier file stay valid"
        } else {
            continue;
        };
        bail!("statement {sequence} already ends at {known} of log {}, not at {last}. {advice}", log.short());
    }
    Ok(())
}

/// The last round of each log in `--until`.
fn until(matches: &ArgMatches) -> Result<BTreeMap<LogId, Round>, CliError> {
    let mut until = BTreeMap::new();
    for given in matches.get_many::<String>("until").into_iter().flatten() {
        for (log, last) in last_rounds(given)? {
            if let Some(other) = until.insert(log, last).filter(|other| *other != last) {
                bail!("--until has both {other} and {last} for log {}", log.short());
            }
        }
    }
    Ok(until)
}

/// Reads a round from the argument, or one from each line of the file that it names.
fn last_rounds(given: &str) -> Result<Vec<(LogId, Round)>, CliError> {
    if let Some(last) = last_round(given) {
        return Ok(vec![last]);
    }
    let text = read_text(Path::new(given), FILE_BYTES_MAX).with_context(|| {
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
