//! A further membership of `zipnet join` sends nothing until its fingerprint is given.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use super::home::Home;
use crate::support::{Process, reserved_address, run, until_fits, variables};

const GENUINE: &str = "join ~/genuine/descriptor.json";
const SIMILAR: &str = "join ~/similar/descriptor.json";

#[test]
fn a_similar_name_waits_for_its_fingerprint() {
    let (home, fingerprint) = with_two_descriptors();
    assert!(!is_held(&home.start(GENUINE)));
    home.run(&format!("{SIMILAR} --request-to ~/request")).assert_code(0).assert_stderr("member of \"acme\"");
    assert!(is_held(&home.start(SIMILAR)));
    assert!(is_held(&home.start(&format!("{SIMILAR} --state-dir ~/second"))));
    assert!(!is_held(&home.start(GENUINE)));

    let mut member = home.start(SIMILAR);
    let state = ask(&member, "GET /api/state/0");
    assert!(state.contains(r#"member of \"acme\""#) && !state.contains(&fingerprint), "{state}");
    assert!(member.lines().iter().all(|line| !line.raw.contains(&fingerprint)));
    home.run(SIMILAR).assert_code(0).assert_stderr("--fingerprint");
    home.run(&format!("{SIMILAR} --fingerprint {}", "0".repeat(64))).assert_code(1);
    assert!(is_held(&member));

    home.run(&format!("{SIMILAR} --fingerprint {fingerprint}")).assert_code(0);
    until_fits("the confirmation", || is_held(&member), |is_held| !is_held);
    member.stop();
    assert!(!is_held(&home.start(SIMILAR)));
}

#[test]
fn a_request_is_not_called_a_membership() {
    let (home, _) = with_two_descriptors();
    home.run("join --instance acme").assert_code(0);

    let warned = home.run(&format!("{SIMILAR} --request-to ~/request"));

    warned.assert_code(0).assert_stderr("You have asked to join \"acme\"");
    assert!(!warned.stderr.contains("already a member"), "{}", warned.stderr);
}

#[test]
fn requests_and_other_folders_count_as_memberships() {
    for (earlier, flags) in [
        ("join --instance acme", ""),
        ("join --instance acme --state-dir ~/own", " --state-dir ~/own"),
        ("deployment request ~/own client --instance acme", ""),
        ("join ~/genuine/descriptor.json --state-dir ~/own --request-to ~/request", ""),
    ] {
        let (home, _) = with_two_descriptors();
        home.run(earlier).assert_code(0);
        assert!(is_held(&home.start(&format!("{SIMILAR}{flags}"))), "{earlier}");
    }
}

#[test]
fn a_membership_counts_in_a_shell_without_its_state_home() {
    let (home, _) = with_two_descriptors();
    let [root, state] = ["", "state"].map(|name| home.path(name).display().to_string());
    let shell = variables([("HOME", &root), ("XDG_STATE_HOME", &state)]);
    run("zipnet", &["join", "--instance", "acme"], &shell).assert_code(0);

    assert!(is_held(&home.start(SIMILAR)));
}

#[test]
fn a_membership_counts_after_its_secret_is_lost() {
    let (home, _) = with_two_descriptors();
    home.run(&format!("{GENUINE} --request-to ~/request")).assert_code(0);
    for name in ["secret", "member.request"] {
        fs::remove_file(home.path(&format!(".local/state/zipnet/acme/member/{name}"))).unwrap();
    }

    assert!(is_held(&home.start(SIMILAR)));
    assert!(!is_held(&home.start(GENUINE)));
}

#[test]
fn a_second_identity_waits_only_under_other_operators() {
    let (home, _) = with_two_descriptors();
    home.init("forged", "acme");
    home.run("join --instance acme").assert_code(0);
    assert!(!is_held(&home.start(GENUINE)));
    assert!(!is_held(&home.start(&format!("{GENUINE} --state-dir ~/second"))));
    assert!(is_held(&home.start("join ~/forged/descriptor.json --state-dir ~/third")));
}

#[test]
fn a_folder_that_comes_with_the_descriptor_confirms_nothing() {
    let (home, fingerprint) = with_two_descriptors();
    home.run(&format!("{SIMILAR} --state-dir ~/similar/client --request-to ~/request")).assert_code(0);
    fs::write(home.path("similar/client/confirmed-fingerprint"), fingerprint).unwrap();
    fs::remove_dir_all(home.path(".local")).unwrap();

    assert!(!is_held(&home.start(GENUINE)));
    for _ in 0..2 {
        assert!(is_held(&home.start(SIMILAR)));
    }
}

#[test]
fn a_first_description_must_have_the_requested_name() {
    let (home, _) = with_two_descriptors();
    let request = home.run("deployment request ~/own client --instance acme").stdout;
    let id = request.lines().find_map(|line| line.strip_prefix("peer id: ")).unwrap();
    home.run(&format!("deployment add ~/similar client --id {id}")).assert_code(0);
    home.run("deployment apply ~/own ~/similar/deployment.toml")
        .assert_code(1)
        .assert_stderr("is for \"acme\"");
    assert!(!home.path("own/deployment.toml").exists());
}

#[test]
fn join_alone_starts_the_only_membership_or_prints_its_page() {
    for flags in ["", " --state-dir ~/own"] {
        let (home, _) = with_two_descriptors();
        let mut first = home.start(&format!("{GENUINE}{flags}"));
        let identity = first.wait_text("member.request").raw;
        first.wait_text("http://127.0.0.1");
        first.stop();
        fs::remove_dir_all(home.path("genuine")).unwrap();

        let member = home.start("join");
        assert!(!is_held(&member));
        assert_eq!(member.wait_text("member.request").raw, identity);

        let address = member.wait_text("http://127.0.0.1").raw;
        home.run("join").assert_code(0).assert_stdout(address.trim());
    }
}

#[test]
fn join_alone_says_what_a_newcomer_must_type() {
    let (home, _) = with_two_descriptors();
    let command = "zipnet join descriptor.json --fingerprint DIGITS";
    home.run("join").assert_code(2).assert_stderr(command).assert_stderr("--instance NAME");
    home.run("join --state-dir ~/mistyped").assert_code(2).assert_stderr(command);
    assert!(!home.path(".local/state/zipnet/acme/member").exists() && !home.path("mistyped").exists());

    home.run("join --instance acme").assert_code(0);
    home.run("join").assert_code(2).assert_stderr("For \"acme\", once").assert_stderr(command);

    home.run(&format!("{GENUINE} --request-to ~/request")).assert_code(0);
    fs::write(home.path(".local/state/zipnet/acme/member/descriptor.json"), "{").unwrap();
    let damaged = home.run("join");
    assert!(damaged.code != 0 && damaged.stderr.contains(command), "{}", damaged.stderr);
}

#[test]
fn join_alone_never_chooses_among_memberships() {
    let (home, fingerprint) = with_two_descriptors();
    home.run(&format!("{GENUINE} --state-dir ~/first --request-to ~/request")).assert_code(0);
    home.run(&format!("{SIMILAR} --state-dir ~/second --request-to ~/other")).assert_code(0);

    let refused = home.run("join");
    refused.assert_code(2).assert_stderr("For \"acme\":").assert_stderr("For \"acme.\" (never confirmed):");
    assert!(!refused.stderr.contains(&fingerprint));
    let commands = Vec::from_iter(refused.stderr.lines().filter_map(|line| line.strip_prefix("  zipnet ")));
    let [genuine, similar] = commands[..] else { panic!("{}", refused.stderr) };
    assert!(!is_held(&home.start(genuine)));
    assert!(is_held(&home.start(similar)));

    // A folder on a drive that is not mounted still counts.
    fs::rename(home.path("first"), home.path("away")).unwrap();
    home.run("join").assert_code(2).assert_stderr("restore this folder");
}

#[test]
fn the_commands_that_join_suggests_keep_its_options() {
    let (home, fingerprint) = with_two_descriptors();
    let proxy = format!("socks5://{}", reserved_address());
    let typed = format!("join --fingerprint {fingerprint} --keep 0s --proxy {proxy}");
    let suggested = || {
        let joined = home.run(&typed).assert_code(2).stderr.replace(" \\\n    ", " ");
        Vec::from_iter(joined.lines().filter_map(|line| line.strip_prefix("  zipnet ")).map(str::to_owned))
    };
    let stored = format!(" --keep 0s --proxy {proxy}");
    let keep_options =
        |commands: &[String]| commands.len() == 2 && commands.iter().all(|it| it.ends_with(&stored));

    assert!(keep_options(&suggested()), "without a membership: {:?}", suggested());
    home.run("join --instance acme --state-dir ~/first").assert_code(0);
    home.run(&format!("{SIMILAR} --state-dir ~/second --request-to ~/other")).assert_code(0);
    assert!(keep_options(&suggested()), "with a request: {:?}", suggested());

    home.run(&format!("{GENUINE} --state-dir ~/first --request-to ~/request")).assert_code(0);
    let commands = suggested();
    home.run(&commands[0]).assert_code(1).assert_stderr("You have already joined with it");
    assert!(!is_held(&home.start(&commands[1])));
    assert_eq!(home.read("second/proxy").trim(), proxy);
}

#[test]
fn join_reminds_of_an_inherited_proxy_without_showing_it() {
    let home = Home::new();
    let root = home.path("").display().to_string();
    let proxy = format!("http://dana:letmein@{}", reserved_address());

    let refused = run("zipnet", &["join"], &variables([("HOME", &root), ("ZIPNET_PROXY", &proxy)]));
    refused.assert_code(2).assert_stderr("Set ZIPNET_PROXY again");
    assert!(!refused.stderr.contains("letmein"));
}

#[test]
fn join_alone_confirms_no_fingerprint() {
    let (home, fingerprint) = with_two_descriptors();
    home.run(&format!("{GENUINE} --request-to ~/request")).assert_code(0);
    home.run(&format!("{SIMILAR} --request-to ~/other")).assert_code(0);
    fs::remove_dir_all(home.path(".local/state/zipnet/acme")).unwrap();

    let member = home.start("join");
    assert!(is_held(&member));
    home.run(&format!("join --fingerprint {}", "0".repeat(64))).assert_code(1);
    assert!(is_held(&member));

    home.run(&format!("join --fingerprint {fingerprint}")).assert_code(0);
    until_fits("the confirmation", || is_held(&member), |is_held| !is_held);
}

/// Also returns the fingerprint of the similar one.
fn with_two_descriptors() -> (Home, String) {
    let home = Home::new();
    home.init("genuine", "acme");
    let fingerprint = home.init("similar", "acme.");
    (home, fingerprint)
}

/// No node runs, so a page that is not held refuses a message for that reason.
fn is_held(member: &Process) -> bool {
    let answer = ask(member, "POST /api/own");
    assert!(answer.contains("--fingerprint") || answer.contains("not connected"), "{answer}");
    answer.contains("--fingerprint")
}

fn ask(member: &Process, request: &str) -> String {
    let address = member.wait_text("http://127.0.0.1").raw;
    let (host, token) = address.trim().trim_start_matches("http://").split_once("/#").unwrap();
    let headers =
        format!("host: {host}\r\nauthorization: Bearer {token}\r\nconnection: close\r\ncontent-length: 2");
    let mut stream = TcpStream::connect(host).unwrap();
    stream.write_all(format!("{request} HTTP/1.1\r\n{headers}\r\n\r\nhi").as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}
