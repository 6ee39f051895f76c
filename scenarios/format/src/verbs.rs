//! The table of verbs, which generates their enums, their parser and their part of the JSON Schema.
//!
//! The doc comments inside `verbs!` become the schema descriptions that editors show. The full semantics of each verb
//! are in `docs/reference/scenario-format.md`.

use toml::de::DeValue;

use crate::argument::{Bootstrap, FaultId, Identity, Image, Latency, StepId};
use crate::body::{Argument, Body, Shape};
use crate::diagnostic::Kind;
use crate::env::Env;
use crate::floors::{MinOperators, MinParticipants, MinServers};
use crate::node::{NodeRef, Nodes};
use crate::params::{MessageBytes, RowBytes};
use crate::reader::{Place, Reader, Value};
use crate::value::{Draw, Int, Permille, Share, Span, Spread};
use crate::words::{
    Apply, Cause, Corruption, Damage, Deviation, Disk, DiskFate, Foretold, Hosting, Layout, LogEvent, Metric,
    Outcome, Plan, Platform, Reason, Signal, Since, State, Subject, Update,
};

/// A verb of a place, as the documentation and the schema show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verb {
    /// Its name, the key in the file.
    pub name: &'static str,
    /// What it means, in sentences.
    pub doc: &'static str,
    /// The arguments that it accepts.
    pub arguments: Vec<Row>,
}

/// An argument of a verb.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The key.
    pub name: &'static str,
    /// What it means.
    pub doc: &'static str,
    /// Its type, unit and range.
    pub shape: Shape,
    /// The default value as TOML, if there is one.
    pub default: Option<&'static str>,
    /// Whether the key must be there.
    pub required: bool,
}

/// The verbs of a place in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlaceTable {
    /// The key that accepts the verbs, for example `step.do`.
    pub name: &'static str,
    /// The arguments that every verb of this place has besides its own.
    pub common: Vec<Row>,
    /// The verbs.
    pub verbs: Vec<Verb>,
}

/// What a place in the file accepts: one of several verbs.
pub(crate) trait Verbs: Sized {
    fn table() -> Vec<Verb>;
    /// Reads the arguments of the verb with this name; `None` after an error.
    fn read(name: &str, body: &mut Body<'_, '_, '_>) -> Option<Self>;
    fn resolve(&self, draw: &mut dyn FnMut(u64) -> u64) -> Self;
    /// The verb's name and its arguments as TOML.
    fn write(&self) -> (&'static str, Vec<(String, String)>);
}

macro_rules! default_of {
    () => {
        None
    };
    ($default:literal) => {
        Some($default)
    };
}

macro_rules! verbs {
    ($(#[doc = $doc:literal])+ $Enum:ident { $(
        $(#[doc = $vdoc:literal])+
        $Verb:ident = $name:literal { $(
            $(#[doc = $adoc:literal])+
            $arg:ident : $Type:ty $(= $default:literal)?,
        )* }
    )+ }) => {
        $(#[doc = $doc])+
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $Enum { $(
            $(#[doc = $vdoc])+
            $Verb { $( $(#[doc = $adoc])+ $arg: $Type, )* },
        )+ }

        impl $Enum {
            /// The verb's name in the file.
            #[must_use]
            pub const fn verb(&self) -> &'static str {
                match self { $( Self::$Verb { .. } => $name, )+ }
            }
        }

        impl Verbs for $Enum {
            fn table() -> Vec<Verb> {
                vec![$( Verb {
                    name: $name,
                    doc: concat!($($vdoc),+).trim(),
                    arguments: vec![$(
                        row::<$Type>(plain(stringify!($arg)), concat!($($adoc),+), default_of!($($default)?)),
                    )*],
                }, )+]
            }

            fn read(name: &str, body: &mut Body<'_, '_, '_>) -> Option<Self> {
                match name {
                    $( $name => {
                        $( let $arg = body.take::<$Type>(plain(stringify!($arg)), default_of!($($default)?)); )*
                        Some(Self::$Verb { $( $arg: $arg?, )* })
                    } )+
                    _ => None,
                }
            }

            fn resolve(&self, draw: &mut dyn FnMut(u64) -> u64) -> Self {
                match self { $(
                    Self::$Verb { $( $arg, )* } => {
                        $( let $arg = $arg.resolve(draw); )*
                        Self::$Verb { $( $arg, )* }
                    }
                )+ }
            }

            fn write(&self) -> (&'static str, Vec<(String, String)>) {
                match self { $(
                    Self::$Verb { $( $arg, )* } => {
                        let arguments: Vec<(&str, Option<String>)> =
                            vec![$( (plain(stringify!($arg)), $arg.write()), )*];
                        ($name, written(arguments))
                    }
                )+ }
            }
        }
    };
}

/// One row of the table of verbs for an argument.
fn row<A: Argument>(name: &'static str, doc: &'static str, default: Option<&'static str>) -> Row {
    let required = default.is_none() && A::absent().is_none();
    let shape: Shape = A::shape();
    Row { name, doc: doc.trim(), shape, default, required }
}

/// A field's name without the raw identifier prefix `r#`.
fn plain(name: &'static str) -> &'static str {
    name.strip_prefix("r#").unwrap_or(name)
}

fn written(arguments: Vec<(&str, Option<String>)>) -> Vec<(String, String)> {
    arguments.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

verbs! {
    /// What a step does. Several actions form a list and run in order.
    Do {
        /// Starts nodes that are down, as a new process each.
        Start = "start" {
            /// The nodes.
            node: Nodes,
            /// Which ZIPNET_SECRET they use.
            identity: Identity = "'same'",
            /// The contents of their state folder.
            state: State = "'keep'",
            /// Extra environment variables. The nodes keep them for later starts.
            env: Env,
            /// The peers that they dial first.
            bootstrap: Bootstrap = "'default'",
        }
        /// Stops nodes with a signal and waits until they exit.
        Stop = "stop" {
            /// The nodes.
            node: Nodes,
            /// TERM allows a graceful shutdown, KILL does not. Neither loses a write, but KILL cuts the power of a TDX guest.
            signal: Signal = "'TERM'",
            /// The timeout.
            within: Span = "'5s'",
        }
        /// Cuts the power of nodes: the process dies, and unsynced writes may be lost.
        Crash = "crash" {
            /// The nodes.
            node: Nodes,
            /// What happens to unsynced writes.
            disk: DiskFate = "'torn'",
        }
        /// Stops nodes and starts them again after a delay, with the same secrets and state.
        Restart = "restart" {
            /// The nodes.
            node: Nodes,
            /// The signal that stops them.
            signal: Signal = "'TERM'",
            /// How long they stay down.
            down: Draw<Span> = "'500ms'",
            /// How long the stop may take.
            within: Span = "'5s'",
        }
        /// Starts nodes with different variables for this start only, then stops them. They may refuse to run.
        TryStart = "try-start" {
            /// The nodes.
            node: Nodes,
            /// Extra environment variables. Later starts do not get them.
            env: Env,
            /// How long they may run.
            r#for: Draw<Span>,
            /// The signal that stops them.
            signal: Signal = "'TERM'",
            /// How long the stop may take.
            within: Span = "'5s'",
        }
        /// Lets time pass.
        Wait = "wait" {
            /// How long to wait.
            r#for: Draw<Span>,
        }
        /// Suspends processes for a while, as SIGSTOP does, and then resumes them.
        Pause = "pause" {
            /// The nodes.
            node: Nodes,
            /// For how long.
            r#for: Draw<Span>,
        }
        /// Changes the environment variables of nodes. A process reads them at its next start.
        SetEnv = "set-env" {
            /// The nodes, up or down.
            node: Nodes,
            /// The variables. An empty string unsets one.
            env: Env,
        }
        /// Deletes the state folders and secrets of nodes that are down.
        Wipe = "wipe" {
            /// The nodes.
            node: Nodes,
        }
        /// Moves servers or aggregators that are down to new addresses. Nothing answers at the old ones.
        ChangeAddress = "change-address" {
            /// The nodes.
            node: Nodes,
        }
        /// Requests the retirement of a server, after the admin tool's safety checks.
        Retire = "retire" {
            /// The server that leaves the committee permanently.
            node: NodeRef,
            /// Whether to declare it dead instead of waiting for its own announcement.
            dead: bool = "false",
            /// The reason for which the tool must refuse. If omitted, the tool must accept.
            refused: Option<Reason>,
        }
        /// Approves an aggregator on these servers, to replace the one in the log.
        Approve = "approve" {
            /// The servers.
            node: Nodes,
            /// The aggregator, up or down.
            aggregator: NodeRef,
            /// Whether the servers must refuse, because their TDX image measures ZIPNET_AGGREGATOR.
            refused: Option<bool>,
        }
        /// Refuses clients on these servers, or withdraws the refusal.
        Refuse = "refuse" {
            /// The servers.
            node: Nodes,
            /// The clients, up or down.
            client: Nodes,
            /// Whether to withdraw the refusal.
            withdraw: bool = "false",
        }
        /// Signs and publishes an operator's next statement. Needs the hardened configuration.
        PublishStatement = "publish-statement" {
            /// The operator, by the server that the descriptor names for it.
            operator: NodeRef,
            /// Its servers from now on; without any, it resigns.
            servers: Option<Nodes>,
            /// Nodes that instead get a second statement with the same number, which keeps its servers.
            except: Option<Nodes>,
            /// The aggregators whose addresses it gives. If omitted, those of the operator's last statement.
            aggregators: Option<Nodes>,
        }
        /// Gives nodes a descriptor with the statements so far, for their next start. Needs the hardened configuration.
        SetDescriptor = "set-descriptor" {
            /// The nodes, up or down.
            node: Nodes,
            /// How many operators must not have resigned. An omitted floor is that of the original descriptor.
            min_operators: Option<MinOperators>,
            /// The smallest roster, or 0 for no such floor.
            min_servers: Option<MinServers>,
            /// How many participants a round must guarantee before clients publish in it.
            min_participants: Option<MinParticipants>,
        }
        /// Has every operator publish the last record of each ended log. Needs the hardened configuration.
        EndLogs = "end-logs" {
            /// The archive or resuming reader whose positions they sign.
            from: NodeRef,
        }
        /// Changes how the web servers of archives answer. They also run while the archive's process is down.
        Serve = "serve" {
            /// The archives.
            node: Nodes,
            /// How they answer from now on.
            state: Hosting,
        }
        /// Damages what archives or resuming readers have stored.
        Corrupt = "corrupt" {
            /// The archives or resuming readers, which must be down.
            node: Nodes,
            /// What happens to their files.
            what: Corruption,
        }
        /// Withholds a server's signatures of its next records from the leader, and does not wait for the end of that.
        DelaySignatures = "delay-signatures" {
            /// The server. The signatures of a leader are not delayed.
            node: NodeRef,
            /// When the signatures are sent after all, counted from now.
            r#for: Draw<Span>,
            /// How many records are affected.
            records: Draw<Int<1, 1000>> = "1",
        }
        /// Replaces the client allow-list of nodes. Needs the hardened configuration.
        AllowClients = "allow-clients" {
            /// The servers and aggregators, up or down.
            node: Nodes,
            /// The whole new list.
            clients: Option<Nodes>,
        }
        /// Replaces the server allow-list of servers, without a restart. Needs the hardened configuration.
        AllowServers = "allow-servers" {
            /// The servers whose lists are replaced, up or down.
            node: Nodes,
            /// The whole new list. Each server is also listed with its next fresh identity, except with `exact_lists`.
            servers: Nodes,
        }
        /// Gives clients a payload to publish.
        Publish = "publish" {
            /// The clients.
            node: Nodes,
            /// The text.
            payload: String,
            /// The deadline of the message. If omitted, it has none.
            deadline: Option<Draw<Span>>,
        }
        /// Asks the leader to hand over to another voter, and does not wait for the election.
        TransferLeadership = "transfer-leadership" {
            /// The next leader. If omitted, the leader chooses.
            to: Option<NodeRef>,
        }
        /// Partitions the network until `heal`.
        Partition = "partition" {
            /// The nodes on one side.
            node: Nodes,
            /// The nodes on the other side. If omitted, all other nodes.
            from: Option<Nodes>,
            /// Whether only messages from `node` to `from` are lost.
            one_way: bool = "false",
        }
        /// Heals every partition that a step created.
        Heal = "heal" {}
        /// Installs another binary on nodes; it takes effect at their next start.
        Upgrade = "upgrade" {
            /// The nodes, up or down.
            node: Nodes,
            /// Its wire format version. This and the following arguments leave the value unchanged if omitted.
            wire_version: Option<Int<1, 255>>,
            /// Its version of the committee state machine, which is part of the signature.
            machine_version: Option<Int<1, 255>>,
            /// How messages share a round.
            layout: Option<Layout>,
            /// How many slots a round has.
            num_slots: Option<Int<1, 4096>>,
            /// How many bytes a slot has.
            slot_bytes: Option<Int<32, 65536>>,
            /// How many bytes a slot's tag has.
            tag_len: Option<Int<8, 31>>,
            /// How many bytes a coded row has.
            row_bytes: Option<RowBytes>,
            /// The length of the longest coded message.
            max_message_bytes: Option<MessageBytes>,
            /// Whether it applies commands as its signature declares.
            apply: Apply = "'same'",
            /// The TDX image that contains it. If omitted, a guest gets an image that no manifest admits.
            image: Option<Image>,
        }
        /// Changes the condition of the disks of nodes.
        Disk = "disk" {
            /// The nodes, up or down.
            node: Nodes,
            /// The new condition of the disk.
            state: Disk,
        }
        /// Declares a server dead on one other server only, and does not wait for the result.
        Suspect = "suspect" {
            /// The server that is declared dead.
            node: NodeRef,
            /// The server that receives the declaration.
            by: NodeRef,
        }
        /// Corrupts the databases of nodes. A node that later exits with code 65 is restarted with an empty disk.
        Damage = "damage" {
            /// The nodes, up or down.
            node: Nodes,
            /// How each page is corrupted.
            how: Damage,
            /// How many pages are corrupted.
            pages: Draw<Int<1, 1000>> = "1",
        }
        /// Signs a release manifest that admits these images and no others, and gives it to nodes.
        Admit = "admit" {
            /// The images.
            images: Vec<Image>,
            /// The nodes that verify their peers against it from then on, up or down.
            node: Nodes = "'server:all'",
            /// Its number. If omitted, one more than that of the last manifest.
            number: Option<Int<1, 1000>>,
        }
        /// Changes the TDX platform of nodes. Guests notice at their next start, but quote failures take effect at once.
        Platform = "platform" {
            /// The nodes, up or down.
            node: Nodes,
            /// The new condition of the platform.
            state: Platform,
        }
        /// Simulates Intel marking the current state of platforms as out of date.
        RaiseBar = "raise-bar" {
            /// The collateral that changes.
            update: Update = "'standard'",
        }
        /// Simulates Intel revoking the keys of the machines that host these nodes.
        Revoke = "revoke" {
            /// The nodes.
            node: Nodes,
        }
        /// Fetches Intel's current collateral and gives it to nodes.
        FetchCollateral = "fetch-collateral" {
            /// The nodes that verify their peers against it from then on, up or down.
            node: Nodes = "'server:all'",
        }
        /// Skips idle days by moving all wall clocks forward together.
        SkipDays = "skip-days" {
            /// The number of days.
            count: Draw<Int<1, 1000>>,
        }
        /// Makes nodes Byzantine: they deviate from the protocol from now on.
        Lie = "lie" {
            /// The nodes.
            node: Nodes,
            /// How they deviate.
            deviation: Deviation,
        }
    }
}

verbs! {
    /// What a step waits for, or what must eventually become true.
    Condition {
        /// More rounds are finalized, as seen in the logs of nodes.
        RoundsFinalized = "rounds-finalized" {
            /// How many, counted from the beginning of the step.
            count: Draw<Int<1, 1000>>,
            /// The servers that must have seen them.
            node: Nodes = "'server:all'",
        }
        /// A log line has been printed.
        LogEvent = "log-event" {
            /// By each of these nodes.
            node: Nodes,
            /// The log event.
            event: LogEvent,
            /// How many times.
            count: Int<1, 1000> = "1",
            /// When the count starts.
            since: Since = "'step'",
        }
        /// Exactly one server leads, and every server that is up follows it.
        Leader = "leader" {}
        /// The committee has this many voters, and the change is committed.
        Voters = "voters" {
            /// The number of voters.
            count: Int<1, 64>,
            /// Servers that must be among them.
            includes: Option<Nodes>,
            /// Servers that must not be among them.
            excludes: Option<Nodes>,
        }
        /// The registries hold this many nodes, on every server that is up.
        Registered = "registered" {
            /// How many servers.
            servers: Option<Int<0, 64>>,
            /// How many clients.
            clients: Option<Int<0, 10000>>,
        }
        /// Processes have exited on their own.
        Exited = "exited" {
            /// Each of these nodes.
            node: Nodes,
            /// With this code.
            code: Int<0, 255>,
        }
        /// No round has been finalized anywhere for a while.
        Stalled = "stalled" {
            /// For how long.
            r#for: Span,
        }
        /// The status reports a stall cause.
        Status = "status" {
            /// On each of these nodes.
            node: Nodes,
            /// The cause.
            cause: Cause,
            /// The node that the cause must name.
            names: Option<NodeRef>,
        }
        /// Nodes have been refused by a peer.
        Refused = "refused" {
            /// Each of these nodes.
            node: Nodes,
            /// The reason, as named in the log of either side.
            reason: Reason,
        }
        /// The payloads that steps gave to clients have an outcome.
        Outcome = "outcome" {
            /// Each of these clients.
            node: Nodes,
            /// The expected outcome.
            equals: Outcome,
        }
        /// A metric has a value.
        Metric = "metric" {
            /// On each of these nodes.
            node: Nodes,
            /// The metric.
            name: Metric,
            /// Exactly this value.
            equals: Option<Int<0, 1000000000>>,
            /// At least this value.
            at_least: Option<Int<0, 1000000000>>,
        }
        /// Readers have delivered one of the two newest records as confirmed.
        CaughtUp = "caught-up" {
            /// Each of these readers or archives.
            node: Nodes,
            /// How many gaps each has reported in the whole run. If omitted, any number.
            gaps: Option<Int<0, 1000>>,
        }
        /// `/readyz` reports the given readiness.
        Readiness = "readiness" {
            /// Each of these nodes.
            node: Nodes,
            /// Whether the node is ready.
            ready: bool,
        }
    }
}

verbs! {
    /// What must be true at the end of a step.
    Check {
        /// Processes exited with this code.
        ExitCode = "exit-code" {
            /// The nodes. If omitted, the nodes of the step's `do`.
            node: Option<Nodes>,
            /// The exit code.
            equals: Int<0, 255>,
        }
        /// Nodes announced their departure before they left.
        AnnouncedDeparture = "announced-departure" {
            /// The nodes. If omitted, the nodes of the step's `do`.
            node: Option<Nodes>,
        }
        /// This many servers report that they are the leader.
        Leaders = "leaders" {
            /// The number of leaders.
            exactly: Int<0, 64>,
        }
        /// The committee has this many voters.
        Voters = "voters" {
            /// The number of voters.
            exactly: Int<1, 64>,
            /// Servers that are among them.
            includes: Option<Nodes>,
            /// Servers that are not among them.
            excludes: Option<Nodes>,
        }
        /// No round has been finalized since the beginning of the step.
        NoRoundFinalized = "no-round-finalized" {}
        /// A log line has been printed.
        LogEvent = "log-event" {
            /// By each of these nodes.
            node: Nodes,
            /// The log event.
            event: LogEvent,
            /// The minimum number of times.
            at_least: Int<1, 1000> = "1",
            /// When the count starts.
            since: Since = "'step'",
        }
        /// A log line has not been printed.
        NoLogEvent = "no-log-event" {
            /// By any of these nodes.
            node: Nodes,
            /// The log event.
            event: LogEvent,
            /// When the count starts.
            since: Since = "'step'",
        }
        /// These log events first occur in this order since the node's start.
        LogOrder = "log-order" {
            /// On each of these nodes.
            node: Nodes,
            /// The log events. Each one must occur.
            events: Vec<LogEvent>,
        }
        /// The status reports a stall cause.
        Status = "status" {
            /// On each of these nodes.
            node: Nodes,
            /// The cause.
            cause: Cause,
            /// The node that the cause must name.
            names: Option<NodeRef>,
        }
        /// Nodes have the given readiness.
        Readiness = "readiness" {
            /// On each of these nodes.
            node: Nodes,
            /// Whether the node is ready.
            ready: bool,
            /// A cause that the readiness report must include, whether or not the node is ready.
            cause: Option<Cause>,
        }
        /// A server predicts how a change would affect rounds. Later steps test the prediction.
        Plan = "plan" {
            /// Each of these servers.
            node: Nodes,
            /// The planned change.
            step: Plan,
            /// The node that it affects (any node for an addition). The aggregator can be stopped as well.
            server: NodeRef,
            /// The expected prediction.
            rounds: Foretold,
        }
        /// Compares the group id with its value at the end of another step.
        GroupId = "group-id" {
            /// On each of these servers.
            node: Nodes = "'server:all'",
            /// The step to compare with.
            since: StepId,
            /// Whether it must differ.
            changed: bool,
        }
        /// Compares the log id with its value at the end of another step.
        LogId = "log-id" {
            /// On each of these servers.
            node: Nodes = "'server:all'",
            /// The step to compare with.
            since: StepId,
            /// Whether it must differ.
            changed: bool,
        }
        /// `zipnet archive --verify` finds neither damage nor a gap.
        ArchiveIntact = "archive-intact" {
            /// In each of these archives.
            node: Nodes,
            /// The servers that it pins.
            pins: Nodes,
            /// How many logs each archive holds.
            logs: Int<1, 1000>,
        }
        /// The servers are all in one group and share one log.
        SameLog = "same-log" {
            /// The servers.
            node: Nodes = "'server:all'",
        }
        /// Nodes have been refused by a peer since the beginning of the step.
        Refused = "refused" {
            /// Each of these nodes.
            node: Nodes,
            /// For this reason.
            reason: Reason,
        }
        /// The registries hold this many nodes.
        Registry = "registry" {
            /// How many servers.
            servers: Option<Int<0, 64>>,
            /// How many clients.
            clients: Option<Int<0, 10000>>,
        }
        /// The roster of the last header that became live.
        Roster = "roster" {
            /// How many servers it has.
            count: Option<Int<1, 64>>,
            /// Servers in it.
            includes: Option<Nodes>,
            /// Servers not in it.
            excludes: Option<Nodes>,
        }
        /// A metric has a value.
        Metric = "metric" {
            /// On each of these nodes.
            node: Nodes,
            /// The metric.
            name: Metric,
            /// Exactly this value.
            equals: Option<Int<0, 1000000000>>,
            /// At least this value.
            at_least: Option<Int<0, 1000000000>>,
        }
        /// Nothing is left of the state and the secrets of nodes.
        Wiped = "wiped" {
            /// The nodes.
            node: Nodes,
        }
        /// No pad of a past round can be computed from anything that is or was on the disks of these nodes.
        OpensNoPastRound = "opens-no-past-round" {
            /// The nodes.
            node: Nodes,
        }
        /// The first round opened in this step continues the numbering of the previous round.
        RoundNumbersContinue = "round-numbers-continue" {}
        /// Rounds have been finalized continuously since another step.
        RoundsWentOn = "rounds-went-on" {
            /// From the beginning of this step on.
            since: StepId,
            /// The longest allowed gap between finalized rounds.
            gap: Span,
        }
    }
}

verbs! {
    /// What must hold at every event of every run.
    Always {
        /// No two nodes disagree.
        Agreement = "agreement" {
            /// What they must agree on.
            on: Subject = "'round-output'",
        }
        /// A finalized round has every rostered signature and partial.
        CompleteRoster = "complete-roster" {}
        /// A broadcast contains only what participants submitted, and loses messages only to collisions.
        Validity = "validity" {}
        /// No keystream masks two vectors or enters two partials.
        KeystreamOnce = "keystream-once" {}
        /// No honest server's partial enters a round below its floor.
        ParticipantFloor = "participant-floor" {}
        /// What was finalized stays finalized.
        Durability = "durability" {}
        /// Round numbers never repeat or go back.
        RoundNumbers = "round-numbers" {}
        /// One leader per term, one command per index.
        OneLeader = "one-leader" {}
        /// One honest server is enough to hide which honest participant of a round wrote which message.
        Anonymity = "anonymity" {}
        /// A client reports the outcome of each message correctly, once and promptly.
        Receipts = "receipts" {}
        /// A server that disclaims a round (signs an abort) gives no partial in it.
        Disclaimers = "disclaimers" {}
        /// No two processes generate the same round key.
        FreshKeys = "fresh-keys" {}
        /// The slot of a message reveals nothing about its sender.
        Slots = "slots" {}
        /// A server has one vote, and keeps it until it leaves permanently.
        Votes = "votes" {}
        /// Honest nodes do not reject each other's messages without a reason.
        Manners = "manners" {}
        /// A node that requires attestation connects to, and runs rounds with, admitted images only.
        AdmittedImages = "admitted-images" {}
        /// A node blames a stall on another node only if that node had a fault.
        Blame = "blame" {}
        /// A healthy node that has taken part in rounds takes part again.
        Participation = "participation" {}
        /// Without faults, rounds are finalized and the leader does not change.
        Calm = "calm" {}
        /// A client seals only for a roster that has signed the header and that it has reason to trust.
        Consent = "consent" {}
        /// A node's metrics match its state and its log.
        Gauges = "gauges" {}
        /// Each node does what the reference model of its role requires, and nothing that the model forbids.
        Model = "model" {}
        /// Rounds follow the configured timing, and do not wait for input that is already available.
        Pace = "pace" {}
        /// A server links with each voter, and a link delivers what is sent.
        Links = "links" {}
        /// A reader delivers every record once and in order, or reports what is missing.
        Reading = "reading" {}
        /// An honest node neither adopts nor passes on a forged signature or proof.
        Authenticity = "authenticity" {}
        /// A node's status is true, and it reports a stall when there is one.
        Status = "status" {}
        /// Each record names the digest of the one before it.
        Chain = "chain" {}
        /// No record combines contributions from nodes with different group ids or logs.
        NoMixedGroups = "no-mixed-groups" {}
        /// No vector of fewer participants than this is ever unblinded, by anyone.
        NeverUnblinded = "never-unblinded" {
            /// The minimum number of participants.
            below: Int<1, 10000>,
        }
    }
}

verbs! {
    /// What must happen in at least one seed of a sweep.
    Sometimes {
        /// A round is abandoned.
        RoundAbandoned = "round-abandoned" {}
        /// No round is finalized for a while.
        RoundStalled = "round-stalled" {
            /// For how long.
            r#for: Span = "'10s'",
        }
        /// Another server becomes the leader.
        LeaderChanged = "leader-changed" {}
        /// A crash loses or tears writes that were not synced.
        WritesLost = "writes-lost" {}
        /// A node notices that its disk is damaged.
        DamageNoticed = "damage-noticed" {}
        /// A fault fires.
        FaultFired = "fault-fired" {
            /// The id of the fault.
            fault: FaultId,
        }
    }
}

verbs! {
    /// What a fault does each time it fires.
    FaultDo {
        /// Cuts the power of a node and starts it again.
        Crash = "crash" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long the node stays down.
            down: Spread<Span>,
            /// What happens to unsynced writes.
            disk: DiskFate = "'torn'",
            /// The power fails at exactly this write or sync of the node's disk, counted from the start of the run.
            at_operation: Option<Int<1, 1_000_000_000>>,
        }
        /// Cuts a node off from all others.
        Partition = "partition" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
            /// Whether only what the node sends is lost.
            one_way: bool = "false",
        }
        /// Delays everything that a node sends and receives.
        Slow = "slow" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
            /// The delay of each message.
            latency: Latency,
        }
        /// Loses a share of what a node sends and receives.
        Lossy = "lossy" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
            /// The loss rate.
            loss: Share,
        }
        /// Freezes a node: no timer fires and no message is handled until it wakes.
        Pause = "pause" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
        }
        /// Slows down the disk of a node.
        SlowDisk = "slow-disk" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
            /// The maximum duration of a disk operation.
            takes: Span,
        }
        /// Makes a node also replay old messages: ones that it sent or received, and log entries.
        Repeat = "repeat" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
        }
        /// Makes a node also send slightly altered copies of signed messages.
        Forge = "forge" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
        }
        /// Makes a node withhold some kinds of messages from some peers. Its connections break when the fault ends.
        Omit = "omit" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
        }
        /// Slows down the processor of a node.
        SlowCpu = "slow-cpu" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
            /// The delay each time a task of the node wakes up.
            takes: Span,
        }
        /// Limits the bandwidth of a node, which all its connections share.
        Narrow = "narrow" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
            /// The bandwidth in KiB per second, in each direction.
            kib: Int<1, 1_000_000>,
        }
        /// Breaks all connections of a node. Data in flight is lost.
        Reset = "reset" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
        }
        /// Changes the speed of a node's monotonic clock.
        Drift = "drift" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time from the end of one injection to the start of the next.
            mean_gap: Span,
            /// How long it lasts.
            lasts: Spread<Span>,
            /// How many milliseconds the clock advances per second; 0 stops it.
            permille: Int<0, 10_000>,
        }
        /// Sets a node's wall clock.
        Clock = "clock" {
            /// The target, chosen again for each injection.
            target: NodeRef,
            /// The mean time between injections.
            mean_gap: Span,
            /// The size of the jump.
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
            | Self::SlowDisk { target, mean_gap, .. }
            | Self::Repeat { target, mean_gap, .. }
            | Self::Forge { target, mean_gap, .. }
            | Self::Omit { target, mean_gap, .. }
            | Self::SlowCpu { target, mean_gap, .. }
            | Self::Narrow { target, mean_gap, .. }
            | Self::Reset { target, mean_gap, .. }
            | Self::Drift { target, mean_gap, .. }
            | Self::Clock { target, mean_gap, .. } => (target, *mean_gap),
        }
    }
}

verbs! {
    /// What clients do all the time.
    WorkloadDo {
        /// Clients publish in a share of the rounds; in the others they send cover traffic.
        Publish = "publish" {
            /// Which clients.
            node: Nodes = "'client:all'",
            /// In how many rounds per thousand each client publishes.
            permille: Draw<Permille>,
            /// The payload length, chosen again for each message.
            payload_bytes: Spread<Int<1, 65536>> = "{ min = 1, max = 200 }",
            /// The deadline, chosen again for each message. If omitted, messages have none.
            deadline: Option<Spread<Span>>,
        }
    }
}

/// The default timeout of an `until`.
pub const UNTIL_WITHIN: &str = "'60s'";

/// The verbs that are valid in `do`, `until`, `check`, `always`, `eventually` and `sometimes`.
#[must_use]
pub fn tables() -> Vec<PlaceTable> {
    let within = row::<Span>("within", "The timeout.", Some(UNTIL_WITHIN));
    let after = row::<Option<StepId>>(
        "after",
        "The step at whose end the timeout starts. If omitted, the last step.",
        None,
    );
    let during = row::<Option<StepId>>(
        "during",
        "The step during which it must happen. If omitted, at any time.",
        None,
    );
    let place = |name, common, verbs| PlaceTable { name, common, verbs };
    vec![
        place("step.do", vec![], Do::table()),
        place("step.until", vec![within.clone()], Condition::table()),
        place("step.check", vec![], Check::table()),
        place("workload.do", vec![], WorkloadDo::table()),
        place("fault.do", vec![], FaultDo::table()),
        place("expect.always", vec![], Always::table()),
        place("expect.eventually", vec![within, after], Condition::table()),
        place("expect.sometimes", vec![during], Sometimes::table()),
    ]
}

/// Reads `{ verb = { … } }`. `common` takes the arguments that every verb of the place has.
pub(crate) fn read_call<V: Verbs, C>(
    reader: &mut Reader<'_>,
    value: &Value<'_>,
    place: &str,
    common: impl FnOnce(&mut Body<'_, '_, '_>) -> Option<C>,
) -> Option<(Place, V, C)> {
    let DeValue::Table(table) = value.get_ref() else {
        reader.wrong_type(value, format!("a verb of `{place}` as `verb = {{ … }}`"));
        return None;
    };
    let verbs = V::table();
    let mut known = None;
    let mut keys: Vec<_> = table.iter().collect();
    keys.sort_by_key(|(key, _)| key.span().start);
    for (key, body) in keys {
        let name: &str = key.get_ref();
        if !verbs.iter().any(|verb| verb.name == name) {
            let (expected, all) = (format!("a verb of `{place}`"), tables());
            let elsewhere = all.iter().filter(|other| other.verbs.iter().any(|verb| verb.name == name));
            let elsewhere: Vec<_> = elsewhere.map(|other| format!("`{}`", other.name)).collect();
            if elsewhere.is_empty() {
                let known = verbs.iter().map(|verb| verb.name);
                reader.unknown(Kind::UnknownVerb, key.span(), &expected, name, known);
            } else {
                let found = format!("`{name}`, which is a verb of {}", elsewhere.join(" and "));
                reader.error(Kind::UnknownVerb, key.span(), expected, found);
            }
        } else if known.is_some() {
            let expected = "one verb per table; use a list for several";
            reader.error(Kind::UnknownKey, key.span(), expected, format!("a second verb `{name}`"));
        } else {
            known = Some((key, body));
        }
    }
    let Some((key, value)) = known else {
        if table.is_empty() {
            reader.error(Kind::Missing, value.span(), format!("a verb of `{place}`"), "an empty table");
        }
        return None;
    };
    let body = Body::of(reader, value, &format!("the arguments of `{}`", key.get_ref()))?;
    // A table that is only implied by `do.stop.node = …` has no place of its own.
    let mut body = body.at(key.span());
    let place = body.reader.place(key.span().start);
    let common = common(&mut body);
    let verb = V::read(key.get_ref(), &mut body);
    body.finish();
    Some((place, verb?, common?))
}
