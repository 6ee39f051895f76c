//! A user's memberships in all instances. `location` finds the folder of one, `state_roots` the folders that hold them,
//! and `path_list` reads the lists of both.

pub(super) mod location;
mod path_list;
mod state_roots;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use zipnet_operator::file_names::DESCRIPTOR;

use self::state_roots::StateRoots;

/// The name of the default folder, among the state folders of its instance.
pub(super) const FOLDER: &str = "member";

/// The state folder of the member's client.
pub(super) const CLIENT: &str = "client";
pub(super) const SECRET: &str = "secret";
pub(super) const REQUEST: &str = "member.request";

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

pub(super) fn folders(environment: &BTreeMap<String, String>) -> impl Iterator<Item = PathBuf> + use<> {
    all(environment).into_iter().map(|membership| membership.folder)
}

/// A folder that has lost its secret counts, so that its member is told to restore it.
pub(super) fn has_identity(folder: &Path) -> bool {
    [SECRET, REQUEST].iter().any(|name| folder.join(name).symlink_metadata().is_ok())
}

/// Whether this is a member's folder, or that of the member's client in it.
pub(super) fn owns(path: &Path) -> bool {
    let is_members = |path: &Path| path.join(REQUEST).exists() && path.join(DESCRIPTOR).exists();
    is_members(path) || (path.ends_with(CLIENT) && path.parent().is_some_and(is_members))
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
    let is_used = has_identity(&default) || default.join(DESCRIPTOR).exists();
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
