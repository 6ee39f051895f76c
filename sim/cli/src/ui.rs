//! Flag values, output files and terminal output, shared by all commands.

pub(crate) mod input;
pub(crate) mod output;
pub(crate) mod streams;
pub(crate) mod terminal;
pub(crate) mod values;
