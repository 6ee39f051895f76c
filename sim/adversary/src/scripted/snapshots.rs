//! A leader's snapshots, with one signature in the state forged or misplaced.

use std::collections::BTreeMap;

use bytes::Bytes;
use zipnet_core::committee::{Committee, Config};
use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::types::id::PeerId;
use zipnet_core::wire;
use zipnet_core::wire::message::RecordSignature;
use zipnet_node::consensus::codec::{Frame, Request, decode_frame, encode_frame};
use zipnet_properties::authenticity::{Unsigned, forged};

use crate::overheard::UNSIGNED;

/// Each follower gets one forgery for each kind of signature in the state, each [`misplaced`] record signature, and
/// then the genuine snapshot.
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
        let mut state = Committee::new(config.clone(), UNSIGNED);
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
        let forgeries = signatures
            .into_iter()
            .flatten()
            .map(|(genuine, what)| (genuine.0.to_vec(), forged(what).0.to_vec()));
        let (genuine, forgery) = forgeries.chain(misplaced(&state).into_iter().flatten()).nth(sent)?;
        self.sent.insert(to, sent + 1);
        let mut snapshot = snapshot.to_vec();
        let start = snapshot.windows(genuine.len()).position(|window| window == genuine)?;
        snapshot.splice(start..start + genuine.len(), forgery);
        Some(encode_frame(&Frame::Request(number, Request::Snapshot(vote, meta, snapshot.into()))).into())
    }
}

/// The encoded entry of a record signature, paired with valid signatures that do not belong in its place: that of
/// another server, that of another record, and that of a peer outside the roster.
fn misplaced(state: &Committee<Unsigned>) -> Option<Vec<(Vec<u8>, Vec<u8>)>> {
    let mut records = state.records().iter().map(|kept| kept.signatures());
    let [first, .., last] = records.next()?[..] else { return None };
    let later = records.flatten().find(|it| it.server == last.server);
    // The entries must stay in ascending order.
    let mut strangers = (0..=u8::MAX).map(|seed| Identity::from_secret(&NodeSecret::from_bytes([seed; 32])));
    let foreign = strangers.find(|it| it.peer() > last.server).map(|it| {
        (it.peer(), RecordSignature { server: it.peer(), signature: last.checkpoint().sign(&it), ..last })
    });
    let entries = [Some((last.server, first)), later.map(|it| (last.server, it)), foreign];
    let encode = |entry: (PeerId, RecordSignature)| wire::append(&entry, Vec::new());
    Some(entries.into_iter().flatten().map(|entry| (encode((last.server, last)), encode(entry))).collect())
}
