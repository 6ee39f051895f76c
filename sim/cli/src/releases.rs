//! `--releases`: the previous release that this binary may have, and what a run with it adds to its result.

use std::path::Path;
use std::sync::OnceLock;

use clap::ValueEnum as _;
use zipnet_reports::{Item, RunResult};
use zipnet_sim_simulated::previous::{Release, Releases};

use crate::sweep::variant::Variant;

static PREVIOUS: OnceLock<&dyn Release> = OnceLock::new();

/// Gives this process the nodes of the previous release. Call it before [`crate::main`].
pub fn add_previous(release: &'static dyn Release) {
    PREVIOUS.get_or_init(|| release);
}

/// The commit of the previous release, if this binary has it.
pub(crate) fn commit() -> Option<&'static str> {
    PREVIOUS.get().map(|release| release.commit())
}

/// The value of the flag, which is also a prefix of paths.
pub(crate) fn name(releases: Releases) -> String {
    releases.to_possible_value().expect("no value is skipped").get_name().to_owned()
}

/// The releases that a scenario's path asks for.
///
/// # Errors
/// If it asks for the previous one, and this binary does not have it.
pub(crate) fn of(path: &Path) -> Result<Option<(&'static dyn Release, Releases)>, &'static str> {
    let Some(releases) = Variant::split(path).0.releases else { return Ok(None) };
    let missing =
        "this binary lacks the previous release: in a checkout,\nrun `.ci/releases` in place of `zipnet-sim`";
    Ok(Some((*PREVIOUS.get().ok_or(missing)?, releases)))
}

/// Notes whether the flag had an effect.
pub(crate) fn note(releases: Releases, result: &mut RunResult) {
    let Some(previous) = &result.previous_release else { return };
    let why_not = if previous.processes == 0 {
        Some("no node ran the previous release")
    } else {
        (previous.other_processes == 0 && releases != Releases::Previous)
            .then_some("no node ran this release")
    };
    result.items.note(Item::new("flags", "--releases", 1, why_not.map(str::to_owned)));
}
