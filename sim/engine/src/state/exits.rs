//! The exits that the procedure expects. Any other fails the run.

use std::collections::BTreeSet;

use zipnet_facts::ExitCode;
use zipnet_scenarios_format::node::NodeRef;
use zipnet_scenarios_format::scenario::Step;
use zipnet_scenarios_format::verbs::{Check, Condition};

use crate::site::Ended;
use crate::site::cast::NodeId;

/// The exit codes with which a node declines to run.
const REFUSALS: [ExitCode; 3] = [ExitCode::Data, ExitCode::Refused, ExitCode::Config];

#[derive(Debug, Default)]
pub(crate) struct ExpectedExits {
    /// The nodes and codes that the current step allows.
    allowed: Vec<(NodeId, u64)>,
    /// The nodes of the `try-start` that is under way.
    on_trial: BTreeSet<NodeId>,
}

impl ExpectedExits {
    pub(crate) fn allow(&mut self, node: NodeId, code: ExitCode) {
        self.allowed.push((node, code.number().into()));
    }

    /// Lets these nodes decline to run, until [`Self::end_trial`].
    pub(crate) fn begin_trial(&mut self, nodes: &[NodeId]) {
        self.on_trial.extend(nodes);
    }

    pub(crate) fn end_trial(&mut self) {
        self.on_trial.clear();
    }

    pub(super) fn includes(&self, node: NodeId, exit: &Ended) -> bool {
        let has_declined = REFUSALS.iter().any(|code| exit.is(code.number().into()));
        let is_allowed = self.allowed.iter().any(|(allowed, code)| *allowed == node && exit.is(*code));
        is_allowed || has_declined && self.on_trial.contains(&node)
    }

    /// Allows the exits that a step waits for or checks. `resolve` gives every node that a reference can mean.
    pub(super) fn begin_step(&mut self, step: &Step, resolve: impl Fn(&NodeRef) -> Vec<NodeId>) {
        let refused = u64::from(ExitCode::Refused.number());
        // A refused node may take until a later step to exit.
        self.allowed.retain(|(_, code)| *code == refused);

        let awaited = step.untils.iter().filter_map(|until| match &until.condition {
            Condition::Exited { node, code } => Some((node, code.get())),
            Condition::Refused { node, .. } => Some((node, refused)),
            _ => None,
        });
        let checked = step.checks.iter().filter_map(|check| match &check.verb {
            Check::ExitCode { node: Some(node), equals } => Some((node, equals.get())),
            Check::Refused { node, .. } => Some((node, refused)),
            _ => None,
        });
        for (references, code) in awaited.chain(checked) {
            let nodes = references.0.iter().flat_map(&resolve);
            self.allowed.extend(nodes.map(|node| (node, code)));
        }
    }
}
