//! Builds the list of what a scenario's pass does not cover. The summary, the reports and the statement all show it.
//!
//! A new entry needs one call of [`List::add`] or [`List::add_each`]. Derive it from the scenario's file or from result
//! lines, because `merge` has nothing else.

use std::collections::BTreeSet;

use zipnet_reports_format::mutation::{MutatedStep, Need};
use zipnet_reports_format::words::{counted, one_line};
use zipnet_reports_format::{Caveat, Unchecked, Verdict};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::{DeclaredLeftover, Step};
use zipnet_scenarios_format::words::Word as _;
use zipnet_sim_engine::site::Upgrade;

use super::warnings;
use crate::sweep::judge::{Judgement, skipped_checks};
use crate::sweep::task::Task;

/// Everything that a scenario and its runs have waived, left out or warned of.
pub(super) fn of(task: &Task, judgement: &Judgement, unchecked: &Unchecked) -> Vec<Caveat> {
    let mut list = List::default();
    add_properties(&mut list, unchecked);
    if let Ok(scenario) = zipnet_scenarios_format::read_recorded("", &task.scenario.text) {
        add_settings(&mut list, &scenario);
        add_steps(&mut list, &scenario);
        add_ending(&mut list, &scenario);
    }
    add_runs(&mut list, task);
    add_sweep(&mut list, task);
    if task.mode.mutate {
        add_mutation(&mut list, &judgement.steps);
    }

    let of_runs = warnings::of(&Vec::from_iter(task.sweep.results()));
    let warnings = of_runs.into_iter().chain(warnings::of_items(&judgement.without_effect));
    list.0.extend(warnings.map(|text| Caveat::warning(&text)));
    list.0
}

#[derive(Default)]
struct List(Vec<Caveat>);

impl List {
    /// Adds an entry whose summary says everything.
    fn add(&mut self, kind: &str, summary: &str) {
        self.0.push(Caveat::new(kind, summary));
    }

    /// Adds an entry for each distinct subject. Reports list the subjects below the summary.
    fn add_each(&mut self, kind: &str, summary: &str, subjects: impl IntoIterator<Item = impl Into<String>>) {
        for subject in subjects {
            let caveat = Caveat { subject: Some(subject.into()), ..Caveat::new(kind, summary) };
            if !self.0.contains(&caveat) {
                self.0.push(caveat);
            }
        }
    }
}

fn add_properties(list: &mut List, unchecked: &Unchecked) {
    let Unchecked { off, without_case, previous_unjudged, previous_partly_judged, previous_waived } =
        unchecked;
    list.add_each("property-off", "Built-in checks that were turned off", off);
    let summary = "Built-in checks (see docs/reference/simulator.md) that had nothing to check";
    list.add_each(Caveat::PROPERTY_WITHOUT_CASE, summary, without_case);

    let summary = "Built-in checks that say nothing about the previous release";
    list.add_each("previous-unjudged", summary, previous_unjudged);
    let summary = "Built-in checks that apply only in part to the previous release";
    list.add_each("previous-partly-judged", summary, previous_partly_judged);
    list.add_each(
        "previous-waived",
        "Known faults of the previous release that were accepted",
        previous_waived,
    );
}

fn add_settings(list: &mut List, scenario: &Scenario) {
    let kept = scenario.recommended.iter().flat_map(|recommended| &recommended.keep);
    let weaker = kept.flat_map(|name| weaker_values(scenario, name));
    list.add_each("weaker-setting", "Settings that are weaker than recommended (`keep`)", weaker);
}

/// The values of a variable that apply only because `keep` names it, each as `NAME=VALUE`.
fn weaker_values(scenario: &Scenario, name: &str) -> BTreeSet<String> {
    let mut replacing = scenario.clone();
    replacing.recommended.get_or_insert_default().keep.remove(name);

    let mut values = BTreeSet::new();
    for written in &scenario.deployments {
        let kept = scenario.deployed(written);
        let replaced = replacing.deployed(written);
        for role in Role::ALL {
            if let Some(setting) = kept.env_of(role).0.get(name)
                && replaced.env_of(role).0.get(name) != Some(setting)
            {
                values.insert(format!("{name}={}", setting.texts().join(" or ")));
            }
        }
    }
    if let Some(floor) = scenario.deployed_floors().participants
        && replacing.deployed_floors().participants.is_none()
    {
        values.insert(format!("{name}={}", floor.get()));
    }
    values
}

fn add_steps(list: &mut List, scenario: &Scenario) {
    let (executed, skipped): (Vec<&Step>, Vec<&Step>) =
        scenario.steps.iter().partition(|step| scenario.executes(step));

    list.add_each(
        "mutant",
        "The procedure as written, because this mistake was made in it",
        &scenario.mistake,
    );
    let summary = "Steps that were skipped, because they are for other settings";
    list.add_each("skipped-step", summary, skipped.iter().map(|step| &step.id));
    let pauses = executed.iter().filter_map(|step| Some(format!("{}: {}", step.id, step.max_pause?)));
    list.add_each("declared-pause", "Steps with their own limit on a pause (`max_pause`)", pauses);
    let exempt = executed.iter().filter(|step| step.may_do_nothing).map(|step| &step.id);
    list.add_each("may-do-nothing", "Steps that need not have any effect (`may_do_nothing`)", exempt);
}

fn add_ending(list: &mut List, scenario: &Scenario) {
    let end = &scenario.end;
    let summary = "Files that test one mechanism, so that their omissions were not checked";
    list.add_each("mechanism", summary, end.mechanism.as_deref().map(one_line));
    let reason = end.ends_stalled.as_deref().map(one_line);
    list.add_each("ends-stalled", "No message had to land at the end (`ends_stalled`)", reason);

    let summary = "What a procedure may leave behind, as its file declares";
    list.add_each("declared-leftover", summary, end.leaves.iter().map(describe_leftover));
    let summary = "Problems that nodes may still report at the end, as the file declares";
    list.add_each("declared-cause", summary, end.causes.iter().map(|cause| cause.name()));
}

fn describe_leftover(leftover: &DeclaredLeftover) -> String {
    let kind = leftover.subject();
    let Some(nodes) = &leftover.node else { return kind };
    format!("{kind} on {}", Vec::from_iter(nodes.0.iter().map(ToString::to_string)).join(" and "))
}

fn add_runs(list: &mut List, task: &Task) {
    let passed = task.sweep.results().filter(|run| run.verdict == Verdict::Held);
    let resigned = passed.flat_map(|run| &run.resigned_operators);
    let summary = "The pass depends on `min_operators`. By default, `zipnet deployment create` requires all \
                   operators, and rounds stop when one resigns. Here they went on without";
    list.add_each("min-operators", summary, resigned.map(|server| format!("the operator of {server}")));

    let not_controlled = task.results().flat_map(|run| &run.not_controlled);
    let (imitated, others): (Vec<&String>, Vec<&String>) =
        not_controlled.partition(|what| *what == Upgrade::IMITATED);
    if !imitated.is_empty() {
        let advice = if task.scenario.has_two_releases() { "" } else { " (try --live --upgrade-from DIR)" };
        list.add(
            "imitated-upgrade",
            &format!("Upgrades were only imitated: the same code ran before and after{advice}"),
        );
    }
    list.add_each("not-controlled", "What the runs could not do, and left out", others);
}

fn add_sweep(list: &mut List, task: &Task) {
    let summary = "Checks over all seeds, which --seed, --live and searches skip";
    list.add_each("skipped-check", summary, skipped_checks(task));
    let left_out = (task.left_out > 0).then(|| counted(task.left_out, "run"));
    list.add_each("event-budget", "What the event budget left out", left_out);
    if task.mode.unlink && !task.scenario.has_messages {
        list.add("not-compared", "--unlink compared nothing: it needs a workload or a `publish` step");
    }
}

fn add_mutation(list: &mut List, steps: &[MutatedStep]) {
    let having = |need| steps.iter().filter(move |step| step.need == need).map(|step| &step.id);

    let summary = "Steps that were not shown to be needed, and stay as a `precaution`";
    list.add_each("precaution", summary, having(Need::Precaution));
    list.add_each(
        "undecided-step",
        "Steps with mistakes that this sweep did not try, or that have no verdict",
        having(Need::Undecided),
    );
    if steps.iter().all(|step| step.need == Need::Assertion) {
        list.add("not-mutated", "--mutate tried nothing: it needs a passing procedure with a written action");
    }
}
