//! Tests that the aggregator's invariant checks detect each kind of corrupted state.
#![expect(clippy::unwrap_used, reason = "a test that meets something else has failed")]

use alloc::vec;

use super::participants::Participants;
use super::*;
use crate::checks::Strict;
use crate::committee::tests::cast::{Cast, LOG, OTHER_LOG, Stage as Committee, Step, complaint};
use crate::crypto::key::Signature;

/// An aggregator that folds a live round.
fn folding() -> (Aggregator<Strict>, Committee) {
    let committee = Committee::at(Step::Live);
    let Committee { cast, machine, .. } = &committee;
    let config = Config {
        me: cast.aggregator.peer(),
        instance: Cast::INSTANCE,
        epoch: Epoch(1),
        params: Cast::config().params,
        pins: vec![],
        bootstrap: vec![],
        believed: TrustedServers::default(),
        fold_deadline: Some(Duration::from_secs(2)),
        resend: Duration::from_secs(1),
        expire_after: Duration::from_secs(60),
    };
    let mut aggregator = Aggregator::new(config, Strict);
    let (server, registry) = (cast.server(0), machine.clients());
    let registry = Message::Registry {
        log: LOG,
        version: registry.version(),
        counter: registry.counter(),
        clients: registry.bundles().to_vec(),
    };
    let live = Message::Live(machine.open().unwrap().live().unwrap());
    let said = |message| Input::Received { from: server, bytes: wire::encode(message).to_vec().into() };
    for input in [
        Input::Tick,
        Input::Done(Done::BundleMade(cast.aggregator.bundle.clone())),
        Input::Linked { peer: server, role: Role::Server },
        said(&registry),
        said(&live),
    ] {
        aggregator.handle(Time::default(), input, &mut Outbox::new());
    }
    (aggregator, committee)
}

#[test]
fn every_flaw_of_an_aggregator_is_noticed() {
    type Change = (&'static str, fn(&mut Aggregator<Strict>, &mut Committee));
    fn batch(register: Vec<PeerId>, counter: u64) -> Option<Batch> {
        let (barred, retry) = (BTreeMap::new(), Retry::at(Time::NEVER));
        Some(Batch { counter: Counter(counter), register, expire: vec![], barred, message: None, retry })
    }
    let changes: [Change; 17] = [
        ("is not later than the current bundle's", |it, _| {
            it.bundle.request(Epoch(1), false, &mut Outbox::new())
        }),
        ("earlier logs are kept, above the limit", |it, _| {
            it.rounds.extend([(LOG, Round(1)); LOGS_KEPT + 1])
        }),
        ("the two indexes of absent clients differ in length", |it, _| it.absent.corrupt_index()),
        ("records are kept, above the limit", |it, committee| {
            committee.go(Step::Finalized);
            it.records.overfill(committee.machine.records().back().unwrap().clone());
        }),
        ("headers are kept, above the limit", |it, _| {
            let known = it.headers.back().unwrap().clone();
            it.headers.extend(core::iter::repeat_n(known, HEADERS_KEPT));
        }),
        ("retirement notices are kept, above the limit", |it, committee| {
            let said = committee.cast.servers[1].announce(9, AnnouncedState::Leaving);
            let said = said.verified(&Strict).unwrap().cloned();
            it.farewells.extend((0..100).map(|number| (PeerId([number; 32]), said)));
        }),
        ("registry versions are kept, above the limit", |it, _| it.replicas.repeat_newest(REPLICAS_KEPT)),
        ("the stored registry versions are not in increasing order", |it, _| it.replicas.repeat_newest(1)),
        ("the aggregator has a client registry, but no log", |it, _| it.log = None),
        ("the newest record is not from the current log", |it, committee| {
            committee.go(Step::Finalized);
            let mut signed = committee.machine.records().back().unwrap().clone();
            Arc::make_mut(&mut signed.record).log = OTHER_LOG;
            it.records.insert(signed);
        }),
        ("the client batch size", |it, _| it.batch_len = 0),
        ("changes, outside 1 to", |it, _| it.batch = batch(vec![], 9)),
        ("is still outstanding although the registry has reached its counter", |it, _| {
            it.batch = batch(vec![it.config.me], 1)
        }),
        ("is from another log than the current one", |it, _| {
            it.current.as_mut().unwrap().parts_mut().0.log = OTHER_LOG;
        }),
        ("does not have the newest header", |it, _| it.headers.clear()),
        ("participants, but only", |it, _| {
            let (_, participants) = it.current.as_mut().unwrap().parts_mut();
            *participants = Participants::new(9);
            (0..9).for_each(|place| participants.insert(place, Signature::default()));
        }),
        ("missed the deadline for a record (", |it, _| it.records.expect(Round(1), it.now)),
    ];
    for (flaw, change) in changes {
        let (mut aggregator, mut committee) = folding();
        change(&mut aggregator, &mut committee);
        let said = complaint(|| {
            aggregator.check();
            aggregator.deadline().check(aggregator.now);
        });
        assert!(said.contains(flaw), "{said} instead of {flaw}");
    }
}
