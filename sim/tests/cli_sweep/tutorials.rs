//! The tutorials do what they say: their commands are run, and print the lines that stand below them.

use std::path::Path;
use std::process::Command;

use regex_lite::Regex;

use super::{folder, without_progress};

#[test]
fn a_red_run_is_followed_to_its_cause() {
    follow("red-run");
}

#[test]
fn a_strangers_trace_is_checked() {
    follow("handed-a-trace");
}

fn follow(page: &str) {
    let (root, folder) = (Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), folder(page));
    for name in ["scenarios", "reports"] {
        std::os::unix::fs::symlink(root.join(name), folder.join(name)).unwrap();
    }
    let binaries = Path::new(env!("CARGO_BIN_EXE_zipnet-sim")).parent().unwrap();
    let text = std::fs::read_to_string(root.join(format!("docs/{page}.md"))).unwrap();
    let blocks = text.split("```console").skip(1).map(|block| block.split_once("```").unwrap().0);
    let examples: Vec<_> = blocks.flat_map(|block| block.split("\n$ ").skip(1)).collect();
    assert!(examples.len() > 3);
    for example in examples {
        let (command, shown) = example.split_once('\n').unwrap_or((example, ""));
        let mut shell = Command::new("sh");
        shell.current_dir(&folder).env_remove("GITHUB_ACTIONS").env_remove("GITHUB_STEP_SUMMARY");
        let output =
            shell.arg("-c").arg(format!("PATH=\"$0:$PATH\"; {command}")).arg(binaries).output().unwrap();
        assert_eq!(without_progress(&output.stderr), "", "{command}");
        let said = String::from_utf8(output.stdout).unwrap();
        let mut lines = said.lines();
        for line in shown.lines() {
            let pattern = pattern(line);
            assert!(lines.any(|line| pattern.is_match(line)), "`{command}` does not print `{line}`:\n{said}");
        }
    }
}

/// An ellipsis stands for any text, and a number for any number.
fn pattern(line: &str) -> Regex {
    let line = regex_lite::escape(line).replace('…', ".*");
    Regex::new(&format!("^{}$", Regex::new("[0-9]+").unwrap().replace_all(&line, "[0-9]+"))).unwrap()
}
