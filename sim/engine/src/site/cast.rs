//! The nodes of a scenario: their names, identities and environment variables. Shared by the simulated and the live
//! backend.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_facts::Variable;
use zipnet_facts::variable::{
    BOOTSTRAP, FOUNDER, Holds, INSTANCE, Policy, RELAY_OF, RELAYS, Reload, Scope, TEST_SWITCH,
};
use zipnet_properties::Subject;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::env::SECRET_PREFIX;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::{Deployment, Image};

use self::hardening::Hardening;
use self::installed::Operators;
pub use self::installed::{Installation, ServiceFiles};
use zipnet_sim_world::random::Random;
use zipnet_sim_world::util::identity_of;

use super::effective::Effective;
use crate::site::images::Images;

mod drafting;
mod hardening;
mod installed;
mod names;

/// The index of a node among all nodes of the run.
pub type NodeId = usize;

/// All nodes.
#[derive(Debug)]
pub struct Cast {
    members: Vec<Member>,
    deployments: Vec<Deployment>,
    secrets: Random,
    /// The images of the nodes that run in TDX guests.
    pub images: Images,
    /// Set if the scenario is hardened.
    hardening: Option<Hardening>,
    /// Set if commands write the nodes' files.
    operated: Option<Operators>,
    /// By deployment: the server that starts a log if its disk is empty. It is a founder, or has no bootstrap peers.
    log_starters: Vec<Option<NodeId>>,
}

/// A node.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its name in scenarios.
    pub name: String,
    /// The index of its deployment.
    pub home: usize,
    /// Its role.
    pub role: Role,
    /// Counted from one, within its role and deployment.
    pub number: u32,
    /// The identity of its current or next process.
    pub peer: PeerId,
    /// The identities that it had before.
    pub(crate) former_peers: BTreeSet<PeerId>,
    /// The variables as the scenario writes them.
    env: BTreeMap<&'static str, String>,
    /// The variables that its latest process has read.
    started_with: BTreeMap<&'static str, String>,
    /// Its variables and its identity before a `try-start`.
    before_trial: Option<(BTreeMap<&'static str, String>, PeerId)>,
    /// `ZIPNET_SECRET`, unless the variables have one.
    secret: String,
    /// How many times it was given a fresh secret.
    fresh: u32,
    /// A step has stopped it: no fault may start it.
    stopped_by_step: bool,
    installed: Option<Installation>,
}

/// The bootstrap peers of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hint {
    /// Those in its variables, or else the first server of the deployment, or all founders of a recommended one.
    Default,
    /// No bootstrap peers.
    Nobody,
    /// These nodes.
    Nodes(Vec<NodeId>),
}

impl Cast {
    /// Every node of a scenario. Secrets come from `secrets`, by name.
    pub fn new(scenario: &Scenario, secrets: Random) -> Self {
        // A restarted node keeps its secrets, even in a branch that reseeds all other randomness.
        let secrets = secrets.in_all_branches();
        let mut members = Vec::new();
        let mut images = Images::default();
        let deployments =
            Vec::from_iter(scenario.deployments.iter().map(|written| scenario.deployed(written)));
        for (home, deployment) in deployments.iter().enumerate() {
            for role in Role::ALL {
                for number in 1..=deployment.count(role) {
                    let prefix = if home == 0 { String::new() } else { format!("{}-", deployment.name) };
                    let name = format!("{prefix}{role}-{number}");
                    let secret = secret(&secrets, &format!("node {name}"));
                    let env = deployment.env_of(role).0.into_iter();
                    if deployment.image(role, number).is_some() {
                        images.add_guest(members.len(), role, home, deployment);
                    }
                    members.push(Member {
                        name,
                        home,
                        role,
                        number,
                        peer: peer_of(&secret),
                        former_peers: BTreeSet::new(),
                        started_with: BTreeMap::new(),
                        before_trial: None,
                        env: env.map(|(name, setting)| (name, setting.text().to_owned())).collect(),
                        secret,
                        fresh: 0,
                        stopped_by_step: false,
                        installed: None,
                    });
                }
            }
        }
        let mut cast = Self {
            members,
            deployments,
            secrets,
            images,
            hardening: None,
            operated: scenario.is_operated().then(Operators::default),
            log_starters: Vec::new(),
        };
        cast.log_starters =
            (0..cast.deployments.len()).map(|home| cast.of_role(home, Role::Server).next()).collect();
        cast.connect_relays();
        if scenario.hardened {
            cast.harden(scenario);
        }
        cast
    }

    /// Attaches each relay to all aggregators, and lists it on those and on the clients, unless the scenario sets that.
    fn connect_relays(&mut self) {
        for node in 0..self.len() {
            let all = self.of_role(self.get(node).home, Role::Aggregator);
            let (relays, aggregators): (Vec<_>, Vec<_>) = all.partition(|other| self.is_relay(*other));
            if relays.is_empty() || self.get(node).role == Role::Server {
                continue;
            }
            let (variable, peers) =
                if self.is_relay(node) { (RELAY_OF, aggregators) } else { (RELAYS, relays) };
            let names = Vec::from_iter(peers.into_iter().map(|peer| self.name(peer))).join(",");
            let (takes_none, env) = (self.is_relay(node) || self.reads(node), &mut self.get_mut(node).env);
            env.entry(variable).or_insert(names);
            if takes_none {
                env.remove(RELAYS);
            }
        }
    }

    /// How many nodes there are.
    #[expect(clippy::len_without_is_empty, reason = "a scenario always has nodes")]
    pub const fn len(&self) -> usize {
        self.members.len()
    }

    /// Every node.
    pub fn all(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members.iter().enumerate()
    }

    /// One node.
    pub fn get(&self, node: NodeId) -> &Member {
        self.members.get(node).expect("nodes are never taken away")
    }

    fn get_mut(&mut self, node: NodeId) -> &mut Member {
        self.members.get_mut(node).expect("nodes are never taken away")
    }

    /// Its name.
    pub fn name(&self, node: NodeId) -> &str {
        &self.get(node).name
    }

    /// A node as the property checkers know it before its first start.
    pub fn subject(&self, node: NodeId) -> Subject {
        let member = self.get(node);
        Subject { node, name: member.name.clone(), peer: member.peer, role: member.role, is_byzantine: false }
    }

    /// The identity of its current or next process.
    pub fn peer(&self, node: NodeId) -> PeerId {
        self.get(node).peer
    }

    /// The node that last was this peer.
    pub fn node_of(&self, peer: &PeerId) -> Option<NodeId> {
        self.members.iter().position(|member| member.peer == *peer)
    }

    /// The deployment of a node.
    pub fn deployment(&self, node: NodeId) -> &Deployment {
        self.deployments.get(self.get(node).home).expect("nodes have a deployment")
    }

    /// Every deployment.
    pub fn deployments(&self) -> &[Deployment] {
        &self.deployments
    }

    /// The node that a name without a selector means.
    pub(crate) fn find(&self, reference: &NodeRef) -> Option<NodeId> {
        let Which::Number(number) = reference.which else { return None };
        let wanted = (self.home(reference), reference.role, number);
        self.members.iter().position(|member| (member.home, member.role, member.number) == wanted)
    }

    /// The node that a name means, or for a selector all nodes of its role and deployment.
    pub fn matching(&self, reference: &NodeRef) -> Vec<NodeId> {
        match reference.which {
            Which::Number(_) => self.find(reference).into_iter().collect(),
            _ => self.of_role(self.home(reference), reference.role).collect(),
        }
    }

    /// The deployment that a reference means.
    pub(crate) fn home(&self, reference: &NodeRef) -> usize {
        let name = reference.instance.as_deref().unwrap_or("");
        self.deployments.iter().position(|deployment| deployment.name == name).unwrap_or(0)
    }

    /// Nodes of a role of a deployment, by number.
    pub fn of_role(&self, home: usize, role: Role) -> impl Iterator<Item = NodeId> {
        let fits = move |member: &Member| member.home == home && member.role == role;
        self.members.iter().enumerate().filter(move |(_, member)| fits(member)).map(|(node, _)| node)
    }

    /// Whether a node is a client that only reads.
    pub fn reads(&self, node: NodeId) -> bool {
        let member = self.get(node);
        self.deployment(node).reads(member.role, member.number)
    }

    /// Whether a node is a reader that saves its position.
    pub fn resumes(&self, node: NodeId) -> bool {
        self.deployment(node).resumes(self.get(node).role, self.get(node).number)
    }

    /// Whether a node is an archive.
    pub fn is_archive(&self, node: NodeId) -> bool {
        self.deployment(node).is_archive(self.get(node).role, self.get(node).number)
    }

    /// Whether a node is a reader that writes to its disk in each round.
    pub(crate) fn stores_records(&self, node: NodeId) -> bool {
        self.resumes(node) || self.is_archive(node)
    }

    /// Whether a node is an aggregator that runs as a relay.
    pub fn is_relay(&self, node: NodeId) -> bool {
        let member = self.get(node);
        self.deployment(node).is_relay(member.role, member.number)
    }

    /// The image that a node boots at first, if it runs in a TDX guest.
    pub(crate) fn image(&self, node: NodeId) -> Option<&Image> {
        let member = self.get(node);
        self.deployment(node).image(member.role, member.number)
    }

    /// Whether a node runs from the beginning.
    pub(crate) fn starts(&self, node: NodeId) -> bool {
        let member = self.get(node);
        self.deployment(node).starts(member.role, member.number)
    }

    /// Whether a node is down at the beginning, while another one of its role and deployment runs.
    pub(crate) fn is_newcomer(&self, node: NodeId) -> bool {
        let member = self.get(node);
        !self.starts(node) && self.of_role(member.home, member.role).any(|other| self.starts(other))
    }

    /// The deployment whose instance a node's variables name. A step may have moved it to another one than its own.
    pub(crate) fn joined_deployment(&self, node: NodeId) -> usize {
        let instance = self.settings(node).get(INSTANCE);
        let is_joined = |deployment| instance == Some(&instance_of(deployment));
        let home = self.get(node).home;
        if is_joined(self.deployment(node)) {
            return home;
        }
        self.deployments.iter().position(is_joined).unwrap_or(home)
    }

    /// A step has stopped this node: no fault may start it.
    pub(crate) fn keep_down(&mut self, node: NodeId) {
        self.get_mut(node).stopped_by_step = true;
    }

    /// Whether a step has stopped this node.
    pub(crate) fn is_kept_down(&self, node: NodeId) -> bool {
        self.get(node).stopped_by_step
    }

    /// Gives a node a fresh secret, which it keeps.
    pub(crate) fn renew_identity(&mut self, node: NodeId) {
        let fresh = self.get(node).fresh + 1;
        let secret = self.fresh_secret(node, fresh);
        self.get_mut(node).fresh = fresh;
        self.give_secret(node, secret);
    }

    fn fresh_secret(&self, node: NodeId, number: u32) -> String {
        self.secret(&format!("node {} {number}", self.name(node)))
    }

    /// Gives a node the secret of another one.
    pub(crate) fn copy_identity(&mut self, node: NodeId, other: NodeId) {
        let secret = self.variables_without_addresses(other).remove("ZIPNET_SECRET");
        self.give_secret(node, secret.unwrap_or_default());
    }

    fn give_secret(&mut self, node: NodeId, secret: String) {
        let member = self.get_mut(node);
        member.former_peers.insert(core::mem::replace(&mut member.peer, peer_of(&secret)));
        member.secret = secret;
        member.env.remove("ZIPNET_SECRET");
    }

    /// Changes a variable; the next process reads it.
    pub(crate) fn set_variable(&mut self, node: NodeId, name: &'static str, value: &str) {
        self.get_mut(node).env.insert(name, value.to_owned());
    }

    /// Whether the latest process of a node can take another value of a variable. A guest has its settings from its boot.
    pub(crate) fn reloads(&self, node: NodeId, name: &str) -> bool {
        let is_set = self.get(node).started_with.get(name).is_some_and(|value| !value.is_empty());
        Policy::of(name).reload == Reload::Value && is_set && !self.images.is_guest(node)
    }

    /// Records that the running process has taken the present value of a variable.
    pub(crate) fn note_reload(&mut self, node: NodeId, name: &'static str) {
        let Member { env, started_with, .. } = self.get_mut(node);
        started_with.insert(name, env[name].clone());
    }

    /// The variables of a node as the scenario writes them.
    pub(crate) fn settings(&self, node: NodeId) -> &BTreeMap<&'static str, String> {
        &self.get(node).env
    }

    /// The peers that a variable named when the latest process of a node started. `None` if it was not set.
    pub(crate) fn listed_in(&self, node: NodeId, variable: &str) -> Option<BTreeSet<PeerId>> {
        let text = self.get(node).started_with.get(variable).filter(|text| !text.is_empty())?;
        Some(self.named(text).into_iter().map(|node| self.peer(node)).collect())
    }

    /// The value that a variable had when the latest process of a node started.
    pub(crate) fn value_in_use(&self, node: NodeId, variable: &str) -> Effective<'_> {
        Effective::of(&self.get(node).started_with, variable)
    }

    /// The nodes that a variable names for the next process of a node.
    pub(crate) fn given_list(&self, node: NodeId, variable: &str) -> Vec<NodeId> {
        self.settings(node).get(variable).map_or_else(Vec::new, |text| self.named(text))
    }

    /// Whether the latest process of a node is a relay, by the topology or by a step.
    pub fn runs_as_relay(&self, node: NodeId) -> bool {
        self.get(node).role == Role::Aggregator && self.listed_in(node, RELAY_OF).is_some()
    }

    /// Whether a variable of a node has another value than the one with which its process started.
    pub(crate) fn has_unread_settings(&self, node: NodeId) -> bool {
        let Member { env, started_with, .. } = self.get(node);
        let mut names = env.keys().filter(|name| {
            let policy = Policy::of(name);
            policy.scope != Scope::Local && policy.reload != Reload::NextStart
        });
        names.any(|name| Effective::of(env, name) != Effective::of(started_with, name))
    }

    /// Remembers a node's variables until [`Cast::end_trial`].
    pub(crate) fn begin_trial(&mut self, node: NodeId) {
        let member = self.get_mut(node);
        member.before_trial = Some((member.env.clone(), member.peer));
    }

    /// Restores the variables that [`Cast::begin_trial`] saved.
    pub(crate) fn end_trial(&mut self, node: NodeId) {
        let member = self.get_mut(node);
        if let Some(before) = member.before_trial.take() {
            (member.env, member.peer) = before;
        }
    }

    /// Records that a process starts with this environment.
    pub fn begins(&mut self, node: NodeId, env: &BTreeMap<String, String>) {
        let member = self.get_mut(node);
        member.stopped_by_step = false;
        member.started_with.clone_from(&member.env);
        if let Some(secret) = env.get("ZIPNET_SECRET") {
            member.former_peers.insert(core::mem::replace(&mut member.peer, peer_of(secret)));
        }
    }

    /// The environment of a process on this node: the scenario's variables, with node names replaced by the values that
    /// those nodes print. `address` returns where a node listens, or will listen.
    pub fn variables(
        &self,
        node: NodeId,
        hint: &Hint,
        address: &dyn Fn(NodeId) -> String,
    ) -> BTreeMap<String, String> {
        let member = self.get(node);
        if let Some(installation) = &member.installed {
            let mut env = installation.files.variables.clone();
            // An archive makes up an identity, which the run must know.
            if self.is_archive(node) {
                env.insert("ZIPNET_SECRET".to_owned(), member.secret.clone());
            }
            return env;
        }
        let mut env = BTreeMap::new();
        for (name, text) in &member.env {
            let value = match Variable::named(name).map(|variable| variable.holds) {
                Some(Holds::Secret) => {
                    text.strip_prefix(SECRET_PREFIX).map_or_else(String::new, |label| self.secret(label))
                }
                Some(Holds::Peers) if self.lists_addresses(node, name) => {
                    self.printed(&self.named(text), address)
                }
                Some(Holds::Peer | Holds::Peers) => {
                    let peers = self.named(text).into_iter().map(|node| self.peer(node).to_string());
                    peers.collect::<Vec<_>>().join(",")
                }
                _ => text.clone(),
            };
            env.insert((*name).to_owned(), value);
        }
        let unset = |env: &BTreeMap<String, String>, name: &str| env.get(name).is_none_or(String::is_empty);
        let instance = instance_of(self.deployment(node));
        if !member.env.contains_key("ZIPNET_INSTANCE") {
            env.insert("ZIPNET_INSTANCE".to_owned(), instance.clone());
        }
        if unset(&env, "ZIPNET_SECRET") {
            env.insert("ZIPNET_SECRET".to_owned(), member.secret.clone());
        }
        if member.role == Role::Server {
            if !member.env.contains_key("ZIPNET_COMMITTEE_SECRET") {
                let secret = self.secret(&format!("committee of {instance}"));
                env.insert("ZIPNET_COMMITTEE_SECRET".to_owned(), secret);
            }
            let voters = self.deployment(node).first_voters;
            env.entry("ZIPNET_FIRST_VOTERS".to_owned()).or_insert_with(|| voters.to_string());
            self.list_servers(node, &mut env);
        }
        if !self.is_recommended() {
            env.insert(TEST_SWITCH.to_owned(), true.to_string());
        }
        match hint {
            Hint::Default if unset(&env, "ZIPNET_BOOTSTRAP") => {
                if self.is_founder(node) {
                    env.entry(FOUNDER.to_owned()).or_insert_with(|| true.to_string());
                }
                let first = self.default_bootstrap(node);
                if !first.is_empty() {
                    env.insert("ZIPNET_BOOTSTRAP".to_owned(), self.printed(&first, address));
                }
            }
            Hint::Default => {}
            Hint::Nobody => {
                env.remove("ZIPNET_BOOTSTRAP");
            }
            Hint::Nodes(nodes) => {
                env.insert("ZIPNET_BOOTSTRAP".to_owned(), self.printed(nodes, address));
            }
        }
        env
    }

    /// Whether a node's list of peers has their addresses. Relays dial their aggregator, which lists only their ids.
    pub(crate) fn lists_addresses(&self, node: NodeId, variable: &str) -> bool {
        [BOOTSTRAP, RELAY_OF].contains(&variable) || variable == RELAYS && self.get(node).role == Role::Client
    }

    /// The environment of a node's next process, without bootstrap peers and addresses.
    pub(crate) fn variables_without_addresses(&self, node: NodeId) -> BTreeMap<String, String> {
        self.variables(node, &Hint::Nobody, &|_| String::new())
    }

    pub(crate) fn default_bootstrap(&self, node: NodeId) -> Vec<NodeId> {
        let starter = self.log_starters[self.get(node).home];
        if starter == Some(node) && !self.is_founder(node) {
            return Vec::new();
        }
        self.derived_bootstrap(node).unwrap_or_else(|| starter.into_iter().collect())
    }

    /// Whether a server starts the log as the first one of a created deployment does, once the others are linked.
    fn is_founder(&self, node: NodeId) -> bool {
        self.has_founder() && self.log_starters[self.get(node).home] == Some(node)
    }

    /// The server that starts a deployment's log, unless that has begun.
    pub(crate) fn log_starter(&self, home: usize) -> Option<NodeId> {
        self.log_starters[home]
    }

    /// Chooses the server that starts a deployment's log. With `None`, none does.
    pub(crate) fn set_log_starter(&mut self, home: usize, server: Option<NodeId>) {
        self.log_starters[home] = server;
    }

    /// The nodes that a text of a variable names.
    pub(crate) fn named(&self, text: &str) -> Vec<NodeId> {
        let instances: Vec<_> =
            self.deployments.iter().skip(1).map(|deployment| deployment.name.as_str()).collect();
        let names = text.split(',').map(str::trim);
        let references = names.filter_map(|name| NodeRef::parse(name, instances.iter().copied()));
        references.flat_map(|reference| self.matching(&reference)).collect()
    }

    /// The `peer=` values that nodes print at their starts, or would print.
    pub fn printed(&self, nodes: &[NodeId], address: &dyn Fn(NodeId) -> String) -> String {
        let printed = nodes.iter().map(|node| format!("{}@{}", self.peer(*node), address(*node)));
        printed.collect::<Vec<_>>().join(",")
    }

    /// 64 hexadecimal digits that belong to a label: what `openssl rand -hex 32` prints.
    fn secret(&self, label: &str) -> String {
        secret(&self.secrets, label)
    }
}

fn secret(secrets: &Random, label: &str) -> String {
    hex::encode(secrets.fork(label).bytes())
}

/// The name of a deployment's instance.
pub fn instance_of(deployment: &Deployment) -> String {
    let written = deployment.env.get("ZIPNET_INSTANCE").map(str::to_owned);
    written.unwrap_or_else(|| {
        if deployment.name.is_empty() {
            "acme.mainnet".to_owned()
        } else {
            format!("acme.mainnet.{}", deployment.name)
        }
    })
}

/// The peer ID for a scenario's secret.
pub(crate) fn peer_of(secret: &str) -> PeerId {
    identity_of(secret).peer()
}
