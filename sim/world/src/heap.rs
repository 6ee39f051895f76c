//! How much memory nodes hold.

use std::alloc::System;

use cap::Cap;

/// The system allocator, with allocation counting.
#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);

/// How many KiB are freed by this.
pub async fn freed_kib(by: impl Future<Output = ()>) -> u64 {
    let before = HEAP.allocated();
    by.await;
    u64::try_from(before.saturating_sub(HEAP.allocated()) >> 10).unwrap_or(u64::MAX)
}
