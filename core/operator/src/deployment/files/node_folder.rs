//! Reads and writes the folder of one node.

use std::path::{Path, PathBuf};

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::instance::Instance;
use zipnet_facts::variable::{DESCRIPTOR, INSTANCE, SECRET, SECRET_FILE};
use zipnet_link::config::{parse_peer, secret_of_file};

use crate::deployment::rules::configuration::{Configuration, Parser};
use crate::deployment::rules::env_file::EnvFile;
pub(crate) use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::local::inside;
use crate::deployment::rules::node::Kind;
use crate::error::{CliError, Context as _, bail};
use crate::system::Mode;
use crate::writes::Files;

/// The description from which the files in the folder were last derived.
pub(crate) const APPLIED: &str = ".applied.toml";
/// Each line is `ID # NAME`.
pub(crate) const MEMBER_NAMES: &str = "member-names";
pub(crate) const SETTINGS: &str = "node.env";
/// This file marks the folder of a removed node. The folder stays until the operator has wiped the node.
pub(crate) const REMOVED: &str = "REMOVED";
/// The public file of a node that has created its own secret.
pub(crate) const REQUEST: &str = "request";
/// This file counts the changes to the folder.
pub(crate) const REVISION: &str = "revision";
/// This file has a random id for each change, so that an installation can tell whether a copy includes the last one.
pub(crate) const CHANGES: &str = "changes";

const REMOVED_NOTE: &str = "This node was removed from the deployment. Wipe its state and destroy its secrets, then delete\n\
     this folder.\n";

impl NodeFolder {
    /// `None` if the folder has no settings.
    pub(crate) fn read(files: &Files, name: &str, parser: &mut Parser) -> Result<Option<Self>, CliError> {
        let (folder, path) = (Path::new(name), Path::new(name).join(SETTINGS));
        let Some(settings) = read_settings(files, &path)? else { return Ok(None) };
        let is_removed = files.exists(folder.join(REMOVED));
        let Some(kind) = Kind::named(name) else {
            let reason = "the name of a node's folder must begin with its kind, as in server-1";
            return if is_removed { Ok(None) } else { Err(files.unreadable(&path, reason)) };
        };
        // A missing file can be derived again, once the folder has a description.
        let is_needed = |path: &PathBuf| files.exists(path) || !files.exists(APPLIED);
        let read = |value: &str| {
            inside(value)
                .map(|it| folder.join(it))
                .filter(is_needed)
                .map(|it| named_text(files, &it))
                .transpose()
        };
        let mut parse = || -> Result<_, CliError> {
            let stored = parser.parse(settings.clone(), read)?;
            match identify(files, folder, &stored)? {
                None if kind.role() != Role::Client => {
                    bail!("it has no comment with the peer id, and the secret is not here")
                }
                peer => Ok((stored, peer)),
            }
        };
        let (stored, peer) = match parse() {
            // Its operator may have begun to destroy its files.
            Err(_) if is_removed => {
                (Configuration { settings: settings.clone(), ..Configuration::default() }, heading(&settings))
            }
            parsed => parsed.path_context("failed to use", &files.root().join(&path))?,
        };
        let is_new = stored.settings.get(DESCRIPTOR).is_none() && files.exists(folder.join(REQUEST));
        Ok(Some(Self { name: name.to_owned(), kind, peer, is_removed, is_new, next: stored.clone(), stored }))
    }

    pub(crate) fn mark(&mut self, files: &mut Files, is_removed: bool) {
        self.is_removed = is_removed;
        if is_removed {
            files.write(self.path(REMOVED), REMOVED_NOTE, Mode::Public)
        } else {
            files.delete(self.path(REMOVED))
        }
    }

    /// Writes what has changed. `descriptor` is the text of the deployment's, and `change` is the id of this change.
    pub(crate) fn save(&self, files: &mut Files, descriptor: &str, change: &str) -> Result<(), CliError> {
        files.update(
            self.path("install"),
            include_str!("install.sh").replace("@KIND@", self.kind.name()),
            Mode::Script,
        );
        let Self { stored, next, .. } = self;
        if stored == next {
            return Ok(());
        } else if stored.settings != next.settings {
            files.write(self.path(SETTINGS), next.settings.text(), Mode::Public);
        }
        let lists = next.files.iter().filter(|(variable, list)| stored.files.get(*variable) != Some(list));
        let descriptor = (stored.descriptor != next.descriptor).then_some((DESCRIPTOR, descriptor));
        for (variable, text) in
            lists.map(|(variable, list)| (*variable, list.text.as_str())).chain(descriptor)
        {
            self.file(variable).into_iter().for_each(|path| files.write(path, text, Mode::Public));
        }
        let revision = revision(files, &self.path(REVISION))?.saturating_add(1);
        files.write(self.path(REVISION), format!("{revision}\n"), Mode::Public);
        let changes = files.text(&self.path(CHANGES))?.unwrap_or_default();
        files.write(
            self.path(CHANGES),
            format!("{}\n{change}\n", changes.trim_end()).trim_start(),
            Mode::Public,
        );
        Ok(())
    }
}

pub(crate) fn read_settings(files: &Files, path: &Path) -> Result<Option<EnvFile>, CliError> {
    let parse = |text: String| EnvFile::parse(&text).map_err(|reason| files.unreadable(path, reason));
    files.text(path)?.map(parse).transpose()
}

/// The full path and the text of a file that must exist.
pub(crate) fn named_text(files: &Files, path: &Path) -> Result<(String, String), CliError> {
    let shown = files.root().join(path).display().to_string();
    let text = files.text(path)?.ok_or_else(|| format!("{shown} is missing"))?;
    Ok((shown, text))
}

/// A merge in git leaves the numbers of both sides.
pub(crate) fn revision(files: &Files, path: &Path) -> Result<u32, CliError> {
    let text = files.text(path)?.unwrap_or_default();
    let highest =
        text.split_whitespace().try_fold(0, |highest, word| word.parse().map(|it: u32| it.max(highest)));
    highest.map_err(|_| files.unreadable(path, "it must contain a number"))
}

/// The peer id in the comment at the top of the settings.
pub(crate) fn heading(settings: &EnvFile) -> Option<PeerId> {
    settings.comments().find_map(parse_peer)
}

/// The secret in a file. `None` if it is missing, or if a node would refuse it, for example because it is encrypted.
pub(crate) fn secret(files: &Files, path: &Path) -> Option<String> {
    read_secret(files, path)?.ok()
}

/// The secret in a file, or why a node would refuse it. `None` if it is missing or cannot be opened.
pub(crate) fn read_secret(files: &Files, path: &Path) -> Option<Result<String, String>> {
    let bytes = files.read(path).ok()??;
    let text = zipnet_facts::text::decode(&bytes).map(String::from).map_err(|reason| reason.to_string());
    Some(text.and_then(|text| Ok(secret_of_file(&text)?.to_owned())))
}

/// A node's peer id. If both its heading and its secret are there, they must agree.
pub(crate) fn identify(
    files: &Files,
    folder: &Path,
    node: &Configuration,
) -> Result<Option<PeerId>, CliError> {
    let (settings, named) = (&node.settings, heading(&node.settings));
    let stored = || secret(files, &folder.join(inside(settings.get(SECRET_FILE)?)?));
    let Some(secret) = settings.get(SECRET).map(str::to_owned).or_else(stored) else { return Ok(named) };
    let peer = |secret| Some(Identity::from_secret(&secret).peer());
    if named == peer(NodeSecret::from_legacy_text(&secret)) {
        return Ok(named);
    }
    let derived = peer(NodeSecret::from_text(&secret, &Instance::new(instance(node)?)?));
    if named.is_some() && named != derived {
        bail!(
            "the node's secret does not belong to the peer id in its heading. If the secret is encrypted or damaged, move \
             it out of the folder. To change a node's key, use zipnet deployment rotate"
        );
    }
    Ok(derived)
}

pub(crate) fn instance(node: &Configuration) -> Result<&str, CliError> {
    let described = node.descriptor.as_ref().map(|it| it.operators.instance().name());
    Ok(node.settings.get(INSTANCE).or(described).ok_or("it names no instance")?)
}
