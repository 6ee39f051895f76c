//! `zipnet parts`: exports the inputs of a round's record, for auditors.

use std::collections::BTreeMap;

use zipnet::Round;
use zipnet_flags::digits;
use zipnet_operator::error::Outcome;
use zipnet_operator::node::arguments::NodeFlags;
use zipnet_process::{admin, terminal};

use crate::tool::node;

/// Export a recent round's record with its aggregate and partials, for auditors.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    /// Round, such as r7; must be one of the 8 most recent that this server saw from their start.
    #[arg(value_parser = digits::round)]
    round: Round,
}

/// # Errors
/// If the node does not answer, or does not hold that round's inputs.
pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let folder = &node::find(&arguments.node, environment).await?;

    let path = format!("/parts/{}", arguments.round.0);
    let print = |piece: &str| {
        terminal::raw_to_stdout(piece);
        !terminal::is_cut_off()
    };
    admin::read(folder, &path, print).await?;
    Ok(0)
}
