//! `--releases`: the previous release that this binary may have.

use std::path::Path;
use std::sync::OnceLock;

use clap::ValueEnum as _;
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

/// The releases that a scenario's path asks for, if it asks for two.
pub(crate) fn asked(path: &Path) -> Option<Releases> {
    Variant::split(path).0.releases
}

/// The same together with the previous release.
///
/// # Errors
/// If it asks for the previous one, and this binary does not have it.
pub(crate) fn of(path: &Path) -> Result<Option<(&'static dyn Release, Releases)>, &'static str> {
    let Some(releases) = asked(path) else { return Ok(None) };
    let missing =
        "this binary lacks the previous release: in a checkout,\nrun `.ci/releases` in place of `zipnet-sim`";
    Ok(Some((*PREVIOUS.get().ok_or(missing)?, releases)))
}

/// The program that can run a scenario with this path, as a command line names it.
pub(crate) fn program(path: &Path) -> &'static str {
    if asked(path).is_some() { ".ci/releases" } else { "zipnet-sim" }
}
