//! The program `zipnet-tdx` as a process: its output and exit codes. The submodules cover its larger subcommands.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod collateral;
mod guest;
mod manifests;

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crate::support::kernel::Kernel;
use crate::support::{Ended, PATIENCE, run, variables};
use serde_json::Value;
use tempfile::TempDir;
use zipnet_tdx::date::Date;
use zipnet_tdx::measurement::{Measurement, ReportData};
use zipnet_tdx_mock::firmware::{image, sections};
use zipnet_tdx_mock::platform::{Build, Guest, Machine};
use zipnet_tdx_mock::vendor::Vendor;
use zipnet_transport::platform::service::Service;
use zipnet_transport::platform::{Platform, QuoteError, Way};

/// When the collateral of the real quote was current.
const THEN: &str = "2025-06-19T10:32:28Z";
pub(crate) const MR_TD: &str =
    "91eb2b44d141d4ece09f0c75c2c53d247a3c68edd7fafe8a3520c942a604a407de03ae6dc5f87f27428b2538873118b7";
const REPORT_DATA: &str = "9a9d48e7f6799642d3d1b34e1e5e1742d4bb02dd6ddd551862c1211d35c304f9\
    eca3efdbb481601c163cf52493d6e44aed55d51ec39b7e518fadb92c2b523f20";

pub(crate) fn tool(arguments: &[&str]) -> Ended {
    run("zipnet-tdx", arguments, &variables([]))
}

/// Runs a command that must succeed, and returns its output.
pub(crate) fn done(arguments: &[&str]) -> String {
    let Ended { code, stdout, stderr } = tool(arguments);
    assert_eq!((code, stderr.as_str()), (0, ""), "{arguments:?}: {stdout}");
    stdout
}

/// A file of a real quote.
pub(crate) fn real(name: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tdx/verifier/tests/data");
    folder.join(name).display().to_string()
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

/// A folder with a release key and a manifest that admits the image of the real quote.
struct Fixture {
    folder: TempDir,
    key: String,
}

impl Fixture {
    fn new() -> Self {
        let folder = TempDir::new().unwrap();
        let secret = folder.path().join("release.key");
        let key = done(&["manifest", "key", "--to", &text(&secret)]).trim().to_owned();
        let desk = Self { folder, key };
        let release = format!("v1={MR_TD}");
        let made = done(&[
            "manifest",
            "new",
            "--release",
            &release,
            "--not-before",
            "2025-01-01",
            "--not-after",
            "2026-01-01",
            "--at",
            "2025-01-01",
            "--evaluation-number-min",
            "17",
        ]);
        fs::write(desk.file("new.json"), made).unwrap();
        let signed = done(&["manifest", "sign", &desk.file("new.json"), "--secret-file", &text(&secret)]);
        fs::write(desk.file("signed.json"), signed).unwrap();
        desk
    }

    fn file(&self, name: &str) -> String {
        text(&self.folder.path().join(name))
    }

    /// Verifies the real quote against a manifest of this folder.
    fn verify(&self, manifest: &str, more: &[&str]) -> Ended {
        let (quote, collateral) = (real("v4_td10.quote.bin"), real("v4_td10.collateral.json"));
        let manifest = self.file(manifest);
        let asked =
            ["verify", &quote, "--collateral", &collateral, "--manifest", &manifest, "--key", &self.key];
        tool(&[&asked, more].concat())
    }
}

#[test]
fn firmware_is_measured_in_both_orders() {
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("firmware.fd");
    fs::write(&file, image(&sections())).unwrap();
    let out = done(&["measure", &text(&file)]);
    let lines: Vec<_> = out.lines().collect();
    assert_eq!(
        lines[..3],
        [
            "page-by-page  b260f27a831eed46d651e07d8277789ef45f6726467e96d59af4b33203da03c3b43cfd25969c9c568649fc5a444b32a9",
            "adds-first    aab441501656564d844e3211f0d93e4515c8ae39933e8e71e8f2fbb84fd3e3cb56713630f4e3a9cca0d3776aaf03a870",
            "  BFV              0x2000 bytes at  0xffffe000  measured",
        ]
    );
    let value: Value = serde_json::from_str(&done(&["measure", &text(&file), "--format", "json"])).unwrap();
    assert!(lines[0].ends_with(value["mr_td"]["page-by-page"].as_str().unwrap()));
    assert!(lines[1].ends_with(value["mr_td"]["adds-first"].as_str().unwrap()));
    assert_eq!(value["sections"].as_array().unwrap().len(), 5);
    fs::write(&file, "no firmware").unwrap();
    let said = tool(&["measure", &text(&file)]);
    assert_eq!((said.code, said.stdout.as_str()), (65, ""));
    said.assert_stderr("failed to read the firmware: no TDVF metadata in it");
}

#[test]
fn a_real_quote_is_judged() {
    let desk = Fixture::new();
    let bound = ["--report-data", REPORT_DATA, "--at", THEN];
    let said = desk.verify("signed.json", &bound);
    assert_eq!((said.code, said.stderr.as_str()), (0, ""), "{}", said.stdout);
    assert!(said.stdout.starts_with(&format!("attested: v1 on {THEN}, until 2025-07-")), "{}", said.stdout);
    let value = desk.verify("signed.json", &[&bound[..], &["--format", "json"]].concat()).json();
    assert_eq!(
        (&value["verdict"], &value["quote"]["mr_td"]),
        (&Value::from("attested"), &Value::from(MR_TD))
    );

    // `--any-process` warns that the quote is bound to no process.
    let said = desk.verify("signed.json", &["--any-process", "--at", THEN]);
    said.assert_code(0).assert_stderr("any node could present this quote");
    assert!(said.stdout.starts_with("released: v1 on "), "{}", said.stdout);

    let zeros = "00".repeat(32);
    let another = ["--instance", "acme.mainnet", "--peer", &zeros, "--boot-key", &zeros, "--at", THEN];
    for (manifest, more, reason) in [
        ("signed.json", &another[..], "report-data"),
        ("signed.json", &["--any-process"], "collateral-expired"),
        ("signed.json", &["--any-process", "--at", "2025-06-01"], "collateral-from-the-future"),
        ("signed.json", &["--any-process", "--at", THEN, "--floor", "2025-06-20"], "clock-turned-back"),
        ("new.json", &bound, "manifest-unsigned"),
    ] {
        let said = desk.verify(manifest, more);
        assert_eq!((said.code, said.stderr.as_str()), (1, ""), "{reason}: {}", said.stdout);
        assert!(
            said.stdout.starts_with(&format!("refused: {reason}\n  have    ")),
            "{reason}: {}",
            said.stdout
        );
        said.assert_stdout("\n  need    ").assert_stdout("\n  remedy  ");
        let value = desk.verify(manifest, &[more, &["--format", "json"]].concat()).json();
        assert_eq!(value["refused"]["reason"], reason);
    }
    let said = desk.verify("missing.json", &bound);
    said.assert_code(65).assert_stderr("failed to read ").assert_stderr("missing.json");
    // One of the flags that choose the report data is required.
    assert_eq!(desk.verify("signed.json", &["--at", THEN]).code, 78);
    // These would look as if the quote had been bound to that peer.
    for unused in ["--peer", "--boot-key"] {
        let said = desk.verify("signed.json", &["--any-process", "--at", THEN, unused, &zeros]);
        assert_ne!(said.code, 0, "{unused}: {}", said.stdout);
        said.assert_stderr(unused);
    }
    assert_eq!(desk.verify("signed.json", &["--any-process", "--att", THEN]).code, 64);
    assert_eq!(desk.verify("signed.json", &["--any-process", "--at", "now"]).code, 78);
}

#[test]
fn a_quote_is_shown_as_unverified() {
    let quote = real("v4_td10.quote.bin");
    let out = done(&["quote", "show", &quote]);
    assert!(out.lines().all(|line| line.len() <= 80), "{out}");
    let mr_td = format!("\nMR_TD        {}\n             {}\nRTMR0 ", &MR_TD[..48], &MR_TD[48..]);
    for part in [&mr_td, "\nFMSPC        b0c06f000000\n", " sept-ve-disable\n", "\nNothing was verified"] {
        assert!(out.contains(part), "{part} is not in {out}");
    }
    let shown = tool(&["quote", "show", &quote, "--format", "json"]).json();
    let verified =
        Fixture::new().verify("signed.json", &["--any-process", "--at", THEN, "--format", "json"]).json();
    for name in ["mr_td", "rtmr", "report_data", "fmspc", "platform"] {
        assert!(!shown[name].is_null() && shown[name] == verified["quote"][name], "{name}: {shown}");
    }
    assert_eq!((&shown["verified"], &shown["version"]), (&false.into(), &4.into()));
}

#[test]
fn quotes_are_read_as_editors_save_them() {
    let (binary, collateral) = (real("v4_td10.quote.bin"), real("v4_td10.collateral.json"));
    let folder = TempDir::new().unwrap();
    let file = text(&folder.path().join("quote.txt"));
    let saved = format!("\u{feff}{{\"quote\": \"0x{}\"}}\r\n", hex::encode(fs::read(&binary).unwrap()));
    let utf16 = |unit: fn(u16) -> [u8; 2]| saved.encode_utf16().flat_map(unit).collect::<Vec<_>>();
    for content in [saved.as_bytes(), &utf16(u16::to_le_bytes), &utf16(u16::to_be_bytes)] {
        fs::write(&file, content).unwrap();
        assert_eq!(done(&["quote", "show", &file]), done(&["quote", "show", &binary]));
        assert!(done(&["tcb-status", &file, "--collateral", &collateral, "--at", THEN]).contains("UpToDate"));
    }
    for (content, reason) in [("<html>", "not valid hex, base64 or JSON"), ("0400", "quote-unreadable")] {
        fs::write(&file, content).unwrap();
        tool(&["quote", "show", &file]).assert_code(65).assert_stderr(reason);
    }
}

#[test]
fn a_manifest_is_made_signed_shown_and_checked() {
    let desk = Fixture::new();
    let secret = desk.file("release.key");
    assert_eq!(fs::metadata(&secret).unwrap().permissions().mode() & 0o777, 0o600);
    let again = tool(&["manifest", "key", "--to", &secret]);
    assert_eq!(again.code, 65, "a key is not written over");

    let signed = desk.file("signed.json");
    let out = done(&["manifest", "check", &signed, "--key", &desk.key, "--at", THEN]);
    assert_eq!(out, format!("manifest 1 is signed by {}, and admits v1\n", desk.key));
    let future = desk.file("future.json");
    fs::write(&future, done(&["manifest", "new", "--from", &signed, "--at", "2999-01-01"])).unwrap();
    fs::write(&future, done(&["manifest", "sign", &future, "--secret-file", &secret])).unwrap();
    let early = tool(&["manifest", "check", &future, "--key", &desk.key]);
    early.assert_code(1).assert_stdout("before its issue time");
    let out = done(&["manifest", "show", &signed, "--at", "2025-12-31"]);
    assert!(
        out.starts_with(&format!("manifest 1 of 2025-01-01T00:00:00Z, signed by {}\n", desk.key)),
        "{out}"
    );
    assert!(out.contains("  admitted  v1, until 2026-01-01T00:00:00Z, 24 h\n"), "{out}");
    let retired = done(&["manifest", "show", &signed, "--at", "2026-02-01", "--format", "json"]);
    let value: Value = serde_json::from_str(&retired).unwrap();
    assert_eq!(value["releases"][0]["standing"], "retired");

    // The next manifest inherits the content of the previous one.
    let release = format!("v2={}", "2".repeat(96));
    let next = done(&[
        "manifest",
        "new",
        "--from",
        &signed,
        "--release",
        &release,
        "--not-before",
        "2025-06-01",
        "--not-after",
        "2026-06-01",
    ]);
    fs::write(desk.file("next.json"), &next).unwrap();
    let next = done(&["manifest", "sign", &desk.file("next.json"), "--secret-file", &secret]);
    fs::write(desk.file("next.json"), &next).unwrap();
    let both =
        ["manifest", "check", &desk.file("next.json"), "--key", &desk.key, "--after", &signed, "--at", THEN];
    assert_eq!(done(&both), format!("manifest 2 is signed by {}, and admits v1, v2\n", desk.key));

    // Listing an image again extends its validity, and does not duplicate it.
    let dates = ["--not-before", "2025-06-01", "--not-after", "2027-06-01"];
    let longer = [&["manifest", "new", "--from", &desk.file("next.json"), "--release", &release], &dates[..]];
    let value: Value = serde_json::from_str(&done(&longer.concat())).unwrap();
    assert_eq!(value["releases"].as_array().unwrap().len(), 2);
    assert_eq!(value["releases"][1]["not_after"], "2027-06-01T00:00:00Z");

    let changed = desk.file("changed.json");
    fs::write(&changed, next.replace("2026-06-01", "2036-06-01")).unwrap();
    let out = done(&["manifest", "show", &changed]);
    assert!(out.contains("NOT signed by"), "{out}");
    let stranger = "ab".repeat(32);
    for (arguments, sentence) in [
        (vec![&changed, "--key", &desk.key], "refused: manifest-signature"),
        (vec![&signed, "--key", &stranger], "refused: manifest-key"),
        (
            vec![&signed, "--key", &desk.key, "--after", &desk.file("next.json")],
            "number 1 is not greater than 2",
        ),
        (
            vec![&signed, "--key", &desk.key, "--at", "2027-01-01"],
            "admits no release on 2027-01-01T00:00:00Z",
        ),
    ] {
        tool(&[&["manifest", "check"], &arguments[..]].concat()).assert_stdout(sentence).assert_code(1);
    }
    fs::write(&changed, next.replace("releases", "release")).unwrap();
    tool(&["manifest", "show", &changed])
        .assert_code(65)
        .assert_stderr("failed to read the manifest: unknown field `release`");
    // The secret is never echoed, even if it is invalid.
    fs::write(&secret, "nobody may read this").unwrap();
    let said = tool(&["manifest", "sign", &signed, "--secret-file", &secret]);
    assert_eq!(said.code, 65);
    assert!(!said.stderr.contains("nobody may"), "{}", said.stderr);
}

#[test]
fn collateral_says_until_when_it_holds() {
    let file = real("v4_td10.collateral.json");
    for (at, code, word) in [
        (THEN, 0, "  OK       TCB info "),
        ("2025-07-10", 1, "  SOON     TCB info "),
        ("2025-07-20", 2, "  EXPIRED  TCB info "),
    ] {
        let said = tool(&["collateral", &file, "--at", at]);
        assert_eq!((said.code, said.stderr.as_str()), (code, ""), "{at}: {}", said.stdout);
        assert!(said.stdout.contains(word), "{at}: {}", said.stdout);
    }
    let value = tool(&["collateral", &file, "--at", "2025-07-10", "--format", "json"]).json();
    assert_eq!(
        (&value["standing"], &value["collateral"][0]["fmspc"]),
        (&"SOON".into(), &"b0c06f000000".into())
    );
    assert_eq!(value["collateral"][0]["parts"].as_array().unwrap().len(), 7);
    assert_eq!(tool(&["collateral", &real("v4_td10.quote.bin")]).code, 65);
}

#[test]
fn real_platforms_stand_as_intel_says() {
    let (quote, collateral) = (real("v4_td10.quote.bin"), real("v4_td10.collateral.json"));
    let out = done(&["tcb-status", &quote, "--collateral", &collateral, "--at", THEN]);
    assert!(out.ends_with("  standard  UpToDate, evaluation number 17\n"), "{out}");
    let old = [real("v5_td15_azure_outdated.quote.bin"), real("v5_td15_azure_outdated.collateral.json")];
    let asked = ["tcb-status", &old[0], "--collateral", &old[1], "--at", "2026-02-20T12:00:00Z"];
    tool(&asked)
        .assert_code(2)
        .assert_stdout("  standard  refused: tcb-below-every-level\n")
        .assert_stdout("remedy: update BIOS, microcode and TDX module");
    let value = tool(&[&asked[..], &["--format", "json"]].concat()).json();
    assert_eq!(value["quotes"][0]["standard"]["told"]["refused"]["reason"], "tcb-below-every-level");

    // The manifest requires a higher evaluation number than the collateral has.
    let desk = Fixture::new();
    let more = desk.file("more.json");
    fs::write(&more, done(&["manifest", "new", "--at", "2025-01-01", "--evaluation-number-min", "18"]))
        .unwrap();
    fs::write(&more, done(&["manifest", "sign", &more, "--secret-file", &desk.file("release.key")])).unwrap();
    let said = tool(&[
        "tcb-status",
        &quote,
        "--collateral",
        &collateral,
        "--manifest",
        &more,
        "--key",
        &desk.key,
        "--at",
        THEN,
    ]);
    said.assert_code(2).assert_stdout("does not accept it: evaluation-number");
}

fn quote(report_data: &ReportData) -> Vec<u8> {
    let vendor = Vendor::new(b"kernel", Date(1_767_225_600));
    Machine::new(&vendor, "machine", Build::default()).quote(&Guest::new(Measurement([1; 48])), report_data)
}

/// A platform with this kernel and this service socket, whose processor's report has the requested report data.
fn platform(root: &Path, socket: &Path) -> Platform {
    let report = |_: &Path, asked: &ReportData| {
        let mut report = [0; 1024];
        report[128..192].copy_from_slice(&asked.0);
        Ok(report)
    };
    Platform { root: root.to_owned(), service: Service::Unix(socket.to_owned()), report }
}

const WITHIN: Duration = PATIENCE;

/// How the kernel answers a request.
type Serve = fn(&ReportData) -> Vec<u8>;

#[test]
fn a_quote_is_taken_from_the_kernel() {
    let asked = ReportData([5; 64]);
    let take = |kernel: &Kernel, within| {
        platform(kernel.root.path(), Path::new("/no/service")).quote(&asked, within)
    };
    let kernel = Kernel::start("tdx_guest", "1", quote);
    assert_eq!(take(&kernel, WITHIN).unwrap(), (quote(&asked), Way::Kernel));
    assert!(kernel.entries().is_empty(), "the entry was put away");

    let wrong: [(&str, &str, Serve, &str); 5] = [
        ("sev_guest", "1", quote, "the platform is \"sev_guest\" and not tdx_guest"),
        ("tdx_guest", "1", |_| vec![], "the quote is empty"),
        ("tdx_guest", "2", quote, "another process is using the configfs entry: its generation is 2"),
        ("tdx_guest", "1", |_| quote(&ReportData([6; 64])), "its report data is different"),
        ("tdx_guest", "1", |_| vec![1; 100], "the response is not the requested quote: quote-unreadable"),
    ];
    for (provider, generation, serve, sentence) in wrong {
        let kernel = Kernel::start(provider, generation, serve);
        let reason = take(&kernel, WITHIN).unwrap_err().to_string();
        assert!(reason.contains(sentence), "{sentence}: {reason}");
        assert!(kernel.entries().is_empty(), "{sentence}: the entry was put away");
    }
    let (holding, released) = mpsc::channel::<()>();
    let slow = Kernel::start("tdx_guest", "1", move |asked| {
        released.recv_timeout(PATIENCE).unwrap_or_default();
        quote(asked)
    });
    let late = take(&slow, Duration::from_millis(100)).unwrap_err();
    drop(holding);
    assert!(matches!(late, QuoteError::Late(_)), "{late}");
    let nothing = TempDir::new().unwrap();
    let reason = platform(nothing.path(), Path::new("/no/service")).quote(&asked, WITHIN).unwrap_err();
    assert!(matches!(reason, QuoteError::NoReports(_)), "{reason}");
}

/// What is done to an answer before it is sent.
type Alter = fn(&mut Vec<u8>);

/// Answers one request as Intel's service does.
fn serve(listener: &UnixListener, alter: Alter) {
    let (mut stream, _) = listener.accept().unwrap();
    let mut request = [0; 4 + 24 + 1024];
    stream.read_exact(&mut request).unwrap();
    let word = |bytes: &[u8]| u32::from_le_bytes(bytes.try_into().unwrap());
    assert_eq!(request[..4], 1048_u32.to_be_bytes());
    assert_eq!(request[4..8], [1, 0, 1, 0]);
    let words: Vec<u32> = request[8..28].chunks(4).map(word).collect();
    assert_eq!(words, [0, 1048, 0, 1024, 0]);
    let quote = quote(&ReportData(request[28 + 128..][..64].try_into().unwrap()));
    let len = 24 + quote.len() as u32;
    let mut answer = vec![1, 0, 1, 0];
    for word in [1, len, 0, 0, quote.len() as u32] {
        answer.extend(word.to_le_bytes());
    }
    answer.extend(quote);
    alter(&mut answer);
    let len = answer.len() as u32;
    // The client may have closed the connection.
    drop(stream.write_all(&[&len.to_be_bytes()[..], &answer].concat()));
}

#[test]
fn a_quote_comes_straight_from_the_service_and_else_from_the_kernel() {
    let asked = ReportData([7; 64]);
    let kernel = Kernel::start("tdx_guest", "1", quote);
    let socket = kernel.root.path().join("qgs.socket");
    let listener = UnixListener::bind(&socket).unwrap();
    let platform = platform(kernel.root.path(), &socket);
    let alterations: [(Alter, Option<&str>); 8] = [
        (|_| {}, None),
        (|answer| answer[12] = 5, Some("the quote service refuses with error 0x5")),
        (|answer| answer[0] = 2, Some("an answer of version [2, 0, 1, 0] and type 1")),
        (|answer| answer[4] = 3, Some("an answer of version [1, 0, 1, 0] and type 3")),
        (|answer| answer[16] = 1, Some("an answer with inconsistent lengths")),
        (|answer| answer.truncate(answer.len() - 1), Some("an answer with inconsistent lengths")),
        (|answer| answer.truncate(20), Some("an answer of 20 bytes")),
        (|answer| answer.resize(40_000, 0), Some("an answer of 40000 bytes")),
    ];
    for (alter, sentence) in alterations {
        thread::scope(|scope| {
            scope.spawn(|| serve(&listener, alter));
            let said = platform.service.quote(&(platform.report)(Path::new(""), &asked).unwrap(), WITHIN);
            match (said, sentence) {
                (Ok(taken), None) => assert_eq!(taken, quote(&asked)),
                (Err(reason), Some(sentence)) => assert!(reason.to_string().contains(sentence), "{reason}"),
                (said, _) => panic!("{sentence:?}: {said:?}"),
            }
        });
        thread::scope(|scope| {
            scope.spawn(|| serve(&listener, alter));
            let way = if sentence.is_none() { Way::Service } else { Way::Kernel };
            assert_eq!(platform.quote(&asked, WITHIN).unwrap(), (quote(&asked), way), "{sentence:?}");
        });
    }
    // A quote with other report data is rejected, and a silent service times out.
    let other = |_: &Path, _: &ReportData| Ok([0; 1024]);
    thread::scope(|scope| {
        scope.spawn(|| serve(&listener, |_| {}));
        let platform = Platform { report: other, ..platform.clone() };
        assert_eq!(platform.quote(&asked, WITHIN).unwrap().1, Way::Kernel);
    });
    // The service gets a third of the time.
    assert_eq!(platform.quote(&asked, Duration::from_secs(12)).unwrap().1, Way::Kernel);
    assert!(kernel.entries().is_empty(), "the entries were put away");
}

#[test]
fn a_doctor_says_what_is_missing() {
    let kernel = Kernel::start("tdx_guest", "1", quote);
    let root = text(kernel.root.path());
    fs::create_dir_all(kernel.root.path().join("dev")).unwrap();
    let socket = kernel.root.path().join("qgs.socket");
    let service = format!("unix:{}", socket.display());
    let saved = text(&kernel.root.path().join("quote.bin"));
    let guest = ["doctor", "guest", "--root", &root, "--quote-service", &service, "--save", &saved];

    tool(&guest)
        .assert_code(1)
        .assert_stdout("MISSING  device ")
        .assert_stdout("ok       test quote ")
        .assert_stdout(" bytes, through the kernel\n")
        .assert_stdout("warning  quote service ");

    assert_eq!(fs::read(&saved).unwrap(), quote(&ReportData([0; 64])));
    let report = tool(&[&guest[..], &["--format", "json"]].concat()).json();
    assert_eq!(report["quote"], hex::encode(fs::read(&saved).unwrap()));
    fs::write(kernel.root.path().join("dev/tdx_guest"), "").unwrap();
    let listening = UnixListener::bind(&socket).unwrap();
    let said = tool(&guest);
    assert_eq!((said.code, said.stderr.as_str()), (0, ""), "{}", said.stdout);
    assert_eq!(said.stdout.lines().filter(|line| line.starts_with("ok ")).count(), 4, "{}", said.stdout);

    let host = ["doctor", "host", "--root", &root, "--quote-service", &service, "--format", "json"];
    let said = tool(&host);
    assert_eq!(said.code, 1);
    let value = said.json();
    assert_eq!((&value["ok"], &value["findings"][0]["what"]), (&Value::from(false), &Value::from("kernel")));
    let parameters = kernel.root.path().join("sys/module/kvm_intel/parameters");
    fs::create_dir_all(&parameters).unwrap();
    fs::write(parameters.join("tdx"), "N\n").unwrap();
    for name in ["sgx_enclave", "sgx_provision"] {
        fs::write(kernel.root.path().join("dev").join(name), "").unwrap();
    }
    tool(&host).assert_code(1).assert_stdout("KVM cannot start TDX guests");
    fs::write(parameters.join("tdx"), "Y\n").unwrap();
    assert_eq!(tool(&host).code, 0);
    // A child that another test is spawning may still hold the listener.
    drop(listening);
    fs::remove_file(&socket).unwrap();
    tool(&host).assert_code(1).assert_stdout("start qgsd on the host");
}
