//! Every reader gives the same result however an editor, a shell or a mail program has saved its file.

use super::*;
use crate::support::{SAVINGS, SAVINGS_WITH_SAME_LINES, variables};

const LOG: &str = "f634c84604bead9160deab50db004d893e8d043dcfacf40e00e3dc6b500f2a22";
const OPERATOR: &str = "16503177eb5aaeae45c5ce09b45996851b5a3377b99f63b1e148b5baeda0047b";

#[test]
fn files_that_people_pass_on_may_be_saved_in_any_way() {
    for (folder, files, command) in [
        ("8f9bb1c", "evidence.json", "zipnet evidence verify ~/evidence.json"),
        ("07d5a64b", "build-info.json", "zipnet compat ~/build-info.json ~/build-info.json"),
        (
            "8f9bb1c/manifest",
            "unsigned.json secret",
            "zipnet-tdx manifest sign ~/unsigned.json --secret-file ~/secret",
        ),
        (
            "8f9bb1c/manifest",
            "signed.json",
            "zipnet-tdx manifest show ~/signed.json --at=2026-06-01T00:00:00Z",
        ),
        ("07d5a64b", "statements/bob-2.json", "zipnet descriptor show ~/statements/bob-2.json"),
        (
            "5214ca64/offers",
            "alice/deployment.toml alice/member-names alice/own-key requests/erin-next.request",
            "zipnet deployment add ~/alice client --request ~/requests/erin-next.request --dry-run",
        ),
    ] {
        assert_same_output(folder, files, command, &SAVINGS);
    }
}

#[test]
fn files_that_programs_write_may_be_saved_with_the_same_lines() {
    let servers = stored_servers();
    let receipt = "receipts/c59ec40caf-r1-53.tlog-proof";
    let of_archive =
        format!("archive/index archive/{LOG}/order archive/{LOG}/parameters archive/history/{OPERATOR}.json");
    for (folder, files, command) in [
        ("8f9bb1c", receipt, &*format!("zipnet receipt verify ~/{receipt} --servers {servers}")),
        (
            "8f9bb1c",
            "records.jsonl",
            &format!("zipnet audit ~/audit --broadcasts ~/records.jsonl --servers {servers}"),
        ),
        (
            "9ac9bf62/independent",
            &of_archive,
            "zipnet archive ~/archive --verify --descriptor ~/alice/descriptor.json",
        ),
    ] {
        assert_same_output(folder, files, command, SAVINGS_WITH_SAME_LINES);
    }
}

/// Runs a command, in which `~` is a copy of the stored folder, after each saving of each file.
fn assert_same_output(folder: &str, files: &str, command: &str, savings: &[fn(&str) -> Vec<u8>]) {
    let scratch = tempfile::tempdir().unwrap();
    let copy = scratch.path().join("copy");
    unpack(fixture(folder), &copy);
    let home = copy.to_str().unwrap();
    let command = command.replace('~', home);
    let words = Vec::from_iter(command.split(' '));
    let output = || {
        let ended = run(words[0], &words[1..], &variables([("HOME", home)]));
        assert!(!ended.stdout.is_empty(), "{command}: {}", ended.stderr);
        (ended.code, ended.stdout)
    };

    let expected = output();
    for file in files.split(' ').map(|file| copy.join(file)) {
        let text = fs::read_to_string(&file).unwrap();
        for (number, save) in savings.iter().enumerate() {
            fs::write(&file, save(&text)).unwrap();
            assert_eq!(output(), expected, "{}, saving {number}", file.display());
        }
        fs::write(&file, text).unwrap();
    }
}
