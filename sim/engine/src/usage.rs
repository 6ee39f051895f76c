//! The table in a failure report that shows where the running nodes' aggregators, pins, lists, manifests and images
//! differ.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{AGGREGATOR, ALLOWED_SERVERS, RELAY_OF, RELAYS, SERVERS};
use zipnet_reports_format::words::counted;
use zipnet_scenarios_format::node::Role;

use self::table::Row;
pub(super) use self::table::Table;
use super::Run;
use crate::site::Site;
use crate::site::cast::NodeId;

mod table;

/// The variables that the table shows, and that need no note if they differ.
pub(super) const SHOWN: [&str; 5] = [AGGREGATOR, ALLOWED_SERVERS, RELAY_OF, RELAYS, SERVERS];

/// What a node uses, and what is wrong with that.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Use {
    value: String,
    flaw: Option<String>,
}

/// What a node uses of one kind, if it uses any.
type Lookup<'a> = &'a dyn Fn(NodeId) -> Option<Use>;

impl<S: Site> Run<'_, S> {
    /// `aggregators` has the peer id of the aggregator that each node reports.
    pub(super) fn usage(&self, aggregators: &BTreeMap<NodeId, String>) -> Table {
        let kinds: [(&str, Lookup<'_>); 11] = [
            ("aggregator", &|node| self.aggregator_use(node, aggregators.get(&node)?)),
            ("aggregator list", &|node| self.aggregator_list(node, AGGREGATOR)),
            ("relay list", &|node| self.relay_list(node, Role::Aggregator)),
            ("relay of", &|node| self.aggregator_list(node, RELAY_OF)),
            ("client's relays", &|node| self.relay_list(node, Role::Client)),
            ("pins", &|node| self.pins(node)),
            ("client allow-list", &|node| self.allow_list(node, Role::Client)),
            ("server allow-list", &|node| self.allow_list(node, Role::Server)),
            ("manifest", &|node| self.manifest(node)),
            ("collateral", &|node| self.collateral(node)),
            ("image", &|node| {
                Some(Use { value: self.site.cast().images.running(node)?.0.clone(), flaw: None })
            }),
        ];
        let (mut flawed, mut others) = (Vec::new(), Vec::new());
        for home in 0..self.site.cast().deployments().len() {
            let running: Vec<_> = Role::ALL.into_iter().flat_map(|role| self.up(home, role)).collect();
            for (what, of) in kinds {
                let mut groups = BTreeMap::<Use, Vec<NodeId>>::new();
                for node in &running {
                    of(*node).into_iter().for_each(|used| groups.entry(used).or_default().push(*node));
                }
                if groups.keys().any(|used| used.flaw.is_some()) {
                    flawed.extend(self.rows(what, groups));
                } else if groups.len() > 1 {
                    others.extend(self.rows(what, groups));
                }
            }
        }
        flawed.append(&mut others);
        Table(flawed)
    }

    /// The groups with a flaw are marked, or else all but the largest.
    fn rows(&self, what: &'static str, groups: BTreeMap<Use, Vec<NodeId>>) -> Vec<Row> {
        let has_flaws = groups.keys().any(|used| used.flaw.is_some());
        let sizes: Vec<_> = groups.values().map(Vec::len).collect();
        let row = |(Use { value, flaw }, nodes): (Use, Vec<NodeId>)| {
            let is_largest = sizes.iter().filter(|size| **size >= nodes.len()).count() == 1;
            let is_marked = if has_flaws { flaw.is_some() } else { !is_largest };
            let value = flaw.map_or_else(|| value.clone(), |flaw| format!("{value} ({flaw})"));
            let nodes = if sizes.len() == 1 && nodes.len() > 1 && self.site.cast().deployments().len() == 1 {
                self.roles(&nodes)
            } else {
                self.ranges(nodes)
            };
            // The names must be in place before the columns are measured.
            Row { is_marked, what, value: self.named(&value), nodes }
        };
        let mut rows: Vec<_> = groups.into_iter().map(row).collect();
        rows.sort_by_key(|row| !row.is_marked);
        rows
    }

    /// A reader or a relay may be linked with a standby, and a client with a relay. That is no difference.
    fn aggregator_use(&self, node: NodeId, peer: &str) -> Option<Use> {
        let cast = self.site.cast();
        let member = cast.all().find(|(_, member)| member.peer.to_string().starts_with(peer));
        let running = member.map(|(used, _)| used).filter(|used| self.site.is_up(*used));
        let is_free = |used| cast.reads(node) || cast.runs_as_relay(node) || cast.runs_as_relay(used);
        let flaw = running.is_none().then(|| "not running".to_owned());
        (!running.is_some_and(is_free)).then(|| Use { value: peer.to_owned(), flaw })
    }

    /// A server names its aggregators in `AGGREGATOR`, and a relay in `RELAY_OF`.
    fn aggregator_list(&self, node: NodeId, variable: &str) -> Option<Use> {
        let cast = self.site.cast();
        let listed = cast.listed_in(node, variable)?;
        let mut running = self.up(cast.get(node).home, Role::Aggregator);
        running.retain(|other| !cast.runs_as_relay(*other));
        Some(self.list(&listed, running))
    }

    /// An aggregator must list every relay. A client may choose.
    fn relay_list(&self, node: NodeId, role: Role) -> Option<Use> {
        let cast = self.site.cast();
        if cast.get(node).role != role || cast.runs_as_relay(node) || cast.reads(node) {
            return None;
        }
        let mut relays = self.up(cast.get(node).home, Role::Aggregator);
        relays.retain(|other| cast.runs_as_relay(*other));
        let listed = cast.listed_in(node, RELAYS).or_else(|| (!relays.is_empty()).then(BTreeSet::new))?;
        Some(self.list(&listed, if role == Role::Aggregator { relays } else { Vec::new() }))
    }

    fn pins(&self, node: NodeId) -> Option<Use> {
        let cast = self.site.cast();
        let home = Some(cast.get(node)).filter(|member| member.role == Role::Client)?.home;
        let mut pins = cast.listed_in(node, SERVERS).unwrap_or_default();
        for (operator, founders) in cast.operators(home) {
            pins.extend(self.witness.of(node).statements.get(&operator).cloned().unwrap_or(founders));
        }
        let roster = self.witness.roster(home);
        let absent: BTreeSet<_> = pins.iter().copied().filter(|pin| !roster.contains(pin)).collect();
        let is_running = |peer| cast.node_of(peer).is_some_and(|server| self.site.is_up(server));
        let how = if absent.iter().any(is_running) { "not in the roster" } else { "not running" };
        let flaw = (!absent.is_empty() && !roster.is_empty())
            .then(|| format!("{how}: {}", self.peer_ranges(&absent)));
        (!pins.is_empty()).then(|| Use { value: self.peer_ranges(&pins), flaw })
    }

    fn allow_list(&self, node: NodeId, role: Role) -> Option<Use> {
        let cast = self.site.cast();
        let mut listed = cast.allow_list(node, role)?;
        // The lists also have identities that no node has taken yet.
        listed.retain(|peer| cast.node_of(peer).is_some());
        let mut running = self.up(cast.get(node).home, role);
        running.retain(|other| !cast.reads(*other) && !self.witness.has_left(*other));
        Some(self.list(&listed, running))
    }

    fn manifest(&self, node: NodeId) -> Option<Use> {
        let cast = self.site.cast();
        let first = core::slice::from_ref(cast.image(node)?);
        let admitted = self.machines.manifests.get(&node).map_or(first, Vec::as_slice);
        let guests = Role::ALL.into_iter().flat_map(|role| self.up(cast.get(node).home, role));
        let running = guests.filter_map(|guest| cast.images.running(guest));
        let lacking: BTreeSet<_> =
            running.filter(|it| !admitted.contains(it)).map(|it| it.0.as_str()).collect();
        Some(Use {
            value: Vec::from_iter(admitted.iter().map(|image| image.0.as_str())).join(", "),
            flaw: (!lacking.is_empty()).then(|| format!("lacks {}", Vec::from_iter(lacking).join(", "))),
        })
    }

    /// Every node of a gated deployment verifies evidence, also if it is no guest.
    fn collateral(&self, node: NodeId) -> Option<Use> {
        self.site.cast().deployment(node).gated.as_ref().filter(|_| self.machines.day > 0)?;
        let fetched = self.machines.collateral.get(&node).copied().unwrap_or(0);
        let is_left_out = self.machines.collateral.values().any(|day| *day > fetched);
        Some(Use {
            value: format!("{} old", counted(self.machines.day - fetched, "day")),
            flaw: is_left_out.then(|| "left out of the last fetch-collateral".to_owned()),
        })
    }

    /// A list that should have the `needed` nodes.
    fn list(&self, listed: &BTreeSet<PeerId>, mut needed: Vec<NodeId>) -> Use {
        needed.retain(|node| !listed.contains(&self.site.cast().peer(*node)));
        Use {
            value: self.peer_ranges(listed),
            flaw: (!needed.is_empty()).then(|| format!("lacks {}", self.ranges(needed))),
        }
    }

    /// A peer that matches no current node keeps its short ID, which the report later renders as `server-3 (old
    /// identity)`.
    fn peer_ranges(&self, peers: &BTreeSet<PeerId>) -> String {
        let node = |peer| self.site.cast().node_of(peer);
        let others = peers.iter().filter(|peer| node(peer).is_none()).map(PeerId::short);
        let nodes =
            Some(self.ranges(peers.iter().filter_map(node).collect())).filter(|names| !names.is_empty());
        let all: Vec<_> = nodes.into_iter().chain(others).collect();
        if all.is_empty() { "none".to_owned() } else { all.join(", ") }
    }

    /// `all servers`, or `all` for nodes of several roles.
    fn roles(&self, nodes: &[NodeId]) -> String {
        let roles: BTreeSet<_> = nodes.iter().map(|node| self.site.cast().get(*node).role).collect();
        roles
            .first()
            .filter(|_| roles.len() == 1)
            .map_or_else(|| "all".to_owned(), |role| format!("all {role}s"))
    }

    /// `server-1..3, client-2`.
    fn ranges(&self, mut nodes: Vec<NodeId>) -> String {
        let cast = self.site.cast();
        nodes.sort_unstable();
        let kind = |node: &NodeId| (cast.get(*node).home, cast.get(*node).role);
        let ranges = nodes.chunk_by(|one, next| one + 1 == *next && kind(one) == kind(next));
        let words = ranges.map(|range| match range {
            [first, .., last] => format!("{}..{}", cast.name(*first), cast.get(*last).number),
            _ => cast.name(range[0]).to_owned(),
        });
        Vec::from_iter(words).join(", ")
    }
}
