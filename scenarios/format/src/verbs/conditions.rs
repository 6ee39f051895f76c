//! What a step waits for.

use super::{Verb, Verbs, plain, row, written};
use crate::body::{Argument as _, Body};
use crate::node::{NodeRef, Nodes};
use crate::value::{Draw, Int, Span};
use crate::words::{Cause, LogEvent, Metric, Outcome, Reason, Since};

verbs! {
    /// What a step waits for, or what must eventually become true.
    Condition {
        /// Each of these servers has finalized at least this many new rounds.
        ///
        /// In an `until`, rounds count from the end of the step's last action other than `wait`, or from the beginning
        /// of a step that has no such action. In an `eventually`, they count from the start of the timeout. If the
        /// current step has stopped or started a server, only the rounds since its latest start count for it. For a
        /// client or reader, await the `log-event` "record-seen" instead.
        ///
        /// ```toml
        /// until.rounds-finalized = { count = 3, within = "2m" }
        /// ```
        RoundsFinalized = "rounds-finalized" {
            /// The number of rounds.
            count: Draw<Int<1, 1000>>,
            /// The servers.
            node: Nodes = "'server:all'",
        }
        /// Each of these nodes has logged this event.
        ///
        /// ```toml
        /// until.log-event = { node = "client-1", event = "record-seen" }
        /// ```
        LogEvent = "log-event" {
            /// The nodes.
            node: Nodes,
            /// The log event.
            event: LogEvent,
            /// The minimum number of times.
            count: Int<1, 1000> = "1",
            /// When the count starts.
            since: Since = "'step'",
        }
        /// All running servers name the same one of them as their leader.
        ///
        /// ```toml
        /// until.leader = { within = "20s" }
        /// ```
        Leader = "leader" {}
        /// According to the leader, exactly this many servers have a vote, and no change of voters is pending.
        ///
        /// No vote may belong to a disk that its server has lost, as after `wipe`.
        ///
        /// ```toml
        /// until.voters = { count = 4, includes = "server-4" }
        /// ```
        Voters = "voters" {
            /// The number of voters.
            count: Int<1, 64>,
            /// Servers that must be among them.
            includes: Option<Nodes>,
            /// Servers that must not be among them.
            excludes: Option<Nodes>,
        }
        /// Each running server reports exactly these numbers of registered nodes.
        ///
        /// At least one server must be running. Departed servers do not count. Give one or both of the numbers; an
        /// omitted one is not compared.
        ///
        /// ```toml
        /// until.registered = { servers = 3, clients = 4 }
        /// ```
        Registered = "registered" {
            /// The number of servers.
            servers: Option<Int<0, 64>>,
            /// The number of clients.
            clients: Option<Int<0, 10000>>,
        }
        /// Each of these nodes has exited with this code. Here `:all` selects only the nodes that are still running
        /// when the wait begins.
        ///
        /// Another code is a violation. A process that was killed or lost its power has no exit code, so it never meets
        /// the condition.
        ///
        /// ```toml
        /// until.exited = { node = "server-3", code = 78 }
        /// ```
        Exited = "exited" {
            /// The nodes.
            node: Nodes,
            /// The exit code.
            code: Int<0, 255>,
        }
        /// No honest server of any instance has finalized a new round for this long.
        ///
        /// A round is not new if another honest server has finalized it before. Time before the wait began does not
        /// count.
        ///
        /// ```toml
        /// until.stalled = { for = "20s" }
        /// ```
        Stalled = "stalled" {
            /// The length of the stall.
            r#for: Span,
        }
        /// The status of each of these nodes reports this stall cause or note.
        ///
        /// ```toml
        /// until.status = { node = "server-1", cause = "no-quorum" }
        /// ```
        Status = "status" {
            /// The nodes.
            node: Nodes,
            /// The cause.
            cause: Cause,
            /// A node that the cause must name.
            names: Option<NodeRef>,
        }
        /// A peer has rejected the connection, the attestation or a message of each of these nodes.
        ///
        /// A declined round header also counts as a refusal, both of the node that declined it and, if that node is a
        /// server, of its leader. In an `until`, refusals count from the beginning of the step's last action other than
        /// `wait`.
        ///
        /// ```toml
        /// until.refused = { node = "server-3", reason = "group-proof" }
        /// ```
        Refused = "refused" {
            /// The nodes.
            node: Nodes,
            /// The reason.
            ///
            /// It is enough that either the refusing or the refused node has logged it.
            reason: Reason,
        }
        /// Each of these clients has reported this outcome for the message of its latest `publish` action.
        ///
        /// The messages of workloads do not count. If a client reports another outcome, the wait continues until its
        /// timeout.
        ///
        /// ```toml
        /// until.outcome = { node = "client-1", equals = "landed" }
        /// ```
        Outcome = "outcome" {
            /// The clients.
            node: Nodes,
            /// The expected outcome.
            equals: Outcome,
        }
        /// A metric, summed over its labels, has this value on each of these nodes.
        ///
        /// Give `equals`, `at_least` or both. A duration is rounded down to whole seconds.
        ///
        /// ```toml
        /// until.metric = { node = "server:all", name = "zipnet_round_participants", at_least = 3 }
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
        /// Each of these readers has caught up with the servers.
        ///
        /// It is running, is not waiting for missing records, and has delivered a confirmed record since its latest
        /// start. Its newest confirmed record is one of the last two records of at least one running server of its
        /// instance.
        ///
        /// ```toml
        /// until.caught-up = { node = "client-4", gaps = 0 }
        /// ```
        CaughtUp = "caught-up" {
            /// The readers or archives. Where the aggregators set `ZIPNET_HISTORY_DAYS`, clients with odd numbers read too.
            node: Nodes,
            /// The exact number of gaps that each must have reported in the run.
            gaps: Option<Int<0, 1000>>,
        }
        /// Each of these nodes gives this answer to `/readyz`.
        ///
        /// A node that is down or does not answer counts as neither ready nor unready.
        ///
        /// ```toml
        /// until.readiness = { node = "server:all", ready = true }
        /// ```
        Readiness = "readiness" {
            /// The nodes.
            node: Nodes,
            /// The expected answer.
            ready: bool,
        }
    }
}
