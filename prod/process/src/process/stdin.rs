//! `zipnet-client --stdin`: a client that publishes its standard input and stops at the end of it.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::oneshot;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_facts::Fact;
use zipnet_link::control::{Fate, Handle, Receipt};
use zipnet_transport::presence::linger;

use crate::journal::Journal;
use crate::{lines, terminal};

/// What is logged at the end of the input, whether or not there was a line.
const ONE_SHOT: &str = "standard input has ended, so this client will leave: a client that joins, publishes and leaves is \
    identified as the author, and a send delay only blurs that. Keep a client running, and use zipnet publish";

/// The flags of this mode.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stdin {
    /// The deadline of each line.
    pub(super) within: Option<Duration>,
}

/// The first request number for lines, far from those of the admin socket.
const LINES_FROM: u64 = 1 << 32;

/// Publishes every line of standard input, and prints each outcome. After the last one, the node [lingers](linger) and
/// stops. Lines that are in an unfinished round when it ends are reported as unknown. Returns whether all lines landed.
pub(super) async fn publish_lines(
    Stdin { within }: Stdin,
    handle: Handle,
    journal: Journal,
    params: RoundParams,
    mut end: oneshot::Receiver<()>,
) -> bool {
    let mut lines = lines::of_stdin(params.payload_bytes());
    let mut known = FuturesUnordered::new();
    let mut waiting: BTreeSet<u64> = BTreeSet::new();
    let (mut number, mut more, mut all_landed, mut goes_on) = (0, true, true, true);
    while goes_on && (more || !waiting.is_empty()) {
        tokio::select! {
            // Outcomes that are already known are printed before the end is handled.
            biased;
            Some((number, known)) = known.next() => match known {
                // The node has ended, but the outcomes of other lines may be known.
                None => {}
                Some(fate @ Fate { outcome, .. }) => {
                    waiting.remove(&number);
                    all_landed &= outcome == Outcome::Landed;
                    let round = fate.sealed_for().map(|round| format!(" round={round}")).unwrap_or_default();
                    terminal::to_stdout_async(format!("{} line={number}{round}\n", outcome.name())).await;
                }
            },
            line = lines.recv(), if more => match line {
                None => {
                    journal.tell(Fact::Warning { text: ONE_SHOT.to_owned() });
                    more = false;
                }
                Some(Err(reason)) => {
                    terminal::to_stderr(&format!("error: failed to read line {} of standard input: {reason}", number + 1));
                    (more, all_landed) = (false, false);
                }
                Some(Ok(None)) => {
                    number += 1;
                    let reason = lines::too_long(&params);
                    terminal::to_stdout_async(format!("refused line={number}: {reason}\n")).await;
                    all_landed = false;
                }
                Some(Ok(Some(line))) => {
                    number += 1;
                    // A full queue drains by one message per round.
                    let request = RequestId(LINES_FROM + number);
                    match submit(&handle, request, line, within).await {
                        Some(Ok(receipt)) => {
                            waiting.insert(number);
                            known.push(async move { (number, receipt.await) });
                        }
                        Some(Err(reason)) => {
                            terminal::to_stdout_async(format!("refused line={number}: {reason}\n")).await;
                            all_landed = false;
                        }
                        None => {
                            terminal::to_stdout_async(format!("dropped line={number}\n")).await;
                            (more, all_landed) = (false, false);
                        }
                    }
                }
            },
            _ = &mut end => goes_on = false,
        }
    }
    for number in &waiting {
        terminal::to_stdout_async(format!("unknown line={number}: this client has stopped\n")).await;
    }
    if goes_on {
        linger(&handle).await;
    }
    handle.stop();
    // Lines that were not read were not published.
    all_landed && waiting.is_empty() && !more
}

/// Submits a line, and retries while the queue is full.
async fn submit(
    handle: &Handle,
    request: RequestId,
    line: Vec<u8>,
    within: Option<Duration>,
) -> Option<Result<Receipt, zipnet_core::client::PublishError>> {
    use zipnet_core::client::PublishError;
    loop {
        match handle.submit_with(request, line.clone(), within).await? {
            Err(PublishError::QueueFull { .. }) => tokio::time::sleep(Duration::from_millis(200)).await,
            answer => return Some(answer),
        }
    }
}
