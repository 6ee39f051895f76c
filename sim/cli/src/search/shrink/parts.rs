//! Shrinking candidates: the parts of a scenario that can be removed or simplified.

use core::ops::Range;

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::{Expectation, StepId};
use zipnet_scenarios_format::tuning::Tuning;
use zipnet_scenarios_format::value::{Draw, Drawn, Int, Share, Span};
use zipnet_scenarios_format::verbs::{Do, Sometimes};
use zipnet_scenarios_format::words::Layout;

/// A part that can be removed or simplified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// Consecutive tables of one kind.
    Tables(Table, Range<usize>),
    /// Some of the verbs of a step.
    Calls(usize, Call, Range<usize>),
    /// A pause that is longer than a second.
    Pause(usize, usize),
    /// All nodes of a role above this number.
    NodesAbove(Role, u32),
    /// Network effects on messages other than latency.
    Losses,
    /// Node settings that differ from production.
    Tuning,
    /// The coded layout.
    Code,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Table {
    Thresholds,
    Expects,
    Workloads,
    Faults,
    Steps,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Checks,
    Untils,
    Acts,
}

/// The parts to try removing, in order.
pub(super) fn parts(scenario: &Scenario) -> Vec<Part> {
    let tables = [
        (Table::Thresholds, scenario.thresholds.len()),
        (Table::Expects, scenario.expects.len()),
        (Table::Workloads, scenario.workloads.len()),
        (Table::Faults, scenario.faults.len()),
        (Table::Steps, scenario.steps.len()),
    ];
    let mut parts = vec![Part::Losses, Part::Tuning, Part::Code];
    for (table, count) in tables {
        parts.extend(ranges(count).into_iter().map(|range| Part::Tables(table, range)));
    }
    for role in [Role::Client, Role::Server, Role::Aggregator] {
        let count = scenario.main().count(role);
        let mut fewer = vec![1, 2, count / 2, count.saturating_sub(1)];
        fewer.retain(|fewer| (1..count).contains(fewer));
        fewer.dedup();
        parts.extend(fewer.into_iter().map(|fewer| Part::NodesAbove(role, fewer)));
    }
    for (number, step) in scenario.steps.iter().enumerate() {
        let calls = [
            (Call::Checks, step.checks.len()),
            (Call::Untils, step.untils.len()),
            (Call::Acts, step.acts.len()),
        ];
        for (call, count) in calls {
            parts.extend(ranges(count).into_iter().map(|range| Part::Calls(number, call, range)));
        }
        parts.extend((0..step.acts.len()).map(|act| Part::Pause(number, act)));
    }
    parts
}

/// The whole range, then its halves, its quarters and so on, down to single items.
pub(super) fn ranges(count: usize) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut width = count;
    while width > 0 {
        ranges.extend((0..count).step_by(width).map(|from| from..(from + width).min(count)));
        width = if width == 1 { 0 } else { width.div_ceil(2) };
    }
    ranges
}

/// The scenario without a part. `None` if the result is invalid or unchanged.
pub(super) fn without(scenario: &Scenario, part: &Part) -> Option<Scenario> {
    let mut smaller = scenario.clone();
    match part {
        Part::Losses => {
            let network = &mut smaller.network;
            (network.loss, network.duplicate, network.reorder) = (Share::NONE, Share::NONE, Share::NONE);
            network.bandwidth_kib = Draw(Drawn::Fixed(Int::new(0)?));
            network.ordered = false;
        }
        Part::Tuning => smaller.tuning = Some(Tuning::default()),
        Part::Code => {
            smaller.layout = smaller.layout.map(|_| Layout::Slots);
            smaller.deployments.iter_mut().for_each(|deployment| deployment.params.layout = Layout::Slots);
        }
        Part::Tables(Table::Thresholds, range) => drop(smaller.thresholds.drain(range.clone())),
        Part::Tables(Table::Expects, range) => drop(smaller.expects.drain(range.clone())),
        Part::Tables(Table::Workloads, range) => drop(smaller.workloads.drain(range.clone())),
        Part::Tables(Table::Faults, range) => drop(smaller.faults.drain(range.clone())),
        Part::Tables(Table::Steps, range) => leave_out_steps(&mut smaller, range),
        Part::Calls(step, call, range) => {
            let step = smaller.steps.get_mut(*step)?;
            match call {
                Call::Checks => drop(step.checks.drain(range.clone())),
                Call::Untils => drop(step.untils.drain(range.clone())),
                Call::Acts => drop(step.acts.drain(range.clone())),
            }
        }
        Part::Pause(step, act) => {
            let Do::Wait { r#for } = &mut smaller.steps.get_mut(*step)?.acts.get_mut(*act)?.verb else {
                return None;
            };
            *r#for = Draw(Drawn::Fixed(Span::from_millis(r#for.get().millis().min(1_000))?));
        }
        Part::NodesAbove(role, number) => {
            let main = smaller.deployments.first_mut()?;
            match role {
                Role::Server => main.servers = *number,
                Role::Aggregator => main.aggregators = *number,
                Role::Client => main.clients = *number,
            }
            let is_there = |node: &NodeRef| {
                node.role != *role || !matches!(node.which, Which::Number(other) if other > *number)
            };
            main.down.retain(is_there);
            main.readers.retain(is_there);
            main.resuming.retain(is_there);
            main.archives.retain(is_there);
            main.relays.retain(is_there);
        }
    }
    let can_run = |scenario: &Scenario| zipnet_scenarios_format::read("shrunk", &scenario.to_toml()).is_ok();
    // A recorded run may have faults without effect from the start.
    let is_scenario = || {
        can_run(&smaller)
            || zipnet_scenarios_format::read_recorded("shrunk", &smaller.to_toml()).is_ok()
                && !can_run(scenario)
    };
    (smaller != *scenario && is_scenario()).then_some(smaller)
}

/// Leaves out steps, and with them what happens or is expected only during or after them.
fn leave_out_steps(scenario: &mut Scenario, range: &Range<usize>) {
    let gone: Vec<String> = scenario.steps.drain(range.clone()).map(|step| step.id).collect();
    let remains = |during: &mut Vec<StepId>| {
        let was_bound = !during.is_empty();
        during.retain(|step| !gone.contains(&step.0));
        !was_bound || !during.is_empty()
    };
    scenario.faults.retain_mut(|fault| remains(&mut fault.during));
    scenario.workloads.retain_mut(|workload| remains(&mut workload.during));
    let is_gone = |step: &Option<StepId>| step.as_ref().is_some_and(|step| gone.contains(&step.0));
    let faults = &scenario.faults;
    scenario.expects.retain(|expect| match &expect.what {
        Expectation::Always(_) => true,
        Expectation::Eventually { after, .. } => !is_gone(after),
        Expectation::Sometimes { situation: Sometimes::FaultFired { fault }, during } => {
            !is_gone(during) && faults.iter().any(|it| it.id == fault.0)
        }
        Expectation::Sometimes { during, .. } => !is_gone(during),
    });
}

/// How many parts a scenario has: tables, and the verbs of steps.
pub(super) fn size(scenario: &Scenario) -> usize {
    let Scenario { thresholds, expects, workloads, faults, steps, .. } = scenario;
    let verbs = steps.iter().map(|step| step.acts.len() + step.untils.len() + step.checks.len());
    thresholds.len() + expects.len() + workloads.len() + faults.len() + verbs.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_steps_are_left_out_with_their_faults_and_expectations() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/runbooks/08-rebuild-tdx-image.toml");
        let whole = zipnet_scenarios_format::read(path, &std::fs::read_to_string(path).unwrap()).unwrap();
        let first = without(&whole, &Part::Tables(Table::Steps, 1..whole.steps.len())).unwrap();
        assert_eq!((first.steps.len(), first.faults.len()), (1, 0));
    }

    #[test]
    fn a_list_is_left_out_whole_and_then_in_smaller_pieces() {
        assert_eq!(ranges(0), []);
        assert_eq!(ranges(2), [0..2, 0..1, 1..2]);
        assert_eq!(ranges(3), [0..3, 0..2, 2..3, 0..1, 1..2, 2..3]);
        let singles = ranges(100).into_iter().filter(|range| range.len() == 1).count();
        assert!(singles >= 100, "{singles}");
    }
}
