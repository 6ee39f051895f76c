use super::*;

const ENTERED: u8 = 3;

#[test]
fn a_newcomer_begins_with_the_oldest_record_without_a_gap() {
    let (old, new) = (pinned(1, 1..=4), pinned(2, 1..=2));
    let mut world = World::new([archive(old[2..].iter().chain(&new))]);
    let stream = read(&mut world, newcomer(), &operators(&[&old[3]]), &[], &new[1]);
    assert_eq!(stream, "StartsAt Trusts r3 r4 log2 r1 r2");
    assert_eq!(world.read(&[], &[&new[1]], &[]), "r2");
}

#[test]
fn only_a_newcomer_fetches_the_earlier_rounds_of_the_live_log() {
    let log = pinned(1, 1..=2);
    let mut world = World::new([archive(&log)]);

    assert_eq!(read(&mut world, newcomer(), &operators(&[]), &[], &log[1]), "StartsAt Trusts r1 r2");
    assert_eq!(read(&mut world, MemberStart::default(), &operators(&[]), &[], &log[1]), "Trusts r2");
}

#[test]
fn a_newcomer_needs_no_history_but_is_told_of_an_unavailable_one() {
    let log = pinned(1, 1..=2);
    let mut world = World::new([Files::new()]);
    assert_eq!(read(&mut world, newcomer(), &operators(&[]), &[], &log[1]), "StartsAt Trusts r2");
    assert_eq!((world.now, world.warnings.as_str()), (Time(0), ""));

    world.busy_until = Time::NEVER;
    assert_eq!(
        read(&mut world, newcomer(), &operators(&[]), &[], &log[1]),
        "StartUnknown StartsAt Trusts r2"
    );
}

#[test]
fn only_a_member_is_told_of_an_undeclared_end() {
    let (old, new) = (pinned(1, 1..=3), pinned(2, 1..=1));
    let mut world = World::new([archive(old[..2].iter().chain(&new))]);
    let after = [old[0].position()];
    assert_eq!(
        read(&mut world, trusting(100, PINNED), &operators(&[]), &after, &new[0]),
        "r2 EndUndeclared log2 r1"
    );
    assert_eq!(world.read(&after, &[&new[0]], &[]), "r2 log2 r1");
}

#[test]
fn former_operators_count_until_the_current_ones_confirm_a_record() {
    let log = history(1, (1..).zip([RETIRED, RETIRED, ENTERED, PINNED, RETIRED, PINNED]));
    let mut world = World::new([archive(&log)]);
    let mut stream = |start| read(&mut world, start, &operators(&[]), &[log[0].position()], &log[5]);
    assert_eq!(stream(trusting(101, RETIRED)), "r2 r3? Trusts r4 r5? r6");
    // The same operator's former server needs a history, and a member without former operators has no others.
    assert_eq!(stream(trusting(100, RETIRED)), "r2? r3? Trusts r4 r5? r6");
    assert_eq!(stream(MemberStart::default()), "r2? r3? Trusts r4 r5? r6");
}

#[test]
fn an_operator_that_has_entered_need_not_have_signed_the_earlier_rounds() {
    let log =
        signed_by_rosters(LogId([1; 32]), [(1, vec![PINNED]), (2, vec![PINNED]), (3, vec![PINNED, ENTERED])]);
    let both = operators_of(vec![statement(PINNED, &[]), statement(ENTERED, &[]).declares.sign(&key(101))]);
    let mut world = World::new([archive(&log)]);

    assert_eq!(read(&mut world, trusting(100, PINNED), &both, &[log[0].position()], &log[2]), "r2 Trusts r3");
}

#[test]
fn a_former_operators_history_confirms_the_rounds_of_its_earlier_server() {
    let log = history(1, [(1, RETIRED), (2, RETIRED), (3, PINNED)]);
    let successor = operators_of(vec![statement(PINNED, &[]).declares.sign(&key(101))]);

    for (last_round, expected) in [(2, "r2 Trusts r3"), (1, "r2? Trusts r3")] {
        let mut world = World::new([archive(&log)]);
        add_history(&mut world.archives[0], &key(100), &[(RETIRED, last_round)]);
        assert_eq!(
            read(&mut world, trusting(100, ENTERED), &successor, &[log[0].position()], &log[2]),
            expected
        );
    }
}

#[test]
fn former_operators_confirm_nothing_outside_the_verified_chain() {
    let (old, new) = (history(1, [(1, RETIRED), (2, RETIRED)]), pinned(2, 1..=1));
    let mut world = World::new([archive(old.iter().chain(&new))]);
    let mut stream =
        |operators| read(&mut world, trusting(101, RETIRED), &operators, &[old[0].position()], &new[0]);
    assert_eq!(stream(operators(&[])), "r2..r3 EndUndeclared log2 Trusts r1");
    assert_eq!(stream(operators(&[&old[1]])), "r2 log2 Trusts r1");
}

#[test]
fn a_gap_is_fetched_as_far_as_the_history_has_it_by_then() {
    let log = pinned(1, 1..=7);
    let mut world = World::new([archive(&log[4..])]);
    let stream = read(&mut world, trusting(100, PINNED), &operators(&[]), &[log[0].position()], &log[5]);
    assert_eq!(stream, "GapOpened r2..r5 r5 r6");

    let rounds = Gap { log: log[0].record.log, from: Round(2), oldest: Round(5) };
    let start = MemberStart { gaps: vec![OpenGap { rounds, last: log[3].digest }], ..trusting(100, PINNED) };
    let other_chain = history(1, (1..=4).map(|round| (round, RETIRED)));
    let with_hole = [&log[..3], &log[4..]].concat();
    for (history, expected) in [
        (archive(&log[4..]), "r7 GapTried"),
        (archive(&other_chain), "r7 GapTried"),
        (archive(&log[3..]), "r7 Recovered GapTried"),
        (archive(&with_hole), "r7 Recovered Recovered GapTried"),
        (archive(&log), "r7 Recovered Recovered Recovered GapTried"),
    ] {
        let mut world = World::new([history]);
        assert_eq!(read(&mut world, start.clone(), &operators(&[]), &[log[5].position()], &log[6]), expected);
    }
}

#[test]
fn a_lost_confirmation_is_fetched_from_the_history_even_across_a_gap() {
    let log = pinned(1, 1..=6);
    let provisional = Delivered { confirmed: false, ..log[1].clone() };
    let without_r4 = [&log[..3], &log[4..]].concat();
    for (history, expected) in
        [(&log, "r2? r3 r4 r5 r6 r2"), (&without_r4, "r2? r3 GapOpened r4..r5 r5 r6 r2")]
    {
        // Time passes only while r4 is being fetched.
        let mut world = World { delays: vec![Duration::from_secs(5)], ..World::new([archive(history)]) };
        let live = [&provisional, &log[2], &log[4], &log[5]];
        let stream =
            read_all(&mut world, trusting(100, PINNED), &operators(&[]), &[log[0].position()], &live);
        assert_eq!(stream, expected);
    }
}

#[test]
fn only_the_newest_32_gaps_are_tried_again() {
    let log = pinned(1, 1..=42);
    let gap_of = |missing: &Delivered| OpenGap {
        rounds: Gap {
            log: missing.record.log,
            from: missing.record.round,
            oldest: missing.record.round.next(),
        },
        last: missing.digest,
    };
    let start = MemberStart { gaps: log[..40].iter().map(gap_of).collect(), ..trusting(100, PINNED) };

    let mut world = World::new([archive(&log[..9])]);
    let stream = read(&mut world, start, &operators(&[]), &[log[40].position()], &log[41]);
    assert_eq!((stream.matches("GapTried").count(), stream.matches("Recovered").count()), (32, 1));
}

#[test]
fn the_rest_of_a_download_is_estimated_from_the_index() {
    let log = pinned(1, [1, 1025, 2049, 3073]);
    let id = log[0].record.log;
    let mut world = World::new([archive(&log)]);
    let (_, first) = world.archives[0].iter().find(|(name, _)| name.contains("/00000000.")).unwrap();
    let size = first.len() as u64;

    let settings = settings(params(), &[], 1);
    let feed = Arc::new(Feed::new(&settings));
    let mut archives = archives::Archives::new(&mut world, &settings, Arc::clone(&feed));
    archives.file(0, id, 0).now_or_never().unwrap().unwrap();
    assert_eq!(feed.bytes_left(), Some(3 * size));
}

fn newcomer() -> MemberStart {
    MemberStart { is_newcomer: true, ..MemberStart::default() }
}

fn trusting(operator: u8, server: u8) -> MemberStart {
    let trusted = [(key(operator).peer(), [key(server).peer()].into())].into();
    MemberStart { trusted, ..MemberStart::default() }
}

/// A member's stream, with only the names of notices.
fn read(
    world: &mut World,
    start: MemberStart,
    operators: &Operators,
    after: &[Position],
    live: &Delivered,
) -> String {
    read_all(world, start, operators, after, &[live])
}

fn read_all(
    world: &mut World,
    start: MemberStart,
    operators: &Operators,
    after: &[Position],
    live: &[&Delivered],
) -> String {
    let settings = settings(params(), after, world.archives.len());
    let feed = Arc::new(Feed::new(&settings));
    feed.statements(operators, &[]);
    for Delivered { record, digest, confirmed, note, .. } in live.iter().copied().cloned() {
        feed.report(&Report::RecordSeen { record, digest, confirmed, note });
    }
    feed.close();
    CatchUp::new(&settings, feed, &mut *world, Strict).for_member(start).run().now_or_never().unwrap();

    let name =
        |item: String| item.trim_start_matches("Notice(").split([' ', '(', ')']).next().unwrap().to_owned();
    Vec::from_iter(world.items.drain(..).map(name)).join(" ")
}
