//! The edits of pending members, addresses, statements and operators.

use zipnet_core::checks::Strict;
use zipnet_core::signatures::descriptor::{Declaration, Operators, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_link::config::descriptor::Descriptor;

use super::Description;
use super::merge::address_key;
use crate::deployment::rules::error::Error;
use crate::deployment::rules::node::{Kind, Node};
use crate::descriptor::adoption::adopt;

/// A key in [`Description::revisions`] that stored descriptions may have. It has no meaning.
pub(crate) const PENDING: &str = "pending";

/// The key in [`Description::revisions`] that shows that the operators have chosen who may read.
pub(crate) const PRIVATE: &str = "private";

impl Description {
    /// False only for a deployment from before private ones existed. It stays public until its operators choose.
    pub(crate) fn has_chosen_audience(&self) -> bool {
        self.descriptor.is_private || self.revisions.contains_key(PRIVATE)
    }

    /// Records that the descriptor's audience is the operators' choice.
    pub(crate) fn confirm_audience(&mut self) {
        if !self.has_chosen_audience() {
            self.raise_revisions([(PRIVATE.to_owned(), 1)]);
        }
    }

    /// Adds a member that does not count yet. A present member stays as it is.
    pub(crate) fn admit_pending(&mut self, member: PeerId) -> Result<(), Error> {
        if !self.members.contains(&member) {
            self.admit(Node::new(Kind::Client, member, None))?;
            self.pending.insert(member);
        }
        Ok(())
    }

    /// Makes a member count for the floor.
    pub(crate) fn count(&mut self, member: PeerId) -> Result<(), Error> {
        self.pending.remove(&member);
        if self.members.contains(&member) { Ok(()) } else { Err(Error::NoMember(member)) }
    }

    /// Restores which members count in `own`. A newcomer is pending even if the sender has counted it.
    pub(crate) fn keep_counted(&mut self, own: &Self) {
        self.pending = &self.members - &own.counted();
    }

    pub(crate) fn relocate(&mut self, peer: PeerId, address: &str) -> Result<(), Error> {
        self.check_unused(address, Some(peer))?;
        let node = self.nodes.iter_mut().find(|node| node.peer == peer).ok_or(Error::NoAddress)?;
        node.address = Some(address.to_owned());
        Ok(())
    }

    /// Fails if an archive, or a node other than `own`, has this address.
    pub(crate) fn check_unused(&self, address: &str, own: Option<PeerId>) -> Result<(), Error> {
        let others =
            self.nodes.iter().filter(|node| Some(node.peer) != own).filter_map(|node| node.address.as_ref());
        let is_same =
            |other: &String| other.trim_end_matches('/').eq_ignore_ascii_case(address.trim_end_matches('/'));
        if others.chain(&self.descriptor.archives).any(is_same) { Err(Error::AddressInUse) } else { Ok(()) }
    }

    /// The present addresses of the nodes that have moved away from where a statement has them.
    pub(crate) fn moved_from(&self, declares: &Declaration) -> Vec<(PeerId, String)> {
        let moved = |node: &Node| {
            let (stated, present) = (declares.addresses.get(&node.peer)?, node.address.as_ref()?);
            (stated != present && self.revisions.contains_key(&address_key(node)))
                .then(|| (node.peer, present.clone()))
        };
        self.nodes.iter().filter_map(moved).collect()
    }

    /// The content of the statement that follows this one, before any further edit.
    pub(crate) fn next_declaration(&self, mut declares: Declaration) -> Result<Declaration, Error> {
        declares.sequence = declares.sequence.checked_add(1).ok_or(Error::LastSequence)?;
        declares.addresses.extend(self.moved_from(&declares));
        Ok(declares)
    }

    pub(crate) fn plan_statement(&mut self, statement: &Statement) -> Result<(), Error> {
        let sequence = statement.declares.sequence;
        adopt(&mut self.planned, statement)?
            .map_or(Ok(()), |newer| Err(Error::OutdatedStatement { sequence, newer }))
    }

    /// Plans a statement, and adds and removes servers as it says.
    pub(crate) fn follow(&mut self, statement: &Statement) -> Result<(), Error> {
        let before = self.pins();
        self.plan_statement(statement)?;
        let after = self.pins();
        let has_successor = after.difference(&before).any(|server| self.node(*server).is_none());
        after
            .difference(&before)
            .try_for_each(|server| self.admit(Node::new(Kind::Server, *server, None)))?;
        // A replaced server stays listed until its successor has joined.
        for server in before.difference(&after).filter(|_| !has_successor) {
            self.remove(*server, &self.name(*server));
        }
        Ok(())
    }

    /// Adds an operator with the servers of its first statement. If all operators were required, they still are.
    pub(crate) fn add_operator(&mut self, statement: &Statement) -> Result<(), Error> {
        let Statement { operator, declares, .. } = statement;
        self.check_instance(&declares.instance)?;
        let is_known = |server: &PeerId| self.kind_of(*server).is_some() || self.is_removed(*server);
        if self.planned.get(operator).is_some() {
            return Err(Error::KnownOperator(*operator));
        } else if statement.resigns() || declares.servers.iter().any(is_known) {
            return Err(Error::NoNewServer);
        }
        let (floor, present) = (self.planned.min_operators(), self.descriptor.operators.statements());
        let floor = (floor as usize != present.len()).then_some(floor);
        let statements = present.chain([statement]).cloned().collect();
        self.set_operators(statements, floor)?;
        self.follow_statements()
    }

    /// Drops an operator with its servers, which needs no signature of that operator.
    pub(crate) fn remove_operator(&mut self, key: PeerId) -> Result<(), Error> {
        let servers = &self.planned.servers_of(&key) | &self.descriptor.operators.servers_of(&key);
        let others = Vec::from_iter(
            self.descriptor.operators.statements().filter(|other| other.operator != key).cloned(),
        );
        let floor = Some(self.planned.min_operators()).filter(|floor| *floor as usize <= others.len());
        self.set_operators(others, floor)?;
        // Its statement may also have named the server of another operator.
        for server in &servers - &self.pins() {
            if !self.is_published(server) {
                self.remove(server, &self.name(server));
            }
        }
        Ok(())
    }

    fn set_operators(&mut self, statements: Vec<Statement>, floor: Option<u32>) -> Result<(), Error> {
        let operators = Operators::new(self.planned.instance().clone(), statements, floor, &Strict)?;
        self.set_descriptor(Descriptor { operators, ..self.descriptor.clone() })
    }
}
