//! Peer admission: the sans-IO decisions between a hello and a link.
//!
//! [`hear`] runs the synchronous checks, and [`admit`] returns the [`Admitted`] that every link requires. In between, a
//! [`Gate`](zipnet_core::signatures::attestation::Gate) verifies the peer's evidence if necessary.
//!
//! - [`hello`]: hello validation
//! - [`logs`]: conflicts between two logs in one group
//! - [`duplicates`]: a second connection with one identity
//! - [`evidence`]: attestation of linked peers
//! - [`counterparts`]: attestation of the nodes that share pads with this one
//! - [`edition`]: rollback protection for release manifests and collateral
//! - [`admission`]: whether the committee has refused this node

pub mod admission;
pub mod counterparts;
pub mod duplicates;
pub mod edition;
pub mod evidence;
pub mod hello;
pub mod logs;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::Refusal;

pub use self::admission::Admission;
pub use self::duplicates::{Arrival, Duplicates, Order};
use self::evidence::{Asks, Judged};
pub use self::hello::{Own, Present, judge_hello};
pub use self::logs::{LogView, Verdict, YIELDS_MAX, two_logs};
use crate::connection::frame::Hello;
pub use crate::connection::transport::ConnectionId;

/// A hello that has passed the synchronous checks. Only [`hear`] creates one.
#[derive(Debug)]
#[must_use]
pub struct Heard(Hello);

impl Heard {
    /// The validated hello.
    #[must_use]
    pub const fn hello(&self) -> &Hello {
        &self.0
    }

    /// Removes the evidence, which is too large to keep with the hello.
    pub(crate) const fn take_evidence(&mut self) -> Option<Vec<u8>> {
        self.0.attestation.take()
    }
}

/// Proof that a peer passed every check for its role. Only [`admit`] creates one, and it cannot be cloned.
#[derive(Debug)]
#[must_use]
pub struct Admitted {
    hello: Hello,
    judged: Option<Judged>,
}

impl Admitted {
    /// The peer's hello.
    #[must_use]
    pub const fn hello(&self) -> &Hello {
        &self.hello
    }

    /// The peer's verified evidence. Always present if evidence is required.
    #[must_use]
    pub const fn judged(&self) -> Option<&Judged> {
        self.judged.as_ref()
    }

    /// Stores the result of verifying the same evidence again.
    pub fn renew(&mut self, judged: Judged) {
        self.judged = Some(judged);
    }
}

/// Validates a hello, and checks whether the peer is `barred` from its role.
///
/// # Errors
/// The first reason to refuse the peer.
pub fn hear(
    own: &Own,
    hello: Hello,
    exporter: &[u8; 32],
    peer: &PeerId,
    barred: impl FnOnce(Role) -> Option<Refusal>,
    checks: &impl Checks,
) -> Result<Heard, Refusal> {
    judge_hello(own, &hello, exporter, peer, checks)?;
    barred(hello.role).map_or(Ok(Heard(hello)), Err)
}

/// Admits a peer that is within the connection limits, if it has the evidence that its role requires and the logs do not
/// conflict.
///
/// # Errors
/// If verified evidence is missing, or the logs conflict.
pub fn admit(
    heard: Heard,
    asks: Asks,
    judged: Option<Judged>,
    logs: Verdict,
    checks: &impl Checks,
) -> Result<Admitted, Refusal> {
    if asks.of(heard.0.role) && judged.is_none() && checks.enforce(Check::EvidenceShown) {
        return Err(Refusal::Attestation);
    }
    match logs {
        Verdict::Same => Ok(Admitted { hello: heard.0, judged }),
        Verdict::Yield | Verdict::Keep | Verdict::RefuseLink => Err(Refusal::TwoLogs),
    }
}
