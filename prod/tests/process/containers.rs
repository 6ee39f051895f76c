//! What container runtimes and systemd do to a node, and the files in `deploy/container`.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::signal::Signal;
use nix::sys::stat::Mode;

use crate::support::{Instance, PATIENCE, binary, command, run, until, variables};

#[test]
fn the_variables_of_kubernetes_services_are_passed_over_and_typos_are_not() {
    let mut instance = Instance::new(0, |_| {});
    let mut settings = std::mem::take(&mut instance.aggregator.variables);
    for (service, host) in
        [("ZIPNET", "10.96.0.9"), ("ZIPNET_SERVER_0", "fd00::9"), ("ZIPNET_METRICS", "10.96.0.8")]
    {
        let url = format!("udp://{host}:4100");
        let links = [
            ("SERVICE_HOST", host),
            ("SERVICE_PORT", "4100"),
            ("SERVICE_PORT_QUIC_PORT", "4100"),
            ("PORT", &url),
            ("PORT_4100_UDP", &url),
            ("PORT_4100_UDP_PROTO", "udp"),
            ("PORT_4100_UDP_PORT", "4100"),
            ("PORT_4100_UDP_ADDR", host),
        ];
        settings.extend(links.map(|(name, value)| (format!("{service}_{name}"), value.to_owned())));
    }
    for command in [&["check"][..], &["config", "show"]] {
        run("aggregator", command, &settings).assert_code(0);
    }
    settings.insert("ZIPNET_PORT".to_owned(), "4100".to_owned());
    assert_eq!(run("aggregator", &["check"], &settings).code, 78);
}

#[test]
fn a_signal_is_handled_while_the_secret_is_still_being_read() {
    let mut instance = Instance::new(0, |_| {});
    let pipe = instance.folder().join("secret");
    nix::unistd::mkfifo(&pipe, Mode::S_IRWXU).unwrap();
    let server = &mut instance.servers[0];
    server
        .variables
        .extend(variables([("ZIPNET_SECRET", ""), ("ZIPNET_SECRET_FILE", pipe.to_str().unwrap())]));
    server.begin();
    // This returns once the node has opened the other end.
    let _writer = fs::File::options().write(true).open(&pipe).unwrap();
    server.process().signal(Signal::SIGTERM);
    assert_eq!(server.process_mut().code(), 0, "without a handler, the signal would have killed it");
}

#[test]
fn systemd_is_told_when_a_node_is_up_and_when_it_stops() {
    let mut instance = Instance::new(1, |_| {});
    let path = instance.folder().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(PATIENCE)).unwrap();
    let told = |state: &str| {
        let mut text = [0; 256];
        let len = systemd.recv(&mut text).unwrap();
        String::from_utf8_lossy(&text[..len]).lines().any(|line| line == state).then_some(())
    };
    for node in instance.nodes_mut().skip(2) {
        node.set("NOTIFY_SOCKET", path.display().to_string());
        node.begin();
        until("it is ready", || told("READY=1"));
        assert_eq!(node.tool(&["status"]).code, 0);
        node.process().signal(Signal::SIGTERM);
        until("it stops", || told("STOPPING=1"));
    }
}

/// The name of each container, and that of its node in the deployment.
const NODES: [(&str, &str); 6] = [
    ("zipnet-server-0", "server-1"),
    ("zipnet-server-1", "server-2"),
    ("zipnet-server-2", "server-3"),
    ("zipnet-aggregator-0", "aggregator-1"),
    ("zipnet-client-0", "client-1"),
    ("zipnet-client-1", "client-2"),
];

#[test]
fn compose_mounts_the_deployments_own_files() {
    let scratch = tempfile::tempdir().unwrap();
    let folder = scratch.path().join("instance");
    assert!(setup("compose", &folder));
    assert!(!setup("compose", &folder), "it replaces no secrets");

    let compose = fs::read_to_string(deploy("compose.yaml")).unwrap();
    let mounted: Vec<_> =
        compose.split("{ file: ").skip(1).map(|rest| rest.split(' ').next().unwrap()).collect();
    assert!(
        mounted.len() == 7 && mounted.iter().all(|file| scratch.path().join(file).is_file()),
        "{mounted:?}"
    );

    let deployment = folder.join("deployment");
    for (name, node) in NODES {
        let role = role(name);
        let service = compose.split(&format!("\n  {name}:\n")).nth(1).unwrap();
        let service = service.split("secrets:").next().unwrap();
        assert!(service.contains(&format!("[zipnet-{role}, --config, /etc/zipnet/{name}]")));
        assert!(service.contains(&format!("working_dir: /etc/deployment/{node}\n")));
        assert!(service.contains(&format!("./instance/deployment/{node}:/etc/deployment/{node}:ro")));

        let config = folder.join("settings").join(name);
        let text = fs::read_to_string(&config).unwrap();
        assert!(role != "server" || text.contains("\nZIPNET_BOOTSTRAP="), "{text}");
        assert_starts(&folder, name, &config, &deployment.join(node));
    }
}

#[test]
fn kubernetes_gets_settings_that_every_node_starts_with() {
    let scratch = tempfile::tempdir().unwrap();
    let folder = scratch.path().join("instance");
    assert!(setup("kubernetes", &folder));

    let kubernetes = fs::read_to_string(deploy("kubernetes.yaml")).unwrap();
    assert!(!kubernetes.contains("path: /readyz"));

    // The manifest mounts the settings at /etc/zipnet.
    let mount = folder.join("settings");
    let config = scratch.path().join("node.env");
    for (name, _) in NODES {
        assert!(kubernetes.contains(&format!("name: zipnet-{}\n", role(name))));
        let text = fs::read_to_string(mount.join(name)).unwrap();
        assert!(role(name) != "server" || text.contains("\nZIPNET_BOOTSTRAP="), "{text}");
        fs::write(&config, text.replace("/etc/zipnet", mount.to_str().unwrap())).unwrap();
        assert_starts(&folder, name, &config, scratch.path());
    }
}

fn setup(engine: &str, folder: &Path) -> bool {
    let path = format!("{}:/usr/bin:/bin", Path::new(binary("zipnet")).parent().unwrap().display());
    let mut setup = Command::new(deploy("setup"));
    setup.args([engine, "acme.demo"]).arg(folder).env("PATH", &path);
    setup.output().unwrap().status.success()
}

/// Checks a node's settings, with the variables that the image and the manifests add.
fn assert_starts(folder: &Path, name: &str, config: &Path, working_folder: &Path) {
    let role = role(name);
    let text = fs::read_to_string(config).unwrap();
    assert_eq!(text.contains("\nZIPNET_ALLOWED_CLIENTS="), role != "client");

    let secret = |name: &str| folder.join("secrets").join(name).display().to_string();
    let mut settings = variables([
        ("ZIPNET_CONFIG", config.to_str().unwrap()),
        ("ZIPNET_SECRET_FILE", &secret(name)),
        ("ZIPNET_STATE_DIR", folder.with_file_name(name).to_str().unwrap()),
        ("ZIPNET_LISTEN", "127.0.0.1:0"),
        ("ZIPNET_METRICS", "127.0.0.1:0"),
    ]);
    if role == "server" {
        settings.insert("ZIPNET_COMMITTEE_SECRET_FILE".to_owned(), secret("committee"));
    }

    let checked = command(role, &settings).arg("check").current_dir(working_folder).output().unwrap();
    let stderr = String::from_utf8_lossy(&checked.stderr);
    assert!(checked.status.success() && stderr.is_empty(), "{name}: {stderr}");
}

fn role(name: &str) -> &str {
    name.split('-').nth(1).unwrap()
}

fn deploy(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/container").join(file)
}
