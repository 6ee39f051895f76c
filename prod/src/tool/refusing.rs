//! Refusing clients.

use std::fmt::Write as _;
use std::path::Path;

use clap::ArgMatches;
use serde::Deserialize;
use serde_json::Value;

use super::Outcome;
use super::node::{order, page};
use crate::flags;

/// What a server says of the clients that its operator refuses.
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

/// Refuses a client, withdraws that, or lists who is refused.
///
/// # Errors
/// If nobody answers, or the list cannot be changed.
pub(super) async fn refuse(folder: &Path, matches: &ArgMatches) -> Outcome {
    let Some(client) = matches.get_one::<String>("client") else { return list(folder, matches).await };
    let withdraw = matches.get_flag("withdraw");
    if !client.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(format!("{client} is not a peer id: expected 64 hexadecimal digits or a prefix of them"));
    }
    let path = format!("/{}/{client}", if withdraw { "unrefuse" } else { "refuse" });
    let page = order(folder, &path).await??;
    let client = page["client"].as_str().unwrap_or(client);
    flags::say(&match (page["changed"] == true, withdraw) {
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
        flags::print(&format!("{page}\n"));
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
    flags::print(&text);
    Ok(0)
}
