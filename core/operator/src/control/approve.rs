//! `zipnet approve`: approves a replacement aggregator on one server.

use zipnet_flags::digits;
use zipnet_link::config::{is_harmless, parse_peer_address};

use crate::error::{Context as _, Outcome};
use crate::node::Target;
use crate::node::arguments::NodeFlags;
use crate::system::Host;
use crate::tools::Tools;

/// Make this server, until it stops, approve a replacement aggregator, which takes over once a majority of the
/// voters have approved it.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    /// Full peer id of the aggregator.
    #[arg(value_name = "PEER", value_parser = digits::parse::<String>)]
    aggregator: String,
}

/// Makes a server approve an aggregator, until its process ends.
///
/// # Errors
/// If the node does not answer, or is not a server.
pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let folder = &tools.find(&arguments.node).await?;
    let written = &arguments.aggregator;
    let peer = &parse_peer_address(written).map(|named| named.peer.to_string()).map_err(|_| {
        let what = if is_harmless(written) { written } else { "this" };
        format!(
            "{what} is not a full peer id: give all 64 hexadecimal digits, as the aggregator prints them \
             after peer= at startup. A prefix is not enough here, because any node can link as an \
             aggregator under an id with the same prefix"
        )
    })?;
    let page = Target::local(host, folder).order(&format!("/approve/{peer}")).await?.failed_to()?;
    if page["aggregator"].as_str() == Some(peer) {
        host.to_stderr("it is already the committee's aggregator");
    } else {
        host.to_stderr(
            "approved: it becomes the committee's aggregator once a majority of the servers have approved \
             it. Run this on every server: a server that names another aggregator will not sign its rounds",
        );
    }
    if page["linked"] != true {
        host.to_stderr(
            "this server is not linked with it yet: start it with ZIPNET_BOOTSTRAP naming a server of this committee",
        );
    }
    if page["listed"] != true {
        host.to_stderr(
            "this approval lasts until the server stops: set ZIPNET_AGGREGATOR to the same id before it \
             starts again",
        );
    }
    Ok(0)
}
