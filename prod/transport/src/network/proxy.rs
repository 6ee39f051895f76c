//! Opens a stream to a node through a proxy, which also resolves the node's name.

use core::time::Duration;
use std::pin::pin;
use std::sync::Mutex;

use hyper::ext::ReasonPhrase;
use hyper::header::{HOST, PROXY_AUTHORIZATION};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_socks::tcp::Socks5Stream;
use ureq::http::uri::Authority;
use zipnet_link::config::{Proxy, ProxyProtocol};
use zipnet_link::connection::transport::Address;

use super::lock;
use crate::http::basic_authorization;
use crate::proxy::Isolation;

/// How long a proxy may take to reach a node. An anonymizing network first has to build a path.
const TIMEOUT: Duration = Duration::from_secs(30);
/// After this long, the status says that the proxy is silent, because commands give up before [`TIMEOUT`].
const SLOW: Duration = Duration::from_secs(7);
/// How long the status shows a failure that has not recurred. A dial is repeated sooner.
const FAILURE_SHOWN: Duration = Duration::from_secs(45);
/// How much of an HTTP proxy's own text is shown.
const REASON_LEN_MAX: usize = 80;

/// One client's use of a proxy.
pub(super) struct Connector {
    proxy: Proxy,
    isolation: Isolation,
    shown: Mutex<Option<ShownFailure>>,
}

/// The failure that the status shows. It stays with one address, so that the text does not change at every dial.
struct ShownFailure {
    address: Address,
    text: String,
    /// Whether the cause may be a single node, which matters less than a refusal.
    is_about_node: bool,
    at: Instant,
}

/// Why a proxy gave no stream.
enum Failure {
    Unreachable(std::io::Error),
    Timeout(Duration),
    /// It wants other credentials. This and the next two hold its answer.
    Unauthorized(String),
    Forbidden(String),
    /// It has tried, and has not reached the node.
    NoNode(String),
    /// It does not speak the protocol of its URL.
    Garbled(String),
}

impl Connector {
    pub(super) fn new(proxy: Proxy) -> Self {
        Self { proxy, isolation: Isolation::draw(), shown: Mutex::default() }
    }

    /// The error is the user's message, with a next step, and never has the password.
    pub(super) async fn connect(&self, address: &Address) -> Result<TcpStream, String> {
        // A peer may have sent the address, so it is parsed before it becomes part of a request.
        let node: Authority = address.0.parse().map_err(|_| "the node's address is invalid")?;
        let request = async {
            match self.proxy.protocol {
                ProxyProtocol::Socks5 => self.isolated_socks(&node).await,
                ProxyProtocol::Http => self.http(&node).await,
            }
        };
        let mut request = pin!(request);
        let result = match timeout(SLOW, &mut request).await {
            Ok(result) => result,
            Err(_) => {
                self.show(address, &node, Failure::Timeout(SLOW));
                let rest = timeout(TIMEOUT.saturating_sub(SLOW), request);
                rest.await.unwrap_or(Err(Failure::Timeout(TIMEOUT)))
            }
        };
        lock(&self.shown).take_if(|shown| shown.address == *address);
        result.map_err(|failure| self.show(address, &node, failure))
    }

    /// Returns the failure's text, and keeps it for the status unless that has a better one.
    fn show(&self, address: &Address, node: &Authority, failure: Failure) -> String {
        let is_about_node = matches!(failure, Failure::Timeout(_) | Failure::NoNode(_));
        let text = self.explain(failure, node);
        let mut shown = lock(&self.shown);
        shown.take_if(|shown| shown.at.elapsed() >= FAILURE_SHOWN);
        if shown.as_ref().is_none_or(|shown| shown.is_about_node && !is_about_node) {
            let (address, text) = (address.clone(), text.clone());
            *shown = Some(ShownFailure { address, text, is_about_node, at: Instant::now() });
        }
        text
    }

    /// The text of a recent failure.
    pub(super) fn failure(&self) -> Option<String> {
        let shown = lock(&self.shown);
        shown.as_ref().filter(|shown| shown.at.elapsed() < FAILURE_SHOWN).map(|shown| shown.text.clone())
    }

    async fn isolated_socks(&self, node: &Authority) -> Result<TcpStream, Failure> {
        if let Some(isolated) = self.isolation.apply(&self.proxy) {
            match socks(&isolated, node).await {
                // Some proxies check a password that is offered, although they need none. Tor accepts any.
                Err(Failure::Unauthorized(_)) => {}
                result => return result,
            }
        }
        socks(&self.proxy, node).await
    }

    async fn http(&self, node: &Authority) -> Result<TcpStream, Failure> {
        let stream = open(&self.proxy).await?;
        let mut request = Request::connect(node.as_str()).header(HOST, node.as_str());
        if let Some((user, password)) = &self.proxy.credentials {
            request = request
                .header(PROXY_AUTHORIZATION, basic_authorization(format!("{user}:{password}").as_bytes()));
        }
        // A proxy on this machine may be Tor's HTTPTunnelPort.
        if stream.peer_addr().is_ok_and(|address| address.ip().is_loopback()) {
            request = request.header("X-Tor-Stream-Isolation", self.isolation.label());
        }
        let request = request.body(String::new()).map_err(Failure::garbled)?;

        let mut builder = hyper::client::conn::http1::Builder::new();
        // Tor compares the names of headers with their case.
        let handshake = builder.title_case_headers(true).handshake(TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.map_err(Failure::garbled)?;
        let tunnel = async move {
            let response = sender.send_request(request).await.map_err(Failure::garbled)?;
            if !response.status().is_success() {
                return Err(Failure::of_response(&response));
            }
            let upgraded = hyper::upgrade::on(response).await.map_err(Failure::garbled)?;
            let parts = upgraded.downcast::<TokioIo<TcpStream>>().expect("it is the stream from above");
            Ok(parts.io.into_inner())
        };
        // An error of the connection also ends the request.
        let drive = async { drop(connection.with_upgrades().await) };
        tokio::select! {
            result = tunnel => result,
            never = async { drive.await; core::future::pending().await } => never,
        }
    }

    fn explain(&self, failure: Failure, node: &Authority) -> String {
        let proxy = &self.proxy;
        match failure {
            Failure::Unreachable(reason) => {
                format!("the proxy {proxy} does not answer ({reason}): check its address, and that it runs")
            }
            Failure::Timeout(waited) => format!(
                "the proxy {proxy} has not reached {node} within {} s: check the proxy's own connection, and whether \
                 its URL needs socks5:// or http://",
                waited.as_secs()
            ),
            Failure::Unauthorized(answer) if proxy.credentials.is_some() => {
                format!(
                    "the proxy {proxy} answers \"{answer}\": correct its user and password in ZIPNET_PROXY, and restart"
                )
            }
            Failure::Unauthorized(answer) => format!(
                "the proxy {proxy} answers \"{answer}\": put its URL with USER:PASSWORD@ into the variable ZIPNET_PROXY, \
                 and restart"
            ),
            Failure::Forbidden(answer) => {
                let other_step = match node.port_u16() {
                    Some(443) => "",
                    Some(_) | None => ", or ask the operators for port 443, which most proxies allow",
                };
                format!(
                    "the proxy {proxy} refuses {node} with \"{answer}\": ask its administrator to allow that \
                     address{other_step}"
                )
            }
            Failure::NoNode(answer) => format!(
                "the proxy {proxy} does not reach {node}, and answers \"{answer}\": ask the operators whether that \
                 node runs, and accepts TCP"
            ),
            Failure::Garbled(reason) => format!(
                "the proxy {proxy} gives no valid answer ({reason}): check whether its URL needs socks5:// or http://"
            ),
        }
    }
}

/// With credentials, it still offers to go without them.
async fn socks(proxy: &Proxy, node: &Authority) -> Result<TcpStream, Failure> {
    let stream = open(proxy).await?;
    let connected = match &proxy.credentials {
        Some((user, password)) => {
            Socks5Stream::connect_with_password_and_socket(stream, node.as_str(), user, password).await
        }
        None => Socks5Stream::connect_with_socket(stream, node.as_str()).await,
    };
    connected.map(Socks5Stream::into_inner).map_err(Failure::of_socks)
}

/// The proxy's name is the only one that this process resolves.
async fn open(proxy: &Proxy) -> Result<TcpStream, Failure> {
    TcpStream::connect(format!("{}:{}", proxy.host, proxy.port)).await.map_err(Failure::Unreachable)
}

impl Failure {
    fn garbled(reason: impl ToString) -> Self {
        Self::Garbled(reason.to_string())
    }

    fn of_response<B>(response: &hyper::Response<B>) -> Self {
        let status = response.status();
        let reason = match response.extensions().get::<ReasonPhrase>() {
            Some(phrase) => phrase.as_bytes(),
            None => status.canonical_reason().unwrap_or_default().as_bytes(),
        };
        let printable = reason.iter().filter(|byte| byte.is_ascii_graphic() || **byte == b' ');
        let reason = String::from_iter(printable.take(REASON_LEN_MAX).map(|byte| char::from(*byte)));

        let answer = format!("{} {reason}", status.as_u16());
        match status {
            StatusCode::PROXY_AUTHENTICATION_REQUIRED => Self::Unauthorized(answer),
            // Tor gives this answer on its SOCKS port.
            StatusCode::NOT_IMPLEMENTED => Self::Garbled(answer),
            _ if status.is_server_error() => Self::NoNode(answer),
            _ => Self::Forbidden(answer),
        }
    }

    fn of_socks(error: tokio_socks::Error) -> Self {
        use tokio_socks::Error;

        let answer = error.to_string();
        match error {
            Error::NoAcceptableAuthMethods | Error::PasswordAuthFailure(_) | Error::AuthorizationRequired => {
                Self::Unauthorized(answer)
            }
            Error::ConnectionNotAllowedByRuleset => Self::Forbidden(answer),
            Error::GeneralSocksServerFailure
            | Error::NetworkUnreachable
            | Error::HostUnreachable
            | Error::ConnectionRefused
            | Error::TtlExpired
            | Error::AddressTypeNotSupported => Self::NoNode(answer),
            _ => Self::Garbled(answer),
        }
    }
}
