//! Validates Raft messages from peers before openraft sees them.
//!
//! openraft trusts its peers: it asserts invariants that an honest leader never breaks, and stops if one fails. A
//! member of the committee may be Byzantine, so every message that could break an invariant is refused here. Pure
//! functions check three things:
//!
//! - The sender is authorized (`check_sender`, `may_send`).
//! - The terms and indexes are plausible (`check_numbers`, `check_reply`).
//! - The request is consistent with the local log (`validate_append`, `validate_snapshot`). This result holds only
//!   while the log is unchanged, so `network` handles such requests one at a time.
//!
//! The list below names each assumption of openraft 0.10.2 that a peer could violate, and the check that
//! protects it. "Debug" marks a debug assertion; in each of these cases, a build without it would do something worse
//! than stop.
//!
//! - `FollowingHandler::install_full_snapshot` (assert): a snapshot's last term is at most that of its leader's vote.
//!   Checked by `check_numbers`.
//! - The same function (assert): a snapshot ends above the commit index. Checked by `validate_snapshot`.
//! - `MembershipState::append`, `install_membership_snapshot` (debug): a snapshot's membership is neither newer than
//!   its last entry nor older than the committed membership, and one entry has one membership. Checked by
//!   `check_numbers` and `validate_snapshot`.
//! - `LogIdList::purge` (debug): a snapshot that ends beyond the log does not end in an earlier term.
//!   `validate_snapshot` has the log truncated first.
//! - `LogStateReader::has_log_id` (debug): a log id at or below the commit index matches the committed entry. Checked
//!   by `validate_append`.
//! - `FollowingHandler::append_entries`, `do_append_entries`, `LogIdList::append` (debug): entries continue from the
//!   previous log id, with consecutive indexes and non-decreasing terms. Checked by `codec`.
//! - `Membership` (no assertion): each set of voters has a member. Checked by `codec`.
//! - `MembershipState::truncate` (debug): every membership in the log but the last is committed. Checked by
//!   `validate_append`.
//! - `RaftCore::apply_to_state_machine`, `sm::Worker::apply` (unwrap, assert): the leader's commit id is in the log.
//!   `validate_append` replaces it with an id that is.
//! - `RaftState::accept_log_io` (debug): a term has one leader, even across a restart of this node. Checked by
//!   `check_one_leader`.
//! - `IOProgress::submit` (debug): a leader never rewrites its log, and its snapshot ends above the entries accepted
//!   from it. `validate_append` and `validate_snapshot` compare with the last accepted entry.
//! - `Leader::new` (debug): no entry has a later term than its sender's vote. Checked by `codec` and `check_numbers`.
//! - `VoteHandler::become_leader`, `Engine::establish_leader` (debug): no reply carries a vote for this node that it
//!   never requested. Checked by `check_reply`.
//! - `Updater::update_conflicting` (debug): a follower keeps the entries that it has acknowledged. `network` tracks
//!   each follower's acknowledgements.
//! - `Inflight::ack` (debug): a reply matches its request. Checked by `network`.
//! - `Engine::do_elect`, `become_following` (debug): the target of a leadership transfer is a voter. Checked by
//!   `check_transfer`.
//! - `RaftTerm::next` and index arithmetic (overflow): counters stay far below their maximum. Checked by
//!   `check_numbers`.
//! - `RaftStateMachine::install_snapshot` (an error stops openraft): the state machine accepts the snapshot. `network`
//!   first calls [`Machine::examine`](super::Machine::examine), once all committed entries are applied.

use std::collections::BTreeSet;

use zipnet_core::types::id::{PeerId, RaftId};
use zipnet_link::committee::consensus::Refusal;

use super::codec::{Ballot, COUNTER_END, Reply, Request};
use super::types::{Entry, LogId, Membership, NodeId, Payload, SnapshotMeta, StoredMembership, Vote, term};

/// The highest term or index that a peer may send. Appending 2^48 entries would take a million years.
pub const COUNTER_MAX: u64 = 1 << 48;
/// How far a peer's term may exceed this node's: one election per second for twelve days.
pub const TERM_AHEAD_MAX: u64 = 1 << 20;

const _: () = assert!(COUNTER_MAX < COUNTER_END, "what a peer may name can be written");
const _: () = assert!(TERM_AHEAD_MAX < COUNTER_MAX, "no peer brings a node to the last term at once");

/// Adjusts which senders this node accepts, beyond the voters in its own log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcceptedSenders {
    /// Servers that this node's operator has configured it to trust.
    pub pointed: BTreeSet<RaftId>,
    /// Voters reported by a linked voter or by a linked server in `pointed`.
    pub named: BTreeSet<RaftId>,
    /// Identities that the committee has permanently barred. Their requests are always refused.
    pub retired: BTreeSet<PeerId>,
    /// Whether this node, until it has a vote or an entry, accepts only a log from its start or a snapshot. It is about
    /// to write the first entry itself, which is impossible once it has stored a vote.
    pub holds_vote: bool,
}

/// The role that a request implies for its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SenderRole {
    /// The sender of entries, snapshots and leadership transfers.
    Leader,
    /// The sender of vote and pre-vote requests.
    Candidate,
}

impl SenderRole {
    /// The role that the sender of `request` claims.
    pub const fn of(request: &Request) -> Self {
        match request {
            Request::Append { .. } | Request::Snapshot(..) | Request::Transfer { .. } => Self::Leader,
            Request::Vote(_) | Request::PreVote(_) => Self::Candidate,
        }
    }
}

/// What this node knows about the group when it authorizes a sender.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    /// This node.
    pub me: RaftId,
    /// The last membership in its log.
    pub effective: &'a Membership,
    /// The last committed membership. It differs from `effective` during a change.
    pub committed: &'a Membership,
    /// The senders that are accepted or barred regardless of these memberships.
    pub believed: &'a AcceptedSenders,
}

impl Known<'_> {
    /// Whether `id` is a voter in the effective or the committed membership.
    pub fn is_voter(&self, id: RaftId) -> bool {
        [self.effective, self.committed].iter().any(|members| members.voter_ids().any(|voter| voter.0 == id))
    }

    /// Whether this node accepts `id` as a leader.
    pub fn believes(&self, id: RaftId) -> bool {
        self.is_voter(id) || self.believed.pointed.contains(&id) || self.believed.named.contains(&id)
    }

    fn is_learner(&self, id: RaftId) -> bool {
        [self.effective, self.committed].iter().any(|members| members.get_node(&NodeId(id)).is_some())
    }
}

/// Checks that a peer is authorized to send requests in this role.
///
/// Learners may stand for election, because their promotion may have reached every log but this node's.
///
/// # Errors
/// If the sender has this node's id, is retired, or is not accepted in this role.
pub fn may_send(role: SenderRole, from: RaftId, known: Known<'_>) -> Result<(), Refusal> {
    if from.peer == known.me.peer && from.store == known.me.store {
        return Err(Refusal::Impersonation);
    }
    if known.believed.retired.contains(&from.peer) {
        return Err(Refusal::Retired);
    }
    let may = known.believes(from)
        || match role {
            SenderRole::Leader => false,
            SenderRole::Candidate => known.is_learner(from),
        };
    if may { Ok(()) } else { Err(Refusal::NotMember) }
}

/// Checks that the request's vote names its authenticated sender, and is committed exactly if the request is a
/// leader's. A leadership transfer must also be addressed to this node.
pub(super) fn check_sender(me: RaftId, from: RaftId, request: &Request) -> Result<(), Refusal> {
    let (vote, leads) = match request {
        Request::Append { vote, .. } | Request::Snapshot(vote, ..) => (vote, true),
        Request::Vote(ballot) | Request::PreVote(ballot) => (&ballot.vote, false),
        Request::Transfer { to, .. } if *to != me => return Err(Refusal::Misdirected),
        Request::Transfer { from, .. } => (from, true),
    };
    if vote.leader_id.voted_for.0 != from || vote.committed != leads || from == me {
        return Err(Refusal::Impersonation);
    }
    Ok(())
}

/// How a node with empty storage handles a request while [`AcceptedSenders::holds_vote`] is set. A request that brings
/// no log would only leave a vote behind, and prevent the node from founding the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FirstRequest {
    /// The request carries the start of the log or a snapshot, and therefore the membership.
    Accept,
    /// The request continues from an entry, so the leader has to go further back.
    Conflict,
    /// The request carries no log.
    Refuse,
}

impl FirstRequest {
    pub(super) fn of(request: &Request) -> Self {
        match request {
            Request::Append { prev: Some(_), .. } => Self::Conflict,
            Request::Append { prev: None, entries, .. } => {
                match entries.first().map(|entry| &entry.payload) {
                    Some(Payload::Membership(_)) => Self::Accept,
                    Some(Payload::Normal(_) | Payload::Blank) | None => Self::Refuse,
                }
            }
            Request::Snapshot(..) => Self::Accept,
            Request::Vote(_) | Request::PreVote(_) | Request::Transfer { .. } => Self::Refuse,
        }
    }
}

/// Checks that this node is a voter if it is asked to take over leadership.
pub(super) fn check_transfer(request: &Request, known: Known<'_>) -> Result<(), Refusal> {
    match request {
        Request::Transfer { .. } if !known.is_voter(known.me) => Err(Refusal::Misdirected),
        Request::Append { .. }
        | Request::Vote(_)
        | Request::PreVote(_)
        | Request::Snapshot(..)
        | Request::Transfer { .. } => Ok(()),
    }
}

/// Whether a ballot claims a transfer from the leader that this node follows, and so overrides that leader's lease. A
/// ballot does not name the leader, but a successor stands in the term after its leader's, and a term has one leader.
pub(super) fn is_transfer_from(followed: &Vote, ballot: &Ballot) -> bool {
    ballot.transfer
        && followed.committed
        && ballot.vote.leader_id.term.checked_sub(1) == Some(followed.leader_id.term)
}

/// The highest term that a peer may send, derived from this node's own term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    term_max: u64,
}

impl Bounds {
    /// The bounds for a node at `term`. A node that has seen no term passes `None`, and only [`COUNTER_MAX`] applies.
    #[must_use]
    pub fn at(term: Option<u64>) -> Self {
        Self {
            term_max: term.map_or(COUNTER_MAX, |term| term.saturating_add(TERM_AHEAD_MAX).min(COUNTER_MAX)),
        }
    }

    fn vote(self, vote: &Vote) -> Result<(), Refusal> {
        if vote.leader_id.term <= self.term_max { Ok(()) } else { Err(Refusal::Numbers) }
    }

    /// Checks that a log id has a bounded index, and no later term than its sender's vote.
    fn log_id(self, id: Option<&LogId>, vote: &Vote) -> Result<(), Refusal> {
        let possible = id.is_none_or(|id| id.index <= COUNTER_MAX && term(id) <= vote.leader_id.term);
        if possible { Ok(()) } else { Err(Refusal::Numbers) }
    }
}

/// Checks that the terms and indexes of a request are plausible, independently of the local log.
///
/// # Errors
/// [`Refusal::Numbers`] if they are not.
pub fn check_numbers(request: &Request, bounds: Bounds) -> Result<(), Refusal> {
    match request {
        Request::Append { vote, prev, entries, commit } => {
            bounds.vote(vote)?;
            bounds.log_id(prev.as_ref(), vote)?;
            bounds.log_id(commit.as_ref(), vote)?;
            entries.iter().try_for_each(|entry| bounds.log_id(Some(&entry.log_id), vote))
        }
        Request::Snapshot(vote, meta, _) => {
            bounds.vote(vote)?;
            bounds.log_id(meta.last_log_id.as_ref(), vote)?;
            let (Some(last), Some(at)) = (&meta.last_log_id, meta.last_membership.log_id()) else {
                return Err(Refusal::Numbers);
            };
            let has_voters = meta.last_membership.membership().voter_ids().next().is_some();
            let possible = at.index <= last.index && term(at) <= term(last) && has_voters;
            if possible { Ok(()) } else { Err(Refusal::Numbers) }
        }
        Request::Vote(ballot) | Request::PreVote(ballot) => {
            bounds.vote(&ballot.vote)?;
            bounds.log_id(ballot.last.as_ref(), &ballot.vote)
        }
        Request::Transfer { from, last, .. } => {
            bounds.vote(from)?;
            bounds.log_id(last.as_ref(), from)
        }
    }
}

/// Checks that a reply is plausible for a node whose last candidacy was in term `stood`.
///
/// A forged vote for this node in a later term would make openraft lead a term in which it was never a candidate.
///
/// # Errors
/// If the reply carries such a vote, or a term or index that is out of bounds.
pub(crate) fn check_reply(me: RaftId, stood: u64, reply: &Reply, bounds: Bounds) -> Result<(), Refusal> {
    let check = |vote: &Vote| {
        bounds.vote(vote)?;
        let mine = vote.leader_id.voted_for.0 == me;
        if mine && vote.leader_id.term > stood { Err(Refusal::Impersonation) } else { Ok(()) }
    };
    let check_id = |id: &Option<LogId>| {
        let possible = id.as_ref().is_none_or(|id| id.index <= COUNTER_MAX && term(id) <= bounds.term_max);
        if possible { Ok(()) } else { Err(Refusal::Numbers) }
    };
    match reply {
        Reply::HigherVote(vote) | Reply::SnapshotInstalled(vote) => check(vote),
        Reply::Voted { vote, last, .. } => check(vote).and_then(|()| check_id(last)),
        Reply::VoteChanged(expected, actual) => bounds.vote(expected).and_then(|()| bounds.vote(actual)),
        Reply::LogBehind(expected, actual) => check_id(expected).and_then(|()| check_id(actual)),
        Reply::AppendedUpTo(last) => check_id(last),
        Reply::Appended | Reply::Conflict | Reply::Transferring | Reply::Failed => Ok(()),
    }
}

/// Refuses a second leader in one term. `stored` is the vote on disk, so the check holds across restarts.
pub(super) fn check_one_leader(stored: Option<&Vote>, vote: &Vote) -> Result<(), Refusal> {
    let other = stored.is_some_and(|stored| {
        stored.committed
            && stored.leader_id.term == vote.leader_id.term
            && stored.leader_id.voted_for != vote.leader_id.voted_for
    });
    if other { Err(Refusal::Contradiction) } else { Ok(()) }
}

/// The parts of the local Raft state that a leader's request could contradict.
pub(super) struct LocalLog<'a> {
    /// The last entry that is known to be committed.
    pub(super) committed: Option<LogId>,
    /// The last entry of the log.
    pub(super) last: Option<LogId>,
    /// The last entry accepted from this leader in its current term.
    pub(super) accepted: Option<LogId>,
    /// Looks up the log id at an index; `None` if the entry is purged or absent.
    pub(super) entry: &'a dyn Fn(u64) -> Option<LogId>,
    /// The last committed membership.
    pub(super) committed_membership: &'a StoredMembership,
    /// The last membership in the log.
    pub(super) effective: &'a StoredMembership,
}

impl LocalLog<'_> {
    fn is_committed(&self, index: u64) -> bool {
        self.committed.is_some_and(|committed| index <= committed.index)
    }

    /// Checks a log id against the entries that are final: those that are committed, or that this leader has sent.
    fn check(&self, id: &LogId) -> Result<(), Refusal> {
        let is_final =
            self.is_committed(id.index) || self.accepted.is_some_and(|accepted| id.index <= accepted.index);
        let contradicts = is_final
            && match (self.entry)(id.index) {
                Some(known) => known != *id,
                // The entry is purged, so the only possible check is that terms do not decrease.
                None => self.committed.is_none_or(|committed| term(id) > term(&committed)),
            };
        if contradicts { Err(Refusal::Contradiction) } else { Ok(()) }
    }

    fn has(&self, id: &LogId) -> bool {
        self.is_committed(id.index) || (self.entry)(id.index) == Some(*id)
    }
}

/// Checks an `Append` request against the local log. Returns the commit id to pass to openraft, if any: an entry that
/// this node is certain to have once the request is processed.
pub(super) fn validate_append(
    local: &LocalLog<'_>,
    leader_term: u64,
    prev: Option<&LogId>,
    entries: &[Entry],
    commit: Option<&LogId>,
) -> Result<Option<LogId>, Refusal> {
    if let Some(prev) = prev {
        local.check(prev)?;
        if !local.has(prev) {
            // openraft will reply with a conflict and append nothing.
            return Ok(None);
        }
    }
    entries.iter().try_for_each(|entry| local.check(&entry.log_id))?;
    let mut commit = validate_commit(local, prev, entries, commit)?;

    // A membership entry may only follow a committed one. Otherwise, if another leader overwrote both, this node could
    // not revert to the membership before them.
    let committed = commit.max(local.committed);
    let since = entries.iter().position(|entry| !local.has(&entry.log_id)).unwrap_or(entries.len());
    let (_, added) = entries.split_at(since);
    let Some(first) = added.first() else { return Ok(commit) };
    let is_replaced = |id: Option<LogId>| id.is_some_and(|id| id.index >= first.log_id.index);
    let mut before = *local.effective.log_id();
    if is_replaced(before) {
        before = *local.committed_membership.log_id();
        if is_replaced(before) {
            return Err(Refusal::Contradiction);
        }
    }
    for entry in added {
        if matches!(entry.payload, Payload::Membership(_)) {
            if before > committed.max(commit) {
                // The leader that appended this entry knows that the previous membership is committed, and must say so.
                // A later leader may have restarted and lost that knowledge, and cannot commit an entry of its own
                // until a majority has both memberships.
                if term(&entry.log_id) >= leader_term {
                    return Err(Refusal::Contradiction);
                }
                commit = before;
            }
            before = Some(entry.log_id);
        }
    }
    Ok(commit)
}

fn validate_commit(
    local: &LocalLog<'_>,
    prev: Option<&LogId>,
    entries: &[Entry],
    commit: Option<&LogId>,
) -> Result<Option<LogId>, Refusal> {
    let sent = entries.last().map(|entry| &entry.log_id).or(prev);
    let upto = [sent.copied(), local.accepted].into_iter().flatten().max_by_key(|id| id.index);
    let (Some(commit), Some(upto)) = (commit, upto) else { return Ok(None) };
    if commit.index > upto.index {
        return if term(commit) < term(&upto) { Err(Refusal::Contradiction) } else { Ok(Some(upto)) };
    }
    if local.is_committed(commit.index) {
        return Ok(None);
    }
    let at = entries.iter().map(|entry| entry.log_id).find(|id| id.index == commit.index);
    if at.or_else(|| (local.entry)(commit.index)) == Some(*commit) {
        Ok(Some(*commit))
    } else {
        Err(Refusal::Contradiction)
    }
}

/// What to do with a valid snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Installation {
    /// Skip it: this node has its last entry, and therefore everything that it covers.
    Known,
    /// Install it.
    Replace,
    /// Truncate the uncommitted entries, then install it. The local log is shorter, but ends in a later term.
    TruncateAndReplace,
}

/// Checks a snapshot against the local log, and decides how to install it.
pub(super) fn validate_snapshot(
    local: &LocalLog<'_>,
    vote: &Vote,
    meta: &SnapshotMeta,
) -> Result<Installation, Refusal> {
    let (Some(last), Some(at)) = (&meta.last_log_id, meta.last_membership.log_id()) else {
        return Err(Refusal::Numbers);
    };
    local.check(last)?;
    if local.has(last) {
        return Ok(Installation::Known);
    }
    if local.committed.is_some_and(|committed| term(last) < term(&committed)) {
        return Err(Refusal::Contradiction);
    }
    // The entries that this leader has sent precede the snapshot in its own log.
    if local.accepted.is_some_and(|accepted| term(last) < term(&accepted)) {
        return Err(Refusal::Contradiction);
    }
    local.check(at)?;
    for known in [local.committed_membership, local.effective] {
        if known.log_id().as_ref() == Some(at) && known.membership() != meta.last_membership.membership() {
            return Err(Refusal::Contradiction);
        }
    }
    if local.committed_membership.log_id().as_ref() > Some(at) {
        return Err(Refusal::Contradiction);
    }
    if !local.last.is_some_and(|own| own.index < last.index && own > *last) {
        return Ok(Installation::Replace);
    }
    // The truncation is triggered by a conflicting log id in the leader's term, so the entry at that index must be of
    // another term.
    let next = local.committed.map_or(0, |committed| committed.index.saturating_add(1));
    let own = (local.entry)(next).is_some_and(|id| term(&id) == vote.leader_id.term);
    if own { Err(Refusal::Contradiction) } else { Ok(Installation::TruncateAndReplace) }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use openraft::entry::RaftEntry;

    use super::*;
    use crate::sample::{peer, raft};

    fn id(number: u8) -> RaftId {
        raft(number, 1)
    }

    fn members(configs: &[&[u8]], learners: &[u8]) -> Membership {
        let nodes =
            |numbers: &[u8]| numbers.iter().map(|number| NodeId(id(*number))).collect::<BTreeSet<_>>();
        Membership::new_with_defaults(configs.iter().map(|config| nodes(config)).collect(), nodes(learners))
    }

    #[test]
    fn each_request_is_accepted_only_from_permitted_senders() {
        // 1 is this node, and 2 and 3 are voters. A change in progress replaces 3 with 4. 5 and 6 are learners.
        let (committed, effective) = (members(&[&[1, 2, 3]], &[5]), members(&[&[1, 2, 3], &[1, 2, 4]], &[6]));
        let believed = AcceptedSenders {
            pointed: [id(7), id(9)].into(),
            named: [id(8), id(10)].into(),
            retired: [peer(9), peer(10), peer(11)].into(),
            holds_vote: false,
        };
        let known = Known { me: id(1), effective: &effective, committed: &committed, believed: &believed };
        let old_disk = raft(2, 2);
        let table = [
            (id(1), Err(Refusal::Impersonation), Err(Refusal::Impersonation)),
            (id(2), Ok(()), Ok(())),
            (id(3), Ok(()), Ok(())),
            (id(4), Ok(()), Ok(())),
            (id(5), Err(Refusal::NotMember), Ok(())),
            (id(6), Err(Refusal::NotMember), Ok(())),
            (id(7), Ok(()), Ok(())),
            (id(8), Ok(()), Ok(())),
            (id(9), Err(Refusal::Retired), Err(Refusal::Retired)),
            (id(10), Err(Refusal::Retired), Err(Refusal::Retired)),
            (id(11), Err(Refusal::Retired), Err(Refusal::Retired)),
            (id(12), Err(Refusal::NotMember), Err(Refusal::NotMember)),
            (old_disk, Err(Refusal::NotMember), Err(Refusal::NotMember)),
            (raft(1, 2), Err(Refusal::NotMember), Err(Refusal::NotMember)),
        ];
        for (from, leads, stands) in table {
            assert_eq!(may_send(SenderRole::Leader, from, known), leads, "{from}");
            assert_eq!(may_send(SenderRole::Candidate, from, known), stands, "{from}");
        }
        let none = Membership::default();
        let nobody = AcceptedSenders::default();
        let fresh = Known { me: id(1), effective: &none, committed: &none, believed: &nobody };
        assert_eq!(may_send(SenderRole::Leader, id(2), fresh), Err(Refusal::NotMember));
        assert_eq!(may_send(SenderRole::Candidate, id(2), fresh), Err(Refusal::NotMember));
        let transfer =
            Request::Transfer { from: Vote::new_committed(1, NodeId(id(2))), to: id(1), last: None };
        assert_eq!(check_transfer(&transfer, known), Ok(()));
        assert_eq!(check_transfer(&transfer, fresh), Err(Refusal::Misdirected));
    }

    #[test]
    fn no_request_comes_from_this_node() {
        let vote = Vote::new_committed(1, NodeId(id(2)));
        let request = Request::Append { vote, prev: None, entries: vec![], commit: None };
        assert_eq!(check_sender(id(1), id(2), &request), Ok(()));
        assert_eq!(check_sender(id(2), id(2), &request), Err(Refusal::Impersonation));
    }

    #[test]
    fn every_request_has_an_office() {
        let vote = Vote::new_committed(1, NodeId(id(2)));
        let ballot = Ballot { vote, last: None, transfer: false };
        let meta = SnapshotMeta::default();
        for request in [
            Request::Append { vote, prev: None, entries: vec![], commit: None },
            Request::Snapshot(vote, meta, Bytes::new()),
            Request::Transfer { from: vote, to: id(1), last: None },
        ] {
            assert_eq!(SenderRole::of(&request), SenderRole::Leader, "{request:?}");
        }
        for request in [Request::Vote(ballot), Request::PreVote(ballot)] {
            assert_eq!(SenderRole::of(&request), SenderRole::Candidate, "{request:?}");
        }
    }

    #[test]
    fn terms_are_bounded_by_what_this_node_knows() {
        let stands = |term| {
            Request::Vote(Ballot { vote: Vote::new(term, NodeId(id(2))), last: None, transfer: false })
        };
        let table = [
            (Some(5), 5 + TERM_AHEAD_MAX, Ok(())),
            (Some(5), 6 + (1 << 20), Err(Refusal::Numbers)),
            (Some(0), TERM_AHEAD_MAX, Ok(())),
            (Some(COUNTER_MAX), COUNTER_MAX, Ok(())),
            (Some(COUNTER_MAX), COUNTER_MAX + 1, Err(Refusal::Numbers)),
            (None, COUNTER_MAX, Ok(())),
            (None, (1 << 48) + 1, Err(Refusal::Numbers)),
        ];
        for (own, term, expected) in table {
            assert_eq!(check_numbers(&stands(term), Bounds::at(own)), expected, "{own:?} {term}");
        }
    }

    #[test]
    fn replies_do_not_speak_for_this_node() {
        let (me, bounds) = (id(1), Bounds::at(Some(5)));
        let own = |term| Vote::new(term, NodeId(me));
        let other = |term| Vote::new_committed(term, NodeId(id(2)));
        let voted = |vote| Reply::Voted { vote, granted: true, last: None };
        let table = [
            (voted(own(5)), Ok(())),
            (voted(own(4)), Ok(())),
            (voted(own(6)), Err(Refusal::Impersonation)),
            (Reply::HigherVote(own(6)), Err(Refusal::Impersonation)),
            (Reply::HigherVote(other(6)), Ok(())),
            (Reply::HigherVote(other(6 + TERM_AHEAD_MAX)), Err(Refusal::Numbers)),
            (Reply::SnapshotInstalled(own(6)), Err(Refusal::Impersonation)),
            (Reply::SnapshotInstalled(other(COUNTER_MAX)), Err(Refusal::Numbers)),
            (Reply::VoteChanged(own(5), other(COUNTER_MAX)), Err(Refusal::Numbers)),
            (Reply::AppendedUpTo(Some(place(5, COUNTER_MAX + 1))), Err(Refusal::Numbers)),
            (Reply::LogBehind(None, Some(place(COUNTER_MAX, 1))), Err(Refusal::Numbers)),
            (
                Reply::Voted { vote: other(5), granted: false, last: Some(place(COUNTER_MAX, 1)) },
                Err(Refusal::Numbers),
            ),
            (Reply::Conflict, Ok(())),
        ];
        for (reply, expected) in table {
            assert_eq!(check_reply(me, 5, &reply, bounds), expected, "{reply:?}");
        }
    }

    /// Runs `of` on a log with entries 10 to 19 in term 3 and 20 to 29 in term 4. The commit index is 24, and entries
    /// 22 and 27 are memberships.
    fn with_log<T>(accepted: Option<LogId>, of: impl Fn(&LocalLog<'_>) -> T) -> T {
        let entry = |index| match index {
            10..=19 => Some(place(3, index)),
            20..=29 => Some(place(4, index)),
            _ => None,
        };
        let committed_membership = StoredMembership::new(Some(place(4, 22)), members(&[&[1, 2]], &[]));
        let effective = StoredMembership::new(Some(place(4, 27)), members(&[&[1, 2, 3]], &[]));
        of(&LocalLog {
            committed: Some(place(4, 24)),
            last: Some(place(4, 29)),
            accepted,
            entry: &entry,
            committed_membership: &committed_membership,
            effective: &effective,
        })
    }

    fn place(term: u64, index: u64) -> LogId {
        LogId::new_term_index(term, index)
    }

    fn blank(term: u64, index: u64) -> Entry {
        Entry::new(place(term, index), Payload::Blank)
    }

    fn votes(term: u64, index: u64) -> Entry {
        Entry::new(place(term, index), Payload::Membership(members(&[&[1, 2]], &[])))
    }

    #[test]
    fn entries_do_not_contradict_what_is_firm() {
        let no = Err(Refusal::Contradiction);
        // The previous log id, the entries, the leader's commit id, and the commit id that is passed to openraft.
        type Row = (Option<LogId>, Vec<Entry>, Option<LogId>, Result<Option<LogId>, Refusal>);
        let table: [Row; 22] = [
            (Some(place(4, 29)), vec![blank(5, 30)], Some(place(5, 30)), Ok(Some(place(5, 30)))),
            // A commit id beyond the request's last entry is clamped to that entry.
            (Some(place(4, 29)), vec![blank(5, 30)], Some(place(5, 99)), Ok(Some(place(5, 30)))),
            (Some(place(4, 29)), vec![blank(5, 30)], Some(place(4, 99)), no),
            (Some(place(4, 29)), vec![], Some(place(4, 29)), Ok(Some(place(4, 29)))),
            (Some(place(4, 29)), vec![], Some(place(3, 29)), no),
            (Some(place(4, 28)), vec![], Some(place(4, 29)), Ok(Some(place(4, 28)))),
            (Some(place(4, 28)), vec![], Some(place(4, 26)), Ok(Some(place(4, 26)))),
            (Some(place(4, 28)), vec![], Some(place(3, 26)), no),
            (Some(place(4, 28)), vec![], Some(place(4, 24)), Ok(None)),
            (None, vec![], Some(place(4, 99)), Ok(None)),
            // Committed entries cannot be contradicted.
            (Some(place(4, 24)), vec![], None, Ok(None)),
            (Some(place(3, 24)), vec![], None, no),
            (Some(place(5, 24)), vec![], None, no),
            (Some(place(4, 22)), vec![blank(4, 23), blank(5, 24)], None, no),
            // Purged entries can only be checked by their term.
            (Some(place(2, 5)), vec![], None, Ok(None)),
            (Some(place(5, 5)), vec![], None, no),
            // A mismatch above the commit index is an ordinary conflict, and the commit id is ignored.
            (Some(place(5, 27)), vec![blank(5, 28)], Some(place(5, 28)), Ok(None)),
            (Some(place(4, 26)), vec![blank(5, 27)], Some(place(5, 27)), Ok(Some(place(5, 27)))),
            // Memberships.
            (Some(place(4, 29)), vec![votes(5, 30)], Some(place(4, 29)), Ok(Some(place(4, 29)))),
            (Some(place(4, 29)), vec![votes(5, 30)], Some(place(4, 26)), no),
            (Some(place(4, 26)), vec![votes(5, 27)], None, Ok(None)),
            (Some(place(4, 26)), vec![votes(5, 27), votes(5, 28)], Some(place(4, 26)), no),
        ];
        for (prev, entries, commit, expected) in table {
            let found =
                with_log(None, |local| validate_append(local, 5, prev.as_ref(), &entries, commit.as_ref()));
            assert_eq!(found, expected, "{prev:?} {entries:?} {commit:?}");
        }
    }

    #[test]
    fn a_later_leader_need_not_know_that_the_membership_before_the_last_is_committed() {
        let end = Some(place(4, 29));
        // The request carries two memberships, or one that follows this node's uncommitted one.
        let table = [
            (Some(place(4, 26)), vec![votes(5, 27), votes(5, 28), blank(6, 29)], Some(place(5, 27))),
            (end, vec![votes(5, 30), blank(6, 31)], Some(place(4, 27))),
            // The leader sends a commit id.
            (end, vec![votes(5, 30), blank(6, 31)], Some(place(5, 30))),
        ];
        for (place, (prev, entries, expected)) in table.into_iter().enumerate() {
            let commit = expected.filter(|_| place == 2);
            let found =
                with_log(None, |local| validate_append(local, 6, prev.as_ref(), &entries, commit.as_ref()));
            assert_eq!(found, Ok(expected), "{prev:?} {entries:?}");
        }
        // A leader must know this for a membership of its own term.
        let entries = [votes(6, 30)];
        let found = with_log(None, |local| validate_append(local, 6, end.as_ref(), &entries, None));
        assert_eq!(found, Err(Refusal::Contradiction));
    }

    #[test]
    fn the_committed_membership_is_not_replaced_even_if_the_commit_index_lags() {
        let found = with_log(None, |local| {
            let lagging = LocalLog { committed: Some(place(4, 20)), ..*local };
            validate_append(&lagging, 5, Some(&place(4, 21)), &[blank(5, 22)], None)
        });
        assert_eq!(found, Err(Refusal::Contradiction));
    }

    #[test]
    fn a_leader_does_not_contradict_itself() {
        let accepted = Some(place(4, 28));
        let table = [
            (Some(place(4, 26)), vec![blank(5, 27)], Err(Refusal::Contradiction)),
            (Some(place(5, 27)), vec![], Err(Refusal::Contradiction)),
            (Some(place(4, 28)), vec![blank(5, 29)], Ok(Some(place(4, 27)))),
            (None, vec![], Ok(Some(place(4, 27)))),
        ];
        for (prev, entries, expected) in table {
            let commit = place(4, 27);
            let found =
                with_log(accepted, |local| validate_append(local, 5, prev.as_ref(), &entries, Some(&commit)));
            assert_eq!(found, expected, "{prev:?} {entries:?}");
        }
        // Entries accepted earlier from this leader raise the limit on its commit id.
        let commit = place(4, 99);
        let found =
            with_log(accepted, |local| validate_append(local, 5, Some(&place(4, 25)), &[], Some(&commit)));
        assert_eq!(found, Ok(accepted));
    }

    #[test]
    fn snapshots_do_not_contradict_firm_entries() {
        let (two, three) = (members(&[&[1, 2]], &[]), members(&[&[1, 2, 3]], &[]));
        let no = Err(Refusal::Contradiction);
        let table = [
            (place(4, 40), place(4, 27), &three, Ok(Installation::Replace)),
            (place(4, 40), place(4, 22), &two, Ok(Installation::Replace)),
            (place(5, 40), place(5, 33), &two, Ok(Installation::Replace)),
            (place(4, 26), place(4, 22), &two, Ok(Installation::Known)),
            (place(5, 26), place(4, 22), &two, Ok(Installation::Replace)),
            (place(5, 29), place(4, 22), &two, Ok(Installation::Replace)),
            (place(4, 24), place(4, 22), &two, Ok(Installation::Known)),
            (place(3, 12), place(3, 12), &two, Ok(Installation::Known)),
            (place(5, 24), place(4, 22), &two, no),
            (place(3, 40), place(3, 22), &two, no),
            // The snapshot's membership differs from the entry that it cites, or precedes the committed one.
            (place(4, 40), place(4, 27), &two, no),
            (place(4, 40), place(4, 22), &three, no),
            (place(4, 40), place(3, 21), &two, no),
            (place(4, 40), place(4, 21), &two, no),
        ];
        let vote = Vote::new_committed(6, NodeId(id(2)));
        for (last, at, membership, expected) in table {
            let meta = SnapshotMeta {
                last_log_id: Some(last),
                last_membership: StoredMembership::new(Some(at), membership.clone()),
            };
            let found = with_log(None, |local| validate_snapshot(local, &vote, &meta));
            assert_eq!(found, expected, "{meta:?}");
        }
    }

    #[test]
    fn a_snapshot_does_not_contradict_its_leaders_entries() {
        let vote = Vote::new_committed(6, NodeId(id(2)));
        let meta = |last| SnapshotMeta {
            last_log_id: Some(last),
            last_membership: StoredMembership::new(Some(place(4, 22)), members(&[&[1, 2]], &[])),
        };
        let found = |accepted, last| with_log(accepted, |local| validate_snapshot(local, &vote, &meta(last)));
        let accepted = Some(place(5, 30));
        assert_eq!(found(accepted, place(4, 40)), Err(Refusal::Contradiction));
        assert_eq!(found(accepted, place(5, 40)), Ok(Installation::Replace));
        assert_eq!(found(Some(place(4, 28)), place(5, 28)), Err(Refusal::Contradiction));
    }

    #[test]
    fn a_snapshot_truncates_no_entry_of_its_leaders_term() {
        // The uncommitted entries are of term 6, and the snapshot ends after them in term 5.
        let entry = |index: u64| (index <= 29).then(|| place(if index <= 24 { 4 } else { 6 }, index));
        let meta = SnapshotMeta {
            last_log_id: Some(place(5, 40)),
            last_membership: StoredMembership::new(Some(place(4, 22)), members(&[&[1, 2]], &[])),
        };
        for (term, expected) in [(6, Err(Refusal::Contradiction)), (7, Ok(Installation::TruncateAndReplace))]
        {
            let vote = Vote::new_committed(term, NodeId(id(2)));
            let found = with_log(None, |local| {
                let later = LocalLog { last: Some(place(6, 29)), entry: &entry, ..*local };
                validate_snapshot(&later, &vote, &meta)
            });
            assert_eq!(found, expected, "term {term}");
        }
    }

    #[test]
    fn a_term_has_one_leader_also_after_a_restart() {
        let vote = |term, number| Vote::new_committed(term, NodeId(id(number)));
        assert_eq!(check_one_leader(None, &vote(5, 2)), Ok(()));
        assert_eq!(check_one_leader(Some(&vote(5, 2)), &vote(5, 2)), Ok(()));
        assert_eq!(check_one_leader(Some(&vote(5, 1)), &vote(5, 2)), Err(Refusal::Contradiction));
        assert_eq!(check_one_leader(Some(&vote(5, 1)), &vote(6, 2)), Ok(()));
        assert_eq!(check_one_leader(Some(&Vote::new(5, NodeId(id(1)))), &vote(5, 2)), Ok(()));
    }

    #[test]
    fn refusals_have_distinct_names_and_are_documented() {
        let page = include_str!("../../../../docs/reference/log-events.md");
        let names: BTreeSet<_> = Refusal::ALL.iter().map(|refusal| refusal.name()).collect();
        assert_eq!(names.len(), Refusal::ALL.len());
        for name in names {
            assert!(page.contains(&format!("`{name}`")), "{name}");
        }
    }

    #[test]
    fn a_transfer_overrides_only_its_own_leaders_lease() {
        let followed = Vote::new_committed(5, NodeId(id(1)));
        let ballot = |term, transfer| Ballot { vote: Vote::new(term, NodeId(id(2))), last: None, transfer };
        assert!(is_transfer_from(&followed, &ballot(6, true)));
        for other in [ballot(6, false), ballot(0, true), ballot(5, true), ballot(7, true)] {
            assert!(!is_transfer_from(&followed, &other), "{other:?}");
        }
    }
}
