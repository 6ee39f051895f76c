//! What a process told, in files that can be given away: complete, compressed, chained, and signed by the node.
//!
//! A file is text in blocks behind the line `zipnet audit log 1`, as in a [trace](crate::trace). The first line is a
//! [`Header`], and each further one an [`Entry`]. A process writes several files, one after the other, and each names the end
//! of the chain of the one before. Besides these lines, each block ends with a [`Checkpoint`] of all of them so far.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::{Deserialize, Serialize};
use zipnet_core::checkpoint::{Checkpoint, Note, Origin};
use zipnet_core::id::{Digest, PeerId, Role};
use zipnet_core::key::{Identity, Signature};
use zipnet_core::tree::{Frontier, leaf};
use zipnet_facts::Account;

use crate::blocks::{self, BLOCK_BYTES, Damage, Text};

/// The first line of every audit log.
pub const MAGIC: &[u8] = b"zipnet audit log 1\n";
const _: () = assert!(zipnet_facts::formats::AUDIT_LOG.is_named_by(MAGIC));

/// A line takes memory however short it is. Nodes begin another file long before this.
const LINES_MAX: usize = 1 << 22;

/// How the names of such files end.
pub const SUFFIX: &str = ".audit";

/// Whose log it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// Of the binary.
    pub version: String,
    /// The instance's name.
    pub instance: String,
    /// Who tells.
    pub node: PeerId,
    /// What it is.
    pub role: Role,
    /// Which of its processes: see [`Account::process`].
    pub process: String,
    /// Which file of the process, from zero. No number is used twice.
    pub file: u32,
    /// The variables that decide when there are rounds: times in milliseconds, and counts, with zero for one that is not set.
    pub settings: BTreeMap<String, u64>,
    /// The end of the chain of the file before; none in the first file of a process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<Digest>,
}

impl Header {
    /// What the checkpoints of this file are of. `None` if `process` is not 16 hexadecimal digits.
    pub(crate) fn origin(&self) -> Option<Origin> {
        let process = u64::from_str_radix(&self.process, 16).ok()?;
        (format!("{process:016x}") == self.process).then_some(Origin::Audit {
            node: self.node,
            process,
            file: self.file,
        })
    }

    /// The node, for people.
    pub(crate) fn name(&self) -> String {
        format!("{} {}", self.role, self.node.short())
    }

    /// The file, for people: how its name ends, and whose it is.
    pub(crate) fn file_name(&self) -> String {
        format!("file {}-{:04} of {}", self.process.escape_debug(), self.file, self.name())
    }
}

/// A line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// When, by the clock of the machine: microseconds since 1970.
    pub at: u64,
    /// What.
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

/// Writes a file.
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
    /// What the writer says, or that the header names no process.
    pub fn new(to: W, header: &Header, identity: Identity) -> io::Result<Self> {
        let origin =
            header.origin().ok_or_else(|| io::Error::other("a process has 16 hexadecimal digits"))?;
        let blocks = blocks::Writer::new(to, MAGIC)?;
        let mut writer = Self { blocks, identity, origin, lines: Frontier::default(), unsigned: 0 };
        writer.line(header)?;
        Ok(writer)
    }

    /// Takes something in. It is written with the next [`Writer::flush`], or once there is enough for a block.
    ///
    /// # Errors
    /// What the writer says. The file ends there: what comes later belongs into another one.
    pub fn tell(&mut self, entry: &Entry) -> io::Result<()> {
        self.line(entry)
    }

    /// Signs and writes what was taken in. Returns the checkpoint of the whole file so far, for witnesses.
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

/// A file that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditLog {
    /// Whose it is.
    pub header: Header,
    /// What could be read, as far as the node has signed it.
    pub entries: Vec<Entry>,
    /// Lines that this version does not understand.
    pub unknown: u64,
    /// The [`leaf`] of each line that the node has signed, the header first.
    pub leaves: Vec<Digest>,
    /// Whether the file has more than that. No node writes such a file.
    pub is_forged: bool,
    /// The end of its chain.
    pub chain: Digest,
    /// Where the file stops being what was written, and why. What stands before is whole.
    pub damage: Option<Damage>,
}

impl AuditLog {
    /// Reads a file as far as it is whole. `None` if it ends before it says whose it is, as after a power failure.
    ///
    /// # Errors
    /// Why nothing of it can be used.
    pub fn read(bytes: &[u8]) -> Result<Option<Self>, String> {
        if MAGIC.starts_with(bytes) {
            return Ok(None);
        }
        let Text { text, chain, damage } =
            blocks::read(bytes, MAGIC).ok_or("it is no audit log of version 1")?;
        let mut lines = text.split_terminator('\n');
        if lines.clone().nth(LINES_MAX).is_some() {
            return Err("it has more lines than a node writes into one file".to_owned());
        }
        let Some(first) = lines.next() else {
            return match damage {
                Some(damage) if !damage.is_cut() => Err(damage.to_string()),
                Some(_) | None => Ok(None),
            };
        };
        let header: Header = serde_json::from_str(first)
            .map_err(|reason| format!("its first line does not say whose log it is: {reason}"))?;
        let (mut entries, mut unknown) = (Vec::new(), 0);
        let (signed, leaves, is_forged) = signed(&header, first, lines);
        for line in signed.into_iter().skip(1) {
            match serde_json::from_str(line) {
                Ok(entry) => entries.push(entry),
                Err(_) => unknown += 1,
            }
        }
        Ok(Some(Self { header, entries, unknown, leaves, is_forged, chain: Digest(chain), damage }))
    }
}

/// The lines that the node has signed, their leaves, and whether there is anything else.
fn signed<'a>(
    header: &Header,
    first: &'a str,
    rest: impl Iterator<Item = &'a str>,
) -> (Vec<&'a str>, Vec<Digest>, bool) {
    let (mut lines, mut leaves, mut frontier) = (Vec::new(), Vec::new(), Frontier::default());
    let (mut count, mut is_sealed) = (0, false);
    for line in [first].into_iter().chain(rest) {
        if let Ok(Seal { checkpoint }) = serde_json::from_str(line) {
            let expected = header.origin().map(|origin| Checkpoint { origin, tree: frontier.tree() });
            is_sealed = checkpoint
                .parse()
                .is_ok_and(|note: Note| Some(note.checkpoint) == expected && note.is_signed_by(&header.node));
            if !is_sealed {
                break;
            }
            count = lines.len();
        } else {
            let hash = leaf(line.as_bytes());
            frontier.push(hash);
            leaves.push(hash);
            lines.push(line);
            is_sealed = false;
        }
    }
    lines.truncate(count);
    leaves.truncate(count);
    (lines, leaves, !is_sealed)
}

#[cfg(test)]
pub(crate) mod tests {
    use zipnet_core::key::NodeSecret;
    use zipnet_facts::Fact;

    use super::*;

    pub(crate) fn header(node: u8, process: &str) -> Header {
        Header {
            version: "0.1.0".into(),
            instance: "acme.tests".into(),
            node: PeerId([node; 32]),
            role: Role::Server,
            process: process.into(),
            file: 0,
            settings: BTreeMap::new(),
            previous: None,
        }
    }

    pub(crate) fn identity(node: u8) -> Identity {
        Identity::from_secret(&NodeSecret::from_bytes([node; 32]))
    }

    /// Of a node that has this [`identity`].
    pub(crate) fn signing(node: u8) -> Header {
        Header { node: identity(node).peer(), ..header(node, &"07".repeat(8)) }
    }

    pub(crate) fn entry(header: &Header, at: u64, seq: u64, fact: Fact) -> Entry {
        Entry { at, account: Account { process: header.process.clone(), seq, node: Some(header.node), fact } }
    }

    #[test]
    fn a_flood_of_empty_lines_is_refused() {
        let mut bytes = Vec::new();
        let mut writer = blocks::Writer::new(&mut bytes, MAGIC).unwrap();
        writer.write_all(&vec![b'\n'; LINES_MAX + 1]).and_then(|()| writer.end_block()).unwrap();
        assert!(AuditLog::read(&bytes).unwrap_err().contains("more lines"));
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
        let log = AuditLog::read(&bytes).unwrap().unwrap();
        assert_eq!((log.header, log.entries, log.chain), (header, entries, chain));
        assert_eq!((log.unknown, log.leaves.len(), log.is_forged, log.damage), (0, 51, false, None));
        let cut = AuditLog::read(&bytes[..bytes.len() - 1]).unwrap().unwrap();
        assert_eq!((cut.entries.len(), cut.damage.is_some()), (40, true));
        for length in [0, 5, MAGIC.len(), MAGIC.len() + 9] {
            assert_eq!(AuditLog::read(&bytes[..length]), Ok(None), "{length} bytes");
        }
        assert!(AuditLog::read(b"something else").is_err());
    }

    #[test]
    fn a_repaired_chain_does_not_repair_the_checkpoints() {
        let (header, mut bytes) = (signing(1), Vec::new());
        let mut writer = Writer::new(&mut bytes, &header, identity(1)).unwrap();
        for seq in 0..3 {
            writer.tell(&entry(&header, 7, seq, Fact::SnapshotTaken { index: seq })).unwrap();
            writer.flush().unwrap();
        }
        let text = blocks::read(&bytes, MAGIC).unwrap().text;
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
            let mut bytes = Vec::new();
            let mut blocks = blocks::Writer::new(&mut bytes, MAGIC).unwrap();
            blocks.write_all(text.as_bytes()).and_then(|()| blocks.end_block()).unwrap();
            let log = AuditLog::read(&bytes).unwrap().unwrap();
            assert_eq!(((log.entries.len(), log.is_forged), log.damage), (expected, None), "{text}");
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
        let log = AuditLog::read(&bytes).unwrap().unwrap();
        assert!(!log.is_forged && log.entries.len() >= 100);
    }

    #[test]
    fn what_a_later_version_tells_is_counted() {
        let header = signing(1);
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes, &header, identity(1)).unwrap();
        writer.line(&serde_json::json!({ "at": 1, "seq": 0, "event": "new-in-the-next" })).unwrap();
        writer.flush().unwrap();
        assert_eq!(AuditLog::read(&bytes).unwrap().unwrap().unknown, 1);
    }
}
