//! `zipnet transfer-leadership`: makes the Raft leader hand over to another server.

use std::time::Duration;

use serde_json::Value;
use zipnet_flags::digits;

use crate::error::{Context as _, Outcome};
use crate::node::Target;
use crate::node::arguments::NodeFlags;
use crate::node::status::{server, until};
use crate::system::Host;
use crate::tools::Tools;

/// A transfer takes one election, unless the other server is far behind.
const TRANSFER: Duration = Duration::from_secs(15);

/// Transfer leadership to another server; run this on the leader.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    /// Peer id or id prefix of the new leader [default: the most up-to-date server]
    #[arg(value_parser = digits::parse::<String>)]
    peer: Option<String>,
}

/// # Errors
/// If the node is not the leader, or the other server does not take over in time.
pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let folder = &tools.find(&arguments.node).await?;
    let status: Value = Target::local(host, folder).page("/status").await?;
    let to = arguments.peer.as_ref().map(|written| server(&status, written)).transpose()?;
    let path = format!("/transfer-leadership{}", to.map(|to| format!("/{to}")).unwrap_or_default());
    let answer = Target::local(host, folder).order(&path).await?.failed_to()?;
    let chosen: String = answer["to"].as_str().unwrap_or_default().chars().take(10).collect();
    let what = format!("server {chosen} to lead");
    until(&Target::local(host, folder), TRANSFER, &what, |status| status["leader"] == chosen).await?;
    host.to_stdout(&format!("server {chosen} leads\n"));
    Ok(0)
}
