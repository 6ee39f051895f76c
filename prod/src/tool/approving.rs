//! Approving an aggregator in the place of one that is gone for good.

use std::path::Path;

use clap::ArgMatches;
use zipnet_node::config::{is_harmless, parse_peer_address};

use super::Outcome;
use super::node::order;
use crate::flags;

/// Has a server approve an aggregator, for as long as its process runs.
///
/// # Errors
/// If nobody answers, or the node is no server.
pub(super) async fn approve(folder: &Path, matches: &ArgMatches) -> Outcome {
    let written = matches.get_one::<String>("aggregator").expect("it is required");
    let peer = &parse_peer_address(written).map(|named| named.peer.to_string()).map_err(|_| {
        let what = if is_harmless(written) { written } else { "this" };
        format!(
            "{what} is not a full peer id: give all 64 hexadecimal digits, as the aggregator prints them \
             after peer= at startup. A prefix is not enough here, because any node can link as an \
             aggregator under an id with the same prefix"
        )
    })?;
    let page = order(folder, &format!("/approve/{peer}"))
        .await?
        .map_err(|sentence| format!("failed to {sentence}"))?;
    if page["aggregator"].as_str() == Some(peer) {
        flags::say("it is already the committee's aggregator");
    } else {
        flags::say(
            "approved: it becomes the committee's aggregator once a majority of the servers have approved \
             it. Run this on every server: a server that names another aggregator will not sign its rounds",
        );
    }
    if page["linked"] != true {
        flags::say(
            "this server is not linked with it yet: start it with ZIPNET_BOOTSTRAP naming a server of this committee",
        );
    }
    if page["listed"] != true {
        flags::say(
            "this approval lasts until the server stops: set ZIPNET_AGGREGATOR to the same id before it \
             starts again",
        );
    }
    Ok(0)
}
