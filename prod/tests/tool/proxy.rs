//! A proxy is never dropped by mistake, and its password is never shown.

use std::fs;

use super::home::Home;
use crate::support::{Process, reserved_address, run, variables};

const JOIN: &str = "join ~/group/descriptor.json";
const STORED: &str = ".local/state/zipnet-proxy";
const COPY: &str = ".local/state/zipnet/acme/member/proxy";
const WITH_PASSWORD: &str = "socks5://me:hunter2@127.0.0.1:1";

/// A user who has asked to join through a proxy, and that proxy's URL. Nothing listens there.
fn with_proxy() -> (Home, String) {
    let (home, proxy) = (Home::new(), format!("socks5://{}", reserved_address()));
    let fingerprint = home.init("group", "acme");
    home.run(&format!("{JOIN} --fingerprint {fingerprint} --request-to ~/request --proxy {proxy}"))
        .assert_code(0)
        .assert_stdout(&proxy);
    (home, proxy)
}

#[test]
fn a_member_keeps_its_proxy_until_it_names_another() {
    let (home, proxy) = with_proxy();
    let mut member = home.start("join");
    member.wait_text(&format!("the proxy {proxy} does not answer"));
    home.run(&format!("join --proxy {proxy}")).assert_code(0);
    home.run("join --proxy none").assert_code(1).assert_stderr("stop it first");
    member.stop();

    for damaged in ["", "socks4://proxy.example:1\n"] {
        fs::write(home.path(STORED), damaged).unwrap();
        home.run("join").assert_code(78).assert_stderr("zipnet-proxy");
    }
    home.run(&format!("{JOIN} --request-to ~/request --proxy none")).assert_code(0);
    assert!(!home.path(STORED).exists() && !home.path(COPY).exists());
}

#[test]
fn the_choice_belongs_to_the_account() {
    let (home, proxy) = with_proxy();
    let fingerprint = home.init("other", "acme.v2");
    let uses_proxy =
        |command: &str| home.start(command).wait_text(&format!("the proxy {proxy} does not answer"));
    uses_proxy(&format!("join ~/other/descriptor.json --fingerprint {fingerprint}"));
    uses_proxy("tail --descriptor ~/other/descriptor.json --secret-file ~/other/client-1/secret");

    home.run("join --instance acme.v2 --proxy none").assert_code(0);
    assert!(!home.path(STORED).exists() && !home.path(COPY).exists());
}

#[test]
fn a_folder_brings_its_proxy_to_another_account() {
    let (home, proxy) = with_proxy();
    fs::remove_file(home.path(STORED)).unwrap();

    home.start("join").wait_text(&format!("the proxy {proxy} does not answer"));
    assert_eq!(home.read(STORED).trim(), proxy);
}

#[test]
fn a_shells_proxy_is_stored_and_never_overruled_silently() {
    let home = Home::new();
    let fingerprint = home.init("group", "acme");
    let [first, second] = [(); 2].map(|()| format!("socks5://{}", reserved_address()));
    let root = home.path("").display().to_string();
    let shell = |proxy: &str| variables([("HOME", &root), ("all_proxy", proxy)]);
    let descriptor = home.path("group/descriptor.json").display().to_string();

    Process::of("zipnet", &["join", &descriptor, "--fingerprint", &fingerprint], &shell(&first))
        .stop_after("Open this");
    assert_eq!(home.read(STORED).trim(), first);

    run("zipnet", &["join"], &shell(&second)).assert_code(78).assert_stderr(&first).assert_stderr(&second);
    Process::of("zipnet", &["join", "--proxy", &second], &shell(&second)).stop_after("Open this");
    assert_eq!(home.read(STORED).trim(), second);
}

#[test]
fn a_flag_is_neither_empty_nor_has_a_password() {
    let none = variables([]);
    for (program, command) in [("zipnet", &["join"][..]), ("zipnet", &["tail"]), ("client", &[])] {
        for (url, cause) in [("", "--proxy is empty"), (WITH_PASSWORD, "set the variable ZIPNET_PROXY")] {
            let ended = run(program, &[command, &["--proxy", url]].concat(), &none);
            ended.assert_code(78).assert_stderr(cause);
            assert!(!ended.stderr.contains("hunter2"), "{}", ended.stderr);
        }
    }
}

#[test]
fn the_settings_of_a_client_show_no_password() {
    for (url, shown) in [(WITH_PASSWORD, "(not shown)"), ("socks4://me:hunter2@proxy.example:1", "(invalid)")]
    {
        let settings = variables([("ZIPNET_INSTANCE", "acme"), ("ZIPNET_PROXY", url)]);
        run("client", &["config", "show"], &settings).assert_stdout(&format!("ZIPNET_PROXY={shown}"));

        let checked = run("client", &["check"], &settings);
        assert!(!(checked.stdout + &checked.stderr).contains("hunter2"));
    }
}
