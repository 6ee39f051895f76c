//! One zipnet node around the core, generic over the world it runs in.
//!
//! It adds to the protocol what a process needs: connections, durable state, consensus and the operators' interface. It
//! has no runtime, socket, file or clock of its own; all of that is a [`World`](world::World).
//!
//! Start at [`node::run`] and [`world`].
//!
//! - [`world`]: what is supplied from outside.
//! - [`node`]: the loop that feeds a role machine and carries out its effects.
//! - [`consensus`]: the replicated log and its storage; the only module that names openraft.
//! - [`frame`]: what two nodes say to each other about their connection.
//! - [`believed`]: whom a server believes beside the voters in its own log.
//! - [`admit`]: whom a node talks to; the decisions between a hello and a link.
//! - [`members`]: who is a member of a group, who should be, and who can go.
//! - [`attestation`]: what a node shows of its platform, and what it judges that of others by.
//! - [`slots`]: which connections are kept when there is not room for all.
//! - [`allowance`]: how much of one peer is taken and answered in a while.
//! - [`gossip`]: who is alive, by rumour, and where peers can be reached.
//! - [`remembered`]: where they were, for the next process.
//! - [`succession`]: how a process shows that the one before it is gone.
//! - [`founding`]: how a committee whose log was set aside begins another one.
//! - [`migration`]: how it does so with state of format 1.
//! - [`integrity`]: databases that notice a damaged disk.
//! - [`config`]: what an operator sets.
//! - [`tuning`]: what nobody has to set: how often, how much at once.
//! - [`event`], [`metrics`], [`status`], [`plan`]: what an operator sees.
#![forbid(unsafe_code)]

// Tests here and in `tests` share a world, which knows this crate from outside.
#[cfg(test)]
extern crate self as zipnet_node;

pub mod admit;
pub mod allowance;
pub mod attestation;
pub mod believed;
pub mod config;
pub mod consensus;
pub mod event;
pub mod founding;
pub mod frame;
pub mod gossip;
pub mod integrity;
pub mod kept;
pub mod members;
#[cfg(test)]
mod memory;
pub mod metrics;
pub mod migration;
pub mod node;
pub mod plan;
pub mod remembered;
#[cfg(test)]
mod sample;
pub mod slots;
pub mod status;
pub mod succession;
pub mod tuning;
pub mod world;
