//! Keeps a server's key change from ending a series.
//!
//! A server sends a routine registration right behind its partial, when nobody knows yet whether a repeat will follow.
//! In a coded instance the leader therefore holds it until the round is finalized, and drops it if the series goes on.
//! The server sends it again behind its next partial. Only one registration is held for each partial, so that of a
//! server which has lost its key waits for at most one retry.

use alloc::collections::{BTreeMap, BTreeSet};

use super::Server;
use crate::checks::Checks;
use crate::committee::OpenRound;
use crate::machine::{Effect, Outbox};
use crate::types::id::PeerId;
use crate::wire::message::Command;

/// Both fields have at most one entry for each server of the open round's roster, and are emptied when it ends.
#[derive(Debug, Default)]
pub(super) struct HeldRegistrations {
    /// The servers that have proposed a partial, and no registration since.
    partials: BTreeSet<PeerId>,
    registrations: BTreeMap<PeerId, Command>,
}

impl HeldRegistrations {
    pub(super) fn partial_proposed(&mut self, server: PeerId, open: Option<&OpenRound>) {
        if open.is_some_and(|open| open.header.params.code().is_some() && open.lists(&server)) {
            self.partials.insert(server);
        }
    }

    /// A link is new, so the next registration may be that of another process.
    pub(super) fn linked(&mut self, server: &PeerId) {
        self.partials.remove(server);
    }
}

impl<C: Checks> Server<C> {
    /// Proposes a command of `server`, unless it is a registration that follows its partial.
    pub(super) fn propose_or_hold(&mut self, server: PeerId, command: Command, out: &mut Outbox) {
        let open = self.committee.open();
        if matches!(&command, Command::SubmitPartial(partial) if open.is_some_and(|open| open.digest == partial.header))
        {
            self.held.partial_proposed(server, open);
        }
        if matches!(command, Command::RegisterServer { .. }) && self.held.partials.remove(&server) {
            self.held.registrations.insert(server, command);
        } else {
            out.push(Effect::Propose(command));
        }
    }

    /// Proposes the held registrations after a finalization that leaves no series, ahead of the next opening.
    pub(super) fn release_registrations(&mut self, out: &mut Outbox) {
        let held = core::mem::take(&mut self.held).registrations;
        if self.leads() && self.committee.series().is_none() {
            held.into_values().for_each(|registration| out.push(Effect::Propose(registration)));
        }
    }
}
