//! `zipnet rounds`: lists the most recent rounds that a node holds.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use zipnet_link::status::aligned;
use zipnet_operator::error::{CliError, Outcome};
use zipnet_operator::node::Target;
use zipnet_operator::node::arguments::Query;

use crate::tool::node;
use crate::tool::operator::Program;
use crate::tool::system::host;
use zipnet_operator::inspect::watch::{self, Watch};

mod legacy;

/// List this node's newest records, without their messages.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    watch: Watch,
    /// Print the rounds and messages stored by release d345382, unverified; works while the server is stopped.
    #[arg(long, conflicts_with_all = ["endpoint", "watch"])]
    legacy: bool,
}

pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    if arguments.legacy {
        let Query { node, output, .. } = &arguments.watch.query;
        return legacy::rounds(&node::folder(node, environment)?, output.is_json());
    }
    watch::show(&host(), &Program { environment }, &arguments.watch, report).await
}

/// An entry of a node's `/records` page.
#[derive(Debug, Deserialize)]
struct Round {
    round: u64,
    digest: String,
    participants: u32,
    servers: Vec<String>,
    confirmed: bool,
    /// Only with the coded layout.
    verdict: Option<String>,
    #[serde(default)]
    repeat: bool,
}

async fn report(target: &Target, json: bool) -> Result<String, CliError> {
    if json {
        return target.page::<Value>("/records").await.map(|page| format!("{page}\n"));
    }
    let rounds: Vec<Round> = target.page("/records").await?;
    let last = if rounds.iter().any(|round| round.verdict.is_some()) { "record\tverdict" } else { "record" };
    Ok(aligned(&format!("round\tparticipants\tservers\tconfirmed\t{last}"), rounds.into_iter().map(row)))
}

fn row(round: Round) -> String {
    let confirmed = if round.confirmed { "yes" } else { "not yet" };
    let repeat = if round.repeat { " (repeat)" } else { "" };
    let last = match round.verdict {
        Some(verdict) => format!("{:.10}\t{verdict}{repeat}", round.digest),
        None => round.digest,
    };
    format!("r{}\t{}\t{}\t{confirmed}\t{last}", round.round, round.participants, round.servers.len())
}
