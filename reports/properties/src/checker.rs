//! The form in which a property reads the shared [`Cluster`], and the wrapper that lets it run alone.

use std::collections::BTreeMap;
use std::fmt::Debug;

use zipnet_core::types::time::Time;

use crate::cluster::Cluster;
use crate::observation::{Seen, Subject};
use crate::property::Property;

/// A [`Property`] that borrows the record of the cluster. Its methods mean the same as there.
pub(crate) trait Checker: Debug + Send {
    fn name(&self) -> &'static str;

    /// Checks the next observation, which `cluster` has already taken.
    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String>;

    fn follows_steps(&self) -> bool {
        false
    }

    fn needs_internals(&self) -> bool {
        false
    }

    fn cannot_tell(&self, cluster: &Cluster) -> Option<&'static str>;

    fn cases(&self) -> u64;

    fn rule(&self) -> Option<String> {
        None
    }

    fn forget(&mut self) {}

    fn crowds(&self) -> Option<&BTreeMap<u64, u64>> {
        None
    }
}

/// A property that depends on no fault ignores the cluster.
impl<P: Property> Checker for P {
    fn name(&self) -> &'static str {
        Property::name(self)
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, _: &Cluster) -> Result<(), String> {
        Property::see(self, now, subject, seen)
    }

    fn follows_steps(&self) -> bool {
        Property::follows_steps(self)
    }

    fn needs_internals(&self) -> bool {
        Property::needs_internals(self)
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        Property::cannot_tell(self)
    }

    fn cases(&self) -> u64 {
        Property::cases(self)
    }

    fn rule(&self) -> Option<String> {
        Property::rule(self)
    }

    fn forget(&mut self) {
        Property::forget(self);
    }

    fn crowds(&self) -> Option<&BTreeMap<u64, u64>> {
        Property::crowds(self)
    }
}

/// A checker with its own record of the cluster.
#[derive(Debug)]
pub(crate) struct Standalone<C: ?Sized> {
    checker: Box<C>,
    cluster: Cluster,
}

impl<C: ?Sized> Standalone<C> {
    pub(crate) fn new(checker: Box<C>) -> Self {
        Self { checker, cluster: Cluster::default() }
    }
}

impl<C: Checker + ?Sized> Property for Standalone<C> {
    fn name(&self) -> &'static str {
        self.checker.name()
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), String> {
        self.cluster.see(now, subject, seen);
        self.checker.see(now, subject, seen, &self.cluster)
    }

    fn follows_steps(&self) -> bool {
        self.checker.follows_steps()
    }

    fn needs_internals(&self) -> bool {
        self.checker.needs_internals()
    }

    fn cannot_tell(&self) -> Option<&'static str> {
        self.checker.cannot_tell(&self.cluster)
    }

    fn cases(&self) -> u64 {
        self.checker.cases()
    }

    fn rule(&self) -> Option<String> {
        self.checker.rule()
    }

    fn forget(&mut self) {
        self.checker.forget();
    }

    fn crowds(&self) -> Option<&BTreeMap<u64, u64>> {
        self.checker.crowds()
    }
}

/// Defines the public type of a property, which runs its [`Checker`] alone.
macro_rules! standalone {
    ($(#[$doc:meta])+ pub struct $Name:ident($Checker:ty);) => {
        $(#[$doc])+
        #[derive(Debug)]
        pub struct $Name($crate::checker::Standalone<$Checker>);

        const _: () = {
            use std::collections::BTreeMap;

            use zipnet_core::types::time::Time;
            use $crate::checker::Standalone;
            use $crate::observation::{Seen, Subject};
            use $crate::property::Property;

            impl Default for $Name {
                fn default() -> Self {
                    Self(Standalone::new(Box::default()))
                }
            }

            impl Property for $Name {
                fn name(&self) -> &'static str {
                    Property::name(&self.0)
                }

                fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), String> {
                    Property::see(&mut self.0, now, subject, seen)
                }

                fn follows_steps(&self) -> bool {
                    Property::follows_steps(&self.0)
                }

                fn needs_internals(&self) -> bool {
                    Property::needs_internals(&self.0)
                }

                fn cannot_tell(&self) -> Option<&'static str> {
                    Property::cannot_tell(&self.0)
                }

                fn cases(&self) -> u64 {
                    Property::cases(&self.0)
                }

                fn rule(&self) -> Option<String> {
                    Property::rule(&self.0)
                }

                fn forget(&mut self) {
                    Property::forget(&mut self.0);
                }

                fn crowds(&self) -> Option<&BTreeMap<u64, u64>> {
                    Property::crowds(&self.0)
                }
            }
        };
    };
}
pub(crate) use standalone;
