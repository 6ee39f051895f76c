//! What the tests share: processes, nodes within the test process, and stand-ins for peers, disks and the kernel.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

pub(crate) mod attacker;
pub(crate) mod disk;
pub(crate) mod kernel;
mod left_out;
mod machine;
mod processes;
mod publishing;
pub(crate) mod world;

pub(crate) use left_out::leave_out;
pub(crate) use machine::*;
pub(crate) use processes::*;
pub(crate) use publishing::*;

/// Chooses a test's size: for `cargo test`, for the test target `slow`, or for that target with `ZIPNET_FULL_SEARCH`.
pub(crate) fn size<T>(usual: T, slow: T, full: T) -> T {
    match (env!("CARGO_CRATE_NAME"), std::env::var_os("ZIPNET_FULL_SEARCH")) {
        ("slow", None) => slow,
        ("slow", Some(_)) => full,
        _ => usual,
    }
}

/// Every fifth case, or all of them in the test target `slow`.
pub(crate) fn sample<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(size(5, 1, 1))
}
