//! What protects an author on the client's own machine. The client is alone, so its messages stay queued.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use serde_json::Value;
use zipnet_process::admin;

use crate::support::{Instance, Node, Process, binary, run, variables};

#[cfg(target_env = "gnu")]
#[tokio::test]
async fn deadlines_pass_in_a_suspension() {
    let mut instance = Instance::new(1, |_| {});
    let [library, hours] =
        ["suspension.so", "hours"].map(|name| instance.folder().join(name).display().to_string());
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tool/publishing/suspension.c");
    assert!(
        Command::new("cc")
            .args(["-shared", "-fPIC", source, "-ldl", "-o", &library])
            .status()
            .unwrap()
            .success()
    );
    let client = &mut instance.clients[0];
    client.variables.extend(variables([("LD_PRELOAD", &library), ("SUSPENDED", &hours)]));
    client.start();
    assert_eq!(post(client, "/publish?within_ms=3600000").await["request"], 1);
    fs::write(hours, [0; 2]).unwrap();
    // This request wakes the client.
    assert_eq!(client.data("/status")["role"], "client");
    assert_eq!(client.data("/publish/1")["outcome"], "dropped");
}

#[tokio::test]
async fn a_queued_message_is_withdrawn() {
    let mut instance = Instance::new(1, |_| {});
    let client = &mut instance.clients[0];
    client.start();
    assert!(post(client, "/publish/1/withdraw").await["error"].is_string());
    assert_eq!(post(client, "/publish").await["request"], 1);
    for _ in 0..2 {
        assert_eq!(post(client, "/publish/1/withdraw").await["outcome"], "dropped");
    }
}

#[test]
fn a_node_is_not_dumpable() {
    for is_dumpable in [false, true] {
        let instance = Instance::new(1, |node| node.set("DANGER_ZIPNET_DUMPABLE", is_dumpable.to_string()));
        // Linux shows it by giving the files in `/proc/PID` to root's group, so the node needs another one.
        let group = instance.folder().metadata().unwrap().gid().max(1);
        let client = Process::start(
            "client",
            Command::new(binary("client")).gid(group),
            &instance.clients[0].variables,
        );
        client.wait_event("up");
        assert_eq!(
            fs::metadata(format!("/proc/{}/status", client.id())).unwrap().gid() == group,
            is_dumpable
        );
    }
}

#[test]
fn remote_use_warns() {
    let warns =
        |variable| run("zipnet", &["publish", "hi"], &variables([(variable, "set")])).stderr.contains("SSH");
    assert_eq!(["SSH_CONNECTION", "SSH_AUTH_SOCK"].map(warns), [true, false]);
}

#[test]
fn a_members_folder_is_explained() {
    let scratch = tempfile::tempdir().unwrap();
    let state = scratch.path().to_str().unwrap();
    let member = format!("{state}/zipnet/acme/member");
    let client = format!("{member}/client");
    fs::create_dir_all(&client).unwrap();
    for file in ["member.request", "descriptor.json"] {
        fs::write(format!("{member}/{file}"), "").unwrap();
    }
    for (flag, value) in [("--instance", "acme"), ("--state-dir", &member), ("--state-dir", &client)] {
        let ended = run("zipnet", &["publish", "hi", flag, value], &variables([("XDG_STATE_HOME", state)]));
        ended.assert_code(1).assert_stderr("belongs to zipnet join");
    }
}

async fn post(client: &Node, path: &str) -> Value {
    serde_json::from_str(&admin::ask(&client.folder, path, Some(b"hello".to_vec())).await.unwrap().body)
        .unwrap()
}
