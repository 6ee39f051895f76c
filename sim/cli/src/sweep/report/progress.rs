//! Shows the progress of a sweep on standard error: a bar on a terminal, and periodic lines otherwise.

use core::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use zipnet_sim_world::util::count;

use super::lines::{self, Label};
use crate::stopwatch::Stopwatch;
use crate::sweep::mutation::Mutation;
use crate::sweep::task::Task;
use crate::ui::streams::to_stderr;
use crate::ui::terminal;

/// Without a terminal: when the first line is printed, and how long it is until each further one.
const FIRST_LINE: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_secs(30);

/// The columns beside the bar that the label and the counts need.
const BESIDE_BAR: usize = 55;

/// Shows the progress of a sweep.
#[derive(Debug)]
pub(super) struct Progress {
    bar: ProgressBar,
    watch: Stopwatch,
    budget: Option<Duration>,
    next_line: Duration,
}

/// A sweep at one moment.
#[derive(Clone, Copy, Debug)]
struct Position {
    done: u64,
    planned: u64,
    failed: u64,
    elapsed: Duration,
}

impl Progress {
    /// Nothing is shown before the first [`update`](Self::update).
    pub(super) fn new(budget: Option<Duration>) -> Self {
        Self { bar: ProgressBar::no_length(), watch: Stopwatch::start(), budget, next_line: FIRST_LINE }
    }

    /// Redraws the bar, or prints a line if one is due.
    pub(super) fn update(&mut self, tasks: &[Task]) {
        let elapsed = self.watch.elapsed();
        if self.bar.is_hidden() && elapsed < self.next_line {
            return;
        }
        // The runs of a mutant count as one, because their number is not known in advance.
        let mutations = || tasks.iter().filter_map(|task| task.mutation.as_ref());
        let mutants_done = count(mutations().map(Mutation::done).sum());
        let mutants_planned = count(mutations().map(Mutation::planned).sum());
        let position = Position {
            done: mutants_done + tasks.iter().map(|task| count(task.runs())).sum::<u64>(),
            planned: tasks.iter().map(Task::planned).fold(mutants_planned, u64::saturating_add),
            failed: tasks.iter().map(|task| count(task.failed_seeds().count())).sum(),
            elapsed,
        };
        let text = position.describe(self.budget);
        if self.bar.is_hidden() {
            self.next_line = elapsed + INTERVAL;
            return to_stderr(&format!("{} {} {text}", Label::Running.plain(), lines::clock(elapsed.into())));
        }
        // Made anew each time, because the terminal may be resized. `wide_msg` cuts the text off at its edge.
        let width = terminal::width().saturating_sub(BESIDE_BAR).clamp(5, 25);
        let style =
            ProgressStyle::with_template(&format!("{{prefix:.green.bold}} [{{bar:{width}}}] {{wide_msg}}"));
        let current = tasks.iter().find(|task| !task.is_finished()).map_or("", |task| &task.scenario.name);
        self.bar.set_style(style.expect("the template is valid").progress_chars("=> "));
        self.bar.update(|state| {
            state.set_len(position.planned);
            state.set_pos(position.done);
        });
        self.bar.set_prefix(Label::Running.plain());
        self.bar.set_message(format!("{text}: {}", zipnet_reports_format::words::printable(current)));
    }

    /// Takes the bar off the screen while something else is printed.
    pub(super) fn suspend(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }

    /// Removes the bar for good.
    pub(super) fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

impl Position {
    /// `12/420 runs, ETA 1m20s, 3 failed`.
    fn describe(self, budget: Option<Duration>) -> String {
        let mut text = format!("{}/{} runs", self.done, self.planned);
        if let Some(eta) = self.eta(budget) {
            text += &format!(", ETA {}", lines::short_time(eta.into()));
        }
        if self.failed > 0 {
            text += &format!(", {} failed", self.failed);
        }
        text
    }

    /// By the mean of all runs so far. The estimate of indicatif favours the last seconds, and so jumps with each scenario.
    fn eta(self, budget: Option<Duration>) -> Option<Duration> {
        let left = u128::from(self.planned.saturating_sub(self.done));
        let millis = self.elapsed.as_millis().saturating_mul(left).checked_div(self.done.into())?;
        let eta = Duration::from_millis(u64::try_from(millis).unwrap_or(u64::MAX));
        Some(budget.map_or(eta, |budget| eta.min(budget.saturating_sub(self.elapsed))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_eta_follows_the_mean_and_ends_with_the_budget() {
        let position = Position { done: 10, planned: 50, failed: 0, elapsed: Duration::from_secs(20) };
        assert_eq!(position.describe(None), "10/50 runs, ETA 1m20s");
        assert_eq!(Position { done: 0, ..position }.describe(None), "0/50 runs");
        let budget = Some(Duration::from_secs(25));
        assert_eq!(Position { failed: 2, ..position }.describe(budget), "10/50 runs, ETA 5.0s, 2 failed");
    }
}
