//! Follows a client's connections, to learn when UDP fails after its handshake and when it works again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak};

use quinn::ConnectionError;
use tokio::time::{Instant, timeout};
use zipnet_core::types::time::Time;
use zipnet_link::connection::route::{UDP_HEAD_START, UdpRecord, probe_wait};
use zipnet_link::connection::transport::{Address, Connection as _};

use super::connection::WeakConnection;
use super::dial::Dial;
use super::{Inner, Socket, lock, time_since};

/// The record of each dialled address. Clones share them.
#[derive(Clone)]
pub(super) struct UdpRecords {
    records: Arc<Mutex<BTreeMap<Address, UdpRecord>>>,
    created: Instant,
}

impl UdpRecords {
    pub(super) fn new() -> Self {
        Self { records: Arc::default(), created: Instant::now() }
    }

    pub(super) fn is_avoided(&self, address: &Address) -> bool {
        lock(&self.records).get(address).is_some_and(|record| record.is_avoided(self.now()))
    }

    /// Waits for the end of a new connection over UDP, and notes it.
    pub(super) async fn follow(self, address: Address, connection: WeakConnection) {
        let began = self.now();
        let has_timed_out = connection.closed().await == ConnectionError::TimedOut;
        lock(&self.records).entry(address).or_default().note_end(began, self.now(), has_timed_out);
    }

    fn now(&self) -> Time {
        time_since(self.created)
    }
}

/// Tries UDP from time to time, and closes a connection over TCP once that works. The node then dials again.
pub(super) async fn return_to_udp(link: Weak<Inner>, connection: WeakConnection, to: SocketAddr) {
    for failures in 0.. {
        let has_ended = timeout(probe_wait(failures), connection.closed()).await.is_ok();
        if has_ended {
            return;
        }

        let Some(link) = link.upgrade() else { return };
        let Some(connection) = connection.upgrade() else { return };
        let Some(address) = connection.dialled() else { return };
        let dial = Dial::new(&link, &address, &[connection.peer()]);
        if does_udp_work(&dial, to).await {
            return connection.close(0);
        }
    }
}

async fn does_udp_work(dial: &Dial<'_>, to: SocketAddr) -> bool {
    let Socket::Udp(udp) = &dial.link.socket else { return false };
    if udp.records.is_avoided(dial.address) {
        return false;
    }

    // A slower answer would lose against TCP again.
    let probe = dial.over_udp(udp, &[to], Instant::now() + 2 * UDP_HEAD_START).await;
    probe.is_ok()
}
