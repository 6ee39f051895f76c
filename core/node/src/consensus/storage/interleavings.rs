//! Runs the log store and its writer task under every order in which threads can take their lock.

use std::cell::Cell;
use std::future::Pending;
use std::sync::{MutexGuard, OnceLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use openraft::entry::RaftEntry as _;
use openraft_rt_tokio::TokioRuntime;
use shuttle::scheduler::DfsScheduler;
use zipnet_core::checks::Strict;
use zipnet_core::types::time::Time;

use super::*;
use crate::memory::Folder;
use crate::no_link::NoLink;
use crate::sample::raft;

thread_local! {
    static IS_EXPLORING: Cell<bool> = const { Cell::new(false) };
}

/// Lets any other task run first. Shuttle has one thread, and the store never nests this lock, so it is free.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    if IS_EXPLORING.get() {
        shuttle::thread::yield_now();
    }
    zipnet_link::host::lock(mutex)
}

#[test]
fn every_transaction_stores_the_entries_before_its_commit_position() {
    let schedules = explore(async |log| {
        for index in 0..2 {
            append(log, index).await;
        }
        log.save_committed(Some(id(1))).await.unwrap();
        log.sync_committed().await.unwrap();
        assert_eq!(stored(&log.inner.database).committed, Some(id(1)), "a record would be signed too early");
    });
    assert!(schedules > 100, "only {schedules} schedules");
}

#[test]
fn a_truncation_and_a_purge_leave_the_disk_as_the_memory_has_it() {
    explore(async |log| {
        let entries = [0, 1, 2].map(|index| Entry::new_blank(id(index)));
        log.append(entries, IOFlushed::noop()).await.unwrap();
        log.purge(id(0)).await.unwrap();
        log.truncate_after(Some(id(1))).await.unwrap();
        let Memory { purged, last, flushed, .. } = stored(&log.inner.database);
        assert_eq!((purged, last), (Some(id(0)), Some(id(1))));
        assert_eq!(lock(&log.inner.memory).flushed, flushed);
    });
}

fn id(index: u64) -> LogId {
    LogId::new_term_index(1, index)
}

async fn append(log: &mut LogStore<Shuttle>, index: u64) {
    log.append([Entry::new_blank(id(index))], IOFlushed::noop()).await.unwrap();
}

/// What a restart would find.
fn stored(database: &Database<Shuttle>) -> Memory {
    database.read(load).now_or_never().expect("blocking work runs at once").unwrap()
}

/// Makes these calls of openraft under every schedule, and checks the disk after each write of entries. Returns the
/// number of schedules.
fn explore(calls: impl AsyncFn(&mut LogStore<Shuttle>) + Send + Sync + 'static) -> usize {
    let mut config = shuttle::Config::new();
    config.stack_size = 1 << 20;
    IS_EXPLORING.set(true);
    shuttle::Runner::new(DfsScheduler::new(None, false), config).run(move || {
        shuttle::future::block_on(async {
            let database = Arc::new(OnceLock::new());
            let shared = Arc::downgrade(&database);
            let check = Arc::new(move |_| {
                let disk = shared.upgrade().and_then(|database| database.get().map(stored));
                assert!(disk.is_none_or(|disk| disk.committed <= disk.last), "committed entries are missing");
            });
            let mut log = LogStore::open(&Shuttle::default(), &Strict, raft(1, 1), check).await.unwrap();
            database.get_or_init(|| log.inner.database.clone());
            calls(&mut log).await;
        });
    })
}

/// A world with a disk in memory, and its runtime.
#[derive(Clone, Debug, Default)]
struct Shuttle(Folder);

impl World for Shuttle {
    type Runtime = Self;
    type Link = NoLink;
    type Disk = Folder;

    fn link(&self) -> &NoLink {
        &NoLink
    }

    fn disk(&self) -> &Folder {
        &self.0
    }

    fn now(&self) -> Time {
        Time(0)
    }

    fn wall_clock(&self) -> u64 {
        0
    }

    fn entropy(&self) -> [u8; 32] {
        [0; 32]
    }
}

/// Time does not pass, because the log store has no timers.
impl AsyncRuntime for Shuttle {
    type JoinError = shuttle::future::JoinError;
    type JoinHandle<T: Send + 'static> = shuttle::future::JoinHandle<T>;
    type Sleep = Pending<()>;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = io::Error;
    type Timeout<R, T: Future<Output = R> + Send> = futures_util::future::Map<T, fn(R) -> io::Result<R>>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: Send + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T: Future<Output: Send> + Send + 'static>(future: T) -> Self::JoinHandle<T::Output> {
        shuttle::future::spawn(future)
    }

    async fn spawn_blocking<F: FnOnce() -> T + Send + 'static, T: Send + 'static>(work: F) -> io::Result<T> {
        Ok(work())
    }

    fn sleep(_: Duration) -> Self::Sleep {
        std::future::pending()
    }

    fn sleep_until(_: Self::Instant) -> Self::Sleep {
        std::future::pending()
    }

    fn timeout<R, F: Future<Output = R> + Send>(_: Duration, future: F) -> Self::Timeout<R, F> {
        future.map(Ok)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(_: Self::Instant, future: F) -> Self::Timeout<R, F> {
        future.map(Ok)
    }

    fn is_panic(_: &Self::JoinError) -> bool {
        false
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn new(_: usize) -> Self {
        Self::default()
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        shuttle::future::block_on(future)
    }
}
