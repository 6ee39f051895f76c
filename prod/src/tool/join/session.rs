//! Runs a member's publisher and reader, and writes what they report on the board.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;
use zipnet::{Config, ConnectError, Publisher, Reader, Receipt, SendError, Settled, Warning};
use zipnet_transport::system::wall_clock;

use super::board::{Board, Interruption, Membership, Phase, Refusal, SharedBoard};
use super::page::{Action, Page};
use crate::error::CliError;
use crate::terminal;

/// How often the client's status is copied to the board. Polls of the page never reach the client.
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
    let config = config.drop_at_suspension(true).on_warning(move |warning| report(&warned, warning));
    let (actions, requested) = mpsc::channel(1);
    tokio::select! {
        ended = take_part(&config, &board, requested, within, stop) => ended,
        ended = read(&config, &board) => ended,
        () = page.serve(board.clone(), actions) => unreachable!("the page stopped being served"),
    }
}

async fn take_part(
    config: &Config,
    board: &SharedBoard,
    mut actions: mpsc::Receiver<Action>,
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
    // Those of the waiting messages that have not been withdrawn.
    let mut withdrawers = BTreeMap::new();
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
            Some(action) = actions.recv() => match action {
                Action::Send { draft, consent, answer } => {
                    let sent = send(&publisher, board, &draft, consent, within).await;
                    let notice = sent.map(|(id, receipt, notice)| {
                        withdrawers.insert(id, receipt.withdrawer());
                        deliveries.push(async move { (id, receipt.settled().await) });
                        notice
                    });
                    // The page may have been closed meanwhile.
                    answer.send(notice).unwrap_or_default();
                }
                Action::Withdraw { id } => {
                    if let Some(withdrawer) = withdrawers.remove(&id) {
                        withdrawer.withdraw();
                    }
                }
            },
            Some((id, Settled { delivery, by_suspension, .. })) = deliveries.next() => {
                let withdrawal = withdrawers.remove(&id).is_none().then_some(Interruption::Withdrawal);
                let interruption = by_suspension.then_some(Interruption::Suspension).or(withdrawal);
                let place = delivery.round.zip(delivery.participants);
                board.lock().outbox.deliver(id, delivery.outcome, place, interruption);
            }
            () = &mut stop => break,
        }
    }
    Ok(publisher.close().await?)
}

/// Returns the message's id, its receipt and the notice for its author. Calls must not overlap, or two tabs could send
/// the same text without a warning.
async fn send(
    publisher: &Publisher,
    board: &SharedBoard,
    draft: &str,
    consent: Option<u64>,
    within: Duration,
) -> Result<(u64, Receipt, String), Refusal> {
    let reviewed = board.lock().outbox.review(draft, consent)?;
    let receipt =
        publisher.send_within(reviewed.text.as_str(), within).await.map_err(|error| match error {
            SendError::TooLong { .. } => Refusal::TooLong,
            SendError::QueueFull { .. } => Refusal::TooMany,
            SendError::Closed => Refusal::Stopping,
        })?;
    let notice = reviewed.notice.clone();
    Ok((board.lock().outbox.queue(reviewed), receipt, notice))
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
    let text = super::settings::with_flags(warning.to_string());
    if !is_on_page && board.lock().warn(&text) {
        terminal::to_stderr(&format!("warning: {text}"));
    }
}
