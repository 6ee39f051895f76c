//! What the tests share: processes, nodes within the test process, and stand-ins for peers, disks and the kernel.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

pub(crate) mod attacker;
pub(crate) mod disk;
pub(crate) mod kernel;
mod machine;
mod processes;
mod publishing;
pub(crate) mod world;

pub(crate) use machine::*;
pub(crate) use processes::*;
pub(crate) use publishing::*;

/// Whether this is the test target `slow`, in which tests have all their cases.
pub(crate) const IS_SLOW: bool = matches!(env!("CARGO_CRATE_NAME").as_bytes(), b"slow");

/// Every fifth case, or all of them in the test target `slow`.
pub(crate) fn sample<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(if IS_SLOW { 1 } else { 5 })
}
