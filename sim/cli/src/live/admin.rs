//! A client for a node's admin API: HTTP over the Unix socket in its state folder.
//!
//! Each request is small and uses one connection. The endpoints are documented in `docs/reference/commands.md`.

use core::time::Duration;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::path::{Path, PathBuf};

use httparse::Status;

use crate::stopwatch::Stopwatch;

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
    let watch = Stopwatch::start();
    let mut stream = connect(folder)?;
    let late = || io::Error::from(io::ErrorKind::TimedOut);
    let left = || patience.checked_sub(watch.elapsed()).filter(|left| !left.is_zero()).ok_or_else(late);
    let (method, payload) = payload.map_or(("GET", &[][..]), |payload| ("POST", payload));
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: zipnet\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
        payload.len()
    );
    stream.set_write_timeout(Some(left()?))?;
    stream.write_all(&[head.as_bytes(), payload].concat())?;
    let mut bytes = Vec::new();
    let mut chunk = [0; 16_384];
    loop {
        match stream.set_read_timeout(Some(left()?)) {
            // macOS refuses options on a socket that its peer has closed. Reading from it does not block.
            Err(reason) if reason.kind() == io::ErrorKind::InvalidInput => {}
            set => set?,
        }
        match stream.read(&mut chunk) {
            Ok(0) => break,
            Ok(len) => bytes.extend_from_slice(chunk.get(..len).unwrap_or_default()),
            Err(reason) if reason.kind() == io::ErrorKind::WouldBlock => return Err(late()),
            Err(reason) => return Err(reason),
        }
    }
    parse(&bytes).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the answer is not HTTP"))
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

/// Parses a complete response. Returns `None` if it is truncated or malformed.
fn parse(bytes: &[u8]) -> Option<Answer> {
    let mut headers = [httparse::EMPTY_HEADER; 32];
    let mut response = httparse::Response::new(&mut headers);
    let Ok(Status::Complete(head_len)) = response.parse(bytes) else { return None };
    let body = bytes.get(head_len..)?;
    let header = |name: &str| {
        str::from_utf8(response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?.value)
            .ok()
    };
    let body = if header("transfer-encoding").is_some_and(|value| value.eq_ignore_ascii_case("chunked")) {
        join_chunks(body)?
    } else {
        match header("content-length") {
            Some(length) => body.get(..length.parse().ok()?)?.to_vec(),
            None => body.to_vec(),
        }
    };
    Some(Answer { status: response.code?, body: String::from_utf8(body).ok()? })
}

fn join_chunks(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let Ok(Status::Complete((start, len))) = httparse::parse_chunk_size(rest) else { return None };
        if len == 0 {
            return Some(body);
        }
        let (chunk, after) = rest.get(start..)?.split_at_checked(usize::try_from(len).ok()?)?;
        body.extend_from_slice(chunk);
        rest = after.strip_prefix(b"\r\n")?;
    }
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
    fn an_answer_is_read_whole_or_not_at_all() {
        let text = b"HTTP/1.1 409 Conflict\r\nContent-Length: 5\r\nconnection: close\r\n\r\nhello";
        assert_eq!(parse(text), Some(Answer { status: 409, body: "hello".to_owned() }));
        for len in 0..text.len() {
            assert_eq!(parse(&text[..len]), None, "{len} bytes were read");
        }
    }

    #[test]
    fn chunks_are_put_together() {
        let text = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\nhello\r\n6;x=y\r\n world\r\n0\r\n\r\n";
        assert_eq!(parse(text).map(|answer| answer.body).as_deref(), Some("hello world"));
        assert_eq!(parse(&text[..text.len() - 6]), None);
    }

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
