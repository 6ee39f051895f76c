//! Tests of the leader: when it opens and abandons rounds, and which servers it puts in the roster.

use super::*;

/// A leader of three servers that accept rosters of two.
fn leading_with_floor_two() -> Play {
    let mut play = Play::with(Cast::with_floors(Floors { participants: 2, servers: Some(2) }), Strict);
    play.go(Step::Enrolled);
    play.lead(0);
    play
}

#[test]
fn a_leading_server_starts_a_log_and_opens_its_first_round_with_all_voters() {
    let mut play = Play::new();
    play.lead(0);
    assert_eq!(kinds(&play.feed(Input::StartLog { log: LOG })), ["start-log"]);
    play.settle();
    play.wait(PERIOD);
    play.go(Step::Approved);
    assert!(play.proposed.is_empty(), "too few clients");
    let enrolled = play.cast.next(play.server.committee(), Step::Enrolled).unwrap();
    let effects = play.commit(&enrolled);
    let [header] = &opened(&effects)[..] else { panic!("{effects:?}") };
    assert_eq!((header.round, header.servers.len(), header.min_participants), (Round(1), 3, 2));
    assert_eq!(header.previous, Previous::default());
}

#[test]
fn a_leader_opens_a_round_every_period_with_a_fresh_nonce() {
    let mut play = Play::at(Step::Enrolled);
    let mut nonces = BTreeSet::new();
    let mut effects = play.lead(0);
    for round in 1..=4 {
        let [header] = &opened(&effects)[..] else { panic!("{effects:?}") };
        assert_eq!(header.round, Round(round));
        assert!(nonces.insert(header.nonce));
        let begin = play.now;
        play.go(Step::Aggregated);
        play.go(Step::Finalized);
        play.take(Step::Confirmed);
        effects = vec![];
        while opened(&effects).is_empty() {
            play.now = play.server.deadline().at;
            effects = play.feed(machine::Input::Tick);
        }
        assert_eq!(play.now.since(begin), PERIOD);
    }
}

#[test]
fn a_leader_waits_one_deadline_for_a_pinned_server() {
    for (pinned, is_back, waits) in [(1, false, false), (2, false, true), (2, true, false)] {
        let mut play = Play::at(Step::Enrolled);
        let (pin, absent) = (play.cast.server(pinned), play.cast.server(2));
        play.feed(Input::Pins(vec![pin]));
        play.lead(0);
        play.go(Step::Aggregated);
        play.go(Step::Finalized);
        play.take(Step::Confirmed);

        play.feed(machine::Input::Unlinked { peer: absent });
        if is_back {
            play.feed(machine::Input::Linked { peer: absent, role: Role::Server });
        }
        assert_eq!(opened(&play.wait(PERIOD)).is_empty(), waits, "server {pinned} is pinned");
        if waits {
            assert_eq!(opened(&play.wait(play.server.config.round_deadline)).len(), 1);
        }
    }
}

#[test]
fn an_opening_that_got_lost_is_repeated() {
    let mut play = Play::at(Step::Enrolled);
    assert_eq!(opened(&play.lead(0)).len(), 1);
    play.proposed.clear();
    assert!(play.wait(RESEND / 2).is_empty());
    assert_eq!(opened(&play.wait(RESEND / 2)).len(), 1);
}

#[test]
fn an_opening_that_was_overtaken_is_made_anew_at_once() {
    let mut play = Play::at(Step::Enrolled);
    play.lead(0);
    let late = play.proposed.pop_front().unwrap();
    play.change_clients(vec![play.cast.clients[3].bundle.clone()], vec![]);
    let effects = play.commit(&late);
    assert_eq!(refusals(&effects), [Refused::WrongRegistry]);
    assert_eq!(opened(&effects)[0].clients, play.server.committee().clients().set());
}

#[test]
fn a_round_past_its_deadline_is_abandoned_by_the_next() {
    let mut play = Play::at(Step::Enrolled);
    play.lead(0);
    play.settle();
    assert!(opened(&play.wait(DEADLINE - Duration::from_millis(1))).is_empty());
    play.proposed.clear();
    let effects = play.wait(Duration::from_millis(1));
    assert_eq!(opened(&effects)[0].round, Round(2));
    let effects = play.settle();
    assert_reported!(1, effects, Report::Applied(Transition::RoundAbandoned { reason: Abandonment::Unsigned, missing, .. }) if missing.len() == 2);
}

#[test]
fn a_round_that_was_opened_just_too_late_to_end_the_last_is_replaced_at_once() {
    let mut play = Play::at(Step::Aggregated);
    play.lead(0);
    play.settle();
    let late = opened(&play.wait(DEADLINE))[0].clone();
    play.proposed.clear();
    while let Some(command) = play.cast.next(play.server.committee(), Step::Finalized) {
        play.commit(&command);
    }
    let effects = play.commit(&Command::OpenRound(late));
    assert_eq!((opened(&effects)[0].round, opened(&effects)[0].previous.round), (Round(3), Round(1)));
}

#[test]
fn a_new_leader_adopts_the_open_round_and_restarts_its_deadline() {
    let mut play = Play::at(Step::Live);
    let live_at = play.now;
    play.wait(DEADLINE - Duration::from_secs(1));
    assert_eq!(play.server.waits_since(), live_at);
    assert!(opened(&play.lead(0)).is_empty());
    assert_eq!(play.server.waits_since(), play.now);
    assert!(opened(&play.wait(DEADLINE - Duration::from_secs(1))).is_empty());
    assert_eq!(opened(&play.wait(Duration::from_secs(1))).len(), 1);
}

#[test]
fn a_joining_server_ends_only_a_round_that_is_stuck() {
    for (step, has_turnout, reopened) in [
        (Step::Opened, false, true),
        (Step::Live, false, false),
        (Step::Live, true, true),
        (Step::Aggregated, false, false),
    ] {
        let mut play = Play::at(Step::Enrolled);
        play.server.config.first_round_voters = 2;
        play.depart(2);
        play.lead(0);
        play.settle();
        assert!(play.server.committee().open().is_some());
        for step in Step::ALL.into_iter().filter(|each| *each > Step::Opened && *each <= step) {
            play.take(step);
        }
        let back = play.cast.servers[2].register_anew(2, 3);
        assert!(opened(&play.commit(&back)).is_empty(), "{step:?}");
        let effects = if has_turnout {
            let (round, header) = (play.open().header.round, play.open().digest);
            let turnout = Turnout { round, header, envelopes: 1, absent: 0, declined: vec![] };
            play.hear(play.cast.aggregator.peer(), &Message::Turnout(turnout))
        } else {
            play.wait(RESEND)
        };
        let sizes: Vec<_> = opened(&effects).iter().map(|header| header.servers.len()).collect();
        assert_eq!(sizes, if reopened { vec![3] } else { vec![] }, "{step:?}");
        if (step, reopened) == (Step::Live, false) {
            assert_eq!(
                opened(&play.wait(Duration::from_secs(7))).len(),
                1,
                "the aggregator has not answered"
            );
        }
    }
}

#[test]
fn servers_out_of_reach_are_left_out_only_down_to_the_floor() {
    // If too few servers are linked for the floor, none is omitted and the round waits.
    for (floor, expected) in [(None, [3, 3]), (Some(3), [3, 3]), (Some(2), [2, 3]), (Some(1), [2, 1])] {
        let mut play = Play::with(Cast::with_floors(Floors { participants: 2, servers: floor }), Strict);
        play.go(Step::Enrolled);
        let sizes = [1, 2].map(|other| {
            let peer = play.cast.server(other);
            play.feed(machine::Input::Unlinked { peer });
            play.server.next_roster().len()
        });
        assert_eq!(sizes, expected, "floor {floor:?}");
        let roster = play.server.next_roster();
        assert!(roster.iter().any(|server| server.peer == play.cast.server(0)));
    }
}

#[test]
fn servers_that_kept_the_last_round_waiting_are_left_out_of_the_next() {
    let mut play = leading_with_floor_two();
    play.settle();
    play.sign_header(1);
    play.wait(DEADLINE);
    let effects = play.settle();
    let roster: Vec<_> = play.server.committee().open().unwrap().header.roster().collect();
    assert_eq!(roster, [play.cast.server(0), play.cast.server(1)], "{effects:?}");
    play.go(Step::Finalized);
    assert_eq!(play.server.next_roster().len(), 3, "after a finalized round everybody gets a chance");
}

#[test]
fn a_late_server_is_asked_again_although_no_round_finishes_without_it() {
    let mut play = leading_with_floor_two();
    let rosters = [(); 4].map(|()| {
        play.settle();
        let open = play.open();
        play.sign_header(1);
        play.wait(DEADLINE);
        open.header.servers.len()
    });
    assert_eq!(rosters, [3, 2, 2, 3]);
}

#[test]
fn whoever_keeps_rounds_waiting_is_asked_less_and_less_often() {
    let mut play = leading_with_floor_two();
    let (mut finished, mut between) = (0, Vec::new());
    while between.len() < 7 {
        play.settle();
        let open = play.open();
        if open.header.servers.len() == 3 {
            between.push(core::mem::take(&mut finished));
            play.sign_header(1);
            play.wait(DEADLINE);
        } else {
            play.go(Step::Finalized);
            finished += 1;
            play.wait(DEADLINE);
        }
    }
    assert_eq!(between, [0, 1, 2, 4, 8, 8, 8], "rounds that are finished without the third server");
}

#[test]
fn whoever_drags_a_round_out_and_then_withholds_its_partial_is_left_out() {
    let mut play = leading_with_floor_two();
    play.settle();
    play.wait(DEADLINE - LATE / 2);
    play.go(Step::Aggregated);
    play.commit_next(Step::Finalized);
    play.wait(LATE / 2);
    play.settle();
    assert_eq!(play.server.next_roster().len(), 2);
}

#[test]
fn whoever_was_late_once_is_asked_again_if_there_are_too_few_others() {
    let mut play = leading_with_floor_two();
    play.settle();
    let (me, late, lost) = (play.cast.server(0), play.cast.server(1), play.cast.server(2));
    play.sign_header(2);
    play.wait(DEADLINE);
    let roster = |play: &Play<Strict>| -> Vec<_> {
        play.server.next_roster().iter().map(|server| server.peer).collect()
    };
    play.settle();
    assert_eq!(roster(&play), [me, lost]);
    play.feed(machine::Input::Unlinked { peer: lost });
    assert_eq!(roster(&play), [me, late], "a round with whoever is lost would wait for nothing");
}

#[test]
fn hopeless_round_is_replaced_once_the_registry_has_changed() {
    // Three clients are registered, and a round needs two.
    for (declined, changes, is_replaced) in [(2, true, true), (1, true, false), (2, false, false)] {
        let mut play = Play::at(Step::Live);
        play.lead(0);
        let open = play.open();
        let declined = vec![(Refused::NotInRegistry, declined)];
        let turnout =
            Turnout { round: open.header.round, header: open.digest, envelopes: 0, absent: 0, declined };
        play.hear(play.cast.aggregator.peer(), &Message::Turnout(turnout));
        if changes {
            let renewed = play.cast.clients[0].renew(9);
            let batch = play.cast.aggregator.batch(2, vec![renewed], Vec::new());
            assert!(
                opened(&play.commit(&Command::ChangeClients(batch))).is_empty(),
                "not before the period is over"
            );
            assert_ne!(play.server.committee().clients().version(), open.clients.version());
        }
        assert_eq!(opened(&play.wait(PERIOD)).len(), usize::from(is_replaced));
    }
}

#[test]
fn no_server_is_named_for_a_round_that_waited_for_an_election() {
    for (elects, is_named) in [(false, true), (true, false)] {
        let mut play = Play::at(Step::Enrolled);
        play.lead(0);
        play.settle();
        play.wait(DEADLINE);
        let next = play.proposed.pop_back().unwrap();
        if elects {
            play.lead(1);
        }
        play.commit(&next);
        assert_eq!(play.server.abandoned().is_some(), is_named);
    }
}
