//! Runs the commands of the manual's `console` blocks, which must print the lines shown below them.

use std::path::Path;
use std::process::Command;

use regex_lite::Regex;

use super::without_progress;
use crate::folder::Folder;
use crate::support::{SIM, Said, root};

#[test]
fn the_page_on_ci_works() {
    assert_eq!(follow("docs/testing/ci.md"), "");
}

#[test]
fn the_page_on_writing_a_scenario_works() {
    assert_eq!(follow("docs/testing/writing-a-scenario.md"), "");
}

#[test]
fn the_page_on_debugging_works() {
    assert_eq!(follow("docs/testing/debugging.md"), "");
}

#[test]
fn the_page_on_checking_a_trace_works() {
    assert_eq!(follow("docs/auditing/checking-a-trace.md"), "");
}

#[test]
#[ignore = "needs the node binaries and a minute of CPU time; .ci/run runs it"]
fn the_readme_works() {
    let log = follow("README.md");
    assert!(!log.contains("error:"), "{log}");
}

/// Runs the examples of a page in one folder, and returns their standard error.
fn follow(page: &str) -> String {
    let folder = Folder::with_scenarios(&page.replace('/', "-"));
    std::os::unix::fs::symlink(root().join("reports"), folder.0.join("reports")).unwrap();
    let binaries = Path::new(SIM).parent().unwrap();
    let text = std::fs::read_to_string(root().join(page)).unwrap();
    let blocks = text.split("```console").skip(1).map(|block| block.split_once("```").unwrap().0);
    let examples: Vec<_> = blocks.flat_map(|block| block.split("\n$ ").skip(1)).collect();
    assert!(examples.len() >= 3);
    let mut errors = String::new();
    for example in examples {
        // A here-document ends with the line `END`.
        let end = example.find("\nEND").map(|at| at + "\nEND".len()).or_else(|| example.find('\n'));
        let (command, shown) = example.split_at(end.unwrap_or(example.len()));
        // Cargo has built the binary already.
        let command = command.replace("cargo run --bin zipnet-sim --", "zipnet-sim");
        // The pages show complete results, for which the default budget is too short on a busy machine.
        let command = command.replace("zipnet-sim explain ", "zipnet-sim explain --wall-budget 1h ");
        let mut shell = Command::new("sh");
        shell.current_dir(&folder.0).env_remove("GITHUB_ACTIONS").env_remove("GITHUB_STEP_SUMMARY");
        shell.arg("-c").arg(format!("PATH=\"$0:$PATH\"; {command}")).arg(binaries);
        let Said { out: said, err, .. } = Said::of(&mut shell);
        errors.push_str(&without_progress(&err));
        let mut lines = said.lines();
        for line in shown.lines().skip(1) {
            let pattern = pattern(line);
            let is_printed = lines.any(|line| pattern.is_match(line));
            assert!(is_printed, "`{command}` does not print `{line}`:\n{said}{errors}");
        }
    }
    errors
}

/// An ellipsis stands for any text, and a number for any number.
fn pattern(line: &str) -> Regex {
    let line = regex_lite::escape(line).replace('…', ".*");
    Regex::new(&format!("^{}$", Regex::new("[0-9]+").unwrap().replace_all(&line, "[0-9]+"))).unwrap()
}
