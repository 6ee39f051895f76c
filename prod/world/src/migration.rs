//! Migrates a state folder of format 1 before its node starts. [`zipnet_node::server::migration`] explains the design.
//!
//! The old databases are read without being changed, and then moved to [`KEPT`]. Everything that the server needs from them
//! is on disk before the first one moves, and the folder that receives them is renamed last. So after a crash, the next
//! start either begins again or completes the move.

use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::{fmt, fs, io};

use zipnet_core::legacy::StoredRecord;
use zipnet_core::types::id::{GroupId, PeerId};
use zipnet_facts::{ExitCode, Refusal};
use zipnet_link::config::{Config, Derivation};
use zipnet_link::state_files::succession;
use zipnet_node::consensus::{LOG_FILE, MACHINE_FILE, OpenError};
use zipnet_node::server::founding::{self, Former};
use zipnet_node::server::migration::{self, Contents, Legacy, NODE_FILE, Unreadable};
use zipnet_node::world::Disk;
use zipnet_transport::folder::sync;

use crate::disk::{Folder, KEPT};
use crate::{derivation, read_only};

/// The name of [`KEPT`] while the databases are being moved.
const MOVING: &str = "format-1.unfinished";
/// In the order in which they are moved: without the first, the others are never used.
const DATABASES: [&str; 3] = [NODE_FILE, LOG_FILE, MACHINE_FILE];

/// Why a node cannot start with its state folder.
#[derive(Debug)]
pub struct MigrationError {
    /// The exit code.
    pub code: ExitCode,
    message: String,
}

impl fmt::Display for MigrationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl core::error::Error for MigrationError {}

impl MigrationError {
    fn refused(folder: &Path, code: ExitCode, reason: &str) -> Self {
        let folder = folder.display();
        let message =
            format!("cannot migrate {folder} from state format 1: {reason}. Its databases are unchanged");
        Self { code, message }
    }

    fn unreadable(folder: &Path, error: &OpenError) -> Self {
        if !error.is_data() {
            return Self::io(folder, error);
        }
        let message = format!(
            "the state folder {} is damaged: failed to {error}. Its databases are unchanged; keep them for analysis. If \
             the other servers are a majority without this one, start it with an empty folder: it then joins as a new \
             server",
            folder.display()
        );
        Self { code: ExitCode::Data, message }
    }

    fn io(folder: &Path, error: &dyn fmt::Display) -> Self {
        let message = format!(
            "failed to prepare the state folder {}: {error}; check its disk and permissions, then start the node again",
            folder.display()
        );
        Self { code: ExitCode::Failed, message }
    }
}

/// What has to happen to a state folder before its node starts.
#[derive(Debug, PartialEq, Eq)]
pub enum Plan {
    /// It is used as it is.
    Keep,
    /// It is of format 1. The server founds a new log with these voters.
    Migrate(Former),
    /// A migration was interrupted while it moved the databases.
    Resume,
    /// It holds no log, only the identity from a start without `ZIPNET_SECRET_DERIVATION=legacy`.
    ReplaceIdentity,
}

/// One durable change to a state folder.
type Step<'a> = Box<dyn Fn() -> io::Result<()> + 'a>;

impl Plan {
    /// Examines the state folder of the node `me`. Changes nothing.
    ///
    /// # Errors
    /// If the folder is of format 1 and is damaged or does not match the configuration.
    pub fn of(folder: &Path, config: &Config, me: PeerId) -> Result<Self, MigrationError> {
        // Only servers have databases of format 1.
        let Some(group) = config.group() else { return Ok(Self::Keep) };
        if folder.join(MOVING).exists() {
            return Ok(Self::Resume);
        }
        match contents(folder) {
            Ok(Contents::Legacy(legacy)) => Self::migrate(folder, &legacy, me, group),
            Ok(Contents::Empty) if matches!(config.derivations.node, Derivation::Legacy) => {
                let is_other = matches!(owner(folder), Ok(Some((peer, _))) if peer != me);
                Ok(if is_other { Self::ReplaceIdentity } else { Self::Keep })
            }
            Ok(Contents::Empty | Contents::Current) => Ok(Self::Keep),
            // Every release after d345382 writes this file first. The node itself deals with damage to its own format.
            Err(Unreadable { is_legacy: false, .. }) if folder.join(succession::FILE).exists() => {
                Ok(Self::Keep)
            }
            Err(Unreadable { error, .. }) => Err(MigrationError::unreadable(folder, &error)),
        }
    }

    fn migrate(folder: &Path, legacy: &Legacy, me: PeerId, group: GroupId) -> Result<Self, MigrationError> {
        let missing = || OpenError::Corrupt { file: NODE_FILE, reason: "the file is missing".to_owned() };
        let stored = owner(folder).and_then(|owner| owner.ok_or_else(missing));
        let (peer, stored_group) = stored.map_err(|error| MigrationError::unreadable(folder, &error))?;
        let refused = |code, reason: &str| Err(MigrationError::refused(folder, code, reason));
        if peer != me {
            let reason = format!(
                "it belongs to peer {}, not to {}; check ZIPNET_SECRET, ZIPNET_SECRET_DERIVATION and ZIPNET_STATE_DIR",
                peer.short(),
                me.short()
            );
            return refused(ExitCode::Data, &reason);
        }
        if stored_group != group {
            let reason = "it belongs to another committee; use the same ZIPNET_INSTANCE, ZIPNET_COMMITTEE_SECRET and round \
                          parameters as before the upgrade, and check ZIPNET_COMMITTEE_SECRET_DERIVATION";
            return refused(ExitCode::Config, reason);
        }
        if legacy.is_retired(&me) {
            return refused(ExitCode::Refused, &Refusal::Retired.to_string());
        }
        let noted = fs::read_to_string(folder.join(founding::FILE)).ok();
        Ok(Self::Migrate(legacy.former(group, noted.as_deref().and_then(Former::from_text).as_ref())))
    }

    /// Whether the folder is of format 1, entirely or in part.
    #[must_use]
    pub const fn migrates(&self) -> bool {
        matches!(self, Self::Migrate(_) | Self::Resume)
    }

    /// Carries out the plan, and records the derivation of the secrets.
    ///
    /// # Errors
    /// If the disk fails. The next start goes on from there.
    pub fn apply(&self, folder: &Folder, config: &Config) -> Result<(), MigrationError> {
        let applied = self.steps(folder, config).iter().try_for_each(|step| step());
        applied.map_err(|error| MigrationError::io(folder.path(), &error))
    }

    fn steps<'a>(&'a self, folder: &'a Folder, config: &'a Config) -> Vec<Step<'a>> {
        let path = folder.path();
        let mut steps: Vec<Step<'a>> = Vec::new();
        if *self == Self::ReplaceIdentity {
            steps.push(Box::new(|| folder.set_aside(&DATABASES)));
        }
        steps.push(Box::new(|| derivation::remember(folder, config)));
        if let Self::Migrate(former) = self {
            steps.push(Box::new(|| folder.write(founding::FILE, &former.text())));
            steps.push(Box::new(|| make_room(path)));
            steps.push(Box::new(|| {
                fs::DirBuilder::new().mode(0o700).create(path.join(MOVING))?;
                sync(path)
            }));
        }
        if self.migrates() {
            for name in DATABASES {
                steps.push(Box::new(move || keep(path, name)));
            }
            steps.push(Box::new(|| {
                fs::rename(path.join(MOVING), path.join(KEPT))?;
                sync(path)
            }));
        }
        steps
    }
}

/// Gives a number to what an earlier migration kept, if the operator went back to a copy of it.
fn make_room(folder: &Path) -> io::Result<()> {
    let kept = folder.join(KEPT);
    if !kept.try_exists()? || fs::remove_dir(&kept).is_ok() {
        return Ok(());
    }
    let mut number = 1;
    while folder.join(format!("{KEPT}.{number}")).try_exists()? {
        number += 1;
    }
    fs::rename(kept, folder.join(format!("{KEPT}.{number}")))
}

/// Moves a database, unless that was done before a crash.
fn keep(folder: &Path, name: &str) -> io::Result<()> {
    let moving = folder.join(MOVING);
    if !moving.join(name).try_exists()? {
        fs::rename(folder.join(name), moving.join(name))?;
    }
    sync(&moving)?;
    sync(folder)
}

fn contents(folder: &Path) -> Result<Contents, Unreadable> {
    migration::read(&|name| read_only::open(folder, name))
}

/// The peer and the group that a server's folder belongs to, if it has a database. Changes nothing.
///
/// # Errors
/// If the database cannot be read.
pub fn owner(folder: &Path) -> Result<Option<(PeerId, GroupId)>, OpenError> {
    read_only::open(folder, NODE_FILE)?.map_or(Ok(None), |database| migration::owner(&database))
}

/// The records of format 1 in a state folder, migrated or not, oldest first. Changes nothing.
///
/// # Errors
/// A message that says why there are none.
pub fn records(folder: &Path) -> Result<Vec<StoredRecord>, String> {
    fs::read_dir(folder).map_err(|error| format!("cannot read {}: {error}", folder.display()))?;
    let kept = folder.join(KEPT);
    let folder = if kept.join(LOG_FILE).exists() { &kept } else { folder };
    match contents(folder) {
        Ok(Contents::Legacy(legacy)) => Ok(legacy.into_records()),
        Ok(Contents::Empty | Contents::Current) => {
            Err(format!("{} holds no server state of format 1", folder.display()))
        }
        Err(error) => Err(format!("{}: failed to {error}", folder.display())),
    }
}

#[cfg(test)]
mod tests;
