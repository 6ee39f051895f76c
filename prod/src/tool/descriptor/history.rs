//! `zipnet descriptor history`: signs up to which rounds an operator's former servers confirm archived records.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use clap::{ArgAction, ArgMatches, Command};
use zipnet::Position;
use zipnet_core::crypto::key::Identity;
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_core::signatures::history::{History, Term};
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_input::{FILE_BYTES_MAX, text as read_text};
use zipnet_link::config::descriptor::{HISTORY_BYTES_MAX, history_text, parse_history, parse_statement};
use zipnet_reader::layout::{HISTORIES, history_name, parse_log};

use super::sign::{last_statement_path, read_key};
use super::{Document, file_option, read, required_path};
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::tool::records::reader::round;
use crate::{files, flags, terminal};

pub(super) fn command() -> Command {
    Command::new("history")
        .about("Sign a file that tells archive readers until which round to trust former servers; works offline")
        .override_usage("zipnet descriptor history --key <FILE> --previous <FILE>\n         --until <POSITION> --to <FOLDER>")
        .after_help(
            "Run it whenever a statement names a new server, unless zipnet deployment publish has your key. It adds to FOLDER/history/OPERATOR.json, which every \
             archive should serve. Without that file, readers get the rounds before that server as provisional. \
             An earlier log also needs its end in the operators' statements; see sign --ended-log.",
        )
        .arg(file_option("key").required(true).help("The operator's offline key"))
        .arg(file_option("previous").required(true).help("The statement that is replaced, or a descriptor that contains it"))
        .arg(flags::option("until", "POSITION").required(true).action(ArgAction::Append).help(
            "Its last round in a log: LOG:ROUND, a position, or a file with the output of zipnet archive --list; repeatable",
        ))
        .arg(file_option("to").value_name("FOLDER").required(true).help("An archive's folder, or one that is copied into it"))
}

pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let [key_path, previous, folder] = ["key", "previous", "to"].map(|name| required_path(matches, name));
    let key = read_key(key_path)?;
    let Some(replaced) = read(previous, Document::parse)?.statement(&key.peer()) else {
        bail!("{} has no statement of this key, {}", previous.display(), key.peer().short());
    };
    let sequence = replaced.declares.sequence;
    if read(&last_statement_path(key_path), parse_statement)
        .is_ok_and(|last| last.declares.sequence == sequence)
    {
        bail!(
            "no statement has replaced statement {sequence}: pass a descriptor or statement from before the change as \
             --previous, or sign the next statement first"
        );
    }
    let until = until(matches)?;
    let (path, history) = extend(folder, &key, &replaced, |term, path| {
        for (log, last) in until {
            if let Err(known) = term.end(log, last) {
                bail!(
                    "statement {sequence} already ends at {known} of log {}, not at {last}. To correct that, move {} away and \
                     sign all terms again; copies of that file stay valid",
                    log.short(),
                    path.display()
                );
            }
        }
        Ok(())
    })?;
    terminal::to_stderr(&summary(&history));
    terminal::raw_to_stdout(&format!("{}\n", path.display()));
    Ok(0)
}

/// Signs the history in a folder again, after `end` has set the last rounds of a replaced statement. Returns it with its path.
pub(super) fn extend(
    folder: &Path,
    key: &Identity,
    replaced: &Statement,
    end: impl FnOnce(&mut Term, &Path) -> Result<(), CliError>,
) -> Result<(PathBuf, History), CliError> {
    let (operator, Declaration { instance, sequence, servers, .. }) =
        (replaced.operator, replaced.declares.clone());
    let _lock = lock(folder)?;
    let path = folder.join(history_name(operator));
    let mut terms = signed_terms(&path, operator, &instance)?;
    let term =
        terms.entry(sequence).or_insert_with(|| Term { servers: servers.clone(), until: BTreeMap::new() });
    if term.servers != servers {
        bail!("{} has other servers for statement {sequence}", path.display());
    }
    end(term, &path)?;
    let history = History::sign(instance, terms, key);
    let text = history_text(&history);
    if text.len() as u64 > HISTORY_BYTES_MAX {
        bail!("the history would exceed the {HISTORY_BYTES_MAX} bytes that readers fetch");
    }
    let written = files::replace(&path, text.as_bytes()).map(|()| make_public(&path, 0o644));
    written.path_context("failed to write", &path)?;
    Ok((path, history))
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

/// The terms that the file already has.
fn signed_terms(path: &Path, operator: PeerId, instance: &str) -> Result<BTreeMap<u64, Term>, CliError> {
    if !path.try_exists().path_context("failed to read", path)? {
        return Ok(BTreeMap::new());
    }
    let history = read(path, parse_history)?;
    if history.operator != operator || history.instance != instance {
        bail!("{} belongs to another key or instance", path.display());
    }
    Ok(history.terms)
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

fn summary(history: &History) -> String {
    let mut lines =
        vec![format!("signed the history of operator {} for {}", history.operator.short(), history.instance)];
    for (sequence, Term { servers, until }) in &history.terms {
        lines.push(format!("  statement {sequence}"));
        lines.extend(servers.iter().map(|server| format!("    server {}", server.short())));
        lines.extend(until.iter().map(|(log, last)| format!("    until {last} of log {}", log.short())));
    }
    lines.join("\n")
}
