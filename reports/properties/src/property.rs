//! The interface of a property.

use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_scenarios_values::words::{self, Word as _};

use crate::cluster::Cluster;
use crate::observation::{Seen, Subject};

/// A property that must hold in every run.
pub trait Property: std::fmt::Debug + Send {
    /// The name by which expectations and canaries refer to it.
    fn name(&self) -> &'static str;

    /// The sentence that a report shows. By default, it is the [`sentence`] for its name, or empty if
    /// there is none.
    fn sentence(&self) -> &'static str {
        sentence(self.name()).unwrap_or_default()
    }

    /// Checks the next observation, which `cluster` has already taken.
    ///
    /// # Errors
    /// A description of the violation, if the observation violates the property.
    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String>;

    /// Whether it needs [`Seen::Step`], [`Internal::Acknowledges`](crate::Internal::Acknowledges) and [`Internal::Delayed`](crate::Internal::Delayed).
    fn follows_steps(&self) -> bool {
        false
    }

    /// Whether it can say nothing about an [opaque](crate::Start::is_opaque) process.
    fn needs_internals(&self) -> bool {
        false
    }

    /// Why it has not been able to check anything so far, if that is the case.
    fn cannot_tell(&self, cluster: &Cluster) -> Option<&'static str>;

    /// How many cases it has checked so far, such as rounds, votes or partials.
    fn cases(&self) -> u64;

    /// The rule that was violated last, if the property has several.
    fn rule(&self) -> Option<String> {
        None
    }

    /// Drops what it knows of the rounds before the previous call. Only an audit calls this, to bound its memory.
    fn forget(&mut self) {}

    /// How many finalized rounds had an anonymity set of each size, if the property measures that.
    fn anonymity_sets(&self) -> Option<&BTreeMap<u64, u64>> {
        None
    }
}

/// The [sentence](Property::sentence) of the property with this name, if there is one.
///
/// The sentences are those of [`words::Property`], which the manual shows too.
#[must_use]
pub fn sentence(name: &str) -> Option<&'static str> {
    match words::Property::parse(name)? {
        // The simulator's runtime checks this one.
        words::Property::NoBusyLoop => None,
        property => Some(property.sentence()),
    }
}
