//! `zipnet archive`: a reader that stores signed records for other readers.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clap::{ArgGroup, value_parser};
use tokio::task::block_in_place;
use tokio::time::MissedTickBehavior;
use zipnet::{Config, Doubt, Reader};
use zipnet_core::archive::Entry;
use zipnet_facts::url::redacted;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_process::observation::archive::{self as monitoring, Counters};
use zipnet_process::observation::{listen, serve};
use zipnet_process::{flags, terminal};
use zipnet_reader::layout::QUEUE;
use zipnet_reader::{Catalog, Delivered, Queue, Retention, Writer};
use zipnet_transport::archive::Folder;

use super::reader::{self, ReaderFlags};
use crate::tool::signals;

mod inspect;

/// How often expired files are deleted while no record arrives.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Follow an instance and store its signed records in a folder, which any web server can serve to readers.
#[derive(clap::Args)]
#[command(
    group = ArgGroup::new("task")
        .args(["list", "verify", "reindex"])
        .conflicts_with_all(["keep", "keep_rounds", "metrics"]),
    mut_arg("from", |from| from.help(
        "Read the current log again from this round, to fill gaps from other archives [default: resume]"
    )),
    after_help = "Exit codes: 0 success or stopped by a signal, 1 failure or stopped while catching up, 2 invalid \
        arguments, 78 invalid or missing value."
)]
pub(crate) struct Arguments {
    /// Folder of the archive; it is created if necessary.
    folder: PathBuf,
    /// Delete files that were last written this long ago, such as 30d [default: never]
    #[arg(long, value_name = "TIME", value_parser = flags::long_duration)]
    keep: Option<Duration>,
    /// Delete files that are at least this many rounds old [default: never]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    keep_rounds: Option<u64>,
    /// Serve /metrics, /status, /readyz and /livez at this address.
    #[arg(long, value_name = "ADDR")]
    metrics: Option<String>,
    /// Print the last confirmed position of each log, oldest first, and exit.
    #[arg(long)]
    list: bool,
    /// Verify every record against the descriptor or the pins, and exit.
    #[arg(long)]
    verify: bool,
    /// Rebuild the index from the files, and exit.
    #[arg(long)]
    reindex: bool,
    #[command(flatten)]
    reader: ReaderFlags,
}

/// Archives until a signal arrives.
///
/// # Errors
/// If the folder cannot be written, or no node answers.
pub(crate) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let &Arguments { ref folder, list: lists, verify: verifies, reindex: reindexes, .. } = arguments;
    if (lists || verifies || reindexes) && !folder.is_dir() {
        bail!("{} is not a folder", redacted(&folder.to_string_lossy()));
    }
    if lists {
        return inspect::list(folder);
    }
    let mut config = reader::checked_config(&arguments.reader, environment, verifies || reindexes)?;
    if verifies {
        return inspect::verify(folder, config).await;
    }
    let failed = || write_failure(folder);
    let mut asked = pin!(signals::termination()?);
    let retention = Retention { age: arguments.keep, rounds: arguments.keep_rounds };
    let mut writer = open(folder, &config, retention).with_context(failed)?;
    if reindexes {
        for loss in writer.accept_losses().with_context(failed)? {
            terminal::to_stderr(&format!("warning: {loss}"));
        }
        return inspect::list(folder);
    }
    let positions = writer.catalog().positions().with_context(failed)?;
    if let Some((log, round, _)) =
        positions.current().map(|it| it.parts()).filter(|_| arguments.reader.from.is_none())
    {
        terminal::to_stderr(&format!("note: resuming after {round} of log {}", log.short()));
        config = config.archive_positions(positions.clone());
    }
    let has_start = positions.current().is_some() || arguments.reader.from.is_some();
    let queued = folder.join(QUEUE);
    let queue = Queue::open(Box::new(Folder::unlocked(&queued)), writer.catalog())
        .path_context("failed to read", &queued)?;
    let mut reader = tokio::select! {
        reader = reader::connect(config.archive_queue(&queued), false) => reader?,
        () = &mut asked => return reader::stopped_while_connecting(has_start),
    };
    let counters = Arc::new(Counters::default());
    if let Some((address, (handle, feed))) = arguments.metrics.as_ref().zip(reader.node()) {
        let refused = || format!("failed to listen on --metrics {address}");
        let listener = listen(address).await.with_context(refused)?;
        terminal::to_stderr(&format!(
            "note: serving metrics at {}",
            listener.local_addr().with_context(refused)?
        ));
        tokio::spawn(serve(
            listener,
            monitoring::pages(handle, Arc::clone(&counters), move || feed.is_behind()),
        ));
    }
    let mut files = Files { folder, writer, queue, retention };
    let outcome = tokio::select! {
        outcome = follow(&mut reader, &mut files, &counters, arguments.reader.stop_at_gap) => outcome,
        () = asked => Ok(()),
    };
    let is_behind = reader.node().is_some_and(|(_, feed)| feed.is_behind());
    outcome.and(reader.close().await.map_err(CliError::from))?;
    files.writer.close().with_context(failed)?;
    if is_behind { Err(reader::BEHIND.into()) } else { Ok(0) }
}

fn open(folder: &Path, config: &Config, retention: Retention) -> io::Result<Writer> {
    let (instance, params) = config.instance();
    let catalog = Catalog::open(Box::new(Folder::lock(folder)?), instance, params)?;
    for log in catalog.unlisted() {
        terminal::to_stderr(&format!(
            "note: adding log {} to the index; check that its lines are in order, oldest log first",
            log.short()
        ));
    }
    Writer::after_sweep(catalog, retention, warn)
}

fn warn(text: String) {
    terminal::to_stderr(&format!("warning: {text}"));
}

fn write_failure(folder: &Path) -> String {
    format!("failed to write the archive in {}", folder.display())
}

/// Everything that a running archive writes.
struct Files<'a> {
    folder: &'a Path,
    writer: Writer,
    queue: Queue,
    retention: Retention,
}

impl Files<'_> {
    fn store(&mut self, delivered: &Delivered) -> io::Result<()> {
        self.writer.add(Entry::new(&delivered.record, &delivered.note), &delivered.params)?;
        self.queue.commit(delivered, &mut self.writer, self.retention)
    }
}

/// Stores records until the reader ends.
async fn follow(
    reader: &mut Reader,
    files: &mut Files<'_>,
    counters: &Counters,
    stops_at_gap: bool,
) -> Result<(), CliError> {
    let mut last_doubt = None;
    let (_, feed) = reader.node().expect("the reader is not offline");
    let failed = || write_failure(files.folder);
    for flaw in files.queue.flaws().with_context(failed)? {
        terminal::to_stderr(&format!("warning: {flaw}; the archive will keep a copy of it"));
    }
    files.queue.resume(&feed).with_context(failed)?;

    let mut sweeps = tokio::time::interval(SWEEP_INTERVAL);
    sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let item = tokio::select! {
            _ = sweeps.tick() => {
                block_in_place(|| files.queue.sweep(&mut files.writer, files.retention, warn)).with_context(failed)?;
                continue;
            }
            item = reader.next_delivered() => item,
            live = feed.next_to_queue() => {
                block_in_place(|| files.queue.add(&live)).with_context(failed)?;
                continue;
            }
        };
        let Some(item) = item else { return Ok(()) };
        match item {
            Ok(delivered) => {
                block_in_place(|| files.store(&delivered)).with_context(failed)?;
                if delivered.confirmed {
                    counters.count_record(delivered.record.round);
                }
            }
            Err(doubt) if last_doubt.as_ref() == Some(&doubt) => {}
            Err(doubt) => {
                terminal::to_stderr(&format!("warning: {doubt}"));
                if let Doubt::Missing { .. } = last_doubt.insert(doubt) {
                    counters.count_gap();
                    if stops_at_gap {
                        return Err(reader::STOPPED_AT_GAP.into());
                    }
                }
            }
        }
    }
}
