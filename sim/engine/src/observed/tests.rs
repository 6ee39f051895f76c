use core::time::Duration;

use zipnet_core::machine::RequestId;
use zipnet_core::types::id::{Digest, LogId, Round, StoreId};
use zipnet_facts::{Refusal, RoundEnd};
use zipnet_sim_world::random::Random;

use super::*;

const SECOND: u64 = 1_000_000_000;

/// Two servers, an aggregator and a client, all up.
fn state() -> ObservedState {
    let text = "schema = 1\ntitle = \"A cast\"\nprose = \"Four nodes.\"\n[topology]\nservers = 2\nfirst_voters = 2\naggregators = 1\n\
                clients = 1\n[[step]]\nid = \"wait\"\nsay = \"Time passes.\"\n[[step.do]]\nwait = { for = \"1s\" }\n";
    let scenario = zipnet_scenarios_format::read("t.toml", text).expect("a scenario");
    let cast = Cast::new(&scenario, Random::new(1));
    let mut state = ObservedState::new(&cast);
    for node in 0..cast.len() {
        start(&mut state, node);
    }
    state
}

fn start(state: &mut ObservedState, node: NodeId) {
    let group = (node < 2).then_some(GroupId([1; 32]));
    state.record_start(node, peer(node), Started { group, liar: false });
}

fn peer(node: NodeId) -> PeerId {
    PeerId([u8::try_from(node).expect("a few nodes"); 32])
}

fn report(state: &mut ObservedState, node: NodeId, second: u64, fact: Fact) {
    state.record_report(node, Time(second * SECOND), NodeReport::Fact(fact));
}

fn opened(round: u64) -> Fact {
    Fact::RoundOpened {
        log: LogId([9; 32]),
        round: Round(round),
        index: round,
        header: Digest([u8::try_from(round).expect("a few rounds"); 32]),
        servers: vec![peer(0), peer(1)],
        clients: 3,
        min_participants: 2,
        aggregator: peer(2),
    }
}

fn finalized(round: u64) -> Fact {
    Fact::RoundFinalized {
        end: RoundEnd {
            log: LogId([9; 32]),
            round: Round(round),
            index: round,
            term: Some(1),
            header: Digest([u8::try_from(round).expect("a few rounds"); 32]),
            record: Digest::default(),
            previous: Digest::default(),
            participants: 3,
            servers: vec![peer(0), peer(1)],
            signed: vec![peer(0), peer(1)],
            partials: vec![peer(0), peer(1)],
        },
    }
}

fn booting() -> Fact {
    Fact::Booting { role: Role::Server }
}

#[test]
fn lines_are_counted_since_a_mark_a_start_and_ever() {
    let mut state = state();
    report(&mut state, 0, 1, booting());
    let mark = state.mark(Time(SECOND));
    report(&mut state, 0, 2, booting());
    // A line of another build has a name that this one may not know, and a panic has none.
    let text = "what it says".to_owned();
    let line = |event: Option<&str>| NodeReport::Line {
        event: event.map(str::to_owned),
        text: text.clone(),
        fact: None,
    };
    state.record_report(0, Time(2 * SECOND), line(Some("booting")));
    state.record_report(0, Time(2 * SECOND), line(None));
    assert_eq!(state.node(0).log().newest_lines().last().as_deref(), Some("2.000 what it says"));
    start(&mut state, 0);
    assert_eq!(state.count_lines(0, "booting", Since::Step, &mark), 2);
    assert_eq!(state.node(0).log().count("booting"), 3);
    assert_eq!(state.node(0).log().count_since_start("booting"), 0);
    assert_eq!(state.node(0).log().first("booting"), None);
}

#[test]
fn a_round_counts_once_however_many_servers_finish_it() {
    let mut state = state();
    for (node, second) in [(0, 0), (1, 1)] {
        report(&mut state, node, second, opened(1));
        report(&mut state, node, second + 2, finalized(1));
    }
    let expected = Totals { opened: 1, finalized: 1, ..Totals::default() };
    assert_eq!(state.totals(), expected);
    assert_eq!(state.rounds().finalized_at(0), [Time(2 * SECOND)]);
    assert_eq!(state.node(0).longest_round(), Some(Duration::from_secs(2)));
}

#[test]
fn a_replayed_round_counts_once_and_takes_no_time() {
    let mut state = state();
    for fact in [opened(1), finalized(1)] {
        report(&mut state, 0, 1, Fact::ReadAgain { again: Box::new(fact) });
    }
    report(&mut state, 1, 9, Fact::ReadAgain { again: Box::new(finalized(1)) });
    assert_eq!(state.totals().finalized, 1);
    assert_eq!(state.rounds().finalized_at(0), [Time(SECOND)]);
    assert_eq!(state.node(0).longest_round(), None);
}

#[test]
fn a_pause_lasts_from_the_first_report_of_an_end_to_the_next_round() {
    let mut state = state();
    for (node, fact, pause) in [
        (0, booting(), None),
        (0, opened(1), None),
        (0, finalized(1), Some(1)),
        // This server lags behind.
        (1, opened(1), Some(1)),
        (0, opened(2), None),
        (1, finalized(1), None),
        (0, finalized(2), Some(2)),
    ] {
        report(&mut state, node, 1, fact);
        assert_eq!(state.rounds().pause(), pause);
    }
}

#[test]
fn a_byzantine_servers_round_does_not_count() {
    let mut state = state();
    state.set_byzantine(0, true);
    report(&mut state, 0, 1, finalized(1));
    assert_eq!(state.rounds().last_finalized_at(), None);
    report(&mut state, 1, 2, finalized(1));
    assert_eq!(state.rounds().last_finalized_at(), Some(Time(2 * SECOND)));
}

#[test]
fn the_roster_is_that_of_the_last_live_header() {
    let mut state = state();
    report(&mut state, 0, 1, opened(1));
    assert_eq!(state.rounds().roster(0), []);
    let header = Digest([1; 32]);
    report(&mut state, 0, 1, Fact::RoundLive { round: Round(1), header, refused: 0 });
    assert_eq!(state.rounds().roster(0), [peer(0), peer(1)]);
}

#[test]
fn either_side_can_report_a_refusal() {
    let mut state = state();
    let mark = state.mark(Time(0));
    let refused = |state: &ObservedState, node, reason: &str| {
        state.is_refused_since(peer(node), &mark, |found| found == reason)
    };
    report(&mut state, 0, 1, Fact::PeerRefused { peer: peer(1), reason: Refusal::GroupProof });
    assert!(refused(&state, 1, "group-proof") && !refused(&state, 0, "group-proof"));
    report(&mut state, 0, 2, Fact::RefusedByPeer { peer: peer(1), reason: Refusal::Parameters });
    assert!(refused(&state, 0, "parameters"));
    let fact = Fact::Refused { kind: "submit-aggregate".into(), reason: Refused::BelowFloor, from: None };
    report(&mut state, 0, 3, fact);
    assert!(refused(&state, 2, "below-floor") && !refused(&state, 1, "below-floor"));
}

#[test]
fn a_stopped_server_does_not_lead() {
    let mut state = state();
    for node in [0, 1] {
        let store = Some(StoreId(1));
        report(&mut state, node, 1, Fact::Leader { leader: Some(peer(0)), store, term: 3, local: node == 0 });
    }
    assert!(state.node(0).leads() && !state.node(1).leads());
    state.record_end(0);
    assert!(!state.node(0).leads());
}

#[test]
fn peers_report_a_departure() {
    let mut state = state();
    let mark = state.mark(Time(0));
    let role = Role::Server;
    report(&mut state, 0, 1, Fact::Unlinked { peer: peer(1), role, reason: None });
    assert!(!state.has_departed_since(peer(1), &mark));
    let reason = Some(Farewell::Departing);
    report(&mut state, 0, 1, Fact::Unlinked { peer: peer(1), role, reason });
    assert!(state.has_departed_since(peer(1), &mark) && !state.is_retired_since(peer(1), &mark));
    report(&mut state, 0, 1, Fact::ServerRetired { server: peer(1), forced: true });
    assert!(state.is_retired_since(peer(1), &mark));
}

#[test]
fn outcomes_are_kept_by_process() {
    let mut state = state();
    let published = |outcome| Fact::Published { request: RequestId(1), outcome, round: Round(7) };
    let first = state.node(3).process();
    report(&mut state, 3, 1, published(Outcome::Landed));
    start(&mut state, 3);
    assert_eq!(state.node(3).outcome(state.node(3).process(), RequestId(1)), None);
    report(&mut state, 3, 2, published(Outcome::Collided));
    assert_eq!(state.node(3).outcome(first, RequestId(1)), Some(Outcome::Landed));
}

#[test]
fn a_membership_is_lost_with_the_disk() {
    let mut state = state();
    let voters = vec![peer(0), peer(1)];
    let stores = vec![StoreId(4), StoreId(5)];
    report(
        &mut state,
        0,
        1,
        Fact::MembersChanged { index: 3, voters, stores, learners: Vec::new(), joint: false },
    );
    let members = state.node(0).members().expect("it was reported");
    assert_eq!(members.voters, [(peer(0), StoreId(4)), (peer(1), StoreId(5))]);
    state.record_disk_loss(0);
    assert!(state.node(0).members().is_none());
}
