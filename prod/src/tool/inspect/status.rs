//! `zipnet status`: shows a node's status and, if rounds have stalled, the cause.

use std::collections::BTreeMap;

use clap::{ArgMatches, Command};
use zipnet_process::terminal;

use super::watch;
use crate::error::{CliError, Outcome};
use crate::tool::node::Target;
use crate::tool::node::arguments::with_watch;

pub(crate) fn command() -> Command {
    with_watch(
        Command::new("status").about("Show the status of a node and, if rounds have stalled, the cause"),
    )
}

pub(crate) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    watch::show(matches, environment, report).await
}

async fn report(target: &Target, json: bool) -> Result<String, CliError> {
    if json {
        return target.text("/status").await;
    }
    target.text("/status?table").await.map(|text| terminal::fitted_to_stdout(&text))
}
