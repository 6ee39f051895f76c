//! Collateral files as nodes and `zipnet-tdx` load them, and `collateral fetch` against a mock of Intel's service.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;
use zipnet_core::types::id::Role;
use zipnet_link::config::{Build, Config};
use zipnet_link::connection::admit::edition;
use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::manifest::{Manifest, ReleaseSecret};
use zipnet_tdx::verifier::Verifier;
use zipnet_tdx_mock::platform::FMSPC;
use zipnet_tdx_mock::vendor::{Bulletin, Vendor};
use zipnet_transport::attestation::{Criteria, Trust, now};

use crate::support::{Ended, run, server_variables, variables};

mod service;

use service::{Answer, Kind, Service};

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tdx/verifier/tests/data");
/// The platform of [`genuine`], and a time at which it is valid.
const PLATFORM: &str = "b0c06f000000";
const THEN: &str = "2025-06-20";

fn real(name: &str) -> Value {
    serde_json::from_slice(&fs::read(format!("{DATA}/{name}.collateral.json")).unwrap()).unwrap()
}

fn genuine() -> Value {
    real("v4_td10")
}

/// Its TCB info claims to be a few hours newer.
fn forged() -> Value {
    let mut file = genuine();
    file["tcb_info"] = file["tcb_info"].as_str().unwrap().replace("2025-06-19T10", "2025-06-19T20").into();
    file
}

/// Signed throughout, with a QE identity of 2026.
fn newer() -> Value {
    let (mut file, other) = (genuine(), real("v5_td15_azure_outdated"));
    for field in ["qe_identity", "qe_identity_signature", "qe_identity_issuer_chain"] {
        file[field] = other[field].clone();
    }
    file
}

fn tool(arguments: &[&str]) -> Ended {
    run("zipnet-tdx", arguments, &variables([]))
}

fn fetch(service: &Service, arguments: &[&str]) -> Ended {
    tool(&[&["collateral", "fetch", "--from", &service.url, "--at", THEN], arguments].concat())
}

struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn write(&self, name: &str, content: impl ToString) -> String {
        fs::write(self.path(name), content.to_string()).unwrap();
        self.path(name)
    }

    fn read(&self, name: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path(name)).unwrap()).unwrap()
    }

    fn count(&self) -> usize {
        fs::read_dir(self.0.path()).unwrap().count()
    }
}

#[test]
fn a_forged_file_fails_its_check_and_hides_no_other() {
    let folder = Folder::new();
    let (good, bad) = (folder.write("good.json", genuine()), folder.write("bad.json", forged()));
    let future = folder.write("future.json", newer());
    tool(&["collateral", &bad, "--at", THEN]).assert_code(65).assert_stderr("bad.json: collateral-unsound");
    let quote = format!("{DATA}/v4_td10.quote.bin");
    let status = |files: &[&String]| {
        let files: Vec<_> = files.iter().flat_map(|file| ["--collateral", file.as_str()]).collect();
        tool(&[&["tcb-status", &quote, "--at", THEN], files.as_slice()].concat())
    };
    for files in [[&bad, &future, &good], [&good, &future, &bad]] {
        status(&files)
            .assert_code(0)
            .assert_stderr("bad.json is ignored: collateral-unsound")
            .assert_stderr("future.json is ignored: collateral-from-the-future");
    }
    status(&[&bad]).assert_code(2).assert_stdout("refused: collateral-unsound");
}

#[test]
fn a_node_remembers_only_the_dates_of_the_newest_genuine_file() {
    let (folder, now) = (Folder::new(), now());
    let ago = |days: u64| Date(now.0 - days * DAY);
    let vendor = Vendor::new(b"several files", ago(100));
    let issued = |days| vendor.collateral(&Bulletin::quiet(FMSPC, ago(days)));
    let release = ReleaseSecret::from_seed(&[7; 32]);
    let manifest = folder.write("manifest", Manifest::new(1, ago(50)).sign(&release).unwrap().to_json());
    let mut settings = server_variables("server-1", Path::new(&folder.path("state")));
    settings.extend(variables([
        ("ZIPNET_ATTESTATION", "none"),
        ("ZIPNET_MANIFEST", &manifest),
        ("ZIPNET_RELEASE_KEY", &release.public().to_string()),
        ("ZIPNET_COLLATERAL", &folder.path("")),
    ]));
    #[expect(clippy::disallowed_methods, reason = "a test may have a root of its own")]
    let trust = Trust { verifier: Verifier::new(vendor.root()), platform: None };
    let (mut config, _) = Config::from_env(Role::Server, &settings, Build::CURRENT).unwrap();

    folder.write("d.json", issued(2).replacen(&ago(2).to_string(), &ago(1).to_string(), 1));
    let refusal = Criteria::supply(&mut config, trust.clone()).unwrap_err();
    assert!(refusal.contains("d.json: collateral-unsound"), "{refusal}");

    for (name, days) in [("a.json", 40), ("b.json", 2), ("c.json", 3)] {
        folder.write(name, issued(days));
    }
    let (criteria, _) = Criteria::supply(&mut config, trust).unwrap().unwrap();
    let [forged, expired] = criteria.warnings() else { panic!("{:?}", criteria.warnings()) };
    assert!(forged.contains("d.json is ignored: collateral-unsound"), "{forged}");
    assert!(expired.contains("a.json is ignored: collateral-expired"), "{expired}");
    let loaded = config.attestation.gate.unwrap().edition();
    assert_eq!(loaded.newest, ago(2).0);

    // An earlier release has stored the forged date.
    let mut seen =
        edition::read(&format!("newest {0}\ncollateral:{FMSPC}:TCB-info {0}\n", ago(1).0)).unwrap();
    assert_eq!(edition::follow(&mut seen, &loaded, &zipnet_core::checks::Strict), Ok(()));
}

#[test]
fn collateral_is_fetched_from_the_pcs_and_from_a_pccs() {
    for kind in [Kind::Pcs, Kind::PcsWithPem, Kind::Pccs] {
        let (folder, service) = (Folder::new(), Service::start(kind, genuine()));
        let (file, crl) = (folder.path("standard.json"), format!("{}/IntelSGXRootCA.der", service.url));
        let mut arguments = vec!["--fmspc", "B0C06F000000", "--to", &file];
        if kind != Kind::Pccs {
            fetch(&service, &arguments).assert_code(1).assert_stderr("rootcacrl answered 404");
            arguments.extend(["--root-crl", &crl]);
        }
        fetch(&service, &arguments).assert_code(0).assert_stdout("written, evaluation number 17");
        assert_eq!((folder.read("standard.json"), folder.count()), (genuine(), 1));
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o644);
        tool(&["collateral", &file, "--at", THEN]).assert_code(0);
        fetch(&service, &arguments).assert_code(0).assert_stdout("unchanged");
    }
}

#[test]
fn new_folders_are_readable_by_nodes_whatever_the_umask() {
    let (folder, service) = (Folder::new(), Service::start(Kind::Pccs, genuine()));
    let fetched = std::process::Command::new("sh")
        .args([
            "-c",
            "umask 077; exec \"$@\"",
            "sh",
            crate::support::binary("zipnet-tdx"),
            "collateral",
            "fetch",
        ])
        .args([
            "--from",
            &service.url,
            "--at",
            THEN,
            "--fmspc",
            "B0C06F000000",
            "--to",
            &folder.path("a/b/c.json"),
        ])
        .env_clear()
        .output()
        .unwrap();
    assert!(fetched.status.success(), "{fetched:?}");
    for made in ["a", "a/b"] {
        assert_eq!(fs::metadata(folder.path(made)).unwrap().mode() & 0o777, 0o755);
    }
}

#[test]
fn a_quote_names_the_platform_and_a_folder_names_the_file() {
    let (folder, service) = (Folder::new(), Service::start(Kind::Pccs, genuine()));
    let (quote, to) = (format!("{DATA}/v4_td10.quote.bin"), folder.path("collateral"));
    fetch(&service, &["--quote", &quote, "--to", &to, "--early"]).assert_code(0);
    assert_eq!(folder.read("collateral/early-b0c06f000000.json"), genuine());
    assert_eq!(
        service.requests(),
        [
            "/tdx/certification/v4/tcb?fmspc=b0c06f000000&update=early",
            "/tdx/certification/v4/qe/identity?update=early",
            "/sgx/certification/v4/pckcrl?ca=platform&encoding=der",
            "/sgx/certification/v4/rootcacrl",
        ]
    );
    fetch(&service, &["--quote", &folder.write("empty", ""), "--to", &to]).assert_code(65);
}

#[test]
fn a_refresh_replaces_each_file_that_it_can() {
    let (folder, elsewhere, service) = (Folder::new(), Folder::new(), Service::start(Kind::Pccs, genuine()));
    let refresh = || fetch(&service, &["--refresh", &folder.path("")]);
    refresh().assert_code(65).assert_stderr("has no *.json");
    let other = real("v5_td15_azure_outdated");
    folder.write("a.json", &other);
    let inode = fs::metadata(folder.write("b.json", forged())).unwrap().ino();
    symlink(elsewhere.write("linked.json", forged()), folder.path("c.json")).unwrap();
    folder.write("early.json", forged());
    folder.write("notes.txt", "not collateral");
    refresh().assert_code(1).assert_stderr("a.json was not updated").assert_stderr("answered 404");
    assert_ne!(fs::metadata(folder.path("b.json")).unwrap().ino(), inode, "it was renamed into place");
    let replaced = [folder.read("b.json"), elsewhere.read("linked.json"), folder.read("early.json")];
    assert_eq!(replaced, [genuine(), genuine(), genuine()]);
    assert_eq!((folder.read("a.json"), folder.count()), (other, 5));
    let count = |query: &str| service.requests().iter().filter(|path| path.ends_with(query)).count();
    assert_eq!([count("identity?update=standard"), count("identity?update=early")], [1, 1]);
}

#[test]
fn every_failure_keeps_the_old_file() {
    let folder = Folder::new();
    let fails = |service: &Service, old: Value, more: &[&str], message: &str| {
        let file = folder.write("old.json", &old);
        let arguments = [&["--fmspc", PLATFORM, "--to", &file], more].concat();
        fetch(service, &arguments).assert_code(1).assert_stderr(message);
        assert_eq!((fs::read_to_string(file).unwrap(), folder.count()), (old.to_string(), 1), "{message}");
    };
    let status = |code| Answer::new(code, "").with("Retry-After", "0");
    for (path, answer, requests, message) in [
        ("/tcb", status(400).with("Error-Code", "InvalidRequestSyntax"), 1, "InvalidRequestSyntax"),
        ("/tcb", status(401), 1, "401: the service denied access"),
        ("/tcb", status(404), 1, "404: the service has no such data"),
        ("/tcb", status(410).with("Warning", "299 - \"Deprecated API\""), 1, "Deprecated API"),
        ("/tcb", status(429), 3, "429: too many requests"),
        ("/tcb", Answer::new(429, "").with("Retry-After", "3600"), 1, "Retry-After: 3600"),
        ("/identity", status(500), 4, "500: the service is unavailable"),
        ("/pckcrl", status(503), 5, "503: the service is unavailable"),
        ("/tcb", Answer::new(200, "{}"), 1, "has no header TCB-Info-Issuer-Chain"),
        ("/tcb", Answer::new(200, "<html>").with("TCB-Info-Issuer-Chain", "x"), 1, "is not JSON"),
        ("/rootcacrl", Answer::new(200, "<html>"), 4, "a malformed certificate revocation list"),
        ("/rootcacrl", Answer::new(200, vec![b'0'; 2 << 20]), 4, "larger than"),
        ("/rootcacrl", Answer::new(200, "30").with("Content-Length", "600"), 4, "failed to get"),
    ] {
        let service = Service::start(Kind::Pccs, genuine());
        service.answer(path, &answer, 3);
        fails(&service, genuine(), &[], message);
        assert_eq!(service.requests().len(), requests, "{message}");
    }
    fails(&Service::start(Kind::Pccs, forged()), genuine(), &[], "collateral-unsound");
    fails(&Service::start(Kind::Pccs, newer()), genuine(), &[], "collateral-from-the-future");
    fails(&Service::start(Kind::Silent, genuine()), genuine(), &["--timeout", "1s"], "timeout");
    let service = Service::start(Kind::Pccs, genuine());
    fails(&service, newer(), &[], "the download is older: QE identity");
    fails(&service, real("v5_td15_azure_outdated"), &[], "it is for another platform");
    fails(&service, "not collateral".into(), &[], "move that file away");
    fails(&service, genuine(), &["--ca", "processor"], "the download is for another platform");
    // By the system clock, this cache is long out of date.
    tool(&["collateral", "fetch", "--from", &service.url, "--refresh", &folder.path("")])
        .assert_code(1)
        .assert_stderr("collateral-expired");
}

#[test]
fn a_busy_service_is_asked_again() {
    let (folder, service) = (Folder::new(), Service::start(Kind::Pccs, genuine()));
    service.answer("/tcb", &Answer::new(429, "").with("Retry-After", "0"), 2);
    // A failed shell redirection leaves an empty file.
    fetch(&service, &["--fmspc", PLATFORM, "--to", &folder.write("a.json", "")]).assert_code(0);
    assert_eq!((folder.read("a.json"), service.requests().len()), (genuine(), 6));
}

#[test]
fn a_pccs_with_a_private_certificate_is_trusted_only_on_request() {
    let (folder, service) = (Folder::new(), Service::start(Kind::PccsWithTls, genuine()));
    let file = folder.path("a.json");
    let with = |more: &[&str]| fetch(&service, &[&["--fmspc", PLATFORM, "--to", &file], more].concat());
    with(&[]).assert_code(1).assert_stderr("--tls-ca");
    with(&["--tls-ca", &folder.write("ca.pem", "text")]).assert_code(65).assert_stderr("no PEM certificate");
    assert!(service.requests().is_empty());
    with(&["--tls-ca", &folder.write("ca.pem", service::ca())]).assert_code(0).assert_stdout("written");
    with(&["--tls-insecure"]).assert_code(0).assert_stdout("unchanged");
}

#[test]
fn the_command_of_the_systemd_unit_refreshes_its_folder() {
    let (folder, service) = (Folder::new(), Service::start(Kind::Pccs, genuine()));
    folder.write("standard.json", forged());
    let unit = include_str!("../../deploy/systemd/zipnet-collateral@.service");
    let command = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/bin/zipnet-tdx ")).unwrap();
    let path = folder.path("");
    let arguments = command.split(' ').flat_map(|word| match word {
        "%f" => vec![path.as_str()],
        "$OPTIONS" => vec!["--from", &service.url, "--at", THEN],
        word => vec![word],
    });
    let arguments: Vec<_> = arguments.collect();
    assert!(arguments.contains(&"--from"), "{command}");
    tool(&arguments).assert_code(0);
    assert_eq!(folder.read("standard.json"), genuine());
}
