//! Reads standard input as one message per line, and explains why an instance cannot carry a message.

use std::io::{BufRead, Read as _};

use tokio::sync::mpsc;
use zipnet_core::layout::params::{Layout, RoundParams};
use zipnet_facts::variable::{MAX_MESSAGE_BYTES, SLOT_BYTES};

/// The error text for a message that is too long.
pub fn too_long(params: &RoundParams) -> String {
    let variable = match params.layout() {
        Layout::Slots => SLOT_BYTES,
        Layout::Coded => MAX_MESSAGE_BYTES,
    };
    let most = params.payload_bytes();
    format!("a message has at most {most} bytes; the instance's descriptor or {variable} sets the limit")
}

/// Reads standard input on its own thread. A blocking read cannot be cancelled, so that thread ends with the process.
pub fn of_stdin(payload_bytes: usize) -> mpsc::Receiver<std::io::Result<Line>> {
    let (sender, lines) = mpsc::channel(1);
    drop(std::thread::spawn(move || read_lines(&mut std::io::stdin().lock(), payload_bytes, &sender)));
    lines
}

/// A line without its line ending, or `None` if it is longer than a message.
type Line = Option<Vec<u8>>;

/// Sends each line to `lines`, until the input ends or fails.
fn read_lines(from: &mut impl BufRead, payload_bytes: usize, lines: &mpsc::Sender<std::io::Result<Line>>) {
    while let Some(line) = read_line(from, payload_bytes).transpose() {
        let last = line.is_err();
        // Sending fails once the receiver is gone.
        if lines.blocking_send(line).is_err() || last {
            return;
        }
    }
}

/// The next line, if there is one. It need not be UTF-8. Only a message's worth of an overlong line is held in memory.
fn read_line(from: &mut impl BufRead, payload_bytes: usize) -> std::io::Result<Option<Line>> {
    const END: &[u8] = b"\r\n";
    let most = payload_bytes.saturating_add(END.len());
    let mut line = Vec::new();
    if from.by_ref().take(u64::try_from(most).unwrap_or(u64::MAX)).read_until(b'\n', &mut line)? == 0 {
        return Ok(None);
    }
    if line.len() == most && !line.ends_with(b"\n") {
        from.skip_until(b'\n')?;
    }
    let end = if line.ends_with(END) { END } else { b"\n" };
    line.truncate(line.strip_suffix(end).unwrap_or(&line).len());
    Ok(Some(Some(line).filter(|line| line.len() <= payload_bytes)))
}

#[cfg(test)]
mod tests {
    use std::io::{self, BufReader, Read};

    use zipnet_core::layout::coded::Code;

    use super::*;

    /// Input that ends with an error.
    struct Broken<'a>(&'a [u8]);

    impl Read for Broken<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() { Err(io::ErrorKind::InvalidData.into()) } else { self.0.read(buffer) }
        }
    }

    #[test]
    fn limits_are_explained_by_layout() {
        let (slots, coded) = (RoundParams::DEFAULT, RoundParams::coded(Code::DEFAULT));
        assert!(too_long(&slots).contains("240 bytes; the instance's descriptor or ZIPNET_SLOT_BYTES"));
        assert!(
            too_long(&coded).contains("1024 bytes; the instance's descriptor or ZIPNET_MAX_MESSAGE_BYTES")
        );
    }

    #[test]
    fn every_line_is_read_whatever_its_bytes_and_an_error_is_no_end() {
        let read = |from: &mut dyn BufRead| {
            let (sender, mut lines) = mpsc::channel(9);
            read_lines(&mut { from }, 4, &sender);
            drop(sender);
            let mut all = Vec::new();
            while let Some(line) = lines.blocking_recv() {
                all.push(line.map_err(|reason| reason.kind()));
            }
            all
        };
        let line = |bytes: &[u8]| Ok(Some(bytes.to_vec()));
        let text = b"one\n\xff\xfe\r\n\nlast";
        let expected = [line(b"one"), line(b"\xff\xfe"), line(b""), line(b"last")];
        assert_eq!(read(&mut text.as_slice()), expected);
        let text = b"four\r\nfive5\n5five\r\nno end in sight\nfour\nlonger";
        assert_eq!(
            read(&mut text.as_slice()),
            [line(b"four"), Ok(None), Ok(None), Ok(None), line(b"four"), Ok(None)]
        );
        assert_eq!(
            read(&mut BufReader::new(Broken(b"one\n"))),
            [line(b"one"), Err(io::ErrorKind::InvalidData)]
        );
    }
}
