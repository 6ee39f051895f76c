//! Suspected operator mistakes: single actions or settings whose removal may make a run pass.

use core::fmt;

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::env::Env;
use zipnet_scenarios_format::mutation::no_action;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::{Deployment, Identity, Step};
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::State;

/// A suspected mistake, identified by content so that it stays valid in a smaller scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Suspect {
    /// An action of a step, or only one of the variables that it sets.
    Act { step: String, act: Do, variable: Option<&'static str> },
    /// That a node is started with another identity than its own.
    Identity { step: String, act: Do },
    /// That a node is started with an empty state folder.
    EmptyState { step: String, act: Do },
    /// A variable in one of the tables of the main deployment.
    Topology { table: usize, variable: &'static str, value: String },
}

/// All of them: the variables first, and the latest first. Waiting does not count: a run that ends sooner explains nothing.
pub(super) fn suspects(scenario: &Scenario) -> Vec<Suspect> {
    let acts =
        scenario.steps.iter().rev().flat_map(|step| step.acts.iter().rev().map(|act| (&step.id, &act.verb)));
    let acts: Vec<_> = acts.filter(|(_, act)| !matches!(act, Do::Wait { .. })).collect();
    let suspect =
        |step: &String, act: &Do, variable| Suspect::Act { step: step.clone(), act: act.clone(), variable };
    let mut suspects = Vec::new();
    for (step, act) in &acts {
        let variables = env_of(&mut (*act).clone()).map(core::mem::take).unwrap_or_default();
        suspects.extend(variables.0.into_keys().map(|variable| suspect(step, act, Some(variable))));
        if matches!(act, Do::Start { identity: Identity::Fresh | Identity::Of(_), .. }) {
            suspects.push(Suspect::Identity { step: (*step).clone(), act: (*act).clone() });
        }
        if matches!(act, Do::Start { state: State::Empty, .. }) {
            suspects.push(Suspect::EmptyState { step: (*step).clone(), act: (*act).clone() });
        }
    }
    // Without a stop, the start that follows it does nothing, and so hides whatever is wrong with that start.
    let is_undone = |at: usize| {
        matches!(acts[at].1, Do::Stop { node: stopped, .. }
            if acts[..at].iter().any(|(_, later)| matches!(later, Do::Start { node, .. } if node == stopped)))
    };
    let whole = acts.iter().enumerate().filter(|(at, _)| !is_undone(*at));
    suspects.extend(whole.map(|(_, (step, act))| suspect(step, act, None)));
    for (table, env) in tables(&mut scenario.main().clone()).into_iter().enumerate() {
        let settings = env.0.iter().map(|(variable, value)| (*variable, value.text().to_owned()));
        suspects.extend(settings.map(|(variable, value)| Suspect::Topology { table, variable, value }));
    }
    suspects
}

/// What shrinking preserves of a written procedure. An omission or a command for the wrong node is wrong only in relation
/// to the other actions and to the number of nodes, and no rerun can tell which of them a reader needs.
pub(super) struct Procedure {
    /// Including those after the failure, because the mistake may be their order.
    steps: Vec<Step>,
    nodes: [u32; Role::ALL.len()],
    /// No mistake was found that smaller cases can be checked against. Removing a wait could then introduce another one.
    keeps_waits: bool,
}

impl Procedure {
    pub(super) fn new(scenario: &Scenario, mistakes: &[Suspect]) -> Self {
        Self { steps: scenario.steps.clone(), nodes: nodes(scenario), keeps_waits: mistakes.is_empty() }
    }

    /// Whether a scenario that was shrunk from this one still has all of it.
    pub(super) fn is_in(&self, smaller: &Scenario) -> bool {
        let required = |step: &Step| {
            let changes_state = |act: &&Do| !matches!(act, Do::Wait { .. } | Do::Publish { .. });
            let acts = step.acts.iter().map(|act| &act.verb);
            let acts = acts.filter(|act| self.keeps_waits || changes_state(act)).cloned();
            (acts.collect::<Vec<_>>(), if self.keeps_waits { step.untils.len() } else { 0 })
        };
        let remains = |step: &Step| {
            smaller.steps.iter().find(|it| it.id == step.id).map(required).unwrap_or_default()
                == required(step)
        };
        nodes(smaller) == self.nodes && self.steps.iter().all(remains)
    }
}

fn nodes(scenario: &Scenario) -> [u32; Role::ALL.len()] {
    Role::ALL.map(|role| scenario.main().count(role))
}

impl Suspect {
    /// Whether it only starts or stops nodes, which is how most other mistakes take effect.
    pub(super) const fn is_routine(&self) -> bool {
        matches!(
            self,
            Self::Act { act: Do::Start { .. } | Do::Stop { .. } | Do::Restart { .. }, variable: None, .. }
        )
    }

    /// The scenario without it. `None` if the scenario does not have it.
    pub(super) fn removed_from(&self, scenario: &Scenario) -> Option<Scenario> {
        let mut other = scenario.clone();
        match self {
            Self::Act { step, act, variable } => {
                let act = find(&mut other, step, act)?;
                match variable {
                    Some(variable) => drop(env_of(act)?.0.remove(variable)),
                    None => *act = no_action(),
                }
            }
            Self::Identity { step, act } => {
                let Do::Start { identity, .. } = find(&mut other, step, act)? else { return None };
                *identity = Identity::Same;
            }
            Self::EmptyState { step, act } => {
                let Do::Start { state, .. } = find(&mut other, step, act)? else { return None };
                *state = State::Keep;
            }
            Self::Topology { table, variable, .. } => {
                tables(other.deployments.first_mut()?)[*table].0.remove(variable)?;
            }
        }
        Some(other)
    }

    /// Whether both are about the same action.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.action().is_some_and(|action| other.action() == Some(action))
    }

    const fn action(&self) -> Option<(&String, &Do)> {
        match self {
            Self::Act { step, act, .. } | Self::Identity { step, act } | Self::EmptyState { step, act } => {
                Some((step, act))
            }
            Self::Topology { .. } => None,
        }
    }
}

impl fmt::Display for Suspect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Act { step, act, variable: None } => write!(f, "`{act}` in step {step}"),
            Self::Act { step, act, variable: Some(variable) } => {
                let mut act = act.clone();
                let value = env_of(&mut act).and_then(|env| env.get(variable)).unwrap_or_default();
                write!(f, "{variable}={value} in step {step}")
            }
            Self::Identity { step, act } => write!(f, "the identity of `{act}` in step {step}"),
            Self::EmptyState { step, act } => write!(f, "the empty state of `{act}` in step {step}"),
            Self::Topology { variable, value, .. } => write!(f, "{variable}={value} in the topology"),
        }
    }
}

fn find<'s>(scenario: &'s mut Scenario, step: &str, act: &Do) -> Option<&'s mut Do> {
    let step = scenario.steps.iter_mut().find(|it| it.id == step)?;
    step.acts.iter_mut().map(|it| &mut it.verb).find(|verb| *verb == act)
}

const fn env_of(act: &mut Do) -> Option<&mut Env> {
    match act {
        Do::Start { env, .. } | Do::TryStart { env, .. } | Do::SetEnv { env, .. } => Some(env),
        _ => None,
    }
}

const fn tables(main: &mut Deployment) -> [&mut Env; 4] {
    [&mut main.env, &mut main.server_env, &mut main.aggregator_env, &mut main.client_env]
}
