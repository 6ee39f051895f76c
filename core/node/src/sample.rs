//! Fixtures that this crate's unit tests share.

#[path = "../../link/src/sample/basics.rs"]
mod basics;

use zipnet_core::types::id::{RaftId, StoreId};

pub(crate) use self::basics::{Without, broken, peer};

pub(crate) fn raft(number: u8, store: u64) -> RaftId {
    RaftId { peer: peer(number), store: StoreId(store) }
}
