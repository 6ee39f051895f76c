//! What a row of the table consists of.

use super::instance::{Given, Kind, Node};
use super::procedure::Procedure;

/// Parts of the actions that edit a node.
const EDITS: [&str; 5] = ["set-env", "allow-", "statement", "bootstrap", "end-logs"];

#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) on: &'static [Kind],
    /// The kinds of a second node, `$other`.
    pub(super) with: &'static [Kind],
    pub(super) given: &'static [Given],
    pub(super) begins: Begin,
    pub(super) ends: Option<Ending>,
    pub(super) holds: Hold,
    /// The least and the most milliseconds until it ends, if they differ from those of its node's role.
    pub(super) lasts: Option<(u64, u64)>,
    /// Whether it needs all servers and their votes first, because it takes a vote away.
    pub(super) costs_a_vote: bool,
    /// How many times as likely as the rarest rows it is.
    pub(super) weight: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Begin {
    Actions(&'static str),
    /// A background fault. `AIM` stands for its target and its `mean_gap`, and `LASTS` for its duration.
    Fault(&'static str),
    /// Code that changes the instance. It returns `None` if that is not possible, and must then have changed nothing.
    Change(fn(&mut Procedure, Node) -> Option<()>),
    /// The same, for code that runs the operators' commands.
    Commands(fn(&mut Procedure, Node) -> Option<()>),
}

/// The actions that end a row, and what they wait for. Whatever is in their way ends first.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ending {
    pub(super) actions: &'static str,
    pub(super) needs: Needs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Needs {
    Nothing,
    /// The row's node must run.
    Process,
    /// The other servers must run and reach each other.
    Servers,
}

/// What a row keeps others from until it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hold {
    /// Only itself, on the same node.
    Nothing,
    /// Every row on the node, which does not run.
    Process,
    /// The rows that hold this part of the same node.
    Part(&'static str),
    /// The rows that hold this, on any node.
    Shared(&'static str),
    /// Itself, for the rest of the procedure.
    Once,
}

impl Row {
    pub(super) const fn does(name: &'static str, on: &'static [Kind], actions: &'static str) -> Self {
        Self {
            name,
            on,
            with: &[],
            given: &[],
            begins: Begin::Actions(actions),
            ends: None,
            holds: Hold::Nothing,
            lasts: None,
            costs_a_vote: false,
            weight: 2,
        }
    }

    pub(super) const fn fault(name: &'static str, on: &'static [Kind], fault: &'static str) -> Self {
        Self { begins: Begin::Fault(fault), ..Self::does(name, on, "") }.until("")
    }

    pub(super) const fn change(
        name: &'static str,
        on: &'static [Kind],
        change: fn(&mut Procedure, Node) -> Option<()>,
    ) -> Self {
        Self { begins: Begin::Change(change), weight: 1, ..Self::does(name, on, "") }
    }

    pub(super) const fn commands(
        name: &'static str,
        on: &'static [Kind],
        run: fn(&mut Procedure, Node) -> Option<()>,
    ) -> Self {
        Self { begins: Begin::Commands(run), ..Self::does(name, on, "") }
    }

    /// A node has either the files that commands write, or the settings that verbs edit.
    pub(super) fn fits(&self, is_operated: bool) -> bool {
        let edits = |actions: &str| EDITS.iter().any(|edit| actions.contains(edit));
        match self.begins {
            Begin::Commands(_) => is_operated,
            Begin::Change(_) => !is_operated,
            Begin::Actions(actions) => {
                !is_operated || !(edits(actions) || self.ends.is_some_and(|end| edits(end.actions)))
            }
            Begin::Fault(_) => true,
        }
    }

    pub(super) const fn until(self, actions: &'static str) -> Self {
        self.ending(Needs::Nothing, actions)
    }

    pub(super) const fn ending(self, needs: Needs, actions: &'static str) -> Self {
        Self { ends: Some(Ending { actions, needs }), ..self }
    }

    /// Its node is down until these actions.
    pub(super) const fn down_until(self, actions: &'static str) -> Self {
        self.until(actions).holding(Hold::Process)
    }

    pub(super) const fn holding(self, holds: Hold) -> Self {
        Self { holds, ..self }
    }

    pub(super) const fn lasting(self, least_ms: u64, most_ms: u64) -> Self {
        Self { lasts: Some((least_ms, most_ms)), ..self }
    }

    pub(super) const fn with(self, with: &'static [Kind]) -> Self {
        Self { with, ..self }
    }

    pub(super) const fn given(self, given: &'static [Given]) -> Self {
        Self { given, ..self }
    }

    pub(super) const fn costing_a_vote(self) -> Self {
        Self { costs_a_vote: true, weight: 1, ..self }
    }

    pub(super) const fn weight(self, weight: u64) -> Self {
        Self { weight, ..self }
    }
}
