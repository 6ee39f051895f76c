//! The files of an [archive](zipnet_core::archive): a [`Writer`] keeps them in a folder, and a [`Source`] fetches them.

use zipnet_core::id::LogId;

mod source;
mod writer;

pub use self::source::Source;
pub use self::writer::{Retention, Writer};

const INDEX: &str = "index";
/// The extension of a complete file, which never changes again.
const SEALED: &str = "records";
/// The extension of a file that can still gain records or signatures.
const PARTIAL: &str = "partial";

/// The path of a record file below the archive's root.
fn file_name(log: LogId, number: u64, extension: &str) -> String {
    format!("{log}/{number:08}.{extension}")
}
