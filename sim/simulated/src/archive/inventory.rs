//! Compares an archive's files with the records that its writer was given. It compares bytes, and uses none of the writer's
//! code.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::archive::Entry;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{LogId, Round};
use zipnet_core::types::time::Time;
use zipnet_properties::reading::Held;
use zipnet_reader::Retention;
use zipnet_reader::layout::{PARTIAL, SEALED, file_name};
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::lock;

use super::{Archive, Files, State, entry_ranges, place};

/// The confirmed records that an archive was given, and has not deleted.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    records: BTreeMap<(LogId, Round), Given>,
    /// The live records of its queue. The writer moves those that it has passed into its files.
    queued: BTreeMap<(LogId, Round), Entry>,
    /// The newest round of each log, oldest log first.
    logs: Vec<(LogId, Round)>,
    /// The sealed files, as they were at the last comparison.
    sealed: BTreeMap<String, Vec<u8>>,
    params: BTreeMap<LogId, RoundParams>,
    /// What was in the files that it has deleted.
    deleted: Held,
}

#[derive(Debug)]
struct Given {
    entry: Entry,
    given_at: Time,
    /// When the writer said that it is durable. `None` until then.
    stored: Option<Time>,
    /// Its file was damaged before it, so it may be in a copy of that file.
    is_behind_damage: bool,
}

impl Inventory {
    /// Since when the archive has durably held a confirmed record.
    pub(super) fn stored_at(&self, entry: &Entry) -> Option<Time> {
        self.records.get(&(entry.log, entry.round)).filter(|given| !given.is_behind_damage)?.stored
    }

    /// A file is about to be damaged in the first of these entries.
    pub(super) fn damage(&mut self, name: &str, entries: &[&[u8]]) {
        self.sealed.remove(name);
        self.deleted.clear();
        self.records.retain(|_, given| entries.first() != Some(&given.entry.as_bytes()));
        for given in self.records.values_mut() {
            given.is_behind_damage |= entries.contains(&given.entry.as_bytes());
        }
    }

    /// Whether the retention lets an archive delete this record.
    fn has_expired(&self, (log, round): (LogId, Round), given_at: Time, retention: Retention) -> bool {
        let rounds: u64 = self.logs.iter().skip_while(|(id, _)| *id != log).map(|(_, newest)| newest.0).sum();
        let newer = rounds - round.0;
        let is_old = retention.age.is_some_and(|age| given_at.after(age) <= now());
        newer > 0 && (is_old || retention.rounds.is_some_and(|rounds| newer >= rounds))
    }

    /// The confirmed record with these bytes, if the writer or its queue was given it.
    fn find(&self, bytes: &[u8]) -> Option<&Entry> {
        let delivered = self.records.values().map(|given| &given.entry);
        delivered.chain(self.queued.values()).find(|entry| entry.as_bytes() == bytes)
    }

    /// A sealed file has consecutive confirmed records, and is only ever deleted.
    fn check_sealed(&mut self, files: &Files) -> Result<(), String> {
        self.sealed.retain(|name, _| files.contains_key(name));
        for (name, stored) in files.iter().filter(|(name, it)| name.ends_with(SEALED) && !it.is_damaged) {
            let file = name.rsplit('/').next().unwrap_or_default();
            if let Some(earlier) = self.sealed.get(name) {
                if *earlier != stored.bytes {
                    return Err(format!("changes the sealed file {file}"));
                }
                continue;
            }
            let entries: Option<Vec<_>> =
                entry_ranges(&stored.bytes).map(|at| self.find(&stored.bytes[at])).collect();
            if !entries.is_some_and(|all| all.array_windows().all(|[one, next]| next.previous == one.digest))
            {
                return Err(format!("seals {file}, which lacks a record or a signature"));
            }
            self.sealed.insert(name.clone(), stored.bytes.clone());
        }
        Ok(())
    }
}

impl State {
    /// Adds the records of a file. A confirmed one counts, even if another copy is provisional.
    fn read_into(&self, held: &mut Held, name: &str, bytes: &[u8]) {
        let Some((log, number)) = place(name) else { return };
        let Some(params) = self.inventory.params.get(&log) else { return };
        for entry in self.sizes.file.parse(bytes.to_vec(), log, number, params).entries() {
            let known = held.entry((log, entry.round)).or_default();
            if !known.0 {
                *known = (entry.confirmed, entry.digest);
            }
        }
    }
}

impl Archive {
    /// The records in its files, and in the deleted ones. [`Self::audit`] checks that those had expired.
    pub(crate) fn held(&self) -> Held {
        let state = lock(&self.0);
        let mut held = state.inventory.deleted.clone();
        state.files.iter().for_each(|(name, stored)| state.read_into(&mut held, name, &stored.bytes));
        held
    }

    /// The records in its files now. The parameters only bound the size of a record.
    pub(crate) fn records(&self, params: &RoundParams) -> Held {
        let State { files, sizes, .. } = &*lock(&self.0);
        let mut held = Held::new();
        for (name, stored) in files {
            let Some((log, number)) = place(name) else { continue };
            let file = sizes.file.parse(stored.bytes.clone(), log, number, params);
            held.extend(
                file.entries().iter().map(|entry| ((log, entry.round), (entry.confirmed, entry.digest))),
            );
        }
        held
    }

    pub(super) fn note_deleted(&self, name: &str, bytes: &[u8]) {
        let mut state = lock(&self.0);
        let mut deleted = core::mem::take(&mut state.inventory.deleted);
        state.read_into(&mut deleted, name, bytes);
        state.inventory.deleted = deleted;
    }

    /// The writer is about to be given a record.
    pub(crate) fn expect(&self, entry: &Entry, params: RoundParams) {
        let Inventory { records, logs, params: known, .. } = &mut lock(&self.0).inventory;
        known.insert(entry.log, params);
        if !entry.confirmed {
            return;
        }
        match logs.iter_mut().find(|(log, _)| *log == entry.log) {
            Some((_, newest)) => *newest = entry.round.max(*newest),
            None => logs.push((entry.log, entry.round)),
        }
        let given = Given { entry: entry.clone(), given_at: now(), stored: None, is_behind_damage: false };
        records.insert((entry.log, entry.round), given);
    }

    /// The queue is about to be given a record.
    pub(crate) fn expect_queued(&self, entry: Entry) {
        if entry.confirmed {
            lock(&self.0).inventory.queued.insert((entry.log, entry.round), entry);
        }
    }

    /// The writer says that this record is durable.
    ///
    /// # Errors
    /// What it has done wrong so far, in words that follow its name.
    pub(crate) fn audit(&self, entry: &Entry) -> Result<(), String> {
        let State { inventory, files, sizes, .. } = &mut *lock(&self.0);
        if let Some(given) = inventory.records.get_mut(&(entry.log, entry.round)).filter(|_| entry.confirmed)
        {
            given.stored = Some(now());
        }
        inventory.check_sealed(files)?;
        let is_served = |name: &str| name.ends_with(SEALED) || name.ends_with(PARTIAL);
        let durable = files.iter().filter(|(name, _)| is_served(name)).map(|(_, it)| &it.bytes[..it.synced]);
        let held: BTreeSet<_> =
            durable.flat_map(|bytes| entry_ranges(bytes).map(move |at| &bytes[at])).collect();
        let is_anywhere =
            |bytes: &[u8]| files.values().any(|it| it.bytes.windows(bytes.len()).any(|it| it == bytes));
        let mut expired = Vec::new();
        for (&(log, round), given) in &inventory.records {
            let bytes = given.entry.as_bytes();
            if given.stored.is_none() || held.contains(bytes) || given.is_behind_damage && is_anywhere(bytes)
            {
                continue;
            }
            let number = sizes.file.file_of(round);
            let has_file = [SEALED, PARTIAL].iter().any(|it| files.contains_key(&file_name(log, number, it)));
            if has_file || !inventory.has_expired((log, round), given.given_at, sizes.retention) {
                return Err(format!("does not keep the confirmed record of {round}"));
            }
            expired.push((log, round));
        }
        inventory.records.retain(|place, _| !expired.contains(place));
        Ok(())
    }
}
