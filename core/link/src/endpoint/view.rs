//! The part of the status page that all roles share, and the log lines about stalled rounds.

use zipnet_core::server::LATE;
use zipnet_core::types::id::Role;

use super::Endpoint;
use super::evidence::NOTHING_SHOWN;
use crate::connection::attestation::Shows;
use crate::connection::frame::Refusal;
use crate::endpoint::driver::Status;
use crate::event::Event;
use crate::host::Host;
use crate::status::{Cause, View, causes};

impl<H: Host> Endpoint<H> {
    /// Logs why rounds stall whenever the causes change, and logs when they resume.
    pub(super) fn log_stalls(&mut self, driver: &dyn Status<H>) {
        let now = self.host.now();
        let progress = self.progress(driver);
        // Rounds below a client's floor carry none of its messages.
        let stalled =
            progress.is_stalled() || progress.client_floors.is_some_and(|(own, of_round)| own > of_round);
        // A server counts rounds that others finish without it.
        let stalled = stalled || progress.unlisted_clients.is_some() || progress.diverged_at.is_some();
        let causes = if stalled { causes(&self.view(driver)) } else { Vec::new() };
        let explains = |cause: &Cause| !matches!(cause, Cause::NoRounds | Cause::NoAnonymity);
        if !stalled || causes.iter().any(explains) {
            self.stalls.explained_at = now;
        }
        if causes.iter().any(|cause| matches!(cause, Cause::NoQuorum { .. } | Cause::Election { .. })) {
            self.stalls.unagreed_at = now;
        }
        if causes.is_empty() && stalled {
            // A round was just opened, or is about to be.
            return;
        }
        let names: Vec<_> = causes.iter().map(Cause::name).collect();
        if names != self.stalls.logged {
            self.host.observe(if causes.is_empty() { Event::GoesOn } else { Event::Stalled { causes } });
            self.stalls.logged = names;
        }
    }

    /// The cheap part of the view, which says whether rounds have stalled.
    pub(crate) fn progress(&self, driver: &dyn Status<H>) -> View {
        let now = self.host.now();
        let mut view = View::lonely(self.config.instance.name(), self.own.peer, self.own.role);
        view.params = self.config.build.params;
        view.uptime = now.since(self.started);
        view.announce_interval = self.config.announce_interval;
        driver.progress(now, &mut view);
        view
    }

    /// Everything that the status page is made from.
    pub fn view(&self, driver: &dyn Status<H>) -> View {
        let mut view = self.progress(driver);
        let known = self.links.linked().filter(|(_, hello)| hello.role != Role::Client);
        view.linked = known.map(|(peer, _)| *peer).collect();
        view.aggregator = self.links.peers(Role::Aggregator).next();
        view.uplinks = self.uplinks.iter().map(|uplink| uplink.peer).collect();
        driver.describe(self, self.host.now(), &mut view);
        self.describe_lists(&mut view);
        let link = self.links.linked_entries().find(|link| Some(link.entry.peer) == view.aggregator);
        view.aggregator_just_linked =
            link.is_some_and(|link| self.host.now().since(link.entry.opened) < LATE);
        if matches!(self.config.attestation.shows, Shows::Nothing) {
            view.warnings.push(NOTHING_SHOWN.to_owned());
        }
        view.warnings.extend(self.attesting.matters().cloned());
        view.evidence = self.evidence_seen();
        let refusing = |why: Refusal| {
            self.refusals
                .iter()
                .filter(move |(_, (reason, ..))| *reason == why)
                .map(|(peer, _)| *peer)
                .collect()
        };
        view.unfit_for = refusing(Refusal::Attestation);
        let aggregators = self.refusals.iter().filter(|(_, (_, role, _))| *role == Some(Role::Aggregator));
        view.refusing_aggregators = aggregators.map(|(peer, _)| *peer).collect();
        view.unlisted_by = refusing(Refusal::NotListed);
        for (peer, (reason, ..)) in &self.refusals {
            view.warnings.push(format!("{} refuses this node; its reason: {reason}", peer.short()));
        }
        view
    }
}
