//! Single-fault injection: during one step of a procedure, a server, the leader or the aggregator loses power or is killed,
//! partitioned, frozen or slowed, and then recovers. The procedure must still finish.
//!
//! A procedure must survive one transient fault that ends within half a minute and destroys no disk. So its steps get an
//! extra minute, and checks on a single instant or a single process are dropped from the faulted step.

use zipnet_scenarios_format::node::{NodeRef, Nodes, Role, Which};
use zipnet_scenarios_format::scenario::{Expectation, Fault, Placed, Step, StepId, Until};
use zipnet_scenarios_format::value::{Draw, Drawn, Int, Span, Spread};
use zipnet_scenarios_format::verbs::{Check, Condition, Do, FaultDo};
use zipnet_scenarios_format::words::{DiskFate, Since, Word as _};
use zipnet_scenarios_format::{Scenario, can_take_effect};
use zipnet_sim_world::random::Random;

/// The id of the fault.
pub const ID: &str = "strike";
/// The id of the step that follows a procedure with a crash point.
const RECOVERY: &str = "strike-recovery";

/// The kind of injected fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trouble {
    /// The process is killed; the machine stays up.
    Killed,
    /// The process ends, and writes that were not synced are torn.
    PowerLost,
    /// A network partition of a few seconds.
    CutOff,
    /// A network partition that outlasts the connection timeout.
    CutOffForLong,
    /// The node's outgoing messages are dropped.
    Unheard,
    /// The process is paused.
    Frozen,
    /// Every disk operation is slow.
    SlowDisk,
}

impl Trouble {
    /// All of them.
    pub const ALL: [Self; 7] = [
        Self::Killed,
        Self::PowerLost,
        Self::CutOff,
        Self::CutOffForLong,
        Self::Unheard,
        Self::Frozen,
        Self::SlowDisk,
    ];
    /// The faults that do not end the process.
    const BESIDE: [Self; 5] =
        [Self::CutOff, Self::CutOffForLong, Self::Unheard, Self::Frozen, Self::SlowDisk];

    /// Whether the process ends.
    const fn ends(self) -> bool {
        matches!(self, Self::Killed | Self::PowerLost)
    }

    const fn words(self) -> &'static str {
        match self {
            Self::Killed => "is killed",
            Self::PowerLost => "loses power",
            Self::CutOff => "is cut off",
            Self::CutOffForLong => "is cut off for a long time",
            Self::Unheard => "loses its outgoing messages",
            Self::Frozen => "is frozen",
            Self::SlowDisk => "has a slow disk",
        }
    }

    fn act(self, target: NodeRef, mean_gap: Span, stays_down: bool) -> FaultDo {
        let down = if stays_down { fixed(3_600_000) } else { range(1_000, 5_000) };
        match self {
            Self::Killed => {
                FaultDo::Crash { target, mean_gap, down, disk: DiskFate::KeepAll, at_operation: None }
            }
            Self::PowerLost => {
                FaultDo::Crash { target, mean_gap, down, disk: DiskFate::Torn, at_operation: None }
            }
            Self::CutOff => {
                FaultDo::Partition { target, mean_gap, lasts: range(2_000, 8_000), one_way: false }
            }
            Self::CutOffForLong => {
                FaultDo::Partition { target, mean_gap, lasts: range(15_000, 25_000), one_way: false }
            }
            Self::Unheard => {
                FaultDo::Partition { target, mean_gap, lasts: range(2_000, 8_000), one_way: true }
            }
            // Shorter than a stop may take.
            Self::Frozen => FaultDo::Pause { target, mean_gap, lasts: range(1_000, 3_000) },
            Self::SlowDisk => {
                FaultDo::SlowDisk { target, mean_gap, lasts: range(5_000, 20_000), takes: span(300) }
            }
        }
    }
}

/// An injection point: a step of a procedure and the target node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Case {
    /// The index of the step.
    pub step: usize,
    /// A node of the main deployment, or the current leader.
    pub victim: NodeRef,
}

/// Every step paired with each possible target, except the first step, which defines the initial state.
#[must_use]
pub fn cases(scenario: &Scenario) -> Vec<Case> {
    let mut cases = Vec::new();
    for step in 1..scenario.steps.len() {
        let mut victims = up_in(scenario, step);
        victims.retain(|node| node.role != Role::Client);
        if victims.iter().any(|node| node.role == Role::Server) {
            victims.push(NodeRef::new(Role::Server, Which::Leader));
        }
        cases.extend(victims.into_iter().map(|victim| Case { step, victim }));
    }
    cases.retain(|case| is_possible(scenario, case));
    cases
}

/// Whether a fault can take effect there. It cannot in a step that is skipped or takes no time.
fn is_possible(whole: &Scenario, case: &Case) -> bool {
    let scenario = troubled(whole, case, Trouble::PowerLost, 1);
    scenario.faults.iter().all(|fault| can_take_effect(&scenario, fault))
}

/// The scenario with a fault drawn from the seed, and its description. `None` if there is no target.
#[must_use]
pub fn drawn(scenario: &Scenario, seed: u64) -> Option<(String, Scenario)> {
    let cases = cases(scenario);
    let case = Random::new(seed).fork("strike").pick(&cases).cloned()?;
    let (_, scenario) = struck(scenario, &case, seed);
    let words = scenario.faults.iter().find(|fault| fault.id == ID).map(|fault| fault.say.clone());
    Some((words?, scenario))
}

/// The scenario with a fault injected at this step and node. The seed picks the kind of fault.
#[must_use]
pub fn struck(whole: &Scenario, case: &Case, seed: u64) -> (Trouble, Scenario) {
    let Some(step) = whole.steps.get(case.step) else { return (Trouble::CutOff, whole.clone()) };
    let mut random = Random::new(seed).fork(&whole.title).fork(&step.id).fork(&case.victim.to_string());
    let troubles: &[Trouble] = if may_end(whole, case) { &Trouble::ALL } else { &Trouble::BESIDE };
    let trouble = *random.pick(troubles).expect("there are some");
    let gap = *random.pick(&[50, 300, 2_000]).expect("there are some");
    (trouble, troubled(whole, case, trouble, gap))
}

/// Every step with every server, aggregator, archive and resuming reader that is up in it.
pub fn machines(scenario: &Scenario) -> Vec<Case> {
    let cases = |step| up_in(scenario, step).into_iter().map(move |victim| Case { step, victim });
    (0..scenario.steps.len()).flat_map(cases).filter(|case| is_possible(scenario, case)).collect()
}

/// The scenario in which the power of this node fails at an operation of its disk, if it gets there in this step.
pub fn crashed(whole: &Scenario, case: &Case, operation: u64, fate: DiskFate) -> Scenario {
    let mut scenario = troubled(whole, case, Trouble::PowerLost, 1);
    for fault in &mut scenario.faults {
        if let FaultDo::Crash { disk, at_operation, .. } = &mut fault.act {
            (*disk, *at_operation) = (fate, Int::new(operation));
        }
    }
    // A node that crashes at the end of the procedure must still read its disk again, or no loss would show.
    if let Some(last) = scenario.steps.last().filter(|last| last.id != RECOVERY) {
        let wait = Placed { place: last.place, verb: Do::Wait { r#for: Draw(Drawn::Fixed(span(5_000))) } };
        scenario.steps.push(Step {
            id: RECOVERY.to_owned(),
            say: "The node that lost power starts again.".to_owned(),
            place: last.place,
            for_each: None,
            with: None,
            hardened: None,
            may_do_nothing: true,
            precaution: None,
            by_hand: None,
            page: None,
            max_pause: last.max_pause,
            except: Vec::new(),
            acts: vec![wait],
            untils: Vec::new(),
            checks: Vec::new(),
        });
    }
    scenario
}

/// Whether the procedure can go on if the process of this node ends in this step.
pub fn may_end(whole: &Scenario, case: &Case) -> bool {
    // A server that announced its leave must not restart: it would be refused, or leave again.
    let may_leave = leaving(whole, case.step).is_some() && case.victim.which == Which::Leader;
    // A node that is down when all are stopped would still be restarted afterwards.
    let stops_all = whole.steps[case.step].acts.iter().any(|act| match &act.verb {
        Do::Stop { node, .. } => node.0.iter().any(|node| node.which == Which::All),
        _ => false,
    });
    // A node that is down when a `for_each` step starts is skipped.
    let turns_follow = whole.steps.get(case.step + 1).is_some_and(|next| next.for_each.is_some());
    !(may_leave || stops_all || turns_follow)
}

/// Whether the procedure can go on regardless of which process ends in this step.
pub(crate) fn anybody_may_end(whole: &Scenario, step: usize) -> bool {
    may_end(whole, &Case { step, victim: NodeRef::new(Role::Server, Which::Leader) })
}

/// The scenario with its faults replaced, and `patience` more milliseconds for its liveness expectations.
pub(crate) fn with_faults(whole: &Scenario, faults: Vec<Fault>, patience: u64) -> Scenario {
    // The file's recorded choices do not cover these faults, so the faults would never fire.
    let mut scenario = Scenario { faults, choices: None, thresholds: Vec::new(), ..whole.clone() };
    scenario.mild_faults = false;
    scenario.allow_any_pause();
    scenario.expects.retain(|expect| !matches!(expect.what, Expectation::Sometimes { .. }));
    for expect in &mut scenario.expects {
        if let Expectation::Eventually { within, .. } = &mut expect.what {
            *within = longer(*within, patience);
        }
    }
    scenario
}

/// The scenario with its faults replaced by this one, injected on average `gap` milliseconds into the step.
fn troubled(whole: &Scenario, case: &Case, trouble: Trouble, gap: u64) -> Scenario {
    let (step, leaving) = (&whole.steps[case.step], leaving(whole, case.step));
    let leaves = leaving.as_ref().is_some_and(|(node, ..)| *node == case.victim);
    // Until then it is needed: only a healthy server itself can announce its leave.
    let has_announced = leaving.as_ref().is_some_and(|(_, announced, _)| *announced < case.step);
    let stays_down = leaves && has_announced && trouble.ends();
    let stopped = leaving.map_or(case.step, |(.., to)| to);
    let end = if stays_down { stopped } else { case.step };
    let during = whole.steps.iter().skip(case.step).take(end + 1 - case.step);
    let fault = Fault {
        id: ID.to_owned(),
        say: format!("In the step {}, {} {}.", step.id, case.victim, trouble.words()),
        place: step.place,
        during: during.map(|step| StepId(step.id.clone())).collect(),
        at_once: 1,
        times: Some(1),
        act: trouble.act(case.victim.clone(), span(gap), stays_down),
    };
    let mut scenario = with_faults(whole, vec![fault], 60_000);
    for (number, step) in scenario.steps.iter_mut().enumerate() {
        let is_struck = (case.step..=end).contains(&number);
        relax(step, is_struck.then_some(trouble));
    }
    for struck in case.step..=end {
        allow_unannounced_stop(&mut scenario.steps[struck..], case.victim.role);
    }
    // A server that restarts just after its announcement may have been removed already, and then exits with 77.
    if leaves && trouble.ends() {
        scenario.steps[stopped].checks.retain(|check| !is_about_exit(&check.verb));
        part(&mut scenario.steps, stopped);
    }
    scenario
}

const fn is_about_exit(check: &Check) -> bool {
    matches!(check, Check::ExitCode { .. } | Check::AnnouncedDeparture { .. })
}

/// If the first of these steps stops a server, the fault may keep its departure from reaching a majority. The others then wait
/// for that server, so they need not finalize rounds until it starts again. Only a fault of a server has such a lasting effect.
fn allow_unannounced_stop(steps: &mut [Step], victim: Role) {
    let [first, later @ ..] = steps else { return };
    if !first.acts.iter().any(|act| matches!(act.verb, Do::Stop { .. })) {
        return;
    }
    let is_down = |step: &&mut Step| {
        victim == Role::Server && !step.acts.iter().any(|act| matches!(act.verb, Do::Start { .. }))
    };
    let by_the_rest = |node: &Nodes| node.0.iter().any(|node| node.which == Which::Rest);
    for step in [first].into_iter().chain(later.iter_mut().take_while(is_down)) {
        step.untils.retain(
            |until| !matches!(&until.condition, Condition::RoundsFinalized { node, .. } if by_the_rest(node)),
        );
        if step.acts.is_empty() && step.untils.is_empty() {
            step.acts.push(Placed {
                place: step.place,
                verb: Do::Wait { r#for: Draw(Drawn::Fixed(span(5_000))) },
            });
        }
    }
}

/// Extends a step's timeouts to allow for a fault, and drops the conditions that the fault can invalidate.
fn relax(step: &mut Step, struck: Option<Trouble>) {
    for until in &mut step.untils {
        until.within = longer(until.within, 60_000);
    }
    for check in &mut step.checks {
        if let Check::RoundsWentOn { gap, .. } = &mut check.verb {
            *gap = longer(*gap, 45_000);
        }
    }
    let Some(trouble) = struck else { return };
    // A client with a message in flight may get an unknown outcome.
    step.untils.retain(|until| !matches!(until.condition, Condition::Outcome { .. }));
    if step.untils.is_empty() {
        // Leave time for the fault to fire.
        let time = Draw(Drawn::Fixed(span(5_000)));
        step.acts.push(Placed { place: step.place, verb: Do::Wait { r#for: time } });
    }
    // A node that is faulted during shutdown may exit differently, and its leave notice may be lost. A point-in-time check
    // may coincide with the fault.
    step.checks.retain(|check| match check.verb {
        Check::ExitCode { .. } => !trouble.ends() && trouble != Trouble::Frozen,
        Check::AnnouncedDeparture { .. }
        | Check::Metric { .. }
        | Check::Readiness { .. }
        | Check::Voters { .. } => false,
        _ => true,
    });
    for check in &step.checks {
        let awaited = recovery(&check.verb, trouble);
        step.untils.extend(awaited.map(|condition| Until {
            place: check.place,
            condition,
            within: span(60_000),
        }));
    }
    if trouble.ends() {
        // A process started in this step replays earlier events without logging them.
        let read_again = ["aggregator-registered", "goes-on"];
        step.untils.retain(|until| {
            !matches!(&until.condition, Condition::LogEvent { event, .. } if read_again.contains(&event.name()))
        });
    }
}

/// What a check must wait for after this fault.
fn recovery(check: &Check, trouble: Trouble) -> Option<Condition> {
    match check {
        // A leader that is cut off or frozen does not know of its successor.
        Check::Leaders { exactly } if exactly.get() == 1 => Some(Condition::Leader {}),
        // A process that has just restarted may not have logged every event yet, nor read its log.
        Check::LogOrder { node, events } if trouble.ends() => Some(Condition::LogEvent {
            node: node.clone(),
            event: *events.last()?,
            count: Int::new(1)?,
            since: Since::Start,
        }),
        &Check::Registry { servers, clients } if trouble.ends() => {
            Some(Condition::Registered { servers, clients })
        }
        Check::Status { node, cause, names } if trouble.ends() => {
            Some(Condition::Status { node: node.clone(), cause: *cause, names: names.clone() })
        }
        _ => None,
    }
}

/// Moves a step's waits into a separate step: the other nodes do not wait for the stop of one that is already down.
fn part(steps: &mut Vec<Step>, place: usize) {
    let Some(step) = steps.get_mut(place).filter(|step| !step.untils.is_empty()) else { return };
    let rest = Step {
        id: format!("{}-then", step.id),
        acts: Vec::new(),
        untils: core::mem::take(&mut step.untils),
        checks: core::mem::take(&mut step.checks),
        ..step.clone()
    };
    steps.insert(place + 1, rest);
}

/// Whether a list of nodes names this one, by its number or with all others.
fn names(nodes: &Nodes, node: &NodeRef) -> bool {
    let named = |other: &NodeRef| {
        other.instance.is_none()
            && other.role == node.role
            && (other.which == node.which || other.which == Which::All)
    };
    nodes.0.iter().any(named)
}

/// The nodes with stored state that are up at some point in a step. Nodes of a `for_each` group restart within it.
fn up_in(scenario: &Scenario, place: usize) -> Vec<NodeRef> {
    let main = scenario.main();
    let every = [Role::Server, Role::Aggregator, Role::Client]
        .into_iter()
        .flat_map(|role| (1..=main.count(role)).map(move |number| (role, number)))
        .filter(|&(role, number)| {
            role != Role::Client || main.resumes(role, number) || main.is_archive(role, number)
        });
    let is_up = |&(role, number): &(Role, u32)| {
        let node = NodeRef::new(role, Which::Number(number));
        let mut up = main.starts(role, number);
        for (step, acts) in scenario.steps.iter().take(place + 1).map(|step| &step.acts).enumerate() {
            for act in acts {
                match &act.verb {
                    Do::Start { node: nodes, .. } if names(nodes, &node) => up = true,
                    Do::Run { node: nodes, commands } if names(nodes, &node) => {
                        up |= commands.starts_a_node()
                    }
                    Do::Stop { node: nodes, .. } | Do::Crash { node: nodes, .. }
                        if step < place && names(nodes, &node) =>
                    {
                        up = false;
                    }
                    _ => {}
                }
            }
        }
        up
    };
    every.filter(is_up).map(|(role, number)| NodeRef::new(role, Which::Number(number))).collect()
}

/// The server that is leaving in a step, with the step in which it announces that, and the one in which it is stopped.
fn leaving(scenario: &Scenario, step: usize) -> Option<(NodeRef, usize, usize)> {
    let acts = |from: usize| {
        let steps = scenario.steps.iter().enumerate().skip(from).filter(|(_, step)| scenario.executes(step));
        steps.flat_map(|(place, step)| step.acts.iter().map(move |act| (place, &act.verb)))
    };
    let leave = |(announced, act): (usize, &Do)| {
        let Do::Retire { node, dead: false, .. } = act else { return None };
        let (stopped, _) = acts(announced).find(|(_, act)| match act {
            Do::Stop { node: nodes, .. } | Do::Crash { node: nodes, .. } => names(nodes, node),
            _ => false,
        })?;
        Some((node.clone(), announced, stopped))
    };
    acts(0).filter_map(leave).find(|(_, from, to)| (*from..=*to).contains(&step))
}

pub(crate) fn longer(span: Span, by: u64) -> Span {
    Span::from_millis(span.millis() + by).unwrap_or(Span::MAX)
}

pub(crate) fn span(millis: u64) -> Span {
    Span::from_millis(millis).expect("it is shorter than a day")
}

fn fixed(millis: u64) -> Spread<Span> {
    Spread(Drawn::Fixed(span(millis)))
}

pub(crate) fn range(min: u64, max: u64) -> Spread<Span> {
    Spread(Drawn::Range { min: span(min), max: span(max) })
}
