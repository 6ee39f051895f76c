//! Resolves node names and selectors, such as `server:leader`, against the current state of the run.

use core::time::Duration;

use zipnet_reports_format::{Item, Verdict};
use zipnet_scenarios_format::node::{NodeRef, Nodes, Role, Which};
use zipnet_sim_world::chance::Occasion;

use super::effect::Effect;
use super::{End, Going, Run};
use crate::site::Site;
use crate::site::cast::NodeId;

/// How long to wait for a leader when a selector needs one.
const LEADER_WAIT: Duration = Duration::from_secs(10);

/// What the nodes are selected for, which determines the meaning of `:all`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Starting them: `:all`, `:any` and `:rest` select among the nodes that are down.
    Start,
    /// Reconfiguring them: `:all` selects every node.
    Install,
    /// Any other action: `:all` selects the nodes that are up.
    Act,
    /// Examining or dialing them, which does not change `:target`.
    Look,
}

impl<S: Site> Run<'_, S> {
    /// Every node that a reference can ever mean.
    pub(super) fn everyone(&self, reference: &NodeRef) -> Vec<NodeId> {
        if reference.which == Which::Each {
            self.each.into_iter().collect()
        } else {
            self.site.cast().matching(reference)
        }
    }

    /// The nodes that several references select, in order and without duplicates.
    pub(super) async fn choose(&mut self, nodes: &Nodes, purpose: Purpose) -> Going<Vec<NodeId>> {
        let mut chosen = Vec::new();
        for reference in &nodes.0 {
            for node in self.choose_by(reference, purpose).await? {
                if !chosen.contains(&node) {
                    chosen.push(node);
                }
            }
        }
        self.selected.extend(&chosen);
        Ok(chosen)
    }

    /// The one node that a reference means.
    pub(super) async fn choose_one(&mut self, reference: &NodeRef, purpose: Purpose) -> Going<NodeId> {
        let chosen = self.choose_by(reference, purpose).await?;
        if let ([first, _, ..], Some(step)) = (&chosen[..], self.current_step()) {
            let why = format!("`{}` takes one node, so it applied only to {}", self.verb, self.name(*first));
            let item = Item::new(&step.id, &reference.to_string(), step.place.line, None);
            self.note_effect(step, item, Effect::Missing(why));
        }
        chosen.first().copied().ok_or_else(|| self.nobody(reference))
    }

    async fn choose_by(&mut self, reference: &NodeRef, purpose: Purpose) -> Going<Vec<NodeId>> {
        let home = self.site.cast().home(reference);
        let chosen = match reference.which {
            Which::Number(_) => self.site.cast().find(reference).into_iter().collect(),
            Which::Each => self.each.into_iter().collect(),
            Which::Target => self.target(reference).into_iter().collect(),
            Which::All | Which::Any | Which::Rest if purpose == Purpose::Start => {
                let mut down = self.site.cast().matching(reference);
                down.retain(|node| !self.site.is_up(*node) && self.excluded(reference) != Some(*node));
                // A start that finds no stopped node has no effect, which is not an error.
                if reference.which != Which::Any || down.is_empty() {
                    return Ok(down);
                }
                self.step_stream().decide(|step| self.pick(step, &down)).into_iter().collect()
            }
            Which::All if purpose == Purpose::Install => self.site.cast().matching(reference),
            Which::All | Which::Rest => self.candidates(reference),
            Which::Leader => self.wait_for_leader(home).await?.into_iter().collect(),
            Which::Any | Which::Follower => {
                if reference.which == Which::Follower {
                    self.wait_for_leader(home).await?;
                }
                let candidates = self.candidates(reference);
                self.step_stream().decide(|step| self.pick(step, &candidates)).into_iter().collect()
            }
        };
        if chosen.is_empty() {
            return Err(self.nobody(reference));
        }
        let marks = match reference.which {
            Which::Any | Which::Leader | Which::Follower => purpose != Purpose::Look,
            Which::Number(_) | Which::All | Which::Each | Which::Rest | Which::Target => false,
        };
        if marks {
            self.targets.insert((home, reference.role), chosen[0]);
        }
        Ok(chosen)
    }

    /// The running nodes that a reference may mean at this moment. For `any` and `follower`, the caller picks one.
    pub(super) fn candidates(&self, reference: &NodeRef) -> Vec<NodeId> {
        let home = self.site.cast().home(reference);
        let (only, without) = match reference.which {
            Which::All | Which::Any => (None, None),
            Which::Number(_) => (Some(self.site.cast().find(reference)), None),
            Which::Each => (Some(self.each), None),
            Which::Target => (Some(self.target(reference)), None),
            Which::Leader => (Some(self.leader(home)), None),
            Which::Follower => (None, self.leader(home)),
            Which::Rest => (None, self.excluded(reference)),
        };
        let mut up = self.up(home, reference.role);
        up.retain(|node| only.is_none_or(|only| only == Some(*node)) && without != Some(*node));
        up
    }

    fn target(&self, reference: &NodeRef) -> Option<NodeId> {
        self.targets.get(&(self.site.cast().home(reference), reference.role)).copied()
    }

    /// The node that a `:rest` leaves out.
    fn excluded(&self, reference: &NodeRef) -> Option<NodeId> {
        let each = self.each.filter(|node| self.site.cast().get(*node).role == reference.role);
        each.or_else(|| self.target(reference)).filter(|_| reference.which == Which::Rest)
    }

    /// One of these nodes, which have the same role and deployment.
    pub(super) fn pick(&self, occasion: &mut Occasion, nodes: &[NodeId]) -> Option<NodeId> {
        occasion.node(nodes, |node| self.site.cast().get(node).number.into())
    }

    /// The nodes of a role of a deployment that are up.
    pub(super) fn up(&self, home: usize, role: Role) -> Vec<NodeId> {
        self.site.cast().of_role(home, role).filter(|node| self.site.is_up(*node)).collect()
    }

    async fn wait_for_leader(&mut self, home: usize) -> Going<Option<NodeId>> {
        let until = self.now().after(LEADER_WAIT);
        loop {
            let leader = self.leader(home);
            if leader.is_some() || self.now() >= until {
                return Ok(leader);
            }
            self.pass_for(S::LOOK).await?;
        }
    }

    fn nobody(&self, reference: &NodeRef) -> End {
        let mut detail = format!("no node matches {reference} at this point");
        if reference.which == Which::Target {
            detail += &format!(", because no action has chosen a {} with a selector", reference.role);
        }
        self.failed(Verdict::NotConverged, self.line(), detail)
    }
}
