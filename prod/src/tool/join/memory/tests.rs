use std::fs;

use proptest::prelude::*;
use tempfile::TempDir;
use zipnet::Broadcast;

use super::*;
use crate::tool::join::board::tests::{broadcast, messages};

const WEEK: Duration = Duration::from_hours(7 * 24);
const FIXTURE: &str = include_str!("../../../../tests/fixtures/conversation-1");

fn open(folder: &TempDir, keep: Duration, now: u64) -> Result<(Option<Memory>, Conversation), CliError> {
    Memory::open(StateFolder::open(folder.path()).failed_to()?, keep, now)
}

fn with_file(text: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join(FILE), text).unwrap();
    folder
}

#[test]
fn the_first_version_opens_also_after_an_editor_has_saved_it() {
    for text in [FIXTURE.to_owned(), format!("\u{feff}{}", FIXTURE.trim_end().replace('\n', "\r\n"))] {
        let (_, conversation) = open(&with_file(&text), WEEK, 1_000).unwrap();
        assert_eq!(messages(&conversation), ["Shall we meet?", "Thursday,\nat \"the usual\" ❤"]);
        assert_eq!(conversation.positions().current().unwrap().parts().1.0, 12);
    }
}

#[test]
fn a_damaged_line_costs_no_other_and_an_unknown_file_is_left_alone() {
    let damaged = FIXTURE.replace("\"Shall", "Shall");
    assert_eq!(
        parse(&damaged).map(|(conversation, is_damaged)| (messages(&conversation).len(), is_damaged)),
        Some((1, true))
    );
    let (_, mut conversation) = open(&with_file(&damaged), WEEK, 1_000).unwrap();
    assert!(format!("{:?}", conversation.update(true).entries.last()).contains("was damaged"));

    let newer = FIXTURE.replace("conversation 1", "conversation 2");
    let folder = with_file(&newer);
    assert!(open(&folder, WEEK, 1_000).is_err());
    assert_eq!(fs::read_to_string(folder.path().join(FILE)).unwrap(), newer);
}

#[test]
fn expired_messages_leave_the_disk_and_no_period_deletes_the_file() {
    let folder = with_file(FIXTURE);
    let (Some(mut memory), mut conversation) = open(&folder, WEEK, 1_000).unwrap() else {
        panic!("nothing is kept")
    };
    for (now, is_kept) in [(1_000, true), (WEEK.as_secs() + 150, false)] {
        memory.next_write(now, &mut conversation, false).unwrap().run().unwrap();
        let text = fs::read_to_string(folder.path().join(FILE)).unwrap();
        assert_eq!((text.contains("Shall we meet?"), text.contains("Thursday")), (is_kept, true));
    }
    drop(memory);
    let (memory, conversation) = open(&folder, Duration::ZERO, 1_000).unwrap();
    assert!(memory.is_none() && messages(&conversation).is_empty() && !folder.path().join(FILE).exists());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Each process reads some rounds from its saved position on, and crashes in the middle of a write or between two.
    #[test]
    fn every_message_is_listed_once_after_any_crashes(
        rounds in prop::collection::vec((0..3_usize, any::<bool>()), 1..40),
        processes in prop::collection::vec((0..12_usize, 1..5_u64, 0..400_usize), 0..6),
    ) {
        let texts = |round: u64| Vec::from_iter((0..rounds[round as usize - 1].0).map(|index| format!("{round}.{index}")));
        let record = |round| broadcast(round, &Vec::from_iter(texts(round).iter().map(String::as_bytes)));
        let (folder, mut listed) = (TempDir::new().unwrap(), Vec::new());
        for (count, saved_every, torn_bytes) in processes.into_iter().chain([(usize::MAX, 1, 0)]) {
            let (Some(mut memory), mut conversation) = open(&folder, WEEK, 0).unwrap() else { panic!("nothing is kept") };
            let first = conversation.positions().current().map_or(1, |at| at.parts().1.0 + 1);
            let (mut late, mut appended) = (None, 0);
            for round in (first..=rounds.len() as u64).take(count) {
                // The signatures of some rounds arrive after the next round.
                let is_late = rounds[round as usize - 1].1 && round > 1 && round < rounds.len() as u64;
                conversation.receive(0, &Broadcast { confirmed: !is_late, ..record(round) }, None);
                if let Some(round) = std::mem::replace(&mut late, is_late.then_some(round)) {
                    conversation.receive(0, &record(round), None);
                }
                if round % saved_every == 0 && let Some(write) = memory.next_write(0, &mut conversation, true) {
                    appended = if write.is_whole { 0 } else { write.text.len() };
                    write.run().unwrap();
                }
            }
            if let Ok(file) = OpenOptions::new().write(true).open(folder.path().join(FILE)) {
                file.set_len(file.metadata().unwrap().len() - torn_bytes.min(appended) as u64).unwrap();
            }
            listed = messages(&conversation).into_iter().map(str::to_owned).collect();
        }
        let mut sent = Vec::from_iter((1..=rounds.len() as u64).flat_map(texts));
        sent.sort();
        listed.sort();
        prop_assert_eq!(listed, sent);
    }
}
