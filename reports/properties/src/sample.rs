//! Sample facts and a small harness for the tests of the properties.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::checks::{Mixed, Mixture, Strict};
use zipnet_core::crypto::key::{Identity, NodeSecret, PublicKey, Signature};
use zipnet_core::crypto::tree::Tree;
use zipnet_core::layout::coded::{Code, Decoded, Entry, LotRange};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{self, Done, Outbox, RequestId};
use zipnet_core::signatures::descriptor::{Declaration, Operators, Statement};
use zipnet_core::step::{self, Step};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, Epoch, GroupId, LogId, PeerId, RegistryVersion, Role, Round};
use zipnet_core::types::instance::Instance;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{
    Bundle, ClientSet, Envelope, Header, Previous, Record, Repeat, RosterServer,
};
use zipnet_core::{client, server, wire::broadcast};
use zipnet_facts::variable::{COMMITTEE_SECRET, INSTANCE, SECRET};
use zipnet_facts::{Fact, RoundEnd};
use zipnet_link::config::{Build, Config};

use crate::cluster::Cluster;
use crate::observation::{Internal, Seen, Start, Subject};
use crate::property::Property;

pub(super) const LOG: LogId = LogId([1; 32]);

/// Passes observations to one property, under a manual clock.
#[derive(Debug)]
pub(super) struct Judge<P> {
    pub(super) property: P,
    pub(super) cluster: Cluster,
    now: Time,
}

impl<P: Property> Judge<P> {
    pub(super) fn new(property: P) -> Self {
        Self { property, cluster: Cluster::default(), now: Time::default() }
    }

    /// Advances the clock.
    pub(super) fn pass(&mut self, time: Duration) {
        self.now = self.now.after(time);
    }

    pub(super) fn see(&mut self, name: &str, seen: Seen<'_>) -> Result<(), String> {
        if seen.is_for(self.property.follows_steps()) { self.see_at(&subject(name), seen) } else { Ok(()) }
    }

    pub(super) fn see_at(&mut self, subject: &Subject, seen: Seen<'_>) -> Result<(), String> {
        self.cluster.see(self.now, subject, seen);
        self.property.see(self.now, subject, seen, &self.cluster)
    }

    #[expect(clippy::needless_pass_by_value, reason = "tests make facts where they tell them")]
    pub(super) fn fact(&mut self, name: &str, fact: Fact) -> Result<(), String> {
        self.see(name, Seen::Fact(&fact))
    }

    /// Reports a fact from a Byzantine node.
    #[expect(clippy::needless_pass_by_value, reason = "tests make facts where they tell them")]
    pub(super) fn lie(&mut self, name: &str, fact: Fact) -> Result<(), String> {
        let liar = Subject { is_byzantine: true, ..subject(name) };
        self.see_at(&liar, Seen::Fact(&fact))
    }

    /// A client's keyring makes an envelope under the header of nonce 1.
    pub(super) fn envelope(&mut self, name: &str, round: u64, payload: Option<&[u8]>) -> Result<(), String> {
        self.mixed(name, round, payload, &[])
    }

    /// Makes an envelope of cover traffic whose body is `content`.
    pub(super) fn vector(&mut self, name: &str, round: u64, content: u8) -> Result<(), String> {
        self.mixed(name, round, None, &[content])
    }

    fn mixed(&mut self, name: &str, round: u64, payload: Option<&[u8]>, body: &[u8]) -> Result<(), String> {
        self.mix(name, round, Mixture::Envelope { payload }, &[], body)
    }

    /// A server's keyring makes a partial with these clients.
    pub(super) fn partial(&mut self, name: &str, round: u64, clients: &[&str]) -> Result<(), String> {
        let pads: Vec<_> = clients.iter().map(|client| (peer(client), [0; Mixed::HEAD])).collect();
        self.mix(name, round, Mixture::Partial { aggregate: Digest::default() }, &pads, &[])
    }

    fn mix(
        &mut self,
        name: &str,
        round: u64,
        what: Mixture<'_>,
        pads: &[(PeerId, [u8; Mixed::HEAD])],
        body: &[u8],
    ) -> Result<(), String> {
        let header = header(round, 1);
        let digest = header.digest();
        let mixed = Mixed { peer: peer(name), key: None, header: &header, digest, what, pads, body };
        self.see(name, Seen::Internal(Internal::Mixed(&mixed)))
    }

    /// A client's machine takes a step.
    pub(super) fn step(&mut self, name: &str, input: client::Input, effects: &Outbox) -> Result<(), String> {
        self.step_at(&subject(name), input, effects)
    }

    pub(super) fn step_at(
        &mut self,
        subject: &Subject,
        input: client::Input,
        effects: &Outbox,
    ) -> Result<(), String> {
        let input = &step::Input::Client(input);
        self.see_at(subject, Seen::Step(Step::Took { now: self.now, input, effects, wakes: Time::NEVER }))
    }

    /// A server's machine takes a step.
    pub(super) fn server_step(
        &mut self,
        name: &str,
        input: server::Input,
        effects: &Outbox,
    ) -> Result<(), String> {
        let input = &step::Input::Server(input);
        self.see(name, Seen::Step(Step::Took { now: self.now, input, effects, wakes: Time::NEVER }))
    }

    /// A client seals a coded envelope. A message is its request 1.
    pub(super) fn seal(
        &mut self,
        name: &str,
        header: &Header,
        (lot, payload): (u64, Option<&[u8]>),
    ) -> Result<(), String> {
        let (digest, log, round) = (header.digest(), header.log, header.round);
        let pads: Vec<_> = header
            .servers
            .iter()
            .map(|server| server.peer)
            .map(|server| (server, pad(peer(name), server, digest)))
            .collect();
        let what = Mixture::Envelope { payload };
        let mixed = Mixed { peer: peer(name), key: None, header, digest, what, pads: &pads, body: &[] };
        self.see(name, Seen::Internal(Internal::Mixed(&mixed)))?;
        let (epoch, signature) = (Epoch(1), Signature::default());
        let envelope = Envelope { log, round, header: digest, epoch, body: Vec::new(), signature }.into();
        let done = machine::Input::Done(Done::SealedCoded { envelope, entry: Entry::new(lot, 1) });
        self.step(name, done.into(), &Outbox::new())?;
        self.fact(name, Fact::Sealed { log, round, header: digest, servers: Vec::new() })?;
        payload.map_or(Ok(()), |_| {
            self.see(name, Seen::Internal(Internal::Sealed { request: RequestId(1), header: digest }))
        })
    }

    /// The roster makes its partials over these clients, and the coded round is finalized.
    pub(super) fn unblind(&mut self, header: &Header, clients: &[&str]) -> Result<(), String> {
        let (digest, what) = (header.digest(), Mixture::Partial { aggregate: Digest::default() });
        for name in ["server-1", "server-2"]
            .into_iter()
            .filter(|name| header.servers.iter().map(|server| server.peer).any(|it| it == peer(name)))
        {
            let pads: Vec<_> =
                clients.iter().map(|it| (peer(it), pad(peer(it), peer(name), digest))).collect();
            let mixed = Mixed { peer: peer(name), key: None, header, digest, what, pads: &pads, body: &[] };
            self.see(name, Seen::Internal(Internal::Mixed(&mixed)))?;
        }
        self.fact("server-1", coded_record(header, &Decoded::Garbled).finalized())
    }

    pub(super) fn cannot_tell(&self) -> Option<&'static str> {
        self.property.cannot_tell(&self.cluster)
    }
}

/// An honest node of this name.
pub(super) fn subject(name: &str) -> Subject {
    let role = match name.split('-').next() {
        Some("client") => Role::Client,
        Some("aggregator") => Role::Aggregator,
        _ => Role::Server,
    };
    let node = name.bytes().map(usize::from).sum();
    Subject { node, name: name.to_owned(), peer: peer(name), role, is_byzantine: false }
}

/// The peer that a name stands for.
pub(super) fn peer(name: &str) -> PeerId {
    PeerId(*zipnet_core::types::id::UniqueId::from_text(name).as_bytes())
}

/// The start of a process in group 1.
pub(super) fn started() -> Seen<'static> {
    started_in(1)
}

/// The start of a process in this group.
pub(super) fn started_in(group: u8) -> Seen<'static> {
    Seen::Started(Start { group: Some(GroupId([group; 32])), ..Start::default() })
}

/// The default settings of a role.
pub(super) fn configured(role: Role) -> Config {
    let secret = "00112233".repeat(8);
    let mut env =
        BTreeMap::from([(INSTANCE.to_owned(), "acme".to_owned()), (SECRET.to_owned(), secret.clone())]);
    env.extend((role == Role::Server).then_some((COMMITTEE_SECRET.to_owned(), secret)));
    Config::from_env(role, &env, Build::CURRENT).expect("the settings are valid").0
}

/// An operator's statement that names one server.
pub(super) fn statement(sequence: u64, server: u8) -> Statement {
    let declaration = Declaration {
        instance: "acme.mainnet".to_owned(),
        sequence,
        servers: [PeerId([server; 32])].into(),
        addresses: BTreeMap::new(),
        ended_logs: BTreeMap::new(),
    };
    declaration.sign(&Identity::from_secret(&NodeSecret::from_bytes([7; 32])))
}

/// A descriptor with this one statement.
pub(super) fn descriptor(statement: Statement) -> Operators {
    let instance = Instance::new("acme.mainnet").expect("the name is valid");
    Operators::new(instance, vec![statement], None, &Strict).expect("the statement is valid")
}

/// A node's bundle, without a valid signature.
pub(super) fn bundle(name: &str) -> Bundle {
    let Subject { peer, role, .. } = subject(name);
    let (instance, round_key, signature) = Default::default();
    Bundle { peer, role, instance, epoch: Epoch(1), round_key, floors: None, boot: None, signature }
}

fn roster_server(name: &str) -> RosterServer {
    RosterServer { peer: peer(name), epoch: Epoch(1), round_key: PublicKey::default(), boot: None }
}

/// A header of a round; `nonce` makes it unique.
pub(super) fn header(round: u64, nonce: u8) -> Header {
    Header {
        log: LOG,
        round: Round(round),
        nonce: [nonce; 32],
        group: GroupId([2; 32]),
        params: RoundParams::DEFAULT,
        previous: Previous::default(),
        servers: ["server-1", "server-2"].map(roster_server).to_vec(),
        clients: ClientSet { version: RegistryVersion(1), count: 2, root: Digest::default() },
        min_participants: 1,
        aggregator: peer("aggregator"),
        repeat: None,
    }
}

fn pad(client: PeerId, server: PeerId, header: Digest) -> [u8; Mixed::HEAD] {
    blake3::hash(&[client.0, server.0, header.0].concat()).into()
}

/// The header of a first round of a coded instance.
pub(super) fn first_header(round: u64) -> Header {
    Header { params: RoundParams::coded(Code::DEFAULT), ..header(round, 1) }
}

/// The header of a repeat of round 1.
pub(super) fn repeat_header(round: u64, start: u64, end: u64) -> Header {
    let repeat = Repeat { first: first_header(1).digest(), lots: LotRange { start, end } };
    Header { repeat: Some(repeat), ..first_header(round) }
}

/// The record of a coded round with both clients.
pub(super) fn coded_record(header: &Header, decoded: &Decoded) -> RecordSample {
    RecordSample(Record {
        header: header.digest(),
        participants: Bitmap::from_ones(2, [0, 1]).expect("in range"),
        broadcast: broadcast::encode(decoded, header.repeat.is_some(), false),
        ..record(header.round.0, Digest::default()).0
    })
}

/// A coded vector that held these messages.
pub(super) fn delivered(messages: &[&[u8]]) -> Decoded {
    let entry = |lot, message: &[u8]| Entry::new(lot, message.len().try_into().expect("it is short"));
    let messages: Vec<_> = (1..).zip(messages).map(|(lot, it)| (entry(lot, it), it.to_vec())).collect();
    Decoded::Delivered { entries: messages.iter().map(|(entry, _)| *entry).collect(), messages }
}

pub(super) fn header_digest(round: u64, nonce: u8) -> Digest {
    header(round, nonce).digest()
}

/// Marks a fact as replayed from before the process took part.
pub(super) fn again(fact: Fact) -> Fact {
    Fact::ReadAgain { again: Box::new(fact) }
}

pub(super) const fn lines_lost() -> Fact {
    Fact::LinesLost { count: 1 }
}

pub(super) const fn log_started(log: u8) -> Fact {
    Fact::LogStarted { log: LogId([log; 32]) }
}

/// The opening of a round with a roster of two servers.
pub(super) fn opened(round: u64, nonce: u8) -> Fact {
    Fact::RoundOpened {
        log: LOG,
        round: Round(round),
        index: round,
        header: header_digest(round, nonce),
        servers: vec![peer("server-1"), peer("server-2")],
        clients: 2,
        min_participants: 1,
        aggregator: peer("aggregator"),
    }
}

/// An envelope under the header of nonce 1.
pub(super) fn sealed(round: u64) -> Fact {
    Fact::Sealed { log: LOG, round: Round(round), header: header_digest(round, 1), servers: Vec::new() }
}

/// A partial under the header of nonce 1.
pub(super) fn made(round: u64, aggregate: u8, participants: u32, floor: u32) -> Fact {
    Fact::PartialMade {
        log: LOG,
        round: Round(round),
        header: header_digest(round, 1),
        aggregate: Digest([aggregate; 32]),
        participants,
        floor,
    }
}

/// A disclaimer of the header of nonce 1.
pub(super) fn disclaimed(round: u64) -> Fact {
    Fact::Disclaimed { round: Round(round), header: header_digest(round, 1) }
}

/// A partial in the log.
pub(super) fn partial(round: u64, header: Digest, aggregate: u8) -> Fact {
    partial_of(round, header, aggregate, "server-1")
}

/// A partial of this server in the log.
pub(super) fn partial_of(round: u64, header: Digest, aggregate: u8, server: &str) -> Fact {
    let (round, aggregate) = (Round(round), Digest([aggregate; 32]));
    Fact::PartialApplied { index: 1, round, header, aggregate, server: peer(server) }
}

/// A record with two servers and an empty broadcast.
#[derive(Clone, Debug)]
pub(super) struct RecordSample(pub(super) Record);

pub(super) fn record(round: u64, previous: Digest) -> RecordSample {
    RecordSample(Record {
        log: LOG,
        round: Round(round),
        header: header_digest(round, 1),
        participants: Bitmap::new(2),
        servers: vec![peer("server-1"), peer("server-2")],
        broadcast: vec![0; RoundParams::DEFAULT.vector_bytes()],
        messages: Tree::default(),
        previous,
        aggregate: Digest([1; 32]),
        partials: vec![Digest([2; 32]); 2],
        index: round,
        chain: Digest([3; 32]),
    })
}

impl RecordSample {
    pub(super) fn end(&self) -> RoundEnd {
        let record = &self.0;
        RoundEnd {
            log: record.log,
            round: record.round,
            index: record.index,
            term: Some(1),
            header: record.header,
            record: record.digest(),
            previous: record.previous,
            participants: record.participants.count_ones(),
            servers: record.servers.clone(),
            signed: record.servers.clone(),
            partials: record.servers.clone(),
        }
    }

    pub(super) fn finalized(&self) -> Fact {
        Fact::RoundFinalized { end: self.end() }
    }

    pub(super) fn applied(&self) -> Fact {
        Fact::RoundApplied { end: self.end() }
    }

    pub(super) fn seen(&self) -> Fact {
        Fact::RecordSeen {
            log: self.0.log,
            round: self.0.round,
            record: self.0.digest(),
            participants: self.0.participants.count_ones(),
            confirmed: true,
        }
    }

    pub(super) const fn whole(&self) -> Seen<'_> {
        Seen::Internal(Internal::Record(&self.0))
    }
}
