//! When a server approves a standby aggregator, and what it tells standbys.

use super::*;
use crate::aggregator::STAND_BY;
use crate::committee::tests::cast::Member;

/// The interval between pings.
const PING: Duration = Duration::from_millis(500);

/// A server that lists the cast's aggregator, then its rival, then a third one. Both standbys have sent their bundles.
fn with_standbys(step: Step) -> (Play, [Bundle; 3]) {
    let mut play = Play::new();
    let third = Member::new("third", Role::Aggregator, None).bundle;
    let listed = [play.cast.aggregator.bundle.clone(), play.cast.rival.bundle.clone(), third];
    play.server.config.aggregator = Some(listed[0].peer);
    play.server.config.standbys = vec![listed[1].peer, listed[2].peer];
    play.go(step);
    for standby in &listed[1..] {
        offer(&mut play, standby);
    }
    (play, listed)
}

fn offer(play: &mut Play, bundle: &Bundle) -> Vec<Effect> {
    play.feed(machine::Input::Linked { peer: bundle.peer, role: Role::Aggregator });
    play.hear(bundle.peer, &Message::Bundle(bundle.clone()))
}

fn approvals(effects: &[Effect]) -> Vec<PeerId> {
    let approved = |command: &Command| match command {
        Command::ApproveAggregator(approval) => Some(approval.bundle.peer),
        _ => None,
    };
    proposals(effects).into_iter().filter_map(approved).collect()
}

/// Lets these aggregators answer pings for `seconds`. Returns each approval with its time in milliseconds.
fn answer(play: &mut Play, answering: &[&Bundle], seconds: u64) -> Vec<(PeerId, u128)> {
    let (start, mut approved) = (play.now, Vec::new());
    for _ in 0..2 * seconds {
        let mut effects = play.wait(PING);
        for bundle in answering {
            effects.extend(play.feed(Input::Answered { peer: bundle.peer }));
        }
        approved
            .extend(approvals(&effects).into_iter().map(|peer| (peer, play.now.since(start).as_millis())));
        play.settle();
    }
    approved
}

/// The other two servers approve a bundle. Returns the effects of the second approval.
fn elect(play: &mut Play, bundle: &Bundle) -> Vec<Effect> {
    let [first, second] = [1, 2].map(|server| play.cast.servers[server].approve(bundle));
    play.commit(&Command::ApproveAggregator(first));
    play.commit(&Command::ApproveAggregator(second))
}

#[test]
fn silent_aggregator_is_replaced_by_each_answering_standby_in_turn() {
    let (mut play, [a, b, c]) = with_standbys(Step::Confirmed);
    assert_eq!(answer(&mut play, &[&a, &b, &c], 30), []);
    assert_eq!(answer(&mut play, &[&c, &b], 10), [(b.peer, 4000), (c.peer, 6000)]);
}

#[test]
fn dead_standby_is_skipped_without_delay() {
    let (mut play, [a, b, c]) = with_standbys(Step::Confirmed);
    answer(&mut play, &[&a, &b, &c], 1);
    assert_eq!(answer(&mut play, &[&c], 10), [(c.peer, 4000)]);
}

#[test]
fn first_entry_gets_time_to_start() {
    let (mut play, [a, b, _]) = with_standbys(Step::Registered);
    assert_eq!(answer(&mut play, &[&b], 14), []);
    assert_eq!(approvals(&offer(&mut play, &a)), [a.peer]);

    let (mut play, [_, b, _]) = with_standbys(Step::Registered);
    assert_eq!(answer(&mut play, &[&b], 20), [(b.peer, 15_000)]);
}

#[test]
fn own_isolation_is_not_held_against_the_aggregator() {
    let (mut play, [a, b, _]) = with_standbys(Step::Confirmed);
    answer(&mut play, &[&a, &b], 1);
    assert_eq!(answer(&mut play, &[], 20), []);
    assert_eq!(answer(&mut play, &[&b], 10), [], "the standby has only dialled first");
    assert_eq!(answer(&mut play, &[&a, &b], 20), []);
}

#[test]
fn no_standby_is_approved_without_a_leader() {
    let (mut play, [a, b, _]) = with_standbys(Step::Confirmed);
    answer(&mut play, &[&a, &b], 1);
    play.feed(Input::Led { leader: None });
    assert_eq!(answer(&mut play, &[&b], 10), []);
    assert_eq!(approvals(&play.lead(1)), [b.peer]);
}

#[test]
fn replaced_aggregator_stands_by_until_its_successors_fail() {
    let (mut play, [a, b, c]) = with_standbys(Step::Confirmed);
    let demotion = (a.peer, Message::BundleRefused { reason: STAND_BY, last: Some(a.clone()) });
    assert!(sent(&elect(&mut play, &c)).contains(&demotion));
    assert_eq!(sent(&offer(&mut play, &a)), [demotion], "the log would not take this bundle again");
    let a = play.cast.aggregator.renew(2);
    offer(&mut play, &a);
    assert_eq!(answer(&mut play, &[&a, &b, &c], 30), [], "no failback");
    assert_eq!(answer(&mut play, &[&a, &b], 5), [(a.peer, 4000)], "the list wraps around");
}

#[test]
fn aggregator_that_answers_but_folds_nothing_is_replaced_after_two_rounds() {
    for sends_turnout in [false, true] {
        let (mut play, [a, b, _]) = with_standbys(Step::Live);
        for _ in 0..2 {
            if sends_turnout {
                let (round, header) = (play.open().header.round, play.open().digest);
                let turnout = Turnout { round, header, envelopes: 1, absent: 0, declined: vec![] };
                play.hear(a.peer, &Message::Turnout(turnout));
            }
            assert_eq!(answer(&mut play, &[&a, &b], DEADLINE.as_secs()), []);
            play.open_next();
            play.settle();
            play.take(Step::Live);
        }
        answer(&mut play, &[&a, &b], 1);
        assert_eq!(play.server.committee().approves(&play.cast.server(0), &b), !sends_turnout);
    }
}

#[test]
fn later_bundle_of_the_aggregator_in_use_is_served_but_not_approved() {
    let (mut play, [a, ..]) = with_standbys(Step::Confirmed);
    let renewed = play.cast.aggregator.renew(2);
    let effects = offer(&mut play, &renewed);
    assert_eq!(approvals(&effects), [], "another server may have demoted it");
    assert!(sent(&effects).iter().any(|(to, it)| *to == a.peer && matches!(it, Message::Registry { .. })));
}

#[test]
fn approval_is_revoked_once_the_aggregator_answers_again() {
    let (mut play, [a, b, _]) = with_standbys(Step::Confirmed);
    answer(&mut play, &[&a, &b], 1);
    assert_eq!(answer(&mut play, &[&b], 5), [(b.peer, 4000)]);
    let revocation = [(b.peer, Message::BundleRefused { reason: STAND_BY, last: Some(b) })];
    assert_eq!(sent(&play.feed(Input::Answered { peer: a.peer })), revocation);
    assert_eq!(sent(&play.wait(RESEND)), revocation, "until the standby has another bundle");
    let renewed = play.cast.rival.renew(2);
    assert_eq!(approvals(&offer(&mut play, &renewed)), []);
    assert_eq!(sent(&play.wait(RESEND)), []);
}

#[test]
fn overdue_standbys_are_approved_one_at_a_time() {
    let (mut play, [a, b, c]) = with_standbys(Step::Confirmed);
    answer(&mut play, &[&a, &b, &c], 1);
    play.feed(Input::Led { leader: None });
    answer(&mut play, &[&b, &c], 10);
    assert_eq!(approvals(&play.lead(1)), [b.peer]);
    assert_eq!(approvals(&play.settle()), [c.peer]);
}

#[test]
fn only_headers_of_listed_aggregators_are_signed() {
    let (mut play, [_, b, _]) = with_standbys(Step::Confirmed);
    elect(&mut play, &b);
    assert!(kinds(&play.open_next()).contains(&"sign-header"));
    let stranger = Member::new("stranger", Role::Aggregator, None).bundle;
    assert_eq!(refusals(&offer(&mut play, &stranger)), [Refused::AggregatorNotConfigured]);
    elect(&mut play, &stranger);
    assert!(!kinds(&play.open_next()).contains(&"sign-header"));
}

#[test]
fn standbys_get_live_headers_and_disclaimers() {
    let (mut play, [_, b, c]) = with_standbys(Step::Enrolled);
    let gets = |effects: &[Effect], standby: &Bundle, is_it: fn(&Message) -> bool| {
        sent(effects).iter().any(|(to, message)| *to == standby.peer && is_it(message))
    };
    let live = play.go(Step::Live);
    assert!(gets(&live, &c, |message| matches!(message, Message::Live(_))));
    assert!(gets(&offer(&mut play, &b), &b, |message| matches!(message, Message::Live(_))), "on a new link");
    let promoted = elect(&mut play, &b);
    assert!(gets(&promoted, &b, |message| matches!(message, Message::Registry { .. })));
    for standby in [&b, &c] {
        assert!(gets(&promoted, standby, |message| matches!(message, Message::Disclaimed { .. })));
    }
}

#[test]
fn the_leader_sends_each_record_to_the_standbys() {
    let (mut play, listed) = with_standbys(Step::Enrolled);
    play.lead(0);
    let sent = sent(&play.go(Step::Confirmed));
    let records = sent.iter().filter(|(_, message)| matches!(message, Message::Record { .. }));
    assert_eq!(Vec::from_iter(records.map(|(to, _)| *to)), listed.map(|bundle| bundle.peer));
}

#[test]
fn operator_switches_to_a_listed_aggregator_and_the_list_stays_in_force() {
    let (mut play, [a, b, c]) = with_standbys(Step::Confirmed);
    assert_eq!(approvals(&play.feed(Input::Approve { aggregator: c.peer })), [c.peer]);
    elect(&mut play, &c);
    answer(&mut play, &[&b, &c], 1);
    assert_eq!(answer(&mut play, &[&b], 5), [(b.peer, 4000)]);

    play.feed(Input::Approve { aggregator: PeerId([7; 32]) });
    let accepted = [a.peer, b.peer, c.peer].map(|peer| play.server.accepts_aggregator(peer));
    assert_eq!(accepted, [false, false, true], "an unlisted one replaces the list");
}
