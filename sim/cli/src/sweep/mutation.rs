//! `--mutate`: reruns a passing procedure with one mistake at a time, to show that its steps are needed.
//!
//! This module schedules the runs. A mutant gets one seed after the other until a run fails, so its result does not
//! depend on the number of jobs. Shards divide the mutants among them.
//!
//! - `outcome`: what the runs of one mutant show.
//! - `steps`: what the mutants of one step show.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

use zipnet_reports_format::mutation::{MutantOutcome, MutantResult, MutatedStep};
use zipnet_reports_format::{RunResult, Seconds};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::mutation::{Mutant, mutants};
use zipnet_sim_world::util::count;

use super::choice::Shard;
use super::one::{self, Extra};
use super::process::{Job, Outcome, Part};
use super::selection::Selected;
use super::variant::Variant;

mod outcome;
mod steps;

use outcome::Judged;

/// How many seeds a mutant gets unless the command line says otherwise.
pub(crate) const DEFAULT_MUTANT_SEEDS: u16 = 3;

/// The mutants of one scenario, and their runs.
#[derive(Debug)]
pub(crate) struct Mutation {
    original: Selected,
    scenario: Scenario,
    mutants: Vec<Mutant>,
    seeds: Vec<u64>,
    /// The indices of the mutants that need another run.
    waiting: VecDeque<usize>,
    /// How many runs were handed out and have no result. One that was cut never gets any.
    running: usize,
    /// The passing runs of each mutant that has no result yet.
    passed: BTreeMap<usize, Vec<RunResult>>,
    results: BTreeMap<usize, MutantResult>,
    has_crashed: bool,
}

impl Mutation {
    /// Plans the runs of this shard's mutants. Without seeds, it only takes the results of others.
    pub(crate) fn new(original: &Selected, seeds: Vec<u64>, shard: Shard) -> Option<Self> {
        let scenario = zipnet_scenarios_format::read_recorded(&original.path, &original.text).ok()?;
        let mutants = mutants(&scenario);
        let is_own = |index: &usize| !seeds.is_empty() && count(*index) % shard.count == shard.index;
        let waiting = (0..mutants.len()).filter(is_own).collect();
        Some(Self {
            original: original.clone(),
            scenario,
            mutants,
            seeds,
            waiting,
            running: 0,
            passed: BTreeMap::new(),
            results: BTreeMap::new(),
            has_crashed: false,
        })
    }

    /// Takes the results that a shard has reported. One that was noticed in any sweep stays noticed. Otherwise, one
    /// that had no verdict in any sweep stays without.
    pub(crate) fn recall(&mut self, steps: &[MutatedStep]) {
        let rank = |outcome| match outcome {
            MutantOutcome::Noticed => 3,
            MutantOutcome::Undecided => 2,
            MutantOutcome::Unnoticed => 1,
            MutantOutcome::Invalid => 0,
        };
        for stored in steps.iter().flat_map(|step| &step.mutants) {
            let index = usize::try_from(stored.number.saturating_sub(1)).unwrap_or(usize::MAX);
            let outcome = outcome::of_stored(stored);
            let outranks = self.results.get(&index).is_none_or(|known| rank(outcome) > rank(known.outcome));
            if index < self.mutants.len() && outranks {
                self.results.insert(index, MutantResult { outcome, ..stored.clone() });
            }
        }
    }

    /// Makes no run. A procedure that fails would seem to notice every mistake.
    pub(crate) fn cancel(&mut self) {
        self.waiting.clear();
    }

    /// The next run, if one can be made now. Mutants that are invalid files get their result on the way.
    pub(crate) fn next(&mut self, task: usize) -> Option<Job> {
        while let Some(index) = self.waiting.pop_front() {
            let text = variant(index).text(self.original.text.to_string());
            if let Err(errors) = zipnet_scenarios_format::read_recorded("", &text) {
                self.conclude(index, outcome::of_invalid_file(&errors), &[]);
                continue;
            }

            let seed = self.seeds[self.passed.get(&index).map_or(0, Vec::len)];
            self.running += 1;
            let job = Job::alone(self.path_of(index), text.into(), seed, None);
            return Some(Job { task, part: Part::Mutant(index), ..job });
        }
        None
    }

    /// Records a run of a mutant. `originals` are the runs without any mistake.
    pub(crate) fn take(&mut self, index: usize, outcome: Outcome, originals: &[&RunResult]) {
        let run = match outcome {
            Outcome::Finished(run) => run.without_checkpoints(),
            Outcome::Broken(_) => {
                self.running -= 1;
                self.has_crashed = true;
                return;
            }
            Outcome::Cut => return,
        };
        self.running -= 1;

        let failure = outcome::of_failure(&run, &self.scenario, &self.mutants[index]);
        let mut runs = self.passed.remove(&index).unwrap_or_default();
        runs.push(run);
        match failure {
            Some(judged) => self.conclude(index, judged, &runs),
            None if runs.len() == self.seeds.len() => {
                self.conclude(index, outcome::of_passes(&runs, originals), &runs);
            }
            None => {
                self.passed.insert(index, runs);
                self.waiting.push_front(index);
            }
        }
    }

    fn conclude(&mut self, index: usize, judged: Judged, runs: &[RunResult]) {
        let path = self.path_of(index);
        let result = MutantResult {
            number: count(index + 1),
            mistake: self.mutants[index].describe(&self.scenario),
            required: self.mutants[index].mistake.must_be_noticed(),
            outcome: judged.outcome,
            detail: judged.detail,
            runs: count(runs.len()),
            cpu_s: runs.iter().map(|run| run.cpu_s).sum::<Seconds>(),
            reproduce: runs.last().map(|run| one::reproduce(&path, run.seed, Extra::default(), None)),
        };
        self.results.insert(index, result);
    }

    fn path_of(&self, index: usize) -> PathBuf {
        variant(index).path(Path::new(&self.original.path))
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.waiting.is_empty() && self.running == 0
    }

    /// Whether a run ended without a result, which is a bug in the simulator.
    pub(crate) const fn has_crashed(&self) -> bool {
        self.has_crashed
    }

    /// How many mutants have a result.
    pub(crate) fn done(&self) -> usize {
        self.results.len()
    }

    /// How many mutants have a result in the end.
    pub(crate) fn planned(&self) -> usize {
        self.results.len() + self.waiting.len() + self.running
    }

    /// The steps that the scenario executes, with the results so far.
    pub(crate) fn steps(&self) -> Vec<MutatedStep> {
        steps::judge(&self.scenario, &self.mutants, &self.results)
    }
}

fn variant(index: usize) -> Variant {
    Variant { mutant: Some(count(index + 1)), ..Variant::default() }
}
