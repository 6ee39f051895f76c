//! `zipnet plan`: asks a node what stopping, removing or adding a server, or replacing its disk, would do.

use std::collections::BTreeMap;

use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgMatches, Command};
use serde_json::Value;
use zipnet_process::{flags, terminal};

use crate::error::{CliError, Outcome, bail};
use crate::tool::node;
use crate::tool::node::arguments::{peer_argument, with_endpoint};
use crate::tool::node::status::{members_of, server};

pub(crate) fn command() -> Command {
    with_endpoint(Command::new("plan").about(
        "Predict how stopping, removing or adding a server, or replacing its disk, would affect rounds and \
         the committee's majority; run this on a server",
    ))
    .arg(
        Arg::new("step")
            .required(true)
            .value_name("STEP")
            .help("The change to predict")
            .value_parser(PossibleValuesParser::new(["stop", "replace-disk", "remove", "add"])),
    )
    .arg(peer_argument(
        "Peer id or id prefix of a server; stop also accepts the aggregator [default: the queried node]",
    ))
}

/// # Errors
/// If the node does not answer.
pub(crate) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let target = node::target(matches, environment).await?;
    let step = matches.get_one::<String>("step").expect("it is required");
    let status: Value = target.page("/status").await?;
    let peer = match matches.get_one::<String>("peer") {
        Some(written) => server_or_aggregator(&status, written)?,
        None => status["peer"].as_str().unwrap_or_default().to_owned(),
    };
    let format = if flags::is_json(matches) { "" } else { "?table" };
    let answer = target.ask(&format!("/plan/{step}/{peer}{format}")).await?;
    if !flags::is_json(matches) {
        terminal::to_stdout(&terminal::fitted_to_stdout(&answer.body));
    } else if serde_json::from_str::<Value>(&answer.body).is_ok() {
        terminal::raw_to_stdout(&answer.body);
    } else {
        terminal::to_stdout(&answer.body);
    }
    Ok(u8::from(answer.status != 200))
}

/// Like [`server`], but also accepts the aggregator, of whose peer id the status page shows only a prefix.
fn server_or_aggregator(status: &Value, written: &str) -> Result<String, CliError> {
    let beginning = written.trim_start_matches("aggregator-");
    let shown = status["aggregator"].as_str().unwrap_or_default();
    let fits = shown.starts_with(beginning) || beginning.starts_with(shown);
    if beginning.is_empty() || shown.is_empty() || !fits {
        return server(status, written);
    }
    if members_of(status)?.iter().any(|server| server.peer.starts_with(beginning)) {
        bail!("the prefix {written} matches both a server and the aggregator: give more digits");
    }
    Ok(if beginning.len() < shown.len() { shown } else { beginning }.to_owned())
}
