//! No scenario that a command line stands for is left out without a word.

use std::os::unix::fs::symlink;

use crate::folder::{Folder, HEALTHY};
use crate::support::{has, json_lines, shipped_text};

fn listed(folder: &Folder, arguments: &str) -> Vec<String> {
    let lines = json_lines(&folder.exits(&format!("list {arguments} --format json"), 0).out);
    lines.iter().map(|line| line["scenario"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_folder_selects_its_scenarios_at_any_depth() {
    let folder = Folder::empty("selection-depth");
    let selected = [
        "s/beside.toml",
        "s/runbooks/LOUD.TOML",
        "s/runbooks/old/nested.toml",
        "s/regressions/bug.toml",
        "s/canaries/ordinary.toml",
        "s/ours/deep/below.toml",
    ];
    let ignored = ["s/.git/a.toml", "s/target/a.toml", "s/out/a/0/scenario.toml"];
    selected.iter().chain(&ignored).for_each(|file| folder.write(file, HEALTHY));
    for other in ["s/settings.toml", "s/ours/Cargo.toml", "s/target/CACHEDIR.TAG", "s/out/a/0/result.json"] {
        folder.write(other, "width = 100\n");
    }
    folder.write("s/canaries/planted.toml", shipped_text("canaries/chain-records.toml"));
    symlink("..", folder.0.join("s/ours/cycle")).unwrap();
    assert_eq!(listed(&folder, "s"), selected);
    assert_eq!(listed(&folder, "s --layout coded").len(), selected.len());
    has(&folder.exits("list s", 0).err, "note: left out 1 file in s/canaries");
    assert_eq!(folder.exits("list s s/canaries", 0).err, "");
}

#[test]
fn what_cannot_be_read_or_selects_nothing_is_an_error() {
    let folder = Folder::empty("selection-errors");
    folder.write("s/faults/a.toml", HEALTHY.replace("[topology]", "tags = [\"fast\"]\n[topology]"));
    folder.write("empty/a.yaml", HEALTHY);
    has(&folder.exits("check s empty", 4).err, "there is no scenario file in empty");
    has(&folder.exits("check s --tag fast --tag slwo", 4).err, "has the tag slwo");

    let utf16: Vec<u8> = HEALTHY.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for damaged in [&utf16[..], &HEALTHY.as_bytes()[..20], b"prose = \"No steps yet.\""] {
        folder.write("s/ours/b.toml", damaged);
        has(&folder.exits("check s", 65).err, "s/ours/b.toml");
    }
    folder.write("s/ours/b.toml", HEALTHY);
    symlink("moved.toml", folder.0.join("s/faults/link.toml")).unwrap();
    has(&folder.exits("check s", 78).err, "failed to read s/faults/link.toml");
}
