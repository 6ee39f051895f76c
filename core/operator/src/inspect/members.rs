//! `zipnet members`: lists the servers of the committee, with their votes.

use crate::error::{CliError, Outcome};
use crate::node::Target;
use crate::node::status::members_of;
use serde_json::Value;
use zipnet_link::status::server_table;

use super::watch::{self, Watch};
use crate::system::Host;
use crate::tools::Tools;

/// List the servers of the committee as this node sees them.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    watch: Watch,
}

pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    watch::show(host, tools, &arguments.watch, async |target, json| report(host, target, json).await).await
}

async fn report(host: &Host, target: &Target, json: bool) -> Result<String, CliError> {
    let page: Value = target.page("/status").await?;
    if json {
        return Ok(format!("{}\n", page["servers"]));
    }
    let members = members_of(&page)?;
    // Whole peer ids need 108 columns. Pipes and files always get them.
    let is_narrow = host.columns().is_some_and(|columns| columns < 108);
    Ok(server_table(&members, |member| if is_narrow { &member.server } else { &member.peer }))
}
