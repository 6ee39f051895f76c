//! Fixtures for unit tests: peers with real keys, and a driver that takes a real `Committee` through an honest run.

use std::string::String;

pub(crate) use super::fixture::{Binding, LOG, Member, Without, changed};
use super::fixture::{GROUP, done};
use super::*;
use crate::checks::Strict;
use crate::crypto::pad::PadParty;
use crate::layout::fold::Fold;
use crate::layout::slot::Payload;
use crate::machine::{Done, Job};
use crate::types::id::UniqueId;
use crate::wire::message::Floors;

pub(crate) const OTHER_LOG: LogId = LogId([0x11; 32]);

/// Runs `check`, which must panic, and returns the panic message.
pub(crate) fn complaint(check: impl FnOnce()) -> String {
    let panicked = std::panic::catch_unwind(core::panic::AssertUnwindSafe(check));
    let said = panicked.expect_err("the flaw is noticed");
    let text = said.downcast_ref::<&str>().map(|text| String::from(*text));
    text.or_else(|| said.downcast_ref::<String>().cloned()).expect("an assertion has a sentence")
}

pub(crate) fn break_signature(signature: &mut Signature) {
    signature.0[7] ^= 1;
}

impl Member {
    pub(crate) fn new(name: &str, role: Role, floors: Option<Floors>) -> Self {
        Self::with(name, role, Cast::INSTANCE, floors, Binding { bound: false })
    }

    /// Recreates the member with a keyring that keeps its promises, as the node under test needs.
    pub(crate) fn bind(&mut self) {
        let Bundle { role, floors, .. } = self.bundle;
        *self = Self::with(&self.name, role, Cast::INSTANCE, floors, Binding { bound: true });
    }

    /// Makes another bundle and keeps it as the newest.
    pub(crate) fn renew(&mut self, epoch: u64) -> Bundle {
        self.bundle = self.make_bundle(epoch, true);
        self.bundle.clone()
    }

    pub(crate) fn register(&mut self, counter: u64) -> Command {
        let announcement = self.announce(counter, AnnouncedState::Registered);
        Command::RegisterServer { bundle: self.bundle.clone(), announcement }
    }

    /// A registration with a fresh bundle.
    pub(crate) fn register_anew(&mut self, epoch: u64, counter: u64) -> Command {
        self.renew(epoch);
        self.register(counter)
    }

    pub(crate) fn approve(&mut self, bundle: &Bundle) -> Approval {
        done!(self, Job::Approve { log: LOG, bundle: bundle.clone() }, Approved)
    }

    pub(crate) fn testify(&mut self, server: PeerId, epoch: u64) -> Testimony {
        done!(self, Job::Testify { log: LOG, server, epoch: Epoch(epoch) }, Testified)
    }

    pub(crate) fn refuse(&mut self, counter: u64, client: &Bundle, refuse: bool) -> ClientRefusal {
        let (counter, epoch) = (Counter(counter), client.epoch);
        done!(self, Job::Refuse { log: LOG, counter, client: client.peer, epoch, refuse }, RefusalSigned)
    }

    pub(crate) fn batch(
        &mut self,
        counter: u64,
        register: Vec<Bundle>,
        expire: Vec<(PeerId, Epoch)>,
    ) -> ClientBatch {
        *done!(self, Job::SignBatch { log: LOG, counter: Counter(counter), register, expire }, BatchSigned)
    }

    pub(crate) fn aggregate(&mut self, header: &Header, participants: Bitmap, body: Vec<u8>) -> Aggregate {
        let (log, round, header) = (header.log, header.round, header.digest());
        *done!(self, Job::SignAggregate { log, round, header, participants, body }, AggregateSigned)
    }

    pub(crate) fn partial(&mut self, open: &OpenRound) -> Partial {
        let applied = open.aggregate.as_ref().expect("the aggregate is in");
        let places = applied.participants.iter_ones();
        let clients = places.map(|place| PadParty::from(open.clients.at(place).unwrap().1)).collect();
        let (header, aggregate, key_epoch) = (Arc::clone(&open.header), applied.digest, self.bundle.epoch);
        let registry = open.clients.clone();
        *done!(self, Job::MakePartial { key_epoch, header, aggregate, clients, registry }, PartialMade)
    }

    pub(crate) fn sign_record(&mut self, kept: &SignedRecord) -> RecordSignature {
        let (log, round, record) = (kept.record.log, kept.record.round, kept.digest);
        done!(self, Job::SignRecord { log, round, record, messages: kept.record.messages }, RecordSigned)
    }

    pub(crate) fn seal(&mut self, header: &Arc<Header>, text: Option<Vec<u8>>) -> Vec<u8> {
        let cover = text.is_none();
        let payload = Payload::new(&text.unwrap_or_default(), &header.params).unwrap();
        self.envelope(Arc::clone(header), payload, cover).body
    }
}

/// All peers of a test, with bundles of epoch 1. Servers and clients are each in peer id order.
pub(crate) struct Cast {
    /// The first three are voters.
    pub(crate) servers: Vec<Member>,
    pub(crate) clients: Vec<Member>,
    pub(crate) aggregator: Member,
    pub(crate) rival: Member,
}

/// The milestones of an honest run, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Step {
    Started,
    Registered,
    Approved,
    Enrolled,
    Opened,
    Live,
    Aggregated,
    Finalized,
    Confirmed,
}

impl Step {
    pub(crate) const ALL: [Self; 9] = [
        Self::Started,
        Self::Registered,
        Self::Approved,
        Self::Enrolled,
        Self::Opened,
        Self::Live,
        Self::Aggregated,
        Self::Finalized,
        Self::Confirmed,
    ];
}

impl Cast {
    pub(crate) const INSTANCE: UniqueId = UniqueId([0x40; 32]);
    pub(crate) const GROUP: GroupId = GROUP;

    /// Five servers, of which three are to be voters, four clients and two aggregators.
    pub(crate) fn new() -> Self {
        Self::with_floors(Floors { participants: 2, servers: None })
    }

    pub(crate) fn with_floors(floors: Floors) -> Self {
        Self {
            servers: Member::numbered("server", 5, |name| Member::new(name, Role::Server, Some(floors))),
            clients: Member::numbered("client", 4, |name| Member::new(name, Role::Client, None)),
            aggregator: Member::new("aggregator", Role::Aggregator, None),
            rival: Member::new("rival", Role::Aggregator, None),
        }
    }

    pub(crate) fn config() -> Config {
        let params = RoundParams::new(4, 48, 16).unwrap();
        Config { instance: Self::INSTANCE, group: Self::GROUP, params }
    }

    pub(crate) fn server(&self, index: usize) -> PeerId {
        self.servers[index].peer()
    }

    pub(crate) fn client(&self, index: usize) -> PeerId {
        self.clients[index].peer()
    }

    pub(crate) fn voters(&self) -> BTreeSet<PeerId> {
        self.servers[..3].iter().map(Member::peer).collect()
    }

    /// The header that an honest leader would propose next.
    pub(crate) fn header<C: Checks>(&self, committee: &Committee<C>) -> Header {
        let servers = committee.roster();
        let min_participants = committee.participant_floor(servers.iter().map(|server| &server.peer));
        let round = committee.opened().next();
        Header {
            log: LOG,
            round,
            nonce: [u8::try_from(round.0).unwrap(); 32],
            group: Self::GROUP,
            params: Self::config().params,
            previous: committee.previous(),
            servers,
            clients: committee.clients().set(),
            min_participants,
            aggregator: committee.aggregator().map_or(self.aggregator.peer(), |bundle| bundle.peer),
            repeat: None,
        }
    }

    /// The aggregate of these clients' envelopes. The first client sends `payload`, and the others send cover traffic.
    pub(crate) fn fold(&mut self, open: &OpenRound, clients: &[usize], payload: &[u8]) -> Aggregate {
        let params = open.header.params;
        let mut fold = Fold::new(params.vector_bytes());
        let mut participants = Bitmap::new(open.header.clients.count);
        for (place, client) in clients.iter().enumerate() {
            let payload = (place == 0).then(|| crate::layout::slot::pad_payload(payload, &params).unwrap());
            let member = &mut self.clients[*client];
            participants.set(open.clients.index_of(&member.peer()).unwrap());
            fold.add(&member.seal(&open.header, payload)).unwrap();
        }
        self.aggregator.aggregate(&open.header, participants, fold.into_body())
    }

    /// The next command of an honest run toward `step`, or `None` once that step is complete.
    pub(crate) fn next<C: Checks>(&mut self, committee: &Committee<C>, step: Step) -> Option<Command> {
        let listed = |cast: &Self, open: &OpenRound| {
            let all = 0..cast.servers.len();
            all.filter(|index| open.lists(&cast.server(*index))).collect::<Vec<_>>()
        };
        match step {
            Step::Started => committee.log().is_none().then_some(Command::StartLog { log: LOG }),
            Step::Registered => {
                let missing = |index: &usize| !committee.servers().contains_key(&self.server(*index));
                let index = (0..3).find(missing)?;
                Some(self.servers[index].register(1))
            }
            Step::Approved => {
                let bundle = self.aggregator.bundle.clone();
                let index = (0..2).find(|index| !committee.approves(&self.server(*index), &bundle))?;
                Some(Command::ApproveAggregator(self.servers[index].approve(&bundle)))
            }
            Step::Enrolled => {
                let register: Vec<_> = self.clients[..3].iter().map(|client| client.bundle.clone()).collect();
                let counter = committee.clients().counter().next().0;
                let wanted = committee.clients().is_empty();
                wanted.then(|| Command::ChangeClients(self.aggregator.batch(counter, register, vec![])))
            }
            Step::Opened => committee.open().is_none().then(|| Command::OpenRound(self.header(committee))),
            Step::Live => {
                let open = committee.open()?;
                let missing = |index: &usize| !open.signatures.contains_key(&self.server(*index));
                let index = listed(self, open).into_iter().find(missing)?;
                Some(Command::SignHeader(self.servers[index].sign_header(&open.header, &[])))
            }
            Step::Aggregated => {
                let open = committee.open()?;
                let text = format!("words of {}", open.header.round);
                open.aggregate
                    .is_none()
                    .then(|| Command::SubmitAggregate(self.fold(open, &[0, 1, 2], text.as_bytes())))
            }
            Step::Finalized => {
                let open = committee.open()?;
                let missing = |index: &usize| !open.partials.contains_key(&self.server(*index));
                let index = listed(self, open).into_iter().find(missing)?;
                Some(Command::SubmitPartial(self.servers[index].partial(open)))
            }
            Step::Confirmed => {
                let kept = committee.records().back()?;
                let missing = |index: &usize| {
                    let server = self.server(*index);
                    kept.record.servers.contains(&server) && !kept.signatures.contains_key(&server)
                };
                let index = (0..self.servers.len()).find(missing)?;
                Some(Command::SignRecord(self.servers[index].sign_record(kept)))
            }
        }
    }
}

/// A state machine, its peers, and the commands that it has accepted.
pub(crate) struct Stage<C = Strict> {
    pub(crate) cast: Cast,
    pub(crate) machine: Committee<C>,
    pub(crate) applied: Vec<Command>,
    /// Whether each command is applied twice to see that the second time changes nothing.
    pub(crate) twice: bool,
}

impl Stage<Strict> {
    pub(crate) fn new() -> Self {
        Self::with(Cast::new(), Strict)
    }

    /// The state after an honest run up to and including `step`.
    pub(crate) fn at(step: Step) -> Self {
        let mut stage = Self::new();
        stage.go(step);
        stage
    }
}

impl<C: Checks> Stage<C> {
    pub(crate) fn with(cast: Cast, checks: C) -> Self {
        let mut machine = Committee::new(Cast::config(), checks);
        machine.set_voters(cast.voters());
        Self { cast, machine, applied: Vec::new(), twice: true }
    }

    /// Runs every step up to and including `step`.
    pub(crate) fn go(&mut self, step: Step) -> Vec<Transition> {
        let steps = Step::ALL.into_iter().filter(|each| *each <= step);
        steps.flat_map(|step| self.take(step)).collect()
    }

    /// Runs only `step`.
    pub(crate) fn take(&mut self, step: Step) -> Vec<Transition> {
        let mut reports = Vec::new();
        while let Some(command) = self.cast.next(&self.machine, step) {
            reports.extend(self.accepts(&command));
        }
        reports
    }

    /// A copy of the open round, which must exist.
    pub(crate) fn open(&self) -> OpenRound {
        self.machine.open().expect("a round is open").clone()
    }

    /// Asserts that a command is accepted and, if `twice` is set, that its replay is refused and changes nothing.
    #[track_caller]
    pub(crate) fn accepts(&mut self, command: &Command) -> Vec<Transition> {
        let mut reports = Vec::new();
        let index = u64::try_from(self.applied.len()).unwrap();
        let result = self.machine.apply(index, command, &mut reports);
        assert_eq!(result, Ok(()), "{command:?}");
        self.applied.push(command.clone());
        if !self.twice {
            return reports;
        }
        let (after, mut again) = (self.machine.snapshot(), Vec::new());
        assert!(self.machine.apply(index + 1, command, &mut again).is_err(), "twice: {command:?}");
        assert!(again.is_empty(), "a refusal reports nothing");
        assert_eq!(self.machine.snapshot(), after, "applied twice: {command:?}");
        reports
    }

    pub(crate) fn open_next(&mut self) -> Vec<Transition> {
        self.accepts(&Command::OpenRound(self.cast.header(&self.machine)))
    }

    pub(crate) fn approve(&mut self, server: usize, bundle: &Bundle) -> Vec<Transition> {
        let approval = self.cast.servers[server].approve(bundle);
        self.accepts(&Command::ApproveAggregator(approval))
    }

    /// A majority approves an aggregator.
    pub(crate) fn elect(&mut self, bundle: &Bundle) {
        self.approve(0, bundle);
        self.approve(1, bundle);
    }

    pub(crate) fn testify(&mut self, witness: usize, dead: PeerId) -> Vec<Transition> {
        let testimony = self.cast.servers[witness].testify(dead, 1);
        self.accepts(&Command::TestifyDead(testimony))
    }

    pub(crate) fn refuse_client(
        &mut self,
        by: usize,
        counter: u64,
        client: &Bundle,
        refuse: bool,
    ) -> Vec<Transition> {
        let refusal = self.cast.servers[by].refuse(counter, client, refuse);
        self.accepts(&Command::RefuseClient(refusal))
    }

    /// A server departs or retires.
    pub(crate) fn announce(
        &mut self,
        server: usize,
        counter: u64,
        standing: AnnouncedState,
    ) -> Vec<Transition> {
        let command =
            if standing == AnnouncedState::Leaving { Command::RetireServer } else { Command::DepartServer };
        let announcement = self.cast.servers[server].announce(counter, standing);
        self.accepts(&command(announcement))
    }

    /// Applies a command that must be refused for this reason, and change nothing.
    #[track_caller]
    pub(crate) fn refuses(&mut self, what: &str, reason: Refused, command: &Command) {
        let (before, mut reports) = (self.machine.snapshot(), Vec::new());
        let result = self.machine.apply(u64::MAX, command, &mut reports);
        assert_eq!(result, Err(reason), "{what}");
        assert!(reports.is_empty(), "{what}: a refusal reports nothing");
        assert_eq!(self.machine.snapshot(), before, "{what}: a refusal changes nothing");
    }
}
