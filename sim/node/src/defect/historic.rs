//! Imitates bugs that openraft once had.
//!
//! The linked openraft has the fixes. A tap rewrites what a server sends, so that its peers see the effect of the bug.
//! The property checkers treat such a server as honest. Each canary describes how close its imitation comes.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::transport::Channel;
use zipnet_node::consensus::codec::{Frame, Reply, Request, decode_frame, encode_frame};
use zipnet_node::consensus::types::{LogId, Membership, Payload, StoredMembership};
use zipnet_sim_world::network::Tap;

/// A rule that openraft once broke, with the commit that fixed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Historic {
    /// Entries are sent with the id of the entry before them (19f2f037).
    PreviousNamed,
    /// An entry is committed only when a majority has it (f076cf6f).
    QuorumCounted,
    /// A follower is credited only with entries that it has (cecb5de8).
    ProgressTrue,
    /// A follower that is behind the purged log gets a snapshot (afd6508b).
    SnapshotSent,
    /// Entries of a former leader are applied like any others (8cd24ba0).
    BacklogApplied,
    /// A snapshot names all members (dba24036).
    MembersKept,
}

impl Historic {
    /// Each of them, with its marker.
    pub(super) const ALL: &[(Self, &str)] = &[
        (Self::PreviousNamed, "zipnet-canary:previous-named"),
        (Self::QuorumCounted, "zipnet-canary:quorum-counted"),
        (Self::ProgressTrue, "zipnet-canary:progress-true"),
        (Self::SnapshotSent, "zipnet-canary:snapshot-sent"),
        (Self::BacklogApplied, "zipnet-canary:backlog-applied"),
        (Self::MembersKept, "zipnet-canary:members-kept"),
    ];

    /// Breaks the rule in all that a node sends, before another tap sees it.
    pub(super) fn before(self, next: Arc<dyn Tap>) -> Arc<dyn Tap> {
        Arc::new(Imitation { rule: self, next })
    }

    /// What a server that breaks the rule sends instead of a frame, if anything.
    fn instead_of(self, mut frame: Frame) -> Option<Frame> {
        match (self, &mut frame) {
            (Self::PreviousNamed, Frame::Request(_, Request::Append { prev, entries, commit, .. }))
                if entries.last().is_some_and(|last| Some(last.log_id) < *commit) =>
            {
                *prev = None;
            }
            // A follower that accepts the request has `prev`, and so does the leader, which makes two copies.
            (Self::QuorumCounted, Frame::Request(_, Request::Append { prev, commit, .. })) => {
                *commit = (*commit).max(*prev);
            }
            (Self::ProgressTrue, Frame::Reply(_, reply @ Reply::Conflict)) => *reply = Reply::Appended,
            (Self::SnapshotSent, Frame::Request(_, Request::Snapshot(..))) => return None,
            (Self::BacklogApplied, Frame::Request(_, Request::Append { vote, entries, .. })) => {
                let own_term = LogId::new_term_index(vote.leader_id.term, 0);
                for entry in entries {
                    if entry.log_id < own_term && matches!(entry.payload, Payload::Normal(_)) {
                        entry.payload = Payload::Blank;
                    }
                }
            }
            (Self::MembersKept, Frame::Request(_, Request::Snapshot(vote, meta, _))) => {
                let alone =
                    Membership::new_with_defaults(vec![BTreeSet::from([vote.leader_id.voted_for])], []);
                meta.last_membership = StoredMembership::new(*meta.last_membership.log_id(), alone);
            }
            _ => {}
        }
        Some(frame)
    }
}

struct Imitation {
    rule: Historic,
    next: Arc<dyn Tap>,
}

impl Tap for Imitation {
    fn sends(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        if matches!(channel, Channel::Consensus | Channel::Bulk)
            && let Ok(frame) = decode_frame(&message)
        {
            let send = |frame| self.next.sends(to, channel, encode_frame(&frame).into());
            return self.rule.instead_of(frame).map(send).unwrap_or_default();
        }
        self.next.sends(to, channel, message)
    }

    fn receives(&self, from: PeerId, channel: Channel, message: &Bytes) -> bool {
        self.next.receives(from, channel, message)
    }
}
