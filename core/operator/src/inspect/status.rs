//! `zipnet status`: shows a node's status and, if rounds have stalled, the cause.

use crate::error::{CliError, Outcome};
use crate::node::Target;
use zipnet_core::types::id::PeerId;
use zipnet_link::status::Nodes;

use super::watch::{self, Watch};
use crate::system::Host;
use crate::tools::Tools;
use zipnet_facts::untrusted::one_line;

/// Show the status of a node and, if rounds have stalled, the cause.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    watch: Watch,
}

pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    watch::show(host, tools, &arguments.watch, async |target, json| report(host, target, json).await).await
}

async fn report(host: &Host, target: &Target, json: bool) -> Result<String, CliError> {
    if json {
        return target.text("/status").await;
    }
    let table = target.text("/status?table").await?;
    Ok(host.fitted(&(table + &absent_members(target).await)))
}

/// The line of a server that says who is absent. Only its admin socket has the names.
async fn absent_members(target: &Target) -> String {
    let Nodes { absent_clients, .. } = target.page("/nodes").await.unwrap_or_default();
    if absent_clients.is_empty() {
        return String::new();
    }
    let names = target.member_names().await;
    let shown = |member: &PeerId| match names.get(member) {
        Some(name) => format!("{} ({})", one_line(name), member.short()),
        None => member.short(),
    };
    let members = Vec::from_iter(absent_clients.iter().map(shown)).join(", ");
    format!("absent, as the aggregator claims: {members}\n")
}
