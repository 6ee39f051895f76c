//! Serves a member's page on loopback, to that member's browser alone.
//!
//! The three static files hold no data. Everything else needs the token, which the script takes from the fragment of the
//! address and sends in a header. A cookie would also go to other users' servers on this host, and a query into logs.
//!
//! Another user can take over the port once the program stops, and would get the token from an open page. So answers
//! carry a second secret, the proof, which the script checks and never sends.

use std::net::Ipv4Addr;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use zipnet_operator::error::{CliError, Context as _};
use zipnet_process::observation;
use zipnet_transport::system::{random, wall_clock};

use super::board::{Refusal, SharedBoard};

const PROOF: &str = "zipnet-proof";
/// A refusal names the earlier copy of a text in this header, and the page repeats it if the member consents.
const CONSENT: &str = "zipnet-consent";
/// By how much a draft may exceed the longest message, since its hidden characters are not sent.
const HIDDEN_BYTES_MAX: usize = 16 << 10;

const HEADERS: [(&str, &str); 7] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    ("x-dns-prefetch-control", "off"),
];

/// A page that has its port, and is not served yet.
pub(in crate::tool) struct Page {
    listener: TcpListener,
    access: Access,
}

/// What the page asks of the client.
pub(super) enum Action {
    /// If the client accepts the message, the answer is the notice for its author, which may be empty.
    Send {
        draft: String,
        consent: Option<u64>,
        answer: oneshot::Sender<Result<String, Refusal>>,
    },
    Withdraw {
        id: u64,
    },
}

#[derive(Clone)]
struct Access {
    port: u16,
    /// New at each start, so that a server which later takes over the port learns nothing from an old bookmark.
    token: String,
    proof: String,
}

#[derive(Clone)]
struct Served {
    board: SharedBoard,
    actions: mpsc::Sender<Action>,
}

impl Page {
    /// Port 0 stands for any free port.
    pub(in crate::tool) async fn bind(port: u16) -> Result<Self, CliError> {
        let failed = format!("failed to serve the page on port {port}");
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.context(&failed)?;
        let port = listener.local_addr().context(&failed)?.port();
        let secret = || hex::encode(&random()[..16]);
        Ok(Self { listener, access: Access { port, token: secret(), proof: secret() } })
    }

    /// The address to open, with the token.
    pub(in crate::tool) fn address(&self) -> String {
        format!("http://127.0.0.1:{}/#{}", self.access.port, self.access.token)
    }

    /// Never returns.
    pub(super) async fn serve(self, board: SharedBoard, actions: mpsc::Sender<Action>) {
        let file = |kind: &'static str, text: &'static str| {
            get(async move || ([(header::CONTENT_TYPE, kind)], text))
        };
        let routes = Router::new()
            .route("/", file("text/html; charset=utf-8", include_str!("page/index.html")))
            .route("/page.css", file("text/css; charset=utf-8", include_str!("page/page.css")))
            .route("/page.js", file("text/javascript; charset=utf-8", include_str!("page/page.js")))
            .route("/api/state/{from}", get(state))
            .route("/api/own", post(send))
            .route("/api/own/{id}", delete(withdraw))
            .layer(from_fn_with_state(self.access, guard))
            .with_state(Served { board, actions });
        observation::serve(self.listener, routes).await;
    }
}

async fn guard(State(access): State<Access>, request: Request, next: Next) -> Response {
    let is_public = ["/", "/page.css", "/page.js"].contains(&request.uri().path());
    let mut response = match access.check(request.headers(), is_public) {
        Ok(()) if is_public => next.run(request).await,
        Ok(()) => ([(PROOF, access.proof)], next.run(request).await).into_response(),
        Err(refusal) => refusal.into_response(),
    };
    let headers =
        HEADERS.map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
    response.headers_mut().extend(headers);
    response
}

impl Access {
    fn check(&self, headers: &HeaderMap, is_public: bool) -> Result<(), (StatusCode, &'static str)> {
        let value = |name| headers.get(name).map(|value: &HeaderValue| value.to_str().unwrap_or_default());
        // Another site can make its own name resolve to loopback, but cannot change the name that the browser sends.
        let is_own = |host: &&str| {
            let (name, port) = host.split_once(':').unwrap_or((host, "80"));
            ["127.0.0.1", "localhost"].contains(&name) && port.parse::<u16>().is_ok()
        };
        let Some(host) = value(header::HOST).filter(is_own) else {
            return Err((StatusCode::FORBIDDEN, "Open the address that zipnet has printed."));
        };
        if value(header::ORIGIN).is_some_and(|origin| origin != format!("http://{host}")) {
            return Err((StatusCode::FORBIDDEN, "Other sites cannot use this page."));
        }
        let token =
            value(header::AUTHORIZATION).and_then(|value| value.strip_prefix("Bearer ")).unwrap_or_default();
        // These hashes are compared in constant time.
        if !is_public && blake3::hash(token.as_bytes()) != blake3::hash(self.token.as_bytes()) {
            return Err((StatusCode::UNAUTHORIZED, "The address lacks the current token."));
        }
        Ok(())
    }
}

async fn state(State(served): State<Served>, Path(from): Path<u64>) -> Response {
    let snapshot = served.board.lock().snapshot(wall_clock(), from);
    ([(header::CONTENT_TYPE, "application/json")], snapshot.to_string()).into_response()
}

async fn send(
    State(served): State<Served>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, String), Refusal> {
    let bytes_max = served.board.lock().message_bytes_max() + HIDDEN_BYTES_MAX;
    let bytes = to_bytes(body, bytes_max).await.map_err(|_| Refusal::TooLong)?;
    let draft = String::from_utf8(bytes.into()).map_err(|_| Refusal::Empty)?;
    if !served.board.lock().has_connected() {
        return Err(Refusal::Connecting);
    }
    let consent = headers.get(CONSENT).and_then(|value| value.to_str().ok()?.parse().ok());
    let (answer, answered) = oneshot::channel();
    // If the client has stopped, the action is dropped with its sender.
    drop(served.actions.send(Action::Send { draft, consent, answer }).await);
    Ok((StatusCode::ACCEPTED, answered.await.unwrap_or(Err(Refusal::Stopping))?))
}

async fn withdraw(State(served): State<Served>, Path(id): Path<u64>) -> Result<StatusCode, Refusal> {
    if !served.board.lock().has_connected() {
        return Err(Refusal::Connecting);
    }
    served.actions.send(Action::Withdraw { id }).await.map_err(|_| Refusal::Stopping)?;
    Ok(StatusCode::ACCEPTED)
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let (status, header) = match self {
            Self::Empty => (StatusCode::BAD_REQUEST, None),
            Self::TooLong => (StatusCode::PAYLOAD_TOO_LARGE, None),
            Self::TooMany | Self::Connecting | Self::Stopping => (StatusCode::SERVICE_UNAVAILABLE, None),
            Self::NeedsConsent { earlier, .. } => (StatusCode::CONFLICT, Some([(CONSENT, earlier)])),
        };
        (status, header, self.to_string()).into_response()
    }
}
