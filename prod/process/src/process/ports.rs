//! A node's TCP ports: that of its metrics, and that of clients without UDP. Both may have the same number.

use std::io;
use std::net::SocketAddr;

use zipnet_core::types::id::Role;
use zipnet_facts::variable::TCP;
use zipnet_node::config::Config;
use zipnet_world::network::QuicLink;

use super::NoStart;
use crate::admin::Listening;
use crate::observation::{self, Observed, pages};

/// The metrics are bound first, because a node must have the port that its operator has named for them.
pub(super) async fn open(
    config: &Config,
    link: &QuicLink,
    observed: Observed,
    warn: impl Fn(String),
) -> Result<Listening, NoStart> {
    let metrics = match &config.metrics {
        Some(address) => {
            Some(observation::listen(&address.0).await.map_err(|reason| NoStart::metrics(address, &reason))?)
        }
        None => None,
    };
    let udp = link.local_address().ok();
    let listening = Listening {
        udp_port: udp.map(|local| local.port()),
        metrics_port: metrics
            .as_ref()
            .and_then(|listener| listener.local_addr().ok())
            .map(|local| local.port()),
    };
    let is_shared = listening.metrics_port == listening.udp_port;

    let mut shared_links = None;
    if listens_on_tcp(config)
        && let Some(address) = udp
    {
        let same_number = if is_shared { metrics.as_ref() } else { None };
        match link.listen_on_tcp(same_number) {
            Ok(acceptor) if is_shared => shared_links = Some(acceptor),
            Ok(_) => {}
            Err(reason) => warn(no_tcp(address, &reason)),
        }
    }

    let pages = pages().with_state(observed);
    match (metrics, shared_links) {
        (Some(metrics), Some(links)) => {
            drop(tokio::spawn(observation::serve_beside_links(metrics, pages, links)))
        }
        (Some(metrics), None) => drop(tokio::spawn(observation::serve(metrics, pages))),
        (None, _) => {}
    }
    Ok(listening)
}

pub(super) fn listens_on_tcp(config: &Config) -> bool {
    config.uses_tcp && config.role() != Role::Client
}

/// The warning about a TCP port that cannot be bound.
pub(super) fn no_tcp(address: SocketAddr, reason: &io::Error) -> String {
    format!(
        "failed to listen on {address} (TCP): {reason}; members without UDP cannot reach this node. Free that port \
         before the next start, or set {TCP}=false"
    )
}
