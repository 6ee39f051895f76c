//! `zipnet nodes`: lists the servers and the aggregator, as one server reports them.

use crate::error::{CliError, Outcome, bail};
use crate::node::Target;
use zipnet_link::status::Nodes;

use super::watch::{self, Watch};
use crate::system::Host;
use crate::tools::Tools;

/// List the servers and the aggregator with address, build, log index, lag and uptime; run this on a server or an
/// aggregator.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    watch: Watch,
}

pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    watch::show(host, tools, &arguments.watch, report).await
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
