//! Paths, processes and assertions that the tests share.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use zipnet_scenarios_format::Scenario;

/// The simulator's binary.
pub(crate) const SIM: &str = env!("CARGO_BIN_EXE_zipnet-sim");

/// The root of the repository.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// A file or folder below `scenarios/`.
pub(crate) fn shipped(name: &str) -> PathBuf {
    root().join("scenarios").join(name)
}

/// The text of a file below `scenarios/`.
pub(crate) fn shipped_text(name: &str) -> String {
    fs::read_to_string(shipped(name)).unwrap()
}

pub(crate) fn read_scenario(path: &Path) -> Scenario {
    let text = fs::read_to_string(path).unwrap();
    zipnet_scenarios_format::read(&path.display().to_string(), &text)
        .unwrap_or_else(|wrong| panic!("{}", wrong[0]))
}

/// Creates a folder below cargo's temporary one. Existing files are kept.
pub(crate) fn scratch(name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::create_dir_all(&path).unwrap();
    path
}

/// The simulator with an empty environment, so that it behaves the same in CI.
pub(crate) fn simulator() -> Command {
    let mut command = Command::new(SIM);
    command.env_clear();
    command
}

/// Runs the simulator in a folder on a pseudoterminal, after the shell commands `setup`, and types the keys.
/// Everything that the terminal received is in [`Said::out`].
pub(crate) fn on_terminal(folder: &Path, setup: &str, arguments: &str, keys: &str) -> Said {
    let spawn = "import os, pty, signal, sys; signal.alarm(600); \
                 sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))";
    let script = format!("{setup}; exec \"$0\" {arguments}");
    let files = tempfile::tempdir().unwrap();
    let (input, screen) = (files.path().join("input"), files.path().join("screen"));
    fs::write(&input, keys).unwrap();
    let mut python = Command::new("python3");
    python.args(["-c", spawn, "sh", "-c", &script, SIM]).current_dir(folder);
    python.env("TERM", "xterm").env_remove("GITHUB_STEP_SUMMARY");
    // `pty.spawn` drops the end of the output if a pipe is full when the child exits. A file is never full.
    python.stdin(File::open(input).unwrap()).stdout(File::create(&screen).unwrap());
    let said = Said::of(&mut python);
    Said { out: fs::read_to_string(screen).unwrap(), ..said }
}

/// Whether tests that search many cases run all of them, as in `.ci/nightly`, instead of a sample.
#[expect(clippy::disallowed_methods, reason = "selects the runs, and changes none of them")]
pub(crate) fn is_full_search() -> bool {
    std::env::var_os("ZIPNET_FULL_SEARCH").is_some_and(|value| value == "1")
}

/// The exit code and output of a command.
pub(crate) struct Said {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl From<Output> for Said {
    fn from(output: Output) -> Self {
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        let code = output.status.code().unwrap_or_else(|| panic!("{}\n{out}{err}", output.status));
        Self { code, out, err }
    }
}

impl Said {
    /// Runs a command.
    pub(crate) fn of(command: &mut Command) -> Self {
        command.output().unwrap().into()
    }

    /// Asserts the exit code.
    #[track_caller]
    pub(crate) fn exits(self, code: i32) -> Self {
        assert_eq!(self.code, code, "{}", self.all());
        self
    }

    /// No line is longer than 80 characters, except for the commands to copy.
    pub(crate) fn fits(&self) {
        let is_command =
            |line: &str| line.contains("smallest: ") || line.trim_start().starts_with("zipnet-sim ");
        for line in self.out.lines().chain(self.err.lines()).filter(|line| !is_command(line)) {
            assert!(console::measure_text_width(line) <= 80, "{line}");
        }
    }

    /// Standard output followed by standard error.
    pub(crate) fn all(&self) -> String {
        format!("{}{}", self.out, self.err)
    }
}

pub(crate) fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The lines of runs among result lines.
pub(crate) fn json_runs(text: &str) -> Vec<Value> {
    json_lines(text).into_iter().filter(|line| line["kind"] == "run").collect()
}

#[track_caller]
pub(crate) fn has(text: &str, part: &str) {
    has_all(text, &[part]);
}

/// A space in a part may be where a line was wrapped.
#[track_caller]
pub(crate) fn has_all(text: &str, parts: &[&str]) {
    let unwrapped = Vec::from_iter(text.lines().map(str::trim_start)).join(" ");
    for part in parts {
        assert!(text.contains(part) || unwrapped.contains(part), "{part:?} is missing in:\n{text}");
    }
}

/// Standard error without the lines of progress that a slow machine gets.
pub(crate) fn without_progress(text: &str) -> String {
    text.split_inclusive('\n').filter(|line| !line.starts_with("Running [") || line.contains('\r')).collect()
}

/// The text contains these words, wherever its lines were wrapped.
#[track_caller]
pub(crate) fn assert_says(text: &str, words: &str) {
    let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(unwrapped.contains(words), "`{words}` is not in:\n{text}");
}

/// The first 18 lines of the failure of seed 0.
pub(crate) fn first_lines(out: &str) -> String {
    let failure = out.lines().skip_while(|line| !line.trim_start().starts_with("--- "));
    failure.take(18).collect::<Vec<_>>().join("\n")
}

/// Runs cargo in the workspace and returns its standard output.
pub(crate) fn cargo(arguments: &[&str]) -> String {
    Said::of(Command::new(env!("CARGO")).args(arguments).current_dir(root())).exits(0).out
}
