//! Models which statements a node accepts and keeps, and which pins follow from them.
//!
//! The model knows the descriptor and what the operators have signed since. It takes nothing from the node but the
//! sequence numbers that the node reports and, if an operator has signed several statements with one, which of them.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::machine::Input;
use zipnet_core::signatures::descriptor::{Pins, Statement};
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_facts::Fact;

use super::turn::{Verdict, common_input, need};
use crate::observation::{Fault, Request, Seen, Setting};

type Servers = BTreeSet<PeerId>;

#[derive(Debug, Default)]
pub(super) struct Statements {
    /// The servers of every statement, by operator, sequence number and digest.
    signed: LiteMap<PeerId, LiteMap<u64, LiteMap<Digest, Servers>>>,
    /// The processes that have a descriptor.
    processes: LiteMap<usize, Process>,
    /// By node and operator: the newest statement that is certainly on the node's disk.
    stored: LiteMap<(usize, PeerId), u64>,
}

#[derive(Debug)]
struct Process {
    /// By operator: the servers of what this process has accepted last. Until then it may hold a newer statement than is
    /// known to be stored, because its predecessor may have ended between the write and the report.
    operators: LiteMap<PeerId, Option<Servers>>,
    /// By operator and sequence number: how many statements this process has accepted.
    accepted: LiteMap<(PeerId, u64), usize>,
    min_operators: usize,
    local: Servers,
    /// The state machines that need pins, and whether each has those of the newest accepted statement.
    is_pinned: LiteMap<PinnedMachine, bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PinnedMachine {
    /// The node's client or reader.
    Own,
    /// The reader that shares a client's links.
    Shared,
}

impl Statements {
    pub(super) fn see(&mut self, node: usize, seen: Seen<'_>) -> Verdict {
        match seen {
            Seen::Started(_) => _ = self.processes.remove(&node),
            Seen::Fault(Fault::DiskLost) => self.stored.retain(|(owner, _), _| *owner != node),
            Seen::Setting(Setting::StoredStatements(kept)) => {
                self.stored.retain(|(owner, _), _| *owner != node);
                for statement in kept {
                    let stored = self.stored.entry((node, statement.operator)).or_default();
                    *stored = statement.declares.sequence.max(*stored);
                }
            }
            Seen::Request(Request::Statement(statement)) => self.add(statement),
            Seen::Setting(Setting::Descriptor { operators, pins }) => {
                let mut accepted_servers = LiteMap::new();
                for statement in operators.statements() {
                    accepted_servers.insert(statement.operator, None);
                    self.add(statement);
                    let stored = self.stored.entry((node, statement.operator)).or_default();
                    *stored = statement.declares.sequence.max(*stored);
                }
                let process = Process {
                    operators: accepted_servers,
                    accepted: LiteMap::new(),
                    min_operators: operators.min_operators() as usize,
                    local: pins.clone(),
                    is_pinned: LiteMap::new(),
                };
                self.processes.insert(node, process);
            }
            Seen::Fact(Fact::StatementAccepted { operator, sequence, servers }) => {
                let Some(process) = self.processes.get_mut(&node) else { return Ok(()) };
                let signed = self.signed.get(operator).and_then(|all| all.get(sequence));
                let servers: Servers = servers.iter().copied().collect();
                let names_them =
                    |is_pair| signed.is_some_and(|it| unions(it, is_pair).any(|it| it == servers));
                need(
                    (names_them(false) || names_them(true))
                        && process.operators.insert(*operator, Some(servers.clone())).is_some(),
                    "accepts a statement that none of its operators has signed",
                )?;
                process.is_pinned.iter_mut().for_each(|(_, is_pinned)| *is_pinned = false);

                let accepted = process.accepted.entry((*operator, *sequence)).or_default();
                *accepted += 1;
                let stored = self.stored.insert((node, *operator), *sequence);
                // Each acceptance adds a statement.
                let is_another = names_them(true) && Some(*accepted) <= signed.map(LiteMap::len);
                need(
                    stored < Some(*sequence) || stored == Some(*sequence) && is_another,
                    "accepts a statement that is not newer than its stored one",
                )?;
            }
            Seen::Step(Step::Shared(step)) => self.follow_machine(node, PinnedMachine::Shared, *step)?,
            Seen::Step(step) => self.follow_machine(node, PinnedMachine::Own, step)?,
            _ => {}
        }
        Ok(())
    }

    fn follow_machine(&mut self, node: usize, machine: PinnedMachine, step: Step<'_>) -> Verdict {
        match step {
            Step::Client(_) | Step::Reader(_) => self.set_pinned(node, machine, false),
            Step::Pinned(pins) => {
                let process =
                    self.processes.get(&node).ok_or("takes pins from a descriptor that it does not have")?;
                need(
                    self.may_hold(node, process).iter().any(|held| process.pins(held) == *pins),
                    "has pins that do not follow from the statements that it has stored",
                )?;
                self.set_pinned(node, machine, true);
            }
            Step::Took { input, .. } if matches!(common_input(input), Some(Input::Received { .. })) => {
                let is_pinned = self.processes.get(&node).and_then(|process| process.is_pinned.get(&machine));
                need(
                    is_pinned != Some(&false),
                    "handles a message without the pins of its newest statement",
                )?;
            }
            _ => {}
        }
        Ok(())
    }

    fn set_pinned(&mut self, node: usize, machine: PinnedMachine, is_pinned: bool) {
        if let Some(process) = self.processes.get_mut(&node) {
            process.is_pinned.insert(machine, is_pinned);
        }
    }

    fn add(&mut self, statement @ Statement { operator, declares, .. }: &Statement) {
        let same_number = self.signed.entry(*operator).or_default().entry(declares.sequence).or_default();
        same_number.insert(statement.digest(), declares.servers.clone());
    }

    /// Every combination of the operators' servers that the process may hold.
    fn may_hold(&self, node: usize, process: &Process) -> BTreeSet<Vec<Servers>> {
        process.operators.iter().fold(BTreeSet::from([Vec::new()]), |combinations, (operator, accepted)| {
            let oldest = self.stored.get(&(node, *operator)).copied().unwrap_or_default();
            let signed = self.signed[operator]
                .iter()
                .filter(|(sequence, _)| **sequence >= oldest && accepted.is_none());
            let possible = signed.flat_map(|(_, it)| unions(it, false).chain(unions(it, true)));
            let extended = possible.chain(accepted.clone()).flat_map(|servers| {
                combinations.iter().map(move |held| held.iter().chain([&servers]).cloned().collect())
            });
            extended.collect()
        })
    }
}

/// The servers of each of these statements, or of each pair of them.
fn unions(statements: &LiteMap<Digest, Servers>, is_pair: bool) -> impl Iterator<Item = Servers> {
    statements.iter().flat_map(move |(digest, one)| {
        let others = statements
            .iter()
            .filter(move |(other, _)| if is_pair { *other > digest } else { *other == digest });
        others.map(move |(_, other)| one | other)
    })
}

impl Process {
    fn pins(&self, held: &[Servers]) -> Pins {
        let by_operator: Vec<Servers> = held.iter().filter(|servers| !servers.is_empty()).cloned().collect();
        let servers: Servers = by_operator.iter().flatten().chain(&self.local).copied().collect();
        Pins {
            servers: servers.into_iter().collect(),
            suspended: by_operator.len() < self.min_operators,
            by_operator,
            local: self.local.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::machine::Outbox;
    use zipnet_core::step;
    use zipnet_core::types::time::Time;

    use super::*;
    use crate::observation::Start;
    use crate::sample::{descriptor, statement};

    fn start(model: &mut Statements) {
        model.see(0, Seen::Started(Start::default())).unwrap();
        model
            .see(
                0,
                Seen::Setting(Setting::Descriptor {
                    operators: &descriptor(statement(1, 1)),
                    pins: &Servers::new(),
                }),
            )
            .unwrap();
    }

    fn accepts(model: &mut Statements, sequence: u64, server: u8) -> bool {
        let (operator, servers) = (statement(sequence, server).operator, vec![PeerId([server; 32])]);
        model.see(0, Seen::Fact(&Fact::StatementAccepted { operator, sequence, servers })).is_ok()
    }

    fn pins(model: &mut Statements, server: u8) -> bool {
        model
            .see(0, Seen::Step(Step::Pinned(&descriptor(statement(1, server)).pins(&Servers::new()))))
            .is_ok()
    }

    #[test]
    fn a_node_accepts_only_signed_statements_in_rising_order() {
        let mut model = Statements::default();
        start(&mut model);
        model.see(0, Seen::Request(Request::Statement(&statement(2, 2)))).unwrap();
        assert!(!accepts(&mut model, 2, 3) && !accepts(&mut model, 3, 2));
        assert!(accepts(&mut model, 2, 2) && !accepts(&mut model, 1, 1));
    }

    #[test]
    fn a_shared_reader_needs_the_pins_of_each_statement() {
        let mut model = Statements::default();
        start(&mut model);
        let input = step::Input::Common(Input::Received { from: PeerId([9; 32]), bytes: vec![0].into() });
        let took = Step::Took { now: Time(0), input: &input, effects: &Outbox::new(), wakes: Time::NEVER };
        let mut see = |step: Step<'_>| model.see(0, Seen::Step(Step::Shared(&step))).is_ok();
        assert!(see(Step::Pinned(&descriptor(statement(1, 1)).pins(&Servers::new()))));
        assert!(see(took));

        model.see(0, Seen::Request(Request::Statement(&statement(2, 2)))).unwrap();
        assert!(accepts(&mut model, 2, 2) && pins(&mut model, 2));
        model.see(0, Seen::Step(took)).unwrap();
        model.see(0, Seen::Step(Step::Shared(&took))).expect_err("only the client has the new pins");
    }

    #[test]
    fn a_conflicting_statement_only_adds_pins() {
        let mut model = Statements::default();
        start(&mut model);
        model.see(0, Seen::Request(Request::Statement(&statement(1, 2)))).unwrap();
        assert!(!accepts(&mut model, 1, 2));
        let (operator, servers) = (statement(1, 1).operator, vec![PeerId([1; 32]), PeerId([2; 32])]);
        let pair = Fact::StatementAccepted { operator, sequence: 1, servers };
        model.see(0, Seen::Fact(&pair)).unwrap();
        assert!(!pins(&mut model, 1) && !pins(&mut model, 2));
        model.see(0, Seen::Fact(&pair)).expect_err("the pair is not new");
    }

    #[test]
    fn an_accepted_statement_holds_until_the_disk_is_lost() {
        let mut model = Statements::default();
        start(&mut model);
        assert!(pins(&mut model, 1) && !pins(&mut model, 2));
        model.see(0, Seen::Request(Request::Statement(&statement(2, 2)))).unwrap();
        assert!(accepts(&mut model, 2, 2));
        start(&mut model);
        assert!(pins(&mut model, 2) && !pins(&mut model, 1));
        model.see(0, Seen::Fault(Fault::DiskLost)).unwrap();
        start(&mut model);
        assert!(pins(&mut model, 1));
    }
}
