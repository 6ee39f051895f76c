//! The index of an archive: its instance, and its logs in order, each with the numbers of its first and last file.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::ops::RangeInclusive;

use super::{Flaw, HEADER};
use crate::types::id::{LogId, decode_hex};
use crate::types::instance::Instance;

/// What an archive claims to hold. It is not signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    /// The name of the instance.
    pub instance: String,
    /// The logs, oldest first. A log whose files have all expired stays listed, so that readers notice the loss.
    pub logs: Vec<(LogId, Option<RangeInclusive<u64>>)>,
}

impl Index {
    /// The size limit of an index.
    pub const BYTES_MAX: u64 = 128 << 10;

    /// Reads an index, also one with CRLF or blank lines.
    ///
    /// # Errors
    /// If the index has another format or a malformed line, or lists a log twice.
    pub fn parse(text: &str) -> Result<Self, Flaw> {
        let mut lines = text.lines().filter(|line| !line.trim().is_empty());
        if lines.next().map(str::trim) != Some(HEADER.trim()) {
            return Err(Flaw::Format);
        }
        let name = lines.next().and_then(|line| line.strip_prefix("instance "));
        let name = name.filter(|name| Instance::new(name).is_ok()).ok_or(Flaw::Damaged)?;
        let mut index = Self { instance: name.to_string(), logs: Vec::new() };
        for line in lines {
            let number = |word: &str| word.parse::<u64>().map_err(|_| Flaw::Damaged);
            let (log, files) = match line.split_whitespace().collect::<Vec<_>>()[..] {
                [log] => (log, None),
                [log, first, last] => (log, Some(number(first)?..=number(last)?)),
                _ => return Err(Flaw::Damaged),
            };
            let log = decode_hex(log).map(LogId).filter(|log| index.position(*log).is_none());
            index.logs.push((log.ok_or(Flaw::Damaged)?, files));
        }
        Ok(index)
    }

    /// Whether it belongs to this instance. An editor may have left spaces around the name.
    #[must_use]
    pub fn is_of(&self, instance: &str) -> bool {
        self.instance.trim() == instance.trim()
    }

    fn position(&self, log: LogId) -> Option<usize> {
        self.logs.iter().position(|(listed, _)| *listed == log)
    }

    /// The numbers of a log's files.
    #[must_use]
    pub fn files(&self, log: LogId) -> Option<RangeInclusive<u64>> {
        self.logs.iter().find(|(listed, _)| *listed == log)?.1.clone()
    }

    /// The logs after `old` and before `new`; `None` if `old` is not listed.
    #[must_use]
    pub fn between(&self, old: LogId, new: LogId) -> Option<Vec<LogId>> {
        let end = self.position(new).unwrap_or(self.logs.len());
        let logs = self.logs.get(self.position(old)?.saturating_add(1)..end)?;
        Some(logs.iter().map(|(log, _)| *log).collect())
    }
}

impl fmt::Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}instance {}", self.instance)?;
        self.logs.iter().try_for_each(|(log, files)| match files {
            Some(files) => writeln!(f, "{log} {} {}", files.start(), files.end()),
            None => writeln!(f, "{log}"),
        })
    }
}
