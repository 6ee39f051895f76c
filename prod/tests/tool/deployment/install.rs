//! The `install` script, and nodes that are started from their folders.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use super::{ADDRESSES, Folder};
use crate::support::{binary, command};

/// The exit code and the output.
fn outcome(command: &mut Command) -> (i32, String) {
    let output = command.output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Installs a node below `root/` in the deployment folder.
fn install(folder: &Folder, node: &str, arguments: &[&str]) -> (i32, String) {
    outcome(
        Command::new("sh")
            .env("ZIPNET", binary("zipnet"))
            .arg(folder.file(&format!("{node}/install")))
            .args(arguments)
            .env("DESTDIR", folder.file("root")),
    )
}

#[test]
fn install_takes_no_flag_for_a_name_and_never_installs_a_node_twice() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 2"));
    for (arguments, code) in [(&["--help"][..], 0), (&["-x"], 2), (&["a", "b"], 2), (&["a/b"], 2), (&[""], 2)]
    {
        assert_eq!(install(&folder, "server-1", arguments).0, code, "{arguments:?}");
        assert!(!folder.path.join("root").exists());
    }
    assert_eq!(install(&folder, "server-1", &["one"]).0, 0);
    let installed = folder.contents();
    for (node, arguments, code, text) in [
        ("server-1", &[][..], 0, "zipnet-server@one is up to date"),
        ("server-1", &["two"], 1, "is installed as one"),
        ("server-2", &["one"], 1, "belongs to another node"),
    ] {
        let (exit, output) = install(&folder, node, arguments);
        assert!(exit == code && output.contains(text), "{output}");
        assert!(folder.contents() == installed);
    }
}

#[test]
fn an_update_needs_no_secrets_and_keeps_the_settings_of_the_machine() {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/07d5a64b/slots/deployment");
    for (folder, is_old) in
        [(Folder::init(&format!("{ADDRESSES} --clients 2")), false), (Folder::copy_of(&fixture), true)]
    {
        assert_eq!(install(&folder, "server-2", &["n"]).0, 0);
        folder.edit("root/etc/zipnet/n.env", |text| {
            text.replace("PARTICIPANTS=2", "PARTICIPANTS=9") + "RUST_LOG=debug"
        });
        fs::remove_file(folder.file("server-2/secret")).unwrap();
        folder.edit("server-2/node.env", |text| text.replace('\n', "\r\n"));
        folder.ok("deployment add ./ server d.example:1");
        let (code, output) = install(&folder, "server-2", &[]);
        // That release installed the list as a value, which only a start reads.
        assert_eq!((code, output.contains("systemctl restart zipnet-server@n")), (0, is_old), "{output}");
        assert!(
            folder
                .read("root/etc/zipnet-public/n/allowed-servers")
                .lines()
                .any(|id| id == folder.id("server-4"))
        );

        folder.ok("deployment add ./ standby h.example:1");
        assert!(install(&folder, "server-2", &[]).1.contains("updated ZIPNET_AGGREGATOR\nthis takes effect"));
        let settings = folder.read("root/etc/zipnet/n.env");
        let aggregators =
            format!("ZIPNET_AGGREGATOR={},{}", folder.id("aggregator-1"), folder.id("aggregator-2"));
        let list = "ZIPNET_ALLOWED_SERVERS=/etc/zipnet-public/n/allowed-servers";
        for line in ["ZIPNET_MIN_PARTICIPANTS=9", "RUST_LOG=debug", list, &aggregators] {
            assert!(settings.lines().any(|it| it == line), "{line} is not in\n{settings}");
        }
    }
}

#[test]
fn an_outdated_or_weakened_folder_is_installed_only_with_force() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 4 --min-participants 3 --max-absent 20%"));
    let outdated = Folder::copy_of(&folder.path.join("server-1"));
    folder.ok("deployment remove ./ ./client-4/");
    assert_eq!(install(&folder, "server-1", &[]).0, 0);
    let (code, output) = outcome(
        Command::new("sh")
            .env("ZIPNET", binary("zipnet"))
            .arg(outdated.file("install"))
            .env("DESTDIR", folder.file("root")),
    );
    assert!(code == 1 && output.contains("older than the one that was installed"), "{output}");
    for (old, new, cause) in [
        ("PARTICIPANTS=3", "PARTICIPANTS=2", "lowers ZIPNET_MIN_PARTICIPANTS from 3 to 2"),
        ("ABSENT=20%", "ABSENT=34%", "raises ZIPNET_MAX_ABSENT from 20% to 34%"),
        ("ZIPNET_MAX_ABSENT", "#", "drops ZIPNET_MAX_ABSENT"),
    ] {
        folder.edit("server-1/node.env", |text| text.replace(old, new));
        let before = folder.contents();
        let (code, output) = install(&folder, "server-1", &[]);
        assert!(code == 1 && output.contains(cause) && folder.contents() == before, "{output}");
        assert!(install(&folder, "server-1", &["--force"]).1.contains("updated ZIPNET_"));
    }
}

#[test]
fn every_kind_of_node_can_be_installed() {
    let folder = Folder::init(&format!(
        "{ADDRESSES} --clients 2 --relays r.example:1 --public --archive https://archive.example/"
    ));
    for node in ["server-1", "aggregator-1", "relay-1", "client-1", "archive-1"] {
        let (code, output) = install(&folder, node, &[node]);
        assert_eq!(code, 0, "{output}");
    }
    assert!(folder.read("root/etc/zipnet/archive-1.archive.env").contains("OPTIONS=--metrics="));
}

#[test]
fn a_folder_passes_no_other_variable_to_the_service() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 2"));
    let settings = folder.read("client-1/node.env");
    for line in ["DANGER_ZIPNET_TEST=true", "LD_PRELOAD=./library.so", "OPTIONS=--help"] {
        folder.edit("client-1/node.env", |_| format!("{line}\n{settings}"));
        let before = folder.contents();
        let (code, output) = install(&folder, "client-1", &["--force"]);
        assert!(
            code == 1 && output.contains("line 1 of node.env") && folder.contents() == before,
            "{output}"
        );
    }
}

#[test]
fn a_node_warns_of_another_folder_and_a_damaged_secret_and_bounds_its_files() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 2"));
    let id = |from: &str, arguments: &[&str]| {
        let mut server = command("server", &BTreeMap::<&str, &str>::new());
        outcome(server.args(["keys", "id"]).args(arguments).current_dir(folder.path.join(from)))
    };
    assert_eq!(id("server-2", &["--config", "node.env"]), (0, folder.id("server-2") + "\n"));
    for (from, config) in [("server-1", "../server-2/node.env"), ("", "server-2/node.env")] {
        assert!(id(from, &["--config", config]).1.contains("run this command in the folder of that file"));
    }

    fs::File::create(folder.file("huge")).unwrap().set_len(3 << 30).unwrap();
    for flag in ["--config", "--descriptor", "--allowed-clients", "--allowed-servers", "--secret-file"] {
        let (code, output) = id("server-2", &["--config", "node.env", flag, "../huge"]);
        assert!(code == 78 && output.contains("larger than the limit of 32 MiB"), "{flag}: {output}");
    }

    let secret = folder.read("client-1/secret");
    for damaged in [&secret[1..], &format!("0x{secret}"), &format!("O{}", &secret[1..])] {
        fs::write(folder.file("client-1/secret"), damaged).unwrap();
        let mut client = command("client", &BTreeMap::from([("ZIPNET_LISTEN", "127.0.0.1:0")]));
        let (_, output) =
            outcome(client.args(["check", "--config", "node.env"]).current_dir(folder.file("client-1")));
        assert!(output.contains("ZIPNET_SECRET resembles a key"), "{output}");
    }
}

#[test]
fn a_restored_folder_readmits_and_removes_no_member() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 4"));
    let backup = folder.read("server-1/allowed-clients");
    folder.ok("deployment add ./ client");
    folder.ok("deployment remove ./ client-1");
    for node in ["server-1", "server-2", "server-3", "aggregator-1"] {
        folder.edit(&format!("{node}/allowed-clients"), |_| backup.clone());
    }
    let (code, output) = install(&folder, "server-1", &[]);
    assert!(code == 1 && output.contains("which the deployment has removed"), "{output}");
    folder.ok("deployment apply ./").assert_stdout("lacks");
    folder.ok("deployment remove ./ client-2");
    folder.refuses("deployment remove ./ client-3", "on server-1, this stops all rounds");
    folder.ok("deployment apply ./ --overwrite");
    assert_eq!(folder.list("server-1", "ALLOWED_CLIENTS"), folder.ids("client-3 client-4 client-5"));
}

#[test]
fn a_copy_that_lacks_a_change_of_an_earlier_release_is_refused() {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/3998179a/changed/deployment");
    for (lacking, code) in [(0, 0), (1, 1)] {
        let folder = Folder::copy_of(&fixture);
        assert_eq!(install(&folder, "server-2", &["n"]).0, 0);
        folder.edit("root/etc/zipnet-public/n/revision", |it| {
            (it.trim().parse::<u32>().unwrap() + lacking).to_string()
        });
        folder.ok("deployment add ./ client");
        assert_eq!(install(&folder, "server-2", &[]).0, code);
    }
}

#[test]
fn a_machines_own_period_is_refused_only_if_the_deployment_has_one() {
    let stored = Folder::copy_of(&super::fixture("07d5a64b/slots/deployment"));
    let new = Folder::init(&format!("{ADDRESSES} --clients 3"));
    for (folder, has_period) in [(stored, false), (new, true)] {
        folder.ok("deployment apply ./");
        assert_eq!(install(&folder, "server-2", &["n"]).0, 0);
        folder.edit("root/etc/zipnet/n.env", |text| {
            text.replace("ZIPNET_ROUND_PERIOD", "#") + "ZIPNET_ROUND_PERIOD=7s\n"
        });
        let (code, output) = install(&folder, "server-2", &[]);
        let is_refused = output.contains("ZIPNET_ROUND_PERIOD=7s is invalid");
        assert_eq!((code != 0, is_refused), (has_period, has_period), "{output}");
    }
}
