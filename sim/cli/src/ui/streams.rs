//! Console output: results on standard output, everything else on standard error. Text passes through the filter
//! in [`zipnet_facts::untrusted`], which the node programs use too.

use core::fmt::Display;
use std::borrow::Cow;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Mutex;

use clap::ValueEnum;
use zipnet_facts::untrusted;
use zipnet_reports_format::Exit;
use zipnet_sim_world::util::lock;

use super::terminal::is_set;

/// How results are printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Text.
    #[default]
    Human,
    /// One JSON object per line.
    Json,
}

/// The first error from printing results.
static FAILURE: Mutex<Option<io::Error>> = Mutex::new(None);

/// Records a failure to print results, for [`finish`] to report.
pub(crate) fn note(printed: io::Result<()>) {
    if let Err(reason) = printed {
        lock(&FAILURE).get_or_insert(reason);
    }
}

/// The exit code of a command that would have ended with `exit`. A broken pipe is no error, since output may be piped
/// into `head`. Any other failure to print results is reported, and the command does not succeed.
pub(crate) fn finish(exit: Exit) -> Exit {
    match &*lock(&FAILURE) {
        Some(reason) if reason.kind() != io::ErrorKind::BrokenPipe => {
            to_stderr(&format!("error: failed to print: {reason}"));
            if exit == Exit::Held { Exit::Violated } else { exit }
        }
        Some(_) | None => exit,
    }
}

/// Prints a line of results to standard output.
pub(crate) fn to_stdout(line: &str) {
    colored_to_stdout(&harmless(line));
}

/// Prints a line of results that may contain terminal escape sequences.
pub(crate) fn colored_to_stdout(line: &str) {
    note(print(io::stdout().lock(), &for_log(line)));
}

/// Prints a line of JSON. Only its strings can contain the start of a workflow command, and there it can be escaped.
pub(crate) fn json_to_stdout(line: &str) {
    note(print(io::stdout().lock(), &line.trim_end().replace("##[", "#\\u0023[")));
}

/// Prints a line that GitHub Actions is meant to execute.
pub(crate) fn workflow_command(line: &str) {
    drop(print(io::stderr().lock(), &harmless(line)));
}

fn print(mut to: impl Write, line: &str) -> io::Result<()> {
    to.write_all(format!("{line}\n").as_bytes()).and_then(|()| to.flush())
}

fn for_log(text: &str) -> Cow<'_, str> {
    if is_set("GITHUB_ACTIONS") { without_commands(text).into() } else { text.into() }
}

/// GitHub Actions executes a line that begins with `::` after any indentation, or that contains `##[`.
fn without_commands(text: &str) -> String {
    let line = |line: &str| {
        let words = line.trim_start();
        let mark = if words.starts_with("::") { "\\" } else { "" };
        format!("{}{mark}{}", &line[..line.len() - words.len()], words.replace("##[", "## ["))
    };
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

/// Prints a diagnostic line to standard error.
pub(crate) fn to_stderr(line: &str) {
    colored_to_stderr(&harmless(line));
}

/// Prints an error, and returns the exit code that goes with it.
pub(crate) fn fail(exit: Exit, reason: impl Display) -> Exit {
    to_stderr(&format!("error: {reason}"));
    exit
}

/// Prints a diagnostic line that may contain terminal escape sequences.
pub(crate) fn colored_to_stderr(line: &str) {
    drop(print(io::stderr().lock(), &for_log(line)));
}

/// A path for a message. It stays on one line, whatever characters it has.
pub(crate) fn shown(path: &Path) -> String {
    untrusted::replace(&path.to_string_lossy())
}

/// Sanitizes output, much of which comes from untrusted traces and scenarios. Newlines and tabs are kept.
fn harmless(text: &str) -> String {
    let line = |line: &str| {
        line.trim_end_matches('\r').split('\t').map(untrusted::replace).collect::<Vec<_>>().join("\t")
    };
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    #[test]
    fn nothing_that_is_said_is_a_workflow_command() {
        assert_eq!(
            super::without_commands("a::b\n \u{a0}::error::c\nd ##[e]"),
            "a::b\n \u{a0}\\::error::c\nd ## [e]"
        );
    }

    #[test]
    fn nothing_that_is_said_commands_the_terminal() {
        assert_eq!(super::harmless("\na\tb\r\n\x1b[2Jc\rd"), "\na\tb\n\u{fffd}[2Jc\u{fffd}d");
    }
}
