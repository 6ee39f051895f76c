//! What `--keep` does, at a start and beside a running program.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use zipnet_facts::ExitCode;
use zipnet_operator::error::{CliError, Context as _, bail};
use zipnet_operator::words::DISCARDS;
use zipnet_transport::system::wall_clock;

use super::board::wording;
use super::folder::{self, MemberFolder};
use super::period::Period;
use super::upgrade::{self, upgrade};
use super::{memory, say, warn};
use crate::tool::memberships;
use crate::tool::system::host;

/// The period that a command is to store: that of its flag, or for a new membership the shortest of the others.
///
/// # Errors
/// If it has no flag, and the stored period is unreadable.
pub(super) fn chosen(
    path: &Path,
    given: Option<Duration>,
    environment: &BTreeMap<String, String>,
) -> Result<Option<Duration>, CliError> {
    if given.is_some() || Period::stored(path).is_some() {
        return Ok(given);
    }
    let file = Period::file(path);
    if file.exists() {
        let text = format!(
            "this file has no clear duration, so pass --keep once, such as --keep 7d:\n  {}",
            file.display()
        );
        return Err(CliError::from(text).with_code(ExitCode::Config.number()));
    }
    if folder::has_run(path) {
        return Ok(None);
    }
    let others = memberships::all(environment).into_iter().filter_map(|other| Period::stored(&other.folder));
    Ok(others.map(|period| period.length).min())
}

/// The period of a program that starts with this folder. `given` is that of the flag.
pub(super) fn at_start(path: &Path, given: Option<Duration>) -> Period {
    let today = wall_clock();
    let known = given.map(Period::chosen).or_else(|| Period::stored(path));
    let period = known.unwrap_or_else(|| Period::assumed(path, today)).corrected(today);

    if let Some(notice) = wording::default_period(period, today) {
        warn(&host(), &notice);
    } else if known.is_none() && period.length.is_zero() {
        warn(
            &host(),
            "This folder has kept no messages, and still keeps none. To keep them for a week, pass --keep 7d once.",
        );
    }
    if let Err(error) = apply(path, period) {
        warn(&host(), &format!("{error}. Repeat any --keep at the next start."));
    }
    period
}

/// Sets the period without starting the program. One that runs follows within a second.
pub(super) async fn change(
    path: &Path,
    given: Option<Duration>,
    environment: &BTreeMap<String, String>,
) -> Result<(), CliError> {
    let Some(period) = given.map(Period::chosen) else { return Ok(()) };
    if upgrade::is_due(path)? {
        let Some(folder) = MemberFolder::lock(path)? else {
            bail!(
                "the running zipnet join cannot change its period: stop it first, or update\nits service with --install-service.\n{DISCARDS}"
            );
        };
        // Deleting may be what makes room for the upgrade.
        apply(path, period)?;
        upgrade(&folder, environment).await?;
    } else {
        apply(path, period)?;
    }
    say(&format!("The group's messages are {}.", wording::kept(period).to_lowercase()));
    Ok(())
}

fn apply(path: &Path, period: Period) -> Result<(), CliError> {
    // Deleting comes first, because it may be what makes room.
    if period.length.is_zero() {
        memory::delete_files(path).path_context("failed to delete the conversation in", path)?;
    }
    period.store(path).path_context("failed to store the period in", path)
}
