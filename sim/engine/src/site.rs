//! The backend that runs a scenario's procedure: simulated machines, or real processes on this host.
//!
//! The engine is the same for both. It identifies nodes by their index in the [`Cast`], controls them through a [`Site`],
//! and collects their events. A site names whatever it cannot control or observe; nothing is skipped silently.

pub mod cast;
pub(crate) mod effective;
pub(crate) mod images;
pub mod platforms;
pub mod tuning;
pub mod wires;

use core::fmt;
use core::time::Duration;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::RequestId;
use zipnet_core::types::id::{Digest, GroupId, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_node::config::ClientList;
use zipnet_node::status::Status;
use zipnet_properties::{Named, Violation, sentence};
use zipnet_reports_format::delivery::{Delivery, Verdicts};
use zipnet_reports_format::{Checkpoint, Counts, Related};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::{Deployment, Expectation, Image};
use zipnet_scenarios_format::verbs::Always;
use zipnet_scenarios_format::words::{self, Deviation, DiskFate, Hosting, Update};

#[doc(hidden)]
pub use self::NodeFault as Ailment;
use self::cast::{Cast, Hint, NodeId};
pub use self::images::Upgrade;
use self::wires::Paths;

const NO_READERS: &str = "only a simulation has archives and resuming readers";

/// The backend that runs a procedure.
///
/// Calls that are not async take no time that the run could observe.
#[expect(async_fn_in_trait, reason = "a run is one thread, so its futures need not be `Send`")]
pub trait Site {
    /// The longest polling interval.
    #[doc(alias = "POLL_INTERVAL")]
    const LOOK: Duration;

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
    #[doc(alias = "drain_events")]
    fn hear(&mut self) -> Result<Vec<Heard>, Stop>;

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

    /// Injects a defect.
    ///
    /// # Errors
    /// If that is not possible here.
    fn plant(&mut self, defect: &str) -> Result<(), Refusal>;

    // Node control and fault injection.

    /// Whether the node's process is running.
    fn is_up(&self, node: NodeId) -> bool;

    /// How the latest process ended, if it ended by itself.
    fn exit(&self, node: NodeId) -> Option<&Ended>;

    /// Starts a process. A process that is already running is left alone.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn start(&mut self, node: NodeId, hint: &Hint) -> Result<Started, Refusal>;

    /// How much longer the platform may take for the first quote of a process, which handles no signal before.
    fn first_quote_within(&self, _node: NodeId) -> Duration {
        Duration::ZERO
    }

    /// Requests a graceful shutdown; [`Site::hear`] reports the exit.
    fn terminate(&mut self, node: NodeId);

    /// Kills a process; what it wrote is kept.
    ///
    /// # Errors
    /// If the host fails to do it.
    fn kill(&mut self, node: NodeId) -> Result<(), Stop>;

    /// Schedules a disk failure at one of the next operations. Returns whether that is supported.
    fn arm(&mut self, node: NodeId, operations: u64) -> bool;

    /// How many operations the disk of a node has made, if that is known.
    fn operations(&self, node: NodeId) -> Option<u64>;

    /// Cancels a scheduled disk failure.
    fn disarm(&mut self, node: NodeId);

    /// Whether the disk has failed.
    fn is_frozen(&self, node: NodeId) -> bool;

    /// Cuts the power of a machine.
    ///
    /// # Errors
    /// If the host fails to do it.
    fn crash(&mut self, node: NodeId, disk: DiskFate) -> Result<(), Stop>;

    /// Freezes a process.
    fn pause(&mut self, node: NodeId);

    /// Suspends the machine of a process until [`Site::resume`].
    ///
    /// # Errors
    /// If that is not supported here.
    fn suspend(&mut self, _: NodeId) -> Result<(), Refusal> {
        Err(Refusal("these machines cannot be suspended".to_owned()))
    }

    /// Keeps the monotonic clocks of a suspended machine from counting that time. Call it just before [`Site::resume`].
    fn hide_suspension(&mut self, _: NodeId) {}

    /// Lets a frozen process go on.
    fn resume(&mut self, node: NodeId);

    /// Injects a machine fault that persists across processes. Returns false if it is not supported here.
    #[doc(alias = "inject_fault")]
    fn afflict(&mut self, node: NodeId, node_fault: NodeFault) -> bool;

    /// Removes that fault.
    fn cure(&mut self, node: NodeId, node_fault: NodeFault);

    /// Resets the connections of a node, which counts as a fault of every node. Returns whether that is supported.
    fn reset(&mut self, node: NodeId) -> bool;

    /// Corrupts this many pages on the disk of a machine.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn damage(&mut self, node: NodeId, how: words::Damage, pages: u64) -> Result<(), Refusal>;

    /// Changes the fault state of a machine's disk.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn change_disk(&mut self, node: NodeId, state: words::Disk) -> Result<(), Refusal>;

    /// Steps the clock of a machine forward or back. Returns whether that is supported.
    fn set_clock(&mut self, node: NodeId, seconds: i64) -> bool;

    /// Deletes the state folder of a machine on which nothing runs.
    ///
    /// # Errors
    /// If the host fails to do it.
    fn empty_disk(&mut self, node: NodeId) -> Result<(), Stop>;

    /// Replaces the state of a machine on which nothing runs by the result of its migration from format 1.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn migrate(&mut self, _: NodeId) -> Result<(), Refusal> {
        Err(Refusal("only a simulation can start a node from state format 1".to_owned()))
    }

    /// Gives a machine on which nothing runs an address that it has not listened on before.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn change_address(&mut self, _: NodeId) -> Result<(), Refusal> {
        Err(Refusal("only a simulation can change the address of a node".to_owned()))
    }

    /// Changes how the web server of an archive answers.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn serve(&mut self, _: NodeId, _: Hosting) -> Result<(), Refusal> {
        Err(Refusal(NO_READERS.to_owned()))
    }

    /// Damages the files of a reader that is down. Returns whether it had stored anything.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn corrupt(&mut self, _: NodeId, _: words::Corruption) -> Result<bool, Refusal> {
        Err(Refusal(NO_READERS.to_owned()))
    }

    /// Withholds a server's signatures of its next records for a while.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn delay_signatures(&mut self, _: NodeId, _records: u64, _: Duration) -> Result<(), Refusal> {
        Err(Refusal("only a simulation can delay signatures".to_owned()))
    }

    /// Whether a server has withheld a signature since the last [`Site::delay_signatures`].
    fn has_withheld(&self, _: NodeId) -> bool {
        false
    }

    /// How many logs an archive holds, if a reader with these pins can read all of it offline.
    ///
    /// # Errors
    /// Its first flaw, in words that follow its name.
    fn verify_archive(&self, _: NodeId, _pins: &[NodeId]) -> Result<u64, String> {
        Err("is not a simulated archive".to_owned())
    }

    /// The saved positions of an archive or a resuming reader, with its current log last.
    ///
    /// # Errors
    /// Why there are none.
    fn positions(&self, _: NodeId) -> Result<Vec<(LogId, Round, Digest)>, Refusal> {
        Err(Refusal(NO_READERS.to_owned()))
    }

    /// How many gaps a reader has reported, if it has caught up.
    ///
    /// # Errors
    /// How far it is, in words that follow its name.
    fn caught_up(&self, _: NodeId) -> Result<u64, String> {
        Err("is not a simulated reader".to_owned())
    }

    /// Installs another binary, which the next process runs.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn install(&mut self, node: NodeId, upgrade: &Upgrade) -> Result<(), Refusal>;

    /// Changes the nodes' TDX platforms or their attestation policy.
    ///
    /// # Errors
    /// Why that is not possible here.
    async fn platform(&mut self, nodes: &[NodeId], change: &PlatformChange) -> Result<(), Refusal>;

    /// Sets a node's Byzantine behaviour. Returns whether its reports can no longer be trusted.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn deviate(&mut self, node: NodeId, deviation: Deviation) -> Result<bool, Refusal>;

    /// Stops checking this property.
    fn waive(&mut self, property: &str);

    /// Applies these network conditions.
    fn wire(&mut self, paths: Paths);

    /// Records everything ever written to the disk of a machine, for [`Site::scan_for_keys`].
    fn keep_history(&mut self, node: NodeId);

    // Requests to nodes.

    /// The longest payload that the binary of a node takes, in bytes.
    fn payload_bytes(&self, node: NodeId) -> usize;

    /// Submits a message to a client and returns its request ID.
    ///
    /// # Errors
    /// What the client failed to do.
    async fn publish(&mut self, node: NodeId, message: Submission) -> Result<RequestId, String>;

    /// Submits a message without waiting for the result. A client that is down, still starting or overloaded drops it.
    fn chat(&mut self, node: NodeId, message: Submission);

    /// Sends an operator command to a server.
    ///
    /// # Errors
    /// The server's error response.
    async fn order(&mut self, server: NodeId, order: &Order) -> Result<(), String>;

    /// Signs the next statement of the operator whose first server is `operator`, and publishes it like
    /// `zipnet descriptor publish`. The error says why no node took it.
    fn publish_statement(&mut self, operator: NodeId, servers: &[NodeId]) -> Later<Result<(), String>>;

    /// Like [`Site::publish_statement`], but hands the statement to every running node. Those in `except` get another one
    /// with the same number, which keeps the operator's servers.
    ///
    /// # Errors
    /// Why that is not possible here.
    fn equivocate(&mut self, operator: NodeId, servers: &[NodeId], except: &[NodeId]) -> Result<(), Refusal>;

    /// Replaces a node's file of allowed clients with these counted ones and [`Cast::pending_clients`].
    ///
    /// # Errors
    /// If the file cannot be written.
    fn allow_clients(&mut self, node: NodeId, list: ClientList) -> Result<(), Stop>;

    /// Replaces the allowed servers in a server's files.
    ///
    /// # Errors
    /// If a file cannot be written.
    fn allow_servers(&mut self, node: NodeId, servers: BTreeSet<PeerId>) -> Result<(), Stop>;

    /// Asks the server `asked` to retire itself, or to declare another one dead, with the tool's own checks before it.
    async fn retire(&mut self, asked: NodeId, dead: Option<PeerId>) -> Later<Retired>;

    /// The status of a node. None if it does not respond.
    async fn status(&self, node: NodeId) -> Option<Status>;

    /// A description that one of these running nodes should never have got. `None` also if the nodes make no offers.
    async fn find_forbidden_offer(&self, _honest: &[NodeId]) -> Option<String> {
        None
    }

    /// How the notes of these running nodes differ from what their operators have applied.
    async fn find_wrong_offer_note(&self, _honest: &[NodeId]) -> Option<String> {
        None
    }

    /// Whether a node reports that it is ready, and the accompanying text.
    ///
    /// # Errors
    /// The node's error response.
    async fn readiness(&self, node: NodeId) -> Result<(bool, String), String>;

    /// A server's prediction of the effect of a step.
    ///
    /// # Errors
    /// The server's error response.
    async fn plan(&self, node: NodeId, step: words::Plan, server: PeerId) -> Result<Foreseen, String>;

    /// The group of a server, as text.
    async fn group(&self, node: NodeId) -> Option<String>;

    /// A metric in thousandths, summed over its labels.
    fn metric(&self, node: NodeId, name: &str) -> Option<u64>;

    /// What is left in the state folder of a node, if anything is.
    ///
    /// # Errors
    /// If that cannot be determined.
    fn left_on_disk(&self, node: NodeId) -> Result<Option<String>, String>;

    /// Scans the current and past disk contents of a machine for round keys.
    fn scan_for_keys(&self, node: NodeId) -> Later<Judged>;

    /// Whether writes that were not synced were ever lost.
    fn writes_were_lost(&self) -> bool;

    /// How many such writes were lost. By default, only the first counts.
    fn lost_writes(&self) -> u64 {
        self.writes_were_lost().into()
    }

    // Results.

    /// The actions that were skipped or only imitated here.
    fn left_out(&self) -> Vec<String>;

    /// Whether the run was given a release to test, which no node has run.
    fn has_untested_release(&self) -> bool {
        false
    }

    /// Why a property cannot be checked, if it cannot.
    fn cannot_tell(&self, always: &Always) -> Option<&'static str>;

    /// Where to find more diagnostics than the node's last log lines.
    #[doc(alias = "further_diagnostics")]
    fn more(&self) -> Option<String>;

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
    #[doc(alias = "measure_memory")]
    async fn weigh(&mut self, _: &mut Counts) {}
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
#[expect(clippy::large_enum_variant, reason = "nearly all of them are told")]
#[derive(Debug)]
pub enum Heard {
    /// A node reported something.
    Told {
        /// The reporting node.
        node: NodeId,
        /// The time of the report.
        at: Time,
        /// The report.
        told: Told,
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
pub enum Told {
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

impl Told {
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
