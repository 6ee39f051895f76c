//! Operators and members that keep their own secrets, and exchange only the description.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use zipnet_link::config::descriptor::Descriptor;

use super::Folder;
use crate::support::{NAME, command};

pub(super) const MEMBERS: usize = 6;

/// Operator N has the folder `oN`, the key `kN` and the machine `rootN`. The members are `m0` and so on.
pub(super) fn founded() -> Folder {
    founded_with("")
}

fn founded_with(flags: &str) -> Folder {
    let scratch = tempfile::tempdir().unwrap();
    let world = Folder { path: scratch.path().to_owned(), _scratch: scratch };
    let operators = (0..3).map(|n| (format!("o{n}"), format!("server s{n}.example:1 --key k{n}")));
    let members = (0..MEMBERS).map(|n| (format!("m{n}"), "client".to_owned()));
    let all = operators.chain(members).chain([("g".to_owned(), "aggregator g.example:1".to_owned())]);
    let requests = String::from_iter(all.map(|(name, what)| {
        world.request(&name, &what);
        format!(" {name}.request")
    }));
    world.must(0, &format!("create o0{requests} {flags}"));
    world.must(0, "install o0/server");
    for n in 1..3 {
        fs::copy(
            world.file("o0/server/committee-secret"),
            world.file(&format!("o{n}/server/committee-secret")),
        )
        .unwrap();
        world.must(n, &format!("apply o{n} o0/deployment.toml"));
        world.must(n, &format!("install o{n}/server"));
    }
    world
}

impl Folder {
    /// `zipnet deployment` in this folder, on an operator's machine.
    pub(super) fn on_machine(&self, operator: usize, arguments: &str) -> Command {
        let mut zipnet = command("zipnet", &BTreeMap::from([("DESTDIR", format!("root{operator}"))]));
        zipnet.arg("deployment").args(arguments.split_whitespace()).current_dir(&self.path);
        zipnet
    }

    /// What the command printed, without line breaks.
    pub(super) fn attempt(&self, operator: usize, arguments: &str) -> Result<String, String> {
        let output = self.on_machine(operator, arguments).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(matches!(output.status.code(), Some(0 | 1 | 3)), "{arguments}: {text}");
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    #[track_caller]
    pub(super) fn must(&self, operator: usize, arguments: &str) -> String {
        self.attempt(operator, arguments).expect(arguments)
    }

    /// Checks a folder in which nothing differs, and whose nodes do not run.
    #[track_caller]
    pub(super) fn cannot_tell(&self, operator: usize, folder: &str) {
        let output = self.on_machine(operator, &format!("check {folder}")).output().unwrap();
        assert_eq!(output.status.code(), Some(3), "{}", String::from_utf8_lossy(&output.stdout));
    }

    /// The command must name the cause, and write nothing.
    #[track_caller]
    fn fails(&self, operator: usize, arguments: &str, cause: &str) {
        let before = self.contents();
        let text = self.attempt(operator, arguments).expect_err(cause);
        assert!(text.contains(cause) && self.contents() == before, "{text}");
    }

    /// A member's first `apply`, of the first operator's description.
    pub(super) fn first_apply(&self, member: &str) -> String {
        let fingerprint = Descriptor::parse(&self.read("o0/descriptor.json")).unwrap().fingerprint();
        format!("apply {member} o0/deployment.toml --fingerprint {fingerprint}")
    }

    /// Returns the peer id.
    pub(super) fn request(&self, name: &str, what: &str) -> String {
        let printed = self.must(0, &format!("request {name} {what} --instance {NAME} --to {name}.request"));
        printed["peer id: ".len()..][..64].to_owned()
    }
}

#[test]
fn another_operators_edit_is_refused_if_it_weakens_the_instance() {
    let world = founded();
    let (original, ids) = (world.read("o0/deployment.toml"), ["11", "22", "33"].map(|it| it.repeat(32)));
    let sybils = format!("members = [{}", String::from_iter(ids.iter().map(|id| format!("'{id}',"))));
    let server = |id: &str| format!("nodes = [{{ name = 'server-9', id = '{id}' }},");
    for (old, new, cause) in [
        ("\"20%\"", "\"50%\"", "max_absent: 20% -> 50%"),
        ("send_delay", "#", "send_delay: 1 -> unset"),
        ("send_delay = \"1", "send_delay = \"9", "changes the fingerprint"),
        ("min_participants = 3", "min_participants = 4", "changes the fingerprint"),
        ("nodes = [", &server(&ids[0]).replace("server", "standby"), "replaces the aggregator"),
        ("send_delay", "audit_log", "is not a shared setting"),
        ("min_participants = 3", "min_participants = 2", "participant floor: 3 -> 2"),
        ("min_operators = 3", "min_operators = 1", "operator floor: 3 -> 1"),
        ("members = [", &sybils, "admits 3 clients at once"),
        ("nodes = [", &server(&ids[0]), "which no operator's statement names"),
        ("nodes = [", &server(&world.id("m0/client")), "cannot be both"),
        (
            "removed = [",
            &format!("removed = [{{ id = '{}' }}", world.id("o1/server")),
            "its operator's statement names it",
        ),
        ("address = \"s1.", "address = \"other.", "changes the address of server-2"),
        ("revisions = [", "revisions = [['parameters', 4294967295]", "not plausible"),
        ("schema = 3", "schema = 99 # newer", "upgrade zipnet"),
        ("min_operators = 3", "min_operators = '3'", ", under [descriptor]: invalid type"),
    ] {
        world.edit("o0/deployment.toml", |_| original.replace(old, new));
        world.fails(1, "apply o1 o0/deployment.toml", cause);
        world.edit("o1/deployment.toml", |_| original.replace(old, new));
        world.fails(1, "apply o1", cause);
        world.fails(1, "install o1/server", "run zipnet deployment apply first");
        world.must(1, "cancel o1 --edits");
        assert_eq!(world.read("o1/deployment.toml"), original);
    }
    world.fails(0, &format!("apply m0 o1/deployment.toml --fingerprint {}", ids[0]), "different fingerprint");

    world.request("new", "server new.example:1");
    world.must(1, "add o1 server --request new.request --key k1");
    world.edit("o1/deployment.toml", |text| text.replace("nodes = [", &server(&ids[0])));
    world.fails(1, "apply new o1/deployment.toml", "gives a vote to server-9");
}

#[test]
fn a_replaced_operator_key_is_refused() {
    let world = founded();
    let printed = world.must(3, &format!("request o3 server n.example:1 --instance {NAME} --key k3"));
    assert!(printed.contains(world.json("k3.last")["operator"].as_str().unwrap()));
    world.request("first", "server f.example:1 --key first.key");
    world.ok("descriptor keygen --to ./second.key");
    let server = format!("--instance {NAME} --servers {}@n.example:1", world.id("o3/server"));
    world.run(&format!("descriptor sign --key ./second.key {server} --to ./second")).assert_code(0);
    let printed =
        world.must(0, "create first first.request second o2.request g.request m0.request m1.request");
    assert!(world.ids("o2/server g/aggregator m0/client m1/client").iter().all(|id| printed.contains(id)));
    for folder in ["o1", "o3"] {
        world.fails(3, &format!("apply {folder} first/deployment.toml --force"), "is not an operator");
    }

    // Without the signature, the folder accepts the description as earlier releases did.
    world.request("o3", "server n.example:1");
    assert!(world.must(3, "apply o3 first/deployment.toml").contains("make sure that your key is"));
    world.edit("o3/server/request", |_| world.read("k3.last"));
    for command in ["check o3", "apply o3", "install o3/server --force"] {
        world.fails(3, command, "is not an operator");
    }
    fs::rename(world.file("o3/server"), world.file("alone")).unwrap();
    world.fails(3, "install alone", "is not an operator");
}

#[test]
fn the_own_key_outlasts_a_rotation() {
    let world = founded();
    let key = world.json("k1.last")["operator"].as_str().unwrap().to_owned();
    world.request("far", "server far.example:1");
    let printed = world.must(1, "rotate o1 server-2 --request far.request --key k1 --dry-run");
    assert!(printed.contains(&format!("--own-key \\ {key}")), "{printed}");

    fs::remove_file(world.file("o1.request")).unwrap();
    let successor = world.request("o1", "server n.example:1");
    world.must(1, "rotate o1 server-2 --request o1.request --key k1");
    fs::remove_dir_all(world.file("o1/server")).unwrap();
    world.must(1, "apply o1");
    assert_eq!(world.read("o1/own-key").trim(), key);

    let forged = without_the_second_operator(&world);
    world.edit(&format!("o1/server-id-{successor:.10}/descriptor.json"), |_| forged.clone());
    world.edit("o1/descriptor.json", |_| forged.clone());
    // An earlier release leaves only the statement.
    for lost in ["o1/statements", "o1/own-key"] {
        fs::rename(world.file(lost), world.file("aside")).unwrap();
        for command in ["check o1", "apply o1 --force", &format!("install o1/server-id-{successor:.10}")] {
            world.fails(1, command, "is not an operator");
        }
        fs::rename(world.file("aside"), world.file(lost)).unwrap();
    }
}

#[test]
fn check_names_a_replaced_key_in_a_nodes_copy() {
    let world = founded();
    world.edit("o1/server/descriptor.json", |_| without_the_second_operator(&world));
    let printed = world.attempt(1, "check o1").unwrap_err();
    assert!(printed.contains("is not an operator") && !printed.contains("stricter"), "{printed}");
    world.must(1, "apply o1 --overwrite --force");
    assert_eq!(world.read("o1/server/descriptor.json"), world.read("o1/descriptor.json"));
}

/// A descriptor with another key in place of `k1`.
fn without_the_second_operator(world: &Folder) -> String {
    world.request("first", "server f.example:1 --key first.key");
    world.must(0, "create first first.request o0.request o2.request g.request m0.request m1.request");
    world.read("first/descriptor.json")
}

#[test]
fn a_second_key_for_a_server_is_a_risk() {
    let world = founded();
    let servers = [0, 1].map(|n| format!("{}@s{n}.example:1", world.id(&format!("o{n}/server")))).join(",");
    world.run(&format!("descriptor sign --key ./k0 --servers {servers} --to ./claim")).assert_code(0);
    world.fails(1, "apply o1 claim", "is also named by the key");
    world.must(1, "apply o1 claim --force");
    world.must(1, "remove o1 server-2 --key k1 --force");
}

#[test]
fn a_member_confirms_what_could_single_it_out() {
    let (world, apply) = (founded(), "apply m0 o0/deployment.toml");
    world.fails(0, apply, "pass it as --fingerprint");
    world.must(0, &world.first_apply("m0"));
    let printed = world.must(0, "set o0 --min-participants 4");
    let confirmed =
        format!("{apply} --fingerprint {:.64}", printed.split_once("--fingerprint \\ ").unwrap().1);
    world.fails(0, apply, "changes the fingerprint");
    world.edit("m0/descriptor.json", |_| world.read("o0/descriptor.json"));
    world.fails(0, "apply m0", "changes the fingerprint");
    world.must(0, &confirmed);
    world.must(0, "set o0 --key-lifetime 2m");
    world.fails(0, &confirmed, "different fingerprint");
    world.edit("o0/deployment.toml", |text| text.replace("client_settings = { cadence = \"1\" }", ""));
    let printed = world.must(0, "apply o0 --force");
    world.fails(0, &format!("{apply} {}", consent(&printed)), "key_lifetime: 15m -> 2m");
}

/// The flag that names the fingerprint in a command's output.
fn consent(printed: &str) -> String {
    format!("--fingerprint {:.64}", printed.split_once("fingerprint: ").expect(printed).1)
}

#[test]
fn only_a_servers_own_operator_makes_a_member_count() {
    let world = founded();
    let member = world.request("dana", "client");
    let mark = |operator: usize| {
        let list = world.read(&format!("root{operator}/etc/zipnet-public/{NAME}/allowed-clients"));
        list.lines().find_map(|line| line.strip_suffix(&member)).unwrap().trim().to_owned()
    };
    let printed = world.must(0, "add o0 client --request dana.request");
    assert!(!printed.contains("pause") && printed.contains("7 members count, of whom 1 may be"), "{printed}");
    world.cannot_tell(0, "o0");
    assert!(world.must(1, "apply o1 o0/deployment.toml").contains("Decide whether dana will count"));
    world.must(2, &format!("apply o2 o0/deployment.toml --accept {member}"));
    assert_eq!([0, 1, 2].map(mark), ["#zipnet:accepted", "#zipnet:pending", "#zipnet:accepted"]);

    world.must(0, "count o0 dana");
    world.edit("o1/deployment.toml", |_| world.read("o0/deployment.toml"));
    world.must(1, "apply o1 --force --overwrite");
    world.must(0, "apply o0 o1/deployment.toml");
    world.must(2, "apply o2 o1/deployment.toml");
    assert_eq!([0, 1, 2].map(mark), ["", "#zipnet:pending", "#zipnet:accepted"]);
    world.fails(1, "check o1", "Decide whether dana will count");
    world.fails(2, "add o2 client --request dana.request --bot", "this lowers the floor");
}

#[test]
fn one_consent_covers_the_installation_but_not_the_machines_own_setting() {
    let world = founded();
    let installed = format!("root0/etc/zipnet/{NAME}.env");
    world.fails(0, "set o0 --max-absent 3", "pass --force");
    world.must(0, "set o0 --max-absent 3 --force");
    assert!(world.read(&installed).contains("ZIPNET_MAX_ABSENT=3\n"));
    world.must(0, "remove o0 m0");
    world.must(0, "add o0 client --request m0.request --force");

    world.edit(&installed, |text| text.replace("ABSENT=3", "ABSENT=0"));
    let refusal = world.attempt(0, "set o0 --max-absent 4 --force").unwrap_err();
    assert!(refusal.contains("raises ZIPNET_MAX_ABSENT from 0 to 4"), "{refusal}");
    world.must(0, "apply o0 --force");
    assert!(world.read(&installed).contains("ZIPNET_MAX_ABSENT=4\n"));
}

#[test]
fn a_new_server_takes_the_secret_and_the_names_beside_the_description() {
    let world = founded();
    world.request("new", "server n.example:1");
    world.must(0, "add o0 server --request new.request --key k0");
    fs::copy(world.file("o0/server/committee-secret"), world.file("o0/committee-secret")).unwrap();
    for folder in ["new", "g"] {
        world.must(3, &format!("apply {folder} o0/deployment.toml"));
    }
    assert_eq!(world.read("new/server/committee-secret"), world.read("o0/server/committee-secret"));
    assert!(world.read("new/member-names").contains(&format!("{} # m3", world.id("m3/client"))));
    assert!(!world.path.join("g/member-names").exists());
}

#[test]
fn another_operator_needs_the_new_fingerprint_from_everyone() {
    let world = founded();
    world.request("new", "server n.example:1 --key k3");
    let (rotate, former) = ("rotate o0 server-3 --request new.request", world.read("o1/descriptor.json"));
    let flag = consent(&world.attempt(0, rotate).unwrap_err());
    world.must(0, &format!("{rotate} {flag}"));
    for (verb, key) in [("leaves", "k2.last"), ("enters", "k3.last")] {
        let row = format!("{verb}: {}", world.json(key)["operator"].as_str().unwrap());
        world.fails(1, "apply o1 o0/deployment.toml --force", &row);
    }
    let printed = world.must(1, &format!("apply o1 o0/deployment.toml {flag}"));
    assert!(printed.contains("retire --dead") && !printed.contains("Wait until"), "{printed}");
    let kept = printed.split([' ', ':']).find(|word| word.starts_with("descriptor-")).unwrap();
    assert_eq!(world.read(&format!("o1/{kept}")), former);
    world.fails(2, &format!("apply o2 o0/deployment.toml {flag} --force"), "is not an operator");
    world.must(1, "apply o1 o2/deployment.toml");
    assert_eq!(world.list("o1/server", "ALLOWED_SERVERS"), world.ids("o0/server o1/server new/server"));
}

#[test]
fn an_address_reaches_the_ports_the_lists_and_the_next_statement() {
    let world = founded();
    world.fails(1, "move o1 server-2 s0.example:1", "another node has this address");
    world.must(1, "move o1 server-2 far.example:7");
    assert_eq!(world.settings("o1/server")["LISTEN"], "[::]:7");
    world.fails(1, "check o1", "publish . --key KEY");
    world.fails(1, "publish o1", "outdated address");
    assert!(!world.must(0, "apply o0 o1/deployment.toml").contains("Next, in"));
    assert!(world.settings("o0/server")["BOOTSTRAP"].contains("far.example:7"));
    world.must(1, "add o1 server n.example:1 --key k1");
    assert!(world.read("k1.last").contains("far.example:7"));
}

#[test]
fn an_installation_waits_for_a_retirement_which_waits_for_the_statement() {
    let world = founded();
    world.must(1, "rotate o1 server-2 n.example:1 --key k1");
    world.must(1, "install o1/server-4 successor");
    world.fails(1, "retire o1 server-2 --force", "remove first");
    let state = world.path.join("root1/var/lib/zipnet").join(NAME);
    fs::create_dir_all(&state).unwrap();
    fs::write(state.join("admin.sock"), "").unwrap();
    assert!(world.must(1, "remove o1 server-2").contains("server-4 is not updated yet"));
    assert!(world.read("root1/etc/zipnet-public/successor/allowed-servers").contains(&world.id("o1/server")));
    world.fails(1, "retire o1 server-2 --force", "publish first");
}

#[test]
fn a_received_reader_is_shown_in_full() {
    let world = founded();
    let id = "11".repeat(32);
    world.must(0, &format!("add o0 reader --id {id}"));
    let printed = world.must(1, "apply o1 o0/deployment.toml");
    assert!(printed.contains(&format!("lets {id} read every message")), "{printed}");
}

#[test]
fn changed_routes_are_shown_in_full() {
    let world = founded_with("--public");
    world.must(0, &world.first_apply("m0"));
    let shows = |expected: &str| {
        for folder in ["m0", "o1"] {
            let printed = world.must(1, &format!("apply {folder} o0/deployment.toml"));
            assert!(printed.split_once("whom you trust:").expect(&printed).1.contains(expected), "{printed}");
        }
    };
    for (kind, role) in [("relay", "relay"), ("aggregator", "standby")] {
        let id = world.request(kind, &format!("{kind} {kind}.example:1"));
        world.must(0, &format!("add o0 {role} --request {kind}.request"));
        shows(&format!("{id} at {kind}.example:1"));
    }
    world.edit("o0/deployment.toml", |text| text.replace("relay.example", "rare.example"));
    shows("at rare.example:1");
    world.must(0, "remove o0 relay-1");
    shows("none");
}

#[test]
fn an_omitted_server_does_not_skip_the_first_review() {
    let world = founded();
    let honest = world.first_apply("m0");
    world.edit("o0/deployment.toml", |text| {
        text.replace("{ name = \"server-3", "#").replace("send_delay = \"1", "send_delay = \"1000")
    });
    world.fails(0, &honest, "different fingerprint");
    assert!(world.must(0, "apply g o0/deployment.toml").contains(&world.id("m1/client")));
}

#[test]
fn git_shares_only_the_description_which_names_no_member() {
    let world = founded();
    assert_eq!(world.request("alice", "client"), world.request("alice", "client"));
    world.fails(0, &world.first_apply("alice"), "does not list the client");
    world.must(0, "add o0 client --request alice.request");
    assert!(world.must(0, "remove o0 alice").contains(&world.id("alice/client")[..10]));
    world.fails(0, "add o0 client --request alice.request", "which was removed");
    assert!(!world.read("o0/deployment.toml").contains("alice"));
    let mut git = Command::new("sh");
    let listed =
        git.args(["-c", "git init -q && git add -A && git ls-files"]).current_dir(world.file("o0")).output();
    assert_eq!(listed.unwrap().stdout, b".gitattributes\n.gitignore\ndeployment.toml\n");
}

#[test]
fn a_cancelled_rotation_pins_the_running_server_again() {
    let world = founded();
    for (number, cancel) in [(4, "remove o2 server-4"), (5, "cancel o2")] {
        world.must(2, "rotate o2 server-3 typo.example:1 --key k2");
        world.fails(2, "check o2", "zipnet deployment publish .");
        world.must(2, &format!("{cancel} --key k2"));
        assert_eq!(world.json("k2.last")["servers"], serde_json::json!([world.id("o2/server")]));
        assert_eq!(world.list("o2/server", "ALLOWED_SERVERS"), world.ids("o0/server o1/server o2/server"));
        assert!(!world.path.join(format!("o2/statements/add-server-{number}.json")).exists());
    }
}

#[test]
fn an_installation_asks_the_installed_binary_and_remembers_a_restart() {
    let world = founded();
    world.cannot_tell(1, "o1");
    world.must(3, "set o1 --key-lifetime 5m");
    world.fails(1, "check o1", "this machine has other files");
    fs::create_dir_all(world.file("root1/usr/bin")).unwrap();
    symlink("/bin/false", world.file("root1/usr/bin/zipnet-server")).unwrap();
    world.fails(1, "install o1/server --force", "refuses the new settings");
    fs::remove_dir_all(world.file("root1/usr")).unwrap();
    for _ in 0..2 {
        assert!(world.must(1, "install o1/server").contains("systemctl restart"));
    }
    let state = world.path.join("root1/var/lib/zipnet").join(NAME);
    fs::create_dir_all(&state).unwrap();
    fs::File::create(state.join("admin.sock")).unwrap().set_modified(std::time::SystemTime::now()).unwrap();
    assert!(world.must(1, "install o1/server").contains("needs no restart"));
}

#[test]
fn a_secret_that_contradicts_its_heading_is_refused_and_an_encrypted_one_is_ignored() {
    let world = founded();
    world.edit("o1/server/secret", |_| world.read("o2/server/secret"));
    world.fails(1, "apply o1", "does not belong to the peer id");
    world.edit("o1/server/secret", |_| "-----BEGIN\nabcd\n-----END\n".to_owned());
    world.cannot_tell(1, "o1");
    world.fails(3, "install o1/server --dry-run", "is not one line with a secret");
}

#[test]
fn concurrent_changes_converge_and_lose_no_edit() {
    let world = founded();
    world.edit("o0/deployment.toml", |text| text.replace("20%", "10%"));
    world.fails(0, "apply o0 o1/deployment.toml", "would replace an edit of max_absent");
    world.edit("o0/server/node.env", |text| text.replace("ADVERTISE=s0", "ADVERTISE=moved"));
    for change in [
        "add o0 standby a.example:1",
        "set o1 --send-delay 4",
        "set o1 --send-delay 5",
        "add o1 standby b.example:1",
    ] {
        world.must(0, change);
    }
    fs::copy(world.file("o0/deployment.toml"), world.file("sent")).unwrap();
    world.must(0, "apply o0 o1/deployment.toml --force");
    world.must(1, "apply o1 sent");
    let merged = world.read("o0/deployment.toml");
    assert_eq!(merged, world.read("o1/deployment.toml"));
    assert_eq!(world.settings("o0/server")["AGGREGATOR"], world.settings("o1/server")["AGGREGATOR"]);
    for part in ["10%", "send_delay = \"5\"", "moved.example", "aggregator-2"] {
        assert_eq!(merged.matches(part).count(), 1, "{part}");
    }
}

#[test]
fn a_removal_can_be_taken_without_a_weaker_setting() {
    let world = founded();
    world.must(0, "remove o0 m0");
    world.must(0, "set o0 --key-lifetime 1h --force");
    world.fails(1, "apply o1 o0/deployment.toml", "--keep-settings");
    ["allowed-clients", "descriptor.json"]
        .iter()
        .for_each(|it| fs::remove_file(world.file(&format!("o1/server/{it}"))).unwrap());
    assert!(world.must(1, "apply o1 o0/deployment.toml --keep-settings --force").contains("drops 1 client"));
    assert_eq!(world.settings("o1/server")["KEY_LIFETIME"], "15m");
}

#[test]
fn a_member_rehearses_all_steps_and_an_invalid_node_none() {
    let world = founded();
    for command in [&world.first_apply("m0"), "remove o0 m1", "set o0 --row-bytes 32"] {
        world.must(0, command);
    }
    let printed = world.must(0, "apply m0 o0/deployment.toml --force --scenario change.toml");
    let scenario = world.read("change.toml");
    assert!(!printed.contains("server-1") && scenario.contains("update-server"), "{printed}");
    assert!(!scenario.contains("stop-client"), "the removed client is not started again");

    let settings = world.read("o1/server/node.env");
    for edit in [
        "ZIPNET_NUM_SLOTS=32",
        "ZIPNET_ROUND_PERIOD=banana",
        "ZIPNET_INSTANCE=other",
        "ZIPNET_ROUND_PERIODD=3s",
    ] {
        world.edit("o1/server/node.env", |_| format!("{settings}{edit}\n"));
        world.fails(1, "apply o1 --scenario change.toml", "server cannot start");
        world.fails(1, "check o1", "cannot start");
    }
}

#[test]
fn a_request_does_not_overwrite_its_new_key_under_another_path() {
    let world = founded();
    let request = format!("request new server n.example:1 --instance {NAME} --key k --to ./k");
    assert!(world.attempt(0, &request).unwrap_err().contains("choose another name"));
    world.request("new", "server n.example:1 --key k");
}

#[test]
fn a_merge_does_not_drop_an_archive_that_was_added_at_the_same_time() {
    let world = founded_with("--public");
    world.must(0, "add o0 archive https://one.example/");
    world.must(1, "add o1 archive https://other.example/");
    world.fails(1, "apply o1 o0/deployment.toml", "https://other.example");
}
