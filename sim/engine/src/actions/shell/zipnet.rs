//! Runs the program `zipnet` on a machine, and keeps the run's notes in step with what it does.

use core::time::Duration;
use std::path::Path;

use zipnet_core::types::time::Time;
use zipnet_facts::variable::MAX_ABSENT;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::parse_peer;
use zipnet_operator::{APPLIED, NOTHING_TO_CHANGE};
use zipnet_scenarios_format::command::Call;
use zipnet_scenarios_format::words::{Aspect, DiskFate};

use super::expansion::Machine;
use super::{Done, service, systemctl};
use crate::actions::planned_stops;
use crate::cluster::MAIN;
use crate::failure::StepResult;
use crate::pauses;
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::site::shells::{CommandState, Invocation, Output};
use crate::vacuity::Effect;

/// On odd seeds, the power fails under this many of a thousand commands, if they write enough.
const POWER_FAILURE_PERMILLE: u32 = 400;
/// A change and its installation take about this many writes.
const WRITES_MAX: u64 = 60;
const BOOT_TIME: Duration = Duration::from_secs(2);

/// After this time without a fault, the nodes have their links and a leader again.
const SETTLING: Duration = Duration::from_secs(30);

/// How long an operator waits for a machine that a fault has stopped.
const OUTAGE_MAX: Duration = Duration::from_secs(300);

/// The commands of `zipnet deployment` that refuse to make their change twice.
const EDITS: [&str; 8] = ["create", "add", "remove", "rotate", "move", "set", "count", "cancel"];

pub(super) async fn run<S: Site>(
    run: &mut Run<'_, S>,
    node: NodeId,
    machine: &Machine,
    words: &[String],
    call: &Call,
    may_lose_power: bool,
) -> StepResult<Done> {
    let arguments = Vec::from_iter(words[1..].iter().map(String::as_str));
    while run.faults.releases_before(node, run.now().after(OUTAGE_MAX)) {
        run.wait_briefly().await?;
    }
    if !call.must_fail && matches!(arguments[..], ["stop" | "leave", ..] | ["deployment", "retire", ..]) {
        run.take_from_faults(node)?;
        run.progress.add_acted_on(&[node]);
        run.cluster.cast_mut().keep_down(node);
    }
    let is_change = may_lose_power
        && !call.must_fail
        && matches!(arguments[..], ["deployment", command, ..] if command != "retire");
    let power_fails_after = if is_change { draw_power_failure(run) } else { None };
    let invocation =
        Invocation { words: words.to_vec(), environment: machine.environment(), power_fails_after };

    let mut done = execute_under_faults(run, node, call, &invocation).await?;
    if call.takes_offers() && !done.was_interrupted && done.output.stdout.contains(NOTHING_TO_CHANGE) {
        done.effect = Effect::Missing(format!("{} had nothing to apply", run.cluster.name(node)));
    }
    if done.output.code == 0 {
        service::follow(run, node)?;
        take_notes(run, node, &arguments, &done.output);
        if let ["deployment", "publish", folder, ..] = arguments[..] {
            note_publication(run, &machine.shared.join(folder));
        }
    }
    planned_stops::note_wait(run);
    Ok(done)
}

/// Runs it, and repeats it if a fault may have made it fail.
async fn execute_under_faults<S: Site>(
    run: &mut Run<'_, S>,
    node: NodeId,
    call: &Call,
    invocation: &Invocation,
) -> StepResult<Done> {
    let mut began = run.now();
    let mut done = match execute(run, node, invocation.clone()).await? {
        Some(output) => Done::from(output),
        None => Done { was_interrupted: true, ..recover(run, node, invocation).await?.into() },
    };

    while !call.must_fail && calm_from(run) > began {
        done.was_interrupted = true;
        if done.output.code == 0 && !has_found_no_offer(call, &done.output) {
            break;
        }
        while run.now() < calm_from(run) {
            run.wait_briefly().await?;
        }
        began = run.now();
        let repeated = repeat(run, node, invocation).await?;
        done.output = Output { stdout: done.output.stdout + &repeated.stdout, ..repeated };
    }
    Ok(done)
}

fn draw_power_failure<S: Site>(run: &Run<'_, S>) -> Option<u32> {
    if run.progress.step().is_none() || !run.scenario().mild_faults {
        return None;
    }
    let is_odd_seed = run.progress.chance().seed() % 2 == 1;
    let failing_write = run.progress.step_stream().decide(|step| {
        step.count(Aspect::Operations, |random| {
            if is_odd_seed && random.permille(POWER_FAILURE_PERMILLE) {
                random.range(1, WRITES_MAX)
            } else {
                0
            }
        })
    });
    u32::try_from(failing_write).ok()?.checked_sub(1)
}

/// Runs it to its end. `None` if the machine has lost its power.
async fn execute<S: Site>(
    run: &mut Run<'_, S>,
    node: NodeId,
    invocation: Invocation,
) -> StepResult<Option<Output>> {
    run.site().launch(node, invocation).map_err(|refusal| run.failures().unsupported(refusal))?;
    loop {
        run.wait_briefly().await?;
        match run.site().poll_command() {
            CommandState::Running => service::follow(run, node)?,
            CommandState::CallsSystemctl(arguments) => {
                let Done { output, .. } = systemctl::run(run, node, &arguments).await?;
                if output.code != 0 {
                    run.timeline.remark(&format!("systemctl: {}", output.stderr));
                }
                run.site().answer_systemctl(output.code == 0);
            }
            CommandState::LostPower => return Ok(None),
            CommandState::Exited(output) => return Ok(Some(output)),
        }
    }
}

/// `apply` succeeds even if a fault has kept an offer from it.
pub(super) fn has_found_no_offer(call: &Call, output: &Output) -> bool {
    call.takes_offers() && !output.stdout.contains(APPLIED)
}

/// Until when the scenario's transient faults may make a command fail.
fn calm_from<S: Site>(run: &Run<'_, S>) -> Time {
    let last = run.faults.last_transient();
    if last == Time::default() { last } else { last.after(SETTLING) }
}

/// Boots the machine, and finishes the command. The pause that this causes is not the procedure's.
async fn recover<S: Site>(
    run: &mut Run<'_, S>,
    node: NodeId,
    interrupted: &Invocation,
) -> StepResult<Output> {
    run.processes().record_fault("power-failure", node);
    reboot(run, node).await?;
    let output = repeat(run, node, interrupted).await?;
    run.pauses.excuse_until(run.cluster.now());
    Ok(output)
}

/// Does what the manual says: repeat the command, and if it finds its change made, run `apply`.
async fn repeat<S: Site>(run: &mut Run<'_, S>, node: NodeId, interrupted: &Invocation) -> StepResult<Output> {
    let mut invocation = Invocation { power_fails_after: None, ..interrupted.clone() };
    let repeated = execute(run, node, invocation.clone()).await?.expect("its power does not fail");
    let words = Vec::from_iter(interrupted.words.iter().map(String::as_str));
    let ["zipnet", "deployment", command, folder, ..] = words[..] else { return Ok(repeated) };
    if repeated.code == 0 || !EDITS.contains(&command) {
        return Ok(repeated);
    }

    let start = words.contains(&"--start").then_some("--start");
    let apply = ["zipnet", "deployment", "apply", folder].into_iter().chain(start);
    invocation.words = apply.map(str::to_owned).collect();
    Ok(execute(run, node, invocation).await?.expect("its power does not fail"))
}

async fn reboot<S: Site>(run: &mut Run<'_, S>, node: NodeId) -> StepResult {
    if !run.cluster.is_up(node) {
        return service::follow(run, node);
    }
    run.processes().crash(node, DiskFate::Torn)?;
    service::follow(run, node)?;
    run.wait(BOOT_TIME).await?;
    _ = systemctl::start(run, node).await?;

    let booted = run.now();
    let deadline = booted.after(2 * pauses::bound(run.cluster.cast()));
    while run.now() < deadline && !run.cluster.observed().rounds().has_whole_round_since(MAIN, booted) {
        run.pauses.excuse_until(run.cluster.now());
        run.wait_briefly().await?;
    }
    planned_stops::note_wait(run);
    Ok(())
}

/// Records what the final checks need to know of a command that has succeeded.
fn take_notes<S: Site>(run: &mut Run<'_, S>, node: NodeId, arguments: &[&str], output: &Output) {
    let cast = run.cluster.cast();
    let is_named = |written: &str, other| {
        cast.name(other) == written || cast.peer(other).to_string().starts_with(written)
    };
    let named = (0..cast.len()).find(|other| arguments[1..].iter().any(|written| is_named(written, *other)));
    match (arguments, named) {
        (["approve", ..], Some(aggregator)) => run.machines.approve(node, aggregator),
        (["refuse", ..], Some(client)) if arguments.contains(&"--withdraw") => {
            run.machines.withdraw_refusal(client, node)
        }
        (["refuse", ..], Some(client)) => _ = run.machines.refuse(client, cast.peer(client), node),
        (["deployment", ..], _)
            if cast.reloads(node, MAX_ABSENT) && cast.settings(node).contains_key(MAX_ABSENT) =>
        {
            run.cluster.cast_mut().note_reload(node, MAX_ABSENT);
        }
        _ => {}
    }
    // A request prints the id that its sender tells the operators.
    if let Some(peer) = output.stdout.lines().find_map(|line| parse_peer(line.strip_prefix("peer id: ")?)) {
        run.cluster.cast_mut().expect_identity(node, peer);
    }
}

/// The operator of a server that leaves installs its statement nowhere.
fn note_publication<S: Site>(run: &mut Run<'_, S>, folder: &Path) {
    let text = run.cluster.site().files().text(&folder.join("descriptor.json")).unwrap_or_default();
    if let Ok(descriptor) = Descriptor::parse(&text) {
        run.cluster.cast_mut().learn_statements(&descriptor);
    }
}
