//! The failure clusters in the last line of a sweep. A later sweep reads them to run their seeds first.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Mode, Verdict};

/// Failures with the same verdict, property, role and planted defect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClusterResult {
    /// The verdict of its runs.
    pub verdict: Verdict,
    /// The property, expectation or step that was not met.
    pub property: String,
    /// The role of the node at which the failure was detected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The defect that was planted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defect: Option<String>,
    /// How it compares with the results given as `--previous`. Missing without that flag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trend: Option<Trend>,
    /// The runs that failed in this sweep, and the earlier ones that have not held since. At most 50 per scenario.
    pub runs: BTreeSet<FailedRun>,
    /// The same for checks over all seeds, such as thresholds.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub checks: BTreeSet<FailedCheck>,
    /// The trend in each scenario file. The cluster is new if it is new in any of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub trends: BTreeMap<String, Trend>,
}

/// How a cluster compares with earlier results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Trend {
    /// It fails now, and did not before.
    New,
    /// It fails now, as it did before.
    Ongoing,
    /// No run fails in this way, and all its earlier runs now hold.
    Resolved,
    /// No run fails in this way, but some of its earlier runs were not repeated, or now fail in another way.
    Untested,
}

impl fmt::Display for Trend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::New => "new",
            Self::Ongoing => "ongoing",
            Self::Resolved => "resolved",
            Self::Untested => "untested",
        })
    }
}

/// What is needed to repeat a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FailedRun {
    /// The scenario file.
    pub scenario: String,
    /// The flags that changed the run.
    #[serde(default, skip_serializing_if = "Mode::is_plain")]
    pub mode: Mode,
    /// The seed of the run.
    pub seed: u64,
}

/// A scenario that failed a check over all its seeds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FailedCheck {
    /// The scenario file.
    pub scenario: String,
    /// The flags that changed its runs.
    #[serde(default, skip_serializing_if = "Mode::is_plain")]
    pub mode: Mode,
}
