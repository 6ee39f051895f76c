//! Runs one scenario with one seed.

use core::ops::Range;
use std::borrow::Cow;
use std::fs::File;
use std::io::BufWriter;
use std::path::PathBuf;
use std::sync::Arc;

use zipnet_reports_format::{Item, RunResult};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::Resolved;
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::{self, Word as _};
use zipnet_sim_engine as engine;
use zipnet_sim_engine::site::named;
use zipnet_sim_engine::site::tuning;
use zipnet_sim_engine::site::wires;
use zipnet_sim_node::defect::Defect;
use zipnet_sim_world::chain::{Log, Recorder, View};
use zipnet_sim_world::chance::Chance;
use zipnet_sim_world::network::NetworkConfig;
use zipnet_sim_world::random::{Branch, enter_branch};
use zipnet_sim_world::{decodings, loops, panics, simulate};

use crate::answers::Answers;
use crate::collector::Collector;
use crate::ledger::Ledger;
use crate::machines::Machines;
use crate::previous::{Release, Releases};

/// The options of a run besides its scenario and seed. Only `defect`, `branch`, `until`, `endless_poll` and `releases`
/// change what happens.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The defect to plant, by name; none in an ordinary run.
    pub defect: Option<String>,
    /// The events to return as text.
    pub window: Option<Range<u64>>,
    /// If set, records only what an outside observer sees, with or without the clients' messages.
    pub outside: Option<Speech>,
    /// Where to write every event as text.
    pub event_log: Option<PathBuf>,
    /// The point from which randomness is reseeded.
    pub branch: Option<Branch>,
    /// The event after which every node is asked for its status.
    pub until: Option<u64>,
    /// Whether the result lists the choices of the run.
    pub choices: bool,
    /// The poll of a node that did not return in an earlier process: see [`loops`]. The run fails there.
    pub endless_poll: Option<u64>,
    /// The previous release, and which nodes run it. Such a run cannot be compared with a silent one.
    pub releases: Option<(&'static dyn Release, Releases)>,
}

/// Whether clients write what a scenario has them write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Speech {
    /// They do.
    All,
    /// They send cover traffic instead.
    Nobody,
}

/// Runs a scenario with a seed.
///
/// The result lacks what only the caller knows: the file name, the command that reproduces the run, and measured times.
///
/// # Errors
/// If the requested defect does not exist, or the event log cannot be written.
pub fn run(scenario: &Scenario, seed: u64, options: &Options) -> Result<RunResult, String> {
    let mut acts = scenario.steps.iter().flat_map(|step| &step.acts);
    let borrows_answers =
        options.outside == Some(Speech::Nobody) && acts.any(|act| matches!(act.verb, Do::Publish { .. }));
    if !borrows_answers && !borrows_messages(scenario, options) {
        return run_once(scenario, seed, options, None);
    }
    let writes = Options { outside: Some(Speech::All), window: None, event_log: None, ..options.clone() };
    let answers = Answers::default();
    let run = |options| run_once(scenario, seed, options, Some(answers.clone()));
    let (written, results) = decodings::starting_with(Vec::new(), || run(&writes));
    written?;
    decodings::starting_with(results, || run(options)).0
}

/// Whether the run's records hold messages that its clients do not write: see [`decodings`].
fn borrows_messages(scenario: &Scenario, options: &Options) -> bool {
    let mut acts = scenario.steps.iter().flat_map(|step| &step.acts);
    options.outside == Some(Speech::Nobody)
        && (scenario.deployments.iter().any(|deployment| deployment.params.layout == words::Layout::Coded)
            || acts.any(|act| matches!(act.verb, Do::Upgrade { layout: Some(words::Layout::Coded), .. })))
}

/// A silent run replays the `answers`, and any other run records them.
fn run_once(
    scenario: &Scenario,
    seed: u64,
    options: &Options,
    answers: Option<Answers>,
) -> Result<RunResult, String> {
    let defect = match &options.defect {
        None => None,
        Some(name) => Some(Defect::named(name).ok_or_else(|| {
            let known: Vec<_> = Defect::names().collect();
            format!("plant the defect {name}: expected one of {}", known.join(", "))
        })?),
    };
    // An earlier run on this thread may have ended in another branch.
    enter_branch(0);
    let resolved = resolve(scenario, seed);
    let mut scenario = Cow::Borrowed(resolved.scenario());
    if let Some(ends) = options.branch.and_then(|branch| Span::from_millis(branch.ends)) {
        let limit = &mut scenario.to_mut().limits.time_limit;
        *limit = ends.min(*limit);
    }
    let scenario = &*scenario;
    let log = match (&options.event_log, &options.window) {
        (Some(path), _) => {
            let file = File::create(path).map_err(|reason| format!("write {}: {reason}", path.display()))?;
            Log::To(Box::new(BufWriter::new(file)))
        }
        (None, Some(window)) => Log::Window(window.clone()),
        (None, None) => Log::Off,
    };
    let disturbance = defect.map(|(defect, _)| disturbance(defect)).unwrap_or_default();
    let recorder = match defect {
        Some((Defect::Tampered(tamper), _)) => Recorder::with_tamper(log, tamper),
        Some(_) | None if options.outside.is_some() => Recorder::with_view(log, View::Outside),
        Some(_) | None => Recorder::new(log),
    };
    if let Some(branch) = options.branch {
        recorder.branch(branch);
    }
    if let Some(event) = options.until {
        recorder.stop_at(event);
    }
    let collector = Collector::new(recorder.clone(), named(scenario));
    if borrows_messages(scenario, options) {
        // Both properties compare records with envelopes, and were already checked in the run in which clients write.
        collector.waive(words::Property::Validity.name());
        collector.waive(words::Property::Model.name());
    }
    let sink = collector.clone();
    let compact_records = scenario.network.compact_records;
    let config = NetworkConfig { model: wires::model(scenario), compact_records, ..NetworkConfig::default() };
    let chance = Chance::new(seed, scenario.choices.as_deref());
    if options.choices {
        chance.record();
    }
    if scenario.thresholds.iter().any(|threshold| threshold.metric.is_of_delivery()) {
        collector.ledger(Ledger::follow_messages);
    }
    let (witness, loop_witness, limit) =
        (collector.clone(), collector.clone(), scenario.limits.compute_limit);
    let run = || {
        simulate(
            chance.clone(),
            config,
            recorder.clone(),
            Arc::new(move |node, now, event| sink.observe(node, now, event)),
            async |simulation| {
                disturbance.iter().for_each(|word| simulation.note(word));
                let mut machines = Machines::new(simulation, collector.clone(), scenario);
                if let Some((defect, marker)) = defect {
                    machines.plant(scenario, defect, marker);
                }
                if let Some((release, releases)) = options.releases {
                    machines.add_release(scenario, release, releases);
                }
                machines.silent = options.outside == Some(Speech::Nobody);
                machines.answers = answers;
                engine::carry_out(scenario, machines, &chance).await
            },
        )
    };
    let run = || loops::witnessed(options.endless_poll, move |kind| loop_witness.loops(kind, limit), run);
    let ended = panics::witnessed(move |said| witness.panicked(&said), run);
    recorder.finish().map_err(|reason| format!("write the event log: {reason}"))?;
    let mut result = ended?.expect("nobody interrupts a simulation");
    result.seed = seed;
    if let Some(why_not) = collector.installed(|it| it.why_no_effect()) {
        result.items.note(Item::new("flags", "--releases", 1, why_not.map(str::to_owned)));
    }
    result.window = if options.window.is_some() { recorder.lines() } else { Vec::new() };
    Ok(result)
}

/// Resolves every choice that the seed makes before the run, including the nodes' tuning.
pub fn resolve(scenario: &Scenario, seed: u64) -> Resolved {
    engine::resolve(scenario, seed).tuned(|| tuning::of_seed(seed, &scenario.title))
}

/// The defects of the simulator itself: text that depends on more than scenario and seed. Within a simulation, the clock
/// and hash maps are the runtime's and are deterministic, so these use sources outside it.
fn disturbance(defect: Defect) -> Vec<String> {
    match defect {
        Defect::WallClock => {
            #[expect(
                clippy::disallowed_methods,
                clippy::disallowed_types,
                reason = "the defect that is planted"
            )]
            let read = std::time::SystemTime::now();
            vec![format!("{read:?}")]
        }
        Defect::MapOrder => {
            #[expect(clippy::disallowed_types, reason = "the defect that is planted")]
            let map: std::collections::HashMap<usize, ()> = (0..16).map(|number| (number, ())).collect();
            map.into_keys().map(|number| number.to_string()).collect()
        }
        Defect::Without(_)
        | Defect::Historic(_)
        | Defect::Leaks(_)
        | Defect::Tampered(_)
        | Defect::Loops(_) => Vec::new(),
    }
}
