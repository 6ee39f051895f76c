//! The names of the files that several commands read.

/// The descriptor, in the folder of a deployment, a node, a member or `zipnet local`.
pub(super) const DESCRIPTOR: &str = "descriptor.json";
/// The description, in the folder of a deployment.
pub(super) const DESCRIPTION: &str = "deployment.toml";
