//! The first pass of an audit: identifies each file, checks that it is intact and signed, and orders the files of each
//! process.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, Cursor};
use std::path::PathBuf;
use std::sync::Arc;

use zipnet_core::crypto::tree::Tree;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_reports_format::audit_log::{Header, Reader};
use zipnet_reports_format::blocks::{Damage, Flaw};
use zipnet_reports_format::input;
use zipnet_reports_format::words::{counted, printable};

use super::clocks::Sample;

/// An audit log, which may be compressed with gzip. It is read more than once.
#[derive(Clone, Debug)]
pub struct Input {
    /// The path of the file.
    pub path: PathBuf,
    /// Its content, if the path cannot be opened again, like a pipe.
    pub bytes: Option<Arc<[u8]>>,
}

impl Input {
    /// Whether it starts with the header of an audit log.
    #[must_use]
    pub fn is_audit_log(&self) -> bool {
        self.open().is_ok()
    }

    /// Opens the log and reads its header.
    ///
    /// # Errors
    /// The reason why the file cannot be used at all.
    pub(super) fn open(&self) -> Result<Reader<Box<dyn BufRead>>, String> {
        let from = match &self.bytes {
            Some(bytes) => input::decompressed(Cursor::new(Arc::clone(bytes))),
            None => File::open(&self.path).and_then(input::decompressed),
        };
        Reader::open(from.map_err(|reason| reason.to_string())?)?
            .ok_or_else(|| "it ends before its first line".to_owned())
    }

    pub(super) fn name(&self) -> String {
        printable(&self.path.display().to_string())
    }
}

/// What the first pass keeps of a file.
#[derive(Debug)]
pub(super) struct Summary<'a> {
    pub(super) input: &'a Input,
    pub(super) header: Header,
    /// The Merkle tree over the lines that the node has signed.
    pub(super) tree: Tree,
    /// How many of these are facts that this version understands.
    pub(super) facts: usize,
    /// The earliest and the latest time of a fact, by the node's clock.
    pub(super) between: (u64, u64),
    pub(super) rounds: Sample,
    chain: Digest,
    damage: Option<Damage>,
    is_forged: bool,
}

/// All files, and what is wrong with them.
#[derive(Debug, Default)]
pub(super) struct Files<'a> {
    /// The files of each process, in order. The processes of a node follow each other.
    pub(super) processes: Vec<Vec<Summary<'a>>>,
    /// Further copies of these files, or of their beginnings.
    pub(super) copies: Vec<Summary<'a>>,
    pub(super) unreadable: Vec<String>,
    pub(super) forged: Vec<String>,
    pub(super) altered: Vec<String>,
    pub(super) missing: Vec<String>,
}

impl<'a> Files<'a> {
    pub(super) fn read(inputs: &'a [Input]) -> Self {
        let mut files = Self::default();
        let mut by_process: BTreeMap<(PeerId, String), Vec<Summary<'a>>> = BTreeMap::new();
        for input in inputs {
            match Summary::of(input) {
                Err(reason) => files.unreadable.push(format!("{}: {reason}", input.name())),
                Ok(file) => {
                    files.judge(&file);
                    if file.tree.size > 0 {
                        by_process
                            .entry((file.header.node, file.header.process.clone()))
                            .or_default()
                            .push(file);
                    }
                }
            }
        }
        for mut all in by_process.into_values() {
            all.sort_by_key(|file| (file.header.file, core::cmp::Reverse(file.tree.size)));
            let mut process: Vec<Summary<'a>> = Vec::new();
            for file in all {
                match process.last() {
                    Some(last) if last.header.file == file.header.file => {
                        files.copies.push(file);
                        continue;
                    }
                    Some(last) if last.damage.is_none() && file.header.previous != Some(last.chain) => {
                        files.missing.push(format!("the file before {} is missing", file.header.file_name()));
                    }
                    Some(_) | None => {}
                }
                process.push(file);
            }
            let cut = process.iter().filter_map(|file| Some((file, file.damage.as_ref()?)));
            let cut = cut.filter(|(_, damage)| damage.what != Flaw::Altered);
            files.missing.extend(cut.map(|(file, damage)| format!("{} is {damage}", file.input.name())));
            files.processes.push(process);
        }
        files.processes.sort_by_key(|process| (process[0].header.node, process[0].between.0));
        files
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Summary<'a>> {
        self.processes.iter().flatten()
    }

    fn judge(&mut self, file: &Summary<'_>) {
        let (path, name) = (file.input.name(), file.header.file_name());
        if file.is_forged {
            self.forged
                .push(format!("{name} does not match its node's signature after {} facts", file.facts));
        }
        // The first line is the header.
        let unknown = file.tree.size.saturating_sub(1 + file.facts as u64);
        if unknown > 0 {
            self.missing
                .push(format!("{name} has {} that this version cannot read", counted(unknown, "line")));
        }
        if let Some(damage) = file.damage.as_ref().filter(|damage| damage.what == Flaw::Altered) {
            self.altered.push(format!("{path}, {name}, is {damage}"));
        }
    }
}

impl<'a> Summary<'a> {
    fn of(input: &'a Input) -> Result<Self, String> {
        let mut reader = input.open()?;
        let (mut facts, mut between, mut rounds) = (0, (u64::MAX, 0), Sample::default());
        while let Some(lines) = reader.signed().map_err(|reason| reason.to_string())? {
            for entry in lines.into_iter().filter_map(|line| line.entry) {
                facts += 1;
                between = (entry.at.min(between.0), entry.at.max(between.1));
                rounds.add(&entry);
            }
        }
        let (tree, chain, damage, is_forged) =
            (reader.tree, reader.chain(), reader.damage(), reader.is_forged);
        Ok(Self { input, header: reader.header, tree, facts, between, rounds, chain, damage, is_forged })
    }
}
