//! Test helpers that `zipnet-node` includes as well.

use zipnet_core::checks::{Check, Checks};
use zipnet_core::types::id::PeerId;

pub(crate) fn peer(number: u8) -> PeerId {
    PeerId([number; 32])
}

/// Disables one check.
#[derive(Clone, Debug)]
pub(crate) struct Without(pub(crate) Check);

impl Checks for Without {
    fn enforce(&self, check: Check) -> bool {
        check != self.0
    }
}

/// The message with which `act` panics; empty if it does not panic.
pub(crate) fn broken(act: impl FnOnce()) -> String {
    let Err(panic) = std::panic::catch_unwind(std::panic::AssertUnwindSafe(act)) else {
        return String::new();
    };
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).expect("a panic has a text")
}
