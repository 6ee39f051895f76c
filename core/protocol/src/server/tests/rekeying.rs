//! How a server changes its round key and its participant floor.

use super::*;

/// A server that allows none of its listed clients to be absent. The first three are registered.
fn listing(clients: usize) -> Play {
    let mut play = Play::new();
    play.server.config.max_absent = Some(MaxAbsent::Clients(0));
    list(&mut play, clients);
    play.go(Step::Enrolled);
    play
}

fn list(play: &mut Play, clients: usize) -> Vec<Effect> {
    play.server.allow_clients(Arc::new((0..clients).map(|client| play.cast.client(client)).collect()));
    play.feed(machine::Input::Tick)
}

fn logged_floor(play: &Play) -> u32 {
    play.server.committee().participant_floor([&play.cast.server(0)])
}

#[test]
fn a_key_change_follows_the_partial_and_abandons_no_round() {
    let mut play = Play::at(Step::Enrolled);
    play.server.config.round_deadline = REKEY;
    play.go(Step::Live);
    let key = play.cast.servers[0].keyring.round_key();
    assert!(kinds(&play.wait(REKEY)).is_empty(), "not while the round lacks its partial");
    assert_eq!(kinds(&play.commit_next(Step::Aggregated)), ["submit-partial", "register-server"]);
    let proposed = play.proposed.clone();
    assert_eq!(
        kinds(&play.wait(RESEND)),
        ["submit-partial"],
        "a copy could be overtaken by the next opening"
    );
    play.proposed = proposed;
    assert_eq!(play.cast.servers[0].keyring.round_key(), key, "until the log has the next one");
    play.settle();
    assert_ne!(play.cast.servers[0].keyring.round_key(), key);
    play.take(Step::Finalized);
    play.go(Step::Confirmed);
    assert_eq!(play.server.committee().records().len(), 2);
    assert!(play.server.is_registered());
}

#[test]
fn the_next_key_is_announced_only_after_its_agreements() {
    let mut play = Play::at(Step::Enrolled);
    let (now, mut input, mut jobs) = (play.now.after(REKEY), machine::Input::Tick, Vec::new());
    for _ in 0..3 {
        let mut out = Outbox::new();
        play.server.handle(now, input.into(), &mut out);
        let mut due = out.iter().filter_map(|it| if let Effect::Work(job) = it { Some(job) } else { None });
        let job = due.next().unwrap();
        assert_eq!(due.next(), None, "while {job:?} runs");
        input = machine::Input::Done(play.cast.servers[0].keyring.perform(job, || [7; 32]));
        jobs.push(job.clone());
    }
    assert!(
        matches!(jobs[..], [Job::PrepareKey { .. }, Job::Agree { .. }, Job::Announce { .. }]),
        "{jobs:?}"
    );
}

#[test]
fn a_client_that_registers_during_a_key_change_costs_one_agreement_per_key() {
    let mut play = Play::at(Step::Enrolled);
    play.wait(REKEY);
    let bundle = play.cast.clients[3].bundle.clone();
    let client = bundle.peer;
    assert_eq!(agreements(&play.change_clients(vec![bundle], vec![])), [[client], [client]]);
    assert!(agreements(&play.settle()).is_empty());
}

#[test]
fn the_age_of_a_key_counts_from_its_creation() {
    let mut play = Play::at(Step::Enrolled);
    play.wait(REKEY);
    play.wait(Duration::from_secs(100));
    play.settle();
    let wipes = |effects: Vec<Effect>| effects.iter().any(|it| matches!(it, Effect::Work(Job::ForgetKey)));
    assert!(!wipes(play.wait(KEY_AGE_MAX - Duration::from_secs(101))));
    assert!(wipes(play.wait(Duration::from_secs(1))));
}

#[test]
fn a_registration_keeps_clear_of_the_next_opening() {
    for (before, is_sent) in [(PERIOD / 2, true), (RESEND / 2, false)] {
        let mut play = Play::at(Step::Enrolled);
        let due = play.server.deadline().at;
        assert!((REKEY / 2..=REKEY).contains(&due.since(play.now)), "the first lifetime");
        play.wait(due.since(play.now) + before - PERIOD);
        play.go(Step::Confirmed);
        assert_eq!(kinds(&play.wait(PERIOD - before)).len(), usize::from(is_sent));
        assert_eq!(kinds(&play.wait(before + DEADLINE)), ["register-server"], "no round was opened");
    }
}

#[test]
fn a_late_registration_is_disclaimed_with_the_old_key() {
    let mut play = Play::at(Step::Enrolled);
    play.wait(REKEY);
    let registration = play.proposed.pop_front().unwrap();
    play.go(Step::Live);
    assert_eq!(disclaimers(&play.commit(&registration)).len(), 1);
    assert_eq!(kinds(&play.open_next()), ["sign-header"]);
}

#[test]
fn the_registration_of_a_wiped_key_is_superseded() {
    let mut play = Play::at(Step::Enrolled);
    play.wait(REKEY);
    let registration = play.proposed.pop_front().unwrap();
    play.install(&play.server.committee().snapshot()).unwrap();
    play.proposed.clear();
    play.commit(&registration);
    assert!(!play.server.is_registered());
    play.wait(RESEND);
    play.settle();
    assert!(play.server.is_registered());
    assert_eq!(play.server.bundle.as_ref().unwrap().epoch, Epoch(3));
}

#[test]
fn a_listed_client_that_never_registered_counts_as_absent() {
    let mut play = listing(4);
    assert_eq!((logged_floor(&play), play.server.missing_to_open()), (4, Some("clients")));
    list(&mut play, 3);
    play.wait(RESEND);
    play.settle();
    assert_eq!((logged_floor(&play), play.server.missing_to_open()), (3, None));
}

#[test]
fn a_header_below_the_floor_is_signed_only_if_the_list_shrinks_again() {
    let mut play = listing(3);
    assert_eq!(kinds(&list(&mut play, 4)), ["register-server"]);
    assert!(kinds(&play.open_next()).is_empty());
    assert_eq!(kinds(&list(&mut play, 3)), ["sign-header"]);
}

#[test]
fn a_signed_header_keeps_its_floor() {
    let mut play = listing(3);
    play.go(Step::Live);
    assert!(kinds(&list(&mut play, 4)).is_empty());
    assert_reported!(1, play.take(Step::Aggregated), Report::PartialMade { participants: 3, floor: 3, .. });
    assert_eq!(logged_floor(&play), 4);
}

#[test]
fn a_lower_floor_ends_a_round_that_no_leader_replaces() {
    let mut play = listing(3);
    play.go(Step::Live);
    list(&mut play, 2);
    assert_eq!(kinds(&play.wait(DEADLINE)), ["register-server"]);
    play.settle();
    assert_eq!(logged_floor(&play), 2);
    assert!(play.server.committee().open().is_none());
}

#[test]
fn a_registration_that_misses_the_round_of_its_partial_is_dropped_once() {
    let mut play = Play::at(Step::Aggregated);
    play.lead(0);
    let (server, open) = (play.cast.server(1), play.open());
    let partial = Command::SubmitPartial(play.cast.servers[1].partial(&open));
    play.hear(server, &Message::Propose(partial));
    play.take(Step::Finalized);
    let registration = Message::Propose(play.cast.servers[1].register_anew(2, 2));
    assert!(kinds(&play.hear(server, &registration)).is_empty(), "it could abandon the next round");
    assert_eq!(kinds(&play.hear(server, &registration)), ["register-server"]);
}

#[test]
fn a_stolen_identity_key_overflows_no_number() {
    for (epoch, counter) in [(u64::MAX, 9), (u64::MAX - 1, 9), (9, u64::MAX), (9, u64::MAX - 1)] {
        let (mut play, mut thief) = (Play::at(Step::Enrolled), Cast::new().servers.remove(0));
        play.commit(&Command::RefuseClient(thief.refuse(u64::MAX, &play.cast.clients[0].bundle, false)));
        refuse(&mut play, &[0]);
        play.commit(&thief.register_anew(epoch, counter));
        play.wait(RESEND);
        play.settle();
        assert_eq!(play.server.is_registered(), epoch.max(counter) < u64::MAX);
        for wait in [REKEY, RESEND] {
            assert!(!kinds(&play.wait(wait)).contains(&"register-server"));
        }
    }
}
