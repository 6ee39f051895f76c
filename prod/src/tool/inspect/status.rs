//! `zipnet status`: shows a node's status and, if rounds have stalled, the cause.

use std::collections::BTreeMap;

use zipnet_process::terminal;

use super::watch::{self, Watch};
use crate::error::{CliError, Outcome};
use crate::tool::node::Target;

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
    target.text("/status?table").await.map(|text| terminal::fitted_to_stdout(&text))
}
