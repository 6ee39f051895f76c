//! The checks of the main deployment's rounds.

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::value::Span;
use zipnet_sim_world::util::count;

use super::result::{CheckResult, Violation, expect_equal};
use crate::cluster::{Cluster, MAIN};
use crate::failure::Past;
use crate::observed::{Mark, in_seconds};
use crate::site::Site;
use crate::site::cast::NodeId;

/// No deployment has finalized a round since the mark.
pub(super) fn none_finalized<S: Site>(cluster: &Cluster<S>, mark: &Mark) -> Result<(), Violation> {
    let rounds = cluster.observed().rounds();
    let all = (0..cluster.cast().deployments().len()).flat_map(|home| rounds.finalized_at(home));
    match all.copied().filter(|at| *at >= mark.at()).min() {
        Some(first) => {
            Err(Violation::at(Past::Event(first), format!("a round was finalized at {}", in_seconds(first))))
        }
        None => Ok(()),
    }
}

/// The first round after the mark follows the last one before it.
pub(super) fn numbers_continue<S: Site>(cluster: &Cluster<S>, mark: &Mark) -> Result<(), Violation> {
    let opened = cluster.observed().rounds().opened().iter().filter(|round| round.home == MAIN);
    let (later, earlier): (Vec<_>, Vec<_>) = opened.partition(|round| mark.is_before(round.sequence));

    let first = later.first().ok_or_else(|| Violation::missing("no round was opened"))?;
    let result = match earlier.iter().rfind(|round| round.log == first.log) {
        Some(last) => expect_equal("the first round is number", first.round.0, last.round.0 + 1),
        None => Err("no round was opened before".to_owned()),
    };
    result.map_err(|how| Violation::at(Past::Event(first.at), how))
}

/// No pause between finalized rounds since a step began was longer than `gap`.
pub(super) fn went_on<S: Site>(
    cluster: &Cluster<S>,
    step_start: Option<Time>,
    gap: Span,
) -> Result<(), Violation> {
    let step_start = step_start.ok_or_else(|| Violation::missing("that step was not carried out"))?;
    let finalized = cluster.observed().rounds().finalized_at(MAIN);

    let mut last_round = None;
    for next_round in finalized.iter().copied().map(Some).chain([None]) {
        // Only the part since the step began is measured, but the causes of a pause may be older.
        let from = last_round.unwrap_or(step_start);
        let measured_from = from.max(step_start);
        let to = next_round.unwrap_or(cluster.now());
        if to > measured_from.after(gap.duration()) {
            let how =
                format!("no round was finalized from {} to {}", in_seconds(measured_from), in_seconds(to));
            return Err(Violation::at(Past::Pause { from, to: next_round }, how));
        }
        last_round = next_round;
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
