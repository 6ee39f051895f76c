//! Tests that the reader's invariant checks detect each kind of corrupted state.
#![expect(clippy::unwrap_used, reason = "a test that meets something else has failed")]

use alloc::vec;

use super::*;
use crate::checks::Strict;
use crate::committee::tests::cast::{Cast, LOG, OTHER_LOG, Stage as Committee, Step, complaint};

/// A reader that waits for the last signature of a record.
fn waiting() -> Reader<Strict> {
    let committee = Committee::at(Step::Confirmed);
    let server = committee.cast.server(0);
    let config = Config {
        pins: vec![],
        min_servers: None,
        from: None,
        params: Cast::config().params,
        resend: Duration::from_secs(1),
    };
    let mut reader = Reader::new(config, Strict);
    let kept = committee.machine.records().back().unwrap();
    let (record, signatures) = (Record::clone(&kept.record), kept.signatures()[..2].to_vec());
    let message = wire::encode(&Message::Record { record, signatures });
    for input in [
        Input::Linked { peer: server, role: Role::Server },
        Input::Received { from: server, bytes: message.to_vec().into() },
    ] {
        reader.handle(Time::default(), input, &mut Outbox::new());
    }
    reader
}

#[test]
fn every_flaw_of_a_reader_is_noticed() {
    type Change = (&'static str, fn(&mut Reader<Strict>, &mut Chain));
    let changes: [Change; 9] = [
        ("logs are followed, above the limit", |it, _| {
            it.chains.extend((0..100).map(|number| (LogId([number; 32]), Chain::default())));
        }),
        ("the newest record is from a log that is not followed", |it, _| {
            it.newest.as_mut().unwrap().log = OTHER_LOG;
        }),
        ("record digests are kept, above the limit", |_, chain| {
            let seen = *chain.seen.values().next().unwrap();
            chain.seen.extend((0..2000).map(|round| (Round(round), seen)));
        }),
        ("records are kept, above the limit", |_, chain| {
            let kept = chain.kept.values().next().unwrap().clone();
            chain.kept.extend((0..100).map(|round| (Round(round), kept.clone())));
        }),
        ("entries of record signatures are kept, above the limit", |_, chain| {
            chain.signed.extend((0..100).map(|round| (Round(round), BTreeMap::new())));
        }),
        ("a record is kept without a majority of signatures", |_, chain| {
            chain.kept.values_mut().next().unwrap().signed.signatures.clear();
        }),
        ("the chained records are not exactly those up to the chain's tip", |_, chain| chain.tip = None),
        ("the chain waits for a predecessor without holding a record, or the reverse", |_, chain| {
            chain.waiting = Some(Time::default());
        }),
        ("missed the deadline for a record (", |it, _| it.ask_due = it.now),
    ];
    for (flaw, change) in changes {
        let mut reader = waiting();
        let mut chain = reader.chains.remove(&LOG).unwrap();
        change(&mut reader, &mut chain);
        reader.chains.insert(LOG, chain);
        let said = complaint(|| {
            reader.check();
            reader.deadline().check(reader.now);
        });
        assert!(said.contains(flaw), "{said} instead of {flaw}");
    }
}
