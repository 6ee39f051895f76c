//! The lists of peers that a node was given, and how each departs from the nodes that are in service.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_facts::VARIABLES;
use zipnet_facts::variable::{AGGREGATOR, ALLOWED_SERVERS, BOOTSTRAP, Holds, RELAY_OF, RELAYS, SERVERS};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Leftover::{DifferingLists, OutdatedList};

use super::{Among, Given};
use crate::Run;
use crate::site::Site;
use crate::site::cast::{Hint, NodeId};

type Peers = BTreeSet<PeerId>;

impl<S: Site> Run<'_, S> {
    pub(super) fn lists_of(&self, node: NodeId, removed: &Peers) -> Vec<Given> {
        let cast = self.site.cast();
        if removed.contains(&cast.peer(node)) {
            return Vec::new();
        }
        let variables = VARIABLES.iter().filter(|variable| {
            variable.holds == Holds::Peers && variable.roles.contains(&cast.get(node).role)
        });
        let lists = variables.map(|variable| match variable.name {
            BOOTSTRAP => self.bootstrap_list(node, removed),
            ALLOWED_SERVERS => self.allow_list(node, Role::Server, removed),
            name => self.peer_list(node, name, removed),
        });
        lists.chain([self.allow_list(node, Role::Client, removed), self.pins(node)]).flatten().collect()
    }

    /// The peers that will not return: retired servers, and stopped aggregators and relays that were replaced or delisted.
    pub(super) fn removed(&self) -> Peers {
        let cast = self.site.cast();
        let delisted = cast.all().filter(|(node, member)| {
            member.role == Role::Aggregator && cast.is_kept_down(*node) && !self.is_accepted(*node)
        });
        // A Byzantine server may announce a retirement that no procedure has asked for.
        let is_unplanned = |server| self.site.is_up(server) && self.witness.of(server).is_byzantine();
        let retired = self.witness.retired().filter(|peer| !cast.node_of(peer).is_some_and(is_unplanned));
        delisted.map(|(_, member)| member.peer).chain(retired).collect()
    }

    /// Whether any server would use this aggregator, or any aggregator this relay.
    fn is_accepted(&self, node: NodeId) -> bool {
        let cast = self.site.cast();
        let mut users = cast.all().filter(|(user, _)| self.site.is_up(*user));
        users.any(|(user, member)| match (member.role, cast.runs_as_relay(node)) {
            (Role::Aggregator, true) => cast.given_list(user, RELAYS).contains(&node),
            (Role::Server, false) => match cast.given_list(user, AGGREGATOR).as_slice() {
                [] => self.machines.approvals.get(&user).is_none_or(|approved| *approved == node),
                listed => listed.contains(&node),
            },
            _ => false,
        })
    }

    fn peer_list(&self, node: NodeId, name: &'static str, removed: &Peers) -> Option<Given> {
        let cast = self.site.cast();
        let (member, listed) = (cast.get(node), cast.given_list(node, name));
        let peers: Peers = listed.iter().map(|other| cast.peer(*other)).collect();
        let (relays, aggregators): (Vec<_>, Vec<_>) =
            self.up(member.home, Role::Aggregator).into_iter().partition(|other| cast.runs_as_relay(*other));
        let (mut among, mut needed, mut lacking) = (self.same_role(node), Vec::new(), None);
        match (name, member.role) {
            (RELAYS, _) if cast.reads(node) || cast.runs_as_relay(node) => return None,
            // A member chooses its relays, and whether to pin servers.
            (RELAYS, Role::Client) => among = Among::Nobody,
            (SERVERS, Role::Client) if listed.is_empty() => return None,
            // An unlisted relay or aggregator reports a stall cause.
            (RELAYS, _) => needed = relays,
            (AGGREGATOR, _) if !listed.is_empty() => needed = aggregators,
            (RELAY_OF, _) if !listed.is_empty() => {
                needed.extend(aggregators.into_iter().filter(|other| self.is_accepted(*other)));
                lacking = Some(OutdatedList);
            }
            _ => {}
        }
        // Servers fail over in the order of their list.
        let value = if name == AGGREGATOR && !listed.is_empty() {
            Vec::from_iter(listed.iter().map(|other| self.name(*other))).join(", ")
        } else {
            self.peer_ranges(&peers)
        };
        let given = Given::new(name, among, Some(DifferingLists), value);
        let given = given.flawed(lacking, self.lacks(&peers, needed));
        // A client falls back from a removed relay, so its member may update the list later.
        let outdated = ((name, member.role) != (RELAYS, Role::Client)).then_some(OutdatedList);
        Some(given.flawed(outdated, self.still_names(&peers, removed)))
    }

    /// A variable must name no removed peer. Peers that were given for one start, or beside a descriptor, must include one
    /// that remains. A scenario that gives none stands for a list of the first servers.
    fn bootstrap_list(&self, node: NodeId, removed: &Peers) -> Option<Given> {
        let cast = self.site.cast();
        let written = cast.given_list(node, BOOTSTRAP);
        let (listed, is_exact) = match self.hints.get(&node).unwrap_or(&Hint::Default) {
            Hint::Nodes(nodes) => (nodes.clone(), false),
            Hint::Default if !written.is_empty() => (written, !cast.is_hardened()),
            Hint::Default if !cast.is_hardened() || cast.get(node).role != Role::Client => {
                let servers = cast.of_role(cast.get(node).home, Role::Server);
                (servers.filter(|server| cast.starts(*server)).collect(), false)
            }
            Hint::Default | Hint::Nobody => return None,
        };
        let peers: Peers = listed.iter().map(|other| cast.peer(*other)).collect();
        let flaw = self.still_names(&peers, removed).filter(|_| is_exact || peers.is_subset(removed))?;
        let given = Given::new(BOOTSTRAP, Among::Nobody, None, self.peer_ranges(&peers));
        Some(given.flawed(Some(OutdatedList), Some(flaw)))
    }

    fn allow_list(&self, node: NodeId, role: Role, removed: &Peers) -> Option<Given> {
        let cast = self.site.cast();
        let (member, is_of_servers) = (cast.get(node), role == Role::Server);
        let roster = self.witness.roster(member.home);
        let admits = |server: &NodeId| {
            *server != node
                && cast.allow_list(*server, Role::Server).is_none_or(|list| list.contains(&member.peer))
        };
        // The list of a server that all others keep out has no effect.
        if is_of_servers && !roster.contains(&member.peer) && !self.servers_up(member.home).iter().any(admits)
        {
            return None;
        }
        let what = if is_of_servers { "server allow-list" } else { "client allow-list" };
        let given = |value| Given::new(what, Among::All, Some(DifferingLists), value);
        let Some(mut listed) = cast.allow_list(node, role) else {
            return is_of_servers.then(|| given("any server".to_owned()));
        };
        // A server need not list itself.
        listed.extend(is_of_servers.then_some(member.peer));
        // The simulator's own lists also have spare identities, which no process has used.
        let candidates = cast.of_role(member.home, role).filter(|other| !cast.reads(*other));
        let used: Peers = candidates.flat_map(|other| cast.get(other).former_peers.iter().copied()).collect();
        listed.retain(|peer| used.contains(peer));
        let mut running = self.up(member.home, role);
        running.retain(|other| !cast.reads(*other) && !removed.contains(&cast.peer(*other)));
        // An unlisted peer reports a stall cause, unless it is a voter already.
        let is_voter_unlisted = running
            .iter()
            .any(|other| roster.contains(&cast.peer(*other)) && !listed.contains(&cast.peer(*other)));
        let given = given(self.peer_ranges(&listed));
        let given = given.flawed(is_voter_unlisted.then_some(OutdatedList), self.lacks(&listed, running));
        Some(given.flawed(Some(OutdatedList), self.still_names(&listed, removed)))
    }

    /// The pins in force, which include those of the statements that a client has learned.
    fn pins(&self, node: NodeId) -> Option<Given> {
        let cast = self.site.cast();
        let home = Some(cast.get(node)).filter(|member| member.role == Role::Client)?.home;
        let mut pins = cast.listed_in(node, SERVERS).unwrap_or_default();
        for (operator, founders) in cast.operators(home) {
            pins.extend(self.witness.of(node).statements.get(&operator).cloned().unwrap_or(founders));
        }
        let roster = self.witness.roster(home);
        let absent: Peers = pins.iter().copied().filter(|pin| !roster.contains(pin)).collect();
        let is_running = |peer| cast.node_of(peer).is_some_and(|server| self.site.is_up(server));
        let how = if absent.iter().any(is_running) { "not in the roster" } else { "not running" };
        let flaw = (!absent.is_empty() && !roster.is_empty())
            .then(|| format!("{how}: {}", self.peer_ranges(&absent)));
        (!pins.is_empty())
            .then(|| Given::new("pins", Among::All, None, self.peer_ranges(&pins)).flawed(None, flaw))
    }

    /// A reader or a relay may be linked with a standby, and a client with a relay. That is no difference.
    pub(super) fn aggregator_in_use(&self, node: NodeId, peer: &str) -> Option<Given> {
        let cast = self.site.cast();
        let member = cast.all().find(|(_, member)| member.peer.to_string().starts_with(peer));
        let running = member.map(|(used, _)| used).filter(|used| self.site.is_up(*used));
        let is_free = |used| cast.reads(node) || cast.runs_as_relay(node) || cast.runs_as_relay(used);
        let flaw = running.is_none().then(|| "not running".to_owned());
        (!running.is_some_and(is_free))
            .then(|| Given::new("aggregator", Among::All, None, peer.to_owned()).flawed(None, flaw))
    }

    fn lacks(&self, listed: &Peers, mut needed: Vec<NodeId>) -> Option<String> {
        needed.retain(|node| !listed.contains(&self.site.cast().peer(*node)));
        (!needed.is_empty()).then(|| format!("lacks {}", self.ranges(needed)))
    }

    fn still_names(&self, listed: &Peers, removed: &Peers) -> Option<String> {
        let named = listed & removed;
        (!named.is_empty()).then(|| format!("still names the retired {}", self.peer_ranges(&named)))
    }
}
