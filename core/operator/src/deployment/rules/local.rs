//! A node whose folder is here.

use std::path::{Component, Path, PathBuf};

use zipnet_core::types::id::PeerId;

use super::configuration::Configuration;
use super::env_file::EnvFile;
use super::node::Kind;

#[derive(Clone)]
pub(crate) struct NodeFolder {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    /// An archive has none, and neither has a client without a secret.
    pub(crate) peer: Option<PeerId>,
    pub(crate) is_removed: bool,
    /// Whether nothing has been derived for it yet.
    pub(crate) is_new: bool,
    /// What its files have.
    pub(crate) stored: Configuration,
    /// What they will have.
    pub(crate) next: Configuration,
}

impl NodeFolder {
    /// Whether it has files that a node runs with.
    pub(crate) const fn is_active(&self) -> bool {
        !self.is_removed && !self.is_new
    }

    /// Whether it has such files once the planned change is saved.
    pub(crate) fn is_in_use(&self) -> bool {
        self.is_active() || self.next != self.stored
    }

    pub(crate) fn path(&self, file: impl AsRef<Path>) -> PathBuf {
        Path::new(&self.name).join(file)
    }

    /// The file that a setting names, if it is in this folder.
    pub(crate) fn file(&self, variable: &str) -> Option<PathBuf> {
        Some(self.path(inside(self.next.settings.get(variable)?)?))
    }

    /// Where readers find an archive.
    pub(crate) fn url(&self) -> Option<&str> {
        url(&self.next.settings).filter(|_| self.kind == Kind::Archive)
    }
}

/// A relative path without `.`, unless it leads out of its folder.
pub(crate) fn inside(value: &str) -> Option<PathBuf> {
    let parts = Path::new(value).components().filter(|part| *part != Component::CurDir);
    parts.map(|part| matches!(part, Component::Normal(_)).then_some(part)).collect()
}

/// An archive's URL, from the comment at the top of its settings.
pub(crate) fn url(settings: &EnvFile) -> Option<&str> {
    settings.comments().find(|comment| comment.starts_with("http"))
}
