//! How a client's packets reach a node: over UDP, over TCP, or through a proxy.
//!
//! Every decision here depends on time and the network alone, and never on whether a member writes.

use core::fmt;
use core::time::Duration;

use zipnet_core::aggregator::FOLD_DEADLINE_MIN;
use zipnet_core::types::time::Time;

/// How long a dial tries only UDP.
pub const UDP_HEAD_START: Duration = Duration::from_secs(1);

const FIRST_PROBE: Duration = Duration::from_secs(30);
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(10 * 60);

/// A connection that times out sooner than this may have been cut off by a firewall.
const SHORT_LIFETIME: Duration = Duration::from_secs(2 * 60);
/// One such connection is no sign of a firewall, because its node may have crashed.
const EARLY_TIMEOUTS_MAX: u32 = 2;
const UDP_AVOIDED_FOR: Duration = Duration::from_secs(60 * 60);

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

/// How a client's connections to one address have fared over UDP. Some networks let a handshake pass, and drop what
/// follows.
#[derive(Clone, Copy, Debug, Default)]
pub struct UdpRecord {
    /// In a row.
    early_timeouts: u32,
    avoided_until: Time,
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

impl UdpRecord {
    /// Notes the end of a connection that was established at `began`.
    pub fn note_end(&mut self, began: Time, now: Time, has_timed_out: bool) {
        let is_early_timeout = has_timed_out && now < began.after(SHORT_LIFETIME);
        self.early_timeouts = if is_early_timeout { self.early_timeouts.saturating_add(1) } else { 0 };

        if self.early_timeouts >= EARLY_TIMEOUTS_MAX {
            self.avoided_until = now.after(UDP_AVOIDED_FOR);
        }
    }

    /// Whether a dial tries TCP first, and a connection over TCP stays.
    #[must_use]
    pub fn is_avoided(&self, now: Time) -> bool {
        now < self.avoided_until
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

/// How long a client that uses TCP waits before it tries UDP again, after this many failed tries.
#[must_use]
pub fn probe_wait(failures: u32) -> Duration {
    FIRST_PROBE.saturating_mul(2_u32.saturating_pow(failures)).min(PROBE_INTERVAL_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::at;

    #[test]
    fn two_early_timeouts_avoid_udp_for_an_hour() {
        let mut record = UdpRecord::default();
        record.note_end(at(0), at(10_000), true);
        assert!(!record.is_avoided(at(10_000)));

        record.note_end(at(11_000), at(21_000), true);
        assert!(record.is_avoided(at(3_620_000)));
        assert!(!record.is_avoided(at(3_621_000)));

        record.note_end(at(3_700_000), at(3_710_000), true);
        assert!(record.is_avoided(at(3_710_000)), "after that hour, one more is enough");
    }

    #[test]
    fn a_lasting_or_closed_connection_clears_the_record() {
        for (lifetime, has_timed_out) in [(120_000, true), (1_000, false)] {
            let mut record = UdpRecord::default();
            record.note_end(at(0), at(10_000), true);
            record.note_end(at(10_000), at(10_000 + lifetime), has_timed_out);
            record.note_end(at(200_000), at(210_000), true);
            assert!(!record.is_avoided(at(210_000)));
        }
    }

    #[test]
    fn tcp_connections_leave_files_for_the_state() {
        let limits = [0, 256, 1_024, u64::MAX].map(TcpLimits::new);
        assert_eq!(limits.map(|it| it.connections), [0, 64, 768, 8_192]);
        assert_eq!(limits.map(|it| it.unregistered_per_origin), [0, 8, 96, 1_024]);
    }

    #[test]
    fn probes_become_rare_but_never_end() {
        assert_eq!(
            [0, 1, 4, 5, u32::MAX].map(|failures| probe_wait(failures).as_secs()),
            [30, 60, 480, 600, 600]
        );
    }

    #[test]
    fn only_a_slow_path_needs_a_longer_deadline() {
        let needed = |millis| {
            Path { route: Route::Proxy, round_trip: Duration::from_millis(millis) }.fold_deadline_needed()
        };
        assert_eq!([500, 600, 1_000, 1_500].map(needed), [None, Some(3), Some(4), Some(6)]);
    }
}
