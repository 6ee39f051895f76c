//! Measures the heap memory of nodes, by counting what is freed when they are dropped.

use std::alloc::System;

use cap::Cap;

/// The system allocator, with allocation counting.
#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);

/// How many KiB are freed while this future runs.
pub async fn freed_kib(by: impl Future<Output = ()>) -> u64 {
    let before = HEAP.allocated();
    by.await;
    u64::try_from(before.saturating_sub(HEAP.allocated()) >> 10).unwrap_or(u64::MAX)
}
