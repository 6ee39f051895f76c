//! The guest's end of the channel. It treats every request as hostile.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, delete, get, post, put};
use bytes::Bytes;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::watch;
use zipnet_facts::guest::overridden_setting;
use zipnet_input::Replacement;

use crate::{FILE_BYTES_MAX, GREETING, is_audit_log, is_file_name, is_reloaded};

/// The first path segments of the admin routes that the host may use. A new route stays closed until it is listed here.
const PAGES: [&str; 11] =
    ["", "listening", "livez", "metrics", "nodes", "parts", "plan", "readyz", "records", "refused", "status"];
const COMMANDS: [&str; 8] =
    ["approve", "leave", "publish", "refuse", "retire", "stop", "transfer-leadership", "unrefuse"];

/// The most bytes of an audit log in one response.
const AUDIT_CHUNK: u64 = 1 << 20;

/// What the channel gives access to.
#[derive(Debug)]
pub struct Access {
    /// The folder for the host's files.
    pub files: PathBuf,
    /// The node's admin socket.
    pub admin_socket: PathBuf,
    /// The folder with audit logs.
    pub audit: PathBuf,
    /// A configfs-tsm entry that only the channel uses.
    pub quote_entry: PathBuf,
    /// The names of the settings that are measured with the image.
    pub measured: BTreeSet<String>,
}

/// How far the host has advanced the guest. It never goes back, so a guest runs its node at most once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// The host is sending its files.
    Booting,
    /// The node should run.
    Running,
    /// The node should stop.
    Stopping,
    /// The guest should end, because the host said so or disconnected.
    Off,
}

/// The guest's end of an open channel.
#[derive(Debug)]
pub struct Channel {
    access: Access,
    phase: watch::Sender<Phase>,
    exit_code: watch::Sender<Option<u8>>,
}

impl Channel {
    /// Serves the host on `port`, in a background task.
    pub fn serve(
        mut port: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        access: Access,
    ) -> Arc<Self> {
        let (phase, exit_code) = (watch::Sender::new(Phase::Booting), watch::Sender::new(None));
        let channel = Arc::new(Self { access, phase, exit_code });
        let served = Arc::clone(&channel);
        tokio::spawn(async move {
            if port.write_all(GREETING).await.is_ok() {
                let service = TowerToHyperService::new(routes(Arc::clone(&served)));
                let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
                // A protocol error has the same effect as a disconnect.
                drop(server.serve_connection(TokioIo::new(port), service).await);
            }
            served.advance(Phase::Off);
        });
        channel
    }

    /// Waits until the guest has reached at least this phase, and returns the current one.
    pub async fn reached(&self, phase: Phase) -> Phase {
        self.phase.subscribe().wait_for(|now| *now >= phase).await.map_or(Phase::Off, |now| *now)
    }

    /// Reports that the node has ended.
    pub fn exited(&self, code: u8) {
        self.advance(Phase::Stopping);
        self.exit_code.send_replace(Some(code));
    }

    fn advance(&self, phase: Phase) {
        self.phase.send_modify(|now| *now = phase.max(*now));
    }

    /// Replaces a host file atomically, or removes it.
    fn change_file(&self, name: &str, content: Option<&[u8]>) -> Result<(), Failure> {
        // Holding the phase keeps the node from starting between the check and the write.
        let phase = self.phase.borrow();
        if !name.split('/').all(is_file_name) {
            return Err(Failure::refused(format!("{name:?} is not a valid file name")));
        }
        if *phase > Phase::Booting && !is_reloaded(name) {
            return Err(Failure::refused(format!("{name} is read only at boot")));
        }
        let path = self.access.files.join(name);
        let Some(content) = content else { return Ok(fs::remove_file(path)?) };
        let temporary = self.access.files.with_extension("new");
        fs::create_dir_all(path.parent().unwrap_or(&self.access.files))?;
        Ok(Replacement::of(&path).through(&temporary).write(content)?)
    }

    fn audit_log(&self, name: &str) -> Result<PathBuf, Failure> {
        if !is_audit_log(name) {
            return Err(Failure::refused(format!("{name:?} is not an audit log")));
        }
        Ok(self.access.audit.join(name))
    }
}

type Shared = State<Arc<Channel>>;

fn routes(channel: Arc<Channel>) -> Router {
    let advance = |phase| post(async move |channel: Shared| channel.advance(phase));
    Router::new()
        .route("/files/{*name}", put(put_file).delete(remove_file))
        .route("/start", advance(Phase::Running))
        .route("/stop", advance(Phase::Stopping))
        .route("/power-off", advance(Phase::Off))
        .route("/exit", get(exit_code))
        .route("/quote", get(quote))
        .route("/audit", get(list_audit_logs))
        .route("/audit/{name}", delete(remove_audit_log))
        .route("/audit/{name}/{offset}", get(read_audit_log))
        .route("/node/", any(forward))
        .route("/node/{*path}", any(forward))
        .layer(DefaultBodyLimit::max(FILE_BYTES_MAX))
        .with_state(channel)
}

async fn put_file(channel: Shared, Path(name): Path<String>, content: Bytes) -> Result<(), Failure> {
    channel.change_file(&name, Some(&content))
}

async fn remove_file(channel: Shared, Path(name): Path<String>) -> Result<(), Failure> {
    channel.change_file(&name, None)
}

async fn exit_code(channel: Shared) -> String {
    let code = channel.exit_code.subscribe().wait_for(Option::is_some).await.ok().and_then(|code| *code);
    code.unwrap_or(1).to_string()
}

/// The host must not choose the report data, or it could have a key of its own attested.
async fn quote(channel: Shared) -> Result<Vec<u8>, Failure> {
    let entry = channel.access.quote_entry.clone();
    let take =
        move || fs::write(entry.join("inblob"), [0; 64]).and_then(|()| fs::read(entry.join("outblob")));
    Ok(tokio::task::spawn_blocking(take).await.map_err(io::Error::other)??)
}

/// A JSON object with the size of each audit log.
async fn list_audit_logs(channel: Shared) -> String {
    let entries = fs::read_dir(&channel.access.audit).into_iter().flatten().flatten();
    let sizes: BTreeMap<_, _> = entries
        .filter_map(|entry| Some((entry.file_name().into_string().ok()?, entry.metadata().ok()?)))
        .filter(|(name, file)| is_audit_log(name) && file.is_file())
        .map(|(name, file)| (name, file.len()))
        .collect();
    serde_json::json!(sizes).to_string()
}

async fn read_audit_log(
    channel: Shared,
    Path((name, offset)): Path<(String, u64)>,
) -> Result<Vec<u8>, Failure> {
    let path = channel.audit_log(&name)?;
    if !fs::symlink_metadata(&path)?.is_file() {
        return Err(Failure::refused(format!("{name} is not a regular file")));
    }
    let (mut file, mut chunk) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(offset))?;
    file.take(AUDIT_CHUNK).read_to_end(&mut chunk)?;
    Ok(chunk)
}

async fn remove_audit_log(channel: Shared, Path(name): Path<String>) -> Result<(), Failure> {
    Ok(fs::remove_file(channel.audit_log(&name)?)?)
}

/// Passes an allowed request to the node. `502 Bad Gateway` means that the node does not answer.
async fn forward(channel: Shared, request: Request) -> Result<Response, Failure> {
    let (head, body) = request.into_parts();
    let target = head.uri.path_and_query().and_then(|target| target.as_str().strip_prefix("/node"));
    let target = target.unwrap_or_default();
    let route = target.split(['/', '?']).nth(1).unwrap_or_default();
    let is_page = head.method == Method::GET && PAGES.contains(&route);
    if !is_page && !COMMANDS.contains(&route) {
        return Ok(StatusCode::NOT_FOUND.into_response());
    }
    if let Some(setting) = overridden_setting(target).filter(|name| channel.access.measured.contains(*name)) {
        return Err(Failure::refused(format!(
            "override {setting}, which is measured with the image: boot an image with the new value"
        )));
    }
    let exchange = async {
        let request =
            Request::builder().method(head.method).uri(target).header("host", "zipnet").body(body)?;
        let socket = TokioIo::new(UnixStream::connect(&channel.access.admin_socket).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(socket).await?;
        tokio::spawn(connection);
        Ok::<_, axum::BoxError>(sender.send_request(request).await?.map(Body::new))
    };
    exchange.await.map_err(|reason| Failure(StatusCode::BAD_GATEWAY, reason.to_string()))
}

/// An error response, in the format of the admin socket.
struct Failure(StatusCode, String);

impl Failure {
    fn refused(reason: String) -> Self {
        Self(StatusCode::FORBIDDEN, reason)
    }
}

impl From<io::Error> for Failure {
    fn from(reason: io::Error) -> Self {
        Self(StatusCode::INTERNAL_SERVER_ERROR, reason.to_string())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (self.0, serde_json::json!({ "error": self.1 }).to_string()).into_response()
    }
}
