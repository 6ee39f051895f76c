//! Bounds the end of a fold that has reached its floor but lacks envelopes.
//!
//! Between the bounds, the aggregator adapts to its load. Its own tests cover that.

use std::time::Duration;

use zipnet_core::types::time::Time;

use crate::model::turn::{Turn, Verdict};

/// Every client has until the fold deadline, and half a deadline from when the floor was reached, so that delaying all
/// clients does not shrink a round to its floor. Beyond that, no load keeps a fold open for more than four deadlines.
pub(super) fn check_end(
    turn: &Turn<'_>,
    since: Time,
    floor_at: Time,
    deadline: Duration,
    has_ended: bool,
) -> Verdict {
    let earliest = since.after(deadline).max(floor_at.after(deadline / 2));
    let latest = since.after(deadline * 4).max(earliest);
    turn.at(if has_ended { earliest } else { latest }, has_ended, "end the fold")
}

#[cfg(test)]
mod tests {
    use zipnet_core::machine::{self, Outbox};
    use zipnet_core::step::Input;

    use super::*;

    #[test]
    fn a_fold_ends_between_its_bounds() {
        let (input, effects) = (Input::Common(machine::Input::Tick), Outbox::new());
        for (floor_at, now, has_ended, holds) in [
            (1, 9, true, false),
            (1, 10, true, true),
            (1, 39, false, true),
            (1, 40, false, false),
            (50, 50, true, false),
            (50, 54, false, true),
            (50, 55, true, true),
            (50, 55, false, false),
        ] {
            let turn = Turn::new(Time(now), &input, &effects, Time(now + 1));
            let verdict = check_end(&turn, Time(0), Time(floor_at), Duration::from_nanos(10), has_ended);
            assert_eq!(verdict.is_ok(), holds, "floor at {floor_at}, ended at {now}: {has_ended}");
        }
    }
}
