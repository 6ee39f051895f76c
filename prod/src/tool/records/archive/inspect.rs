//! `zipnet archive --list` and `--verify`, which change nothing and need no node.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use zipnet::{Config, Position, Reader};
use zipnet_core::archive::Index;
use zipnet_core::layout::params::RoundParams;
use zipnet_link::host::lock;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_process::terminal;
use zipnet_reader::layout::{INDEX, parse_index};
use zipnet_reader::{Catalog, Limits, Summary, Verification};
use zipnet_transport::archive::{Folder, Source};

/// `params` are those of the logs that do not state theirs.
fn catalog(folder: &Path, params: RoundParams) -> Result<Catalog, CliError> {
    let unusable = || format!("the index of {} is unusable", folder.display());
    let bytes = Source::folder(folder).fetch(INDEX, Limits::patient(Index::BYTES_MAX));
    let bytes = bytes.advice("--reindex rebuilds it").with_context(unusable)?;
    let index = parse_index(&bytes).advice("delete it, and run --reindex").with_context(unusable)?;
    let catalog = Catalog::open(Box::new(Folder::unlocked(folder)), &index.instance, params);
    let catalog = catalog.path_context("failed to read", folder)?;
    match catalog.unlisted() {
        [] => Ok(catalog),
        [log, ..] => Err(format!("it lacks log {}; --reindex adds it", log.short())).with_context(unusable),
    }
}

/// Operators sign these positions, so damage that may hide a later one is an error.
pub(super) fn list(folder: &Path) -> Outcome {
    let catalog = catalog(folder, RoundParams::DEFAULT)?;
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

/// Checks the files, and reads them as a reader would.
pub(super) async fn verify(folder: &Path, config: Config) -> Outcome {
    let verification = Verification::new(&catalog(folder, config.instance().1)?);
    let verification = Arc::new(Mutex::new(verification.path_context("failed to read", folder)?));
    let shared = Arc::clone(&verification);
    let config = config.only_archive(folder.to_string_lossy()).archive_wait(Duration::ZERO).on_warning(
        move |warning| {
            lock(&shared).warning(warning.name(), warning.to_string());
            if warning.name() != "new-log" {
                terminal::to_stderr(&format!("warning: {warning}"));
            }
        },
    );
    let mut reader = Reader::offline(config)?;
    while let Some(item) = reader.next_delivered().await {
        match item {
            Ok(delivered) => lock(&verification).record(&delivered),
            Err(doubt) => {
                terminal::to_stderr(&format!("error: {doubt}"));
                lock(&verification).doubt(doubt.to_string());
            }
        }
    }
    let verdict = core::mem::take(&mut *lock(&verification)).conclude();
    verdict.notes.iter().for_each(|note| terminal::to_stderr(&format!("warning: {note}")));
    verdict.flaws.iter().for_each(|flaw| terminal::to_stderr(&format!("error: {flaw}")));
    if let Some((log, round)) = verdict.late_start {
        terminal::to_stderr(&format!(
            "note: the archive begins at {round} of log {}: it was started late, or older files were deleted",
            log.short()
        ));
    }
    for Summary { log, rounds: (first, last), confirmed, provisional, .. } in &verdict.logs {
        terminal::to_stdout(&format!(
            "log {}  {first} to {last}  {confirmed} confirmed, {provisional} provisional\n",
            log.short()
        ));
    }
    match verdict.failure() {
        None => Ok(0),
        Some(_) if verdict.logs.is_empty() => Err("no record could be verified".into()),
        Some(_) => Err("the archive is incomplete or damaged".into()),
    }
}
