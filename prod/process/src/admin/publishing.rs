//! The admin routes through which `zipnet publish` gives messages to a running client, and learns their outcomes.
//!
//! `POST /publish[?within_ms=N]` queues its body and answers with a request number. `GET /publish/<request>` waits up
//! to ten seconds for the outcome. `POST /publish/<request>/withdraw` first makes the message expire.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use zipnet_core::client::PublishError;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_link::control::Handle;
use zipnet_transport::clock;

use super::wrong;
use crate::observation::json;

/// How long a request for an outcome waits before it answers `pending`.
const POLL: Duration = Duration::from_secs(10);
/// How long an outcome is kept. Afterwards the process has no record that it has published.
const KEPT: Duration = Duration::from_secs(600);
/// The outcome of a message that has none yet.
pub const PENDING: &str = "pending";

/// The outcome of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    /// The name of an [`Outcome`], or [`PENDING`].
    pub outcome: String,
    /// The round that the outcome refers to.
    pub round: Option<u64>,
    /// The number of participants in that round, if the message is in its record.
    pub participants: Option<u32>,
}

impl Published {
    /// An outcome without a round.
    pub fn named(outcome: &str) -> Self {
        Self { outcome: outcome.to_owned(), round: None, participants: None }
    }
}

#[derive(Debug)]
struct Requests {
    handle: Handle,
    /// The last request number. `ZIPNET_MESSAGE` has the number 0.
    last: AtomicU64,
    outcomes: Mutex<BTreeMap<u64, watch::Receiver<Published>>>,
}

impl Requests {
    fn outcomes(&self) -> MutexGuard<'_, BTreeMap<u64, watch::Receiver<Published>>> {
        self.outcomes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn routes(handle: Handle) -> Router {
    let requests = Requests { handle, last: AtomicU64::new(0), outcomes: Mutex::default() };
    Router::new()
        .route("/publish", post(publish))
        .route("/publish/{request}", get(outcome))
        .route("/publish/{request}/withdraw", post(withdraw))
        .with_state(Arc::new(requests))
}

async fn publish(
    State(requests): State<Arc<Requests>>,
    RawQuery(query): RawQuery,
    payload: Bytes,
) -> Response {
    let within = query.filter(|query| !query.is_empty());
    let within =
        within.map(|query| query.strip_prefix("within_ms=").and_then(|millis| millis.parse().ok()).ok_or(()));
    let Ok(within) = within.transpose() else {
        return wrong("invalid query: expected within_ms= and a number of milliseconds");
    };
    let request = requests.last.fetch_add(1, Ordering::Relaxed) + 1;
    let within = within.map(Duration::from_millis);
    let mut receipt = match requests.handle.submit_with(RequestId(request), payload.to_vec(), within).await {
        Some(Ok(receipt)) => receipt,
        Some(Err(reason)) => return wrong(&reason.to_string()),
        None if requests.handle.view().await.is_some() => return wrong("only a client can publish"),
        None => {
            let error = json(&serde_json::json!({ "error": PublishError::Stopping.to_string() }));
            return (StatusCode::SERVICE_UNAVAILABLE, error).into_response();
        }
    };
    let (sender, receiver) = watch::channel(Published::named(PENDING));
    requests.outcomes().insert(request, receiver);
    drop(tokio::spawn(async move {
        sender.send_replace(
            match std::future::poll_fn(|context| receipt.poll_with_participants(context)).await {
                Some((fate, participants)) => {
                    let round = fate.sealed_for().map(|round| round.0);
                    Published { round, participants, ..Published::named(fate.outcome.name()) }
                }
                None => Published::named(Outcome::Unknown.name()),
            },
        );
        clock::sleep(KEPT).await;
        requests.outcomes().remove(&request);
    }));
    (StatusCode::ACCEPTED, json(&serde_json::json!({ "request": request }))).into_response()
}

async fn withdraw(requests: State<Arc<Requests>>, Path(request): Path<u64>) -> Response {
    // Other numbers may belong to messages that did not come through this socket.
    if requests.outcomes().contains_key(&request) {
        requests.handle.expire(RequestId(request));
    }
    outcome(requests, Path(request)).await
}

async fn outcome(State(requests): State<Arc<Requests>>, Path(request): Path<u64>) -> Response {
    let Some(mut known) = requests.outcomes().get(&request).cloned() else {
        let error = json(&serde_json::json!({ "error": "this client does not know that request" }));
        return (StatusCode::NOT_FOUND, error).into_response();
    };
    drop(tokio::time::timeout(POLL, known.wait_for(|known| known.outcome != PENDING)).await);
    json(&*known.borrow())
}
