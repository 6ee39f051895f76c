//! `zipnet refuse`: edits or prints a server's list of refused clients.

use std::fmt::Write as _;
use std::path::Path;

use crate::error::{Outcome, bail};
use crate::node::Target;
use crate::node::arguments::NodeFlags;
use crate::system::Host;
use crate::tools::Tools;
use serde::Deserialize;
use serde_json::Value;
use zipnet_facts::pasted;
use zipnet_flags::Output;
use zipnet_link::status::Status;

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

/// Make this server exclude a client from rounds, withdraw such a refusal, or list this server's refusals.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    output: Output,
    /// Name, peer id or id prefix of the client; omit it to list the refused clients.
    client: Option<String>,
    /// Withdraw the refusal.
    #[arg(long, requires = "client")]
    withdraw: bool,
}

/// # Errors
/// If the node does not answer, or the list cannot be changed.
pub(crate) async fn run(host: &Host, tools: &dyn Tools, arguments: &Arguments) -> Outcome {
    let folder = &tools.find(&arguments.node).await?;
    let Some(written) = &arguments.client else { return list(host, folder, arguments).await };
    let mut names = Target::local(host, folder).member_names().await;
    names.retain(|_, name| name == written);
    let client = &match Vec::from_iter(names.keys())[..] {
        [] => pasted::digits(written),
        [member] => member.to_string(),
        _ => bail!("several members are named {written}, so give the peer id"),
    };
    let withdraw = arguments.withdraw;
    if !client.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        bail!(
            "{written} is not a peer id or a member's name: expected 64 hexadecimal digits or a prefix of them"
        );
    }
    let path = format!("/{}/{client}", if withdraw { "unrefuse" } else { "refuse" });
    let before: Status = Target::local(host, folder).page("/status").await?;
    let answer = Target::local(host, folder).order(&path).await??;
    let (client, is_changed) = (answer["client"].as_str().unwrap_or(client), answer["changed"] == true);
    // The list has been changed, so a server that has stopped since is no error.
    let list: Option<List> =
        if withdraw { None } else { Target::local(host, folder).page("/refused").await.ok() };
    let quota = list.as_ref().and_then(beyond_quota);
    host.to_stderr(&match (is_changed, withdraw) {
        (true, false) if list.as_ref().is_some_and(|list| is_unknown(list, client)) => format!(
            "{client} is on the list, but no such client is registered: check the id. It will be refused if it \
             registers"
        ),
        (true, false) if quota.is_some() => format!("{client} is on the list"),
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
    for warning in below_floor(&before).filter(|_| is_changed && !withdraw).into_iter().chain(quota) {
        host.to_stderr(&warning);
    }
    Ok(0)
}

/// Whether the log knows nothing of a listed client.
fn is_unknown(list: &List, client: &str) -> bool {
    list.clients.iter().any(|it| it.client == client && !it.refused && !it.registered)
}

/// The warning for a list that the server cannot carry out in full.
fn beyond_quota(List { clients, most }: &List) -> Option<String> {
    let wanted = clients.iter().filter(|it| it.refused || it.registered).count();
    (wanted > *most).then(|| {
        format!(
            "warning: each server may refuse at most {most} of the registered clients, and this one lists \
             {wanted}. The others still take part: `zipnet refuse` shows them as registered"
        )
    })
}

/// The warning for a server whose rounds cannot spare another participant.
fn below_floor(status: &Status) -> Option<String> {
    // The registry already lacks the clients that were refused since the last round.
    let present = status.finalized_participants.unwrap_or(u32::MAX).min(status.clients);
    let floor = status.min_participants;
    (present <= floor).then(|| {
        format!(
            "warning: a round needs {floor} clients, and at most {present} take part. If this client is one of \
             them, rounds stop until you withdraw the refusal or another client joins"
        )
    })
}

async fn list(host: &Host, folder: &Path, arguments: &Arguments) -> Outcome {
    if arguments.output.is_json() {
        let page: Value = Target::local(host, folder).page("/refused").await?;
        host.raw_to_stdout(&format!("{page}\n"));
        return Ok(0);
    }
    let list: List = Target::local(host, folder).page("/refused").await?;
    let mut text = format!("{:<66}state\n", "client");
    for Listed { client, refused, registered } in list.clients {
        let state = match (refused, registered) {
            (true, _) => "refused".to_owned(),
            (false, false) => "not registered".to_owned(),
            (false, true) => format!("registered: each server may refuse at most {}", list.most),
        };
        writeln!(text, "{client:<66}{state}").expect("writing to a string does not fail");
    }
    host.to_stdout(&text);
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_warned_about_if_it_exceeds_the_quota() {
        let warns = |states: [(bool, bool); 3]| {
            let listed = |(refused, registered)| Listed { client: String::new(), refused, registered };
            beyond_quota(&List { clients: states.map(listed).into(), most: 2 }).is_some()
        };
        assert!(warns([(true, false), (true, false), (false, true)]));
        assert!(
            !warns([(true, false), (false, false), (false, true)]),
            "an unregistered client needs no refusal"
        );
    }

    #[test]
    fn a_client_is_unknown_unless_it_is_registered_or_already_refused() {
        for (refused, registered, expected) in
            [(false, false, true), (true, false, false), (false, true, false)]
        {
            let list = List { clients: vec![Listed { client: "ab".into(), refused, registered }], most: 2 };
            assert_eq!([is_unknown(&list, "ab"), is_unknown(&list, "cd")], [expected, false]);
        }
    }

    #[test]
    fn a_refusal_is_warned_about_if_no_participant_is_spare() {
        for (clients, finalized_participants, warns) in
            [(9, Some(9), false), (9, None, false), (12, Some(8), true), (8, Some(12), true)]
        {
            let status = Status { clients, finalized_participants, min_participants: 8, ..Status::default() };
            assert_eq!(below_floor(&status).is_some(), warns, "{clients} {finalized_participants:?}");
        }
    }
}
