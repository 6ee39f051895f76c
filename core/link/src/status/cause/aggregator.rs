//! Diagnoses why an aggregator folds no rounds.

use super::Cause;
use super::shared::{late, too_few_clients, too_few_envelopes};
use crate::status::aggregator::AggregatorView;
use crate::status::round::{Awaits, OpenRound};

/// The first cause that applies. Each one makes the following ones irrelevant.
pub(super) fn cause(view: &AggregatorView) -> Option<Cause> {
    Some(if view.linked.is_empty() {
        Cause::NoServer
    } else if view.only_untrusted_servers {
        Cause::StrangersOnly
    } else if view.common.aggregator.is_none() {
        Cause::NotApproved { refused: view.disapproved.clone() }
    } else if let (Some(cause), None) = (too_few_clients(&view.round), view.stands_by_for()) {
        cause
    } else if !view.common.progress.is_stalled() {
        return None;
    } else if let Some(round) = view.untrusted_round {
        Cause::UntrustedRoster(round)
    } else if let Some(OpenRound { round, awaits: Awaits::Servers(missing), .. }) = late(&view.round) {
        Cause::AggregateNotApplied { round: *round, missing: missing.clone() }
    } else if let Some(turnout) = &view.round.turnout {
        too_few_envelopes(&view.round, turnout, Vec::new())
    } else {
        Cause::NoHeader
    })
}
