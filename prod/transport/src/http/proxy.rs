//! Gives the HTTP client the proxy of a request.

use std::io;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use ureq::Proxy;
use ureq::http::Uri;
use zipnet_link::config::{self, ProxyProtocol};

/// The proxy that the usual variables name for this URL. `fallback` is the variable for all schemes, if that applies.
///
/// The matcher is hyper's, because ureq's ignores the URL's scheme, and connects directly if a value is invalid.
pub(super) fn of_variables(uri: &Uri, fallback: Option<&str>) -> io::Result<Option<Proxy>> {
    let matcher = Matcher::builder()
        .http(variable("http_proxy"))
        .https(variable("https_proxy"))
        .all(fallback.map(variable).unwrap_or_default())
        .no(variable("no_proxy"))
        .build_strict();
    let invalid =
        || io::Error::other("http_proxy, https_proxy or all_proxy is invalid: expected the URL of a proxy");
    let found = matcher.map_err(|_| invalid())?.intercept(uri);
    found.map(|found| of_match(&found).ok_or_else(invalid)).transpose()
}

/// The value of a variable in lower case, or else in upper case.
fn variable(name: &str) -> String {
    let mut values = [name.to_owned(), name.to_ascii_uppercase()].into_iter().filter_map(std::env::var_os);
    let value = values.find(|value| !value.is_empty()).unwrap_or_default();
    value.to_string_lossy().trim().to_owned()
}

fn of_match(found: &Intercept) -> Option<Proxy> {
    if super::has_invalid_port(found.uri()) {
        return None;
    }
    let plain = Proxy::new(&found.uri().to_string()).ok()?;
    let mut builder = Proxy::builder(plain.protocol()).host(plain.host()).port(plain.port());

    if let Some((user, password)) = found.raw_auth() {
        builder = builder.username(user).password(password);
    } else if let Some(header) = found.basic_auth() {
        let decoded = BASE64_STANDARD.decode(header.as_bytes().strip_prefix(b"Basic ")?).ok()?;
        let (user, password) = str::from_utf8(&decoded).ok()?.split_once(':')?;
        builder = builder.username(user).password(password);
    }
    builder.build().ok()
}

/// A chosen proxy, which resolves every other name itself.
pub(super) fn convert(proxy: &config::Proxy) -> io::Result<Proxy> {
    let protocol = match proxy.protocol {
        ProxyProtocol::Socks5 => ureq::ProxyProtocol::Socks5h,
        ProxyProtocol::Http => ureq::ProxyProtocol::Http,
    };
    let mut builder = Proxy::builder(protocol).host(&proxy.host).port(proxy.port).resolve_target(false);
    if let Some((user, password)) = &proxy.credentials {
        builder = builder.username(user).password(password);
    }
    builder.build().map_err(|_| io::Error::other(format!("the proxy {proxy} cannot be used for archives")))
}
