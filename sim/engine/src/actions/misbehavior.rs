//! Makes nodes deviate from the protocol.

use core::time::Duration;

use zipnet_scenarios_format::node::{NodeRef, Nodes};
use zipnet_scenarios_format::words::{Deviation, Word as _};

use crate::failure::StepResult;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::Site;
use crate::vacuity::{Effect, Trigger};

pub(super) async fn deviate<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    deviation: Deviation,
) -> StepResult<Effect> {
    for property in deviation.overrules() {
        run.site().waive(property.name());
    }

    let mut effects = Vec::new();
    for node in select::nodes(run, nodes, Purpose::Act).await? {
        // A key stays leaked, whatever its node does afterwards.
        let has_leaked = deviation == Deviation::LeakIdentityKey && run.cluster.node(node).has_ever_started();
        let trigger = if has_leaked { None } else { Some(Trigger::Running) };
        effects.push(run.effect_of().state(node, "behavior", [deviation.name(), "honest"], trigger));

        let is_byzantine =
            run.site().deviate(node, deviation).map_err(|refusal| run.failures().unsupported(refusal))?;
        run.cluster.observed_mut().set_byzantine(node, is_byzantine);
    }
    Ok(Effect::any(effects))
}

pub(super) async fn delay_signatures<S: Site>(
    run: &mut Run<'_, S>,
    server: &NodeRef,
    records: u64,
    delay: Duration,
) -> StepResult<Effect> {
    let server = select::node(run, server, Purpose::Act).await?;
    run.site()
        .delay_signatures(server, records, delay)
        .map_err(|refusal| run.failures().unsupported(refusal))?;
    run.effect_of().supersede(server, "signatures");
    Ok(Effect::awaiting(Trigger::Withholding, server, "signatures"))
}
