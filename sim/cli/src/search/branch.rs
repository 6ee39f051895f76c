//! Forks many runs from a rare event.
//!
//! If one seed in fifty reaches a state, a sweep wastes the other 49. So a run that reached it is replayed
//! many times: identically up to that event, and with fresh choices after it.

use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::Relaxed;
use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use zipnet_reports::events::Events;
use zipnet_reports_format::{Exit, RunResult, Verdict};
use zipnet_scenarios_format::scenario::Expectation;
use zipnet_sim_world::random::Branch;

use crate::search::failing;
use crate::search::flags::{Jobs, defects};
use crate::sweep::process::{self, Fence, Job, Outcome};
use crate::sweep::report::describe;
use crate::sweep::{one, selection};
use crate::ui::input::Input;
use crate::ui::streams::{shown, to_stderr, to_stdout};
use crate::ui::{output, values};

/// An event that has not occurred after this many seeds counts as unreachable.
const SEEDS_MAX: u64 = 200;

/// Where to branch, and how often.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    input: Input,
    /// The first seed in which to look for the rare events.
    #[arg(long, value_name = "S", default_value_t = 0, value_parser = values::seed)]
    seed: u64,
    /// How many runs to fork at each rare event.
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..))]
    branches: u16,
    /// Plant this defect in every run.
    #[arg(long, value_name = "NAME", value_parser = defects(), hide_possible_values = true)]
    defect: Option<String>,
    /// Write the scenario, the result and the events of a failing run into this folder.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    jobs: Jobs,
}

impl Flags {
    /// Branches where each `sometimes` first happens, until a run does not hold.
    pub(crate) fn run(&self) -> Result<Exit, Exit> {
        let (scenario, text) = selection::load(self.input.path()).map_err(failing::refuse)?;
        let sometimes =
            scenario.expects.iter().filter(|expect| matches!(expect.what, Expectation::Sometimes { .. }));
        let mut wanted: BTreeSet<&str> = sometimes.map(|expect| &*expect.id).collect();
        if wanted.is_empty() {
            to_stderr("error: nothing was selected: the scenario has no `sometimes` at which to branch");
            return Err(Exit::NothingSelected);
        }
        self.out.as_deref().map(output::prepare_folder).transpose()?;
        for seed in self.seed..=self.seed.saturating_add(SEEDS_MAX - 1) {
            let job = Job::alone(self.input.path().clone(), text.as_str().into(), seed, self.defect.clone());
            let run = |window| self.held(&job, process::again(&job, window, &Fence::default()));
            // Recording every event is slow, so it is done only for a seed that has something to branch at.
            if !run(None)?.sometimes.iter().any(|(id, happened)| *happened && wanted.contains(id.as_str())) {
                continue;
            }
            let trunk = run(Some(&(0..u64::MAX)))?;
            for event in
                Events::read(&trunk.window.join("\n")).all().iter().filter(|event| event.kind == "note")
            {
                if let Some(id) = event.detail.strip_prefix("sometimes ").filter(|id| wanted.remove(*id)) {
                    to_stdout(&format!("{id} first happens with seed {seed}, at event {}", event.number));
                    self.branch(&job, event.number)?;
                }
            }
            if wanted.is_empty() {
                return Ok(Exit::Held);
            }
        }
        to_stdout(&format!(
            "In {SEEDS_MAX} seeds, this never happened: {}",
            Vec::from_iter(wanted).join(", ")
        ));
        Ok(Exit::Inconclusive)
    }

    fn branch(&self, trunk: &Job, event: u64) -> Result<(), Exit> {
        let branch = |number| Job { branch: Some(Branch { event, number, ends: u64::MAX }), ..trunk.clone() };
        let (jobs, holds) = (Vec::from_iter((1..=self.branches.into()).map(branch)), AtomicBool::new(true));
        let run = |job: &Job| {
            let result = process::again(job, None, &Fence::default());
            holds.fetch_and(result.as_ref().is_ok_and(|result| result.verdict == Verdict::Held), Relaxed);
            result
        };
        let results = process::in_parallel(&jobs, self.jobs.count(), || holds.load(Relaxed), run);
        let chains = jobs.iter().zip(results).map(|(job, result)| Ok(self.held(job, result)?.chain));
        let futures = chains.collect::<Result<BTreeSet<_>, Exit>>()?.len();
        to_stdout(&format!("{0} of {0} runs held from there, {futures} of them distinct", self.branches));
        Ok(())
    }

    /// Returns a passing result, and prints any other.
    fn held(&self, job: &Job, result: Result<RunResult, String>) -> Result<RunResult, Exit> {
        let mut result = result.inspect_err(|reason| to_stderr(reason)).map_err(|_| Exit::Internal)?;
        let Some(failure) = &mut result.failure else { return Ok(result) };
        if let Some(Branch { number, .. }) = job.branch {
            let command = one::command("branch", &job.scenario, job.seed, job.extra, job.defect.as_deref());
            failure.reproduce = format!("{command} --branches {number}");
        }
        to_stdout(&describe(&result));
        if let Some(out) = &self.out {
            let kept = process::run(&Job { out: Some(out.clone()), ..job.clone() }, &Fence::default());
            if !matches!(kept, Outcome::Finished(_)) || !out.join("result.json").is_file() {
                to_stderr(&format!("error: failed to write the run into {}", shown(out)));
            }
        }
        Err(result.exit())
    }
}
