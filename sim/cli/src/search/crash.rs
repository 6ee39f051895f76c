//! Exhaustive crash-point testing: injects a power failure at each disk operation that makes data durable.
//!
//! A power failure between two syncs keeps some of the writes since the first. So crashing at each sync suffices, with
//! all of these writes lost, torn and reordered, or kept.
//! The procedure must then finish, as after any other [injected fault](zipnet_sim_engine::strike).

use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use std::path::PathBuf;

use clap::Args;
use zipnet_reports::events::{Event, Events};
use zipnet_reports_format::words::counted_len;
use zipnet_reports_format::{Exit, RunResult, Verdict};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::words::DiskFate;
use zipnet_sim_engine::strike::{self, Case};
use zipnet_sim_simulated as simulated;
use zipnet_sim_world::random::Random;

use crate::search::failing;
use crate::search::flags::{Jobs, defects};
use crate::stopwatch::Stopwatch;
use crate::sweep::process::{self, Fence, Job};
use crate::sweep::report::describe;
use crate::sweep::selection;
use crate::ui::input::Input;
use crate::ui::streams::{shown, to_stderr, to_stdout};
use crate::ui::{output, values};

/// Models a power failure before, during and after the sync.
const FATES: [DiskFate; 3] = [DiskFate::LoseAll, DiskFate::Torn, DiskFate::KeepAll];

/// An operation number that no disk reaches.
const NEVER: u64 = 1_000_000_000;

/// Whose crash points to visit.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    input: Input,
    /// The seed of the run to inject power failures into.
    #[arg(long, value_name = "S", default_value_t = 0, value_parser = values::seed)]
    seed: u64,
    /// Only crash at writes during the step with this id.
    #[arg(long, value_name = "ID")]
    step: Option<String>,
    /// Plant this defect in every run, to see whether a crash exposes it.
    #[arg(long, value_name = "NAME", value_parser = defects(), hide_possible_values = true)]
    defect: Option<String>,
    /// Where to write the scenario of a failing crash [default: FILE-crashed.toml, in this folder].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    jobs: Jobs,
    /// Stop after this time, for example 90s or 2h. The crash points tested by then are a random sample, and the
    /// result is inconclusive.
    #[arg(long, value_name = "TIME", value_parser = values::budget)]
    wall_budget: Option<Duration>,
}

/// One power failure.
struct Point<'a> {
    case: &'a Case,
    /// The number of the operation on the target's disk, counted from one since the run began.
    operation: u64,
    fate: DiskFate,
}

/// Tests crash points until one fails, and prints how many were tested.
pub(crate) fn run(flags: &Flags) -> Result<Exit, Exit> {
    Visit::new(flags)?.all()
}

struct Visit<'a> {
    flags: &'a Flags,
    scenario: Scenario,
    out: PathBuf,
    watch: Stopwatch,
    /// A run did not hold.
    has_failed: AtomicBool,
}

impl<'a> Visit<'a> {
    fn new(flags: &'a Flags) -> Result<Self, Exit> {
        let (scenario, _) = selection::load(flags.input.path()).map_err(failing::refuse)?;
        let scenario = simulated::resolve(&scenario, flags.seed).scenario().clone();
        let steps: Vec<_> = scenario.steps.iter().map(|step| step.id.as_str()).collect();
        if let Some(step) = flags.step.as_deref().filter(|step| !steps.contains(step)) {
            to_stderr(&format!("error: there is no step `{step}`: expected one of {}", steps.join(", ")));
            return Err(Exit::Configuration);
        }
        let out = flags.out.clone().unwrap_or_else(|| failing::named_after(flags.input.path(), "crashed"));
        flags.out.as_deref().map(output::prepare_file).transpose()?;
        output::refuse_overwrite(flags.input.path(), &out)?;
        Ok(Self { flags, scenario, out, watch: Stopwatch::start(), has_failed: AtomicBool::new(false) })
    }

    fn all(&self) -> Result<Exit, Exit> {
        let mut cases = strike::machines(&self.scenario);
        cases.retain(|case| {
            self.flags.step.as_ref().is_none_or(|step| *step == self.scenario.steps[case.step].id)
        });
        let found = self.each(&cases, |case| {
            let result = self.made(&Point { case, operation: NEVER, fate: DiskFate::Torn })?;
            let step = &self.scenario.steps[case.step].id;
            Ok(durable(&Events::read(&result.window.join("\n")), &case.victim.to_string(), step))
        })?;
        if found.len() < cases.len() {
            to_stdout("The wall budget ran out before the writes were counted.");
            return Ok(Exit::Inconclusive);
        }
        let (mut points, mut writes) = (Vec::new(), 0);
        for (case, operations) in cases.iter().zip(found) {
            writes += operations.len();
            let operations = operations.into_iter().filter(|_| strike::may_end(&self.scenario, case));
            points.extend(operations.flat_map(|operation| FATES.map(|fate| Point { case, operation, fate })));
        }
        if points.is_empty() {
            to_stderr(
                "error: nothing was selected: no node makes a durable write in a step where \
                 it may crash",
            );
            return Err(Exit::NothingSelected);
        }
        let all = writes * FATES.len();
        to_stdout(&format!("{}, so {all} crash points", counted_len(writes, "durable write")));
        Random::new(self.flags.seed).fork("crash points").shuffle(&mut points);
        let made = self.each(&points, |point| Ok(self.made(point)?.faults.get(strike::ID) > Some(&0)))?;
        let visited = made.iter().filter(|struck| **struck).count();
        to_stdout(&format!(
            "{visited} of {all} were visited ({} %), and the procedure held after each",
            100 * visited / all
        ));
        let left = points.len() - made.len();
        let others = [
            (all - points.len(), "are in steps in which the procedure needs every node up"),
            (
                made.len() - visited,
                "were tried but caused no crash, for example because the node was stopping or the step had \
                 only just begun",
            ),
            (left, "were not tried, because the wall budget ran out"),
        ];
        others
            .iter()
            .filter(|(count, _)| *count > 0)
            .for_each(|(count, why)| to_stdout(&format!("{count} {why}")));
        Ok(if left > 0 || visited == 0 { Exit::Inconclusive } else { Exit::Held })
    }

    /// Maps the items until the time budget is used up.
    fn each<T: Sync, R: Send>(
        &self,
        items: &[T],
        work: impl Fn(&T) -> Result<R, Exit> + Sync,
    ) -> Result<Vec<R>, Exit> {
        let has_time = || self.flags.wall_budget.is_none_or(|budget| self.watch.elapsed() < budget);
        let jobs = self.flags.jobs.count();
        process::in_parallel(items, jobs, || has_time() && !self.has_failed.load(Relaxed), work)
            .into_iter()
            .collect()
    }

    /// Runs one crash point. The first failing run is printed and written as a scenario.
    fn made(&self, point: &Point<'_>) -> Result<RunResult, Exit> {
        let Flags { seed, defect, .. } = self.flags;
        let scenario = strike::crashed(&self.scenario, point.case, point.operation, point.fate);
        let text = Scenario { seeds: vec![*seed], ..scenario }.to_toml();
        let job = Job::alone(self.out.clone(), text.as_str().into(), *seed, defect.clone());
        let window = (point.operation == NEVER).then_some(0..u64::MAX);
        let (exit, said) = match process::again(&job, window.as_ref(), &Fence::default()) {
            Ok(result) if result.verdict == Verdict::Held => return Ok(result),
            Ok(result) => (result.exit(), describe(&result)),
            Err(reason) => (Exit::Internal, reason),
        };
        if !self.has_failed.swap(true, Relaxed) {
            let Point { case, operation, fate } = point;
            to_stdout(&match *operation {
                NEVER => "The scenario fails even without a crash:".to_owned(),
                _ => format!(
                    "The scenario fails if {} crashes at disk operation {operation} ({fate}):",
                    case.victim
                ),
            });
            to_stdout(&said);
            if let Err(reason) = std::fs::write(&self.out, text) {
                to_stderr(&format!("error: failed to write {}: {reason}", shown(&self.out)));
            }
        }
        Err(exit)
    }
}

/// The operations of a node's disk that make something durable during a step.
fn durable(events: &Events<'_>, name: &str, step: &str) -> Vec<u64> {
    let (mut machine, mut is_meant, mut operation, mut found) = (None, false, 0, Vec::new());
    for Event { node, kind, detail, .. } in events.all() {
        let mut words = detail.split([' ', '[']);
        match (*kind, words.next(), words.next()) {
            ("note", Some("start"), who) if who == Some(name) => machine = Some(node),
            ("note", Some("step"), id) => is_meant = id == Some(step),
            ("note", Some("procedure"), _) => break,
            // Creating a file is not an operation at which the power can fail.
            ("disk-write", Some("create"), _) => {}
            ("disk-write" | "disk-sync", _, Some(what)) if machine == Some(node) => {
                operation += 1;
                found.extend((is_meant && !["write", "length"].contains(&what)).then_some(operation));
            }
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_counted_from_the_start_and_taken_from_the_step() {
        let lines = [
            "n0 note start server-1 1",
            "n1 note start server-2 1",
            "n0 disk-write create log.redb",
            "n0 disk-sync log.redb sync",
            "- note step swap[server-1]",
            "n0 disk-write log.redb write 0+4096",
            "n1 disk-sync log.redb sync",
            "n0 disk-sync log.redb sync",
            "- note step other",
            "n0 disk-sync log.redb sync",
            "- note step swap[server-2]",
            "n0 disk-write peers replace 80",
            "- note procedure done",
            "n0 disk-sync log.redb sync",
        ];
        let text: String =
            lines.iter().enumerate().map(|(number, line)| format!("{number} 0 {line} #00\n")).collect();
        assert_eq!(durable(&Events::read(&text), "server-1", "swap"), [3, 5]);
    }
}
