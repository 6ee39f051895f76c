//! `zipnet members`: lists the servers of the committee, with their votes.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use console::Term;
use serde_json::Value;

use super::watch::{self, Watch};
use crate::error::{CliError, Outcome};
use crate::tool::node::Target;
use crate::tool::node::status::members_of;

/// List the servers of the committee as this node sees them.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    watch: Watch,
}

pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    watch::show(&arguments.watch, environment, report).await
}

async fn report(target: &Target, json: bool) -> Result<String, CliError> {
    let page: Value = target.page("/status").await?;
    if json {
        return Ok(format!("{}\n", page["servers"]));
    }
    let members = members_of(&page)?;
    // Whole peer ids need 108 columns. Pipes and files always get them.
    let is_narrow = Term::stdout().size_checked().is_some_and(|(_, columns)| columns < 108);
    let width = if is_narrow { 12 } else { 66 };
    let mut text = format!("{:<width$}{:<9}{:<12}{:<8}roster\n", "server", "vote", "standing", "linked");
    for member in members {
        let yes = |yes| if yes { "yes" } else { "no" };
        let line = format!(
            "{:<width$}{:<9}{:<12}{:<8}{:<8}{}",
            if is_narrow { &member.server } else { &member.peer },
            member.vote,
            member.standing,
            yes(member.linked),
            yes(member.in_roster),
            if member.leader { "leads" } else { "" }
        );
        writeln!(text, "{}", line.trim_end()).expect("writing to a string does not fail");
    }
    Ok(text)
}
