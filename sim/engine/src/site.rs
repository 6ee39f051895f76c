//! The backend that runs a scenario's procedure: simulated machines, or real processes on this host.
//!
//! The engine is the same for both. It identifies nodes by their index in the [`Cast`], controls them through a [`Site`],
//! and collects their events. A site names whatever it cannot control or observe; nothing is skipped silently.

pub mod cast;
pub(crate) mod effective;
mod faults;
pub(crate) mod images;
pub mod platforms;
mod processes;
mod queries;
pub mod shells;
pub mod tuning;
pub mod wires;

use core::fmt;
use core::time::Duration;
use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Deserialize;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Digest, GroupId, PeerId};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_properties::{Named, Violation, sentence};
use zipnet_reports_format::delivery::{Delivery, Verdicts};
use zipnet_reports_format::{Checkpoint, Counts, Related};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::{Deployment, Expectation, Image};
use zipnet_scenarios_format::verbs::Always;
use zipnet_scenarios_format::words::{self, Update};

use self::cast::{Cast, NodeId};
pub use self::faults::Faults;
pub use self::images::Upgrade;
pub use self::processes::Processes;
pub use self::queries::Queries;
pub use self::shells::Shells;
use zipnet_facts::variable::{KEY_LIFETIME, MAX_ABSENT, MIN_PARTICIPANTS, ROUND_PERIOD, SEND_DELAY};

const NO_READERS: &str = "only a simulation has archives and resuming readers";

/// The variables of a topology that are flags of `zipnet deployment create`.
pub(crate) const DESCRIBED: [&str; 5] =
    [MIN_PARTICIPANTS, MAX_ABSENT, SEND_DELAY, KEY_LIFETIME, ROUND_PERIOD];

/// The backend that runs a procedure.
///
/// Calls that are not async take no time that the run could observe.
#[expect(async_fn_in_trait, reason = "a run is one thread, so its futures need not be `Send`")]
pub trait Site: Processes + Faults + Queries + Shells {
    /// The longest polling interval.
    const POLL_INTERVAL: Duration;

    /// Whether some properties cannot observe their cases here.
    const HIDES_CASES: bool = false;

    /// How long some runs go on after the procedure.
    const LINGERS: Duration;

    /// How long a running node may take to use a replaced allow-list, if it does not do so at once.
    const LIST_RELOAD: Option<Duration> = None;

    /// All nodes.
    fn cast(&self) -> &Cast;

    /// All nodes, for changing their variables and secrets.
    fn cast_mut(&mut self) -> &mut Cast;

    /// The time since the run began.
    fn now(&self) -> Time;

    /// Lets time pass: this much, or less if something happened that ends the run.
    async fn sleep(&mut self, wait: Duration);

    /// Drains the events since the last call, in order.
    ///
    /// # Errors
    /// Why the run does not go on.
    fn drain_events(&mut self) -> Result<Vec<NodeEvent>, Stop>;

    /// Runs the final checks, after all events from before the end of the run have been collected.
    ///
    /// # Errors
    /// Why the run ends in another way.
    fn conclude(&mut self) -> Result<(), Stop>;

    /// Whether more events are expected before [`Site::conclude`], for a few seconds at most.
    fn is_awaited(&mut self) -> bool;

    /// The number of events so far; a run has a limit.
    fn events(&self) -> u64;

    /// The first log line of any node at or after a moment. `None` where events have no numbers.
    fn first_line_since(&self, _: Time) -> Option<LinePlace> {
        None
    }

    /// Writes something into the record of the run.
    fn note(&self, text: &str);

    /// Stops checking this property.
    fn waive(&mut self, property: &str);

    /// The actions that were skipped or only imitated here.
    fn left_out(&self) -> Vec<String>;

    /// Whether the run was given a release to test, which no node has run.
    fn has_untested_release(&self) -> bool {
        false
    }

    /// Why a property cannot be checked, if it cannot.
    fn cannot_tell(&self, always: &Always) -> Option<&'static str>;

    /// Where to find more diagnostics than the node's last log lines.
    fn further_diagnostics(&self) -> Option<String>;

    /// How often things happened so far, beside rounds and elections, and how many messages of each kind nodes have sent.
    fn counted(&self) -> (Counts, BTreeMap<String, u64>);

    /// How often the nodes of each role have done each thing so far. Only a simulation counts that.
    fn activity(&self) -> BTreeMap<String, u64> {
        BTreeMap::new()
    }

    /// Whether the round with this header is known to be a repeat. Only a simulation sees headers.
    fn is_repeat(&self, _: &Digest) -> bool {
        false
    }

    /// Leaves later messages out of the delivery statistics. Returns whether the final checks are to be made.
    fn begin_ending(&mut self) -> bool {
        true
    }

    /// The results of the run other than its counters.
    fn outcome(&self) -> Outcome;

    /// Adds the nodes' memory use, where it can be measured. This ends the nodes, so it must be the last call.
    async fn measure_memory(&mut self, _: &mut Counts) {}
}

/// A fault that degrades a node without stopping it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeFault {
    /// Disk operations take up to this long.
    SlowDisk(Duration),
    /// Every wakeup of a task is delayed by this long.
    SlowCpu(Duration),
    /// The monotonic clock advances by this many milliseconds per second.
    Drift(u64),
    /// Its connections on this route share this many bytes per second, in each direction.
    Throttled(words::Route, u64),
    /// It also replays earlier messages.
    Repeats,
    /// It also sends forged messages.
    Forges,
    /// It drops some of its outgoing messages.
    Omits,
}

/// An event collected from a node.
#[expect(clippy::large_enum_variant, reason = "nearly all of them are reports")]
#[derive(Debug)]
pub enum NodeEvent {
    /// A node reported something.
    Reported {
        /// The reporting node.
        node: NodeId,
        /// The time of the report.
        at: Time,
        /// The report.
        told: NodeReport,
    },
    /// A process ended by itself.
    Ended {
        /// The node that it ran on.
        node: NodeId,
        /// A graceful shutdown had been requested.
        asked: bool,
    },
}

/// Where a node's log line is in the record of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinePlace {
    /// The number of its event.
    pub event: u64,
    /// When it was logged.
    pub at: Time,
    /// The node that logged it.
    pub node: NodeId,
}

/// A node's report.
#[derive(Clone, Debug)]
pub enum NodeReport {
    /// A fact.
    Fact(Fact),
    /// A raw log line.
    Line {
        /// The name of what happened, if it is one of the node's own lines.
        event: Option<String>,
        /// The text that people read.
        text: String,
        /// What happened, if this build knows it.
        fact: Option<Fact>,
    },
}

impl NodeReport {
    /// The stable name of what happened.
    pub(crate) fn name(&self) -> Option<Cow<'static, str>> {
        match self {
            Self::Fact(fact) => Some(Cow::Borrowed(fact.name())),
            Self::Line { event, .. } => event.clone().map(Cow::Owned),
        }
    }

    /// What happened.
    pub const fn fact(&self) -> Option<&Fact> {
        match self {
            Self::Fact(fact) => Some(fact),
            Self::Line { fact, .. } => fact.as_ref(),
        }
    }

    /// The text that people read.
    pub(crate) fn text(&self) -> String {
        match self {
            Self::Fact(fact) => fact.text(),
            Self::Line { text, .. } => text.clone(),
        }
    }
}

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// The exit code; none if it was ended by a signal.
    pub code: Option<u8>,
    /// A phrase that completes "ended with".
    pub how: String,
}

impl Ended {
    /// Whether it ended with this code.
    pub(crate) fn is(&self, code: u64) -> bool {
        self.code.is_some_and(|own| u64::from(own) == code)
    }
}

/// Describes a process that has just started.
#[derive(Clone, Copy, Debug)]
pub struct Started {
    /// Its expected group, derived from its variables and its build; servers only.
    pub group: Option<GroupId>,
    /// It is Byzantine.
    pub liar: bool,
}

/// A change to TDX platforms or to the attestation policy.
#[derive(Clone, Debug)]
pub enum PlatformChange {
    /// The next process of a node boots another image.
    Boot(Image),
    /// Nodes get a release manifest.
    Admit {
        /// The images that it admits.
        images: Vec<Image>,
        /// Defaults to the previous manifest's number plus one.
        number: Option<u64>,
        /// When the first image is retired, if that is earlier than usual.
        first_retires_in_days: Option<u64>,
    },
    /// The platform state of the machines changes.
    State(words::Platform),
    /// A TCB recovery: platforms that were up to date become out of date.
    RaiseBar(Update),
    /// The keys of the machines are revoked.
    Revoke,
    /// Nodes get the currently published collateral.
    FetchCollateral,
    /// Days pass in which nothing happens.
    SkipDays(u64),
}

/// A message for a client to publish.
#[derive(Clone, Debug, Default)]
pub struct Submission {
    /// Its content.
    pub payload: Vec<u8>,
    /// How long the publisher waits for its outcome, if not indefinitely.
    pub deadline: Option<Duration>,
    /// When the publisher withdraws it, if ever.
    pub withdraw_after: Option<Duration>,
}

/// An operator command to a server.
#[derive(Clone, Copy, Debug)]
pub enum Order {
    /// Approve an aggregator.
    Approve(PeerId),
    /// Refuse a client, or withdraw the refusal.
    Refuse {
        /// The client.
        client: PeerId,
        /// Whether an earlier refusal is withdrawn.
        withdraw: bool,
    },
    /// Hand the leadership to this voter, or to any.
    Transfer(Option<PeerId>),
}

impl Order {
    /// The admin route that takes it.
    pub fn path(&self) -> String {
        match self {
            Self::Approve(aggregator) => format!("/approve/{aggregator}"),
            Self::Refuse { client, withdraw: false } => format!("/refuse/{client}"),
            Self::Refuse { client, withdraw: true } => format!("/unrefuse/{client}"),
            Self::Transfer(None) => "/transfer-leadership".to_owned(),
            Self::Transfer(Some(voter)) => format!("/transfer-leadership/{voter}"),
        }
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Approve(peer) => write!(f, "to approve {}", peer.short()),
            Self::Refuse { client, withdraw: false } => write!(f, "to refuse {}", client.short()),
            Self::Refuse { client, withdraw: true } => write!(f, "to refuse {} no more", client.short()),
            Self::Transfer(None) => f.write_str("to transfer leadership"),
            Self::Transfer(Some(voter)) => write!(f, "to transfer leadership to {}", voter.short()),
        }
    }
}

/// The tool's response to a retirement request.
#[derive(Clone, Debug)]
pub enum Retired {
    /// The retirement was proposed to the log.
    Agreed,
    /// The request was refused.
    Refused {
        /// The name of the reason, if it has one.
        reason: Option<String>,
        /// The explanation.
        text: String,
    },
    /// No server could be asked, for this reason.
    NotAsked(String),
}

/// A server's prediction of the effect of a step.
#[derive(Clone, Debug, Deserialize)]
pub struct Foreseen {
    /// What would become of rounds.
    pub rounds: String,
    /// The other effects, as sentences.
    pub consequences: Vec<String>,
}

/// A result that may arrive later, while the run continues.
#[expect(missing_debug_implementations, reason = "it may hold a closure")]
pub enum Later<T> {
    /// Available immediately.
    Now(T),
    /// Pending: poll this until it returns a value.
    Soon(Box<dyn FnMut() -> Option<T>>),
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Judged {
    /// The check passed.
    Holds,
    /// The check failed.
    Fails {
        /// Where, if it is one node.
        node: Option<NodeId>,
        /// What was observed instead.
        how: String,
    },
    /// The check could not be made, for this reason.
    Unseen(String),
}

impl From<Result<(), String>> for Judged {
    fn from(verdict: Result<(), String>) -> Self {
        verdict.map_or_else(|how| Self::Fails { node: None, how }, |()| Self::Holds)
    }
}

/// An operation that this site does not support, which makes the run inconclusive.
#[derive(Clone, Debug)]
pub struct Refusal(pub String);

impl Refusal {
    /// The refusal of an action for guests that names no guest.
    pub(crate) fn no_guest() -> Self {
        Self("none of these nodes runs in a TDX guest".to_owned())
    }
}

/// Why a run does not go on.
#[derive(Clone, Debug)]
pub enum Stop {
    /// A property is broken.
    Breach(Box<Breach>),
    /// The run was interrupted from outside.
    Interrupted,
    /// The host failed; this implies nothing about the nodes.
    Broken(String),
}

/// A property was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breach {
    /// The name of the property.
    pub property: &'static str,
    /// The one-sentence statement of the property.
    pub sentence: &'static str,
    /// The node at which it was noticed.
    pub node: String,
    /// How, as a sentence fragment that fits behind "violated: ".
    pub detail: String,
    /// The number and the time of the event at which it was noticed, where events are numbered.
    pub place: Option<(u64, Time)>,
    /// The specific rule of the property that is violated.
    pub rule: String,
    /// The events that it is about, where these are known.
    pub events: Vec<Related>,
}

impl Breach {
    /// One of the properties is broken at a node.
    pub fn of(Violation { property, detail, rule }: Violation, node: &str) -> Self {
        let sentence = sentence(property).unwrap_or_default();
        Self { property, sentence, node: node.to_owned(), detail, place: None, rule, events: Vec::new() }
    }
}

/// The results of a run other than its counters.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Whether the nodes were real processes.
    pub live: bool,
    /// The two builds, if real processes have run both.
    pub upgrade: Option<zipnet_reports_format::Upgraded>,
    /// The part of the previous release, if a simulation could run it.
    pub previous_release: Option<zipnet_reports_format::PreviousRelease>,
    /// In hexadecimal; empty where events are not chained.
    pub chain: String,
    /// The number of events.
    pub events: u64,
    /// Intermediate values of the chain.
    pub checkpoints: Vec<Checkpoint>,
    /// The number of finalized rounds for each anonymity set size.
    pub crowds: Vec<(u64, u64)>,
    /// The verdicts of coded rounds.
    pub verdicts: Verdicts,
    /// The delivery statistics, if a threshold needs them.
    pub delivery: Option<Delivery>,
    /// How many cases each property has checked.
    pub checked: BTreeMap<String, u64>,
    /// Messages that a client was to write and did not, so that the run can be compared with one in which it does.
    pub held_back: u64,
    /// Each node's status at the requested event, as `zipnet status` prints it.
    pub statuses: BTreeMap<String, String>,
}

/// The round parameters that the nodes of a deployment start with.
pub fn round_params(deployment: &Deployment) -> RoundParams {
    deployment.params.round().expect("scenarios are checked when they are read")
}

/// The properties that a scenario asks for beyond those that are always on.
pub fn named(scenario: &Scenario) -> Named {
    let mut named = Named::default();
    for expect in &scenario.expects {
        match &expect.what {
            Expectation::Always(Always::NoMixedGroups {}) => named.no_mixed_groups = true,
            Expectation::Always(Always::NeverUnblinded { below }) => {
                named.never_unblinded_below =
                    named.never_unblinded_below.max(u32::try_from(below.get()).ok());
            }
            _ => {}
        }
    }
    named
}
