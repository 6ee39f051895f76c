//! Swarm testing (Groce et al., ISSTA 2012): each seed has its own few kinds of faults. A generated procedure also has
//! its own size.
//!
//! With every kind enabled in every run, faults mask each other: a crash clears the long queue that a slow
//! disk was building. So each run enables only a few kinds, at possibly high intensity.
//!
//! Faults come in bursts (*storms*) that start with a step. A storm has no fault budget: it may hit all servers at once,
//! and only the properties are checked. Afterwards all faults are healed, and the step's wait conditions must be met.

use zipnet_scenarios_format::env::Setting;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::{Deployment, Expectation, Fault, Latency, Placed, Step, StepId};
use zipnet_scenarios_format::tuning::{MESSAGE_OVERHEAD, MESSAGE_OVERHEAD_MIN};
use zipnet_scenarios_format::value::{Draw, Drawn, Int, Span};
use zipnet_scenarios_format::verbs::{Check, Condition, Do, FaultDo, WorkloadDo};
use zipnet_scenarios_format::words::{DiskFate, Layout, Leftover, Since, Word as _};
use zipnet_scenarios_format::{Scenario, can_take_effect};
use zipnet_sim_world::random::Random;

use crate::site::tuning;
use crate::strike::{anybody_may_end, longer, range, span, with_faults};

/// Extra milliseconds added to timeouts after a storm.
const PATIENCE: u64 = 120_000;

/// How many storms a run has, on average.
const STORMS: usize = 3;

/// A generated scenario with node counts and round parameters drawn from the seed.
pub(crate) fn resized(scenario: &Scenario, seed: u64) -> Scenario {
    // Written actions are correct only for their own topology: an allow-list cannot name a client that is added here.
    if scenario.generated.is_none() {
        return scenario.clone();
    }

    // It may name nodes, or ask for floors, that do not fit that size.
    let fits =
        |resized: &Scenario| zipnet_scenarios_format::read_recorded("resized", &resized.to_toml()).is_ok();
    Some(in_any_size(scenario, seed)).filter(fits).unwrap_or_else(|| scenario.clone())
}

fn in_any_size(scenario: &Scenario, seed: u64) -> Scenario {
    let (mut scenario, random) = (scenario.clone(), &mut Random::new(seed).fork("size"));
    let main = &mut scenario.deployments[0];
    main.params.num_slots = one_of(random, &[1, 3, 16, 64]);
    main.params.slot_bytes = one_of(random, &[49, 100, 256]);
    for WorkloadDo::Publish { payload_bytes, .. } in
        scenario.workloads.iter_mut().map(|workload| &mut workload.act)
    {
        payload_bytes.0 = Drawn::Range { min: int(16), max: int(main.params.payload_len()) };
    }

    let before = main.clients;
    let clients = if random.permille(30) {
        one_of(random, &[33, 65, 200])
    } else {
        one_of(random, &[1, 2, 3, 3, 4, 4, 5, 8, 9, 17])
    };
    let servers = one_of(random, &[2, 3, 3, 3, 3, 3, 4, 4, 4, 5, 5, 6, 7]);
    populate(main, servers, clients, random);

    let is_crowded =
        main.params.layout == Layout::Slots && all_may_collide(main.clients, main.params.num_slots);
    for until in scenario.steps.iter_mut().flat_map(|step| &mut step.untils) {
        if let Condition::Registered { servers: counted, clients } = &mut until.condition {
            *counted = Some(int(servers.into()));
            *clients = clients
                .map(|count| int((count.get() + u64::from(main.clients)).saturating_sub(before.into())));
        }
    }
    if is_crowded {
        scenario.end.allow(Leftover::LostMessages);
    }
    scenario
}

/// Whether all messages of a short run may collide after a stall, when every client writes. That is certain if several
/// clients share a single slot, and likely with more than two clients for each slot.
fn all_may_collide(clients: u32, slots: u64) -> bool {
    u64::from(clients) > if slots == 1 { 1 } else { 2 * slots }
}

/// Sets the node counts, with two spare servers, and floors that they can reach.
fn populate(main: &mut Deployment, servers: u32, clients: u32, random: &mut Random) {
    (main.servers, main.clients, main.first_voters) = (servers + 2, clients, servers);
    main.down.retain(|node| node.role == Role::Aggregator);
    main.down
        .extend((servers + 1..=main.servers).map(|number| NodeRef::new(Role::Server, Which::Number(number))));
    let number = |number: u32| Setting::Fixed(number.to_string());
    main.server_env.0.insert("ZIPNET_MIN_PARTICIPANTS", number(clients.min(2)));
    main.server_env.0.extend(random.permille(500).then(|| ("ZIPNET_MIN_SERVERS", number(2))));
    main.client_env.0.insert("ZIPNET_CADENCE", number(one_of(random, &[1, 1, 1, 2, 3])));
}

/// The scenario with storms instead of its own faults.
pub(crate) fn stormy(whole: &Scenario, seed: u64) -> Scenario {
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
        let mut step = patient(step);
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
    let act = trouble(random);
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

fn trouble(random: &mut Random) -> FaultDo {
    let (role, which) = one_of(
        random,
        &[
            (Role::Server, Which::Any),
            (Role::Server, Which::Any),
            (Role::Server, Which::Leader),
            (Role::Server, Which::Leader),
            (Role::Aggregator, Which::Any),
            (Role::Aggregator, Which::Any),
            (Role::Client, Which::Any),
        ],
    );
    let (target, mean_gap) = (NodeRef::new(role, which), span(one_of(random, &[100, 1_000, 5_000])));
    let lasts = range(100, one_of(random, &[1_000, 8_000, 30_000]));
    let long = range(5_000, 60_000);
    match random.below(17) {
        0..4 => {
            let disk =
                one_of(random, &[DiskFate::Torn, DiskFate::Prefix, DiskFate::LoseAll, DiskFate::KeepAll]);
            FaultDo::Crash { target, mean_gap, down: lasts, disk, at_operation: None }
        }
        4..6 => FaultDo::Partition { target, mean_gap, lasts, one_way: random.permille(400) },
        6 => {
            let median = one_of(random, &[200, 800]);
            FaultDo::Slow {
                target,
                mean_gap,
                lasts,
                latency: Latency { median: exactly(median), p99: exactly(5 * median) },
            }
        }
        7 => {
            let kib = int(one_of(random, &[16, 128]));
            let own = &mut random.fork("throttle");
            if own.permille(500) {
                throttled_udp(own, NodeRef::new(Role::Client, Which::Any), mean_gap)
            } else {
                FaultDo::Narrow { target, mean_gap, lasts, kib }
            }
        }
        8 => FaultDo::Reset { target, mean_gap },
        9 if random.fork("suspension").permille(500) => FaultDo::Suspend { target, mean_gap, lasts },
        9 => FaultDo::Pause { target, mean_gap, lasts },
        10 => FaultDo::SlowDisk {
            target,
            mean_gap,
            lasts: long,
            takes: span(one_of(random, &[50, 300, 1_500])),
        },
        11 => FaultDo::SlowCpu { target, mean_gap, lasts, takes: span(one_of(random, &[1, 5, 20])) },
        12 => {
            FaultDo::Drift { target, mean_gap, lasts, permille: int(one_of(random, &[0, 500, 1_100, 4_000])) }
        }
        13 => FaultDo::Clock { target, mean_gap, jump: range(1_000, 600_000), back: random.permille(500) },
        14 => FaultDo::Repeat { target, mean_gap, lasts: long },
        15 => FaultDo::Forge { target, mean_gap, lasts: long },
        _ => FaultDo::Omit { target, mean_gap, lasts: long },
    }
}

/// A throttle that outlasts ten slow rounds, and is often too narrow for envelopes.
pub(crate) fn throttled_udp(random: &mut Random, target: NodeRef, mean_gap: Span) -> FaultDo {
    let kib = int(one_of(random, &[1, 2, 4, 16]));
    FaultDo::ThrottleUdp { target, mean_gap, lasts: range(240_000, 300_000), kib }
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

fn int<const MIN: u64, const MAX: u64>(number: u64) -> Int<MIN, MAX> {
    Int::new(number.clamp(MIN, MAX)).expect("it is within the bounds")
}

fn one_of<T: Copy>(random: &mut Random, values: &[T]) -> T {
    values[random.index(values.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_procedure_with_written_actions_keeps_its_size() {
        let runbook = include_str!("../../../scenarios/runbooks/02-rolling-restart.toml");
        let generated = include_str!("../../../scenarios/faults/any-order.toml");
        for (text, is_resized) in [(runbook, false), (generated, true)] {
            let scenario = zipnet_scenarios_format::read("swarm", text).unwrap();
            let differs = |seed| resized(&scenario, seed).to_toml() != scenario.to_toml();
            assert_eq!((0..5).any(differs), is_resized, "{text}");
        }
    }

    #[test]
    fn all_messages_may_collide_only_in_one_slot_or_with_over_two_clients_for_each() {
        for (slots, clients_max) in [(1, 1), (3, 6), (16, 32)] {
            assert!(
                !all_may_collide(clients_max, slots) && all_may_collide(clients_max + 1, slots),
                "{slots}"
            );
        }
    }
}
