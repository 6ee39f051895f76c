//! `zipnet parts`: exports the inputs of a round's record, for auditors.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Command};
use zipnet_process::{admin, terminal};

use crate::error::Outcome;
use crate::tool::node;
use crate::tool::node::arguments::with_node;
use crate::tool::records::reader;

pub(crate) fn command() -> Command {
    with_node(
        Command::new("parts")
            .about("Export a recent round's record with its aggregate and partials, for auditors"),
    )
    .arg(Arg::new("round").required(true).value_name("ROUND").value_parser(reader::round).help(
        "Round, such as r7; must be one of the 8 most recent that this server saw from their \
             start",
    ))
}

/// # Errors
/// If the node does not answer, or does not hold that round's inputs.
pub(crate) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let folder = &node::find(matches, environment).await?;
    let round: zipnet::Round = *matches.get_one("round").expect("it is required");
    let path = format!("/parts/{}", round.0);
    let print = |piece: &str| {
        terminal::raw_to_stdout(piece);
        !terminal::is_cut_off()
    };
    admin::read(folder, &path, print).await?;
    Ok(0)
}
