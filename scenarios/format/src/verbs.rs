//! The table of verbs, which generates their enums, their parser and their part of the JSON Schema.
//!
//! The doc comments inside `verbs!` become the schema descriptions that editors show, and the lists of verbs in
//! `docs/reference/scenario-format.md`.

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
        /// Starts a new process for each of these nodes that is down, and returns at once.
        Start = "start" {
            /// The nodes.
            node: Nodes,
            /// Which ZIPNET_SECRET they use. With "same", a node keeps its identity, even after `wipe`. With "fresh",
            /// it gets a new identity and keeps that from then on. With a node's name, it uses that node's identity.
            identity: Identity = "'same'",
            /// What their state folders contain at the start.
            state: State = "'keep'",
            /// Extra environment variables. The nodes keep them for later starts.
            env: Env,
            /// The peers that they dial first. A list of nodes replaces their ZIPNET_BOOTSTRAP, and "none" unsets it.
            /// With "default", a node keeps its ZIPNET_BOOTSTRAP. If it has none, a hardened client dials the addresses
            /// in its descriptor, and any other node dials `server-1` of its instance, unless it is that server.
            bootstrap: Bootstrap = "'default'",
        }
        /// Stops nodes with a signal and waits until they exit.
        Stop = "stop" {
            /// The nodes.
            node: Nodes,
            /// TERM allows a graceful shutdown, and KILL does not. Neither loses a write, except on a TDX guest, where
            /// KILL cuts the power.
            signal: Signal = "'TERM'",
            /// How long the nodes may take to exit. Exceeding it is a violation. Time in which a fault freezes one of
            /// them or slows its clock does not count. Neither does the first second after the start of a TDX guest, in
            /// which the guest waits for its quote.
            within: Span = "'5s'",
        }
        /// Cuts the power of nodes, which stay down until a step starts them. Writes that were not synced may be lost.
        /// In about half of the cases, the power fails at once. Otherwise the action draws a number n from 1 to 24, and
        /// the power of all the nodes fails when one of them reaches its n-th write or sync from now, or after 5s at
        /// the latest. If all the nodes are archives or resuming readers, the action always waits in this way, with n
        /// from 1 to 4 and for at most 12s.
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
            /// How long the nodes may take to exit after the signal, as in `stop`.
            within: Span = "'5s'",
        }
        /// Starts nodes that are down, with extra variables for this start only. After the time `for`, it stops them
        /// and leaves them down. It is not a failure if they refuse to run and exit with code 65, 77 or 78.
        TryStart = "try-start" {
            /// The nodes.
            node: Nodes,
            /// Extra environment variables. Later starts do not get them.
            env: Env,
            /// How long they may run.
            r#for: Draw<Span>,
            /// The signal that stops them.
            signal: Signal = "'TERM'",
            /// How long the nodes may take to exit after the signal, as in `stop`.
            within: Span = "'5s'",
        }
        /// Lets time pass, and does nothing else.
        Wait = "wait" {
            /// How long to wait.
            r#for: Draw<Span>,
        }
        /// Suspends processes for a while, as SIGSTOP does, and then resumes them. The action returns when they have
        /// resumed.
        Pause = "pause" {
            /// The nodes.
            node: Nodes,
            /// How long they are suspended.
            r#for: Draw<Span>,
        }
        /// Changes the environment variables of nodes. A process reads them at its next start.
        SetEnv = "set-env" {
            /// The nodes, up or down.
            node: Nodes,
            /// The variables. An empty string unsets one.
            env: Env,
        }
        /// Deletes the state folders of nodes. The step fails if one of them is running. A node keeps its identity,
        /// because ZIPNET_SECRET is not part of that folder.
        Wipe = "wipe" {
            /// The nodes.
            node: Nodes,
        }
        /// Moves servers or aggregators to new network addresses. The step fails if one of them is running. Nothing
        /// answers at the old addresses. A node that starts later gets the new addresses in variables such as
        /// ZIPNET_BOOTSTRAP, but the original descriptor keeps the old ones.
        ChangeAddress = "change-address" {
            /// The nodes.
            node: Nodes,
        }
        /// Removes a server from the committee permanently, as `zipnet retire` does. The action returns when the
        /// retirement is in the log or, with `refused`, when the command is refused for that reason. After any other
        /// refusal, it repeats the command for 60s, and then the step fails. A server that announces its own retirement
        /// keeps its vote until it stops.
        Retire = "retire" {
            /// The server that leaves the committee permanently.
            node: NodeRef,
            /// Whether the other servers declare it dead, instead of the server announcing its own retirement.
            dead: bool = "false",
            /// The reason for which the command must be refused. If omitted, it must be accepted.
            refused: Option<Reason>,
        }
        /// Makes servers vote for another aggregator, as `zipnet approve` does. That aggregator replaces the current
        /// one once a majority of the servers has approved it.
        Approve = "approve" {
            /// The servers.
            node: Nodes,
            /// The aggregator, up or down.
            aggregator: NodeRef,
            /// If true, the servers must refuse the command, as they do if their TDX image measures ZIPNET_AGGREGATOR.
            /// If false or omitted, they must accept it.
            refused: Option<bool>,
        }
        /// Makes servers exclude clients from rounds, or withdraws that refusal, as `zipnet refuse` does.
        Refuse = "refuse" {
            /// The servers.
            node: Nodes,
            /// The clients, up or down.
            client: Nodes,
            /// Whether to withdraw the refusal.
            withdraw: bool = "false",
        }
        /// Signs and publishes an operator's next statement, which lists its servers. The statement also gives the
        /// current addresses of those servers and of the aggregators that `aggregators` selects. The action needs the
        /// hardened configuration.
        PublishStatement = "publish-statement" {
            /// The operator, named by its first server in the descriptor.
            operator: NodeRef,
            /// The operator's servers from now on. If omitted, the operator resigns.
            servers: Option<Nodes>,
            /// Makes the operator sign two conflicting statements with the same number. The nodes in this list get a
            /// statement that leaves the operator's servers unchanged, and the instance's other running nodes get the
            /// one with `servers`. The action then returns without waiting for a node to accept either.
            except: Option<Nodes>,
            /// The aggregators whose addresses appear in this statement and in the operator's later ones. If omitted,
            /// they are the same as in its last statement. Its first statement has the aggregators that run from the
            /// beginning, except relays.
            aggregators: Option<Nodes>,
        }
        /// Gives nodes a new descriptor, which they read at their next start. It has the floors below, and each
        /// operator's newest statement at the time of this action. Its round parameters are always those of the node's
        /// binary, which only `upgrade` changes. The action needs the hardened configuration.
        SetDescriptor = "set-descriptor" {
            /// The nodes, up or down.
            node: Nodes,
            /// The descriptor's operator floor: how many operators must remain, not counting those that have resigned.
            /// If you omit this floor or one of the next two, it has its value from the original descriptor.
            min_operators: Option<MinOperators>,
            /// The descriptor's server floor: the fewest servers that a round may have, or 0 for no such floor.
            min_servers: Option<MinServers>,
            /// The descriptor's participant floor, which servers and clients adopt unless their own is higher.
            min_participants: Option<MinParticipants>,
        }
        /// Makes every operator publish a statement that names the last record of each earlier log, that is, each log
        /// that the committee has replaced by a new one. Readers learn from it where those logs end. The action needs
        /// the hardened configuration.
        EndLogs = "end-logs" {
            /// The archive or resuming reader whose saved positions give the last record of each log. Every log for
            /// which it has saved a position, except the newest, counts as an earlier one.
            from: NodeRef,
        }
        /// Changes how the web servers of archives answer. A web server also runs while its archive's process is down.
        Serve = "serve" {
            /// The archives.
            node: Nodes,
            /// How they answer from now on.
            state: Hosting,
        }
        /// Damages the files that archives or resuming readers have stored.
        Corrupt = "corrupt" {
            /// The archives or resuming readers, which must be down.
            node: Nodes,
            /// What happens to their files.
            what: Corruption,
        }
        /// Makes a server hold back its signatures of its next records, and returns at once. If such a record still
        /// lacks the signature after five seconds, readers deliver it as provisional, provided that a majority of its
        /// roster has signed it.
        DelaySignatures = "delay-signatures" {
            /// The server. The action has no effect on its signatures while it is the leader.
            node: NodeRef,
            /// For how long after this action the signatures are held back. Once that time is over, they arrive when
            /// the server next resends them, which it does every second.
            r#for: Draw<Span>,
            /// The largest number of records whose signatures are held back during that time.
            records: Draw<Int<1, 1000>> = "1",
        }
        /// Replaces the list of clients that nodes admit, without a restart. The action needs the hardened
        /// configuration.
        AllowClients = "allow-clients" {
            /// The servers and aggregators, up or down.
            node: Nodes,
            /// The whole new list. If omitted, the list is empty.
            clients: Option<Nodes>,
        }
        /// Replaces the list of servers that servers admit, without a restart. The action needs the hardened
        /// configuration.
        AllowServers = "allow-servers" {
            /// The servers whose lists are replaced, up or down.
            node: Nodes,
            /// The whole new list. Unless `exact_lists` is set in `[hardened]`, the list also has the identity that
            /// each listed server would get at its next start with `identity = "fresh"`.
            servers: Nodes,
        }
        /// Gives each of these clients a message to publish, and does not wait for its outcome.
        Publish = "publish" {
            /// The clients.
            node: Nodes,
            /// The text of the message.
            payload: String,
            /// How long after this action the message expires. Its outcome is then "dropped" if it is still queued, and
            /// "unknown" if it is in a round that has no result yet. If omitted, it never expires.
            deadline: Option<Draw<Span>>,
        }
        /// Asks the leader to hand over to another voter, and does not wait for the election.
        TransferLeadership = "transfer-leadership" {
            /// The next leader. If omitted, the leader chooses.
            to: Option<NodeRef>,
        }
        /// Drops all traffic between two sets of nodes, until a `heal`.
        Partition = "partition" {
            /// The nodes on one side.
            node: Nodes,
            /// The nodes on the other side. If omitted, all other nodes.
            from: Option<Nodes>,
            /// Whether only messages from `node` to `from` are lost.
            one_way: bool = "false",
        }
        /// Ends every partition that a step has created.
        Heal = "heal" {}
        /// Installs another binary on nodes, which they run from their next start. With no argument but `node`, it is a
        /// patch release: a new binary with the original versions and round parameters. Omitted versions and parameters
        /// are those of the instance's original build, not those of an earlier `upgrade`. If `image` names an existing
        /// image and no argument contradicts it, guests get the binary of that image.
        Upgrade = "upgrade" {
            /// The nodes, up or down.
            node: Nodes,
            /// The binary's version of the wire format.
            wire_version: Option<Int<1, 255>>,
            /// The binary's version of the committee's state machine. Nodes compare it when they connect.
            machine_version: Option<Int<1, 255>>,
            /// The binary's layout, which decides how messages share a round's vector.
            layout: Option<Layout>,
            /// How many slots a round has.
            num_slots: Option<Int<1, 4096>>,
            /// How many bytes a slot has.
            slot_bytes: Option<Int<32, 65536>>,
            /// How many bytes a slot's tag has.
            tag_len: Option<Int<8, 31>>,
            /// How many bytes a row of the vector has in the coded layout.
            row_bytes: Option<RowBytes>,
            /// How many bytes a message may have in the coded layout.
            max_message_bytes: Option<MessageBytes>,
            /// Whether the binary applies log entries like other binaries of its version.
            apply: Apply = "'same'",
            /// The TDX image that contains the binary. A new name creates an image, which `admit` can then list. If
            /// omitted, a guest gets an image that no manifest admits.
            image: Option<Image>,
        }
        /// Makes the disks of nodes fail in some way, or repairs them.
        Disk = "disk" {
            /// The nodes, up or down.
            node: Nodes,
            /// The new condition of the disk.
            state: Disk,
        }
        /// Tells only one server that another server is dead, as `zipnet retire --dead` on that one server does. Unlike
        /// `retire`, it asks no other server, and does not wait for the retirement. The step fails if that server
        /// refuses the declaration.
        Suspect = "suspect" {
            /// The server that is declared dead.
            node: NodeRef,
            /// The server that receives the declaration.
            by: NodeRef,
        }
        /// Corrupts random pages in the databases of nodes. If such a node later exits with code 65, which means that
        /// it has noticed the damage, the engine empties its disk and starts it again, unless a step has stopped it.
        Damage = "damage" {
            /// The nodes, up or down.
            node: Nodes,
            /// How each page is corrupted.
            how: Damage,
            /// How many pages are corrupted.
            pages: Draw<Int<1, 1000>> = "1",
        }
        /// Signs a release manifest that admits these TDX images and no others, and gives it to guests. A running guest
        /// gets it without a restart.
        Admit = "admit" {
            /// The images.
            images: Vec<Image>,
            /// The guests that get the manifest, up or down. They verify their peers against it.
            node: Nodes = "'server:all'",
            /// The manifest's number. If omitted, one more than the highest so far. With a number that was used before,
            /// the nodes are offered that earlier manifest, and `images` is ignored.
            number: Option<Int<1, 1000>>,
        }
        /// Breaks or repairs the TDX platform of guests. The condition "silent" takes effect at once, and so does a
        /// change from "silent" to "sound". Any other change needs a restart of the guest.
        Platform = "platform" {
            /// The nodes, up or down.
            node: Nodes,
            /// The new condition of the platform.
            state: Platform,
        }
        /// Simulates Intel announcing a vulnerability and raising the patch level that it requires, so that platforms
        /// with the earlier level count as out of date. A verifying node applies the new level only after a
        /// `fetch-collateral` has given it new collateral.
        RaiseBar = "raise-bar" {
            /// Whether Intel only announces the new level, or puts it into effect.
            update: Update = "'standard'",
        }
        /// Simulates Intel revoking the keys of the machines that host these nodes. A verifying node rejects those keys
        /// only after a `fetch-collateral` has given it new collateral.
        Revoke = "revoke" {
            /// The nodes.
            node: Nodes,
        }
        /// Gives nodes Intel's current collateral, which says which platforms are up to date and which keys are
        /// revoked.
        FetchCollateral = "fetch-collateral" {
            /// The guests that get the collateral, up or down. They verify their peers against it from then on.
            node: Nodes = "'server:all'",
        }
        /// Moves all wall clocks forward by whole days, without simulating those days.
        SkipDays = "skip-days" {
            /// The number of days.
            count: Draw<Int<1, 1000>>,
        }
        /// Makes nodes Byzantine: from now on, they depart from the protocol in one named way. This replaces any
        /// deviation that they had before, and the value "honest" ends it.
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
        /// Each of these servers has finalized at least this many new rounds. If the current step has stopped or
        /// started one of them, only the rounds since that server's latest start count for it. For a client or reader,
        /// await the `log-event` "record-seen" instead.
        RoundsFinalized = "rounds-finalized" {
            /// The number of rounds.
            count: Draw<Int<1, 1000>>,
            /// The servers.
            node: Nodes = "'server:all'",
        }
        /// Each of these nodes has logged an event at least a number of times.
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
        /// Exactly one running server reports that it is the leader, and all other running servers name it as their
        /// leader.
        Leader = "leader" {}
        /// There is a leader, and according to it, exactly this many servers have a vote in the committee. No change of
        /// voters is pending, and no vote belongs to a disk that its server has lost, as after `wipe`.
        Voters = "voters" {
            /// The number of voters.
            count: Int<1, 64>,
            /// Servers that must be among them.
            includes: Option<Nodes>,
            /// Servers that must not be among them.
            excludes: Option<Nodes>,
        }
        /// At least one server is running, and every running server counts exactly this many registered servers and
        /// clients. Departed servers do not count. Give one or both of the numbers; an omitted one is not compared.
        Registered = "registered" {
            /// The number of servers.
            servers: Option<Int<0, 64>>,
            /// The number of clients.
            clients: Option<Int<0, 10000>>,
        }
        /// The latest process of each of these nodes has exited with this code, on its own or after TERM. Another code
        /// is a violation. A process that was killed or lost its power has no exit code, so it never meets the
        /// condition.
        Exited = "exited" {
            /// The nodes.
            node: Nodes,
            /// The exit code.
            code: Int<0, 255>,
        }
        /// No server of any instance has finalized a round for this long. Time before the wait began does not count.
        Stalled = "stalled" {
            /// The length of the stall.
            r#for: Span,
        }
        /// The status of each of these nodes reports this stall cause or note.
        Status = "status" {
            /// The nodes.
            node: Nodes,
            /// The cause.
            cause: Cause,
            /// A node that the status must name as involved in this cause.
            names: Option<NodeRef>,
        }
        /// Each of these nodes has been refused for this reason: a peer has rejected its connection, its attestation
        /// evidence or one of its messages. It also counts if the node itself has declined a round's header for this
        /// reason, or if a follower has declined one while the node was its leader.
        Refused = "refused" {
            /// The nodes.
            node: Nodes,
            /// The reason. It is enough that either the refusing or the refused node has logged it.
            reason: Reason,
        }
        /// Each of these clients has reported this outcome for the latest message that a `publish` action gave it. The
        /// messages of workloads do not count.
        Outcome = "outcome" {
            /// The clients.
            node: Nodes,
            /// The expected outcome.
            equals: Outcome,
        }
        /// On each of these nodes, a metric has the value that `equals` or `at_least` asks for. Give at least one of
        /// the two. The metric is summed over all its labels, and a time is rounded down to whole seconds.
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
        /// Each of these readers is running, and is not waiting for missing records. The last record that it has
        /// delivered as confirmed is one of the two newest records that some running server has.
        CaughtUp = "caught-up" {
            /// The readers or archives.
            node: Nodes,
            /// The exact number of gaps, that is, ranges of missing records, that each reader must have reported in the
            /// whole run. If omitted, any number is accepted.
            gaps: Option<Int<0, 1000>>,
        }
        /// Each of these nodes gives the answer to `/readyz` that `ready` asks for. A node that is down or does not
        /// answer counts as neither ready nor unready.
        Readiness = "readiness" {
            /// The nodes.
            node: Nodes,
            /// With true, they must be ready, and with false, they must not be.
            ready: bool,
        }
    }
}

verbs! {
    /// What must be true at the end of a step.
    Check {
        /// The latest process of each of these nodes has exited with this code. A process that was killed or lost its
        /// power has no exit code.
        ExitCode = "exit-code" {
            /// The nodes. If omitted, those that the step's `do` has started, stopped or crashed.
            node: Option<Nodes>,
            /// The exit code.
            equals: Int<0, 255>,
        }
        /// Each of these nodes has logged `departing` since its latest start, and a peer has learned of its departure
        /// during this step. The check waits up to 2s for a peer to learn of it.
        AnnouncedDeparture = "announced-departure" {
            /// The nodes. If omitted, those that the step's `do` has started, stopped or crashed.
            node: Option<Nodes>,
        }
        /// Exactly this many running servers report that they are the leader.
        Leaders = "leaders" {
            /// The number of leaders.
            exactly: Int<0, 64>,
        }
        /// There is a leader, and according to it, exactly this many servers have a vote in the committee. No change of
        /// voters is pending, and no vote belongs to a disk that its server has lost, as after `wipe`.
        Voters = "voters" {
            /// The number of voters.
            exactly: Int<1, 64>,
            /// Servers that are among them.
            includes: Option<Nodes>,
            /// Servers that are not among them.
            excludes: Option<Nodes>,
        }
        /// No round has been finalized in any instance since the beginning of the step.
        NoRoundFinalized = "no-round-finalized" {}
        /// Each of these nodes has logged an event at least a number of times.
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
        NoLogEvent = "no-log-event" {
            /// The nodes.
            node: Nodes,
            /// The log event.
            event: LogEvent,
            /// When the count starts.
            since: Since = "'step'",
        }
        /// Since its latest start, each of these nodes has logged all these events, and their first occurrences are in
        /// this order.
        LogOrder = "log-order" {
            /// The nodes.
            node: Nodes,
            /// The log events.
            events: Vec<LogEvent>,
        }
        /// The status of each of these nodes reports this stall cause or note.
        Status = "status" {
            /// The nodes.
            node: Nodes,
            /// The cause.
            cause: Cause,
            /// A node that the status must name as involved in this cause.
            names: Option<NodeRef>,
        }
        /// Each of these nodes gives the answer to `/readyz` that `ready` asks for. A node that is down or does not
        /// answer counts as neither ready nor unready.
        Readiness = "readiness" {
            /// The nodes.
            node: Nodes,
            /// With true, they must be ready, and with false, they must not be.
            ready: bool,
            /// A stall cause or note that the status of each node must also report. A node with a stall cause is never
            /// ready, whereas a note does not affect readiness.
            cause: Option<Cause>,
        }
        /// `zipnet plan` on each of these servers predicts that the change `step` would have the effect `rounds`. The
        /// check changes nothing. Put it before the action that makes the change, so that later steps test the
        /// prediction.
        Plan = "plan" {
            /// The servers that are asked.
            node: Nodes,
            /// The planned change.
            step: Plan,
            /// The server that the change affects. For "stop", it may also be the aggregator. For "add", it is ignored,
            /// so name any node.
            server: NodeRef,
            /// The expected prediction.
            rounds: Foretold,
        }
        /// Compares the group id of each of these servers with the one that it had at the end of an earlier step. A
        /// server that had none then is compared with the id that another server of its instance had.
        GroupId = "group-id" {
            /// The servers.
            node: Nodes = "'server:all'",
            /// The step to compare with.
            since: StepId,
            /// With true, the two ids must differ, and with false, they must be equal.
            changed: bool,
        }
        /// Compares the log id of each of these servers with the one that it had at the end of an earlier step. A
        /// server that reported none then is compared with the id that another server of its instance had. A different
        /// id means that the server is in another log, such as a new one that the committee has started.
        LogId = "log-id" {
            /// The servers.
            node: Nodes = "'server:all'",
            /// The step to compare with.
            since: StepId,
            /// With true, the two ids must differ, and with false, they must be equal.
            changed: bool,
        }
        /// `zipnet archive --verify` finds neither damage nor a gap in any of these archives.
        ArchiveIntact = "archive-intact" {
            /// The archives.
            node: Nodes,
            /// The servers whose signatures the verification requires.
            pins: Nodes,
            /// The exact number of logs that each archive must hold.
            logs: Int<1, 1000>,
        }
        /// These servers all report the same group id and the same log id.
        SameLog = "same-log" {
            /// The servers.
            node: Nodes = "'server:all'",
        }
        /// Since the beginning of the step, each of these nodes was refused for this reason, in the sense of the
        /// condition `refused`.
        Refused = "refused" {
            /// The nodes.
            node: Nodes,
            /// The reason. It is enough that either the refusing or the refused node has logged it.
            reason: Reason,
        }
        /// At least one server is running, and every running server counts exactly this many registered servers and
        /// clients. Departed servers do not count. Give one or both of the numbers; an omitted one is not compared.
        Registry = "registry" {
            /// The number of servers.
            servers: Option<Int<0, 64>>,
            /// The number of clients.
            clients: Option<Int<0, 10000>>,
        }
        /// The roster of the latest round whose header all its servers have signed matches these arguments. Give at
        /// least one of them.
        Roster = "roster" {
            /// The number of servers in the round.
            count: Option<Int<1, 64>>,
            /// Servers that must be in the round.
            includes: Option<Nodes>,
            /// Servers that must not be in the round.
            excludes: Option<Nodes>,
        }
        /// On each of these nodes, a metric has the value that `equals` or `at_least` asks for. Give at least one of
        /// the two. The metric is summed over all its labels, and a time is rounded down to whole seconds.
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
        Wiped = "wiped" {
            /// The nodes.
            node: Nodes,
        }
        /// None of these nodes has ever had one of its private round keys, or the randomness behind it, on its disk.
        /// With such a key, a thief could compute the node's pads of past rounds. The check fails for a node that has
        /// announced no round key.
        OpensNoPastRound = "opens-no-past-round" {
            /// The nodes.
            node: Nodes,
        }
        /// The number of the first round opened in this step is one more than that of the last round opened before the
        /// step in the same log. The check fails if either round does not exist.
        RoundNumbersContinue = "round-numbers-continue" {}
        /// From the beginning of the step that `since` names until this check, there was no period longer than `gap` in
        /// which no round was finalized.
        RoundsWentOn = "rounds-went-on" {
            /// The step at whose beginning the period starts.
            since: StepId,
            /// The longest allowed gap between finalized rounds.
            gap: Span,
        }
    }
}

verbs! {
    /// What must hold at every event of every run.
    Always {
        /// Honest nodes have the same record for each round of a log, except for a provisional record that was forged with
        /// the keys of a majority of its roster.
        Agreement = "agreement" {
            /// What they must agree on.
            on: Subject = "'round-output'",
        }
        /// Every server in the roster of a finalized round has signed the round's header and given its
        /// partial, and goes on to sign the round's record.
        CompleteRoster = "complete-roster" {}
        /// While all nodes are honest, a broadcast contains only what participants submitted. A message is
        /// lost only if it collides with another, or if the round's vector is too full.
        Validity = "validity" {}
        /// No honest node uses a pad twice, either to mask two different vectors or in two partials.
        KeystreamOnce = "keystream-once" {}
        /// No honest server gives its partial in a round with fewer participants than its participant floor.
        /// No honest client sends an envelope in a round with fewer servers than its server floor.
        ParticipantFloor = "participant-floor" {}
        /// The log entries and votes that a server has acknowledged survive its restart, and a server that loses its
        /// disk gets a new store id.
        Durability = "durability" {}
        /// Within a log, round numbers never repeat or go back.
        RoundNumbers = "round-numbers" {}
        /// Each Raft term has at most one leader, a server votes at most once in a term, and all servers
        /// apply the same command at each index of the log.
        OneLeader = "one-leader" {}
        /// One honest server is enough to hide which honest participant of a round wrote which message.
        Anonymity = "anonymity" {}
        /// A client reports the outcome of each message correctly, once and promptly.
        Receipts = "receipts" {}
        /// An honest server never both gives its partial in a round and signs a disclaimer, which states that
        /// it gives no partial in that round.
        Disclaimers = "disclaimers" {}
        /// Every round key is unique and is replaced on time, and its pads cannot be computed without it.
        FreshKeys = "fresh-keys" {}
        /// The slot of a message reveals nothing about its sender. In the coded layout, the same holds for
        /// the message's lot, the random number that a client draws for it.
        Slots = "slots" {}
        /// A server gets one Raft vote once it is admitted and has the log. It keeps that vote until it
        /// leaves permanently, or a majority declares it dead.
        Votes = "votes" {}
        /// Honest nodes reject each other's messages only for reasons that delays, restarts or an operator's
        /// mistakes explain. Nodes connect only within their instance, and servers only within their
        /// committee.
        Manners = "manners" {}
        /// A node that requires attestation connects to, and runs rounds with, admitted images only.
        AdmittedImages = "admitted-images" {}
        /// A node blames a stall on another node only if that node has started or had a fault less than a minute ago,
        /// has taken part in no round since its last fault, or has settings that keep the two from connecting.
        Blame = "blame" {}
        /// A connected client misses no round unless it, a server or an aggregator has had a fault or a change. A node
        /// that has taken part in rounds does so again once its faults are over.
        Participation = "participation" {}
        /// After 45 seconds without a fault, no round is abandoned, the leader does not change, and messages are lost
        /// only to collisions and deadlines. Runs with Byzantine nodes and rounds with too few clients are among the
        /// exceptions.
        Calm = "calm" {}
        /// A client sends an envelope only in a round whose servers have all signed the header, and only if it has
        /// reason to trust them.
        Consent = "consent" {}
        /// A node's metrics match its state and its log.
        Gauges = "gauges" {}
        /// Each node does what the reference model of its role requires, and nothing that the model forbids.
        Model = "model" {}
        /// Rounds follow the configured timing: the leader neither opens nor abandons one too early. A round
        /// does not keep waiting for a contribution that a server has already made.
        Pace = "pace" {}
        /// Nodes that need a connection and can reach each other get one, and it delivers messages unchanged
        /// and in order.
        Links = "links" {}
        /// From its position on, a reader delivers each confirmed record once and in order, or reports a gap.
        Reading = "reading" {}
        /// An honest node neither adopts nor passes on a forged signature or proof.
        Authenticity = "authenticity" {}
        /// A node's status is true, and it reports a stall when there is one.
        Status = "status" {}
        /// Each record contains the digest of the previous record of its log.
        Chain = "chain" {}
        /// No record combines contributions from servers with different group ids or logs.
        NoMixedGroups = "no-mixed-groups" {}
        /// No aggregate with fewer participants than `below` gets a partial from every server of its roster, which would
        /// reveal its messages.
        NeverUnblinded = "never-unblinded" {
            /// The minimum number of participants.
            below: Int<1, 10000>,
        }
    }
}

verbs! {
    /// What must happen in at least one seed of a sweep.
    Sometimes {
        /// A round of any instance is abandoned.
        RoundAbandoned = "round-abandoned" {}
        /// No round of any instance is finalized for this long. The time before the first round counts too.
        RoundStalled = "round-stalled" {
            /// The length of the stall.
            r#for: Span = "'10s'",
        }
        /// In some instance, a server other than the previous leader becomes the leader. The first election does not
        /// count.
        LeaderChanged = "leader-changed" {}
        /// A crash loses or tears writes that were not synced.
        WritesLost = "writes-lost" {}
        /// A node notices what the action `damage` did to its disk, and exits with code 65.
        DamageNoticed = "damage-noticed" {}
        /// This fault is injected.
        FaultFired = "fault-fired" {
            /// The id of the fault.
            fault: FaultId,
        }
    }
}

verbs! {
    /// What a fault does each time it fires.
    FaultDo {
        /// Cuts the power of a node, and starts it again after the time `down`. So that the power can fail during a
        /// write, the injection usually waits for one of the next disk operations, for up to 600ms or, on an archive or
        /// a resuming reader, 12s.
        Crash = "crash" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long the node stays down.
            down: Spread<Span>,
            /// What happens to unsynced writes.
            disk: DiskFate = "'torn'",
            /// If set, the power fails only when the node's disk reaches the write or sync with this number, counted
            /// from the start of the run. If the disk has already reached it when the injection is due, nothing
            /// happens.
            at_operation: Option<Int<1, 1_000_000_000>>,
        }
        /// Drops all traffic between a node and all others.
        Partition = "partition" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// Whether only what the node sends is lost.
            one_way: bool = "false",
        }
        /// Changes the latency of all messages that a node sends and receives.
        Slow = "slow" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// The distribution of each message's delay, which replaces that of the network.
            latency: Latency,
        }
        /// Drops a share of what a node sends and receives. A dropped datagram is lost, whereas any other message is
        /// transmitted again and arrives late.
        Lossy = "lossy" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// The probability that a transmission is lost, which is added to that of the network.
            loss: Share,
        }
        /// Freezes a node: no timer fires and no message is handled until it wakes.
        Pause = "pause" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
        }
        /// Slows down the disk of a node.
        SlowDisk = "slow-disk" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// The maximum duration of a disk operation.
            takes: Span,
        }
        /// Makes a node replay old messages besides sending its normal ones. It replays messages that it has sent or
        /// received, and log entries. All properties must still hold.
        Repeat = "repeat" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
        }
        /// Makes a node send slightly altered copies of messages that other nodes have signed, in addition to the real
        /// ones. Only a disclaimer, a server's signed promise to give no partial in a round, is replaced by its
        /// forgery. The copies lack valid signatures, so all properties must still hold.
        Forge = "forge" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
        }
        /// Makes a node drop randomly chosen kinds of round protocol messages to and from some of its peers. Raft
        /// traffic is not affected. When the injection ends, the node's connections break. All properties must still
        /// hold.
        Omit = "omit" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
        }
        /// Slows down the processor of a node.
        SlowCpu = "slow-cpu" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// How long a task of the node takes each time that it wakes up. The node's other tasks wait meanwhile.
            takes: Span,
        }
        /// Limits the bandwidth of a node, which all its connections share.
        Narrow = "narrow" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// The bandwidth in KiB per second, in each direction.
            kib: Int<1, 1_000_000>,
        }
        /// Breaks all connections of a node. Data in flight is lost.
        Reset = "reset" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
        }
        /// Makes a node's monotonic clock, which drives its timers, run faster or slower.
        Drift = "drift" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// How many milliseconds the clock advances per second; 0 stops it.
            permille: Int<0, 10_000>,
        }
        /// Makes a node's wall clock jump forward or backward. The jump is not undone, and does not affect the node's
        /// timers.
        Clock = "clock" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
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
        /// Whenever a round of their instance opens, each of these clients that is running is given a random message
        /// with the probability `permille`. A client that has no message sends cover traffic. In a simulation, no
        /// messages are given when a repeat of a coded round opens.
        Publish = "publish" {
            /// The clients. `client:any` is one client, chosen again for each round.
            node: Nodes = "'client:all'",
            /// The probability, in permille.
            permille: Draw<Permille>,
            /// The payload length in bytes, chosen again for each message. The scenario is invalid if this length can
            /// exceed the limit on a message's length in any of its instances. If a client's limit is lower during the
            /// run, such as after an `upgrade`, the payload is shortened to that limit.
            payload_bytes: Spread<Int<1, 65536>> = "{ min = 1, max = 200 }",
            /// How long after it is given to the client a message expires, as in the action `publish`. It is chosen
            /// again for each message. If omitted, messages never expire.
            deadline: Option<Spread<Span>>,
        }
    }
}

/// The default timeout of an `until`.
pub const UNTIL_WITHIN: &str = "'60s'";

/// The verbs that are valid in `do`, `until`, `check`, `always`, `eventually` and `sometimes`.
#[must_use]
pub fn tables() -> Vec<PlaceTable> {
    let within = row::<Span>("within", "How long to wait for the condition.", Some(UNTIL_WITHIN));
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
