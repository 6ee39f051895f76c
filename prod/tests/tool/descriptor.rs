//! Descriptors and operator statements with real processes, as `docs/operating/descriptor.md` describes them.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::PathBuf;

use crate::support::{
    Ended, Instance, Line, NAME, Node, Process, WITHIN_REFUSED_FOR, assert_lands, long_fold, zipnet,
};

mod files;
pub(crate) mod init;

/// A folder with an operator's files.
struct Operator(PathBuf);

impl Operator {
    fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// Runs `zipnet descriptor`. A word that starts with `./` is a file in this folder.
    fn run(&self, arguments: &str) -> Ended {
        let resolve =
            |word: &str| word.strip_prefix("./").map_or_else(|| word.to_owned(), |name| self.path(name));
        let words: Vec<_> = arguments.split(' ').map(resolve).collect();
        zipnet(&Vec::from_iter(["descriptor"].into_iter().chain(words.iter().map(String::as_str))))
    }

    #[track_caller]
    fn ok(&self, arguments: &str) -> Ended {
        let ended = self.run(arguments);
        ended.assert_code(0);
        ended
    }

    #[track_caller]
    fn fails(&self, arguments: &str, cause: &str) {
        self.run(arguments).assert_code(1).assert_stderr(cause);
    }
}

pub(crate) fn wait_accepted(node: &Process, sequence: &str) {
    let is_it = |line: &Line| line.event == "statement-accepted" && line.field("sequence") == Some(sequence);
    node.wait_for(0, "statement accepted", is_it);
}

fn wait_declines(client: &Node) {
    let is_it = |line: &Line| line.event == "header-untrusted" && line.field("reason") == Some("pin-missing");
    client.process().wait_for(0, "pin-missing", is_it);
}

fn restart(node: &mut Node, descriptor: &str) {
    node.stop();
    node.set("ZIPNET_DESCRIPTOR", descriptor);
    node.start();
}

#[test]
fn statements_are_published_stored_before_use_and_never_undone() {
    let mut instance = Instance::start(3, long_fold);
    let mut client = instance.clients.pop().unwrap();
    let operator = Operator(instance.folder().to_owned());
    let servers = Vec::from_iter(instance.servers.iter().map(|server| server.peer.clone())).join(",");
    let hint = instance.aggregator.peer.clone();
    operator.ok("keygen --to ./key");
    operator.ok(&format!("sign --key ./key --instance {NAME} --servers {servers} --hints {hint} --to ./1"));
    operator.ok("create ./1 --public --round-period 300ms --to ./original");
    let original = operator.path("original");
    operator.ok("sign --key ./key --to ./2");

    // Each outcome of `publish`, as more nodes get the descriptor.
    let unserved = format!("publish ./2 --descriptor ./original {WITHIN_REFUSED_FOR}");
    operator.fails(&unserved, "no node serves this operator's statements");
    instance.servers.iter_mut().for_each(|server| restart(server, &original));
    operator.fails(&unserved, "only servers have the statement");
    restart(&mut instance.aggregator, &original);
    wait_accepted(instance.aggregator.process(), "2");
    operator.ok("publish ./2 --descriptor ./original").assert_stdout("published: statement 2");
    instance.servers.iter().for_each(|server| wait_accepted(server.process(), "2"));
    operator.ok("publish ./2 --descriptor ./original").assert_stdout("already published: statement 2");
    operator.fails("publish ./1 --descriptor ./original", "superseded by statement 2");
    fs::copy(operator.path("key"), operator.path("copy")).unwrap();
    operator.ok("sign --key ./copy --previous ./original --resign --force --to ./resignation");
    operator.fails(
        "publish ./resignation --descriptor ./original",
        "a different statement with sequence number 2",
    );
    let live = zipnet(&["tail", "--descriptor", &original, "--format=json", "--count=1"]).json();
    let end = format!("{}:1:{}", live["log"].as_str().unwrap(), "00".repeat(32));
    operator.ok(&format!("sign --key ./copy --servers {servers} --ended-log {end} --to ./ending"));
    operator.fails("publish ./ending --descriptor ./original", "the nodes still serve it");

    // The third statement pins a server that does not run. While it cannot be saved, messages still land.
    restart(&mut client, &original);
    wait_accepted(client.process(), "2");
    let obstacle = client.folder.join("statements.unfinished");
    fs::create_dir(&obstacle).unwrap();
    let absent = format!("{}@{}", "ab".repeat(32), hint.split_once('@').unwrap().1);
    operator.ok(&format!("sign --key ./key --servers {servers},{absent} --to ./3"));
    let published = operator.ok("publish ./3 --descriptor ./original --force");
    assert!(published.stdout.starts_with("published: statement 3"));
    client.process().wait_text("is not used, because it could not be saved");
    assert_lands(&client.folder, "under the old pins");
    fs::remove_dir(obstacle).unwrap();
    wait_accepted(client.process(), "3");
    wait_declines(&client);

    // Only the client's own state folder has the third statement now.
    client.stop();
    instance.servers.iter_mut().chain([&mut instance.aggregator]).for_each(|node| restart(node, ""));
    client.start();
    wait_declines(&client);
    assert!(client.process().lines().iter().all(|line| line.event != "statement-accepted"));

    client.stop();
    let stored = client.folder.join("statements");
    fs::write(&stored, fs::read_to_string(&stored).unwrap().replace("\"sequence\":3", "\"sequence\":1"))
        .unwrap();
    client.begin();
    client.process_mut().assert_exits(65);
    client.process().wait_text("failed to read the file statements in the state folder");

    // After the only operator's resignation there are no pins, and still no acceptable roster.
    fs::remove_file(stored).unwrap();
    operator
        .ok("create ./resignation --refresh ./original --force --to ./resigned")
        .assert_stderr("have resigned");
    client.set("ZIPNET_DESCRIPTOR", operator.path("resigned"));
    client.start();
    client.process().wait_text("too many operators have resigned");
    wait_declines(&client);
}

#[test]
fn ending_a_log_needs_a_record_of_the_live_one() {
    // These nodes do not know each other, so there is no record.
    let mut instance = Instance::new(0, |_| {});
    instance.nodes_mut().for_each(Node::start);
    let operator = Operator(instance.folder().to_owned());
    let servers = Vec::from_iter(instance.servers.iter().map(|server| server.peer.clone())).join(",");
    let hint = instance.aggregator.peer.clone();
    operator.ok("keygen --to ./key");
    operator.ok(&format!("sign --key ./key --instance {NAME} --servers {servers} --hints {hint} --to ./1"));
    operator.ok("create ./1 --public --to ./original");
    restart(&mut instance.aggregator, &operator.path("original"));

    let end = format!("{}:1:{}", "11".repeat(32), "00".repeat(32));
    operator.ok(&format!("sign --key ./key --ended-log {end} --to ./2"));
    let publish = format!("publish ./2 --descriptor ./original {WITHIN_REFUSED_FOR}");
    operator.fails(&publish, "no node has shown a confirmed record");

    // A statement that only repeats a published end needs no record.
    operator.ok("publish ./2 --descriptor ./original --force --refresh");
    operator.ok("sign --key ./key --to ./3");
    operator.ok("publish ./3 --descriptor ./original");
}
