//! The attestation platform and verifier that a node's owner supplies.
//!
//! `docs/operating/attestation.md` explains their purpose. The rules are in [`crate::connection::admit::evidence`].

use core::fmt;
use core::future::Future;
use core::pin::Pin;
use std::sync::Arc;

use zipnet_core::signatures::attestation::Gate;

use crate::connection::admit::evidence::Asks;

/// The attestation settings that need files and a platform, and so cannot come from the configuration alone.
#[derive(Clone, Debug, Default)]
pub struct Attestation {
    /// The evidence that this node presents.
    pub shows: Shows,
    /// The verifier, if evidence is required. [`Handle::judge_by`](crate::control::Handle::judge_by) replaces it at run
    /// time.
    pub gate: Option<Arc<dyn Gate>>,
    /// Whether clients must present evidence too. Ignored without a gate.
    pub gates_clients: bool,
    /// Whether readers are exempt from [`Self::gates_clients`].
    pub exempts_readers: bool,
}

/// The evidence that a node presents about its platform.
#[derive(Clone, Debug, Default)]
pub enum Shows {
    /// None, by default: the committee does not require any.
    #[default]
    Unasked,
    /// None, by the operator's explicit choice. The node logs a warning and shows it in its status.
    Nothing,
    /// Quotes of this platform.
    Quotes(Arc<dyn Platform>),
}

/// A source of quotes.
pub trait Platform: fmt::Debug + Send + Sync {
    /// Requests a quote that carries these 64 bytes. It may take seconds, must not block, and times out after a minute.
    ///
    /// # Errors
    /// The reason, phrased to follow "failed to".
    fn quote(&self, report_data: [u8; 64]) -> Quoting;
}

/// A pending quote request.
pub type Quoting = Pin<Box<dyn Future<Output = Result<Vec<u8>, String>> + Send>>;

impl Attestation {
    /// The roles that must present evidence.
    #[must_use]
    pub const fn asks(&self) -> Asks {
        let gated = self.gate.is_some();
        Asks { servers: gated, clients: gated && self.gates_clients }
    }
}
