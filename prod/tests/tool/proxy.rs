//! A proxy is never dropped by mistake, and its password is never shown.

use std::fs;

use super::home::Home;
use crate::support::{run, variables};

const JOIN: &str = "join ~/group/descriptor.json";
const STORED: &str = ".local/state/zipnet/acme/member/proxy";
/// Nothing listens there.
const PROXY: &str = "socks5://127.0.0.1:1";
const WITH_PASSWORD: &str = "socks5://me:hunter2@127.0.0.1:1";

#[test]
fn a_member_keeps_its_proxy_until_it_names_another() {
    let home = Home::new();
    let fingerprint = home.init("group", "acme");
    home.run(&format!("{JOIN} --fingerprint {fingerprint} --request-to ~/request --proxy {PROXY}"))
        .assert_code(0)
        .assert_stdout(PROXY);

    let mut member = home.start("join");
    member.wait_text("the proxy socks5://127.0.0.1:1 does not answer");
    home.run(&format!("join --proxy {PROXY}")).assert_code(0);
    home.run("join --proxy none").assert_code(1).assert_stderr("stop it first");
    member.stop();

    for damaged in ["", "socks5://proxy.example:1\n"] {
        fs::write(home.path(STORED), damaged).unwrap();
        home.run("join").assert_code(1).assert_stderr("pass --proxy");
    }
    home.run(&format!("{JOIN} --request-to ~/request --proxy none")).assert_code(0);
    assert!(!home.path(STORED).exists());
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
    for (url, shown) in [(WITH_PASSWORD, "(not shown)"), ("socks5://me:hunter2@proxy.example:1", "(invalid)")]
    {
        let settings = variables([("ZIPNET_INSTANCE", "acme"), ("ZIPNET_PROXY", url)]);
        run("client", &["config", "show"], &settings).assert_stdout(&format!("ZIPNET_PROXY={shown}"));

        let checked = run("client", &["check"], &settings);
        assert!(!(checked.stdout + &checked.stderr).contains("hunter2"));
    }
}
