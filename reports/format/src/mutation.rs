//! What `--mutate` has found: for each step of a procedure, whether its mistakes are noticed.

use core::fmt;

use serde::{Deserialize, Serialize};

/// A step, and what happens if the operator makes a mistake in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MutatedStep {
    /// Its id in the scenario.
    pub id: String,
    /// Its line in the scenario file.
    pub line: u32,
    /// What its mutants show.
    pub need: Need,
    /// The reason with which the scenario declares it a precaution.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub precaution: Option<String>,
    /// What to add to the scenario, if the step is unverified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// Its mutants. A shard has only its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mutants: Vec<MutantResult>,
}

/// Whether a scenario shows that a step is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Need {
    /// The scenario fails without it, and without each of its actions and nodes.
    Needed,
    /// An omission goes unnoticed, and the scenario says why the step stays.
    Precaution,
    /// An omission goes unnoticed.
    Unverified,
    /// It only asserts something, so there is nothing to omit.
    Assertion,
    /// Some of its mutants were not run, or one that must be noticed has no verdict.
    Undecided,
}

/// The runs of a scenario with one mistake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MutantResult {
    /// Its number in the scenario, counted from one.
    pub number: u64,
    /// The mistake, such as `skipped` or `server-3 left out`.
    pub mistake: String,
    /// Whether the step counts as needed only if the scenario notices it.
    pub required: bool,
    /// Whether the scenario notices it.
    pub outcome: MutantOutcome,
    /// The first line of the failure, the reason why it has no verdict, or a new warning of a run that passes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The number of its runs. They stop at the first failure.
    pub runs: u64,
    /// The processor time of these runs, measured.
    pub cpu_s: crate::Seconds,
    /// The command that repeats the last of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reproduce: Option<String>,
}

/// Whether a scenario notices a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MutantOutcome {
    /// A run fails.
    Noticed,
    /// Every run passes.
    Unnoticed,
    /// The mistake cannot be made, which proves nothing about the step: the scenario would be invalid, or a selector
    /// would find no node.
    Invalid,
    /// A run is inconclusive, for example because it has reached a limit. It might have passed or failed.
    Undecided,
}

impl Need {
    /// Every value, in the order in which they are counted.
    pub const ALL: [Self; 5] =
        [Self::Needed, Self::Precaution, Self::Unverified, Self::Assertion, Self::Undecided];

    /// Counts steps in words, such as `7 steps: 5 needed, 2 precautions`.
    #[must_use]
    pub fn summarize(needs: &[Self]) -> String {
        let counts = Self::ALL.into_iter().filter_map(|need| {
            let count = needs.iter().filter(|other| **other == need).count();
            let is_noun = matches!(need, Self::Precaution | Self::Assertion);
            let plural = if is_noun && count != 1 { "s" } else { "" };
            (count > 0).then(|| format!("{count} {need}{plural}"))
        });
        format!("{}: {}", crate::words::counted_len(needs.len(), "step"), Vec::from_iter(counts).join(", "))
    }
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Needed => "needed",
            Self::Precaution => "precaution",
            Self::Unverified => "unverified",
            Self::Assertion => "assertion",
            Self::Undecided => "undecided",
        })
    }
}

impl MutatedStep {
    /// Its mistakes that must be noticed, but have no verdict. Each of them makes it undecided.
    pub fn without_verdict(&self) -> impl Iterator<Item = &MutantResult> {
        self.mutants.iter().filter(|mutant| mutant.lacks_required_verdict())
    }
}

impl MutantResult {
    /// Whether it must be noticed, but has no verdict.
    #[must_use]
    pub fn lacks_required_verdict(&self) -> bool {
        self.required && self.outcome == MutantOutcome::Undecided
    }

    /// What happens with this mistake.
    #[must_use]
    pub fn consequence(&self) -> String {
        let detail = &self.detail;
        match self.outcome {
            MutantOutcome::Noticed => detail.clone(),
            MutantOutcome::Unnoticed if detail.is_empty() => "nothing notices".to_owned(),
            MutantOutcome::Unnoticed => format!("passes with a warning: {detail}"),
            MutantOutcome::Invalid => format!("proves nothing: {detail}"),
            MutantOutcome::Undecided => format!("no verdict: {detail}"),
        }
    }
}
