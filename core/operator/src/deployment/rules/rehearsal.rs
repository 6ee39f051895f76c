//! Translates a change into a scenario for `zipnet-sim`.
//!
//! - `topology`: the simulated nodes and their names; `setup`: what each of them runs with
//! - `procedure`: what the operators do; `script`: after which of those steps rounds are required
//! - `limits`: what cannot be simulated; `toml`: the syntax

mod limits;
mod procedure;
mod script;
mod setup;
mod toml;
mod topology;

use std::collections::BTreeMap;

use zipnet_core::types::id::{PeerId, Role};

use self::limits::Limit;
use self::procedure::{Procedure, named};
use self::script::Pace;
use self::toml::{list, quoted, span};
use self::topology::Topology;
use super::configuration::Configuration;
use super::derive::{Derivation, Overrides};
use super::description::Description;
use super::error::Error;
use super::node::Kind;
use super::plan::pauses::pauses;
use super::plan::{Effect, Plan, Step};

/// The first line of every rehearsal.
pub(crate) const HEADING: &str =
    "# A rehearsal by `zipnet deployment`, which may replace this file while it has this line.";

/// A deployment before or after a change.
#[derive(Clone)]
pub(crate) struct State {
    pub(crate) description: Description,
    /// The nodes and members whose folders are here, with any edits.
    pub(crate) local: BTreeMap<PeerId, Configuration>,
    /// The archives whose folders are here.
    pub(crate) archives: Vec<Configuration>,
}

pub(crate) struct Rehearsal {
    pub(crate) scenario: String,
    /// How the simulation differs from the deployment, and where rounds are expected to pause.
    pub(crate) notes: Vec<String>,
}

impl Rehearsal {
    pub(crate) fn new(before: &State, after: &State, steps: &[Step]) -> Result<Self, Limit> {
        // A removal is cancelled before its first step, so the nodes still run as they will afterwards.
        let added = after.description.beyond(&before.description, Kind::Server);
        let is_cancelled = added.iter().any(|server| before.description.is_published(*server));
        if is_cancelled
            && !steps.iter().all(|it| {
                matches!(it, Step::Share | Step::Publish(_) | Step::Update { effect: Effect::Reload, .. })
            })
        {
            return Err(Limit::CancelledRemoval);
        }
        let before = if is_cancelled { after } else { before };
        let topology = Topology::new(before, after, steps);
        let mut procedure = Procedure::new(&topology, before, after);
        limits::check(&topology, before, after, procedure.script.pace)?;
        procedure.begin(before, after, steps);
        let mut notes = vec![conditions(&topology, procedure.absent.len())];
        let complete = with_published(&before.description, &after.description, steps);
        procedure.change(after, &complete, &pauses(&before.description, &after.description, &complete));
        let mut state = after.clone();
        for step in steps.iter().filter(|step| matches!(step, Step::Remove(_) | Step::Count(_))) {
            state.description.descriptor.operators = state.description.planned.clone();
            let (earlier, further) = (state.description.clone(), state.follow_up(step, steps)?);
            procedure.change(&state, &further, &pauses(&earlier, &state.description, &further));
        }
        let disturbed = list(&procedure.script.ids);
        procedure.end();

        let script = procedure.script;
        if !script.paused.is_empty() {
            notes.push(format!(
                "rounds pause only where a plan says so, after these steps: {}",
                script.paused.join(", ")
            ));
        }
        notes.extend([limits::notes(&topology, before, after), topology.renamed()].concat());
        let tables = [
            introduction(&before.description, &notes),
            deployment(&topology, before),
            disturbances(script.pace, &disturbed, &before.description),
            script.text,
            leftovers(&topology, &state.description),
        ];
        Ok(Self { scenario: tables.join("\n"), notes })
    }
}

impl State {
    /// Makes the change that a step asks for once the `earlier` steps are done, and returns its own steps.
    fn follow_up(&mut self, step: &Step, earlier: &[Step]) -> Result<Vec<Step>, Error> {
        let after = &mut self.description;
        let (before, overrides) = (after.clone(), Overrides::default());
        if let Step::Remove(peer) = step {
            after.remove(*peer, "");
        } else if let Step::Count(members) = step {
            members.iter().try_for_each(|member| after.count(*member))?;
        }
        let derivation = Derivation::new(&before, after, &overrides);
        for (peer, node) in &mut self.local {
            after.kind_of(*peer).map_or(Ok(()), |kind| derivation.update(kind, Some(*peer), node))?;
        }
        let mut steps = Plan::new(&before, after, BTreeMap::new()).steps;
        // The command would also sign a statement without the aggregator's address.
        if !before.beyond(after, Kind::Aggregator).is_empty() {
            steps.extend(earlier.iter().filter(|step| matches!(step, Step::Publish(_))).cloned());
        }
        Ok(steps)
    }
}

/// Adds the statements that another operator has already published, because the simulation begins before that.
fn with_published(before: &Description, after: &Description, steps: &[Step]) -> Vec<Step> {
    let new = after.descriptor.operators.statements().filter(|it| {
        before.planned.get(&it.operator).is_some_and(|old| old.declares.sequence < it.declares.sequence)
    });
    let missing = new.map(|it| Step::Publish(it.operator)).filter(|step| !steps.contains(step));
    let (first, last) = steps.split_at(steps.iter().take_while(|it| !matches!(it, Step::Retire(_))).count());
    [first, &Vec::from_iter(missing), last].concat()
}

fn conditions(topology: &Topology, absent: usize) -> String {
    let absent = match absent + topology.omitted_absent as usize {
        0 => "no member can be absent".to_owned(),
        1 => "1 member is absent".to_owned(),
        count => format!("{count} members are absent"),
    };
    match topology.select(|node| node.is_late).as_slice() {
        [] => absent,
        late => format!("{absent}, and the operator of the simulated {} is late", named(late)),
    }
}

fn introduction(description: &Description, notes: &[String]) -> String {
    let title = quoted(&format!("Rehearsal of a change to {}", description.instance()));
    let notes = String::from_iter(notes.iter().map(|note| format!("- {note}\n")));
    let prose = toml::paragraphs(&format!(
        "The planned steps run under mild faults. The leader and the aggregators then lose power, and a message must \
         land.\n\n{notes}"
    ));

    format!(
        r#"{HEADING}
schema = 1
title = {title}
tags = ["rehearsal"]
prose = {prose}

[limits]
time_limit = "24h"
max_events = 100000000

# An empty table selects the internal parameters of production.
[tuning]
"#
    )
}

/// The tables `[topology]` and `[hardened]`.
fn deployment(topology: &Topology, before: &State) -> String {
    let (description, mut lines) = (&before.description, vec!["[topology]".to_owned()]);
    for role in Role::ALL {
        let count = topology.nodes.iter().filter(|node| node.kind.role() == role).count();
        lines.push(format!("{role}s = {count}"));
    }
    for (key, nodes) in [
        ("relays", topology.select(|node| node.kind == Kind::Relay)),
        ("archives", topology.select(|node| node.kind == Kind::Archive)),
        ("down", topology.select(|node| !node.is_in(description))),
    ] {
        lines.extend((!nodes.is_empty()).then(|| format!("{key} = {}", list(nodes))));
    }
    lines.push(format!("first_voters = {}", topology.first_voters()));
    lines.push(format!("params = {{ {} }}", setup::parameters(&description.descriptor)));
    for role in Role::ALL {
        let shared = setup::shared(topology, before, role);
        lines.extend((!shared.is_empty()).then(|| format!("\n[topology.{role}_env]")));
        lines.extend(shared.iter().map(|(name, value)| format!("{name} = {}", quoted(value))));
    }
    let operators = Vec::from_iter(topology.operators.iter().map(|(_, servers)| servers.len()));
    lines.push(format!("\n[hardened]\noperators = {operators:?}\nexact_lists = true"));
    lines.extend(setup::floors(topology, &description.descriptor));
    lines.join("\n") + "\n"
}

/// The network, and the traffic and faults in the steps `during`.
fn disturbances(pace: Pace, during: &str, before: &Description) -> String {
    // Messages expire before the last one is sent, so that none collides with it.
    let [deadline, gap] = [3, 5].map(|rounds| span(pace.period * rounds));
    let bytes = before.descriptor.params.payload_bytes().min(200);
    format!(
        r#"[network]
loss = {{ min_permille = 0, max_permille = 10 }}
compact_records = true

[[workload]]
id = "messages"
say = "Clients publish now and then."
during = {during}
do.publish = {{ permille = 100, payload_bytes = {{ min = 1, max = {bytes} }}, deadline = {deadline} }}

[[fault]]
id = "client-crash"
say = "A client or an archive loses power, and comes back."
during = {during}
times = 1
do.crash = {{ target = "client:any", mean_gap = {gap}, down = {{ min = "1s", max = "3s" }} }}

[[fault]]
id = "server-reset"
say = "The connections of a server break."
during = {during}
times = 1
do.reset = {{ target = "server:any", mean_gap = {gap} }}
"#
    )
}

/// The table `[strict]`. Settings are the operators' choice, so unusual, differing or weaker ones are no failure. The
/// steps update only the bootstrap lists of nodes that they start.
fn leftovers(topology: &Topology, last: &Description) -> String {
    let has_archive = topology.nodes.iter().any(|node| node.kind == Kind::Archive);
    let optional = ["unusual-duration", "differing-settings", "weaker-setting", "outdated-list"].into_iter();
    let optional =
        optional.chain(has_archive.then_some(["archive-outage", "log-not-ended"]).into_iter().flatten());
    let optional = optional.chain((last.of_kind(Kind::Server).count() < 3).then_some("few-voters"));
    let optional = optional.chain((!last.pending.is_empty()).then_some("clients-pending"));
    let mut leaves = Vec::from_iter(optional.map(|kind| format!("{{ kind = \"{kind}\", optional = true }}")));
    let removed = topology.select(|node| node.kind.role() == Role::Client && !node.is_in(last));
    if !removed.is_empty() {
        leaves.push(format!("{{ kind = \"stopped-node\", node = {}, optional = true }}", list(removed)));
    }
    format!("[strict]\nleaves = [\n  {},\n]\n", leaves.join(",\n  "))
}
