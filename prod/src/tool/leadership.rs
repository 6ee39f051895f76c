//! Moving the leadership to another server.

use std::path::Path;
use std::time::Duration;

use clap::ArgMatches;
use serde_json::Value;

use super::Outcome;
use super::node::{Target, order, page};
use super::standing::{server, until};
use crate::flags;

/// A transfer takes one election, unless the other server is far behind.
const TRANSFER: Duration = Duration::from_secs(15);

/// Has the leader hand over, and waits until the other server leads.
///
/// # Errors
/// If the node does not lead, or the other server does not take over.
pub(super) async fn transfer(folder: &Path, matches: &ArgMatches) -> Outcome {
    let status: Value = page(folder, "/status").await?;
    let to = matches.get_one::<String>("peer").map(|written| server(&status, written)).transpose()?;
    let path = format!("/transfer-leadership{}", to.map(|to| format!("/{to}")).unwrap_or_default());
    let answer = order(folder, &path).await?.map_err(|sentence| format!("failed to {sentence}"))?;
    let chosen: String = answer["to"].as_str().unwrap_or_default().chars().take(10).collect();
    let what = format!("server {chosen} to lead");
    until(&Target::Folder(folder.to_owned()), TRANSFER, &what, |status| status["leader"] == chosen).await?;
    flags::print(&format!("server {chosen} leads\n"));
    Ok(0)
}
