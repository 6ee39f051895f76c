//! Adds older records to an archive, without making their file any younger than they are.

use core::time::Duration;
use std::io;

use zipnet_core::archive::Entry;
use zipnet_core::types::id::LogId;
use zipnet_link::control::WantedFile;

use super::{Open, Stored, Writer};
use crate::layout::{PARTIAL, SEALED, file_name};

/// The extension of a file that has not got its date yet.
const UNDATED: &str = "undated";

impl Writer {
    /// Durably adds verified records of one file. Returns how many were new.
    pub(crate) fn merge(&mut self, wanted: &WantedFile, entries: Vec<Entry>) -> io::Result<usize> {
        let WantedFile { log, number, .. } = *wanted;
        let Some(sample) = entries.first().cloned() else { return Ok(0) };

        let Stored { mut file, unread, .. } = self.catalog.stored(log, number)?.unwrap_or_default();
        file.flaw = None;
        let newest = file.entries().last().map(|entry| entry.round);
        let has_newer = entries.iter().any(|entry| Some(entry.round) > newest);
        let added = entries.into_iter().filter_map(|entry| file.insert(entry)).count();
        if added == 0 {
            return Ok(0);
        }

        self.place_log(log, wanted.next_log);
        self.begin(&sample, &wanted.params)?;
        self.open.take_if(|open| (open.log, open.number) == (log, number));
        let age = match self.catalog.age(log, number) {
            Some(own) if has_newer => own.min(self.claimed_age(wanted)),
            Some(own) => own,
            None => self.claimed_age(wanted),
        };
        if unread > 0 {
            self.keep_damaged(log, number)?;
        }

        // The date is set before the file gets its name, so that no crash leaves it too young.
        let store = &self.catalog.store;
        let undated = file_name(log, number, UNDATED);
        store.replace(&undated, &file.to_bytes())?;
        store.set_age(&undated, age)?;
        store.rename(&undated, &file_name(log, number, PARTIAL))?;
        store.remove(&file_name(log, number, SEALED))?;

        let has_confirmed = file.entries().iter().any(|entry| entry.confirmed);
        self.catalog.log_mut(log).files.insert(number, has_confirmed);
        self.write_index()?;

        let merged = Open { log, number, file, is_sealed: false, is_appendable: false };
        self.seal(&merged)?;
        self.widen_extents(Some(&merged))?;
        Ok(added)
    }

    /// Lists an unknown log before the one that follows it.
    fn place_log(&mut self, log: LogId, next: Option<LogId>) {
        let logs = &self.catalog.logs;
        if logs.iter().all(|known| known.id != log) {
            // If the next one is not stored either, this one counts as the oldest. As the newest, readers would repeat it.
            let place =
                next.map_or(logs.len(), |next| logs.iter().position(|known| known.id == next).unwrap_or(0));
            self.catalog.log_mut(log);
            self.catalog.logs[place..].rotate_right(1);
        }
    }

    /// The age according to the peer, which cannot make a file younger than the next one.
    fn claimed_age(&self, wanted: &WantedFile) -> Duration {
        let logs = self.catalog.logs.iter().skip_while(|log| log.id != wanted.log);
        let files =
            logs.flat_map(|log| log.files.iter().map(|(number, confirmed)| (log.id, *number, *confirmed)));
        let mut later = files
            .filter(|&(log, number, confirmed)| confirmed && (log != wanted.log || number > wanted.number));

        let age_min = later.next().and_then(|(log, number, _)| self.catalog.age(log, number));
        wanted.age.max(age_min.unwrap_or_default())
    }
}
