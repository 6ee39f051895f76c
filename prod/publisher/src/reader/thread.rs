//! Runs a reader's catch-up on a thread of its own, because downloads and their verification block.

use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use tokio::sync::mpsc;
use zipnet_core::types::time::Time;
use zipnet_facts::ExitCode;
use zipnet_link::control::Handle;
use zipnet_reader::{Downloader, FetchError, Io, Item, Limits};
use zipnet_transport::archive::Source;
use zipnet_transport::system::time_since;

use crate::running::{ConnectError, Ended};
use crate::warning::{Warn, Warning};

/// How many items the thread may be ahead of the application.
const AHEAD: usize = 16;

pub(super) struct RealIo {
    /// `None` is the aggregator's history.
    sources: Vec<Option<Source>>,
    /// `None` offline.
    downloader: Option<Downloader>,
    downloaded: Arc<AtomicU64>,
    started: Instant,
    items: mpsc::Sender<Item>,
    warn: Warn,
}

/// Starts the thread, which ends with `run` or when the receiver is dropped. `downloaded` follows the bytes that came
/// over the links of the `node`.
pub(super) fn spawn<F: Future<Output = ()>>(
    sources: Vec<Option<Source>>,
    node: Option<Handle>,
    downloaded: Arc<AtomicU64>,
    warn: Warn,
    run: impl FnOnce(RealIo) -> F + Send + 'static,
) -> Result<mpsc::Receiver<Item>, ConnectError> {
    let (items, receiver) = mpsc::channel(AHEAD);
    let downloader = node.map(Downloader::new);
    let io = RealIo { sources, downloader, downloaded, started: Instant::now(), items: items.clone(), warn };
    let work = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.expect("a runtime without I/O needs no resource").block_on(async {
            tokio::select! {
                biased;
                () = items.closed() => {}
                () = run(io) => {}
            }
        });
    };
    match std::thread::Builder::new().name("zipnet-reader".to_owned()).spawn(work) {
        Ok(_) => Ok(receiver),
        Err(reason) => Err(ConnectError::Ended(Ended {
            code: ExitCode::Failed,
            reason: format!("failed to start a thread: {reason}"),
        })),
    }
}

impl Io for RealIo {
    /// Suspensions do not count, because they would use up the wait for an archive without a single retry.
    fn now(&self) -> Time {
        time_since(self.started)
    }

    async fn sleep(&mut self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    async fn fetch(&mut self, archive: usize, name: &str, limits: Limits) -> Result<Vec<u8>, FetchError> {
        // This lets the thread notice that the application has gone.
        tokio::task::yield_now().await;
        match (&self.sources[archive], &mut self.downloader) {
            (Some(source), _) => source.fetch(name, limits),
            (None, Some(downloader)) => {
                let fetched = downloader.fetch(name, limits).await;
                self.downloaded.fetch_add(fetched.as_ref().map_or(0, Vec::len) as u64, Ordering::Relaxed);
                fetched
            }
            (None, None) => Err(FetchError::NotFound("an offline reader has no link to it".to_owned())),
        }
    }

    async fn deliver(&mut self, item: Item) {
        if self.items.send(item).await.is_err() {
            tokio::task::yield_now().await;
        }
    }

    fn is_history(&self, archive: usize) -> bool {
        self.sources.get(archive).is_some_and(Option::is_none)
    }

    fn warn(&mut self, name: &'static str, text: String) {
        self.warn.tell(&Warning::new(name, text));
    }
}
