//! Nodes on a system that has no `/proc`, such as macOS.

use std::collections::BTreeMap;
use std::process::Command;

use crate::support::{Process, binary, leave_out, server_variables};

const HIDE_PROC: &str = r#"mount -t tmpfs empty /proc && exec "$@""#;

#[test]
fn a_node_starts_and_answers() {
    let Some(namespace) = Namespace::find() else { return };
    let scratch = tempfile::tempdir().unwrap();
    let variables = server_variables("server", &scratch.path().join("state"));
    let mut server = namespace.start("server", &[], &variables);
    server.wait_text("zipnet up: ");
    for command in ["status", "stop"] {
        namespace.start("zipnet", &[command], &variables).assert_exits(0);
    }
    server.assert_exits(0);
}

#[test]
fn a_path_that_is_too_long_for_the_socket_is_named() {
    let Some(namespace) = Namespace::find() else { return };
    let scratch = tempfile::tempdir().unwrap();
    let variables = server_variables("server", &scratch.path().join("x".repeat(110)));
    let mut server = namespace.start("server", &[], &variables);
    server.wait_text("xx/admin.sock is too long for a socket");
    assert_ne!(server.code(), 0);
}

/// The flags with which `unshare` gives this user a mount namespace.
struct Namespace(&'static [&'static str]);

impl Namespace {
    /// Reports the test as left out where that is not possible.
    fn find() -> Option<Self> {
        let works = |it: &Self| it.command("true").output().is_ok_and(|output| output.status.success());
        let found = [Self(&["--mount"]), Self(&["--mount", "--map-root-user"])].into_iter().find(works);
        if found.is_none() {
            leave_out("this user cannot hide /proc with unshare");
        }
        found
    }

    fn start(&self, name: &str, arguments: &[&str], variables: &BTreeMap<String, String>) -> Process {
        Process::start(name, self.command(binary(name)).args(arguments), variables)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new("unshare");
        command.args(self.0).args(["sh", "-c", HIDE_PROC, "sh", program]);
        command
    }
}
