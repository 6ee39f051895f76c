//! What a step does.

use super::{Verb, Verbs, plain, row, written};
use crate::argument::{Bootstrap, Identity, Image};
use crate::body::{Argument as _, Body};
use crate::command::Script;
use crate::env::Env;
use crate::floors::{MinOperators, MinParticipants, MinServers};
use crate::node::{NodeRef, Nodes};
use crate::params::{MessageBytes, RowBytes};
use crate::value::{Draw, Int, Span};
use crate::words::{
    Apply, Corruption, Damage, Deviation, Disk, DiskFate, Hosting, Layout, Platform, Reason, Signal, State,
    Update,
};

verbs! {
    /// What a step does. Several actions form a list and run in order.
    Do {
        /// Runs command lines on machines, one machine after the other. A step's key `run` is its short form.
        ///
        /// ```toml
        /// do.run = { node = "server-1", commands = "$ zipnet wait rounds" }
        /// ```
        Run = "run" {
            /// The machines.
            ///
            /// Here `:all` selects those that have a node, up or down, with the leader last.
            node: Nodes,
            /// The commands, each after `$ `, and lines of their output.
            commands: Script,
        }

        /// Starts nodes that are down, without waiting for them to be ready.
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
            /// has set for it. Otherwise a deployment's servers and aggregators dial the initial servers, and its clients
            /// always dial the addresses in their descriptor. In an open instance, all other nodes dial `server-1`.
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
        /// Freezes processes, as SIGSTOP does, and returns when they have resumed.
        ///
        /// ```toml
        /// do.pause = { node = "server:leader", for = "5s" }
        /// ```
        Pause = "pause" {
            /// The nodes.
            node: Nodes,
            /// How long they are frozen.
            r#for: Draw<Span>,
        }
        /// Suspends machines, as closing a laptop does, and returns when they are awake.
        ///
        /// Unlike in a `pause`, their timers stand still, and so does one of their two monotonic clocks.
        ///
        /// ```toml
        /// do.suspend = { node = "client-1", for = "5m" }
        /// ```
        Suspend = "suspend" {
            /// The nodes.
            node: Nodes,
            /// How long they are suspended.
            r#for: Draw<Span>,
            /// Whether both monotonic clocks stand still, as under WSL 2, so that only the wall clock shows it.
            virtual_machine: Option<bool>,
        }
        /// Changes the variables that nodes read at their next start.
        ///
        /// A TDX guest ignores a change to a variable that its image measures.
        ///
        /// A running server takes another value of `ZIPNET_MAX_ABSENT` at once, unless it is a guest.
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
        /// Publishes an operator's next statement, which lists its servers. It needs a deployment.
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
        /// value. It needs a deployment.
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
            /// The operators, each named by its first server. Any other server gets a new operator, whose first
            /// statement names only that server. If omitted, the original operators.
            operators: Option<Nodes>,
        }
        /// Makes operators publish statements that tell readers where the earlier logs end. It needs a deployment.
        ///
        /// ```toml
        /// do.end-logs = { from = "client-4" }
        /// ```
        EndLogs = "end-logs" {
            /// The archive or resuming reader that knows their last records. It must have saved a position in the new
            /// log.
            from: NodeRef,
            /// The operators, each named by its first server. If omitted, all of them.
            ///
            /// The others declare the same ends in their next statements.
            operators: Option<Nodes>,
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
        /// Damages an archive's record or a resuming reader's saved position.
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
        /// Makes a follower hold back its signatures of records, and returns at once.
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
        /// Replaces the allow-list of clients, without a restart. It needs a deployment.
        ///
        /// ```toml
        /// do.allow-clients = { node = ["server:all", "aggregator:all"], clients = ["client-1", "client-2"] }
        /// ```
        AllowClients = "allow-clients" {
            /// The servers and aggregators, up or down.
            node: Nodes,
            /// The whole new list. If omitted, only pending clients are admitted.
            ///
            /// The list has only the current identity of each client.
            clients: Option<Nodes>,
            /// Pending clients, which may take part but do not count toward a server's floor. They are pending even if
            /// `clients` names them too.
            pending: Option<Nodes>,
            /// Further pending clients, which a server counts once they have taken part in three rounds in a row.
            accepted: Option<Nodes>,
        }
        /// Replaces the allow-list of servers, without a restart. It needs a deployment.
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
            /// It also has the identity that each listed server would get at its next start with `identity = "fresh"`.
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
            /// result yet. If omitted, it is an hour in a deployment, and there is none in an open instance.
            deadline: Option<Draw<Span>>,
            /// How long after this action the message is withdrawn, with the same outcomes as at a deadline.
            withdraw_after: Option<Draw<Span>>,
            /// Ignored, because a suspension drops every queued message. Stored scenarios have it.
            expires_at_suspension: Option<bool>,
        }
        /// Asks the leader to hand over to another voter, and does not wait for the election.
        ///
        /// ```toml
        /// do.transfer-leadership = { to = "server-2" }
        /// ```
        TransferLeadership = "transfer-leadership" {
            /// The next leader. If omitted, the leader chooses.
            ///
            /// It must be a voter that is connected to the current leader.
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
            /// Whether the nodes may exit with code 1 in the rest of this step, as a server does if it cannot write.
            may_exit: Option<bool>,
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
            /// manifest, whose `images` must be given.
            ///
            /// The run's first manifest has the number 1. A node that has already seen a higher number rejects the
            /// manifest: a running node keeps its current one, and a starting node exits with code 78.
            number: Option<Int<1, 1000>>,
            /// Gives the first of the `images` a retirement date, this many days from now.
            first_retires_in_days: Option<Int<1, 365>>,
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
