//! Diagnoses why a relay passes on no rounds.

use super::Cause;
use crate::status::relay::RelayView;

pub(super) fn causes(view: &RelayView) -> Vec<Cause> {
    let unused = || Cause::RelayUnused(view.unaccepted_by.clone());
    match (view.common.aggregator, view.common.progress.is_stalled()) {
        (None, _) => vec![unused()],
        (Some(_), false) => Vec::new(),
        (Some(_), true) if view.unaccepted_by.is_empty() => vec![Cause::NoBroadcast],
        // A standby that has not accepted this relay does not tell it of a takeover, so either can be the cause.
        (Some(_), true) => vec![unused(), Cause::NoBroadcast],
    }
}
