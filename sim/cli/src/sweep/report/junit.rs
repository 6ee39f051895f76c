//! A scenario as a JUnit test suite, with a case for each seed.

use zipnet_reports::{Case, Outcome as CaseOutcome, Suite};
use zipnet_reports_format::words::{counted, one_line};
use zipnet_reports_format::{Finding, RunResult, Seconds, Verdict};

use super::failure;
use crate::sweep::judge::{Judgement, skipped_checks};
use crate::sweep::process::Broken;
use crate::sweep::task::Task;
use crate::sweep::{Options, traces};

/// The test suite of a scenario.
pub(super) fn suite(task: &Task, judgement: &Judgement, options: &Options) -> Suite {
    let mut cases: Vec<Case> =
        task.sweep.done.iter().map(|(seed, done)| case(task, *seed, done.as_ref(), options)).collect();
    if let Some(hunt) = &task.hunt {
        let wall = hunt.done.values().filter_map(|done| done.as_ref().ok()).map(|result| result.wall_s).sum();
        let broken = hunt.done.values().find_map(|done| done.as_ref().err());
        let outcome = match broken {
            Some(broken) => CaseOutcome::Broken { message: broken.what.clone(), text: broken.said.clone() },
            None if hunt.is_found() => CaseOutcome::Passed,
            None => CaseOutcome::Skipped { message: "judged over all seeds".to_owned() },
        };
        let properties = judgement.hunt.iter().map(|clause| ("hunt".to_owned(), clause.clone())).collect();
        let name = format!("without {}", hunt.planted.defect);
        cases.push(Case { name, outcome, wall, properties, attachment: None });
    }
    if task.left_out > 0 {
        let message = format!("the event budget left out {}", counted(task.left_out, "run"));
        let (name, outcome) = ("further seeds".to_owned(), CaseOutcome::Skipped { message });
        cases.push(Case { name, outcome, wall: Seconds::ZERO, properties: Vec::new(), attachment: None });
    }
    let verdict =
        judgement.findings.iter().fold(Verdict::Held, |verdict, finding| verdict.and(finding.verdict));
    let outcome = match judgement.findings.first() {
        None if !skipped_checks(task).is_empty() => CaseOutcome::Skipped {
            message: "these checks need --seeds, and a simulation of the unchanged scenario".to_owned(),
        },
        None => CaseOutcome::Passed,
        Some(first) => CaseOutcome::Failed {
            verdict,
            message: one_line(&first.to_string()),
            text: judgement.findings.iter().map(Finding::to_string).collect::<Vec<_>>().join("\n"),
        },
    };
    let name = "over all seeds".to_owned();
    cases.push(Case { name, outcome, wall: Seconds::ZERO, properties: Vec::new(), attachment: None });
    Suite { name: task.scenario.path.clone(), cases }
}

/// The test suite of a sweep that has failed as a whole: by these findings, or else for this reason.
pub(super) fn of_whole(findings: &[Finding], reason: String) -> Suite {
    let (verdict, message) =
        findings.first().map_or((Verdict::Inconclusive, reason), |first| (first.verdict, first.to_string()));
    let (name, outcome) =
        ("all scenarios".to_owned(), CaseOutcome::Failed { verdict, text: message.clone(), message });
    let case = Case { name, outcome, wall: Seconds::ZERO, properties: Vec::new(), attachment: None };
    Suite { name: "the whole sweep".to_owned(), cases: vec![case] }
}

fn case(task: &Task, seed: u64, done: Result<&RunResult, &Broken>, options: &Options) -> Case {
    let name = format!("seed {seed}");
    let result = match done {
        Ok(result) => result,
        Err(broken) => {
            let outcome = CaseOutcome::Broken { message: broken.what.clone(), text: broken.said.clone() };
            let properties = vec![("command".to_owned(), broken.reproduce.clone())];
            return Case { name, outcome, wall: Seconds::ZERO, properties, attachment: None };
        }
    };
    let outcome = if result.verdict == Verdict::Held {
        CaseOutcome::Passed
    } else {
        let message = result
            .failure
            .as_ref()
            .map(|failure| format!("{}: {}", failure.property, one_line(&failure.sentence)));
        CaseOutcome::Failed {
            verdict: result.verdict,
            message: message.unwrap_or_else(|| result.verdict.to_string()),
            text: failure::unwrapped(result),
        }
    };
    let mut properties = vec![
        ("seed".to_owned(), result.seed.to_string()),
        ("chain".to_owned(), result.chain.clone()),
        ("events".to_owned(), result.events.to_string()),
        ("simulated_s".to_owned(), result.simulated_s.to_string()),
        ("build".to_owned(), result.build.clone()),
        ("text".to_owned(), result.text.clone()),
    ];
    properties.extend(result.failure.iter().map(|failure| ("command".to_owned(), failure.reproduce.clone())));
    properties.extend(result.warnings.iter().map(|(kind, text)| (format!("warning:{kind}"), text.clone())));
    properties
        .extend(result.upgrade.iter().map(|it| ("upgrade".to_owned(), format!("{} to {}", it.from, it.to))));
    if let Some(previous) = &result.previous_release {
        properties.push(("previous_release".to_owned(), previous.commit.clone()));
        properties.extend(crate::about::build().commit.iter().map(|it| ("commit".to_owned(), it.clone())));
        properties
            .push(("unjudged".to_owned(), Vec::from_iter(previous.unjudged.iter().cloned()).join(", ")));
        properties.extend(previous.waived.iter().map(|it| ("waived".to_owned(), it.clone())));
    }
    if result.live || !result.not_controlled.is_empty() {
        properties.push(("not_controlled".to_owned(), result.not_controlled.join(", ")));
    }
    let trace = traces::written(options, task, result);
    let attachment = trace.map(|trace| trace.display().to_string());
    Case { name, outcome, wall: result.wall_s, properties, attachment }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::choice::Choice;
    use crate::sweep::judge::judge;
    use crate::sweep::selection::{Demand, Selected};
    use crate::sweep::tests::{failed, options, plain, result, run_all};

    #[test]
    fn a_suite_has_a_case_for_each_seed_and_one_for_all() {
        let mut task = Task::new(plain(), &options());
        run_all(&mut task, |job| {
            if job.seed == 3 { failed(3, "agreement") } else { result(job.seed, Verdict::Held) }
        });
        let suite = suite(&task, &judge(&task, None), &options());
        assert_eq!(suite.cases.len(), 21);
        let failures = suite.cases.iter().filter(|case| case.outcome != CaseOutcome::Passed);
        assert_eq!(failures.map(|case| case.name.as_str()).collect::<Vec<_>>(), ["seed 3"]);
    }

    #[test]
    fn a_check_over_all_seeds_that_was_not_made_has_not_passed() {
        let options = Options { seeds: Choice::One(0), ..options() };
        let demand = Demand { id: "repeat".into(), say: "A round is repeated.".into(), line: 1 };
        let mut task = Task::new(Selected { sometimes: vec![demand], ..plain() }, &options);
        run_all(&mut task, |job| result(job.seed, Verdict::Held));
        let cases = suite(&task, &judge(&task, None), &options).cases;
        assert!(matches!(cases[1].outcome, CaseOutcome::Skipped { .. }), "{}", cases[1].name);
    }
}
