//! Opens a stream to a node through a proxy, which also resolves the node's name.

use core::error::Error;
use core::iter::successors;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tower_service::Service;
use ureq::http::{HeaderValue, Uri};
use zipnet_link::config::{Proxy, ProxyProtocol};
use zipnet_link::connection::transport::Address;

use crate::http::basic_authorization;

/// The error is the operator's message, and never has the password.
pub(super) async fn connect(proxy: &Proxy, address: &Address) -> Result<TcpStream, String> {
    open(proxy, address).await.map_err(|reason| {
        let reasons = successors(Some::<&dyn Error>(&*reason), |reason| (*reason).source());
        let reasons = Vec::from_iter(reasons.map(ToString::to_string));
        format!("the proxy {proxy} failed: {}", reasons.join(": "))
    })
}

async fn open(proxy: &Proxy, address: &Address) -> Result<TcpStream, Box<dyn Error + Send + Sync>> {
    // A peer may have sent the address, so it is parsed before it becomes part of a request.
    let node = Uri::builder().scheme("https").authority(address.0.as_str()).path_and_query("/").build()?;
    // The connector resolves nothing, because this is an IP address.
    let location: Uri = format!("http://{}", proxy.address).parse()?;
    let connector = HttpConnector::new();

    let stream = match (proxy.protocol, proxy.credentials.clone()) {
        (ProxyProtocol::Socks5, None) => call(SocksV5::new(location, connector), node).await?,
        (ProxyProtocol::Socks5, Some((user, password))) => {
            call(SocksV5::new(location, connector).with_auth(user, password), node).await?
        }
        (ProxyProtocol::Http, None) => call(Tunnel::new(location, connector), node).await?,
        (ProxyProtocol::Http, Some((user, password))) => {
            let authorization =
                HeaderValue::try_from(basic_authorization(format!("{user}:{password}").as_bytes()))?;
            call(Tunnel::new(location, connector).with_auth(authorization), node).await?
        }
    };
    Ok(stream)
}

async fn call<S>(mut service: S, node: Uri) -> Result<TcpStream, S::Error>
where
    S: Service<Uri, Response = TokioIo<TcpStream>>,
{
    core::future::poll_fn(|context| service.poll_ready(context)).await?;
    Ok(service.call(node).await?.into_inner())
}
