//! Reads and replaces the aggregator's copy of an operator's history.

use std::time::Duration;

use zipnet_core::signatures::history::History;
use zipnet_core::types::id::PeerId;
use zipnet_link::config::descriptor::{HISTORY_BYTES_MAX, parse_history};
use zipnet_link::control::Handle;
use zipnet_reader::layout::{INDEX, history_name};
use zipnet_reader::{Downloader, FetchError, Limits};

use crate::system::Host;

/// How long the aggregator may take to link and answer, or to store the file.
const WAIT: Duration = Duration::from_secs(10);
/// It writes twice a second, and takes one history a second.
const RETRY: Duration = Duration::from_secs(1);

/// What the aggregator has of an operator.
pub(super) enum ServedHistory {
    /// It has not answered.
    Unknown,
    NoArchive,
    /// Its archive has no valid history of this operator.
    Missing,
    Found(History),
}

pub(super) async fn fetch(host: &Host, node: &Handle, operator: PeerId, instance: &str) -> ServedHistory {
    host.timeout(WAIT, download(node, operator, instance)).await.unwrap_or(ServedHistory::Unknown)
}

/// Offers a history until the aggregator serves it, or one that supersedes it. Returns whether it does.
pub(super) async fn store(host: &Host, node: &Handle, history: &History) -> bool {
    let offering = async {
        while node.offer_history(history) {
            host.sleep(RETRY).await;
            if let ServedHistory::Found(served) = download(node, history.operator, &history.instance).await
                && includes(&served, history)
            {
                return true;
            }
        }
        false
    };
    host.timeout(WAIT, offering).await.unwrap_or(false)
}

/// Whether `other` has nothing to add to `history`.
pub(super) fn includes(history: &History, other: &History) -> bool {
    history.terms == other.terms || history.supersedes(other)
}

async fn download(node: &Handle, operator: PeerId, instance: &str) -> ServedHistory {
    let mut archive = Downloader::new(node.clone());
    let limits = Limits::patient(HISTORY_BYTES_MAX);
    if let Err(FetchError::NotFound(_)) = archive.fetch(INDEX, limits).await {
        return ServedHistory::NoArchive;
    }

    let bytes = match archive.fetch(&history_name(operator), limits).await {
        Ok(bytes) => bytes,
        Err(FetchError::NotFound(_) | FetchError::TooLarge(_)) => return ServedHistory::Missing,
        Err(FetchError::Unavailable { .. }) => return ServedHistory::Unknown,
    };
    match parse_history(&zipnet_facts::text::salvage(&bytes)) {
        Ok(history) if history.operator == operator && history.instance == instance => {
            ServedHistory::Found(history)
        }
        Ok(_) | Err(_) => ServedHistory::Missing,
    }
}
