//! An aggregator, its relays and their clients: delegations, paths and sums.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use zipnet_core::aggregator::Aggregator;
use zipnet_core::checks::{Check, Checks, Strict};
use zipnet_core::client::{self, Client};
use zipnet_core::crypto::key::Signature;
use zipnet_core::layout::fold::xor_into;
use zipnet_core::machine::{Deadline, Done, Effect, Input, Job, Outbox};
use zipnet_core::relay::{self, Relay, UPLINK_PATIENCE};
use zipnet_core::signatures::countersign::{Countersignatures, Exchange, Kind, Topic};
use zipnet_core::signatures::delegation::{Delegation, ROUNDS_MAX};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{LiveHeader, Message};
use zipnet_core::wire::relay::{Assignment, RelayMessage, Sum};

use super::cast::{Cast, Machine, Plan, Play, RESEND, aggregator, refusals};
use crate::fixture::{LOG, Member, Without, done};

const RELAY: PeerId = PeerId([0xe1; 32]);
const OTHER_RELAY: PeerId = PeerId([0xe2; 32]);

/// A second aggregator that the relay lists. It has the keys of the fourth server, which is in no roster.
fn standby(cast: &Cast) -> PeerId {
    cast.server(3)
}

impl Machine for Relay<Strict> {
    type Input = Input;
    fn handle(&mut self, now: Time, input: Input, out: &mut Outbox) {
        Self::handle(self, now, input, out);
    }
    fn deadline(&self) -> Deadline {
        Self::deadline(self)
    }
    fn member(_: &mut Cast) -> &mut Member {
        unreachable!("a relay starts no job")
    }
}

fn exchanged(from: PeerId, exchange: Exchange) -> Input {
    Input::Exchanged { from, exchange: exchange.into() }
}

fn received(from: PeerId, message: &RelayMessage) -> Input {
    Input::Received { from, bytes: message.encode().to_vec().into() }
}

fn bytes_to(effects: &[Effect], peer: PeerId) -> impl Iterator<Item = &Arc<[u8]>> {
    effects.iter().filter_map(move |effect| match effect {
        Effect::Send { to, bytes } if *to == peer => Some(bytes),
        _ => None,
    })
}

fn relay_messages(effects: &[Effect], to: PeerId) -> Vec<RelayMessage> {
    bytes_to(effects, to).filter_map(|bytes| RelayMessage::decode(bytes)).map(Result::unwrap).collect()
}

fn messages(effects: &[Effect], to: PeerId) -> Vec<Message> {
    bytes_to(effects, to).filter_map(|bytes| wire::decode(bytes).ok()).collect()
}

fn assignment(effects: &[Effect], to: PeerId) -> Assignment {
    let found = relay_messages(effects, to).into_iter().find_map(|message| match message {
        RelayMessage::Assignment(assignment) => Some(*assignment),
        _ => None,
    });
    found.expect("an assignment was sent")
}

fn places(bitmap: &Bitmap) -> Vec<u32> {
    bitmap.iter_ones().collect()
}

fn joined(cast: &Cast, clients: &[usize]) -> RelayMessage {
    let joined = clients.iter().map(|client| cast.clients[*client].bundle.clone()).collect();
    RelayMessage::Clients { joined, left: vec![] }
}

/// The sum of these clients' envelopes. The cast's places are its indices.
fn sum(cast: &mut Cast, live: &LiveHeader, clients: &[u32]) -> RelayMessage {
    let mut body = vec![0; cast.params.vector_bytes()];
    clients.iter().for_each(|client| xor_into(&mut body, &cast.envelope(*client as usize, live).body));
    let participants = Bitmap::from_ones(3, clients.iter().copied()).unwrap();
    RelayMessage::Sum(Sum { header: live.header.digest(), participants, body, declined: vec![] })
}

/// The participants and the vector of the aggregate that is signed, if one is.
fn aggregate(effects: &[Effect]) -> Option<(Vec<u32>, Vec<u8>)> {
    effects.iter().find_map(|effect| match effect {
        Effect::Work(Job::SignAggregate { participants, body, .. }) => {
            Some((places(participants), body.clone()))
        }
        _ => None,
    })
}

fn xor_of_all(cast: &mut Cast, live: &LiveHeader) -> Option<(Vec<u32>, Vec<u8>)> {
    let RelayMessage::Sum(all) = sum(cast, live, &[0, 1, 2]) else { unreachable!() };
    Some((vec![0, 1, 2], all.body))
}

/// An aggregator with three registered clients and two relays. The first relay has clients 0 and 1; client 2 is linked
/// directly.
fn root<C: Checks>(checks: C) -> Play<Aggregator<C>> {
    let cast = Cast::new();
    let mut machine = Aggregator::new(cast.aggregator_config(), checks);
    machine.use_relays([RELAY, OTHER_RELAY].into(), false);
    let mut play = Play::new(cast, machine);
    play.tick();
    play.feed(play.cast.link("server-1"));
    play.hear(play.cast.server(0), &play.cast.registry_message(LOG, 1, &[0, 1, 2]));
    for relay in [RELAY, OTHER_RELAY] {
        play.feed(Input::Linked { peer: relay, role: Role::Aggregator });
        let effects = play.feed(exchanged(relay, Exchange::RelayOffered { gates_clients: false }));
        assert_eq!(relay_messages(&effects, relay), [RelayMessage::Accepted]);
    }
    play.feed(received(RELAY, &joined(&play.cast, &[0, 1])));
    play.feed(play.cast.link("client-3"));
    play
}

fn open<C: Checks>(play: &mut Play<Aggregator<C>>, plan: &Plan) -> (LiveHeader, Vec<Effect>) {
    let live = play.cast.live(plan);
    let effects = play.hear(play.cast.server(0), &Message::Live(live.clone()));
    (live, effects)
}

fn hand_in<M: Machine>(play: &mut Play<M>, client: usize, live: &LiveHeader) -> Vec<Effect> {
    let envelope = play.cast.envelope(client, live);
    play.hear(play.cast.client(client), &Message::Envelope(envelope))
}

#[test]
fn growing_sums_and_direct_envelopes_make_one_aggregate() {
    let mut play = root(Strict);
    let (live, effects) = open(&mut play, &Plan::round(1));
    assert_eq!(places(&assignment(&effects, RELAY).clients), [0, 1]);
    assert!(assignment(&effects, OTHER_RELAY).clients.is_empty());
    assert_eq!([0, 1, 2].map(|client| messages(&effects, play.cast.client(client)).len()), [0, 0, 1]);

    for (clients, refused) in
        [(&[1][..], None), (&[1], None), (&[0], Some(Refused::Duplicate)), (&[0, 1], None)]
    {
        let sum = sum(&mut play.cast, &live, clients);
        assert_eq!(refusals(&play.feed(received(RELAY, &sum))), Vec::from_iter(refused));
    }
    assert_eq!(aggregate(&hand_in(&mut play, 2, &live)), xor_of_all(&mut play.cast, &live));
}

#[test]
fn a_relayed_envelope_that_is_resent_after_the_fold_is_no_equivocation() {
    let mut play = root(Strict);
    let (live, _) = open(&mut play, &Plan::round(1));
    let both = sum(&mut play.cast, &live, &[0, 1]);
    play.feed(received(RELAY, &both));
    assert_eq!(aggregate(&hand_in(&mut play, 2, &live)), xor_of_all(&mut play.cast, &live));
    play.feed(play.cast.link("client-1"));
    assert_eq!(refusals(&hand_in(&mut play, 0, &live)), [Refused::NotAggregator]);
}

/// Clients 0 and 1 move while the round is open, and their envelopes arrive twice. Returns whether the aggregate is
/// correct.
fn folds_each_envelope_once(checks: impl Checks, is_direct: bool) -> bool {
    let mut play = root(checks);
    let (live, _) = open(&mut play, &Plan::round(1));
    let (both, first) = (sum(&mut play.cast, &live, &[0, 1]), sum(&mut play.cast, &live, &[0]));
    if is_direct {
        play.feed(play.cast.link("client-1"));
        hand_in(&mut play, 0, &live);
    } else {
        play.feed(received(OTHER_RELAY, &joined(&play.cast, &[0])));
        play.feed(received(OTHER_RELAY, &first));
    }
    play.feed(received(RELAY, &both));
    aggregate(&hand_in(&mut play, 2, &live)) == xor_of_all(&mut play.cast, &live)
}

#[test]
fn an_envelope_that_takes_two_paths_is_folded_once() {
    for is_direct in [true, false] {
        assert!(folds_each_envelope_once(Strict, is_direct));
        assert!(!folds_each_envelope_once(Without(Check::OnePath), is_direct));
    }
}

#[test]
fn a_sum_that_claims_another_client_is_refused() {
    let mut play = root(Strict);
    let (live, effects) = open(&mut play, &Plan { refused: vec![1], ..Plan::round(1) });
    assert_eq!(places(&assignment(&effects, RELAY).clients), [0]);
    for (relay, clients) in [(RELAY, [0, 2]), (RELAY, [0, 1]), (OTHER_RELAY, [0, 0])] {
        let sum = sum(&mut play.cast, &live, &clients);
        assert_eq!(refusals(&play.feed(received(relay, &sum))), [Refused::RefusedClient]);
    }
    assert_eq!(play.machine.round(), Some((Round(1), 0)));
}

#[test]
fn a_client_that_has_moved_takes_its_new_path_in_the_next_round() {
    let mut play = root(Strict);
    let (first, _) = open(&mut play, &Plan::round(1));
    let both = sum(&mut play.cast, &first, &[0, 1]);
    play.feed(received(RELAY, &both));
    hand_in(&mut play, 2, &first);
    play.feed(received(OTHER_RELAY, &joined(&play.cast, &[0])));
    let assigned =
        |effects: &[Effect]| [RELAY, OTHER_RELAY].map(|relay| places(&assignment(effects, relay).clients));
    let (_, effects) = open(&mut play, &Plan::round(2));
    assert_eq!(assigned(&effects), [vec![1], vec![0]]);
}

#[test]
fn only_listed_relays_with_the_same_attestation_policy_are_accepted() {
    let cast = Cast::new();
    let mut machine = Aggregator::new(cast.aggregator_config(), Strict);
    machine.use_relays([RELAY].into(), true);
    let mut play = Play::new(cast, machine);
    for (relay, gates_clients, is_accepted) in
        [(OTHER_RELAY, true, false), (RELAY, false, false), (RELAY, true, true)]
    {
        let effects = play.feed(exchanged(relay, Exchange::RelayOffered { gates_clients }));
        assert_eq!(
            (play.machine.is_relay(&relay), bytes_to(&effects, relay).count()),
            (is_accepted, is_accepted.into())
        );
    }
}

#[test]
fn the_allow_list_and_expiry_apply_to_relayed_clients() {
    let mut play = root(Strict);
    let expired = |effects: &[Effect]| {
        effects.iter().find_map(|effect| match effect {
            Effect::Work(Job::SignBatch { expire, .. }) => {
                Some(Vec::from_iter(expire.iter().map(|(peer, _)| *peer)))
            }
            _ => None,
        })
    };
    assert_eq!(expired(&play.wait(Duration::from_secs(120))), None);
    play.machine.allow_clients(Arc::new([play.cast.client(0), play.cast.client(2)].into()));
    let (effects, client) = (play.tick(), play.cast.client(1));
    assert_eq!(expired(&effects), Some(vec![client]));
    assert_eq!(
        relay_messages(&effects, RELAY),
        [RelayMessage::ClientRefused { client, reason: Refused::Barred, last: None }]
    );

    let mut play = root(Strict);
    play.feed(Input::Unlinked { peer: RELAY });
    assert_eq!(
        expired(&play.wait(Duration::from_secs(60))),
        Some(vec![play.cast.client(0), play.cast.client(1)])
    );
}

#[test]
fn a_delegation_is_renewed_when_it_ends_and_the_registry_is_sent_once() {
    let mut play = root(Strict);
    let sent = [1, ROUNDS_MAX, ROUNDS_MAX + 1].map(|round| {
        let Assignment { delegation, registry, .. } =
            assignment(&open(&mut play, &Plan::round(round)).1, RELAY);
        (delegation.first.0, delegation.last.0, registry.register.len())
    });
    assert_eq!(sent, [(1, 64, 3), (1, 64, 0), (65, 128, 0)]);
}

fn delegation(member: &mut Member, log: LogId, relay: PeerId, first: u64, last: u64) -> Delegation {
    done!(member, Job::Delegate { log, relay, first: Round(first), last: Round(last) }, Delegated)
}

/// Whether a client that is linked with a relay alone sends it an envelope for round 100.
fn uses_relay(checks: impl Checks, make: fn(&mut Cast) -> Option<Delegation>) -> bool {
    let cast = Cast::new();
    let machine = Client::new(cast.client_config(), checks);
    let mut play = Play::new(cast, machine);
    play.feed(client::Input::Relays([RELAY].into()));
    play.feed(Input::Linked { peer: RELAY, role: Role::Aggregator });
    if let Some(delegation) = make(&mut play.cast) {
        play.feed(received(RELAY, &RelayMessage::Delegation(delegation)));
    }
    let live = Box::new(play.cast.live(&Plan::round(100)));
    let place = play.cast.registry(1, &[0, 1, 2]).proof(&play.cast.client(0));
    let effects = play.hear(RELAY, &Message::LiveFor { live, place });
    messages(&effects, RELAY).iter().any(|message| matches!(message, Message::Envelope(_)))
}

#[test]
fn a_client_uses_a_relay_only_under_a_delegation_for_the_header() {
    assert!(uses_relay(Strict, |cast| Some(delegation(&mut cast.aggregator, LOG, RELAY, 100, 163))));
    assert!(uses_relay(Strict, |cast| Some(delegation(&mut cast.aggregator, LOG, RELAY, 37, 100))));
    let invalid: [fn(&mut Cast) -> Option<Delegation>; 8] = [
        |_| None,
        |cast| Some(delegation(&mut cast.servers[0], LOG, RELAY, 100, 163)),
        |cast| Some(delegation(&mut cast.aggregator, LogId([9; 32]), RELAY, 100, 163)),
        |cast| Some(delegation(&mut cast.aggregator, LOG, OTHER_RELAY, 100, 163)),
        |cast| Some(delegation(&mut cast.aggregator, LOG, RELAY, 36, 99)),
        |cast| Some(delegation(&mut cast.aggregator, LOG, RELAY, 101, 164)),
        |cast| Some(delegation(&mut cast.aggregator, LOG, RELAY, 100, 164)),
        |cast| Some(Delegation { last: Round(100), ..delegation(&mut cast.aggregator, LOG, RELAY, 90, 99) }),
    ];
    for (number, make) in invalid.into_iter().enumerate() {
        assert!(!uses_relay(Strict, make), "{number}");
        assert!(uses_relay(Without(Check::Delegated), make), "{number}");
    }
}

/// A relay with clients 0 and 1, and its first assignment, which it has not received yet. Client 2 is linked, and has
/// not asked for a relay.
fn relay() -> (Play<Relay<Strict>>, LiveHeader, Assignment) {
    let mut root = root(Strict);
    let (live, effects) = open(&mut root, &Plan::round(1));
    let (upstream, cast) = (aggregator(&root), root.cast);
    let (instance, params, aggregators) =
        (cast.instance, cast.params, BTreeSet::from([upstream, standby(&cast)]));
    let config =
        relay::Config { me: RELAY, instance, params, aggregators, gates_clients: false, resend: RESEND };
    let mut play = Play::new(cast, Relay::new(config, Strict));
    for (client, name) in ["client-1", "client-2", "client-3"].into_iter().enumerate() {
        play.feed(play.cast.link(name));
        play.hear(play.cast.client(client), &Message::Bundle(play.cast.clients[client].bundle.clone()));
    }
    for client in [0, 1] {
        play.feed(exchanged(play.cast.client(client), Exchange::RelayWanted));
    }
    play.feed(play.cast.link("aggregator"));
    let reported = play.feed(received(upstream, &RelayMessage::Accepted));
    assert_eq!(relay_messages(&reported, upstream), [joined(&play.cast, &[0, 1])]);
    (play, live, assignment(&effects, RELAY))
}

fn assign(play: &mut Play<Relay<Strict>>, assignment: &Assignment) -> Vec<Effect> {
    play.feed(received(aggregator(play), &RelayMessage::Assignment(Box::new(assignment.clone()))))
}

#[test]
fn a_relay_sends_a_complete_sum_at_once_and_nothing_new_to_other_clients() {
    let (mut play, live, assignment) = relay();
    let effects = assign(&mut play, &assignment);
    assert_eq!(
        relay_messages(&effects, play.cast.client(0)),
        [RelayMessage::Delegation(assignment.delegation)]
    );
    assert!(matches!(
        &messages(&effects, play.cast.client(0))[..],
        [Message::LiveFor { place: Some(_), .. }]
    ));
    assert_eq!(bytes_to(&effects, play.cast.client(2)).count(), 0);

    assert_eq!(refusals(&hand_in(&mut play, 2, &live)), [Refused::RefusedClient]);
    assert!(hand_in(&mut play, 0, &live).is_empty());
    assert!(hand_in(&mut play, 0, &live).is_empty(), "a resent envelope is not folded again");
    let effects = hand_in(&mut play, 1, &live);
    assert_eq!(relay_messages(&effects, aggregator(&play)), [sum(&mut play.cast, &live, &[0, 1])]);
}

#[test]
fn a_relay_sends_what_it_has_before_the_fold_deadline_and_late_envelopes_after_it() {
    let (mut play, live, assignment) = relay();
    let upstream = aggregator(&play);
    assign(&mut play, &assignment);
    hand_in(&mut play, 1, &live);
    assert!(play.wait(Duration::from_millis(1_499)).is_empty());
    let effects = play.wait(Duration::from_millis(1));
    assert_eq!(relay_messages(&effects, upstream), [sum(&mut play.cast, &live, &[1])]);
    assert!(play.wait(Duration::from_secs(5)).is_empty());
    let effects = hand_in(&mut play, 0, &live);
    assert_eq!(relay_messages(&effects, upstream), [sum(&mut play.cast, &live, &[0, 1])]);
}

#[test]
fn a_relay_corrects_an_assignment_that_differs_from_its_clients() {
    let (mut play, _, assignment) = relay();
    let effects =
        assign(&mut play, &Assignment { clients: Bitmap::from_ones(3, [1, 2]).unwrap(), ..assignment });
    let left = RelayMessage::Clients { joined: vec![], left: vec![play.cast.client(2)] };
    assert_eq!(relay_messages(&effects, aggregator(&play)), [left, joined(&play.cast, &[0])]);
    assert_eq!(messages(&effects, play.cast.client(0)), []);
}

#[test]
fn a_relay_that_has_missed_a_registry_asks_for_it() {
    let (mut play, _, mut assignment) = relay();
    assignment.registry.register.pop();
    let effects = assign(&mut play, &assignment);
    assert_eq!(refusals(&effects), [Refused::WrongRegistry]);
    assert_eq!(messages(&effects, aggregator(&play)), [Message::RegistryWanted]);
}

#[test]
fn a_relay_gives_up_its_clients_some_time_after_its_aggregator_is_gone() {
    let (mut play, _, assignment) = relay();
    assign(&mut play, &assignment);
    play.wait(Duration::from_secs(100));
    play.feed(Input::Unlinked { peer: aggregator(&play) });
    let serves = |resends| play.machine.serves(play.now.after(RESEND * resends));
    assert_eq!([serves(UPLINK_PATIENCE - 1), serves(UPLINK_PATIENCE)], [true, false]);
}

#[test]
fn a_relay_passes_on_the_refusals_of_a_standby_only_without_its_aggregator() {
    let (mut play, _, assignment) = relay();
    assign(&mut play, &assignment);
    let (upstream, standby, client) = (aggregator(&play), standby(&play.cast), play.cast.client(0));
    play.feed(Input::Linked { peer: standby, role: Role::Aggregator });
    let refusal = RelayMessage::ClientRefused { client, reason: Refused::Barred, last: None };
    let passed_on = |play: &mut Play<_>, from| messages(&play.feed(received(from, &refusal)), client).len();
    assert_eq!([passed_on(&mut play, upstream), passed_on(&mut play, standby)], [1, 0]);
    play.feed(Input::Unlinked { peer: upstream });
    assert_eq!(passed_on(&mut play, standby), 1);
}

#[test]
fn a_round_far_ahead_binds_a_relay_only_while_its_sender_is_linked() {
    let (mut play, _, genuine) = relay();
    let standby = standby(&play.cast);
    let mut header = play.cast.live(&Plan { roster: vec![3], ..Plan::round(1_000) }).header;
    header.aggregator = standby;
    let live = play.cast.sign_header(header, &[3], &[]);
    let delegation = delegation(&mut play.cast.servers[3], LOG, RELAY, 1_000, 1_000);
    let ahead = RelayMessage::Assignment(Box::new(Assignment { live, delegation, ..genuine.clone() }));
    play.feed(Input::Linked { peer: standby, role: Role::Aggregator });
    assert_eq!(refusals(&play.feed(received(standby, &ahead))), []);
    assert_eq!(refusals(&assign(&mut play, &genuine)), [Refused::WrongRound]);
    play.feed(Input::Unlinked { peer: standby });
    assert_eq!(refusals(&assign(&mut play, &genuine)), []);
}

#[test]
fn a_relayed_client_that_announces_a_newer_bundle_takes_part_under_the_listed_one() {
    let (mut play, live, assignment) = relay();
    let (client, envelope) = (play.cast.client(0), play.cast.envelope(0, &live));
    let (all, listed) =
        (sum(&mut play.cast, &live, &[0, 1]), play.cast.registry(1, &[0, 1, 2]).proof(&client));
    let next = play.cast.clients[0].make_bundle(2, true);
    play.hear(client, &Message::Bundle(next.clone()));
    let header = Message::LiveFor { live: Box::new(live.clone()), place: listed };
    assert_eq!(messages(&assign(&mut play, &assignment), client), [header]);
    assert!(hand_in(&mut play, 1, &live).is_empty(), "the relay waits for it");
    let effects = play.hear(client, &Message::Envelope(envelope));
    assert_eq!(relay_messages(&effects, aggregator(&play)), [all]);

    let mut play = root(Strict);
    play.feed(received(RELAY, &RelayMessage::Clients { joined: vec![next], left: vec![] }));
    assert_eq!(places(&self::assignment(&open(&mut play, &Plan::round(1)).1, RELAY).clients), [0, 1]);
}

#[test]
fn a_relay_passes_on_records_disclaimers_and_countersignatures_once() {
    let (mut play, live, assignment) = relay();
    let (upstream, client) = (aggregator(&play), play.cast.client(0));
    assign(&mut play, &assignment);
    let record = play.cast.record(&Plan::round(1), &live, &[]);
    let disclaimers = play.cast.disclaim(&live.header, &[0, 1, 2]);
    for message in [play.cast.record_message(&record, &[0, 1, 2]), Message::Disclaimed { disclaimers }] {
        assert_eq!(messages(&play.hear(upstream, &message), client), std::slice::from_ref(&message));
        assert!(play.hear(upstream, &message).is_empty());
    }
    assert_eq!(messages(&play.hear(client, &Message::RecordsWanted { from: Round(1) }), client).len(), 2);

    let topic = Topic { log: LOG, round: Round(1), kind: Kind::Record };
    let set =
        Exchange::Signatures(Countersignatures { topic, signatures: vec![(upstream, Signature([1; 64]))] });
    let receivers = [
        (client, Exchange::Wanted(topic)),
        (client, Exchange::Wanted(topic)),
        (upstream, set.clone()),
        (upstream, set),
    ]
    .map(|(from, exchange)| match &play.feed(exchanged(from, exchange))[..] {
        [Effect::Exchange { to, .. }] => Some(*to),
        _ => None,
    });
    assert_eq!(receivers, [Some(upstream), None, Some(client), None]);
}

#[test]
fn relay_messages_have_one_encoding_and_altered_ones_panic_no_machine() {
    let (mut relay, live, assignment) = relay();
    let mut root = root(Strict);
    open(&mut root, &Plan::round(1));
    let (client, last) = (relay.cast.client(0), Some(Box::new(relay.cast.clients[0].bundle.clone())));
    let all = [
        RelayMessage::Accepted,
        joined(&relay.cast, &[0]),
        RelayMessage::ClientRefused { client, reason: Refused::StaleEpoch, last },
        RelayMessage::Assignment(Box::new(assignment.clone())),
        sum(&mut relay.cast, &live, &[0]),
        RelayMessage::Delegation(assignment.delegation),
    ];
    for (kind, message) in (64..).zip(all) {
        let bytes = message.encode().to_vec();
        assert_eq!((&bytes[..2], RelayMessage::decode(&bytes)), (&[1, kind][..], Some(Ok(message))));
        assert!(matches!(RelayMessage::decode(&[&bytes[..], &[0]].concat()), Some(Err(_))));
        assert!((2..bytes.len()).all(|len| matches!(RelayMessage::decode(&bytes[..len]), Some(Err(_)))));
        for position in 0..bytes.len() {
            let mut bytes = bytes.clone();
            bytes[position] ^= 3;
            root.feed(Input::Received { from: RELAY, bytes: bytes.clone().into() });
            relay.feed(Input::Received { from: aggregator(&relay), bytes: bytes.into() });
        }
    }
}
