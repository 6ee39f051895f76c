//! Expands a path on the command line into scenario files.

use std::io;
use std::path::{Path, PathBuf};

/// The scenario folders. The last one is included only when it is named explicitly.
pub const FOLDERS: [&str; 5] = ["runbooks", "misuse", "faults", "regressions", CANARIES];

/// The folder of scenarios that run with a defect and must fail.
pub const CANARIES: &str = "canaries";

/// The scenario files that a path stands for, in the order of their names.
///
/// A file is that file, whatever its name and place. A folder stands for the `*.toml` in it; but one that contains scenario
/// folders stands for those, without the canaries, which must be named. A folder without scenarios is an empty list; a path
/// that does not exist is an error.
pub fn list(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.metadata()?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut folders =
        FOLDERS.into_iter().map(|folder| path.join(folder)).filter(|folder| folder.is_dir()).peekable();
    if folders.peek().is_none() {
        return files(path);
    }
    let mut all = Vec::new();
    for folder in folders.filter(|folder| !folder.ends_with(CANARIES)) {
        all.append(&mut files(&folder)?);
    }
    Ok(all)
}

/// The files in and directly below a folder that [`list`] leaves out, apart from the canaries. Not all of them are scenarios.
#[must_use]
pub fn left_out(path: &Path) -> Vec<PathBuf> {
    let is_suite = FOLDERS.iter().any(|folder| path.join(folder).is_dir());
    let entries = path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    let others = entries.filter(|folder| !FOLDERS.iter().any(|known| folder.ends_with(known)));
    let folders = others.chain(is_suite.then(|| path.to_owned()));
    let mut all: Vec<_> = folders.flat_map(|folder| files(&folder).unwrap_or_default()).collect();
    all.sort();
    all
}

fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in folder.read_dir()? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "toml") && path.is_file() {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}
