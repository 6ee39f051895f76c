//! Terminal output of all node programs and tools: results on standard output, diagnostics on standard error.
//!
//! The filter for untrusted text is [`zipnet_facts::untrusted`]. A running node logs through [`crate::journal`]
//! instead.

use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use console::Term;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use textwrap::{Options, WordSplitter};
pub use zipnet_facts::untrusted::{escape, one_line};

/// The first error from writing to standard output.
static FAILURE: Mutex<Option<io::Error>> = Mutex::new(None);

fn failure() -> MutexGuard<'static, Option<io::Error>> {
    FAILURE.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn record_failure(printed: io::Result<()>) {
    if let Err(reason) = printed {
        failure().get_or_insert(reason);
    }
}

/// Writes a result to standard output, with control characters [escaped](escape).
///
/// Line breaks and tabs stay, so pass untrusted text that is part of a line through [`one_line`]. [`finish`] reports a
/// write error, and a command that prints indefinitely checks [`is_cut_off`].
pub fn to_stdout(text: &str) {
    raw_to_stdout(&escape(text));
}

/// Like [`to_stdout`], on a blocking thread, so that a slow consumer does not stall the runtime.
pub async fn to_stdout_async(text: String) {
    tokio::task::spawn_blocking(move || to_stdout(&text)).await.unwrap_or_default();
}

/// Like [`to_stdout`], but writes the exact bytes.
///
/// This is for JSON and documents, which the filter would make invalid, for intended escape sequences, and for text
/// that has passed a filter of its own.
pub fn raw_to_stdout(text: &str) {
    let mut to = io::stdout().lock();
    record_failure(to.write_all(text.as_bytes()).and_then(|()| to.flush()));
}

/// Like [`raw_to_stdout`], on a blocking thread.
pub async fn raw_to_stdout_async(text: String) {
    tokio::task::spawn_blocking(move || raw_to_stdout(&text)).await.unwrap_or_default();
}

/// Whether standard output is unusable, because a write has failed or the pipe is closed.
#[must_use]
pub fn is_cut_off() -> bool {
    failure().is_some() || has_no_reader()
}

/// Waits until [`is_cut_off`] holds.
pub async fn cut_off() {
    while !is_cut_off() {
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

/// Whether standard output is a pipe whose other end is closed.
fn has_no_reader() -> bool {
    let stdout = io::stdout();
    let mut looked_at = [PollFd::new(stdout.as_fd(), PollFlags::empty())];
    let looked = poll(&mut looked_at, PollTimeout::ZERO);
    looked.is_ok() && looked_at[0].revents().is_some_and(|seen| seen.contains(PollFlags::POLLERR))
}

/// The exit code of a command that would have ended with `code`. A broken pipe is no error, since output may be piped
/// into `head`. Any other failure to print results is reported, and the command does not succeed.
#[must_use]
pub fn finish(code: u8) -> u8 {
    match &*failure() {
        Some(reason) if reason.kind() != io::ErrorKind::BrokenPipe => {
            to_stderr(&format!("error: failed to print: {reason}"));
            if code == 0 { 1 } else { code }
        }
        Some(_) | None => code,
    }
}

/// Writes a diagnostic line to standard error, escaped and wrapped.
pub fn to_stderr(text: &str) {
    let text = fitted(&Term::stderr(), &escape(text));
    let mut to = io::stderr().lock();
    // There is no other stream on which to report a failure.
    drop(to.write_all(format!("{text}\n").as_bytes()).and_then(|()| to.flush()));
}

/// Wraps long lines at spaces if standard output is a terminal. Pipes and files get whole lines.
#[must_use]
pub fn fitted_to_stdout(text: &str) -> String {
    fitted(&Term::stdout(), text)
}

fn fitted(stream: &Term, text: &str) -> String {
    stream.size_checked().map_or_else(|| text.to_owned(), |(_, columns)| wrapped(text, columns.into()))
}

fn wrapped(text: &str, columns: usize) -> String {
    // Peer ids, paths and names such as `server-1` stay in one piece.
    let options = Options::new(columns).subsequent_indent("  ").break_words(false);
    let options = options.word_splitter(WordSplitter::NoHyphenation);
    Vec::from_iter(text.split('\n').map(|line| textwrap::fill(line, &options))).join("\n")
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const UNTRUSTED: &str = "\x1b[2Ja\r\u{202e}\tb\n";

    /// The test runs itself as a child process, whose standard output it can read.
    #[test]
    fn only_raw_output_keeps_control_characters() {
        const CHILD: &str = "TERMINAL_TEST_CHILD";
        if std::env::var_os(CHILD).is_some() {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            to_stdout(UNTRUSTED);
            runtime.block_on(to_stdout_async(UNTRUSTED.to_owned()));
            raw_to_stdout(UNTRUSTED);
            runtime.block_on(raw_to_stdout_async(UNTRUSTED.to_owned()));
            return;
        }
        let mut child = Command::new(std::env::current_exe().unwrap());
        let output = child.arg("only_raw_output_keeps_control_characters").env(CHILD, "1").output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        let expected = "\\u{1b}[2Ja\\u{d}\\u{202e}\tb\n".repeat(2) + &UNTRUSTED.repeat(2);
        assert!(printed.contains(&expected), "{printed:?}");
    }

    #[test]
    fn untrusted_text_stays_on_one_line() {
        let line = one_line("a\r\nb is healthy\u{2028}");
        assert_eq!(line, r"a\u{d}\nb is healthy\u{2028}");
        assert_eq!(escape(&line), line, "printing must not escape it again");
    }

    #[test]
    fn long_lines_are_wrapped_between_words() {
        let text = "a   b\nnote: stop server-1 0123456789abcdef\n";
        assert_eq!(wrapped(text, 12), "a   b\nnote: stop\n  server-1\n  0123456789abcdef\n");
    }
}
