//! The results of a sweep: a line for each scenario, and one for the whole sweep.

use std::io;

use serde::{Deserialize, Serialize};

use crate::coverage::Coverage;
use crate::run::{Counts, LineError};
use crate::{ClusterResult, Exit, Mode, RunResult, Scope, Seconds, Verdict};

/// The version of all lines. It rises if a field is removed, or means something else.
pub(crate) const SCHEMA: u32 = zipnet_facts::formats::RESULTS.version;

/// Which binary a result belongs to: a seed repeats its run in that one only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Build {
    /// Digest of the binary's file, in hexadecimal: the name of the build.
    pub binary: String,
    /// The SHA-256 of the same file, for tools that know no BLAKE3. Only the last line of a sweep has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// Of the package.
    pub version: String,
    /// The commit that it was built from, if known. Uncommitted changes are not reflected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// Digest of the lock file, in hexadecimal: which versions of all dependencies.
    pub lock: String,
    /// What compiled it.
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

/// What the runs of one scenario add up to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScenarioResult {
    /// The scenario file.
    pub scenario: String,
    /// Its folder and name, short.
    pub name: String,
    /// The title it gives itself.
    pub title: String,
    /// Digest of its text, in hexadecimal.
    pub text: String,
    /// What it came to: a verdict, or `broken` if a run crashed.
    pub outcome: String,
    /// The mode in which it was run and judged.
    #[serde(default, skip_serializing_if = "Mode::is_plain")]
    pub mode: Mode,
    /// What its runs covered.
    #[serde(default)]
    pub scope: Scope,
    /// With how many different seeds it was run.
    pub seeds: u64,
    /// Runs that were made, those with a planted defect included.
    pub runs: u64,
    /// Runs without a planted defect that held.
    pub held: u64,
    /// Runs that were made a second time and did exactly the same.
    pub repeated: u64,
    /// Simulated time of all runs.
    pub simulated_s: Seconds,
    /// Processor time of all runs, measured.
    pub cpu_s: Seconds,
    /// From the beginning of the first run to the end of the last one, measured.
    pub wall_s: Seconds,
    /// What happened in all runs together.
    pub counts: Counts,
    /// In how many situations nodes were struck.
    #[serde(default)]
    pub coverage: Coverage,
    /// What must happen in at least one seed.
    #[serde(default)]
    pub sometimes: Vec<Seen>,
    /// The faults, each of which must fire in at least one seed.
    #[serde(default)]
    pub faults: Vec<Seen>,
    /// What must hold for a statistic over all runs.
    #[serde(default)]
    pub thresholds: Vec<Measured>,
    /// The search for a planted defect, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hunt: Option<Hunt>,
    /// What runs on real processes left out, because only a simulation controls it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_controlled: Vec<String>,
    /// What is wrong with the scenario as a whole. What is wrong with a run stands in its own line.
    #[serde(default)]
    pub findings: Vec<Finding>,
}

/// How often something happened that is counted over the seeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Seen {
    /// Its id in the scenario.
    pub id: String,
    /// What the scenario says about it.
    pub say: String,
    /// Its line in the scenario file.
    pub line: u32,
    /// In how many runs it happened.
    pub runs: u64,
    /// How many times in all of them.
    pub times: u64,
}

/// A statistic over the runs, and its bounds. Lengths of time are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Measured {
    /// Its id in the scenario.
    pub id: String,
    /// What the scenario says about it.
    pub say: String,
    /// Its line in the scenario file.
    pub line: u32,
    /// What was measured.
    pub metric: String,
    /// Which statistic, like `p99`.
    pub stat: String,
    /// Its value; missing if no run has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<u64>,
    /// Over how many samples.
    pub samples: u64,
    /// It must not be below this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<u64>,
    /// It must not be above this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<u64>,
    /// Whether it is a length of time.
    pub is_time: bool,
}

/// The search for a planted defect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Hunt {
    /// What was planted.
    pub defect: String,
    /// The property that had to be reported; any failure will do if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<String>,
    /// The first seed that failed, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found: Option<u64>,
    /// What came of it, in words.
    pub said: String,
}

/// Something that is wrong with a scenario as a whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Finding {
    /// What kind of wrong: a verdict.
    pub verdict: Verdict,
    /// What was not met.
    pub property: String,
    /// What the scenario says about it.
    pub sentence: String,
    /// Its line in the scenario file.
    pub line: u32,
    /// What was found instead.
    pub detail: String,
}

/// What all scenarios add up to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SweepResult {
    /// The binary that ran them.
    pub build: Build,
    /// The exit code of the sweep.
    pub exit: u8,
    /// What it means.
    pub outcome: String,
    /// Why it ended before every run was made, if it did.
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
    /// Scenarios.
    pub scenarios: u64,
    /// Runs.
    pub runs: u64,
    /// What held: runs, and hunts that found what they had to.
    pub passed: u64,
    /// What did not hold: runs, and scenarios as a whole.
    pub failed: u64,
    /// Runs that were made a second time and did exactly the same.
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

/// A line with what every line begins with.
#[derive(Serialize)]
struct Labelled<'a, T> {
    kind: &'static str,
    schema: u32,
    #[serde(flatten)]
    what: &'a T,
}

/// What every line begins with.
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

    /// Writes the line in one piece.
    ///
    /// # Errors
    /// If writing fails.
    pub fn write(&self, mut to: impl io::Write) -> io::Result<()> {
        to.write_all(self.to_text().as_bytes())?;
        to.flush()
    }

    /// Reads a line, with or without its end.
    ///
    /// # Errors
    /// If it is no line of a kind and version that are known.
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
    /// The first digits of its name, as result lines of runs have it.
    #[must_use]
    pub fn short(&self) -> &str {
        self.binary.get(..16).unwrap_or(&self.binary)
    }
}

impl core::fmt::Display for Build {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let Self { version, commit, lock, compiler, profile, .. } = self;
        write!(f, "{version} (build {}, ", self.short())?;
        if let Some(commit) = commit {
            write!(f, "commit {commit}, ")?;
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

    /// What a line of each kind holds, for the schema.
    #[derive(JsonSchema)]
    #[serde(tag = "kind", rename_all = "kebab-case")]
    #[expect(dead_code, reason = "only its schema is wanted")]
    #[schemars(title = "A line of zipnet-sim run --format json")]
    enum Documented {
        /// What one run came to.
        Run(Box<RunResult>),
        /// What the runs of a scenario add up to.
        Scenario(Box<ScenarioResult>),
        /// What all scenarios add up to: the last line.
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
