//! Gives a node the description that its operator has applied, and serves those of its peers as the page `/offers`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use zipnet_core::types::id::Role;
use zipnet_link::config::{Config, Part};
use zipnet_link::connection::offer::{DESCRIPTION_LEN_MAX, FILE, Offer};
use zipnet_link::control::Handle;

use crate::observation::{gone, json};

/// How often the file is read.
const POLL: Duration = Duration::from_secs(1);
/// Leaves room for the heading, and for other line ends.
const FILE_BYTES_MAX: u64 = 2 * DESCRIPTION_LEN_MAX as u64;

/// The file of a server or an aggregator. It has no setting, because earlier releases refuse those that they do not know.
pub(crate) fn file_of(config: &Config) -> Option<PathBuf> {
    let is_relay = matches!(&config.part, Part::Aggregator(part) if !part.relay_of.is_empty());
    if is_relay || config.role() == Role::Client {
        return None;
    }
    Some(Path::new(config.allowed_clients_file.as_ref()?).with_file_name(FILE))
}

/// Follows the file for as long as the process runs. While it is missing or invalid, the node offers nothing.
pub(crate) async fn watch(path: PathBuf, handle: Handle, warn: impl Fn(String)) {
    let mut last = Ok(None);
    loop {
        let file = path.clone();
        let Ok(current) = tokio::task::spawn_blocking(move || read(&file)).await else { return };

        if current != last {
            if let Err(reason) = &current {
                warn(format!("failed to read {}: {reason}; this node offers no description", path.display()));
            }
            handle.offer(current.clone().unwrap_or_default());
            last = current;
        }
        tokio::time::sleep(POLL).await;
    }
}

fn read(path: &Path) -> Result<Option<Offer>, String> {
    match zipnet_input::text(path, FILE_BYTES_MAX) {
        Ok(text) => Offer::parse(&text).map(Some).map_err(|reason| reason.to_string()),
        Err(reason) if reason.kind() == ErrorKind::NotFound => Ok(None),
        Err(reason) => Err(reason.to_string()),
    }
}

/// Only the admin socket has this page, because a description lists the members.
pub(crate) fn route(handle: Handle) -> Router {
    Router::new()
        .route("/offers", get(async move || handle.offers().await.map_or_else(gone, |all| json(&all))))
}
