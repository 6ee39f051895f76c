//! Test vectors of the committee's state machine: a short log with every kind of command, the result of each entry, and
//! the commands behind each record.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};
use zipnet_core::checks::Strict;
use zipnet_core::committee::{BARRED_ROUNDS, Committee, Config};
use zipnet_core::crypto::key::{NodeSecret, PublicKey, Signature};
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::keyring::Keyring;
use zipnet_core::layout::fold::Fold;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::layout::slot::Payload;
use zipnet_core::machine::{Done, Job};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Digest, Epoch, GroupId, LogId, PeerId, Role, Round, UniqueId};
use zipnet_core::types::instance::Instance;
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::message::{Aggregate, AnnouncedState, Bundle, Command, Floors, Header, Previous};
use zipnet_core::wire::{decode_command, encode, encode_command};

use super::{GROUP, LOG, check, hex, sample};
use crate::fixture::{changed, done};

struct Actor {
    keyring: Keyring,
    bundle: Bundle,
}

impl Actor {
    fn new(name: &str, role: Role, servers: Option<u32>) -> Self {
        let seed = *blake3::hash(name.as_bytes()).as_bytes();
        let floors = (role == Role::Server).then_some(Floors { participants: 2, servers });
        let group = (role == Role::Server).then_some(GROUP);
        let instance = Instance::new("testnet").expect("the name is good").id();
        let mut keyring = Keyring::new(&NodeSecret::from_bytes(seed), role, instance, group, floors, seed);
        let job = Job::MakeBundle { epoch: Epoch(1), fresh_key: true };
        let Done::BundleMade(bundle) = keyring.perform(&job, || [0x5a; 32]) else { panic!("it is a bundle") };
        Self { keyring, bundle }
    }

    fn all(kind: &str, role: Role, servers: &[Option<u32>]) -> Vec<Self> {
        let all = servers.iter().enumerate();
        let mut all: Vec<_> =
            all.map(|(place, floor)| Self::new(&format!("{kind} {place}"), role, *floor)).collect();
        all.sort_by_key(|actor| actor.bundle.peer);
        all
    }

    fn renew(&mut self) {
        let job = Job::MakeBundle { epoch: self.bundle.epoch.next(), fresh_key: true };
        self.bundle = done!(self, job, BundleMade);
    }

    fn announce(&mut self, counter: u64, standing: AnnouncedState) -> Command {
        let job = Job::Announce { log: LOG, epoch: self.bundle.epoch, counter: Counter(counter), standing };
        let announcement = done!(self, job, Announced);
        match standing {
            AnnouncedState::Registered => {
                Command::RegisterServer { bundle: self.bundle.clone(), announcement }
            }
            AnnouncedState::Departed => Command::DepartServer(announcement),
            AnnouncedState::Leaving => Command::RetireServer(announcement),
        }
    }

    fn testify(&mut self, server: &Bundle) -> Command {
        let job = Job::Testify { log: LOG, server: server.peer, epoch: server.epoch };
        Command::TestifyDead(done!(self, job, Testified))
    }

    fn approve(&mut self, aggregator: &Bundle) -> Command {
        let job = Job::Approve { log: LOG, bundle: aggregator.clone() };
        Command::ApproveAggregator(done!(self, job, Approved))
    }

    fn refuse(&mut self, counter: u64, client: &Bundle, refuse: bool) -> Command {
        let (client, epoch) = (client.peer, client.epoch);
        let job = Job::Refuse { log: LOG, counter: Counter(counter), client, epoch, refuse };
        Command::RefuseClient(done!(self, job, RefusalSigned))
    }

    fn change<'a>(
        &mut self,
        counter: u64,
        register: impl IntoIterator<Item = &'a Bundle>,
        expire: &[(PeerId, Epoch)],
    ) -> Command {
        let register = register.into_iter().cloned().collect();
        let job = Job::SignBatch { log: LOG, counter: Counter(counter), register, expire: expire.to_vec() };
        Command::ChangeClients(*done!(self, job, BatchSigned))
    }
}

/// A mutation of a command, and the reason for which the result is refused.
type Change<T> = (Refused, fn(&mut T));

struct Story {
    committee: Committee<Strict>,
    params: RoundParams,
    index: u64,
    entries: Vec<Value>,
    records: Vec<Value>,
    kinds: BTreeSet<u8>,
}

impl Story {
    fn put(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.index += 1;
        self.committee.chain(self.index, bytes);
        let judged = match decode_command(bytes) {
            Ok(command) => self.committee.apply(self.index, &command, &mut Vec::new()),
            Err(_) => Err(Refused::Malformed),
        };
        self.entries.push(json!({
            "index": self.index,
            "bytes": hex(bytes),
            "refused": judged.err().map(Refused::name),
            "snapshot": hex(blake3::hash(&self.committee.snapshot()).as_bytes()),
        }));
        judged
    }

    /// Appends a command that must be accepted. The first of each kind is preceded by refused variants, the last of
    /// which has a bad signature, and is followed by its replay.
    fn enter(&mut self, command: &Command) {
        let bytes = encode_command(command);
        let is_first = self.kinds.insert(bytes[1]);
        let is_signed = !matches!(command, Command::StartLog { .. } | Command::OpenRound(_));
        if is_first {
            self.refuse_similar(command);
        }
        if is_first && is_signed {
            let mut forged = bytes.to_vec();
            *forged.last_mut().expect("it ends with its signature") ^= 1;
            assert_eq!(self.put(&forged), Err(Refused::BadSignature));
        }
        self.put(&bytes).expect("the story is in order");
        if is_first {
            self.put(&bytes).expect_err("nothing is accepted twice");
        }
    }

    fn refuse(&mut self, command: &Command, reason: Refused) {
        assert_eq!(self.put(&encode_command(command)), Err(reason));
    }

    fn header(&self) -> Header {
        let round = self.committee.opened().next();
        Header {
            log: LOG,
            round,
            nonce: *blake3::hash(&round.0.to_le_bytes()).as_bytes(),
            group: GROUP,
            params: self.params,
            previous: self.committee.previous(),
            servers: self.committee.roster(),
            clients: self.committee.clients().set(),
            min_participants: 2,
            aggregator: self.committee.aggregator().expect("it was approved").peer,
            repeat: None,
        }
    }

    fn open(&mut self) {
        self.enter(&Command::OpenRound(self.header()));
    }

    fn sign_header(&self, server: &mut Actor, refused: &[u32]) -> Command {
        let open = self.committee.open().expect("a round is open");
        let job = Job::SignHeader {
            key_epoch: server.bundle.epoch,
            log: LOG,
            round: open.header.round,
            header: open.digest,
            refused: bits(open.header.clients.count, refused),
        };
        Command::SignHeader(done!(server, job, HeaderSigned))
    }

    /// These servers sign the header. The last one refuses the clients at these indices.
    fn sign(&mut self, servers: &mut [Actor], refused: &[u32]) {
        let (last, others) = servers.split_last_mut().expect("there are servers");
        for server in others {
            self.enter(&self.sign_header(server, &[]));
        }
        self.enter(&self.sign_header(last, refused));
    }

    fn aggregate(&self, aggregator: &mut Actor, places: &[u32], body: Vec<u8>) -> Aggregate {
        let open = self.committee.open().expect("a round is open");
        let job = Job::SignAggregate {
            log: LOG,
            round: open.header.round,
            header: open.digest,
            participants: bits(open.header.clients.count, places),
            body,
        };
        *done!(aggregator, job, AggregateSigned)
    }

    /// The clients at these indices take part, the first with a message. These servers then submit their partials.
    fn mix(&mut self, clients: &mut [Actor], places: &[u32], aggregator: &mut Actor, servers: &mut [Actor]) {
        let open = self.committee.open().expect("a round is open").clone();
        let mut fold = Fold::new(self.params.vector_bytes());
        let mut ends = Vec::new();
        for (turn, place) in places.iter().enumerate() {
            let (peer, bundle) = open.clients.at(*place).expect("it is registered");
            let client = clients.iter_mut().find(|client| client.bundle.peer == *peer).expect("a client");
            let payload = Payload::new(b"hello", &self.params).expect("it fits");
            let job =
                Job::Seal { header: Arc::clone(&open.header), epoch: bundle.epoch, payload, cover: turn > 0 };
            match client.keyring.perform(&job, || [0x5a; 32]) {
                Done::Sealed { envelope, .. } => fold.add(&envelope.body).expect("the length fits"),
                other => panic!("{other:?}"),
            }
            ends.push(PadParty::from(bundle));
        }
        let aggregate = self.aggregate(aggregator, places, fold.into_body());
        self.enter(&Command::SubmitAggregate(aggregate.clone()));
        let clients: Arc<[PadParty]> = ends.into();
        for server in servers {
            let job = Job::MakePartial {
                key_epoch: server.bundle.epoch,
                header: Arc::clone(&open.header),
                aggregate: aggregate.digest(),
                clients: Arc::clone(&clients),
                registry: open.clients.clone(),
            };
            self.enter(&Command::SubmitPartial(*done!(server, job, PartialMade)));
        }
    }

    /// All servers of the newest record sign it.
    fn confirm(&mut self, servers: &mut [Actor]) {
        let previous = self.committee.previous();
        let messages = self.committee.records().back().expect("there is one").record.messages;
        for server in servers {
            let job = Job::SignRecord { log: LOG, round: previous.round, record: previous.record, messages };
            self.enter(&Command::SignRecord(done!(server, job, RecordSigned)));
        }
        let signed = self.committee.records().back().expect("there is one");
        self.records.push(json!({
            "digest": previous.record.to_string(),
            "state": previous.state.to_string(),
            "message": hex(&encode(&signed.message())),
        }));
    }

    /// Appends variants of `command` that are each refused because of one field.
    fn refuse_similar(&mut self, command: &Command) {
        match command {
            Command::OpenRound(it) => self.refuse_changed(
                Command::OpenRound,
                it,
                &[
                    (Refused::WrongLog, |it| it.log = LogId::default()),
                    (Refused::WrongGroup, |it| it.group = GroupId::default()),
                    (Refused::ParamsMismatch, |it| it.params = RoundParams::DEFAULT),
                    (Refused::WrongRound, |it| it.round = it.round.next()),
                    (Refused::WrongRegistry, |it| it.clients.count = 2),
                    (Refused::NotAggregator, |it| it.aggregator = it.servers[0].peer),
                    (Refused::UnsortedRoster, |it| it.servers.clear()),
                    (Refused::UnsortedRoster, |it| it.servers.reverse()),
                    (Refused::WrongRoster, |it| it.servers[0].epoch = Epoch(2)),
                    (Refused::WrongRoster, |it| it.servers[0].peer = PeerId::default()),
                    (Refused::RosterTooSmall, |it| it.servers.truncate(4)),
                    (Refused::BelowFloor, |it| it.min_participants = 1),
                    (Refused::TooFewParticipants, |it| it.min_participants = 4),
                ],
            ),
            Command::SignHeader(it) => self.refuse_changed(
                Command::SignHeader,
                it,
                &[
                    (Refused::WrongRound, |it| it.round = it.round.next()),
                    (Refused::WrongHeader, |it| it.header = Digest::default()),
                    (Refused::NotInRoster, |it| it.server = PeerId::default()),
                    (Refused::WrongLength, |it| it.refused = Bitmap::new(2)),
                ],
            ),
            Command::SubmitAggregate(it) => self.refuse_changed(
                Command::SubmitAggregate,
                it,
                &[
                    (Refused::WrongLength, |it| it.body.truncate(1)),
                    (Refused::WrongLength, |it| it.participants = Bitmap::new(2)),
                    (Refused::RefusedClient, |it| it.participants = bits(3, &[0, 1])),
                    (Refused::TooFewParticipants, |it| it.participants = bits(3, &[0])),
                ],
            ),
            Command::SubmitPartial(it) => self.refuse_changed(
                Command::SubmitPartial,
                it,
                &[
                    (Refused::NotInRoster, |it| it.server = PeerId::default()),
                    (Refused::WrongAggregate, |it| it.aggregate = Digest::default()),
                    (Refused::WrongLength, |it| it.body.truncate(1)),
                ],
            ),
            Command::SignRecord(it) => self.refuse_changed(
                Command::SignRecord,
                it,
                &[
                    (Refused::UnknownRecord, |it| it.record = Digest::default()),
                    (Refused::WrongRound, |it| it.round = it.round.next()),
                    (Refused::NotInRoster, |it| it.server = PeerId::default()),
                ],
            ),
            Command::RegisterServer { bundle, announcement } => {
                let register = |(bundle, announcement)| Command::RegisterServer { bundle, announcement };
                self.refuse_changed(
                    register,
                    &(bundle.clone(), *announcement),
                    &[
                        (Refused::WrongRole, |(bundle, _)| bundle.role = Role::Client),
                        (Refused::WrongRole, |(bundle, _)| bundle.floors = None),
                        (Refused::WrongRole, |(_, word)| word.standing = AnnouncedState::Leaving),
                        (Refused::Malformed, |(_, word)| word.epoch = Epoch(2)),
                        (Refused::NotVoter, |(bundle, word)| {
                            (bundle.peer, word.server) = Default::default();
                        }),
                        (Refused::WrongInstance, |(bundle, _)| bundle.instance = UniqueId::default()),
                        (Refused::WeakKey, |(bundle, _)| bundle.round_key = PublicKey::default()),
                        (Refused::BadSignature, |(bundle, _)| bundle.signature = Signature::default()),
                    ],
                );
            }
            Command::DepartServer(it) => self.refuse_changed(
                Command::DepartServer,
                it,
                &[
                    (Refused::Malformed, |it| it.standing = AnnouncedState::Leaving),
                    (Refused::NotRegistered, |it| it.server = PeerId::default()),
                    (Refused::StaleEpoch, |it| it.epoch = Epoch(2)),
                    (Refused::StaleCounter, |it| it.counter = Counter(1)),
                ],
            ),
            Command::TestifyDead(it) => self.refuse_changed(
                Command::TestifyDead,
                it,
                &[
                    (Refused::NotVoter, |it| it.server = it.witness),
                    (Refused::NotRegistered, |it| it.server = PeerId::default()),
                ],
            ),
            Command::ApproveAggregator(it) => self.refuse_changed(
                Command::ApproveAggregator,
                it,
                &[
                    (Refused::WrongRole, |it| it.bundle.role = Role::Client),
                    (Refused::NotVoter, |it| it.server = PeerId::default()),
                ],
            ),
            Command::StartLog { .. }
            | Command::RetireServer(_)
            | Command::ChangeClients(_)
            | Command::RefuseClient(_) => {}
        }
    }

    fn refuse_changed<T: Clone>(&mut self, command: fn(T) -> Command, good: &T, changes: &[Change<T>]) {
        for (reason, change) in changes {
            self.refuse(&command(changed(good, change)), *reason);
        }
    }
}

fn bits(places: u32, ones: &[u32]) -> Bitmap {
    Bitmap::from_ones(places, ones.iter().copied()).expect("they are inside")
}

#[test]
fn machine() {
    let params = RoundParams::new(4, 17, 5).expect("the parameters are good");
    let instance = Instance::new("testnet").expect("the name is good").id();
    let mut servers = Actor::all("server", Role::Server, &[None, Some(2), Some(3), Some(2), None]);
    let mut clients = Actor::all("client", Role::Client, &[None; 21]);
    let bundles: Vec<Bundle> = clients.iter().map(|client| client.bundle.clone()).collect();
    let [mut first, mut second] = ["first", "second"].map(|name| Actor::new(name, Role::Aggregator, None));
    let mut rivals = Actor::all("rival", Role::Aggregator, &[None; 8]);
    let voters: BTreeSet<PeerId> = servers.iter().map(|server| server.bundle.peer).collect();
    let mut story = Story {
        committee: Committee::new(Config { instance, group: GROUP, params }, Strict),
        params,
        index: 0,
        entries: Vec::new(),
        records: Vec::new(),
        kinds: BTreeSet::new(),
    };
    story.committee.set_voters(voters.clone());

    story.enter(&Command::StartLog { log: LOG });
    for server in &mut servers {
        story.enter(&server.announce(1, AnnouncedState::Registered));
    }
    let batch = first.change(1, &bundles[..3], &[]);
    story.refuse(&batch, Refused::NotAggregator);
    for server in &mut servers[..3] {
        story.enter(&server.approve(&first.bundle));
    }
    story.enter(&batch);
    story.refuse(&first.change(2, [&servers[0].bundle], &[]), Refused::WrongRole);
    story.refuse(&first.change(2, [&bundles[0]], &[]), Refused::StaleEpoch);
    story.put(&[1, 99]).expect_err("there is no such command");
    // The index that is left out carries no command.
    story.index += 1;

    story.open();
    story.sign(&mut servers, &[1]);
    story.mix(&mut clients, &[0, 2], &mut first, &mut servers);
    story.confirm(&mut servers);

    // A server departs during a round and returns, which ends its refusal and voids the testimony against it. The
    // header names a wrong history: no honest server would sign it, but the state machine opens the round.
    story.refuse(&servers[2].refuse(1, &bundles[3], true), Refused::NotInRegistry);
    let renewed = Bundle { epoch: Epoch(2), ..bundles[1].clone() };
    story.refuse(&servers[2].refuse(1, &renewed, true), Refused::StaleEpoch);
    story.enter(&servers[2].refuse(1, &bundles[1], true));
    let bundle = servers[2].bundle.clone();
    let testimony = servers[0].testify(&bundle);
    story.enter(&testimony);
    story.enter(&Command::OpenRound(Header { previous: Previous::default(), ..story.header() }));
    let aggregate = Command::SubmitAggregate(story.aggregate(&mut first, &[0, 1], Vec::new()));
    story.refuse(&aggregate, Refused::NotLive);
    story.enter(&servers[2].announce(2, AnnouncedState::Departed));
    story.refuse(&aggregate, Refused::NoRound);
    story.refuse(&servers[2].refuse(2, &bundles[0], true), Refused::NotRegistered);
    servers[2].renew();
    story.refuse(&servers[2].announce(2, AnnouncedState::Registered), Refused::StaleCounter);
    story.enter(&servers[2].announce(3, AnnouncedState::Registered));
    story.refuse(&testimony, Refused::StaleEpoch);
    story.refuse(&servers[2].refuse(1, &bundles[0], true), Refused::StaleCounter);

    // Another server changes its keys during a round.
    story.open();
    servers[0].renew();
    story.enter(&servers[0].announce(2, AnnouncedState::Registered));

    // One server departs and then retires. Another is retired by the testimonies of two of the other three.
    let mut gone = servers.remove(3);
    story.enter(&gone.announce(2, AnnouncedState::Departed));
    story.enter(&gone.announce(3, AnnouncedState::Leaving));
    story.refuse(&gone.testify(&servers[3].bundle), Refused::NotVoter);
    story.open();
    let dead = servers.remove(3);
    for witness in &mut servers[..2] {
        story.enter(&witness.testify(&dead.bundle));
    }

    // With only one client left, a barred client may return as soon as its refusal is withdrawn.
    story.enter(&servers[1].refuse(1, &bundles[2], true));
    let back = first.change(2, [&bundles[2]], &[]);
    story.refuse(&back, Refused::Barred);
    story.enter(&servers[1].refuse(2, &bundles[2], false));
    story.enter(&back);

    // The aggregator is replaced during a round, and a server exceeds its limit of candidates. A candidate's later
    // bundle voids the approval of its earlier one.
    story.open();
    story.enter(&servers[0].approve(&second.bundle));
    for rival in &rivals[..7] {
        story.enter(&servers[0].approve(&rival.bundle));
    }
    story.refuse(&servers[0].approve(&rivals[7].bundle), Refused::TooMany);
    let before = rivals[0].bundle.clone();
    rivals[0].renew();
    story.enter(&servers[1].approve(&rivals[0].bundle));
    story.refuse(&servers[2].approve(&before), Refused::StaleEpoch);
    story.enter(&servers[2].approve(&second.bundle));

    // A server that has announced its retirement serves until it departs.
    story.enter(&servers[1].announce(2, AnnouncedState::Leaving));
    story.open();
    story.sign(&mut servers, &[]);
    story.mix(&mut clients, &[1, 0], &mut second, &mut servers);
    story.confirm(&mut servers);
    story.open();
    let mut gone = servers.remove(1);
    let departure = gone.announce(3, AnnouncedState::Departed);
    gone.renew();
    let back = gone.announce(4, AnnouncedState::Registered);
    story.refuse(&back, Refused::Retired);
    story.enter(&departure);
    story.refuse(&back, Refused::Retired);

    // The first aggregator comes back, with a later bundle. Both servers that are left have to approve it.
    let before = first.bundle.clone();
    story.refuse(&servers[0].approve(&before), Refused::Duplicate);
    first.renew();
    for server in &mut servers {
        story.enter(&server.approve(&first.bundle));
    }
    story.refuse(&servers[0].approve(&before), Refused::StaleEpoch);
    story.enter(&servers[0].approve(&rivals[0].bundle));

    // The client that was refused before the second round waits out its bar. An expiry for another epoch is ignored.
    let expire = [(bundles[0].peer, Epoch(1)), (bundles[2].peer, Epoch(2))];
    let back = first.change(3, [&bundles[1], &bundles[3]], &expire);
    while story.committee.opened() < Round(BARRED_ROUNDS) {
        story.open();
    }
    story.refuse(&back, Refused::Barred);
    story.open();
    story.enter(&back);

    // A server uses up its refusal quota. Its first refusal prunes the expired bar.
    story.enter(&first.change(4, &bundles[4..], &[]));
    story.open();
    let places: Vec<u32> = (0..17).collect();
    story.refuse(&story.sign_header(&mut servers[0], &places), Refused::TooMany);
    let (last, crowd) = bundles[4..].split_last().expect("there are more");
    for (client, counter) in crowd.iter().zip(2..) {
        story.enter(&servers[1].refuse(counter, client, true));
    }
    story.refuse(&servers[1].refuse(18, last, true), Refused::TooMany);

    // A round waits for its last partial when the snapshot is taken.
    story.open();
    story.sign(&mut servers, &[]);
    story.mix(&mut clients, &[0, 1], &mut first, &mut servers[..1]);
    assert_eq!(story.kinds.len(), sample::commands().len(), "every kind of command is in the log");
    check(
        "machine.json",
        &json!({
            "_comment": "Section 9 of docs/protocol.md: the command entries of a log, why the machine refuses some of \
                         them, and the BLAKE3 hash of its snapshot after each; the records and state digests that they \
                         make, and the last snapshot. The entries of each record's round are the parts that it was made \
                         of.",
            "instance": instance.to_string(),
            "group": GROUP.to_string(),
            "params": [params.num_slots(), params.slot_bytes(), params.tag_len()],
            "voters": voters.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "entries": story.entries,
            "records": story.records,
            "snapshot": hex(&story.committee.snapshot()),
        }),
    );
}
