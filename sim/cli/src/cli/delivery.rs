//! `zipnet-sim delivery`: how many messages land at each load, in both layouts.
//!
//! - `point`: the scenario of one measurement, and its result
//! - `chart`: the table and the plots

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::{Args, value_parser};
use zipnet_reports_format::{Exit, Verdict};
use zipnet_scenarios_format::words::Layout;

use crate::sweep::cores;
use crate::sweep::process::{self, Fence, Job, Outcome};
use crate::ui::streams::{Format, fail, to_stderr, to_stdout};
use crate::ui::{output, terminal, values};

mod chart;
mod point;

use point::{Measured, Point};

/// The default loads, in percent. The greatest load that the clients can offer, up to the last one, is always measured.
const LOADS: [u64; 5] = [25, 50, 80, 100, 200];

/// A run that had too few messages, because its rounds stalled, is made longer at most this often.
const EXTENSIONS_MAX: usize = 2;

#[derive(Debug, Args)]
pub(super) struct Flags {
    /// How many clients. Each sends at most one message in a round.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = value_parser!(u64).range(4..=200))]
    clients: u64,
    /// The least number of messages at each point. With the defaults, a point takes minutes.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = value_parser!(u64).range(1..=1_000_000))]
    messages: u64,
    /// The loads in percent, separated by commas [default: 25, 50, 80, 100 and 200, capped at what the clients can offer].
    #[arg(long, value_name = "PERCENT", value_delimiter = ',', value_parser = value_parser!(u64).range(1..=1_000))]
    loads: Vec<u64>,
    /// The seed of every run.
    #[arg(long, value_name = "S", default_value = "0", value_parser = values::seed)]
    seed: u64,
    /// How many runs to execute in parallel [default: one per core].
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// How to print the results.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
    /// Write the plot as an SVG file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the scenario of each point into this folder, for `run` and `shrink`.
    #[arg(long, value_name = "DIR")]
    scenarios: Option<PathBuf>,
}

pub(super) fn run(flags: &Flags) -> Result<Exit, Exit> {
    let points = flags.points().map_err(|reason| complain(Exit::Configuration, "error: ", &reason))?;
    flags.out.as_deref().map(output::prepare_file).transpose()?;
    flags.scenarios.as_deref().map(output::prepare_folder).transpose()?;
    let jobs = flags.jobs.map_or_else(cores, usize::from);
    let (mut exit, mut all) = (Exit::Held, Vec::new());
    let done = AtomicUsize::new(0);
    let measure = |point: &Point| {
        let measured = flags.measure(*point)?;
        if flags.format == Format::Human {
            let done = done.fetch_add(1, Ordering::Relaxed) + 1;
            to_stderr(&format!("measured {} ({done} of {})", point.name(), points.len()));
        }
        Ok(measured)
    };
    for result in process::in_parallel(&points, jobs, || true, measure) {
        match result {
            Ok(measured) => {
                if measured.delivery.counted() < flags.messages {
                    let (name, counted) = (measured.point.name(), measured.delivery.counted());
                    let reason = format!("{name} had only {counted} of {} messages", flags.messages);
                    exit = exit.and(complain(Exit::Inconclusive, "warning: ", &reason));
                }
                all.push(measured);
            }
            Err(failed) => exit = exit.and(failed),
        }
    }
    match flags.format {
        Format::Json => all.iter().for_each(|measured| to_stdout(&measured.json(flags.seed).to_string())),
        Format::Human if all.is_empty() => {}
        Format::Human => to_stdout(&format!("{}\n{}", chart::table(&all), chart::plot(&all))),
    }
    if let Some(out) = flags.out.as_ref().filter(|_| !all.is_empty()) {
        fs::write(out, chart::svg(&all)).map_err(|reason| exit.and(output::refuse(out, &reason)))?;
    }
    Ok(exit)
}

fn complain(exit: Exit, lead: &str, reason: &str) -> Exit {
    reason.lines().for_each(|line| to_stderr(&terminal::wrap_to(chart::WIDTH, lead, line)));
    exit
}

impl Flags {
    /// What to measure: by layout, then by churn, then by load.
    fn points(&self) -> Result<Vec<Point>, String> {
        let (clients, most) = (self.clients, point::load_max(self.clients));
        let mut loads = self.loads.clone();
        if loads.is_empty() {
            loads.extend(LOADS.map(|load| load.min(most)));
        }
        loads.sort_unstable();
        loads.dedup();
        if let Some(load) = loads.iter().find(|load| **load > most) {
            return Err(format!(
                "{clients} clients offer a load of at most {most}%, not {load}%; lower --loads or raise --clients"
            ));
        }
        let mut points = Vec::new();
        for layout in [Layout::Slots, Layout::Coded] {
            for churn in [false, true] {
                points.extend(loads.iter().map(|&load| Point { layout, churn, load, clients }));
            }
        }
        match points.iter().find(|point| point.rounds_for(self.messages) > point::ROUNDS_MAX) {
            Some(Point { load, .. }) => Err(format!(
                "{} messages at a load of {load}% need more than {} rounds; lower --messages or raise --loads",
                self.messages,
                point::ROUNDS_MAX
            )),
            None => Ok(points),
        }
    }

    /// Simulates a point. Prints the reason if that fails.
    fn measure(&self, point: Point) -> Result<Measured, Exit> {
        let mut measured = self.simulate(point, point.rounds_for(self.messages))?;
        for _ in 0..EXTENSIONS_MAX {
            let counted = measured.delivery.counted();
            if counted < self.messages && measured.rounds < point::ROUNDS_MAX {
                let rounds = point::with_margin(measured.rounds * self.messages / counted.max(1));
                measured = self.simulate(point, rounds.min(point::ROUNDS_MAX))?;
            }
        }
        Ok(measured)
    }

    fn simulate(&self, point: Point, rounds: u64) -> Result<Measured, Exit> {
        let (name, text) = (point.name(), point.scenario(rounds));
        let path = self.scenarios.as_deref().unwrap_or_else(|| Path::new("")).join(format!("{name}.toml"));
        if self.scenarios.is_some() {
            fs::write(&path, &text).map_err(|reason| output::refuse(&path, &reason))?;
        }
        let job = Job::alone(path, text.into(), self.seed, None);
        let (exit, reason, reproduce) = match process::run(&job, &Fence::default()) {
            Outcome::Finished(result) if result.verdict == Verdict::Held => {
                let measured = Measured::of(point, rounds, &result);
                return measured.ok_or_else(|| fail(Exit::Internal, format!("{name} counted no messages")));
            }
            Outcome::Finished(result) => {
                let (exit, failure) = (result.exit(), result.failure);
                let parts = failure.map(|it| (format!("{}: {}", it.property, it.detail), it.reproduce));
                let (reason, reproduce) = parts.unwrap_or_default();
                (exit, reason, reproduce)
            }
            Outcome::Broken(broken) => {
                (Exit::Internal, format!("{}\n{}", broken.what, broken.said), broken.reproduce)
            }
            Outcome::Cut => return Err(Exit::Inconclusive),
        };
        complain(exit, "error: ", &format!("{name} failed: {reason}"));
        to_stderr(&match self.scenarios {
            Some(_) => format!("reproduce: {reproduce}"),
            None => "hint: add --scenarios DIR to keep the scenario".to_owned(),
        });
        Err(exit)
    }
}
