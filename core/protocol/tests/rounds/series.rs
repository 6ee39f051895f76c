//! The same nodes in a coded instance whose vector holds two messages. A test of a rule also runs without it.

use zipnet_core::committee::{BadSnapshot, Committee};
use zipnet_core::crypto::key::{Identity, Signature};
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::layout::coded::{Code, LotRange};
use zipnet_core::machine::Done;
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::broadcast::{Status, Verdict};
use zipnet_core::wire::message::{Header, HeaderSignature, LiveHeader, Repeat, Turnout};

use super::*;

const FIRST_CLIENT: usize = AGGREGATOR + 1;

/// Two messages of this length fit into the vector.
const HALF: usize = 200;

/// One message of this length fits.
const WHOLE: usize = 400;

fn build(without: Option<Check>) -> Build {
    Build { params: RoundParams::coded(Code::new(1, 400).unwrap()), without }
}

fn empty_committee() -> Committee<Build> {
    Committee::new(
        committee::Config { instance: INSTANCE, group: GROUP, params: build(None).params },
        build(None),
    )
}

/// A message that ends in a zero byte.
fn text(client: usize, length: usize) -> Vec<u8> {
    let mut text = vec![u8::try_from(client).unwrap(); length];
    text[length - 1] = 0;
    text
}

impl World {
    /// A coded instance between two rounds, in which the first `writers` clients have queued a message.
    fn coded(without: Option<Check>, writers: usize, length: usize) -> Self {
        let mut world = Self::of(build(without), 7);
        world.republishes = false;
        assert!(world.run(MINUTE, |world| world.records.len() == 3));
        world.run(Duration::from_secs(1), |_| false);
        world.envelopes.clear();
        for client in (FIRST_CLIENT..).take(writers) {
            world.publish(client, text(client, length));
        }
        world
    }

    /// Runs until the round after the queued messages' first one is live, with all its envelopes lost.
    fn hold_repeat(&mut self) -> Header {
        let repeat = Round(self.records.last().unwrap().round.0 + 2);
        self.filter = Box::new(move |_, _, message| match message {
            Message::Envelope(envelope) if envelope.round == repeat => None,
            _ => Some(0),
        });
        assert!(self.run(MINUTE, |world| world.envelopes.len() == 2 * CLIENTS));
        self.next_header()
    }

    fn next_header(&mut self) -> Header {
        assert!(self.run(MINUTE, |world| world.server(0).committee().open().is_some()));
        Header::clone(&self.server(0).committee().open().unwrap().header)
    }

    fn finish(&mut self) -> Vec<Outcome> {
        assert!(self.run(5 * MINUTE, |world| world.texts.is_empty()));
        self.outcomes.iter().map(|(_, outcome)| *outcome).collect()
    }

    fn status(&self, record: &Record) -> Status {
        Contents::of(&self.build.params, record).unwrap().status.unwrap()
    }

    fn repeats(&self) -> Vec<&Record> {
        self.records.iter().filter(|record| self.status(record).is_repeat).collect()
    }

    /// Shows a client a header that its whole roster has signed, as colluding servers could. Returns whether it sealed,
    /// and if so, whether a message.
    fn show(&mut self, client: usize, header: &Header) -> Option<bool> {
        let sign = |server: &PeerId| {
            let secret = secret(&format!("node {} of the rounds", self.place(server)));
            let mut signed = HeaderSignature {
                log: header.log,
                round: header.round,
                header: header.digest(),
                server: *server,
                refused: Bitmap::new(header.clients.count),
                signature: Signature::default(),
            };
            signed.signature = Identity::from_secret(&secret).sign(&signed.signed_digest());
            signed
        };
        let signatures = header.servers.iter().map(|server| sign(&server.peer)).collect();
        let live = Box::new(LiveHeader { header: header.clone(), signatures });
        let place = self.server(0).committee().clients().proof(&self.peer(client));
        let bytes = wire::encode(&Message::LiveFor { live, place }).to_vec().into();
        let before = self.envelopes.len();
        self.feed(client, Input::Received { from: self.peer(AGGREGATOR), bytes });
        self.envelopes.get(before).map(|(_, _, holds)| *holds)
    }
}

/// A later repeat of the same series that asks for every lot.
fn ask_all(repeat: &Header, rounds: u64) -> Header {
    let all = repeat.repeat.map(|repeat| Repeat { lots: LotRange::ALL, ..repeat });
    Header { round: Round(repeat.round.0 + rounds), repeat: all, ..repeat.clone() }
}

#[test]
fn messages_that_do_not_fit_land_in_repeats_within_one_period() {
    let mut world = World::coded(None, CLIENTS, HALF);
    let begin = world.now;
    assert_eq!(world.finish(), [Outcome::Landed; CLIENTS]);
    assert!(world.now.since(begin) < Duration::from_secs(5));
    assert_eq!(world.written(), Vec::from_iter((FIRST_CLIENT..NODES).map(|client| text(client, HALF))));
    let series: Vec<_> = world.records[3..].iter().map(|record| world.status(record)).collect();
    let status = |verdict, is_repeat, continues| Status { verdict, is_repeat, continues };
    let delivered = |continues| status(Verdict::Delivered, true, continues);
    assert_eq!(series, [status(Verdict::Full, false, true), delivered(true), delivered(false)]);
    world.check_agreement();
}

#[test]
fn the_log_accepts_only_the_scheduled_repeat_and_a_snapshot_keeps_the_series() {
    let mut world = World::coded(None, CLIENTS, HALF);
    assert!(world.run(MINUTE, |world| world.records.len() == 4));
    let snapshot = world.server(0).committee().snapshot();
    let next = world.next_header();
    assert_eq!(serde_json::from_str::<Header>(&serde_json::to_string(&next).unwrap()).unwrap(), next);
    let empty = empty_committee();
    let open = |header: Header| {
        let mut committee = empty.examine(&snapshot, &world.peer(0)).unwrap();
        committee.apply(999, &Command::OpenRound(header), &mut vec![])
    };
    assert_eq!(open(ask_all(&next, 0)), Err(Refused::WrongHeader));
    assert_eq!(
        open(Header { servers: next.servers[1..].to_vec(), ..next.clone() }),
        Err(Refused::WrongRoster)
    );
    assert_eq!(open(Header { min_participants: 3, ..next.clone() }), Err(Refused::WrongRoster));
    let mut more_clients = next.clone();
    more_clients.clients.count += 1;
    assert_eq!(open(more_clients), Err(Refused::WrongRegistry));
    assert_eq!(open(next), Ok(()));
    let longer = [&snapshot[..], &[0]].concat();
    assert_eq!(empty.examine(&longer, &world.peer(0)).err(), Some(BadSnapshot::Malformed));
}

/// The fixture has a snapshot within a series, the log entries that end the series, and the state digest after them.
#[test]
fn a_stored_series_is_continued_to_the_same_state() {
    type Stored = (Vec<u8>, Vec<(u64, Vec<u8>)>, Digest);
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/series.bin");
    if std::env::var_os("UPDATE").is_some() && !std::fs::exists(path).unwrap() {
        let mut world = World::coded(None, CLIENTS, HALF);
        assert!(world.run(MINUTE, |world| world.records.len() == 4));
        let (snapshot, from) = (world.server(0).committee().snapshot(), world.nodes[0].applied);
        world.finish();
        let entries = (0..).zip(world.log.clone()).skip(from).collect();
        let stored: Stored = (snapshot, entries, world.server(0).committee().previous().state);
        std::fs::write(path, postcard::to_vec(&stored).unwrap()).unwrap();
    }
    let (snapshot, entries, state): Stored = postcard::from_bytes(&std::fs::read(path).unwrap()).unwrap();
    let mut committee = empty_committee();
    committee.restore(&snapshot).unwrap();
    assert_eq!(committee.series().unwrap().participants.count_ones(), 4);
    for (index, entry) in entries {
        committee.chain(index, &entry);
        committee.apply(index, &wire::decode_command(&entry).unwrap(), &mut vec![]).unwrap();
    }
    assert_eq!(committee.previous().state, state);
    assert!(committee.series().is_none());
}

#[test]
fn a_keyring_unblinds_a_repeat_only_for_the_clients_of_the_first_round() {
    let unblinds = |without, left_out: usize| {
        let mut world = World::coded(without, CLIENTS, HALF);
        let header = world.hold_repeat();
        let registry = world.server(0).committee().clients().clone();
        let clients = registry.bundles()[left_out..].iter().map(PadParty::from).collect();
        let key_epoch = world.server(0).committee().servers()[&world.peer(0)].bundle.epoch;
        let job = Job::MakePartial {
            key_epoch,
            header: header.into(),
            aggregate: Digest([1; 32]),
            clients,
            registry,
        };
        matches!(world.nodes[0].keyring.perform(&job, || [0; 32]), Done::PartialMade(_))
    };
    assert!(unblinds(None, 0));
    assert!(!unblinds(None, 1));
    assert!(unblinds(Some(Check::RepeatClients), 1));
}

#[test]
fn a_client_that_misses_a_repeat_ends_the_series_and_is_in_the_next_round() {
    let mut world = World::coded(None, CLIENTS, HALF);
    assert!(world.run(MINUTE, |world| world.records.len() == 4));
    world.link(FIRST_CLIENT, AGGREGATOR, false);
    let begin = world.now;
    assert!(world.run(MINUTE, |world| world.abandoned == 1));
    assert!(world.now.since(begin) < Duration::from_secs(6), "the leader does not wait for the deadline");
    world.link(FIRST_CLIENT, AGGREGATOR, true);
    assert_eq!(world.finish(), [Outcome::Collided; CLIENTS]);
    assert!(world.run(MINUTE, |world| world.records.len() >= 6));
    assert_eq!(world.records[5].participants.count_ones(), 4);
    assert!(world.repeats().is_empty());
}

#[test]
fn a_repeat_that_was_folded_after_all_waits_for_slow_partials() {
    let mut world = World::coded(None, CLIENTS, HALF);
    assert!(world.run(MINUTE, |world| world.records.len() == 4));
    // The partials take longer than the period, and less than the deadline.
    world.filter = Box::new(|_, _, message| match message {
        Message::Propose(Command::SubmitPartial(_)) => Some(7_000),
        _ => Some(0),
    });

    let repeat = world.next_header();
    let turnout =
        Turnout { round: repeat.round, header: repeat.digest(), envelopes: 3, absent: 1, declined: vec![] };
    let bytes = wire::encode(&Message::Turnout(turnout)).to_vec().into();
    world.feed(0, Input::Received { from: world.peer(AGGREGATOR), bytes });

    assert!(world.run(MINUTE, |world| world.records.len() == 5));
    assert_eq!(world.abandoned, 0);
    assert_eq!(world.repeats().len(), 1);
}

#[test]
fn a_restarted_aggregator_ends_the_series_before_its_deadline() {
    let mut world = World::coded(None, CLIENTS, HALF);
    world.hold_repeat();
    world.happen(Event::Start(AGGREGATOR));
    assert!(world.run(Duration::from_secs(12), |world| world.records.len() == 5));
    assert_eq!(world.records[4].participants.count_ones(), 4, "no client is blamed");
    assert_eq!(world.finish(), [Outcome::Collided; CLIENTS]);
}

#[test]
fn a_stopping_leader_finishes_the_series() {
    let mut world = World::coded(None, CLIENTS, HALF);
    assert!(world.run(MINUTE, |world| world.records.len() == 4));
    world.feed(0, Input::Stop);
    assert_eq!(world.finish(), [Outcome::Landed; CLIENTS]);
    assert!(world.run(Duration::from_secs(2), |world| world.nodes[0].stopped));
}

#[test]
fn a_client_seals_a_repeat_only_with_the_parties_of_its_latest_first_round() {
    let seals = |without, change: fn(&mut Header)| {
        let mut world = World::coded(without, CLIENTS, HALF);
        let mut header = ask_all(&world.hold_repeat(), 1);
        change(&mut header);
        world.show(FIRST_CLIENT, &header).is_some()
    };
    let drop_server = |header: &mut Header| header.servers.truncate(2);
    assert!(seals(None, |_| {}));
    assert!(!seals(None, drop_server));
    assert!(!seals(None, |header| header.servers[0].round_key = header.servers[1].round_key));
    assert!(!seals(None, |header| header.repeat.as_mut().unwrap().first = Digest([9; 32])));
    assert!(seals(Some(Check::RepeatRoster), drop_server));
}

#[test]
fn neither_a_deadline_nor_a_new_message_changes_what_a_repeat_holds() {
    let holds = |without| {
        let mut world = World::coded(without, 3, HALF);
        let header = ask_all(&world.hold_repeat(), 1);
        world.feed_client(FIRST_CLIENT, client::Input::Expire { request: RequestId(1) });
        world.publish(NODES - 1, b"late".to_vec());
        [FIRST_CLIENT, NODES - 1].map(|client| world.show(client, &header).unwrap())
    };
    assert_eq!(holds(None), [true, false]);
    assert_ne!(holds(Some(Check::RepeatContent)), [true, false]);
}

#[test]
fn a_delivered_message_is_sealed_again_if_a_repeat_asks_for_its_lot() {
    let mut world = World::coded(None, CLIENTS, HALF);
    let last = Round(world.records[2].round.0 + 3);
    world.filter = Box::new(move |_, _, message| match message {
        Message::Envelope(envelope) if envelope.round == last => None,
        _ => Some(0),
    });
    assert!(world.run(MINUTE, |world| world.envelopes.len() == 3 * CLIENTS));
    world.run(Duration::from_millis(500), |_| false);
    assert_eq!(world.written().len(), 2);
    let header = ask_all(&world.next_header(), 1);
    assert!((FIRST_CLIENT..NODES).all(|client| world.show(client, &header) == Some(true)));
}

#[test]
fn a_disclaimed_repeat_does_not_hand_its_messages_back() {
    let run = |without| {
        let mut world = World::coded(without, CLIENTS, HALF);
        let repeat = world.hold_repeat().round;
        let outcomes = world.finish();
        assert_eq!(world.disclaimed.len(), SERVERS);
        (outcomes, world.envelopes.iter().any(|(_, round, holds)| *round > repeat && *holds))
    };
    assert_eq!(run(None), (vec![Outcome::Collided; CLIENTS], false));
    assert_eq!(run(Some(Check::SeriesKept)).0, [Outcome::Dropped; CLIENTS]);
}

#[test]
fn a_message_that_missed_its_first_round_is_handed_back() {
    let mut world = World::coded(None, CLIENTS, HALF);
    let first = Round(world.records[2].round.0 + 1);
    world.filter = Box::new(move |from, _, message| match message {
        Message::Envelope(envelope) if (from, envelope.round) == (FIRST_CLIENT, first) => None,
        _ => Some(0),
    });
    assert_eq!(world.finish(), [Outcome::Dropped, Outcome::Landed, Outcome::Landed, Outcome::Landed]);
    assert_eq!(world.outcomes[0].0, FIRST_CLIENT);
    assert!(world.repeats().iter().all(|record| record.participants.count_ones() == 3));
    assert_eq!(world.written().len(), CLIENTS - 1);
}

#[test]
fn outcomes_wait_for_the_end_of_the_series() {
    let records_at_first_outcome = |without| {
        let mut world = World::coded(without, CLIENTS, WHOLE);
        assert!(world.run(MINUTE, |world| !world.outcomes.is_empty()));
        world.repeats().len()
    };
    assert_eq!(records_at_first_outcome(None), CLIENTS);
    assert!(records_at_first_outcome(Some(Check::OutcomeHeld)) < CLIENTS);
}

#[test]
fn a_withheld_record_delays_the_outcomes_of_all_ranges_alike() {
    let mut world = World::coded(None, CLIENTS, HALF);
    let withheld = Round(world.records[2].round.0 + 2);
    world.filter = Box::new(move |_, to, message| match message {
        Message::Record { record, .. } if to >= FIRST_CLIENT && record.round == withheld => None,
        _ => Some(0),
    });
    assert!(world.run(5 * MINUTE, |world| !world.outcomes.is_empty()));
    let begin = world.now;
    let mut outcomes = world.finish();
    assert!(world.now.since(begin) < Duration::from_millis(100));
    outcomes.sort();
    assert_eq!(outcomes, [Outcome::Landed, Outcome::Landed, Outcome::Unknown, Outcome::Unknown]);
}

#[test]
fn a_client_leaves_a_series_that_does_not_go_on() {
    let mut world = World::coded(None, CLIENTS, HALF);
    let first = Round(world.records[2].round.0 + 1);
    world.filter = Box::new(move |_, _, message| match message {
        Message::LiveFor { live, .. } if live.header.round > first => None,
        _ => Some(0),
    });
    assert!(world.run(MINUTE, |world| world.records.len() == 4));
    let (begin, repeat) = (world.now, world.next_header());
    assert_eq!(world.finish(), [Outcome::Collided; CLIENTS]);
    assert_eq!(world.now.since(begin).as_secs(), u64::from(client::SERIES_PATIENCE));
    assert_eq!(world.show(FIRST_CLIENT, &repeat), None);
}

#[test]
fn a_first_round_takes_a_message_of_any_length() {
    let is_sealed_at_once = |without, length| {
        let mut world = World::coded(without, 1, length);
        assert!(world.run(MINUTE, |world| world.records.len() == 4));
        world.written() == [text(FIRST_CLIENT, length)]
    };
    assert!([1, HALF, WHOLE].iter().all(|length| is_sealed_at_once(None, *length)));
    assert!(!is_sealed_at_once(Some(Check::NoSelection), WHOLE));
}

#[test]
fn each_repeat_has_a_deadline_of_its_own() {
    let mut world = World::coded(None, CLIENTS, WHOLE);
    assert!(world.run(MINUTE, |world| world.envelopes.len() == CLIENTS));
    // Only two such repeats fit into one round deadline of 15 s.
    world.filter = Box::new(|from, _, _| Some(if from == FIRST_CLIENT { 6_000 } else { 0 }));
    assert_eq!(world.finish(), [Outcome::Landed; CLIENTS]);
    assert_eq!((world.repeats().len(), world.abandoned), (CLIENTS, 0));
}

#[test]
fn a_provisional_record_decides_no_outcome() {
    let outcomes = |without| {
        let mut world = World::coded(without, 1, HALF);
        world.filter = Box::new(|from, _, message| match message {
            Message::Propose(Command::SignRecord(_)) if from == 2 => None,
            _ => Some(0),
        });
        let outcomes = world.finish();
        assert_eq!(world.written().len(), 1);
        outcomes
    };
    assert_eq!(outcomes(None), [Outcome::Unknown]);
    assert_eq!(outcomes(Some(Check::AllConfirm)), [Outcome::Landed]);
}

#[test]
fn a_message_of_a_spoiled_round_counts_as_read_under_either_verdict() {
    // Noise in the directory, and in the rows.
    for (noisy, verdict, rounds) in [(0..1024, Verdict::Unreadable, 3), (1024..1504, Verdict::Garbled, 1)] {
        let mut world = World::coded(None, 1, HALF);
        world.filter = Box::new(move |from, _, message| {
            if let (Message::Envelope(envelope), true) = (message, from == NODES - 1) {
                envelope.body[noisy.clone()].fill(0x5a);
            }
            Some(0)
        });
        assert_eq!(world.finish(), [Outcome::Collided]);
        let verdicts: Vec<_> = world.records[3..].iter().map(|record| world.status(record).verdict).collect();
        assert_eq!(verdicts, vec![verdict; rounds]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn outcomes_are_true_whatever_the_network_does(
        seed in any::<u64>(),
        lost in 0..25_u64,
        repeated in 0..30_u64,
        delay_ms in 1..500_u64,
        unrest in any::<bool>(),
    ) {
        let mut world = World::of(build(None), seed);
        world.republishes = false;
        world.faults = Faults { lost, repeated, delay_ms, unrest };
        for (number, client) in (FIRST_CLIENT..NODES).cycle().take(6 * CLIENTS).enumerate() {
            world.publish(client, text(client, HALF + number));
        }
        world.run(3 * MINUTE, |_| false);
        world.faults = PERFECT;
        world.finish();
        world.check_agreement();
        let written = world.written();
        prop_assert!(written.is_sorted_by(|one, next| one < next), "no message is delivered twice");
        prop_assert!(world.landed.iter().all(|text| written.contains(text)));
        prop_assert!(written.len() <= world.landed.len() + world.unknown);
        for pair in world.records.windows(2).filter(|pair| world.status(&pair[1]).is_repeat) {
            prop_assert_eq!(&pair[0].participants, &pair[1].participants);
        }
    }
}
