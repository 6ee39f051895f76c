//! The drivers of the [`client`] and the [`reader`], and what the drivers of `zipnet-node` share with them.
//!
//! A [`runner`] holds a role's state [`machine`] and steps it.

pub mod client;
pub mod machine;
mod outbound;
pub mod reader;
pub mod runner;
