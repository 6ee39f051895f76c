//! The client against a scripted aggregator: its header policy, its keys, and the outcomes of its messages.

mod inclusion;

use std::time::{Duration, Instant};

use zipnet_core::checks::{Check, Checks, Strict};
use zipnet_core::client::{Client, Config, DISCLAIM_PATIENCE, Input, Overdue, PublishError};
use zipnet_core::crypto::key::PublicKey;
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{self, Done, Effect, Job, Outbox, Outcome, Report, RequestId};
use zipnet_core::signatures::descriptor::Pins;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, Epoch, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{
    AnnouncedState, Bundle, Disclaimer, LiveHeader, Message, Proof, Record, RecordSignature,
};

use super::cast::{Cast, Plan, Play, RESEND, aggregator, receivers, refusals, sent};
use crate::fixture::{Without, changed, done};

fn linked<C: Checks>(checks: C, change: impl Fn(&Cast, &mut Config)) -> Play<Client<C>> {
    let cast = Cast::new();
    let mut config = cast.client_config();
    change(&cast, &mut config);
    let mut play = Play::new(cast, Client::new(config, checks));
    play.feed(play.cast.link("aggregator"));
    play
}

fn plain() -> Play<Client<Strict>> {
    linked(Strict, |_, _| ())
}

fn place<C>(play: &Play<Client<C>>, plan: &Plan) -> Option<Proof> {
    play.cast.registry(plan.version, &plan.clients).proof(&play.cast.client(0))
}

/// Delivers a message from the aggregator.
fn hear<C: Checks>(play: &mut Play<Client<C>>, message: &Message) -> Vec<Effect> {
    play.hear(aggregator(play), message)
}

fn show<C: Checks>(play: &mut Play<Client<C>>, live: LiveHeader, place: Option<Proof>) -> Vec<Effect> {
    hear(play, &Message::LiveFor { live: Box::new(live), place })
}

fn join<C: Checks>(play: &mut Play<Client<C>>, plan: &Plan) -> (LiveHeader, Vec<Effect>) {
    let live = play.cast.live(plan);
    let place = place(play, plan);
    let effects = show(play, live.clone(), place);
    (live, effects)
}

/// The message that shows the client this round and its place in the registry.
fn live_for<C>(play: &mut Play<Client<C>>, plan: &Plan) -> Message {
    Message::LiveFor { live: Box::new(play.cast.live(plan)), place: place(play, plan) }
}

fn bodies(effects: &[Effect]) -> Vec<Vec<u8>> {
    let body = |(_, message)| match message {
        Message::Envelope(envelope) => Some(envelope.body),
        _ => None,
    };
    sent(effects).into_iter().filter_map(body).collect()
}

/// How many envelopes the client sends when it is shown this round.
fn envelopes_for<C: Checks>(play: &mut Play<Client<C>>, plan: &Plan) -> usize {
    bodies(&join(play, plan).1).len()
}

fn untrusted(effects: &[Effect]) -> Vec<Refused> {
    let reason = |effect: &Effect| match effect {
        Effect::Report(Report::HeaderUntrusted { reason, .. }) => Some(*reason),
        Effect::Report(Report::Refused { kind: "live", reason, .. }) => Some(*reason),
        _ => None,
    };
    effects.iter().filter_map(reason).collect()
}

fn outcomes(effects: &[Effect]) -> Vec<(u64, Outcome)> {
    let outcome = |effect: &Effect| match effect {
        Effect::Report(Report::Published { request, outcome, .. }) => Some((request.0, *outcome)),
        _ => None,
    };
    effects.iter().filter_map(outcome).collect()
}

fn publish<C: Checks>(play: &mut Play<Client<C>>, request: u64, text: &str) -> Vec<Effect> {
    play.feed(Input::Publish { request: RequestId(request), payload: text.into() })
}

/// The record of a round with the client's envelope and cover of the others.
fn record<C: Checks>(play: &mut Play<Client<C>>, plan: &Plan, live: &LiveHeader, body: &[u8]) -> Record {
    let others = [1, 2].map(|client| (client, play.cast.envelope(client, live).body));
    let envelopes: Vec<_> = [(0, body.to_vec())].into_iter().chain(others).collect();
    play.cast.record(plan, live, &envelopes)
}

/// Shows the client a round, and returns its record.
fn finalized<C: Checks>(play: &mut Play<Client<C>>, plan: &Plan) -> Record {
    let (live, effects) = join(play, plan);
    record(play, plan, &live, &bodies(&effects)[0])
}

fn hear_record<C: Checks>(play: &mut Play<Client<C>>, record: &Record, signers: &[usize]) -> Vec<Effect> {
    let message = play.cast.record_message(record, signers);
    hear(play, &message)
}

#[test]
fn a_client_that_requires_attestation_seals_only_for_attested_servers() {
    let mut play = linked(Strict, |_, config| config.gates_servers = true);
    let (live, effects) = join(&mut play, &Plan::round(1));
    let nothing = |effects: &[Effect]| bodies(effects).is_empty() && untrusted(effects).is_empty();
    assert!(nothing(&effects), "nobody is judged yet");
    let servers: Vec<PadParty> = live.header.servers.iter().map(PadParty::from).collect();
    assert!(play.machine.to_be_judged().eq(&live.header.servers));
    let judge = |play: &mut Play<Client<Strict>>, server: PadParty, admitted| {
        play.feed(Input::ServerJudged { server, admitted })
    };
    let other = PadParty { round_key: PublicKey([9; 32]), ..servers[0] };
    assert!(nothing(&judge(&mut play, other, true)), "that is another process");
    for server in &servers[1..] {
        assert!(nothing(&judge(&mut play, *server, true)));
    }
    assert_eq!(untrusted(&judge(&mut play, servers[0], false)), [Refused::UnfitServer]);
    assert_eq!(bodies(&judge(&mut play, servers[0], true)).len(), 1, "it has another quote by now");
    assert_eq!(envelopes_for(&mut play, &Plan::round(2)), 1, "they are known");
    // A forged roster does not discard the attestation verdicts on the genuine one.
    let (_, effects) = join(&mut play, &Plan { roster: vec![1, 2, 3], ..Plan::round(3) });
    assert!(nothing(&effects), "one of them is not judged yet");
    assert_eq!(play.machine.to_be_judged().count(), 4);
    let rosters = play.machine.rosters();
    assert_eq!(envelopes_for(&mut play, &Plan::round(4)), 1, "they are still known");
    assert_eq!(play.machine.to_be_judged().count(), 3);
    assert_ne!(play.machine.rosters(), rosters, "one of them has to be judged anew if it comes back");

    // Verdicts on absent servers are also dropped if sealing had to wait for a verdict.
    let plan = Plan { roster: vec![1, 2, 3], ..Plan::round(5) };
    let (live, _) = join(&mut play, &plan);
    let rosters = play.machine.rosters();
    let last = PadParty::from(live.header.servers.last().expect("three servers"));
    assert_eq!(bodies(&judge(&mut play, last, true)).len(), 1);
    assert_eq!(play.machine.to_be_judged().count(), 3);
    assert_ne!(play.machine.rosters(), rosters, "who is gone has to be judged anew if it comes back");
    assert_eq!(play.machine.unjudged(), []);
    join(&mut play, &Plan::round(6));
    assert_eq!(play.machine.unjudged(), [servers[0]], "its verdict went with it");
    judge(&mut play, servers[0], true);
    judge(&mut play, servers[0], false);
    let (_, effects) = join(&mut play, &Plan::round(7));
    assert_eq!(untrusted(&effects), [Refused::UnfitServer]);
    assert!(bodies(&effects).is_empty());
}

#[test]
fn client_that_is_refused_says_so_once_until_it_is_in_again() {
    let mut play = plain();
    let barred = Message::BundleRefused { reason: Refused::Barred, last: None };
    assert!(!play.machine.is_barred());
    assert_eq!(refusals(&hear(&mut play, &barred)), [Refused::Barred]);
    assert!(play.machine.is_barred());
    assert_eq!(refusals(&hear(&mut play, &barred)), [], "with each attempt to register it is said again");
    join(&mut play, &Plan::round(1));
    assert!(!play.machine.is_barred());
    assert_eq!(refusals(&hear(&mut play, &barred)), [Refused::Barred]);
}

#[test]
fn header_that_gives_no_reason_to_trust_gets_no_envelope() {
    type Change = fn(&mut LiveHeader, &mut Option<Proof>);
    let table: [(&str, Change, Refused); 9] = [
        ("no place", |_, p| *p = None, Refused::NotInRegistry),
        ("another index", |_, p| p.as_mut().unwrap().index ^= 1, Refused::NotInRegistry),
        ("another path", |_, p| p.as_mut().unwrap().path[0].0[0] ^= 1, Refused::NotInRegistry),
        ("no path", |_, p| p.as_mut().unwrap().path.clear(), Refused::NotInRegistry),
        ("another epoch", |_, p| p.as_mut().unwrap().bundle.epoch.0 = 9, Refused::NotInRegistry),
        ("a signature missing", |l, _| drop(l.signatures.pop()), Refused::NotLive),
        ("an altered signature", |l, _| l.signatures[0].signature.0[5] ^= 1, Refused::BadSignature),
        ("an altered nonce", |l, _| l.header.nonce[0] ^= 1, Refused::WrongHeader),
        ("an unsorted roster", |l, _| l.header.servers.swap(0, 1), Refused::UnsortedRoster),
    ];
    for (what, change, reason) in table {
        let mut play = plain();
        let plan = Plan::round(1);
        let (mut live, mut place) = (play.cast.live(&plan), place(&play, &plan));
        change(&mut live, &mut place);
        let effects = show(&mut play, live, place);
        assert_eq!(untrusted(&effects), [reason], "{what}");
        assert!(bodies(&effects).is_empty(), "{what}");
        // The valid header is still accepted.
        assert_eq!(envelopes_for(&mut play, &plan), 1, "{what}");
    }
}

#[test]
fn header_with_other_parameters_is_refused() {
    let mut play = linked(Strict, |_, config| config.params = RoundParams::DEFAULT);
    let (_, effects) = join(&mut play, &Plan::round(1));
    assert_eq!(untrusted(&effects), [Refused::ParamsMismatch]);
}

#[test]
fn rounds_only_rise_and_repeats_get_the_same_bytes() {
    let mut play = plain();
    let plan = Plan::round(5);
    let (live, first) = join(&mut play, &plan);
    let proof = place(&play, &plan);
    let again = show(&mut play, live, proof);
    assert_eq!(bodies(&first), bodies(&again), "resending means the same bytes");
    assert!(!again.iter().any(|effect| matches!(effect, Effect::Work(_))), "nothing is sealed twice");

    let (_, earlier) = join(&mut play, &Plan::round(4));
    assert_eq!((untrusted(&earlier), bodies(&earlier)), (vec![Refused::WrongRound], vec![]));
    let other = Plan { min_participants: 1, ..plan };
    let (_, other) = join(&mut play, &other);
    assert_eq!((untrusted(&other), bodies(&other)), (vec![Refused::Equivocation], vec![]));
}

#[test]
fn without_its_rule_a_client_seals_one_header_twice() {
    let mut play = linked(Without(Check::SealOnce), |_, _| ());
    publish(&mut play, 1, "one");
    publish(&mut play, 2, "two");
    let plan = Plan::round(5);
    let (live, first) = join(&mut play, &plan);
    let proof = place(&play, &plan);
    let again = show(&mut play, live, proof);
    assert_ne!(bodies(&first), bodies(&again));
}

#[test]
fn roster_that_is_too_small_or_lacks_a_pin_is_refused() {
    /// A name, the pins, the floor, the roster, and the reason to refuse it.
    type Row = (&'static str, &'static [usize], Option<u32>, &'static [usize], Option<Refused>);
    let table: [Row; 7] = [
        ("any first roster", &[], None, &[1], None),
        ("a floor", &[], Some(3), &[0, 1], Some(Refused::RosterTooSmall)),
        ("a floor that is kept", &[], Some(3), &[0, 1, 3], None),
        ("all pins", &[3, 0], None, &[0, 3], None),
        ("one pin", &[3, 0], None, &[0, 1, 2], Some(Refused::PinMissing)),
        ("pins and a floor", &[0], Some(2), &[0], Some(Refused::RosterTooSmall)),
        ("a lower floor", &[0], Some(1), &[0], None),
    ];
    for (what, pins, min_servers, roster, reason) in table {
        let change = |cast: &Cast, config: &mut Config| {
            config.pins = pins.iter().map(|index| cast.server(*index)).collect();
            config.min_servers = min_servers;
        };
        let plan = Plan { roster: roster.to_vec(), ..Plan::round(1) };
        let mut play = linked(Strict, change);
        let (_, effects) = join(&mut play, &plan);
        assert_eq!(untrusted(&effects), reason.into_iter().collect::<Vec<_>>(), "{what}");
        assert_eq!(bodies(&effects).is_empty(), reason.is_some(), "{what}");

        let mut play = linked(Without(Check::ClientFloor), change);
        assert_eq!(envelopes_for(&mut play, &plan), 1, "{what}, without its rule");
    }
}

#[test]
fn a_client_follows_new_pins_and_declines_while_they_are_suspended() {
    let mut play = linked(Strict, |cast, config| config.pins = vec![cast.server(0), cast.server(3)]);
    let rotated = Pins { servers: vec![play.cast.server(0), play.cast.server(2)], ..Pins::default() };
    let plan = |round| Plan { roster: vec![0, 1, 2], ..Plan::round(round) };
    assert_eq!(envelopes_for(&mut play, &plan(1)), 0);
    play.machine.set_pins(rotated.clone());
    assert_eq!(envelopes_for(&mut play, &plan(2)), 1);
    for (round, servers) in [(3, rotated.servers), (4, vec![])] {
        play.machine.set_pins(Pins { servers, suspended: true, ..Pins::default() });
        let (_, effects) = join(&mut play, &plan(round));
        assert_eq!((untrusted(&effects), bodies(&effects).len()), (vec![Refused::PinMissing], 0));
    }
}

#[test]
fn client_says_why_it_takes_no_part_each_time_it_is_shown_the_header() {
    let declined = |effects: &[Effect]| {
        let reason = |(_, message)| match message {
            Message::Declined { round, reason, .. } => Some((round.0, reason)),
            _ => None,
        };
        sent(effects).into_iter().filter_map(reason).collect::<Vec<_>>()
    };
    let mut play = linked(Strict, |cast, c| c.pins = vec![cast.server(3), cast.server(0)]);
    let (live, effects) = join(&mut play, &Plan { roster: vec![0, 1], ..Plan::round(1) });
    assert_eq!(declined(&effects), [(1, Refused::PinMissing)]);
    let own = place(&play, &Plan::round(1));
    let again = show(&mut play, live, own);
    assert_eq!((declined(&again).len(), untrusted(&again).len()), (1, 0), "said again, and reported once");
    let why = play.machine.untrusted().cloned().unwrap();
    assert_eq!((why.reason, why.roster.len()), (Refused::PinMissing, 2));
    assert_eq!(play.machine.missed_in(&why.roster), [play.cast.server(3)]);
    let (_, effects) = join(&mut play, &Plan { roster: vec![0, 3], ..Plan::round(2) });
    assert_eq!(declined(&effects), []);
    assert_eq!(play.machine.untrusted(), None);

    // Without pins, it reports the missing servers of the largest roster, unless they gave a retirement notice.
    let mut play = plain();
    join(&mut play, &Plan { roster: vec![0, 1, 2], ..Plan::round(1) });
    let (_, effects) = join(&mut play, &Plan { roster: vec![0, 1], ..Plan::round(2) });
    assert_eq!(declined(&effects), [(2, Refused::RosterTooSmall)]);
    let why = play.machine.untrusted().cloned().unwrap();
    assert_eq!(play.machine.missed_in(&why.roster), [play.cast.server(2)]);
}

#[test]
fn farewell_counts_once_and_only_for_a_server_of_the_roster() {
    let mut play = plain();
    join(&mut play, &Plan { roster: vec![0, 1, 2], ..Plan::round(1) });
    assert_eq!(play.machine.roster_floor(), 3);
    // Notices are ignored if the server is not in the roster, is not leaving, or did not sign them.
    let stranger = play.cast.announce(3, AnnouncedState::Leaving);
    let departed = play.cast.announce(2, AnnouncedState::Departed);
    let mut forged = play.cast.announce(1, AnnouncedState::Leaving);
    forged.server = play.cast.server(2);
    for (announcement, refused) in
        [(stranger, vec![]), (departed, vec![Refused::Malformed]), (forged, vec![Refused::BadSignature])]
    {
        let effects = hear(&mut play, &Message::Retired { announcements: vec![announcement] });
        assert_eq!(refusals(&effects), refused);
        assert_eq!(play.machine.roster_floor(), 3);
    }
    let farewell = play.cast.announce(2, AnnouncedState::Leaving);
    for _ in 0..2 {
        hear(&mut play, &Message::Retired { announcements: vec![farewell] });
        assert_eq!(play.machine.roster_floor(), 2);
    }
    // The server stays for a while, but a roster that lists it does not raise the floor again.
    join(&mut play, &Plan { roster: vec![0, 1, 2], ..Plan::round(2) });
    assert_eq!(envelopes_for(&mut play, &Plan { roster: vec![0, 1], ..Plan::round(3) }), 1);
    let (_, effects) = join(&mut play, &Plan { roster: vec![0], ..Plan::round(4) });
    assert_eq!(untrusted(&effects), [Refused::RosterTooSmall]);
}

#[test]
fn message_lands_once_and_under_one_header() {
    let mut play = plain();
    publish(&mut play, 7, "hello");
    let record = finalized(&mut play, &Plan::round(1));
    let mut all = Vec::new();
    // The signatures arrive incomplete at first, and are duplicated.
    for signers in [&[0, 1][..], &[0, 1], &[1, 2], &[0, 1, 2]] {
        all.extend(hear_record(&mut play, &record, signers));
    }
    assert_eq!(outcomes(&all), [(7, Outcome::Landed)]);
    assert_eq!(play.machine.backlog(), (0, 0));
}

#[test]
fn signatures_under_another_record_confirm_nothing() {
    let mut play = plain();
    publish(&mut play, 7, "hello");
    let record = finalized(&mut play, &Plan::round(1));
    hear_record(&mut play, &record, &[0, 1]);
    let other = changed(&record, |it| it.broadcast[0] ^= 1);
    let foreign = play.cast.sign_record(&other, &[2]);
    let mut renamed = play.cast.sign_record(&record, &[3]);
    renamed[0].server = play.cast.server(2);
    for signatures in [foreign, renamed] {
        let effects = hear(&mut play, &Message::RecordSigned { signatures });
        assert_eq!(outcomes(&effects), []);
    }
    let effects = hear_record(&mut play, &other, &[0, 1, 2]);
    assert_eq!((refusals(&effects), outcomes(&effects)), (vec![Refused::Equivocation], vec![]));
    assert_eq!(play.machine.backlog(), (0, 1));
}

#[test]
fn record_that_does_not_fit_its_header_is_refused() {
    type Change = fn(&mut Record);
    let table: [(&str, Change, &[usize], Refused); 7] = [
        ("another log", |r| r.log = LogId([9; 32]), &[0, 1, 2], Refused::WrongLog),
        ("another header", |r| r.header = Digest([9; 32]), &[0, 1, 2], Refused::WrongHeader),
        ("another roster", |r| r.servers.truncate(2), &[0, 1], Refused::WrongRoster),
        ("another past", |r| r.previous = Digest([9; 32]), &[0, 1, 2], Refused::WrongPrevious),
        ("a short broadcast", |r| r.broadcast.truncate(191), &[0, 1, 2], Refused::WrongLength),
        ("another client set", |r| r.participants = Bitmap::new(2), &[0, 1, 2], Refused::WrongLength),
        ("a minority", |_| (), &[0], Refused::BadSignature),
    ];
    let mut play = plain();
    let good = finalized(&mut play, &Plan::round(1));
    for (what, change, signers, reason) in table {
        let record = changed(&good, change);
        let effects = hear_record(&mut play, &record, signers);
        assert_eq!(refusals(&effects), [reason], "{what}");
    }
    // A record of an unseen round, signed by an unknown server.
    let unseen = Record { round: Round(9), servers: vec![play.cast.server(3)], ..good };
    assert_eq!(refusals(&hear_record(&mut play, &unseen, &[3])), [Refused::WrongRoster]);
    // One that lists a known server twice.
    let twice = Record { servers: [0, 1, 2, 2].map(|index| play.cast.server(index)).to_vec(), ..unseen };
    assert_eq!(refusals(&hear_record(&mut play, &twice, &[0, 1, 2])), [Refused::WrongRoster]);
}

#[test]
fn later_record_shows_that_a_round_between_was_abandoned() {
    let mut play = plain();
    let before = finalized(&mut play, &Plan::round(1));
    hear_record(&mut play, &before, &[0, 1, 2]);
    publish(&mut play, 1, "lost");
    assert_eq!(envelopes_for(&mut play, &Plan { previous: (1, before.digest()), ..Plan::round(2) }), 1);
    // The client misses the header of round 3 and hears of its record only.
    let third = Plan { previous: (1, before.digest()), ..Plan::round(3) };
    let live = play.cast.live(&third);
    let after = play.cast.record(&third, &live, &[]);
    assert_eq!(outcomes(&hear_record(&mut play, &after, &[0, 1])), [], "provisional records decide nothing");
    assert_eq!(outcomes(&hear_record(&mut play, &after, &[0, 1, 2])), [], "the servers may disclaim it yet");
    assert_eq!(outcomes(&play.wait(DISCLAIM_PATIENCE * RESEND)), [(1, Outcome::Unknown)]);
}

fn disclaim<C: Checks>(play: &mut Play<Client<C>>, disclaimers: Vec<Disclaimer>) -> Vec<Effect> {
    hear(play, &Message::Disclaimed { disclaimers })
}

#[test]
fn disclaimers_that_are_not_the_whole_rosters_bring_nothing_back() {
    type Change = fn(&mut Vec<Disclaimer>, &[Disclaimer]);
    let table: [(&str, Change, Refused); 9] = [
        ("one missing", |d, _| d.truncate(2), Refused::WrongRoster),
        ("one alone", |d, _| d.truncate(1), Refused::WrongRoster),
        ("one twice", |d, _| d[1] = d[0], Refused::WrongRoster),
        ("one more", |d, strangers| d.push(strangers[0]), Refused::WrongRoster),
        ("another server's", |d, strangers| d[2] = strangers[0], Refused::WrongRoster),
        ("out of order", |d, _| d.swap(0, 1), Refused::WrongRoster),
        ("under another name", |d, strangers| d[2].signature = strangers[0].signature, Refused::BadSignature),
        ("of another header", |d, strangers| d[2] = strangers[1], Refused::WrongHeader),
        ("altered", |d, _| d[0].signature.0[5] ^= 1, Refused::BadSignature),
    ];
    for abandoned in [false, true] {
        let mut play = plain();
        publish(&mut play, 1, "again");
        let (live, effects) = join(&mut play, &Plan::round(1));
        assert_eq!(bodies(&effects).len(), 1);
        if abandoned {
            join(&mut play, &Plan::round(2));
        }
        let good = play.cast.disclaim(&live.header, &[0, 1, 2]);
        let mut strangers = play.cast.disclaim(&live.header, &[3]);
        let header = changed(&live.header, |it| it.nonce[0] ^= 1);
        strangers.extend(play.cast.disclaim(&header, &[2]));
        for (what, change, reason) in table {
            let mut disclaimers = good.clone();
            change(&mut disclaimers, &strangers);
            assert_eq!(refusals(&disclaim(&mut play, disclaimers)), [reason], "{what}");
            assert_eq!(play.machine.backlog(), (0, 1), "{what}");
        }
        // Disclaimers of a header under which the client sealed nothing are ignored.
        let others = play.cast.disclaim(&header, &[0, 1, 2]);
        assert!(disclaim(&mut play, others).is_empty());
        assert_eq!(refusals(&disclaim(&mut play, vec![])), [Refused::Malformed]);
        assert_eq!(play.machine.backlog(), (0, 1));
        assert_eq!(outcomes(&disclaim(&mut play, good.clone())), [(1, Outcome::Dropped)]);
        assert!(disclaim(&mut play, good).is_empty(), "once is enough");
    }
}

#[test]
fn disclaimed_message_is_handed_back_and_never_sealed_again() {
    let mut play = plain();
    publish(&mut play, 1, "again");
    let (live, _) = join(&mut play, &Plan::round(1));
    let disclaimers = play.cast.disclaim(&live.header, &[0, 1, 2]);
    assert_eq!(outcomes(&disclaim(&mut play, disclaimers)), [(1, Outcome::Dropped)]);
    // The client does not seal again under the disclaimed header.
    let proof = place(&play, &Plan::round(1));
    let again = show(&mut play, live, proof);
    assert!(again.is_empty(), "the envelope is not sent any more, and no other is made");
    assert_eq!(envelopes_for(&mut play, &Plan::round(2)), 1);
    assert_eq!(play.machine.backlog(), (0, 0));
}

#[test]
fn disclaimers_that_come_too_late_change_nothing() {
    let mut play = plain();
    publish(&mut play, 1, "late");
    let (live, _) = join(&mut play, &Plan::round(1));
    join(&mut play, &Plan::round(2));
    let before = DISCLAIM_PATIENCE * RESEND - Duration::from_millis(1);
    assert_eq!(outcomes(&play.wait(before)), []);
    assert_eq!(outcomes(&play.wait(Duration::from_millis(1))), [(1, Outcome::Unknown)]);
    let disclaimers = play.cast.disclaim(&live.header, &[0, 1, 2]);
    assert!(disclaim(&mut play, disclaimers).is_empty(), "the publisher has the say");
    assert_eq!(play.machine.backlog(), (0, 0));
}

/// Delivers a message of the aggregator, and returns the jobs that it causes without performing them.
fn jobs_for(play: &mut Play<Client<Strict>>, message: &Message) -> Vec<Job> {
    let (from, bytes, mut out) = (aggregator(play), wire::encode(message).to_vec().into(), Outbox::new());
    play.machine.handle(play.now, machine::Input::Received { from, bytes }.into(), &mut out);
    out.iter()
        .filter_map(|effect| if let Effect::Work(job) = effect { Some(job.clone()) } else { None })
        .collect()
}

#[test]
fn header_that_is_disclaimed_while_sealing_gives_the_message_back() {
    let mut play = plain();
    publish(&mut play, 1, "slow");
    let plan = Plan::round(1);
    let live = play.cast.live(&plan);
    let disclaimers = play.cast.disclaim(&live.header, &[0, 1, 2]);
    let shown = Message::LiveFor { live: Box::new(live), place: place(&play, &plan) };
    let jobs =
        [shown, Message::Disclaimed { disclaimers }].map(|message| jobs_for(&mut play, &message)).concat();
    assert_eq!(play.machine.backlog(), (1, 0));
    let done = play.cast.clients[0].keyring.perform(&jobs[0], || [0x5a; 32]);
    assert!(play.feed(machine::Input::Done(done)).is_empty(), "the envelope never leaves");
    assert_eq!(play.machine.overdue(play.now), Some((RequestId(1), Overdue::Missed)));
}

#[test]
fn message_whose_record_never_comes_is_given_up() {
    let mut play = plain();
    publish(&mut play, 1, "lost");
    join(&mut play, &Plan::round(1));
    let far = (16, Digest([5; 32]));
    let (_, effects) = join(&mut play, &Plan { previous: far, ..Plan::round(17) });
    assert_eq!(outcomes(&effects), []);
    let (_, effects) = join(&mut play, &Plan { previous: far, ..Plan::round(18) });
    assert_eq!(outcomes(&effects), [(1, Outcome::Unknown)]);
}

#[test]
fn header_that_comes_while_sealing_does_not_take_the_message_along() {
    let mut play = plain();
    publish(&mut play, 1, "slow");
    let plans = [Plan::round(1), Plan::round(2)];
    let mut jobs = Vec::new();
    for plan in &plans {
        let message = live_for(&mut play, plan);
        jobs.extend(jobs_for(&mut play, &message));
    }
    let with = |job: &Job| matches!(job, Job::Seal { cover: false, .. });
    assert_eq!(jobs.iter().map(with).collect::<Vec<_>>(), [true, false]);
    let done: Vec<Done> =
        jobs.iter().map(|job| play.cast.clients[0].keyring.perform(job, || [0x5a; 32])).collect();
    let late = play.feed(machine::Input::Done(done[0].clone()));
    assert!(late.is_empty(), "the first envelope never leaves");
    let effects = play.feed(machine::Input::Done(done[1].clone()));
    assert_eq!(bodies(&effects).len(), 1);
    assert_eq!(play.machine.overdue(play.now), Some((RequestId(1), Overdue::Missed)));
}

#[test]
fn lost_key_gives_the_message_back() {
    let mut play = plain();
    publish(&mut play, 1, "kept");
    play.cast.clients[0].keyring.forget_round_key();
    assert_eq!(envelopes_for(&mut play, &Plan::round(1)), 0);
    assert_eq!(play.machine.backlog(), (1, 0));
    assert_eq!(envelopes_for(&mut play, &Plan::round(2)), 1, "with its next key it takes part");
}

#[test]
fn another_log_ends_what_was_under_way_and_an_old_one_does_not_come_back() {
    let mut play = plain();
    publish(&mut play, 1, "lost");
    join(&mut play, &Plan::round(8));
    let other = Plan { log: LogId([0x99; 32]), ..Plan::round(1) };
    // A header without the client's registry proof could come from any log, so it does not make the client switch.
    let live = play.cast.live(&other);
    let effects = show(&mut play, live, None);
    assert_eq!((untrusted(&effects), outcomes(&effects)), (vec![Refused::WrongLog], vec![]));
    let (_, effects) = join(&mut play, &other);
    assert_eq!((bodies(&effects).len(), outcomes(&effects)), (1, vec![(1, Outcome::Unknown)]));
    // Only a round after the last one that it sealed in the first log takes the client back there.
    for round in [7, 8] {
        let (_, effects) = join(&mut play, &Plan::round(round));
        assert_eq!((bodies(&effects).len(), untrusted(&effects)), (0, vec![Refused::WrongRound]));
        assert_eq!((refusals(&effects), outcomes(&effects)), (vec![Refused::WrongRound], vec![]));
    }
    assert_eq!(envelopes_for(&mut play, &Plan::round(9)), 1);
}

#[test]
fn publisher_hears_why_a_message_is_not_taken() {
    let mut play = plain();
    let long = "x".repeat(33);
    assert_eq!(
        play.machine.accepts(long.as_bytes()),
        Err(PublishError::TooLong { bytes: 33, payload_bytes: 32 })
    );
    assert_eq!(refusals(&publish(&mut play, 0, &long)), [Refused::WrongLength]);
    assert_eq!(play.machine.accepts(b"x\0"), Err(PublishError::EndsInZero));
    assert_eq!([play.machine.accepts(b"\0x"), play.machine.accepts(b"")], [Ok(()), Ok(())]);
    for request in 0..4 {
        assert_eq!(refusals(&publish(&mut play, request, "x")), []);
    }
    assert_eq!(play.machine.accepts(b"x"), Err(PublishError::QueueFull { queue_max: 4 }));
    assert_eq!(refusals(&publish(&mut play, 9, "x")), [Refused::TooMany]);
    play.feed(machine::Input::Stop);
    assert_eq!(play.machine.accepts(b"x"), Err(PublishError::Stopping));
    assert_eq!(play.machine.deadline().at, Time::NEVER);
}

#[test]
fn peers_that_are_no_aggregator_are_not_listened_to() {
    let mut play = plain();
    let message = live_for(&mut play, &Plan::round(1));
    for name in ["server-1", "client-2"] {
        let from = play.cast.peer(name);
        assert_eq!(refusals(&play.hear(from, &message)), [Refused::WrongRole]);
    }
}

/// The publisher gets the same outcome however the network reorders and duplicates the messages.
#[test]
fn repeats_and_reordering_change_no_outcome() {
    let orders: [&[usize]; 5] = [
        &[0, 1, 2, 3, 4],
        &[0, 0, 1, 1, 2, 2, 3, 3, 4, 4],
        &[0, 2, 1, 3, 4, 1],
        &[1, 0, 3, 2, 1, 4],
        &[0, 3, 2, 1, 4, 0],
    ];
    for order in orders {
        let mut play = plain();
        publish(&mut play, 1, "one");
        let first = Plan::round(1);
        let live = play.cast.live(&first);
        let shown = Message::LiveFor { live: Box::new(live.clone()), place: place(&play, &first) };
        let mut body: Option<Vec<u8>> = None;
        let mut all = Vec::new();
        let mut messages = vec![shown];
        for index in order {
            if messages.len() == 1
                && let Some(body) = &body
            {
                let record = record(&mut play, &first, &live, body);
                let second = Plan { previous: (1, record.digest()), ..Plan::round(2) };
                let signed: Vec<RecordSignature> = play.cast.sign_record(&record, &[0, 1, 2]);
                messages.push(Message::Record { record, signatures: signed[..2].to_vec() });
                messages.push(Message::RecordSigned { signatures: signed });
                messages.push(live_for(&mut play, &second));
                messages.push(messages[1].clone());
            }
            let Some(message) = messages.get(*index).cloned() else { continue };
            let effects = hear(&mut play, &message);
            body = body.or(bodies(&effects).pop());
            all.extend(effects);
        }
        // The client requests the records that it missed.
        let effects = play.wait(Duration::from_secs(2));
        if outcomes(&all).is_empty() {
            let asked = |(_, message)| matches!(message, Message::RecordsWanted { .. });
            assert!(sent(&effects).into_iter().any(asked), "{order:?}");
            for message in &messages[1..3] {
                all.extend(hear(&mut play, message));
            }
        }
        assert_eq!(outcomes(&all), [(1, Outcome::Landed)], "{order:?}");
    }
}

fn envelopes_to(effects: &[Effect]) -> Vec<PeerId> {
    receivers(effects, |message| matches!(message, Message::Envelope(_)))
}

fn bundles_to(effects: &[Effect]) -> Vec<PeerId> {
    receivers(effects, |message| matches!(message, Message::Bundle(_)))
}

/// An impostor that claims to be an aggregator.
const FALSE: PeerId = PeerId([0x66; 32]);

#[test]
fn envelope_goes_to_the_aggregator_in_the_header_not_to_the_headers_sender() {
    let mut play = plain();
    let named = aggregator(&play);
    play.feed(machine::Input::Linked { peer: FALSE, role: Role::Aggregator });
    let shown = live_for(&mut play, &Plan::round(1));
    assert_eq!(envelopes_to(&play.hear(FALSE, &shown)), [named]);
    // The envelope is resent only if the named aggregator repeats the header, since only it can have lost it.
    assert_eq!(envelopes_to(&play.hear(FALSE, &shown)), []);
    assert_eq!(envelopes_to(&play.hear(named, &shown)), [named]);
    for (peer, expected) in [(FALSE, vec![]), (named, vec![named])] {
        play.feed(machine::Input::Unlinked { peer });
        let effects = play.feed(machine::Input::Linked { peer, role: Role::Aggregator });
        assert_eq!(envelopes_to(&effects), expected);
        assert_eq!(bundles_to(&effects), expected);
    }
}

#[test]
fn round_whose_aggregator_is_out_of_reach_is_not_sealed_and_not_lost() {
    let mut play = plain();
    let named = aggregator(&play);
    play.feed(machine::Input::Unlinked { peer: named });
    play.feed(machine::Input::Linked { peer: FALSE, role: Role::Aggregator });
    publish(&mut play, 7, "hello");
    let plan = Plan::round(1);
    let (live, proof) = (play.cast.live(&plan), place(&play, &plan));
    let message = Message::LiveFor { live: Box::new(live.clone()), place: proof };
    assert_eq!(play.machine.wanted_aggregator(), None, "no header has named one");
    for reported in [vec![Refused::NotAggregator], vec![]] {
        let effects = play.hear(FALSE, &message);
        assert_eq!(untrusted(&effects), reported, "once");
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Work(_))), "nothing is sealed");
    }
    assert_eq!(play.machine.wanted_aggregator(), Some(named));
    assert_eq!(play.machine.backlog(), (1, 0));
    let effects = play.feed(machine::Input::Linked { peer: named, role: Role::Aggregator });
    assert_eq!(bundles_to(&effects), [named], "it shows the round to whom it knows");
    assert_eq!(play.machine.wanted_aggregator(), None);
    let effects = play.hear(named, &message);
    assert_eq!(envelopes_to(&effects), [named]);
    let record = record(&mut play, &plan, &live, &bodies(&effects)[0]);
    // A record is authenticated by its signatures, so any peer may deliver it.
    let signatures = play.cast.sign_record(&record, &[0, 1, 2]);
    let effects = play.hear(FALSE, &Message::Record { record, signatures });
    assert_eq!(outcomes(&effects), [(7, Outcome::Landed)]);
}

#[test]
fn bundle_goes_to_all_aggregators_until_a_trusted_header_names_one() {
    let mut play = linked(Strict, |_, config| config.rekey_after = Duration::from_secs(100));
    let named = aggregator(&play);
    let all: Vec<PeerId> = if named < FALSE { vec![named, FALSE] } else { vec![FALSE, named] };
    play.feed(machine::Input::Linked { peer: FALSE, role: Role::Aggregator });
    assert_eq!(bundles_to(&play.wait(RESEND)), all);
    // A header of an unknown log that does not list the client may be a replay.
    let without = Plan { clients: vec![1, 2], ..Plan::round(1) };
    join(&mut play, &without);
    assert_eq!(bundles_to(&play.wait(RESEND)), all);
    join(&mut play, &Plan::round(2));
    let (_, effects) = join(&mut play, &Plan { clients: vec![1, 2], ..Plan::round(3) });
    assert_eq!(untrusted(&effects), [Refused::NotInRegistry]);
    assert_eq!(bundles_to(&play.wait(RESEND)), [named], "now it is known who keeps the registry");
    play.feed(machine::Input::Unlinked { peer: named });
    assert_eq!(bundles_to(&play.wait(RESEND)), [FALSE], "another may have taken its place");
}

#[test]
fn standbys_get_the_bundle_once_when_headers_stop() {
    let mut play = plain();
    join(&mut play, &Plan::round(5));
    let link = machine::Input::Linked { peer: FALSE, role: Role::Aggregator };
    assert_eq!(bundles_to(&play.feed(link.clone())), []);
    assert_eq!(bundles_to(&play.wait(RESEND * 9)), []);
    assert_eq!(bundles_to(&play.wait(RESEND)), [FALSE]);
    assert_eq!(bundles_to(&play.wait(RESEND * 30)), []);
    play.feed(machine::Input::Unlinked { peer: FALSE });
    assert_eq!(bundles_to(&play.feed(link)), [FALSE], "it may have restarted");
}

#[test]
fn aggregator_of_a_log_begun_anew_is_shown_the_bundle() {
    let mut play = plain();
    join(&mut play, &Plan::round(5));
    play.feed(machine::Input::Linked { peer: FALSE, role: Role::Aggregator });
    let mut header =
        play.cast.live(&Plan { log: LogId([9; 32]), clients: vec![1, 2], ..Plan::round(1) }).header;
    header.aggregator = FALSE;
    let live = play.cast.sign_header(header, &[0, 1, 2], &[]);
    let message = Message::LiveFor { live: Box::new(live), place: None };
    let effects = play.hear(FALSE, &message);
    assert_eq!((untrusted(&effects), bundles_to(&effects)), (vec![Refused::WrongLog], vec![FALSE]));
    assert_eq!(bundles_to(&play.hear(FALSE, &message)), [], "at its pace");
    play.wait(RESEND);
    assert_eq!(bundles_to(&play.hear(FALSE, &message)), [FALSE]);
    assert_eq!(play.machine.wanted_aggregator(), None, "the log of before is not forgotten by that");
}

/// A Byzantine aggregator may withhold live headers and then show them all at once. A Byzantine server may likewise
/// have many rounds opened and abandoned in a row.
#[test]
fn rounds_that_are_shown_all_at_once_cost_the_oldest_message_and_not_the_client() {
    let mut play = plain();
    publish(&mut play, 1, "a");
    let effects: Vec<_> = (1..=40).flat_map(|round| join(&mut play, &Plan::round(round)).1).collect();
    assert_eq!(outcomes(&effects).iter().filter(|(_, outcome)| *outcome == Outcome::Unknown).count(), 1);
}

fn bundles(effects: &[Effect]) -> Vec<Bundle> {
    let bundle = |(_, message)| if let Message::Bundle(bundle) = message { Some(bundle) } else { None };
    sent(effects).into_iter().filter_map(bundle).collect()
}

/// The epochs of the envelopes that the client sends under a header that lists this bundle.
fn sealed_as(play: &mut Play<Client<Strict>>, round: u64, bundle: &Bundle) -> Vec<u64> {
    play.cast.clients[0].bundle = bundle.clone();
    let epoch = |(_, message)| if let Message::Envelope(it) = message { Some(it.epoch.0) } else { None };
    sent(&join(play, &Plan::round(round)).1).into_iter().filter_map(epoch).collect()
}

/// A client at 100 s, the lifetime of its keys, with its first and its next bundle. The maximum age is 150 s.
fn renewing() -> (Play<Client<Strict>>, Bundle, Bundle) {
    let ages = (Duration::from_secs(100), Duration::from_secs(150));
    let mut play = linked(Strict, |_, config| (config.rekey_after, config.key_age_max) = ages);
    let first = play.cast.clients[0].bundle.clone();
    join(&mut play, &Plan::round(1));
    let next = bundles(&play.wait(ages.0)).remove(0);
    (play, first, next)
}

/// A refusal with a bundle of an earlier process of the client.
fn stale(epoch: u64) -> Message {
    let last = Some(Cast::new().clients[0].make_bundle(epoch, true));
    Message::BundleRefused { reason: Refused::StaleEpoch, last }
}

#[test]
fn a_client_seals_with_its_old_key_until_a_header_lists_the_next() {
    let (mut play, first, next) = renewing();
    assert_eq!(sealed_as(&mut play, 2, &first), [1]);
    assert_eq!(bundles(&play.wait(RESEND)), std::slice::from_ref(&next), "it repeats only the newest bundle");
    assert_eq!(bundles(&play.feed(play.cast.link("aggregator"))), std::slice::from_ref(&next));
    assert_eq!(sealed_as(&mut play, 2, &next), [0; 0], "one envelope per round, across both keys");
    assert_eq!(sealed_as(&mut play, 3, &next), [2]);
    assert_eq!(play.cast.clients[0].keyring.round_key(), Some(next.round_key));
    assert_eq!(bundles(&play.wait(RESEND)), []);
    assert_eq!(sealed_as(&mut play, 4, &first), [0; 0], "the old key is gone");
}

#[test]
fn each_key_ends_at_its_own_maximum_age_even_if_a_header_comes_before_the_timer() {
    for (seconds, lists_next, seals) in [(149, false, 1), (150, false, 0), (249, true, 1), (250, true, 0)] {
        let (mut play, first, next) = renewing();
        play.now = Time::default().after(Duration::from_secs(seconds));
        let listed = if lists_next { next } else { first };
        assert_eq!(sealed_as(&mut play, 2, &listed).len(), seals, "at {seconds} s");
        let is_held = play.cast.clients[0].keyring.round_key() == Some(listed.round_key);
        assert_eq!(usize::from(is_held), seals, "at {seconds} s");
    }
}

#[test]
fn a_stale_next_key_is_replaced_while_the_current_one_works() {
    let (mut play, first, next) = renewing();
    for held in [&first, &next] {
        let refusal = Message::BundleRefused { reason: Refused::StaleEpoch, last: Some(held.clone()) };
        assert!(hear(&mut play, &refusal).is_empty());
    }
    let third = bundles(&hear(&mut play, &stale(7))).remove(0);
    assert_eq!(sealed_as(&mut play, 2, &first), [1]);
    assert_eq!(sealed_as(&mut play, 3, &next), [0; 0]);
    assert_eq!(sealed_as(&mut play, 4, &third), [8]);
    assert_eq!(
        refusals(&hear(&mut play, &stale(u64::MAX - 1))),
        [Refused::Malformed],
        "no epoch would be left"
    );
}

#[test]
fn first_keys_live_between_half_and_all_of_the_lifetime() {
    for (byte, seconds) in [(0, 1000), (0x80, 749), (0xff, 500)] {
        let cast = Cast::new();
        let config = Config { rekey_after: Duration::from_secs(1000), ..cast.client_config() };
        let (mut client, mut bundle) = (Client::new(config, Strict), cast.clients[0].bundle.clone());
        bundle.round_key = PublicKey([byte; 32]);
        for input in [machine::Input::Tick, machine::Input::Done(Done::BundleMade(bundle))] {
            client.handle(Time::default(), input.into(), &mut Outbox::new());
        }
        assert_eq!(client.deadline().at.since(Time::default()).as_secs(), seconds);
    }
}

#[test]
fn replayed_bundles_cost_no_round() {
    let mut play = plain();
    let first = play.cast.clients[0].bundle.clone();
    play.feed(machine::Input::Linked { peer: FALSE, role: Role::Aggregator });
    assert_eq!(bundles(&play.hear(FALSE, &stale(4)))[0].epoch, Epoch(5), "no aggregator is named yet");
    assert_eq!(sealed_as(&mut play, 1, &first), [1], "the key is the same");
    let barred = Message::BundleRefused { reason: Refused::Barred, last: None };
    assert!(play.hear(FALSE, &stale(9)).is_empty() && play.hear(FALSE, &barred).is_empty());
    assert!(!play.machine.is_barred());
    play.feed(machine::Input::Unlinked { peer: aggregator(&play) });
    assert_eq!(bundles(&play.hear(FALSE, &stale(9)))[0].epoch, Epoch(10), "it may have taken over");
}

#[test]
fn a_held_header_survives_junk_and_the_replays_of_other_peers() {
    let mut play = linked(Strict, |_, config| config.gates_servers = true);
    play.feed(machine::Input::Linked { peer: FALSE, role: Role::Aggregator });
    let (live, _) = join(&mut play, &Plan::round(1));
    show(&mut play, changed(&live, |it| it.header.nonce[0] ^= 1), None);
    let invented = live_for(&mut play, &Plan { roster: vec![3], ..Plan::round(9) });
    for message in [Message::LiveFor { live: Box::new(live), place: None }, invented] {
        assert!(play.hear(FALSE, &message).is_empty());
    }
    let servers = play.machine.unjudged();
    let admit = |server| play.feed(Input::ServerJudged { server, admitted: true });
    let effects: Vec<_> = servers.into_iter().flat_map(admit).collect();
    assert_eq!(bodies(&effects).len(), 1);
}

#[test]
fn a_stop_drops_only_the_messages_that_cannot_have_been_read() {
    let mut play = plain();
    publish(&mut play, 1, "sealed");
    publish(&mut play, 2, "queued");
    join(&mut play, &Plan::round(1));

    let effects = play.feed(machine::Input::Stop);
    assert_eq!(outcomes(&effects), [(2, Outcome::Dropped)]);
    assert!(sent(&effects).is_empty());
}

#[test]
fn a_key_expires_at_its_maximum_age_despite_new_epochs() {
    let mut play = plain();
    let mut former = Cast::new();
    let key = play.cast.clients[0].keyring.round_key();
    for epoch in 1..=4 {
        let job = Job::MakeBundle { epoch: Epoch(epoch), fresh_key: true };
        let Done::BundleMade(last) = former.clients[0].keyring.perform(&job, || [7; 32]) else {
            unreachable!()
        };
        hear(&mut play, &Message::BundleRefused { reason: Refused::StaleEpoch, last: Some(last) });
        play.wait(Duration::from_secs(20 * 60 * 60));
    }
    assert_ne!(play.cast.clients[0].keyring.round_key(), key);
}

/// The aggregator controls when a client gets a record and can time its next action, so processing time must not reveal
/// whether the client sent a message.
#[test]
fn a_record_takes_no_longer_for_a_client_that_has_written() {
    let mut cast = Cast::new();
    cast.params = RoundParams::new(16_384, 256, 16).unwrap();
    let client = Client::new(cast.client_config(), Strict);
    let mut play = Play::new(cast, client);
    let from = aggregator(&play);
    play.feed(machine::Input::Linked { peer: from, role: Role::Aggregator });
    let (mut previous, mut times) = ((0, Digest::default()), [Vec::new(), Vec::new()]);
    for round in 1..=30 {
        let writes = round % 2 == 0;
        if writes {
            publish(&mut play, round, "hello");
        }
        let plan = Plan { previous, ..Plan::round(round) };
        let (live, effects) = join(&mut play, &plan);
        let body = bodies(&effects).remove(0);
        let mut record = record(&mut play, &plan, &live, &body);
        // Others have written into all other slots.
        for slot in record.broadcast.chunks_mut(256).filter(|slot| **slot == [0; 256]) {
            slot.copy_from_slice(&[7; 256]);
        }
        previous = (round, record.digest());
        hear_record(&mut play, &record, &[0, 1]);
        let signatures = play.cast.sign_record(&record, &[2]);
        let bytes = wire::encode(&Message::RecordSigned { signatures }).to_vec().into();
        let (input, mut out) = (machine::Input::Received { from, bytes }, Outbox::new());
        let start = Instant::now();
        play.machine.handle(play.now, input.into(), &mut out);
        times[usize::from(writes)].push(start.elapsed());
        while out.pop().is_some() {}
    }
    let [cover, message] = times.map(|mut all| {
        all.sort_unstable();
        all[all.len() / 2]
    });
    // Reading the slots one by one would make one case about thirty times slower.
    assert!(message < cover * 4 && cover < message * 4, "{cover:?} under cover, {message:?} with a message");
}

#[test]
fn farewells_to_made_up_logs_leave_room_for_a_true_one() {
    let mut play = plain();
    join(&mut play, &Plan { roster: vec![0, 1, 2], ..Plan::round(1) });
    let farewell = play.cast.announce(2, AnnouncedState::Leaving);
    for number in 100..200 {
        let (epoch, counter, standing) = (farewell.epoch, farewell.counter, farewell.standing);
        let job = Job::Announce { log: LogId([number; 32]), epoch, counter, standing };
        let made_up = done!(play.cast.servers[0], job, Announced);
        hear(&mut play, &Message::Retired { announcements: vec![made_up] });
    }
    hear(&mut play, &Message::Retired { announcements: vec![farewell] });
    assert_eq!(play.machine.roster_floor(), 2);
}

#[test]
fn the_moment_of_a_message_moves_no_request() {
    // The client requests a record of a round without it three times, and then waits until another one is overdue.
    let requests = |writes: bool| {
        let mut play = plain();
        let mut effects = Vec::new();
        for round in 1..=3 {
            let previous = (round - 1, Digest::default());
            join(&mut play, &Plan { previous, refused: vec![0, 1, 2], ..Plan::round(round) });
            effects.extend((0..4).map(|_| sent(&play.wait(RESEND))));
            if writes {
                publish(&mut play, round, "hello");
            }
        }
        effects
    };
    assert_eq!(requests(true), requests(false));
}

#[test]
fn expired_message_is_reported_once_and_sealed_no_more() {
    let mut play = plain();
    let expire =
        |play: &mut Play<Client<Strict>>, request| play.feed(Input::Expire { request: RequestId(request) });
    publish(&mut play, 1, "under way");
    publish(&mut play, 2, "queued");
    let (live, _) = join(&mut play, &Plan::round(1));
    for (request, outcome) in [(2, Outcome::Dropped), (1, Outcome::Unknown)] {
        let effects = expire(&mut play, request);
        assert_eq!((outcomes(&effects), effects.len()), (vec![(request, outcome)], 1), "nothing is sent");
        assert!(expire(&mut play, request).is_empty());
    }
    let disclaimers = play.cast.disclaim(&live.header, &[0, 1, 2]);
    assert!(outcomes(&disclaim(&mut play, disclaimers)).is_empty());
    assert_eq!(envelopes_for(&mut play, &Plan::round(2)), 1);
    assert_eq!(play.machine.backlog(), (0, 0), "that envelope is cover");
}

/// Publishes message 1, with a deadline if one is given.
fn publish_limited(play: &mut Play<Client<Strict>>, deadline: Option<Time>) {
    publish(play, 1, "limited");
    if let Some(deadline) = deadline {
        assert!(play.feed(Input::Limit { request: RequestId(1), deadline }).is_empty());
    }
}

#[test]
fn a_header_cannot_overtake_an_expiry() {
    for (deadline, was_suspended, overdue) in [
        (Some(Time(10)), false, None),
        (Some(Time(9)), false, Some(Overdue::Deadline)),
        (Some(Time(9)), true, Some(Overdue::Suspension)),
        (None, true, Some(Overdue::Suspension)),
    ] {
        let mut play = plain();
        let tick_at = play.machine.deadline().at;
        publish_limited(&mut play, deadline);
        assert_eq!(play.machine.deadline().at, tick_at);
        assert!(deadline.is_none() || play.machine.next_expiry() == deadline);
        play.now = Time(9);
        if was_suspended {
            assert!(play.feed(Input::Resumed).is_empty());
        }
        assert_eq!(envelopes_for(&mut play, &Plan::round(1)), 1);
        assert_eq!(play.machine.backlog(), if overdue.is_some() { (1, 0) } else { (0, 1) });
        assert_eq!(play.machine.overdue(play.now), Some(RequestId(1)).zip(overdue));
        play.feed(Input::Expire { request: RequestId(1) });
        assert_eq!((play.machine.overdue(play.now), play.machine.next_expiry()), (None, None));
    }
}

#[test]
fn a_sealed_message_awaits_its_outcome_after_a_suspension() {
    let mut play = plain();
    publish_limited(&mut play, None);
    let (live, _) = join(&mut play, &Plan::round(1));
    play.feed(Input::Resumed);
    assert_eq!((play.machine.overdue(play.now), play.machine.rounds_in_a_row(play.now)), (None, 0));
    let disclaimers = play.cast.disclaim(&live.header, &[0, 1, 2]);
    assert_eq!(outcomes(&disclaim(&mut play, disclaimers)), [(1, Outcome::Dropped)]);
}

#[test]
fn round_below_the_clients_floor_gets_cover() {
    let mut play = plain();
    let floor = play.cast.live(&Plan::round(1)).header.min_participants;
    for (round, own, sealed) in [(1, floor + 1, 0), (2, floor, 1)] {
        play.feed(Input::ParticipantFloor(own));
        publish(&mut play, round, "hello");
        play.wait(Duration::from_millis(1));
        assert_eq!(envelopes_for(&mut play, &Plan::round(round)), 1);
        assert_eq!(play.machine.backlog(), (1, sealed));
        assert_eq!(play.machine.overdue(play.now), Some((RequestId(1), Overdue::Missed)));
    }
}

#[test]
fn a_client_seals_in_no_more_logs_than_it_can_remember() {
    let mut play = plain();
    let first_round = |number: u8| Plan { log: LogId([number; 32]), ..Plan::round(1) };
    for number in 100..164 {
        assert_eq!(envelopes_for(&mut play, &first_round(number)), 1, "log {number}");
    }
    let (_, effects) = join(&mut play, &first_round(164));
    assert_eq!((bodies(&effects).len(), untrusted(&effects)), (0, vec![Refused::TooMany]));
}
