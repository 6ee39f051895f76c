//! Runs the commands of the manual's `console` blocks, which must print the lines shown below them.
//!
//! A word after `console` changes how a block runs:
//!
//! - `background`: its command keeps running until the end of the page.
//! - `continued`: it has no command, and shows later output of the last one in the background.
//! - `repeat`: each command is repeated until it prints the lines, which depend on a state that takes time to reach.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use regex_lite::Regex;

use crate::folder::Folder;
use crate::support::{SIM, Said, root, without_progress};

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
fn the_readme_works() {
    let log = follow("README.md");
    assert!(!log.contains("error:"), "{log}");
}

#[test]
fn the_tutorial_works() {
    follow("docs/tutorial.md");
}

/// Runs the examples of a page in one folder, and returns their standard error.
fn follow(page: &str) -> String {
    let folder = Folder::with_scenarios(&page.replace('/', "-"));
    std::os::unix::fs::symlink(root().join("reports"), folder.0.join("reports")).unwrap();
    let text = std::fs::read_to_string(root().join(page)).unwrap();
    let blocks = text.split("```console").skip(1).map(|block| block.split_once("```").unwrap().0);
    let blocks: Vec<_> = blocks.collect();
    assert!(blocks.concat().matches("\n$ ").count() >= 3);
    let mut errors = String::new();
    let mut terminals: Vec<Terminal> = Vec::new();
    for block in blocks {
        let mode = block.lines().next().unwrap().trim();
        assert!(["", "background", "continued", "repeat"].contains(&mode), "unknown kind of block: {mode}");
        if mode == "continued" {
            terminals.last().unwrap().await_lines(block);
        }
        for example in block.split("\n$ ").skip(1) {
            // A here-document ends with the line `END`.
            let end = example.find("\nEND").map(|at| at + "\nEND".len()).or_else(|| example.find('\n'));
            let (command, shown) = example.split_at(end.unwrap_or(example.len()));
            if mode == "background" {
                let name = format!("terminal-{}.txt", terminals.len() + 1);
                terminals.push(Terminal::start(&folder, command, &name));
                terminals.last().unwrap().await_lines(shown);
                continue;
            }
            let mut run = || {
                let Said { out: said, err, .. } = Said::of(&mut shell(&folder, command));
                errors.push_str(&without_progress(&err));
                find(shown, &said)
                    .map_err(|line| format!("`{command}` does not print `{line}`:\n{said}{errors}"))
            };
            let outcome = if mode == "repeat" { eventually(run) } else { run() };
            outcome.unwrap_or_else(|reason| panic!("{reason}"));
        }
    }
    errors
}

/// A command that keeps running, as in a terminal of its own. Dropping it stops the command.
struct Terminal {
    child: Child,
    output: PathBuf,
}

impl Terminal {
    fn start(folder: &Folder, command: &str, name: &str) -> Self {
        let mut shell = shell(folder, &format!("exec {command} >>{name} 2>&1"));
        folder.write(name, "");
        Self { child: shell.stdin(Stdio::null()).spawn().unwrap(), output: folder.0.join(name) }
    }

    fn await_lines(&self, shown: &str) {
        let outcome = eventually(|| {
            let said = std::fs::read_to_string(&self.output).unwrap();
            find(shown, &said).map_err(|line| format!("{} lacks `{line}`:\n{said}", self.output.display()))
        });
        outcome.unwrap_or_else(|reason| panic!("{reason}"));
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // SIGKILL would leave the nodes of `zipnet local` running.
        let _gone_before = kill(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGTERM);
        drop(self.child.wait());
    }
}

fn shell(folder: &Folder, command: &str) -> Command {
    // Cargo has built the binary already.
    let command = command.replace("cargo run --bin zipnet-sim --", "zipnet-sim");
    // The pages show complete results, for which the default budget is too short on a busy machine.
    let command = command.replace("zipnet-sim explain ", "zipnet-sim explain --wall-budget 1h ");
    let mut shell = Command::new("sh");
    shell.current_dir(&folder.0).env_remove("GITHUB_ACTIONS").env_remove("GITHUB_STEP_SUMMARY");
    for variable in ["XDG_STATE_HOME", "ZIPNET_PROXY", "all_proxy", "ALL_PROXY"] {
        shell.env_remove(variable);
    }
    shell.arg("-c").arg(format!("PATH=\"$0:$PATH\"; {command}")).arg(Path::new(SIM).parent().unwrap());
    shell
}

/// Repeats an attempt until it succeeds. The deadline only ends a hang.
#[expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "waits for real processes")]
fn eventually(mut attempt: impl FnMut() -> Result<(), String>) -> Result<(), String> {
    let start = std::time::Instant::now();
    loop {
        let outcome = attempt();
        if outcome.is_ok() || start.elapsed() > Duration::from_secs(300) {
            return outcome;
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

/// Looks for the lines of `shown` after its first, in order. The error is the first one that is missing.
fn find<'a>(shown: &'a str, said: &str) -> Result<(), &'a str> {
    let mut lines = said.lines();
    shown.lines().skip(1).try_for_each(|line| {
        let pattern = pattern(line);
        if lines.any(|line| pattern.is_match(line)) { Ok(()) } else { Err(line) }
    })
}

/// An ellipsis stands for any text, and a number for any number.
fn pattern(line: &str) -> Regex {
    let line = regex_lite::escape(line).replace('…', ".*");
    Regex::new(&format!("^{}$", Regex::new("[0-9]+").unwrap().replace_all(&line, "[0-9]+"))).unwrap()
}
