//! What a conversation lists between and ahead of its messages.

use super::*;

#[test]
fn every_notice_of_possibly_missing_messages_leaves_a_mark() {
    for (item, words) in [
        (Item::Dropped(3), "faster than they were read"),
        (Item::Notice(Notice::StartUnknown), "the history was unavailable"),
        (Item::Notice(Notice::LogUnread), "A whole log may be missing"),
    ] {
        let mut conversation = with_message(at(0));
        conversation.take(at(0), &item);
        assert!(texts(&conversation, Kind::Gap).concat().contains(words), "{item:?}");
    }
}

#[test]
fn a_deleted_gap_does_not_come_back() {
    let mut conversation = with_gap();
    conversation.delete(at(0));
    conversation.take(at(0), &Item::Notice(Notice::GapTried { gap: gap(5), remaining: vec![gap(3)] }));

    assert_eq!(conversation.start().gaps, []);
}

#[test]
fn a_preview_repeats_no_message() {
    let mut conversation = with_message(at(0));
    conversation.take(at(0), &record(2, false));
    conversation.take(at(0), &record(3, true));

    // It resumes after round 1, but lists round 3 already.
    let mut conversation = restored(&saved(&mut conversation));
    for round in [1, 3, 4, 4] {
        let Item::Record(delivered) = record(round, true) else { unreachable!() };
        conversation.preview(at(0), &delivered);
    }

    assert_eq!(Vec::from_iter(conversation.ahead().entries().map(|entry| &entry.text)), ["text 4"]);
}

#[test]
fn no_round_is_reached_while_a_newer_log_is_only_previewed() {
    let mut conversation = with_message(at(0));
    assert_eq!(conversation.reached(), Some(Round(1)));

    conversation.preview(at(0), &pinned(2, [5])[0]);
    assert_eq!(conversation.reached(), None);
}

#[test]
fn a_list_has_at_most_10_000_entries() {
    let mut conversation = Conversation::new(str::to_owned);
    for oldest in 3..10_005 {
        conversation.take(at(0), &Item::Gap(gap(oldest).rounds));
    }

    assert_eq!((conversation.list().entries().len(), conversation.list().first_id()), (10_000, 2));
}

#[test]
fn a_message_that_exceeds_the_bytes_of_a_list_is_still_listed() {
    let mut conversation = Conversation::new(|_| "x".repeat(5 << 20));
    conversation.take(at(0), &record(1, true));

    assert_eq!(texts(&conversation, Kind::Message).len(), 1);
}
