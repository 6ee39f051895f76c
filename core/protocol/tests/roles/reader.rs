//! Which records a reader accepts, and its reasons for refusing the others.

use std::time::Duration;

use zipnet_core::checks::Strict;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Effect, Input, Report};
use zipnet_core::reader::{CONFIRM_PATIENCE, Config, GAP_PATIENCE, Reader, START_PATIENCE};
use zipnet_core::signatures::descriptor::Pins;
use zipnet_core::signatures::evidence::{Contradiction, NoEvidence};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire;
use zipnet_core::wire::message::{Message, Record, RecordSignature};

use super::cast::{Cast, Plan, Play, RESEND, aggregator, refusals, sent};
use crate::fixture::{LOG, changed};

type Stage = Play<Reader<Strict>>;

fn linked(change: impl Fn(&Cast, &mut Config)) -> Stage {
    let cast = Cast::new();
    let mut config = cast.reader_config();
    change(&cast, &mut config);
    let mut play = Play::new(cast, Reader::new(config, Strict));
    play.feed(play.cast.link("aggregator"));
    play
}

/// A record of `round` with this roster, which names `previous` as its predecessor.
fn record(cast: &mut Cast, round: u64, previous: Digest, roster: &[usize]) -> Record {
    let plan = Plan { roster: roster.to_vec(), previous: (round - 1, previous), ..Plan::round(round) };
    cast.covered_round(&plan).1
}

/// A reader with the default configuration, and a chain of `count` records that it has not seen yet.
fn with_chain(count: u64) -> (Stage, Vec<Record>) {
    let mut play = linked(|_, _| ());
    let records = chain(&mut play.cast, count);
    (play, records)
}

/// Records 1 to `count`, each naming the one before it.
fn chain(cast: &mut Cast, count: u64) -> Vec<Record> {
    let mut previous = Digest::default();
    let mut records = Vec::new();
    for round in 1..=count {
        let record = record(cast, round, previous, &[0, 1, 2]);
        previous = record.digest();
        records.push(record);
    }
    records
}

fn hear(play: &mut Stage, record: &Record, signatures: Vec<RecordSignature>) -> Vec<Effect> {
    let from = aggregator(play);
    play.hear(from, &Message::Record { record: record.clone(), signatures })
}

/// Delivers a record with the signatures of its whole roster.
fn hear_signed(play: &mut Stage, record: &Record) -> Vec<Effect> {
    hear_signed_by(play, record, &[0, 1, 2])
}

fn hear_signed_by(play: &mut Stage, record: &Record, signers: &[usize]) -> Vec<Effect> {
    let signatures = play.cast.sign_record(record, signers);
    hear(play, record, signatures)
}

fn seen(effects: &[Effect]) -> Vec<(u64, bool)> {
    let seen = |effect: &Effect| match effect {
        Effect::Report(Report::RecordSeen { record, confirmed, .. }) => Some((record.round.0, *confirmed)),
        _ => None,
    };
    effects.iter().filter_map(seen).collect()
}

fn missing(effects: &[Effect]) -> Vec<(u64, u64)> {
    let gap = |effect: &Effect| match effect {
        Effect::Report(Report::RecordsMissing { from, oldest, .. }) => Some((from.0, oldest.0)),
        _ => None,
    };
    effects.iter().filter_map(gap).collect()
}

fn wanted(effects: &[Effect]) -> Vec<(PeerId, u64)> {
    let from = |(to, message)| match message {
        Message::RecordsWanted { from } => Some((to, from.0)),
        _ => None,
    };
    sent(effects).into_iter().filter_map(from).collect()
}

#[test]
fn each_forged_record_is_refused_for_its_own_reason() {
    type Forge = fn(&mut Cast, &mut Record, &mut Vec<RecordSignature>);
    let table: [(&str, Forge, Refused); 18] = [
        ("an altered slot", |_, r, _| r.broadcast[3] ^= 1, Refused::BadSignature),
        ("another log", |_, r, _| r.log = LogId([9; 32]), Refused::BadSignature),
        ("another header", |_, r, _| r.header.0[0] ^= 1, Refused::BadSignature),
        ("another participant", |_, r, _| r.participants = Bitmap::new(3), Refused::BadSignature),
        ("another predecessor", |_, r, _| r.previous.0[0] ^= 1, Refused::BadSignature),
        ("no signature", |_, _, s| s.clear(), Refused::BadSignature),
        ("one signature of three", |_, _, s| s.truncate(1), Refused::BadSignature),
        ("an altered signature", |_, _, s| s[2].signature.0[9] ^= 1, Refused::BadSignature),
        ("a signature of another round", |_, _, s| s[0].round = Round(7), Refused::BadSignature),
        ("a signature twice", |_, _, s| s[1] = s[0], Refused::Duplicate),
        ("another's signature", |_, _, s| s[0].server = PeerId([7; 32]), Refused::NotInRoster),
        ("a stranger's signature", |c, r, s| s.extend(c.sign_record(r, &[3])), Refused::NotInRoster),
        ("too short", |_, r, _| r.broadcast.truncate(5), Refused::WrongLength),
        ("round 0", |_, r, _| r.round = Round(0), Refused::WrongRound),
        ("an unsorted roster", |_, r, _| r.servers.swap(0, 1), Refused::UnsortedRoster),
        ("a server twice", |_, r, _| r.servers[1] = r.servers[0], Refused::UnsortedRoster),
        ("no roster", |_, r, _| r.servers.clear(), Refused::UnsortedRoster),
        (
            "a roster of strangers",
            |c, r, s| {
                r.servers = vec![c.server(3)];
                *s = c.sign_record(r, &[3]);
            },
            Refused::WrongRoster,
        ),
    ];
    for (what, forge, reason) in table {
        let (mut play, records) = with_chain(2);
        assert_eq!(seen(&hear_signed(&mut play, &records[0])), [(1, true)]);
        let mut forged = records[1].clone();
        let mut signatures = play.cast.sign_record(&forged, &[0, 1, 2]);
        forge(&mut play.cast, &mut forged, &mut signatures);
        let effects = hear(&mut play, &forged, signatures);
        assert_eq!((seen(&effects), refusals(&effects)), (vec![], vec![reason]), "{what}");
        // The valid record is still accepted.
        assert_eq!(seen(&hear_signed(&mut play, &records[1])), [(2, true)], "{what}");
    }
}

#[test]
fn no_byte_of_a_record_or_its_signatures_may_differ() {
    let (mut play, records) = with_chain(2);
    hear_signed(&mut play, &records[0]);
    let signatures = play.cast.sign_record(&records[1], &[0, 1, 2]);
    let bytes = wire::encode(&Message::Record { record: records[1].clone(), signatures });
    let from = aggregator(&play);
    for place in 0..bytes.len() {
        for mask in [1, 0x80] {
            let mut bytes = bytes.to_vec();
            bytes[place] ^= mask;
            let effects = play.feed(Input::Received { from, bytes: bytes.into() });
            assert_eq!(seen(&effects), [], "byte {place}");
            assert_eq!(refusals(&effects).len(), 1, "byte {place}");
        }
    }
    assert_eq!(seen(&play.feed(Input::Received { from, bytes: bytes.to_vec().into() })), [(2, true)]);
}

#[test]
fn no_byte_of_a_late_signature_may_differ() {
    let (mut play, records) = with_chain(1);
    let signatures = play.cast.sign_record(&records[0], &[0, 1, 2]);
    hear(&mut play, &records[0], signatures[..2].to_vec());
    let bytes = wire::encode(&Message::RecordSigned { signatures: signatures[2..].to_vec() });
    let from = aggregator(&play);
    for place in 0..bytes.len() {
        let mut bytes = bytes.to_vec();
        bytes[place] ^= 1;
        assert_eq!(seen(&play.feed(Input::Received { from, bytes: bytes.into() })), [], "byte {place}");
    }
    assert_eq!(seen(&play.feed(Input::Received { from, bytes: bytes.to_vec().into() })), [(1, true)]);
}

#[test]
fn records_are_shown_in_the_order_of_their_chain() {
    let (mut play, records) = with_chain(5);
    let order = [1, 0, 4, 3, 2];
    let shown: Vec<_> =
        order.iter().flat_map(|index| seen(&hear_signed(&mut play, &records[*index]))).collect();
    assert_eq!(shown, [(1, true), (2, true), (3, true), (4, true), (5, true)]);
    assert_eq!(play.machine.tip(), Some((LOG, Round(5), records[4].digest())));
    assert_eq!(play.machine.held().count(), 0);
}

#[test]
fn a_later_record_does_not_overtake_one_that_waits_for_signatures() {
    let (mut play, records) = with_chain(2);
    assert_eq!(seen(&hear_signed_by(&mut play, &records[0], &[0, 1])), []);
    assert_eq!(seen(&hear_signed(&mut play, &records[1])), []);
    assert_eq!(seen(&play.wait(RESEND * CONFIRM_PATIENCE)), [(1, false), (2, true)]);
}

#[test]
fn a_gap_is_reported_and_never_bridged() {
    let (mut play, records) = with_chain(6);
    hear_signed(&mut play, &records[0]);
    for record in &records[3..5] {
        assert_eq!(seen(&hear_signed(&mut play, record)), []);
    }
    assert_eq!(play.machine.held().count(), 2);
    let effects = play.wait(RESEND * (GAP_PATIENCE - 1));
    assert_eq!((seen(&effects), missing(&effects)), (vec![], vec![]));
    let effects = play.wait(RESEND);
    assert_eq!(missing(&effects), [(2, 4)]);
    assert_eq!(seen(&effects), [(4, true), (5, true)]);
    // The missing record arrives too late to be delivered in order, and is ignored.
    let effects = hear_signed(&mut play, &records[2]);
    assert_eq!((seen(&effects), refusals(&effects)), (vec![], vec![]));
    assert_eq!(seen(&hear_signed(&mut play, &records[5])), [(6, true)]);
}

#[test]
fn the_oldest_that_can_be_had_is_named_if_an_older_one_was_asked_for() {
    for (from, named) in [(None, vec![]), (Some(Round(2)), vec![(2, 3)]), (Some(Round(3)), vec![])] {
        let mut play = linked(|_, config| config.from = from);
        let records = chain(&mut play.cast, 3);
        let mut effects = hear_signed(&mut play, &records[2]);
        effects.extend(play.wait(RESEND * START_PATIENCE));
        assert_eq!((missing(&effects), seen(&effects)), (named, vec![(3, true)]), "{from:?}");
    }
}

#[test]
fn two_records_of_a_round_are_reported_with_the_signers_of_both() {
    let (mut play, records) = with_chain(1);
    hear_signed(&mut play, &records[0]);
    let other = changed(&records[0], |it| it.broadcast[0] ^= 1);
    // An unsigned conflicting record proves no equivocation.
    assert_eq!(refusals(&hear(&mut play, &other, vec![])), [Refused::BadSignature]);
    let signatures = play.cast.sign_record(&other, &[1]);
    let effects = hear(&mut play, &other, signatures.clone());
    let told = effects.iter().find_map(|effect| match effect {
        Effect::Report(Report::RecordContradicted { log, round, seen, other, servers, evidence }) => {
            Some(((*log, *round, *seen, *other, servers.clone()), evidence.clone()))
        }
        _ => None,
    });
    let server = play.cast.server(1);
    let (told, evidence) = told.expect("it is told");
    assert_eq!(told, (LOG, Round(1), records[0].digest(), other.digest(), vec![server]));
    let [pair] = evidence[..] else { panic!("one server has signed both") };
    assert_eq!((pair.verify(), pair.server(), pair.other), (Ok(()), server, signatures[0]));
    assert_eq!(pair.one.record, records[0].digest());
    assert_eq!(refusals(&effects), [Refused::Equivocation]);
    // The conflict is reported once. A signature without its record also proves it.
    let effects = hear(&mut play, &other, signatures.clone());
    assert!(!effects.iter().any(|it| matches!(it, Effect::Report(Report::RecordContradicted { .. }))));
    let mut play = linked(|_, _| ());
    hear_signed(&mut play, &records[0]);
    let from = aggregator(&play);
    let effects = play.hear(from, &Message::RecordSigned { signatures });
    assert!(effects.iter().any(|it| matches!(it, Effect::Report(Report::RecordContradicted { .. }))));
}

/// The equivocation proofs among the effects.
fn convicted(effects: &[Effect]) -> Vec<Contradiction> {
    let pairs = effects.iter().filter_map(|effect| match effect {
        Effect::Report(Report::RecordContradicted { evidence, .. }) => Some(evidence.clone()),
        _ => None,
    });
    pairs.flatten().collect()
}

#[test]
fn a_signer_of_both_records_is_convicted_once_in_either_order() {
    let (mut play, records) = with_chain(1);
    let other = changed(&records[0], |it| it.broadcast[0] ^= 1);
    let late = play.cast.sign_record(&records[0], &[2]);
    let theirs = play.cast.sign_record(&other, &[1, 2]);
    hear_signed_by(&mut play, &records[0], &[0, 1]);
    let pairs = convicted(&hear(&mut play, &other, theirs.clone()));
    assert_eq!(pairs.iter().map(Contradiction::server).collect::<Vec<_>>(), [play.cast.server(1)]);
    // The third server signs the accepted record after it has signed the conflicting one.
    let from = aggregator(&play);
    let signed = Message::RecordSigned { signatures: late };
    let pairs = convicted(&play.hear(from, &signed));
    assert_eq!(pairs.iter().map(Contradiction::server).collect::<Vec<_>>(), [play.cast.server(2)]);
    assert_eq!(pairs[0].verify(), Ok(()));
    for _ in 0..2 {
        assert_eq!(convicted(&hear(&mut play, &other, theirs.clone())), []);
        assert_eq!(convicted(&play.hear(from, &signed)), []);
    }
}

#[test]
fn two_signatures_convict_only_their_server_and_only_under_two_records_of_one_round() {
    let (mut play, records) = with_chain(2);
    let other = changed(&records[0], |it| it.broadcast[0] ^= 1);
    let mut sign = |record: &Record, server: usize| play.cast.sign_record(record, &[server])[0];
    let (one, two) = (sign(&records[0], 0), sign(&other, 0));
    let verify = |one, other| Contradiction { one, other }.verify();
    assert_eq!(verify(one, two), Ok(()));
    assert_eq!(verify(two, one), Ok(()));
    assert_eq!(verify(one, one), Err(NoEvidence::SameRecord));
    assert_eq!(verify(one, sign(&other, 1)), Err(NoEvidence::Servers));
    assert_eq!(verify(one, sign(&records[1], 0)), Err(NoEvidence::Rounds));
    for place in 0..64 {
        let mut forged = two;
        forged.signature.0[place] ^= 1;
        assert_eq!(verify(one, forged), Err(NoEvidence::BadSignature));
    }
    assert_eq!(verify(one, RecordSignature { log: LogId([9; 32]), ..two }), Err(NoEvidence::Rounds));
    assert_eq!(
        verify(one, RecordSignature { record: Digest([9; 32]), ..two }),
        Err(NoEvidence::BadSignature)
    );
}

#[test]
fn pins_and_floor_hold_for_every_roster() {
    /// The pins, the floor, the roster, and the expected result.
    type Row = (&'static [usize], Option<u32>, &'static [usize], Result<(), Refused>);
    let table: [Row; 6] = [
        (&[0, 1], None, &[0, 1, 2], Ok(())),
        (&[0, 3], None, &[0, 1, 2], Err(Refused::PinMissing)),
        (&[0], Some(3), &[0, 1, 2], Ok(())),
        (&[0], Some(4), &[0, 1, 2], Err(Refused::RosterTooSmall)),
        (&[], Some(2), &[1], Err(Refused::RosterTooSmall)),
        (&[0], None, &[0], Ok(())),
    ];
    for (pins, min_servers, roster, expected) in table {
        let mut play = linked(|cast, config| {
            config.pins = pins.iter().map(|index| cast.server(*index)).collect();
            config.min_servers = min_servers;
        });
        let record = record(&mut play.cast, 1, Digest::default(), roster);
        let effects = hear_signed_by(&mut play, &record, roster);
        let reasons: Vec<_> = expected.err().into_iter().collect();
        assert_eq!(refusals(&effects), reasons, "{pins:?} {min_servers:?} {roster:?}");
        assert_eq!(seen(&effects).is_empty(), expected.is_err(), "{pins:?} {min_servers:?} {roster:?}");
    }
}

#[test]
fn a_reader_follows_new_pins_and_accepts_nothing_while_they_are_suspended() {
    for suspended in [false, true] {
        let mut play = linked(|cast, config| config.pins = vec![cast.server(3)]);
        play.machine.set_pins(Pins { servers: vec![play.cast.server(2)], suspended, ..Pins::default() });
        let record = record(&mut play.cast, 1, Digest::default(), &[0, 1, 2]);
        let effects = hear_signed_by(&mut play, &record, &[0, 1, 2]);
        assert_eq!(refusals(&effects), Vec::from_iter(suspended.then_some(Refused::PinMissing)));
        assert_eq!(seen(&effects).is_empty(), suspended);
    }
}

#[test]
fn one_operator_with_many_servers_does_not_outvote_the_others() {
    /// Each operator's servers, the local pins, the signers, and whether the record is accepted.
    type Row = (&'static [&'static [usize]], &'static [usize], &'static [usize], bool);
    let table: [Row; 5] = [
        (&[&[0, 1, 2], &[3]], &[], &[0, 1, 2], false),
        (&[&[0, 1, 2], &[3]], &[], &[0, 1, 3], true),
        (&[&[0], &[1], &[2], &[3]], &[], &[0, 1, 2], true),
        (&[&[0, 1, 2]], &[3], &[0, 1, 2], false),
        (&[&[0, 1, 2]], &[3], &[1, 2, 3], true),
    ];
    for (operators, local, signers, is_accepted) in table {
        let mut play = linked(|_, _| ());
        let group = |servers: &[usize]| servers.iter().map(|index| play.cast.server(*index)).collect();
        let pins = Pins {
            servers: (0..4).map(|index| play.cast.server(index)).collect(),
            suspended: false,
            by_operator: operators.iter().map(|servers| group(servers)).collect(),
            local: group(local),
        };
        play.machine.set_pins(pins);
        let record = record(&mut play.cast, 1, Digest::default(), &[0, 1, 2, 3]);
        let effects = hear_signed_by(&mut play, &record, signers);
        assert_eq!(refusals(&effects).is_empty(), is_accepted, "{operators:?} {local:?} {signers:?}");
    }
}

#[test]
fn strangers_in_a_roster_do_not_outvote_those_who_are_trusted() {
    // Pinned: server 1. The other three sign without it.
    let mut play = linked(|cast, config| config.pins = vec![cast.server(0)]);
    let record = record(&mut play.cast, 1, Digest::default(), &[0, 1, 2, 3]);
    let early = hear_signed_by(&mut play, &record, &[1, 2, 3]);
    assert_eq!(refusals(&early), [Refused::BadSignature]);
    assert!(
        early.iter().any(|it| matches!(it, Effect::Report(Report::Refused { kind: "early-record", .. })))
    );
    assert_eq!(seen(&hear_signed_by(&mut play, &record, &[0, 1, 2, 3])), [(1, true)]);
}

#[test]
fn other_parameters_are_refused() {
    let mut play = linked(|_, config| config.params = RoundParams::DEFAULT);
    let records = chain(&mut play.cast, 1);
    assert_eq!(refusals(&hear_signed(&mut play, &records[0])), [Refused::WrongLength]);
}

#[test]
fn requests_are_repeated_and_go_to_one_server_after_the_other() {
    let mut play = linked(|_, _| ());
    let servers = [0, 1].map(|index| play.cast.server(index));
    for peer in servers {
        let effects = play.feed(Input::Linked { peer, role: Role::Server });
        assert_eq!(wanted(&effects), [(peer, 1)]);
    }
    let records = chain(&mut play.cast, 1);
    hear_signed(&mut play, &records[0]);
    let mut asked = Vec::new();
    for _ in 0..4 {
        let effects = play.wait(RESEND);
        let (server, from) = wanted(&effects)[1];
        assert_eq!((wanted(&effects)[0], from), ((aggregator(&play), 2), 2));
        asked.push(server);
    }
    assert!(servers.iter().all(|server| asked.iter().filter(|asked| *asked == server).count() == 2));
    for peer in servers.into_iter().chain([aggregator(&play)]) {
        play.feed(Input::Unlinked { peer });
    }
    assert_eq!(wanted(&play.wait(RESEND)), []);
}

#[test]
fn records_are_not_hoarded() {
    let (mut play, records) = with_chain(80);
    hear_signed(&mut play, &records[0]);
    for record in records[2..].iter().rev() {
        hear_signed(&mut play, record);
    }
    assert_eq!(play.machine.held().count(), 64);
    let effects = hear_signed(&mut play, &records[1]);
    assert_eq!(seen(&effects).len(), 64);
    assert_eq!(wanted(&play.wait(RESEND)), [(aggregator(&play), 66)]);
    assert!(missing(&play.wait(Duration::from_secs(60))).is_empty());
}

#[test]
fn a_late_record_does_not_bring_back_an_earlier_roster() {
    let (mut play, early) = with_chain(2);
    let third = record(&mut play.cast, 3, early[1].digest(), &[1, 2, 3]);
    let fourth = record(&mut play.cast, 4, third.digest(), &[2, 3]);
    hear_signed(&mut play, &early[0]);
    hear_signed_by(&mut play, &third, &[1, 2, 3]);

    assert_eq!(seen(&hear_signed(&mut play, &early[1])), [(2, true), (3, true)]);
    assert_eq!(seen(&hear_signed_by(&mut play, &fourth, &[2, 3])), [(4, true)]);
}

#[test]
fn a_replayed_log_does_not_take_the_place_of_the_present_one() {
    let (mut play, old) = with_chain(2);
    for record in &old {
        hear_signed(&mut play, record);
    }
    let plan = Plan { log: LogId([0x11; 32]), ..Plan::round(1) };
    let live = play.cast.live(&plan);
    let fresh = play.cast.record(&plan, &live, &[]);
    assert_eq!(seen(&hear_signed(&mut play, &fresh)), [(1, true)]);
    for record in &old {
        assert_eq!(seen(&hear_signed(&mut play, record)), []);
    }
    assert_eq!(play.machine.tip(), Some((plan.log, Round(1), fresh.digest())));
}

#[test]
fn a_record_whose_tree_is_not_that_of_its_slots_is_refused_whoever_signs_it() {
    let mut play = linked(|_, _| {});
    let mut record = chain(&mut play.cast, 1).remove(0);
    record.messages.size += 1;
    assert_eq!(refusals(&hear_signed(&mut play, &record)), [Refused::Malformed]);
}

#[test]
fn a_confirmed_record_replaces_the_provisional_ones_that_contradict_it() {
    // The genuine rounds are 1, 3 and 4.
    for forged_rounds in [vec![3], vec![2], vec![4], vec![40], Vec::from_iter(2..=65)] {
        for is_reversed in [false, true] {
            let (mut play, first) = with_chain(1);
            hear_signed(&mut play, &first[0]);
            let mut extend = |rounds: &[u64], index: u64| {
                let mut previous = first[0].digest();
                Vec::from_iter(rounds.iter().map(|round| {
                    let next = Record { index, ..record(&mut play.cast, *round, previous, &[0, 1, 2]) };
                    previous = next.digest();
                    next
                }))
            };
            let (forged, mut genuine) = (extend(&forged_rounds, 7), extend(&[3, 4], 8));
            if is_reversed {
                genuine.reverse();
            }
            let mut effects = Vec::new();
            for record in &genuine {
                forged.iter().for_each(|forged| _ = hear_signed_by(&mut play, forged, &[0, 1]));
                effects.extend(hear_signed(&mut play, record));
            }
            let expected = (vec![(3, true), (4, true)], vec![]);
            assert_eq!((seen(&effects), missing(&effects)), expected, "{forged_rounds:?} {is_reversed}");
        }
    }
}

#[test]
fn only_the_log_of_the_latest_position_can_be_behind_the_start() {
    let (mut play, records) = with_chain(1);
    play.machine.resume_after(LOG, Round(900), Digest([7; 32]));
    hear_signed(&mut play, &records[0]);
    assert_eq!(play.machine.behind_start(), Some((LOG, Round(1))));

    play.machine.resume_after(LogId([9; 32]), Round(5), Digest([8; 32]));
    assert_eq!(play.machine.behind_start(), None);
}

#[test]
fn a_wrong_position_is_no_evidence_against_the_servers() {
    let (mut play, records) = with_chain(2);
    play.machine.resume_after(LOG, Round(1), Digest([7; 32]));
    assert_eq!(seen(&hear_signed(&mut play, &records[1])), [(2, true)]);

    assert_eq!(refusals(&hear_signed(&mut play, &records[0])), []);
}
