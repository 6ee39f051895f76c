//! What counts as the effect of an action on a node. Unless it says otherwise, a rule is applied before the action.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::PeerId;
use zipnet_facts::Variable;
use zipnet_facts::variable::{BOOTSTRAP, Holds, SECRET};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::env::Env;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::{Identity, Image};
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::Platform;

use super::{Effect, Use};
use crate::Run;
use crate::site::Site;
use crate::site::cast::{Hint, NodeId};
use crate::site::effective::Effective;

/// What earlier actions have done, as far as the effect of later ones depends on it.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// How a step has last taken each node down.
    downs: LiteMap<NodeId, Down>,
    /// The nodes that have started since their disks were last empty.
    pub(crate) with_state: BTreeSet<NodeId>,
    /// The last value that a step gave to each part of a node.
    values: BTreeMap<(NodeId, &'static str), String>,
    /// The images of each manifest, by its number.
    manifests: BTreeMap<u64, Vec<Image>>,
    /// How many actions have changed the collateral that Intel publishes.
    pub(crate) collateral: u64,
}

/// How a step takes a node down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Down {
    Stopped,
    Killed,
    Crashed,
}

impl History {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let gated = scenario.deployments.iter().filter_map(|deployment| deployment.gated.as_ref());
        Self {
            manifests: (1..).zip(gated.map(|gated| vec![gated.image.clone()])).collect(),
            ..Self::default()
        }
    }

    /// The images of the manifest with this number, which are the given ones unless the number was used before.
    fn manifest(&mut self, number: Option<u64>, images: &[Image]) -> Vec<Image> {
        let next = self.manifests.last_key_value().map_or(1, |(last, _)| last + 1);
        self.manifests.entry(number.unwrap_or(next)).or_insert_with(|| images.to_vec()).clone()
    }
}

impl<S: Site> Run<'_, S> {
    /// An action that needs one of these nodes to be running.
    pub(crate) fn effect_if_up(&self, nodes: &[NodeId]) -> Effect {
        let on =
            |node: &NodeId| Effect::had_if(self.site.is_up(*node), format!("{} was down", self.name(*node)));
        Effect::any(nodes.iter().map(on))
    }

    /// Stopping a node that a fault has crashed, or that has exited, keeps it down.
    pub(crate) fn effect_of_stop(&mut self, nodes: &[NodeId], how: Down) -> Effect {
        Effect::any(nodes.iter().map(|node| {
            let (before, name) = (self.history.downs.insert(*node, how), self.name(*node));
            match (before, how) {
                _ if self.witness.of(*node).process() == 0 => {
                    Effect::Missing(format!("{name} had never been started"))
                }
                _ if !self.site.cast().is_kept_down(*node) => Effect::Had,
                // A killed process leaves unsynced writes.
                (Some(Down::Killed), Down::Crashed) => Effect::Had,
                (Some(Down::Crashed), Down::Stopped | Down::Killed) => {
                    Effect::Needless(format!("{name} had already crashed"))
                }
                _ => Effect::Missing(format!("{name} was already down")),
            }
        }))
    }

    /// A start with arguments must reach all its nodes, because a running one would not get them.
    pub(crate) fn effect_of_start(&self, nodes: &[NodeId], has_arguments: bool) -> Effect {
        let running = Vec::from_iter(nodes.iter().copied().filter(|node| self.site.is_up(*node)));
        let who = match running[..] {
            _ if nodes.is_empty() => "every node that it selects was".to_owned(),
            [] => return Effect::Had,
            [node] => format!("{} was", self.name(node)),
            _ => format!("{} were", self.names(&running)),
        };
        if has_arguments {
            Effect::Missing(format!("{who} already running, so its arguments were not applied; `stop` first"))
        } else {
            Effect::had_if(running.len() < nodes.len(), format!("{who} already running"))
        }
    }

    /// A restart that names only secrets is a rotation, and so must change one.
    pub(crate) fn effect_of_rotation(&self, nodes: &[NodeId], env: &Env) -> Effect {
        let is_secret = |name: &&str| Variable::named(name).is_some_and(|known| known.holds == Holds::Secret);
        let Some(secret) = env.0.keys().next().filter(|_| env.0.keys().all(is_secret)) else {
            return Effect::Had;
        };
        Effect::any(nodes.iter().map(|node| {
            let is_new = !self.history.with_state.contains(node)
                || self.unused.iter().any(|(change, _)| change.node == *node)
                || env.0.iter().any(|(name, setting)| !self.has_value(*node, name, setting.text()));
            Effect::had_if(is_new, format!("{} already had this {secret}", self.name(*node)))
        }))
    }

    pub(crate) fn effect_of_env(&mut self, node: NodeId, env: &Env) -> Effect {
        Effect::any(env.0.iter().map(|(name, setting)| {
            let is_first = self.history.values.insert((node, name), String::new()).is_none();
            let cast = self.site.cast();
            // The simulator presets lists of peers, and resolves their names at each start. An operator must edit them.
            let is_preset = is_first && cast.deployment(node).env_of(cast.get(node).role).get(name).is_none();
            let is_list =
                Variable::named(name).is_some_and(|known| matches!(known.holds, Holds::Peer | Holds::Peers));
            let ends_hint =
                *name == BOOTSTRAP && self.hints.get(&node).is_some_and(|hint| *hint != Hint::Default);
            if !self.has_value(node, name, setting.text()) || ends_hint {
                self.replace(node, name);
            } else if !(is_list && (is_preset || self.changes_peers())) {
                return Effect::Missing(format!("{} already had this {name}", self.name(node)));
            }
            // Bootstrap peers are kept up to date in case the node restarts.
            let is_complete = *name == BOOTSTRAP && self.site.is_up(node);
            if is_complete { Effect::Had } else { Effect::awaiting(Use::Start, node, name) }
        }))
    }

    fn has_value(&self, node: NodeId, name: &'static str, value: &str) -> bool {
        let (cast, new) = (self.site.cast(), BTreeMap::from([(name, value.to_owned())]));
        let is_implicit = || {
            !cast.settings(node).contains_key(name)
                && cast.variables(node, &Hint::Nobody, &|_| String::new()).contains_key(name)
        };
        Effective::of(cast.settings(node), name) == Effective::of(&new, name) && !is_implicit()
    }

    /// Whether a step gives some node another identity or address.
    fn changes_peers(&self) -> bool {
        self.scenario.steps.iter().flat_map(|step| &step.acts).any(|act| match &act.verb {
            Do::Start { identity, env, .. } => *identity != Identity::Same || env.get(SECRET).is_some(),
            Do::SetEnv { env, .. } => env.get(SECRET).is_some(),
            verb => matches!(verb, Do::ChangeAddress { .. }),
        })
    }

    /// Sets a part of a node that is `normal` at first. Setting it back is a clean-up.
    pub(crate) fn effect_of_state(
        &mut self,
        node: NodeId,
        part: &'static str,
        [state, normal]: [&str; 2],
        awaits: Option<Use>,
    ) -> Effect {
        if self.history.values.insert((node, part), state.to_owned()).as_deref().unwrap_or(normal) == state {
            let why = format!("the {part} of {} was already \"{state}\"", self.name(node));
            return if state == normal { Effect::Needless(why) } else { Effect::Missing(why) };
        }
        self.replace(node, part);
        awaits.filter(|_| state != normal).map_or(Effect::Had, |awaits| Effect::awaiting(awaits, node, part))
    }

    pub(crate) fn effect_of_platform(&mut self, node: NodeId, state: Platform) -> Effect {
        let awaits = if state == Platform::Silent { Use::Running } else { Use::Start };
        match self.effect_of_state(node, "platform", [&state.to_string(), "sound"], Some(awaits)) {
            // It installs the patches that Intel has since required.
            Effect::Needless(_) if self.history.collateral > 0 => {
                Effect::awaiting(Use::Start, node, "platform")
            }
            effect => effect,
        }
    }

    pub(crate) fn effect_of_fetch(&mut self, nodes: &[NodeId]) -> Effect {
        self.use_changes(|_, _, awaits| awaits == Use::Collateral);
        let current = self.history.collateral.to_string();
        let fetch = |node: &NodeId| {
            let before = self.history.values.insert((*node, "collateral"), current.clone());
            let why = format!("{} already had the current collateral", self.name(*node));
            Effect::had_if(before.as_deref().unwrap_or("0") != current, why)
        };
        Effect::any(nodes.iter().map(fetch)).precautionary()
    }

    /// A manifest with the same images still has an effect through its number, or by renewing their validity.
    pub(crate) fn effect_of_manifest(
        &mut self,
        nodes: &[NodeId],
        images: &[Image],
        number: Option<u64>,
    ) -> Effect {
        let listed = |images: &[Image]| {
            Vec::from_iter(BTreeSet::from_iter(images.iter().map(|Image(name)| name.as_str()))).join(", ")
        };
        let admitted = listed(&self.history.manifest(number, images));
        if admitted != listed(images) {
            return Effect::Missing(format!(
                "its `number` is that of an earlier manifest, which admits {admitted}"
            ));
        }
        Effect::any(nodes.iter().map(|node| {
            let first = self.site.cast().image(*node).map(|Image(name)| name.clone());
            let before = self.history.values.insert((*node, "manifest"), admitted.clone()).or(first);
            let is_new = before.is_some_and(|before| before != admitted);
            let why = format!("{} already admitted exactly {admitted}", self.name(*node));
            Effect::had_if(is_new || number.is_some() || self.machines.day > 0, why)
        }))
    }

    /// `binary` describes what the node gets. It is `None` for a patch release, which differs from every other binary.
    pub(crate) fn effect_of_binary(&mut self, node: NodeId, binary: Option<String>) -> Effect {
        let first = self.site.cast().image(node).map(|Image(name)| name.clone());
        let before =
            self.history.values.insert((node, "binary"), binary.clone().unwrap_or_default()).or(first);
        if binary.is_some() && before == binary {
            return Effect::Missing(format!("{} already had this binary or image", self.name(node)));
        }
        self.replace(node, "binary");
        Effect::awaiting(Use::Start, node, "binary")
    }

    /// The simulator changes a descriptor's round parameters with the binary, but an operator must hand them out.
    pub(crate) fn effect_of_descriptor(&self, node: NodeId, is_new: bool) -> Effect {
        let mut acts = self.scenario.steps.iter().flat_map(|step| &step.acts);
        if !is_new && !acts.any(|act| matches!(act.verb, Do::Upgrade { .. })) {
            Effect::Missing(format!("{} already had these floors and statements", self.name(node)))
        } else if self.site.is_up(node) {
            // A descriptor is often handed out without a restart.
            Effect::Had
        } else {
            Effect::awaiting(Use::Start, node, "descriptor")
        }
    }

    /// Emptying the disk of a new machine is part of setting it up.
    pub(crate) fn effect_of_wipe(&mut self, node: NodeId) -> Effect {
        self.replace(node, "database");
        let was_faulty = self.history.values.remove(&(node, "disk")).is_some_and(|state| state != "sound");
        if self.witness.of(node).process() == 0 {
            return Effect::awaiting(Use::Start, node, "state");
        }
        let why = format!("the disk of {} was already empty", self.name(node));
        Effect::had_if(was_faulty || self.history.with_state.contains(&node), why).precautionary()
    }

    /// Applied after a node's allow-list of a role was changed from `before` to `after`.
    pub(crate) fn effect_of_list(
        &mut self,
        node: NodeId,
        role: Role,
        before: &BTreeSet<PeerId>,
        after: &BTreeSet<PeerId>,
    ) -> Effect {
        let is_first = self.history.values.insert((node, role.name()), String::new()).is_none();
        let (cast, changes_peers) = (self.site.cast(), self.changes_peers());
        // The first list already has later members and identities, which an operator would have to add.
        let adds_member =
            after.iter().filter_map(|peer| cast.node_of(peer)).any(|member| !cast.starts(member));
        let has_members = adds_member && self.scenario.recommended.is_none();
        let is_preset = is_first && !self.scenario.exact_lists && (changes_peers || has_members);
        let differs =
            before.symmetric_difference(after).any(|peer| changes_peers || cast.node_of(peer).is_some());
        if is_preset || differs {
            Effect::awaiting(Use::Running, node, "allow-list")
        } else {
            Effect::Missing(format!("{} already allowed exactly these {role}s", self.name(node)))
        }
    }

    /// A statement with the same servers still has an effect if it has other addresses, or a node missed the last one.
    pub(crate) fn effect_of_statement(&self, operator: NodeId, servers: &[NodeId]) -> Effect {
        let (cast, home) = (self.site.cast(), self.site.cast().get(operator).home);
        let new = BTreeSet::from_iter(servers.iter().map(|server| cast.peer(*server)));
        let mut operators = cast.statements(home).into_iter().zip(cast.operators(home));
        let is_known = operators.any(|((first, listed), (key, original))| {
            let knows = |node| {
                let held = self.witness.of(node).statements.get(&key).unwrap_or(&original);
                BTreeSet::from_iter(held.iter().copied()) == new
            };
            first == operator
                && BTreeSet::from_iter(&listed) == BTreeSet::from_iter(servers)
                && Role::ALL.into_iter().flat_map(|role| self.up(home, role)).all(knows)
        });
        let has_moved = self.history.values.keys().any(|(_, part)| *part == "address");
        let why = format!("the operator of {} already listed exactly these servers", self.name(operator));
        Effect::had_if(!is_known || has_moved, why).precautionary()
    }

    pub(crate) fn effect_of_move(&mut self, node: NodeId) -> Effect {
        self.history.values.insert((node, "address"), String::new());
        if self.witness.of(node).process() == 0 {
            return Effect::Missing(format!("{} had never been started", self.name(node)));
        }
        Effect::awaiting(Use::Start, node, "address")
    }

    /// An approval lasts until its server restarts.
    pub(crate) fn effect_of_approval(&mut self, server: NodeId, aggregator: NodeId) -> Effect {
        let cast = self.site.cast();
        let (member, name) = (cast.get(aggregator), cast.name(aggregator));
        let has_served = |node: &NodeId| self.witness.of(*node).lines_in_all("aggregate-forwarded") > 0;
        let is_original = cast.of_role(member.home, Role::Aggregator).filter(has_served).eq([aggregator])
            && member.former_peers.iter().all(|peer| *peer == member.peer);
        let approval = format!("{} {}", member.peer, self.witness.of(server).process());
        match self.history.values.insert((server, "approval"), approval.clone()) {
            None => Effect::had_if(!is_original, format!("{name} had been the aggregator all along")),
            Some(last) => {
                Effect::had_if(last != approval, format!("{} had already approved {name}", cast.name(server)))
            }
        }
    }
}
