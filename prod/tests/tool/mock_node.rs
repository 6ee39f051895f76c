//! What the commands report when a node's answers do not show success. A mock gives those answers.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::net::UnixListener;
use std::thread;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Ended, zipnet};

#[test]
fn a_remembered_leader_ends_no_wait() {
    for (status, code) in [
        (json!({ "leader": "aa", "leader_active": false }), 1),
        (json!({ "leader": "aa", "leader_active": true }), 0),
        (json!({ "leader": null }), 1),
    ] {
        tool(&local_node(200, vec![status]), &["wait", "leader", "--within=1ms"]).assert_code(code);
    }
}

#[test]
fn the_number_of_a_first_round_is_not_a_count_of_rounds() {
    let endpoint = remote_node(vec![json!({ "finalized_round": null }), json!({ "finalized_round": 500 })]);
    let waited = zipnet(&["wait", "rounds", "--count=2", "--within=1s", "--endpoint", &endpoint]);
    waited.assert_code(1).assert_stderr("timed out");
}

#[test]
fn a_failed_request_to_stop_is_an_error() {
    let node = local_node(500, vec![json!({ "error": "out of order" })]);
    tool(&node, &["stop"]).assert_code(1).assert_stderr("out of order");
}

#[test]
fn a_retirement_is_announced_only_once_the_log_has_it() {
    let cut_off = local_node(200, vec![server_status("aa", "registered")]);
    let retired = tool(&cut_off, &["retire", "--within=1ms"]);
    retired.assert_code(1).assert_stderr("waiting for the announcement to reach the log");

    let connected = local_node(200, vec![server_status("aa", "leaving")]);
    tool(&connected, &["retire"]).assert_code(0).assert_stderr("announced");
}

#[test]
fn a_server_that_knows_no_voters_confirms_no_removal() {
    let leaving = local_node(200, vec![server_status("aa", "leaving")]);
    let without_log = json!({ "role": "server", "peer": "bb", "servers": [], "members_settled": true });
    let other = remote_node(vec![server_status("bb", "registered"), without_log]);
    let left = tool(&leaving, &["leave", "--wait", "--confirm-at", &other, "--within=1s"]);
    left.assert_code(1).assert_stderr("waiting for the removal of its vote");
}

/// The status of the server `peer`, in which the voter `aa` has this standing.
fn server_status(peer: &str, standing: &str) -> Value {
    let voter = json!({ "peer": "aa", "vote": "voter", "standing": standing });
    json!({ "role": "server", "peer": peer, "servers": [voter] })
}

fn tool(node: &TempDir, arguments: &[&str]) -> Ended {
    zipnet(&[arguments, &["--state-dir", node.path().to_str().unwrap()]].concat())
}

/// A state folder whose admin socket answers with this HTTP status.
fn local_node(code: u16, pages: Vec<Value>) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let listener = UnixListener::bind(folder.path().join("admin.sock")).unwrap();
    thread::spawn(move || serve(listener.incoming().flatten(), code, &pages));
    folder
}

/// An address for `--endpoint`.
fn remote_node(pages: Vec<Value>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || serve(listener.incoming().flatten(), 200, &pages));
    address.to_string()
}

/// Answers each connection with the next page, and repeats the last one.
fn serve(connections: impl Iterator<Item = impl Read + Write>, code: u16, pages: &[Value]) {
    for (index, mut connection) in connections.enumerate() {
        let request = BufReader::new(&mut connection).lines().map_while(Result::ok);
        request.take_while(|line| !line.is_empty()).for_each(drop);

        let body = pages[index.min(pages.len() - 1)].to_string();
        let response = format!("HTTP/1.1 {code} Mock\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        connection.write_all(response.as_bytes()).ok();
    }
}
