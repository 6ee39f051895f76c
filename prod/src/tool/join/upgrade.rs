//! Brings a member's folder from any earlier release to the current version.
//!
//! In version 1, the period for which messages stay may be an argument of the member's service instead of a file, and
//! the folder may have a descriptor whose fingerprint the member has never given.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use zipnet::PeerId;
use zipnet_facts::duration::parse_lenient;
use zipnet_facts::formats::MEMBER_FOLDER;
use zipnet_operator::error::{CliError, Context as _};
use zipnet_operator::folder_version;

use super::folder::{self, MemberFolder};
use super::period::Period;
use super::service;
use crate::files;
use crate::tool::system::host;

/// In version 1, this file is empty while the member has not given the fingerprint.
const CONFIRMED: &str = "confirmed-fingerprint";

/// Whether the folder's descriptor is one that the upgrade deletes.
pub(super) fn is_unconfirmed(folder: &Path) -> bool {
    folder.join(CONFIRMED).metadata().is_ok_and(|file| file.len() == 0)
}

/// Whether the folder has an earlier version. Fails for a later one.
pub(super) fn is_due(folder: &Path) -> Result<bool, CliError> {
    folder_version::is_outdated(&host(), MEMBER_FOLDER, folder)
}

/// The version is written last, so an interrupted upgrade is repeated.
pub(super) async fn upgrade(
    folder: &MemberFolder,
    environment: &BTreeMap<String, String>,
) -> Result<(), CliError> {
    // Release 0.1.4 may have used the folder since its upgrade.
    if is_unconfirmed(folder.path()) {
        for path in [folder.descriptor(), folder.path().join(CONFIRMED)].iter().filter(|it| it.exists()) {
            std::fs::remove_file(path).path_context("failed to remove", path)?;
        }
    }
    if !is_due(folder.path())? {
        return Ok(());
    }
    if let Ok((_, member)) = folder::read_identity(folder.path()) {
        move_period(member, folder.path(), environment).await.context("failed to update the service")?;
    }
    folder.write(folder_version::FILE, &folder_version::text(MEMBER_FOLDER)).map(drop)
}

/// Takes the period out of the member's unit, where it would replace the folder's at each start.
async fn move_period(
    member: PeerId,
    folder: &Path,
    environment: &BTreeMap<String, String>,
) -> Result<(), CliError> {
    let Ok((units, name)) = service::place(member, environment) else { return Ok(()) };
    let path = units.join(format!("{name}.service"));
    let unit = zipnet_input::text(&path, zipnet_input::FILE_BYTES_MAX).unwrap_or_default();
    let Some((length, rest)) = split_period(&unit) else { return Ok(()) };

    if Period::stored(folder).is_none() {
        Period::chosen(length).store(folder).path_context("failed to store the period in", folder)?;
    }
    files::replace_privately(&units, &path, &rest).path_context("failed to write", &path)?;
    service::systemctl(&["daemon-reload"]).await
}

/// A unit's period, and its text without that.
fn split_period(unit: &str) -> Option<(Duration, String)> {
    let (before, rest) = unit.split_once(r#" "--keep" ""#)?;
    let (value, after) = rest.split_once('"')?;
    let (period, _) = parse_lenient(value).ok()?;
    Some((period, format!("{before}{after}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_period_is_taken_out_of_an_older_unit() {
        let (period, rest) =
            split_period(include_str!("../../../tests/fixtures/4881d415/members/join.service")).unwrap();
        assert_eq!(period.as_secs() / 86_400, 36_525);
        assert!(rest.contains(r#" "--within" "30m" "--listen" "#), "{rest}");
    }
}
