//! The flags that select a running node, and others that the commands for nodes share.

use clap::{Arg, Command};
use zipnet_link::config::parse_address;
use zipnet_process::flags;

use crate::digits;

/// Adds the flags that select a node on this machine.
pub(crate) fn with_node(command: Command) -> Command {
    command
        .arg(
            flags::option("state-dir", "FOLDER")
                .help("State folder of the node; the variable is ZIPNET_STATE_DIR"),
        )
        .arg(flags::option("instance", "NAME").help(
            "Select the only node of this instance that uses the default state folder; the variable is \
             ZIPNET_INSTANCE",
        ))
}

/// Like [`with_node`], and adds `--format`.
pub(crate) fn with_format(command: Command) -> Command {
    with_node(command).arg(flags::format_argument())
}

/// Like [`with_format`], and adds `--endpoint`, for commands that only read.
pub(crate) fn with_endpoint(command: Command) -> Command {
    with_format(command).arg(endpoint_argument())
}

/// Like [`with_endpoint`], and adds `--watch`.
pub(crate) fn with_watch(command: Command) -> Command {
    let watch = flags::duration_option("watch").num_args(0..=1).default_missing_value("2s");
    with_endpoint(command).arg(watch.help("Refresh the output until Ctrl-C [default: every 2s]"))
}

pub(crate) fn endpoint_argument() -> Arg {
    flags::option("endpoint", "HOST:PORT")
        .value_parser(endpoint)
        .conflicts_with_all(["state-dir", "instance"])
        .help("Query a node at its ZIPNET_METRICS address")
}

pub(crate) fn peer_argument(help: &'static str) -> Arg {
    Arg::new("peer").value_name("PEER").value_parser(digits::parse::<String>).help(help)
}

/// Reads `--endpoint`: `host:port`, or the same as a URL.
pub(crate) fn endpoint(text: &str) -> Result<String, &'static str> {
    let address = text.trim().strip_prefix("http://").unwrap_or(text.trim()).trim_end_matches('/');
    let address = parse_address(address).filter(|_| !address.contains('/'));
    address
        .map(|address| address.0)
        .ok_or("expected the host:port of a node's ZIPNET_METRICS; it serves plain HTTP")
}
