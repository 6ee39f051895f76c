//! Tests of the log store against an in-memory model, and of replaying the log.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::{FutureExt, stream};
use openraft::entry::RaftEntry;
use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use zipnet_core::checks::Strict;
use zipnet_core::types::id::RaftId;
use zipnet_link::config::tuning::Tuning;
use zipnet_link::connection::transport::{Channel, LinkError};
use zipnet_link::host::lock;
use zipnet_node::consensus::types::{Entry, LogId, Payload, Vote};
use zipnet_node::consensus::{
    Command, Consensus, CorruptSnapshot, LogStore, Machine, MachineStore, Members, NodeId, Source, Transport,
};

use super::hostile::Random;
use super::world::Memory;
use super::{block_on, deaf, entries, id, log_id};

/// The expected state of the log.
#[derive(Default)]
struct Model {
    /// Includes purged entries, because a crash may undo a purge.
    entries: BTreeMap<u64, Entry>,
    /// The most recently requested positions, and the one that must survive a crash.
    purged: Option<LogId>,
    committed: Option<LogId>,
    synced: Option<LogId>,
}

impl Model {
    fn last(&self) -> Option<LogId> {
        self.entries.values().next_back().map(|entry| entry.log_id)
    }

    /// A random entry at or after `from`, if there is one.
    fn any(&self, random: &mut Random, from: Option<LogId>) -> Option<LogId> {
        let from = from.map_or(0, |from| from.index);
        let behind = self.last()?.index.checked_sub(from)?;
        self.entries.get(&(from + random.below(behind + 1))).map(|entry| entry.log_id)
    }
}

async fn open(world: &Memory, tuning: &Tuning) -> LogStore<Memory> {
    LogStore::open_with(world, &Strict, id(1), tuning, Arc::default(), deaf())
        .await
        .expect("the disk is sound")
}

/// Performs one random operation that openraft may request.
async fn step(log: &mut LogStore<Memory>, model: &mut Model, random: &mut Random, term: &mut u64) {
    match random.below(8) {
        0..=3 => {
            *term += u64::from(random.below(8) == 0);
            let first = model.last().map_or(0, |last| last.index + 1);
            let some: Vec<Entry> = (first..=first + random.below(4))
                .map(|index| {
                    let bytes = vec![7; usize::try_from(random.below(3_000)).expect("a few")];
                    Entry::new(LogId::new_term_index(*term, index), Payload::Normal(Command(bytes.into())))
                })
                .collect();
            model.entries.extend(some.iter().map(|entry| (entry.log_id.index, entry.clone())));
            log.blocking_append(some).await.expect("it is appended");
        }
        4 => {
            // Committed entries are never truncated.
            if let Some(last) =
                model.any(random, model.committed).filter(|last| Some(*last) >= model.committed)
            {
                *term += 1;
                model.entries.split_off(&(last.index + 1));
                log.truncate_after(Some(last)).await.expect("the end is removed");
            }
        }
        5 => {
            model.committed = model.any(random, model.committed).max(model.committed);
            log.save_committed(model.committed).await.expect("it is noted");
        }
        6 => {
            log.sync_committed().await.expect("it is written");
            model.synced = model.committed;
        }
        _ => {
            let upto = model.any(random, model.purged).filter(|upto| Some(*upto) <= model.committed);
            if let Some(upto) = upto {
                model.purged = model.purged.max(Some(upto));
                log.purge(upto).await.expect("it is noted");
            }
        }
    }
}

#[test]
fn whatever_it_is_asked_for_the_log_is_what_a_list_would_be() {
    block_on(async {
        for seed in 1..40 {
            let mut random = Random(seed);
            let tuning = Tuning {
                tail_bytes: random.below(3) * 4_000,
                request_bytes: 1 + random.below(8_000),
                ..Tuning::default()
            };
            let (world, mut model, mut term) = (Memory::default(), Model::default(), 1);
            let mut log = open(&world, &tuning).await;
            for _ in 0..60 {
                let crashes = match random.below(12) {
                    0 => Some(true),
                    1 => Some(false),
                    _ => None,
                };
                if let Some(crashes) = crashes {
                    if crashes {
                        world.disk.crash();
                    } else {
                        log.close().await;
                        model.synced = model.committed;
                    }
                    log = open(&world, &tuning).await;
                    let committed = log.read_committed().await.expect("it is known");
                    assert!(model.synced <= committed && committed <= model.committed, "seed {seed}");
                    let purged = log.get_log_state().await.expect("it is known").last_purged_log_id;
                    assert!(purged <= model.purged && (crashes || purged == model.purged), "seed {seed}");
                    (model.committed, model.purged) = (committed, purged);
                }
                step(&mut log, &mut model, &mut random, &mut term).await;

                let state = log.get_log_state().await.expect("it is known");
                assert_eq!(
                    (state.last_purged_log_id, state.last_log_id),
                    (model.purged, model.last()),
                    "seed {seed}"
                );
                let first = model.purged.map_or(0, |purged| purged.index + 1);
                let wanted: Vec<Entry> =
                    model.entries.range(first..).map(|(_, entry)| entry.clone()).collect();
                assert_eq!(
                    log.try_get_log_entries(first..).await.expect("they are there"),
                    wanted,
                    "seed {seed}"
                );
                if !wanted.is_empty() {
                    let skip = random.below(wanted.len() as u64);
                    let end = first + wanted.len() as u64;
                    let some = log.limited_get_log_entries(first + skip, end).await.expect("they are there");
                    let rest = &wanted[usize::try_from(skip).expect("a few")..];
                    assert!(
                        !some.is_empty() && rest.starts_with(&some),
                        "seed {seed}: from {skip} of {first}..{end}"
                    );
                }
            }
        }
    });
}

/// Counts its commands, and calls them slow from the third on. The second field is [`Machine::followed`].
#[derive(Default)]
struct Counter(u64, Option<u64>);

impl Machine for Counter {
    fn apply(&mut self, _: u64, _: u64, _: &[u8]) {
        self.0 += 1;
    }

    fn was_slow(&self) -> bool {
        self.0 >= 3
    }

    fn members(&mut self, _: u64, _: &Members) {}

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8], _: Source) -> Result<(), CorruptSnapshot> {
        Ok(())
    }

    fn examine(&self, _: &[u8]) -> Result<(), CorruptSnapshot> {
        Ok(())
    }

    fn followed(&self) -> Option<u64> {
        self.1
    }

    fn follow(&mut self, followed: Option<u64>) {
        self.1 = followed;
    }

    fn lose_entries(&mut self, count: u64) {
        self.1 = Some(self.0 + count);
    }
}

#[test]
fn a_replay_yields_after_a_slow_command() {
    block_on(async {
        let machine = Arc::new(Mutex::new(Counter::default()));
        let store = MachineStore::open(&Memory::default(), id(1), Arc::clone(&machine), deaf()).await;
        let mut store = store.expect("the disk is sound");
        let entry = |index| -> Entry {
            Entry::new(LogId::new_term_index(1, index), Payload::Normal(Command(vec![7].into())))
        };
        let mut replay = pin!(store.apply(stream::iter((1..=40).map(|index| Ok((entry(index), None))))));
        let applied = || machine.lock().expect("nothing has panicked").0;
        assert!(replay.as_mut().now_or_never().is_none());
        assert!((3..40).contains(&applied()));
        replay.await.expect("the disk is sound");
        assert_eq!(applied(), 40);
    });
}

#[derive(Clone)]
struct Unplugged;

impl Transport for Unplugged {
    fn send(&self, _: RaftId, _: Channel, _: Bytes) -> Result<(), LinkError> {
        Err(LinkError::Unreachable)
    }
}

#[test]
fn a_log_that_lacks_committed_entries_opens_and_the_loss_is_never_forgotten() {
    block_on(async {
        let (world, tuning) = (Memory::default(), Tuning::default());
        let mut log = open(&world, &tuning).await;
        log.save_vote(&Vote::new_committed(1, NodeId(id(2)))).await.unwrap();
        log.blocking_append(entries(0..29)).await.unwrap();
        log.save_committed(Some(log_id(32))).await.unwrap();
        log.close().await;
        for crashes in [true, false, false] {
            let machine = Arc::new(Mutex::new(Counter::default()));
            let opening = Consensus::open(
                world.clone(),
                Strict,
                id(1),
                &tuning,
                Arc::clone(&machine),
                Unplugged,
                deaf(),
            );
            let node = opening.await.expect("it opens");
            assert_eq!((node.state().applied, lock(&machine).followed()), (Some(28), Some(33)));
            if crashes {
                world.disk.crash();
            }
            node.shutdown().await;
        }
        assert_eq!(open(&world, &tuning).await.read_committed().await.unwrap(), Some(log_id(28)));
    });
}
