//! Tests that the client's invariant checks detect each kind of corrupted state.
#![expect(clippy::unwrap_used, reason = "a test that meets something else has failed")]

use alloc::vec;

use super::*;
use crate::checks::Strict;
use crate::committee::tests::cast::{Cast, LOG, OTHER_LOG, Stage, Step, complaint};

/// A client whose message is being sealed.
fn sealing() -> Client<Strict> {
    let Stage { cast, machine, .. } = Stage::at(Step::Live);
    let (me, aggregator) = (cast.client(0), cast.aggregator.peer());
    let config = Config {
        me,
        instance: Cast::INSTANCE,
        epoch: Epoch(1),
        pins: vec![],
        min_servers: None,
        gates_servers: false,
        cadence: 1,
        params: Cast::config().params,
        queue_max: 4,
        resend: Duration::from_secs(1),
        rekey_after: Duration::from_secs(600),
        key_age_max: Duration::from_secs(1200),
    };
    let mut client = Client::new(config, Strict);
    let open = machine.open().unwrap();
    let live = Message::LiveFor { live: open.live().unwrap().into(), place: open.clients.proof(&me) };
    let inputs = [
        machine::Input::Tick.into(),
        machine::Input::Done(Done::BundleMade(cast.clients[0].bundle.clone())).into(),
        machine::Input::Linked { peer: aggregator, role: Role::Aggregator }.into(),
        Input::Publish { request: RequestId(7), payload: b"hello".to_vec() },
        machine::Input::Received { from: aggregator, bytes: wire::encode(&live).to_vec().into() }.into(),
    ];
    for input in inputs {
        client.handle(Time::default(), input, &mut Outbox::new());
    }
    client
}

/// An envelope without a message.
fn cover() -> Awaited {
    Awaited { roster: vec![], index: 0, slot: 0, written: None, part: None, disclaimed_until: None }
}

#[test]
fn every_flaw_of_a_client_is_noticed() {
    type Change = (&'static str, fn(&mut Client<Strict>));
    let changes: [Change; 18] = [
        ("old headers are forgotten", |it| {
            let known = it.headers.values().next().unwrap().clone();
            it.headers.extend((0..100).map(|round| (Round(round), known.clone())));
        }),
        ("old records are forgotten", |it| {
            let digest = Digest::default();
            let kept = Kept { digest, previous: digest, unconfirmed: None };
            it.records.extend((0..100).map(|round| (Round(round), kept.clone())));
        }),
        ("farewells are counted", |it| {
            it.baseline.retired_mut().extend((0..100).map(|number| (LOG, PeerId([number; 32]))));
        }),
        ("logs are counted", |it| {
            it.sealed.extend((0..100).map(|number| (LogId([number; 32]), Round(1))));
        }),
        ("a header of the log names the aggregator", |it| it.log = None),
        ("each bundle has a later epoch than the one before", |it| {
            it.keys.current.request(Epoch(1), false, &mut Outbox::new())
        }),
        ("every round key has an end", |it| it.keys.ends_at = Time::NEVER),
        ("only a bundle can be enrolled", |it| it.keys.current = Default::default()),
        ("envelopes are under way in a log", |it| {
            (it.log, it.named) = (None, None);
            it.awaited.insert((Round(1), Digest::default()), cover());
        }),
        ("old envelopes are forgotten", |it| {
            it.awaited.extend((0..100).map(|round| ((Round(round), Digest::default()), cover())));
        }),
        ("a sealed message is in one envelope", |it| {
            it.queue.finish_sealing().unwrap();
        }),
        ("the current round is one of the log", |it| it.log = Some(OTHER_LOG)),
        ("the current round is the newest that was trusted", |it| it.headers.clear()),
        ("a round is counted as sealed before its envelope is made", |it| it.sealed.clear()),
        ("a message is sealed for the current round", |it| it.current = None),
        ("every message was published", |it| it.queue.corrupt_numbering()),
        ("a fresh round key is due and was left undone", |it| it.keys.renew_at = it.now),
        ("a place in the client registry is due and was left undone", |it| {
            (it.keys.listed, it.bundle_due) = (None, it.now);
        }),
    ];
    for (flaw, change) in changes {
        let mut client = sealing();
        change(&mut client);
        let said = complaint(|| {
            client.check();
            client.deadline().check(client.now);
        });
        assert!(said.contains(flaw), "{said} instead of {flaw}");
    }
}
