//! The flags that select a running node.

use std::path::PathBuf;

use zipnet_link::config::parse_address;
use zipnet_process::flags::Output;

/// The flags that select a node on this machine.
#[derive(clap::Args)]
pub(crate) struct NodeFlags {
    /// State folder of the node; the variable is ZIPNET_STATE_DIR.
    #[arg(long, value_name = "FOLDER")]
    pub(crate) state_dir: Option<PathBuf>,
    /// Select the only node of this instance that uses the default state folder; the variable is ZIPNET_INSTANCE.
    #[arg(long, value_name = "NAME")]
    pub(crate) instance: Option<String>,
}

/// The flags of the commands that only read, and so can also ask a node elsewhere.
#[derive(clap::Args)]
pub(crate) struct Query {
    #[command(flatten)]
    pub(crate) node: NodeFlags,
    #[command(flatten)]
    pub(crate) output: Output,
    /// Query a node at its ZIPNET_METRICS address.
    #[arg(
        long,
        value_name = "HOST:PORT",
        value_parser = endpoint,
        conflicts_with_all = ["state_dir", "instance"]
    )]
    pub(crate) endpoint: Option<String>,
}

/// Reads `--endpoint`: `host:port`, or the same as a URL.
pub(crate) fn endpoint(text: &str) -> Result<String, &'static str> {
    let address = text.trim().strip_prefix("http://").unwrap_or(text.trim()).trim_end_matches('/');
    let address = parse_address(address).filter(|_| !address.contains('/'));
    address
        .map(|address| address.0)
        .ok_or("expected the host:port of a node's ZIPNET_METRICS; it serves plain HTTP")
}
