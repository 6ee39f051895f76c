//! How a client's packets reach a node: over UDP, over TCP, or through a proxy.

use core::fmt;
use core::time::Duration;

use zipnet_core::aggregator::FOLD_DEADLINE_MIN;

/// The most TCP connections that a node accepts, however many files it may open.
const TCP_CONNECTIONS_MAX: u64 = 8_192;
/// The open files that are kept for a node's state, its metrics and its admin socket.
const FILES_RESERVED: u64 = 256;

/// What carries a connection's QUIC packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Datagrams, which clients prefer.
    Udp,
    /// TLS over TCP.
    Tcp,
    /// TLS over TCP, through the proxy of `ZIPNET_PROXY`.
    Proxy,
}

/// What a transport knows about one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Path {
    /// What carries it.
    pub route: Route,
    /// The smoothed time from sending a packet to its acknowledgement.
    pub round_trip: Duration,
}

/// The limits on a node's inbound TCP connections, each of which takes an open file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TcpLimits {
    /// All of them.
    pub connections: usize,
    /// Those whose peer is not registered, or not known yet. A further one evicts the oldest.
    pub unregistered: usize,
    /// Those of them that come from one origin.
    pub unregistered_per_origin: usize,
}

impl Route {
    /// The stable name in a status.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Udp => "udp",
            Self::Tcp => "tcp",
            Self::Proxy => "proxy",
        }
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Udp => "over UDP",
            Self::Tcp => "over TCP",
            Self::Proxy => "through the proxy",
        })
    }
}

impl Path {
    /// The whole seconds of `ZIPNET_FOLD_DEADLINE` that a client on this path needs, if the default can be too short.
    ///
    /// A header and its envelope take one round trip, TCP's slow start a second one, and a lost packet two more.
    #[must_use]
    pub(crate) fn fold_deadline_needed(&self) -> Option<u128> {
        let seconds = (self.round_trip.as_millis() * 4).div_ceil(1_000);
        (seconds > FOLD_DEADLINE_MIN.as_secs().into()).then_some(seconds)
    }
}

impl TcpLimits {
    /// The limit of open files above which these limits no longer rise.
    pub const FILES_WANTED: u64 = TCP_CONNECTIONS_MAX + FILES_RESERVED;

    /// The limits of a process that may open this many files.
    #[must_use]
    pub fn new(files_max: u64) -> Self {
        let reserved = FILES_RESERVED.min(files_max - files_max / 4);
        let connections = (files_max - reserved).min(TCP_CONNECTIONS_MAX);
        let connections = usize::try_from(connections).expect("it is at most a few thousand");

        let unregistered = connections / 2;
        Self { connections, unregistered, unregistered_per_origin: unregistered / 4 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_connections_leave_files_for_the_state() {
        let limits = [0, 256, 1_024, u64::MAX].map(TcpLimits::new);
        assert_eq!(limits.map(|it| it.connections), [0, 64, 768, 8_192]);
        assert_eq!(limits.map(|it| it.unregistered_per_origin), [0, 8, 96, 1_024]);
    }

    #[test]
    fn only_a_slow_path_needs_a_longer_deadline() {
        let needed = |millis| {
            Path { route: Route::Proxy, round_trip: Duration::from_millis(millis) }.fold_deadline_needed()
        };
        assert_eq!([500, 600, 1_000, 1_500].map(needed), [None, Some(3), Some(4), Some(6)]);
    }
}
