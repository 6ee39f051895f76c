//! Raft messages with one flaw each, and the check that their receivers refuse them.
//!
//! A refused request gets no reply, and a refused reply does not change its receiver's term. The forger therefore sees
//! whether a forgery was accepted, and ends the run if it was. `requests` makes the forged requests.

mod requests;

use std::collections::BTreeMap;

use bytes::Bytes;
use zipnet_core::types::id::{PeerId, RaftId};
use zipnet_link::connection::transport::Channel;
use zipnet_node::consensus::codec::{Frame, Reply, Request, decode_frame, encode_frame};
use zipnet_node::consensus::types::{LogId, NodeId, Vote};
use zipnet_node::consensus::validation::TERM_AHEAD_MAX;

use self::requests::{Follower, damaged, heartbeat};
use crate::overheard::Overheard;

/// The lowest number of a forged request.
const FIRST_NUMBER: u64 = 0xf0f0 << 48;
/// The terms in forged replies: one for which the receiver never stood, and one that is too far ahead.
const UNCLAIMED_TERM: u64 = TERM_AHEAD_MAX * 3 / 4;
const DISTANT_TERM: u64 = TERM_AHEAD_MAX * 31 / 4;
/// Nothing is forged from this term on, because another adversary may be close to those above.
const TERM_END: u64 = 1_000;
/// One in this many acknowledgements is preceded by a forgery.
const REPLY_PERIOD: usize = 12;
/// One in this many heartbeats is preceded by all requests that are wrong whatever their receiver's log is.
const BATCH_PERIOD: usize = 16;
/// How many times in a row a valid request may get no reply, although the request after it gets one.
const MISSES_MAX: u32 = 3;
/// How many unanswered requests are remembered per link.
const REQUESTS_MAX: usize = 128;

/// What the receiver of a request must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Duty {
    /// It never replies.
    Ignore,
    /// While it is in the sender's term, it at most replies that it has not looked at the request.
    Refuse,
    /// It replies, because the request is just within the limits.
    Answer,
    /// The request is ordinary. A reply shows that those before it have arrived.
    Confirm,
}

#[derive(Default)]
pub(crate) struct RaftForger {
    log: Overheard,
    links: BTreeMap<PeerId, Link>,
    /// Counts the requests that it has forged.
    forged: u64,
    /// How many chances it has had to forge a reply, and to forge requests as the leader.
    replies: usize,
    turns: usize,
}

/// What is known of a peer since its last hello. A new process has forgotten which entries it has accepted.
#[derive(Default)]
struct Link {
    /// By number: the vote, the last entry and the commit id of each genuine `Append` that has no reply yet.
    appends: BTreeMap<u64, (Vote, LogId, Option<LogId>)>,

    /// The same for the last `Append` that it has acknowledged since the last forgery.
    acknowledged: Option<(Vote, LogId, Option<LogId>)>,
    /// The vote of the peer and the number of its last `Append`, if it leads.
    leads: Option<(Vote, u64)>,
    /// By number: the description and the term of each forged request, and what the peer must do with it.
    forged: BTreeMap<u64, (&'static str, u64, Duty)>,
    batches: usize,
    turns: usize,
    misses: BTreeMap<&'static str, u32>,
}

impl RaftForger {
    /// `first` is random, so that a late reply to an earlier forger matches no request of this one.
    pub(super) fn new(log: Overheard, first: u64) -> Self {
        Self { log, forged: first, ..Self::default() }
    }

    /// Whether the peers' logs are known, and their replies are their own.
    fn can_judge(&self) -> bool {
        self.log.with(|heard| !heard.is_distorted) == Some(true)
    }

    pub(super) fn greeted(&mut self, from: PeerId) {
        self.links.remove(&from);
    }

    /// Whether a frame reaches the node. The replies to forged requests do not.
    pub(super) fn hears(&mut self, from: PeerId, message: &[u8]) -> bool {
        if !self.can_judge() {
            return true;
        }
        let link = self.links.entry(from).or_default();
        match decode_frame(message) {
            Ok(Frame::Reply(number, reply)) => {
                if let Some(forged) = link.forged.remove(&number) {
                    link.judge(from, forged, reply);
                    return false;
                }
                if let (Some(append), Reply::Appended) = (link.appends.remove(&number), reply) {
                    link.acknowledged = Some(append);
                }
            }
            Ok(Frame::Request(number, request)) => {
                let vote = match request {
                    Request::Append { vote, .. } => {
                        link.leads = Some((vote, number));
                        vote
                    }
                    Request::Vote(ballot) | Request::PreVote(ballot) => ballot.vote,
                    Request::Snapshot(vote, ..) | Request::Transfer { from: vote, .. } => vote,
                };
                let is_adopted = |forged| (forged..forged + 3).contains(&vote.leader_id.term);
                assert!(
                    !is_adopted(UNCLAIMED_TERM) && !is_adopted(DISTANT_TERM),
                    "{} has adopted the term of a forged reply",
                    from.short()
                );
            }
            Err(_) => {}
        }
        true
    }

    /// The forgeries that are sent before a frame.
    pub(super) fn forge(&mut self, own: PeerId, to: PeerId, message: &[u8]) -> Vec<(Channel, Bytes)> {
        let forged = match decode_frame(message) {
            _ if !self.can_judge() => None,
            Ok(Frame::Request(number, request)) => self.as_leader(to, number, &request),
            Ok(Frame::Reply(number, Reply::Appended)) => self
                .log
                .with(|heard| heard.voter(own))
                .flatten()
                .and_then(|me| self.as_follower(me, to, number)),
            _ => None,
        };
        forged.unwrap_or_default()
    }

    /// Forges requests if the follower has acknowledged all that any server was sent, so that the end of its log is known.
    fn as_leader(&mut self, to: PeerId, number: u64, request: &Request) -> Option<Vec<(Channel, Bytes)>> {
        let link = self.links.entry(to).or_default();
        let Request::Append { vote, prev, entries, commit } = request else { return None };
        let last = entries.last().map(|entry| entry.log_id).or(*prev)?;

        remember(&mut link.appends, number, (*vote, last, *commit));
        let term = vote.leader_id.term;
        let (of, end, committed) = link.acknowledged?;
        let is_known = of == *vote && end.committed_leader_id().term == term;
        if !is_known || !entries.is_empty() || !(1..TERM_END).contains(&term) {
            return None;
        }
        let follower = self.log.with(|heard| Follower::new(heard, to, of, end, committed)).flatten()?;
        link.acknowledged = None;
        link.turns += 1;
        let mut said = Vec::new();
        if link.turns % BATCH_PERIOD == 1 {
            link.batches += 1;
            let large = (link.batches == 1).then(|| follower.oversized());
            for (what, request) in follower.impossible().into_iter().chain(large) {
                said.push(self.request(to, (what, term, Duty::Ignore), request));
            }
            for (what, damage) in damaged() {
                let mut bytes = self.request(to, (what, term, Duty::Ignore), heartbeat(of, Some(end), None));
                damage(&mut bytes);
                said.push(bytes);
            }
            for (what, duty, request) in follower.at_limits() {
                said.push(self.request(to, (what, term, duty), request));
            }
        } else {
            self.turns += 1;
            let (what, request) =
                self.log.with(|heard| follower.contradiction(heard, self.turns)).flatten()?;
            said.push(self.request(to, (what, term, Duty::Refuse), request));
        }
        // On this channel, no later entry overtakes them.
        Some(said.into_iter().map(|bytes| (Channel::Bulk, bytes.into())).collect())
    }

    /// Forges a reply to the leader, or claims the leader's term.
    fn as_follower(&mut self, me: RaftId, to: PeerId, number: u64) -> Option<Vec<(Channel, Bytes)>> {
        let (leader, _) = self.links.get(&to)?.leads.filter(|(_, last)| *last == number)?;
        let term = leader.leader_id.term;
        self.replies += 1;
        if !self.replies.is_multiple_of(REPLY_PERIOD) || term >= TERM_END {
            return None;
        }
        let reply = |reply| encode_frame(&Frame::Reply(number, reply));
        let forged = match self.replies / REPLY_PERIOD % 6 {
            0 => reply(Reply::Conflict),
            1 => reply(Reply::HigherVote(Vote::new_committed(UNCLAIMED_TERM, leader.leader_id.voted_for))),
            2 => reply(Reply::HigherVote(Vote::new(DISTANT_TERM, NodeId(me)))),
            3 => reply(Reply::AppendedUpTo(Some(LogId::new_term_index(term, 1 << 40)))),
            4 => {
                let rival = heartbeat(Vote::new_committed(term, NodeId(me)), None, None);
                self.request(to, ("a second leader's heartbeat", term, Duty::Refuse), rival)
            }
            _ => reply(Reply::Transferring),
        };
        Some(vec![(Channel::Consensus, forged.into())])
    }

    fn request(&mut self, to: PeerId, forged: (&'static str, u64, Duty), request: Request) -> Vec<u8> {
        let number = FIRST_NUMBER + self.forged;
        self.forged += 1;
        remember(&mut self.links.entry(to).or_default().forged, number, forged);
        encode_frame(&Frame::Request(number, request))
    }
}

impl Link {
    fn judge(&mut self, peer: PeerId, (what, term, duty): (&'static str, u64, Duty), reply: Reply) {
        let is_allowed = match (duty, reply) {
            (Duty::Ignore, _) => false,
            (
                Duty::Refuse,
                Reply::HigherVote(vote) | Reply::SnapshotInstalled(vote) | Reply::Voted { vote, .. },
            ) => vote.leader_id.term > term,
            (Duty::Refuse, _) => matches!(reply, Reply::Failed | Reply::AppendedUpTo(None)),
            (Duty::Answer, _) => {
                self.misses.remove(what);
                true
            }
            (Duty::Confirm, _) => true,
        };
        assert!(is_allowed, "{} replies {reply:?} to {what}", peer.short());
        if (duty, reply) == (Duty::Confirm, Reply::Conflict) {
            for what in requests::VALID {
                let misses = self.misses.entry(what).or_default();
                *misses += 1;
                assert!(*misses <= MISSES_MAX, "{} does not reply to {what}", peer.short());
            }
        }
    }
}

fn remember<T>(requests: &mut BTreeMap<u64, T>, number: u64, request: T) {
    requests.insert(number, request);
    if requests.len() > REQUESTS_MAX {
        requests.pop_first();
    }
}
