//! A proxy, and the settings that name one. `zipnet_transport::proxy` chooses among them.

use core::fmt;
use core::net::SocketAddr;
use core::num::NonZeroU16;
use core::str::FromStr;
use std::path::PathBuf;

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use zipnet_facts::variable::PROXY;

use super::ConfigError;

/// SOCKS5 has one byte for the length of each.
const CREDENTIAL_LEN_MAX: usize = 255;

/// What a client's own settings say about its proxy.
#[derive(Clone, Debug, Default)]
pub struct ProxySettings {
    /// What a flag or a program has chosen. It overrides every source.
    pub explicit: Option<ProxyChoice>,
    /// The sources that only this client has, such as its configuration file.
    pub sources: Vec<ProxySource>,
    /// The folder that has its secret. It may be a member's, and name a proxy.
    pub folder: Option<PathBuf>,
}

/// A variable or a file that says how to connect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxySource {
    /// Its name in messages.
    pub name: String,
    /// What it says, or why that cannot be used.
    pub choice: Result<ProxyChoice, String>,
}

/// How a client connects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProxyChoice {
    /// Without a proxy, which is written as `none`.
    Direct,
    /// Only through this proxy.
    Through(Proxy),
}

/// A proxy through which a client makes all its connections. Printing it never shows the credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    /// What it speaks.
    pub protocol: ProxyProtocol,
    /// A name in lower case, or an IP address as in a URL.
    pub host: String,
    /// Its TCP port.
    pub port: u16,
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

impl ProxySource {
    /// A source with this content.
    #[must_use]
    pub fn new(name: impl Into<String>, text: &str) -> Self {
        Self { name: name.into(), choice: parse(text).map_err(|expected| format!("expected {expected}")) }
    }
}

impl ProxyChoice {
    /// The proxy, if there is one.
    #[must_use]
    pub const fn proxy(&self) -> Option<&Proxy> {
        match self {
            Self::Direct => None,
            Self::Through(proxy) => Some(proxy),
        }
    }

    /// The text that parses to this choice, with any password.
    #[must_use]
    pub fn danger_text(&self) -> String {
        let Some(Proxy { credentials: Some((user, password)), .. }) = self.proxy() else {
            return self.to_string();
        };
        let [user, password] = [user, password].map(|text| utf8_percent_encode(text, NON_ALPHANUMERIC));
        self.to_string().replacen("://", &format!("://{user}:{password}@"), 1)
    }
}

impl FromStr for ProxyChoice {
    /// It never has the text.
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, ConfigError> {
        parse(text).map_err(|expected| ConfigError::Invalid {
            variable: PROXY,
            value: String::new(),
            expected: expected.to_owned(),
        })
    }
}

/// The error says what was expected.
fn parse(text: &str) -> Result<ProxyChoice, &'static str> {
    const URL: &str = "a URL like socks5://127.0.0.1:9050 or http://proxy.example:3128, or none";
    let text = text.trim();
    if text.eq_ignore_ascii_case("none") {
        return Ok(ProxyChoice::Direct);
    }

    let (scheme, rest) = text.split_once("://").ok_or(URL)?;
    let protocol = match scheme.to_ascii_lowercase().as_str() {
        // GNOME puts the first of these into `all_proxy`.
        "socks" | "socks5" | "socks5h" => ProxyProtocol::Socks5,
        "http" => ProxyProtocol::Http,
        _ => return Err(URL),
    };

    let (user, address) = rest.rsplit_once('@').map_or((None, rest), |(user, address)| (Some(user), address));
    let (host, port) =
        host_and_port(address.trim_end_matches('/')).ok_or("a host and a port, such as 127.0.0.1:9050")?;

    let credentials = user.map(|user| {
        let (name, password) = user.split_once(':').unwrap_or((user, ""));
        decode(name).zip(decode(password)).ok_or("a user and a password of at most 255 bytes of UTF-8 each")
    });
    Ok(ProxyChoice::Through(Proxy { protocol, host, port, credentials: credentials.transpose()? }))
}

fn host_and_port(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let port: NonZeroU16 = port.parse().ok()?;

    let is_name = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    let host = match host.to_ascii_lowercase() {
        // Both spellings then count as one proxy, and Tor does not listen on ::1.
        host if host == "localhost" => "127.0.0.1".to_owned(),
        host if is_name || address.parse::<SocketAddr>().is_ok() => host,
        _ => return None,
    };
    Some((host, port.get()))
}

fn decode(text: &str) -> Option<String> {
    let decoded = percent_decode_str(text).decode_utf8().ok()?;
    (decoded.len() <= CREDENTIAL_LEN_MAX).then(|| decoded.into_owned())
}

impl fmt::Display for ProxyChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Direct => f.write_str("none"),
            Self::Through(proxy) => proxy.fmt(f),
        }
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.protocol {
            ProxyProtocol::Socks5 => "socks5",
            ProxyProtocol::Http => "http",
        };
        write!(f, "{scheme}://{}:{}", self.host, self.port)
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
            ("http://me:secret@Proxy.Example:3128/", "http://proxy.example:3128"),
            ("socks://10.0.0.1:1080/", "socks5://10.0.0.1:1080"),
            ("None\n", "none"),
        ] {
            assert_eq!(url.parse::<ProxyChoice>().unwrap().to_string(), shown);
        }
    }

    #[test]
    fn a_password_is_stored_but_never_printed() {
        let choice: ProxyChoice = "http://a%40b:p@s/s:%25@10.0.0.1:1".parse().unwrap();
        assert_eq!(choice.proxy().unwrap().credentials, Some(("a@b".to_owned(), "p@s/s:%".to_owned())));
        assert_eq!(choice.danger_text().parse(), Ok(choice.clone()));
        assert_eq!(format!("{choice:?}"), "Through(http://10.0.0.1:1)");
    }

    #[test]
    fn a_wrong_url_is_refused_without_showing_it() {
        for url in [
            "me:secret@127.0.0.1:9050",
            "socks4://me:secret@127.0.0.1:9050",
            "https://me:secret@127.0.0.1:9050",
            "socks5://me:secret@proxy example:9050",
            "socks5://me:secret@::1:9050",
            "socks5://me:secret@127.0.0.1",
            "socks5://me:secret@127.0.0.1:0",
            "socks5://me:secret%ff@127.0.0.1:9050",
            &format!("socks5://me:{}@127.0.0.1:9050", "secret".repeat(43)),
            " ",
        ] {
            let error = url.parse::<ProxyChoice>().unwrap_err().to_string();
            assert!(error.starts_with("ZIPNET_PROXY") && !error.contains("secret"), "{error}");
        }
    }
}
