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
        /// Starts a new process for each of these nodes that is down, and returns without waiting for it to be ready.
        /// The other arguments have no effect on a node that is already running.
        Start = "start" {
            /// The nodes.
            node: Nodes,
            /// Which ZIPNET_SECRET they use. With "same", a node keeps its current identity, even after `wipe`. With
            /// "fresh", it gets a new identity, and with another node's name, it gets a copy of that node's identity.
            /// In both cases, it keeps that identity for later starts.
            identity: Identity = "'same'",
            /// What their state folders contain at the start.
            state: State = "'keep'",
            /// Extra environment variables. The nodes keep them for later starts.
            env: Env,
            /// The peers that they dial first. A list of nodes overrides their ZIPNET_BOOTSTRAP, and "none" unsets it.
            /// Either choice also applies to restarts, but not to a later `start`. With "default", a node uses the
            /// ZIPNET_BOOTSTRAP that the scenario has set for it, or else `server-1` of its instance, unless it is that
            /// server or a hardened client. A hardened client always dials the addresses in its descriptor.
            bootstrap: Bootstrap = "'default'",
        }
        /// Stops nodes with a signal and waits until they exit. They stay down until a step starts them.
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
        /// Stops nodes as `stop` does, and starts them again after a delay, without waiting for them to be ready. They
        /// keep their state folders and variables, including any changes from `set-env`. A named node that was already
        /// down is started too.
        Restart = "restart" {
            /// The nodes.
            node: Nodes,
            /// The signal that stops them.
            signal: Signal = "'TERM'",
            /// How long they stay down after the last of them has exited.
            down: Draw<Span> = "'500ms'",
            /// How long the nodes may take to exit after the signal, as in `stop`.
            within: Span = "'5s'",
        }
        /// Starts nodes that are down, with extra variables for this start only. The action waits for the time `for`,
        /// and then stops the nodes and leaves them down. It also stops a named node that was already running. It is
        /// not a failure if the nodes refuse to run and exit with code 65, 77 or 78.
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
        /// Waits for a fixed or random time. Nodes, workloads and faults continue meanwhile.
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
        /// Changes the environment variables of nodes. A node reads them at its next start, but a TDX guest ignores a
        /// change to a variable that its image measures.
        SetEnv = "set-env" {
            /// The nodes, up or down.
            node: Nodes,
            /// The variables. An empty string unsets one.
            env: Env,
        }
        /// Gives nodes empty disks. This deletes their state folders, including a server's list of refused clients, and
        /// an archive's records. The step fails if one of the nodes is running. A node keeps its identity, because
        /// ZIPNET_SECRET is not part of its state folder.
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
        /// Removes a server from the committee permanently, as `zipnet retire` does, but does not stop it. A server
        /// that announces its own retirement keeps its vote until it stops gracefully or is declared dead. The action
        /// returns when the announcement or the removal is in the committee's log or, with `refused`, when the command
        /// is refused for that reason. After any other refusal, the action tries again, and the step fails if the
        /// command is still refused after at least 60s.
        Retire = "retire" {
            /// The server that leaves the committee permanently.
            node: NodeRef,
            /// If true, the other running servers declare it dead. If false, the server announces its own retirement,
            /// so it must be running.
            dead: bool = "false",
            /// The reason for which the command must be refused. If omitted, it must be accepted.
            refused: Option<Reason>,
        }
        /// Makes running servers approve an aggregator, as `zipnet approve` does. That aggregator replaces the current
        /// one once it is running and a majority of the voters has approved it. The action does not wait for that.
        Approve = "approve" {
            /// The servers.
            node: Nodes,
            /// The aggregator, up or down.
            aggregator: NodeRef,
            /// If true, the step fails unless each server runs a TDX image that measures ZIPNET_AGGREGATOR, which makes
            /// a server refuse the command. If false or omitted, each server must accept the command.
            refused: Option<bool>,
        }
        /// Makes servers exclude clients from rounds, or withdraws that refusal, as `zipnet refuse` does. A server
        /// keeps its refusals across restarts, and can exclude only as many clients as its quota allows.
        Refuse = "refuse" {
            /// The servers.
            node: Nodes,
            /// The clients. A named client may be down, but `client:all` selects only the running ones.
            client: Nodes,
            /// Whether to withdraw the refusal.
            withdraw: bool = "false",
        }
        /// Signs and publishes an operator's next statement, which lists its servers. The statement also gives the
        /// current addresses of those servers and of the aggregators that `aggregators` selects. Without `except`, the
        /// step fails if no running server or aggregator accepts the statement, but the action does not wait for it to
        /// reach all nodes. The action needs the hardened configuration.
        PublishStatement = "publish-statement" {
            /// The operator, named by its first server in the original descriptor, even if a later statement omits that
            /// server.
            operator: NodeRef,
            /// The whole new list of the operator's servers, which may be up or down. If omitted, the list is empty,
            /// which means that the operator resigns.
            servers: Option<Nodes>,
            /// Makes the operator sign two conflicting statements with the same sequence number. The running nodes in
            /// this list get a statement that leaves the operator's servers unchanged, and the instance's other running
            /// nodes get the one with `servers`. The action then returns without waiting for a node to accept either.
            except: Option<Nodes>,
            /// The aggregators whose addresses appear in this statement and in the operator's later ones. If omitted,
            /// they are the same as in its previous statement. Its statement in the original descriptor has the
            /// aggregators that the topology does not list as `down` or, if all are `down`, the first `first_voters` of
            /// them. That statement has no relays.
            aggregators: Option<Nodes>,
        }
        /// Gives nodes a new descriptor, which they read at their next start. It has the floors below, and each
        /// operator's newest statement at the time of this action. Its round parameters are always those of the node's
        /// binary, which only `upgrade` changes. The action needs the hardened configuration.
        SetDescriptor = "set-descriptor" {
            /// The nodes, up or down.
            node: Nodes,
            /// The descriptor's operator floor. Clients and readers accept no round if resignations leave fewer
            /// operators than this. A value above the number of operators makes the run inconclusive. If you omit
            /// `min_operators`, `min_servers` or `min_participants`, that floor has its value from the original
            /// descriptor.
            min_operators: Option<MinOperators>,
            /// The descriptor's server floor: the fewest servers that clients accept in a round, or 0 for no such
            /// floor. Clients require their pinned servers in either case. A server adopts this floor only if its
            /// ZIPNET_MIN_SERVERS is set to a lower value.
            min_servers: Option<MinServers>,
            /// The descriptor's participant floor, which servers and clients adopt unless their own is higher.
            min_participants: Option<MinParticipants>,
        }
        /// Makes every operator of the instance of `from` publish a statement that names the last record of each
        /// earlier log, that is, each log that the committee has replaced by a new one. Readers learn from these
        /// statements where those logs end. The action needs the hardened configuration.
        EndLogs = "end-logs" {
            /// The archive or resuming reader whose saved positions give the last record of each log. The log of its
            /// latest position counts as the current one, and the logs of its other positions as earlier ones. It must
            /// therefore have saved a position in the new log before this action.
            from: NodeRef,
        }
        /// Changes how the web servers of archives answer. A web server also runs while its archive's process is down.
        Serve = "serve" {
            /// The archives.
            node: Nodes,
            /// How they answer from now on.
            state: Hosting,
        }
        /// Damages a record that an archive has stored, or the position that a resuming reader has saved. It has no
        /// effect on a node that has stored too little.
        Corrupt = "corrupt" {
            /// The archives or resuming readers. The run ends as inconclusive if one of them is running, or is not the
            /// kind of node to which `what` applies.
            node: Nodes,
            /// What happens to their files.
            what: Corruption,
        }
        /// Makes a server hold back its signatures of its next records, and returns at once. A reader waits five
        /// seconds for the missing signature of such a record, and then delivers the record as provisional. This
        /// requires signatures from a majority of the record's roster, and from a majority of the servers that the
        /// reader trusts.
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
            /// The whole new list, which has only the current identity of each of these clients. If omitted, the list
            /// is empty and admits no client.
            clients: Option<Nodes>,
        }
        /// Replaces the list of servers that servers admit, without a restart. A voter that is left off the list keeps
        /// its vote. The action needs the hardened configuration.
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
            /// The next leader, which must be a voter that is connected to the current leader. Naming the current
            /// leader has no effect. If omitted, the leader chooses.
            to: Option<NodeRef>,
        }
        /// Drops the traffic between two sets of nodes, until a `heal`. Readers can still download from the web servers
        /// of archives, which only `serve` affects.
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
        /// are those of the instance's original build, not those of an earlier `upgrade`. The exceptions are
        /// `row_bytes` and `max_message_bytes`: unless the topology sets them, their defaults are computed from the new
        /// binary's `num_slots` and `slot_bytes`. If `image` names an existing image and no argument contradicts it,
        /// guests get the binary of that image instead.
        Upgrade = "upgrade" {
            /// The nodes, up or down.
            node: Nodes,
            /// The binary's version of the wire format. Nodes with different versions refuse each other's connections.
            wire_version: Option<Int<1, 255>>,
            /// The binary's version of the committee's state machine. Nodes with different versions refuse each other's
            /// connections, whatever their roles.
            machine_version: Option<Int<1, 255>>,
            /// The binary's layout, which decides how messages share a round's vector.
            layout: Option<Layout>,
            /// How many slots a round has in the slot layout.
            num_slots: Option<Int<1, 4096>>,
            /// How many bytes a slot has in the slot layout, including its tag.
            slot_bytes: Option<Int<32, 65536>>,
            /// How many bytes a slot's tag has in the slot layout.
            tag_len: Option<Int<8, 31>>,
            /// How many bytes a row of the vector has in the coded layout.
            row_bytes: Option<RowBytes>,
            /// How many bytes a message may have in the coded layout. If this exceeds 464 × `row_bytes` − 16 in that
            /// layout, the run ends as inconclusive.
            max_message_bytes: Option<MessageBytes>,
            /// Whether the binary applies log entries like other binaries of its version.
            apply: Apply = "'same'",
            /// The TDX image that contains the binary, for those of the nodes that are guests. A new name creates an
            /// image, which `admit` can then list. If the name is omitted, or another argument contradicts the existing
            /// image of that name, a guest gets an image that no manifest admits.
            image: Option<Image>,
        }
        /// Makes the disks of nodes fail in some way, or repairs them.
        Disk = "disk" {
            /// The nodes, up or down.
            node: Nodes,
            /// The new condition of the disk.
            state: Disk,
        }
        /// Tells only one server that another server is dead, as `zipnet retire --dead` on that one server does. If
        /// that server agrees, the action takes about 14s, because the command checks twice that the retirement is
        /// allowed. Unlike `retire`, the action asks no other server, does not retry, and does not wait for the
        /// retirement. The step fails if that server refuses the declaration or does not answer.
        Suspect = "suspect" {
            /// The server that is declared dead.
            node: NodeRef,
            /// The server that receives the declaration.
            by: NodeRef,
        }
        /// Corrupts random pages in the databases of servers or aggregators. If such a node later exits with code 65,
        /// the engine assumes that it has noticed the damage, and empties its disk. The engine then starts the node
        /// again, unless a step has stopped it.
        Damage = "damage" {
            /// The nodes, up or down.
            node: Nodes,
            /// How each page is corrupted.
            how: Damage,
            /// How many times a random page is picked and corrupted on each node. The same page may be picked more than
            /// once.
            pages: Draw<Int<1, 1000>> = "1",
        }
        /// Signs a release manifest that admits these TDX images and no others, and gives it to guests. A running guest
        /// gets it without a restart.
        Admit = "admit" {
            /// The images. Each must be the `image` of the topology, of an instance or of an `upgrade` in the file.
            images: Vec<Image>,
            /// The guests that get the manifest, up or down. They verify their peers against it.
            node: Nodes = "'server:all'",
            /// The manifest's number. If omitted, one more than the highest so far; the run's first manifest has the
            /// number 1. With a number that was used before, the nodes are offered that earlier manifest, and `images`
            /// is ignored. A node that has already seen a higher number rejects the manifest: a running node keeps its
            /// current one, and a starting node exits with code 78.
            number: Option<Int<1, 1000>>,
        }
        /// Breaks or repairs the TDX platform of guests. Setting "silent", or changing it back to "sound", affects a
        /// guest's next request for a quote; a running guest keeps using the quote that it already has. Any other
        /// change, including a new patch level, takes full effect only at the guest's next start.
        Platform = "platform" {
            /// The nodes, up or down.
            node: Nodes,
            /// The new condition of the platform.
            state: Platform,
        }
        /// Simulates Intel announcing a vulnerability and raising the patch level that it requires. A node treats
        /// platforms with the earlier level as out of date once the new level is in effect and a later
        /// `fetch-collateral` has given that node new collateral. To patch a platform, set its `platform` to "sound"
        /// and restart the guest.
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
        /// Moves the wall clocks of all machines forward by whole days, without simulating those days. Use it to let
        /// attestation data expire: simulated collateral is valid for 30 days, and a manifest admits its images for 365
        /// days.
        SkipDays = "skip-days" {
            /// The number of days.
            count: Draw<Int<1, 1000>>,
        }
        /// Makes nodes Byzantine: they depart from the protocol in one named way. The deviation begins at once, unless
        /// its description says that it begins at the next start. It replaces any deviation that the nodes had before,
        /// and the value "honest" ends it.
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
        /// Each of these servers has finalized at least this many new rounds. In an `until`, rounds count from the end
        /// of the step's last action other than `wait`, or from the beginning of a step that has no such action. In an
        /// `eventually`, they count from the start of the timeout. If the current step has stopped or started a server,
        /// only the rounds since its latest start count for it. For a client or reader, await the `log-event`
        /// "record-seen" instead.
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
        /// Exactly one running server of the main instance reports that it is the leader, and all other running servers
        /// of that instance name it as their leader.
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
        /// At least one server of the main instance is running, and each of its running servers reports exactly these
        /// numbers of registered servers and clients. Departed servers do not count. Give one or both of the numbers;
        /// an omitted one is not compared.
        Registered = "registered" {
            /// The number of servers.
            servers: Option<Int<0, 64>>,
            /// The number of clients.
            clients: Option<Int<0, 10000>>,
        }
        /// The latest process of each of these nodes has exited with this code, on its own or after TERM. Another code
        /// is a violation. A process that was killed or lost its power has no exit code, so it never meets the
        /// condition. Here `:all` selects only the nodes that are still running when the wait begins.
        Exited = "exited" {
            /// The nodes.
            node: Nodes,
            /// The exit code.
            code: Int<0, 255>,
        }
        /// No honest server of any instance has finalized a new round for the duration `for`. A round is not new if
        /// another honest server has finalized it before. Time before the wait began does not count.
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
        /// evidence or one of its messages. A declined round header also counts as a refusal, both of the node that
        /// declined it and, if that node is a server, of its leader. In an `until`, refusals count from the beginning
        /// of the step's last action other than `wait`.
        Refused = "refused" {
            /// The nodes.
            node: Nodes,
            /// The reason. It is enough that either the refusing or the refused node has logged it.
            reason: Reason,
        }
        /// Each of these clients has reported this outcome for the latest message that a `publish` action gave it, in
        /// this or an earlier step. The messages of workloads do not count. If a client reports another outcome, the
        /// wait continues until its timeout.
        Outcome = "outcome" {
            /// The clients.
            node: Nodes,
            /// The expected outcome.
            equals: Outcome,
        }
        /// On each of these nodes, a metric has the value that `equals` or `at_least` asks for. Give at least one of
        /// the two; if you give both, both must hold. The metric is summed over all its labels, and a duration is
        /// rounded down to whole seconds.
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
        /// Each of these readers is running, is not waiting for missing records, and has delivered a confirmed record
        /// since its latest start. Its newest confirmed record is one of the last two records of at least one running
        /// server of its instance.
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
        /// The latest process of each of these nodes has exited with this code. The check does not wait, so it fails
        /// for a node that is still running. It also fails for a process that was killed or lost its power, which has
        /// no exit code.
        ExitCode = "exit-code" {
            /// The nodes. If omitted, those that the step's `do` has started, stopped or crashed; if there are none, the
            /// check fails.
            node: Option<Nodes>,
            /// The exit code.
            equals: Int<0, 255>,
        }
        /// Each of these nodes has logged `departing` since its latest start, and during this step at least one node
        /// has learned of its departure, from its goodbye on a connection or from the committee's log. The check waits
        /// up to 2s for a node to learn of it.
        AnnouncedDeparture = "announced-departure" {
            /// The nodes. Here `:all` includes those that are down. If omitted, the nodes that the step's `do` has
            /// started, stopped or crashed; if there are none, the check fails.
            node: Option<Nodes>,
        }
        /// Exactly this many running servers of the main instance report that they are the leader.
        Leaders = "leaders" {
            /// The number of leaders.
            exactly: Int<0, 64>,
        }
        /// The main instance has a leader, and according to that leader, exactly this many servers have a vote in the
        /// committee. The check fails while a change of voters is in progress. It also fails while a vote still belongs
        /// to a disk that its server has lost, for example through `wipe`.
        Voters = "voters" {
            /// The number of voters.
            exactly: Int<1, 64>,
            /// Servers that must have a vote.
            includes: Option<Nodes>,
            /// Servers that must not have a vote.
            excludes: Option<Nodes>,
        }
        /// No honest server of any instance has finalized a new round since the beginning of the step. A round is not
        /// new if another honest server has finalized it before.
        NoRoundFinalized = "no-round-finalized" {}
        /// Each of these nodes has logged this event at least `at_least` times since the moment that `since` names.
        /// Events of every level count, whatever the node's `RUST_LOG` selects.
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
        /// None of these nodes has logged this event since the moment that `since` names. Events of every level count,
        /// whatever the node's `RUST_LOG` selects.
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
        /// The status of each of these nodes reports this stall cause or note. The check fails for a node that is down
        /// or does not answer.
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
        /// Each of these servers, when asked about a change as `zipnet plan` would ask it, gives the prediction that
        /// `rounds` names. The check does not make the change. Put it in a step before the one that does, so that later
        /// steps can test the prediction.
        Plan = "plan" {
            /// The servers that are asked.
            node: Nodes,
            /// The planned change.
            step: Plan,
            /// The server that the change affects. If `step` is "stop", it may also be the aggregator. If `step` is
            /// "add", the argument is required but has no effect, so name any node.
            server: NodeRef,
            /// The expected prediction.
            rounds: Foretold,
        }
        /// Compares the group id of each of these servers with the one that it had at the end of an earlier step. If a
        /// server had none then, the check uses the id that another server of its instance had. The check fails if the
        /// earlier or the current id is missing. A server that is down keeps the id of its latest process in a
        /// simulation, but has none in a live run.
        GroupId = "group-id" {
            /// The servers.
            node: Nodes = "'server:all'",
            /// The earlier step. If `for_each` has repeated it, its latest completed repetition counts.
            since: StepId,
            /// With true, the two ids must differ, and with false, they must be equal.
            changed: bool,
        }
        /// Compares the log id of each of these servers with the one that it had at the end of an earlier step. If a
        /// server was down or had no log then, the check uses the id that another server of its instance had. The check
        /// fails if the earlier or the current id is missing. A different id means that the server is in another log,
        /// such as a new one that the committee has started.
        LogId = "log-id" {
            /// The servers.
            node: Nodes = "'server:all'",
            /// The earlier step. If `for_each` has repeated it, its latest completed repetition counts.
            since: StepId,
            /// With true, the two ids must differ, and with false, they must be equal.
            changed: bool,
        }
        /// Each of these archives passes the verification that `zipnet archive --verify` performs: it has neither
        /// damage nor a gap, and at least one of its records can be verified. In addition, rebuilding its index must
        /// give the same index.
        ArchiveIntact = "archive-intact" {
            /// The archives.
            node: Nodes,
            /// The servers that the verification pins. It trusts a record that they have signed, and the earlier
            /// records that the hash chain links to that record.
            pins: Nodes,
            /// The exact number of committee logs of which each archive must hold records.
            logs: Int<1, 1000>,
        }
        /// These servers all report the same group id and the same log id. The check fails if one of them is down, does
        /// not answer or has no log yet.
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
        /// At least one server of the main instance is running, and each of its running servers reports exactly these
        /// numbers of registered servers and clients. Departed servers do not count. Give one or both of the numbers;
        /// an omitted one is not compared.
        Registry = "registry" {
            /// The number of servers.
            servers: Option<Int<0, 64>>,
            /// The number of clients.
            clients: Option<Int<0, 10000>>,
        }
        /// The roster of the main instance's latest live round matches these arguments, of which you must give at least
        /// one. A round is live once every server of its roster has signed its header. That round may date from an
        /// earlier step, and need not have been finalized. Before the first live round, the roster counts as empty.
        Roster = "roster" {
            /// The number of servers in the round.
            count: Option<Int<1, 64>>,
            /// Servers that must be in the round.
            includes: Option<Nodes>,
            /// Servers that must not be in the round.
            excludes: Option<Nodes>,
        }
        /// On each of these nodes, a metric has the value that `equals` or `at_least` asks for. Give at least one of
        /// the two; if you give both, both must hold. The metric is summed over all its labels, and a duration is
        /// rounded down to whole seconds.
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
            /// The nodes. Here `:all` selects only running nodes, so list stopped ones by name.
            node: Nodes,
        }
        /// None of these nodes has written one of its private round keys, or the randomness from which it derived one,
        /// to its disk at any time in the run so far. With such a key, a thief could compute the node's pads of past
        /// rounds. If a node has announced no round key, the check fails in a simulation. A live run searches less, and
        /// is inconclusive if no log on the node's disk shows one of its round keys.
        OpensNoPastRound = "opens-no-past-round" {
            /// The nodes.
            node: Nodes,
        }
        /// The first round opened in this step continues the numbering of its log: its number is one more than that of
        /// the last round opened in that log before the step. The check fails if either round does not exist, as when
        /// the first round belongs to a new log.
        RoundNumbersContinue = "round-numbers-continue" {}
        /// From the beginning of the step that `since` names until this check, there was no period longer than `gap` in
        /// which no round was finalized.
        RoundsWentOn = "rounds-went-on" {
            /// The step at whose beginning the check starts to look for gaps. If a `for_each` repeats the step, its
            /// first iteration counts.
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
        /// Every server in the roster of a finalized round has signed the round's header and given its partial. If no
        /// server is Byzantine, and none of the roster has a fault, stops or misses log entries, all of them also
        /// sign the record within eight further rounds.
        CompleteRoster = "complete-roster" {}
        /// The broadcast of a finalized round contains only messages that its participants sent. It lacks such a
        /// message only after a collision or, in the coded layout, if the round has too much data or too many
        /// messages. This is checked only until a node becomes Byzantine.
        Validity = "validity" {}
        /// No honest node uses a pad twice, either to mask two different vectors or in two partials.
        KeystreamOnce = "keystream-once" {}
        /// No honest server gives its partial in a round with fewer participants than its participant floor.
        /// No honest client sends an envelope in a round with fewer servers than its server floor.
        ParticipantFloor = "participant-floor" {}
        /// The log entries and votes that a server has acknowledged survive its restart, unless it has lost its disk.
        /// A server that has lost its disk returns with a new store id.
        Durability = "durability" {}
        /// Within a log, round numbers never repeat or go back.
        RoundNumbers = "round-numbers" {}
        /// Within a log, each Raft term has at most one leader, and all servers apply the same command at each index.
        /// A server votes for at most one candidate in a term, unless it has lost its disk and so has a new store id.
        OneLeader = "one-leader" {}
        /// One honest server in a round's roster is enough to hide which of the round's honest participants wrote
        /// which message.
        Anonymity = "anonymity" {}
        /// An honest client reports at most one outcome for each message, and that outcome is true as long as no
        /// server has been Byzantine. If the message's round has a record, the outcome is due when the client sends a
        /// later message 40 or more rounds after that round.
        Receipts = "receipts" {}
        /// An honest server never both gives its partial in a round and signs a disclaimer, which states that
        /// it gives no partial in that round.
        Disclaimers = "disclaimers" {}
        /// No round key is generated twice, and no pad can be computed without the round key. A node whose clock has
        /// not drifted uses no key more than 5 s beyond the key's maximum age, which is its lifetime plus a grace
        /// period.
        FreshKeys = "fresh-keys" {}
        /// The slot of a message reveals nothing about its sender. In the coded layout, the same holds for
        /// the message's lot, the random number that a client draws for it.
        Slots = "slots" {}
        /// A server gets one Raft vote, and only once it is admitted and has nearly caught up with the log. It keeps
        /// that vote until it leaves permanently, or a majority of the other voters declare it dead. This is checked
        /// only until a server becomes Byzantine.
        Votes = "votes" {}
        /// Honest nodes reject each other's messages only for reasons that delays, restarts or an operator's mistakes
        /// explain. They connect only within their instance, and two honest servers connect only if they belong to
        /// the same committee.
        Manners = "manners" {}
        /// If a node requires attestation from a peer whose image its manifest does not admit, it does not stay
        /// connected to that peer for more than 5 s, and does not share pads with it in three consecutive rounds.
        AdmittedImages = "admitted-images" {}
        /// A node's stall report blames another node only with a reason. The main reasons are that the other node is
        /// down or has a fault, has started or had a fault less than a minute ago, has taken part in no round since
        /// its last fault, or has settings that keep the two from connecting. The reasons are not checked if the
        /// reporting node has a fault itself, or once a node has been Byzantine.
        Blame = "blame" {}
        /// A connected client misses no round without a reason, such as a refusal, or a recent fault or restart of
        /// that client, a server or an aggregator. A server, client or reader that has taken part in rounds does so
        /// again after its faults are over, unless it has a reason to stay out or is excluded. These two rules are
        /// checked only until a node becomes Byzantine.
        Participation = "participation" {}
        /// Once 45 seconds have passed without a fault, start, stop, stall or change such as a new member, no round
        /// is abandoned and the leader does not change. A message is then lost only if it collides or its own
        /// deadline passes. Runs with Byzantine nodes and rounds with too few clients are among the exceptions.
        Calm = "calm" {}
        /// An honest client sends an envelope only if every server of the roster has signed the header, and the
        /// roster includes the client's pins. A client with neither a server floor nor a descriptor also accepts no
        /// roster that is smaller than its previous one, not counting servers that have announced their retirement.
        Consent = "consent" {}
        /// A server's gauges, such as those for its roster and links, do not differ from its state for eight seconds
        /// or more. Every node's counters match the events that it has logged.
        Gauges = "gauges" {}
        /// Each honest node does what the reference model of its role requires, and nothing that the model forbids. A
        /// reference model is a second implementation of the role's protocol rules, which sees the node's inputs and
        /// outputs.
        Model = "model" {}
        /// The leader neither opens a round before the round period has passed nor abandons one before its deadline,
        /// unless it has a reason, such as a repeat. No round is abandoned for lack of a header signature or partial
        /// that a server made at least nine fault-free seconds earlier. This is checked only until a server becomes
        /// Byzantine.
        Pace = "pace" {}
        /// Nodes that need a connection and can reach each other get one, unless one of them refuses the other. While
        /// a connection between honest nodes lasts, its messages arrive unchanged and in order. Faults that change or
        /// drop messages on purpose are among the exceptions.
        Links = "links" {}
        /// From its position on, a reader delivers each confirmed record once and in order, or reports a gap.
        Reading = "reading" {}
        /// An honest node neither adopts nor passes on a forged signature or proof. The exceptions are the few kinds
        /// that only a later recipient verifies, such as the signature on an aggregate.
        Authenticity = "authenticity" {}
        /// The status that an honest node shows its operator agrees with what has happened to that node. A server,
        /// client or reader also logs a stall when its rounds are overdue.
        Status = "status" {}
        /// Each record contains the digest of the previous record of its log.
        Chain = "chain" {}
        /// No record combines contributions from servers with different group ids or logs.
        NoMixedGroups = "no-mixed-groups" {}
        /// No aggregate with fewer participants than `below` gets a partial from every server of its roster, which would
        /// reveal its messages.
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
        RoundAbandoned = "round-abandoned" {}
        /// The time `for` passes without a finalized round in any of the instances. The time before the first round
        /// counts too. With `during`, only the time within that step counts.
        RoundStalled = "round-stalled" {
            /// The minimum length of the stall.
            r#for: Span = "'10s'",
        }
        /// In some instance, a server other than the previous leader becomes the leader. The first election does not
        /// count.
        LeaderChanged = "leader-changed" {}
        /// A power failure loses or tears a write to a node's database that was not synced. Writes to an archive's
        /// record files do not count.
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
        /// Cuts the power of a node, and starts it again after the time `down`. Without `at_operation`, the power
        /// usually fails at a randomly chosen one of the node's next disk writes and syncs. If the node does not reach
        /// that operation within 600ms, the power fails then. For a client listed in `archives` or `resuming`, this
        /// limit is 12s.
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
            /// If set, the injection waits until the node's disk reaches the write or sync with this number, and the
            /// power fails then. Writes and syncs are counted together, from the start of the run. Nothing happens if
            /// the disk has already reached that number when the injection is due, or does not reach it while the fault
            /// is active.
            at_operation: Option<Int<1, 1_000_000_000>>,
        }
        /// Cuts the links between a node and all others. In a simulation, datagrams are lost, whereas other messages
        /// wait for the end of the cut, and are lost only if their connection breaks. A connection breaks once it has
        /// been cut for 10s, even in one direction. Readers' requests to archives are not affected.
        Partition = "partition" {
            /// The node that the fault affects. A selector such as `server:any` is evaluated again for each injection.
            target: NodeRef,
            /// The mean of the random gap before each injection. The first gap begins when the fault becomes active,
            /// and each later one when the previous injection begins. While the fault affects `at_once` nodes, no gap
            /// runs: the next one begins when one of these nodes recovers.
            mean_gap: Span,
            /// How long each injection lasts.
            lasts: Spread<Span>,
            /// Whether only the direction from the node to the others is cut.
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
        /// Freezes a node: no timer fires and no message is handled until it wakes. In a simulation, its connections
        /// break once it has been frozen for 10s.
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
            /// The longest time that a disk access takes, instead of the usual 2ms. Each access takes a random time up
            /// to this limit, and may consist of several writes and syncs. Computations on background threads, such as
            /// the verification of attestation evidence, are delayed in the same way.
            takes: Span,
        }
        /// Makes a node replay old messages besides sending its normal ones. It replays protocol messages that it has
        /// sent or received, possibly to other peers than their original recipients, and proposes commands from the log
        /// again. The run must still satisfy all properties.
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
        /// Makes a node send forgeries before some of its real messages. A forgery is a slightly altered copy of the
        /// message, or a made-up message, such as one in a server's name. The real message is sent too, unless it
        /// carries disclaimers, which are servers' signed promises to give no partial in a round. No forgery has the
        /// valid signatures that it needs, so the run must still satisfy all properties.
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
        /// Makes a node drop some of the round protocol messages that it sends and receives. Each injection chooses at
        /// random which kinds of message are dropped for which peers, and may choose none. Raft traffic is not
        /// affected. When the injection ends, the node's connections break. The run must still satisfy all properties.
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
            /// The bandwidth in KiB per second, in each direction. It replaces the network's `bandwidth_kib` on the
            /// node's links, even if that is lower.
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
        /// Makes a node's monotonic clock, which drives its timers, run faster or slower. Afterwards, the clock runs at
        /// normal speed, and keeps the time that it has gained or lost. The wall clock is not affected.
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
        /// Gives clients random messages to publish. Whenever a round opens in a client's instance, the client, if it
        /// is running, is given one message with the probability `permille`, even if it still has earlier ones queued.
        /// A client that has no message sends cover traffic. In a simulation, no messages are given when a repeat of a
        /// coded round opens.
        Publish = "publish" {
            /// The clients. `client:any` is one client, chosen again for each round.
            node: Nodes = "'client:all'",
            /// The probability, in permille.
            permille: Draw<Permille>,
            /// The payload length in bytes, chosen again for each message. The scenario is invalid if this length, even
            /// the default, can exceed the longest message that the `params` of any instance allow, including instances
            /// in which the workload does not publish. If a client's limit is lower during the run, such as after an
            /// `upgrade`, the payload is shortened to that limit.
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
        "The step at whose end the timeout starts. If omitted, the last step. Later steps run during the \
         wait. If a `for_each` repeats the named step, each iteration starts the wait again. If the named \
         step is skipped, the condition is not checked.",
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
