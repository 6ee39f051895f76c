//! `zipnet stop`: stops a node gracefully.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use zipnet_process::admin;
use zipnet_world::disk::Folder;

use crate::error::{CliError, Outcome};
use crate::tool::node;
use crate::tool::node::arguments::NodeFlags;

/// As long as the systemd units wait for a stop.
const STOP_PATIENCE: Duration = Duration::from_secs(15);

/// Stop a node gracefully, as SIGTERM does.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    /// Wait until it has exited, so that it can be started again.
    #[arg(long)]
    wait: bool,
}

/// # Errors
/// If the node does not answer, or does not stop in time.
pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let folder = &node::find(&arguments.node, environment).await?;
    if arguments.wait { stop(folder).await.map(|()| 0) } else { ask_to_stop(folder).await }
}

/// Stops the node of a state folder, and waits until it has exited.
pub(crate) async fn stop(folder: &Path) -> Result<(), CliError> {
    ask_to_stop(folder).await?;
    exited(folder, STOP_PATIENCE).await
}

/// Waits until no process holds the state folder.
pub(super) async fn exited(folder: &Path, within: Duration) -> Result<(), CliError> {
    let stopping = async {
        while Folder::check_free(folder).is_err() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(within, stopping).await.map_err(|_| "timed out waiting for the node to stop".into())
}

async fn ask_to_stop(folder: &Path) -> Outcome {
    let is_there = admin::is_answered(folder).await;
    let Err(reason) = node::order(folder, "/stop").await.flatten() else { return Ok(0) };
    // An idle node may exit before its response is sent.
    let mut looks = if is_there { 20 } else { 0 };
    while looks > 0 && admin::is_answered(folder).await {
        tokio::time::sleep(Duration::from_millis(50)).await;
        looks -= 1;
    }
    if looks > 0 { Ok(0) } else { Err(reason) }
}
