//! Operators at a terminal, whose nodes and members run.

use std::fs::{self, File};
use std::io::Write as _;

use nix::pty::openpty;
use serde_json::Value;

use super::Folder;
use super::offers::{NODES, on_loopback};
use crate::support::{Process, until_fits};
use crate::tool::descriptor::init::start;

impl Folder {
    /// What a command prints when the operator gives these answers at a terminal.
    #[track_caller]
    fn answer(&self, arguments: &str, answers: &str) -> String {
        let terminal = openpty(None, None).unwrap();
        let mut keyboard = File::from(terminal.master);
        // A further question gets the end of the input.
        keyboard.write_all(format!("{}\n\u{4}", answers.replace(' ', "\n")).as_bytes()).unwrap();
        let output = self.on_machine(0, arguments).stdin(terminal.slave).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success(), "{text}");
        Vec::from_iter(text.split_whitespace()).join(" ")
    }

    fn start_member(&self, name: &str) -> Process {
        self.must(0, &self.first_apply(name));
        start(&self.path.join(name), "client", &[])
    }

    #[track_caller]
    fn await_status(&self, operator: &str, what: &str, is_met: impl Fn(&Value) -> bool) {
        let command = format!("status --format json --state-dir ./{operator}/server/state");
        until_fits(what, || serde_json::from_str(&self.run(&command).stdout).unwrap_or_default(), is_met);
    }
}

#[test]
fn a_newcomer_counts_where_it_is_accepted_once_it_takes_part_and_no_lost_disk_undoes_that() {
    let world = on_loopback();
    let mut nodes = NODES.map(|(folder, node)| Some(start(&world.path.join(folder), node, &[])));
    let mut members = Vec::from_iter((0..6).map(|n| world.start_member(&format!("m{n}"))));
    let counts = |operator, members: u32| {
        world.await_status(operator, "the count", |it| it["listed_clients"] == members)
    };
    world.await_status("o0", "a round", |status| status["ready"] == true);

    let dana = world.request("dana", "client");
    world.request("feed", "client");
    world.must(0, "add o0 client --request dana.request");
    world.must(0, "add o0 client --request feed.request --bot");
    assert!(world.must(0, "apply o1").contains("This offer is not taken"));
    assert!(!world.read("o1/deployment.toml").contains(&dana));
    let shown = world.answer("apply o1", "yes yes yes");
    assert!(shown.contains(&format!("New members: dana {dana} A message")), "{shown}");
    world.answer("apply o2", "yes yes no");
    assert!(!world.answer("apply g", "yes").contains("dana"));

    // The first server restarts before the newcomer has come.
    world.await_status("o0", "the acceptance", |status| status["accepted_clients"][&dana] == false);
    until_fits("its record", || world.path.join("o0/server/state/newcomers").exists(), |exists| *exists);
    nodes[0].take();
    nodes[0] = Some(start(&world.path.join("o0"), "server", &[]));
    counts("o0", 6);

    let newcomers = ["dana", "feed"].map(|name| world.start_member(name));
    counts("o0", 7);
    counts("o1", 7);
    counts("o2", 6);
    assert!(world.until_says("check o2", "Nothing needs to change"));

    // The server that has started the log loses its disk, and joins that log again.
    drop(newcomers);
    let log = world.ok("status --format json --state-dir ./o1/server/state").json()["log"].take();
    nodes[0].take();
    fs::remove_dir_all(world.file("o0/server/state")).unwrap();
    let restarted = start(&world.path.join("o0"), "server", &[]);
    world.await_status("o0", "the old log", |status| status["log"] == log && status["listed_clients"] == 7);
    restarted.wait_text("round finalized");
    assert!(restarted.lines().iter().all(|line| line.event != "log-yielded"), "{}", restarted.tail());

    // A stall is named, and ends without a restart.
    members.pop();
    let status = || world.run("status --state-dir ./o1/server/state").stdout;
    until_fits("the absent members", status, |text| text.contains("dana (") && text.contains("m5 ("));
    assert!(!world.answer("set o0 --max-absent 3", "yes").contains("Restart"));
    for operator in ["o1", "o2"] {
        assert!(world.answer(&format!("apply {operator}"), "yes yes").contains("max_absent: 20% -> 3"));
        world.await_status(operator, "the lower floor", |status| status["max_absent"] == 3);
    }
    assert!(world.read("o1/server/allowed-clients").lines().any(|line| line == dana));
}

#[test]
fn a_file_that_removes_a_member_and_a_name_to_count_are_shown_first() {
    let world = on_loopback();
    let dana = world.request("dana", "client");
    world.must(0, "add o0 client --request dana.request");
    world.must(0, "remove o0 m5");
    fs::copy(world.file("o0/deployment.toml"), world.file("o2/deployment.toml")).unwrap();
    assert!(world.attempt(0, "apply o2").unwrap_err().contains("removes members that count"));

    let shown = world.answer("apply o1 o0/deployment.toml", "yes no");
    assert!(
        shown.contains("This removes members that count for your server's floor. Apply this?"),
        "{shown}"
    );
    assert!(world.attempt(0, "count o1 dana").unwrap_err().contains("you have not accepted dana"));
    let shown = world.answer("count o1 dana", "yes");
    assert!(shown.contains(&format!("{dana} Have they told you these ids?")), "{shown}");
}

#[test]
fn a_server_that_joins_an_aggregators_folder_shows_whom_it_will_count() {
    let world = on_loopback();
    assert!(world.attempt(0, "add g server new.test:1 --key k0").unwrap_err().contains("have not accepted"));
    let shown = world.answer("add g server new.test:1 --key k0", "yes");
    assert!(shown.contains("Your server will count these members") && shown.contains(&world.id("m0/client")));
}

#[test]
fn offers_are_declined_singly_and_judged_together() {
    let world = on_loopback();
    let _nodes = NODES.map(|(folder, node)| start(&world.path.join(folder), node, &[]));
    assert!(world.until_says("check g", "Nothing needs to change"));
    world.must(0, "remove o0 m0 m1");
    world.must(0, "remove o1 m2");
    world.until_says("check g", "server-1, server-2: offers a change");
    let listed = || &world.list("g/aggregator", "ALLOWED_CLIENTS") - &world.ids("g/aggregator");

    assert!(world.answer("apply g", "no no").contains("lacks a change that another server offers"));
    assert!(world.answer("apply g", "yes no").contains("removes 3 clients at once"));
    assert_eq!(listed(), world.ids("m2/client m3/client m4/client m5/client"));

    assert!(world.answer("set o2 --max-absent 60% --dry-run", "").contains("Would change"));
    world.must(0, "set o2 --round-period 9s");
    world.until_says("check g", "offers a change");
    assert!(world.answer("apply g", "yes").contains("the offer of server-3 is not taken"));
    assert_eq!(listed(), world.ids("m3/client m4/client m5/client"));
}
