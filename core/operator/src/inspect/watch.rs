//! Prints a report about a node once, or repeatedly with `--watch`.

use std::time::Duration;

use zipnet_facts::untrusted::escape;

use crate::error::{CliError, Outcome};
use crate::node::arguments::Query;
use crate::node::status::POLL;
use crate::node::{NotFound, Target};
use crate::system::{Host, Pending};
use crate::tools::Tools;

/// The flags of the commands that print a report.
#[derive(Debug, clap::Args)]
pub struct Watch {
    /// The node and the format.
    #[command(flatten)]
    pub query: Query,
    /// Refresh the output until Ctrl-C [default: every 2s]
    #[arg(
        long,
        value_name = "TIME",
        value_parser = zipnet_flags::duration,
        num_args = 0..=1,
        default_missing_value = "2s"
    )]
    watch: Option<Duration>,
}

/// Prints what `report` returns for the selected node. Its second argument is whether to return JSON.
///
/// # Errors
/// If the flags select no node. Without `--watch`, also if the node does not answer.
pub async fn show(
    host: &Host,
    tools: &dyn Tools,
    Watch { query, watch }: &Watch,
    report: impl AsyncFn(&Target, bool) -> Result<String, CliError>,
) -> Outcome {
    let json = query.output.is_json();
    let look = || -> Pending<'_, _> {
        Box::pin(async {
            let text = report(&tools.target(query).await?, json).await.map_err(NotFound::Silent)?;
            // Filtered here, because the sequence that clears the screen is printed with it.
            Ok(if json { text } else { escape(&text).into_owned() })
        })
    };
    let Some(interval) = watch else {
        host.raw_to_stdout(&look().await?);
        return Ok(0);
    };
    tools.watch(POLL.max(*interval), json, &look).await
}
