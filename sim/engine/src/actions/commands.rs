//! Sends an operator's commands to servers.

use core::time::Duration;

use zipnet_scenarios_format::node::{NodeRef, Nodes, Role, Which};

use crate::failure::StepResult;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::cast::NodeId;
use crate::site::{Order, Site};
use crate::vacuity::Effect;

/// How long a starting process may take to accept a command or a message.
pub(super) const START_WAIT: Duration = Duration::from_secs(10);

/// With `expects_refusal`, it only checks that each server's image forbids the command.
pub(super) async fn approve<S: Site>(
    run: &mut Run<'_, S>,
    servers: &Nodes,
    aggregator: &NodeRef,
    expects_refusal: bool,
) -> StepResult<Effect> {
    let servers = select::nodes(run, servers, Purpose::Act).await?;
    let aggregator = select::node(run, aggregator, Purpose::Act).await?;
    let command = Order::Approve(run.cluster.cast().peer(aggregator));

    if expects_refusal {
        let images = &run.cluster.cast().images;
        let Some(&server) = servers.iter().find(|server| images.refusal(**server, &command.path()).is_none())
        else {
            return Ok(Effect::Had);
        };
        let detail =
            format!("expected a refusal, but {} has no measured ZIPNET_AGGREGATOR", run.cluster.name(server));
        return Err(run.failures().violated(Some(server), detail));
    }

    let mut effects = Vec::new();
    for server in servers {
        effects.push(run.effect_of().approval(server, aggregator));
        send(run, server, &command).await?;
        run.machines.approve(server, aggregator);
    }
    Ok(Effect::any(effects))
}

pub(super) async fn refuse<S: Site>(
    run: &mut Run<'_, S>,
    servers: &Nodes,
    clients: &Nodes,
    withdraw: bool,
) -> StepResult<Effect> {
    let servers = select::nodes(run, servers, Purpose::Act).await?;
    let clients = select::nodes(run, clients, Purpose::Act).await?;

    let mut effects = Vec::new();
    for client in &clients {
        for server in &servers {
            effects.push(record_refusal(run, *client, *server, withdraw));
        }
    }

    for server in servers {
        for client in &clients {
            let command = Order::Refuse { client: run.cluster.cast().peer(*client), withdraw };
            send(run, server, &command).await?;
        }
    }
    Ok(Effect::any(effects))
}

pub(super) async fn transfer_leadership<S: Site>(
    run: &mut Run<'_, S>,
    successor: Option<&NodeRef>,
) -> StepResult<Effect> {
    let leader = select::node(run, &NodeRef::new(Role::Server, Which::Leader), Purpose::Observe).await?;
    let successor = select::optional_node(run, successor).await?;

    let command = Order::Transfer(successor.map(|successor| run.cluster.cast().peer(successor)));
    send(run, leader, &command).await?;
    Ok(Effect::had_if(
        successor != Some(leader),
        format!("{} was already the leader", run.cluster.name(leader)),
    ))
}

fn record_refusal<S: Site>(run: &mut Run<'_, S>, client: NodeId, server: NodeId, withdraw: bool) -> Effect {
    if withdraw {
        let effect = run.effect_of().withdrawal(client, server);
        run.machines.withdraw_refusal(client, server);
        return effect;
    }

    let cast = run.cluster.cast();
    let is_new = run.machines.refuse(client, cast.peer(client), server);
    // A refusal names an identity, which the client may have replaced.
    let has_other_identity = cast.get(client).former_peers.len() > 1;
    Effect::had_if(
        is_new || has_other_identity,
        format!("{} had already refused {}", cast.name(server), cast.name(client)),
    )
}

/// Retries until the server accepts the command, because it may still be starting.
async fn send<S: Site>(run: &mut Run<'_, S>, server: NodeId, command: &Order) -> StepResult {
    let deadline = run.now().after(START_WAIT);
    let answer = loop {
        // A guest's image can forbid a command, which is final.
        if let Some(refusal) = run.cluster.cast().images.refusal(server, &command.path()) {
            break refusal;
        }
        match run.site().send_command(server, command).await {
            Ok(()) => return Ok(()),
            Err(answer) if run.now() >= deadline => break answer,
            Err(_) => run.wait_briefly().await?,
        }
    };

    let detail = format!("{} does not accept the request {command}: {answer}", run.cluster.name(server));
    Err(run.failures().not_converged(Some(server), detail))
}
