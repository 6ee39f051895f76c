//! Commands that show, diff and replay trace files.

use core::ops::Range;
use std::fs::File;
use std::path::{Path, PathBuf};

use clap::Args;
use zipnet_reports::events::Events;
use zipnet_reports::trace::{Header, Trace, TraceError};
use zipnet_reports::{Exit, Failure, RunResult, Seconds};
use zipnet_sim_node::defect::Defect;
use zipnet_sim_world::chance;
use zipnet_sim_world::util::count;

use crate::about;
use crate::sweep::determinism;
use crate::sweep::determinism::Parting;
use crate::sweep::process::{self, Fence, Job};
use crate::sweep::report::describe;
use crate::ui::say::{fail, say, warn};
use crate::ui::values::{self, Moment};
use crate::ui::{output, terminal};

mod compare;

/// Events that `show` prints from before a failure.
const BEFORE: usize = 20;

/// A trace to look into.
#[derive(Debug, Args)]
pub(crate) struct ShowFlags {
    /// The trace.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Print only the events.
    #[arg(long)]
    events: bool,
    /// Print only the scenario that was run.
    #[arg(long, conflicts_with = "events")]
    scenario: bool,
    /// Print only the random choices, one per line.
    #[arg(long, conflicts_with_all = ["events", "scenario"])]
    choices: bool,
}

/// A trace whose run is to be made again.
#[derive(Debug, Args)]
pub(crate) struct ReplayFlags {
    /// The trace.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Stop after an event or at a time such as 12.5s, and print the status of each node, as `zipnet status` does,
    /// instead of the result.
    #[arg(long, value_name = "EVENT|TIME", value_parser = values::moment)]
    until: Option<Moment>,
    /// Print the status of this node only. Without --until, at the point of failure.
    #[arg(long, value_name = "NODE")]
    inspect: Option<String>,
    /// Save the new run as a trace with every event.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["until", "inspect"])]
    out: Option<PathBuf>,
}

/// Two traces to compare.
#[derive(Debug, Args)]
pub(crate) struct DiffFlags {
    /// The first trace.
    #[arg(value_name = "FIRST")]
    first: PathBuf,
    /// The second trace.
    #[arg(value_name = "SECOND")]
    second: PathBuf,
}

/// Prints a summary of a trace and the events that led to its end.
pub(crate) fn show(flags: &ShowFlags) -> Result<Exit, Exit> {
    let trace = read(&flags.file)?;
    warn_of_damage(&trace);
    if flags.events {
        let events = Events::read(&trace.events);
        events.all().iter().for_each(|event| say(&events.line(event)));
    } else if flags.scenario {
        say(trace.header.text.trim_end());
    } else if flags.choices {
        trace.result.iter().flat_map(|result| &result.choices).for_each(|choice| say(choice));
    } else {
        introduce(&trace);
        trace.result.iter().for_each(conclude);
        let events = Events::read(&trace.events);
        let failure = trace.result.as_ref().and_then(|result| result.failure.as_ref());
        let end = failure.map_or(u64::MAX, |failure| failure.event);
        failure.inspect(|failure| causal_chain(&events, failure));
        say("\nthe last log lines and actions:");
        let notable = events.last(usize::MAX, end).iter().rev().filter(|event| event.is_notable());
        let notable: Vec<_> = notable.take(BEFORE).collect();
        notable.into_iter().rev().for_each(|event| say(&events.words(event)));
    }
    Ok(exit(&trace))
}

/// Prints where two runs diverge, and the causal chain in each.
pub(crate) fn diff(flags: &DiffFlags) -> Result<Exit, Exit> {
    // Both are read first, so that both errors are printed.
    let (first, second) = (read(&flags.first), read(&flags.second));
    let (first, second) = (first?, second?);
    let runs = [("first", &first), ("second", &second)];
    for (name, trace) in runs {
        say(&format!("{name}:"));
        introduce(trace);
        let failure = |trace: &Trace| trace.result.as_ref().and_then(|result| result.failure.clone());
        if name == "second" && failure(trace).is_some() && failure(trace) == failure(&first) {
            say("the same failure as the first");
        } else {
            trace.result.iter().for_each(conclude);
        }
        warn_of_damage(trace);
    }
    if first.header.text != second.header.text {
        say("\nThese are runs of two scenarios, or of two versions of one.");
    }
    let from = first.header.whole_from.max(second.header.whole_from);
    let window = first
        .result
        .as_ref()
        .zip(second.result.as_ref())
        .and_then(|(one, other)| determinism::difference(one, other));
    if let Some(window) = window.filter(|window| window.start < from) {
        say(&format!("\n{}", somewhere(&window)));
        return Ok(Exit::Diverged);
    }
    let lines = |trace: &Trace| lines(trace, &(from..u64::MAX));
    let names = runs.map(|(name, _)| name);
    let Some(Parting { event, shown, .. }) =
        determinism::first_line(names, &lines(&first), &lines(&second), from)
    else {
        return Ok(diff_results(&first, &second, from));
    };
    // A truncated file has no information about the rest of its run.
    let kept = |trace: &Trace| from.saturating_add(count(lines(trace).len()));
    let ends = |trace: &Trace| trace.damage.is_some() && kept(trace) <= event;
    if let Some((name, _)) = runs.into_iter().find(|(_, trace)| ends(trace)) {
        say(&format!("\nnot verified: the {name} is cut short at event {event}; earlier events agree"));
        return Ok(Exit::Inconclusive);
    }
    say(&format!("\nfirst difference at event {event}:\n{}", shown.trim_end()));
    for (name, trace) in runs {
        led_to(&format!("the causal chain in the {name}:"), &Events::read(&trace.events), event, BEFORE);
    }
    Ok(Exit::Diverged)
}

/// Compares the results of two traces that have the same events.
fn diff_results(first: &Trace, second: &Trace, from: u64) -> Exit {
    let (Some(one), Some(other)) = (&first.result, &second.result) else {
        say("\nthe same events, but a result is missing");
        return Exit::Inconclusive;
    };
    // Two files with other names or comments can give the same run.
    let unnamed = |result: &RunResult| {
        let failure = result.failure.clone().map(|it| Failure {
            file: String::new(),
            line: 0,
            reproduce: String::new(),
            ..it
        });
        RunResult { scenario: String::new(), text: String::new(), failure, ..result.clone() }
    };
    let mut differences = compare::fields(&unnamed(one), &unnamed(other));
    let options = |header: &Header| (header.seed, header.defect.clone(), header.strike, header.swarm);
    differences.extend((options(&first.header) != options(&second.header)).then(|| "the header".to_owned()));
    if differences.is_empty() {
        if !compare::has_all_events(first, one) || !compare::has_all_events(second, other) {
            say("\nthe same results, but events are missing or unreadable");
            return Exit::Inconclusive;
        }
        say(&format!(
            "\n{}",
            terminal::wrap("", &format!("the same events; compared {}", compare::covered(first, from)))
        ));
        return Exit::Held;
    }
    say(&format!("\nthe events agree, but the results differ in: {}", differences.join(", ")));
    Exit::Diverged
}

/// Prints the messages and timers that led to a violation. The last event before a timeout has nothing to do with it.
pub(crate) fn causal_chain(events: &Events<'_>, failure: &Failure) {
    if events.noticed(failure).is_some() {
        led_to("the causal chain:", events, failure.event, usize::MAX);
    }
}

/// Prints the last `most` events of an event's causal chain, if it has one.
fn led_to(title: &str, events: &Events<'_>, event: u64, most: usize) {
    let led_to = events.led_to(event);
    if led_to.len() > 1 {
        say(&format!("\n{title}"));
        let left_out = led_to.len().saturating_sub(most);
        led_to.into_iter().skip(left_out).for_each(|event| say(&events.words(event)));
    }
}

/// Replays a trace and reports whether the new run matches it. Only the result of the new run is printed.
pub(crate) fn replay(flags: &ReplayFlags) -> Result<Exit, Exit> {
    let trace = read(&flags.file)?;
    introduce(&trace);
    if trace.header.build != *about::build() {
        let text = format!("This is a different build, which may behave differently: {}", about::build());
        say(&format!("\n{}", terminal::wrap("", &text)));
    }
    warn_of_damage(&trace);
    let Header { scenario, text, defect, .. } = &trace.header;
    let is_known = defect.as_deref().is_none_or(|name| Defect::named(name).is_some());
    if !is_known || zipnet_scenarios_format::read(scenario, text).is_err() {
        let reason = "this build cannot read the scenario or the defect of the trace";
        return Err(fail(Exit::Configuration, reason));
    }
    let job = Job::of_trace(&trace.header);
    if flags.until.is_some() || flags.inspect.is_some() {
        let event = event_at(flags.until, &trace).map_err(|reason| fail(Exit::NothingSelected, reason))?;
        return at_event(&job, event, flags.inspect.as_ref());
    }
    flags.out.as_deref().map(|out| output::prepare_other_than(&flags.file, out)).transpose()?;
    let (now, result) = again(&job, flags.out.as_deref(), trace.header.whole_from == 0)?;
    conclude(&result);
    let differences = compare::differences(&trace, &now);
    let covered = compare::covered(&trace, trace.header.whole_from);
    let (exit, last) = match &trace.result {
        Some(before) if !determinism::agree(before, &result) => {
            let applied = chance::applied(&chance::read(&before.choices), &chance::read(&result.choices));
            if let Some(percent) = (100 * applied).checked_div(before.choices.len()) {
                say(&format!(
                    "{applied} of the trace's {} choices applied ({percent} %)",
                    before.choices.len()
                ));
            }
            parted(&trace, before, &result, &job);
            (Exit::Diverged, format!("a different run, now {}", result.verdict))
        }
        _ if !differences.is_empty() => {
            (Exit::Diverged, format!("the trace differs from this run in: {}", differences.join(", ")))
        }
        None => (Exit::Inconclusive, format!("not verified: the trace is incomplete; compared {covered}")),
        Some(_) => (
            Exit::Held,
            format!("the same run: {} events, chain {}\ncompared {covered}", result.events, result.chain),
        ),
    };
    say(&format!("\n{last}"));
    Ok(exit)
}

/// Re-executes a run and returns its trace. Prints any error.
fn again(job: &Job, out: Option<&Path>, whole: bool) -> Result<(Trace, RunResult), Exit> {
    let scratch = tempfile::tempdir().map_err(|reason| fail(Exit::Configuration, reason))?;
    let path = out.map_or_else(|| scratch.path().join("again.trace"), Path::to_owned);
    let (job, fence) = (Job { trace_all: whole || out.is_some(), ..job.clone() }, Fence::default());
    let result = process::again_into(&job, &path, &fence).map_err(|reason| fail(Exit::Internal, reason))?;
    if let Some(said) = fence.unwritten() {
        warn(said.trim_end());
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
    say(&format!("\nafter event {event}:"));
    for (node, status) in statuses.iter().filter(|(node, _)| only.is_none_or(|only| only == *node)) {
        say(&format!("\n{node}\n{}", status.trim_end()));
    }
    Ok(Exit::Held)
}

/// Prints where a replay diverged from its trace.
fn parted(trace: &Trace, before: &RunResult, now: &RunResult, job: &Job) {
    let Some(window) = determinism::difference(before, now) else { return };
    if window.start < trace.header.whole_from {
        return say(&somewhere(&window));
    }
    let Ok(now) = process::again(job, Some(&window), &Fence::default()) else { return };
    let kept = lines(trace, &window);
    if let Some(Parting { event, shown, .. }) =
        determinism::first_line(["trace", "now"], &kept, &now.window, window.start)
    {
        say(&format!("first difference at event {event} of {}:\n{}", before.events, shown.trim_end()));
    }
}

/// Describes where two runs diverge when only checkpoints are available.
fn somewhere(window: &Range<u64>) -> String {
    format!("first difference between event {} and event {}", window.start, window.end)
}

/// The lines of these events.
fn lines(trace: &Trace, events: &Range<u64>) -> Vec<String> {
    let number = |line: &str| line.split(' ').next()?.parse().ok();
    let meant =
        trace.events.lines().filter(|line| number(line).is_some_and(|number| events.contains(&number)));
    meant.map(str::to_owned).collect()
}

/// Reads a trace, and prints the error if that fails.
pub(crate) fn read(path: &Path) -> Result<Trace, Exit> {
    let name = path.display();
    let unreadable = |reason: String| fail(Exit::Configuration, format!("failed to read {name}: {reason}"));
    let file = File::open(path).map_err(|reason| unreadable(reason.to_string()))?;
    let trace = Trace::read(file).map_err(|reason| unreadable(reason.to_string()))?;
    let first = trace.header.whole_from;
    if first > 0 {
        warn(&format!(
            "note: {name} lacks most events before event {first}; `replay --out FILE` writes all of them"
        ));
    }
    Ok(trace)
}

pub(crate) fn warn_of_damage(trace: &Trace) {
    trace.damage.iter().for_each(|damage| warn(&format!("warning: the trace is {damage}")));
}

/// The exit code of a command that has shown the intact part of a trace.
pub(crate) const fn exit(trace: &Trace) -> Exit {
    if trace.damage.is_some() { Exit::Inconclusive } else { Exit::Held }
}

fn introduce(trace: &Trace) {
    let Header { build, scenario, seed, defect, .. } = &trace.header;
    let defect = defect.as_ref().map(|defect| format!(" with the defect {defect}")).unwrap_or_default();
    say(&terminal::wrap("", &format!("{scenario} seed {seed}{defect}")));
    say(&terminal::wrap("run by ", &format!("zipnet-sim {build}")));
}

fn conclude(result: &RunResult) {
    say(&format!("{} after {} s and {} events", result.verdict, result.simulated_s, result.events));
    if result.failure.is_some() {
        say(&describe(result));
    }
}
