//! Runs a real reader beside its model.

use core::time::Duration;

use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::{Identity, NodeSecret, Signature};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Input, Outbox};
use zipnet_core::types::id::Role;
use zipnet_core::types::time::Time;
use zipnet_core::{reader, step, wire};

use super::*;
use crate::sample::record;

const SECOND: Duration = Duration::from_secs(1);

/// A reader that is linked with one of three servers, and a chain of four records.
struct Watched {
    model: Reader,
    real: reader::Reader<Strict>,
    now: Time,
    servers: [Identity; 3],
    chain: Vec<Record>,
    /// What the reader has reported.
    reports: Vec<Report>,
}

impl Watched {
    fn new() -> Self {
        let mut servers = [1, 2, 3].map(|byte| Identity::from_secret(&NodeSecret::from_bytes([byte; 32])));
        servers.sort_by_key(Identity::peer);
        let (pins, params) = (Vec::from_iter(servers.iter().map(Identity::peer)), RoundParams::DEFAULT);
        let mut chain: Vec<Record> = Vec::new();
        for round in 1..=4 {
            let previous = chain.last().map(Record::digest).unwrap_or_default();
            let next = Record { servers: pins.clone(), ..record(round, previous).0 };
            chain
                .push(Record { messages: Contents::of(&params, &next).expect("it is empty").tree(), ..next });
        }
        let linked = Input::Linked { peer: pins[0], role: Role::Server };
        let config = Config { pins, min_servers: None, from: None, params, resend: SECOND };
        let (model, real) = (Reader::new(&config, false), reader::Reader::new(config, Strict));
        let mut watched = Self { model, real, now: Time::default(), servers, chain, reports: Vec::new() };
        watched.take(linked, None).expect("it asks for records");
        watched
    }

    /// The model also sees `invented`, as if the reader had reported it.
    fn take(&mut self, input: Input, invented: Option<Report>) -> Verdict {
        let mut out = Outbox::new();
        self.real.handle(self.now, input.clone(), &mut out);
        invented.into_iter().for_each(|report| out.report(report));
        let input = step::Input::Common(input);
        let turn = Turn::new(self.now, &input, &out, self.real.deadline().at);
        self.reports.extend(turn.reports().cloned());
        self.model.judge(&turn)
    }

    /// The record of this round arrives with so many signatures.
    fn receive(&mut self, round: usize, signers: usize) -> Verdict {
        let record = self.chain[round - 1].clone();
        let sign = |by: &Identity| {
            let (Record { log, round, messages, .. }, signature) = (&record, Signature([0; 64]));
            let (log, round, messages, server) = (*log, *round, *messages, by.peer());
            let own = RecordSignature { log, round, record: record.digest(), messages, server, signature };
            RecordSignature { signature: own.checkpoint().sign(by), ..own }
        };
        let signatures = self.servers[..signers].iter().map(sign).collect();
        let bytes = wire::encode(&Message::Record { record, signatures }).to_vec().into();
        self.take(Input::Received { from: self.servers[0].peer(), bytes }, None)
    }

    fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.now = self.now.after(SECOND);
            self.take(Input::Tick, None).expect("the reader keeps its rules");
        }
    }
}

#[test]
fn a_position_within_the_chain_lets_no_record_be_shown_again() {
    for repeated in [None, Some(0), Some(1), Some(2)] {
        let mut watched = Watched::new();
        (1..=3).for_each(|round| watched.receive(round, 3).unwrap());
        let second @ &Record { log, round, .. } = &watched.chain[1];
        watched.real.resume_after(log, round, second.digest());
        watched.model.resume(log, round, second.digest());
        let verdict = watched.take(Input::Tick, repeated.map(|at| watched.reports[at].clone()));
        assert_eq!(verdict.is_ok(), repeated.is_none(), "{repeated:?}: {verdict:?}");
    }
}

#[test]
fn a_provisional_record_may_be_confirmed_after_a_later_gap() {
    let mut watched = Watched::new();
    for (round, signers, seconds) in [(1, 3, 0), (2, 2, 5), (4, 3, 8), (2, 3, 0)] {
        watched.receive(round, signers).unwrap();
        watched.wait(seconds);
    }
    let [.., Report::RecordsMissing { .. }, _, Report::RecordSeen { record, confirmed: true, .. }] =
        &watched.reports[..]
    else {
        panic!("{:?}", watched.reports)
    };
    assert_eq!(record.round, Round(2));
}
