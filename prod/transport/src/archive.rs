//! The files of an [archive](zipnet_core::archive): a [`Folder`] stores them, and a [`Source`] fetches them.

mod folder;
mod source;
mod writer;

pub use zipnet_reader::Retention;

pub use self::folder::Folder;
pub use self::source::Source;
pub use self::writer::Writer;
