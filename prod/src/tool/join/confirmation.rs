//! A further membership sends no message until the user has given its fingerprint.
//!
//! A descriptor's name selects the member's folder. A forged one with a similar name therefore gets an empty folder, in
//! which `consent` has nothing to compare it with.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use zipnet::Digest;
use zipnet_node::descriptor::Descriptor;

use super::folder::{self, REQUEST};
use super::memberships::{self, KnownMembership, resolved};
use crate::error::{CliError, Context as _};
use crate::tool::deployment::rules::words::{fill, names};
use crate::tool::descriptor;
use crate::tool::shell::word;
use crate::{files, terminal};

/// Only a folder that has needed a confirmation has this file. It is empty until the user gives the fingerprint.
const FILE: &str = "confirmed-fingerprint";

/// A membership that waits for `--fingerprint`.
pub(super) struct Unconfirmed {
    folder: PathBuf,
    fingerprint: Digest,
    others: Vec<KnownMembership>,
}

impl Unconfirmed {
    /// For a command without `--fingerprint`, before it writes anything. `given` is the folder of `--state-dir`.
    pub(super) fn find(
        descriptor: &Descriptor,
        path: &Path,
        given: Option<&PathBuf>,
        environment: &BTreeMap<String, String>,
    ) -> Option<Self> {
        let folder = resolved(path);
        let fingerprint = descriptor.fingerprint();
        let instance = descriptor.operators.instance().name();
        let known = memberships::all(environment);

        // Release 0.1.2 lists no folders. One that was only found beside the descriptor may have been mailed with it.
        let is_listed = known.iter().any(|it| it.folder == folder);
        let is_own = is_listed || given.is_some() && folder.join(REQUEST).exists();
        let is_existing = is_own && folder.join(descriptor::FILE).exists();

        // The user has typed the name of a request, so a descriptor with that name leads nowhere else.
        let is_same =
            |it: &KnownMembership| it.instance == instance && (it.folder == folder || is_request(&it.folder));
        let others = Vec::from_iter(known.into_iter().filter(|it| !is_same(it)));
        let is_trusted =
            is_existing || others.is_empty() || others.iter().any(|it| trusts(&it.folder, fingerprint));
        if is_trusted && !is_waiting(&folder, fingerprint) {
            return None;
        }
        Some(Self { folder, fingerprint, others })
    }

    /// Call this before the folder gets its descriptor, or an interrupted start would leave an ordinary membership.
    pub(super) fn store(&self) -> Result<(), CliError> {
        write(&self.folder, "")
    }

    /// Whether another command has been given the fingerprint. A deleted folder confirms nothing.
    pub(super) fn is_confirmed(&self) -> bool {
        has_fingerprint(&self.folder, self.fingerprint).unwrap_or(false)
    }

    /// For the page and the terminal. Neither shows the fingerprint, which the member must not take from the file.
    pub(super) fn explanation(&self) -> String {
        let (requests, joined) = self.others.iter().partition(|it| is_request(&it.folder));
        let joined = sentence("You are already a member of", joined);
        let requests = sentence("You have asked to join", requests);
        format!(
            "{joined}{requests}This descriptor is not an update, but a separate membership. If it is forged, its sender can \
             identify your messages, so the page sends none. Ask an operator whom you already trust for the fingerprint, \
             over another channel, and repeat your zipnet join command with --fingerprint. If you expected \
             only an update, stop the program and tell your operators."
        )
    }

    pub(super) fn warn(&self) {
        let mut text = fill(&self.explanation(), "warning: ", "");
        if !self.others.is_empty() {
            text.push_str("\nYour other memberships are in:");
            text.extend(self.others.iter().map(|it| format!("\n  {}", word(&it.folder))));
        }
        terminal::to_stderr(&format!("{text}\n"));
    }
}

/// Ends a sentence with the names of these memberships. Without any, there is no sentence.
fn sentence(start: &str, memberships: Vec<&KnownMembership>) -> String {
    let instances = BTreeSet::from_iter(memberships.into_iter().map(label));
    if instances.is_empty() {
        return String::new();
    }
    format!("{start} {}. ", names(&Vec::from_iter(instances)))
}

/// Notes that the user has given this fingerprint, if it is that of the folder. A running program follows.
pub(super) fn confirm(folder: &Path, given: Option<&Digest>) -> Result<(), CliError> {
    if let Some(&fingerprint) = given
        && is_waiting(folder, fingerprint)
        && has_joined(folder, fingerprint)
    {
        write(folder, &format!("{fingerprint}\n"))?;
        super::say("The fingerprint matches, so the page accepts messages.");
    }
    Ok(())
}

/// One that waits for its fingerprint may itself be from a forged descriptor.
pub(super) fn label(membership: &KnownMembership) -> String {
    let is_unconfirmed = membership.folder.join(FILE).metadata().is_ok_and(|file| file.len() == 0);
    let remark = if is_unconfirmed { " (never confirmed)" } else { "" };
    format!("{:?}{remark}", membership.instance)
}

pub(super) fn is_request(folder: &Path) -> bool {
    folder::has_identity(folder) && !folder.join(descriptor::FILE).exists()
}

fn trusts(folder: &Path, fingerprint: Digest) -> bool {
    has_joined(folder, fingerprint) && !is_waiting(folder, fingerprint)
}

fn has_joined(folder: &Path, fingerprint: Digest) -> bool {
    matches!(folder::joined_with(folder), Ok(Some(joined)) if joined.fingerprint() == fingerprint)
}

fn is_waiting(folder: &Path, fingerprint: Digest) -> bool {
    match has_fingerprint(folder, fingerprint) {
        Ok(is_confirmed) => !is_confirmed,
        Err(reason) => reason.kind() != ErrorKind::NotFound,
    }
}

fn has_fingerprint(folder: &Path, fingerprint: Digest) -> std::io::Result<bool> {
    let text = zipnet_input::text(&folder.join(FILE), zipnet_input::MIB)?;
    Ok(text.trim() == fingerprint.to_string())
}

fn write(folder: &Path, text: &str) -> Result<(), CliError> {
    let path = folder.join(FILE);
    files::replace_privately(folder, &path, text).path_context("failed to write", &path)
}
