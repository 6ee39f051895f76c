use zipnet_core::types::id::{Digest, Epoch};
use zipnet_facts::Stall;
use zipnet_facts::variable::{COMMITTEE_SECRET, INSTANCE, RELAY_OF, SECRET};
use zipnet_link::committee::members::ServerState;
use zipnet_link::config::{Build, Config};
use zipnet_link::status::Attendance;

use super::*;
use crate::observation::{Answer, Fault, Request, Setting};
use crate::sample::{Judge, opened, peer, record, sealed, subject};
use crate::view_sample::{self as sample, as_relay, edit, parts};

const SECOND: Duration = Duration::from_secs(1);
const RELAY: &str = "aggregator-relay";

fn start(judge: &mut Judge<Statuses>, name: &str) {
    let (Subject { peer: me, role, .. }, secret) = (subject(name), "00112233".repeat(8));
    let mut env =
        BTreeMap::from([(INSTANCE.to_owned(), "acme".to_owned()), (SECRET.to_owned(), secret.clone())]);
    env.extend((role == Role::Server).then_some((COMMITTEE_SECRET.to_owned(), secret)));
    env.extend((name == RELAY).then(|| (RELAY_OF.to_owned(), format!("{}@host:1", peer("aggregator")))));
    let (config, _) = Config::from_env(role, &env, Build::CURRENT).unwrap();
    judge.see(name, Seen::Setting(Setting::Config(&config))).unwrap();
    let (network, instance) = (String::new(), String::new());
    judge.fact(name, Fact::Up { network, instance, peer: me, address: None, role }).unwrap();
}

/// A node that is up, and linked with these nodes.
fn started(name: &str, links: &[&str]) -> (Judge<Statuses>, View) {
    let (Subject { peer: me, role, .. }, mut judge) = (subject(name), Judge::new(Statuses::default()));
    start(&mut judge, name);
    for other in links {
        judge.fact(name, Fact::Linked { peer: peer(other), role: subject(other).role }).unwrap();
    }
    judge.pass(2 * SECOND);
    (judge, edit!(sample::lonely("acme", me, role), linked = links.iter().map(|it| peer(it)).collect()))
}

fn stalled(cause: &'static str) -> Fact {
    Fact::Stalled { causes: vec![Stall { cause: cause.into(), peers: Vec::new(), text: String::new() }] }
}

fn assert_violates(result: Result<(), String>, words: &str) {
    let violation = result.expect_err(words);
    assert!(violation.contains(words), "{violation}");
}

#[test]
fn a_list_is_compared_only_with_the_process_at_the_other_end_of_a_link() {
    for (is_linked, holds) in [(true, false), (false, true)] {
        let (mut judge, view) = started("server-1", &["server-2"]);
        start(&mut judge, "server-2");
        if is_linked {
            judge.fact("server-2", Fact::Linked { peer: peer("server-1"), role: Role::Server }).unwrap();
        }

        let view = edit!(view, server.with_server_list = [peer("server-2")].into());
        assert_eq!(judge.see("server-1", Seen::Answer(Answer::Status(&view))).is_ok(), holds);
    }
}

#[test]
fn a_cause_must_apply() {
    let (mut judge, view) = started("server-1", &[]);
    judge.fact("server-1", Fact::ServerRegistered { server: view.common().me, epoch: Epoch(1) }).unwrap();
    judge.pass(SECOND);
    let servers = [(view.common().me, ServerState::Registered)].into();
    let view = edit!(
        view,
        consensus.voters = [peer("server-1")].into(),
        progress.uptime = 3 * SECOND,
        server.servers = servers,
        consensus.first_voters = 1
    );
    judge.see("server-1", Seen::Answer(Answer::Status(&view))).unwrap();
    let unlisted = edit!(view, exclusions.unlisted = Some(3));
    assert_violates(
        judge.see("server-1", Seen::Answer(Answer::Status(&unlisted))),
        "the cause unlisted-clients",
    );
}

#[test]
fn a_logged_stall_has_the_cause_that_the_links_show() {
    for (links, cause, violation) in [
        (&[][..], "no-server", None),
        (&[], "too-few-clients", Some("but not no-server")),
        (&["server-1"], "no-server", Some("the cause no-server, which does not apply")),
    ] {
        let (mut judge, _) = started("aggregator", links);
        judge.pass(20 * SECOND);
        let result = judge.fact("aggregator", stalled(cause));
        match violation {
            Some(words) => assert_violates(result, words),
            None => result.unwrap(),
        }
    }
}

#[test]
fn a_note_follows_the_settings() {
    let (mut judge, view) = started("client-1", &["aggregator"]);
    let view = edit!(view, common.aggregator = Some(peer("aggregator")));
    judge.see("client-1", Seen::Answer(Answer::Status(&view))).unwrap();
    assert_violates(
        judge.see("client-1", Seen::Answer(Answer::Status(&edit!(view, common.is_test = true)))),
        "test-mode",
    );
}

#[test]
fn a_member_takes_part_only_if_the_servers_have_removed_its_pads() {
    for (participant, is_true) in [("client-1", true), ("client-2", false)] {
        let (mut judge, view) = started("client-1", &["aggregator"]);
        judge.fact("client-1", sealed(1)).unwrap();
        judge.partial("server-1", 1, &[participant]).unwrap();
        judge.fact("client-1", record(1, Digest::default()).seen()).unwrap();
        let attendance =
            Attendance { was_included: true, is_recently_included: true, ..Attendance::default() };
        let view = edit!(
            view,
            common.aggregator = Some(peer("aggregator")),
            client.is_registered = true,
            client.attendance = attendance
        );
        let (all, now) = (&judge.property, Time::default());
        let (node, status) = (subject("client-1").node, &Status::of(&view));
        let result = standing::check_claim(&Reading {
            now,
            node,
            view: &view,
            status,
            own: &all.processes[&node],
            all,
            cluster: &judge.cluster,
        });
        assert_eq!(result.is_ok(), is_true, "{result:?}");
    }
}

/// Checks the readiness of a node that claims to be ready this long after the start of the run.
fn claims_readiness(
    judge: &mut Judge<Statuses>,
    name: &str,
    view: &View,
    seconds: u32,
) -> Result<(), String> {
    let now = Time::default().after(seconds * SECOND);
    let all = &mut judge.property;
    all.finished.see(now, &subject(name), Seen::Answer(Answer::Status(view)), &judge.cluster);

    let node = subject(name).node;
    let status = &Status { ready: true, ..Status::default() };
    readiness::check_claims(&Reading {
        now,
        node,
        view,
        status,
        own: &all.processes[&node],
        all,
        cluster: &judge.cluster,
    })
}

#[test]
fn a_ready_client_has_sealed_a_confirmed_round_recently() {
    let (mut judge, view) = started("client-1", &["aggregator"]);
    judge.fact("client-1", sealed(1)).unwrap();
    judge.partial("server-1", 1, &["client-1"]).unwrap();
    assert_violates(claims_readiness(&mut judge, "client-1", &view, 3), "no confirmed record");

    judge.pass(15 * SECOND);
    judge.fact("client-1", record(1, Digest::default()).seen()).unwrap();
    claims_readiness(&mut judge, "client-1", &view, 19).unwrap();
    assert_violates(claims_readiness(&mut judge, "client-1", &view, 23), "its last confirmed round");
}

#[test]
fn an_old_record_does_not_make_a_relay_ready() {
    let (mut judge, view) = started(RELAY, &["aggregator"]);
    assert_violates(claims_readiness(&mut judge, RELAY, &view, 2), "no round has finished");

    judge.fact("server-1", record(1, Digest::default()).finalized()).unwrap();
    claims_readiness(&mut judge, RELAY, &view, 10).unwrap();
    assert_violates(claims_readiness(&mut judge, RELAY, &view, 60), "the last round finished");
}

#[test]
fn no_fault_excuses_readiness_without_a_recent_round() {
    let slept = Seen::Fault(Fault::ClocksStood { slept: 60 * SECOND });
    for fault in
        [Seen::Fault(Fault::Changed { over: false }), Seen::Fault(Fault::Drifts { over: false }), slept]
    {
        let (mut judge, view) = started(RELAY, &["aggregator"]);
        judge.fact("server-1", record(1, Digest::default()).finalized()).unwrap();
        judge.pass(60 * SECOND);
        judge.see(RELAY, fault).unwrap();
        assert_violates(claims_readiness(&mut judge, RELAY, &view, 63), "the last round finished");
    }
}

#[test]
fn a_note_is_not_judged_while_disturbances_overlap() {
    let (mut judge, view) = started("client-1", &["aggregator"]);
    let view = edit!(view, common.aggregator = Some(peer("aggregator")), common.is_test = true);
    judge.see("server-1", Seen::Killed).unwrap();
    assert_violates(judge.see("client-1", Seen::Answer(Answer::Status(&view))), "test-mode");

    judge.pass(2 * SECOND);
    judge.see("server-2", Seen::Killed).unwrap();
    judge.see("client-1", Seen::Answer(Answer::Status(&view))).unwrap();
}

#[test]
fn a_stall_is_logged_neither_early_nor_late() {
    let (mut judge, _) = started("server-1", &[]);
    assert_violates(judge.fact("server-1", stalled("no-rounds")), "logs a stall, but it started 2 s ago");

    let (mut judge, _) = started("server-1", &[]);
    judge.pass(20 * SECOND);
    judge.see("server-2", Seen::Request(Request::TransferLeadership)).unwrap();
    judge.pass(15 * SECOND);
    assert_violates(
        judge.see("server-2", Seen::Request(Request::TransferLeadership)),
        "server-1 has logged no stall",
    );
    judge.see("server-1", Seen::Fault(Fault::Paused { over: false })).unwrap();
    judge.pass(SECOND);
    judge.see("server-2", Seen::Request(Request::TransferLeadership)).expect("a frozen process logs nothing");
}

#[test]
fn a_drifting_clock_excuses_an_early_stall_of_the_next_process_until_it_ends() {
    for over in [false, true] {
        let (mut judge, _) = started("server-1", &[]);
        judge.see("server-1", Seen::Fault(Fault::Drifts { over: false })).unwrap();
        judge.see("server-1", Seen::Fault(Fault::Drifts { over })).unwrap();
        start(&mut judge, "server-1");
        assert_eq!(judge.fact("server-1", stalled("no-rounds")).is_err(), over);
    }
}

#[test]
fn a_drifting_clock_does_not_excuse_another_machine_with_the_same_identity() {
    let mut judge = Judge::new(Statuses::default());
    let twin = Subject { peer: peer("server-1"), ..subject("server-2") };
    judge.see_at(&twin, Seen::Fault(Fault::Drifts { over: false })).unwrap();
    start(&mut judge, "server-1");
    assert_violates(judge.fact("server-1", stalled("no-rounds")), "logs a stall");
}

/// A simulation in which `aggregator` has the newest round.
fn open_round(judge: &mut Judge<Statuses>) {
    judge.see("server-1", Seen::Setting(Setting::RoundTiming { period: SECOND, deadline: SECOND })).unwrap();
    judge.fact("server-1", opened(1, 1)).unwrap();
}

#[test]
fn a_stalled_relay_reports_the_cause_that_the_newest_round_shows() {
    for (accepting, refusing, cause, holds) in [
        ("aggregator-2", "aggregator", "relay-unused", true),
        ("aggregator-2", "aggregator", "no-broadcast", false),
        ("aggregator", "aggregator-2", "relay-unused", false),
        ("aggregator", "aggregator-2", "no-broadcast", true),
    ] {
        let (mut judge, view) = started(RELAY, &[accepting, refusing]);
        start(&mut judge, refusing);
        open_round(&mut judge);
        let unaccepted_by = vec![peer(refusing)];
        let view = edit!(
            as_relay(view, unaccepted_by),
            common.aggregator = Some(peer(accepting)),
            progress.uptime = 60 * SECOND
        );
        let mut status = Status::of(&view);
        status.causes.truncate(1);
        status.causes[0].name = cause.into();
        let (all, now) = (&judge.property, Time::default());
        let node = subject(RELAY).node;
        let reading = Reading {
            now,
            node,
            view: &view,
            status: &status,
            own: &all.processes[&node],
            all,
            cluster: &judge.cluster,
        };
        assert_eq!(diagnosis::check(&reading).is_ok(), holds, "{cause} while {refusing} refuses");
    }
}
