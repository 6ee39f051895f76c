//! A sweep: many runs of many scenarios, each in its own process, and their combined verdict.
//!
//! - [`selection`]: reads scenarios from paths; [`names`]: names them.
//! - [`choice`]: which seeds each scenario runs with, and which runs are repeated.
//! - [`task`]: a thread-free state machine that schedules the runs of one scenario.
//! - [`process`]: executes one run as a child process, and repeats it to check determinism.
//! - [`watchdog`]: ends a run that computes without making progress.
//! - [`traces`]: names the trace files, and keeps those of other sweeps.
//! - [`mutation`]: reruns a passing scenario with one mistake at a time.
//! - [`judge`]: evaluates a scenario over all its runs.
//! - [`baselines`], [`memory`]: the rates and the failures of earlier sweeps.
//! - [`report`]: terminal output and result files.
//! - [`merge`]: combines the results of shards.

use core::time::Duration;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, mpsc};

use zipnet_reports_format::baseline::Baselines;
use zipnet_reports_format::{Exit, Mode, Plan};
use zipnet_sim_world::util::lock;

use self::one::Extra;
use crate::about;
use crate::stopwatch::Stopwatch;
use crate::ui::output;
use crate::ui::streams::{Format, fail, shown, to_stderr};

pub(crate) mod baselines;
pub(crate) mod choice;
pub(crate) mod determinism;
mod injection;
pub(crate) mod judge;
pub(crate) mod memory;
pub(crate) mod merge;
pub(crate) mod mutation;
mod names;
pub(crate) mod one;
pub(crate) mod process;
pub(crate) mod report;
pub(crate) mod selection;
pub(crate) mod task;
#[cfg(test)]
pub(crate) mod tests;
mod traces;
pub(crate) mod variant;
mod watchdog;

use choice::{Choice, DEFAULT_SEEDS, Permille, Seeds, Shard};
use memory::Memory;
use process::{Fence, Job, Outcome};
use report::Reporter;
use selection::Selected;
use task::Task;
use variant::Variant;

/// Why a sweep ends after a signal.
const INTERRUPTED: &str = "the sweep was interrupted";

/// What to run and how.
#[derive(Debug, Default)]
pub(crate) struct Options {
    /// Which seeds.
    pub(crate) seeds: Choice,
    /// Whether to stop running a scenario once further seeds add little coverage.
    pub(crate) until_saturated: bool,
    /// The events after which a scenario that passes gets no further seed.
    pub(crate) event_budget: Option<u64>,
    /// The binaries to run instead of simulations.
    pub(crate) live: Option<crate::live::Folders>,
    /// How many runs at a time.
    pub(crate) jobs: usize,
    /// Which share of the seeds.
    pub(crate) shard: Shard,
    /// When to stop.
    pub(crate) wall_budget: Option<Duration>,
    /// Whether to stop at the first run that does not hold.
    pub(crate) fail_fast: bool,
    /// The share of runs that are repeated to check determinism.
    pub(crate) check_determinism: Permille,
    /// Whether scenarios with a control are also run without their guard.
    pub(crate) control: bool,
    /// With how many seeds each mutant of a passing scenario is run, if mutants are run.
    pub(crate) mutant_seeds: Option<u16>,
    /// A defect to plant in every run.
    pub(crate) defect: Option<String>,
    /// The random faults that replace those of each scenario.
    pub(crate) extra: Extra,
    /// Whether runs are compared with one in which a client does not write.
    pub(crate) unlink: bool,
    /// Where to write a JUnit file.
    pub(crate) junit: Option<PathBuf>,
    /// Where to write the HTML report.
    pub(crate) report: Option<PathBuf>,
    /// Where to write an in-toto statement.
    pub(crate) statement: Option<PathBuf>,
    /// How to print results.
    pub(crate) format: Format,
    /// Whether to print the counters of each scenario.
    pub(crate) verbose: bool,
    /// Where to write the artefacts of each run.
    pub(crate) out: Option<PathBuf>,
    /// Where to write the traces of failed runs.
    pub(crate) traces: Option<PathBuf>,
    /// Whether passing runs are traced as well.
    pub(crate) trace_all: bool,
    /// The baselines to compare this sweep with, if any.
    pub(crate) baselines: Option<Baselines>,
    /// Where to save this sweep's rates as a baseline.
    pub(crate) save_baseline: Option<PathBuf>,
    /// The failures of earlier sweeps, if their results were given.
    pub(crate) previous: Option<Memory>,
    /// The other files that were read: a baseline, or the results that are merged.
    pub(crate) inputs: Vec<PathBuf>,
    /// Where to write the result lines.
    pub(crate) results: Option<PathBuf>,
}

impl Options {
    /// What all shards of this sweep are to run.
    fn plan(&self, scenarios: &[Selected]) -> Plan {
        let seeds = match self.seeds {
            _ if self.may_leave_out_seeds() => Seeds::None,
            Choice::Default => Seeds::count(DEFAULT_SEEDS),
            Choice::One(seed) => Seeds::Through { first: seed, last: seed },
            Choice::Sweep(seeds) => seeds,
        };
        let scenarios = scenarios.iter().map(|scenario| scenario.path.clone()).collect();
        let seeds = seeds.range().map(|seeds| [*seeds.start(), *seeds.end()]);
        Plan { scenarios, seeds, build: Some(about::build().short().to_owned()), mode: Some(self.mode()) }
    }

    /// Whether a scenario can be finished before its last seed.
    const fn may_leave_out_seeds(&self) -> bool {
        self.until_saturated || self.event_budget.is_some()
    }

    fn mode(&self) -> Mode {
        Mode {
            strike: self.extra.strike,
            swarm: self.extra.swarm,
            unlink: self.unlink,
            control: self.control,
            live: self.live.is_some(),
            baseline: self.baselines.is_some(),
            mutate: self.mutant_seeds.is_some(),
            defect: self.defect.clone(),
        }
    }

    /// Creates the folders of all outputs, and checks that they can be written. Prints the error if there is one.
    fn prepare_outputs(&self, tasks: &[Task]) -> Result<(), Exit> {
        let mut folders = [&self.out, &self.traces].into_iter().flatten();
        folders.try_for_each(|folder| output::prepare_folder(folder))?;
        self.prepare_files(tasks)
    }

    /// Checks the outputs that are single files. Only the results may overwrite an input, namely the previous results.
    fn prepare_files(&self, tasks: &[Task]) -> Result<(), Exit> {
        let others = [&self.junit, &self.report, &self.statement, &self.save_baseline].into_iter().flatten();
        let (others, all): (Vec<_>, Vec<_>) =
            (others.clone().collect(), others.chain(&self.results).collect());
        all.iter().try_for_each(|file| output::prepare_file(file))?;
        let mut replaced = all.iter().filter(|file| Some(**file) != self.save_baseline.as_ref());
        if let Some(file) = replaced.find(|file| baselines::are_in(file)) {
            return Err(fail(
                Exit::Configuration,
                format!("{} would be overwritten: it is a baseline", shown(file)),
            ));
        }
        let scenarios = tasks.iter().map(|task| Variant::split(Path::new(&task.scenario.path)).1);
        output::refuse_overlap(
            &all,
            &Vec::from_iter(scenarios.chain(self.inputs.iter().map(PathBuf::as_path))),
        )?;
        output::refuse_overlap(&others, &Vec::from_iter(self.previous.iter().flat_map(Memory::files)))
    }
}

/// Runs the sweep, prints its results, and returns the exit code.
pub(crate) fn run(scenarios: Vec<Selected>, options: &Options) -> Result<Exit, Exit> {
    let misconfigured = |reason| fail(Exit::Configuration, reason);
    if options.baselines.is_some() || options.save_baseline.is_some() {
        baselines::refuse_ambiguous(&scenarios).map_err(misconfigured)?;
    }
    let plan = options.plan(&scenarios);
    let mut tasks: Vec<Task> = scenarios
        .into_iter()
        .map(|scenario| Task::new(scenario, options))
        .filter(|task| !task.is_idle())
        .collect();
    if tasks.is_empty() {
        return Err(fail(Exit::NothingSelected, "nothing was selected: there is no seed to run"));
    }
    options.prepare_outputs(&tasks)?;
    baselines::warn_of_old_entries(&tasks);
    options.save_baseline.as_deref().map(baselines::saved).transpose().map_err(misconfigured)?;

    let fence = Arc::new(Fence::default());
    let at_interrupt = Arc::clone(&fence);
    if let Err(reason) = ctrlc::set_handler(move || at_interrupt.close(INTERRUPTED)) {
        to_stderr(&format!("warning: an interrupt will end the sweep without a summary: {reason}"));
    }

    let mut reporter = Reporter::new(options, &tasks);
    reporter.start(&tasks, plan);
    carry_out(&mut tasks, options, &fence, &mut reporter);
    let exit = reporter.conclude(&mut tasks, fence.reason(), fence.unwritten().as_deref());
    match &options.save_baseline {
        Some(path) if exit == Exit::Held => {
            output::exclusively(path, || baselines::save(path, &tasks)).map_err(misconfigured)?
        }
        Some(path) => to_stderr(&format!("{} was not updated, because the sweep did not pass", shown(path))),
        None => {}
    }
    Ok(exit)
}

/// Hands out jobs to as many threads as asked for, until there are none or the fence is closed.
fn carry_out(tasks: &mut [Task], options: &Options, fence: &Fence, reporter: &mut Reporter<'_>) {
    let watch = Stopwatch::start();
    let (to_workers, jobs) = mpsc::channel::<Job>();
    let jobs = Mutex::new(jobs);
    let (to_here, outcomes) = mpsc::channel::<(Job, Outcome)>();
    std::thread::scope(|scope| {
        for _ in 0..options.jobs {
            let (jobs, to_here) = (&jobs, to_here.clone());
            scope.spawn(move || {
                loop {
                    let job = lock(jobs).recv();
                    let Ok(job) = job else { return };
                    let outcome = traces::run(&job, fence);
                    if to_here.send((job, outcome)).is_err() {
                        return;
                    }
                }
            });
        }
        let mut in_flight = 0_usize;
        let mut is_spent = false;
        loop {
            while in_flight < options.jobs && !fence.is_closed() {
                let Some(job) = next_job(tasks) else { break };
                reporter.begin(&job);
                to_workers.send(job).expect("the workers wait for jobs until this end is dropped");
                in_flight += 1;
            }
            if in_flight == 0 {
                break;
            }
            reporter.progress(tasks);
            match outcomes.recv_timeout(Duration::from_millis(200)) {
                Ok((job, outcome)) => {
                    in_flight -= 1;
                    let task = &mut tasks[job.task];
                    reporter.run(task, &job, &outcome);
                    let went_wrong = task.take(&job, outcome);
                    if went_wrong && options.fail_fast {
                        fence.close_softly("a run did not hold and --fail-fast was given");
                    }
                    reporter.settle(tasks);
                }
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Err(mpsc::RecvTimeoutError::Disconnected) => break,
            }
            if !is_spent && options.wall_budget.is_some_and(|budget| watch.elapsed() >= budget) {
                is_spent = true;
                fence.close("the wall budget was used up");
            }
        }
        drop(to_workers);
    });
}

/// The seeds that failed before come first, whichever scenario they belong to. Runs that may prove needless come last.
fn next_job(tasks: &mut [Task]) -> Option<Job> {
    let mut first = |next: fn(&mut Task, usize) -> Option<Job>| {
        tasks.iter_mut().enumerate().find_map(|(index, task)| next(task, index))
    };
    first(Task::next_remembered).or_else(|| first(Task::next_needed)).or_else(|| first(Task::next))
}

/// How many cores this process may use.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
