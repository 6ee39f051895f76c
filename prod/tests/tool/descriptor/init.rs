//! A deployment from `zipnet init`.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;

use zipnet_link::config::{parse_client_list, parse_peer_list};

use super::Operator;
use crate::support::{Ended, NAME, Process, binary, reserved_address, variables, zipnet};

fn init(folder: &Path, servers: &str, aggregators: &str, more: &[&str]) -> Ended {
    let nodes = ["--servers", servers, "--aggregators", aggregators, "--clients", "2"];
    zipnet(&[&["init", folder.to_str().unwrap(), "--instance", NAME], &nodes[..], more].concat())
}

/// The flags of a deployment whose servers [`start`] runs.
pub(crate) const SHORT_ROUNDS: &str = "--round-period 1s --send-delay 0";

/// Starts a node from its folder. The variables only shorten deadlines and choose the log format.
pub(crate) fn start(deployment: &Path, name: &str, more: &[(&str, &str)]) -> Process {
    let role = name.split('-').next().unwrap();
    let mut environment = variables([("ZIPNET_FORMAT", "json"), ("ZIPNET_ANNOUNCE_INTERVAL", "2s")]);
    environment.extend(match role {
        "server" => variables([("ZIPNET_ROUND_DEADLINE", "5s")]),
        "aggregator" => variables([("ZIPNET_FOLD_DEADLINE", "300ms")]),
        _ => variables([("ZIPNET_LISTEN", "127.0.0.1:0")]),
    });
    environment.extend(more.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    let mut command = Command::new(binary(role));
    command.args(["--config", "node.env"]).current_dir(deployment.join(name));
    let process = Process::start(name, &mut command, &environment);
    process.wait_event("up");
    process
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[test]
fn every_node_passes_its_check_by_hand_and_as_a_service() {
    let scratch = tempfile::tempdir().unwrap();
    let (folder, root) = (scratch.path().join("acme"), scratch.path().join("root"));
    let addresses = [(); 4].map(|()| reserved_address().to_string());
    init(&folder, &addresses[..3].join(","), &addresses[3], &["--operators", "3"]).assert_code(0);
    Operator(folder.clone()).ok("show ./descriptor.json").assert_stdout("3 of 3 operators");
    for secret in
        ["offline/operator-3.key", "server-2/secret", "server-2/committee-secret", "client-1/secret"]
    {
        assert_eq!(mode(&folder.join(secret)), 0o600, "{secret}");
    }
    for name in ["server-1", "server-2", "aggregator-1", "client-1"] {
        let role = name.split('-').next().unwrap();
        let check = |command: &mut Command, environment: &BTreeMap<String, String>| {
            let output = command.arg("check").env_clear().envs(environment).output().unwrap();
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(output.status.success() && !text.contains("warning"), "{name}: {text}");
        };
        let mut by_hand = Command::new(binary(role));
        check(by_hand.args(["--config", "node.env"]).current_dir(folder.join(name)), &BTreeMap::new());

        let install = || {
            Command::new("sh")
                .env("ZIPNET", binary("zipnet"))
                .arg(folder.join(name).join("install"))
                .arg(name)
                .env("DESTDIR", &root)
                .output()
        };
        assert!(install().unwrap().status.success());
        assert!(String::from_utf8(install().unwrap().stdout).unwrap().contains("is up to date"));
        // What the unit does, below another root.
        let credentials = root.join(name);
        fs::create_dir(&credentials).unwrap();
        for kind in ["secret", "committee-secret"].into_iter().take(if role == "server" { 2 } else { 1 }) {
            let installed = root.join(format!("etc/zipnet/{name}.{kind}"));
            assert_eq!(mode(&installed), 0o600);
            fs::copy(installed, credentials.join(format!("zipnet-{kind}"))).unwrap();
        }
        let settings = fs::read_to_string(root.join(format!("etc/zipnet/{name}.env"))).unwrap();
        let settings = settings.replace("=/etc/", &format!("={}/etc/", root.display()));
        let mut environment = variables([
            ("CREDENTIALS_DIRECTORY", credentials.to_str().unwrap()),
            ("ZIPNET_STATE_DIR", credentials.join("state").to_str().unwrap()),
        ]);
        let assignments =
            settings.lines().filter(|line| !line.starts_with('#')).filter_map(|it| it.split_once('='));
        environment.extend(assignments.map(|(name, value)| (name.to_owned(), value.to_owned())));
        check(Command::new(binary(role)).current_dir(&root), &environment);
    }
    let dropin =
        fs::read_to_string(root.join("etc/systemd/system/zipnet-client@client-1.service.d/secret.conf"));
    assert!(dropin.unwrap().ends_with("LoadCredential=zipnet-secret:/etc/zipnet/%i.secret\n"));
}

#[test]
fn init_lists_aggregators_in_order_and_writes_nothing_after_a_mistake() {
    let scratch = tempfile::tempdir().unwrap();
    let folder = scratch.path().join("acme");
    let three = "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3";
    let many = Vec::from_iter((5..5 + 257).map(|port| format!("127.0.0.1:{port}"))).join(",");
    for (servers, more, code, cause) in [
        ("127.0.0.1:1,127.0.0.1:2", &[][..], 1, "at least 3 addresses"),
        (&many, &["--operators", "10"], 1, "at most 256 servers"),
        ("127.0.0.1:1,127.0.0.1:2,127.0.0.1:4", &[], 1, "127.0.0.1:4 is given twice"),
        ("127.0.0.1", &[], 78, "expected a host and port"),
        (three, &["--min-participants", "3"], 1, "exceeds the 2 clients"),
        (three, &["--min-operators", "2"], 1, "between 1 and the number of operators"),
        (three, &["--relays", "127.0.0.1:3"], 1, "127.0.0.1:3 is given twice"),
        (three, &["--key-lifetime", "1s"], 78, "from 2m to 24h"),
        (three, &["--metered", "5"], 1, "needs at least"),
        (three, &["--metered", "5", "--layout", "coded"], 1, "needs at least"),
        (three, &["--metered", "60", "--layout", "coded", "--row-bytes", "4"], 1, "leave out --row-bytes"),
        (three, &["--metered", "20", "--num-slots", "8"], 2, "cannot be used with"),
        (three, &["--dry-run"], 0, ""),
        (three, &["--operators", "4"], 1, "exceeds the number of servers"),
    ] {
        init(&folder, servers, "127.0.0.1:4", more).assert_code(code).assert_stderr(cause);
        assert!(!folder.exists());
    }
    let created = init(&folder, three, "127.0.0.1:4,127.0.0.1:5", &[]);
    assert!(created.assert_code(0).stdout.lines().skip(1).all(|line| line.len() <= 80), "{}", created.stdout);
    let read = |file: &str| fs::read_to_string(folder.join(file)).unwrap();
    let id = |name: &str| read(&format!("{name}/node.env")).lines().nth(1).unwrap()[2..].to_owned();
    let list = format!("\nZIPNET_AGGREGATOR={},{}\n", id("aggregator-1"), id("aggregator-2"));
    assert!(read("server-2/node.env").contains(&list));
    let list = parse_client_list(&read("aggregator-2/allowed-clients")).unwrap();
    let ids = |names: [&str; 2]| parse_peer_list(&names.map(id).join("\n")).unwrap();
    assert_eq!(list.counted, ids(["client-1", "client-2"]));
    assert_eq!(list.readers, ids(["aggregator-1", "aggregator-2"]));

    let key = read("offline/operator-1.key");
    init(&folder, three, "127.0.0.1:4", &[]).assert_code(1).assert_stderr("never overwrites");
    assert_eq!(read("offline/operator-1.key"), key);
}

#[test]
fn systemd_is_not_told_that_a_failed_start_is_ready() {
    let scratch = tempfile::tempdir().unwrap();
    let deployment = scratch.path().join("deployment");
    let servers = [(); 3].map(|()| reserved_address().to_string()).join(",");
    init(&deployment, &servers, &reserved_address().to_string(), &[]).assert_code(0);

    // A node reads this file only after it has begun to listen.
    let state = deployment.join("client-1/state");
    fs::create_dir(&state).unwrap();
    fs::write(state.join("statements"), "damaged\n").unwrap();

    let socket = scratch.path().join("notify");
    let systemd = UnixDatagram::bind(&socket).unwrap();
    let mut client = start(&deployment, "client-1", &[("NOTIFY_SOCKET", socket.to_str().unwrap())]);
    assert_eq!(client.code(), 65);

    systemd.set_nonblocking(true).unwrap();
    let mut text = [0; 256];
    while let Ok(len) = systemd.recv(&mut text) {
        assert!(!String::from_utf8_lossy(&text[..len]).contains("READY=1"));
    }
}
