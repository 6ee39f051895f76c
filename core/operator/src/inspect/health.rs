//! `zipnet health`: reports through its exit code whether nodes are ready.

use crate::error::Outcome;
use crate::node::Target;
use crate::node::arguments::{NodeFlags, endpoint};
use crate::node::status::causes;
use crate::system::Host;
use crate::tools::Tools;
use futures_util::future::join_all;
use serde_json::{Value, json};
use zipnet_facts::untrusted::one_line;
use zipnet_flags::Output;

/// Check one or more nodes, and exit with 0 if all are ready, and with 1 otherwise.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    output: Output,
    /// Query nodes at their ZIPNET_METRICS addresses, separated by commas.
    #[arg(
        long,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        value_parser = endpoint,
        conflicts_with_all = ["state_dir", "instance"]
    )]
    endpoint: Vec<String>,
}

/// Asks all nodes at once. A node that does not answer is unhealthy.
///
/// # Errors
/// If the flags name no node.
pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let mut targets =
        Vec::from_iter(arguments.endpoint.iter().map(|endpoint| Target::remote(host, endpoint)));
    if targets.is_empty() {
        targets.push(Target::local(host, &tools.find(&arguments.node).await?));
    }
    let answers = join_all(targets.iter().map(|target| target.page::<Value>("/status"))).await;
    let mut all_healthy = true;
    for (target, answer) in targets.iter().zip(answers) {
        let healthy = answer.as_ref().is_ok_and(|page| page["ready"] == true);
        all_healthy &= healthy;
        let detail = match &answer {
            Ok(status) if healthy => match status["finalized_round"].as_u64() {
                Some(round) => format!("last round r{round}, {} s ago", status["finalized_age_s"]),
                None => "no round yet".to_owned(),
            },
            Ok(status) => causes(status),
            Err(error) => error.to_string(),
        };
        if arguments.output.is_json() {
            let status = answer.unwrap_or_default();
            let node = target.to_string();
            let line = json!({ "node": node, "healthy": healthy, "detail": detail, "peer": status["peer"], "role": status["role"] });
            host.raw_to_stdout(&format!("{line}\n"));
        } else {
            let verdict = if healthy { "healthy" } else { "unhealthy" };
            // One node must not be able to add a line about another.
            let line = format!("{target} is {verdict}: {}\n", one_line(&detail));
            host.to_stdout(&host.fitted(&line));
        }
    }
    Ok(u8::from(!all_healthy))
}
