//! Tests of the `links` property.

use zipnet_core::machine::{Effect, Input, Outbox};
use zipnet_core::step::{self, Step};
use zipnet_core::types::id::Role;
use zipnet_facts::{Fact, Farewell, Refusal};

use super::*;
use crate::cluster::grace;
use crate::observation::{Fault, Internal, Setting, Start};
use crate::sample::{Judge, peer, started, subject};

const PACES: Seen<'_> = Seen::Setting(Setting::RoundTiming {
    period: grace::LINK_OR_DELIVERY,
    deadline: grace::LINK_OR_DELIVERY,
});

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
    assert!(
        holds("server-2", Seen::Fault(Fault::Changed { over: false })) && holds("server-2", Seen::Killed)
    );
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
    let network = Seen::Setting(Setting::Network {
        latency: Duration::from_secs(1),
        delay_max: Duration::from_secs(2),
    });
    let fault = [Seen::Fault(Fault::Changed { over: false }), Seen::Fault(Fault::Changed { over: true })];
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

/// Whether the property holds if a node's state machine emits some messages, and the node transmits others.
fn holds_with(sender: &str, emitted: &[&[u8]], transmitted: &[&[u8]]) -> bool {
    let mut judge = running(&[sender, "aggregator-1"]);
    let to = peer("aggregator-1");
    let sent = Vec::from_iter(emitted.iter().map(|bytes| ("aggregator-1", *bytes)));
    step(&mut judge, sender, Input::Linked { peer: to, role: Role::Aggregator }, &sent).unwrap();

    transmitted
        .iter()
        .all(|bytes| judge.see(sender, Seen::Internal(Internal::Transmits { to, bytes })).is_ok())
        && holds_after(&mut judge, grace::LINK_OR_DELIVERY)
}

#[test]
fn a_node_passes_on_what_its_machine_emits_in_that_order() {
    let holds = |transmitted| holds_with("server-1", &[b"first", b"second"], transmitted);
    assert!(holds(&[b"first", b"second"]));
    assert!(holds(&[b"other", b"first", b"second", b"first"]), "it may add messages of its own");
    assert!(!holds(&[b"second", b"first"]));
    assert!(!holds(&[b"first", b"changed"]));
    assert!(!holds(&[b"first"]));
}

#[test]
fn only_a_client_may_hold_an_envelope_back() {
    let kind = (0..=u8::MAX).find(|kind| zipnet_core::wire::is_envelope(&[0, *kind])).unwrap();
    assert!(holds_with("client-1", &[&[0, kind]], &[]));
    assert!(!holds_with("server-1", &[&[0, kind]], &[]));
}

#[test]
fn a_lost_link_ends_the_duty() {
    let mut judge = running(&["server-1", "server-2"]);
    let linked = Input::Linked { peer: peer("server-2"), role: Role::Server };
    step(&mut judge, "server-1", linked, &[("server-2", b"first")]).unwrap();
    step(&mut judge, "server-1", Input::Unlinked { peer: peer("server-2") }, &[]).unwrap();
    assert!(holds_after(&mut judge, grace::LINK_OR_DELIVERY));
}
