//! Waits for the conditions of a step's `until`, and starts those of `eventually` expectations.

use zipnet_scenarios_format::node::{Nodes, Role, Which};
use zipnet_scenarios_format::scenario::{Expectation, Step, StepId, Until};
use zipnet_scenarios_format::verbs::Condition;

use crate::actions::planned_stops;
use crate::conditions::{Wait, WaitNodes};
use crate::failure::StepResult;
use crate::observed::Mark;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::Site;

/// The last action of a step other than `wait`. The step's conditions count only what follows it.
pub(super) struct LastAction {
    pub(super) began: Mark,
    pub(super) ended: Mark,
}

/// Waits for each condition of a step in turn, and returns the waits.
pub(super) async fn run_all<S: Site>(
    run: &mut Run<'_, S>,
    step: &Step,
    last: &LastAction,
) -> StepResult<Vec<Wait>> {
    let mut waits = Vec::new();
    for until in &step.untils {
        run.progress.begin_verb(until.condition.verb(), until.place.line);
        // An action causes its log events while it lasts, but only later rounds show that it did no harm.
        let is_for_rounds = matches!(until.condition, Condition::RoundsFinalized { .. });
        let mark = if is_for_rounds { &last.ended } else { &last.began };

        let wait = begin(run, &until.condition, mark.clone()).await?;
        wait_until_met(run, step, until, &wait).await?;
        run.effects.nodes_ran(run.cluster.site());
        planned_stops::note_wait(run);
        waits.push(wait);
    }
    Ok(waits)
}

/// Starts the timeout of each `eventually` that is due after this step. `None` means the last step.
pub(crate) async fn begin_eventually<S: Site>(run: &mut Run<'_, S>, step: Option<&str>) -> StepResult {
    for expect in &run.scenario().expects {
        let Expectation::Eventually { condition, within, after } = &expect.what else { continue };
        if after.as_ref().map(|StepId(id)| id.as_str()) == step {
            let wait = begin(run, condition, run.cluster.mark()).await?;
            run.expectations.eventually.begin(expect, wait, *within, run.cluster.now());
        }
    }
    Ok(())
}

/// Selects the nodes of a condition. Counts start at `mark`.
pub(super) async fn begin<S: Site>(
    run: &mut Run<'_, S>,
    condition: &Condition,
    mark: Mark,
) -> StepResult<Wait> {
    let began = run.now();
    let mut nodes = WaitNodes::default();
    match condition {
        Condition::RoundsFinalized { node, .. } => {
            let (all_servers, others): (Vec<_>, Vec<_>) = node
                .0
                .iter()
                .cloned()
                .partition(|node| node.which == Which::All && node.role == Role::Server);
            nodes.all_servers_of = all_servers.iter().map(|node| run.cluster.cast().home(node)).collect();
            nodes.subjects = select::nodes(run, &Nodes(others), Purpose::Observe).await?;
        }
        Condition::LogEvent { node, .. }
        | Condition::Exited { node, .. }
        | Condition::Refused { node, .. }
        | Condition::Metric { node, .. }
        | Condition::Readiness { node, .. }
        | Condition::CaughtUp { node, .. }
        | Condition::Outcome { node, .. } => {
            nodes.subjects = select::nodes(run, node, Purpose::Observe).await?
        }
        Condition::Status { node, names, .. } => {
            nodes.subjects = select::nodes(run, node, Purpose::Observe).await?;
            nodes.named = select::optional_node(run, names.as_ref()).await?;
        }
        Condition::Voters { includes, excludes, .. } => {
            nodes.includes = select::optional_nodes(run, includes.as_ref(), Purpose::Observe).await?;
            nodes.excludes = select::optional_nodes(run, excludes.as_ref(), Purpose::Observe).await?;
        }
        Condition::Leader {} | Condition::Registered { .. } | Condition::Stalled { .. } => {}
    }
    Ok(Wait::new(condition.clone(), nodes, mark, began))
}

async fn wait_until_met<S: Site>(
    run: &mut Run<'_, S>,
    step: &Step,
    until: &Until,
    wait: &Wait,
) -> StepResult {
    let line = until.place.line;
    let awaits_rounds = matches!(until.condition, Condition::RoundsFinalized { .. });
    let within = if awaits_rounds { run.scenario().timeout_for_rounds(until.within) } else { until.within };
    let deadline = run.now().after(within.duration()).after(run.pauses.allowance(run.cluster.cast()));

    loop {
        run.poll()?;
        if run.conditions().is_met(wait, line).await? {
            return Ok(());
        }

        if run.now() >= deadline {
            let mut stall = run.conditions().explain_timeout(wait, within).await;
            if let Some(earlier) = wait.counted_from(run.progress.step_start())
                && run.conditions().is_met(&earlier, line).await?
            {
                let note = format!("{} came before the last action of the step {}", wait.goal(), step.id);
                stall.detail.push_str(&format!("\nnote: {note}; wait for it in a step of its own"));
            }
            return Err(run.failures().timed_out(wait.main_node(), stall));
        }
        run.wait_briefly().await?;
    }
}
