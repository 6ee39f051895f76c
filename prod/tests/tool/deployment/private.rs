//! Who may read a deployment.

use super::{ADDRESSES, Folder, fixture};
use crate::support::{Ended, NAME, assert_lands, reserved_address, run, until_fits, variables};
use crate::tool::descriptor::init::{SHORT_ROUNDS, start};

const TAIL: &str = "tail --listen 127.0.0.1:0 --from r1 --skip-empty";

fn readers(folder: &Folder, node: &str) -> Vec<String> {
    let list = folder.read(&format!("{node}/allowed-clients"));
    list.lines().filter_map(|line| line.strip_prefix("#zipnet:reader ")).map(str::to_owned).collect()
}

/// Reads until the first message, with the secret in this file.
fn read_with(folder: &Folder, secret: &str, within: &str) -> Ended {
    folder.run(&format!(
        "{TAIL} --count 1 --descriptor ./descriptor.json --secret-file ./{secret} --within {within}"
    ))
}

#[test]
fn only_members_and_listed_readers_get_messages() {
    let [one, two, three, aggregator] = [(); 4].map(|()| reserved_address().to_string());
    let folder = Folder::init(&format!(
        "--servers {one},{two},{three} --aggregators {aggregator} --clients 3 --max-absent 1 {SHORT_ROUNDS}"
    ));
    let names = ["client-1", "client-2", "aggregator-1", "server-3", "server-2", "server-1"];
    let nodes = names.map(|name| start(&folder.path, name, &[]));
    assert_lands(&folder.path.join("client-1/state"), "for the members");

    // One client runs, and the other does not.
    for member in ["client-1/secret", "client-3/secret"] {
        read_with(&folder, member, "60s").assert_stdout("for the members");
    }
    folder
        .run(&format!("{TAIL} --descriptor ./descriptor.json"))
        .assert_code(78)
        .assert_stderr("--secret-file");

    // A stranger can edit its copy of the descriptor.
    folder.ok("descriptor create --refresh ./descriptor.json --public --force --to ./edited.json");
    let stranger = until_fits(
        "a refusal",
        || folder.run(&format!("{TAIL} --descriptor ./edited.json --within 3s")),
        |read| !read.stdout.is_empty() || read.stderr.contains("the instance is private"),
    );
    assert_eq!(stranger.stdout, "");

    folder.ok("deployment add ./ reader");
    read_with(&folder, "reader-1.secret", "60s").assert_stdout("for the members");
    folder.ok("deployment remove ./ reader-1");
    let former_member = folder.id("client-3");
    folder.ok("deployment remove ./ client-3");
    for removed in ["reader-1.secret", "client-3/secret"] {
        until_fits(
            "the reloaded lists",
            || read_with(&folder, removed, "3s"),
            |read| read.stdout.is_empty() && read.stderr.contains("ask the operators to list its key"),
        );
    }

    // Through a running client, a reader needs no secret and makes no link.
    let links = || nodes[2].lines().iter().filter(|line| line.event == "linked").count();
    let before = links();
    let words = format!("{TAIL} --count 1 --within 60s --descriptor {}", folder.file("descriptor.json"));
    let client = variables([("ZIPNET_STATE_DIR", &folder.file("client-2/state"))]);
    run("zipnet", &Vec::from_iter(words.split(' ')), &client).assert_stdout("for the members");
    assert_eq!(links(), before);

    // One operator signs a statement alone, so that lists nobody.
    folder.ok(&format!(
        "descriptor sign --key ./offline/operator-1.key --servers {former_member}@127.0.0.1:1 --to ./claim"
    ));
    folder.ok("descriptor publish ./claim --descriptor ./descriptor.json --force");
    let refused = until_fits(
        "the aggregator's refusal",
        || read_with(&folder, "client-3/secret", "4s"),
        |read| read.stderr.contains(&format!("{:.10} sends no rounds", folder.id("aggregator-1"))),
    );
    assert_eq!(refused.stdout, "");
}

#[test]
fn a_reader_is_on_every_list_without_counting() {
    let folder = Folder::init(&format!("{ADDRESSES},h.example:1 --relays r.example:1 --clients 2"));
    let aggregators = folder.ids("aggregator-1 aggregator-2");
    assert_eq!(readers(&folder, "aggregator-1"), Vec::from_iter(aggregators));

    let reader = "ab".repeat(32);
    let added = folder.ok(&format!("deployment add ./ reader --id {reader}"));
    assert!(!added.stdout.contains("fingerprint") && !added.stdout.contains("pause"), "{}", added.stdout);
    for node in ["server-1", "relay-1"] {
        assert_eq!(readers(&folder, node), [reader.as_str()]);
    }
    assert!(readers(&folder, "aggregator-2").contains(&reader));
    folder.run("deployment check ./").assert_code(3);

    folder.ok("deployment remove ./ reader-1");
    assert!(readers(&folder, "server-1").is_empty() && !readers(&folder, "aggregator-1").contains(&reader));
}

#[test]
fn a_private_deployment_has_no_archive_and_opens_only_with_force() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 2"));
    folder.refuses("deployment add ./ archive https://a.example/", "a web server serves anybody");
    folder.refuses("deployment set ./ --public", "this weakens the instance: readers");
    folder
        .run(&format!("init ./other --instance {NAME} {ADDRESSES} --clients 2 --archive https://a.example/"))
        .assert_code(1)
        .assert_stderr("--public");

    folder.ok("deployment set ./ --public --force").assert_stdout("fingerprint");
    folder.refuses("deployment add ./ reader", "anybody can read");
    folder.ok("deployment add ./ archive https://a.example/");
    folder.refuses("deployment set ./ --private", "a web server serves anybody");
}

#[test]
fn the_operators_of_an_earlier_deployment_choose() {
    for (choice, is_private) in [("--public", false), ("--private", true)] {
        let folder = Folder::copy_of(&fixture("5214ca64/offers/alice"));
        let before = folder.read("descriptor.json");
        folder.run("deployment check ./").assert_code(1).assert_stdout("zipnet deployment set . --private");

        folder.ok(&format!("deployment set ./ {choice}"));
        assert_eq!(folder.json("descriptor.json")["private"] == true, is_private);
        assert_eq!(folder.read("descriptor.json") == before, !is_private);
        assert!(!folder.run("deployment check ./").stdout.contains("Anybody can read"));
    }
}
