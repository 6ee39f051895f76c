//! The offline commands.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::json;
use tempfile::TempDir;

use super::Operator;
use crate::support::{NAME, run, variables};

fn peer(byte: &str) -> String {
    format!("{}@127.0.0.1:{byte}", byte.repeat(32))
}

/// Has `key`, its first statement `1`, and `descriptor`.
fn operator() -> (TempDir, Operator) {
    let scratch = tempfile::tempdir().unwrap();
    let operator = Operator(scratch.path().to_owned());
    operator.ok("keygen --to ./key");
    operator.ok(&format!(
        "sign --key ./key --instance {NAME} --servers {} --hints {} --to ./1",
        peer("11"),
        peer("99")
    ));
    operator.ok("create ./1 --to ./descriptor");
    (scratch, operator)
}

/// The command with these arguments, and the fingerprint of the first.
fn verify(operator: &Operator, arguments: &str) -> String {
    let shown = operator.ok(&format!("show {} --format json", arguments.split(' ').next().unwrap())).json();
    format!("verify {arguments} --fingerprint {}", shown["fingerprint"].as_str().unwrap())
}

#[test]
fn a_statement_follows_from_the_previous_one() {
    let (_scratch, operator) = operator();
    let (log, record) = ("33".repeat(32), "44".repeat(32));
    fs::write(operator.path("position"), format!("\u{feff}{log}:r9:{record}\r\n")).unwrap();
    operator
        .ok("sign --key ./key --ended-log ./position --to ./2")
        .assert_stderr("+ ended log 3333333333 at r9");
    // An outdated descriptor does not make the key repeat a number.
    let third = operator.ok(&format!("sign --key ./key --previous ./descriptor --servers {}", peer("22")));
    third.assert_stderr("- server 1111111111 127.0.0.1:11\n  + server 2222222222 127.0.0.1:22\n");
    let fields = third.json();
    assert_eq!((&fields["sequence"], &fields["servers"]), (&json!(3), &json!(["22".repeat(32)])));
    assert_eq!(
        fields["addresses"],
        json!({"22".repeat(32): "127.0.0.1:22", "99".repeat(32): "127.0.0.1:99"})
    );
    assert_eq!(fields["ended_logs"], json!({&log: {"round": 9, "record": record}}));
    operator.fails("sign --key ./key --sequence 3", "must be at least 4");

    let fingerprint =
        |file: &str| operator.ok(&format!("show {file} --format json")).json()["fingerprint"].clone();
    operator.ok("create ./2 --refresh ./descriptor --to ./refreshed");
    assert_eq!(fingerprint("./refreshed"), fingerprint("./descriptor"));
    let archiving = "create --refresh ./refreshed --archive http://127.0.0.1:1/other --to ./archived";
    operator.fails(archiving, "a private instance cannot name an archive");
    operator.ok(&format!("{archiving} --public --force"));
    operator.ok("show ./archived").assert_stdout("http://127.0.0.1:1/other");
    assert_ne!(fingerprint("./archived"), fingerprint("./descriptor"));
    let upper = fingerprint("./descriptor").as_str().unwrap().to_uppercase();
    operator.ok(&format!("verify ./refreshed ./1 --fingerprint {upper}")).assert_stdout("superseded by 2");
    operator.fails("create ./1 --to ./refreshed", "is not an earlier version");

    operator.ok(&format!("sign --key ./key --resign --remove {log} --to ./4")).assert_stderr("- ended log");
    operator.ok("show ./4").assert_stdout("this operator has resigned");
    operator.run("verify ./descriptor").assert_code(2).assert_stderr("pass that with --fingerprint");
    operator.fails(&verify(&operator, "./descriptor ./4"), "too many operators have resigned");
    operator.fails("sign --key ./key", "pass --servers, or --resign");
}

#[test]
fn an_error_names_its_cause_and_destroys_nothing() {
    let (_scratch, operator) = operator();
    let read = |name: &str| fs::read_to_string(operator.path(name)).unwrap();
    let write = |name: &str, text: &str| fs::write(operator.path(name), text).unwrap();
    let (key, descriptor) = (read("key"), read("descriptor"));
    assert_eq!(fs::metadata(operator.path("key")).unwrap().permissions().mode() & 0o777, 0o600);
    write("edited", &descriptor.replace("127.0.0.1:11", "127.0.0.1:12"));
    write("cut", &descriptor[..100]);
    write("weakened", &descriptor.replace("\"min_participants\": 2", "\"min_participants\": 1"));
    let stranger = operator.ok("keygen --to ./stranger").stdout;
    let fingerprint = operator.ok("show ./descriptor --format json").json()["fingerprint"].to_string();
    for (arguments, cause) in [
        ("keygen --to ./key", "never overwritten"),
        ("sign --key ./key --to ./key", "is not an earlier version"),
        ("create ./1 --min-participants 3 --to ./descriptor", "is not an earlier version"),
        ("sign --key ./1", "is not an operator key"),
        ("sign --key ./key --instance acme.other", "use a separate key for each instance"),
        ("sign --key ./key --ended-log ./cut", "neither a position nor a file"),
        (&format!("sign --key ./key --servers {}", "22".repeat(32)), "has no address"),
        (&format!("sign --key ./key --remove {}", "22".repeat(32)), "no such hint or log"),
        ("sign --key ./stranger --resign", "pass --previous, or --instance"),
        ("sign --key ./stranger --previous ./descriptor", "has no statement of this key"),
        (
            &format!("sign --key ./stranger --instance {NAME} --servers {}@127.0.0.1:1", stranger.trim()),
            "offline key",
        ),
        ("create ./1 ./1", "more than one statement"),
        ("create ./1 --min-operators 2", "min_operators must be between 1"),
        ("create ./1 --public --archive example", "http:// or https:// URL"),
        ("show ./missing", "No such file"),
        ("show ./key", "not a zipnet descriptor or statement"),
        ("show ./cut", "damaged or incomplete"),
        ("verify ./edited", "was changed after it was signed"),
        ("verify ./1", "not a zipnet descriptor, but a statement"),
        (
            &format!("verify ./weakened --fingerprint {}", fingerprint.trim_matches('"')),
            "different fingerprint, so do not use it.\nIts own starts with",
        ),
        ("publish ./descriptor --descriptor ./descriptor", "not a zipnet statement, but a descriptor"),
    ] {
        let ended = operator.run(arguments);
        assert!(!ended.assert_code(1).assert_stderr(cause).stderr.contains(&key[..16]), "{arguments}");
    }
    assert_eq!((read("key"), read("descriptor"), read("key.last")), (key, descriptor, read("1")));

    operator.ok(&format!("sign --key ./stranger --instance {NAME} --servers {} --to ./foreign", peer("22")));
    operator.fails("publish ./foreign --descriptor ./descriptor", "is not an operator in the descriptor");
    let environment = variables([("ZIPNET_DESCRIPTOR", &operator.path("edited"))]);
    run("client", &["check"], &environment).assert_code(78).assert_stderr("was changed after it was signed");
}

#[test]
fn an_edit_keeps_what_it_does_not_name_and_weakens_nothing_unless_it_is_forced() {
    let (_scratch, operator) = operator();
    let (key, archive) = ("77".repeat(32), "--archive http://127.0.0.1:1/a");
    operator.ok(&format!(
        "create ./1 --public --min-participants 10 --min-servers 1 {archive} --release-key {key} --require-countersignatures --to ./d"
    ));
    let shown = || operator.ok("create --refresh ./d").json();
    let mut expected = shown();
    operator
        .ok(&format!("create --refresh ./d --num-slots 32 --release-key {key} --to ./d"))
        .assert_stderr("64 -> 32");
    expected["parameters"]["num_slots"] = json!(32);
    assert_eq!(shown(), expected);

    operator.fails("sign --key ./key --previous ./d --resign --to ./2", "too many operators have resigned");
    operator.ok("sign --key ./key --resign --to ./2").assert_stderr("statement 2");
    for (edit, cause) in [
        ("--min-participants 9", "participant floor: 10 -> 9"),
        ("--no-attestation", "with countersignatures -> not required"),
        (&format!("--release-key {}", "78".repeat(32)), "release key"),
        ("--min-servers 2", "the statements name only 1"),
        ("./2", "too many operators have resigned"),
    ] {
        operator.fails(&format!("create --refresh ./d {edit} --to ./d"), cause);
        assert_eq!(shown(), expected);
        assert_ne!(
            operator.ok(&format!("create --refresh ./d {edit} --force")).assert_stderr(cause).json(),
            expected
        );
    }
}

#[test]
fn an_older_statement_neither_passes_for_nor_replaces_a_newer_one() {
    let (_scratch, operator) = operator();
    // A list as a node accepts it.
    operator.ok(&format!("sign --key ./key --servers {},,{}, --to ./2", peer("22"), peer("33")));
    operator.ok("create ./2 --refresh ./descriptor --to ./refreshed").assert_stderr("sequences: 2\n");
    operator
        .ok(&verify(&operator, "./refreshed --sequences 2"))
        .assert_stdout(&format!("pin: {}", "22".repeat(32)));
    operator.ok(&verify(&operator, "./refreshed --sequences 1"));
    operator.fails(&verify(&operator, "./descriptor --sequences 2"), "it has statement 1 of operator");
    operator.fails(&verify(&operator, "./descriptor --sequences 1.1"), "one number for each");

    fs::remove_file(operator.path("key.last")).unwrap();
    operator
        .ok(&format!("sign --key ./key --instance {NAME} --servers {} --to ./2", peer("44")))
        .assert_stderr("statement 3");
}

#[test]
fn publish_reports_that_no_node_answers() {
    let scratch = tempfile::tempdir().unwrap();
    let operator = Operator(scratch.path().to_owned());
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let server =
        format!("{}@{}", operator.ok("keygen --to ./server").stdout.trim(), silent.local_addr().unwrap());
    operator.ok("keygen --to ./key");
    operator.ok(&format!("sign --key ./key --instance {NAME} --servers {server} --to ./1"));
    operator.ok("create ./1 --to ./descriptor");
    operator.fails("publish ./1 --descriptor ./descriptor --within 200ms", "timed out: no node answered");
}

#[test]
fn version_1_of_descriptors_and_statements_opens() {
    let fixtures = Operator(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures"));
    let verified = fixtures.ok("verify ./descriptor-1.json ./statement-1.json --fingerprint 91262875664efbc7d2bf4fbcd64d70b0880b40ee819fda4761bb76489c598145");
    verified.assert_stdout("valid statement 2");
    for file in ["descriptor-1.json", "statement-1.json"] {
        let stored: serde_json::Value =
            serde_json::from_slice(&fs::read(fixtures.path(file)).unwrap()).unwrap();
        let shown = fixtures.ok(&format!("show ./{file} --format json")).json();
        assert!(stored.as_object().unwrap().iter().all(|(name, value)| shown[name] == *value), "{shown}");
        let human = fixtures.ok(&format!("show ./{file}")).stdout;
        assert!(human.lines().all(|line| line.len() <= 80), "{human}");
    }
}

#[test]
fn version_2_of_descriptors_opens() {
    let fixtures = Operator(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures"));
    fixtures
        .ok(&verify(&fixtures, "./descriptor-2.json ./statement-1.json"))
        .assert_stdout("valid statement 2");
    fixtures
        .ok("show ./descriptor-2.json")
        .assert_stdout("coded: 64-byte rows, messages of up to 10240 bytes");
    let stored: serde_json::Value =
        serde_json::from_slice(&fs::read(fixtures.path("descriptor-2.json")).unwrap()).unwrap();
    let shown = fixtures.ok("show ./descriptor-2.json --format json").json();
    assert!(stored.as_object().unwrap().iter().all(|(name, value)| shown[name] == *value), "{shown}");
}

#[test]
fn create_takes_the_round_parameters_from_flags_and_variables() {
    let (_scratch, operator) = operator();
    let slots = operator.ok("create ./1 --num-slots 8").json();
    assert_eq!(
        (&slots["format"], &slots["parameters"]["num_slots"]),
        (&json!("zipnet descriptor 4"), &json!(8))
    );
    assert_eq!(slots["client_settings"]["send_delay"], "3");
    assert_eq!(slots["client_settings"]["round_period"], "3s");
    operator.run("create ./1 --row-bytes 64").assert_code(78).assert_stderr("or set ZIPNET_LAYOUT=coded");

    let (statement, coded) = (operator.path("1"), operator.path("coded"));
    let environment = variables([("ZIPNET_LAYOUT", "coded"), ("ZIPNET_ROW_BYTES", "8")]);
    run("zipnet", &["descriptor", "create", &statement, "--row-bytes", "64", "--to", &coded], &environment)
        .assert_code(0);
    assert_eq!(
        operator.ok("create --refresh ./coded").json()["parameters"],
        json!({"layout": "coded", "row_bytes": 64, "max_message_bytes": 1024})
    );

    let environment = variables([("ZIPNET_DESCRIPTOR", &coded), ("ZIPNET_ROW_BYTES", "32")]);
    run("client", &["check"], &environment)
        .assert_code(78)
        .assert_stderr("ZIPNET_ROW_BYTES=32 is invalid: expected 64, as in the descriptor");
    run("client", &["config", "show"], &environment)
        .assert_stdout("# ZIPNET_LAYOUT: as in the descriptor\n")
        .assert_stdout("\nZIPNET_ROW_BYTES=32\n");
}
