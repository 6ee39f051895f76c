//! Who is a member of a group, who should be, and who can go: the decisions, without the doing.
//!
//! - [`plan`]: the next change of the Raft membership, for the leader
//! - [`reach`]: who of the voters reaches whom
//! - [`removal`]: whether a server can be taken away, for the operator's tool

pub mod plan;
pub mod reach;

pub use zipnet_link::committee::members::{NoRemoval, Removal, WhyNot, may_retire, removal};

pub use self::plan::{CAUGHT_UP_LAG, Membership, ServerState, majority, membership_plan};
pub use self::reach::{cut_links, farther_reaching};
