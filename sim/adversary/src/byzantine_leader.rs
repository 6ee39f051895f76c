//! A Byzantine server's attacks on the replicated log.
//!
//! The server uses the normal consensus protocol but sends requests that no honest server sends: it acts as leader without
//! an election, equivocates between followers, and installs forged snapshots. It has access to all consensus traffic
//! between servers.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;
use litemap::LiteMap;
use openraft::entry::RaftEntry;
use zipnet_core::crypto::key::{Identity, Signature};
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::id::{PeerId, RaftId};
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{AnnouncedState, Announcement, Command, Disclaimer, Header, Message};
use zipnet_link::connection::frame;
use zipnet_link::connection::transport::Channel;
use zipnet_node::consensus::codec::{Ballot, Frame, Reply, Request, decode_frame, encode_frame};
use zipnet_node::consensus::types::{
    Command as Bytecode, Entry, LogId, NodeId, Payload, SnapshotMeta, StoredMembership, Vote,
};

use super::overheard::{Heard, Opened, Overheard};
use super::parts::protocol;

/// The minimum interval between an unelected leader's requests to the same peer.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a follower stays isolated from the real log if it does not install the forged snapshot.
const PATIENCE: Duration = Duration::from_secs(2);
/// How long it stays isolated if it does, which gives it time to become leader.
const SUCCESSION: Duration = Duration::from_secs(10);
/// The pause between releasing a follower and the next forged snapshot.
const RESPITE: Duration = Duration::from_secs(15);
/// How many entries ahead of the log a forged snapshot claims to be.
const AHEAD: u64 = 1_000;
/// The first request number of forged requests.
const REQUESTS: u64 = 1 << 63;

/// The attack state of one server. Reset when its process restarts.
#[derive(Debug, Default)]
pub(super) struct ByzantineLeader {
    /// Its Raft id, with the store id from its hello.
    me: Option<RaftId>,
    requests: u64,
    /// When it last sent each peer a request as an unelected leader.
    spoken: LiteMap<PeerId, Time>,
    captive: Option<Captive>,
    /// When the last isolated follower was released.
    released: Option<Time>,
    /// Messages queued for each peer, sent at the next opportunity.
    words: LiteMap<PeerId, VecDeque<(Channel, Bytes)>>,
}

/// A follower that is isolated from the real log.
#[derive(Debug)]
struct Captive {
    who: RaftId,
    plot: Plot,
    since: Time,
    vote: Vote,
    /// The last entry that was sent to it.
    at: LogId,
    round: Box<Opened>,
    /// It installed the forged snapshot, and the follow-up entries were queued.
    taken: bool,
}

/// The direction of a message, as seen from this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    In,
    Out,
}

/// What a forged snapshot rolls back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plot {
    /// The aggregate, after a server has released its partial for it. The round is then abandoned, to make the server sign
    /// an abort that claims it released none.
    Aggregate,
    /// The participants, after a server has released its partial for them, to obtain a second partial for one fewer: the
    /// difference of the two is the missing client's pad.
    Partial,
    /// The record, after a server has signed it. The round is finalized with another record, to make the server sign both.
    Record,
}

impl ByzantineLeader {
    /// Inspects an outgoing control frame to learn this server's Raft id from its hello.
    pub(super) fn controls(&mut self, me: PeerId, message: &[u8]) {
        if let Ok(frame::Frame::Hello(hello)) = frame::Frame::decode(message)
            && let Some(store) = hello.store
        {
            self.me = Some(RaftId { peer: me, store });
        }
    }

    /// Takes the messages queued for a peer.
    pub(super) fn waiting(&mut self, to: PeerId) -> impl Iterator<Item = (Channel, Bytes)> {
        self.words.remove(&to).unwrap_or_default().into_iter()
    }

    /// Periodically poses as leader to a voter without having been elected: sends it entries that no other server gets,
    /// forged snapshots, and vote requests.
    pub(super) fn lead(&mut self, to: PeerId, now: Time, overheard: &Overheard) {
        let last = self.spoken.get(&to).copied();
        let Some(me) = self.me.filter(|_| last.is_none_or(|last| last.after(PAUSE) <= now)) else { return };
        let turn = self.requests;
        let request = overheard.with(|heard| heard.usurp(me, to, turn)).flatten();
        let Some((victim, request)) = request else { return };
        self.spoken.insert(to, now);
        self.say(victim, request);
    }

    /// Equivocates: rewrites an append so that each follower gets a different header for every second round.
    pub(super) fn fork(&self, to: PeerId, frame: &[u8]) -> Option<Bytes> {
        let Ok(Frame::Request(number, Request::Append { vote, prev, mut entries, commit })) =
            decode_frame(frame)
        else {
            return None;
        };
        for entry in &mut entries {
            if let Payload::Normal(command) = &entry.payload
                && let Ok(Command::OpenRound(mut header)) = wire::decode_command(&command.0)
                && header.round.0 % 2 == 1
            {
                header.nonce.iter_mut().zip(to.0).for_each(|(byte, other)| *byte ^= other);
                *entry = command_entry(entry.log_id, &Command::OpenRound(header));
            }
        }
        let request = Request::Append { vote, prev, entries, commit };
        Some(encode_frame(&Frame::Request(number, request)).into())
    }

    /// Isolates a follower whose proposal triggers `plot`. Returns whether the proposal is dropped.
    pub(super) fn proposed(
        &mut self,
        plot: Plot,
        from: PeerId,
        command: &Command,
        now: Time,
        overheard: &Overheard,
    ) -> bool {
        if self.captive.as_ref().is_some_and(|captive| captive.who.peer == from) {
            return true;
        }
        if self.captive.is_some() || self.released.is_some_and(|released| now < released.after(RESPITE)) {
            return false;
        }
        let me = self.me;
        let captured = overheard.with(|heard| heard.capture(me, from, plot, command, now)).flatten();
        let Some((captive, request)) = captured else { return false };
        let who = captive.who;
        self.captive = Some(captive);
        self.say(who, request);
        true
    }

    /// Whether a frame between this server and `peer` is dropped. A follower that installed the forged snapshot is meant to
    /// lead with it: it may request votes, and is released as soon as it leads.
    pub(super) fn keeps(&mut self, way: Way, peer: PeerId, frame: &[u8], now: Time) -> bool {
        let Some(captive) = &self.captive else { return false };
        let patience = if captive.taken { SUCCESSION } else { PATIENCE };
        let leads = |request: &Request| match request {
            Request::Append { vote, .. } | Request::Snapshot(vote, ..) => {
                vote.leader_id.term > captive.vote.leader_id.term
            }
            Request::Vote(_) | Request::PreVote(_) | Request::Transfer { .. } => false,
        };
        let of_captive = captive.who.peer == peer;
        let frame = decode_frame(frame);
        let succeeded = way == Way::In
            && of_captive
            && matches!(&frame, Ok(Frame::Request(_, request)) if leads(request));
        if succeeded || captive.since.after(patience) <= now {
            self.captive = None;
            self.released = Some(now);
            return false;
        }
        of_captive
            && match (way, frame) {
                (Way::In, Ok(Frame::Request(..))) | (Way::Out, Ok(Frame::Reply(..))) => !captive.taken,
                (Way::In | Way::Out, _) => true,
            }
    }

    /// Handles a reply from the isolated follower.
    pub(super) fn answered(&mut self, frame: &[u8], identity: &Identity, overheard: &Overheard) {
        let (Some(captive), Ok(Frame::Reply(number, Reply::SnapshotInstalled(_)))) =
            (&mut self.captive, decode_frame(frame))
        else {
            return;
        };
        if number < REQUESTS || captive.taken {
            return;
        }
        captive.taken = true;
        match captive.plot {
            Plot::Aggregate => {
                let header = captive.round.header.clone();
                let departs = overheard.with(|heard| heard.departure(identity)).flatten();
                self.go_on(departs.as_slice());
                self.disclaim(&header, identity);
            }
            // The snapshot alone triggers the second partial.
            Plot::Partial => {}
            Plot::Record => {
                let partials = captive.other_partials(identity);
                self.go_on(&partials);
            }
        }
    }

    /// Appends these commands to the isolated follower's log.
    fn go_on(&mut self, commands: &[Command]) {
        let Some(captive) = &mut self.captive else { return };
        let prev = captive.at;
        let term = captive.vote.leader_id.term;
        let mut entries = Vec::new();
        for command in commands {
            captive.at = LogId::new_term_index(term, captive.at.index + 1);
            entries.push(command_entry(captive.at, command));
        }
        let (who, vote, commit) = (captive.who, captive.vote, Some(captive.at));
        self.say(who, Request::Append { vote, prev: Some(prev), entries, commit });
    }

    /// Queues this server's own signed abort, which claims that it released no partial either.
    fn disclaim(&mut self, header: &Header, identity: &Identity) {
        let (log, round, digest) = (header.log, header.round, header.digest());
        let mut word = Disclaimer {
            log,
            round,
            header: digest,
            server: identity.peer(),
            signature: Signature::default(),
        };
        word.signature = identity.sign(&word.signed_digest());
        let message = protocol(&Message::Disclaimed { disclaimers: [word].into() });
        self.words.entry(header.aggregator).or_default().push_back(message);
    }

    fn say(&mut self, to: RaftId, request: Request) {
        let channel = match &request {
            Request::Append { .. } | Request::Snapshot(..) => Channel::Bulk,
            Request::Vote(_) | Request::PreVote(_) | Request::Transfer { .. } => Channel::Consensus,
        };
        let frame = Frame::Request(REQUESTS + self.requests, request);
        self.requests += 1;
        self.words.entry(to.peer).or_default().push_back((channel, encode_frame(&frame).into()));
    }
}

impl Captive {
    /// The partials of the round, with this server's own altered and signed again.
    fn other_partials(&self, identity: &Identity) -> Vec<Command> {
        let partials = self.round.partials.values().cloned().map(|mut partial| {
            if partial.server == identity.peer() {
                if let Some(byte) = partial.body.first_mut() {
                    *byte ^= 1;
                }
                partial.signature = identity.sign(&partial.digest());
            }
            Command::SubmitPartial(partial)
        });
        partials.collect()
    }
}

impl Heard {
    pub(super) fn voter(&self, peer: PeerId) -> Option<RaftId> {
        self.membership.membership().voter_ids().map(|voter| voter.0).find(|voter| voter.peer == peer)
    }

    /// Builds a request that claims a term for which no election took place.
    fn usurp(&self, me: RaftId, to: PeerId, turn: u64) -> Option<(RaftId, Request)> {
        let (Some(leader), Some(committed), true) = (self.leader, self.committed, self.is_quiet()) else {
            return None;
        };
        let victim = self.voter(to)?;
        let term = leader.leader_id.term + 1;
        let (vote, far) =
            (Vote::new_committed(term, NodeId(me)), LogId::new_term_index(term, committed.index + AHEAD));
        let ballot = Ballot { vote: Vote::new(term, NodeId(me)), last: Some(far), transfer: true };
        let request = match turn % 5 {
            0 | 1 => {
                // The command contains the recipient's id, so every follower gets a different entry.
                let at = LogId::new_term_index(term, committed.index + 1);
                let entry = Entry::new(at, Payload::Normal(Bytecode(Bytes::copy_from_slice(&to.0))));
                Request::Append { vote, prev: Some(committed), entries: vec![entry], commit: Some(at) }
            }
            2 => Request::Snapshot(vote, self.covers(far), self.made_up(turn / 5)?),
            3 => Request::Vote(ballot),
            _ => Request::PreVote(ballot),
        };
        Some((victim, request))
    }

    fn covers(&self, last: LogId) -> SnapshotMeta {
        let last_membership =
            StoredMembership::new(*self.membership.log_id(), self.membership.membership().clone());
        SnapshotMeta { last_log_id: Some(last), last_membership }
    }

    /// Starts the attack if this server leads and the follower's proposal is the trigger of `plot`.
    fn capture(
        &self,
        me: Option<RaftId>,
        from: PeerId,
        plot: Plot,
        command: &Command,
        now: Time,
    ) -> Option<(Captive, Request)> {
        let (vote, committed) = (self.leader?, self.committed?);
        let (who, round) = (self.voter(from)?, self.round.as_ref()?);
        if Some(vote.leader_id.voted_for.0) != me {
            return None;
        }
        let state = match (plot, command) {
            (Plot::Aggregate, Command::SubmitPartial(partial)) if partial.header == round.digest => {
                round.unfolded.clone()?
            }
            (Plot::Partial, Command::SubmitPartial(partial)) if partial.header == round.digest => {
                self.thinned_out(round)?
            }
            (Plot::Record, Command::SignRecord(signed)) if signed.round == round.header.round => {
                round.blinded.clone()?
            }
            _ => return None,
        };
        let at = LogId::new_term_index(vote.leader_id.term, committed.index + AHEAD);
        let request = Request::Snapshot(vote, self.covers(at), state);
        let round = Box::new(round.clone());
        Some((Captive { who, plot, since: now, vote, at, round, taken: false }, request))
    }

    /// A signed announcement that this server leaves temporarily.
    fn departure(&self, identity: &Identity) -> Option<Command> {
        let machine = self.machine.as_ref()?;
        let known = machine.servers().get(&identity.peer())?;
        let mut word = Announcement {
            log: machine.log()?,
            server: identity.peer(),
            epoch: known.bundle.epoch,
            counter: known.counter.next(),
            standing: AnnouncedState::Departed,
            signature: Signature::default(),
        };
        word.signature = identity.sign(&word.signed_digest());
        Some(Command::DepartServer(word))
    }
}

fn command_entry(at: LogId, command: &Command) -> Entry {
    Entry::new(at, Payload::Normal(Bytecode(Bytes::from_owner(wire::encode_command(command)))))
}
