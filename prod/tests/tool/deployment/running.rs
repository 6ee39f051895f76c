//! Changes to a deployment whose nodes run from their folders.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;

use nix::pty::{Winsize, openpty};

use super::Folder;
use crate::support::{WITHIN_REFUSED_FOR, assert_lands, command, reserved_address, until_fits, variables};
use crate::tool::descriptor::init::{SHORT_ROUNDS, start};
use crate::tool::descriptor::wait_accepted;

/// What a command prints on a terminal of 80 columns.
fn on_terminal(folder: &Folder, arguments: &str) -> String {
    let terminal = openpty(&Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 }, None).unwrap();
    let mut child = command("zipnet", &BTreeMap::<&str, &str>::new())
        .args(arguments.split(' '))
        .current_dir(&folder.path)
        .stdout(terminal.slave.try_clone().unwrap())
        .stderr(terminal.slave)
        .spawn()
        .unwrap();
    let mut printed = Vec::new();
    // Reading fails once the other end is closed.
    drop(File::from(terminal.master).read_to_end(&mut printed));
    child.wait().unwrap();
    String::from_utf8(printed).unwrap()
}

#[test]
fn a_server_is_rotated_without_a_restart_and_no_statement_stops_the_rounds() {
    let [one, two, three, four, aggregator] = [(); 5].map(|()| reserved_address().to_string());
    let folder = Folder::init(&format!(
        "--servers {one},{two},{three} --aggregators {aggregator} --clients 2 --operators 3 --public {SHORT_ROUNDS}"
    ));
    // The server that starts the log comes last.
    let names = ["client-1", "client-2", "aggregator-1", "server-3", "server-2", "server-1"];
    let mut nodes = names.map(|name| start(&folder.path, name, &[]));
    let lands = |message| {
        let round = assert_lands(&folder.path.join("client-1/state"), message);
        let read = folder.run(&format!(
            "tail --descriptor ./descriptor.json --secret-file ./client-2/secret --from {round} --count 3 --listen 127.0.0.1:0"
        ));
        assert!(!read.assert_code(0).assert_stdout(message).stderr.contains("pin"), "{}", read.stderr);
        round
    };
    let first = lands("before the rotation");
    for node in &nodes {
        // A slow machine may take long enough to start the servers for the others to report that.
        assert!(
            node.lines().iter().take_while(|line| line.event != "up").all(|line| line.level != "WARN"),
            "{}",
            node.tail()
        );
    }

    let publish =
        |statement: &str| format!("descriptor publish {statement} --descriptor ./descriptor.json --refresh");
    folder.ok("descriptor sign --key ./offline/operator-1.key --resign --to ./resigned");
    folder
        .run(&publish("./resigned"))
        .assert_code(1)
        .assert_stderr("would stop all rounds: too many operators");
    folder.ok(&format!("deployment rotate ./ server-3 {four}"));
    folder.run("deployment check ./").assert_code(1).assert_stdout("Copy server-4 to its machine");
    folder.ok("deployment publish ./ --dry-run").assert_stdout("add-server-4.json");
    let statement = publish("./statements/add-server-4.json");
    folder
        .run(&format!("{statement} {WITHIN_REFUSED_FOR}"))
        .assert_code(1)
        .assert_stderr("takes part in no round");
    for command in ["leave", "retire"] {
        let refused = folder.run(&format!("{command} --state-dir ./server-3/state"));
        refused.assert_code(1).assert_stderr("pins this server");
    }
    lands("after three refusals");
    assert!(nodes.iter().flat_map(|node| node.lines()).all(|line| line.event != "statement-accepted"));

    // The successor lacks both lists, as if it had been set up by hand.
    folder.edit("server-4/node.env", |text| {
        text.replace("ZIPNET_ALLOWED", "#").replace("ZIPNET_MAX_ABSENT", "#")
    });
    let _successor = start(&folder.path, "server-4", &[("DANGER_ZIPNET_TEST", "true")]);
    let published = folder.ok("deployment publish ./");
    published.assert_stderr("refreshed").assert_stderr("signed your history");
    published.assert_stdout("zipnet leave --wait --state-dir server-3/state");
    nodes[..2].iter().for_each(|client| wait_accepted(client, "2"));
    folder.ok("descriptor show ./descriptor.json").assert_stdout(&folder.id("server-4"));
    let notes = ["ZIPNET_ALLOWED_SERVERS is set on", "ZIPNET_ALLOWED_CLIENTS is set on"];
    until_fits(
        "a note about each list",
        || folder.run("status --state-dir ./server-4/state"),
        |status| notes.iter().all(|note| status.stdout.contains(note)),
    );
    assert!(!folder.run("status --state-dir ./server-2/state").stdout.contains("is set on"));
    // The new voter may have linked only with the leader so far.
    until_fits("a safe stop", || folder.run("plan stop --state-dir ./server-4/state"), |plan| plan.code == 0);
    for (arguments, word) in [
        ("members --state-dir server-4/state", "voter"),
        ("status --state-dir server-4/state", "note:"),
        ("plan stop --state-dir server-4/state", "votes"),
        ("plan stop ffffffffff --state-dir server-4/state", "error"),
        ("health --state-dir a-folder-in-which-no-node-runs/state", "unhealthy"),
    ] {
        let printed = on_terminal(&folder, arguments);
        assert!(
            printed.contains(word) && printed.lines().all(|line| line.chars().count() <= 80),
            "{printed}"
        );
    }

    until_fits(
        "a safe removal",
        || folder.run("plan remove --state-dir ./server-3/state"),
        |plan| plan.code == 0 && plan.stdout.contains("3 servers have a vote afterwards"),
    );
    folder.run("deployment check ./").assert_code(1).assert_stdout("Retire server-3");
    folder.ok("deployment retire ./ server-3");
    assert!(!folder.run("deployment check ./").stdout.contains("Next"));
    assert!(!folder.path.join("server-3/secret").exists());
    nodes[3].assert_exits(0);
    lands("after the rotation");
    // The nodes' own records of that time lack the new server, so only the operator's history can confirm them.
    let history = "tail --descriptor ./descriptor.json --archive zipnet:history --listen 127.0.0.1:0";
    let read = folder.ok(&format!("{history} --from {first} --count 1 --stop-at-gap"));
    read.assert_stdout("confirmed").assert_stdout("before the rotation");

    folder.ok("deployment set ./ --key-lifetime 10m");
    folder.run("deployment check ./").assert_code(1).assert_stdout("Update server-1");
    folder.ok(&format!("deployment move ./ aggregator-1 {}", reserved_address()));
    folder.run("deployment check ./").assert_code(1).assert_stdout("restart it at its new address");
    folder.run("deployment publish ./").assert_code(1).assert_stderr("still runs at its old address");

    // A list that has disappeared does not open the committee.
    folder.edit("server-2/node.env", |text| text.replace("ZIPNET_ALLOWED_SERVERS", "#"));
    nodes[4].wait_text("it is no longer set; the previous value remains in effect");
    folder.ok("stop --wait --state-dir ./server-2/state");
    let mut restart = command("server", &variables([]));
    let refused =
        restart.args(["--config", "node.env"]).current_dir(folder.path.join("server-2")).output().unwrap();
    assert_eq!(refused.status.code(), Some(78));
}
