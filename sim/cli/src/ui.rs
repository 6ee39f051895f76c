//! Flag values, output files and terminal output, shared by all commands.

pub(crate) mod input;
pub(crate) mod output;
pub(crate) mod say;
pub(crate) mod terminal;
pub(crate) mod values;
