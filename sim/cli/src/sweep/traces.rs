//! The trace files of a sweep: their names, and which existing file a new trace may replace.
//!
//! A trace is called `NAME-seed-N.trace`. It replaces an earlier trace of the same file with the same flags. If another
//! trace has that name, it becomes `NAME-seed-N-2.trace`, and so on. A trace gets its name in one step once it is
//! complete, so that concurrent sweeps can share a folder.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Once;

use tempfile::TempPath;
use zipnet_reports_format::trace::{FirstLine, Header};
use zipnet_reports_format::{RunResult, Verdict};

use super::process::{self, Fence, Job, Outcome};
use super::selection::Selected;
use super::task::Task;
use super::variant::Variant;
use super::{Options, determinism};
use crate::ui::streams::{shown, to_stderr};
use crate::ui::terminal;
use crate::{about, embedded};

/// The name that a run's trace has unless it is taken.
pub(super) fn usual_path(folder: &Path, scenario: &Selected, seed: u64) -> PathBuf {
    folder.join(format!("{}-seed-{seed}.trace", scenario.trace_stem))
}

/// Identifies a scenario file and its variant, however its path is spelled and whatever its text is.
pub(super) fn source(scenario: &Path) -> String {
    let (variant, file) = Variant::split(scenario);
    let real = file.canonicalize().ok().filter(|_| embedded::scenario_at(file).is_none());
    let path = variant.path(real.as_deref().unwrap_or(file));
    format!("{:.16}", about::digest(path.as_os_str().as_encoded_bytes()))
}

/// Executes a run. Its trace is written into a hidden folder, and then moved to its place.
pub(super) fn run(job: &Job, fence: &Fence) -> Outcome {
    let Some((usual, folder)) = job.trace.as_deref().and_then(|path| Some((path, path.parent()?))) else {
        return process::run(job, fence);
    };
    let scratch = tempfile::Builder::new().prefix(".zipnet-sim-").tempdir_in(folder);
    let draft = scratch.as_ref().ok().map(|scratch| scratch.path().join("draft"));
    let outcome = process::run(&Job { trace: draft.clone(), ..job.clone() }, fence);
    if let Outcome::Finished(result) = &outcome {
        let kept = match (draft, scratch) {
            (Some(draft), Ok(_scratch)) if draft.exists() => keep(&draft, usual),
            (_, Err(reason)) if job.trace_all || result.verdict != Verdict::Held => Err(reason),
            _ => Ok(()),
        };
        if let Err(reason) = kept {
            fence.note_unwritten(format!("error: failed to write {}: {reason}", shown(usual)));
        }
    }
    outcome
}

/// The trace of a run in the sweep's folder, if there is one.
pub(super) fn written(options: &Options, task: &Task, result: &RunResult) -> Option<PathBuf> {
    // A run that fails only in comparison with another one holds by itself.
    let is_compared = result.failure.as_ref().is_some_and(determinism::is_comparison);
    let is_written = options.trace_all || result.verdict != Verdict::Held && !is_compared;
    let usual = usual_path(options.traces.as_ref().filter(|_| is_written)?, &task.scenario, result.seed);
    let is_of_run = |FirstLine { header, .. }: FirstLine| {
        header.scenario == task.scenario.path
            && *header.text == *task.scenario.text
            && header.build.binary.starts_with(&result.build)
            && flags(&header) == (result.seed, result.defect.as_deref(), task.mode.strike, task.mode.swarm)
    };
    names(&usual).take_while(|path| path.exists()).find(|path| first_line(path).is_ok_and(is_of_run))
}

/// Moves a trace to the first name that is free, or that an earlier trace of the same run has.
fn keep(draft: &Path, usual: &Path) -> io::Result<()> {
    let new = first_line(draft)?;
    let mut draft = TempPath::try_from_path(draft)?;
    for path in names(usual) {
        match draft.persist_noclobber(&path) {
            Ok(()) => {}
            Err(refusal) if refusal.error.kind() != io::ErrorKind::AlreadyExists => return Err(refusal.error),
            Err(refusal) if first_line(&path).is_ok_and(|old| replaces(&new, &old)) => {
                fs::rename(&refusal.path, &path)?
            }
            Err(refusal) => {
                draft = refusal.path;
                continue;
            }
        }
        if path != usual {
            note_other_name(usual, &path);
        }
        break;
    }
    Ok(())
}

fn names(usual: &Path) -> impl Iterator<Item = PathBuf> {
    let stem = usual.file_stem().unwrap_or_default().display();
    let others = (2..u32::MAX).map(move |number| usual.with_file_name(format!("{stem}-{number}.trace")));
    [usual.to_owned()].into_iter().chain(others)
}

/// The text and the build may differ, so that a rerun after a change keeps the name of its trace.
fn replaces(new: &FirstLine, old: &FirstLine) -> bool {
    let is_same_file = if old.source.is_some() {
        old.source == new.source
    } else {
        old.header.scenario == new.header.scenario
    };
    is_same_file && flags(&old.header) == flags(&new.header)
}

fn flags(header: &Header) -> (u64, Option<&str>, bool, bool) {
    (header.seed, header.defect.as_deref(), header.strike, header.swarm)
}

fn first_line(path: &Path) -> io::Result<FirstLine> {
    // Opening a named pipe would block.
    if !path.is_file() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    FirstLine::read(File::open(path)?).map_err(io::Error::other)
}

/// Tells the user once, because a script may expect the usual name.
fn note_other_name(usual: &Path, path: &Path) {
    static NOTED: Once = Once::new();
    NOTED.call_once(|| {
        let (usual, path) = (usual.display(), path.display());
        let text =
            format!("{usual} is from another scenario file or other flags, so the new trace is {path}");
        to_stderr(&terminal::wrap("note: ", &text));
    });
}
