//! Histories on a disk that is almost full, or that has foreign or damaged files.

use super::*;
use crate::layout::{HISTORIES, PARTIAL};

#[test]
fn a_history_without_room_closes_its_holes_but_fetches_nothing_older() {
    let calendar = Calendar::default();
    let [own, peer] = [Node::new(&calendar), Node::new(&calendar)];
    let records = pinned(1, 1..=16);
    peer.add(&records);
    own.add(&records[4..8]);
    own.add(&records[12..]);

    // That is more than the reserve, but less than twice as much.
    own.disk.replace("other", &[0; 100_000]).unwrap();
    own.disk.leave_free(25_000);

    assert_eq!(own.fill_from(&peer), 1);
    assert_eq!((own.ranges(), own.status().holes), (vec![[5, 16]], Vec::new()));
}

#[test]
fn no_record_is_added_while_other_files_use_the_reserve() {
    let node = Node::new(&Calendar::default());
    node.disk.replace("other", &[0; 100_000]).unwrap();
    node.disk.leave_free(5_000);

    let error = node.archive.add(&signed(&pinned(1, [1]))).unwrap_err();
    assert_eq!(error.to_string(), "the disk is almost full");
}

#[test]
fn the_files_of_another_instance_still_expire() {
    let calendar = Calendar::default();
    let mut node = Node::new(&calendar);
    node.add(&pinned(1, 1..=2));
    let index = String::from_utf8(node.disk.read(INDEX).unwrap().unwrap()).unwrap();
    node.disk.replace(INDEX, index.replace(INSTANCE, "acme.other").as_bytes()).unwrap();
    node.restart();

    for (days, is_kept) in [(1, true), (PERIOD_DAYS, false)] {
        calendar.pass(days * DAY);
        node.archive.sweep().unwrap_err();
        assert_eq!(node.disk.read(&file_name(LOG, 0, PARTIAL)).unwrap().is_some(), is_kept);
    }
}

#[test]
fn a_file_that_loses_its_content_while_it_is_open_is_shown_as_damaged() {
    let node = Node::new(&Calendar::default());
    node.add(&pinned(1, 1..=2));
    node.disk.replace(&file_name(LOG, 0, PARTIAL), b"lost").unwrap();

    assert_eq!(node.status().damaged_files.len(), 1);
}

#[test]
fn a_file_that_is_not_public_is_neither_served_nor_listed() {
    let node = Node::new(&Calendar::default());
    let name = format!("{HISTORIES}/notes");
    node.disk.replace(&name, b"a secret").unwrap();

    assert_eq!(node.archive.read(&Range { name, offset: 0, len: 100 }).unwrap(), Chunk::NotFound);
    assert!(!node.listing().contains("a secret"));
}
