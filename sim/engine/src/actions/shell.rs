//! Runs command lines on the nodes' machines, as their operators' shells would.
//!
//! | module | job |
//! | --- | --- |
//! | `validation` | finds mistakes in the commands before a run |
//! | `zipnet` | runs the program `zipnet`, and lets the power fail under it |
//! | `systemctl` | starts and stops a machine's service |
//! | `service` | reads the files of that service, and follows their changes |
//! | `utilities` | `cp`, `mv`, `rm`, `mkdir`, `echo` and `printf` |
//! | `expansion` | variables, braces and patterns in words |

mod expansion;
mod service;
mod systemctl;
mod utilities;
mod validation;
mod zipnet;

use std::path::Path;

use zipnet_scenarios_format::command::{Call, Command, Script};
use zipnet_scenarios_format::node::{Nodes, Which};

use self::expansion::Machine;
pub use self::validation::check_commands;
use crate::failure::{EarlyEnd, StepResult};
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::site::shells::Output;
use crate::vacuity::Effect;

/// How many of its last lines the failure of a command shows.
const SHOWN_LINES: usize = 12;

/// What a program has done.
struct Done {
    output: Output,
    effect: Effect,
    /// Whether a fault may have changed its output.
    was_interrupted: bool,
}

/// What is left to know of a command line that has succeeded.
pub(crate) struct Succeeded<'a> {
    effect: Effect,
    /// Its calls of `apply` from which a fault may have kept an offer.
    unanswered: Vec<&'a Call>,
}

impl From<Output> for Done {
    fn from(output: Output) -> Self {
        Self { output, effect: Effect::Had, was_interrupted: false }
    }
}

pub(super) async fn run_on<S: Site>(
    run: &mut Run<'_, S>,
    machines: &Nodes,
    script: &Script,
) -> StepResult<Effect> {
    let mut effects = Vec::new();
    let mut interrupted = Vec::new();
    for node in select_machines(run, machines).await? {
        for command in &script.0 {
            let Succeeded { effect, unanswered } = run_command(run, node, command).await?;
            effects.push(effect);
            interrupted.extend(unanswered.into_iter().map(|call| (node, call)));
        }
    }
    // A restart loses the offer of a server that has left, and the other machines offer that change only now.
    for (node, call) in interrupted {
        _ = run_call(run, node, call, false).await?;
    }
    Ok(Effect::any(effects))
}

async fn select_machines<S: Site>(run: &mut Run<'_, S>, machines: &Nodes) -> StepResult<Vec<NodeId>> {
    let mut selected = Vec::new();
    for reference in &machines.0 {
        let mut nodes = select::nodes(run, &Nodes(vec![reference.clone()]), Purpose::Configure).await?;
        if reference.which == Which::All {
            let cast = run.cluster.cast();
            nodes.retain(|node| cast.has_service(*node) && run.machines.of(*node).processes.is_some());
            nodes.sort_by_key(|node| run.cluster.leader(cast.home(reference)) == Some(*node));
        }
        selected.extend(nodes);
    }
    Ok(selected)
}

/// Runs one line, and fails the step unless it succeeds and prints what the file expects.
pub(crate) async fn run_command<'a, S: Site>(
    run: &mut Run<'_, S>,
    node: NodeId,
    command: &'a Command,
) -> StepResult<Succeeded<'a>> {
    // A value that a power failure has kept from the operator would be missing later.
    let may_lose_power = command.output.iter().all(|pattern| pattern.variable().is_none());
    let mut printed = String::new();
    let mut effects = Vec::new();
    let mut is_complete = true;
    let mut unanswered = Vec::new();
    for call in &command.calls {
        let Done { output, effect, was_interrupted } = run_call(run, node, call, may_lose_power).await?;
        printed += &Machine::of(run, node).as_seen_there(&format!("{}\n{}", output.stdout, output.stderr));
        if (output.code != 0) != call.must_fail {
            let how = if call.must_fail {
                "succeeds, but must fail".to_owned()
            } else {
                format!("exits with {}", output.code)
            };
            return Err(failure(run, node, command, &how, &printed));
        }
        effects.push(effect);
        is_complete &= !was_interrupted;
        if was_interrupted && zipnet::has_found_no_offer(call, &output) {
            unanswered.push(call);
        }
    }
    let mut rest = printed.as_str();
    for pattern in &command.output {
        // Results and notes are separate streams, so an earlier line may match too.
        let Some(word) = pattern.find(rest).or_else(|| pattern.find(&printed)) else {
            if !is_complete && pattern.variable().is_none() {
                continue;
            }
            return Err(failure(run, node, command, &format!("does not print `{}`", pattern.0), &printed));
        };
        run.shell_variables.extend(pattern.variable().map(|name| (name.to_owned(), word.to_owned())));
        rest = pattern.after(rest);
    }
    Ok(Succeeded { effect: Effect::any(effects), unanswered })
}

async fn run_call<S: Site>(
    run: &mut Run<'_, S>,
    node: NodeId,
    call: &Call,
    may_lose_power: bool,
) -> StepResult<Done> {
    let machine = Machine::of(run, node);
    let words = match machine.expand(run.cluster.site().files(), call) {
        Ok(words) => words,
        Err(reason) => return Ok(Output::of(Err(reason)).into()),
    };
    if let Some((name, value)) = call.assignment().and_then(|_| words[0].split_once('=')) {
        run.shell_variables.insert(name.to_owned(), value.to_owned());
        return Ok(Output::default().into());
    }
    let mut done = match words[0].as_str() {
        "zipnet" => zipnet::run(run, node, &machine, &words, call, may_lose_power).await?,
        "systemctl" => systemctl::run(run, node, &words[1..]).await?,
        "sleep" => {
            let duration = utilities::duration(&words[1..]).unwrap_or_default();
            super::wait(run, duration).await.map(|_| Output::default().into())?
        }
        _ => utilities::run(run.cluster.site().files(), &machine.shared, &words).into(),
    };
    if let Some(redirect) = &call.redirect
        && done.output.code == 0
    {
        let files = run.cluster.site().files();
        let text = core::mem::take(&mut done.output.stdout);
        let path = machine.expand_word(&redirect.path).map(|path| machine.shared.join(Path::new(&path)));
        done.output =
            Output::of(path.and_then(|path| utilities::write(files, &path, &text, redirect.appends)));
    }
    service::follow(run, node)?;
    service::follow_state(run, node)?;
    Ok(done)
}

fn failure<S: Site>(run: &Run<'_, S>, node: NodeId, command: &Command, how: &str, printed: &str) -> EarlyEnd {
    let lines = Vec::from_iter(printed.lines().filter(|line| !line.trim().is_empty()));
    let last = String::from_iter(
        lines[lines.len().saturating_sub(SHOWN_LINES)..].iter().map(|line| format!("\n  {line}")),
    );
    let hint = if last.contains("not found") { "\nnote: machines share only the current folder" } else { "" };
    let detail = format!("`{}` on {} {how}{last}{hint}", command.on_one_line(), run.cluster.name(node));
    run.failures().not_converged(Some(node), detail)
}
