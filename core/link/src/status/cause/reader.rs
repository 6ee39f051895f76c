//! Diagnoses why a reader receives no broadcasts.

use super::Cause;
use super::shared::timed_out;
use crate::status::reader::ReaderView;

pub(super) fn causes(view: &ReaderView) -> Vec<Cause> {
    let mut causes = Vec::from_iter(timed_out(&view.common, view.disconnected_for, false));
    if view.linked.is_empty() {
        causes.push(Cause::NobodyLinked);
    } else if view.common.progress.is_stalled() {
        causes.push(Cause::NoBroadcast);
    }
    causes
}
