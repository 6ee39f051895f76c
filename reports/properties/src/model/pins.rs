//! Models which statements a node accepts and keeps, and which pins follow from them.
//!
//! The model knows the descriptor and what the operators have signed since. It takes nothing from the node but the
//! sequence numbers that the node reports.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::signatures::descriptor::{Pins, Statement};
use zipnet_core::step::Step;
use zipnet_core::types::id::PeerId;
use zipnet_facts::Fact;

use super::turn::{Verdict, need};
use crate::Seen;

type Servers = BTreeSet<PeerId>;

#[derive(Debug, Default)]
pub(super) struct Statements {
    /// The servers of every statement, by operator and sequence number.
    signed: BTreeMap<PeerId, BTreeMap<u64, Servers>>,
    /// The processes that have a descriptor.
    processes: BTreeMap<usize, Process>,
    /// By node and operator: the newest statement that is certainly on the node's disk.
    stored: BTreeMap<(usize, PeerId), u64>,
}

#[derive(Debug)]
struct Process {
    /// By operator: whether this process has accepted a statement. Until then it may hold a newer one than is known to
    /// be stored, because its predecessor may have ended between the write and the report.
    operators: BTreeMap<PeerId, bool>,
    min_operators: usize,
    local: Servers,
}

impl Statements {
    pub(super) fn see(&mut self, node: usize, seen: Seen<'_>) -> Verdict {
        match seen {
            Seen::Started(_) => _ = self.processes.remove(&node),
            Seen::DiskLost => self.stored.retain(|(owner, _), _| *owner != node),
            Seen::Declared(statement) => self.add(statement),
            Seen::Described { operators, pins } => {
                for statement in operators.statements() {
                    self.add(statement);
                    let stored = self.stored.entry((node, statement.operator)).or_default();
                    *stored = statement.declares.sequence.max(*stored);
                }
                let process = Process {
                    operators: operators.statements().map(|statement| (statement.operator, false)).collect(),
                    min_operators: operators.min_operators() as usize,
                    local: pins.clone(),
                };
                self.processes.insert(node, process);
            }
            Seen::Fact(Fact::StatementAccepted { operator, sequence, servers }) => {
                let Some(process) = self.processes.get_mut(&node) else { return Ok(()) };
                let signed = self.signed.get(operator).and_then(|all| all.get(sequence));
                need(
                    process.operators.insert(*operator, true).is_some()
                        && signed.is_some_and(|it| it.iter().eq(servers)),
                    "accepts a statement that none of its operators has signed",
                )?;
                need(
                    self.stored.insert((node, *operator), *sequence) < Some(*sequence),
                    "accepts a statement that is not newer than its stored one",
                )?;
            }
            Seen::Step(Step::Pinned(pins)) => {
                let process =
                    self.processes.get(&node).ok_or("takes pins from a descriptor that it does not have")?;
                need(
                    self.may_hold(node, process).iter().any(|held| process.pins(held) == *pins),
                    "has pins that do not follow from the statements that it has stored",
                )?;
            }
            _ => {}
        }
        Ok(())
    }

    fn add(&mut self, Statement { operator, declares, .. }: &Statement) {
        self.signed.entry(*operator).or_default().insert(declares.sequence, declares.servers.clone());
    }

    /// Every combination of one statement per operator that the process may hold.
    fn may_hold(&self, node: usize, process: &Process) -> BTreeSet<Vec<&Servers>> {
        process.operators.iter().fold(BTreeSet::from([Vec::new()]), |combinations, (operator, is_known)| {
            let oldest = self.stored.get(&(node, *operator)).copied().unwrap_or_default();
            let possible = self.signed[operator].range(oldest..=if *is_known { oldest } else { u64::MAX });
            let extended = possible.flat_map(|(_, servers)| {
                combinations.iter().map(move |held| [held.as_slice(), &[servers]].concat())
            });
            extended.collect()
        })
    }
}

impl Process {
    fn pins(&self, held: &[&Servers]) -> Pins {
        let by_operator: Vec<Servers> =
            held.iter().filter(|servers| !servers.is_empty()).map(|it| (*it).clone()).collect();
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
    use super::*;
    use crate::Start;
    use crate::sample::{descriptor, statement};

    fn start(model: &mut Statements) {
        model.see(0, Seen::Started(Start::default())).unwrap();
        model
            .see(0, Seen::Described { operators: &descriptor(statement(1, 1)), pins: &Servers::new() })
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
        model.see(0, Seen::Declared(&statement(2, 2))).unwrap();
        assert!(!accepts(&mut model, 2, 3) && !accepts(&mut model, 3, 2));
        assert!(accepts(&mut model, 2, 2) && !accepts(&mut model, 1, 1));
    }

    #[test]
    fn an_accepted_statement_holds_until_the_disk_is_lost() {
        let mut model = Statements::default();
        start(&mut model);
        assert!(pins(&mut model, 1) && !pins(&mut model, 2));
        model.see(0, Seen::Declared(&statement(2, 2))).unwrap();
        assert!(accepts(&mut model, 2, 2));
        start(&mut model);
        assert!(pins(&mut model, 2) && !pins(&mut model, 1));
        model.see(0, Seen::DiskLost).unwrap();
        start(&mut model);
        assert!(pins(&mut model, 1));
    }
}
