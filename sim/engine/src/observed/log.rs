//! The log of one node: how often it has printed each event, and its newest lines.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};

use zipnet_core::types::time::Time;

use crate::site::NodeReport;

/// How many lines are kept, and how many of them a failure shows.
const LINES_SHOWN: usize = 10;

#[derive(Debug, Default)]
pub(crate) struct NodeLog {
    counts: LineCounts,
    /// The value of `counts` at the latest start.
    counts_at_start: LineCounts,
    /// The first line of each event since the latest start.
    first: BTreeMap<Cow<'static, str>, FirstLine>,
    /// The name of the newest fact of the latest process.
    last_fact: Option<&'static str>,
    newest: VecDeque<(Time, NodeReport)>,
}

/// When an event was first printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FirstLine {
    pub(crate) sequence: u64,
    pub(crate) at: Time,
}

/// By the `event` field: the lines that were printed.
#[derive(Clone, Debug, Default)]
pub(super) struct LineCounts(BTreeMap<Cow<'static, str>, Printed>);

#[derive(Clone, Copy, Debug, Default)]
struct Printed {
    count: u64,
    last_at: Time,
}

impl LineCounts {
    pub(super) fn get(&self, event: &str) -> u64 {
        self.0.get(event).map_or(0, |printed| printed.count)
    }
}

impl NodeLog {
    /// The lines with this event in the whole run.
    pub(crate) fn count(&self, event: &str) -> u64 {
        self.counts.get(event)
    }

    pub(crate) fn count_since_start(&self, event: &str) -> u64 {
        self.count(event).saturating_sub(self.counts_at_start.get(event))
    }

    /// The first line with this event since the latest start.
    pub(crate) fn first(&self, event: &str) -> Option<FirstLine> {
        self.first.get(event).copied()
    }

    /// When this event was last printed.
    pub(crate) fn last_at(&self, event: &str) -> Option<Time> {
        self.counts.0.get(event).map(|printed| printed.last_at)
    }

    /// The newest lines, oldest first.
    pub(crate) fn newest_lines(&self) -> impl Iterator<Item = String> {
        self.newest.iter().map(|(at, line)| {
            let millis = at.0 / 1_000_000;
            format!("{}.{:03} {}", millis / 1_000, millis % 1_000, line.text())
        })
    }

    pub(super) const fn counts(&self) -> &LineCounts {
        &self.counts
    }

    pub(super) fn last_event(&self) -> &'static str {
        self.last_fact.unwrap_or("start")
    }

    pub(super) fn begin_process(&mut self) {
        self.first.clear();
        self.last_fact = None;
        self.counts_at_start.clone_from(&self.counts);
    }

    pub(super) fn count_line(&mut self, line: &NodeReport, sequence: u64, at: Time) {
        let Some(event) = line.name() else { return };
        let printed = self.counts.0.entry(event.clone()).or_default();
        printed.count += 1;
        printed.last_at = at;
        self.first.entry(event).or_insert(FirstLine { sequence, at });
    }

    pub(super) fn keep_line(&mut self, now: Time, line: NodeReport) {
        if let Some(fact) = line.fact() {
            self.last_fact = Some(fact.name());
        }
        if self.newest.len() == LINES_SHOWN {
            self.newest.pop_front();
        }
        self.newest.push_back((now, line));
    }
}
