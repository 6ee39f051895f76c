//! The names, quantities and choices in scenario files. `zipnet-scenarios-format` reads them and re-exports them.
//!
//! The simulated world uses them for every event, so this crate is optimized, unlike the reader.
#![forbid(unsafe_code)]

pub mod choice;
pub mod value;
pub mod words;
