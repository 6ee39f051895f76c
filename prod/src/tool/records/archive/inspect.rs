//! `zipnet archive --list` and `--verify`, which change nothing and need no node.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use zipnet::{Config, LogId, Position, Reader, Round};
use zipnet_core::archive::Index;
use zipnet_core::layout::params::RoundParams;
use zipnet_reader::layout::INDEX;
use zipnet_reader::{Catalog, Delivered, Limits};
use zipnet_transport::archive::{Folder, Source};

use crate::error::{CliError, Context as _, Outcome, bail};
use crate::terminal;

fn catalog(folder: &Path) -> Result<Catalog, CliError> {
    let unusable = || format!("the index of {} is unusable", folder.display());
    let bytes = Source::new(&folder.to_string_lossy()).fetch(INDEX, Limits::patient(Index::BYTES_MAX));
    let bytes = bytes.advice("--reindex rebuilds it").with_context(unusable)?;
    let index = Index::parse(&bytes).advice("delete it, and run --reindex").with_context(unusable)?;
    let catalog = Catalog::open(Box::new(Folder::unlocked(folder)), &index.instance, RoundParams::DEFAULT);
    let catalog = catalog.path_context("failed to read", folder)?;
    match catalog.unlisted() {
        [] => Ok(catalog),
        [log, ..] => Err(format!("it lacks log {}; --reindex adds it", log.short())).with_context(unusable),
    }
}

/// Operators sign these positions, so damage that may hide a later one is an error.
pub(super) fn list(folder: &Path) -> Outcome {
    let catalog = catalog(folder)?;
    for entry in catalog.last_records().path_context("failed to read", folder)? {
        terminal::to_stdout(&format!("{}\n", Position::new(entry.log, entry.round, entry.digest)));
    }
    for (log, files) in catalog.index().logs {
        let last = files
            .map(|files| catalog.read(log, *files.end()))
            .transpose()
            .path_context("failed to read", folder)?;
        if let Some(flaw) = last.and_then(|(file, _)| file.flaw) {
            bail!("log {} may end later, because its last file is unusable: {flaw}", log.short());
        }
    }
    Ok(0)
}

/// What was read of one log.
struct Summary {
    log: LogId,
    rounds: (Round, Round),
    confirmed: u64,
    provisional: u64,
}

/// Reads the archive as a reader would.
pub(super) async fn verify(folder: &Path, config: Config) -> Outcome {
    catalog(folder)?;
    let is_damaged = Arc::new(AtomicBool::new(false));
    let noticed = Arc::clone(&is_damaged);
    let config = config.only_archive(folder.to_string_lossy()).archive_wait(Duration::ZERO).on_warning(
        move |warning| {
            noticed.fetch_or(warning.name() == "archive", Ordering::Relaxed);
            if warning.name() != "new-log" {
                terminal::to_stderr(&format!("warning: {warning}"));
            }
        },
    );
    let mut reader = Reader::offline(config)?;
    let mut logs: Vec<Summary> = Vec::new();
    while let Some(item) = reader.next_delivered().await {
        let Ok(Delivered { record, confirmed, .. }) =
            item.inspect_err(|doubt| terminal::to_stderr(&format!("error: {doubt}")))
        else {
            is_damaged.store(true, Ordering::Relaxed);
            continue;
        };
        let new =
            Summary { log: record.log, rounds: (record.round, record.round), confirmed: 0, provisional: 0 };
        let mut summary = logs.pop_if(|last| last.log == record.log).unwrap_or(new);
        summary.rounds.1 = record.round;
        *if confirmed { &mut summary.confirmed } else { &mut summary.provisional } += 1;
        logs.push(summary);
    }
    for Summary { log, rounds: (first, last), confirmed, provisional } in &logs {
        terminal::to_stdout(&format!(
            "log {}  {first} to {last}  {confirmed} confirmed, {provisional} provisional\n",
            log.short()
        ));
    }
    if logs.is_empty() {
        bail!("no record could be verified");
    }
    if is_damaged.load(Ordering::Relaxed) {
        Err("the archive is incomplete or damaged".into())
    } else {
        Ok(0)
    }
}
