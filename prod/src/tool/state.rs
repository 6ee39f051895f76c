//! The commands that work on a node's state folder, without contacting the node.

pub(super) mod backup;
mod backup_file;
pub(super) mod restore;
pub(super) mod wipe;
