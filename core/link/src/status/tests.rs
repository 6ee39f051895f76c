//! Tests of the status: causes, notes, the table and the JSON.

mod diagnosis;
mod note_tables;
mod servers;
mod standings;

use std::collections::BTreeSet;

use zipnet_core::types::id::{Digest, LogId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::broadcast::Damage;
use zipnet_core::wire::message::Turnout;

use super::sample::{self, as_aggregator, as_reader, as_relay, edit, parts};
use super::*;
use crate::committee::members::cut_links;
use crate::sample::peer;

/// A last round that is so old that rounds count as stalled.
const STALLED: Option<Finalized> =
    Some(Finalized { round: Round(17), participants: 4, age: Duration::from_secs(60) });

/// A ready committee of three servers, with an aggregator and four clients.
fn healthy() -> View {
    edit!(
        lonely(Role::Server),
        progress.uptime = Duration::from_secs(3600),
        consensus.leader = Some(peer(2)),
        consensus.voters = (1..=3).map(peer).collect(),
        server.servers = (1..=3).map(|number| (peer(number), ServerState::Registered)).collect(),
        linked = [2, 3, 9].into_iter().map(peer).collect(),
        common.aggregator = Some(peer(9)),
        roster = (1..=3).map(peer).collect(),
        round.clients = 4,
        round.min_participants = 2,
        server.own_floor = 2,
        progress.finalized =
            Some(Finalized { round: Round(17), participants: 4, age: Duration::from_secs(2) })
    )
}

fn lonely(role: Role) -> View {
    sample::lonely("acme.mainnet", peer(1), role)
}

/// A client that is linked with its aggregator.
fn linked_client() -> View {
    edit!(lonely(Role::Client), common.aggregator = Some(peer(9)), linked = [peer(9)].into())
}

fn round(number: u64, age_ms: u64, awaits: Awaits) -> Option<OpenRound> {
    Some(OpenRound { round: Round(number), age: Duration::from_millis(age_ms), awaits })
}

fn open(awaits: Awaits) -> Option<OpenRound> {
    round(18, 9000, awaits)
}

/// The client with a recent confirmed record that lists it.
fn included(view: View) -> View {
    edit!(view, client.attendance.was_included = true, client.attendance.is_recently_included = true)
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
    let view = edit!(healthy(), consensus.old_disks = [peer(3)].into());
    let status = Status::of(&view);
    assert_eq!(status.readiness(), Ok(()), "rounds go on");
    assert!(
        notes(&view)[0]
            .starts_with("server 0303030303 has a new disk, and its vote still belongs to the old disk")
    );
    let votes: Vec<_> = status.servers.iter().map(|server| &*server.vote).collect();
    assert_eq!(votes, ["voter", "voter", "old-disk"]);
    let own = edit!(view.clone(), common.me = peer(3), linked = [1, 2, 9].map(peer).into());
    assert!(causes(&own)[0].starts_with(
        "this server has a new disk and is catching up; its vote still belongs to the old disk"
    ));
    // With a second lost disk the majority is gone, although all servers are reachable.
    let both = edit!(view, consensus.old_disks = [peer(2), peer(3)].into(), consensus.leader = None);
    assert_eq!(
        causes(&both)[0],
        "no leader: 1 of 3 voters are reachable and 2 are needed; lost the disk that holds its vote: \
         server-0202020202, server-0303030303"
    );
    // A new disk may have received the log from the leader just before that one stepped down.
    let finalized =
        both.common().progress.finalized.map(|last| Finalized { age: Duration::from_secs(600), ..last });
    let learner = edit!(
        both,
        common.me = peer(3),
        linked = [1, 2].map(peer).into(),
        consensus.leader = Some(peer(1)),
        progress.finalized = finalized
    );
    assert!(causes(&learner)[1].starts_with("the majority is lost"));
    assert!(!causes(&learner).concat().contains("do not replace another disk"));
}

#[test]
fn causes_of_stuck_rounds_are_named_in_words() {
    let table: [(View, &str); 9] = [
        (
            edit!(healthy(), round.clients = 1),
            "too few clients: 1 registered, but the participant floor is 2",
        ),
        (
            edit!(healthy(), consensus.leader = None, linked = BTreeSet::new()),
            "no leader: 1 of 3 voters are reachable and 2 are needed; not reachable: server-0202020202, \
             server-0303030303",
        ),
        (edit!(healthy(), consensus.leader = None), "no leader: an election is in progress"),
        (
            edit!(
                healthy(),
                progress.finalized = STALLED,
                round.open = open(Awaits::HeaderSignatures(vec![peer(3)]))
            ),
            "round r18 is waiting for the header signature of server-0303030303, which is linked: see the log of \
             that server",
        ),
        (
            edit!(healthy(), progress.finalized = STALLED, round.open = open(Awaits::Aggregate)),
            "round r18 is waiting for the aggregate of 0909090909, which is linked: see its status for the \
             cause",
        ),
        (
            edit!(
                healthy(),
                progress.finalized = STALLED,
                round.open = open(Awaits::Partials(vec![peer(2), peer(3)]))
            ),
            "round r18 is waiting for the partial of server-0202020202, server-0303030303, which are \
             linked: see their logs",
        ),
        (
            edit!(
                healthy(),
                server.servers =
                    [(peer(1), ServerState::Registered), (peer(2), ServerState::Registered)].into()
            ),
            "bundles are not replicated: not in the registry: server-0303030303",
        ),
        (
            edit!(healthy(), common.aggregator = None),
            "no aggregator is registered: start one; if ZIPNET_AGGREGATOR is set, it must be the one named \
             there",
        ),
        (
            edit!(healthy(), round.min_participants = 1),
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
    let mut view = edit!(
        healthy(),
        progress.finalized = STALLED,
        round.open = open(Awaits::Aggregate),
        round.turnout = Some(turnout)
    );
    parts(&mut view).server().servers.insert(peer(3), ServerState::Departed);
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
        let mut next = edit!(unattended(), server.abandoned = open(Awaits::Aggregate));
        parts(&mut next).round().open = next.round().unwrap().open.clone().map(|open| OpenRound {
            round: Round(19),
            age: Duration::from_secs(1),
            ..open
        });
        parts(&mut next).round().turnout =
            next.round().unwrap().turnout.clone().map(|turnout| Turnout { round: now, ..turnout });
        assert_eq!(names(&next), ["too-few-envelopes"], "{now}");
    }
    let folded = round(19, 200, Awaits::Servers(vec![peer(2)]));
    let over = edit!(
        unattended(),
        server.abandoned = open(Awaits::Aggregate),
        round.open = folded,
        round.turnout = None
    );
    assert_eq!(names(&over), ["awaiting-round"], "the clients are back");
    // The aggregator says the same.
    let aggregator = edit!(as_aggregator(unattended()), common.me = peer(9));
    let status = Status::of(&aggregator);
    assert_eq!(names(&aggregator), ["too-few-envelopes"]);
    assert!(sentence.starts_with(&status.causes[0].text), "{}", status.causes[0]);
    // A client reports its own reason.
    let declined = Declined { reason: Refused::RosterTooSmall, servers: 2, floor: 3, missing: vec![peer(3)] };
    let client = edit!(
        linked_client(),
        common.me = peer(7),
        client.is_registered = true,
        client.declined = Some(declined)
    );
    assert_eq!(
        causes(&client),
        ["this client declines rounds, reason roster-too-small: the roster has 2 servers, and it \
             requires 3; missing: server-0303030303; it waits for a larger roster; to accept this one, \
             restart the client or set ZIPNET_MIN_SERVERS"]
    );
}

#[test]
fn nobody_who_answers_is_named_if_no_signature_gets_into_the_log() {
    let mut view = edit!(
        healthy(),
        progress.finalized = STALLED,
        round.open = open(Awaits::HeaderSignatures([1, 2, 3].map(peer).into()))
    );
    assert_eq!(readiness::causes(&view), [Cause::NoRounds]);
    parts(&mut view).linked().remove(&peer(3));
    let named = Cause::Unsigned { round: Round(18), missing: vec![(peer(3), false)] };
    assert!(readiness::causes(&view).contains(&named));
}

#[test]
fn a_cut_link_is_named_by_every_server_that_sees_it() {
    let set = |peers: &[u8]| peers.iter().map(|number| peer(*number)).collect::<BTreeSet<_>>();
    let unsigned = |missing: u8| open(Awaits::HeaderSignatures(vec![peer(missing)]));
    let cut = |reach: &[(u8, &[u8])]| {
        let reach = reach.iter().map(|(from, to)| (peer(*from), set(to))).collect();
        cut_links(&healthy().server().unwrap().consensus.voters, &reach)
    };
    // The link between servers 2 and 3 is cut. Server 1 reaches both, and server 2 leads.
    let bridge = edit!(
        healthy(),
        progress.finalized = STALLED,
        round.open = unsigned(3),
        consensus.cut_links = cut(&[(1, &[2, 3]), (2, &[1]), (3, &[1])])
    );
    let leader = edit!(
        bridge.clone(),
        common.me = peer(2),
        linked = set(&[1, 9]),
        consensus.cut_links = cut(&[(2, &[1]), (1, &[2, 3])])
    );
    let cut_off = edit!(
        bridge.clone(),
        common.me = peer(3),
        consensus.leader = None,
        linked = set(&[1, 9]),
        round.open = None,
        consensus.cut_links = cut(&[(3, &[1]), (1, &[2, 3])])
    );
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
    let down = edit!(bridge, consensus.cut_links = cut(&[(1, &[2]), (2, &[1])]));
    assert_eq!(names(&down), ["unsigned"]);
}

#[test]
fn servers_that_answer_are_not_named_while_the_leader_is_silent() {
    let waiting = |missing: &[u8], linked: &[u8]| {
        edit!(
            healthy(),
            progress.finalized = STALLED,
            consensus.leader = Some(peer(2)),
            consensus.leader_is_silent = true,
            linked = linked.iter().copied().map(peer).collect(),
            round.open = open(Awaits::Partials(missing.iter().copied().map(peer).collect()))
        )
    };
    let named = |view: &View| Status::of(view).causes.remove(0).peers;
    assert_eq!(names(&waiting(&[1, 3], &[2, 3, 9])), ["no-rounds"]);
    assert_eq!(names(&edit!(waiting(&[], &[2, 3, 9]), round.open = open(Awaits::Aggregate))), ["no-rounds"]);
    assert_eq!(named(&waiting(&[1, 2, 3], &[2, 3, 9])).len(), 1, "the leader");
    assert_eq!(named(&waiting(&[1, 3], &[2, 9])).len(), 1, "the server that is away");
    assert_eq!(named(&edit!(waiting(&[1, 3], &[2, 3, 9]), consensus.leader_is_silent = false)).len(), 2);
}

#[test]
fn what_else_keeps_rounds_from_being_opened_has_a_name() {
    let without = edit!(healthy(), progress.finalized = STALLED, linked = [peer(2), peer(3)].into());
    assert_eq!(names(&without), ["aggregator-away"]);
    let folding = edit!(without, round.open = open(Awaits::Aggregate));
    assert_eq!(names(&folding), ["aggregator-away"], "once is enough");
    assert_eq!(names(&edit!(healthy(), server.roster_floor = 4)), ["too-few-servers"]);
    let mut leaving = edit!(healthy(), server.roster_floor = 3);
    parts(&mut leaving).server().servers.insert(peer(3), ServerState::Leaving);
    assert_eq!(names(&leaving), Vec::<&str>::new(), "a leaving server takes part until it departs");
    let mut restarted = edit!(healthy(), server.roster_floor = 3);
    parts(&mut restarted).server().servers.remove(&peer(1));
    assert_eq!(names(&restarted), ["not-registered", "too-few-servers"]);
    assert_eq!(names(&edit!(restarted, server.roster_floor = 2)), ["not-registered"]);
    let silent =
        edit!(healthy(), progress.finalized = STALLED, server.unexplained_for = Duration::from_secs(3));
    assert_eq!(names(&silent), ["no-rounds"]);
    let at_once = edit!(silent, server.unexplained_for = Duration::from_secs(2));
    assert_eq!(names(&at_once), ["awaiting-round"], "the next round may be about to be opened");
    // A leader without a majority is remembered by its followers.
    let lost = edit!(healthy(), linked = [peer(9)].into());
    assert_eq!(names(&lost), Vec::<&str>::new(), "the leader may still reach the others");
    let lost = edit!(lost, progress.finalized = STALLED);
    assert_eq!(names(&lost), ["no-quorum"]);
    assert!(causes(&lost)[0].starts_with("no majority: 1 of 3 voters are reachable"), "{:?}", causes(&lost));

    let aggregator = edit!(as_aggregator(healthy()), common.me = peer(9), progress.finalized = STALLED);
    assert_eq!(names(&aggregator), ["no-header"]);
    let sent = edit!(aggregator.clone(), round.open = open(Awaits::Servers(vec![peer(3)])));
    assert_eq!(names(&sent), ["aggregate-not-applied"]);
    let refused = vec![(peer(2), Refused::AggregatorNotConfigured)];
    let refused = edit!(aggregator, common.aggregator = None, aggregator.disapproved = refused);
    assert_eq!(
        causes(&refused),
        ["not approved yet: a majority of the servers must approve this aggregator; server-0202020202 \
             reports aggregator-not-configured: its ZIPNET_AGGREGATOR names a different aggregator; to \
             replace the current aggregator, run zipnet approve on every server"]
    );
}

#[test]
fn until_a_round_is_late_it_is_what_the_last_one_waited_for() {
    let stalled =
        edit!(healthy(), progress.finalized = STALLED, server.unexplained_for = Duration::from_secs(60));
    let partials = || Awaits::Partials(vec![peer(3)]);
    let next = edit!(
        stalled.clone(),
        server.abandoned = round(18, 200, partials()),
        round.open = round(19, 200, Awaits::HeaderSignatures(vec![peer(2)]))
    );
    assert_eq!(names(&next), ["missing-partial"]);
    assert!(causes(&next)[0].starts_with("round r18 is waiting for the partial of server-0303030303"));
    assert_eq!(names(&edit!(next.clone(), round.open = None)), ["missing-partial"], "nor is one open yet");
    let late = edit!(next.clone(), round.open = round(19, 3000, Awaits::HeaderSignatures(vec![peer(2)])));
    assert_eq!(names(&late), ["unsigned"], "it waits for something else");
    // A current cause takes precedence over that of the abandoned round.
    let below = edit!(next.clone(), round.open = None, server.roster_floor = 4);
    assert_eq!(names(&below), ["too-few-servers"]);
    let long_ago = edit!(next, round.open = None, server.abandoned = round(18, 60_000, partials()));
    assert_eq!(names(&long_ago), ["no-rounds"], "none was opened since");
    let first = edit!(stalled, round.open = round(18, 200, Awaits::HeaderSignatures(vec![peer(2)])));
    assert_eq!(names(&first), ["no-rounds"], "earlier rounds have ended as young");
    let first = edit!(first, server.unexplained_for = Duration::from_secs(5));
    assert_eq!(names(&first), ["awaiting-round"], "nothing is late yet");
}

#[test]
fn a_server_without_a_vote_does_not_speak_of_the_past() {
    // In the part of the log that it has, there are one voter, no aggregator and no clients.
    let view = edit!(
        healthy(),
        consensus.voters = [peer(2)].into(),
        server.servers = [(peer(2), ServerState::Registered)].into(),
        common.aggregator = None,
        round.clients = 0,
        progress.finalized = None
    );
    assert_eq!(names(&view), ["catching-up", "not-registered"]);
    let unled = edit!(view, consensus.leader = None, linked = BTreeSet::new());
    assert_eq!(names(&unled), ["no-quorum", "catching-up", "not-registered"]);
}

#[test]
fn a_new_voter_has_time_to_register_once_rounds_are_running() {
    let mut view = healthy();
    parts(&mut view).server().servers.remove(&peer(2));
    assert_eq!(names(&view), ["bundles-missing"]);
    parts(&mut view).consensus().new_voters.insert(peer(2));
    assert!(names(&view).is_empty());
    assert_eq!(names(&edit!(view, progress.finalized = None, records = Vec::new())), ["bundles-missing"]);
}

#[test]
fn nothing_concerns_a_retired_server_any_more() {
    let mut view =
        edit!(healthy(), consensus.leader = None, linked = BTreeSet::new(), common.aggregator = None);
    parts(&mut view).server().servers.insert(peer(1), ServerState::Retired);
    assert_eq!(causes(&view), ["this server was retired; its identity is barred"]);
}

#[test]
fn a_diverged_server_names_no_other_node() {
    let view = edit!(healthy(), server.diverged_at = Some(Round(19)));
    assert_eq!(names(&view), ["diverged"], "even if it sees rounds finalized");
    assert_eq!(
        names(&edit!(view, progress.finalized = STALLED, round.open = open(Awaits::Aggregate))),
        ["diverged"]
    );
}

#[test]
fn an_aggregator_names_the_first_thing_that_is_wrong() {
    let aggregator = edit!(as_aggregator(unattended()), common.me = peer(9));
    assert_eq!(names(&edit!(aggregator.clone(), round.open = None)), ["too-few-envelopes"], "of the last");
    let few = edit!(aggregator.clone(), round.clients = 1);
    assert_eq!(names(&few), ["too-few-clients"]);
    let unknown = edit!(few, common.aggregator = None);
    assert_eq!(names(&unknown), ["not-approved"]);
    let strangers = edit!(unknown, aggregator.only_untrusted_servers = true);
    assert_eq!(names(&strangers), ["strangers-only"], "they have nothing to approve");
    assert_eq!(names(&edit!(strangers, linked = BTreeSet::new())), ["no-server"]);
    // Servers take their time to put an aggregate into the log.
    let sent = |age| round(18, age, Awaits::Servers(vec![peer(3)]));
    let sent = |age| edit!(aggregator.clone(), round.turnout = None, round.open = sent(age));
    assert_eq!(names(&sent(300)), ["no-header"]);
    assert_eq!(names(&sent(3300)), ["aggregate-not-applied"]);
}

#[test]
fn an_aggregator_that_was_approved_by_hand_is_to_be_configured() {
    for (configured, then) in
        [(Some(peer(8)), "only for 0808080808"), (None, "any aggregator that a majority chooses")]
    {
        let status = Status::of(&edit!(
            healthy(),
            aggregators.configured = configured,
            aggregators.appointed = Some(peer(9))
        ));
        let note = &status.notes[0].text;
        assert!(
            status.ready && note.starts_with("zipnet approve selected the aggregator 0909090909"),
            "{note}"
        );
        assert!(note.ends_with(then), "{note}");
    }
    let outvoted = edit!(
        healthy(),
        aggregators.configured = Some(peer(8)),
        aggregators.appointed = Some(peer(8)),
        aggregators.rejects_current = true
    );
    let status = Status::of(&outvoted);
    assert_eq!(
        (&*status.causes[0].name, status.causes.len(), status.notes.len()),
        ("aggregator-not-named", 1, 0)
    );
    assert_eq!(
        Status::of(&edit!(
            healthy(),
            aggregators.configured = Some(peer(9)),
            aggregators.appointed = Some(peer(9))
        ))
        .notes,
        []
    );
}

#[test]
fn a_roster_lacks_only_servers_that_are_expected_back() {
    let with = |third, fourth| {
        let mut view = edit!(healthy(), server.min_servers = Some(2));
        parts(&mut view).server().servers.extend([(peer(3), third), (peer(4), fourth)]);
        notes(&view)
    };
    let lacks_one = ["the roster has 3 of 4 known servers; at least 2 are required"];
    assert_eq!(with(ServerState::Registered, ServerState::Departed), lacks_one);
    assert_eq!(with(ServerState::Retired, ServerState::Departed), lacks_one);
    assert_eq!(with(ServerState::Registered, ServerState::Retired), Vec::<&str>::new());
}

#[test]
fn a_standby_is_ready_and_a_server_notes_one_that_is_not_linked() {
    let standby = edit!(as_aggregator(healthy()), common.me = peer(8), round.clients = 0);
    assert_eq!(names(&standby), [""; 0]);
    assert_eq!(notes(&standby), ["this aggregator is a standby for 0909090909"]);
    assert_eq!(names(&edit!(standby, progress.finalized = STALLED)), ["no-header"]);

    let mut server = edit!(healthy(), standbys = vec![peer(8)]);
    assert_eq!(names(&server), [""; 0]);
    assert_eq!(notes(&server), ["standby aggregator 0808080808 is not linked, so it cannot take over"]);
    parts(&mut server).linked().insert(peer(8));
    assert_eq!(notes(&server), [""; 0]);
}

#[test]
fn a_server_on_its_way_in_says_where_it_is() {
    let mut view = edit!(healthy(), consensus.voters = [peer(2), peer(3)].into());
    parts(&mut view).server().servers.remove(&peer(1));
    parts(&mut view).consensus().learners.insert(peer(1));
    assert_eq!(
        causes(&view),
        [
            "this server has no vote yet: it is catching up with the log",
            "bundles are not replicated: this server's bundle is not in the registry",
        ]
    );
    let view = lonely(Role::Server);
    assert_eq!(causes(&view), ["not in the committee yet: waiting for a leader to send the log"]);
    let view = edit!(
        healthy(),
        consensus.voters = [peer(1)].into(),
        progress.finalized = None,
        progress.uptime = Duration::ZERO
    );
    assert!(causes(&view).contains(&"the first round is waiting for servers: 1 of 3 have a vote".to_owned()));
}

#[test]
fn votes_of_absent_servers_still_count_and_status_says_so() {
    let mut view = healthy();
    parts(&mut view).linked().remove(&peer(3));
    assert_eq!(
        notes(&view),
        ["server 0303030303 is not reachable and did not announce its departure; its vote still counts"]
    );
    parts(&mut view).server().servers.insert(peer(3), ServerState::Departed);
    assert!(notes(&view)[0].contains("its vote still counts: if it was removed"));
    parts(&mut view).consensus().voters.insert(peer(4));
    parts(&mut view).linked().insert(peer(4));
    assert!(notes(&view).iter().any(|note| note.contains("even number tolerates no more")));
    parts(&mut view).consensus().voters = [peer(1), peer(2)].into();
    assert!(notes(&view).iter().any(|note| note.starts_with("2 of the recommended 3 servers")));
}

#[test]
fn a_proxys_answer_explains_why_a_client_has_no_link() {
    let link_notes = vec![Diagnostic::new(PROXY_FAILED, &[], "the proxy refuses")];
    let status = Status::of(&edit!(lonely(Role::Client), common.link_notes = link_notes));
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
    let left_out = edit!(client.clone(), disconnected_for = CONNECT_TIMEOUT);
    assert!(
        causes(&left_out)[0].starts_with("ConnectTimeout: an aggregator of instance acme.mainnet answers")
    );
    let client = edit!(client, client.is_registered = true);
    assert_eq!(names(&client), ["awaiting-inclusion"]);
    assert!(Status::of(&included(client.clone())).ready);
    let client = edit!(client, progress.uptime = Duration::from_secs(60));
    let silent =
        "no broadcast was received within the expected time: see the status of a server or of the aggregator";
    assert_eq!(causes(&client), [silent]);

    let reader = as_reader(lonely(Role::Client));
    assert_eq!(
        causes(&reader),
        ["no server and no aggregator is linked: check ZIPNET_BOOTSTRAP and ZIPNET_INSTANCE"]
    );
    let lost = edit!(reader.clone(), disconnected_for = CONNECT_TIMEOUT);
    assert!(causes(&lost)[0].starts_with("ConnectTimeout: "), "{:?}", causes(&lost));
    let reader = edit!(reader, linked = [peer(2)].into());
    assert_eq!(names(&reader), ["awaiting-round"]);
    assert!(
        Status::of(&edit!(reader.clone(), progress.finalized = healthy().common().progress.finalized)).ready
    );
    assert!(notes(&reader)[0].starts_with("no aggregator is linked"));
    let reader = edit!(reader, common.aggregator = Some(peer(2)));
    assert!(notes(&reader)[0].starts_with("no server is linked"));
    let reader = edit!(reader, linked = [peer(2), peer(3)].into());
    let status = Status::of(&reader);
    assert_eq!((&*status.role, status.notes), ("reader", vec![]));
    let reader = edit!(reader, progress.uptime = Duration::from_secs(60));
    assert_eq!(causes(&reader), [silent]);

    let aggregator =
        edit!(sample::lonely("a", peer(9), Role::Aggregator), linked = [peer(1)].into(), round.clients = 1);
    assert_eq!(
        causes(&aggregator),
        ["not approved yet: a majority of the servers must approve this aggregator"]
    );
    let lost = edit!(aggregator, aggregator.only_untrusted_servers = true);
    assert!(causes(&lost)[0].starts_with("no trusted server is linked"), "{:?}", causes(&lost));
}

#[test]
fn a_client_names_its_relays_until_it_has_tried_the_aggregator() {
    let relayed = edit!(
        linked_client(),
        routing.relays = vec![peer(8)],
        linked = BTreeSet::new(),
        client.is_registered = true
    );
    assert_eq!(
        causes(&relayed),
        [
            "no relay is usable, so this client falls back to the aggregator: see the status of relay 0808080808"
        ]
    );
    assert_eq!(names(&edit!(relayed.clone(), common.aggregator = None)), ["no-usable-relay"]);
    let tried = edit!(relayed, routing.has_tried_aggregator = true);
    assert_eq!(names(&tried), ["no-usable-relay", "aggregator-unreachable"]);
    assert_eq!(names(&edit!(tried, linked = [peer(9)].into())), ["awaiting-inclusion"]);
}

#[test]
fn a_peer_that_refuses_evidence_is_not_reported_as_down() {
    let refused_by = |number: u8| {
        let mut view = edit!(
            healthy(),
            progress.finalized = STALLED,
            common.evidence_rejected_by = [peer(number)].into()
        );
        parts(&mut view).linked().remove(&peer(number));
        view
    };
    assert_eq!(
        causes(&refused_by(9)),
        [
            "attestation evidence is refused: this node's evidence is refused by aggregator-0909090909; see the \
             status of the refusing node for the reason and the remedy"
        ]
    );
    let mut view = edit!(refused_by(3), round.open = open(Awaits::Partials(vec![peer(3)])));
    assert_eq!(names(&view), ["evidence-refused"]);
    assert!(causes(&view)[0].contains("refused by server-0303030303"), "{:?}", causes(&view));
    // Peers that are down for another reason are still named.
    parts(&mut view).linked().clear();
    let status = Status::of(&view);
    assert_eq!(names(&view), ["no-quorum", "aggregator-away", "evidence-refused"]);
    assert_eq!(status.causes[0].peers, [peer(2).to_string()]);
}

/// A healthy server after rounds with this damage, oldest first.
fn damaged(rounds: &[Option<Damage>]) -> View {
    let mut view = healthy();
    rounds.iter().for_each(|damage| parts(&mut view).server().damage.push(*damage));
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
    let listed = |clients| edit!(healthy(), server.listed_clients = Some(clients));
    let client = edit!(linked_client(), client.floors = Some(Floors { own: 2, round: 8 }));
    for (view, words) in [
        (healthy(), "this server accepts any client"),
        (
            edit!(listed(12), round.min_participants = 8),
            "2 of the 12 listed clients (the floor does not follow",
        ),
        (
            edit!(listed(12), server.own_floor = 10, server.max_absent = Some(2)),
            "10 of the 12 listed clients, less",
        ),
        (edit!(listed(12), server.own_floor = 1), "every reader can identify"),
        (listed(1), "2 listed clients, once that many are listed"),
        (as_aggregator(healthy()), "(the last round required 2)"),
        (lonely(Role::Aggregator), "the participants of its round, less"),
        (client.clone(), "(this client requires 2, and its last round required 8)"),
        (edit!(client, client.is_unpinned = true), "this client pins no server"),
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
    let view = edit!(lonely(Role::Aggregator), aggregator.absent = (100..120).map(peer).collect());
    let [Diagnostic { peers, text, .. }] = &Status::of(&view).notes[..] else { panic!("{:?}", notes(&view)) };
    assert_eq!((peers.len(), &peers[0]), (16, &peer(100).to_string()));
    assert!(text.contains("7373737373 and 4 more. Ask these members over another channel"), "{text}");
}

#[test]
fn table_for_people_is_stable() {
    let mut view = edit!(healthy(), round.clients = 1, round.open = open(Awaits::Partials(vec![peer(3)])));
    parts(&mut view).linked().remove(&peer(3));
    let view = edit!(view, server.listed_clients = Some(3), server.max_absent = Some(1));
    let expected = "\
instance      acme.mainnet
node          server 0101010101010101010101010101010101010101010101010101010101010101
ready         no
leader        0202020202
aggregator    0909090909
clients       1 (a round needs 2)
open round    r18, waiting for the partial of server-0303030303
last round    r17, 4 participants, 2 s ago

server      vote   standing    linked  roster
0101010101  voter  registered  yes     yes
0202020202  voter  registered  yes     yes     leads
0303030303  voter  registered  no      yes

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
    let refusing = edit!(
        healthy(),
        exclusions.refusals =
            [(peer(1), (100..116).map(peer).collect()), (peer(3), [peer(100)].into())].into()
    );
    let status = Status::of(&refusing);
    assert_eq!((status.ready, status.notes.len()), (true, 0));
    assert!(status.to_string().contains("\nrefused       16 by 0101010101, 1 by 0303030303\n"), "{status}");
    let full = edit!(
        refusing,
        exclusions.pending = [peer(120), peer(121)].into(),
        exclusions.quota = 16,
        exclusions.quota_used = 16
    );
    assert_eq!(
        notes(&full),
        ["2 of the clients that this server should refuse are still admitted: each server may refuse at \
             most 16"]
    );
    let withdrawn = edit!(full, exclusions.refusals = [].into());
    assert!(notes(&withdrawn)[0].ends_with("and a withdrawn refusal counts until it is 16 rounds old"));
    let client = edit!(linked_client(), client.is_refused = true);
    let [refused, unlisted] = &causes(&client)[..] else { panic!("{:?}", causes(&client)) };
    assert_eq!(
        refused,
        "refused: this client is not on the allow-list, or a server's operator has refused it within the last 16 rounds"
    );
    assert!(
        unlisted.contains("may not be on the allow-list")
            && unlisted.contains(&client.common().me.to_string())
    );
}

#[test]
fn a_server_with_too_many_unlisted_clients_names_the_remedy() {
    let view = edit!(healthy(), exclusions.unlisted = Some(17), exclusions.quota = 16);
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
    assert_eq!(names.len(), 37, "{names:?}");
    let cause = serde_json::to_value(Diagnostic::of(&Cause::Election { far: Vec::new() })).unwrap();
    assert_eq!((&cause["name"], &cause["peers"]), (&"election".into(), &serde_json::json!([])));
}
