//! Which clients an aggregator with an allow-list registers and expires.

use std::sync::Arc;

use super::*;

fn allow(play: &mut Play<Aggregator<Strict>>, clients: &[usize]) -> Vec<Effect> {
    let clients = clients.iter().map(|client| play.cast.client(*client)).collect();
    play.machine.allow_clients(Arc::new(clients));
    play.tick()
}

fn notified(effects: &[Effect]) -> Vec<PeerId> {
    receivers(effects, |told| *told == Message::BundleRefused { reason: Refused::Barred, last: None })
}

#[test]
fn an_unlisted_client_is_notified_and_registered_only_after_a_reload() {
    let mut play = with_servers(Strict, 3, |_, _| ());
    allow(&mut play, &[1]);
    play.hear(play.cast.server(0), &registry(&play.cast, 1, &[]));
    for _ in 0..2 {
        let effects = introduce(&mut play, 0);
        assert_eq!((batches(&effects), notified(&effects)), (vec![], vec![play.cast.client(0)]));
    }
    let effects = allow(&mut play, &[0, 1]);
    assert_eq!(batches(&effects)[0].register, [play.cast.clients[0].bundle.clone()]);
    assert_eq!(notified(&introduce(&mut play, 0)), []);
}

#[test]
fn a_client_that_is_removed_from_the_list_is_expired_at_once() {
    let mut play = registered(Strict);
    assert!(allow(&mut play, &[0, 1, 2]).is_empty());
    let effects = allow(&mut play, &[0, 2]);
    assert_eq!(batches(&effects)[0].expire, [(play.cast.client(1), Epoch(1))]);
    assert_eq!(notified(&effects), [play.cast.client(1)]);
}

#[test]
fn unlisted_clients_in_an_inherited_registry_are_expired() {
    let mut play = with_servers(Strict, 3, |_, _| ());
    allow(&mut play, &[0]);
    let effects = play.hear(play.cast.server(0), &registry(&play.cast, 1, &[0, 1, 2]));
    let expired: Vec<_> = batches(&effects)[0].expire.iter().map(|(peer, _)| *peer).collect();
    assert_eq!(expired, [play.cast.client(1), play.cast.client(2)]);
}

#[test]
fn an_unlisted_reader_still_gets_records() {
    let (mut play, live) = in_first_round(Strict);
    allow(&mut play, &[0, 1, 2]);
    let reader = PeerId([7; 32]);
    play.feed(Input::Linked { peer: reader, role: Role::Client });
    let record = play.cast.record(&Plan::round(1), &live, &[]);
    let message = play.cast.record_message(&record, &[0, 1, 2]);
    assert!(sent(&from_server(&mut play, &message)).contains(&(reader, message.clone())));
    let answer = play.hear(reader, &Message::RecordsWanted { from: Round(1) });
    assert_eq!(sent(&answer), [(reader, message)]);
}
