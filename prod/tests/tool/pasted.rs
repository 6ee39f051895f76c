//! Values and files as people type them, or copy them from a mail.

use std::fs;

use proptest::prelude::*;
use zipnet_facts::duration;

use super::home::Home;
use crate::support::{run, variables};

const CHANGES: [fn(&str) -> String; 5] = [
    |text| text.replace(' ', "\u{a0}") + "\u{a0}",
    |text| format!("\u{2068}{text}\u{2069}"),
    |text| text.chars().flat_map(|c| [c, '\u{200b}']).collect(),
    |text| text.replace('"', "”"),
    |text| text.replace('\n', "\u{2028}"),
];

#[test]
fn mailed_files_and_fingerprints_are_read() {
    let home = Home::new();
    let fingerprint = home.init("group", "acme");
    for change in CHANGES {
        for (file, command) in
            [("descriptor.json", "descriptor verify"), ("deployment.toml", "deployment apply ~/group")]
        {
            fs::write(home.path("copy"), change(&home.read(&format!("group/{file}")))).unwrap();
            home.run(&format!("{command} ~/copy --fingerprint {}", change(&fingerprint))).assert_code(0);
        }
    }
}

#[test]
fn a_pasted_id_names_its_member() {
    let home = Home::new();
    home.init("group", "acme");
    let id = "ab".repeat(32);
    home.run(&format!("deployment add ~/group client --id \u{200e}{id}")).assert_code(0);
    assert!(home.read("group/deployment.toml").contains(&id));
    home.run("deployment remove ~/group ababab\u{200b}").assert_code(0);
}

#[test]
fn a_no_break_space_between_arguments_is_named() {
    Home::new().run("join file --keep\u{a0}1d").assert_code(2).assert_stderr("no-break space");
}

#[test]
fn duration_flags_share_their_units() {
    let home = Home::new();
    for time in ["1d", "90min", "2\u{a0}weeks"] {
        let ended = home.run(&format!("join --instance acme --keep {time} --within {time}"));
        assert_eq!(ended.assert_code(0).stderr, "");
    }
    home.run("join --instance acme --keep 30M").assert_code(78).assert_stderr("m for minutes");
    home.run("join --instance acme --within 5M").assert_code(78).assert_stderr("m for minutes");
}

#[test]
fn an_ambiguous_setting_is_explained() {
    let home = Home::new();
    home.init("group", "acme");
    home.run("deployment set ~/group --key-lifetime 30M").assert_stderr("m for minutes");

    let settings = variables([("ZIPNET_INSTANCE", "acme"), ("ZIPNET_KEY_LIFETIME", "30M")]);
    run("client", &["check"], &settings).assert_code(78).assert_stderr("m for minutes");
}

#[test]
fn a_duration_with_spaces_is_stored_as_a_node_reads_it() {
    let home = Home::new();
    home.init("group", "acme");
    home.run("deployment set ~/group --key-lifetime 1\u{a0}day --force").assert_code(0);

    assert!(home.read("group/server-1/node.env").contains("KEY_LIFETIME=1day\n"));
    assert!(home.read("group/descriptor.json").contains("24h"));
    assert!(home.run("deployment apply ~/group").assert_code(0).stdout.contains("Nothing needs to change"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// Release 0.1.3 reads `--keep` and `--archive-wait` with `humantime`.
    #[test]
    fn released_durations_keep_their_meaning(
        text in "0|( ?[0-9][0-9 ]{0,3}(\\.(5|25|0 ))?(nanos|millis|[num]s(ec)?|µs|[smhdwMy]|\
                 (sec|second|min|minute|hr|hour|day|wk|week|month|yr|year)s?)){1,3}",
    ) {
        let released = humantime::parse_duration(&text).ok();
        prop_assume!(released.is_some());
        prop_assert_eq!(duration::parse_lenient(&text).ok().map(|(time, _)| time), released);
    }
}
