//! What a step asserts.

use super::{Verb, Verbs, plain, row, written};
use crate::argument::StepId;
use crate::body::{Argument as _, Body};
use crate::env::Env;
use crate::node::{NodeRef, Nodes};
use crate::value::{Int, Span};
use crate::words::{Cause, Foretold, LogEvent, Metric, Plan, Reason, Since};

verbs! {
    /// What must be true at the end of a step.
    Check {
        /// The process of each of these nodes runs with what the procedure was to give it. This states a goal.
        ///
        /// "New" compares with the node's first process.
        ///
        /// ```toml
        /// check.runs-with = { node = "server:all", new_process = true, env = { ZIPNET_MIN_PARTICIPANTS = "4" } }
        /// ```
        RunsWith = "runs-with" {
            /// The nodes.
            node: Nodes,
            /// Values of its variables. An empty string stands for an unset one.
            env: Env,
            /// Whether a step has restarted it.
            new_process: Option<bool>,
            /// Whether it runs an `upgrade`.
            new_binary: Option<bool>,
            /// Whether it has another identity.
            new_key: Option<bool>,
            /// Whether it has another address.
            new_address: Option<bool>,
            /// Whether its first state folder is gone.
            new_state: Option<bool>,
            /// Its whole allow-list of servers.
            servers: Option<Nodes>,
            /// Its whole allow-list of clients.
            clients: Option<Nodes>,
        }

        /// Each of these nodes has exited with this code.
        ///
        /// The check does not wait, so it fails for a node that is still running. It also fails for a process that was
        /// killed or lost its power, which has no exit code.
        ///
        /// ```toml
        /// check.exit-code = { node = "server-3", equals = 0 }
        /// ```
        ExitCode = "exit-code" {
            /// The nodes. If omitted, those that the step has started, stopped or crashed.
            node: Option<Nodes>,
            /// The exit code.
            equals: Int<0, 255>,
        }
        /// Each of these nodes has announced its departure, and some node has learned of it during this step.
        ///
        /// The check waits up to 2s for a node to learn of it.
        ///
        /// ```toml
        /// check.announced-departure = { node = "server-3" }
        /// ```
        AnnouncedDeparture = "announced-departure" {
            /// The nodes. If omitted, those that the step has started, stopped or crashed.
            ///
            /// Here `:all` includes those that are down.
            node: Option<Nodes>,
        }
        /// Exactly this many running servers report that they are the leader.
        ///
        /// ```toml
        /// check.leaders = { exactly = 1 }
        /// ```
        Leaders = "leaders" {
            /// The number of leaders.
            exactly: Int<0, 64>,
        }
        /// According to the leader, exactly this many servers have a vote, and no change of voters is pending.
        ///
        /// No vote may belong to a disk that its server has lost, as after `wipe`.
        ///
        /// ```toml
        /// check.voters = { exactly = 3, excludes = "server-4" }
        /// ```
        Voters = "voters" {
            /// The number of voters.
            exactly: Int<1, 64>,
            /// Servers that must have a vote.
            includes: Option<Nodes>,
            /// Servers that must not have a vote.
            excludes: Option<Nodes>,
        }
        /// No honest server of any instance has finalized a new round during this step.
        ///
        /// A round is not new if another honest server has finalized it before.
        ///
        /// ```toml
        /// check.no-round-finalized = {}
        /// ```
        NoRoundFinalized = "no-round-finalized" {}
        /// Each of these nodes has logged this event.
        ///
        /// Events of every level count, whatever the node's `RUST_LOG` selects.
        ///
        /// ```toml
        /// check.log-event = { node = "client-1", event = "enrolled", since = "start" }
        /// ```
        LogEvent = "log-event" {
            /// The nodes.
            node: Nodes,
            /// The log event.
            event: LogEvent,
            /// The minimum number of times.
            at_least: Int<1, 1000> = "1",
            /// When the count starts.
            since: Since = "'step'",
        }
        /// None of these nodes has logged this event.
        ///
        /// Events of every level count, whatever the node's `RUST_LOG` selects.
        ///
        /// ```toml
        /// check.no-log-event = { node = "server:all", event = "departing" }
        /// ```
        NoLogEvent = "no-log-event" {
            /// The nodes.
            node: Nodes,
            /// The log event.
            event: LogEvent,
            /// When the count starts.
            since: Since = "'step'",
        }
        /// Since its latest start, each of these nodes has first logged these events in this order.
        ///
        /// ```toml
        /// check.log-order = { node = "client-1", events = ["enrolled", "departing"] }
        /// ```
        LogOrder = "log-order" {
            /// The nodes.
            node: Nodes,
            /// The log events.
            events: Vec<LogEvent>,
        }
        /// The status of each of these nodes reports this stall cause or note.
        ///
        /// The check fails for a node that is down or does not answer.
        ///
        /// ```toml
        /// check.status = { node = "server-1", cause = "vote-still-counts", names = "server-3" }
        /// ```
        Status = "status" {
            /// The nodes.
            node: Nodes,
            /// The cause.
            cause: Cause,
            /// A node that the cause must name.
            names: Option<NodeRef>,
        }
        /// Each of these nodes gives this answer to `/readyz`.
        ///
        /// A node that is down or does not answer counts as neither ready nor unready.
        ///
        /// ```toml
        /// check.readiness = { node = "server-1", ready = false, cause = "no-quorum" }
        /// ```
        Readiness = "readiness" {
            /// The nodes.
            node: Nodes,
            /// The expected answer.
            ready: bool,
            /// A stall cause or note that each must also report.
            ///
            /// A node with a stall cause is never ready, whereas a note does not affect readiness.
            cause: Option<Cause>,
        }
        /// Each of these servers gives this prediction for a change, as in `zipnet plan`.
        ///
        /// The check does not make the change. Put it in a step before the one that does, so that later steps can test
        /// the prediction.
        ///
        /// ```toml
        /// check.plan = { node = "server-1", step = "remove", server = "server-3", rounds = "go-on" }
        /// ```
        Plan = "plan" {
            /// The servers that are asked.
            node: Nodes,
            /// The planned change.
            step: Plan,
            /// The node that the change affects. It may be omitted only for "add".
            ///
            /// If `step` is "stop", it may also be the aggregator.
            server: NodeRef = "'server-1'",
            /// The expected prediction.
            rounds: Foretold,
        }
        /// Compares each server's group id with the one at the end of an earlier step.
        ///
        /// If a server had none then, the check uses the id that another server of its instance had. The check fails if
        /// the earlier or the current id is missing. A server that is down keeps the id of its latest process in a
        /// simulation, but has none in a live run.
        ///
        /// ```toml
        /// check.group-id = { since = "healthy", changed = true }
        /// ```
        GroupId = "group-id" {
            /// The servers.
            node: Nodes = "'server:all'",
            /// The earlier step.
            ///
            /// If `for_each` has repeated it, its latest completed repetition counts.
            since: StepId,
            /// Whether the ids must differ or be equal.
            changed: bool,
        }
        /// Compares each server's log id with the one at the end of an earlier step.
        ///
        /// If a server was down or had no log then, the check uses the id that another server of its instance had. The
        /// check fails if the earlier or the current id is missing. A different id means that the server is in another
        /// log, such as a new one that the committee has started.
        ///
        /// ```toml
        /// check.log-id = { since = "healthy", changed = false }
        /// ```
        LogId = "log-id" {
            /// The servers.
            node: Nodes = "'server:all'",
            /// The earlier step.
            ///
            /// If `for_each` has repeated it, its latest completed repetition counts.
            since: StepId,
            /// Whether the ids must differ or be equal.
            changed: bool,
        }
        /// Each of these archives passes `zipnet archive --verify`.
        ///
        /// In addition, rebuilding its index must give the same index.
        ///
        /// ```toml
        /// check.archive-intact = { node = "client-4", pins = "server-1", logs = 1 }
        /// ```
        ArchiveIntact = "archive-intact" {
            /// The archives.
            node: Nodes,
            /// The servers that the verification pins.
            ///
            /// It trusts a record that they have signed, and the earlier records that the hash chain links to that
            /// record.
            pins: Nodes,
            /// The exact number of logs in each archive.
            logs: Int<1, 1000>,
        }
        /// These servers all report the same group id and the same log id.
        ///
        /// The check fails if one of them is down, does not answer or has no log yet.
        ///
        /// ```toml
        /// check.same-log = { node = ["server-1", "server-2"] }
        /// ```
        SameLog = "same-log" {
            /// The servers.
            node: Nodes = "'server:all'",
        }
        /// Each of these nodes was refused during this step, as in the condition `refused`.
        ///
        /// ```toml
        /// check.refused = { node = "server-3", reason = "wire-version" }
        /// ```
        Refused = "refused" {
            /// The nodes.
            node: Nodes,
            /// The reason.
            ///
            /// It is enough that either the refusing or the refused node has logged it.
            reason: Reason,
        }
        /// Each running server reports exactly these numbers of registered nodes.
        ///
        /// At least one server must be running. Departed servers do not count. Give one or both of the numbers; an
        /// omitted one is not compared.
        ///
        /// ```toml
        /// check.registry = { clients = 4 }
        /// ```
        Registry = "registry" {
            /// The number of servers.
            servers: Option<Int<0, 64>>,
            /// The number of clients.
            clients: Option<Int<0, 10000>>,
        }
        /// The latest round whose header all its servers have signed has this roster.
        ///
        /// Give at least one argument. That round may date from an earlier step, and need not have been finalized.
        /// Before the first such round, the roster counts as empty.
        ///
        /// ```toml
        /// check.roster = { count = 3, excludes = "server-4" }
        /// ```
        Roster = "roster" {
            /// The number of servers in the round.
            count: Option<Int<1, 64>>,
            /// Servers that must be in the round.
            includes: Option<Nodes>,
            /// Servers that must not be in the round.
            excludes: Option<Nodes>,
        }
        /// A metric, summed over its labels, has this value on each of these nodes.
        ///
        /// Give `equals`, `at_least` or both. A duration is rounded down to whole seconds.
        ///
        /// ```toml
        /// check.metric = { node = "server-1", name = "zipnet_rounds_abandoned_total", equals = 0 }
        /// ```
        Metric = "metric" {
            /// The nodes.
            node: Nodes,
            /// The metric.
            name: Metric,
            /// The exact value.
            equals: Option<Int<0, 1000000000>>,
            /// The lowest accepted value.
            at_least: Option<Int<0, 1000000000>>,
        }
        /// No file is left in the state folders of these nodes.
        ///
        /// ```toml
        /// check.wiped = { node = "server-3" }
        /// ```
        Wiped = "wiped" {
            /// The nodes. Here `:all` selects only running nodes, so list stopped ones by name.
            node: Nodes,
        }
        /// None of these nodes has ever written a private round key, or the randomness behind one, to its disk.
        ///
        /// With such a key, a thief could compute the node's pads of past rounds. If a node has announced no round key,
        /// the check fails in a simulation. A live run searches less, and is inconclusive if no log on the node's disk
        /// shows one of its round keys.
        ///
        /// ```toml
        /// check.opens-no-past-round = { node = "server-1" }
        /// ```
        OpensNoPastRound = "opens-no-past-round" {
            /// The nodes.
            node: Nodes,
        }
        /// The first round opened in this step continues the numbering of its log.
        ///
        /// The check fails if no round was opened in this step, or none in that log before it.
        ///
        /// ```toml
        /// check.round-numbers-continue = {}
        /// ```
        RoundNumbersContinue = "round-numbers-continue" {}
        /// Rounds were finalized without a long gap. Only in schema 1, which has no `max_pause`.
        ///
        /// ```toml
        /// check.rounds-went-on = { since = "healthy", gap = "30s" }
        /// ```
        RoundsWentOn = "rounds-went-on" {
            /// The step from whose beginning gaps count.
            ///
            /// If a `for_each` repeats the step, its first iteration counts.
            since: StepId,
            /// The longest allowed gap.
            gap: Span,
        }
    }
}
