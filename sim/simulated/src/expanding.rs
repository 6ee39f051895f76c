//! Shows abridged messages and compact records to adversaries in the full form, which is the one that they can read and
//! alter.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::PeerId;
use zipnet_core::wire::abridged::{self, Rosters};
use zipnet_core::wire::compact;
use zipnet_link::connection::transport::Channel;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::util::lock;

/// Wraps the tap of a process. The records that it sends in place of a shortened message are compact.
pub(super) struct Expanding {
    params: RoundParams,
    inner: Arc<dyn Tap>,
    peers: Mutex<BTreeMap<PeerId, Peer>>,
}

#[derive(Default)]
struct Peer {
    sent: Rosters,
    received: Rosters,
    /// The kinds of which the adversary has withheld the newest roster. The peer could not restore their abridged forms.
    unreadable: BTreeSet<&'static str>,
}

impl Expanding {
    pub(super) fn new(params: RoundParams, inner: Arc<dyn Tap>) -> Self {
        Self { params, inner, peers: Mutex::default() }
    }

    /// `None` unless the message is a shortened one.
    fn expand(&self, channel: Channel, message: &[u8], rosters: &mut Rosters) -> Option<Bytes> {
        if channel != Channel::Protocol {
            return None;
        }
        let restored = rosters.restore(&self.params, message).map(Bytes::from_owner);
        restored.or_else(|_| compact::expand(&self.params, message).map(Bytes::from)).ok()
    }

    /// Notes whether the adversary passes on a shortened message, and returns whether its receiver can restore it.
    fn is_readable(&self, to: PeerId, message: &[u8], is_passed: bool) -> bool {
        let Some(kind) = abridged::name(message) else { return true };
        let mut peers = lock(&self.peers);
        let unreadable = &mut peers.entry(to).or_default().unreadable;
        let has_roster = abridged::has_roster(message);
        if has_roster && is_passed {
            unreadable.remove(kind);
        } else if has_roster {
            unreadable.insert(kind);
        }
        !unreadable.contains(kind)
    }
}

impl Tap for Expanding {
    fn sends(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        let full = self.expand(channel, &message, &mut lock(&self.peers).entry(to).or_default().sent);
        let Some(full) = full else { return self.inner.sends(to, channel, message) };
        let mut sent = self.inner.sends(to, channel, full.clone());
        let is_readable = self.is_readable(to, &message, sent.contains(&(channel, full.clone())));
        for (_, bytes) in sent.iter_mut().filter(|(channel, _)| *channel == Channel::Protocol) {
            if is_readable && *bytes == full {
                // An unaltered message travels as the node encoded it.
                bytes.clone_from(&message);
            } else if let Some(compact) = compact::compress(&self.params, bytes) {
                *bytes = compact.into();
            }
        }
        sent
    }

    fn throttled(&self, by: PeerId) {
        self.inner.throttled(by);
    }

    fn receives(&self, from: PeerId, channel: Channel, message: &Bytes) -> bool {
        let full = self.expand(channel, message, &mut lock(&self.peers).entry(from).or_default().received);
        self.inner.receives(from, channel, full.as_ref().unwrap_or(message))
    }
}
