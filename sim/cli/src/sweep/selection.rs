//! Reads the scenarios that the command line names, and extracts what a sweep needs from each.

use core::fmt;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use zipnet_reports_format::words::counted_len;
use zipnet_reports_format::{Exit, input};
use zipnet_scenarios_format::folder::Listing;
use zipnet_scenarios_format::scenario::{Amount, Expectation, Threshold};
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::Word as _;
use zipnet_scenarios_format::{Diagnostic, Scenario, builtin_path};

use super::names;
use super::variant::{FormerPrefixes, Variant};
use crate::ui::streams::{shown, to_stderr};
use crate::ui::terminal;
use crate::{embedded, releases};

/// The largest scenario file. One that lists the choices of a long run has a few megabytes.
const SCENARIO_BYTES_MAX: u64 = 32 * input::MIB;

/// A scenario that was read, as the parent of its runs knows it. The runs read the file themselves.
#[derive(Clone, Debug)]
pub(crate) struct Selected {
    /// The file.
    pub(crate) path: String,
    /// The text of the file when it was read. Every run uses this text, even if the file changes.
    pub(crate) text: Arc<str>,
    /// Folder and name without the extension; unique within a selection.
    pub(crate) name: String,
    /// The prefix of its traces' file names; also unique.
    pub(crate) trace_stem: String,
    /// The names under which a baseline may have it. It is saved under the first.
    pub(crate) stored_names: Vec<String>,
    /// Its title.
    pub(crate) title: String,
    /// Its tags.
    pub(crate) tags: Vec<String>,
    /// The seeds that every sweep must include.
    pub(crate) seeds: Vec<u64>,
    /// Whether a workload or a step gives clients messages.
    pub(crate) has_messages: bool,
    /// Whether a step is an `upgrade`, or may be generated as one.
    pub(crate) has_upgrade: bool,
    /// The defect it must find, if it is a canary.
    pub(crate) canary: Option<Planted>,
    /// The recorded median number of seeds that finding the defect takes.
    pub(crate) median_seeds: Option<u64>,
    /// The defect under which it must fail, if it has a control.
    pub(crate) control: Option<Planted>,
    /// What must happen in at least one seed.
    pub(crate) sometimes: Vec<Demand>,
    /// What must fire in at least one seed.
    pub(crate) faults: Vec<Demand>,
    /// What must hold for a statistic over all seeds.
    pub(crate) thresholds: Vec<Threshold>,
}

/// A requirement of a scenario that is checked over all its runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Demand {
    /// Its id.
    pub(crate) id: String,
    /// The sentence that says what it is for.
    pub(crate) say: String,
    /// Its line in the file.
    pub(crate) line: u32,
}

/// A planted defect, and the failure that it must cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Planted {
    /// The guard that is removed.
    pub(crate) defect: String,
    /// The property that must be reported; any failure will do if there is none.
    pub(crate) property: Option<String>,
}

/// Why a path cannot be run.
#[derive(Debug)]
pub(crate) enum Unreadable {
    /// There is nothing readable at the path.
    Path {
        /// The path.
        path: PathBuf,
        /// The operating system's error.
        reason: io::Error,
    },
    /// There is a folder, but no scenario file in it.
    Empty {
        /// The folder.
        path: PathBuf,
    },
    /// There is a file, but no scenario in it.
    Invalid {
        /// All its errors; at least one.
        diagnostics: Vec<Diagnostic>,
    },
}

impl Unreadable {
    /// The exit code of a process that has only this to report.
    pub(crate) fn exit(&self) -> Exit {
        match self {
            Self::Path { reason, .. } if reason.kind() == io::ErrorKind::InvalidData => Exit::InvalidScenario,
            Self::Path { .. } => Exit::Configuration,
            Self::Empty { .. } => Exit::NothingSelected,
            Self::Invalid { .. } => Exit::InvalidScenario,
        }
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Path { path, reason } => {
                write!(f, "error: failed to read {}: {reason}", shown(path))?;
                if reason.kind() == io::ErrorKind::NotFound {
                    write!(f, "\nhint: {}", builtin_hint(path))?;
                }
                Ok(())
            }
            Self::Empty { path } => {
                write!(f, "error: nothing was selected: there is no scenario file in {}", shown(path))
            }
            Self::Invalid { diagnostics } => {
                for (index, diagnostic) in diagnostics.iter().enumerate() {
                    let gap = if index == 0 { "" } else { "\n\n" };
                    let file = shown(diagnostic.file.as_ref());
                    write!(f, "{gap}{}", Diagnostic { file, ..diagnostic.clone() })?;
                }
                Ok(())
            }
        }
    }
}

/// A hint on how to select the built-in scenario that a missing path may have meant.
fn builtin_hint(path: &Path) -> String {
    if builtin_path::name_in(path).is_some() {
        return "this build has no such built-in scenario".to_owned();
    }
    let given = path.to_string_lossy();
    match embedded::find_scenarios(&given).as_deref() {
        Ok([one]) => format!("for the built-in scenario, use `--builtin {one}`"),
        Ok([first, ..]) => {
            format!("for the built-in suite, use `--builtin {}`", first.split('/').next().unwrap_or_default())
        }
        Ok([]) | Err(_) => "built-in scenarios need no files; see `zipnet-sim list --builtin`".to_owned(),
    }
}

/// Reads every scenario that the paths stand for, or says what is wrong with each that cannot be read. A file is selected once,
/// under its first spelling.
pub(crate) fn read(paths: &[PathBuf]) -> Result<Vec<Selected>, Vec<Unreadable>> {
    let (mut files, mut canaries, mut refusals) = (Vec::new(), Vec::new(), Vec::new());
    for path in paths {
        let (variant, plain) = Variant::split(path);
        if embedded::scenario_at(plain).is_some() {
            files.push(variant.path(plain));
            continue;
        }
        match Listing::of(plain) {
            Ok(listing) => {
                if listing.scenarios.is_empty() {
                    refusals.push(Unreadable::Empty { path: plain.to_owned() });
                }
                files.extend(listing.scenarios.iter().map(|file| variant.path(file)));
                canaries.extend(listing.canaries);
            }
            Err(reason) => refusals.push(Unreadable::Path { path: path.clone(), reason }),
        }
    }
    let mut seen = BTreeSet::new();
    files.retain(|file| seen.insert(file.canonicalize().unwrap_or_else(|_| file.clone())));
    note_left_out(&canaries, &files);
    match read_files(&files) {
        Ok(selected) if refusals.is_empty() => Ok(selected),
        read => Err(refusals.into_iter().chain(read.err().into_iter().flatten()).collect()),
    }
}

/// Says how many of these canaries are not among the selected files.
fn note_left_out(canaries: &[PathBuf], selected: &[PathBuf]) {
    let real = |file: &PathBuf| Variant::split(file).1.canonicalize().ok();
    let selected: BTreeSet<_> = selected.iter().map(real).collect();
    let left_out = Vec::from_iter(canaries.iter().filter(|file| !selected.contains(&real(file))));
    if let Some(folder) = left_out.first().and_then(|file| file.parent()) {
        let (files, folder) = (counted_len(left_out.len(), "file"), folder.display());
        let text = format!("left out {files} in {folder}: canaries run only if you name their folder");
        to_stderr(&terminal::wrap("note: ", &text));
    }
}

/// Reads exactly these files.
pub(crate) fn read_files(files: &[PathBuf]) -> Result<Vec<Selected>, Vec<Unreadable>> {
    read_each(files, read_text)
}

/// Reads the files of stored runs. `was_run` says whether the runs of a path had this text.
pub(crate) fn read_stored(
    files: &[PathBuf],
    was_run: impl Fn(&Path, &str) -> bool,
) -> Result<Vec<Selected>, Vec<Unreadable>> {
    read_each(files, |path| {
        let (variant, plain) = Variant::split(path);
        let text = read_text(plain)?;
        let current = variant.text(text.clone());
        Ok(if was_run(path, &current) { current } else { variant.stored_text(text) })
    })
}

fn read_each(
    files: &[PathBuf],
    text_of: impl Fn(&Path) -> Result<String, Unreadable>,
) -> Result<Vec<Selected>, Vec<Unreadable>> {
    let (mut selected, mut refusals) = (Vec::new(), Vec::new());
    for file in files {
        match text_of(file).and_then(|text| checked(file, text)) {
            Ok((scenario, text)) => selected.push(Selected::new(file, text.into(), &scenario)),
            Err(refusal) => refusals.push(refusal),
        }
    }
    names::disambiguate(&mut selected);
    if refusals.is_empty() { Ok(selected) } else { Err(refusals) }
}

/// Reads one scenario, and returns it with its text.
pub(crate) fn load(path: &Path) -> Result<(Scenario, String), Unreadable> {
    checked(path, read_text(path)?)
}

fn checked(path: &Path, text: String) -> Result<(Scenario, String), Unreadable> {
    let file = path.display().to_string();
    let scenario = zipnet_scenarios_format::read(&file, &text)
        .map_err(|diagnostics| Unreadable::Invalid { diagnostics })?;
    let mistakes = zipnet_sim_engine::check_commands(&scenario).into_iter();
    let diagnostics =
        Vec::from_iter(mistakes.flat_map(|it| {
            zipnet_scenarios_format::error_at(&file, &text, it.place, &it.expected, &it.found)
        }));
    if diagnostics.is_empty() { Ok((scenario, text)) } else { Err(Unreadable::Invalid { diagnostics }) }
}

/// Reads the text of a file, or of the built-in scenario with this [path](builtin_path).
pub(crate) fn read_text(path: &Path) -> Result<String, Unreadable> {
    let (variant, plain) = Variant::split(path);
    if variant.former != FormerPrefixes::default() {
        let reason = "this prefix is gone: every check applies, and `recommended:` selects a deployment";
        return Err(Unreadable::Path { path: path.to_owned(), reason: io::Error::other(reason) });
    }
    if plain != path {
        return read_text(plain).map(|text| variant.text(text));
    }
    if let Some((_, text)) = embedded::scenario_at(path) {
        return Ok(text.to_owned());
    }
    input::text(path, SCENARIO_BYTES_MAX).map_err(|reason| Unreadable::Path { path: path.to_owned(), reason })
}

/// Reads the text of a run: one that a trace has recorded, or that was checked when it was selected.
pub(crate) fn parse(path: &Path, text: &str) -> Result<Scenario, Unreadable> {
    zipnet_scenarios_format::read_recorded(&path.display().to_string(), text)
        .map_err(|diagnostics| Unreadable::Invalid { diagnostics })
}

impl Selected {
    pub(crate) fn has_two_releases(&self) -> bool {
        releases::asked(Path::new(&self.path)).is_some()
    }

    fn new(path: &Path, text: Arc<str>, scenario: &Scenario) -> Self {
        let sometimes = scenario.expects.iter().filter(|expect| match expect.what {
            Expectation::Sometimes { .. } => true,
            Expectation::Always(_) | Expectation::Eventually { .. } => false,
        });
        let acts = || scenario.steps.iter().flat_map(|step| &step.acts);
        let publishes = acts().any(|act| matches!(act.verb, Do::Publish { .. }));
        let upgrades = acts().any(|act| matches!(act.verb, Do::Upgrade { .. }));
        let canary = scenario.canary.as_ref().filter(|_| !Variant::split(path).0.no_defect);
        Self {
            path: path.display().to_string(),
            text,
            name: names::short(path),
            trace_stem: String::new(),
            stored_names: names::stored(path),
            title: scenario.title.clone(),
            tags: scenario.tags.clone(),
            seeds: scenario.seeds.clone(),
            has_messages: publishes || !scenario.workloads.is_empty(),
            has_upgrade: upgrades || scenario.generated.is_some(),
            canary: canary.map(|canary| Planted {
                defect: canary.defect.name().to_owned(),
                property: Some(canary.property.name().to_owned()),
            }),
            median_seeds: canary.and_then(|canary| canary.median_seeds),
            control: scenario
                .control
                .as_ref()
                .map(|control| Planted { defect: control.guard.name().to_owned(), property: None }),
            sometimes: sometimes
                .map(|expect| Demand {
                    id: expect.id.clone(),
                    say: expect.say.clone(),
                    line: expect.place.line,
                })
                .collect(),
            faults: scenario
                .faults
                .iter()
                .map(|fault| Demand { id: fault.id.clone(), say: fault.say.clone(), line: fault.place.line })
                .collect(),
            thresholds: scenario.thresholds.clone(),
        }
    }
}

/// A bound in the unit of samples: a count, or milliseconds.
pub(crate) const fn bound(amount: Amount) -> u64 {
    match amount {
        Amount::Count(count) => count,
        Amount::Time(span) => span.millis(),
    }
}
