//! Finds every folder that has a user's instances. `XDG_STATE_HOME` moves it, but another shell may lack that variable.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use zipnet_operator::words::warn;
use zipnet_transport::addresses::instance_folder;

use super::path_list;
use crate::tool::system::host;

/// This file, beside the root in the home folder, lists the other roots that have had a member.
const LIST: &str = "zipnet-state-roots";

pub(super) struct StateRoots {
    /// The root of this command.
    current: Option<PathBuf>,
    /// The root without `XDG_STATE_HOME`.
    in_home: Option<PathBuf>,
}

impl StateRoots {
    pub(super) fn new(environment: &BTreeMap<String, String>) -> Self {
        let mut without_xdg = environment.clone();
        without_xdg.remove("XDG_STATE_HOME");
        Self { current: root(environment), in_home: root(&without_xdg) }
    }

    /// Some of them may not exist.
    pub(super) fn all(&self) -> BTreeSet<PathBuf> {
        let mut roots = BTreeSet::from_iter(self.listed());
        roots.extend(self.current.clone());
        roots.extend(self.in_home.clone());
        roots
    }

    /// Lists the current root, unless every command finds it. A home folder may be read-only, so a failure is only a warning.
    pub(super) fn remember(&self) {
        let Some(current) = &self.current else { return };
        let Some(list) = self.list() else { return };
        if self.current == self.in_home || self.listed().contains(current) {
            return;
        }
        if let Err(reason) = path_list::append(&list, current) {
            warn(
                &host(),
                &format!(
                    "failed to write {}: {reason}. Always run zipnet join with this XDG_STATE_HOME.",
                    list.display()
                ),
            );
        }
    }

    fn listed(&self) -> Vec<PathBuf> {
        self.list().and_then(|list| path_list::read(&list).ok()).unwrap_or_default()
    }

    fn list(&self) -> Option<PathBuf> {
        Some(self.in_home.as_ref()?.with_file_name(LIST))
    }
}

fn root(environment: &BTreeMap<String, String>) -> Option<PathBuf> {
    let mut folder = instance_folder(environment, "any").ok()?;
    folder.pop();
    std::path::absolute(folder).ok()
}
