//! Repeats a report on the terminal.

use std::io::IsTerminal as _;
use std::time::Duration;

use zipnet_operator::error::Outcome;
use zipnet_operator::node::NotFound;
use zipnet_operator::tools::Look;
use zipnet_process::terminal;

use crate::tool::signals;

const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

pub(super) async fn repeat(interval: Duration, json: bool, look: &Look<'_>) -> Outcome {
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
            tokio::time::sleep(interval).await;
        }
    };
    let asked = signals::termination()?;
    tokio::select! {
        outcome = watching => outcome,
        () = asked => Ok(0),
        () = terminal::cut_off() => Ok(0),
    }
}
