//! Registration, departure and retirement of servers.

use super::*;

type Registration = (Bundle, Announcement);

fn registration((bundle, announcement): Registration) -> Command {
    Command::RegisterServer { bundle, announcement }
}

#[test]
fn a_server_registers_with_fresh_keys_by_its_own_word() {
    let mut stage = Stage::at(Step::Registered);
    let bundle = stage.cast.servers[0].renew(2);
    let stale = stage.cast.servers[0].announce(1, AnnouncedState::Registered);
    let announcement = stage.cast.servers[0].announce(2, AnnouncedState::Registered);
    let old_counter = registration((bundle.clone(), stale));
    stage.refuses("an old counter", Refused::StaleCounter, &old_counter);
    let wrong: &[Wrong<Registration>] = &[
        ("another log", Refused::WrongLog, |it| it.1.log = OTHER_LOG),
        ("a client", Refused::WrongRole, |it| it.0.role = Role::Client),
        ("no floors", Refused::WrongRole, |it| it.0.floors = None),
        ("a farewell", Refused::WrongRole, |it| it.1.standing = AnnouncedState::Departed),
        ("another's word", Refused::Malformed, |it| it.1.server = PeerId([9; 32])),
        ("a word about other keys", Refused::Malformed, |it| it.1.epoch = Epoch(3)),
        ("another instance", Refused::WrongInstance, |it| it.0.instance = UniqueId([9; 32])),
        ("a weak key", Refused::WeakKey, |it| it.0.round_key = PublicKey([0; 32])),
        ("other floors", Refused::BadSignature, |it| {
            it.0.floors = Some(Floors { participants: 0, servers: None });
        }),
        ("a broken bundle", Refused::BadSignature, |it| break_signature(&mut it.0.signature)),
        ("a broken word", Refused::BadSignature, |it| break_signature(&mut it.1.signature)),
        ("the same epoch", Refused::StaleEpoch, |it| {
            it.0.epoch = Epoch(1);
            it.1.epoch = Epoch(1);
        }),
    ];
    only_right(&mut stage, &(bundle, announcement), registration, wrong);
    let learner = stage.cast.servers[3].register(1);
    stage.refuses("no voter", Refused::NotVoter, &learner);
}

#[test]
fn a_retired_server_cannot_register_again() {
    let mut stage = Stage::at(Step::Registered);
    stage.announce(0, 2, AnnouncedState::Leaving);
    let again = stage.cast.servers[0].register_anew(2, 3);
    stage.refuses("while leaving", Refused::Retired, &again);
    stage.cast.servers[0].bundle.epoch = Epoch(1);
    stage.announce(0, 3, AnnouncedState::Departed);
    let again = stage.cast.servers[0].register_anew(3, 4);
    stage.refuses("after that", Refused::Retired, &again);
}

/// Mutations that are refused in both a departure and a retirement notice.
const WRONG_WORDS: &[Wrong<Announcement>] = &[
    ("another log", Refused::WrongLog, |word| word.log = OTHER_LOG),
    ("a registration", Refused::Malformed, |word| word.standing = AnnouncedState::Registered),
    ("a stranger", Refused::NotRegistered, |word| word.server = PeerId([9; 32])),
    ("other keys", Refused::StaleEpoch, |word| word.epoch = Epoch(2)),
    ("an old counter", Refused::StaleCounter, |word| word.counter = Counter(1)),
    ("another counter", Refused::BadSignature, |word| word.counter = Counter(3)),
    ("a broken signature", Refused::BadSignature, |word| break_signature(&mut word.signature)),
];

#[test]
fn a_server_departs_by_its_own_word() {
    let mut stage = Stage::at(Step::Registered);
    let word = stage.cast.servers[0].announce(2, AnnouncedState::Departed);
    let leaving = stage.cast.servers[0].announce(2, AnnouncedState::Leaving);
    stage.refuses("another word", Refused::Malformed, &Command::DepartServer(leaving));
    only_right(&mut stage, &word, Command::DepartServer, WRONG_WORDS);
    let again = stage.cast.servers[0].announce(3, AnnouncedState::Departed);
    stage.refuses("again", Refused::Duplicate, &Command::DepartServer(again));
    assert!(!stage.machine.servers()[&stage.cast.server(0)].takes_part());
    let back = stage.cast.servers[0].register_anew(2, 3);
    stage.accepts(&back);
    assert_eq!(stage.machine.roster().len(), 3);
}

#[test]
fn a_server_retires_by_its_own_word() {
    let mut stage = Stage::at(Step::Registered);
    let word = stage.cast.servers[0].announce(2, AnnouncedState::Leaving);
    let departed = stage.cast.servers[0].announce(2, AnnouncedState::Departed);
    stage.refuses("another word", Refused::Malformed, &Command::RetireServer(departed));
    only_right(&mut stage, &word, Command::RetireServer, WRONG_WORDS);
    let again = stage.cast.servers[0].announce(3, AnnouncedState::Leaving);
    stage.refuses("again", Refused::Duplicate, &Command::RetireServer(again));
    assert_eq!(stage.machine.roster().len(), 3, "a leaving server serves on until it departs");
    assert_eq!(stage.machine.farewells().iter().collect::<Vec<_>>(), [&word]);
    let reports = stage.announce(0, 3, AnnouncedState::Departed);
    let [Transition::ServerDeparted { .. }, Transition::ServerRetired { server, forced: false }] =
        reports[..]
    else {
        panic!("{reports:?}")
    };
    assert!(stage.machine.retired().contains(&server));
    assert!(!stage.machine.servers().contains_key(&server));
}

#[test]
fn a_departed_server_may_still_retire() {
    let mut stage = Stage::at(Step::Registered);
    stage.announce(0, 2, AnnouncedState::Departed);
    let reports = stage.announce(0, 3, AnnouncedState::Leaving);
    assert!(matches!(reports[..], [Transition::ServerRetired { forced: false, .. }]));
}

#[test]
fn most_of_the_others_retire_a_dead_server() {
    let mut stage = Stage::at(Step::Registered);
    let dead = stage.cast.server(2);
    let by_itself = stage.cast.servers[2].testify(dead, 1);
    stage.refuses("by itself", Refused::NotVoter, &Command::TestifyDead(by_itself));
    let by_learner = stage.cast.servers[3].testify(dead, 1);
    stage.refuses("by a learner", Refused::NotVoter, &Command::TestifyDead(by_learner));
    let testimony = stage.cast.servers[0].testify(dead, 1);
    let wrong: &[Wrong<Testimony>] = &[
        ("another log", Refused::WrongLog, |word| word.log = OTHER_LOG),
        ("an unknown server", Refused::NotRegistered, |word| word.server = PeerId([9; 32])),
        ("other keys", Refused::StaleEpoch, |word| word.epoch = Epoch(2)),
        ("a broken signature", Refused::BadSignature, |word| break_signature(&mut word.signature)),
    ];
    only_right(&mut stage, &testimony, Command::TestifyDead, wrong);
    stage.refuses("again", Refused::Duplicate, &Command::TestifyDead(testimony));
    let reports = stage.testify(1, dead);
    let [Transition::ServerTestified { witness, .. }, Transition::ServerRetired { server, forced: true }] =
        reports[..]
    else {
        panic!("{reports:?}")
    };
    assert_eq!((server, witness), (dead, stage.cast.server(1)));
    assert!(stage.machine.farewells().is_empty(), "it did not say so itself");
    let back = stage.cast.servers[2].register_anew(2, 2);
    stage.refuses("back from the dead", Refused::Retired, &back);
}

#[test]
fn a_registration_voids_what_was_testified_before() {
    let mut stage = Stage::at(Step::Registered);
    let dead = stage.cast.server(2);
    stage.testify(0, dead);
    let back = stage.cast.servers[2].register_anew(2, 2);
    stage.accepts(&back);
    let late = stage.cast.servers[1].testify(dead, 1);
    stage.refuses("of old keys", Refused::StaleEpoch, &Command::TestifyDead(late));
    assert!(stage.machine.servers()[&dead].testimonies.is_empty());
}

#[test]
fn the_word_of_a_former_voter_does_not_retire() {
    let mut stage = Stage::new();
    let five: BTreeSet<_> = stage.cast.servers.iter().map(Member::peer).collect();
    stage.machine.set_voters(five);
    stage.go(Step::Registered);
    let dead = stage.cast.server(2);
    for witness in [3, 4] {
        stage.testify(witness, dead);
    }
    let fewer = stage.cast.voters();
    stage.machine.set_voters(fewer);
    let reports = stage.testify(0, dead);
    assert!(matches!(reports[..], [Transition::ServerTestified { .. }]));
    let reports = stage.testify(1, dead);
    assert!(matches!(reports[..], [_, Transition::ServerRetired { forced: true, .. }]));
}
