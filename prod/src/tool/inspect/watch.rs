//! Prints a report about a node once, or repeatedly with `--watch`.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::time::Duration;

use zipnet_operator::error::{CliError, Outcome};
use zipnet_operator::node::arguments::Query;
use zipnet_operator::node::status::POLL;
use zipnet_operator::node::{NotFound, Target};
use zipnet_process::{flags, terminal};

use crate::tool::{node, signals};

const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// The flags of the commands that print a report.
#[derive(clap::Args)]
pub(super) struct Watch {
    #[command(flatten)]
    pub(super) query: Query,
    /// Refresh the output until Ctrl-C [default: every 2s]
    #[arg(
        long,
        value_name = "TIME",
        value_parser = flags::duration,
        num_args = 0..=1,
        default_missing_value = "2s"
    )]
    watch: Option<Duration>,
}

/// Prints what `report` returns for the selected node. Its second argument is whether to return JSON.
///
/// # Errors
/// If the flags select no node. Without `--watch`, also if the node does not answer.
pub(super) async fn show(
    Watch { query, watch }: &Watch,
    environment: &BTreeMap<String, String>,
    report: impl AsyncFn(&Target, bool) -> Result<String, CliError>,
) -> Outcome {
    let json = query.output.is_json();
    let look = async || -> Result<String, NotFound> {
        let target = node::target(query, environment).await?;
        let text = report(&target, json).await;
        // Filtered here, because the sequence that clears the screen is printed with it.
        text.map(|text| if json { text } else { terminal::escape(&text).into_owned() })
            .map_err(NotFound::Silent)
    };
    let Some(interval) = watch else {
        terminal::raw_to_stdout(&look().await?);
        return Ok(0);
    };
    let before = match (json, std::io::stdout().is_terminal()) {
        (true, _) => "",
        (false, true) => CLEAR_SCREEN,
        (false, false) => "\n",
    };
    let watching = async {
        loop {
            match look().await {
                Ok(text) => terminal::raw_to_stdout_async(format!("{before}{text}")).await,
                // The node may be restarting.
                Err(NotFound::Silent(error)) => {
                    terminal::raw_to_stdout_async(before.to_owned()).await;
                    terminal::to_stderr(&format!("error: {error}"));
                }
                Err(NotFound::Wrong(error)) => return Err(error),
            }
            tokio::time::sleep(POLL.max(*interval)).await;
        }
    };
    let asked = signals::termination()?;
    tokio::select! {
        outcome = watching => outcome,
        () = asked => Ok(0),
        () = terminal::cut_off() => Ok(0),
    }
}
