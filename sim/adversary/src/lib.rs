//! Byzantine nodes: real nodes with one named deviation.
//!
//! A Byzantine node runs the same code as an honest one. It disables the check that would prevent the deviation, and its
//! inbound and outbound messages are rewritten in transit and signed with its own key. A node that copies a round key
//! announces it from its next start on. More complex behaviours have their own modules:
//!
//! - `overheard`: the replicated log, reconstructed from consensus traffic
//! - `byzantine_leader`: attacks on the log that use this knowledge
//! - `replayer`: replay of old messages
//! - `public_replay`: old bundles, old approvals and junk headers, which need no key
//! - `forger`: small changes to signed messages
//! - `scripted`: one forgery for each verification
//! - `signed_mutator`, `forged_rounds`: validly signed forgeries, for servers and clients; built on `mutation` and `ring`
//! - `extremes`: validly signed messages with extreme numbers
//! - `hosts`: outcomes that are forged with the identity keys of honest TDX guests
//! - `series`: attacks on the repeats of a coded instance
//! - `ticks`: headers that cover the wrong time
//! - `relay`: false sums
//! - `offers`: descriptions that no operator has applied
//! - `censor`: selective message omission
//! - `quote_replay`: replay of attestation evidence
//! - `stranger`: unregistered peers, and a server that sends arbitrary messages
//! - `parts`: helpers that these share
#![forbid(unsafe_code)]

use core::fmt;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use zipnet_core::checks::Check;
use zipnet_core::committee;
use zipnet_core::crypto::key::Identity;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, PeerId, UniqueId};
use zipnet_core::wire;
use zipnet_core::wire::message::{Aggregate, Command, Header, Message, Partial, RecordSignature};
use zipnet_core::wire::relay::RelayMessage;
use zipnet_link::connection::transport::Channel;
use zipnet_node::consensus::codec::{decode_frame, encode_frame};
use zipnet_scenarios_values::words::Deviation;
use zipnet_sim_node::defect::{Announced, Openings, Switch};
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::random::Random;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::{identity_of, lock};

mod byzantine_leader;
mod censor;
mod extremes;
mod forged_rounds;
mod forger;
mod hosts;
mod mutation;
mod offers;
mod overheard;
mod parts;
mod public_replay;
mod quote_replay;
mod relay;
mod replayer;
mod ring;
mod scripted;
mod series;
mod signed_mutator;
mod stranger;
mod ticks;

pub use self::overheard::Overheard;
pub use self::public_replay::{Recorded, unprompted_every};
pub use self::quote_replay::Shown;
pub use self::ring::Ring;
pub use self::stranger::PublicRoundData;

use self::byzantine_leader::{ByzantineLeader, Plot, Way};
use self::censor::Censor;
use self::extremes::Extremes;
use self::forged_rounds::ForgedRounds;
use self::forger::Forger;
use self::mutation::Mutator;
use self::parts::{frame, protocol};
use self::relay::RelayAttack;
use self::replayer::Replayer;
use self::scripted::{Forging, Script};
use self::series::{AlteringLeader, SeriesAttack};
use self::signed_mutator::SignedMutator;
use self::stranger::Stranger;

/// How many headers are remembered.
const HEADERS_MAX: usize = 16;

/// Whether this deviation needs the shared view of the log, either to read consensus traffic or to pass data between
/// colluding nodes.
pub const fn concerns_log(deviation: Deviation) -> bool {
    matches!(deviation, Deviation::LeadUninvited | Deviation::SignTwoRecords | Deviation::ForgeSignatures)
        || plot(deviation).is_some()
}

/// What a leader with this deviation rolls back.
const fn plot(deviation: Deviation) -> Option<Plot> {
    match deviation {
        Deviation::TakeBackAggregate => Some(Plot::Aggregate),
        Deviation::TakeBackParticipant => Some(Plot::Partial),
        Deviation::TakeBackRecord => Some(Plot::Record),
        _ => None,
    }
}

/// The Byzantine behaviour of a node. Survives restarts of the node; clones share state.
#[derive(Clone)]
pub struct Liar {
    shared: Arc<Mutex<Shared>>,
    /// The checks that are disabled while the node deviates.
    left_out: Arc<AtomicU64>,
    announced: Announced,
    openings: Openings,
    overheard: Overheard,
    shown: Shown,
    recorded: Recorded,
    ring: Ring,
}

struct Shared {
    deviation: Deviation,
    secret: [u8; 32],
    identity: Option<Identity>,
    /// By header: the one client whose envelope is let in.
    chosen: BTreeMap<Digest, PeerId>,
    /// The one client whose envelopes are lost.
    excluded: Option<PeerId>,
    /// A server's partials of the last two headers, the older one first.
    partials: Vec<Partial>,
    byzantine_leader: ByzantineLeader,
    stranger: Stranger,
    replayer: Replayer,
    forger: Option<Forger>,
    censor: Option<Censor>,
    signed_mutator: Option<SignedMutator>,
    extremes: Option<Extremes>,
    spares_broadcasts: bool,
    forged_rounds: Option<ForgedRounds>,
    series_attack: Option<SeriesAttack>,
    relay_attack: RelayAttack,
    script: Option<Script>,
    /// The committee of a server's latest process.
    committee: Option<committee::Config>,
}

impl Liar {
    /// Creates an initially honest node with the state that adversaries share: the log, public round data, attestation
    /// evidence and keys. If `remembers` is set, it records messages so that it can replay them.
    pub fn new(
        overheard: Overheard,
        public_data: PublicRoundData,
        shown: Shown,
        ring: Ring,
        remembers: bool,
    ) -> Self {
        let shared = Shared {
            deviation: Deviation::Honest,
            secret: [0; 32],
            identity: None,
            chosen: BTreeMap::new(),
            excluded: None,
            partials: Vec::new(),
            byzantine_leader: ByzantineLeader::default(),
            stranger: Stranger::new(public_data),
            replayer: Replayer::new(remembers),
            forger: None,
            censor: None,
            signed_mutator: None,
            extremes: None,
            spares_broadcasts: false,
            forged_rounds: None,
            series_attack: None,
            relay_attack: RelayAttack::default(),
            script: None,
            committee: None,
        };
        let (left_out, announced, openings, recorded) = Default::default();
        Self {
            shared: Arc::new(Mutex::new(shared)),
            left_out,
            announced,
            openings,
            overheard,
            shown,
            recorded,
            ring,
        }
    }

    /// Shares this record of public values with the other nodes, for the deviations that replay them.
    #[must_use]
    pub fn sharing(self, recorded: Recorded) -> Self {
        Self { recorded, ..self }
    }

    /// Switches to this deviation. `other` is the node whose round key it copies, if it copies one.
    pub fn deviate(&self, deviation: Deviation, other: Option<&Self>, random: &Random) {
        self.with(|shared| {
            let mutator = Mutator::new(shared.spares_broadcasts);
            shared.signed_mutator = (deviation == Deviation::SignAnything)
                .then(|| SignedMutator::new(random.fork("perjurer"), self.ring.clone(), mutator));
            shared.extremes =
                (deviation == Deviation::SignExtremes).then(|| Extremes::new(random.fork("extremes")));
            shared.forged_rounds = (deviation == Deviation::StageRounds)
                .then(|| ForgedRounds::new(random.fork("theatre"), self.ring.clone()));
            shared.series_attack = SeriesAttack::new(deviation, &self.ring);
            shared.script = Script::new(deviation, random, &self.overheard);
            if matches!(deviation, Deviation::LeadUninvited | Deviation::ForkLog)
                || plot(deviation).is_some()
                || stranger::is_one(deviation)
            {
                self.overheard.with(|heard| heard.is_distorted = true);
            }
            if shared.script.is_some() {
                self.ring.begin_forgeries();
            }
            shared.deviation = deviation;
            self.share_key(shared);
        });
        let left_out = match deviation {
            Deviation::SingleParticipant | Deviation::ForgeParticipants => {
                Switch::bit(Check::ParticipantFloor)
            }
            Deviation::SignAnything => Switch::bit(Check::ProposalsJudged),
            Deviation::DropFromRepeats => Switch::bit(Check::RepeatClients),
            _ => 0,
        };
        let leader =
            (deviation == Deviation::AlterRepeats).then(|| AlteringLeader::new(random.fork("repeats")));
        self.openings.set(leader.map(|mut leader| move |header: &mut Header| leader.alter(header)));
        if deviation == Deviation::CoverFailedRounds {
            self.openings.set(Some(ticks::cover_failed_rounds()));
        }
        self.left_out.store(left_out, Ordering::SeqCst);
        let copies = matches!(deviation, Deviation::CopyServerKey | Deviation::CopyClientKey);
        self.announced.copy(other.filter(|_| copies).map(Self::announced));
    }

    /// Keeps `sign-anything` from mutating the messages of a round, in runs that are compared with a silent one. The effect
    /// of such a mutation depends on the public broadcast: clearing it alters a record only if the record has messages.
    pub fn spare_broadcasts(&self) {
        self.with(|shared| shared.spares_broadcasts = true);
    }

    /// Whether it deviates. A guest whose host leaks its key does not, so all properties still apply to it.
    pub fn is_lying(&self) -> bool {
        self.with(|shared| !matches!(shared.deviation, Deviation::Honest | Deviation::LeakIdentityKey))
    }

    /// Its present deviation.
    pub fn deviation(&self) -> Deviation {
        self.with(|shared| shared.deviation)
    }

    /// What it sends to a client now, at one of the times that [`unprompted_every`] sets.
    pub fn unprompted(&self, client: PeerId) -> Vec<(Channel, Bytes)> {
        self.recorded.unprompted(self.deviation(), client)
    }

    /// Whether any node of the run has begun to send scripted forgeries.
    pub fn knows_of_forgeries(&self) -> bool {
        self.ring.has_forgeries()
    }

    /// Turns message replay on or off.
    pub fn repeat(&self, on: bool) {
        self.with(|shared| shared.replayer.speaks = on);
    }

    /// Turns forgery on, driven by `random`, or off if that is `None`.
    pub fn forge(&self, random: Option<Random>) {
        self.with(|shared| {
            let own = shared.identity.as_ref().map(Identity::peer).unwrap_or_default();
            shared.forger = random.map(|random| Forger::new(random, own));
        });
    }

    /// Turns message omission on, driven by `random`, or off if that is `None`.
    pub fn omit(&self, random: Option<Random>) {
        self.with(|shared| shared.censor = random.map(Censor::new));
    }

    /// Signs with this secret: 64 hexadecimal digits.
    pub fn is_called(&self, secret: &str) {
        let identity = || identity_of(secret);
        let secret = UniqueId::from_text(secret).0;
        self.with(|shared| {
            (shared.secret, shared.identity) = (secret, Some(identity()));
            shared.byzantine_leader = ByzantineLeader::default();
            shared.stranger.is_called(identity(), &secret);
            shared.replayer.is_called(&secret);
            self.share_key(shared);
        });
    }

    /// Gives the node's identity key to the colluding nodes, if its deviation calls for that.
    fn share_key(&self, shared: &mut Shared) {
        let Some(own) = shared.identity.as_ref().map(Identity::peer) else { return };
        if let Some(mutator) = &mut shared.signed_mutator {
            mutator.own = own;
        }
        if matches!(
            shared.deviation,
            Deviation::SignAnything
                | Deviation::StageRounds
                | Deviation::LeakIdentityKey
                | Deviation::AlterRepeats
                | Deviation::ForgeBootSignature
        ) {
            self.ring.join(shared.secret);
        }
    }

    /// Registers the start of a server of this committee.
    pub fn serves(&self, config: &committee::Config) {
        self.overheard.serves(config);
        self.with(|shared| shared.committee = Some(config.clone()));
    }

    /// The switch that disables checks while the node deviates.
    pub fn switch(&self) -> Switch {
        Switch(Arc::clone(&self.left_out))
    }

    /// Which round key the node announces.
    pub fn announced(&self) -> Announced {
        self.announced.clone()
    }

    /// How the node changes the headers that it proposes.
    pub fn openings(&self) -> Openings {
        self.openings.clone()
    }

    /// The tap that rewrites the node's messages.
    pub fn tap(&self) -> Arc<dyn Tap> {
        Arc::new(self.clone())
    }

    fn with<T>(&self, act: impl FnOnce(&mut Shared) -> T) -> T {
        act(&mut lock(&self.shared))
    }
}

impl fmt::Debug for Liar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Liar({})", self.deviation())
    }
}

impl Tap for Liar {
    fn receives(&self, from: PeerId, channel: Channel, message: &Bytes) -> bool {
        self.with(|shared| {
            shared.replayer.hears(channel, message);
            if channel == Channel::Protocol && shared.deviation != Deviation::Honest {
                shared.relay_attack.hears(message);
            }
        });
        self.with(|shared| match (shared.deviation, channel) {
            _ if shared.loses(from, channel, message) => false,
            _ if shared.script.is_some() => {
                shared.script.as_mut().is_none_or(|script| script.hears(from, channel, message))
            }
            (Deviation::SignAnything, _) => {
                shared.signed_mutator.iter_mut().for_each(|mutator| mutator.hears(channel, message));
                true
            }
            (Deviation::StageRounds, Channel::Protocol) => {
                shared.forged_rounds.as_mut().is_none_or(|rounds| rounds.hears(from, message))
            }
            (_, Channel::Protocol) if shared.series_attack.is_some() => {
                shared.series_attack.as_mut().is_none_or(|attack| attack.hears(from, message))
            }
            // It replicates nothing, so it is never promoted to voter.
            (Deviation::LeadUninvited, Channel::Consensus | Channel::Bulk) => false,
            (deviation, Channel::Consensus | Channel::Bulk) if plot(deviation).is_some() => {
                let lost = shared.byzantine_leader.keeps(Way::In, from, message, now());
                if let Some(identity) = shared.identity.as_ref().filter(|_| lost) {
                    shared.byzantine_leader.answered(message, identity, &self.overheard);
                }
                !lost
            }
            (Deviation::SingleParticipant | Deviation::ForgeParticipants, Channel::Protocol) => {
                shared.lets_in(from, message)
            }
            (Deviation::ExcludeClient | Deviation::StripSignatures, Channel::Protocol) => {
                !shared.excludes(from, message)
            }
            (deviation, _) if stranger::is_one(deviation) => {
                shared.stranger.hears(deviation, from, channel, message)
            }
            (deviation, Channel::Protocol) => {
                plot(deviation).is_none_or(|plot| !shared.captures(plot, from, message, &self.overheard))
            }
            _ => true,
        })
    }

    fn sends(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        self.with(|shared| shared.replayer.hears(channel, &message));
        self.recorded.sent(channel, &message);
        let old_frame = self.with(|shared| shared.replayer.old_frame(channel, &message));
        let echo = self.with(|shared| shared.replayer.echo(to, channel, &message));
        let offer =
            if self.deviation() == Deviation::ForgeOffers { offers::forged(channel, &message) } else { None };
        let mut said = Vec::from_iter(self.with(|shared| shared.forges(to, channel, &message)));
        let is_replaced = !said.is_empty() && forger::may_replace(channel, &message);
        if !is_replaced && !self.with(|shared| shared.loses(to, channel, &message)) {
            said.extend(self.says(to, channel, message));
        }
        said.extend(echo.into_iter().chain(old_frame).chain(offer));
        said.extend(self.with(|shared| shared.replayer.says(channel)));
        said
    }
}

impl Liar {
    /// The messages that the deviation sends in place of this one.
    fn says(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        let log = matches!(channel, Channel::Consensus | Channel::Bulk);
        if log {
            self.overheard.hear(&message);
        }
        self.with(|shared| {
            if channel == Channel::Control
                && let Some(own) = shared.identity.as_ref().map(Identity::peer)
                && let Some(hello) = self.shown.pass(own, shared.borrows(own, to), &message)
            {
                return vec![(channel, hello)];
            }
            if let (Some(script), Some(identity)) = (&mut shared.script, &shared.identity) {
                let node =
                    Forging { own: identity.peer(), committee: shared.committee.as_ref(), ring: &self.ring };
                return script.says(&node, to, channel, &message).unwrap_or_else(|| vec![(channel, message)]);
            }
            if let Some(lie) =
                shared.signed_mutator.as_mut().and_then(|mutator| mutator.says(channel, &message))
            {
                return vec![lie, (channel, message)];
            }
            if channel == Channel::Protocol
                && let Some(play) = shared.forged_rounds.as_mut().and_then(|rounds| rounds.says(to, &message))
            {
                return play;
            }
            if (shared.deviation, channel) == (Deviation::ForgeOutcomes, Channel::Protocol)
                && let Some(forged) = hosts::forge(&message, &self.ring)
            {
                return forged;
            }
            if (shared.deviation, channel) == (Deviation::ForgeFutureRecords, Channel::Protocol)
                && let Some(forged) = hosts::future_record(&message, &self.ring)
            {
                return vec![(channel, message), forged];
            }
            if (shared.deviation, channel) == (Deviation::ForgeNextRecords, Channel::Protocol) {
                let forged = hosts::next_records(&message, &self.ring);
                return [vec![(channel, message)], forged].concat();
            }
            if (shared.deviation, channel) == (Deviation::ReplayApprovals, Channel::Protocol)
                && let Some(identity) = &shared.identity
            {
                let replayed = self.recorded.approvals_after(identity.peer(), &message);
                return [vec![(channel, message)], replayed].concat();
            }
            if (shared.deviation, channel) == (Deviation::WithholdStatements, Channel::Control)
                && frame(&message).is_some_and(|frame| frame.name() == "statement")
            {
                return Vec::new();
            }
            if stranger::is_one(shared.deviation) {
                return shared.stranger.says(shared.deviation, to, channel, &message);
            }
            if shared.deviation == Deviation::SayNothing && channel == Channel::Protocol {
                return Vec::new();
            }
            let replaced = shared.replaces(to, channel, &message, &self.overheard);
            let mut said = replaced.unwrap_or_else(|| vec![(channel, message)]);
            said.extend(shared.byzantine_leader.waiting(to));
            said
        })
    }
}

impl Shared {
    fn forges(&mut self, to: PeerId, channel: Channel, message: &[u8]) -> Option<(Channel, Bytes)> {
        if channel == Channel::Consensus {
            let forgery = self.forger.as_mut()?.forges_frame(&decode_frame(message).ok()?)?;
            return Some((channel, encode_frame(&forgery).into()));
        }
        let (forger, identity) = (self.forger.as_mut()?, self.identity.as_ref()?);
        match (channel, RelayMessage::decode(message)) {
            (Channel::Control, _) => {
                Some((channel, forger.forges_signed_frame(frame(message)?, identity)?.encode().into()))
            }
            (Channel::Protocol, Some(relayed)) => {
                Some((channel, Bytes::from_owner(forger.forges_relayed(relayed.ok()?, identity)?.encode())))
            }
            (Channel::Protocol, None) => {
                Some(protocol(&forger.forges(to, wire::decode(message).ok()?, identity)?))
            }
            _ => None,
        }
    }

    fn loses(&mut self, peer: PeerId, channel: Channel, message: &[u8]) -> bool {
        channel == Channel::Protocol && self.censor.as_mut().is_some_and(|censor| censor.loses(peer, message))
    }

    /// The node whose attestation evidence it presents to a peer instead of its own.
    fn borrows(&self, own: PeerId, to: PeerId) -> Option<PeerId> {
        match self.deviation {
            Deviation::ReplayEvidence => Some(own),
            Deviation::ReflectEvidence => Some(to),
            _ => None,
        }
    }

    /// Drops the envelopes of all clients but one.
    fn lets_in(&mut self, from: PeerId, message: &[u8]) -> bool {
        let Ok(Message::Envelope(envelope)) = wire::decode(message) else { return true };
        if self.chosen.len() >= HEADERS_MAX && !self.chosen.contains_key(&envelope.header) {
            self.chosen.pop_first();
        }
        *self.chosen.entry(envelope.header).or_insert(from) == from
    }

    /// Drops the envelopes of one client.
    fn excludes(&mut self, from: PeerId, message: &[u8]) -> bool {
        matches!(wire::decode(message), Ok(Message::Envelope(_)))
            && *self.excluded.get_or_insert(from) == from
    }

    /// Whether a proposal is dropped because its sender is, or now becomes, the isolated follower.
    fn captures(&mut self, plot: Plot, from: PeerId, message: &[u8], overheard: &Overheard) -> bool {
        let Ok(Message::Propose(command)) = wire::decode(message) else { return false };
        self.byzantine_leader.proposed(plot, from, &command, now(), overheard)
    }

    /// The messages to send instead of this one. `None` if it is sent unchanged.
    fn replaces(
        &mut self,
        to: PeerId,
        channel: Channel,
        message: &Bytes,
        overheard: &Overheard,
    ) -> Option<Vec<(Channel, Bytes)>> {
        if channel == Channel::Control
            && let Some(identity) = &self.identity
        {
            self.byzantine_leader.controls(identity.peer(), message);
        }
        if channel == Channel::Protocol
            && let Some(sum) = self.relay_attack.says(self.deviation, message)
        {
            return Some(vec![(channel, Bytes::from_owner(sum.encode()))]);
        }
        if let (Channel::Protocol, Some(extremes)) = (channel, &mut self.extremes) {
            let said = extremes.says(wire::decode(message).ok()?, self.secret, self.committee.as_ref())?;
            return Some(vec![protocol(&said), (channel, message.clone())]);
        }
        if let (Channel::Protocol, Some(attack)) = (channel, &mut self.series_attack) {
            return Some(attack.says(to, message, self.identity.as_ref()?)?.iter().map(protocol).collect());
        }
        let log = matches!(channel, Channel::Consensus | Channel::Bulk);
        match self.deviation {
            Deviation::LeadUninvited if channel == Channel::Datagram || log => {
                self.byzantine_leader.lead(to, now(), overheard);
                None
            }
            Deviation::StripSignatures if channel == Channel::Protocol && self.excluded == Some(to) => {
                censor::strip_signature(message)
            }
            Deviation::ForkLog if log => Some(vec![(channel, self.byzantine_leader.fork(to, message)?)]),
            deviation
                if log
                    && plot(deviation).is_some()
                    && self.byzantine_leader.keeps(Way::Out, to, message, now()) =>
            {
                Some(Vec::new())
            }
            Deviation::ForgeParticipants
            | Deviation::InventCommittee
            | Deviation::StalePartial
            | Deviation::SignTwoRecords
                if channel == Channel::Protocol =>
            {
                let messages = self.change(wire::decode(message).ok()?, overheard);
                (!messages.is_empty()).then(|| messages.iter().map(protocol).collect())
            }
            _ => None,
        }
    }

    /// What is sent instead of a message; nothing if it is left alone.
    fn change(&mut self, message: Message, overheard: &Overheard) -> Vec<Message> {
        let Some(identity) = &self.identity else { return Vec::new() };
        match (self.deviation, message) {
            (Deviation::ForgeParticipants, Message::Aggregate(aggregate)) => {
                vec![Message::Aggregate(forged(aggregate, identity))]
            }
            (Deviation::InventCommittee, Message::LiveFor { live, place }) => {
                let own = Box::new(forger::own_committee((*live).clone(), identity));
                [own, live].map(|live| Message::LiveFor { live, place: place.clone() }).into()
            }
            (Deviation::StalePartial, Message::Propose(Command::SubmitPartial(partial))) => {
                let stale = self.remember(partial);
                stale.map(|stale| Message::Propose(Command::SubmitPartial(stale))).into_iter().collect()
            }
            (Deviation::SignTwoRecords, Message::Propose(Command::SignRecord(own))) => {
                let second = signed_otherwise(&own, identity);
                overheard.with(|heard| heard.handed_on = Some(second));
                Vec::new()
            }
            (
                Deviation::SignTwoRecords,
                message @ (Message::Record { .. } | Message::RecordSigned { .. }),
            ) => {
                let second = overheard.with(|heard| heard.handed_on).flatten();
                let further = second.map(|second| Message::RecordSigned { signatures: [second].into() });
                [message].into_iter().chain(further).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The partial of the header before this one's.
    fn remember(&mut self, partial: Partial) -> Option<Partial> {
        if self.partials.last().is_none_or(|last| last.header != partial.header) {
            self.partials.push(partial);
        }
        if self.partials.len() > 2 {
            self.partials.remove(0);
        }
        (self.partials.len() == 2).then(|| self.partials[0].clone())
    }
}

/// A signature on a fabricated record of the same round.
fn signed_otherwise(own: &RecordSignature, identity: &Identity) -> RecordSignature {
    let mut other = *own;
    other.record.0[0] ^= 1;
    other.signature = other.checkpoint().sign(identity);
    other
}

/// The same aggregate, falsely listing every client as a participant.
fn forged(mut aggregate: Aggregate, identity: &Identity) -> Aggregate {
    let len = aggregate.participants.len();
    if let Some(everybody) = Bitmap::from_ones(len, 0..len) {
        aggregate.participants = everybody;
        aggregate.signature = identity.sign(&aggregate.digest());
    }
    aggregate
}
