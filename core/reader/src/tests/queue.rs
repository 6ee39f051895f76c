//! The queue of an archive, and whom its catch-up waits for.

use super::*;

fn open(queue: &Memory, archive: &Files) -> Queue {
    Queue::open(Box::new(queue.clone()), Memory::from(archive.clone()).write([]).catalog()).unwrap()
}

fn queue_of<'a>(records: impl IntoIterator<Item = &'a Delivered>) -> Memory {
    let memory = Memory::default();
    let mut queue = open(&memory, &Files::new());
    records.into_iter().for_each(|live| queue.add(live).unwrap());
    memory
}

/// What the web server of an archive with this queue serves.
fn served(mut archive: Files, queue: &Memory) -> Files {
    archive
        .extend(queue.files().into_iter().map(|(name, bytes)| (format!("{}/{name}", layout::QUEUE), bytes)));
    archive
}

/// The stream of an archive, and whether it has used up its waiting time.
fn read(sources: &[Files], queue: &Memory, after: &Delivered, live: &[&Delivered]) -> (String, bool) {
    let mut world = World { is_archive: true, ..World::new([sources, &[queue.files()]].concat()) };
    (world.read(&[after.position()], live, &[]), world.now >= Time::default().after(ARCHIVE_WAIT))
}

#[test]
fn an_archive_waits_only_for_one_that_may_get_the_records() {
    let log = pinned(1, 1..=6);
    let (stored, queue) = (archive(&log[..1]), queue_of(&log[3..]));
    let (own, outdated) = (served(stored.clone(), &queue), served(stored.clone(), &queue_of(&log[3..4])));
    for (other, waits) in [(own.clone(), false), (stored, true), (outdated, true)] {
        let expected = ("r2..r4 r4 r5 r6".to_owned(), waits);
        assert_eq!(read(&[own.clone(), other], &queue, &log[0], &[&log[5]]), expected);
    }
}

#[test]
fn a_new_log_waits_for_a_stopped_archive_only_after_an_absence() {
    let (old, new) = (pinned(1, 1..=2), pinned(2, [1]));
    let (sources, queue) = ([archive(&old[..1])], queue_of(&new));
    assert_eq!(read(&sources, &queue, &old[0], &[&old[1], &new[0]]), ("r2 log2 r1".to_owned(), false));
    assert_eq!(read(&sources, &queue, &old[0], &[&new[0]]), ("r2..r2 log2 r1".to_owned(), true));
}

#[test]
fn a_log_that_only_the_queue_has_is_stored_before_the_live_one() {
    let [old, queued, live] = [1, 2, 3].map(|log| pinned(log, 1..=2));
    let queue = queue_of(queued.iter().chain(&live));
    let own = served(archive(&old), &queue);
    let behind = served(archive([]), &queue_of(pinned(9, [1]).iter().chain(&old).chain(&live)));
    assert_eq!(
        read(&[own, behind], &queue, &old[1], &[&live[1]]),
        ("log2 r1 r2 log3 r1 r2".to_owned(), false)
    );
}

#[test]
fn a_queue_is_deleted_once_it_is_stored_even_if_that_is_interrupted() {
    let log = pinned(1, 1..=3);
    let (memory, stored) = (queue_of(&log[..2]), Memory::default());
    let (mut queue, before) = (open(&memory, &Files::new()), memory.files());
    queue.release(&log[0], &mut stored.write(&log[..1])).unwrap();
    assert_eq!(memory.files(), before);
    queue.release(&log[1], &mut stored.write(&log[..2])).unwrap();
    queue.add(&log[1]).unwrap();
    assert_eq!(memory.files(), Files::new());
    for files in lock(&memory.0).iter() {
        let restarted = Memory::from(files.clone());
        open(&restarted, &archive(&log[..2])).release(&log[2], &mut stored.write(&log)).unwrap();
        assert_eq!(restarted.files(), Files::new());
    }
}

#[test]
fn an_archive_takes_what_another_one_has_queued() {
    let (old, new) = (pinned(1, 1..=5), pinned(2, [1]));
    let other = served(archive(&old[..1]), &queue_of(old[2..].iter().chain(&new)));
    assert_eq!(
        read(&[other], &queue_of(&new), &old[0], &[&new[0]]),
        ("r2..r3 r3 r4 r5 log2 r1".to_owned(), false)
    );
}

#[test]
fn no_queued_byte_is_deleted_that_the_archive_lacks() {
    let log = pinned(1, 1..=6);
    let (id, memory, stored) = (log[0].record.log, queue_of(&log[1..4]), Memory::default());
    let name = layout::file_name(id, 0, layout::PARTIAL);
    memory.append(&name, &[0xff; 9]).unwrap();
    memory.replace(layout::INDEX, b"junk").unwrap();
    let (damaged, mut writer) = (memory.files()[&name].clone(), stored.write([&log[0], &log[4], &log[5]]));
    let mut queue = open(&memory, &stored.files());
    assert_eq!(queue.flaws().unwrap().len(), 1);
    queue.release(&log[5], &mut writer).unwrap();
    assert_eq!(memory.files(), Files::new());
    assert_eq!(stored.files()[&name], archive(&log)[&name]);
    assert_eq!(stored.files()[&layout::damaged_name(id, 0, 0)], damaged);
}

#[test]
fn after_a_restart_the_node_continues_with_the_last_queued_record() {
    let (log, feed) = (pinned(1, 1..=6), Feed::new(&settings(params(), &[], 1)));
    open(&queue_of(&log[3..]), &archive(&log[..1])).resume(&feed).unwrap();
    assert_eq!(feed.take_positions(), [log[4].position().parts()]);
}
