//! The drivers of the [`client`] and the [`reader`], and what the drivers of `zipnet-node` share with them.
//!
//! A driver connects one role's state [`machine`] to the event loop. A [`runner`] holds the machine and its effects,
//! and a [`feeder`] a reader that has no event loop of its own.

pub mod client;
pub mod feeder;
pub mod machine;
mod outbound;
pub mod reader;
pub mod runner;
