//! Brings a deployment into the state in which its operators find it: with a log, a leader and rounds.

use core::time::Duration;

use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Schema;
use zipnet_scenarios_format::words::Concern;

use crate::cluster::Cluster;
use crate::failure::StepResult;
use crate::run::Run;
use crate::selectors::pick;
use crate::site::Site;

/// The steps begin after this time even without a round, because a topology may be unable to finalize one.
const FIRST_ROUND_WITHIN: Duration = Duration::from_secs(120);

/// A server that takes longer to see that round is probably not in the log.
const FOLLOWERS_WITHIN: Duration = Duration::from_secs(2);

/// Lets the seed choose the server that starts each log, and so is the first leader.
pub(crate) fn draw_leaders<S: Site>(run: &mut Run<'_, S>) {
    if !run.scenario().is_as_created() {
        return;
    }
    let stream = run.progress.chance().stream(Concern::Run, "founder");
    for home in 0..run.cluster.cast().deployments().len() {
        let cast = run.cluster.cast();
        let servers = Vec::from_iter(cast.of_role(home, Role::Server).filter(|server| cast.starts(*server)));
        if let Some(leader) = stream.decide(|occasion| pick(cast, occasion, &servers)) {
            run.cluster.cast_mut().set_log_starter(home, Some(leader));
        }
    }
}

/// Waits for the first round of each deployment in which every role runs.
pub(crate) async fn await_first_rounds<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    if run.scenario().schema == Schema::One || !run.scenario().is_as_created() {
        return Ok(());
    }
    let deadline = run.now().after(FIRST_ROUND_WITHIN);
    for home in 0..run.cluster.cast().deployments().len() {
        let is_running = Role::ALL.into_iter().all(|role| !run.cluster.running(home, role).is_empty());
        while is_running && !run.cluster.has_had_round(home) && run.now() < deadline {
            run.wait_briefly().await?;
        }

        // The followers finalize that round a little later, and are not ready before.
        let deadline = deadline.min(run.now().after(FOLLOWERS_WITHIN));
        while is_running && has_late_server(&run.cluster, home) && run.now() < deadline {
            run.wait_briefly().await?;
        }
    }
    Ok(())
}

fn has_late_server<S: Site>(cluster: &Cluster<S>, home: usize) -> bool {
    cluster.running_servers(home).into_iter().any(|server| !cluster.node(server).has_finished_a_round())
}
