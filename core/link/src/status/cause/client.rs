//! Diagnoses why a client cannot publish: it has no path to the aggregator, is left out of rounds, or declines them.

use zipnet_core::types::refused::Refused;

use super::Cause;
use super::shared::timed_out;
use crate::status::client::{ClientView, Declined};

/// A single late envelope is normal on any network.
const LEFT_OUT_MIN: u32 = 2;
/// The last signature of a single record may just be on its way.
const UNCONFIRMED_MIN: usize = 2;

pub(super) fn causes(view: &ClientView) -> Vec<Cause> {
    let (common, routing) = (&view.common, view.routing.as_ref());
    let uses_relay = routing.is_some_and(|routing| routing.in_use.is_some());
    let has_path =
        common.aggregator.is_some_and(|aggregator| uses_relay || view.linked.contains(&aggregator));
    let mut causes = Vec::from_iter(timed_out(common, view.disconnected_for, has_path));
    let searching = routing.filter(|_| !has_path);
    causes.extend(searching.map(|routing| Cause::NoUsableRelay(routing.relays.clone())));
    match (common.aggregator, &view.declined) {
        // The client has had no time to try the aggregator itself.
        _ if searching.is_some_and(|routing| !routing.has_tried_aggregator) => {}
        (None, _) => causes.push(Cause::NoAggregatorKnown),
        (Some(aggregator), _) if !has_path => causes.push(Cause::AggregatorUnreachable(aggregator)),
        (Some(_), _) if view.is_refused => causes.push(Cause::Barred),
        // `not-enrolled` reports a client that is not in the registry.
        (Some(_), Some(declined)) if declined.reason != Refused::NotInRegistry => {
            causes.push(declines(declined))
        }
        (Some(_), _) if !view.is_registered && view.uncountersigned.is_none() => {
            causes.push(Cause::NotEnrolled)
        }
        (Some(_), _) => {}
    }
    if matches!(causes.last(), Some(Cause::Barred | Cause::Declines { reason: Refused::RefusedClient, .. })) {
        causes.push(Cause::MaybeUnlisted(common.me));
    }
    causes.extend(
        view.uncountersigned.clone().map(|(round, missing)| Cause::NotCountersigned { round, missing }),
    );
    if causes.is_empty() && common.progress.is_stalled() {
        causes.push(Cause::NoBroadcast);
        causes.extend(view.attendance.gets_no_headers.then_some(Cause::LeftOut { has_sealed: false }));
    } else if causes.is_empty() && view.attendance.left_out >= LEFT_OUT_MIN {
        causes.push(Cause::LeftOut { has_sealed: true });
    } else if causes.is_empty() && lacks_signatures(view) {
        causes.push(Cause::Unconfirmed);
    }
    if let Some(floors) = view.floors.filter(|floors| floors.is_cover_only()) {
        causes.push(Cause::CoverOnly { floor: floors.own, round_floor: floors.round });
    }
    causes
}

fn lacks_signatures(view: &ClientView) -> bool {
    let unconfirmed = view.records.iter().filter(|record| !record.confirmed);
    !view.attendance.is_recently_included && unconfirmed.count() >= UNCONFIRMED_MIN
}

fn declines(declined: &Declined) -> Cause {
    let Declined { reason, servers, floor, .. } = *declined;
    let is_about_servers =
        matches!(reason, Refused::RosterTooSmall | Refused::PinMissing | Refused::UnfitServer);
    let missing = if is_about_servers { declined.missing.clone() } else { Vec::new() };
    Cause::Declines { reason, servers, floor, missing }
}
