//! Conformance check: real nodes and the core must produce the same records.
//!
//! The commands that a real server committed are applied again by the core alone, without network, clock or disk. The
//! resulting records are compared with those that a reader verified while the committee ran.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use redb::{DatabaseError, ReadOnlyDatabase};
use zipnet_core::checks::Strict;
use zipnet_core::committee::{self, Committee, Transition};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Digest, LogId, Round, UniqueId};
use zipnet_core::wire;
use zipnet_core::wire::message::{Command, Record};
use zipnet_node::consensus::recording::{self, Recorded, Recording};
use zipnet_node::consensus::{LOG_FILE, MACHINE_FILE};
use zipnet_node::integrity;
use zipnet_reports_format::Exit;
use zipnet_reports_format::broadcast::{Broadcast, Order, Printed};

use crate::ui::streams::{fail, shown, to_stderr, to_stdout};

#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The state folder of a server that is not running.
    #[arg(value_name = "FOLDER")]
    state: PathBuf,
    /// The records that a reader received, one per line.
    #[arg(long, value_name = "FILE")]
    records: PathBuf,
    /// Self-test: alter one byte of a recorded partial first, so that the comparison must fail.
    #[arg(long)]
    canary: bool,
}

/// The records that the core makes, with their digests.
type Records = BTreeMap<(LogId, Round), (Arc<Record>, Digest)>;

/// Runs the comparison and prints the differences.
pub(crate) fn run(flags: &Flags) -> Result<Exit, Exit> {
    // Both are read first, so that both errors are printed.
    let invalid = |reason: String| fail(Exit::InvalidScenario, reason);
    let recording = read(&flags.state).map_err(invalid);
    let lines = Printed::read(&flags.records).collect::<Result<Vec<_>, _>>().map_err(invalid);
    let (mut recording, lines) = (recording?, lines?);
    let (mut seen, mut gaps) = (Vec::new(), Vec::new());
    for line in lines {
        match line {
            Printed::Record(record) => seen.push(*record),
            Printed::Gap(gap) => gaps.push(gap),
        }
    }
    let rounds: BTreeSet<_> = seen.iter().map(|line| (line.log, line.round)).collect();
    if flags.canary && !alter(&mut recording, &rounds) {
        return Err(fail(Exit::NothingSelected, "no partial of a round that the reader saw was recorded"));
    }
    let applied = apply(&recording).map_err(invalid)?;
    let all = rounds.len();
    let compared: BTreeSet<_> = rounds.into_iter().filter(|place| applied.knows_of(*place)).collect();
    let differences = applied.compare(&seen, &compared);
    differences.values().for_each(|difference| to_stderr(&format!("error: {difference}")));
    to_stdout(&format!(
        "{} commands of {}, {} refused by the rules, make {} records; a reader saw {} of them, {} differ",
        applied.commands,
        shown(&flags.state),
        applied.refused,
        applied.records.len(),
        compared.len(),
        differences.len()
    ));
    gaps.iter().for_each(|gap| to_stdout(&gap.to_string()));
    let older = all - compared.len();
    if older > 0 {
        to_stdout(&format!("{older} records are older than the server's snapshot, and are not compared"));
    }
    let Some(((_, first), (_, last))) = compared.first().zip(compared.last()) else {
        return Err(fail(Exit::NothingSelected, "there is nothing to compare"));
    };
    to_stdout(&format!(
        "compared {} of {all} records with their messages, rounds {first} to {last}",
        compared.len()
    ));
    Ok(match (differences.is_empty(), older + gaps.len()) {
        (false, _) => Exit::Diverged,
        (true, 1..) => Exit::Inconclusive,
        (true, 0) => Exit::Held,
    })
}

/// Reads the log of a server that has stopped, cleanly or not.
pub(crate) fn read(folder: &Path) -> Result<Recording, String> {
    recording::read(&open(folder, LOG_FILE)?, &open(folder, MACHINE_FILE)?)
        .map_err(|reason| format!("failed to {reason} in {}", shown(folder)))
}

/// Opens a database of a server. A copy is verified, and repaired if the server was killed; its own is not touched.
fn open(folder: &Path, name: &str) -> Result<ReadOnlyDatabase, String> {
    let path = folder.join(name);
    let failed = |reason: String| format!("failed to read {}: {reason}", shown(&path));
    match redb::Builder::new().open_read_only(&path) {
        Ok(_) | Err(DatabaseError::RepairAborted) => repaired(&path).map_err(failed),
        Err(reason @ DatabaseError::DatabaseAlreadyOpen) => {
            Err(failed(format!("{reason}; is the server still running?")))
        }
        Err(reason) => Err(failed(format!("{reason}; is this the state folder of a server?"))),
    }
}

/// A repaired copy, which is gone once it is closed.
fn repaired(path: &Path) -> Result<ReadOnlyDatabase, String> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let copy = std::env::temp_dir().join(format!("zipnet-conform-{}-{name}", std::process::id()));
    let open = || {
        let mut from = File::open(path).map_err(|reason| reason.to_string())?;
        // Never follow a file or link that already exists at this path.
        let to = OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&copy);
        let mut to = to.map_err(|reason| format!("failed to copy it to {}: {reason}", copy.display()))?;
        io::copy(&mut from, &mut to)
            .map_err(|reason| format!("failed to copy it to {}: {reason}", copy.display()))?;
        let to = redb::backends::FileBackend::new(to);
        let whole = integrity::open(to, 1 << 20).map_err(|reason| reason.to_string())?;
        drop(whole);
        redb::Builder::new().open_read_only(&copy).map_err(|reason| reason.to_string())
    };
    let opened = open();
    // If removal fails, only a file in the temporary directory is left.
    drop(std::fs::remove_file(&copy));
    opened
}

/// Changes a byte in the middle of the last partial of a round that the reader saw. False if there is none.
fn alter(recording: &mut Recording, seen: &BTreeSet<(LogId, Round)>) -> bool {
    let partial = recording.entries.iter_mut().rev().find_map(|entry| {
        let Recorded::Command { command, .. } = entry else { return None };
        let Ok(Command::SubmitPartial(partial)) = wire::decode_command(command) else { return None };
        seen.contains(&(partial.log, partial.round)).then_some(command)
    });
    let Some(partial) = partial else { return false };
    let mut bytes = partial.to_vec();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    *partial = bytes.into();
    true
}

/// The result of applying a log to the core.
#[derive(Debug, Default)]
struct Applied {
    commands: usize,
    refused: usize,
    records: Records,
    params: Option<RoundParams>,
    /// Earlier entries were compacted into a snapshot.
    is_partial: bool,
}

impl Applied {
    /// Whether the server would still have the record of a round.
    fn knows_of(&self, (log, round): (LogId, Round)) -> bool {
        !self.is_partial
            || self.records.keys().next().is_some_and(|(own, first)| log != *own || round >= *first)
    }

    /// Each line of these rounds must match the core's record and be in order, and no record between them may be missing.
    fn compare(&self, seen: &[Broadcast], rounds: &BTreeSet<(LogId, Round)>) -> BTreeMap<Round, String> {
        let (mut differences, mut order) = (BTreeMap::new(), Order::default());
        for line in seen.iter().filter(|line| rounds.contains(&(line.log, line.round))) {
            let digest = line.digest;
            let difference = match self.records.get(&(line.log, line.round)).zip(self.params.as_ref()) {
                None => Err(format!("the reader saw record {digest}, but the replay produces none")),
                Some(((_, made), _)) if *made != digest => {
                    Err(format!("the replay produces record {made}, but the reader saw {digest}"))
                }
                Some(((record, _), params)) => line
                    .compare(params, record)
                    .map_err(|what| format!("the reader's line has {what}"))
                    .and_then(|()| line.verify().and(order.add(line)).map_err(str::to_owned)),
            };
            differences
                .extend(difference.err().map(|what| (line.round, format!("round {}: {what}", line.round.0))));
        }
        let within = rounds
            .first()
            .zip(rounds.last())
            .into_iter()
            .flat_map(|(first, last)| self.records.range(first..=last));
        for ((_, round), (_, digest)) in within.filter(|(place, _)| !rounds.contains(place)) {
            differences.insert(
                *round,
                format!("round {}: the replay produces record {digest}, but the reader saw none", round.0),
            );
        }
        differences
    }
}

fn apply(recording: &Recording) -> Result<Applied, String> {
    let mut applied = Applied { is_partial: recording.snapshot.is_some(), ..Applied::default() };
    let Some(config) = config(recording)? else { return Ok(applied) };
    applied.params = Some(config.params);
    let mut committee = Committee::new(config, Strict);
    if let Some(snapshot) = &recording.snapshot {
        let restored = committee.restore(snapshot);
        restored.map_err(|_| {
            "failed to read the snapshot: it is not a snapshot of this committee state machine".to_owned()
        })?;
        let kept = committee.records().iter().map(|kept| (Arc::clone(&kept.record), kept.digest));
        applied.records.extend(kept.map(|(record, digest)| ((record.log, record.round), (record, digest))));
    }
    for entry in &recording.entries {
        match entry {
            Recorded::Members(members) => committee.set_voters(members.peers()),
            Recorded::Command { index, command } => {
                applied.commands += 1;
                let mut transitions = Vec::new();
                committee.chain(*index, command);
                let done = wire::decode_command(command)
                    .is_ok_and(|command| committee.apply(*index, &command, &mut transitions).is_ok());
                applied.refused += usize::from(!done);
                for transition in transitions {
                    if let Transition::RoundFinalized { record, digest, .. } = transition {
                        applied.records.insert((record.log, record.round), (record, digest));
                    }
                }
            }
        }
    }
    Ok(applied)
}

/// The committee configuration, reconstructed from the log's commands. `None` if no round was ever opened.
fn config(recording: &Recording) -> Result<Option<committee::Config>, String> {
    let (mut header, mut instance) = (None, None);
    for entry in &recording.entries {
        let Recorded::Command { index, command } = entry else { continue };
        match wire::decode_command(command) {
            Ok(Command::OpenRound(opened)) => header = header.or(Some((opened.group, opened.params))),
            Ok(Command::RegisterServer { bundle, .. }) => instance = instance.or(Some(bundle.instance)),
            Ok(Command::ChangeClients(batch)) => {
                instance = instance.or(batch.register.first().map(|bundle| bundle.instance));
            }
            Ok(_) => {}
            Err(reason) => return Err(format!("failed to {reason} at index {index}")),
        }
    }
    let Some((group, params)) = header else { return Ok(None) };
    let config = |instance| committee::Config { instance, group, params };
    // All nodes may have registered before the snapshot.
    let registered = || {
        let mut committee = Committee::new(config(UniqueId([0; 32])), Strict);
        committee.restore(recording.snapshot.as_ref()?).ok()?;
        committee.servers().values().next().map(|server| server.bundle.instance)
    };
    Ok(instance.or_else(registered).map(config))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_database_of_a_server_that_was_killed_is_read_and_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let scratch = folder.path();
        let table = redb::TableDefinition::<u64, u64>::new("t");
        let running = redb::Database::create(scratch.join("running")).unwrap();
        let change = running.begin_write().unwrap();
        change.open_table(table).unwrap().insert(1, 2).unwrap();
        change.commit().unwrap();
        // What the disk of a killed process holds.
        std::fs::copy(scratch.join("running"), scratch.join("killed")).unwrap();
        let before = std::fs::read(scratch.join("killed")).unwrap();
        let refused = redb::Builder::new().open_read_only(scratch.join("killed"));
        assert!(matches!(refused, Err(DatabaseError::RepairAborted)), "it needs no repair");
        let whole = open(scratch, "killed").unwrap();
        let read = redb::ReadableDatabase::begin_read(&whole).unwrap();
        let value = redb::ReadableTable::get(&read.open_table(table).unwrap(), 1).unwrap().unwrap().value();
        assert_eq!(value, 2);
        assert!(std::fs::read(scratch.join("killed")).unwrap() == before, "the server's own was changed");
        assert!(open(scratch, "running").err().unwrap().contains("is the server still running?"));
        drop(running);
    }
}
