//! Runs that fail: which one is meant, and whether another one fails in the same way.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use clap::builder::PossibleValuesParser;
use zipnet_reports::cluster::Alike;
use zipnet_reports::{Exit, RunResult};

use crate::defect::Defect;
use crate::one::Extra;
use crate::say::warn;
use crate::sweep::process::{self, Fence, Job, Outcome};
use crate::sweep::selection;
use crate::trace;

/// How many words tell the ways apart in which a property breaks.
const CLASS_WORDS: usize = 3;

/// Which run is meant.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// A trace, or with --seed a scenario.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The seed with which the scenario fails.
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Somebody was struck as well.
    #[arg(long, requires = "seed")]
    strike: bool,
    /// The seed decided the faults.
    #[arg(long, requires = "seed", conflicts_with = "strike")]
    swarm: bool,
    /// The defect that was planted.
    #[arg(long, value_name = "NAME", requires = "seed", value_parser = PossibleValuesParser::new(Defect::names()), hide_possible_values = true)]
    defect: Option<String>,
}

impl Flags {
    /// Refuses a name for a scenario if it, or the trace beside it, is the file that is read.
    pub(crate) fn spare(&self, out: &Path) -> Result<(), Exit> {
        trace::spare(&self.file, out).and_then(|()| trace::spare(&self.file, &trace_beside(out)))
    }

    /// The run, to be made again. What is wrong with the flags was said if there is none.
    pub(crate) fn job(&self) -> Result<Job, Exit> {
        let Some(seed) = self.seed else {
            return Ok(Job::of_trace(&trace::read(&self.file).ok_or(Exit::Configuration)?.header));
        };
        let text = selection::read_text(&self.file).map_err(refuse)?;
        let job = Job::alone(self.file.clone(), Arc::from(text.as_str()), seed, self.defect.clone());
        Ok(Job { extra: Extra { strike: self.strike, swarm: self.swarm }, ..job })
    }
}

/// A scenario in this folder that is made from another one.
pub(crate) fn named_after(scenario: &Path, how: &str) -> PathBuf {
    PathBuf::from(format!("{}-{how}.toml", scenario.file_stem().unwrap_or_default().display()))
}

/// The trace of a scenario that was made from a failing run.
pub(crate) fn trace_beside(scenario: &Path) -> PathBuf {
    let trace = scenario.with_extension("trace");
    if trace == scenario { trace.with_added_extension("trace") } else { trace }
}

/// Says why a scenario cannot be read.
pub(crate) fn refuse(refusal: selection::Unreadable) -> Exit {
    warn(&refusal.to_string());
    refusal.exit()
}

/// How a run failed, as far as another one has to fail in the same way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// A property or a step, the role of the node, and how the description begins.
    Found { alike: Alike, class: String },
    /// The run broke off: where, as its words say.
    Broken(String),
}

/// Makes a run, and says how it fails, if it does.
pub(crate) fn made(job: &Job) -> Option<(Failure, Option<RunResult>)> {
    match process::run(job, &Fence::default()) {
        Outcome::Cut => None,
        Outcome::Broken(broken) => {
            let place = broken.said.lines().find(|line| line.contains("panicked at")).unwrap_or(&broken.what);
            Some((Failure::Broken(place.to_owned()), None))
        }
        Outcome::Finished(result) => {
            // With and without a defect, a run may fail in the same way.
            let alike = Alike { defect: None, ..Alike::of(&result)? };
            let found = Failure::Found { alike, class: class(&result.failure.as_ref()?.detail) };
            Some((found, Some(*result)))
        }
    }
}

/// The first words of a description, without those that name nodes, rounds and digests: a property can break in several ways.
fn class(detail: &str) -> String {
    let words = detail.split_whitespace().filter(|word| word.bytes().all(|byte| byte.is_ascii_alphabetic()));
    words.take(CLASS_WORDS).collect::<Vec<_>>().join(" ")
}

/// Says that there is no failure to look into.
pub(crate) fn holds(job: &Job) -> Exit {
    let (scenario, seed) = (job.scenario.display(), job.seed);
    warn(&format!("error: {scenario} holds with seed {seed}, so there is no failure to look into"));
    Exit::NothingSelected
}
