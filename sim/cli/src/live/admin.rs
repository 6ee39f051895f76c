//! A client for a node's admin API: HTTP over the Unix socket in its state folder.
//!
//! Each request is small and uses one connection. The endpoints are documented in `docs/reference/commands.md`.

use core::time::Duration;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::path::{Path, PathBuf};

use http_body_util::{BodyExt as _, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1::handshake;
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;

/// What a node answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    /// The HTTP status code.
    pub(super) status: u16,
    pub(super) body: String,
}

/// Sends a request to the node that uses a state folder. A payload makes it a command.
///
/// # Errors
/// If there is no response in time, or it is not HTTP.
pub(super) fn ask(
    folder: &Path,
    path: &str,
    payload: Option<&[u8]>,
    patience: Duration,
) -> io::Result<Answer> {
    let request = Request::builder()
        .method(if payload.is_some() { Method::POST } else { Method::GET })
        .uri(path)
        .header("host", "zipnet")
        .body(Full::new(Bytes::copy_from_slice(payload.unwrap_or_default())))
        .map_err(io::Error::other)?;
    let stream = connect(folder)?;

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async { tokio::time::timeout(patience, exchange(stream, request)).await? })
}

async fn exchange(stream: UnixStream, request: Request<Full<Bytes>>) -> io::Result<Answer> {
    stream.set_nonblocking(true)?;
    let stream = TokioIo::new(tokio::net::UnixStream::from_std(stream)?);
    let (mut sender, connection) = handshake(stream).await.map_err(io::Error::other)?;
    // This task ends with the runtime.
    drop(tokio::spawn(connection));

    let response = sender.send_request(request).await.map_err(io::Error::other)?;
    let status = response.status().as_u16();
    let body = response.into_body().collect().await.map_err(io::Error::other)?.to_bytes();
    Ok(Answer { status, body: String::from_utf8(body.into()).map_err(io::Error::other)? })
}

/// A socket path is limited to about 100 bytes, so it goes through the folder's file descriptor if the system has `/proc`.
fn connect(folder: &Path) -> io::Result<UnixStream> {
    let directory = File::open(folder)?;
    let by_descriptor = PathBuf::from(format!("/proc/self/fd/{}", directory.as_raw_fd()));
    let path = if by_descriptor.is_dir() { &by_descriptor } else { folder }.join("admin.sock");
    let address = SocketAddr::from_pathname(&path).map_err(|reason| {
        io::Error::new(reason.kind(), format!("{} is too long for a socket without /proc", path.display()))
    })?;
    UnixStream::connect_addr(&address)
}

/// The value of a metric in thousandths, summed over its labels. One that is not on the page has no label yet, and counts
/// as zero.
pub(super) fn metric(page: &str, name: &str) -> u64 {
    let samples = page.lines().filter_map(|line| {
        let rest = line.strip_prefix(name)?;
        let rest = match rest.strip_prefix('{') {
            Some(labels) => labels.rsplit_once('}')?.1,
            None => rest,
        };
        thousandths(rest.strip_prefix(' ')?.split(' ').next()?)
    });
    samples.fold(0, u64::saturating_add)
}

fn thousandths(text: &str) -> Option<u64> {
    let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
    let whole: u64 = whole.parse().ok()?;
    let decimals: u64 = format!("{decimals:0<3}").get(..3)?.parse().ok()?;
    whole.checked_mul(1_000)?.checked_add(decimals)
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_metric_is_summed_over_its_labels() {
        let page = include_str!("../../../../core/node/src/metrics/server.txt");
        for (name, value) in [
            ("zipnet_rejected_total", 5_000),
            ("zipnet_client_registry_size", 4_000),
            ("zipnet_round_stalled_seconds", 10_500),
            ("mosaik_groups_leader_is_local", 1_000),
            ("zipnet_roster_servers", 3_000),
            ("zipnet_roster", 0),
        ] {
            assert_eq!(metric(page, name), value, "{name}");
        }
    }

    #[test]
    fn a_node_that_does_not_answer_is_given_up() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path();
        let patience = Duration::from_millis(50);
        assert_eq!(ask(folder, "/status", None, patience).unwrap_err().kind(), io::ErrorKind::NotFound);
        let listener = UnixListener::bind(folder.join("admin.sock")).unwrap();
        assert_eq!(ask(folder, "/status", None, patience).unwrap_err().kind(), io::ErrorKind::TimedOut);
        drop(listener);
    }
}
