//! The small files that a node of any role keeps in its state folder.

pub mod remembered;
pub(crate) mod statement_store;
pub mod succession;
