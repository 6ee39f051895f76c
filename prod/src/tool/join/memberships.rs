//! Lists a user's memberships in all instances.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;

use super::state_roots::StateRoots;
use super::{FOLDER, folder, location, path_list};
use crate::tool::descriptor;

/// A folder in which the user has joined an instance, or has asked to. It may be on a drive that is not mounted.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KnownMembership {
    pub(super) instance: String,
    pub(super) folder: PathBuf,
}

/// A place that cannot be read counts as a membership, because it may have one.
pub(super) fn all(environment: &BTreeMap<String, String>) -> BTreeSet<KnownMembership> {
    let mut found = BTreeSet::new();
    for root in StateRoots::new(environment).all() {
        match subfolders(&root) {
            Ok(parents) => found.extend(parents.iter().flat_map(|parent| of_instance(parent))),
            Err(reason) if is_absent(&reason) => {}
            Err(_) => {
                found.insert(KnownMembership { instance: "(unreadable)".to_owned(), folder: root });
            }
        }
    }
    found
}

/// The path without symbolic links, if it exists.
pub(super) fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

fn subfolders(root: &Path) -> io::Result<Vec<PathBuf>> {
    root.read_dir()?.map(|entry| Ok(entry?.path())).collect()
}

fn of_instance(parent: &Path) -> Vec<KnownMembership> {
    let mut folders = match path_list::read(&parent.join(location::LIST)) {
        Ok(listed) => listed,
        Err(reason) if is_absent(&reason) => Vec::new(),
        Err(_) => vec![parent.to_owned()],
    };

    // A member who has lost its secret still has the descriptor.
    let default = parent.join(FOLDER);
    let is_used = folder::has_identity(&default) || default.join(descriptor::FILE).exists();
    if is_used || default.read_dir().is_err_and(|reason| !is_absent(&reason)) {
        folders.push(default);
    }

    let encoded = parent.file_name().unwrap_or_default().to_string_lossy();
    let instance = percent_decode_str(&encoded).decode_utf8_lossy();
    let membership =
        |folder: &PathBuf| KnownMembership { instance: instance.to_string(), folder: resolved(folder) };
    folders.iter().map(membership).collect()
}

fn is_absent(reason: &io::Error) -> bool {
    matches!(reason.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}
