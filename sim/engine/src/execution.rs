//! Takes a run through its phases, from the first start to the result.

use core::time::Duration;

use zipnet_core::types::time::Time;
use zipnet_reports_format::RunResult;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::Resolved;
use zipnet_scenarios_format::words::{Aspect, Concern, Word as _};
use zipnet_sim_world::chance::Chance;
use zipnet_sim_world::random::Random;

use crate::expectations::always;
use crate::failure::{EarlyEnd, StepResult};
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::Hint;
use crate::state::Phase;
use crate::{final_checks, founding, generate, procedure};

mod result;

/// One run in 16 continues without faults after its procedure, which more than doubles its cost. Nearly all cases of the
/// property `calm` come from such runs.
const LINGERING_PERMILLE: u32 = 62;

/// How long to wait for outstanding events at the end of a run.
const LAST_EVENTS_WAIT: Duration = Duration::from_secs(5);

/// Generates the scenario's steps, and draws all values that are fixed for a run.
pub fn resolve(scenario: &Scenario, seed: u64) -> Resolved {
    let mut random = Random::new(seed).fork("scenario");
    generate::whole(scenario, seed).resolve(&mut |bound| random.below(bound))
}

/// Runs a scenario that was resolved for a seed. Returns `None` if the run was interrupted.
///
/// The result lacks what only the caller knows: the file name, the seed, the command that reproduces the run, and
/// measured times.
///
/// # Errors
/// If the host fails to execute the run.
pub async fn carry_out<S: Site>(
    scenario: &Scenario,
    site: S,
    chance: &Chance,
) -> Result<Option<RunResult>, String> {
    let mut run = Run::new(scenario, site, chance);
    let lingers = S::LINGERS > Duration::ZERO && draw_lingering(scenario, chance);

    let finding = match run_phases(&mut run, lingers).await {
        Ok(()) => result::unchecked_parts(&mut run),
        Err(EarlyEnd::Failed(finding)) => Some(*finding),
        Err(EarlyEnd::Interrupted) => return Ok(None),
        Err(EarlyEnd::HostFailed(reason)) => return Err(reason),
    };

    let mut result = result::build(&mut run, chance, finding);
    run.site().measure_memory(&mut result.counts).await;
    Ok(Some(result))
}

async fn run_phases<S: Site>(run: &mut Run<'_, S>, lingers: bool) -> StepResult {
    founding::draw_leaders(run);
    start_nodes(run).await?;
    founding::await_first_rounds(run).await?;
    procedure::run_steps(run).await?;
    run.cluster.site().note("procedure done");
    run.switch_faults()?;

    procedure::begin_eventually(run, None).await?;
    while !run.expectations.eventually.is_empty() {
        run.wait_briefly().await?;
    }
    run.measurements.freeze_counters(&run.cluster, &run.progress);

    if lingers {
        run.progress.enter(Phase::Lingering);
        linger(run).await?;
    }
    run.measurements.sample(&run.cluster, &run.progress);
    run.poll_situations();

    run.progress.enter(Phase::FinalChecks);
    final_checks::run_all(run).await?;

    let deadline = run.now().after(LAST_EVENTS_WAIT);
    while run.site().is_awaited() && run.now() < deadline {
        run.wait_briefly().await?;
    }
    run.site().conclude().map_err(|stop| run.failures().site_stopped(stop))
}

async fn start_nodes<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    let scenario = run.scenario();
    always::waive_unlisted(scenario, run.site());
    if let Some(canary) = &scenario.canary {
        let planted = run.site().inject_defect(canary.defect.name());
        planted.map_err(|refusal| run.failures().unsupported_at("canary", 1, refusal))?;
    }
    procedure::record_disk_histories(run);
    if scenario.is_operated() {
        return founding::run_commands(run).await;
    }

    let cast = run.cluster.cast();
    for node in Vec::from_iter((0..cast.len()).filter(|node| cast.starts(*node))) {
        run.processes().start(node, &Hint::Default)?;
    }
    Ok(())
}

fn draw_lingering(scenario: &Scenario, chance: &Chance) -> bool {
    let drawn = chance.stream(Concern::Run, "end").decide(|end| {
        // Mix in the title, so that the same seed decides differently for each scenario of a suite.
        end.count(Aspect::Lingers, |random| random.fork(&scenario.title).permille(LINGERING_PERMILLE).into())
    });
    drawn > 0
}

/// Lets the nodes run undisturbed after the procedure. Stops early if the run approaches its limits.
async fn linger<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    let limits = run.scenario().limits;
    let time_limit = Time::default().after(limits.time_limit.duration().saturating_sub(LAST_EVENTS_WAIT));
    let deadline = run.now().after(S::LINGERS).min(time_limit);
    let events_max = limits.max_events / 10 * 9;

    while run.now() < deadline && run.cluster.site().events() < events_max {
        run.wait_until(run.now().after(S::POLL_INTERVAL).min(deadline)).await?;
    }
    Ok(())
}
