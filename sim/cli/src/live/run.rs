//! Runs one scenario with one seed.

use core::pin::pin;
use core::sync::atomic::{AtomicBool, Ordering};
use core::task::{Context, Poll, Waker};
use std::fs;
use std::path::Path;

use zipnet_reports_format::{RunResult, Verdict};
use zipnet_scenarios_format::Scenario;
use zipnet_sim_engine as engine;
use zipnet_sim_world::chance::Chance;
use zipnet_sim_world::random::Random;

use super::build::Binaries;
use super::machines::Machines;

/// A flag that asks the run to stop.
#[derive(Debug, Default)]
pub(crate) struct Interrupt(AtomicBool);

impl Interrupt {
    /// Asks the run to stop.
    pub(crate) fn raise(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_raised(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Runs a scenario with a seed. Returns `None` if the run was interrupted.
///
/// The nodes' output goes into `logs`, or else into a folder that is kept only if the run does not pass. The result
/// lacks what only the caller knows: the file name, the command that reproduces the run, and measured times.
///
/// # Errors
/// If this machine cannot run it.
pub(crate) fn run(
    scenario: &Scenario,
    seed: u64,
    binaries: &Binaries,
    logs: Option<&Path>,
    interrupt: &Interrupt,
) -> Result<Option<RunResult>, String> {
    let resolved = engine::resolve(scenario, seed);
    let home = std::env::temp_dir().join(format!("zipnet-live-{}", std::process::id()));
    let own_logs = home.join("logs");
    let (state, kept) = (home.join("state"), logs.unwrap_or(&own_logs));
    // Remove the logs of an earlier run that used this folder.
    drop(fs::remove_dir_all(kept));
    for folder in [&state, kept] {
        fs::create_dir_all(folder).map_err(|reason| format!("make {}: {reason}", folder.display()))?;
    }
    let origin = Random::new(seed);
    let machines = Machines::new(resolved.scenario(), &origin, binaries, &state, kept, interrupt)
        .map_err(|reason| format!("make a network on loopback: {reason}"))?;
    let chance = Chance::new(seed, scenario.choices.as_deref());
    let result = at_once(engine::carry_out(resolved.scenario(), machines, &chance));
    let held = matches!(&result, Ok(Some(result)) if result.verdict == Verdict::Held);
    let over = matches!(&result, Ok(None));
    // Leftover files are harmless.
    drop(fs::remove_dir_all(if held || over || logs.is_some() { &home } else { &state }));
    result.map(|result| result.map(|result| RunResult { seed, ..result }))
}

/// Runs a future that is never pending: everything here waits by blocking.
fn at_once<F: Future>(future: F) -> F::Output {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => unreachable!("a live run blocks while it waits, so its future is never pending"),
    }
}
