//! Status, members, rounds, plan, and waiting for them.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::IsTerminal as _;
use std::path::Path;
use std::time::{Duration, Instant};

use clap::ArgMatches;
use console::Term;
use serde::Deserialize;
use serde_json::Value;
use zipnet_node::config::parse_peer_address;
use zipnet_node::status::{Nodes, ServerStatus};

use super::Outcome;
use super::node::{self, NotFound, Target};
use crate::{admin, flags};

/// How often a node is asked while something is waited for.
const LOOK: Duration = Duration::from_millis(200);

const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

const INFALLIBLE: &str = "writing to a string does not fail";

/// Prints `status`, `nodes`, `members` or `rounds`: once, or with `--watch` until Ctrl-C.
///
/// # Errors
/// If nobody answers, and nothing is watched.
pub(super) async fn show(
    what: &str,
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> Outcome {
    let json = flags::is_json(matches);
    let look = async || -> Result<String, NotFound> {
        let target = node::target(matches, environment).await?;
        let text = match what {
            "status" if json => target.text("/status").await,
            "status" => target.text("/status?table").await.map(|text| flags::fitted(&Term::stdout(), &text)),
            "nodes" if json => target.text("/nodes").await,
            "nodes" => target.page::<Nodes>("/nodes").await.and_then(|table| match table.nodes.len() {
                0 => Err("a client or relay has no information about other nodes: query a server".to_owned()),
                _ => Ok(table.to_string()),
            }),
            "members" => members(&target, json).await,
            _ => rounds(&target, json).await,
        };
        text.map(|text| if json { text } else { flags::tame(&text).into_owned() }).map_err(NotFound::Silent)
    };
    let Some(interval) = matches.get_one::<Duration>("watch") else {
        flags::print(&look().await?);
        return Ok(0);
    };
    let before = match (json, std::io::stdout().is_terminal()) {
        (true, _) => "",
        (false, true) => CLEAR_SCREEN,
        (false, false) => "\n",
    };
    let watching = async {
        loop {
            match look().await {
                Ok(text) => flags::print_patiently(format!("{before}{text}")).await,
                // It may be restarting.
                Err(NotFound::Silent(sentence)) => {
                    flags::print_patiently(before.to_owned()).await;
                    flags::say(&format!("error: {sentence}"));
                }
                Err(NotFound::Wrong(sentence)) => return Err(sentence),
            }
            tokio::time::sleep(LOOK.max(*interval)).await;
        }
    };
    let asked = super::asked_to_end()?;
    tokio::select! {
        outcome = watching => outcome,
        () = asked => Ok(0),
        () = flags::cut_off() => Ok(0),
    }
}

async fn members(target: &Target, json: bool) -> Result<String, String> {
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
        writeln!(text, "{}", line.trim_end()).expect(INFALLIBLE);
    }
    Ok(text)
}

fn members_of(page: &Value) -> Result<Vec<ServerStatus>, String> {
    serde_json::from_value(page["servers"].clone())
        .map_err(|reason| format!("failed to read the answer of the node: {reason}"))
}

/// A round as the page of a server shows it.
#[derive(Debug, Deserialize)]
struct Round {
    round: u64,
    digest: String,
    participants: u32,
    servers: Vec<String>,
    confirmed: bool,
    /// Only with the coded layout.
    verdict: Option<String>,
    #[serde(default)]
    repeat: bool,
}

async fn rounds(target: &Target, json: bool) -> Result<String, String> {
    if json {
        return target.page::<Value>("/records").await.map(|page| format!("{page}\n"));
    }
    let rounds: Vec<Round> = target.page("/records").await?;
    let last =
        if rounds.iter().any(|round| round.verdict.is_some()) { "record      verdict" } else { "record" };
    let mut text =
        format!("{:<10}{:<14}{:<9}{:<11}{last}\n", "round", "participants", "servers", "confirmed");
    for round in rounds {
        let repeat = if round.repeat { " (repeat)" } else { "" };
        let last = match round.verdict {
            Some(verdict) => format!("{:.10}  {verdict}{repeat}", round.digest),
            None => round.digest,
        };
        writeln!(
            text,
            "{:<10}{:<14}{:<9}{:<11}{last}",
            format!("r{}", round.round),
            round.participants,
            round.servers.len(),
            if round.confirmed { "yes" } else { "not yet" },
        )
        .expect(INFALLIBLE);
    }
    Ok(text)
}

/// What a record was made of, as JSON.
///
/// # Errors
/// If nobody answers, or the server does not have it.
pub(super) async fn parts(folder: &Path, matches: &ArgMatches) -> Outcome {
    let round: zipnet::Round = *matches.get_one("round").expect("it is required");
    let path = format!("/parts/{}", round.0);
    let print = |piece: &str| {
        flags::print(piece);
        !flags::is_cut_off()
    };
    admin::read(folder, &path, print).await.map(|()| 0)
}

/// Waits, and says what was missing if it was in vain.
///
/// # Errors
/// If it did not come to that in time.
pub(super) async fn wait(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let within: Duration = *matches.get_one("within").expect("it has a default");
    let count: u64 = *matches.get_one("count").expect("it has a default");
    let what = matches.get_one::<String>("for").expect("it is required").as_str();
    let until = Instant::now() + within;
    let mut rounds = RoundsSeen::default();
    loop {
        // A node that is being started does not answer yet, and may have no folder.
        let answer: Result<Value, String> = match node::target(matches, environment).await {
            Ok(target) => target.page("/status").await,
            Err(NotFound::Silent(sentence)) => Err(sentence),
            Err(NotFound::Wrong(sentence)) => return Err(sentence),
        };
        let missing = match &answer {
            Err(sentence) => sentence.clone(),
            Ok(page) => {
                // Nodes of release d345382 report only the number of their newest round.
                let finalized = page.get("finalized_count").unwrap_or(&page["finalized_round"]);
                rounds.look(finalized.as_u64().unwrap_or(0));
                let met = match what {
                    "ready" => page["ready"] == true,
                    "leader" => page["leader"].is_string(),
                    "vote" => page["votes"] == true,
                    _ => rounds.more >= count,
                };
                if met {
                    return Ok(0);
                }
                causes(page)
            }
        };
        if Instant::now() >= until {
            return Err(format!("timed out after {} waiting for {what}: {missing}", seconds(within)));
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Waits until the status of a running node meets a condition.
pub(super) async fn until(
    target: &Target,
    within: Duration,
    what: &str,
    is_met: impl Fn(&Value) -> bool,
) -> Result<(), String> {
    let deadline = Instant::now() + within;
    loop {
        let status: Value = target.page("/status").await?;
        if is_met(&status) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(format!(
                "timed out after {} waiting for {what}: {}",
                seconds(within),
                causes(&status)
            ));
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// How many rounds a node saw finished while it was looked at. It counts from zero whenever it starts, and what it reads
/// of the past it does not count.
#[derive(Debug, Default)]
struct RoundsSeen {
    /// What the node said last.
    last: Option<u64>,
    more: u64,
}

impl RoundsSeen {
    fn look(&mut self, count: u64) {
        let more = match self.last {
            None => 0,
            // It was started in between.
            Some(last) => count.checked_sub(last).unwrap_or(count),
        };
        self.more = self.more.saturating_add(more);
        self.last = Some(count);
    }
}

fn seconds(duration: Duration) -> String {
    if duration.subsec_millis() == 0 {
        format!("{} s", duration.as_secs())
    } else {
        format!("{} ms", duration.as_millis())
    }
}

pub(super) fn causes(page: &Value) -> String {
    let causes = page["causes"].as_array().into_iter().flatten();
    // Nodes of release d345382 report strings.
    let causes: Vec<_> = causes.filter_map(|cause| cause["text"].as_str().or(cause.as_str())).collect();
    if causes.is_empty() { "the node reports no cause".to_owned() } else { causes.join("; ") }
}

/// What would follow from a step.
///
/// # Errors
/// If nobody answers.
pub(super) async fn plan(target: &Target, matches: &ArgMatches) -> Outcome {
    let step = matches.get_one::<String>("step").expect("it is required");
    let status: Value = target.page("/status").await?;
    let peer = match matches.get_one::<String>("peer") {
        Some(written) => server_or_aggregator(&status, written)?,
        None => status["peer"].as_str().unwrap_or_default().to_owned(),
    };
    let format = if flags::is_json(matches) { "" } else { "?table" };
    let answer = target.ask(&format!("/plan/{step}/{peer}{format}")).await?;
    let text = flags::tame(&answer.body);
    flags::print(&if flags::is_json(matches) {
        text.into_owned()
    } else {
        flags::fitted(&Term::stdout(), &text)
    });
    Ok(u8::from(answer.status != 200))
}

/// The same as [`server`], or the aggregator, of which the status page shows the beginning.
fn server_or_aggregator(status: &Value, written: &str) -> Result<String, String> {
    let beginning = written.trim_start_matches("aggregator-");
    let shown = status["aggregator"].as_str().unwrap_or_default();
    let fits = shown.starts_with(beginning) || beginning.starts_with(shown);
    if beginning.is_empty() || shown.is_empty() || !fits {
        return server(status, written);
    }
    if members_of(status)?.iter().any(|server| server.peer.starts_with(beginning)) {
        return Err(format!(
            "the prefix {written} matches both a server and the aggregator: give more digits"
        ));
    }
    Ok(if beginning.len() < shown.len() { shown } else { beginning }.to_owned())
}

/// The peer id of a server that is known to the node, by the beginning of it.
///
/// # Errors
/// If there is none or there are several.
pub(super) fn server(status: &Value, written: &str) -> Result<String, String> {
    if let Ok(named) = parse_peer_address(written) {
        return Ok(named.peer.to_string());
    }
    let written = written.trim_start_matches("server-");
    let members = members_of(status)?;
    let fits: Vec<_> = members.iter().filter(|member| member.peer.starts_with(written)).collect();
    match fits.as_slice() {
        [one] => Ok(one.peer.clone()),
        [] => {
            let known: Vec<_> = members.iter().map(|member| member.server.as_str()).collect();
            Err(format!(
                "no server of the committee has a peer id that begins with {written}; known servers: {}",
                known.join(", ")
            ))
        }
        several => Err(format!(
            "{} servers have a peer id that begins with {written}: give more digits",
            several.len()
        )),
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

    #[test]
    fn servers_are_named_by_the_beginning_of_their_peer_id() {
        let member = |peer: &str| {
            serde_json::json!({ "server": &peer[..10], "peer": peer, "leader": false, "vote": "voter",
                                "standing": "registered", "linked": true, "in_roster": true })
        };
        let (one, other) = ("ab".repeat(32), "ac".repeat(32));
        let status = serde_json::json!({ "servers": [member(&one), member(&other)] });
        assert_eq!(server(&status, "ab").as_deref(), Ok(one.as_str()));
        assert_eq!(server(&status, &format!("server-{}", &other[..10])).as_deref(), Ok(other.as_str()));
        assert!(server(&status, "a").expect_err("two").contains("give more digits"));
        assert!(server(&status, "ff").expect_err("none").contains("known servers: ababababab, acacacacac"));
        assert_eq!(server(&status, &"ff".repeat(32)).as_deref(), Ok("ff".repeat(32).as_str()));
    }
}
