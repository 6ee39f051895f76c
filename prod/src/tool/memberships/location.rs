//! Finds a member's folder, so that a forgotten `--state-dir` never creates a second identity.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_operator::error::{CliError, Context as _, bail};
use zipnet_operator::shell::word;
use zipnet_process::terminal;
use zipnet_transport::addresses::instance_folder;

use super::state_roots::StateRoots;
use super::{FOLDER, REQUEST, has_identity, path_list};

/// This file, beside the default folder, lists the user's other member folders of the instance, one per line.
pub(super) const LIST: &str = "member-folders";

/// Where one user keeps identities for one instance.
pub(in crate::tool) struct Locations {
    /// `None` for a user without a home folder.
    parent: Option<PathBuf>,
    roots: StateRoots,
}

impl Locations {
    pub(in crate::tool) fn new(environment: &BTreeMap<String, String>, instance: &str) -> Self {
        Self {
            parent: instance_folder(environment, instance)
                .ok()
                .and_then(|path| std::path::absolute(path).ok()),
            roots: StateRoots::new(environment),
        }
    }

    /// The absolute path of the folder to use. `given` is that of `--state-dir`.
    pub(in crate::tool) fn choose(
        &self,
        given: Option<&PathBuf>,
        descriptor: Option<&PathBuf>,
    ) -> Result<PathBuf, CliError> {
        let path = match (given, &self.parent) {
            (Some(path), _) => std::path::absolute(path).path_context("failed to use", path)?,
            (None, Some(parent)) => parent.join(FOLDER),
            (None, None) => bail!("HOME is not set: choose a folder for the secret with --state-dir"),
        };
        if has_identity(&path) {
            return Ok(path);
        } else if has_identity(&path.join("client")) {
            bail!(
                "this is a deployment folder. To use the secret in it, pass:\n  {}",
                option(&path.join("client"))
            );
        }
        let mut known = self.listed();
        if given.is_some() {
            known.extend(self.default_identity());
            if let Some(first) = known.iter().find(|folder| has_identity(folder)) {
                warn_of_second(first);
            }
            return Ok(path);
        }
        // Release 0.1.2 lists no folders, but a member's deployment folder has the descriptor beside the client.
        let beside = descriptor.and_then(|file| file.with_file_name("client").canonicalize().ok());
        known.extend(beside.filter(|folder| has_identity(folder) && !known.contains(folder)));
        match &known[..] {
            [] => Ok(path),
            [only] if only.join(REQUEST).exists() => Ok(only.clone()),
            _ => {
                let line = |folder: &PathBuf| {
                    format!(
                        "\n  {}{}",
                        option(folder),
                        if has_identity(folder) { "" } else { " (not found)" }
                    )
                };
                bail!(
                    "you have an identity for this instance already. To use it, pass:{}\n\
                     For a new identity, which needs its own admission, pass:\n  {}",
                    String::from_iter(known.iter().map(line)),
                    option(&path)
                )
            }
        }
    }

    /// Lists a folder that has a member's secret. A home folder may be read-only, so a failure is only a warning.
    pub(in crate::tool) fn remember(&self, folder: &Path) {
        self.roots.remember();

        let (Some(parent), Ok(folder)) = (&self.parent, folder.canonicalize()) else { return };
        if parent.join(FOLDER).canonicalize().is_ok_and(|default| default == folder)
            || self.listed().contains(&folder)
        {
            return;
        }
        if let Err(reason) = path_list::append(&parent.join(LIST), &folder) {
            terminal::to_stderr(&format!(
                "warning: failed to note this folder in {}: {reason}\nAlways run zipnet join with {}",
                parent.display(),
                option(&folder)
            ));
        }
    }

    /// The default folder, if a member uses it.
    pub(in crate::tool) fn default_identity(&self) -> Option<PathBuf> {
        Some(self.parent.as_ref()?.join(FOLDER)).filter(|folder| has_identity(folder))
    }

    fn listed(&self) -> Vec<PathBuf> {
        self.parent.as_ref().and_then(|parent| path_list::read(&parent.join(LIST)).ok()).unwrap_or_default()
    }
}

pub(in crate::tool) fn warn_of_second(first: &Path) {
    terminal::to_stderr(&format!(
        "warning: this is a further identity. You have one for this instance in:\n  {}",
        word(first)
    ));
}

fn option(folder: &Path) -> String {
    format!("--state-dir {}", word(folder))
}
