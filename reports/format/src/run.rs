//! The result of one run, and its encoding as a line of JSON.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde::{Deserialize, Serialize};

use crate::delivery::{Delivery, Verdicts};
use crate::{Exit, Items, Seconds, Verdict, sweep};

pub mod idle;

/// The result of one run of one scenario with one seed, written as one line of JSON.
///
/// Everything except `cpu_s` and `wall_s` is the same on every machine and in every repetition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunResult {
    /// The scenario file, as it was named on the command line or found in a folder.
    pub scenario: String,
    /// Digest of the scenario's text, in hexadecimal.
    #[serde(default)]
    pub text: String,
    /// The first digits of the digest of the binary that made the run.
    #[serde(default)]
    pub build: String,
    /// The title of the scenario.
    pub title: String,
    /// The seed from which every random choice of the run was derived.
    pub seed: u64,
    /// The defect that was planted in this run. Missing in an ordinary run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defect: Option<String>,
    /// Whether real processes were run instead of a simulation. If so, there is no chain, `events` counts log lines,
    /// and simulated time is real time.
    #[serde(default, skip_serializing_if = "is_false")]
    pub live: bool,
    /// The two builds, if real processes have run both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgraded>,
    /// The part of the previous release in a simulation with `--releases`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_release: Option<PreviousRelease>,
    /// The verdict of the run.
    pub verdict: Verdict,
    /// The final value of the hash chain over all events, in hexadecimal.
    pub chain: String,
    /// How many events the chain holds.
    pub events: u64,
    /// How many nodes the run has. Zero in the results of 07d5a64b and earlier releases.
    #[serde(default)]
    pub nodes: u64,
    /// How much time passed inside the simulation.
    pub simulated_s: Seconds,
    /// How much processor time the run took, measured.
    pub cpu_s: Seconds,
    /// How long the run took on the wall clock, measured.
    pub wall_s: Seconds,
    /// Whether the run was repeated, with identical events.
    #[serde(default)]
    pub repeated: bool,
    /// Whether the run passed the unlinkability check: from outside, it looked the same as a run in which a client did
    /// not publish its messages.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub unlinked: bool,
    /// How long the run continued after its last step, for the final checks and to expose problems that show only later.
    #[serde(default, skip_serializing_if = "Seconds::is_zero")]
    pub lingered_s: Seconds,
    /// The standard event counts of the run, as of the end of its last step.
    pub counts: Counts,
    /// How many messages of each kind nodes have sent over simulated links.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sent: BTreeMap<String, u64>,
    /// The part of `sent` that was sent in idle time.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub idle_sent: BTreeMap<String, u64>,
    /// How often the simulated nodes of each role have logged, sent or done each thing, such as `client sent envelope to
    /// aggregator`. Names that begin with `ms` are durations, and those with `bytes per` are mean sizes. Like `counts`, it
    /// is as of the end of the last step.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub activity: BTreeMap<String, u64>,
    /// How often each fault of the scenario fired, by its id. A fault that never fired has the count zero.
    #[serde(default)]
    pub faults: BTreeMap<String, u64>,
    /// How often each mild fault was injected, which happens only in a scenario without faults of its own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mild_faults: BTreeMap<String, u64>,
    /// The situations in which faults were injected: the action, the kind of node, and its last event, such as `crash
    /// leader after round-opened`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub situations: BTreeSet<String>,
    /// Whether each `sometimes` expectation happened in this run, by its id.
    #[serde(default)]
    pub sometimes: BTreeMap<String, bool>,
    /// The samples that this run adds to each `threshold` expectation, by its id. Durations are in milliseconds. A gauge
    /// with a lower bound also has its lowest value under `ID:lowest`.
    #[serde(default)]
    pub thresholds: BTreeMap<String, Vec<u64>>,
    /// The number of finalized rounds for each size of the anonymity set, counted in honest clients.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub crowds: BTreeMap<u64, u64>,
    /// The verdicts of a simulation's coded rounds.
    #[serde(default, skip_serializing_if = "Verdicts::is_empty")]
    pub verdicts: Verdicts,
    /// The fate of a simulation's messages, if a threshold is about their delivery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery: Option<Delivery>,
    /// How many cases each property has checked, by its name. A property that was waived is missing.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checked: BTreeMap<String, u64>,
    /// The properties that were switched off, by `judged_by` or because they are not guaranteed against an attack.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub waived: BTreeSet<String>,
    /// Whether each action, loop, check and named property of the scenario had an effect or a case.
    #[serde(default, skip_serializing_if = "Items::is_empty")]
    pub items: Items,
    /// Only in results up to 0.1.4: whether the scenario had `[strict]`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub strict: bool,
    /// The steps in the order in which they were reached.
    #[serde(default)]
    pub steps: Vec<Step>,
    /// The final position of each random stream of the engine (`steps`, `faults`, `workloads`), in hexadecimal. It is
    /// the same in a simulation and on real processes if both drew the same numbers in the same order.
    #[serde(default)]
    pub draws: BTreeMap<String, String>,
    /// The internal parameters of simulated nodes that differed from production. Operators cannot set them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tuning: BTreeMap<String, u64>,
    /// A description of the randomly chosen faults that were injected, if any were requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strike: Option<String>,
    /// What the run left out or only imitated, such as a disk fault on real processes, or another release in a simulation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_controlled: Vec<String>,
    /// The operators that had resigned while rounds went on, each named by its first server. Only a `min_operators`
    /// below the number of operators allows that.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub resigned_operators: BTreeSet<String>,
    /// Only in results up to 0.1.4: the final checks that failed in a scenario without `[strict]`, by their kind.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub warnings: BTreeMap<String, String>,
    /// Why the run did not hold, unless it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
    /// The chain's value at regular intervals, so that two runs can be compared without their events.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checkpoints: Vec<Checkpoint>,
    /// The events in the requested window, each as a line of text that begins with its number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub window: Vec<String>,
    /// The run's random choices, in order and in the syntax of a scenario. Only in traces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub choices: Vec<String>,
    /// What `zipnet status` would have printed for each node at the requested event.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub statuses: BTreeMap<String, String>,
}

/// The builds of an upgrade, each as its version and commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Upgraded {
    /// The build on which the nodes started.
    pub from: String,
    /// The build that `upgrade` installed.
    pub to: String,
}

/// What the previous release did in a simulation, and how far it was judged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct PreviousRelease {
    /// Its commit.
    pub commit: String,
    /// How many processes ran it.
    pub processes: u64,
    /// How many processes ran the simulator's own release.
    pub other_processes: u64,
    /// The properties that say nothing about its processes.
    pub unjudged: BTreeSet<String>,
    /// The properties that apply only some of their rules to its processes.
    pub partly_judged: BTreeSet<String>,
    /// Its known faults that have occurred and were waived, each as a property, a node and a reason.
    pub waived: BTreeSet<String>,
}

/// The standard event counts of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Counts {
    /// Leaders elected.
    pub elections: u64,
    /// Syncs of a simulated disk.
    pub syncs: u64,
    /// Messages delivered.
    pub messages: u64,
    /// Messages lost, cut off or refused by a simulated link.
    pub drops: u64,
    /// Messages delivered a second time by a simulated link.
    pub duplicates: u64,
    /// Nodes that lost their power.
    pub crashes: u64,
    /// Nodes started, first starts included.
    pub starts: u64,
    /// Rounds that were opened.
    pub rounds_opened: u64,
    /// Rounds whose output was finalized.
    pub rounds_finalized: u64,
    /// Rounds that were abandoned.
    pub rounds_abandoned: u64,
    /// Bytes that nodes handed to simulated links.
    pub sent_bytes: u64,
    /// Bytes that nodes wrote to simulated disks.
    pub written_bytes: u64,
    /// Bytes that the files on simulated disks occupy at the end.
    pub kept_bytes: u64,
    /// KiB of memory that simulated servers hold at the end.
    #[serde(default)]
    pub server_kib: u64,
    /// KiB of memory that simulated aggregators hold at the end.
    #[serde(default)]
    pub aggregator_kib: u64,
    /// KiB of memory that simulated clients hold at the end.
    #[serde(default)]
    pub client_kib: u64,
    /// Connections that nodes tried to open over simulated links.
    pub dials: u64,
    /// Published messages whose outcome was that they landed.
    pub messages_landed: u64,
    /// Published messages that collided, were dropped, or have an unknown outcome.
    pub messages_lost: u64,
    /// Timers that ran out in simulated nodes.
    #[serde(skip_serializing_if = "is_zero")]
    pub timers: u64,
    /// Writes to a simulated disk.
    #[serde(skip_serializing_if = "is_zero")]
    pub writes: u64,
    /// Milliseconds of idle time, which is the time between rounds without a margin of at least 100 ms at each end.
    #[serde(skip_serializing_if = "is_zero")]
    pub idle_ms: u64,
    /// Messages sent in idle time.
    #[serde(skip_serializing_if = "is_zero")]
    pub idle_messages: u64,
    /// Timers that ran out in idle time.
    #[serde(skip_serializing_if = "is_zero")]
    pub idle_timers: u64,
    /// Writes in idle time.
    #[serde(skip_serializing_if = "is_zero")]
    pub idle_writes: u64,
    /// Syncs in idle time.
    #[serde(skip_serializing_if = "is_zero")]
    pub idle_syncs: u64,
}

/// The name of the final check for what a procedure leaves behind or omits. It fails without any timeout.
pub const NOTHING_LEFT_BEHIND: &str = "nothing-left-behind";

/// Why a run did not hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Failure {
    /// The always-on check or the id of the expectation or step that was not met.
    pub property: String,
    /// The number of the event at which the failure was detected, counted from zero.
    pub event: u64,
    /// The simulated time at which the failure was detected.
    pub at_s: Seconds,
    /// The node at which the failure was detected, if it concerns a single node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The description of the expectation or check.
    pub sentence: String,
    /// The scenario file of the expectation.
    pub file: String,
    /// The line of the expectation in that file; for an always-on check the line of the title.
    pub line: u64,
    /// What was observed instead.
    pub detail: String,
    /// The command that reproduces the failure.
    pub reproduce: String,
    /// The way in which the check failed.
    #[serde(default)]
    pub class: Class,
    /// The events that a violation is about, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<Related>,
}

/// The way in which a property or a step has failed. Shrinking preserves it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Class {
    /// The verb that failed, the kind of event that broke a property, or the rule of a model.
    pub rule: String,
    /// After a timeout: the stall causes that nodes report, and their reasons for refusing each other.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub causes: BTreeSet<String>,
}

impl Class {
    /// A failure without causes.
    #[must_use]
    pub fn of(rule: &str) -> Self {
        Self { rule: rule.to_owned(), causes: BTreeSet::new() }
    }
}

/// An event that a violation is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Related {
    /// Its number in the chain.
    pub event: u64,
    /// When it happened, in simulated time.
    pub at_s: Seconds,
    /// The node at which it happened.
    pub node: String,
    /// What happened: the node's log line, or what was done to the node.
    pub text: String,
}

impl fmt::Display for Related {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "event {}, {} s, {}: {}", self.event, self.at_s, self.node, self.text)
    }
}

/// The value of the hash chain after a number of events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Checkpoint {
    /// How many events came before.
    pub events: u64,
    /// When the last of them happened, in nanoseconds of simulated time.
    pub at_ns: u64,
    /// The chain after them, in hexadecimal.
    pub chain: String,
}

/// The result of one step of a scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Step {
    /// The id of the step; for a step of a `for_each` with its element in brackets.
    pub id: String,
    /// The scenario's description of the step.
    pub say: String,
    /// When it began, in simulated time.
    pub started_s: Seconds,
    /// When it ended, in simulated time; missing if the run ended first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_s: Option<Seconds>,
    /// How it ended.
    pub outcome: StepOutcome,
    /// The longest gap between two rounds that followed this step's actions. The time of a mild fault is left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_s: Option<Seconds>,
}

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StepOutcome {
    /// Its waits and checks succeeded.
    Done,
    /// A wait timed out, or a check failed.
    Failed,
    /// The run ended before the step did.
    Unfinished,
}

/// Why a result line cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub enum LineError {
    /// There is no complete line.
    #[error("expected a result line, found no complete line")]
    Missing,
    /// The line is of another version.
    #[error("expected a result line of version {}, found version {found}", sweep::SCHEMA)]
    Version {
        /// Its version.
        found: u32,
    },
    /// The line has an unknown kind.
    #[error("expected a result line, found one of the kind {found:?}")]
    Kind {
        /// Its kind.
        found: String,
    },
    /// The line is not a result.
    #[error("expected a result line, found something else: {reason}")]
    Invalid {
        /// The JSON parser's error.
        #[source]
        reason: serde_json::Error,
    },
    /// Something follows the line.
    #[error("expected one result line, found more after it")]
    Trailing,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes fields by reference")]
const fn is_false(flag: &bool) -> bool {
    !*flag
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes fields by reference")]
const fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl RunResult {
    /// The fewest honest participants of any finalized round. `None` without such a round, and on real processes.
    #[must_use]
    pub fn smallest_anonymity_set(&self) -> Option<u64> {
        self.crowds.keys().next().copied()
    }

    /// The longest gap between two rounds, with the step after whose actions it came.
    #[must_use]
    pub fn longest_pause(&self) -> Option<(Seconds, &Step)> {
        let pauses = self.steps.iter().filter_map(|step| Some((step.pause_s?, step)));
        pauses.max_by_key(|(length, _)| *length)
    }

    /// The result as one line of JSON, line end included.
    #[must_use]
    pub fn to_line(&self) -> String {
        sweep::to_line("run", self)
    }

    /// Writes the result as one line in a single write, and flushes it, so that the line is complete even if the
    /// process is killed afterwards.
    ///
    /// # Errors
    /// If writing fails.
    pub fn write_line(&self, mut to: impl io::Write) -> io::Result<()> {
        to.write_all(self.to_line().as_bytes())?;
        to.flush()
    }

    /// Reads what [`RunResult::to_line`] wrote.
    ///
    /// # Errors
    /// If the text is anything but exactly one complete line.
    #[inline]
    pub fn from_line(text: &str) -> Result<Self, LineError> {
        let (line, rest) = text.split_once('\n').ok_or(LineError::Missing)?;
        if !rest.is_empty() {
            return Err(LineError::Trailing);
        }
        serde_json::from_str(line).map_err(|reason| LineError::Invalid { reason })
    }

    /// The result without its checkpoints, window and choices, which only a comparison of two runs needs.
    #[must_use]
    pub fn without_checkpoints(&self) -> Self {
        Self { checkpoints: Vec::new(), window: Vec::new(), choices: Vec::new(), ..self.clone() }
    }

    /// The exit code of a process that has only this run to report.
    #[must_use]
    pub const fn exit(&self) -> Exit {
        self.verdict.exit()
    }
}

impl Counts {
    /// The name of the size of all disks at the end of a run.
    pub(crate) const STORAGE: &'static str = "bytes kept";
    /// The names of the memory of each role at the end of a run, in KiB.
    pub(crate) const MEMORY: [&'static str; 3] = ["KiB in servers", "KiB in aggregators", "KiB in clients"];

    /// The counts with their names, in the order in which they are shown. Timers, writes and the counts of idle time
    /// are only in [`Self::caused_by_nodes`].
    #[must_use]
    pub const fn named(&self) -> [(&'static str, u64); 19] {
        let Self {
            elections,
            syncs,
            messages,
            drops,
            duplicates,
            crashes,
            starts,
            rounds_opened,
            rounds_finalized,
            rounds_abandoned,
            sent_bytes,
            written_bytes,
            kept_bytes,
            server_kib,
            aggregator_kib,
            client_kib,
            dials,
            messages_landed,
            messages_lost,
            ..
        } = *self;
        let [in_servers, in_aggregators, in_clients] = Self::MEMORY;
        [
            ("rounds finalized", rounds_finalized),
            ("abandoned", rounds_abandoned),
            ("opened", rounds_opened),
            ("elections", elections),
            ("syncs", syncs),
            ("messages", messages),
            ("drops", drops),
            ("duplicates", duplicates),
            ("crashes", crashes),
            ("starts", starts),
            ("bytes sent", sent_bytes),
            ("bytes written", written_bytes),
            (Self::STORAGE, kept_bytes),
            (in_servers, server_kib),
            (in_aggregators, aggregator_kib),
            (in_clients, client_kib),
            ("dials", dials),
            ("landed", messages_landed),
            ("lost", messages_lost),
        ]
    }

    /// The counts that result from the nodes' behavior, rather than from injected faults.
    pub fn caused_by_nodes(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let others = ["opened", "drops", "duplicates", "crashes", "starts"];
        let work = [
            ("timers", self.timers),
            ("writes", self.writes),
            ("idle messages", self.idle_messages),
            ("idle timers", self.idle_timers),
            ("idle writes", self.idle_writes),
            ("idle syncs", self.idle_syncs),
        ];
        self.named().into_iter().filter(move |(name, _)| !others.contains(name)).chain(work)
    }

    /// Adds the counts of another run.
    pub const fn add(&mut self, other: &Self) {
        let Self {
            elections,
            syncs,
            messages,
            drops,
            duplicates,
            crashes,
            starts,
            rounds_opened,
            rounds_finalized,
            rounds_abandoned,
            sent_bytes,
            written_bytes,
            kept_bytes,
            server_kib,
            aggregator_kib,
            client_kib,
            dials,
            messages_landed,
            messages_lost,
            timers,
            writes,
            idle_ms,
            idle_messages,
            idle_timers,
            idle_writes,
            idle_syncs,
        } = other;
        self.elections = self.elections.saturating_add(*elections);
        self.syncs = self.syncs.saturating_add(*syncs);
        self.messages = self.messages.saturating_add(*messages);
        self.drops = self.drops.saturating_add(*drops);
        self.duplicates = self.duplicates.saturating_add(*duplicates);
        self.crashes = self.crashes.saturating_add(*crashes);
        self.starts = self.starts.saturating_add(*starts);
        self.rounds_opened = self.rounds_opened.saturating_add(*rounds_opened);
        self.rounds_finalized = self.rounds_finalized.saturating_add(*rounds_finalized);
        self.rounds_abandoned = self.rounds_abandoned.saturating_add(*rounds_abandoned);
        self.sent_bytes = self.sent_bytes.saturating_add(*sent_bytes);
        self.written_bytes = self.written_bytes.saturating_add(*written_bytes);
        self.kept_bytes = self.kept_bytes.saturating_add(*kept_bytes);
        self.server_kib = self.server_kib.saturating_add(*server_kib);
        self.aggregator_kib = self.aggregator_kib.saturating_add(*aggregator_kib);
        self.client_kib = self.client_kib.saturating_add(*client_kib);
        self.dials = self.dials.saturating_add(*dials);
        self.messages_landed = self.messages_landed.saturating_add(*messages_landed);
        self.messages_lost = self.messages_lost.saturating_add(*messages_lost);
        self.timers = self.timers.saturating_add(*timers);
        self.writes = self.writes.saturating_add(*writes);
        self.idle_ms = self.idle_ms.saturating_add(*idle_ms);
        self.idle_messages = self.idle_messages.saturating_add(*idle_messages);
        self.idle_timers = self.idle_timers.saturating_add(*idle_timers);
        self.idle_writes = self.idle_writes.saturating_add(*idle_writes);
        self.idle_syncs = self.idle_syncs.saturating_add(*idle_syncs);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::run as sample;

    #[test]
    fn a_line_reads_back_as_the_same_result() {
        let result = sample();
        let line = result.to_line();
        assert_eq!(line.find('\n'), Some(line.len() - 1), "a line holds one line end, at its end");
        assert_eq!(RunResult::from_line(&line).unwrap(), result);
    }

    #[test]
    fn every_truncation_of_a_line_is_refused() {
        let line = sample().to_line();
        for len in 0..line.len() {
            if let Some(part) = line.get(..len) {
                assert!(RunResult::from_line(part).is_err(), "{len} bytes were read");
            }
        }
    }

    #[test]
    fn what_follows_a_line_is_refused() {
        let line = sample().to_line();
        assert!(matches!(RunResult::from_line(&format!("{line}x")), Err(LineError::Trailing)));
        assert!(matches!(RunResult::from_line("{}\n"), Err(LineError::Invalid { .. })));
    }

    #[test]
    fn the_line_has_the_documented_keys_and_plain_numbers() {
        let value: serde_json::Value = serde_json::from_str(&sample().to_line()).unwrap();
        for key in
            ["scenario", "seed", "verdict", "chain", "events", "simulated_s", "cpu_s", "counts", "faults"]
        {
            assert!(value.get(key).is_some(), "{key} is missing");
        }
        assert_eq!(value["seed"], u64::MAX);
        assert_eq!(value["verdict"], "violated");
        assert_eq!(value["simulated_s"].to_string(), "61.007");
    }

    #[test]
    fn an_ordinary_result_is_short() {
        let result = RunResult {
            defect: None,
            live: false,
            tuning: BTreeMap::new(),
            strike: None,
            not_controlled: Vec::new(),
            failure: None,
            ..sample().without_checkpoints()
        };
        let line = result.to_line();
        for absent in
            ["defect", "live", "tuning", "strike", "not_controlled", "failure", "checkpoints", "window"]
        {
            assert!(!line.contains(absent), "{absent} is written although there is nothing in it");
        }
        assert_eq!(RunResult::from_line(&line).unwrap(), result);
    }

    #[test]
    fn counts_add_up_field_by_field() {
        let one = Counts {
            elections: 1,
            syncs: 2,
            messages: 3,
            drops: 4,
            duplicates: 5,
            crashes: 6,
            starts: 7,
            rounds_opened: 8,
            rounds_finalized: 9,
            rounds_abandoned: 10,
            sent_bytes: 11,
            written_bytes: 12,
            kept_bytes: 16,
            server_kib: 17,
            aggregator_kib: 18,
            client_kib: 19,
            dials: 13,
            messages_landed: 14,
            messages_lost: 15,
            timers: 20,
            writes: 21,
            idle_ms: 22,
            idle_messages: 23,
            idle_timers: 24,
            idle_writes: 25,
            idle_syncs: 26,
        };
        let mut sum = one;
        sum.add(&one);
        let [sum, one] = [sum, one].map(|counts| serde_json::to_value(counts).unwrap());
        for (name, once) in one.as_object().unwrap() {
            assert_eq!(sum[name], once.as_u64().unwrap() * 2, "{name}");
        }
    }

    #[test]
    fn timers_writes_and_idle_counts_are_caused_by_nodes() {
        let line =
            r#"{"timers":1,"writes":2,"idle_messages":3,"idle_timers":4,"idle_writes":5,"idle_syncs":6}"#;
        let counts: Counts = serde_json::from_str(line).unwrap();
        let names = ["timers", "writes", "idle messages", "idle timers", "idle writes", "idle syncs"];
        let caused = counts.caused_by_nodes().filter(|(_, count)| *count > 0);
        assert_eq!(Vec::from_iter(caused), Vec::from_iter(names.into_iter().zip(1..)));
    }
}
