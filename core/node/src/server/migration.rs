//! Migration of a server's state from format 1 (release d345382).
//!
//! The old log is not continued: its entries mean something else under the current rules, and servers that stopped at
//! different positions would each convert another prefix of it. Instead, its voters found a new log together, as after
//! a rotation of the committee secret ([`crate::server::founding`]). The new log starts from a snapshot that lists the
//! retired servers.
//!
//! The store ids of the founders are derived from the voters and the retired servers that each has read, so only
//! servers that agree on both can found a log, and they need a majority. Any majority includes a server that has every
//! committed entry of the old log. A server that has read something else joins as a new member and receives the
//! leader's snapshot.
//!
//! This module only reads databases. The driver moves the files.

use std::collections::BTreeSet;

use redb::Database;
use zipnet_core::legacy::{EntryFormat, Replay, StoredRecord};
use zipnet_core::types::id::{GroupId, PeerId, RaftId};

use crate::consensus::recording::Recorded;
use crate::consensus::{LOG_FILE, MACHINE_FILE, OpenError, stored};
use crate::server::founding::{Former, Inherited};
pub use crate::server::identity::{FILE as NODE_FILE, owner};

/// What the databases of a server contain.
#[derive(Debug)]
pub enum Contents {
    /// No entry and no vote.
    Empty,
    /// State that the current build opens as it is.
    Current,
    /// State of format 1.
    Legacy(Box<Legacy>),
}

/// The state of a server in format 1, including entries that may not be committed.
#[derive(Debug)]
pub struct Legacy {
    voters: BTreeSet<RaftId>,
    replay: Replay,
}

/// Why the databases cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub struct Unreadable {
    /// The cause.
    pub error: OpenError,
    /// Whether the part that could be read is of format 1.
    pub is_legacy: bool,
}

/// Opens a database of a state folder by name; `None` if there is no such file.
pub type Open<'a> = &'a dyn Fn(&'static str) -> Result<Option<Database>, OpenError>;

/// Determines the format of a server's databases, and reads them if it is format 1.
///
/// The version is not stored: both formats have the same tables, and differ only in their contents.
///
/// Release 8f9bb1c opened logs of format 1 that had no snapshot, skipped what it could not decode, and appended its own
/// entries. Such a log is of the current format.
///
/// # Errors
/// If a database is damaged, missing beside another one of format 1, or cannot be read.
pub fn read(open: Open<'_>) -> Result<Contents, Unreadable> {
    let mut is_legacy = false;
    classify(open, &mut is_legacy).map_err(|error| Unreadable { error, is_legacy })
}

fn classify(open: Open<'_>, is_legacy: &mut bool) -> Result<Contents, OpenError> {
    let corrupt = |file, reason: &str| OpenError::Corrupt { file, reason: reason.to_owned() };
    let machine = open(MACHINE_FILE)?;
    let stored = machine.as_ref().map(stored::machine).transpose()?.unwrap_or_default();
    // Format 1 had no such value. Almost every start ends here, without reading the log.
    if stored.has_followed {
        return Ok(Contents::Current);
    }
    let mut replay = match &stored.snapshot {
        Some(snapshot) => match Replay::from_snapshot(snapshot) {
            Some(replay) => replay,
            None => return Ok(Contents::Current),
        },
        None => Replay::default(),
    };
    let has_snapshot = stored.snapshot.is_some();
    *is_legacy = has_snapshot;

    let Some(log) = open(LOG_FILE)? else {
        // The log is created first.
        return machine.map_or(Ok(Contents::Empty), |_| Err(corrupt(LOG_FILE, "the file is missing")));
    };
    let log = stored::log(&log, &stored)?;
    if !has_snapshot {
        let has = |format| {
            log.entries.iter().any(
                |entry| matches!(entry, Recorded::Command { command, .. } if EntryFormat::of(command) == format),
            )
        };
        if has(EntryFormat::Current) || !has(EntryFormat::Legacy) {
            return Ok(if log.is_empty { Contents::Empty } else { Contents::Current });
        }
    }
    *is_legacy = true;
    if machine.is_none() {
        return Err(corrupt(MACHINE_FILE, "the file is missing"));
    }
    if let Some(index) = log.missing {
        return Err(corrupt(LOG_FILE, &format!("entry {index} is missing")));
    }
    for entry in &log.entries {
        match entry {
            Recorded::Command { command, .. } => replay.apply(command),
            Recorded::Members(members) => replay.set_voters(members.peers()),
        }
    }
    Ok(Contents::Legacy(Box::new(Legacy { voters: log.voters, replay })))
}

impl Legacy {
    /// Whether this server was retired, or has announced its retirement.
    #[must_use]
    pub fn is_retired(&self, server: &PeerId) -> bool {
        self.replay.retired().contains(server)
    }

    /// The contents of [`crate::server::founding::FILE`] after the migration. `noted` is that file's current content: a
    /// server that went back to format 1 may have voted in the new log before, and must not use the same store id
    /// again.
    #[must_use]
    pub fn former(&self, group: GroupId, noted: Option<&Former>) -> Former {
        let inherited = Inherited { retired: self.replay.retired(), aggregator: self.replay.aggregator() };
        let former = Former { group, voters: self.voters.clone(), taken: false, inherited: Some(inherited) };
        let taken = noted.is_some_and(|noted| noted.taken && noted.founders() == former.founders());
        Former { taken, ..former }
    }

    /// The stored records, oldest first.
    #[must_use]
    pub fn into_records(self) -> Vec<StoredRecord> {
        self.replay.into_records()
    }
}
