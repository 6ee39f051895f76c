//! Tests of when a server disclaims a round that it had promised.

use super::*;

/// Whether the keyring was asked to disclaim.
fn asks_to_disclaim(effects: &[Effect]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Work(Job::Disclaim { .. })))
}

#[test]
fn a_promised_round_that_is_abandoned_without_a_partial_is_disclaimed() {
    let mut play = Play::at(Step::Live);
    let promised = play.server.committee().open().unwrap().header.clone();
    let effects = play.open_next();
    let [disclaimer] = disclaimers(&effects)[..] else { panic!("{effects:?}") };
    assert_eq!(disclaimer.log, LOG);
    assert_eq!(disclaimer.round, promised.round);
    assert_eq!(disclaimer.header, promised.digest());
    assert!(disclaimer.verified(&Strict).is_ok() && disclaimer.server == play.cast.server(0));
    assert_reported!(1, effects, Report::Disclaimed { .. });
    // The server never signs that header again.
    assert_eq!(play.server.judge_header(&promised), Err(Refused::AlreadyPromised));
    assert!(!asks_to_disclaim(&play.wait(RESEND)), "it is said once");
    play.go(Step::Confirmed);
    assert_eq!(play.server.committee().records().len(), 1, "rounds go on");
}

#[test]
fn a_round_with_a_partial_made_or_under_way_is_never_disclaimed() {
    let mut play = Play::at(Step::Live);
    assert_eq!(kinds(&play.commit_next(Step::Aggregated)), ["submit-partial"]);
    // The partial never reaches the log, but a peer may have seen it.
    play.proposed.clear();
    let effects = play.open_next();
    assert!(!asks_to_disclaim(&effects) && disclaimers(&effects).is_empty());

    let mut play = Play::at(Step::Live);
    let header = play.server.committee().open().unwrap().digest;
    play.server.promises.round_mut().1.insert(header, (3, 2));
    let effects = play.open_next();
    assert!(!asks_to_disclaim(&effects) && disclaimers(&effects).is_empty());
}

#[test]
fn a_round_is_not_disclaimed_after_its_key_is_deleted() {
    let mut play = Play::at(Step::Live);
    play.cast.servers[0].keyring.forget_round_key();
    play.commit_next(Step::Aggregated);
    let effects = play.open_next();
    assert!(!asks_to_disclaim(&effects), "only the key could tell what it gave");
}

#[test]
fn a_round_that_this_process_did_not_promise_is_not_disclaimed() {
    // The server declined the header.
    let mut play = Play::at(Step::Enrolled);
    let mut header = play.header();
    header.previous.state = Digest([9; 32]);
    play.commit(&Command::OpenRound(header));
    let effects = play.open_next();
    assert!(!asks_to_disclaim(&effects));
    // The previous process signed the header, and may have made its partial.
    let mut play = Play::at(Step::Live);
    let header = play.header();
    play.restart(Strict);
    assert!(!asks_to_disclaim(&play.commit(&Command::OpenRound(header))));
    assert!(!asks_to_disclaim(&play.go(Step::Live)));
    assert!(play.server.promises.disclaimers().is_empty());
    // The roster omits this server.
    let mut play = Play::at(Step::Enrolled);
    let departed = play.cast.servers[0].announce(2, AnnouncedState::Departed);
    play.commit(&Command::DepartServer(departed));
    let mut header = play.header();
    header.servers.retain(|server| server.peer != play.cast.server(0));
    play.commit(&Command::OpenRound(header));
    let effects = play.open_next();
    assert!(!asks_to_disclaim(&effects));
}

#[test]
fn what_a_former_process_disclaimed_is_not_disclaimed_again() {
    let mut play = Play::at(Step::Live);
    let effects = play.open_next();
    assert!(asks_to_disclaim(&effects));
    play.restart(Strict);
    assert!(play.server.promises.disclaimers().is_empty());
}

#[test]
fn an_aggregator_that_was_away_gets_the_newest_disclaimers() {
    let mut play = Play::at(Step::Live);
    let peer = play.cast.aggregator.peer();
    play.feed(machine::Input::Unlinked { peer });
    for _ in 0..DISCLAIMERS_KEPT + 3 {
        play.now = play.now.after(PERIOD);
        let effects = play.open_next();
        assert!(asks_to_disclaim(&effects) && disclaimers(&effects).is_empty());
        play.settle();
    }
    let last = play.server.committee().opened();
    let sent = disclaimers(&play.feed(machine::Input::Linked { peer, role: Role::Aggregator }));
    assert_eq!(sent.len(), DISCLAIMERS_KEPT);
    assert_eq!(sent.last().map(|disclaimer| disclaimer.round.next()), Some(last));
    // Servers neither send each other disclaimers nor accept them.
    let other = play.cast.server(1);
    assert!(disclaimers(&play.feed(machine::Input::Linked { peer: other, role: Role::Server })).is_empty());
    let message = Message::Disclaimed { disclaimers: sent };
    assert_eq!(refusals(&play.hear(other, &message)), [Refused::WrongRole]);
}
