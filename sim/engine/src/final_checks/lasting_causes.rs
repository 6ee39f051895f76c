//! Finds the stall causes that nodes keep reporting although messages land.

use core::time::Duration;

use zipnet_scenarios_format::scenario::End;

use super::timeout::Timeout;
use crate::failure::{StallCauses, StepResult, lasting_cause_candidates};
use crate::leftovers::Survey;
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::NodeId;

/// A stall cause lasts if a node reports it throughout this time.
pub(super) const LASTING: Timeout = Timeout::new(60, 32);

/// How often nodes are asked whether they still report a cause.
pub(super) const INTERVAL: Duration = Duration::from_secs(2);

/// The causes that a node keeps reporting, and that the file does not declare.
pub(super) async fn find<S: Site>(run: &mut Run<'_, S>, declared: &End) -> StepResult<StallCauses> {
    let deadline = run.now().after(LASTING.duration(run.cluster.cast()));
    let mut lasting = lasting_cause_candidates(&run.cluster, run.scenario()).await;

    // An unused relay gets no broadcast either, which is the same leftover.
    let unused_relays = lasting.get("relay-unused").map(|cause| cause.nodes.clone()).unwrap_or_default();
    retain(&mut lasting, |name, node| name != "no-broadcast" || !unused_relays.contains(&node));
    retain(&mut lasting, |name, _| declared.causes.iter().all(|cause| !cause.names().contains(&name)));
    let removed = Survey::new(&run.cluster, &run.progress, &run.machines).removed_members;
    retain(&mut lasting, |_, node| !removed.contains(&node));

    while !lasting.is_empty() && run.now() < deadline {
        run.wait(INTERVAL).await?;
        let mut current = lasting_cause_candidates(&run.cluster, run.scenario()).await;
        retain(&mut current, |name, node| {
            lasting.get(name).is_some_and(|before| before.nodes.contains(&node))
        });
        lasting = current;
    }
    Ok(lasting)
}

/// Keeps the reports for which `keep` holds, given the name of the cause and the node.
fn retain(causes: &mut StallCauses, keep: impl Fn(&str, NodeId) -> bool) {
    causes.retain(|name, cause| {
        cause.nodes.retain(|node| keep(name, *node));
        !cause.nodes.is_empty()
    });
}
