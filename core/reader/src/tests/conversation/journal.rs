//! When a conversation's file is written, and what damage to it costs.

use super::*;
use crate::conversation::{NewerFormat, VERSION};

#[test]
fn a_newer_file_is_refused() {
    let file = format!("zipnet conversation {}\n", VERSION + 1);
    let result = Journal::restore(at(0), &file, &mut Conversation::new(str::to_owned));

    assert_eq!(result, Err(NewerFormat));
}

#[test]
fn damage_is_marked_and_keeps_the_intact_messages() {
    let file = saved(&mut with_message(at(0)));
    let (without_positions, _) = file.trim_end().rsplit_once('\n').unwrap();

    for (file, is_damaged) in [
        (file.replace('\n', "\n\n"), false),
        (file.replace("zipnet conversation", "garbage"), true),
        (without_positions.to_owned(), true),
    ] {
        let mut conversation = restored(&file);
        conversation.take(at(0), &record(2, true));

        assert_eq!(texts(&conversation, Kind::Message), ["text 1", "text 2"], "{file}");
        assert_eq!(texts(&conversation, Kind::Gap).concat().contains("damaged"), is_damaged, "{file}");
        assert_eq!(texts(&conversation, Kind::Note), ["This list begins with round 1."], "{file}");
    }
}

#[test]
fn a_damaged_line_is_erased_and_stays_damaged() {
    let mut conversation = with_message(at(0));
    let file = saved(&mut conversation) + "{\"text\":\"a secret\n";

    let erased = String::from_utf8(Journal::erase_deleted(file.as_bytes(), &conversation)).unwrap();
    assert!(!erased.contains("a secret"), "{erased}");
    assert!(texts(&restored(&erased), Kind::Gap).concat().contains("damaged"));
}

#[test]
fn a_member_that_has_deleted_its_messages_never_looks_like_a_newcomer() {
    let mut conversation = Conversation::new(str::to_owned);
    let mut journal = Journal::default();
    conversation.delete(at(0));
    assert!(!conversation.start().is_newcomer);
    assert!(journal.next_write(at(0), &mut conversation, true).is_none());

    conversation.take(at(0), &record(9, true));
    assert!(!restored(&saved(&mut conversation)).start().is_newcomer);
}

#[test]
fn a_position_without_messages_is_saved_every_30_seconds() {
    let (mut conversation, mut journal) = just_saved(with_message(at(0)));
    conversation.take(at(1), &record_with(2, true, &[]));

    assert!(journal.next_write(at(29), &mut conversation, false).is_none());
    assert!(matches!(journal.next_write(at(30), &mut conversation, false), Some(Write::Append(_))));
}

#[test]
fn a_failed_write_is_repeated_after_a_pause_or_for_a_deletion() {
    let (mut conversation, mut journal) = just_saved(with_message(at(0)));
    journal.failed();
    assert!(journal.next_write(at(4), &mut conversation, false).is_none());
    assert!(matches!(journal.next_write(at(5), &mut conversation, false), Some(Write::Replace(_))));

    journal.failed();
    conversation.delete(at(6));
    assert!(matches!(journal.next_write(at(6), &mut conversation, false), Some(Write::Replace(_))));
}

#[test]
fn a_file_that_has_grown_by_a_megabyte_is_written_anew() {
    let (mut conversation, mut journal) = just_saved(Conversation::new(|_| "x".repeat(1 << 20)));

    for (round, is_appended) in [(1, true), (2, false)] {
        conversation.take(at(0), &record(round, true));
        let write = journal.next_write(at(0), &mut conversation, false).unwrap();
        assert_eq!(matches!(write, Write::Append(_)), is_appended, "r{round}");
    }
}

#[test]
fn a_message_that_only_the_file_still_has_expires_too() {
    for (arrived, days, is_rewritten) in [(TODAY, 1, false), (TODAY, 8, true), (TODAY + 365 * DAY, 1, true)] {
        let mut conversation = Conversation::new(|_| "x".repeat(3 << 20));
        conversation.take(Moment { date: arrived, elapsed: 0 }, &record(1, true));
        let (mut conversation, mut journal) = just_saved(conversation);

        // The second message displaces the first.
        let now = at(days * DAY);
        conversation.take(now, &record(2, true));
        conversation.sweep(now, WEEK);

        let write = journal.next_write(now, &mut conversation, false).unwrap();
        assert_eq!(
            matches!(write, Write::Replace(_)),
            is_rewritten,
            "arrived at {arrived}, {days} days later"
        );
    }
}

#[test]
fn consecutive_losses_share_an_entry_also_after_a_restart() {
    let garbled = |round| {
        let mut delivered = pinned(1, [round]).remove(0);
        Arc::make_mut(&mut delivered.record).broadcast.fill(1);
        Item::Record(delivered)
    };
    let mut conversation = with_message(at(0));
    let mut journal = Journal::default();

    let mut file = String::new();
    for round in [2, 3] {
        conversation.take(at(0), &garbled(round));
        let (Write::Replace(text) | Write::Append(text)) =
            journal.next_write(at(0), &mut conversation, false).unwrap();
        file += &text;
    }

    let kinds = Vec::from_iter(restored(&file).list().entries().map(|entry| entry.kind));
    assert_eq!(kinds, [Kind::Note, Kind::Message, Kind::Lost { rounds: 2 }]);
}

fn just_saved(mut conversation: Conversation) -> (Conversation, Journal) {
    let mut journal = Journal::default();
    journal.next_write(at(0), &mut conversation, false).unwrap();
    (conversation, journal)
}
