//! Reads a step's `run`, and refuses what a scenario with commands cannot have.

use core::ops::Range;

use zipnet_core::types::id::Role;

use crate::argument;
use crate::body::Body;
use crate::command::{Script, is_blank};
use crate::diagnostic::Kind;
use crate::node::{NodeRef, Nodes, Which};
use crate::reader::Reader;
use crate::scenario::{Bootstrap, Identity, Placed, Scenario, Schema};
use crate::verbs::Do;
use crate::words::State;

/// The lines from one prompt that names machines to the next.
struct Session<'a> {
    machines: &'a str,
    /// Each command with its output, and where its first line is in the file.
    commands: Vec<(Range<usize>, String)>,
}

/// The actions that `run` stands for. On a single machine, each command is one.
pub(super) fn read(body: &mut Body<'_, '_, '_>) -> Option<Vec<Placed<Do>>> {
    let Some(value) = body.value("run") else { return Some(Vec::new()) };
    let text =
        argument::text(body.reader, value, || "command lines, such as 'server-1$ zipnet status'".to_owned())?;
    // Notes from a web page have other blanks.
    let text = text.replace(['\t', '\u{a0}'], " ");
    if let Some(line) = text.lines().map(str::trim).find(|line| lacks_prompt(line)) {
        let span = body.reader.text_within(line, value.span()).unwrap_or_else(|| value.span());
        let expected = "a prompt such as `server-1$ ` or `server-1,server-2$ ` before a command (output that looks like \
                        one begins with `…`)";
        body.reader.error(Kind::Syntax, span, expected, format!("`{line}`"));
        return None;
    }
    let sessions = split(body.reader, &text, value.span())?;
    // Every session is read, so that every error is seen.
    let actions = Vec::from_iter(sessions.iter().map(|session| actions_of(body.reader, session)));
    Some(actions.into_iter().collect::<Option<Vec<_>>>()?.concat())
}

/// Whether a line is meant as a command, but would be read as output or as a comment.
fn lacks_prompt(line: &str) -> bool {
    let is_program = |word: &str| ["zipnet", "systemctl", "sudo"].contains(&word);
    match Vec::from_iter(line.split_whitespace().take(2))[..] {
        [] => false,
        ["#", second] => is_program(second),
        [first, _] if first.ends_with('$') => false,
        [first, second] if first.ends_with(',') || first.ends_with('#') => {
            second.ends_with('$') || is_program(second)
        }
        [first, ..] => {
            is_program(first) || first.find('$').is_some_and(|sign| sign > 0 && !first.starts_with('-'))
        }
    }
}

fn split<'a>(reader: &mut Reader<'_>, text: &'a str, whole: Range<usize>) -> Option<Vec<Session<'a>>> {
    let mut sessions: Vec<Session<'_>> = Vec::new();
    let mut span = whole.start..whole.start;
    for line in text.lines().filter(|line| !is_blank(line)) {
        span = reader.text_within(line.trim(), span.end..whole.end).unwrap_or(whole.start..whole.start);
        let prompt = line.trim_start().split_once("$ ").filter(|(machines, _)| !machines.contains(' '));
        if let Some((machines, _)) = prompt.filter(|(machines, _)| !machines.is_empty()) {
            sessions.push(Session { machines, commands: Vec::new() });
        }
        let Some(session) = sessions.last_mut() else { break };
        match (prompt, session.commands.last_mut()) {
            (None, Some((_, command))) => *command += &format!("\n{line}"),
            (typed, _) => {
                session.commands.extend(typed.map(|(_, typed)| (span.clone(), format!("$ {typed}"))))
            }
        }
    }
    if sessions.is_empty() {
        let expected = "a machine before the first command, as in `server-1$ zipnet status`";
        reader.error(Kind::Missing, span, expected, "none");
        return None;
    }
    Some(sessions)
}

fn actions_of(reader: &mut Reader<'_>, session: &Session<'_>) -> Option<Vec<Placed<Do>>> {
    let start = session.commands[0].0.start;
    let node = machines(reader, session.machines, start..start + session.machines.len())?;
    let mut scripts: Vec<(usize, Script)> = Vec::new();
    let is_single = node.0.len() == 1 && matches!(node.0[0].which, Which::Number(_) | Which::Each);
    for (span, text) in &session.commands {
        let parsed = text.parse::<Script>();
        let script = parsed
            .map_err(|expected| reader.error(Kind::Syntax, span.clone(), expected, "this line"))
            .ok()?;
        match scripts.last_mut() {
            Some((_, earlier)) if !is_single => earlier.0.extend(script.0),
            Some(_) | None => scripts.push((span.start, script)),
        }
    }
    let action = |(start, commands)| Placed {
        place: reader.place(start),
        verb: Do::Run { node: node.clone(), commands },
    };
    Some(scripts.into_iter().map(action).collect())
}

/// Reads `server-1..3,aggregator-1`.
fn machines(reader: &mut Reader<'_>, prompt: &str, span: Range<usize>) -> Option<Nodes> {
    let mut nodes = Vec::new();
    for written in prompt.split(',') {
        let Some((first, last)) = written.split_once("..") else {
            nodes.push(argument::node(reader, written, span.clone())?);
            continue;
        };
        let stem = first.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let first = argument::node(reader, first, span.clone())?;
        let last = argument::node(reader, &format!("{stem}{last}"), span.clone())?;
        match (first.which, last.which) {
            (Which::Number(from), Which::Number(to)) if from <= to => {
                nodes.extend(
                    (from..=to).map(|number| NodeRef { which: Which::Number(number), ..first.clone() }),
                );
            }
            _ => reader.error(
                Kind::UnknownNode,
                span.clone(),
                "a range such as `server-1..3`",
                format!("`{written}`"),
            ),
        }
    }
    (!nodes.is_empty()).then_some(Nodes(nodes))
}

/// Reports what cannot be combined with the scenario's commands.
pub(super) fn check(reader: &mut Reader<'_>, scenario: &Scenario) {
    let mut actions = scenario.steps.iter().flat_map(|step| &step.acts);
    let Some(first) = actions.clone().find(|action| matches!(action.verb, Do::Run { .. })) else { return };
    let span = reader.word_at(first.place);
    if scenario.schema == Schema::One {
        return reader.error(Kind::UnknownKey, span, "`schema = 2` in a file with commands", "schema 1");
    }
    if !scenario.is_operated() {
        return;
    }
    if let Some(found) = unsupported_setup(scenario) {
        let expected = "a deployment that the simulator can found with commands";
        reader.error(Kind::ImpossibleTopology, span, expected, found);
    }
    while let Some((place, advice)) =
        actions.find_map(|action| Some((action.place, command_for(&action.verb)?)))
    {
        let expected = format!(
            "a command such as `{advice}`, because the nodes start from the files that commands write"
        );
        reader.error(Kind::Unreachable, reader.word_at(place), expected, "a verb that edits a node");
    }
}

fn unsupported_setup(scenario: &Scenario) -> Option<&'static str> {
    let main = scenario.main();
    let starts = |role| (1..=main.count(role)).any(|number| main.starts(role, number));
    let has_readers = !(main.readers.is_empty() && main.resuming.is_empty());
    let obstacles = [
        (scenario.deployments.len() > 1, "a second instance"),
        (main.gated.is_some(), "TDX guests"),
        (has_readers, "readers"),
        (
            scenario.is_founded_by_commands() && !main.archives.is_empty(),
            "archives, unless the steps found the instance",
        ),
        (
            scenario.operators.iter().any(|servers| *servers > 1),
            "an operator with several servers; add them in a step",
        ),
        (scenario.floors.servers.is_some(), "`min_servers`"),
        (
            scenario.generated.as_ref().is_some_and(|it| it.features),
            "`features`, which adds guests and readers",
        ),
        (
            !scenario.hardened && Role::ALL.into_iter().any(starts),
            "an open instance that runs before the first step",
        ),
    ];
    obstacles.into_iter().find(|(applies, _)| *applies).map(|(_, obstacle)| obstacle)
}

/// The command that does the work of a verb which edits a node's files.
fn command_for(action: &Do) -> Option<&'static str> {
    Some(match action {
        Do::Start {
            identity: Identity::Same,
            state: State::Keep | State::Empty,
            env,
            bootstrap: Bootstrap::Default,
            ..
        } if env.0.is_empty() => return None,
        Do::Start { .. } | Do::TryStart { .. } | Do::SetEnv { .. } => "echo NAME=VALUE >>$conf.env",
        Do::AllowClients { .. } | Do::AllowServers { .. } => "zipnet deployment add",
        Do::PublishStatement { .. } => "zipnet deployment publish",
        Do::SetDescriptor { .. } => "zipnet deployment set",
        Do::EndLogs { .. } => "zipnet descriptor sign --ended-log",
        _ => return None,
    })
}
