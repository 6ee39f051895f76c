//! Stores, uses and passes on the statements of a descriptor's operators.
//!
//! A statement takes effect only once it is on disk, unless that is full, so that a replay after a restart cannot restore
//! an older one. Requests are triggered by links and a timer, never by a pending message, so they do not reveal authors.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use zipnet_core::signatures::descriptor::{Invalid, Operators, Statement};
use zipnet_core::types::id::{Digest, PeerId, Role};

use super::Endpoint;
use super::inbox::LoopEvent;
use crate::config::Part;
use crate::config::descriptor::{STATEMENTS_FILE, address_hints};
use crate::connection::frame::Frame;
use crate::control::Distribution;
use crate::endpoint::driver::Driver;
use crate::event::Event;
use crate::host::{Files, Host};
use crate::state_files::statement_store::{Statements, may_stay_unsaved};

/// How long a reader with an outdated descriptor ignores records while it fetches newer statements. It requests those
/// records again later.
const CATCH_UP: Duration = Duration::from_secs(2);

impl<H: Host> Endpoint<H> {
    /// The servers that the operators name.
    pub fn stated_servers(&self) -> impl Iterator<Item = PeerId> + '_ {
        let statements = self.statements.iter().flat_map(|statements| statements.current.held());
        statements.flat_map(|statement| statement.declares.servers.iter().copied())
    }

    /// Tells a peer which statements this node has.
    pub(super) fn request_statements(&self, peer: &PeerId) {
        if let Some(statements) = &self.statements {
            self.links.send_frame(peer, &Frame::StatementsKnown(statements.current.sequences()));
            self.links.send_frame(
                peer,
                &Frame::StatementDigests(statements.current.held().map(identify).collect()),
            );
        }
    }

    /// Sends a peer the statements that have the sequence numbers of its own, but other contents.
    pub(super) fn statement_digests(&self, peer: PeerId, theirs: &BTreeSet<(PeerId, u64, Digest)>) {
        for statement in self.statements.iter().flat_map(|statements| statements.current.held()) {
            let own @ (operator, sequence, _) = identify(statement);
            let same_number =
                (operator, sequence, Digest([0; 32]))..=(operator, sequence, Digest([0xff; 32]));
            if theirs.range(same_number).next().is_some() && !theirs.contains(&own) {
                self.links.send_frame(&peer, &Frame::Statement(Box::new(statement.clone())));
            }
        }
    }

    /// Sends a peer the statements that are newer than its own.
    pub(super) fn statements_known(&mut self, peer: PeerId, sequences: BTreeMap<PeerId, u64>) {
        let Some(statements) = &mut self.statements else { return };
        for statement in statements.current.held() {
            if sequences.get(&statement.operator).is_some_and(|theirs| *theirs < statement.declares.sequence)
            {
                self.links.send_frame(&peer, &Frame::Statement(Box::new(statement.clone())));
            }
        }
        if self.links.hello(&peer).is_some_and(|hello| hello.role != Role::Client) {
            statements.reported.retain(|peer, _| self.links.is_linked(peer));
            statements.reported.insert(peer, sequences);
            if statements.is_behind() {
                statements.catch_up_until.get_or_insert(self.host.now().after(CATCH_UP));
            }
        }
    }

    pub(super) fn statement_received(&mut self, peer: PeerId, statement: Statement) {
        let (operator, sequence) = (statement.operator, statement.declares.sequence);
        match self.offer_statement(statement) {
            // The peer may have a descriptor with other operators.
            None | Some(Err(Invalid::UnknownOperator(_))) => {}
            Some(Err(invalid)) => self.rejected("statement", invalid.name(), peer),
            Some(Ok(_)) => {
                if let Some(reported) = self.statements.as_mut().and_then(|it| it.reported.get_mut(&peer)) {
                    reported.entry(operator).and_modify(|known| *known = sequence.max(*known));
                }
            }
        }
    }

    /// Starts to store a statement, and returns whether it is new. `None` without a descriptor.
    pub(super) fn offer_statement(&mut self, statement: Statement) -> Option<Result<bool, Invalid>> {
        let taken = self.statements.as_mut()?.newest.merge(statement, self.host.checks());
        self.save_statements();
        Some(taken)
    }

    fn save_statements(&mut self) {
        self.save_statements_if(|statements| statements.newest != statements.current);
    }

    /// Repeats a write for which the disk was full.
    pub(super) fn retry_saving_statements(&mut self) {
        self.save_statements_if(|statements| statements.awaits_space);
    }

    fn save_statements_if(&mut self, is_due: fn(&Statements) -> bool) {
        let Some(statements) = self.statements.as_mut().filter(|it| !it.is_saving() && is_due(it)) else {
            return;
        };
        statements.saving = Some(statements.newest.clone());
        let text = statements.text();
        self.save(STATEMENTS_FILE, text, LoopEvent::StatementsSaved);
    }

    pub(super) fn statements_saved(&mut self, driver: &mut dyn Driver<H>, result: io::Result<()>) {
        let Some(statements) = &mut self.statements else { return };
        let saved = statements.saving.take().expect("a write ended without being started");
        let is_repeated = saved == statements.current;
        match result {
            Ok(()) => statements.awaits_space = false,
            Err(_) if is_repeated => {}
            Err(why) if may_stay_unsaved(&self.config, &why) => {
                statements.awaits_space = true;
                self.host.observe(Event::FileFailed(format!(
                    "failed to save a new operator statement: {why}; this node uses it, but forgets it if it restarts \
                     before the disk has room"
                )));
            }
            Err(why) => {
                // This node is behind, so it asks again in the next announce interval.
                statements.newest = statements.current.clone();
                return self.host.observe(Event::Warned(format!(
                    "a new operator statement is not used, because it could not be saved: {why}"
                )));
            }
        }
        if is_repeated {
            return self.save_statements();
        }

        let before = core::mem::replace(&mut statements.current, saved.clone());
        if !statements.is_behind() {
            statements.catch_up_until = None;
        }
        for (operator, sequence) in saved.sequences() {
            if before.held_of(&operator).eq(saved.held_of(&operator)) {
                continue;
            }
            let servers = saved.servers_of(&operator).into_iter().collect();
            self.host.observe(Event::StatementAccepted { operator, sequence, servers });
            // The sender of a conflicting statement lacks the one that this node had.
            for statement in saved.held_of(&operator) {
                let frame = Frame::Statement(Box::new(statement.clone()));
                self.links.linked().for_each(|(peer, _)| self.links.send_frame(peer, &frame));
            }
        }
        if !self.host.files().is_persistent() {
            self.host.observe(Event::Warned(
                "the descriptor is outdated, and without a state folder the newer operator statement is forgotten at \
                 a restart: get the current descriptor, or set a state folder"
                    .to_owned(),
            ));
        }
        self.use_statements(driver, &saved);
        self.stay_active(self.host.now());
        self.save_statements();
    }

    /// Gives the driver the statements that this node starts with.
    pub(super) fn use_stored_statements(&mut self, driver: &mut dyn Driver<H>) {
        if let Some(statements) = &self.statements {
            self.use_statements(driver, &statements.current.clone());
        }
    }

    fn use_statements(&mut self, driver: &mut dyn Driver<H>, now: &Operators) {
        driver.statements_changed(&self.host, now);
        // A server's bootstrap peers decide which log it joins, so only clients and readers take addresses from
        // statements.
        if self.own.role == Role::Client {
            let hints = address_hints(now);
            self.bootstrap =
                self.own_bootstrap.iter().filter(|first| !hints.contains(first)).cloned().collect();
            self.bootstrap.extend(hints);
            self.config.bootstrap.clone_from(&self.bootstrap);
        }
        for warning in self.statements.iter().flat_map(Statements::warnings) {
            self.host.observe(Event::Warned(warning));
        }
        if now.is_suspended() {
            self.host.observe(Event::Warned(format!(
                "too many operators have resigned: {} still name servers, and the descriptor requires {}. Clients and \
                 readers accept no round until they get a new descriptor",
                now.active().count(),
                now.min_operators()
            )));
        }
    }

    /// Whether this node is a reader that would reject current records for its outdated pins, and is about to get new
    /// ones.
    pub(super) fn reader_awaits_statements(&self) -> bool {
        let waits =
            |it: &Statements| it.catch_up_until.is_some_and(|end| self.host.now() < end) && it.is_behind();
        matches!(self.config.part, Part::Reader(_)) && self.statements.as_ref().is_some_and(waits)
    }

    pub(super) fn distribution(&self) -> Option<Distribution> {
        let statements = self.statements.as_ref()?;
        let linked = statements
            .reported
            .iter()
            .filter_map(|(peer, sequences)| Some((*peer, (self.links.hello(peer)?.role, sequences.clone()))));
        Some(Distribution { operators: statements.current.clone(), peers: linked.collect() })
    }
}

/// A statement's entry in [`Frame::StatementDigests`].
fn identify(statement: &Statement) -> (PeerId, u64, Digest) {
    (statement.operator, statement.declares.sequence, statement.digest())
}
