//! Gives messages to clients.

use zipnet_scenarios_format::node::Nodes;
use zipnet_scenarios_format::value::{Draw, Span};

use super::commands::START_WAIT;
use crate::failure::StepResult;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::cast::NodeId;
use crate::site::{Site, Submission};
use crate::state::{SubmittedMessage, join_deadline};
use crate::vacuity::Effect;

pub(super) async fn publish<S: Site>(
    run: &mut Run<'_, S>,
    clients: &Nodes,
    payload: &str,
    deadline: Option<&Draw<Span>>,
    withdraw_after: Option<&Draw<Span>>,
) -> StepResult<Effect> {
    let message = Submission {
        payload: payload.as_bytes().to_vec(),
        deadline: deadline.map(|span| span.get().duration()).or(join_deadline(run.scenario())),
        withdraw_after: withdraw_after.map(|span| span.get().duration()),
    };

    for client in select::nodes(run, clients, Purpose::Act).await? {
        submit(run, client, &message).await?;
    }
    Ok(Effect::Had)
}

/// Retries until the client accepts the message, because it may still be starting.
async fn submit<S: Site>(run: &mut Run<'_, S>, client: NodeId, message: &Submission) -> StepResult {
    let deadline = run.now().after(START_WAIT);
    loop {
        match run.site().publish(client, message.clone()).await {
            Ok(request) => {
                run.messages.add(SubmittedMessage::new(run.cluster.observed(), client, request));
                return Ok(());
            }
            Err(refusal) if run.now() >= deadline => {
                let detail = format!("{} does not {refusal}", run.cluster.name(client));
                return Err(run.failures().not_converged(Some(client), detail));
            }
            Err(_) => run.wait_briefly().await?,
        }
    }
}
