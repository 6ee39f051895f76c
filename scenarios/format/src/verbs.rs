//! The table of verbs, which generates their enums, their parser and their part of the JSON Schema.
//!
//! The doc comments inside `verbs!` become the schema descriptions that editors show. Their first paragraphs
//! are the entries of `docs/reference/scenario-format.md`, and the properties in `docs/reference/simulator.md`. A
//! verb's comment ends with an example, which a test parses. Only a property without arguments needs none.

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
    /// Its doc comment, in Markdown: a summary, any details, and an example.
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
                    doc: concat!($($vdoc, "\n"),+).trim(),
                    arguments: vec![$(
                        row::<$Type>(plain(stringify!($arg)), concat!($($adoc, "\n"),+), default_of!($($default)?)),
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
        /// Starts nodes that are down, without waiting for them to be ready. It has no effect on a running node.
        ///
        /// ```toml
        /// do.start = { node = "server-3", identity = "fresh", state = "empty" }
        /// ```
        Start = "start" {
            /// The nodes.
            node: Nodes,
            /// Whether they keep their identity, get a new one, or copy another node's.
            ///
            /// The identity is ZIPNET_SECRET. A node keeps it for later starts, even after `wipe`.
            identity: Identity = "'same'",
            /// What their state folders contain.
            state: State = "'keep'",
            /// Extra variables, which they keep for later starts.
            env: Env,
            /// The peers that they dial first.
            ///
            /// A list of nodes overrides their ZIPNET_BOOTSTRAP, and "none" unsets it. Either choice also applies to
            /// restarts, but not to a later `start`. With "default", a node uses the ZIPNET_BOOTSTRAP that the scenario
            /// has set for it, or else `server-1` of its instance, unless it is that server or a hardened client. A
            /// hardened client always dials the addresses in its descriptor.
            bootstrap: Bootstrap = "'default'",
        }
        /// Stops nodes with a signal and waits until they exit. They stay down until a step starts them.
        ///
        /// ```toml
        /// do.stop = { node = "server:follower" }
        /// ```
        Stop = "stop" {
            /// The nodes.
            node: Nodes,
            /// The signal that stops them.
            ///
            /// TERM allows a graceful shutdown, and KILL does not. Neither loses a write, except on a TDX guest, where
            /// KILL cuts the power.
            signal: Signal = "'TERM'",
            /// How long the nodes may take to exit.
            ///
            /// Exceeding it is a violation. Time in which a fault freezes one of them or slows its clock does not
            /// count. Neither does the first second after the start of a TDX guest, in which the guest waits for its
            /// quote.
            within: Span = "'5s'",
        }
        /// Cuts the power of nodes, either at once or during a write in the next 12 s. They stay down until a step
        /// starts them.
        ///
        /// ```toml
        /// do.crash = { node = "server:leader", disk = "torn" }
        /// ```
        Crash = "crash" {
            /// The nodes.
            node: Nodes,
            /// What happens to unsynced writes.
            disk: DiskFate = "'torn'",
        }
        /// Stops nodes and starts them again, without waiting for them to be ready.
        ///
        /// They keep their state folders and variables, including any changes from `set-env`. A named node that was
        /// already down is started too.
        ///
        /// ```toml
        /// do.restart = { node = "aggregator-1", signal = "KILL", down = "3s" }
        /// ```
        Restart = "restart" {
            /// The nodes.
            node: Nodes,
            /// The signal that stops them.
            signal: Signal = "'TERM'",
            /// How long they stay down.
            ///
            /// The time begins when the last of them has exited.
            down: Draw<Span> = "'500ms'",
            /// How long the nodes may take to exit.
            within: Span = "'5s'",
        }
        /// Starts nodes, and stops them again after a while. They may refuse to run, and exit with code 65, 77 or 78.
        ///
        /// It also stops a named node that was already running.
        ///
        /// ```toml
        /// do.try-start = { node = "server-3", env = { ZIPNET_COMMITTEE_SECRET = "secret:wrong" }, for = "10s" }
        /// ```
        TryStart = "try-start" {
            /// The nodes.
            node: Nodes,
            /// Extra variables for this start only.
            env: Env,
            /// How long they may run.
            r#for: Draw<Span>,
            /// The signal that stops them.
            signal: Signal = "'TERM'",
            /// How long the nodes may take to exit.
            within: Span = "'5s'",
        }
        /// Waits while nodes, workloads and faults continue.
        ///
        /// ```toml
        /// do.wait = { for = "30s" }
        /// ```
        Wait = "wait" {
            /// How long to wait.
            r#for: Draw<Span>,
        }
        /// Suspends processes, as SIGSTOP does, and returns when they have resumed.
        ///
        /// ```toml
        /// do.pause = { node = "server:leader", for = "5s" }
        /// ```
        Pause = "pause" {
            /// The nodes.
            node: Nodes,
            /// How long they are suspended.
            r#for: Draw<Span>,
        }
        /// Changes the variables that nodes read at their next start.
        ///
        /// A TDX guest ignores a change to a variable that its image measures.
        ///
        /// ```toml
        /// do.set-env = { node = "server:all", env = { ZIPNET_ROUND_PERIOD = "5s" } }
        /// ```
        SetEnv = "set-env" {
            /// The nodes, up or down.
            node: Nodes,
            /// The variables. An empty string unsets one.
            env: Env,
        }
        /// Gives stopped nodes empty disks. They keep their identities.
        ///
        /// This deletes their state folders, including a server's list of refused clients, and an archive's records.
        /// The step fails if one of the nodes is running.
        ///
        /// ```toml
        /// do.wipe = { node = "server-3" }
        /// ```
        Wipe = "wipe" {
            /// The nodes.
            node: Nodes,
        }
        /// Moves stopped servers or aggregators to new network addresses.
        ///
        /// Nothing answers at the old addresses. A node that starts later gets the new addresses in variables such as
        /// ZIPNET_BOOTSTRAP, but the original descriptor keeps the old ones.
        ///
        /// ```toml
        /// do.change-address = { node = "server-3" }
        /// ```
        ChangeAddress = "change-address" {
            /// The nodes.
            node: Nodes,
        }
        /// Removes a server from the committee permanently, as `zipnet retire` does, but does not stop it. A server
        /// that announces its own retirement keeps its vote until it stops gracefully or is declared dead.
        ///
        /// The action returns when the announcement or the removal is in the committee's log or, with `refused`, when
        /// the command is refused for that reason. After any other refusal, the action tries again, and the step fails
        /// if the command is still refused after at least 60s.
        ///
        /// ```toml
        /// do.retire = { node = "server-3", dead = true }
        /// ```
        Retire = "retire" {
            /// The server.
            node: NodeRef,
            /// Whether the other servers declare it dead. Otherwise it must be running, and announces its own
            /// retirement.
            dead: bool = "false",
            /// The reason for which the command must be refused.
            ///
            /// If omitted, it must be accepted.
            refused: Option<Reason>,
        }
        /// Makes running servers approve an aggregator, as `zipnet approve` does.
        ///
        /// That aggregator replaces the current one once it is running and a majority of the voters has approved it.
        /// The action does not wait for that.
        ///
        /// ```toml
        /// do.approve = { node = "server:all", aggregator = "aggregator-2" }
        /// ```
        Approve = "approve" {
            /// The servers.
            node: Nodes,
            /// The aggregator, up or down.
            aggregator: NodeRef,
            /// Whether the servers must refuse, because their TDX image measures ZIPNET_AGGREGATOR.
            refused: Option<bool>,
        }
        /// Makes servers exclude clients from rounds, as `zipnet refuse` does.
        ///
        /// A server keeps its refusals across restarts, and can exclude only as many clients as its quota allows.
        ///
        /// ```toml
        /// do.refuse = { node = "server-1", client = "client-2" }
        /// ```
        Refuse = "refuse" {
            /// The servers.
            node: Nodes,
            /// The clients.
            ///
            /// A named client may be down, but `client:all` selects only the running ones.
            client: Nodes,
            /// Whether to withdraw the refusal.
            withdraw: bool = "false",
        }
        /// Publishes an operator's next statement, which lists its servers. It needs the hardened configuration.
        ///
        /// The statement also gives the current addresses of those servers and of the aggregators that `aggregators`
        /// selects. Without `except`, the step fails if no running server or aggregator accepts the statement, but the
        /// action does not wait for it to reach all nodes.
        ///
        /// ```toml
        /// do.publish-statement = { operator = "server-1", servers = ["server-1", "server-4"] }
        /// ```
        PublishStatement = "publish-statement" {
            /// The operator, named by its first server in the original descriptor.
            operator: NodeRef,
            /// The whole new list. If omitted, the operator resigns.
            servers: Option<Nodes>,
            /// Nodes that get a conflicting statement, which leaves the list unchanged.
            ///
            /// Both statements have the same sequence number. The action then returns without waiting for a node to
            /// accept either.
            except: Option<Nodes>,
            /// The aggregators whose addresses the operator publishes from now on.
            ///
            /// If omitted, they are the same as in its previous statement. Its statement in the original descriptor has
            /// the aggregators that the topology does not list as `down` or, if all are `down`, the first
            /// `first_voters` of them. That statement has no relays.
            aggregators: Option<Nodes>,
        }
        /// Gives nodes a descriptor with the newest statements, for their next start. An omitted floor has its original
        /// value. It needs the hardened configuration.
        ///
        /// The descriptor's round parameters are those of the node's binary, which only `upgrade` changes.
        ///
        /// ```toml
        /// do.set-descriptor = { node = "client:all", min_servers = 3 }
        /// ```
        SetDescriptor = "set-descriptor" {
            /// The nodes, up or down.
            node: Nodes,
            /// The operator floor.
            ///
            /// A value above the number of operators makes the run inconclusive.
            min_operators: Option<MinOperators>,
            /// The server floor, or 0 for none.
            min_servers: Option<MinServers>,
            /// The participant floor.
            min_participants: Option<MinParticipants>,
        }
        /// Makes every operator publish a statement that tells readers where the earlier logs end. It needs the
        /// hardened configuration.
        ///
        /// ```toml
        /// do.end-logs = { from = "client-4" }
        /// ```
        EndLogs = "end-logs" {
            /// The archive or resuming reader that knows their last records. It must have saved a position in the new
            /// log.
            from: NodeRef,
        }
        /// Changes how the web servers of archives answer.
        ///
        /// A web server also runs while its archive's process is down.
        ///
        /// ```toml
        /// do.serve = { node = "client-4", state = "stale" }
        /// ```
        Serve = "serve" {
            /// The archives.
            node: Nodes,
            /// How they answer from now on.
            state: Hosting,
        }
        /// Damages an archive's record or a resuming reader's saved position. It has no effect on a node that has
        /// stored too little.
        ///
        /// ```toml
        /// do.corrupt = { node = "client-4", what = "record" }
        /// ```
        Corrupt = "corrupt" {
            /// The nodes, which must be down.
            ///
            /// The run ends as inconclusive if one of them is running, or is not the kind of node to which `what`
            /// applies.
            node: Nodes,
            /// What happens to their files.
            what: Corruption,
        }
        /// Makes a server hold back its signatures of records, and returns at once. It has no effect while the server
        /// is the leader.
        ///
        /// A reader waits five seconds for the missing signature of such a record, and then delivers the record as
        /// provisional. This requires signatures from a majority of the record's roster, and from a majority of the
        /// servers that the reader trusts.
        ///
        /// ```toml
        /// do.delay-signatures = { node = "server:follower", for = "10s" }
        /// ```
        DelaySignatures = "delay-signatures" {
            /// The server.
            node: NodeRef,
            /// How long it holds them back.
            r#for: Draw<Span>,
            /// The most records that are affected.
            records: Draw<Int<1, 1000>> = "1",
        }
        /// Replaces the allow-list of clients, without a restart. It needs the hardened configuration.
        ///
        /// ```toml
        /// do.allow-clients = { node = ["server:all", "aggregator:all"], clients = ["client-1", "client-2"] }
        /// ```
        AllowClients = "allow-clients" {
            /// The servers and aggregators, up or down.
            node: Nodes,
            /// The whole new list. If omitted, no client is admitted.
            ///
            /// The list has only the current identity of each client.
            clients: Option<Nodes>,
        }
        /// Replaces the allow-list of servers, without a restart. It needs the hardened configuration.
        ///
        /// A voter that is left off the list keeps its vote.
        ///
        /// ```toml
        /// do.allow-servers = { node = "server:all", servers = ["server-1", "server-2", "server-4"] }
        /// ```
        AllowServers = "allow-servers" {
            /// The servers whose lists are replaced, up or down.
            node: Nodes,
            /// The whole new list.
            ///
            /// Unless `exact_lists` is set in `[hardened]`, the list also has the identity that each listed server
            /// would get at its next start with `identity = "fresh"`.
            servers: Nodes,
        }
        /// Gives each of these clients a message to publish, and does not wait for its outcome.
        ///
        /// ```toml
        /// do.publish = { node = "client-1", payload = "hello" }
        /// ```
        Publish = "publish" {
            /// The clients.
            node: Nodes,
            /// The text of the message.
            payload: String,
            /// How long after this action the message expires.
            ///
            /// Its outcome is then "dropped" if it is still queued, and "unknown" if it is in a round that has no
            /// result yet. If omitted, it never expires.
            deadline: Option<Draw<Span>>,
        }
        /// Asks the leader to hand over to another voter, and does not wait for the election.
        ///
        /// ```toml
        /// do.transfer-leadership = { to = "server-2" }
        /// ```
        TransferLeadership = "transfer-leadership" {
            /// The next leader. If omitted, the leader chooses.
            ///
            /// It must be a voter that is connected to the current leader. Naming the current leader has no effect.
            to: Option<NodeRef>,
        }
        /// Drops the traffic between two sets of nodes, until a `heal`.
        ///
        /// Readers can still download from the web servers of archives, which only `serve` affects.
        ///
        /// ```toml
        /// do.partition = { node = "server-1", from = ["server-2", "server-3"] }
        /// ```
        Partition = "partition" {
            /// The nodes on one side.
            node: Nodes,
            /// The nodes on the other side. If omitted, all other nodes.
            from: Option<Nodes>,
            /// Whether only messages from `node` to `from` are lost.
            one_way: bool = "false",
        }
        /// Ends every partition that a step has created.
        ///
        /// ```toml
        /// do.heal = {}
        /// ```
        Heal = "heal" {}
        /// Installs another binary on nodes, which they run from their next start. Omitted versions and parameters are
        /// those of the original build.
        ///
        /// The exceptions are `row_bytes` and `max_message_bytes`: unless the topology sets them, their defaults are
        /// computed from the new binary's `num_slots` and `slot_bytes`. If `image` names an existing image and no
        /// argument contradicts it, guests get the binary of that image instead.
        ///
        /// ```toml
        /// do.upgrade = { node = "server:all", num_slots = 128 }
        /// ```
        Upgrade = "upgrade" {
            /// The nodes, up or down.
            node: Nodes,
            /// The version of the wire format.
            ///
            /// Nodes with different versions refuse each other's connections.
            wire_version: Option<Int<1, 255>>,
            /// The version of the committee's state machine.
            ///
            /// Nodes with different versions refuse each other's connections, whatever their roles.
            machine_version: Option<Int<1, 255>>,
            /// The layout.
            layout: Option<Layout>,
            /// The number of slots.
            num_slots: Option<Int<1, 4096>>,
            /// The size of a slot, including its tag.
            slot_bytes: Option<Int<32, 65536>>,
            /// The size of a slot's tag.
            tag_len: Option<Int<8, 31>>,
            /// The size of a row in the coded layout.
            row_bytes: Option<RowBytes>,
            /// The longest message in the coded layout.
            ///
            /// If this exceeds 464 × `row_bytes` − 16 in that layout, the run ends as inconclusive.
            max_message_bytes: Option<MessageBytes>,
            /// How the binary applies log entries.
            apply: Apply = "'same'",
            /// The TDX image that contains the binary. Without it, guests get an image that no manifest admits.
            ///
            /// The same happens if another argument contradicts the existing image of that name. A new name creates an
            /// image, which `admit` can then list.
            image: Option<Image>,
        }
        /// Makes the disks of nodes fail in some way, or repairs them.
        ///
        /// ```toml
        /// do.disk = { node = "server-2", state = "full" }
        /// ```
        Disk = "disk" {
            /// The nodes, up or down.
            node: Nodes,
            /// The new condition of the disk.
            state: Disk,
        }
        /// Tells only one server that another is dead, as `zipnet retire --dead` does.
        ///
        /// If that server agrees, the action takes about 14s, because the command checks twice that the retirement is
        /// allowed. Unlike `retire`, the action asks no other server, does not retry, and does not wait for the
        /// retirement. The step fails if that server refuses the declaration or does not answer.
        ///
        /// ```toml
        /// do.suspect = { node = "server-3", by = "server-1" }
        /// ```
        Suspect = "suspect" {
            /// The server that is declared dead.
            node: NodeRef,
            /// The server that receives the declaration.
            by: NodeRef,
        }
        /// Corrupts random pages in the databases of servers or aggregators. A node that then exits with code 65 gets
        /// an empty disk.
        ///
        /// The engine then starts the node again, unless a step has stopped it.
        ///
        /// ```toml
        /// do.damage = { node = "server-2", how = "bit-rot", pages = 3 }
        /// ```
        Damage = "damage" {
            /// The nodes, up or down.
            node: Nodes,
            /// How each page is corrupted.
            how: Damage,
            /// How many pages are picked on each node.
            ///
            /// The same page may be picked more than once.
            pages: Draw<Int<1, 1000>> = "1",
        }
        /// Gives guests a new release manifest that admits these TDX images and no others, without a restart.
        ///
        /// ```toml
        /// do.admit = { images = ["v1"] }
        /// ```
        Admit = "admit" {
            /// The images.
            ///
            /// Each must be the `image` of the topology, of an instance or of an `upgrade` in the file.
            images: Vec<Image>,
            /// The guests, up or down.
            node: Nodes = "'server:all'",
            /// The manifest's number, by default the next one. A number that was used before offers that earlier
            /// manifest, and `images` is ignored.
            ///
            /// The run's first manifest has the number 1. A node that has already seen a higher number rejects the
            /// manifest: a running node keeps its current one, and a starting node exits with code 78.
            number: Option<Int<1, 1000>>,
        }
        /// Breaks or repairs the TDX platform of guests. Most changes take effect at their next start.
        ///
        /// Setting "silent", or changing it back to "sound", affects a guest's next request for a quote; a running
        /// guest keeps using the quote that it already has.
        ///
        /// ```toml
        /// do.platform = { node = "server-2", state = "debug" }
        /// ```
        Platform = "platform" {
            /// The nodes, up or down.
            node: Nodes,
            /// The new condition of the platform.
            state: Platform,
        }
        /// Makes Intel raise the required patch level. Nodes learn of it through `fetch-collateral`.
        ///
        /// To patch a platform, set its `platform` to "sound" and restart the guest.
        ///
        /// ```toml
        /// do.raise-bar = { update = "early" }
        /// ```
        RaiseBar = "raise-bar" {
            /// Whether Intel only announces the new level, or puts it into effect.
            update: Update = "'standard'",
        }
        /// Makes Intel revoke the keys of these guests' machines. Nodes learn of it through `fetch-collateral`.
        ///
        /// ```toml
        /// do.revoke = { node = "server-2" }
        /// ```
        Revoke = "revoke" {
            /// The nodes.
            node: Nodes,
        }
        /// Gives guests Intel's current collateral.
        ///
        /// ```toml
        /// do.fetch-collateral = { node = "server:all" }
        /// ```
        FetchCollateral = "fetch-collateral" {
            /// The guests, up or down.
            node: Nodes = "'server:all'",
        }
        /// Moves all wall clocks forward. Simulated collateral expires after 30 days, and a manifest's images after
        /// 365.
        ///
        /// ```toml
        /// do.skip-days = { count = 31 }
        /// ```
        SkipDays = "skip-days" {
            /// The number of days.
            count: Draw<Int<1, 1000>>,
        }
        /// Makes nodes Byzantine: they depart from the protocol in one named way, until another `lie` replaces it.
        ///
        /// The deviation begins at once, unless its description says that it begins at the next start. It survives
        /// restarts.
        ///
        /// ```toml
        /// do.lie = { node = "aggregator-1", deviation = "exclude-client" }
        /// ```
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
            /// The readers or archives.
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

verbs! {
    /// What must be true at the end of a step.
    Check {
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
            /// The node that the change affects. For "add", it is required but has no effect.
            ///
            /// If `step` is "stop", it may also be the aggregator.
            server: NodeRef,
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
        /// Rounds were finalized without a long gap.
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

verbs! {
    /// What must hold at every event of every run.
    Always {
        /// Honest nodes have the same record for each round of a log.
        ///
        /// The exception is a provisional record that was forged with the keys of a majority of its roster.
        ///
        /// ```toml
        /// always.agreement = { on = "round-output" }
        /// ```
        Agreement = "agreement" {
            /// What they must agree on.
            on: Subject = "'round-output'",
        }
        /// Every server of a finalized round has signed its header and given its partial.
        ///
        /// If no server is Byzantine, and none of the roster has a fault, stops or misses log entries, all of them also
        /// sign the record within eight further rounds.
        CompleteRoster = "complete-roster" {}
        /// A broadcast has exactly the messages that were sent, apart from collisions and overload.
        ///
        /// This is checked only until a node becomes Byzantine.
        Validity = "validity" {}
        /// No honest node uses a pad twice.
        KeystreamOnce = "keystream-once" {}
        /// Honest servers enforce their participant floors, and honest clients their server floors.
        ParticipantFloor = "participant-floor" {}
        /// Acknowledged log entries and votes survive a restart with the same disk.
        ///
        /// A server that has lost its disk returns with a new store id.
        Durability = "durability" {}
        /// Within a log, round numbers never repeat or go back.
        RoundNumbers = "round-numbers" {}
        /// Each Raft term has at most one leader, and all servers apply the same commands.
        ///
        /// A server votes for at most one candidate in a term, unless it has lost its disk and so has a new store id.
        OneLeader = "one-leader" {}
        /// One honest server hides each message among the honest participants of its round.
        Anonymity = "anonymity" {}
        /// An honest client reports at most one outcome for a message, and that outcome is true.
        ///
        /// It need not be true once a server has been Byzantine. If the message's round has a record, the outcome is
        /// due when the client sends a later message 40 or more rounds after that round.
        Receipts = "receipts" {}
        /// An honest server never both gives a partial and signs that it gives none.
        Disclaimers = "disclaimers" {}
        /// Round keys are unique and expire, and no pad can be computed without one.
        ///
        /// A node whose clock has not drifted uses no key more than 5 s beyond the key's maximum age, which is its
        /// lifetime plus a grace period.
        FreshKeys = "fresh-keys" {}
        /// The slot of a message reveals nothing about its sender.
        ///
        /// In the coded layout, the same holds for the message's lot, the random number that a client draws for it.
        Slots = "slots" {}
        /// A server gets one vote once it is admitted, and keeps it until it leaves or is declared dead.
        ///
        /// It must also have nearly caught up with the log to get the vote. This is checked only until a server becomes
        /// Byzantine.
        Votes = "votes" {}
        /// Honest nodes connect only within their instance, and reject each other only with cause.
        ///
        /// The accepted causes are delays, restarts and an operator's mistakes. Two honest servers connect only if they
        /// belong to the same committee.
        Manners = "manners" {}
        /// A node that requires attestation soon drops a peer whose image is not admitted.
        ///
        /// It does not stay connected to that peer for more than 5 s, and does not share pads with it in three
        /// consecutive rounds.
        AdmittedImages = "admitted-images" {}
        /// A stall report blames another node only with a reason, such as a recent fault.
        ///
        /// The reasons are not checked if the reporting node has a fault itself, or once a node has been Byzantine.
        Blame = "blame" {}
        /// A connected client misses no round without a reason, and nodes rejoin after faults.
        ///
        /// These two rules are checked only until a node becomes Byzantine.
        Participation = "participation" {}
        /// After 45 s without a fault or change, no round is abandoned and the leader stays.
        ///
        /// A message is then lost only if it collides or its own deadline passes. Runs with Byzantine nodes and rounds
        /// with too few clients are among the exceptions.
        Calm = "calm" {}
        /// An honest client sends an envelope only if the whole roster has signed and includes its pins.
        ///
        /// A client with neither a server floor nor a descriptor also accepts no roster that is smaller than its
        /// previous one, not counting servers that have announced their retirement.
        Consent = "consent" {}
        /// A node's metrics agree with its state and its log lines.
        ///
        /// A gauge may lag by less than eight seconds.
        Gauges = "gauges" {}
        /// Each honest node follows the reference model of its role.
        ///
        /// A reference model is a second implementation of the role's protocol rules, which sees the node's inputs and
        /// outputs.
        Model = "model" {}
        /// The leader neither opens nor abandons a round early without a reason.
        ///
        /// No round is abandoned for lack of a header signature or partial that a server made at least nine fault-free
        /// seconds earlier. This is checked only until a server becomes Byzantine.
        Pace = "pace" {}
        /// Nodes get the connections that they need, and messages arrive unchanged and in order.
        ///
        /// Nodes that refuse or cannot reach each other need no connection. Faults that change or drop messages on
        /// purpose are among the exceptions.
        Links = "links" {}
        /// A reader delivers each confirmed record once and in order, or reports a gap.
        Reading = "reading" {}
        /// An honest node neither adopts nor passes on a forged signature or proof that it has to verify.
        ///
        /// A few kinds are verified only by a later recipient, such as the signature on an aggregate.
        Authenticity = "authenticity" {}
        /// A node's status is true, and it logs a stall when rounds are overdue.
        ///
        /// Only servers, clients and readers are checked for a missing stall report.
        Status = "status" {}
        /// Each record contains the digest of the previous record of its log.
        Chain = "chain" {}
        /// No record combines contributions from servers with different group ids or logs.
        NoMixedGroups = "no-mixed-groups" {}
        /// No aggregate with fewer participants than `below` gets all its partials.
        ///
        /// That would reveal its messages, even if the round is never finalized.
        ///
        /// ```toml
        /// always.never-unblinded = { below = 3 }
        /// ```
        NeverUnblinded = "never-unblinded" {
            /// The smallest number of participants whose aggregate may be unmasked.
            below: Int<1, 10000>,
        }
    }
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
        "The step at whose end the timeout starts, by default the last one. If that step is skipped, the \
         condition is not checked.\n\n\
         Later steps run during the wait. If a `for_each` repeats the step, each iteration starts the wait \
         again.",
        None,
    );
    let during = row::<Option<StepId>>(
        "during",
        "The step during which the event must occur. If omitted, it may occur at any time.",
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
