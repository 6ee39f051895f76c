//! `zipnet._native`, the private extension module of the Python package. The public API is in `python/zipnet`.
//!
//! Cancelling an asyncio future discards its result, even a finished one. So no future here returns an item that cannot be
//! fetched again: Python waits for an [`inbox::Inbox`], and then takes the item synchronously.

mod config;
mod errors;
mod inbox;
mod publisher;
mod reader;
mod runtime;
mod values;
mod warnings;

#[pyo3::pymodule]
mod _native {
    #[pymodule_export]
    use crate::config::{Config, parse_position};
    #[pymodule_export]
    use crate::publisher::{Publisher, Receipt};
    #[pymodule_export]
    use crate::reader::Reader;
    #[pymodule_export]
    use crate::runtime::shut_down;
    #[pymodule_export]
    use crate::warnings::Warnings;
}
