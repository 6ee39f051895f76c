//! Whom a node talks to: the decisions between a hello and a link, without the doing.
//!
//! [`hear`] judges what can be judged at once, and [`admit`] makes the [`Admitted`] without which no connection becomes a
//! link. Between them a [`Gate`](zipnet_core::attestation::Gate) is asked, where one is needed.
//!
//! - [`hello`]: whether two nodes have something to say to each other
//! - [`logs`]: two servers of one group have different logs
//! - [`duplicates`]: a second connection with one identity
//! - [`evidence`]: whether a peer has shown what it runs on
//! - [`counterparts`]: whether those have with whom pads are shared
//! - [`edition`]: how far release manifests and collateral have come
//! - [`admission`]: the other way round: whether the committee has refused this node

pub mod admission;
pub mod counterparts;
pub mod duplicates;
pub mod edition;
pub mod evidence;
pub mod hello;
pub mod logs;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::id::{PeerId, Role};
use zipnet_facts::Refusal;

pub use self::admission::Admission;
pub use self::duplicates::{Arrival, ConnectionId, Duplicates, Order};
use self::evidence::{Asks, Judged};
pub use self::hello::{Own, Present, judge_hello};
pub use self::logs::{LogView, Verdict, YIELDS_MAX, two_logs};
use crate::frame::Hello;

/// A hello that keeps every rule by which it can be judged at once. Only [`hear`] makes one.
#[derive(Debug)]
#[must_use]
pub struct Heard(Hello);

impl Heard {
    /// What was said.
    #[must_use]
    pub const fn hello(&self) -> &Hello {
        &self.0
    }

    /// What was shown with it. It is long, so it is not kept with the rest.
    pub const fn take_evidence(&mut self) -> Option<Vec<u8>> {
        self.0.attestation.take()
    }
}

/// Proof that a peer was judged by everything that this node asks of its role. Only [`admit`] makes one, and it cannot be
/// copied.
#[derive(Debug)]
#[must_use]
pub struct Admitted {
    hello: Hello,
    judged: Option<Judged>,
}

impl Admitted {
    /// What the peer said that it is.
    #[must_use]
    pub const fn hello(&self) -> &Hello {
        &self.hello
    }

    /// The verdict on what it has shown of its platform. There always is one where evidence is asked for.
    #[must_use]
    pub const fn judged(&self) -> Option<&Judged> {
        self.judged.as_ref()
    }

    /// The same evidence was judged again.
    pub fn renew(&mut self, judged: Judged) {
        self.judged = Some(judged);
    }
}

/// Judges a hello by itself, and whether its peer is `barred` from its role.
///
/// # Errors
/// The first reason not to talk to the peer.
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

/// Admits a peer for whose connection there is room, if it has the verdict that its role needs and the logs of the two nodes
/// allow it.
///
/// # Errors
/// If it lacks the verdict, or one of the logs has to go first.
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
