//! `zipnet plan`: asks a node what stopping, removing or adding a server, or replacing its disk, would do.

use crate::error::{CliError, Outcome, bail};
use crate::node::arguments::Query;
use crate::node::status::{members_of, server};
use crate::system::Host;
use crate::tools::Tools;
use serde_json::Value;
use zipnet_flags::digits;

/// Predict how stopping, removing or adding a server, or replacing its disk, would affect rounds and the
/// committee's majority; run this on a server.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    query: Query,
    /// The change to predict.
    #[arg(value_parser = ["stop", "replace-disk", "remove", "add"])]
    step: String,
    /// Peer id or id prefix of a server; stop also accepts the aggregator [default: the queried node]
    #[arg(value_parser = digits::parse::<String>)]
    peer: Option<String>,
}

/// # Errors
/// If the node does not answer.
pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let target = tools.target(&arguments.query).await?;
    let step = &arguments.step;
    let status: Value = target.page("/status").await?;
    let peer = match &arguments.peer {
        Some(written) => server_or_aggregator(&status, written)?,
        None => status["peer"].as_str().unwrap_or_default().to_owned(),
    };
    let format = if arguments.query.output.is_json() { "" } else { "?table" };
    let answer = target.ask(&format!("/plan/{step}/{peer}{format}")).await?;
    if !arguments.query.output.is_json() {
        host.to_stdout(&host.fitted(&answer.body));
    } else if serde_json::from_str::<Value>(&answer.body).is_ok() {
        host.raw_to_stdout(&answer.body);
    } else {
        host.to_stdout(&answer.body);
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
