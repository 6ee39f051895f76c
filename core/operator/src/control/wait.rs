//! `zipnet wait`: polls a node until it meets a condition.

use std::time::Duration;

use clap::value_parser;
use serde_json::Value;

use crate::error::{CliError, Outcome, bail};
use crate::node::NotFound;
use crate::node::arguments::Query;
use crate::node::status::{POLL, causes, seconds};
use crate::system::Host;
use crate::tools::Tools;

/// Wait, by default for up to 60 s, for the condition that you name: this node is ready, has a leader, has a vote,
/// or has seen more rounds finalized.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    query: Query,
    /// ready: zipnet health succeeds; leader: the server has just heard from an elected leader or, if it leads,
    /// from a majority; vote: the server votes with its current disk, and none of its old disks has a vote; rounds:
    /// --count more rounds are finalized.
    #[arg(value_parser = ["ready", "leader", "vote", "rounds"])]
    what: String,
    /// Number of rounds to wait for.
    #[arg(long, value_name = "N", default_value = "1", value_parser = value_parser!(u64).range(1..))]
    count: u64,
    /// Timeout, such as 500ms, 60s or 2m.
    #[arg(long, value_name = "TIME", value_parser = zipnet_flags::duration, default_value = "60s")]
    within: Duration,
}

/// # Errors
/// If the condition is not met in time. The message names what was still missing.
pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let &Arguments { ref query, ref what, count, within } = arguments;
    let until = host.now().after(within);
    let mut rounds = RoundsSeen::default();
    loop {
        // A node that is being started does not answer yet, and may have no folder.
        let answer: Result<Value, CliError> = match tools.target(query).await {
            Ok(target) => target.page("/status").await,
            Err(NotFound::Silent(error)) => Err(error),
            Err(NotFound::Wrong(error)) => return Err(error),
        };
        let missing = match &answer {
            Err(error) => error.to_string(),
            Ok(page) => {
                if let Some(finalized) = page["finalized_count"].as_u64() {
                    rounds.look(finalized);
                }
                let met = match what.as_str() {
                    "ready" => page["ready"] == true,
                    "leader" => page["leader_active"] == true,
                    "vote" => page["votes"] == true,
                    _ => rounds.more >= count,
                };
                if met {
                    return Ok(0);
                }
                causes(page)
            }
        };
        if host.now() >= until {
            bail!("timed out after {} waiting for {what}: {missing}", seconds(within));
        }
        host.sleep(POLL).await;
    }
}

/// Counts the rounds that a node finalizes while it is polled. The node's own counter restarts from zero with its
/// process, and excludes past rounds that it fetches.
#[derive(Debug, Default)]
struct RoundsSeen {
    /// The node's counter at the last poll.
    last: Option<u64>,
    more: u64,
}

impl RoundsSeen {
    fn look(&mut self, count: u64) {
        let more = match self.last {
            None => 0,
            // A lower count means that the node has restarted.
            Some(last) => count.checked_sub(last).unwrap_or(count),
        };
        self.more = self.more.saturating_add(more);
        self.last = Some(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_are_counted_from_the_first_look_on() {
        let mut rounds = RoundsSeen::default();
        let more: Vec<_> = [7, 7, 9, 0, 1, 3]
            .into_iter()
            .map(|count| {
                rounds.look(count);
                rounds.more
            })
            .collect();
        assert_eq!(more, [0, 0, 2, 2, 3, 5], "the node was started again after the third look");
    }
}
