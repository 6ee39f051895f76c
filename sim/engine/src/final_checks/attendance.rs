//! Checks that rounds do not go on without a client that is entitled to them.

use zipnet_reports_format::Verdict;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::End;

use super::delivery::{DELIVERY, NAME, publishers};
use crate::cluster::MAIN;
use crate::failure::{Finding, StepResult, lasting_cause_candidates};
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::NodeId;

const SENTENCE: &str = "When the procedure and its faults are over, every entitled client takes part.";

pub(super) async fn check<S: Site>(run: &mut Run<'_, S>, declared: &End) -> StepResult {
    // The last round may be that of any instance, and a node that stays Byzantine or cut off may exclude clients.
    let cast = run.cluster.cast();
    let has_liar =
        (0..cast.len()).any(|node| run.cluster.is_up(node) && run.cluster.node(node).is_byzantine());
    if cast.deployments().len() > 1 || has_liar || run.faults.partitions().next().is_some() {
        return Ok(());
    }

    let deadline = run.now().after(DELIVERY.duration(cast));
    loop {
        let participants =
            run.cluster.observed().rounds().last().map_or(0, |last| last.participants) as usize;
        let mut entitled = admitted_clients(run);
        if participants < entitled.len() {
            let causes = lasting_cause_candidates(&run.cluster, run.scenario()).await;
            let is_declared = |name: &str| declared.causes.iter().any(|cause| cause.names().contains(&name));
            entitled.retain(|it| {
                !causes.iter().any(|(name, cause)| is_declared(name) && cause.nodes.contains(it))
            });
        }
        if participants >= entitled.len() {
            return Ok(());
        }

        if run.now() >= deadline {
            let names = run.cluster.cast().names(&entitled);
            let summary =
                format!("rounds have {participants} participants, although {names} are entitled to them");
            let stall = run.failures().explain_stall(summary, NAME).await;
            return Err(Finding::new(Verdict::NotConverged, NAME, SENTENCE, stall.detail)
                .of_class(stall.class)
                .into());
        }
        run.wait_briefly().await?;
    }
}

/// The honest, running clients that every running node lists, and that no server refuses.
fn admitted_clients<S: Site>(run: &Run<'_, S>) -> Vec<NodeId> {
    let cast = run.cluster.cast();
    let keepers =
        [Role::Server, Role::Aggregator].into_iter().flat_map(|role| run.cluster.running(MAIN, role));
    let lists = Vec::from_iter(keepers.filter_map(|keeper| cast.allow_list(keeper, Role::Client)));

    let mut clients = publishers(&run.cluster, MAIN);
    clients.retain(|client| lists.iter().all(|list| list.contains(&cast.peer(*client))));
    clients.retain(|client| run.machines.refusals().all(|(refused, _)| refused != *client));
    clients
}
