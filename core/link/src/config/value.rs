//! Values as operators write them: durations, peers, addresses.

use core::time::Duration;

use zipnet_core::types::id::PeerId;
use zipnet_facts::pasted;

use crate::connection::transport::{ADDRESS_LEN_MAX, Address};

/// A peer, and where it is reached if that was said.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerAddress {
    /// The expected peer.
    pub peer: PeerId,
    /// `None`: from the saved address book, then by local discovery.
    pub address: Option<Address>,
}

impl core::str::FromStr for PeerAddress {
    type Err = String;

    /// As [`parse_peer_address`].
    fn from_str(text: &str) -> Result<Self, String> {
        parse_peer_address(text)
            .map_err(|expected| format!("{text} is not a valid peer: expected {expected}"))
    }
}

/// Reads a [duration](zipnet_facts::duration::parse) such as `500ms`, `2.5s`, `1m30s` or `2h`.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    zipnet_facts::duration::parse(text).ok()
}

/// Reads 64 hexadecimal digits.
#[must_use]
pub fn parse_peer(text: &str) -> Option<PeerId> {
    parse_key(text).map(PeerId)
}

/// Like [`parse_peer`], for other keys.
pub(super) fn parse_key(text: &str) -> Option<[u8; 32]> {
    hex::FromHex::from_hex(text).ok()
}

/// Reads the `peer=` value that a node prints at its start, or a bare peer id. Invisible characters are ignored.
///
/// # Errors
/// A message that describes the expected syntax.
pub fn parse_peer_address(text: &str) -> Result<PeerAddress, String> {
    let text = pasted::plain(text);
    let text = text.trim();
    let text = text.strip_prefix("peer=").unwrap_or(text);
    let (peer, address) = match text.split_once('@') {
        Some((peer, address)) => (peer, Some(address)),
        None => (text, None),
    };
    let Some(peer) = parse_peer(peer) else {
        return Err(
            "the peer= value that another node prints at startup: 64 hexadecimal digits, optionally \
             followed by @host:port"
                .to_owned(),
        );
    };
    let address = match address {
        None => None,
        Some(address) => {
            let reachable = |address: &Address| !is_wildcard(address) && !has_no_port(address);
            Some(parse_address(address).filter(reachable).ok_or_else(|| {
                format!(
                    "the peer= value that another node prints at startup: {}…@host:port, with an address \
                     at which it can be reached",
                    peer.short()
                )
            })?)
        }
    };
    Ok(PeerAddress { peer, address })
}

/// The entries of a comma-separated list. Unset shell variables in `"$A,$B,$C"` leave empty ones; a final comma does not.
pub(super) fn list_entries(text: &str) -> impl Iterator<Item = &str> {
    let text = text.trim_end_matches(pasted::is_blank);
    text.strip_suffix(',').unwrap_or(text).split(',').map(|entry| entry.trim_matches(pasted::is_blank))
}

/// Reads a comma-separated list of peers, as a node reads its variables.
///
/// # Errors
/// A message that describes the expected syntax, if an entry is invalid or there is none.
pub fn parse_peer_addresses(text: &str) -> Result<Vec<PeerAddress>, String> {
    let entries = list_entries(text).filter(|entry| !entry.is_empty());
    let peers = entries.map(parse_peer_address).collect::<Result<Vec<_>, _>>()?;
    if peers.is_empty() { Err("at least one peer id".to_owned()) } else { Ok(peers) }
}

/// Reads `host:port`.
#[must_use]
pub fn parse_address(text: &str) -> Option<Address> {
    let (host, port) = text.rsplit_once(':')?;
    let port_is_plain = !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    let host_is_plain = !host.is_empty()
        && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_[]:%".contains(&byte))
        && (!host.contains(':') || host.starts_with('[') && host.ends_with(']'));
    let fits = text.len() <= ADDRESS_LEN_MAX && port.parse::<u16>().is_ok();
    (port_is_plain && host_is_plain && fits).then(|| Address(text.to_owned()))
}

/// Whether an address means every interface of the machine.
#[must_use]
pub fn is_wildcard(address: &Address) -> bool {
    let Some((host, _)) = address.0.rsplit_once(':') else { return false };
    let ip = host.trim_start_matches('[').trim_end_matches(']').parse::<core::net::IpAddr>();
    // Resolvers take 0, 0.0 and 0x0 for 0.0.0.0.
    let zeros = host.bytes().all(|byte| b"0.xX".contains(&byte)) && host.contains('0');
    zeros || host == "*" || ip.is_ok_and(|ip| ip.to_canonical().is_unspecified())
}

/// Whether an address leaves the port to the system.
pub(super) fn has_no_port(address: &Address) -> bool {
    address.0.rsplit_once(':').is_some_and(|(_, port)| port.parse() == Ok(0_u16))
}

/// Whether Kubernetes has made this variable for a Service whose name begins with `zipnet`. Both name and value must have
/// its form, so that `ZIPNET_PORT=4100` remains a mistake.
pub(super) fn is_service_link(name: &str, value: &str) -> bool {
    let is_host = || value.parse::<core::net::IpAddr>().is_ok();
    let is_port = || value.parse::<u16>().is_ok();
    let is_url = || ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    let words: Vec<&str> = name.split('_').collect();
    match words.as_slice() {
        [.., "SERVICE", "HOST"] => is_host(),
        [.., "PORT", _, "TCP" | "UDP" | "SCTP", "ADDR"] => is_host(),
        [.., "PORT", _, "TCP" | "UDP" | "SCTP", "PORT"] => is_port(),
        [.., "PORT", _, "TCP" | "UDP" | "SCTP", "PROTO"] => ["tcp", "udp", "sctp"].contains(&value),
        _ if words.windows(2).any(|pair| pair == ["SERVICE", "PORT"]) && is_port() => true,
        [.., "PORT"] | [.., "PORT", _, "TCP" | "UDP" | "SCTP"] => is_url(),
        _ => false,
    }
}
