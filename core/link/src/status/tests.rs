//! Tests of the status through the flat `View`: causes, notes, the table, the JSON, and the conversions.

mod diagnosis;
mod note_tables;
mod servers;
mod standings;

use zipnet_core::layout::coded::Code;
use zipnet_core::types::id::{Digest, GroupId, LogId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::broadcast::Damage;
use zipnet_core::wire::message::Turnout;

use super::*;
use crate::committee::founding::Step;
use crate::committee::members::cut_links;
use crate::sample::{clearance, peer};

/// A last round that is so old that rounds count as stalled.
const STALLED: Option<Finalized> =
    Some(Finalized { round: Round(17), participants: 4, age: Duration::from_secs(60) });

/// A ready committee of three servers, with an aggregator and four clients.
fn healthy() -> View {
    View {
        uptime: Duration::from_secs(3600),
        leader: Some(peer(2)),
        voters: (1..=3).map(peer).collect(),
        servers: (1..=3).map(|number| (peer(number), ServerState::Registered)).collect(),
        linked: [2, 3, 9].into_iter().map(peer).collect(),
        aggregator: Some(peer(9)),
        roster: (1..=3).map(peer).collect(),
        clients: 4,
        min_participants: 2,
        own_floor: 2,
        finalized: Some(Finalized { round: Round(17), participants: 4, age: Duration::from_secs(2) }),
        ..lonely(Role::Server)
    }
}

fn lonely(role: Role) -> View {
    View::lonely("acme.mainnet", peer(1), role)
}

/// A client that is linked with its aggregator.
fn linked_client() -> View {
    View { aggregator: Some(peer(9)), linked: [peer(9)].into(), ..lonely(Role::Client) }
}

fn round(number: u64, age_ms: u64, awaits: Awaits) -> Option<OpenRound> {
    Some(OpenRound { round: Round(number), age: Duration::from_millis(age_ms), awaits })
}

fn open(awaits: Awaits) -> Option<OpenRound> {
    round(18, 9000, awaits)
}

/// The client with a recent confirmed record that lists it.
fn included(client: View) -> View {
    View {
        attendance: Attendance { was_included: true, is_recently_included: true, ..client.attendance },
        ..client
    }
}

/// The record of a round, as a status lists it.
fn record(round: u64, confirmed: bool) -> RecordView {
    RecordView {
        log: LogId::default(),
        round: Round(round),
        digest: Digest::default(),
        previous: Digest::default(),
        participants: 4,
        servers: Vec::new(),
        confirmed,
        status: None,
    }
}

fn causes(view: &View) -> Vec<String> {
    Status::of(view).readiness().err().unwrap_or_default()
}

/// The names of the causes.
fn names(view: &View) -> Vec<String> {
    Status::of(view).causes.iter().map(|cause| cause.name.to_string()).collect()
}

/// The sentences of the notes.
fn notes(view: &View) -> Vec<String> {
    Status::of(view).notes.iter().map(|note| note.text.clone()).collect()
}

#[test]
fn a_healthy_committee_is_ready_and_silent() {
    let status = Status::of(&healthy());
    assert_eq!(status.readiness(), Ok(()));
    assert_eq!(status.notes, []);
}

#[test]
fn a_new_disk_is_no_voter_before_it_has_the_vote() {
    let view = View { old_disks: [peer(3)].into(), ..healthy() };
    let status = Status::of(&view);
    assert_eq!(status.readiness(), Ok(()), "rounds go on");
    assert!(
        notes(&view)[0]
            .starts_with("server 0303030303 has a new disk, and its vote still belongs to the old disk")
    );
    let votes: Vec<_> = status.servers.iter().map(|server| &*server.vote).collect();
    assert_eq!(votes, ["voter", "voter", "old-disk"]);
    let own = View { me: peer(3), linked: [1, 2, 9].map(peer).into(), ..view.clone() };
    assert!(causes(&own)[0].starts_with(
        "this server has a new disk and is catching up; its vote still belongs to the old disk"
    ));
    // With a second lost disk the majority is gone, although all servers are reachable.
    let both = View { old_disks: [peer(2), peer(3)].into(), leader: None, ..view };
    assert_eq!(
        causes(&both)[0],
        "no leader: 1 of 3 voters are reachable and 2 are needed; lost the disk that holds its vote: \
         server-0202020202, server-0303030303"
    );
    // A new disk may have received the log from the leader just before that one stepped down.
    let finalized = both.finalized.map(|last| Finalized { age: Duration::from_secs(600), ..last });
    let learner =
        View { me: peer(3), linked: [1, 2].map(peer).into(), leader: Some(peer(1)), finalized, ..both };
    assert!(causes(&learner)[1].starts_with("the majority is lost"));
    assert!(!causes(&learner).concat().contains("do not replace another disk"));
}

#[test]
fn causes_of_stuck_rounds_are_named_in_words() {
    let table: [(View, &str); 9] = [
        (View { clients: 1, ..healthy() }, "too few clients: 1 registered, but the participant floor is 2"),
        (
            View { leader: None, linked: BTreeSet::new(), ..healthy() },
            "no leader: 1 of 3 voters are reachable and 2 are needed; not reachable: server-0202020202, \
             server-0303030303",
        ),
        (View { leader: None, ..healthy() }, "no leader: an election is in progress"),
        (
            View { finalized: STALLED, open: open(Awaits::HeaderSignatures(vec![peer(3)])), ..healthy() },
            "round r18 is waiting for the header signature of server-0303030303, which is linked: see the log of \
             that server",
        ),
        (
            View { finalized: STALLED, open: open(Awaits::Aggregate), ..healthy() },
            "round r18 is waiting for the aggregate of 0909090909, which is linked: see its status for the \
             cause",
        ),
        (
            View { finalized: STALLED, open: open(Awaits::Partials(vec![peer(2), peer(3)])), ..healthy() },
            "round r18 is waiting for the partial of server-0202020202, server-0303030303, which are \
             linked: see their logs",
        ),
        (
            View {
                servers: [(peer(1), ServerState::Registered), (peer(2), ServerState::Registered)].into(),
                ..healthy()
            },
            "bundles are not replicated: not in the registry: server-0303030303",
        ),
        (
            View { aggregator: None, ..healthy() },
            "no aggregator is registered: start one; if ZIPNET_AGGREGATOR is set, it must be the one named \
             there",
        ),
        (
            View { min_participants: 1, ..healthy() },
            "no anonymity: ZIPNET_MIN_PARTICIPANTS is 1, so a round with one participant reveals its author",
        ),
    ];
    for (view, cause) in table {
        assert_eq!(causes(&view), [cause]);
    }
}

/// A round stalls for clients: two of five are away, and two decline the roster.
fn unattended() -> View {
    let turnout = Turnout {
        round: Round(18),
        header: Digest::default(),
        envelopes: 1,
        absent: 2,
        declined: vec![(Refused::RosterTooSmall, 2)],
    };
    let mut view =
        View { finalized: STALLED, open: open(Awaits::Aggregate), turnout: Some(turnout), ..healthy() };
    view.servers.insert(peer(3), ServerState::Departed);
    view
}

#[test]
fn nobody_else_is_blamed_for_clients_that_stay_away() {
    let sentence = "round r18 is waiting for clients: 1 of 2 envelopes received; registered clients not \
         linked with the aggregator: 2; 2 declined, reason roster-too-small: the roster is smaller \
         than they accept: bring the missing server back or add one, restart the clients, or set \
         ZIPNET_MIN_SERVERS on them; servers that are away: server-0303030303";
    let status = Status::of(&unattended());
    assert_eq!((status.causes[0].text.as_str(), &*status.causes[0].name), (sentence, "too-few-envelopes"));
    assert_eq!(status.awaits.as_deref(), Some("waiting for clients: 1 of 2 envelopes received"));
    // The round was given up, and the next one has not waited for long.
    for now in [Round(18), Round(19)] {
        let mut next = View { abandoned: open(Awaits::Aggregate), ..unattended() };
        next.open = next.open.map(|open| OpenRound { round: Round(19), age: Duration::from_secs(1), ..open });
        next.turnout = next.turnout.map(|turnout| Turnout { round: now, ..turnout });
        assert_eq!(names(&next), ["too-few-envelopes"], "{now}");
    }
    let folded = round(19, 200, Awaits::Servers(vec![peer(2)]));
    let over = View { abandoned: open(Awaits::Aggregate), open: folded, turnout: None, ..unattended() };
    assert_eq!(names(&over), ["awaiting-round"], "the clients are back");
    // The aggregator says the same.
    let aggregator = View { me: peer(9), role: Role::Aggregator, servers: BTreeMap::new(), ..unattended() };
    let status = Status::of(&aggregator);
    assert_eq!(names(&aggregator), ["too-few-envelopes"]);
    assert!(sentence.starts_with(&status.causes[0].text), "{}", status.causes[0]);
    // A client reports its own reason.
    let declined = Declined { reason: Refused::RosterTooSmall, servers: 2, floor: 3, missing: vec![peer(3)] };
    let client = View { me: peer(7), enrolled: true, declined: Some(declined), ..linked_client() };
    assert_eq!(
        causes(&client),
        ["this client declines rounds, reason roster-too-small: the roster has 2 servers, and it \
             requires 3; missing: server-0303030303; it waits for a larger roster; to accept this one, \
             restart the client or set ZIPNET_MIN_SERVERS"]
    );
}

#[test]
fn nobody_who_answers_is_named_if_no_signature_gets_into_the_log() {
    let mut view = View {
        finalized: STALLED,
        open: open(Awaits::HeaderSignatures([1, 2, 3].map(peer).into())),
        ..healthy()
    };
    assert_eq!(cause::causes(&view), [Cause::NoRounds]);
    view.linked.remove(&peer(3));
    let named = Cause::Unsigned { round: Round(18), missing: vec![(peer(3), false)] };
    assert!(cause::causes(&view).contains(&named));
}

#[test]
fn a_cut_link_is_named_by_every_server_that_sees_it() {
    let set = |peers: &[u8]| peers.iter().map(|number| peer(*number)).collect::<BTreeSet<_>>();
    let unsigned = |missing: u8| open(Awaits::HeaderSignatures(vec![peer(missing)]));
    let cut = |reach: &[(u8, &[u8])]| {
        let reach = reach.iter().map(|(from, to)| (peer(*from), set(to))).collect();
        cut_links(&healthy().voters, &reach)
    };
    // The link between servers 2 and 3 is cut. Server 1 reaches both, and server 2 leads.
    let bridge = View {
        finalized: STALLED,
        open: unsigned(3),
        cut: cut(&[(1, &[2, 3]), (2, &[1]), (3, &[1])]),
        ..healthy()
    };
    let leader =
        View { me: peer(2), linked: set(&[1, 9]), cut: cut(&[(2, &[1]), (1, &[2, 3])]), ..bridge.clone() };
    let cut_off = View {
        me: peer(3),
        leader: None,
        linked: set(&[1, 9]),
        open: None,
        cut: cut(&[(3, &[1]), (1, &[2, 3])]),
        ..bridge.clone()
    };
    for view in [&bridge, &leader, &cut_off] {
        let status = Status::of(view);
        assert!(names(view).contains(&"link-cut".to_owned()), "{:?}", status.causes);
        let sentence =
            status.causes.iter().find(|cause| cause.text.contains("cannot reach each other")).unwrap();
        assert_eq!(sentence.peers.len(), 2, "both are named: {sentence:?}");
        let sentence = &sentence.text;
        assert!(
            sentence.contains("server-0202020202") && sentence.contains("server-0303030303"),
            "{sentence}"
        );
    }
    // Without a voter that reaches both, the link does not count as cut.
    let down = View { cut: cut(&[(1, &[2]), (2, &[1])]), ..bridge };
    assert_eq!(names(&down), ["unsigned"]);
}

#[test]
fn servers_that_answer_are_not_named_while_the_leader_is_silent() {
    let waiting = |missing: &[u8], linked: &[u8]| View {
        finalized: STALLED,
        leader: Some(peer(2)),
        leader_is_silent: true,
        linked: linked.iter().copied().map(peer).collect(),
        open: open(Awaits::Partials(missing.iter().copied().map(peer).collect())),
        ..healthy()
    };
    let named = |view: &View| Status::of(view).causes.remove(0).peers;
    assert_eq!(names(&waiting(&[1, 3], &[2, 3, 9])), ["no-rounds"]);
    assert_eq!(names(&View { open: open(Awaits::Aggregate), ..waiting(&[], &[2, 3, 9]) }), ["no-rounds"]);
    assert_eq!(named(&waiting(&[1, 2, 3], &[2, 3, 9])).len(), 1, "the leader");
    assert_eq!(named(&waiting(&[1, 3], &[2, 9])).len(), 1, "the server that is away");
    assert_eq!(named(&View { leader_is_silent: false, ..waiting(&[1, 3], &[2, 3, 9]) }).len(), 2);
}

#[test]
fn what_else_keeps_rounds_from_being_opened_has_a_name() {
    let without = View { finalized: STALLED, linked: [peer(2), peer(3)].into(), ..healthy() };
    assert_eq!(names(&without), ["aggregator-away"]);
    let folding = View { open: open(Awaits::Aggregate), ..without };
    assert_eq!(names(&folding), ["aggregator-away"], "once is enough");
    assert_eq!(names(&View { roster_floor: 4, ..healthy() }), ["too-few-servers"]);
    let mut leaving = View { roster_floor: 3, ..healthy() };
    leaving.servers.insert(peer(3), ServerState::Leaving);
    assert_eq!(names(&leaving), Vec::<&str>::new(), "a leaving server takes part until it departs");
    let mut restarted = View { roster_floor: 3, ..healthy() };
    restarted.servers.remove(&restarted.me);
    assert_eq!(names(&restarted), ["not-registered", "too-few-servers"]);
    assert_eq!(names(&View { roster_floor: 2, ..restarted }), ["not-registered"]);
    let silent = View { finalized: STALLED, unexplained: Duration::from_secs(3), ..healthy() };
    assert_eq!(names(&silent), ["no-rounds"]);
    let at_once = View { unexplained: Duration::from_secs(2), ..silent };
    assert_eq!(names(&at_once), ["awaiting-round"], "the next round may be about to be opened");
    // A leader without a majority is remembered by its followers.
    let lost = View { linked: [peer(9)].into(), ..healthy() };
    assert_eq!(names(&lost), Vec::<&str>::new(), "the leader may still reach the others");
    let lost = View { finalized: STALLED, ..lost };
    assert_eq!(names(&lost), ["no-quorum"]);
    assert!(causes(&lost)[0].starts_with("no majority: 1 of 3 voters are reachable"), "{:?}", causes(&lost));

    let aggregator = View { me: peer(9), role: Role::Aggregator, finalized: STALLED, ..healthy() };
    assert_eq!(names(&aggregator), ["no-header"]);
    let sent = View { open: open(Awaits::Servers(vec![peer(3)])), ..aggregator.clone() };
    assert_eq!(names(&sent), ["aggregate-not-applied"]);
    let refused = vec![(peer(2), Refused::AggregatorNotConfigured)];
    let refused = View { aggregator: None, disapproved: refused, ..aggregator };
    assert_eq!(
        causes(&refused),
        ["not approved yet: a majority of the servers must approve this aggregator; server-0202020202 \
             reports aggregator-not-configured: its ZIPNET_AGGREGATOR names a different aggregator; to \
             replace the current aggregator, run zipnet approve on every server"]
    );
}

#[test]
fn until_a_round_is_late_it_is_what_the_last_one_waited_for() {
    let stalled = View { finalized: STALLED, unexplained: Duration::from_secs(60), ..healthy() };
    let partials = || Awaits::Partials(vec![peer(3)]);
    let next = View {
        abandoned: round(18, 200, partials()),
        open: round(19, 200, Awaits::HeaderSignatures(vec![peer(2)])),
        ..stalled.clone()
    };
    assert_eq!(names(&next), ["missing-partial"]);
    assert!(causes(&next)[0].starts_with("round r18 is waiting for the partial of server-0303030303"));
    assert_eq!(names(&View { open: None, ..next.clone() }), ["missing-partial"], "nor is one open yet");
    let late = View { open: round(19, 3000, Awaits::HeaderSignatures(vec![peer(2)])), ..next.clone() };
    assert_eq!(names(&late), ["unsigned"], "it waits for something else");
    // A current cause takes precedence over that of the abandoned round.
    let below = View { open: None, roster_floor: 4, ..next.clone() };
    assert_eq!(names(&below), ["too-few-servers"]);
    let long_ago = View { open: None, abandoned: round(18, 60_000, partials()), ..next };
    assert_eq!(names(&long_ago), ["no-rounds"], "none was opened since");
    let first = View { open: round(18, 200, Awaits::HeaderSignatures(vec![peer(2)])), ..stalled };
    assert_eq!(names(&first), ["no-rounds"], "earlier rounds have ended as young");
    let first = View { unexplained: Duration::from_secs(5), ..first };
    assert_eq!(names(&first), ["awaiting-round"], "nothing is late yet");
}

#[test]
fn a_server_without_a_vote_does_not_speak_of_the_past() {
    // In the part of the log that it has, there are one voter, no aggregator and no clients.
    let view = View {
        voters: [peer(2)].into(),
        servers: [(peer(2), ServerState::Registered)].into(),
        aggregator: None,
        clients: 0,
        finalized: None,
        ..healthy()
    };
    assert_eq!(names(&view), ["catching-up", "not-registered"]);
    let unled = View { leader: None, linked: BTreeSet::new(), ..view };
    assert_eq!(names(&unled), ["no-quorum", "catching-up", "not-registered"]);
}

#[test]
fn a_new_voter_has_time_to_register_once_rounds_are_running() {
    let mut view = healthy();
    view.servers.remove(&peer(2));
    assert_eq!(names(&view), ["bundles-missing"]);
    view.new_voters.insert(peer(2));
    assert!(names(&view).is_empty());
    assert_eq!(names(&View { finalized: None, records: Vec::new(), ..view }), ["bundles-missing"]);
}

#[test]
fn nothing_concerns_a_retired_server_any_more() {
    let mut view = View { leader: None, linked: BTreeSet::new(), aggregator: None, ..healthy() };
    view.servers.insert(peer(1), ServerState::Retired);
    assert_eq!(causes(&view), ["this server was retired; its identity is barred"]);
}

#[test]
fn a_diverged_server_names_no_other_node() {
    let view = View { diverged_at: Some(Round(19)), ..healthy() };
    assert_eq!(names(&view), ["diverged"], "even if it sees rounds finalized");
    assert_eq!(names(&View { finalized: STALLED, open: open(Awaits::Aggregate), ..view }), ["diverged"]);
}

#[test]
fn an_aggregator_names_the_first_thing_that_is_wrong() {
    let aggregator = View { me: peer(9), role: Role::Aggregator, ..unattended() };
    assert_eq!(names(&View { open: None, ..aggregator.clone() }), ["too-few-envelopes"], "of the last");
    let few = View { clients: 1, ..aggregator.clone() };
    assert_eq!(names(&few), ["too-few-clients"]);
    let unknown = View { aggregator: None, ..few };
    assert_eq!(names(&unknown), ["not-approved"]);
    let strangers = View { strangers_only: true, ..unknown };
    assert_eq!(names(&strangers), ["strangers-only"], "they have nothing to approve");
    assert_eq!(names(&View { linked: BTreeSet::new(), ..strangers }), ["no-server"]);
    // Servers take their time to put an aggregate into the log.
    let sent = |age| round(18, age, Awaits::Servers(vec![peer(3)]));
    let sent = |age| View { turnout: None, open: sent(age), ..aggregator.clone() };
    assert_eq!(names(&sent(300)), ["no-header"]);
    assert_eq!(names(&sent(3300)), ["aggregate-not-applied"]);
}

#[test]
fn an_aggregator_that_was_approved_by_hand_is_to_be_configured() {
    for (configured, then) in
        [(Some(peer(8)), "only for 0808080808"), (None, "any aggregator that a majority chooses")]
    {
        let status = Status::of(&View { configured, appointed: Some(peer(9)), ..healthy() });
        let note = &status.notes[0].text;
        assert!(
            status.ready && note.starts_with("zipnet approve selected the aggregator 0909090909"),
            "{note}"
        );
        assert!(note.ends_with(then), "{note}");
    }
    let outvoted =
        View { configured: Some(peer(8)), appointed: Some(peer(8)), declines_aggregator: true, ..healthy() };
    let status = Status::of(&outvoted);
    assert_eq!(
        (&*status.causes[0].name, status.causes.len(), status.notes.len()),
        ("aggregator-not-named", 1, 0)
    );
    assert_eq!(
        Status::of(&View { configured: Some(peer(9)), appointed: Some(peer(9)), ..healthy() }).notes,
        []
    );
}

#[test]
fn a_roster_lacks_only_servers_that_are_expected_back() {
    let with = |third, fourth| {
        let mut view = View { min_servers: Some(2), ..healthy() };
        view.servers.extend([(peer(3), third), (peer(4), fourth)]);
        notes(&view)
    };
    let lacks_one = ["the roster has 3 of 4 known servers; at least 2 are required"];
    assert_eq!(with(ServerState::Registered, ServerState::Departed), lacks_one);
    assert_eq!(with(ServerState::Retired, ServerState::Departed), lacks_one);
    assert_eq!(with(ServerState::Registered, ServerState::Retired), Vec::<&str>::new());
}

#[test]
fn a_standby_is_ready_and_a_server_notes_one_that_is_not_linked() {
    let standby =
        View { me: peer(8), role: Role::Aggregator, clients: 0, voters: BTreeSet::new(), ..healthy() };
    assert_eq!(names(&standby), [""; 0]);
    assert_eq!(notes(&standby), ["this aggregator is a standby for 0909090909"]);
    assert_eq!(names(&View { finalized: STALLED, ..standby }), ["no-header"]);

    let mut server = View { standbys: vec![peer(8)], ..healthy() };
    assert_eq!(names(&server), [""; 0]);
    assert_eq!(notes(&server), ["standby aggregator 0808080808 is not linked, so it cannot take over"]);
    server.linked.insert(peer(8));
    assert_eq!(notes(&server), [""; 0]);
}

#[test]
fn a_server_on_its_way_in_says_where_it_is() {
    let mut view = View { voters: [peer(2), peer(3)].into(), ..healthy() };
    view.servers.remove(&peer(1));
    view.learners.insert(peer(1));
    assert_eq!(
        causes(&view),
        [
            "this server has no vote yet: it is catching up with the log",
            "bundles are not replicated: this server's bundle is not in the registry",
        ]
    );
    let view = lonely(Role::Server);
    assert_eq!(causes(&view), ["not in the committee yet: waiting for a leader to send the log"]);
    let view = View { voters: [peer(1)].into(), finalized: None, uptime: Duration::ZERO, ..healthy() };
    assert!(causes(&view).contains(&"the first round is waiting for servers: 1 of 3 have a vote".to_owned()));
}

#[test]
fn votes_of_absent_servers_still_count_and_status_says_so() {
    let mut view = healthy();
    view.linked.remove(&peer(3));
    assert_eq!(
        notes(&view),
        ["server 0303030303 is not reachable and did not announce its departure; its vote still counts"]
    );
    view.servers.insert(peer(3), ServerState::Departed);
    assert!(notes(&view)[0].contains("its vote still counts: if it was removed"));
    view.voters.insert(peer(4));
    view.linked.insert(peer(4));
    assert!(notes(&view).iter().any(|note| note.contains("even number tolerates no more")));
    view.voters = [peer(1), peer(2)].into();
    assert!(notes(&view).iter().any(|note| note.starts_with("2 of the recommended 3 servers")));
}

#[test]
fn a_proxys_answer_explains_why_a_client_has_no_link() {
    let link_notes = vec![Diagnostic::new(PROXY_FAILED, &[], "the proxy refuses")];
    let status = Status::of(&View { link_notes, ..lonely(Role::Client) });
    assert_eq!(status.causes, [Diagnostic::new(PROXY_FAILED, &[], "the proxy refuses")]);
}

#[test]
fn clients_and_aggregators_know_their_own_causes() {
    let client = lonely(Role::Client);
    assert_eq!(causes(&client), ["no aggregator is known: check ZIPNET_BOOTSTRAP and ZIPNET_INSTANCE"]);
    let client = linked_client();
    assert_eq!(
        causes(&client),
        ["this client is waiting for a round that lists it; if this lasts, see the status of a server"]
    );
    let left_out = View { unbonded: CONNECT_TIMEOUT, ..client.clone() };
    assert!(
        causes(&left_out)[0].starts_with("ConnectTimeout: an aggregator of instance acme.mainnet answers")
    );
    let client = View { enrolled: true, ..client };
    assert_eq!(names(&client), ["awaiting-inclusion"]);
    assert!(Status::of(&included(client.clone())).ready);
    let client = View { uptime: Duration::from_secs(60), ..client };
    let silent =
        "no broadcast was received within the expected time: see the status of a server or of the aggregator";
    assert_eq!(causes(&client), [silent]);

    let reader = View { reads: true, ..lonely(Role::Client) };
    assert_eq!(
        causes(&reader),
        ["no server and no aggregator is linked: check ZIPNET_BOOTSTRAP and ZIPNET_INSTANCE"]
    );
    let lost = View { unbonded: CONNECT_TIMEOUT, ..reader.clone() };
    assert!(causes(&lost)[0].starts_with("ConnectTimeout: "), "{:?}", causes(&lost));
    let reader = View { linked: [peer(2)].into(), ..reader };
    assert_eq!(names(&reader), ["awaiting-round"]);
    assert!(Status::of(&View { finalized: healthy().finalized, ..reader.clone() }).ready);
    assert!(notes(&reader)[0].starts_with("no aggregator is linked"));
    let reader = View { aggregator: Some(peer(2)), ..reader };
    assert!(notes(&reader)[0].starts_with("no server is linked"));
    let reader = View { linked: [peer(2), peer(3)].into(), ..reader };
    let status = Status::of(&reader);
    assert_eq!((&*status.role, status.notes), ("reader", vec![]));
    let reader = View { uptime: Duration::from_secs(60), ..reader };
    assert_eq!(causes(&reader), [silent]);

    let aggregator =
        View { linked: [peer(1)].into(), clients: 1, ..View::lonely("a", peer(9), Role::Aggregator) };
    assert_eq!(
        causes(&aggregator),
        ["not approved yet: a majority of the servers must approve this aggregator"]
    );
    let lost = View { strangers_only: true, ..aggregator };
    assert!(causes(&lost)[0].starts_with("no trusted server is linked"), "{:?}", causes(&lost));
}

#[test]
fn a_client_names_its_relays_until_it_has_tried_the_aggregator() {
    let relayed = View {
        has_relays: true,
        uplinks: vec![peer(8)],
        linked: BTreeSet::new(),
        enrolled: true,
        ..linked_client()
    };
    assert_eq!(
        causes(&relayed),
        [
            "no relay is usable, so this client falls back to the aggregator: see the status of relay 0808080808"
        ]
    );
    assert_eq!(names(&View { aggregator: None, ..relayed.clone() }), ["no-usable-relay"]);
    let tried = View { has_tried_aggregator: true, ..relayed };
    assert_eq!(names(&tried), ["no-usable-relay", "aggregator-unreachable"]);
    assert_eq!(names(&View { linked: [peer(9)].into(), ..tried }), ["awaiting-inclusion"]);
}

#[test]
fn a_peer_that_refuses_evidence_is_not_reported_as_down() {
    let refused_by = |number: u8| {
        let mut view = View { finalized: STALLED, unfit_for: [peer(number)].into(), ..healthy() };
        view.linked.remove(&peer(number));
        view
    };
    assert_eq!(
        causes(&refused_by(9)),
        [
            "attestation evidence is refused: this node's evidence is refused by aggregator-0909090909; see the \
             status of the refusing node for the reason and the remedy"
        ]
    );
    let mut view = View { open: open(Awaits::Partials(vec![peer(3)])), ..refused_by(3) };
    assert_eq!(names(&view), ["evidence-refused"]);
    assert!(causes(&view)[0].contains("refused by server-0303030303"), "{:?}", causes(&view));
    // Peers that are down for another reason are still named.
    view.linked.clear();
    let status = Status::of(&view);
    assert_eq!(names(&view), ["no-quorum", "aggregator-away", "evidence-refused"]);
    assert_eq!(status.causes[0].peers, [peer(2).to_string()]);
}

/// A healthy server after rounds with this damage, oldest first.
fn damaged(rounds: &[Option<Damage>]) -> View {
    let mut view = healthy();
    rounds.iter().for_each(|damage| view.damage.push(*damage));
    view
}

#[test]
fn a_note_lasts_while_most_rounds_are_damaged() {
    let (spoiled, saturated) = ([Some(Damage::Spoiled); 8], [Some(Damage::Saturated); 8]);
    for (rounds, expected) in [
        (spoiled[..4].to_vec(), None),
        (spoiled[..5].to_vec(), Some("rounds-spoiled")),
        ([&spoiled[..], &[None; 3]].concat(), Some("rounds-spoiled")),
        ([&spoiled[..], &[None; 4]].concat(), None),
        ([&spoiled[..4], &saturated[..1]].concat(), Some("rounds-saturated")),
    ] {
        let status = Status::of(&damaged(&rounds));
        assert_eq!(
            (status.ready, status.notes.first().map(|note| &*note.name)),
            (true, expected),
            "{rounds:?}"
        );
    }
}

#[test]
fn a_node_claims_only_the_anonymity_that_it_can_vouch_for() {
    let listed = |clients| View { listed_clients: Some(clients), ..healthy() };
    let client = View { client_floors: Some((2, 8)), ..linked_client() };
    for (view, words) in [
        (healthy(), "this server accepts any client"),
        (View { min_participants: 8, ..listed(12) }, "2 of the 12 listed clients (the floor does not follow"),
        (View { own_floor: 10, max_absent: Some(2), ..listed(12) }, "10 of the 12 listed clients, less"),
        (View { own_floor: 1, ..listed(12) }, "every reader can identify"),
        (listed(1), "2 listed clients, once that many are listed"),
        (View { role: Role::Aggregator, ..healthy() }, "(the last round required 2)"),
        (lonely(Role::Aggregator), "the participants of its round, less"),
        (client.clone(), "(this client requires 2, and its last round required 8)"),
        (View { unpinned: true, ..client }, "this client pins no server"),
    ] {
        let sentence = Status::of(&view).anonymity;
        assert!(sentence.contains(words), "{sentence}");
    }
    assert!(
        notes(&listed(1))[0]
            .starts_with("the participant floor is 2, but ZIPNET_ALLOWED_CLIENTS lists only 1")
    );
    assert!(notes(&listed(2)).is_empty());
}

#[test]
fn an_aggregator_names_a_limited_number_of_absent_clients() {
    let view = View { absent: (100..120).map(peer).collect(), ..lonely(Role::Aggregator) };
    let [Diagnostic { peers, text, .. }] = &Status::of(&view).notes[..] else { panic!("{:?}", notes(&view)) };
    assert_eq!((peers.len(), &peers[0]), (16, &peer(100).to_string()));
    assert!(text.contains("7373737373 and 4 more. Ask these members over another channel"), "{text}");
}

/// A stalled node whose common fields all differ from their defaults, and from each other.
fn populated(role: Role) -> View {
    View {
        uptime: Duration::from_secs(3600),
        announce_interval: Duration::from_secs(15),
        params: RoundParams::coded(Code::DEFAULT),
        finalized: STALLED,
        finalized_count: 11,
        patience: Duration::from_secs(20),
        aggregator: Some(peer(9)),
        aggregator_just_linked: true,
        evidence: vec![(peer(2), Ok(clearance()))],
        unfit_for: [peer(20)].into(),
        refusing_aggregators: [peer(21)].into(),
        unlisted_by: [peer(22)].into(),
        warnings: vec!["a warning".to_owned()],
        ..lonely(role)
    }
}

#[test]
fn the_flat_and_the_typed_form_agree_for_each_role() {
    let (set, log) = (|number| BTreeSet::from([peer(number)]), LogId([6; 32]));
    let records = vec![RecordView {
        log,
        round: Round(17),
        digest: Digest([1; 32]),
        previous: Digest([2; 32]),
        participants: 4,
        servers: vec![peer(2)],
        confirmed: true,
        status: None,
    }];
    let serving = |role| View {
        log: Some(log),
        records: records.clone(),
        clients: 4,
        with_client_list: set(30),
        ..populated(role)
    };
    let running_rounds = |role| View {
        linked: set(2),
        open: open(Awaits::Aggregate),
        roster: vec![peer(2)],
        min_participants: 2,
        turnout: unattended().turnout,
        repeat: Some((Round(18), 3)),
        ..serving(role)
    };
    let server = View {
        group: Some(GroupId([5; 32])),
        astray: Some(Step::Ask),
        new_log: true,
        leader: Some(peer(2)),
        leader_is_silent: true,
        voters: set(31),
        learners: set(32),
        old_disks: set(33),
        members_settled: false,
        votes: true,
        first_voters: 5,
        far: set(34),
        restored: set(62),
        admission: Admission { excluding: vec![peer(63)], ..Admission::default() },
        new_voters: set(60),
        cut: [(peer(2), peer(3))].into(),
        diverged_at: Some(Round(19)),
        servers: healthy().servers,
        roster_floor: 6,
        min_servers: Some(7),
        server_floors: [(peer(61), 7)].into(),
        configured: Some(peer(35)),
        listed: vec![peer(36)],
        standbys: vec![peer(37)],
        appointed: Some(peer(38)),
        declines_aggregator: true,
        refused_max: 16,
        quota_used: 1,
        voters_are_outdated: true,
        refusals: [(peer(1), set(39))].into(),
        unrefused: set(40),
        unfit_clients: Some(8),
        unlisted_clients: Some(9),
        abandoned: round(17, 200, Awaits::Aggregate),
        unexplained: Duration::from_secs(10),
        missed_clients: 12,
        own_floor: 13,
        listed_clients: Some(14),
        max_absent: Some(15),
        damage: damaged(&[Some(Damage::Spoiled)]).damage,
        with_server_list: set(41),
        ..running_rounds(Role::Server)
    };
    let aggregator = View {
        strangers_only: true,
        disapproved: vec![(peer(2), Refused::NotAggregator)],
        untrusted_round: Some(Round(19)),
        declines: vec![(Refused::PinMissing, 2)],
        relays: vec![(peer(8), Some(3))],
        absent: vec![peer(42)],
        unlisted_applicants: 2,
        history: Some(HistoryStatus::default()),
        ..running_rounds(Role::Aggregator)
    };
    let relaying = Some(Relaying { clients: 3, unaccepted_by: vec![peer(8)] });
    let relay = View { relaying, uplinks: vec![peer(9)], ..serving(Role::Aggregator) };
    let outbound = View { linked: set(8), unbonded: Duration::from_secs(1), ..populated(Role::Client) };
    let client = View {
        has_relays: true,
        uplinks: vec![peer(7), peer(8)],
        relay: Some(peer(8)),
        has_tried_aggregator: true,
        enrolled: true,
        barred: true,
        unpinned: true,
        client_floors: Some((2, 3)),
        rounds_in_a_row: 5,
        send_delay: 6,
        min_participants: 3,
        roster: vec![peer(2)],
        declined: Some(Declined {
            reason: Refused::PinMissing,
            servers: 2,
            floor: 3,
            missing: vec![peer(3)],
        }),
        uncountersigned: Some((Round(18), vec![peer(4)])),
        records: records.clone(),
        ..outbound.clone()
    };
    let reader =
        View { reads: true, log: Some(log), behind_start: Some((Round(900), log, Round(17))), ..outbound };
    for (flat, variant, first_cause) in [
        (server, "Server", "diverged"),
        (aggregator, "Aggregator", "strangers-only"),
        (relay, "Relay", "relay-unused"),
        (client, "Client", "barred"),
        (reader, "Reader", "no-broadcast"),
    ] {
        let typed = NodeView::from(&flat);
        assert!(format!("{typed:?}").starts_with(variant), "{typed:?}");
        let causes = diagnose(&typed);
        assert_eq!(causes[0].name(), first_cause);
        if variant == "Relay" {
            assert_eq!(causes[1], Cause::NoBroadcast, "the standby need not have taken over");
        }
        assert_eq!(format!("{:#?}", View::from(typed)), format!("{flat:#?}"));
    }
}

#[test]
fn table_for_people_is_stable() {
    let mut view = View { clients: 1, open: open(Awaits::Partials(vec![peer(3)])), ..healthy() };
    view.linked.remove(&peer(3));
    (view.listed_clients, view.max_absent) = (Some(3), Some(1));
    let expected = "\
instance      acme.mainnet
node          server 0101010101010101010101010101010101010101010101010101010101010101
ready         no
leader        0202020202
aggregator    0909090909
clients       1 (a round needs 2)
open round    r18, waiting for the partial of server-0303030303
last round    r17, 4 participants, 2 s ago

server      vote     standing    linked  roster
0101010101  voter    registered  yes     yes
0202020202  voter    registered  yes     yes     leads
0303030303  voter    registered  no      yes

anonymity: if its author pins this server, a message hides among at least 2 of the 3 listed clients, less the \
dishonest ones; the author can be identified by all its pinned servers together, by all other participants \
together, or by comparing many rounds

not ready: too few clients: 1 registered, but the participant floor is 2

note: server 0303030303 is not reachable and did not announce its departure; its vote still counts
";
    assert_eq!(Status::of(&view).to_string(), expected);
}

#[test]
fn refused_clients_are_counted_and_notified() {
    let refusing = View {
        refusals: [(peer(1), (100..116).map(peer).collect()), (peer(3), [peer(100)].into())].into(),
        ..healthy()
    };
    let status = Status::of(&refusing);
    assert_eq!((status.ready, status.notes.len()), (true, 0));
    assert!(status.to_string().contains("\nrefused       16 by 0101010101, 1 by 0303030303\n"), "{status}");
    let full = View { unrefused: [peer(120), peer(121)].into(), refused_max: 16, quota_used: 16, ..refusing };
    assert_eq!(
        notes(&full),
        ["2 of the clients that this server should refuse are still admitted: each server may refuse at \
             most 16"]
    );
    let withdrawn = View { refusals: [].into(), ..full };
    assert!(notes(&withdrawn)[0].ends_with("and a withdrawn refusal counts until it is 16 rounds old"));
    let client = View { barred: true, ..linked_client() };
    let [refused, unlisted] = &causes(&client)[..] else { panic!("{:?}", causes(&client)) };
    assert_eq!(
        refused,
        "refused: this client is not on the allow-list, or a server's operator has refused it within the last 16 rounds"
    );
    assert!(unlisted.contains("may not be on the allow-list") && unlisted.contains(&client.me.to_string()));
}

#[test]
fn a_server_with_too_many_unlisted_clients_names_the_remedy() {
    let view = View { unlisted_clients: Some(17), refused_max: 16, ..healthy() };
    let [cause] = &causes(&view)[..] else { panic!("{:?}", causes(&view)) };
    assert!(cause.contains("17 registered clients are not in its ZIPNET_ALLOWED_CLIENTS"), "{cause}");
    assert!(cause.contains("quota of 16") && cause.contains("if they were removed"));
}

#[test]
fn data_for_scripts_is_stable() {
    let json = serde_json::to_value(Status::of(&healthy())).unwrap();
    assert_eq!(json["ready"], true);
    assert_eq!(json["finalized_round"], 17);
    assert_eq!(json["servers"][1]["leader"], true);
    assert_eq!(json["open_round"], serde_json::Value::Null);
    assert_eq!(json["parameters"]["num_slots"], 64);
    let names: Vec<_> = json.as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(names.len(), 36, "{names:?}");
    let cause = serde_json::to_value(Diagnostic::of(&Cause::Election { far: Vec::new() })).unwrap();
    assert_eq!((&cause["name"], &cause["peers"]), (&"election".into(), &serde_json::json!([])));
}
