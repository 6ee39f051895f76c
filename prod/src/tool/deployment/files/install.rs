//! The installation of a node as a systemd service.
//!
//! - `source` reads the node's folder, and `machine` what is installed
//! - `decision` merges and compares the two, without I/O
//! - `probe` asks the installed binary whether it accepts the result

pub(crate) mod decision;
pub(crate) mod machine;
pub(crate) mod probe;
pub(crate) mod source;
