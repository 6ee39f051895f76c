//! Leaves one node out of a step that acts on several.

use std::collections::{BTreeMap, BTreeSet};

use crate::Scenario;
use crate::node::{NodeRef, Nodes, Role, Which};
use crate::scenario::{ForEach, Step};
use crate::verbs::Do;

/// For each role and instance, the last node that a step acts on together with others. `before` is from before
/// its loop, which has changed only one of its nodes.
pub(super) fn candidates(step: &Step, before: &Running<'_>) -> Vec<NodeRef> {
    let mut running = before.clone();

    let mut selections = Vec::from_iter(step.for_each.as_ref().map(|for_each| running.in_loop(for_each)));
    for action in step.acts.iter().filter(|action| action.verb.is_change()) {
        selections.push(running.targets_of(&action.verb, &[]));
        running.apply(&action.verb, &[]);
    }

    let mut last_of_role = BTreeMap::new();
    for node in selections.into_iter().filter(|nodes| nodes.len() > 1).flatten() {
        last_of_role.insert((node.instance.clone(), node.role), node);
    }
    last_of_role.into_values().collect()
}

pub(super) fn omit(step: &mut Step, node: &NodeRef) {
    let all = NodeRef { which: Which::All, ..node.clone() };
    let mut is_selected = step.for_each == Some(ForEach::Role(node.role));
    if let Some(ForEach::Nodes(nodes)) = &mut step.for_each {
        nodes.retain(|other| other != node);
    }

    for action in step.acts.iter_mut().filter(|action| action.verb.is_change()) {
        let Some(Nodes(references)) = targets_mut(&mut action.verb) else { continue };
        is_selected |= references.contains(&all);
        if references.len() > 1 {
            references.retain(|other| other != node);
        }
    }
    if is_selected {
        step.except.push(node.clone());
    }
}

/// The nodes that run, as far as the steps say. Faults and drawn selectors are ignored.
#[derive(Clone)]
pub(super) struct Running<'a> {
    scenario: &'a Scenario,
    nodes: BTreeSet<NodeRef>,
}

impl<'a> Running<'a> {
    pub(super) fn at_start(scenario: &'a Scenario) -> Self {
        let mut running = Self { scenario, nodes: BTreeSet::new() };
        for deployment in &scenario.deployments {
            let instance = (!deployment.name.is_empty()).then(|| deployment.name.clone());
            for role in Role::ALL {
                let started = (1..=deployment.count(role)).filter(|number| deployment.starts(role, *number));
                let node =
                    |number| NodeRef { instance: instance.clone(), role, which: Which::Number(number) };
                running.nodes.extend(started.map(node));
            }
        }
        running
    }

    /// Carries out a whole loop, or a step that belongs to none.
    pub(super) fn carry_out(&mut self, block: &[Step]) {
        let mut each = Vec::new();
        for step in block {
            if let Some(for_each) = &step.for_each {
                each = self.in_loop(for_each);
            }
            if self.scenario.executes(step) {
                step.acts.iter().for_each(|action| self.apply(&action.verb, &each));
            }
        }
    }

    fn in_loop(&self, for_each: &ForEach) -> Vec<NodeRef> {
        match for_each {
            ForEach::Nodes(nodes) => nodes.clone(),
            ForEach::Role(role) => {
                let is_meant = |node: &&NodeRef| node.instance.is_none() && node.role == *role;
                self.nodes.iter().filter(is_meant).cloned().collect()
            }
        }
    }

    /// The nodes that an action is for, where `each` are those of its loop.
    fn targets_of(&self, action: &Do, each: &[NodeRef]) -> Vec<NodeRef> {
        let is_selected_by_all = |node: &NodeRef| match action {
            Do::Start { .. } | Do::TryStart { .. } => !self.nodes.contains(node),
            Do::Run { .. }
            | Do::Stop { .. }
            | Do::Crash { .. }
            | Do::Restart { .. }
            | Do::Approve { .. }
            | Do::Refuse { .. } => self.nodes.contains(node),
            _ => true,
        };

        let mut targets = Vec::new();
        for reference in targets_mut(&mut action.clone()).iter().flat_map(|nodes| &nodes.0) {
            match reference.which {
                Which::Number(_) => targets.push(reference.clone()),
                Which::Each => targets.extend_from_slice(each),
                Which::All => {
                    let numbers = 1..=self.scenario.deployment(reference).count(reference.role);
                    let all =
                        numbers.map(|number| NodeRef { which: Which::Number(number), ..reference.clone() });
                    targets.extend(all.filter(is_selected_by_all));
                }
                Which::Any | Which::Rest | Which::Leader | Which::Follower | Which::Target => {}
            }
        }
        targets
    }

    fn apply(&mut self, action: &Do, each: &[NodeRef]) {
        let targets = self.targets_of(action, each);
        match action {
            Do::Start { .. } | Do::Restart { .. } => self.nodes.extend(targets),
            Do::Stop { .. } | Do::Crash { .. } => {
                for node in &targets {
                    self.nodes.remove(node);
                }
            }
            _ => {}
        }
    }
}

/// The `node` argument of an action that can start, stop or reconfigure several nodes.
const fn targets_mut(action: &mut Do) -> Option<&mut Nodes> {
    match action {
        Do::Run { node, .. }
        | Do::Start { node, .. }
        | Do::Stop { node, .. }
        | Do::Crash { node, .. }
        | Do::Restart { node, .. }
        | Do::TryStart { node, .. }
        | Do::SetEnv { node, .. }
        | Do::Wipe { node }
        | Do::ChangeAddress { node }
        | Do::Approve { node, .. }
        | Do::Refuse { node, .. }
        | Do::SetDescriptor { node, .. }
        | Do::AllowClients { node, .. }
        | Do::AllowServers { node, .. }
        | Do::Upgrade { node, .. }
        | Do::Admit { node, .. }
        | Do::FetchCollateral { node } => Some(node),
        _ => None,
    }
}
