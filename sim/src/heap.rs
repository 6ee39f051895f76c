//! How much memory a run holds.

use std::alloc::System;

use cap::Cap;

/// The allocator of the system, counted.
#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);

/// How many MiB this process has allocated and not freed: nodes, disks and properties together.
pub(crate) fn held_mib() -> u64 {
    u64::try_from(HEAP.allocated() >> 20).unwrap_or(u64::MAX)
}
