//! Decides whether an archive is intact, for `zipnet archive --verify` and for the simulator.
//!
//! A reader tolerates what it cannot tell from an archive that lags. So the folder's files are also checked against each
//! other, and against what an offline reader delivers from them.

use std::io;

use zipnet_core::archive::{Entry, HEADER};
use zipnet_core::types::id::{Digest, LogId, Round};

use crate::layout::{EXTENTS, Extents, INDEX, PARTIAL, QUEUE, SEALED, file_name, order_name};
use crate::writer::Stored;
use crate::{Catalog, Delivered};

/// A verification in progress. Give it the stream and the warnings of an offline reader that has only this archive.
#[derive(Debug, Default)]
pub struct Verification {
    /// The last confirmed round of each log, according to its files.
    ends: Vec<(LogId, Round)>,
    verdict: Verdict,
}

/// The result of a [`Verification`].
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Verdict {
    /// What was read of each log, oldest first.
    pub logs: Vec<Summary>,
    /// What is wrong with the files.
    pub flaws: Vec<String>,
    /// The first gap or damage that the reader reported.
    pub complaint: Option<String>,
    /// What is unusual, but is also left by a running or interrupted writer.
    pub notes: Vec<String>,
    /// The oldest record, if intact files begin after the start of its log: the archive was started late, or older files
    /// have expired.
    pub late_start: Option<(LogId, Round)>,
}

/// What was read of one log.
#[derive(Debug)]
#[non_exhaustive]
pub struct Summary {
    /// The log.
    pub log: LogId,
    /// The first round and the last one.
    pub rounds: (Round, Round),
    /// The number of confirmed records.
    pub confirmed: u64,
    /// The number of provisional ones.
    pub provisional: u64,
}

impl Verdict {
    /// The first reason why the archive is not intact, if there is one.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        let found = self.flaws.first().or(self.complaint.as_ref()).map(String::as_str);
        found.or_else(|| self.logs.is_empty().then_some("no record could be verified"))
    }
}

impl Verification {
    /// Checks the files. Start the reader afterwards, so that a running writer can only have added to them.
    ///
    /// # Errors
    /// If the store fails.
    pub fn new(catalog: &Catalog) -> io::Result<Self> {
        let held = catalog.held()?;
        let ends = held.0.iter().map(|(log, (_, last))| (*log, *last)).collect();
        let mut verification = Self { ends, verdict: Verdict::default() };
        let (flaws, index) = (&mut verification.verdict.flaws, catalog.index());
        if catalog.stored_index().is_none_or(|stored| stored.logs != index.logs) {
            flaws.push(format!("`{INDEX}` does not match the files; --reindex rebuilds it"));
        }
        for (log, _) in &index.logs {
            flaws.extend(catalog.malformed(*log)?.iter().map(|name| format!("{name}: it is damaged")));
        }
        flaws.extend(catalog.flawed_histories()?);
        if !catalog.store.list(QUEUE)?.is_empty() {
            let note = format!(
                "its folder `{QUEUE}` has later records, which are added once it has caught up; verify that folder too"
            );
            verification.verdict.notes.push(note);
        }
        let logs = Vec::from_iter(index.logs.iter().map(|(log, _)| *log));
        for &log in &logs {
            let numbers = catalog.numbers(log);
            for number in &numbers {
                verification.check_file(catalog, log, *number, numbers.last() == Some(number))?;
            }
            verification.check_order(log, &catalog.stated_order(log)?.unwrap_or_default(), &logs);
        }
        verification.check_extents(catalog.extents.as_ref(), &held);
        if let Some(oldest) = logs.iter().find(|log| !catalog.numbers(**log).is_empty()) {
            verification.check_start(catalog, *oldest)?;
        }
        Ok(verification)
    }

    fn check_extents(&mut self, stored: Option<&Extents>, held: &Extents) {
        let Verdict { flaws, notes, .. } = &mut self.verdict;
        let Some(stored) = stored else {
            flaws.push(format!("`{EXTENTS}` is damaged; --reindex rebuilds it"));
            return;
        };
        flaws.extend(stored.losses(held));
        let state = if stored.0.is_empty() { "absent or empty" } else { "incomplete" };
        notes.extend(held.0.keys().filter(|log| !stored.0.contains_key(log)).map(|log| {
            format!(
                "`{EXTENTS}` is {state}, so a loss at either end of log {} may not show; compare with another \
                 archive, then run --reindex",
                log.short()
            )
        }));
    }

    /// Compares the `listed` logs with the order that the folder of `log` has `stated`.
    fn check_order(&mut self, log: LogId, stated: &[LogId], listed: &[LogId]) {
        let (name, Verdict { flaws, notes, .. }) = (order_name(log), &mut self.verdict);
        let place = |log: &LogId| listed.iter().position(|other| other == log);
        if !stated.iter().filter_map(place).is_sorted() {
            flaws.push(format!(
                "{name}: `{INDEX}` has the logs in another order; delete the wrong file, and run --reindex"
            ));
        }
        for (at, absent) in stated.iter().enumerate().filter(|(_, log)| place(log).is_none()) {
            let text = format!("{name}: it names log {}, which the archive lacks", absent.short());
            // The folder may have been copied from an archive that was started earlier.
            if stated[..at].iter().any(|log| listed.contains(log)) {
                flaws.push(text)
            } else {
                notes.push(text)
            }
        }
    }

    /// A reader starts wherever the oldest log does, and so reports no gap there.
    fn check_start(&mut self, catalog: &Catalog, log: LogId) -> io::Result<()> {
        let first = catalog.first_record(log)?.filter(|first| first.previous != Digest::default());
        let Some(round) = first.map(|first| first.round) else { return Ok(()) };
        let (size, Verdict { flaws, notes, late_start, .. }) = (catalog.file_size(), &mut self.verdict);
        let (number, noted) =
            (size.file_of(round), catalog.extents.as_ref().and_then(|extents| extents.0.get(&log)));
        // Only a complete file is sealed, so the record before this one must have been in an earlier file.
        let is_short = round > size.first_round(number) && catalog.read(log, number)?.1;
        let name = file_name(log, number, SEALED);
        if is_short && number > 0 && noted.is_none_or(|(first, _)| *first > round) {
            notes.push(format!("{name}: its rounds before {round} were either abandoned or lost"));
        } else if flaws.is_empty() {
            *late_start = Some((log, round));
        }
        Ok(())
    }

    fn check_file(&mut self, catalog: &Catalog, log: LogId, number: u64, is_last: bool) -> io::Result<()> {
        let Some(Stored { file, is_sealed, unread }) = catalog.stored(log, number)? else { return Ok(()) };
        let name = file_name(log, number, if is_sealed { SEALED } else { PARTIAL });
        let is_full = file.entries().last().is_some_and(|last| catalog.file_size().ends_file(last.round));
        let Verdict { flaws, notes, .. } = &mut self.verdict;
        if let Some(flaw) = file.flaw {
            let bytes = catalog.store.read(&name)?.unwrap_or_default();
            let rest = [HEADER.as_bytes(), &bytes[bytes.len().saturating_sub(unread)..]].concat();
            let rest = catalog.file_size().parse(rest, log, number, &catalog.params_of(log));
            let cause = match file.entries().last().zip(rest.entries().first()) {
                Some((last, next)) if next.round <= last.round => {
                    format!("its records are out of order: {} follows {}", next.round, last.round)
                }
                _ => flaw.to_string(),
            };
            flaws.push(format!("{name}: {cause}; its last {unread} bytes cannot be read"));
        } else if is_sealed && (unread > 0 || file.entries().is_empty() || is_last && !is_full) {
            flaws.push(format!("{name}: it is truncated, or the file after it is missing"));
        } else if unread > 0 {
            notes.push(format!("{name}: its last {unread} bytes are an incomplete record"));
        } else if let Some(first) = file.entries().first().filter(|_| is_sealed)
            && lacks_predecessor(catalog, first)?
        {
            flaws.push(format!("{name}: its records before {} are missing", first.round));
        }
        Ok(())
    }

    /// Takes the reader's next record.
    pub fn record(&mut self, delivered: &Delivered) {
        let (log, round, logs) = (delivered.record.log, delivered.record.round, &mut self.verdict.logs);
        let new = Summary { log, rounds: (round, round), confirmed: 0, provisional: 0 };
        let mut summary = logs.pop_if(|last| last.log == log).unwrap_or(new);
        summary.rounds.1 = round;
        *if delivered.confirmed { &mut summary.confirmed } else { &mut summary.provisional } += 1;
        logs.push(summary);
    }

    /// Takes a gap or another doubt of the reader.
    pub fn doubt(&mut self, text: String) {
        self.verdict.complaint.get_or_insert(text);
    }

    /// Takes a [warning](crate::Io::warn) of the reader.
    pub fn warning(&mut self, name: &str, text: String) {
        if name == "archive" {
            self.doubt(text);
        }
    }

    /// The verdict, after the reader's stream has ended.
    #[must_use]
    pub fn conclude(self) -> Verdict {
        let Self { ends, mut verdict } = self;
        for (log, end) in ends {
            if !verdict.logs.iter().any(|read| read.log == log && read.rounds.1 >= end) {
                verdict.flaws.push(format!("a reader does not reach {end} of log {}", log.short()));
            }
        }
        verdict
    }
}

/// Whether the record before the `first` one of a sealed file must have been in that file too.
fn lacks_predecessor(catalog: &Catalog, first: &Entry) -> io::Result<bool> {
    let size = catalog.file_size();
    let number = size.file_of(first.round);
    if first.previous == Digest::default() || first.round == size.first_round(number) {
        return Ok(false);
    }
    let Some(earlier) = number.checked_sub(1) else { return Ok(true) };
    let (file, _) = catalog.read(first.log, earlier)?;
    Ok(file.entries().last().is_some_and(|last| size.ends_file(last.round))
        && file.entries().iter().all(|entry| entry.digest != first.previous))
}
