//! Selects a failing run, and classifies failures so that two runs can be compared.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use zipnet_reports::cluster::Alike;
use zipnet_reports_format::{Class, Exit, NOTHING_LEFT_BEHIND, RunResult};

use crate::inspect::trace;
use crate::search::flags::defects;
use crate::sweep::one::Extra;
use crate::sweep::process::{self, Fence, Job, Outcome};
use crate::sweep::selection;
use crate::sweep::variant::Variant;
use crate::ui::input::Input;
use crate::ui::streams::{shown, to_stderr};
use crate::ui::{output, values};

/// Which run is meant.
#[derive(Debug, Args)]
#[command(
    mut_arg("file", |file| file.help("A trace, or with --seed a scenario file")),
    mut_arg("builtin", |builtin| builtin.requires("seed"))
)]
pub(crate) struct Flags {
    #[command(flatten)]
    input: Input,
    /// The seed with which the scenario fails.
    #[arg(long, value_name = "S", value_parser = values::seed)]
    seed: Option<u64>,
    /// The run used --strike.
    #[arg(long, requires = "seed")]
    strike: bool,
    /// The run used --swarm.
    #[arg(long, requires = "seed", conflicts_with = "strike")]
    swarm: bool,
    /// The defect that was planted.
    #[arg(long, value_name = "NAME", requires = "seed", value_parser = defects(), hide_possible_values = true)]
    defect: Option<String>,
}

impl Flags {
    /// Checks that a scenario and the trace beside it can be written, and that neither is the file that is read.
    pub(crate) fn prepare(&self, out: &Path) -> Result<(), Exit> {
        output::prepare_other_than(self.input.path(), out)?;
        output::prepare_other_than(self.input.path(), &trace_beside(out))
    }

    /// The job that reproduces the run. Prints an error if the flags select none.
    pub(crate) fn job(&self) -> Result<Job, Exit> {
        let Some(seed) = self.seed else {
            if self.input.path().extension().is_some_and(|extension| extension == "toml") {
                to_stderr("error: a scenario file needs --seed: give the seed with which it fails");
                return Err(Exit::Configuration);
            }
            return Ok(Job::of_trace(&trace::read(self.input.path())?.header));
        };
        let text = selection::read_text(self.input.path()).map_err(refuse)?;
        let job = Job::alone(self.input.path().clone(), Arc::from(text.as_str()), seed, self.defect.clone());
        Ok(Job { extra: Extra { strike: self.strike, swarm: self.swarm }, ..job })
    }
}

/// The path, in the current folder, of a scenario derived from another one.
pub(crate) fn named_after(scenario: &Path, how: &str) -> PathBuf {
    // A prefix in the new name would select a variant of another file.
    let (_, scenario) = Variant::split(scenario);
    PathBuf::from(format!("{}-{how}.toml", scenario.file_stem().unwrap_or_default().display()))
}

/// The trace of a scenario that was made from a failing run.
pub(crate) fn trace_beside(scenario: &Path) -> PathBuf {
    let trace = scenario.with_extension("trace");
    if trace == scenario { trace.with_added_extension("trace") } else { trace }
}

/// Prints why a scenario cannot be read.
pub(crate) fn refuse(refusal: selection::Unreadable) -> Exit {
    to_stderr(&refusal.to_string());
    refusal.exit()
}

/// A failure signature: what must match for two runs to fail in the same way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// A property or a step, the role of the node, and in which way it failed.
    Found { alike: Alike, class: Class },
    /// The run aborted, at the location given in its error message.
    Broken(String),
}

impl Failure {
    /// Whether the procedure has only left or omitted something.
    pub(crate) fn is_leftover(&self) -> bool {
        matches!(self, Self::Found { alike, .. } if alike.property == NOTHING_LEFT_BEHIND)
    }

    /// Whether the same property or step fails at a node of the same role, for whatever cause.
    pub(crate) fn is_at(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Found { alike, .. }, Self::Found { alike: other, .. }) => alike == other,
            (Self::Found { .. } | Self::Broken(_), _) => self == other,
        }
    }
}

/// Executes a run and returns its failure, if any.
pub(crate) fn made(job: &Job) -> Option<(Failure, Option<RunResult>)> {
    match process::run(job, &Fence::default()) {
        Outcome::Cut => Some((Failure::Broken("the run was interrupted".to_owned()), None)),
        Outcome::Broken(broken) => {
            let place = broken.said.lines().find(|line| line.contains("panicked at")).unwrap_or(&broken.what);
            Some((Failure::Broken(place.to_owned()), None))
        }
        Outcome::Finished(result) => {
            // With and without a defect, a run may fail in the same way.
            let alike = Alike { defect: None, ..Alike::of(&result)? };
            let found = Failure::Found { alike, class: result.failure.as_ref()?.class.clone() };
            Some((found, Some(*result)))
        }
    }
}

/// Reports that there is no failure to investigate.
pub(crate) fn holds(job: &Job) -> Exit {
    let (scenario, seed) = (shown(&job.scenario), job.seed);
    to_stderr(&format!("error: {scenario} passes with seed {seed}, so there is no failure to investigate"));
    Exit::NothingSelected
}
