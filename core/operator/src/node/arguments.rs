//! The flags that select a running node.

use std::path::PathBuf;

use zipnet_flags::Output;
use zipnet_link::config::parse_address;

/// The flags that select a node on this machine.
#[derive(Debug, clap::Args)]
pub struct NodeFlags {
    /// State folder of the node; the variable is ZIPNET_STATE_DIR.
    #[arg(long, value_name = "FOLDER")]
    pub state_dir: Option<PathBuf>,
    /// Select the only node of this instance that uses the default state folder; the variable is ZIPNET_INSTANCE.
    #[arg(long, value_name = "NAME")]
    pub instance: Option<String>,
}

/// The flags of the commands that only read, and so can also ask a node elsewhere.
#[derive(Debug, clap::Args)]
pub struct Query {
    /// A node on this machine.
    #[command(flatten)]
    pub node: NodeFlags,
    /// The format.
    #[command(flatten)]
    pub output: Output,
    /// Query a node at its ZIPNET_METRICS address.
    #[arg(
        long,
        value_name = "HOST:PORT",
        value_parser = endpoint,
        conflicts_with_all = ["state_dir", "instance"]
    )]
    pub endpoint: Option<String>,
}

/// Reads `--endpoint`: `host:port`, or the same as a URL.
pub fn endpoint(text: &str) -> Result<String, &'static str> {
    let address = text.trim().strip_prefix("http://").unwrap_or(text.trim()).trim_end_matches('/');
    let address = parse_address(address).filter(|_| !address.contains('/'));
    address
        .map(|address| address.0)
        .ok_or("expected the host:port of a node's ZIPNET_METRICS; it serves plain HTTP")
}
