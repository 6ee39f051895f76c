//! Chooses a request's proxy by curl's rules.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

use ipnet::IpNet;
use ureq::Proxy;
use zipnet_link::config::{self, ProxyProtocol};

/// The proxy variables of this process. A value that is not UTF-8 is kept, so that it fails instead of being ignored.
pub(super) fn variables() -> BTreeMap<String, String> {
    let all = std::env::vars_os()
        .map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned()));
    // A CGI program gets HTTP_PROXY from its client's request. curl therefore always ignores that name, which here would turn a
    // working privacy setting into a direct connection.
    let is_cgi = std::env::var_os("REQUEST_METHOD").is_some();
    all.filter(|(name, _)| name.to_ascii_lowercase().ends_with("_proxy") && !(is_cgi && name == "HTTP_PROXY"))
        .collect()
}

/// The proxy for a host, if any. An unusable value is an error, and never means a direct connection.
pub(super) fn choose(
    variables: &BTreeMap<String, String>,
    scheme: &str,
    host: &str,
) -> io::Result<Option<Proxy>> {
    let first = |names: &[&'static str]| {
        names
            .iter()
            .find_map(|name| Some((*name, variables.get(*name).filter(|value| !value.is_empty())?.trim())))
    };
    if first(&["no_proxy", "NO_PROXY"]).is_some_and(|(_, list)| is_exempt(list, host)) {
        return Ok(None);
    }
    let names = if scheme == "https" {
        ["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"]
    } else {
        ["http_proxy", "all_proxy", "ALL_PROXY", "HTTP_PROXY"]
    };
    let Some((name, value)) = first(&names) else { return Ok(None) };
    Proxy::new(value).ok().filter(|proxy| !super::has_invalid_port(proxy.uri())).map(Some).ok_or_else(|| {
        io::Error::other(format!(
            "{name} is invalid: expected an http, https, socks4, socks4a, socks5 or socks5h URL"
        ))
    })
}

/// The proxy of `ZIPNET_PROXY`, which resolves every name itself.
pub(super) fn convert(proxy: &config::Proxy) -> io::Result<Proxy> {
    let protocol = match proxy.protocol {
        ProxyProtocol::Socks5 => ureq::ProxyProtocol::Socks5h,
        ProxyProtocol::Http => ureq::ProxyProtocol::Http,
    };
    let host = match proxy.address.ip() {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => format!("[{ip}]"),
    };

    let mut builder = Proxy::builder(protocol).host(&host).port(proxy.address.port()).resolve_target(false);
    if let Some((user, password)) = &proxy.credentials {
        builder = builder.username(user).password(password);
    }
    builder.build().map_err(|_| io::Error::other(format!("the proxy {proxy} cannot be used for archives")))
}

fn is_exempt(list: &str, host: &str) -> bool {
    let plain = |name: &str| name.trim_matches(['.', '[', ']']).to_ascii_lowercase();
    let host = plain(host);
    let covers = |entry: String| match host.parse::<IpAddr>() {
        Ok(address) => {
            entry.parse() == Ok(address) || entry.parse::<IpNet>().is_ok_and(|net| net.contains(&address))
        }
        Err(_) => host == entry || host.ends_with(&format!(".{entry}")),
    };
    list == "*" || list.split([',', ' ', '\t']).map(plain).any(covers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(variables: &[(&str, &str)], scheme: &str) -> Result<Option<String>, String> {
        let variables =
            variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let proxy = choose(&variables, scheme, "a.example").map_err(|error| error.to_string())?;
        Ok(proxy.map(|proxy| proxy.host().to_owned()))
    }

    #[test]
    fn the_scheme_chooses_the_variable_and_an_invalid_one_fails() {
        let all = [("HTTPS_PROXY", "secure:1"), ("HTTP_PROXY", "last:1"), ("ALL_PROXY", "socks5h://any:1")];
        assert_eq!(chosen(&all, "https").unwrap().unwrap(), "secure");
        assert_eq!(chosen(&all, "http").unwrap().unwrap(), "any");
        assert_eq!(chosen(&all[..2], "http").unwrap().unwrap(), "last");
        assert_eq!(chosen(&all[..1], "http"), Ok(None));
        for invalid in ["gopher://u:secret@proxy", "not a url", "http://proxy:99999", " "] {
            let error = chosen(&[("all_proxy", invalid)], "http").unwrap_err();
            assert!(error.starts_with("all_proxy is invalid") && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn exemptions_cover_subdomains_and_ranges() {
        let list = "localhost, .Example.com,,10.0.0.0/8,::1";
        for host in ["localhost", "example.com", "a.example.com.", "10.1.2.3", "[::1]"] {
            assert!(is_exempt(list, host), "{host}");
        }
        for host in ["notexample.com", "11.0.0.1", "com"] {
            assert!(!is_exempt(list, host) && is_exempt("*", host), "{host}");
        }
    }
}
