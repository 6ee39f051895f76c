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
pub use zipnet_facts::untrusted::escape;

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

/// Writes a result to standard output as it is: [`escape`] untrusted text first. [`finish`] reports a write error, and
/// a command that prints indefinitely checks [`is_cut_off`].
pub fn to_stdout(text: &str) {
    let mut to = io::stdout().lock();
    record_failure(to.write_all(text.as_bytes()).and_then(|()| to.flush()));
}

/// Like [`to_stdout`], on a blocking thread, so that a slow consumer does not stall the runtime.
pub async fn to_stdout_async(text: String) {
    tokio::task::spawn_blocking(move || to_stdout(&text)).await.unwrap_or_default();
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

/// Wraps long lines at spaces if `stream` is a terminal. Pipes and files get whole lines.
#[must_use]
pub fn fitted(stream: &Term, text: &str) -> String {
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
    use super::*;

    #[test]
    fn long_lines_are_wrapped_between_words() {
        let text = "a   b\nnote: stop server-1 0123456789abcdef\n";
        assert_eq!(wrapped(text, 12), "a   b\nnote: stop\n  server-1\n  0123456789abcdef\n");
    }
}
