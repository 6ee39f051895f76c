//! What a verdict applies to: the mode of a sweep, and the builds, seeds, rounds and nodes of its runs.

use core::fmt;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::words::counted;
use crate::{RunResult, Unchecked};

/// The flags of `zipnet-sim run` that change what the runs do, or how they are checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Mode {
    /// `--strike`: one randomly chosen fault replaces those of the scenario.
    pub strike: bool,
    /// `--swarm`: randomly chosen faults replace those of the scenario.
    pub swarm: bool,
    /// `--unlink`: each run is compared with one without messages.
    pub unlink: bool,
    /// `--control`: a scenario must fail without its guard.
    pub control: bool,
    /// `--live`: the nodes are real processes.
    pub live: bool,
    /// `--baseline`: rates are compared with those of an earlier sweep.
    pub baseline: bool,
    /// `--mutate`: a passing procedure is rerun with one mistake at a time.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub mutate: bool,
    /// `--defect`: the defect that is planted in every run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub defect: Option<String>,
}

impl Mode {
    /// Whether no flag is set.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the faults of the scenario are replaced by randomly chosen ones.
    #[must_use]
    pub const fn draws_faults(&self) -> bool {
        self.strike || self.swarm
    }

    /// This mode without the flags that only add checks. A seed gives the same run in all modes for which this is
    /// equal.
    #[must_use]
    pub fn of_runs(&self) -> Self {
        Self { unlink: false, control: false, baseline: false, mutate: false, ..self.clone() }
    }
}

/// The flags, or `plain`.
impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { strike, swarm, unlink, control, live, baseline, mutate, defect } = self;
        let flags = [
            (strike, "--strike"),
            (swarm, "--swarm"),
            (unlink, "--unlink"),
            (control, "--control"),
            (live, "--live"),
            (baseline, "--baseline"),
            (mutate, "--mutate"),
        ];
        let set = flags.into_iter().filter(|(is_set, _)| **is_set).map(|(_, flag)| flag.to_owned());
        let all = Vec::from_iter(set.chain(defect.iter().map(|name| format!("--defect {name}"))));
        if all.is_empty() { f.write_str("plain") } else { f.write_str(&all.join(" ")) }
    }
}

/// What the runs behind a verdict have covered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Scope {
    /// The first digits of the digest of each binary that made runs.
    pub builds: BTreeSet<String>,
    /// The upgrades of live runs, each as `from RELEASE to RELEASE`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub upgrades: BTreeSet<String>,
    /// The flags of each mode, or `plain`.
    pub modes: BTreeSet<String>,
    /// The seeds, as ranges that include both ends.
    pub seeds: Vec<[u64; 2]>,
    /// The finalized rounds of all runs.
    pub rounds: u64,
    /// The most nodes in one run. Zero if the results do not say.
    pub nodes: u64,
    /// The properties that were off or had no case. The search for a scenario's own planted defect does not count.
    #[serde(skip_serializing_if = "Unchecked::is_empty")]
    pub unchecked: Unchecked,
}

impl Scope {
    /// How many ranges of seeds are printed.
    const RANGES_SHOWN: usize = 3;

    /// The scope of these runs, each with its mode.
    pub fn of<'a>(runs: impl IntoIterator<Item = (&'a Mode, &'a RunResult)>) -> Self {
        let (mut scope, mut modes, mut seeds) = (Self::default(), BTreeSet::new(), BTreeSet::new());
        let runs = Vec::from_iter(runs);
        let ordinary = runs.iter().filter(|(mode, run)| mode.defect.is_some() || run.defect.is_none());
        scope.unchecked = Unchecked::of(ordinary.map(|(_, run)| *run));
        for (mode, run) in runs {
            modes.insert(mode);
            seeds.insert(run.seed);
            scope.builds.insert(run.build.clone());
            scope.upgrades.extend(run.upgrade.iter().map(|it| format!("from {} to {}", it.from, it.to)));
            scope.rounds = scope.rounds.saturating_add(run.counts.rounds_finalized);
            scope.nodes = scope.nodes.max(run.nodes);
        }
        let seeds = Vec::from_iter(seeds);
        let ranges = seeds.chunk_by(|seed, next| next - seed == 1);
        scope.seeds = ranges.filter_map(|range| Some([*range.first()?, *range.last()?])).collect();
        scope.modes = modes.into_iter().map(Mode::to_string).collect();
        scope
    }
}

/// `seeds 0..19, 412 rounds, up to 7 nodes, default mode, build 0123456789abcdef`.
impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let range = |[first, last]: &[u64; 2]| {
            if first == last { first.to_string() } else { format!("{first}..{last}") }
        };
        let joined = |all: &BTreeSet<String>| Vec::from_iter(all.iter().map(String::as_str)).join(" and ");
        match &self.seeds[..] {
            [] => return f.write_str("no run"),
            [[first, last]] if first == last => write!(f, "seed {first}")?,
            all => {
                let shown = Vec::from_iter(all.iter().take(Self::RANGES_SHOWN).map(range));
                let others = if all.len() > shown.len() { " and others" } else { "" };
                write!(f, "seeds {}{others}", shown.join(", "))?;
            }
        }
        write!(f, ", {}", counted(self.rounds, "round"))?;
        if self.nodes > 0 {
            write!(f, ", up to {}", counted(self.nodes, "node"))?;
        }
        let plain = Mode::default().to_string();
        let modes = self.modes.iter().map(|mode| if *mode == plain { "default mode" } else { mode });
        write!(f, ", {}, build {}", Vec::from_iter(modes).join(" and "), joined(&self.builds))?;
        self.upgrades.iter().try_for_each(|upgrade| write!(f, ", with an upgrade {upgrade}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn a_scope_names_every_mode_and_joins_consecutive_seeds() {
        let (plain, struck) = (Mode::default(), Mode { strike: true, unlink: true, ..Mode::default() });
        let runs = [2, 0, 1, 1, u64::MAX].map(|seed| RunResult { seed, ..sample::run() });
        let scope = Scope::of([&plain, &struck].into_iter().cycle().zip(&runs));
        assert_eq!(
            scope.to_string(),
            "seeds 0..2, 18446744073709551615, 0 rounds, up to 7 nodes, --strike --unlink and default mode, build b1"
        );
        assert_eq!(Scope::of([]).to_string(), "no run");
    }
}
