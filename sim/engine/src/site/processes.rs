//! The part of a [`Site`](super::Site) that is [`Processes`].

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::machine::RequestId;
use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::PeerId;
use zipnet_link::config::ClientList;

use super::cast::{Hint, NodeId};
use super::images::Upgrade;
use super::{Ended, Later, Order, PlatformChange, Refusal, Retired, Started, Stop, Submission};

/// Starts and stops the nodes, and carries out their operators' and publishers' requests.
#[expect(async_fn_in_trait, reason = "a run is one thread, so its futures need not be `Send`")]
pub trait Processes {
    /// Whether the node's process is running.
    fn is_up(&self, node: NodeId) -> bool;

    /// How the latest process ended, if it ended by itself.
    fn exit(&self, node: NodeId) -> Option<&Ended>;

    /// Starts a process. A process that is already running is left alone.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn start(&mut self, node: NodeId, hint: &Hint) -> Result<Started, Refusal>;

    /// How much longer the platform may take for the first quote of a process, which handles no signal before.
    fn first_quote_within(&self, _node: NodeId) -> Duration {
        Duration::ZERO
    }

    /// Requests a graceful shutdown; [`drain_events`](super::Site::drain_events) reports the exit.
    fn terminate(&mut self, node: NodeId);

    /// Kills a process; what it wrote is kept.
    ///
    /// # Errors
    /// If the host fails to do it.
    fn kill(&mut self, node: NodeId) -> Result<(), Stop>;

    /// Deletes the state folder of a machine on which nothing runs.
    ///
    /// # Errors
    /// If the host fails to do it.
    fn empty_disk(&mut self, node: NodeId) -> Result<(), Stop>;

    /// Replaces the state of a machine on which nothing runs by the result of its migration from format 1.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn migrate(&mut self, _: NodeId) -> Result<(), Refusal> {
        Err(Refusal("only a simulation can start a node from state format 1".to_owned()))
    }

    /// Gives a machine on which nothing runs an address that it has not listened on before.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn change_address(&mut self, _: NodeId) -> Result<(), Refusal> {
        Err(Refusal("only a simulation can change the address of a node".to_owned()))
    }

    /// Installs another binary, which the next process runs.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn install(&mut self, node: NodeId, upgrade: &Upgrade) -> Result<(), Refusal>;

    /// Changes the nodes' TDX platforms or their attestation policy.
    ///
    /// # Errors
    /// Why that is not possible here.
    async fn change_platform(&mut self, nodes: &[NodeId], change: &PlatformChange) -> Result<(), Refusal>;

    /// The longest payload that the binary of a node takes, in bytes.
    fn payload_bytes(&self, node: NodeId) -> usize;

    /// Submits a message to a client and returns its request ID.
    ///
    /// # Errors
    /// What the client failed to do.
    async fn publish(&mut self, node: NodeId, message: Submission) -> Result<RequestId, String>;

    /// Submits a message without waiting for the result. A client that is down, still starting or overloaded drops it.
    fn submit(&mut self, node: NodeId, message: Submission);

    /// Sends an operator command to a server.
    ///
    /// # Errors
    /// The server's error response.
    async fn send_command(&mut self, server: NodeId, order: &Order) -> Result<(), String>;

    /// Signs the next statement of the operator whose first server is `operator`, and publishes it like
    /// `zipnet descriptor publish`. The error says why no node took it.
    fn publish_statement(&mut self, operator: NodeId, servers: &[NodeId]) -> Later<Result<(), String>>;

    /// Replaces a node's file of allowed clients with these counted ones and the [pending](super::cast::Cast::pending_clients) ones.
    ///
    /// # Errors
    /// If the file cannot be written.
    fn allow_clients(&mut self, node: NodeId, list: ClientList) -> Result<(), Stop>;

    /// Replaces the allowed servers in a server's files.
    ///
    /// # Errors
    /// If a file cannot be written.
    fn allow_servers(&mut self, node: NodeId, servers: BTreeSet<PeerId>) -> Result<(), Stop>;

    /// Gives a running server another `ZIPNET_MAX_ABSENT`, as an installation does. Returns whether it has taken that.
    fn allow_absent(&mut self, server: NodeId, most: MaxAbsent) -> bool;

    /// Asks the server `asked` to retire itself, or to declare another one dead, with the tool's own checks before it.
    async fn retire(&mut self, asked: NodeId, dead: Option<PeerId>) -> Later<Retired>;
}
