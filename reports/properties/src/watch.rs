//! Runs all properties over one stream of observations.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::time::Time;

use crate::catalog::{Named, all};
use crate::cluster::Cluster;
use crate::lite_set::LiteSet;
use crate::observation::{Seen, Subject};
use crate::property::Property;

/// Runs a set of properties over one stream of observations.
#[derive(Debug)]
pub struct Watch {
    cluster: Cluster,
    properties: Vec<Box<dyn Property>>,
    /// For each of them, whether it [follows steps](Property::follows_steps).
    follow_steps: Vec<bool>,
    /// The properties that have been switched off.
    waived: LiteSet<&'static str>,
    named: Named,
}

impl Default for Watch {
    fn default() -> Self {
        Self::new(Named::default())
    }
}

impl Watch {
    /// Watches the properties that are always enabled, and the `named` ones.
    #[must_use]
    pub fn new(named: Named) -> Self {
        let properties: Vec<_> = all().into_iter().chain(named.properties()).collect();
        let follow_steps = properties.iter().map(|property| property.follows_steps()).collect();
        Self { cluster: Cluster::default(), properties, follow_steps, waived: LiteSet::default(), named }
    }

    /// Like [`Self::new`], for a caller that reports every fault and has one clock for all nodes.
    ///
    /// Other watches assume this only from the first [`Setting::RoundTiming`](crate::Setting::RoundTiming) or [`Internal::Drawn`](crate::Internal::Drawn) on.
    #[must_use]
    pub fn simulated(named: Named) -> Self {
        Self { cluster: Cluster::simulated(), ..Self::new(named) }
    }

    /// A fresh instance of the watched property with this name.
    #[must_use]
    pub fn fresh(&self, name: &str) -> Option<Box<dyn Property>> {
        Self::new(self.named).properties.into_iter().find(|property| property.name() == name)
    }

    /// How many cases each property has checked, unless it was waived.
    #[must_use]
    pub fn cases(&self) -> BTreeMap<String, u64> {
        self.properties.iter().map(|property| (property.name().to_owned(), property.cases())).collect()
    }

    /// Passes an observation to every property.
    ///
    /// # Errors
    /// The first violation.
    pub fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), Violation> {
        self.see_excusing(now, subject, seen, &mut |_| false)
    }

    /// Like [`Self::see`], but passes over the violations that `is_excused` accepts. Their property stays on.
    ///
    /// # Errors
    /// The first other violation.
    pub fn see_excusing(
        &mut self,
        now: Time,
        subject: &Subject,
        seen: Seen<'_>,
        is_excused: &mut dyn FnMut(&Violation) -> bool,
    ) -> Result<(), Violation> {
        self.cluster.see(now, subject, seen);

        for (property, follows_steps) in self.properties.iter_mut().zip(&self.follow_steps) {
            if seen.is_for(*follows_steps)
                && let Err(detail) = property.see(now, subject, seen, &self.cluster)
            {
                let rule = property.rule().unwrap_or_else(|| seen.kind().to_owned());
                let violation = Violation { property: property.name(), detail, rule };
                if !is_excused(&violation) {
                    return Err(violation);
                }
            }
        }
        Ok(())
    }

    /// The properties that say nothing about an [opaque](crate::Start::is_opaque) process, and those that skip some of their rules.
    #[must_use]
    pub fn limited_by_opacity(&self) -> [BTreeSet<String>; 2] {
        let limited = self.properties.iter().filter(|it| it.needs_internals() || it.follows_steps());
        let (wholly, partly): (Vec<_>, Vec<_>) = limited.partition(|it| it.needs_internals());
        [wholly, partly].map(|properties| properties.iter().map(|it| it.name().to_owned()).collect())
    }

    /// Stops checking a property, because the scenario opts out of it or has a Byzantine node against which it is not
    /// guaranteed.
    pub fn waive(&mut self, name: &str) {
        if let Some(place) = self.properties.iter().position(|property| property.name() == name) {
            self.follow_steps.remove(place);
            self.waived.insert(self.properties.remove(place).name());
        }
    }

    /// Why a property has not been able to check anything so far, if that is the case.
    ///
    /// It is also `None` for a name that is not watched; [`Self::cases`] lists those that are.
    #[must_use]
    pub fn cannot_tell(&self, name: &str) -> Option<&'static str> {
        if self.waived.contains(name) {
            return Some("it is not checked in this run");
        }
        self.properties.iter().find(|property| property.name() == name)?.cannot_tell(&self.cluster)
    }

    /// How many finalized rounds had an anonymity set of each size.
    #[must_use]
    pub fn anonymity_sets(&self) -> BTreeMap<u64, u64> {
        self.properties.iter().find_map(|property| property.anonymity_sets()).cloned().unwrap_or_default()
    }
}

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the property.
    pub property: &'static str,
    /// What was seen, as a sentence fragment that fits behind "violated: ".
    pub detail: String,
    /// Distinguishes the ways in which the property can fail: its [rule](Property::rule), or else the
    /// [kind](Seen::kind) of observation.
    pub rule: String,
}
