//! The archive of an aggregator.

use zipnet_link::connection::download::{Chunk, Range};
use zipnet_link::control::Archive as _;

use super::*;

fn open(memory: &Memory) -> NodeArchive {
    let folder = memory.clone();
    let open = move || Ok(Box::new(folder.clone()) as Box<dyn Store>);
    NodeArchive::new(Box::new(memory.clone()), open, (INSTANCE, params()), Retention::default())
}

#[test]
fn the_chunks_of_any_size_add_up_to_the_file_and_no_range_fails() {
    let memory = Memory::from(archive(&pinned(1, 1..=3)));
    let (archive, name) = (open(&memory), layout::file_name(LogId([1; 32]), 0, layout::PARTIAL));
    let read = |offset, len| archive.read(&Range { name: name.clone(), offset, len }).unwrap();
    for len in [0, 1, 7, u32::MAX] {
        let (mut file, mut has_ended) = (Vec::new(), false);
        while let (false, Chunk::Content { bytes, is_last }) = (has_ended, read(file.len() as u64, len)) {
            file.extend(bytes);
            has_ended = is_last;
        }
        assert_eq!(file, memory.files()[&name]);
        assert_eq!(read(u64::MAX, len), Chunk::Content { bytes: Vec::new().into(), is_last: true });
    }
}

#[test]
fn an_archive_is_complete_unless_the_servers_can_add_to_its_recent_records() {
    let log = signed_by_rosters(LogId([1; 32]), (1..=10).map(|round| (round, vec![1, 2, 3])));
    let last_if_complete = |records: &[Delivered]| {
        let archive = open(&Memory::from(archive(records)));
        archive.last_if_complete().unwrap().map(|(_, round)| round)
    };
    assert_eq!(last_if_complete(&log[..2]), Some(Round(2)));
    assert_eq!(last_if_complete(&log), Some(Round(10)));

    // The servers keep the rounds from 3 on.
    for (round, expected) in [(2, Some(Round(10))), (3, None)] {
        let mut with_gap = log.clone();
        with_gap.remove(round - 1);
        assert_eq!(last_if_complete(&with_gap), expected, "without r{round}");

        let mut with_provisional = log.clone();
        with_provisional[round - 1].note.signatures.pop();
        assert_eq!(last_if_complete(&with_provisional), expected, "with a provisional r{round}");
    }
}

#[test]
fn a_replayed_history_does_not_replace_a_longer_one() {
    let (memory, operator) = (Memory::default(), key(100));
    let term = Term { servers: [key(RETIRED).peer()].into(), until: [(LogId([1; 32]), Round(5))].into() };
    let of = |terms| {
        History::sign(INSTANCE.to_owned(), (1..=terms).map(|it| (it, term.clone())).collect(), &operator)
    };
    for (offered, kept) in [(1, 1), (2, 2), (1, 2)] {
        open(&memory).add_history(&of(offered)).unwrap();
        assert_eq!(
            memory.files()[&layout::history_name(operator.peer())],
            history_text(&of(kept)).as_bytes()
        );
    }
}

#[test]
fn the_oldest_files_go_when_the_archive_is_too_large() {
    let memory = Memory::default();
    let mut writer = memory.write(&pinned(1, [1, 2_000, 3_000, 4_000]));
    let sizes = || {
        Vec::from_iter(
            memory.files().iter().filter(|(name, _)| name.contains("/0000")).map(|(_, it)| it.len() as u64),
        )
    };
    let before = sizes();
    writer.shrink_to(before[2..].iter().sum()).unwrap();
    assert_eq!(sizes(), before[2..]);
    writer.shrink_to(0).unwrap();
    assert_eq!(sizes(), before[3..], "the newest file stays");
}
