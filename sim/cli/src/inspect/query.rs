//! Searches many traces for an event, and summarizes how the matching runs fail.

use core::time::Duration;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::{ArgGroup, Args};
use regex_lite::{Regex, RegexBuilder};
use serde_json::json;
use zipnet_reports::cluster::{Alike, Clusters};
use zipnet_reports::events::Events;
use zipnet_reports_format::trace::Trace;
use zipnet_reports_format::words::{counted, counted_len, printable};
use zipnet_reports_format::{Exit, Verdict};

use crate::inspect::export::Exported;
use crate::inspect::trace;
use crate::ui::streams::{Format, fail, shown, to_stderr, to_stdout};
use crate::ui::values;

/// What to look for, and where.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// Trace files, or folders that contain them.
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    question: Question,
    /// Select the traces that have no matching event instead.
    #[arg(long, requires = "event")]
    invert: bool,
    /// How to print the results.
    #[arg(long, value_enum, default_value_t = Format::Human, hide_possible_values = true, value_name = "human|json")]
    format: Format,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("order").multiple(true).requires("event"))]
struct Question {
    /// Select traces with a matching event: a regular expression for its node, name and text, such as 'server-. round-abandoned'.
    #[arg(long, value_name = "PATTERN", value_parser = pattern)]
    event: Option<Regex>,
    /// The event must come after an event that matches this pattern.
    #[arg(long, value_name = "PATTERN", value_parser = pattern, group = "order")]
    after: Option<Regex>,
    /// The event must come before an event that matches this pattern.
    #[arg(long, value_name = "PATTERN", value_parser = pattern, group = "order")]
    before: Option<Regex>,
    /// The maximum simulated time between the two events, for example 250ms or 5s.
    #[arg(long, value_name = "TIME", value_parser = values::time, requires = "order")]
    within: Option<Duration>,
}

/// The indices of a matching event and of the nearest matches for `--after` and `--before`.
#[derive(Debug)]
struct Hit {
    after: Option<usize>,
    event: usize,
    before: Option<usize>,
}

/// How many traces match, of how many.
#[derive(Default)]
struct Share {
    matching: u64,
    all: u64,
}

/// Prints the traces that match, and what their failures have in common.
pub(crate) fn run(flags: &Flags) -> Result<Exit, Exit> {
    let mut files = BTreeSet::new();
    for path in &flags.paths {
        let unreadable =
            |reason| fail(Exit::Configuration, format!("failed to read {}: {reason}", shown(path)));
        find(path, &mut files).map_err(unreadable)?;
    }
    if files.is_empty() {
        let reason = "there is no trace in these folders; `run --traces DIR` writes traces";
        return Err(fail(Exit::Configuration, reason));
    }
    let (mut exit, mut clusters) = (Exit::Held, Clusters::default());
    let [mut failing, mut holding, mut damaged] = <[Share; 3]>::default();
    for file in &files {
        let Ok(trace) = trace::read(file) else {
            exit = exit.and(Exit::Configuration);
            continue;
        };
        let name = shown(file);
        if let Some(damage) = &trace.damage {
            to_stderr(&format!("warning: {name}: {damage}"));
            exit = exit.and(Exit::Inconclusive);
        }
        let share = match &trace.result {
            Some(result) if result.verdict == Verdict::Held => &mut holding,
            Some(_) => &mut failing,
            None => &mut damaged,
        };
        share.all += 1;
        let events = Events::read(&trace.events);
        let hits = flags.question.hits(&events);
        if flags.question.event.is_some() && hits.is_empty() && trace.header.whole_from > 0 {
            // It may be among the events that were left out.
            exit = exit.and(Exit::Inconclusive);
        }
        if flags.question.event.is_none() || hits.is_empty() == flags.invert {
            share.matching += 1;
            trace.result.iter().for_each(|result| clusters.add(result));
            print(&name, &trace, &events, &hits, flags.format);
        }
    }
    let tell = if flags.format == Format::Human { to_stdout } else { to_stderr };
    let matching = failing.matching + holding.matching + damaged.matching;
    let shares = [(failing, "that fail"), (holding, "that hold"), (damaged, "that are damaged")];
    let shares = shares.iter().filter(|(share, _)| share.all > 0);
    let shares: String =
        shares.map(|(Share { matching, all }, which)| format!(", {matching} of {all} {which}")).collect();
    tell(&format!("{} of {}{shares}", counted(matching, "trace"), files.len()));
    if clusters.runs() > 0 {
        tell(&clusters.to_string());
    }
    // What could not be read might have matched.
    Ok(if matching == 0 && exit == Exit::Held { Exit::NothingSelected } else { exit })
}

/// A regular expression for [`Events::matches`]. Case matters only if it has a capital letter.
pub(crate) fn pattern(text: &str) -> Result<Regex, regex_lite::Error> {
    RegexBuilder::new(text).case_insensitive(!text.contains(char::is_uppercase)).build()
}

impl Question {
    fn hits(&self, events: &Events<'_>) -> Vec<Hit> {
        if self.event.is_none() {
            return Vec::new();
        }
        let all = events.all();
        let mut places = [Vec::new(), Vec::new(), Vec::new()];
        for (place, event) in all.iter().enumerate() {
            for (pattern, places) in [&self.after, &self.event, &self.before].into_iter().zip(&mut places) {
                if pattern
                    .as_ref()
                    .is_some_and(|pattern| events.matches(event, |text| pattern.is_match(text)))
                {
                    places.push(place);
                }
            }
        }
        let [earlier, candidates, later] = places;
        let hit = |event: usize| {
            let is_near = |other: &usize| {
                let distance = Duration::from_nanos(all[event].nanos.abs_diff(all[*other].nanos));
                self.within.is_none_or(|within| distance <= within)
            };
            let after =
                earlier[..earlier.partition_point(|place| *place < event)].last().copied().filter(is_near);
            let before = later.get(later.partition_point(|place| *place <= event)).copied().filter(is_near);
            let is_hit = after.is_some() == self.after.is_some() && before.is_some() == self.before.is_some();
            is_hit.then_some(Hit { after, event, before })
        };
        candidates.into_iter().filter_map(hit).collect()
    }
}

fn print(name: &str, trace: &Trace, events: &Events<'_>, hits: &[Hit], format: Format) {
    let verdict = trace.result.as_ref().map_or("damaged", |result| result.verdict.name());
    match (format, hits.first()) {
        (Format::Human, None) => to_stdout(&format!("{verdict:13} {name}")),
        (Format::Human, Some(first)) => {
            to_stdout(&format!("{verdict:13} {name}: {}", counted_len(hits.len(), "such event")));
            for place in [first.after, Some(first.event), first.before].into_iter().flatten() {
                let mark = if place == first.event { '>' } else { ' ' };
                trace::say_event(&format!("{mark}{}", events.words(&events.all()[place])));
            }
        }
        (Format::Json, first) => {
            let line = json!({
                "trace": name,
                "scenario": trace.header.scenario,
                "seed": trace.header.seed,
                "verdict": verdict,
                "cluster": trace.result.as_ref().and_then(Alike::of),
                "events": hits.len(),
                "first": first.map(|hit| Exported::of(events, hit.event)),
            });
            to_stdout(&printable(&line.to_string()));
        }
    }
}

/// Adds a file, or the traces in a folder and below it. Links to folders are not followed there.
fn find(path: &Path, files: &mut BTreeSet<PathBuf>) -> io::Result<()> {
    if !fs::metadata(path)?.is_dir() {
        files.insert(path.to_owned());
        return Ok(());
    }
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            find(&entry.path(), files)?;
        } else if entry.path().extension().is_some_and(|extension| extension == "trace") {
            files.insert(entry.path());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::export::SAMPLE;

    #[test]
    fn events_are_found_by_their_words_their_order_and_their_distance() {
        for (patterns, within, expected) in [
            (["", "^server-. note start", ""], "", &[0, 7][..]),
            (["", "sealed", ""], "", &[6]),
            (["", "SEALED", ""], "", &[]),
            (["kill", "start", ""], "", &[7]),
            (["kill", "start", ""], "7s", &[7]),
            (["kill", "start", ""], "6999ms", &[]),
            (["", "start", "kill"], "", &[0, 1]),
            (["", "start", "kill"], "1s", &[]),
            (["sent", "note", "delivered"], "", &[4]),
            (["kill", "kill", ""], "", &[]),
            (["", "kill", "kill"], "", &[]),
        ] {
            let [after, event, before] =
                patterns.map(|text| (!text.is_empty()).then(|| pattern(text).unwrap()));
            let hits = Question { event, after, before, within: values::time(within).ok() }
                .hits(&Events::read(SAMPLE));
            assert_eq!(
                hits.iter().map(|hit| hit.event).collect::<Vec<_>>(),
                expected,
                "{patterns:?} {within}"
            );
        }
    }
}
