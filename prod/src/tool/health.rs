//! Whether nodes are ready, as an exit code.

use std::collections::BTreeMap;

use clap::ArgMatches;
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::node::{self, Target};
use super::{Outcome, standing};
use crate::flags;

/// Asks all nodes at once. A node that does not answer is unhealthy.
///
/// # Errors
/// If the flags name no node.
pub(super) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let targets = match matches.get_many::<String>("endpoint") {
        Some(endpoints) => endpoints.cloned().map(Target::Endpoint).collect(),
        None => vec![node::target(matches, environment).await?],
    };
    let answers = join_all(targets.iter().map(|target| target.page::<Value>("/status"))).await;
    let mut all_healthy = true;
    for (target, answer) in targets.iter().zip(answers) {
        let healthy = answer.as_ref().is_ok_and(|status| status["ready"] == true);
        all_healthy &= healthy;
        let detail = match &answer {
            Ok(status) if healthy => match status["finalized_round"].as_u64() {
                Some(round) => format!("last round r{round}, {} s ago", status["finalized_age_s"]),
                None => "no round yet".to_owned(),
            },
            Ok(status) => standing::causes(status),
            Err(sentence) => sentence.clone(),
        };
        let line = if flags::is_json(matches) {
            let status = answer.unwrap_or_default();
            let node = target.to_string();
            json!({ "node": node, "healthy": healthy, "detail": detail, "peer": status["peer"], "role": status["role"] }).to_string()
        } else {
            flags::tame(&format!("{target} is {}: {detail}", if healthy { "healthy" } else { "unhealthy" }))
                .into_owned()
        };
        flags::print(&(line + "\n"));
    }
    Ok(u8::from(!all_healthy))
}
