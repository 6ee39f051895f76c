//! What a node must have seen in order to be ready. A stall cause removes readiness, but the lack of one never grants it.

use core::time::Duration;

use super::cause::{Cause, diagnose};
use super::view::View;

/// Why a node is not ready. Empty only if it has the evidence.
#[must_use]
pub fn causes(view: &View) -> Vec<Cause> {
    let diagnosed = diagnose(view);
    if diagnosed.is_empty() { Vec::from_iter(missing_evidence(view)) } else { diagnosed }
}

fn missing_evidence(view: &View) -> Option<Cause> {
    if let View::Client(client) = view {
        return (!client.attendance.is_recently_included).then_some(Cause::AwaitingInclusion);
    }

    let common = view.common();
    let age = common.progress.finalized.map(|round| round.age.saturating_add(common.hidden_round_age));
    let age = age.filter(|age| *age < Duration::MAX);
    let has_recent_round = age.is_some_and(|age| age <= common.progress.stall_after);
    (!has_recent_round).then_some(Cause::AwaitingRound { age })
}
