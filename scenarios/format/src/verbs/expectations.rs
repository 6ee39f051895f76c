//! What must hold in every run, or happen in some.

use super::{Verb, Verbs, plain, row, written};
use crate::argument::FaultId;
use crate::body::{Argument as _, Body};
use crate::value::{Int, Span};
use crate::words::{Property, Subject, Word as _};

verbs! {
    /// What must hold at every event of every run.
    Always, described by with_property_doc {
        /// See [`Property::Agreement`].
        Agreement = "agreement" {
            /// What they must agree on.
            on: Subject = "'round-output'",
        }
        /// See [`Property::CompleteRoster`].
        CompleteRoster = "complete-roster" {}
        /// See [`Property::Validity`].
        Validity = "validity" {}
        /// See [`Property::KeystreamOnce`].
        KeystreamOnce = "keystream-once" {}
        /// See [`Property::ParticipantFloor`].
        ParticipantFloor = "participant-floor" {}
        /// See [`Property::Durability`].
        Durability = "durability" {}
        /// See [`Property::RoundNumbers`].
        RoundNumbers = "round-numbers" {}
        /// See [`Property::OneLeader`].
        OneLeader = "one-leader" {}
        /// See [`Property::Anonymity`].
        Anonymity = "anonymity" {}
        /// See [`Property::Receipts`].
        Receipts = "receipts" {}
        /// See [`Property::Disclaimers`].
        Disclaimers = "disclaimers" {}
        /// See [`Property::FreshKeys`].
        FreshKeys = "fresh-keys" {}
        /// See [`Property::Slots`].
        Slots = "slots" {}
        /// See [`Property::Votes`].
        Votes = "votes" {}
        /// See [`Property::Manners`].
        Manners = "manners" {}
        /// See [`Property::AdmittedImages`].
        AdmittedImages = "admitted-images" {}
        /// See [`Property::Blame`].
        Blame = "blame" {}
        /// See [`Property::Participation`].
        Participation = "participation" {}
        /// See [`Property::Calm`].
        Calm = "calm" {}
        /// See [`Property::Consent`].
        Consent = "consent" {}
        /// See [`Property::Gauges`].
        Gauges = "gauges" {}
        /// See [`Property::Model`].
        Model = "model" {}
        /// See [`Property::Pace`].
        Pace = "pace" {}
        /// See [`Property::Links`].
        Links = "links" {}
        /// See [`Property::Reading`].
        Reading = "reading" {}
        /// See [`Property::Authenticity`].
        Authenticity = "authenticity" {}
        /// See [`Property::Status`].
        Status = "status" {}
        /// See [`Property::Access`].
        Access = "access" {}
        /// See [`Property::Chain`].
        Chain = "chain" {}
        /// See [`Property::NoMixedGroups`].
        NoMixedGroups = "no-mixed-groups" {}
        /// See [`Property::NeverUnblinded`].
        NeverUnblinded = "never-unblinded" {
            /// The smallest number of participants whose aggregate may be unmasked.
            below: Int<1, 10000>,
        }
    }
}

/// Gives a verb the description of the property that it names.
fn with_property_doc(verb: Verb) -> Verb {
    let property = Property::parse(verb.name).expect("each of these verbs names a property");
    Verb { doc: property.description(), ..verb }
}

verbs! {
    /// What must happen in at least one seed of a sweep.
    Sometimes {
        /// A round of any instance is abandoned.
        ///
        /// ```toml
        /// sometimes.round-abandoned = {}
        /// ```
        RoundAbandoned = "round-abandoned" {}
        /// No round is finalized in any instance for this long. The time before the first round counts too.
        ///
        /// With `during`, only the time within that step counts.
        ///
        /// ```toml
        /// sometimes.round-stalled = { for = "20s" }
        /// ```
        RoundStalled = "round-stalled" {
            /// The minimum length of the stall.
            r#for: Span = "'10s'",
        }
        /// Another server becomes the leader of some instance. The first election does not count.
        ///
        /// ```toml
        /// sometimes.leader-changed = { during = "restart" }
        /// ```
        LeaderChanged = "leader-changed" {}
        /// A power failure loses or tears an unsynced write to a database.
        ///
        /// Writes to an archive's record files do not count.
        ///
        /// ```toml
        /// sometimes.writes-lost = {}
        /// ```
        WritesLost = "writes-lost" {}
        /// A node notices what the action `damage` did to its disk, and exits with code 65.
        ///
        /// ```toml
        /// sometimes.damage-noticed = {}
        /// ```
        DamageNoticed = "damage-noticed" {}
        /// This fault is injected.
        ///
        /// ```toml
        /// sometimes.fault-fired = { fault = "power-cut" }
        /// ```
        FaultFired = "fault-fired" {
            /// The id of the fault.
            fault: FaultId,
        }
    }
}
