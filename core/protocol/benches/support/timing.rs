//! Compares the times of two operations in a way that tolerates other load on the machine.

use std::time::{Duration, Instant};

/// The shortest time of `ours` in microseconds, and its median ratio to the reference. The two alternate in turns of
/// about equal length, so other load on the machine slows both alike.
pub(crate) fn compare(budget: Duration, ours: &mut dyn FnMut(), reference: &mut dyn FnMut()) -> (f64, f64) {
    let once = [time(1, ours).min(time(1, ours)), time(1, reference).min(time(1, reference))];
    let turn = once[0].max(once[1]).max(200.0);
    let calls = once.map(|once| (turn / once.max(0.1)).round() as u32);
    let (start, mut fastest, mut ratios) = (Instant::now(), f64::MAX, Vec::new());
    while ratios.is_empty() || start.elapsed() < budget {
        let own = time(calls[0], ours);
        ratios.push(own / time(calls[1], reference));
        fastest = fastest.min(own);
    }
    ratios.sort_by(f64::total_cmp);
    (fastest, ratios[ratios.len() / 2])
}

/// Microseconds per call.
fn time(calls: u32, operation: &mut dyn FnMut()) -> f64 {
    let start = Instant::now();
    (0..calls).for_each(|_| operation());
    start.elapsed().as_secs_f64() * 1e6 / f64::from(calls)
}
