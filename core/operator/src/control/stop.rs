//! `zipnet stop`: stops a node gracefully.

use std::path::Path;
use std::time::Duration;

use crate::error::{CliError, Outcome};
use crate::node::Target;
use crate::node::arguments::NodeFlags;
use crate::system::Host;
use crate::tools::Tools;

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
pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let folder = &tools.find(&arguments.node).await?;
    if arguments.wait { stop(host, folder).await.map(|()| 0) } else { ask_to_stop(host, folder).await }
}

/// Stops the node of a state folder, and waits until it has exited.
pub(crate) async fn stop(host: &Host, folder: &Path) -> Result<(), CliError> {
    ask_to_stop(host, folder).await?;
    exited(host, folder, STOP_PATIENCE).await
}

/// Waits until no process holds the state folder.
pub(super) async fn exited(host: &Host, folder: &Path, within: Duration) -> Result<(), CliError> {
    let deadline = host.now().after(within);
    while host.nodes().is_in_use(folder) {
        if host.now() >= deadline {
            return Err("timed out waiting for the node to stop".into());
        }
        host.sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

async fn ask_to_stop(host: &Host, folder: &Path) -> Outcome {
    let is_there = host.nodes().is_answered(folder).await;
    let Err(reason) = Target::local(host, folder).order("/stop").await.flatten() else { return Ok(0) };
    // An idle node may exit before its response is sent.
    let mut looks = if is_there { 20 } else { 0 };
    while looks > 0 && host.nodes().is_answered(folder).await {
        host.sleep(Duration::from_millis(50)).await;
        looks -= 1;
    }
    if looks > 0 { Ok(0) } else { Err(reason) }
}
