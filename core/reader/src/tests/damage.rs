//! Damaged files: what the verification reports, and what a restarted writer keeps.

use std::sync::LazyLock;

use super::*;

/// What `zipnet archive --verify` finds, and the records that it reads.
fn inspect(files: &Files, ends: &[&Delivered]) -> io::Result<(Verdict, Vec<String>)> {
    let catalog = Catalog::open(Box::new(Memory::from(files.clone())), INSTANCE, params())?;
    let (mut verification, mut world) = (Verification::new(&catalog)?, World::new([files.clone()]));
    let settings = Settings { archive_wait: Duration::ZERO, ..settings(params(), &[], 1) };
    let feed = Arc::new(Feed::new(&settings));
    feed.statements(&operators(ends), &[]);
    CatchUp::new(&settings, feed, &mut world, Strict).run_offline(None).now_or_never().unwrap();
    world.records.iter().for_each(|record| verification.record(record));
    world.items.into_iter().filter(|item| item.contains("..")).for_each(|gap| verification.doubt(gap));
    let complaints = world.warnings.lines().filter(|line| line.starts_with("archive "));
    complaints.for_each(|line| verification.warning("archive", line.to_owned()));
    let read = world.records.iter().map(|it| format!("{:?}", (&it.record, it.confirmed, &it.note)));
    Ok((verification.conclude(), read.collect()))
}

fn verify(files: &Files) -> Verdict {
    inspect(files, &[]).unwrap().0
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1024, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// The operator has declared the ends of both logs. Without that, a file that is cut between records looks whole.
    #[test]
    fn a_change_to_any_file_is_reported_or_harmless_and_a_restart_loses_no_record(
        file: prop::sample::Index,
        at: prop::sample::Index,
        change in 0..12_u8,
        len in 1..600_usize,
    ) {
        static WHOLE: LazyLock<(Vec<Delivered>, Files, Vec<String>)> = LazyLock::new(|| {
            let first = history(1, [(1, RETIRED), (2, PINNED), (1024, PINNED), (1025, PINNED), (1026, PINNED)]);
            let all = [first, pinned(2, 1..=4)].concat();
            let mut files = archive(&all[..8]);
            add_history(&mut files, &key(100), &[(RETIRED, 1)]);
            let (verdict, read) = inspect(&files, &[&all[4], &all[7]]).unwrap();
            assert_eq!((verdict.failure(), read.len()), (None, 8));
            (all, files, read)
        });
        let ((all, whole, expected), mut files) = (&*WHOLE, WHOLE.1.clone());
        let name = whole.keys().nth(file.index(whole.len())).unwrap();
        let (bytes, at) = (files.get_mut(name).unwrap(), at.index(whole[name].len()));
        match change {
            0..8 => bytes[at] ^= 1 << change,
            8 => bytes.truncate(at),
            9 => _ = bytes.remove(at),
            10 => drop(bytes.drain(at..whole[name].len().min(at + len))),
            _ => drop(files.remove(name)),
        }
        if let Ok((verdict, read)) = inspect(&files, &[&all[4], &all[7]]) {
            let is_reported = verdict.failure().is_some() || verdict.logs.iter().any(|log| log.provisional > 0);
            let mut unindexed = files.clone();
            unindexed.remove(layout::INDEX);
            let keeps_order = || Memory::from(unindexed).write([]).catalog().index().logs[0].0 == all[0].record.log;
            prop_assert!(is_reported || read == *expected && keeps_order(), "{name} at {at}");
        }
        let restarted = Memory::from(files.clone());
        if let Ok(mut writer) = Catalog::open(Box::new(restarted.clone()), INSTANCE, params()).and_then(Writer::new) {
            // It may refuse to go on, which loses nothing either.
            drop(writer.add(Entry::new(&all[8].record, &all[8].note), &params()));
        }
        for entry in all.iter().map(|it| Entry::new(&it.record, &it.note)) {
            let bytes = entry.as_bytes();
            let holds = |files: &Files| files.values().any(|file| file.windows(bytes.len()).any(|it| it == bytes));
            prop_assert!(holds(&restarted.files()) || !holds(&files), "{name} at {at}: {} is lost", entry.round);
        }
    }
}

#[test]
fn no_bit_of_a_length_can_flip_unnoticed_or_cost_a_byte() {
    let log = pinned(1, 1..=4);
    let (whole, id) = (archive(&log[..3]), log[0].record.log);
    let name = layout::file_name(id, 0, layout::PARTIAL);
    assert_eq!(verify(&whole).failure(), None);
    let mut start = HEADER.len();
    for record in &log[..3] {
        let len = Entry::new(&record.record, &record.note).as_bytes().len();
        // The last length makes the record take in all that follows it.
        let flipped = (0..32).map(|bit| (len - 4) ^ (1 << bit));
        for length in flipped.chain(Some(whole[&name].len() - start - 4).filter(|rest| *rest != len - 4)) {
            let mut files = whole.clone();
            let length = u32::try_from(length).unwrap().to_le_bytes();
            files.get_mut(&name).unwrap()[start..start + 4].copy_from_slice(&length);
            assert!(verify(&files).flaws[0].starts_with(&name), "{length:?} at {start}");
            let restarted = Memory::from(files.clone());
            restarted.write(&log);
            assert_eq!(restarted.files()[&layout::damaged_name(id, 0, 0)], files[&name]);
            assert_eq!(verify(&restarted.files()).failure(), None);
        }
        start += len;
    }
}

#[test]
fn a_torn_record_is_only_noted_and_no_copy_replaces_another() {
    let (log, memory) = (pinned(1, 1..=2), Memory::default());
    let (id, mut torn) = (log[0].record.log, Vec::new());
    let name = layout::file_name(id, 0, layout::PARTIAL);
    memory.write(&log);
    let (first, whole) = (archive(&log[..1])[&name].len(), memory.files()[&name].clone());
    for len in [first + 2, first + 4, first + 40, whole.len() - 1] {
        memory.replace(&name, &whole[..len]).unwrap();
        let verdict = verify(&memory.files());
        assert_eq!((verdict.failure(), verdict.notes.len()), (None, 1), "{len}");
        memory.write(&log[1..]);
        torn.push(whole[..len].to_vec());
    }
    assert_eq!(
        Vec::from_iter((0..4).map(|count| memory.files()[&layout::damaged_name(id, 0, count)].clone())),
        torn
    );
}

#[test]
fn files_that_contradict_each_other_fail_the_verification() {
    let log = pinned(1, [1, 2, 1024, 1025]);
    let (whole, id) = (archive(&log), log[0].record.log);
    let [sealed, partial] =
        [(0, layout::SEALED), (1, layout::PARTIAL)].map(|(at, it)| layout::file_name(id, at, it));
    let index = |files| format!("{HEADER}instance {INSTANCE}\n{id} {files}\n").into_bytes();
    let two = archive(&log[..2]).remove(&layout::file_name(id, 0, layout::PARTIAL));
    // A misdirected write covers the length and the beginning of the first record.
    let overwritten = two.clone().map(|mut bytes| {
        bytes[HEADER.len()..][..8].copy_from_slice(&[0, 0, 1, 0, 255, 255, 255, 255]);
        bytes
    });
    let (sealed, partial) = (sealed.as_str(), partial.as_str());
    let cases = [
        (vec![(layout::INDEX, Some(index("0 0")))], "does not match the files"),
        (vec![(layout::INDEX, Some(index("1 1")))], "does not match the files"),
        (vec![(layout::INDEX, Some(index("0 0"))), (partial, None), (sealed, two)], "it is truncated"),
        (vec![(sealed, Some([&whole[sealed][..], &[1]].concat()))], "it is truncated"),
        (vec![(sealed, overwritten)], "it is damaged"),
    ];
    for (changes, expected) in cases {
        let mut files = whole.clone();
        for (name, bytes) in changes {
            files.remove(name);
            files.extend(bytes.map(|bytes| (name.to_owned(), bytes)));
        }
        let verdict = verify(&files);
        assert!(verdict.failure().is_some_and(|it| it.contains(expected)), "{expected}: {verdict:?}");
    }
}

/// The archive without the `lost` records, with the index that a restart writes.
fn without(whole: &Files, lost: &[Delivered]) -> Files {
    let mut files = whole.clone();
    for entry in lost.iter().map(|lost| Entry::new(&lost.record, &lost.note)) {
        let bytes = entry.as_bytes();
        for file in files.values_mut() {
            if let Some(at) = file.windows(bytes.len()).position(|window| window == bytes) {
                file.drain(at..at + bytes.len());
            }
        }
    }
    files.retain(|_, file| file != HEADER.as_bytes());
    let restarted = Memory::from(files);
    restarted.write([]).close().unwrap();
    restarted.files()
}

#[test]
fn no_run_of_records_can_be_cut_unnoticed() {
    let (all, memory) = ([pinned(1, [1, 2, 1026, 2048, 2049]), pinned(2, 1..=2)].concat(), Memory::default());
    memory.write(&all).close().unwrap();
    for start in 0..all.len() {
        for end in start..=all.len() {
            let verdict = verify(&without(&memory.files(), &all[start..end]));
            assert_eq!(
                (verdict.failure().is_some(), verdict.late_start),
                (start < end, None),
                "{start}..{end}"
            );
        }
    }
}

#[test]
fn a_late_start_is_told_from_a_loss() {
    let log = pinned(1, [1, 2, 1026, 2048, 2049, 3073]);
    let start = |files: &Files| {
        let verdict = verify(files);
        assert_eq!(verdict.failure(), None);
        verdict.late_start.map(|(_, round)| round.0)
    };
    assert_eq!(start(&archive(&log[1..])), Some(2));

    let pruned = Memory::default();
    pruned.write(&log).prune(Retention { age: None, rounds: Some(2048) }).unwrap();
    assert_eq!(start(&pruned.files()), Some(1026));
    let extents = format!("zipnet archive 1\n{} 1026 3073\n", log[0].record.log);
    assert_eq!(pruned.files()["extents"], extents.as_bytes());

    let deleted = Memory::from(without(&archive(&log), &log[..2]));
    assert_eq!(deleted.write([]).accept_losses().unwrap(), ["log 0101010101 has lost r1 to r1025"]);
    assert_eq!(start(&deleted.files()), Some(1026));

    // Earlier releases note no extents.
    let mut old = archive(&log);
    old.remove(layout::EXTENTS);
    assert!(verify(&without(&old, &log[..1])).flaws[0].ends_with("its records before r2 are missing"));
    let unclear = verify(&without(&old, &log[..2]));
    assert_eq!((unclear.failure(), unclear.late_start), (None, None));
    assert!(unclear.notes.last().unwrap().ends_with("either abandoned or lost"));
}

#[test]
fn a_cut_sealed_file_fails_without_extents() {
    let all = [1, 2].map(|log| pinned(log, [1, 1024, 1025, 1525, 2050, 2549, 3073])).concat();
    let mut old = archive(&all);
    old.remove(layout::EXTENTS);
    let whole = verify(&old);
    assert!(whole.failure().is_none() && whole.notes[0].contains("`extents` is absent"), "{whole:?}");
    for log in all.chunks(7) {
        for (number, records) in (0..3).zip(log.chunks(2)) {
            let name = layout::file_name(log[0].record.log, number, layout::SEALED);
            for kept in [&records[1..], &[]] {
                let mut files = old.clone();
                files.insert(name.clone(), encode(kept)).unwrap();
                assert!(verify(&files).failure().is_some(), "{name} with {}", kept.len());
            }
        }
    }
}

#[test]
fn swapped_records_are_out_of_order() {
    let mut log = pinned(1, 1..=4);
    let mut files = archive(&log);
    log.swap(1, 2);
    files.insert(layout::file_name(log[0].record.log, 0, layout::PARTIAL), encode(&log));
    let verdict = format!("{:?}", verify(&files));
    assert!(verdict.contains("r2 follows r3") && !verdict.contains("another file"), "{verdict}");
}

fn encode(records: &[Delivered]) -> Vec<u8> {
    let entries = records.iter().flat_map(|kept| Entry::new(&kept.record, &kept.note).as_bytes().to_vec());
    HEADER.bytes().chain(entries).collect()
}

#[test]
fn the_index_must_agree_with_the_order_files() {
    let whole = archive(&[1, 2, 3].map(|log| pinned(log, [1]).remove(0)));
    let cases: [(&[u8], _); 6] = [
        (&[1, 2, 3], true),
        (&[2, 3], true),
        (&[2, 1, 3], false),
        (&[1, 3, 2], false),
        (&[1, 3], false),
        (&[1, 2], false),
    ];
    for (order, holds) in cases {
        let (mut files, logs) =
            (whole.clone(), Vec::from_iter(order.iter().map(|log| LogId([*log; 32]).to_string())));
        files.retain(|name, _| logs.iter().any(|log| name.starts_with(log)));
        let index = format!("{HEADER}instance {INSTANCE}\n{} 0 0\n", logs.join(" 0 0\n"));
        files.insert(layout::INDEX.to_owned(), index.into());
        assert_eq!(verify(&files).failure().is_none(), holds, "{order:?}");
    }
}
