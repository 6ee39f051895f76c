//! The names of the files that several commands read.

/// The descriptor, in the folder of a deployment, a node, a member or `zipnet local`.
pub const DESCRIPTOR: &str = "descriptor.json";
/// The description, in the folder of a deployment.
pub const DESCRIPTION: &str = "deployment.toml";
