//! Scenarios and results for the tests of a sweep.

use std::collections::BTreeMap;

use zipnet_reports_format::{Counts, Failure, RunResult, Seconds, Verdict};

use super::Options;
use super::process::{Job, Outcome, Part};
use super::selection::{Planted, Selected};
use super::task::Task;

pub(crate) fn options() -> Options {
    Options { jobs: 1, ..Options::default() }
}

/// Runs a task one job after the other; returns which seeds were run for what.
pub(crate) fn run_all(task: &mut Task, mut run: impl FnMut(&Job) -> RunResult) -> Vec<(Part, u64)> {
    let mut made = Vec::new();
    while let Some(job) = task.next(0) {
        made.push((job.part, job.seed));
        task.take(&job, Outcome::Finished(Box::new(run(&job))));
    }
    assert!(task.is_finished());
    made
}

/// Finishes the next job of a task with this result.
pub(crate) fn run_next(task: &mut Task, result: RunResult) {
    let job = task.next(0).expect("a job is waiting");
    task.take(&job, Outcome::Finished(Box::new(result)));
}

pub(crate) fn plain() -> Selected {
    Selected {
        path: "scenarios/runbooks/sample.toml".into(),
        text: "".into(),
        name: "runbooks/sample".into(),
        trace_stem: "runbooks-sample".into(),
        stored_names: vec!["runbooks/sample".into()],
        title: "Sample".into(),
        tags: Vec::new(),
        seeds: Vec::new(),
        has_messages: true,
        has_upgrade: false,
        canary: None,
        median_seeds: None,
        control: None,
        sometimes: Vec::new(),
        faults: Vec::new(),
        thresholds: Vec::new(),
    }
}

pub(crate) fn canary() -> Selected {
    let planted = Planted { defect: "broadcast-from-log".into(), property: Some("agreement".into()) };
    Selected { canary: Some(planted), ..plain() }
}

pub(crate) fn result(seed: u64, verdict: Verdict) -> RunResult {
    RunResult {
        scenario: plain().path,
        text: String::new(),
        build: String::new(),
        title: plain().title,
        seed,
        defect: None,
        live: false,
        upgrade: None,
        previous_release: None,
        verdict,
        chain: blake3::hash(&seed.to_le_bytes()).to_hex().to_string(),
        events: 1_000,
        nodes: 7,
        simulated_s: Seconds::from_millis(60_000),
        cpu_s: Seconds::from_millis(100),
        wall_s: Seconds::from_millis(110),
        repeated: false,
        unlinked: false,
        lingered_s: Seconds::ZERO,
        warnings: BTreeMap::new(),
        sent: BTreeMap::new(),
        idle_sent: BTreeMap::new(),
        waived: [].into(),
        items: zipnet_reports_format::Items::default(),
        strict: false,
        activity: BTreeMap::new(),
        counts: Counts::default(),
        faults: [].into(),
        sometimes: [].into(),
        thresholds: [].into(),
        crowds: BTreeMap::new(),
        verdicts: zipnet_reports_format::delivery::Verdicts::default(),
        delivery: None,
        checked: BTreeMap::new(),
        steps: Vec::new(),
        not_controlled: Vec::new(),
        resigned_operators: [].into(),
        mild_faults: [].into(),
        failure: None,
        checkpoints: Vec::new(),
        choices: Vec::new(),
        situations: [].into(),
        draws: [].into(),
        tuning: [].into(),
        strike: None,
        window: Vec::new(),
        statuses: BTreeMap::new(),
    }
}

pub(crate) fn failed(seed: u64, property: &str) -> RunResult {
    let failure = Failure {
        property: property.to_owned(),
        event: 999,
        at_s: Seconds::from_millis(41_310),
        node: Some("server-2".into()),
        sentence: "It must hold.".into(),
        file: plain().path,
        line: 79,
        class: zipnet_reports_format::Class::default(),
        events: Vec::new(),
        detail: "found, it did not".into(),
        reproduce: format!("zipnet-sim run {} --seed {seed}", plain().path),
    };
    RunResult { failure: Some(failure), ..result(seed, Verdict::Violated) }
}
