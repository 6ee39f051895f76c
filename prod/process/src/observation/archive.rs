//! The metrics, readiness and status of `zipnet archive`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::routing::get;
use zipnet_core::types::id::Round;
use zipnet_link::control::Handle;
use zipnet_link::status::{Cause, Diagnostic, Status};

use super::{gone, readiness_of, status_of, with_usage};
use crate::usage;

/// For this long after a reader has connected, the nodes may be sending it old records. Records carry no time.
const BACKLOG: Duration = Duration::from_secs(3);

/// The counters behind the archive's metrics.
#[derive(Debug, Default)]
pub struct Counters {
    records: AtomicU64,
    round: AtomicU64,
    gaps: AtomicU64,
}

impl Counters {
    /// A confirmed record was stored.
    pub fn count_record(&self, round: Round) {
        self.records.fetch_add(1, Ordering::Relaxed);
        self.round.store(round.0, Ordering::Relaxed);
    }

    /// A gap could not be filled.
    pub fn count_gap(&self) {
        self.gaps.fetch_add(1, Ordering::Relaxed);
    }
}

struct Archive {
    handle: Handle,
    counters: Arc<Counters>,
    is_behind: Box<dyn Fn() -> bool + Send + Sync>,
    connected_at: Instant,
}

impl Archive {
    async fn status(&self) -> Option<Status> {
        let connected_for = self.connected_at.elapsed();
        let view = self.handle.view().await?;
        let mut status = Status::of(&view);
        let matter = |name: &'static str, text: &str| Diagnostic {
            name: name.into(),
            peers: Vec::new(),
            text: text.to_owned(),
        };
        if (self.is_behind)() {
            status.ready = false;
            status
                .causes
                .push(matter("archive-behind", "the archive is fetching records that it has missed"));
        }

        let has_stored = self.counters.records.load(Ordering::Relaxed) > 0;
        let has_new_round =
            view.common().progress.finalized.is_some_and(|round| round.age + BACKLOG < connected_for);
        if status.ready && !(has_stored && has_new_round) {
            let text =
                "the archive has stored no confirmed record of a round that has finished since it started";
            status.ready = false;
            status.causes.push(matter(Cause::NoBroadcast.name(), text));
        }
        if self.counters.gaps.load(Ordering::Relaxed) > 0 {
            status
                .notes
                .push(matter("archive-gap", "some records are missing; zipnet archive --verify lists them"));
        }
        Some(status)
    }

    fn metrics(&self) -> String {
        let Counters { records, round, gaps } = &*self.counters;
        let [records, round, gaps] = [records, round, gaps].map(|value| value.load(Ordering::Relaxed));
        [
            ("zipnet_archive_records_total", "counter", "Confirmed records that were stored.", records),
            ("zipnet_archive_gaps_total", "counter", "Gaps that could not be filled.", gaps),
            ("zipnet_archive_round", "gauge", "The round of the last stored confirmed record.", round),
            (
                "zipnet_archive_behind",
                "gauge",
                "1 while missed records are being fetched.",
                (self.is_behind)().into(),
            ),
        ]
        .map(|(name, kind, help, value)| {
            format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n")
        })
        .concat()
    }
}

/// The pages of an archive whose reader has this handle, and has just connected.
pub fn pages(
    handle: Handle,
    counters: Arc<Counters>,
    is_behind: impl Fn() -> bool + Send + Sync + 'static,
) -> Router {
    let started = usage::started();
    let page = |render: fn(&Status, Option<String>) -> axum::response::Response| {
        get(move |State(archive): State<Arc<Archive>>, RawQuery(query): RawQuery| async move {
            archive.status().await.map_or_else(gone, |status| render(&status, query))
        })
    };
    Router::new()
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", page(readiness_of))
        .route("/status", page(status_of))
        .route("/metrics", get(move |State(archive): State<Arc<Archive>>| async move { with_usage(archive.metrics(), started) }))
        .with_state(Arc::new(Archive { handle, counters, is_behind: Box::new(is_behind), connected_at: Instant::now() }))
}
