//! Snapshots, and the invariants of the replicated state.

use super::*;

/// Each forged snapshot is refused for the expected reason.
#[test]
fn a_snapshot_of_a_peer_is_examined() {
    type Change = (BadSnapshot, &'static str, fn(&mut State));
    let changes: [Change; 27] = [
        (BadSnapshot::OtherLog, "another log", |state| move_to(state, OTHER_LOG)),
        (BadSnapshot::OtherLog, "no log", |state| *state = State::default()),
        (BadSnapshot::GoesBack, "an earlier round", |state| {
            state.opened = Round(0);
            state.open = None;
            state.records.clear();
            state.previous = Previous::default();
        }),
        (BadSnapshot::GoesBack, "no record", |state| {
            state.records.clear();
            state.previous = Previous::default();
        }),
        (BadSnapshot::GoesBack, "an earlier registry", |state| state.clients = ClientRegistry::new()),
        (BadSnapshot::GoesBack, "without this server", |state| drop(state.servers.pop_first())),
        (BadSnapshot::GoesBack, "an earlier counter of this server", |state| {
            state.servers.values_mut().next().unwrap().counter = Counter(0);
        }),
        (BadSnapshot::GoesBack, "an earlier refusal of this server", |state| {
            state.servers.values_mut().next().unwrap().refusal_counter = Counter(0);
        }),
        (BadSnapshot::LacksRetired, "a barred identity", |state| state.retired.clear()),
        (BadSnapshot::Contradicts, "another record of the round", |state| {
            let kept = state.records.back_mut().unwrap();
            Arc::make_mut(&mut kept.record).broadcast[0] ^= 1;
            kept.digest = kept.record.digest();
            kept.signatures.clear();
            state.previous.record = kept.digest;
        }),
        (BadSnapshot::Contradicts, "another state after the record", |state| {
            state.previous.state = Digest([9; 32]);
        }),
        (BadSnapshot::Contradicts, "another header of the round", |state| {
            let open = state.open.as_mut().unwrap();
            Arc::make_mut(&mut open.header).nonce = [9; 32];
            open.digest = open.header.digest();
            open.signatures.clear();
            open.refused = None;
            open.aggregate = None;
        }),
        (BadSnapshot::OutOfRange, "a round near the end", |state| {
            state.opened = Round(u64::MAX);
            state.open = None;
        }),
        (BadSnapshot::OutOfRange, "its own epoch near the end", |state| {
            state.servers.values_mut().next().unwrap().bundle.epoch = Epoch(u64::MAX);
        }),
        (BadSnapshot::OutOfRange, "its own counter near the end", |state| {
            state.servers.values_mut().next().unwrap().counter = Counter(1 << 62);
        }),
        (BadSnapshot::OutOfRange, "its own refusal counter near the end", |state| {
            state.servers.values_mut().next().unwrap().refusal_counter = Counter(1 << 62);
        }),
        (BadSnapshot::BadSignature, "a bundle that nobody signed", |state| {
            break_signature(&mut state.servers.values_mut().nth(1).unwrap().bundle.signature);
        }),
        (BadSnapshot::BadSignature, "a record signature that nobody gave", |state| {
            let kept = state.records.back_mut().unwrap();
            break_signature(&mut kept.signatures.values_mut().next().unwrap().signature);
        }),
        (BadSnapshot::BadSignature, "a header signature that nobody gave", |state| {
            let open = state.open.as_mut().unwrap();
            break_signature(&mut open.signatures.values_mut().next().unwrap().signature);
        }),
        (BadSnapshot::BadSignature, "an aggregator that nobody announced", |state| {
            break_signature(&mut state.aggregator.as_mut().unwrap().signature);
        }),
        (BadSnapshot::Inconsistent, "a digest that is not the header's", |state| {
            state.open.as_mut().unwrap().digest = Digest([9; 32]);
        }),
        (BadSnapshot::Inconsistent, "a digest that is not the record's", |state| {
            state.records.back_mut().unwrap().digest = Digest([9; 32]);
        }),
        (BadSnapshot::Inconsistent, "live without all signatures", |state| {
            state.open.as_mut().unwrap().signatures.pop_first();
        }),
        (BadSnapshot::Inconsistent, "partials of strangers", |state| {
            let open = state.open.as_mut().unwrap();
            open.partials.insert(PeerId([9; 32]), Digest::default());
        }),
        (BadSnapshot::Inconsistent, "more records than are kept", |state| {
            let kept = state.records.back().unwrap().clone();
            state.records.extend(core::iter::repeat_n(kept, RECORDS_KEPT));
        }),
        (BadSnapshot::Inconsistent, "a round above the last one opened", |state| state.opened = Round(1)),
        (BadSnapshot::Inconsistent, "a barred server that takes part", |state| {
            let server = *state.servers.keys().nth(1).unwrap();
            state.retired.insert(server);
        }),
    ];
    let mut stage = Stage::at(Step::Confirmed);
    stage.machine.state.retired.insert(PeerId([7; 32]));
    stage.machine.state.servers.values_mut().next().unwrap().refusal_counter = Counter(1);
    for step in [Step::Opened, Step::Live, Step::Aggregated] {
        stage.take(step);
    }
    let me = stage.cast.server(0);
    let good = stage.machine.snapshot();
    let same = stage.machine.examine(&good, &me).expect("its own state is not refused");
    assert_eq!(same.snapshot(), good);
    for (reason, what, change) in changes {
        let mut other = stage.machine.clone();
        change(&mut other.state);
        assert_eq!(stage.machine.examine(&other.snapshot(), &me).err(), Some(reason), "{what}");
    }
    // A fresh machine accepts a consistent snapshot, and a later state may replace an earlier one.
    let fresh = Committee::new(Cast::config(), Strict);
    assert!(fresh.examine(&good, &me).is_ok());
    let early = Stage::at(Step::Finalized);
    stage.machine.state.retired.clear();
    assert!(early.machine.examine(&stage.machine.snapshot(), &me).is_ok());
}

/// Each invariant is broken by one mutation.
#[test]
fn every_flaw_of_a_state_is_noticed() {
    type Change = (&'static str, fn(&mut State));
    fn open(state: &mut State) -> &mut OpenRound {
        state.open.as_mut().unwrap()
    }
    fn header(state: &mut State) -> &mut Header {
        Arc::make_mut(&mut open(state).header)
    }
    fn record(state: &mut State) -> &mut Record {
        Arc::make_mut(&mut state.records.back_mut().unwrap().record)
    }
    let changes: [Change; 23] = [
        ("more records than are kept", |state| {
            let kept = state.records.back().unwrap().clone();
            state.records.extend(core::iter::repeat_n(kept, RECORDS_KEPT));
        }),
        ("more farewells than are kept", |state| {
            let word = *state.farewells.back().unwrap();
            state.farewells.extend(core::iter::repeat_n(word, FAREWELLS_KEPT));
        }),
        ("a server that approves too many", |state| {
            let bundle = state.aggregator.clone().unwrap();
            for number in 0..=CANDIDATES_MAX {
                let peer = PeerId([u8::try_from(number).unwrap(); 32]);
                let candidate = Candidate { bundle: bundle.clone(), approvals: [PeerId([7; 32])].into() };
                state.candidates.insert(peer, candidate);
            }
        }),
        ("a candidate that nobody approves", |state| {
            let candidate =
                Candidate { bundle: state.aggregator.clone().unwrap(), approvals: BTreeSet::new() };
            state.candidates.insert(PeerId([7; 32]), candidate);
        }),
        ("a record of another log", |state| record(state).log = OTHER_LOG),
        ("a signature under another record", |state| {
            let kept = state.records.back_mut().unwrap();
            kept.signatures.values_mut().next().unwrap().record = Digest([9; 32]);
        }),
        ("another newest record", |state| state.previous.record = Digest([9; 32])),
        ("a record of a round that was not opened", |state| state.opened = Round(0)),
        ("records that do not follow each other", |state| {
            Arc::make_mut(&mut state.records.get_mut(1).unwrap().record).previous = Digest([9; 32]);
        }),
        ("rounds that do not rise", |state| {
            let newest = state.records.back().unwrap().record.round;
            let first = state.records.front_mut().unwrap();
            Arc::make_mut(&mut first.record).round = newest;
            first.signatures.clear();
        }),
        ("a server under another name or role", |state| {
            state.servers.values_mut().next().unwrap().bundle.role = Role::Client;
        }),
        ("a server that is barred", |state| {
            let server = *state.servers.keys().next().unwrap();
            state.retired.insert(server);
        }),
        ("a farewell of somebody who stays, or to another log", |state| {
            state.farewells.back_mut().unwrap().standing = AnnouncedState::Departed;
        }),
        ("an aggregator of another role", |state| state.aggregator.as_mut().unwrap().role = Role::Server),
        ("an open round that is not the last one opened", |state| state.opened = Round(1_000)),
        ("an open round of another log", |state| header(state).log = OTHER_LOG),
        ("a roster of nobody, or out of order", |state| header(state).servers.reverse()),
        ("a signature under another header, or of a stranger", |state| {
            open(state).signatures.values_mut().next().unwrap().header = Digest([9; 32]);
        }),
        ("a round that is live without every signature, or not with them", |state| {
            open(state).refused = None;
        }),
        ("an aggregate in a round that is not live", |state| {
            open(state).signatures.pop_first();
            open(state).refused = None;
        }),
        ("a partial without an aggregate", |state| {
            let server = open(state).header.servers[0].peer;
            open(state).partials.insert(server, Digest::default());
            open(state).aggregate = None;
        }),
        ("an open round with every partial", |state| {
            let servers: Vec<_> = open(state).header.roster().collect();
            open(state).partials.extend(servers.into_iter().map(|server| (server, Digest::default())));
        }),
        ("a partial of a stranger", |state| {
            open(state).partials.insert(PeerId([9; 32]), Digest::default());
        }),
    ];
    let mut stage = Stage::at(Step::Confirmed);
    stage.go(Step::Confirmed);
    for step in [Step::Opened, Step::Live, Step::Aggregated] {
        stage.take(step);
    }
    let leaving = stage.cast.servers[2].announce(9, AnnouncedState::Leaving);
    stage.machine.state.farewells.push_back(leaving);
    stage.machine.check();
    for (flaw, change) in changes {
        assert_eq!(changed(&stage.machine.state, change).flaw(&Strict), Some(flaw));
    }
}

/// Moves the state to another log, and drops the parts that name the original one.
fn move_to(state: &mut State, log: LogId) {
    state.log = Some(log);
    state.open = None;
    state.records.clear();
    state.previous = Previous::default();
    state.farewells.clear();
}

#[test]
fn machines_that_differ_find_out_at_the_next_record() {
    let mut one = Stage::at(Step::Aggregated);
    let mut other = Stage::at(Step::Aggregated);
    let learner = other.cast.server(3);
    other.machine.state.retired.insert(learner);
    for stage in [&mut one, &mut other] {
        stage.go(Step::Finalized);
    }
    let (one, other) = (one.machine.previous(), other.machine.previous());
    assert_eq!((one.round, one.record), (other.round, other.record));
    assert_ne!(one.state, other.state);
}

#[test]
fn a_snapshot_is_the_whole_machine() {
    for step in Step::ALL {
        let mut stage = Stage::at(step);
        let snapshot = stage.machine.snapshot();
        let mut restored = Committee::new(Cast::config(), Strict);
        restored.restore(&snapshot).expect("it was taken by a machine");
        assert_eq!(restored.snapshot(), snapshot);
        stage.machine = restored;
        for later in Step::ALL.into_iter().filter(|later| *later > step) {
            stage.take(later);
        }
        assert_eq!(stage.machine.snapshot(), Stage::at(Step::Confirmed).machine.snapshot());
    }
}

#[test]
fn every_truncation_of_a_snapshot_is_refused() {
    for step in [Step::Started, Step::Aggregated, Step::Confirmed] {
        let stage = Stage::at(step);
        let snapshot = stage.machine.snapshot();
        let mut other = Committee::new(Cast::config(), Strict);
        let empty = other.snapshot();
        for len in 0..snapshot.len() {
            assert_eq!(
                other.restore(&snapshot[..len]),
                Err(BadSnapshot::Malformed),
                "{len} of {}",
                snapshot.len()
            );
        }
        let mut longer = snapshot.clone();
        longer.push(0);
        assert_eq!(other.restore(&longer), Err(BadSnapshot::Malformed));
        assert_eq!(other.snapshot(), empty, "what is refused changes nothing");
    }
}

#[test]
fn a_snapshot_whose_open_round_does_not_fit_is_refused() {
    type Change = (&'static str, fn(&mut OpenRound));
    let changes: [Change; 6] = [
        ("another registry", |open| open.clients = ClientRegistry::new()),
        ("refusals over other clients", |open| open.refused = Some(Bitmap::new(9))),
        ("participants over other clients", |open| {
            open.aggregate.as_mut().unwrap().participants = Bitmap::new(9);
        }),
        ("a short vector", |open| open.aggregate.as_mut().unwrap().body.truncate(1)),
        ("other parameters", |open| Arc::make_mut(&mut open.header).params = RoundParams::DEFAULT),
        ("a signature over other clients", |open| {
            open.signatures.values_mut().next().unwrap().refused = Bitmap::new(9);
        }),
    ];
    for (what, change) in changes {
        let mut stage = Stage::at(Step::Aggregated);
        change(stage.machine.state.open.as_mut().unwrap());
        let snapshot = stage.machine.snapshot();
        let mut other = Committee::new(Cast::config(), Strict);
        assert_eq!(other.restore(&snapshot), Err(BadSnapshot::Inconsistent), "{what}");
    }
}
