//! What a node must have seen in order to be ready. A stall cause removes readiness, but the lack of one never grants it.

use super::cause::{Cause, diagnose};
use super::node_view::NodeView;

/// The last signature of a single record may just be on its way.
const UNCONFIRMED_MIN: usize = 2;

/// Why a node is not ready. Empty only if it has the evidence.
pub(super) fn causes(view: &NodeView) -> Vec<Cause> {
    let diagnosed = diagnose(view);
    if diagnosed.is_empty() { Vec::from_iter(missing_evidence(view)) } else { diagnosed }
}

fn missing_evidence(view: &NodeView) -> Option<Cause> {
    let NodeView::Client(client) = view else {
        let progress = view.common().progress;
        let age = progress.finalized.map(|round| round.age);
        let has_recent_round = age.is_some() && !progress.is_stalled();
        return (!has_recent_round).then_some(Cause::AwaitingRound { age });
    };

    let unconfirmed = client.records.iter().filter(|record| !record.confirmed);
    if client.attendance.is_recently_included {
        None
    } else if unconfirmed.count() >= UNCONFIRMED_MIN {
        Some(Cause::Unconfirmed)
    } else {
        Some(Cause::AwaitingInclusion)
    }
}
