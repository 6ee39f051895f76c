//! What the HTML report needs besides the result lines: events for its diagrams, and pages and links for the traces.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use zipnet_reports::cluster::{Alike, Example};
use zipnet_reports::events::Events;
use zipnet_reports::{Report, report};
use zipnet_reports_format::RunResult;
use zipnet_reports_format::trace::Trace;

use crate::sweep::process::{self, Fence, Job};
use crate::sweep::task::Task;
use crate::sweep::{Options, traces};

/// How many clusters get a page for their smallest run. Each takes up to several megabytes.
const VIEWERS_MAX: usize = 20;

fn find<'t>(tasks: &'t [Task], run: &Example) -> Option<(&'t Task, &'t RunResult)> {
    tasks.iter().filter(|task| task.scenario.path == run.scenario).find_map(|task| {
        let result = task.sweep.done.get(&run.seed)?.as_ref().ok()?;
        (result.chain == run.chain).then_some((task, result))
    })
}

/// The events of a run up to its failure. Runs do not keep theirs, so it is made again.
pub(super) fn events(tasks: &[Task], alike: &Alike, run: &Example) -> Result<String, String> {
    let (task, _) = find(tasks, run).ok_or("its scenario is unknown")?;
    if task.mode.live {
        return Err("runs on real processes cannot be repeated".to_owned());
    }
    let text = Arc::clone(&task.scenario.text);
    let alone = Job::alone(PathBuf::from(&run.scenario), text, run.seed, alike.defect.clone());
    let window = 0..run.failure.event.saturating_add(1);
    let again = process::again(&Job { extra: task.extra(), ..alone }, Some(&window), &Fence::default())?;
    if again.chain != run.chain {
        Err("the run diverged when it was repeated".to_owned())
    } else if Alike::of(&again).as_ref() != Some(alike) {
        Err("the failure shows only when two runs are compared".to_owned())
    } else {
        Ok(again.window.join("\n"))
    }
}

/// Exports the trace of each cluster's smallest run as a page beside it, and links it. Returns the outcome of each write.
pub(super) fn write_viewers(
    page: &mut Report,
    tasks: &[Task],
    options: &Options,
) -> Vec<(PathBuf, io::Result<()>)> {
    let clusters = page.unexpected();
    let written = clusters.by_size().into_iter().take(VIEWERS_MAX).filter_map(|(_, cluster)| {
        let run = &cluster.smallest;
        let (task, result) = find(tasks, run)?;
        let path = traces::written(options, task, result)?;
        // The file may be left from another sweep.
        let is_own = |trace: &Trace| trace.result.as_ref().is_some_and(|it| it.chain == run.chain);
        let trace = Trace::read(File::open(&path).ok()?).ok().filter(is_own)?;
        let path = path.with_added_extension("html");
        let written = fs::write(&path, report::of_trace(&trace, &Events::read(&trace.events), None));
        if let Some(link) = link(options, &path) {
            page.add_viewer(&run.scenario, run.seed, &link);
        }
        Some((path, written))
    });
    written.collect()
}

/// The path of a file relative to the folder of the report.
pub(super) fn link(options: &Options, file: &Path) -> Option<String> {
    let file = file.canonicalize().ok()?;
    let folder = std::path::absolute(options.report.as_ref()?).ok()?.parent()?.canonicalize().ok()?;
    let (up, rest) =
        folder.ancestors().enumerate().find_map(|(up, it)| Some((up, file.strip_prefix(it).ok()?)))?;
    Some(format!("{}{}", "../".repeat(up), rest.display()))
}
