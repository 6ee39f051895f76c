//! What the previous release lacks, and its known faults. Empty all three after each release.

use zipnet_core::types::id::Role;
use zipnet_scenarios_format::Scenario;
use zipnet_sim_simulated::previous::Waiver;

/// Add an entry only for a failure that also occurs with `--releases previous`, and that this release has fixed.
pub(crate) const WAIVERS: &[Waiver] = &[];

pub(crate) const UNKNOWN_VARIABLES: &[&str] = &["ZIPNET_FOUNDER"];

pub(crate) const fn lacks(_: &Scenario, _: Role) -> Option<&'static str> {
    None
}
