//! `zipnet nodes`: lists the servers and the aggregator, as one server reports them.

use std::collections::BTreeMap;

use zipnet_link::status::Nodes;
use zipnet_operator::error::{CliError, Outcome, bail};
use zipnet_operator::node::Target;

use super::watch::{self, Watch};

/// List the servers and the aggregator with address, build, log index, lag and uptime; run this on a server or an
/// aggregator.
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
        return target.text("/nodes").await;
    }
    let table: Nodes = target.page("/nodes").await?;
    if table.nodes.is_empty() {
        bail!("a client or relay has no information about other nodes: query a server");
    }
    Ok(table.to_string())
}
