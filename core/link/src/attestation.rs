//! How a node attests what it runs on, and of whom it wants the same: what its driver supplies.
//!
//! `docs/operating/attestation.md` says what that is good for. The rules are in [`crate::admit::evidence`].

use core::fmt;
use core::future::Future;
use core::pin::Pin;
use std::sync::Arc;

pub use zipnet_core::attestation::{Clearance, Clock, Edition, Gate, Rejection};

use crate::admit::evidence::Asks;

/// What only the driver can make of the configuration, because it takes files and a platform.
#[derive(Clone, Debug, Default)]
pub struct Attestation {
    /// What this node shows of itself.
    pub shows: Shows,
    /// What evidence is judged by, if any is wanted. [`Handle::judge_by`](crate::control::Handle::judge_by) replaces it while
    /// the node runs.
    pub gate: Option<Arc<dyn Gate>>,
    /// Whether clients and readers have to show evidence as well. Without a gate it means nothing.
    pub gates_clients: bool,
}

/// What a node shows of the platform that it runs on.
#[derive(Clone, Debug, Default)]
pub enum Shows {
    /// Nothing, and nobody has asked for it: the committee is not gated.
    #[default]
    Unasked,
    /// Nothing, and the operator has said so. The node says it as a warning, and in its status.
    Nothing,
    /// Quotes of this platform.
    Quotes(Arc<dyn Platform>),
}

/// Where quotes come from.
pub trait Platform: fmt::Debug + Send + Sync {
    /// Has the platform make a quote that carries these 64 bytes. May take seconds, must not block, and is given up after a
    /// minute.
    ///
    /// # Errors
    /// Why there is none, as a sentence that fits behind "failed to".
    fn quote(&self, report_data: [u8; 64]) -> Quoting;
}

/// A quote that is being made.
pub type Quoting = Pin<Box<dyn Future<Output = Result<Vec<u8>, String>> + Send>>;

impl Attestation {
    /// Of whom evidence is wanted.
    #[must_use]
    pub const fn asks(&self) -> Asks {
        let gated = self.gate.is_some();
        Asks { servers: gated, clients: gated && self.gates_clients }
    }
}
