//! The interface between an [`Endpoint`] and one role. Each method's default suits a client.
//!
//! The endpoint calls a driver with itself as an argument, so a driver can send frames and read the links.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::machine::{Effect, Input};
use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::types::id::{PeerId, RaftId, Role};
use zipnet_core::types::time::Time;

use crate::connection::admit::evidence::Question;
use crate::connection::admit::{ConnectionId, Present, Verdict};
use crate::connection::frame::{Farewell, Frame, Hello, Refusal};
use crate::control::Control;
use crate::endpoint::{Endpoint, Entry, Gone};
use crate::host::{Conn, Host};
use crate::status::View;

/// Owns the state machine of one role.
pub trait Driver<H: Host>: Handshake<H> + Peers<H> + Counterparts<H> + Status<H> + Send {
    /// When the machine needs [`Input::Tick`].
    fn deadline(&self) -> Time;

    /// The earliest deadline of a client's messages. It is secret, so no other work may be done when it passes.
    fn next_expiry(&self) -> Option<Time> {
        None
    }

    /// Reports a client's overdue messages, and sends nothing. Called after each event and at [`Self::next_expiry`].
    fn expire(&mut self, _: &mut Endpoint<H>) {}

    /// Lets a client leave a route on which its rounds fail. Called before the timers, after each event that is not secret.
    fn review_route(&mut self, _: &mut Endpoint<H>, _: Time) {}

    /// Gives the machine an input.
    fn step(&mut self, host: &H, input: Input);

    /// The machine's next effect. The driver itself carries out those that only its role has.
    fn next_effect(&mut self, endpoint: &Endpoint<H>) -> Option<Effect>;

    /// Called when no effect is left.
    fn effects_done(&mut self, _: &mut Endpoint<H>) {}

    /// Handles a request of the node's owner, or returns it to the endpoint.
    fn control(&mut self, _: &mut Endpoint<H>, control: Control) -> Option<Control> {
        Some(control)
    }

    /// Handles a frame that is valid at its connection's stage, or returns it to the endpoint.
    fn frame(&mut self, _: &mut Endpoint<H>, _: ConnectionId, _: PeerId, frame: Frame) -> Option<Frame> {
        Some(frame)
    }

    /// Handles a Raft message of a linked server.
    ///
    /// # Errors
    /// The reason for rejecting it, as metrics spell it.
    fn consensus(&mut self, _: Time, _from: RaftId, _message: Bytes) -> Result<(), &'static str> {
        Err("wrong-role")
    }

    /// Receives the operator statements that are stored and in force. Called at the start and at each change, if there
    /// is a descriptor.
    fn statements_changed(&mut self, _: &H, _: &Operators) {}

    /// Handles one event of the driver's [`Mailbox`](crate::endpoint::Mailbox).
    fn mail(&mut self, _: &mut Endpoint<H>) {}

    /// Starts writing changed state to disk. Called twice a second.
    fn save(&mut self, _: &Endpoint<H>) {}

    /// Called once per announce interval.
    fn announced(&mut self, _: &Endpoint<H>, _: Time) {}

    /// All other periodic work. Called twice a second.
    fn housekeep(&mut self, endpoint: &mut Endpoint<H>, now: Time);

    /// Whether the calls that come twice a second may pause until this time, as long as no link changes. Asked again
    /// after every event during the pause, and only of a node that does not listen.
    fn is_quiet_until(&self, _: &Endpoint<H>, _: Time) -> bool {
        false
    }

    /// Asserts the driver's invariants, after everything that was due at `ticked` has been done.
    fn check(&self, endpoint: &Endpoint<H>, ticked: Time);

    /// Asserts the invariants that are too costly for production, or that a node can survive without. Called after
    /// housekeeping, and only if the host [follows](Host::FOLLOWS) the node.
    fn check_state(&self, _: &Endpoint<H>, _: Time) {}

    /// The reason that peers are given when the event loop ends.
    fn close_reason(&self) -> Farewell {
        Farewell::Departing
    }

    /// Stops the driver's tasks, after all connections are closed.
    fn shut_down(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// A role's part in turning connections into links.
pub trait Handshake<H: Host> {
    /// The role's fields of the hello. The endpoint adds the address.
    fn present(&self) -> Present {
        Present::default()
    }

    /// The refusal for a peer that may not connect in the role that it claims.
    fn bars(&self, _: &PeerId, _: Role) -> Option<Refusal> {
        None
    }

    /// Called with the attestation evidence in a peer's hello. `question` is set if this node will verify it.
    fn examined(&self, _: &mut Entry<Conn<H>>, _evidence: Option<&[u8]>, _question: Option<&Question>) {}

    /// Compares this node's log with a peer's. On [`Verdict::Yield`] the driver has ended the event loop.
    fn compare_logs(&mut self, _: &mut Endpoint<H>, _: PeerId, _: &Hello) -> Verdict {
        Verdict::Same
    }

    /// Whether this peer sends the bundles of many clients at once, which exceeds the transport's limits for a client.
    /// Asked during the handshake, twice a second, and by [`Endpoint::lift_limits`].
    fn sends_batches(&self, _: &Endpoint<H>, _: &PeerId, _: Role) -> bool {
        false
    }

    /// Called when a connection has become a link, before the machine is told.
    fn linked(&mut self, _: &Endpoint<H>, _: ConnectionId, _: PeerId, _: Role) {}

    /// Called when a private instance begins to serve a peer that was linked before it was listed.
    fn served(&self, _: &Endpoint<H>, _: PeerId) {}

    /// The links that a new link with a peer of this role has made unnecessary.
    fn spare_links(&self, _: &Endpoint<H>, _: Role) -> Vec<ConnectionId> {
        Vec::new()
    }

    /// The links that have become unnecessary for another reason. Called twice a second.
    fn unused_links(&mut self, _: &Endpoint<H>, _: Time) -> Vec<ConnectionId> {
        Vec::new()
    }

    /// The links whose handshake has to be repeated. Called twice a second.
    fn stale_links(&self, _: &Endpoint<H>) -> Vec<ConnectionId> {
        Vec::new()
    }

    /// Called when a link has closed, before the machine is told.
    fn unlinked(&mut self, _: &Endpoint<H>, _: &Gone) {}

    /// Whether this is a server that is not registered, and that its operator has not told to retire.
    fn waits_to_register(&self) -> bool {
        false
    }

    /// What a refusal by the committee means for this node, if the role knows more than the general text says.
    fn explain_refusal(&self, _: Refusal) -> Option<String> {
        None
    }
}

/// Which addresses to dial now.
#[derive(Clone, Copy, Debug)]
pub struct DialTargets {
    /// The bootstrap peers, the peers that the last process knew, and the servers in the address book.
    pub servers: bool,
    /// Peers whose entries in the address book have expired and, if no other answers, those that have withdrawn them.
    pub expired: bool,
    /// The aggregators in the address book.
    pub aggregators: bool,
}

/// Which peers a role needs and trusts.
pub trait Peers<H: Host> {
    /// Which addresses to dial now.
    fn dial_targets(&self, endpoint: &Endpoint<H>) -> DialTargets;

    /// Whether to dial this aggregator now, although [`Self::dial_targets`] does not ask for all of them.
    fn dials_aggregator(&self, _: &PeerId, _: Time) -> bool {
        false
    }

    /// How many of the first [`Endpoint::uplinks`] to dial now.
    fn uplinks_to_dial(&self, _: Time) -> usize {
        usize::MAX
    }

    /// Whether to skip this uplink, although it is among those to dial.
    fn avoids_uplink(&self, _: &Endpoint<H>, _: &PeerId) -> bool {
        false
    }

    /// The aggregator or relay that this node gets its rounds from, if it has a choice.
    fn upstream(&self, _: &Endpoint<H>) -> Option<PeerId> {
        None
    }

    /// Called after a failed dial, with the number of consecutive failures.
    fn dial_failed(&mut self, _: PeerId, _failures: u32) {}

    /// Whether a linked peer is trusted to introduce others.
    fn vouches(&self, endpoint: &Endpoint<H>, peer: &PeerId, role: Role) -> bool {
        endpoint.is_introduced(peer, role)
    }

    /// Whether an untrusted peer may supply the addresses of unknown peers.
    fn accepts_hearsay(&self) -> bool {
        true
    }

    /// The committee's servers and aggregator, as far as the role knows them. Connection capacity is reserved for them.
    fn members(&self) -> BTreeSet<PeerId> {
        BTreeSet::new()
    }

    /// The servers, aggregators and relays to which this role sends the rounds of a private instance.
    fn listed_nodes(&self, _: &Endpoint<H>) -> BTreeSet<PeerId> {
        BTreeSet::new()
    }

    /// The servers of a server's own log.
    fn servers_of_log(&self) -> BTreeSet<PeerId> {
        BTreeSet::new()
    }

    /// The other servers and aggregators with which this node exchanges [offers](crate::connection::offer).
    fn offer_peers(&self, _: &Endpoint<H>) -> BTreeMap<PeerId, Role> {
        BTreeMap::new()
    }

    /// Whether a peer is in the client registry.
    fn is_registered(&self, _: &PeerId) -> bool {
        false
    }

    /// Whether a server was retired. It is not dialled.
    fn is_retired(&self, _: &PeerId) -> bool {
        false
    }
}

/// Attestation of the nodes that a role shares pads with: a client's servers, or a server's clients.
pub trait Counterparts<H: Host> {
    /// The counterparts' role. Rejections of clients are logged without the details that identify a machine.
    fn counterpart_role(&self) -> Role {
        Role::Client
    }

    /// Updates [`Endpoint::counterparts`] from the machine, and returns the new ones.
    fn follow_counterparts(&self, _: &mut Endpoint<H>, _: Time) -> Vec<PeerId> {
        Vec::new()
    }

    /// The counterparts for which the machine has no verdict.
    fn unjudged(&self) -> Vec<PadParty> {
        Vec::new()
    }

    /// The linked peers that can be asked for the counterparts' quotes.
    fn quote_sources(&self, _: &Endpoint<H>) -> Vec<PeerId> {
        Vec::new()
    }

    /// Tells the machine whether a counterpart's evidence was admitted.
    fn judged(&mut self, _: &mut Endpoint<H>, _: PadParty, _admitted: bool) {}
}

/// A role's part of the status.
pub trait Status<H: Host> {
    /// Whether rounds have stalled, or finish without this node or its messages. If so, the endpoint logs the causes.
    /// Called twice a second, so it must be cheap.
    fn is_stalled(&self, endpoint: &Endpoint<H>, now: Time) -> bool;

    /// The role's state, built around [`Endpoint::common_view`].
    fn view(&self, endpoint: &Endpoint<H>, now: Time) -> View;
}
