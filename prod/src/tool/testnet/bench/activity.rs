//! What each node process does per round and per idle second, as counted by Linux or by the node itself.

use core::fmt;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use zipnet_reports_format::run::idle::Meter;

use super::usage::{self, COUNTERS};
use crate::tool::node;
use crate::tool::testnet::processes::Node;

/// By process name and counter.
type Counts = BTreeMap<(String, String), u64>;

/// By process name, then by counter.
type Rates = BTreeMap<String, BTreeMap<String, f64>>;

/// Where counters are read.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// Linux's counters, whose reading costs the nodes nothing.
    System,
    /// The nodes' own counters. Requests cost them CPU time, so timed rounds must not use this.
    Nodes,
}

impl Source {
    /// A node that does not answer has no counters.
    async fn read(self, nodes: &[Node]) -> Counts {
        let mut counts = Counts::new();
        for node in nodes {
            let counters: BTreeMap<String, u64> = match self {
                Self::System => {
                    let counters = node.process().into_iter().flat_map(usage::counters);
                    counters.map(|(counter, count)| (counter.to_owned(), count)).collect()
                }
                Self::Nodes => node::local(&node.folder).page("/counts").await.unwrap_or_default(),
            };
            counts.extend(counters.into_iter().map(|(counter, count)| ((node.name.clone(), counter), count)));
        }
        counts
    }
}

/// A measurement in progress. Idle time begins after the first round that ends.
pub(super) struct Watch {
    source: Source,
    started: Instant,
    before: Counts,
    idle: Meter<(String, String)>,
    is_open: bool,
    /// The CPU time that the readings of idle time have cost this process.
    pub(super) overhead: Duration,
}

impl Watch {
    pub(super) async fn start(source: Source, nodes: &[Node]) -> Self {
        let (started, before) = (Instant::now(), source.read(nodes).await);
        Self { source, started, before, idle: Meter::default(), is_open: true, overhead: Duration::ZERO }
    }

    /// Reports that a round has opened or ended.
    pub(super) fn set_open(&mut self, is_open: bool) {
        self.is_open = is_open;
        self.idle.interrupt();
    }

    /// Takes a reading, if one is due.
    pub(super) async fn look(&mut self, nodes: &[Node]) {
        let now = self.started.elapsed();
        if !self.is_open && self.idle.is_due(now) {
            let before = usage::thread_time();
            self.idle.read(now, self.source.read(nodes).await);
            self.overhead += usage::thread_time().saturating_sub(before);
        }
    }

    pub(super) async fn finish(&self, nodes: &[Node], rounds: usize) -> Activity {
        let mut totals = self.source.read(nodes).await;
        for (key, count) in &mut totals {
            *count = count.saturating_sub(self.before.get(key).copied().unwrap_or_default());
        }
        Activity::new(&totals, rounds, self.idle.counts(), self.idle.time())
    }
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
                rates.entry(key.0.clone()).or_default().insert(key.1.clone(), rate);
            }
            rates
        };
        let idle_s = idle_time.as_secs_f64();
        Self { per_round: rates(totals, rounds as f64), idle_s, per_idle_second: rates(idle, idle_s) }
    }
}

/// The nodes' own counters. The text has the mean of each role, because there are many.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct Counted {
    /// The server that led when the counting ended.
    pub(super) leader: Option<String>,
    #[serde(flatten)]
    pub(super) activity: Activity,
}

impl Counted {
    fn role<'a>(&self, process: &'a str) -> &'a str {
        match (process.rsplit_once('-').map_or(process, |(role, _)| role), &self.leader) {
            (_, Some(leader)) if leader == process => "leader",
            ("server", Some(_)) => "follower",
            (role, _) => role,
        }
    }

    /// The mean rates by role, then by counter. A counter that a process lacks is zero.
    fn means<'a>(&self, rates: &'a Rates) -> BTreeMap<&'a str, BTreeMap<&'a str, f64>> {
        let mut means: BTreeMap<&str, BTreeMap<&str, f64>> = BTreeMap::new();
        for (process, counters) in rates {
            let role = self.role(process);
            let processes = rates.keys().filter(|other| self.role(other) == role).count();
            for (counter, rate) in counters {
                *means.entry(role).or_default().entry(counter).or_default() += rate / processes as f64;
            }
        }
        means
    }
}

impl fmt::Display for Counted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let idle = self.means(&self.activity.per_idle_second);
        for (role, counters) in self.means(&self.activity.per_round) {
            writeln!(f, "{role:<30} {:>11} {:>16}", "per round", "per idle second")?;
            for (counter, rate) in counters {
                let idle = idle.get(role).and_then(|idle| idle.get(counter));
                let idle = idle.map_or_else(|| "-".to_owned(), |rate| format!("{rate:.2}"));
                writeln!(f, "  {counter:<28} {rate:>11.2} {idle:>16}")?;
            }
        }
        Ok(())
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
            counts
                .iter()
                .map(|(counter, count)| (("server-1".to_owned(), (*counter).to_owned()), *count))
                .collect()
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

    #[test]
    fn the_nodes_own_counts_are_shown_as_the_mean_of_each_role() {
        let counts = |counts: &[(&str, &str, u64)]| -> Counts {
            counts
                .iter()
                .map(|&(name, counter, count)| ((name.to_owned(), counter.to_owned()), count))
                .collect()
        };
        let totals = counts(&[
            ("server-1", "sent propose", 12),
            ("server-1", "syncs", 30),
            ("server-2", "syncs", 26),
            ("server-3", "syncs", 18),
        ]);
        let idle = counts(&[("server-1", "sent propose", 4)]);
        let activity = Activity::new(&totals, 2, &idle, Duration::from_secs(4));
        let text = "\
follower                         per round  per idle second
  sent propose                        3.00             0.50
  syncs                              12.00             0.00
leader                           per round  per idle second
  syncs                              13.00             0.00
";
        assert_eq!(Counted { leader: Some("server-2".to_owned()), activity }.to_string(), text);
    }
}
