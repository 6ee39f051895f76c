//! An aggregator that holds server keys and sends each client forged rounds that never took place.
//!
//! A real committee needs a rare fault to skip a round, shrink its roster or begin another log. This one does all that in
//! seconds, in any order, and slightly mutates every third message. In a coded instance, it also asks for any number of
//! repeats of any recent first round, with any ranges.

use std::collections::BTreeMap;

use bytes::Bytes;
use litemap::LiteMap;
use zipnet_core::crypto::key::Signature;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Digest, Epoch, LogId, PeerId, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire;
use zipnet_core::wire::broadcast::Contents;
use zipnet_core::wire::message::{
    AnnouncedState, Announcement, Bundle, Header, HeaderSignature, LiveHeader, Message, Previous, Proof,
    Record, RecordSignature, Repeat, RosterServer,
};
use zipnet_core::wire::registry::ClientRegistry;
use zipnet_link::connection::transport::Channel;
use zipnet_sim_world::random::Random;

use super::forger::spoil;
use super::mutation::Mutator;
use super::parts::{coded_broadcast, protocol, remember, some_of, unsigned_aborts};
use super::ring::Ring;
use super::series::other_lots;

/// How many past headers and messages it can reuse.
const LATELY: usize = 6;

#[derive(Clone, Copy)]
enum Scene {
    Header,
    Record,
    Signatures,
    Disclaimers,
    Farewell,
    Refusal,
    Encore,
}

/// All variants. One that is listed twice is drawn twice as often.
const SCENES: [Scene; 11] = {
    use Scene::{Disclaimers, Encore, Farewell, Header, Record, Refusal, Signatures};
    [Header, Header, Header, Record, Record, Signatures, Disclaimers, Farewell, Refusal, Encore, Encore]
};

pub(super) struct ForgedRounds {
    random: Random,
    ring: Ring,
    plays: LiteMap<PeerId, Play>,
}

/// The forged history of one client. All lists are ordered newest first.
struct Play {
    random: Random,
    mutator: Mutator,
    /// The first real header.
    real: Header,
    log: LogId,
    /// The last round and record of each log.
    logs: BTreeMap<LogId, (Round, Previous)>,
    bundles: Vec<Bundle>,
    headers: Vec<Header>,
    /// The first rounds of a coded instance, with the client's place in them.
    firsts: Vec<(Header, Option<Proof>)>,
    /// Permille of headers in the current sequence that are repeats.
    repeats: u32,
    signatures: Vec<Vec<RecordSignature>>,
    said: Vec<Message>,
    /// The steps of the current sequence. Some are omitted, so that the client waits for them in vain.
    act: Vec<Scene>,
}

impl ForgedRounds {
    pub(super) const fn new(random: Random, ring: Ring) -> Self {
        Self { random, ring, plays: LiteMap::new() }
    }

    /// Whether a message of the protocol gets through to the real aggregator.
    pub(super) fn hears(&mut self, from: PeerId, message: &[u8]) -> bool {
        let Some(play) = self.plays.get_mut(&from) else { return true };
        if let Ok(Message::Bundle(bundle)) = wire::decode(message)
            && play.bundles.first() != Some(&bundle)
        {
            remember(&mut play.bundles, bundle, LATELY);
        }
        false
    }

    /// What is sent instead of a message of the protocol. `None` if it is for no client.
    pub(super) fn says(&mut self, to: PeerId, message: &[u8]) -> Option<Vec<(Channel, Bytes)>> {
        if !self.plays.contains_key(&to) {
            let Ok(Message::LiveFor { live, place }) = wire::decode(message) else { return None };
            let play =
                Play::new(self.random.fork(&to.to_string()), live.header, place.map(|place| place.bundle));
            self.plays.insert(to, play);
        }
        let play = self.plays.get_mut(&to)?;
        let said = (0..play.random.below(5)).filter_map(|_| play.next(&self.ring));
        Some(said.map(|message| protocol(&message)).collect())
    }
}

impl Play {
    fn new(random: Random, real: Header, bundle: Option<Bundle>) -> Self {
        let (mutator, headers, signatures, said) = Default::default();
        let (log, logs) = (real.log, [(real.log, (real.round, real.previous))].into());
        Self {
            random,
            mutator,
            real,
            log,
            logs,
            bundles: Vec::from_iter(bundle),
            headers,
            firsts: Vec::new(),
            repeats: 600,
            signatures,
            said,
            act: SCENES.into(),
        }
    }

    fn next(&mut self, ring: &Ring) -> Option<Message> {
        if self.random.permille(20) {
            self.act = SCENES.into_iter().filter(|_| self.random.permille(500)).collect();
            if self.real.params.code().is_some() {
                self.repeats = *self.random.pick(&[300, 600, 1_000])?;
            }
        }
        let signature = Signature::default();
        let mut message = match self.random.pick(&self.act)? {
            Scene::Header => self.header(ring)?,
            Scene::Record => self.record()?,
            Scene::Signatures => {
                Message::RecordSigned { signatures: recent(&self.signatures, &mut self.random)? }
            }
            Scene::Disclaimers => unsigned_aborts(&recent(&self.headers, &mut self.random)?),
            Scene::Farewell => {
                let server = *self.random.pick(&ring.peers())?;
                let standing = if self.random.permille(200) {
                    AnnouncedState::Leaving
                } else {
                    AnnouncedState::Departed
                };
                Message::Retired {
                    announcements: vec![Announcement {
                        log: self.log,
                        server,
                        epoch: Epoch(1),
                        counter: Counter(2),
                        standing,
                        signature,
                    }],
                }
            }
            Scene::Refusal => {
                let reason =
                    *self.random.pick(&[Refused::StaleEpoch, Refused::StaleEpoch, Refused::Barred])?;
                Message::BundleRefused { reason, last: self.random.pick(&self.bundles).cloned() }
            }
            Scene::Encore => return self.random.pick(&self.said).cloned(),
        };
        self.slip(&mut message);
        ring.sign(&mut message, &self.real.aggregator);
        self.slip(&mut message);
        if self.random.permille(100) {
            spoil(&mut message, &mut self.random);
        }
        remember(&mut self.said, message.clone(), LATELY);
        Some(message)
    }

    /// Occasionally applies a small mutation.
    fn slip<T: serde::Serialize + serde::de::DeserializeOwned>(&mut self, thing: &mut T) {
        if self.random.permille(100) {
            self.mutator.mutate(thing, &mut self.random);
        }
    }

    fn header(&mut self, ring: &Ring) -> Option<Message> {
        let random = &mut self.random;
        if random.permille(40) {
            self.log.0[0] = self.real.log.0[0] ^ random.pick(&[0, 1, 2])?;
        }
        let (round, previous) = self.logs.entry(self.log).or_default();
        round.0 += if random.permille(900) { 1 } else { *random.pick(&[0, 0, 2, 15])? };
        let mut header = Header {
            log: self.log,
            round: *round,
            nonce: random.bytes(),
            previous: *previous,
            repeat: None,
            ..self.real.clone()
        };
        // A round whose record has not been sent yet.
        if let Some(last) = self.headers.first().filter(|_| random.permille(100)) {
            header.previous.round = last.round;
        }
        if random.permille(250) {
            let (mut peers, real) = (ring.peers(), self.real.servers[0]);
            random.shuffle(&mut peers);
            let is_larger = random.permille(20);
            peers.truncate(1 + random.index(self.real.servers.len()) + usize::from(is_larger));
            peers.sort_unstable();
            header.servers = peers.into_iter().map(|peer| RosterServer { peer, ..real }).collect();
        } else if random.permille(150) {
            header.servers.remove(random.index(header.servers.len()));
        }
        let mut place = None;
        if let Some(own) =
            if random.permille(900) { self.bundles.first() } else { random.pick(&self.bundles) }
        {
            let others = (0..random.below(4)).map(|_| Bundle { peer: PeerId(random.bytes()), ..own.clone() });
            let mut registry = ClientRegistry::new();
            registry.apply(&Vec::from_iter(others.chain([own.clone()])), &[], Counter(1));
            (header.clients, place) = (registry.set(), registry.proof(&own.peer));
        }
        if header.params.code().is_some() {
            self.join_series(&mut header, &mut place);
        }
        self.slip(&mut header);
        if header.params.code().is_some() && header.repeat.is_none() {
            remember(&mut self.firsts, (header.clone(), place.clone()), LATELY);
        }
        let (log, round, digest, signature) =
            (header.log, header.round, header.digest(), Signature::default());
        let signatures = header.servers.iter().map(|listed| {
            let refused = self.some_of(header.clients.count, 10);
            HeaderSignature { log, round, header: digest, server: listed.peer, refused, signature }
        });
        let signatures = signatures.collect();
        remember(&mut self.headers, header.clone(), LATELY);
        Some(Message::LiveFor { live: Box::new(LiveHeader { header, signatures }), place })
    }

    /// Makes some headers a repeat of a recent first round, mostly with its parties.
    fn join_series(&mut self, header: &mut Header, place: &mut Option<Proof>) {
        let random = &mut self.random;
        let first = if random.permille(850) { self.firsts.first() } else { random.pick(&self.firsts) };
        let Some((first, first_place)) = first.filter(|_| random.permille(self.repeats)) else { return };
        let last = self.headers.first().unwrap_or(first).lots();
        let lots = if random.permille(200) { last } else { other_lots(last, random) };
        header.repeat = Some(Repeat { first: first.digest(), lots });
        if random.permille(900) {
            header.servers.clone_from(&first.servers);
        }
        if random.permille(900) {
            (header.clients, *place) = (first.clients, first_place.clone());
        }
    }

    fn record(&mut self) -> Option<Message> {
        let shown = recent(&self.headers, &mut self.random)?;
        let header = shown.digest();
        let broadcast = match shown.params.code() {
            Some(_) => coded_broadcast(shown.repeat.is_some(), &mut self.random),
            None => vec![*self.random.pick(&[0, 0xff])?; shown.params.vector_bytes()],
        };
        let mut record = Record {
            log: shown.log,
            round: shown.round,
            header,
            participants: self.some_of(shown.clients.count, 600),
            servers: shown.servers.iter().map(|listed| listed.peer).collect(),
            messages: Contents::read(&shown.params, &header, &broadcast)?.tree(),
            broadcast,
            previous: shown.previous.record,
            aggregate: Digest::default(),
            partials: vec![Digest::default(); shown.servers.len()],
            index: shown.round.0,
            chain: Digest::default(),
        };
        self.slip(&mut record);
        let (Record { log, round, messages, .. }, digest) = (&record, record.digest());
        let sign = |server: &PeerId| RecordSignature {
            log: *log,
            round: *round,
            record: digest,
            messages: *messages,
            server: *server,
            signature: Signature::default(),
        };
        let mut signatures: Vec<_> = record.servers.iter().map(sign).collect();
        remember(&mut self.signatures, signatures.clone(), LATELY);
        signatures.retain(|_| self.random.permille(850));
        if let Some((_, previous)) = self.logs.get_mut(log).filter(|(_, previous)| previous.round < *round) {
            (previous.round, previous.record) = (*round, digest);
        }
        Some(Message::Record { record, signatures })
    }

    fn some_of(&mut self, clients: u32, permille: u32) -> Bitmap {
        some_of(clients, permille, &mut self.random).expect("they are among them")
    }
}

/// Picks an item, biased towards the newest.
fn recent<T: Clone>(lately: &[T], random: &mut Random) -> Option<T> {
    if random.permille(600) { lately.first() } else { random.pick(lately) }.cloned()
}
