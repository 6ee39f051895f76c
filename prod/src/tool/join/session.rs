//! Runs a member's publisher and reader, and writes what they report on the board.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;
use zipnet::{Config, Publisher, Reader, Receipt, SendError, Status, Warning};
use zipnet_operator::error::CliError;
use zipnet_process::terminal;
use zipnet_transport::system::wall_clock;

use super::board::{Board, Interruption, Membership, Refusal, SharedBoard};
use super::memory::{Memory, now};
use super::page::{Action, Page};

/// How often the client's status is copied to the board, and new messages are saved. Polls of the page never reach the client.
const STATUS_PERIOD: Duration = Duration::from_millis(500);

/// Takes part in rounds and serves the page until `stop` completes. A message may wait for `within`.
/// Without `memory`, nothing is stored.
///
/// # Errors
/// If the publisher or the reader cannot start, or ends by itself.
pub(in crate::tool) async fn run(
    page: Page,
    config: Config,
    membership: Membership,
    mut memory: Option<Memory>,
    within: Duration,
    stop: impl Future<Output = ()>,
) -> Result<(), CliError> {
    let board = SharedBoard::new(Board::new(wall_clock(), membership));
    if let Some(memory) = &mut memory {
        memory.load(now(), &board);
    }
    maintain(&board, &mut memory, false).await;

    let config = config.for_member(&board.lock().conversation);
    let warned = board.clone();
    let config = config.on_warning(move |warning| report(&warned, warning));
    let (publisher, reader) = Publisher::connect_with_reader(config).await?;
    let (actions, requested) = mpsc::channel(1);
    // Reading ends with the publisher.
    let member = async {
        let (ended, ()) = tokio::join!(
            take_part(publisher, &board, requested, within, stop),
            read(reader, &board, &mut memory)
        );
        ended
    };
    tokio::select! {
        ended = member => ended,
        () = page.serve(board.clone(), actions) => unreachable!("the page stopped being served"),
    }
}

async fn take_part(
    publisher: Publisher,
    board: &SharedBoard,
    mut actions: mpsc::Receiver<Action>,
    within: Duration,
    stop: impl Future<Output = ()>,
) -> Result<(), CliError> {
    let (mut stop, mut printed) = (pin!(stop), "");
    let mut deliveries = FuturesUnordered::new();
    // Those of the waiting messages that have not been withdrawn.
    let mut withdrawers = BTreeMap::new();
    let mut look = tokio::time::interval(STATUS_PERIOD);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = look.tick() => {
                let Some(status) = publisher.status().await else { break };
                show_status(board, &status);
                board.lock().forget_own(now());
                let title = board.lock().phase(wall_clock()).title();
                if std::mem::replace(&mut printed, title) != title {
                    terminal::to_stderr(title);
                }
            }
            Some(action) = actions.recv() => match action {
                Action::Send { draft, consent, answer } => {
                    let sent = send(&publisher, board, &draft, consent, within).await;
                    let notice = sent.map(|(id, receipt, notice)| {
                        withdrawers.insert(id, receipt.withdrawer());
                        deliveries.push(async move { (id, receipt.await) });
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
            Some((id, delivery)) = deliveries.next() => {
                let withdrawal = withdrawers.remove(&id).is_none().then_some(Interruption::Withdrawal);
                let interruption = delivery.by_suspension.then_some(Interruption::Suspension).or(withdrawal);
                let place = delivery.round.zip(delivery.participants);
                board.lock().outbox.deliver(now(), id, delivery.outcome, place, interruption);
            }
            () = &mut stop => break,
        }
    }
    Ok(publisher.close().await?)
}

fn show_status(board: &SharedBoard, status: &Status) {
    let notes = status.notes();
    let note = |name: &str| notes.iter().find(|note| note.name() == name);
    let causes = Vec::from_iter(status.causes().iter().map(ToString::to_string));

    let mut board = board.lock();
    board.set_status(status.standing(), &causes, note("just-joined").is_some());
    board.round_floor = status.round_floor();
    board.route = status.route().map(str::to_owned);
    board.other_period = note("other-period").map(ToString::to_string);
    board.proxy_failure = note(zipnet_link::status::PROXY_FAILED).map(ToString::to_string);
    board.slow_link = note("slow-link").map(ToString::to_string);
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
            SendError::EndsInZero => Refusal::Empty,
            SendError::QueueFull { .. } => Refusal::TooMany,
            SendError::NoDescriptor => unreachable!("a member has a descriptor"),
            _ => Refusal::Stopping,
        })?;
    let notice = reviewed.notice.clone();
    Ok((board.lock().outbox.queue(reviewed), receipt, notice))
}

/// Lists what the reader delivers, until its node has ended.
async fn read(mut reader: Reader, board: &SharedBoard, memory: &mut Option<Memory>) {
    let feed = reader.feed();
    let mut look = tokio::time::interval(STATUS_PERIOD);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            _ = look.tick() => {
                board.lock().set_progress(now(), feed.is_behind(), reader.downloaded_bytes(), feed.bytes_left());
                maintain(board, memory, false).await;
                // A slow disk must leave time for reading.
                look.reset();
            }
            preview = feed.next_to_queue() => board.lock().conversation.preview(now(), &preview),
            item = reader.next_item() => match item {
                // A catch-up that has lost its node reports gaps that the next process can fill.
                _ if feed.is_closed() => {}
                Some(item) => board.lock().take(now(), item),
                None => break,
            },
        }
        if feed.is_closed() {
            break;
        }
    }
    maintain(board, memory, true).await;
}

async fn maintain(board: &SharedBoard, memory: &mut Option<Memory>, is_last: bool) {
    let Some(mut taken) = memory.take() else { return };
    let shared = board.clone();
    let work = move || (taken.maintain(now(), &shared, is_last), taken);
    let (result, taken) =
        tokio::task::spawn_blocking(work).await.expect("the task neither panics nor is cancelled");
    *memory = Some(taken);
    if let Err(reason) = result {
        warn(board, &format!("failed to save the conversation: {reason}"));
    }
}

fn report(board: &SharedBoard, warning: &Warning) {
    let is_on_page = ["stalled", "resumed", "just-joined", "short-lived"].contains(&warning.name());
    if !is_on_page {
        warn(board, &zipnet_operator::member::settings::with_flags(warning.to_string()));
    }
}

fn warn(board: &SharedBoard, text: &str) {
    if board.lock().warn(text) {
        terminal::to_stderr(&format!("warning: {text}"));
    }
}
