//! Reads the results, baselines and other line-based files that users name.
//!
//! A byte order mark, CRLF line ends and blank lines are accepted. Every reader has a limit, and refuses what exceeds
//! it without reading the rest.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::bufread::MultiGzDecoder;
use serde_json::error::Category;
use zipnet_facts::text::decode;
use zipnet_input::invalid;
pub use zipnet_input::{MIB, text};

/// The longest line that [`lines`] accepts.
const LINE_BYTES_MAX: u64 = 64 * MIB;

/// The lines of a file that are not blank, with their numbers and without their ends. The file may be compressed with
/// gzip. Nothing follows an error.
///
/// # Errors
/// If it cannot be opened.
pub fn lines(path: &Path) -> io::Result<impl Iterator<Item = io::Result<(usize, String)>> + use<>> {
    // A file may be too large to decode at once.
    let decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).build(decompressed(File::open(path)?)?);
    let mut from = Some(BufReader::new(decoded));
    let all = (1..).map_while(move |number| {
        let line = line(from.as_mut()?).transpose()?;
        from.take_if(|_| line.is_err());
        let placed = |reason: io::Error| io::Error::new(reason.kind(), format!("line {number}: {reason}"));
        Some(line.map(|line| (number, line)).map_err(placed))
    });
    Ok(all.filter(|line| !line.as_ref().is_ok_and(|(_, line)| line.is_empty())))
}

/// The same bytes, or their content if they are compressed with gzip.
pub fn decompressed(from: impl Read + 'static) -> io::Result<Box<dyn BufRead>> {
    let mut from = BufReader::new(from);
    Ok(if from.fill_buf()?.starts_with(&[0x1f, 0x8b]) {
        Box::new(BufReader::new(MultiGzDecoder::new(from)))
    } else {
        Box::new(from)
    })
}

/// What is wrong with a line of JSON. The text of the line is not repeated: the wrong file may hold a secret.
#[must_use]
pub fn json_mistake(reason: &serde_json::Error) -> String {
    match reason.classify() {
        Category::Eof => "it is cut short".to_owned(),
        Category::Syntax | Category::Io => format!("invalid JSON at column {}", reason.column()),
        Category::Data => format!("a missing, unknown or invalid field at column {}", reason.column()),
    }
}

fn line(from: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut bytes = Vec::new();
    match from.take(LINE_BYTES_MAX + 1).read_until(b'\n', &mut bytes)? as u64 {
        0 => Ok(None),
        1..=LINE_BYTES_MAX => Ok(Some(decode(&bytes).map_err(invalid)?.trim_ascii().to_owned())),
        _ => Err(invalid(format!("it is longer than the limit of {} MiB", LINE_BYTES_MAX / MIB))),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn file(bytes: &[u8]) -> tempfile::NamedTempFile {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(bytes).unwrap();
        file
    }

    #[test]
    fn lines_are_the_same_however_the_file_was_saved() {
        let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packed.write_all(b"a\n\nb\n").unwrap();
        let packed = packed.finish().unwrap();
        for bytes in [b"a\n\nb".as_slice(), b"\xef\xbb\xbfa\r\n \r\nb\r\n\r\n", &packed] {
            let read: Vec<_> = lines(file(bytes).path()).unwrap().map(Result::unwrap).collect();
            assert_eq!(read, [(1, "a".to_owned()), (3, "b".to_owned())]);
        }
    }

    #[test]
    fn a_refusal_names_its_cause() {
        let refusal = |bytes: &[u8]| text(file(bytes).path(), MIB).unwrap_err().to_string();
        assert!(refusal(b"ab\xe4").contains("not UTF-8"));
        let huge = file(b"");
        huge.as_file().set_len(3 << 30).unwrap();
        assert!(text(huge.path(), MIB).unwrap_err().to_string().contains("limit of 1 MiB"));
        let read: Vec<_> = lines(huge.path()).unwrap().map(|line| line.unwrap_err().to_string()).collect();
        assert_eq!(read, ["line 1: it is longer than the limit of 64 MiB"]);
    }
}
