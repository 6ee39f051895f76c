//! A server's part in membership: its registration, testimony about dead servers, client refusals, and graceful stop.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::{Server, Stopping, Want};
use crate::checks::{Check, Checks};
use crate::committee::{self, Committee, OpenRound};
use crate::crypto::pad::PadParty;
use crate::machine::{Effect, Job, Outbox};
use crate::signatures::signed::Attributed;
use crate::types::id::{Epoch, LogId, PeerId, Role};
use crate::types::time::Time;
use crate::wire::message::{AnnouncedState, Announcement, Command, Message};
use crate::wire::registry::ClientRegistry;

impl<C: Checks> Server<C> {
    /// Keeps a server's own departure or farewell until the log has it, because that server may exit before there is a
    /// leader.
    pub(super) fn entrust(&mut self, from: PeerId, command: &Command) {
        let (Command::DepartServer(announcement) | Command::RetireServer(announcement)) = command else {
            return;
        };
        let fits = match announcement.standing {
            AnnouncedState::Registered => false,
            AnnouncedState::Departed => matches!(command, Command::DepartServer(_)),
            AnnouncedState::Leaving => matches!(command, Command::RetireServer(_)),
        };
        let is_own = announcement.server == from;
        if fits
            && is_own
            && is_missing(&self.committee, announcement)
            && let Ok(announcement) = announcement.verified(&self.checks)
        {
            self.entrusted.insert(from, announcement.cloned());
        }
    }

    /// Proposes this server's departure or farewell. If no leader is linked or the log is slow to show it, also sends
    /// it to the other linked servers.
    pub(super) fn say_farewell(&self, command: Command, out: &mut Outbox) {
        let is_away = |leader: PeerId| leader != self.config.me && !self.links.contains_key(&leader);
        let resend = self.config.resend;
        let is_late = self.stopping.is_some_and(|stopping| stopping.since.after(resend) <= self.now);
        if self.leader.is_none_or(is_away) || is_late {
            let others = self.links.iter().filter(|(peer, _)| self.leader != Some(**peer));
            for (peer, _) in others.filter(|(_, role)| **role == Role::Server) {
                out.send(*peer, &Message::Propose(command.clone()));
            }
        }
        out.push(Effect::Propose(command));
    }

    /// Asks the linked servers to testify about a server that the operator has declared dead.
    pub(super) fn report_dead(&self, server: PeerId, out: &mut Outbox) {
        let servers = self.links.iter().filter(|(_, role)| **role == Role::Server);
        out.send_all(servers.map(|(peer, _)| peer), &Message::TestifyWanted { server });
    }

    /// Whether this server should testify that another is dead. That one must be unreachable, and either leaving,
    /// declared dead by the operator, or reported dead long enough ago. A leaving server that has lost its vote also
    /// counts.
    pub(super) fn is_gone(&self, server: &PeerId, known: &committee::Server) -> bool {
        let linked = self.links.contains_key(server);
        // A departed server has no address at which it could be probed.
        let unreachable = self.detector.is_unreachable(server) || (!known.takes_part() && !linked);
        let declared = self.detector.is_suspected(server, self.now);
        // A leaving server that has lost its vote receives no more entries, even if linked, and never regains the vote.
        let left = known.standing == AnnouncedState::Leaving
            && (!linked && unreachable || !self.committee.voters().contains(server));
        left || (declared && (unreachable || !self.checks.enforce(Check::ProbedDead)))
    }

    /// The next refusal or withdrawal that brings the log in line with the operator's list. They are proposed one at a
    /// time, because each carries the server's next counter.
    pub(super) fn want_refusal(&self) -> Option<Want> {
        let (committee, me) = (&self.committee, &self.config.me);
        // A pending header signature may already use the remaining quota, and a refusal could make it exceed that.
        let signs = |open: &OpenRound| open.lists(me) && !open.signatures.contains_key(me);
        if !self.caught_up || self.stopping.is_some() || committee.open().is_some_and(signs) {
            return None;
        }
        let refused: BTreeSet<_> = committee.refused_by(me).collect();
        let registered = |client: &&PeerId| committee.clients().get(client).is_some();
        let next = self.unwanted.iter().filter(|client| !refused.contains(client)).find(registered);
        let room = || committee.kept_out_by(me).len() < self.refused_max(committee.clients().len());
        let withdrawn = || refused.iter().find(|client| !self.unwanted.contains(*client));
        let refuse = next.filter(|_| room()).map(|client| Want::Refuse(*client));
        refuse.or_else(|| withdrawn().map(|client| Want::Withdraw(**client)))
    }

    /// Stores a client's attestation result, unless the client has since left the registry or changed its key.
    pub(super) fn client_judged(&mut self, client: PadParty, admitted: bool) {
        if !is_registered(self.committee.clients(), &client) {
            return;
        }
        self.judged.insert(client, admitted);
        // The header signature may be waiting for this result.
        let unsigned = self.promises.current().filter(|promise| promise.signature.is_none());
        if let Some(promise) = unsigned {
            self.tried.remove(&Want::SignHeader(promise.header));
        }
    }

    /// Drops the attestation results of clients that are in neither the current registry nor the open round's.
    pub(super) fn forget_clients(&mut self) {
        let (clients, open) = (self.committee.clients(), self.committee.open());
        // The open round uses the registry as it was at the opening.
        let is_open = |client: &PadParty| open.is_some_and(|open| is_registered(&open.clients, client));
        self.judged.retain(|client, _| is_registered(clients, client) || is_open(client));
    }

    /// The registered clients whose evidence awaits verification. Empty unless attestation is required.
    #[must_use]
    pub fn unjudged(&self) -> Vec<PadParty> {
        self.judged_as(self.committee.clients(), |verdict| verdict.is_none())
    }

    /// Requests a bundle with an epoch above this identity's last one in the log or, once that exists, its
    /// announcement.
    pub(super) fn attempt_register(&mut self, log: LogId, out: &mut Outbox) {
        let entry = self.committee.servers().get(&self.config.me);
        let last = entry.map(|entry| entry.bundle.epoch).unwrap_or_default();
        match &self.bundle {
            Some(bundle) if bundle.epoch > last => {
                let (epoch, standing) = (bundle.epoch, AnnouncedState::Registered);
                if let Some(counter) = entry.map(|entry| entry.counter).unwrap_or_default().checked_next() {
                    out.push(Effect::Work(Job::Announce { log, epoch, counter, standing }));
                }
            }
            Some(_) | None => self.replace_keys(last, out),
        }
    }

    pub(super) fn announce(&self, log: LogId, standing: AnnouncedState, out: &mut Outbox) {
        if let Some(entry) = self.committee.servers().get(&self.config.me)
            && let Some(counter) = entry.counter.checked_next()
        {
            let epoch = entry.bundle.epoch;
            out.push(Effect::Work(Job::Announce { log, epoch, counter, standing }));
        }
    }

    pub(super) fn attempt_refusal(
        &self,
        log: LogId,
        client: PeerId,
        epoch: Epoch,
        refuse: bool,
        out: &mut Outbox,
    ) {
        if let Some(entry) = self.committee.servers().get(&self.config.me)
            && let Some(counter) = entry.refusal_counter.checked_next()
        {
            out.push(Effect::Work(Job::Refuse { log, counter, client, epoch, refuse }));
        }
    }

    pub(super) fn may_depart(&self) -> bool {
        self.stopping.is_some_and(|stopping| self.departs_at(stopping) <= self.now)
    }

    /// When a stopping server departs. An earlier departure would abandon the round or series that it has signed, or
    /// leave a record unconfirmed. It also waits briefly for the other signatures of that record, which may need its
    /// vote.
    pub(super) fn departs_at(&self, stopping: Stopping) -> Time {
        let latest = stopping.since.after(self.config.partial_budget);
        let has_signed = self.committee.open().is_some_and(|open| self.promises.has_signed(open));
        if has_signed || self.is_in_series() || self.records_to_sign().next().is_some() {
            latest
        } else if self.committee.records().back().is_some_and(|kept| !kept.confirmed()) {
            latest.min(self.finalized_at.after(self.config.resend))
        } else {
            stopping.since
        }
    }

    /// Advances a graceful stop. A leader hands over only after its departure is logged, since it can commit that
    /// itself.
    pub(super) fn advance_stop(&mut self, out: &mut Outbox) {
        let Some(mut stopping) = self.stopping else { return };
        let entry = self.committee.servers().get(&self.config.me);
        let departed = entry.is_none_or(|entry| !entry.takes_part());
        let over = stopping.since.after(self.config.stop_budget) <= self.now;
        let alone = self.committee.voters().len() <= 1;
        if departed && self.leads() && !alone && stopping.handed_over.is_none() {
            stopping.handed_over = Some(self.now);
            out.push(Effect::HandOver);
        }
        // The departure may have abandoned a round, whose disclaimer must be sent before the server stops.
        if over || (departed && (alone || !self.leads()) && !self.promises.is_disclaiming()) {
            stopping.finished = true;
            self.tried.clear();
            out.push(Effect::Stopped);
        }
        self.stopping = Some(stopping);
    }
}

/// Whether a client is registered with this round key.
fn is_registered(clients: &ClientRegistry, client: &PadParty) -> bool {
    clients.get(&client.peer).is_some_and(|bundle| PadParty::from(bundle) == *client)
}

/// Whether an announcement is applicable and not yet in the log.
pub(super) fn is_missing<C: Checks>(committee: &Committee<C>, announcement: &Announcement) -> bool {
    let known = committee.servers().get(&announcement.server);
    committee.log() == Some(announcement.log)
        && known.is_some_and(|known| {
            known.bundle.epoch == announcement.epoch
                && known.counter < announcement.counter
                && known.standing != announcement.standing
        })
}
