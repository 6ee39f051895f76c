//! Tests of which headers a server signs, and when it makes a partial.

use super::*;

#[test]
fn an_honest_header_is_signed_and_others_are_declined() {
    let play = Play::at(Step::Enrolled);
    let header = play.header();
    assert_eq!(play.server.judge_header(&header), Ok(()));
    let me = play.cast.server(0);
    type Wrong = (Refused, fn(&mut Header, PeerId));
    let wrong: &[Wrong] = &[
        (Refused::NotInRoster, |header, me| header.servers.retain(|server| server.peer != me)),
        (Refused::WrongLog, |header, _| header.log = OTHER_LOG),
        (Refused::WrongGroup, |header, _| header.group = GroupId([9; 32])),
        (Refused::ForeignKey, |header, _| header.servers[0].round_key = PublicKey([9; 32])),
        (Refused::ForeignKey, |header, _| header.servers[0].epoch = Epoch(2)),
        (Refused::WrongPrevious, |header, _| header.previous.round = Round(1)),
        (Refused::WrongPrevious, |header, _| header.previous.record = Digest([9; 32])),
        (Refused::WrongPrevious, |header, _| header.previous.state = Digest([9; 32])),
        (Refused::BelowFloor, |header, _| header.min_participants = 1),
        (Refused::RosterTooSmall, |header, _| header.servers.truncate(2)),
    ];
    for (reason, change) in wrong {
        assert_eq!(play.server.judge_header(&changed(&header, |header| change(header, me))), Err(*reason));
    }
}

#[test]
fn a_declined_header_gets_neither_signature_nor_partial() {
    let mut play = Play::at(Step::Enrolled);
    let mut header = play.header();
    header.previous.state = Digest([9; 32]);
    let effects = play.commit(&Command::OpenRound(header));
    assert_reported!(1, effects, Report::HeaderDeclined { reason: Refused::WrongPrevious, .. });
    assert!(play.proposed.is_empty());
    // It makes no partial even if the log holds a signature in its name.
    while let Some(command) = play.cast.next(play.server.committee(), Step::Live) {
        play.commit(&command);
    }
    play.commit_next(Step::Aggregated);
    assert!(play.proposed.is_empty());
}

#[test]
fn the_verdict_is_about_the_position_of_the_opening() {
    let mut play = Play::at(Step::Enrolled);
    assert_eq!(kinds(&play.open_next()), ["sign-header"]);
    play.proposed.clear();
    let client = play.cast.clients[0].bundle.clone();
    let refusal = play.cast.servers[1].refuse(1, &client, true);
    play.commit(&Command::RefuseClient(refusal));
    assert_eq!(kinds(&play.wait(RESEND)), ["sign-header"], "later entries are no reason to refuse");
}

#[test]
fn one_header_is_signed_per_round() {
    let mut play = Play::at(Step::Enrolled);
    let header = play.header();
    let first = play.commit(&Command::OpenRound(header.clone()));
    let again = play.wait(RESEND);
    assert_eq!(proposals(&first), proposals(&again), "the same bytes until the log has them");
    let mut other = header;
    other.nonce = [9; 32];
    assert_eq!(play.server.judge_header(&other), Err(Refused::AlreadyPromised));
    play.server.promises.signs_header(LOG, Round(7));
    assert_eq!(play.server.judge_header(&other), Err(Refused::AlreadyPromised), "nor of an earlier round");
    play.server.promises.signs_header(OTHER_LOG, Round(0));
    assert_eq!(play.server.judge_header(&other), Err(Refused::AlreadyPromised), "nor of another log");
}

#[test]
fn rounds_of_a_former_process_are_history() {
    let mut play = Play::at(Step::Confirmed);
    assert_eq!((play.server.rounds(), play.server.newest().map(|(round, ..)| round)), (1, Some(Round(1))));
    // The server replays its log from disk. After a disk loss, it would get the same entries from its peers.
    play.restart(Strict);
    assert_eq!((play.server.rounds(), play.server.newest()), (0, None));
    // Meanwhile, a round opens whose header lists the previous process's key.
    let effects = play.open_next();
    assert!(reports(&effects).is_empty(), "{effects:?}");
    let effects = play.settle();
    // Its own registration is reported.
    assert_reported!(1, effects, Report::Applied(Transition::ServerRegistered { .. }));
    let effects = play.go(Step::Confirmed);
    assert_reported!(1, effects, Report::Applied(Transition::RoundFinalized { rostered: true, .. }));
    assert_eq!((play.server.rounds(), play.server.newest().map(|(round, ..)| round)), (1, Some(Round(3))));
    // After a peer's snapshot, entries count as history until this server has registered again.
    let mut play = Play::at(Step::Live);
    let snapshot = play.server.committee().snapshot();
    play.install(&snapshot).expect("a snapshot");
    let effects = play.open_next();
    assert!(reports(&effects).is_empty(), "{effects:?}");
}

#[test]
fn a_round_that_one_opens_oneself_is_news_at_once() {
    let mut play = Play::at(Step::Confirmed);
    play.restart(Strict);
    play.lead(0);
    let effects = play.wait(PERIOD);
    let [header] = &opened(&effects)[..] else { panic!("{effects:?}") };
    let effects = play.commit(&Command::OpenRound(Header::clone(header)));
    let is_opening = |report: &&Report| matches!(report, Report::Applied(Transition::RoundOpened { .. }));
    assert_eq!(reports(&effects).into_iter().filter(is_opening).count(), 1);
    // Another server's opening is not reported until this one has registered.
    let effects = play.open_next();
    assert_eq!(reports(&effects).into_iter().filter(is_opening).count(), 0);
}

#[test]
fn a_restarted_server_declines_rounds_of_its_former_key_and_registers_above_it() {
    let mut play = Play::at(Step::Enrolled);
    let header = play.header();
    play.restart(Strict);
    assert_eq!(play.server.judge_header(&header), Err(Refused::ForeignKey));
    assert!(!play.server.is_registered());
    let Some(Command::RegisterServer { bundle, announcement }) = play.proposed.front().cloned() else {
        panic!("{:?}", play.proposed)
    };
    assert_eq!((bundle.epoch, announcement.counter), (Epoch(2), Counter(2)));
    assert_ne!(bundle.round_key, header.servers[0].round_key);
    play.settle();
    assert!(play.server.is_registered());
    play.go(Step::Confirmed);
    assert_eq!(play.server.committee().records().len(), 1);
}

#[test]
fn a_server_registers_only_once_it_has_caught_up_and_votes() {
    let mut play = Play::new();
    play.feed(Input::CaughtUp(false));
    play.go(Step::Started);
    assert!(play.proposed.is_empty());
    play.feed(Input::Voters { voters: BTreeSet::new() });
    assert!(play.feed(Input::CaughtUp(true)).is_empty());
    assert_eq!(kinds(&play.feed(Input::Voters { voters: play.cast.voters() })), ["register-server"]);
    assert!(play.wait(RESEND / 2).is_empty());
    assert_eq!(kinds(&play.wait(RESEND / 2)), ["register-server"], "until the log has it");
}

#[test]
fn a_partial_is_made_for_the_applied_aggregate_alone() {
    let mut play = Play::at(Step::Live);
    assert!(play.proposed.is_empty(), "no aggregate is in");
    let open = play.open();
    let other = play.cast.fold(&open, &[0, 1], b"held back");
    let aggregator = play.cast.aggregator.peer();
    play.hear(aggregator, &Message::Aggregate(other));
    assert!(play.server.holds_aggregate() && play.proposed.is_empty());
    let applied = play.cast.next(play.server.committee(), Step::Aggregated).unwrap();
    let effects = play.commit(&applied);
    let [Command::SubmitPartial(partial)] = proposals(&effects)[..] else { panic!("{effects:?}") };
    let Command::SubmitAggregate(applied) = applied else { panic!("{applied:?}") };
    assert_eq!(partial.aggregate, applied.digest());
    assert!(partial.verified(&Strict).is_ok());
    assert_reported!(1, effects, Report::PartialMade { participants: 3, floor: 2, .. });
    let again = play.wait(RESEND);
    assert_eq!(proposals(&effects), proposals(&again));
    assert!(!again.iter().any(|effect| matches!(effect, Effect::Work(_))), "it is made once");
}

#[test]
fn no_partial_is_begun_later_than_an_election_after_the_deadline() {
    for (late, partials) in [(9_999, 1), (10_000, 0)] {
        let mut play = Play::at(Step::Live);
        play.wait(DEADLINE + Duration::from_millis(late));
        assert_eq!(proposals(&play.commit_next(Step::Aggregated)).len(), partials);
    }
}

#[test]
fn no_partial_is_made_below_the_own_floor() {
    let mut play = Play::at(Step::Live);
    play.server.config.floors.participants = 4;
    play.commit_next(Step::Aggregated);
    play.wait(RESEND);
    assert!(play.proposed.is_empty());
}

#[test]
fn a_round_key_that_is_gone_makes_no_partial() {
    let mut play = Play::at(Step::Live);
    play.cast.servers[0].keyring.forget_round_key();
    assert!(play.commit_next(Step::Aggregated).iter().any(|effect| matches!(effect, Effect::Work(_))));
    assert!(play.wait(RESEND).is_empty());
    assert!(play.proposed.is_empty());
}
