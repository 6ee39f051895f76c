//! The installation of a node as a systemd service.
//!
//! - `source` reads the node's folder, and `machine` what is installed; `site` finds where a node runs
//! - `probe` asks the installed binary whether it accepts the result

pub(crate) mod machine;
pub(crate) mod probe;
pub(crate) mod site;
pub(crate) mod source;
