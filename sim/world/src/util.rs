//! Small helpers that every layer of the simulator uses.

use std::sync::{Mutex, MutexGuard, PoisonError};

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::types::id::UniqueId;

/// Locks a mutex, ignoring poisoning: a run goes on after a node has panicked.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A length as the `u64` that results use.
#[must_use]
pub fn count(len: usize) -> u64 {
    u64::try_from(len).unwrap_or(u64::MAX)
}

/// The identity for a scenario's secret. That has 64 hexadecimal digits, so it needs no instance and no key stretching.
#[must_use]
pub fn identity_of(secret: &str) -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes(UniqueId::from_text(secret).0))
}
