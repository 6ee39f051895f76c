use tempfile::TempDir;
use zipnet_core::types::id::Digest;

use super::*;
use crate::tool::join::board::tests::{at, board, broadcast, messages};
use crate::tool::join::keep;

const WEEK: Duration = Duration::from_hours(7 * 24);
const FIXTURE: &str = include_str!("../../../../tests/fixtures/conversation-1");
const TEXTS: [&str; 2] = ["Shall we meet?", "Thursday,\nat \"the usual\" ❤"];

#[test]
fn the_first_version_opens_also_after_an_editor_has_saved_it() {
    for text in [FIXTURE.to_owned(), format!("\u{feff}{}", FIXTURE.trim_end().replace('\n', "\r\n"))] {
        let (_, board) = open(&with_file(&text));
        assert_eq!(messages(&board.lock().conversation), TEXTS);
        assert_eq!(board.lock().conversation.positions().current().unwrap().parts().1.0, 12);
    }
}

#[test]
fn the_second_version_keeps_every_field() {
    let text = include_str!("../../../../tests/fixtures/conversation-2");
    let folder = with_file(text);
    let (mut memory, board) = open(&folder);
    memory.maintain(at(1_000), &board, false).unwrap();

    let (entries, state) = text.trim_end().rsplit_once('\n').unwrap();
    let rest = stored(&folder).strip_prefix(entries).unwrap().to_owned();
    assert!(rest.contains("have not all signed round 2"), "{rest}");
    assert!(rest.contains(&state[state.find("\"trusted\"").unwrap()..]), "{rest}");
}

#[test]
fn a_stored_gap_keeps_the_digest_of_its_last_record() {
    let (_, board) = open(&with_file(include_str!("../../../../tests/fixtures/conversation-2-open-gap")));

    let digests = Vec::from_iter(board.lock().conversation.list().entries().map(|entry| entry.last_missing));
    assert_eq!(digests, [Some(Digest([7; 32]))]);
}

#[test]
fn damage_is_marked_and_costs_no_other_line() {
    for (text, count) in
        [(FIXTURE.replace("\"Shall", "Shall"), 1), (FIXTURE.replace("zipnet", "?"), 2), ("\0".repeat(900), 0)]
    {
        let folder = with_file(&text);
        let (mut memory, board) = open(&folder);
        memory.maintain(at(1_000), &board, false).unwrap();
        assert_eq!(messages(&board.lock().conversation).len(), count);
        assert!(stored(&folder).contains("was damaged"));
    }
}

#[test]
fn a_newer_file_is_left_alone_for_its_period() {
    let newer = FIXTURE.replace("conversation 1", "conversation 99");
    let folder = with_file(&newer);
    let (mut memory, board) = open(&folder);
    memory.maintain(at(1_000), &board, false).unwrap_err();
    assert!(board.lock().snapshot(0, 0)["storage"].as_str().unwrap().contains("newer release"));
    assert_eq!(stored(&folder), newer);

    memory.maintain(at(wall_clock() + 2 * WEEK.as_secs()), &board, false).unwrap();
    assert!(!stored(&folder).contains("Thursday"));
}

#[test]
fn moving_an_unreadable_file_away_deletes_no_message() {
    let folder = with_file(&FIXTURE.replace("conversation 1", "conversation 99"));
    let (mut memory, board) = open(&folder);
    Journal::restore(at(1_000), FIXTURE, &mut board.lock().conversation).unwrap();

    fs::remove_file(folder.path().join(FILE)).unwrap();
    memory.maintain(at(1_000), &board, false).unwrap();
    assert!(stored(&folder).contains("Shall we meet?"));
}

#[test]
fn expired_messages_leave_even_a_file_that_cannot_be_replaced() {
    for is_blocked in [false, true] {
        let folder = with_file(FIXTURE);
        if is_blocked {
            fs::create_dir(unfinished(folder.path())).unwrap();
        } else {
            fs::write(unfinished(folder.path()), FIXTURE).unwrap();
        }
        let (mut memory, board) = open(&folder);
        for (now, is_kept) in [(1_000, true), (WEEK.as_secs() + 150, false)] {
            assert_eq!(memory.maintain(at(now), &board, false).is_err(), is_blocked);
            assert_eq!(stored(&folder).contains("Shall we meet?"), is_kept);
        }
        drop(memory);
        assert_eq!(messages(&open(&folder).1.lock().conversation), TEXTS[1..]);
    }
}

#[test]
fn a_deletion_takes_effect_in_a_running_program() {
    let deletions: [fn(&Path) -> io::Result<()>; 3] = [
        |folder| fs::remove_file(folder.join(FILE)),
        |folder| fs::write(folder.join(FILE), ""),
        |folder| Period::chosen(Duration::ZERO).store(folder),
    ];
    for (delete, saves_later) in deletions.into_iter().zip([true, true, false]) {
        let folder = with_file(FIXTURE);
        let (mut memory, board) = open(&folder);
        memory.maintain(at(1_000), &board, false).unwrap();
        delete(folder.path()).unwrap();
        memory.maintain(at(1_001), &board, false).unwrap();
        board.lock().receive(1_002, &broadcast(13, &[b"afterwards"]));
        memory.maintain(at(1_002), &board, false).unwrap();

        assert_eq!(messages(&board.lock().conversation), ["afterwards"]);
        assert!(!stored(&folder).contains("Thursday"));
        assert_eq!(stored(&folder).contains("afterwards"), saves_later);
    }
}

#[test]
fn a_period_stays_until_the_member_names_another() {
    let folder = with_file(FIXTURE);
    fs::write(unfinished(folder.path()), FIXTURE).unwrap();
    for length in [13 * WEEK, Duration::ZERO] {
        keep::at_start(folder.path(), Some(length));
        assert_eq!(keep::at_start(folder.path(), None), Period::chosen(length));
        assert_eq!(stored(&folder).contains("Thursday"), !length.is_zero());
    }
}

#[test]
fn a_running_program_reports_an_unclear_period_and_leaves_its_file_alone() {
    let folder = with_file(FIXTURE);
    let (mut memory, board) = open(&folder);
    fs::write(folder.path().join("keep"), "30M").unwrap();

    memory.maintain(at(1_000), &board, true).unwrap();
    assert_eq!(fs::read_to_string(folder.path().join("keep")).unwrap(), "30M");
    assert!(board.lock().snapshot(1_000, 0)["storage"].as_str().unwrap().contains("no clear duration"));
}

#[test]
fn the_default_deletes_older_messages_only_after_a_notice() {
    let folder = with_file(FIXTURE);
    let upgraded = 5 * WEEK.as_secs();
    Period::assumed(folder.path(), upgraded).store(folder.path()).unwrap();
    for (now, is_kept) in [(upgraded, true), (upgraded + WEEK.as_secs() + 1, false)] {
        let (mut memory, board) = open(&folder);
        memory.maintain(at(now), &board, false).unwrap();
        assert_eq!(stored(&folder).contains("Thursday"), is_kept);
        assert_eq!(board.lock().snapshot(now, 0)["storage"].as_str().unwrap().contains("--keep"), is_kept);
    }
}

#[test]
fn an_older_folder_that_has_kept_nothing_does_not_begin_to() {
    let folder = TempDir::new().unwrap();
    assert_eq!(Period::assumed(folder.path(), 0), Period::chosen(WEEK));
    fs::create_dir(folder.path().join("client")).unwrap();
    assert_eq!(Period::assumed(folder.path(), 0), Period::chosen(Duration::ZERO));
}

fn open(folder: &TempDir) -> (Memory, SharedBoard) {
    let period = Period::stored(folder.path()).unwrap_or(Period::chosen(WEEK));
    let mut memory = Memory::new(StateFolder::open(folder.path()).unwrap(), period);
    let board = SharedBoard::new(board());
    memory.load(at(1_000), &board);
    (memory, board)
}

fn with_file(text: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join(FILE), text).unwrap();
    folder
}

/// The text of all files but that of the period.
fn stored(folder: &TempDir) -> String {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| !path.ends_with("keep")).flat_map(fs::read_to_string).collect()
}
