//! Unit tests of the server, and the harness (`Play`) that drives one server against a scripted log and peers.
#![expect(clippy::unwrap_used, reason = "a test that meets something else has failed")]

extern crate std;

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec;

use proptest::prelude::*;

use super::promises::Promise;
use super::*;
use crate::checks::Strict;
use crate::committee::tests::cast::{Cast, LOG, OTHER_LOG, Step, Without, changed, complaint};
use crate::committee::{Abandonment, BadSnapshot, Transition};
use crate::crypto::key::PublicKey;
use crate::crypto::pad::PadParty;
use crate::machine::Report;
use crate::signatures::signed::Attributed;
use crate::types::bitmap::Bitmap;
use crate::types::id::{Counter, GroupId};
use crate::types::refused::Refused;
use crate::wire;
use crate::wire::message::{self, Disclaimer, Header, HeaderSignature, Partial, Previous};

const PERIOD: Duration = Duration::from_secs(10);
const DEADLINE: Duration = Duration::from_secs(30);
const RESEND: Duration = Duration::from_secs(1);
const REKEY: Duration = Duration::from_secs(3600);
const KEY_AGE_MAX: Duration = Duration::from_secs(7200);

/// A harness around the cast's first server. The test acts as the log and as all other nodes.
struct Play<C = Strict> {
    cast: Cast,
    server: Server<C>,
    now: Time,
    log: Vec<Command>,
    /// The server's proposals that are not committed yet.
    proposed: VecDeque<Command>,
    started: u8,
}

fn config(cast: &Cast) -> Config {
    Config {
        committee: Cast::config(),
        me: cast.server(0),
        floors: cast.servers[0].bundle.floors.unwrap(),
        max_absent: None,
        round_period: PERIOD,
        round_deadline: DEADLINE,
        aggregator: None,
        standbys: Vec::new(),
        gates_clients: false,
        first_round_voters: 3,
        resend: RESEND,
        rekey_after: REKEY,
        key_age_max: KEY_AGE_MAX,
        partial_budget: Duration::from_secs(2),
        stop_budget: Duration::from_secs(4),
    }
}

impl Play<Strict> {
    fn new() -> Self {
        Self::with(Cast::new(), Strict)
    }

    /// A server after an honest run up to `step`, under another leader.
    fn at(step: Step) -> Self {
        let mut play = Self::new();
        play.go(step);
        play
    }
}

impl<C: Checks> Play<C> {
    fn with(mut cast: Cast, checks: C) -> Self {
        cast.servers[0].bind();
        let server = Server::new(config(&cast), checks, [0x55; 32]);
        let mut play =
            Self { cast, server, now: Time::default(), log: vec![], proposed: VecDeque::new(), started: 0 };
        play.connect();
        play
    }

    fn connect(&mut self) {
        self.feed(Input::Voters { voters: self.cast.voters() });
        for other in [1, 2] {
            let peer = self.cast.server(other);
            self.feed(machine::Input::Linked { peer, role: Role::Server });
        }
        let peer = self.cast.aggregator.peer();
        self.feed(machine::Input::Linked { peer, role: Role::Aggregator });
        self.lead(1);
        self.feed(Input::CaughtUp(true));
    }

    fn lead(&mut self, leader: usize) -> Vec<Effect> {
        let leader = Some(self.cast.server(leader));
        self.feed(Input::Led { leader })
    }

    /// Feeds an input and the results of its jobs, then asserts that a tick has no effect.
    fn feed(&mut self, input: impl Into<Input>) -> Vec<Effect> {
        let effects = self.feed_once(input);
        assert!(self.feed_once(machine::Input::Tick).is_empty(), "a tick is harmless at any moment");
        assert!(self.server.deadline().at > self.now, "what is due was left open");
        effects
    }

    fn feed_once(&mut self, input: impl Into<Input>) -> Vec<Effect> {
        let mut inputs = VecDeque::from([input.into()]);
        let (mut effects, mut out) = (Vec::new(), Outbox::new());
        while let Some(input) = inputs.pop_front() {
            self.server.handle(self.now, input, &mut out);
            while let Some(effect) = out.pop() {
                match &effect {
                    Effect::Work(job) => {
                        let member = &mut self.cast.servers[0];
                        let done = member.keyring.perform(job, || [0x5a; 32]);
                        if let Done::BundleMade(bundle) = &done {
                            member.bundle = bundle.clone();
                        }
                        inputs.push_back(machine::Input::Done(done).into());
                    }
                    Effect::Propose(command) => self.proposed.push_back(command.clone()),
                    Effect::Send { .. }
                    | Effect::Exchange { .. }
                    | Effect::Report(_)
                    | Effect::Past(_)
                    | Effect::HandOver
                    | Effect::Stopped => {}
                }
                effects.push(effect);
            }
        }
        effects
    }

    fn hear(&mut self, from: PeerId, message: &Message) -> Vec<Effect> {
        self.feed(machine::Input::Received { from, bytes: wire::encode(message).to_vec().into() })
    }

    fn wait(&mut self, duration: Duration) -> Vec<Effect> {
        self.now = self.now.after(duration);
        self.feed(machine::Input::Tick)
    }

    fn commit(&mut self, command: &Command) -> Vec<Effect> {
        self.log.push(command.clone());
        let index = u64::try_from(self.log.len()).unwrap();
        let command = wire::encode_command(command).to_vec();
        self.feed(Input::Committed { index, command })
    }

    /// Commits all pending proposals.
    fn settle(&mut self) -> Vec<Effect> {
        let mut effects = Vec::new();
        while let Some(command) = self.proposed.pop_front() {
            effects.extend(self.commit(&command));
        }
        effects
    }

    /// Advances an honest run through `step`. The server's own proposals are committed first.
    fn go(&mut self, step: Step) -> Vec<Effect> {
        let mut effects = self.settle();
        for step in Step::ALL.into_iter().filter(|each| *each <= step) {
            effects.extend(self.take(step));
        }
        effects
    }

    /// Runs only this step.
    fn take(&mut self, step: Step) -> Vec<Effect> {
        let mut effects = Vec::new();
        while let Some(command) = self.cast.next(self.server.committee(), step) {
            effects.extend(self.commit(&command));
            effects.extend(self.settle());
        }
        effects
    }

    /// Commits the next command of an honest run towards this step.
    fn commit_next(&mut self, step: Step) -> Vec<Effect> {
        let command = self.cast.next(self.server.committee(), step).expect("the step is not complete");
        self.commit(&command)
    }

    fn depart(&mut self, server: usize) {
        let departure = self.cast.servers[server].announce(2, AnnouncedState::Departed);
        self.commit(&Command::DepartServer(departure));
    }

    fn change_clients(&mut self, register: Vec<Bundle>, expire: Vec<(PeerId, Epoch)>) -> Vec<Effect> {
        let counter = self.server.committee().clients().counter().next().0;
        let batch = self.cast.aggregator.batch(counter, register, expire);
        self.commit(&Command::ChangeClients(batch))
    }

    fn open_next(&mut self) -> Vec<Effect> {
        self.commit(&Command::OpenRound(self.header()))
    }

    fn open(&self) -> committee::OpenRound {
        self.server.committee().open().expect("a round is open").clone()
    }

    fn sign_header(&mut self, server: usize) {
        let header = self.open().header;
        let signature = self.cast.servers[server].sign_header(&header, &[]);
        self.commit(&Command::SignHeader(signature));
    }

    /// The next header of an honest leader.
    fn header(&self) -> Header {
        self.cast.header(self.server.committee())
    }

    /// Installs a peer's snapshot, and performs the resulting jobs.
    fn install(&mut self, snapshot: &[u8]) -> Result<(), BadSnapshot> {
        let mut out = Outbox::new();
        self.server.install(snapshot, &mut out)?;
        while let Some(effect) = out.pop() {
            let Effect::Work(job) = effect else { panic!("{effect:?}") };
            let done = self.cast.servers[0].keyring.perform(&job, || [0x5a; 32]);
            self.feed(machine::Input::Done(done));
        }
        self.proposed.clear();
        self.feed(machine::Input::Tick);
        Ok(())
    }

    /// Replaces the server by a fresh process with the same identity, which replays the log.
    fn restart(&mut self, checks: C) {
        self.cast.servers[0].keyring.forget_round_key();
        self.started += 1;
        let followed = self.server.followed();
        self.server = Server::new(config(&self.cast), checks, [self.started; 32]);
        self.server.follow(followed);
        self.proposed.clear();
        self.feed(Input::Voters { voters: self.cast.voters() });
        for (index, command) in core::mem::take(&mut self.log).iter().enumerate() {
            let (index, bytes) = (u64::try_from(index).unwrap() + 1, wire::encode_command(command).to_vec());
            let effects = self.feed(Input::Committed { index, command: bytes });
            assert!(reports(&effects).is_empty(), "what is read again is not reported again");
            self.log.push(command.clone());
        }
        self.proposed.clear();
        self.connect();
    }
}

fn enrolled_without(check: Check) -> Play<Without> {
    let mut play = Play::with(Cast::new(), Without(check));
    play.go(Step::Enrolled);
    play
}

/// Asserts how many reports among the effects match a pattern.
macro_rules! assert_reported {
    ($count:expr, $effects:expr, $($pattern:tt)+) => {
        assert_eq!(reports(&$effects).iter().filter(|report| matches!(report, $($pattern)+)).count(), $count)
    };
}

fn reports(effects: &[Effect]) -> Vec<&Report> {
    let all = effects.iter();
    all.filter_map(|effect| if let Effect::Report(report) = effect { Some(report) } else { None }).collect()
}

fn proposals(effects: &[Effect]) -> Vec<&Command> {
    let all = effects.iter();
    all.filter_map(|effect| if let Effect::Propose(command) = effect { Some(command) } else { None })
        .collect()
}

/// The kinds of the proposed commands.
fn kinds(effects: &[Effect]) -> Vec<&'static str> {
    proposals(effects).into_iter().map(kind).collect()
}

fn sent(effects: &[Effect]) -> Vec<(PeerId, Message)> {
    let message = |effect: &Effect| match effect {
        Effect::Send { to, bytes } => Some((*to, wire::decode(bytes).unwrap())),
        _ => None,
    };
    effects.iter().filter_map(message).collect()
}

/// The headers of the proposed openings.
fn opened(effects: &[Effect]) -> Vec<Header> {
    let header = |command: &Command| match command {
        Command::OpenRound(header) => Some(header.clone()),
        _ => None,
    };
    proposals(effects).into_iter().filter_map(header).collect()
}

fn refusals(effects: &[Effect]) -> Vec<Refused> {
    let reason =
        |report: &Report| if let Report::Refused { reason, .. } = report { Some(*reason) } else { None };
    reports(effects).into_iter().filter_map(reason).collect()
}

/// The disclaimers that the server sent.
fn disclaimers(effects: &[Effect]) -> Vec<Disclaimer> {
    let words = |(_, message)| match message {
        Message::Disclaimed { disclaimers } => Some(disclaimers),
        _ => None,
    };
    sent(effects).into_iter().filter_map(words).flatten().collect()
}

/// Sets the clients that the server's operator refuses.
fn refuse<C: Checks>(play: &mut Play<C>, clients: &[usize]) -> Vec<Effect> {
    let clients = clients.iter().map(|client| play.cast.client(*client)).collect();
    play.feed(Input::Refuse { clients })
}

#[test]
fn the_first_aggregator_seen_is_approved_and_no_other() {
    let mut play = Play::at(Step::Registered);
    let (first, second) = (play.cast.aggregator.bundle.clone(), play.cast.rival.bundle.clone());
    assert_eq!(kinds(&play.hear(first.peer, &Message::Bundle(first.clone()))), ["approve-aggregator"]);
    assert_eq!(refusals(&play.hear(second.peer, &Message::Bundle(second.clone()))), [Refused::NotAggregator]);
    play.go(Step::Approved);
    assert_eq!(play.server.committee().aggregator(), Some(&first));
    let effects = play.hear(second.peer, &Message::Bundle(second.clone()));
    assert_eq!(refusals(&effects), [Refused::NotAggregator]);
    assert!(
        matches!(sent(&effects)[..], [(to, Message::BundleRefused { last: None, .. })] if to == second.peer)
    );
    play.wait(RESEND);
    assert!(play.proposed.is_empty());
}

#[test]
fn a_first_aggregator_that_went_away_makes_room_for_another() {
    let mut play = Play::at(Step::Registered);
    let (first, second) = (play.cast.aggregator.bundle.clone(), play.cast.rival.bundle.clone());
    play.hear(first.peer, &Message::Bundle(first.clone()));
    play.feed(machine::Input::Unlinked { peer: first.peer });
    assert_eq!(kinds(&play.hear(second.peer, &Message::Bundle(second))), ["approve-aggregator"]);
}

#[test]
fn the_configured_aggregator_replaces_another() {
    let mut play = Play::at(Step::Approved);
    let (first, second) = (play.cast.aggregator.bundle.clone(), play.cast.rival.bundle.clone());
    play.server.config.aggregator = Some(second.peer);
    let effects = play.hear(first.peer, &Message::Bundle(first.clone()));
    assert!(refusals(&effects).is_empty(), "the present one hears of the registry as before");
    assert_eq!(kinds(&play.hear(second.peer, &Message::Bundle(second.clone()))), ["approve-aggregator"]);
    play.settle();
    let approval = play.cast.servers[1].approve(&second);
    play.commit(&Command::ApproveAggregator(approval));
    assert_eq!(play.server.committee().aggregator(), Some(&second));
    let effects = play.hear(first.peer, &Message::Bundle(first));
    assert_eq!(refusals(&effects), [Refused::AggregatorNotConfigured]);
}

#[test]
fn an_operators_approval_overrides_the_configured_aggregator() {
    let mut play = Play::at(Step::Approved);
    let (first, second) = (play.cast.aggregator.bundle.clone(), play.cast.rival.bundle.clone());
    play.server.config.aggregator = Some(first.peer);
    let effects = play.hear(second.peer, &Message::Bundle(second.clone()));
    assert_eq!(refusals(&effects), [Refused::AggregatorNotConfigured]);
    assert!(kinds(&play.feed(Input::Approve { aggregator: second.peer })).is_empty(), "it has to ask again");
    assert_eq!(play.server.appointed(), Some(second.peer));
    assert_eq!(kinds(&play.hear(second.peer, &Message::Bundle(second.clone()))), ["approve-aggregator"]);
    play.settle();
    assert_eq!(play.server.committee().aggregator(), Some(&first), "one server is no majority");
    let approval = play.cast.servers[1].approve(&second);
    play.commit(&Command::ApproveAggregator(approval));
    assert_eq!(play.server.committee().aggregator(), Some(&second));
}

#[test]
fn a_turnout_is_told_to_operators_and_changes_nothing() {
    let mut play = Play::at(Step::Live);
    let open = play.open();
    let (aggregator, rival) = (play.cast.aggregator.peer(), play.cast.rival.peer());
    let turnout = |header: Digest, envelopes: u32| Turnout {
        round: open.header.round,
        header,
        envelopes,
        absent: 1,
        declined: vec![(Refused::RosterTooSmall, 2)],
    };
    let say = |play: &mut Play, from: PeerId, turnout: &Turnout| {
        play.hear(from, &Message::Turnout(turnout.clone()))
    };
    let told = |effects: &[Effect]| {
        let is_told = |report: &&Report| matches!(report, Report::TurnoutLow { floor: 2, .. });
        reports(effects).into_iter().filter(is_told).count()
    };
    let (right, deadline) = (turnout(open.digest, 1), play.server.deadline());
    assert_eq!(refusals(&say(&mut play, rival, &right)), [Refused::NotAggregator]);
    assert_eq!(say(&mut play, aggregator, &turnout(Digest([9; 32]), 1)).len(), 0, "of another header");
    assert_eq!(play.server.turnout(), None);
    assert_eq!(told(&say(&mut play, aggregator, &right)), 1);
    assert_eq!(told(&say(&mut play, aggregator, &right)), 0, "nothing new");
    assert_eq!(told(&say(&mut play, aggregator, &turnout(open.digest, 0))), 1);
    assert_eq!(told(&say(&mut play, aggregator, &right)), 0, "an aggregator does not fill the log");
    play.wait(RESEND);
    assert_eq!(told(&say(&mut play, aggregator, &right)), 1);
    assert_eq!(play.server.turnout(), Some(&right));
    assert_eq!(play.server.deadline().at, deadline.at);

    // The abandonment is attributed to the clients, not to the aggregator.
    play.wait(LATE);
    let effects = play.open_next();
    let lacked = |report: &&Report| {
        matches!(
            report,
            Report::Applied(Transition::RoundAbandoned { reason: Abandonment::TooFewEnvelopes, .. })
        )
    };
    assert_eq!(reports(&effects).into_iter().filter(lacked).count(), 1);
    let abandoned = play.server.abandoned().expect("the round was given up");
    let what = (abandoned.round, abandoned.reason, abandoned.at);
    assert_eq!(what, (open.header.round, Abandonment::TooFewEnvelopes, play.now));
    assert!(play.server.turnout().is_some(), "it says what was missing");

    // Enough envelopes arrive after all, but the aggregate does not reach the log.
    let mut play = Play::at(Step::Live);
    let open = play.open();
    say(&mut play, aggregator, &turnout(open.digest, 1));
    let aggregate = play.cast.fold(&open, &[0, 1], b"text");
    play.wait(LATE);
    play.hear(aggregator, &Message::Aggregate(aggregate));
    let effects = play.open_next();
    assert_eq!(reports(&effects).into_iter().filter(lacked).count(), 0);
    assert_eq!(play.server.abandoned().map(|abandoned| abandoned.reason), Some(Abandonment::NoAggregate));
    assert_eq!(play.server.turnout(), None, "the round was not given up for that");

    // A round that is abandoned at once blames no server.
    let mut play = Play::at(Step::Live);
    play.depart(2);
    assert!(play.server.committee().open().is_none());
    assert_eq!(play.server.abandoned(), None);
    // The round waited for an election, although the same server won it.
    let mut play = Play::at(Step::Live);
    play.lead(1);
    play.wait(LATE);
    play.lead(1);
    play.depart(2);
    assert_eq!(play.server.abandoned(), None);
    // A short round deadline also shortens the wait that counts as late.
    let mut play = Play::at(Step::Live);
    play.server.config.round_deadline = Duration::from_secs(2);
    play.wait(play.server.longer_fold().saturating_add(Duration::from_secs(1)));
    play.depart(2);
    assert!(play.server.abandoned().is_some());

    let mut play = Play::at(Step::Live);
    let open = play.open();
    say(&mut play, aggregator, &turnout(open.digest, 1));
    play.go(Step::Finalized);
    assert_eq!(play.server.turnout(), None);
}

#[test]
fn a_bundle_that_is_not_the_senders_or_not_an_aggregators_is_refused() {
    let mut play = Play::at(Step::Registered);
    let bundle = play.cast.aggregator.bundle.clone();
    let rival = play.cast.rival.peer();
    let changed = |change: fn(&mut Bundle)| Message::Bundle(changed(&bundle, change));
    let aggregator = bundle.peer;
    let cases = [
        (Refused::WrongRole, rival, Message::Bundle(bundle.clone())),
        (Refused::WrongRole, aggregator, changed(|bundle| bundle.role = Role::Client)),
        (Refused::WrongInstance, aggregator, changed(|bundle| bundle.instance.0[0] ^= 1)),
        (Refused::BadSignature, aggregator, changed(|bundle| bundle.epoch = Epoch(9))),
    ];
    for (reason, from, message) in cases {
        assert_eq!(refusals(&play.hear(from, &message)), [reason]);
    }
    play.go(Step::Approved);
    assert_eq!(refusals(&play.hear(rival, &Message::Bundle(bundle.clone()))), [Refused::WrongRole]);
    let old = changed(|bundle| bundle.epoch = Epoch(0));
    let effects = play.hear(aggregator, &old);
    assert_eq!(refusals(&effects), [Refused::StaleEpoch]);
    let [(_, Message::BundleRefused { last: Some(last), .. })] = &sent(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(*last, bundle);
}

#[test]
fn proposals_are_taken_from_servers_and_clients_from_the_aggregator() {
    let mut play = Play::at(Step::Enrolled);
    let (server, aggregator) = (play.cast.server(1), play.cast.aggregator.peer());
    let start = Message::Propose(Command::StartLog { log: OTHER_LOG });
    let batch = play.cast.aggregator.batch(2, vec![], vec![]);
    let batch = Message::Propose(Command::ChangeClients(batch));
    assert!(play.hear(server, &start).is_empty(), "who does not lead brings nothing into the log");
    assert_eq!(kinds(&play.hear(aggregator, &batch)), ["change-clients"]);
    play.proposed.clear();
    assert_eq!(refusals(&play.hear(aggregator, &start)), [Refused::WrongRole]);
    let rival = play.cast.rival.peer();
    assert_eq!(refusals(&play.hear(rival, &batch)), [Refused::WrongRole]);
    play.feed(machine::Input::Linked { peer: rival, role: Role::Aggregator });
    assert_eq!(refusals(&play.hear(rival, &batch)), [Refused::NotAggregator]);
    play.lead(0);
    play.settle();
    assert_eq!(refusals(&play.hear(server, &start)), [Refused::WrongRole], "the leader does that");
    let header = play.header();
    let open = Message::Propose(Command::OpenRound(header.clone()));
    assert_eq!(refusals(&play.hear(server, &open)), [Refused::WrongRole]);
    let approval = play.cast.servers[1].approve(&play.cast.rival.bundle.clone());
    let approve = Message::Propose(Command::ApproveAggregator(approval));
    assert_eq!(kinds(&play.hear(server, &approve)), ["approve-aggregator"]);
    let (other, client) = (play.cast.server(2), play.cast.clients[0].bundle.clone());
    let signer = &mut play.cast.servers[1];
    let replays = [
        Command::TestifyDead(signer.testify(other, 1)),
        Command::RefuseClient(signer.refuse(1, &client, true)),
        signer.register(2),
    ];
    for replay in replays.map(Message::Propose).iter().chain([&approve]) {
        assert_eq!(refusals(&play.hear(other, replay)), [Refused::WrongRole], "only from its signer");
    }
    play.commit(&Command::OpenRound(header));
    play.go(Step::Live);
    let Some(Command::SubmitAggregate(aggregate)) = play.cast.next(play.server.committee(), Step::Aggregated)
    else {
        panic!("the aggregate is next")
    };
    let long = Aggregate { body: vec![0; 1 << 20], ..aggregate };
    let long = Message::Propose(Command::SubmitAggregate(long));
    assert_eq!(refusals(&play.hear(server, &long)), [Refused::WrongLength], "it would stay in the log");
}

#[test]
fn a_batch_with_barred_clients_goes_back_with_their_names() {
    let mut play = Play::at(Step::Enrolled);
    refuse(&mut play, &[0]);
    play.settle();
    let (aggregator, client) = (play.cast.aggregator.peer(), play.cast.clients[0].bundle.clone());
    let bundles = [0, 3].map(|client| play.cast.clients[client].bundle.clone());
    let batch = play.cast.aggregator.batch(2, bundles.into(), vec![]);
    let effects = play.hear(aggregator, &Message::Propose(Command::ChangeClients(batch)));
    assert_eq!(refusals(&effects), [Refused::Barred]);
    let told = Message::BundleRefused { reason: Refused::Barred, last: Some(client) };
    assert_eq!(sent(&effects), [(aggregator, told)]);
    assert!(proposals(&effects).is_empty());
}

#[test]
fn each_step_of_a_round_restarts_the_wait() {
    let mut play = Play::at(Step::Opened);
    for step in [Step::Live, Step::Aggregated] {
        play.wait(Duration::from_millis(100));
        play.go(step);
        assert_eq!(play.server.waits_since(), play.now);
    }
}

#[test]
fn an_aggregate_is_held_only_if_it_fits_the_live_round() {
    let mut play = Play::at(Step::Opened);
    let open = play.open();
    let aggregate = play.cast.fold(&open, &[0, 1], b"text");
    let (aggregator, rival) = (play.cast.aggregator.peer(), play.cast.rival.peer());
    let say = |play: &mut Play, from, aggregate: &Aggregate| {
        refusals(&play.hear(from, &Message::Aggregate(aggregate.clone())))
    };
    assert_eq!(say(&mut play, aggregator, &aggregate), [Refused::NotLive]);
    play.go(Step::Live);
    let changed = |change: fn(&mut Aggregate)| changed(&aggregate, change);
    assert_eq!(say(&mut play, rival, &aggregate), [Refused::NotAggregator]);
    assert_eq!(say(&mut play, aggregator, &changed(|it| it.round = Round(2))), [Refused::WrongRound]);
    assert_eq!(
        say(&mut play, aggregator, &changed(|it| it.header = Digest([9; 32]))),
        [Refused::WrongHeader]
    );
    assert_eq!(say(&mut play, aggregator, &changed(|it| it.body.push(0))), [Refused::WrongLength]);
    let other = changed(|it| it.participants = Bitmap::new(9));
    assert_eq!(say(&mut play, aggregator, &other), [Refused::WrongLength]);
    assert!(!play.server.holds_aggregate());
    assert!(say(&mut play, aggregator, &aggregate).is_empty());
    assert!(play.server.holds_aggregate());
    assert_eq!(kinds(&play.lead(0)), ["submit-aggregate"], "whoever comes to lead brings it into the log");
    play.settle();
    let effects = play.hear(aggregator, &Message::Aggregate(aggregate.clone()));
    assert!(matches!(sent(&effects)[..], [(_, Message::AggregateApplied { .. })]));
    play.go(Step::Finalized);
    assert_eq!(say(&mut play, aggregator, &aggregate), [Refused::NoRound]);
}

#[test]
fn a_snapshot_of_a_peer_costs_the_key_and_no_more() {
    let mut play = Play::at(Step::Live);
    let key = play.cast.servers[0].keyring.round_key();
    let snapshot = play.server.committee().snapshot();
    assert_eq!(play.install(&snapshot[1..]), Err(BadSnapshot::Malformed));
    assert_eq!(play.cast.servers[0].keyring.round_key(), key, "what is refused costs nothing");
    assert_eq!(play.install(&snapshot), Ok(()));
    assert_ne!(play.cast.servers[0].keyring.round_key(), key);
    // It makes no partial for the round that it had signed, and registers another key.
    assert!(kinds(&play.commit_next(Step::Aggregated)).is_empty());
    assert_eq!(kinds(&play.wait(RESEND)), ["register-server"]);
    play.settle();
    assert!(play.server.is_registered());
    play.go(Step::Confirmed);
    assert_eq!(play.server.committee().records().len(), 1, "rounds go on");
}

#[test]
fn the_stored_entries_of_a_round_reproduce_its_record() {
    let mut play = Play::at(Step::Finalized);
    let record = Arc::clone(&play.server.committee().records().back().unwrap().record);
    let entries = play.server.parts().of(record.round).unwrap();
    assert_eq!(entries.last().unwrap().0, record.index);
    assert!(play.server.parts().make(&record));
    let other = message::Record { chain: Digest([9; 32]), ..(*record).clone() };
    assert!(!play.server.parts().make(&other));
    // Restoring a snapshot discards the entries before it.
    let snapshot = play.server.committee().snapshot();
    play.server.restore(&snapshot).unwrap();
    assert!(play.server.parts().of(record.round).is_none());
}

#[test]
fn bytes_that_are_no_command_are_skipped() {
    let mut play = Play::at(Step::Enrolled);
    let before = play.server.committee().snapshot();
    let effects = play.feed(Input::Committed { index: 99, command: vec![1, 2, 3] });
    assert_eq!(refusals(&effects), [Refused::Malformed]);
    let after = play.server.committee().snapshot();
    let chain = before.len() - 32;
    assert_eq!(after[..chain], before[..chain]);
    assert_ne!(after[chain..], before[chain..], "that they were there is in the chain of the next record");
}

#[test]
fn without_state_digest_another_past_is_signed() {
    let play = enrolled_without(Check::StateDigest);
    let mut header = play.header();
    header.previous.state = Digest([9; 32]);
    assert_eq!(play.server.judge_header(&header), Ok(()));
}

#[test]
fn without_round_rises_a_round_is_signed_twice() {
    let mut play = enrolled_without(Check::RoundRises);
    let header = play.header();
    play.server.promises.signs_header(LOG, header.round);
    assert_eq!(play.server.judge_header(&header), Ok(()));
}

#[test]
fn without_participant_floor_small_rounds_are_signed() {
    let play = enrolled_without(Check::ParticipantFloor);
    let mut header = play.header();
    header.min_participants = 0;
    assert_eq!(play.server.judge_header(&header), Ok(()));
}

#[test]
fn without_fresh_nonce_headers_repeat_theirs() {
    let mut play = enrolled_without(Check::FreshNonce);
    assert_eq!(opened(&play.lead(0))[0].nonce[..16], [0; 16]);
}

#[test]
fn without_probed_dead_nobody_is_probed() {
    let mut play = enrolled_without(Check::ProbedDead);
    let server = play.cast.server(2);
    assert_eq!(kinds(&play.feed(Input::RetireDead { server })), ["testify-dead"]);
}

#[derive(Clone, Debug)]
enum Deed {
    Say { who: usize, what: prop::sample::Index, change: Option<(prop::sample::Index, u8)> },
    Noise { who: usize, bytes: Vec<u8> },
    Commit(prop::sample::Index),
    Link(usize, bool),
    Lead(Option<usize>),
    Wait(u64),
    Refuse(Vec<usize>),
    Settle,
    Stop,
}

fn deed() -> impl Strategy<Value = Deed> {
    let change = prop::option::weighted(0.4, (any::<prop::sample::Index>(), any::<u8>()));
    prop_oneof![
        8 => (0..6_usize, any::<prop::sample::Index>(), change)
            .prop_map(|(who, what, change)| Deed::Say { who, what, change }),
        2 => (0..6_usize, prop::collection::vec(any::<u8>(), 0..60)).prop_map(|(who, bytes)| Deed::Noise { who, bytes }),
        3 => any::<prop::sample::Index>().prop_map(Deed::Commit),
        2 => (0..6_usize, any::<bool>()).prop_map(|(who, up)| Deed::Link(who, up)),
        1 => prop::option::of(0..3_usize).prop_map(Deed::Lead),
        3 => (0..40_000_u64).prop_map(Deed::Wait),
        1 => prop::collection::vec(0..4_usize, 0..4).prop_map(Deed::Refuse),
        3 => Just(Deed::Settle),
        1 => prop::bool::weighted(0.1).prop_map(|stop| if stop { Deed::Stop } else { Deed::Settle }),
    ]
}

/// Sample messages for a server, and every command of an honest run.
fn words() -> (Vec<Message>, Vec<Command>) {
    let mut play = Play::at(Step::Live);
    let open = play.open();
    let mut messages = vec![
        Message::Bundle(play.cast.aggregator.bundle.clone()),
        Message::Bundle(play.cast.rival.bundle.clone()),
        Message::Aggregate(play.cast.fold(&open, &[0, 1], b"text")),
        Message::Live(open.live().unwrap()),
        Message::RegistryWanted,
        Message::RecordsWanted { from: Round(0) },
        Message::TestifyWanted { server: play.cast.server(2) },
        Message::Propose(Command::ChangeClients(play.cast.aggregator.batch(2, vec![], vec![]))),
    ];
    play.go(Step::Confirmed);
    messages.extend(play.log.iter().cloned().map(Message::Propose));
    (messages, play.log)
}

static WORDS: std::sync::LazyLock<(Vec<Message>, Vec<Command>)> = std::sync::LazyLock::new(words);

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_bytes_and_no_moment_stop_a_server(
        step in prop::sample::select(&Step::ALL[..]),
        deeds in prop::collection::vec(deed(), 0..40),
    ) {
        let mut play = Play::at(step);
        let peers: Vec<_> = (1..4)
            .map(|server| play.cast.server(server))
            .chain([play.cast.aggregator.peer(), play.cast.rival.peer(), play.cast.client(0)])
            .collect();
        let role = |who| match who { 0..3 => Role::Server, 3 | 4 => Role::Aggregator, _ => Role::Client };
        let (messages, commands) = &*WORDS;
        for deed in deeds {
            match deed {
                Deed::Say { who, what, change } => {
                    let mut bytes = wire::encode(what.get(messages)).to_vec();
                    if let Some((place, value)) = change {
                        let place = place.index(bytes.len());
                        bytes[place] = value;
                    }
                    play.feed(machine::Input::Received { from: peers[who], bytes: bytes.into() });
                }
                Deed::Noise { who, bytes } => {
                    play.feed(machine::Input::Received { from: peers[who], bytes: bytes.into() });
                }
                Deed::Commit(any) => {
                    play.commit(any.get(commands));
                }
                Deed::Link(who, up) => {
                    let (peer, role) = (peers[who], role(who));
                    play.feed(if up { machine::Input::Linked { peer, role } } else { machine::Input::Unlinked { peer } });
                }
                Deed::Lead(leader) => {
                    let leader = leader.map(|leader| play.cast.server(leader));
                    play.feed(Input::Led { leader });
                }
                Deed::Wait(ms) => {
                    play.wait(Duration::from_millis(ms));
                }
                Deed::Refuse(clients) => {
                    refuse(&mut play, &clients);
                }
                Deed::Settle => {
                    for command in core::mem::take(&mut play.proposed) {
                        play.commit(&command);
                    }
                }
                Deed::Stop => {
                    play.feed(machine::Input::Stop);
                }
            }
        }
    }
}

mod allow_list;
mod answering;
mod countersigning;
mod disclaiming;
mod divergence;
mod failover;
mod leading;
mod leaving;
mod promises;
mod refusing;
mod rekeying;
mod rounds;
mod settings;

/// The clients of each requested key agreement.
fn agreements(effects: &[Effect]) -> Vec<Vec<PeerId>> {
    let clients = |effect: &Effect| match effect {
        Effect::Work(Job::Agree { clients, .. }) => Some(clients.iter().map(|client| client.peer).collect()),
        _ => None,
    };
    effects.iter().filter_map(clients).collect()
}

#[test]
fn keys_are_agreed_on_when_clients_come_and_when_the_key_is_fresh() {
    let mut play = Play::at(Step::Enrolled);
    let all =
        |play: &Play| play.server.committee().clients().iter().map(|(peer, _)| *peer).collect::<Vec<_>>();
    let enrolled = all(&play);
    assert!(!enrolled.is_empty());
    let newcomer = play.cast.clients[3].bundle.clone();
    assert_eq!(agreements(&play.change_clients(vec![newcomer.clone()], vec![])), [vec![newcomer.peer]]);
    // Removing a client requires no key agreement.
    assert!(agreements(&play.change_clients(vec![], vec![(newcomer.peer, newcomer.epoch)])).is_empty());
    let everybody = all(&play);
    assert_eq!(agreements(&play.wait(REKEY)), [everybody], "the next key is not agreed in advance");
    assert!(agreements(&play.settle()).is_empty(), "the agreements are repeated for the current key");
}

#[test]
fn requests_of_many_are_counted_and_forgotten_in_their_turn() {
    let mut play = Play::at(Step::Enrolled);
    let ask = Message::RecordsWanted { from: Round(0) };
    let peer = |number: u16| PeerId(*blake3::hash(&number.to_le_bytes()).as_bytes());
    for number in 0..40 {
        play.feed(machine::Input::Linked { peer: peer(number), role: Role::Client });
        play.hear(peer(number), &ask);
        play.now = play.now.after(RESEND / 10);
    }
    assert_eq!(play.server.rate_limiter.answered().len(), 10, "those of the last second");
    play.server.rate_limiter.check();
}

#[test]
fn every_flaw_of_a_server_is_noticed() {
    type Change = (&'static str, fn(&mut Play));
    fn promise(play: &mut Play) -> &mut Promise {
        play.server.promises.round_mut().0
    }
    fn disclaimer(header: Digest) -> Disclaimer {
        let signature = crate::crypto::key::Signature::default();
        Disclaimer { log: LOG, round: Round(1), header, server: PeerId([9; 32]), signature }
    }
    fn pending(play: &mut Play) -> &mut PendingAggregate {
        let open = play.server.committee.open().unwrap().clone();
        let aggregate = Box::new(play.cast.fold(&open, &[0, 1], b""));
        play.server.pending.insert(PendingAggregate { aggregate, received_at: play.server.now, leader: None })
    }
    let changes: [Change; 16] = [
        ("is not that of the open round", |play| promise(play).header = Digest([9; 32])),
        ("the stored signature is not for the promised header", |play| {
            promise(play).signature.as_mut().unwrap().header = Digest([9; 32]);
        }),
        ("the stored partial is not for the promised header", |play| {
            promise(play).partial.as_mut().unwrap().header = Digest([9; 32]);
        }),
        ("a second partial is being made for header", |play| {
            let header = promise(play).header;
            play.server.promises.round_mut().1.insert(header, (2, 2));
        }),
        ("has both a signed abort and a promise", |play| {
            let header = promise(play).header;
            play.server.promises.history_mut().0.push_back(disclaimer(header));
        }),
        ("signed aborts are kept, above the limit", |play| {
            let many = core::iter::repeat_n(disclaimer(Digest([9; 32])), DISCLAIMERS_KEPT + 1);
            play.server.promises.history_mut().0.extend(many);
        }),
        ("signed records are remembered, above the limit", |play| {
            play.server.promises.history_mut().1.extend((0..20).map(|round| (Round(round), Digest([9; 32]))));
        }),
        ("is signed, but the log has opened only round", |play| {
            play.server.promises.signs_header(LOG, Round(9))
        }),
        ("the pending aggregate is not for the last opened round", |play| {
            pending(play).aggregate.round = Round(9);
        }),
        ("the bundle offered for approval is not an aggregator's", |play| {
            let bundle = play.cast.clients[0].bundle.verified(&Strict).unwrap();
            play.server.offer = Some(bundle.cloned());
        }),
        ("a server's announcement is stored under another server's id", |play| {
            let said = play.cast.servers[1].announce(9, AnnouncedState::Departed);
            let said = said.verified(&Strict).unwrap().cloned();
            play.server.entrusted.insert(play.cast.server(2), said);
        }),
        ("the rate limiter's two indexes differ in length", |play| {
            play.server.rate_limiter.answered().insert((PeerId([9; 32]), RequestKind::Records), 1);
        }),
        ("the server counts as present, but its last followed round is unknown", |play| {
            play.server.follow(None)
        }),
        ("rounds disagrees with whether there is a newest round", |play| {
            play.server.presence.corrupt_count()
        }),
        ("an event's time", |play| pending(play).received_at = Time::NEVER),
        ("the server has stopped, but still retries", |play| {
            let since = play.server.now;
            play.server.stopping = Some(Stopping { since, handed_over: None, finished: true });
            play.server.tried.insert(Want::Register, Retry::at(Time::NEVER));
        }),
    ];
    for (flaw, change) in changes {
        let mut play = Play::at(Step::Aggregated);
        play.server.check();
        change(&mut play);
        let said = complaint(|| play.server.check());
        assert!(said.contains(flaw), "{said} instead of {flaw}");
    }
}

#[test]
fn what_is_due_and_stays_undone_stops_a_server() {
    let mut play = Play::at(Step::Aggregated);
    play.server.deadline().check(play.now);
    play.server.tried.insert(Want::Register, Retry::at(play.now));
    let said = complaint(|| play.server.deadline().check(play.now));
    let now = play.now;
    assert_eq!(
        said,
        alloc::format!("missed the deadline for an answer from the log (due at {now:?}, now {now:?})")
    );
}
