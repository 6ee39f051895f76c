//! Tables of the causes that each state has, and of the details in their sentences.

use super::*;

#[test]
fn a_server_reports_its_consensus_and_membership() {
    let behind = || View { voters_are_outdated: true, ..waiting(Awaits::Aggregate) };
    let with = |state| {
        let mut view = healthy();
        view.servers.insert(peer(1), state);
        view
    };
    let unled = || View { leader: None, ..healthy() };
    assert_causes([
        (View { unlisted_by: peers(&[2]), ..lonely(Role::Server) }, "not-in-committee 2"),
        (View { linked: peers(&[2, 9]), ..unled() }, "election"),
        (View { voters: peers(&[1, 2, 4, 5]), ..unled() }, "no-quorum 4 5"),
        (View { cut: cut(1, 2), ..unled() }, "link-cut 1 2"),
        (View { cut: cut(2, 3), ..unled() }, "election"),
        (View { old_disks: peers(&[1]), ..unled() }, "election, vote-of-old-disk"),
        (View { old_disks: peers(&[1, 2]), ..unled() }, "no-quorum 1 2, majority-lost 1 2"),
        (View { old_disks: peers(&[1, 2]), ..healthy() }, "vote-of-old-disk"),
        (
            View { old_disks: peers(&[1, 2]), ..waiting(Awaits::Aggregate) },
            "no-quorum 1 2, majority-lost 1 2",
        ),
        (View { old_disks: peers(&[1, 2]), ..behind() }, "vote-of-old-disk"),
        (
            View { old_disks: peers(&[1, 2]), leader_is_silent: true, ..behind() },
            "no-quorum 1 2, majority-lost 1 2",
        ),
        (View { voters: peers(&[2, 4, 5]), ..behind() }, "catching-up"),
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
        (View { admission: excluded(), restored: peers(&[3]), ..healthy() }, ""),
        (View { admission: excluded(), ..unsigned(&[2]) }, "unsigned 2"),
        (
            View { admission: excluded(), clients: 1, ..unsigned(&[2]) },
            "too-few-clients, unsigned 2, lists-differ 3",
        ),
        (
            View { admission: stricter, clients: 1, ..unsigned(&[2]) },
            "too-few-clients, unsigned 2, lists-differ 2",
        ),
        (View { restored: peers(&[2]), ..unsigned(&[2]) }, "restored-server 2, unsigned 2"),
    ]);
    assert_eq!(Status::of(&View { restored: peers(&[3]), ..healthy() }).notes[0].name, "restored-server");
}

#[test]
fn a_server_reports_a_precondition_only_if_it_stops_rounds() {
    let first = || View { finalized: None, uptime: Duration::ZERO, ..healthy() };
    assert_causes([
        (first(), "awaiting-round"),
        (View { first_voters: 4, ..first() }, "first-voters"),
        (View { first_voters: 4, ..healthy() }, ""),
        (View { voters: peers(&[1, 2, 3, 4]), ..healthy() }, ""),
        (View { linked: peers(&[2, 3]), ..healthy() }, ""),
        (View { aggregator: None, ..healthy() }, "no-aggregator"),
        (View { clients: 2, ..healthy() }, ""),
        (View { clients: 1, ..healthy() }, "too-few-clients"),
        (View { min_participants: 1, ..healthy() }, "no-anonymity"),
        (View { roster_floor: 4, open: open(Awaits::Aggregate), ..healthy() }, ""),
        (View { unfit_clients: Some(3), ..healthy() }, ""),
        (View { unfit_clients: Some(3), ..unsigned(&[1]) }, "unfit-clients"),
        (View { unlisted_clients: Some(3), ..healthy() }, "unlisted-clients"),
        (View { unlisted_clients: Some(3), ..unsigned(&[1]) }, "unlisted-clients"),
    ]);
}

#[test]
fn a_server_names_what_a_late_round_waits_for() {
    let silent = |view| View { leader_is_silent: true, ..view };
    assert_causes([
        (unsigned(&[2, 3]), "unsigned 2 3"),
        (View { leader: None, ..unsigned(&[3]) }, "election"),
        (View { voters: peers(&[1]), ..unsigned(&[1]) }, "unsigned 1"),
        (View { linked: peers(&[2, 9]), ..unsigned(&[2, 3]) }, "unsigned 2 3"),
        (View { cut: cut(2, 3), ..unsigned(&[3]) }, "unsigned 3, link-cut 2 3"),
        (View { cut: cut(1, 2), ..unsigned(&[3]) }, "unsigned 3"),
        (silent(unsigned(&[2, 3])), "unsigned 2"),
        (View { cut: cut(1, 2), ..silent(unsigned(&[3])) }, "link-cut 1 2"),
        (waiting(Awaits::Partials(peers(&[1, 2, 3]))), "missing-partial 1 2 3"),
        (waiting(Awaits::Servers(peers(&[2]))), "aggregate-not-applied 2"),
        (waiting(Awaits::LongerDeadline), "deadline-too-short"),
        (silent(waiting(Awaits::LongerDeadline)), "no-rounds"),
        (View { aggregator_just_linked: true, ..waiting(Awaits::Aggregate) }, "awaiting-round"),
        (View { roster: vec![peer(2), peer(3)], ..waiting(Awaits::Aggregate) }, "no-rounds"),
        (unattended(), "too-few-envelopes 3"),
        (View { open: round(19, 9000, Awaits::Aggregate), ..unattended() }, "no-aggregate 9"),
    ]);
}

#[test]
fn missing_envelopes_are_attributed_only_to_departed_servers() {
    let with = |state| {
        let mut view = unattended();
        view.servers.insert(peer(3), state);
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
    let aggregator = || View { me: peer(9), role: Role::Aggregator, ..healthy() };
    let untrusted = || View { untrusted_round: Some(Round(18)), ..aggregator() };
    let relay = |unaccepted_by: &[u8]| {
        let relaying = Some(Relaying { clients: 0, unaccepted_by: peers(unaccepted_by) });
        View { me: peer(7), relaying, ..aggregator() }
    };
    assert_causes([
        (untrusted(), ""),
        (View { finalized: STALLED, ..untrusted() }, "untrusted-roster"),
        (View { turnout: unattended().turnout, ..aggregator() }, ""),
        (relay(&[8]), ""),
        (View { aggregator: None, ..relay(&[8]) }, "relay-unused 8"),
        (View { finalized: STALLED, ..relay(&[]) }, "no-broadcast"),
        (View { finalized: STALLED, ..relay(&[8]) }, "relay-unused 8, no-broadcast"),
    ]);
}

#[test]
fn a_client_reports_why_it_cannot_publish() {
    let client = || included(View { enrolled: true, ..linked_client() });
    let unlinked = || View { linked: peers(&[]), ..client() };
    let declines = |reason| {
        let declined = Some(Declined { reason, servers: 2, floor: 3, missing: peers(&[3]) });
        View { declined, ..linked_client() }
    };
    let uncountersigned = Some((Round(18), peers(&[2])));
    assert_causes([
        (View { barred: true, ..unlinked() }, "aggregator-unreachable 9"),
        (View { has_relays: true, relay: Some(peer(8)), ..unlinked() }, ""),
        (View { barred: true, finalized: STALLED, ..client() }, "barred, maybe-unlisted 1"),
        (declines(Refused::NotInRegistry), "not-enrolled"),
        (declines(Refused::RefusedClient), "declines, maybe-unlisted 1"),
        (declines(Refused::ParamsMismatch), "declines"),
        (declines(Refused::RosterTooSmall), "declines 3"),
        (declines(Refused::PinMissing), "declines 3"),
        (declines(Refused::UnfitServer), "declines 3"),
        (View { uncountersigned, ..linked_client() }, "not-countersigned 2"),
        (View { client_floors: Some((2, 2)), ..client() }, ""),
        (View { client_floors: Some((3, 2)), finalized: STALLED, ..client() }, "no-broadcast, cover-only"),
    ]);
}

#[test]
fn a_client_reports_records_that_lack_it_or_their_signatures() {
    let client = || included(View { enrolled: true, ..linked_client() });
    let left_out = |left_out| View { attendance: Attendance { left_out, ..client().attendance }, ..client() };
    let without_headers =
        || View { attendance: Attendance { gets_no_headers: true, ..client().attendance }, ..client() };
    let unconfirmed = |confirmed: &[bool]| View {
        records: (1..).zip(confirmed).map(|(round, confirmed)| record(round, *confirmed)).collect(),
        attendance: Attendance::default(),
        ..client()
    };
    assert_causes([
        (left_out(1), ""),
        (left_out(2), "left-out"),
        (View { barred: true, ..left_out(2) }, "barred, maybe-unlisted 1"),
        (without_headers(), ""),
        (View { finalized: STALLED, ..without_headers() }, "no-broadcast, left-out"),
        (unconfirmed(&[false, false]), "unconfirmed"),
        (unconfirmed(&[true, true, false]), "awaiting-inclusion"),
        (included(unconfirmed(&[false, false])), ""),
        (View { enrolled: false, ..unconfirmed(&[false, false]) }, "not-enrolled"),
    ]);
}

#[test]
fn a_peer_that_refuses_evidence_is_named_by_its_role() {
    let refused = |view| View { unfit_for: peers(&[8]), finalized: STALLED, ..view };
    let with_relay = |relay| View { has_relays: true, uplinks: peers(&[relay]), ..linked_client() };
    let aggregator =
        |relay| View { me: peer(9), role: Role::Aggregator, relays: vec![(peer(relay), None)], ..healthy() };
    for (view, expected) in [
        (with_relay(8), Some("relay")),
        (with_relay(7), None),
        (aggregator(8), Some("relay")),
        (aggregator(7), None),
        (View { refusing_aggregators: peers(&[8]), ..linked_client() }, Some("aggregator")),
    ] {
        let Some(Cause::EvidenceRefused { roles, .. }) = cause::causes(&refused(view)).pop() else {
            panic!("the refusal is not the last cause");
        };
        assert_eq!(Vec::from_iter(roles), Vec::from_iter(expected.map(|role| (peer(8), role))));
    }
}

#[test]
fn refused_evidence_is_a_cause_only_if_it_may_explain_another() {
    let refusing = |number, mut view: View| {
        let rejection = Rejection { reason: "", have: String::new(), need: String::new(), remedy: "" };
        view.evidence.push((peer(number), Err(rejection)));
        view.linked.remove(&peer(number));
        view
    };
    assert_causes([
        (refusing(3, healthy()), ""),
        (refusing(3, View { clients: 1, ..healthy() }), "too-few-clients"),
        (refusing(1, unsigned(&[2])), "unsigned 2"),
        (refusing(7, unsigned(&[2])), "unsigned 2"),
        (refusing(3, unsigned(&[2])), "unsigned 2, evidence-refused 3"),
        (refusing(3, unsigned(&[2, 3])), "unsigned 2, evidence-refused 3"),
        (refusing(3, View { cut: cut(1, 3), leader: None, ..healthy() }), "evidence-refused 3"),
        (refusing(3, View { cut: cut(2, 3), ..unsigned(&[3]) }), "link-cut 2 3, evidence-refused 3"),
        (View { unfit_for: peers(&[3]), ..unsigned(&[3]) }, "unsigned 3, evidence-refused 3"),
        (refusing(9, linked_client()), "evidence-refused 9"),
        (refusing(2, lonely(Role::Client)), "no-aggregator-known, evidence-refused 2"),
    ]);
}

#[test]
fn a_sentence_has_a_detail_only_if_it_applies() {
    let turnout = unattended().turnout.map(|turnout| Turnout { absent: 0, ..turnout });
    let repeat = |round| View { repeat: Some((Round(round), 4)), ..unattended() };
    let approved = || View { configured: Some(peer(8)), appointed: Some(peer(9)), ..healthy() };
    let new_disks = || View { old_disks: peers(&[2, 3]), ..healthy() };
    let next_round = View { open: round(19, 9000, Awaits::Aggregate), ..unattended() };
    let listing = |listed| View { listed_clients: Some(listed), min_participants: 3, ..healthy() };
    let absent = |count| View {
        me: peer(9),
        role: Role::Aggregator,
        absent: (100..).take(count).map(peer).collect(),
        ..healthy()
    };
    let pending = |present: &[u8]| {
        let pending = (100..103).map(|client| (peer(client), present.contains(&client))).collect();
        View { admission: Admission { pending, ..Admission::default() }, ..healthy() }
    };
    for (detail, with, without) in [
        ("waiting for clients", unattended(), next_round),
        ("1 of 4 envelopes", repeat(18), repeat(17)),
        ("not linked with the aggregator", unattended(), View { turnout, ..unattended() }),
        ("servers that are away", unattended(), View { servers: healthy().servers, ..unattended() }),
        ("start it again", View { linked: peers(&[2, 9]), ..unsigned(&[3]) }, unsigned(&[3])),
        ("the listed ones", View { listed: peers(&[8, 7]), ..approved() }, approved()),
        ("until it votes", new_disks(), View { leader: None, ..new_disks() }),
        ("check that the list is complete", listing(1), listing(2)),
        ("and 1 more", absent(17), absent(16)),
        ("which 2 decline", View { declines: vec![(Refused::TooMany, 2)], ..absent(1) }, absent(1)),
        ("1 of 3 pending", pending(&[100]), pending(&[100, 101])),
        ("but not here", View { with_client_list: peers(&[2]), ..healthy() }, healthy()),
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
    let resuming = |view| View { is_resuming: true, ..view };
    assert_causes([
        (resuming(healthy()), ""),
        (resuming(unsigned(&[2])), "resuming"),
        (resuming(waiting(Awaits::Aggregate)), "resuming"),
        (resuming(View { linked: peers(&[]), finalized: STALLED, ..healthy() }), "resuming"),
        (resuming(View { min_participants: 1, ..unsigned(&[2]) }), "resuming, no-anonymity"),
        (resuming(View { aggregator: Some(peer(9)), ..lonely(Role::Client) }), "resuming"),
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
        assert_eq!(Vec::from_iter(cause::causes(view).iter().map(brief)).join(", "), *expected, "row {row}");

        let status = Status::of(view);
        assert_eq!(status.ready, expected.is_empty(), "row {row}");
        assert_eq!(status.readiness().is_ok(), status.ready, "row {row}");
    }
}

fn unsigned(missing: &[u8]) -> View {
    waiting(Awaits::HeaderSignatures(peers(missing)))
}

fn waiting(awaits: Awaits) -> View {
    View { finalized: STALLED, open: open(awaits), ..healthy() }
}

fn cut(one: u8, other: u8) -> BTreeSet<(PeerId, PeerId)> {
    [(peer(one), peer(other))].into()
}

fn peers<T: FromIterator<PeerId>>(numbers: &[u8]) -> T {
    numbers.iter().copied().map(peer).collect()
}
