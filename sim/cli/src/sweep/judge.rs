//! Evaluates a scenario over all its runs: items without effect, `sometimes` expectations, faults, thresholds,
//! baselines and planted defects.

use std::collections::BTreeSet;

use zipnet_reports_format::baseline::{Landed, RUNS_MIN, timed};
use zipnet_reports_format::coverage::Coverage;
use zipnet_reports_format::mutation::{MutatedStep, Need};
use zipnet_reports_format::words::{counted, counted_len};
use zipnet_reports_format::{Exit, Finding, Item, Items, Measured, RunResult, Seen, Verdict};
use zipnet_scenarios_format::scenario::Threshold;
use zipnet_scenarios_format::words::{Stat, Word as _};
use zipnet_sim_engine::lowest_key;
use zipnet_sim_world::util::count;

use super::baselines::CHANGE_SEPARATOR;
use super::choice::HUNT_SEEDS_MIN;
use super::mutation::Mutation;
use super::selection::{Demand, Selected, bound};
use super::task::{Before, Hunt, Task};

/// The property of a finding that compares with an earlier sweep.
pub(crate) const BASELINE: &str = "baseline";

/// The property of a finding that runs were not made.
pub(crate) const COMPLETENESS: &str = "completeness";

/// The property of a finding that a search ended early.
const SATURATION: &str = "saturation";

/// The property of a finding that the omission of a step goes unnoticed.
const STEPS_ARE_NEEDED: &str = "steps-are-needed";

/// The property of a finding about a planted defect, or the beginning of it.
pub(crate) const DEFECT_IS_FOUND: &str = "defect-is-found";

/// The combined result of a scenario's runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Judgement {
    /// The most severe exit code of its runs and findings.
    pub(crate) exit: Exit,
    /// The failures that no single run shows.
    pub(crate) findings: Vec<Finding>,
    /// The items without effect that only cause a warning.
    pub(crate) without_effect: Vec<Item>,
    /// How often each `sometimes` happened.
    pub(crate) sometimes: Vec<Seen>,
    /// How often each fault fired.
    pub(crate) faults: Vec<Seen>,
    /// The statistics that have bounds.
    pub(crate) thresholds: Vec<Measured>,
    /// With `--mutate`: whether each step is needed.
    pub(crate) steps: Vec<MutatedStep>,
    /// One clause about the planted defect, if there was one.
    pub(crate) hunt: Option<String>,
}

/// Judges a scenario; `cut` is why it could not be finished.
pub(crate) fn judge(task: &Task, cut: Option<&str>) -> Judgement {
    judge_runs(task, (!task.is_finished()).then(|| cut.unwrap_or("the sweep ended early")))
}

/// Whether the checks over all seeds would pass if the scenario had no further run. Searches are not among them.
pub(crate) fn passes_over_seeds(task: &Task) -> bool {
    let is_search = |property: &str| property == SATURATION || property.starts_with(DEFECT_IS_FOUND);
    judge_runs(task, None).findings.iter().all(|finding| is_search(&finding.property))
}

/// Judges the runs so far; `cut` is why others are missing, if any are.
fn judge_runs(task: &Task, cut: Option<&str>) -> Judgement {
    let mut findings = Vec::new();
    let unfinished = cut.is_some();
    if let Some(cut) = cut {
        let detail = format!("only {} were made: {cut}", task.runs());
        let sentence = "Every requested run is executed.";
        findings.push(finding(Verdict::Inconclusive, COMPLETENESS, sentence, detail));
    }
    // Failing a `sometimes` or a statistic requires all seeds, although one occurrence satisfies a `sometimes` for
    // good. Without any result there is nothing to evaluate, and the crashed runs are already reported.
    let results: Vec<&RunResult> = task.sweep.results().collect();
    let happened = |result: &RunResult, id: &str| u64::from(result.sometimes.get(id) == Some(&true));
    let struck = |result: &RunResult, id: &str| result.faults.get(id).copied().unwrap_or(0);
    let Selected { sometimes, faults, thresholds, .. } = &task.scenario;
    let sometimes: Vec<Seen> = sometimes.iter().map(|demand| seen(demand, &results, happened)).collect();
    let faults: Vec<Seen> = faults.iter().map(|fault| seen(fault, &results, struck)).collect();
    let thresholds: Vec<Measured> =
        thresholds.iter().map(|threshold| measured(threshold, &results)).collect();
    if task.judged_over_seeds && !unfinished && !results.is_empty() {
        let seeds = results.len();
        findings.extend(never(&sometimes, &format!("it happened in none of {seeds} seeds; try more seeds")));
        findings.extend(never(&faults, &format!("the fault fired in none of {seeds} seeds; try more seeds")));
        findings.extend(thresholds.iter().filter_map(|measured| exceeded(measured, task.is_shard)));
        findings.extend(changed(&task.before, &results));
    }
    let items =
        if unfinished || task.failed_seeds().next().is_some() { Items::default() } else { items(task) };
    let (required, without_effect): (Vec<_>, _) =
        items.without_effect().cloned().partition(|item| task.requires_effect && !item.precautionary);
    findings.extend(required.iter().map(|item| ineffective(item, results.len())));
    if task.until_saturated && !unfinished {
        findings.extend(unsaturated(&results));
    }
    let hunt = task.hunt.as_ref().map(|hunt| hunted(task, hunt, unfinished, &mut findings));
    let has_held = task.failed_seeds().next().is_none();
    let steps = task.mutation.as_ref().filter(|_| has_held).map(Mutation::steps).unwrap_or_default();
    if !unfinished {
        findings.extend(unverified(&steps, task.is_shard));
    }
    for reported in &task.reported {
        if findings.iter().all(|it| (it.verdict, &it.property) != (reported.verdict, &reported.property)) {
            findings.push(reported.clone());
        }
    }

    let mut exit = Exit::Held;
    for done in task.sweep.done.values() {
        exit = exit.and(done.as_ref().map_or(Exit::Internal, RunResult::exit));
    }
    if let Some(hunt) = &task.hunt
        && hunt.done.values().any(Result::is_err)
    {
        exit = exit.and(Exit::Internal);
    }
    if task.mutation.as_ref().is_some_and(Mutation::has_crashed) {
        exit = exit.and(Exit::Internal);
    }
    for finding in &findings {
        exit = exit.and(finding.exit());
    }
    Judgement { exit, findings, without_effect, sometimes, faults, thresholds, steps, hunt }
}

/// A finding if fewer messages land than in the baseline, although no single scenario shows that.
pub(crate) fn judge_together(tasks: &[Task]) -> Option<Finding> {
    let landed = |task: &Task| {
        let Before::Known(before) = &task.before else { return None };
        let results = Vec::from_iter(task.sweep.results());
        let is_compared = task.judged_over_seeds && task.is_finished() && results.len() >= RUNS_MIN;
        Landed::of(before, &results).filter(|_| is_compared)
    };
    let all = Vec::from_iter(tasks.iter().filter_map(landed));
    let fallen = Landed::fallen_together(&all).filter(|_| !all.iter().any(Landed::has_fallen))?;
    let sentence = "As many messages land as in the baseline.";
    let detail = format!("in {}, {fallen}", counted_len(all.len(), "scenario"));
    Some(Finding { line: 0, ..finding(Verdict::Violated, BASELINE, sentence, detail) })
}

/// Whether the check over all seeds with this property was made on the whole sweep, and found nothing.
pub(crate) fn has_passed(task: &Task, property: &str) -> bool {
    let is_checked = match property {
        BASELINE => task.judged_over_seeds && task.mode.baseline,
        SATURATION => task.until_saturated,
        STEPS_ARE_NEEDED => task.mutation.is_some() && task.failed_seeds().next().is_none(),
        _ if property.starts_with(DEFECT_IS_FOUND) => task.hunt.is_some(),
        _ if items(task).all().any(|item| item.id == property) => {
            task.requires_effect && task.failed_seeds().next().is_none()
        }
        _ => task.judged_over_seeds,
    };
    let is_whole = task.is_finished() && !task.is_shard && task.results().next().is_some();
    is_checked && is_whole && judge(task, None).findings.iter().all(|finding| finding.property != property)
}

/// The ids of the checks over all seeds that were not made, because of `--seed` or a mode that changes the runs.
pub(crate) fn skipped_checks(task: &Task) -> Vec<&str> {
    if task.judged_over_seeds || task.scenario.canary.is_some() {
        return Vec::new();
    }
    let Selected { sometimes, faults, thresholds, .. } = &task.scenario;
    let demands = sometimes.iter().chain(faults).map(|demand| demand.id.as_str());
    demands.chain(thresholds.iter().map(|threshold| threshold.id.as_str())).collect()
}

/// A finding about the scenario as a whole, which has no line of its own.
fn finding(verdict: Verdict, property: &str, sentence: &str, detail: String) -> Finding {
    Finding { verdict, property: property.to_owned(), sentence: sentence.to_owned(), line: 1, detail }
}

/// The items of all runs together. They are complete only if every run has reached its end.
fn items(task: &Task) -> Items {
    task.sweep.results().flat_map(|result| result.items.all()).cloned().collect()
}

/// The finding for a required item that had no effect in so many runs.
fn ineffective(item: &Item, runs: usize) -> Finding {
    let sentence = format!("`{}` must have an effect or a case.", item.what);
    let why = item.why_not.as_deref().unwrap_or_default();
    let detail = format!("It had none in {}: {why}", counted_len(runs, "seed"));
    Finding { line: item.line, ..finding(Verdict::Inconclusive, &item.id, &sentence, detail) }
}

/// The finding for the steps that are neither shown to be needed nor declared precautions. A shard leaves those with
/// untried mistakes to `merge`.
fn unverified(steps: &[MutatedStep], is_shard: bool) -> Option<Finding> {
    let lacks_verdict = |step: &MutatedStep| step.without_verdict().next().is_some();
    let is_open = |step: &&MutatedStep| match step.need {
        Need::Unverified => true,
        Need::Undecided => !is_shard || lacks_verdict(step),
        Need::Needed | Need::Precaution | Need::Assertion => false,
    };
    let open = Vec::from_iter(steps.iter().filter(is_open));
    let line = open.first()?.line;

    let ids = Vec::from_iter(open.iter().map(|step| format!("`{}`", step.id))).join(", ");
    let mut sentences = vec![format!("That does not hold for {ids}.")];
    let remedies = open.iter().filter(|step| lacks_verdict(step)).filter_map(|step| step.advice.clone());
    sentences.extend(BTreeSet::from_iter(remedies));

    let sentence = "Every step must be shown to be needed, or have a `precaution`.";
    Some(Finding { line, ..finding(Verdict::Inconclusive, STEPS_ARE_NEEDED, sentence, sentences.join(" ")) })
}

/// The first threshold that this run violates, whatever other runs measure.
pub(crate) fn exceeded_in(run: &RunResult, thresholds: &[Threshold]) -> Option<Finding> {
    let findings = thresholds.iter().filter_map(|threshold| exceeded(&measured(threshold, &[run]), true));
    findings.into_iter().find(|finding| finding.verdict == Verdict::Violated)
}

/// In how many runs something happened, and how often.
fn seen(demand: &Demand, results: &[&RunResult], times: impl Fn(&RunResult, &str) -> u64) -> Seen {
    let times = results.iter().map(|result| times(result, &demand.id));
    let (runs, times) =
        times.filter(|times| *times > 0).fold((0, 0), |(runs, sum), times| (runs + 1, sum + times));
    Seen { id: demand.id.clone(), say: demand.say.clone(), line: demand.line, runs, times }
}

/// A finding for each thing that had to happen in some run, but never did.
fn never(demands: &[Seen], detail: &str) -> impl Iterator<Item = Finding> {
    demands.iter().filter(|demand| demand.runs == 0).map(move |demand| Finding {
        verdict: Verdict::Inconclusive,
        property: demand.id.clone(),
        sentence: demand.say.clone(),
        line: demand.line,
        detail: detail.to_owned(),
    })
}

/// A search that found nothing, and ended before it was saturated.
fn unsaturated(results: &[&RunResult]) -> Option<Finding> {
    let coverage = Coverage::of(results.iter().copied());
    let what = if coverage.seen == 0 { "no fault was injected" } else { "coverage is not saturated" };
    let sentence = "Faults are injected, and more seeds would rarely inject one in a new situation.";
    let detail = format!("{what} in {} seeds", results.len());
    (!coverage.saturated && results.iter().all(|result| result.verdict == Verdict::Held))
        .then(|| finding(Verdict::Inconclusive, SATURATION, sentence, detail))
}

/// Describes the outcome of the search for a planted defect.
fn hunted(task: &Task, hunt: &Hunt, unfinished: bool, findings: &mut Vec<Finding>) -> String {
    let defect = &hunt.planted.defect;
    let expected = hunt.planted.property.as_deref().unwrap_or("a failure of any kind");
    let seeds = hunt.done.len();
    let mut wrong = |detail: String| {
        let sentence = format!("Without the guard {defect} this scenario fails, reported as {expected}.");
        findings.push(finding(Verdict::Violated, DEFECT_IS_FOUND, &sentence, detail.clone()));
        detail
    };
    let Some(seed) = hunt.end() else {
        return if unfinished {
            format!("{defect} not found so far, in {seeds} seeds")
        } else {
            wrong(format!("{defect} was not found in {seeds} seeds"))
        };
    };
    let Ok(result) = &hunt.done[&seed] else {
        return format!("the run with {defect} aborted at seed {seed}");
    };
    let seen = result.failure.as_ref().map_or("nothing", |failure| failure.property.as_str());
    if !hunt.is_find(result) {
        return wrong(format!(
            "{defect} was reported as {seen} at seed {seed}, which is wrong: expected {expected}"
        ));
    }
    findings.extend(found_late(hunt).filter(|_| !unfinished));
    let mut clause = format!("{defect} found at seed {seed} as {seen}");
    if task.scenario.canary.is_some() {
        let control = task.sweep.results().filter(|result| result.verdict == Verdict::Held).count();
        let (first, last) = (hunt.done.keys().next(), hunt.done.keys().next_back());
        let (first, last) = (first.unwrap_or(&seed), last.unwrap_or(&seed));
        clause.push_str(&if control == seeds {
            format!("; without it {first}..{last} held")
        } else {
            format!("; without it only {control} of {seeds} seeds held")
        });
    }
    clause
}

/// A defect that took far more seeds to find than its canary records.
fn found_late(hunt: &Hunt) -> Option<Finding> {
    let (defect, median, seeds) = (&hunt.planted.defect, hunt.median_seeds?, count(hunt.done.len()));
    let allowed = (2 * median).max(HUNT_SEEDS_MIN);
    let sentence = "A planted defect is not much harder to find than its canary records.";
    let detail =
        format!("{defect} took {seeds} seeds to find, expected at most {allowed} for a median of {median}");
    (seeds > allowed).then(|| finding(Verdict::Violated, "defect-is-found-soon", sentence, detail))
}

fn measured(threshold: &Threshold, results: &[&RunResult]) -> Measured {
    let sorted = |key: &str| {
        let values = results
            .iter()
            .filter_map(|result| result.thresholds.get(key).or_else(|| result.thresholds.get(&threshold.id)));
        let mut values = Vec::from_iter(values.flatten().copied());
        values.sort_unstable();
        values
    };
    // A gauge's lowest values must meet the lower bound, and then its highest ones the upper bound.
    let mut samples = sorted(&lowest_key(&threshold.id));
    if threshold.max.is_some() && statistic(threshold.stat, &samples) >= threshold.min.map(bound) {
        samples = sorted(&threshold.id);
    }
    Measured {
        id: threshold.id.clone(),
        say: threshold.say.clone(),
        line: threshold.place.line,
        metric: threshold.metric.name().to_owned(),
        stat: threshold.stat.name().to_owned(),
        value: statistic(threshold.stat, &samples),
        samples: count(samples.len()),
        min: threshold.min.map(bound),
        max: threshold.max.map(bound),
        is_time: threshold.metric.is_time(),
    }
}

/// In a shard, only an extreme beyond its bound is a violation. The other shards may move any other statistic back.
fn exceeded(measured: &Measured, is_shard: bool) -> Option<Finding> {
    let Measured { metric, stat, samples, .. } = measured;
    let unit = if measured.is_time { " ms" } else { "" };
    let (verdict, detail) = match measured.value {
        None => (Verdict::Inconclusive, "no run has a value for it".to_owned()),
        Some(value) => {
            let below = measured.min.filter(|min| value < *min).map(|min| ("at least", min));
            let above = measured.max.filter(|max| value > *max).map(|max| ("at most", max));
            let (side, bound) = below.or(above)?;
            let found = format!("{stat} of {metric} over {} is {value}{unit}", counted(*samples, "sample"));
            let extreme = if below.is_some() { Stat::Min } else { Stat::Max };
            let verdict =
                if is_shard && stat != extreme.name() { Verdict::Inconclusive } else { Verdict::Violated };
            (verdict, format!("{found}, expected {side} {bound}{unit}"))
        }
    };
    Some(Finding { line: measured.line, ..finding(verdict, &measured.id, &measured.say, detail) })
}

/// A finding if the rates differ from the baseline.
fn changed(before: &Before, results: &[&RunResult]) -> Option<Finding> {
    let runs = timed(results).len();
    let (verdict, detail) = match before {
        Before::Unasked => return None,
        Before::Missing => (
            Verdict::Inconclusive,
            "the baseline has no entry with the name, title and mode of this scenario".to_owned(),
        ),
        Before::Known(_) if runs < RUNS_MIN => {
            (Verdict::Inconclusive, format!("a comparison needs {RUNS_MIN} runs, but there are {runs}"))
        }
        Before::Known(before) => (Verdict::Violated, before.compare(results).join(CHANGE_SEPARATOR)),
    };
    let sentence = "The rates and the activity of nodes match the baseline.";
    (!detail.is_empty()).then(|| finding(verdict, BASELINE, sentence, detail))
}

/// A statistic of sorted samples by nearest rank: always a value that was measured.
fn statistic(stat: Stat, sorted: &[u64]) -> Option<u64> {
    let percent = match stat {
        Stat::Min => 0,
        Stat::P50 => 50,
        Stat::P90 => 90,
        Stat::P99 => 99,
        Stat::Max => 100,
    };
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied()
}

#[cfg(test)]
mod tests {
    use zipnet_reports_format::Counts;
    use zipnet_reports_format::baseline::{Baseline, Baselines};

    use super::*;
    use crate::sweep::Options;
    use crate::sweep::choice::{Choice, Shard};
    use crate::sweep::process::{Broken, Job, Outcome};
    use crate::sweep::selection::Planted;
    use crate::sweep::tests::{canary, failed, options, plain, result, run_all, run_next};

    fn drive(scenario: Selected, options: &Options, run: impl FnMut(&Job) -> RunResult) -> Judgement {
        let mut task = Task::new(scenario, options);
        run_all(&mut task, run);
        judge(&task, None)
    }

    fn demand(id: &str) -> Demand {
        Demand { id: id.into(), say: "It must happen.".into(), line: 9 }
    }

    #[test]
    fn a_sweep_is_compared_with_an_earlier_one() {
        let run = |messages: u64, seed: u64| {
            let counts = Counts { messages: messages + seed, ..Counts::default() };
            RunResult { counts, ..result(seed, Verdict::Held) }
        };
        let drive = |options: &Options, messages| drive(plain(), options, |job| run(messages, job.seed));
        let earlier: Vec<RunResult> = (0..20).map(|seed| run(500, seed)).collect();
        let baseline = Baseline::of(&plain().name, &earlier.iter().collect::<Vec<_>>());
        let mut known = Baselines::default();
        known.put(&plain().stored_names, baseline.unwrap());
        let options = Options { baselines: Some(known), ..options() };
        assert_eq!(drive(&options, 500).findings, []);
        let more = drive(&options, 900);
        assert_eq!((more.exit, more.findings[0].property.as_str()), (Exit::Violated, "baseline"));
        let unknown = Options { baselines: Some(Baselines::default()), ..options };
        assert_eq!(drive(&unknown, 500).exit, Exit::Inconclusive);
    }

    #[test]
    fn a_loss_too_small_for_one_scenario_fails_the_whole_sweep() {
        let run = |messages_lost: u64, seed| {
            let counts = Counts { messages_landed: 30 - messages_lost, messages_lost, ..Counts::default() };
            RunResult { counts, ..result(seed, Verdict::Held) }
        };
        let earlier =
            Vec::from_iter((0..20_u64).map(|seed| run(if seed.is_multiple_of(4) { 4 } else { 0 }, seed)));
        let mut known = Baselines::default();
        known.put(&plain().stored_names, Baseline::of(&plain().name, &Vec::from_iter(&earlier)).unwrap());
        let options = Options { baselines: Some(known), ..options() };
        let judged = |lost| {
            let tasks = [(); 10].map(|()| {
                let mut task = Task::new(plain(), &options);
                run_all(&mut task, |job| run(lost, job.seed));
                task
            });
            (judge(&tasks[0], None).exit, judge_together(&tasks).map(|finding| finding.detail))
        };
        let detail = "in 10 scenarios, 90.0% of messages landed, before 96.7%".to_owned();
        assert_eq!(
            [1, 3, 9].map(judged),
            [(Exit::Held, None), (Exit::Held, Some(detail)), (Exit::Violated, None)]
        );
    }

    #[test]
    fn the_gravest_run_decides() {
        for (verdicts, expected) in [
            (vec![Verdict::Held], Exit::Held),
            (vec![Verdict::Held, Verdict::Inconclusive], Exit::Inconclusive),
            (vec![Verdict::Inconclusive, Verdict::NotConverged], Exit::NotConverged),
            (vec![Verdict::Violated, Verdict::NotConverged], Exit::Violated),
            (vec![Verdict::Violated, Verdict::Diverged, Verdict::Held], Exit::Violated),
            (vec![Verdict::Diverged, Verdict::NotConverged], Exit::Diverged),
        ] {
            let judgement = drive(plain(), &options(), |job| {
                let index = usize::try_from(job.seed).unwrap() % verdicts.len();
                result(job.seed, verdicts[index])
            });
            assert_eq!(judgement.exit, expected, "{verdicts:?}");
            assert!(judgement.findings.is_empty());
        }
    }

    #[test]
    fn a_broken_run_outranks_all_but_a_violation() {
        for (other, expected) in [
            (failed(0, "agreement"), Exit::Violated),
            (result(0, Verdict::NotConverged), Exit::Internal),
            (result(0, Verdict::Held), Exit::Internal),
        ] {
            let mut task = Task::new(plain(), &options());
            run_next(&mut task, other);
            let job = task.next(0).unwrap();
            let broken = Broken { what: "killed".into(), said: String::new(), reproduce: String::new() };
            task.take(&job, Outcome::Broken(broken));
            assert_eq!(judge(&task, None).exit, expected);
        }
    }

    #[test]
    fn what_must_happen_in_some_seed_makes_a_sweep_inconclusive_if_it_never_does() {
        let scenario = || Selected { sometimes: vec![demand("abandoned")], ..plain() };
        let happens = |seed, when: Option<u64>| RunResult {
            sometimes: [("abandoned".to_owned(), Some(seed) == when)].into(),
            ..result(seed, Verdict::Held)
        };
        let never = drive(scenario(), &options(), |job| happens(job.seed, None));
        assert_eq!((never.exit, never.findings[0].line), (Exit::Inconclusive, 9));
        let once = drive(scenario(), &options(), |job| happens(job.seed, Some(19)));
        assert_eq!(once.exit, Exit::Held);
        let single = Options { seeds: Choice::One(3), ..options() };
        assert_eq!(drive(scenario(), &single, |job| happens(job.seed, None)).exit, Exit::Held);
    }

    #[test]
    fn a_fault_that_never_fired_makes_a_sweep_inconclusive() {
        let scenario = || Selected { faults: vec![demand("crash")], ..plain() };
        let fires = |seed, times| RunResult {
            faults: [("crash".to_owned(), times)].into(),
            ..result(seed, Verdict::Held)
        };
        assert_eq!(drive(scenario(), &options(), |job| fires(job.seed, 0)).exit, Exit::Inconclusive);
        assert_eq!(
            drive(scenario(), &options(), |job| result(job.seed, Verdict::Held)).exit,
            Exit::Inconclusive
        );
        assert_eq!(drive(scenario(), &options(), |job| fires(job.seed, job.seed / 19)).exit, Exit::Held);
    }

    #[test]
    fn an_item_without_effect_fails_only_a_whole_sweep() {
        let judged = |options: &Options, precautionary, effective_seed| {
            let judgement = drive(plain(), options, |job| {
                let why_not = (job.seed != effective_seed).then(|| "it was running".to_owned());
                let item = Item { precautionary, ..Item::new("step", "do.start", 9, why_not) };
                RunResult { items: Items::from_iter([item]), ..result(job.seed, Verdict::Held) }
            });
            (judgement.exit, judgement.without_effect.len())
        };
        let (warned, never) = ((Exit::Held, 1), u64::MAX);
        assert_eq!(judged(&options(), false, never), (Exit::Inconclusive, 0));
        assert_eq!(judged(&options(), true, never), warned);
        for whole in [options(), Options { event_budget: Some(1), ..options() }] {
            assert_eq!(judged(&whole, false, 7), (Exit::Held, 0));
        }
        let shard = Options { shard: Shard { index: 0, count: 2 }, ..options() };
        for part in [shard, Options { seeds: Choice::One(3), ..options() }] {
            assert_eq!(judged(&part, false, 7), warned);
        }
    }

    #[test]
    fn a_sweep_that_was_cut_is_inconclusive_and_keeps_what_it_found() {
        let mut task = Task::new(plain(), &options());
        run_next(&mut task, result(0, Verdict::Held));
        let cut = judge(&task, Some("the wall budget was used up"));
        assert_eq!(cut.exit, Exit::Inconclusive);
        assert!(cut.findings[0].detail.contains("only 1 were made: the wall budget was used up"));
        run_next(&mut task, failed(1, "agreement"));
        assert_eq!(judge(&task, None).exit, Exit::Violated);
    }

    #[test]
    fn a_last_run_that_was_cut_is_not_made() {
        let single = Options { seeds: Choice::One(3), ..options() };
        let mut task = Task::new(plain(), &single);
        let job = task.next(0).unwrap();
        task.take(&job, Outcome::Cut);
        assert!(task.next(0).is_none() && !task.is_finished());
        assert_eq!(judge(&task, Some("the sweep was interrupted")).exit, Exit::Inconclusive);
    }

    #[test]
    fn a_canary_must_be_found_under_its_own_name_and_be_quiet_without_its_defect() {
        let hunt = |seen: &'static str, control: Verdict| {
            drive(canary(), &options(), move |job| match (&job.defect, job.seed) {
                (Some(_), 3) if !seen.is_empty() => failed(3, seen),
                (Some(_), seed) => result(seed, Verdict::Held),
                (None, seed) => result(seed, control),
            })
        };
        let found = hunt("agreement", Verdict::Held);
        assert_eq!(found.exit, Exit::Held);
        assert_eq!(
            found.hunt.as_deref(),
            Some("broadcast-from-log found at seed 3 as agreement; without it 0..3 held")
        );
        let wrong = hunt("durability", Verdict::Held);
        assert_eq!(wrong.exit, Exit::Violated);
        assert!(wrong.hunt.unwrap().contains("reported as durability at seed 3, which is wrong"));
        let missed = hunt("", Verdict::Held);
        assert_eq!(missed.exit, Exit::Violated);
        assert!(missed.hunt.unwrap().contains("was not found in 50 seeds"));
        assert_eq!(hunt("agreement", Verdict::Violated).exit, Exit::Violated);
    }

    #[test]
    fn a_canary_may_take_twice_its_median_or_the_floor() {
        for (median, needed, expected) in
            [(1, 10, Exit::Held), (1, 11, Exit::Violated), (15, 30, Exit::Held), (15, 31, Exit::Violated)]
        {
            let scenario = Selected { median_seeds: Some(median), ..canary() };
            let judgement = drive(scenario, &options(), |job| match job.defect {
                Some(_) if job.seed + 1 == needed => failed(job.seed, "agreement"),
                Some(_) | None => result(job.seed, Verdict::Held),
            });
            assert_eq!(judgement.exit, expected, "{needed} seeds for a median of {median}");
        }
    }

    #[test]
    fn a_misuse_must_fail_without_its_guard() {
        let planted = Planted { defect: "log-yields".into(), property: None };
        let misuse = || Selected { control: Some(planted.clone()), ..plain() };
        let with_control = Options { control: true, ..options() };
        let fails = drive(misuse(), &with_control, |job| match job.defect {
            Some(_) => failed(job.seed, "agreement"),
            None => result(job.seed, Verdict::Held),
        });
        assert_eq!(
            (fails.exit, fails.hunt.as_deref()),
            (Exit::Held, Some("log-yields found at seed 0 as agreement"))
        );
        let holds = drive(misuse(), &with_control, |job| result(job.seed, Verdict::Held));
        assert_eq!(holds.exit, Exit::Violated);
    }

    #[test]
    fn a_shard_violates_a_threshold_only_if_the_whole_sweep_must() {
        let verdict = |stat: Stat, is_shard| {
            let (text, stat) = (String::new, stat.name().to_owned());
            let (value, min, max) = (Some(9), None, Some(5));
            let measured = Measured {
                id: text(),
                say: text(),
                line: 1,
                metric: text(),
                stat,
                value,
                samples: 1,
                min,
                max,
                is_time: false,
            };
            exceeded(&measured, is_shard).unwrap().verdict
        };
        assert_eq!([verdict(Stat::Max, true), verdict(Stat::P50, false)], [Verdict::Violated; 2]);
        assert_eq!([verdict(Stat::Min, true), verdict(Stat::P50, true)], [Verdict::Inconclusive; 2]);
    }

    #[test]
    fn a_statistic_is_a_value_that_was_measured() {
        let samples: Vec<u64> = (1..=200).collect();
        for (stat, expected) in
            [(Stat::Min, 1), (Stat::P50, 100), (Stat::P90, 180), (Stat::P99, 198), (Stat::Max, 200)]
        {
            assert_eq!(statistic(stat, &samples), Some(expected), "{}", stat.name());
            assert_eq!(statistic(stat, &[7]), Some(7));
            assert_eq!(statistic(stat, &[]), None);
        }
    }
}
