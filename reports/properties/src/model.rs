//! The `model` property: each node does what the reference model of its role requires, and nothing that it forbids.
//!
//! The other properties detect harm, but a bug often does none in a given run: the unchecked signature was valid, or
//! another server sent what this one forgot. A model knows only its node's inputs and clock, so it can check every
//! step, under any fault and with any Byzantine peers.
//!
//! The models restate the rules of `docs/protocol.md` without regard to memory or speed. They share the core's types
//! and digests, but none of its decisions.
//!
//! - `log`: which commands are valid, and what follows from them
//! - `server`, `aggregator`, `relay`, `client`, `reader`: the roles
//! - `series` in `log` and in a role: what the coded layout adds
//! - `disk`: whether a node has stored what it reports as stored
//! - `pins`: which statements a node holds
//! - `turn`: one step of a state machine, and the assertions about it
//! - `signatures`, `words`, `countersignatures`: verification of signed messages

mod aggregator;
mod client;
mod countersignatures;
mod disk;
mod log;
mod pins;
mod reader;
mod relay;
mod server;
mod signatures;
mod turn;
mod words;

use litemap::LiteMap;
use zipnet_core::machine::Effect;
use zipnet_core::machine::Input::Stop;
use zipnet_core::server::Input::Committed;
use zipnet_core::step::{Input, Step};
use zipnet_core::types::id::Round;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use self::aggregator::Aggregator;
use self::client::Client;
use self::disk::Disk;
use self::pins::Statements;
use self::reader::Reader;
use self::relay::Relay;
use self::server::{Server, Snapshots};
pub(crate) use self::turn::common_input;
use self::turn::{Turn, Verdict, need};
use crate::cluster::Cluster;
use crate::lite_set::LiteSet;
pub use crate::observation::Stored;
use crate::observation::{Seen, Subject};
use crate::property::Property;

/// Runs a reference model alongside each node.
#[derive(Debug, Default)]
pub(crate) struct Model {
    machines: LiteMap<usize, Machine>,
    /// The readers that share the links of these clients.
    readers: LiteMap<usize, Machine>,
    disks: LiteMap<usize, Disk>,
    statements: Statements,
    snapshots: Snapshots,
    /// The nodes whose current process has broken a rule while Byzantine.
    excused: LiteSet<usize>,
    /// The round that a server has opened last.
    round: Option<Round>,
    /// The rule that was broken last.
    broken: Option<String>,
    cases: u64,
}

#[derive(Debug)]
enum Machine {
    Server(Box<Server>),
    Aggregator(Box<Aggregator>),
    Relay(Box<Relay>),
    Client(Box<Client>),
    Reader(Box<Reader>),
    /// The node was told to stop. Only a server has duties after that, and keeps its model.
    Stopped,
    /// The node deliberately misapplies the log, or has loaded a state that no model knows.
    Unknown,
}

impl Model {
    fn follow(&mut self, node: usize, step: Step<'_>) -> Verdict {
        let (machines, step, is_shared) = match step {
            Step::Shared(step) => (&mut self.readers, *step, true),
            own => (&mut self.machines, own, false),
        };
        let machine = machines.entry(node).or_insert(Machine::Unknown);
        match (step, &mut *machine) {
            (Step::Server(config), _) => *machine = Machine::Server(Server::new(config).into()),
            (Step::Aggregator(config), _) => *machine = Machine::Aggregator(Aggregator::new(config).into()),
            (Step::Relay(config), _) => *machine = Machine::Relay(Relay::new(config).into()),
            (Step::Client(config), _) => *machine = Machine::Client(Client::new(config).into()),
            (Step::Reader(config), _) => *machine = Machine::Reader(Reader::new(config, is_shared).into()),
            (Step::Took { now, input, effects, wakes }, machine) => {
                let turn = &Turn::new(now, input, effects, wakes);
                if matches!(turn.common, Some(Stop))
                    && !matches!(machine, Machine::Server(_) | Machine::Unknown)
                    && let Machine::Client(client) = core::mem::replace(machine, Machine::Stopped)
                {
                    return client.judge_stop(turn);
                }
                match machine {
                    Machine::Server(server) => server.judge(turn)?,
                    Machine::Aggregator(aggregator) => aggregator.judge(turn)?,
                    Machine::Relay(relay) => relay.judge(turn)?,
                    Machine::Client(client) => client.judge(turn)?,
                    Machine::Reader(reader) => reader.judge(turn)?,
                    Machine::Stopped => need(
                        effects.iter().all(|it| matches!(it, Effect::Stopped)),
                        "acts after it has stopped",
                    )?,
                    Machine::Unknown => {}
                }
            }
            (Step::Serves(log, registry), Machine::Aggregator(aggregator)) => aggregator.serve(log, registry),
            (Step::Allows(clients), Machine::Server(server)) => server.allow(clients),
            (Step::Pending(clients), Machine::Server(server)) => server.admit_pending(clients),
            (Step::AllowsAbsent(most), Machine::Server(server)) => server.allow_absent(most),
            (Step::Allows(clients), Machine::Aggregator(aggregator)) => aggregator.allow(clients),
            (Step::Stated(pins), Machine::Aggregator(aggregator)) => aggregator.state(&pins.by_operator),
            (Step::Pinned(pins), Machine::Client(client)) => client.pin(pins),
            (Step::Pinned(pins), Machine::Reader(reader)) => reader.pin(pins),
            (Step::Resumed(log, round, digest), Machine::Reader(reader)) => reader.resume(log, round, digest),
            (Step::Expects(log, round), Machine::Reader(reader)) => reader.expect(log, round),
            (_, Machine::Server(server)) => {
                let is_known = server.resume(step, node, &mut self.snapshots)?;
                if !is_known {
                    *machine = Machine::Unknown;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Property for Model {
    fn name(&self) -> &'static str {
        "model"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        let mut verdict =
            self.disks.entry(subject.node).or_default().see(now, seen, cluster.is_faulty(subject.node));
        verdict = verdict.and(self.statements.see(subject.node, seen));
        if let Seen::Step(step) = seen {
            self.cases += 1;
            verdict = verdict.and(self.follow(subject.node, step));
        }
        if let Seen::Fact(Fact::RoundOpened { round, .. }) = seen {
            self.round = Some(*round);
        }
        if seen.begins() {
            self.excused.remove(&subject.node);
        }
        if verdict.is_err() && (subject.is_byzantine || self.excused.contains(&subject.node)) {
            self.excused.insert(subject.node);
            // Keep following it unless it misapplies the log: honest servers may install its snapshots.
            if let Seen::Step(Step::Took { input: Input::Server(Committed { .. }), .. }) = seen {
                self.machines.insert(subject.node, Machine::Unknown);
            }
            return Ok(());
        }
        verdict.map_err(|broken| {
            let rule = self.broken.insert(broken.rule());
            let when = self
                .round
                .map_or_else(|| "before the first round".to_owned(), |round| format!("during {round}"));
            format!("{} {broken} ({when}; the rule is at {rule})", subject.name)
        })
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn needs_internals(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn rule(&self) -> Option<String> {
        self.broken.clone()
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        self.machines.is_empty().then_some("only a simulation shows each step of a node")
    }
}
