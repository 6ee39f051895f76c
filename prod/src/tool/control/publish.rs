//! `zipnet publish`: hands messages to a client that keeps running, and prints their outcomes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Read as _;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::{Arg, ArgMatches, Command};
use zipnet_core::layout::params::{Layout, RoundParams};
use zipnet_core::machine::Outcome as Fate;
use zipnet_core::types::id::Role;
use zipnet_core::types::time::Time;
use zipnet_link::host::{LATENESS_MAX, SUSPENSION_MIN};
use zipnet_node::status::Status;
use zipnet_transport::clock::Clock;
use zipnet_transport::presence::just_joined;

use crate::admin::{PENDING, Published};
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::tool::node::arguments::with_format;
use crate::tool::node::{self, order_with, page};
use crate::{core_dumps, flags, lines, terminal};

/// The default deadline of a message without a send delay.
const WITHIN: Duration = Duration::from_secs(120);

pub(crate) fn command() -> Command {
    let command = Command::new("publish")
        .about(
            "Publish a message through a running client, then wait for its outcome and print it: landed, \
             collided, dropped or unknown",
        )
        .after_help(
            "Keep the client running at all times: the participants of a round are public, so a client \
             that joins for one message is identified as its author. Run this command at the client's own \
             machine: remote use, as over SSH, reveals the author to an observer of that connection.\
             \n\nExit codes: 0 every message \
             landed, 1 a message did not land or no client answers, 2 invalid arguments, 78 invalid or missing value.",
        )
        .arg(Arg::new("message").value_name("MESSAGE").value_parser(clap::value_parser!(OsString)).help(
            "Message to publish. Other users of this machine can see arguments; if omitted, each line of \
             standard input is one message",
        ))
        .arg(
            flags::option("file", "FILE")
                .value_parser(clap::value_parser!(PathBuf))
                .conflicts_with("message")
                .help("Publish this file as one message, byte for byte; - is all of standard input"),
        )
        .arg(
            flags::duration_option("within").help(
                "Deadline for each message; after it, the message is not sent in any further round [default: 2m, and \
                 2m more for each round of the client's send delay]",
            ),
        );
    with_format(command)
}

/// # Errors
/// If no client answers, or the input cannot be read.
pub(crate) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    if let Some(warning) = core_dumps::turn_off_or_warn(environment) {
        terminal::to_stderr(&format!("warning: {warning}"));
    }
    warn_of_remote_use(environment);
    let folder = node::find_role(matches, environment, Some(Role::Client)).await?;
    let status: Status = page(&folder, "/status").await?;
    if status.role != Role::Client.name() {
        bail!("the node in {} is not a client: its role is {}", folder.display(), status.role);
    }
    // That note only names the relay in use.
    for matter in status.causes.iter().chain(&status.notes).filter(|matter| matter.name != "relay") {
        terminal::to_stderr(&format!("warning: {matter}"));
    }
    let params = status.parameters;
    let (most, too_long) = (params.payload_bytes(), lines::too_long(&params));
    if let Some(message) = one_message(matches, most)? {
        if message.len() > most {
            return Err(too_long.into());
        }
        return Ok(u8::from(!publish(&folder, &params, message, matches).await?));
    }
    let (mut input, mut all_landed, mut number) = (lines::of_stdin(most), true, 0_u64);
    while let Some(line) = input.recv().await {
        number += 1;
        let line = line.with_context(|| format!("failed to read line {number} of standard input"))?;
        let message = line.ok_or_else(|| format!("stopped at line {number}: {too_long}"))?;

        let clock = Clock::start();
        let started = SystemTime::now();
        all_landed &= publish(&folder, &params, message, matches).await?;

        // A waiting line would get a fresh deadline, and appear just as its author returns.
        let asleep = clock.now().since(clock.awake());
        let elapsed = clock.now().since(Time::default()).max(started.elapsed().unwrap_or_default());
        if has_overslept(asleep, elapsed, within(matches, &status)) && !input.is_empty() {
            bail!("stopped at line {}: the machine slept for longer than a message may wait", number + 1);
        }
    }
    if number == 0 {
        bail!("nothing to publish: standard input is empty");
    }
    Ok(u8::from(!all_landed))
}

/// Whether the machine has slept beyond a message's deadline. On a virtual machine, that shows only in an outcome that
/// comes long after the deadline.
fn has_overslept(asleep: Duration, elapsed: Duration, within: Duration) -> bool {
    asleep > within.max(SUSPENSION_MIN) || elapsed > within.saturating_add(LATENESS_MAX)
}

/// Warns if the command runs in an SSH session. It cannot detect other kinds of remote use.
pub(in crate::tool) fn warn_of_remote_use(environment: &BTreeMap<String, String>) {
    if ["SSH_CONNECTION", "SSH_CLIENT", "SSH_TTY"].into_iter().any(|name| environment.contains_key(name)) {
        let warning = "warning: this is an SSH session. If you write over a remote connection, an observer of it can \
                       identify you as the author";
        terminal::to_stderr(warning);
    }
}

/// How long a message may wait at this client.
fn within(matches: &ArgMatches, client: &Status) -> Duration {
    let rounds = client.send_delay.unwrap_or(0).saturating_add(1);
    matches.get_one("within").copied().unwrap_or(WITHIN.saturating_mul(rounds))
}

/// The message in the argument or the file. Reading a file stops after `most + 1` bytes.
fn one_message(matches: &ArgMatches, most: usize) -> Result<Option<Vec<u8>>, CliError> {
    let Some(path) = matches.get_one::<PathBuf>("file") else {
        return Ok(matches.get_one::<OsString>("message").cloned().map(OsString::into_vec));
    };
    let mut message = Vec::new();
    let limit = most as u64 + 1;
    let read = if path == Path::new("-") {
        std::io::stdin().take(limit).read_to_end(&mut message)
    } else {
        std::fs::File::open(path).and_then(|file| file.take(limit).read_to_end(&mut message))
    };
    read.map(|_| Some(message)).path_context("failed to read", path)
}

/// Publishes one message and prints its outcome. True if it landed.
async fn publish(
    folder: &Path,
    params: &RoundParams,
    message: Vec<u8>,
    matches: &ArgMatches,
) -> Result<bool, CliError> {
    // The client may have been absent since the previous line of the input.
    let status: Status = page(folder, "/status").await?;
    let warn = |status: &Status| {
        just_joined(status).map(|warning| terminal::to_stderr(&format!("warning: {warning}"))).is_some()
    };
    let mut has_warned = warn(&status);
    let within = within(matches, &status);
    let queued = order_with(folder, &format!("/publish?within_ms={}", within.as_millis()), message).await?;
    let path = format!("/publish/{}", queued.failed_to()?["request"]);
    let mut published = Published::named(PENDING);
    while published.outcome == PENDING {
        published = page(folder, &path).await.unwrap_or_else(|reason| {
            terminal::to_stderr(&format!(
                "error: the client accepted the message, but did not report its outcome: {reason}"
            ));
            Published::named(Fate::Unknown.name())
        });
        // The client may also have been absent while the message waited.
        if !has_warned && published.outcome != Fate::Dropped.name() {
            has_warned = page(folder, "/status").await.is_ok_and(|status| warn(&status));
        }
    }
    if flags::is_json(matches) {
        terminal::raw_to_stdout_async(serde_json::to_string(&published).expect("it is plain data") + "\n")
            .await;
    } else {
        let round = published.round.map(|round| format!(" round=r{round}")).unwrap_or_default();
        let participants =
            published.participants.map(|count| format!(" participants={count}")).unwrap_or_default();
        terminal::to_stdout_async(format!("{}{round}{participants}\n", published.outcome)).await;
    }
    let outcome = Fate::ALL.into_iter().find(|outcome| outcome.name() == published.outcome);
    match outcome {
        Some(Fate::Landed) => {}
        Some(Fate::Dropped) => terminal::to_stderr(
            "note: no node could have read the message, so it is safe to publish it again, though not right after this machine has slept; zipnet status shows what the client is waiting for",
        ),
        Some(Fate::Collided) if params.layout() == Layout::Coded => terminal::to_stderr(
            "note: the message was lost: its round was garbled, or overfull and not repeated to the end. It may \
             have been read; sending it again narrows down its author",
        ),
        Some(Fate::Collided | Fate::Unknown) | None => {
            terminal::to_stderr(
                "note: the message may have been read; sending it again narrows down its author",
            );
        }
    }
    Ok(outcome == Some(Fate::Landed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_clock_can_show_a_long_sleep() {
        for (asleep, elapsed, expected) in
            [(0, 125, false), (60, 70, false), (121, 122, true), (0, 131, true)]
        {
            let found = has_overslept(Duration::from_secs(asleep), Duration::from_secs(elapsed), WITHIN);
            assert_eq!(found, expected, "{asleep} s of {elapsed} s");
        }
    }
}
