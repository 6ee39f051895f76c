//! Opens a stream to a node through a proxy, which also resolves the node's name.

use core::convert::Infallible;
use core::error::Error;
use core::future::{Ready, ready};
use core::task::{Context, Poll};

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
    let stream = TcpStream::connect(proxy.address).await;
    let stream =
        stream.map_err(|reason| format!("the proxy {proxy} does not answer ({reason}): is it running?"))?;

    request(proxy, stream, address).await.map_err(|reason| {
        let mut reason = reason.to_string();
        // The library has one text for every disagreement about authentication.
        if proxy.credentials.is_none() && reason.contains("user/pass") {
            "it needs a user and password".clone_into(&mut reason);
        }
        format!("the proxy {proxy} made no connection ({reason}): check its kind and password, and the node's TCP port")
    })
}

async fn request(
    proxy: &Proxy,
    stream: TcpStream,
    address: &Address,
) -> Result<TcpStream, Box<dyn Error + Send + Sync>> {
    // A peer may have sent the address, so it is parsed before it becomes part of a request.
    let node = Uri::builder().scheme("https").authority(address.0.as_str()).path_and_query("/").build()?;
    let (location, connector) = (Uri::default(), Connected(Some(stream)));

    let stream = match (proxy.protocol, proxy.credentials.clone()) {
        (ProxyProtocol::Socks5, None) => call(SocksV5::new(location, connector), node).await?,
        (ProxyProtocol::Socks5, Some((user, password))) => {
            call(SocksV5::new(location, connector).with_auth(user, password), node).await?
        }
        (ProxyProtocol::Http, None) => call(Tunnel::new(location, connector), node).await?,
        (ProxyProtocol::Http, Some((user, password))) => {
            let authorization = basic_authorization(format!("{user}:{password}").as_bytes());
            call(Tunnel::new(location, connector).with_auth(HeaderValue::try_from(authorization)?), node)
                .await?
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

/// A connector that hands out an open stream, whatever it is asked for.
struct Connected(Option<TcpStream>);

impl Service<Uri> for Connected {
    type Response = TokioIo<TcpStream>;
    type Error = Infallible;
    type Future = Ready<Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        ready(Ok(TokioIo::new(self.0.take().expect("each connector is called once"))))
    }
}
