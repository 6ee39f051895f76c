//! An adversary that changes one field of messages signed by other nodes, or impersonates their signers.
//!
//! A forgery is sent right before the real message, so it arrives while the receiver expects one of that kind. No forgery
//! has the valid signatures that it needs, so every property must hold as if none had been sent.

mod frames;
mod relaying;

use std::collections::BTreeSet;

use zipnet_core::crypto::key::{Identity, Signature};
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::signatures::signed::Signed as _;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Epoch, PeerId};
use zipnet_core::wire;
use zipnet_core::wire::broadcast::Contents;
use zipnet_core::wire::message::{
    AnnouncedState, Announcement, Command, LiveHeader, Message, Record, RecordSignature, RosterServer,
    Testimony,
};
use zipnet_link::connection::transport::Channel;
use zipnet_node::consensus::codec::{Frame, Request};
use zipnet_node::consensus::types::{LogId, Membership, SnapshotMeta, StoredMembership};
use zipnet_sim_world::random::Random;

use super::parts::{coded_broadcast, unsigned_aborts};
use super::series::other_repeat;

/// Permille of messages that are forged.
const FORGED_PERMILLE: u32 = 400;

/// Whether a forgery may replace this message. Signed aborts take effect only in the next round, so the real ones would
/// mask the effect of the forged ones.
pub(super) fn may_replace(channel: Channel, message: &[u8]) -> bool {
    channel == Channel::Protocol && matches!(wire::decode(message), Ok(Message::Disclaimed { .. }))
}

/// The state of a forging node.
pub(super) struct Forger {
    random: Random,
    /// Its own id: a message in its own name is not a forgery.
    own: PeerId,
    /// The newest live header that it has forwarded.
    live: Option<LiveHeader>,
    /// The peers that it has sent a proposal to.
    servers: BTreeSet<PeerId>,
    /// The last statement that it has passed on.
    statement: Option<Statement>,
}

impl Forger {
    pub(super) const fn new(random: Random, own: PeerId) -> Self {
        Self { random, own, live: None, servers: BTreeSet::new(), statement: None }
    }

    /// The forgery to inject before this message.
    pub(super) fn forges(
        &mut self,
        to: PeerId,
        mut message: Message,
        identity: &Identity,
    ) -> Option<Message> {
        match &message {
            Message::Live(live) => self.live = Some(live.clone()),
            Message::LiveFor { live, .. } => self.live = Some((**live).clone()),
            Message::Propose(_) => self.servers.extend([to]),
            _ => {}
        }
        if !self.random.permille(FORGED_PERMILLE) {
            return None;
        }
        if self.random.permille(300) {
            return self.made_up(matches!(message, Message::Propose(_)));
        }
        if matches!(message, Message::LiveFor { .. }) && self.random.permille(100) {
            return self.own_farewell(identity);
        }
        match &mut message {
            Message::Disclaimed { .. } if self.random.permille(700) => spoil(&mut message, &mut self.random),
            Message::Record { .. } if self.random.permille(300) => spoil(&mut message, &mut self.random),
            Message::LiveFor { .. } if self.random.permille(200) => spoil(&mut message, &mut self.random),
            Message::Live(live) => self.header(live)?,
            Message::LiveFor { place: Some(place), .. } if self.random.permille(200) => place.index ^= 1,
            Message::LiveFor { live, .. } => self.header(live)?,
            Message::Record { record, signatures } => self.record(record, signatures)?,
            Message::RecordSigned { signatures } => signatures.first_mut()?.server = self.other()?.peer,
            Message::Disclaimed { disclaimers } => {
                let header = &self.live.as_ref()?.header;
                for disclaimer in disclaimers {
                    (disclaimer.round, disclaimer.header) = (header.round, header.digest());
                }
            }
            Message::Bundle(bundle) => bundle.round_key.0.reverse(),
            Message::Aggregate(aggregate) => aggregate.body.reverse(),
            Message::Propose(command) => self.command(command)?,
            _ => return None,
        }
        Some(message)
    }

    /// The forgery that a leader injects before this consensus frame, which every follower must reject.
    pub(super) fn forges_frame(&mut self, frame: &Frame) -> Option<Frame> {
        let Frame::Request(number, Request::Append { vote, prev: Some(prev), .. }) = frame else {
            return None;
        };
        let mut vote = *vote;
        let ahead = Some(LogId::new_term_index(vote.leader_id.term, prev.index + 1_000));
        let mut commit = None;
        match self.random.below(60) {
            0..3 => {
                let alone = Membership::new_with_defaults(vec![[vote.leader_id.voted_for].into()], []);
                let meta =
                    SnapshotMeta { last_log_id: ahead, last_membership: StoredMembership::new(ahead, alone) };
                return Some(Frame::Request(!number, Request::Snapshot(vote, meta, "no state".into())));
            }
            3 => vote.leader_id.voted_for.0.store.0 ^= 1,
            4 => vote.committed = false,
            5 => commit = Some(LogId::new_term_index(vote.leader_id.term + 1, prev.index)),
            _ => return None,
        }
        Some(Frame::Request(
            !number,
            Request::Append { vote, prev: Some(*prev), entries: Vec::new(), commit },
        ))
    }

    /// A validly signed retirement notice from a peer that was never a server.
    fn own_farewell(&self, identity: &Identity) -> Option<Message> {
        let mut farewell = self.farewell(self.own, Epoch(1))?;
        farewell.signature = identity.sign(&farewell.signed_digest());
        Some(Message::Retired { announcements: vec![farewell] })
    }

    fn farewell(&self, server: PeerId, epoch: Epoch) -> Option<Announcement> {
        let (log, signature) = (self.live.as_ref()?.header.log, Signature::default());
        Some(Announcement {
            log,
            server,
            epoch,
            counter: Counter(1 << 20),
            standing: AnnouncedState::Leaving,
            signature,
        })
    }

    fn header(&mut self, LiveHeader { header, signatures }: &mut LiveHeader) -> Option<()> {
        let place = self.random.index(header.servers.len().max(1));
        let first = signatures.first()?.clone();
        match self.random.below(5 + u64::from(header.params.code().is_some())) {
            0 => header.nonce.reverse(),
            1 => header.servers.get_mut(place)?.round_key.0.reverse(),
            2 => header.round.0 += 1,
            3 if place < signatures.len() => {
                header.servers.remove(place);
                signatures.remove(place);
            }
            5 => header.repeat = other_repeat(header, &mut self.random),
            _ => header.min_participants ^= 1,
        }
        match self.random.below(4) {
            0 => return Some(()),
            1 => signatures.truncate(place),
            2 => signatures.fill(first),
            _ => {}
        }
        for signature in signatures {
            (signature.round, signature.header) = (header.round, header.digest());
        }
        Some(())
    }

    fn record(&mut self, record: &mut Record, signatures: &mut Vec<RecordSignature>) -> Option<()> {
        let params = self.live.as_ref().map(|live| live.header.params);
        match self.random.below(4) {
            0 => record.participants = Bitmap::new(record.participants.len()),
            // Well formed, so that only its signatures give it away.
            1 if params.is_some_and(|params| params.code().is_some()) => {
                let forged = coded_broadcast(self.random.permille(500), &mut self.random);
                record.messages = Contents::read(&params?, &record.header, &forged)?.tree();
                (forged != record.broadcast).then(|| record.broadcast = forged)?;
            }
            1 => record.broadcast.fill(0xff),
            2 => record.previous.0[0] ^= 1,
            // One signature, repeated to reach the required count.
            _ => *signatures = vec![*signatures.first()?; record.servers.len()],
        }
        match self.random.below(3) {
            0 => signatures.clear(),
            1 => signatures.iter_mut().for_each(|signature| signature.record = record.digest()),
            _ => {}
        }
        Some(())
    }

    /// Forges a command in the name of another server.
    fn command(&mut self, command: &mut Command) -> Option<()> {
        let name = match command {
            Command::SignHeader(signature) => &mut signature.server,
            Command::SubmitPartial(partial) => &mut partial.server,
            Command::SignRecord(signature) => &mut signature.server,
            Command::DepartServer(announcement) | Command::RetireServer(announcement) => {
                &mut announcement.server
            }
            Command::TestifyDead(testimony) => &mut testimony.witness,
            Command::ApproveAggregator(approval) => &mut approval.server,
            Command::RefuseClient(refusal) => &mut refusal.server,
            _ => return None,
        };
        *name = **self.random.pick(&Vec::from_iter(&self.servers))?;
        Some(())
    }

    /// A fabricated message: a proposal for the log, or a message for any other peer.
    fn made_up(&mut self, for_the_log: bool) -> Option<Message> {
        let (RosterServer { peer: server, epoch, .. }, witness) = (self.other()?, self.other()?.peer);
        let header = &self.live.as_ref()?.header;
        let (log, signature) = (header.log, Signature::default());
        let farewell = self.farewell(server, epoch)?;
        Some(match (for_the_log, self.random.permille(500)) {
            (true, true) => Message::Propose(Command::RetireServer(farewell)),
            (true, false) => {
                Message::Propose(Command::TestifyDead(Testimony { log, server, epoch, witness, signature }))
            }
            (false, true) => Message::Retired { announcements: vec![farewell] },
            (false, false) => unsigned_aborts(header),
        })
    }

    fn other(&mut self) -> Option<RosterServer> {
        self.random
            .pick(&self.live.as_ref()?.header.servers)
            .copied()
            .filter(|server| server.peer != self.own)
    }
}

/// Removes or corrupts one of the signatures in a message.
pub(super) fn spoil(message: &mut Message, random: &mut Random) {
    fn one_of<T>(signed: &mut Vec<T>, random: &mut Random, signature: fn(&mut T) -> &mut Signature) {
        let place = random.index(signed.len().max(1));
        match signed.get_mut(place) {
            Some(one) if random.permille(500) => signature(one).0[0] ^= 1,
            Some(_) => drop(signed.remove(place)),
            None => {}
        }
    }
    match message {
        Message::Disclaimed { disclaimers } => one_of(disclaimers, random, |one| &mut one.signature),
        Message::Record { signatures, .. } | Message::RecordSigned { signatures } => {
            one_of(signatures, random, |one| &mut one.signature)
        }
        Message::LiveFor { live, .. } => one_of(&mut live.signatures, random, |one| &mut one.signature),
        Message::Retired { announcements } => one_of(announcements, random, |one| &mut one.signature),
        _ => {}
    }
}

/// The same round with a one-server roster, signed by that server: in the same log, or half the time in an unknown one.
pub(super) fn own_committee(mut live: LiveHeader, identity: &Identity) -> LiveHeader {
    let LiveHeader { header, signatures } = &mut live;
    header.log.0[0] ^= u8::from(header.round.0.is_multiple_of(2));
    header.servers.truncate(1);
    header.servers.iter_mut().for_each(|server| server.peer = identity.peer());
    signatures.truncate(1);
    for own in signatures {
        (own.log, own.header, own.server) = (header.log, header.digest(), identity.peer());
        own.signature = identity.sign(&own.signed_digest());
    }
    live
}
