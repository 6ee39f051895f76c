//! The kinds of nodes, and a node's entry in the description.

use std::net::SocketAddr;

use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::variable::{LISTEN, METRICS};
use zipnet_facts::{VARIABLES, Variable};
use zipnet_link::config::{PeerAddress, parse_peer_address};
use zipnet_link::connection::transport::Address;

/// The variable with the flags that an archive's systemd unit passes, and its first value.
pub(crate) const ARCHIVE_OPTIONS: (&str, &str) = ("OPTIONS", "--metrics=127.0.0.1:9110");

/// What a description lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A server of the committee.
    Server,
    /// The aggregator or a standby.
    Aggregator,
    /// A relay of the aggregators.
    Relay,
    /// A member or a bot.
    Client,
    /// A store of the records, which has a URL and no key.
    Archive,
    /// A key that may read a private instance. It has no folder.
    Reader,
}

impl Kind {
    pub(crate) const ALL: [Self; 6] =
        [Self::Server, Self::Aggregator, Self::Relay, Self::Client, Self::Archive, Self::Reader];

    /// The kind with which a name such as `server-1` begins.
    pub(crate) fn named(name: &str) -> Option<Self> {
        let word = name.split('-').next()?.replace("standby", Self::Aggregator.name());
        Self::ALL.into_iter().find(|kind| kind.name() == word)
    }

    /// How the name of its folder begins.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Aggregator => "aggregator",
            Self::Relay => "relay",
            Self::Client => "client",
            Self::Archive => "archive",
            Self::Reader => "reader",
        }
    }

    /// The role whose settings it reads.
    pub(crate) const fn role(self) -> Role {
        match self {
            Self::Server => Role::Server,
            Self::Aggregator | Self::Relay => Role::Aggregator,
            Self::Client | Self::Archive | Self::Reader => Role::Client,
        }
    }

    /// The settings that it reads.
    pub(crate) fn variables(self) -> impl Iterator<Item = &'static Variable> {
        VARIABLES
            .iter()
            .filter(move |variable| variable.roles.contains(&self.role()))
            .filter(move |variable| self != Self::Archive || !variable.policy().is_for_publishing)
    }

    /// What follows `zipnet-` in the name of its systemd unit.
    pub(crate) const fn unit(self) -> &'static str {
        if matches!(self, Self::Archive) { self.name() } else { self.role().name() }
    }
}

/// A server, an aggregator, a relay or a reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Only a label, which its folder need not have.
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) peer: PeerId,
    pub(crate) address: Option<String>,
    /// The key of the operator that runs it, if that is known.
    pub(crate) operator: Option<PeerId>,
    /// The node that is to be removed once this one takes part.
    pub(crate) replaces: Option<PeerId>,
}

impl Node {
    /// A node that is named after its peer id.
    /// One without a name of its own, or an operator.
    #[must_use]
    pub fn new(kind: Kind, peer: PeerId, address: Option<String>) -> Self {
        let name = format!("{}-id-{}", kind.name(), peer.short());
        Self { name, kind, peer, address, operator: None, replaces: None }
    }

    pub(crate) fn entry(&self) -> PeerAddress {
        PeerAddress { peer: self.peer, address: self.address.clone().map(Address) }
    }
}

/// Whether a name can be part of a unit name, a file name and a shell command.
pub(crate) fn is_plain(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c))
}

/// The number in a name such as `server-1`.
pub(crate) fn number(kind: Kind, name: &str) -> Option<u32> {
    name.strip_prefix(kind.name())?.strip_prefix('-')?.parse().ok()
}

/// A list of peers as the value of a setting.
pub(crate) fn list_value<'a>(peers: impl IntoIterator<Item = &'a PeerAddress>) -> String {
    let entry = |PeerAddress { peer, address }: &PeerAddress| match address {
        Some(address) => format!("{peer}@{address}"),
        None => peer.to_string(),
    };
    Vec::from_iter(peers.into_iter().map(entry)).join(",")
}

/// Checks the address of a node.
pub(crate) fn address(text: &str) -> Result<String, &'static str> {
    let parsed = parse_peer_address(&format!("{}@{}", PeerId::default(), text.trim())).ok();
    let address = parsed.and_then(|peer| peer.address).map(|address| address.0);
    address.ok_or("expected a host and port that other nodes can reach, such as server1.example:4100")
}

pub(crate) fn port(address: &str) -> &str {
    address.rsplit(':').next().unwrap_or_default()
}

/// Where a node with this address listens. The address may belong to a NAT, so the node listens on every interface, unless
/// it is private.
pub(crate) fn sockets(address: &str) -> [(&'static str, String); 2] {
    let is_private = address.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
    let on = |host: &str| if is_private { address.to_owned() } else { format!("{host}:{}", port(address)) };
    [(LISTEN, on("[::]")), (METRICS, with_metrics_port(&on("127.0.0.1")))]
}

/// Replaces a node's port by that of its metrics. The last four digits stay, so that the nodes of one machine get different
/// ones. The result needs no privilege, and is below the ports that Linux gives to outgoing connections.
pub(crate) fn with_metrics_port(address: &str) -> String {
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    let port: u16 = port.parse().unwrap_or_default();
    let base = if (10_000..20_000).contains(&port) { 20_000 } else { 10_000 };
    format!("{host}:{}", base + port % 10_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_metrics_never_get_the_nodes_port() {
        for (address, listen, metrics) in [
            ("a.example:443", "[::]:443", "127.0.0.1:10443"),
            ("a.example:14100", "[::]:14100", "127.0.0.1:24100"),
            ("[::1]:65535", "[::1]:65535", "[::1]:15535"),
        ] {
            assert_eq!(sockets(address).map(|(_, value)| value), [listen, metrics]);
        }
    }
}
