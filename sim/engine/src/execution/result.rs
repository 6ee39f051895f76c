//! Builds the result of a run.

use std::collections::BTreeMap;

use zipnet_reports_format::{Class, RunResult, Seconds, Verdict};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::words::Concern;
use zipnet_sim_world::chance::Chance;
use zipnet_sim_world::util::count;

use crate::expectations::always;
use crate::failure::Finding;
use crate::leftovers::ignored_settings;
use crate::run::Run;
use crate::site::Site;
use crate::state::Phase;

/// Reports what could not be checked in a run that otherwise passed.
pub(super) fn unchecked_parts<S: Site>(run: &mut Run<'_, S>) -> Option<Finding> {
    always::note_hidden(run.scenario(), run.cluster.site(), &mut run.caveats);
    if run.cluster.site().has_untested_release() {
        let sentence = "A rehearsal with --upgrade-from runs the new release.";
        let reason = "no node ran the new binaries; start a node after its `upgrade`".to_owned();
        run.caveats.add_unchecked("upgrade-from", sentence, 1, reason);
    }

    let parts = run.caveats.unchecked();
    let first = parts.first()?;

    let detail = Vec::from_iter(parts.iter().map(|part| format!("not judged: {}", part.reason))).join("\n");
    let finding = Finding::new(Verdict::Inconclusive, &first.id, &first.sentence, detail);
    Some(finding.at_line(first.line).of_class(Class::of("not-judged")))
}

pub(super) fn build<S: Site>(run: &mut Run<'_, S>, chance: &Chance, finding: Option<Finding>) -> RunResult {
    let scenario = run.scenario();
    if run.progress.phase() != Phase::FinalChecks {
        run.measurements.sample(&run.cluster, &run.progress);
        run.poll_situations();
    }

    let now = run.now();
    run.pauses.measure_open_gaps(&run.cluster, &mut run.progress);
    let verdict = finding.as_ref().map_or(Verdict::Held, Finding::verdict);
    let failure = finding.map(|finding| run.failures().report(finding));
    let counters = run.measurements.counters(&run.cluster, &run.progress);
    let lingered_nanos = now.since(counters.at).as_nanos().try_into().unwrap_or(u64::MAX);

    let site = run.cluster.site();
    let outcome = site.outcome();
    always::note_items(scenario, site, &outcome, &mut run.effects);
    let thresholds = run.measurements.thresholds(&run.progress, &outcome);
    let waived = always::waived(&outcome);

    let mut not_controlled = site.left_out();
    not_controlled.extend(unreached_choices(chance));
    not_controlled.extend(ignored_settings(site.cast()).map(|note| note.text));

    RunResult {
        scenario: String::new(),
        text: String::new(),
        build: String::new(),
        title: scenario.title.clone(),
        seed: 0,
        defect: None,
        live: outcome.live,
        upgrade: outcome.upgrade,
        previous_release: outcome.previous_release,
        verdict,
        chain: outcome.chain,
        events: outcome.events,
        nodes: count(site.cast().len()),
        simulated_s: Seconds::from_nanos(now.0),
        cpu_s: Seconds::ZERO,
        wall_s: Seconds::ZERO,
        repeated: false,
        unlinked: outcome.held_back > 0,
        counts: counters.counts,
        sent: counters.sent,
        idle_sent: counters.idle_sent,
        activity: counters.activity,
        lingered_s: Seconds::from_nanos(lingered_nanos),
        faults: run.faults.counts(),
        mild_faults: run.faults.mild_counts().clone(),
        situations: run.cluster.coverage().clone(),
        sometimes: run.expectations.sometimes.results(),
        thresholds,
        crowds: outcome.crowds.into_iter().collect(),
        verdicts: outcome.verdicts,
        delivery: outcome.delivery,
        waived,
        checked: outcome.checked,
        items: run.effects.take_items(),
        strict: false,
        steps: run.progress.records().to_vec(),
        draws: stream_positions(chance),
        // Real processes are never tuned.
        tuning: if outcome.live { BTreeMap::new() } else { tuning(scenario) },
        strike: None,
        not_controlled,
        resigned_operators: run.resignations.tolerated().map(|it| site.cast().name(it).to_owned()).collect(),
        warnings: BTreeMap::new(),
        failure,
        checkpoints: outcome.checkpoints,
        window: Vec::new(),
        choices: chance.recorded().iter().map(ToString::to_string).collect(),
        statuses: outcome.statuses,
    }
}

/// The tuning values that differ from production.
fn tuning(scenario: &Scenario) -> BTreeMap<String, u64> {
    let values = scenario.tuning.iter().flat_map(|tuning| &tuning.0);
    values.map(|(name, value)| ((*name).to_owned(), *value)).collect()
}

/// The position of each random stream.
fn stream_positions(chance: &Chance) -> BTreeMap<String, String> {
    let position = |concern| (format!("{concern}s"), format!("{:016x}", chance.standing(concern)));
    [Concern::Step, Concern::Fault, Concern::Workload].map(position).into()
}

/// Describes the scenario's choices that the run never reached, if any.
fn unreached_choices(chance: &Chance) -> Option<String> {
    let unused = chance.unused();
    let (first, others) = unused.split_first()?;
    let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    Some(format!("the choice `{first}`{others}, which the run never reached"))
}
