//! Groups similar failures into clusters, so that only one run of each needs investigating.

use core::cmp::Reverse;
use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use zipnet_reports_format::words::{counted, counted_len, printable};
use zipnet_reports_format::{ClusterResult, Failure, Finding, RunResult, Trend, Verdict};

/// Failing runs, grouped by how they failed. The order in which they are added makes no difference.
#[derive(Clone, Debug, Default)]
pub struct Clusters {
    failing: BTreeMap<Alike, Cluster>,
    /// The trend of each current or earlier cluster, if earlier results were given.
    trends: BTreeMap<Alike, Trend>,
    /// The same in each of its scenarios.
    by_scenario: BTreeMap<Alike, BTreeMap<String, Trend>>,
}

/// The key by which failures are clustered.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Alike {
    /// The verdict of the runs.
    pub verdict: Verdict,
    /// The property, expectation or step that was not met.
    pub property: String,
    /// The role of the node at which the failure was detected: `server` for `server-2`.
    pub role: Option<String>,
    /// The planted defect, if any.
    pub defect: Option<String>,
}

/// Failures that are alike.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// The number of failing runs.
    pub runs: u64,
    /// The files of their scenarios.
    pub scenarios: BTreeSet<String>,
    /// The run that failed after the fewest events.
    pub smallest: Example,
}

/// One run of a cluster.
#[derive(Clone, Debug)]
pub struct Example {
    /// The file of its scenario.
    pub scenario: String,
    /// Its seed.
    pub seed: u64,
    /// The hash chain over its events.
    pub chain: String,
    /// How the run failed.
    pub failure: Failure,
}

impl Alike {
    /// How a run failed, if it did.
    #[must_use]
    pub fn of(run: &RunResult) -> Option<Self> {
        let failure = run.failure.as_ref()?;
        let role = failure.node.as_deref().map(|node| node.trim_end_matches(|c: char| !c.is_alphabetic()));
        Some(Self {
            verdict: run.verdict,
            property: failure.property.clone(),
            role: role.map(str::to_owned),
            defect: run.defect.clone(),
        })
    }
}

impl From<&ClusterResult> for Alike {
    fn from(cluster: &ClusterResult) -> Self {
        let ClusterResult { verdict, property, role, defect, .. } = cluster;
        Self { verdict: *verdict, property: property.clone(), role: role.clone(), defect: defect.clone() }
    }
}

impl From<&Finding> for Alike {
    fn from(finding: &Finding) -> Self {
        Self { verdict: finding.verdict, property: finding.property.clone(), role: None, defect: None }
    }
}

impl Clusters {
    /// Adds a run. A run that did not fail is ignored.
    pub fn add(&mut self, run: &RunResult) {
        let (Some(alike), Some(failure)) = (Alike::of(run), &run.failure) else { return };
        let example = || Example {
            scenario: run.scenario.clone(),
            seed: run.seed,
            chain: run.chain.clone(),
            failure: failure.clone(),
        };
        let empty = || Cluster { runs: 0, scenarios: BTreeSet::new(), smallest: example() };
        let Cluster { runs, scenarios, smallest } = self.failing.entry(alike).or_insert_with(empty);
        *runs += 1;
        scenarios.insert(run.scenario.clone());
        if (failure.event, &run.scenario, run.seed)
            < (smallest.failure.event, &smallest.scenario, smallest.seed)
        {
            *smallest = example();
        }
    }

    /// Leaves out the runs in which this defect was planted.
    pub(crate) fn forget(&mut self, defect: &str) {
        self.failing.retain(|alike, _| alike.defect.as_deref() != Some(defect));
    }

    /// How many runs failed.
    #[must_use]
    pub fn runs(&self) -> u64 {
        self.failing.values().map(|cluster| cluster.runs).sum()
    }

    /// All clusters, the largest first.
    #[must_use]
    pub fn by_size(&self) -> Vec<(&Alike, &Cluster)> {
        let mut all: Vec<_> = self.failing.iter().collect();
        all.sort_by_key(|(_, cluster)| Reverse(cluster.runs));
        all
    }

    /// Records how a cluster compares with earlier results.
    pub(crate) fn mark(&mut self, cluster: &ClusterResult) {
        self.trends.extend(cluster.trend.map(|trend| (cluster.into(), trend)));
        self.by_scenario.insert(cluster.into(), cluster.trends.clone());
    }

    pub(crate) fn trend(&self, alike: &Alike) -> Option<Trend> {
        self.trends.get(alike).copied()
    }

    /// The trend of a scenario's check over all seeds.
    pub(crate) fn trend_of(&self, scenario: &str, finding: &Finding) -> Option<Trend> {
        self.by_scenario.get(&Alike::from(finding))?.get(scenario).copied()
    }

    /// Where a cluster has which trend, such as `new in a.toml`. Nothing if it is the same in all scenarios.
    pub(crate) fn differences(&self, alike: &Alike) -> Vec<String> {
        let mut scenarios = BTreeMap::<Trend, Vec<&str>>::new();
        for (scenario, trend) in self.by_scenario.get(alike).into_iter().flatten() {
            scenarios.entry(*trend).or_default().push(scenario);
        }
        let line = |(trend, all): (&Trend, &Vec<&str>)| {
            let more = if all.len() > 1 { format!(" and {} more", all.len() - 1) } else { String::new() };
            format!("{trend} in {}{more}", printable(all[0]))
        };
        scenarios.iter().filter(|_| scenarios.len() > 1).map(line).collect()
    }

    /// The clusters of earlier results that do not fail now.
    pub(crate) fn earlier(&self) -> impl Iterator<Item = (&Alike, Trend)> {
        self.without_runs().filter(|(_, trend)| matches!(trend, Trend::Resolved | Trend::Untested))
    }

    /// The [earlier](Self::earlier) clusters, and the checks over all seeds that fail now.
    fn without_runs(&self) -> impl Iterator<Item = (&Alike, Trend)> {
        self.trends
            .iter()
            .filter(|(alike, _)| !self.failing.contains_key(alike))
            .map(|(alike, trend)| (alike, *trend))
    }

    /// `41 failing runs, 3 clusters`, and with earlier results `; 1 new, 2 ongoing, 1 resolved`.
    pub(crate) fn headline(&self) -> String {
        let mut counts = BTreeMap::<Trend, u64>::new();
        self.trends.values().for_each(|trend| *counts.entry(*trend).or_default() += 1);
        let trends =
            Vec::from_iter(counts.iter().map(|(trend, count)| format!("{count} {trend}"))).join(", ");
        let separator = if trends.is_empty() { "" } else { "; " };
        let checks = self.without_runs().count() - self.earlier().count();
        let (runs, clusters) =
            (counted(self.runs(), "failing run"), counted_len(self.failing.len() + checks, "cluster"));
        format!("{runs}, {clusters}{separator}{trends}")
    }
}

/// For a terminal: how many there are, two lines for each, and one for each earlier cluster.
impl fmt::Display for Clusters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let differences = |alike| {
            String::from_iter(
                self.differences(alike).into_iter().flat_map(|it| ["\n        ".to_owned(), it]),
            )
        };
        f.write_str(&self.headline())?;
        for (alike, Cluster { runs, scenarios, smallest }) in self.by_size() {
            let trend = self.trend(alike).map(|trend| format!("[{trend}] ")).unwrap_or_default();
            write!(f, "\n{runs:>6}  {trend}{alike}, in {}", counted_len(scenarios.len(), "scenario"))?;
            f.write_str(&differences(alike))?;
            write!(f, "\n        smallest: {}", printable(&smallest.failure.reproduce))?;
        }
        self.without_runs().try_for_each(|(alike, trend)| {
            let over = if matches!(trend, Trend::New | Trend::Ongoing) { ", over all seeds" } else { "" };
            write!(f, "\n{:>6}  [{trend}] {alike}{over}{}", 0, differences(alike))
        })
    }
}

impl fmt::Display for Alike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.verdict, printable(&self.property))?;
        if let Some(role) = &self.role {
            write!(f, " ({})", printable(role))?;
        }
        if let Some(defect) = &self.defect {
            write!(f, " with the defect {}", printable(defect))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::sample::run as sample;

    use super::*;

    #[test]
    fn clusters_are_by_role_and_the_same_in_any_order() {
        let mut runs = [(0, "client-1", 5), (1, "server-1", 9), (2, "server-12", 7), (3, "server-2", 7)];
        for _ in 0..runs.len() {
            runs.rotate_left(1);
            let mut clusters = Clusters::default();
            clusters.add(&RunResult { failure: None, ..sample() });
            for (seed, node, event) in runs {
                let (node, reproduce) = (Some(node.to_owned()), format!("run {seed}"));
                let failure = sample().failure.map(|failure| Failure { event, node, reproduce, ..failure });
                clusters.add(&RunResult { seed, failure, defect: None, ..sample() });
            }
            let expected = "4 failing runs, 2 clusters
     3  violated: floor (server), in 1 scenario
        smallest: run 2
     1  violated: floor (client), in 1 scenario
        smallest: run 0";
            assert_eq!(clusters.to_string(), expected);
        }
    }
}
