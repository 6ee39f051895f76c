//! Up to which file each log has expired. A peer could otherwise offer those files again, with any age.

use std::collections::BTreeMap;
use std::io;

use zipnet_core::archive::HEADER;
use zipnet_core::types::id::LogId;

use crate::Store;

const FILE: &str = "expired";

/// The highest expired file of each log, by the log's id as text.
#[derive(Default)]
pub(super) struct Expired(BTreeMap<String, u64>);

impl Expired {
    /// Adds what the folder has. A damaged line is skipped.
    pub(super) fn load(&mut self, store: &dyn Store) -> io::Result<()> {
        let bytes = store.read(FILE)?.unwrap_or_default();
        for line in String::from_utf8_lossy(&bytes).lines() {
            if let Some((log, Ok(number))) = line.split_once(' ').map(|(log, number)| (log, number.parse())) {
                self.raise(log.to_owned(), number);
            }
        }
        Ok(())
    }

    /// Stores files that have just been deleted, which has made room for that.
    pub(super) fn add(&mut self, files: &[(LogId, u64)], store: &dyn Store) -> io::Result<()> {
        if files.is_empty() {
            return Ok(());
        }
        files.iter().for_each(|(log, number)| self.raise(log.to_string(), *number));

        let lines = self.0.iter().map(|(log, number)| format!("{log} {number}\n"));
        store.replace(FILE, format!("{HEADER}{}", String::from_iter(lines)).as_bytes())
    }

    pub(super) fn contains(&self, log: LogId, number: u64) -> bool {
        self.0.get(&log.to_string()).is_some_and(|highest| number <= *highest)
    }

    fn raise(&mut self, log: String, number: u64) {
        let highest = self.0.entry(log).or_default();
        *highest = number.max(*highest);
    }
}
