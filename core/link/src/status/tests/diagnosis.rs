//! Tables of the causes that each state has, and of the details in their sentences.

use super::*;

#[test]
fn a_server_reports_its_consensus_and_membership() {
    let behind = || edit!(waiting(Awaits::Aggregate), consensus.voters_are_outdated = true);
    let with = |state| {
        let mut view = healthy();
        parts(&mut view).server().servers.insert(peer(1), state);
        view
    };
    let unled = || edit!(healthy(), consensus.leader = None);
    assert_causes([
        (edit!(lonely(Role::Server), common.unlisted_by = peers(&[2])), "not-in-committee 2"),
        (edit!(unled(), linked = peers(&[2, 9])), "election"),
        (edit!(unled(), consensus.voters = peers(&[1, 2, 4, 5])), "no-quorum 4 5"),
        (edit!(unled(), consensus.cut_links = cut(1, 2)), "link-cut 1 2"),
        (edit!(unled(), consensus.cut_links = cut(2, 3)), "election"),
        (edit!(unled(), consensus.old_disks = peers(&[1])), "election, vote-of-old-disk"),
        (edit!(unled(), consensus.old_disks = peers(&[1, 2])), "no-quorum 1 2, majority-lost 1 2"),
        (edit!(healthy(), consensus.old_disks = peers(&[1, 2])), "vote-of-old-disk"),
        (
            edit!(waiting(Awaits::Aggregate), consensus.old_disks = peers(&[1, 2])),
            "no-quorum 1 2, majority-lost 1 2",
        ),
        (edit!(behind(), consensus.old_disks = peers(&[1, 2])), "vote-of-old-disk"),
        (
            edit!(behind(), consensus.old_disks = peers(&[1, 2]), consensus.leader_is_silent = true),
            "no-quorum 1 2, majority-lost 1 2",
        ),
        (edit!(behind(), consensus.voters = peers(&[2, 4, 5])), "catching-up"),
        (with(ServerState::Leaving), "leaving"),
        (with(ServerState::Departed), "not-registered"),
        (with(ServerState::Retired), "retired"),
    ]);
}

#[test]
fn differing_lists_and_restored_servers_are_causes_only_of_stalls() {
    let excluded = || Admission { excluding: vec![peer(3)], ..Admission::default() };
    let stricter = Admission { other_floors: vec![(peer(2), 9)], ..Admission::default() };
    assert_causes([
        (edit!(healthy(), server.admission = excluded(), consensus.restored = peers(&[3])), ""),
        (edit!(unsigned(&[2]), server.admission = excluded()), "unsigned 2"),
        (
            edit!(unsigned(&[2]), server.admission = excluded(), round.clients = 1),
            "too-few-clients, unsigned 2, lists-differ 3",
        ),
        (
            edit!(unsigned(&[2]), server.admission = stricter, round.clients = 1),
            "too-few-clients, unsigned 2, lists-differ 2",
        ),
        (edit!(unsigned(&[2]), consensus.restored = peers(&[2])), "restored-server 2, unsigned 2"),
    ]);
    assert_eq!(
        Status::of(&edit!(healthy(), consensus.restored = peers(&[3]))).notes[0].name,
        "restored-server"
    );
}

#[test]
fn a_server_reports_a_precondition_only_if_it_stops_rounds() {
    let first = || edit!(healthy(), progress.finalized = None, progress.uptime = Duration::ZERO);
    assert_causes([
        (first(), "awaiting-round"),
        (edit!(first(), consensus.first_voters = 4), "first-voters"),
        (edit!(healthy(), consensus.first_voters = 4), ""),
        (edit!(healthy(), consensus.voters = peers(&[1, 2, 3, 4])), ""),
        (edit!(healthy(), linked = peers(&[2, 3])), ""),
        (edit!(healthy(), common.aggregator = None), "no-aggregator"),
        (edit!(healthy(), round.clients = 2), ""),
        (edit!(healthy(), round.clients = 1), "too-few-clients"),
        (edit!(healthy(), round.min_participants = 1), "no-anonymity"),
        (edit!(healthy(), server.roster_floor = 4, round.open = open(Awaits::Aggregate)), ""),
        (edit!(healthy(), exclusions.unattested = Some(3)), ""),
        (edit!(unsigned(&[1]), exclusions.unattested = Some(3)), "unfit-clients"),
        (edit!(healthy(), exclusions.unlisted = Some(3)), "unlisted-clients"),
        (edit!(unsigned(&[1]), exclusions.unlisted = Some(3)), "unlisted-clients"),
    ]);
}

#[test]
fn a_server_names_what_a_late_round_waits_for() {
    let silent = |view| edit!(view, consensus.leader_is_silent = true);
    assert_causes([
        (unsigned(&[2, 3]), "unsigned 2 3"),
        (edit!(unsigned(&[3]), consensus.leader = None), "election"),
        (edit!(unsigned(&[1]), consensus.voters = peers(&[1])), "unsigned 1"),
        (edit!(unsigned(&[2, 3]), linked = peers(&[2, 9])), "unsigned 2 3"),
        (edit!(unsigned(&[3]), consensus.cut_links = cut(2, 3)), "unsigned 3, link-cut 2 3"),
        (edit!(unsigned(&[3]), consensus.cut_links = cut(1, 2)), "unsigned 3"),
        (silent(unsigned(&[2, 3])), "unsigned 2"),
        (edit!(silent(unsigned(&[3])), consensus.cut_links = cut(1, 2)), "link-cut 1 2"),
        (waiting(Awaits::Partials(peers(&[1, 2, 3]))), "missing-partial 1 2 3"),
        (waiting(Awaits::Servers(peers(&[2]))), "aggregate-not-applied 2"),
        (waiting(Awaits::LongerDeadline), "deadline-too-short"),
        (silent(waiting(Awaits::LongerDeadline)), "no-rounds"),
        (edit!(waiting(Awaits::Aggregate), common.aggregator_just_linked = true), "awaiting-round"),
        (edit!(waiting(Awaits::Aggregate), roster = vec![peer(2), peer(3)]), "no-rounds"),
        (unattended(), "too-few-envelopes 3"),
        (edit!(unattended(), round.open = round(19, 9000, Awaits::Aggregate)), "no-aggregate 9"),
    ]);
}

#[test]
fn missing_envelopes_are_attributed_only_to_departed_servers() {
    let with = |state| {
        let mut view = unattended();
        parts(&mut view).server().servers.insert(peer(3), state);
        view
    };
    assert_causes([
        (with(ServerState::Registered), "too-few-envelopes"),
        (with(ServerState::Leaving), "too-few-envelopes"),
        (with(ServerState::Departed), "too-few-envelopes 3"),
    ]);
}

#[test]
fn aggregators_and_relays_report_some_causes_only_in_a_stall() {
    let aggregator = || edit!(as_aggregator(healthy()), common.me = peer(9));
    let untrusted = || edit!(aggregator(), aggregator.untrusted_round = Some(Round(18)));
    let relay = |unaccepted_by: &[u8]| {
        let unaccepted_by = peers(unaccepted_by);
        edit!(as_relay(aggregator(), unaccepted_by), common.me = peer(7))
    };
    assert_causes([
        (untrusted(), ""),
        (edit!(untrusted(), progress.finalized = STALLED), "untrusted-roster"),
        (edit!(aggregator(), round.turnout = unattended().round().unwrap().turnout.clone()), ""),
        (relay(&[8]), ""),
        (edit!(relay(&[8]), common.aggregator = None), "relay-unused 8"),
        (edit!(relay(&[]), progress.finalized = STALLED), "no-broadcast"),
        (edit!(relay(&[8]), progress.finalized = STALLED), "relay-unused 8, no-broadcast"),
    ]);
}

#[test]
fn a_client_reports_why_it_cannot_publish() {
    let client = || included(edit!(linked_client(), client.is_registered = true));
    let unlinked = || edit!(client(), linked = peers(&[]));
    let declines = |reason| {
        let declined = Some(Declined { reason, servers: 2, floor: 3, missing: peers(&[3]) });
        edit!(linked_client(), client.declined = declined)
    };
    let uncountersigned = Some((Round(18), peers(&[2])));
    assert_causes([
        (edit!(unlinked(), client.is_refused = true), "aggregator-unreachable 9"),
        (edit!(unlinked(), routing.in_use = Some(peer(8))), ""),
        (edit!(client(), client.is_refused = true, progress.finalized = STALLED), "barred, maybe-unlisted 1"),
        (declines(Refused::NotInRegistry), "not-enrolled"),
        (declines(Refused::RefusedClient), "declines, maybe-unlisted 1"),
        (declines(Refused::ParamsMismatch), "declines"),
        (declines(Refused::RosterTooSmall), "declines 3"),
        (declines(Refused::PinMissing), "declines 3"),
        (declines(Refused::UnfitServer), "declines 3"),
        (edit!(linked_client(), client.uncountersigned = uncountersigned), "not-countersigned 2"),
        (edit!(client(), client.floors = Some(Floors { own: 2, round: 2 })), ""),
        (
            edit!(client(), client.floors = Some(Floors { own: 3, round: 2 }), progress.finalized = STALLED),
            "no-broadcast, cover-only",
        ),
    ]);
}

#[test]
fn a_client_reports_records_that_lack_it_or_their_signatures() {
    let client = || included(edit!(linked_client(), client.is_registered = true));
    let left_out = |left_out| edit!(client(), client.attendance.left_out = left_out);
    let without_headers = || edit!(client(), client.attendance.gets_no_headers = true);
    let unconfirmed = |confirmed: &[bool]| {
        edit!(
            client(),
            records = (1..).zip(confirmed).map(|(round, confirmed)| record(round, *confirmed)).collect(),
            client.attendance = Attendance::default()
        )
    };
    assert_causes([
        (left_out(1), ""),
        (left_out(2), "left-out"),
        (edit!(left_out(2), client.is_refused = true), "barred, maybe-unlisted 1"),
        (without_headers(), ""),
        (edit!(without_headers(), progress.finalized = STALLED), "no-broadcast, left-out"),
        (unconfirmed(&[false, false]), "unconfirmed"),
        (unconfirmed(&[true, true, false]), "awaiting-inclusion"),
        (included(unconfirmed(&[false, false])), ""),
        (edit!(unconfirmed(&[false, false]), client.is_registered = false), "not-enrolled"),
    ]);
}

#[test]
fn a_peer_that_refuses_evidence_is_named_by_its_role() {
    let refused = |view| edit!(view, common.evidence_rejected_by = peers(&[8]), progress.finalized = STALLED);
    let with_relay = |relay| edit!(linked_client(), routing.relays = peers(&[relay]));
    let aggregator = |relay| {
        edit!(as_aggregator(healthy()), common.me = peer(9), aggregator.relays = vec![(peer(relay), None)])
    };
    for (view, expected) in [
        (with_relay(8), Some("relay")),
        (with_relay(7), None),
        (aggregator(8), Some("relay")),
        (aggregator(7), None),
        (edit!(linked_client(), common.refusing_aggregators = peers(&[8])), Some("aggregator")),
    ] {
        let Some(Cause::EvidenceRefused { roles, .. }) = readiness::causes(&refused(view)).pop() else {
            panic!("the refusal is not the last cause");
        };
        assert_eq!(Vec::from_iter(roles), Vec::from_iter(expected.map(|role| (peer(8), role))));
    }
}

#[test]
fn refused_evidence_is_a_cause_only_if_it_may_explain_another() {
    let refusing = |number, mut view: View| {
        let rejection = Rejection { reason: "", have: String::new(), need: String::new(), remedy: "" };
        parts(&mut view).common().evidence.push((peer(number), Err(rejection)));
        parts(&mut view).linked().remove(&peer(number));
        view
    };
    assert_causes([
        (refusing(3, healthy()), ""),
        (refusing(3, edit!(healthy(), round.clients = 1)), "too-few-clients"),
        (refusing(1, unsigned(&[2])), "unsigned 2"),
        (refusing(7, unsigned(&[2])), "unsigned 2"),
        (refusing(3, unsigned(&[2])), "unsigned 2, evidence-refused 3"),
        (refusing(3, unsigned(&[2, 3])), "unsigned 2, evidence-refused 3"),
        (
            refusing(3, edit!(healthy(), consensus.cut_links = cut(1, 3), consensus.leader = None)),
            "evidence-refused 3",
        ),
        (
            refusing(3, edit!(unsigned(&[3]), consensus.cut_links = cut(2, 3))),
            "link-cut 2 3, evidence-refused 3",
        ),
        (edit!(unsigned(&[3]), common.evidence_rejected_by = peers(&[3])), "unsigned 3, evidence-refused 3"),
        (refusing(9, linked_client()), "evidence-refused 9"),
        (refusing(2, lonely(Role::Client)), "no-aggregator-known, evidence-refused 2"),
    ]);
}

#[test]
fn a_sentence_has_a_detail_only_if_it_applies() {
    let turnout =
        unattended().round().unwrap().turnout.clone().map(|turnout| Turnout { absent: 0, ..turnout });
    let repeat = |round| edit!(unattended(), round.repeat = Some((Round(round), 4)));
    let approved =
        || edit!(healthy(), aggregators.configured = Some(peer(8)), aggregators.appointed = Some(peer(9)));
    let new_disks = || edit!(healthy(), consensus.old_disks = peers(&[2, 3]));
    let next_round = edit!(unattended(), round.open = round(19, 9000, Awaits::Aggregate));
    let listing = |listed| edit!(healthy(), server.listed_clients = Some(listed), round.min_participants = 3);
    let absent = |count| {
        edit!(
            as_aggregator(healthy()),
            common.me = peer(9),
            aggregator.absent = (100..).take(count).map(peer).collect()
        )
    };
    let pending = |present: &[u8]| {
        let pending = (100..103).map(|client| (peer(client), present.contains(&client))).collect();
        edit!(healthy(), server.admission = Admission { pending, ..Admission::default() })
    };
    for (detail, with, without) in [
        ("waiting for clients", unattended(), next_round),
        ("1 of 4 envelopes", repeat(18), repeat(17)),
        ("not linked with the aggregator", unattended(), edit!(unattended(), round.turnout = turnout)),
        (
            "servers that are away",
            unattended(),
            edit!(unattended(), server.servers = healthy().server().unwrap().servers.clone()),
        ),
        ("start it again", edit!(unsigned(&[3]), linked = peers(&[2, 9])), unsigned(&[3])),
        ("the listed ones", edit!(approved(), aggregators.listed = peers(&[8, 7])), approved()),
        ("until it votes", new_disks(), edit!(new_disks(), consensus.leader = None)),
        ("check that the list is complete", listing(1), listing(2)),
        ("and 1 more", absent(17), absent(16)),
        ("which 2 decline", edit!(absent(1), aggregator.declines = vec![(Refused::TooMany, 2)]), absent(1)),
        ("1 of 3 bots and pending", pending(&[100]), pending(&[100, 101])),
        ("but not here", edit!(healthy(), with_client_list = peers(&[2])), healthy()),
    ] {
        for (view, applies) in [(with, true), (without, false)] {
            let text =
                [causes(&view), notes(&view), Vec::from_iter(Status::of(&view).awaits)].concat().join("\n");
            assert_eq!(text.contains(detail), applies, "{detail:?} in {text}");
        }
    }
}

#[test]
fn a_resuming_node_calls_no_peer_absent_or_late() {
    let resuming = |view| edit!(view, common.is_resuming = true);
    assert_causes([
        (resuming(healthy()), ""),
        (resuming(unsigned(&[2])), "resuming"),
        (resuming(waiting(Awaits::Aggregate)), "resuming"),
        (resuming(edit!(healthy(), linked = peers(&[]), progress.finalized = STALLED)), "resuming"),
        (resuming(edit!(unsigned(&[2]), round.min_participants = 1)), "resuming, no-anonymity"),
        (resuming(edit!(lonely(Role::Client), common.aggregator = Some(peer(9)))), "resuming"),
    ]);
}

/// Each row lists the names of a view's causes, each followed by the numbers of its peers.
#[track_caller]
fn assert_causes<const N: usize>(table: [(View, &str); N]) {
    let brief = |cause: &Cause| {
        let peers = cause.peers().into_iter();
        peers.fold(cause.name().to_owned(), |text, peer| format!("{text} {}", peer.0[0]))
    };
    for (row, (view, expected)) in table.iter().enumerate() {
        assert_eq!(
            Vec::from_iter(readiness::causes(view).iter().map(brief)).join(", "),
            *expected,
            "row {row}"
        );

        let status = Status::of(view);
        assert_eq!(status.ready, expected.is_empty(), "row {row}");
        assert_eq!(status.readiness().is_ok(), status.ready, "row {row}");
    }
}

fn unsigned(missing: &[u8]) -> View {
    waiting(Awaits::HeaderSignatures(peers(missing)))
}

fn waiting(awaits: Awaits) -> View {
    edit!(healthy(), progress.finalized = STALLED, round.open = open(awaits))
}

fn cut(one: u8, other: u8) -> BTreeSet<(PeerId, PeerId)> {
    [(peer(one), peer(other))].into()
}

fn peers<T: FromIterator<PeerId>>(numbers: &[u8]) -> T {
    numbers.iter().copied().map(peer).collect()
}
