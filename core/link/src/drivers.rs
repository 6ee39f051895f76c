//! The drivers of the [`client`] and the [`reader`], and what the drivers of `zipnet-node` share with them.
//!
//! A driver connects one role's state [`machine`] to the event loop. A [`runner`] holds the machine and its effects.

pub mod client;
pub mod machine;
mod outbound;
pub mod reader;
pub mod runner;
