//! Diagnoses why a relay passes on no rounds.

use super::Cause;
use crate::status::relay::RelayView;

pub(super) fn cause(view: &RelayView) -> Option<Cause> {
    let is_stalled = view.common.progress.is_stalled();
    // A standby that has not accepted this relay does not tell it of a takeover.
    if view.common.aggregator.is_none() || is_stalled && !view.unaccepted_by.is_empty() {
        return Some(Cause::RelayUnused(view.unaccepted_by.clone()));
    }
    is_stalled.then_some(Cause::NoBroadcast)
}
