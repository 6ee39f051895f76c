//! Serves metrics, readiness and status over HTTP, both at the address of `ZIPNET_METRICS` and on the admin socket.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use axum::serve::Listener;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use nix::errno::Errno;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::task::AbortHandle;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_link::control::Handle;
use zipnet_link::event::Event;
use zipnet_link::status::{Nodes, Status, View};
use zipnet_node::metrics::Metrics;
use zipnet_node::server::plan::{Plan, Step};

use crate::usage;

pub mod archive;
mod page;

/// How long `/nodes` waits for the answers of other nodes.
const SURVEY: Duration = Duration::from_millis(800);
const SURVEY_LOOK: Duration = Duration::from_millis(20);

/// Listens for HTTP requests. On a kernel without IPv6, `[::]` means every IPv4 interface, as it does for
/// `ZIPNET_LISTEN`.
///
/// # Errors
/// If the address cannot be resolved or bound.
pub async fn listen(address: &str) -> io::Result<TcpListener> {
    match (TcpListener::bind(address).await, address.strip_prefix("[::]:")) {
        (Err(reason), Some(port)) if reason.raw_os_error() == Some(Errno::EAFNOSUPPORT as i32) => {
            TcpListener::bind(format!("0.0.0.0:{port}")).await
        }
        (bound, _) => bound,
    }
}

/// The state behind the pages: a node's handle and its metrics. Clones share it.
#[derive(Clone)]
pub struct Observed {
    /// Sends requests to the node.
    pub handle: Handle,
    metrics: Arc<Mutex<Metrics>>,
    now: Arc<dyn Fn() -> Time + Send + Sync>,
    started: Duration,
}

impl core::fmt::Debug for Observed {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Observed").field("handle", &self.handle).finish_non_exhaustive()
    }
}

impl Observed {
    /// Wraps a node's handle and metrics. `now` returns the node's monotonic time.
    #[must_use]
    pub fn new(handle: Handle, metrics: Metrics, now: impl Fn() -> Time + Send + Sync + 'static) -> Self {
        Self { handle, metrics: Arc::new(Mutex::new(metrics)), now: Arc::new(now), started: usage::started() }
    }

    /// Updates the metrics with an event.
    pub fn observe(&self, event: &Event) {
        self.metrics.lock().unwrap_or_else(PoisonError::into_inner).observe((self.now)(), event);
    }

    /// Gives a server its operator's changed allow-list of servers, and shows that in the metrics.
    pub(crate) fn allow_servers(&self, servers: BTreeSet<PeerId>) {
        self.metrics.lock().unwrap_or_else(PoisonError::into_inner).list_servers(&servers);
        self.handle.allow_servers(servers);
    }

    /// The node's view and status, or `None` if it has stopped.
    async fn status(&self) -> Option<(View, Status)> {
        let view = self.handle.view().await?;
        let status = Status::of(&view);
        Some((view, status))
    }

    /// The table of all nodes, without the answers that take too long.
    async fn nodes(&self) -> Option<Nodes> {
        let until = tokio::time::Instant::now() + SURVEY;
        loop {
            let nodes = self.handle.nodes().await?;
            if nodes.complete || tokio::time::Instant::now() >= until {
                return Some(nodes);
            }
            tokio::time::sleep(SURVEY_LOOK).await;
        }
    }
}

/// The routes of all read-only pages.
pub fn pages() -> Router<Observed> {
    Router::new()
        .route("/", get(status_page))
        .route("/nodes", get(nodes))
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(readiness))
        .route("/status", get(status))
        .route("/metrics", get(metrics))
        .route("/records", get(records))
        .route("/plan/{step}/{peer}", get(plan))
}

/// The most connections per listener. A further one evicts the oldest.
const CONNECTIONS_MAX: usize = 64;
/// How long a request may take to arrive.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection may last, with its answer.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// Serves one request per connection until the process ends. Slow clients cannot block others: the oldest is evicted.
pub async fn serve<L: Listener>(listener: L, pages: Router) {
    serve_with(listener, pages, REQUEST_TIMEOUT).await;
}

async fn serve_with<L: Listener>(mut listener: L, pages: Router, request_timeout: Duration) {
    let mut guests: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let (stream, _) = listener.accept().await;
        guests.retain(|guest| !guest.is_finished());
        if guests.len() >= CONNECTIONS_MAX
            && let Some(first) = guests.pop_front()
        {
            first.abort();
        }
        guests.push_back(tokio::spawn(answer(stream, pages.clone(), request_timeout)).abort_handle());
    }
}

async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin, pages: Router, request_timeout: Duration) {
    let answering = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(request_timeout)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(pages));
    // A failed or timed-out connection concerns only its client.
    drop(tokio::time::timeout(CONNECTION_TIMEOUT, answering).await);
}

async fn status_page(State(observed): State<Observed>) -> Response {
    let (Some(nodes), Some((view, status))) = (observed.nodes().await, observed.status().await) else {
        return gone();
    };
    let headers = [(header::CONTENT_SECURITY_POLICY, page::POLICY), (header::CACHE_CONTROL, "no-store")];
    (headers, Html(page::render(&view, &status, &nodes))).into_response()
}

async fn nodes(State(observed): State<Observed>) -> Response {
    observed.nodes().await.map_or_else(gone, |nodes| json(&nodes))
}

async fn metrics(State(observed): State<Observed>) -> Response {
    let now = (observed.now)();
    let text = observed.metrics.lock().unwrap_or_else(PoisonError::into_inner).render(now);
    with_usage(text, observed.started)
}

fn with_usage(mut text: String, started: Duration) -> Response {
    text.push_str(&usage::render(started));
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response()
}

/// Without `?verbose` the body is only `ready` or `not ready`, as health probes expect.
async fn readiness(State(observed): State<Observed>, RawQuery(query): RawQuery) -> Response {
    observed.status().await.map_or_else(gone, |(_, status)| readiness_of(&status, query))
}

fn readiness_of(status: &Status, query: Option<String>) -> Response {
    let verbose =
        query.is_some_and(|query| query.split('&').any(|word| word.split('=').next() == Some("verbose")));
    let mut text = String::from(if status.ready { "ready\n" } else { "not ready\n" });
    if verbose {
        for (title, matters) in [("cause", &status.causes), ("note", &status.notes)] {
            for matter in matters {
                text.push_str(&format!("{title}: {matter}\n"));
            }
        }
    }
    let code = if status.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, text).into_response()
}

/// JSON, or text with `?table`.
async fn status(State(observed): State<Observed>, RawQuery(query): RawQuery) -> Response {
    observed.status().await.map_or_else(gone, |(_, status)| status_of(&status, query))
}

fn status_of(status: &Status, query: Option<String>) -> Response {
    if query.as_deref() == Some("table") { status.to_string().into_response() } else { json(status) }
}

async fn plan(
    State(observed): State<Observed>,
    Path((step, peer)): Path<(String, String)>,
    RawQuery(query): RawQuery,
) -> Response {
    let Some((view, _)) = observed.status().await else { return gone() };
    let step = match Step::of_path(&view, &step, &peer) {
        Ok(step) => step,
        Err(invalid) => {
            let status = StatusCode::from_u16(invalid.status).expect("the node has chosen it");
            return (status, invalid.body).into_response();
        }
    };
    let plan = Plan::of(&view, step);
    let code = if plan.safe { StatusCode::OK } else { StatusCode::CONFLICT };
    match query.as_deref() {
        Some("table") => (code, plan.to_string()).into_response(),
        _ => (code, json(&plan)).into_response(),
    }
}

async fn records(State(observed): State<Observed>) -> Response {
    let Some((view, _)) = observed.status().await else { return gone() };
    let records: Vec<_> = view
        .records()
        .iter()
        .map(|record| {
            let servers: Vec<_> = record.servers.iter().map(ToString::to_string).collect();
            let mut fields = serde_json::json!({
                "log": record.log.to_string(),
                "round": record.round.0,
                "digest": record.digest.to_string(),
                "previous": record.previous.to_string(),
                "participants": record.participants,
                "servers": servers,
                "confirmed": record.confirmed,
            });
            if let Some(status) = record.status {
                fields["verdict"] = status.verdict.name().into();
                fields["repeat"] = status.is_repeat.into();
                fields["continues"] = status.continues.into();
            }
            fields
        })
        .collect();
    json(&records)
}

/// A JSON response.
pub(crate) fn json(value: &impl serde::Serialize) -> Response {
    let text = serde_json::to_string(value).expect("what is shown is plain data");
    ([(header::CONTENT_TYPE, "application/json")], text + "\n").into_response()
}

/// The response between the end of the node and that of the process.
pub(crate) fn gone() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, "the node has stopped\n").into_response()
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    use super::*;

    /// Anything that happens within this time is not caused by the end of [`CONNECTION_TIMEOUT`].
    const PATIENCE: Duration = Duration::from_secs(CONNECTION_TIMEOUT.as_secs() / 2);

    async fn begin_request(address: SocketAddr) -> TcpStream {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET /livez HTTP/1.1\r\nhost:").await.unwrap();
        stream
    }

    /// What arrives until the server closes or resets the connection.
    async fn rest(stream: &mut TcpStream) -> String {
        let mut text = String::new();
        drop(timeout(PATIENCE, stream.read_to_string(&mut text)).await.expect("the connection ends"));
        text
    }

    #[tokio::test]
    async fn those_that_are_slow_hold_up_nobody() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        // No request times out, so only an eviction makes room.
        let pages = Router::new().route("/livez", get(async || "ok\n"));
        tokio::spawn(serve_with(listener, pages, CONNECTION_TIMEOUT));
        let mut slow = Vec::new();
        for _ in 0..3 * CONNECTIONS_MAX {
            slow.push(begin_request(address).await);
        }
        let mut quick = begin_request(address).await;
        quick.write_all(b" x\r\n\r\n").await.unwrap();
        let answer = rest(&mut quick).await;
        assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("ok\n"), "{answer}");
        assert_eq!(rest(&mut slow[0]).await, "", "the oldest connection was evicted");
    }

    #[tokio::test]
    async fn a_request_that_is_never_completed_times_out() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener, Router::new()));
        rest(&mut begin_request(address).await).await;
    }
}
