//! Tests of the `links` property.

use std::collections::BTreeSet;

use zipnet_core::machine::{Effect, Input, Outbox};
use zipnet_core::step::{self, Step};
use zipnet_core::types::id::Role;
use zipnet_facts::{Fact, Farewell, Refusal};

use super::*;
use crate::cluster::grace;
use crate::observation::Start;
use crate::sample::{Judge, descriptor, peer, started, statement, subject};

const PACES: Seen<'_> = Seen::Paces { period: grace::LINK_OR_DELIVERY, deadline: grace::LINK_OR_DELIVERY };

fn start(judge: &mut Judge<Links>, name: &str) {
    let reads = name == "client-reader";
    judge
        .see(name, if reads { Seen::Started(Start { reads, ..Start::default() }) } else { started() })
        .unwrap();
    let (network, instance, role) = (String::new(), String::new(), subject(name).role);
    judge.fact(name, Fact::Up { network, instance, peer: peer(name), address: None, role }).unwrap();
}

/// A simulation of these nodes, on a network without delays.
fn running(names: &[&str]) -> Judge<Links> {
    let mut judge = Judge::new(Links::default());
    judge.see("server-1", PACES).unwrap();
    names.iter().for_each(|name| start(&mut judge, name));
    judge
}

fn holds_after(judge: &mut Judge<Links>, time: Duration) -> bool {
    judge.pass(time);
    judge.see("server-1", PACES).is_ok()
}

fn link(judge: &mut Judge<Links>, one: &str, other: &str) {
    for (one, other) in [(one, other), (other, one)] {
        judge.fact(one, Fact::Linked { peer: peer(other), role: subject(other).role }).unwrap();
    }
}

/// The target exits, and starts again after `outage`.
fn restart(
    judge: &mut Judge<Links>,
    [dialer, target]: [&str; 2],
    reason: Option<Farewell>,
    outage: Duration,
) {
    link(judge, dialer, target);
    judge.see(target, Seen::Exited { code: 0 }).unwrap();
    judge.fact(dialer, Fact::Unlinked { peer: peer(target), role: subject(target).role, reason }).unwrap();
    judge.pass(outage);
    start(judge, target);
}

fn step(judge: &mut Judge<Links>, node: &str, input: Input, sent: &[(&str, &[u8])]) -> Result<(), String> {
    let mut effects = Outbox::default();
    for (to, bytes) in sent {
        effects.push(Effect::Send { to: peer(to), bytes: (*bytes).into() });
    }
    let input = &step::Input::Common(input);
    judge.see(
        node,
        Seen::Step(Step::Took { now: Time::default(), input, effects: &effects, wakes: Time::NEVER }),
    )
}

/// `server-1` links with the receiver, which does not know of the link yet, and sends two messages.
fn send(judge: &mut Judge<Links>, to: &str) {
    let linked = Input::Linked { peer: peer(to), role: subject(to).role };
    step(judge, "server-1", linked, &[(to, b"first"), (to, b"second")]).unwrap();
}

fn receive(judge: &mut Judge<Links>, node: &str, bytes: &'static [u8]) -> Result<(), String> {
    step(judge, node, Input::Received { from: peer("server-1"), bytes: bytes.into() }, &[])
}

#[test]
fn a_server_links_with_a_voter_unless_there_is_a_reason() {
    let holds = |node: &str, seen: Seen<'_>| {
        let mut judge = running(&["server-1", "server-2"]);
        let (voters, stores, learners) = (vec![peer("server-1"), peer("server-2")], Vec::new(), Vec::new());
        judge
            .fact("server-1", Fact::MembersChanged { index: 1, voters, stores, learners, joint: false })
            .unwrap();
        judge.pass(CHECKED_EVERY);
        judge.see(node, seen).unwrap();
        holds_after(&mut judge, grace::LINK_OR_DELIVERY.saturating_sub(CHECKED_EVERY))
    };
    assert!(!holds("server-1", PACES));
    assert!(holds("server-1", Seen::Fact(&Fact::Linked { peer: peer("server-2"), role: Role::Server })));
    let refused = Fact::PeerRefused { peer: peer("server-1"), reason: Refusal::GroupProof };
    assert!(holds("server-2", Seen::Fact(&refused)));
    assert!(holds("server-2", Seen::Hindered { over: false }) && holds("server-2", Seen::Killed));
}

#[test]
fn a_link_returns_the_sooner_the_shorter_its_outage_was() {
    for pair in
        [["aggregator-1", "server-1"], ["client-1", "aggregator-1"], ["client-reader", "aggregator-1"]]
    {
        for (outage_ms, allowed_ms) in [(0, 1_100), (2_000, 3_100), (6_000, 5_600)] {
            let mut judge = running(&pair);
            restart(&mut judge, pair, None, Duration::from_millis(outage_ms));
            assert!(holds_after(&mut judge, Duration::from_millis(allowed_ms)), "{pair:?} {outage_ms}");
            assert!(!holds_after(&mut judge, CHECKED_EVERY), "{pair:?} {outage_ms}");
        }
    }
}

#[test]
fn a_slow_network_or_a_recent_fault_extends_the_time_for_a_link() {
    let network = Seen::Network { latency: Duration::from_secs(1), delay_max: Duration::from_secs(2) };
    let fault = [Seen::Hindered { over: false }, Seen::Hindered { over: true }];
    for (reason, pair) in [&[network][..], &fault].map(|it| (it, ["client-1", "aggregator-1"])) {
        let mut judge = running(&pair);
        restart(&mut judge, pair, None, Duration::ZERO);
        reason.iter().for_each(|seen| judge.see("aggregator-1", *seen).unwrap());
        assert!(holds_after(&mut judge, Duration::from_secs(11)), "{reason:?}");
    }
}

#[test]
fn a_withdrawn_address_must_be_learned_from_a_server_that_is_linked_with_both() {
    let mut judge = running(&["aggregator-1", "server-1", "server-2"]);
    link(&mut judge, "aggregator-1", "server-2");
    restart(&mut judge, ["aggregator-1", "server-1"], Some(Farewell::Departing), Duration::ZERO);
    assert!(holds_after(&mut judge, grace::LINK_OR_DELIVERY));
    link(&mut judge, "server-1", "server-2");
    assert!(holds_after(&mut judge, Duration::from_secs(5)));
    assert!(!holds_after(&mut judge, Duration::from_secs(1)));
}

#[test]
fn a_message_arrives_unchanged_unless_its_sender_loses_the_link() {
    for to in ["server-2", "client-reader"] {
        let holds = |received: &[&'static [u8]], input: Input| {
            let mut judge = running(&["server-1", to]);
            send(&mut judge, to);
            received.iter().for_each(|bytes| receive(&mut judge, to, bytes).unwrap());
            step(&mut judge, "server-1", input, &[]).unwrap();
            holds_after(&mut judge, grace::LINK_OR_DELIVERY)
        };
        assert!(holds(&[b"first", b"second"], Input::Tick) && holds(&[], Input::Unlinked { peer: peer(to) }));
        assert!(!holds(&[b"first", b"other"], Input::Tick) && !holds(&[], Input::Tick));
    }
}

/// What happens on the link from a sender to `aggregator-1`.
#[derive(Clone, Copy)]
enum Hop<'a> {
    Emits(&'a [u8]),
    Transmits(&'a [u8]),
    Arrives(&'a [u8]),
    Waits,
}

fn holds_with(sender: &str, hops: &[&[Hop<'_>]]) -> bool {
    let mut judge = running(&[sender, "aggregator-1"]);
    let to = peer("aggregator-1");
    step(&mut judge, sender, Input::Linked { peer: to, role: Role::Aggregator }, &[]).unwrap();

    for hop in hops.concat() {
        match hop {
            Hop::Emits(bytes) => step(&mut judge, sender, Input::Tick, &[("aggregator-1", bytes)]).unwrap(),
            Hop::Transmits(bytes) => judge.see(sender, Seen::Transmits { to, bytes }).unwrap(),
            Hop::Waits => judge.pass(CHECKED_EVERY),
            Hop::Arrives(bytes) => {
                let input = Input::Received { from: peer(sender), bytes: bytes.to_vec().into() };
                if step(&mut judge, "aggregator-1", input, &[]).is_err() {
                    return false;
                }
            }
        }
    }
    holds_after(&mut judge, grace::LINK_OR_DELIVERY)
}

/// A message that is transmitted at once.
fn sent(bytes: &[u8]) -> [Hop<'_>; 3] {
    [Hop::Emits(bytes), Hop::Transmits(bytes), Hop::Waits]
}

fn envelopes() -> [[u8; 3]; 3] {
    let kind = (0..=u8::MAX).find(|kind| zipnet_core::wire::is_envelope(&[0, *kind])).unwrap();
    [1, 2, 3].map(|number| [0, kind, number])
}

#[test]
fn only_a_client_may_withhold_an_envelope_and_only_behind_a_backlog() {
    let [first, second, _] = &envelopes();
    let withholds_behind = |sender, earlier: &[u8]| {
        holds_with(sender, &[&sent(earlier), &[Hop::Emits(second), Hop::Arrives(earlier)]])
    };
    assert!(withholds_behind("client-1", first));
    assert!(!withholds_behind("aggregator-2", first), "a relay holds nothing back");
    assert!(!withholds_behind("client-1", b"?"), "a small message is no backlog");
}

#[test]
fn a_transmitted_envelope_must_arrive_even_if_it_is_obsolete() {
    let [first, second, third] = &envelopes();
    let holds = |arrivals: &[&[u8; 3]]| {
        let arrivals = Vec::from_iter(arrivals.iter().map(|bytes| Hop::Arrives(*bytes)));
        holds_with("client-1", &[&sent(first), &sent(second), &sent(third), &arrivals])
    };
    assert!(holds(&[first, second, third]));
    assert!(!holds(&[first, third]));
    assert!(!holds(&[first, second]));
}

#[test]
fn a_held_envelope_arrives_in_the_order_of_transmission() {
    let [first, held, _] = &envelopes();
    let other = b"?";
    let holds = |transmitted: [&[u8]; 2], arrived: [&[u8]; 2]| {
        let emitted = [Hop::Emits(held), Hop::Emits(other), Hop::Arrives(first)];
        holds_with(
            "client-1",
            &[&sent(first), &emitted, &transmitted.map(Hop::Transmits), &arrived.map(Hop::Arrives)],
        )
    };
    assert!(holds([held, other], [held, other]));
    assert!(holds([other, held], [other, held]));
    assert!(!holds([held, other], [other, held]));
    assert!(!holds([other, held], [held, other]));
}

#[test]
fn a_released_envelope_may_hold_back_the_next_one() {
    let [first, second, third] = &envelopes();
    let held = [Hop::Emits(second), Hop::Arrives(first), Hop::Waits];
    let released = [Hop::Emits(third), Hop::Transmits(second), Hop::Arrives(second)];
    assert!(holds_with("client-1", &[&sent(first), &held, &released]));
}

#[test]
fn the_requests_of_a_client_and_of_its_reader_must_both_arrive_even_if_they_are_equal() {
    let holds = |received: &[&'static [u8]]| {
        let mut judge = running(&["client-1", "aggregator-1"]);
        let to = peer("aggregator-1");
        step(&mut judge, "client-1", Input::Linked { peer: to, role: Role::Aggregator }, &[]).unwrap();
        let (input, mut effects) = (&step::Input::Common(Input::Tick), Outbox::default());
        effects.push(Effect::Send { to, bytes: b"request"[..].into() });
        let of_reader = Step::Took { now: Time::default(), input, effects: &effects, wakes: Time::NEVER };
        judge.see("client-1", Seen::Step(Step::Shared(&of_reader))).unwrap();
        step(
            &mut judge,
            "client-1",
            Input::Tick,
            &[("aggregator-1", b"other"), ("aggregator-1", b"request")],
        )
        .unwrap();
        let arrives = |bytes: &&'static [u8]| {
            let input = Input::Received { from: peer("client-1"), bytes: (*bytes).into() };
            step(&mut judge, "aggregator-1", input, &[]).is_ok()
        };
        received.iter().all(arrives) && holds_after(&mut judge, grace::LINK_OR_DELIVERY)
    };
    assert!(holds(&[b"request", b"other", b"request"]));
    assert!(!holds(&[b"request", b"other"]) && !holds(&[b"other", b"request"]));
}

#[test]
fn only_tampering_explains_an_overtaken_message() {
    for (fault, holds) in [(Seen::Hindered { over: false }, false), (Seen::Tampers { over: false }, true)] {
        let mut judge = running(&["server-1", "server-2"]);
        send(&mut judge, "server-2");
        judge.see("server-2", fault).unwrap();
        assert_eq!(receive(&mut judge, "server-2", b"second").is_ok(), holds, "{fault:?}");
    }
}

#[test]
fn a_reader_may_discard_messages_only_until_it_has_the_newest_statements() {
    let holds = |is_updated: bool| {
        let mut judge = running(&["server-1", "client-reader"]);
        let (operators, newer) = (descriptor(statement(1, 1)), statement(2, 2));
        let pins = &BTreeSet::new();
        judge.see("client-reader", Seen::Described { operators: &operators, pins }).unwrap();
        judge.see("server-1", Seen::Declared(&newer)).unwrap();
        if is_updated {
            let (operator, sequence) = (newer.operator, newer.declares.sequence);
            let accepted = Fact::StatementAccepted { operator, sequence, servers: Vec::new() };
            judge.fact("client-reader", accepted).unwrap();
        }
        judge.pass(CHECKED_EVERY);
        send(&mut judge, "client-reader");
        receive(&mut judge, "client-reader", b"second").is_ok()
    };
    assert!(holds(false) && !holds(true));
}

static BACKLOG: [u8; 512 << 10] = [0; 512 << 10];

/// `server-1` is linked with `client-1`, which has a fault or not.
fn linked_with_a_client(has_fault: bool) -> Judge<Links> {
    let mut judge = running(&["server-1", "client-1"]);
    if has_fault {
        judge.see("client-1", Seen::Hindered { over: false }).unwrap();
    }
    judge.pass(CHECKED_EVERY);
    step(&mut judge, "server-1", Input::Linked { peer: peer("client-1"), role: Role::Client }, &[]).unwrap();
    judge
}

fn send_to_client(judge: &mut Judge<Links>, bytes: &[u8]) {
    step(judge, "server-1", Input::Tick, &[("client-1", bytes)]).unwrap();
}

/// Whether a message may be lost behind this backlog, which arrives afterwards.
fn may_lose(judge: &mut Judge<Links>, backlog: &'static [u8], is_refused: bool) -> bool {
    judge.pass(CHECKED_EVERY);
    send_to_client(judge, b"lost");
    if is_refused {
        judge.see("server-1", Seen::Overflowed(peer("client-1"))).unwrap();
    }
    judge.pass(CHECKED_EVERY);
    send_to_client(judge, b"last");
    receive(judge, "client-1", backlog).unwrap();
    receive(judge, "client-1", b"last").is_ok()
}

#[test]
fn only_a_queue_that_a_fault_has_filled_excuses_a_loss() {
    for (backlog, is_refused, has_fault, holds) in [
        (&BACKLOG[..], true, true, true),
        (&BACKLOG[..1_000], true, true, false),
        (&BACKLOG, false, true, false),
        (&BACKLOG, true, false, false),
    ] {
        let mut judge = linked_with_a_client(has_fault);
        send_to_client(&mut judge, backlog);
        let case = (backlog.len(), is_refused, has_fault);
        assert_eq!(may_lose(&mut judge, backlog, is_refused), holds, "{case:?}");
    }
}

#[test]
fn a_past_fault_excuses_a_loss_only_until_its_backlog_has_drained() {
    for has_drained in [false, true] {
        let mut judge = linked_with_a_client(true);
        send_to_client(&mut judge, &BACKLOG);
        judge.see("client-1", Seen::Hindered { over: true }).unwrap();
        judge.pass(grace::LINK_OR_DELIVERY / 3);
        if has_drained {
            receive(&mut judge, "client-1", &BACKLOG).unwrap();
            send_to_client(&mut judge, &BACKLOG);
        }
        assert_eq!(may_lose(&mut judge, &BACKLOG, true), !has_drained);
    }
}

#[test]
fn an_excused_message_does_not_hide_an_overdue_one() {
    let mut judge = linked_with_a_client(true);
    judge.see("client-1", Seen::Hindered { over: true }).unwrap();
    send_to_client(&mut judge, &BACKLOG);
    judge.pass(CHECKED_EVERY);
    send_to_client(&mut judge, b"lost");
    judge.see("server-1", Seen::Overflowed(peer("client-1"))).unwrap();
    assert!(!holds_after(&mut judge, grace::LINK_OR_DELIVERY));
}
