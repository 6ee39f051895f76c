//! The commands that change a running node, through the admin socket in its state folder.

pub(super) mod publish;
pub(super) mod refuse;
