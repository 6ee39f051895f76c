//! The host's end of the channel.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::net::UnixStream;

use crate::{FILE_BYTES_MAX, GREETING, is_audit_log};

/// A connected guest. Clones share the connection.
///
/// Each request fails if the guest refuses it or the channel is closed.
#[derive(Clone, Debug)]
pub struct Guest(SendRequest<Body>);

impl Guest {
    /// Waits for the guest to open its end of `port`.
    ///
    /// # Errors
    /// If the port closes first, or the guest speaks another protocol.
    pub async fn connect(mut port: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> io::Result<Self> {
        let mut greeting = [0; GREETING.len()];
        port.read_exact(&mut greeting).await?;
        if greeting != GREETING {
            return Err(io::Error::other("the image uses an unknown control protocol: upgrade zipnet-tdx"));
        }
        let (sender, connection) =
            http2::handshake(TokioExecutor::new(), TokioIo::new(port)).await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    /// Creates or replaces a host file in the guest, or removes it if there is no content.
    pub async fn set_file(&self, name: &str, content: Option<Bytes>) -> io::Result<()> {
        let path = format!("/files/{}", utf8_percent_encode(name, NON_ALPHANUMERIC));
        let method = if content.is_some() { Method::PUT } else { Method::DELETE };
        self.call(method, &path, content.unwrap_or_default()).await.map(drop)
    }

    /// Starts the node with the files that the guest has by now.
    pub async fn start(&self) -> io::Result<()> {
        self.call(Method::POST, "/start", Bytes::new()).await.map(drop)
    }

    /// Sends the node SIGTERM.
    pub async fn stop(&self) -> io::Result<()> {
        self.call(Method::POST, "/stop", Bytes::new()).await.map(drop)
    }

    /// Lets the guest unmount its disk and end. It may be gone before it answers.
    pub async fn power_off(&self) {
        drop(self.call(Method::POST, "/power-off", Bytes::new()).await);
    }

    /// Waits until the node has ended, and returns its exit code.
    pub async fn exit_code(&self) -> io::Result<u8> {
        Ok(serde_json::from_slice(&self.call(Method::GET, "/exit", Bytes::new()).await?)?)
    }

    /// A quote of the guest that is bound to no process.
    pub async fn quote(&self) -> io::Result<Bytes> {
        self.call(Method::GET, "/quote", Bytes::new()).await
    }

    /// Appends what is new in the guest's audit logs to the files in `folder`, and removes finished logs from the guest.
    /// While the node runs, its newest log is not finished. Returns the path of that log's copy.
    pub async fn collect_audit_logs(&self, folder: &Path, is_running: bool) -> io::Result<Option<PathBuf>> {
        let mut sizes: BTreeMap<String, u64> =
            serde_json::from_slice(&self.call(Method::GET, "/audit", Bytes::new()).await?)?;
        sizes.retain(|name, _| is_audit_log(name));
        let newest = sizes.last_key_value().map(|(name, _)| folder.join(name));
        while let Some((name, size)) = sizes.pop_first() {
            DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
            let mut file =
                OpenOptions::new().append(true).create(true).mode(0o600).open(folder.join(&name))?;
            while let Some(offset) = Some(file.metadata()?.len()).filter(|offset| *offset < size) {
                let chunk = self.call(Method::GET, &format!("/audit/{name}/{offset}"), Bytes::new()).await?;
                if chunk.is_empty() {
                    return Err(io::Error::other(format!("{name} is shorter than listed")));
                }
                file.write_all(&chunk)?;
            }
            if !is_running || !sizes.is_empty() {
                file.sync_all()?;
                self.call(Method::DELETE, &format!("/audit/{name}"), Bytes::new()).await?;
            }
        }
        Ok(newest)
    }

    /// Relays one admin connection to the node. If the node does not answer, the connection closes without a response, as
    /// it would outside a guest.
    pub async fn relay(self, connection: UnixStream) {
        let service = service_fn(|request: Request<Incoming>| {
            let guest = self.clone();
            async move {
                let (head, body) = request.into_parts();
                let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
                let response = guest.send(head.method, &format!("/node{target}"), Body::new(body)).await?;
                match response.status() {
                    StatusCode::BAD_GATEWAY => Err(io::Error::other("the node does not answer")),
                    _ => Ok(response),
                }
            }
        });
        // The command at the other end reports a broken connection.
        drop(
            hyper::server::conn::http1::Builder::new()
                .serve_connection(TokioIo::new(connection), service)
                .await,
        );
    }

    async fn send(&self, method: Method, path: &str, body: Body) -> io::Result<Response<Incoming>> {
        let request = Request::builder().method(method).uri(format!("http://guest{path}")).body(body);
        self.0.clone().send_request(request.map_err(io::Error::other)?).await.map_err(io::Error::other)
    }

    /// The body of a successful response.
    async fn call(&self, method: Method, path: &str, body: Bytes) -> io::Result<Bytes> {
        let (head, body) = self.send(method, path, body.into()).await?.into_parts();
        let body = to_bytes(Body::new(body), FILE_BYTES_MAX).await.map_err(io::Error::other)?;
        if head.status.is_success() {
            return Ok(body);
        }
        let failure: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        Err(io::Error::other(
            failure["error"].as_str().map_or_else(|| head.status.to_string(), str::to_owned),
        ))
    }
}
