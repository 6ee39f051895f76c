//! A leader's snapshots, with one signature in the state replaced.

use std::collections::BTreeMap;

use bytes::Bytes;
use zipnet_core::committee::{Committee, Config};
use zipnet_core::types::id::PeerId;
use zipnet_node::consensus::codec::{Frame, Request, decode_frame, encode_frame};
use zipnet_properties::authenticity::forged;

use crate::overheard::Unsigned;

/// Each follower gets one forgery for each kind of signature in the state, and then the genuine snapshot.
#[derive(Default)]
pub(crate) struct SnapshotForger {
    /// How many forgeries each follower has got since its last genuine snapshot.
    sent: BTreeMap<PeerId, usize>,
}

impl SnapshotForger {
    /// What is sent instead of a consensus frame. `None` if it is sent unchanged.
    pub(super) fn forge(&mut self, to: PeerId, message: &[u8], config: &Config) -> Option<Bytes> {
        let Ok(Frame::Request(number, Request::Snapshot(vote, meta, snapshot))) = decode_frame(message)
        else {
            return None;
        };
        let mut state = Committee::new(config.clone(), Unsigned);
        state.restore(&snapshot).ok()?;
        let signatures = [
            state
                .open()
                .and_then(|open| open.signatures.values().next_back())
                .map(|it| (it.signature, "header signature")),
            state.servers().values().next_back().map(|it| (it.bundle.signature, "server bundle")),
            state.aggregator().map(|it| (it.signature, "approved bundle")),
            state.farewells().back().map(|it| (it.signature, "retirement notice")),
            state
                .records()
                .iter()
                .flat_map(|it| it.signatures())
                .next_back()
                .map(|it| (it.signature, "record")),
        ];
        let sent = self.sent.remove(&to).unwrap_or(0);
        let (genuine, what) = signatures.into_iter().flatten().nth(sent)?;
        self.sent.insert(to, sent + 1);
        let mut snapshot = snapshot.to_vec();
        let start = snapshot.windows(genuine.0.len()).position(|window| window == genuine.0)?;
        snapshot[start..][..genuine.0.len()].copy_from_slice(&forged(what).0);
        Some(encode_frame(&Frame::Request(number, Request::Snapshot(vote, meta, snapshot.into()))).into())
    }
}
