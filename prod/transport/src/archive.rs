//! The files of an [archive](zipnet_core::archive): a [`Folder`] stores them, and a [`Source`] fetches them.

mod folder;
mod source;
mod writer;

use std::path::Path;

use zipnet_link::config::{Config, Part};
pub use zipnet_reader::layout::INDEX;
use zipnet_reader::{NodeArchive, Retention, Store};

pub use self::folder::Folder;
pub use self::source::Source;
pub use self::writer::Writer;

/// The subfolder of an aggregator's state folder that has its archive.
pub const HISTORY: &str = "history";

/// The archive in this state folder, if the node is an aggregator that keeps a history.
#[must_use]
pub fn of_node(config: &Config, state: &Path) -> Option<NodeArchive> {
    let Part::Aggregator(part) = &config.part else { return None };
    let (retention, path) = (Retention { age: Some(part.history?), rounds: None }, state.join(HISTORY));
    let files = Box::new(Folder::unlocked(&path));
    let open = move || Folder::lock(&path).map(|folder| Box::new(folder) as Box<dyn Store>);
    Some(NodeArchive::new(files, open, (config.instance.name(), config.build.params), retention))
}
