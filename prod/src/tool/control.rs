//! The commands that change a running node, through the admin socket in its state folder.

pub(super) mod approve;
pub(super) mod leave;
pub(super) mod publish;
pub(super) mod refuse;
pub(super) mod retire;
pub(super) mod stop;
pub(super) mod transfer_leadership;
