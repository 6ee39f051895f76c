//! Shrinks a failing run to a minimal scenario that fails in the same way.
//!
//! First, everything drawn from the seed is made explicit, including the run's choices. Then choices and parts are removed
//! in turns, large chunks first, while the same property fails in the same way at a node of the same role (delta debugging,
//! Zeller and Hildebrandt, 2002).
//!
//! A step that fails by an operator's mistake also fails in many scenarios that lack the mistake, for example if a node is never
//! started. So the actions and settings without which the original run holds are found first, and are kept. So is the rest
//! of a written procedure that fails with other seeds too.
//!
//! - `mistakes`: those actions and settings, and that procedure
//! - `choices`: reductions of the recorded choices
//! - `parts`: reductions of the rest of the scenario

use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;
use std::path::{Path, PathBuf};

use clap::Args;
use zipnet_reports_format::words::counted;
use zipnet_reports_format::{Exit, RunResult, Verdict};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::choice::Choice;
use zipnet_scenarios_format::value::Span;
use zipnet_sim_simulated as simulated;
use zipnet_sim_world::chance;

use crate::search::failing::{self, Failure};
use crate::stopwatch::Stopwatch;
use crate::sweep::process::{self, Fence, Job, Outcome};
use crate::sweep::report::describe;
use crate::sweep::variant::Variant;
use crate::sweep::{cores, one, selection};
use crate::ui::streams::{fail, shown, to_stderr, to_stdout};
use crate::ui::{terminal, values};

mod choices;
mod mistakes;
mod parts;

use mistakes::{Procedure, Suspect};

/// Seeds whose faults are tried if a failure seems to need the exact timing of its own.
const OTHER_SEEDS: u64 = 40;

/// Up to this many mistakes, each smaller case is checked to still depend on them.
const VERIFIED_MAX: usize = 3;

/// The most choices that are printed, which is about one screen.
const SHOWN_MAX: usize = 20;

/// How much later a smaller case may fail, in milliseconds, on top of half the failure's time.
const LATER: u64 = 10_000;

/// What to shrink.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    failing: failing::Flags,
    /// Where to write the minimal scenario; its trace goes beside it [default: FILE-shrunk.toml, in this folder].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// How many runs to execute in parallel [default: one per core].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Start no run after this time and keep the smallest case so far, for example 90s or 10m.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = values::budget)]
    wall_budget: Duration,
    /// Also remove actions and nodes from a written procedure that fails with other seeds too.
    #[arg(long)]
    remove_actions: bool,
}

/// Shrinks a failing run, then prints and writes the minimal scenario.
pub(crate) fn run(flags: &Flags) -> Exit {
    let shrink = || {
        let job = flags.failing.job()?;
        let out = flags.out.clone().unwrap_or_else(|| failing::named_after(&job.scenario, "shrunk"));
        flags.failing.prepare(&out)?;
        let mut shrinker = Shrinker::new(&job, flags.jobs.map_or_else(cores, usize::from))?;
        shrinker.keeps_procedure &= !flags.remove_actions;
        // Write the unshrunk case first, to detect an unwritable path before hours of work.
        shrinker.write(&out)?;
        shrinker.shrink(flags.wall_budget);
        shrinker.keep(&out)
    };
    shrink().err().unwrap_or(Exit::Held)
}

/// The inputs of a run.
#[derive(Clone)]
struct Case {
    scenario: Scenario,
    seed: u64,
    /// The time at which a candidate run is abandoned if it has not failed yet.
    ends: Span,
}

impl Case {
    fn choices(&self) -> &[Choice] {
        self.scenario.choices.as_deref().unwrap_or_default()
    }

    fn with(&self, choices: Vec<Choice>) -> Self {
        Self { scenario: Scenario { choices: Some(choices), ..self.scenario.clone() }, ..*self }
    }

    fn without(&self, suspect: &Suspect) -> Option<Self> {
        Some(Self { scenario: suspect.removed_from(&self.scenario)?, ..*self })
    }

    /// This case with only the choices that its run actually made. An aborted run reports none.
    fn as_made(&self, result: Option<&RunResult>) -> Self {
        let Some(result) = result else { return self.clone() };
        let ends = Span::from_millis(result.simulated_s.millis() / 2 * 3 + LATER);
        // A run that hit a limit would also hit a lower one.
        let ends = ends.filter(|_| result.verdict != Verdict::Inconclusive).unwrap_or(Span::MAX);
        Self { ends, ..self.with(chance::read(&result.choices)) }
    }
}

/// The smallest case so far, and the runs that look for a smaller one.
pub(crate) struct Shrinker {
    /// The original failing run.
    first: Job,
    failure: Failure,
    case: Case,
    /// How many steps the original run began.
    reached: usize,
    /// Removing any one of these makes the original run pass.
    mistakes: Vec<Suspect>,
    /// Whether [`Procedure`] applies. Generated steps are there to be reduced.
    keeps_procedure: bool,
    procedure: Option<Procedure>,
    jobs: usize,
    watch: Stopwatch,
    budget: Duration,
    runs: AtomicU64,
    /// Candidates that were rejected because they failed in another way.
    otherwise: AtomicU64,
}

impl Shrinker {
    /// Starts from a failing run. Prints an error if the run cannot be executed or passes.
    pub(crate) fn new(job: &Job, jobs: usize) -> Result<Self, Exit> {
        let scenario = selection::parse(&job.scenario, &job.text).map_err(failing::refuse)?;
        let keeps_procedure = scenario.generated.is_none();
        let (decided, _) = one::decided(&scenario, job.seed, job.extra);
        let scenario = simulated::resolve(&decided, job.seed).scenario().clone();
        let (failure, result) =
            failing::made(&Job { choices: true, ..job.clone() }).ok_or_else(|| failing::holds(job))?;
        // The steps of a `for_each` have a node's name appended to their id.
        let has_begun = |id: &str| {
            result.as_ref().is_none_or(|it| it.steps.iter().any(|step| step.id.split('[').next() == Some(id)))
        };
        Ok(Self {
            reached: scenario.steps.iter().rposition(|step| has_begun(&step.id)).map_or(0, |last| last + 1),
            first: job.clone(),
            failure,
            case: Case { scenario, seed: job.seed, ends: Span::MAX }.as_made(result.as_ref()),
            mistakes: Vec::new(),
            keeps_procedure,
            procedure: None,
            jobs,
            watch: Stopwatch::start(),
            budget: Duration::MAX,
            runs: AtomicU64::new(1),
            otherwise: AtomicU64::new(0),
        })
    }

    /// Shrinks within the time budget, and prints what remains.
    pub(crate) fn shrink(&mut self, budget: Duration) {
        self.budget = budget;
        let before = (self.case.choices().len(), parts::size(&self.case.scenario));
        self.find_mistakes();
        // This rarely changes the run, so it succeeds even if the budget allows nothing else.
        let later = parts::Part::Tables(parts::Table::Steps, self.reached..self.case.scenario.steps.len());
        self.take_first(&[later], |this, part| {
            Some(Case { scenario: parts::without(&this.case.scenario, part)?, ..this.case })
        });
        self.calm();
        while self.fewer_choices() | self.fewer_parts() | self.simpler_choices() {}
        let Case { scenario, .. } = &self.case;
        let (choices, parts) = (self.case.choices(), parts::size(scenario));
        to_stdout(&format!(
            "{} of {} choices and {parts} of {} parts remain after {}; {} failed differently and were discarded",
            choices.len(),
            before.0,
            before.1,
            counted(self.runs.load(Relaxed), "run"),
            self.otherwise.load(Relaxed),
        ));
        if self.is_spent() {
            to_stdout("The wall budget ran out, so the result may not be minimal.");
        }
        if !self.mistakes.is_empty() {
            to_stdout("Likely mistakes, or actions that were not undone (the failure needs each of them):");
            self.mistakes.iter().for_each(|mistake| to_stdout(&terminal::wrap("    ", &mistake.to_string())));
        }
        if self.procedure.is_some() {
            to_stdout("Other seeds fail too, so the procedure's actions and nodes were kept.");
            to_stdout("To remove them as well, run shrink with --remove-actions.");
        }
        to_stdout("What remains:");
        for step in scenario.steps.iter().take(SHOWN_MAX) {
            let verbs = step.acts.iter().map(|act| act.verb.verb());
            let verbs = verbs.chain(step.untils.iter().map(|until| until.condition.verb()));
            let verbs: Vec<_> = verbs.chain(step.checks.iter().map(|check| check.verb.verb())).collect();
            to_stdout(&format!("    step {}: {}", step.id, verbs.join(", ")));
        }
        choices.iter().take(SHOWN_MAX).for_each(|choice| to_stdout(&format!("    {choice}")));
        if choices.len().max(scenario.steps.len()) > SHOWN_MAX {
            to_stdout("    …");
        }
    }

    /// Whether it has found a mistake or a minimal case. In any other case, nearly every removal shifts the timing.
    pub(crate) fn is_conclusive(&self) -> bool {
        !self.mistakes.is_empty() || !self.is_spent()
    }

    /// Describes one removal that makes the smallest case pass: a mistake, the latest choice that suffices, or else
    /// the latest act.
    pub(crate) fn nearest_that_holds(&self) -> Option<String> {
        if let Some(mistake) = self.mistakes.first() {
            return Some(mistake.to_string());
        }
        let all = self.case.choices();
        let choices = all.iter().enumerate().rev().take(SHOWN_MAX).map(|(place, choice)| {
            (
                format!("the choice `{choice}`"),
                self.case.with(choices::Cut::Span(place..place + 1).apply(all)),
            )
        });
        let acts = mistakes::suspects(&self.case.scenario).into_iter().take(SHOWN_MAX);
        let acts = acts.filter_map(|suspect| Some((suspect.to_string(), self.case.without(&suspect)?)));
        let jobs = choices.chain(acts).map(|(what, case)| (what, self.job(&case)));
        let sound = |defect| (format!("the defect {defect}"), Job { defect: None, ..self.job(&self.case) });
        let mut jobs = jobs.chain(self.first.defect.as_ref().map(sound));
        jobs.find(|(_, job)| self.is_without_failure(failing::made(job))).map(|(what, _)| what)
    }

    /// Writes the smallest case as a scenario with its trace beside it, and prints how it fails.
    pub(crate) fn keep(&self, out: &Path) -> Result<(), Exit> {
        let trace = failing::trace_beside(out);
        let path = Variant::split(&self.first.scenario).0.path_of_derived(out);
        let alone =
            Job::alone(path.clone(), self.write(out)?.into(), self.case.seed, self.first.defect.clone());
        let fence = Fence::default();
        if let Outcome::Finished(result) = process::run(&Job { trace: Some(trace.clone()), ..alone }, &fence)
        {
            if result.failure.is_none() {
                let reason =
                    format!("the failure does not recur in {}, so use the original scenario", shown(out));
                return Err(fail(Exit::Inconclusive, reason));
            }
            to_stdout(&describe(&result));
            if let Some(said) = fence.unwritten() {
                to_stderr(said.trim_end());
                return Err(Exit::Configuration);
            }
            to_stdout(&format!("written: {} and {}", shown(out), shown(&trace)));
        }
        to_stdout(&one::reproduce(
            &path,
            self.case.seed,
            one::Extra::default(),
            self.first.defect.as_deref(),
        ));
        Ok(())
    }

    /// Writes the smallest case as a scenario, and returns its text.
    pub(crate) fn write(&self, out: &Path) -> Result<String, Exit> {
        let title = format!("Shrunk from {}, seed {}", self.first.scenario.display(), self.first.seed);
        let seeds = vec![self.case.seed];
        let text = Scenario { title, runbook: None, seeds, ..self.case.scenario.clone() }.to_toml();
        std::fs::write(out, &text).map(|()| text).map_err(|reason| {
            to_stderr(&format!("error: failed to write {}: {reason}", shown(out)));
            Exit::Configuration
        })
    }

    fn is_spent(&self) -> bool {
        self.watch.elapsed() >= self.budget
    }

    /// Whether a run in which something was removed no longer has the failure. Without an action, a step may have
    /// nothing to wait for, or the procedure may only be unfinished.
    fn is_without_failure(&self, run: Option<(Failure, Option<RunResult>)>) -> bool {
        let Some((failure, result)) = run else { return true };
        let Some(result) = result else { return false };
        let has_ended = result.steps.iter().all(|step| step.ended_s.is_some());
        let is_only_unfinished = failure.is_leftover() && !self.failure.is_leftover();
        has_ended && (result.verdict == Verdict::Inconclusive || is_only_unfinished)
    }

    /// Any change may hide a timing-dependent failure, so this handles only failures that other seeds reproduce.
    fn find_mistakes(&mut self) {
        let drawn = Scenario { choices: None, ..self.case.scenario.clone() };
        let run = |case: &Case| {
            self.runs.fetch_add(1, Relaxed);
            failing::made(&self.job(case))
        };
        let fails = |offset: u64| {
            let case =
                Case { scenario: drawn.clone(), seed: self.case.seed.wrapping_add(offset), ..self.case };
            run(&case).is_some_and(|(failure, _)| failure.is_at(&self.failure))
        };
        if self.first.defect.is_some() || !(1..=2).all(fails) {
            return;
        }
        let holds = |suspect: &Suspect| {
            self.case.without(suspect).is_some_and(|case| self.is_without_failure(run(&case)))
        };
        let suspects = mistakes::suspects(&self.case.scenario);
        let held =
            process::in_parallel(&suspects, self.jobs, || self.watch.elapsed() < self.budget / 2, holds);
        for (suspect, _) in suspects.into_iter().zip(held).filter(|(_, holds)| *holds) {
            if !self.mistakes.iter().any(|known| known.overlaps(&suspect)) {
                self.mistakes.push(suspect);
            }
        }
        let is_in_steps = |it: &Suspect| !it.is_routine() && !matches!(it, Suspect::Topology { .. });
        if self.mistakes.iter().any(is_in_steps) {
            self.mistakes.retain(|mistake| !mistake.is_routine());
        }
        self.procedure = self.keeps_procedure.then(|| Procedure::new(&self.case.scenario, &self.mistakes));
    }

    /// Tries to drop message and disk timing, which makes up nearly all choices. That shifts every event, so a
    /// fault may miss its window; the faults of another seed may hit one.
    fn calm(&mut self) {
        let seeds = core::iter::once(None).chain((0..OTHER_SEEDS).map(Some)).collect::<Vec<_>>();
        self.take_first(&seeds, |this, seed| {
            let Some(seed) = *seed else { return Some(this.case.with(choices::calm(this.case.choices()))) };
            let drawn = Case {
                scenario: Scenario { choices: None, ..this.case.scenario.clone() },
                seed,
                ..this.case
            };
            let result = process::again(&this.attempt(&drawn), None, &Fence::default()).ok()?;
            Some(drawn.with(choices::calm(&chance::read(&result.choices))))
        });
    }

    fn fewer_choices(&mut self) -> bool {
        self.pass(
            |case| choices::cuts(case.choices()),
            |case, cut| Some(case.with(cut.apply(case.choices()))),
        )
    }

    fn simpler_choices(&mut self) -> bool {
        self.pass(|case| choices::simpler(case.choices()), |case, simpler| Some(case.with(simpler.clone())))
    }

    fn fewer_parts(&mut self) -> bool {
        let without =
            |case: &Case, part: &_| Some(Case { scenario: parts::without(&case.scenario, part)?, ..*case });
        self.pass(|case| parts::parts(&case.scenario), without)
    }

    /// Tries every change once. Returns whether any was taken.
    fn pass<T: Sync>(
        &mut self,
        changes: impl Fn(&Case) -> Vec<T>,
        apply: impl Fn(&Case, &T) -> Option<Case> + Sync,
    ) -> bool {
        let (mut at, mut is_smaller) = (0, false);
        loop {
            let changes = changes(&self.case);
            let rest = changes.get(at..).unwrap_or_default();
            let Some(place) = self.take_first(rest, |this, change| apply(&this.case, change)) else {
                return is_smaller;
            };
            // The next change now has this index.
            (at, is_smaller) = (at + place, true);
        }
    }

    /// Applies the first of these changes that preserves the failure, and returns its index.
    fn take_first<T: Sync>(
        &mut self,
        changes: &[T],
        apply: impl Fn(&Self, &T) -> Option<Case> + Sync,
    ) -> Option<usize> {
        let is_found = AtomicBool::new(false);
        let goes_on = || !is_found.load(Relaxed) && !self.is_spent();
        let tried = process::in_parallel(changes, self.jobs, goes_on, |change| {
            self.fails_alike(&apply(self, change)?).inspect(|_| is_found.store(true, Relaxed))
        });
        let (place, case) = tried.into_iter().enumerate().find_map(|(place, case)| Some((place, case?)))?;
        self.case = case;
        Some(place)
    }

    fn fails_alike(&self, case: &Case) -> Option<Case> {
        let corrected: Vec<_> =
            self.mistakes.iter().map(|mistake| case.without(mistake)).collect::<Option<_>>()?;
        if self.procedure.as_ref().is_some_and(|procedure| !procedure.is_in(&case.scenario)) {
            return None;
        }
        let job = self.attempt(case);
        let (failure, result) = failing::made(&job)?;
        // A step that waits for a node also fails if the node's start is removed. The defect does not cause that.
        let fails_anyway = || {
            let sound = || failing::made(&Job { defect: None, ..self.attempt(case) });
            job.defect.is_some() && sound().is_some_and(|(other, _)| other == failure)
        };
        let fails_corrected =
            |case: &Case| failing::made(&self.attempt(case)).is_some_and(|(other, _)| other.is_at(&failure));
        if failure != self.failure
            || fails_anyway()
            || corrected.iter().take(VERIFIED_MAX).any(fails_corrected)
        {
            let is_given_up = result.is_some_and(|result| result.verdict == Verdict::Inconclusive);
            self.otherwise.fetch_add((!is_given_up).into(), Relaxed);
            return None;
        }
        Some(case.as_made(result.as_ref()))
    }

    /// The run of a case, to be given up if it does not fail in time.
    fn attempt(&self, case: &Case) -> Job {
        self.runs.fetch_add(1, Relaxed);
        let mut case = case.clone();
        let limit = &mut case.scenario.limits.time_limit;
        *limit = case.ends.min(*limit);
        Job { choices: true, ..self.job(&case) }
    }

    fn job(&self, case: &Case) -> Job {
        Job::alone(
            self.first.scenario.clone(),
            case.scenario.to_toml().into(),
            case.seed,
            self.first.defect.clone(),
        )
    }
}
