//! `zipnet archive`: a reader that stores signed records for other readers.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::pin::pin;

use clap::{Arg, ArgMatches, Command};
use tokio::task::block_in_place;
use zipnet::{ExitCode, Position, Reader};
use zipnet_core::archive::Entry;
use zipnet_transport::archive::{Retention, Writer};

use super::{Outcome, reading};
use crate::flags;

/// The command line.
pub(super) fn command() -> Command {
    let command = Command::new("archive")
        .about("Store the signed records in a folder, which any web server can serve to readers")
        .after_help("Exit codes: 0 stopped by a signal, 1 failure, 2 invalid arguments, 78 invalid value.")
        .arg(
            Arg::new("folder")
                .required(true)
                .value_name("FOLDER")
                .value_parser(clap::value_parser!(PathBuf))
                .help("Folder of the archive; it is created if necessary"),
        )
        .arg(
            flags::option("keep", "TIME")
                .value_parser(humantime::parse_duration)
                .help("Delete files that were last written this long ago, such as 30d [default: never]"),
        )
        .arg(
            flags::option("keep-rounds", "N")
                .value_parser(clap::value_parser!(u64).range(1..))
                .help("Delete files that are at least this many rounds old [default: never]"),
        );
    reading::arguments(
        command,
        "Read the current log again from this round, to fill gaps from other archives [default: resume]",
    )
}

/// Archives until it is asked to end.
///
/// # Errors
/// If the folder cannot be written, or no node answers.
pub(super) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let Some(mut config) = reading::checked_config(matches, environment) else {
        return Ok(ExitCode::Config.number());
    };
    let folder = matches.get_one::<PathBuf>("folder").expect("clap requires it");
    let failed = |reason: io::Error| format!("failed to write the archive in {}: {reason}", folder.display());
    let retention =
        Retention { age: matches.get_one("keep").copied(), rounds: matches.get_one("keep-rounds").copied() };
    let mut asked = pin!(super::asked_to_end()?);
    let (instance, params) = config.instance();
    let mut writer = Writer::open(folder, instance, params).map_err(failed)?;
    if let Some(last) = writer.last().map_err(failed)?.filter(|_| !matches.contains_id("from")) {
        flags::say(&format!("note: resuming after {} of log {}", last.round, last.log.short()));
        config = config.resume_after(Position::new(last.log, last.round, last.digest));
    }
    let mut reader = tokio::select! {
        reader = reading::connect(config) => reader?,
        () = &mut asked => return Ok(0),
    };
    let outcome = tokio::select! {
        outcome = follow(&mut reader, &mut writer, retention) => outcome.map_err(failed),
        () = asked => Ok(()),
    };
    let closed = reader.close().await.map_err(|reason| reason.to_string());
    outcome.and(closed).map(|()| 0)
}

/// Stores records until the reader ends.
async fn follow(reader: &mut Reader, writer: &mut Writer, retention: Retention) -> io::Result<()> {
    let mut last_doubt = None;
    while let Some(item) = reader.next_record().await {
        match item {
            Ok((record, note)) => block_in_place(|| {
                writer.add(Entry::new(&record, &note))?;
                writer.sync()?;
                writer.prune(retention)
            })?,
            Err(doubt) if last_doubt.as_ref() == Some(&doubt) => {}
            Err(doubt) => flags::say(&format!("warning: {}", last_doubt.insert(doubt))),
        }
    }
    Ok(())
}
