//! How long an aggregator folds past the deadline of two seconds.

use zipnet_core::types::time::Time;

use super::*;

const CLIENTS: usize = 48;

fn crowded() -> Play<Aggregator<Strict>> {
    let cast = Cast::with_clients(CLIENTS);
    let config = cast.aggregator_config();
    let mut play = Play::new(cast, Aggregator::new(config, Strict));
    (0..3).for_each(|server| _ = link_server(&mut play, server));
    play.hear(play.cast.server(0), &registry(&play.cast, 1, &Vec::from_iter(0..CLIENTS)));
    (0..CLIENTS).for_each(|client| _ = introduce(&mut play, client));
    play
}

fn open(play: &mut Play<Aggregator<Strict>>, round: u64, finalized: u64) -> LiveHeader {
    let (clients, previous) = (Vec::from_iter(0..CLIENTS), (finalized, Digest::default()));
    live(play, &Plan { clients, previous, ..Plan::round(round) })
}

/// Delivers one envelope at each of these milliseconds, with punctual ticks. Returns when the fold ends, and with how
/// many.
fn fold(
    play: &mut Play<Aggregator<Strict>>,
    live: &LiveHeader,
    arrivals: impl IntoIterator<Item = u64>,
) -> (u128, u32) {
    let start = play.now;
    let mut arrivals =
        arrivals.into_iter().map(|ms| start.after(Duration::from_millis(ms))).enumerate().peekable();
    loop {
        let due = play.machine.deadline().at;
        assert!(due < Time::NEVER, "the fold never ends");
        let arrival = arrivals.next_if(|(_, at)| *at < due);
        play.now = arrival.map_or(due, |(_, at)| at);
        let effects = match arrival {
            Some((client, _)) => submit(play, &[client], live),
            None => play.tick(),
        };
        assert!(turnouts(&effects).iter().all(|(_, turnout)| turnout.envelopes < 2), "enough take part");
        if let Some(aggregate) = aggregates(&effects).first() {
            return (play.now.since(start).as_millis(), aggregate.participants.count_ones());
        }
    }
}

fn first_round(arrivals: impl IntoIterator<Item = u64>) -> (u128, u32) {
    let mut play = crowded();
    let live = open(&mut play, 1, 0);
    fold(&mut play, &live, arrivals)
}

fn every(gap: u64) -> impl Iterator<Item = u64> {
    (1..).map(move |count| count * gap).take(CLIENTS)
}

#[test]
fn the_fold_continues_while_envelopes_arrive() {
    assert_eq!(first_round(every(110)), (5_280, 48));
    assert_eq!(first_round(every(110).take(30)), (4_300, 30), "one second after the last batch of four");
    assert_eq!(first_round(every(10).map(|ms| ms + 3_000)), (3_480, 48), "all come after the deadline");
    assert_eq!(first_round(every(210)), (8_000, 38), "four fold deadlines at most");
}

#[test]
fn a_few_slow_clients_delay_a_round_by_half_a_fold_deadline_at_most() {
    let punctual = |count| core::iter::repeat_n(100, count);
    assert_eq!(first_round(punctual(40)), (2_000, 40));
    assert_eq!(first_round(punctual(42).chain([1_999, 2_500])), (2_000, 43));
    assert_eq!(first_round(punctual(41).chain([1_999, 2_500, 2_900, 2_998, 3_100])), (2_999, 45));
}

#[test]
fn the_envelope_that_reaches_the_floor_does_not_end_the_fold() {
    assert_eq!(first_round(every(10).map(|ms| ms + 9_000)), (9_480, 48));
}

#[test]
fn an_aggregator_that_wakes_up_late_reads_its_queues_first() {
    let mut play = crowded();
    let live = open(&mut play, 1, 0);
    submit(&mut play, &[46, 47], &live);
    assert_eq!(aggregates(&play.wait(Duration::from_secs(3))), []);
    assert_eq!(fold(&mut play, &live, [0; 46]), (0, 48));
}

#[test]
fn an_extension_that_costs_a_round_is_halved_and_recovers_slowly() {
    let mut play = crowded();
    for (round, finalized, ends) in [(1, 0, 8_000), (2, 0, 5_000), (3, 0, 3_500), (4, 3, 3_562)] {
        let live = open(&mut play, round, finalized);
        assert_eq!(fold(&mut play, &live, every(210)).0, ends, "round {round}");
    }
}
