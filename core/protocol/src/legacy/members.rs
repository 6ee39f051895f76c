//! The rules of format 1 for the registration and retirement of servers and the approval of an aggregator.

use alloc::collections::{BTreeMap, BTreeSet};

use super::format::{Approval, Bundle, Candidate, Command, Server, State};
use crate::checks::Strict;
use crate::signatures::signed::{Attributed, is_majority};
use crate::types::id::{Counter, PeerId, Role};
use crate::wire::message::{AnnouncedState, Announcement, Testimony};

/// The maximum number of candidates for aggregator in format 1.
const CANDIDATES_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Members {
    pub(super) voters: BTreeSet<PeerId>,
    servers: BTreeMap<PeerId, Server>,
    retired: BTreeSet<PeerId>,
    aggregator: Option<PeerId>,
    /// The newest approved bundle of each peer that is or was the aggregator.
    approved: BTreeMap<PeerId, Bundle>,
    candidates: BTreeMap<PeerId, Candidate>,
}

impl Members {
    pub(super) fn of(state: &State) -> Self {
        let mut approved = state.replaced.clone();
        approved.extend(state.aggregator.clone().map(|bundle| (bundle.peer, bundle)));
        Self {
            voters: state.voters.clone(),
            servers: state.servers.clone(),
            retired: state.retired.clone(),
            aggregator: state.aggregator.as_ref().map(|bundle| bundle.peer),
            approved,
            candidates: state.candidates.clone(),
        }
    }

    pub(super) fn retired(&self) -> BTreeSet<PeerId> {
        let leaving = self.servers.iter().filter(|(_, server)| server.standing == AnnouncedState::Leaving);
        leaving.map(|(peer, _)| peer).chain(&self.retired).copied().collect()
    }

    pub(super) const fn aggregator(&self) -> Option<PeerId> {
        self.aggregator
    }

    pub(super) fn apply(&mut self, command: &Command) {
        match command {
            Command::RegisterServer { bundle, announcement } => self.register(bundle, announcement),
            Command::DepartServer(announcement) => self.announce(announcement, AnnouncedState::Departed),
            Command::RetireServer(announcement) => self.announce(announcement, AnnouncedState::Leaving),
            Command::TestifyDead(testimony) => self.testify(testimony),
            Command::ApproveAggregator(approval) => self.approve(approval),
            Command::StartLog { .. }
            | Command::OpenRound(_)
            | Command::SignHeader(_)
            | Command::SubmitAggregate(_)
            | Command::SubmitPartial(_)
            | Command::SignRecord(_)
            | Command::ChangeClients(_)
            | Command::RefuseClient(_) => {}
        }
    }

    fn register(&mut self, bundle: &Bundle, announcement: &Announcement) {
        let Announcement { server, epoch, counter, standing, .. } = *announcement;
        let is_newer = |known: &Server| {
            epoch > known.bundle.epoch && counter > known.counter && known.standing != AnnouncedState::Leaving
        };
        if (server, epoch, standing) == (bundle.peer, bundle.epoch, AnnouncedState::Registered)
            && self.voters.contains(&server)
            && !self.retired.contains(&server)
            && self.servers.get(&server).is_none_or(is_newer)
            && bundle.is_valid(Role::Server)
            && announcement.verified(&Strict).is_ok()
        {
            let (bundle, testimonies) = (bundle.clone(), BTreeSet::new());
            let entry = Server { bundle, counter, standing, testimonies, _refusal_counter: Counter(0) };
            self.servers.insert(server, entry);
        }
    }

    fn announce(&mut self, announcement: &Announcement, standing: AnnouncedState) {
        let Some(server) = self.servers.get_mut(&announcement.server) else { return };
        if announcement.standing != standing
            || server.standing == standing
            || announcement.epoch != server.bundle.epoch
            || announcement.counter <= server.counter
            || announcement.verified(&Strict).is_err()
        {
            return;
        }
        if server.standing == AnnouncedState::Registered {
            (server.counter, server.standing) = (announcement.counter, standing);
        } else {
            // The server has announced both its retirement and its departure.
            self.retire(announcement.server);
        }
    }

    fn testify(&mut self, testimony: &Testimony) {
        let mut others = self.voters.clone();
        others.remove(&testimony.server);
        let Some(server) = self.servers.get_mut(&testimony.server) else { return };
        if others.contains(&testimony.witness)
            && testimony.epoch == server.bundle.epoch
            && testimony.verified(&Strict).is_ok()
            && server.testimonies.insert(testimony.witness)
            && is_majority(server.testimonies.intersection(&others).count(), others.len())
        {
            self.retire(testimony.server);
        }
    }

    fn retire(&mut self, server: PeerId) {
        self.servers.remove(&server);
        self.retired.insert(server);
    }

    fn approve(&mut self, approval: &Approval) {
        let bundle = &approval.bundle;
        let is_stale = self.approved.get(&bundle.peer).is_some_and(|last| bundle.epoch <= last.epoch);
        let is_refused = match self.candidates.get(&bundle.peer) {
            Some(candidate) => bundle.epoch < candidate.bundle.epoch,
            None => self.candidates.len() == CANDIDATES_MAX,
        };
        if is_stale || is_refused || !self.voters.contains(&approval.server) || !approval.is_valid() {
            return;
        }
        let fresh = || Candidate { bundle: bundle.clone(), approvals: BTreeSet::new() };
        let candidate = self.candidates.entry(bundle.peer).or_insert_with(fresh);
        if candidate.bundle != *bundle {
            *candidate = fresh();
        }
        if candidate.approvals.insert(approval.server)
            && is_majority(candidate.approvals.intersection(&self.voters).count(), self.voters.len())
        {
            self.candidates.clear();
            self.approved.insert(bundle.peer, bundle.clone());
            self.aggregator = Some(bundle.peer);
        }
    }
}
