//! Server membership: registration, departure, retirement, and the roster that follows from them.
//!
//! A voter of the consensus group registers with a signed bundle, and is *active* until it departs. A departed server
//! may register again with a later bundle. Retirement is permanent, and takes either the server's own retirement notice
//! and departure, or failure votes (testimonies) from a majority of the other voters. Each announcement carries an
//! increasing counter, which prevents replays.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Committee, Transition};
use crate::checks::{Check, Checks};
use crate::signatures::signed::{Attributed, is_majority};
use crate::types::id::{Counter, PeerId, Role};
use crate::types::refused::Refused;
use crate::wire::message::{AnnouncedState, Announcement, Bundle, RosterServer, Testimony};

/// How many retirement notices (farewells) are kept for clients.
pub const FAREWELLS_KEPT: usize = 16;

/// A registered server's entry in the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    /// The bundle of its latest registration.
    pub bundle: Bundle,
    /// The counter of its latest announcement. The next one must be higher.
    pub counter: Counter,
    /// The standing that it last announced.
    pub standing: AnnouncedState,
    /// The voters that have testified since its latest registration that it has failed permanently.
    pub testimonies: BTreeSet<PeerId>,
    /// The counter of its latest client refusal or withdrawal. Registering again does not reset it.
    pub refusal_counter: Counter,
}

impl Server {
    /// Whether the server is active: it has not departed, so a roster may list it.
    #[must_use]
    pub fn takes_part(&self) -> bool {
        match self.standing {
            AnnouncedState::Registered | AnnouncedState::Leaving => true,
            AnnouncedState::Departed => false,
        }
    }
}

impl<C: Checks> Committee<C> {
    /// All servers that have registered and are not retired, including departed ones.
    #[must_use]
    pub fn servers(&self) -> &BTreeMap<PeerId, Server> {
        &self.state.servers
    }

    /// The retired servers, which can never register again.
    #[must_use]
    pub fn retired(&self) -> &BTreeSet<PeerId> {
        &self.state.retired
    }

    /// The latest retirement notices, oldest first.
    #[must_use]
    pub fn farewells(&self) -> &VecDeque<Announcement> {
        &self.state.farewells
    }

    /// The roster of all active servers, in peer id order.
    #[must_use]
    pub fn roster(&self) -> Vec<RosterServer> {
        let servers = self.state.servers.values().filter(|server| server.takes_part());
        servers.map(|server| RosterServer::from(&server.bundle)).collect()
    }

    /// The smallest allowed roster size: the largest server floor among the active servers. A server that has set no
    /// floor requires all active servers.
    #[must_use]
    pub fn roster_floor(&self) -> usize {
        self.roster_floor_without(None)
    }

    /// What [`Self::roster_floor`] would be if this server were not registered.
    #[must_use]
    pub fn roster_floor_without(&self, absent: Option<PeerId>) -> usize {
        let counts = |server: &&Server| server.takes_part() && Some(server.bundle.peer) != absent;
        let active = self.state.servers.values().filter(counts);
        let all = active.clone().count();
        let floor = |server: &Server| {
            let set = server.bundle.floors.and_then(|floors| floors.servers);
            set.map_or(all, |floor| usize::try_from(floor).unwrap_or(usize::MAX))
        };
        active.map(floor).max().unwrap_or(0)
    }

    /// The largest participant floor among these servers.
    #[must_use]
    pub fn participant_floor<'a>(&self, roster: impl IntoIterator<Item = &'a PeerId>) -> u32 {
        let floors = roster.into_iter().filter_map(|peer| self.state.servers.get(peer)?.bundle.floors);
        floors.map(|floors| floors.participants).max().unwrap_or(0)
    }

    /// Registers a voter, or replaces its keys. This voids the testimonies against it and withdraws its client
    /// refusals.
    pub(super) fn register_server(
        &mut self,
        index: u64,
        bundle: &Bundle,
        announcement: &Announcement,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        self.require_log(announcement.log)?;
        let server = bundle.peer;
        if bundle.role != Role::Server
            || bundle.floors.is_none()
            || announcement.standing != AnnouncedState::Registered
        {
            return Err(Refused::WrongRole);
        }
        if announcement.server != server || announcement.epoch != bundle.epoch {
            return Err(Refused::Malformed);
        }
        if self.state.retired.contains(&server) && self.checks.enforce(Check::RetiredBarred) {
            return Err(Refused::Retired);
        }
        if !self.state.voters.contains(&server) {
            return Err(Refused::NotVoter);
        }
        let known = self.state.servers.get(&server);
        if let Some(known) = known {
            if bundle.epoch <= known.bundle.epoch {
                return Err(Refused::StaleEpoch);
            }
            if announcement.counter <= known.counter {
                return Err(Refused::StaleCounter);
            }
            if known.standing == AnnouncedState::Leaving {
                return Err(Refused::Retired);
            }
        }
        self.check_bundle(bundle)?;
        announcement.verified(&self.checks)?;
        let refusal_counter = known.map(|known| known.refusal_counter).unwrap_or_default();
        self.state.servers.insert(
            server,
            Server {
                bundle: bundle.clone(),
                counter: announcement.counter,
                standing: AnnouncedState::Registered,
                testimonies: BTreeSet::new(),
                refusal_counter,
            },
        );
        self.withdraw_refusals(&server);
        self.abandon_without(index, &server, transitions);
        transitions.push(Transition::ServerRegistered { server, epoch: bundle.epoch });
        Ok(())
    }

    pub(super) fn depart_server(
        &mut self,
        index: u64,
        announcement: &Announcement,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        let server = self.check_announcement(announcement, AnnouncedState::Departed)?;
        let leaving = server.standing == AnnouncedState::Leaving;
        server.counter = announcement.counter;
        server.standing = AnnouncedState::Departed;
        self.withdraw_refusals(&announcement.server);
        self.abandon_without(index, &announcement.server, transitions);
        transitions.push(Transition::ServerDeparted { server: announcement.server });
        if leaving {
            self.retire(announcement.server, false, transitions);
        }
        Ok(())
    }

    /// Applies a retirement notice. An active server keeps serving until it departs, and a departed one retires at
    /// once.
    pub(super) fn retire_server(
        &mut self,
        announcement: &Announcement,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        let server = self.check_announcement(announcement, AnnouncedState::Leaving)?;
        server.counter = announcement.counter;
        match server.standing {
            AnnouncedState::Registered | AnnouncedState::Leaving => {
                server.standing = AnnouncedState::Leaving;
                transitions.push(Transition::ServerLeaving { server: announcement.server });
            }
            AnnouncedState::Departed => self.retire(announcement.server, false, transitions),
        }
        if self.state.farewells.len() == FAREWELLS_KEPT {
            self.state.farewells.pop_front();
        }
        self.state.farewells.push_back(*announcement);
        Ok(())
    }

    /// Validates a registered server's announcement of `standing`, and returns that server's entry.
    fn check_announcement(
        &mut self,
        announcement: &Announcement,
        standing: AnnouncedState,
    ) -> Result<&mut Server, Refused> {
        self.require_log(announcement.log)?;
        if announcement.standing != standing {
            return Err(Refused::Malformed);
        }
        let server = self.state.servers.get_mut(&announcement.server).ok_or(Refused::NotRegistered)?;
        if server.standing == standing {
            return Err(Refused::Duplicate);
        }
        if announcement.epoch != server.bundle.epoch {
            return Err(Refused::StaleEpoch);
        }
        if announcement.counter <= server.counter {
            return Err(Refused::StaleCounter);
        }
        announcement.verified(&self.checks)?;
        Ok(server)
    }

    /// Counts a failure vote, and retires its subject once a majority of the other non-retired voters has testified.
    pub(super) fn testify_dead(
        &mut self,
        index: u64,
        testimony: &Testimony,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        self.require_log(testimony.log)?;
        let others: BTreeSet<_> =
            self.electorate().filter(|voter| **voter != testimony.server).copied().collect();
        if !others.contains(&testimony.witness) {
            return Err(Refused::NotVoter);
        }
        let server = self.state.servers.get_mut(&testimony.server).ok_or(Refused::NotRegistered)?;
        if testimony.epoch != server.bundle.epoch {
            return Err(Refused::StaleEpoch);
        }
        if server.testimonies.contains(&testimony.witness) {
            return Err(Refused::Duplicate);
        }
        testimony.verified(&self.checks)?;
        server.testimonies.insert(testimony.witness);
        transitions
            .push(Transition::ServerTestified { server: testimony.server, witness: testimony.witness });
        let witnesses = server.testimonies.intersection(&others).count();
        if is_majority(witnesses, others.len()) {
            let forced = server.standing != AnnouncedState::Leaving;
            self.abandon_without(index, &testimony.server, transitions);
            self.retire(testimony.server, forced, transitions);
        }
        Ok(())
    }

    /// The voters that count toward majorities. A retired server does not, even while it is still in the consensus
    /// group.
    pub(super) fn electorate(&self) -> impl Iterator<Item = &PeerId> {
        self.state.voters.difference(&self.state.retired)
    }

    fn retire(&mut self, server: PeerId, forced: bool, transitions: &mut Vec<Transition>) {
        self.state.servers.remove(&server);
        self.withdraw_refusals(&server);
        self.state.retired.insert(server);
        transitions.push(Transition::ServerRetired { server, forced });
    }
}

impl From<&Bundle> for RosterServer {
    fn from(bundle: &Bundle) -> Self {
        let Bundle { peer, epoch, round_key, boot, .. } = *bundle;
        Self { peer, epoch, round_key, boot }
    }
}
