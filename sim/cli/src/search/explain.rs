//! Finds when a failure became inevitable, by forking the run with fresh randomness and counting recurrences.
//!
//! What the seed decides before the run begins stays the same: steps, drawn values, and the target of an injected fault.
//!
//! While the failure depends on chance, few forks reproduce it; once it is inevitable, all do. The event between the
//! two is what decided the run, or its first effect.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Args;
use zipnet_reports::events::Events;
use zipnet_reports_format::{Exit, Seconds};
use zipnet_sim_node::defect::Defect;
use zipnet_sim_world::random::Branch;

use crate::inspect::trace::{self, say_event};
use crate::search::failing::{self, Failure};
use crate::search::flags::Jobs;
use crate::search::shrink::Shrinker;
use crate::stopwatch::Stopwatch;
use crate::sweep::process::{self, Fence, Job};
use crate::sweep::report::describe;
use crate::ui::streams::{fail, to_stdout};
use crate::ui::values;

/// The number of evenly spaced fork points in the first pass.
const MOMENTS: u64 = 12;

/// How much later a fork may fail, in milliseconds, on top of a tenth of the failure's time. A later failure counts as
/// unrelated.
const LATER: u64 = 3_000;

/// Events that are shown around the one that decided.
const AROUND: u64 = 4;

/// The most characters of a bar, so that the curve fits 80 columns.
const BAR_MAX: u64 = 50;

/// What to explain.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    failing: failing::Flags,
    /// Write the shortest scenario that fails in the same way into this file, and its trace beside it.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// How many runs to fork at each point.
    #[arg(long, value_name = "N", default_value_t = 12, value_parser = clap::value_parser!(u16).range(2..))]
    futures: u16,
    #[command(flatten)]
    jobs: Jobs,
    /// Stop after this time and report the results so far, for example 90s or 10m.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = values::budget)]
    wall_budget: Duration,
}

/// Prints the failure, its causal chain, and the deciding event.
pub(crate) fn run(flags: &Flags) -> Result<Exit, Exit> {
    let (watch, jobs) = (Stopwatch::start(), flags.jobs.count());
    let job = flags.failing.job()?;
    flags.out.as_deref().map(|out| flags.failing.prepare(out)).transpose()?;
    let (failure, result) = match failing::made(&job) {
        Some((failure, Some(result))) => (failure, result),
        Some((Failure::Broken(place), _)) => {
            let reason = format!("the run aborted, so there are no events to compare: {place}");
            return Err(fail(Exit::Internal, reason));
        }
        Some((Failure::Found { .. }, None)) | None => return Err(failing::holds(&job)),
    };
    to_stdout(&describe(&result));
    let end = result.failure.as_ref().map_or(0, |failure| failure.event);
    let lines = events_through(&job, end).map_err(|reason| fail(Exit::Internal, reason))?.join("\n");
    let events = Events::read(&lines);
    result.failure.iter().for_each(|failure| trace::causal_chain(&events, failure));
    if let Some(event) = first_effect(&job, &lines, end) {
        to_stdout("\nthe first difference from a run without the planted defect:");
        events.last(1, event).iter().for_each(|event| say_event(&events.words(event)));
    }
    shortest(&job, jobs, flags)?;
    let at = result.failure.as_ref().map_or(0, |failure| failure.at_s.millis());
    let futures = Futures {
        job,
        failure,
        ends: at.saturating_add(at / 10).saturating_add(LATER),
        count: flags.futures.into(),
        jobs,
        watch,
        budget: flags.wall_budget,
    };
    futures.explain(&events, end);
    Ok(Exit::Held)
}

/// Repeats a run, and returns the lines of its events up to and including `end`.
fn events_through(job: &Job, end: u64) -> Result<Vec<String>, String> {
    Ok(process::again(job, Some(&(0..end.saturating_add(1))), &Fence::default())?.window)
}

/// The event at which a run with a planted defect diverges from the run without it.
fn first_effect(job: &Job, lines: &str, end: u64) -> Option<u64> {
    let (_, marker) = job.defect.as_deref().and_then(Defect::named)?;
    let sound = events_through(&Job { defect: None, ..job.clone() }, end).ok()?;
    // Planting the defect is itself an event, and shifts the numbers of all others.
    let planted = lines.lines().filter(|line| !line.contains(marker)).filter_map(|line| line.split_once(' '));
    let sound = sound.iter().filter_map(|line| line.split_once(' '));
    let ((number, _), _) = planted.zip(sound).find(|((_, one), (_, other))| one != other)?;
    number.parse().ok()
}

/// Shrinks the failure and prints which removal makes the run pass. Uses up to a third of the time budget.
fn shortest(job: &Job, jobs: usize, flags: &Flags) -> Result<(), Exit> {
    let mut shrinker = Shrinker::new(job, jobs)?;
    flags.out.as_deref().map(|out| shrinker.write(out)).transpose()?;
    to_stdout("\nthe shortest scenario that fails in the same way:");
    shrinker.shrink(flags.wall_budget / 3);
    to_stdout(&match shrinker.is_conclusive().then(|| shrinker.nearest_that_holds()) {
        None => "A larger --wall-budget is needed to name the nearest passing run.".to_owned(),
        Some(Some(lacks)) => format!("The nearest passing run is this one without {lacks}."),
        Some(None) => "Removing any single one of these did not give a passing run.".to_owned(),
    });
    flags.out.as_deref().map_or(Ok(()), |out| shrinker.keep(out))
}

/// Forks of one run: they share a prefix of its events, then continue with fresh randomness.
struct Futures {
    job: Job,
    failure: Failure,
    /// The deadline for a fork to fail, in milliseconds of virtual time.
    ends: u64,
    /// Forks per fork point.
    count: u64,
    jobs: usize,
    watch: Stopwatch,
    budget: Duration,
}

impl Futures {
    fn explain(&self, events: &Events<'_>, end: u64) {
        to_stdout(&format!(
            "\nhow often the same failure recurs in {} runs that continue from each point with\nnew random choices:",
            self.count
        ));
        let mut failed = BTreeMap::new();
        for moment in (0..MOMENTS).map(|part| end / MOMENTS * part).collect::<BTreeSet<_>>() {
            let Some(times) = self.failed(moment) else {
                to_stdout("\nThe wall budget ran out before all points were tried.");
                return;
            };
            failed.insert(moment, times);
            to_stdout(&self.bar(events, moment, times));
            if moment == 0 && 4 * times >= 3 * self.count {
                to_stdout(
                    "\nChance has little to do with it: most runs with the same steps and drawn values fail in this way, whatever \
                     else happens.",
                );
                return;
            }
        }
        failed.insert(end, self.count);
        to_stdout(&self.bar(events, end, self.count));
        let (from, to) = loop {
            let (from, to) = steepest(&failed);
            if to - from <= 1 {
                break (from, to);
            }
            let middle = from + (to - from) / 2;
            let Some(times) = self.failed(middle) else { break (from, to) };
            failed.insert(middle, times);
        };
        let (before, behind) = (failed[&from], failed[&to]);
        let what = if to - from > 1 {
            format!("\nThe wall budget ran out. The decisive event lies between event {from} and event {to}:")
        } else if 2 * (behind - before) >= self.count {
            format!("\nEvent {to} decided it, or is the first effect of the cause:")
        } else {
            format!("\nThe failure became likely gradually, with the largest increase at event {to}:")
        };
        to_stdout(&format!("{what} {before} of {} runs fail before, {behind} after.", self.count));
        let shown = events.last(usize::try_from(2 * AROUND).unwrap_or(usize::MAX), to.saturating_add(AROUND));
        for event in shown {
            let mark = if event.number == to { '>' } else { ' ' };
            say_event(&format!("{mark}{}", events.words(event)));
        }
    }

    /// How many runs forked after this event fail in the same way. `None` if the time budget is used up.
    fn failed(&self, event: u64) -> Option<u64> {
        let fails = |&number: &u64| {
            let branch = Some(Branch { event, number, ends: self.ends });
            let made = failing::made(&Job { branch, ..self.job.clone() });
            made.is_some_and(|(failure, _)| failure == self.failure)
        };
        let numbers: Vec<u64> = (1..=self.count).collect();
        let failed = process::in_parallel(&numbers, self.jobs, || self.watch.elapsed() < self.budget, fails);
        (failed.len() == numbers.len()).then(|| failed.into_iter().map(u64::from).sum())
    }

    fn bar(&self, events: &Events<'_>, moment: u64, times: u64) -> String {
        let nanos = events.last(1, moment).first().map_or(0, |event| event.nanos);
        let letters = |count: u64, letter: &str| letter.repeat(usize::try_from(count).unwrap_or(0));
        let width = self.count.min(BAR_MAX);
        let filled = times * width / self.count;
        let bar = letters(filled, "#") + &letters(width - filled, ".");
        format!("{moment:>8} {:>9} s  {bar} {times}", Seconds::from_nanos(nanos).to_string())
    }
}

/// The adjacent fork points between which the failure rate rises most; the first pair on a tie.
fn steepest(failed: &BTreeMap<u64, u64>) -> (u64, u64) {
    let pairs = failed.iter().zip(failed.iter().skip(1));
    let rise = |((_, before), (_, behind)): &((&u64, &u64), (&u64, &u64))| behind.saturating_sub(**before);
    let steepest = pairs.rev().max_by_key(rise);
    steepest.map_or((0, 0), |((from, _), (to, _))| (*from, *to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_of_the_steepest_rises_is_taken() {
        let failed = [(0, 1), (10, 5), (20, 4), (30, 8), (40, 12)].into();
        assert_eq!(steepest(&failed), (0, 10));
        let failed = [(0, 1), (10, 2), (20, 12)].into();
        assert_eq!(steepest(&failed), (10, 20));
    }
}
