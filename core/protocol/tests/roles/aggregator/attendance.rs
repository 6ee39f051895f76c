//! Which clients a fold waits for during key changes and after a missed repeat, and which it names as absent.

use std::sync::Arc;

use zipnet_core::crypto::key::Signature;
use zipnet_core::layout::coded::{Code, LotRange};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::wire::message::Repeat;

use super::*;

const FOLD_DEADLINE: Duration = Duration::from_secs(2);

fn shown(effects: &[Effect]) -> Vec<PeerId> {
    receivers(effects, |told| matches!(told, Message::LiveFor { .. }))
}

fn folded(effects: &[Effect]) -> Vec<u32> {
    aggregates(effects)[0].participants.iter_ones().collect()
}

#[test]
fn a_client_that_links_with_a_newer_bundle_takes_part_under_the_listed_one() {
    let (mut play, live) = in_first_round(Strict);
    let (client, envelope) = (play.cast.client(0), play.cast.envelope(0, &live));
    let listed = play.cast.registry(1, &[0, 1, 2]).proof(&client);
    let next = Message::Bundle(play.cast.clients[0].make_bundle(2, true));
    play.feed(Input::Unlinked { peer: client });
    play.feed(Input::Linked { peer: client, role: Role::Client });
    let effects = play.hear(client, &next);
    let header = Message::LiveFor { live: Box::new(live.clone()), place: listed };
    assert!(sent(&effects).contains(&(client, header)));
    assert_eq!(shown(&play.hear(client, &next)), [], "once per resend interval");
    let batch = batches(&effects).remove(0);
    from_server(&mut play, &Message::RegistryChanged { version: RegistryVersion(2), batch });
    assert_eq!(play.machine.registry().unwrap().get(&client).unwrap().epoch, Epoch(2));
    assert_eq!(aggregates(&submit(&mut play, &[1, 2], &live)), [], "the fold waits for it");
    assert_eq!(folded(&send(&mut play, 0, &envelope)), [0, 1, 2]);
}

/// These clients send envelopes of zeros. The cast cannot seal coded ones, and an aggregator does not verify them.
fn answer(play: &mut Play<Aggregator<Strict>>, clients: &[usize], live: &LiveHeader) {
    let envelope = Envelope {
        log: LOG,
        round: live.header.round,
        header: live.header.digest(),
        epoch: Epoch(1),
        body: vec![0; live.header.params.vector_bytes()],
        signature: Signature::default(),
    };
    for client in clients {
        assert_eq!(refusals(&send(play, *client, &envelope)), []);
    }
}

/// Four linked clients, of which the first has missed a repeat, and the next header, whose floor is 3.
fn after_a_missed_repeat() -> (Play<Aggregator<Strict>>, LiveHeader) {
    let cast = Cast { params: RoundParams::coded(Code::new(1, 400).unwrap()), ..Cast::with_clients(4) };
    let machine = Aggregator::new(cast.aggregator_config(), Strict);
    let mut play = Play::new(cast, machine);
    let plan = |round| Plan { clients: vec![0, 1, 2, 3], min_participants: 3, ..Plan::round(round) };
    let (server, all) = (link_server(&mut play, 0), registry(&play.cast, 1, &[0, 1, 2, 3]));
    play.hear(server, &all);
    (0..4).for_each(|client| drop(introduce(&mut play, client)));
    let first = live(&mut play, &plan(1));
    answer(&mut play, &[0, 1, 2, 3], &first);
    let mut header = play.cast.live(&plan(2)).header;
    header.repeat = Some(Repeat { first: first.header.digest(), lots: LotRange::ALL });
    let repeat = play.cast.sign_header(header, &[0, 1, 2], &[]);
    assert_eq!(refusals(&from_server(&mut play, &Message::Live(repeat.clone()))), []);
    for client in 1..4 {
        let reason = Refused::WrongRound;
        let declined = Message::Declined { round: Round(2), header: repeat.header.digest(), reason };
        play.hear(play.cast.client(client), &declined);
    }
    play.wait(FOLD_DEADLINE);
    let next = play.cast.live(&plan(3));
    (play, next)
}

#[test]
fn a_client_that_has_missed_a_repeat_is_reported_and_gets_the_next_header() {
    let (mut play, live) = after_a_missed_repeat();
    let effects = from_server(&mut play, &Message::Live(live));

    let missed = effects.iter().filter_map(|effect| match effect {
        Effect::Report(Report::RepeatMissed { client, round }) => Some((*client, *round)),
        _ => None,
    });
    assert_eq!(Vec::from_iter(missed), [(play.cast.client(0), Round(2))]);
    assert_eq!(shown(&effects), [0, 1, 2, 3].map(|it| play.cast.client(it)));
}

#[test]
fn absent_clients_are_those_of_the_last_attempt_and_the_unregistered_ones_on_the_list() {
    let (mut play, first) = in_first_round(Strict);
    let ([one, two, three], offline) = ([0, 1, 2].map(|it| play.cast.client(it)), PeerId([0; 32]));
    submit(&mut play, &[0], &first);
    assert_eq!(play.machine.absent_clients(), [], "the fold still has time");
    play.wait(FOLD_DEADLINE);
    assert_eq!(play.machine.absent_clients(), [two, three]);
    let second = live(&mut play, &Plan::round(2));
    submit(&mut play, &[1, 2], &second);
    assert_eq!(play.machine.absent_clients(), [two, three], "the last attempt counts until this one ends");
    play.wait(FOLD_DEADLINE);
    play.machine.allow_clients(Arc::new([one, two, three, offline].into()));
    assert_eq!(play.machine.absent_clients(), [offline, one]);
    play.machine.allow_clients(Arc::new([two, three].into()));
    assert_eq!(play.machine.absent_clients(), []);
}

#[test]
fn a_client_that_has_left_the_registry_is_no_longer_absent() {
    let (mut play, first) = in_first_round(Strict);
    submit(&mut play, &[0], &first);
    play.wait(FOLD_DEADLINE);

    let without_the_last = registry(&play.cast, 2, &[0, 1]);
    assert_eq!(refusals(&from_server(&mut play, &without_the_last)), []);
    assert_eq!(play.machine.absent_clients(), [play.cast.client(1)]);
}
