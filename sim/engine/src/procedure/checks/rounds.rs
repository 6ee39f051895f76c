//! The checks of the main deployment's rounds.

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::value::Span;
use zipnet_sim_world::util::count;

use super::result::{CheckResult, expect_equal};
use crate::cluster::{Cluster, MAIN};
use crate::observed::{Mark, in_seconds};
use crate::site::Site;
use crate::site::cast::NodeId;

/// No deployment has finalized a round since the mark.
pub(super) fn none_finalized<S: Site>(cluster: &Cluster<S>, mark: &Mark) -> CheckResult {
    match cluster.observed().rounds().last_finalized_at() {
        Some(last) if last >= mark.at() => Err(format!("a round was finalized at {}", in_seconds(last))),
        Some(_) | None => Ok(()),
    }
}

/// The first round after the mark follows the last one before it.
pub(super) fn numbers_continue<S: Site>(cluster: &Cluster<S>, mark: &Mark) -> CheckResult {
    let opened = cluster.observed().rounds().opened().iter().filter(|round| round.home == MAIN);
    let (later, earlier): (Vec<_>, Vec<_>) = opened.partition(|round| mark.is_before(round.sequence));

    let first = later.first().ok_or("no round was opened")?;
    let last = earlier.iter().rfind(|round| round.log == first.log).ok_or("no round was opened before")?;
    expect_equal("the first round is number", first.round.0, last.round.0 + 1)
}

/// No pause between finalized rounds since a step began was longer than `gap`.
pub(super) fn went_on<S: Site>(cluster: &Cluster<S>, step_start: Option<Time>, gap: Span) -> CheckResult {
    let step_start = step_start.ok_or("that step was not carried out")?;
    let finalized =
        cluster.observed().rounds().finalized_at(MAIN).iter().copied().filter(|at| *at >= step_start);

    let mut previous = step_start;
    for at in finalized.chain([cluster.now()]) {
        if at.since(previous) > gap.duration() {
            return Err(format!(
                "no round was finalized from {} to {}",
                in_seconds(previous),
                in_seconds(at)
            ));
        }
        previous = at;
    }
    Ok(())
}

pub(super) fn roster<S: Site>(
    cluster: &Cluster<S>,
    size: Option<u64>,
    includes: &[NodeId],
    excludes: &[NodeId],
) -> CheckResult {
    let cast = cluster.cast();
    let roster = cluster.observed().rounds().roster(MAIN);
    if let Some(size) = size
        && count(roster.len()) != size
    {
        return Err(format!("it has {} servers, expected {size}", roster.len()));
    }

    if let Some(missing) = includes.iter().map(|node| cast.peer(*node)).find(|peer| !roster.contains(peer)) {
        return Err(format!("it lacks {}", cast.name_of_peer(&missing)));
    }
    if let Some(remaining) = excludes.iter().map(|node| cast.peer(*node)).find(|peer| roster.contains(peer)) {
        return Err(format!("it holds {}", cast.name_of_peer(&remaining)));
    }
    Ok(())
}
