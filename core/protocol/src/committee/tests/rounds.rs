//! Rounds from their opening to a confirmed record, and their abandonment.

use super::*;

#[test]
fn a_log_starts_once() {
    let mut stage = Stage::new();
    let reports = stage.accepts(&Command::StartLog { log: LOG });
    assert!(matches!(reports[..], [Transition::LogStarted { log: LOG }]));
    stage.refuses("another name", Refused::LogStarted, &Command::StartLog { log: OTHER_LOG });
    assert_eq!(stage.machine.log(), Some(LOG));
}

#[test]
fn nothing_is_accepted_before_the_log_has_started() {
    let mut stage = Stage::at(Step::Confirmed);
    let commands = core::mem::take(&mut stage.applied);
    let mut empty = Stage::new();
    for command in commands.iter().filter(|command| !matches!(command, Command::StartLog { .. })) {
        empty.refuses("without a log", Refused::WrongLog, command);
    }
}

#[test]
fn a_header_that_does_not_fit_opens_no_round() {
    let mut stage = Stage::at(Step::Enrolled);
    let header = stage.cast.header(&stage.machine);
    let wrong: &[Wrong<Header>] = &[
        ("another log", Refused::WrongLog, |header| header.log = OTHER_LOG),
        ("another committee", Refused::WrongGroup, |header| header.group = GroupId([9; 32])),
        ("other parameters", Refused::ParamsMismatch, |header| header.params = RoundParams::DEFAULT),
        ("no round", Refused::WrongRound, |header| header.round = Round(0)),
        ("a round too far", Refused::WrongRound, |header| header.round = Round(2)),
        ("an old registry", Refused::WrongRegistry, |header| header.clients.version = RegistryVersion(0)),
        ("a registry to come", Refused::WrongRegistry, |header| header.clients.version = RegistryVersion(2)),
        ("other clients", Refused::WrongRegistry, |header| header.clients.root = Digest([9; 32])),
        ("more clients", Refused::WrongRegistry, |header| header.clients.count += 1),
        ("no servers", Refused::UnsortedRoster, |header| header.servers.clear()),
        ("servers in disorder", Refused::UnsortedRoster, |header| header.servers.reverse()),
        ("a server twice", Refused::UnsortedRoster, |header| header.servers[1] = header.servers[0]),
        ("an old epoch", Refused::WrongRoster, |header| header.servers[1].epoch = Epoch(0)),
        ("another key", Refused::WrongRoster, |header| header.servers[1].round_key = PublicKey([9; 32])),
        ("an unknown server", Refused::WrongRoster, |header| header.servers[2].peer = PeerId([0xff; 32])),
        ("a server less", Refused::RosterTooSmall, |header| header.servers.truncate(2)),
        ("below the floor", Refused::BelowFloor, |header| header.min_participants = 1),
        ("above the clients", Refused::TooFewParticipants, |header| header.min_participants = 4),
    ];
    only_right(&mut stage, &header, Command::OpenRound, wrong);
}

#[test]
fn a_departed_server_is_in_no_roster() {
    let mut stage = Stage::at(Step::Enrolled);
    let before = stage.cast.header(&stage.machine);
    stage.announce(1, 2, AnnouncedState::Departed);
    stage.refuses("the roster of before", Refused::WrongRoster, &Command::OpenRound(before));
    let header = stage.cast.header(&stage.machine);
    assert_eq!(header.servers.len(), 2);
    stage.accepts(&Command::OpenRound(header));
}

#[test]
fn rosters_shrink_down_to_the_largest_floor() {
    let floors = |servers| Floors { participants: 2, servers: Some(servers) };
    let mut stage = Stage::with(Cast::with_floors(floors(1)), Strict);
    stage.cast.servers[2] = Member::new("cautious", Role::Server, Some(floors(2)));
    let mut voters = stage.cast.voters();
    voters.insert(stage.cast.server(2));
    stage.machine.set_voters(voters);
    stage.go(Step::Enrolled);
    assert_eq!(stage.machine.roster_floor(), 2);
    assert_eq!(stage.machine.roster_floor_without(Some(stage.cast.server(2))), 1);
    let mut header = stage.cast.header(&stage.machine);
    header.servers.pop();
    let mut smaller = header.clone();
    smaller.servers.pop();
    stage.refuses("below a floor", Refused::RosterTooSmall, &Command::OpenRound(smaller));
    stage.accepts(&Command::OpenRound(header));
}

#[test]
fn a_header_is_signed_once_by_each_rostered_server() {
    let mut stage = Stage::at(Step::Opened);
    let header = Arc::clone(&stage.open().header);
    let stranger = stage.cast.servers[4].sign_header(&header, &[]);
    let signature = stage.cast.servers[0].sign_header(&header, &[]);
    stage.refuses("a stranger", Refused::NotInRoster, &Command::SignHeader(stranger));
    let wrong: &[Wrong<HeaderSignature>] = &[
        ("another log", Refused::WrongLog, |signed| signed.log = OTHER_LOG),
        ("the next round", Refused::WrongRound, |signed| signed.round = Round(2)),
        ("another header", Refused::WrongHeader, |signed| signed.header = Digest([9; 32])),
        ("other clients", Refused::WrongLength, |signed| signed.refused = Bitmap::new(4)),
        ("other refusals", Refused::BadSignature, |signed| signed.refused.set(0)),
        ("a broken signature", Refused::BadSignature, |signed| break_signature(&mut signed.signature)),
    ];
    only_right(&mut stage, &signature, Command::SignHeader, wrong);
    let second = stage.cast.servers[0].sign_header(&header, &[1]);
    stage.refuses("another signature", Refused::Duplicate, &Command::SignHeader(second));

    let mut idle = Stage::at(Step::Enrolled);
    idle.refuses("no round", Refused::NoRound, &Command::SignHeader(signature));
}

#[test]
fn a_header_is_live_without_the_clients_that_some_server_refuses() {
    let mut stage = Stage::at(Step::Opened);
    let header = Arc::clone(&stage.open().header);
    for (server, refused) in [(0, &[0][..]), (1, &[])] {
        let signature = stage.cast.servers[server].sign_header(&header, refused);
        assert!(stage.accepts(&Command::SignHeader(signature)).is_empty());
        assert!(stage.open().live().is_none());
    }
    let signature = stage.cast.servers[2].sign_header(&header, &[2]);
    let reports = stage.accepts(&Command::SignHeader(signature));
    let [Transition::HeaderLive { refused, .. }] = &reports[..] else { panic!("{reports:?}") };
    assert_eq!(refused.iter_ones().collect::<Vec<_>>(), [0, 2]);
    let live = stage.open().live().expect("every server has signed");
    assert_eq!(live.verify(&Strict).as_ref(), Ok(refused));
}

#[test]
fn the_first_valid_aggregate_wins() {
    let mut stage = Stage::at(Step::Opened);
    let open = stage.open();
    let aggregate = stage.cast.fold(&open, &[0, 1], b"first");
    stage.refuses("too early", Refused::NotLive, &Command::SubmitAggregate(aggregate.clone()));
    for (server, refused) in [(0, &[2][..]), (1, &[]), (2, &[])] {
        let signature = stage.cast.servers[server].sign_header(&open.header, refused);
        stage.accepts(&Command::SignHeader(signature));
    }
    let refused = stage.cast.fold(&open, &[0, 2], b"");
    stage.refuses("a refused client", Refused::RefusedClient, &Command::SubmitAggregate(refused));
    let few = stage.cast.fold(&open, &[1], b"");
    stage.refuses("one client", Refused::TooFewParticipants, &Command::SubmitAggregate(few));
    let rival =
        stage.cast.rival.aggregate(&open.header, aggregate.participants.clone(), aggregate.body.clone());
    stage.refuses("another aggregator", Refused::BadSignature, &Command::SubmitAggregate(rival));
    let wrong: &[Wrong<Aggregate>] = &[
        ("another log", Refused::WrongLog, |aggregate| aggregate.log = OTHER_LOG),
        ("the next round", Refused::WrongRound, |aggregate| aggregate.round = Round(2)),
        ("another header", Refused::WrongHeader, |aggregate| aggregate.header = Digest([9; 32])),
        ("a short vector", Refused::WrongLength, |aggregate| aggregate.body.truncate(1)),
        ("a long vector", Refused::WrongLength, |aggregate| aggregate.body.push(0)),
        ("other clients", Refused::WrongLength, |aggregate| aggregate.participants = Bitmap::new(4)),
        ("another vector", Refused::BadSignature, |aggregate| aggregate.body[0] ^= 1),
    ];
    only_right(&mut stage, &aggregate, Command::SubmitAggregate, wrong);
    let second = stage.cast.fold(&open, &[0, 1], b"second");
    stage.refuses("a second one", Refused::AggregateIn, &Command::SubmitAggregate(second));

    let mut idle = Stage::at(Step::Finalized);
    idle.refuses("no round", Refused::NoRound, &Command::SubmitAggregate(aggregate));
}

#[test]
fn a_header_names_the_aggregator_of_the_log_and_only_that_one_folds() {
    let floors = Floors { participants: 0, servers: None };
    let mut stage = Stage::with(Cast::with_floors(floors), Strict);
    stage.go(Step::Registered);
    let header = stage.cast.header(&stage.machine);
    stage.refuses("without an aggregator", Refused::NotAggregator, &Command::OpenRound(header));

    let mut stage = Stage::at(Step::Enrolled);
    let mut header = stage.cast.header(&stage.machine);
    header.aggregator = stage.cast.rival.peer();
    stage.refuses("another one", Refused::NotAggregator, &Command::OpenRound(header));
    stage.go(Step::Live);
    let open = stage.open();
    let mut aggregate = stage.cast.fold(&open, &[0, 1], b"");
    let (participants, body) = (aggregate.participants.clone(), aggregate.body.clone());
    let by_rival = stage.cast.rival.aggregate(&open.header, participants, body);
    stage.refuses("the rival's", Refused::BadSignature, &Command::SubmitAggregate(by_rival));

    // Electing another aggregator abandons the open round, unless its aggregate is already applied.
    let rival = stage.cast.rival.bundle.clone();
    stage.elect(&rival);
    assert!(stage.machine.open().is_none());
    aggregate.round = Round(9);
    stage.refuses("too late", Refused::NoRound, &Command::SubmitAggregate(aggregate));

    let mut folded = Stage::at(Step::Aggregated);
    folded.elect(&rival);
    folded.take(Step::Finalized);
    assert_eq!(folded.machine.records().len(), 1, "what was folded is unblinded");
}

#[test]
fn a_record_commits_to_its_aggregate_partials_and_log_entries() {
    let mut stage = Stage::at(Step::Aggregated);
    stage.machine.chain(40, b"an entry");
    let aggregate = stage.open().aggregate.unwrap().digest;
    let mut digests = vec![];
    let mut last = 0;
    while let Some(command) = stage.cast.next(&stage.machine, Step::Finalized) {
        let Command::SubmitPartial(partial) = &command else { panic!() };
        digests.push(partial.digest());
        last = u64::try_from(stage.applied.len()).unwrap();
        stage.accepts(&command);
    }
    let kept = stage.machine.records().back().unwrap().clone();
    let record = &kept.record;
    assert_eq!((record.aggregate, record.index), (aggregate, last));
    assert_eq!(record.partials, digests, "in roster order");
    assert_eq!(record.chain, chain_digest(&Digest::default(), 40, b"an entry"));
    // The next chain begins with this record.
    stage.machine.chain(50, b"another entry");
    stage.go(Step::Finalized);
    let next = stage.machine.records().back().unwrap();
    assert_eq!(next.record.chain, chain_digest(&kept.digest, 50, b"another entry"));
    for change in [
        |record: &mut Record| record.aggregate = Digest([1; 32]),
        |record: &mut Record| record.partials[1] = Digest([1; 32]),
        |record: &mut Record| record.partials.truncate(2),
        |record: &mut Record| record.index += 1,
        |record: &mut Record| record.chain = Digest([1; 32]),
    ] {
        assert_ne!(changed(&**record, change).digest(), kept.digest);
    }
}

#[test]
fn a_partial_counts_once_and_for_the_applied_aggregate() {
    let mut stage = Stage::at(Step::Live);
    let mut other = Stage::at(Step::Live);
    let open = other.open();
    let aggregate = other.cast.fold(&open, &[0, 1], b"another");
    other.accepts(&Command::SubmitAggregate(aggregate));
    let open = other.open();
    let foreign = other.cast.servers[0].partial(&open);
    stage.refuses("no aggregate", Refused::WrongAggregate, &Command::SubmitPartial(foreign.clone()));
    stage.go(Step::Aggregated);
    stage.refuses("another aggregate", Refused::WrongAggregate, &Command::SubmitPartial(foreign));
    let open = stage.open();
    let partial = stage.cast.servers[0].partial(&open);
    let wrong: &[Wrong<Partial>] = &[
        ("another log", Refused::WrongLog, |partial| partial.log = OTHER_LOG),
        ("the next round", Refused::WrongRound, |partial| partial.round = Round(2)),
        ("another header", Refused::WrongHeader, |partial| partial.header = Digest([9; 32])),
        ("a stranger", Refused::NotInRoster, |partial| partial.server = PeerId([9; 32])),
        ("a short vector", Refused::WrongLength, |partial| partial.body.truncate(1)),
        ("a long vector", Refused::WrongLength, |partial| partial.body.push(0)),
        ("another vector", Refused::BadSignature, |partial| partial.body[0] ^= 1),
    ];
    only_right(&mut stage, &partial, Command::SubmitPartial, wrong);
    let mut again = partial.clone();
    again.body[0] ^= 1;
    stage.refuses("a second one", Refused::Duplicate, &Command::SubmitPartial(again));

    let mut idle = Stage::at(Step::Finalized);
    idle.refuses("no round", Refused::NoRound, &Command::SubmitPartial(partial));
}

#[test]
fn a_record_is_signed_once_by_each_server_of_its_roster() {
    let mut stage = Stage::at(Step::Finalized);
    let kept = stage.machine.records()[0].clone();
    let stranger = stage.cast.servers[4].sign_record(&kept);
    stage.refuses("a stranger", Refused::NotInRoster, &Command::SignRecord(stranger));
    let signature = stage.cast.servers[0].sign_record(&kept);
    let wrong: &[Wrong<RecordSignature>] = &[
        ("another log", Refused::WrongLog, |signed| signed.log = OTHER_LOG),
        ("another round", Refused::WrongRound, |signed| signed.round = Round(2)),
        ("another record", Refused::UnknownRecord, |signed| signed.record = Digest([9; 32])),
        ("a broken signature", Refused::BadSignature, |signed| break_signature(&mut signed.signature)),
    ];
    only_right(&mut stage, &signature, Command::SignRecord, wrong);
    let mut again = signature;
    break_signature(&mut again.signature);
    stage.refuses("a second one", Refused::Duplicate, &Command::SignRecord(again));
}

/// The names of the transitions, in order.
fn names(reports: &[Transition]) -> Vec<&'static str> {
    let name = |report: &Transition| match report {
        Transition::LogStarted { .. } => "log started",
        Transition::RoundOpened { .. } => "round opened",
        Transition::HeaderLive { .. } => "header live",
        Transition::AggregateApplied { .. } => "aggregate applied",
        Transition::PartialApplied { .. } => "partial applied",
        Transition::RoundFinalized { .. } => "round finalized",
        Transition::RoundAbandoned { .. } => "round abandoned",
        Transition::RecordConfirmed { .. } => "record confirmed",
        Transition::ServerRegistered { .. } => "server registered",
        Transition::AggregatorRegistered { .. } => "aggregator registered",
        Transition::ClientsChanged { .. } => "clients changed",
        other => panic!("{other:?}"),
    };
    reports.iter().map(name).collect()
}

#[test]
fn a_log_goes_from_its_start_to_a_confirmed_record() {
    let mut stage = Stage::new();
    let mut steps = Vec::new();
    for step in Step::ALL {
        steps.extend(names(&stage.take(step)));
    }
    assert_eq!(
        steps,
        [
            "log started",
            "server registered",
            "server registered",
            "server registered",
            "aggregator registered",
            "clients changed",
            "round opened",
            "header live",
            "aggregate applied",
            "partial applied",
            "partial applied",
            "partial applied",
            "round finalized",
            "record confirmed",
        ]
    );
    let kept = stage.machine.records()[0].clone();
    assert!(kept.provisional() && kept.confirmed());
    assert_eq!(kept.record.digest(), kept.digest);
    assert_eq!(stage.machine.previous().record, kept.digest);
    assert_eq!(kept.record.previous, Digest::default());
    assert_eq!(kept.record.servers, stage.cast.voters().into_iter().collect::<Vec<_>>());
    assert_eq!(written(&kept), [b"words of r1".to_vec()]);
}

/// The messages of a record, without their zero padding.
fn written(kept: &SignedRecord) -> Vec<Vec<u8>> {
    let params = Cast::config().params;
    let slots = crate::layout::slot::read_slots(&params, &kept.record.header, &kept.record.broadcast);
    let text = |payload: &[u8]| payload.iter().copied().take_while(|byte| *byte != 0).collect();
    slots
        .filter_map(|content| match content {
            crate::layout::slot::SlotContent::Message(payload) => Some(text(payload)),
            crate::layout::slot::SlotContent::Empty => None,
            crate::layout::slot::SlotContent::Garbled => panic!("nobody else writes"),
        })
        .collect()
}

#[test]
fn records_form_a_chain_of_which_the_newest_are_kept() {
    let mut stage = Stage::new();
    let mut previous = Digest::default();
    for round in 1..=10_u64 {
        stage.go(Step::Finalized);
        stage.take(Step::Confirmed);
        let kept = stage.machine.records().back().unwrap();
        assert_eq!(kept.record.round, Round(round));
        assert_eq!(kept.record.previous, previous);
        assert_eq!(written(kept), [format!("words of r{round}").into_bytes()]);
        previous = kept.digest;
    }
    assert_eq!(stage.machine.records().len(), RECORDS_KEPT);
}

#[test]
fn a_majority_of_signatures_makes_a_record_provisional() {
    let mut stage = Stage::at(Step::Finalized);
    let expected = [(false, false), (false, false), (true, false), (true, true)];
    for (signatures, expected) in expected.into_iter().enumerate() {
        let kept = stage.machine.records().back().unwrap().clone();
        assert_eq!(kept.signatures.len(), signatures);
        assert_eq!((kept.provisional(), kept.confirmed()), expected);
        if let Some(command) = stage.cast.next(&stage.machine, Step::Confirmed) {
            stage.accepts(&command);
        }
    }
}

/// The reason and the missing servers of each abandonment.
fn abandoned(reports: &[Transition]) -> Vec<(Abandonment, Vec<PeerId>)> {
    reports
        .iter()
        .filter_map(|report| match report {
            Transition::RoundAbandoned { reason, missing, .. } => Some((*reason, missing.clone())),
            _ => None,
        })
        .collect()
}

#[test]
fn an_opening_abandons_the_open_round_and_says_what_was_missing() {
    let mut stage = Stage::at(Step::Opened);
    let missing = |stage: &Stage, from: usize| stage.cast.voters().into_iter().skip(from).collect::<Vec<_>>();
    let reopen = |stage: &mut Stage| abandoned(&stage.open_next());
    let signature = stage.cast.next(&stage.machine, Step::Live).unwrap();
    stage.accepts(&signature);
    assert_eq!(reopen(&mut stage), [(Abandonment::Unsigned, missing(&stage, 1))]);
    stage.go(Step::Live);
    assert_eq!(reopen(&mut stage), [(Abandonment::NoAggregate, vec![])]);
    stage.go(Step::Aggregated);
    let partial = stage.cast.next(&stage.machine, Step::Finalized).unwrap();
    stage.accepts(&partial);
    assert_eq!(reopen(&mut stage), [(Abandonment::MissingPartial, missing(&stage, 1))]);
    assert_eq!(stage.machine.opened(), Round(4));
    assert_eq!(stage.machine.previous(), Previous::default(), "only records count as past");
    stage.go(Step::Finalized);
    assert_eq!(stage.machine.previous().round, Round(4));
}

#[test]
fn who_leaves_or_renews_before_its_partial_ends_the_round() {
    let ends: [fn(&mut Stage, usize) -> Vec<Command>; 3] = [
        |stage, server| {
            vec![Command::DepartServer(stage.cast.servers[server].announce(2, AnnouncedState::Departed))]
        },
        |stage, server| vec![stage.cast.servers[server].register_anew(2, 2)],
        |stage, server| {
            let dead = stage.cast.server(server);
            let others = (0..3).filter(|other| *other != server);
            others.map(|other| Command::TestifyDead(stage.cast.servers[other].testify(dead, 1))).collect()
        },
    ];
    for end in ends {
        for (server, ends_it) in [(0, false), (1, true)] {
            let mut stage = Stage::at(Step::Aggregated);
            let partial = stage.cast.next(&stage.machine, Step::Finalized).unwrap();
            stage.accepts(&partial);
            let mut reports = Vec::new();
            for command in end(&mut stage, server) {
                reports.extend(stage.accepts(&command));
            }
            assert_eq!(stage.machine.open().is_none(), ends_it);
            assert_eq!(abandoned(&reports).len(), usize::from(ends_it));
        }
    }
}

#[test]
fn a_round_lives_on_with_the_clients_that_its_header_pins() {
    let mut stage = Stage::at(Step::Live);
    let expire = (0..3).map(|client| (stage.cast.client(client), Epoch(1))).collect();
    let register = vec![stage.cast.clients[3].bundle.clone()];
    let batch = stage.cast.aggregator.batch(2, register, expire);
    stage.accepts(&Command::ChangeClients(batch));
    assert_eq!(stage.machine.clients().len(), 1);
    stage.go(Step::Finalized);
    assert_eq!(written(stage.machine.records().back().unwrap()), [b"words of r1".to_vec()]);
}
