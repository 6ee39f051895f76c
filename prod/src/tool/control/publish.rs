//! `zipnet publish`: hands messages to a client that keeps running, and prints their outcomes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Read as _;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::mpsc;
use zipnet_core::layout::params::{Layout, RoundParams};
use zipnet_core::machine::Outcome as Fate;
use zipnet_core::types::id::Role;
use zipnet_link::status::Status;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_operator::node::arguments::NodeFlags;
use zipnet_process::admin::{PENDING, Published};
use zipnet_process::flags::{self, Output};
use zipnet_process::{core_dumps, lines, terminal};
use zipnet_transport::presence::just_joined;

use crate::tool::node;

/// How many lines are handed over before the outcome of the first. The client's queue has room for more.
const LINES_AHEAD_MAX: usize = 500;

/// Publish a message through a running client, then wait for its outcome and print it: landed, collided, dropped or
/// unknown.
#[derive(clap::Args)]
#[command(
    after_help = "Keep the client running at all times: readers see who takes part in a round, so a client that \
        joins for one message is identified as its author. Run this command at the client's own machine: \
        remote use, as over SSH, reveals the author to an observer of that connection.\n\n\
        Exit codes: 0 every message landed, 1 a message did not land or no client answers, 2 invalid \
        arguments, 78 invalid or missing value."
)]
pub(crate) struct Arguments {
    /// Message to publish. Other users of this machine can see arguments; if omitted, each line of standard input
    /// is one message.
    message: Option<OsString>,
    /// Publish this file as one message, byte for byte; - is all of standard input.
    #[arg(long, conflicts_with = "message")]
    file: Option<PathBuf>,
    /// Deadline for each message, counted again for each line that is ahead of it. A deadline that few clients
    /// share can show after a stall who has not written.
    #[arg(long, value_name = "TIME", value_parser = flags::duration)]
    within: Option<Duration>,
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    output: Output,
}

/// # Errors
/// If no client answers, or the input cannot be read.
pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    if let Some(warning) = core_dumps::turn_off_or_warn(environment) {
        terminal::to_stderr(&format!("warning: {warning}"));
    }
    warn_of_remote_use(environment);
    let folder = node::find_role(&arguments.node, environment, Some(Role::Client)).await?;
    let status: Status = node::local(&folder).page("/status").await?;
    if status.role != Role::Client.name() {
        bail!("the node in {} is not a client: its role is {}", folder.display(), status.role);
    }
    // One note only names the relay in use, and every client of `zipnet local` has the other.
    let matters = status.causes.iter().chain(&status.notes);
    for matter in matters.filter(|matter| !["relay", "test-mode"].contains(&&*matter.name)) {
        terminal::to_stderr(&format!("warning: {matter}"));
    }
    let params = status.parameters;
    let most = params.payload_bytes();
    if let Some(message) = one_message(arguments, most)? {
        if message.len() > most {
            return Err(lines::too_long(&params).into());
        }
        let queued = queue(&folder, message, arguments, 0, false).await?;
        return Ok(u8::from(!report(&folder, &params, queued, arguments).await));
    }

    // Each line goes to the client at once. One that waited here for the outcome of another could be made to appear just
    // as its author returns.
    let (sender, mut receiver) = mpsc::channel(LINES_AHEAD_MAX);
    let reporting = async {
        let mut all_landed = true;
        while let Some(queued) = receiver.recv().await {
            all_landed &= report(&folder, &params, queued, arguments).await;
        }
        all_landed
    };
    let (input, all_landed) = tokio::join!(queue_lines(&folder, &params, arguments, sender), reporting);
    input.map(|()| u8::from(!all_landed))
}

/// A message that the client has accepted.
struct Queued {
    /// Where the client gives its outcome.
    path: String,
    has_warned: bool,
}

async fn queue_lines(
    folder: &Path,
    params: &RoundParams,
    arguments: &Arguments,
    waiting: mpsc::Sender<Queued>,
) -> Result<(), CliError> {
    let mut input = lines::of_stdin(params.payload_bytes());
    let (mut number, mut has_warned) = (0_u64, false);
    while let Some(line) = input.recv().await {
        number += 1;
        let line = line.with_context(|| format!("failed to read line {number} of standard input"))?;
        let message = line.ok_or_else(|| format!("stopped at line {number}: {}", lines::too_long(params)))?;

        // The outcome of one more line may be awaited already.
        let ahead = waiting.max_capacity() - waiting.capacity() + usize::from(number > 1);
        let queued = queue(folder, message, arguments, ahead as u32, has_warned).await?;
        has_warned = queued.has_warned;
        waiting.send(queued).await.ok();
    }
    if number == 0 {
        bail!("nothing to publish: standard input is empty");
    }
    Ok(())
}

/// Warns if the command runs in an SSH session. It cannot detect other kinds of remote use.
pub(in crate::tool) fn warn_of_remote_use(environment: &BTreeMap<String, String>) {
    if ["SSH_CONNECTION", "SSH_CLIENT", "SSH_TTY"].into_iter().any(|name| environment.contains_key(name)) {
        let warning = "warning: this is an SSH session. If you write over a remote connection, an observer of it can \
                       identify you as the author";
        terminal::to_stderr(warning);
    }
}

/// The message in the argument or the file. Reading a file stops after `most + 1` bytes.
fn one_message(arguments: &Arguments, most: usize) -> Result<Option<Vec<u8>>, CliError> {
    let Some(path) = &arguments.file else {
        return Ok(arguments.message.clone().map(OsString::into_vec));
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

/// Warns if the client has just joined, and returns whether it has.
fn warn(status: &Status) -> bool {
    just_joined(status).map(|warning| terminal::to_stderr(&format!("warning: {warning}"))).is_some()
}

/// Hands a message to the client. Its deadline also allows for the messages that are `ahead` of it.
async fn queue(
    folder: &Path,
    message: Vec<u8>,
    arguments: &Arguments,
    ahead: u32,
    has_just_warned: bool,
) -> Result<Queued, CliError> {
    // The client may have been absent since the previous line of the input.
    let status: Status = node::local(folder).page("/status").await?;
    let has_warned = if has_just_warned { just_joined(&status).is_some() } else { warn(&status) };

    let within = arguments.within.map(|within| within.saturating_mul(ahead + 1));
    let query = within.map(|within| format!("?within_ms={}", within.as_millis())).unwrap_or_default();
    let queued = node::local(folder).order_with(&format!("/publish{query}"), message).await?;
    Ok(Queued { path: format!("/publish/{}", queued.failed_to()?["request"]), has_warned })
}

/// Waits for a message's outcome, and prints it. True if it landed.
async fn report(folder: &Path, params: &RoundParams, queued: Queued, arguments: &Arguments) -> bool {
    let Queued { path, mut has_warned } = queued;
    let mut published = Published::named(PENDING);
    while published.outcome == PENDING {
        published = node::local(folder).page(&path).await.unwrap_or_else(|reason| {
            terminal::to_stderr(&format!(
                "error: the client accepted the message, but did not report its outcome: {reason}\n\
                 It may still answer GET {path}"
            ));
            Published::named(Fate::Unknown.name())
        });
        // The client may also have been absent while the message waited.
        if !has_warned && published.outcome != Fate::Dropped.name() {
            has_warned = node::local(folder).page("/status").await.is_ok_and(|status| warn(&status));
        }
    }
    if arguments.output.is_json() {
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
            "note: no node could have read the message. If this client was away or rounds\n\
             stalled, wait before you publish it again, or its timing points to you",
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
    outcome == Some(Fate::Landed)
}
