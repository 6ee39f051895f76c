//! The aggregator against scripted servers and clients: folding, registration, and which servers it trusts.

use std::time::Duration;

use zipnet_core::aggregator::{Aggregator, Config, STAND_BY, TrustedServers};
use zipnet_core::checks::{Check, Checks, Strict};
use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::machine::{Done, Effect, Input, Job, Report};
use zipnet_core::signatures::signed::Signed as _;
use zipnet_core::types::id::{Counter, Digest, Epoch, LogId, PeerId, RegistryVersion, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::message::{
    Aggregate, AnnouncedState, Announcement, Bundle, ClientBatch, Command, Disclaimer, Envelope, LiveHeader,
    Message, Record, Turnout,
};

use super::cast::{Cast, Machine, Plan, Play, RESEND, receivers, sent};
use crate::fixture::{LOG, Without, changed};

mod allow_list;
mod attendance;
mod overload;

fn refusals(effects: &[Effect]) -> Vec<(&'static str, Refused)> {
    let refusal = |effect: &Effect| match effect {
        Effect::Report(Report::Refused { kind, reason, .. }) => Some((*kind, *reason)),
        _ => None,
    };
    effects.iter().filter_map(refusal).collect()
}

fn registry(cast: &Cast, version: u64, clients: &[usize]) -> Message {
    cast.registry_message(LOG, version, clients)
}

/// An aggregator with a changed configuration, linked with the first `servers` servers.
fn with_servers<C: Checks>(
    checks: C,
    servers: usize,
    change: impl FnOnce(&Cast, &mut Config),
) -> Play<Aggregator<C>> {
    let cast = Cast::new();
    let mut config = cast.aggregator_config();
    change(&cast, &mut config);
    let mut play = Play::new(cast, Aggregator::new(config, checks));
    for index in 0..servers {
        link_server(&mut play, index);
    }
    play
}

/// Links a client, which sends its bundle.
fn introduce<C: Checks>(play: &mut Play<Aggregator<C>>, client: usize) -> Vec<Effect> {
    let bundle = play.cast.clients[client].bundle.clone();
    play.feed(Input::Linked { peer: bundle.peer, role: Role::Client });
    play.hear(bundle.peer, &Message::Bundle(bundle))
}

/// An aggregator with three linked servers, and three linked clients in version 1 of the registry.
fn registered<C: Checks>(checks: C) -> Play<Aggregator<C>> {
    let mut play = with_servers(checks, 3, |_, _| ());
    play.hear(play.cast.server(0), &registry(&play.cast, 1, &[0, 1, 2]));
    for client in 0..3 {
        introduce(&mut play, client);
    }
    play
}

/// These clients send cover traffic, in this order.
fn submit<C: Checks>(play: &mut Play<Aggregator<C>>, clients: &[usize], live: &LiveHeader) -> Vec<Effect> {
    let cover = |client: &usize| {
        let envelope = play.cast.envelope(*client, live);
        send(play, *client, &envelope)
    };
    clients.iter().flat_map(cover).collect()
}

/// Delivers a message from the first server.
fn from_server<C: Checks>(play: &mut Play<Aggregator<C>>, message: &Message) -> Vec<Effect> {
    play.hear(play.cast.server(0), message)
}

fn live<C: Checks>(play: &mut Play<Aggregator<C>>, plan: &Plan) -> LiveHeader {
    let live = play.cast.live(plan);
    assert_eq!(refusals(&from_server(play, &Message::Live(live.clone()))), []);
    live
}

/// Like [`registered`], with round 1 live.
fn in_first_round<C: Checks>(checks: C) -> (Play<Aggregator<C>>, LiveHeader) {
    let mut play = registered(checks);
    let live = live(&mut play, &Plan::round(1));
    (play, live)
}

/// Delivers the live header of `plan` from a peer, and returns the refusals.
fn offer<C: Checks>(
    play: &mut Play<Aggregator<C>>,
    from: PeerId,
    plan: &Plan,
) -> Vec<(&'static str, Refused)> {
    let live = play.cast.live(plan);
    refusals(&play.hear(from, &Message::Live(live)))
}

/// A round far in the future, with this roster.
fn far_round(roster: &[usize]) -> Plan {
    Plan { roster: roster.to_vec(), ..Plan::round(1_000_000_000) }
}

/// Links the server with this index.
fn link_server<C: Checks>(play: &mut Play<Aggregator<C>>, index: usize) -> PeerId {
    let peer = play.cast.server(index);
    play.feed(Input::Linked { peer, role: Role::Server });
    peer
}

/// Delivers an envelope from a client.
fn send<C: Checks>(play: &mut Play<Aggregator<C>>, client: usize, envelope: &Envelope) -> Vec<Effect> {
    let from = play.cast.client(client);
    play.hear(from, &Message::Envelope(envelope.clone()))
}

fn aggregates(effects: &[Effect]) -> Vec<Aggregate> {
    let aggregate = |(_, message)| match message {
        Message::Aggregate(aggregate) => Some(aggregate),
        _ => None,
    };
    sent(effects).into_iter().filter_map(aggregate).collect()
}

fn batches(effects: &[Effect]) -> Vec<ClientBatch> {
    let batch = |(_, message)| match message {
        Message::Propose(Command::ChangeClients(batch)) => Some(batch),
        _ => None,
    };
    sent(effects).into_iter().filter_map(batch).collect()
}

#[test]
fn envelope_that_does_not_fit_is_refused_with_its_reason() {
    type Change = fn(&mut Envelope);
    let table: [(&str, Change, Refused); 6] = [
        ("another log", |e| e.log = LogId([9; 32]), Refused::WrongLog),
        ("another round", |e| e.round = Round(2), Refused::WrongRound),
        ("another header", |e| e.header = Digest([9; 32]), Refused::WrongHeader),
        ("another epoch", |e| e.epoch = Epoch(9), Refused::StaleEpoch),
        ("a byte too few", |e| e.body.truncate(191), Refused::WrongLength),
        ("a byte too many", |e| e.body.push(0), Refused::WrongLength),
    ];
    let (mut play, live) = in_first_round(Strict);
    for (what, change, reason) in table {
        let mut envelope = play.cast.envelope(0, &live);
        change(&mut envelope);
        assert_eq!(refusals(&send(&mut play, 0, &envelope)), [("envelope", reason)], "{what}");
    }
    assert_eq!(play.machine.round(), Some((Round(1), 0)), "nothing was folded");
}

#[test]
fn refused_client_and_stranger_are_not_folded() {
    let mut play = registered(Strict);
    let live = live(&mut play, &Plan { clients: vec![0, 1], version: 1, ..Plan::round(1) });
    // The aggregator does not know the pinned registry, so it accepts no envelope.
    assert_eq!(refusals(&submit(&mut play, &[2], &live)), [("envelope", Refused::WrongRegistry)]);

    let mut play = registered(Strict);
    let live = self::live(&mut play, &Plan { refused: vec![1], ..Plan::round(1) });
    assert_eq!(refusals(&submit(&mut play, &[1], &live)), [("envelope", Refused::RefusedClient)]);
    // The other two clients complete the round.
    assert_eq!(aggregates(&submit(&mut play, &[0], &live)).len(), 0);
    let aggregate = aggregates(&submit(&mut play, &[2], &live)).remove(0);
    assert_eq!(aggregate.participants.iter_ones().collect::<Vec<_>>(), [0, 2]);
}

#[test]
fn envelopes_in_any_order_and_number_give_one_aggregate() {
    let orders: [&[usize]; 4] = [&[0, 1, 2], &[2, 0, 1], &[1, 1, 0, 0, 2], &[2, 2, 2, 1, 0, 1]];
    let mut results = Vec::new();
    for order in orders {
        let (mut play, live) = in_first_round(Strict);
        let mut effects = Vec::new();
        for client in order {
            let envelope = play.cast.envelope(*client, &live);
            effects.extend(send(&mut play, *client, &envelope));
            effects.extend(send(&mut play, *client, &envelope));
        }
        assert_eq!(refusals(&effects), []);
        let aggregates = aggregates(&effects);
        assert!(aggregates.windows(2).all(|pair| pair[0] == pair[1]), "one aggregate per header");
        results.push(aggregates[0].clone());
    }
    assert!(results.windows(2).all(|pair| pair[0] == pair[1]), "the order does not matter");
}

#[test]
fn a_second_envelope_is_the_same_or_it_is_refused_and_the_first_stays() {
    type Change = fn(&mut Envelope);
    let other: [Change; 3] =
        [|it| it.body[0] ^= 1, |it| *it.body.last_mut().unwrap() ^= 0x80, |it| it.signature.0[0] ^= 1];
    let mut first = None;
    for (place, change) in other.into_iter().enumerate() {
        for repeats in 0..3 {
            let (mut play, live) = in_first_round(Strict);
            let envelope = play.cast.envelope(0, &live);
            for _ in 0..=repeats {
                assert_eq!(refusals(&send(&mut play, 0, &envelope)), []);
            }
            let second = changed(&envelope, change);
            for _ in 0..2 {
                let refused = refusals(&send(&mut play, 0, &second));
                assert_eq!(refused, [("envelope", Refused::Equivocation)], "{place} {repeats}");
            }
            let aggregate = aggregates(&submit(&mut play, &[1, 2], &live));
            assert_eq!(*first.get_or_insert_with(|| aggregate[0].clone()), aggregate[0]);
        }
    }
}

#[test]
fn aggregate_opens_to_a_broadcast_of_nothing_but_messages() {
    let mut play = registered(Strict);
    let plan = Plan::round(1);
    let live = live(&mut play, &plan);
    submit(&mut play, &[0, 1], &live);
    let aggregate = aggregates(&submit(&mut play, &[2], &live)).pop();
    let mut envelopes = vec![(0, aggregate.expect("everybody is in").body)];
    let zero = vec![0; play.cast.params.vector_bytes()];
    envelopes.extend([(1, zero.clone()), (2, zero.clone())]);
    let record = play.cast.record(&plan, &live, &envelopes);
    assert_eq!(record.broadcast, zero, "three clients sent cover");
}

#[test]
fn without_its_rule_an_envelope_is_folded_twice() {
    let (mut play, live) = in_first_round(Without(Check::FoldOnce));
    let bodies = aggregates(&submit(&mut play, &[0, 0, 1, 2], &live));
    let (mut strict, live) = in_first_round(Strict);
    let right = aggregates(&submit(&mut strict, &[0, 1, 2], &live));
    assert_ne!(bodies[0].body, right[0].body);
}

#[test]
fn without_the_floor_a_single_envelope_is_forwarded() {
    fn forwarded(checks: impl Checks) -> usize {
        let (mut play, live) = in_first_round(checks);
        submit(&mut play, &[0], &live);
        aggregates(&play.wait(Duration::from_secs(9))).len()
    }
    assert_eq!(forwarded(Strict), 0);
    assert_eq!(forwarded(Without(Check::ParticipantFloor)), 3);
}

#[test]
fn header_that_not_every_server_signed_is_refused() {
    type Change = fn(&mut LiveHeader);
    let table: [(&str, Change, Refused); 5] = [
        ("one signature missing", |l| drop(l.signatures.pop()), Refused::NotLive),
        ("one altered", |l| l.signatures[1].signature.0[0] ^= 1, Refused::BadSignature),
        ("another header", |l| l.header.nonce[0] ^= 1, Refused::WrongHeader),
        (
            "no roster",
            |l| {
                l.header.servers.clear();
                l.signatures.clear();
            },
            Refused::UnsortedRoster,
        ),
        ("swapped", |l| l.signatures.swap(0, 1), Refused::NotInRoster),
    ];
    let mut play = registered(Strict);
    let good = play.cast.live(&Plan::round(1));
    for (what, change, reason) in table {
        let bad = changed(&good, change);
        assert_eq!(refusals(&from_server(&mut play, &Message::Live(bad))), [("live", reason)], "{what}");
    }
    assert_eq!(play.machine.round(), None);
}

#[test]
fn only_servers_speak_for_the_committee_and_only_clients_send_envelopes() {
    let mut play = registered(Strict);
    let plan = Plan::round(1);
    let live = play.cast.live(&plan);
    let (server, client) = (play.cast.server(0), play.cast.client(0));
    let refused = [("message", Refused::WrongRole)];
    assert_eq!(refusals(&play.hear(client, &Message::Live(live.clone()))), refused);
    let message = registry(&play.cast, 9, &[0]);
    assert_eq!(refusals(&play.hear(client, &message)), refused);
    let envelope = play.cast.envelope(0, &live);
    assert_eq!(refusals(&play.hear(server, &Message::Envelope(envelope))), refused);
}

#[test]
fn client_bundle_that_does_not_fit_is_refused_with_its_reason() {
    type Change = fn(&mut Bundle);
    let table: [(&str, Change, Refused); 5] = [
        ("another role", |b| b.role = Role::Server, Refused::WrongRole),
        ("another instance", |b| b.instance.0[0] ^= 1, Refused::WrongInstance),
        ("a weak key", |b| b.round_key.0 = [0; 32], Refused::WeakKey),
        ("an altered signature", |b| b.signature.0[0] ^= 1, Refused::StaleEpoch),
        ("an altered epoch", |b| b.epoch = Epoch(2), Refused::BadSignature),
    ];
    for (what, change, reason) in table {
        let mut play = registered(Strict);
        let client = play.cast.client(0);
        let bundle = changed(&play.cast.clients[0].bundle, change);
        assert_eq!(refusals(&play.hear(client, &Message::Bundle(bundle))), [("bundle", reason)], "{what}");
    }
    let mut play = registered(Strict);
    let (client, bundle) = (play.cast.client(0), play.cast.clients[1].bundle.clone());
    let effects = play.hear(client, &Message::Bundle(bundle));
    assert_eq!(refusals(&effects), [("bundle", Refused::WrongRole)], "somebody else's");
}

#[test]
fn batch_that_is_never_applied_is_made_smaller_and_does_not_hold_up_others() {
    let mut play = with_servers(Strict, 1, |_, _| ());
    let message = registry(&play.cast, 0, &[]);
    from_server(&mut play, &message);
    for index in 0..3 {
        introduce(&mut play, index);
    }
    // The committee refuses every batch with the first client in it, for a reason that the aggregator does not know.
    let poison = play.cast.client(0);
    let (mut version, mut applied) = (0, Vec::new());
    for _ in 0..120 {
        for batch in batches(&play.wait(RESEND)) {
            let peers: Vec<_> = batch.register.iter().map(|bundle| bundle.peer).collect();
            if batch.counter.0 == version + 1 && !peers.contains(&poison) {
                version += 1;
                applied.extend(peers);
                from_server(
                    &mut play,
                    &Message::RegistryChanged { version: RegistryVersion(version), batch },
                );
            }
        }
    }
    applied.sort();
    assert_eq!(applied, [play.cast.client(1), play.cast.client(2)]);
}

#[test]
fn client_that_most_servers_bar_is_set_aside_and_told_and_the_others_are_registered() {
    let mut play = with_servers(Strict, 0, |_, _| ());
    let servers = peers(&play.cast, &[0, 1, 2]);
    let message = registry(&play.cast, 0, &[]);
    for server in &servers {
        play.feed(Input::Linked { peer: *server, role: Role::Server });
        play.hear(*server, &message);
    }
    for index in 0..2 {
        introduce(&mut play, index);
    }
    let barred = play.cast.clients[0].bundle.clone();
    let says = Message::BundleRefused { reason: Refused::Barred, last: Some(barred.clone()) };
    // The first client has a batch of its own, and the second waits for its end.
    let is_batch = |message: &Message| matches!(message, Message::Propose(Command::ChangeClients(_)));
    let asked = receivers(&play.hear(servers[0], &says), is_batch);
    assert_eq!(asked, [servers[1]], "one server does not decide, and another is asked at once");
    assert!(play.hear(servers[0], &says).is_empty(), "nor by saying it twice");
    let effects = play.hear(servers[1], &says);
    let told = Message::BundleRefused { reason: Refused::Barred, last: None };
    assert!(sent(&effects).contains(&(barred.peer, told)), "{effects:?}");
    let [batch] = &batches(&effects)[..] else { panic!("{effects:?}") };
    assert_eq!(batch.register, [play.cast.clients[1].bundle.clone()]);
    assert!(play.hear(servers[2], &says).is_empty(), "a late word changes nothing");
}

#[test]
fn registry_of_another_log_waits_until_most_servers_speak_of_it() {
    let mut play = registered(Strict);
    let other = LogId([0x99; 32]);
    let message = play.cast.registry_message(other, 5, &[0]);
    let (second, third) = (play.cast.server(1), play.cast.server(2));
    assert_eq!(refusals(&play.hear(second, &message)), [("registry", Refused::WrongLog)]);
    assert_eq!(play.machine.log(), Some(LOG));
    play.hear(third, &message);
    assert_eq!(play.machine.log(), Some(other));
    assert_eq!(play.machine.registry().map(|registry| registry.len()), Some(1));
}

#[test]
fn record_that_does_not_fit_its_header_is_refused() {
    let mut play = registered(Strict);
    let plan = Plan::round(1);
    let live = live(&mut play, &plan);
    let good = play.cast.record(&plan, &live, &[]);
    type Change = fn(&mut Record);
    let table: [(&str, Change, &[usize], Refused); 5] = [
        ("another log", |r| r.log = LogId([9; 32]), &[0, 1, 2], Refused::WrongLog),
        ("another header", |r| r.header = Digest([9; 32]), &[0, 1, 2], Refused::WrongHeader),
        ("another roster", |r| r.servers.truncate(2), &[0, 1], Refused::WrongRoster),
        ("another past", |r| r.previous = Digest([9; 32]), &[0, 1, 2], Refused::WrongPrevious),
        ("a minority", |_| (), &[0], Refused::BadSignature),
    ];
    for (what, change, signers, reason) in table {
        let message = play.cast.record_message(&changed(&good, change), signers);
        let effects = from_server(&mut play, &message);
        assert_eq!(refusals(&effects), [("record", reason)], "{what}");
    }
    let message = play.cast.record_message(&good, &[0, 1, 2]);
    let effects = from_server(&mut play, &message);
    assert_eq!(sent(&effects).len(), 3, "each client gets it");
}

#[test]
fn stopped_aggregator_does_nothing_more() {
    let mut play = registered(Strict);
    play.feed(Input::Stop);
    let live = play.cast.live(&Plan::round(1));
    assert!(from_server(&mut play, &Message::Live(live)).is_empty());
    assert_eq!(play.machine.deadline().at, zipnet_core::types::time::Time::NEVER);
}

#[test]
fn late_results_of_jobs_change_nothing() {
    let (mut play, live) = in_first_round(Strict);
    let job = Job::SignAggregate {
        log: LOG,
        round: Round(1),
        header: live.header.digest(),
        participants: zipnet_core::types::bitmap::Bitmap::new(3),
        body: vec![0; 192],
    };
    let done = play.cast.aggregator.keyring.perform(&job, || [0x5a; 32]);
    assert!(play.feed(Input::Done(done)).is_empty(), "nothing was asked for");
    let header = live.header.digest();
    assert!(play.feed(Input::Done(Done::Withheld { round: Round(1), header })).is_empty());
    assert!(Machine::deadline(&play.machine).at > play.now);
}

#[test]
fn client_that_is_linked_anew_is_registered_once_and_shown_the_round_again() {
    let mut play = registered(Strict);
    let (server, client) = (play.cast.server(0), play.cast.client(0));
    // A batch is in flight, so later changes wait.
    for epoch in [2, 3] {
        let index = usize::from(epoch == 3);
        play.cast.clients[index].bundle = play.cast.clients[index].make_bundle(epoch, true);
    }
    let second = play.cast.client(1);
    let renewed = play.cast.clients[1].bundle.clone();
    let first = batches(&play.hear(second, &Message::Bundle(renewed))).remove(0);
    for _ in 0..3 {
        play.feed(Input::Unlinked { peer: client });
        introduce(&mut play, 0);
    }
    let effects = play.hear(server, &Message::RegistryChanged { version: RegistryVersion(2), batch: first });
    let batch = batches(&effects).remove(0);
    assert_eq!(batch.register.len(), 1);
    play.hear(server, &Message::RegistryChanged { version: RegistryVersion(3), batch });

    live(&mut play, &Plan { version: 3, ..Plan::round(1) });
    let effects = introduce(&mut play, 0);
    assert!(matches!(&sent(&effects)[..], [(to, Message::LiveFor { .. })] if *to == client));
}

fn turnouts(effects: &[Effect]) -> Vec<(PeerId, Turnout)> {
    let turnout = |(to, message)| match message {
        Message::Turnout(turnout) => Some((to, turnout)),
        _ => None,
    };
    sent(effects).into_iter().filter_map(turnout).collect()
}

#[test]
fn servers_are_told_why_too_few_take_part() {
    let mut play = registered(Strict);
    let live = live(&mut play, &Plan { min_participants: 3, ..Plan::round(1) });
    let (round, header) = (live.header.round, live.header.digest());
    let decline = |play: &mut Play<Aggregator<Strict>>, client: usize, header, reason| {
        let from = play.cast.client(client);
        assert_eq!(refusals(&play.hear(from, &Message::Declined { round, header, reason })), []);
    };
    // A decline counts once per client, only for this header, and only from a client in its registry.
    decline(&mut play, 0, header, Refused::PinMissing);
    decline(&mut play, 0, header, Refused::RosterTooSmall);
    decline(&mut play, 1, Digest([9; 32]), Refused::RosterTooSmall);
    let server = play.cast.server(0);
    let declined = Message::Declined { round, header, reason: Refused::RosterTooSmall };
    assert_eq!(refusals(&play.hear(server, &declined)), [("message", Refused::WrongRole)]);
    let gone = play.cast.client(2);
    play.feed(Input::Unlinked { peer: gone });
    assert!(turnouts(&play.wait(Duration::from_millis(1999))).is_empty(), "they may still come");

    let turnout =
        Turnout { round, header, envelopes: 0, absent: 1, declined: vec![(Refused::RosterTooSmall, 1)] };
    let effects = play.wait(Duration::from_millis(1));
    let all: Vec<_> = (0..3).map(|server| (play.cast.server(server), turnout.clone())).collect();
    assert_eq!(turnouts(&effects), all);
    let reported = |effects: &[Effect]| {
        effects.iter().any(|effect| matches!(effect, Effect::Report(Report::TurnoutLow { floor: 3, .. })))
    };
    assert!(reported(&effects));
    let effects = play.wait(Duration::from_secs(2));
    assert_eq!((turnouts(&effects).len(), reported(&effects)), (3, false), "repeated, and reported once");

    // A client that sends an envelope after all does not count as declining.
    submit(&mut play, &[0], &live);
    decline(&mut play, 0, header, Refused::RosterTooSmall);
    let effects = play.wait(Duration::from_secs(2));
    let better = Turnout { envelopes: 1, declined: vec![], ..turnout };
    assert_eq!(turnouts(&effects)[0].1, better);
    assert!(reported(&effects));
    for client in [1, 2] {
        let envelope = play.cast.envelope(client, &live);
        play.feed(Input::Linked { peer: play.cast.client(client), role: Role::Client });
        send(&mut play, client, &envelope);
    }
    assert!(turnouts(&play.wait(Duration::from_secs(10))).is_empty(), "it is folded");
    assert_eq!(play.machine.turnout(), Some(better), "as long as the log does not have it");
    for server in 0..2 {
        let applied = Message::AggregateApplied { round, header };
        let server = play.cast.server(server);
        play.hear(server, &applied);
    }
    assert_eq!(play.machine.turnout(), None);
}

#[test]
fn only_a_final_decline_ends_the_wait_for_a_client() {
    for (floor, reason, is_folded, is_told) in [
        (2, Refused::PinMissing, true, false),
        (3, Refused::PinMissing, false, true),
        (2, Refused::RosterTooSmall, false, false),
        (3, Refused::UnfitServer, false, false),
    ] {
        let mut play = registered(Strict);
        let live = live(&mut play, &Plan { min_participants: floor, ..Plan::round(1) });
        submit(&mut play, &[0, 1], &live);

        let declined = Message::Declined { round: live.header.round, header: live.header.digest(), reason };
        let effects = play.hear(play.cast.client(2), &declined);
        assert_eq!(!aggregates(&effects).is_empty(), is_folded, "{floor} {reason:?}");
        assert_eq!(!turnouts(&effects).is_empty(), is_told, "{floor} {reason:?}");
    }
}

#[test]
fn clients_are_not_too_few_before_they_were_waited_for() {
    let mut play = registered(Strict);
    live(&mut play, &Plan { min_participants: 3, ..Plan::round(1) });
    assert_eq!(play.machine.turnout(), None, "they may still come");
    play.wait(Duration::from_secs(2));
    let lacked = play.machine.turnout().expect("nobody has come");
    assert_eq!((lacked.round, lacked.envelopes), (Round(1), 0));
    // The next round has no turnout until its fold deadline passes.
    let next = live(&mut play, &Plan { min_participants: 3, ..Plan::round(2) });
    submit(&mut play, &[0], &next);
    assert_eq!(play.machine.turnout(), Some(lacked));
    play.wait(Duration::from_secs(2));
    let now = play.machine.turnout().expect("one has come");
    assert_eq!((now.round, now.envelopes), (Round(2), 1));
}

#[test]
fn aggregator_knows_who_does_not_approve_it() {
    let mut play = registered(Strict);
    let server = play.cast.server(1);
    assert_eq!(play.machine.disapproved().count(), 0);
    let refused = Message::BundleRefused { reason: Refused::AggregatorNotConfigured, last: None };
    assert_eq!(refusals(&play.hear(server, &refused)), [("bundle", Refused::AggregatorNotConfigured)]);
    assert_eq!(play.machine.disapproved().collect::<Vec<_>>(), [(server, Refused::AggregatorNotConfigured)]);
    play.hear(server, &registry(&play.cast, 1, &[0, 1, 2]));
    assert_eq!(play.machine.disapproved().count(), 0, "it speaks of its log now");
}

fn disclaimed(effects: &[Effect]) -> Vec<(PeerId, Vec<PeerId>)> {
    let set = |(to, message)| match message {
        Message::Disclaimed { disclaimers } => {
            Some((to, disclaimers.iter().map(|disclaimer| disclaimer.server).collect()))
        }
        _ => None,
    };
    sent(effects).into_iter().filter_map(set).collect()
}

#[test]
fn disclaimers_are_handed_on_only_when_the_whole_roster_has_given_them() {
    let (mut play, live) = in_first_round(Strict);
    let server = play.cast.server(0);
    let good = play.cast.disclaim(&live.header, &[0, 1, 2]);
    let hear = |play: &mut Play<Aggregator<Strict>>, disclaimers: &[Disclaimer]| {
        play.hear(server, &Message::Disclaimed { disclaimers: disclaimers.to_vec() })
    };
    let client = play.cast.client(0);
    // Disclaimers arrive out of order and repeated, mixed with invalid ones and one from outside the roster.
    let forged = Disclaimer { signature: good[0].signature, ..good[1] };
    let misdated = Disclaimer { round: Round(2), ..good[1] };
    let stranger = play.cast.disclaim(&live.header, &[3]);
    assert_eq!(disclaimed(&hear(&mut play, &[good[2], good[2]])), []);
    assert_eq!(disclaimed(&hear(&mut play, &good[..1])), []);
    for (bad, reason) in [
        (forged, Refused::BadSignature),
        (misdated, Refused::WrongRound),
        (stranger[0], Refused::NotInRoster),
    ] {
        let effects = hear(&mut play, &[bad]);
        assert_eq!((refusals(&effects), disclaimed(&effects)), (vec![("disclaimed", reason)], vec![]));
    }
    let wanted = Message::RecordsWanted { from: Round(1) };
    assert_eq!(disclaimed(&play.hear(client, &wanted)), [], "nor to one that asks");
    let roster = peers(&play.cast, &[0, 1, 2]);
    let told = disclaimed(&hear(&mut play, &good[1..2]));
    assert_eq!(told.len(), 3, "each client hears of it");
    assert!(told.iter().all(|(_, servers)| *servers == roster), "in roster order");
    assert_eq!(disclaimed(&hear(&mut play, &good)), [], "once");
    play.wait(RESEND);
    assert_eq!(disclaimed(&play.hear(client, &wanted)).len(), 1);
    assert_eq!(disclaimed(&play.feed(Input::Linked { peer: client, role: Role::Client })).len(), 1);
}

#[test]
fn disclaimers_of_headers_that_no_client_was_shown_are_not_kept() {
    let (mut play, _) = in_first_round(Strict);
    let (server, client) = (play.cast.server(0), play.cast.client(0));
    let unseen = play.cast.live(&Plan::round(2)).header;
    let foreign = play.cast.live(&Plan { log: LogId([9; 32]), ..Plan::round(1) }).header;
    for header in [unseen, foreign] {
        let disclaimers = play.cast.disclaim(&header, &[0, 1, 2]);
        let message = Message::Disclaimed { disclaimers };
        assert!(play.hear(server, &message).is_empty());
        assert_eq!(refusals(&play.hear(client, &message)), [("message", Refused::WrongRole)]);
    }
    assert_eq!(disclaimed(&play.feed(Input::Linked { peer: client, role: Role::Client })), []);
}

/// An aggregator with a changed configuration and three linked servers, which has seen no header yet.
fn told(change: impl FnOnce(&Cast, &mut Config)) -> Play<Aggregator<Strict>> {
    with_servers(Strict, 3, change)
}

fn peers(cast: &Cast, servers: &[usize]) -> Vec<PeerId> {
    servers.iter().map(|index| cast.server(*index)).collect()
}

/// Links an unknown peer that claims to be a server.
fn stranger(play: &mut Play<Aggregator<Strict>>, number: u8) -> PeerId {
    let peer = PeerId([number; 32]);
    play.feed(Input::Linked { peer, role: Role::Server });
    peer
}

#[test]
fn header_of_a_stranger_changes_nothing() {
    let (mut play, _) = in_first_round(Strict);
    let believed = play.machine.believed();
    assert_eq!(
        believed,
        TrustedServers { servers: peers(&play.cast, &[0, 1, 2]), ..TrustedServers::default() }
    );

    // The fourth server of the cast is not in this committee.
    let (stranger, insider) = (link_server(&mut play, 3), play.cast.server(2));
    assert_eq!(offer(&mut play, stranger, &far_round(&[3])), [("message", Refused::NotInRoster)]);
    // The header is also refused if a trusted server forwards it, because the committee's signatures are missing.
    assert_eq!(offer(&mut play, insider, &far_round(&[3])), [("live", Refused::WrongRoster)]);
    assert_eq!(offer(&mut play, insider, &far_round(&[2, 3])), [("live", Refused::WrongRoster)]);
    play.feed(Input::Unlinked { peer: stranger });

    assert_eq!(play.machine.round().map(|(round, _)| round), Some(Round(1)));
    assert_eq!(play.machine.believed(), believed);
    live(&mut play, &Plan::round(2));
    assert_eq!(play.machine.round().map(|(round, _)| round), Some(Round(2)));
}

#[test]
fn without_its_rule_a_stranger_moves_the_aggregator() {
    let (mut play, _) = in_first_round(Without(Check::ServersBelieved));
    let stranger = link_server(&mut play, 3);
    offer(&mut play, stranger, &far_round(&[3]));
    assert_eq!(play.machine.round().map(|(round, _)| round), Some(Round(1_000_000_000)));
}

#[test]
fn strangers_do_not_choose_the_log_or_hear_of_aggregates() {
    let (mut play, live) = in_first_round(Strict);
    let strangers: Vec<_> = (0..40).map(|number| stranger(&mut play, 0x80 + number)).collect();
    let message = play.cast.registry_message(LogId([0x99; 32]), 5, &[0]);
    for peer in &strangers {
        assert_eq!(refusals(&play.hear(*peer, &message)), [("message", Refused::NotInRoster)]);
    }
    assert_eq!(play.machine.log(), Some(LOG));
    assert_eq!(play.machine.registry().map(|registry| registry.len()), Some(3));
    let effects = submit(&mut play, &[0, 1, 2], &live);
    let told: Vec<_> = sent(&effects).into_iter().map(|(to, _)| to).collect();
    assert_eq!(told, peers(&play.cast, &[0, 1, 2]), "the aggregate goes to those who are believed");
    // Like every peer that claims to be a server, they are sent the aggregator's bundle, with backoff.
    let mut shown = 0;
    for _ in 0..60 {
        let effects = sent(&play.wait(RESEND));
        shown += effects.iter().filter(|(to, _)| *to == strangers[0]).count();
    }
    assert!((2..5).contains(&shown), "{shown}");
}

#[test]
fn forged_records_evict_nothing() {
    let mut play = registered(Strict);
    let plan = Plan::round(1);
    let live = live(&mut play, &plan);
    let record = play.cast.record(&plan, &live, &[]);
    let genuine = play.cast.record_message(&record, &[0, 1, 2]);
    assert_eq!(refusals(&from_server(&mut play, &genuine)), []);
    let stranger = link_server(&mut play, 3);
    for round in 0..80 {
        let forged = Record { round: Round(1_000_000 + round), servers: vec![stranger], ..record.clone() };
        let message = play.cast.record_message(&forged, &[3]);
        assert_eq!(refusals(&play.hear(stranger, &message)), [("message", Refused::NotInRoster)]);
        assert_eq!(refusals(&from_server(&mut play, &message)), [("record", Refused::WrongRoster)]);
    }
    let client = play.cast.client(0);
    let answer = sent(&play.hear(client, &Message::RecordsWanted { from: Round(1) }));
    assert!(matches!(&answer[..], [(_, Message::Record { record, .. })] if record.round == Round(1)));

    // A record whose header was missed is accepted for any round if a majority of the trusted servers signed it.
    let missed = Record { round: Round(40), ..record };
    let few = play.cast.record_message(&missed, &[0]);
    let most = play.cast.record_message(&missed, &[0, 1]);
    assert_eq!(refusals(&from_server(&mut play, &few)), [("record", Refused::BadSignature)]);
    assert_eq!(refusals(&from_server(&mut play, &most)), []);
    assert_eq!(play.machine.newest().map(|record| record.round), Some(Round(40)));
}

#[test]
fn record_before_the_first_header_is_not_taken_on_its_own_word() {
    let mut play = registered(Strict);
    let plan = Plan::round(1);
    let header = play.cast.live(&plan);
    let record = play.cast.record(&plan, &header, &[]);
    let message = play.cast.record_message(&record, &[0, 1, 2]);
    assert_eq!(refusals(&from_server(&mut play, &message)), [("record", Refused::WrongRoster)]);
    live(&mut play, &Plan::round(2));
    assert_eq!(refusals(&from_server(&mut play, &message)), []);
}

#[test]
fn pinned_servers_are_believed_and_others_are_not() {
    let mut play = told(|cast, config| {
        config.pins = peers(cast, &[0, 1, 2]);
        config.bootstrap = peers(cast, &[3]);
    });
    let message = registry(&play.cast, 1, &[0, 1, 2]);
    let (first, second, fourth) = (play.cast.server(0), play.cast.server(1), link_server(&mut play, 3));
    assert_eq!(refusals(&play.hear(fourth, &message)), [("message", Refused::NotInRoster)]);
    assert_eq!(play.machine.log(), None);
    assert_eq!(refusals(&play.hear(first, &message)), []);
    assert_eq!(play.machine.log(), Some(LOG));
    // A roster with a single pinned server in it is not the committee that the operator means.
    let partly = Plan { roster: vec![0, 3], ..Plan::round(1) };
    assert_eq!(offer(&mut play, first, &partly), [("live", Refused::WrongRoster)]);
    // It is accepted once a majority of the pinned servers has sent it.
    assert_eq!(offer(&mut play, second, &partly), []);
    assert_eq!(play.machine.believed().servers, peers(&play.cast, &[0, 3]));
    assert_eq!(play.machine.believed().named, peers(&play.cast, &[0, 1, 2]));
}

#[test]
fn bootstrap_server_overrides_what_strangers_said_first() {
    let mut play = told(|cast, config| config.bootstrap = vec![cast.server(3)]);
    // The aggregator trusts no server yet, and an impostor connects first.
    let (false_server, genuine) = (play.cast.server(0), play.cast.server(3));
    let message = registry(&play.cast, 7, &[0]);
    play.hear(false_server, &message);
    assert_eq!(offer(&mut play, false_server, &far_round(&[0])), []);
    assert!(play.machine.knows_server());
    assert_eq!(
        play.machine.believed(),
        TrustedServers { servers: vec![false_server], ..TrustedServers::default() }
    );

    play.feed(Input::Linked { peer: genuine, role: Role::Server });
    assert_eq!((play.machine.log(), play.machine.round()), (None, None));
    assert_eq!(refusals(&play.hear(false_server, &message)), [("message", Refused::NotInRoster)]);
    let plan = Plan { log: LogId([0x55; 32]), roster: vec![1, 2, 3], ..Plan::round(1) };
    play.hear(genuine, &play.cast.registry_message(plan.log, 1, &[0, 1, 2]));
    assert_eq!(offer(&mut play, genuine, &plan), []);
    let named = vec![genuine];
    assert_eq!(
        play.machine.believed(),
        TrustedServers { servers: peers(&play.cast, &[1, 2, 3]), named, left_out: vec![] }
    );
    play.feed(Input::Unlinked { peer: genuine });
    for index in [1, 2] {
        play.feed(Input::Unlinked { peer: play.cast.server(index) });
    }
    assert!(!play.machine.knows_server(), "a linked stranger is nobody");
}

#[test]
fn process_goes_on_with_those_whom_the_one_before_believed() {
    let (before, _) = in_first_round(Strict);
    let believed = before.machine.believed();
    let mut play = told(|_, config| config.believed = believed);
    let (first, fourth) = (play.cast.server(0), link_server(&mut play, 3));
    let message = registry(&play.cast, 1, &[0, 1, 2]);
    assert_eq!(refusals(&play.hear(fourth, &message)), [("message", Refused::NotInRoster)]);
    assert_eq!(offer(&mut play, fourth, &far_round(&[3])), [("message", Refused::NotInRoster)]);
    assert_eq!(refusals(&play.hear(first, &message)), []);
    // Meanwhile one server has been replaced, and many rounds have passed.
    assert_eq!(offer(&mut play, first, &Plan { roster: vec![1, 2, 3], ..Plan::round(170_000) }), []);
    assert_eq!(play.machine.believed().servers, peers(&play.cast, &[0, 1, 2, 3]));
}

#[test]
fn farewells_let_the_committee_shrink_faster_than_half() {
    let (mut play, _) = in_first_round(Strict);
    let alone = play.cast.live(&Plan { roster: vec![0], ..Plan::round(2) });
    let effects = from_server(&mut play, &Message::Live(alone.clone()));
    assert_eq!(refusals(&effects), [("live", Refused::WrongRoster)]);
    for index in [1, 2] {
        let announcements = vec![play.cast.announce(index, AnnouncedState::Leaving)];
        assert_eq!(refusals(&from_server(&mut play, &Message::Retired { announcements })), []);
    }
    assert_eq!(refusals(&from_server(&mut play, &Message::Live(alone))), []);
}

#[test]
fn registry_that_does_not_fit_the_first_header_is_forgotten() {
    let mut play = told(|_, _| ());
    let (first, second) = (play.cast.server(0), play.cast.server(1));
    let forged = registry(&play.cast, 1_000_000, &[2]);
    play.hear(second, &forged);
    offer(&mut play, first, &Plan::round(1));
    assert!(play.machine.registry().is_none());
    let message = registry(&play.cast, 1, &[0, 1, 2]);
    assert_eq!(refusals(&play.hear(first, &message)), []);
    assert_eq!(play.machine.registry().map(|registry| registry.version()), Some(RegistryVersion(1)));
}

#[test]
fn header_of_other_parameters_is_refused() {
    let mut play = registered(Strict);
    let mut header = play.cast.live(&Plan::round(1)).header;
    header.params = zipnet_core::layout::params::RoundParams::new(1 << 13, 1 << 13, 16).unwrap();
    let other = play.cast.sign_header(header, &[0, 1, 2], &[]);
    let effects = from_server(&mut play, &Message::Live(other));
    assert_eq!(refusals(&effects), [("live", Refused::ParamsMismatch)]);
    live(&mut play, &Plan::round(1));
}

#[test]
fn rounds_rise_in_each_log() {
    let mut play = registered(Strict);
    live(&mut play, &Plan::round(7));
    let speak = |play: &mut Play<Aggregator<Strict>>, log: LogId, server: usize| {
        let peer = play.cast.server(server);
        play.hear(peer, &play.cast.registry_message(log, 1, &[0, 1, 2]));
    };
    let other = LogId([0x55; 32]);
    (0..3).for_each(|server| speak(&mut play, other, server));
    // The committee starts another log, whose rounds count from one.
    live(&mut play, &Plan { log: other, ..Plan::round(1) });
    (0..3).for_each(|server| speak(&mut play, LOG, server));
    let server = play.cast.server(0);
    for round in [3, 7] {
        let old = Plan { clients: vec![0, 1], ..Plan::round(round) };
        assert_eq!(offer(&mut play, server, &old), [("live", Refused::WrongRound)]);
    }
    live(&mut play, &Plan::round(8));
}

/// A live header that names another aggregator.
fn foreign(play: &mut Play<Aggregator<Strict>>, plan: &Plan) -> LiveHeader {
    let mut header = play.cast.live(plan).header;
    header.aggregator = PeerId([0x66; 32]);
    play.cast.sign_header(header, &[0, 1, 2], &[])
}

#[test]
fn standby_keeps_headers_and_forwards_their_disclaimers() {
    let mut play = with_servers(Strict, 3, |_, _| ());
    introduce(&mut play, 0);
    assert_eq!(
        refusals(&from_server(&mut play, &Message::BundleRefused { reason: STAND_BY, last: None })),
        []
    );
    let other = foreign(&mut play, &Plan::round(1));
    for _ in 0..2 {
        let effects = from_server(&mut play, &Message::Live(other.clone()));
        assert_eq!((refusals(&effects), sent(&effects)), (vec![], vec![]), "it shows and requests nothing");
    }
    assert_eq!(play.machine.stands_by_for(), Some(other.header.aggregator));
    let disclaimed = Message::Disclaimed { disclaimers: play.cast.disclaim(&other.header, &[0, 1, 2]) };
    assert_eq!(sent(&from_server(&mut play, &disclaimed)), [(play.cast.client(0), disclaimed)]);

    play.hear(play.cast.server(0), &registry(&play.cast, 1, &[0, 1, 2]));
    assert_eq!(play.machine.stands_by_for(), None, "the registry promotes it");
    let own = live(&mut play, &Plan::round(2));
    assert_eq!(refusals(&submit(&mut play, &[0], &own)), []);
    assert_eq!(play.machine.round(), Some((Round(2), 1)));
}

#[test]
fn standby_fetches_records_and_sends_them_only_on_request() {
    let mut play = with_servers(Strict, 3, |_, _| ());
    introduce(&mut play, 0);
    from_server(&mut play, &Message::BundleRefused { reason: STAND_BY, last: None });
    let (_, record) = play.cast.covered_round(&Plan::round(1));
    let other = foreign(&mut play, &Plan { previous: (1, record.digest()), ..Plan::round(2) });
    let wanted = Message::RecordsWanted { from: Round(1) };
    assert_eq!(sent(&from_server(&mut play, &Message::Live(other))), [(play.cast.server(0), wanted.clone())]);
    let (record, client) = (play.cast.record_message(&record, &[0, 1, 2]), play.cast.client(0));
    assert_eq!(sent(&from_server(&mut play, &record)), []);
    assert_eq!(sent(&play.hear(client, &wanted)), [(client, record)]);
}

#[test]
fn replaced_aggregator_offers_a_new_bundle_and_steps_down_with_the_next_header() {
    let (mut play, _) = in_first_round(Strict);
    let last = play.machine.bundle().cloned();
    let effects = from_server(&mut play, &Message::BundleRefused { reason: STAND_BY, last: last.clone() });
    assert_eq!(receivers(&effects, |message| matches!(message, Message::Bundle(_))).len(), 3);
    assert_eq!(play.machine.bundle().unwrap().epoch, last.unwrap().epoch.next());
    assert_eq!(play.machine.round(), Some((Round(1), 0)), "one server does not stop it");
    let other = foreign(&mut play, &Plan::round(2));
    from_server(&mut play, &Message::Live(other));
    assert!(play.machine.stands_by_for().is_some() && play.machine.round().is_none());
    let later = sent(&play.wait(60 * RESEND));
    assert!(later.iter().all(|(_, message)| matches!(message, Message::Bundle(_))), "{later:?}");
    assert_eq!(later.len(), 3);
}

#[test]
fn header_that_names_another_aggregator_is_ignored() {
    let mut play = registered(Strict);
    let mut header = play.cast.live(&Plan::round(1)).header;
    header.aggregator = PeerId([0x66; 32]);
    let other = play.cast.sign_header(header, &[0, 1, 2], &[]);
    let effects = from_server(&mut play, &Message::Live(other));
    assert_eq!(refusals(&effects), [("live", Refused::NotAggregator)]);
    assert!(sent(&effects).is_empty(), "no client is shown it");
    assert_eq!(play.machine.round(), None);
    live(&mut play, &Plan::round(2));
}

#[test]
fn bundle_that_came_before_the_registry_is_judged_by_it_when_it_comes_again() {
    let mut play = told(|_, _| ());
    let (server, client) = (play.cast.server(0), play.cast.client(0));
    play.feed(Input::Linked { peer: client, role: Role::Client });
    // The client has restarted and counts from one again; so has the aggregator.
    let stale = play.cast.clients[0].bundle.clone();
    assert_eq!(refusals(&play.hear(client, &Message::Bundle(stale.clone()))), []);
    let newest = play.cast.clients[0].make_bundle(4, true);
    play.cast.clients[0].bundle = newest.clone();
    play.hear(server, &registry(&play.cast, 9, &[0]));
    let effects = play.hear(client, &Message::Bundle(stale));
    assert_eq!(refusals(&effects), [("bundle", Refused::StaleEpoch)]);
    let answers = sent(&effects);
    let told = |message: &Message| matches!(message, Message::BundleRefused { last: Some(last), .. } if *last == newest);
    assert!(answers.iter().any(|(to, message)| *to == client && told(message)), "{answers:?}");
}

/// A Byzantine server sends a registry with forged client epochs.
#[test]
fn a_registry_that_headers_contradict_excludes_no_client() {
    for version in [1, 2, 1 << 40] {
        let mut play = registered(Strict);
        let [honest, liar] = [0, 2].map(|server| play.cast.server(server));
        let genuine = registry(&play.cast, 1, &[0, 1, 2]);
        let mut clients = play.cast.registry(1, &[0, 1, 2]).bundles().to_vec();
        clients[1..].iter_mut().for_each(|bundle| bundle.epoch = Epoch(u64::MAX));
        let (version, counter) = (RegistryVersion(version), Counter(1));
        let forged = Message::Registry { log: LOG, version, counter, clients };
        play.hear(liar, &forged);
        // A client renews its key.
        let bundle = play.cast.clients[1].make_bundle(2, true);
        let from = play.cast.client(1);
        let mut proposed = Vec::new();
        for round in 1..=4 {
            offer(&mut play, honest, &Plan::round(round));
            play.hear(liar, &forged);
            play.hear(honest, &genuine);
            let mut effects = play.hear(from, &Message::Bundle(bundle.clone()));
            effects.extend(play.wait(RESEND));
            proposed.extend(batches(&effects));
        }
        assert!(proposed.iter().any(|batch| batch.register.contains(&bundle)), "{version:?}");
    }
}

/// A header pins the registry as it was when the round was opened. Clients can change the registry any number of times
/// before the header is live.
#[test]
fn changes_of_the_registry_do_not_push_out_the_version_that_a_header_pins() {
    let mut play = registered(Strict);
    let before = play.cast.registry(1, &[0, 1, 2]);
    let (server, from) = (play.cast.server(0), play.cast.client(2));
    let mut changes = 0;
    for epoch in 2..20 {
        let bundle = play.cast.clients[2].make_bundle(epoch, true);
        // The aggregator pauses between changes.
        let mut effects = play.hear(from, &Message::Bundle(bundle));
        effects.extend(play.wait(RESEND / 2));
        if let [batch] = &batches(&effects)[..] {
            changes += 1;
            let version = RegistryVersion(1 + changes);
            play.hear(server, &Message::RegistryChanged { version, batch: batch.clone() });
        }
    }
    let live = play.cast.live(&Plan::round(1));
    assert_eq!(live.header.clients, before.set());
    let effects = play.hear(server, &Message::Live(live));
    let shown = |(_, message): &(PeerId, Message)| matches!(message, Message::LiveFor { .. });
    assert!(sent(&effects).iter().any(shown), "after {changes} changes the header is shown to nobody");
    assert!(changes > 3);
}

/// An honest server that relays a change on top of a forged registry looks Byzantine, but may be the only source of the
/// genuine registry.
#[test]
fn an_honest_server_is_heard_again_when_nobody_else_helps() {
    let mut play = registered(Strict);
    let [honest, silent, liar] = [0, 1, 2].map(|server| play.cast.server(server));
    let mut clients = play.cast.registry(1, &[0, 1, 2]).bundles().to_vec();
    clients[1].epoch = Epoch(u64::MAX);
    let (version, counter) = (RegistryVersion(2), Counter(1));
    play.hear(liar, &Message::Registry { log: LOG, version, counter, clients });
    let bundle = play.cast.clients[0].make_bundle(2, true);
    let from = play.cast.client(0);
    let [batch] = &batches(&play.hear(from, &Message::Bundle(bundle)))[..] else { panic!("one change") };
    play.hear(honest, &Message::RegistryChanged { version: RegistryVersion(3), batch: batch.clone() });

    let live = play.cast.live(&Plan { version: 3, ..Plan::round(1) });
    let mut effects = play.hear(honest, &Message::Live(live.clone()));
    effects.extend(play.hear(silent, &Message::Live(live)));
    let genuine = registry(&play.cast, 3, &[0, 1, 2]);
    for _ in 0..8 {
        effects.extend(play.hear(honest, &genuine));
        effects.extend(play.wait(RESEND));
    }
    let shown = |(_, message): &(PeerId, Message)| matches!(message, Message::LiveFor { .. });
    assert!(sent(&effects).iter().any(shown), "the round is shown to nobody");
}

#[test]
fn a_lying_server_keeps_no_farewell_from_clients() {
    let (mut play, _) = in_first_round(Strict);
    let (liar, honest, client) = (play.cast.server(0), play.cast.server(1), PeerId([7; 32]));
    play.feed(Input::Linked { peer: client, role: Role::Client });
    let farewell = play.cast.announce(2, AnnouncedState::Leaving);
    let tells = |effects: Vec<Effect>| {
        sent(&effects).iter().any(
            |(_, told)| matches!(told, Message::Retired { announcements } if announcements.contains(&farewell)),
        )
    };
    let forged = Announcement { server: honest, ..farewell };
    play.hear(liar, &Message::Retired { announcements: vec![farewell, forged] });
    assert!(
        tells(play.hear(honest, &Message::Retired { announcements: vec![farewell] })),
        "it is still news"
    );
    for secret in 0..=u8::MAX {
        let key = Identity::from_secret(&NodeSecret::from_bytes([secret; 32]));
        let mut made_up = Announcement { server: key.peer(), ..farewell };
        made_up.signature = key.sign(&made_up.signed_digest());
        play.hear(liar, &Message::Retired { announcements: vec![made_up] });
    }
    assert!(
        tells(play.feed(Input::Linked { peer: client, role: Role::Client })),
        "strangers do not push it out"
    );
}
