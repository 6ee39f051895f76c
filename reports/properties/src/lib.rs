//! The safety and liveness properties of zipnet, checked while nodes run.
//!
//! Simulations, runs of real processes and audits of journals all use this set. A property sees the facts that each
//! node reports, in that node's order, and the faults that are injected. It never knows which defect is planted. It
//! relies on facts wherever they suffice, so that it means the same in every setting. What no fact reveals (the vectors
//! that keyrings mix, whole records, which envelope holds a message) is supplied where it can be observed. A property
//! that has seen nothing to check says so, which differs from holding.
//!
//! **Missing facts prove nothing.** Facts can be missing because their reader was too slow or started late, or because
//! a process was killed before its last lines were written. The caller must then supply [`Fact::LinesLost`] in their
//! place, and the gap causes no violation. Facts of level trace may be omitted silently, as long as all facts of a kind
//! are.
//!
//! | module | contents |
//! | --- | --- |
//! | `observation` | [`Seen`], the input of every property |
//! | `property` | the trait [`Property`] |
//! | `cluster` | who runs, who is faulty or Byzantine, and every grace period with its reason |
//! | `catalog` | the list of [`all`] properties |
//! | `watch` | [`Watch`], which runs them over one stream of observations |
//! | [`history`] | finds the events behind a violation |
//!
//! Each property has its own module:
//!
//! | name | file | based on |
//! | --- | --- | --- |
//! | `complete-roster` | [`complete_roster`] | facts |
//! | `participant-floor` | [`participant_floor`] | facts |
//! | `round-numbers` | [`round_numbers`] | facts |
//! | `keystream-once` | [`keystream_once`] | facts; also mixed vectors if available |
//! | `chain` | [`chain_of_records`] | facts |
//! | `agreement` | [`agreement`] | facts |
//! | `validity` | [`validity`] | mixed vectors, and whole records |
//! | `durability` | [`durability`] | facts, also those of level trace |
//! | `one-leader` | [`one_leader`] | facts; also those of level trace if available |
//! | `anonymity` | [`anonymity`] | mixed vectors, facts, settings, lists, and the steps of clients and servers |
//! | `receipts` | [`receipts`] | facts; also mixed vectors, signatures and whole records if available |
//! | `disclaimers` | [`disclaimers`] | facts |
//! | `fresh-keys` | [`fresh_keys`] | the keys that are drawn |
//! | `slots` | [`slots`] | mixed vectors, the lots that are drawn, and whole records |
//! | `votes` | [`votes`] | facts |
//! | `manners` | [`manners`] | facts; also faults and steps if available |
//! | `admitted-images` | [`admitted_images`] | facts, and which images nodes run and admit |
//! | `blame` | [`blame`] | facts, and every fault |
//! | `participation` | [`participation`] | facts, mixed vectors, registries, and every fault |
//! | `calm` | [`calm`] | facts, and every fault |
//! | `consent` | [`consent`] | facts, mixed vectors, and the settings of clients |
//! | `gauges` | [`gauges`] | metrics, facts, and what servers hold |
//! | `status` | [`status`] | statuses, settings, facts, and every fault |
//! | `access` | [`access`] | settings, lists, and what servers and aggregators send |
//! | `model` | [`model`] | each step of a machine, and what disks hold |
//! | `pace` | [`pace`] | facts, and every fault |
//! | `links` | [`links`] | facts, each step of a machine, and every fault |
//! | `reading` | [`reading`] | what readers deliver and save, and the operators' statements |
//! | `authenticity` | [`authenticity`] | each step of a machine, control frames, and facts |
//! | `no-mixed-groups` | [`no_mixed_groups`] | facts, and the group of each server |
//! | `never-unblinded` | [`never_unblinded`] | facts |
//!
//! The last two are optional: see [`Named`].
//!
//! [`Fact::LinesLost`]: zipnet_facts::Fact::LinesLost
#![forbid(unsafe_code)]

pub mod access;
pub mod admitted_images;
pub mod agreement;
pub mod anonymity;
mod audience;
pub mod authenticity;
pub mod blame;
pub mod calm;
mod catalog;
pub mod chain_of_records;
mod cluster;
pub mod complete_roster;
pub mod consent;
mod digests;
pub mod disclaimers;
pub mod durability;
pub mod fresh_keys;
pub mod gauges;
pub mod history;
pub mod keystream_once;
pub mod links;
mod lite_set;
mod majority;
pub mod manners;
pub mod model;
pub mod never_unblinded;
pub mod no_mixed_groups;
mod observation;
pub mod one_leader;
pub mod pace;
pub mod participant_floor;
pub mod participation;
mod property;
pub mod reading;
pub mod receipts;
mod recent;
pub mod remembered;
pub mod round_numbers;
pub mod slots;
pub mod status;
mod time;
pub mod validity;
pub mod votes;
mod watch;

#[cfg(test)]
mod sample;
#[cfg(test)]
mod tests;
#[cfg(test)]
#[path = "../../../core/link/src/status/sample.rs"]
mod view_sample;

pub use self::catalog::{Named, all};
pub use self::cluster::Cluster;
pub use self::observation::{Answer, Fault, Internal, Request, Seen, Setting, Start, Subject};
pub use self::property::{Property, sentence};
pub use self::watch::{Violation, Watch};
