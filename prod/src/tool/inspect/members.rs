//! `zipnet members`: lists the servers of the committee, with their votes.

use std::collections::BTreeMap;

use console::Term;
use serde_json::Value;
use zipnet_link::status::server_table;
use zipnet_operator::error::{CliError, Outcome};
use zipnet_operator::node::Target;
use zipnet_operator::node::status::members_of;

use super::watch::{self, Watch};

/// List the servers of the committee as this node sees them.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    watch: Watch,
}

pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    watch::show(&arguments.watch, environment, report).await
}

async fn report(target: &Target, json: bool) -> Result<String, CliError> {
    let page: Value = target.page("/status").await?;
    if json {
        return Ok(format!("{}\n", page["servers"]));
    }
    let members = members_of(&page)?;
    // Whole peer ids need 108 columns. Pipes and files always get them.
    let is_narrow = Term::stdout().size_checked().is_some_and(|(_, columns)| columns < 108);
    Ok(server_table(&members, |member| if is_narrow { &member.server } else { &member.peer }))
}
