//! The dates of messages, through short interruptions and wrong calendars.

use super::*;
use crate::conversation::Arrival;

#[test]
fn a_short_interruption_is_no_absence() {
    let mut conversation = following();
    conversation.tick(at(6), false);
    conversation.take(at(7), &record(3, true));

    assert!(!last_arrival(&conversation).fetched);
}

#[test]
fn a_member_is_not_present_before_a_record_has_arrived() {
    let mut conversation = Conversation::new(str::to_owned);
    (0..5).for_each(|elapsed| conversation.tick(at(elapsed), true));
    conversation.take(at(5), &record(1, true));

    assert!(last_arrival(&conversation).fetched);
}

#[test]
fn a_missed_message_has_no_range_that_ends_before_it_begins() {
    let mut conversation = following();
    conversation.take(Moment { date: 5, elapsed: DAY }, &record(3, true));

    let arrival = last_arrival(&conversation);
    assert_eq!((arrival.fetched, arrival.after), (true, None));
}

#[test]
fn a_recovered_message_is_dated_after_the_last_live_one_before_its_gap() {
    let of_round = |log, round| OpenGap {
        rounds: Gap { log: LogId([log; 32]), from: Round(round), oldest: Round(round + 1) },
        ..gap(0)
    };

    for (date, after) in [(TODAY + DAY, Some(TODAY + 7)), (5, None)] {
        let mut conversation = following();
        for other in [of_round(2, 5), of_round(1, 3)] {
            conversation.take(at(6), &Item::Notice(Notice::GapOpened(other)));
        }
        conversation.take(at(7), &record(4, true));
        conversation.take(at(8), &Item::Notice(Notice::GapOpened(of_round(1, 5))));
        conversation.take(at(9), &record(6, true));

        conversation.take(Moment { date, elapsed: DAY }, &recovered(5, true));
        assert_eq!(last_arrival(&conversation).after, after);
    }
}

#[test]
fn a_jump_ahead_that_deletes_nothing_causes_no_warning() {
    let mut conversation = with_message(at(0));
    conversation.sweep(at(0), WEEK);
    conversation.sweep(Moment { date: TODAY + DAY, elapsed: 10 }, WEEK);

    assert_eq!(conversation.calendar_warning(), None);
}

fn last_arrival(conversation: &Conversation) -> Arrival {
    conversation.list().entries().rfind(|entry| entry.kind == Kind::Message).unwrap().arrival
}
