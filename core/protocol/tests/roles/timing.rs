//! A message's moment: its distribution, and the attacks in which only one suspect's message is to appear.

use std::time::Duration;

use zipnet_core::checks::Strict;
use zipnet_core::client::{Client, Delay, Input, Overdue};
use zipnet_core::machine::{Effect, Report, RequestId};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Message;
use zipnet_core::wire::ticks::Ticks;

use super::cast::{Cast, Plan, Play, aggregator};

const PERIOD_MS: u32 = 7_500;
/// The member has taken part in the ticks up to this one, each in the round of that number.
const START: u64 = 5;

/// What a client does with a header.
#[derive(Debug, PartialEq, Eq)]
enum Answer {
    Cover,
    Writes(u64),
    Declines,
}

use Answer::{Cover, Declines, Writes};

struct Member(Play<Client<Strict>>);

impl Member {
    fn new() -> Self {
        Self::with(0, 1)
    }

    fn with(delay: u32, cadence: u32) -> Self {
        let mut member = Self::fresh(delay, cadence);
        for tick in 1..=START {
            assert_eq!(member.in_time(tick), Cover);
        }
        member
    }

    fn fresh(delay: u32, cadence: u32) -> Self {
        let cast = Cast::new();
        let config = zipnet_core::client::Config { cadence, ..cast.client_config() };
        let mut play = Play::new(cast, Client::new(config, Strict));
        play.feed(play.cast.link("aggregator"));
        play.feed(Input::SendDelay { rounds: delay, seed: [1; 32] });
        Self(play)
    }

    fn send(&mut self, at: f64, request: u64) {
        self.0.now = time(at);
        self.0.feed(Input::Publish { request: RequestId(request), payload: b"an answer".into() });
    }

    /// Shows it a round at the end of the one tick that it covers.
    fn in_time(&mut self, tick: u64) -> Answer {
        self.show(f64::from(u32::try_from(tick).unwrap()), tick, ticks(tick, 1))
    }

    fn show(&mut self, at: f64, round: u64, ticks: Ticks) -> Answer {
        let play = &mut self.0;
        play.now = time(at);
        let plan = Plan { roster: vec![0], ticks: Some(ticks), ..Plan::round(round) };
        let place = play.cast.registry(plan.version, &plan.clients).proof(&play.cast.client(0));
        let shown = Message::LiveFor { live: Box::new(play.cast.live(&plan)), place };

        let answer = play.hear(aggregator(play), &shown).into_iter().find_map(|effect| match effect {
            Effect::Report(Report::Sealed { request, .. }) => Some(request.map_or(Cover, |it| Writes(it.0))),
            _ => None,
        });
        let reason = play.machine.untrusted().map(|untrusted| untrusted.reason);
        assert_eq!(reason, answer.is_none().then_some(Refused::WrongTime));
        answer.unwrap_or(Declines)
    }

    /// Expires the messages that have missed their rounds, as the driver does.
    fn handed_back(&mut self) -> Vec<u64> {
        let next = || {
            let (request, cause) = self.0.machine.overdue(self.0.now)?;
            assert_eq!(cause, Overdue::Missed);
            self.0.feed(Input::Expire { request });
            Some(request.0)
        };
        std::iter::from_fn(next).collect()
    }
}

/// The time after so many ticks.
fn time(ticks: f64) -> Time {
    Time(0).after(Duration::from_millis(PERIOD_MS.into()).mul_f64(ticks))
}

fn ticks(last: u64, count: u16) -> Ticks {
    Ticks { timeline: 1, opened_ms: last * u64::from(PERIOD_MS), period_ms: PERIOD_MS, count }
}

#[test]
fn the_delay_is_geometric() {
    for mean in [1, 3, 10] {
        let mut delay = Delay::new(mean, [2; 32]);
        let draws = Vec::from_iter((0..20_000).map(|_| delay.draw()));
        for wait in 0..5 {
            let waiting = draws.iter().filter(|draw| **draw >= wait);
            let (all, ending) = waiting
                .fold((0.0, 0.0), |(all, ending), draw| (all + 1.0, ending + f64::from(*draw == wait)));
            let expected: f64 = all / f64::from(mean + 1);
            assert!((ending - expected).abs() < 4.0 * expected.sqrt(), "{ending} of {all} end after {wait}");
        }
    }
    assert_eq!(Delay::new(0, [2; 32]).draw(), 0);
}

#[test]
fn a_message_goes_into_the_round_of_the_tick_that_was_drawn() {
    let (mut member, mut draws, mut tick) = (Member::with(3, 1), Delay::new(3, [1; 32]), START);
    for request in 0..8 {
        member.send(f64::from(u32::try_from(tick).unwrap()) + 0.7, request);
        let due = tick + 1 + u64::from(draws.draw());
        for early in tick + 1..due {
            assert_eq!(member.in_time(early), Cover);
        }
        assert_eq!(member.in_time(due), Writes(request));
        tick = due;
    }
}

#[test]
fn further_messages_take_a_tick_each_although_headers_come_unevenly() {
    let mut member = Member::new();
    (1..=3).for_each(|request| member.send(5.01, request));
    for (at, tick, request) in [(6.4, 6, 1), (7.0, 7, 2), (8.9, 8, 3)] {
        assert_eq!(member.show(at, tick, ticks(tick, 1)), Writes(request));
    }
}

#[test]
fn the_cadence_counts_ticks() {
    let mut member = Member::with(0, 4);
    (1..=2).for_each(|request| member.send(5.5, request));
    let written = Vec::from_iter((6..=13).filter(|tick| member.in_time(*tick) != Cover));
    assert_eq!(written, [8, 12]);
}

#[test]
fn messages_from_before_the_first_round_count_from_that_round() {
    let mut member = Member::fresh(0, 1);
    (1..=2).for_each(|request| member.send(0.0, request));
    assert_eq!([member.in_time(9), member.in_time(10), member.in_time(11)], [Writes(1), Cover, Writes(2)]);
}

#[test]
fn a_round_after_a_stall_takes_the_oldest_message_and_the_rest_are_handed_back() {
    let mut member = Member::new();
    (1..=3).for_each(|request| member.send(5.2, request));
    assert_eq!(member.show(20.0, 6, ticks(20, 15)), Writes(1));
    assert_eq!(member.handed_back(), [2, 3]);
}

#[test]
fn a_message_waits_for_five_minutes_while_no_round_opens() {
    let mut member = Member::new();
    member.send(6.0, 1);
    assert_eq!(member.0.machine.next_expiry(), Some(time(46.0)));
    assert_eq!(member.0.machine.overdue(time(45.9)), None);

    // No round reaches back that far, whatever it claims.
    assert_eq!(member.show(43.0, 6, ticks(43, u16::MAX)), Cover);
    assert_eq!(member.handed_back(), [1]);
}

#[test]
fn a_suspect_that_is_shown_no_header_keeps_no_message() {
    let mut suspect = Member::new();
    suspect.send(5.5, 1);
    assert_eq!(suspect.in_time(12), Cover);
    assert_eq!(suspect.handed_back(), [1]);
}

#[test]
fn a_withheld_header_takes_nothing_from_later_rounds() {
    let [mut suspect, mut other] = [Member::new(), Member::new()];
    assert_eq!(suspect.in_time(6), Cover);
    for member in [&mut suspect, &mut other] {
        member.send(6.5, 1);
        assert_eq!(member.in_time(7), Writes(1));
    }
}

#[test]
fn headers_that_only_the_suspect_has_seen_give_it_no_earlier_round() {
    let [mut suspect, mut other] = [Member::new(), Member::new()];
    (6..=12).for_each(|tick| assert_eq!(suspect.in_time(tick), Cover));
    for member in [&mut suspect, &mut other] {
        member.send(15.0, 1);
        assert_eq!(member.show(20.0, 13, ticks(20, 8)), Writes(1));
    }
}

#[test]
fn quick_rounds_and_skipped_numbers_do_not_shorten_the_delay() {
    let mut member = Member::with(0, 4);
    member.send(5.1, 1);
    for round in 1..=10 {
        let answer = member.show(5.2, 100 * round, ticks(START + round, 1));
        assert_eq!(answer, Declines, "the time has not passed");
    }
    assert!(member.handed_back().is_empty());
}

#[test]
fn a_doomed_header_just_before_the_real_one_covers_its_own_tick() {
    let mut other = Member::new();
    other.send(6.5, 1);
    assert_eq!(other.show(6.99, 6, ticks(6, 1)), Cover);
    assert_eq!(other.in_time(7), Writes(1));
}

#[test]
fn a_client_stays_out_of_a_round_whose_time_a_doomed_one_has_used_up() {
    let same_ticks = ticks(6, 1);
    for real in [same_ticks, Ticks { timeline: 2, ..same_ticks }, ticks(7, 1)] {
        let mut other = Member::new();
        other.send(5.5, 1);
        assert_eq!(other.in_time(6), Writes(1));
        assert_eq!(other.show(6.01, 7, real), Declines);
    }
}

#[test]
fn small_overlaps_do_not_add_up() {
    let mut member = Member::new();
    let mut early = |round: u32| {
        let at = 5.0 + 0.9 * f64::from(round);
        member.show(at, START + u64::from(round), Ticks { timeline: 1 + round, ..ticks(9, 1) })
    };
    assert_eq!([early(1), early(2), early(3), early(4)], [Cover, Cover, Cover, Declines]);
}

#[test]
fn a_late_header_stays_declined_and_the_next_one_starts_over() {
    let mut member = Member::new();
    for _ in 0..2 {
        assert_eq!(member.show(9.0, 6, ticks(6, 1)), Declines);
    }
    member.send(9.5, 1);
    assert_eq!(member.show(10.0, 7, ticks(7, 1)), Writes(1));
}

#[test]
fn a_clock_that_is_wrong_by_half_a_percent_loses_no_round_and_no_message() {
    for rate in [0.995, 1.005] {
        let mut member = Member::fresh(0, 1);
        for tick in 1..=60_u32 {
            member.send((f64::from(tick) - 0.3) * rate, tick.into());
            let answer = member.show(f64::from(tick) * rate, tick.into(), ticks(tick.into(), 1));
            assert_eq!(answer, Writes(tick.into()), "at the rate {rate}");
        }
    }
}

#[test]
fn no_ticks_cause_a_panic() {
    let mut member = Member::with(1_000, u32::MAX);
    let mut round = START;
    for opened_ms in [0, u64::MAX] {
        for period_ms in [0, u32::MAX] {
            for count in [0, u16::MAX] {
                round += 1;
                member.show(6.0, round, Ticks { timeline: 1, opened_ms, period_ms, count });
                member.handed_back();
                member.send(6.0, round);
            }
        }
    }
    assert!(member.0.machine.backlog().0 > 0);
}

#[test]
fn a_jump_of_the_calendar_costs_no_round() {
    let mut member = Member::new();
    member.0.feed(Input::UncountedTime(Duration::from_hours(24)));
    member.0.feed(Input::Resumed);

    assert_eq!(member.in_time(START + 1), Cover);
    member.send(6.5, 1);
    assert_eq!(member.in_time(START + 2), Writes(1));
}

#[test]
fn a_leader_cannot_lengthen_the_delay_of_a_described_period() {
    let written_in = |is_deceived: bool| {
        let mut member = Member::with(3, 1);
        member.0.feed(Input::RoundPeriod(Duration::from_millis(PERIOD_MS.into())));
        if is_deceived {
            let long = Ticks { period_ms: 5 * PERIOD_MS, ..ticks(START, 0) };
            assert_eq!(member.show(5.1, START + 1, long), Cover);
            assert_eq!(member.0.machine.other_period(), Some(long.period()));
        }
        for request in 1..=4 {
            member.send(5.5, request);
        }
        Vec::from_iter(
            (6..60_u32).map(|tick| member.show(tick.into(), (tick + 1).into(), ticks(tick.into(), 1))),
        )
    };
    let honest = written_in(false);
    assert_eq!(honest.iter().filter(|answer| matches!(answer, Writes(_))).count(), 4);
    assert_eq!(written_in(true), honest);
}

/// The ticks of a header that covers the last `count` milliseconds before this time.
fn milliseconds(at: f64, count: u16) -> Ticks {
    let opened_ms = time(at).since(Time(0)).as_millis().try_into().unwrap();
    Ticks { timeline: 1, opened_ms, period_ms: 1, count }
}

#[test]
fn a_very_short_round_does_not_take_a_message_from_the_gap_before_it() {
    let mut suspect = Member::new();
    suspect.send(5.1, 1);
    assert_eq!(suspect.show(5.25, START + 2, milliseconds(5.25, 1)), Cover);
    assert_eq!(suspect.handed_back(), [1]);
}

#[test]
fn a_short_round_whose_time_is_used_up_is_declined() {
    let mut other = Member::new();
    assert_eq!(other.show(5.25, START + 1, milliseconds(5.25, 1_875)), Cover);
    assert_eq!(other.show(5.25, START + 2, milliseconds(5.25, 1_875)), Declines);
}
