//! The HTTP client that fetches collateral and archives.

use std::io;
use std::time::{Duration, Instant, SystemTime};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::percent_decode_str;
use ureq::config::Config;
use ureq::http::{HeaderMap, Response, Uri};
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Body, Proxy, ProxyProtocol};
use zipnet_facts::url::split_user;
use zipnet_link::config::ProxyChoice;

use crate::proxy::Isolation;

mod proxy;
mod redirect;

/// The environment variables that affect the downloads of a reader without a proxy, and the certificates that it trusts.
pub const VARIABLES: [&str; 8] = [
    "http_proxy",
    "HTTP_PROXY",
    "https_proxy",
    "HTTPS_PROXY",
    "no_proxy",
    "NO_PROXY",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
];

/// How long a server may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a proxy may take to reach the server. An anonymizing network first has to build a path.
const PROXY_CONNECT_TIMEOUT: Duration = Duration::from_secs(120);
const REDIRECTS_MAX: usize = 10;

/// A blocking client that follows redirects and decodes gzip. No status counts as an error.
#[derive(Clone)]
pub struct Client {
    agent: Agent,
    /// A reader's choice, which has already taken `all_proxy` into account.
    choice: Option<ProxyChoice>,
    isolation: Isolation,
    has_roots: bool,
    timeout: Duration,
    silence: Option<Duration>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Client {
    /// Trusts these DER certificates, or else the system's. `timeout` covers a whole request.
    #[must_use]
    pub fn new(program: &str, roots: Option<Vec<Vec<u8>>>, is_insecure: bool, timeout: Duration) -> Self {
        let system =
            || rustls_native_certs::load_native_certs().certs.iter().map(|der| der.to_vec()).collect();
        let roots = roots.unwrap_or_else(system);
        let roots: Vec<_> = roots.iter().map(|der| Certificate::from_der(der).to_owned()).collect();
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(crate::network::tls::provider())
            .root_certs(RootCerts::new_with_certs(&roots))
            .disable_verification(is_insecure);
        let config = Config::builder()
            .tls_config(tls.build())
            .timeout_global(Some(timeout))
            .http_status_as_error(false)
            .user_agent(program)
            .build();
        Self {
            agent: config.new_agent(),
            choice: None,
            isolation: Isolation::draw(),
            has_roots: is_insecure || !roots.is_empty(),
            timeout,
            silence: None,
        }
    }

    /// Also gives up when a server accepts no connection, or sends nothing for this long.
    #[must_use]
    pub const fn silence(mut self, timeout: Duration) -> Self {
        self.silence = Some(timeout);
        self
    }

    /// Makes every request through the chosen proxy. Without one, `http_proxy` and `https_proxy` still apply.
    #[must_use]
    pub fn through(self, choice: ProxyChoice) -> Self {
        Self { choice: Some(choice), ..self }
    }

    /// Requests a URL.
    ///
    /// # Errors
    /// If there is no response. The error does not contain the URL, which may hold credentials.
    pub fn get(&self, url: &str) -> io::Result<Response<Body>> {
        self.get_within(url, self.timeout)
    }

    /// Like [`Self::get`], with another timeout.
    pub(crate) fn get_within(&self, url: &str, timeout: Duration) -> io::Result<Response<Body>> {
        let started = Instant::now();
        let (mut url, mut proxy) = (url.to_owned(), None);
        for _ in 0..=REDIRECTS_MAX {
            let uri: Uri = url.parse().map_err(|_| invalid_url())?;
            let timeout = timeout.saturating_sub(started.elapsed());
            let response = match &self.choice {
                Some(ProxyChoice::Through(chosen)) => self.request_isolated(&uri, chosen, timeout)?,
                choice => {
                    let fallback = choice.is_none().then_some("all_proxy");
                    // The server chooses where a redirect leads, so it must not be able to end the use of a proxy.
                    proxy = proxy::of_variables(&uri, fallback)?.or(proxy);
                    self.request(&uri, proxy.as_ref(), timeout)?
                }
            };
            match response.headers().get("Location").filter(|_| response.status().is_redirection()) {
                Some(location) => {
                    url = redirect::target(&uri, location.as_bytes()).ok_or_else(invalid_redirect)?
                }
                None => return Ok(response),
            }
        }
        Err(io::Error::other("too many redirects"))
    }

    fn request_isolated(
        &self,
        uri: &Uri,
        chosen: &zipnet_link::config::Proxy,
        timeout: Duration,
    ) -> io::Result<Response<Body>> {
        if let Some(isolated) = self.isolation.apply(chosen) {
            match self.request(uri, Some(&proxy::convert(&isolated)?), timeout) {
                // As for links, the proxy may check a password that it does not need.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
                result => return result,
            }
        }
        self.request(uri, Some(&proxy::convert(chosen)?), timeout)
    }

    fn request(&self, uri: &Uri, proxy: Option<&Proxy>, timeout: Duration) -> io::Result<Response<Body>> {
        let (Some(scheme @ ("http" | "https")), Some(authority), false) =
            (uri.scheme_str(), uri.authority(), has_invalid_port(uri))
        else {
            return Err(invalid_url());
        };
        if scheme == "https" && !self.has_roots {
            return Err(io::Error::other(
                "no CA certificates were found; install ca-certificates, or set SSL_CERT_FILE",
            ));
        }
        let (user, host) = split_user(authority.as_str());
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let mut request = self.agent.get(format!("{scheme}://{host}{}{query}", uri.path()));
        if let Some(user) = user {
            request = request.header("Authorization", basic(user));
        }
        let connect = if proxy.is_some() { PROXY_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT };
        // Each redirect needs its own choice of a proxy.
        let request = request.config().proxy(proxy.cloned()).max_redirects(0);
        let request = request.timeout_global(Some(timeout)).timeout_per_read(self.silence);
        let name = proxy.map(|it| format!("the proxy {}:{}", it.host(), it.port()));
        let mut response = request.timeout_connect(self.silence.and(Some(connect))).build().call().map_err(
            |error| match (error, &name) {
                (ureq::Error::BadUri(_), _) => invalid_url(),
                (ureq::Error::Io(error), Some(name)) if error.kind() == io::ErrorKind::PermissionDenied => {
                    io::Error::new(error.kind(), format!("{error} (through {name})"))
                }
                (error, Some(name)) => io::Error::other(format!("{error} (through {name})")),
                (error, None) => io::Error::other(error.to_string()),
            },
        )?;
        let forwards = |it: &Proxy| matches!(it.protocol(), ProxyProtocol::Http | ProxyProtocol::Https);
        if let Some(name) = name.filter(|_| scheme == "http" && proxy.is_some_and(forwards)) {
            response.extensions_mut().insert(Forwarder(name));
        }
        Ok(response)
    }
}

/// The proxy that has forwarded a request, and so may have answered in place of the server.
#[derive(Clone)]
struct Forwarder(String);

/// Says who has answered with which status.
pub(crate) fn answer(response: &Response<Body>) -> String {
    match (response.status().as_u16(), response.extensions().get()) {
        (407, Some(Forwarder(proxy))) => format!("{proxy} answered 407: it needs a user and password"),
        (status, Some(Forwarder(proxy))) => format!("the server or {proxy} answered {status}"),
        (status, None) => format!("the server answered {status}"),
    }
}

/// Reads a body. The limit applies after decompression.
///
/// # Errors
/// If reading fails, or with [`io::ErrorKind::FileTooLarge`] if the body exceeds the limit.
pub fn read_limited(body: impl io::Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if io::Read::read_to_end(&mut body.take(bytes_max.saturating_add(1)), &mut bytes)? as u64 > bytes_max {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("it is larger than the limit of {bytes_max} bytes"),
        ));
    }
    Ok(bytes)
}

/// How long a response asks its client to wait, in seconds or as a date.
#[must_use]
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("Retry-After")?.to_str().ok()?;
    let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok();
    text.parse().ok().map(Duration::from_secs).or_else(until_date)
}

/// ureq would dial the default port instead.
fn has_invalid_port(uri: &Uri) -> bool {
    uri.authority()
        .is_some_and(|it| it.port().is_none() && split_user(it.as_str()).1.trim_end_matches(':') != it.host())
}

fn invalid_url() -> io::Error {
    io::Error::other("the URL is invalid; check its port, and percent-encode special characters")
}

fn invalid_redirect() -> io::Error {
    io::Error::other("the server redirects to an invalid URL")
}

/// The value of an authorization header for a URL's `user:password`.
fn basic(user: &str) -> String {
    let colon = (!user.contains(':')).then_some(b':');
    basic_authorization(&Vec::from_iter(percent_decode_str(user).chain(colon)))
}

/// The value of an authorization header for a decoded `user:password`.
pub(crate) fn basic_authorization(credentials: &[u8]) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(credentials))
}
