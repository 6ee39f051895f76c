//! The interface to the nodes of the previous release.
//!
//! Only `sim/previous` implements it, so the default build has no old code.

use core::fmt;
use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::Fact;
use zipnet_link::config::Config;
use zipnet_link::control::{Controls, Exit};
use zipnet_link::status::Status;
use zipnet_node::server::plan::Step;
use zipnet_scenarios_format::Scenario;
use zipnet_sim_engine::site::{Foreseen, Retired};
use zipnet_sim_node::defect::Defects;
use zipnet_sim_world::SimWorld;
use zipnet_sim_world::supplement::Supplement;

pub(crate) use self::choice::Installed;
pub use self::choice::Releases;
pub use self::waivers::Waiver;
pub(crate) use self::waivers::Waivers;

mod choice;
mod waivers;

/// A release whose nodes can run on simulated machines.
pub trait Release: fmt::Debug + Sync {
    /// Its full commit id.
    fn commit(&self) -> &'static str;

    /// Whether its nodes can link with this release's.
    fn can_link(&self) -> bool;

    /// Why this role cannot run the release in the scenario, as a phrase that follows "any server that".
    fn lacks(&self, scenario: &Scenario, role: Role) -> Option<&'static str>;

    /// The newer variables, which an operator removes before it starts this release.
    fn unknown_variables(&self) -> &'static [&'static str];

    /// Its known faults.
    fn waivers(&self) -> &'static [Waiver];

    /// Prepares a process.
    fn launch(&self, launch: Launch<'_>) -> (Arc<dyn Process>, Program);
}

/// What a process starts with.
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct Launch<'a> {
    /// Its identity.
    pub peer: PeerId,
    /// Its variables, with the contents of the files that they name. The release parses them itself.
    pub env: &'a BTreeMap<String, String>,
    /// This release's settings, for what no variable gives: the role, the build, the tuning and the attestation.
    pub config: &'a Config,
    /// Receives its events.
    pub observer: Observer,
}

/// Receives each event of a process, in order.
pub type Observer = Arc<dyn Fn(Option<Fact>, Option<Supplement<'_>>) + Send + Sync>;

/// Runs the process. It shows its keyring's work to the checks, and answers all commands of the controls but no query.
pub type Program = Box<dyn FnOnce(SimWorld, Defects, Controls) -> BoxFuture<'static, Exit> + Send>;

/// The queries whose answers this release would derive from a node's internal view. They give `None` if it has ended.
pub trait Process: fmt::Debug + Send + Sync {
    /// Its status.
    fn status(&self) -> BoxFuture<'static, Option<Status>>;

    /// What `zipnet plan` says about a step.
    fn plan(&self, step: Step) -> BoxFuture<'static, Option<Foreseen>>;

    /// See [`zipnet_link::control::Handle::retire`].
    fn retire(
        &self,
        dead: Option<PeerId>,
        pause: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Option<Retired>>;

    /// The sum over all labels of a metric, in thousandths.
    fn metric(&self, name: &str) -> u64;
}
