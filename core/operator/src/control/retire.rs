//! `zipnet retire`: announces that a server leaves the committee permanently, or that another one is dead.

use std::path::Path;
use std::time::Duration;

use futures_util::future::{Either, select};
use serde_json::Value;
use zipnet_flags::digits;
use zipnet_link::admin::orders::DEAD_AFTER;

use crate::error::{CliError, Context as _, Outcome, bail};
use crate::node::Target;
use crate::node::arguments::NodeFlags;
use crate::node::status::{field, server, until};
use crate::system::Host;
use crate::tools::Tools;

/// The default timeout for each step of a retirement.
pub(super) const STEP_MINUTES: u64 = 2;

/// Announce that this server leaves the committee permanently, but keep it running; with --dead, instead report
/// that another server is permanently down.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    /// With --dead: peer id or id prefix of the dead server.
    #[arg(value_parser = digits::parse::<String>)]
    peer: Option<String>,
    /// Retire a server that is permanently down and cannot announce this itself.
    #[arg(long, requires = "peer")]
    dead: bool,
    /// Leave although an operator's statement pins this server, which stops all rounds.
    #[arg(long, conflicts_with = "dead")]
    force: bool,
    /// Timeout for the announcement to reach the log.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = zipnet_flags::duration,
        default_value = format!("{STEP_MINUTES}m"),
        conflicts_with = "dead"
    )]
    within: Duration,
}

/// # Errors
/// If the node does not answer, a statement pins it, the committee would lose its majority, or the announcement
/// does not reach the log in time.
pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let folder = &tools.find(&arguments.node).await?;
    let status: Value = Target::local(host, folder).page("/status").await?;
    let me = status["peer"].as_str().unwrap_or_default().to_owned();
    let peer = match &arguments.peer {
        Some(written) => server(&status, written)?,
        None => me.clone(),
    };
    let dead = arguments.dead;
    if !dead && peer != me {
        bail!(
            "a server must announce its own retirement: run this on node {peer}, or use --dead if it is \
             permanently down"
        );
    }
    let query = if arguments.force { "?force=true" } else { "" };
    let path = if dead { format!("/retire/{peer}") } else { format!("/retire{query}") };

    announce(host, folder, &path).await?;
    if !dead {
        wait_until_announced(host, folder, &status["peer"], arguments.within).await?;
    }
    host.to_stderr(if dead {
        "reported as dead: run this on every other running server too, or they wait ten minutes; the dead \
         server then loses its vote"
    } else {
        "announced: stop the server one gossip cycle (15 s) later; then wipe its state and destroy its ZIPNET_SECRET"
    });
    Ok(0)
}

/// Requests the removal of a server. The node refuses one that is unsafe.
pub(super) async fn announce(host: &Host, folder: &Path, path: &str) -> Result<(), CliError> {
    let node = Target::local(host, folder);
    let ordering = std::pin::pin!(node.order(path));
    // An outright refusal arrives at once. A longer wait means that the node is checking its links.
    let answer = match select(ordering, host.sleep(Duration::from_secs(2))).await {
        Either::Left((answer, _)) => answer,
        Either::Right(((), ordering)) => {
            host.to_stderr(&format!(
                "checking for {} s that the remaining voters are alive",
                DEAD_AFTER.as_secs()
            ));
            ordering.await
        }
    };
    let page = answer?.failed_to()?;
    if let Some(advice) = page["advice"].as_str() {
        host.to_stderr(&format!("advice: {advice}"));
    }
    Ok(())
}

/// Waits until the log has the retirement of the server `me`. A node accepts the request before that.
pub(super) async fn wait_until_announced(
    host: &Host,
    folder: &Path,
    me: &Value,
    within: Duration,
) -> Result<(), CliError> {
    let is_announced = |status: &Value| matches!(field(status, me, "standing"), "leaving" | "retired");
    let target = Target::local(host, folder);
    until(&target, within, "the announcement to reach the log", is_announced).await
}
