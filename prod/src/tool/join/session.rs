//! Runs a member's publisher and reader, and writes what they report on the board.

use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;
use zipnet::{Config, ConnectError, Publisher, Reader, SendError, Warning};
use zipnet_transport::system::wall_clock;

use super::board::{Board, Membership, Phase, SharedBoard};
use super::page::{Draft, Page};
use crate::error::CliError;
use crate::terminal;

/// How often the client's status is copied to the board. Requests of the page never reach the client.
const STATUS_PERIOD: Duration = Duration::from_millis(500);

/// Takes part in rounds and serves the page until `stop` completes. A message may wait for `within`.
///
/// # Errors
/// If the publisher or the reader cannot start, or ends by itself.
pub(in crate::tool) async fn run(
    page: Page,
    config: Config,
    membership: Membership,
    within: Duration,
    stop: impl Future<Output = ()>,
) -> Result<(), CliError> {
    let board = SharedBoard::new(Board::new(membership));
    let warned = board.clone();
    let config = config.on_warning(move |warning| report(&warned, warning));
    let (drafts, written) = mpsc::channel(1);
    tokio::select! {
        ended = take_part(&config, &board, written, within, stop) => ended,
        ended = read(&config, &board) => ended,
        () = page.serve(board.clone(), drafts) => unreachable!("the page stopped being served"),
    }
}

async fn take_part(
    config: &Config,
    board: &SharedBoard,
    mut drafts: mpsc::Receiver<Draft>,
    within: Duration,
    stop: impl Future<Output = ()>,
) -> Result<(), CliError> {
    let mut stop = pin!(stop);
    terminal::to_stderr(Phase::Connecting.title());
    let publisher = tokio::select! {
        publisher = retried(config, Publisher::connect) => publisher?,
        () = &mut stop => return Ok(()),
    };
    let mut deliveries = FuturesUnordered::new();
    let mut look = tokio::time::interval(STATUS_PERIOD);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = look.tick() => {
                let Some(status) = publisher.status().await else { break };
                let causes = status.causes();
                let is_new = status.notes().iter().any(|note| note.name() == "just-joined");
                let phase = Phase::of(status.is_ready(), &Vec::from_iter(causes.iter().map(Warning::name)));
                let causes = Vec::from_iter(causes.iter().map(ToString::to_string));
                let changed = board.lock().set_status(phase, &causes, is_new);
                if let Some(phase) = changed {
                    terminal::to_stderr(phase.title());
                }
            }
            Some(Draft { text, answer }) = drafts.recv() => {
                let sent = if board.lock().has_room() {
                    publisher.send_within(text.as_str(), within).await.map_err(refusal)
                } else {
                    Err(TOO_MANY)
                };
                let queued = sent.map(|receipt| {
                    let id = board.lock().queue(&text);
                    deliveries.push(async move { (id, receipt.delivery().await) });
                });
                // The page may have been closed meanwhile.
                answer.send(queued).unwrap_or_default();
            }
            Some((id, delivery)) = deliveries.next() => {
                board.lock().deliver(id, delivery.outcome, delivery.round.zip(delivery.participants));
            }
            () = &mut stop => break,
        }
    }
    Ok(publisher.close().await?)
}

const TOO_MANY: &str = "Too many of your messages are waiting. Try again when some have been sent.";

const fn refusal(error: SendError) -> &'static str {
    match error {
        SendError::TooLong { .. } => "The message is too long.",
        SendError::QueueFull { .. } => TOO_MANY,
        SendError::Closed => "The program is stopping.",
    }
}

async fn read(config: &Config, board: &SharedBoard) -> Result<(), CliError> {
    let mut reader = retried(config, Reader::connect).await?;
    while let Some(item) = reader.next_with_decoding().await {
        match item {
            Ok((broadcast, decoding)) => board.lock().receive(wall_clock(), &broadcast, decoding),
            Err(doubt) => board.lock().doubt(wall_clock(), &doubt),
        }
    }
    reader.close().await?;
    Err("the reader stopped unexpectedly".into())
}

/// Connects for as long as it takes, because the instance or this machine may be offline.
async fn retried<T>(
    config: &Config,
    connect: impl AsyncFn(Config) -> Result<T, ConnectError>,
) -> Result<T, ConnectError> {
    loop {
        match connect(config.clone()).await {
            // The library has warned of the reason.
            Err(ConnectError::ConnectTimeout { .. } | ConnectError::Refused { .. }) => {}
            connected => return connected,
        }
    }
}

fn report(board: &SharedBoard, warning: &Warning) {
    let is_on_page =
        ["stalled", "resumed", "just-joined", "short-lived", "new-log"].contains(&warning.name());
    if !is_on_page && board.lock().warn(&warning.to_string()) {
        terminal::to_stderr(&format!("warning: {warning}"));
    }
}
