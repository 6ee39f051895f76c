//! What the verbs change in a hardened or recommended scenario: the descriptors, the allow-lists and the operators'
//! statements. The first ones come from `drafting`.
//!
//! Each server that an instance starts with has its own operator, unless `operators` says otherwise. Until a step
//! replaces it, a node has the original descriptor, and so has later statements only from its disk or its peers.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::Identity;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::{Declaration, Operators, Statement};
use zipnet_core::signatures::history::{History, Term};
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_facts::variable::{
    ALLOWED_CLIENTS, ALLOWED_SERVERS, BOOTSTRAP, DESCRIPTOR, INSTANCE, MAX_ABSENT, MIN_PARTICIPANTS, UNIVERSE,
};
use zipnet_link::config::ClientList;
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};
use zipnet_operator::descriptor::settings::with_defaults;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Floors;
use zipnet_sim_world::util::identity_of;

use super::drafting::FLOOR;
use super::{Cast, NodeId, instance_of, peer_of};
use crate::site::{Refusal, round_params};

/// The number of the fresh secret that is the readers' key. No node gets so many.
const READER_KEY: u32 = u32::MAX;
/// How many later identities of each aggregator the others list.
const SPARE_AGGREGATORS: u32 = 3;

/// What the operators of a hardened scenario have prepared.
#[derive(Debug, Default)]
pub(super) struct Hardening {
    /// The servers and aggregators that the descriptors name, with their original identities.
    founders: LiteMap<NodeId, PeerId>,
    /// The servers in the first statement of each operator, keyed by the first of them.
    operators: LiteMap<NodeId, Vec<NodeId>>,
    /// The only server in the first statement of each operator that a step has added.
    added: LiteMap<NodeId, PeerId>,
    /// By deployment: the operators of the [`Revision`] that a step has given out last.
    current: LiteMap<usize, Vec<NodeId>>,
    /// The number of later statements of each operator, keyed by its first server.
    signed: LiteMap<NodeId, u64>,
    /// The servers in the last of these statements.
    named: LiteMap<NodeId, Vec<NodeId>>,
    /// The terms of each operator's statements. The last one has no rounds yet.
    terms: LiteMap<NodeId, BTreeMap<u64, Term>>,
    /// The last record of each ended log, which later statements name.
    ended_logs: BTreeMap<LogId, (Round, Digest)>,
    /// By deployment: the descriptor that it was created with.
    descriptors: Vec<Descriptor>,
    /// The bootstrap peers of each node that has any.
    bootstrap: LiteMap<NodeId, Vec<NodeId>>,
    /// Whether the nodes have all settings of a created deployment, and not only its lists.
    is_recommended: bool,
    /// Whether descriptors require all operators by default, and not a majority.
    is_as_created: bool,
    /// Whether they are public and leave the round period to the servers, as in release 0.1.4.
    is_of_old_release: bool,
    /// The client allow-lists, by the node that has the file.
    lists: LiteMap<NodeId, ClientList>,
    /// The same for the server allow-lists.
    server_lists: LiteMap<NodeId, BTreeSet<PeerId>>,
    /// Whether the allow-lists have no spare identities.
    exact_lists: bool,
    /// The aggregators in an operator's later statements, if they are not the founders.
    aggregators: LiteMap<NodeId, Vec<(NodeId, PeerId)>>,
    /// The newest statement of each operator that has replaced its first one.
    newest: LiteMap<NodeId, Statement>,
    /// The floors in the original descriptor of the main deployment.
    floors: Floors,
    /// The descriptors that steps have replaced, by the node that has the file.
    revisions: LiteMap<NodeId, Revision>,
}

/// How a descriptor differs from the original one.
#[derive(Clone, Debug, Default)]
struct Revision {
    floors: Floors,
    /// The first server of each operator. It is empty for the original operators.
    operators: Vec<NodeId>,
    /// By the first server of their operator.
    statements: LiteMap<NodeId, Statement>,
}

impl Cast {
    /// Gives every node the hardened settings that the scenario leaves open.
    pub(super) fn harden(&mut self, scenario: &Scenario) {
        let mut hardening = Hardening {
            is_recommended: scenario.recommended.is_some(),
            is_as_created: scenario.is_as_created(),
            is_of_old_release: false,
            floors: scenario.deployed_floors(),
            exact_lists: scenario.exact_lists,
            ..Hardening::default()
        };
        for (home, deployment) in scenario.deployments.iter().enumerate() {
            for numbers in scenario.servers_by_operator(deployment) {
                let servers =
                    self.of_role(home, Role::Server).filter(|it| numbers.contains(&self.get(*it).number));
                let servers = Vec::from_iter(servers);
                hardening.operators.insert(servers[0], servers);
            }
        }
        for (node, member) in self.all() {
            let deployment = self.deployment(node);
            let is_cold = !self.of_role(member.home, member.role).any(|other| self.starts(other));
            let founds = if is_cold { member.number <= deployment.first_voters } else { self.starts(node) };
            if founds && member.role != Role::Client && !self.is_relay(node) {
                hardening.founders.insert(node, member.peer);
            }
        }
        self.hardening = Some(hardening);

        for home in 0..self.deployments.len() {
            self.create_deployment(scenario, home);
        }
        if scenario.recommended.is_none() {
            self.widen_lists(scenario);
        }
    }

    fn create_deployment(&mut self, scenario: &Scenario, home: usize) {
        let is_own = |node: &NodeId| self.get(*node).home == home;
        let listed =
            Vec::from_iter((0..self.len()).filter(is_own).filter(|node| self.is_listed(scenario, *node)));
        let (mut descriptor, all_files) = self.draft(home, self.drafted_descriptor(home), &listed);
        if scenario.recommended.is_none() {
            descriptor.client_settings = ClientSettings::default();
        }
        self.hardening_mut().descriptors.push(descriptor);

        for (node, files) in all_files {
            self.take_variables(scenario, node, &files);
            let bootstrap = self.listed_by(&files, BOOTSTRAP);
            let hardening = self.hardening_mut();
            hardening.bootstrap.extend((!bootstrap.is_empty()).then_some((node, bootstrap)));
            hardening.lists.extend(files.clients.map(|list| (node, list)));
            hardening.server_lists.extend(files.servers.map(|list| (node, list)));
        }
    }

    /// Whether a node is in the first description. That of `[hardened]` has no archives, and may have nodes that are down.
    fn is_listed(&self, scenario: &Scenario, node: NodeId) -> bool {
        let member = self.get(node);
        if scenario.recommended.is_none() {
            let is_present =
                self.starts(node) || member.role == Role::Aggregator || self.has_spare(scenario, node);
            return is_present && !self.reads(node);
        }
        match member.role {
            Role::Client => {
                self.is_archive(node) || scenario.lists_client(self.deployment(node), member.number)
            }
            role => {
                self.is_relay(node) || self.founders(member.home, role).any(|(founder, _)| founder == node)
            }
        }
    }

    /// Whether the lists of `[hardened]` also have the identity of a node's next `identity = "fresh"`.
    fn has_spare(&self, scenario: &Scenario, node: NodeId) -> bool {
        // It would count as an absent client.
        let counts_absent =
            || self.deployment(node).env_of(Role::Server).get(MAX_ABSENT).is_some_and(|it| !it.is_empty());
        !(scenario.exact_lists || self.reads(node) || self.get(node).role == Role::Client && counts_absent())
    }

    /// The instances of `[hardened]` share their lists, which have the spare identities.
    fn widen_lists(&mut self, scenario: &Scenario) {
        let spares = |role| {
            let nodes =
                self.all().filter(|(node, member)| member.role == role && self.has_spare(scenario, *node));
            BTreeSet::from_iter(nodes.map(|(node, _)| peer_of(&self.fresh_secret(node, 1))))
        };
        let (mut servers, mut clients) = (spares(Role::Server), spares(Role::Client));

        let Hardening { lists, server_lists, .. } = self.hardening_mut();
        servers.extend(server_lists.values().flatten());
        clients.extend(lists.values().flat_map(|list| &list.counted));
        server_lists.iter_mut().for_each(|(_, list)| list.clone_from(&servers));
        lists.iter_mut().for_each(|(_, list)| list.counted.clone_from(&clients));
    }

    /// What the scenario says of a deployment's descriptor.
    fn drafted_descriptor(&self, home: usize) -> Descriptor {
        let original = Revision::default();
        let [min_operators, _, min_participants] = self.floors_in(home, &original);
        let statements = self.statements_in(home, &original, &|_| "unknown.invalid:443".to_owned());
        let deployment = &self.deployments[home];
        let mut descriptor =
            with_defaults(statements, round_params(deployment), Some(min_operators), min_participants)
                .expect("each operator signed once");
        descriptor.is_private = self.is_private(home);
        if let Some(universe) = deployment.env_of(Role::Server).get(UNIVERSE) {
            universe.clone_into(&mut descriptor.universe);
        }
        descriptor
    }

    const fn hardening_mut(&mut self) -> &mut Hardening {
        self.hardening.as_mut().expect("only a hardened scenario has operators and lists")
    }

    /// Whether the scenario has `[hardened]`.
    pub(crate) const fn is_hardened(&self) -> bool {
        self.hardening.is_some()
    }

    pub(super) fn is_recommended(&self) -> bool {
        self.hardening.as_ref().is_some_and(|hardening| hardening.is_recommended)
    }

    /// Whether the first server is a founder, as with this release's commands.
    pub(super) fn has_founder(&self) -> bool {
        self.hardening.as_ref().is_some_and(|it| it.is_as_created && !it.is_of_old_release)
    }

    /// Writes descriptors as a group has them that comes from release 0.1.4: public, and without the round period.
    pub fn keep_old_descriptors(&mut self) {
        if let Some(hardening) = &mut self.hardening {
            hardening.is_of_old_release = true;
            hardening.lists.iter_mut().for_each(|(_, list)| list.readers.clear());
            for descriptor in &mut hardening.descriptors {
                descriptor.is_private = false;
                descriptor.client_settings.omit_round_period();
            }
        }
    }

    /// The bootstrap peers in a node's files. `None` for a server, aggregator or relay of `[hardened]`, which has those of an
    /// open instance.
    pub(super) fn derived_bootstrap(&self, node: NodeId) -> Option<Vec<NodeId>> {
        let hardening = self.hardening.as_ref()?;
        let applies = hardening.is_recommended || self.get(node).role == Role::Client;
        applies.then(|| hardening.bootstrap.get(&node).cloned().unwrap_or_default())
    }

    /// The default of `ZIPNET_ALLOWED_SERVERS`.
    pub(super) fn list_servers(&self, node: NodeId, env: &mut BTreeMap<String, String>) {
        if let Some(listed) = self.hardening.as_ref().and_then(|hardening| hardening.server_lists.get(&node))
        {
            let listed = Vec::from_iter(listed.iter().map(PeerId::to_string));
            env.entry(ALLOWED_SERVERS.to_owned()).or_insert_with(|| listed.join(","));
        }
    }

    /// The files that a process with these variables and round parameters is given, each with the variable that names it.
    pub fn files(
        &self,
        node: NodeId,
        env: &BTreeMap<String, String>,
        params: RoundParams,
        address: &dyn Fn(NodeId) -> String,
    ) -> Vec<(&'static str, String)> {
        let Some(hardening) = self.hardening.as_ref().filter(|_| !self.is_operated()) else {
            return Vec::new();
        };
        // A node that moves to another instance takes that one's descriptor.
        let is_joined = |deployment| env.get(INSTANCE) == Some(&instance_of(deployment));
        let home = self.deployments.iter().position(is_joined).unwrap_or(self.get(node).home);
        let revision = hardening.revisions.get(&node).cloned().unwrap_or_default();
        let mut descriptor = self.descriptor(home, &revision, params, address);
        // A node with other settings comes with a descriptor that has them, as `zipnet deployment set` writes both.
        let settings = &mut descriptor.client_settings;
        for variable in ClientSettings::carried().filter(|it| it.roles.contains(&self.get(node).role)) {
            if let Some((_, own)) = settings.get(variable.name).zip(env.get(variable.name)) {
                drop(settings.set(variable.name, own));
            }
        }
        let mut files = vec![(DESCRIPTOR, descriptor.text())];
        files.extend(self.client_list(node).map(|list| (ALLOWED_CLIENTS, list.to_string())));
        files
    }

    /// The content of a node's client allow-list, if it has one.
    #[must_use]
    pub fn client_list(&self, node: NodeId) -> Option<ClientList> {
        let mut list = self.written_list(node)?.clone();
        if !self.is_operated() {
            list.readers.extend(self.spare_aggregators(node));
        }
        Some(list)
    }

    fn written_list(&self, node: NodeId) -> Option<&ClientList> {
        if self.is_operated() {
            return self.installed(node)?.clients.as_ref();
        }
        self.hardening.as_ref()?.lists.get(&node)
    }

    /// Whether a deployment serves only listed ids. One with an archive cannot, and neither can release 0.1.4.
    fn is_private(&self, home: usize) -> bool {
        let is_current = |hardening: &Hardening| hardening.is_recommended && !hardening.is_of_old_release;
        self.hardening.as_ref().is_some_and(is_current)
            && !self.of_role(home, Role::Client).any(|node| self.is_archive(node))
    }

    /// The listed key that all readers of a deployment share, if it is private.
    #[must_use]
    pub fn reader_secret(&self, home: usize) -> Option<String> {
        let first = self.of_role(home, Role::Server).next()?;
        self.is_private(home).then(|| self.fresh_secret(first, READER_KEY))
    }

    /// No verb lists a reader, so an aggregator of a private instance lists all others, with their next identities.
    fn spare_aggregators(&self, node: NodeId) -> Vec<PeerId> {
        let home = self.get(node).home;
        let aggregators =
            Vec::from_iter(self.of_role(home, Role::Aggregator).filter(|it| !self.is_relay(*it)));
        if !aggregators.contains(&node) || !self.is_private(home) {
            return Vec::new();
        }
        let identities = |other| {
            let next = (1..=SPARE_AGGREGATORS)
                .map(move |more| self.fresh_secret(other, self.get(other).fresh + more));
            next.map(|secret| peer_of(&secret)).chain([self.peer(other)])
        };
        aggregators.into_iter().flat_map(identities).collect()
    }

    /// A descriptor of a deployment. A build with other round parameters comes with a descriptor that has them.
    fn descriptor(
        &self,
        home: usize,
        revision: &Revision,
        params: RoundParams,
        address: &dyn Fn(NodeId) -> String,
    ) -> Descriptor {
        let first = &self.hardening.as_ref().expect("only then is there one").descriptors[home];
        let statements = self.statements_in(home, revision, address);
        let [min_operators, min_servers, min_participants] = self.floors_in(home, revision);
        Descriptor {
            operators: Operators::new(
                first.operators.instance().clone(),
                statements,
                Some(min_operators),
                &Strict,
            )
            .expect("each operator signed once"),
            params,
            min_participants,
            min_servers: Some(min_servers).filter(|floor| *floor > 0),
            ..first.clone()
        }
    }

    fn statements_in(
        &self,
        home: usize,
        revision: &Revision,
        address: &dyn Fn(NodeId) -> String,
    ) -> Vec<Statement> {
        let statement = |(operator, servers): (_, Vec<_>)| {
            let later = revision.statements.get(&operator).cloned();
            later.unwrap_or_else(|| self.statement(operator, 1, &servers, address))
        };
        self.first_statements_of(home, &revision.operators).map(statement).collect()
    }

    /// The operator, server and participant floors in the descriptor that a node was given last, and its operators.
    pub(crate) fn descriptor_terms(&self, node: NodeId) -> Option<([u32; 3], Vec<NodeId>)> {
        if self.is_operated() {
            return self.installed_terms(node);
        }
        let home = self.get(node).home;
        let original = Revision::default();
        let revision = self.hardening.as_ref()?.revisions.get(&node).unwrap_or(&original);
        let operators = self.first_statements_of(home, &revision.operators).map(|(first, _)| first);
        Some((self.floors_in(home, revision), operators.collect()))
    }

    /// A revision's floors, with the original ones in place of those that are omitted. 0 stands for none.
    fn floors_in(&self, home: usize, Revision { floors, operators, .. }: &Revision) -> [u32; 3] {
        let original = self.hardening.as_ref().filter(|_| home == 0).map(|hardening| hardening.floors);
        let floors = floors.or(original.unwrap_or_default());
        let small = |floor: u64| u32::try_from(floor).ok();
        let operators = self.first_statements_of(home, operators).count() as u64;
        let servers = self.founders(home, Role::Server).count() as u64;
        let requires_all = self.hardening.as_ref().is_some_and(|hardening| hardening.is_as_created);
        let default = if requires_all { operators } else { operators / 2 + 1 };
        let min_operators = small(floors.operators.map_or(default, |floor| floor.get().min(operators)));
        let majority = (!self.is_recommended()).then_some(servers / 2 + 1);
        let min_servers = floors.servers.map(|floor| floor.get()).or(majority).and_then(small);
        let min_participants = floors.participants.and_then(|floor| small(floor.get()));
        let of_servers = || self.deployments[home].env_of(Role::Server).get(MIN_PARTICIPANTS)?.parse().ok();
        [
            min_operators.unwrap_or(1),
            min_servers.unwrap_or(0),
            min_participants.or_else(of_servers).unwrap_or(FLOOR),
        ]
    }

    /// Gives a node a descriptor with these floors and the newest statements of these operators, or of the original
    /// ones if none is named. Returns whether it had another.
    pub(crate) fn set_descriptor(
        &mut self,
        node: NodeId,
        floors: Floors,
        operators: &[NodeId],
    ) -> Result<bool, Refusal> {
        let home = self.get(node).home;
        for &first in operators {
            let (peer, is_new) = (self.peer(first), !self.has_operator(first));
            if self.get(first).home != home {
                return Err(Refusal(format!("{} belongs to another instance", self.name(first))));
            } else if let Some(hardening) = self.hardening.as_mut().filter(|_| is_new) {
                hardening.added.insert(first, peer);
            }
        }
        let count = self.first_statements_of(home, operators).count() as u64;
        if floors.operators.is_some_and(|floor| floor.get() > count) {
            return Err(Refusal(format!("`min_operators` is above {count}, the number of operators")));
        }
        let text = |cast: &Self| {
            cast.files(node, &BTreeMap::new(), round_params(cast.deployment(node)), &|_| String::new())
        };
        let before = text(self);
        if let Some(hardening) = &mut self.hardening {
            let (operators, statements) = (operators.to_vec(), hardening.newest.clone());
            hardening.current.insert(home, operators.clone());
            hardening.revisions.insert(node, Revision { floors, operators, statements });
        }
        Ok(text(self) != before)
    }

    /// Sets the aggregators whose addresses an operator's later statements give.
    pub(crate) fn name_aggregators(&mut self, operator: NodeId, aggregators: &[NodeId]) {
        let named = aggregators.iter().map(|node| (*node, self.peer(*node))).collect();
        self.hardening_mut().aggregators.insert(operator, named);
    }

    /// The peers of a role that the latest process of a node admits. `None` if it has no such list.
    pub(crate) fn allow_list(&self, node: NodeId, role: Role) -> Option<BTreeSet<PeerId>> {
        match role {
            Role::Client => self.written_list(node).map(ClientList::admitted),
            Role::Server if self.is_operated() => self.installed(node)?.servers.clone(),
            Role::Server if self.get(node).role == Role::Server => {
                let is_set = self.settings(node).contains_key(ALLOWED_SERVERS);
                let in_variable = self.listed_in(node, ALLOWED_SERVERS).filter(|_| is_set);
                in_variable.or_else(|| self.hardening.as_ref()?.server_lists.get(&node).cloned())
            }
            Role::Server | Role::Aggregator => None,
        }
    }

    /// The key of each operator of a deployment, and the servers that its first statement names.
    pub(crate) fn operators(&self, home: usize) -> Vec<(PeerId, Vec<PeerId>)> {
        if let Some(statements) = self.installed_statements() {
            let named =
                |(_, it): (_, &Statement)| (it.operator, it.declares.servers.iter().copied().collect());
            return statements.into_iter().map(named).collect();
        }
        let named = |(first, servers): (_, Vec<(_, PeerId)>)| {
            (self.operator_key(first).peer(), servers.into_iter().map(|(_, peer)| peer).collect())
        };
        self.first_statements(home).map(named).collect()
    }

    /// Each operator of a deployment by its first server, with the servers in its last statement.
    pub(crate) fn statements(&self, home: usize) -> Vec<(NodeId, Vec<NodeId>)> {
        if let Some(statements) = self.installed_statements() {
            let named = |(first, it): (_, &Statement)| (first, self.nodes_of(&it.declares.servers).collect());
            return statements.into_iter().map(named).collect();
        }
        let named = |first| self.hardening.as_ref().and_then(|it| it.named.get(&first).cloned());
        let nodes = |servers: Vec<(NodeId, PeerId)>| servers.into_iter().map(|(node, _)| node).collect();
        self.first_statements(home)
            .map(|(first, servers)| (first, named(first).unwrap_or_else(|| nodes(servers))))
            .collect()
    }

    /// Each current operator by its first server, with the servers and identities in its first statement.
    fn first_statements(&self, home: usize) -> impl Iterator<Item = (NodeId, Vec<(NodeId, PeerId)>)> {
        let current = self.hardening.as_ref().and_then(|hardening| hardening.current.get(&home));
        self.first_statements_of(home, current.map_or(&[], Vec::as_slice))
    }

    /// The same for these operators, or for the original ones if none is named.
    fn first_statements_of(
        &self,
        home: usize,
        named: &[NodeId],
    ) -> impl Iterator<Item = (NodeId, Vec<(NodeId, PeerId)>)> {
        self.of_role(home, Role::Server).filter_map(move |first| {
            let hardening = self.hardening.as_ref().filter(|_| named.is_empty() || named.contains(&first))?;
            if let Some(peer) = hardening.added.get(&first).filter(|_| !named.is_empty()) {
                return Some((first, vec![(first, *peer)]));
            }
            let own = hardening.operators.get(&first)?;
            Some((first, self.founders(home, Role::Server).filter(|(node, _)| own.contains(node)).collect()))
        })
    }

    fn operator_key(&self, operator: NodeId) -> Identity {
        identity_of(&self.secret(&format!("operator of {}", self.name(operator))))
    }

    /// Whether this server is the first one of an operator in any descriptor.
    pub(crate) fn has_operator(&self, server: NodeId) -> bool {
        self.hardening.as_ref().is_some_and(|hardening| {
            hardening.operators.contains_key(&server) || hardening.added.contains_key(&server)
        })
    }

    /// The next statement of the operator whose first server is `operator`.
    pub fn sign_statement(
        &mut self,
        operator: NodeId,
        servers: &[NodeId],
        address: &dyn Fn(NodeId) -> String,
    ) -> Statement {
        let hardening = self.hardening_mut();
        hardening.named.insert(operator, servers.to_vec());
        let signed = hardening.signed.entry(operator);
        let sequence = *signed.and_modify(|count| *count += 1).or_insert(1) + 1;
        let servers = Vec::from_iter(servers.iter().map(|server| (*server, self.peer(*server))));
        let statement = self.statement(operator, sequence, &servers, address);
        self.hardening_mut().newest.insert(operator, statement.clone());
        statement
    }

    /// The operator's history, after `next` has replaced its last statement at these rounds.
    pub fn sign_history(
        &mut self,
        operator: NodeId,
        next: &Statement,
        until: BTreeMap<LogId, Round>,
    ) -> History {
        let (key, open) = (self.operator_key(operator), |servers| Term { servers, until: BTreeMap::new() });
        let own =
            self.operators(self.get(operator).home).into_iter().filter(|(peer, _)| *peer == next.operator);
        let first = open(own.flat_map(|(_, servers)| servers).collect());
        let hardening = self.hardening_mut();
        let terms = hardening.terms.entry(operator).or_insert_with(|| [(1, first)].into());
        let replaced = terms.values_mut().next_back().expect("it has the first statement");
        for (log, last) in until {
            replaced.end(log, last).expect("a statement is replaced only once");
        }
        let history = History::sign(next.declares.instance.clone(), terms.clone(), &key);
        terms.insert(next.declares.sequence, open(next.declares.servers.clone()));
        history
    }

    /// The operator's next statement, and another one with the same number that keeps its servers.
    pub fn sign_two_statements(
        &mut self,
        operator: NodeId,
        servers: &[NodeId],
        address: &dyn Fn(NodeId) -> String,
    ) -> [Statement; 2] {
        let own =
            self.statements(self.get(operator).home).into_iter().filter(|(first, _)| *first == operator);
        let kept = Vec::from_iter(own.flat_map(|(_, servers)| servers).map(|it| (it, self.peer(it))));
        let next = self.sign_statement(operator, servers, address);
        let other = self.statement(operator, next.declares.sequence, &kept, address);
        [next, other]
    }

    /// Adds these last records to all later statements. Returns the operators of a node's instance, each with its
    /// servers.
    pub(crate) fn end_logs(
        &mut self,
        node: NodeId,
        ends: &[(LogId, Round, Digest)],
    ) -> Vec<(NodeId, Vec<NodeId>)> {
        let hardening = self.hardening_mut();
        hardening.ended_logs.extend(ends.iter().map(|(log, round, digest)| (*log, (*round, *digest))));
        self.statements(self.get(node).home)
    }

    /// Whether the operators' later statements say where this log ends.
    pub(crate) fn is_log_ended(&self, log: LogId) -> bool {
        self.hardening.as_ref().is_some_and(|hardening| hardening.ended_logs.contains_key(&log))
    }

    /// Replaces the client allow-list of a node, and returns it.
    pub(crate) fn allow_clients(
        &mut self,
        node: NodeId,
        clients: &[NodeId],
        pending: &[NodeId],
        accepted: &[NodeId],
    ) -> ClientList {
        let [clients, pending, accepted] = [clients, pending, accepted]
            .map(|nodes| BTreeSet::from_iter(nodes.iter().map(|client| self.peer(*client))));
        let pending = &pending | &accepted;
        let readers = self.written_list(node).map(|list| list.readers.clone()).unwrap_or_default();
        let list = ClientList { counted: &clients - &pending, pending, accepted, readers };
        self.hardening_mut().lists.insert(node, list);
        self.client_list(node).expect("it was just written")
    }

    /// The pending clients on a node's allow-list that a server counts once they take part.
    pub(crate) fn accepted_clients(&self, node: NodeId) -> BTreeSet<PeerId> {
        self.written_list(node).map(|list| list.accepted.clone()).unwrap_or_default()
    }

    /// The pending clients on a node's allow-list.
    #[must_use]
    pub fn pending_clients(&self, node: NodeId) -> BTreeSet<PeerId> {
        self.written_list(node).map(|list| list.pending.clone()).unwrap_or_default()
    }

    /// Replaces the server allow-list of a node, and returns it. An operator lists a new identity before it starts.
    pub(crate) fn allow_servers(&mut self, node: NodeId, servers: &[NodeId]) -> BTreeSet<PeerId> {
        let next = |server: NodeId| peer_of(&self.fresh_secret(server, self.get(server).fresh + 1));
        let mut list: BTreeSet<_> = servers.iter().map(|server| self.peer(*server)).collect();
        if self.hardening.as_ref().is_some_and(|it| !it.exact_lists) {
            list.extend(servers.iter().copied().map(next));
        }
        self.get_mut(node).env.remove(ALLOWED_SERVERS);
        self.hardening_mut().server_lists.insert(node, list.clone());
        list
    }

    fn founders(&self, home: usize, role: Role) -> impl Iterator<Item = (NodeId, PeerId)> {
        self.of_role(home, role)
            .filter_map(|node| Some((node, *self.hardening.as_ref()?.founders.get(&node)?)))
    }

    fn statement(
        &self,
        operator: NodeId,
        sequence: u64,
        servers: &[(NodeId, PeerId)],
        address: &dyn Fn(NodeId) -> String,
    ) -> Statement {
        let hinted = self.stated_aggregators(operator, sequence).into_iter().chain(servers.iter().copied());
        let declaration = Declaration {
            instance: instance_of(self.deployment(operator)),
            sequence,
            servers: servers.iter().map(|(_, peer)| *peer).collect(),
            addresses: hinted.map(|(node, peer)| (peer, address(node))).collect(),
            ended_logs: self
                .hardening
                .iter()
                .filter(|_| sequence > 1)
                .flat_map(|it| it.ended_logs.clone())
                .collect(),
        };
        declaration.sign(&self.operator_key(operator))
    }

    /// The aggregators whose addresses a statement gives.
    fn stated_aggregators(&self, operator: NodeId, sequence: u64) -> Vec<(NodeId, PeerId)> {
        let founders = || self.founders(self.get(operator).home, Role::Aggregator).collect();
        if sequence > 1 {
            let named = self.hardening.as_ref().and_then(|hardening| hardening.aggregators.get(&operator));
            named.cloned().unwrap_or_else(founders)
        } else if self.is_recommended() {
            // An operator signs its request before it knows any other node.
            Vec::new()
        } else {
            founders()
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_facts::variable::{AGGREGATOR, SEND_DELAY};
    use zipnet_sim_world::random::Random;

    use super::*;

    const TWO_INSTANCES: &str = r#"
        schema = 1
        title = "t"
        prose = "p"
        step = [{ id = "a", say = "s", check.same-log = {} }]
        instance = [{ name = "v2", servers = 3, aggregators = 1, clients = 2 }]
        [topology]
        servers = 4
        aggregators = 2
        clients = 3
        readers = "client-3"
        down = ["server-4", "aggregator-2", "client-2"]
        [recommended]
    "#;

    #[test]
    fn recommended_lists_are_exact() {
        let cast = Cast::new(&zipnet_scenarios_format::read("", TWO_INSTANCES).unwrap(), Random::new(1));
        let peers = |names| BTreeSet::from_iter(cast.named(names).into_iter().map(|node| cast.peer(node)));
        let settings = |name| cast.settings(cast.named(name)[0]);
        assert_eq!(cast.allow_list(0, Role::Server).unwrap(), peers("server-1,server-2,server-3"));
        assert_eq!(cast.allow_list(0, Role::Client).unwrap(), peers("client-1,client-2"));
        assert_eq!(settings("server-1")[AGGREGATOR], "aggregator-1");
        assert!(
            settings("client-1").contains_key(SEND_DELAY) && !settings("client-3").contains_key(SEND_DELAY)
        );
    }
}
