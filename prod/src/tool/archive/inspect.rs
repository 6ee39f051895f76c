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

use crate::flags;
use crate::tool::Outcome;

fn catalog(folder: &Path) -> Result<Catalog, String> {
    let unusable = |why: String| format!("the index of {} is unusable: {why}", folder.display());
    let bytes = Source::new(&folder.to_string_lossy()).fetch(INDEX, Limits::patient(Index::BYTES_MAX));
    let bytes = bytes.map_err(|it| unusable(format!("{it}; --reindex rebuilds it")))?;
    let index = Index::parse(&bytes).map_err(|it| unusable(format!("{it}; delete it, and run --reindex")))?;
    let catalog = Catalog::open(Box::new(Folder::unlocked(folder)), &index.instance, RoundParams::DEFAULT);
    let catalog = catalog.map_err(|reason| format!("failed to read {}: {reason}", folder.display()))?;
    match catalog.unlisted() {
        [] => Ok(catalog),
        [log, ..] => Err(unusable(format!("it lacks log {}; --reindex adds it", log.short()))),
    }
}

/// Operators sign these positions, so damage that may hide a later one is an error.
pub(super) fn list(folder: &Path) -> Outcome {
    let (catalog, failed) =
        (catalog(folder)?, |reason| format!("failed to read {}: {reason}", folder.display()));
    for entry in catalog.last_records().map_err(failed)? {
        flags::print(&format!("{}\n", Position::new(entry.log, entry.round, entry.digest)));
    }
    for (log, files) in catalog.index().logs {
        let last = files.map(|files| catalog.read(log, *files.end())).transpose().map_err(failed)?;
        if let Some(flaw) = last.and_then(|(file, _)| file.flaw) {
            return Err(format!(
                "log {} may end later, because its last file is unusable: {flaw}",
                log.short()
            ));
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
                flags::say(&format!("warning: {warning}"));
            }
        },
    );
    let mut reader = Reader::offline(config).map_err(|reason| reason.to_string())?;
    let mut logs: Vec<Summary> = Vec::new();
    while let Some(item) = reader.next_delivered().await {
        let Ok(Delivered { record, confirmed, .. }) =
            item.inspect_err(|doubt| flags::say(&format!("error: {doubt}")))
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
        flags::print(&format!(
            "log {}  {first} to {last}  {confirmed} confirmed, {provisional} provisional\n",
            log.short()
        ));
    }
    if logs.is_empty() {
        return Err("no record could be verified".to_owned());
    }
    if is_damaged.load(Ordering::Relaxed) {
        Err("the archive is incomplete or damaged".to_owned())
    } else {
        Ok(0)
    }
}
