//! The faults and workloads that run beside the steps.

use super::{Verb, Verbs, plain, row, written};
use crate::argument::Latency;
use crate::body::{Argument as _, Body};
use crate::node::{NodeRef, Nodes};
use crate::value::{Draw, Int, Permille, Share, Span, Spread};
use crate::words::{DiskFate, Route};

verbs! {
    /// What a fault does each time it fires.
    FaultDo {
        /// Cuts the power of a node, usually during a write, and starts it again later.
        ///
        /// ```toml
        /// do.crash = { target = "server:leader", mean_gap = "20s", down = "3s", disk = "torn" }
        /// ```
        Crash = "crash" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long the node stays down.
            down: Spread<Span>,
            /// What happens to unsynced writes.
            disk: DiskFate = "'torn'",
            /// The number of the write or sync at which the power fails.
            ///
            /// Writes and syncs are counted together, from the start of the run. Nothing happens if the disk has
            /// already reached that number when the injection is due, or does not reach it while the fault is active.
            at_operation: Option<Int<1, 1_000_000_000>>,
        }
        /// Cuts the links between a node and all others.
        ///
        /// In a simulation, datagrams are lost, whereas other messages wait for the end of the cut, and are lost only
        /// if their connection breaks. A connection breaks once it has been cut for 10s, even in one direction.
        /// Readers' requests to archives are not affected.
        ///
        /// ```toml
        /// do.partition = { target = "server:any", mean_gap = "30s", lasts = { min = "1s", max = "15s" } }
        /// ```
        Partition = "partition" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// Whether only the direction from the node to the others is cut.
            one_way: bool = "false",
        }
        /// Changes the latency of all messages that a node sends and receives.
        ///
        /// ```toml
        /// do.slow = { target = "client:any", mean_gap = "20s", lasts = "5s", latency = { median = "1s", p99 = "2s" } }
        /// ```
        Slow = "slow" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// The latency that replaces the network's.
            latency: Latency,
        }
        /// Drops a share of what a node sends and receives.
        ///
        /// A dropped datagram is lost, whereas any other message is transmitted again and arrives late.
        ///
        /// ```toml
        /// do.lossy = { target = "client:any", mean_gap = "20s", lasts = "5s", loss = { permille = 200 } }
        /// ```
        Lossy = "lossy" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// The loss that is added to the network's.
            loss: Share,
        }
        /// Freezes a node: no timer fires and no message is handled until it wakes.
        ///
        /// In a simulation, its connections break once it has been frozen for 10s.
        ///
        /// ```toml
        /// do.pause = { target = "server:leader", mean_gap = "30s", lasts = "4s" }
        /// ```
        Pause = "pause" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
        }
        /// Suspends a node's machine: it is frozen, and its timers and one of its two monotonic clocks stand still.
        ///
        /// Workloads give a suspended client no messages.
        ///
        /// ```toml
        /// do.suspend = { target = "client:any", mean_gap = "30s", lasts = "20s" }
        /// ```
        Suspend = "suspend" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
        }
        /// Slows down the disk of a node.
        ///
        /// ```toml
        /// do.slow-disk = { target = "server:any", mean_gap = "30s", lasts = "10s", takes = "200ms" }
        /// ```
        SlowDisk = "slow-disk" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// The longest time that a disk access takes, instead of the usual 2ms.
            ///
            /// Each access takes a random time up to this limit, and may consist of several writes and syncs.
            /// Computations on background threads, such as the verification of attestation evidence, are delayed in the
            /// same way.
            takes: Span,
        }
        /// Makes a node replay old messages besides sending its normal ones.
        ///
        /// It replays protocol messages that it has sent or received, possibly to other peers than their original
        /// recipients, and proposes commands from the log again. The run must still satisfy all properties.
        ///
        /// ```toml
        /// do.repeat = { target = "aggregator-1", mean_gap = "10s", lasts = "5s" }
        /// ```
        Repeat = "repeat" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
        }
        /// Makes a node send forgeries, which lack valid signatures, before some of its real messages.
        ///
        /// A forgery is a slightly altered copy of the message, or a made-up message, such as one in a server's name.
        /// The real message is sent too, unless it carries disclaimers, which are servers' signed promises to give no
        /// partial in a round.
        ///
        /// ```toml
        /// do.forge = { target = "aggregator-1", mean_gap = "10s", lasts = "5s" }
        /// ```
        Forge = "forge" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
        }
        /// Makes a node drop some of the round protocol messages that it sends and receives.
        ///
        /// Each injection chooses at random which kinds of message are dropped for which peers, and may choose none.
        /// Raft traffic is not affected. When the injection ends, the node's connections break. The run must still
        /// satisfy all properties.
        ///
        /// ```toml
        /// do.omit = { target = "server:any", mean_gap = "30s", lasts = "5s" }
        /// ```
        Omit = "omit" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
        }
        /// Slows down the processor of a node.
        ///
        /// ```toml
        /// do.slow-cpu = { target = "server:any", mean_gap = "30s", lasts = "10s", takes = "5ms" }
        /// ```
        SlowCpu = "slow-cpu" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// How long a task of the node takes each time that it wakes up.
            ///
            /// The node's other tasks wait meanwhile.
            takes: Span,
        }
        /// Limits the bandwidth of a node, which all its connections share.
        ///
        /// ```toml
        /// do.narrow = { target = "aggregator-1", mean_gap = "30s", lasts = "10s", kib = 64 }
        /// ```
        Narrow = "narrow" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// The bandwidth in KiB per second, in each direction.
            ///
            /// It replaces the network's `bandwidth_kib` on the node's links, even if that is lower.
            kib: Int<1, 1_000_000>,
        }
        /// Limits the bandwidth of a node's connections on one route, and leaves the other alone.
        ///
        /// Clients and readers of an `ordered` network use neither. A live run leaves this fault out.
        ///
        /// ```toml
        /// do.throttle = { target = "client-1", mean_gap = "30s", lasts = "2m", route = "udp", kib = 4 }
        /// ```
        Throttle = "throttle" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// The route that is limited.
            route: Route,
            /// The bandwidth in KiB per second, in each direction.
            kib: Int<1, 1_000_000>,
        }
        /// Breaks all connections of a node. Data in flight is lost.
        ///
        /// ```toml
        /// do.reset = { target = "client:any", mean_gap = "10s" }
        /// ```
        Reset = "reset" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
        }
        /// Makes a node's monotonic clock, which drives its timers, run faster or slower.
        ///
        /// Afterwards, the clock runs at normal speed, and keeps the time that it has gained or lost. The wall clock is
        /// not affected.
        ///
        /// ```toml
        /// do.drift = { target = "server:any", mean_gap = "30s", lasts = "10s", permille = 1100 }
        /// ```
        Drift = "drift" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// How many milliseconds the clock advances per second; 0 stops it.
            permille: Int<0, 10_000>,
        }
        /// Makes a node's wall clock jump. The jump is not undone, and does not affect the node's timers.
        ///
        /// ```toml
        /// do.clock = { target = "server:any", mean_gap = "30s", jump = "1h", back = true }
        /// ```
        Clock = "clock" {
            /// The affected node. A selector is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random time before each injection.
            ///
            /// The time does not run while the fault affects `at_once` nodes.
            mean_gap: Span,
            /// The size of the jump, which is rounded down to whole seconds.
            jump: Spread<Span>,
            /// Whether the clock jumps backward.
            back: bool = "false",
        }
    }
}

impl FaultDo {
    /// The target of the fault, and the mean time between injections.
    #[must_use]
    pub const fn aim(&self) -> (&NodeRef, Span) {
        match self {
            Self::Crash { target, mean_gap, .. }
            | Self::Partition { target, mean_gap, .. }
            | Self::Slow { target, mean_gap, .. }
            | Self::Lossy { target, mean_gap, .. }
            | Self::Pause { target, mean_gap, .. }
            | Self::Suspend { target, mean_gap, .. }
            | Self::SlowDisk { target, mean_gap, .. }
            | Self::Repeat { target, mean_gap, .. }
            | Self::Forge { target, mean_gap, .. }
            | Self::Omit { target, mean_gap, .. }
            | Self::SlowCpu { target, mean_gap, .. }
            | Self::Narrow { target, mean_gap, .. }
            | Self::Throttle { target, mean_gap, .. }
            | Self::Reset { target, mean_gap, .. }
            | Self::Drift { target, mean_gap, .. }
            | Self::Clock { target, mean_gap, .. } => (target, *mean_gap),
        }
    }
}

verbs! {
    /// What clients do all the time.
    WorkloadDo {
        /// Gives clients random messages to publish whenever a round opens.
        ///
        /// A running client may be given a message even if it still has earlier ones queued. In a simulation, no
        /// messages are given when a repeat of a coded round opens.
        ///
        /// ```toml
        /// do.publish = { permille = 500, payload_bytes = { min = 1, max = 100 } }
        /// ```
        Publish = "publish" {
            /// The clients. `client:any` is one client, chosen again for each round.
            node: Nodes = "'client:all'",
            /// The probability that a client gets a message in a round.
            permille: Draw<Permille>,
            /// The length of each message.
            ///
            /// The scenario is invalid if this length, even the default, can exceed the longest message that the
            /// `params` of any instance allow, including instances in which the workload does not publish. If a
            /// client's limit is lower during the run, such as after an `upgrade`, the payload is shortened to that
            /// limit.
            payload_bytes: Spread<Int<1, 65536>> = "{ min = 1, max = 200 }",
            /// The time after which each message expires.
            deadline: Option<Spread<Span>>,
            /// The time after which each message is withdrawn.
            withdraw_after: Option<Spread<Span>>,
            /// Ignored, because a suspension drops every queued message. Stored scenarios have it.
            expires_at_suspension: Option<bool>,
        }
    }
}
