//! The files of `--baseline` and `--save-baseline`.

use std::path::Path;

use zipnet_reports_format::baseline::{Baseline, Baselines, RUNS_MIN, timed};
use zipnet_reports_format::words::counted_len;
use zipnet_reports_format::{Finding, input};

use super::selection::Selected;
use super::task::{Before, Task};
use crate::ui::streams::{shown, to_stderr};
use crate::ui::{output, terminal};

/// Stands between the changes in the detail of a finding.
pub(super) const CHANGE_SEPARATOR: &str = "; ";
const CHANGES_SHOWN: usize = 10;

/// Reads a file of baselines.
pub(crate) fn read(path: &Path) -> Result<Baselines, String> {
    let text = input::text(path, 64 * input::MIB).map_err(|reason| reason.to_string());
    text.and_then(|text| Baselines::read(&text))
        .map_err(|reason| format!("failed to read {}: {reason}", shown(path)))
}

/// Whether this is a file with baselines.
pub(super) fn are_in(path: &Path) -> bool {
    path.is_file() && read(path).is_ok_and(|found| found != Baselines::default())
}

/// The baselines that are kept when a file is saved again; none if it does not exist yet.
pub(super) fn saved(path: &Path) -> Result<Baselines, String> {
    if path.exists() { read(path) } else { Ok(Baselines::default()) }
}

/// Fails if two of these scenarios would share an entry.
pub(super) fn refuse_ambiguous(scenarios: &[Selected]) -> Result<(), String> {
    for one in scenarios {
        let is_rival = |other: &&Selected| {
            other.path != one.path
                && other.title == one.title
                && other.stored_names.contains(&one.stored_names[0])
        };
        if let Some(other) = scenarios.iter().find(is_rival) {
            return Err(format!(
                "a baseline cannot tell {} from {}: they have the same name and title; change one of the titles",
                one.path, other.path
            ));
        }
    }
    Ok(())
}

/// Warns if entries of an earlier release leave part of the comparison out.
pub(super) fn warn_of_old_entries(tasks: &[Task]) {
    let is_old = |task: &&Task| matches!(&task.before, Before::Known(entry) if !entry.has_activity());
    let old = tasks.iter().filter(is_old).count();
    if old > 0 {
        let text = format!(
            "only rates are compared for {}, because an earlier release saved the baseline; save it again to compare the \
             activity of nodes too",
            counted_len(old, "scenario")
        );
        to_stderr(&terminal::wrap("warning: ", &text));
    }
}

/// The lines of text for a finding about a baseline. One cause often changes dozens of values.
pub(super) fn describe(finding: &Finding, is_verbose: bool) -> Vec<String> {
    let mut changes = finding.detail.split(CHANGE_SEPARATOR).map(|change| format!("  {change}"));
    let mut lines =
        vec![format!("{}: {}: these values differ from the baseline:", finding.verdict, finding.property)];
    lines.extend(changes.by_ref().take(if is_verbose { usize::MAX } else { CHANGES_SHOWN }));
    let others = changes.count();
    lines.extend((others > 0).then(|| format!("  and {others} more, which --verbose shows")));
    lines.push("note: if this is intended, save the baseline again with --save-baseline".to_owned());
    lines
}

/// Saves the rates of these scenarios, and prints those that differ from their old entries. Other entries of the file are kept.
pub(super) fn save(path: &Path, tasks: &[Task]) -> Result<(), String> {
    // Another sweep may have saved other scenarios meanwhile.
    let mut all = saved(path)?;
    for task in tasks {
        let Selected { name, stored_names, title, .. } = &task.scenario;
        let results = timed(&Vec::from_iter(task.sweep.results()));
        match Baseline::of(&stored_names[0], &results).filter(|_| results.len() >= RUNS_MIN) {
            Some(entry) => {
                for change in all.find(stored_names, title).iter().flat_map(|old| old.compare(&results)) {
                    to_stderr(&terminal::wrap("changed: ", &format!("{name}: {change}")));
                }
                all.put(stored_names, entry);
            }
            None => {
                let runs = results.len();
                let text =
                    format!("no baseline is saved for {name}: that needs {RUNS_MIN} seeds, not {runs}");
                to_stderr(&terminal::wrap("warning: ", &text));
            }
        }
    }
    if all == Baselines::default() {
        return Ok(());
    }
    output::replace(path, &all.to_text())
        .map_err(|reason| format!("failed to write {}: {reason}", shown(path)))
}
