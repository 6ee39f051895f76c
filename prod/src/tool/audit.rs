//! `zipnet audit`: what the audit logs of an instance show.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use clap::{Arg, ArgAction, ArgMatches, Command};
use zipnet_reports::Exit;
use zipnet_reports::audit::{Audit, Broadcast, Judgement, extract};
use zipnet_reports::audit_log::{AuditLog, SUFFIX};

use super::Outcome;
use crate::flags;
use crate::journal::LATEST;

/// The command line.
pub(super) fn command() -> Command {
    Command::new("audit")
        .about("Check the audit logs of an instance: whether they are whole, and whether everything held; works offline")
        .after_help(
            "Exit codes: 0 nothing is violated, 1 something is, 2 a flag is wrong, 3 something is missing in the logs.",
        )
        .arg(Arg::new("log").required(true).action(ArgAction::Append).value_name("PATH").help(
            "Files or folders of ZIPNET_AUDIT_LOG, of as many nodes as possible",
        ))
        .arg(Arg::new("broadcasts").long("broadcasts").value_name("FILE").help(
            "What zipnet tail --format json has printed, to be compared with its signatures and with the logs",
        ))
        .arg(Arg::new("extract").long("extract").value_name("FILE").help(
            "Write a scenario for zipnet-sim in which nodes start, stop and are killed as in the logs; the file must not exist",
        ))
}

/// Reads the logs, and says what they show.
///
/// # Errors
/// If there is no log, a file cannot be read, or the scenario cannot be written.
pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let mut files = Vec::new();
    for path in matches.get_many::<String>("log").expect("it is required") {
        collect(Path::new(path), &mut files).map_err(|reason| format!("failed to read {path}: {reason}"))?;
    }
    if files.is_empty() {
        return Err(format!("there is no audit log: their names end with {SUFFIX}"));
    }
    let read = |path: &PathBuf| {
        let bytes = fs::read(path).map_err(|reason| reason.to_string());
        bytes
            .and_then(|bytes| AuditLog::read(&bytes))
            .map_err(|reason| format!("{} is of no use: {reason}", path.display()))
    };
    let logs = files.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    // A file without a first line is what a power failure leaves.
    let empty = files.iter().zip(&logs).filter(|(_, log)| log.is_none());
    let empty: Vec<_> =
        empty.map(|(path, _)| format!("{}, which ends before its first line", path.display())).collect();
    let logs: Vec<_> = logs.into_iter().flatten().collect();
    if logs.is_empty() {
        return Err("every file ends before it says whose log it is".to_owned());
    }
    let instance = &logs[0].header.instance;
    if let Some(other) = logs.iter().find(|log| log.header.instance != *instance) {
        return Err(format!(
            "these are logs of {instance:?} and of {:?}: audit one instance at a time",
            other.header.instance
        ));
    }
    let scenario = matches.get_one::<String>("extract").map(|path| (path, extract(logs.clone())));
    let mut audit = match matches.get_one::<String>("broadcasts") {
        Some(path) => Audit::with_broadcasts(logs, &broadcasts(path)?),
        None => Audit::of(logs),
    };
    audit.not_audited.extend(empty);
    flags::print(&text(&audit));
    if let Some((path, text)) = scenario {
        let text = text.map_err(|reason| format!("failed to extract a scenario: {reason}"))?;
        // Whoever forgets the name before a list of logs must not lose the first of them.
        let written = fs::File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
        written.map_err(|reason| format!("failed to write {path}: {reason}"))?;
    }
    Ok(audit.exit().code())
}

fn broadcasts(path: &str) -> Result<Vec<Broadcast>, String> {
    let bytes = fs::read(path).map_err(|reason| format!("failed to read {path}: {reason}"))?;
    let lines: Result<_, _> = serde_json::Deserializer::from_slice(&bytes).into_iter().collect();
    lines.map_err(|reason| {
        format!("{path} is not what zipnet tail --format json prints: {}", super::misplaced(&reason))
    })
}

/// The files behind a path: itself, or those of a folder and the folders in it.
fn collect(path: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    if !fs::metadata(path)?.is_dir() {
        files.push(path.to_owned());
        return Ok(());
    }
    for entry in fs::read_dir(path)? {
        let path = entry?.path();
        if path.is_dir() || path.to_string_lossy().ends_with(SUFFIX) {
            collect(&path, files)?;
        }
    }
    Ok(())
}

fn time(at: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_micros(at).min(LATEST)).to_string()
}

fn text(audit: &Audit) -> String {
    let mut lines = Vec::new();
    for node in &audit.nodes {
        let (from, to) = node.between;
        let processes = if node.processes == 1 {
            "1 process".to_owned()
        } else {
            format!("{} processes", node.processes)
        };
        let (name, facts) = (&node.name, node.entries);
        lines.push(format!("{name}: {facts} facts of {processes}, {} to {}", time(from), time(to)));
        lines.push(format!("    signed by {}", node.peer));
        lines.extend(
            node.witnesses.iter().map(|(name, facts)| format!("    {name} vouches for {facts} of them")),
        );
    }
    lines.extend(audit.not_audited.iter().map(|what| format!("not audited: {what}")));
    lines.push(String::new());
    for check in &audit.checks {
        lines.push(format!("{:<12} {:<17} {}", check.judgement.to_string(), check.name, check.sentence));
        match &check.judgement {
            Judgement::Verified => {}
            Judgement::Violated { detail, at } => {
                let at = at.map(|at| format!("{}: ", time(at))).unwrap_or_default();
                lines.push(format!("{:31}{at}{detail}", ""));
            }
            Judgement::CannotTell { why } => lines.push(format!("{:31}{why}", "")),
        }
    }
    let count = |is: fn(&Judgement) -> bool| audit.checks.iter().filter(|check| is(&check.judgement)).count();
    let verified = count(|judgement| *judgement == Judgement::Verified);
    let violated = count(|judgement| matches!(judgement, Judgement::Violated { .. }));
    let rest = audit.checks.len() - verified - violated;
    let conclusion = match audit.exit() {
        Exit::Held => "nothing is violated",
        Exit::Violated => "something is violated",
        _ => "something is missing in the logs, and nothing else is violated",
    };
    lines.push(format!("\n{verified} verified, {violated} violated, {rest} cannot be told: {conclusion}\n"));
    flags::tame(&lines.join("\n")).into_owned()
}
