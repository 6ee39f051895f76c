//! A node's TCP ports: that of clients without UDP, and that of its metrics.

use zipnet_core::types::id::Role;
use zipnet_link::config::Config;
use zipnet_link::connection::transport::Address;
use zipnet_transport::addresses;
use zipnet_transport::network::QuicLink;

use super::NoStart;
use crate::admin::Listening;
use crate::observation::{self, Observed, pages};

pub(super) async fn open(
    config: &Config,
    link: &QuicLink,
    observed: Observed,
    warn: impl Fn(String),
) -> Result<Listening, NoStart> {
    let udp_port = link.local_address().ok().map(|local| local.port());
    if listens_on_tcp(config) {
        let failure = link.listen_on_tcp().map_err(|reason| NoStart::failed_to("listen on TCP", &reason))?;
        failure.into_iter().for_each(&warn);
    }

    let mut listening = Listening { udp_port, metrics_port: None };
    let Some(address) = &config.metrics else { return Ok(listening) };
    if let Some(warning) = shared_port(config, address) {
        warn(warning);
        return Ok(listening);
    }

    let metrics =
        observation::listen(&address.0).await.map_err(|reason| NoStart::metrics(address, &reason))?;
    listening.metrics_port = metrics.local_addr().ok().map(|local| local.port());
    drop(tokio::spawn(observation::serve(metrics, pages().with_state(observed))));
    Ok(listening)
}

pub(super) fn listens_on_tcp(config: &Config) -> bool {
    config.uses_tcp && config.role() != Role::Client
}

/// The warning for metrics at the port of the links. They are then not served, because that port is public.
pub(super) fn shared_port(config: &Config, metrics: &Address) -> Option<String> {
    let links = addresses::resolve(&config.listen).ok()?;
    let wanted = addresses::resolve(metrics).ok()?;
    let overlaps = links.ip() == wanted.ip() || links.ip().is_unspecified() || wanted.ip().is_unspecified();
    let is_shared = listens_on_tcp(config) && overlaps && links.port() == wanted.port() && links.port() != 0;
    is_shared.then(|| {
        format!(
            "the metrics are off, because ZIPNET_METRICS={metrics} has the port of ZIPNET_LISTEN: give it another, as \
             zipnet deployment apply does for a folder of an earlier release"
        )
    })
}
