//! Keeps a server's key change from ending a series, or the next round.
//!
//! A server sends a routine registration right behind its partial, when nobody knows yet whether a repeat will follow.
//! In a coded instance the leader therefore holds it until the round is finalized, and drops it if the series goes on.
//! In any instance, it drops one that arrives after that round has ended. The server sends it again behind its next
//! partial. This concerns only the proposal directly after a partial, so a server that has lost its key waits for at
//! most one retry.

use alloc::collections::BTreeMap;

use super::Server;
use crate::checks::Checks;
use crate::machine::{Effect, Outbox};
use crate::types::id::{Digest, PeerId};
use crate::wire::message::Command;

#[derive(Debug, Default)]
pub(super) struct HeldRegistrations {
    /// The rostered servers whose last proposal was a partial, with its header.
    partials: BTreeMap<PeerId, Digest>,
    /// Emptied when the open round ends.
    registrations: BTreeMap<PeerId, Command>,
}

impl HeldRegistrations {
    pub(super) fn partial_proposed(&mut self, server: PeerId, header: Digest) {
        self.partials.insert(server, header);
    }

    /// A link is new, so the next registration may be that of another process.
    pub(super) fn linked(&mut self, server: &PeerId) {
        self.partials.remove(server);
    }
}

impl<C: Checks> Server<C> {
    /// Proposes a command of `server`, unless it is a registration that follows its partial.
    pub(super) fn propose_or_hold(&mut self, server: PeerId, command: Command, out: &mut Outbox) {
        let round =
            |header| self.committee.open().filter(|open| open.digest == header && open.lists(&server));
        match (&command, self.held.partials.remove(&server).map(round)) {
            (Command::RegisterServer { .. }, Some(None)) => return,
            (Command::RegisterServer { .. }, Some(Some(open))) if open.header.params.code().is_some() => {
                self.held.registrations.insert(server, command);
                return;
            }
            (Command::SubmitPartial(partial), _) if round(partial.header).is_some() => {
                self.held.partial_proposed(server, partial.header);
            }
            _ => {}
        }
        out.push(Effect::Propose(command));
    }

    /// Proposes the held registrations after a finalization that leaves no series, ahead of the next opening.
    pub(super) fn release_registrations(&mut self, out: &mut Outbox) {
        let held = core::mem::take(&mut self.held.registrations);
        if self.leads() && self.committee.series().is_none() {
            held.into_values().for_each(|registration| out.push(Effect::Propose(registration)));
        }
    }
}
