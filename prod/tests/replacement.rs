//! The atomic replacement of files, and what it leaves behind.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::io::{ErrorKind, Write as _};
use std::path::Path;

use zipnet_input::Replacement;
use zipnet_reader::Store as _;
use zipnet_transport::archive;
use zipnet_transport::folder::StateFolder;

#[test]
fn a_failed_write_leaves_only_the_old_file() {
    let scratch = tempfile::tempdir().unwrap();
    let folder = StateFolder::open(scratch.path()).unwrap();
    folder.write("notes", "old").unwrap();

    let written = folder.replace("notes", |mut file| {
        file.write_all(b"half")?;
        Err(ErrorKind::StorageFull.into())
    });

    assert_eq!(written.unwrap_err().kind(), ErrorKind::StorageFull);
    assert_eq!(folder.read("notes").unwrap().unwrap(), "old");
    assert_eq!(names(scratch.path()), ["lock", "notes"]);
}

#[test]
fn a_failed_rename_leaves_no_temporary_file() {
    let scratch = tempfile::tempdir().unwrap();
    fs::create_dir(scratch.path().join("index")).unwrap();
    archive::Folder::unlocked(scratch.path()).replace("index", b"new").unwrap_err();
    assert_eq!(names(scratch.path()), ["index"]);
}

#[test]
fn two_writers_do_not_share_a_temporary_file() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("file");
    let written = Replacement::of(&path).write_with(|mut file| {
        file.write_all(b"slow")?;
        Replacement::of(&path).write(b"faster")
    });

    written.unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"slow");
    assert_eq!(names(scratch.path()), ["file"]);
}

#[test]
fn leftovers_are_deleted_once_the_lock_is_held() {
    let scratch = tempfile::tempdir().unwrap();
    let holder = StateFolder::open(scratch.path()).unwrap();
    holder.write("notes", "old").unwrap();
    fs::write(scratch.path().join("notes.unfinished"), "half").unwrap();

    StateFolder::open(scratch.path()).unwrap_err();
    assert_eq!(names(scratch.path()), ["lock", "notes", "notes.unfinished"]);

    drop(holder);
    StateFolder::open(scratch.path()).unwrap();
    assert_eq!(names(scratch.path()), ["lock", "notes"]);
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    let mut names = Vec::from_iter(entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()));
    names.sort();
    names
}
