//! The admin socket: HTTP over a Unix socket in the state folder, which only the node's user can open.
//!
//! It serves the pages of [`crate::observation`], `/counts`, `/started`, `/offers` and, on a server, `/refused` and
//! `/parts/<round>`.
//! `POST` requests control the node: `/stop`, `/retire[?force=true]`, `/retire/<peer id>`, `/leave[?force=true]`,
//! `/transfer-leadership[/<peer id>]`, `/approve/<peer id>`, `/refuse/<client>`, `/unrefuse/<client>` and, on a client,
//! `/publish`. [`ask`] is the client side, and `curl --unix-socket` works too.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Path as Segment, State};
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use bytes::Bytes;
use futures_util::stream;
use http_body_util::{BodyExt, Full, Limited};
use hyper::Request;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixListener};
use zipnet_core::checks::Strict;
use zipnet_core::types::id::{PeerId, Round};
pub use zipnet_link::admin::Answer;
use zipnet_link::admin::orders::{self, ORDERS};
use zipnet_link::config::parse_peer;
use zipnet_link::control::Handle;
use zipnet_link::status::View;
use zipnet_transport::socket::Socket;

pub use self::publishing::{PENDING, Published};
pub(crate) use self::started::InForce;
use crate::observation::{self, Observed, gone, json, pages};
use crate::refusals::Refusals;
use crate::{offers, parts};

mod counts;
mod publishing;
mod started;

/// Where a node answers commands.
pub const SOCKET: Socket = Socket("admin.sock");

/// How long a node may take to answer. A retirement takes [`orders::DEAD_AFTER`].
const PATIENCE: Duration = Duration::from_secs(20);

/// How long a remote node may take to answer.
const REMOTE_PATIENCE: Duration = Duration::from_secs(5);
const REMOTE_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, Debug)]
struct AdminState {
    observed: Observed,
    /// Only a server has these.
    refusals: Option<Refusals>,
}

/// The ports that a running node holds, for `check`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Listening {
    pub(crate) udp_port: Option<u16>,
    pub(crate) metrics_port: Option<u16>,
}

impl Listening {
    pub(crate) fn route(self) -> Router {
        Router::new().route("/listening", get(async move || json(&self)))
    }
}

/// Whether a process listens at the socket of the folder.
pub async fn is_answered(folder: &Path) -> bool {
    SOCKET.connect(folder).await.is_ok()
}

/// Serves the socket until the process ends.
pub async fn serve(listener: UnixListener, observed: Observed, refusals: Option<Refusals>) {
    observation::serve(listener, routes(observed, refusals)).await;
}

pub(crate) fn routes(observed: Observed, refusals: Option<Refusals>) -> Router {
    let state = AdminState { observed: observed.clone(), refusals };
    let orders = ORDERS
        .into_iter()
        .fold(Router::new(), |router, route| router.route(route, post(order)))
        .route("/refused", get(refused_clients))
        .route("/counts", get(counts::page))
        .route("/parts/{round}", get(record_parts))
        .route(
            "/refuse/{client}",
            post(async |state: State<AdminState>, client: Segment<String>| {
                change_refusal(state, client, true).await
            }),
        )
        .route(
            "/unrefuse/{client}",
            post(async |state: State<AdminState>, client: Segment<String>| {
                change_refusal(state, client, false).await
            }),
        )
        .with_state(state);
    let offers = offers::route(observed.handle.clone());
    publishing::routes(observed.handle.clone())
        .merge(orders)
        .merge(offers)
        .merge(pages().with_state(observed))
}

async fn order(State(state): State<AdminState>, uri: Uri) -> Response {
    let handle = state.observed.handle;
    let route = uri.path_and_query().map_or("", |route| route.as_str());
    let Some(answer) = orders::carry_out(&handle, route, tokio::time::sleep, &Strict).await else {
        return gone();
    };
    if orders::leaves(route, &answer) {
        drop(tokio::spawn(orders::stop_once_retired(handle, tokio::time::sleep)));
    }
    respond(answer)
}

fn respond(Answer { status, body }: Answer) -> Response {
    let status = StatusCode::from_u16(status).expect("the node has chosen it");
    (status, [(header::CONTENT_TYPE, "application/json")], body).into_response()
}

/// Streams a record and its inputs, which the Python reference implementation audits.
async fn record_parts(State(state): State<AdminState>, Segment(round): Segment<u64>) -> Response {
    let Some(made) = state.observed.handle.parts(Round(round)).await else {
        return (StatusCode::NOT_FOUND, "this node does not hold the parts of that round\n").into_response();
    };
    let pieces = stream::iter(parts::pieces(made).map(Ok::<_, Infallible>));
    ([(header::CONTENT_TYPE, "application/json")], Body::from_stream(pieces)).into_response()
}

/// Lists the clients that this server's operator refuses, and whether each refusal is in the log.
async fn refused_clients(State(state): State<AdminState>) -> Response {
    let Some(refusals) = &state.refusals else { return wrong(NO_SERVER) };
    let clients = match refusals.clients() {
        Ok(clients) => clients,
        Err(sentence) => return refused(&sentence),
    };
    let Some(View::Server(view)) = state.observed.handle.view().await else { return gone() };
    let none = BTreeSet::new();
    let own = view.exclusions.refusals.get(&view.common.me).unwrap_or(&none);
    let clients: Vec<_> = clients
        .iter()
        .map(|client| {
            serde_json::json!({
                "client": client.to_string(),
                "refused": own.contains(client),
                "registered": view.exclusions.pending.contains(client),
            })
        })
        .collect();
    json(&serde_json::json!({ "clients": clients, "most": view.exclusions.quota }))
}

/// Refuses a client, or withdraws the refusal. A prefix of its peer id suffices if it is registered or on the list.
async fn change_refusal(
    State(state): State<AdminState>,
    Segment(written): Segment<String>,
    refuse: bool,
) -> Response {
    let Some(refusals) = &state.refusals else { return wrong(NO_SERVER) };
    let client = match parse_peer(&written) {
        Some(client) => client,
        None => match find(refusals, &state.observed.handle, &written).await {
            Ok(client) => client,
            Err(sentence) => return refused(&sentence),
        },
    };
    match refusals.change(&client, refuse) {
        Ok(changed) => json(&serde_json::json!({ "client": client.to_string(), "changed": changed })),
        Err(sentence) => refused(&sentence),
    }
}

/// The only registered or refused client whose peer id has this prefix.
async fn find(refusals: &Refusals, handle: &Handle, written: &str) -> Result<PeerId, String> {
    let begins = |client: &PeerId| client.to_string().starts_with(&written.to_lowercase());
    let mut fits: BTreeSet<PeerId> = refusals.clients()?.into_iter().filter(begins).collect();
    fits.extend(handle.clients(written.to_lowercase()).await.ok_or("the node has stopped")?);
    let mut fits = fits.into_iter();
    match (fits.next(), fits.next()) {
        (Some(client), None) => Ok(client),
        (None, _) => Err(format!(
            "no registered or refused client has a peer id that begins with {written}: give all 64 digits"
        )),
        (Some(_), Some(_)) => {
            Err(format!("several clients have a peer id that begins with {written}: give more digits"))
        }
    }
}

/// The answer of other roles to a request about refusals.
const NO_SERVER: &str = "only a server can refuse clients";

fn refused(sentence: &str) -> Response {
    respond(Answer::refused(sentence))
}

fn wrong(sentence: &str) -> Response {
    respond(Answer::wrong(sentence))
}

/// Sends a request to the node that uses a state folder: a `POST` with a `payload`, and a `GET` without.
///
/// # Errors
/// If no node answers in time.
pub async fn ask(folder: &Path, path: &str, payload: Option<Vec<u8>>) -> Result<Answer, String> {
    in_time(folder, async {
        let response = send(folder, path, payload).await?;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.map_err(io::Error::other)?.to_bytes();
        Ok(Answer { status, body: String::from_utf8_lossy(&body).into_owned() })
    })
    .await
}

/// Reads a page at the `host:port` of a node's `ZIPNET_METRICS`.
pub async fn ask_remote(endpoint: &str, path: &str) -> Result<Answer, String> {
    let asking = async {
        let response = request(TcpStream::connect(endpoint).await?, endpoint, path, None).await?;
        let status = response.status().as_u16();
        let body =
            Limited::new(response.into_body(), REMOTE_BYTES_MAX).collect().await.map_err(io::Error::other)?;
        Ok(Answer { status, body: String::from_utf8_lossy(&body.to_bytes()).into_owned() })
    };
    within(REMOTE_PATIENCE, asking).await.map_err(|reason| format!("no node answers at {endpoint}: {reason}"))
}

/// Streams a long page to `take`, until that returns `false`.
///
/// # Errors
/// If the node answers with an error, or the response ends early. `take` has then seen at most a part of the page.
pub async fn read(folder: &Path, path: &str, mut take: impl FnMut(&str) -> bool) -> Result<(), String> {
    let response = in_time(folder, send(folder, path, None)).await?;
    let is_page = response.status() == StatusCode::OK;
    let mut body = response.into_body();
    if !is_page {
        let said = in_time(folder, async { body.collect().await.map_err(io::Error::other) }).await?;
        return Err(String::from_utf8_lossy(&said.to_bytes()).trim().to_owned());
    }
    let next = async |body: &mut Incoming| body.frame().await.transpose().map_err(io::Error::other);
    while let Some(frame) = in_time(folder, next(&mut body)).await? {
        let piece = frame.into_data().unwrap_or_default();
        // Pages are ASCII.
        if !take(&String::from_utf8_lossy(&piece)) {
            return Ok(());
        }
    }
    Ok(())
}

/// Applies [`PATIENCE`] to a request, and names the folder in the error.
async fn in_time<T>(folder: &Path, asking: impl Future<Output = io::Result<T>>) -> Result<T, String> {
    within(PATIENCE, asking)
        .await
        .map_err(|reason| format!("no node answers in {}: {reason}", folder.display()))
}

async fn within<T>(patience: Duration, asking: impl Future<Output = io::Result<T>>) -> Result<T, String> {
    match tokio::time::timeout(patience, asking).await {
        Ok(answer) => answer.map_err(|reason| reason.to_string()),
        Err(_) => Err(format!("no answer within {} s", patience.as_secs())),
    }
}

async fn send(folder: &Path, path: &str, payload: Option<Vec<u8>>) -> io::Result<hyper::Response<Incoming>> {
    request(SOCKET.connect(folder).await?, "zipnet", path, payload).await
}

async fn request(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    host: &str,
    path: &str,
    payload: Option<Vec<u8>>,
) -> io::Result<hyper::Response<Incoming>> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    // This task ends with the request.
    drop(tokio::spawn(connection));
    let method = if payload.is_some() { "POST" } else { "GET" };
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", host)
        .body(Full::new(Bytes::from(payload.unwrap_or_default())))
        .map_err(io::Error::other)?;
    sender.send_request(request).await.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn the_socket_does_not_record_when_it_was_used() {
        let folder = tempfile::tempdir().expect("a folder can be made");
        let _listener = SOCKET.open(folder.path()).expect("the folder is writable");
        let accessed = || std::fs::metadata(folder.path().join(SOCKET.0)).and_then(|it| it.accessed()).ok();
        let before = accessed().expect("the socket exists");
        // File times are as coarse as the kernel's tick.
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert!(is_answered(folder.path()).await);
        assert_eq!(accessed(), Some(before));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_long_path_has_a_socket_too() {
        let scratch = tempfile::tempdir().expect("a folder can be made");
        let folder = scratch.path().join("x".repeat(200));
        std::fs::create_dir(&folder).expect("a folder can be made");
        let _listener = SOCKET.open(&folder).expect("the folder is writable");
        assert!(is_answered(&folder).await);
    }

    /// Answers one request with these bytes, and hangs up.
    fn answers(folder: &Path, pieces: &[&str]) {
        let listener = SOCKET.open(folder).expect("the folder is writable");
        let pieces: Vec<_> = pieces.iter().map(|piece| (*piece).to_owned()).collect();
        drop(tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("somebody asks");
            let mut request = [0; 1024];
            drop(stream.read(&mut request).await);
            for piece in pieces {
                stream.write_all(piece.as_bytes()).await.expect("it listens");
            }
        }));
    }

    async fn read_all(folder: &Path) -> (Result<(), String>, String) {
        let mut whole = String::new();
        let read = read(folder, "/parts/7", |piece| {
            whole.push_str(piece);
            true
        });
        (read.await, whole)
    }

    #[tokio::test]
    async fn a_page_is_read_in_one_piece_or_in_many_and_half_of_it_is_an_error() {
        let folder = tempfile::tempdir().expect("the machine has a temporary folder");
        answers(folder.path(), &["HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\n", "0123456789"]);
        assert_eq!(read_all(folder.path()).await, (Ok(()), "0123456789".to_owned()));
        let head = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
        answers(folder.path(), &[head, "5\r\n01234\r\n", "5\r\n56789\r\n", "0\r\n\r\n"]);
        assert_eq!(read_all(folder.path()).await, (Ok(()), "0123456789".to_owned()));
        answers(folder.path(), &[head, "5\r\n01234\r\n"]);
        let (read, some) = read_all(folder.path()).await;
        assert!(read.is_err_and(|sentence| sentence.contains("no node answers")), "it ended too early");
        assert_eq!(some, "01234");
        answers(folder.path(), &["HTTP/1.1 404 Not Found\r\ncontent-length: 5\r\n\r\n", "none\n"]);
        assert_eq!(read_all(folder.path()).await, (Err("none".to_owned()), String::new()));
    }
}
