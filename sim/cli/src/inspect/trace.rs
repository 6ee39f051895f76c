//! Commands that show and compare trace files.

use core::ops::Range;
use std::fs::File;
use std::path::{Path, PathBuf};

use clap::Args;
use zipnet_reports::events::Events;
use zipnet_reports_format::trace::{Header, Trace};
use zipnet_reports_format::{Exit, Failure, Item, RunResult, Unchecked};
use zipnet_sim_world::util::count;

use crate::sweep::determinism::{self, Parting};
use crate::sweep::report::{describe, gloss};
use crate::ui::streams::{fail, shown, to_stderr, to_stdout};
use crate::ui::terminal;

mod compare;
mod excerpt;
mod other_build;
mod replay;

pub(crate) use replay::{ReplayFlags, replay};

/// How many events of each causal chain `diff` prints.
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
        events.all().iter().for_each(|event| to_stdout(&events.line(event)));
    } else if flags.scenario {
        to_stdout(trace.header.text.trim_end());
    } else if flags.choices {
        trace.result.iter().flat_map(|result| &result.choices).for_each(|choice| to_stdout(choice));
    } else {
        introduce(&trace);
        trace.result.iter().for_each(conclude);
        trace.result.iter().for_each(say_unchecked);
        excerpt::print(&Events::read(&trace.events), trace.result.as_ref());
    }
    Ok(exit(&trace))
}

/// Prints what a run's verdict does not cover. A run that failed has ended early, so only what was off matters.
fn say_unchecked(result: &RunResult) {
    let mut unchecked = Unchecked::of([result]);
    let is_whole = result.failure.is_none();
    unchecked.without_case.retain(|_| is_whole);
    let items = result.items.without_effect().filter(|_| is_whole).map(|item| format!("no effect: {item}"));
    unchecked.lines().chain(items).for_each(|line| to_stdout(&terminal::wrap("", &line)));
}

/// Prints where two runs diverge, and the causal chain in each.
pub(crate) fn diff(flags: &DiffFlags) -> Result<Exit, Exit> {
    // Both are read first, so that both errors are printed.
    let (first, second) = (read(&flags.first), read(&flags.second));
    let (first, second) = (first?, second?);
    let runs = [("first", &first), ("second", &second)];
    for (name, trace) in runs {
        to_stdout(&format!("{name}:"));
        introduce(trace);
        let failure = |trace: &Trace| trace.result.as_ref().and_then(|result| result.failure.clone());
        if name == "second" && failure(trace).is_some() && failure(trace) == failure(&first) {
            to_stdout("the same failure as the first");
        } else {
            trace.result.iter().for_each(conclude);
        }
        warn_of_damage(trace);
    }
    if first.header.text != second.header.text {
        to_stdout("\nThese are runs of two scenarios, or of two versions of one.");
    }
    let from = first.header.whole_from.max(second.header.whole_from);
    let window = first
        .result
        .as_ref()
        .zip(second.result.as_ref())
        .and_then(|(one, other)| determinism::difference(one, other));
    if let Some(window) = window.filter(|window| window.start < from) {
        to_stdout(&format!("\n{}", somewhere(&window)));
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
        to_stdout(&format!("\nnot verified: the {name} is cut short at event {event}; earlier events agree"));
        return Ok(Exit::Inconclusive);
    }
    to_stdout(&format!("\nfirst difference at event {event}:\n{}", shown.trim_end()));
    for (name, trace) in runs {
        led_to(&format!("the causal chain in the {name}:"), &Events::read(&trace.events), event, BEFORE);
    }
    Ok(Exit::Diverged)
}

/// Compares the results of two traces that have the same events.
fn diff_results(first: &Trace, second: &Trace, from: u64) -> Exit {
    let (Some(one), Some(other)) = (&first.result, &second.result) else {
        to_stdout("\nthe same events, but a result is missing");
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
        let items = result.items.all().map(|item| Item { line: 0, ..item.clone() }).collect();
        RunResult { scenario: String::new(), text: String::new(), failure, items, ..result.clone() }
    };
    let mut differences = compare::fields(&unnamed(one), &unnamed(other));
    let options = |header: &Header| (header.seed, header.defect.clone(), header.strike, header.swarm);
    differences.extend((options(&first.header) != options(&second.header)).then(|| "the header".to_owned()));
    if differences.is_empty() {
        if !compare::has_all_events(first, one) || !compare::has_all_events(second, other) {
            to_stdout("\nthe same results, but events are missing or unreadable");
            return Exit::Inconclusive;
        }
        to_stdout(&format!(
            "\n{}",
            terminal::wrap("", &format!("the same events; compared {}", compare::covered(first, from)))
        ));
        return Exit::Held;
    }
    to_stdout(&format!("\nthe events agree, but the results differ in: {}", differences.join(", ")));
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
        to_stdout(&format!("\n{title}"));
        let left_out = led_to.len().saturating_sub(most);
        led_to.into_iter().skip(left_out).for_each(|event| say_wrapped(&events.words(event)));
    }
}

/// A terminal would break a long line within a word. Scripts get one line for each event.
pub(crate) fn say_event(words: &str) {
    if console::user_attended() { say_wrapped(words) } else { to_stdout(words) }
}

fn say_wrapped(words: &str) {
    let (lead, text) = split_after_time(words);
    to_stdout(&terminal::wrap_item(lead, text));
}

/// The number and time of an event in words, and the rest.
fn split_after_time(words: &str) -> (&str, &str) {
    const UNIT: &str = " s  ";
    words.split_at(words.find(UNIT).map_or(0, |index| index + UNIT.len()))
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
    let name = shown(path);
    let unreadable = |reason: String| fail(Exit::Configuration, format!("failed to read {name}: {reason}"));
    let file = File::open(path).map_err(|reason| unreadable(reason.to_string()))?;
    let trace = Trace::read(file).map_err(|reason| unreadable(reason.to_string()))?;
    let first = trace.header.whole_from;
    if first > 0 {
        to_stderr(&format!(
            "note: {name} lacks most events before event {first}; `replay --out FILE` writes all of them"
        ));
    }
    Ok(trace)
}

pub(crate) fn warn_of_damage(trace: &Trace) {
    trace.damage.iter().for_each(|damage| to_stderr(&format!("warning: the trace is {damage}")));
}

/// The exit code of a command that has shown the intact part of a trace.
pub(crate) const fn exit(trace: &Trace) -> Exit {
    if trace.damage.is_some() { Exit::Inconclusive } else { Exit::Held }
}

fn introduce(trace: &Trace) {
    let Header { build, scenario, seed, defect, .. } = &trace.header;
    let defect = defect.as_ref().map(|defect| format!(" with the defect {defect}")).unwrap_or_default();
    to_stdout(&terminal::wrap("", &format!("{scenario} seed {seed}{defect}")));
    to_stdout(&terminal::wrap("run by ", &format!("zipnet-sim {build}")));
}

fn conclude(result: &RunResult) {
    let RunResult { verdict, simulated_s, events, .. } = result;
    to_stdout(&format!("{verdict} after {simulated_s} s and {events} events{}", gloss(result)));
    if result.failure.is_some() {
        to_stdout(&describe(result));
    }
}
