//! Both ends of the channel, connected in one process, with a stand-in for the node's admin socket.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
use tokio::net::{UnixListener, UnixStream};
use zipnet_channel::guest::{Access, Channel, Phase};
use zipnet_channel::host::Guest;

fn access(root: &TempDir, measured: &[&str]) -> Access {
    Access {
        files: root.path().join("files"),
        admin_socket: root.path().join("admin.sock"),
        audit: root.path().join("audit"),
        quote_entry: root.path().join("tsm"),
        measured: measured.iter().map(ToString::to_string).collect(),
    }
}

struct Pair {
    root: TempDir,
    channel: Arc<Channel>,
    guest: Guest,
}

impl Pair {
    async fn new(measured: &[&str]) -> Self {
        let (root, (inside, outside)) = (tempfile::tempdir().unwrap(), duplex(4096));
        let channel = Channel::serve(inside, access(&root, measured));
        Self { root, channel, guest: Guest::connect(outside).await.unwrap() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    async fn put(&self, name: &str, text: &'static str) -> std::io::Result<()> {
        self.guest.set_file(name, Some(text.into())).await
    }

    /// Starts a node that answers each request with the request.
    fn start_node(&self) {
        let echo = async |request: Request| {
            let (head, body) = request.into_parts();
            let body = axum::body::to_bytes(body, 100).await.unwrap();
            format!("node: {} {} {}", head.method, head.uri, String::from_utf8_lossy(&body))
        };
        let listener = UnixListener::bind(self.path("admin.sock")).unwrap();
        tokio::spawn(axum::serve(listener, Router::new().fallback(echo)).into_future());
    }

    /// The raw response to a request on the host's admin socket.
    async fn ask(&self, request: &str, body: &str) -> String {
        let (mut ours, theirs) = UnixStream::pair().unwrap();
        tokio::spawn(self.guest.clone().relay(theirs));
        let head = format!("{request} HTTP/1.1\r\nconnection: close\r\ncontent-length: {}", body.len());
        ours.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
        let mut response = String::new();
        ours.read_to_string(&mut response).await.unwrap();
        response
    }
}

#[tokio::test]
async fn only_manifests_and_collateral_change_after_the_start() {
    let pair = Pair::new(&[]).await;
    let reloaded = ["release-manifest.json", "collateral/Süd 1%20?#.json"];
    let fixed =
        ["node.env", "zipnet-secret", "collateral/notes.txt", "collateral/old/a.json", "other/a.json"];
    for name in reloaded.iter().chain(&fixed) {
        pair.put(name, "old").await.unwrap();
    }
    pair.guest.start().await.unwrap();
    let read = |name: &str| fs::read_to_string(pair.path("files").join(name));
    for name in fixed {
        assert_eq!(
            pair.put(name, "new").await.unwrap_err().to_string(),
            format!("{name} is read only at boot")
        );
        pair.guest.set_file(name, None).await.unwrap_err();
        assert_eq!(read(name).unwrap(), "old");
    }
    for name in reloaded {
        pair.put(name, "new").await.unwrap();
        assert_eq!(read(name).unwrap(), "new");
        pair.guest.set_file(name, None).await.unwrap();
        read(name).unwrap_err();
    }
}

#[tokio::test]
async fn no_file_name_leads_out_of_the_host_folder() {
    let pair = Pair::new(&[]).await;
    fs::write(pair.path("measured"), "kept").unwrap();
    let absolute = pair.path("measured").display().to_string();
    for name in ["../measured", "collateral/../../measured", &absolute, "..", "a//b", "a\0", ""] {
        pair.put(name, "changed").await.expect_err(name);
        pair.guest.set_file(name, None).await.expect_err(name);
    }
    assert_eq!(fs::read_to_string(pair.path("measured")).unwrap(), "kept");
    assert_eq!(fs::read_dir(pair.root.path()).unwrap().count(), 1);
}

#[tokio::test]
async fn commands_reach_the_node_unless_they_override_a_measured_setting() {
    let open = Pair::new(&["ZIPNET_MIN_PARTICIPANTS"]).await;
    assert_eq!(open.ask("GET /status", "").await, "", "the node is not up yet");
    open.start_node();
    for (request, body) in [("GET /", ""), ("POST /approve/ab", ""), ("POST /publish?within_ms=5", "hello")] {
        assert!(open.ask(request, body).await.contains(&format!("node: {request} {body}")), "{request}");
    }

    let pinned = Pair::new(&["ZIPNET_AGGREGATOR"]).await;
    pinned.start_node();
    assert!(pinned.ask("POST /retire/ab", "").await.contains("node: POST /retire/ab"));
    assert!(pinned.ask("POST /approve/ab", "").await.contains("override ZIPNET_AGGREGATOR"));
    for request in ["POST //approve/ab", "POST /%61pprove/ab", "POST /../stop", "GET /keys", "POST /status"] {
        assert!(pinned.ask(request, "").await.starts_with("HTTP/1.1 404"), "{request}");
    }
}

#[tokio::test]
async fn audit_logs_move_to_the_host_once_they_are_finished() {
    let pair = Pair::new(&[]).await;
    let (inside, outside) = (pair.path("audit"), pair.path("outside"));
    let (first, second, long) = ("01-ab-0000.audit", "02-ab-0001.audit", vec![7; (1 << 20) + 1]);
    fs::create_dir(&inside).unwrap();
    fs::write(inside.join(first), &long).unwrap();
    fs::write(inside.join(second), "begin").unwrap();
    fs::write(inside.join("secret"), "key").unwrap();
    std::os::unix::fs::symlink(inside.join("secret"), inside.join("00-ab-0000.audit")).unwrap();

    pair.guest.collect_audit_logs(&outside, true).await.unwrap();
    assert_eq!(fs::read(outside.join(first)).unwrap(), long);
    assert_eq!([first, second].map(|name| inside.join(name).exists()), [false, true]);
    fs::write(inside.join(second), "begin, end").unwrap();
    pair.guest.collect_audit_logs(&outside, false).await.unwrap();
    assert_eq!(fs::read_to_string(outside.join(second)).unwrap(), "begin, end");
    assert!(!inside.join(second).exists());
    assert_eq!(fs::read_dir(outside).unwrap().count(), 2, "nothing but audit logs comes out");
}

#[tokio::test]
async fn the_host_gets_a_quote_that_binds_nothing() {
    let pair = Pair::new(&[]).await;
    pair.guest.quote().await.expect_err("this is no TDX guest");
    fs::create_dir(pair.path("tsm")).unwrap();
    fs::write(pair.path("tsm/outblob"), "quote").unwrap();
    assert_eq!(pair.guest.quote().await.unwrap(), "quote");
    assert_eq!(fs::read(pair.path("tsm/inblob")).unwrap(), [0; 64]);
}

#[tokio::test]
async fn the_exit_code_comes_out_and_the_node_never_starts_twice() {
    let pair = Pair::new(&[]).await;
    pair.guest.start().await.unwrap();
    assert_eq!(pair.channel.reached(Phase::Running).await, Phase::Running);
    let (code, ()) = tokio::join!(pair.guest.exit_code(), async {
        pair.guest.stop().await.unwrap();
        pair.channel.reached(Phase::Stopping).await;
        pair.channel.exited(78);
    });
    assert_eq!(code.unwrap(), 78);
    pair.guest.start().await.unwrap();
    assert_eq!(pair.channel.reached(Phase::Running).await, Phase::Stopping);
    pair.guest.power_off().await;
    pair.channel.reached(Phase::Off).await;
}

#[tokio::test]
async fn a_host_that_disconnects_or_sends_garbage_ends_the_guest() {
    let root = tempfile::tempdir().unwrap();
    let (inside, mut outside) = duplex(4096);
    let channel = Channel::serve(inside, access(&root, &[]));
    outside.write_all(&[0xff; 100]).await.unwrap();
    assert_eq!(channel.reached(Phase::Running).await, Phase::Off);
    let (inside, _) = duplex(4096);
    assert_eq!(Channel::serve(inside, access(&root, &[])).reached(Phase::Running).await, Phase::Off);
}
