//! When a client may say that it takes part.

use std::time::Duration;

use super::*;

const PERIOD: Duration = Duration::from_secs(3);
const ALL: &[usize] = &[0, 1, 2];
const MOST: &[usize] = &[0, 1];

#[test]
fn any_absence_ends_the_rounds_in_a_row() {
    type Absence = fn(&mut Member);
    let table: [(&str, Absence, u64); 7] = [
        ("none", |_| (), 3),
        ("a lost link", |it| drop(it.play.feed(machine::Input::Unlinked { peer: aggregator(&it.play) })), 0),
        ("a frozen process", |it| it.play.now = it.play.now.after(PERIOD * 2 + RESEND), 0),
        (
            "a declined round",
            |it| drop(join(&mut it.play, &Plan { clients: vec![1, 2], ..it.next.clone() })),
            0,
        ),
        (
            "a missed round",
            |it| {
                it.miss();
                it.round(PERIOD, ALL);
            },
            1,
        ),
        (
            "an unconfirmed round",
            |it| {
                it.round(PERIOD, MOST);
                it.round(PERIOD, ALL);
            },
            1,
        ),
        (
            "a record without the client",
            |it| {
                let (live, _) = join(&mut it.play, &it.next);
                let without = it.play.cast.record(&it.next, &live, &[]);
                hear_record(&mut it.play, &without, ALL);
            },
            0,
        ),
    ];
    for (what, absence, left) in table {
        let mut member = Member::after_three_rounds(PERIOD);
        absence(&mut member);
        assert_eq!(member.play.machine.rounds_in_a_row(member.play.now), left, "{what}");
    }
}

#[test]
fn provisional_and_late_records_are_no_evidence() {
    let mut member = Member::after_three_rounds(PERIOD);
    let held = member.round(PERIOD, MOST);
    for _ in 0..7 {
        member.round(PERIOD, MOST);
    }
    assert!(!member.is_included());
    assert_eq!(member.play.machine.rounds_in_a_row(member.play.now), 0);

    hear_record(&mut member.play, &held, ALL);
    assert!(!member.is_included(), "its round was sealed 21 s ago");

    member.round(PERIOD, ALL);
    assert!(member.is_included());
}

#[test]
fn only_the_period_makes_a_record_last_longer() {
    let minute = Duration::from_secs(60);
    for is_described in [false, true] {
        let mut member = Member::after_three_rounds(minute);
        if is_described {
            member.play.feed(Input::RoundPeriod(minute));
        }
        member.play.wait(minute);
        assert_eq!(member.is_included(), is_described, "stalls must not pass for a period");
    }
}

#[test]
fn a_round_before_a_suspension_is_no_evidence() {
    let mut member = Member::after_three_rounds(PERIOD);
    let held = member.round(PERIOD, MOST);
    member.play.wait(RESEND);
    member.play.feed(Input::Resumed);
    hear_record(&mut member.play, &held, ALL);
    assert!(!member.is_included());
}

struct Member {
    play: Play<Client<Strict>>,
    next: Plan,
}

impl Member {
    fn after_three_rounds(period: Duration) -> Self {
        let mut member = Self { play: plain(), next: Plan::round(1) };
        assert!(!member.is_included());
        for _ in 0..3 {
            member.round(period, ALL);
        }
        assert!(member.is_included());
        member
    }

    /// Takes part in a round after this time, and gets its record with these servers' signatures.
    fn round(&mut self, period: Duration, signers: &[usize]) -> Record {
        self.play.wait(period);
        let (live, effects) = join(&mut self.play, &self.next);
        let body = bodies(&effects).remove(0);
        let record = self.play.cast.record(&self.next, &live, &[(0, body)]);
        hear_record(&mut self.play, &record, signers);

        self.next.previous = (self.next.round, record.digest());
        self.next.round += 1;
        record
    }

    fn miss(&mut self) {
        self.next.previous = (self.next.round, Digest::default());
        self.next.round += 1;
    }

    fn is_included(&self) -> bool {
        self.play.machine.is_recently_included(self.play.now)
    }
}
