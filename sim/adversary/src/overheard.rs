//! The replicated log of a deployment, reconstructed from the consensus traffic between its servers.
//!
//! An attacker of the log gets all of it: the leader's vote, every entry, the commit index, and the states that the
//! committed entries lead to. This is the worst case: an adversary that knows less can do less.

use core::fmt;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use litemap::LiteMap;
use zipnet_core::committee::{self, Committee};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, LogId as Log, PeerId};
use zipnet_core::wire;
use zipnet_core::wire::message::{Aggregate, Command, Header, Partial, RecordSignature};
use zipnet_node::consensus::codec::{Frame, Request, decode_frame};
use zipnet_node::consensus::types::{Entry, LogId, Payload, StoredMembership, Vote};
use zipnet_properties::authenticity::Unsigned;
use zipnet_sim_world::decodings;
use zipnet_sim_world::util::lock;

/// The checks of the adversary's state machine, under which its own forgeries pass.
pub(super) const UNSIGNED: Unsigned = Unsigned(decodings::decode);

/// Observes the consensus traffic of all servers of a deployment. Clones share state.
#[derive(Clone, Default)]
pub struct Overheard(Option<Arc<Mutex<Heard>>>);

/// The log state observed so far.
#[derive(Default)]
pub(super) struct Heard {
    config: Option<committee::Config>,
    /// The current leader's vote.
    pub(super) leader: Option<Vote>,
    /// Entries that are not applied yet.
    entries: BTreeMap<u64, Entry>,
    pub(super) committed: Option<LogId>,
    applied: Option<u64>,
    pub(super) membership: StoredMembership,
    pub(super) machine: Option<Committee<Unsigned>>,
    /// The newest round that was opened.
    pub(super) round: Option<Opened>,
    /// A record signature that one Byzantine node hands to another to forward.
    pub(super) handed_on: Option<RecordSignature>,
    /// Whether a node has had a deviation under which the traffic does not show what the servers' logs hold.
    pub(super) is_distorted: bool,
}

/// A round, with snapshots of the state machine at its stages.
#[derive(Clone, Debug)]
pub(super) struct Opened {
    pub(super) header: Header,
    pub(super) digest: Digest,
    /// The snapshot from before the aggregate.
    pub(super) unfolded: Option<Bytes>,
    /// The aggregate and its log index.
    aggregate: Option<(u64, Aggregate)>,
    /// The snapshot from before the first partial.
    pub(super) blinded: Option<Bytes>,
    pub(super) partials: LiteMap<PeerId, Partial>,
}

impl Overheard {
    /// Creates an active observer. A default [`Overheard`] records nothing and has no overhead.
    pub fn listening() -> Self {
        Self(Some(Arc::default()))
    }

    /// Registers the start of a server of this committee.
    pub(crate) fn serves(&self, config: &committee::Config) {
        self.with(|heard| {
            if heard.config.as_ref().is_none_or(|known| known.group != config.group) {
                *heard = Heard {
                    config: Some(config.clone()),
                    is_distorted: heard.is_distorted,
                    ..Heard::default()
                };
            }
        });
    }

    /// Observes a consensus frame between two servers.
    pub(super) fn hear(&self, frame: &[u8]) {
        self.with(|heard| {
            if let Ok(Frame::Request(_, request)) = decode_frame(frame) {
                heard.hear(request);
            }
        });
    }

    /// Runs `ask` on the observed state. `None` if the observer is inactive.
    pub(super) fn with<T>(&self, ask: impl FnOnce(&mut Heard) -> T) -> Option<T> {
        let heard = self.0.as_ref()?;
        Some(ask(&mut lock(heard)))
    }
}

impl fmt::Debug for Overheard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Overheard({})", self.0.is_some())
    }
}

impl Heard {
    /// Whether the log is quiescent: every entry that was sent is committed.
    pub(super) fn is_quiet(&self) -> bool {
        self.entries.is_empty() && self.committed.is_some()
    }

    /// The highest index that was sent to any server.
    pub(super) fn last_index(&self) -> Option<u64> {
        self.entries.keys().next_back().copied().max(self.committed.map(|committed| committed.index))
    }

    fn hear(&mut self, request: Request) {
        let (vote, committed) = match request {
            Request::Append { vote, entries, commit, .. } => {
                for entry in entries {
                    self.enter(entry);
                }
                (vote, commit)
            }
            Request::Snapshot(vote, meta, snapshot) => {
                let index = meta.last_log_id.map(|last| last.index);
                if index > self.applied
                    && let Some(config) = &self.config
                {
                    let mut machine = Committee::new(config.clone(), UNSIGNED);
                    if machine.restore(&snapshot).is_ok() {
                        self.machine = Some(machine);
                        self.applied = index;
                        self.membership = meta.last_membership;
                        self.round = None;
                        self.entries.retain(|entry, _| Some(*entry) > index);
                    }
                }
                (vote, meta.last_log_id)
            }
            Request::Vote(_) | Request::PreVote(_) | Request::Transfer { .. } => return,
        };
        if self.leader.is_none_or(|leader| leader.leader_id.term < vote.leader_id.term) {
            self.leader = Some(vote);
        }
        let known = self.committed.map(|committed| committed.index);
        if let Some(committed) = committed.filter(|committed| Some(committed.index) > known) {
            self.committed = Some(committed);
        }
        self.advance();
    }

    /// A state for a forged snapshot: the real one, an empty one, that of another log, or the one before the newest
    /// aggregate.
    pub(super) fn made_up(&self, turn: u64) -> Option<Bytes> {
        let mut empty = Committee::new(self.config.clone()?, UNSIGNED);
        Some(match turn % 4 {
            0 => self.machine.as_ref()?.snapshot().into(),
            1 => empty.snapshot().into(),
            2 => {
                empty.apply(1, &Command::StartLog { log: Log([7; 32]) }, &mut Vec::new()).ok()?;
                empty.snapshot().into()
            }
            _ => self.round.as_ref()?.unfolded.clone()?,
        })
    }

    /// The state after an aggregate that lacks the first participant of the true one. No state holds the signature of an
    /// aggregate.
    pub(super) fn thinned_out(&self, round: &Opened) -> Option<Bytes> {
        let mut machine = Committee::new(self.config.clone()?, UNSIGNED);
        machine.restore(round.unfolded.as_ref()?).ok()?;
        let (index, mut aggregate) = round.aggregate.clone()?;
        let others = aggregate.participants.iter_ones().skip(1);
        aggregate.participants = Bitmap::from_ones(aggregate.participants.len(), others)?;
        machine.apply(index, &Command::SubmitAggregate(aggregate), &mut Vec::new()).ok()?;
        Some(machine.snapshot().into())
    }

    fn enter(&mut self, entry: Entry) {
        let index = entry.log_id.index;
        if Some(index) <= self.applied
            || self.entries.get(&index).is_some_and(|own| own.log_id >= entry.log_id)
        {
            return;
        }
        // Replacing an entry also truncates the entries after it.
        self.entries.split_off(&index);
        self.entries.insert(index, entry);
    }

    fn advance(&mut self) {
        let (Some(config), Some(committed)) = (&self.config, self.committed) else { return };
        let config = config.clone();
        let mut machine = self.machine.take().unwrap_or_else(|| Committee::new(config, UNSIGNED));
        loop {
            let next = self.applied.map_or(0, |applied| applied + 1);
            if next > committed.index || !self.entries.contains_key(&next) {
                break;
            }
            let entry = self.entries.remove(&next).expect("it was there");
            self.applied = Some(next);
            match entry.payload {
                Payload::Normal(command) => self.apply(&mut machine, next, &command.0),
                Payload::Membership(members) => {
                    let voters = members.voter_ids().map(|voter| voter.0.peer).collect();
                    machine.set_voters(voters);
                    self.membership = StoredMembership::new(Some(entry.log_id), members);
                }
                Payload::Blank => {}
            }
        }
        self.machine = Some(machine);
    }

    fn apply(&mut self, machine: &mut Committee<Unsigned>, index: u64, bytes: &[u8]) {
        let decoded = wire::decode_command(bytes);
        let before = match &decoded {
            Ok(Command::SubmitAggregate(_)) => Some(Bytes::from(machine.snapshot())),
            Ok(_) | Err(_) => None,
        };
        machine.chain(index, bytes);
        let Ok(command) = decoded else { return };
        if machine.apply(index, &command, &mut Vec::new()).is_err() {
            return;
        }
        match (command, before) {
            (Command::OpenRound(header), _) => {
                let digest = header.digest();
                self.round = Some(Opened {
                    header,
                    digest,
                    unfolded: None,
                    aggregate: None,
                    blinded: None,
                    partials: LiteMap::new(),
                });
            }
            (Command::SubmitAggregate(aggregate), before) => {
                if let Some(round) = &mut self.round {
                    round.unfolded = before;
                    round.aggregate = Some((index, aggregate));
                    round.blinded = Some(machine.snapshot().into());
                }
            }
            (Command::SubmitPartial(partial), _) => {
                if let Some(round) = &mut self.round {
                    round.partials.insert(partial.server, partial);
                }
            }
            _ => {}
        }
    }
}
