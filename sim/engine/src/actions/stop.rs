//! Stops, crashes and freezes nodes.

use core::time::Duration;

use zipnet_scenarios_format::node::Nodes;
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::words::{Aspect, DiskFate, Signal};

use super::planned_stops;
use crate::failure::StepResult;
use crate::faults::{OPERATIONS_MAX, READER_OPERATIONS_MAX, READER_POWER_WAIT};
use crate::run::Run;
use crate::select::{self, Purpose, STILL_RUNNING};
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::vacuity::{Effect, StopKind};

/// How long a step's power failure waits for the disk operation that is to trigger it.
const POWER_WAIT: Duration = Duration::from_secs(5);

pub(super) async fn stop<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    signal: Signal,
    within: Span,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Act).await?;
    if signal == Signal::Term {
        planned_stops::check(run, &nodes)?;
    }

    let kind = if signal == Signal::Kill { StopKind::Kill } else { StopKind::Graceful };
    let effect = run.effect_of().stop(&nodes, kind);
    stop_nodes(run, &nodes, signal, within).await?;
    Ok(effect)
}

pub(super) async fn restart<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    signal: Signal,
    within: Span,
    down: Duration,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Act).await?;
    if signal == Signal::Term {
        planned_stops::check(run, &nodes)?;
    }

    stop_nodes(run, &nodes, signal, within).await?;
    run.wait(down).await?;
    for node in nodes {
        run.processes().start_again(node)?;
        planned_stops::note_start(run, node);
    }
    Ok(Effect::Had)
}

pub(super) async fn crash<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    disk: DiskFate,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Act).await?;
    let effect = run.effect_of().stop(&nodes, StopKind::Crash);
    for &node in &nodes {
        run.progress.add_acted_on(&[node]);
        run.take_from_faults(node)?;
        run.cluster.cast_mut().keep_down(node);
    }

    wait_for_power_failure(run, &nodes).await?;
    for node in nodes {
        run.processes().crash(node, disk)?;
    }
    Ok(effect)
}

pub(super) async fn pause<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    duration: Duration,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Act).await?;
    let effect = run.effect_of().freeze(&nodes);
    for &node in &nodes {
        run.take_from_faults(node)?;
        run.cluster.record_coverage("pause", node);
        run.site().pause(node);
    }

    run.wait(duration).await?;
    for node in nodes {
        run.site().resume(node);
    }
    Ok(effect)
}

/// The monotonic clocks of a virtual machine do not count a suspension.
pub(super) async fn suspend<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    duration: Duration,
    is_virtual_machine: bool,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Act).await?;
    let effect = run.effect_of().freeze(&nodes);
    for &node in &nodes {
        run.take_from_faults(node)?;
        run.cluster.record_coverage("suspend", node);
        run.site().suspend(node).map_err(|refusal| run.failures().unsupported(refusal))?;
    }

    run.wait(duration).await?;
    for node in nodes {
        if is_virtual_machine {
            run.site().hide_suspension(node);
        }
        run.site().resume(node);
    }
    Ok(effect)
}

/// Signals these nodes, and waits until they are down.
pub(super) async fn stop_nodes<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &[NodeId],
    signal: Signal,
    within: Span,
) -> StepResult {
    run.progress.add_acted_on(nodes);
    for node in nodes {
        run.cluster.cast_mut().keep_down(*node);
    }

    for &node in nodes {
        run.take_from_faults(node)?;
        match signal {
            Signal::Term => {
                run.cluster.record_coverage("stop", node);
                run.site().terminate(node);
            }
            Signal::Kill => {
                run.cluster.record_coverage("kill", node);
                run.processes().kill(node)?;
            }
        }
    }
    wait_until_down(run, nodes, within).await
}

async fn wait_until_down<S: Site>(run: &mut Run<'_, S>, nodes: &[NodeId], within: Span) -> StepResult {
    let boot_time = nodes.iter().map(|node| run.cluster.site().first_quote_within(*node)).max();
    let mut deadline = run.now().after(boot_time.unwrap_or_default()).after(within.duration());
    loop {
        run.poll()?;
        let running = Vec::from_iter(nodes.iter().copied().filter(|node| run.cluster.is_up(*node)));
        let Some(&first) = running.first() else { return Ok(()) };
        if run.now() >= deadline {
            let names = Vec::from_iter(running.iter().map(|node| run.cluster.name(*node)));
            let detail = format!("{} did not stop within {within}", names.join(", "));
            return Err(run.failures().violated(Some(first), detail));
        }

        // Time during which a fault suspends a process does not count toward the timeout.
        let is_suspended = |run: &Run<'_, S>| running.iter().any(|node| run.faults.suspends(*node));
        let was_suspended = is_suspended(run);
        let before = run.now();
        run.wait_until(deadline.min(before.after(S::POLL_INTERVAL))).await?;
        if was_suspended || is_suspended(run) {
            deadline = deadline.after(run.now().since(before));
        }
    }
}

/// Waits for the moment of a power failure, which is equally likely between two writes and during one.
async fn wait_for_power_failure<S: Site>(run: &mut Run<'_, S>, nodes: &[NodeId]) -> StepResult {
    let are_readers = nodes.iter().all(|node| run.cluster.cast().stores_records(*node));
    let operations = run.progress.step_stream().decide(|step| {
        step.count(Aspect::Operations, |random| {
            if are_readers {
                random.range(1, READER_OPERATIONS_MAX)
            } else {
                random.range(0, 2 * OPERATIONS_MAX).saturating_sub(OPERATIONS_MAX)
            }
        })
    });
    if operations == 0 {
        return Ok(());
    }

    let mut is_armed = false;
    for node in nodes {
        is_armed |= run.site().schedule_disk_failure(*node, operations);
    }

    let deadline = run.now().after(if are_readers { READER_POWER_WAIT } else { POWER_WAIT });
    let interval = if are_readers { S::POLL_INTERVAL } else { Duration::from_millis(1) };
    while is_armed
        && run.now() < deadline
        && !nodes.iter().any(|node| run.cluster.site().has_disk_failed(*node))
    {
        run.wait(interval).await?;
    }
    Ok(())
}

/// Fails the step if a node is running, and so cannot do `what`.
pub(super) fn require_down<S: Site>(run: &Run<'_, S>, node: NodeId, what: &str) -> StepResult {
    if run.cluster.is_up(node) {
        let detail = format!("{} {STILL_RUNNING} {what}", run.cluster.name(node));
        return Err(run.failures().not_converged(Some(node), detail));
    }
    Ok(())
}
