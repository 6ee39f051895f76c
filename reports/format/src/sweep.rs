//! The results of a sweep: a line for each scenario, and one for the whole sweep.

use std::io;

use serde::{Deserialize, Serialize};

use crate::coverage::Coverage;
use crate::mutation::MutatedStep;
use crate::run::{Counts, LineError};
use crate::{Caveat, ClusterResult, Exit, Item, Mode, RunResult, Scope, Seconds, Verdict};

/// The format version of all lines. It is raised when a field is removed or changes its meaning.
pub(crate) const SCHEMA: u32 = zipnet_facts::formats::RESULTS.version;

/// Identifies the binary that produced a result. A seed reproduces its run only with the same binary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Build {
    /// The BLAKE3 digest of the binary, in hexadecimal, which names the build.
    pub binary: String,
    /// The SHA-256 of the same file, for tools without BLAKE3. Only the last line of a sweep has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// The package version.
    pub version: String,
    /// The commit that it was built from, if known. Uncommitted changes are not reflected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The commit of the previous release, if the binary has its nodes too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_release: Option<String>,
    /// The digest of the lock file, in hexadecimal, which identifies the versions of all dependencies.
    pub lock: String,
    /// The compiler and its version.
    pub compiler: String,
    /// `release`, or `dev` with debug assertions.
    pub profile: String,
}

/// A line of `zipnet-sim run --format json`. Its `kind` says which of them it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    /// `run`: printed when the run ends.
    Run(Box<RunResult>),
    /// `scenario`: printed after its last run.
    Scenario(Box<ScenarioResult>),
    /// `sweep`: the last line.
    Sweep(Box<SweepResult>),
}

/// The combined result of all runs of one scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScenarioResult {
    /// The scenario file.
    pub scenario: String,
    /// The short name of the scenario: its folder and file name.
    pub name: String,
    /// The title of the scenario.
    pub title: String,
    /// Digest of its text, in hexadecimal.
    pub text: String,
    /// A verdict, or `broken` if a run crashed.
    pub outcome: String,
    /// The mode in which it was run and checked.
    #[serde(default, skip_serializing_if = "Mode::is_plain")]
    pub mode: Mode,
    /// What its runs covered.
    #[serde(default)]
    pub scope: Scope,
    /// The number of distinct seeds with which it was run.
    pub seeds: u64,
    /// The number of runs, including those with a planted defect.
    pub runs: u64,
    /// The further runs that `--event-budget` has left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runs_left_out: Option<u64>,
    /// Runs without a planted defect that held.
    pub held: u64,
    /// Runs that were repeated, with identical events.
    pub repeated: u64,
    /// Simulated time of all runs.
    pub simulated_s: Seconds,
    /// Processor time of all runs, measured.
    pub cpu_s: Seconds,
    /// From the beginning of the first run to the end of the last one, measured.
    pub wall_s: Seconds,
    /// The event counts, summed over all runs.
    pub counts: Counts,
    /// The fewest honest participants of any finalized round, in the runs without a planted defect. Missing without such
    /// a round, and on real processes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub smallest_anonymity_set: Option<u64>,
    /// The coverage of the situations in which faults were injected.
    #[serde(default)]
    pub coverage: Coverage,
    /// The events that must happen in at least one seed.
    #[serde(default)]
    pub sometimes: Vec<Seen>,
    /// The faults, each of which must fire in at least one seed.
    #[serde(default)]
    pub faults: Vec<Seen>,
    /// The statistics over all runs that must stay within bounds.
    #[serde(default)]
    pub thresholds: Vec<Measured>,
    /// The search for a planted defect, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hunt: Option<Hunt>,
    /// What its runs left out or only imitated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_controlled: Vec<String>,
    /// The items that had no effect or case in any run, but only cause a warning. The others are findings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without_effect: Vec<Item>,
    /// Everything that a pass does not cover, including `not_controlled`, `without_effect` and the warnings of its runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_covered: Vec<Caveat>,
    /// With `--mutate`: each step, and whether the scenario notices the mistakes in it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mutation: Vec<MutatedStep>,
    /// The failures of the scenario as a whole. The failure of a single run is in that run's line.
    #[serde(default)]
    pub findings: Vec<Finding>,
}

/// How often an expected event or a fault occurred across the seeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Seen {
    /// Its id in the scenario.
    pub id: String,
    /// The scenario's description of it.
    pub say: String,
    /// Its line in the scenario file.
    pub line: u32,
    /// The number of runs in which it happened.
    pub runs: u64,
    /// The number of occurrences in all runs.
    pub times: u64,
}

/// A statistic over the runs, and its bounds. Durations are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Measured {
    /// Its id in the scenario.
    pub id: String,
    /// The scenario's description of it.
    pub say: String,
    /// Its line in the scenario file.
    pub line: u32,
    /// The name of the measured metric.
    pub metric: String,
    /// The name of the statistic, such as `p99`.
    pub stat: String,
    /// Its value; missing if no run has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<u64>,
    /// The number of samples.
    pub samples: u64,
    /// The inclusive lower bound, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<u64>,
    /// The inclusive upper bound, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<u64>,
    /// Whether the values are durations.
    pub is_time: bool,
}

/// The search for a planted defect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Hunt {
    /// The name of the planted defect.
    pub defect: String,
    /// The property that had to fail. If this is missing, any failure counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<String>,
    /// The first seed that failed, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found: Option<u64>,
    /// The result of the search, in words.
    pub said: String,
}

/// A failure of a scenario as a whole, rather than of one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Finding {
    /// The verdict that results from it.
    pub verdict: Verdict,
    /// The name of the check or expectation that was not met.
    pub property: String,
    /// The description of that check or expectation.
    pub sentence: String,
    /// Its line in the scenario file.
    pub line: u32,
    /// What was observed instead.
    pub detail: String,
}

/// The combined result of all scenarios.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SweepResult {
    /// The binary that ran them.
    pub build: Build,
    /// The exit code of the sweep.
    pub exit: u8,
    /// The meaning of the exit code.
    pub outcome: String,
    /// Why the sweep ended before all runs were done, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<String>,
    /// The folder of the binaries that were run, if these were real processes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub live: Option<String>,
    /// Which share of the seeds was run, like `1/4`; missing if all were.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<String>,
    /// What all shards together were to run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<Plan>,
    /// The command line of the sweep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// What its runs covered.
    #[serde(default)]
    pub scope: Scope,
    /// Its failures, and those of the results that were given as `--previous`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clusters: Vec<ClusterResult>,
    /// The failures that only all scenarios together show. Their `line` is 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    /// The number of scenarios.
    pub scenarios: u64,
    /// The number of runs.
    pub runs: u64,
    /// The number of runs that held, and of searches that found their planted defect.
    pub passed: u64,
    /// The number of runs, and of scenarios as a whole, that did not hold.
    pub failed: u64,
    /// Runs that were repeated, with identical events.
    pub repeated: u64,
    /// Simulated time of all runs.
    pub simulated_s: Seconds,
    /// Processor time of all runs, measured.
    pub cpu_s: Seconds,
    /// How long the sweep took, measured.
    pub wall_s: Seconds,
}

/// What a sweep was to run. All its shards have the same one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Plan {
    /// The scenario files.
    pub scenarios: Vec<String>,
    /// The first and the last seed with which each must be run, except canaries. Missing if the sweep is a search.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seeds: Option<[u64; 2]>,
    /// The first digits of the digest of the binary. Missing in the results of 07d5a64b.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
    /// The mode of all runs. Missing in the results of 07d5a64b.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
}

/// A line with the fields that start every line.
#[derive(Serialize)]
struct Labelled<'a, T> {
    kind: &'static str,
    schema: u32,
    #[serde(flatten)]
    what: &'a T,
}

/// The fields that start every line.
#[derive(Deserialize)]
struct Label {
    kind: String,
    schema: u32,
}

/// One line of JSON, line end included.
pub(crate) fn to_line<T: Serialize>(kind: &'static str, what: &T) -> String {
    let mut line = serde_json::to_string(&Labelled { kind, schema: SCHEMA, what })
        .expect("every key is text and every value is plain data");
    line.push('\n');
    line
}

impl Line {
    /// The line, line end included.
    #[must_use]
    pub fn to_text(&self) -> String {
        match self {
            Self::Run(result) => result.to_line(),
            Self::Scenario(result) => to_line("scenario", result),
            Self::Sweep(result) => to_line("sweep", result),
        }
    }

    /// Writes the line in a single write, and flushes it.
    ///
    /// # Errors
    /// If writing fails.
    pub fn write(&self, mut to: impl io::Write) -> io::Result<()> {
        to.write_all(self.to_text().as_bytes())?;
        to.flush()
    }

    /// Parses a line, with or without its line end.
    ///
    /// # Errors
    /// If it is invalid, or its kind or version is unknown.
    #[inline]
    pub fn read(text: &str) -> Result<Self, LineError> {
        let invalid = |reason| LineError::Invalid { reason };
        let Label { kind, schema } = serde_json::from_str(text).map_err(invalid)?;
        if schema != SCHEMA {
            return Err(LineError::Version { found: schema });
        }
        match kind.as_str() {
            "run" => serde_json::from_str(text).map(Self::Run).map_err(invalid),
            "scenario" => serde_json::from_str(text).map(Self::Scenario).map_err(invalid),
            "sweep" => serde_json::from_str(text).map(Self::Sweep).map_err(invalid),
            _ => Err(LineError::Kind { found: kind }),
        }
    }
}

impl Finding {
    /// The exit code of a process that has only this to report.
    #[must_use]
    pub const fn exit(&self) -> Exit {
        self.verdict.exit()
    }
}

impl core::fmt::Display for Finding {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}: {}: {} {}", self.verdict, self.property, self.sentence, self.detail)
    }
}

impl Build {
    /// The first 16 digits of the binary's digest, as the result of a run gives them.
    #[must_use]
    pub fn short(&self) -> &str {
        self.binary.get(..16).unwrap_or(&self.binary)
    }
}

impl core::fmt::Display for Build {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let Self { version, commit, previous_release, lock, compiler, profile, .. } = self;
        write!(f, "{version} (build {}, ", self.short())?;
        if let Some(commit) = commit {
            write!(f, "commit {commit}, ")?;
        }
        if let Some(commit) = previous_release {
            write!(f, "previous release {commit}, ")?;
        }
        write!(f, "lock file {}, {compiler}, {profile})", lock.get(..16).unwrap_or(lock))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::{env, fs};

    use schemars::JsonSchema;

    use super::*;
    use crate::sample;

    /// The kinds of line, from which the schema is generated.
    #[derive(JsonSchema)]
    #[serde(tag = "kind", rename_all = "kebab-case")]
    #[expect(dead_code, reason = "only its schema is wanted")]
    #[schemars(title = "A line of zipnet-sim run --format json")]
    enum Documented {
        /// The result of one run.
        Run(Box<RunResult>),
        /// The combined result of all runs of one scenario.
        Scenario(Box<ScenarioResult>),
        /// The combined result of all scenarios: the last line.
        Sweep(Box<SweepResult>),
    }

    #[test]
    fn each_line_says_what_it_is_and_reads_back() {
        let lines = [
            Line::Run(Box::new(sample::run())),
            Line::Scenario(Box::new(sample::scenario())),
            Line::Sweep(Box::new(sample::sweep())),
        ];
        for (line, kind) in lines.into_iter().zip(["run", "scenario", "sweep"]) {
            let text = line.to_text();
            assert!(text.starts_with(&format!("{{\"kind\":\"{kind}\",\"schema\":1,")), "{text}");
            assert_eq!(text.find('\n'), Some(text.len() - 1));
            assert_eq!(Line::read(&text).unwrap(), line);
        }
    }

    #[test]
    fn what_is_not_known_is_refused_by_name() {
        let refusal = |text: &str| Line::read(text).unwrap_err().to_string();
        assert!(refusal("{\"kind\":\"run\",\"schema\":2}").ends_with("version 1, found version 2"));
        assert!(refusal("{\"kind\":\"walk\",\"schema\":1}").ends_with("the kind \"walk\""));
        assert!(refusal("{}").contains("missing field"));
    }

    #[test]
    fn the_schema_is_that_of_the_lines() {
        let schema = schemars::schema_for!(Documented);
        let now = serde_json::to_string_pretty(&schema).unwrap() + "\n";
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../schema/results.v1.json");
        if env::var_os("UPDATE").is_some() {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, &now).unwrap();
        }
        let kept = fs::read_to_string(&path).unwrap();
        assert!(kept == now, "{} is not what the lines are; UPDATE=1 writes it", path.display());
    }
}
