//! Runs the steps of a scenario in order. A step has three parts: its actions (`do`), its waits (`until`) and its checks.

use zipnet_reports_format::{Item, StepOutcome};
use zipnet_scenarios_format::scenario::{Expectation, ForEach, Step, StepId};
use zipnet_scenarios_format::verbs::Do;

use self::checks::Checks;
pub(crate) use self::checks::record_disk_histories;
use self::early_waits::AlreadyMet;
use self::mild_faults::MildFaults;
use self::waits::LastAction;
pub(crate) use self::waits::begin_eventually;
use crate::cluster::MAIN;
use crate::failure::{EarlyEnd, StepResult};
use crate::observed::Mark;
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::vacuity::{Effect, effect_of_loop, item_of};
use crate::{actions, select, workloads};

mod checks;
mod early_waits;
mod mild_faults;
mod operator;
mod waits;

/// Whether a step's waits held before its actions.
enum EarlierWaits<'a> {
    NotEvaluated,
    Evaluated(Option<AlreadyMet<'a>>),
}

pub(crate) async fn run_steps<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    let scenario = run.scenario();
    workloads::note_items(scenario, &mut run.effects);

    let mut checks = Checks::default();
    let mut mild_faults = MildFaults::new(scenario);
    let mut index = 0;
    while let Some(step) = scenario.steps.get(index) {
        let Some(for_each) = &step.for_each else {
            run_step(run, &mut checks, &mut mild_faults, index).await?;
            index += 1;
            continue;
        };

        let is_in_loop = |later: &&Step| later.with.as_ref().is_some_and(|with| with.0 == step.id);
        let end = index + 1 + scenario.steps[index + 1..].iter().take_while(is_in_loop).count();
        for node in begin_loop(run, for_each, &scenario.steps[index..end]) {
            run.progress.set_loop_node(Some(node));
            for index in index..end {
                run_step(run, &mut checks, &mut mild_faults, index).await?;
            }
        }
        run.progress.set_loop_node(None);
        index = end;
    }

    run.progress.end_procedure();
    run.effects.procedure_ended(run.cluster.site());
    note_skipped(run);
    Ok(())
}

/// Returns the nodes over which a `for_each` iterates. `body` begins with its own step.
fn begin_loop<S: Site>(run: &mut Run<'_, S>, for_each: &ForEach, body: &[Step]) -> Vec<NodeId> {
    let cast = run.cluster.cast();
    let nodes = match for_each {
        ForEach::Role(role) => run.cluster.running(MAIN, *role),
        ForEach::Nodes(nodes) => nodes.iter().filter_map(|node| cast.find(node)).collect(),
    };
    let mut nodes = select::without_exceptions(run, &body[0], nodes);
    let is_command = |verb: &Do| matches!(verb, Do::Run { .. });
    let has_commands = body.iter().flat_map(|step| &step.acts).any(|action| is_command(&action.verb));
    if has_commands && matches!(for_each, ForEach::Role(_)) {
        nodes.sort_by_key(|node| run.cluster.leader(MAIN) == Some(*node));
    }

    let cast = run.cluster.cast();
    if body.iter().any(|step| run.scenario().executes(step)) {
        let step = &body[0];
        let item = Item::new(&step.id, "for_each", step.place.line, None);
        run.effects.record(cast, step, item, effect_of_loop(cast, body, &nodes));
    }
    nodes
}

async fn run_step<S: Site>(
    run: &mut Run<'_, S>,
    checks: &mut Checks,
    mild_faults: &mut MildFaults,
    index: usize,
) -> StepResult {
    let step = &run.scenario().steps[index];
    if !run.scenario().executes(step) {
        return Ok(());
    }

    // A wait is not pointless because the operator's delay has satisfied it.
    let mut earlier = EarlierWaits::NotEvaluated;
    if operator::takes_time_before(run, step) {
        let mark = mark_after_reports(run)?;
        earlier = EarlierWaits::Evaluated(early_waits::find_already_met(run, index, &mark).await);
        operator::take_time(run).await?;
    }
    mild_faults.perhaps_inject(run, index).await?;

    let name = match run.progress.loop_node() {
        Some(node) => format!("{}[{}]", step.id, run.cluster.name(node)),
        None => step.id.clone(),
    };
    run.cluster.site().note(&format!("step {name}"));
    run.progress.begin_step(step, name, run.cluster.mark(), run.cluster.cast());
    run.pauses.begin_step(step, run.cluster.now());
    run.expectations.sometimes.begin_step(&step.id, &run.cluster, &run.machines, &run.faults);
    run.switch_faults()?;

    let result = run_parts(run, checks, index, earlier).await;
    let outcome = match &result {
        Ok(()) => StepOutcome::Done,
        Err(EarlyEnd::Failed(finding)) if finding.property() == step.id => StepOutcome::Failed,
        Err(EarlyEnd::Failed(_) | EarlyEnd::Interrupted | EarlyEnd::HostFailed(_)) => StepOutcome::Unfinished,
    };
    run.progress.end_step(outcome, run.cluster.now());
    result?;

    // A step may end without a poll after its last action.
    run.poll_situations();
    checks.remember_ids(run, step).await;
    begin_eventually(run, Some(&step.id)).await?;
    mild_faults.perhaps_recover(run, index).await
}

async fn run_parts<'a, S: Site>(
    run: &mut Run<'a, S>,
    checks: &Checks,
    index: usize,
    earlier: EarlierWaits<'a>,
) -> StepResult {
    let step = &run.scenario().steps[index];
    let last_action = run_actions(run, index, earlier).await?;
    let waits = waits::run_all(run, step, &last_action).await?;
    early_waits::check_outcomes(run, step, &waits);
    checks.run_all(run, step).await
}

async fn run_actions<'a, S: Site>(
    run: &mut Run<'a, S>,
    step_index: usize,
    mut earlier: EarlierWaits<'a>,
) -> StepResult<LastAction> {
    let step = &run.scenario().steps[step_index];
    let first_change = step.acts.iter().position(|action| !action.verb.is_wait()).unwrap_or(0);
    let start = run.progress.step_start();
    let mut last = LastAction { began: start.clone(), ended: start.clone() };

    for (index, action) in step.acts.iter().enumerate() {
        if !action.verb.is_wait() && index > 0 {
            if operator::takes_over(&step.acts[index - 1].verb, &action.verb) {
                operator::take_time(run).await?;
            }
            last.began = mark_after_reports(run)?;
        }
        if index == first_change && matches!(earlier, EarlierWaits::NotEvaluated) {
            earlier =
                EarlierWaits::Evaluated(early_waits::find_already_met(run, step_index, &last.began).await);
        }

        run.progress.begin_verb(action.verb.verb(), action.place.line);
        let effect = if action.verb.is_wait() {
            actions::act(run, &action.verb).await?
        } else {
            run_change(run, &action.verb).await?
        };
        let item = item_of(step, &step.acts, index, |action| format!("do.{}", action.verb()));
        run.effects.record(run.cluster.cast(), step, item, effect);

        if !action.verb.is_wait() {
            last.ended = mark_after_reports(run)?;
        }
    }

    if let EarlierWaits::Evaluated(Some(already_met)) = earlier {
        already_met.check_after_actions(run, step).await?;
    }
    Ok(last)
}

/// Executes an action other than `wait`, which a failure's timeline then lists.
async fn run_change<S: Site>(run: &mut Run<'_, S>, action: &Do) -> StepResult<Effect> {
    if !matches!(action, Do::Publish { .. }) {
        run.messages.settle(run.cluster.observed());
    }

    let loop_node = run.progress.loop_node();
    let iteration = loop_node.map(|node| format!(" (for {})", run.cluster.name(node))).unwrap_or_default();
    run.cluster.site().note(&format!("do {action}{iteration}"));
    run.timeline.record_action(run.cluster.now(), action, loop_node);

    if action.is_change() {
        run.pauses.begin_change();
    }
    let effect = actions::act(run, action).await?;
    if action.is_change() {
        run.pauses.end_change(run.cluster.now());
    }
    if let Effect::Missing(reason) | Effect::Needless(reason) = &effect {
        run.timeline.remark(&format!("no effect: {reason}"));
    }
    Ok(effect)
}

/// A mark behind everything that the nodes have reported so far.
fn mark_after_reports<S: Site>(run: &mut Run<'_, S>) -> StepResult<Mark> {
    run.processes().drain_events()?;
    Ok(run.cluster.mark())
}

/// Records what was not checked because steps were skipped.
fn note_skipped<S: Site>(run: &mut Run<'_, S>) {
    let scenario = run.scenario();
    for expect in &scenario.expects {
        if let Expectation::Eventually { condition, after: Some(StepId(after)), .. } = &expect.what {
            let was_skipped = run.progress.first_start_of(after).is_none();
            let why_not =
                was_skipped.then(|| format!("it was never checked, because the step {after} did not run"));
            let name = format!("eventually.{}", condition.verb());
            run.effects.note(Item::new(&expect.id, &name, expect.place.line, why_not));
        }
    }

    if let Some(first) = scenario.steps.first()
        && !scenario.steps.iter().any(|step| scenario.executes(step))
    {
        let reason = "every step is skipped because of its `hardened`".to_owned();
        run.caveats.add_unchecked(&first.id, &first.say, first.place.line, reason);
    }
}
