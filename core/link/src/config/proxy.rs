//! The proxy of `ZIPNET_PROXY`.

use core::fmt;
use core::net::{Ipv4Addr, SocketAddr};
use core::str::FromStr;

use percent_encoding::percent_decode_str;
use zipnet_facts::variable::PROXY;

use super::ConfigError;

/// SOCKS5 has one byte for the length of each.
const CREDENTIAL_LEN_MAX: usize = 255;

/// A proxy through which a client makes all its connections. Printing it never shows the credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    /// What it speaks.
    pub protocol: ProxyProtocol,
    /// It is never a name, because resolving one would bypass the proxy.
    pub address: SocketAddr,
    /// The user and the password.
    pub credentials: Option<(String, String)>,
}

/// With either protocol, the proxy resolves the names of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyProtocol {
    /// RFC 1928.
    Socks5,
    /// The method CONNECT.
    Http,
}

impl FromStr for Proxy {
    /// It never has the text.
    type Err = ConfigError;

    fn from_str(url: &str) -> Result<Self, ConfigError> {
        parse(url.trim()).map_err(|expected| ConfigError::Invalid {
            variable: PROXY,
            value: String::new(),
            expected: expected.to_owned(),
        })
    }
}

/// The error says what was expected.
fn parse(url: &str) -> Result<Proxy, &'static str> {
    const URL: &str = "a URL like socks5://127.0.0.1:9050 or http://10.0.0.1:3128";
    let (scheme, rest) = url.split_once("://").ok_or(URL)?;
    let protocol = match scheme.to_ascii_lowercase().as_str() {
        "socks5" | "socks5h" => ProxyProtocol::Socks5,
        "http" => ProxyProtocol::Http,
        _ => return Err(URL),
    };

    let (user, host) = rest.rsplit_once('@').map_or((None, rest), |(user, host)| (Some(user), host));
    let host = host.trim_end_matches('/');
    let address = match host.strip_prefix("localhost:") {
        Some(port) => port.parse().ok().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port))),
        None => host.parse().ok(),
    };
    let address = address.filter(|address| address.port() != 0).ok_or(
        "an IP address with a port, such as 127.0.0.1:9050. Looking up a name would bypass the proxy",
    )?;

    let credentials = user.map(|user| {
        let (name, password) = user.split_once(':').unwrap_or((user, ""));
        decode(name).zip(decode(password)).ok_or("a user and a password of at most 255 bytes of UTF-8 each")
    });
    Ok(Proxy { protocol, address, credentials: credentials.transpose()? })
}

fn decode(text: &str) -> Option<String> {
    let decoded = percent_decode_str(text).decode_utf8().ok()?;
    (decoded.len() <= CREDENTIAL_LEN_MAX).then(|| decoded.into_owned())
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.protocol {
            ProxyProtocol::Socks5 => "socks5",
            ProxyProtocol::Http => "http",
        };
        write!(f, "{scheme}://{}", self.address)
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_read_as_people_write_it() {
        for (url, shown) in [
            ("socks5h://localhost:9050", "socks5://127.0.0.1:9050"),
            (" SOCKS5://[::1]:1080\r\n", "socks5://[::1]:1080"),
            ("http://me:secret@10.0.0.1:3128/", "http://10.0.0.1:3128"),
        ] {
            assert_eq!(format!("{:?}", url.parse::<Proxy>().unwrap()), shown);
        }

        let proxy: Proxy = "http://a%40b:p@s/s:%25@10.0.0.1:1".parse().unwrap();
        assert_eq!(proxy.credentials, Some(("a@b".to_owned(), "p@s/s:%".to_owned())));
    }

    #[test]
    fn a_wrong_url_is_refused_without_showing_it() {
        for url in [
            "me:secret@127.0.0.1:9050",
            "socks4://me:secret@127.0.0.1:9050",
            "https://me:secret@127.0.0.1:9050",
            "socks5://me:secret@proxy.example:9050",
            "socks5://me:secret@127.0.0.1",
            "socks5://me:secret@127.0.0.1:0",
            "socks5://me:secret%ff@127.0.0.1:9050",
            &format!("socks5://me:{}@127.0.0.1:9050", "secret".repeat(43)),
            " ",
        ] {
            let error = url.parse::<Proxy>().unwrap_err().to_string();
            assert!(error.starts_with("ZIPNET_PROXY") && !error.contains("secret"), "{error}");
        }
    }
}
