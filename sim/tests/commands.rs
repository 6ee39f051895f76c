//! Steps that are command lines.

use crate::folder::Folder;
use crate::support::{has, json_runs};

/// A folder whose `a.toml` has a step with each of these bodies.
fn with_steps(name: &str, bodies: &[&str]) -> Folder {
    let mut text = "schema = 2\ntitle = 'Commands'\nprose = 'An operator types.'\n\
                    [topology]\nservers = 3\naggregators = 1\nclients = 5\n"
        .to_owned();
    for (number, body) in (1_u32..).zip(bodies) {
        text += &format!("[[step]]\nid = 'step-{number}'\nsay = 'Go on.'\n{body}\n");
    }
    let folder = Folder::empty(&format!("commands-{name}"));
    folder.write("a.toml", text);
    folder
}

/// The text of the failure of seed 0, which must end with this exit code.
fn failure(folder: &Folder, code: i32) -> String {
    let said = folder.exits("run a.toml --seed 0 --check-determinism 0 --format json", code);
    json_runs(&said.out)[0]["failure"]["detail"].to_string()
}

#[test]
fn check_finds_the_mistakes_in_a_command_line() {
    for (line, expected) in [
        ("zipnet deployment aply $dir", "aply"),
        ("zipnet deployment set $dir --max-absnt 0", "--max-absnt"),
        ("zipnet deployment apply $folder", "`$folder` is not set"),
        ("zipnet status | grep ready", "without `|`"),
        ("apt upgrade", "by_hand"),
        ("zipnet tail", "by_hand"),
        ("systemctl reload $unit", "one unit after"),
    ] {
        let folder = with_steps("check", &[&format!("run = 'server-1$ {line}'")]);
        has(&folder.exits("check a.toml", 65).all(), expected);
    }
}

#[test]
fn generated_commands_refuse_the_features_that_they_cannot_found() {
    let check = "run = 'server-1$ zipnet deployment check $dir'\n[generated]\nactions = 3";
    with_steps("generated", &[check]).exits("check a.toml", 0);

    let folder = with_steps("features", &[&format!("{check}\nfeatures = true")]);
    has(&folder.exits("check a.toml", 65).all(), "found `features`");
}

#[test]
fn a_mistyped_prompt_is_not_taken_for_output() {
    let lines = ["root@host:~# systemctl stop $unit", "# systemctl stop $unit", "systemctl stop $unit"];
    for line in lines.into_iter().chain(["server-2$zipnet status", "server-2, server-3$ zipnet status"]) {
        let folder = with_steps("prompt", &[&format!("run = '''\nserver-1$ zipnet status\n{line}\n'''")]);
        has(&folder.exits("check a.toml", 65).all(), "expected a prompt such as");
    }
    with_steps("blanks", &["run = 'server-1$\tzipnet\u{a0}status'"]).exits("check a.toml", 0);
}

#[test]
fn every_server_takes_a_new_share_of_absences_without_a_restart() {
    let set = "run = 'server-1$ zipnet deployment set $dir --max-absent 0'";
    let apply = "run = 'server-2,server-3,aggregator-1$ zipnet deployment apply $dir'";
    let goal =
        "check.runs-with = { node = 'server:all', env = { ZIPNET_MAX_ABSENT = '0' }, new_process = false }";
    with_steps("reload", &[set, apply, goal]).exits("run a.toml --seed 0 --check-determinism 0", 0);

    let said = with_steps("early", &[apply, set, apply, goal]).run("run a.toml --seeds 1");
    has(&said.all(), "had nothing to apply");
}

#[test]
fn a_step_fails_with_its_command() {
    let folder = with_steps("exit", &["run = 'server-1$ zipnet deployment remove $dir server-9'"]);
    has(&failure(&folder, 6), "the deployment has no such node");

    let folder = with_steps("success", &["run = '''\nserver-1$ ! zipnet status\nerror…\n'''"]);
    has(&failure(&folder, 6), "succeeds, but must fail");

    let folder = with_steps("output", &["run = '''\nserver-1$ zipnet status\nclients 9…\n'''"]);
    has(&failure(&folder, 6), "does not print `clients 9…`");
}

#[test]
fn an_edited_file_reaches_a_node_only_with_its_restart() {
    let edit = "run = 'server:all$ echo ZIPNET_ROUND_DEADLINE=20s >>$conf.env'";
    let restart = "for_each = 'server'\nrun = 'server:each$ systemctl restart $unit && zipnet wait rounds'";
    let goal = "check.runs-with = { node = 'server:all', env = { ZIPNET_ROUND_DEADLINE = '20s' } }";

    has(&failure(&with_steps("no-restart", &[edit, goal]), 1), "runs with ZIPNET_ROUND_DEADLINE");
    with_steps("restart", &[edit, restart, goal]).exits("run a.toml --seed 0 --check-determinism 0", 0);
}
