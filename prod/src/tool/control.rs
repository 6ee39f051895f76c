//! `zipnet publish`, which reaches a client through the admin socket in its state folder.

pub(super) mod publish;
