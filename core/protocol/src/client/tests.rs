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
    Awaited {
        sealing: Sealing::default(),
        roster: vec![],
        index: 0,
        slot: 0,
        written: None,
        part: None,
        disclaimed_until: None,
    }
}

#[test]
fn every_flaw_of_a_client_is_noticed() {
    type Change = (&'static str, fn(&mut Client<Strict>));
    let changes: [Change; 18] = [
        ("headers are kept, above the limit", |it| {
            let known = it.headers.values().next().unwrap().clone();
            it.headers.extend((0..100).map(|round| (Round(round), known.clone())));
        }),
        ("records are kept, above the limit", |it| {
            let digest = Digest::default();
            let kept = Kept { digest, previous: digest, unconfirmed: None };
            it.records.extend((0..100).map(|round| (Round(round), kept.clone())));
        }),
        ("retirement notices are kept, above the limit", |it| {
            it.baseline.retired_mut().extend((0..100).map(|number| (LOG, PeerId([number; 32]))));
        }),
        ("logs are tracked, above the limit", |it| {
            it.sealed.extend((0..100).map(|number| (LogId([number; 32]), Round(1))));
        }),
        ("the client has a named aggregator, but no log", |it| it.log = None),
        ("is not later than the current bundle's", |it| {
            it.keys.current.request(Epoch(1), false, &mut Outbox::new())
        }),
        ("the current round key has no expiry time", |it| it.keys.ends_at = Time::NEVER),
        ("the client is listed in the client set, but has no bundle", |it| {
            it.keys.current = Default::default()
        }),
        ("the client awaits the outcome of envelopes, but has no log", |it| {
            (it.log, it.named) = (None, None);
            it.awaited.insert((Round(1), Digest::default()), cover());
        }),
        ("envelopes await an outcome, above the limit", |it| {
            it.awaited.extend((0..100).map(|round| ((Round(round), Digest::default()), cover())));
        }),
        ("the send queue disagrees with the envelopes that await an outcome", |it| {
            it.queue.finish_sealing().unwrap();
        }),
        ("is from log", |it| it.log = Some(OTHER_LOG)),
        ("the current round is not the newest with a trusted header", |it| it.headers.clear()),
        ("is not recorded as sealed", |it| it.sealed.clear()),
        ("the send queue is sealing, but no round awaits an envelope", |it| it.current = None),
        ("the send queue's numbering is ahead of its counter", |it| it.queue.corrupt_numbering()),
        ("missed the deadline for a fresh round key (", |it| it.keys.renew_at = it.now),
        ("missed the deadline for a place in the client registry (", |it| {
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

#[test]
fn no_round_of_a_log_is_sealed_twice() {
    let client = sealing();
    let mut header = Header::clone(&client.current.as_ref().unwrap().header);
    let aggregator = header.aggregator;
    assert_eq!(client.validate_seal(&header, &aggregator), Err(Refused::AlreadyPromised));

    header.round = header.round.next();
    assert_eq!(client.validate_seal(&header, &aggregator), Ok(()));
}
