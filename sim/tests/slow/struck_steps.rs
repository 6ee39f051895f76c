//! Injects one fault into a step of a procedure that changes the committee: a server, the leader or the aggregator
//! loses power or is killed, partitioned or frozen, and then recovers. The procedure must finish, and rounds must
//! continue.
//!
//! By default a sample of the cases runs once, and with `ZIPNET_FULL_SEARCH=1` all of them do. `ZIPNET_STRUCK_SEEDS`
//! runs every step with that many seeds, varying the target. `ZIPNET_STRUCK_ONLY` selects the cases that contain its
//! text: `ZIPNET_STRUCK_SEEDS=100 ZIPNET_STRUCK_ONLY=03-add cargo test --test slow struck_steps::`.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zipnet_scenarios_format::verbs::Check;
use zipnet_scenarios_format::words::DiskFate;
use zipnet_sim_engine::strike::{self, Case, Trouble};

use super::parallel::in_parallel;
use crate::folder::Folder;
use crate::support::{Said, is_full_search, json_runs, read_scenario, root, scratch, shipped, simulator};

/// The procedures.
const PROCEDURES: [&str; 15] = [
    "runbooks/02-rolling-restart.toml",
    "runbooks/02-rolling-restart-client-floor.toml",
    "runbooks/03-add-server.toml",
    "runbooks/04-remove-server.toml",
    "runbooks/05-rotate-long-term-key.toml",
    "runbooks/06-rotate-committee-secret.toml",
    "runbooks/06-rotate-committee-secret-open.toml",
    "runbooks/07-change-round-parameters.toml",
    "runbooks/08-rebuild-tdx-image.toml",
    "runbooks/10-patch-upgrade.toml",
    "runbooks/15-replace-the-aggregator.toml",
    "runbooks/16-server-dead-for-good.toml",
    "runbooks/17-replace-a-disk.toml",
    "regressions/announced-then-dead.toml",
    "faults/first-server-gone.toml",
];

/// A case of one of the procedures.
#[derive(Clone, Debug)]
struct Struck {
    procedure: &'static str,
    step: String,
    case: Case,
}

/// Every step of every procedure, paired with each possible target.
fn cases() -> Vec<Struck> {
    let of = |name: &'static str| {
        let scenario = read_scenario(&shipped(name));
        let cases = strike::cases(&scenario).into_iter();
        cases.map(move |case| Struck { procedure: name, step: scenario.steps[case.step].id.clone(), case })
    };
    PROCEDURES.into_iter().flat_map(of).collect()
}

/// The result of a run: how often the fault fired, or else how to reproduce the failure.
fn outcome(folder: &Path, struck: &Struck, seed: u64) -> (Trouble, Result<u64, String>) {
    let Struck { procedure: of, step, case } = struck;
    let (trouble, scenario) = strike::struck(&read_scenario(&shipped(of)), case, seed);
    let text = scenario.to_toml();
    let name = Path::new(of).file_stem().unwrap().display();
    let victim = case.victim.to_string().replace(':', "-");
    let path = folder.join(format!("{name}.{step}.{victim}.{seed}.toml"));
    std::fs::write(&path, &text).unwrap();
    let file = path.display().to_string();
    let arguments =
        ["run", &file, "--seed", &seed.to_string(), "--format", "json", "--check-determinism", "0"];
    let Said { code, out: lines, .. } = Said::of(simulator().args(arguments));
    let Some(run) = json_runs(&lines).pop() else {
        return (trouble, Err(format!("{struck:?} {trouble:?} seed {seed}: no result\n{lines}")));
    };
    if code == 0 {
        std::fs::remove_file(&path).unwrap();
        return (trouble, Ok(run["faults"][strike::ID].as_u64().unwrap()));
    }
    let failure = &run["failure"];
    let what = format!(
        "{} in {}: {}\n    zipnet-sim run {file} --seed {seed}",
        run["verdict"], failure["property"], failure["detail"]
    );
    (trouble, Err(format!("{of}: {step} of {}, {trouble:?}\n    {what}\n{text}", case.victim)))
}

/// Executes these runs in parallel, and counts for each kind of fault the runs in which it fired.
fn sweep(name: &str, runs: &[(Struck, u64)]) -> BTreeMap<Trouble, usize> {
    let folder = scratch(name);
    let outcomes = in_parallel(runs.iter(), |(case, seed)| outcome(&folder, case, *seed));
    let (mut came, mut failures) = (BTreeMap::new(), Vec::new());
    for (trouble, outcome) in outcomes {
        match outcome {
            Ok(times) => *came.entry(trouble).or_default() += usize::from(times > 0),
            Err(failure) => failures.push(failure),
        }
    }
    assert!(failures.is_empty(), "{} of {}:\n{}", failures.len(), runs.len(), failures.join("\n"));
    came
}

/// The runs that `ZIPNET_STRUCK_SEEDS` and `ZIPNET_STRUCK_ONLY` ask for, if any.
#[expect(clippy::disallowed_methods, reason = "selects the runs, and changes none of them")]
fn requested() -> Option<Vec<(Struck, u64)>> {
    let seeds: u64 = std::env::var("ZIPNET_STRUCK_SEEDS").ok()?.parse().unwrap();
    let only = std::env::var("ZIPNET_STRUCK_ONLY").unwrap_or_default();
    let mut steps: BTreeMap<_, Vec<Struck>> = BTreeMap::new();
    for case in cases().into_iter().filter(|case| format!("{case:?}").contains(&only)) {
        steps.entry((case.procedure, case.step.clone())).or_default().push(case);
    }
    let runs = steps.into_values().flat_map(|cases| (1_000..1_000 + seeds).zip(cases.into_iter().cycle()));
    Some(runs.map(|(seed, case)| (case, seed)).collect())
}

/// Executes evenly spaced runs, and then more until every kind of fault has fired.
fn sweep_a_sample(runs: &[(Struck, u64)]) {
    let sample: Vec<_> = runs.iter().skip(1).step_by(21).cloned().collect();
    let came = sweep("struck-steps", &sample);
    for missing in Trouble::ALL.into_iter().filter(|trouble| came.get(trouble).is_none_or(|runs| *runs == 0))
    {
        let draws_it = |(struck, seed): &&(Struck, u64)| {
            strike::struck(&read_scenario(&shipped(struck.procedure)), &struck.case, *seed).0 == missing
        };
        let mut more = runs.iter().filter(draws_it);
        let has_come = more.any(|run| sweep("struck-steps", std::slice::from_ref(run))[&missing] > 0);
        assert!(has_come, "{missing:?} never comes");
    }
}

#[test]
fn procedures_end_whoever_is_struck_in_whichever_step() {
    if let Some(runs) = requested() {
        assert!(!runs.is_empty(), "no case is chosen");
        sweep("struck-steps", &runs);
        return;
    }
    let runs: Vec<(Struck, u64)> = cases().into_iter().zip(0..).collect();
    let steps: BTreeSet<_> = runs.iter().map(|(case, _)| (case.procedure, case.step.clone())).collect();
    assert!(steps.len() > 50 && runs.len() > 150, "{} {}", steps.len(), runs.len());
    if !is_full_search() {
        sweep_a_sample(&runs);
        return;
    }
    let came = sweep("struck-steps", &runs);
    assert_eq!(came.len(), Trouble::ALL.len(), "{came:?}");
    let all: usize = came.values().sum();
    assert!(all * 10 > runs.len() * 6, "the trouble hardly ever comes: {came:?}");
    assert!(came.values().all(|times| *times > 10), "{came:?}");
}

#[test]
fn a_leaving_server_that_loses_power_after_its_announcement_need_not_exit_cleanly() {
    for hardened in [false, true] {
        let mut scenario = read_scenario(&shipped("runbooks/05-rotate-long-term-key-open.toml"));
        scenario.hardened = hardened;

        for (victim, is_checked) in [("server-2", true), ("server-3", false)] {
            let is_wanted =
                |case: &Case| scenario.steps[case.step].id == "announce" && case.victim.to_string() == victim;
            let case = strike::machines(&scenario).into_iter().find(is_wanted).unwrap();
            let crashed = strike::crashed(&scenario, &case, 1, DiskFate::LoseAll);

            let mut checks =
                crashed.steps.iter().filter(|step| crashed.executes(step)).flat_map(|step| &step.checks);
            assert_eq!(
                checks.any(|check| matches!(check.verb, Check::ExitCode { .. })),
                is_checked,
                "{victim}"
            );
        }
    }
}

#[test]
fn nothing_is_lost_when_every_disk_is_replaced_in_turn() {
    let seeds = if is_full_search() { "100" } else { "1..3" };
    let sweep =
        format!("run scenarios/runbooks/17-replace-a-disk.toml --seeds {seeds} --check-determinism 0");
    Folder::at(root()).exits(&sweep, 0);
}
