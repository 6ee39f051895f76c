//! A server countersigns only what its own process has produced.

use super::*;
use crate::crypto::key::{Identity, NodeSecret};
use crate::signatures::attestation::BootKey;
use crate::signatures::countersign::{Countersignatures, Exchange, Kind, Request, Topic};
use crate::signatures::signed::Signed;
use crate::types::id::UniqueId;
use crate::wire::message::Record;

fn attested() -> Play {
    let mut play = Play::new();
    play.cast.servers[0].keyring.attest_by(BootKey::from_seed(&[1; 32]));
    play.go(Step::Enrolled);
    play
}

fn countersigned(effects: &[Effect]) -> Vec<Countersignatures> {
    let own = |effect: &Effect| match effect {
        Effect::Exchange { exchange, .. } => match &**exchange {
            Exchange::Signatures(own) => Some(own.clone()),
            _ => None,
        },
        _ => None,
    };
    effects.iter().filter_map(own).collect()
}

fn countersigned_kinds(effects: &[Effect]) -> Vec<Kind> {
    countersigned(effects).iter().map(|own| own.topic.kind).collect()
}

#[test]
fn only_an_attested_server_countersigns_headers_records_and_disclaimers() {
    let is_new =
        |effect: &Effect| matches!(effect, Effect::Exchange { .. } | Effect::Work(Job::Countersign(_)));
    assert!(!Play::new().go(Step::Confirmed).iter().any(is_new));

    let mut play = attested();
    let mut effects = play.go(Step::Live);
    let (open, me) = (play.open(), play.cast.server(0));
    effects.extend(play.go(Step::Confirmed));
    let [header, record] = &countersigned(&effects)[..] else { panic!("{effects:?}") };
    let listed = &open.header.servers[0];
    assert!(header.confirms(listed, &open.signatures[&me].signed_digest(), &Strict));
    assert!(record.confirms(listed, &play.server.committee().records()[0].digest, &Strict));

    play.go(Step::Live);
    let effects = play.open_next();
    assert_eq!(countersigned_kinds(&effects), [Kind::Disclaimer, Kind::Header]);
    let (_, Message::Disclaimed { disclaimers }) = &sent(&effects)[0] else { panic!("{effects:?}") };
    assert!(countersigned(&effects)[0].confirms(listed, &disclaimers[0].signed_digest(), &Strict));
}

#[test]
fn countersignatures_are_resent_on_a_new_link_and_on_request_but_not_after_a_restart() {
    let mut play = attested();
    let made = countersigned(&play.go(Step::Confirmed));
    let (peer, role) = (play.cast.aggregator.peer(), Role::Aggregator);
    assert_eq!(countersigned(&play.feed(machine::Input::Linked { peer, role })), made);
    let topic = Topic { log: LOG, round: Round(1), kind: Kind::Record };
    let wanted = |from| machine::Input::Exchanged { from, exchange: Exchange::Wanted(topic).into() };
    assert_eq!(countersigned(&play.feed(wanted(peer))), made[1..]);
    assert_eq!(refusals(&play.feed(wanted(play.cast.server(1)))), [Refused::NotAggregator]);
    play.restart(Strict);
    assert_eq!(countersigned(&play.feed(wanted(peer))), []);
}

#[test]
fn a_record_with_a_partial_of_the_host_is_not_countersigned() {
    let mut play = attested();
    play.go(Step::Live);
    play.commit_next(Step::Aggregated);
    let Some(Command::SubmitPartial(mut forged)) = play.proposed.pop_front() else { panic!("it unblinds") };
    forged.body[0] ^= 1;
    let secrets = (0..5).map(|number| UniqueId::from_text(&alloc::format!("server {number}")).0);
    let mut keys = secrets.map(|secret| Identity::from_secret(&NodeSecret::from_bytes(secret)));
    forged.signature = keys.find(|key| key.peer() == forged.server).unwrap().sign(&forged.digest());
    play.commit(&Command::SubmitPartial(forged));
    let effects = play.take(Step::Finalized);
    assert!(kinds(&effects).contains(&"sign-record"), "the log accepts the forgery");
    assert_eq!(countersigned(&effects), []);
}

#[test]
fn the_keyring_countersigns_nothing_that_it_has_not_produced() {
    // The same keys and log, one step further.
    let mut twin = attested();
    twin.go(Step::Finalized);
    let record = Arc::clone(&twin.server.committee().records()[0].record);
    let mut play = attested();
    let signs = |play: &mut Play, request| {
        play.cast.servers[0].keyring.perform(&Job::Countersign(request), || [0; 32])
            != Done::Countersigned(None)
    };
    assert!(!signs(&mut play, Request::Header(record.header)), "the header is not signed yet");
    play.go(Step::Live);
    assert!(signs(&mut play, Request::Header(record.header)));
    assert!(!signs(&mut play, Request::Header(Digest([9; 32]))));
    assert!(!signs(&mut play, Request::Disclaimer(record.header)), "it is not disclaimed");
    assert!(!signs(&mut play, Request::Record(Arc::clone(&record))), "there is no partial yet");
    play.go(Step::Aggregated);
    assert!(!signs(&mut play, Request::Disclaimer(record.header)), "it has a partial");
    let changes: [fn(&mut Record); 4] = [
        |record| record.header.0[0] ^= 1,
        |record| record.aggregate.0[0] ^= 1,
        |record| record.partials[0].0[0] ^= 1,
        |record| record.partials.swap(0, 1),
    ];
    for change in changes {
        assert!(!signs(&mut play, Request::Record(changed(&*record, change).into())));
    }
    let other = changed(&*record, |record| record.participants = Bitmap::new(3)).into();
    let mut out = Outbox::new();
    play.server.countersign_record(&other, &mut out);
    assert!(out.is_empty(), "the participants differ");
    assert!(signs(&mut play, Request::Record(Arc::clone(&record))));
    assert!(!signs(&mut play, Request::Record(record)), "one record per round");
}

#[test]
fn no_partial_is_requested_before_the_own_header_signature_is_known() {
    let mut play = attested();
    play.feed(Input::Refuse { clients: [play.cast.client(1)].into() });
    // Consensus applies a whole batch before the keyring gets to the first job.
    let (header, mut jobs, mut index) = (play.header(), Vec::new(), u64::try_from(play.log.len()).unwrap());
    let mut apply = |play: &mut Play, command: Command| {
        index += 1;
        let (command, mut out) = (wire::encode_command(&command).to_vec(), Outbox::new());
        play.server.handle(play.now, Input::Committed { index, command }, &mut out);
        jobs.extend(out.iter().cloned());
    };
    apply(&mut play, Command::OpenRound(header.clone()));
    // The host signs in its guest's name, and refuses no client.
    apply(&mut play, Command::SignHeader(Cast::new().servers[0].sign_header(&header, &[])));
    for server in [1, 2] {
        let signature = play.cast.servers[server].sign_header(&header, &[]);
        apply(&mut play, Command::SignHeader(signature));
    }
    let open = play.open();
    let aggregate = play.cast.fold(&open, &[0, 1], b"x");
    apply(&mut play, Command::SubmitAggregate(aggregate));
    assert!(play.open().aggregate.is_some());
    assert!(
        jobs.iter().any(|job| matches!(job, Effect::Work(Job::SignHeader { refused, .. }) if refused.get(1)))
    );
    assert!(!jobs.iter().any(|job| matches!(job, Effect::Work(Job::MakePartial { .. }))));
}
