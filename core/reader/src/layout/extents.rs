//! The file in which a writer notes what it has stored. Without it, records that were lost at either end of a log look like
//! a late start, the retention, or an early stop.

use core::fmt;
use std::collections::BTreeMap;

use zipnet_core::archive::{File, HEADER};
use zipnet_core::types::id::{LogId, Round};
use zipnet_facts::text::decode;

use super::{body, parse_log};

/// For each log, a first round and a last confirmed one. The files may have more, but never less.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extents(pub(crate) BTreeMap<LogId, (Round, Round)>);

impl Extents {
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let extent = |line: &str| {
            let [log, first, last] = Vec::from_iter(line.split_whitespace())[..] else { return None };
            Some((parse_log(log)?, (Round(first.parse().ok()?), Round(last.parse().ok()?))))
        };
        body(&decode(bytes).ok()?)?.map(extent).collect::<Option<_>>().map(Self)
    }

    /// Widens a log's extent to the records of a file.
    pub(crate) fn include(&mut self, file: &File) {
        let entries = file.entries();
        if let Some((first, last)) = entries.first().zip(entries.iter().rfind(|entry| entry.confirmed)) {
            let extent = self.0.entry(first.log).or_insert((first.round, last.round));
            *extent = (extent.0.min(first.round), extent.1.max(last.round));
        }
    }

    /// Describes each part of these extents that is outside the `held` ones.
    pub(crate) fn losses(&self, held: &Self) -> Vec<String> {
        let mut losses = Vec::new();
        for (log, &(first, last)) in &self.0 {
            let mut lose = |from: Round, to: Round| {
                losses.push(format!("log {} has lost {from} to {to}", log.short()));
            };
            let Some(&(start, end)) = held.0.get(log) else {
                lose(first, last);
                continue;
            };
            if first < start {
                lose(first, Round(start.0 - 1));
            }
            if end < last {
                lose(end.next(), last);
            }
        }
        losses
    }
}

impl fmt::Display for Extents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HEADER)?;
        self.0.iter().try_for_each(|(log, (first, last))| writeln!(f, "{log} {} {}", first.0, last.0))
    }
}
