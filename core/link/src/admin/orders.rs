//! The requests that stop a node, or change a server's place in the committee.

use core::time::Duration;
use std::collections::BTreeSet;

use serde_json::json;
use zipnet_core::checks::Checks;
use zipnet_core::types::id::PeerId;

use super::Answer;
use crate::committee::members::ServerState;
use crate::config::parse_peer;
use crate::control::Handle;
use crate::status::View;

/// The routes that [`carry_out`] knows.
pub const ORDERS: [&str; 7] = [
    "/stop",
    "/retire",
    "/retire/{peer}",
    "/leave",
    "/transfer-leadership",
    "/transfer-leadership/{peer}",
    "/approve/{peer}",
];

/// How long a connection to a dead peer can appear alive. The first packet sent after the peer goes silent restarts the
/// idle timer, and that happens with the next keep-alive at the latest.
pub const DEAD_AFTER: Duration = Duration::from_secs(14);

/// How often a leaving server checks whether the log has its announcement.
const LEAVE_POLL: Duration = Duration::from_millis(200);

/// Answers a `POST` to this path and query. If it [`leaves`], the caller must also run [`stop_once_retired`].
/// `None` if the node has ended.
pub async fn carry_out<Sleep: Future<Output = ()>>(
    handle: &Handle,
    route: &str,
    sleep: impl Fn(Duration) -> Sleep,
    checks: &impl Checks,
) -> Option<Answer> {
    let (path, query) = route.split_once('?').unwrap_or((route, ""));
    let mut segments = path.split('/').skip(1);
    let order = segments.next().unwrap_or_default();
    let peer = match segments.next().map(|written| parse_peer(written).ok_or(written)).transpose() {
        Ok(peer) => peer,
        Err(written) => {
            return Some(Answer::wrong(&format!(
                "{written} is not a peer id: expected 64 hexadecimal digits"
            )));
        }
    };

    match (order, peer) {
        ("stop", None) => {
            handle.stop();
            Some(Answer::json(&json!({ "stopping": true })))
        }
        ("retire" | "leave", None) if query != "force=true" && is_pinned(handle).await => {
            Some(Answer::refused(
                "retire: its operator's newest statement pins this server, so all rounds would stop. Publish a \
             statement without it first, or pass --force",
            ))
        }
        ("retire", _) | ("leave", None) => retire(handle, peer, sleep, checks).await,
        ("transfer-leadership", to) => transfer(handle, to).await,
        ("approve", Some(aggregator)) => approve(handle, aggregator).await,
        _ => Some(Answer { status: 404, body: String::new() }),
    }
}

/// Whether the server has agreed to leave.
#[must_use]
pub fn leaves(route: &str, answer: &Answer) -> bool {
    route.starts_with("/leave") && answer.status == 200
}

/// Stops a server one gossip cycle after the log has its retirement.
pub async fn stop_once_retired<Sleep: Future<Output = ()>>(
    handle: Handle,
    sleep: impl Fn(Duration) -> Sleep,
) {
    while let Some(view) = handle.view().await {
        if is_retiring(&view) {
            sleep(view.common().announce_interval).await;
            return handle.stop();
        }
        sleep(LEAVE_POLL).await;
    }
}

async fn retire<Sleep: Future<Output = ()>>(
    handle: &Handle,
    dead: Option<PeerId>,
    sleep: impl Fn(Duration) -> Sleep,
    checks: &impl Checks,
) -> Option<Answer> {
    let view = handle.view().await?;
    let Some(server) = view.server() else {
        return Some(Answer::refused("retire: only a server can do that"));
    };
    // A server that has announced its retirement has waited for dead links already.
    let is_announced = dead.is_none() && server.own_state() == Some(ServerState::Leaving);
    let pause = if is_announced { Duration::ZERO } else { DEAD_AFTER };
    Some(match handle.retire(dead, sleep(pause), checks).await? {
        Ok(advice) => Answer::json(&json!({ "advice": advice })),
        Err(refusal) => {
            let said = json!({ "refused": refusal.to_string(), "reason": refusal.why.name() });
            Answer { status: 409, ..Answer::json(&said) }
        }
    })
}

fn is_retiring(view: &View) -> bool {
    matches!(
        view.server().and_then(|server| server.own_state()),
        Some(ServerState::Leaving | ServerState::Retired)
    )
}

/// Whether the statements in force name this server, and it has not announced its retirement yet.
async fn is_pinned(handle: &Handle) -> bool {
    let Some(view) = handle.view().await else { return false };
    let Some(known) = handle.statements().await else { return false };
    !is_retiring(&view) && known.operators.pins(&BTreeSet::new()).servers.contains(&view.common().me)
}

async fn transfer(handle: &Handle, to: Option<PeerId>) -> Option<Answer> {
    Some(match handle.transfer_leadership(to).await? {
        Ok(to) => Answer::json(&json!({ "to": to.to_string() })),
        Err(refusal) => Answer::refused(&refusal.to_string()),
    })
}

/// The aggregator need not be linked or known yet: the server waits for it.
async fn approve(handle: &Handle, aggregator: PeerId) -> Option<Answer> {
    let view = handle.view().await?;
    let Some(view) = view.server() else {
        return Some(Answer::refused("approve an aggregator: only a server can do that"));
    };
    if view.servers.contains_key(&aggregator) || aggregator == view.common.me {
        let name = aggregator.short();
        return Some(Answer::refused(&format!("approve {name}: that is a server of this committee")));
    }
    handle.approve(aggregator);
    Some(Answer::json(&json!({
        "aggregator": view.common.aggregator.map(|known| known.to_string()),
        "linked": view.linked.contains(&aggregator),
        "listed": view.aggregators.listed.contains(&aggregator),
    })))
}
