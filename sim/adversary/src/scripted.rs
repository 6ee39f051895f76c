//! Scripted forgeries, one for each verification in a node. Each is right in every respect but one, so no other check
//! stops it. See `docs/internals/testing.md`.
//!
//! - `messages`, `frames`, `snapshots`: copies of what the node sends, with one invalid signature
//! - `raft`: requests and replies of the replicated log
//! - `group_proof`: hellos whose proof of the committee secret belongs to another link
//! - `boot_signature`: round keys that no attested process has signed

mod boot_signature;
mod frames;
mod group_proof;
mod messages;
mod raft;
mod snapshots;

use bytes::Bytes;
use zipnet_core::committee;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::transport::Channel;
use zipnet_scenarios_values::words::Deviation;
use zipnet_sim_world::random::Random;

use self::boot_signature::BootForger;
use self::frames::FrameForger;
use self::group_proof::ProofForger;
use self::raft::RaftForger;
use self::snapshots::SnapshotForger;
use super::overheard::Overheard;
use super::parts::frame;
use super::ring::Ring;

/// The state of a node that sends such forgeries.
pub(super) enum Script {
    Signatures { random: Random, frames: FrameForger, snapshots: SnapshotForger, raft: RaftForger },
    GroupProof(ProofForger),
    BootSignature(BootForger),
}

/// What a node that forges knows about itself.
pub(super) struct Forging<'a> {
    pub(super) own: PeerId,
    /// The committee of a server.
    pub(super) committee: Option<&'a committee::Config>,
    pub(super) ring: &'a Ring,
}

impl Script {
    /// `None` unless this module implements the deviation.
    pub(super) fn new(deviation: Deviation, random: &Random, log: &Overheard) -> Option<Self> {
        match deviation {
            Deviation::ForgeSignatures => Some(Self::Signatures {
                random: random.fork("signatures"),
                frames: FrameForger::default(),
                snapshots: SnapshotForger::default(),
                raft: RaftForger::new(log.clone(), random.fork("raft").below(1 << 40)),
            }),
            Deviation::ForgeGroupProof => Some(Self::GroupProof(ProofForger::default())),
            Deviation::ForgeBootSignature => Some(Self::BootSignature(BootForger::default())),
            _ => None,
        }
    }

    /// Whether an inbound message reaches the node.
    pub(super) fn hears(&mut self, from: PeerId, channel: Channel, message: &[u8]) -> bool {
        match (self, channel) {
            (Self::Signatures { frames, raft, .. }, Channel::Control) => match frame(message) {
                Some(zipnet_link::connection::frame::Frame::Hello(_)) => raft.greeted(from),
                other => other.iter().for_each(|frame| frames.remember(frame)),
            },
            (Self::Signatures { raft, .. }, Channel::Consensus | Channel::Bulk) => {
                return raft.hears(from, message);
            }
            (Self::GroupProof(forger), Channel::Control) => {
                return frame(message).is_none_or(|frame| forger.hears(from, &frame));
            }
            (Self::BootSignature(forger), Channel::Protocol) => forger.hears(message),
            _ => {}
        }
        true
    }

    /// What is sent instead of a message. `None` if it is sent unchanged.
    pub(super) fn says(
        &mut self,
        node: &Forging<'_>,
        to: PeerId,
        channel: Channel,
        message: &Bytes,
    ) -> Option<Vec<(Channel, Bytes)>> {
        let sent = match (self, channel) {
            (Self::Signatures { random, .. }, Channel::Protocol) => messages::forge(message, random)?,
            (Self::Signatures { random, frames, .. }, Channel::Control) => {
                encode(&frames.forge(to, frame(message)?, random)?)
            }
            (Self::Signatures { snapshots, raft, .. }, Channel::Consensus | Channel::Bulk) => {
                let mut sent = raft.forge(node.own, to, message);
                let forged = node.committee.and_then(|config| snapshots.forge(to, message, config));
                sent.push((channel, forged.unwrap_or_else(|| message.clone())));
                return Some(sent);
            }
            (Self::GroupProof(forger), Channel::Control) => encode(&forger.forge(to, frame(message)?)?),
            (Self::BootSignature(forger), Channel::Protocol) => forger.forge(node, message)?,
            _ => return None,
        };
        Some(sent.into_iter().map(|bytes| (channel, bytes)).collect())
    }
}

fn encode(frames: &[zipnet_link::connection::frame::Frame]) -> Vec<Bytes> {
    frames.iter().map(|frame| frame.encode().into()).collect()
}

/// A copy with one change. `None` if the change is not possible.
fn changed<T: Clone>(original: &T, change: impl FnOnce(&mut T) -> Option<()>) -> Option<T> {
    let mut copy = original.clone();
    change(&mut copy).map(|()| copy)
}

/// A random item, so that a verification of only some of them is noticed too.
fn one_of<'a, T>(items: &'a mut [T], random: &mut Random) -> Option<&'a mut T> {
    items.get_mut(random.index(items.len().max(1)))
}
