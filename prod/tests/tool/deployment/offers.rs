//! Changes that reach the other operators through their running nodes.

use std::fs;
use std::io::Write as _;
use std::process::Stdio;

use zipnet_link::connection::offer::Offer;

use super::Folder;
use super::independent::founded;
use crate::support::{NAME, reserved_address, until_fits};
use crate::tool::descriptor::init::{SHORT_ROUNDS, start};

pub(super) const NODES: [(&str, &str); 4] =
    [("o0", "server"), ("o1", "server"), ("o2", "server"), ("g", "aggregator")];

/// Like [`founded`], for nodes that can run from their folders. The members are `m0` to `m5`, and never start.
pub(super) fn on_loopback() -> Folder {
    let scratch = tempfile::tempdir().unwrap();
    let world = Folder { path: scratch.path().to_owned(), _scratch: scratch };
    for n in 0..3 {
        world.request(&format!("o{n}"), &format!("server {} --key k{n}", reserved_address()));
    }
    world.request("g", &format!("aggregator {}", reserved_address()));
    for n in 0..6 {
        world.request(&format!("m{n}"), "client");
    }

    let members = String::from_iter((0..6).map(|n| format!(" m{n}.request")));
    world.must(0, &format!("create o0 o0.request o1.request o2.request g.request{members} {SHORT_ROUNDS}"));
    for name in ["o1", "o2"] {
        fs::copy(
            world.file("o0/server/committee-secret"),
            world.file(&format!("{name}/server/committee-secret")),
        )
        .unwrap();
    }
    for name in ["o1", "o2", "g"] {
        world.must(0, &format!("apply {name} o0/deployment.toml"));
    }
    world
}

impl Folder {
    /// Repeats a command until it prints this. Returns whether it then succeeded.
    #[track_caller]
    pub(super) fn until_says(&self, arguments: &str, wanted: &str) -> bool {
        let says =
            |result: &Result<String, String>| result.as_ref().unwrap_or_else(|text| text).contains(wanted);
        until_fits(wanted, || self.attempt(0, arguments), says).is_ok()
    }

    /// Makes the first server offer its honest description with one replacement. It keeps its revision, so only the text
    /// gives it away.
    fn forge_offer(&self, honest: &Offer, old: &str, new: &str) {
        let text = honest.description.as_ref().unwrap().replace(old, new);
        self.edit("o0/server/offer.toml", |_| Offer::new(honest.revision, &text).text());
    }

    /// Whether a command succeeds when the operator types this.
    fn succeeds_with(&self, arguments: &str, answer: &str) -> bool {
        let mut command = self.on_machine(0, arguments);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(answer.as_bytes()).unwrap();
        child.wait().unwrap().success()
    }
}

#[test]
fn a_change_reaches_the_others_only_when_they_agree_and_everybody_sees_who_is_late() {
    let world = on_loopback();
    let mut nodes = Vec::from(NODES.map(|(folder, node)| start(&world.path.join(folder), node, &[])));
    assert!(world.until_says("check o1", "Nothing needs to change"));

    let removed = world.id("m4/client");
    let printed = world.must(0, "remove o0 m4 m5");
    assert!(printed.contains("zipnet deployment apply FOLDER"), "{printed}");
    assert!(!world.read("o0/server/offer.toml").contains("m4"));
    assert!(!world.until_says("check o1", "server-1: offers a change that this folder lacks"));
    world.until_says("check o0", "server-2, server-3, aggregator-1: lacks a change");
    let status = || world.ok("status --format json --state-dir ./g/aggregator/state").stdout;
    until_fits("the aggregator's note", status, |status| status.contains("change-offered"));

    let before = world.read("o1/deployment.toml");
    assert!(!world.must(0, "apply o1").contains("--yes"));
    let shown = world.attempt(0, "apply o1 --from server-1").unwrap_err();
    for part in ["offered by server-1", &world.id("o0/server"), &removed, "pass --yes"] {
        assert!(shown.contains(part), "`{part}` is not in: {shown}");
    }
    assert!(
        world
            .attempt(0, "apply o1 --from server-1 --yes")
            .unwrap_err()
            .contains("can lower your server's floor")
    );
    assert!(!world.succeeds_with("apply o1 --from server-1", "no\n"));
    assert_eq!(world.read("o1/deployment.toml"), before);
    assert!(world.succeeds_with("apply o1 --from server-1", "yes\n"));
    assert!(!world.read("o1/server/allowed-clients").contains(&removed));

    // The change travels on, also to an aggregator, and a server that has stopped is never taken to agree.
    world.must(0, "apply g --from server-2 --yes");
    world.until_says("check o0", "server-3: lacks a change");
    drop(nodes.remove(2));
    assert!(!world.until_says("check o0", "server-3: unknown at present"));
    assert!(world.attempt(0, "apply o0 --from server-3").unwrap_err().contains("down or unreachable"));
    assert!(world.attempt(0, "apply o0 --from aggregator-1").unwrap_err().contains("is not a server"));
}

#[test]
fn a_script_takes_no_name_and_no_removal_of_a_counted_member() {
    let world = on_loopback();
    let _nodes = NODES.map(|(folder, node)| start(&world.path.join(folder), node, &[]));
    let carol = world.request("carol", "client");
    world.must(0, "add o0 client --request carol.request");
    world.until_says("apply o1", "--from server-1 --yes");
    world.must(0, &format!("apply o1 --from server-1 --yes --accept {carol}"));
    assert!(world.attempt(0, "count o1 carol").is_err());

    // The description's floor is 5 before and after, but the server may count carol by now.
    world.must(0, "remove o0 carol");
    assert!(!world.until_says("apply o1 --from server-1 --yes", "can lower your server's floor"));
}

#[test]
fn a_removed_server_that_has_stopped_is_still_to_be_retired() {
    let world = on_loopback();
    world.must(0, "add o2 server a.test:1 --key k2");
    let names = fs::read_dir(world.file("o2")).unwrap().map(|entry| entry.unwrap().file_name());
    let added =
        names.filter_map(|name| name.into_string().ok()).find(|name| name.starts_with("server-")).unwrap();
    fs::create_dir(world.file(&format!("o2/{added}/state"))).unwrap();

    world.must(0, "cancel o2 --key k2");
    assert!(
        world.attempt(0, "check o2").unwrap_err().contains(&format!("Retire {added}, which has stopped"))
    );
}

#[test]
fn a_server_keeps_the_absences_of_its_flag() {
    let world = on_loopback();
    let _node = start(&world.path.join("o1"), "server", &[("ZIPNET_MAX_ABSENT", "0")]);
    let status = || world.run("status --format json --state-dir ./o1/server/state");
    until_fits("its start", status, |status| status.code == 0);

    assert!(world.must(0, "set o1 --max-absent 17%").contains("Restart your server"));
    assert_eq!(status().json()["max_absent"], 0);
}

#[test]
fn a_dishonest_offer_meets_the_guards_of_a_file() {
    let world = on_loopback();
    let _nodes = NODES.map(|(folder, node)| start(&world.path.join(folder), node, &[]));
    let honest = Offer::parse(&world.read("o0/server/offer.toml")).unwrap();
    let before = world.read("o1/deployment.toml");

    let sybils = String::from_iter(["11", "22", "33"].map(|byte| format!("'{}',", byte.repeat(32))));
    let strangers =
        String::from_iter((10..21).map(|n| format!("{{ id = '{}' }},", n.to_string().repeat(32))));
    for (old, new, cause) in [
        ("\"20%\"", "\"50%\"", "max_absent: 20% -> 50%"),
        ("members = [", &format!("members = [{sybils}"), "admits 3 clients at once"),
        ("removed = [", &format!("removed = [{strangers}"), "removes 11 ids that were never listed"),
        (
            "removed = [",
            &format!("removed = [{{ id = '{}', name = '{}' }},", "11".repeat(32), "z".repeat(81)),
            "has more than 80 characters",
        ),
        ("min_participants = 3", "min_participants = 4", "changes the fingerprint"),
        ("revisions = [", "revisions = [['junk', 1],", "entries that this release does not know"),
        ("parameters = {", "parameters = { junk = 1,", "entries that this release does not know"),
        ("schema = 3", "\u{1b}[2J", "failed to get the description of server-1"),
    ] {
        world.forge_offer(&honest, old, new);
        assert!(!world.until_says("apply o1 --from server-1 --yes", cause));
        assert_eq!(world.read("o1/deployment.toml"), before);
    }
    assert!(!world.until_says("check o1", "server-1: offers an unusable description"));

    let offer = |old: &str, new: &str| world.forge_offer(&honest, old, new);
    offer("revisions = [", "revisions = [['max_absent', 9000],");
    world.until_says("apply o1 --from server-1 --dry-run", "claims 9000 changes of max_absent");
    offer("cadence = \"1\"", "cadence = '1000'");
    world.until_says("apply o1 --from server-1 --force --dry-run", "members' cadence: 1 -> 1000");
    offer("removed = [", &format!("removed = [{{ id = '{}', changes = 2 }},", world.id("m0/client")));
    world.until_says("apply o1 --from server-1 --dry-run", "claims that");
    offer(
        "nodes = [",
        &format!("nodes = [{{ name = 'server-9', address = 'a.test:1', id = '{}' }},", "11".repeat(32)),
    );
    assert!(!world.until_says("apply o1 --from server-1 --force", "Only a file can add such a server"));
}

#[test]
fn an_offer_shows_its_statements_and_warns_of_a_server_that_none_names() {
    let world = on_loopback();
    let _nodes = NODES.map(|(folder, node)| start(&world.path.join(folder), node, &[]));
    assert!(world.until_says("check o1", "Nothing needs to change"));

    let dry_run = "apply o1 --from server-3 --force --dry-run";
    world.must(0, "add o2 server a.test:1 --key k2");
    world.until_says(dry_run, "\"a.test:1\"");
    assert!(!world.must(0, dry_run).contains("was stolen"));

    // The nodes learn of the replacement, and this folder does not.
    let successor = format!("--instance {NAME} --servers {}@b.test:1", "11".repeat(32));
    world.ok(&format!("descriptor sign --key ./k2 {successor} --sequence 9 --to ./replaced"));
    world.ok("descriptor publish ./replaced --descriptor ./o0/descriptor.json --force");
    world.until_says(dry_run, "was stolen");
}

#[test]
fn an_offer_cannot_bring_back_a_server_whose_removal_is_unpublished() {
    let world = on_loopback();
    let _nodes = NODES.map(|(folder, node)| start(&world.path.join(folder), node, &[]));
    let honest = Offer::parse(&world.read("o0/server/offer.toml")).unwrap();
    let removed = world.id("o2/server");
    world.must(0, "remove o2 server-3 --key k2 --force");
    world.must(0, "apply o1 o2/deployment.toml --force");

    let readmission = format!("removed = [{{ id = '{removed}', changes = 2 }},");
    world.forge_offer(&honest, "removed = [", &readmission);
    assert!(!world.until_says("apply o1 --from server-1 --force", "Only a file can add such a server"));
}

#[test]
fn a_server_that_is_no_longer_listed_does_not_keep_the_last_answer() {
    let world = on_loopback();
    let _nodes = NODES.map(|(folder, node)| start(&world.path.join(folder), node, &[]));
    assert!(world.until_says("check o2", "Nothing needs to change"));

    let listed = ["o0", "o1"].map(|folder| world.id(&format!("{folder}/server"))).join(",");
    world.edit("o0/server/node.env", |settings| {
        let others = settings.lines().filter(|line| !line.starts_with("ZIPNET_ALLOWED_SERVERS="));
        format!("{}\nZIPNET_ALLOWED_SERVERS={listed}\n", Vec::from_iter(others).join("\n"))
    });
    assert!(!world.until_says("check o2", "server-1: unknown"));
}

#[test]
fn simultaneous_changes_of_one_setting_are_named() {
    let world = founded();
    world.must(0, "set o0 --round-period 2s");
    world.must(1, "set o1 --round-period 4s");
    let refusal = world.attempt(1, "apply o1 o0/deployment.toml").unwrap_err();
    assert!(refusal.contains("this changes the fingerprint"), "{refusal}");
    let forced = world.must(1, "apply o1 o0/deployment.toml --force");
    assert!(forced.contains("replaces your own change of round_period"), "{forced}");
}

#[test]
fn without_a_running_node_the_other_operators_are_unknown() {
    let world = founded();
    world.cannot_tell(1, "o1");
    let printed = world.attempt(1, "check o1").unwrap_err();
    assert!(printed.contains("server: does not answer"), "{printed}");
    assert!(printed.contains("server-1, server-3, aggregator-1: unknown"), "{printed}");
    assert!(!printed.contains("Nothing needs to change"), "{printed}");
    assert!(world.attempt(1, "apply o1 --from server-1 --yes").unwrap_err().contains("as a file"));
}

#[test]
fn a_missing_or_outdated_offer_is_reported_until_it_is_written() {
    let world = on_loopback();
    let applies_once = || {
        for command in ["apply o1 --dry-run", "apply o1"] {
            let printed = world.must(0, command);
            assert!(printed.contains("server: offers this description"), "{command}: {printed}");
        }
        assert!(world.must(0, "apply o1").contains("Nothing needs to change"));
    };

    fs::remove_file(world.file("o1/server/offer.toml")).unwrap();
    assert!(world.attempt(0, "check o1").unwrap_err().contains("server: offers this description"));
    applies_once();

    world.edit("o1/server/offer.toml", |text| text.replace(NAME, "another"));
    assert!(world.attempt(0, "check o1").unwrap_err().contains("server: offers this description"));
    applies_once();
}

#[test]
fn a_lost_key_is_replaced_by_a_pending_one() {
    let world = founded();
    let (old, new) = (world.id("m5/client"), world.request("again", "client"));
    assert!(world.attempt(0, "rotate o0 m5 --request m5.request --force").is_err());
    assert!(world.attempt(0, "remove o0 m4 server-2").unwrap_err().contains("on its own"));

    world.must(0, "rotate o0 m5 --request again.request");
    let refusal = world.attempt(1, "apply o1 o0/deployment.toml").unwrap_err();
    assert!(refusal.contains("removes members that count for your server's floor: m5"), "{refusal}");
    assert!(world.must(1, "remove o1 m5 --force").contains("members: without m5"));
    world.must(1, "apply o1 o0/deployment.toml");
    for (name, mark) in [("o0", "accepted"), ("o1", "pending")] {
        let list = world.read(&format!("{name}/server/allowed-clients"));
        assert!(list.contains(&format!("#zipnet:{mark} {new}")) && !list.contains(&old), "{list}");
    }
}
