//! Audit logs: a process's events in shareable files that are complete, compressed, hash-chained, and signed by the
//! node.
//!
//! A file is text in blocks after the line `zipnet audit log 1`, like a [trace](crate::trace). The first line is a
//! [`Header`], and each further one an [`Entry`]. A process writes a sequence of files, each of which names the last
//! chain hash of its predecessor. Each block ends with a [`Checkpoint`] over all lines so far.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Read as _, Write};

use serde::{Deserialize, Serialize};
use zipnet_core::crypto::key::{Identity, Signature};
use zipnet_core::crypto::tree::{Frontier, Tree, leaf};
use zipnet_core::signatures::checkpoint::{Checkpoint, Note, Origin};
use zipnet_core::types::id::{Digest, PeerId, Role};
use zipnet_facts::Account;

use crate::blocks::{self, BLOCK_BYTES, Damage, Flaw};

/// The first line of every audit log.
pub const MAGIC: &[u8] = b"zipnet audit log 1\n";
const _: () = assert!(zipnet_facts::formats::AUDIT_LOG.is_named_by(MAGIC));

/// The most lines between two checkpoints. A node signs at least every half block, and no line is that short.
const UNSIGNED_MAX: usize = BLOCK_BYTES / 16;

/// The file name suffix of audit logs.
pub const SUFFIX: &str = ".audit";

/// The first line of an audit log, which identifies its node, process and file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The version of the binary that wrote the log.
    pub version: String,
    /// The instance's name.
    pub instance: String,
    /// The node that writes the log.
    pub node: PeerId,
    /// The node's role.
    pub role: Role,
    /// The id of the process: see [`Account::process`].
    pub process: String,
    /// The number of the file within its process, from zero. No number is used twice.
    pub file: u32,
    /// The variables that decide when there are rounds: times in milliseconds, and counts, with zero for one that is
    /// not set. Also the sizes among the round parameters, unless these are the default ones.
    pub settings: BTreeMap<String, u64>,
    /// The last chain hash of the previous file, or `None` in the first file of a process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<Digest>,
}

impl Header {
    /// The origin that this file's checkpoints name. `None` if `process` is not 16 hexadecimal digits.
    pub fn origin(&self) -> Option<Origin> {
        let process = u64::from_str_radix(&self.process, 16).ok()?;
        (format!("{process:016x}") == self.process).then_some(Origin::Audit {
            node: self.node,
            process,
            file: self.file,
        })
    }

    /// The node's role and short id, for messages.
    pub fn name(&self) -> String {
        format!("{} {}", self.role, self.node.short())
    }

    /// The end of the file's name and its node, for messages.
    pub fn file_name(&self) -> String {
        format!("file {}-{:04} of {}", self.process.escape_debug(), self.file, self.name())
    }
}

/// A line of an audit log: an event and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The time of the event by the node's clock, in microseconds since 1970.
    pub at: u64,
    /// The logged event.
    #[serde(flatten)]
    pub account: Account,
}

/// The last line of a block.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Seal {
    /// A [`Note`].
    checkpoint: String,
}

/// Writes one file of an audit log, and signs its checkpoints.
#[derive(Debug)]
pub struct Writer<W> {
    blocks: blocks::Writer<W>,
    identity: Identity,
    origin: Origin,
    lines: Frontier,
    /// Bytes since the last checkpoint.
    unsigned: usize,
}

impl<W: Write> Writer<W> {
    /// Begins a file. `identity` is that of the header's node.
    ///
    /// # Errors
    /// If writing fails, or the header names no process.
    pub fn new(to: W, header: &Header, identity: Identity) -> io::Result<Self> {
        let origin =
            header.origin().ok_or_else(|| io::Error::other("a process has 16 hexadecimal digits"))?;
        let blocks = blocks::Writer::new(to, MAGIC)?;
        let mut writer = Self { blocks, identity, origin, lines: Frontier::default(), unsigned: 0 };
        writer.line(header)?;
        Ok(writer)
    }

    /// Buffers an entry. It is written with the next [`Writer::flush`], or once there is enough for a block.
    ///
    /// # Errors
    /// If writing fails. The file ends there: later entries belong in a new file.
    pub fn tell(&mut self, entry: &Entry) -> io::Result<()> {
        self.line(entry)
    }

    /// Signs and writes the buffered entries. Returns the checkpoint of the whole file so far, for witnesses.
    ///
    /// # Errors
    /// As [`Writer::tell`].
    pub fn flush(&mut self) -> io::Result<(Checkpoint, Signature)> {
        let checkpoint = Checkpoint { origin: self.origin, tree: self.lines.tree() };
        let signature = checkpoint.sign(&self.identity);
        if core::mem::take(&mut self.unsigned) > 0 {
            let note = Note { checkpoint, signatures: vec![(self.identity.peer(), signature)] };
            writeln!(self.blocks, "{}", serde_json::to_string(&Seal { checkpoint: note.to_string() })?)?;
        }
        self.blocks.end_block()?;
        Ok((checkpoint, signature))
    }

    /// The end of the chain, for the [`Header`] of the next file.
    pub fn chain(&self) -> Digest {
        Digest(self.blocks.chain())
    }

    fn line(&mut self, line: &impl Serialize) -> io::Result<()> {
        let text = serde_json::to_string(line)?;
        self.lines.push(leaf(text.as_bytes()));
        self.unsigned += text.len() + 1;
        writeln!(self.blocks, "{text}")?;
        // A block that ran full would end without a checkpoint, and look forged if the process were killed then.
        if self.unsigned > BLOCK_BYTES / 2 {
            self.flush()?;
        }
        Ok(())
    }
}

/// Reads a file from checkpoint to checkpoint.
#[derive(Debug)]
pub struct Reader<R> {
    /// The header. It is unauthenticated until the first checkpoint.
    pub header: Header,
    /// The Merkle tree over the lines returned so far.
    pub tree: Tree,
    /// Whether the file has more than its node has signed. No node writes such a file.
    pub is_forged: bool,
    lines: blocks::Reader<R>,
    frontier: Frontier,
    unsigned: Vec<Signed>,
}

/// A line that its node has signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    /// Its [`leaf`].
    pub leaf: Digest,
    /// `None` for the header, and for a line that this version does not understand.
    pub entry: Option<Entry>,
}

impl<R: BufRead> Reader<R> {
    /// Reads the header. `None` if the file is truncated before the header ends, as after a power failure.
    ///
    /// # Errors
    /// The reason why the file cannot be used at all.
    pub fn open(mut from: R) -> Result<Option<Self>, String> {
        let mut magic = Vec::new();
        (&mut from).take(MAGIC.len() as u64).read_to_end(&mut magic).map_err(|reason| reason.to_string())?;
        if magic.strip_suffix(b"\r") == MAGIC.strip_suffix(b"\n") {
            return Err("its line ends were converted to CRLF: copy it as a binary file".to_owned());
        } else if !MAGIC.starts_with(&magic) {
            return Err("it is not an audit log of version 1".to_owned());
        }
        let mut lines = blocks::Reader::new(from, MAGIC, false);
        let Some(first) = lines.line().map_err(|reason| reason.to_string())? else {
            let damage = lines.damage.filter(|damage| damage.what != Flaw::Cut);
            return damage.map_or(Ok(None), |damage| Err(format!("it is {damage}")));
        };
        let header = serde_json::from_str(&first).map_err(|_| "its first line does not identify the node")?;
        let (leaf, mut frontier) = (leaf(first.as_bytes()), Frontier::default());
        let tree = frontier.tree();
        frontier.push(leaf);
        let unsigned = vec![Signed { leaf, entry: None }];
        Ok(Some(Self { header, tree, is_forged: false, lines, frontier, unsigned }))
    }

    /// The lines up to the next checkpoint. `None` at the end of what the node has signed.
    ///
    /// # Errors
    /// If reading fails.
    pub fn signed(&mut self) -> io::Result<Option<Vec<Signed>>> {
        let mut bytes = 0;
        while !self.is_forged
            && let Some(line) = self.lines.line()?
        {
            if let Ok(Seal { checkpoint }) = serde_json::from_str(&line) {
                let tree = self.frontier.tree();
                let expected = self.header.origin().map(|origin| Checkpoint { origin, tree });
                let fits =
                    |note: Note| Some(note.checkpoint) == expected && note.is_signed_by(&self.header.node);
                if checkpoint.parse().is_ok_and(fits) {
                    self.tree = tree;
                    return Ok(Some(core::mem::take(&mut self.unsigned)));
                }
                self.is_forged = true;
            } else {
                let leaf = leaf(line.as_bytes());
                self.frontier.push(leaf);
                self.unsigned.push(Signed { leaf, entry: serde_json::from_str(&line).ok() });
                bytes += line.len();
                self.is_forged = self.unsigned.len() > UNSIGNED_MAX || bytes > 8 * BLOCK_BYTES;
            }
        }
        self.is_forged |= !self.unsigned.is_empty();
        Ok(None)
    }

    /// The end of its chain, as far as it was read.
    pub fn chain(&self) -> Digest {
        Digest(self.lines.chain)
    }

    /// Where the file is damaged, once reading has reached that point.
    pub fn damage(&self) -> Option<Damage> {
        self.lines.damage.clone()
    }

    /// All further entries that the node has signed.
    ///
    /// # Errors
    /// If reading fails.
    pub fn entries(&mut self) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        while let Some(lines) = self.signed()? {
            entries.extend(lines.into_iter().filter_map(|line| line.entry));
        }
        Ok(entries)
    }
}

#[cfg(test)]
mod tests {
    use zipnet_facts::Fact;

    use super::*;
    use crate::sample::{entry, identity, signing};

    fn read(bytes: &[u8]) -> (Vec<Entry>, Reader<&[u8]>) {
        let mut reader = Reader::open(bytes).unwrap().unwrap();
        (reader.entries().unwrap(), reader)
    }

    #[test]
    fn a_flood_of_empty_lines_is_not_read_to_its_end() {
        let first = serde_json::to_string(&signing(1)).unwrap();
        let bytes = blocks::tests::written(MAGIC, &[&first, &"\n".repeat(BLOCK_BYTES)]);
        let (_, reader) = read(&bytes);
        assert!(reader.is_forged && reader.unsigned.len() == UNSIGNED_MAX + 1);
    }

    #[test]
    fn a_log_reads_back_up_to_where_it_was_cut() {
        let header = signing(1);
        let entries: Vec<_> =
            (0..50).map(|seq| entry(&header, seq * 1_000, seq, Fact::SnapshotTaken { index: seq })).collect();
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes, &header, identity(1)).unwrap();
        for (number, entry) in entries.iter().enumerate() {
            writer.tell(entry).unwrap();
            if number % 10 == 9 {
                writer.flush().unwrap();
            }
        }
        let chain = writer.chain();
        let (all, log) = read(&bytes);
        assert_eq!((&log.header, all, log.chain()), (&header, entries, chain));
        assert_eq!((log.tree.size, log.is_forged, log.damage()), (51, false, None));
        let (some, cut) = read(&bytes[..bytes.len() - 1]);
        assert_eq!((some.len(), cut.damage().is_some()), (40, true));
        for length in [0, 5, MAGIC.len(), MAGIC.len() + 9] {
            assert!(Reader::open(&bytes[..length]).unwrap().is_none(), "{length} bytes");
        }
        assert!(Reader::open(&b"something else"[..]).is_err());
        assert!(Reader::open(&b"zipnet audit log 1\r\n"[..]).unwrap_err().contains("CRLF"));
    }

    #[test]
    fn a_repaired_chain_does_not_repair_the_checkpoints() {
        let (header, mut bytes) = (signing(1), Vec::new());
        let mut writer = Writer::new(&mut bytes, &header, identity(1)).unwrap();
        for seq in 0..3 {
            writer.tell(&entry(&header, 7, seq, Fact::SnapshotTaken { index: seq })).unwrap();
            writer.flush().unwrap();
        }
        let text = blocks::tests::read(MAGIC, &bytes).0.join("\n") + "\n";
        let lines: Vec<_> = text.split_inclusive('\n').collect();
        let of = |places: &[usize]| places.iter().map(|place| lines[*place]).collect::<String>();
        for (text, expected) in [
            (text.clone(), (3, false)),
            (text.replace("acme", "other"), (0, true)),
            (text.replace("\"index\":1", "\"index\":9"), (1, true)),
            (of(&[0, 1, 2, 5, 6]), (1, true)),
            (of(&[0, 3, 1, 5, 6]), (0, true)),
            (of(&[0, 1, 3, 5]), (0, true)),
            (text.clone() + lines[1], (3, true)),
        ] {
            let bytes = blocks::tests::written(MAGIC, &[&text]);
            let (entries, log) = read(&bytes);
            assert_eq!(((entries.len(), log.is_forged), log.damage()), (expected, None), "{text}");
        }
    }

    #[test]
    fn a_process_that_is_killed_in_a_flood_leaves_nothing_unsigned() {
        let (header, mut bytes) = (signing(1), Vec::new());
        let mut writer = Writer::new(&mut bytes, &header, identity(1)).unwrap();
        for seq in 0..150 {
            writer
                .tell(&entry(&header, 7, seq, Fact::Warning { text: "w".repeat(BLOCK_BYTES / 100) }))
                .unwrap();
        }
        let (entries, log) = read(&bytes);
        assert!(!log.is_forged && entries.len() >= 100);
    }

    #[test]
    fn what_a_later_version_tells_is_signed_and_skipped() {
        let header = signing(1);
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes, &header, identity(1)).unwrap();
        writer.line(&serde_json::json!({ "at": 1, "seq": 0, "event": "new-in-the-next" })).unwrap();
        writer.flush().unwrap();
        let (entries, log) = read(&bytes);
        assert_eq!((entries.len(), log.tree.size, log.is_forged), (0, 2, false));
    }
}
