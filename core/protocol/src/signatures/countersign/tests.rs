//! Tests countersignatures at a client that requires them and at the aggregator, with servers whose hosts know their
//! identity keys.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use alloc::collections::VecDeque;
use alloc::string::ToString;
use alloc::vec;
use core::time::Duration;

use super::*;
use crate::aggregator::{self, Aggregator};
use crate::checks::Strict;
use crate::client::{self, Client, DISCLAIM_PATIENCE};
use crate::committee::OpenRound;
use crate::committee::tests::cast::{Cast, LOG, Member, Stage, Step, changed};
use crate::crypto::pad::PadParty;
use crate::layout::fold::xor_into;
use crate::machine::{Done, Effect, Input, Job, Outbox, Outcome, Report, RequestId};
use crate::signatures::attestation::BootKey;
use crate::signatures::signed::{Signed, SignedRecord};
use crate::types::bitmap::Bitmap;
use crate::types::id::{Epoch, Role};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire;
use crate::wire::message::{Command, Disclaimer, LiveHeader, Message};

const RESEND: Duration = Duration::from_secs(1);

fn boot(server: usize) -> BootKey {
    BootKey::from_seed(&[u8::try_from(server).unwrap(); 32])
}

/// Three attested servers, with round 1 live.
fn stage() -> Stage {
    let mut cast = Cast::new();
    for (place, server) in cast.servers.iter_mut().enumerate() {
        server.keyring.attest_by(boot(place));
        server.renew(1);
    }
    let mut stage = Stage::with(cast, Strict);
    stage.go(Step::Live);
    stage
}

fn topic(kind: Kind) -> Topic {
    Topic { log: LOG, round: Round(1), kind }
}

fn exchanges(effects: &[Effect]) -> Vec<(PeerId, Exchange)> {
    let exchange = |effect: &Effect| match effect {
        Effect::Exchange { to, exchange } => Some((*to, Exchange::clone(exchange))),
        _ => None,
    };
    effects.iter().filter_map(exchange).collect()
}

fn envelope(effects: &[Effect]) -> Option<Vec<u8>> {
    effects.iter().find_map(|effect| match effect {
        Effect::Send { bytes, .. } => Some(wire::decode_envelope(bytes)?.unwrap().body.to_vec()),
        _ => None,
    })
}

fn outcome(effects: &[Effect]) -> Option<Outcome> {
    effects.iter().find_map(|effect| match effect {
        Effect::Report(Report::Published { outcome, .. }) => Some(*outcome),
        _ => None,
    })
}

/// A client that pins all servers and has one message to publish.
struct Publisher {
    stage: Stage,
    open: OpenRound,
    client: Client<Strict>,
    now: Time,
}

impl Publisher {
    fn new(requires: bool) -> Self {
        let stage = stage();
        let config = client::Config {
            me: stage.cast.client(0),
            instance: Cast::INSTANCE,
            epoch: Epoch(1),
            pins: stage.cast.voters().into_iter().collect(),
            min_servers: None,
            gates_servers: true,
            cadence: 1,
            params: Cast::config().params,
            queue_max: 4,
            resend: RESEND,
            rekey_after: Duration::from_secs(3600),
            key_age_max: Duration::from_secs(7200),
        };
        let mut it = Self { open: stage.open(), stage, client: Client::new(config, Strict), now: Time(0) };
        if requires {
            it.feed(client::Input::RequireCountersignatures);
        }
        it.link();
        it.feed(client::Input::Publish { request: RequestId(1), payload: b"my bid".to_vec() });
        it
    }

    /// Returns a client that has sealed its message in round 1, and the envelope's body.
    fn sealed(requires: bool) -> (Self, Vec<u8>) {
        let mut it = Self::new(requires);
        it.countersign(Kind::Header, &it.header_digests(), &[0, 1, 2]);
        let body = envelope(&it.show(it.open.live().unwrap())).unwrap();
        (it, body)
    }

    fn feed(&mut self, input: impl Into<client::Input>) -> Vec<Effect> {
        let (mut inputs, mut effects, mut out) = (VecDeque::from([input.into()]), Vec::new(), Outbox::new());
        while let Some(input) = inputs.pop_front() {
            self.client.handle(self.now, input, &mut out);
            while let Some(effect) = out.pop() {
                let me = &mut self.stage.cast.clients[0];
                if let Effect::Work(job) = &effect {
                    let done = match job {
                        Job::MakeBundle { .. } => Done::BundleMade(me.bundle.clone()),
                        _ => me.keyring.perform(job, || [0; 32]),
                    };
                    inputs.push_back(Input::Done(done).into());
                }
                effects.push(effect);
            }
        }
        effects
    }

    fn aggregator(&self) -> PeerId {
        self.stage.cast.aggregator.peer()
    }

    fn link(&mut self) -> Vec<Effect> {
        self.feed(Input::Linked { peer: self.aggregator(), role: Role::Aggregator })
    }

    fn wait(&mut self, duration: Duration) -> Vec<Effect> {
        self.now = self.now.after(duration);
        self.feed(Input::Tick)
    }

    fn hear(&mut self, message: &Message) -> Vec<Effect> {
        self.feed(Input::Received { from: self.aggregator(), bytes: wire::encode(message).to_vec().into() })
    }

    /// Shows a header, and admits the quotes that the client has no verdict on.
    fn show(&mut self, live: LiveHeader) -> Vec<Effect> {
        let place = self.open.clients.proof(&self.stage.cast.client(0));
        let mut effects = self.hear(&Message::LiveFor { live: live.into(), place });
        for server in self.client.unjudged() {
            effects.extend(self.feed(client::Input::ServerJudged { server, admitted: true }));
        }
        effects
    }

    fn header_digests(&self) -> Vec<Digest> {
        self.open.signatures.values().map(Signed::signed_digest).collect()
    }

    fn receive(&mut self, topic: Topic, signatures: Vec<(PeerId, Signature)>) -> Vec<Effect> {
        let exchange = Exchange::Signatures(Countersignatures { topic, signatures }).into();
        self.feed(Input::Exchanged { from: self.aggregator(), exchange })
    }

    /// Delivers these guests' countersignatures. `covered` is in roster order.
    fn countersign(&mut self, kind: Kind, covered: &[Digest], servers: &[usize]) -> Vec<Effect> {
        let sign = |place: &usize| {
            let server = self.stage.cast.server(*place);
            (server, boot(*place).countersign(kind, &server, &covered[*place]))
        };
        self.receive(topic(kind), servers.iter().map(sign).collect())
    }

    /// Disclaimers of round 1, signed with the identity keys.
    fn disclaimers(&mut self) -> Vec<Disclaimer> {
        let job = Job::Disclaim { key_epoch: Epoch(1), log: LOG, round: Round(1), header: self.open.digest };
        let sign = |server: &mut Member| {
            let Done::Disclaimed(signed) = server.keyring.perform(&job, || [0; 32]) else {
                panic!("withheld")
            };
            signed
        };
        self.stage.cast.servers[..3].iter_mut().map(sign).collect()
    }

    /// The guests finish round 1 with this envelope of the client.
    fn finish(&mut self, mut sum: Vec<u8>) -> Record {
        let Self { stage, open, .. } = self;
        for client in [1, 2] {
            xor_into(&mut sum, &stage.cast.clients[client].seal(&open.header, None));
        }
        let aggregate =
            stage.cast.aggregator.aggregate(&open.header, Bitmap::from_ones(3, 0..3).unwrap(), sum);
        stage.accepts(&Command::SubmitAggregate(aggregate));
        stage.take(Step::Finalized);
        Record::clone(&stage.machine.records()[0].record)
    }

    /// Shows a record that is signed with all identity keys.
    fn show_record(&mut self, record: &Record) -> Vec<Effect> {
        let kept = SignedRecord::new(Arc::new(record.clone()));
        let signatures = self.stage.cast.servers[..3].iter_mut().map(|it| it.sign_record(&kept)).collect();
        self.hear(&Message::Record { record: record.clone(), signatures })
    }
}

/// The answers were computed with `derive` of the Python reference.
#[test]
fn each_kind_is_countersigned_under_its_own_context() {
    let digests = Kind::ALL.map(|kind| kind.digest(&PeerId([1; 32]), &Digest([2; 32])).to_string());
    assert_eq!(
        digests,
        [
            "8ff417cd7a28cd28b6873371ab6fa02933aa8acb36f2e2c4e81327ea1d697d5f",
            "a0a35e9c72cf7513af21282fff9433c56fbb9e9cab56f628b89d82e803e441c2",
            "f8f2af82f4cdd7bfe5659212fc5faa0943fb59c7f5f0f07ba7e00426febc8e8a"
        ]
    );
}

#[test]
fn a_requiring_client_seals_only_with_every_countersignature() {
    let mut it = Publisher::new(true);
    let wanted = [(it.aggregator(), Exchange::Wanted(topic(Kind::Header)))];
    let (covered, last) = (it.header_digests(), it.stage.cast.server(2));
    let effects = it.show(it.open.live().unwrap());
    assert_eq!((envelope(&effects), &exchanges(&effects)[..]), (None, &wanted[..]));
    assert_eq!(envelope(&it.countersign(Kind::Header, &covered, &[0, 1])), None);
    for forged in [
        boot(9).countersign(Kind::Header, &last, &covered[2]),
        boot(2).countersign(Kind::Disclaimer, &last, &covered[2]),
        boot(2).countersign(Kind::Header, &last, &covered[1]),
    ] {
        assert_eq!(envelope(&it.receive(topic(Kind::Header), vec![(last, forged)])), None);
    }
    assert_eq!(it.client.uncountersigned(), None, "it is not late yet");
    assert_eq!(exchanges(&it.wait(RESEND)), wanted, "a lost answer is requested again");
    assert_eq!(it.client.uncountersigned(), Some(&(Round(1), vec![last])));
    assert_eq!(exchanges(&it.link()), wanted, "a new link needs a new subscription");
    assert!(envelope(&it.countersign(Kind::Header, &covered, &[2])).is_some());
    assert_eq!(it.client.uncountersigned(), None);
}

#[test]
fn a_host_cannot_change_the_clients_that_its_guest_refuses() {
    let mut it = Publisher::new(true);
    let mut live = it.open.live().unwrap();
    live.signatures[0] = it.stage.cast.servers[0].sign_header(&live.header, &[1]);
    it.countersign(Kind::Header, &it.header_digests(), &[0, 1, 2]);
    assert_eq!(envelope(&it.show(live)), None);
    assert!(envelope(&it.show(it.open.live().unwrap())).is_some());
}

#[test]
fn hosts_cannot_list_their_own_boot_keys_with_admitted_round_keys() {
    let (mut it, _) = Publisher::sealed(true);
    let mut header = changed(&*it.open.header, |header| header.round = Round(2));
    for (listed, server) in header.servers.iter_mut().zip(&it.stage.cast.servers) {
        listed.boot = Some(boot(9).vouch(&server.bundle));
        assert!(
            listed.boot_key(&Cast::INSTANCE).is_some()
                && PadParty::from(&*listed) == PadParty::from(&server.bundle)
        );
    }
    let signatures: Vec<_> =
        it.stage.cast.servers[..3].iter_mut().map(|it| it.sign_header(&header, &[])).collect();
    let forged = signatures
        .iter()
        .map(|it| (it.server, boot(9).countersign(Kind::Header, &it.server, &it.signed_digest())));
    it.receive(Topic { round: Round(2), ..topic(Kind::Header) }, forged.collect());
    assert_eq!(envelope(&it.show(LiveHeader { header, signatures })), None);
    assert_eq!(it.client.untrusted().unwrap().reason, Refused::UnfitServer);
}

#[test]
fn a_requiring_client_hands_a_message_back_only_after_countersigned_disclaimers() {
    for requires in [false, true] {
        let (mut it, _) = Publisher::sealed(requires);
        let disclaimers = it.disclaimers();
        let covered: Vec<_> = disclaimers.iter().map(Signed::signed_digest).collect();
        it.hear(&Message::Disclaimed { disclaimers });
        it.countersign(Kind::Disclaimer, &covered, &[0, 1]);
        assert_eq!(it.client.backlog(), if requires { (0, 1) } else { (0, 0) });
        it.countersign(Kind::Disclaimer, &covered, &[2]);
        assert_eq!(it.client.backlog(), (0, 0));
    }
}

#[test]
fn a_requiring_client_takes_no_outcome_from_a_record_of_hosts() {
    let excluded: fn(&mut Record) = |record| record.participants = Bitmap::from_ones(3, 1..3).unwrap();
    let landed: fn(&mut Record) = |record| record.index += 1;
    for forge in [excluded, landed] {
        for requires in [false, true] {
            let (mut it, body) = Publisher::sealed(requires);
            let record = it.finish(body);
            it.countersign(Kind::Record, &[record.digest(); 3], &[0, 1, 2]);
            it.show_record(&changed(&record, forge));
            assert_eq!(it.client.backlog(), if requires { (0, 1) } else { (0, 0) });
        }
    }
}

#[test]
fn a_message_lands_whether_its_record_or_the_countersignatures_arrive_first() {
    for is_record_first in [false, true] {
        let (mut it, body) = Publisher::sealed(true);
        let record = it.finish(body);
        if is_record_first {
            assert_eq!(outcome(&it.show_record(&record)), None);
        }
        let mut effects = it.countersign(Kind::Record, &[record.digest(); 3], &[0, 1, 2]);
        if !is_record_first {
            effects = it.show_record(&record);
        }
        assert_eq!(outcome(&effects), Some(Outcome::Landed));
    }
}

#[test]
fn without_the_countersignature_of_a_restarted_server_the_outcome_is_unknown() {
    let (mut it, _) = Publisher::sealed(true);
    let disclaimers = it.disclaimers();
    it.countersign(Kind::Disclaimer, &Vec::from_iter(disclaimers.iter().map(Signed::signed_digest)), &[0, 1]);
    it.hear(&Message::Disclaimed { disclaimers });
    it.stage.open_next();
    it.stage.take(Step::Live);
    let live = it.stage.open().live().unwrap();
    let signed = live.signatures.iter().enumerate().map(|(place, it)| {
        (it.server, boot(place).countersign(Kind::Header, &it.server, &it.signed_digest()))
    });
    it.receive(Topic { round: Round(2), ..topic(Kind::Header) }, signed.collect());
    let is_cover = |effect: &Effect| matches!(effect, Effect::Work(Job::Seal { cover: true, .. }));
    assert!(it.show(live).iter().any(is_cover), "the message is not sent again");
    assert_eq!(outcome(&it.wait(RESEND * DISCLAIM_PATIENCE)), Some(Outcome::Unknown));
}

#[test]
fn the_aggregator_relays_countersignatures_only_to_clients_that_ask() {
    let stage = stage();
    let (cast, topic) = (&stage.cast, topic(Kind::Header));
    let config = aggregator::Config {
        me: cast.aggregator.peer(),
        instance: Cast::INSTANCE,
        epoch: Epoch(1),
        params: Cast::config().params,
        pins: cast.voters().into_iter().collect(),
        bootstrap: vec![],
        believed: aggregator::TrustedServers::default(),
        fold_deadline: Some(RESEND),
        resend: RESEND,
        expire_after: RESEND,
    };
    let mut aggregator = Aggregator::new(config, Strict);
    let mut feed = |input| {
        let mut out = Outbox::new();
        aggregator.handle(Time(0), input, &mut out);
        exchanges(&Vec::from_iter(out.iter().cloned()))
    };
    let set = |servers: &[usize]| {
        let signatures = servers.iter().map(|server| (cast.server(*server), Signature([7; 64]))).collect();
        Exchange::Signatures(Countersignatures { topic, signatures })
    };
    let from = |from, exchange: Exchange| Input::Exchanged { from, exchange: exchange.into() };
    for place in 0..4 {
        feed(Input::Linked { peer: cast.server(place), role: Role::Server });
        feed(Input::Linked { peer: cast.client(place), role: Role::Client });
    }
    let (client, wanted) = (cast.client(0), Exchange::Wanted(topic));

    // One arrives before the header. The others are in another peer's name, or come from an untrusted server.
    feed(from(cast.server(0), set(&[0, 1])));
    feed(from(cast.server(3), set(&[3])));
    feed(from(client, set(&[2])));
    assert_eq!(feed(from(client, wanted.clone())), [(client, set(&[0]))]);

    let bytes = wire::encode(&Message::Live(stage.open().live().unwrap())).to_vec().into();
    assert_eq!(feed(Input::Received { from: cast.server(0), bytes }), []);
    assert_eq!(feed(from(cast.server(1), set(&[1]))), []);
    let answer = (client, set(&[0, 1]));
    assert_eq!(feed(from(client, wanted.clone())), [(cast.server(2), wanted.clone()), answer.clone()]);
    assert_eq!(feed(from(client, wanted.clone())), [answer], "servers are asked once per interval");

    feed(from(cast.client(1), wanted.clone()));
    feed(Input::Unlinked { peer: cast.client(1) });
    assert_eq!(feed(from(cast.server(2), set(&[2]))), [(client, set(&[0, 1, 2]))]);
    assert_eq!(feed(from(cast.server(2), set(&[2]))), [], "they are forwarded once");
    assert_eq!(feed(from(cast.client(2), wanted)), [(cast.client(2), set(&[0, 1, 2]))]);
}
