//! Attacks that need only public values: earlier bundles, the newest header, and the approvals in the log.

use core::time::Duration;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{Approval, Bundle, Command, LiveHeader, Message};
use zipnet_link::connection::transport::Channel;
use zipnet_scenarios_values::words::Deviation;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::lock;

use super::parts::{protocol, remember};
use super::replayer::commands;

/// How many bundles, and how many approvals, are kept.
const KEPT_MAX: usize = 64;

/// How long junk follows a header. Its countersignatures arrive within this time.
const JUNK_LASTS: Duration = Duration::from_millis(100);

/// How often a node with this deviation sends something to clients unprompted, if it does.
pub const fn unprompted_every(deviation: Deviation) -> Option<Duration> {
    match deviation {
        Deviation::ReplayBundles => Some(Duration::from_secs(1)),
        Deviation::SendJunkHeaders => Some(Duration::from_millis(10)),
        _ => None,
    }
}

/// The public values that any node has sent. Clones share state, and the default records nothing.
#[derive(Clone, Debug, Default)]
pub struct Recorded(Option<Arc<Mutex<Values>>>);

#[derive(Debug, Default)]
struct Values {
    /// The newest header that a client was shown, and when that first happened.
    header: Option<(Box<LiveHeader>, Time)>,
    bundles: Vec<Bundle>,
    approvals: Vec<Approval>,
}

impl Recorded {
    /// Records only if one of these deviations needs it.
    pub fn for_deviations(deviations: &[Deviation]) -> Self {
        let needs = |it: &Deviation| *it == Deviation::ReplayApprovals || unprompted_every(*it).is_some();
        Self(deviations.iter().any(needs).then(Arc::default))
    }

    pub(super) fn sent(&self, channel: Channel, message: &[u8]) {
        let Some(mut values) = self.0.as_deref().map(lock) else { return };
        for command in commands(channel, message) {
            if let Command::ApproveAggregator(approval) = command {
                keep(&mut values.approvals, approval);
            }
        }
        match (channel == Channel::Protocol).then(|| wire::decode(message)) {
            Some(Ok(Message::Bundle(bundle))) => keep(&mut values.bundles, bundle),
            Some(Ok(Message::LiveFor { live, .. }))
                if values.header.as_ref().is_none_or(|(last, _)| last.header != live.header) =>
            {
                values.header = Some((live, now()));
            }
            _ => {}
        }
    }

    /// The other servers' approvals, if this message proposes a header signature and so goes to the leader.
    pub(super) fn approvals_after(&self, own: PeerId, message: &[u8]) -> Vec<(Channel, Bytes)> {
        let is_due = matches!(wire::decode(message), Ok(Message::Propose(Command::SignHeader(_))));
        let Some(values) = self.0.as_deref().filter(|_| is_due).map(lock) else { return Vec::new() };
        let others = values.approvals.iter().filter(|approval| approval.server != own);
        others.map(|it| protocol(&Message::Propose(Command::ApproveAggregator(it.clone())))).collect()
    }

    /// What an aggregator with this deviation sends to a client now.
    pub(super) fn unprompted(&self, deviation: Deviation, client: PeerId) -> Vec<(Channel, Bytes)> {
        let Some(values) = self.0.as_deref().map(lock) else { return Vec::new() };
        match (deviation, &values.header) {
            (Deviation::ReplayBundles, _) => {
                let reason = Refused::StaleEpoch;
                let earlier = values.bundles.iter().filter(|bundle| bundle.peer == client).skip(1);
                earlier
                    .map(|it| protocol(&Message::BundleRefused { reason, last: Some(it.clone()) }))
                    .collect()
            }
            (Deviation::SendJunkHeaders, Some((live, shown))) if now() < shown.after(JUNK_LASTS) => {
                let mut live = live.clone();
                live.header.nonce[0] ^= 1;
                vec![protocol(&Message::LiveFor { live, place: None })]
            }
            _ => Vec::new(),
        }
    }
}

fn keep<T: PartialEq>(kept: &mut Vec<T>, value: T) {
    if !kept.contains(&value) {
        remember(kept, value, KEPT_MAX);
    }
}
