//! `zipnet leave`: retires a server and stops it. With `--wait`, it follows each step.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{ArgMatches, Command};
use serde_json::Value;

use super::retire::{announce, force};
use super::stop::exited;
use crate::error::{Outcome, bail};
use crate::tool::node::arguments::{endpoint, with_node};
use crate::tool::node::status::until;
use crate::tool::node::{self, Target, page};
use crate::{flags, terminal};

pub(crate) fn command() -> Command {
    with_node(
        Command::new("leave").about("Remove this server permanently: announce its retirement, then stop it"),
    )
    .arg(flags::switch("wait").help("Show progress until the server has stopped"))
    .arg(
        flags::option("confirm-at", "HOST:PORT").value_parser(endpoint).requires("wait").help(
            "Also wait until the server at this ZIPNET_METRICS address reports that the vote is removed",
        ),
    )
    .arg(force())
    .arg(flags::duration_option("within").default_value("2m").help("Timeout for each step"))
}

/// # Errors
/// If the node does not answer, a statement pins it, the committee would lose its majority, or a step times out.
pub(crate) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    leave(matches, environment, terminal::to_stderr).await
}

/// `advise` gets the steps that are left to the operator.
pub(crate) async fn leave(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
    advise: fn(&str),
) -> Outcome {
    let folder = &node::find(matches, environment).await?;
    let within: Duration = *matches.get_one("within").expect("it has a default");
    let status: Value = page(folder, "/status").await?;
    if status["role"] != "server" {
        bail!("only a server can leave the committee: use zipnet stop for this node");
    }
    let me = &status["peer"];
    let own = |status: &Value, field: &str| {
        let mut servers = status["servers"].as_array().into_iter().flatten();
        servers
            .find(|server| server["peer"] == *me)
            .and_then(|server| server[field].as_str())
            .unwrap_or_default()
            .to_owned()
    };
    let other = matches.get_one::<String>("confirm-at").cloned().map(Target::Endpoint);
    if let Some(other) = &other {
        let status: Value = other.page("/status").await?;
        if status["role"] != "server" || status["peer"] == *me || own(&status, "vote").is_empty() {
            bail!("--confirm-at {other} is not another server of this committee");
        }
    }
    announce(folder, if matches.get_flag("force") { "/leave?force=true" } else { "/leave" }).await?;
    terminal::to_stderr("leaving: the server stops automatically one gossip cycle after its announcement");
    advise("note: pinned clients need a statement without it, or a new ZIPNET_SERVERS");
    if !matches.get_flag("wait") {
        return Ok(0);
    }
    let is_announced = |status: &Value| matches!(own(status, "standing").as_str(), "leaving" | "retired");
    until(&Target::Folder(folder.to_owned()), within, "the announcement to reach the log", is_announced)
        .await?;
    terminal::to_stderr("announced: the retirement is in the log; waiting for the server to stop");
    exited(folder, within).await?;
    terminal::to_stderr("stopped");
    match &other {
        Some(other) => {
            let is_removed = |status: &Value| {
                matches!(own(status, "vote").as_str(), "none" | "") && status["members_settled"] == true
            };
            until(other, within, "the removal of its vote", is_removed).await?;
            terminal::to_stderr("removed: it no longer has a vote");
        }
        None => terminal::to_stderr("the leader now removes its vote: see zipnet members on another server"),
    }
    advise("next: disable its service, run zipnet wipe, and destroy its ZIPNET_SECRET");
    Ok(0)
}
