//! The commands that read, archive and verify the records of an instance.
//!
//! `reader` has the flags and the start of a reader, and `message` prints published messages safely.

pub(super) mod archive;
pub(super) mod evidence;
pub(super) mod message;
pub(super) mod reader;
pub(super) mod receipt;
pub(super) mod tail;
