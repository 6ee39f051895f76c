//! Tests the command line of `zipnet-sim` without simulating anything: flags, files and exit codes.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

use crate::folder::Folder;
use crate::support::{has, has_all, json_lines, root, shipped_text};

mod museum;

/// The commands that read scenario files.
const READERS: [&str; 3] = ["run", "check", "list"];

/// Asserts that a command exits with this code and prints only to standard error. Returns the message.
#[track_caller]
fn refuses(folder: &Folder, arguments: &str, code: i32) -> String {
    let said = folder.exits(arguments, code);
    assert_eq!(said.out, "", "{arguments}");
    assert!(!said.err.is_empty(), "{arguments}");
    said.err
}

#[test]
fn a_wrong_or_missing_value_is_78() {
    for arguments in [
        "run x --seeds many",
        "run x --seeds 9..3",
        "run x --seed 0x10",
        "run x --jobs 0",
        "run x --shard 3/2",
        "run x --check-determinism 1.5",
        "run x --wall-budget 10",
        "run x --format xml",
        "run x --defect round-rise",
        "run",
    ] {
        refuses(&Folder::at(root()), arguments, 78);
    }
}

#[test]
fn a_mistyped_flag_is_2_and_named() {
    let here = Folder::at(root());
    for arguments in ["run x --seed 1 --seeds 2", "rnu", ""] {
        refuses(&here, arguments, 2);
    }
    assert!(refuses(&here, "run x --sedes 3", 2).contains("--seeds"), "the nearest flag is named");
}

#[test]
fn help_names_the_exit_codes_and_no_hidden_command() {
    let help = Folder::at(root()).exits("--help", 0).out;
    has(&help, "4  nothing was selected");
    assert!(!help.lines().any(|line| line.trim_start().starts_with("one ")));
}

#[test]
fn a_path_that_is_not_there_is_78_and_named() {
    for command in READERS {
        let said = refuses(&Folder::at(root()), &format!("{command} nowhere/at-all.toml"), 78);
        has(&said, "failed to read nowhere/at-all.toml");
    }
}

#[test]
fn an_empty_folder_is_4_and_never_success() {
    let folder = Folder::empty("an-empty-folder");
    for command in READERS {
        has(&folder.exits(&format!("{command} ."), 4).err, "there is no scenario file in");
    }
}

#[test]
fn a_tag_that_no_scenario_has_is_4() {
    let said = Folder::at(root()).exits("run scenarios/runbooks --tag no-such-tag", 4);
    has(&said.err, "has the tag no-such-tag");
}

#[test]
fn no_seed_at_all_is_4() {
    for seeds in ["--seeds 0", "--seeds 1 --shard 2/2"] {
        let said = Folder::at(root()).exits(&format!("run scenarios/runbooks {seeds}"), 4);
        has(&said.err, "there is no seed to run");
    }
}

#[test]
fn a_misspelt_verb_is_65_with_line_column_and_the_nearest_name() {
    let original = shipped_text("runbooks/01-cold-start.toml");
    let misspelt = original.replacen(" rounds-finalized = {", " rounds-finalised = {", 1);
    assert_ne!(original, misspelt, "the scenario waits for finalized rounds");
    let line = misspelt.lines().position(|line| line.contains("rounds-finalised =")).unwrap() + 1;
    let folder = Folder::empty("a-misspelt-verb");
    folder.write("own/cold-start.toml", misspelt);

    for command in READERS {
        let said = refuses(&folder, &format!("{command} own/cold-start.toml"), 65);
        has_all(&said, &[&format!("own/cold-start.toml:{line}:"), "did you mean `rounds-finalized`?"]);
    }

    let diagnostics = json_lines(&folder.exits("check own/cold-start.toml --format json", 65).out);
    assert_eq!(diagnostics[0]["line"], line);
    assert_eq!(diagnostics[0]["suggestion"], "rounds-finalized");
}

#[test]
fn one_bad_file_among_good_ones_runs_nothing() {
    let folder = Folder::empty("one-bad-file");
    folder.write("runbooks/a.toml", shipped_text("runbooks/01-cold-start.toml"));
    folder.write("runbooks/b.toml", "this is no scenario");
    refuses(&folder, "run runbooks --seeds 1", 65);
}

#[test]
fn a_file_that_is_no_text_is_65() {
    let folder = Folder::empty("no-text");
    folder.write("bytes.toml", [0xff, 0xfe, 0x00]);
    folder.exits("check bytes.toml", 65);
}

#[test]
fn every_scenario_of_the_repository_is_valid_and_listed() {
    let here = Folder::at(root());
    let checked = here.exits("check scenarios scenarios/canaries", 0).out;
    let rows = json_lines(&here.exits("list --format json scenarios scenarios/canaries", 0).out);
    assert_eq!(checked.lines().count(), rows.len());
    for row in rows {
        let path = row["scenario"].as_str().unwrap();
        assert_eq!(row["canary"].is_string(), path.contains("/canaries/"), "{path}");
        if !path.contains("/faults/") {
            assert_eq!(row["control"].is_string(), path.contains("/misuse/"), "{path}");
        }
    }
}

#[test]
fn the_schema_is_json() {
    let schema: serde_json::Value = serde_json::from_str(&Folder::at(root()).exits("schema", 0).out).unwrap();
    assert!(schema.is_object());
}

#[test]
fn the_doctor_says_what_this_machine_offers() {
    let said = Folder::empty("doctor").exits("doctor --out .", 0);
    has_all(&said.out, &["compiler flag", "cores", "memory", "profile", "results"]);
    Folder::at(root()).exits("doctor --out Cargo.toml/out", 78);
}
