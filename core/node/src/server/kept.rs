//! Logs that were set aside because of a setting, and that a server takes back once the setting is corrected.
//!
//! A server cannot tell a mistyped committee secret from a rotation, nor a forgotten `ZIPNET_NEW_LOG` from an intended
//! one. So it moves the old files into a folder and lists that folder in [`FILE`]. Taking them back is as safe for Raft
//! as a restart: the store id returns together with every vote and entry that was written under it.
//!
//! The list also names the log that `ZIPNET_NEW_LOG` started, until a start without that variable. A server that
//! crashes during a recovery therefore continues this log, instead of leaving the servers that have joined it for
//! another one.
//!
//! The file with the store id is moved out first and back last, so a store id is never paired with an incomplete log.
//! Each move is recorded in the list before it begins, and `Kept::open` completes one that a crash has interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use zipnet_core::types::id::{GroupId, StoreId};
use zipnet_link::config::parse_peer;

use crate::consensus::{LOG_FILE, MACHINE_FILE};
use crate::server::identity;
use crate::world::Disk;

/// The file in the state folder that lists the kept logs.
pub const FILE: &str = "kept-logs";

/// The files of one log, in the order in which they are set aside.
pub(crate) const OF_A_LOG: [&str; 3] = [identity::FILE, LOG_FILE, MACHINE_FILE];

/// Why a log was set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The server was started in another group.
    OtherGroup,
    /// The server was started with `ZIPNET_NEW_LOG`.
    NewLog,
}

impl Reason {
    const fn name(self) -> &'static str {
        match self {
            Self::OtherGroup => "other-group",
            Self::NewLog => "new-log",
        }
    }
}

/// The content of [`FILE`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kept {
    logs: BTreeMap<(GroupId, Reason), StoreId>,
    /// Every group in which this folder has held a log that was then set aside.
    used: BTreeSet<GroupId>,
    /// The log whose files are being moved.
    moving: Option<(GroupId, StoreId)>,
    /// The log that `ZIPNET_NEW_LOG` started, if every start since has had that variable.
    forced: Option<(GroupId, StoreId)>,
}

/// The path of a kept file, relative to the state folder.
fn path(group: GroupId, store: StoreId, name: &str) -> String {
    format!("set-aside-{}-{:016x}/{name}", group.short(), store.0)
}

impl Kept {
    /// Reads the list. Lines that are not understood are skipped: their logs stay where they are.
    #[must_use]
    pub fn from_text(text: &str) -> Self {
        let mut kept = Self::default();
        for line in text.lines() {
            let mut words = line.split(' ');
            let (kind, group) = (words.next(), words.next().and_then(parse_peer).map(|id| GroupId(id.0)));
            let store = words.next().and_then(|store| store.parse().ok()).map(StoreId);
            let reason = [Reason::OtherGroup, Reason::NewLog].into_iter().find(|it| Some(it.name()) == kind);
            match (kind, reason, group, store) {
                (Some("used"), _, Some(group), _) => _ = kept.used.insert(group),
                (Some("moving"), _, Some(group), Some(store)) => kept.moving = Some((group, store)),
                (Some("forced"), _, Some(group), Some(store)) => kept.forced = Some((group, store)),
                (_, Some(reason), Some(group), Some(store)) => _ = kept.logs.insert((group, reason), store),
                _ => {}
            }
        }
        kept
    }

    fn text(&self) -> String {
        let logs =
            self.logs.iter().map(|((group, why), store)| format!("{} {group} {}\n", why.name(), store.0));
        let used = self.used.iter().map(|group| format!("used {group}\n"));
        let moving = self.moving.map(|(group, store)| format!("moving {group} {}\n", store.0));
        let forced = self.forced.map(|(group, store)| format!("forced {group} {}\n", store.0));
        logs.chain(used).chain(moving).chain(forced).collect()
    }

    /// Whether a log of `group` was kept for this reason.
    #[must_use]
    pub fn lists(&self, group: GroupId, reason: Reason) -> bool {
        self.logs.contains_key(&(group, reason))
    }

    /// Whether this folder has held a log of the group before.
    pub(crate) fn was_used(&self, group: GroupId) -> bool {
        self.used.contains(&group)
    }

    /// Whether `ZIPNET_NEW_LOG` started this log, and has been set ever since.
    pub(crate) fn is_forced(&self, log: (GroupId, StoreId)) -> bool {
        self.forced == Some(log)
    }

    /// Records the log of a start with `ZIPNET_NEW_LOG`, or `None` for any other start.
    pub(crate) fn set_forced(&mut self, disk: &impl Disk, log: Option<(GroupId, StoreId)>) -> io::Result<()> {
        if core::mem::replace(&mut self.forced, log) == log { Ok(()) } else { disk.write(FILE, &self.text()) }
    }

    /// Reads the list of a state folder, and completes a move that was interrupted.
    pub(crate) fn open(disk: &impl Disk) -> io::Result<Self> {
        let mut kept = Self::from_text(&disk.read(FILE)?.unwrap_or_default());
        let Some((group, store)) = kept.moving else { return Ok(kept) };
        if disk.exists(identity::FILE)? {
            // No file has left yet, or all are back.
            kept.logs.retain(|(of, _), listed| (*of, *listed) != (group, store));
            kept.finish_move(disk)?;
        } else {
            kept.move_out(disk, group, store)?;
        }
        Ok(kept)
    }

    /// Sets the current log aside and lists it, so that it can be restored.
    pub(crate) fn keep(
        &mut self,
        disk: &impl Disk,
        group: GroupId,
        store: StoreId,
        why: Reason,
    ) -> io::Result<()> {
        self.logs.insert((group, why), store);
        self.used.insert(group);
        self.moving = Some((group, store));
        disk.write(FILE, &self.text())?;
        self.move_out(disk, group, store)
    }

    /// Whether such a log is listed, and none of its files was deleted.
    pub(crate) fn has(&self, disk: &impl Disk, group: GroupId, reason: Reason) -> io::Result<bool> {
        let Some(store) = self.logs.get(&(group, reason)) else { return Ok(false) };
        OF_A_LOG.iter().try_fold(true, |all, name| Ok(all && disk.exists(&path(group, *store, name))?))
    }

    /// Moves a log back if it is kept, and says whether it was. The state folder must hold no other log.
    pub(crate) fn take_back(&mut self, disk: &impl Disk, group: GroupId, reason: Reason) -> io::Result<bool> {
        let (Some(&store), true) = (self.logs.get(&(group, reason)), self.has(disk, group, reason)?) else {
            return Ok(false);
        };
        self.moving = Some((group, store));
        disk.write(FILE, &self.text())?;
        for name in OF_A_LOG.iter().rev() {
            disk.rename(&path(group, store, name), name)?;
        }
        self.logs.remove(&(group, reason));
        self.finish_move(disk).map(|()| true)
    }

    /// Removes a log from the list, so that it is never restored. Its files stay on disk.
    pub(crate) fn forget(&mut self, disk: &impl Disk, group: GroupId, reason: Reason) -> io::Result<()> {
        match self.logs.remove(&(group, reason)) {
            Some(_) => disk.write(FILE, &self.text()),
            None => Ok(()),
        }
    }

    fn move_out(&mut self, disk: &impl Disk, group: GroupId, store: StoreId) -> io::Result<()> {
        for name in OF_A_LOG {
            if disk.exists(name)? {
                disk.rename(name, &path(group, store, name))?;
            }
        }
        self.finish_move(disk)
    }

    fn finish_move(&mut self, disk: &impl Disk) -> io::Result<()> {
        self.moving = None;
        disk.write(FILE, &self.text())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_read_as_it_was_written_and_other_lines_are_skipped() {
        let (one, other) = (GroupId([1; 32]), GroupId([2; 32]));
        let kept = Kept {
            logs: [((one, Reason::OtherGroup), StoreId(7)), ((other, Reason::NewLog), StoreId(u64::MAX))]
                .into(),
            used: [one, other].into(),
            moving: Some((one, StoreId(7))),
            forced: Some((other, StoreId(8))),
        };
        assert_eq!(Kept::from_text(&kept.text()), kept);
        assert_eq!(
            Kept::from_text(&format!("later {one} 1\nused\n\nnew-log {one} x\n{}", kept.text())),
            kept
        );
    }
}
