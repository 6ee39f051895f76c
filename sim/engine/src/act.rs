//! Executes the actions in a step's `do`: starting, stopping and reconfiguring nodes, and sending operator commands.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::types::time::Time;
use zipnet_facts::ExitCode;
use zipnet_reports_format::Verdict;
use zipnet_scenarios_format::env::Env;
use zipnet_scenarios_format::node::{NodeRef, Nodes, Role, Which};
use zipnet_scenarios_format::scenario::{Bootstrap, Floors, Identity, Image};
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::{
    Aspect, Deviation, Disk, DiskFate, Platform, Reason, Signal, State, Word as _,
};

use super::effect::{Down, Effect, Use};
use super::fault::{ARMED_MAX, Faults, READER_ARMED, READER_ARMED_MAX};
use super::select::Purpose;
use super::{End, Going, Request, Run};
use crate::site::cast::{Hint, NodeId};
use crate::site::{Later, Order, PlatformChange, Refusal, Retired, Site, Submission, Upgrade};

/// How long a power failure waits for the disk operation that is to trigger it.
const POWER_WAIT: Duration = Duration::from_secs(5);

/// The interval at which an operator repeats a pending retirement request.
const RETIRE_AGAIN: Duration = Duration::from_secs(10);

/// How long a retirement may take to get into the log.
const RETIRE_WAIT: Duration = Duration::from_secs(60);

/// How long a starting process may take to accept a command.
const START_WAIT: Duration = Duration::from_secs(10);

impl<S: Site> Run<'_, S> {
    /// Executes one action, and returns its effect when it is complete.
    pub(super) async fn act(&mut self, act: &Do, line: u32) -> Going<Effect> {
        // The effect on each node, for the actions that go through theirs one by one.
        let mut effects = Vec::new();
        match act {
            Do::Start { node, identity, state, env, bootstrap } => {
                self.start_nodes(node, identity, *state, env, bootstrap, line).await
            }
            Do::Stop { node, signal, within } => {
                let nodes = self.choose(node, Purpose::Act).await?;
                self.check_restart_order(&nodes);
                let how = if *signal == Signal::Kill { Down::Killed } else { Down::Stopped };
                let effect = self.effect_of_stop(&nodes, how);
                self.stop(&nodes, *signal, *within, line).await?;
                Ok(effect)
            }
            Do::Crash { node, disk } => {
                let nodes = self.choose(node, Purpose::Act).await?;
                let effect = self.effect_of_stop(&nodes, Down::Crashed);
                for node in &nodes {
                    self.acted.insert(*node);
                    self.let_go(*node)?;
                    self.site.cast_mut().keep_down(*node);
                }
                self.fail_power(&nodes).await?;
                for node in nodes {
                    self.crash(node, *disk)?;
                }
                Ok(effect)
            }
            Do::Restart { node, signal, down, within } => {
                let nodes = self.choose(node, Purpose::Act).await?;
                self.check_restart_order(&nodes);
                self.stop(&nodes, *signal, *within, line).await?;
                self.pass_for(down.get().duration()).await?;
                for node in nodes {
                    self.start_again(node)?;
                }
                Ok(Effect::Had)
            }
            Do::TryStart { node, env, r#for, signal, within } => {
                let nodes = self.choose(node, Purpose::Start).await?;
                let effect = self.effect_of_start(&nodes, !env.0.is_empty());
                let hints =
                    Vec::from_iter(nodes.iter().filter_map(|it| Some((*it, self.hints.get(it)?.clone()))));
                self.try_start(&nodes, env)?;
                self.pass_for(r#for.get().duration()).await?;
                self.stop(&nodes, *signal, *within, line).await?;
                self.on_trial.clear();
                self.hints.extend(hints);
                nodes.iter().for_each(|node| self.site.cast_mut().end_trial(*node));
                Ok(effect)
            }
            Do::Wait { r#for } => {
                self.pass_for(r#for.get().duration()).await?;
                Ok(Effect::had_if(r#for.get().millis() > 0, "it lasted no time").precautionary())
            }
            Do::Pause { node, r#for } | Do::Suspend { node, r#for, .. } => {
                let nodes = self.choose(node, Purpose::Act).await?;
                let effect = self.effect_if_up(&nodes);
                for node in &nodes {
                    self.let_go(*node)?;
                    self.cover(act.verb(), *node);
                    if matches!(act, Do::Suspend { .. }) {
                        self.site
                            .suspend(*node)
                            .map_err(|refusal| self.impossible(act.verb(), line, refusal))?;
                    } else {
                        self.site.pause(*node);
                    }
                }
                self.pass_for(r#for.get().duration()).await?;
                for node in nodes {
                    if matches!(act, Do::Suspend { virtual_machine: Some(true), .. }) {
                        self.site.hide_suspension(node);
                    }
                    self.site.resume(node);
                }
                Ok(effect)
            }
            Do::SetEnv { node, env } => {
                for node in self.choose(node, Purpose::Install).await? {
                    effects.push(self.effect_of_env(node, env));
                    self.set_env(node, env);
                }
                Ok(Effect::any(effects))
            }
            Do::Wipe { node } => {
                for node in self.choose(node, Purpose::Install).await? {
                    self.require_down(node, "be wiped", line)?;
                    effects.push(self.wipe_by_step(node)?);
                }
                Ok(Effect::any(effects))
            }
            Do::ChangeAddress { node } => {
                for node in self.choose(node, Purpose::Install).await? {
                    self.require_down(node, "change its address", line)?;
                    effects.push(self.effect_of_move(node));
                    self.site.change_address(node).map_err(|why| self.impossible(act.verb(), line, why))?;
                }
                Ok(Effect::any(effects))
            }
            Do::Retire { node, dead, refused } => {
                self.retire(node, *dead, *refused, line).await.map(|()| Effect::Had)
            }
            Do::Suspect { node, by } => {
                let (node, by) =
                    (self.choose_one(node, Purpose::Look).await?, self.choose_one(by, Purpose::Act).await?);
                match self.request_retirement(node, Some(by), true).await? {
                    Retired::Agreed => Ok(Effect::Had),
                    Retired::Refused { text, .. } | Retired::NotAsked(text) => {
                        Err(self.failed(Verdict::NotConverged, line, text))
                    }
                }
            }
            Do::Approve { node, aggregator, refused } => {
                let servers = self.choose(node, Purpose::Act).await?;
                let aggregator = self.choose_one(aggregator, Purpose::Act).await?;
                let order = Order::Approve(self.site.cast().peer(aggregator));
                for server in servers {
                    if *refused != Some(true) {
                        effects.push(self.effect_of_approval(server, aggregator));
                        self.order(server, &order, line).await?;
                        self.machines.approvals.insert(server, aggregator);
                    } else if self.site.cast().images.refusal(server, &order.path()).is_none() {
                        let name = self.name(server);
                        let detail =
                            format!("expected a refusal, but {name} has no measured ZIPNET_AGGREGATOR");
                        return Err(self.failed_on(Verdict::Violated, line, Some(server), detail));
                    }
                }
                Ok(if *refused == Some(true) { Effect::Had } else { Effect::any(effects) })
            }
            Do::Refuse { node, client, withdraw } => {
                let servers = self.choose(node, Purpose::Act).await?;
                let clients = self.choose(client, Purpose::Act).await?;
                let effect = self.track_refusals(&servers, &clients, *withdraw);
                for server in servers {
                    for client in &clients {
                        let client = self.site.cast().peer(*client);
                        self.order(server, &Order::Refuse { client, withdraw: *withdraw }, line).await?;
                    }
                }
                Ok(effect)
            }
            Do::PublishStatement { .. }
            | Do::SetDescriptor { .. }
            | Do::EndLogs { .. }
            | Do::AllowClients { .. }
            | Do::AllowServers { .. }
                if !self.site.cast().is_hardened() =>
            {
                let why = "it needs `[hardened]` in the file, or `hardened = true` in its step";
                Err(self.impossible(act.verb(), line, Refusal(why.to_owned())))
            }
            Do::PublishStatement { operator, servers, except, aggregators } => {
                let operator = self.choose_one(operator, Purpose::Install).await?;
                self.require_operator(operator, act, line)?;
                let servers = self.choose_listed(servers.as_ref()).await?;
                if let Some(aggregators) = aggregators {
                    let aggregators = self.choose(aggregators, Purpose::Install).await?;
                    self.site.cast_mut().name_aggregators(operator, &aggregators);
                }
                if except.is_none() {
                    let effect = if aggregators.is_some() {
                        Effect::Had
                    } else {
                        self.effect_of_statement(operator, &servers)
                    };
                    self.publish_statement(operator, &servers, line).await?;
                    return Ok(effect);
                }
                let except = self.choose_listed(except.as_ref()).await?;
                let signed = self.site.equivocate(operator, &servers, &except);
                signed.map_err(|refusal| self.impossible(act.verb(), line, refusal))?;
                Ok(Effect::Had)
            }
            Do::SetDescriptor { node, min_operators, min_servers, min_participants, operators } => {
                let operators = self.choose_listed(operators.as_ref()).await?;
                let floors = Floors {
                    operators: *min_operators,
                    servers: *min_servers,
                    participants: *min_participants,
                };
                for node in self.choose(node, Purpose::Install).await? {
                    let given = self.site.cast_mut().set_descriptor(node, floors, &operators);
                    let is_new = given.map_err(|why| self.impossible(act.verb(), line, why))?;
                    effects.push(self.effect_of_descriptor(node, is_new));
                }
                Ok(Effect::any(effects))
            }
            Do::EndLogs { from, operators } => {
                let named = self.choose_listed(operators.as_ref()).await?;
                named.iter().try_for_each(|operator| self.require_operator(*operator, act, line))?;
                let from = self.choose_one(from, Purpose::Install).await?;
                let mut ends =
                    self.site.positions(from).map_err(|why| self.impossible(act.verb(), line, why))?;
                // The last log is the live one.
                ends.pop();
                let mut statements = self.site.cast_mut().end_logs(from, &ends);
                statements.retain(|(operator, _)| operators.is_none() || named.contains(operator));
                for (operator, servers) in statements {
                    self.publish_statement(operator, &servers, line).await?;
                }
                Ok(Effect::had_if(!ends.is_empty(), format!("{} knew of only one log", self.name(from))))
            }
            Do::Serve { node, state } => {
                for node in self.choose(node, Purpose::Install).await? {
                    effects.push(self.effect_of_state(node, "web server", [state.name(), "sound"], None));
                    self.site.serve(node, *state).map_err(|why| self.impossible(act.verb(), line, why))?;
                    self.machines.hostings.insert(node, *state);
                }
                Ok(Effect::any(effects))
            }
            Do::Corrupt { node, what } => {
                for node in self.choose(node, Purpose::Install).await? {
                    let damaged = self
                        .site
                        .corrupt(node, *what)
                        .map_err(|why| self.impossible(act.verb(), line, why))?;
                    effects
                        .push(Effect::had_if(damaged, format!("{} had stored too little", self.name(node))));
                }
                Ok(Effect::any(effects))
            }
            Do::DelaySignatures { node, r#for, records } => {
                let node = self.choose_one(node, Purpose::Act).await?;
                let delayed = self.site.delay_signatures(node, records.get().get(), r#for.get().duration());
                delayed.map_err(|why| self.impossible(act.verb(), line, why))?;
                self.replace(node, "signatures");
                Ok(Effect::awaiting(Use::Withholding, node, "signatures"))
            }
            Do::AllowClients { node, clients, pending } => {
                let clients = self.choose_listed(clients.as_ref()).await?;
                let pending = self.choose_listed(pending.as_ref()).await?;
                for node in self.choose(node, Purpose::Install).await? {
                    let before = self.site.cast().allow_list(node, Role::Client).unwrap_or_default();
                    let were_pending = self.site.cast().pending_clients(node);
                    let list = self.site.cast_mut().allow_clients(node, &clients, &pending);
                    effects.push(self.effect_of_list(node, Role::Client, &before, &list.admitted()));
                    if list.pending != were_pending {
                        effects.push(self.effect_of_list(node, Role::Client, &were_pending, &list.pending));
                    }
                    self.site.allow_clients(node, list.counted).map_err(|stop| self.stopped(stop))?;
                }
                Ok(Effect::any(effects))
            }
            Do::AllowServers { node, servers } => {
                let servers = self.choose_listed(Some(servers)).await?;
                for node in self.choose(node, Purpose::Install).await? {
                    let before = self.site.cast().allow_list(node, Role::Server).unwrap_or_default();
                    let list = self.site.cast_mut().allow_servers(node, &servers);
                    effects.push(self.effect_of_list(node, Role::Server, &before, &list));
                    self.site.allow_servers(node, list).map_err(|stop| self.stopped(stop))?;
                }
                Ok(Effect::any(effects))
            }
            Do::Publish { node, payload, deadline, withdraw_after, expires_at_suspension } => {
                let join_deadline = self.join_deadline();
                let message = Submission {
                    payload: payload.as_bytes().to_vec(),
                    deadline: deadline.as_ref().map(|span| span.get().duration()).or(join_deadline),
                    withdraw_after: withdraw_after.as_ref().map(|span| span.get().duration()),
                    expires_at_suspension: expires_at_suspension.unwrap_or(join_deadline.is_some()),
                };
                for node in self.choose(node, Purpose::Act).await? {
                    self.publish(node, &message, line).await?;
                }
                Ok(Effect::Had)
            }
            Do::TransferLeadership { to } => {
                let leader =
                    self.choose_one(&NodeRef::new(Role::Server, Which::Leader), Purpose::Look).await?;
                let to = self.choose_optional(to.as_ref()).await?;
                self.order(leader, &Order::Transfer(to.map(|to| self.site.cast().peer(to))), line).await?;
                Ok(Effect::had_if(
                    to != Some(leader),
                    format!("{} was already the leader", self.name(leader)),
                ))
            }
            Do::Partition { node, from, one_way } => {
                let some = self.choose(node, Purpose::Install).await?;
                some.iter().for_each(|node| self.cover("partition", *node));
                let from = match from {
                    Some(from) => Some(self.choose(from, Purpose::Install).await?),
                    None => None,
                };
                let before = BTreeSet::from_iter(self.wires.partitions());
                self.wires.partition(&some, from.as_deref(), *one_way);
                effects.push(Effect::Missing("no link between its two sides was left to cut".to_owned()));
                let cut = self.wires.partitions().filter(|path| !before.contains(path));
                effects.extend(cut.map(|(from, to)| Effect::awaiting(Use::Link(to), from, "links")));
                self.rewire();
                Ok(Effect::any(effects))
            }
            Do::Heal {} => {
                let cut = BTreeSet::from_iter(self.wires.partitions().map(|(from, _)| from));
                cut.iter().for_each(|node| self.replace(*node, "links"));
                self.wires.heal();
                self.rewire();
                Ok(Effect::had_if(!cut.is_empty(), "no step had left a partition").precautionary())
            }
            Do::Upgrade {
                node,
                wire_version,
                machine_version,
                layout,
                num_slots,
                slot_bytes,
                tag_len,
                row_bytes,
                max_message_bytes,
                apply,
                image,
            } => {
                let upgrade = Upgrade {
                    wire_version: wire_version.map(|version| version.get()),
                    machine_version: machine_version.map(|version| version.get()),
                    layout: *layout,
                    num_slots: num_slots.map(|slots| slots.get()),
                    slot_bytes: slot_bytes.map(|bytes| bytes.get()),
                    tag_len: tag_len.map(|len| len.get()),
                    row_bytes: row_bytes.map(|bytes| bytes.get()),
                    max_message_bytes: max_message_bytes.map(|bytes| bytes.get()),
                    apply: *apply,
                    ..Upgrade::PATCH
                };
                let nodes = self.choose(node, Purpose::Install).await?;
                self.upgrade(&nodes, upgrade, image.as_ref(), act, line).await
            }
            Do::Disk { node, state, may_exit } => {
                for node in self.choose(node, Purpose::Install).await? {
                    let changed = self.site.change_disk(node, *state);
                    changed.map_err(|refusal| self.impossible(act.verb(), line, refusal))?;
                    self.machines.disks.insert(node, *state);
                    if *may_exit == Some(true) {
                        self.allowed_exits.push((node, ExitCode::Failed.number().into()));
                    }
                    effects.push(self.effect_of_state(
                        node,
                        "disk",
                        [state.name(), Disk::Sound.name()],
                        Some(Use::Running),
                    ));
                }
                Ok(Effect::any(effects))
            }
            Do::Damage { node, how, pages } => {
                for node in self.choose(node, Purpose::Install).await? {
                    let damaged = self.site.damage(node, *how, pages.get().get());
                    damaged.map_err(|refusal| self.impossible(act.verb(), line, refusal))?;
                    effects.push(if self.history.with_state.contains(&node) {
                        Effect::awaiting(Use::Running, node, "database")
                    } else {
                        Effect::Missing(format!("the disk of {} was empty", self.name(node)))
                    });
                    self.damaged.insert(node);
                }
                Ok(Effect::any(effects))
            }
            Do::Admit { node, images, number } => {
                let nodes = self.choose(node, Purpose::Install).await?;
                self.machines.give_manifest(images, &nodes);
                let (images, number) = (images.clone(), number.map(|number| number.get()));
                let effect = self.effect_of_manifest(&nodes, &images, number);
                self.change(&nodes, PlatformChange::Admit { images, number }, act, line).await?;
                Ok(effect)
            }
            Do::Platform { node, state } => {
                let nodes = self.choose(node, Purpose::Install).await?;
                for node in &nodes {
                    let before = self.machines.platforms.insert(*node, *state);
                    effects.push(self.effect_of_platform(*node, *state));
                    self.site.cast_mut().images.set_platform(*node, *state);
                    // The quote service fails and recovers while a guest is running.
                    if *state != Platform::Silent
                        && (before, *state) != (Some(Platform::Silent), Platform::Sound)
                    {
                        self.machines.unbooted.insert(*node, act.verb());
                    }
                }
                self.change(&nodes, PlatformChange::State(*state), act, line).await?;
                Ok(Effect::any(effects))
            }
            Do::Revoke { node } => {
                let nodes = self.choose(node, Purpose::Install).await?;
                self.history.collateral += 1;
                for node in &nodes {
                    effects.push(self.effect_of_state(
                        *node,
                        "key",
                        ["revoked", "valid"],
                        Some(Use::Collateral),
                    ));
                }
                self.change(&nodes, PlatformChange::Revoke, act, line).await?;
                Ok(Effect::any(effects))
            }
            Do::FetchCollateral { node } => {
                let nodes = self.choose(node, Purpose::Install).await?;
                let day = self.machines.day;
                self.machines.collateral.extend(nodes.iter().map(|node| (*node, day)));
                self.change(&nodes, PlatformChange::FetchCollateral, act, line).await?;
                Ok(self.effect_of_fetch(&nodes))
            }
            Do::RaiseBar { update } => {
                self.history.collateral += 1;
                self.change(&[], PlatformChange::RaiseBar(*update), act, line).await?;
                Ok(Effect::any(
                    (0..self.site.cast().len())
                        .map(|node| Effect::awaiting(Use::Collateral, node, "patch level")),
                ))
            }
            Do::SkipDays { count } => {
                self.machines.day += count.get().get();
                self.history.collateral += 1;
                self.change(&[], PlatformChange::SkipDays(count.get().get()), act, line).await?;
                Ok(Effect::Had)
            }
            Do::Lie { node, deviation } => {
                for property in deviation.overrules() {
                    self.site.waive(property.name());
                }
                for node in self.choose(node, Purpose::Act).await? {
                    // A key stays leaked, whatever its node does afterwards.
                    let has_leaked =
                        *deviation == Deviation::LeakIdentityKey && self.witness.of(node).process() > 0;
                    let awaits = (!has_leaked).then_some(Use::Running);
                    effects.push(self.effect_of_state(
                        node,
                        "behavior",
                        [deviation.name(), "honest"],
                        awaits,
                    ));
                    let lies = self.site.deviate(node, *deviation);
                    let lies = lies.map_err(|refusal| self.impossible(act.verb(), line, refusal))?;
                    self.witness.lies(node, lies);
                }
                Ok(Effect::any(effects))
            }
        }
    }

    /// Fails the step if a node is running, and so cannot do `what`.
    fn require_down(&self, node: NodeId, what: &str, line: u32) -> Going {
        if self.site.is_up(node) {
            let detail = format!("{} is running and cannot {what}", self.name(node));
            return Err(self.failed_on(Verdict::NotConverged, line, Some(node), detail));
        }
        Ok(())
    }

    /// Ends the run unless an operator is named after this node.
    fn require_operator(&self, node: NodeId, act: &Do, line: u32) -> Going {
        if self.site.cast().has_operator(node) {
            return Ok(());
        }
        let why = format!("{} is not the first server of an operator in the descriptor", self.name(node));
        Err(self.impossible(act.verb(), line, Refusal(why)))
    }

    /// The nodes, up or down, of an argument that may be left out.
    async fn choose_listed(&mut self, nodes: Option<&Nodes>) -> Going<Vec<NodeId>> {
        match nodes {
            Some(nodes) => self.choose(nodes, Purpose::Install).await,
            None => Ok(Vec::new()),
        }
    }

    /// Installs a binary. A guest gets it as part of an image.
    async fn upgrade(
        &mut self,
        nodes: &[NodeId],
        upgrade: Upgrade,
        image: Option<&Image>,
        act: &Do,
        line: u32,
    ) -> Going<Effect> {
        if image.is_some() && nodes.iter().all(|node| self.site.cast().image(*node).is_none()) {
            return Err(self.impossible(act.verb(), line, Refusal::no_guest()));
        }
        let mut effects = Vec::new();
        for node in nodes {
            let built = self.site.cast_mut().images.install(*node, image, upgrade);
            let binary = built.as_ref().map_or(upgrade, |(_, binary)| *binary);
            self.machines.binaries.insert(*node, binary);
            let described = (upgrade != Upgrade::PATCH).then(|| format!("{upgrade:?}"));
            effects.push(
                self.effect_of_binary(*node, built.as_ref().map(|(image, _)| image.0.clone()).or(described)),
            );
            let installed = self.site.install(*node, &binary);
            installed.map_err(|refusal| self.impossible(act.verb(), line, refusal))?;
            self.machines.unbooted.insert(*node, act.verb());
            let Some((built, _)) = built else { continue };
            if Some(&built) != image {
                let name = self.name(*node);
                self.remark(&format!("a new binary changes the MR_TD: {name} gets image {}", built.0));
            }
            self.machines.images.insert(*node, built.clone());
            self.change(&[*node], PlatformChange::Boot(built), act, line).await?;
        }
        Ok(Effect::any(effects))
    }

    /// Changes the TDX platform or the attestation policy of nodes.
    async fn change(&mut self, nodes: &[NodeId], change: PlatformChange, act: &Do, line: u32) -> Going {
        let changed = self.site.platform(nodes, &change).await;
        changed.map_err(|refusal| self.impossible(act.verb(), line, refusal))
    }

    async fn start_nodes(
        &mut self,
        nodes: &Nodes,
        identity: &Identity,
        state: State,
        env: &Env,
        bootstrap: &Bootstrap,
        line: u32,
    ) -> Going<Effect> {
        let is_for_all = nodes.0.iter().all(|node| node.which == Which::All);
        let nodes = self.choose(nodes, Purpose::Start).await?;
        let hint = match bootstrap {
            Bootstrap::Default => Hint::Default,
            Bootstrap::None => Hint::Nobody,
            Bootstrap::Nodes(nodes) => Hint::Nodes(self.choose(nodes, Purpose::Look).await?),
        };
        self.acted.extend(&nodes);
        for node in &nodes {
            self.let_go(*node)?;
        }
        let is_same_node = *identity == Identity::Same && state == State::Keep && hint == Hint::Default;
        let has_arguments = !is_same_node || !env.0.is_empty();
        let effect = match self.effect_of_start(&nodes, has_arguments) {
            Effect::Had if is_same_node => self.effect_of_rotation(&nodes, env),
            effect if is_for_all && !has_arguments => effect.precautionary(),
            effect => effect,
        };
        for node in nodes {
            if self.site.is_up(node) {
                continue;
            }
            match identity {
                Identity::Same => {}
                Identity::Fresh => self.site.cast_mut().renew_identity(node),
                Identity::Of(other) => {
                    let other = self.choose_one(other, Purpose::Look).await?;
                    self.site.cast_mut().copy_identity(node, other);
                }
            }
            match state {
                State::Keep => {}
                State::Empty => _ = self.wipe_by_step(node)?,
                State::Format1 => self.migrate(line)?,
            }
            // These variables replace those of an earlier `set-env`.
            _ = self.effect_of_env(node, env);
            self.set_env(node, env);
            self.start(node, &hint)?;
        }
        Ok(effect)
    }

    /// Starts nodes with variables that they do not keep.
    fn try_start(&mut self, nodes: &[NodeId], env: &Env) -> Going {
        self.on_trial.extend(nodes);
        for node in nodes {
            self.let_go(*node)?;
            self.site.cast_mut().begin_trial(*node);
            self.set_env(*node, env);
            if env.get(zipnet_facts::variable::BOOTSTRAP).is_some() {
                self.start(*node, &Hint::Default)?;
            } else {
                self.start_again(*node)?;
            }
        }
        Ok(())
    }

    /// Starts a process.
    pub(super) fn start(&mut self, node: NodeId, hint: &Hint) -> Going {
        // A fault may have started it meanwhile.
        if self.site.is_up(node) {
            return Ok(());
        }
        self.take_in()?;
        self.hints.insert(node, hint.clone());
        self.machines.unbooted.remove(&node);
        self.machines.descriptors.insert(node, self.site.cast().descriptor_terms(node));
        let started = self.site.start(node, hint);
        let started = started.map_err(|refusal| self.impossible("start", self.line(), refusal))?;
        let peer = self.site.cast().peer(node);
        self.witness.started(node, peer, started);
        self.history.with_state.insert(node);
        self.use_changes(|_, changed, awaits| (changed, awaits) == (node, Use::Start));
        Ok(())
    }

    /// Restarts a node with the same bootstrap peers as its last process.
    pub(super) fn start_again(&mut self, node: NodeId) -> Going {
        let hint = self.hints.remove(&node).unwrap_or(Hint::Default);
        self.start(node, &hint)
    }

    /// Sends SIGKILL. For a guest this is a power failure, because its page cache is lost with the virtual machine.
    fn kill(&mut self, node: NodeId) -> Going {
        let killed = if self.site.is_up(node) && self.site.cast().images.has_booted(node) {
            self.site.crash(node, DiskFate::Torn)
        } else {
            self.site.kill(node)
        };
        killed.map_err(|stop| self.stopped(stop))?;
        self.is_over(node)
    }

    /// Cuts the power of a machine.
    pub(super) fn crash(&mut self, node: NodeId, disk: DiskFate) -> Going {
        self.cover("crash", node);
        self.site.crash(node, disk).map_err(|stop| self.stopped(stop))?;
        self.is_over(node)
    }

    fn is_over(&mut self, node: NodeId) -> Going {
        // Collect the last reports of the process while it still counts as running.
        self.take_in()?;
        self.witness.ended(node);
        Ok(())
    }

    /// Waits for the moment of a power failure, which is equally likely between two writes and during one.
    async fn fail_power(&mut self, nodes: &[NodeId]) -> Going {
        let are_readers = nodes.iter().all(|node| self.site.cast().stores_records(*node));
        let operations = self.step_stream().decide(|step| {
            step.count(Aspect::Operations, |random| {
                if are_readers {
                    random.range(1, READER_ARMED_MAX)
                } else {
                    random.range(0, 2 * ARMED_MAX).saturating_sub(ARMED_MAX)
                }
            })
        });
        if operations == 0 {
            return Ok(());
        }
        let mut armed = false;
        for node in nodes {
            armed |= self.site.arm(*node, operations);
        }
        let (wait, poll) =
            if are_readers { (READER_ARMED, S::LOOK) } else { (POWER_WAIT, Duration::from_millis(1)) };
        let end = self.now().after(wait);
        while armed && self.now() < end && !nodes.iter().any(|node| self.site.is_frozen(*node)) {
            self.pass_for(poll).await?;
        }
        Ok(())
    }

    fn track_refusals(&mut self, servers: &[NodeId], clients: &[NodeId], withdraw: bool) -> Effect {
        let pairs = clients.iter().flat_map(|client| servers.iter().map(|server| (*client, *server)));
        Effect::any(pairs.map(|pair| {
            let (client, server) = (self.site.cast().name(pair.0), self.site.cast().name(pair.1));
            if withdraw {
                Effect::had_if(self.machines.refusals.remove(&pair), format!("{client} was not refused"))
                    .precautionary()
            } else {
                // A refusal names an identity, which the client may have replaced.
                let is_new = self.machines.refusals.insert(pair)
                    || self.site.cast().get(pair.0).former_peers.len() > 1;
                Effect::had_if(is_new, format!("{server} had already refused {client}"))
            }
        }))
    }

    fn wipe_by_step(&mut self, node: NodeId) -> Going<Effect> {
        let members = self.servers_up(0).into_iter().find_map(|up| self.witness.of(up).members.as_ref());
        let lost = members.and_then(|members| self.lost_votes(&members.voters).find(|other| *other != node));
        if let Some(other) = lost.filter(|_| self.site.cast().get(node).role == Role::Server) {
            self.remark(&format!("before {} had regained its vote", self.name(other)));
        }
        let effect = self.effect_of_wipe(node);
        self.wipe(node)?;
        Ok(effect)
    }

    async fn publish_statement(&mut self, operator: NodeId, servers: &[NodeId], line: u32) -> Going {
        let published = self.site.publish_statement(operator, servers);
        let published = self.wait_for(published).await?;
        published.map_err(|why| self.failed(Verdict::NotConverged, line, why))
    }

    /// The release of format 1 cannot link with later ones, so all nodes are upgraded together, and only once.
    fn migrate(&mut self, line: u32) -> Going {
        if core::mem::replace(&mut self.is_migrated, true) {
            return Ok(());
        }
        self.take_in()?;
        let nodes: Vec<_> = self.site.cast().all().map(|(node, _)| node).collect();
        if let Some(up) = nodes.iter().find(|node| self.site.is_up(**node)) {
            let why = format!("a migration needs all nodes stopped, but {} is running", self.name(*up));
            return Err(self.impossible("start", line, Refusal(why)));
        }
        for node in nodes {
            self.site.migrate(node).map_err(|refusal| self.impossible("start", line, refusal))?;
            self.witness.disk_lost(node);
        }
        Ok(())
    }

    fn wipe(&mut self, node: NodeId) -> Going {
        self.take_in()?;
        self.site.empty_disk(node).map_err(|stop| self.stopped(stop))?;
        self.witness.disk_lost(node);
        self.damaged.remove(&node);
        self.history.with_state.remove(&node);
        self.machines.disks.remove(&node);
        self.machines.refusals.retain(|(_, server)| *server != node);
        Ok(())
    }

    /// Whether a node has exited because it detected the injected disk corruption.
    pub(super) fn has_noticed_damage(&self, node: NodeId) -> bool {
        let corrupt = ExitCode::Data.number().into();
        self.damaged.contains(&node) && self.site.exit(node).is_some_and(|ended| ended.is(corrupt))
    }

    /// Follows the operator procedure for a corrupt state folder: wipes it and restarts the node.
    pub(super) fn replace_damaged_disks(&mut self) -> Going {
        while let Some(node) = self.damaged.iter().copied().find(|node| self.has_noticed_damage(*node)) {
            self.disks_replaced += 1;
            self.wipe(node)?;
            if !self.site.cast().is_kept_down(node) {
                let others = self.servers_up(self.site.cast().get(node).home);
                self.start(node, &Hint::Nodes(others))?;
            }
        }
        Ok(())
    }

    fn set_env(&mut self, node: NodeId, env: &Env) {
        if env.get("ZIPNET_BOOTSTRAP").is_some() {
            self.hints.remove(&node);
        }
        for (name, setting) in &env.0 {
            self.site.cast_mut().set_variable(node, name, setting.text());
        }
    }

    async fn stop(&mut self, nodes: &[NodeId], signal: Signal, within: Span, line: u32) -> Going {
        self.acted.extend(nodes);
        for node in nodes {
            self.site.cast_mut().keep_down(*node);
        }
        for node in nodes {
            self.let_go(*node)?;
            self.cover(if signal == Signal::Kill { "kill" } else { "stop" }, *node);
            match signal {
                Signal::Term => self.site.terminate(*node),
                Signal::Kill => self.kill(*node)?,
            }
        }
        let starting = nodes.iter().map(|node| self.site.first_quote_within(*node)).max();
        let mut end = self.now().after(starting.unwrap_or_default()).after(within.duration());
        loop {
            self.look()?;
            let slow: Vec<_> = nodes.iter().copied().filter(|node| self.site.is_up(*node)).collect();
            let Some(first) = slow.first() else { return Ok(()) };
            if self.now() >= end {
                let names: Vec<_> = slow.iter().map(|node| self.name(*node)).collect();
                let detail = format!("{} did not stop within {within}", names.join(", "));
                return Err(self.failed_on(Verdict::Violated, line, Some(*first), detail));
            }
            // Time during which a fault suspends the process does not count toward the timeout.
            let is_suspended = |faults: &Faults| slow.iter().any(|node| faults.suspends(*node));
            let (since, was_suspended) = (self.now(), is_suspended(&self.faults));
            self.pass(end.min(since.after(S::LOOK))).await?;
            if was_suspended || is_suspended(&self.faults) {
                end = end.after(self.now().since(since));
            }
        }
    }

    /// Sends an operator command to a server, retrying until the server accepts it.
    async fn order(&mut self, server: NodeId, order: &Order, line: u32) -> Going {
        let end = self.now().after(START_WAIT);
        loop {
            let refusal = self.site.cast().images.refusal(server, &order.path());
            let is_final = refusal.is_some();
            let answer = match refusal {
                Some(refusal) => Err(refusal),
                None => self.site.order(server, order).await,
            };
            let Err(said) = answer else { return Ok(()) };
            if is_final || self.now() >= end {
                let detail = format!("{} does not accept the request {order}: {said}", self.name(server));
                return Err(self.failed_on(Verdict::NotConverged, line, Some(server), detail));
            }
            // The server may still be starting.
            self.pass_for(S::LOOK).await?;
        }
    }

    /// Submits a message to a client, retrying until the client accepts it, and remembers the request ID.
    async fn publish(&mut self, node: NodeId, message: &Submission, line: u32) -> Going {
        let end = self.now().after(START_WAIT);
        loop {
            match self.site.publish(node, message.clone()).await {
                Ok(request) => {
                    let process = self.witness.of(node).process();
                    self.requests.insert(node, Request { process, id: request, is_settled: false });
                    return Ok(());
                }
                Err(refusal) if self.now() >= end => {
                    let detail = format!("{} does not {refusal}", self.name(node));
                    return Err(self.failed_on(Verdict::NotConverged, line, Some(node), detail));
                }
                // The client may still be starting.
                Err(_) => {}
            }
            self.pass_for(S::LOOK).await?;
        }
    }

    /// Asks for a retirement as an operator does.
    async fn retire(&mut self, node: &NodeRef, dead: bool, refused: Option<Reason>, line: u32) -> Going {
        let target = self.choose_one(node, Purpose::Act).await?;
        let cast = self.site.cast();
        let (home, peer) = (cast.get(target).home, cast.peer(target));
        let mark = self.witness.mark(self.now());
        let leader = self.leader(home).filter(|leader| *leader != target);
        let others =
            self.servers_up(home).into_iter().filter(|node| *node != target && Some(*node) != leader);
        let mut asked = leader.into_iter().chain(others).collect::<Vec<_>>().into_iter();
        let (first, since) = (asked.next(), self.now());
        loop {
            let (verdict, detail) = match (self.request_retirement(target, first, dead).await?, refused) {
                (Retired::Agreed, None) => break,
                (Retired::Agreed, Some(expected)) => {
                    let detail = format!("the tool accepts, expected a refusal for {expected}");
                    return Err(self.failed(Verdict::Violated, line, detail));
                }
                (Retired::Refused { reason, .. }, Some(expected))
                    if reason.as_deref() == Some(expected.name()) =>
                {
                    return Ok(());
                }
                (Retired::Refused { text, .. }, _) => {
                    (Verdict::Violated, format!("the tool refuses: {text}"))
                }
                (Retired::NotAsked(why), _) => (Verdict::NotConverged, why),
            };
            // A server may be temporarily unreachable, so the operator tries again.
            if self.has_waited(since) {
                return Err(self.failed(verdict, line, detail));
            }
            self.pass_for(S::LOOK).await?;
        }
        // A single server's failure vote counts only after a delay. A server refuses if it has no vote, already knows
        // of the death, or is partitioned and cannot tell. Its operator then tries again.
        let mut others: Vec<_> = asked.filter(|_| dead).collect();
        let (mut again, since) = (self.now(), self.now());
        while !self.witness.left_since(peer, &mark) {
            if self.has_waited(since) {
                let detail = format!("the retirement of {} was not committed to the log", self.name(target));
                return Err(self.failed(Verdict::NotConverged, line, detail));
            }
            if self.now() >= again {
                again = self.now().after(RETIRE_AGAIN);
                for other in &others {
                    self.request_retirement(target, Some(*other), dead).await?;
                }
                // Retries go to all servers, because one that restarted has forgotten the request.
                others = self.servers_up(home).into_iter().filter(|node| dead && *node != target).collect();
            }
            self.pass_for(S::LOOK).await?;
        }
        Ok(())
    }

    /// Sends one request: to the server itself or, if it is dead, to `other`.
    async fn request_retirement(
        &mut self,
        server: NodeId,
        other: Option<NodeId>,
        dead: bool,
    ) -> Going<Retired> {
        let Some(asked) = (if dead { other } else { Some(server) }) else {
            return Ok(Retired::NotAsked("no other server is up to take the request".to_owned()));
        };
        let answer = self.site.retire(asked, dead.then(|| self.site.cast().peer(server))).await;
        self.wait_for(answer).await
    }

    /// Whether a retirement has timed out. The timeout restarts after each transient fault.
    fn has_waited(&self, since: Time) -> bool {
        self.now().since(since.max(self.faults.passing_until)) >= RETIRE_WAIT
    }

    /// Advances time until the value is available.
    pub(super) async fn wait_for<T>(&mut self, later: Later<T>) -> Going<T> {
        let mut soon = match later {
            Later::Now(value) => return Ok(value),
            Later::Soon(soon) => soon,
        };
        loop {
            if let Some(value) = soon() {
                return Ok(value);
            }
            self.pass_for(S::LOOK).await?;
        }
    }

    /// Ends the run as inconclusive, because the site does not support the next action.
    pub(super) fn impossible(&self, verb: &str, line: u32, refusal: Refusal) -> End {
        let detail = format!("{verb}: {}, so the run ends here", refusal.0);
        self.failed(Verdict::Inconclusive, line, detail)
    }
}
