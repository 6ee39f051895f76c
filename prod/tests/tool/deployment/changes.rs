//! What the commands write, and what they refuse. No node runs.

use std::fs;
use std::path::Path;

use super::{ADDRESSES, Folder};
use crate::support::SAVINGS;

/// The settings that name a node itself or other nodes.
const OWN: [&str; 9] = [
    "LISTEN",
    "ADVERTISE",
    "METRICS",
    "BOOTSTRAP",
    "FOUNDER",
    "ALLOWED_SERVERS",
    "AGGREGATOR",
    "RELAYS",
    "RELAY_OF",
];

fn protections(folder: &Folder, node: &str) -> Vec<(String, String)> {
    folder.settings(node).into_iter().filter(|(name, _)| !OWN.contains(&name.as_str())).collect()
}

fn hardened() -> Folder {
    let flags = "--clients 5 --min-participants 4 --max-absent 1 --operators 3 --min-operators 2 --public --archive http://127.0.0.1:1/a";
    let folder = Folder::init(&format!("{ADDRESSES} {flags}"));
    let key = "77".repeat(32);
    for node in fs::read_dir(&folder.path).unwrap().map(|entry| entry.unwrap().path()) {
        let Ok(settings) = fs::read_to_string(node.join("node.env")) else { continue };
        let shown = if settings.contains("COMMITTEE") { "ZIPNET_ATTESTATION=tdx\n" } else { "" };
        let gate =
            format!("ZIPNET_MANIFEST=./manifest\nZIPNET_COLLATERAL=./collateral\nZIPNET_RELEASE_KEY={key}\n");
        fs::write(node.join("node.env"), format!("{settings}# attestation\n{gate}{shown}")).unwrap();
        fs::create_dir(node.join("collateral")).unwrap();
        for file in ["manifest", "collateral/a.json"] {
            fs::write(node.join(file), file).unwrap();
        }
    }
    folder.ok(&format!(
        "descriptor create --refresh ./descriptor.json --to ./descriptor.json --release-key {key} --require-countersignatures"
    ));
    folder.ok("deployment set ./");
    folder
}

#[test]
fn init_and_set_say_what_rounds_need_of_the_members() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 8"));
    let said = |command: &str| {
        let printed = folder.ok(&format!("{command} --dry-run")).stdout;
        let mut lines = printed.lines().skip_while(|line| !line.contains("must be online")).take(2);
        assert!(lines.all(|line| line.len() <= 80), "{printed}");
        Vec::from_iter(printed.split_whitespace()).join(" ")
    };
    let init = format!("init ./new --instance a {ADDRESSES} --clients 8");
    for (command, flags, floor, uplink) in [
        (init.as_str(), "--layout slots", 7, 128),
        (&init, "--layout coded", 7, 64),
        (&init, "--layout coded --row-bytes 128 --max-absent 3", 5, 448),
        (&init, "--num-slots 8", 7, 16),
        ("deployment set ./", "--layout slots --num-slots 128", 7, 240),
        ("deployment set ./", "--max-absent 0", 8, 64),
        ("deployment set ./", "--round-period 30s", 7, 64),
    ] {
        let (said, needs) = (
            said(&format!("{command} {flags}")),
            format!(" {floor} of 8 members must be online at once, each with an uplink of {uplink} kbit/s"),
        );
        assert!(said.contains(&needs), "{flags}: {said}");
    }
    assert!(said(&init).contains("use machines that stay on, or agree on an hour"));
    assert!(!said("deployment set ./ --send-delay 5").contains("must be online"));
}

#[test]
fn every_change_keeps_the_floors_lists_and_attestation_settings() {
    let folder = hardened();
    let [server, aggregator, client] =
        ["server-2", "aggregator-1", "client-2"].map(|node| protections(&folder, node));
    let mut descriptor = folder.json("descriptor.json");
    for change in [
        "add ./ server d.example:1",
        "rotate ./ server-1 a.example:2",
        "remove ./ server-1",
        "remove ./ server-3",
        "add ./ standby h.example:1",
        "add ./ relay r.example:1",
        "add ./ relay r.example:2",
        "remove ./ relay-1",
        "remove ./ aggregator-1",
        "add ./ client",
        "rotate ./ client-1",
        "add ./ archive http://127.0.0.1:1/b",
        "remove ./ archive-1",
        "set ./ --layout slots --num-slots 32 --slot-bytes 512",
        "set ./ --tag-len 8",
    ] {
        let before = folder.contents();
        folder
            .ok(&format!("deployment {change} --dry-run"))
            .assert_stdout("Would change")
            .assert_stdout("Next, in");
        assert!(folder.contents() == before, "a dry run of {change} has written");
        folder.ok(&format!("deployment {change}"));
    }

    descriptor["parameters"] = serde_json::json!({"num_slots": 32, "slot_bytes": 512, "tag_len": 8});
    descriptor["archives"] = serde_json::json!(["http://127.0.0.1:1/b"]);
    assert_eq!(folder.json("descriptor.json"), descriptor, "no statement is there before it is published");
    let (servers, clients) =
        ("server-2 server-4 server-5", "client-2 client-3 client-4 client-5 client-6 client-7");
    for (nodes, expected) in [(servers, server), ("aggregator-2 relay-2", aggregator), (clients, client)] {
        for node in nodes.split(' ') {
            assert_eq!(protections(&folder, node), expected, "{node}");
            assert_eq!(folder.json(&format!("{node}/descriptor.json")), descriptor, "{node}");
            assert_eq!(folder.read(&format!("{node}/collateral/a.json")), "collateral/a.json");
        }
    }
    for (nodes, variable, members) in [
        (servers, "ALLOWED_SERVERS", servers),
        (servers, "AGGREGATOR", "aggregator-2"),
        ("server-2 server-4 server-5 aggregator-2 relay-2", "ALLOWED_CLIENTS", clients),
        ("relay-2", "RELAY_OF", "aggregator-2"),
        ("aggregator-2 client-2 client-7", "RELAYS", "relay-2"),
        ("server-2", "BOOTSTRAP", "server-4 server-5"),
    ] {
        for node in nodes.split(' ') {
            assert_eq!(folder.list(node, variable), folder.ids(members), "{variable} of {node}");
        }
    }
    assert!(folder.named("add-server-5").contains(&folder.id("server-5")));
    assert!(!folder.named("add-server-5").contains(&folder.id("server-1")));
    assert_eq!(folder.read("server-5/committee-secret"), folder.read("server-2/committee-secret"));
    assert_eq!(folder.settings("archive-2")["MANIFEST"], "./manifest");
}

#[test]
fn a_change_that_weakens_or_stops_the_instance_is_refused_unless_it_is_forced() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 3 --min-participants 3 --operators 3"));
    for (change, cause) in [
        ("remove ./ server-3", "too many operators have resigned"),
        ("remove ./ client-1", "the number of clients would be 2, and 3 are needed"),
        ("set ./ --min-participants 2", "participant floor: 3 -> 2"),
        ("set ./ --min-participants 4", "there are only 3 clients"),
        ("set ./ --min-operators 2", "operator floor: 3 -> 2"),
        ("set ./ --min-servers 4", "the statements name only 3"),
        ("set ./ --key-lifetime 24h", "weakens the instance: key_lifetime"),
    ] {
        folder.refuses(&format!("deployment {change}"), cause);
        Folder::copy_of(&folder.path).ok(&format!("deployment {change} --force")).assert_stderr(cause);
    }
    for (change, cause) in [
        ("remove ./ aggregator-1", "add another aggregator first"),
        ("remove ./ server-9", "it has server-1, server-2, server-3, aggregator-1"),
        ("remove ./ server-3 --key ./offline/operator-1.key", "pass that operator's --key"),
        ("add ./ server A.example:1", "another node has this address"),
        ("add ./ server", "pass the new server's address"),
        ("add ./ server d.example", "expected a host and port"),
        ("add ./ server d.example:1 --key ./server-1/secret", "is not the key of an operator"),
        ("add ./ archive x.example", "http:// or https://"),
        ("rotate ./ server-2 b.example:1", "another node has this address"),
    ] {
        folder.refuses(&format!("deployment {change}"), cause);
    }

    // The statement of a refused resignation is not the base of the next one.
    folder.ok("descriptor sign --key ./offline/operator-1.key --resign --to ./resigned");
    folder.refuses("deployment apply ./ ./resigned", "too many operators have resigned");
    let add = "deployment add ./ server d.example:1 --key ./offline/operator-1.key";
    folder.refuses(add, "a newer statement that names other servers");
    folder.ok(&format!("{add} --force"));
    assert_eq!(folder.named("add-server-4"), folder.ids("server-1 server-4"));
    folder.refuses("deployment apply ./ ./resigned", "statement 2 is outdated");

    // An operator has tightened one node's descriptor.
    folder.ok("descriptor create --refresh ./client-2/descriptor.json --min-servers 3 --to ./client-2/descriptor.json");
    folder.refuses("deployment set ./ --row-bytes 8", "client-2/descriptor.json differs");
}

#[test]
fn the_higher_of_the_two_floors_applies() {
    for (flags, fixed, max_absent, among) in [
        ("--clients 10", 5, "20%", "8 of the 10"),
        ("--clients 10 --max-absent 7", 3, "7", "3 of the 10"),
        ("--clients 10 --min-participants 7", 7, "20%", "8 of the 10"),
        ("--clients 10 --min-participants 9", 9, "20%", "9 of the 10"),
        ("--clients 4", 2, "20%", "4 of the 4"),
    ] {
        let folder = Folder::init(&format!("{ADDRESSES} {flags}"));
        let server = folder.settings("server-2");
        assert_eq!(folder.json("descriptor.json")["min_participants"], fixed);
        assert_eq!(server["MIN_PARTICIPANTS"], fixed.to_string());
        assert_eq!(server["MAX_ABSENT"], max_absent);
        assert_eq!(folder.settings("client-2")["SEND_DELAY"], "1");
        let printed = folder.ok(&format!("init ./new --instance a {ADDRESSES} {flags} --dry-run"));
        printed.assert_stdout(&format!("A message hides among at least {among} clients"));
        printed.assert_stdout(&format!("{} members must be online at once", among.replace("the ", "")));
        assert_eq!(printed.stderr.contains("rounds stall unless all"), among == "4 of the 4");
    }

    let folder = Folder::init(&format!("{ADDRESSES} --clients 4"));
    let printed = |change| folder.ok(change).stdout.replace("\n    ", " ");
    assert!(!printed("deployment add ./ client").contains(" stall"));
    assert!(
        printed("deployment count ./ client-5").contains("if more than 1 of the 5 listed clients are absent")
    );
    assert!(printed("deployment remove ./ client-1").contains("unless all 4 listed clients take part"));
    folder.refuses("deployment set ./ --max-absent 1", "weakens the instance: max_absent: 20% -> 1");
    folder.refuses("deployment set ./ --max-absent 21%", "max_absent: 20% -> 21%");
    let unwrapped = |text: String| Vec::from_iter(text.split_whitespace()).join(" ");
    let lowered = unwrapped(printed("deployment set ./ --max-absent 1 --force --dry-run"));
    assert!(lowered.contains("No restart is needed") && !lowered.contains("Rounds pause"), "{lowered}");
    let shortened = unwrapped(printed("deployment remove ./ client-2 --dry-run"));
    assert!(shortened.contains("hides among 3 clients instead of 4"), "{shortened}");
    folder.refuses("deployment set ./ --send-delay 0", "send_delay: 1 -> 0");
    folder.ok("deployment set ./ --max-absent 0 --send-delay 5");
    assert_eq!(folder.settings("server-3")["MAX_ABSENT"], "0");
    assert_eq!(folder.settings("client-5")["SEND_DELAY"], "5");
    assert!(folder.read("server-3/node.env").contains("\n#ZIPNET_SEND_DELAY=5\n"));
}

#[test]
fn operators_with_their_own_keys_and_folders_follow_each_other() {
    let whole = Folder::init(&format!("{ADDRESSES} --clients 3 --operators 3 --min-operators 2"));
    let [first, second] = [1, 2].map(|number| {
        let own = Folder::copy_of(&whole.path);
        for suffix in ["key", "key.last"] {
            fs::rename(
                own.file(&format!("offline/operator-{number}.{suffix}")),
                own.file(&format!("own.{suffix}")),
            )
            .unwrap();
        }
        for path in fs::read_dir(&own.path).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() && !path.ends_with(format!("server-{number}")) {
                fs::remove_dir_all(path).unwrap();
            }
        }
        for secret in ["secret", "committee-secret"] {
            fs::remove_file(own.file(&format!("server-{number}/{secret}"))).unwrap();
        }
        own
    });
    first.refuses("deployment add ./ server d.example:1", "as --key");
    first
        .ok("deployment rotate ./ server-1 d.example:1 --key ./own.key")
        .assert_stdout("zipnet deployment apply FOLDER deployment.toml")
        .assert_stdout("Copy the committee secret");
    let mut servers = whole.ids("server-1 server-2 server-3");
    servers.insert(first.id("server-4"));
    second.ok(&format!("deployment apply ./ {}", first.file("statements/add-server-4.json")));
    assert_eq!(second.list("server-2", "ALLOWED_SERVERS"), servers);
    let removal = format!("deployment remove ./ {}", &whole.id("server-1")[..10]);
    first.ok("deployment remove ./ server-1").assert_stdout("publish statements/add-server-4.json");
    first.refuses("deployment remove ./ server-1", "has been removed already");
    assert!(!second.ok(&removal).stdout.contains("zipnet wipe"));
    servers.remove(&whole.id("server-1"));
    assert_eq!(second.list("server-2", "ALLOWED_SERVERS"), servers);

    first.ok("deployment add ./ client").assert_stdout("Give deployment.toml to the other operators");
    assert_eq!(protections(&first, "client-4"), protections(&whole, "client-1"));
    second.ok(&format!("deployment add ./ client --id {}", first.id("client-4")));
    assert_eq!(second.list("server-2", "ALLOWED_CLIENTS"), first.list("server-4", "ALLOWED_CLIENTS"));

    first.ok("deployment set ./ --min-participants 3").assert_stdout("--fingerprint");
    fs::copy(first.file("descriptor.json"), second.file("descriptor.json")).unwrap();
    second.ok("deployment set ./");
    assert_eq!(protections(&second, "server-2"), protections(&first, "server-4"));

    second.ok("deployment remove ./ server-2 --key ./own.key");
    first.ok(&format!("deployment apply ./ {}", second.file("statements/remove-server-2.json")));
    assert!(!first.list("server-4", "ALLOWED_SERVERS").contains(&whole.id("server-2")));
}

#[test]
fn a_folder_of_release_07d5a64b_can_be_changed() {
    for layout in ["slots", "coded"] {
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/07d5a64b");
        let folder = Folder::copy_of(&fixtures.join(layout).join("deployment"));
        let before = protections(&folder, "server-2");
        for change in ["rotate ./ server-2 d.example:1", "remove ./ server-2", "add ./ client"] {
            folder.ok(&format!("deployment {change}"));
        }
        for server in ["server-1", "server-3", "server-4"] {
            assert_eq!(protections(&folder, server), before);
            assert_eq!(folder.list(server, "ALLOWED_SERVERS"), folder.ids("server-1 server-3 server-4"));
            assert_eq!(folder.list(server, "ALLOWED_CLIENTS"), folder.ids("client-1 client-2 client-3"));
            assert_eq!(folder.read(&format!("{server}/install")), folder.read("server-4/install"));
        }
    }
}

#[test]
fn a_folder_of_release_3998179a_keeps_its_earlier_changes() {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/3998179a/changed/deployment");
    let folder = Folder::copy_of(&fixture);
    let revision = |node: &str| folder.read(&format!("{node}/revision")).trim().parse::<u32>().unwrap();
    let (before, removed) = (revision("server-2"), revision("server-3"));
    folder.ok("deployment add ./ server f.example:1 --key ./offline/operator-2.key");
    assert_eq!([revision("server-2"), revision("server-3")], [before + 1, removed]);
    // The statement that names server-5 is not published yet.
    assert_eq!(folder.named("add-server-6"), folder.ids("server-2 server-5 server-6"));
    assert_eq!(folder.json("statements/add-server-6.json")["sequence"], 3);

    folder.ok("deployment add ./ client");
    let servers = "server-1 server-2 server-4 server-5 server-6";
    for server in servers.split(' ') {
        assert_eq!(folder.settings(server)["KEY_LIFETIME"], "10m");
        assert_eq!(folder.list(server, "ALLOWED_SERVERS"), folder.ids(servers));
        assert_eq!(folder.list(server, "ALLOWED_CLIENTS"), folder.ids("client-1 client-2 client-3 client-4"));
    }
    assert_eq!(folder.list("client-4", "RELAYS"), folder.ids("relay-1"));
    assert_eq!(folder.json("client-4/descriptor.json"), folder.json("archive-1/descriptor.json"));
}

#[test]
fn every_file_gives_the_same_result_however_it_was_saved() {
    let original = Folder::init(&format!("{ADDRESSES} --clients 3"));
    let files = "descriptor.json offline/operator-1.key offline/operator-1.key.last server-1/node.env server-1/secret \
         server-1/committee-secret server-1/allowed-clients";
    for (file, save) in files.split_whitespace().flat_map(|file| SAVINGS.map(|save| (file, save))) {
        let folder = Folder::copy_of(&original.path);
        fs::write(folder.file(file), save(&folder.read(file))).unwrap();
        for change in ["add ./ server d.example:1", "remove ./ client-2"] {
            let ended = folder.run(&format!("deployment {change}"));
            assert_eq!(ended.code, 0, "{file}: {}", ended.stderr);
        }
        for server in ["server-1", "server-4"] {
            assert_eq!(protections(&folder, server), protections(&original, "server-1"), "{file}");
            assert_eq!(folder.list(server, "ALLOWED_SERVERS"), folder.named("add-server-4"), "{file}");
            assert_eq!(folder.list(server, "ALLOWED_CLIENTS"), folder.ids("client-1 client-3"), "{file}");
        }
        assert_eq!(folder.read("server-4/committee-secret"), original.read("server-1/committee-secret"));
    }
}

#[test]
fn a_coded_budget_sizes_the_rounds_and_keeps_the_send_delay() {
    for (flag, send_delay) in [("", "1"), (" --send-delay 3", "3")] {
        let folder = Folder::init(&format!("{ADDRESSES} --clients 12 --metered 60{flag}"));

        assert_eq!(folder.settings("server-2")["ROUND_PERIOD"], "7.5s");
        assert_eq!(folder.settings("client-2")["SEND_DELAY"], send_delay);
        folder
            .ok("descriptor show ./descriptor.json")
            .assert_stdout("3-byte rows, messages of up to 1024 bytes");
    }
}

#[test]
fn every_server_gets_a_shared_period_and_a_deadline_that_fits_it() {
    let deployment = Folder::init(&format!("{ADDRESSES} --clients 50 --metered 20"));
    deployment.ok("deployment add ./ server new.example:4100");
    for server in ["server-1", "server-4"] {
        let settings = deployment.settings(server);
        assert_eq!([&settings["ROUND_PERIOD"], &settings["ROUND_DEADLINE"]], ["30s"; 2], "{server}");
    }
    deployment.edit("server-2/node.env", |text| text.replace("ZIPNET_ROUND_", "#"));
    deployment.run("deployment check ./").assert_code(1).assert_stdout("ZIPNET_ROUND_PERIOD is unset");
    deployment.ok("deployment set ./ --round-period 20s").assert_stdout("MB per day");
    assert_eq!(
        ["server-1", "server-2"].map(|it| deployment.settings(it)["ROUND_DEADLINE"].clone()),
        ["30s", "20s"]
    );
}

#[test]
fn a_refusal_shows_the_different_risks_to_all_nodes() {
    let deployment = Folder::init(&format!("{ADDRESSES} --clients 3"));
    deployment.edit("client-1/node.env", |text| text.replace("SEND_DELAY=1", "SEND_DELAY=9"));
    deployment.edit("client-2/node.env", |text| text.replace("LIFETIME=15m", "LIFETIME=5m"));
    for risk in ["client-1: ZIPNET_SEND_DELAY", "client-2: ZIPNET_KEY_LIFETIME"] {
        deployment.refuses("deployment apply ./ --overwrite", risk);
    }
}
