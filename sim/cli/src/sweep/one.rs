//! Runs one scenario with one seed in a child process, and parses the child's result for the sweep.
//!
//! Process-wide state would leak from one run into the next, so each run has its own process. The child prints one
//! result line on standard output. Any other standard output is an error.

use core::ops::Range;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use zipnet_reports::events::Event;
use zipnet_reports_format::trace::{FirstLine, Header, Writer};
use zipnet_reports_format::{Exit, RunResult, Seconds};
use zipnet_scenarios_format::Scenario;
use zipnet_sim_engine::{self as engine, generate, strike, swarm};
use zipnet_sim_simulated::{self as simulated, Speech};
use zipnet_sim_world::random::Branch;

use crate::live::{self, Binaries, Folders, Interrupt};
use crate::stopwatch::{Stopwatch, processor_time, processor_time_of_children};
use crate::sweep::selection::{self, Unreadable};
use crate::sweep::watchdog;
use crate::ui::streams::{fail, to_stderr};
use crate::{about, embedded, releases};

/// How many of the last events a trace has: about a megabyte. The others follow from scenario and choices.
const EVENTS_KEPT: u64 = 65_536;

/// What a run is made of.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The scenario file.
    #[arg(long, value_name = "FILE")]
    pub(crate) scenario: PathBuf,
    /// The file was read already: its text comes on standard input.
    #[arg(long)]
    pub(crate) read_stdin: bool,
    /// The build of this binary, if the parent knows it already.
    #[arg(long, value_name = "DIGEST")]
    pub(crate) build: Option<String>,
    /// What every random choice is drawn from.
    #[arg(long)]
    pub(crate) seed: u64,
    /// A folder for the resolved scenario, the result and the event log.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// A file for the whole run.
    #[arg(long, value_name = "FILE", conflicts_with = "live")]
    pub(crate) trace: Option<PathBuf>,
    /// Keep every event in it, however long the run is.
    #[arg(long, requires = "trace")]
    pub(crate) whole: bool,
    /// The defect to plant.
    #[arg(long, value_name = "NAME", conflicts_with = "no_defect")]
    pub(crate) defect: Option<String>,
    /// Plant no defect, whatever the scenario says. The same as naming none.
    #[arg(long)]
    pub(crate) no_defect: bool,
    #[command(flatten)]
    pub(crate) extra: Extra,
    /// The events to put into words: from A up to, but without, B.
    #[arg(long, value_name = "A..B", value_parser = window)]
    pub(crate) window: Option<Range<u64>>,
    /// Record only what shows from outside, while clients write or do not.
    #[arg(long, value_enum, conflicts_with = "live")]
    pub(crate) outside: Option<Speech>,
    /// Ask every node for its status after this event.
    #[arg(long, value_name = "EVENT", conflicts_with = "live")]
    pub(crate) until: Option<u64>,
    /// Fail at this poll of a node, which did not return in an earlier process.
    #[arg(long, value_name = "POLL", conflicts_with = "live")]
    pub(crate) endless_poll: Option<u64>,
    /// List the choices of the run in its result.
    #[arg(long, conflicts_with = "live")]
    pub(crate) choices: bool,
    /// Draw everything anew behind this event, in a way that the number says, and end after so many milliseconds.
    #[arg(long, value_name = "EVENT:N:ENDS", value_parser = branch, conflicts_with = "live")]
    pub(crate) branch: Option<Branch>,
    /// The folder of the binaries to run instead of a simulation.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["defect", "window"])]
    pub(crate) live: Option<PathBuf>,
    /// The folder of the binaries on which the nodes start.
    #[arg(long, value_name = "DIR", requires = "live")]
    pub(crate) upgrade_from: Option<PathBuf>,
    /// The process without which this one must not go on.
    #[arg(long, requires = "live")]
    pub(crate) parent: Option<i32>,
}

/// What goes wrong in a run instead of the faults of its file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct Extra {
    /// Inject one fault into each run: during a step, a server, the leader or the aggregator loses power or is killed,
    /// partitioned, frozen or slowed, and recovers. The seed picks the node, time and fault. The procedure may take
    /// longer, but must finish.
    #[arg(long)]
    pub(crate) strike: bool,
    /// Swarm testing: the seed picks the kinds of faults, their intensity, the steps in which they occur and the size of
    /// the instance. The procedure must continue whenever the faults stop.
    #[arg(long, conflicts_with_all = ["strike", "live"])]
    pub(crate) swarm: bool,
}

impl Extra {
    /// The command-line flag that selects these faults.
    pub(crate) fn flag(self) -> Option<&'static str> {
        self.strike.then_some("--strike").or(self.swarm.then_some("--swarm"))
    }
}

impl Flags {
    fn folders(&self) -> Option<Folders> {
        Some(Folders { bin: self.live.clone()?, upgrade_from: self.upgrade_from.clone() })
    }

    /// The path of the text event log, if one is requested.
    fn event_log(&self) -> Option<PathBuf> {
        let beside = |trace: &PathBuf| trace.with_added_extension(format!("{}.events", std::process::id()));
        self.out.as_ref().map(|out| out.join("events.log")).or_else(|| self.trace.as_ref().map(beside))
    }
}

/// Runs, prints the result line, and fails only if there is none.
pub(crate) fn run(flags: &Flags) -> Exit {
    let (scenario, text) = match read(flags) {
        Ok(read) => read,
        Err(refusal) => {
            to_stderr(&refusal.to_string());
            return refusal.exit();
        }
    };
    let (executed, strike) = decided(&scenario, flags.seed, flags.extra);
    let mut done = match flags.folders() {
        None => simulate(&executed, flags),
        Some(folders) => run_live(&executed, flags, &folders),
    };
    if let (Ok(Ran { result: Some(result), .. }), Some(flag)) = (&mut done, flags.extra.flag()) {
        result.strike = strike;
        super::injection::note(flag, &scenario, &executed, result);
    }
    done.and_then(|ran| conclude(ran, &text, flags))
        .unwrap_or_else(|reason| fail(Exit::Internal, format!("failed to {reason}")))
}

/// The scenario with the steps and the injected fault drawn from the seed, and a description of that fault.
pub(crate) fn decided(scenario: &Scenario, seed: u64, extra: Extra) -> (Scenario, Option<String>) {
    if extra.swarm {
        let swarmed = swarm::stormy(scenario, seed);
        let words = swarm::words(&swarmed);
        return (swarmed, Some(words));
    }
    let whole = generate::whole(scenario, seed).into_owned();
    if extra.strike
        && let Some((words, struck)) = strike::drawn(&whole, seed)
    {
        return (struck, Some(words));
    }
    (whole, None)
}

/// The scenario and its text.
fn read(flags: &Flags) -> Result<(Scenario, String), Unreadable> {
    if !flags.read_stdin {
        return selection::load(&flags.scenario);
    }
    let text = io::read_to_string(io::stdin())
        .map_err(|reason| Unreadable::Path { path: flags.scenario.clone(), reason })?;
    Ok((selection::parse(&flags.scenario, &text)?, text))
}

/// A finished run, and the error if some of its files could not be written.
struct Ran {
    /// None if it was interrupted.
    result: Option<RunResult>,
    unwritten: Option<String>,
}

/// Writes the resolved scenario before the run.
fn prepare(scenario: &Scenario, flags: &Flags) -> Result<(), String> {
    if let Some(out) = &flags.out {
        fs::create_dir_all(out).map_err(|reason| format!("make {}: {reason}", out.display()))?;
        let resolve = if flags.live.is_some() { engine::resolve } else { simulated::resolve };
        write(&out.join("scenario.toml"), resolve(scenario, flags.seed).to_toml().as_bytes())?;
    }
    Ok(())
}

fn simulate(scenario: &Scenario, flags: &Flags) -> Result<Ran, String> {
    // A write error must not cost the result of the run.
    let mut unwritten = prepare(scenario, flags).err();
    let watch = Stopwatch::start();
    let used_before = processor_time();
    let mut options = simulated::Options {
        defect: flags.defect.clone(),
        window: flags.window.clone(),
        outside: flags.outside,
        event_log: flags.event_log().filter(|_| unwritten.is_none()),
        branch: flags.branch,
        until: flags.until,
        choices: flags.choices || flags.trace.is_some(),
        endless_poll: flags.endless_poll,
        releases: releases::of(&flags.scenario).map_err(|reason| format!("run, because {reason}"))?,
    };
    let (limit, temporary) =
        (scenario.limits.compute_limit, flags.event_log().filter(|_| flags.out.is_none()));
    let run = |options: &simulated::Options| {
        watchdog::watched(limit.duration(), temporary.as_deref(), || {
            simulated::run(scenario, flags.seed, options)
        })
    };
    let mut ran = run(&options);
    if let (Err(reason), true) = (&ran, options.event_log.is_some()) {
        unwritten = Some(reason.clone());
        options.event_log = None;
        ran = run(&options);
    }
    let mut result = ran?;
    result.cpu_s = Seconds::from(processor_time().saturating_sub(used_before));
    result.wall_s = Seconds::from(watch.elapsed());
    Ok(Ran { result: Some(result), unwritten })
}

fn run_live(scenario: &Scenario, flags: &Flags, folders: &Folders) -> Result<Ran, String> {
    let interrupt = Arc::new(Interrupt::default());
    let raised = Arc::clone(&interrupt);
    ctrlc::set_handler(move || raised.raise()).map_err(|reason| format!("listen to signals: {reason}"))?;
    if let Some(parent) = flags.parent {
        live::process::end_with(parent)
            .map_err(|reason| format!("end together with its parent: {reason}"))?;
    }
    let unwritten = prepare(scenario, flags).err();
    let binaries = Binaries::find(folders)?;
    let logs = flags.out.as_ref().map(|out| out.join("nodes"));
    let watch = Stopwatch::start();
    let mut result = live::run(scenario, flags.seed, &binaries, logs.as_deref(), &interrupt)?;
    if let Some(result) = &mut result {
        result.cpu_s = Seconds::from(processor_time() + processor_time_of_children());
        result.wall_s = Seconds::from(watch.elapsed());
    }
    Ok(Ran { result, unwritten })
}

/// Adds what only this process knows, and prints the result, also if something beside it could not be written.
fn conclude(ran: Ran, text: &str, flags: &Flags) -> Result<Exit, String> {
    let Ran { result: Some(mut result), mut unwritten } = ran else { return Ok(Exit::Inconclusive) };
    // The engine knows a scenario and a seed; where they came from is known here.
    result.scenario = flags.scenario.display().to_string();
    result.text = about::digest(text.as_bytes());
    result.build = flags.build.clone().unwrap_or_else(|| about::build().short().to_owned());
    result.seed = flags.seed;
    result.defect.clone_from(&flags.defect);
    if let Some(failure) = &mut result.failure {
        failure.file.clone_from(&result.scenario);
        failure.reproduce = match flags.folders() {
            None => reproduce(&flags.scenario, flags.seed, flags.extra, flags.defect.as_deref()),
            Some(folders) => reproduce_live(&flags.scenario, flags.seed, flags.extra, &folders),
        };
    }
    if let (Some(path), Some(events)) = (&flags.trace, flags.event_log()) {
        let header = Header {
            build: about::build().clone(),
            scenario: result.scenario.clone(),
            text: text.to_owned(),
            seed: result.seed,
            defect: result.defect.clone(),
            strike: flags.extra.strike,
            swarm: flags.extra.swarm,
            whole_from: if flags.whole { 0 } else { whole_from(result.events) },
        };
        let kept = pack(path, &header, &events, &result)
            .and_then(|()| if flags.out.is_none() { fs::remove_file(&events) } else { Ok(()) })
            .map_err(|reason| format!("write {}: {reason}", path.display()));
        unwritten = unwritten.or(kept.err());
    }
    if let Some(out) = &flags.out {
        let written = write(&out.join("result.json"), result.to_line().as_bytes());
        unwritten = unwritten.or(written.err());
    }
    result.write_line(io::stdout().lock()).map_err(|reason| format!("print the result: {reason}"))?;
    Ok(unwritten.map_or(Exit::Held, |reason| fail(Exit::Configuration, format!("failed to {reason}"))))
}

/// Packs a run into one file. Its events are taken from `events`.
fn pack(path: &Path, header: &Header, events: &Path, result: &RunResult) -> io::Result<()> {
    let source = Some(super::traces::source(Path::new(&header.scenario)));
    let first = FirstLine { header: header.clone(), source };
    let mut writer = Writer::with_first_line(BufWriter::new(File::create(path)?), &first)?;
    for (number, line) in (0..).zip(BufReader::new(File::open(events)?).lines()) {
        let line = line?;
        if number >= header.whole_from || Event::read(&line).is_some_and(|event| event.is_landmark()) {
            writeln!(writer, "{line}")?;
        }
    }
    writer.finish(&RunResult { window: Vec::new(), ..result.clone() })
}

/// The first event that a trace of this many events keeps, unless all were requested.
pub(crate) const fn whole_from(events: u64) -> u64 {
    events.saturating_sub(EVENTS_KEPT)
}

/// The command that reproduces a run.
pub(crate) fn reproduce(scenario: &Path, seed: u64, extra: Extra, defect: Option<&str>) -> String {
    command("run", scenario, seed, extra, defect)
}

/// The command line of a subcommand, with the flags that select a run.
pub(crate) fn command(name: &str, scenario: &Path, seed: u64, extra: Extra, defect: Option<&str>) -> String {
    let extra = extra.flag().map(|flag| format!(" {flag}")).unwrap_or_default();
    let defect = defect.map(|name| format!(" --defect {name}")).unwrap_or_default();
    let program = releases::program(scenario);
    let scenario = match embedded::scenario_at(scenario) {
        Some((name, _)) => format!("--builtin {name}"),
        None => quoted_path(scenario),
    };
    format!("{program} {name} {scenario} --seed {seed}{extra}{defect}")
}

/// The command that repeats a run on real processes.
pub(crate) fn reproduce_live(scenario: &Path, seed: u64, extra: Extra, folders: &Folders) -> String {
    let (own, folder) = (live::process::own_path().ok(), &folders.bin);
    let is_default = own.as_deref().and_then(Path::parent).is_some_and(|own| own == folder);
    let folder = if is_default { String::new() } else { format!(" --bin-dir {}", quoted_path(folder)) };
    let old = String::from_iter(
        folders.upgrade_from.iter().map(|it| format!(" --upgrade-from {}", quoted_path(it))),
    );
    format!("{} --live{folder}{old}", reproduce(scenario, seed, extra, None))
}

/// Quotes a path for the shell, so that no command takes it for an option.
pub(crate) fn quoted_path(path: &Path) -> String {
    let path = path.display().to_string();
    zipnet_facts::shell::word(&if path.starts_with('-') { format!("./{path}") } else { path })
}

/// Reads the answer of a run that ended.
pub(crate) fn answer(stdout: &str) -> Result<RunResult, String> {
    RunResult::from_line(stdout).map_err(|refusal| refusal.to_string())
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), String> {
    fs::write(path, bytes).map_err(|reason| format!("write {}: {reason}", path.display()))
}

fn window(text: &str) -> Result<Range<u64>, String> {
    let expected = || format!("expected events such as 1024..2048, found `{text}`");
    let (from, to) = text.split_once("..").ok_or_else(expected)?;
    let (from, to) = (from.parse().ok().ok_or_else(expected)?, to.parse().ok().ok_or_else(expected)?);
    if from < to { Ok(from..to) } else { Err(expected()) }
}

fn branch(text: &str) -> Result<Branch, String> {
    let numbers: Option<Vec<u64>> = text.split(':').map(|number| number.parse().ok()).collect();
    match numbers.as_deref() {
        Some(&[event, number, ends]) => Ok(Branch { event, number, ends }),
        Some(_) | None => Err(format!("expected three numbers such as 1024:1:60000, found `{text}`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_that_shows_a_run_again_can_be_pasted() {
        let again = |strike| reproduce(Path::new("a/b-1.toml"), 7, Extra { strike, swarm: false }, None);
        assert_eq!(again(false), "zipnet-sim run a/b-1.toml --seed 7");
        assert_eq!(again(true), "zipnet-sim run a/b-1.toml --seed 7 --strike");
        assert_eq!(
            reproduce(Path::new("it's here.toml"), 7, Extra::default(), Some("floor-ignored")),
            r"zipnet-sim run 'it'\''s here.toml' --seed 7 --defect floor-ignored"
        );
        assert_eq!(
            reproduce(Path::new("mixed:a"), 7, Extra::default(), None),
            ".ci/releases run mixed:a --seed 7"
        );
    }

    #[test]
    fn a_window_is_not_empty() {
        assert_eq!(window("0..1024"), Ok(0..1024));
        for wrong in ["", "5", "5..5", "6..5", "a..b"] {
            assert!(window(wrong).is_err(), "{wrong} was read");
        }
    }
}
