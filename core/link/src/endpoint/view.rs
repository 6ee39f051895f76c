//! The endpoint's part of a node's status, and the log lines about stalled rounds.

use std::collections::BTreeSet;

use zipnet_core::server::LATE;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;

use super::Endpoint;
use super::evidence::NOTHING_SHOWN;
use crate::config::Part;
use crate::connection::attestation::Shows;
use crate::connection::frame::Refusal;
use crate::connection::route::Path;
use crate::connection::transport::{Connection as _, Link as _};
use crate::endpoint::driver::Status;
use crate::event::Event;
use crate::host::Host;
use crate::status::{Cause, CommonView, Progress, diagnose};

impl<H: Host> Endpoint<H> {
    /// The part of the status that all roles have. `aggregator` is the one in use.
    pub fn common_view(&self, progress: Progress, aggregator: Option<PeerId>) -> CommonView {
        let link = self.links.linked_entries().find(|link| Some(link.entry.peer) == aggregator);
        let refusing = |applies: fn(Refusal, Option<Role>) -> bool| {
            let refusals = self.refusals.iter().filter(|(_, (reason, role, _))| applies(*reason, *role));
            refusals.map(|(peer, _)| *peer).collect()
        };
        let is_unattested = matches!(self.config.attestation.shows, Shows::Nothing);
        let mut warnings = Vec::from_iter(is_unattested.then(|| NOTHING_SHOWN.to_owned()));
        warnings.extend(self.attesting.warnings().cloned());
        warnings.extend(self.statements.iter().flat_map(|statements| statements.warnings()));
        for (peer, (reason, ..)) in &self.refusals {
            warnings.push(format!("{} refuses this node; its reason: {reason}", peer.short()));
        }

        let now = self.host.now();
        let mut link_notes = self.host.link().notes();
        link_notes.extend(self.overload.note(now));
        let hidden_round_age = progress.finalized.map(|round| {
            let seen_at = Time(0).after(now.since(Time(0).after(round.age)));
            self.hidden_age(seen_at, now)
        });
        CommonView {
            instance: self.config.instance.name().to_owned(),
            params: self.config.build.params,
            me: self.own.peer,
            announce_interval: self.config.announce_interval,
            progress,
            aggregator,
            aggregator_just_linked: link.is_some_and(|link| now.since(link.entry.opened) < LATE),
            is_resuming: self.is_resuming(now),
            hidden_round_age: hidden_round_age.unwrap_or_default(),
            is_test: self.config.is_test,
            evidence: self.evidence_seen(),
            evidence_rejected_by: refusing(|reason, _| reason == Refusal::Attestation),
            refusing_aggregators: refusing(|_, role| role == Some(Role::Aggregator)),
            unlisted_by: refusing(|reason, _| reason == Refusal::NotListed),
            offers: self.offer_view(),
            path: self.client_path(aggregator),
            link_notes,
            warnings,
        }
    }

    fn client_path(&self, aggregator: Option<PeerId>) -> Option<Path> {
        if self.own.role != Role::Client {
            return None;
        }
        let relays = self.uplinks.iter().map(|uplink| uplink.peer);
        let mut peers = Vec::from_iter(aggregator.into_iter().chain(relays));
        if matches!(self.config.part, Part::Reader(_)) {
            peers.extend(self.links.peers(Role::Server));
        }
        peers.into_iter().find_map(|peer| self.links.link(&peer))?.connection.path()
    }

    /// The reasons for which peers that this node needs have refused it within the last minute.
    pub(crate) fn refusal_reasons(&self) -> BTreeSet<Refusal> {
        self.refusals.values().map(|(reason, ..)| *reason).collect()
    }

    /// The linked peers other than clients.
    pub fn linked_listeners(&self) -> BTreeSet<PeerId> {
        self.links.listeners().map(|(peer, _)| *peer).collect()
    }

    /// Logs why rounds stall whenever the causes change, and logs when they resume.
    pub(super) fn log_stalls(&mut self, driver: &dyn Status<H>) {
        let now = self.host.now();
        let stalled = driver.is_stalled(self, now);
        let causes = if stalled { diagnose(&driver.view(self, now)) } else { Vec::new() };

        // Some causes appear only beside `no-rounds`. If they counted as explanations, they would remove it and themselves.
        let is_explained =
            !causes.contains(&Cause::NoRounds) && causes.iter().any(|cause| *cause != Cause::NoAnonymity);
        if !stalled || is_explained {
            self.stalls.explained_at = now;
        }
        if causes.iter().any(Cause::lacks_consensus) {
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
}
