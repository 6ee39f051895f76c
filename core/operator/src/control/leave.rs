//! `zipnet leave`: retires a server and stops it. With `--wait`, it follows each step.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use super::retire::{STEP_MINUTES, announce, wait_until_announced};
use super::stop::exited;
use crate::error::{CliError, Outcome, bail};
use crate::node::Target;
use crate::node::arguments::{NodeFlags, endpoint};
use crate::node::status::{field, until};
use crate::system::Host;
use crate::tools::Tools;

/// Remove this server permanently: announce its retirement, then stop it.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    /// Show progress until the server has stopped.
    #[arg(long)]
    wait: bool,
    /// Also wait until the server at this ZIPNET_METRICS address reports that the vote is removed.
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint, requires = "wait")]
    confirm_at: Option<String>,
    /// Leave although an operator's statement pins this server, which stops all rounds.
    #[arg(long)]
    force: bool,
    /// Timeout for each step.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = zipnet_flags::duration,
        default_value = format!("{STEP_MINUTES}m")
    )]
    within: Duration,
}

/// # Errors
/// If the node does not answer, a statement pins it, the committee would lose its majority, or a step times out.
pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let folder = &tools.find(&arguments.node).await?;
    let within = arguments.within;
    let me = &server_id(host, folder).await?;
    let other = arguments.confirm_at.as_ref().map(|endpoint| Target::remote(host, endpoint));
    if let Some(other) = &other {
        let status: Value = other.page("/status").await?;
        if status["role"] != "server" || status["peer"] == *me || field(&status, me, "vote").is_empty() {
            bail!("--confirm-at {other} is not another server of this committee");
        }
    }
    begin(host, folder, if arguments.force { "/leave?force=true" } else { "/leave" }).await?;
    host.to_stderr("note: pinned clients need a statement without it, or a new ZIPNET_SERVERS");
    if arguments.wait {
        follow(host, folder, me, other.as_ref(), within).await?;
        host.to_stderr("next: disable its service, run zipnet wipe, and destroy its ZIPNET_SECRET");
    }
    Ok(0)
}

/// Makes the server of a state folder leave, and waits until it has stopped.
pub(crate) async fn leave(host: &Host, folder: &Path) -> Result<(), CliError> {
    let me = server_id(host, folder).await?;
    begin(host, folder, "/leave").await?;
    follow(host, folder, &me, None, Duration::from_secs(STEP_MINUTES * 60)).await
}

async fn server_id(host: &Host, folder: &Path) -> Result<Value, CliError> {
    let status: Value = Target::local(host, folder).page("/status").await?;
    if status["role"] != "server" {
        bail!("only a server can leave the committee: use zipnet stop for this node");
    }
    Ok(status["peer"].clone())
}

async fn begin(host: &Host, folder: &Path, route: &str) -> Result<(), CliError> {
    announce(host, folder, route).await?;
    host.to_stderr("leaving: the server stops automatically one gossip cycle after its announcement");
    Ok(())
}

/// Reports each step until the server has stopped, and until `other` has seen its vote removed.
async fn follow(
    host: &Host,
    folder: &Path,
    me: &Value,
    other: Option<&Target>,
    within: Duration,
) -> Result<(), CliError> {
    wait_until_announced(host, folder, me, within).await?;
    host.to_stderr("announced: the retirement is in the log; waiting for the server to stop");
    exited(host, folder, within).await?;
    host.to_stderr("stopped");
    match other {
        Some(other) => {
            until(other, within, "the removal of its vote", |status| shows_removal(status, me)).await?;
            host.to_stderr("removed: it no longer has a vote");
        }
        None => host.to_stderr("the leader now removes its vote: see zipnet members on another server"),
    }
    Ok(())
}

/// Whether another server's status shows that `peer` has lost its vote. A server without the log lists no voter at all.
fn shows_removal(status: &Value, peer: &Value) -> bool {
    let mut servers = status["servers"].as_array().into_iter().flatten();
    let knows_voters = servers.any(|server| server["vote"] == "voter");
    let has_no_vote = matches!(field(status, peer, "vote"), "none" | "");
    knows_voters && has_no_vote && status["members_settled"] == true
}
