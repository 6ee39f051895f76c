//! Swarm testing (Groce et al., ISSTA 2012) for written procedures: each seed has its own few kinds of faults.
//!
//! With every kind enabled in every run, faults mask each other: a crash clears the long queue that a slow
//! disk was building. So each run enables only a few kinds, at possibly high intensity.
//!
//! Faults come in bursts (*storms*) that start with a step. A storm has no fault budget: it may hit all servers at once,
//! and only the properties are checked. Afterwards all faults are healed, and the step's wait conditions must be met.

use zipnet_scenarios_format::node::Which;
use zipnet_scenarios_format::scenario::{Deployment, Expectation, Fault, Placed, Step, StepId};
use zipnet_scenarios_format::tuning::{MESSAGE_OVERHEAD, MESSAGE_OVERHEAD_MIN};
use zipnet_scenarios_format::value::{Draw, Drawn, Span};
use zipnet_scenarios_format::verbs::{Check, Condition, Do, FaultDo};
use zipnet_scenarios_format::words::{Layout, Leftover, Since, Word as _};
use zipnet_scenarios_format::{Scenario, can_take_effect};
use zipnet_sim_world::random::Random;

use crate::generate;
use crate::site::tuning;
use crate::strike::{anybody_may_end, longer, span, with_faults};

/// Extra milliseconds added to timeouts after a storm.
const PATIENCE: u64 = 120_000;

/// The milliseconds after which every node has noticed an incident.
const SYMPTOMS: u64 = 45_000;

/// How many storms a run has, on average.
const STORMS: usize = 3;

/// The scenario with its generated steps, and with storms instead of its own faults.
#[must_use]
pub fn stormy(scenario: &Scenario, seed: u64) -> Scenario {
    let whole = &generate::whole_with_layout(scenario, seed);
    let random = &mut Random::new(seed).fork("swarm");
    // A rejected node may exit, which is allowed only in the step that waits for that exit.
    let awaits_end = |step: &Step| {
        step.untils
            .iter()
            .any(|until| matches!(until.condition, Condition::Refused { .. } | Condition::Exited { .. }))
    };
    let mut storms: Vec<_> = (0..whole.steps.len()).filter(|step| !awaits_end(&whole.steps[*step])).collect();
    random.shuffle(&mut storms);
    storms.truncate(1 + random.index(2 * STORMS - 1));
    let faults =
        (1..=random.range(1, 5)).filter_map(|number| fault(whole, &storms, number, random)).collect();
    let mut scenario = with_faults(whole, faults, PATIENCE);
    (scenario.limits.time_limit, scenario.limits.max_events) =
        (Span::MAX, whole.limits.max_events.max(50_000_000));
    if random.fork("limits").permille(500) {
        let values = scenario.tuning.get_or_insert_with(|| tuning::of_seed(seed, &whole.title));
        values.0.entry(MESSAGE_OVERHEAD).or_insert(MESSAGE_OVERHEAD_MIN);
    }
    for expect in &mut scenario.expects {
        // The deadline counts from the end of the last storm.
        if let Expectation::Eventually { after, .. } = &mut expect.what {
            *after = None;
        }
    }
    // Storms prolong a stall that the procedure causes itself, perhaps until all of the run's messages have expired.
    let mut untils = whole.steps.iter().flat_map(|step| &step.untils);
    let stalls = untils.any(|until| matches!(until.condition, Condition::Stalled { .. }));
    if stalls {
        scenario.end.allow(Leftover::ExpiredMessages);
    }
    scenario.steps.clear();
    for (place, step) in whole.steps.iter().enumerate() {
        let awaited = step.untils.len();
        let mut step = patient(step);
        // A later command expects the symptom for which the step no longer waits.
        if step.untils.len() < awaited && whole.scripts().next().is_some() {
            step.acts.push(wait(&step, SYMPTOMS));
        }
        if storms.contains(&place) {
            step.acts.push(wait(&step, one_of(random, &[3_000, 10_000, 25_000, 60_000])));
        }
        // After a storm, a step's wait condition may already hold before the step acts.
        let is_parted =
            storms.contains(&place) || !(step.acts.is_empty() || step.untils.is_empty() || awaits_end(&step));
        let healed = is_parted.then(|| healed(&mut step));
        scenario.steps.extend([step].into_iter().chain(healed));
    }
    scenario.allow_any_pause();
    let faults = core::mem::take(&mut scenario.faults);
    scenario.faults = faults.into_iter().filter(|fault| can_take_effect(&scenario, fault)).collect();
    scenario
}

/// What the seed has decided, for a report.
pub fn words(scenario: &Scenario) -> String {
    let faults: Vec<_> = scenario
        .faults
        .iter()
        .map(|fault| format!("{} on {}", fault.act.verb(), fault.act.aim().0))
        .collect();
    let Deployment { clients, params, .. } = scenario.main();
    let rows = match params.layout {
        Layout::Slots => String::new(),
        Layout::Coded => format!(", {}-byte coded rows", params.code().0),
    };
    format!("With {clients} clients{rows}, and storms of {}.", faults.join(", "))
}

/// A fault for the storms in these steps, or `None` if it is allowed in none of them.
fn fault(whole: &Scenario, storms: &[usize], number: u64, random: &mut Random) -> Option<Fault> {
    let table = format!("\n[[fault]]\nid = 'storm'\nsay = 'Storm.'\ndo.{}", generate::draw_fault(random));
    let (_, mut faults) = generate::parse(whole, &table, whole.steps.first()?.place);
    let act = faults.pop()?.act;
    let crashes = matches!(act, FaultDo::Crash { .. });
    // An approval is lost when the process that received it ends.
    let approves =
        |step: usize| whole.steps[step].acts.iter().any(|act| matches!(act.verb, Do::Approve { .. }));
    let steps = storms.iter().filter(|step| !crashes || anybody_may_end(whole, **step) && !approves(**step));
    let steps: Vec<_> = steps.map(|step| &whole.steps[*step]).collect();
    Some(Fault {
        id: format!("storm-{}-{number}", act.verb()),
        say: "The seed chose this fault.".to_owned(),
        place: steps.first()?.place,
        during: steps.iter().map(|step| StepId(step.id.clone())).collect(),
        at_once: one_of(random, &[1, 1, 2, 3]),
        // Bounded, so that a step that waits for the storm to end terminates.
        times: Some(one_of(random, &[1, 3, 8])),
        act,
    })
}

/// The step with longer timeouts, and without checks on a single instant or a single process.
fn patient(step: &Step) -> Step {
    let mut step = step.clone();
    step.checks.retain(|check| matches!(check.verb, Check::Wiped { .. } | Check::OpensNoPastRound { .. }));
    step.untils.retain(|until| match &until.condition {
        Condition::LogEvent { event, since, .. } => {
            (event.name(), *since) == ("round-finalized", Since::Start)
        }
        // The others wait for a server that could not announce its leave.
        Condition::RoundsFinalized { node, .. } => node.0.iter().all(|node| node.which != Which::Rest),
        Condition::Status { .. }
        | Condition::Stalled { .. }
        | Condition::Outcome { .. }
        | Condition::Metric { .. }
        | Condition::CaughtUp { gaps: Some(_), .. }
        | Condition::Readiness { .. } => false,
        _ => true,
    });
    for until in &mut step.untils {
        until.within = longer(until.within, PATIENCE);
    }
    for act in &mut step.acts {
        if let Do::Stop { within, .. } | Do::Restart { within, .. } | Do::TryStart { within, .. } =
            &mut act.verb
        {
            *within = longer(*within, PATIENCE);
        }
    }
    if step.acts.is_empty() && step.untils.is_empty() {
        step.acts.push(wait(&step, 1_000));
    }
    step
}

/// Splits off the conditions that must hold once the step's storm is over.
fn healed(storm: &mut Step) -> Step {
    Step {
        id: format!("{}-then", storm.id),
        say: storm.say.clone(),
        place: storm.place,
        for_each: None,
        hardened: storm.hardened,
        may_do_nothing: storm.may_do_nothing,
        precaution: None,
        by_hand: None,
        page: None,
        max_pause: storm.max_pause,
        except: Vec::new(),
        with: storm.for_each.as_ref().map(|_| StepId(storm.id.clone())).or_else(|| storm.with.clone()),
        acts: storm.untils.is_empty().then(|| wait(storm, 1_000)).into_iter().collect(),
        untils: core::mem::take(&mut storm.untils),
        checks: core::mem::take(&mut storm.checks),
    }
}

fn wait(step: &Step, millis: u64) -> Placed<Do> {
    Placed { place: step.place, verb: Do::Wait { r#for: exactly(millis) } }
}

fn exactly(millis: u64) -> Draw<Span> {
    Draw(Drawn::Fixed(span(millis)))
}

fn one_of<T: Copy>(random: &mut Random, values: &[T]) -> T {
    values[random.index(values.len())]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::stormy;
    use crate::generate::tests::{read, verbs_of};

    #[test]
    fn swarms_have_every_fault() {
        let runbooks = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/runbooks");
        let mut verbs = BTreeSet::new();
        for path in zipnet_scenarios_format::list(runbooks.as_ref()).unwrap() {
            let runbook = read(&std::fs::read_to_string(path).unwrap());
            for swarm in (0..5).map(|seed| read(&stormy(&runbook, seed).to_toml())) {
                verbs.extend(swarm.faults.iter().map(|fault| fault.act.verb()));
            }
        }
        assert_eq!(verbs, verbs_of("fault.do"));
    }
}
