//! What each node process does per round and per idle second, as far as Linux counts it.

use core::fmt;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use zipnet_reports::idle::Meter;

use super::usage::{self, COUNTERS};
use crate::tool::testnet::processes::Node;

/// By process name and counter.
type Counts = BTreeMap<(String, &'static str), u64>;

/// By process name, then by counter.
type Rates = BTreeMap<String, BTreeMap<String, f64>>;

/// A measurement in progress. Idle time begins after the first round that ends.
pub(super) struct Watch {
    started: Instant,
    before: Counts,
    idle: Meter<(String, &'static str)>,
    is_open: bool,
    /// The CPU time that the readings of idle time have cost this process.
    pub(super) overhead: Duration,
}

impl Watch {
    pub(super) fn start(nodes: &[Node]) -> Self {
        let (started, before) = (Instant::now(), read(nodes));
        Self { started, before, idle: Meter::default(), is_open: true, overhead: Duration::ZERO }
    }

    /// Reports that a round has opened or ended.
    pub(super) fn set_open(&mut self, is_open: bool) {
        self.is_open = is_open;
        self.idle.interrupt();
    }

    /// Takes a reading, if one is due.
    pub(super) fn look(&mut self, nodes: &[Node]) {
        let now = self.started.elapsed();
        if !self.is_open && self.idle.is_due(now) {
            let before = usage::thread_time();
            self.idle.read(now, read(nodes));
            self.overhead += usage::thread_time().saturating_sub(before);
        }
    }

    pub(super) fn finish(&self, nodes: &[Node], rounds: usize) -> Activity {
        let mut totals = read(nodes);
        for (key, count) in &mut totals {
            *count = count.saturating_sub(self.before.get(key).copied().unwrap_or_default());
        }
        Activity::new(&totals, rounds, self.idle.counts(), self.idle.time())
    }
}

fn read(nodes: &[Node]) -> Counts {
    let mut counts = Counts::new();
    for node in nodes {
        let counters = node.process().into_iter().flat_map(usage::counters);
        counts.extend(counters.map(|(counter, count)| ((node.name.clone(), counter), count)));
    }
    counts
}

/// The rates of the measured rounds. A counter that the system does not provide is missing.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct Activity {
    /// Includes the time between rounds.
    per_round: Rates,
    idle_s: f64,
    /// Empty if there was no idle time.
    per_idle_second: Rates,
}

impl Activity {
    fn new(totals: &Counts, rounds: usize, idle: &Counts, idle_time: Duration) -> Self {
        let rates = |counts: &Counts, divisor: f64| {
            let mut rates = Rates::new();
            for key in totals.keys().filter(|_| divisor > 0.0) {
                let rate = counts.get(key).copied().unwrap_or_default() as f64 / divisor;
                rates.entry(key.0.clone()).or_default().insert(key.1.to_owned(), rate);
            }
            rates
        };
        let idle_s = idle_time.as_secs_f64();
        Self { per_round: rates(totals, rounds as f64), idle_s, per_idle_second: rates(idle, idle_s) }
    }
}

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let idle = format!("per idle second, over {:.1} s", self.idle_s);
        for (title, rates) in [("per round", &self.per_round), (idle.as_str(), &self.per_idle_second)] {
            if rates.is_empty() {
                continue;
            }
            write!(f, "{title:<30}")?;
            COUNTERS.iter().try_for_each(|(_, heading)| write!(f, " {heading:>11}"))?;
            for (name, rates) in rates {
                write!(f, "\n  {name:<28}")?;
                for (counter, _) in COUNTERS {
                    let rate = rates.get(counter).map_or_else(|| "-".to_owned(), |rate| format!("{rate:.1}"));
                    write!(f, " {rate:>11}")?;
                }
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_divided_by_rounds_and_by_idle_time() {
        let counts = |counts: &[(&'static str, u64)]| -> Counts {
            counts.iter().map(|(counter, count)| (("server-1".to_owned(), *counter), *count)).collect()
        };
        let totals = counts(&[("cpu_us", 9_000), ("wakeups", 50), ("write_calls", 8)]);
        let idle = counts(&[("cpu_us", 1_000), ("wakeups", 10)]);
        let per_round = "\
per round                           CPU µs    wake-ups write calls  disk bytes
  server-1                          2250.0        12.5         2.0           -
";
        let per_second = "\
per idle second, over 2.5 s         CPU µs    wake-ups write calls  disk bytes
  server-1                           400.0         4.0         0.0           -
";
        let text = |time| Activity::new(&totals, 4, &idle, time).to_string();
        assert_eq!(text(Duration::from_millis(2_500)), [per_round, per_second].concat());
        assert_eq!(text(Duration::ZERO), per_round);
    }
}
