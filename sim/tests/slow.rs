//! The tests that take too long for every change. `cargo test --test slow` runs them.

#[expect(dead_code, reason = "the target `integration` uses the rest")]
mod folder;
mod small;
#[expect(dead_code, reason = "the target `integration` uses the rest")]
mod support;

mod slow {
    mod baselines;
    mod cold_start;
    mod parallel;
    mod searches;
    mod shrinking;
    mod struck_steps;
    mod tampering;
    mod tutorials;
}
