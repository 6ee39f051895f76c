//! Reports a test, or a part of one, that this machine cannot run.

use std::io::{self, Write as _};
use std::thread;

/// Call this wherever a test skips a check. `.ci/run` finds the line in its log, and fails with `--strict`.
pub(crate) fn leave_out(reason: &str) {
    let thread = thread::current();
    let test = thread.name().unwrap_or("a test");
    let line = format!("left out: {test}: {reason}");

    // The harness would hide `eprintln!` in a test that passes, and may be in the middle of a line of its own.
    let text = format!("\n{line}\n");
    io::stderr().write_all(text.as_bytes()).expect("a test can write to its standard error");
}
