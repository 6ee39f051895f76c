//! A node's status, as a table and as data, with the causes of stalled rounds.
//!
//! Each driver builds the [`View`] of its role. [`Status::of`] is a pure function of that.
//!
//! - `server`, `aggregator`, `relay`, `client`, `reader`: the state of each role; `common`, `round`: what they share
//! - `readiness`: what a node must have seen in order to be ready
//! - `cause`: why rounds do not finish; `notes`, `damage`: other warnings; `anonymity`: what protects a message
//! - `standing`: a client's status in one word, for a member's page
//! - `history`: what an aggregator's history holds
//! - `table`: the text rendering; `nodes`: the table of all nodes
//! - [`news`]: which records show that rounds go on
//! - [`own_rounds`]: how roles other than the server measure progress

mod aggregator;
mod anonymity;
mod cause;
mod client;
mod common;
mod damage;
mod history;
pub mod news;
mod nodes;
mod notes;
pub mod own_rounds;
mod reader;
mod readiness;
mod relay;
mod round;
#[cfg(test)]
mod sample;
mod server;
mod standing;
mod table;
#[cfg(test)]
mod tests;
mod view;

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::attestation::{Clearance, Rejection};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::fact::Name;

pub use self::aggregator::AggregatorView;
use self::anonymity::anonymity;
pub use self::cause::Cause;
pub(crate) use self::cause::diagnose;
use self::cause::text::names;
pub use self::client::{Attendance, ClientView, Declined, Floors, RoutingView};
pub use self::common::CommonView;
pub use self::damage::RecentDamage;
pub use self::history::{HistoryStatus, RoundRange};
pub use self::nodes::{NodeStatus, Nodes};
use self::notes::notes;
pub(crate) use self::notes::start_ahead_of_log;
pub use self::reader::ReaderView;
pub use self::readiness::causes;
pub use self::relay::RelayView;
pub use self::round::{Awaits, Finalized, OpenRound, Progress, RecordView, RoundView, announced_repeat};
pub use self::server::{Admission, AggregatorChoice, ConsensusView, Exclusions, ServerView};
pub use self::standing::Standing;
pub use self::table::{aligned, server_table};
pub use self::view::View;
use crate::committee::members::ServerState;

/// A cause or a note.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Diagnostic {
    /// The stable name, for scripts and metrics.
    pub name: Name,
    /// The full ids of the peers concerned.
    pub peers: Vec<String>,
    /// A description, with the remedy.
    pub text: String,
}

impl Diagnostic {
    /// A cause or a note with this stable name, about these peers.
    #[must_use]
    pub fn new(name: &'static str, peers: &[PeerId], text: impl Into<String>) -> Self {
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
    /// The instance's round parameters. Releases that do not report them use the defaults.
    pub parameters: RoundParams,
    /// This node's full peer id.
    pub peer: String,
    /// `server`, `aggregator`, `relay`, `client` or `reader`.
    pub role: Name,
    /// Whether this node has seen a recent round, and finds no stall cause. For a client, that round's confirmed record
    /// must list it.
    pub ready: bool,
    /// Why the node is not ready. The names are [`Cause::NAMES`].
    pub causes: Vec<Diagnostic>,
    /// What an operator should know although rounds may finish.
    pub notes: Vec<Diagnostic>,
    /// Among how many clients a message hides and who can identify its author, in one sentence.
    pub anonymity: String,
    /// Seconds since the start.
    pub uptime_s: u64,
    /// The id of a server's committee, derived from the instance, the committee secret and the machine signature.
    pub group: Option<String>,
    /// The log that this node follows. A client reports none.
    pub log: Option<String>,
    /// Whether no membership change is in progress.
    pub members_settled: bool,
    /// Whether the committed membership gives a vote to this server's disk, and to no other disk of this server.
    pub votes: bool,
    /// The leader's short id.
    pub leader: Option<String>,
    /// Whether a server has just heard from that leader or, if it leads, from a majority.
    pub leader_active: bool,
    /// One line per server.
    pub servers: Vec<ServerStatus>,
    /// The attestation results for this node, then for servers, if evidence is required.
    pub evidence: Vec<EvidenceStatus>,
    /// The short id of the aggregator in use.
    pub aggregator: Option<String>,
    /// The number of registered clients.
    pub clients: u32,
    /// How many clients each server refuses, by its peer id; servers that refuse none are left out.
    pub refusals: BTreeMap<String, usize>,
    /// The participant floor.
    pub min_participants: u32,
    /// The number of counted clients in a server's `ZIPNET_ALLOWED_CLIENTS`, if that is set.
    pub listed_clients: Option<u32>,
    /// How many listed clients a server's `ZIPNET_MAX_ABSENT` allows to be absent, if that is set.
    pub max_absent: Option<u32>,
    /// A server's pending clients by their peer id, and whether each took part in the last round.
    pub pending_clients: BTreeMap<String, bool>,
    /// The clients that a server's list marks as accepted, by their peer id, and whether each counts by now.
    pub accepted_clients: BTreeMap<String, bool>,
    /// How many consecutive first rounds have a confirmed record that lists a client. It is 0 after any absence.
    pub rounds_in_a_row: Option<u64>,
    /// A client's `ZIPNET_SEND_DELAY`.
    pub send_delay: Option<u32>,
    /// The roster floor, if a registered server sets `ZIPNET_MIN_SERVERS`.
    pub min_servers: Option<u32>,
    /// The number of the open round.
    pub open_round: Option<u64>,
    /// What the open round waits for, in words.
    pub awaits: Option<String>,
    /// How many rounds this process has seen finalized while it took part.
    pub finalized_count: u64,
    /// The number of the last such round.
    pub finalized_round: Option<u64>,
    /// How many clients took part in that round.
    pub finalized_participants: Option<u32>,
    /// Seconds since that round was finalized.
    pub finalized_age_s: Option<u64>,
    /// What an aggregator's history holds, if it keeps one and can read it.
    pub history: Option<HistoryStatus>,
    /// What carries a client's link with its aggregator or relay, or a reader's with a node: `udp`, `tcp` or `proxy`.
    pub route: Option<Name>,
    /// The round trip of that link, in milliseconds.
    pub round_trip_ms: Option<u64>,
}

/// The status of one server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerStatus {
    /// The first ten digits of the server's peer id.
    pub server: String,
    /// The full peer id.
    pub peer: String,
    /// Whether the server is the leader.
    pub leader: bool,
    /// `voter`, `learner` or `none`; `old-disk` if the vote belongs to a disk that the server no longer has. `unknown`
    /// on nodes other than servers.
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
    /// The node's full peer id.
    pub peer: String,
    /// The label of the release that it runs; `None` if its evidence was refused.
    pub release: Option<String>,
    /// Intel's TCB status for the node's platform.
    pub tcb_status: Option<String>,
    /// Until when its evidence is accepted if nothing changes, in seconds since 1970.
    pub until: Option<u64>,
    /// Why the evidence was refused, or will be after `until`: the reason, what was found and expected, and the remedy.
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

impl ServerStatus {
    /// The table of servers in the status of this view.
    #[must_use]
    pub fn table(view: &View) -> Vec<Self> {
        let server = view.server();
        let mut all = view.known_servers();
        all.extend(server.iter().flat_map(|server| server.servers.keys()));
        let servers = all.iter().map(|peer| Self {
            server: peer.short(),
            peer: peer.to_string(),
            leader: view.leader() == Some(*peer),
            vote: Name::Borrowed(match server.map(|server| &server.consensus) {
                Some(consensus) if consensus.old_disks.contains(peer) => "old-disk",
                Some(consensus) if consensus.voters.contains(peer) => "voter",
                Some(consensus) if consensus.learners.contains(peer) => "learner",
                Some(_) => "none",
                None => "unknown",
            }),
            standing: Name::Borrowed(match server.and_then(|server| server.servers.get(peer)) {
                Some(ServerState::Registered) => "registered",
                Some(ServerState::Departed) => "departed",
                Some(ServerState::Leaving) => "leaving",
                Some(ServerState::Retired) => "retired",
                None => "unknown",
            }),
            linked: view.reaches(peer),
            in_roster: view.roster().contains(peer),
        });
        servers.collect()
    }
}

impl Status {
    /// Derives the status from a view.
    #[must_use]
    pub fn of(view: &View) -> Self {
        let common = view.common();
        let server = view.server();
        let client = view.client();
        let Progress { uptime, finalized, finalized_count, .. } = common.progress;
        let causes: Vec<_> = causes(view).iter().map(Diagnostic::of).collect();
        let refusals = server.iter().flat_map(|server| &server.exclusions.refusals);
        let pending = server.iter().flat_map(|server| &server.admission.pending);
        let accepted = server.iter().flat_map(|server| &server.admission.accepted);
        Self {
            instance: common.instance.clone(),
            parameters: common.params,
            peer: common.me.to_string(),
            role: Name::Borrowed(match view {
                View::Relay(_) => "relay",
                View::Reader(_) => "reader",
                _ => view.role().name(),
            }),
            ready: causes.is_empty(),
            causes,
            notes: notes(view),
            anonymity: anonymity(view),
            uptime_s: uptime.as_secs(),
            group: server.and_then(|server| server.group).map(|group| group.to_string()),
            log: view.log().map(|log| log.to_string()),
            members_settled: server.is_none_or(|server| server.consensus.is_settled),
            votes: server.is_some_and(|server| server.consensus.has_vote),
            leader: view.leader().map(|leader| leader.short()),
            leader_active: server.is_some_and(|server| server.consensus.is_leader_active),
            servers: ServerStatus::table(view),
            evidence: common.evidence.iter().map(EvidenceStatus::of).collect(),
            aggregator: common.aggregator.map(|aggregator| aggregator.short()),
            clients: view.clients(),
            refusals: refusals.map(|(server, clients)| (server.to_string(), clients.len())).collect(),
            min_participants: view.min_participants(),
            listed_clients: server.and_then(|server| server.listed_clients),
            max_absent: server.and_then(|server| server.max_absent),
            pending_clients: pending.map(|(client, is_present)| (client.to_string(), *is_present)).collect(),
            accepted_clients: accepted.map(|(client, counts)| (client.to_string(), *counts)).collect(),
            rounds_in_a_row: client.map(|client| client.rounds_in_a_row),
            send_delay: client.map(|client| client.send_delay),
            min_servers: server.and_then(|server| server.min_servers),
            open_round: view.round().and_then(|round| round.open.as_ref()).map(|open| open.round.0),
            awaits: view.round().and_then(|round| awaited(round, common.aggregator)),
            history: view.aggregator().and_then(|aggregator| aggregator.history.clone()),
            route: common.path.map(|path| Name::Borrowed(path.route.name())),
            round_trip_ms: common.path.and_then(|path| path.round_trip.as_millis().try_into().ok()),
            finalized_count,
            finalized_round: finalized.map(|finalized| finalized.round.0),
            finalized_participants: finalized.map(|finalized| finalized.participants),
            finalized_age_s: finalized.map(|finalized| finalized.age.as_secs()),
        }
    }

    /// The participant floor, if this node knows it. An aggregator learns it from a header, which a standby never gets.
    #[must_use]
    pub fn known_floor(&self) -> Option<u32> {
        let has_header =
            self.role == Role::Aggregator.name() && self.servers.iter().any(|server| server.in_roster);
        (self.role == Role::Server.name() || has_header).then_some(self.min_participants)
    }

    /// The same floor in words. Clients that do not count must not make it look as if it were met.
    #[must_use]
    pub fn floor_in_words(&self) -> Option<String> {
        let floor = self.known_floor()?;
        let uncounted =
            if self.pending_clients.is_empty() { "" } else { ", without bots and pending members" };
        Some(format!("a round needs {floor}{uncounted}"))
    }

    /// Whether the node is [ready](Self::ready).
    ///
    /// # Errors
    /// The causes, each a sentence.
    pub fn readiness(&self) -> Result<(), Vec<String>> {
        if self.ready && self.causes.is_empty() {
            Ok(())
        } else {
            Err(self.causes.iter().map(Diagnostic::to_string).collect())
        }
    }
}

/// What the open round waits for, in words.
fn awaited(round: &RoundView, aggregator: Option<PeerId>) -> Option<String> {
    let open = round.open.as_ref()?;
    Some(match &open.awaits {
        Awaits::HeaderSignatures(from) => format!("waiting for the header signature of {}", names(from)),
        Awaits::Aggregate => match (&round.turnout, aggregator) {
            (Some(turnout), _) if turnout.round == open.round => format!(
                "waiting for clients: {} of {} envelopes received",
                turnout.envelopes,
                round.envelopes_needed(open.round)
            ),
            (_, Some(aggregator)) => format!("waiting for the aggregate of {}", aggregator.short()),
            (_, None) => "waiting for an aggregate".to_owned(),
        },
        Awaits::Partials(from) => format!("waiting for the partial of {}", names(from)),
        Awaits::Servers(from) => format!("waiting for {} to append the aggregate to the log", names(from)),
        Awaits::LongerDeadline => "abandoned at its deadline".to_owned(),
    })
}

/// The note with a proxy's answer. It also explains why a client has no link.
pub const PROXY_FAILED: &str = "proxy-failed";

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
