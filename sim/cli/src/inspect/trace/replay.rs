//! `zipnet-sim replay`: repeats the run of a trace, and compares the two.

use std::fs::File;
use std::path::{Path, PathBuf};

use clap::Args;
use zipnet_reports::events::Events;
use zipnet_reports_format::trace::{Header, Trace, TraceError};
use zipnet_reports_format::{Exit, RunResult, Seconds};
use zipnet_sim_node::defect::Defect;

use super::{compare, conclude, introduce, lines, other_build, read, somewhere, warn_of_damage};
use crate::sweep::determinism::{self, Parting};
use crate::sweep::process::{self, Fence, Job};
use crate::ui::streams::{fail, to_stderr, to_stdout};
use crate::ui::values::{self, Moment};
use crate::ui::{output, terminal};
use crate::{about, releases};

/// A trace whose run is to be made again.
#[derive(Debug, Args)]
pub(crate) struct ReplayFlags {
    /// The trace.
    #[arg(value_name = "FILE")]
    pub(super) file: PathBuf,
    /// Stop after an event or at a time such as 12.5s, and print the status of each node, as `zipnet status` does,
    /// instead of the result.
    #[arg(long, value_name = "EVENT|TIME", value_parser = values::moment)]
    until: Option<Moment>,
    /// Print the status of this node only. Without --until, at the point of failure.
    #[arg(long, value_name = "NODE")]
    inspect: Option<String>,
    /// Save the new run as a trace with every event.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["until", "inspect"])]
    pub(super) out: Option<PathBuf>,
}

/// Replays a trace and reports whether the new run matches it. Only the result of the new run is printed.
pub(crate) fn replay(flags: &ReplayFlags) -> Result<Exit, Exit> {
    let trace = read(&flags.file)?;
    introduce(&trace);
    releases::of(Path::new(&trace.header.scenario)).map_err(|reason| fail(Exit::Configuration, reason))?;
    let is_other_build = trace.header.build.binary != about::build().binary;
    if is_other_build {
        other_build::introduce(&trace.header.build);
    }
    warn_of_damage(&trace);
    let Header { scenario, text, defect, .. } = &trace.header;
    let is_known = defect.as_deref().is_none_or(|name| Defect::named(name).is_some());
    if !is_known || zipnet_scenarios_format::read_recorded(scenario, text).is_err() {
        let reason = "this build cannot read the scenario or the defect of the trace";
        return Err(fail(Exit::Configuration, reason));
    }
    let job = Job::of_trace(&trace.header);
    if flags.until.is_some() || flags.inspect.is_some() {
        let event = event_at(flags.until, &trace).map_err(|reason| fail(Exit::NothingSelected, reason))?;
        verify_until(&trace, &job, event)?;
        return at_event(&job, event, flags.inspect.as_ref());
    }
    flags.out.as_deref().map(|out| output::prepare_other_than(&flags.file, out)).transpose()?;
    let (now, result) = again(&job, flags.out.as_deref(), trace.header.whole_from == 0)?;
    if let Some(before) =
        trace.result.as_ref().filter(|it| is_other_build && !determinism::agree(it, &result))
    {
        parted(&trace, before, &result, &job);
        other_build::replay(flags, before, &job, result)?;
        return Ok(Exit::Diverged);
    }
    conclude(&result);
    let differences = compare::differences(&trace, &now);
    let covered = compare::covered(&trace, trace.header.whole_from);
    let (exit, last) = match &trace.result {
        Some(before) if !determinism::agree(before, &result) => {
            other_build::say_applied(before, &result);
            parted(&trace, before, &result, &job);
            (
                Exit::Diverged,
                format!(
                    "a different run, now {}, although the build is the same:\nthe trace may have been edited",
                    result.verdict
                ),
            )
        }
        _ if !differences.is_empty() => {
            (Exit::Diverged, format!("the trace differs from this run in: {}", differences.join(", ")))
        }
        None => (Exit::Inconclusive, format!("not verified: the trace is incomplete; compared {covered}")),
        Some(_) => (
            Exit::Held,
            format!("the same run: {} events\nchain {}\ncompared {covered}", result.events, result.chain),
        ),
    };
    to_stdout(&format!("\n{last}"));
    Ok(exit)
}

/// Re-executes a run and returns its trace. Prints any error.
pub(super) fn again(job: &Job, out: Option<&Path>, whole: bool) -> Result<(Trace, RunResult), Exit> {
    let scratch = tempfile::tempdir().map_err(|reason| fail(Exit::Configuration, reason))?;
    let path = out.map_or_else(|| scratch.path().join("again.trace"), Path::to_owned);
    let (job, fence) = (Job { trace_all: whole || out.is_some(), ..job.clone() }, Fence::default());
    let result = process::again_into(&job, &path, &fence).map_err(|reason| fail(Exit::Internal, reason))?;
    if let Some(said) = fence.unwritten() {
        to_stderr(said.trim_end());
        return Err(Exit::Configuration);
    }
    let trace = File::open(&path).map_err(TraceError::Io).and_then(Trace::read);
    let trace = trace.map_err(|reason| fail(Exit::Internal, reason))?;
    // Its result would be missing from the comparison.
    trace.damage.as_ref().map_or(Ok(()), |damage| Err(fail(Exit::Inconclusive, damage)))?;
    Ok((trace, result))
}

/// The last event by a moment; without one, the event at which the run failed.
fn event_at(moment: Option<Moment>, trace: &Trace) -> Result<u64, String> {
    let events = Events::read(&trace.events);
    let end = trace.result.as_ref().map(|result| result.simulated_s);
    let end = end.unwrap_or_else(|| Seconds::from_nanos(events.all().last().map_or(0, |last| last.nanos)));
    match moment {
        Some(Moment::Event(event)) => Ok(event),
        Some(Moment::Time(time)) if time > end => Err(format!("the run ends after {end} s, before {time} s")),
        Some(Moment::Time(time)) => {
            let mut all = events.all().iter();
            let event =
                all.rfind(|event| Seconds::from_nanos(event.nanos) <= time).map_or(0, |event| event.number);
            if event < trace.header.whole_from {
                return Err(format!("the trace lacks the events around {time} s"));
            }
            Ok(event)
        }
        None => {
            let failure = trace
                .result
                .as_ref()
                .and_then(|result| result.failure.as_ref())
                .ok_or("the trace has no failure; choose a point with --until")?;
            Ok(failure.event)
        }
    }
}

/// Fails unless this build repeats the trace up to an event. Otherwise the status would be that of another run.
fn verify_until(trace: &Trace, job: &Job, event: u64) -> Result<(), Exit> {
    let window = 0..event.saturating_add(1);
    let now = process::again(job, Some(&window), &Fence::default()).map_err(|it| fail(Exit::Internal, it))?;
    let (exit, reason) = match compare::agree_until(trace, &now, event) {
        Some(true) => return Ok(()),
        Some(false) => {
            let hint = "inspect it with the build that wrote it, or inspect the trace that `replay --out FILE` writes";
            (Exit::Diverged, format!("this build does not repeat the trace up to event {event}; {hint}"))
        }
        None => (Exit::Inconclusive, format!("not verified: the trace lacks event {event}")),
    };
    to_stderr(&terminal::wrap("error: ", &reason));
    Err(exit)
}

/// Prints the status of the nodes after an event.
fn at_event(job: &Job, event: u64, only: Option<&String>) -> Result<Exit, Exit> {
    let result = process::again(&Job { until: Some(event), ..job.clone() }, None, &Fence::default());
    let RunResult { statuses, events, .. } = result.map_err(|reason| fail(Exit::Internal, reason))?;
    if statuses.is_empty() {
        let reason = format!("the run ends after {events} events, before event {event}");
        return Err(fail(Exit::NothingSelected, reason));
    }
    if let Some(node) = only.filter(|node| !statuses.contains_key(*node)) {
        let known = Vec::from_iter(statuses.into_keys()).join(", ");
        return Err(fail(Exit::Configuration, format!("there is no node `{node}`: expected one of {known}")));
    }
    to_stdout(&format!("\nthe same run up to this event\nafter event {event}:"));
    for (node, status) in statuses.iter().filter(|(node, _)| only.is_none_or(|only| only == *node)) {
        to_stdout(&format!("\n{node}"));
        status.trim_end().lines().for_each(|line| to_stdout(&status_row(line)));
    }
    Ok(Exit::Held)
}

/// Wraps a line of a status behind its first column, or else behind its first word.
fn status_row(line: &str) -> String {
    /// A peer id has 64 digits, and must fit behind the lead.
    const LEAD_MAX: usize = terminal::WIDTH_MAX - 64;
    let gap = line.find("  ").or_else(|| line.find(' ')).unwrap_or(0);
    let start = line.len() - line[gap..].trim_start().len();
    let (lead, text) = line.split_at(if start <= LEAD_MAX { start } else { 0 });
    terminal::wrap(lead, text)
}

/// Prints where a replay diverged from its trace.
fn parted(trace: &Trace, before: &RunResult, now: &RunResult, job: &Job) {
    let Some(window) = determinism::difference(before, now) else { return };
    if window.start < trace.header.whole_from {
        return to_stdout(&somewhere(&window));
    }
    let Ok(now) = process::again(job, Some(&window), &Fence::default()) else { return };
    let kept = lines(trace, &window);
    if let Some(Parting { event, shown, .. }) =
        determinism::first_line(["trace", "now"], &kept, &now.window, window.start)
    {
        to_stdout(&format!("first difference at event {event} of {}:\n{}", before.events, shown.trim_end()));
    }
}
