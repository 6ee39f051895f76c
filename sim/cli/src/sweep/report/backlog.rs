//! Holds a failed run back until the runs that began before it have ended. Which run of a cluster is explained then
//! does not depend on which one is the fastest.

use std::collections::VecDeque;

use zipnet_reports_format::RunResult;

/// The runs that are under way or wait to be printed, in the order in which they began.
#[derive(Debug, Default)]
pub(super) struct Backlog(VecDeque<Entry>);

#[derive(Debug)]
struct Entry {
    task: usize,
    seed: u64,
    /// `None` while the run is under way.
    failed: Option<RunResult>,
}

impl Backlog {
    pub(super) fn begin(&mut self, task: usize, seed: u64) {
        self.0.push_back(Entry { task, seed, failed: None });
    }

    /// Notes the end of a run, with its result if that is to be printed.
    pub(super) fn end(&mut self, task: usize, seed: u64, failed: Option<RunResult>) {
        let is_meant = |entry: &Entry| entry.task == task && entry.seed == seed && entry.failed.is_none();
        let Some(index) = self.0.iter().position(is_meant) else { return };
        if failed.is_some() {
            self.0[index].failed = failed;
        } else {
            self.0.remove(index);
        }
    }

    /// The next failed run with its task, unless an earlier run is under way.
    pub(super) fn next_in_order(&mut self) -> Option<(usize, RunResult)> {
        let result = self.0.front_mut()?.failed.take()?;
        self.0.pop_front().map(|entry| (entry.task, result))
    }

    /// The next failed run of a task, whatever is under way.
    pub(super) fn next_of(&mut self, task: usize) -> Option<RunResult> {
        let index = self.0.iter().position(|entry| entry.task == task && entry.failed.is_some())?;
        self.0.remove(index)?.failed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::tests::failed;

    #[test]
    fn a_failure_waits_for_earlier_runs_but_not_beyond_the_end_of_its_task() {
        let mut backlog = Backlog::default();
        for (task, seed) in [(0, 0), (0, 1), (1, 2)] {
            backlog.begin(task, seed);
        }
        backlog.end(1, 2, Some(failed(2, "agreement")));
        backlog.end(0, 1, Some(failed(1, "agreement")));
        assert_eq!(backlog.next_in_order(), None);
        assert_eq!(backlog.next_of(1), Some(failed(2, "agreement")));

        backlog.end(0, 0, None);
        assert_eq!(backlog.next_in_order(), Some((0, failed(1, "agreement"))));
        assert_eq!(backlog.next_in_order(), None);
    }
}
