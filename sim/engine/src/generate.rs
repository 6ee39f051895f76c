//! Generates a procedure from a seed, in which faults and changes overlap.
//!
//! - `table`: everything that can happen, one row each. There is no recipe for a situation: rows meet by chance.
//! - `procedure`: begins rows at random times, and ends them
//! - `instance`: which nodes there are, so that a row names the right ones
//! - `changes`, `commands`, `mistakes`: the rows that need code
//! - `features`, `layout`: what the seed adds to the topology
//! - `template`: the notation of rows
//!
//! Steps are generated as scenario text, so that they read like a written procedure and are validated like one.

use std::borrow::Cow;

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::{NodeRef, Nodes, Role, Which};
use zipnet_scenarios_format::scenario::{DeclaredLeftover, End, Fault, Place, Schema, Step};
use zipnet_scenarios_format::words::{Layout, Leftover};
use zipnet_sim_world::random::Random;

use self::instance::Instance;
use self::procedure::Procedure;
pub(crate) use self::table::draw_fault;

mod changes;
mod commands;
mod features;
mod instance;
mod layout;
mod mistakes;
mod procedure;
mod row;
mod table;
mod template;
#[cfg(test)]
pub(crate) mod tests;

/// The scenario with its generated steps.
#[must_use]
pub fn whole(scenario: &Scenario, seed: u64) -> Cow<'_, Scenario> {
    let Some(generated) = &scenario.generated else { return Cow::Borrowed(scenario) };
    let mut random = Random::new(seed).fork("generated");
    let actions = generated.actions.0.draw(&mut |bound| random.below(bound)).get();

    // Commands need the schema that has an operator.
    let mut whole = if scenario.is_operated() {
        Scenario { generated: None, ..scenario.clone() }
    } else {
        without_operator(scenario)
    };
    let mut threats = features::Threats::default();
    if generated.features {
        threats = features::draw(&mut whole, random.fork("features"));
    }
    let mut whole = layout::drawn(whole, seed);
    // The file of a deployment is read as coded, unless it overrides the layout.
    if whole.is_as_created() && whole.main().params.layout == Layout::Slots {
        whole.layout = Some(Layout::Slots);
    }
    declare_leftovers(&mut whole.end);

    let script = Procedure::generate(Instance::new(&whole, threats), &whole, actions, random);
    if script.loses_log {
        whole.end.allow(Leftover::LostLog);
    }
    let (steps, faults) = parse(&whole, &script.text, generated.place);
    whole.steps.extend(steps);
    whole.faults.extend(faults);
    if whole.is_operated() {
        whole.allow_any_pause();
    }
    Cow::Owned(whole)
}

/// The scenario with its generated steps, and with a layout that is drawn from the seed even if it has none.
pub(crate) fn whole_with_layout(scenario: &Scenario, seed: u64) -> Scenario {
    match whole(scenario, seed) {
        Cow::Borrowed(written) => layout::drawn(written.clone(), seed),
        Cow::Owned(generated) => generated,
    }
}

/// The steps and faults of a text that continues a scenario. They get the position `place`, to which failures then point.
pub(crate) fn parse(scenario: &Scenario, text: &str, place: Place) -> (Vec<Step>, Vec<Fault>) {
    let text = format!("{}{text}", scenario.to_toml());
    let whole = zipnet_scenarios_format::read_recorded("generated", &text)
        .unwrap_or_else(|wrong| panic!("an invalid procedure was generated: {}\n{text}", wrong[0]));

    let steps = whole.steps.into_iter().skip(scenario.steps.len());
    let steps = steps.map(|step| Step { place, may_do_nothing: true, ..step });
    let faults = whole.faults.into_iter().skip(scenario.faults.len());
    (steps.collect(), faults.map(|fault| Fault { place, ..fault }).collect())
}

/// Generated actions overlap and stop rounds on purpose, and the seed may choose settings that only schema 1 can state.
fn without_operator(scenario: &Scenario) -> Scenario {
    let mut whole = Scenario { schema: Schema::One, mild_faults: false, generated: None, ..scenario.clone() };
    whole.exact_lists |= scenario.schema == Schema::Two && scenario.hardened && has_spare_client(scenario);
    whole.steps.iter_mut().for_each(|step| step.max_pause = None);
    whole
}

fn has_spare_client(scenario: &Scenario) -> bool {
    let main = scenario.main();
    (1..=main.clients).any(|number| !main.starts(Role::Client, number))
}

/// What is left depends on the rows drawn. They give nodes unequal and outdated lists on purpose, make only the edits that
/// nodes need in a simulation, and may end without a standby.
fn declare_leftovers(end: &mut End) {
    end.mechanism.get_or_insert_with(|| "Generated steps test the nodes, and are no procedure.".to_owned());
    end.leaves.iter_mut().filter(|entry| entry.is_plain()).for_each(|entry| entry.optional = true);

    let kinds = [
        Leftover::ArchiveOutage,
        Leftover::DifferingBinaries,
        Leftover::DifferingLists,
        Leftover::ExpiredMessages,
        Leftover::IgnoredSetting,
        Leftover::NotRestarted,
        Leftover::OutdatedList,
        Leftover::PartialApproval,
    ];
    let aggregators = DeclaredLeftover {
        node: Some(Nodes(vec![NodeRef::new(Role::Aggregator, Which::All)])),
        ..DeclaredLeftover::optional(Leftover::StoppedNode)
    };
    // `End::allow` would skip a kind that the file declares for only some nodes.
    for entry in kinds.map(DeclaredLeftover::optional).into_iter().chain([aggregators]) {
        if !end.leaves.contains(&entry) {
            end.leaves.push(entry);
        }
    }
}
