use zipnet_core::layout::slot::{pad_payload, write_slot};

use super::*;
use crate::conversation::{Conversation, Journal, Kind, Moment, Write};

mod dates;
mod journal;
mod marks;

const DAY: u64 = 86_400;
const WEEK: Duration = Duration::from_secs(7 * DAY);
const TODAY: u64 = 20_000 * DAY;

#[test]
fn a_missed_message_has_a_range_and_the_first_one_a_mark() {
    for restarts in [false, true] {
        let mut conversation = following();
        if restarts {
            conversation = restored(&saved(&mut conversation));
        }
        (3..5).for_each(|round| conversation.take(at(DAY), &record(round, true)));

        let messages = conversation.list().entries().filter(|it| it.kind == Kind::Message);
        let dates =
            Vec::from_iter(messages.map(|it| (it.arrival.fetched, it.arrival.after, it.follows_absence)));
        let left = Some(TODAY + 5);
        assert_eq!(
            dates,
            [(true, None, false), (false, None, false), (true, left, true), (true, left, false)]
        );
    }
}

#[test]
fn a_date_in_the_future_expires_a_period_after_it_is_noticed() {
    let mut conversation = with_message(Moment { date: TODAY + 365 * DAY, elapsed: 0 });
    for (days, count) in [(0, 1), (6, 1), (8, 0)] {
        conversation = restored(&saved(&mut conversation));
        conversation.sweep(at(days * DAY), WEEK);
        assert_eq!(texts(&conversation, Kind::Message).len(), count, "after {days} days");
    }
}

#[test]
fn an_expired_message_does_not_return_while_an_earlier_round_is_unconfirmed() {
    let mut conversation = with_message(at(0));
    conversation.take(at(1), &record(2, false));
    conversation.take(at(2), &record(3, true));
    conversation = restored(&saved(&mut conversation));
    conversation.sweep(at(8 * DAY), WEEK);

    conversation = restored(&saved(&mut conversation));
    (2..5).for_each(|round| conversation.take(at(8 * DAY), &record(round, true)));
    assert_eq!(texts(&conversation, Kind::Message), ["text 2", "text 4"]);
}

#[test]
fn a_calendar_that_was_behind_deletes_nothing() {
    let mut conversation = with_message(at(0));
    let reset = Moment { date: 5, elapsed: 1 };
    conversation.sweep(reset, WEEK);
    conversation.take(reset, &record(2, true));
    conversation = restored(&saved(&mut conversation));
    conversation.sweep(at(DAY), WEEK);
    assert_eq!(texts(&conversation, Kind::Message), ["text 1", "text 2"]);
}

#[test]
fn a_jump_ahead_deletes_only_after_a_warning() {
    for is_corrected in [false, true] {
        let ahead = |elapsed| Moment { date: TODAY + 365 * DAY + elapsed, elapsed };
        let mut conversation = with_message(at(0));
        conversation.sweep(at(0), WEEK);
        conversation.sweep(ahead(10), WEEK);
        assert!(conversation.calendar_warning().is_some());

        conversation.sweep(if is_corrected { at(4_000) } else { ahead(4_000) }, WEEK);
        assert_eq!(texts(&conversation, Kind::Message).len(), usize::from(is_corrected));
        assert_eq!(
            texts(&conversation, Kind::Note).concat().contains("1 message was deleted"),
            !is_corrected
        );
        assert_eq!(conversation.calendar_warning(), None);
    }
}

#[test]
fn an_unconfirmed_round_that_a_restart_passes_is_marked() {
    let mut conversation = Conversation::new(str::to_owned);
    let Item::Record(mut first) = record(1, false) else { panic!("it is a record") };
    // No position precedes a newcomer's first record, unless that begins its log.
    Arc::make_mut(&mut first.record).previous = Digest([7; 32]);
    for item in [Item::Record(first), record(2, true), record(3, false), record(4, true)] {
        conversation.take(at(0), &item);
    }
    let conversation = restored(&saved(&mut conversation));
    let marked = conversation.list().entries().filter_map(|it| it.missing);
    assert!(marked.map(|gap| (gap.from.0, gap.oldest.0)).eq([(1, 2)]));
}

#[test]
fn an_undeclared_end_and_the_trusted_operators_survive_a_restart() {
    let mut conversation = with_message(at(0));
    let pins = OperatorPins::from([(key(100).peer(), [key(PINNED).peer()].into())]);
    conversation.take(at(0), &Item::Notice(Notice::Trusts(pins.clone())));
    conversation.take(at(0), &Item::Notice(Notice::EndUndeclared { log: LogId([1; 32]), from: Round(2) }));
    let conversation = restored(&saved(&mut conversation));
    assert_eq!(conversation.start().trusted, pins);
    assert!(texts(&conversation, Kind::Gap)[0].starts_with("Rounds from 2 on may be missing"));
}

#[test]
fn a_gap_shrinks_as_its_messages_arrive_once() {
    let mut conversation = with_gap();

    // A crash interrupts the first attempt.
    conversation.take(at(0), &recovered(3, true));
    conversation = restored(&saved(&mut conversation));
    assert_eq!(conversation.start().gaps, [gap(5)]);

    let shrunk = Notice::GapTried { gap: gap(5), remaining: vec![gap(3)] };
    for item in [recovered(3, true), recovered(4, false), Item::Notice(shrunk)] {
        conversation.take(at(0), &item);
    }
    assert_eq!(texts(&conversation, Kind::Message), ["text 1", "text 5", "text 3"]);
    assert_eq!(conversation.start().gaps, [gap(3)]);
    let marked = conversation.list().entries().filter_map(|entry| entry.missing);
    assert!(marked.map(|gap| (gap.from.0, gap.oldest.0)).eq([(4, 5), (2, 3)]));

    conversation.delete(at(0));
    conversation.take(at(0), &recovered(2, true));
    assert!(texts(&conversation, Kind::Message).is_empty());
}

#[test]
fn a_closed_gap_stays_open_in_a_file_that_cannot_take_its_messages() {
    let mut conversation = with_gap();
    let file = saved(&mut conversation);
    conversation.take(at(0), &recovered(3, true));
    conversation.take(at(0), &Item::Notice(Notice::GapTried { gap: gap(5), remaining: Vec::new() }));

    let erased = Journal::erase_deleted(file.as_bytes(), &conversation);
    assert_eq!(restored(str::from_utf8(&erased).unwrap()).start().gaps, [gap(5)]);

    conversation.delete(at(0));
    let erased = Journal::erase_deleted(file.as_bytes(), &conversation);
    assert_eq!(restored(str::from_utf8(&erased).unwrap()).start().gaps, []);
}

#[test]
fn a_gap_is_listed_to_its_end_although_its_messages_displace_its_mark() {
    let mut conversation = Conversation::new(|_| "x".repeat(3 << 20));
    conversation.take(at(0), &Item::Notice(Notice::GapOpened(gap(6))));
    for round in 3..6 {
        conversation.take(at(0), &recovered(round, true));
    }
    conversation.take(at(0), &Item::Notice(Notice::GapTried { gap: gap(6), remaining: vec![gap(3)] }));

    let rounds = conversation.list().entries().filter_map(|entry| entry.place).map(|place| place.round);
    assert_eq!(Vec::from_iter(rounds), [5]);
    assert_eq!(conversation.start().gaps, [gap(3)]);
}

#[test]
fn long_messages_are_bounded_by_their_bytes() {
    let mut conversation = Conversation::new(|_| "x".repeat(1 << 20));
    (1..7).for_each(|round| conversation.take(at(0), &record(round, true)));
    assert_eq!(conversation.list().entries().map(|entry| entry.text.len()).sum::<usize>(), 4 << 20);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Each process reads some rounds from its saved position on, and crashes in the middle of a write or between two.
    #[test]
    fn every_message_is_listed_once_after_any_crashes(
        rounds in prop::collection::vec((0..3_usize, any::<bool>()), 1..40),
        processes in prop::collection::vec((0..12_usize, 1..5_u64, 0..400_usize), 0..6),
    ) {
        let last = rounds.len() as u64;
        let sent = |round: u64| Vec::from_iter((0..rounds[round as usize - 1].0).map(|index| format!("{round}.{index}")));
        let mut file = String::new();
        let mut listed = Vec::new();
        for (count, saved_every, torn_bytes) in processes.into_iter().chain([(usize::MAX, 1, 0)]) {
            let (mut conversation, mut journal) = (restored(&file), Journal::default());
            let first = conversation.positions().current().map_or(1, |at| at.round.0 + 1);
            let (mut late, mut appended) = (None, 0);
            for round in (first..=last).take(count) {
                // The signatures of some rounds arrive after the next round.
                let is_late = rounds[round as usize - 1].1 && round > 1 && round < last;
                conversation.take(at(0), &record_with(round, !is_late, &sent(round)));
                if let Some(round) = core::mem::replace(&mut late, is_late.then_some(round)) {
                    conversation.take(at(0), &record_with(round, true, &sent(round)));
                }
                if round % saved_every == 0 && let Some(write) = journal.next_write(at(0), &mut conversation, true) {
                    (file, appended) = match write {
                        Write::Replace(text) => (text, 0),
                        Write::Append(text) => (file + &text, text.len()),
                    };
                }
            }
            file.truncate(file.len() - torn_bytes.min(appended));
            listed = texts(&conversation, Kind::Message);
        }
        let mut sent = Vec::from_iter((1..=last).flat_map(sent));
        sent.sort();
        listed.sort();
        prop_assert_eq!(listed, sent);
    }
}

const fn at(elapsed: u64) -> Moment {
    Moment { date: TODAY + elapsed, elapsed }
}

fn with_message(now: Moment) -> Conversation {
    let mut conversation = Conversation::new(str::to_owned);
    conversation.take(now, &record(1, true));
    conversation
}

/// A member that has got round 2 live, at the elapsed time 5.
fn following() -> Conversation {
    let mut conversation = with_message(at(0));
    (1..5).for_each(|elapsed| conversation.tick(at(elapsed), true));
    conversation.take(at(5), &record(2, true));
    conversation
}

fn record(round: u64, confirmed: bool) -> Item {
    record_with(round, confirmed, &[format!("text {round}")])
}

/// The rounds from 2 on.
fn gap(oldest: u64) -> OpenGap {
    OpenGap {
        rounds: Gap { log: LogId([1; 32]), from: Round(2), oldest: Round(oldest) },
        last: Digest([7; 32]),
    }
}

/// It has the messages of rounds 1 and 5.
fn with_gap() -> Conversation {
    let mut conversation = with_message(at(0));
    for item in [Item::Notice(Notice::GapOpened(gap(5))), Item::Gap(gap(5).rounds), record(5, true)] {
        conversation.take(at(0), &item);
    }
    conversation
}

fn recovered(round: u64, confirmed: bool) -> Item {
    let Item::Record(delivered) = record(round, confirmed) else { unreachable!() };
    Item::Notice(Notice::Recovered(Box::new(delivered)))
}

fn record_with(round: u64, confirmed: bool, texts: &[String]) -> Item {
    let mut delivered = Delivered { confirmed, ..pinned(1, [round]).remove(0) };
    let record = Arc::make_mut(&mut delivered.record);
    for (slot, text) in (0..).zip(texts) {
        let payload = pad_payload(text.as_bytes(), &params()).unwrap();
        write_slot(&params(), &record.header, slot, &payload, 0xff, &mut record.broadcast);
    }
    Item::Record(delivered)
}

fn saved(conversation: &mut Conversation) -> String {
    let Some(Write::Replace(text)) = Journal::default().next_write(at(0), conversation, true) else {
        panic!("the first write replaces the file")
    };
    text
}

fn restored(file: &str) -> Conversation {
    let mut conversation = Conversation::new(str::to_owned);
    Journal::restore(at(0), file, &mut conversation).unwrap();
    conversation
}

fn texts(conversation: &Conversation, kind: Kind) -> Vec<String> {
    conversation.list().entries().filter(|it| it.kind == kind).map(|it| it.text.clone()).collect()
}
