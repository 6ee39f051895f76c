//! Pure decisions about the committee's membership. The server's driver carries them out.
//!
//! - [`plan`]: the leader's next change of the Raft membership
//! - [`reach`]: connectivity between the voters, and which of them should lead
//! - `zipnet_link::committee::members::removal`: whether a server can be removed, for the operator's tool

pub mod plan;
pub mod reach;

pub use zipnet_link::committee::members::{ServerState, cut_links, majority};

pub(crate) use self::plan::CAUGHT_UP_LAG;
pub use self::plan::{Membership, membership_plan};
pub(crate) use self::reach::farther_reaching;
