//! Tests of how servers leave: by a graceful stop, by retirement, or by being declared dead.

use super::*;

#[test]
fn a_stop_finishes_the_round_then_departs_then_hands_over() {
    let mut play = Play::at(Step::Live);
    play.lead(0);
    assert_eq!(kinds(&play.commit_next(Step::Aggregated)), ["submit-partial"]);
    assert!(play.feed(machine::Input::Stop).is_empty(), "the partial is under way");
    assert!(play.server.is_stopping());
    assert!(kinds(&play.settle()).is_empty(), "the other partials are missing");
    assert_eq!(kinds(&play.take(Step::Finalized)), ["sign-record"]);
    assert!(kinds(&play.commit_next(Step::Confirmed)).is_empty(), "one signature is missing");
    assert_eq!(kinds(&play.commit_next(Step::Confirmed)), ["depart-server"]);
    let departure = play.proposed.pop_front().unwrap();
    let effects = play.commit(&departure);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::HandOver)));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Stopped)));
    let effects = play.lead(1);
    assert!(matches!(effects[..], [Effect::Stopped]));
    assert_eq!(play.server.deadline(), Deadline::NONE);
    assert!(play.wait(DEADLINE).is_empty(), "it stops once");
}

#[test]
fn a_stop_waits_briefly_for_the_other_signatures_of_a_record() {
    let mut play = Play::at(Step::Finalized);
    assert!(play.feed(machine::Input::Stop).is_empty());
    assert_eq!(kinds(&play.wait(RESEND)), ["depart-server"]);
}

#[test]
fn a_stop_waits_for_the_aggregate_only_within_its_budget() {
    let mut play = Play::at(Step::Live);
    assert!(play.feed(machine::Input::Stop).is_empty());
    let budget = play.server.config.partial_budget;
    assert_eq!(kinds(&play.wait(budget)), ["depart-server"]);
    let effects = play.settle();
    assert!(matches!(effects.last(), Some(Effect::Stopped)));
    assert_reported!(
        1,
        effects,
        Report::Applied(Transition::RoundAbandoned { reason: Abandonment::NoAggregate, .. })
    );
}

#[test]
fn a_stop_ends_in_time_though_nothing_answers() {
    for (step, leader) in [(Step::Started, 0), (Step::Enrolled, 0), (Step::Live, 1), (Step::Aggregated, 0)] {
        let mut play = Play::at(step);
        play.lead(leader);
        let begin = play.now;
        let mut effects = play.feed(machine::Input::Stop);
        while !effects.iter().any(|effect| matches!(effect, Effect::Stopped)) {
            play.now = play.server.deadline().at;
            assert!(play.now.since(begin) < Duration::from_secs(5), "{step:?}");
            effects = play.feed(machine::Input::Tick);
        }
    }
}

#[test]
fn a_stopping_server_signs_no_header() {
    let mut play = Play::at(Step::Enrolled);
    let header = play.header();
    play.feed(machine::Input::Stop);
    assert_eq!(play.server.judge_header(&header), Err(Refused::Stopping));
}

#[test]
fn a_server_that_stops_before_it_has_begun_to_sign_no_longer_wants_to() {
    // The signature waits for the verdicts on the clients.
    let mut play = Play::new();
    play.server.config.gates_clients = true;
    play.go(Step::Enrolled);
    play.open_next();
    let wants = |play: &Play| {
        let mut wanted = Vec::new();
        play.server.want_for_round(&play.open(), &mut wanted);
        wanted.len()
    };
    assert_eq!(wants(&play), 1);
    play.feed(machine::Input::Stop);
    assert_eq!(wants(&play), 0);
}

#[test]
fn a_server_retires_by_its_own_word_and_serves_until_it_stops() {
    let mut play = Play::at(Step::Enrolled);
    assert_eq!(kinds(&play.feed(Input::Retire)), ["retire-server"]);
    let effects = play.settle();
    let farewells: Vec<_> = sent(&effects)
        .into_iter()
        .filter(|(_, message)| matches!(message, Message::Retired { .. }))
        .collect();
    assert_eq!(farewells.len(), 1, "the aggregator hears of it");
    play.wait(REKEY);
    assert!(play.proposed.is_empty(), "who leaves keeps its key: nobody would register another");
    play.go(Step::Confirmed);
    assert_eq!(kinds(&play.feed(machine::Input::Stop)), ["depart-server"]);
    let effects = play.settle();
    assert_reported!(1, effects, Report::Applied(Transition::ServerRetired { forced: false, .. }));
    assert!(matches!(effects.last(), Some(Effect::Stopped)));
}

#[test]
fn a_farewell_comes_before_the_departure() {
    let mut play = Play::at(Step::Enrolled);
    play.feed(Input::Retire);
    play.proposed.clear();
    assert!(play.feed(machine::Input::Stop).is_empty());
    assert_eq!(kinds(&play.wait(RESEND)), ["retire-server"]);
    assert_eq!(kinds(&play.settle()), ["depart-server"]);
    assert!(play.server.committee().retired().contains(&play.cast.server(0)));
}

/// The peers to which the server sent its departure.
fn entrusted(effects: &[Effect]) -> Vec<PeerId> {
    let departs = |message: &Message| matches!(message, Message::Propose(Command::DepartServer(_)));
    sent(effects).into_iter().filter(|(_, message)| departs(message)).map(|(to, _)| to).collect()
}

#[test]
fn a_server_that_leaves_tells_everybody_if_nobody_brings_that_into_the_log() {
    let others = |play: &Play<Strict>| [1, 2].map(|server| play.cast.server(server));
    let mut play = Play::at(Step::Enrolled);
    play.feed(Input::Led { leader: None });
    let effects = play.feed(machine::Input::Stop);
    assert_eq!((kinds(&effects), entrusted(&effects)), (vec!["depart-server"], others(&play).into()));

    let mut play = Play::at(Step::Enrolled);
    let [leader, other] = others(&play);
    assert_eq!(entrusted(&play.feed(machine::Input::Stop)), [], "the leader does that");
    assert_eq!(entrusted(&play.wait(RESEND)), [other], "it does not");
    play.feed(machine::Input::Unlinked { peer: leader });
    assert_eq!(entrusted(&play.wait(RESEND)), [other]);
}

#[test]
fn what_a_server_said_when_it_left_is_brought_into_the_log_once_it_is_gone() {
    let mut play = Play::at(Step::Enrolled);
    play.feed(Input::Led { leader: None });
    let [other, gone] = [1, 2].map(|server| play.cast.server(server));
    let departure = Command::DepartServer(play.cast.servers[2].announce(2, AnnouncedState::Departed));
    let Command::DepartServer(mut forged) = departure.clone() else { unreachable!("as just made") };
    forged.counter = forged.counter.next();
    play.hear(other, &Message::Propose(departure.clone()));
    play.hear(gone, &Message::Propose(Command::DepartServer(forged)));
    play.hear(gone, &Message::Propose(Command::RetireServer(forged)));
    assert!(
        play.feed(machine::Input::Unlinked { peer: gone }).is_empty(),
        "it is nobody else's to say, and signed"
    );

    play.feed(machine::Input::Linked { peer: gone, role: Role::Server });
    assert!(play.hear(gone, &Message::Propose(departure.clone())).is_empty(), "it is still here");
    assert_eq!(proposals(&play.feed(machine::Input::Unlinked { peer: gone })), [&departure]);
    assert_eq!(proposals(&play.wait(RESEND)), [&departure], "nobody leads, so it is lost");
    play.feed(machine::Input::Linked { peer: gone, role: Role::Server });
    assert!(play.wait(RESEND).is_empty(), "it is back");
    play.feed(machine::Input::Unlinked { peer: gone });
    play.proposed.clear();
    assert_eq!(proposals(&play.lead(1)), [&departure]);
    let effects = play.settle();
    assert_reported!(1, effects, Report::Applied(Transition::ServerDeparted { server }) if *server == gone);
    assert!(play.wait(RESEND).is_empty(), "the log has it");
}

#[test]
fn what_a_server_said_before_it_registered_anew_is_void() {
    let mut play = Play::at(Step::Enrolled);
    play.feed(Input::Led { leader: None });
    let gone = play.cast.server(2);
    let departure = play.cast.servers[2].announce(2, AnnouncedState::Departed);
    play.hear(gone, &Message::Propose(Command::DepartServer(departure)));
    let registers = play.cast.servers[2].register_anew(2, 2);
    play.commit(&registers);
    assert!(play.feed(machine::Input::Unlinked { peer: gone }).is_empty());
}

#[test]
fn a_leaving_server_that_lost_its_key_goes() {
    let mut play = Play::at(Step::Enrolled);
    play.feed(Input::Retire);
    play.settle();
    play.restart(Strict);
    play.settle();
    assert!(play.server.committee().retired().contains(&play.cast.server(0)));
    assert!(play.wait(RESEND).is_empty(), "a retired server wants nothing");
}

#[test]
fn a_server_is_declared_dead_only_after_own_probes_that_failed() {
    let mut play = Play::at(Step::Enrolled);
    let dead = play.cast.server(2);
    play.feed(Input::RetireDead { server: dead });
    play.feed(machine::Input::Unlinked { peer: dead });
    for failures in 1..PROBES_MIN {
        play.feed(Input::ProbesFailed { peer: dead, failures });
        assert!(play.proposed.is_empty());
    }
    let effects = play.feed(Input::ProbesFailed { peer: dead, failures: PROBES_MIN });
    assert_eq!(kinds(&effects), ["testify-dead"]);
    play.settle();
    let testimony = play.cast.servers[1].testify(dead, 1);
    play.commit(&Command::TestifyDead(testimony));
    assert!(play.server.committee().retired().contains(&dead));
}

#[test]
fn a_server_without_an_address_is_dead_once_an_operator_says_so() {
    let mut play = Play::at(Step::Enrolled);
    let dead = play.cast.server(2);
    play.feed(machine::Input::Unlinked { peer: dead });
    play.feed(Input::Unlocated { peer: dead });
    assert!(play.proposed.is_empty(), "nobody has said so");
    assert!(kinds(&play.feed(Input::RetireDead { server: dead })).contains(&"testify-dead"));
}

/// A dishonest server could keep reporting another as dead until that one restarts.
#[test]
fn the_word_of_another_server_counts_once_the_dead_one_was_away_for_long() {
    let mut play = Play::at(Step::Enrolled);
    let [other, dead] = [1, 2].map(|server| play.cast.server(server));
    let wanted = Message::TestifyWanted { server: dead };
    play.hear(other, &wanted);
    // The server stops gracefully, as it does for an upgrade.
    play.depart(2);
    play.feed(machine::Input::Unlinked { peer: dead });
    play.hear(other, &wanted);
    play.wait(REPORTED_DEAD_MIN / 2);
    assert!(play.proposed.is_empty());
    // It links again, and then disconnects again.
    play.feed(machine::Input::Linked { peer: dead, role: Role::Server });
    play.hear(other, &wanted);
    play.feed(machine::Input::Unlinked { peer: dead });
    play.wait(REPORTED_DEAD_MIN);
    assert!(play.proposed.is_empty(), "what was said of a linked server is nothing");
    play.hear(other, &wanted);
    play.wait(REPORTED_DEAD_MIN / 2);
    play.hear(other, &wanted);
    assert!(play.proposed.is_empty());
    assert_eq!(kinds(&play.wait(REPORTED_DEAD_MIN / 2)), ["testify-dead"]);
}

#[test]
fn a_server_that_answers_is_not_dead_and_its_next_outage_is_no_death() {
    let mut play = Play::at(Step::Enrolled);
    let dead = play.cast.server(2);
    let asked = |effects: &[Effect]| sent(effects).into_iter().map(|(to, _)| to).collect::<Vec<_>>();
    let linked = [play.cast.server(1), dead];
    assert_eq!(asked(&play.feed(Input::RetireDead { server: dead })), linked, "every linked server is asked");
    assert_eq!(asked(&play.wait(RESEND)), linked, "and again: perhaps it was still linked there");
    play.feed(machine::Input::Linked { peer: dead, role: Role::Server });
    play.feed(machine::Input::Unlinked { peer: dead });
    play.feed(Input::ProbesFailed { peer: dead, failures: PROBES_MIN });
    assert!(play.proposed.is_empty());
}

#[test]
fn a_server_that_announced_its_leave_and_is_out_of_reach_is_retired_without_an_operator() {
    for vote_ended in [false, true] {
        let mut play = Play::at(Step::Live);
        let left = play.cast.server(2);
        let farewell = play.cast.servers[2].announce(2, AnnouncedState::Leaving);
        play.commit(&Command::RetireServer(farewell));
        for failures in [0, PROBES_MIN] {
            play.feed(Input::ProbesFailed { peer: left, failures });
            assert!(play.proposed.is_empty(), "it takes part as long as it is linked");
        }
        play.feed(machine::Input::Linked { peer: left, role: Role::Server });
        if vote_ended {
            let voters = [0, 1].map(|server| play.cast.server(server)).into();
            play.feed(Input::Voters { voters });
            assert!(!play.proposed.is_empty(), "its link brings it no entries any more");
        }
        play.feed(machine::Input::Unlinked { peer: left });
        assert_eq!(play.proposed.is_empty(), !vote_ended, "a server with a vote is probed first");
        for failures in 1..PROBES_MIN {
            play.feed(Input::ProbesFailed { peer: left, failures });
            assert_eq!(play.proposed.is_empty(), !vote_ended);
        }
        play.feed(Input::ProbesFailed { peer: left, failures: PROBES_MIN });
        play.settle();
        assert!(play.server.committee().open().is_some(), "one server alone does not say so");
        let testimony = play.cast.servers[1].testify(left, 1);
        let effects = play.commit(&Command::TestifyDead(testimony));
        // The retirement is not forced, because the server signed its own farewell.
        assert_reported!(1, effects, Report::Applied(Transition::ServerRetired { forced: false, .. }));
        assert!(play.server.committee().open().is_none(), "the round that waited for it is over");
        assert_eq!(play.server.committee().farewells().back(), Some(&farewell), "floors follow its word");
        play.feed(machine::Input::Linked { peer: left, role: Role::Server });
        let effects = play.hear(left, &Message::Propose(Command::RetireServer(farewell)));
        assert!(
            matches!(reports(&effects)[..], [Report::Refused { reason: Refused::Retired, .. }]),
            "it has no say"
        );
    }
}

#[test]
fn only_servers_ask_for_a_testimony_and_only_about_servers() {
    let mut play = Play::at(Step::Enrolled);
    let wanted = Message::TestifyWanted { server: play.cast.server(2) };
    let aggregator = play.cast.aggregator.peer();
    assert_eq!(refusals(&play.hear(aggregator, &wanted)), [Refused::WrongRole]);
    let other = play.cast.server(1);
    let stranger = play.cast.server(4);
    play.feed(machine::Input::Linked { peer: stranger, role: Role::Server });
    assert_eq!(refusals(&play.hear(stranger, &wanted)), [Refused::NotVoter], "it has no vote");
    let unknown = Message::TestifyWanted { server: PeerId([9; 32]) };
    assert_eq!(refusals(&play.hear(other, &unknown)), [Refused::NotRegistered]);
}
