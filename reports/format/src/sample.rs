//! Sample data for the tests of this crate and of `zipnet-reports`, which includes this file.

use std::collections::BTreeMap;

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::{Account, Fact};
use zipnet_reports_format::audit_log::{Entry, Header};
use zipnet_reports_format::delivery::Verdicts;
use zipnet_reports_format::{
    Build, Checkpoint, Class, Counts, Failure, Finding, Hunt, Measured, Mode, Plan, Related, RunResult,
    ScenarioResult, Scope, Seconds, Seen, Step, StepOutcome, SweepResult, Verdict,
};

pub(crate) fn run() -> RunResult {
    RunResult {
        scenario: "scenarios/runbooks/cold-start.toml".into(),
        text: "5e".into(),
        build: "b1".into(),
        title: "Cold start".into(),
        seed: u64::MAX,
        defect: Some("floor-ignored".into()),
        live: true,
        upgrade: None,
        previous_release: None,
        verdict: Verdict::Violated,
        chain: "00ff".into(),
        events: 4_096,
        nodes: 7,
        simulated_s: Seconds::from_millis(61_007),
        cpu_s: Seconds::from_millis(1_200),
        wall_s: Seconds::from_millis(1_300),
        repeated: true,
        unlinked: false,
        lingered_s: Seconds::ZERO,
        warnings: BTreeMap::new(),
        sent: [("append".into(), 5)].into(),
        idle_sent: [].into(),
        activity: [("server logged leader".into(), 3)].into(),
        counts: Counts { elections: 1, syncs: 2, messages: 3, drops: 4, ..Counts::default() },
        faults: [("lossy".into(), 0)].into(),
        situations: ["crash leader after round-opened".into()].into(),
        sometimes: [("abandoned".into(), true)].into(),
        thresholds: [("duration".into(), vec![1, 2])].into(),
        crowds: [(4, 3)].into(),
        verdicts: Verdicts::default(),
        delivery: None,
        checked: [("agreement".into(), 9), ("durability".into(), 0)].into(),
        waived: [].into(),
        items: zipnet_reports_format::Items::default(),
        strict: false,
        steps: vec![Step {
            id: "swap[server-1]".into(),
            say: "Stop it.\nWait.".into(),
            started_s: Seconds::from_millis(1),
            ended_s: None,
            outcome: StepOutcome::Unfinished,
            pause_s: None,
        }],
        draws: [("steps".into(), "0102030405060708".into())].into(),
        tuning: [("snapshot_every".into(), 20)].into(),
        strike: Some("server-1 is frozen in the step swap.".into()),
        not_controlled: vec!["the network".into()],
        resigned_operators: [].into(),
        mild_faults: [].into(),
        failure: Some(Failure {
            property: "floor".into(),
            event: 4_095,
            at_s: Seconds::from_millis(61_000),
            node: Some("server-1".into()),
            sentence: "Never \"below\" the floor.".into(),
            file: "scenarios/runbooks/cold-start.toml".into(),
            line: 12,
            detail: "1 participant, floor 2".into(),
            reproduce: "zipnet-sim run scenarios/runbooks/cold-start.toml --seed 1".into(),
            class: Class::of("partial-made"),
            events: vec![Related {
                event: 4_095,
                at_s: Seconds::from_millis(61_000),
                node: "server-1".into(),
                text: "made partial unblind round=r2 participants=1".into(),
            }],
        }),
        checkpoints: vec![Checkpoint { events: 1_024, at_ns: 5, chain: "aa".into() }],
        window: vec!["7 timer".into()],
        choices: vec!["fault cut #0 at_ms=7".into()],
        statuses: [("server-1".into(), "ready yes".into())].into(),
    }
}

pub(crate) fn scenario() -> ScenarioResult {
    let seen =
        |id: &str, runs| Seen { id: id.into(), say: format!("It has {id}."), line: 7, runs, times: 2 * runs };
    ScenarioResult {
        scenario: "scenarios/runbooks/cold-start.toml".into(),
        name: "runbooks/cold-start".into(),
        title: "Cold | start".into(),
        text: "5e".into(),
        outcome: "violated".into(),
        seeds: 3,
        runs: 4,
        held: 0,
        simulated_s: Seconds::from_millis(90_000),
        counts: Counts { rounds_finalized: 9, ..Counts::default() },
        smallest_anonymity_set: Some(4),
        sometimes: vec![seen("abandoned", 0)],
        faults: vec![seen("crash", 2)],
        thresholds: vec![Measured {
            id: "pause".into(),
            say: "Rounds pause for less than half a minute.".into(),
            line: 9,
            metric: "round-stalled".into(),
            stat: "max".into(),
            value: Some(31_000),
            samples: 3,
            min: None,
            max: Some(30_000),
            is_time: true,
        }],
        hunt: Some(Hunt {
            defect: "hunted".into(),
            expected: Some("floor".into()),
            found: Some(2),
            said: "hunted found at seed 2 as floor".into(),
        }),
        findings: vec![Finding {
            verdict: Verdict::Inconclusive,
            property: "abandoned".into(),
            sentence: "It has abandoned.".into(),
            line: 7,
            detail: "it happened in none of 3 seeds".into(),
        }],
        ..ScenarioResult::default()
    }
}

pub(crate) fn sweep() -> SweepResult {
    SweepResult {
        build: Build {
            binary: "0123456789abcdef0123".into(),
            sha256: None,
            version: "0.1.0".into(),
            commit: Some("c0ffee".into()),
            previous_release: None,
            lock: "10c4".into(),
            compiler: "rustc 1.95.0".into(),
            profile: "release".into(),
        },
        exit: 1,
        outcome: "an expectation was violated".into(),
        stopped: None,
        live: None,
        shard: Some("1/4".into()),
        plan: Some(Plan {
            scenarios: vec!["scenarios/runbooks/cold-start.toml".into()],
            seeds: Some([0, 11]),
            build: Some("0123456789abcdef".into()),
            mode: Some(Mode::default()),
        }),
        command: Some("zipnet-sim run scenarios --seeds 12 --shard 1/4".into()),
        scope: Scope::of([(&Mode::default(), &run())]),
        clusters: Vec::new(),
        findings: Vec::new(),
        scenarios: 1,
        runs: 4,
        passed: 1,
        failed: 4,
        repeated: 0,
        simulated_s: Seconds::from_millis(90_000),
        cpu_s: Seconds::from_millis(900),
        wall_s: Seconds::from_millis(1_000),
    }
}

pub(crate) fn header(node: u8, process: &str) -> Header {
    Header {
        version: "0.1.0".into(),
        instance: "acme.tests".into(),
        node: PeerId([node; 32]),
        role: Role::Server,
        process: process.into(),
        file: 0,
        settings: BTreeMap::new(),
        previous: None,
    }
}

pub(crate) fn identity(node: u8) -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes([node; 32]))
}

/// The header of the node with this [`identity`].
pub(crate) fn signing(node: u8) -> Header {
    Header { node: identity(node).peer(), ..header(node, &"07".repeat(8)) }
}

pub(crate) fn entry(header: &Header, at: u64, seq: u64, fact: Fact) -> Entry {
    Entry { at, account: Account { process: header.process.clone(), seq, node: Some(header.node), fact } }
}
