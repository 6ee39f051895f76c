//! Fixtures for the tests of the roles. One member of the cast is the machine under test, and the test scripts the
//! others. Headers and records are built directly from a `Plan`, without a committee, so they may break the committee's
//! rules.

use std::collections::VecDeque;
use std::time::Duration;

use zipnet_core::aggregator::{self, Aggregator};
use zipnet_core::checks::Checks;
use zipnet_core::client::{self, Client};
use zipnet_core::committee;
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::layout::fold::{Fold, xor_into};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::layout::slot::{Payload, message_tree};
use zipnet_core::machine::{Deadline, Done, Effect, Input, Job, Outbox, Report};
use zipnet_core::reader::{self, Reader};
use zipnet_core::server::{self, Server};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Digest, Epoch, LogId, PeerId, RegistryVersion, Role, Round, UniqueId};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{
    AnnouncedState, Announcement, Disclaimer, Envelope, Floors, Header, LiveHeader, Message, Previous,
    Record, RecordSignature, RosterServer,
};
use zipnet_core::wire::registry::ClientRegistry;
use zipnet_core::wire::ticks::Ticks;

use crate::fixture::{Binding, GROUP, LOG, Member, done};

pub(crate) const RESEND: Duration = Duration::from_secs(1);

pub(crate) struct Cast {
    pub(crate) servers: Vec<Member>,
    pub(crate) clients: Vec<Member>,
    pub(crate) aggregator: Member,
    pub(crate) params: RoundParams,
    pub(crate) instance: UniqueId,
}

/// The description of a round. `roster` and `clients` are indices into the cast, and `refused` into the registry.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) log: LogId,
    pub(crate) round: u64,
    pub(crate) roster: Vec<usize>,
    pub(crate) clients: Vec<usize>,
    pub(crate) version: u64,
    pub(crate) previous: (u64, Digest),
    pub(crate) min_participants: u32,
    pub(crate) refused: Vec<u32>,
    /// By default, the round covers the millisecond before it arrives, whenever that is.
    pub(crate) ticks: Option<Ticks>,
}

impl Plan {
    pub(crate) fn round(round: u64) -> Self {
        Self {
            log: LOG,
            round,
            roster: vec![0, 1, 2],
            clients: vec![0, 1, 2],
            version: 1,
            previous: (0, Digest::default()),
            min_participants: 2,
            refused: vec![],
            ticks: None,
        }
    }

    fn ticks(&self) -> Ticks {
        let timeline = self.round.try_into().unwrap_or(0);
        self.ticks.unwrap_or(Ticks { timeline, opened_ms: 0, period_ms: 1, count: 1 })
    }
}

impl Cast {
    /// Four servers, three clients and an aggregator; 4 slots of 48 bytes.
    pub(crate) fn new() -> Self {
        Self::with_clients(3)
    }

    pub(crate) fn with_clients(clients: usize) -> Self {
        let instance = UniqueId::from_text("the instance of the tests");
        let floors = Floors { participants: 2, servers: None };
        let member =
            |name: &str, role, floors| Member::with(name, role, instance, floors, Binding { bound: false });
        // Golden conversations name members by their position in peer id order, counting from one.
        let numbered = |kind: &str, count, role, floors| {
            let mut members = Member::numbered(kind, count, |name| member(name, role, floors));
            for (index, member) in members.iter_mut().enumerate() {
                member.name = format!("{kind}-{}", index + 1);
            }
            members
        };
        Self {
            servers: numbered("server", 4, Role::Server, Some(floors)),
            clients: numbered("client", clients, Role::Client, None),
            aggregator: member("aggregator", Role::Aggregator, None),
            params: RoundParams::new(4, 48, 16).unwrap(),
            instance,
        }
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &Member> {
        self.servers.iter().chain(&self.clients).chain([&self.aggregator])
    }

    fn member(&self, name: &str) -> &Member {
        self.members().find(|member| member.name == name).unwrap_or_else(|| panic!("no {name}"))
    }

    pub(crate) fn peer(&self, name: &str) -> PeerId {
        self.member(name).peer()
    }

    /// The input by which the member of this name is linked.
    pub(crate) fn link(&self, name: &str) -> Input {
        Input::Linked { peer: self.peer(name), role: self.member(name).bundle.role }
    }

    pub(crate) fn name(&self, peer: &PeerId) -> String {
        let member = self.members().find(|member| member.peer() == *peer);
        member.map_or_else(|| "a stranger".into(), |member| member.name.clone())
    }

    pub(crate) fn server(&self, index: usize) -> PeerId {
        self.servers[index].peer()
    }

    pub(crate) fn client(&self, index: usize) -> PeerId {
        self.clients[index].peer()
    }

    pub(crate) fn registry(&self, version: u64, clients: &[usize]) -> ClientRegistry {
        let bundles = clients.iter().map(|index| self.clients[*index].bundle.clone()).collect();
        ClientRegistry::from_parts(RegistryVersion(version), Counter(version), bundles).unwrap()
    }

    /// That registry as a server sends it.
    pub(crate) fn registry_message(&self, log: LogId, version: u64, clients: &[usize]) -> Message {
        let clients = self.registry(version, clients).bundles().to_vec();
        Message::Registry { log, version: RegistryVersion(version), counter: Counter(version), clients }
    }

    /// The header and the record of a round in which all clients send cover traffic.
    pub(crate) fn covered_round(&mut self, plan: &Plan) -> (LiveHeader, Record) {
        let live = self.live(plan);
        let envelopes: Vec<_> = (0..3).map(|client| (client, self.envelope(client, &live).body)).collect();
        let record = self.record(plan, &live, &envelopes);
        (live, record)
    }

    pub(crate) fn live(&mut self, plan: &Plan) -> LiveHeader {
        let mut nonce = [0x20; 32];
        plan.ticks().write(&mut nonce);
        let header = Header {
            log: plan.log,
            round: Round(plan.round),
            nonce,
            group: GROUP,
            params: self.params,
            previous: Previous {
                round: Round(plan.previous.0),
                record: plan.previous.1,
                state: Digest::default(),
            },
            servers: plan
                .roster
                .iter()
                .map(|index| RosterServer::from(&self.servers[*index].bundle))
                .collect(),
            clients: self.registry(plan.version, &plan.clients).set(),
            min_participants: plan.min_participants,
            aggregator: self.aggregator.peer(),
            repeat: None,
        };
        self.sign_header(header, &plan.roster, &plan.refused)
    }

    pub(crate) fn sign_header(&mut self, header: Header, roster: &[usize], refused: &[u32]) -> LiveHeader {
        let signatures =
            roster.iter().map(|index| self.servers[*index].sign_header(&header, refused)).collect();
        LiveHeader { header, signatures }
    }

    /// A cover envelope from a client other than the one under test.
    pub(crate) fn envelope(&mut self, client: usize, live: &LiveHeader) -> Envelope {
        self.clients[client].envelope(live.header.clone().into(), Payload::blank(&live.header.params), true)
    }

    /// The record that the committee makes of these envelopes.
    pub(crate) fn record(
        &mut self,
        plan: &Plan,
        live: &LiveHeader,
        envelopes: &[(usize, Vec<u8>)],
    ) -> Record {
        let registry = self.registry(plan.version, &plan.clients);
        let mut fold = Fold::new(self.params.vector_bytes());
        let mut participants = Bitmap::new(live.header.clients.count);
        for (client, body) in envelopes {
            fold.add(body).unwrap();
            participants.set(registry.index_of(&self.client(*client)).unwrap());
        }
        let clients =
            participants.iter_ones().map(|place| PadParty::from(registry.at(place).unwrap().1)).collect();
        let header = live.header.clone().into();
        let job =
            Job::MakePartial { key_epoch: Epoch(1), header, aggregate: Digest::default(), clients, registry };
        let mut broadcast = fold.into_body();
        let mut partials = Vec::new();
        for index in &plan.roster {
            let partial = done!(self.servers[*index], job, PartialMade);
            xor_into(&mut broadcast, &partial.body);
            partials.push(partial.digest());
        }
        Record {
            log: live.header.log,
            round: live.header.round,
            header: live.header.digest(),
            participants,
            servers: plan.roster.iter().map(|index| self.server(*index)).collect(),
            messages: message_tree(&self.params, &live.header.digest(), &broadcast),
            broadcast,
            previous: plan.previous.1,
            aggregate: Digest::default(),
            partials,
            index: 10 * live.header.round.0,
            chain: Digest([0x55; 32]),
        }
    }

    pub(crate) fn sign_record(&mut self, record: &Record, servers: &[usize]) -> Vec<RecordSignature> {
        let Record { log, round, messages, .. } = *record;
        let job = Job::SignRecord { log, round, record: record.digest(), messages };
        servers.iter().map(|index| done!(self.servers[*index], job, RecordSigned)).collect()
    }

    /// The message that carries `record` with the signatures of these servers.
    pub(crate) fn record_message(&mut self, record: &Record, servers: &[usize]) -> Message {
        Message::Record { record: record.clone(), signatures: self.sign_record(record, servers) }
    }

    /// These servers' disclaimers of `header`.
    pub(crate) fn disclaim(&mut self, header: &Header, servers: &[usize]) -> Vec<Disclaimer> {
        let Header { log, round, .. } = *header;
        let job = Job::Disclaim { key_epoch: Epoch(1), log, round, header: header.digest() };
        servers.iter().map(|index| done!(self.servers[*index], job, Disclaimed)).collect()
    }

    pub(crate) fn announce(&mut self, server: usize, standing: AnnouncedState) -> Announcement {
        self.servers[server].announce(2, standing)
    }

    /// The configuration of the first server.
    pub(crate) fn server_config(&self) -> server::Config {
        server::Config {
            committee: committee::Config { instance: self.instance, group: GROUP, params: self.params },
            me: self.server(0),
            floors: Floors { participants: 2, servers: None },
            round_period: Duration::from_secs(10),
            round_deadline: Duration::from_secs(30),
            aggregator: None,
            standbys: Vec::new(),
            gates_clients: false,
            max_absent: None,
            first_round_voters: 3,
            resend: RESEND,
            rekey_after: Duration::from_secs(3600),
            key_age_max: Duration::from_secs(7200),
            partial_budget: Duration::from_secs(2),
            stop_budget: Duration::from_secs(4),
        }
    }

    pub(crate) fn aggregator_config(&self) -> aggregator::Config {
        aggregator::Config {
            me: self.aggregator.peer(),
            instance: self.instance,
            epoch: Epoch(1),
            params: self.params,
            pins: vec![],
            bootstrap: vec![],
            believed: aggregator::TrustedServers::default(),
            fold_deadline: Some(Duration::from_secs(2)),
            resend: RESEND,
            expire_after: Duration::from_secs(60),
        }
    }

    /// The configuration of the first client.
    pub(crate) fn client_config(&self) -> client::Config {
        client::Config {
            me: self.client(0),
            instance: self.instance,
            epoch: Epoch(1),
            pins: vec![],
            min_servers: None,
            gates_servers: false,
            cadence: 1,
            params: self.params,
            queue_max: 4,
            resend: RESEND,
            key_age_max: Duration::from_secs(200_000),
            rekey_after: Duration::from_secs(24 * 60 * 60),
        }
    }

    /// The configuration of a reader without pins, which starts at the oldest record that it receives.
    pub(crate) fn reader_config(&self) -> reader::Config {
        reader::Config { pins: vec![], min_servers: None, from: None, params: self.params, resend: RESEND }
    }
}

/// A machine under test.
pub(crate) trait Machine {
    type Input: From<Input>;
    fn handle(&mut self, now: Time, input: Self::Input, out: &mut Outbox);
    fn deadline(&self) -> Deadline;
    /// The member whose keyring performs the machine's jobs.
    fn member(cast: &mut Cast) -> &mut Member;
}

macro_rules! machine {
    ($machine:ident, $input:ty, |$cast:ident| $member:expr) => {
        impl<C: Checks> Machine for $machine<C> {
            type Input = $input;
            fn handle(&mut self, now: Time, input: Self::Input, out: &mut Outbox) {
                Self::handle(self, now, input, out);
            }
            fn deadline(&self) -> Deadline {
                Self::deadline(self)
            }
            fn member($cast: &mut Cast) -> &mut Member {
                $member
            }
        }
    };
}

machine!(Server, server::Input, |cast| &mut cast.servers[0]);
machine!(Aggregator, Input, |cast| &mut cast.aggregator);
machine!(Client, client::Input, |cast| &mut cast.clients[0]);
machine!(Reader, Input, |_cast| unreachable!("a reader has no secret"));

/// The machine under test among its cast. Jobs are performed at once.
pub(crate) struct Play<M> {
    pub(crate) cast: Cast,
    pub(crate) machine: M,
    pub(crate) now: Time,
}

impl<M: Machine> Play<M> {
    pub(crate) fn new(cast: Cast, machine: M) -> Self {
        Self { cast, machine, now: Time::default() }
    }

    /// Feeds an input and the results of the jobs that it causes. Returns all effects in order.
    pub(crate) fn feed(&mut self, input: impl Into<M::Input>) -> Vec<Effect> {
        let mut inputs = VecDeque::from([input.into()]);
        let (mut effects, mut out) = (Vec::new(), Outbox::new());
        while let Some(input) = inputs.pop_front() {
            self.machine.handle(self.now, input, &mut out);
            while let Some(effect) = out.pop() {
                if let Effect::Work(job) = &effect {
                    let member = M::member(&mut self.cast);
                    let done = member.keyring.perform(job, || [0x5a; 32]);
                    if let Done::BundleMade(bundle) | Done::KeyPrepared(bundle) = &done {
                        member.bundle = bundle.clone();
                    }
                    inputs.push_back(Input::Done(done).into());
                }
                effects.push(effect);
            }
        }
        effects
    }

    pub(crate) fn hear(&mut self, from: PeerId, message: &Message) -> Vec<Effect> {
        self.feed(Input::Received { from, bytes: wire::encode(message).to_vec().into() })
    }

    pub(crate) fn tick(&mut self) -> Vec<Effect> {
        self.feed(Input::Tick)
    }

    /// Lets time pass, with a tick at its end.
    pub(crate) fn wait(&mut self, duration: Duration) -> Vec<Effect> {
        self.now = self.now.after(duration);
        self.tick()
    }
}

/// The messages that were sent, with their receivers.
pub(crate) fn sent(effects: &[Effect]) -> Vec<(PeerId, Message)> {
    let decoded = |effect: &Effect| match effect {
        Effect::Send { to, bytes } => Some((*to, wire::decode(bytes).unwrap())),
        _ => None,
    };
    effects.iter().filter_map(decoded).collect()
}

/// The receivers of the sent messages that match.
pub(crate) fn receivers(effects: &[Effect], is_meant: fn(&Message) -> bool) -> Vec<PeerId> {
    sent(effects).into_iter().filter(|(_, message)| is_meant(message)).map(|(to, _)| to).collect()
}

/// The peer id of the cast's aggregator.
pub(crate) fn aggregator<M>(play: &Play<M>) -> PeerId {
    play.cast.aggregator.peer()
}

pub(crate) fn refusals(effects: &[Effect]) -> Vec<Refused> {
    let reason = |effect: &Effect| match effect {
        Effect::Report(Report::Refused { reason, .. }) => Some(*reason),
        _ => None,
    };
    effects.iter().filter_map(reason).collect()
}
