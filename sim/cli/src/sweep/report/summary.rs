//! The counts of a scenario and of a whole sweep, as they are printed.

use zipnet_reports_format::words::counted;
use zipnet_reports_format::{Exit, RunResult, Seconds, Verdict};
use zipnet_sim_world::util::count;

use super::lines::short_time;
use crate::sweep::Options;
use crate::sweep::judge::Judgement;
use crate::sweep::task::Task;

/// Sums over scenarios. A run that searches for a planted defect counts as passed unless it crashes: the search is judged as a
/// whole, by a check.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally {
    pub(super) scenarios: u64,
    scenarios_passed: u64,
    scenarios_inconclusive: u64,
    /// Scenarios that were stopped early, and have no failed run.
    unfinished: u64,
    pub(super) runs: u64,
    runs_failed: u64,
    /// Among those that failed.
    runs_inconclusive: u64,
    /// Failed checks over all seeds of a scenario.
    checks_failed: u64,
    defects: u64,
    defects_found: u64,
    pub(super) repeated: u64,
    pub(super) unlinked: u64,
    /// One if the sweep as a whole lacks evidence, such as a shard.
    pub(super) lacking: u64,
    events: u64,
    pub(super) simulated: Seconds,
    pub(super) cpu: Seconds,
}

impl Tally {
    /// Adds a scenario.
    pub(super) fn add(&mut self, task: &Task, judgement: &Judgement) {
        let runs = |test: fn(&RunResult) -> bool| count(task.results().filter(|result| test(result)).count());
        let unfinished = u64::from(!task.is_finished());
        self.scenarios += 1;
        self.scenarios_passed += u64::from(judgement.exit == Exit::Held);
        self.scenarios_inconclusive += u64::from(judgement.exit == Exit::Inconclusive);
        self.unfinished += if task.failed_seeds().next().is_none() { unfinished } else { 0 };
        self.runs += count(task.runs());
        self.runs_failed += count(task.failed_seeds().count());
        self.runs_inconclusive +=
            count(task.sweep.results().filter(|result| result.verdict == Verdict::Inconclusive).count());
        // Being unfinished is a finding too.
        self.checks_failed += count(judgement.findings.len()) - unfinished;
        self.defects += u64::from(task.hunt.is_some());
        self.defects_found += u64::from(task.hunt.as_ref().is_some_and(|hunt| hunt.is_found()));
        self.repeated += runs(|result| result.repeated);
        self.unlinked += runs(|result| result.unlinked);
        self.events = self.events.saturating_add(task.events());
        self.simulated = self.simulated + task.results().map(|result| result.simulated_s).sum();
        self.cpu = self.cpu + task.results().map(|result| result.cpu_s).sum();
    }

    /// The runs that passed.
    pub(super) fn passed(&self) -> u64 {
        self.runs - self.runs_failed
    }

    /// The runs and checks that failed, and the scenarios that did not finish.
    pub(super) fn failed(&self) -> u64 {
        self.runs_failed + self.checks_failed + self.unfinished + self.lacking
    }

    /// Whether a run or a check failed.
    pub(super) fn has_failures(&self) -> bool {
        self.runs_failed + self.checks_failed > 0
    }

    /// The last column of a scenario's line, if only that scenario was added.
    pub(super) fn column(&self, planned: u64) -> String {
        match self {
            Self { runs_failed: 1.., .. } => format!("{} of {} failed", self.runs_failed, self.runs),
            Self { checks_failed: 1.., .. } => format!("{} failed", counted(self.checks_failed, "check")),
            Self { unfinished: 1.., runs: 0, .. } => "not run".to_owned(),
            Self { unfinished: 1.., .. } => format!("{} of {planned} run", self.runs),
            _ => format!("{} passed", self.runs),
        }
    }

    /// The lines of the summary. What they call failed below the first one adds up to [`failed`](Self::failed).
    pub(super) fn summary(&self, options: &Options) -> Vec<String> {
        let is_live = options.live.is_some();
        let unless_zero = |count: u64, text: String| (count > 0).then_some(text);
        let split = |all: u64, what: &str, passed: u64, inconclusive: u64| {
            let failed = unless_zero(all - passed, format!(", {} failed", all - passed)).unwrap_or_default();
            let inconclusive = unless_zero(inconclusive, format!(" ({inconclusive} of them inconclusive)"));
            format!("{}: {passed} passed{failed}{}", counted(all, what), inconclusive.unwrap_or_default())
        };
        let (time, cpu) = (short_time(self.simulated), short_time(self.cpu));
        [
            Some(split(self.scenarios, "scenario", self.scenarios_passed, self.scenarios_inconclusive)),
            Some(split(self.runs, "run", self.passed(), self.runs_inconclusive)),
            unless_zero(
                self.checks_failed,
                format!("{} over all seeds failed", counted(self.checks_failed, "check")),
            ),
            unless_zero(
                self.unfinished,
                format!("{} counted as failed", counted(self.unfinished, "unfinished scenario")),
            ),
            unless_zero(self.lacking, "1 check of the whole sweep failed".to_owned()),
            unless_zero(
                self.defects,
                format!("{} of {} found", self.defects_found, counted(self.defects, "planted defect")),
            ),
            (options.verbose && self.repeated > 0)
                .then(|| format!("{} repeated to check determinism", counted(self.repeated, "run"))),
            (options.verbose && self.unlinked > 0 || options.unlink)
                .then(|| format!("{} repeated to check unlinkability", counted(self.unlinked, "run"))),
            // CI scripts read this line.
            (!is_live).then(|| format!("{} events in all", self.events)),
            Some(format!(
                "{time} {}, {cpu} of CPU time",
                if is_live { "on real processes" } else { "simulated" }
            )),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::choice::{Choice, Seeds};
    use crate::sweep::judge::judge;
    use crate::sweep::process::Outcome;
    use crate::sweep::selection::{Demand, Selected};
    use crate::sweep::tests::{options, plain, result};

    #[test]
    fn the_counts_add_up() {
        let (held, violated) = (Verdict::Held, Verdict::Violated);
        let never =
            Selected { sometimes: vec![Demand { id: "x".into(), say: "X.".into(), line: 1 }], ..plain() };
        let mut all = Tally::default();
        for (scenario, verdicts, column) in [
            (plain(), &[held; 6][..], "6 passed"),
            (plain(), &[held, violated, held, Verdict::Inconclusive, held, held], "2 of 6 failed"),
            (never, &[held; 6], "1 check failed"),
            (plain(), &[held; 2], "2 of 6 run"),
            (plain(), &[], "not run"),
        ] {
            let mut task =
                Task::new(scenario, &Options { seeds: Choice::Sweep(Seeds::count(6)), ..options() });
            for verdict in verdicts {
                let job = task.next(0).unwrap();
                task.take(&job, Outcome::Finished(Box::new(result(job.seed, *verdict))));
            }
            let mut one = Tally::default();
            one.add(&task, &judge(&task, None));
            assert_eq!(one.column(task.planned()), column);
            all.add(&task, &judge(&task, None));
        }
        let expected = [
            "5 scenarios: 1 passed, 4 failed (3 of them inconclusive)",
            "20 runs: 18 passed, 2 failed (1 of them inconclusive)",
            "1 check over all seeds failed",
            "2 unfinished scenarios counted as failed",
            "20000 events in all",
            "20m00s simulated, 2.0s of CPU time",
        ];
        assert_eq!(all.summary(&options()), expected);
        assert_eq!((all.passed(), all.failed()), (18, 2 + 1 + 2));
    }
}
