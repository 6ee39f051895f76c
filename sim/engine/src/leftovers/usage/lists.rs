//! The lists of peers that a node was given, and how each departs from the nodes that are in service.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_facts::VARIABLES;
use zipnet_facts::variable::{AGGREGATOR, ALLOWED_SERVERS, BOOTSTRAP, Holds, RELAY_OF, RELAYS, SERVERS};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Leftover::{DifferingLists, OutdatedList};

use super::input::{Input, Peers};
use crate::leftovers::survey::Survey;
use crate::site::cast::{Cast, Hint, NodeId};

type PeerSet = BTreeSet<PeerId>;

pub(super) struct Lists<'r> {
    survey: &'r Survey<'r>,
    cast: &'r Cast,
    /// The peers that will not return: retired servers, and stopped aggregators and relays that were replaced or delisted.
    removed: PeerSet,
}

impl<'r> Lists<'r> {
    pub(super) fn new(survey: &'r Survey<'r>) -> Self {
        let cast = survey.cast;
        let delisted = survey.nodes_where(|node| {
            cast.get(node).role == Role::Aggregator && cast.is_kept_down(node) && !is_accepted(survey, node)
        });

        // A Byzantine server may announce a retirement that no procedure has asked for.
        let is_unplanned = |server| survey.is_up(server) && survey.observed.node(server).is_byzantine();
        let retired = survey.observed.retired().filter(|peer| !cast.node_of(peer).is_some_and(is_unplanned));

        let removed = delisted.into_iter().map(|node| cast.peer(node)).chain(retired).collect();
        Self { survey, cast, removed }
    }

    pub(super) fn of(&self, node: NodeId) -> Vec<Input> {
        if self.removed.contains(&self.cast.peer(node)) {
            return Vec::new();
        }

        let role = self.cast.get(node).role;
        let variables = VARIABLES
            .iter()
            .filter(|variable| variable.holds == Holds::Peers && variable.roles.contains(&role));
        let lists = variables.map(|variable| match variable.name {
            BOOTSTRAP => self.bootstrap_list(node),
            ALLOWED_SERVERS => self.allow_list(node, Role::Server),
            name => self.peer_list(node, name),
        });
        lists.chain([self.allow_list(node, Role::Client), self.pins(node)]).flatten().collect()
    }

    /// A reader or a relay may be linked with a standby, and a client with a relay. That is no difference.
    pub(super) fn aggregator_in_use(&self, node: NodeId, peer: &str) -> Option<Input> {
        let cast = self.cast;
        let member = cast.all().find(|(_, member)| member.peer.to_string().starts_with(peer));
        let running = member.map(|(used, _)| used).filter(|used| self.survey.is_up(*used));
        if running
            .is_some_and(|used| cast.reads(node) || cast.runs_as_relay(node) || cast.runs_as_relay(used))
        {
            return None;
        }

        let flaw = running.is_none().then(|| "not running".to_owned());
        Some(Input::new("aggregator", Peers::All, None, peer.to_owned()).with_flaw(None, flaw))
    }

    fn peer_list(&self, node: NodeId, name: &'static str) -> Option<Input> {
        let cast = self.cast;
        let member = cast.get(node);
        let listed = cast.given_list(node, name);
        // A member chooses its relays, and whether to pin servers.
        let is_own_choice = name == RELAYS && member.role == Role::Client;
        let is_unused = match name {
            RELAYS => cast.reads(node) || cast.runs_as_relay(node),
            SERVERS => member.role == Role::Client && listed.is_empty(),
            _ => false,
        };
        if is_unused {
            return None;
        }

        let running = self.survey.running(member.home, Role::Aggregator);
        let (relays, mut aggregators): (Vec<_>, Vec<_>) =
            running.into_iter().partition(|other| cast.runs_as_relay(*other));
        // An unlisted relay or aggregator reports a stall cause, so only a relay's own list counts as a leftover.
        let (needed, if_lacking) = match name {
            RELAYS if !is_own_choice => (relays, None),
            AGGREGATOR if !listed.is_empty() => (aggregators, None),
            RELAY_OF if !listed.is_empty() => {
                aggregators.retain(|aggregator| is_accepted(self.survey, *aggregator));
                (aggregators, Some(OutdatedList))
            }
            _ => (Vec::new(), None),
        };

        let listed_peers = self.identities(&listed);
        // Servers fail over in the order of their list.
        let value = if name == AGGREGATOR && !listed.is_empty() {
            Vec::from_iter(listed.iter().map(|other| cast.name(*other))).join(", ")
        } else {
            self.ranges(&listed_peers)
        };
        let peers = if is_own_choice { Peers::None } else { Peers::with_role_of(cast, node) };
        // A client falls back from a removed relay, so its member may update the list later.
        let if_outdated = if is_own_choice { None } else { Some(OutdatedList) };

        let input = Input::new(name, peers, Some(DifferingLists), value)
            .with_flaw(if_lacking, self.lacks(&listed_peers, needed))
            .with_flaw(if_outdated, self.still_names(&listed_peers));
        Some(input)
    }

    /// A variable must name no removed peer. Peers that were given for one start, or beside a descriptor, must include one
    /// that remains. A scenario that gives none stands for a list of the first servers.
    fn bootstrap_list(&self, node: NodeId) -> Option<Input> {
        let cast = self.cast;
        let written = cast.given_list(node, BOOTSTRAP);
        let (listed, is_exact) =
            match self.survey.machines.of(node).bootstrap.as_ref().unwrap_or(&Hint::Default) {
                Hint::Nodes(nodes) => (nodes.clone(), false),
                Hint::Default if !written.is_empty() => (written, !cast.is_hardened()),
                Hint::Default if !cast.is_hardened() || cast.get(node).role != Role::Client => {
                    let servers = cast.of_role(cast.get(node).home, Role::Server);
                    (servers.filter(|server| cast.starts(*server)).collect(), false)
                }
                Hint::Default | Hint::Nobody => return None,
            };

        let listed = self.identities(&listed);
        if !is_exact && !listed.is_subset(&self.removed) {
            return None;
        }
        let flaw = self.still_names(&listed)?;
        let input = Input::new(BOOTSTRAP, Peers::None, None, self.ranges(&listed));
        Some(input.with_flaw(Some(OutdatedList), Some(flaw)))
    }

    fn allow_list(&self, node: NodeId, role: Role) -> Option<Input> {
        let cast = self.cast;
        let member = cast.get(node);
        let is_of_servers = role == Role::Server;
        if is_of_servers && self.is_kept_out(node) {
            return None;
        }

        let name = if is_of_servers { "server allow-list" } else { "client allow-list" };
        let input = |value| Input::new(name, Peers::All, Some(DifferingLists), value);
        let Some(mut listed) = cast.allow_list(node, role) else {
            return is_of_servers.then(|| input("any server".to_owned()));
        };
        // A server need not list itself.
        if is_of_servers {
            listed.insert(member.peer);
        }

        // The simulator's own lists also have spare identities, which no process has used.
        let candidates = cast.of_role(member.home, role).filter(|other| !cast.reads(*other));
        let used: PeerSet =
            candidates.flat_map(|other| cast.get(other).former_peers.iter().copied()).collect();
        listed.retain(|peer| used.contains(peer));

        let mut running = self.survey.running(member.home, role);
        running.retain(|other| !cast.reads(*other) && !self.removed.contains(&cast.peer(*other)));
        // An unlisted peer reports a stall cause, unless it is a voter already.
        let roster = self.survey.observed.rounds().roster(member.home);
        let lacks_voter = running
            .iter()
            .map(|other| cast.peer(*other))
            .any(|peer| roster.contains(&peer) && !listed.contains(&peer));

        let input = input(self.ranges(&listed))
            .with_flaw(lacks_voter.then_some(OutdatedList), self.lacks(&listed, running))
            .with_flaw(Some(OutdatedList), self.still_names(&listed));
        Some(input)
    }

    /// Whether a server is in no roster, and no other server admits it. Its own list then has no effect.
    fn is_kept_out(&self, node: NodeId) -> bool {
        let member = self.cast.get(node);
        let admits = |server: NodeId| {
            self.cast.allow_list(server, Role::Server).is_none_or(|list| list.contains(&member.peer))
        };
        let is_admitted = self
            .survey
            .running(member.home, Role::Server)
            .into_iter()
            .any(|server| server != node && admits(server));
        !is_admitted && !self.survey.observed.rounds().roster(member.home).contains(&member.peer)
    }

    /// The pins in force, which include those of the statements that a client has learned.
    fn pins(&self, node: NodeId) -> Option<Input> {
        let cast = self.cast;
        let member = cast.get(node);
        if member.role != Role::Client {
            return None;
        }

        let mut pins = cast.listed_in(node, SERVERS).unwrap_or_default();
        for (operator, founders) in cast.operators(member.home) {
            pins.extend(self.survey.observed.node(node).statement_of(&operator).unwrap_or(&founders));
        }
        if pins.is_empty() {
            return None;
        }

        let roster = self.survey.observed.rounds().roster(member.home);
        let absent: PeerSet = pins.iter().copied().filter(|pin| !roster.contains(pin)).collect();
        let is_running = |peer| cast.node_of(peer).is_some_and(|server| self.survey.is_up(server));
        let how = if absent.iter().any(is_running) { "not in the roster" } else { "not running" };
        let flaw =
            (!absent.is_empty() && !roster.is_empty()).then(|| format!("{how}: {}", self.ranges(&absent)));
        Some(Input::new("pinned servers", Peers::All, None, self.ranges(&pins)).with_flaw(None, flaw))
    }

    fn lacks(&self, listed: &PeerSet, mut needed: Vec<NodeId>) -> Option<String> {
        needed.retain(|node| !listed.contains(&self.cast.peer(*node)));
        (!needed.is_empty()).then(|| format!("lacks {}", self.cast.ranges(needed)))
    }

    fn still_names(&self, listed: &PeerSet) -> Option<String> {
        let named = listed & &self.removed;
        (!named.is_empty()).then(|| format!("still names the retired {}", self.ranges(&named)))
    }

    fn identities(&self, nodes: &[NodeId]) -> PeerSet {
        nodes.iter().map(|node| self.cast.peer(*node)).collect()
    }

    /// A peer that matches no current node keeps its short ID, which the report later renders as `server-3 (old
    /// identity)`.
    fn ranges(&self, peers: &PeerSet) -> String {
        let nodes = Vec::from_iter(peers.iter().filter_map(|peer| self.cast.node_of(peer)));
        let others = peers.iter().filter(|peer| self.cast.node_of(peer).is_none());

        let mut words = Vec::new();
        if !nodes.is_empty() {
            words.push(self.cast.ranges(nodes));
        }
        words.extend(others.map(PeerId::short));
        if words.is_empty() { "none".to_owned() } else { words.join(", ") }
    }
}

/// Whether any server would use this aggregator, or any aggregator this relay.
pub(crate) fn is_accepted(survey: &Survey<'_>, node: NodeId) -> bool {
    let cast = survey.cast;
    let mut users = cast.all().filter(|(user, _)| survey.is_up(*user));
    users.any(|(user, member)| match (member.role, cast.runs_as_relay(node)) {
        (Role::Aggregator, true) => cast.given_list(user, RELAYS).contains(&node),
        (Role::Server, false) => match cast.given_list(user, AGGREGATOR).as_slice() {
            [] => survey.machines.of(user).approved.is_none_or(|approved| approved == node),
            listed => listed.contains(&node),
        },
        _ => false,
    })
}
