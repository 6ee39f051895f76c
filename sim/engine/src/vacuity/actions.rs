//! What counts as the effect of an action on a node. Unless it says otherwise, a rule is applied before the action.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::PeerId;
use zipnet_facts::Variable;
use zipnet_facts::variable::{BOOTSTRAP, Holds, INSTANCE, SECRET};
use zipnet_reports_format::Item;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::env::Env;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::{Identity, Image};
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::Platform;

use super::{Effect, Effects, Trigger};
use crate::cluster::Cluster;
use crate::site::Site;
use crate::site::cast::{Cast, Hint, NodeId};
use crate::site::effective::Effective;
use crate::state::{Machines, Progress};

/// What earlier actions have done, as far as the effect of later ones depends on it.
#[derive(Debug, Default)]
pub(super) struct EarlierActions {
    /// How a step has last taken each node down.
    stops: LiteMap<NodeId, StopKind>,
    /// The last value that a step gave to each part of a node.
    values: LiteMap<(NodeId, &'static str), String>,
    /// The images of each manifest, by its number.
    manifests: LiteMap<u64, Vec<Image>>,
}

/// How a step takes a node down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopKind {
    Graceful,
    Kill,
    Crash,
}

impl EarlierActions {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let gated = scenario.deployments.iter().filter_map(|deployment| deployment.gated.as_ref());
        let manifests = (1..).zip(gated.map(|gated| vec![gated.image.clone()])).collect();
        Self { manifests, ..Self::default() }
    }

    /// Returns the value that the part had before, if a step gave it one.
    fn set(&mut self, node: NodeId, part: &'static str, value: String) -> Option<String> {
        self.values.insert((node, part), value)
    }

    /// Notes that a step has changed a part. Returns whether it is the first to do so.
    fn touch(&mut self, node: NodeId, part: &'static str) -> bool {
        self.set(node, part, String::new()).is_none()
    }

    /// The images of the manifest with this number, which are the given ones unless the number was used before.
    fn manifest(&mut self, number: Option<u64>, images: &[Image]) -> &[Image] {
        let next = self.manifests.last().map_or(1, |(last, _)| last + 1);
        self.manifests.entry(number.unwrap_or(next)).or_insert_with(|| images.to_vec())
    }
}

/// Has a rule for each kind of action, which gives that action's effect.
pub(crate) struct ActionEffects<'r, S> {
    effects: &'r mut Effects,
    cluster: &'r Cluster<S>,
    progress: &'r Progress<'r>,
    machines: &'r Machines,
}

impl<'r, S: Site> ActionEffects<'r, S> {
    pub(crate) const fn new(
        effects: &'r mut Effects,
        cluster: &'r Cluster<S>,
        progress: &'r Progress<'r>,
        machines: &'r Machines,
    ) -> Self {
        Self { effects, cluster, progress, machines }
    }

    /// Drops the unused changes to a part of a node, which the current action replaces.
    pub(crate) fn supersede(&mut self, node: NodeId, part: &str) {
        for (change, item) in self.effects.unused.remove(|change| change.node == node && change.part == part)
        {
            let usage = match change.trigger {
                Trigger::Start => "was started with it",
                Trigger::Running => "had run with it",
                Trigger::Link(_) | Trigger::Withholding | Trigger::Collateral => continue,
            };
            let reason = format!(
                "`{}` in {} replaced it before {} {usage}",
                self.progress.verb(),
                self.progress.step_id().unwrap_or_default(),
                self.name(node)
            );
            self.effects.note(Item { why_not: Some(reason), ..item });
        }
    }

    /// A pause or a suspension needs one of its nodes to be running.
    pub(crate) fn freeze(&self, nodes: &[NodeId]) -> Effect {
        Effect::any(
            nodes.iter().map(|node| {
                Effect::had_if(self.cluster.is_up(*node), format!("{} was down", self.name(*node)))
            }),
        )
    }

    /// Stopping a node that a fault has crashed, or that has exited, keeps it down.
    pub(crate) fn stop(&mut self, nodes: &[NodeId], kind: StopKind) -> Effect {
        Effect::any(nodes.iter().map(|node| self.stop_one(*node, kind)))
    }

    /// A start with arguments must reach all its nodes, because a running one would not get them.
    pub(crate) fn start(&self, nodes: &[NodeId], has_arguments: bool) -> Effect {
        let running = Vec::from_iter(nodes.iter().copied().filter(|node| self.cluster.is_up(*node)));
        let who = match running[..] {
            _ if nodes.is_empty() => "every node that it selects was".to_owned(),
            [] => return Effect::Had,
            [node] => format!("{} was", self.name(node)),
            _ => format!("{} were", self.cast().names(&running)),
        };

        if has_arguments {
            Effect::Missing(format!("{who} already running, so its arguments were not applied; `stop` first"))
        } else {
            Effect::had_if(running.len() < nodes.len(), format!("{who} already running"))
        }
    }

    /// A restart that names only secrets is a rotation, and so must change one.
    pub(crate) fn rotation(&self, nodes: &[NodeId], env: &Env) -> Effect {
        let Some(secret) = env.0.keys().next() else { return Effect::Had };
        if !env.0.keys().all(|name| holds(name) == Some(Holds::Secret)) {
            return Effect::Had;
        }

        Effect::any(nodes.iter().map(|node| {
            let is_new = !self.machines.of(*node).has_state
                || self.effects.unused.concerns(*node)
                || env.0.iter().any(|(name, setting)| !has_value(self.cast(), *node, name, setting.text()));
            Effect::had_if(is_new, format!("{} already had this {secret}", self.name(*node)))
        }))
    }

    pub(crate) fn variables(&mut self, node: NodeId, env: &Env) -> Effect {
        Effect::any(env.0.iter().map(|(name, setting)| self.variable(node, name, setting.text())))
    }

    /// Sets a part of a node that is `normal` at first. Setting it back is a clean-up.
    pub(crate) fn state(
        &mut self,
        node: NodeId,
        part: &'static str,
        [state, normal]: [&str; 2],
        trigger: Option<Trigger>,
    ) -> Effect {
        let before = self.effects.earlier.set(node, part, state.to_owned());
        if before.as_deref().unwrap_or(normal) == state {
            let reason = format!("the {part} of {} was already \"{state}\"", self.name(node));
            return if state == normal { Effect::Needless(reason) } else { Effect::Missing(reason) };
        }

        self.supersede(node, part);
        match trigger {
            Some(trigger) if state != normal => Effect::awaiting(trigger, node, part),
            _ => Effect::Had,
        }
    }

    pub(crate) fn platform(&mut self, node: NodeId, state: Platform) -> Effect {
        let trigger = if state == Platform::Silent { Trigger::Running } else { Trigger::Start };
        match self.state(node, "platform", [&state.to_string(), "sound"], Some(trigger)) {
            // It installs the patches that Intel has since required.
            Effect::Needless(_) if self.machines.collateral_changes() > 0 => {
                Effect::awaiting(Trigger::Start, node, "platform")
            }
            effect => effect,
        }
    }

    /// Applied after these nodes have fetched collateral.
    pub(crate) fn collateral(&mut self, nodes: &[NodeId]) -> Effect {
        self.effects.use_changes(|change| change.trigger == Trigger::Collateral);

        let current = self.machines.collateral_changes().to_string();
        let effects = nodes.iter().map(|node| {
            let before = self.effects.earlier.set(*node, "collateral", current.clone());
            let reason = format!("{} already had the current collateral", self.name(*node));
            Effect::had_if(before.as_deref().unwrap_or("0") != current, reason)
        });
        Effect::any(effects).precautionary()
    }

    /// A manifest with the same images still has an effect through its number, or by renewing their validity.
    pub(crate) fn manifest(&mut self, nodes: &[NodeId], images: &[Image], number: Option<u64>) -> Effect {
        let admitted = listed(self.effects.earlier.manifest(number, images));
        if admitted != listed(images) {
            return Effect::Missing(format!(
                "its `number` is that of an earlier manifest, which admits {admitted}"
            ));
        }

        Effect::any(nodes.iter().map(|node| {
            let before =
                self.effects.earlier.set(*node, "manifest", admitted.clone()).or(self.first_image(*node));
            let is_new = before.is_some_and(|before| before != admitted);
            let reason = format!("{} already admitted exactly {admitted}", self.name(*node));
            Effect::had_if(is_new || number.is_some() || self.machines.day() > 0, reason)
        }))
    }

    /// `binary` describes what the node gets. It is `None` for a patch release, which differs from every other binary.
    pub(crate) fn binary(&mut self, node: NodeId, binary: Option<String>) -> Effect {
        let before = self.effects.earlier.set(node, "binary", binary.clone().unwrap_or_default());
        if binary.is_some() && before.or(self.first_image(node)) == binary {
            return Effect::Missing(format!("{} already had this binary or image", self.name(node)));
        }
        self.supersede(node, "binary");
        Effect::awaiting(Trigger::Start, node, "binary")
    }

    /// A descriptor's round parameters and instance follow `upgrade` and the variable, but an operator hands them out.
    pub(crate) fn descriptor(&self, node: NodeId, is_new: bool) -> Effect {
        let has_other_contents = self.all_actions().any(|action| match action {
            Do::Start { env, .. } | Do::SetEnv { env, .. } => env.get(INSTANCE).is_some(),
            other => matches!(other, Do::Upgrade { .. }),
        });
        if !is_new && !has_other_contents {
            Effect::Missing(format!("{} already had these floors and statements", self.name(node)))
        } else if self.cluster.is_up(node) {
            // A descriptor is often handed out without a restart.
            Effect::Had
        } else {
            Effect::awaiting(Trigger::Start, node, "descriptor")
        }
    }

    /// Emptying the disk of a new machine is part of setting it up.
    pub(crate) fn wipe(&mut self, node: NodeId) -> Effect {
        if self.progress.scenario().end.mechanism.is_none() {
            // Damage that a step repairs has had its effect, because a procedure fails without that step.
            self.effects.use_changes(|change| change.node == node && change.part == "database");
        }
        self.supersede(node, "database");

        let disk = self.effects.earlier.values.remove(&(node, "disk"));
        if !self.cluster.node(node).has_ever_started() {
            return Effect::awaiting(Trigger::Start, node, "state");
        }

        let was_faulty = disk.is_some_and(|state| state != "sound");
        let reason = format!("the disk of {} was already empty", self.name(node));
        Effect::had_if(was_faulty || self.machines.of(node).has_state, reason).precautionary()
    }

    /// Applied after a node's allow-list of a role was changed from `before` to `after`.
    pub(crate) fn allow_list(
        &mut self,
        node: NodeId,
        role: Role,
        before: &BTreeSet<PeerId>,
        after: &BTreeSet<PeerId>,
    ) -> Effect {
        let is_first = self.effects.earlier.touch(node, role.name());
        let cast = self.cast();
        let scenario = self.progress.scenario();
        let changes_peers = self.changes_peers();

        // The first list already has later members and identities, which an operator would have to add.
        let adds_member =
            after.iter().filter_map(|peer| cast.node_of(peer)).any(|member| !cast.starts(member));
        let has_members = adds_member && scenario.recommended.is_none();
        let is_preset = is_first && !scenario.exact_lists && (changes_peers || has_members);

        let differs =
            before.symmetric_difference(after).any(|peer| changes_peers || cast.node_of(peer).is_some());
        if is_preset || differs {
            Effect::awaiting(Trigger::Running, node, "allow-list")
        } else {
            Effect::Missing(format!("{} already allowed exactly these {role}s", self.name(node)))
        }
    }

    /// A statement with the same servers still has an effect if it has other addresses, or a node missed the last one.
    pub(crate) fn statement(&self, operator: NodeId, servers: &[NodeId]) -> Effect {
        let has_moved = self.effects.earlier.values.keys().any(|(_, part)| *part == "address");
        let reason = format!("the operator of {} already listed exactly these servers", self.name(operator));
        Effect::had_if(has_moved || !self.is_known_everywhere(operator, servers), reason).precautionary()
    }

    pub(crate) fn address(&mut self, node: NodeId) -> Effect {
        self.effects.earlier.touch(node, "address");
        if !self.cluster.node(node).has_ever_started() {
            return Effect::Missing(format!("{} had never been started", self.name(node)));
        }
        Effect::awaiting(Trigger::Start, node, "address")
    }

    /// An approval lasts until its server restarts.
    pub(crate) fn approval(&mut self, server: NodeId, aggregator: NodeId) -> Effect {
        let name = self.name(aggregator);
        let approval = format!("{} {}", self.cast().peer(aggregator), self.cluster.node(server).process());
        match self.effects.earlier.set(server, "approval", approval.clone()) {
            None => Effect::had_if(
                !self.is_only_aggregator(aggregator),
                format!("{name} had been the aggregator all along"),
            ),
            Some(last) => {
                Effect::had_if(last != approval, format!("{} had already approved {name}", self.name(server)))
            }
        }
    }

    /// Applied before a refusal is withdrawn. Withdrawing one that has already ended is a clean-up.
    pub(crate) fn withdrawal(&self, client: NodeId, server: NodeId) -> Effect {
        let reason = format!("{} was not refused", self.name(client));
        let was_made = self.machines.has_ever_refused(server, self.cast().peer(client));
        let is_in_force = was_made && self.machines.refusals().any(|refusal| refusal == (client, server));
        let effect = Effect::had_if(is_in_force, reason);

        if was_made { effect.precautionary() } else { effect }
    }

    fn stop_one(&mut self, node: NodeId, kind: StopKind) -> Effect {
        let before = self.effects.earlier.stops.insert(node, kind);
        let name = self.name(node);
        if !self.cluster.node(node).has_ever_started() {
            return Effect::Missing(format!("{name} had never been started"));
        }
        if !self.cast().is_kept_down(node) {
            return Effect::Had;
        }

        match (before, kind) {
            // A killed process leaves unsynced writes.
            (Some(StopKind::Kill), StopKind::Crash) => Effect::Had,
            (Some(StopKind::Crash), StopKind::Graceful | StopKind::Kill) => {
                Effect::Needless(format!("{name} had already crashed"))
            }
            _ => Effect::Missing(format!("{name} was already down")),
        }
    }

    fn variable(&mut self, node: NodeId, name: &'static str, value: &str) -> Effect {
        let is_first = self.effects.earlier.touch(node, name);
        let cast = self.cast();

        // The simulator presets lists of peers, and resolves their names at each start. An operator must edit them.
        let is_list = matches!(holds(name), Some(Holds::Peer | Holds::Peers));
        let is_preset = is_first && cast.deployment(node).env_of(cast.get(node).role).get(name).is_none();
        let needs_edit = is_list && (is_preset || self.changes_peers());
        let is_reloaded = cast.reloads(node, name) && !value.is_empty();

        let has_own_peers =
            self.machines.of(node).bootstrap.as_ref().is_some_and(|hint| *hint != Hint::Default);
        if !has_value(cast, node, name, value) || name == BOOTSTRAP && has_own_peers {
            self.supersede(node, name);
        } else if !needs_edit {
            return Effect::Missing(format!("{} already had this {name}", self.name(node)));
        }

        // Bootstrap peers are kept up to date in case the node restarts.
        let is_complete = (name == BOOTSTRAP || is_reloaded) && self.cluster.is_up(node);
        if is_complete { Effect::Had } else { Effect::awaiting(Trigger::Start, node, name) }
    }

    /// Whether an operator's statement lists exactly these servers, and every running node has it.
    fn is_known_everywhere(&self, operator: NodeId, servers: &[NodeId]) -> bool {
        let cast = self.cast();
        let home = cast.get(operator).home;
        let peers = BTreeSet::from_iter(servers.iter().map(|server| cast.peer(*server)));
        let running = Vec::from_iter(Role::ALL.into_iter().flat_map(|role| self.cluster.running(home, role)));

        let mut operators = cast.statements(home).into_iter().zip(cast.operators(home));
        operators.any(|((first_server, listed), (key, founders))| {
            let has_statement = |node: &NodeId| {
                let stored = self.cluster.node(*node).statement_of(&key).unwrap_or(&founders);
                BTreeSet::from_iter(stored.iter().copied()) == peers
            };
            first_server == operator
                && BTreeSet::from_iter(&listed) == BTreeSet::from_iter(servers)
                && running.iter().all(has_statement)
        })
    }

    /// Whether no other aggregator or identity has ever served this one's deployment.
    fn is_only_aggregator(&self, aggregator: NodeId) -> bool {
        let member = self.cast().get(aggregator);
        let has_served = |node: &NodeId| self.cluster.node(*node).log().count("aggregate-forwarded") > 0;
        self.cast().of_role(member.home, Role::Aggregator).filter(has_served).eq([aggregator])
            && member.former_peers.iter().all(|peer| *peer == member.peer)
    }

    /// Whether a step gives some node another identity or address.
    fn changes_peers(&self) -> bool {
        self.all_actions().any(|action| match action {
            Do::Start { identity, env, .. } => *identity != Identity::Same || env.get(SECRET).is_some(),
            Do::SetEnv { env, .. } => env.get(SECRET).is_some(),
            other => matches!(other, Do::ChangeAddress { .. }),
        })
    }

    fn all_actions(&self) -> impl Iterator<Item = &Do> {
        self.progress.scenario().steps.iter().flat_map(|step| &step.acts).map(|action| &action.verb)
    }

    fn first_image(&self, node: NodeId) -> Option<String> {
        self.cast().image(node).map(|Image(name)| name.clone())
    }

    fn cast(&self) -> &'r Cast {
        self.cluster.cast()
    }

    fn name(&self, node: NodeId) -> &'r str {
        self.cluster.name(node)
    }
}

fn holds(variable: &str) -> Option<Holds> {
    Variable::named(variable).map(|variable| variable.holds)
}

/// Whether a node's settings have this value, or it is the default and the simulator has not preset another.
fn has_value(cast: &Cast, node: NodeId, name: &'static str, value: &str) -> bool {
    let settings = cast.settings(node);
    let wanted = BTreeMap::from([(name, value.to_owned())]);
    if Effective::of(settings, name) != Effective::of(&wanted, name) {
        return false;
    }
    settings.contains_key(name) || !cast.variables_without_addresses(node).contains_key(name)
}

fn listed(images: &[Image]) -> String {
    let names = BTreeSet::from_iter(images.iter().map(|Image(name)| name.as_str()));
    Vec::from_iter(names).join(", ")
}
