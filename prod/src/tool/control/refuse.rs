//! `zipnet refuse`: edits or prints a server's list of refused clients.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use clap::{Arg, ArgMatches, Command};
use serde::Deserialize;
use serde_json::Value;

use crate::error::{Outcome, bail};
use crate::tool::node::arguments::with_format;
use crate::tool::node::{self, order, page};
use crate::{flags, terminal};

/// A server's `/refused` page.
#[derive(Debug, Deserialize)]
struct List {
    clients: Vec<Listed>,
    most: usize,
}

#[derive(Debug, Deserialize)]
struct Listed {
    client: String,
    refused: bool,
    registered: bool,
}

pub(crate) fn command() -> Command {
    with_format(
        Command::new("refuse")
            .about("Refuse a client on this server, withdraw a refusal, or list refused clients"),
    )
    .arg(
        Arg::new("client")
            .value_name("CLIENT")
            .help("Peer id or id prefix of the client; omit it to list the refused clients"),
    )
    .arg(flags::switch("withdraw").requires("client").help("Withdraw the refusal"))
}

/// # Errors
/// If the node does not answer, or the list cannot be changed.
pub(crate) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let folder = &node::find(matches, environment).await?;
    let Some(client) = matches.get_one::<String>("client") else { return list(folder, matches).await };
    let withdraw = matches.get_flag("withdraw");
    if !client.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        bail!("{client} is not a peer id: expected 64 hexadecimal digits or a prefix of them");
    }
    let path = format!("/{}/{client}", if withdraw { "unrefuse" } else { "refuse" });
    let page = order(folder, &path).await??;
    let client = page["client"].as_str().unwrap_or(client);
    terminal::to_stderr(&match (page["changed"] == true, withdraw) {
        (true, false) => format!(
            "refused: {client} is removed from the registry once this server's refusal is in the log. \
             Other servers refuse it only if their operators do the same"
        ),
        (false, false) => format!("{client} was on the list"),
        (true, true) => format!(
            "withdrawn: {client} may rejoin once no server refuses it and 16 rounds have been opened since \
             it was refused"
        ),
        (false, true) => format!("{client} was not on the list"),
    });
    Ok(0)
}

async fn list(folder: &Path, matches: &ArgMatches) -> Outcome {
    if flags::is_json(matches) {
        let page: Value = page(folder, "/refused").await?;
        terminal::to_stdout(&format!("{page}\n"));
        return Ok(0);
    }
    let list: List = page(folder, "/refused").await?;
    let mut text = format!("{:<66}state\n", "client");
    for Listed { client, refused, registered } in list.clients {
        let state = match (refused, registered) {
            (true, _) => "refused".to_owned(),
            (false, false) => "not registered".to_owned(),
            (false, true) => format!("registered: each server may refuse at most {}", list.most),
        };
        writeln!(text, "{client:<66}{state}").expect("writing to a string does not fail");
    }
    terminal::to_stdout(&terminal::escape(&text));
    Ok(0)
}
