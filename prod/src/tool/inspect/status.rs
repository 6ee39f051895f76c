//! `zipnet status`: shows a node's status and, if rounds have stalled, the cause.

use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;
use zipnet_link::status::Nodes;
use zipnet_operator::error::{CliError, Outcome};
use zipnet_operator::node::Target;
use zipnet_process::terminal;

use super::watch::{self, Watch};

/// Show the status of a node and, if rounds have stalled, the cause.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    watch: Watch,
}

pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    watch::show(&arguments.watch, environment, report).await
}

async fn report(target: &Target, json: bool) -> Result<String, CliError> {
    if json {
        return target.text("/status").await;
    }
    let table = target.text("/status?table").await?;
    Ok(terminal::fitted_to_stdout(&(table + &absent_members(target).await)))
}

/// The line of a server that says who is absent. Only its admin socket has the names.
async fn absent_members(target: &Target) -> String {
    let Nodes { absent_clients, .. } = target.page("/nodes").await.unwrap_or_default();
    if absent_clients.is_empty() {
        return String::new();
    }
    let names = target.member_names().await;
    let shown = |member: &PeerId| match names.get(member) {
        Some(name) => format!("{} ({})", terminal::one_line(name), member.short()),
        None => member.short(),
    };
    let members = Vec::from_iter(absent_clients.iter().map(shown)).join(", ");
    format!("absent, as the aggregator claims: {members}\n")
}
