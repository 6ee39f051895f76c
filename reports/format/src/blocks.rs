//! The container format of traces and audit logs: text in compressed, hash-chained blocks.
//!
//! ```text
//! file   = magic block*
//! block  = length: u32 little endian · that many bytes of a zlib stream · chain: 32 bytes
//! chain  = SHA-256(chain before ‖ the bytes of the zlib stream); before the first block SHA-256(magic)
//! ```
//!
//! The streams hold lines of UTF-8, one after the other, and a line may go on in the next block. The magic is a line
//! that names what the file is. `reports/tests/verify_trace.py` reads the format with nothing but Python's standard
//! library.

use core::fmt;
use std::io::{self, BufRead, Read as _, Write};

use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use sha2::{Digest as _, Sha256};

/// The most bytes of text in a block. Readers reject more.
pub(crate) const BLOCK_BYTES: usize = 1 << 20;

/// The most bytes in a line. Readers reject more.
const LINE_BYTES_MAX: usize = 256 << 20;

/// The highest compression ratio that readers accept, beyond the first `UNCOUNTED_BYTES`. Real files have about ten.
const RATIO_MAX: u64 = 64;
const UNCOUNTED_BYTES: u64 = 16 << 20;

/// The most bytes of a compressed block: text that does not compress grows by a few bytes.
const STREAM_BYTES_MAX: usize = BLOCK_BYTES + (1 << 12);

/// Where a file is damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The byte at which the first damaged block begins.
    pub offset: u64,
    /// What is wrong with it.
    pub what: Flaw,
}

/// What is wrong with a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// The file lacks its end, or has zeros in its place, as after a power failure.
    Cut,
    /// Its bytes are not those that were written.
    Altered,
    /// It exceeds a limit of the reader.
    TooLarge,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let offset = self.offset;
        match self.what {
            Flaw::Cut => write!(f, "cut short: the end is missing after byte {offset}"),
            Flaw::Altered => write!(f, "damaged from byte {offset} on"),
            Flaw::TooLarge => write!(
                f,
                "too large from byte {offset} on: the limits are 1 MiB of text in a block, {RATIO_MAX} times the file's size, \
                 and 1 GiB in a trace"
            ),
        }
    }
}

/// Writes text block by block.
#[derive(Debug)]
pub(crate) struct Writer<W> {
    to: W,
    chain: [u8; 32],
    text: Vec<u8>,
}

impl<W: Write> Writer<W> {
    pub(crate) fn new(mut to: W, magic: &[u8]) -> io::Result<Self> {
        to.write_all(magic)?;
        Ok(Self { to, chain: Sha256::digest(magic).into(), text: Vec::new() })
    }

    /// Writes the buffered text as a block, if there is any, and flushes.
    pub(crate) fn end_block(&mut self) -> io::Result<()> {
        if !self.text.is_empty() {
            self.block()?;
        }
        self.to.flush()
    }

    /// The end of the chain so far.
    pub(crate) fn chain(&self) -> [u8; 32] {
        self.chain
    }

    fn block(&mut self) -> io::Result<()> {
        let mut stream = ZlibEncoder::new(Vec::new(), Compression::default());
        stream.write_all(&self.text)?;
        let stream = stream.finish()?;
        self.text.clear();
        self.chain = link(&self.chain, &stream);
        let length = u32::try_from(stream.len()).map_err(io::Error::other)?;
        // Use a single write, so that a killed process leaves whole blocks.
        let block = [length.to_le_bytes().as_slice(), &stream, &self.chain].concat();
        self.to.write_all(&block)
    }
}

/// Buffers text, and writes each block when it is full.
impl<W: Write> Write for Writer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = BLOCK_BYTES - self.text.len();
        let taken = bytes.get(..room).unwrap_or(bytes);
        self.text.extend_from_slice(taken);
        if self.text.len() == BLOCK_BYTES {
            self.block()?;
        }
        Ok(taken.len())
    }

    /// Does nothing: blocks are written when they are full, or by `end_block`.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn link(before: &[u8; 32], stream: &[u8]) -> [u8; 32] {
    Sha256::new().chain_update(before).chain_update(stream).finalize().into()
}

/// Reads lines block by block, up to the first damage.
#[derive(Debug)]
pub(crate) struct Reader<R> {
    from: R,
    /// Where the next block begins.
    offset: u64,
    /// The chain hash of the last intact block.
    pub(crate) chain: [u8; 32],
    /// Why no further block is read, unless the file ends regularly.
    pub(crate) damage: Option<Damage>,
    /// Whether what remains of a cut block is read too, although its hash is missing.
    salvages: bool,
    text: Vec<u8>,
    /// How much of `text` was returned, and how much has no line end.
    taken: usize,
    searched: usize,
    /// Text of all blocks so far, in bytes.
    total: u64,
}

impl<R: BufRead> Reader<R> {
    /// `from` must be positioned after the magic.
    pub(crate) fn new(from: R, magic: &[u8], salvages: bool) -> Self {
        let (offset, chain) = (magic.len() as u64, Sha256::digest(magic).into());
        Self {
            from,
            offset,
            chain,
            damage: None,
            salvages,
            text: Vec::new(),
            taken: 0,
            searched: 0,
            total: 0,
        }
    }

    /// The next whole line, without its end.
    pub(crate) fn line(&mut self) -> io::Result<Option<String>> {
        loop {
            if let Some(length) = self.text[self.searched..].iter().position(|byte| *byte == b'\n') {
                let end = self.searched + length;
                let line = String::from_utf8_lossy(&self.text[self.taken..end]).into_owned();
                (self.taken, self.searched) = (end + 1, end + 1);
                return Ok(Some(line));
            }
            self.text.drain(..core::mem::take(&mut self.taken));
            self.searched = self.text.len();
            if self.damage.is_some() {
                return Ok(None);
            }
            match self.block() {
                Ok(Ok(true)) => {}
                Ok(Ok(false)) if self.text.is_empty() => return Ok(None),
                Ok(Ok(false)) => self.stop(Flaw::Cut),
                Ok(Err(what)) => self.stop(what),
                // The error that gzip returns for a truncated file.
                Err(reason) if reason.kind() == io::ErrorKind::UnexpectedEof => self.stop(Flaw::Cut),
                Err(reason) => return Err(reason),
            }
        }
    }

    /// Reads no further block.
    pub(crate) fn stop(&mut self, what: Flaw) {
        self.damage.get_or_insert(Damage { offset: self.offset, what });
    }

    /// Appends the text of the next block. `false` at the end of the file.
    fn block(&mut self) -> io::Result<Result<bool, Flaw>> {
        let head = self.bytes(4)?;
        let Ok(length) = <[u8; 4]>::try_from(&head[..]) else {
            return Ok(if head.is_empty() { Ok(false) } else { Err(Flaw::Cut) });
        };
        let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
        if length > STREAM_BYTES_MAX {
            return Ok(Err(Flaw::Altered));
        }
        let bytes = self.bytes(length + 32)?;
        let (stream, end) = bytes.split_at(length.min(bytes.len()));
        let linked = link(&self.chain, stream);
        if linked != *end {
            let written = &bytes[..bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)];
            let (stream, end) = written.split_at(length.min(written.len()));
            if !linked.starts_with(end) || !self.only_zeros_follow()? {
                return Ok(Err(Flaw::Altered));
            }
            if self.salvages {
                // An error is expected: the stream is incomplete.
                drop(self.inflate(stream));
            }
            return Ok(Err(Flaw::Cut));
        }
        let before = self.text.len();
        let inflated = self.inflate(stream);
        let added = self.text.len() - before;
        self.total += added as u64;
        let end = self.offset + 4 + bytes.len() as u64;
        let is_too_large =
            added > BLOCK_BYTES || before > LINE_BYTES_MAX || self.total > UNCOUNTED_BYTES + RATIO_MAX * end;
        if is_too_large || inflated.is_err() {
            self.text.truncate(before);
            return Ok(Err(if is_too_large { Flaw::TooLarge } else { Flaw::Altered }));
        }
        (self.chain, self.offset) = (linked, end);
        Ok(Ok(true))
    }

    fn inflate(&mut self, stream: &[u8]) -> io::Result<usize> {
        ZlibDecoder::new(stream).take(BLOCK_BYTES as u64 + 1).read_to_end(&mut self.text)
    }

    /// Reads `count` bytes, or fewer at the end of the file.
    fn bytes(&mut self, count: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(count);
        (&mut self.from).take(count as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn only_zeros_follow(&mut self) -> io::Result<bool> {
        let other = (&mut self.from).bytes().find(|byte| !matches!(byte, Ok(0)));
        Ok(other.transpose()?.is_none())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const MAGIC: &[u8] = b"a magic\n";

    /// A file with a block for each text.
    pub(crate) fn written(magic: &[u8], texts: &[&str]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes, magic).unwrap();
        for text in texts {
            writer.write_all(text.as_bytes()).and_then(|()| writer.end_block()).unwrap();
        }
        bytes
    }

    pub(crate) fn read(magic: &[u8], bytes: &[u8]) -> (Vec<String>, Option<Flaw>) {
        let mut reader = Reader::new(&bytes[magic.len()..], magic, false);
        let lines = core::iter::from_fn(|| reader.line().unwrap()).collect();
        (lines, reader.damage.map(|damage| damage.what))
    }

    #[test]
    fn blocks_and_files_that_inflate_too_much_are_refused() {
        let mut stream = ZlibEncoder::new(Vec::new(), Compression::default());
        stream.write_all(&vec![b'a'; 2 * BLOCK_BYTES]).unwrap();
        let stream = stream.finish().unwrap();
        let length = u32::try_from(stream.len()).unwrap().to_le_bytes();
        let bytes = [MAGIC, &length, &stream, &link(&Sha256::digest(MAGIC).into(), &stream)].concat();
        assert_eq!(read(MAGIC, &bytes), (Vec::new(), Some(Flaw::TooLarge)));
        let line = "a".repeat(BLOCK_BYTES - 1) + "\n";
        let (lines, flaw) = read(MAGIC, &written(MAGIC, &[line.as_str(); 40]));
        assert_eq!((lines.len(), flaw), (17, Some(Flaw::TooLarge)));
    }

    #[test]
    fn a_line_may_span_blocks() {
        let bytes = written(MAGIC, &["", "one\ntw", "o\n"]);
        assert_eq!(read(MAGIC, &bytes), (vec!["one".to_owned(), "two".to_owned()], None));
    }

    #[test]
    fn zeros_in_place_of_the_end_are_a_cut_and_a_changed_byte_is_not() {
        let (first, whole) = (written(MAGIC, &["one\n"]).len(), written(MAGIC, &["one\n", "two\n"]));
        for length in first + 1..=whole.len() {
            let padded = [&whole[..length], &[0; 1_500]].concat();
            assert_eq!(read(MAGIC, &padded).1, Some(Flaw::Cut), "{length}");
            assert_eq!(read(MAGIC, &whole[..length]).1, (length < whole.len()).then_some(Flaw::Cut));
        }
        for place in first + 4..whole.len() {
            let mut changed = whole.clone();
            changed[place] = changed[place].wrapping_add(1).max(1);
            assert_eq!(read(MAGIC, &changed), (vec!["one".to_owned()], Some(Flaw::Altered)), "{place}");
        }
    }
}
