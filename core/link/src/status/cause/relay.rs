//! Diagnoses why a relay passes on no rounds.

use super::Cause;
use crate::status::relay::RelayView;

pub(super) fn cause(view: &RelayView) -> Option<Cause> {
    if view.common.aggregator.is_none() {
        return Some(Cause::RelayUnused(view.unaccepted_by.clone()));
    }
    view.common.progress.is_stalled().then_some(Cause::NoBroadcast)
}
