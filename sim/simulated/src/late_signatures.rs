//! Delays a server's signatures of records. It proposes each one to the leader again every second, so they are dropped.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use openraft_rt::AsyncRuntime as _;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{Command, Message};
use zipnet_link::connection::transport::Channel;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::runtime::{SimRuntime, now};
use zipnet_sim_world::util::{count, lock};

use crate::machines::Machines;

/// The signatures that a machine withholds. Clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct LateSignatures(Arc<Mutex<Delay>>);

#[derive(Debug, Default)]
struct Delay {
    until: Time,
    records_max: u64,
    records: BTreeSet<Digest>,
}

impl LateSignatures {
    pub(super) fn has_withheld(&self) -> bool {
        !lock(&self.0).records.is_empty()
    }
}

impl Machines {
    /// Withholds the server's signatures of its next records until the time is over.
    pub(super) fn sign_late(&self, node: NodeId, records_max: u64, lasts: Duration) {
        let (late, collector, until) =
            (self.get(node).late.clone(), self.collector.clone(), now().after(lasts));
        *lock(&late.0) = Delay { until, records_max, records: BTreeSet::new() };
        let hinder = move |over| collector.signatures_delayed(node, now(), over);
        hinder(false);
        madsim::task::spawn(async move {
            SimRuntime::sleep(lasts).await;
            if lock(&late.0).until == until {
                hinder(true);
            }
        });
    }
}

/// Wraps the tap of a process.
pub(super) struct Withholding {
    pub(super) late: LateSignatures,
    pub(super) inner: Arc<dyn Tap>,
}

impl Withholding {
    fn withholds(&self, message: &[u8]) -> bool {
        let mut delay = lock(&self.late.0);
        if delay.records_max == 0 || delay.until <= now() {
            return false;
        }
        let Ok(Message::Propose(Command::SignRecord(own))) = wire::decode(message) else { return false };
        if count(delay.records.len()) < delay.records_max {
            delay.records.insert(own.record);
        }
        delay.records.contains(&own.record)
    }
}

impl Tap for Withholding {
    fn sends(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        if channel == Channel::Protocol && self.withholds(&message) {
            return Vec::new();
        }
        self.inner.sends(to, channel, message)
    }

    fn throttled(&self, by: PeerId) {
        self.inner.throttled(by);
    }

    fn receives(&self, from: PeerId, channel: Channel, message: &Bytes) -> bool {
        self.inner.receives(from, channel, message)
    }
}
