//! Translates a change into a scenario for `zipnet-sim`, whose steps are the operators' commands.
//!
//! - `topology`: the simulated nodes and their names; `settings`: their numbers and durations
//! - `edits`: the commands that found the copy and change its description; `machines`: where they run
//! - `procedure`: the planner's steps as commands; `script`: after which of those rounds are required
//! - `leftovers`: what may remain at the end; `limits`: what cannot be simulated; `toml`: the syntax

mod edits;
mod leftovers;
mod limits;
mod machines;
mod procedure;
mod script;
mod settings;
mod toml;
mod topology;

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{PeerId, Role};

use self::limits::Limit;
use self::procedure::{Change, Procedure};
use self::script::Pace;
use self::toml::{list, quoted, span};
use self::topology::{Operator, Topology};
use super::configuration::Configuration;
use super::derive::{Derivation, Overrides};
use super::description::Description;
use super::error::Error;
use super::node::Kind;
use super::plan::{Plan, Step};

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
    /// The pending members that are never to count.
    pub(crate) bots: BTreeSet<PeerId>,
}

pub(crate) struct Rehearsal {
    pub(crate) scenario: String,
    /// How the simulation differs from the deployment, and where rounds are expected to pause.
    pub(crate) notes: Vec<String>,
}

impl Rehearsal {
    pub(crate) fn new(before: &State, after: &State, steps: &[Step]) -> Result<Self, Limit> {
        let topology = Topology::new(before, after, steps);
        let mut procedure = Procedure::new(&topology, before, after);
        limits::check(&topology, before, after, procedure.script.pace)?;
        procedure.begin(before, after);
        let mut notes = vec![conditions(&topology, procedure.absent.len())];
        let undisturbed = procedure.script.ids.len();

        let complete = with_open_steps(&topology, &before.description, &after.description, steps);
        procedure.change(Change { before, after, steps: &complete }, false);
        if procedure.script.ids.len() == undisturbed {
            if before.description != after.description
                || steps.iter().any(|it| matches!(it, Step::Update { .. }))
            {
                return Err(Limit::NoChange);
            }
            notes.push("nothing changes, so this tests the deployment as it is".to_owned());
        }
        let mut state = after.clone();
        for step in &complete {
            let Step::Remove(peer) = step else { continue };
            state.description.descriptor.operators = state.description.planned.clone();
            let earlier = state.clone();
            let further = state.remove(*peer, steps)?;
            // `zipnet deployment publish` has removed a replaced server.
            let is_edited = earlier.description.kind_of(*peer) == Some(Kind::Server);
            procedure.change(Change { before: &earlier, after: &state, steps: &further }, is_edited);
        }
        procedure.settle(&state);
        let disturbed = &procedure.script.ids[undisturbed..];
        let disturbances = disturbances(procedure.script.pace, disturbed, &before.description);
        procedure.end(&state);

        let script = procedure.script;
        if !script.paused.is_empty() {
            notes.push(format!(
                "rounds may pause as announced, after these steps of the file: {}",
                script.paused.join(", ")
            ));
        }
        notes.extend([limits::notes(&topology, before, after), topology.renamed()].concat());
        let tables = [
            introduction(&before.description, &notes),
            topology_table(&topology),
            disturbances,
            script.text,
            leftovers::table(&topology, before, &state),
        ];
        Ok(Self { scenario: tables.join("\n"), notes })
    }
}

impl State {
    /// Removes a replaced node once the `earlier` steps are done, and returns the steps of that removal.
    fn remove(&mut self, peer: PeerId, earlier: &[Step]) -> Result<Vec<Step>, Error> {
        let after = &mut self.description;
        let (before, overrides) = (after.clone(), Overrides::default());
        after.remove(peer, "");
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

/// Adds the steps that the planner takes as done, and that the copy has before it: publications, and the end of the servers
/// that those drop.
fn with_open_steps(
    topology: &Topology,
    before: &Description,
    after: &Description,
    steps: &[Step],
) -> Vec<Step> {
    let mut publications = Vec::new();
    let mut last = Vec::new();
    for Operator { key, servers, .. } in
        topology.operators.iter().filter(|it| after.planned.get(&it.key).is_some())
    {
        let [old, new] = [before, after].map(|it| it.descriptor.operators.get(key));
        let dropped =
            servers.iter().copied().filter(|it| !after.pins().contains(it) && !topology.is_extra(*it));
        let ends = Vec::from_iter(
            dropped.map(|it| if after.node(it).is_some() { Step::Remove(it) } else { Step::Retire(it) }),
        );
        if old.is_some_and(|old| Some(old) != new) || !ends.is_empty() {
            publications.push(Step::Publish(*key));
        }
        last.extend(ends);
    }
    publications.retain(|step| !steps.contains(step));
    last.retain(|step| !steps.contains(step));

    let (early, late) = steps.split_at(steps.iter().take_while(|it| !matches!(it, Step::Retire(_))).count());
    [early, &publications, late, &last].concat()
}

fn conditions(topology: &Topology, absent: usize) -> String {
    let mut text = match absent + topology.omitted_absent as usize {
        0 => "no member can be absent".to_owned(),
        1 => "1 member is absent".to_owned(),
        count if count > absent => format!("{count} members are absent ({absent} of the simulated ones)"),
        count => format!("{count} members are absent"),
    };
    if let Some(late) = topology.select(|node| node.is_late).first() {
        text += &format!(", and the operator of {late} is late");
    }
    text
}

fn introduction(description: &Description, notes: &[String]) -> String {
    let title = quoted(&format!("Rehearsal of a change to {}", description.instance()));
    let notes = String::from_iter(notes.iter().map(|note| format!("- {note}\n")));
    let prose = toml::paragraphs(&format!(
        "The operators' commands found a copy of the deployment, and change it under faults. The leader and the \
         aggregators then lose power, and a message must land.\n\n{notes}"
    ));

    format!(
        r#"{HEADING}
schema = 2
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

/// No node runs before the first step.
fn topology_table(topology: &Topology) -> String {
    let mut lines = vec!["[topology]".to_owned()];
    for role in Role::ALL {
        let count = topology.nodes.iter().filter(|node| node.kind.role() == role).count();
        lines.push(format!("{role}s = {count}"));
    }
    for (key, nodes) in [
        ("relays", topology.select(|node| node.kind == Kind::Relay)),
        ("archives", topology.select(|node| node.kind == Kind::Archive)),
    ] {
        lines.extend((!nodes.is_empty()).then(|| format!("{key} = {}", list(nodes))));
    }
    lines.push(format!("down = {}", list(Role::ALL.map(|role| format!("{role}:all")))));
    lines.join("\n") + "\n"
}

/// The network, and the traffic and faults in the steps `during`.
fn disturbances(pace: Pace, during: &[String], before: &Description) -> String {
    let during = list(during);
    // Messages expire before the last one is sent, so that none collides with it.
    let [deadline, gap] = [3, 2].map(|rounds| span(pace.period * rounds));
    let bytes = before.descriptor.params.payload_bytes().min(200);
    format!(
        r#"[network]
loss = {{ min_permille = 0, max_permille = 10 }}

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
