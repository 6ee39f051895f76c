//! Changes of the client registry, and refusals of clients.

use super::*;

#[test]
fn the_aggregator_changes_the_clients() {
    let mut stage = Stage::at(Step::Enrolled);
    let newcomer = stage.cast.clients[3].bundle.clone();
    let gone = (stage.cast.client(0), Epoch(1));
    let mut batch = |counter, register: &[&Bundle]| {
        let register = register.iter().copied().cloned().collect();
        Command::ChangeClients(stage.cast.aggregator.batch(counter, register, vec![gone]))
    };
    let changed = |change: fn(&mut Bundle)| changed(&newcomer, change);
    let known = stage.cast.clients[1].bundle.clone();
    let refused = [
        ("an old counter", Refused::StaleCounter, batch(1, &[])),
        ("a counter too far", Refused::StaleCounter, batch(3, &[])),
        ("a server", Refused::WrongRole, batch(2, &[&changed(|bundle| bundle.role = Role::Server)])),
        ("known keys", Refused::StaleEpoch, batch(2, &[&known])),
        (
            "another instance",
            Refused::WrongInstance,
            batch(2, &[&changed(|bundle| bundle.instance = UniqueId([9; 32]))]),
        ),
        (
            "a weak key",
            Refused::WeakKey,
            batch(2, &[&changed(|bundle| bundle.round_key = PublicKey([0; 32]))]),
        ),
        (
            "a bad bundle behind a good one",
            Refused::BadSignature,
            batch(2, &[&newcomer, &changed(|bundle| break_signature(&mut bundle.signature))]),
        ),
        ("too many", Refused::TooMany, batch(2, &[&newcomer; ClientBatch::LEN_MAX + 1])),
    ];
    for (what, reason, command) in &refused {
        stage.refuses(what, *reason, command);
    }
    let expire = vec![gone; ClientBatch::LEN_MAX + 1];
    let many = stage.cast.aggregator.batch(2, vec![], expire);
    stage.refuses("too many go", Refused::TooMany, &Command::ChangeClients(many));
    let rival = stage.cast.rival.batch(2, vec![], vec![]);
    stage.refuses("another aggregator", Refused::BadSignature, &Command::ChangeClients(rival));
    let valid = stage.cast.aggregator.batch(2, vec![newcomer], vec![gone]);
    let wrong: &[Wrong<ClientBatch>] = &[
        ("another log", Refused::WrongLog, |batch| batch.log = OTHER_LOG),
        ("others go", Refused::BadSignature, |batch| batch.expire.clear()),
        ("others come", Refused::BadSignature, |batch| batch.register.clear()),
    ];
    only_right(&mut stage, &valid, Command::ChangeClients, wrong);
    assert_eq!(stage.machine.clients().len(), 3);
    assert_eq!(stage.machine.clients().version(), RegistryVersion(2));

    let mut nobody = Stage::at(Step::Registered);
    nobody.refuses("without an aggregator", Refused::NotAggregator, &Command::ChangeClients(valid));
}

#[test]
fn a_full_registry_takes_nobody() {
    let mut stage = Stage::at(Step::Approved);
    let bundle = stage.cast.clients[0].bundle.clone();
    let numbered = |number: u32| {
        let mut peer = [0; 32];
        peer[..4].copy_from_slice(&number.to_be_bytes());
        Bundle { peer: PeerId(peer), ..bundle.clone() }
    };
    let all = (0..crate::wire::registry::CLIENTS_MAX).map(numbered).collect();
    stage.machine.state.clients =
        ClientRegistry::from_parts(RegistryVersion(1), Counter(0), all).expect("so many are allowed");
    let batch = Command::ChangeClients(stage.cast.aggregator.batch(1, vec![bundle], vec![]));
    let result = stage.machine.apply(9, &batch, &mut Vec::new());
    assert_eq!(result, Err(Refused::TooMany));
}

#[test]
fn a_refused_client_is_out_and_stays_out_for_a_while() {
    let mut stage = Stage::at(Step::Enrolled);
    let client = stage.cast.clients[0].bundle.clone();
    let unknown = stage.cast.clients[3].bundle.clone();
    let stranger = stage.cast.servers[3].refuse(1, &client, true);
    stage.refuses("a stranger", Refused::NotRegistered, &Command::RefuseClient(stranger));
    let nobody = stage.cast.servers[0].refuse(1, &unknown, true);
    stage.refuses("an unknown client", Refused::NotInRegistry, &Command::RefuseClient(nobody));
    let refusal = stage.cast.servers[0].refuse(2, &client, true);
    let newer = Bundle { epoch: Epoch(2), ..client };
    let other = stage.cast.servers[0].refuse(2, &newer, true);
    stage.refuses("other keys", Refused::StaleEpoch, &Command::RefuseClient(other));
    let wrong: &[Wrong<ClientRefusal>] = &[
        ("another log", Refused::WrongLog, |it| it.log = OTHER_LOG),
        ("an old counter", Refused::StaleCounter, |it| it.counter = Counter(0)),
        ("the opposite", Refused::BadSignature, |it| it.refuse = false),
    ];
    only_right(&mut stage, &refusal, Command::RefuseClient, wrong);
    assert_eq!(stage.machine.clients().len(), 2);
    assert_eq!(stage.machine.clients().version(), RegistryVersion(2));
    let again = stage.cast.clients[0].renew(2);
    let batch = |stage: &mut Stage| {
        Command::ChangeClients(stage.cast.aggregator.batch(2, vec![again.clone()], vec![]))
    };
    let barred = batch(&mut stage);
    stage.refuses("at once", Refused::Barred, &barred);
    stage.refuse_client(0, 3, &client, false);
    stage.refuses("after the withdrawal", Refused::Barred, &barred);
    for _ in 0..BARRED_ROUNDS {
        stage.refuses("some rounds later", Refused::Barred, &barred);
        stage.open_next();
    }
    stage.accepts(&barred);
}

#[test]
fn a_refusal_holds_until_its_server_withdraws_renews_or_leaves() {
    let ends: [fn(&mut Stage) -> Command; 3] = [
        |stage| {
            let client = stage.cast.clients[0].bundle.clone();
            Command::RefuseClient(stage.cast.servers[0].refuse(2, &client, false))
        },
        |stage| stage.cast.servers[0].register_anew(2, 2),
        |stage| Command::DepartServer(stage.cast.servers[0].announce(2, AnnouncedState::Departed)),
    ];
    for end in ends {
        let mut stage = Stage::at(Step::Enrolled);
        let client = stage.cast.clients[0].bundle.clone();
        stage.refuse_client(0, 1, &client, true);
        stage.machine.state.barred.clear();
        assert!(stage.machine.is_barred(&client.peer));
        let command = end(&mut stage);
        stage.accepts(&command);
        assert!(!stage.machine.is_barred(&client.peer));
    }
}

#[test]
fn a_departed_server_refuses_nobody() {
    let mut stage = Stage::at(Step::Enrolled);
    stage.announce(0, 2, AnnouncedState::Departed);
    let client = stage.cast.clients[0].bundle.clone();
    let refusal = stage.cast.servers[0].refuse(1, &client, true);
    stage.refuses("departed", Refused::NotRegistered, &Command::RefuseClient(refusal));
}

#[test]
fn bars_that_are_over_are_forgotten() {
    let mut stage = Stage::at(Step::Enrolled);
    let [first, second] = [0, 1].map(|client| stage.cast.clients[client].bundle.clone());
    stage.refuse_client(0, 1, &first, true);
    stage.refuse_client(0, 2, &first, false);
    for _ in 0..BARRED_ROUNDS {
        stage.open_next();
    }
    assert!(!stage.machine.is_barred(&first.peer));
    stage.refuse_client(0, 3, &second, true);
    assert_eq!(stage.machine.state.barred.keys().collect::<Vec<_>>(), [&second.peer]);
}

/// Fills the registry up to `count` clients, keeping those already in it.
fn crowd(stage: &mut Stage, count: u32) {
    let mut bundles: Vec<_> = stage.machine.clients().iter().map(|(_, bundle)| bundle.clone()).collect();
    let numbered = |number: u32| {
        let mut peer = [0xff; 32];
        peer[28..].copy_from_slice(&number.to_be_bytes());
        Bundle { peer: PeerId(peer), ..bundles[0].clone() }
    };
    let missing = count - stage.machine.clients().len();
    let more: Vec<_> = (0..missing).map(numbered).collect();
    bundles.extend(more);
    stage.machine.state.clients =
        ClientRegistry::from_parts(RegistryVersion(1), Counter(1), bundles).expect("in order");
    stage.twice = false;
}

fn registered(stage: &Stage) -> Vec<Bundle> {
    stage.machine.clients().iter().map(|(_, bundle)| bundle.clone()).collect()
}

#[test]
fn one_server_refuses_a_quarter_of_the_registry_or_sixteen() {
    assert_eq!([0, 16, 63, 64, 67, 68, 1000].map(refused_max), [16, 16, 16, 16, 16, 17, 250]);
    let mut stage = Stage::at(Step::Enrolled);
    crowd(&mut stage, 40);
    let me = stage.cast.server(0);
    for (client, counter) in registered(&stage).iter().zip(1..=16) {
        let reports = stage.refuse_client(0, counter, client, true);
        let [Transition::ClientsChanged { .. }, Transition::ClientRefused { server, client: refused }] =
            reports[..]
        else {
            panic!("{reports:?}")
        };
        assert_eq!((server, refused), (me, client.peer));
    }
    assert_eq!((stage.machine.refused_by(&me).count(), stage.machine.clients().len()), (16, 24));
    let seventeenth = registered(&stage)[0].clone();
    let one_more = stage.cast.servers[0].refuse(17, &seventeenth, true);
    stage.refuses("one more", Refused::TooMany, &Command::RefuseClient(one_more));

    // Neither a withdrawal nor a key change frees the quota at once, because the refused clients are still barred.
    let first = stage.machine.refused_by(&me).next().copied().expect("there are some");
    let reports = stage.refuse_client(0, 17, &Bundle { peer: first, ..seventeenth }, false);
    assert!(
        matches!(reports[..], [Transition::RefusalWithdrawn { server, client }] if (server, client) == (me, first))
    );
    let one_more = stage.cast.servers[0].refuse(18, &seventeenth, true);
    stage.refuses("after a withdrawal", Refused::TooMany, &Command::RefuseClient(one_more));
    let registration = stage.cast.servers[0].register_anew(2, 2);
    stage.accepts(&registration);
    assert_eq!(stage.machine.refused_by(&me).count(), 0);
    stage.refuses("after new keys", Refused::TooMany, &Command::RefuseClient(one_more));

    // Each server has its own quota, and the first server's is freed when the bars expire.
    stage.refuse_client(1, 1, &seventeenth, true);
    for _ in 0..BARRED_ROUNDS {
        stage.open_next();
    }
    let next = registered(&stage)[0].clone();
    stage.refuse_client(0, 18, &next, true);
}

#[test]
fn a_larger_registry_makes_room_for_more_refusals() {
    let mut stage = Stage::at(Step::Enrolled);
    crowd(&mut stage, 100);
    let mut counter = 0;
    while stage.machine.refused_by(&stage.cast.server(0)).count() < refused_max(stage.machine.clients().len())
    {
        let client = registered(&stage)[0].clone();
        counter += 1;
        stage.refuse_client(0, counter, &client, true);
    }
    assert_eq!((counter, stage.machine.clients().len()), (20, 80));
    let client = registered(&stage)[0].clone();
    let refusal = stage.cast.servers[0].refuse(counter + 1, &client, true);
    stage.refuses("one more", Refused::TooMany, &Command::RefuseClient(refusal));
}

#[test]
fn what_is_left_of_refusals_does_not_keep_rounds_from_being_opened() {
    let mut stage = Stage::at(Step::Enrolled);
    let all = registered(&stage);
    for (client, counter) in all.iter().zip(1..) {
        stage.refuse_client(0, counter, client, true);
    }
    assert!(stage.machine.clients().is_empty());
    let batch = stage.cast.aggregator.batch(2, vec![all[0].clone()], vec![]);
    stage.refuses("refused", Refused::Barred, &Command::ChangeClients(batch.clone()));
    for (client, counter) in all.iter().zip(4..) {
        stage.refuse_client(0, counter, client, false);
    }
    // Too few clients are left to open a round, so the bars would never expire.
    stage.accepts(&Command::ChangeClients(batch));
    let batch = stage.cast.aggregator.batch(3, vec![all[1].clone()], vec![]);
    stage.accepts(&Command::ChangeClients(batch));
    let batch = stage.cast.aggregator.batch(4, vec![all[2].clone()], vec![]);
    stage.refuses("two are enough for a round", Refused::Barred, &Command::ChangeClients(batch));
}

#[test]
fn a_signature_leaves_out_no_more_than_a_server_may_refuse() {
    let mut stage = Stage::at(Step::Enrolled);
    crowd(&mut stage, 20);
    stage.take(Step::Opened);
    let header = stage.open().header;
    let all: Vec<u32> = (0..17).collect();
    let greedy = stage.cast.servers[0].sign_header(&header, &all);
    stage.refuses("seventeen of twenty", Refused::TooMany, &Command::SignHeader(greedy));
    // Clients that the server has refused since the opening count toward the quota too, but only once.
    for (client, counter) in registered(&stage)[..2].iter().zip(1..) {
        stage.refuse_client(0, counter, client, true);
    }
    let greedy = stage.cast.servers[0].sign_header(&header, &all[2..]);
    stage.refuses("two and fifteen", Refused::TooMany, &Command::SignHeader(greedy));
    let modest = stage.cast.servers[0].sign_header(&header, &all[..16]);
    stage.accepts(&Command::SignHeader(modest));
}

#[test]
fn a_round_is_not_opened_for_fewer_clients_than_its_floor_once_some_are_refused() {
    let mut stage = Stage::at(Step::Enrolled);
    for (client, counter) in registered(&stage)[..2].iter().zip(1..) {
        stage.refuse_client(0, counter, client, true);
    }
    let header = stage.cast.header(&stage.machine);
    assert_eq!((header.clients.count, header.min_participants), (1, 2));
    stage.refuses("one client", Refused::TooFewParticipants, &Command::OpenRound(header));
}
