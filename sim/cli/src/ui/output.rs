//! Output files and folders. They are checked before the work starts, so that no result is lost to a wrong path.

use core::time::Duration;
use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use zipnet_input::{Replacement, link_target};
use zipnet_reports_format::Exit;

use crate::stopwatch::{self, Stopwatch};
use crate::ui::streams::{fail, shown, to_stderr};
use crate::ui::terminal;

/// How long to wait for a lock. Another sweep holds it for milliseconds, unless that sweep is stopped.
const LOCK_WAIT: Duration = Duration::from_secs(30);

/// Creates the folder of a file and checks that the file can be written, without creating or changing it.
/// Prints the error if there is one.
pub(crate) fn prepare_file(path: &Path) -> Result<(), Exit> {
    create_parent(path).and_then(|()| probe_file(path)).map_err(|reason| refuse(path, &reason))
}

/// Like [`prepare_file`], and refuses to overwrite the file that the command reads.
pub(crate) fn prepare_other_than(input: &Path, path: &Path) -> Result<(), Exit> {
    prepare_file(path).and_then(|()| refuse_overwrite(input, path))
}

/// Fails if the output is the file that the command reads.
pub(crate) fn refuse_overwrite(input: &Path, out: &Path) -> Result<(), Exit> {
    if out.canonicalize().is_ok_and(|out| input.canonicalize().is_ok_and(|input| input == out)) {
        let reason = format!("{} would be overwritten; choose another name with --out", shown(input));
        return Err(fail(Exit::Configuration, reason));
    }
    Ok(())
}

/// Fails if an output is one of the inputs, or the same file as another output. Their folders must exist.
pub(crate) fn refuse_overlap(outputs: &[&PathBuf], inputs: &[&Path]) -> Result<(), Exit> {
    let planned = |path: &Path| {
        let path = link_target(path).ok()?;
        Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
    };
    let mut taken: BTreeSet<_> = inputs.iter().filter_map(|input| input.canonicalize().ok()).collect();
    // A device such as /dev/null can take several outputs.
    for output in outputs.iter().filter(|output| output.is_file() || !output.exists()) {
        if output.canonicalize().ok().or_else(|| planned(output)).is_some_and(|real| !taken.insert(real)) {
            let reason = format!("{} would be overwritten: it is an input or another output", shown(output));
            return Err(fail(Exit::Configuration, reason));
        }
    }
    Ok(())
}

/// Creates a folder and checks that it can be written to. Prints the error if there is one.
pub(crate) fn prepare_folder(path: &Path) -> Result<(), Exit> {
    writable_folder(path).map_err(|reason| refuse(path, &reason))
}

/// Creates a folder and checks that a file can be created in it.
pub(crate) fn writable_folder(path: &Path) -> io::Result<()> {
    create_folder(path)?;
    let probe = path.join(format!(".zipnet-sim-probe-{}", std::process::id()));
    let written = fs::write(&probe, b"probe");
    written.and(fs::remove_file(&probe))
}

/// Creates the folder that a file will be written to.
pub(crate) fn create_parent(file: &Path) -> io::Result<()> {
    file.parent().map_or(Ok(()), create_folder)
}

/// Replaces a file in one step, so that a failed write leaves the old one. A link and the permissions are kept.
pub(crate) fn replace(path: &Path, text: &str) -> io::Result<()> {
    let path = link_target(path)?;
    let old = fs::metadata(&path).ok();
    if old.as_ref().is_some_and(|old| !old.is_file()) {
        return fs::write(&path, text);
    }
    Replacement::of(&path).write_with(|mut file| {
        if let Some(old) = old {
            file.set_permissions(old.permissions())?;
        }
        file.write_all(text.as_bytes())
    })
}

/// Runs `update`, which reads a file and [replaces](replace) it, while no other sweep does the same. The lock is on the
/// folder, because the file itself changes. If there is none to be had, `update` runs after a warning.
pub(crate) fn exclusively<T>(path: &Path, update: impl FnOnce() -> T) -> T {
    let _lock = lock_folder_of(path).inspect_err(|reason| {
        let text = format!("failed to lock the folder of {}: {reason}", shown(path));
        to_stderr(&terminal::wrap(
            "warning: ",
            &format!("{text}; a concurrent sweep may overwrite the file"),
        ));
    });
    update()
}

fn lock_folder_of(path: &Path) -> io::Result<File> {
    let path = link_target(path)?;
    let (folder, watch) = (File::open(path.parent().unwrap_or(&path))?, Stopwatch::start());
    loop {
        match folder.try_lock() {
            Err(TryLockError::WouldBlock) if watch.elapsed() < LOCK_WAIT => {
                stopwatch::sleep(Duration::from_millis(10));
            }
            outcome => return outcome.map(|()| folder).map_err(io::Error::from),
        }
    }
}

/// Prints a write error, and returns the exit code of a path that is wrong.
pub(crate) fn refuse(path: &Path, reason: &io::Error) -> Exit {
    fail(Exit::Configuration, format!("failed to write {}: {reason}", shown(path)))
}

fn create_folder(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path).map_err(|reason| match path.ancestors().find(|above| above.is_file()) {
        Some(file) => io::Error::other(format!("{} is a file, not a folder", shown(file))),
        None => reason,
    })
}

fn probe_file(path: &Path) -> io::Result<()> {
    match OpenOptions::new().write(true).create_new(true).open(path) {
        Ok(_) => fs::remove_file(path),
        Err(reason) if reason.kind() != io::ErrorKind::AlreadyExists => Err(reason),
        Err(_) if path.is_file() || path.is_dir() => OpenOptions::new().append(true).open(path).map(drop),
        // Opening and closing a named pipe would end its reader.
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_below_a_file_can_not_be_written_to() {
        let below_a_file = Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml/out");
        assert!(
            writable_folder(&below_a_file)
                .unwrap_err()
                .to_string()
                .ends_with("Cargo.toml is a file, not a folder")
        );
        assert!(writable_folder(&std::env::temp_dir()).is_ok());
    }

    #[test]
    fn no_concurrent_update_is_lost() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("count");
        let add = || replace(&file, &(fs::read_to_string(&file).unwrap_or_default() + "x")).unwrap();
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| exclusively(&file, add));
            }
        });
        assert_eq!(fs::read_to_string(&file).unwrap().len(), 8);
    }
}
