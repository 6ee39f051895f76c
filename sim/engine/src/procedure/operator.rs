//! The time that an operator takes between two steps.
//!
//! Without it, the next step would repair a wrong order before any round could fail.

use core::time::Duration;

use zipnet_scenarios_format::scenario::{Schema, Step};
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::{Aspect, Concern};
use zipnet_sim_world::random::Random;

use crate::cluster::MAIN;
use crate::failure::StepResult;
use crate::pauses;
use crate::run::Run;
use crate::site::Site;

/// The longest time that an operator takes to type the next command.
const TYPING_MS: u64 = 3_000;

/// How often an operator who sees no reason to hurry takes longer than rounds may pause. On every third seed it
/// always does, so that a sweep of only a few seeds finds a wrong order.
const AWAY_PERMILLE: u32 = 500;

/// Whether the operator takes time before this step. A step that only observes must not miss the previous one's events.
/// An incident, a `wait` and an action that directly follows a message have their own timing.
pub(super) fn takes_time_before<S: Site>(run: &Run<'_, S>, step: &Step) -> bool {
    let Some(previous) = run.progress.step() else { return false };
    let is_operation =
        step.acts.first().is_some_and(|first| first.verb.is_change() && !first.verb.is_incident());
    let has_published = previous.acts.iter().any(|action| matches!(action.verb, Do::Publish { .. }));
    let follows_message = has_published && previous.untils.is_empty();
    run.scenario().schema == Schema::Two && is_operation && !follows_message
}

/// Whether a step goes on at another machine, whose operator also takes time.
pub(super) fn takes_over(previous: &Do, next: &Do) -> bool {
    matches!((previous, next), (Do::Run { node: one, .. }, Do::Run { node: other, .. }) if one != other)
}

pub(super) async fn take_time<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    let bound = pauses::bound(run.cluster.cast());
    let is_always_away = run.progress.chance().seed().is_multiple_of(3);
    let stream = run.progress.chance().stream(Concern::Run, "operator");
    let delay_ms = stream.decide(|occasion| {
        occasion.count(Aspect::For, |random| draw_delay_ms(random, bound, is_always_away))
    });

    let returns = run.now().after(Duration::from_millis(delay_ms));
    run.wait(Duration::from_millis(delay_ms % TYPING_MS)).await?;
    if must_hurry(run) {
        return Ok(());
    }

    // Once a whole round has followed the last change, a longer absence would show nothing more.
    while run.now() < returns && !run.pauses.unconfirmed_steps(MAIN).is_empty() {
        run.wait_briefly().await?;
    }
    Ok(())
}

fn draw_delay_ms(random: &mut Random, bound: Duration, is_always_away: bool) -> u64 {
    let bound_ms = u32::try_from(bound.as_millis()).map_or(u64::from(u32::MAX / 2), u64::from);
    if is_always_away || random.permille(AWAY_PERMILLE) {
        random.range(bound_ms, 2 * bound_ms)
    } else {
        random.below(TYPING_MS)
    }
}

/// Whether the operator knows that rounds may be waiting for the next step.
fn must_hurry<S: Site>(run: &Run<'_, S>) -> bool {
    let cluster = &run.cluster;
    let is_missing = |node| cluster.cast().is_kept_down(node) && !cluster.observed().is_retired(node);
    let mut actions = run.pauses.unconfirmed_steps(MAIN).into_iter().flat_map(|step| &step.acts);

    !cluster.has_had_round(MAIN)
        || run.pauses.is_declared(cluster.cast(), MAIN)
        || (0..cluster.cast().len()).any(is_missing)
        || actions.any(|action| action.verb.is_incident())
}
