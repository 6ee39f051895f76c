//! Which descriptors `zipnet join` accepts, and which membership it starts.

use std::fs;

use super::home::Home;
use crate::support::{reserved_address, run, variables};

const GENUINE: &str = "join ~/genuine/descriptor.json";
const SIMILAR: &str = "join ~/similar/descriptor.json";
const FOLDER: &str = ".local/state/zipnet/acme/member";

#[test]
fn every_first_descriptor_needs_its_fingerprint() {
    for (earlier, flags) in [
        ("build-info", ""),
        ("join --instance acme", ""),
        ("join --instance acme --state-dir ~/own", " --state-dir ~/own"),
        ("deployment request ~/own client --instance acme", " --state-dir ~/own/client"),
        ("build-info", " --state-dir ~/genuine/client-1"),
    ] {
        let (home, [genuine, _]) = with_two_descriptors();
        home.run(earlier).assert_code(0);

        let command = format!("{GENUINE}{flags} --request-to ~/request");
        let refused = home.run(&command);
        refused.assert_code(2).assert_stderr("repeat this command with --fingerprint");
        assert!(!refused.stderr.contains(&genuine) && !home.path("request").exists(), "{earlier}");

        home.run(&format!("{command} --fingerprint {genuine}")).assert_code(0);
        home.run(&command).assert_code(0);
    }
}

#[test]
fn a_membership_is_no_consent_to_a_similar_name_or_another_folder() {
    let (home, [genuine, _]) = with_two_descriptors();
    home.run(&joins(GENUINE, &genuine)).assert_code(0);

    for command in [SIMILAR, &format!("{GENUINE} --state-dir ~/second")] {
        home.run(command).assert_code(2).assert_stderr("--fingerprint");
    }
    home.run(&joins(SIMILAR, &genuine)).assert_code(1);
    assert!(!home.path("second").exists());
}

#[test]
fn a_folder_that_comes_with_the_descriptor_confirms_nothing() {
    let (home, [_, similar]) = with_two_descriptors();
    home.run(&format!("{} --state-dir ~/similar/client", joins(SIMILAR, &similar))).assert_code(0);
    fs::remove_dir_all(home.path(".local")).unwrap();

    for _ in 0..2 {
        home.run(SIMILAR).assert_code(2).assert_stderr("--fingerprint");
    }
}

#[test]
fn a_membership_that_was_never_confirmed_stays_so_through_its_upgrade() {
    let (home, [genuine, _]) = with_two_descriptors();
    home.run(&joins(GENUINE, &genuine)).assert_code(0);
    fs::remove_file(home.path(&format!("{FOLDER}/.version"))).unwrap();
    fs::write(home.path(&format!("{FOLDER}/confirmed-fingerprint")), "").unwrap();

    home.run("join").assert_code(2).assert_stderr("--fingerprint");
    home.run("join --instance acme --keep 1d").assert_code(0);
    home.run(GENUINE).assert_code(2).assert_stderr("--fingerprint");

    home.run(&joins(GENUINE, &genuine)).assert_code(0);
    home.start("join").wait_text("http://127.0.0.1");
}

#[test]
fn a_new_membership_inherits_how_long_messages_stay() {
    let (home, [genuine, similar]) = with_two_descriptors();
    home.run(&format!("{} --keep 0s", joins(GENUINE, &genuine))).assert_code(0);

    home.run(&format!("{} --state-dir ~/second", joins(SIMILAR, &similar))).assert_code(0);
    assert_eq!(home.read("second/keep"), home.read(&format!("{FOLDER}/keep")));
}

#[test]
fn an_unclear_period_is_an_error_and_stays_as_it_is() {
    let (home, [genuine, _]) = with_two_descriptors();
    home.run(&format!("{} --keep 30M", joins(GENUINE, &genuine))).assert_code(78).assert_stderr("ambiguous");
    home.run(&joins(GENUINE, &genuine)).assert_code(0);

    let file = format!("{FOLDER}/keep");
    for text in ["90D", "90", "forever", "30M"] {
        fs::write(home.path(&file), text).unwrap();
        home.run("join").assert_code(78).assert_stderr("pass --keep once");
        assert_eq!(home.read(&file), text);
    }
    home.run(&format!("{} --keep 90d", joins(GENUINE, &genuine))).assert_code(0);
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
        let (home, [genuine, _]) = with_two_descriptors();
        let mut first = home.start(&format!("{GENUINE}{flags} --fingerprint {genuine}"));
        let identity = first.wait_text("member.request").raw;
        first.wait_text("http://127.0.0.1");
        first.stop();
        fs::remove_dir_all(home.path("genuine")).unwrap();

        let member = home.start("join");
        assert_eq!(member.wait_text("member.request").raw, identity);

        let address = member.wait_text("http://127.0.0.1").raw;
        home.run("join").assert_code(0).assert_stdout(address.trim());
    }
}

#[test]
fn join_alone_says_what_a_newcomer_must_type() {
    let (home, [genuine, _]) = with_two_descriptors();
    let command = "zipnet join descriptor.json --fingerprint DIGITS";
    home.run("join").assert_code(2).assert_stderr(command).assert_stderr("--instance NAME");
    home.run("join --state-dir ~/mistyped").assert_code(2).assert_stderr(command);
    assert!(!home.path(".local/state/zipnet/acme/member").exists() && !home.path("mistyped").exists());

    home.run("join --instance acme").assert_code(0);
    home.run("join").assert_code(2).assert_stderr("For \"acme\", once").assert_stderr(command);

    home.run(&joins(GENUINE, &genuine)).assert_code(0);
    fs::write(home.path(".local/state/zipnet/acme/member/descriptor.json"), "{").unwrap();
    let damaged = home.run("join");
    assert!(damaged.code != 0 && damaged.stderr.contains(command), "{}", damaged.stderr);
}

#[test]
fn join_alone_never_chooses_among_memberships() {
    let (home, [genuine, fingerprint]) = with_two_descriptors();
    home.run(&format!("{} --state-dir ~/first", joins(GENUINE, &genuine))).assert_code(0);
    home.run(&format!("{SIMILAR} --state-dir ~/second --request-to ~/other --fingerprint {fingerprint}"))
        .assert_code(0);

    let refused = home.run("join");
    refused.assert_code(2).assert_stderr("For \"acme\":").assert_stderr("For \"acme.\":");
    assert!(!refused.stderr.contains(&fingerprint));
    let commands = Vec::from_iter(refused.stderr.lines().filter_map(|line| line.strip_prefix("  zipnet ")));
    let [first, second] = commands[..] else { panic!("{}", refused.stderr) };
    home.start(first).wait_text("first/member.request");
    home.start(second).wait_text("second/member.request");

    // A folder on a drive that is not mounted still counts.
    fs::rename(home.path("first"), home.path("away")).unwrap();
    home.run("join").assert_code(2).assert_stderr("restore this folder");
}

#[test]
fn the_commands_that_join_suggests_keep_its_options() {
    let (home, [genuine, fingerprint]) = with_two_descriptors();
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
    home.run(&format!("{SIMILAR} --state-dir ~/second --request-to ~/other --fingerprint {fingerprint}"))
        .assert_code(0);
    assert!(keep_options(&suggested()), "with a request: {:?}", suggested());

    home.run(&format!("{} --state-dir ~/first", joins(GENUINE, &genuine))).assert_code(0);
    let commands = suggested();
    home.run(&commands[0]).assert_code(1).assert_stderr("You have already joined with it");
    home.start(&commands[1]).wait_text("http://127.0.0.1");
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

/// Also returns the fingerprints of the genuine and the similar one.
fn with_two_descriptors() -> (Home, [String; 2]) {
    let home = Home::new();
    let fingerprints = [home.init("genuine", "acme"), home.init("similar", "acme.")];
    (home, fingerprints)
}

/// A command that stores a membership, and exits.
fn joins(command: &str, fingerprint: &str) -> String {
    format!("{command} --fingerprint {fingerprint} --request-to ~/{}.request", &fingerprint[..8])
}
