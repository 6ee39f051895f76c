//! A start from state format 1.
//!
//! A server's snapshot and log are rewritten in that format, whatever they hold. The product's migration then reads them,
//! and must find what today's state machine finds in the original. Moving the old files aside is not simulated.

mod format_1;
mod sequels;

use core::error::Error;
use std::collections::{BTreeMap, BTreeSet};

use redb::{Database, ReadableTable as _, TableDefinition, WriteTransaction};
use zipnet_core::checks::Strict;
use zipnet_core::committee::{self, Committee};
use zipnet_core::crypto::key::Signature;
use zipnet_core::legacy::{Replay, StoredRecord};
use zipnet_core::types::id::PeerId;
use zipnet_core::wire;
use zipnet_core::wire::message::AnnouncedState;
use zipnet_core::wire::message::Command::{SubmitAggregate, SubmitPartial};
use zipnet_link::state_files::remembered;
use zipnet_node::consensus::types::Payload;
use zipnet_node::consensus::{Command, LOG_FILE, MACHINE_FILE, Members, codec};
use zipnet_node::integrity;
use zipnet_node::server::founding::{self, Former, Inherited};
use zipnet_node::server::migration::{self, Contents, NODE_FILE};
use zipnet_node::world::Disk;
use zipnet_sim_world::disk::DiskImage;
use zipnet_sim_world::random::Random;

use self::format_1::Encoder;
use crate::remains::{LOG, META};

const SNAPSHOT: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("snapshot");

type Result<T> = core::result::Result<T, Box<dyn Error>>;

/// Leaves only the address book and, for a server of this committee, what the next log inherits.
pub(super) fn migrate(
    platter: &DiskImage,
    committee: Option<committee::Config>,
    secrets: &BTreeMap<PeerId, String>,
) -> Result<()> {
    let old = platter.mount();
    let addresses = old.read(remembered::FILE)?;
    let former = match committee {
        Some(config) if old.exists(MACHINE_FILE)? => read_as_format_1(&old, config, secrets)?,
        Some(_) | None => None,
    };
    platter.replace();
    let new = platter.mount();
    for (name, text) in [(remembered::FILE, addresses), (founding::FILE, former.as_ref().map(Former::text))] {
        if let Some(text) = text {
            new.write(name, &text)?;
        }
    }
    Ok(())
}

struct RewrittenLog {
    /// Each command, and whether it has a vector.
    commands: Vec<(Vec<u8>, bool)>,
    /// Whether an aggregator was approved while a voter was retired. Format 1 still counted that voter, and so may have
    /// needed another approval.
    has_early_approval: bool,
}

/// `None` if no server has registered in the log yet.
fn read_as_format_1(
    disk: &impl Disk,
    config: committee::Config,
    secrets: &BTreeMap<PeerId, String>,
) -> Result<Option<Former>> {
    let open = |name| -> Result<Database> { Ok(integrity::open(disk.open(name)?, 1 << 16)?) };
    let Some((me, group)) = migration::owner(&open(NODE_FILE)?)? else { return Ok(None) };
    let mut state = Committee::new(committee::Config { group, ..config }, Strict);
    let mut encoder = Encoder::new(secrets);
    let (first, snapshot) =
        edit(&open(MACHINE_FILE)?, |file| rewrite_snapshot(file, &mut state, &mut encoder))?;
    let RewrittenLog { commands, has_early_approval } =
        edit(&open(LOG_FILE)?, |file| rewrite_log(file, first, &mut state, &mut encoder))?;

    let legacy = match migration::read(&|name| Ok(open(name).ok()))? {
        Contents::Legacy(legacy) => legacy,
        Contents::Empty | Contents::Current if state.servers().is_empty() => return Ok(None),
        Contents::Empty | Contents::Current => panic!("the migration does not recognize state format 1"),
    };
    let mut expected = inheritance(&state);
    let former = legacy.former(group, None);
    if has_early_approval && let Some(inherited) = &former.inherited {
        expected.aggregator = inherited.aggregator;
    }
    assert!(
        former.inherited.as_ref() == Some(&expected)
            && legacy.is_retired(&me) == expected.retired.contains(&me),
        "the migration inherits {:?} instead of {expected:?}",
        former.inherited
    );
    let mut random = Random::new(0).fork(&format!("{me} {:?} {:?}", state.log(), state.opened()));
    sequels::check(&state, secrets, &mut random)?;
    let records = legacy.into_records();
    assert!(
        replay_with_noise(snapshot.as_deref(), &commands, &mut random).as_ref() == Some(&records),
        "the migration would not find the same {} records if commands were repeated or damaged",
        records.len()
    );
    let signed = records.into_iter().filter(|stored| !stored.signers.is_empty());
    // Format 1 has no coded records.
    assert!(
        config.params.code().is_some()
            || signed.map(|it| (it.digest, it.signers)).eq(encoder.signed_records()),
        "the migration of {me} finds other signed records than the log has"
    );
    Ok(Some(former))
}

fn inheritance(state: &Committee<Strict>) -> Inherited {
    let leaving = state.servers().iter().filter(|(_, server)| server.standing == AnnouncedState::Leaving);
    let retired: BTreeSet<_> = leaving.map(|(peer, _)| peer).chain(state.retired()).copied().collect();
    Inherited { retired, aggregator: state.aggregator().map(|bundle| bundle.peer) }
}

/// The records of a log in which some vectors first arrive damaged, and then twice.
fn replay_with_noise(
    snapshot: Option<&[u8]>,
    commands: &[(Vec<u8>, bool)],
    random: &mut Random,
) -> Option<Vec<StoredRecord>> {
    let mut replay = snapshot.map_or(Some(Replay::default()), Replay::from_snapshot)?;
    for (command, has_vector) in commands {
        if *has_vector && random.permille(250) {
            // The last byte of the vector precedes the signature.
            let mut damaged = command.clone();
            damaged[command.len() - size_of::<Signature>() - 1] ^= 1;
            replay.apply(&damaged);
            replay.apply(command);
        }
        replay.apply(command);
    }
    Some(replay.into_records())
}

fn edit<T>(file: &Database, change: impl FnOnce(&WriteTransaction) -> Result<T>) -> Result<T> {
    let transaction = file.begin_write()?;
    let result = change(&transaction)?;
    transaction.commit()?;
    Ok(result)
}

/// Returns the index of the first entry after the snapshot, and the rewritten snapshot.
fn rewrite_snapshot(
    file: &WriteTransaction,
    state: &mut Committee<Strict>,
    encoder: &mut Encoder<'_>,
) -> Result<(u64, Option<Vec<u8>>)> {
    let (mut meta, mut snapshots) = (file.open_table(META)?, file.open_table(SNAPSHOT)?);
    meta.remove("followed")?;
    let Some(covers) = meta.get("covers")? else { return Ok((0, None)) };
    let restored = state.restore(snapshots.get("newest")?.ok_or("the snapshot is missing")?.value());
    restored.map_err(|flaw| format!("the snapshot is {flaw:?}"))?;
    let snapshot = encoder.snapshot(state);
    snapshots.insert("newest", snapshot.as_slice())?;
    let last = codec::decode_snapshot_meta(covers.value())?.last_log_id;
    Ok((last.map_or(0, |last| last.index + 1), Some(snapshot)))
}

/// Commands that today's rules reject become empty, because format 1 had fewer rules. Returns the rewritten commands,
/// each with whether it ends with a signed vector.
fn rewrite_log(
    file: &WriteTransaction,
    first: u64,
    state: &mut Committee<Strict>,
    encoder: &mut Encoder<'_>,
) -> Result<RewrittenLog> {
    let mut has_early_approval = false;
    let (mut log, mut commands) = (file.open_table(LOG)?, Vec::new());
    for index in first.. {
        let Some(entry) = log.get(index)?.map(|row| codec::decode_entry(row.value())) else { break };
        let mut entry = entry?;
        match &mut entry.payload {
            Payload::Normal(Command(bytes)) => {
                state.chain(index, bytes);
                let before = state.aggregator().map(|bundle| bundle.peer);
                let accepted = wire::decode_command(bytes)
                    .ok()
                    .filter(|it| state.apply(index, it, &mut Vec::new()).is_ok());
                let is_replaced = before != state.aggregator().map(|bundle| bundle.peer);
                has_early_approval |= is_replaced && !state.retired().is_disjoint(state.voters());
                let has_vector = matches!(accepted, Some(SubmitAggregate(_) | SubmitPartial(_)));
                let rewritten = accepted.and_then(|command| encoder.command(&command, state));
                commands.extend(rewritten.clone().map(|command| (command, has_vector)));
                *bytes = rewritten.unwrap_or_default().into();
            }
            Payload::Membership(membership) => state.set_voters(Members::from(&*membership).peers()),
            Payload::Blank => {}
        }
        log.insert(index, codec::encode_entry(&entry).as_slice())?;
    }
    Ok(RewrittenLog { commands, has_early_approval })
}
