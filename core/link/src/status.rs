//! A node's status, as a table and as data, with the causes of stalled rounds.
//!
//! [`Status::of`] is a pure function of a [`View`], which the node fills in.
//!
//! - `view`: the node's state
//! - `cause`: why rounds do not finish; `evidence`: which of that is due to attestation; `notes`: other warnings
//! - `table`: the text rendering
//! - `nodes`: the table of all nodes

mod cause;
mod evidence;
mod nodes;
mod notes;
pub mod own_rounds;
mod table;
#[cfg(test)]
mod tests;
mod view;

use core::fmt;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::attestation::{Clearance, Rejection};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::fact::Name;

#[doc(hidden)]
pub use self::Diagnostic as Matter;
pub use self::cause::{Cause, causes};
pub use self::nodes::{NodeStatus, Nodes};
pub(crate) use self::notes::unsafe_settings;
use self::notes::{awaited, notes};
pub use self::view::{Awaits, Declined, Finalized, OpenRound, RecordView, Relaying, View};
use crate::committee::members::ServerState;

/// A cause or a note.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Diagnostic {
    /// Its stable name.
    pub name: Name,
    /// The full ids of the peers concerned.
    pub peers: Vec<String>,
    /// A description, with the remedy.
    pub text: String,
}

impl Diagnostic {
    fn new(name: &'static str, peers: &[PeerId], text: impl Into<String>) -> Self {
        let peers = peers.iter().map(PeerId::to_string).collect();
        Self { name: Name::Borrowed(name), peers, text: text.into() }
    }

    fn of(cause: &Cause) -> Self {
        Self::new(cause.name(), &cause.peers(), cause.to_string())
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A node's status. Field names are an interface for scripts. Fields that another build omits take their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// The instance's name.
    pub instance: String,
    /// Its round parameters. Releases that do not report them have the default ones.
    pub parameters: RoundParams,
    /// This node, in full.
    pub peer: String,
    /// Its role.
    pub role: Name,
    /// Whether rounds finish and hide their participants, as far as this node knows.
    pub ready: bool,
    /// Why not; the names are [`Cause::NAMES`].
    pub causes: Vec<Diagnostic>,
    /// What an operator should know although rounds may finish.
    pub notes: Vec<Diagnostic>,
    /// Seconds since the start.
    pub uptime_s: u64,
    /// The committee that a server belongs to: instance, committee secret and machine signature together.
    pub group: Option<String>,
    /// The log of a server's committee.
    pub log: Option<String>,
    /// Whether no change of the voters is under way.
    pub members_settled: bool,
    /// Whether the disk of this server has a vote, agreed upon, and no other disk of it has one.
    pub votes: bool,
    /// The leader.
    pub leader: Option<String>,
    /// One line per server.
    pub servers: Vec<ServerStatus>,
    /// The attestation results for this node, then for servers, if evidence is required.
    pub evidence: Vec<EvidenceStatus>,
    /// The aggregator.
    pub aggregator: Option<String>,
    /// Clients in the registry.
    pub clients: u32,
    /// How many clients each server refuses, by its peer id; servers that refuse none are left out.
    pub refusals: BTreeMap<String, usize>,
    /// The smallest round.
    pub min_participants: u32,
    /// The smallest roster, if it is not every server.
    pub min_servers: Option<u32>,
    /// The open round.
    pub open_round: Option<u64>,
    /// What it waits for, in words.
    pub awaits: Option<String>,
    /// How many rounds this process has seen finalized while it took part.
    pub finalized_count: u64,
    /// The last of them.
    pub finalized_round: Option<u64>,
    /// Its participants.
    pub finalized_participants: Option<u32>,
    /// Seconds since then.
    pub finalized_age_s: Option<u64>,
}

/// The status of one server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerStatus {
    /// The first ten digits of its peer id.
    pub server: String,
    /// Its peer id.
    pub peer: String,
    /// Whether it leads.
    pub leader: bool,
    /// `voter`, `learner` or `none`; `old-disk` if the vote belongs to a disk that the server no longer has. `unknown` on
    /// nodes other than servers.
    pub vote: Name,
    /// `registered`, `departed`, `leaving`, `retired` or `unknown`.
    pub standing: Name,
    /// Whether it is this node or linked with it.
    pub linked: bool,
    /// Whether the last roster lists it.
    pub in_roster: bool,
}

/// The attestation result for one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EvidenceStatus {
    /// Its peer id.
    pub peer: String,
    /// The label of the release that it runs; `None` if its evidence was refused.
    pub release: Option<String>,
    /// The state of its platform, in Intel's words.
    pub tcb_status: Option<String>,
    /// Until when its evidence is accepted if nothing changes, in seconds since 1970.
    pub until: Option<u64>,
    /// Why it was refused, or will be from then on: the name of the reason, what was found, what is needed, what helps.
    pub refusal: String,
}

impl EvidenceStatus {
    fn of((peer, result): &(PeerId, Result<Clearance, Rejection>)) -> Self {
        let peer = peer.to_string();
        match result {
            Ok(Clearance { release, status, until, then, early: _ }) => Self {
                peer,
                release: Some(release.clone()),
                tcb_status: Some(status.clone()),
                until: Some(*until),
                refusal: then.to_string(),
            },
            Err(rejection) => Self { peer, refusal: rejection.to_string(), ..Self::default() },
        }
    }
}

impl Status {
    /// Derives the status from a view.
    #[must_use]
    pub fn of(view: &View) -> Self {
        let causes = causes(view);
        let causes: Vec<_> = causes.iter().map(Diagnostic::of).collect();
        let mut all: BTreeSet<PeerId> = view.known_servers().collect();
        all.extend(view.servers.keys());
        let servers = all.iter().map(|peer| ServerStatus {
            server: peer.short(),
            peer: peer.to_string(),
            leader: view.leader == Some(*peer),
            vote: Name::Borrowed(if view.old_disks.contains(peer) {
                "old-disk"
            } else if view.voters.contains(peer) {
                "voter"
            } else if view.learners.contains(peer) {
                "learner"
            } else if view.role == Role::Server {
                "none"
            } else {
                "unknown"
            }),
            standing: Name::Borrowed(match view.servers.get(peer) {
                Some(ServerState::Registered) => "registered",
                Some(ServerState::Departed) => "departed",
                Some(ServerState::Leaving) => "leaving",
                Some(ServerState::Retired) => "retired",
                None => "unknown",
            }),
            linked: view.answers(peer),
            in_roster: view.roster.contains(peer),
        });
        Self {
            instance: view.instance.clone(),
            parameters: view.params,
            peer: view.me.to_string(),
            role: Name::Borrowed(match view.relaying {
                Some(_) => "relay",
                None if view.reads => "reader",
                None => view.role.name(),
            }),
            ready: causes.is_empty(),
            causes,
            notes: notes(view),
            uptime_s: view.uptime.as_secs(),
            group: view.group.map(|group| group.to_string()),
            log: view.log.map(|log| log.to_string()),
            members_settled: view.members_settled,
            votes: view.votes,
            leader: view.leader.map(|leader| leader.short()),
            servers: servers.collect(),
            evidence: view.evidence.iter().map(EvidenceStatus::of).collect(),
            aggregator: view.aggregator.map(|aggregator| aggregator.short()),
            clients: view.clients,
            refusals: view
                .refusals
                .iter()
                .map(|(server, clients)| (server.to_string(), clients.len()))
                .collect(),
            min_participants: view.min_participants,
            min_servers: view.min_servers,
            open_round: view.open.as_ref().map(|open| open.round.0),
            awaits: view.open.as_ref().map(|open| awaited(view, open)),
            finalized_count: view.finalized_count,
            finalized_round: view.finalized.map(|finalized| finalized.round.0),
            finalized_participants: view.finalized.map(|finalized| finalized.participants),
            finalized_age_s: view.finalized.map(|finalized| finalized.age.as_secs()),
        }
    }

    /// The participant floor, if this node knows it. An aggregator learns it from a header, which a standby never gets.
    #[must_use]
    pub fn known_floor(&self) -> Option<u32> {
        let has_header =
            self.role == Role::Aggregator.name() && self.servers.iter().any(|server| server.in_roster);
        (self.role == Role::Server.name() || has_header).then_some(self.min_participants)
    }

    /// Whether rounds finish and hide their participants, as far as this node knows.
    ///
    /// # Errors
    /// The causes, each a sentence.
    pub fn readiness(&self) -> Result<(), Vec<String>> {
        if self.causes.is_empty() {
            Ok(())
        } else {
            Err(self.causes.iter().map(Diagnostic::to_string).collect())
        }
    }
}

/// How long a client may be without an aggregator, or unregistered, before its publisher gets a `ConnectTimeout`.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// The error text for an instance that does not answer, because it was retired or never existed. An aggregator without
/// servers still answers.
#[must_use]
pub fn connect_timeout(instance: &str, answers: bool) -> String {
    let seconds = CONNECT_TIMEOUT.as_secs();
    if answers {
        format!(
            "ConnectTimeout: an aggregator of instance {instance} answers, but no round has included this \
             client for {seconds} s; the instance may have been retired, or may be waiting for servers or \
             clients"
        )
    } else {
        format!(
            "ConnectTimeout: no aggregator of instance {instance} answered for {seconds} s; it may have been retired"
        )
    }
}
