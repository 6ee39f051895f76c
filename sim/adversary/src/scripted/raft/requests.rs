//! The requests that a leader forges for a follower whose log it knows.

use std::collections::BTreeSet;

use bytes::Bytes;
use openraft::entry::RaftEntry;
use zipnet_core::types::id::{PeerId, RaftId};
use zipnet_link::committee::consensus::MEMBERS_MAX;
use zipnet_node::consensus::codec::{Ballot, ENTRIES_MAX, Request};
use zipnet_node::consensus::types::{
    Entry, LogId, Membership, NodeId, Payload, SnapshotMeta, StoredMembership, Vote,
};
use zipnet_node::consensus::validation::{COUNTER_MAX, TERM_AHEAD_MAX};

use super::Duty;
use crate::overheard::Heard;

/// How far beyond the end of the log an absent entry is.
const AHEAD: u64 = 100_000;
/// How many blank entries precede a flawed one. The follower may take genuine entries first that arrive at the same time.
const PADDING: u64 = 500;

/// The requests that are just within the limits.
pub(super) const VALID: [&str; 2] = ["a pre-vote with the highest term and index", "the most entries"];

/// A request and its description.
type Named = (&'static str, Request);
type Damage = fn(&mut Vec<u8>);

/// A follower whose log ends with an entry of its leader's term.
pub(super) struct Follower {
    id: RaftId,
    leader: Vote,
    term: u64,
    end: LogId,
    /// The last membership that the leader has committed, and its entry.
    members: Membership,
    members_at: LogId,
    /// Whether the follower knows that this entry is committed.
    knows_members: bool,
}

impl Follower {
    /// `None` if an entry after `end` may have reached it.
    pub(super) fn new(
        heard: &Heard,
        peer: PeerId,
        leader: Vote,
        end: LogId,
        commit: Option<LogId>,
    ) -> Option<Self> {
        let members_at = heard.membership.log_id().filter(|_| heard.last_index() <= Some(end.index))?;
        Some(Self {
            id: heard.voter(peer)?,
            leader,
            term: leader.leader_id.term,
            end,
            members: heard.membership.membership().clone(),
            members_at,
            knows_members: members_at <= end && Some(members_at) <= commit && heard.leader == Some(leader),
        })
    }

    /// Requests that are wrong whatever the receiver's log is.
    pub(super) fn impossible(&self) -> Vec<Named> {
        let Self { leader, term, end, .. } = *self;
        let me = leader.leader_id.voted_for;
        let (far, next, beyond) = (end.index + AHEAD, end.index + AHEAD + 1, COUNTER_MAX + 1);
        let (candidate, endless) = (Vote::new(term, me), Vote::new_committed(beyond, me));
        let later = Some(id(term + 1, end.index));
        let ballot = |vote, last| Ballot { vote, last, transfer: false };
        let transfer = |from, to, last| Request::Transfer { from, to, last };
        let known = |vote, last, at| snapshot(vote, last, at, self.members.clone(), Bytes::new());
        let blanks =
            |ids: &[(u64, u64)]| self.after_gap(ids.iter().map(|(term, index)| blank(*term, *index)));
        let members = |members| self.after_gap([Entry::new(id(term, next), Payload::Membership(members))]);
        let append = |prev, entry| Request::Append { vote: leader, prev, entries: vec![entry], commit: None };
        vec![
            (
                "a heartbeat in another's name",
                heartbeat(Vote::new_committed(term, NodeId(self.id)), None, None),
            ),
            ("a heartbeat of a candidate", heartbeat(candidate, None, None)),
            ("a heartbeat with too high a term", heartbeat(endless, None, None)),
            ("a heartbeat after too high an index", heartbeat(leader, Some(id(term, beyond)), None)),
            ("a heartbeat after a later term", heartbeat(leader, Some(id(term + 1, far)), None)),
            ("a commit id of a later term", heartbeat(leader, Some(end), Some(id(term + 1, far)))),
            ("an entry with too high an index", append(Some(id(term, COUNTER_MAX)), blank(term, beyond))),
            ("a log that does not start at zero", append(None, blank(term, far))),
            ("a gap before the entries", blanks(&[(term, next + 1)])),
            ("the same entry twice", blanks(&[(term, next), (term, next)])),
            ("entries with a falling term", blanks(&[(term, next), (term - 1, next + 1)])),
            ("an entry of a later term", blanks(&[(term + 1, next)])),
            ("too many entries", self.blanks(ENTRIES_MAX + 1)),
            ("a membership without voters", members(Membership::default())),
            ("three sets of voters", members(Membership::new_with_defaults(vec![[me].into(); 3], []))),
            ("a vote request of a leader", Request::Vote(ballot(leader, Some(end)))),
            ("a vote request with too high a term", Request::Vote(ballot(Vote::new(beyond, me), Some(end)))),
            ("a pre-vote with an entry of a later term", Request::PreVote(ballot(candidate, later))),
            ("a transfer to another server", transfer(leader, me.0, Some(end))),
            ("a transfer with too high a term", transfer(endless, self.id, Some(end))),
            ("a transfer with an entry of a later term", transfer(leader, self.id, later)),
            ("a snapshot with too high a term", known(endless, end, end)),
            ("a snapshot that ends in a later term", known(Vote::new_committed(term - 1, me), end, end)),
            ("a snapshot that ends before its membership", known(leader, end, id(term - 1, far))),
            ("a snapshot with a membership of a later term", known(leader, end, id(term + 1, 0))),
            ("a snapshot without voters", snapshot(leader, end, end, Membership::default(), Bytes::new())),
        ]
    }

    pub(super) fn oversized(&self) -> Named {
        let voters = vec![BTreeSet::from([NodeId(self.id)])];
        let members = Membership::new_with_defaults(voters, (0..).map(NodeId::from).take(MEMBERS_MAX));
        let entry = Entry::new(id(self.term, self.end.index + AHEAD + 1), Payload::Membership(members));
        ("too many members", self.after_gap([entry]))
    }

    /// Requests at both sides of the limits. None of them changes the follower's state.
    pub(super) fn at_limits(&self) -> [(&'static str, Duty, Request); 4] {
        let pre_vote = |term| {
            let vote = Vote::new(term, self.leader.leader_id.voted_for);
            Request::PreVote(Ballot { vote, last: Some(id(term, COUNTER_MAX)), transfer: false })
        };
        [
            ("a pre-vote that is too far ahead", Duty::Refuse, pre_vote(self.term + TERM_AHEAD_MAX + 1)),
            (VALID[0], Duty::Answer, pre_vote(self.term + TERM_AHEAD_MAX)),
            (VALID[1], Duty::Answer, self.blanks(ENTRIES_MAX)),
            ("an entry after a gap", Duty::Confirm, self.blanks(1)),
        ]
    }

    /// One of the requests that contradict the follower's log.
    pub(super) fn contradiction(&self, heard: &Heard, turn: usize) -> Option<Named> {
        let Self { leader, term, end, members_at, .. } = *self;
        let (next, far) = (end.index + 1 + PADDING, end.index + AHEAD);
        let (rewritten, earlier, ahead) = (id(term - 1, end.index), id(term - 1, far), id(term, far));
        let append = |flawed: Vec<Entry>, commit| {
            let entries = (end.index + 1..next).map(|index| blank(term, index)).chain(flawed).collect();
            Request::Append { vote: leader, prev: Some(end), entries, commit }
        };
        let change = |index| Entry::new(id(term, index), Payload::Membership(self.members.clone()));
        let state = |last, at, members| Some(snapshot(leader, last, at, members, heard.made_up(0)?));
        let members = self.members.clone();
        Some(match turn % 11 {
            0 => ("a heartbeat after a rewritten entry", heartbeat(leader, Some(rewritten), None)),
            1 => ("a commit id of an earlier term", append(vec![blank(term, next)], Some(earlier))),
            2 => ("a commit id that is no entry", append(vec![blank(term, next)], Some(id(term - 1, next)))),
            3 => ("two uncommitted memberships", append(vec![change(next), change(next + 1)], Some(end))),
            4 => ("a snapshot up to a rewritten entry", state(rewritten, members_at, members)?),
            5 => ("a snapshot that ends in an earlier term", state(earlier, members_at, members)?),
            6 => ("a snapshot with a membership in a rewritten entry", state(ahead, rewritten, members)?),
            7 => ("a snapshot without a state", snapshot(leader, ahead, members_at, members, Bytes::new())),
            8 if self.knows_members => {
                let other = Membership::new_with_defaults(vec![[NodeId::from(0)].into()], []);
                ("a snapshot with other members in a known entry", state(ahead, members_at, other)?)
            }
            9 if self.knows_members => {
                let before = id(members_at.committed_leader_id().term, members_at.index.checked_sub(1)?);
                ("a snapshot with an outdated membership", state(ahead, before, members)?)
            }
            _ => {
                let entries = vec![blank(term - 1, end.index + 1)];
                let request = Request::Append { vote: leader, prev: Some(rewritten), entries, commit: None };
                ("an entry after a rewritten one", request)
            }
        })
    }

    /// Entries that continue from one that the follower lacks. If they are valid, it replies with a conflict.
    fn after_gap(&self, entries: impl IntoIterator<Item = Entry>) -> Request {
        let prev = Some(id(self.term, self.end.index + AHEAD));
        Request::Append { vote: self.leader, prev, entries: entries.into_iter().collect(), commit: None }
    }

    fn blanks(&self, count: usize) -> Request {
        self.after_gap((self.end.index + AHEAD + 1..).take(count).map(|index| blank(self.term, index)))
    }
}

/// Changes that make the encoding of a forged request invalid.
pub(super) fn damaged() -> [(&'static str, Damage); 3] {
    /// The variant of the request follows the version, the variant of the frame, and a number of ten bytes.
    const VARIANT: usize = 12;
    [
        ("an unknown version", |bytes| bytes[0] ^= 0x40),
        ("a trailing byte", |bytes| bytes.push(0)),
        ("a padded integer", |bytes| bytes.insert(VARIANT, 0x80)),
    ]
}

pub(super) const fn heartbeat(vote: Vote, prev: Option<LogId>, commit: Option<LogId>) -> Request {
    Request::Append { vote, prev, entries: Vec::new(), commit }
}

fn snapshot(vote: Vote, last: LogId, members_at: LogId, members: Membership, state: Bytes) -> Request {
    let last_membership = StoredMembership::new(Some(members_at), members);
    Request::Snapshot(vote, SnapshotMeta { last_log_id: Some(last), last_membership }, state)
}

fn blank(term: u64, index: u64) -> Entry {
    Entry::new(id(term, index), Payload::Blank)
}

fn id(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}
